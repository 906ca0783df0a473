/** An in-memory client and a recording Io, for the tests of the command line. */

import type { Io } from "../../../commands/framework/io.ts";
import { program } from "../../../commands/program.ts";
import { withUserChange } from "../../../core/acl/users.ts";
import type {
  Admin,
  CallOptions,
  Change,
  Client,
  ClusterStatus,
  Key,
  Listed,
  ListOptions,
  Lock,
  LockOptions,
  ServerStatus,
  Session,
  SnapshotSink,
  Sum,
  TransactionWork,
  TtlOptions,
  Value,
  Versioned,
  WriteOptions,
  WriteResult,
} from "../../../core/client/api.ts";
import { Locks } from "../../../core/client/lock.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { TransactionRunner, type TransactionStore } from "../../../core/client/transaction.ts";
import { Outcome } from "../../../proto/gen/kv/v1/kv.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Clock, Random } from "../../../core/platform/ports.ts";
import { systemClock, systemRandom } from "../../../core/platform/system.ts";
import { createRing, type NodeRef, type Ring, type RingNode } from "../../../core/ring/ring.ts";
import type { CopyState } from "../../../proto/gen/kv/v1/admin.ts";
import { Told } from "../client/insight_world.ts";

const MSN = 137;

/** A healthy replica. */
export const COPY: CopyState = {
  ...{
    slot: 0,
    lastEpoch: 3,
    lastLsn: 40,
    keys: 2,
    bytes: 30,
    unusable: "",
    serving: false,
    salvaged: undefined,
  },
};

export function bytes(text: Key): Uint8Array {
  return typeof text === "string" ? new TextEncoder().encode(text) : text;
}

/** The name of the key in {@link FakeClient.entries}: a character for each byte. */
export function nameOf(key: Key): string {
  return readBinary(bytes(key));
}

export function node(address: string, label: number): RingNode {
  return { ref: { id: `node-${label}`, incarnation: 1 }, address, label, leaving: false };
}

/** Two data nodes with the labels 0 and 68; a key lies on the nearer one, the lower label where both are as near. */
export class FakeClient implements Client {
  readonly db = 0;
  readonly nodes = [node("127.0.0.1:43309", 0), node("127.0.0.1:39755", 68)];
  readonly entries = new Map<string, Listed & { readonly untilMs?: number }>();
  servers: ServerStatus[] = [];
  /** Replaces parts of the ring. Without them, each node owns its share alone. */
  ringChanges: Partial<Ring> = {};
  closed = false;
  /** For TTLs, locks and timeouts. */
  ports: { readonly clock: Clock; readonly random: Random } = { clock: systemClock, random: systemRandom };
  /** The requests of an operator. */
  readonly asked: string[] = [];
  /** Called with what is asked for. */
  onAsked: (what: string) => void = () => {};
  /** The state of a slot that a node reports. */
  copyOf: (slot: number, ref: NodeRef) => CopyState = (slot) => ({ ...COPY, slot });
  readonly admin: Admin = {
    drain: (ref) => this.#ask(`drain ${ref.id}`),
    undoDrain: (ref) => this.#ask(`undo the drain of ${ref.id}`).then(() => this.ring()),
    switchPrimary: (ref) => this.#ask(`switch to ${ref.id}`).then(() => this.ring()),
    keepOnly: (ref) => this.#ask(`keep only ${ref.id}`).then(() => this.ring()),
    rebalance: async (undo) => {
      await this.#ask(undo ? "rebalance undo" : "rebalance");
      return await this.ring();
    },
    copies: (ref, slots) => Promise.resolve(slots.map((slot) => this.copyOf(slot, ref))),
    forceOwner: async (request) => {
      await this.#ask(`force ${JSON.stringify(request)}`);
      return await this.ring();
    },
    rotateSecret: () => Promise.resolve(),
    requireTls: () => this.ring(),
    settings: () => Promise.resolve({ values: [] }),
    changeUser: async (request) => {
      const users = withUserChange((await this.ring()).users ?? [], request);
      if (typeof users === "string") throw new KvError("refused", users);
      this.ringChanges = { ...this.ringChanges, users };
      return await this.ring();
    },
    raiseVersions: async (above) => {
      await this.#ask(`raise versions above ${above}`);
      return await this.ring();
    },
    latestRing: () => this.ring(),
    setFollowing: () => this.ring(),
    finalExport: () => this.ring(),
    setLoader: () => this.ring(),
    archive: () => Promise.resolve(undefined),
    markBeforeFlush: () => Promise.resolve(),
    archiveStatus: () => Promise.resolve(undefined),
    setKeyspaceEvents: () => this.ring(),
    setMaxmemory: () => this.ring(),
    recover: () => Promise.reject(new KvError("refused", "the cluster needs no recovery")),
    acceptRing: async (from) => {
      await this.#ask(`accept ${from?.id ?? "the newest"}`);
      return await this.ring();
    },
  };
  readonly databases: Client["databases"] = {
    usage: () => Promise.resolve([]),
    indexes: () => Promise.reject(new Error("it has no search indexes")),
    cursor: () => Promise.reject(new Error("this client has no cursors")),
    search: () => Promise.reject(new Error("it has no search indexes")),
    killScripts: () => Promise.resolve(0),
    pauseExpiry: () => Promise.resolve(),
    scan: () => Promise.reject(new Error("only a front end scans")),
    sizes: () => Promise.reject(new Error("only a front end asks for sizes")),
    browse: () => Promise.resolve({ entries: [], next: undefined, failure: undefined }),
    list: (db, prefix, options) => this.list(prefix, db === 0 ? options : { limit: 0 }),
    count: (db, prefix) => db === 0 ? this.count(prefix) : Promise.resolve(0),
    describe: async (db, key) => {
      // Unlike `get`, it accepts the empty key, which only a Redis client can write.
      const found = db === 0 && key.length > 0 ? await this.get(key) : undefined;
      return found && { ...found, key: bytes(key), type: "string", bytes: found.value.length };
    },
    watch: (_db, what, options) => this.watch(what, options),
  };
  /** Thrown by the operations on these keys. */
  readonly failing = new Map<string, Error>();
  readonly #watches = new Set<FakeWatch>();
  #version = 0;

  // deno-lint-ignore require-await -- what it throws becomes a rejection
  async get(key: Key): Promise<Versioned | undefined> {
    return this.entries.get(this.#check(key));
  }

  // deno-lint-ignore require-await -- as above
  async put(key: Key, value: Value, options: WriteOptions & TtlOptions = {}): Promise<WriteResult> {
    const name = this.#check(key);
    const before = this.entries.get(name);
    if (!holds(before, options)) return conditionFailed(before);
    const version = this.#set(key, value, options.ttlMs);
    return { outcome: before === undefined ? "created" : "updated", version, epoch: 1 };
  }

  // deno-lint-ignore require-await -- as above
  async delete(key: Key, options: WriteOptions = {}): Promise<WriteResult> {
    const name = this.#check(key);
    const before = this.entries.get(name);
    if (!holds(before, options)) return conditionFailed(before);
    if (before === undefined) return { outcome: "not-found", version: 0, epoch: 1 };
    this.#remove(name, false);
    return { outcome: "deleted", version: this.#version, epoch: 1 };
  }

  async expire(key: Key, ttlMs: number | undefined, options: WriteOptions = {}): Promise<WriteResult> {
    const before = await this.get(key);
    if (before === undefined) return { outcome: "not-found", version: 0, epoch: 1 };
    return await this.put(key, before.value, ttlMs === undefined ? options : { ...options, ttlMs });
  }

  /** Nothing runs meanwhile in these tests, so the commit need not be atomic. */
  transact<T>(work: TransactionWork<T>): Promise<T> {
    const store: TransactionStore = {
      get: (key) => this.get(key),
      send: async (_, { writes }) => {
        for (const { key, value, ttlMs, delete: isDelete } of writes) {
          await (isDelete ? this.delete(key) : this.put(key, value, ttlMs === 0 ? {} : { ttlMs }));
        }
        return { outcome: Outcome.DONE, failed: [], values: [], age: 0 };
      },
    };
    const { signal } = new AbortController();
    return new TransactionRunner({ store, clock: this.ports.clock, signal, timeoutMs: 5000 }).run(work);
  }

  getMany(keys: readonly Key[]): Promise<(Versioned | undefined)[]> {
    return Promise.all(keys.map((key) => this.get(key)));
  }

  putMany(entries: readonly (readonly [Key, Value])[], options?: WriteOptions): Promise<WriteResult[]> {
    return Promise.all(entries.map(([key, value]) => this.put(key, value, options)));
  }

  // deno-lint-ignore require-await -- as above
  async add(key: Key, by = 1): Promise<Sum> {
    const before = this.entries.get(this.#check(key));
    const sum = Number(new TextDecoder().decode(before?.value) || 0) + by;
    return { sum, version: this.#set(key, String(sum)) };
  }

  attach<T>(): T {
    throw new Error("the fake has no ports");
  }

  fill(): Promise<number> {
    return Promise.reject(new Error("the fake has only database 0"));
  }

  snapshot(_sink: SnapshotSink): Promise<void> {
    return Promise.reject(new Error("the fake has no slots"));
  }

  async *list(prefix: Key, { limit = Infinity, after = "", keysOnly = false }: ListOptions = {}) {
    const names = [...this.entries.keys()].filter((name) =>
      name.startsWith(nameOf(prefix)) && name > nameOf(after)
    );
    for (const name of names.sort().slice(0, limit)) {
      const entry = this.entries.get(name)!;
      yield keysOnly ? { ...entry, value: new Uint8Array(0) } : entry;
    }
    const error = this.failing.get("list");
    if (error !== undefined) throw await Promise.resolve(error);
  }

  watch(what: Key | { readonly prefix: Key }, { signal }: CallOptions = {}): AsyncIterableIterator<Change> {
    const isPrefix = typeof what === "object" && "prefix" in what;
    const name = nameOf(isPrefix ? what.prefix : what);
    const watch = new FakeWatch((key) => isPrefix ? key.startsWith(name) : key === name);
    this.#watches.add(watch);
    signal?.addEventListener("abort", () => void watch.return());
    for (const entry of this.entries.values()) watch.tell({ type: "put", ...entry });
    watch.tell({ type: "ready" });
    return watch;
  }

  resumeWatch(): never {
    throw new Error("the fake has no log");
  }

  lock(name: string, options: LockOptions = {}): Promise<Lock> {
    const locks = new Locks({
      ...this.ports,
      log: () => {},
      store: this,
      closing: new AbortController().signal,
    });
    return locks.acquire(name, { timeoutMs: 1000, ...options });
  }

  session(): Promise<Session> {
    const keys: Key[] = [];
    const put: Session["put"] = async (key, value, options) => {
      const result = await this.put(key, value, options);
      if (result.outcome !== "condition-failed") keys.push(key);
      return result;
    };
    const close = async () => void await Promise.all(keys.map((key) => this.delete(key)));
    return Promise.resolve({ put, lost: new AbortController().signal, close, [Symbol.asyncDispose]: close });
  }

  listSlot(prefix: Key): Promise<Listed[]> {
    return Array.fromAsync(this.list(prefix));
  }

  count(prefix: Key): Promise<number> {
    return Promise.resolve([...this.entries.keys()].filter((name) => name.startsWith(nameOf(prefix))).length);
  }

  async deleteAll(prefix: Key): Promise<number> {
    const before = this.entries.size;
    for await (const { key } of this.list(prefix)) await this.delete(key);
    return before - this.entries.size;
  }

  ring(): Promise<Ring> {
    const empty = createRing({ msn: MSN, hash: "fnv1a32", levels: 2 }, "test", "", "");
    const slots = empty.slots.map((_, slot) => {
      const { ref } = this.#ownerOf(slot);
      return { owner: ref, epoch: 1, isr: [ref], isrSeq: 1 };
    });
    return Promise.resolve({ ...empty, nodes: this.nodes, slots, ...this.ringChanges });
  }

  async status(): Promise<ClusterStatus> {
    return { ring: await this.ring(), servers: this.servers };
  }

  close(): void {
    this.closed = true;
  }

  async #ask(what: string): Promise<void> {
    this.asked.push(what);
    await Promise.resolve();
    this.onAsked(what);
  }

  #set(key: Key, value: Value, ttlMs?: number): number {
    const version = ++this.#version;
    const until = ttlMs === undefined ? {} : { untilMs: this.ports.clock.wallMs() + ttlMs };
    const entry = { key: bytes(key), value: bytes(value), version, ...until };
    this.entries.set(nameOf(key), entry);
    this.#tell({ type: "put", ...entry });
    return version;
  }

  #tell(change: Change): void {
    for (const watch of this.#watches) watch.tell(change);
  }

  #remove(name: string, expired: boolean): void {
    this.entries.delete(name);
    this.#tell({ type: "delete", key: bytesFromBinary(name), version: ++this.#version, expired });
  }

  #check(key: Key): string {
    for (const [name, { untilMs = Infinity }] of this.entries) {
      if (untilMs < this.ports.clock.wallMs()) this.#remove(name, true);
    }
    const name = nameOf(key);
    const text = new TextDecoder().decode(bytes(key));
    const error = this.failing.get(text);
    if (error !== undefined) throw error;
    if (text === "") throw new KvError("invalid", "the key is empty");
    return name;
  }

  #ownerOf(slot: number): RingNode {
    const distance = ({ label }: RingNode) => Math.min(Math.abs(slot - label), MSN - Math.abs(slot - label));
    return this.nodes.reduce((best, node) => distance(node) < distance(best) ? node : best);
  }
}

/** Ends only when its caller ends it. */
class FakeWatch implements AsyncIterableIterator<Change> {
  readonly #changes: Change[] = [];
  #wake: () => void = () => {};
  #ended = false;

  constructor(private readonly covers: (name: string) => boolean) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  tell(change: Change): void {
    if ("key" in change && !this.covers(nameOf(change.key))) return;
    this.#changes.push(change);
    this.#wake();
  }

  async next(): Promise<IteratorResult<Change>> {
    while (this.#changes.length === 0 && !this.#ended) {
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    return this.#ended ? { value: undefined, done: true } : { value: this.#changes.shift()!, done: false };
  }

  return(): Promise<IteratorResult<Change>> {
    this.#ended = true;
    this.#wake();
    return Promise.resolve({ value: undefined, done: true });
  }
}

function holds(before: Listed | undefined, { ifAbsent, ifVersion }: WriteOptions): boolean {
  return ifVersion === undefined ? !ifAbsent || before === undefined : before?.version === ifVersion;
}

function conditionFailed(before: Listed | undefined): WriteResult {
  return { outcome: "condition-failed", version: before?.version ?? 0, epoch: 1 };
}

export interface Recorded extends Io {
  readonly stdout: () => string;
  readonly stdoutBytes: () => Uint8Array;
  readonly stderr: () => string;
}

/** `input` is all of standard input, in pieces of `pieceBytes`. */
export function recordingIo(input: string | Uint8Array = "", pieceBytes = 3): Recorded {
  const out: number[] = [];
  let err = "";
  return {
    stdinIsTerminal: false,
    out: (text) => out.push(...bytes(text)),
    err: (line) => {
      err += line + "\n";
    },
    async *stdin() {
      const all = await Promise.resolve(bytes(input));
      for (let at = 0; at < all.length; at += pieceBytes) yield all.subarray(at, at + pieceBytes);
    },
    stdout: () => new TextDecoder().decode(new Uint8Array(out)),
    stdoutBytes: () => new Uint8Array(out),
    stderr: () => err,
  };
}

/** Runs kv against the client, as from the command line. */
export async function kv(client: Client, words: string[], input: string | Uint8Array = "") {
  const io = recordingIo(input);
  const code = await program(words, io, () => Promise.resolve(client));
  return { code, stdout: io.stdout(), stdoutBytes: io.stdoutBytes(), stderr: io.stderr() };
}

export function clientOf(told: Told): FakeClient {
  const client = new FakeClient();
  client.ringChanges = told.ring;
  client.servers = told.servers;
  return client;
}

export async function run(client: FakeClient, ...words: string[]) {
  const { code, stdout, stderr } = await kv(client, words);
  return [code, stdout, stderr];
}

export const FORCE = ["admin", "force-owner", "label:68", "s:1", "--accept-data-loss"];

/** Data node b is lost; the standby, which was not in sync, gets served what is forced on it. */
export function lonely(): [Told, FakeClient] {
  const told = new Told();
  told.change((entry) => ({ ...entry, isr: [entry.owner!] }));
  told.kill("b");
  const client = clientOf(told);
  client.onAsked = () => {
    const change = told.ring.slots.map((entry) => entry.owner?.id === "b" ? { ...entry, lineage: 2 } : entry);
    client.ringChanges = { ...told.ring, slots: change };
    const report = { lineage: 2, lastEpoch: 3, lastLsn: 40, keysKept: 2, keysLost: 1, unusable: "" };
    const salvaged = { ...report, lost: [new TextEncoder().encode("a key")] };
    client.copyOf = (slot) => ({ ...COPY, slot, serving: true, salvaged });
  };
  return [told, client];
}

/** Runs with all waits over at once. */
export async function hasty<T>(work: () => Promise<T>): Promise<T> {
  const { setTimeout } = globalThis;
  globalThis.setTimeout = ((done: () => void) => setTimeout(done, 0)) as typeof setTimeout;
  try {
    return await work();
  } finally {
    globalThis.setTimeout = setTimeout;
  }
}
