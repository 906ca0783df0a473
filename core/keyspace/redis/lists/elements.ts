/** Commands that find the elements of a list by index or by value. */

import type { Steps } from "../../steps.ts";
import type { Tree } from "../../tree/tree.ts";
import { checkElementBytes } from "../collection.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { noSuchKey, syntaxError } from "../../protocol/errors.ts";
import { parseCount, parseInteger } from "../../protocol/numbers.ts";
import { RangeReply, VALUES } from "../range_reply.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import { insert, ONE_LIST, openList } from "./list.ts";
import { OptionCursor } from "../../protocol/options.ts";

/** Converts a list index to a rank. A negative index counts from the end. The result may be out of range. */
function rankOf({ count }: Tree, index: number): number {
  return index < 0 ? count + index : index;
}

function lindex(session: Session, args: Args): Reply {
  const { tree, exists } = openList(session, args[1]!);
  return exists ? tree.at(rankOf(tree, parseInteger(args[2]!)))?.value ?? null : null;
}

function lset(session: Session, args: Args): Reply {
  const list = openList(session, args[1]!);
  if (!list.exists) throw noSuchKey();
  const rank = rankOf(list.tree, parseInteger(args[2]!));
  if (rank < 0 || rank >= list.tree.count) throw new CommandError("ERR index out of range");
  checkElementBytes(session, args[3]!.length);
  list.tree.setAt(rank, args[3]!);
  list.save("lset");
  return OK;
}

function lrange(session: Session, args: Args): RangeReply {
  const first = parseInteger(args[2]!);
  const last = parseInteger(args[3]!);
  const list = openList(session, args[1]!);
  const from = rankOf(list.tree, first);
  const to = rankOf(list.tree, last) + 1;
  return new RangeReply("array", list.tree.leafRanges(from, to), VALUES, list.checkRoomFor(from, to));
}

function ltrim(session: Session, args: Args): Reply {
  const first = parseInteger(args[2]!);
  const last = parseInteger(args[3]!);
  const list = openList(session, args[1]!);
  if (!list.exists) return OK;
  const { tree } = list;
  const from = rankOf(tree, first);
  const to = rankOf(tree, last) + 1;
  tree.deleteRange(to, tree.count);
  tree.deleteRange(0, from);
  list.save("ltrim");
  return OK;
}

interface Search {
  readonly fromRight?: boolean;
  /** The most elements that are compared. */
  readonly within?: number;
  /** The number of matches to skip first. */
  readonly skipped?: number;
  /** The number of matches wanted, or 0 for all. */
  readonly count: number;
}

/** Returns the ranks at which the list has the element, in the order in which they are found. */
function* search(
  tree: Tree,
  element: string,
  { fromRight, within = Infinity, skipped = 0, count }: Search,
): Steps<number[]> {
  const ranks: number[] = [];
  const leaves = fromRight
    ? tree.leafRanges(tree.count - within, tree.count, true, element)
    : tree.leafRanges(0, within, false, element);
  for (const { page, from, to, rank } of leaves) {
    for (let n = 0; n < to - from; n++) {
      const index = fromRight ? to - 1 - n : from + n;
      if (!page.hasValueAt(index, element) || skipped-- > 0) continue;
      if (ranks.push(rank + index) === count) return ranks;
    }
    yield;
  }
  return ranks;
}

function* linsert(session: Session, args: Args): Steps<Reply> {
  const side = ["before", "after"].indexOf(args[2]!.toLowerCase());
  if (side < 0) throw syntaxError();
  const list = openList(session, args[1]!);
  if (!list.exists) return 0;
  const [pivot] = yield* search(list.tree, args[3]!, { count: 1 });
  if (pivot === undefined) return -1;
  insert(list, pivot + side, [args[4]!]);
  list.save("linsert");
  return list.tree.count;
}

function* lrem(session: Session, args: Args): Steps<Reply> {
  const count = parseInteger(args[2]!);
  const list = openList(session, args[1]!);
  const ranks = yield* search(list.tree, args[3]!, { fromRight: count < 0, count: Math.abs(count) });
  // Deleting from the right keeps the remaining ranks valid. Neighbors are deleted in one step.
  if (count >= 0) ranks.reverse();
  for (let first = 0, last = 0; last < ranks.length; last++) {
    if (ranks[last + 1] === ranks[last]! - 1) continue;
    list.tree.deleteRange(ranks[last]!, ranks[first]! + 1);
    first = last + 1;
    yield;
  }
  if (ranks.length > 0) list.save("lrem");
  return ranks.length;
}

function parseMatchNumber(word: string): number {
  const nth = parseInteger(word);
  if (nth !== 0) return nth;
  throw new CommandError(
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
      "or use negative to start from the end of the list",
  );
}

function* lpos(session: Session, args: Args): Steps<Reply> {
  let nth = 1;
  let within = Infinity;
  let count: number | undefined;
  for (const cursor = new OptionCursor(args, 3); cursor.hasMore;) {
    const option = cursor.nextName();
    const word = cursor.next();
    if (option === "rank") nth = parseMatchNumber(word);
    else if (option === "count") count = parseCount(word, "ERR COUNT can't be negative");
    else if (option === "maxlen") within = parseCount(word, "ERR MAXLEN can't be negative") || Infinity;
    else throw syntaxError();
  }
  const { tree } = openList(session, args[1]!);
  const ranks = yield* search(tree, args[2]!, {
    fromRight: nth < 0,
    within,
    skipped: Math.abs(nth) - 1,
    count: count ?? 1,
  });
  return count === undefined ? ranks[0] ?? null : ranks;
}

export const LIST_ELEMENT_COMMANDS: readonly RedisCommand[] = [
  {
    name: "llen",
    arity: 2,
    flags: ["readonly", "fast"],
    ...ONE_LIST,
    keySpecs: [KeyRole.Inspect],
    run: (session, args) => openList(session, args[1]!).tree.count,
  },
  { name: "lindex", arity: 3, flags: ["readonly"], ...ONE_LIST, run: lindex },
  { name: "lrange", arity: 4, flags: ["readonly"], ...ONE_LIST, run: lrange },
  { name: "lpos", arity: -3, flags: ["readonly"], ...ONE_LIST, run: lpos },
  {
    name: "lset",
    arity: 4,
    flags: ["write", "denyoom"],
    ...ONE_LIST,
    keySpecs: [KeyRole.Update],
    run: lset,
  },
  {
    name: "linsert",
    arity: 5,
    flags: ["write", "denyoom"],
    ...ONE_LIST,
    keySpecs: [KeyRole.Insert],
    run: linsert,
  },
  { name: "lrem", arity: 4, flags: ["write"], ...ONE_LIST, keySpecs: [KeyRole.Delete], run: lrem },
  { name: "ltrim", arity: 4, flags: ["write"], ...ONE_LIST, keySpecs: [KeyRole.Delete], run: ltrim },
];
