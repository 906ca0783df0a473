/** Puts a stream of keys with bounded memory, and counts what was written, for import and restore. */

import { inBundles, putBundle } from "./bundles.ts";
import { writeOrSplit } from "./collections/joined_parts.ts";
import { PageOrder } from "./collections/page_order.ts";
import { CollectionWriter, probeOf, putString, runIf } from "./collections/write.ts";
import { type Destination, isDated } from "./destination.ts";
import { type Entry, sizeOf, ttlOf } from "./entry.ts";
import { type KeyList, keyName } from "./key_list.ts";
import { rowName } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { ReplyError } from "../router/calls.ts";
import { isOutage } from "../router/replay.ts";

const BATCH_KEYS_MAX = 128;
/**
 * The most keys in a batch if small keys are written together, in shared transactions. That costs the nodes far less
 * than single puts, so such a batch may have more keys.
 */
export const BUNDLED_BATCH_KEYS_MAX = 1024;
/** The most bytes in a batch. It keeps the bytes in flight far below the limit at which the client refuses calls. */
export const BATCH_BYTES_MAX = 4 * 2 ** 20;
/**
 * The load in flight, in full batches, above which the next batch waits. So a node works on one batch while another
 * waits for the disks. More would delay other clients.
 */
const BATCHES_AHEAD = 1.5;
/** A key that would expire later than it should by more than this gets its TTL again. */
const LATE_MS_MAX = 500;

/** Splits items into batches that are bounded in number and in bytes. A larger item gets a batch of its own. */
export function* inBatches<T>(
  items: Iterable<T>,
  bytesOf: (item: T) => number,
  bytesMax: number = BATCH_BYTES_MAX,
  itemsMax: number = BATCH_KEYS_MAX,
): Generator<T[]> {
  let batch = [] as T[];
  let bytes = 0;
  for (const item of items) {
    const more = bytesOf(item);
    if (batch.length === itemsMax || (batch.length > 0 && bytes + more > bytesMax)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(item);
    bytes += more;
  }
  if (batch.length > 0) yield batch;
}

/** Shows the user how far an import or a restore has got. */
export interface Progress {
  show(done: number, keys: number): void;
  end(): void;
}

interface Batch {
  /** The last entry of each key in the batch, by row name. */
  readonly entries: ReadonlyMap<string, Entry>;
  /** The batch's size as a share of a full batch. */
  readonly load: number;
  /** Resolves when all puts of the batch have ended, and never rejects. */
  readonly settled: Promise<unknown>;
}

/**
 * Writes the keys of one import or restore to the cluster, in batches. If a key occurs several times, its last entry
 * wins. A collection without its last part is not written.
 */
export class BulkPut {
  /** The number of entries that were written, or replaced by a later entry of the same batch. */
  written = 0;
  #deleted = 0;
  /** The number of writes that may or may not have taken effect. */
  #inDoubt = 0;
  #failure: KvError | undefined;
  /**
   * The writer of the collection whose members are still arriving. Undefined if there is none, or if its key exists
   * already and must be kept.
   */
  #unfinished: CollectionWriter | undefined;
  readonly #condition: { readonly ifAbsent?: boolean };

  /** Prepares a run of puts. If `kept` is given, keys that exist stay as they are, and are added to it. */
  constructor(
    private readonly to: Destination,
    private readonly progress: Progress,
    private readonly kept?: KeyList,
  ) {
    this.#condition = kept === undefined ? {} : { ifAbsent: true };
  }

  /**
   * Writes all entries. It stops at the first failure of a put or of `groups`, and rejects once no put is in flight.
   */
  async run(groups: AsyncIterable<readonly Entry[]>): Promise<void> {
    const inFlight: Batch[] = [];
    try {
      await this.#feed(groups, inFlight);
    } catch (error) {
      await Promise.all(inFlight.map(({ settled }) => settled));
      throw this.#failure ?? error;
    } finally {
      await Promise.all(inFlight.map(({ settled }) => settled));
      await this.#unfinished?.discard();
      this.progress.end();
    }
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Deletes keys of any type. Stops at the first failure, and rejects once no delete is in flight. */
  async delete(keys: Iterable<Pick<Entry, "space" | "key">>): Promise<void> {
    const { to } = this;
    for (const batch of inBatches(keys, ({ key }) => key.length)) {
      await Promise.all(batch.map(async ({ space = 0, key }) => {
        try {
          if (space === 0 && key.length > 0) await to.client.delete(key, { timeoutMs: to.timeoutMs });
          else await to.redis.callIn(space)("DEL", readBinary(key));
          this.#deleted++;
        } catch (cause) {
          this.#fail(keyName(key, space), cause);
        }
      }));
      if (this.#failure !== undefined) throw this.#failure;
    }
  }

  /**
   * The error to report for `cause`. Once a key may have been written it is `outcome-unknown`, with the counts: any other
   * code tells a script that nothing was done. `advice` says how to finish.
   */
  interruptedBy(cause: unknown, advice: string): unknown {
    if (this.written + this.#deleted + this.#inDoubt === 0) return cause;
    const more = this.#inDoubt === 0 ? "" : `, and perhaps ${this.#inDoubt} more`;
    const done = `${this.written} keys were written${
      this.#deleted === 0 ? "" : `, ${this.#deleted} deleted`
    }`;
    const message = `stopped partway: ${done}${more}. ${messageOf(cause)}. ${advice}`;
    return new KvError("outcome-unknown", message, {}, { cause });
  }

  async #feed(groups: AsyncIterable<readonly Entry[]>, inFlight: Batch[]): Promise<void> {
    using order = new PageOrder(this.to);
    for await (const group of groups) {
      let whole: Entry[] = [];
      for (const entry of group) {
        const { isFirst = true, isLast = true } = entry.part ?? {};
        if (isFirst && isLast) whole.push(entry);
        else {
          await this.#start(whole, inFlight);
          whole = [];
          for (const { settled } of inFlight.splice(0)) await settled;
          await order.edits.checkRights(entry.part!, probeOf(this.to, entry));
          for (const sorted of order.take(entry)) {
            if (this.#failure !== undefined) return;
            await this.#count(sorted, writeOrSplit(sorted, (each) => this.#putPart(each)));
          }
        }
      }
      await this.#start(whole, inFlight);
      if (this.#failure !== undefined) return;
    }
  }

  /** Starts the puts of whole keys in batches, and resolves when the last of them is in flight. */
  async #start(whole: readonly Entry[], inFlight: Batch[]): Promise<void> {
    const keysMax = this.to.sharesClock ? BUNDLED_BATCH_KEYS_MAX : BATCH_KEYS_MAX;
    for (const batch of inBatches(whole, sizeOf, BATCH_BYTES_MAX, keysMax)) {
      const entries = new Map<string, Entry>();
      for (const entry of batch) entries.set(rowName(entry.space ?? 0, readBinary(entry.key)), entry);
      // Two puts of one key must not be in flight together: a retry could reorder them.
      const overlaps = (other: Batch) => entries.keys().some((name) => other.entries.has(name));
      const isFull = () => inFlight.reduce((sum, { load }) => sum + load, 0) > BATCHES_AHEAD;
      while (isFull() || inFlight.some(overlaps)) {
        await inFlight.shift()!.settled;
      }
      if (this.#failure !== undefined) return;
      const puts = Promise.all(inBundles(this.to, entries.values()).map((bundle) => this.#putAll(bundle)));
      const settled = puts.then(() => {
        if (this.#failure === undefined) this.written += batch.length - entries.size;
        const done = this.written + (this.kept?.count ?? 0);
        this.progress.show(done, done);
      });
      const bytes = batch.reduce((sum, entry) => sum + sizeOf(entry), 0);
      const load = Math.max(batch.length / keysMax, bytes / BATCH_BYTES_MAX);
      inFlight.push({ entries, settled, load });
    }
  }

  /**
   * Writes several small keys in one transaction, or one by one if that is refused. It records failures, and never
   * rejects.
   */
  async #putAll(bundle: readonly Entry[]): Promise<void> {
    if (bundle.length > 1) {
      try {
        const areWritten = await putBundle(this.to, bundle, this.#condition);
        return bundle.forEach((entry, i) => this.#note(entry, areWritten[i]!));
      } catch (cause) {
        const isRefused = cause instanceof ReplyError && !isOutage(cause);
        if (!isRefused) return bundle.forEach(({ key, space }) => this.#fail(keyName(key, space), cause));
        // One by one, the keys show which of them is refused, and why.
      }
    }
    await Promise.all(bundle.map((entry) => this.#count(entry, this.#put(entry))));
  }

  /** Writes one whole key. Resolves with false if the key exists already, and the load must keep existing keys. */
  async #put(entry: Entry): Promise<boolean> {
    const { space = 0, key, value, expiresMs, part } = entry;
    const { to } = this;
    const condition = this.#condition;
    if (part !== undefined) {
      return await new CollectionWriter(to, space, key, part.type).write(part.items, expiresMs, condition);
    }
    if (
      space !== 0 || key.length === 0 || value.length > to.valueBytesMax || isDated(to, expiresMs)
    ) {
      return await putString(to, entry, condition);
    }
    const options = { ...condition, timeoutMs: to.timeoutMs };
    const ttlMs = ttlOf(expiresMs, to.clock);
    const { outcome } = await to.client.put(
      key,
      value,
      ttlMs === undefined ? options : { ...options, ttlMs },
    );
    return outcome !== "condition-failed";
  }

  /**
   * Writes one batch of a collection's members. After the last batch it resolves with whether the key was written, and
   * not kept as it was. Before that it resolves with undefined.
   */
  async #putPart({ space = 0, key, expiresMs, part }: Entry): Promise<boolean | undefined> {
    const { type, items, isFirst, isLast } = part!;
    if (isFirst) {
      await this.#unfinished?.discard();
      const stays = this.#condition.ifAbsent &&
        await this.to.redis.callIn(space)("EXISTS", readBinary(key)) === 1;
      this.#unfinished = stays ? undefined : new CollectionWriter(this.to, space, key, type);
    }
    const writer = this.#unfinished;
    await writer?.add(items, part);
    if (!isLast) return undefined;
    this.#unfinished = undefined;
    return writer !== undefined && await writer.write([], expiresMs, this.#condition);
  }

  async #count(entry: Entry, put: Promise<boolean | undefined>): Promise<void> {
    const { key, space } = entry;
    const { clock } = this.to;
    const startMs = clock.monotonicMs();
    try {
      const isWritten = await put;
      if (isWritten !== undefined) this.#note(entry, isWritten);
      if (!isWritten) return;
      const tookMs = clock.monotonicMs() - startMs;
      if (tookMs > LATE_MS_MAX) await correctTtl(this.to, entry, tookMs);
    } catch (cause) {
      this.#fail(keyName(key, space), cause);
    }
  }

  #note({ key, space }: Entry, isWritten: boolean): void {
    if (isWritten) this.written++;
    else this.kept?.add(keyName(key, space), "it exists, and stays as it is");
  }

  #fail(name: string, cause: unknown): void {
    const code = cause instanceof KvError ? cause.code : "outcome-unknown";
    if (code === "outcome-unknown") this.#inDoubt++;
    this.#failure ??= new KvError(code, `${name}: ${messageOf(cause)}`, {}, { cause });
  }
}

/**
 * Shortens a key's TTL if its write was slow. A TTL begins when the owner runs the write, which may have waited for a
 * failover. A date has no such error, but it needs clocks that agree.
 */
async function correctTtl(
  to: Destination,
  { space = 0, key, expiresMs }: Entry,
  tookMs: number,
): Promise<void> {
  if (expiresMs === undefined || isDated(to, expiresMs)) return;
  const askedMs = to.clock.wallMs();
  const found = await to.client.databases.describe(space, key, { timeoutMs: to.timeoutMs });
  if (found?.ttlMs === undefined) return;
  const lateMs = askedMs + found.ttlMs - expiresMs;
  // A TTL that the wait cannot explain is another client's.
  if (lateMs <= LATE_MS_MAX || lateMs > tookMs + LATE_MS_MAX) return;
  const name = readBinary(key);
  const call = ["PEXPIRE", name, `${ttlOf(expiresMs, to.clock)}`, "LT"];
  await runIf(to.redis, space, name, { unchangedSince: found.version }, [call]);
}
