/** The commands on whole databases, within a unit. Outside a script or MULTI, the front end runs the reads slot by slot. */

import { type Databases, Refusal, type ScannedKeys } from "../context.ts";
import { type Row, RowType, Space, TYPE_NAMES } from "../rows.ts";
import type { Args } from "../protocol/args.ts";
import type { CommandSpec, RedisCommand, Session } from "./command.ts";
import { KeyCursors, POSITIONS } from "./cursors.ts";
import { syntaxError } from "../protocol/errors.ts";
import { decodeFlushRecord, encodeFlushRecord, type Flush, FLUSH_KEY, withFlush } from "../flush_record.ts";
import { matchesGlob } from "../protocol/glob.ts";
import { discardPages } from "./access.ts";
import { parseCursor, parseScanOptions } from "./members/scan.ts";
import { OK, type Reply } from "../protocol/reply.ts";
import { INDEXES_KEY } from "./search/row.ts";
import { summaryOf } from "../tree/deadlines.ts";
import { parseIntegerIn } from "../protocol/numbers.ts";
import { Trace } from "./trace.ts";
import { parseDatabase } from "./connection.ts";
import { SESSION_KEY_BYTES_MAX } from "../session_rows.ts";
import { hasSessions } from "../../ring/features.ts";
import { hashSlotOf, shardOfHashSlot } from "../../ring/hash_slots.ts";
import { distinct } from "../../platform/text_map.ts";

/** RANDOMKEY chooses among about this many neighbouring keys. */
export const SAMPLE_KEYS = 16;

const WHOLE = { isOnWholeDatabase: true, readsByPattern: () => true } as const;
const READS = { ...WHOLE, flags: ["readonly"] } as const;
const WRITES = { ...WHOLE, flags: ["write"] } as const;

export const DATABASE_SPECS = {
  scan: { name: "scan", arity: -2, ...READS, group: "generic" },
  keys: { name: "keys", arity: 2, ...READS, group: "generic" },
  randomkey: { name: "randomkey", arity: 1, ...READS, group: "generic" },
  dbsize: { name: "dbsize", arity: 1, ...READS, group: "server" },
  flushdb: { name: "flushdb", arity: -1, ...WRITES, group: "server" },
  flushall: { name: "flushall", arity: -1, ...WRITES, group: "server" },
} satisfies Record<string, CommandSpec>;

/** Throws unless the arguments of FLUSHDB or FLUSHALL are SYNC, ASYNC or none. */
export function checkFlushMode(args: Args): void {
  if (args.length > 2 || !["sync", "async"].includes(args[1]?.toLowerCase() ?? "sync")) throw syntaxError();
}

/** Returns the literal prefix of a glob pattern, with which all matching keys begin. */
function prefixOf({ limits }: Session, pattern: string): string {
  return pattern.slice(0, limits.keyBytesMax).split(/[*?[\\]/, 1)[0]!;
}

function existing(
  { rows, db, spend }: Session,
  { keys, types }: Pick<ScannedKeys, "keys" | "types">,
  pattern = "*",
  wantedType?: string,
): string[] {
  return keys.filter((key, i) => {
    spend(key.length * pattern.length / 256);
    if (pattern !== "*" && !matchesGlob(pattern, key)) return false;
    const type = types?.[i] ?? rows.head(db, key)?.type;
    return type !== undefined && (wantedType === undefined || wantedType === TYPE_NAMES[type].toLowerCase());
  });
}

/**
 * Returns the range of slots that commands such as KEYS and SCAN cover: all of them, or only the shard that the client
 * is connected to.
 */
function shownSlots({ shard }: Session, { slots }: Databases): { first: number; count: number } {
  return shard === undefined ? { first: 0, count: slots } : { first: shard, count: Number(shard < slots) };
}

function keys(session: Session, pattern: string): string[] {
  const { db, shard } = session;
  const databases = session.rows.databases();
  const all = databases.keys(db, prefixOf(session, pattern));
  const isShown = (key: string) => shardOfHashSlot(hashSlotOf(key), databases.slots) === shard;
  return existing(session, { keys: shard === undefined ? all : all.filter(isShown) }, pattern);
}

function scan(session: Session, args: Args): Reply {
  const start = parseCursor(args[1]!);
  const { count, pattern = "*", type } = parseScanOptions(args.slice(2), true);
  const databases = session.rows.databases();
  const prefix = prefixOf(session, pattern);
  const pages: string[][] = [];
  const cursors = new KeyCursors(databases.slots);
  let { slot, position } = cursors.placeOf(start);
  const shown = shownSlots(session, databases);
  const end = shown.first + shown.count;
  if (slot < shown.first) {
    slot = shown.first;
    position = 0;
  }
  for (let left = count; left > 0 && slot < end;) {
    const page = databases.scan(session.db, prefix, slot, position, left);
    pages.push(existing(session, page, pattern, type));
    left -= page.visited;
    if ((position = page.next) === 0) slot++;
  }
  return [String(slot < end ? cursors.cursorOf({ slot, position }) : 0), pages.flat()];
}

/** DBSIZE. A user who may read only some keys gets the number of those. */
function dbsize(session: Session): Reply {
  const databases = session.rows.databases();
  return session.shard === undefined && databases.refusalOfAll("read") === undefined
    ? databases.count(session.db)
    : keys(session, "*").length;
}

/** RANDOMKEY. It scans from a random place, and at most once through all slots. */
function randomkey(session: Session): Reply {
  const databases = session.rows.databases();
  const below = (bound: number) => Math.floor(session.random() * bound);
  const shown = shownSlots(session, databases);
  if (shown.count === 0) return null;
  const start = below(shown.count);
  for (let i = 0, position = below(POSITIONS), count = SAMPLE_KEYS; i <= shown.count;) {
    const { keys, next, visited } = databases.scan(
      session.db,
      "",
      shown.first + (start + i) % shown.count,
      position,
      count,
    );
    for (const candidates = [...keys]; candidates.length > 0;) {
      const [key] = existing(session, { keys: candidates.splice(below(candidates.length), 1) });
      if (key !== undefined) return key;
    }
    count += visited;
    if ((position = next) === 0) i++;
  }
  return null;
}

function writableDatabases(session: Session): Databases {
  const databases = session.rows.databases();
  const refusal = databases.refusalOfAll("write");
  if (refusal !== undefined) throw new Refusal("forbidden", refusal);
  return databases;
}

/** Deletes the database's keys that belong to sessions of native clients. They are plain strings, without pages. */
function deleteSessionKeys({ rows, ringLevel = 0 }: Session, db: number, keys: readonly string[]): void {
  if (!hasSessions({ level: ringLevel })) return;
  const candidates = keys.filter((key) => key.length <= SESSION_KEY_BYTES_MAX);
  for (const { key, version } of rows.databases().sessionMarks(db, candidates)) {
    if (rows.version(db, key) === version) rows.write(db, key, undefined);
  }
}

/**
 * SWAPDB. A key stays in its slot, so its pages stay where they are. The keys of sessions are deleted: in the other
 * database they would belong to no session, and stay for ever.
 */
function swapdb(session: Session, args: Args): Reply {
  for (const [i, which] of ["first", "second"].entries()) {
    parseIntegerIn(args[1 + i]!, -(2 ** 31), 2 ** 31 - 1, `ERR invalid ${which} DB index`);
  }
  const { rows } = session;
  const a = parseDatabase(args[1]!, session.limits.databases);
  const b = parseDatabase(args[2]!, session.limits.databases);
  const databases = writableDatabases(session);
  const put = (db: number, key: string, row: Row | undefined, former: Row | undefined) => {
    if (row !== former) rows.write(db, key, row);
    const timerMs = row && summaryOf(row)?.firstMs;
    const formerMs = former && summaryOf(former)?.firstMs;
    if (timerMs !== formerMs) rows.writeTimer(db, key, timerMs ?? Infinity);
  };
  const listed = (a === b ? [] : [a, b]).map((db) => ({ db, keys: databases.keys(db, "") }));
  for (const { db, keys } of listed) deleteSessionKeys(session, db, keys);
  for (const key of distinct(listed.flatMap(({ keys }) => keys))) {
    const inA = rows.read(a, key);
    const inB = rows.read(b, key);
    put(a, key, inB, inA);
    put(b, key, inA, inB);
  }
  noteFlush(session, `SWAPDB ${a} ${b}`);
  return OK;
}

/**
 * Reports a flush or SWAPDB to the front end, which logs it with the client's name, and after a flush invalidates its
 * clients' caches.
 */
function noteFlush(session: Session, change: string): void {
  (session.trace ??= new Trace(false)).flushed(change);
}

/** FLUSHDB and FLUSHALL. At a shard port they empty only its shard, as at a master of Redis Cluster. */
function flush(session: Session, args: Args, which: number | "all"): Reply {
  checkFlushMode(args);
  const databases = writableDatabases(session);
  const command = which === "all" ? "FLUSHALL" : `FLUSHDB ${which}`;
  const { first, count } = shownSlots(session, databases);
  const shard = count === databases.slots ? undefined : first;
  const filled = count === 0 ? [] : databases.filled(which, shard);
  for (const db of filled) {
    databases.clear(db, (key) => {
      if (discardPages(session, key, db) !== undefined) session.rows.write(db, key, undefined);
    }, shard);
  }
  // As in Redis, the indexes go with the keys of their database. All shards share them, so they go with the last keys.
  const dropsIndexes = (which === "all" || which === 0) &&
    session.rows.head(Space.System, INDEXES_KEY) !== undefined &&
    (shard === undefined || databases.count(0) === 0);
  if (dropsIndexes) session.rows.write(Space.System, INDEXES_KEY, undefined);
  const hasDeleted = filled.length > 0;
  if (hasDeleted || (shard !== undefined && count > 0)) {
    recordFlush(session, { atMs: Math.floor(session.nowMs), command, shard, hasDeleted });
  }
  noteFlush(session, command);
  return OK;
}

function recordFlush({ rows }: Session, flush: Flush): void {
  const row = rows.read(Space.System, FLUSH_KEY);
  const value = encodeFlushRecord(withFlush(row && decodeFlushRecord(row.value), flush));
  rows.write(Space.System, FLUSH_KEY, { type: RowType.String, value, expiresAtMs: 0 });
}

export const WHOLE_DATABASE_COMMANDS: readonly RedisCommand[] = [
  { name: "swapdb", arity: 3, flags: ["write"], readsByPattern: () => true, group: "server", run: swapdb },
  { ...DATABASE_SPECS.scan, run: scan },
  { ...DATABASE_SPECS.keys, run: (session, args) => keys(session, args[1]!) },
  { ...DATABASE_SPECS.randomkey, run: randomkey },
  { ...DATABASE_SPECS.dbsize, run: dbsize },
  { ...DATABASE_SPECS.flushdb, run: (session, args) => flush(session, args, session.db) },
  {
    ...DATABASE_SPECS.flushall,
    run: (session, args) => flush(session, args, "all"),
  },
];
