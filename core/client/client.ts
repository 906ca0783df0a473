/** Checks the calls of a program and makes operations of them. */

import type {
  CallOptions,
  Change,
  Client,
  ClientOptions,
  ClusterStatus,
  GetOptions,
  Key,
  Listed,
  ListOptions,
  Lock,
  LockOptions,
  Sum,
  TtlOptions,
  Value,
  Versioned,
  WriteOptions,
  WriteResult,
} from "./api.ts";
import { Dispatcher } from "./dispatcher.ts";
import { count, list, type ListContext } from "./lists.ts";
import { lock } from "./lock.ts";
import { Operation } from "./operation.ts";
import { RingSource } from "./ring_source.ts";
import { Servers } from "./servers.ts";
import { getThrough } from "./single.ts";
import { Snapshot } from "./snapshot.ts";
import { Watch } from "./watch.ts";
import { bytesFromText, copyOf, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { fnv1a32, rangeOf, slotOf } from "../ring/keys.ts";
import { addressOf, type Ring } from "../ring/ring.ts";
import { MESSAGE_BYTES_MAX } from "../rpc/messages.ts";
import { type Condition, OperationKind } from "../../proto/gen/kv/v1/kv.ts";

const TIMEOUT_MS = 5000;
/** 25 days. A timer with a longer delay fires at once. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;
const TTL_MS_MAX = 100 * 366 * 24 * 3_600_000;
/** Room for the rest of a message beside key and value. */
const MESSAGE_OVERHEAD_BYTES = 1024;

const NO_VALUE = new Uint8Array(0);
const ZERO = new Uint8Array(1);
/** More at once would wait for each other. */
const DELETED_AT_ONCE = 256;
/** Shared by all calls that are refused: a program that asks for too much has no time to make errors. */
const OVERLOADED = new KvError(
  "overloaded",
  "this client has too much under way already: wait for answers before you ask for more. Nothing was done",
);

/** A client on these ports; programs call `connect` of `connect.ts`. Does not wait for a connection: calls do. */
export function createClient(options: ClientOptions): Client {
  return new KvClient(options);
}

class KvClient implements Client {
  readonly #source: RingSource;
  readonly #dispatcher: Dispatcher;
  readonly admin: Servers;
  readonly #timeoutMs: number;
  readonly #closing = new AbortController();

  constructor(private readonly options: ClientOptions) {
    this.#timeoutMs = checkedTimeoutMs(options.timeoutMs ?? TIMEOUT_MS);
    this.#source = new RingSource(options);
    this.#dispatcher = new Dispatcher(options, this.#source);
    this.admin = new Servers(options, this.#source, this.#timeoutMs);
    this.#source.start(this.#dispatcher);
  }

  get(key: Key, options?: GetOptions): Promise<Versioned | undefined> {
    if (options?.ring !== undefined) return this.#getLate(bytesOf(key), options.ring);
    return this.#unlessFull(() => this.#run(OperationKind.GET, key, NO_VALUE, options));
  }

  put(key: Key, value: Value, options?: WriteOptions & TtlOptions): Promise<WriteResult> {
    return this.#unlessFull(() => this.#run(OperationKind.PUT, key, bytesOf(value), options));
  }

  delete(key: Key, options?: WriteOptions): Promise<WriteResult> {
    return this.#unlessFull(() => this.#run(OperationKind.DELETE, key, NO_VALUE, options));
  }

  async add(key: Key, by = 1, options?: TtlOptions): Promise<Sum> {
    if (!Number.isSafeInteger(by)) {
      throw new KvError("invalid", `${by} cannot be added: it is no whole number`);
    }
    const run = () => this.#run<Versioned>(OperationKind.ADD_NUMBER, key, bytesOf(String(by)), options);
    const { value, version } = await this.#unlessFull(run);
    return { sum: Number(readBinary(value)), version };
  }

  getMany(keys: readonly Key[], options?: CallOptions): Promise<(Versioned | undefined)[]> {
    const get = (key: Key) => this.#run<Versioned | undefined>(OperationKind.GET, key, NO_VALUE, options);
    return this.#unlessFull(() => allSettled(keys.map(get)));
  }

  putMany(entries: readonly (readonly [Key, Value])[], options?: WriteOptions): Promise<WriteResult[]> {
    const put = ([key, value]: readonly [Key, Value]) =>
      this.#run<WriteResult>(OperationKind.PUT, key, bytesOf(value), options);
    return this.#unlessFull(() => allSettled(entries.map(put)));
  }

  list(prefix: Key, options: ListOptions = {}): AsyncIterable<Listed> {
    const { after, limit = Infinity, keysOnly = false, partial = false } = options;
    if (!(limit >= 0)) throw new KvError("invalid", `limit ${limit} is not a number of keys`);
    const range = rangeOf(bytesOf(prefix));
    const behind = after === undefined ? range.from : Buffer.concat([bytesOf(after), ZERO]);
    const from = Buffer.compare(behind, range.from) > 0 ? behind : range.from;
    return list(this.#listContext(options), { ...range, from }, { limit, keysOnly, partial });
  }

  count(prefix: Key, options?: CallOptions): Promise<number> {
    return count(this.#listContext(options), rangeOf(bytesOf(prefix)));
  }

  async deleteAll(prefix: Key, options?: CallOptions): Promise<number> {
    let deleted = 0;
    let keys: Uint8Array[] = [];
    const deleteThem = async () => {
      const results = await allSettled(keys.map((key) => this.delete(key, options)));
      deleted += results.filter(({ outcome }) => outcome === "deleted").length;
      keys = [];
    };
    for await (const { key } of this.list(prefix, { ...options, keysOnly: true })) {
      if (keys.push(key) === DELETED_AT_ONCE) await deleteThem();
    }
    await deleteThem();
    return deleted;
  }

  snapshot(slot: number, options?: CallOptions): Promise<Listed[]> {
    return new Snapshot(this.#listContext(options), slot).read();
  }

  watch(what: Key | { readonly prefix: Key }, options?: CallOptions): AsyncIterableIterator<Change> {
    const context = this.#listContext(options);
    if (typeof what === "object" && "prefix" in what) {
      return new Watch(context, rangeOf(bytesOf(what.prefix)), ({ slots }) => slots.keys());
    }
    const key = bytesOf(what);
    checkSizes(key, NO_VALUE);
    const range = { from: key, until: Buffer.concat([key, ZERO]) };
    return new Watch(context, range, ({ settings }) => [slotOf(fnv1a32(key), settings.msn)]);
  }

  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    return lock(this, this.options, name, options);
  }

  #listContext(options: CallOptions | undefined): ListContext {
    const { clock, random, transport } = this.options;
    const timeoutMs = this.#timeoutOf(options);
    return { clock, random, transport, source: this.#source, signal: this.#closing.signal, timeoutMs };
  }

  ring(options?: CallOptions): Promise<Ring> {
    return this.#source.wait(this.#timeoutOf(options));
  }

  status(): Promise<ClusterStatus> {
    return this.admin.status();
  }

  close(): void {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    this.#source.close();
    this.#dispatcher.close();
    this.options.closed?.();
  }

  /** A call is taken or refused as a whole, however many keys it has. */
  #unlessFull<T>(call: () => Promise<T>): Promise<T> {
    return this.#dispatcher.isFull ? Promise.reject(OVERLOADED) : call();
  }

  /** Asks as a client does that has not heard of a newer ring. */
  async #getLate(key: Uint8Array, ring: Ring): Promise<Versioned | undefined> {
    const { owner } = ring.slots[slotOf(fnv1a32(key), ring.settings.msn)]!;
    const address = owner && addressOf(ring, owner);
    if (address === undefined) throw new KvError("unavailable", "the ring names no owner of the key");
    return await getThrough(this.options.transport, address, { key, passedOn: true }, this.#timeoutMs);
  }

  /** `T`: the answer to this kind of operation. */
  #run<T extends Versioned | WriteResult | undefined>(
    kind: OperationKind,
    key: Key,
    value: Uint8Array,
    options: (WriteOptions & TtlOptions) | undefined,
  ): Promise<T> {
    return new Promise<Versioned | WriteResult | undefined>((resolve, reject) => {
      if (this.#closing.signal.aborted) throw new KvError("refused", "the client is closed");
      const keyBytes = bytesOf(key);
      checkSizes(keyBytes, value);
      const timeoutMs = this.#timeoutOf(options);
      const condition = options && conditionOf(options);
      const ttlMs = checkedTtlMs(options?.ttlMs);
      const deadlineMs = this.options.clock.monotonicMs() + timeoutMs;
      const ids = kind === OperationKind.GET ? undefined : this.#dispatcher.ids;
      this.#dispatcher.start(
        new Operation(kind, keyBytes, value, condition, ttlMs, timeoutMs, deadlineMs, ids, resolve, reject),
      );
    }) as Promise<T>;
  }

  #timeoutOf(options: CallOptions | undefined): number {
    return options?.timeoutMs === undefined ? this.#timeoutMs : checkedTimeoutMs(options.timeoutMs);
  }
}

/** Servers have limits of their own. But a message that the transport refuses would break the stream for all. */
function checkSizes(key: Uint8Array, value: Uint8Array): void {
  if (key.length === 0) throw new KvError("invalid", "the key is empty: a key has at least 1 byte");
  const bytes = key.length + value.length;
  const bytesMax = MESSAGE_BYTES_MAX - MESSAGE_OVERHEAD_BYTES;
  if (bytes <= bytesMax) return;
  const what = `the key with its value has ${bytes} bytes: at most ${bytesMax} are allowed`;
  throw new KvError("too-large", what);
}

function bytesOf(text: string | Uint8Array): Uint8Array {
  // The caller may use its bytes again before they are sent.
  return typeof text === "string" ? bytesFromText(text) : copyOf(text);
}

function checkedTimeoutMs(timeoutMs: number): number {
  if (timeoutMs > 0 && Number.isFinite(timeoutMs)) return Math.min(timeoutMs, TIMEOUT_MS_MAX);
  throw new KvError("invalid", `timeoutMs ${timeoutMs} is not a number of milliseconds above 0`);
}

/** 0: for ever. */
function checkedTtlMs(ttlMs: number | undefined): number {
  if (ttlMs === undefined) return 0;
  if (ttlMs > 0 && ttlMs <= TTL_MS_MAX) return Math.ceil(ttlMs);
  throw new KvError("invalid", `ttlMs ${ttlMs} is not a number of milliseconds above 0, up to 100 years`);
}

function conditionOf({ ifAbsent, ifVersion }: WriteOptions): Condition | undefined {
  if (ifVersion === undefined) return ifAbsent ? { kind: { $case: "absent", absent: true } } : undefined;
  if (ifAbsent) throw new KvError("invalid", "ifAbsent and ifVersion cannot be combined: give one of them");
  if (!Number.isSafeInteger(ifVersion) || ifVersion < 1) {
    throw new KvError(
      "invalid",
      `ifVersion ${ifVersion} is not a version: versions are whole numbers from 1 on (for a key without a value: ifAbsent)`,
    );
  }
  return { kind: { $case: "version", version: ifVersion } };
}

/** Like Promise.all, but nothing is still under way when it rejects. */
export async function allSettled<T>(promises: Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}
