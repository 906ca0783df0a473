/** Searches beside writes. A search must show each document as it was at some time within the call. */

import { KvError } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { type Feature, type Scene, send } from "./feature.ts";

/** New documents are made while fewer than this many can be written. */
const WRITABLE_DOCUMENTS = 8;
const TTL_MS = 300;
/** The value of a document that its index refuses. */
const NOT_A_NUMBER = "x";
const SET_BOTH = "redis.call('HSET', KEYS[1], 'n', ARGV[1]) redis.call('HSET', KEYS[2], 'n', ARGV[1])";
const RENAME_ONTO = "redis.call('HSET', KEYS[1], 'n', ARGV[1]) redis.call('RENAME', KEYS[1], KEYS[2])";
const SPOIL = `redis.call('HSET', KEYS[1], 'n', '${NOT_A_NUMBER}') redis.call('PEXPIRE', KEYS[1], ${TTL_MS})`;
const MOVE_AWAY = "redis.call('MOVE', KEYS[1], 1) redis.call('SELECT', 1) redis.call('DEL', KEYS[1])";

type Words = [string, ...string[]];

/** The commands that give a document a value. `draft` is a key that the index does not cover. */
const STORES: readonly ((key: string, value: string, draft: string) => Words)[] = [
  (key, value) => ["HSET", key, "n", value],
  (key, value, draft) => ["EVAL", RENAME_ONTO, "2", draft, key, value],
];

/** The commands after which a key is gone, at once or when a TTL has run out. */
const REMOVALS: readonly ((key: string) => Words)[] = [
  (key) => ["DEL", key],
  (key) => ["PEXPIRE", key, `${TTL_MS}`],
  (key) => ["HPEXPIRE", key, `${TTL_MS}`, "FIELDS", "1", "n"],
  (key) => ["EVAL", SPOIL, "1", key],
  (key) => ["EVAL", MOVE_AWAY, "1", key],
];

/** One hash. It has one write at a time, and none after a write whose outcome is unknown. */
interface Document {
  readonly key: string;
  /** The values of its field in the order of their writes. Undefined: the key is absent. */
  readonly states: (string | undefined)[];
  /** The place of the last acknowledged state. A write is in flight, or in doubt, while it is not the last place. */
  acknowledged: number;
}

export class Search implements Feature {
  readonly thinkMs = 120;
  readonly #documents: Document[] = [];
  readonly #prefix: string;
  #hasIndex = false;
  #writes = 0;

  constructor(private readonly scene: Scene) {
    this.#prefix = `${scene.prefix}doc:`;
  }

  async act(by: WorkloadClient): Promise<void> {
    const { random } = by;
    // The first writes precede the index, which must find them by its scan.
    if (this.#writes < 4 || random.chance(0.6)) await this.#write(by);
    else await this.#check(by);
  }

  /** At rest, a search equals a plain scan. */
  async finish(by: WorkloadClient): Promise<void> {
    const found = await this.#search(by);
    for (const { key } of this.#documents) {
      const stored = await send(this.scene, by, "HGET", key, "n") ?? undefined;
      if (found.get(key) !== (stored === NOT_A_NUMBER ? undefined : stored)) {
        this.scene.violated(`${key} is ${stored}, and a search finds ${found.get(key)}`);
      }
    }
  }

  async #write(by: WorkloadClient): Promise<void> {
    const value = String(++this.#writes);
    if (by.random.chance(0.35)) await this.#remove(by);
    else if (by.random.chance(0.33)) await this.#storeTwo(by, value);
    else await this.#store(by, value);
  }

  async #store(by: WorkloadClient, value: string): Promise<void> {
    const document = this.#take(by, value);
    const draft = `${this.scene.prefix}draft${value}`;
    await send(this.scene, by, ...by.random.pick(STORES)(document.key, value, draft));
    document.acknowledged++;
  }

  /** The two keys are mostly in different slots, so that one is borrowed. */
  async #storeTwo(by: WorkloadClient, value: string): Promise<void> {
    const documents = [this.#take(by, value), this.#take(by, value)];
    await send(this.scene, by, "EVAL", SET_BOTH, "2", ...documents.map(({ key }) => key), value);
    for (const document of documents) document.acknowledged++;
  }

  /** The removal counts as acknowledged once a read has seen it. Otherwise it stays in doubt. */
  async #remove(by: WorkloadClient): Promise<void> {
    const document = this.#take(by, undefined);
    const words = by.random.pick(REMOVALS)(document.key);
    await send(this.scene, by, ...words);
    if (words[0] !== "DEL") await by.world.clock.sleep(2 * TTL_MS);
    if (await send(this.scene, by, "EXISTS", document.key) === 0) document.acknowledged++;
  }

  /** Begins a write of a document that has none in flight. */
  #take({ random }: WorkloadClient, state: string | undefined): Document {
    const writable = this.#documents.filter(({ states, acknowledged }) => acknowledged === states.length - 1);
    const fresh = { key: `${this.#prefix}${this.#documents.length}`, states: [undefined], acknowledged: 0 };
    const document: Document = writable.length < WRITABLE_DOCUMENTS ? fresh : random.pick(writable);
    if (document === fresh) this.#documents.push(document);
    document.states.push(state);
    return document;
  }

  async #check(by: WorkloadClient): Promise<void> {
    const before = this.#documents.map(({ acknowledged }) => acknowledged);
    const found = await this.#search(by);
    for (const [i, { key, states }] of this.#documents.entries()) {
      const allowed = states.slice(before[i] ?? 0);
      if (!allowed.includes(found.get(key))) {
        this.scene.violated(
          `a search finds ${key} as ${found.get(key)}, and not as one of ${allowed.map(String)}`,
        );
      }
    }
    this.scene.count("search checked");
  }

  /** The value of each document that it finds. The field is sortable, so its value comes from the index. */
  async #search(by: WorkloadClient): Promise<Map<string, string>> {
    if (!this.#hasIndex) await this.#createIndex(by);
    const reply = await send(
      this.scene,
      by,
      "FT.AGGREGATE",
      "docs",
      "@n:[0 +inf]",
      "LOAD",
      "2",
      "@__key",
      "@n",
    );
    const rows = (reply as unknown[]).slice(1) as string[][];
    return new Map(rows.map((row) => [row[row.indexOf("__key") + 1]!, row[row.indexOf("n") + 1]!]));
  }

  async #createIndex(by: WorkloadClient): Promise<void> {
    const script = "local reply = redis.pcall(unpack(ARGV)) return reply.ok or reply.err";
    const words = ["FT.CREATE", "docs", "PREFIX", "1", this.#prefix, "SCHEMA", "n", "NUMERIC", "SORTABLE"];
    await send(this.scene, by, "EVAL", script, "0", ...words);
    const names = await send(this.scene, by, "FT._LIST") as string[];
    if (!names.includes("docs")) throw new KvError("unavailable", "the index has not been created");
    this.#hasIndex = true;
  }
}
