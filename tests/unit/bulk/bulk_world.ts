/** An in-memory cluster with TTLs, size limits and a status, for the tests of backup, restore, export and import. */

import { systemClock } from "../../../core/platform/system.ts";
import { MemoryKeyspace, type Plain } from "../keyspace/memory.ts";
import { bytes, FakeClient, nameOf } from "../commands/fake.ts";
import type { Io } from "../../../commands/framework/io.ts";
import { program } from "../../../commands/program.ts";
import type {
  Client,
  Key,
  KeyInfo,
  Listed,
  ListOptions,
  SnapshotSink,
  TtlOptions,
  Value,
  WriteOptions,
  WriteResult,
} from "../../../core/client/api.ts";
import { Refusal } from "../../../core/keyspace/context.ts";
import type { Args } from "../../../core/keyspace/protocol/args.ts";
import { CommandError, encodeReply } from "../../../core/keyspace/protocol/reply.ts";
import { keyOfName, rowName, Space, spaceOfName, STORED_TYPE_NAMES } from "../../../core/keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { KEY_BYTES_MAX, TTL_MS_MAX, VALUE_BYTES_MAX } from "../../../core/platform/limits.ts";
import type { Lane } from "../../../core/router/backend.ts";
import { fnv1a32, slotOf } from "../../../core/ring/keys.ts";
import { SlotStatus, StatusReply } from "../../../proto/gen/kv/v1/kv.ts";
import type { Completion, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";
import type { SeededRandom } from "../../sim/world/random.ts";

/** The client refuses calls while it has more in flight. */
const IN_FLIGHT_BYTES_MAX = 64 * 2 ** 20;
const MSN = 13;
const NOTHING = new Uint8Array();

/** Its clock stands still: a key keeps the TTL that it was put with. */
export class MemoryCluster extends FakeClient {
  /** Whether the status has the node's clock, so that loads write small keys in bundles. */
  tellsTime = false;
  readonly stored = new Map<string, Listed>();
  limits = { keyBytesMax: KEY_BYTES_MAX, valueBytesMax: VALUE_BYTES_MAX };
  /** Runs while a put or a delete is in flight. It may throw. */
  onPut: (key: string) => unknown = () => {};
  /** All keys but the strings of database 0. Its clock runs. */
  readonly keyspace = new MemoryKeyspace();
  /** Runs before each Redis command or MULTI of a client. What it throws is the error reply. */
  onUnit: (calls: readonly Args[]) => unknown = () => {};
  override readonly databases: Client["databases"] = {
    usage: () => Promise.resolve([]),
    indexes: () => Promise.resolve(NOTHING),
    cursor: () => Promise.reject(new Error("this client has no cursors")),
    search: () => Promise.reject(new Error("it has no search indexes")),
    killScripts: () => Promise.resolve(0),
    pauseExpiry: () => Promise.resolve(),
    scan: () => Promise.reject(new Error("only a front end scans")),
    sizes: () => Promise.reject(new Error("only a front end asks for sizes")),
    browse: () => Promise.reject(new Error("only the console browses")),
    list: (db, prefix, options) =>
      db === 0 ? this.list(prefix, { ...options, collections: true }) : this.#listTyped(db, prefix),
    count: (_db, prefix) => this.count(prefix),
    describe: (db, key) =>
      Promise.resolve(this.#typed(db, key).find((each) => nameOf(each.key) === nameOf(key))),
    watch: (_db, what, options) => this.watch(what, options),
  };
  #inFlightBytes = 0;

  /** Runs a Redis command. */
  redis(db: number, ...words: string[]): Plain {
    this.keyspace.nowMs = Date.now();
    this.keyspace.session.db = db;
    return this.keyspace.call(...words);
  }

  /** Stands in for the router. */
  override attach<T>(): T {
    const run: Lane["run"] = (unit, done) => queueMicrotask(() => done(this.#run(unit)));
    return { open: () => ({ run, close() {} }), close() {} } as T;
  }

  #run({ calls, db, watched }: RedisUnit): Completion | CommandError {
    const { keyspace } = this;
    try {
      this.onUnit(calls);
      keyspace.nowMs = Date.now();
      keyspace.session.db = db;
      return keyspace.atomically(({ rows, call }) => {
        const aborted = watched.some(({ key, position }) =>
          !rows.isUnchangedSince(db, readBinary(key), position)
        );
        const replies = aborted ? [] : calls.map((args) => encodeReply(call(args), 2));
        return { aborted, replies, blocked: undefined };
      });
    } catch (error) {
      const { message } = error as Error;
      return new CommandError(
        error instanceof Refusal ? `ERR the command exceeds a limit: ${message}` : message,
      );
    }
  }

  #typed(db: number, prefix: Key): KeyInfo[] {
    const { keys, context } = this.keyspace;
    return [...keys.keys()].filter((name) => name.startsWith(rowName(db, nameOf(prefix)))).sort().map(
      (name) => {
        const { type, value, expiresAtMs } = keys.get(name)!;
        const key = name.slice(1);
        const ttl = expiresAtMs === 0 ? {} : { ttlMs: expiresAtMs - Date.now() };
        const content = { type: STORED_TYPE_NAMES[type]!, value: type === 0 ? value : NOTHING, bytes: 0 };
        return { key: bytesFromBinary(key), version: context.rows.version(db, key), ...content, ...ttl };
      },
    );
  }

  async *#listTyped(db: number, prefix: Key): AsyncGenerator<Listed> {
    // No range has the empty key.
    const found = this.#typed(db, prefix).filter(({ key }) => key.length > 0);
    yield* found.map((each) => ({ ...each, collection: each.type }));
  }

  override async ring() {
    const ring = await super.ring();
    return {
      ...ring,
      settings: { ...ring.settings, msn: MSN },
      slots: ring.slots.slice(0, MSN),
    };
  }

  override async status() {
    const ring = await this.ring();
    const functionRows = this.#typed(Space.System, "").length;
    const reply = {
      ...StatusReply.decode(NOTHING),
      wallMs: this.tellsTime ? Math.floor(systemClock.wallMs()) : undefined,
      role: "data",
      ringVersion: ring.version,
      slots: ring.slots.map((_, slot) => ({
        ...SlotStatus.decode(NOTHING),
        slot,
        serving: true,
        keys: slot === 0 ? this.stored.size + this.keyspace.keys.size - functionRows : 0,
        functionRows,
      })),
      ...this.limits,
    };
    return { ring, servers: [{ address: "node:1", node: undefined, reply }] };
  }

  override get(key: Key): Promise<Listed | undefined> {
    return Promise.resolve(this.stored.get(nameOf(key)));
  }

  override async put(key: Key, value: Value, options: WriteOptions & TtlOptions = {}): Promise<WriteResult> {
    const name = nameOf(key);
    const { length } = bytes(value);
    const { ttlMs, ifAbsent, ifVersion } = options;
    const { keyBytesMax, valueBytesMax } = this.limits;
    if (name.length > keyBytesMax) throw new KvError("too-large", `over the limit of ${keyBytesMax}`);
    if (length > valueBytesMax) throw new KvError("too-large", `over the limit of ${valueBytesMax}`);
    if (name === "" || (ttlMs !== undefined && !(ttlMs > 0 && ttlMs <= TTL_MS_MAX))) {
      throw new KvError("invalid", "an empty key or a wrong TTL");
    }
    if (this.#inFlightBytes > IN_FLIGHT_BYTES_MAX) throw new KvError("overloaded", "too much in flight");
    this.#inFlightBytes += length;
    try {
      await this.onPut(name);
    } finally {
      this.#inFlightBytes -= length;
    }
    const before = this.stored.get(name);
    if ((ifAbsent && before !== undefined) || (ifVersion !== undefined && ifVersion !== before?.version)) {
      return { outcome: "condition-failed", version: 0, epoch: 1 };
    }
    this.store(key, value, ttlMs);
    return { outcome: before === undefined ? "created" : "updated", version: 1, epoch: 1 };
  }

  override async delete(key: Key): Promise<WriteResult> {
    await this.onPut(nameOf(key));
    const wasThere = this.stored.delete(nameOf(key)) || this.redis(0, "DEL", nameOf(key)) === 1;
    return { outcome: wasThere ? "deleted" : "not-found", version: 1, epoch: 1 };
  }

  /** Checks no limit. */
  store(key: Key, value: Value, ttlMs?: number): this {
    const entry = { key: Uint8Array.from(bytes(key)), value: new Uint8Array(bytes(value)), version: 1 };
    this.stored.set(nameOf(key), ttlMs === undefined ? entry : { ...entry, ttlMs });
    return this;
  }

  override async *list(prefix: Key, { collections = false }: ListOptions = {}) {
    const names = [...this.stored.keys()].filter((name) => name.startsWith(nameOf(prefix)));
    for (const name of names.sort()) yield this.stored.get(name)!;
    if (collections) yield* this.#listTyped(0, prefix);
    const error = this.failing.get("list");
    if (error !== undefined) throw await Promise.resolve(error);
  }

  override async snapshot(sink: SnapshotSink): Promise<void> {
    for await (const { key, value, version, ttlMs } of this.list("")) {
      const expiresMs = ttlMs === undefined ? undefined : Date.now() + ttlMs;
      sink.put(slotOf(fnv1a32(key), MSN), { space: 0, key, value, version, type: undefined, expiresMs });
    }
    for (const [name, { type, value, expiresAtMs }] of this.keyspace.keys) {
      const row = { space: spaceOfName(name), key: bytesFromBinary(keyOfName(name)), value, version: 1 };
      const more = {
        type: type === 0 ? undefined : STORED_TYPE_NAMES[type],
        expiresMs: expiresAtMs || undefined,
      };
      sink.put(this.keyspace.slotOf(keyOfName(name)), { ...row, ...more });
    }
    for (const [name, value] of this.keyspace.pages) {
      const row = { space: Space.Pages, key: bytesFromBinary(name.slice(1)), value, version: 1 };
      sink.put(name.charCodeAt(0), { ...row, type: undefined, expiresMs: undefined });
    }
  }

  /** The values as text, by key. */
  texts(): Record<string, string> {
    return Object.fromEntries(
      [...this.stored].map(([name, { value }]) => [name, new TextDecoder().decode(value)]),
    );
  }

  /** Runs a command against this cluster. */
  async kv(
    words: readonly string[],
    input: string | Uint8Array = "",
    decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes),
  ) {
    let out = "";
    let err = "";
    // Like a pipe, it can be read only once.
    const stdin = ReadableStream.from([bytes(input)]);
    const io: Io = {
      stdinIsTerminal: false,
      out: (text) => void (out += typeof text === "string" ? text : decode(text)),
      err: (line) => void (err += PROGRESS_LINE.test(line) ? "" : `${line}\n`),
      stdin: () => stdin,
    };
    const code = await program(words, io, () => Promise.resolve(this));
    return { code, out, err };
  }
}

/** The lines of an export, without the spaces that mark its first and its last. */
export function withoutMarks(lines: string): string {
  return lines.replaceAll(/ {7,20}\}$/gm, "}");
}

/** How many of these a command prints depends on the machine's speed. */
const PROGRESS_LINE = /^(\[.*\] +\d+ % +)?\d+ keys.*, \d+\/s/;

/** Text that JSON, line readers and UTF-8 decoders tend to change. */
const AWKWARD = [
  "\n",
  "\r",
  "\0",
  '"',
  "\\",
  "\ufeff",
  "\ufffd",
  "\u2028",
  "\u0085",
  "\u202e",
  "😀",
  "é",
  " ",
  "a",
  "{",
];

function drawBytes(random: SeededRandom, min: number, max: number): Uint8Array {
  const length = random.chance(0.01) ? Math.min(max, 70_000) : min + random.below(12);
  if (random.chance(0.4)) return random.bytes(length);
  const text = bytes(Array.from({ length: Math.min(length, 1000) }, () => random.pick(AWKWARD)).join(""));
  return text.subarray(0, max);
}

/** Draws keys, values and TTLs within the limits. No TTL is below a minute, so none ends during a test. */
export function drawCluster(random: SeededRandom, keys: number): MemoryCluster {
  const cluster = new MemoryCluster();
  for (let i = 0; i < keys; i++) {
    const ttlMs = random.chance(0.5) ? undefined : random.pick([60_000 + random.below(2 ** 30), TTL_MS_MAX]);
    cluster.store(drawBytes(random, 1, KEY_BYTES_MAX), drawBytes(random, 0, VALUE_BYTES_MAX), ttlMs);
  }
  return cluster;
}

export async function tempDirectory(): Promise<AsyncDisposable & { readonly path: string }> {
  const path = await Deno.makeTempDir();
  return { path, [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }) };
}
