/**
 * The internal client API, for kv's own commands, tests and npm package. It may change in any release.
 *
 * Applications use the package, which `package.d.ts` declares. That has other result types, and checks the types of its
 * arguments. `connect` in `connect.ts` creates a {@link Client}.
 */

import type { KvError } from "../platform/errors.ts";
import type { Address, Transport, World } from "../platform/ports.ts";
import type { NodeRef, Ring, RingNode } from "../ring/ring.ts";
import type {
  ArchiveReply,
  ChangeUserRequest,
  CopyState,
  FinalExportRequest,
  ForceOwnerRequest,
  RecoverRequest,
  RecoveryPlan,
  SetFollowingRequest,
  SetLoaderRequest,
  SetMaxmemoryRequest,
} from "../../proto/gen/kv/v1/admin.ts";
import type { ArchiveStatus, ServerSettings, StatusReply } from "../../proto/gen/kv/v1/kv.ts";
import type {
  CursorReply,
  CursorRequest,
  ScanReply,
  ScanRequest,
  SizesRequest,
  UsageReply,
} from "../../proto/gen/kv/v1/databases.ts";

/** A key: 1 byte to 60 KiB, or less if the cluster is configured so. A string stands for its UTF-8. */
export type Key = string | Uint8Array;
export type Value = string | Uint8Array;

export interface CallOptions {
  /** The timeout of the call, retries included. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * A signal that aborts the call. A write that was already sent rejects with "outcome-unknown"; a watch ends without
   * an error.
   */
  readonly signal?: AbortSignal;
}

export interface GetOptions extends CallOptions {
  /**
   * An outdated ring to route by, for consistency checks. The get asks the owner that this ring names, once. That node
   * refuses if it has lost the slot.
   */
  readonly ring?: Ring;
}

export interface TtlOptions extends CallOptions {
  /** The key expires after this duration. */
  readonly ttlMs?: number;
}

/** The options of a write. At most one of the two conditions may be given. */
export interface WriteOptions extends CallOptions {
  /** Write only if the key has no value. */
  readonly ifAbsent?: boolean;
  /** Write only if the key's value has this version. */
  readonly ifVersion?: number;
}

export interface PutOptions extends WriteOptions, TtlOptions {
  /** Leave the key's expiry as it is. It cannot be combined with `ttlMs`. */
  readonly keepTtl?: boolean;
}

export interface Versioned {
  readonly value: Uint8Array;
  /** The LSN of the write that made the value. It increases with every write of the key. */
  readonly version: number;
  /** The remaining TTL; absent if the key does not expire. */
  readonly ttlMs?: number;
}

export type WriteOutcome = "created" | "updated" | "deleted" | "not-found" | "condition-failed";

export interface WriteResult {
  readonly outcome: WriteOutcome;
  /** The version of this write. If nothing changed, the current version, or 0 if the key has no value. */
  readonly version: number;
  /** The epoch of the slot in which the write was acknowledged. */
  readonly epoch: number;
  /** The current value if the condition failed. It is left out above 4096 bytes, and in the reply to a retry. */
  readonly present?: Versioned;
}

export interface Sum {
  readonly sum: number;
  readonly version: number;
}

/** One attempt of a transaction. Every method throws once its function has returned. */
export interface Transaction {
  /** Reads a key. An attempt fetches each key only once. A key that this attempt has put has the version 0. */
  get(key: Key): Promise<Versioned | undefined>;
  /** Sets a key's value. The write is buffered until the commit. */
  put(key: Key, value: Value, options?: { readonly ttlMs?: number }): void;
  delete(key: Key): void;
}

/** The function of a transaction. It may run several times, and only its last run is sure to have consistent reads. */
export type TransactionWork<T> = (tx: Transaction) => T | PromiseLike<T>;

/** An entry of a listing. Its `value` is empty if the caller has asked only for keys. */
export interface Listed extends Versioned {
  readonly key: Uint8Array;
  /**
   * The type of a key that is not a string, whose value is then empty. It appears only in a list with `collections`.
   */
  readonly collection?: string;
}

/** A row for `Client.fill` to write: a string of any Redis database, or a row of the function libraries. */
export interface FilledRow {
  /** The row's space, or undefined for database 0. */
  readonly space?: number | undefined;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly ttlMs?: number | undefined;
}

/** A row as it is stored: a key of a Redis database, a page of a collection, or a row of the function libraries. */
export interface SavedRow {
  readonly space: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly version: number;
  /** The collection's type as Redis names it, or undefined if the row is not the key of a collection. */
  readonly type: string | undefined;
  /**
   * The time at which the row expires, or undefined if it has no TTL. A sink gets this time by the clock of the row's
   * slot: see {@link SnapshotSink.setClocks}.
   */
  readonly expiresMs: number | undefined;
  /**
   * Set if the row is a hash whose fields also expire by the slot's clock. Otherwise their deadlines are Unix times,
   * as in an old archive.
   */
  readonly hasStoredDeadlines?: true;
}

/** A position in a slot's log. */
export interface LogPosition {
  readonly lsn: number;
  /** The ID of the term that has the LSN. Undefined if the log has no term for it. */
  readonly term: string | undefined;
}

/** One moment in the logs of all slots, at which each transaction is whole. */
export interface Cut {
  /** The cut's position in each slot's log, indexed by slot. */
  readonly positions: readonly LogPosition[];
  /** How far each slot's clock is ahead of this machine's wall clock, indexed by slot. */
  readonly aheadMs: readonly number[];
  /**
   * The Unix time of the cut, by the wall clock of one slot's owner. `skewMs` is how far that owner's wall clock is
   * ahead of the client's.
   */
  readonly atMs: number;
  readonly skewMs: number;
  /** The number of keys in all Redis databases at the cut. */
  readonly keys: number;
  /**
   * The number of the ring's seal, the state in which all owners refuse writes, or undefined if the cluster is not
   * sealed. The cut of a sealed cluster has every write that the owners have accepted.
   */
  readonly seal: number | undefined;
  /** How long the owners held writes back to find this cut. */
  readonly heldMs: number;
}

/**
 * The extra members of a snapshot sink that must record one unbroken history, as the archive does. If the cluster lacks
 * writes that such a sink has received, its snapshot ends with `ForkedHistory`. Any other sink would get all rows
 * again.
 */
export interface Continuity {
  /** The positions of the cut whose rows the sink already has at the start, or undefined if it starts empty. */
  readonly from: readonly LogPosition[] | undefined;
  /**
   * Called once, when all owners have confirmed that their logs contain the positions at which the sink starts ({@link
   * Continuity.from}). `isSameEpoch` tells whether at least one slot has begun no new epoch since.
   */
  resumed(isSameEpoch: boolean): void;
  /**
   * Tells the sink to keep a row that it had at the previous cut. When a slot is cleared and sent again, this is called
   * in place of `put` for unchanged rows, so that their values need not be sent.
   */
  keep(slot: number, space: number, key: Uint8Array, version: number): void;
}

/** The receiver of a snapshot's rows. A later call overrides the earlier ones. An exception ends the snapshot. */
export interface SnapshotSink {
  /** Drops all rows of the slot. */
  clear(slot: number): void;
  put(slot: number, row: SavedRow): void;
  delete(slot: number, space: number, key: Uint8Array, hasExpired?: boolean): void;
  /**
   * Tells the sink, at each cut, how far each slot's clock is ahead of the client's wall clock. The sink converts the
   * expiry times of all its rows with that, however long ago they came. Until the first call, the clocks count as
   * equal.
   */
  setClocks(aheadMs: readonly number[]): void;
  /**
   * Called when the sink has reached a cut. It resolves with true to ask for the next cut, and with false to end the
   * snapshot. Later changes keep coming in the meantime. A sink without this method gets a single cut.
   */
  atCut?(cut: Cut): Promise<boolean>;
  /** Whether the sink can take more rows. While it returns false, the owners stop sending after a few more replies. */
  hasRoom?(): boolean;
  readonly continuity?: Continuity;
  /** Whether the sink takes a cut at which the cluster has only a part of the Redis that it follows. */
  readonly takesPartialCopy?: boolean;
}

export interface LockOptions extends CallOptions {
  /** The lock expires if its holder has not renewed it for this long. Default: 10,000. */
  readonly ttlMs?: number;
  /** The call fails after waiting this long for other holders. Default: no limit. */
  readonly waitMs?: number;
  /** Makes the lock an election, in which the caller stands with this value. The caller must not change the bytes. */
  readonly value?: Uint8Array;
  /**
   * Receives a promise that resolves when the call has removed its ticket from the lock's queue, which may be after the
   * call has ended. If the client is closed before that, the ticket stays until its TTL expires.
   */
  readonly onBackgroundWork?: (work: Promise<void>) => void;
}

/** The holder of an election's lock, as anybody sees it. */
export interface Leader {
  readonly token: number;
  readonly value: Uint8Array;
}

/** A lock that is held until `release`, or the end of an `await using`. */
export interface Lock extends AsyncDisposable {
  /** Fencing token: increases with every acquisition. */
  readonly token: number;
  /** Aborts when the lock is lost or could not be renewed in time, and when the client is closed. */
  readonly lost: AbortSignal;
  release(): Promise<void>;
}

export interface SessionOptions extends CallOptions {
  /** The session's keys are gone this long after its last renewal. Default: 10,000. At most a day. */
  readonly ttlMs?: number;
}

/** Keeps keys alive until `close`, or the end of an `await using`. */
export interface Session extends AsyncDisposable {
  /** Stores the value, and attaches the key. Any other write of the key detaches it. */
  put(key: Key, value: Value, options?: WriteOptions): Promise<WriteResult>;
  /** Aborts before a key expires, if the session could not be renewed in time, and when the client is closed. */
  readonly lost: AbortSignal;
  /** Deletes the attached keys. It never rejects, since they expire in any case. */
  close(): Promise<void>;
}

/**
 * An event of a watch. `ready`: all existing entries have been reported, and changes follow. `gap`: changes may be
 * missing; for each key that changed meanwhile, its latest state follows.
 */
export type Change =
  | { readonly type: "ready" }
  | { readonly type: "gap" }
  /** `collection` is the type of a key that is not a string, in a watch of `Databases`. Its value is then empty. */
  | { readonly type: "put"; readonly collection?: string } & Listed
  | {
    readonly type: "delete";
    readonly key: Uint8Array;
    readonly version: number;
    /** Whether the key was deleted because its TTL ran out. */
    readonly expired: boolean;
  };

/**
 * A further event of a resumable watch. `reset`: the whole state follows, up to `ready`, and any other key is gone.
 * `cursor`: a watch that resumes from it gets all changes after the events so far.
 */
export type WatchMark =
  | { readonly type: "reset"; readonly reason: "no-cursor" | "too-old" | "other-cluster" | "other-history" }
  | { readonly type: "cursor"; readonly cursor: string };

/** The options of the calls that list or describe keys. */
interface ListingOptions extends CallOptions {
  /** For the load of a followed Redis: do not reject while the cluster has only a part of its keys. */
  readonly takesPartialCopy?: boolean;
  /** For an export: leave out the keys of sessions. Nothing would delete them in the copy. */
  readonly withoutSessions?: boolean;
}

/** The options of `Client.list`. `timeoutMs` applies to each page. */
export interface ListOptions extends ListingOptions {
  /** Start after this key. */
  readonly after?: Key;
  /** The maximum number of entries. */
  readonly limit?: number;
  /** Leave the values empty. */
  readonly keysOnly?: boolean;
  /** List from the highest key down. `after` then starts below its key. */
  readonly reverse?: boolean;
  /** Whether to list the keys that are not strings too, such as hashes and sets. */
  readonly collections?: boolean;
  /** For kv's own tools: a small collection may have its stored form as its value. That form is not stable. */
  readonly roots?: boolean;
  /** If some slots cannot be read, yield all other keys before throwing. */
  readonly partial?: boolean;
}

/**
 * The description of a key of any type. `value` is empty for a collection, and for a string unless it was asked for.
 */
export interface KeyInfo extends Listed {
  /** The key's type, as Redis' TYPE names it. */
  readonly type: string;
  /** The length of a string's value; 0 for a collection. */
  readonly bytes: number;
}

/** The keys that share a prefix, which ends in a separator. */
export interface Directory {
  readonly directory: Uint8Array;
  /** The number of keys in the directory, at any depth, that the caller may read. */
  readonly keys: number;
}

export interface BrowseOptions extends ListingOptions {
  /** Where the page starts: the `next` of the previous page. */
  readonly from?: Uint8Array | undefined;
  /**
   * The ASCII characters that end a directory's name. Keys that have one of them after the prefix are folded into
   * directories. Default: none.
   */
  readonly separators?: string;
  /** The maximum number of entries. A page has at most 1000, and may have fewer although more follow. */
  readonly limit?: number;
  /** Include the values of strings. */
  readonly values?: boolean;
  /** If some slots cannot be read, return the keys of the others, with `failure`. */
  readonly partial?: boolean;
}

export interface DescribeOptions extends ListingOptions {
  /**
   * Whether to return the value of a string. It is left out if its version is `knownVersion`: the caller has it
   * already.
   */
  readonly value?: boolean;
  readonly knownVersion?: number;
}

export interface BrowsePage {
  /** The page's keys and directories, in byte order. */
  readonly entries: readonly (KeyInfo | Directory)[];
  /** Where the next page starts, or undefined if this is the last page. */
  readonly next: Uint8Array | undefined;
  readonly failure: KvError | undefined;
}

/** Access to keys of all types, in any of Redis' databases. */
export interface Databases {
  /**
   * Fetches one page of the keys under a prefix, without those that the caller may not read. Rejects with "forbidden"
   * if it may read none.
   */
  browse(db: number, prefix: Key, options?: BrowseOptions): Promise<BrowsePage>;
  /** Like {@link Client.list}, in this database, and with collections. */
  list(db: number, prefix: Key, options?: Omit<ListOptions, "collections">): AsyncIterable<Listed>;
  /** Like {@link Client.count}, in this database. */
  count(db: number, prefix: Key, options?: CallOptions): Promise<number>;
  /** Resolves with the description of a key, or with undefined if the key does not exist. */
  describe(db: number, key: Key, options?: DescribeOptions): Promise<KeyInfo | undefined>;
  /** Fetches one page of keys for Redis' SCAN, from the owner of the first of the request's slots. */
  scan(request: ScanRequest, options?: CallOptions): Promise<ScanReply>;
  /**
   * Resolves with the size of each database, indexed by its number. Rejects with "forbidden" unless the caller may read
   * all keys.
   */
  sizes(request: SizesQuery, options?: CallOptions): Promise<DatabaseSize[]>;
  /**
   * Resolves with the stored definitions of the search indexes, which are the value of the internal row `key`. It is
   * empty if there are none.
   */
  indexes(key: string, options?: CallOptions): Promise<Uint8Array>;
  /**
   * Sends an encoded request about a search index, such as a query, to the owners of all slots, and resolves with their
   * encoded answers, of which a long one comes in several pieces.
   */
  search(question: string, options?: CallOptions): Promise<Uint8Array[]>;
  /** Sends a request about a cursor of FT.AGGREGATE to the node at this address. */
  cursor(address: string, request: CursorRequest, options?: CallOptions): Promise<CursorReply>;
  /**
   * Resolves with the memory usage that counts against `maxmemory`, from each owner that replies. On request, the replies
   * also have the sampled running times of the Redis commands.
   */
  usage(options?: CallOptions & { readonly withRunningTimes?: boolean }): Promise<UsageReply[]>;
  /** Ends the long scripts that have not committed, and returns their number. Only an admin ends those of others. */
  killScripts(options?: CallOptions): Promise<number>;
  /**
   * Pauses active expiry for this long at the owners that reply: they delete an expired key only when a command touches
   * it. A duration of 0 ends the pause. `holdsReads` tells them that the pause of the clients is not only for writes.
   */
  pauseExpiry(durationMs: number, options?: CallOptions & { readonly holdsReads?: boolean }): Promise<void>;
  /** Watches keys of one database, like `Client.watch`. Every write of a collection is reported as a put. */
  watch(db: number, what: Key | { readonly prefix: Key }, options?: CallOptions): AsyncIterable<Change>;
}

/** A request for the sizes of the databases. Without `slots`, it covers all slots. */
export type SizesQuery = Omit<SizesRequest, "slots"> & { readonly slots?: readonly number[] };

/** The number of keys, and of those with a TTL. */
export interface DatabaseSize {
  keys: number;
  expiring: number;
  /** The sum of the keys' TTLs, estimated from samples. It is computed only if the query has `estimate`. */
  ttlSumMs: number;
  /** The approximate number of hashes that have a field with a TTL. It is computed only if the query has `estimate`. */
  expiringHashes: number;
}

/** A server's replicas, according to the ring. */
export interface SyncSummary {
  /** The number of slots that the server owns. */
  readonly owned: number;
  /**
   * The sizes of the smallest and the largest in-sync set among the slots that the server owns, or 0 if it owns none.
   */
  readonly copiesLeast: number;
  readonly copiesMost: number;
  /** The number of slots of which the server is an in-sync follower. */
  readonly followed: number;
}

/** A server's own report, or why there is none. Exactly one of `reply` and `error` is there. */
export interface ServerStatus {
  readonly address: Address;
  /** The server's entry in the ring if it is a data node. */
  readonly node: RingNode | undefined;
  /** Whether the ring lists the server as a standby. */
  readonly standby?: boolean;
  /** A summary of the server's replicas. It is absent unless the server is a data node or standby. */
  readonly sync?: SyncSummary;
  readonly reply?: StatusReply;
  readonly error?: KvError;
  /** Why the server's ring could not be fetched or read. It is there only if no server has returned a ring. */
  readonly ringError?: Error | undefined;
}

/**
 * The servers of a cluster, and the ring that listed them. Evaluate them against this ring only: a newer one may list
 * more.
 */
export interface ClusterStatus {
  /** The ring that listed the servers, or undefined if no server returned one. */
  readonly ring: Ring | undefined;
  readonly servers: readonly ServerStatus[];
}

export type ArchiveAction =
  | { readonly action: "mark" | "final"; readonly name: string }
  /**
   * Requests a new base, a full copy of all rows in the archive, so that the archived log objects up to number
   * `through` are not needed to restore. The action `base` waits for it, and may reply with cut 0 first.
   */
  | { readonly action: "base" | "damaged"; readonly through: number }
  | { readonly action: "reopen" | "take-over" | "store" };

/**
 * The administrative requests of a client. Each goes to the server that can carry it out, and rejects with that
 * server's error. Without a reply it rejects with "outcome-unknown".
 */
export interface Admin {
  /**
   * The ring with every change that was confirmed before this call. It needs the active master, unlike `Client.ring`,
   * which may be behind. Use it wherever a command would conclude from the ring that there is nothing to do.
   */
  latestRing(): Promise<Ring>;
  /** Starts the graceful removal of a data node or standby. The ring shows its progress. */
  drain(ref: NodeRef): Promise<void>;
  /** Cancels the drain of a node, or lets a drained node join at its next start. Resolves with the new ring. */
  undoDrain(ref: NodeRef): Promise<Ring>;
  /**
   * Makes the node the primary: the owner of slot 0, to whose machine Sentinel clients are sent. Resolves with the new
   * ring, before the slot has moved.
   */
  switchPrimary(ref: NodeRef): Promise<Ring>;
  /** Drains all machines of `kv server --peers` but this one, which must be in sync with all slots. */
  keepOnly(ref: NodeRef): Promise<Ring>;
  /**
   * Assigns equal shares of the slots to the data nodes. With `undo`, each node gets the slots nearest to its label
   * again, as by default. Resolves with the new ring, before the slots have moved.
   */
  rebalance(undo: boolean): Promise<Ring>;
  /** The state of the node's replicas of these slots, in this order. */
  copies(ref: NodeRef, slots: readonly number[]): Promise<CopyState[]>;
  /**
   * Makes a node the owner of slots that have no live in-sync replica, although it may lack acknowledged writes. It can
   * also return a corrupt replica to service. Resolves with the new ring; {@link copies} shows when it has taken effect.
   */
  forceOwner(request: ForceOwnerRequest): Promise<Ring>;
  /** Adds or removes a user, or changes its rights. Resolves with the new ring. */
  changeUser(request: ChangeUserRequest): Promise<Ring>;
  /** Gives the machines of `kv server --peers` a new secret. Resolves when none accepts the former one. */
  rotateSecret(): Promise<void>;
  /** Ends the transition to TLS. Resolves with the ring in which the end has begun. */
  requireTls(): Promise<Ring>;
  /** Asks the server at this address for the settings with which it runs. */
  settings(address: Address): Promise<ServerSettings>;
  /**
   * Makes the versions of all future writes of keys greater than `above`. Resolves with the new ring; an owner follows
   * the rule once it has that ring.
   */
  raiseVersions(above: number): Promise<Ring>;
  /** Changes the cluster's `maxmemory` settings. Resolves with the new ring. */
  setMaxmemory(request: SetMaxmemoryRequest): Promise<Ring>;
  /** Sets the classes of keyspace notifications that the cluster publishes. Resolves with the new ring. */
  setKeyspaceEvents(classes: string): Promise<Ring>;
  /**
   * Changes the ring's entry about the outside Redis server that this cluster replicates from. Resolves with the new
   * ring.
   */
  setFollowing(request: SetFollowingRequest): Promise<Ring>;
  /**
   * Records in the ring which client is filling a new cluster with data before it serves, or that the load is complete.
   * Resolves with the new ring.
   */
  setLoader(request: SetLoaderRequest): Promise<Ring>;
  /**
   * Begins `kv export --final`, seals the cluster for it so that writes are refused, or undoes both, as `request.step`
   * says. Resolves with the new ring.
   */
  finalExport(request: FinalExportRequest): Promise<Ring>;
  /**
   * Sends a request to the archiver. Resolves when the archive has stored the change, or with undefined if the cluster
   * has no archive. A `final` mark first makes the cluster refuse writes, until `reopen`. The call waits for a minute,
   * or for the client's timeout if that is longer.
   */
  archive(request: ArchiveAction): Promise<ArchiveReply | undefined>;
  /**
   * Asks the archiver for a restore point just before a database is flushed. It gets one if it takes a cut within two
   * seconds. The caller must delete nothing before this resolves. It never rejects, and does not wait for the cut to be
   * stored.
   */
  markBeforeFlush(): Promise<void>;
  /**
   * Resolves with the archive's status, from the master that wrote the ring, or with undefined if the cluster has no
   * archive.
   */
  archiveStatus(timeoutMs: number): Promise<ArchiveStatus | undefined>;
  /**
   * Replaces the ring of a coordinator that was restored from a backup: by the ring of the node `from`, or else by the
   * newest that any node has. Resolves with the new ring.
   */
  acceptRing(from: NodeRef | undefined): Promise<Ring>;
  /**
   * Tells the machine of `kv server --peers` at the client's first address to resume service without its lost peers. It
   * needs no ring and no master. Resolves when the recovery has begun.
   */
  recover(request: RecoverRequest): Promise<RecoveryPlan>;
}

/**
 * A connection to a cluster, for any number of concurrent calls. Operations that are issued in one turn of the event
 * loop share one message per owner.
 *
 * Calls reject with a `KvError`. After "outcome-unknown" a write may have taken effect, or still may. After any other
 * code it has not, and never will. "overloaded" means that this client has 10,000 operations or 64 MiB in flight.
 */
export interface Client {
  /** The Redis database of the client's keys. Only `databases`, `snapshot` and `fill` reach the others. */
  readonly db: number;
  /** Reads a key. Resolves with undefined if the key has no value. */
  get(key: Key, options?: GetOptions): Promise<Versioned | undefined>;
  put(key: Key, value: Value, options?: PutOptions): Promise<WriteResult>;
  delete(key: Key, options?: WriteOptions): Promise<WriteResult>;
  /**
   * Atomically adds to a decimal integer. A key without a value counts as 0. Rejects with "invalid" if the value is not
   * an integer, or the sum is beyond `Number.MAX_SAFE_INTEGER`. `ttlMs` runs from the first add.
   */
  add(key: Key, by?: number, options?: TtlOptions): Promise<Sum>;
  /** Gives a key of any type this TTL, or none if it is undefined. The outcome is "not-found" if the key has no value. */
  expire(key: Key, ttlMs: number | undefined, options?: WriteOptions): Promise<WriteResult>;

  /**
   * Runs `work` as one strictly serializable transaction, again after each conflict, and resolves with the result of its
   * last run. If that run throws, nothing is written. `timeoutMs` covers all runs. See `transaction.ts`.
   */
  transact<T>(work: TransactionWork<T>, options?: CallOptions): Promise<T>;

  /**
   * Reads several keys. Each read is linearizable, but together they are not a snapshot. It waits for all, then rejects
   * if one failed.
   */
  getMany(keys: readonly Key[], options?: CallOptions): Promise<(Versioned | undefined)[]>;
  /**
   * Concurrent puts, not a transaction. Waits for all, then rejects if one failed: with a `PartialFailure` if others
   * were written.
   */
  putMany(entries: readonly (readonly [Key, Value])[], options?: WriteOptions): Promise<WriteResult[]>;

  /**
   * The entries under a prefix, in byte order. A list is not a snapshot, but a key that exists throughout appears
   * exactly once.
   */
  list(prefix: Key, options?: ListOptions): AsyncIterable<Listed>;
  /** The number of keys under a prefix, including the tickets of lock waiters. */
  count(prefix: Key, options?: CallOptions): Promise<number>;
  /**
   * Deletes the keys of any type under a prefix, one by one, and resolves with the number deleted. If it fails halfway,
   * it rejects with a `PartialFailure`.
   */
  deleteAll(prefix: Key, options?: CallOptions): Promise<number>;

  /**
   * Reports the current entries of a key or prefix, then every change: in order for each key, and complete unless it
   * reports a gap. See `watch.ts` for when it throws.
   */
  watch(what: Key | { readonly prefix: Key }, options?: CallOptions): AsyncIterableIterator<Change>;
  /** A watch that reports cursors, and begins after one. With the cursor "" it begins with the current entries. */
  resumeWatch(
    what: Key | { readonly prefix: Key },
    cursor: string,
    options?: CallOptions,
  ): AsyncIterableIterator<Change | WatchMark>;

  /**
   * Copies all rows of the cluster, as of one moment, into the sink. A multi-slot cluster briefly holds its writes for
   * that. `timeoutMs` bounds the time without progress.
   */
  snapshot(sink: SnapshotSink, options?: CallOptions): Promise<void>;
  /**
   * Writes, in one atomic step, each of the rows whose key does not exist yet. Resolves with the number written, which
   * may be too low if the request was retried.
   */
  fill(rows: readonly FilledRow[], options?: CallOptions): Promise<number>;

  /** Waits for the lock, which is the key `name`, and renews it until the release. See `lock.ts`. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** Opens a session, and renews it until it is closed. See `session.ts`. */
  session(options?: SessionOptions): Promise<Session>;

  /** Resolves with the newest ring that the client knows. If it has none yet, it waits for the first. */
  ring(options?: CallOptions): Promise<Ring>;
  /**
   * Collects the status of the given servers, of the masters that those know, and of all members of the ring. A server
   * that fails is reported in the result, and does not reject the call.
   */
  status(): Promise<ClusterStatus>;

  readonly databases: Databases;

  /** Administrative requests. */
  readonly admin: Admin;

  /**
   * Opens a companion client, such as a router of Redis commands, by calling `open` with this client's options and
   * credentials. It is closed with this one.
   */
  attach<T extends { close(): void }>(open: (options: ClientOptions) => T): T;

  /** Rejects the calls in flight, and leaves no timer or connection behind. */
  close(): void;
}

/** The ports and settings of a client. `connect` supplies the real ports. */
export interface ClientOptions extends Pick<World, "clock" | "random" | "transport" | "log"> {
  /** The servers that are asked for the ring, in this order. A data node will do while no master is up. */
  readonly masters: readonly Address[];
  /** The default timeout of a call. Default: 5000. */
  readonly timeoutMs?: number;
  /** How often the client checks that the server that sends it the ring is alive. Default: 300. */
  readonly pingPeriodMs?: number;
  /** The Redis database of the client's keys. Default: 0. Calls fail if the cluster lacks it. */
  readonly db?: number;
  /**
   * Opens another transport, on which the server's password gives only the rights of Redis' user `default`. It is absent
   * with TLS, where no password gives more than its user's rights.
   */
  readonly openAsDefaultUser?: (() => Transport) | undefined;
  /** Called when the client has been closed. The client does not close the transport, which may be shared. */
  readonly closed?: () => void;
}
