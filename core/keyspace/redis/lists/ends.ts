/** Commands that push to, pop from and move between the ends of lists, blocking or not. */

import { RowType } from "../../rows.ts";
import { andThen, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import { ADDS, Blocked, type RedisCommand, type Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { wrongArity } from "../../protocol/errors.ts";
import { countedKeys, parseMultiPop, popFirst } from "../multi_pop.ts";
import { parseCount, parseTimeoutSeconds } from "../../protocol/numbers.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import {
  areMany,
  type End,
  ONE_LIST,
  openList,
  parseEnd,
  popMany,
  popOne,
  push,
  pushInSteps,
} from "./list.ts";

const END_NAMES = ["left", "right"] as const;
const AWAITS_LIST = { awaits: RowType.List, kind: () => "list" } as const;

function pushTo(session: Session, args: Args, end: End, mayCreate: boolean): Reply | Steps<Reply> {
  const list = openList(session, args[1]!);
  if (!list.exists && !mayCreate) return 0;
  const elements = args.slice(2);
  return andThen(areMany(elements) ? pushInSteps(list, end, elements) : push(list, end, elements), () => {
    list.save(`${end}push`);
    return list.tree.count;
  });
}

/** Pops one element from an end of a list. Returns null if the key does not exist. */
function popElement(session: Session, key: string, end: End): string | null {
  const list = openList(session, key);
  if (!list.exists) return null;
  const element = popOne(list, end);
  list.save(`${end}pop`);
  return element;
}

/** Pops up to `count` elements from an end of a list. */
function popElements(session: Session, key: string, end: End, count: number): Reply | Steps<Reply> {
  const list = openList(session, key);
  if (!list.exists) return NULL_ARRAY;
  return andThen(count === 1 ? [popOne(list, end)] : popMany(list, end, count), (elements: string[]) => {
    if (count > 0) list.save(`${end}pop`);
    return elements;
  });
}

function popOneKey(session: Session, args: Args, end: End): Reply | Steps<Reply> {
  if (args.length > 3) throw wrongArity(`${end}pop`);
  if (args.length === 3) return popElements(session, args[1]!, end, parseCount(args[2]!));
  return popElement(session, args[1]!, end);
}

/** Pops as LMPOP does, and replies with the key and the elements. */
function popWithKey(session: Session, key: string, end: End, count: number): Reply | Steps<Reply> {
  return andThen(popElements(session, key, end, count), (elements: Reply) => [key, elements]);
}

function blockedPop(args: Args): Blocked {
  return new Blocked(args.slice(1, -1), parseTimeoutSeconds(args.at(-1)!), NULL_ARRAY);
}

function blockingPop(session: Session, args: Args, end: End): Reply | Blocked | Steps<Reply | Blocked> {
  const blocked = blockedPop(args);
  return popFirst<Reply | Blocked>(
    session,
    blocked.keys,
    blocked,
    (key) => [key, popElement(session, key, end)],
  );
}

function lmpop(session: Session, args: Args): Reply | Steps<Reply> {
  const { keys, end, count } = parseMultiPop(args, 1, END_NAMES);
  return popFirst<Reply>(session, keys, NULL_ARRAY, (key) => popWithKey(session, key, parseEnd(end), count));
}

function blockedMultiPop(args: Args): Blocked {
  return new Blocked(parseMultiPop(args, 2, END_NAMES).keys, parseTimeoutSeconds(args[1]!), NULL_ARRAY);
}

function blmpop(session: Session, args: Args): Reply | Blocked | Steps<Reply | Blocked> {
  const { keys, end, count } = parseMultiPop(args, 2, END_NAMES);
  const blocked = blockedMultiPop(args);
  return popFirst<Reply | Blocked>(
    session,
    keys,
    blocked,
    (key) => popWithKey(session, key, parseEnd(end), count),
  );
}

function undoPop(end: End, [key, ...elements]: Args): Args {
  return [`${end}push`, key!, ...elements.reverse()];
}

/** Moves one element from the first key to the second, and returns it. */
function move(session: Session, args: Args, fromEnd: End, toEnd: End): string | null {
  const from = args[1]!;
  const to = args[2]!;
  // A trial run must find both misses, even though it takes the source for empty.
  session.rows.readDraft(session.db, to);
  const source = openList(session, from);
  if (!source.exists) return null;
  const target = from === to ? source : openList(session, to);
  const element = popOne(source, fromEnd);
  push(target, toEnd, [element]);
  if (target === source) source.save(`${toEnd}push`, `${fromEnd}pop`);
  else {
    target.save(`${toEnd}push`);
    source.save(`${fromEnd}pop`);
  }
  return element;
}

function blockingMove(session: Session, args: Args, fromEnd: End, toEnd: End): Reply | Blocked {
  const timeoutMs = parseTimeoutSeconds(args.at(-1)!);
  return move(session, args, fromEnd, toEnd) ??
    new Blocked([args[1]!], timeoutMs, NULL_ARRAY, undefined, null);
}

function commandsOf(end: End): RedisCommand[] {
  const pushing = {
    arity: -3,
    flags: ["write", "denyoom", "fast"],
    ...ONE_LIST,
    ...ADDS,
    keySpecs: [KeyRole.Insert],
  } as const;
  return [
    { name: `${end}push`, ...pushing, run: (session, args) => pushTo(session, args, end, true) },
    { name: `${end}pushx`, ...pushing, run: (session, args) => pushTo(session, args, end, false) },
    {
      name: `${end}pop`,
      arity: -2,
      flags: ["write", "fast"],
      ...ONE_LIST,
      keySpecs: [KeyRole.Take],
      run: (session, args) => popOneKey(session, args, end),
    },
    {
      name: `b${end}pop`,
      arity: -3,
      flags: ["write", "blocking"],
      keys: [1, -2, 1],
      group: "list",
      keySpecs: [KeyRole.Take],
      run: (session, args) => blockingPop(session, args, end),
      blocking: { ...AWAITS_LIST, ifAbsent: blockedPop, undo: (_, popped) => undoPop(end, popped) },
    },
  ];
}

const MOVING = { flags: ["write", "denyoom"], keys: [1, 2, 1], supplies: 1, group: "list" } as const;
const BLOCKING_MOVE = {
  ...MOVING,
  flags: ["write", "denyoom", "blocking"],
  blocking: AWAITS_LIST,
} as const;

export const LIST_END_COMMANDS: readonly RedisCommand[] = [
  ...commandsOf("l"),
  ...commandsOf("r"),
  {
    name: "lmpop",
    arity: -4,
    flags: ["write"],
    findKeys: (args) => countedKeys(args, 1),
    group: "list",
    keySpecs: [keysAt(1, KeyRole.Take, "count")],
    run: lmpop,
  },
  {
    name: "blmpop",
    arity: -5,
    flags: ["write", "blocking"],
    findKeys: (args) => countedKeys(args, 2),
    group: "list",
    keySpecs: [keysAt(2, KeyRole.Take, "count")],
    run: blmpop,
    blocking: {
      ...AWAITS_LIST,
      ifAbsent: blockedMultiPop,
      undo: (args, popped) => undoPop(parseEnd(parseMultiPop(args, 2, END_NAMES).end), popped),
    },
  },
  {
    name: "rpoplpush",
    arity: 3,
    ...MOVING,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Insert)],
    run: (session, args) => move(session, args, "r", "l"),
  },
  {
    name: "lmove",
    arity: 5,
    ...MOVING,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Insert)],
    run: (session, args) => move(session, args, parseEnd(args[3]!), parseEnd(args[4]!)),
  },
  {
    name: "brpoplpush",
    arity: 4,
    ...BLOCKING_MOVE,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Insert)],
    run: (session, args) => blockingMove(session, args, "r", "l"),
  },
  {
    name: "blmove",
    arity: 6,
    ...BLOCKING_MOVE,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Insert)],
    run: (session, args) => blockingMove(session, args, parseEnd(args[3]!), parseEnd(args[4]!)),
  },
];
