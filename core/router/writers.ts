/** Limits the write batches in flight for each slot, and gives each one a writer. */

import type { World } from "../platform/ports.ts";
import type { Links } from "./links.ts";
import { SlotWriter } from "./writer.ts";

/** A long job has a batch of its own, and other writes must not wait for it. */
export type Length = "short" | "long";

/** By slot. With two short batches, the owner runs one while the other commits. More would only make them smaller. */
const IN_FLIGHT_MAX: Readonly<Record<Length, number>> = { short: 2, long: 4 };

/** The writers of one slot and length. */
interface Pool {
  readonly all: SlotWriter[];
  /** A stack, so that one client ID serves as long as batches do not overlap. */
  readonly idle: SlotWriter[];
}

/** The writers of one user. */
export class Writers {
  /** By slot. */
  readonly #pools: Record<Length, (Pool | undefined)[]> = { short: [], long: [] };

  constructor(private readonly links: Links, private readonly ports: Pick<World, "clock" | "random">) {}

  get all(): SlotWriter[] {
    return Object.values(this.#pools).flat().flatMap((pool) => pool?.all ?? []);
  }

  /** Reserves a writer until `release`. Undefined if the slot is at its limit. */
  take(slot: number, length: Length): SlotWriter | undefined {
    const { all, idle } = this.#pools[length][slot] ??= { all: [], idle: [] };
    if (idle.length > 0 || all.length === IN_FLIGHT_MAX[length]) return idle.pop();
    const writer = new SlotWriter(slot, this.links, this.ports);
    all.push(writer);
    return writer;
  }

  release(writer: SlotWriter, length: Length): void {
    this.#pools[length][writer.slot]!.idle.push(writer);
  }
}
