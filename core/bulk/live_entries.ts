/** Reads the keys of a running cluster with their contents. It is no snapshot. */

import { inTurn, readLive } from "./collections/live.ts";
import { readSmall } from "./collections/small.ts";
import { smallContentOf } from "./collections/stored.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { bytesOfItems, isCollectionType } from "../keyspace/transit/parts.ts";
import { type Entry, NO_VALUE } from "./entry.ts";
import { keyName } from "./key_list.ts";
import { keysIn, type ListedKey, type Scope } from "./listing.ts";
import type { Client, ListOptions } from "../client/api.ts";
import { LONG_STRING } from "../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { type KeyLayout, STRING_BYTES_MAX } from "../platform/limits.ts";
import type { Clock } from "../platform/ports.ts";
import { RedisCalls, ReplyError, type Value } from "../router/calls.ts";
import { GONE, NO_TTL } from "./collections/read.ts";
import { slotOfKey } from "../ring/keys.ts";
import type { Destination } from "./destination.ts";
import { type LiveContent, readInSlices } from "./slices/live.ts";
import { DOCUMENT } from "../keyspace/transit/slices.ts";

/** The number of collections that are read at once. It is `small` only after a batch of small ones. */
const COLLECTIONS_AT_ONCE = { any: 32, small: 256 };
/** The bounds of the listed keys that wait for the collections among them. */
const BATCH = { keys: 1024, bytes: 1 << 20 };
/**
 * The size of the ranges in which a long string is read. The longest would not fit into one reply, which is a
 * JavaScript string.
 */
const RANGE_BYTES = 64 << 20;

/** What a reader needs of its process. Long values wait in temporary files. */
type Surroundings = Pick<Destination, "clock" | "openScratch">;

/**
 * Yields the keys of a scope with their contents, sorted by database and then by key. Several collections are read at
 * once.
 */
export async function* entriesIn(
  client: Client,
  surroundings: Surroundings,
  scope: Scope,
  options?: Pick<ListOptions, "withoutSessions">,
): AsyncGenerator<Entry> {
  const batch = await Batch.open(client, surroundings);
  for await (const listed of keysIn({ client, clock: surroundings.clock }, scope, options)) {
    if (!batch.takes(listed)) {
      for await (const group of batch.read()) yield* group;
    }
    if (listed.type === "string" && batch.isEmpty) yield listed;
    else batch.add(listed);
  }
  for await (const group of batch.read()) yield* group;
}

/**
 * Yields the entries of {@link entriesIn} in groups of bounded size, with keys and members in any order. That is cheaper,
 * since most small collections then come with the listing. Like an export, it leaves out the keys of sessions.
 */
export async function* entryGroupsIn(
  client: Client,
  surroundings: Surroundings,
  scope: Scope,
): AsyncGenerator<Entry[]> {
  const batch = await Batch.open(client, surroundings);
  const group: Entry[] = [];
  let bytes = 0;
  const options = { roots: true, withoutSessions: true };
  for await (const listed of keysIn({ client, clock: surroundings.clock }, scope, options)) {
    const entry = listedEntryOf(listed);
    if (entry === undefined) {
      if (!batch.takes(listed)) yield* batch.read();
      batch.add({ ...listed, value: NO_VALUE });
      continue;
    }
    bytes += listed.value.length;
    if (group.push(entry) < BATCH.keys && bytes < BATCH.bytes) continue;
    yield group.splice(0);
    bytes = 0;
  }
  yield group;
  yield* batch.read();
}

/** Returns the key's entry, or undefined unless the listing has brought all its content. */
function listedEntryOf(listed: ListedKey): Entry | undefined {
  const { space, key, type, value, expiresMs } = listed;
  if (type === "string") return listed;
  if (value.length === 0 || !isCollectionType(type)) return undefined;
  const part = smallContentOf({ type, root: value, page: () => undefined })?.part;
  return part && { space, key, value: NO_VALUE, part, expiresMs };
}

/** Listed keys of one database, whose collections are read together. */
class Batch {
  #keys: ListedKey[] = [];
  #bytes = 0;
  #collections = 0;
  #collectionsMax = COLLECTIONS_AT_ONCE.any;

  private constructor(
    private readonly redis: RedisCalls,
    private readonly surroundings: Surroundings,
    private readonly layout: KeyLayout,
  ) {}

  static async open(client: Client, surroundings: Surroundings): Promise<Batch> {
    const ring = await client.ring();
    return new Batch(new RedisCalls(client), surroundings, ring.settings);
  }

  get isEmpty(): boolean {
    return this.#keys.length === 0;
  }

  takes({ space }: ListedKey): boolean {
    const last = this.#keys.at(-1);
    if (last === undefined) return true;
    if (last.space !== space || last.type === LONG_STRING) return false;
    return this.#keys.length < BATCH.keys && this.#bytes < BATCH.bytes &&
      this.#collections < this.#collectionsMax;
  }

  add(listed: ListedKey): void {
    this.#keys.push(listed);
    this.#bytes += listed.value.length;
    if (listed.type !== "string") this.#collections++;
  }

  /** Yields the entries of all keys in their order, and empties the batch. */
  async *read(): AsyncGenerator<Entry[]> {
    const { redis, surroundings } = this;
    const keys = this.#keys.splice(0);
    this.#bytes = 0;
    this.#collections = 0;
    const known = await this.#smallOnes(keys);
    const isComplete = known.every((entry) => entry !== undefined);
    const bytes = known.reduce((sum, entry) => sum + bytesOfItems(entry?.part?.items ?? []), 0);
    this.#collectionsMax = COLLECTIONS_AT_ONCE[isComplete && bytes < BATCH.bytes ? "small" : "any"];
    if (isComplete) return yield known;
    const readers = keys.map(async function* (listed, i) {
      yield* known[i] === undefined ? entriesOf(redis, surroundings, listed) : [known[i]];
    });
    while (readers.length > 0) yield* inTurn(readers.splice(0, COLLECTIONS_AT_ONCE.any));
  }

  /** Resolves with the entry of each string and small collection, and with undefined in the place of any other key. */
  async #smallOnes(keys: readonly ListedKey[]): Promise<(Entry | undefined)[]> {
    const names = keys.map(({ key, type, expiresMs }) => ({
      name: type === "string" ? "" : readBinary(key),
      type,
      isPersistent: expiresMs === undefined,
    }));
    const small = await readSmall({
      pipeline: (calls) => this.#bySlot(keys[0]?.space ?? 0, calls),
      nowMs: () => this.surroundings.clock.wallMs(),
      hasFieldTtls: true,
    }, names);
    return keys.map((listed, i) => {
      if (listed.type === "string") return listed;
      const { space, key, value } = listed;
      const live = small.get(names[i]!.name);
      return live && { space, key, value, part: live.part, expiresMs: live.expiresMs };
    });
  }

  /** Runs the reads of each slot as one transaction. If one is refused, all of its slot get no reply. */
  async #bySlot(db: number, calls: readonly Args[]): Promise<(Value | undefined)[]> {
    const replies = new Array<Value | undefined>(calls.length);
    const slots = Map.groupBy(calls.keys(), (i) => slotOfKey(this.layout, calls[i]![1]!));
    await Promise.all(
      slots.values().map(async (places) => {
        try {
          const own = await this.redis.multi(db, places.map((i) => calls[i]!));
          places.forEach((place, i) => replies[place] = own![i]);
        } catch (error) {
          if (!(error instanceof ReplyError)) throw error;
        }
      }),
    );
    return replies;
  }
}

async function* entriesOf(
  redis: RedisCalls,
  { clock, openScratch }: Surroundings,
  listed: ListedKey,
): AsyncGenerator<Entry> {
  const { space, key, value } = listed;
  const type = listed.type === LONG_STRING ? "string" : listed.type;
  try {
    if (type !== "string" && !isCollectionType(type)) {
      throw new KvError("refused", "only a newer kv can read its type");
    }
    const reading = {
      call: redis.callIn(space),
      askFieldTimes: redis.callIn(space),
      key: readBinary(key),
      nowMs: () => clock.wallMs(),
    };
    const plainly = (): AsyncIterable<Partial<LiveContent>> =>
      type === "string" ? longString(redis, clock, listed) : readLive({ ...reading, type });
    const contents = type === "string" || type === DOCUMENT
      ? readInSlices({ ...reading, type, openScratch }, plainly)
      : plainly();
    // A key that has gone meanwhile still needs its last line, and then expires at once.
    for await (const live of contents) yield { space, key, value, ...live };
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    throw new KvError(cause.code, `${keyName(key, space)}: ${cause.message}`, {}, { cause });
  }
}

/**
 * Yields a long string, or nothing if the key has gone. One transaction reads all its ranges, so they are of one
 * moment.
 */
async function* longString(
  redis: RedisCalls,
  clock: Clock,
  { space, key }: ListedKey,
): AsyncGenerator<Entry> {
  const name = readBinary(key);
  const reads = Array.from(
    { length: STRING_BYTES_MAX / RANGE_BYTES },
    (_, i) => ["GETRANGE", name, `${i * RANGE_BYTES}`, `${(i + 1) * RANGE_BYTES - 1}`],
  );
  const ranges = await redis.multi(space, reads) as string[];
  // The TTL is read afterwards, since reading the value may take seconds.
  const ttlMs = await redis.callIn(space)("PTTL", name) as number;
  if (ttlMs === GONE) return;
  const value = Buffer.concat(ranges.map(bytesFromBinary));
  yield { space, key, value, expiresMs: ttlMs === NO_TTL ? undefined : clock.wallMs() + ttlMs };
}
