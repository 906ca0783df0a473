// Generated from core/client/package.ts by "scripts/build gen". Do not edit.
/// <reference lib="esnext.disposable" />
/// <reference lib="esnext.disposable" />

/**
 * The kv client for Node, Deno and Bun. README.md, in this package, is the full reference.
 *
 * @example
 * ```ts
 * import { connect } from "kv-client";
 *
 * const kv = connect(); // the servers in KV_ADDR, or 127.0.0.1:9666
 * await kv.put("user:7", { name: "Ada" }, { ttlMs: 60_000 });
 * const user = await kv.get("user:7");
 * console.log(user?.json()); // { name: "Ada" }
 * ```
 */

/**
 * Creates a client. It connects at the first call.
 *
 * @param addresses some servers of the cluster, such as "10.0.0.1:9666". Default: KV_ADDR, or 127.0.0.1:9666
 */
export function connect(addresses?: string | readonly string[], options?: ConnectOptions): Kv;

export interface ConnectOptions {
  /** The default timeout of a call, retries included. Default: 5000. */
  readonly timeoutMs?: number;
  /** A prefix that is added to every key and removed from results, so that applications can share a cluster. */
  readonly prefix?: string;
  /** The directory with your certificate, as `kv cert user` writes it. Default: the environment variable KV_TLS. */
  readonly tls?: string;
  /**
   * A token that authenticates in place of a certificate; `tls` then needs only ca.crt. Default: the environment
   * variable KV_TOKEN.
   */
  readonly token?: string;
  /** The user to log in as, with `password`. It needs TLS, and is refused without. */
  readonly user?: string;
  /**
   * The password of `user`, or else of the server. Without TLS, its default is the environment variable
   * KV_REDIS_PASSWORD.
   */
  readonly password?: string;
  /** The Redis database of all keys, locks and elections. Default: 0. */
  readonly db?: number;
  /** The least severe messages that the client writes to standard error. Default: "warn". */
  readonly logLevel?: "debug" | "info" | "warn" | "error";
}

/** A key: 1 byte to 60 KiB. A string stands for its UTF-8. */
export type Key = string | Uint8Array;

/**
 * A value to store. A string is stored as UTF-8; an `ArrayBuffer` or a view of one as its bytes; anything else as JSON.
 * A value that JSON would change, at any depth, is refused: for example a `Map`, a `Promise` or `NaN`.
 */
export type Value = string | Uint8Array | ArrayBuffer | ArrayBufferView | number | boolean | null | object;

export interface Call {
  /** The timeout, retries included. For `list`, `deleteAll` and `lock` it applies to each step. Default: the client's. */
  readonly timeoutMs?: number;
  /** Ends the call and its retries. The call rejects with the code "aborted". */
  readonly signal?: AbortSignal;
}

export interface Write extends Call {
  /** Write only if the key has this version. 0 is the same as `ifAbsent`. */
  readonly ifVersion?: number;
  /** Write only if the key has no value. */
  readonly ifAbsent?: boolean;
}

export interface Put extends Write {
  /** The key expires after this duration: at most 100 years. A put without it removes an earlier TTL. */
  readonly ttlMs?: number;
  /** Leave the key's expiry as it is. It cannot be combined with `ttlMs`. */
  readonly keepTtl?: boolean;
}

export interface List extends Call {
  /** Start after this key. */
  readonly after?: Key;
  /** The maximum number of entries. */
  readonly limit?: number;
  /** Leave the values empty. */
  readonly keysOnly?: boolean;
  /** List from the highest key down. `after` then starts below its key. */
  readonly reverse?: boolean;
}

/** A key with its value. */
export interface Entry {
  /**
   * The key as a string, which every method accepts. In a binary key, each byte that is not UTF-8 appears as U+DC00 +
   * byte.
   */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** The value. It has a buffer of its own, which you may change or transfer. */
  readonly bytes: Uint8Array;
  /** The version of the value. It increases with every write of the key, also across a delete. */
  readonly version: number;
  /** The remaining TTL when the entry was read. Absent if the key does not expire. */
  readonly ttlMs?: number;
  /** The value, decoded as UTF-8. Bytes that are not UTF-8 become U+FFFD. */
  text(): string;
  /** The value, parsed as JSON. Throws a `SyntaxError` if it is not JSON. */
  json<T = unknown>(): T;
  /** The same as `text()`. */
  toString(): string;
}

/**
 * The result of a write. With `ok: false` the condition did not hold, and nothing was written; `current` is then the
 * key's entry, if it has one.
 */
export type Written =
  | { readonly ok: true; readonly version: number }
  | { readonly ok: false; readonly current?: Entry };

/**
 * An event of a watch. "ready": all existing entries have been reported, and changes follow. "gap": changes may be
 * missing; for each key that changed meanwhile, its latest state follows.
 */
export type Change =
  | { readonly type: "ready" }
  | { readonly type: "gap" }
  | { readonly type: "put"; readonly entry: Entry }
  | {
    readonly type: "delete";
    /** The deleted key, as a string like that of an {@link Entry}. */
    readonly key: string;
    readonly keyBytes: Uint8Array;
    readonly version: number;
    /** Whether the key was deleted because its TTL ran out. */
    readonly expired: boolean;
  };

/**
 * A further event of `resumeWatch`. "cursor": store it with the effects of the events so far. "reset": drop the stored
 * cursor and all keys; the whole state follows, up to "ready".
 */
export type WatchMark =
  | { readonly type: "reset"; readonly reason: "no-cursor" | "too-old" | "other-cluster" | "other-history" }
  | { readonly type: "cursor"; readonly cursor: string };

/** A lock that is held until `release`, or the end of an `await using`. */
export interface Lock extends AsyncDisposable {
  /**
   * Fencing token: increases with every acquisition. The protected resource should refuse a token below the highest that it
   * has seen, because a paused holder does not know that it has lost the lock.
   */
  readonly token: number;
  /** Aborts when the lock is lost or could not be renewed in time, and when the client is closed. */
  readonly lost: AbortSignal;
  /**
   * Releases the lock, and never rejects. If the cluster cannot be reached, it logs a warning, and the lock expires
   * with its TTL.
   */
  release(): Promise<void>;
}

/** Keeps keys alive until `close`, or the end of an `await using`. */
export interface Session extends AsyncDisposable {
  /** Like {@link Kv.put}, and attaches the key to the session. Any other write of the key detaches it. */
  put(key: Key, value: Value, options?: Write): Promise<Written>;
  /** Aborts before a key expires, if the session could not be renewed in time, and when the client is closed. */
  readonly lost: AbortSignal;
  /**
   * Deletes the attached keys, and never rejects. If the cluster cannot be reached, it logs a warning, and the keys expire
   * with the session's TTL.
   */
  close(): Promise<void>;
}

/** The lead of an election, which lasts until `resign`, or the end of an `await using`. */
export interface Leadership extends Pick<Lock, "token" | "lost">, AsyncDisposable {
  /** Hands the lead to the next candidate. Like the `release` of a lock, it never rejects. */
  resign(): Promise<void>;
}

/** The leader of an election, with the value that it has given. */
export interface Leader extends Pick<Entry, "bytes" | "text" | "json"> {
  /** The fencing token of its {@link Leadership}. */
  readonly token: number;
}

/** The argument of a transaction's function. It is valid until the function returns; after that every method throws. */
export interface Transaction {
  /**
   * Reads a key. It sees the writes of this transaction: such an entry has the version 0. Any other key is read once,
   * so a second `get` gives the same. If a read fails for want of a server, the transaction fails, even if you catch
   * the error.
   */
  get(key: Key): Promise<Entry | undefined>;
  /** Sets a key's value at the commit, and needs no `await`. It throws at once if an argument is invalid. */
  put(key: Key, value: Value, options?: Pick<Put, "ttlMs">): void;
  /** Deletes a key at the commit, and needs no `await`. Deleting a key that has no value does nothing. */
  delete(key: Key): void;
}

/**
 * A client of a cluster. Each operation on a key is linearizable. A write is applied at most once, however often the
 * client retries it.
 */
export interface Kv extends AsyncDisposable {
  /** Reads a key. Resolves with undefined if the key has no value. */
  get(key: Key, options?: Call): Promise<Entry | undefined>;
  /**
   * Reads several keys, and resolves with their entries in the same order. Each read is linearizable; together they are
   * not a snapshot.
   */
  getMany(keys: readonly Key[], options?: Call): Promise<(Entry | undefined)[]>;
  put(key: Key, value: Value, options?: Put): Promise<Written>;
  /** Deletes a key. The result is `ok` also if the key had no value. */
  delete(key: Key, options?: Write): Promise<Written>;

  /**
   * Atomically adds an integer (default: 1), and resolves with the sum. A key without a value counts as 0. `ttlMs` runs from
   * the first add.
   */
  add(key: Key, by?: number, options?: Call & Pick<Put, "ttlMs">): Promise<number>;

  /** The remaining TTL of a key of any type, in milliseconds: Infinity if it has none, undefined if the key is missing. */
  ttl(key: Key, options?: Call): Promise<number | undefined>;
  /** Gives a key a new TTL, and with it a new version. The result is not `ok` if the key has no value. */
  expire(key: Key, ttlMs: number, options?: Omit<Write, "ifAbsent">): Promise<Written>;
  /** Removes the TTL of a key, which gets a new version. The result is not `ok` if the key has no value. */
  persist(key: Key, options?: Omit<Write, "ifAbsent">): Promise<Written>;

  /**
   * Runs the function as one transaction over any keys, and resolves with its result. All of its writes are applied, once, or
   * none. Transactions are strictly serializable, with each other and with all other calls.
   *
   * If another write changes a key that it has read, the function runs again, until `timeoutMs` has passed. So it must have no
   * other effects, and a run that is repeated may have seen keys of different moments. If it throws on reads that are still
   * current, nothing is written, and the call rejects with what it threw.
   *
   * @example
   * ```ts
   * await kv.transact(async (tx) => {
   *   const [ann, bob] = await Promise.all([tx.get("ann"), tx.get("bob")]);
   *   tx.put("ann", (ann?.json<number>() ?? 0) - 5);
   *   tx.put("bob", (bob?.json<number>() ?? 0) + 5);
   * });
   * ```
   */
  transact<T>(work: (tx: Transaction) => T | PromiseLike<T>, options?: Call): Promise<T>;

  /** The entries whose keys start with the prefix, in byte order. They are read page by page: a list is not a snapshot. */
  list(prefix: Key, options?: List): AsyncIterable<Entry>;
  /** The number of keys that start with the prefix. */
  count(prefix: Key, options?: Call): Promise<number>;
  /**
   * Deletes the keys that start with the prefix, one by one and not atomically, and resolves with the number deleted.
   * See {@link KvError.deleted}.
   */
  deleteAll(prefix: Key, options?: Call): Promise<number>;

  /**
   * Reports the current entries of a key or prefix, then every change, in order for each key. It resumes after failovers and
   * restarts, and throws if it cannot go on. `signal` ends it without an error.
   */
  watch(what: Key | { readonly prefix: Key }, options?: Pick<Call, "signal">): AsyncIterable<Change>;
  /**
   * A watch that a restarted program continues: it reports cursors, and begins with the changes after `cursor`, deletes
   * included. Without a cursor, or if the cluster cannot continue from it, it reports "reset" and the whole state.
   */
  resumeWatch(
    what: Key | { readonly prefix: Key },
    cursor?: string,
    options?: Pick<Call, "signal">,
  ): AsyncIterable<Change | WatchMark>;

  /**
   * Waits for the lock, and renews it until the release. Waiters get it in the order of arrival. If the holder stops renewing,
   * the lock expires after `ttlMs` (default: 10,000). After `waitMs` (default: no limit; 0: try once) the call rejects with
   * the code "unavailable".
   */
  lock(name: string, options?: Call & Pick<Put, "ttlMs"> & { readonly waitMs?: number }): Promise<Lock>;

  /** Opens a session, whose keys are gone within `ttlMs` (default: 10,000) after this program has crashed. */
  session(options?: Call & Pick<Put, "ttlMs">): Promise<Session>;

  /** Stands in an election with a value, and resolves once it leads. Order and options are those of {@link lock}. */
  elect(name: string, value: Value, options?: Parameters<Kv["lock"]>[1]): Promise<Leadership>;
  /** The present leader of an election, or undefined if nobody leads. */
  leader(name: string, options?: Call): Promise<Leader | undefined>;
  /** Reports the present leader and then each new one, and undefined whenever nobody leads. It ends like a watch. */
  watchLeader(name: string, options?: Pick<Call, "signal">): AsyncIterable<Leader | undefined>;

  /**
   * Closes the client, and rejects all calls in flight. Locks and sessions are no longer renewed, and expire. Without `close`,
   * the process can exit one second after its last call.
   */
  close(): Promise<void>;
}

/** The error with which every call rejects. */
export class KvError extends Error {
  /**
   * Whether the call had an effect. "not done": it had none and will have none, so you can retry it. "unknown": a write
   * may have taken effect, or still may, so read before you write again.
   */
  readonly outcome: "not done" | "unknown";
  /**
   * The kind of error, such as "unavailable", "outcome-unknown", "invalid", "too-large", "forbidden", "overloaded" or
   * "aborted".
   */
  readonly code: string;
  /** Set when `deleteAll` fails halfway: the number of keys that it is known to have deleted. */
  readonly deleted?: number;
}
