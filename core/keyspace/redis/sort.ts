/** SORT and SORT_RO. The keys that `BY` and `GET` name are not declared: they are read as a script reads them. */

import { readBinary } from "../../platform/bytes.ts";
import { unlessPageMissing } from "../context.ts";
import { keysOf, sortedOrder } from "../order.ts";
import { isString, RowType } from "../rows.ts";
import { collected, finished, type Steps } from "../steps.ts";
import type { Entry } from "../tree/page.ts";
import { stringIn } from "./strings/value.ts";
import { newCollection, StoredCollection } from "./collection.ts";
import { pushInSteps } from "./lists/list.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { KeyRole, keysAt } from "./key_specs.ts";
import { syntaxError, wrongType } from "../protocol/errors.ts";
import { MemberMap } from "./members/collection.ts";
import { spendOnRepeat } from "./members/repeats.ts";
import { inReplyOrder } from "./sets.ts";
import { doubleOf, parseInteger } from "../protocol/numbers.ts";
import { CommandError, type Reply } from "../protocol/reply.ts";
import { scoredOf } from "../tree/scores.ts";
import { OptionCursor } from "../protocol/options.ts";
import { Hash } from "./hashes/hash.ts";

const COMPARISON_FUEL = 1 / 16;
/** The least fuel that reading and sorting one element takes. */
const SORTED_FUEL = 0.75;

interface Options {
  isDescending: boolean;
  isAlpha: boolean;
  /** Whether the elements are sorted at all. A `BY` without `*` turns sorting off. */
  sorts: boolean;
  by?: string | undefined;
  readonly gets: string[];
  offset: number;
  count: number;
  store?: string;
}

function parseOptions(args: Args, mayStore: boolean): Options {
  const options: Options = {
    isDescending: false,
    isAlpha: false,
    sorts: true,
    gets: [],
    offset: 0,
    count: Infinity,
  };
  for (const cursor = new OptionCursor(args, 2); cursor.hasMore;) {
    if (cursor.accept("asc")) options.isDescending = false;
    else if (cursor.accept("desc")) options.isDescending = true;
    else if (cursor.accept("alpha")) options.isAlpha = true;
    else if (cursor.accept("get", 1)) options.gets.push(cursor.next());
    else if (mayStore && cursor.accept("store", 1)) options.store = cursor.next();
    else if (cursor.accept("by", 1)) {
      options.by = cursor.next();
      options.sorts &&= options.by.includes("*");
    } else if (cursor.accept("limit", 2)) {
      options.offset = Math.max(0, parseInteger(cursor.next()));
      const count = parseInteger(cursor.next());
      options.count = count < 0 ? Infinity : count;
    } else throw syntaxError();
  }
  return options;
}

/** What a pattern stands for: `#` is the element, `a*b` a string, and `a*b->f` a field of a hash. Null if there is none. */
function lookUp(session: Session, pattern: string, element: string): string | null {
  session.spend(1 + ((pattern.length + element.length) >> 8));
  if (pattern === "#") return element;
  const star = pattern.indexOf("*");
  if (star < 0) return null;
  const arrow = pattern.indexOf("->", star);
  const field = arrow < 0 ? "" : pattern.slice(arrow + 2);
  const key = pattern.slice(0, star) + element + pattern.slice(star + 1, field === "" ? undefined : arrow);
  const row = session.rows.read(session.db, key);
  if (row === undefined || !(field === "" ? isString(row.type) : row.type === RowType.Hash)) return null;
  const value = finished(
    unlessPageMissing(() =>
      field === "" ? readBinary(stringIn(session, key, row)) : Hash.at(session, key, [field]).get(field)
    ),
  );
  return spendOnRepeat(session, value ?? null);
}

/** A weight as C's `strtod` reads it: blanks may come before it, and the empty string is 0. */
function scoreOf(weight: string | null): number {
  const plain = doubleOf(weight ?? "0");
  if (plain !== undefined) return plain;
  const text = weight!.split("\0", 1)[0]!;
  const score = text === "" ? 0 : doubleOf(text.replace(/^[ \t-\r]+/, ""));
  if (score === undefined) throw new CommandError("ERR One or more scores can't be converted into double");
  return score;
}

function compareTexts(a: string | null, b: string | null): number {
  if (a === null || b === null) return Number(a !== null) - Number(b !== null);
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Sorts the elements by their weights. Equal numbers are ordered by their elements. Equal texts keep their order, and a
 * missing one is the least.
 */
function* sorted(
  session: Session,
  elements: string[],
  { by, isAlpha, isDescending }: Options,
): Steps<string[]> {
  // All are read before any can fail, so that one trial run finds all keys that are missing.
  const weights = by === undefined
    ? elements
    : yield* collected(elements.values().map((element) => lookUp(session, by, element)));
  const sign = isDescending ? -1 : 1;
  const scores = yield* collected(weights.values().map((weight) => isAlpha ? 0 : sign * scoreOf(weight)));
  const texts = isAlpha ? weights : elements;
  const order = yield* sortedOrder(session, keysOf(scores, (score) => score), (a, b) => {
    session.spend(COMPARISON_FUEL);
    return sign * compareTexts(texts[a] ?? null, texts[b] ?? null);
  });
  return Array.from(order, (index) => elements[index]!);
}

/** Returns the key's elements that lie within LIMIT, in their final order. */
function* select(session: Session, key: string, options: Options): Steps<string[]> {
  const row = session.rows.read(session.db, key);
  if (row === undefined) return [];
  const from = options.offset;
  const to = options.offset + options.count;
  if (row.type === RowType.List || row.type === RowType.SortedSet) {
    const stored = new StoredCollection(session, key, row.type, row);
    const { tree } = stored;
    const read = (entries: Generator<Entry, void>) =>
      collected(entries.map((entry) => row.type === RowType.List ? entry.value : scoredOf(entry).name));
    if (options.sorts) {
      yield* stored.checkRoomFor() ?? [];
      session.expect?.(SORTED_FUEL * tree.count);
      return (yield* sorted(session, yield* read(tree.ascending()), options)).slice(from, to);
    }
    return yield* read(
      options.isDescending ? tree.descending(tree.count - to, tree.count - from) : tree.ascending(from, to),
    );
  }
  if (row.type !== RowType.Set) throw wrongType();
  const set = MemberMap.of(session, key, row);
  yield* set.checkRoom() ?? [];
  session.expect?.(SORTED_FUEL * set.size);
  const members = inReplyOrder(yield* set.names());
  if (options.sorts) return (yield* sorted(session, members, options)).slice(from, to);
  if (options.store === undefined && !session.isInScript) return members.slice(from, to);
  // Redis gives these callers an order that does not depend on its hash table.
  return (yield* sorted(session, members, { ...options, by: undefined, isAlpha: true })).slice(from, to);
}

function* sort(session: Session, args: Args, mayStore: boolean): Steps<Reply> {
  const options = parseOptions(args, mayStore);
  const { gets, store } = options;
  if (
    readsByPattern(args) && session.rights?.mayReadByPattern(session.commandNamed(args[0]!)!, args) === false
  ) {
    const option = options.by?.includes("*") ? "BY" : "GET";
    throw new CommandError(`ERR ${option} option of SORT denied due to insufficient ACL permissions.`);
  }
  const elements = yield* select(session, args[1]!, options);
  const items = gets.length === 0 ? elements : yield* collected(
    elements.values().flatMap((element) => gets.map((pattern) => lookUp(session, pattern, element))),
  );
  if (store === undefined) return items;
  yield* storeList(session, store, items);
  return items.length;
}

/** Replaces whatever the key holds by a list of the items, in which a missing one is empty. */
function* storeList(session: Session, key: string, items: readonly (string | null)[]): Steps<void> {
  const list = newCollection(session, key, RowType.List);
  yield* pushInSteps(list, "r", items.map((item) => item ?? ""));
  list.save("sortstore");
}

function findKeys(args: Args): readonly string[] {
  let store: string[] = [];
  for (const cursor = new OptionCursor(args, 2); cursor.hasMore;) {
    if (cursor.accept("store", 1)) store = [cursor.next()];
    else if (cursor.accept("limit", 2)) cursor.take(2);
    else if (cursor.accept("by", 1) || cursor.accept("get", 1)) cursor.take(1);
    else cursor.next();
  }
  return [...args.slice(1, 2), ...store];
}

/** Whether a call of SORT has a `BY` or `GET` pattern that names keys. Only a pattern with a `*` does. */
function readsByPattern(args: Args): boolean {
  return args.some((word, i) => i > 2 && word.includes("*") && /^(?:by|get)$/i.test(args[i - 1]!));
}

const SORT = { arity: -2, keys: [1, 1, 1], readsByPattern, group: "generic" } as const;

export const SORT_COMMANDS: readonly RedisCommand[] = [
  {
    name: "sort",
    ...SORT,
    flags: ["write", "denyoom"],
    findKeys,
    supplies: 1,
    keySpecs: [
      keysAt(1, KeyRole.Read),
      keysAt("unknown", KeyRole.Read),
      keysAt("unknown", KeyRole.Overwrite),
    ],
    run: (session, args) => sort(session, args, true),
  },
  {
    name: "sort_ro",
    ...SORT,
    flags: ["readonly"],
    keySpecs: [keysAt(1, KeyRole.Read), keysAt("unknown", KeyRole.Read)],
    run: (session, args) => sort(session, args, false),
  },
];
