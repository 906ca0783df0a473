/**
 * The consumer groups of a stream, in its index. Groups and consumers get numbers of 6 bytes that are never used twice, so
 * all of a group is one range of the index, and every count is a difference of two ranks.
 *
 *     key                                        value
 *     0, group name                              number, last delivered ID, entries read (-1: unknown), "t" if it has those
 *     group number, "c", consumer name           number, time last seen, and if it differs: time last active, nothing
 *     group number, "o", consumer number, ID     nothing: the pending entry belongs to this consumer
 *     group number, "p", ID                      consumer number, consumer name, time of delivery, deliveries;
 *                                                and if the group has "t" entries: their number, nothing
 *     group number, "t", time, number            ID: the pending entries in the order in which they can be claimed
 *
 * A group gets its "t" entries with its first XNACK or XREADGROUP CLAIM, so other groups do not pay for them. Their time is
 * that of the delivery plus 1, or 0 for a released entry.
 */

import { collected, type Steps } from "../../steps.ts";
import { decodeUint, encodeUint, type Entry } from "../../tree/page.ts";
import { INT64_MAX } from "../../protocol/numbers.ts";
import { CommandError } from "../../protocol/reply.ts";
import { type Id, ID_BYTES, ID_MAX, ID_MIN } from "./ids.ts";
import { keysIn, type Stream } from "./stream.ts";
import { damaged, decodeWords, encodeWords, storedId, storedInteger, storedNumber } from "./words.ts";

const NUMBER_BYTES = 6;
/** Encodes the number of a group, consumer or producer in fixed width, for use in keys of the stream's second tree. */
export const prefixOf = (number: number) => encodeUint(number, NUMBER_BYTES);
const GROUPS = prefixOf(0);

export interface Consumer {
  readonly number: number;
  readonly name: string;
}

export interface TimedConsumer extends Consumer {
  /** When the consumer last asked for entries, in Unix time. */
  readonly seenMs: number;
  /** When the consumer last got entries that became pending, or {@link NEVER}. */
  readonly activeMs: number;
}

/** The consumer of the pending entries that XNACK has released. Their time of delivery is 0. */
export const NOBODY: Consumer = { number: 0, name: "" };

export const NEVER = -1;
/**
 * The least interval between stored updates of a consumer's `seenMs` by reads that find nothing, however fast it polls.
 */
const SEEN_STEP_MS = 1000;

/** An entry that has been delivered and not acknowledged. The entry itself may have been deleted since. */
export interface Pending {
  readonly id: Id;
  readonly consumer: Consumer;
  readonly deliveredMs: number;
  readonly deliveries: bigint;
}

/** Whether XNACK has given the entry back, so that any claim may take it. */
export function isReleased({ consumer }: Pending): boolean {
  return consumer.number === NOBODY.number;
}

/**
 * Returns the time since the entry was delivered. It is at least 0, although the delivering node's clock may have been
 * ahead.
 */
export function idleMs({ nowMs }: Stream, { deliveredMs }: Pending): number {
  return Math.max(0, nowMs - deliveredMs);
}

/**
 * Returns the time until the entry has been idle for `idleMsMin` and can be claimed. It is 0 or less if it can be now.
 */
export function dueInMs(stream: Stream, pending: Pending, idleMsMin: number): number {
  return isReleased(pending) ? 0 : idleMsMin - idleMs(stream, pending);
}

/**
 * Returns a pending entry's delivery count after one more delivery. The highest 64-bit count stays as it is, since
 * XNACK FATAL sets it to mark an entry as failed for good.
 */
export function oneMore(deliveries: bigint): bigint {
  return deliveries < INT64_MAX ? deliveries + 1n : deliveries;
}

/**
 * A consumer group of a stream. Its methods change the stream's second tree (`Stream.index`), and the caller saves the
 * stream.
 */
export class Group {
  readonly #prefix: string;

  private constructor(
    readonly stream: Stream,
    readonly name: string,
    readonly number: number,
    /** The last ID delivered. After a change of this or `entriesRead`, call {@link store}. */
    public lastId: Id,
    /** How many of all entries ever added the group has passed; null if that is unknown. */
    public entriesRead: bigint | null,
    /**
     * Whether the group also keeps an index of its pending entries by delivery time: the tree entries with the letter
     * "t".
     */
    public isOrderedByTime = false,
  ) {
    this.#prefix = prefixOf(number);
  }

  static find(stream: Stream, name: string): Group | undefined {
    const value = stream.index.get(GROUPS + name);
    return value === undefined ? undefined : Group.#decode(stream, name, value);
  }

  static count({ index }: Stream): number {
    return index.rankOf(prefixOf(1));
  }

  /** Returns all groups of the stream, in the order of their names. */
  static all(stream: Stream): Group[] {
    const entries = stream.index.ascending(0, Group.count(stream));
    return Array.from(entries, ({ key, value }) => Group.#decode(stream, key.slice(GROUPS.length), value));
  }

  /** Creates a group. The stream must have none of this name. */
  static create(stream: Stream, name: string, lastId: Id, entriesRead: bigint | null): void {
    new Group(stream, name, numberFor(stream, "group", name), lastId, entriesRead).store();
  }

  static #decode(stream: Stream, name: string, value: string): Group {
    const [number, lastId, read, order] = decodeWords(value);
    const entriesRead = read === "-1" ? null : storedInteger(read);
    return new Group(
      stream,
      name,
      storedNumber(number),
      storedId(lastId),
      entriesRead,
      order === "t",
    );
  }

  store(): void {
    const value = encodeWords([
      this.number,
      this.lastId,
      this.entriesRead ?? -1,
      this.isOrderedByTime ? "t" : "",
    ]);
    this.stream.index.set(GROUPS + this.name, value);
  }

  /** Deletes the group with its consumers and pending entries, in O(log n) however many there are. */
  destroy(): void {
    this.stream.index.deleteRange(...this.#ranks(this.#prefix, prefixOf(this.number + 1)));
    this.stream.index.delete(GROUPS + this.name);
  }

  consumer(name: string): TimedConsumer | undefined {
    const value = this.stream.index.get(`${this.#prefix}c${name}`);
    return value === undefined ? undefined : decodeConsumer(name, value);
  }

  get consumerCount(): number {
    const [from, to] = this.#consumerRanks();
    return to - from;
  }

  /** Returns the group's consumers, in the order of their names. */
  consumers(): TimedConsumer[] {
    const entries = this.stream.index.ascending(...this.#consumerRanks());
    return Array.from(entries, ({ key, value }) => decodeConsumer(key.slice(NUMBER_BYTES + 1), value));
  }

  /** Notes that the consumer has been seen now. A new one is created, with its notification. */
  meet(name: string, isActive: boolean): Consumer {
    const { stream } = this;
    const known = this.consumer(name);
    const number = known?.number ?? numberFor(stream, "consumer", name);
    const active = isActive ? [] : [known?.activeMs ?? NEVER, ""];
    stream.index.set(`${this.#prefix}c${name}`, encodeWords([number, stream.nowMs, ...active]));
    if (known === undefined) {
      stream.session.notify("t", "xgroup-createconsumer", stream.session.db, stream.key);
    }
    return { number, name };
  }

  /** Sets when an existing consumer was last seen and last active. */
  setTimes(name: string, seenMs: number, activeMs: number): void {
    const words = [this.consumer(name)!.number, Math.max(0, seenMs), Math.max(NEVER, activeMs), ""];
    this.stream.index.set(`${this.#prefix}c${name}`, encodeWords(words));
  }

  /** Notes that the consumer has asked for entries and got none. Returns whether that has changed the stream. */
  meetIdle(name: string): boolean {
    const { nowMs, session } = this.stream;
    const seenMs = this.consumer(name)?.seenMs ?? -Infinity;
    // A change wakes the other blocked consumers, who must not wake this one in turn.
    if (session.isWoken || nowMs - seenMs < SEEN_STEP_MS) return false;
    this.meet(name, false);
    return true;
  }

  /** Deletes a consumer with its pending entries, and returns their number. */
  *deleteConsumer(consumer: Consumer): Steps<number> {
    const { index } = this.stream;
    const owned = this.#pendingRanks(consumer);
    if (this.isOrderedByTime) {
      const all = yield* collected(this.pendingRange(consumer));
      for (const { id } of all) yield void this.acknowledge(id);
      index.delete(`${this.#prefix}c${consumer.name}`);
      return all.length;
    }
    const ranks: number[] = [];
    for (const entry of index.ascending(...owned)) {
      ranks.push(index.rankOf(this.#pendingKey(idIn(entry))));
      yield;
    }
    // Neighbors go in one step, and from the end, so that the remaining ranks stay true.
    for (let last = ranks.length - 1, first = last; last >= 0; last = --first) {
      while (ranks[first - 1] === ranks[first]! - 1) first--;
      index.deleteRange(ranks[first]!, ranks[last]! + 1);
      yield;
    }
    index.deleteRange(...owned);
    index.delete(`${this.#prefix}c${consumer.name}`);
    return ranks.length;
  }

  pending(id: Id): Pending | undefined {
    const value = this.stream.index.get(this.#pendingKey(id));
    return value === undefined ? undefined : decodePending(id, value);
  }

  /** Counts the pending entries of one consumer, or of the whole group. */
  pendingCount(consumer?: Consumer): number {
    const [from, to] = this.#pendingRanks(consumer);
    return to - from;
  }

  /**
   * Yields the pending entries of one consumer, or of all, from `start` to `end` inclusive. The stream must not change
   * meanwhile.
   */
  *pendingRange(consumer?: Consumer, start: Id = ID_MIN, end: Id = ID_MAX): Generator<Pending, void> {
    for (const entry of this.stream.index.ascending(...this.#pendingRanks(consumer, start, end))) {
      const id = idIn(entry);
      if (consumer === undefined) yield decodePending(id, entry.value);
      else yield this.pending(id) ?? damaged("a consumer has a pending entry that its group lacks");
    }
  }

  /** Yields the IDs of the group's pending entries from `start` to `end`, both included. */
  pendingIds(start: Id, end: Id): Iterable<Id> {
    return keysIn(this.stream.index, ...this.#pendingRanks(undefined, start, end)).map((key) =>
      idIn({ key })
    );
  }

  /**
   * Returns a function that gives the pending ID at an offset from `start`. The stream must not change while it is
   * used.
   */
  pendingIdsFrom(start: Id): (offset: number) => Id | undefined {
    const [from, to] = this.#pendingRanks(undefined, start);
    return (offset) => from + offset < to ? idIn(this.stream.index.at(from + offset)!) : undefined;
  }

  /** The lowest and the highest pending ID. */
  pendingBounds(): readonly [Id, Id] | undefined {
    const { index } = this.stream;
    const [from, to] = this.#pendingRanks(undefined);
    return from === to ? undefined : [idIn(index.at(from)!), idIn(index.at(to - 1)!)];
  }

  /** Adds a pending entry, or takes it from its former consumer. */
  setPending(pending: Pending): void {
    const { id, consumer, deliveredMs, deliveries } = pending;
    const { index } = this.stream;
    const words = [consumer.number, consumer.name, deliveredMs, deliveries];
    if (this.isOrderedByTime) {
      const number = ++this.stream.lastNumber;
      words.push(number, "");
      index.set(this.#timeKey(pending, number), id);
    }
    const former = index.set(this.#pendingKey(id), encodeWords(words));
    if (former !== undefined) this.#deleteTime(id, former);
    const owner = former === undefined ? undefined : decodePending(id, former).consumer;
    if (owner?.number === consumer.number) return;
    if (owner !== undefined) index.delete(this.#pendingKey(id, owner));
    index.set(this.#pendingKey(id, consumer), "");
  }

  /** Removes an entry from the pending entries, and returns whether it was pending. */
  acknowledge(id: Id): boolean {
    const { index } = this.stream;
    const former = index.delete(this.#pendingKey(id));
    if (former === undefined) return false;
    index.delete(this.#pendingKey(id, decodePending(id, former).consumer));
    this.#deleteTime(id, former);
    return true;
  }

  /**
   * Builds the group's index of pending entries by time, unless it has one. Returns whether that has changed the
   * stream.
   */
  *orderByTime(): Steps<boolean> {
    if (this.isOrderedByTime) return false;
    const all = yield* collected(this.pendingRange());
    this.isOrderedByTime = true;
    for (const pending of all) yield this.setPending(pending);
    this.store();
    return true;
  }

  /**
   * Yields the group's pending entries: first those that XNACK has given back, then the others, longest idle first.
   * {@link orderByTime} must have run, and the stream must not change meanwhile.
   */
  *pendingByTime(): Generator<Pending, void> {
    for (
      const { value } of this.stream.index.ascending(...this.#ranks(`${this.#prefix}t`, `${this.#prefix}u`))
    ) {
      yield this.pending(storedId(value)) ?? damaged("a group has the time of an entry that is not pending");
    }
  }

  /** Removes a pending entry from the index by time. `value` is what was stored for that entry. */
  #deleteTime(id: Id, value: string): void {
    const number = this.isOrderedByTime ? decodeWords(value)[4] : undefined;
    if (number === undefined) return;
    this.stream.index.delete(this.#timeKey(decodePending(id, value), storedNumber(number)));
  }

  #timeKey(pending: Pending, number: number): string {
    return `${this.#prefix}t${prefixOf(isReleased(pending) ? 0 : pending.deliveredMs + 1)}${
      prefixOf(number)
    }`;
  }

  #pendingKey(id: Id, consumer?: Consumer): string {
    return this.#prefix + (consumer === undefined ? "p" : `o${prefixOf(consumer.number)}`) + id;
  }

  #pendingRanks(consumer: Consumer | undefined, start: Id = ID_MIN, end: Id = ID_MAX): [number, number] {
    return this.#ranks(this.#pendingKey(start, consumer), `${this.#pendingKey(end, consumer)}\0`);
  }

  #consumerRanks(): [number, number] {
    return this.#ranks(`${this.#prefix}c`, `${this.#prefix}d`);
  }

  #ranks(fromKey: string, beforeKey: string): [from: number, to: number] {
    return [this.stream.index.rankOf(fromKey), this.stream.index.rankOf(beforeKey)];
  }
}

/** Returns the group, or throws the NOGROUP error that does not tell a missing key from a missing group. */
export function requireGroup(stream: Stream, name: string, where = ""): Group {
  const group = Group.find(stream, name);
  if (group !== undefined) return group;
  throw new CommandError(`NOGROUP No such key '${stream.key}' or consumer group '${name}'${where}`);
}

/** Returns the group, or throws the NOGROUP error of XGROUP and XINFO, which have already found the key. */
export function requireGroupOfKey(stream: Stream, name: string): Group {
  const group = Group.find(stream, name);
  if (group !== undefined) return group;
  throw new CommandError(`NOGROUP No such consumer group '${name}' for key name '${stream.key}'`);
}

/** What a key of a stream's index stands for, within the group of that number. The value of `released` is an ID. */
export type GroupKey =
  | { readonly kind: "consumer"; readonly group: number; readonly name: string }
  | { readonly kind: "pending"; readonly group: number; readonly id: Id }
  | { readonly kind: "released"; readonly group: number };

/** Reads a key of a stream's index. Returns undefined unless it is of those kinds. The caller must know the group. */
export function groupKeyOf(key: string): GroupKey | undefined {
  const group = decodeUint(key, 0, NUMBER_BYTES);
  const letter = key[NUMBER_BYTES];
  const rest = key.slice(NUMBER_BYTES + 1);
  if (letter === "c") return { kind: "consumer", group, name: rest };
  if (letter === "p") return { kind: "pending", group, id: rest };
  return letter === "t" && rest.startsWith(prefixOf(0)) ? { kind: "released", group } : undefined;
}

function numberFor(stream: Stream, what: string, name: string): number {
  stream.checkName(`the ${what}'s name`, name);
  return ++stream.lastNumber;
}

function idIn({ key }: Pick<Entry, "key">): Id {
  return storedId(key.slice(-ID_BYTES));
}

function decodeConsumer(name: string, value: string): TimedConsumer {
  const [number, seenMs, active = seenMs] = decodeWords(value);
  const activeMs = active === `${NEVER}` ? NEVER : storedNumber(active);
  return { name, number: storedNumber(number), seenMs: storedNumber(seenMs), activeMs };
}

function decodePending(id: Id, value: string): Pending {
  const [number, name = "", deliveredMs, deliveries] = decodeWords(value);
  return {
    id,
    consumer: { number: storedNumber(number), name },
    deliveredMs: storedNumber(deliveredMs),
    deliveries: storedInteger(deliveries),
  };
}
