/** How much of its input a connection reads, within the memory that all requests together may take. */

import { sizeText, SMALL_BYTES } from "../limits.ts";
import { Overdraft } from "./overdraft.ts";
import type { ClientSession } from "../session.ts";
import type { Cancel } from "../../platform/ports.ts";
import type { ByteStream } from "../../platform/sockets.ts";

/** While its next command waits, a connection reads this far ahead. That is how it notices that its client has gone. */
export const READ_AHEAD_BYTES = 1 << 20;
/**
 * A connection reads beyond `READ_AHEAD_BYTES`, to see whether its client has closed, only while all requests together
 * take less than this share of `allRequestBytes`.
 */
const SEARCH_SHARE = 0.5;
/** How often a connection that lacks the memory to read the rest of a request checks whether some has become free. */
const ROOM_POLL_MS = 20;

/** The facts about a connection that decide how much of its input is read ahead while its commands wait. */
export interface Reader {
  /** Whether the client reads no replies, perhaps until it has sent its whole pipeline. */
  readonly isDeadlocked: boolean;
  /** Whether the connection's commands wait, and would be dropped if its input ended. */
  readonly dependsOnEnd: boolean;
}

/** Pauses and resumes the stream of one connection. */
export class ReadAhead {
  /** The connection's part of `server.totals.requestBytes`. */
  heldBytes = 0;
  isPaused = false;
  /** Cancels the polling for memory for the rest of a request. It is defined while the connection waits for that. */
  #cancelRoomTimer: Cancel | undefined = undefined;
  readonly #overdraft: Overdraft;

  constructor(
    private readonly session: ClientSession,
    private readonly stream: ByteStream,
    private readonly reader: Reader,
  ) {
    this.#overdraft = session.shared(Overdraft);
  }

  /**
   * Accounts for the connection's requests, and pauses or resumes its stream. Call it after every change.
   *
   * @param parsedBytes the size of the requests that are parsed, and have no reply yet
   * @param needsInput true if no whole request is left
   */
  review(unparsedBytes: number, parsedBytes: number, needsInput: boolean): void {
    const { server, link, isAuthenticated, transaction, watches, subscriptionBytes } = this.session;
    const held = unparsedBytes + parsedBytes + (transaction?.bytes ?? 0) + (watches?.bytes ?? 0) +
      subscriptionBytes;
    const isGrowing = needsInput && (held > this.heldBytes || this.#cancelRoomTimer !== undefined);
    this.#hold(held);
    const isOver = !this.#overdraft.admits(link, server, isAuthenticated && isGrowing);
    this.#awaitRoom(isOver && isGrowing);
    const mustPause = needsInput ? isOver && isGrowing : this.#isFarEnough(unparsedBytes, isOver);
    if (mustPause === this.isPaused) return;
    this.isPaused = mustPause;
    if (mustPause) this.stream.pause();
    else this.stream.resume();
  }

  close(): void {
    this.#cancelRoomTimer?.();
    this.#hold(0);
  }

  #isFarEnough(unparsedBytes: number, isOver: boolean): boolean {
    const { server: { limits, totals }, isAuthenticated } = this.session;
    if (isOver) return unparsedBytes > 0;
    if (!isAuthenticated) return unparsedBytes > SMALL_BYTES;
    if (this.reader.isDeadlocked) {
      return unparsedBytes > Math.min(limits.allRequestBytes, limits.requestBytes);
    }
    if (unparsedBytes <= READ_AHEAD_BYTES) return false;
    const maySearch = totals.requestBytes < SEARCH_SHARE * limits.allRequestBytes;
    return !maySearch || !this.reader.dependsOnEnd;
  }

  #hold(bytes: number): void {
    const { server, link } = this.session;
    const change = bytes - this.heldBytes;
    server.totals.requestBytes += change;
    this.heldBytes = bytes;
    if (change < 0) this.#overdraft.shrunk(link, server);
  }

  /**
   * Starts or stops polling for memory. The connection is closed after `roomMs`, since others that never finish their
   * requests must not hold it up for ever.
   */
  #awaitRoom(isWaiting: boolean): void {
    if (isWaiting === (this.#cancelRoomTimer !== undefined)) return;
    this.#cancelRoomTimer?.();
    const { server: { world: { clock }, limits }, link } = this.session;
    const untilMs = clock.monotonicMs() + limits.roomMs;
    const poll = () => {
      this.#cancelRoomTimer = clock.after(ROOM_POLL_MS, poll);
      if (clock.monotonicMs() < untilMs) return link.resume();
      link.evict(`too many large requests at once (limit: ${sizeText(limits.allRequestBytes)} in all)`);
    };
    this.#cancelRoomTimer = isWaiting ? clock.after(ROOM_POLL_MS, poll) : undefined;
  }
}
