/** The commands on sets. */

import { RowType } from "../rows.ts";
import { collected, type Steps } from "../steps.ts";
import { LISTED_MAX } from "../tree/member_map.ts";
import { PAGE_BYTES } from "../tree/page.ts";
import { mapKeys, readAll } from "./access.ts";
import { checkElementBytes } from "./collection.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { KeyRole, keysAt } from "./key_specs.ts";
import { syntaxError } from "../protocol/errors.ts";
import { countedKeys } from "./multi_pop.ts";
import { INT64_MAX, isInt64, parseCount, parseIntegerIn } from "../protocol/numbers.ts";
import { Columns, RangeReply } from "./range_reply.ts";
import { CommandError, type Reply } from "../protocol/reply.ts";
import {
  difference,
  intersection,
  type Operation,
  type Scoring,
  smallestFirst,
  union,
} from "./members/algebra.ts";
import { MemberMap } from "./members/collection.ts";
import { MemberEntries, type MemberList } from "../tree/member_list.ts";
import { distinctRanks, randomMembers } from "./members/random.ts";
import { scanMembers } from "./members/scan.ts";
import { OptionCursor } from "../protocol/options.ts";

/** Redis keeps a set of up to this many integers in ascending order, and programs have come to rely on that. */
const ORDERED_INTEGERS_MAX = 512;

const asMembers = (names: readonly string[]) => names.map((name) => ({ name, value: "" }));
const open = (session: Session, key: string) => MemberMap.open(session, key, RowType.Set);

function* openAll(session: Session, keys: readonly string[]): Steps<MemberMap[]> {
  yield* readAll(session, keys);
  return yield* mapKeys(session, keys, (key) => open(session, key));
}

/** Whether Redis would keep these members as a sorted array of integers. */
export function isIntegerSet(size: number, names: Iterable<string>): boolean {
  return size <= ORDERED_INTEGERS_MAX && Iterator.from(names).every(isInt64);
}

/** Orders a set's members as Redis returns them: a small set of integers ascending, and any other as it is. */
export function inReplyOrder(names: string[]): string[] {
  if (!isIntegerSet(names.length, names)) return names;
  // A typed array sorts without a callback, and each integer has only one spelling.
  const numbers = new Float64Array(names.map(Number));
  if (!numbers.every(Number.isSafeInteger)) {
    return Array.from(BigInt64Array.from(names, BigInt).sort(), String);
  }
  numbers.sort();
  return names.map((_, i) => String(numbers[i]));
}

function setReply(names: string[]): Reply {
  return { type: "set", items: inReplyOrder(names) };
}

function* sadd(session: Session, args: Args): Steps<Reply> {
  const set = open(session, args[1]!);
  const added = yield* set.setAll(asMembers(args.slice(2)));
  if (set.hasManyPages) yield* set.writePages();
  if (added > 0) set.save("sadd");
  return added;
}

function* srem(session: Session, args: Args): Steps<Reply> {
  const set = open(session, args[1]!);
  const removed = yield* set.deleteAll(args.slice(2));
  if (set.hasManyPages) yield* set.writePages();
  if (removed > 0) set.save("srem");
  return removed;
}

function* smove(session: Session, args: Args): Steps<Reply> {
  const keys = args.slice(1, 3);
  const name = args[3]!;
  if ((yield* readAll(session, keys))[0] === undefined) return 0;
  const [from, to] = (yield* openAll(session, keys)) as [MemberMap, MemberMap];
  if (keys[0] === keys[1]) return Number(from.has(name));
  if (!from.delete(name)) return 0;
  from.save("srem");
  if (to.set(name, "")) to.save("sadd");
  return 1;
}

function smismember(session: Session, args: Args): Steps<Reply> {
  const set = open(session, args[1]!);
  return collected(args.values().drop(2).map((name) => Number(set.has(name))));
}

function smembers(session: Session, args: Args): RangeReply | Steps<Reply> {
  const set = open(session, args[1]!);
  const mayNeedSorting = set.size > 1 && set.size <= ORDERED_INTEGERS_MAX &&
    isInt64(set.at(0).name);
  if (mayNeedSorting) return sortedMembers(set);
  return new RangeReply("set", set.leafRanges(), new Columns(set.nameFrom, false), set.checkRoom());
}

function* sortedMembers(set: MemberMap): Steps<Reply> {
  return setReply(yield* set.names());
}

function* spop(session: Session, args: Args): Steps<Reply> {
  if (args.length > 3) throw syntaxError();
  const count = args.length === 3 ? parseCount(args[2]!) : 1;
  const set = open(session, args[1]!);
  const takesAll = count >= set.size;
  yield* set.checkRoom(Math.max(0, set.size - count)) ?? [];
  const names = yield* (takesAll ? set.names() : set.takeAll(yield* distinctRanks(session, set.size, count)));
  if (takesAll) set.clear();
  if (set.hasManyPages) yield* set.writePages();
  if (names.length > 0) set.save("spop");
  return args.length === 3 ? setReply(names) : names[0] ?? null;
}

function* sintercard(session: Session, args: Args): Steps<Reply> {
  const count = parseIntegerIn(args[1]!, 1, INT64_MAX, "ERR numkeys should be greater than 0");
  if (count > args.length - 2) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  let limit = 0;
  for (const cursor = new OptionCursor(args, 2 + count); cursor.hasMore;) {
    cursor.expect("limit", 1);
    limit = parseCount(cursor.next(), "ERR LIMIT can't be negative");
  }
  const sets = smallestFirst(yield* openAll(session, args.slice(2, 2 + count)));
  return (yield* intersection(session, sets, byPlace(sets), limit || Infinity)).length;
}

/** Scores each member by its first place in the sets, if they are read one after the other. */
function byPlace(sets: readonly MemberMap[]): Scoring {
  let total = 0;
  const starts = sets.map(({ size }) => (total += size) - size);
  return { first: (input, { rank }) => starts[input]! + rank, combine: (sofar) => sofar };
}

/** Returns the names of a result. A small one has the order of its inputs, as in Redis, whose small sets are lists. */
function* namesOf(members: MemberList): Steps<string[]> {
  const order = members.length <= LISTED_MAX ? yield* members.orderByScore() : undefined;
  const names: string[] = [];
  for (let i = 0; i < members.length; i++) {
    const name = members.nameAt(order?.[i] ?? i);
    if (names.push(name) % LISTED_MAX === 0 || name.length > PAGE_BYTES) yield;
  }
  return names;
}

const SET = { keys: [1, 1, 1], group: "set" } as const;
const READ = { ...SET, flags: ["readonly", "fast"] } as const;
const READ_MANY = { ...SET, flags: ["readonly"] } as const;
const REMOVE = { ...SET, flags: ["write", "fast"] } as const;

/** A command that combines sets, and its variant that stores the result. */
function combining(name: string, operation: Operation): RedisCommand[] {
  function* combine(session: Session, keys: Args): Steps<MemberList> {
    const opened = yield* openAll(session, keys);
    const sets = operation === intersection ? smallestFirst(opened) : opened;
    return yield* operation(session, sets, byPlace(sets));
  }
  function* store(session: Session, args: Args): Steps<Reply> {
    session.rows.read(session.db, args[1]!);
    const members = yield* combine(session, args.slice(2));
    const result = MemberMap.replacing(session, args[1]!, RowType.Set);
    checkElementBytes(session, members.longestName);
    if (members.length <= LISTED_MAX) yield* result.setAll(asMembers(yield* namesOf(members)), true);
    else yield* result.fillHashed(yield* MemberEntries.of(members, "set"));
    yield* result.writePages();
    result.save(`${name}store`);
    return members.length;
  }
  function* reply(session: Session, args: Args): Steps<Reply> {
    return setReply(yield* namesOf(yield* combine(session, args.slice(1))));
  }
  const all = { keys: [1, -1, 1], group: "set" } as const;
  return [
    { name, arity: -2, flags: ["readonly"], ...all, run: reply },
    {
      name: `${name}store`,
      arity: -3,
      flags: ["write", "denyoom"],
      ...all,
      keySpecs: [keysAt(1, KeyRole.Overwrite), keysAt(2, KeyRole.Read, "rest")],
      run: store,
    },
  ];
}

function srandmember(session: Session, args: Args): Steps<Reply> {
  return randomMembers(session, args, () => open(session, args[1]!).unlessEmpty());
}

function sscan(session: Session, args: Args): Reply {
  const scannable = (set: MemberMap | undefined) =>
    set && {
      scan(from: number, count: number) {
        // Redis scans an array of integers in one call, whatever the count.
        const isWhole = from === 0 && isIntegerSet(set.size, Iterator.from(set).map(({ name }) => name));
        const { cursor, members } = set.scan(from, isWhole ? Infinity : count);
        return { cursor, members: asMembers(inReplyOrder(members.map(({ name }) => name))) };
      },
    };
  return scanMembers(
    session,
    args,
    () => scannable(open(session, args[1]!).unlessEmpty()),
    ({ name }) => [name],
  );
}

export const SET_COMMANDS: readonly RedisCommand[] = [
  {
    name: "sadd",
    arity: -3,
    ...SET,
    flags: ["write", "denyoom", "fast"],
    keySpecs: [KeyRole.Insert],
    run: sadd,
  },
  { name: "srem", arity: -3, ...REMOVE, keySpecs: [KeyRole.Delete], run: srem },
  { name: "spop", arity: -2, ...REMOVE, keySpecs: [KeyRole.Take], run: spop },
  {
    name: "smove",
    arity: 4,
    ...REMOVE,
    keys: [1, 2, 1],
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Insert)],
    run: smove,
  },
  {
    name: "scard",
    arity: 2,
    ...READ,
    keySpecs: [KeyRole.Inspect],
    run: (session, args) => open(session, args[1]!).size,
  },
  {
    name: "sismember",
    arity: 3,
    ...READ,
    keySpecs: [KeyRole.Inspect],
    run: (session, args) => Number(open(session, args[1]!).has(args[2]!)),
  },
  { name: "smismember", arity: -3, ...READ, run: smismember },
  { name: "smembers", arity: 2, ...READ_MANY, run: smembers },
  { name: "srandmember", arity: -2, ...READ_MANY, run: srandmember },
  { name: "sscan", arity: -3, ...READ_MANY, run: sscan },
  ...combining("sinter", intersection),
  ...combining("sunion", union),
  ...combining("sdiff", difference),
  {
    name: "sintercard",
    arity: -3,
    flags: ["readonly"],
    group: "set",
    findKeys: (args) => countedKeys(args, 1),
    keySpecs: [keysAt(1, KeyRole.Read, "count")],
    run: sintercard,
  },
];
