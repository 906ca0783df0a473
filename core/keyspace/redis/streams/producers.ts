/**
 * What XADD IDMP remembers to find duplicates. A _producer_ gives each of its messages an _idempotent ID_, here `iid`. The
 * stream remembers a producer's latest ones, for a time that counts from the ID of the entry.
 *
 * They are in the stream's index, behind all groups. Each key begins with the highest number.
 *
 *     key                                   value
 *     "c"                                   the window's seconds and count, messages added, duplicates
 *     "i", producer number, iid             entry ID, message number
 *     "o", producer number, message number  iid
 *     "p", producer name                    producer number, nothing
 *     "t", entry ID, message number         producer name, iid
 *
 * Nothing runs when a message expires. It no longer counts, and later messages delete it.
 */

import { littleEndian } from "../../../rdb/output.ts";
import type { Context } from "../../context.ts";
import type { Steps } from "../../steps.ts";
import type { Entry } from "../../tree/page.ts";
import type { Window } from "../../serial/window.ts";
import type { Args } from "../../protocol/args.ts";
import { TYPE_DEFAULTS } from "../type_defaults.ts";
import { xxh128 } from "../xxh3.ts";
import { prefixOf } from "./group.ts";
import { type Id, idFrom } from "./ids.ts";
import type { Stream } from "./stream.ts";
import { damaged, decodeWords, encodeWords, storedId, storedNumber } from "./words.ts";

export interface Message {
  readonly producer: string;
  readonly iid: string;
  /** The ID of the message's entry, which may have been deleted. */
  readonly id: Id;
}

const PREFIX = prefixOf(2 ** 48 - 1);
/** The most expired messages that XADD IDMP deletes from a stream's deduplication records when it adds a new one. */
const SWEPT_MAX = 4;

/**
 * The messages that a stream remembers to find duplicates. Its methods change the stream's index, and the caller saves
 * the stream.
 */
export class Producers {
  window: Window;
  /**
   * The number of messages that were ever added. `duplicates` counts those that were not added because they were
   * duplicates.
   */
  added = 0;
  duplicates = 0;
  /** Whether the stream has ever used deduplication (XADD IDMP), or has had its limits set by XCFGSET. */
  readonly areUsed: boolean;

  /** Opens the stream's messages. A stream that has no window yet gets that of `defaults`. */
  constructor(private readonly stream: Stream, defaults = TYPE_DEFAULTS) {
    this.window = { seconds: defaults.idmpSeconds, count: defaults.idmpCount };
    const value = stream.index.get(`${PREFIX}c`);
    this.areUsed = value !== undefined;
    if (value === undefined) return;
    const [seconds = 0, count = 0, added = 0, duplicates = 0] = decodeWords(value).map(storedNumber);
    this.window = { seconds, count };
    this.added = added;
    this.duplicates = duplicates;
  }

  /** The ID of the message's entry, unless the message is unknown or has expired. */
  find(producer: string, iid: string): Id | undefined {
    const id = this.#stored(this.#prefixOf(producer), iid)?.id;
    return id !== undefined && id >= this.#oldestId() ? id : undefined;
  }

  /**
   * Throws unless the stream can remember a message of XADD IDMP: the producer's ID and the idempotent ID must not be
   * too long.
   */
  check(producer: string, iid: string): void {
    this.stream.checkName("the producer's ID", producer);
    this.stream.checkName("the idempotent ID", iid);
  }

  /** Remembers a message of XADD IDMP. It replaces any of the same producer with the same idempotent ID (`iid`). */
  add({ producer, iid, id }: Message): void {
    const { stream, stream: { index } } = this;
    const expired = this.#messages(`${PREFIX}t`, `${PREFIX}t${this.#oldestId()}`).take(SWEPT_MAX).toArray();
    for (const each of [...expired, { producer, iid }]) this.#delete(each.producer, each.iid);
    let own = this.#prefixOf(producer);
    if (own === undefined) {
      index.set(`${PREFIX}p${producer}`, encodeWords([++stream.lastNumber, ""]));
      own = prefixOf(stream.lastNumber);
    }
    const number = ++stream.lastNumber;
    index.set(`${PREFIX}i${own}${iid}`, encodeWords([id, number]));
    index.set(`${PREFIX}o${own}${prefixOf(number)}`, iid);
    index.set(`${PREFIX}t${id}${prefixOf(number)}`, encodeWords([producer, iid]));
    const [from, to] = this.#ranksOf(own);
    if (to - from > this.window.count) this.#delete(producer, index.at(from)!.value);
    this.added++;
    this.store();
  }

  /**
   * Sets for how long and how many messages are remembered for deduplication, as XCFGSET does, and forgets all
   * messages.
   */
  setWindow(window: Window): void {
    const { index } = this.stream;
    index.deleteRange(index.rankOf(PREFIX), index.count);
    this.window = window;
    this.store();
  }

  /** Stores the limits of deduplication in the stream, with the counts of added messages and of duplicates. */
  store(): void {
    const { window: { seconds, count }, added, duplicates } = this;
    this.stream.index.set(`${PREFIX}c`, encodeWords([seconds, count, added, duplicates]));
  }

  /** Yields the messages that have not expired, ordered by their entries' IDs. The stream must not change meanwhile. */
  messages(): IteratorObject<Message> {
    return this.#messages(`${PREFIX}t${this.#oldestId()}`, `${PREFIX}u`);
  }

  /** Counts the messages that have not expired, and their producers. */
  *count(): Steps<{ producers: number; messages: number }> {
    const { index } = this.stream;
    let producers = 0;
    for (const { key } of index.ascending(index.rankOf(`${PREFIX}p`), index.rankOf(`${PREFIX}q`))) {
      const producer = key.slice(PREFIX.length + 1);
      const newest = index.at(this.#ranksOf(this.#prefixOf(producer)!)[1] - 1);
      if (this.find(producer, newest?.value ?? damaged("a producer has no message")) !== undefined) {
        producers++;
      }
      yield;
    }
    return { producers, messages: index.count - index.rankOf(`${PREFIX}t${this.#oldestId()}`) };
  }

  /** Returns the lowest entry ID whose message has not expired. */
  #oldestId(): Id {
    return idFrom(BigInt(Math.max(0, this.stream.nowMs - 1000 * this.window.seconds + 1)), 0n);
  }

  #messages(fromKey: string, beforeKey: string): IteratorObject<Message> {
    const { index } = this.stream;
    return index.ascending(index.rankOf(fromKey), index.rankOf(beforeKey)).map((entry) => messageIn(entry)!);
  }

  /** Forgets a message, and its producer too if that has no other. */
  #delete(producer: string, iid: string): void {
    const { index } = this.stream;
    const own = this.#prefixOf(producer);
    const stored = this.#stored(own, iid);
    if (own === undefined || stored === undefined) return;
    index.delete(`${PREFIX}i${own}${iid}`);
    index.delete(`${PREFIX}o${own}${prefixOf(stored.number)}`);
    index.delete(`${PREFIX}t${stored.id}${prefixOf(stored.number)}`);
    const [from, to] = this.#ranksOf(own);
    if (from === to) index.delete(`${PREFIX}p${producer}`);
  }

  /** Returns the producer's number as it appears in keys of the index, or undefined if the producer is unknown. */
  #prefixOf(producer: string): string | undefined {
    const value = this.stream.index.get(`${PREFIX}p${producer}`);
    return value === undefined ? undefined : prefixOf(storedNumber(decodeWords(value)[0]));
  }

  #stored(own: string | undefined, iid: string): { readonly id: Id; readonly number: number } | undefined {
    const value = own === undefined ? undefined : this.stream.index.get(`${PREFIX}i${own}${iid}`);
    if (value === undefined) return undefined;
    const [id, number] = decodeWords(value);
    return { id: storedId(id), number: storedNumber(number) };
  }

  /**
   * Returns the range of ranks of the tree entries that list one producer's messages in order. `own` is the producer's
   * encoded number.
   */
  #ranksOf(own: string): [from: number, to: number] {
    const { index } = this.stream;
    return [index.rankOf(`${PREFIX}o${own}`), index.rankOf(`${PREFIX}o${own}${PREFIX}`)];
  }
}

/** Returns the message in an entry of a stream's index, or undefined unless that is a "t" entry of the producers. */
export function messageIn({ key, value }: Entry): Message | undefined {
  if (!key.startsWith(`${PREFIX}t`)) return undefined;
  const [producer = "", iid = ""] = decodeWords(value);
  return { producer, iid, id: storedId(key.slice(PREFIX.length + 1, -PREFIX.length)) };
}

/**
 * The iid of IDMPAUTO: a hash of an entry's fields and values, whatever the order of the pairs. It equals that of Redis, so
 * that a message which is sent again after a move to kv is still a duplicate.
 */
export function iidOf(context: Context, fields: Args): string {
  const sums = { low: 0n, high: 0n };
  let xor = 0n;
  for (let i = 0; i < fields.length; i += 2) {
    const hash = xxh128(context, [fields[i]!, littleEndian(fields[i]!.length, 8), fields[i + 1]!]);
    sums.low += hash;
    sums.high += hash >> 64n;
    xor ^= hash;
  }
  const mixed = (sum: bigint, half: bigint) =>
    littleEndian(BigInt.asUintN(64, sum ^ (half << 1n | half >> 63n)), 8);
  return mixed(sums.low, xor >> 64n) + mixed(sums.high, BigInt.asUintN(64, xor));
}
