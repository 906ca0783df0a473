/** Compares two sets of keys that do not fit in memory: each key is reduced to a fingerprint, and those are sorted on disk. */

import type { Item, Part } from "./collections/parts.ts";
import type { Entry } from "./entry.ts";
import { mergeRuns, writeRun } from "./runs.ts";
import type { Extent, ScratchFile } from "./scratch_file.ts";
import { parseDouble } from "../keyspace/redis/numbers.ts";
import { type RowName, rowName } from "../keyspace/rows.ts";
import { readBinary } from "../platform/bytes.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { newSha256 } from "../platform/sha256.ts";

const RUN_BYTES = 16 << 20;
const ENTRY_BYTES = 200;
/** A string up to this length is its own digest. */
const SHORT_BYTES = 63;
/** In the words of a pending entry. A server reports only the time since. */
const DELIVERY_TIME = 3;

export interface Fingerprint {
  readonly type: string;
  /** The bytes of a string, or the members or entries of a collection. */
  readonly size: number;
  readonly digest: string;
  readonly expiresMs: number | undefined;
  /** Why its content is unknown. */
  readonly obstacle?: string | undefined;
}

/** The keys of one side. Of a repeated key, the last one counts. */
export class Fingerprints {
  readonly #runs: Extent[] = [];
  #unwritten = new Map<RowName, string>();
  #bytes = 0;
  /** Of the collection that is being added. The sum of the items' hashes does not depend on their order. */
  #open = { size: 0, sum: 0n };

  constructor(private readonly file: ScratchFile) {}

  add({ space = 0, key, value, part, expiresMs }: Entry, obstacle?: string): void {
    if (part !== undefined) this.#addItems(part);
    if (part?.isLast === false && obstacle === undefined) return;
    const content = part === undefined
      ? {
        type: "string",
        size: value.length,
        digest: value.length <= SHORT_BYTES ? readBinary(value) : sha256(value),
      }
      : { type: part.type, size: this.#open.size, digest: this.#open.sum.toString(16) };
    const print: Fingerprint = {
      ...content,
      expiresMs,
      obstacle: obstacle && encodeURIComponent(obstacle.toWellFormed()),
    };
    // A key of Redis may be too long for a run. No key of kv is as long as what is left of it.
    this.#unwritten.set(
      rowName(space, readBinary(key.subarray(0, KEY_BYTES_MAX + 1))),
      JSON.stringify(print),
    );
    if ((this.#bytes += key.length + ENTRY_BYTES) >= RUN_BYTES) this.#flush();
  }

  /** Yields each key of either side once, sorted, with its fingerprints here and there. */
  *beside(other: Fingerprints): Generator<[RowName, Fingerprint | undefined, Fingerprint | undefined]> {
    const others = other.#sorted();
    let next = others.next().value;
    for (const { name, print } of this.#sorted()) {
      for (; next !== undefined && next.name < name; next = others.next().value) {
        yield [next.name, undefined, next.print];
      }
      yield [name, print, next?.name === name ? next.print : undefined];
      if (next?.name === name) next = others.next().value;
    }
    for (; next !== undefined; next = others.next().value) yield [next.name, undefined, next.print];
  }

  #addItems({ type, items, isFirst }: Part): void {
    const open = this.#open = isFirst ? { size: 0, sum: 0n } : this.#open;
    for (const item of items) {
      open.sum += BigInt(`0x${sha256(JSON.stringify([item.section, comparable(type, item, open.size)]))}`);
      if (item.section === "members" || item.section === "entries") open.size++;
    }
  }

  #flush(): void {
    if (this.#unwritten.size > 0) this.#runs.push(writeRun(this.file, this.#unwritten));
    [this.#unwritten, this.#bytes] = [new Map(), 0];
  }

  *#sorted(): Generator<{ readonly name: RowName; readonly print: Fingerprint }, undefined> {
    this.#flush();
    for (const record of mergeRuns(this.file, this.#runs)) {
      const print: Fingerprint = JSON.parse(readBinary(record.content ?? this.file.read(record)));
      yield {
        name: record.name,
        print: { ...print, obstacle: print.obstacle && decodeURIComponent(print.obstacle) },
      };
    }
  }
}

/** Servers print equal scores differently, and those before Redis 7 report no deleted ID. */
function comparable(type: Part["type"], { section, words }: Item, rank: number): readonly string[] {
  if (type === "list") return [`${rank}`, ...words];
  if (type === "zset") return [words[0]!, `${parseDouble(words[1]!)}`];
  if (section === "state") return words.map((word) => word || "0-0");
  return section === "pending" ? words.with(DELIVERY_TIME, "") : words;
}

function sha256(data: string | Uint8Array): string {
  return newSha256().update(data).digest("hex");
}
