/**
 * The client as a program sees it. `connect` in `connect.ts` makes a {@link Client}.
 *
 * @example
 * ```ts
 * const kv = connect("127.0.0.1:9666,127.0.0.1:9667");
 * await kv.put("a", "1"); // { outcome: "created", version: 1, epoch: 1 }
 * const found = await kv.get("a"); // { value: Uint8Array [49], version: 1 }
 * kv.close();
 * ```
 */

import type { KvError } from "../platform/errors.ts";
import type { Address, World } from "../platform/ports.ts";
import type { NodeRef, Ring, RingNode } from "../ring/ring.ts";
import type { ChangeUserRequest, CopyState, ForceOwnerRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** 1 to 4096 bytes (the servers may allow another maximum); a string means its UTF-8 bytes. */
export type Key = string | Uint8Array;
export type Value = string | Uint8Array;

export interface CallOptions {
  /** How long the call may take with all its retries; default: `timeoutMs` of the client. */
  readonly timeoutMs?: number;
  /** Ends the call. A write that was already sent rejects with "outcome-unknown"; a watch ends without an error. */
  readonly signal?: AbortSignal;
}

export interface GetOptions extends CallOptions {
  /** Asks the owner that this old ring names, once. It refuses if it has lost the key. */
  readonly ring?: Ring;
}

export interface TtlOptions extends CallOptions {
  /** The value goes by itself after this time. */
  readonly ttlMs?: number;
}

/** At most one of the two conditions. */
export interface WriteOptions extends CallOptions {
  /** Write only if the key has no value. */
  readonly ifAbsent?: boolean;
  /** Write only if the key's value has this version. */
  readonly ifVersion?: number;
}

export interface Versioned {
  readonly value: Uint8Array;
  /** Position (LSN) in the slot's log of the write that made the value; rises with every write of the key. */
  readonly version: number;
  /** After this time the value goes by itself; absent: it stays. */
  readonly ttlMs?: number;
}

export type WriteOutcome = "created" | "updated" | "deleted" | "not-found" | "condition-failed";

export interface WriteResult {
  readonly outcome: WriteOutcome;
  /** The version of this write. If nothing changed, that of the present value, or 0 if there is none. */
  readonly version: number;
  /** Epoch of the slot in which the write was answered. */
  readonly epoch: number;
  /** The present value if the condition did not hold. A value of more than 4096 bytes is left out, and one after a retry. */
  readonly present?: Versioned;
}

export interface Sum {
  readonly sum: number;
  readonly version: number;
}

/** `value` is empty when only keys were asked for. */
export interface Listed extends Versioned {
  readonly key: Uint8Array;
}

export interface LockOptions extends CallOptions {
  /** If the holder is silent for so long, the next one gets the lock; default 10,000. */
  readonly ttlMs?: number;
  /** The call fails if others hold the lock for so long; default: it waits for ever. */
  readonly waitMs?: number;
  /** Receives a promise for the call's cleanup, which may outlast it. A client that is closed earlier leaves that to TTLs. */
  readonly onBackgroundWork?: (work: Promise<void>) => void;
}

/** A lock that is held until `release`, or the end of an `await using`. */
export interface Lock extends AsyncDisposable {
  /** Rises with every holder. What the lock protects should refuse lower ones: a paused holder does not know that it lost. */
  readonly token: number;
  /** Aborted when the lock is lost, or when nobody can know any more that it is held. */
  readonly lost: AbortSignal;
  release(): Promise<void>;
}

/**
 * News of a watch. `ready`: it has told all that was there, and changes follow. `gap`: it could not go on where it was, so
 * changes may be missing. Of each key that has changed meanwhile, the last one follows.
 */
export type Change =
  | { readonly type: "ready" }
  | { readonly type: "gap" }
  | { readonly type: "put" } & Listed
  | {
    readonly type: "delete";
    readonly key: Uint8Array;
    readonly version: number;
    /** Nobody deleted it: its time was over. */
    readonly expired: boolean;
  };

/** `timeoutMs`: how long nothing may come. */
export interface ListOptions extends CallOptions {
  /** Only keys behind this one. */
  readonly after?: Key;
  /** At most so many. */
  readonly limit?: number;
  /** Leave the values out. */
  readonly keysOnly?: boolean;
  /** If some slots cannot be read, give all other keys before the error. */
  readonly partial?: boolean;
}

/** The copies of a server, by the ring. */
export interface SyncSummary {
  /** Slots that it owns. */
  readonly owned: number;
  /** The fewest and the most copies in sync of a slot that it owns, its own included. 0 when it owns none. */
  readonly copiesLeast: number;
  readonly copiesMost: number;
  /** Slots of others with which it is in sync. */
  readonly followed: number;
}

/** A server's own report, or why there is none. Exactly one of `reply` and `error` is there. */
export interface ServerStatus {
  readonly address: Address;
  /** The server's entry in the ring if it is a data node. */
  readonly node: RingNode | undefined;
  /** It is listed as a standby. */
  readonly standby?: boolean;
  /** Only data nodes and standbys have it. */
  readonly sync?: SyncSummary;
  readonly reply?: StatusReply;
  readonly error?: KvError;
}

/** The servers of a cluster, and the ring that told who they are. Judge them by no other ring: it may list more. */
export interface ClusterStatus {
  /** Undefined if nobody could tell it. */
  readonly ring: Ring | undefined;
  readonly servers: readonly ServerStatus[];
}

/**
 * Each call asks the server that can carry it out, and rejects with that server's reason. It rejects with
 * "outcome-unknown" if no answer tells whether a change was made.
 */
export interface Admin {
  /**
   * Lets a data node or standby leave the cluster in order. Resolves when it has begun; the ring tells how far it is.
   */
  drain(ref: NodeRef): Promise<void>;
  /**
   * Assigns even shares of the slots to the data nodes; `undo`: the rule says again who is to own what. Resolves with
   * the ring that says so; what has to move then moves.
   */
  rebalance(undo: boolean): Promise<Ring>;
  /** The node's copies of these slots, in this order. */
  copies(ref: NodeRef, slots: readonly number[]): Promise<CopyState[]>;
  /**
   * Gives slots without a complete living copy to a node that may lack acknowledged writes. Can also give a damaged
   * copy back to its owner. Resolves with the ring that says so; {@link copies} tells when it is done.
   */
  forceOwner(request: ForceOwnerRequest): Promise<Ring>;
  /** Adds or removes a user, or changes its rights. Resolves with the ring that says so. */
  changeUser(request: ChangeUserRequest): Promise<Ring>;
  /** Resolves with a ring. Owners who know it give all writes higher versions than this one. */
  raiseVersions(above: number): Promise<Ring>;
  /**
   * For a coordinator that was restored from an old copy. Replaces its ring by that of `from`, or by the newest that
   * any node knows. Resolves with the ring that says so.
   */
  acceptRing(from: NodeRef | undefined): Promise<Ring>;
}

/**
 * A connection to a cluster, for any number of calls at once. Operations that are issued in the same turn of the
 * event loop travel together, one message for each owner.
 *
 * Calls reject with a `KvError`. After "outcome-unknown", the write may have taken effect, or may do so a moment later.
 * After every other code it has not, and never will. "overloaded": 10,000 operations or 64 MiB of this client are under
 * way. So wait for answers before you ask for more.
 */
export interface Client {
  /** Undefined: the key has no value. */
  get(key: Key, options?: GetOptions): Promise<Versioned | undefined>;
  put(key: Key, value: Value, options?: WriteOptions & TtlOptions): Promise<WriteResult>;
  delete(key: Key, options?: WriteOptions): Promise<WriteResult>;
  /**
   * Adds to a number in one step, at its owner. The value is decimal text. A key without a value counts as 0. "invalid": it
   * holds something else, or the sum is beyond `Number.MAX_SAFE_INTEGER`. `ttlMs` counts from the first add.
   */
  add(key: Key, by?: number, options?: TtlOptions): Promise<Sum>;

  /** Gets each key by itself: the answers have no common moment. Waits for all, then rejects if one failed. */
  getMany(keys: readonly Key[], options?: CallOptions): Promise<(Versioned | undefined)[]>;
  /** Each write by itself, all at once: no transaction. Waits for all, then rejects if one failed. Others may be written. */
  putMany(entries: readonly (readonly [Key, Value])[], options?: WriteOptions): Promise<WriteResult[]>;

  /**
   * The keys that begin so, in the order of their bytes; "": all. They come page by page, so there is no common moment. A
   * key that is there all the time comes once.
   */
  list(prefix: Key, options?: ListOptions): AsyncIterable<Listed>;
  /** How many keys begin so. */
  count(prefix: Key, options?: CallOptions): Promise<number>;
  /** Deletes each key that begins so: no transaction. Resolves with how many there were. */
  deleteAll(prefix: Key, options?: CallOptions): Promise<number>;

  /**
   * First what there is of a key, or of all that begin so, then each change. For each key they come in order, and none is
   * left out unless it says so. Ends when you leave the loop.
   */
  watch(what: Key | { readonly prefix: Key }, options?: CallOptions): AsyncIterableIterator<Change>;

  /** All keys of a slot as they were at one moment, in order. `timeoutMs`: how long nothing may come. */
  snapshot(slot: number, options?: CallOptions): Promise<Listed[]>;

  /** Waits for the lock, and holds it. It is the key of this name. */
  lock(name: string, options?: LockOptions): Promise<Lock>;

  /** The newest ring known; waits for the first. */
  ring(options?: CallOptions): Promise<Ring>;
  /**
   * Asks the given servers, all masters that they know, and all members of the ring. Never rejects because of one of
   * them.
   */
  status(): Promise<ClusterStatus>;

  /** Requests of operators. */
  readonly admin: Admin;

  /** Rejects the calls that are under way, and leaves no timers or connections. */
  close(): void;
}

/** The parts that a client is made of. Programs need not know them: `connect` gives the real ones. */
export interface ClientOptions extends Pick<World, "clock" | "random" | "transport" | "log"> {
  /** Asked for the ring, in this order. A data node will do too, while no master lives. */
  readonly masters: readonly Address[];
  /** Default time limit of a call; default 5000. */
  readonly timeoutMs?: number;
  /** How often it is looked whether the followed server lives, while operations wait for a new owner; default 300. */
  readonly pingPeriodMs?: number;
  /** Called when the client has been closed. The transport stays open: others may use it. */
  readonly closed?: () => void;
}
