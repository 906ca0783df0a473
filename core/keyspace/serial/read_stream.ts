/** Reads a stream in an RDB file. There the entries precede the groups, so they are passed over first, and read last. */

import { type Item, wordOf } from "../transit/parts.ts";
import { windowItems } from "./window.ts";
import { damaged, EntryFlag, UNKNOWN_COUNT, ValueType } from "../../rdb/format.ts";
import { Input } from "../../rdb/input.ts";
import { listpack } from "../../rdb/packed.ts";

/** A stream ID as one number: the milliseconds in the high 64 bits, and the sequence number in the low ones. */
type Id = bigint;

const ID_BYTES = 16;
/** The fuel for a word of an entry, and for a record of a group or a producer. */
const FUEL = { word: 0.3, record: 2 };

/** When a consumer of a group was last seen and last active, in Unix time. */
export interface ConsumerTimes {
  readonly group: string;
  readonly name: string;
  readonly seenMs: number;
  /** When the consumer was last active, or -1 if it never was. */
  readonly activeMs: number;
}

/** What a caller may learn of a stream beside its items. */
export interface StreamObserver {
  /** A list to which the reader adds the times of the consumers. */
  readonly consumers?: ConsumerTimes[];
  /** Is told the fuel of the decoding. An entry or a group may be very large, and is read without a yield. */
  readonly spend?: (fuel: number) => void;
}

/**
 * Yields the items of a stream in an RDB file. It keeps in memory one node of entries, and the groups with their
 * pending entries.
 */
export function* readStream(
  input: Input,
  type: number,
  observer: StreamObserver,
): Generator<Item> {
  const entriesAt = input.position;
  for (let strings = 2 * input.length(); strings > 0; strings--) input.string();
  const length = input.length();
  const lastId = readId(input);
  const hasCounters = type >= ValueType.StreamWithCounters;
  const [_firstId, maxDeletedId, added] = hasCounters
    ? [readId(input), readId(input), input.length()]
    : [0n, 0n, length];
  const estimateRead = (id: Id) => {
    if (length === 0 || id === lastId) return BigInt(length);
    const firstId = id < lastId ? firstIdAt(input, entriesAt, observer) : undefined;
    return firstId === undefined || id > firstId ? UNKNOWN_COUNT : BigInt(id === firstId);
  };
  const groups: Item[][] = [];
  for (let left = input.length(); left > 0; left--) {
    groups.push(readGroup(input, type, estimateRead, observer));
  }
  if (new Set(groups.map(([group]) => group!.words[0])).size < groups.length) damaged("a group occurs twice");
  const producers = type >= ValueType.StreamWithProducers ? readProducers(input, observer) : [];
  for (const section of ["groups", "consumers", "pending"]) {
    for (const items of groups) yield* items.filter((item) => item.section === section);
  }
  yield* producers;
  const end = input.position;
  input.position = entriesAt;
  let found = 0;
  let highest = 0n;
  for (const { id, words } of readEntries(input, observer)) {
    if (id <= highest) damaged("the IDs of a stream do not ascend");
    found = found + 1;
    highest = id;
    yield { section: "entries", words: [textOf(id), ...words] };
  }
  if (found !== length || added < length || lastId < highest || lastId < maxDeletedId) {
    damaged("the entries of a stream contradict its counters");
  }
  input.position = end;
  yield {
    section: "state",
    words: [textOf(lastId), wordOf(added), hasCounters ? textOf(maxDeletedId) : ""],
  };
}

function* readEntries(
  input: Input,
  observer: StreamObserver,
): Generator<{ id: Id; words: string[] }, undefined> {
  for (let nodes = input.length(); nodes > 0; nodes--) {
    yield* readNode(rawId(Input.of(input.string())), input.string(), observer);
  }
}

/** Returns the ID of the stream's first entry, and leaves the input's position where it was. */
function firstIdAt(input: Input, entriesAt: number, observer: StreamObserver): Id | undefined {
  const { position } = input;
  input.position = entriesAt;
  const id = readEntries(input, observer).next().value?.id;
  input.position = position;
  return id;
}

/**
 * Yields the entries of one node of a stream. A node begins with two counts and the fields that its entries may share.
 * Their IDs are offsets from `base`.
 */
function* readNode(
  base: Id,
  bytes: Uint8Array,
  observer: StreamObserver,
): Generator<{ id: Id; words: string[] }> {
  const words = listpack(bytes);
  const word = () => {
    observer.spend?.(FUEL.word);
    return words.next().value ?? damaged("a node of a stream ends early");
  };
  const integer = () =>
    BigInt(/^-?\d{1,19}$/.exec(word())?.[0] ?? damaged("a node of a stream lacks a number"));
  const some = (count: bigint) => {
    const found: string[] = [];
    while (found.length < count) found.push(word());
    return found;
  };
  const entries = integer() + integer();
  const shared = some(integer());
  const _zero = word();
  for (let left = entries; left > 0n; left--) {
    const flags = Number(integer());
    const id = BigInt.asUintN(64, (base >> 64n) + integer()) << 64n | BigInt.asUintN(64, base + integer());
    const own = flags & EntryFlag.SameFields
      ? shared.flatMap((field) => [field, word()])
      : some(2n * integer());
    const _wordsOfEntry = word();
    if (own.length === 0) damaged("an entry of a stream has no fields");
    if (!(flags & EntryFlag.Deleted)) yield { id, words: own };
  }
  if (!words.next().done) damaged("a node of a stream has more entries than it counts");
}

/**
 * Reads a consumer group, and returns its own item followed by those of its consumers and pending entries.
 * @param estimateRead estimates how many entries the group has read, which files from before Redis 7 do not say
 */
function readGroup(
  input: Input,
  type: number,
  estimateRead: (lastId: Id) => bigint,
  observer: StreamObserver,
): Item[] {
  observer.spend?.(FUEL.record);
  const name = input.word();
  const lastId = readId(input);
  const read = type >= ValueType.StreamWithCounters ? input.uint64() : estimateRead(lastId);
  const items: Item[] = [{
    section: "groups",
    words: [name, textOf(lastId), read === UNKNOWN_COUNT ? "" : wordOf(Number(read))],
  }];
  const pending = new Map<string, { readonly atMs: number; readonly deliveries: number }>();
  for (let left = input.length(); left > 0; left--) {
    observer.spend?.(FUEL.record);
    pending.set(textOf(rawId(input)), { atMs: input.unsigned(8), deliveries: input.length() });
  }
  const readIds = () => {
    const ids: string[] = [];
    for (let left = input.length(); left > 0; left--) {
      observer.spend?.(FUEL.record);
      ids.push(textOf(rawId(input)));
    }
    return ids;
  };
  const consumers = new Map<string, string>();
  for (let left = input.length(); left > 0; left--) {
    observer.spend?.(FUEL.record);
    const consumer = input.word();
    const seenMs = readTime(input);
    const activeMs = type >= ValueType.StreamWithActiveTimes ? readTime(input) : seenMs;
    observer.consumers?.push({ group: name, name: consumer, seenMs, activeMs });
    items.push({ section: "consumers", words: [name, consumer] });
    for (const id of readIds()) consumers.set(id, consumer);
  }
  const released = new Set(type >= ValueType.StreamWithReleases ? readIds() : []);
  for (const [id, { atMs, deliveries }] of pending) {
    if (released.has(id)) continue;
    const consumer = consumers.get(id) ?? damaged("a pending entry has no consumer");
    items.push({ section: "pending", words: [name, consumer, id, wordOf(atMs), wordOf(deliveries)] });
  }
  for (const id of released) {
    const { deliveries } = pending.get(id) ?? damaged("a released entry is not pending");
    items.push({ section: "pending", words: [name, "", id, "0", wordOf(deliveries)], isReleased: true });
  }
  return items;
}

function readProducers(input: Input, observer: StreamObserver): Item[] {
  const items = windowItems({ seconds: input.length(), count: input.length() });
  for (let producers = input.length(); producers > 0; producers--) {
    const producer = input.word();
    for (let ids = input.length(); ids > 0; ids--) {
      observer.spend?.(FUEL.record);
      items.push({ section: "producers", words: [producer, input.word(), textOf(readId(input))] });
    }
  }
  const _added = input.length();
  const _duplicates = input.length();
  return items;
}

function readTime(input: Input): number {
  return Math.min(Number(input.view(8).getBigInt64(0, true)), Number.MAX_SAFE_INTEGER);
}

function readId(input: Input): Id {
  return input.uint64() << 64n | input.uint64();
}

function rawId(input: Input): Id {
  const view = input.view(ID_BYTES);
  return view.getBigUint64(0) << 64n | view.getBigUint64(8);
}

function textOf(id: Id): string {
  return `${id >> 64n}-${BigInt.asUintN(64, id)}`;
}
