/** Union, intersection and difference of sorted sets. A plain set counts as a sorted set whose scores are 1. */

import { type Row, RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { mapKeys, readAll } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import {
  difference,
  intersection,
  type Operand,
  type Operation,
  READ_FUEL,
  type Scoring,
  smallestFirst,
  union,
} from "../members/algebra.ts";
import { MemberMap } from "../members/collection.ts";
import { countedKeys } from "../multi_pop.ts";
import { parseCount, parseDouble, parseInteger } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { membersReply } from "./replies.ts";
import { pagesFor, SortedSet, STORED_FUEL, storeSortedSet } from "./sorted_set.ts";
import { OptionCursor } from "../../protocol/options.ts";

interface Input {
  readonly operand: Operand;
  readonly size: number;
  weight: number;
}

type Aggregate = (sofar: number, next: number) => number;

interface Request {
  readonly inputs: readonly Input[];
  aggregate: Aggregate;
  /** True if every score counts as 1, as with AGGREGATE COUNT. */
  ignoresScores: boolean;
  withScores: boolean;
  /** The argument of LIMIT, or 0 for no limit. */
  limit: number;
}

/** Turns NaN into 0. In Redis, infinities of opposite signs add up to 0, and an infinity times 0 is 0. */
const orZero = (score: number) => Number.isNaN(score) ? 0 : score;

const AGGREGATES = new Map<string, Aggregate>([
  ["sum", (sofar, next) => orZero(sofar + next)],
  ["count", (sofar, next) => orZero(sofar + next)],
  ["min", (sofar, next) => next < sofar ? next : sofar],
  ["max", (sofar, next) => next > sofar ? next : sofar],
]);

/** The approximate fuel for weighting one input, and sorting it among the others. */
const INPUT_FUEL = 0.75;

function inputOf(session: Session, key: string, row: Row | undefined): Input {
  const operand = row?.type === RowType.Set ? MemberMap.of(session, key, row) : SortedSet.open(session, key);
  return { operand, size: operand.size, weight: 1 };
}

/**
 * Parses the keys and the allowed options of ZUNION or a relative, and opens the keys. `countAt` is the position of
 * their number.
 */
function* parseRequest(
  session: Session,
  args: Args,
  countAt: number,
  allowed: readonly string[],
): Steps<Request> {
  const count = parseInteger(args[countAt]!);
  if (count < 1) {
    throw new CommandError(`ERR at least 1 input key is needed for '${args[0]!.toLowerCase()}' command`);
  }
  if (countAt + count >= args.length) throw syntaxError();
  const keys = args.slice(countAt + 1, countAt + 1 + count);
  const rows = yield* readAll(session, keys);
  const inputs = yield* mapKeys(session, keys, (key, i) => inputOf(session, key, rows[i]));
  session.spend(INPUT_FUEL * count);
  const request: Request = {
    inputs,
    aggregate: AGGREGATES.get("sum")!,
    ignoresScores: false,
    withScores: false,
    limit: 0,
  };
  for (const cursor = new OptionCursor(args, countAt + 1 + count); cursor.hasMore;) {
    const option = cursor.nextName();
    const needed = option === "weights" ? count : option === "withscores" ? 0 : 1;
    if (!allowed.includes(option)) throw syntaxError();
    applyOption(request, option, cursor.take(needed));
  }
  return request;
}

function applyOption(request: Request, option: string, words: Args): void {
  if (option === "withscores") request.withScores = true;
  else if (option === "limit") request.limit = parseCount(words[0]!, "ERR LIMIT can't be negative");
  else if (option === "weights") {
    request.inputs.forEach((input, i) =>
      input.weight = parseDouble(words[i]!, "ERR weight value is not a float")
    );
  } else {
    const aggregate = AGGREGATES.get(words[0]!.toLowerCase());
    if (aggregate === undefined) throw syntaxError();
    request.aggregate = aggregate;
    request.ignoresScores = aggregate === AGGREGATES.get("count");
  }
}

/** Returns the inputs in the order in which the operation takes them, and how it scores their members. */
function planOf(operation: Operation, request: Request): [Operand[], Scoring] {
  const { aggregate, ignoresScores } = request;
  const inputs = operation === difference ? request.inputs : smallestFirst(request.inputs);
  const weighted = (input: number, score: number) => (ignoresScores ? 1 : score) * inputs[input]!.weight;
  const scoring: Scoring = {
    first: (input, member) => orZero(weighted(input, member.score())),
    // Redis' intersection lets a NaN reach the aggregate, where it makes a sum 0 and loses every comparison.
    combine: operation === intersection
      ? (sofar, input, next) => aggregate(sofar, weighted(input, next))
      : (sofar, input, next) => aggregate(sofar, orZero(weighted(input, next))),
  };
  return [inputs.map(({ operand }) => operand), scoring];
}

/** Announces the work of storing a union, which has the members of its largest input at least, and of all at most. */
function expectUnion(session: Session, inputs: readonly Input[]): void {
  const least = inputs.reduce((most, { size }) => Math.max(most, size), 0);
  const most = inputs.reduce((sum, { size }) => sum + size, 0);
  session.expect?.(READ_FUEL * most + STORED_FUEL * (least + most) / 2, pagesFor(session, least, 0));
}

function* zintercard(session: Session, args: Args): Steps<Reply> {
  const request = yield* parseRequest(session, args, 1, ["limit"]);
  return (yield* intersection(session, ...planOf(intersection, request), request.limit || Infinity)).length;
}

/**
 * Returns the two commands of one operation on sorted sets, such as ZUNION, which returns the result, and ZUNIONSTORE.
 */
function commandsOf(name: string, operation: Operation, options: readonly string[]): RedisCommand[] {
  function* read(session: Session, args: Args): Steps<Reply> {
    const request = yield* parseRequest(session, args, 1, [...options, "withscores"]);
    const members = yield* operation(session, ...planOf(operation, request));
    const scored = (index: number) => ({ name: members.nameAt(index), score: members.scoreAt(index) });
    return yield* membersReply(
      session,
      (yield* members.orderByScore()).values().map(scored),
      request.withScores,
    );
  }
  function* store(session: Session, args: Args): Steps<Reply> {
    session.rows.read(session.db, args[1]!);
    const request = yield* parseRequest(session, args, 2, options);
    if (operation === union) expectUnion(session, request.inputs);
    const members = yield* operation(session, ...planOf(operation, request));
    return yield* storeSortedSet(session, args[1]!, members, `${name}store`);
  }
  return [{ name, ...READ, run: read }, { name: `${name}store`, ...STORE, run: store }];
}

const READ = {
  arity: -3,
  flags: ["readonly"],
  findKeys: (args: Args) => countedKeys(args, 1),
  keySpecs: [keysAt(1, KeyRole.Read, "count")],
  group: "sorted-set",
} as const;
const STORE = {
  arity: -4,
  flags: ["write", "denyoom"],
  keys: [1, 1, 1],
  supplies: 0,
  findKeys: (args: Args) => [...args.slice(1, 2), ...countedKeys(args, 2)],
  keySpecs: [keysAt(1, KeyRole.Overwrite), keysAt(2, KeyRole.Read, "count")],
  group: "sorted-set",
} as const;

export const ZSET_ALGEBRA_COMMANDS: readonly RedisCommand[] = [
  ...commandsOf("zunion", union, ["weights", "aggregate"]),
  ...commandsOf("zinter", intersection, ["weights", "aggregate"]),
  ...commandsOf("zdiff", difference, []),
  { name: "zintercard", ...READ, run: zintercard },
];
