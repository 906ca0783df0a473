/** Compares two sets of keys that do not fit in memory: each key is reduced to a fingerprint, and those are sorted on disk. */

import { MODULE_TYPES } from "../keyspace/modules/types.ts";
import { type Item, type Part, SECTIONS } from "../keyspace/transit/parts.ts";
import { type Entry, NO_VALUE, SkippedKeyFilter } from "./entry.ts";
import type { SourceKey } from "./source.ts";
import { RecordSorter } from "./runs.ts";
import type { ScratchFile } from "./scratch_file.ts";
import { parseDouble } from "../keyspace/protocol/numbers.ts";
import { encodeSketch, isSketch, mergeSketch, REGISTERS } from "../keyspace/redis/strings/sketch.ts";
import { isModuleTypeName, type RowName, rowName } from "../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { newSha256 } from "../platform/sha256.ts";
import { known } from "../platform/assert.ts";
import { DocumentDigest } from "./slices/document_digest.ts";
import { DOCUMENT, sliceIn } from "../keyspace/transit/slices.ts";

const RUN_BYTES = 4 << 20;
const DIGEST_CHARS = 64;
/** A content up to this length is its own digest, which is cheaper to sort than to hash. */
const SHORT_BYTES = 200;
/**
 * The index of the delivery time among the strings that describe a stream's pending entry. That time is not compared,
 * since a server reports only the idle time.
 */
const DELIVERY_TIME = 3;
/** The items of a collection up to this size are hashed together, and those of a larger one each by itself. */
const JOINED_BYTES = 16 << 10;

export interface Fingerprint {
  readonly type: string;
  /** The length of a string in bytes, or the number of members or entries of a collection. */
  readonly size: number;
  readonly digest: string;
  readonly expiresMs: number | undefined;
  /** When the last field expires, if the key is a hash whose fields all have TTLs. */
  readonly emptyMs?: number | undefined;
  /** A stream's `entries-added` and `max-deleted-entry-id`. Redis before 7 has no such counters. */
  readonly counters?: string | undefined;
  /** A digest of the `entries-read` of a stream's groups. */
  readonly reads?: string | undefined;
  /** Why the key's content is unknown, if it is. */
  readonly obstacle?: string | undefined;
}

/** The fingerprints of one side's keys, sorted on disk. If a key is added repeatedly, the last one counts. */
export class Fingerprints {
  readonly #sorter: RecordSorter;
  /** The running totals of the collection that is being added. */
  #open = new Totals();
  #sliced: SlicedDigest | undefined;
  readonly #unreadable = new SkippedKeyFilter();
  #fields: Fingerprints | undefined;

  constructor(private readonly file: ScratchFile) {
    this.#sorter = new RecordSorter(file, RUN_BYTES);
  }

  /**
   * The separate fingerprints of the hash fields that have a TTL. Such fields expire one by one, so each is compared
   * like a key, and is not part of its hash's digest.
   */
  get fields(): Fingerprints {
    return this.#fields ??= new Fingerprints(this.file);
  }

  add({ space = 0, key, value, part, expiresMs }: Entry, obstacle?: string): void {
    // A key of Redis may have megabytes. No key of kv is as long as what is left of it.
    const name = rowName(space, readBinary(key, 0, Math.min(key.length, KEY_BYTES_MAX + 1)));
    if (part?.type === "string" || part?.type === DOCUMENT) {
      return this.#addSlice(name, part, expiresMs, obstacle);
    }
    if (part !== undefined) this.#addItems(name, part);
    if (part?.isLast === false && obstacle === undefined) return;
    if (part !== undefined) return this.#keep(name, this.#open.fingerprint(part.type, expiresMs, obstacle));
    if (isSketch(value)) value = plainSketch(value);
    if (value.length <= SHORT_BYTES && (expiresMs ?? obstacle) === undefined) {
      return this.#sorter.add(name, plainStart(value.length), value);
    }
    const digest = value.length <= SHORT_BYTES ? `=${readBinary(value)}` : sha256(value);
    this.#keep(name, { type: "string", size: value.length, digest, expiresMs, obstacle });
  }

  /** Adds what a source has yielded, as a key of this database. The parts behind an obstacle do not count. */
  addFound(found: SourceKey, space: number): void {
    const { key, value = NO_VALUE, part, expiresMs, obstacle } = found;
    if (!this.#unreadable.isOpenFor(found)) return;
    if (obstacle !== undefined) this.#unreadable.drop();
    this.add({ space, key, value, part, expiresMs }, obstacle);
  }

  #keep(name: string, print: Fingerprint): void {
    this.#sorter.add(name, encodeFingerprint(print));
  }

  /** Yields each key of either side once, sorted, with its fingerprints here and there. */
  *beside(other: Fingerprints): Generator<[RowName, Fingerprint | undefined, Fingerprint | undefined]> {
    const others = other.#sorter.entries();
    let next = others.next().value;
    for (const [name, bytes] of this.#sorter.entries()) {
      for (; next !== undefined && next[0] < name; next = others.next().value) {
        yield [next[0], undefined, decodeFingerprint(next[1])];
      }
      const print = decodeFingerprint(bytes);
      if (next?.[0] !== name) yield [name, print, undefined];
      else {
        yield [name, print, areEqual(bytes, next[1]) ? print : decodeFingerprint(next[1])];
        next = others.next().value;
      }
    }
    for (; next !== undefined; next = others.next().value) {
      yield [next[0], undefined, decodeFingerprint(next[1])];
    }
  }

  /** Adds a slice of a string or document. A string gets the same fingerprint as if it had come whole. */
  #addSlice(name: RowName, part: Part, expiresMs: number | undefined, obstacle: string | undefined): void {
    const { type, stringBytes: size = 1 } = part;
    if (part.isFirst) this.#sliced = type === DOCUMENT ? new DocumentDigest() : stringDigest();
    const sliced = known(this.#sliced, "the first slice of a value");
    sliced.add(sliceIn(part));
    if (obstacle !== undefined) this.#keep(name, { type, size, digest: "", expiresMs, obstacle });
    else if (part.isLast) {
      const digest = sliced.end();
      this.#keep(name, {
        type,
        size,
        digest: digest.length <= SHORT_BYTES ? digest : sha256(digest),
        expiresMs,
      });
    }
  }

  #addItems(name: RowName, { type, items, isFirst }: Part): void {
    const open = this.#open = isFirst ? new Totals() : this.#open;
    for (const item of items) {
      const { words, expiresMs } = item;
      // Only files list producers, and not every Redis has a window.
      if (item.section === "producers" || item.section === "window") continue;
      open.emptyMs = Math.max(open.emptyMs, expiresMs ?? Infinity);
      if (expiresMs !== undefined) {
        const print = { type: "field", size: words[1]!.length, digest: sha256(words[1]!), expiresMs };
        this.fields.#keep(name + sha256(words[0]!), print);
      } else open.add(SECTIONS.indexOf(item.section) + textOf(comparable(type, item, open.size)));
      if (item.section === "groups") open.reads += hashOf(textOf(words));
      if (item.section === "state" && words[2]) open.counters = words.slice(1).join(" and ");
      if (item.section === "members" || item.section === "entries") open.size++;
    }
  }
}

/** The digest of a value that comes in slices. */
type SlicedDigest = Pick<DocumentDigest, "add" | "end">;

function stringDigest(): SlicedDigest {
  const hash = newSha256();
  return { add: (slice) => void hash.update(bytesFromBinary(slice)), end: () => hash.digest("hex") };
}

/** What a fingerprint needs of a collection's items. The digest depends neither on their order nor on their parts. */
class Totals {
  size = 0;
  emptyMs = 0;
  counters = "";
  reads = 0n;
  #bytes = 0;
  /** The texts of all items, or none once they exceed `JOINED_BYTES`. Then `#sum` is the sum of their hashes. */
  readonly #texts: string[] = [];
  #sum = 0n;

  add(text: string): void {
    this.#texts.push(text);
    this.#bytes += text.length;
    if (this.#bytes > JOINED_BYTES) { for (const each of this.#texts.splice(0)) this.#sum += hashOf(each); }
  }

  fingerprint(type: string, expiresMs: number | undefined, obstacle: string | undefined): Fingerprint {
    const counters = this.counters || undefined;
    const reads = counters && this.reads.toString(16);
    const emptyMs = this.emptyMs < Infinity ? this.emptyMs : undefined;
    return { type, size: this.size, digest: this.#digest(), expiresMs, obstacle, emptyMs, counters, reads };
  }

  #digest(): string {
    if (this.#bytes > JOINED_BYTES) return this.#sum.toString(16);
    const joined = this.#texts.sort().join(";");
    return joined.length <= SHORT_BYTES ? `=${joined}` : sha256(joined);
  }
}

/** Encodes a fingerprint as a binary string of four lines: its type, size, rare properties if any, and digest. */
function encodeFingerprint(print: Fingerprint): string {
  const { type, size, digest, expiresMs, emptyMs, counters, reads } = print;
  const obstacle = print.obstacle && encodeURIComponent(print.obstacle.toWellFormed());
  const isPlain = (expiresMs ?? emptyMs ?? counters ?? obstacle) === undefined;
  const rare = isPlain ? "" : JSON.stringify({ expiresMs, emptyMs, counters, reads, obstacle });
  return [type, size, rare, digest].join("\n");
}

function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return at === a.length && at === b.length;
}

/** The results of {@link plainStart}, by size. */
const plainStarts = new Array<Uint8Array | undefined>(SHORT_BYTES + 1);

/** Returns what precedes the value in the encoded fingerprint of a short string without a TTL. */
function plainStart(size: number): Uint8Array {
  return plainStarts[size] ??= bytesFromBinary(
    encodeFingerprint({ type: "string", size, digest: "=", expiresMs: undefined }),
  );
}

function decodeFingerprint(bytes: Uint8Array): Fingerprint {
  const text = readBinary(bytes);
  const sizeAt = text.indexOf("\n") + 1;
  const rareAt = text.indexOf("\n", sizeAt) + 1;
  const digestAt = text.indexOf("\n", rareAt) + 1;
  const type = text.slice(0, sizeAt - 1);
  const size = Number(text.slice(sizeAt, rareAt - 1));
  const print = { type, size, digest: text.slice(digestAt), expiresMs: undefined };
  if (digestAt === rareAt + 1) return print;
  const rare: Partial<Fingerprint> = JSON.parse(text.slice(rareAt, digestAt));
  return { ...print, ...rare, obstacle: rare.obstacle && decodeURIComponent(rare.obstacle) };
}

/** Returns the row name of a hash, given the name under which {@link Fingerprints.fields} has one of its fields. */
export function keyOfField(name: string): RowName {
  return name.slice(0, -DIGEST_CHARS);
}

/**
 * Normalizes the strings of a collection's member for comparison between servers, which print equal scores differently.
 * It leaves out a stream's counters, which are compared separately.
 */
function comparable(type: Part["type"], { section, words }: Item, rank: number): readonly string[] {
  if (isModuleTypeName(type)) return MODULE_TYPES[type].comparable(words);
  if (type === "list") return [`${rank}`, ...words];
  if (type === "zset") return [words[0]!, `${parseDouble(words[1]!)}`];
  if (section === "state") return words.slice(0, 1);
  if (section === "groups") return words.slice(0, 2);
  return section === "pending" ? words.with(DELIVERY_TIME, "") : words;
}

/** Re-encodes a HyperLogLog for comparison. Equal ones may differ in their encodings and cached counts. */
function plainSketch(sketch: Uint8Array): Uint8Array {
  const registers = new Uint8Array(REGISTERS);
  return mergeSketch(registers, sketch) ? encodeSketch(registers) : sketch;
}

/** Joins words so that no other words give the same text. */
function textOf(words: readonly string[]): string {
  let text = "";
  for (const word of words) text += ` ${word.length}:${word}`;
  return text;
}

function hashOf(text: string): bigint {
  return BigInt(`0x${sha256(text)}`);
}

function sha256(data: string | Uint8Array): string {
  return newSha256().update(data).digest("hex");
}
