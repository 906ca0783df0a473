/** Limits the write batches in flight for each slot, and gives each one a writer. */

import type { World } from "../platform/ports.ts";
import type { Upstreams } from "./upstreams.ts";
import { SlotWriter } from "./writer.ts";

/** Other writes must wait neither for a long unit, nor for the grants of gathered ones. */
export type Traffic = "short" | "gathered" | "long";

/** By slot. With two batches, the owner runs one while the other commits. More are no faster, unless they are full. */
const IN_FLIGHT_MAX: Readonly<Record<Traffic, number>> = { short: 2, gathered: 2, long: 4 };
/** The limit for a batch that follows a full one. */
const FULL_IN_FLIGHT_MAX = 8;

/** The writers of one slot and kind of traffic. */
interface Pool {
  readonly all: SlotWriter[];
  /** A stack, so that one client ID serves as long as batches do not overlap. */
  readonly idle: SlotWriter[];
}

/** The writers of one user. */
export class Writers {
  /** By slot. */
  readonly #pools: Record<Traffic, (Pool | undefined)[]> = { short: [], gathered: [], long: [] };

  constructor(
    private readonly upstreams: Upstreams,
    private readonly ports: Pick<World, "clock" | "random">,
  ) {}

  get all(): SlotWriter[] {
    return Object.values(this.#pools).flat().flatMap((pool) => pool?.all ?? []);
  }

  /** Reserves a writer until `release`. Undefined if the slot is at its limit. */
  take(slot: number, traffic: Traffic, followsFull: boolean): SlotWriter | undefined {
    const { all, idle } = this.#pools[traffic][slot] ??= { all: [], idle: [] };
    if (all.length - idle.length >= (followsFull ? FULL_IN_FLIGHT_MAX : IN_FLIGHT_MAX[traffic])) {
      return undefined;
    }
    if (idle.length > 0) return idle.pop();
    const writer = new SlotWriter(slot, this.upstreams, this.ports);
    all.push(writer);
    return writer;
  }

  release(writer: SlotWriter, traffic: Traffic): void {
    this.#pools[traffic][writer.slot]!.idle.push(writer);
  }
}
