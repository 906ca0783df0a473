/**
 * Sorts the members of a large hash or set into the order in which kv stores them. A load then only appends to the tree,
 * and writes each page once. In any other order, nearly every member would rewrite a page. A sorted set has no
 * such order, so its parts are joined instead. The slices of a long string or document become small writes.
 */

import { JoinedParts } from "./joined_parts.ts";
import type { Destination } from "../destination.ts";
import { type Entry, heapBytesOfItems } from "../entry.ts";
import { mergeRuns, writeRun } from "../runs.ts";
import { type Extent, ScratchFile } from "../scratch_file.ts";
import { inRuns, type Item } from "../../keyspace/transit/parts.ts";
import { keyOf } from "../../keyspace/tree/member_map.ts";
import { decodeUint, encodeUint } from "../../keyspace/tree/page.ts";
import { readBinary } from "../../platform/bytes.ts";
import { DiskError } from "../../platform/ports.ts";
import { SliceEdits } from "./slice_edits.ts";
import { isSlice } from "../../keyspace/transit/slices.ts";

/**
 * The bytes of members that are sorted in memory at once. That takes a few tens of milliseconds, which a node in this
 * process can spare.
 */
export const RUN_BYTES = 2 << 20;
const HASH_BYTES = 4;
const NUMBER_BYTES = 6;
const LENGTH_BYTES = 4;

export type SortingRoom = Pick<Destination, "openScratch" | "budgetBytes">;

/**
 * Sorts the members of a large hash or set that is being loaded into the order in which kv stores them, so that each
 * page is written once. It is an external merge sort.
 */
export class PageOrder implements Disposable {
  /**
   * Whether the collection's members have so far arrived in the order of their hashes, as they do from a backup or an
   * export of kv.
   */
  #isInOrder = true;
  #lastHash = "";
  #hasFieldTtls = false;
  /** Whether no part of the present collection has been passed on yet. */
  #isFirst = true;
  /** The members in memory, keyed by hash and then by arrival, so that the last of two equal members still wins. */
  #held = new Map<string, Item>();
  #heldBytes = 0;
  #count = 0;
  #runs: Extent[] = [];
  #file: ScratchFile;
  readonly #joined: JoinedParts;
  readonly edits = new SliceEdits();

  constructor(private readonly room: SortingRoom, private readonly runBytes = RUN_BYTES) {
    this.#file = new ScratchFile(room.openScratch);
    this.#joined = new JoinedParts(room.budgetBytes);
  }

  /**
   * Takes the next key of a load, or the next batch of a collection's members, and yields what should be written now.
   * Members are held back for sorting, at most until the collection's last batch. If that never comes, they are
   * dropped.
   */
  *take(entry: Entry): Generator<Entry> {
    const { part } = entry;
    if (part === undefined || (part.isFirst && part.isLast)) return yield entry;
    if (isSlice(part)) {
      return yield* this.edits.take(entry, part).map((edits) => ({ ...entry, part: edits }));
    }
    if (part.type === "zset") return yield* this.#joined.take(entry);
    if (part.type !== "hash" && part.type !== "set") return yield entry;
    if (part.isFirst) this.#begin();
    for (const item of part.items) this.#hold(item);
    this.#heldBytes += heapBytesOfItems(part.items);
    const isFull = this.#heldBytes >= this.runBytes;
    if (part.isLast) return yield* this.#release(entry);
    if (!isFull) return;
    const hasSpilled = !this.#isInOrder && this.#spill();
    if (!hasSpilled) yield* this.#release(entry);
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]();
  }

  #begin(): void {
    this.#clear();
    this.#isInOrder = true;
    this.#lastHash = "";
    this.#hasFieldTtls = false;
    this.#isFirst = true;
  }

  #hold(item: Item): void {
    const hash = keyOf(item.words[0]!).slice(0, HASH_BYTES);
    this.#held.set(hash + encodeUint(this.#count++, NUMBER_BYTES), item);
    if (hash < this.#lastHash) this.#isInOrder = false;
    if (item.expiresMs !== undefined) this.#hasFieldTtls = true;
    this.#lastHash = hash;
  }

  /**
   * Writes the members in memory to the file. Returns false if the temporary directory takes no more; the load then
   * goes on, and only writes some pages again.
   */
  #spill(): boolean {
    const records = new Map(this.#held.entries().map(([name, item]) => [name, encodeItem(item)]));
    try {
      this.#runs.push(writeRun(this.#file, records));
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    }
    this.#held.clear();
    this.#heldBytes = 0;
    return true;
  }

  *#release(last: Entry): Generator<Entry> {
    // The TTLs of fields have a tree of their own, which is in another order.
    const isAppended = (this.#isFirst || this.#isInOrder) && !this.#hasFieldTtls;
    const runs = inRuns(this.#sorted(), isAppended);
    for (let run = runs.next(); !run.done;) {
      const items = run.value;
      run = runs.next();
      const isLast = run.done === true && last.part!.isLast;
      yield { ...last, part: { type: last.part!.type, items, isFirst: this.#isFirst, isLast, isAppended } };
      this.#isFirst = false;
    }
    this.#clear();
  }

  /** Merges the items in memory with those in the file, which are older. */
  *#sorted(): Generator<Item> {
    const names = [...this.#held.keys()].sort();
    let next = 0;
    for (const record of mergeRuns(this.#file, this.#runs)) {
      while (next < names.length && names[next]! < record.name) yield this.#held.get(names[next++]!)!;
      yield decodeItem(readBinary(record.content ?? this.#file.read(record)));
    }
    for (const name of names.slice(next)) yield this.#held.get(name)!;
  }

  #clear(): void {
    this.#held.clear();
    this.#heldBytes = 0;
    this.#runs = [];
    this.#file[Symbol.dispose]();
    this.#file = new ScratchFile(this.room.openScratch);
  }
}

/**
 * Encodes a collection's member for the temporary file: its expiry time and its strings, each preceded by its length.
 */
function encodeItem({ words, expiresMs }: Item): string {
  return [`${expiresMs ?? ""}`, ...words].map((word) => encodeUint(word.length, LENGTH_BYTES) + word).join(
    "",
  );
}

function decodeItem(text: string): Item {
  const words: string[] = [];
  for (let at = 0; at < text.length;) {
    const end = at + LENGTH_BYTES + decodeUint(text, at, LENGTH_BYTES);
    words.push(text.slice(at + LENGTH_BYTES, end));
    at = end;
  }
  const expiry = words.shift();
  return { section: "members", words, expiresMs: expiry === "" ? undefined : Number(expiry) };
}
