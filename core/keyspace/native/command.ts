/**
 * What a command is: a pure function of its arguments and a view of its key. It knows nothing of locks, leases, logs or
 * retries, and replication knows nothing of what it means.
 */

import type { RowType } from "../rows.ts";
import type { Outcome } from "../../../proto/gen/kv/v1/kv.ts";

/**
 * The state of one key as a native command sees it. A read sees the committed state, and a write also sees records that
 * have not committed yet. An expired value counts as absent.
 */
export interface KeyView {
  /** The LSN of the write that made the value, or 0 if there is no value. */
  readonly version: number;
  /** The type of the key's row, or `String` if there is no value. */
  readonly type: RowType;
  /** The expiry time by the slot's clock, or 0 if there is no TTL. */
  readonly expiresAtMs: number;
  /** Returns the value, which may cost a disk read. The bytes must not be changed. */
  value(): Uint8Array | undefined;
  /** Reads a page of a paged string, as of the same state as the value. */
  page(name: string): Uint8Array | undefined;
}

/** The state of one key as a native write sees it, with the means to turn a TTL into an expiry time. */
export interface WriteView extends KeyView {
  /** The expiry time of a value that is to live for `ttlMs` from now; 0 for a TTL of 0, which means none. */
  expiryAfter(ttlMs: number): number;
}

/** The state that a conditional write requires: no value, or a value of this version. */
export type Condition = { readonly absent: true } | { readonly version: number } | undefined;

/** The arguments of a write, as in the message `Operation`. They are within the cluster's limits. */
export interface WriteArguments {
  readonly value: Uint8Array;
  readonly condition: Condition;
  /** The TTL to give the value, or 0 for none. */
  readonly ttlMs: number;
}

/** What a write does, and what its client is told. */
export interface Decision {
  readonly outcome: Outcome;
  /** `store` replaces the key by a string. `retime` is for the other types: it keeps the key's row and pages. */
  readonly effect: "store" | "retime" | "delete" | "none";
  /** The value to store, which is empty for the other effects, and the expiry time of `store` and `retime`. */
  readonly value: Uint8Array;
  readonly expiresAtMs: number;
  /**
   * The value to return to the client, if any. The result that is stored for retries has space for only one number, so
   * a retried write gets this value again only if its outcome is `ADDED`.
   */
  readonly reply: Uint8Array | undefined;
}

interface Row {
  /** The `operation` label in metrics. */
  readonly name: string;
  /** The command's `Operation.kind` on the wire. A code is never reused. */
  readonly code: number;
}

export interface ReadCommand extends Row {
  /** The right that the caller needs on the key. */
  readonly access: "read";
  /** Runs the read. Returns the value for the reply, or undefined if the key is not found. */
  readonly run: (view: KeyView) => Uint8Array | undefined;
}

export interface WriteCommand extends Row {
  readonly access: "write";
  /** True if the command stores nothing. It then also accepts long keys from before `keyBytesMax` was lowered. */
  readonly removesOnly?: true;
  /**
   * The number that identifies the command when a write request is hashed. These hashes are on disk, so it must not
   * change. Newer commands have none, and use their `code`.
   */
  readonly hashTag?: 0 | 1 | 2;
  /**
   * Decides what the write does. Throws a `KvError` with the code `invalid` for bad input, and then nothing is done.
   */
  readonly run: (view: WriteView, args: WriteArguments) => Decision;
}

/**
 * The command table's entry for a native transaction over several keys. `transaction.ts` has its logic, and core/txn
 * runs it.
 */
export interface TransactionCommand extends Row {
  /** `write` if the transaction has writes. The caller needs a separate right for each of its keys. */
  readonly access: "read" | "write";
  readonly run?: undefined;
}

/**
 * The command table's entry for an operation on a session's row. Its key only chooses the slot, and the caller needs the
 * right to write it. `node/sessions.ts` runs it.
 */
export interface SessionCommand extends Row {
  readonly access: "write";
  readonly action: "open" | "renew" | "close";
  readonly run?: undefined;
}

/** A row of the command table. */
export type Command = ReadCommand | WriteCommand | TransactionCommand | SessionCommand;

const EMPTY = new Uint8Array(0);

/** The decision to store a value. */
export function store(
  outcome: Outcome,
  value: Uint8Array,
  expiresAtMs: number,
  reply?: Uint8Array,
): Decision {
  return { outcome, effect: "store", value, expiresAtMs, reply };
}

/** The decision to give a collection or a paged string another expiry time. */
export function retime(outcome: Outcome, expiresAtMs: number): Decision {
  return { outcome, effect: "retime", value: EMPTY, expiresAtMs, reply: undefined };
}

/** The decision to delete the key. */
export function remove(outcome: Outcome, reply?: Uint8Array): Decision {
  return { outcome, effect: "delete", value: EMPTY, expiresAtMs: 0, reply };
}

/** The decision to leave the key as it is. */
export function keep(outcome: Outcome, reply?: Uint8Array): Decision {
  return { outcome, effect: "none", value: EMPTY, expiresAtMs: 0, reply };
}
