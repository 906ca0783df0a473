/** Keeps `maxmemory` from deleting data that have just been loaded: kv counts more bytes for them than Redis does. */

import type { Client } from "../client/api.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { Serial } from "../platform/serial.ts";
import {
  limitThatFits,
  raisedTo,
  raiseText,
  SUSPENSION_MS,
  SUSPENSION_RENEWAL_MS,
} from "../ring/maxmemory.ts";
import type { Ring } from "../ring/ring.ts";
import type { Maxmemory } from "../../proto/gen/kv/v1/ring.ts";

/** How long to wait for all owners to report their memory use. It is long enough for a failover. */
const OWNERS_MS = 60_000;
const POLL_MS = 10;

interface Parts {
  readonly client: Client;
  readonly clock: Clock;
}

/**
 * Returns the bytes that all slots count against `maxmemory`. It waits until all owners have this version of the ring,
 * or a later one, and have swept their flushes.
 */
export async function usedBytesOf({ client, clock }: Parts, ringVersion = 0): Promise<number> {
  const { slots } = await client.ring();
  const untilMs = clock.monotonicMs() + OWNERS_MS;
  for (; clock.monotonicMs() < untilMs; await clock.sleep(POLL_MS)) {
    const bySlot = new Map<number, number>();
    for (const reply of await client.databases.usage()) {
      if (reply.ringVersion < ringVersion || reply.unsweptBytes.some((bytes) => bytes > 0)) continue;
      reply.slots.forEach((slot, i) => bySlot.set(slot, reply.bytes[i]!));
    }
    if (bySlot.size === slots.length) return bySlot.values().reduce((sum, bytes) => sum + bytes, 0);
  }
  throw new KvError("unavailable", "some owners do not say how much data they have: see kv status");
}

/**
 * Sets the cluster's `maxmemory` to `setting`, or higher if its data need that. Resolves with a notice for the user if
 * the limit had to be raised.
 *
 * @param redisBytes the memory that these data took in Redis, if that is known
 */
export async function fitMaxmemory(
  parts: Parts,
  setting: Maxmemory,
  redisBytes: number | undefined,
): Promise<string | undefined> {
  const needed = limitThatFits(setting, await usedBytesOf(parts), redisBytes);
  const fitted = raisedTo(setting, needed);
  await parts.client.admin.setMaxmemory({ bytes: fitted.bytes, raisedFrom: fitted.raisedFrom });
  return raiseText(fitted);
}

/** Suspends `maxmemory` for a load, under a lease. However the load ends, the limit holds again once that runs out. */
export class LoadLease implements Disposable {
  readonly #requests = new Serial();
  #cancelRenewals: Cancel | undefined;
  /** The lease holds at least until this time, counted from when its last successful renewal was sent. */
  #untilMs = Infinity;
  #wasRenewedLate = false;

  constructor(private readonly parts: Parts) {}

  /** Whether `maxmemory` may have held at some time since the lease was taken. */
  get mayHaveLapsed(): boolean {
    return this.#wasRenewedLate || this.parts.clock.monotonicMs() >= this.#untilMs;
  }

  /** Takes the lease, and keeps renewing it. Resolves once all owners know, or with false if the user may not take it. */
  async take(): Promise<boolean> {
    try {
      const { version } = await this.#send(true);
      this.#cancelRenewals = this.parts.clock.every(SUSPENSION_RENEWAL_MS, () => void this.#attempt(true));
      await usedBytesOf(this.parts, version);
      return true;
    } catch (error) {
      if (error instanceof KvError && error.code === "forbidden") return false;
      throw error;
    }
  }

  /** Ends the lease of a load that is complete. */
  async release(): Promise<void> {
    this.#cancelRenewals?.();
    await this.#attempt(false);
  }

  /** Lets the lease run out. Unless it was released, its time stays in the ring, as the mark of an unfinished load. */
  [Symbol.dispose](): void {
    this.#cancelRenewals?.();
  }

  /** A failure needs no report: another renewal follows, and the lease ends by itself. */
  async #attempt(isSuspended: boolean): Promise<void> {
    try {
      await this.#send(isSuspended);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
    }
  }

  #send(isSuspended: boolean): Promise<Ring> {
    const { client, clock } = this.parts;
    return this.#requests.run(async () => {
      const sentMs = clock.monotonicMs();
      const ring = await client.admin.setMaxmemory({ isSuspended });
      this.#wasRenewedLate = this.mayHaveLapsed;
      this.#untilMs = sentMs + SUSPENSION_MS;
      return ring;
    });
  }
}
