/** Commands on keys of any type. */

import { mapPaced } from "../pace.ts";
import { TYPE_NAMES } from "../rows.ts";
import { andThen, type Steps } from "../steps.ts";
import { deleteKey, KEY_FUEL } from "./access.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { KeyRole } from "./key_specs.ts";
import type { Reply } from "../protocol/reply.ts";

function del(session: Session, args: Args): Reply | Steps<Reply> {
  const fuel = KEY_FUEL.written * args.length;
  return andThen(mapPaced(session, args.slice(1), fuel, (key) => deleteKey(session, key)), countOf);
}

function exists(session: Session, args: Args): Reply | Steps<Reply> {
  const isThere = (key: string) => session.rows.head(session.db, key) !== undefined;
  return andThen(mapPaced(session, args.slice(1), KEY_FUEL.read * args.length, isThere), countOf);
}

function countOf(results: readonly boolean[]): number {
  return results.reduce((count, result) => count + Number(result), 0);
}

function type({ rows, db }: Session, args: Args): Reply {
  const row = rows.head(db, args[1]!);
  return { type: "status", text: row === undefined ? "none" : TYPE_NAMES[row.type] };
}

const ONE_KEY = { keys: [1, 1, 1], group: "generic" } as const;
const ALL_KEYS = { keys: [1, -1, 1], group: "generic" } as const;

export const KEY_COMMANDS: readonly RedisCommand[] = [
  {
    name: "del",
    arity: -2,
    flags: ["write"],
    ...ALL_KEYS,
    perKey: "once",
    keySpecs: [KeyRole.Remove],
    run: del,
  },
  {
    name: "unlink",
    arity: -2,
    flags: ["write", "fast"],
    ...ALL_KEYS,
    perKey: "once",
    keySpecs: [KeyRole.Remove],
    run: del,
  },
  {
    name: "exists",
    arity: -2,
    flags: ["readonly", "fast"],
    ...ALL_KEYS,
    onlyInspects: true,
    perKey: "each",
    keySpecs: [KeyRole.Inspect],
    run: exists,
  },
  {
    name: "touch",
    alwaysTouches: true,
    needsOwner: true,
    arity: -2,
    flags: ["readonly", "fast"],
    ...ALL_KEYS,
    perKey: "each",
    keySpecs: [KeyRole.Inspect],
    run: exists,
  },
  {
    name: "type",
    arity: 2,
    flags: ["readonly", "fast"],
    ...ONE_KEY,
    onlyInspects: true,
    keySpecs: [KeyRole.Inspect],
    run: type,
  },
];
