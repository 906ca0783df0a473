/** A collection on its way between a file and a server: a series of items, in parts of bounded size. */

import { type ModuleTypeName, TYPE_NAMES } from "../rows.ts";

export type CollectionType = Exclude<typeof TYPE_NAMES[number], "string">;
/** The collections that Redis has without a module. */
export type CoreType = Exclude<CollectionType, ModuleTypeName>;

/**
 * The kinds of {@link Item}, the elements in which a collection is exported, in the order in which those of a stream
 * come. All other types have only `members`.
 */
export const SECTIONS = [
  "members",
  "groups",
  "consumers",
  "pending",
  "window",
  "producers",
  "entries",
  "state",
] as const;
export type Section = typeof SECTIONS[number];

/**
 * One element of a collection in transit, as a list of binary strings. Its section decides what these words are. A word
 * in brackets is empty if it is unknown.
 *
 * - members: element; or field, value; or member, score; or a record of a module's type; or offset, slice of a string
 * - groups: name, last delivered ID, [entries read]
 * - consumers: group, name
 * - pending: group, consumer, ID, Unix time of the delivery, number of deliveries. Sorted by ID within a group, except
 *   that in RDB the released ones come last, in the order of their release
 * - window, once unless it is the default: for how many seconds XADD IDMP remembers messages, and how many of a
 *   producer
 * - producers: producer, idempotent ID, ID of the entry
 * - entries: ID, then fields and values. Sorted by ID
 * - state, once: last ID, [entries added], [highest deleted ID]
 */
export interface Item {
  readonly section: Section;
  readonly words: readonly string[];
  /** The Unix time at which a hash's field expires, in whole milliseconds, if it has a TTL. */
  readonly expiresMs?: number | undefined;
  /** The Unix time at which a consumer was last seen, if that is known. */
  readonly seenMs?: number;
  /** The Unix time at which a consumer was last active, or -1 if it never was. */
  readonly activeMs?: number;
  /** True for a pending entry that XNACK has released. Its consumer is empty, and its delivery time is 0. */
  readonly isReleased?: boolean;
}

/**
 * A bounded portion of one collection's elements in an export or import. The portions of one collection follow each
 * other directly. A long string comes in parts too: see `slices.ts`.
 */
export interface Part {
  readonly type: CollectionType | "string";
  readonly items: readonly Item[];
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** The length of the whole value, if it is a string. */
  readonly stringBytes?: number;
  /**
   * True if the items go to the end of the collection's tree, and so change few pages. Such a part may have more items.
   */
  readonly isAppended?: boolean;
  /** True if this part was joined from several, and a single command must add it, however large it is. */
  readonly isJoined?: boolean;
}

/**
 * The most items in a part. One command can add this many to a collection of any size, although each may change two
 * pages.
 */
const PART_ITEMS_MAX = 500;
const APPENDED_ITEMS_MAX = 4000;
const PART_BYTES_MAX = 256 << 10;
/** The overhead that is counted for each word of a request. It also bounds the number of words in a part. */
const WORD_BYTES = 16;
/** The most words in one item that a line of a file spells out. */
export const ITEM_WORDS_MAX = 90_000;

export function isCollectionType(name: unknown): name is CollectionType {
  return name !== "string" && TYPE_NAMES.some((each) => each === name);
}

/**
 * Wraps one exported portion of a JSON document or Bloom filter as an {@link Item}, the form in which all collections
 * are exported.
 */
export function itemOfRecord(record: readonly string[]): Item {
  return { section: "members", words: record };
}

export function bytesOfItems(items: readonly Item[]): number {
  let bytes = 0;
  for (const item of items) bytes += bytesOfItem(item);
  return bytes;
}

function bytesOfItem({ words }: Item): number {
  return lengthOfAll(words) + WORD_BYTES * words.length;
}

function lengthOfAll(words: readonly string[]): number {
  let bytes = 0;
  for (let i = 0; i < words.length; i++) bytes += words[i]!.length;
  return bytes;
}

/**
 * Returns the size in bytes of the largest item, counting only what the size limit of an element applies to. A stream
 * entry's ID and a member's score do not count.
 */
export function largestElement({ type, items }: Pick<Part, "type" | "items">): number {
  let largest = 0;
  for (const { section, words } of items) {
    if (section === "entries") largest = Math.max(largest, lengthOfAll(words) - words[0]!.length);
    else if (section === "members") {
      largest = Math.max(largest, type === "zset" ? words[0]!.length : lengthOfAll(words));
    }
  }
  return largest;
}

/** The length of the longest name of a group, a consumer, a producer or its message. */
export function longestName({ items }: Pick<Part, "items">): number {
  const sizeOf = ({ section, words }: Item) => {
    if (section === "members" || section === "entries" || section === "state" || section === "window") {
      return 0;
    }
    return Math.max(words[0]!.length, section === "groups" ? 0 : words[1]!.length);
  };
  return items.reduce((max, item) => Math.max(max, sizeOf(item)), 0);
}

/** Whether only servers with the commands of Redis 8.8 can store the item as it is. */
export function isStreamExtension({ section, isReleased = false }: Item): boolean {
  return isReleased || section === "window" || section === "producers";
}

/**
 * Parses the delivery count of an exported pending stream entry. Exports cap numbers at 2^53 - 1, so that value stands
 * for 2^63 - 1, the count that XNACK FATAL sets.
 */
export function deliveriesOf(word: string): bigint {
  return word === `${Number.MAX_SAFE_INTEGER}` ? 2n ** 63n - 1n : BigInt(word);
}

/**
 * Splits a collection's exported elements into lists that are small enough for one {@link Part}. An element that is too
 * large gets a list of its own.
 */
export function* inRuns(items: Iterable<Item>, isAppended = false): Generator<Item[]> {
  const itemsMax = isAppended ? APPENDED_ITEMS_MAX : PART_ITEMS_MAX;
  let run = [] as Item[];
  let bytes = 0;
  for (const item of items) {
    const more = bytesOfItem(item);
    if (run.length === itemsMax || (run.length > 0 && bytes + more > PART_BYTES_MAX)) {
      yield run;
      run = [];
      bytes = 0;
    }
    run.push(item);
    bytes += more;
  }
  if (run.length > 0) yield run;
}

/** Regroups pages of items into parts of bounded size. It yields nothing if there are no items. */
export async function* inParts(
  type: CollectionType,
  pages: AsyncIterable<readonly Item[]>,
): AsyncGenerator<Part> {
  let held = [] as Item[];
  let isFirst = true;
  for await (const page of pages) {
    const runs = [...inRuns([...held, ...page])];
    held = runs.pop() ?? [];
    for (const items of runs) {
      yield { type, items, isFirst, isLast: false };
      isFirst = false;
    }
  }
  if (held.length > 0) yield { type, items: held, isFirst, isLast: true };
}

/**
 * Converts a value to an item's word. A number is clamped to 0 to 2^53 - 1, which only commands such as XSETID exceed.
 */
export function wordOf(value: unknown): string {
  return String(
    typeof value === "number" ? Math.max(0, Math.min(value, Number.MAX_SAFE_INTEGER)) : value ?? "",
  );
}
