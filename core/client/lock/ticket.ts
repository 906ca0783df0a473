/**
 * A waiter's place in the queue of a lock.
 *
 * A ticket is a key with a short TTL: the lock's name, a marker, and a random suffix. The name comes first, so rights on
 * the name cover the ticket. The marker is not UTF-8, so no text key collides with it. The suffix is chosen so that the
 * ticket falls into the slot of the lock. Versions within a slot are ordered, so the version of the ticket's first put is
 * its number in the order of arrival. That put has an empty value; renewals, which change the version, store the number.
 */

import type { Listed } from "../api.ts";
import { isPermanent } from "../operation.ts";
import type { Claim, LockContext } from "./store.ts";
import { bytesFromBinary, bytesFromText, readBinary } from "../../platform/bytes.ts";
import type { KvError } from "../../platform/errors.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import type { Cancel } from "../../platform/ports.ts";
import { slotOfKey } from "../../ring/keys.ts";
import { isTicket, TICKET_MARKER, TICKET_SUFFIX_BYTES } from "../../ring/tickets.ts";

/**
 * The bounds on the TTL of a ticket, the key by which a client queues for a lock. Within them it has the lock's TTL. A
 * crashed waiter blocks the queue until its ticket expires.
 */
const TTL_MS = { min: 1000, max: 5000 };
/** A waiter that gives up sets this TTL before it deletes its ticket. The next one then knows that it has not had the lock. */
const WITHDRAWN_TTL_MS = 1;

/** Whether the entry is the ticket of a waiter that has given up, or is about to expire. */
export function isWithdrawn({ key, ttlMs = Infinity }: Listed): boolean {
  return isTicket(key) && ttlMs <= WITHDRAWN_TTL_MS;
}

/** One waiter's place in the queue for a lock. It is a key with a TTL, which `enter` writes and `leave` deletes. */
export class Ticket {
  /** The ticket's number in the order of arrival, or Infinity until it is in the queue. */
  number = Infinity;
  /** The key prefix that all tickets of this lock share, as a binary string. */
  readonly #prefix: string;
  readonly #ttlMs: number;
  #key: Uint8Array | undefined;
  readonly #left = new AbortController();
  #cancelRenewal: Cancel = () => {};

  constructor(private readonly context: LockContext, private readonly claim: Claim) {
    this.#prefix = readBinary(bytesFromText(claim.name)) + TICKET_MARKER;
    this.#ttlMs = Math.min(Math.max(claim.ttlMs, TTL_MS.min), TTL_MS.max);
  }

  /** Joins the queue. `failed` is called if the ticket can never be renewed again. */
  async enter(signal: AbortSignal, failed: (error: KvError) => void): Promise<void> {
    const { random, store } = this.context;
    const { timeoutMs } = this.claim;
    const { slot, layout } = await this.#slot(signal);
    const id = Array.from(random.bytes(7), (byte) => byte.toString(16).padStart(2, "0")).join("");
    const candidate = (i: number) =>
      this.#prefix + id + i.toString(16).padStart(TICKET_SUFFIX_BYTES - id.length, "0");
    let i = 0;
    while (slotOfKey(layout, candidate(i)) !== slot) i++;
    const key = this.#key = bytesFromBinary(candidate(i));
    this.number = (await store.put(key, "", { ttlMs: this.#ttlMs, timeoutMs, signal })).version;
    this.#renewIn(this.#ttlMs / 2, key, failed);
  }

  /** The key of the nearest ticket ahead of this one; before `enter`, of the last one in the queue. */
  async predecessor(signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { slot } = await this.#slot(signal);
    const options = { timeoutMs: this.claim.timeoutMs, signal };
    let nearest: Listed | undefined;
    for (const entry of await this.context.store.listSlot(bytesFromBinary(this.#prefix), slot, options)) {
      // A key without a TTL is no waiter's, and would block the queue for ever.
      if (!isTicket(entry.key) || entry.ttlMs === undefined || numberOf(entry) >= this.number) continue;
      if (nearest === undefined || numberOf(entry) > numberOf(nearest)) nearest = entry;
    }
    return nearest?.key;
  }

  /** Leaves the queue without the lock. It never rejects. */
  async withdraw(): Promise<void> {
    if (this.#key === undefined) return await this.leave();
    const options = { ttlMs: WITHDRAWN_TTL_MS, timeoutMs: Math.min(this.claim.timeoutMs, this.#ttlMs) };
    // The empty value also moves the ticket to the end of the queue.
    await Promise.all([this.context.store.put(this.#key, "", options).catch(() => {}), this.leave()]);
  }

  /** Leaves the queue. It never rejects, since a ticket that cannot be deleted expires soon. */
  async leave(): Promise<void> {
    this.#left.abort();
    this.#cancelRenewal();
    if (this.#key === undefined) return;
    const timeoutMs = Math.min(this.claim.timeoutMs, this.#ttlMs);
    await this.context.store.delete(this.#key, { timeoutMs }).catch(() => {});
  }

  async #slot(signal: AbortSignal): Promise<{ readonly slot: number; readonly layout: KeyLayout }> {
    const { settings: layout } = await this.context.store.ring({ timeoutMs: this.claim.timeoutMs, signal });
    return { slot: slotOfKey(layout, this.#prefix.slice(0, -TICKET_MARKER.length)), layout };
  }

  /**
   * Schedules the ticket's next renewal. That put has no condition, so a waiter whose ticket expired during a pause
   * gets its place back.
   */
  #renewIn(delayMs: number, key: Uint8Array, failed: (error: KvError) => void): void {
    const { clock, store } = this.context;
    const { signal } = this.#left;
    const ttlMs = this.#ttlMs;
    if (signal.aborted) return;
    this.#cancelRenewal = clock.after(delayMs, () => {
      store.put(key, String(this.number), { ttlMs, timeoutMs: ttlMs, signal }).then(
        () => this.#renewIn(ttlMs / 2, key, failed),
        (error) => isPermanent(error) ? failed(error) : this.#renewIn(ttlMs / 10, key, failed),
      );
    });
  }
}

function numberOf({ value, version }: Listed): number {
  return Number(readBinary(value)) || version;
}
