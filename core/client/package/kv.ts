/** The package's `Kv`: checks the arguments, calls the internal client, and keeps it open only while it is in use. */

import { abortedError, closedError, onAbort, Scope } from "../abort.ts";
import type { Client, LockOptions, Session, WatchMark, WriteResult } from "../api.ts";
import { bytesOf } from "../arguments.ts";
import { leaderOf, leadersOf } from "../election.ts";
import type { Change, Kv, Lock, Transaction, Written } from "../package.d.ts";
import { changeOf, Entry, type Leader, publicLeader } from "./entry.ts";
import { describe, invalid, KvError, publicError, tagOf } from "./errors.ts";
import { checkedKey, checkedText, checkNoTicket, Namespace } from "./keys.ts";
import { checkedOptions, type Method, type Options } from "./options.ts";
import { publicTransaction } from "./transaction.ts";
import { encodeValue } from "./values.ts";
import type { Cancel, World } from "../../platform/ports.ts";

/** An idle client closes its connections after this time. They would keep the process alive. */
const IDLE_MS = 1000;
/** `close` gives the pending cleanups this long, such as a lock's waiters that leave their queue. */
const CLOSE_GRACE_MS = 1000;

/**
 * A counted reference to the internal `Client`, which keeps its connections open until `end` is called. Calling `end`
 * again does nothing.
 */
interface Use {
  readonly client: Client;
  readonly end: () => void;
}

/** A watch whose arguments are checked. `signal` is the caller's. */
interface Followed<T> {
  readonly open: (client: Client, stop: AbortSignal) => AsyncIterable<T>;
  readonly signal: AbortSignal | undefined;
}

/**
 * The implementation of the package's `Kv`. Its arguments are `unknown`, because plain JavaScript can pass anything.
 */
export class ConnectedKv implements Kv {
  #client: Client | undefined;
  /**
   * The number of calls in flight, lists, watches, locks and sessions. While it is above 0, `#client` is defined unless `close`
   * has dropped it.
   */
  #uses = 0;
  #cancelIdle: Cancel = () => {};
  readonly #closing = new AbortController();
  #closed: Promise<void> | undefined;
  /** The pending cleanups of sessions, locks and waiters, which may still have a key or ticket on the servers. */
  readonly #cleanups = new Set<Promise<void>>();
  // These are private fields so that `console.log(kv)` shows none of them.
  readonly #open: () => Client;
  readonly #namespace: Namespace;
  readonly #ports: Pick<World, "clock" | "log">;

  constructor(open: () => Client, prefix: string, ports: Pick<World, "clock" | "log">) {
    this.#open = open;
    this.#namespace = new Namespace(prefix);
    this.#ports = ports;
  }

  async get(key: unknown, given?: unknown): Promise<Entry | undefined> {
    const { name, full } = this.#namespace.key(key);
    const options = this.#options("get", given);
    const found = await this.#call(options, (client) => client.get(full, options));
    return found && new Entry(name, found);
  }

  async getMany(keys: unknown, given?: unknown): Promise<(Entry | undefined)[]> {
    if (!Array.isArray(keys)) throw invalid(`getMany takes an array of keys, not ${describe(keys)}`);
    const all = Array.from(keys, (key) => this.#namespace.key(key));
    const options = this.#options("getMany", given);
    const found = await this.#call(options, (client) => client.getMany(all.map(({ full }) => full), options));
    return found.map((each, i) => each && new Entry(all[i]!.name, each));
  }

  put(key: unknown, value: unknown, given?: unknown): Promise<Written> {
    return this.#put(undefined, key, value, given);
  }

  async #put(
    session: Session | undefined,
    key: unknown,
    value: unknown,
    given: unknown,
  ): Promise<Written> {
    const { name, full } = this.#namespace.key(key);
    const options = withCondition(this.#options(session === undefined ? "put" : "session.put", given));
    checkNoTicket(full);
    const encoded = encodeValue(value);
    return await this.#write(
      name,
      full,
      options,
      (client) => (session ?? client).put(full, encoded, options),
    );
  }

  async delete(key: unknown, given?: unknown): Promise<Written> {
    const { name, full } = this.#namespace.key(key);
    const options = withCondition(this.#options("delete", given));
    return await this.#write(name, full, options, (client) => client.delete(full, options));
  }

  async add(key: unknown, by: unknown = 1, given?: unknown): Promise<number> {
    const { full } = this.#namespace.key(key);
    const options = this.#options("add", given);
    if (typeof by !== "number") throw invalid(`the amount to add must be an integer, not ${describe(by)}`);
    return (await this.#call(options, (client) => client.add(full, by, options))).sum;
  }

  async ttl(key: unknown, given?: unknown): Promise<number | undefined> {
    const { full } = this.#namespace.key(key);
    const options = this.#options("ttl", given);
    if (full.length === 0) throw invalid("the key is empty: a key has at least 1 byte");
    const info = await this.#call(options, (client) => client.databases.describe(client.db, full, options));
    return info && (info.ttlMs ?? Infinity);
  }

  async expire(key: unknown, ttlMs: unknown, given?: unknown): Promise<Written> {
    if (typeof ttlMs !== "number") throw invalid(`ttlMs must be a number, not ${describe(ttlMs)}`);
    return await this.#setTtl(key, ttlMs, this.#options("expire", given));
  }

  async persist(key: unknown, given?: unknown): Promise<Written> {
    return await this.#setTtl(key, undefined, this.#options("persist", given));
  }

  #setTtl(key: unknown, ttlMs: number | undefined, options: Options): Promise<Written> {
    const { name, full } = this.#namespace.key(key);
    checkNoTicket(full);
    return this.#write(name, full, options, async (client) => {
      const result = await client.expire(full, ttlMs, withCondition(options));
      if (result.outcome === "updated" || result.present !== undefined) return result;
      // Only a string can be the `current` of the result. For another type, the version 0 keeps it from being read.
      const found = result.version > 0
        ? await client.databases.describe(client.db, full, options)
        : undefined;
      return {
        ...result,
        outcome: "condition-failed",
        version: found?.type === "string" ? result.version : 0,
      };
    });
  }

  async transact<T>(work: (tx: Transaction) => T | PromiseLike<T>, given?: unknown): Promise<T> {
    if (typeof work !== "function") throw invalid(`transact takes a function, not ${describe(work)}`);
    const options = this.#options("transact", given);
    return await this.#call(
      options,
      (client) =>
        client.transact(
          (tx) => work(publicTransaction(tx, this.#namespace, this.#ports.log, options.signal)),
          options,
        ),
    );
  }

  list(prefix: unknown, given?: unknown): AsyncGenerator<Entry, void> {
    const checked = deferErrors(() => {
      const { after, ...options } = this.#options("list", given);
      const start = after === undefined ? {} : { after: this.#full(after, "the option after") };
      return { full: this.#full(prefix, "the prefix"), options: { ...options, ...start } };
    });
    return this.#list(checked);
  }

  async *#list(
    checked: () => { full: string | Uint8Array; options: Omit<Options, "after"> },
  ): AsyncGenerator<Entry, void> {
    const { full, options } = checked();
    const { client, end } = this.#use(options.signal);
    // The caller may never ask for the next entry after the abort.
    const unsubscribe = onAbort(options.signal, end);
    try {
      for await (const entry of client.list(full, options)) {
        yield new Entry(this.#namespace.nameOf(entry.key), entry);
      }
    } catch (error) {
      throw publicError(error, options.signal);
    } finally {
      unsubscribe();
      end();
    }
  }

  async count(prefix: unknown, given?: unknown): Promise<number> {
    const full = this.#full(prefix, "the prefix");
    const options = this.#options("count", given);
    return await this.#call(options, (client) => client.count(full, options));
  }

  async deleteAll(prefix: unknown, given?: unknown): Promise<number> {
    const full = this.#full(prefix, "the prefix");
    const options = this.#options("deleteAll", given);
    return await this.#call(options, (client) => client.deleteAll(full, options));
  }

  watch(what: unknown, given?: unknown): AsyncGenerator<Change, void> {
    return this.#follow<Change>(() => {
      const target = this.#watched(what);
      const { signal } = this.#options("watch", given);
      const open = (client: Client, signal: AbortSignal) =>
        mapped(client.watch(target, { signal }), (change) => changeOf(change, this.#namespace));
      return { open, signal };
    });
  }

  resumeWatch(what: unknown, cursor: unknown, given?: unknown): AsyncGenerator<Change | WatchMark, void> {
    return this.#follow<Change | WatchMark>(() => {
      const target = this.#watched(what);
      const text = checkedText(cursor ?? "", "the cursor");
      const open = (client: Client, signal: AbortSignal) =>
        mapped(
          client.resumeWatch(target, text, { signal }),
          (event) =>
            event.type === "reset" || event.type === "cursor" ? event : changeOf(event, this.#namespace),
        );
      return { open, signal: this.#options("resumeWatch", given).signal };
    });
  }

  #watched(what: unknown): Parameters<Client["watch"]>[0] {
    const isPrefix = tagOf(what) === "Object" && "prefix" in (what as object);
    if (!isPrefix) return this.#namespace.key(what).full;
    const { prefix, ...others } = what as { prefix: unknown };
    this.#options("the argument { prefix }", others);
    return { prefix: this.#full(prefix, "the prefix") };
  }

  /** Checks the arguments of a watch now, by `check`, and returns its events. The watch starts at the first `next`. */
  #follow<T>(check: () => Followed<T>): AsyncGenerator<T, void> {
    const stop = new AbortController();
    const events = this.#events(deferErrors(check), stop);
    // A generator's own `return` would wait behind a pending `next`, which may never resolve.
    const finish = events.return.bind(events);
    events.return = (value) => {
      stop.abort();
      return finish(value);
    };
    return events;
  }

  async *#events<T>(checked: () => Followed<T>, stop: AbortController): AsyncGenerator<T, void> {
    const { open, signal } = checked();
    const { client, end } = this.#use();
    onAbort(stop.signal, end);
    const unsubscribe = onAbort(signal, () => stop.abort());
    try {
      for await (const event of open(client, stop.signal)) yield event;
    } catch (error) {
      throw publicError(error);
    } finally {
      unsubscribe();
      end();
    }
  }

  async elect(name: unknown, value: unknown, given?: unknown): Promise<Awaited<ReturnType<Kv["elect"]>>> {
    const full = this.#electionKey(name);
    const options = { ...this.#options("elect", given), value: bytesOf(encodeValue(value)) };
    const { token, lost, release } = await this.#lock(full, options);
    return { token, lost, resign: release, [Symbol.asyncDispose]: release };
  }

  async leader(name: unknown, given?: unknown): Promise<Leader | undefined> {
    const full = this.#electionKey(name);
    const options = this.#options("leader", given);
    const leader = await this.#call(options, (client) => leaderOf(client, full, options));
    return leader && publicLeader(leader);
  }

  watchLeader(name: unknown, given?: unknown): AsyncGenerator<Leader | undefined, void> {
    return this.#follow(() => {
      const full = this.#electionKey(name);
      const open = (client: Client, signal: AbortSignal) =>
        mapped(leadersOf(client, full, { signal }), (leader) => leader && publicLeader(leader));
      return { open, signal: this.#options("watchLeader", given).signal };
    });
  }

  #electionKey(name: unknown): string {
    return this.#namespace.prefix + checkedText(name, "the name of an election");
  }

  async lock(name: unknown, given?: unknown): Promise<Lock> {
    const full = this.#namespace.prefix + checkedText(name, "the name of a lock");
    return await this.#lock(full, this.#options("lock", given));
  }

  async #lock(full: string, options: LockOptions): Promise<Lock> {
    const { client, end } = this.#use(options.signal);
    const scope = new Scope(this.#closing.signal, options.signal);
    try {
      const onBackgroundWork = (work: Promise<void>) => this.#keepOpenFor(work);
      const lock = await client.lock(full, { ...options, signal: scope.signal, onBackgroundWork });
      onAbort(lock.lost, end);
      const release = async () => {
        // After a loss nothing else keeps the client open.
        await this.#keepOpenFor(lock.release());
        end();
      };
      return { token: lock.token, lost: lock.lost, release, [Symbol.asyncDispose]: release };
    } catch (error) {
      end();
      throw publicError(error, options.signal);
    } finally {
      scope.close();
    }
  }

  async session(given?: unknown): Promise<Awaited<ReturnType<Kv["session"]>>> {
    const options = this.#options("session", given);
    return await this.#call(options, async (client) => {
      const session = await client.session(options);
      const end = this.#retain();
      onAbort(session.lost, end);
      const close = async () => {
        await this.#keepOpenFor(session.close());
        end();
      };
      const put = (key: unknown, value: unknown, given?: unknown) => this.#put(session, key, value, given);
      return { put, lost: session.lost, close, [Symbol.asyncDispose]: close };
    });
  }

  close(): Promise<void> {
    return this.#closed ??= this.#close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#closing.abort(closedError());
    if (this.#cleanups.size > 0) {
      const grace = Promise.withResolvers<void>();
      const cancel = this.#ports.clock.after(CLOSE_GRACE_MS, grace.resolve);
      await Promise.race([Promise.all(this.#cleanups), grace.promise]);
      cancel();
    }
    this.#drop();
  }

  #options(method: Method, given: unknown): Options {
    return checkedOptions(method, given, this.#ports.log);
  }

  #full(key: unknown, what: string): string | Uint8Array {
    return this.#namespace.full(checkedKey(key, what));
  }

  async #call<T>({ signal }: Options, work: (client: Client) => Promise<T>): Promise<T> {
    const { client, end } = this.#use(signal);
    try {
      return await work(client);
    } catch (error) {
      throw publicError(error, signal);
    } finally {
      end();
    }
  }

  #write(
    name: string,
    full: string | Uint8Array,
    options: Options,
    write: (client: Client) => Promise<WriteResult>,
  ): Promise<Written> {
    return this.#call(options, async (client) => {
      const startMs = this.#ports.clock.monotonicMs();
      const { outcome, version, present } = await write(client);
      if (outcome !== "condition-failed") return { ok: true, version };
      // The reply leaves a long value out. Reading it counts against the same timeout.
      const elapsedMs = this.#ports.clock.monotonicMs() - startMs;
      const rest = options.timeoutMs === undefined
        ? {}
        : { timeoutMs: Math.max(1, options.timeoutMs - elapsedMs) };
      const signal = options.signal === undefined ? {} : { signal: options.signal };
      const current = present ?? (version > 0 ? await client.get(full, { ...rest, ...signal }) : undefined);
      return current === undefined ? { ok: false } : { ok: false, current: new Entry(name, current) };
    });
  }

  #use(signal?: AbortSignal): Use {
    if (this.#closing.signal.aborted) throw new KvError("closed", "not done", "this client was closed");
    if (signal?.aborted) throw publicError(abortedError(signal), signal);
    try {
      return { client: this.#client ??= this.#open(), end: this.#retain() };
    } catch (error) {
      throw publicError(error);
    }
  }

  #retain(): () => void {
    if (this.#uses++ === 0) this.#cancelIdle();
    let isEnded = false;
    return () => {
      if (isEnded) return;
      isEnded = true;
      if (--this.#uses > 0 || this.#client === undefined || this.#closing.signal.aborted) return;
      this.#cancelIdle = this.#ports.clock.after(IDLE_MS, () => this.#drop());
    };
  }

  /** Keeps the internal client open until `work` resolves. `work` must never reject. */
  async #keepOpenFor(work: Promise<void>): Promise<void> {
    const end = this.#retain();
    this.#cleanups.add(work);
    await work;
    this.#cleanups.delete(work);
    end();
  }

  #drop(): void {
    this.#cancelIdle();
    this.#client?.close();
    this.#client = undefined;
  }
}

async function* mapped<T, U>(items: AsyncIterable<T>, convert: (item: T) => U): AsyncGenerator<U, void> {
  for await (const item of items) yield convert(item);
}

/** Translates `ifVersion: 0` into `ifAbsent`, which means the same in the package. */
function withCondition(options: Options): Options {
  if (options.ifVersion !== 0) return options;
  const { ifVersion: _, ...others } = options;
  return { ...others, ifAbsent: true };
}

/**
 * Runs `check` now, before the caller can change the arguments, and returns a function that gives its result or throws
 * its error. An iterable reports errors only when it is iterated.
 */
function deferErrors<T>(check: () => T): () => T {
  try {
    const result = check();
    return () => result;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}
