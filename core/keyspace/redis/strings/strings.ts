/** Commands that get and set strings, whole or in ranges. */

import { checkHeldBytes, checkReplyBytes } from "../../context.ts";
import { AT_ONCE_FUEL_MAX, mapPaced } from "../../pace.ts";
import { type RowHead, RowType } from "../../rows.ts";
import { andThen, finished, isSteps, type Steps } from "../../steps.ts";
import { deleteKey, KEY_FUEL } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import { MEASURED_SHARE } from "../collection.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole, keysAt, type KeySpec, varying } from "../key_specs.ts";
import { syntaxError, wrongArity } from "../../protocol/errors.ts";
import { parseExpiry, persist, setExpiry, TIME_FORMS, TIME_OPTIONS, type TimeForm } from "../expiry.ts";
import { int64Of, parseInteger, parseIntegerIn } from "../../protocol/numbers.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import {
  AT_ONCE_BYTES_MAX,
  clampRange,
  EMPTY,
  openString,
  overwriteString,
  readString,
  readStringForReply,
  StringValue,
} from "./value.ts";
import { OptionCursor } from "../../protocol/options.ts";
import { COMPARISONS, holds } from "./conditions.ts";

/**
 * The parsed options of SET, MSETEX and GETEX, in lower case. Options that go into the same property, such as NX and
 * XX, exclude each other, but each may be repeated.
 */
interface Options {
  condition?: string;
  ttl?: string;
  get?: string;
  /** The argument of IFEQ or another comparison. */
  compared?: string;
  /** The argument of EX, PX, EXAT or PXAT. */
  time?: { readonly text: string; readonly form: TimeForm };
}

type OptionFields = ReadonlyMap<string, "condition" | "ttl" | "get">;

const TTL_OPTIONS = [...TIME_OPTIONS.keys()].map((name) => [name, "ttl"] as const);
const GETEX_OPTIONS: OptionFields = new Map([...TTL_OPTIONS, ["persist", "ttl"]]);
const MSETEX_OPTIONS: OptionFields = new Map([
  ...TTL_OPTIONS,
  ["keepttl", "ttl"],
  ["nx", "condition"],
  ["xx", "condition"],
]);
const SET_OPTIONS: OptionFields = new Map([
  ...MSETEX_OPTIONS,
  ...COMPARISONS.map((name) => [name, "condition"] as const),
  ["get", "get"],
]);

function parseOptions(args: Args, from: number, fields: OptionFields): Options {
  const options: Options = {};
  for (const cursor = new OptionCursor(args, from); cursor.hasMore;) {
    const name = cursor.nextName();
    const field = fields.get(name);
    if (field === undefined || (options[field] ??= name) !== name) throw syntaxError();
    const form = TIME_OPTIONS.get(name);
    if (form !== undefined) options.time = { text: cursor.next(), form };
    if (COMPARISONS.includes(name)) options.compared = cursor.next();
  }
  return options;
}

/** Whether the condition NX or XX, if either is given, lets a command write a key whose row is `old`. */
function admits(condition: string | undefined, old: RowHead | undefined): boolean {
  return condition !== (old === undefined ? "xx" : "nx");
}

/** SET, and the older commands that are special cases of it. */
function set(
  session: Session,
  args: Args,
  text: string,
  { condition, compared, ttl, get, time }: Options,
): Reply | Steps<Reply> {
  const key = args[1]!;
  const expiry = time && parseExpiry(session, args, time.text, time.form, true);
  const oldValue = get || compared !== undefined ? readString(session, key) : undefined;
  const old = session.rows.head(session.db, key);
  const applies = compared === undefined
    ? admits(condition, old)
    : holds(session, condition!, oldValue, compared);
  const reply = get ? oldValue ?? null : applies ? OK : null;
  if (applies && expiry?.isPast) deleteKey(session, key);
  if (!applies || expiry?.isPast) return reply;
  const storing = overwriteString(session, key, text, ttl === "keepttl" ? old?.expiresAtMs : expiry?.atMs);
  return andThen(storing, () => {
    session.notify("$", "set", session.db, key);
    if (expiry !== undefined) session.notify("g", "expire", session.db, key);
    return reply;
  });
}

function setWithTtl(form: TimeForm): RedisCommand["run"] {
  return (session, args) => set(session, args, args[3]!, { time: { text: args[2]!, form } });
}

function getex(session: Session, args: Args): Reply | Steps<Reply> {
  const key = args[1]!;
  const { ttl, time } = parseOptions(args, 2, GETEX_OPTIONS);
  const row = session.rows.read(session.db, key);
  if (row === undefined) return null;
  return andThen(new StringValue(session, key, row).readForReply(), (value: Uint8Array) => {
    if (time !== undefined) {
      setExpiry(session, key, row, parseExpiry(session, args, time.text, time.form, true));
    } else if (ttl === "persist") persist(session, key, row);
    return value;
  });
}

function getdel(session: Session, args: Args): Reply | Steps<Reply> {
  return andThen(readStringForReply(session, args[1]!), (value: Uint8Array | null) => {
    deleteKey(session, args[1]!);
    return value;
  });
}

/** MGET. It takes a step for each key if they are many, and from its first MiB on. */
function* mget(session: Session, args: Args): Steps<Reply> {
  const { rows, db, limits: { commandBytesMax = Infinity } } = session;
  const fuel = KEY_FUEL.read * args.length;
  if (fuel > AT_ONCE_FUEL_MAX) session.expect?.(fuel);
  const values: Reply[] = [];
  let bytes = 0;
  let isMeasured = false;
  for (let i = 1; i < args.length; i++) {
    const row = rows.read(db, args[i]!);
    const paged = row?.type === RowType.PagedString ? new StringValue(session, args[i]!, row) : undefined;
    const flat = row?.type === RowType.String ? row.value : null;
    bytes += (paged ?? flat)?.length ?? 0;
    const isLong = bytes > AT_ONCE_BYTES_MAX;
    if (isLong && !isMeasured && bytes / i * args.length > MEASURED_SHARE * commandBytesMax) {
      isMeasured = true;
      yield* checkRoomForStrings(session, args.slice(i + 1), bytes);
    }
    checkReplyBytes(session, bytes);
    const value = paged?.readForReply() ?? flat;
    values.push(isSteps(value) ? yield* value : value);
    if (isLong || fuel > AT_ONCE_FUEL_MAX) yield;
  }
  return values;
}

/** Refuses the command at once if the strings at these keys, with `bytes` more, exceed what one command may hold. */
function* checkRoomForStrings(session: Session, keys: Args, bytes: number): Steps<void> {
  const { rows, db } = session;
  if (rows.stringBytes === undefined) return;
  for (const key of keys) yield checkHeldBytes(session, bytes += rows.stringBytes(db, key));
}

/** Returns the keys of an MSET or MSETNX. */
function msetKeys(args: Args): string[] {
  if (args.length % 2 === 0) throw wrongArity(args[0]!.toLowerCase());
  return args.filter((_, i) => i % 2 === 1);
}

/** Estimates the fuel for storing these keys, whose values are among the arguments. */
function fuelToStore(keys: readonly string[], args: Args): number {
  return KEY_FUEL.written * keys.length + args.reduce((bytes, word) => bytes + word.length, 0) / 2048;
}

function mset(session: Session, args: Args): Reply | Steps<Reply> {
  const keys = msetKeys(args);
  const storing = mapPaced(session, keys, fuelToStore(keys, args), (key, i) => {
    finished(overwriteString(session, key, args[2 + 2 * i]!));
    session.notify("$", "set", session.db, key);
  });
  return andThen(storing, () => OK);
}

function msetnx(session: Session, args: Args): Reply | Steps<Reply> {
  const keys = msetKeys(args);
  const rows = mapPaced(session, keys, fuelToStore(keys, args), (key) => session.rows.read(session.db, key));
  return andThen(
    rows,
    (olds: (RowHead | undefined)[]) =>
      olds.some((old) => old !== undefined) ? 0 : andThen(mset(session, args), () => 1),
  );
}

/** Returns the keys of an MSETEX, or none if its count is wrong. */
function msetexKeys(args: Args): string[] {
  const count = Number(int64Of(args[1] ?? "") ?? 0);
  return count > 0 && 2 * count <= args.length - 2
    ? Array.from({ length: count }, (_, i) => args[2 + 2 * i]!)
    : [];
}

/** What MSETEX will do with one key, if the condition admits all. */
interface Plan {
  readonly key: string;
  readonly isAdmitted: boolean;
  readonly expiresAtMs: number | undefined;
}

function msetex(session: Session, args: Args): Reply | Steps<Reply> {
  const count = parseIntegerIn(args[1]!, 1, 2 ** 31 - 1, "ERR invalid numkeys value");
  const keys = msetexKeys(args);
  if (keys.length < count) throw new CommandError("ERR wrong number of key-value pairs");
  const { condition, ttl, time } = parseOptions(args, 2 + 2 * count, MSETEX_OPTIONS);
  const fuel = fuelToStore(keys, args);
  const plans = mapPaced(session, keys, fuel, (key): Plan => {
    // Each key's expiry time goes by the clock of its own slot.
    const expiry = time && parseExpiry(session, [args[0]!, key], time.text, time.form, true);
    const old = session.rows.head(session.db, key);
    return {
      key,
      isAdmitted: admits(condition, old),
      expiresAtMs: ttl === "keepttl" ? old?.expiresAtMs : expiry?.atMs,
    };
  });
  const store = ({ key, expiresAtMs }: Plan, i: number) => {
    finished(overwriteString(session, key, args[3 + 2 * i]!, expiresAtMs));
    if (time !== undefined) session.notify("g", "expire", session.db, key);
    session.notify("$", "set", session.db, key);
  };
  return andThen(
    plans,
    (all: Plan[]) =>
      all.every(({ isAdmitted }) => isAdmitted) ? andThen(mapPaced(session, all, fuel, store), () => 1) : 0,
  );
}

/** Writes the text at this offset of the old value, and sends the notification. Returns the new length. */
function overwrite(
  session: Session,
  args: Args,
  value: StringValue,
  offset: number,
  event: string,
): Reply | Steps<Reply> {
  const text = args.at(-1)!;
  if (offset + text.length > session.stringBytesMax) {
    throw new CommandError("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
  }
  return andThen(value.writeAndSave(offset, text), () => {
    session.notify("$", event, session.db, args[1]!);
    return value.length;
  });
}

function append(session: Session, args: Args): Reply | Steps<Reply> {
  const old = openString(session, args[1]!);
  return overwrite(session, args, old, old.length, "append");
}

function setrange(session: Session, args: Args): Reply | Steps<Reply> {
  const offset = parseInteger(args[2]!);
  if (offset < 0) throw new CommandError("ERR offset is out of range");
  const old = openString(session, args[1]!);
  return args[3] === "" ? old.length : overwrite(session, args, old, offset, "setrange");
}

function getrange(session: Session, args: Args): Reply | Steps<Reply> {
  const start = parseInteger(args[2]!);
  const end = parseInteger(args[3]!);
  const value = openString(session, args[1]!);
  return start < 0 && start > end ? EMPTY : value.readForReply(...clampRange(start, end, value.length));
}

const KEY = { keys: [1, 1, 1], group: "string" } as const;
const READ = { ...KEY, flags: ["readonly"] } as const;
const FAST_READ = { ...KEY, flags: ["readonly", "fast"] } as const;
const STORE = { ...KEY, flags: ["write", "denyoom"], onlyStores: true } as const;
const FAST_STORE = { ...KEY, flags: ["write", "denyoom", "fast"], onlyStores: true } as const;

/** Returns the key's role in a call of SET, which reads the key if it returns the old value or compares with it. */
function setKeyRole(args: Args): KeySpec {
  const readsValue = args.some((word, i) => i >= 3 && /^(get|if\w+)$/i.test(word));
  return readsValue ? KeyRole.ReadAndUpdate : KeyRole.Overwrite;
}

export const STRING_COMMANDS: readonly RedisCommand[] = [
  { name: "get", arity: 2, ...FAST_READ, run: (session, args) => readStringForReply(session, args[1]!) },
  {
    name: "strlen",
    arity: 2,
    ...FAST_READ,
    keySpecs: [KeyRole.Inspect],
    run: (session, args) => openString(session, args[1]!).length,
  },
  { name: "mget", arity: -2, ...FAST_READ, keys: [1, -1, 1], perKey: "each", run: mget },
  { name: "getrange", arity: 4, ...READ, run: getrange },
  { name: "substr", arity: 4, ...READ, run: getrange },
  { name: "getex", arity: -2, ...KEY, flags: ["write", "fast"], onlyStores: true, looksUp: true, run: getex },
  {
    name: "getdel",
    arity: 2,
    ...KEY,
    flags: ["write", "fast"],
    looksUp: true,
    keySpecs: [KeyRole.Take],
    run: getdel,
  },
  {
    name: "set",
    arity: -3,
    ...STORE,
    keySpecs: [varying(KeyRole.ReadAndUpdate)],
    keyRoleOf: setKeyRole,
    run: (session, args) => set(session, args, args[2]!, parseOptions(args, 3, SET_OPTIONS)),
  },
  {
    name: "setnx",
    arity: 3,
    ...FAST_STORE,
    keySpecs: [KeyRole.Create],
    run: (session, args) =>
      andThen(set(session, args, args[2]!, { condition: "nx" }), (reply: Reply) => Number(reply !== null)),
  },
  {
    name: "getset",
    looksUp: true,
    arity: 3,
    ...FAST_STORE,
    run: (session, args) => set(session, args, args[2]!, { get: "get" }),
  },
  { name: "setex", arity: 4, ...STORE, keySpecs: [KeyRole.Overwrite], run: setWithTtl(TIME_FORMS.ex) },
  { name: "psetex", arity: 4, ...STORE, keySpecs: [KeyRole.Overwrite], run: setWithTtl(TIME_FORMS.px) },
  {
    name: "mset",
    arity: -3,
    ...STORE,
    keys: [1, -1, 2],
    perKey: "each",
    keySpecs: [KeyRole.Overwrite],
    run: mset,
  },
  { name: "msetnx", arity: -3, ...STORE, keys: [1, -1, 2], keySpecs: [KeyRole.Create], run: msetnx },
  {
    name: "msetex",
    arity: -4,
    flags: STORE.flags,
    onlyStores: true,
    group: "string",
    findKeys: msetexKeys,
    keySpecs: [keysAt(1, KeyRole.Overwrite, "pairs")],
    run: msetex,
  },
  { name: "append", arity: 3, ...FAST_STORE, keySpecs: [KeyRole.Insert], run: append },
  { name: "setrange", arity: 4, ...STORE, keySpecs: [KeyRole.Update], run: setrange },
];
