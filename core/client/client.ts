/** The internal client: checks the ranges of a call's arguments, and turns it into operations, lists, watches or locks. */

import { abortable, abortedError, closedError, onAbort, Scope } from "./abort.ts";
import type {
  CallOptions,
  Change,
  Client,
  ClientOptions,
  ClusterStatus,
  Databases,
  FilledRow,
  GetOptions,
  Key,
  Listed,
  ListOptions,
  Lock,
  LockOptions,
  PutOptions,
  Session,
  SessionOptions,
  SnapshotSink,
  Sum,
  TransactionWork,
  TtlOptions,
  Value,
  Versioned,
  WatchMark,
  WriteOptions,
  WriteResult,
} from "./api.ts";
import { bytesOf, checkedDatabase, checkedTtlMs, checkSessionTtl, checkSizes } from "./arguments.ts";
import { deleteAll, writeAll } from "./bulk.ts";
import { browse, describe, killScripts, pauseExpiry, scan, sizes, usage } from "./databases.ts";
import { Dispatcher } from "./dispatcher.ts";
import { fill } from "./fill.ts";
import { checkLevel } from "./level.ts";
import { count, list } from "./listing.ts";
import { type CallContext, waitForRing } from "./owners.ts";
import { Locks } from "./lock.ts";
import type { LockStore } from "./lock/store.ts";
import { isTicket } from "../ring/tickets.ts";
import { type Answer, Operation, versioned } from "./operation.ts";
import { RingSource } from "./ring_source.ts";
import { cursor, indexes, search } from "./search.ts";
import { Servers } from "./servers.ts";
import { ClientSession, type SessionStore } from "./session.ts";
import { takeSnapshot } from "./snapshot.ts";
import { TransactionRunner, type TransactionStore } from "./transaction.ts";
import { Watch, type WatchTarget } from "./watch.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { type Range, rangeOf, slotOfBytes } from "../ring/keys.ts";
import { ownerAddress, type Ring } from "../ring/ring.ts";
import { kv } from "../rpc/messages.ts";
import { type Condition, OperationKind, TxnRequest } from "../../proto/gen/kv/v1/kv.ts";

const TIMEOUT_MS = 5000;
/** The longest timeout of a call, almost 25 days. The gRPC library cannot time a longer deadline. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
/** The least time between two warnings about interrupted watches. An outage interrupts all watches at once. */
const WATCH_WARNING_PERIOD_MS = 60_000;

const NO_VALUE = new Uint8Array(0);
const ZERO = new Uint8Array(1);
/**
 * The error for calls that exceed the in-flight limit. They share one object, since an overloaded process has no time
 * to build stack traces.
 */
const OVERLOADED = new KvError(
  "overloaded",
  "too many requests in flight (limit: 10,000 or 64 MiB per client). Wait for replies before you send more. Nothing was done",
);

/**
 * Creates a client on the given ports; `connect` of `connect.ts` supplies the real ones. It returns at once, and calls
 * wait for a connection.
 */
export function createClient(options: ClientOptions): Client {
  return new KvClient(options);
}

class KvClient implements Client {
  readonly db: number;
  readonly #source: RingSource;
  readonly #dispatcher: Dispatcher;
  readonly #locks: Locks;
  readonly admin: Servers;
  readonly #timeoutMs: number;
  readonly #closing = new AbortController();
  /**
   * Whether the client is closed. It duplicates `#closing.signal.aborted`, which would cost every operation a type
   * check.
   */
  #isClosed = false;
  #watchWarningMs = -Infinity;
  readonly databases: Databases = {
    browse: (db, prefix, options = {}) =>
      this.#scoped(
        options,
        (context) => browse(context, checkedDatabase(db), boundOf(prefix, "the prefix"), options),
      ),
    list: (db, prefix, options) => this.#list(checkedDatabase(db), prefix, { ...options, collections: true }),
    count: (db, prefix, options) =>
      this.#scoped(
        options,
        (context) => count({ ...context, db: checkedDatabase(db) }, rangeOfPrefix(prefix)),
      ),
    scan: (request, options) => this.#scoped(options, (context) => scan(context, request)),
    sizes: (request, options) => this.#scoped(options, (context) => sizes(context, request)),
    indexes: (key, options) => this.#scoped(options, (context) => indexes(context, key)),
    search: (question, options) => this.#scoped(options, (context) => search(context, question)),
    cursor: (address, request, options) =>
      this.#scoped(options, (context) => cursor(context, address, request)),
    usage: (options) => this.#scoped(options, (context) => usage(context, options?.withRunningTimes)),
    killScripts: (options) => this.#scoped(options, killScripts),
    pauseExpiry: (durationMs, options) =>
      this.#scoped(options, (context) => pauseExpiry(context, durationMs, options?.holdsReads)),
    describe: (db, key, options = {}) =>
      this.#scoped(
        options,
        (context) => describe(context, checkedDatabase(db), boundOf(key, "the key"), options),
      ),
    watch: (db, what, options) => this.#plainWatch(what, options, { db: checkedDatabase(db), types: true }),
  };

  constructor(private readonly options: ClientOptions) {
    const { clock, random, log } = options;
    this.db = checkedDatabase(options.db ?? 0);
    this.#timeoutMs = checkedTimeoutMs(options.timeoutMs ?? TIMEOUT_MS);
    this.#source = new RingSource(options);
    this.#dispatcher = new Dispatcher(options, this.#source);
    this.#locks = new Locks({ clock, random, log, store: this.#lockStore(), closing: this.#closing.signal });
    this.admin = new Servers(options, this.#source, this.#timeoutMs);
    this.#source.start(this.#dispatcher);
  }

  get(key: Key, options?: GetOptions): Promise<Versioned | undefined> {
    if (options?.ring !== undefined) return this.#getByOldRing(key, options.ring);
    return this.#unlessFull(() => this.#run(OperationKind.GET, key, NO_VALUE, options));
  }

  put(key: Key, value: Value, options?: PutOptions): Promise<WriteResult> {
    if (options?.keepTtl) return this.#putKeepingTtl(key, value, options);
    return this.#unlessFull(() => this.#run(OperationKind.PUT, key, value, options));
  }

  async #putKeepingTtl(key: Key, value: Value, options: PutOptions): Promise<WriteResult> {
    if (options.ttlMs !== undefined) {
      throw new KvError("invalid", "keepTtl and ttlMs cannot be combined: give one of them");
    }
    return await this.#writeAtLevel("keeping a TTL", OperationKind.PUT_KEEPING_TTL, key, value, options);
  }

  expire(key: Key, ttlMs: number | undefined, options: WriteOptions = {}): Promise<WriteResult> {
    const withTtl = ttlMs === undefined ? options : { ...options, ttlMs };
    return this.#writeAtLevel("changing a TTL", OperationKind.EXPIRE, key, NO_VALUE, withTtl);
  }

  /** Runs a write that the previous release lacks, once the ring shows that all servers have it. */
  async #writeAtLevel(
    what: string,
    kind: OperationKind,
    key: Key,
    value: Value,
    options: WriteOptions & TtlOptions,
  ): Promise<WriteResult> {
    const { clock } = this.options;
    const keyBytes = bytesOf(key);
    const bytes = bytesOf(value);
    const deadlineMs = clock.monotonicMs() + this.#timeoutOf(options);
    checkLevel(this.#source.current ?? await this.ring(options), what);
    const timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    return await this.#unlessFull(() => this.#run(kind, keyBytes, bytes, { ...options, timeoutMs }));
  }

  delete(key: Key, options?: WriteOptions): Promise<WriteResult> {
    return this.#unlessFull(() => this.#run(OperationKind.DELETE, key, NO_VALUE, options));
  }

  async add(key: Key, by = 1, options?: TtlOptions): Promise<Sum> {
    if (!Number.isSafeInteger(by)) {
      throw new KvError(
        "invalid",
        `${by} cannot be added: it is not an integer between -(2^53 - 1) and 2^53 - 1`,
      );
    }
    const run = () => this.#run<Versioned>(OperationKind.ADD_NUMBER, key, String(by), options);
    const { value, version } = await this.#unlessFull(run);
    return { sum: Number(readBinary(value)), version };
  }

  transact<T>(work: TransactionWork<T>, options?: CallOptions): Promise<T> {
    const run = async ({ clock, signal, timeoutMs }: CallContext) => {
      const runner = new TransactionRunner({ store: this.#transactionStore(), clock, signal, timeoutMs });
      if (this.#isClosed) throw new KvError("refused", "the client is closed");
      return await runner.run(work);
    };
    return this.#unlessFull(() => this.#scoped(options, run));
  }

  getMany(keys: readonly Key[], options?: CallOptions): Promise<(Versioned | undefined)[]> {
    const get = (key: Key) => this.#run<Versioned | undefined>(OperationKind.GET, key, NO_VALUE, options);
    return this.#unlessFull(() => allSettled(keys.map(get)));
  }

  putMany(entries: readonly (readonly [Key, Value])[], options?: WriteOptions): Promise<WriteResult[]> {
    const put = ([key, value]: readonly [Key, Value]) =>
      this.#run<WriteResult>(OperationKind.PUT, key, value, options);
    return this.#unlessFull(() => writeAll(entries.map(put), "writing"));
  }

  list(prefix: Key, options: ListOptions = {}): AsyncIterable<Listed> {
    return this.#list(this.db, prefix, options);
  }

  #list(db: number, prefix: Key, options: ListOptions): AsyncIterable<Listed> {
    const { after, limit = Infinity, reverse = false } = options;
    const { keysOnly = false, partial = false, collections = false, roots = false } = options;
    if (!(limit >= 0)) throw new KvError("invalid", `limit ${limit} is not a number of keys`);
    const whole = rangeOfPrefix(prefix);
    const range = after === undefined ? whole : rangeAfter(whole, boundOf(after, "after"), reverse);
    const settings = {
      limit: Math.floor(limit),
      keysOnly,
      partial,
      collections,
      roots,
      reverse,
      takesPartialCopy: options.takesPartialCopy,
      withoutSessions: options.withoutSessions,
      hides: isTicket,
    };
    return list({ ...this.#context(options), db }, range, settings, options.signal);
  }

  count(prefix: Key, options?: CallOptions): Promise<number> {
    return this.databases.count(this.db, prefix, options);
  }

  deleteAll(prefix: Key, options?: CallOptions): Promise<number> {
    const deleteThem = ({ clock, signal, timeoutMs }: CallContext) => {
      const entries = this.list(prefix, { signal, timeoutMs, keysOnly: true, collections: true });
      const deleteKey = (key: Uint8Array, signal: AbortSignal) =>
        this.#run<WriteResult>(OperationKind.DELETE, key, NO_VALUE, { signal, timeoutMs });
      return deleteAll(entries, deleteKey, clock, signal);
    };
    return this.#unlessFull(() => this.#scoped(options, deleteThem));
  }

  snapshot(sink: SnapshotSink, options?: CallOptions): Promise<void> {
    return this.#scoped(options, (context) => takeSnapshot(context, sink));
  }

  fill(rows: readonly FilledRow[], options?: CallOptions): Promise<number> {
    return this.#scoped(options, (context) => fill(context, rows));
  }

  watch(what: Key | { readonly prefix: Key }, options?: CallOptions): AsyncIterableIterator<Change> {
    return this.#plainWatch(what, options, { db: this.db });
  }

  resumeWatch(
    what: Key | { readonly prefix: Key },
    cursor: string,
    options?: CallOptions,
  ): AsyncIterableIterator<Change | WatchMark> {
    return this.#watch(what, options, { db: this.db, cursor });
  }

  /** Opens a watch without a cursor, which reports no `WatchMark`. */
  #plainWatch(
    what: Key | { readonly prefix: Key },
    options: CallOptions | undefined,
    where: Pick<WatchTarget, "db" | "types">,
  ): AsyncIterableIterator<Change> {
    return this.#watch(what, options, where) as AsyncIterableIterator<Change>;
  }

  #watch(
    what: Key | { readonly prefix: Key },
    options: CallOptions | undefined,
    where: Pick<WatchTarget, "db" | "types" | "cursor">,
  ): Watch {
    const context = { ...this.#context(options), stalled: (error: KvError) => this.#warnOfStall(error) };
    if (typeof what === "object" && "prefix" in what) {
      const slotsOf = ({ slots }: Ring) => slots.keys();
      return new Watch(
        context,
        { ...where, range: rangeOfPrefix(what.prefix), slotsOf, hides: isTicket },
        options?.signal,
      );
    }
    const key = boundOf(what, "the key");
    checkSizes(key, NO_VALUE);
    const range = { from: key, until: Buffer.concat([key, ZERO]) };
    const slotsOf = ({ settings }: Ring) => [slotOfBytes(settings, key)];
    return new Watch(context, { ...where, range, slotsOf, hides: () => false }, options?.signal);
  }

  async lock(name: string, options: LockOptions = {}): Promise<Lock> {
    checkSizes(bytesOf(name), NO_VALUE);
    checkedTtlMs(options.ttlMs);
    if (Number.isNaN(options.waitMs)) {
      throw new KvError("invalid", "waitMs NaN is not a number of milliseconds");
    }
    return await this.#locks.acquire(name, { ...options, timeoutMs: this.#timeoutOf(options) });
  }

  async session(options: SessionOptions = {}): Promise<Session> {
    const { clock, random, log } = this.options;
    checkSessionTtl(options.ttlMs);
    const ring = await this.#scoped(options, waitForRing);
    checkLevel(ring, "a session");
    const context = { clock, random, log, store: this.#sessionStore(), closing: this.#closing.signal };
    return new ClientSession({ ...context, layout: ring.settings }, options.ttlMs);
  }

  ring(options?: CallOptions): Promise<Ring> {
    const ring = this.#source.wait(this.#timeoutOf(options));
    return options?.signal === undefined ? ring : abortable(ring, options.signal);
  }

  status(): Promise<ClusterStatus> {
    return this.admin.status();
  }

  attach<T extends { close(): void }>(open: (options: ClientOptions) => T): T {
    const attached = open(this.options);
    onAbort(this.#closing.signal, () => attached.close());
    return attached;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closing.abort(closedError());
    this.#source.close();
    this.#dispatcher.close();
    this.options.closed?.();
  }

  /**
   * Returns the operations that transactions use. They bypass the in-flight limit: a transaction that is refused
   * halfway would have loaded the cluster for nothing.
   */
  #transactionStore(): TransactionStore {
    return {
      get: (key, options) => this.#run(OperationKind.GET, key, NO_VALUE, options),
      send: (at, request, options) => {
        const kind = request.writes.length > 0 ? OperationKind.TRANSACTION : OperationKind.READ_TRANSACTION;
        const encoded = TxnRequest.encode(request).finish();
        checkSizes(at, encoded, "the transaction");
        return this.#run(kind, at, encoded, options);
      },
    };
  }

  /**
   * Returns the operations that locks use. They bypass the in-flight limit: a busy client must still renew and release.
   */
  #lockStore(): LockStore {
    return {
      get: (key, options) => this.#run(OperationKind.GET, key, NO_VALUE, options),
      put: (key, value, options) => this.#run(OperationKind.PUT, key, value, options, true),
      delete: (key, options) => this.#run(OperationKind.DELETE, key, NO_VALUE, options),
      watch: (what, options) => this.watch(what, options),
      ring: (options) => this.ring(options),
      listSlot: async (prefix, slot, options) => {
        const settings = { limit: Infinity, keysOnly: false, partial: false, slots: [slot] };
        const entries: Listed[] = [];
        const all = list(this.#context(options), rangeOfPrefix(prefix), settings, options.signal);
        for await (const entry of all) entries.push(entry);
        return entries;
      },
    };
  }

  /** Returns the operations that sessions use. All but the put bypass the in-flight limit, as those of locks do. */
  #sessionStore(): SessionStore {
    return {
      put: (id, key, value, options) =>
        this.#unlessFull(() => this.#run(OperationKind.PUT, key, value, options, false, id)),
      send: (kind, { id, key }, options) => this.#run(kind, key, NO_VALUE, options, false, id),
      timeoutOf: (options) => this.#timeoutOf(options),
    };
  }

  #context(options: CallOptions | undefined, signal = this.#closing.signal): CallContext {
    const { clock, random, transport } = this.options;
    const timeoutMs = this.#timeoutOf(options);
    return { clock, random, transport, source: this.#source, db: this.db, signal, timeoutMs };
  }

  /** Runs `work` with a signal that aborts with the caller's, or when the client is closed. */
  async #scoped<T>(options: CallOptions | undefined, work: (context: CallContext) => Promise<T>): Promise<T> {
    if (options?.signal === undefined) return await work(this.#context(options));
    const scope = new Scope(this.#closing.signal, options.signal);
    try {
      return await work(this.#context(options, scope.signal));
    } finally {
      scope.close();
    }
  }

  #warnOfStall(error: KvError): void {
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs - this.#watchWarningMs < WATCH_WARNING_PERIOD_MS) return;
    this.#watchWarningMs = nowMs;
    this.options.log("warn", "a watch is interrupted, and keeps trying to resume", { error: error.message });
  }

  /**
   * Runs the call, or rejects it if the client is at its in-flight limit. A call is admitted or refused as a whole,
   * however many keys it has.
   */
  #unlessFull<T>(call: () => Promise<T>): Promise<T> {
    return this.#dispatcher.isFull ? Promise.reject(OVERLOADED) : call();
  }

  /** Reads a key from the owner that `ring` names, as a client would that has not seen a newer ring. */
  async #getByOldRing(name: Key, ring: Ring): Promise<Versioned | undefined> {
    const key = bytesOf(name);
    const address = ownerAddress(ring, slotOfBytes(ring.settings, key));
    if (address === undefined) throw new KvError("unavailable", "the ring names no owner of the key");
    const request = { key, passedOn: true };
    const reply = await this.options.transport.call(address, kv.get, request, this.#timeoutMs);
    const { found, value, version, ttlMs } = reply;
    return found ? versioned(value, version, ttlMs) : undefined;
  }

  /**
   * Checks the arguments, starts one operation, and resolves with its result. `T` is the result type of this kind of
   * operation.
   */
  #run<T extends Answer>(
    kind: OperationKind,
    key: Key,
    value: Value,
    options: (WriteOptions & TtlOptions) | undefined,
    isLock = false,
    session?: Uint8Array,
  ): Promise<T> {
    const signal = options?.signal;
    let operation: Operation | undefined;
    const result = new Promise<Answer>((resolve, reject) => {
      if (this.#isClosed) throw new KvError("refused", "the client is closed");
      if (signal?.aborted) throw abortedError(signal);
      const keyBytes = bytesOf(key);
      const bytes = value === NO_VALUE ? NO_VALUE : bytesOf(value);
      checkSizes(keyBytes, bytes);
      const timeoutMs = this.#timeoutOf(options);
      const condition = options && conditionOf(options);
      const ttlMs = checkedTtlMs(options?.ttlMs);
      const deadlineMs = this.options.clock.monotonicMs() + timeoutMs;
      const isRead = kind === OperationKind.GET || kind === OperationKind.READ_TRANSACTION;
      const ids = isRead ? undefined : this.#dispatcher.ids;
      operation = new Operation(
        kind,
        keyBytes,
        bytes,
        condition,
        ttlMs,
        timeoutMs,
        deadlineMs,
        ids,
        resolve,
        reject,
      );
      operation.isLock = isLock;
      operation.session = session;
      operation.db = this.db;
      this.#dispatcher.start(operation);
    }) as Promise<T>;
    // When the client is closed, the dispatcher ends its operations.
    if (signal === undefined || signal === this.#closing.signal) return result;
    return result.finally(
      onAbort(signal, () => operation && this.#dispatcher.abort(operation, abortedError(signal))),
    );
  }

  #timeoutOf(options: CallOptions | undefined): number {
    return options?.timeoutMs === undefined ? this.#timeoutMs : checkedTimeoutMs(options.timeoutMs);
  }
}

/**
 * Returns the bytes of a key or prefix that selects the keys of a list or watch. Throws KvError `too-large`, naming the
 * argument as `what`, if it is longer than a key may be.
 */
function boundOf(key: Key, what: string): Uint8Array {
  const bytes = bytesOf(key);
  if (bytes.length <= KEY_BYTES_MAX) return bytes;
  throw new KvError("too-large", `${what} has ${bytes.length} bytes: a key has at most ${KEY_BYTES_MAX}`);
}

function rangeOfPrefix(prefix: Key): Range {
  return rangeOf(boundOf(prefix, "the prefix"));
}

/** Returns the part of the range that a list has left after the key. */
function rangeAfter({ from, until }: Range, key: Uint8Array, isReverse: boolean): Range {
  if (!isReverse) {
    const next = Buffer.concat([key, ZERO]);
    return { from: Buffer.compare(next, from) > 0 ? next : from, until };
  }
  // An empty bound would be open. No key is below ZERO either.
  const end = key.length === 0 ? ZERO : key;
  return { from, until: until.length === 0 || Buffer.compare(end, until) < 0 ? end : until };
}

function checkedTimeoutMs(timeoutMs: number): number {
  if (timeoutMs > 0 && Number.isFinite(timeoutMs)) return Math.min(Math.ceil(timeoutMs), TIMEOUT_MS_MAX);
  throw new KvError("invalid", `timeoutMs ${timeoutMs} is not a finite number of milliseconds above 0`);
}

function conditionOf({ ifAbsent, ifVersion }: WriteOptions): Condition | undefined {
  if (ifVersion === undefined) return ifAbsent ? { kind: { $case: "absent", absent: true } } : undefined;
  if (ifAbsent) throw new KvError("invalid", "ifAbsent and ifVersion cannot be combined: give one of them");
  if (!Number.isSafeInteger(ifVersion) || ifVersion < 1) {
    throw new KvError(
      "invalid",
      `ifVersion ${ifVersion} is not a version: versions are integers from 1 (for a key without a value, use ifAbsent)`,
    );
  }
  return { kind: { $case: "version", version: ifVersion } };
}

/** Like `Promise.all`, but nothing is still in flight when it rejects. */
export async function allSettled<T>(promises: Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
