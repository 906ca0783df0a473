/** The commands that remove and return the members with the lowest or highest scores. */

import { RowType } from "../../rows.ts";
import { andThen, collected, finished, type Steps } from "../../steps.ts";
import { BULK_MIN } from "../../tree/tree.ts";
import type { Args } from "../../protocol/args.ts";
import { Blocked, type BlockingSpec, type RedisCommand, type Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { countedKeys, parseMultiPop, popFirst } from "../multi_pop.ts";
import { parseCount, parseTimeoutSeconds } from "../../protocol/numbers.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { membersReply, pairOf } from "./replies.ts";
import type { Scored } from "../../tree/scores.ts";
import { SortedSet } from "./sorted_set.ts";

const ENDS = ["min", "max"] as const;
type End = typeof ENDS[number];

function pop(set: SortedSet, end: End, count: number): Scored[] | Steps<Scored[]> {
  const length = Math.min(count, set.size);
  if (length === 0) return [];
  const from = end === "min" ? 0 : set.size - length;
  const members = set.range(from, from + length, end === "max");
  const taken = length < BULK_MIN
    ? [...members]
    : andThen(set.checkRoomForRange(from, from + length), () => collected(members));
  return andThen(taken, (popped: Scored[]) => {
    const saved = andThen(set.removeRange(from, from + length), () => set.save(`zpop${end}`));
    return andThen(saved, () => popped);
  });
}

function zpop(session: Session, args: Args, end: End): Reply | Steps<Reply> {
  if (args.length > 3) throw syntaxError();
  const count = args.length === 2 ? 1 : parseCount(args[2]!);
  return andThen<Scored[], Reply>(
    pop(SortedSet.open(session, args[1]!), end, count),
    (popped) => args.length === 2 ? popped.flatMap(pairOf) : membersReply(session, popped, true),
  );
}

function blockedPop(args: Args): Blocked {
  return new Blocked(args.slice(1, -1), parseTimeoutSeconds(args.at(-1)!), NULL_ARRAY);
}

function bzpop(session: Session, args: Args, end: End): Reply | Blocked | Steps<Reply | Blocked> {
  const blocked = blockedPop(args);
  return popFirst<Reply | Blocked>(
    session,
    blocked.keys,
    blocked,
    (key) => [key, ...finished(pop(SortedSet.open(session, key), end, 1)).flatMap(pairOf)],
  );
}

function blockedMultiPop(args: Args): Blocked {
  return new Blocked(parseMultiPop(args, 2, ENDS).keys, parseTimeoutSeconds(args[1]!), NULL_ARRAY);
}

function zmpop(session: Session, args: Args, blocks: boolean): Reply | Blocked | Steps<Reply | Blocked> {
  const { keys, end, count } = parseMultiPop(args, blocks ? 2 : 1, ENDS);
  const nothing = blocks ? blockedMultiPop(args) : NULL_ARRAY;
  return popFirst<Reply | Blocked>(session, keys, nothing, (key) =>
    andThen<Scored[], Reply>(
      pop(SortedSet.open(session, key), end, count),
      (popped) => [key, popped.map(pairOf)],
    ));
}

const BLOCKING: BlockingSpec = {
  awaits: RowType.SortedSet,
  kind: () => "sorted set",
  // Members and scores become scores and members. A member that has been added again keeps its newer score.
  undo: (_, [key, ...pairs]) => ["zadd", key!, "nx", ...pairs.reverse()],
};

const group = "sorted-set";

export const ZSET_POP_COMMANDS: readonly RedisCommand[] = [
  ...ENDS.flatMap((end): RedisCommand[] => [
    {
      name: `zpop${end}`,
      arity: -2,
      flags: ["write", "fast"],
      keys: [1, 1, 1],
      group,
      keySpecs: [KeyRole.Take],
      run: (session, args) => zpop(session, args, end),
    },
    {
      name: `bzpop${end}`,
      arity: -3,
      flags: ["write", "blocking", "fast"],
      keys: [1, -2, 1],
      group,
      keySpecs: [KeyRole.Take],
      run: (session, args) => bzpop(session, args, end),
      blocking: { ...BLOCKING, ifAbsent: blockedPop },
    },
  ]),
  {
    name: "zmpop",
    arity: -4,
    flags: ["write"],
    findKeys: (args) => countedKeys(args, 1),
    group,
    keySpecs: [keysAt(1, KeyRole.Take, "count")],
    run: (session, args) => zmpop(session, args, false),
  },
  {
    name: "bzmpop",
    arity: -5,
    flags: ["write", "blocking"],
    findKeys: (args) => countedKeys(args, 2),
    group,
    keySpecs: [keysAt(2, KeyRole.Take, "count")],
    run: (session, args) => zmpop(session, args, true),
    blocking: { ...BLOCKING, ifAbsent: blockedMultiPop },
  },
];
