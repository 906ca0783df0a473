/** Turns a unit from the wire into a command of the transaction layer. */

import type { Context, Rows } from "../../keyspace/context.ts";
import type { Args } from "../../keyspace/redis/command.ts";
import { runUnit } from "../../keyspace/redis/session.ts";
import { REDIS_COMMANDS } from "../../keyspace/redis/table.ts";
import { declaredKeys } from "../../keyspace/redis/unit.ts";
import { DATABASES, rowName, RowType } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Atomic } from "../../txn/batch.ts";
import { type BlockedOn, Completion, KeyPositions, type RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/** The type that a blocking command waits for, by its group. */
const AWAITED_TYPES: ReadonlyMap<string, RowType> = new Map([
  ["list", RowType.List],
  ["sorted-set", RowType.SortedSet],
  ["stream", RowType.Stream],
]);

/** @throws KvError `invalid` */
export function atomicOf(unit: RedisUnit): Atomic {
  const { db, protocol, multi, watched, connection, age, stay, awaited, isLong = false } = unit;
  const calls = unit.calls.map(({ args }) => args.map((arg) => readBinary(arg)));
  for (const each of [unit, ...watched]) checkDatabase(each.db);
  if (protocol !== 2 && protocol !== 3) throw new KvError("invalid", `there is no RESP version ${protocol}`);
  if (!multi && calls.length > 1) throw new KvError("invalid", "only a MULTI can have several calls");
  const keys = declaredKeys(db, calls, watched);
  const locate = ({ rows }: Context) => {
    const found = watched.map(({ db, key }) => ({ db, key, position: rows.position(db, readBinary(key)) }));
    return KeyPositions.encode({ keys: found }).finish();
  };
  const run: Atomic["run"] = function* (context, touched) {
    const rows = awaited === undefined ? undefined : withoutOtherTypes(context.rows, calls[0] ?? [], awaited);
    const completion = yield* runUnit(rows === undefined ? context : { ...context, rows }, unit, calls);
    if (keys.length === 1 && touched().every((key) => key === keys[0])) completion.confined = true;
    return Completion.encode(completion).finish();
  };
  return { keys, connection, age, stay, isLong, run: multi || calls.length > 0 ? run : locate };
}

/** @throws KvError `invalid` for the spaces that no request may name */
export function checkDatabase(db: number): void {
  if (db >= DATABASES) throw new KvError("invalid", `there is no database ${db}`);
}

/** A blocked client stays blocked when one of its keys gets another type, as in Redis. Only a consumer group is told. */
function withoutOtherTypes(rows: Rows, [name = ""]: Args, { keys }: BlockedOn): Rows | undefined {
  const command = REDIS_COMMANDS.get(name.toLowerCase());
  const type = AWAITED_TYPES.get(command?.group ?? "");
  if (type === undefined || command?.name === "xreadgroup") return undefined;
  const awaited = new Set(keys.map(({ db, key }) => rowName(db, readBinary(key))));
  const read: Rows["read"] = (space, key) => {
    const row = rows.read(space, key);
    return row?.type !== type && awaited.has(rowName(space, key)) ? undefined : row;
  };
  return new Proxy(rows, {
    get: (_, method: keyof Rows) => method === "read" ? read : rows[method].bind(rows),
  });
}
