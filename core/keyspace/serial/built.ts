/** Builds the rows of a new key from its items, without running commands. They have the format that commands give them. */

import type { Item, Part } from "./parts.ts";
import type { Context } from "../context.ts";
import { encodedValue } from "../drafts.ts";
import { doubleOf } from "../redis/numbers.ts";
import { compareScored, entryOf, indexValueOf } from "../redis/zsets/encoding.ts";
import { type Row, RowType } from "../rows.ts";
import type { Steps } from "../steps.ts";
import { flatBytesMax } from "../thresholds.ts";
import { Collection, encodeHead } from "../tree/collection.ts";
import { keyOf, type Member, Members } from "../tree/member_map.ts";
import { decodeUint, type Entry } from "../tree/page.ts";
import type { PageSource } from "../tree/pages.ts";
import type { Tree } from "../tree/tree.ts";

export type BuildLimits = Pick<Context["limits"], "pieceBytes" | "valueBytesMax">;

/** All rows of one key, but for its name and its expiry time. */
export interface BuiltValue extends Pick<Row, "type" | "value"> {
  /** The rows of its pages, under an ID that is new. */
  readonly pages: readonly { readonly name: string; readonly value: Uint8Array }[];
}

/** A key that is ready to be stored. */
export interface BuiltKey {
  readonly space: number;
  readonly key: string;
  /** The Unix time at which the key expires, if it has a TTL. */
  readonly expiresMs: number | undefined;
  readonly built: BuiltValue;
}

const NO_PAGES: BuiltValue["pages"] = [];
/** The number of items that one step looks at. */
const STEP_ITEMS = 2048;

/** Whether {@link buildCollection} takes the part's items. Streams, modules and TTLs on fields need commands. */
export function isBuildable({ type, items }: Part): boolean {
  return type in BUILDS && (type !== "hash" || items.every(({ expiresMs }) => expiresMs === undefined));
}

/** Returns the row of a string, or undefined if it is so long that it must be paged. */
export function buildString(value: Uint8Array, limits: BuildLimits): BuiltValue | undefined {
  const { pieceBytes = Infinity, valueBytesMax } = limits;
  if (value.length > Math.min(valueBytesMax, flatBytesMax(pieceBytes))) return undefined;
  return { type: RowType.String, value, pages: NO_PAGES };
}

/**
 * Builds the rows of a collection from all items of its {@link isBuildable} parts. Returns undefined if they need the
 * rules of a command after all, as a member does that occurs twice.
 */
export function* buildCollection(
  name: Part["type"],
  items: readonly Item[],
  source: PageSource,
): Steps<BuiltValue | undefined> {
  const { type, fill } = BUILDS[name]!;
  const collection = new NewCollection(source);
  return (yield* fill(collection, items)) ? collection.built(type) : undefined;
}

/** The source of new collections, whose pages are all in memory. */
export function newPagesSource({ pieceBytes }: BuildLimits, random: () => number): PageSource {
  return { pieceBytes, random, read: () => undefined, spend: () => {} };
}

class NewCollection extends Collection {
  constructor(source: PageSource) {
    super(source, undefined);
  }

  built(type: RowType): BuiltValue {
    const { header, tree, index } = this;
    const pages: BuiltValue["pages"][number][] = [];
    this.pages.save((name, value) => pages.push({ name, value: encodedValue(value!) }));
    const { id, nextNumber } = this.pages;
    return { type, value: encodeHead({ id, nextNumber, header, roots: [tree.root, index.root] }), pages };
  }
}

interface Build {
  readonly type: RowType;
  readonly fill: (collection: Collection, items: readonly Item[]) => Steps<boolean>;
}

const BUILDS: Partial<Record<Part["type"], Build>> = {
  hash: { type: RowType.Hash, fill: fillMembers },
  set: { type: RowType.Set, fill: fillMembers },
  list: { type: RowType.List, fill: fillList },
  zset: { type: RowType.SortedSet, fill: fillSortedSet },
};

function* fillList({ tree }: Collection, items: readonly Item[]): Steps<boolean> {
  yield* append(tree, items.map(({ words }) => ({ key: "", value: words[0]! })));
  return true;
}

function* fillMembers(collection: Collection, items: readonly Item[]): Steps<boolean> {
  const members = items.map(({ words }) => ({ name: words[0]!, value: words[1] ?? "" }));
  if (hasRepeats(inHashOrder(members))) return false;
  yield* new Members(collection).setAll(members, true);
  return true;
}

function* fillSortedSet({ tree, index }: Collection, items: readonly Item[]): Steps<boolean> {
  const members = items.map(({ words }) => ({ name: words[0]!, score: doubleOf(words[1]!)! }));
  // Whether such a score keeps its sign depends on the other members.
  if (members.some(({ score }) => Object.is(score, -0))) return false;
  const byHash = inHashOrder(members.map(({ name, score }) => ({ name, value: indexValueOf(score) })));
  if (hasRepeats(byHash)) return false;
  yield* append(tree, members.sort(compareScored).map(entryOf));
  if (tree.root.height > 0) yield* append(index, byHash);
  return true;
}

function inHashOrder(members: readonly Member[]): Entry[] {
  const entries = members.map(({ name, value }) => {
    const key = keyOf(name);
    // The start of the hash is a small integer, which compares much faster than a string.
    return { key, value, order: decodeUint(key, 0, 3) };
  });
  return entries.sort((a, b) => a.order - b.order || (a.key < b.key ? -1 : 1));
}

function hasRepeats(sorted: readonly Entry[]): boolean {
  return sorted.some(({ key }, i) => i > 0 && key === sorted[i - 1]!.key);
}

function* append(tree: Tree, entries: readonly Entry[]): Steps<void> {
  for (let from = 0; from < entries.length; from += STEP_ITEMS) {
    if (from > 0) yield;
    tree.insertAt(from, entries.slice(from, from + STEP_ITEMS));
  }
}
