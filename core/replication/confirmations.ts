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

type Asker = Pick<Waiter, "failed">;

/** A reply that waits for its confirmation. */
interface Unconfirmed {
  readonly asker: Asker;
  readonly answer: () => void;
}

/**
 * The unconfirmed replies of one owner. They are numbered, and a heartbeat covers those that had a number when it was
 * sent, so no clock takes part. They wait for as long as the followers answer, however late. Each ends exactly once, in
 * a microtask, so that the owner's current state change completes first.
 */
export class Confirmations {
  /** How many replies have ever asked for a confirmation, which is the number of the latest. */
  asks = 0;
  /** The replies with the last `#waiting.length` numbers, in their order. */
  readonly #waiting: Unconfirmed[] = [];
  /**
   * Cancels the next check of whether the slot is served. It is set while a reply waits, and stays set between replies,
   * since a timer for each would cost more than a read.
   */
  #cancelCheck: Cancel | undefined;
  /** How many checks in a row have found the slot unserved, since a reply was last confirmed. */
  #unservedChecks = 0;

  /** @param refusal returns why the slot is not served now, or undefined if it is */
  constructor(private readonly clock: Clock, private readonly refusal: () => KvError | undefined) {}

  add(asker: Asker, answer: () => void): void {
    this.asks++;
    this.#waiting.push({ asker, answer });
    this.#checkLater();
  }

  /** Sends the replies through this number, which all in-sync followers have confirmed. */
  release(confirmedAsks: number): void {
    const endedAsks = this.asks - this.#waiting.length;
    this.#end(Math.min(confirmedAsks, this.asks) - endedAsks, ({ answer }) => answer());
  }

  fail(error: KvError): void {
    this.#end(this.#waiting.length, ({ asker }) => asker.failed(error));
    this.#cancelCheck?.();
    this.#cancelCheck = undefined;
  }

  #checkLater(): void {
    this.#cancelCheck ??= this.clock.after(UNSERVED_WAIT_MS / UNSERVED_CHECKS, this.#check);
  }

  readonly #check = (): void => {
    this.#cancelCheck = undefined;
    if (this.#waiting.length === 0) return;
    const refusal = this.refusal();
    this.#unservedChecks = refusal === undefined ? 0 : this.#unservedChecks + 1;
    if (refusal !== undefined && this.#unservedChecks >= UNSERVED_CHECKS) this.fail(refusal);
    else this.#checkLater();
  };

  /** Ends the oldest `count` replies. */
  #end(count: number, end: (reply: Unconfirmed) => void): void {
    if (count <= 0) return;
    const ended = this.#waiting.splice(0, count);
    this.#unservedChecks = 0;
    inMicrotask(() => ended.forEach(end));
  }
}

/** An owner, as far as it can confirm that it still owns its slot. See `SlotOwner.confirm`. */
export interface Confirmer {
  confirm(asker: Asker, answer: () => void): void;
}

/** Calls back once all these owners are confirmed, in one round trip. The asker fails, once, as soon as one is not. */
export function confirmAll(owners: readonly Confirmer[], asker: Asker, answer: () => void): void {
  if (owners.length === 0) return answer();
  if (owners.length === 1) return owners[0]!.confirm(asker, answer);
  let open = owners.length;
  let hasFailed = false;
  const failed: Asker["failed"] = (error) => {
    if (!hasFailed) asker.failed(error);
    hasFailed = true;
  };
  const confirmed = () => {
    if (--open === 0) answer();
  };
  for (const owner of owners) owner.confirm({ failed }, confirmed);
}
