/** A few list commands over one JSON row per key, so that the router's blocking is tested apart from any data type. */

import { Blocked, type RedisCommand, type Session } from "../../../../core/keyspace/redis/command.ts";
import { wrongType } from "../../../../core/keyspace/redis/errors.ts";
import { NULL_ARRAY } from "../../../../core/keyspace/redis/reply.ts";
import { REDIS_COMMANDS } from "../../../../core/keyspace/redis/table.ts";
import { RowType } from "../../../../core/keyspace/rows.ts";
import { bytesOf, textOf } from "../../storage/world.ts";

function load({ rows, db }: Session, key: string): string[] {
  const row = rows.read(db, key);
  if (row !== undefined && row.type !== RowType.List) throw wrongType();
  return row === undefined ? [] : JSON.parse(textOf(row.value));
}

function store({ rows, db }: Session, key: string, list: string[]): number {
  const row = { type: RowType.List, value: bytesOf(JSON.stringify(list)), expiresAtMs: 0 };
  rows.write(db, key, list.length === 0 ? undefined : row);
  return list.length;
}

function pop(name: string, take: (list: string[]) => string | undefined): RedisCommand {
  const run: RedisCommand["run"] = (session, args) => {
    const keys = args.slice(1, -1);
    for (const key of keys) {
      const list = load(session, key), element = take(list);
      if (element !== undefined) return store(session, key, list), [key, element];
    }
    return new Blocked(keys, 1000 * Number(args.at(-1)), NULL_ARRAY);
  };
  return { name, arity: -3, flags: ["write", "blocking"], keys: [1, -2, 1], group: "list", run };
}

const WRITE = { arity: -3, flags: ["write"], keys: [1, 1, 1], group: "list" } as const;
const ROWS: readonly RedisCommand[] = [
  pop("blpop", (list) => list.shift()),
  pop("brpop", (list) => list.pop()),
  {
    ...WRITE,
    name: "lpush",
    run: (s, [, key, ...more]) => store(s, key!, [...more.reverse(), ...load(s, key!)]),
  },
  { ...WRITE, name: "rpush", run: (s, [, key, ...more]) => store(s, key!, [...load(s, key!), ...more]) },
  { ...WRITE, name: "lrange", flags: ["readonly"], run: (s, [, key]) => load(s, key!) },
];

/** Adds the rows that the command table lacks. */
export function addFakeLists(): void {
  const table = REDIS_COMMANDS as Map<string, RedisCommand>;
  for (const row of ROWS) if (!table.has(row.name)) table.set(row.name, row);
}
