/** Encodes a stream for an RDB file; `read_stream.ts` has the layout. */

import { deliveriesOf, isStreamExtension, type Item } from "../transit/parts.ts";
import { known } from "../../platform/assert.ts";
import { EntryFlag, UNKNOWN_COUNT, ValueType } from "../../rdb/format.ts";
import { bigEndian, encodeLength, encodeString, littleEndian } from "../../rdb/output.ts";
import { encodeListpack, isAmbiguousWord } from "../../rdb/packed.ts";
import { DEFAULT_WINDOW } from "./window.ts";
import type { Encoder } from "../transit/encoder.ts";

/** Keeps a text for later, perhaps on disk, and returns the function that gets it back. */
export type Stash = (text: string) => () => string;

/** The elements of an {@link EncodedList} are stashed this many at a time. */
const STASHED_ELEMENTS = 64;

/** Encoded elements that must wait, because RDB has them later than they arrive, and after their number. */
class EncodedList {
  count = 0;
  readonly #stashed: (() => string)[] = [];
  readonly #latest: string[] = [];

  constructor(private readonly stash: Stash) {}

  push(element: string): void {
    this.count++;
    if (this.#latest.push(element) < STASHED_ELEMENTS) return;
    this.#stashed.push(this.stash(this.#latest.splice(0).join("")));
  }

  *encoded(): Generator<string> {
    yield encodeLength(this.count);
    for (const read of this.#stashed) yield read();
    yield this.#latest.join("");
  }
}

/** The most entries in a stream's node. It is Redis' default, and Redis also trims by such nodes. */
const NODE_ENTRIES_MAX = 100;

/** A consumer group that is being written. Its strings are already encoded for RDB. */
interface Group {
  readonly head: string;
  readonly pending: EncodedList;
  readonly released: EncodedList;
  /** The group's consumers by name, with their times and pending IDs. */
  readonly consumers: Map<string, { readonly times: string; readonly ids: EncodedList }>;
}

/**
 * Whether a stream with this item needs the encoding of Redis 8.8. That of 7.0 lacks producers and released entries, and
 * Redis 8.8 crashes on a word of an ambiguous length in it.
 */
export function needsExtendedEncoding(item: Item): boolean {
  return isStreamExtension(item) || (item.section === "entries" && item.words.some(isAmbiguousWord));
}

/** Encodes a stream for an RDB file. The groups and the producers come first, and wait for the tail. */
export class StreamEncoder implements Encoder {
  #nodes = 0;
  #length = 0;
  #firstId: string | undefined;
  readonly #groups = new Map<string, Group>();
  #window = [DEFAULT_WINDOW.seconds, DEFAULT_WINDOW.count];
  /** The encoded messages of each producer, by its name. */
  readonly #producers = new Map<string, EncodedList>();

  /**
   * @param nowMs the time at which consumers count as last seen, unless their items give one
   * @param isExtended true for the encoding of Redis 8.8, and false for that of 7.0, which takes no item that
   * {@link needsExtendedEncoding}
   */
  constructor(
    private readonly nowMs: number,
    private readonly isExtended = false,
    private readonly stash: Stash = (text) => () => text,
  ) {}

  get code(): number {
    return this.isExtended ? ValueType.StreamWithReleases : ValueType.StreamWithCounters;
  }

  get head(): string {
    return encodeLength(this.#nodes);
  }

  encode(items: readonly Item[]): string {
    const entries = items.filter(({ section }) => section === "entries").map(({ words }) => words);
    this.#length += entries.length;
    this.#firstId ??= entries[0]?.[0];
    let text = "";
    for (let at = 0; at < entries.length; at += NODE_ENTRIES_MAX, this.#nodes++) {
      text += encodeNode(entries.slice(at, at + NODE_ENTRIES_MAX), !this.isExtended);
    }
    for (const item of items) {
      const { section, words } = item;
      if (section === "groups") this.#addGroup(words);
      else if (section === "consumers" || section === "pending") this.#addToGroup(item);
      else if (section === "window") this.#window = words.map(Number);
      else if (section === "producers") this.#addMessage(words);
      else if (section === "state") text += this.#end(words);
    }
    return text;
  }

  *tail(): Generator<string> {
    yield encodeLength(this.#groups.size);
    for (const { head, pending, released, consumers } of this.#groups.values()) {
      yield head;
      yield* pending.encoded();
      yield encodeLength(consumers.size);
      for (const [name, { times, ids }] of consumers) {
        yield encodeString(name) + times;
        yield* ids.encoded();
      }
      if (this.isExtended) yield* released.encoded();
    }
    if (this.isExtended) yield* this.#encodeProducers();
  }

  #addGroup([name, lastId, read]: readonly string[]): void {
    const head = encodeString(name!) + encodeId(lastId!) + encodeLength(read ? BigInt(read) : UNKNOWN_COUNT);
    this.#groups.set(name!, {
      head,
      pending: new EncodedList(this.stash),
      released: new EncodedList(this.stash),
      consumers: new Map(),
    });
  }

  #addToGroup({ words, seenMs = this.nowMs, activeMs = seenMs, isReleased }: Item): void {
    const [group, consumer, id, atMs, deliveries] = words;
    const { pending, released, consumers } = known(this.#groups.get(group!), "the group of a consumer");
    let ids = isReleased ? released : consumers.get(consumer!)?.ids;
    if (ids === undefined) {
      const times = (this.isExtended ? [seenMs, activeMs] : [seenMs]).map((ms) =>
        littleEndian(Math.floor(ms), 8)
      );
      ids = new EncodedList(this.stash);
      consumers.set(consumer!, { times: times.join(""), ids });
    }
    if (id === undefined) return;
    ids.push(rawId(id));
    pending.push(rawId(id) + littleEndian(BigInt(atMs!), 8) + encodeLength(deliveriesOf(deliveries!)));
  }

  #addMessage([producer, iid, id]: readonly string[]): void {
    const messages = this.#producers.get(producer!) ?? new EncodedList(this.stash);
    messages.push(encodeString(iid!) + encodeId(id!));
    this.#producers.set(producer!, messages);
  }

  #end([lastId, added, maxDeletedId]: readonly string[]): string {
    const ids = [lastId, this.#firstId, maxDeletedId].map((id) => encodeId(id || "0-0")).join("");
    return encodeLength(this.#length) + ids + encodeLength(BigInt(added || this.#length));
  }

  /** Encodes the deduplication window and the producers. The counts of added messages and of duplicates start anew. */
  *#encodeProducers(): Generator<string> {
    yield this.#window.map(encodeLength).join("") + encodeLength(this.#producers.size);
    for (const [name, messages] of this.#producers) {
      yield encodeString(name);
      yield* messages.encoded();
    }
    const added = this.#producers.values().reduce((sum, { count }) => sum + count, 0);
    yield encodeLength(added) + encodeLength(0);
  }
}

/** Encodes one node of a stream. Each of `entries` is an ID, followed by fields and values. */
function encodeNode(entries: readonly (readonly string[])[], isForOlder: boolean): string {
  const fieldsOf = (entry: readonly string[]) => entry.filter((_, i) => i % 2 === 1);
  const first = entries[0]!;
  const base = halvesOf(first[0]!);
  const shared = fieldsOf(first);
  const words = entries.flatMap((entry) => {
    const fields = fieldsOf(entry);
    const offsets = halvesOf(entry[0]!).map((half, i) => half - base[i]!);
    const own = fields.length === shared.length && fields.every((field, i) => field === shared[i])
      ? [EntryFlag.SameFields, ...offsets, ...entry.filter((_, i) => i > 0 && i % 2 === 0)]
      : [0, ...offsets, fields.length, ...entry.slice(1)];
    return [...own, own.length];
  });
  const node = encodeListpack([entries.length, 0, shared.length, ...shared, 0, ...words], isForOlder);
  return encodeString(rawId(first[0]!)) + encodeString(node);
}

function halvesOf(id: string): bigint[] {
  return id.split("-").map(BigInt);
}

function encodeId(id: string): string {
  return halvesOf(id).map(encodeLength).join("");
}

function rawId(id: string): string {
  return halvesOf(id).map((half) => bigEndian(half, 8)).join("");
}
