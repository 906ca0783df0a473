/** What the slots of other owners count against `maxmemory`. */

import type { World } from "../../platform/ports.ts";
import { RPC_TIMEOUT_MS } from "../../platform/timing.ts";
import type { Ownership } from "../../replication/ownership.ts";
import { ownerAddress, type Ring } from "../../ring/ring.ts";
import { databases } from "../../rpc/messages.ts";

/** An owner is asked at most this often. */
const POLL_MS = 50;

export interface OthersUsage {
  bytes: number;
  /** The part of owners that can free no more. */
  exhaustedBytes: number;
  exhaustedSlots: number;
}

/** A slot whose owner does not reply keeps its last figure. */
export class OtherOwners {
  readonly #slots = new Map<number, { readonly bytes: number; readonly isExhausted: boolean }>();
  readonly #asking = new Set<string>();
  #polledMs = -Infinity;

  constructor(
    private readonly world: Pick<World, "clock" | "transport">,
    private readonly ownership: Pick<Ownership, "owners">,
    private readonly changed: () => void,
  ) {}

  get usage(): OthersUsage {
    const sum = { bytes: 0, exhaustedBytes: 0, exhaustedSlots: 0 };
    for (const [slot, { bytes, isExhausted }] of this.#slots) {
      if (this.ownership.owners.has(slot)) continue;
      sum.bytes += bytes;
      if (!isExhausted) continue;
      sum.exhaustedBytes += bytes;
      sum.exhaustedSlots++;
    }
    return sum;
  }

  poll(ring: Ring): void {
    const { owners } = this.ownership, nowMs = this.world.clock.monotonicMs();
    if (nowMs - this.#polledMs < POLL_MS || owners.size === 0) return;
    this.#polledMs = nowMs;
    for (const slot of ring.slots.keys()) {
      if (owners.has(slot)) this.#slots.delete(slot);
      else void this.#ask(ownerAddress(ring, slot));
    }
  }

  /** Figures from before a change of the setting may be of any age. */
  forget(): void {
    this.#slots.clear();
    this.#polledMs = -Infinity;
  }

  async #ask(address: string | undefined): Promise<void> {
    if (address === undefined || this.#asking.has(address)) return;
    this.#asking.add(address);
    const reply = await this.world.transport.call(address, databases.usage, {}, RPC_TIMEOUT_MS).catch(() =>
      undefined
    );
    this.#asking.delete(address);
    reply?.slots.forEach((slot, i) =>
      this.#slots.set(slot, { bytes: reply.bytes[i]!, isExhausted: reply.isExhausted })
    );
    this.changed();
  }
}
