/** Background loads that check every result, and the clients that they run on. */

import { CLIENT_TIMEOUT_MS, eventually } from "./process.ts";
import type { Client, Versioned } from "../../../core/client/api.ts";
import { createClient } from "../../../core/client/client.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { passwordOfEnvironment } from "../../../core/platform/password.ts";
import { tokenOfPassword } from "../../../core/platform/password_hash.ts";
import { certificatesIn } from "../../../core/tls/certificates.ts";
import { stderrLog, systemClock, systemRandom } from "../../../core/platform/system.ts";
import { grpcTransport } from "../../../core/rpc/transport.ts";
import type { Observer } from "./health.ts";

const WORKERS = 8;
const KEYS_PER_WORKER = 40;
/** The pause between a worker's operations. This load checks results; it is not a benchmark. */
const PAUSE_MS = 2;
/** The pause while nobody waits for operations. It leaves the cores to the servers. */
const IDLE_PAUSE_MS = 30;

const decoder = new TextDecoder();

/**
 * Continuous puts and gets on keys all around the ring. Each key has one writer, so a get must return exactly the
 * last value put. Every error and every wrong value is a failure.
 */
export class Load implements AsyncDisposable {
  readonly failures: string[] = [];
  operations = 0;

  readonly #client: Client;
  readonly #name: string;
  readonly #workers: Promise<void>[];
  #stopping = false;
  #goal = 0;

  /** Starts the load. Its keys begin with `name`, so loads that run at once need different names. */
  constructor(client: Client, name = "load") {
    this.#client = client;
    this.#name = name;
    this.#workers = Array.from({ length: WORKERS }, (_, worker) => this.#work(worker));
  }

  /** Waits until this many further operations are done. */
  async more(operations: number): Promise<void> {
    const goal = this.#goal = this.operations + operations;
    await eventually(`${operations} more operations under load`, () => this.operations >= goal || undefined);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await Promise.all(this.#workers);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #work(worker: number): Promise<void> {
    for (let round = 0; !this.#stopping; round++) {
      const key = `${this.#name}-${worker}-${round % KEYS_PER_WORKER}`;
      const value = String(round);
      await this.#attempt(`put ${key} ${value}`, async () => {
        await this.#client.put(key, value);
      });
      await this.#attempt(`get ${key}`, async () => {
        const found = await this.#client.get(key);
        const text = found && decoder.decode(found.value);
        if (text !== value) throw new Error(`found ${text}, not ${value}`);
      });
    }
  }

  async #attempt(what: string, operation: () => Promise<void>): Promise<void> {
    try {
      await operation();
    } catch (error) {
      this.failures.push(`operation ${this.operations}: ${what}: ${error}`);
    }
    this.operations++;
    await new Promise((resolve) =>
      setTimeout(resolve, this.operations < this.#goal ? PAUSE_MS : IDLE_PAUSE_MS)
    );
  }
}

/** The client library over the real network, inside the test's process. */
export function openClient(masters: readonly string[]): Client & Disposable {
  const { client, [Symbol.dispose]: dispose } = openObserver(masters);
  return Object.assign(client, { [Symbol.dispose]: dispose });
}

/**
 * A client, and its transport for calls to single servers. `tls` is as in the settings. It presents the password in
 * KV_REDIS_PASSWORD, which the servers of the test inherit.
 */
export function openObserver(masters: readonly string[], tls?: string): Observer & Disposable {
  const log = stderrLog("error", "test client");
  const certificates = certificatesIn(tls, { clock: systemClock, log });
  const token = () => tokenOfPassword(passwordOfEnvironment());
  const transport = grpcTransport({ clock: systemClock, log, certificates, token });
  const ports = { clock: systemClock, random: systemRandom, transport, log };
  const client = createClient({ masters, timeoutMs: CLIENT_TIMEOUT_MS, ...ports });
  return {
    client,
    transport,
    [Symbol.dispose]() {
      client.close();
      transport.close();
    },
  };
}

const AT_ONCE = 2000;
const VALUE_BYTES = 100;
/** The key's value is uncertain, because its last write failed or is in flight. */
const UNKNOWN = -1;
const SHOWN = 10;

/** Keys of 16 bytes with unique values of 100 bytes. Tracks what each key must hold. */
export class NumberedKeys {
  /** By the key's number: the number of the write that made its value. */
  readonly #writes: number[] = [];
  #count = 0;

  constructor(private readonly client: Client) {}

  /** Keys that were written, or tried to. */
  get size(): number {
    return this.#writes.length;
  }

  /** Gives the keys below `count` a value. */
  async fill(count: number): Promise<void> {
    for (let first = 0; first < count; first += AT_ONCE) {
      const numbers = Array.from({ length: Math.min(AT_ONCE, count - first) }, (_, i) => first + i);
      const write = ++this.#count;
      const entries = numbers.map((number) => [keyOf(number), valueOf(number, write)] as const);
      await this.client.putMany(entries);
      numbers.forEach((number) => this.#writes[number] = write);
    }
  }

  /** Writes a key that has no other write in flight. */
  async put(number: number): Promise<void> {
    const write = ++this.#count;
    this.#writes[number] = UNKNOWN;
    await this.client.put(keyOf(number), valueOf(number, write));
    this.#writes[number] = write;
  }

  /** Rejects when the key does not hold what it must. */
  async get(number: number): Promise<void> {
    const wrong = this.#wrong(number, await this.client.get(keyOf(number)));
    if (wrong !== undefined) throw new Error(wrong);
  }

  /** Reads all keys; returns how many do not hold what they must, and shows some of them. */
  async wrong(): Promise<{ count: number; examples: string[] }> {
    const wrong: string[] = [];
    for (let first = 0; first < this.size; first += AT_ONCE) {
      const numbers = Array.from({ length: Math.min(AT_ONCE, this.size - first) }, (_, i) => first + i);
      const found = await this.client.getMany(numbers.map(keyOf));
      wrong.push(...numbers.flatMap((number, i) => this.#wrong(number, found[i]) ?? []));
    }
    return { count: wrong.length, examples: wrong.slice(0, SHOWN) };
  }

  #wrong(number: number, found: Versioned | undefined): string | undefined {
    const write = this.#writes[number]!;
    const value = found && decoder.decode(found.value);
    if (write === UNKNOWN || value === valueOf(number, write)) return undefined;
    return `${keyOf(number)} holds ${value?.trimEnd()}, not what write ${write} put`;
  }
}

function keyOf(number: number): string {
  return `key-${String(number).padStart(12, "0")}`;
}

function valueOf(number: number, write: number): string {
  return `value of key ${number} by write ${write}`.padEnd(VALUE_BYTES);
}

const TURN_MS = 1;
/** Coprime to any round number of keys, so consecutive operations are spread over all of them. */
const STRIDE = 104_729;

/** An open-loop load at a fixed rate. */
export class SteadyLoad implements AsyncDisposable {
  readonly errors: string[] = [];
  answered = 0;
  /** The maximum latency, from an operation's scheduled time. */
  longestMs = 0;

  readonly #startMs = performance.now();
  readonly #underWay = new Set<Promise<void>>();
  #stopping = false;
  readonly #running: Promise<void>;

  constructor(
    private readonly perSecond: number,
    private readonly operate: (index: number) => Promise<void>,
    private readonly onAnswer: (tookMs: number) => void = () => {},
  ) {
    this.#running = this.#run();
  }

  /** Waits until this many further operations have completed. */
  async more(operations: number): Promise<void> {
    const goal = this.answered + operations;
    await eventually(`${operations} more operations`, () => this.answered >= goal || undefined);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#running;
    await Promise.all(this.#underWay);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #run(): Promise<void> {
    for (let index = 0; !this.#stopping;) {
      await new Promise((resolve) => setTimeout(resolve, TURN_MS));
      const nowMs = performance.now();
      for (let dueMs = this.#dueMs(index); dueMs <= nowMs; dueMs = this.#dueMs(++index)) {
        const done: Promise<void> = this.#attempt(index, dueMs).finally(() => this.#underWay.delete(done));
        this.#underWay.add(done);
      }
    }
  }

  #dueMs(index: number): number {
    return this.#startMs + 1000 * index / this.perSecond;
  }

  async #attempt(index: number, dueMs: number): Promise<void> {
    try {
      await this.operate(index);
      const tookMs = performance.now() - dueMs;
      this.answered++;
      this.longestMs = Math.max(this.longestMs, tookMs);
      this.onAnswer(tookMs);
    } catch (error) {
      this.errors.push(`operation ${index}: ${messageOf(error)}`);
    }
  }
}

/** Writes a new key and an old one in turn. */
export function writesTo(keys: NumberedKeys): (index: number) => Promise<void> {
  const old = keys.size;
  return (index) => {
    const turn = Math.floor(index / 2);
    return keys.put(index % 2 === 0 ? old + turn : (turn * STRIDE) % old);
  };
}

/** Reads keys that have been written, all around the ring; one without its value is an error. */
export function readsOf(keys: NumberedKeys): (index: number) => Promise<void> {
  return (index) => keys.get((index * STRIDE) % keys.size);
}
