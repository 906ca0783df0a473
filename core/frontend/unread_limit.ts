/** Decides how many unread replies one connection may have, by kv's own rules or by `client-output-buffer-limit`. */

import { DELAY_MS_MAX, type OutputLimit, sizeText, SMALL_BYTES } from "./limits.ts";
import type { Output } from "./output.ts";
import type { ClientSession } from "./session.ts";
import type { Cancel } from "../platform/ports.ts";

/**
 * By kv's own rules, the commands of a connection with many unread replies wait, and it is closed only if it then makes no
 * progress. Messages cannot wait, so a subscriber is closed at once. The user's limit for a class of clients replaces
 * these rules. The limit for all connections together holds in any case, since it protects the process.
 */
export class UnreadLimit {
  /** Defined while the connection is over a limit of kv's own, and makes no progress. */
  #cancelStall: Cancel | undefined = undefined;
  /** Defined while it is over this soft limit. */
  #soft: { readonly limit: OutputLimit; readonly cancel: Cancel } | undefined = undefined;

  constructor(private readonly session: ClientSession, private readonly output: Output) {}

  /** Its next command must wait. */
  get isFull(): boolean {
    return this.#isOverOwn || this.#isOverAll;
  }

  /** The client has read or sent something. */
  progressed(): void {
    this.#cancelStall?.();
    this.#cancelStall = undefined;
  }

  /** A message was added, which no command has asked for. */
  pushed(): void {
    const { limits } = this.session.server;
    const bytesMax = this.#given === undefined ? limits.unreadBytes : limits.allUnreadBytes;
    const isOver = this.output.heldBytes > bytesMax || this.output.isCongested && this.#paysForAll;
    if (isOver) this.#evictByOwnRules();
    else this.#checkGiven();
  }

  /**
   * To be called after every change of the connection.
   *
   * @param isDone it only waits for the client to read its last replies
   * @param isPaused it no longer reads requests. A client that sends all of them before it reads is then stuck.
   */
  review(isDone: boolean, isPaused: boolean): void {
    if (this.output.isCongested) {
      const isEvictable = this.#isOverOwn && (this.#given === undefined || isPaused) || this.#paysForAll;
      const { world, limits } = this.session.server;
      if (!isDone && !isEvictable) this.progressed();
      else this.#cancelStall ??= world.clock.after(limits.unreadMs, () => this.#evictByOwnRules());
    }
    this.#checkGiven();
  }

  close(): void {
    this.progressed();
    this.#soft?.cancel();
  }

  /** The user's limit. A snapshot is sent in chunks as the client reads them, so it needs none. */
  get #given(): OutputLimit | undefined {
    const { session } = this;
    const { limits } = session.server;
    if (session.takesSnapshot) return undefined;
    return session.isSubscribed ? limits.subscriberOutput : limits.normalOutput;
  }

  get #isOverOwn(): boolean {
    const bytes = this.output.heldBytes;
    if (bytes <= this.session.server.limits.unreadBytes) return false;
    const given = this.#given;
    return given === undefined || bytes > Math.max(given.hardBytes, given.softBytes);
  }

  get #isOverAll(): boolean {
    const { limits, totals } = this.session.server;
    return this.output.heldBytes > SMALL_BYTES && totals.unreadBytes > limits.allUnreadBytes;
  }

  get #paysForAll(): boolean {
    return !this.session.isNoEvict && this.#isOverAll;
  }

  #checkGiven(): void {
    const limit = this.#given;
    if (limit === undefined && this.#soft === undefined) return;
    const bytes = this.output.heldBytes;
    const isOverSoft = limit !== undefined && limit.softBytes > 0 && bytes >= limit.softBytes;
    if (!isOverSoft || limit !== this.#soft?.limit) {
      this.#soft?.cancel();
      this.#soft = undefined;
    }
    if (limit === undefined) return;
    if (limit.hardBytes > 0 && bytes >= limit.hardBytes) return this.#evictByGiven(sizeText(limit.hardBytes));
    if (!isOverSoft || this.#soft !== undefined) return;
    // Redis counts whole seconds, so even a limit of 0 seconds allows a short burst.
    const delayMs = Math.min(1000 * Math.max(1, limit.softSeconds), DELAY_MS_MAX);
    const evict = () => this.#evictByGiven(`${sizeText(limit.softBytes)} for ${limit.softSeconds} s`);
    this.#soft = { limit, cancel: this.session.world.clock.after(delayMs, evict) };
  }

  #evictByGiven(limit: string): void {
    this.session.link.evict(`too many unread replies (limit: ${limit}, by client-output-buffer-limit)`);
  }

  #evictByOwnRules(): void {
    const { unreadBytes, allUnreadBytes } = this.session.server.limits;
    const ofEach = this.#given === undefined ? `${sizeText(unreadBytes)} per connection, ` : "";
    this.session.link.evict(`too many unread replies (limit: ${ofEach}${sizeText(allUnreadBytes)} in all)`);
  }
}
