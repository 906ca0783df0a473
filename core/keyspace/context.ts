/**
 * What a command over several keys may do. It runs synchronously, in one piece or in steps, and may be run several times: if a row cannot be had in
 * this turn, the run is a trial whose effects, messages and reply are dropped. So it must change nothing outside its context.
 *
 * Keys, arguments and page names are binary strings: one character per byte.
 */

import type { Value } from "./drafts.ts";
import { type ErrorReason, OUT_OF_MEMORY } from "../platform/errors.ts";
import type { Lookups } from "./lookups.ts";
import type { StampKeys } from "./stamps.ts";
import type { Garbage, KeyUse, Row, RowHead, RowType } from "./rows.ts";
import { asSteps, type Steps } from "./steps.ts";
import type { Following } from "../../proto/gen/kv/v1/ring.ts";

/** The limit on the replies of a batch that are not logged, and by default on that of any command. */
export const REPLY_BYTES_MAX = 32 << 20;
/** The default limit on the Lua heap of a script that runs on the event loop. */
export const SCRIPT_BYTES_MAX = 64 << 20;

/**
 * The rows of all slots, as if they were in one place. Here `expiresAtMs` is Unix time by the clock of the key's slot.
 * `space` is a database or `Space.System`. Every access checks the user's rights, and may throw an {@link Abort}.
 */
export interface Rows {
  /** Returns the number of misses so far: keys, rows or clocks that were not at hand. Above 0, the run is a trial. */
  missCount(): number;
  /**
   * Returns the hit counter that sees the results of {@link read} and {@link head}. Absent where no hit rate is kept.
   */
  lookups?(): Lookups;
  /**
   * Marks the start of the next command, where several pipelined commands run as one unit. A key that it shares with an
   * earlier one then counts as accessed again.
   */
  nextCommand?(): void;
  /**
   * Notes that a script's call has returned this many items. The script may go on to use each as a key, as it does with
   * a list of job IDs.
   */
  noteLongReply?(items: number): void;
  /**
   * Returns the key's row, or undefined if the key does not exist or has expired. A key that is too long does not
   * exist.
   */
  read(space: number, key: string): Row | undefined;
  /** Reads a row like {@link read}, but may return a draft: a value that this run has written and not encoded yet. */
  readDraft(space: number, key: string): Row<Value> | undefined;
  /** Reads only a row's type and expiry time, so that the value of a string may stay on the disk. */
  head(space: number, key: string): RowHead | undefined;
  /**
   * Returns the length of the string at a key without reading its bytes, or 0 if there is none or it is not known. It
   * counts as no lookup, and is absent where it would cost as much as reading the bytes.
   */
  stringBytes?(space: number, key: string): number;
  /** Replaces or deletes the row, and nothing else. The caller must deal with the pages of a collection. */
  write(space: number, key: string, row: Row<Value> | undefined): void;
  /**
   * Reads a page of the collection at this key. The key's row must have been read first.
   * @param upcoming pages that the caller is likely to read next; called only if pages must be fetched from another
   * node
   * @param isSkimmed true if the caller only searches the page, and will read it again before it changes it
   */
  readPage(
    space: number,
    key: string,
    page: string,
    upcoming?: () => Iterable<string>,
    isSkimmed?: boolean,
  ): Value | undefined;
  /**
   * Returns a function that tells the size of a page's row without reading the row, or undefined if the key's pages are
   * not on this node. The key's row must have been read first.
   */
  pageSizes?(space: number, key: string): ((page: string) => number) | undefined;
  /**
   * Writes a page of the collection at this key, or deletes it if `value` is undefined.
   * @param hasNewId true if this run has drawn the ID in the page's name, so that no stored row leads to the page
   */
  writePage(
    space: number,
    key: string,
    page: string,
    value: Value | undefined,
    hasNewId?: boolean,
  ): void;
  writeGarbage(space: number, key: string, garbage: Garbage): void;
  /**
   * Schedules the background deletion of a hash's expired fields for `atMs`, by writing the hash's timer row. Infinity
   * deletes that row.
   */
  writeTimer(space: number, key: string, atMs: number): void;
  /**
   * Runs `work`, which must only delete what has expired at this key. It is allowed even in a read, and for a read-only
   * user.
   */
  asExpiry(space: number, key: string, work: () => void): void;
  /** Whether two keys lie in one slot, so that pages can pass from one to the other without being copied. */
  shareSlot(a: string, b: string): boolean;
  /** Reads the clock of the key's slot. The clock stands still during a run. */
  clock(space: number, key: string): ClockReading;
  /** Returns the offset to add to a Unix time to get the time as the key's slot stores it. */
  clockOffsetMs(space: number, key: string): number;
  /** The version that a native get would return; 0 if the key does not exist, Infinity if it has none yet. */
  version(space: number, key: string): number;
  /**
   * Returns a position in the log of the key's slot, at which the key was as it is read here.
   * @param isAwaited false if no client waits for the key, so that a holder need not keep it
   */
  position(space: number, key: string, isAwaited?: boolean): number;
  /** Whether the key has certainly not been written since this position. */
  isUnchangedSince(space: number, key: string, position: number): boolean;
  /** Returns the key's idle time and access frequency, or undefined if the key is new or lies on another node. */
  useOf(space: number, key: string): KeyUse | undefined;
  /**
   * Sets the idle time or access frequency of a key that the unit writes. These are not logged, so only its owner
   * learns them.
   */
  setUse(space: number, key: string, use: Partial<KeyUse>): void;
  databases(): Databases;
}

/** Tells whether a key passes. */
export type KeyFilter = (key: string) => boolean;

/**
 * Access to the keys of whole databases, without phantom reads. Lists have only keys that the user may read. They may
 * include keys that are deleted or have expired, which {@link Rows.head} reveals.
 */
export interface Databases {
  readonly slots: number;
  /** Returns why the user may not read or write every key, or undefined if the user may. */
  refusalOfAll(kind: "read" | "write"): string | undefined;
  /** Counts the database's keys, whoever may read them. It includes expired keys that are not deleted yet. */
  count(db: number): number;
  /** Lists the databases that have keys, out of the given one or out of all. With `slot`, only its keys count. */
  filled(which: number | "all", slot?: number): number[];
  /** Deletes all keys, or those of one slot. It calls `remove` for those that must be deleted one by one, which may be all. */
  clear(db: number, remove: (key: string) => void, slot?: number): void;
  keys(db: number, prefix: string): readonly string[];
  /**
   * Returns the marks that sessions have left on any of these keys, which {@link keys} must have listed. A key belongs to
   * a session while it has the version of its mark.
   */
  sessionMarks(db: number, keys: readonly string[]): SessionMark[];
  /**
   * Lists some of a database's keys in one slot, as a step of SCAN. It examines about `count` keys, starting at the
   * position `from`.
   */
  scan(db: number, prefix: string, slot: number, from: number, count: number): ScannedKeys;
}

export interface SessionMark {
  readonly key: string;
  readonly version: number;
}

export interface ScannedKeys {
  readonly keys: readonly string[];
  /** The type of each key, if all are known to exist. They then need no {@link Rows.head}. */
  readonly types?: readonly RowType[];
  /** The scan position at which to continue, or 0 at the end of the slot. */
  readonly next: number;
  readonly visited: number;
}

/**
 * Bounds on a slot's clock, in whole milliseconds. They are equal, or nearly, for the slot that runs the command. Set and
 * report TTLs from `latestMs`, and expire keys by `earliestMs`: then no key expires early.
 */
export interface ClockReading {
  readonly earliestMs: number;
  readonly latestMs: number;
  /**
   * Bounds on how far the slot's clock is ahead of this node's wall clock. They serve to compare clocks that were read
   * at different times.
   */
  readonly skew: { readonly leastMs: number; readonly mostMs: number };
}

/** The value of `ClockReading.skew` for a slot whose clock is neither ahead of this node's wall clock nor behind it. */
export const NO_SKEW: ClockReading["skew"] = { leastMs: 0, mostMs: 0 };

export interface Context {
  readonly rows: Rows;
  readonly limits: {
    readonly keyBytesMax: number;
    readonly valueBytesMax: number;
    /**
     * The size of the rows into which an oversized page of a collection is cut. `thresholds.ts` derives other sizes
     * from it.
     */
    readonly pieceBytes: number;
    /**
     * The keys of the stamps: one row in each slot with a digest of all function libraries, which tells when they have
     * changed. By default there are none.
     */
    readonly stampKeys?: StampKeys | undefined;
    /** The memory that indexing one document for a search may take. By default there is no limit. */
    readonly documentBytesMax?: number | undefined;
    /** The number of Redis databases. The default is 16. */
    readonly databases?: number | undefined;
    /** True if a disk or the memory is full, so that a write that adds data may be refused. */
    readonly isShortOfSpace?: boolean;
    /** The limit on the size of a reply. The default is {@link REPLY_BYTES_MAX}. */
    readonly replyBytesMax?: number;
    /** A reply of more bytes than this is copied in steps. By default any reply is copied at once. */
    readonly copiedBytesMax?: number;
    /** The memory that one command may hold, wherever it runs. By default there is no limit. */
    readonly commandBytesMax?: number;
    /** The limit on the Lua heap, by default {@link SCRIPT_BYTES_MAX}. The first script of a process fixes it. */
    readonly scriptBytesMax?: number;
  };
  /**
   * Defined if the cluster was a replica of another Redis when the run started. Keys then do not expire here, since
   * every `ClockReading.earliestMs` is 0.
   */
  readonly following?: Following | undefined;
  /** The level of the cluster's ring. It is undefined outside a cluster, and for a read that needs no batch. */
  readonly ringLevel?: number | undefined;
  /** Unix time at the start of the run. It is for stream IDs and idle times; TTLs use the slot's clock instead. */
  readonly nowMs: number;
  /**
   * Returns Unix time in microseconds, for `TIME`. Each unit gets a different one. Undefined in a worker, whose units
   * are far apart.
   */
  readonly nowUs?: (() => number) | undefined;
  /**
   * Returns a uniform random number in [0, 1). A command that is rerun after missing rows were fetched gets the same
   * numbers, so that it needs the same rows.
   */
  random(): number;
  /**
   * Accounts for work, in fuel: 1 is about a microsecond of CPU time. Call it before anything that is not O(1); rows and pages
   * are accounted for already. Throws an {@link Abort} when the command has used up its budget.
   *
   * @param bytes what the caller is about to allocate at once, if that can be far more than the command holds already
   */
  spend(fuel: number, bytes?: number): void;
  /**
   * Announces that the command is about to spend about this much fuel, and to write this many rows. If this kind of run
   * could not finish that, it throws an {@link Abort} now, so that the work is not done twice. It never refuses a
   * command, so an estimate will do.
   *
   * @param stepFuel the fuel of its longest step
   */
  readonly expect?: ((fuel: number, rows?: number, stepFuel?: number) => void) | undefined;
  /** The fuel that the run has spent so far. */
  spent(): number;
  /** Sends the message when the command commits. Returns the number of subscribers. Shard channels are a namespace of their own. */
  publish(channel: string, message: string, isSharded?: boolean): number | Steps<number>;
  /**
   * Sends a keyspace notification when the command commits, if one is wanted.
   *
   * @param kind Redis' class letter, such as `$`
   * @param expiredFields for the statistics, if the event is the expiry of a hash's fields
   */
  notify(kind: string, event: string, space: number, key: string, expiredFields?: number): void;
  /** A callback that is told of each Redis command before it runs, also within a script. */
  readonly onCall?: ((db: number, args: readonly string[]) => void) | undefined;
  /** Ends this run, and runs the command again when the promise has settled. */
  retryAfter(ready: Promise<unknown>): never;
}

/** Returns a proxy of `rows` in which some methods are replaced. */
export function rowsWith(rows: Rows, replaced: Partial<Rows>): Rows {
  return new Proxy(rows, { get: (_, method: keyof Rows) => replaced[method] ?? rows[method]?.bind(rows) });
}

/** An exception that ends a run at once. Commands and scripts must not catch it. */
export class Abort extends Error {
  override name = "Abort";
}

/**
 * Thrown when a page must first be fetched, which makes the run a trial. This is the only {@link Abort} that may be
 * caught: a command that goes on with a dummy result finds further misses, which would otherwise take a run each.
 */
export class PageMissing extends Abort {
  override name = "PageMissing";
  /** @param hideKey a callback that makes the page's key look absent for the rest of the trial */
  constructor(readonly hideKey: () => void) {
    super("a page is missing");
  }
}

/** Runs `work` and returns its result, or undefined if a page is missing, which makes the run a trial. */
export function* unlessPageMissing<T>(work: () => T | Steps<T>): Steps<T | undefined> {
  try {
    return yield* asSteps(work());
  } catch (error) {
    if (error instanceof PageMissing) return undefined;
    throw error;
  }
}

/** Throws a {@link Refusal} if a reply of this many bytes exceeds `limits.replyBytesMax`. */
export function checkReplyBytes(context: Pick<Context, "limits">, bytes: number): void {
  const { replyBytesMax = REPLY_BYTES_MAX } = context.limits;
  if (bytes <= replyBytesMax) return;
  checkHeldBytes(context, bytes);
  throw new ReplyTooLong(replyBytesMax);
}

/** Throws a {@link Refusal} if no command may hold this many bytes, wherever it runs. */
export function checkHeldBytes({ limits }: Pick<Context, "limits">, bytes: number): void {
  const { commandBytesMax = Infinity } = limits;
  if (bytes > commandBytesMax) throw outOfMemory(commandBytesMax);
}

/** Returns the error for a command that needs more memory than one may take. */
export function outOfMemory(commandBytesMax: number): Refusal {
  const limit = `${Math.floor(commandBytesMax / 2 ** 20)} MiB`;
  const problem = `the command needs more than the ${limit} that one may take; split it into smaller ones`;
  return new Refusal("too-large", `${OUT_OF_MEMORY}: ${problem}`, "out-of-memory");
}

/** An error that rolls the whole command back, with all of its MULTI or script, because of a limit or a right. */
export class Refusal extends Abort {
  override name = "Refusal";
  /** @param message names the limit or the right */
  constructor(
    readonly code: "too-large" | "forbidden" | "invalid" | "damaged" | "refused" | "internal",
    message: string,
    readonly reason?: ErrorReason,
  ) {
    super(message);
  }
}

/** The error for a reply that is too long where the command runs. Another kind of run may allow for more. */
export class ReplyTooLong extends Refusal {
  constructor(replyBytesMax: number) {
    super("too-large", `the reply exceeds the limit of ${replyBytesMax} bytes`);
  }
}
