/** Replies that wait for an owner's followers to confirm that it still owns the slot. */

import type { KvError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { UNSERVED_WAIT_MS } from "../platform/timing.ts";
import type { Waiter } from "./write.ts";

/**
 * The replies fail when this many checks in a row have found the slot unserved. One check would not do: after a pause
 * of this process, timers fire before the followers' messages are read.
 */
const UNSERVED_CHECKS = 2;

/** A reply that waits for its confirmation. */
interface Unconfirmed {
  /** The time beyond which the leases of all in-sync followers must reach. Only a later heartbeat brings such a lease. */
  readonly beyondMs: number;
  readonly asker: Pick<Waiter, "failed">;
  readonly answer: () => void;
}

/**
 * The unconfirmed replies of one owner. They wait for as long as its followers answer, however late. Each ends exactly
 * once, in a microtask, so that the owner's current state change completes first.
 */
export class Confirmations {
  /** In ascending order of `beyondMs`. */
  readonly #waiting: Unconfirmed[] = [];
  /** Cancels the next check of whether the slot is served. It is set exactly while a reply waits. */
  #cancelCheck: Cancel | undefined;

  /** @param refusal returns why the slot is not served now, or undefined if it is */
  constructor(private readonly clock: Clock, private readonly refusal: () => KvError | undefined) {}

  /** The `beyondMs` of the latest reply, or -1 if none waits. */
  get awaitedMs(): number {
    return this.#waiting.at(-1)?.beyondMs ?? -1;
  }

  add(reply: Unconfirmed): void {
    this.#waiting.push(reply);
    if (this.#cancelCheck === undefined) this.#checkLater(UNSERVED_CHECKS);
  }

  /** Sends the replies that are confirmed, now that all in-sync followers have granted leases until this time. */
  release(leaseUntilMs: number): void {
    const count = this.#waiting.findLastIndex(({ beyondMs }) => leaseUntilMs > beyondMs) + 1;
    this.#end(count, ({ answer }) => answer());
  }

  fail(error: KvError): void {
    this.#end(this.#waiting.length, ({ asker }) => asker.failed(error));
  }

  #checkLater(checksLeft: number): void {
    this.#cancelCheck = this.clock.after(UNSERVED_WAIT_MS / UNSERVED_CHECKS, () => {
      const refusal = this.refusal();
      if (refusal === undefined) this.#checkLater(UNSERVED_CHECKS);
      else if (checksLeft > 1) this.#checkLater(checksLeft - 1);
      else this.fail(refusal);
    });
  }

  /** Ends the oldest `count` replies. */
  #end(count: number, end: (reply: Unconfirmed) => void): void {
    if (count === 0) return;
    const ended = this.#waiting.splice(0, count);
    inMicrotask(() => ended.forEach(end));
    if (this.#waiting.length > 0) return;
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }
}
