/** RENAME, MOVE and COPY: commands that give a key's value, with its TTL, to another key. */

import { moduleTypeOf } from "../modules/types.ts";
import { SKEW_MS } from "../../platform/timing.ts";
import type { Value } from "../drafts.ts";
import { type Row, RowType } from "../rows.ts";
import { andThen, type Steps } from "../steps.ts";
import { copyCollection } from "../tree/copy.ts";
import { discardPages, notifyOverwrite, replaceKey } from "./access.ts";
import { KeyPages, StoredCollection } from "./collection.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { KeyRole, keysAt } from "./key_specs.ts";
import { parseDatabase } from "./connection.ts";
import { noSuchKey, syntaxError } from "../protocol/errors.ts";
import { CommandError, OK, type Reply } from "../protocol/reply.ts";
import { OptionCursor } from "../protocol/options.ts";
import { hasDeadlines, shiftDeadlines } from "../tree/deadlines.ts";

const SAME_KEY = "ERR source and destination objects are the same";

/**
 * Returns the row with its times converted to the clock of another key's slot. As Unix times they change only if the
 * two clocks provably differ.
 */
function retimed({ rows, db }: Session, row: Row, from: string, to: string, toDb: number): Row {
  if ((row.expiresAtMs === 0 && !hasDeadlines(row)) || rows.shareSlot(from, to)) return row;
  const source = rows.clock(db, from).skew;
  const target = rows.clock(toDb, to).skew;
  const leastMs = target.leastMs - source.mostMs;
  const mostMs = target.mostMs - source.leastMs;
  const aheadMs = leastMs > SKEW_MS || mostMs < -SKEW_MS ? mostMs : 0;
  const offsetMs = rows.clockOffsetMs(toDb, to) - rows.clockOffsetMs(db, from);
  return {
    ...shiftDeadlines(row, aheadMs + offsetMs),
    expiresAtMs: row.expiresAtMs && row.expiresAtMs + aheadMs,
  };
}

/** Stores a copy of the row of `from`, and of its pages, under another key. */
function duplicate(session: Session, row: Row, from: string, to: string, toDb: number): void | Steps<void> {
  const write = (name: string, page?: Value) => session.rows.writePage(toDb, to, name, page, true);
  const { type, expiresAtMs } = row;
  const copied = type === RowType.String ? row.value : andThen(
    new StoredCollection(session, from, type, row).checkRoomFor(0, Infinity, 0, true),
    () => copyCollection(row.value, new KeyPages(session, from), write),
  );
  return andThen(copied, (value: Uint8Array) => {
    replaceKey(session, to, retimed(session, { type, value, expiresAtMs }, from, to, toDb), toDb);
  });
}

/** Moves the row of `from` to another key. Within a slot its pages stay where they are. */
function transfer(session: Session, row: Row, from: string, to: string, toDb: number): void | Steps<void> {
  const { rows, db } = session;
  const deleteSource = () => {
    if (hasDeadlines(row)) rows.writeTimer(db, from, Infinity);
    rows.write(db, from, undefined);
  };
  if (rows.shareSlot(from, to)) {
    replaceKey(session, to, row, toDb);
    return deleteSource();
  }
  return andThen(duplicate(session, row, from, to, toDb), () => {
    discardPages(session, from, db);
    deleteSource();
  });
}

/** Runs RENAME or RENAMENX, and returns whether the key was renamed. */
function rename(session: Session, args: Args, mayReplace: boolean): boolean | Steps<boolean> {
  const from = args[1]!;
  const to = args[2]!;
  const row = session.rows.read(session.db, from);
  const existing = session.rows.head(session.db, to);
  if (row === undefined) throw noSuchKey();
  if (from === to || (existing !== undefined && !mayReplace)) return false;
  return andThen(transfer(session, row, from, to, session.db), () => {
    // Redis deletes the target first, so it counts as new.
    if (existing !== undefined) session.notify("n", "new", session.db, to);
    session.notify("g", "rename_from", session.db, from);
    session.notify("g", "rename_to", session.db, to);
    notifyOverwrite(session, to, existing?.type, row.type);
    return true;
  });
}

function move(session: Session, args: Args): Reply | Steps<Reply> {
  const { rows, db } = session;
  const key = args[1]!;
  const toDb = parseDatabase(args[2]!, session.limits.databases);
  if (toDb === db) throw new CommandError(SAME_KEY);
  const row = rows.read(db, key);
  const existing = rows.head(toDb, key);
  if (row === undefined || existing !== undefined) return 0;
  return andThen(transfer(session, row, key, key, toDb), () => {
    session.notify("g", "move_from", db, key);
    session.notify("g", "move_to", toDb, key);
    return 1;
  });
}

function copy(session: Session, args: Args): Reply | Steps<Reply> {
  const { rows, db } = session;
  const from = args[1]!;
  const to = args[2]!;
  let toDb = db;
  let mayReplace = false;
  for (const cursor = new OptionCursor(args, 3); cursor.hasMore;) {
    if (cursor.accept("replace")) mayReplace = true;
    else if (cursor.accept("db", 1)) toDb = parseDatabase(cursor.next(), session.limits.databases);
    else throw syntaxError();
  }
  if (toDb === db && from === to) throw new CommandError(SAME_KEY);
  const row = rows.read(db, from);
  const existing = rows.head(toDb, to);
  if (row === undefined || (existing !== undefined && !mayReplace)) return 0;
  if (moduleTypeOf(row.type)?.isCopyable === false) {
    throw new CommandError("ERR not supported for this module key");
  }
  return andThen(duplicate(session, row, from, to, toDb), () => {
    if (existing !== undefined) session.notify("n", "new", toDb, to);
    session.notify("g", "copy_to", toDb, to);
    notifyOverwrite(session, to, existing?.type, row.type, toDb);
    return 1;
  });
}

const TWO_KEYS = { keys: [1, 2, 1], supplies: 1, group: "generic" } as const;

export const RENAME_COMMANDS: readonly RedisCommand[] = [
  {
    name: "rename",
    arity: 3,
    flags: ["write"],
    ...TWO_KEYS,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Overwrite)],
    run: (session, args) => andThen(rename(session, args, true), () => OK),
  },
  {
    name: "renamenx",
    arity: 3,
    flags: ["write", "fast"],
    ...TWO_KEYS,
    keySpecs: [keysAt(1, KeyRole.Take), keysAt(2, KeyRole.Create)],
    run: (session, args) => andThen(rename(session, args, false), Number),
  },
  {
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    ...TWO_KEYS,
    keySpecs: [keysAt(1, KeyRole.Read), keysAt(2, KeyRole.Overwrite)],
    run: copy,
  },
  { name: "move", arity: 3, flags: ["write", "fast"], keys: [1, 1, 1], group: "generic", run: move },
];
