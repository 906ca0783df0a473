/** The commands that set, report and remove the TTLs of hash fields, and HGETDEL. */

import { collected, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { CONDITIONS, type Expiry, TIME_FORMS, type TimeForm } from "../expiry.ts";
import { spendOnRepeat } from "../members/repeats.ts";
import type { Reply } from "../../protocol/reply.ts";
import { parseAccessOptions, parseDeadline, parseExpireOptions, parseFields } from "./arguments.ts";
import { Hash } from "./hash.ts";

/** The codes with which HEXPIRE, HPERSIST, HTTL and their relatives reply for each field. */
const Result = { Absent: -2, NoTtl: -1, Unchanged: 0, Changed: 1, Deleted: 2 } as const;

const open = (session: Session, args: Args) => Hash.at(session, args[1]!, args);
const forEach = <T>(fields: Args, work: (field: string) => T) => collected(fields.values().map(work));
const eventOf = ({ isPast }: Expiry) => isPast ? "hdel" : "hexpire";

function applyExpiry(hash: Hash, field: string, { atMs, isPast }: Expiry): number {
  if (isPast) hash.delete(field);
  else hash.expireAt(field, atMs);
  return isPast ? Result.Deleted : Result.Changed;
}

function* expire(session: Session, args: Args, form: TimeForm): Steps<Reply> {
  const hash = Hash.forTtls(session, args[1]!, args);
  const expiry = parseDeadline(session, args, args[2]!, form);
  const { fields, condition = "" } = parseExpireOptions(args);
  const holds = CONDITIONS.get(condition);
  const results = yield* forEach(fields, (field) => {
    if (!hash.has(field)) return Result.Absent;
    return holds?.(expiry.atMs, hash.expiryOf(field)) === false
      ? Result.Unchanged
      : applyExpiry(hash, field, expiry);
  });
  if (results.some((result) => result > Result.Unchanged)) hash.save(eventOf(expiry));
  return results;
}

function report(session: Session, args: Args, { unitMs, isRelative }: TimeForm): Steps<Reply> {
  const hash = open(session, args);
  return forEach(parseFields(args), (field) => {
    const atMs = hash.expiryOf(field);
    if (atMs === Infinity) return hash.has(field) ? Result.NoTtl : Result.Absent;
    const fromMs = isRelative ? session.rows.clock(session.db, args[1]!).latestMs : 0;
    return Math.ceil(Math.max(1, atMs - fromMs) / unitMs);
  });
}

function* hpersist(session: Session, args: Args): Steps<Reply> {
  const hash = open(session, args);
  const results = yield* forEach(
    parseFields(args),
    (field) => hash.persist(field) ? Result.Changed : hash.has(field) ? Result.NoTtl : Result.Absent,
  );
  if (results.includes(Result.Changed)) hash.save("hpersist");
  return results;
}

/**
 * Returns the values of these fields of a hash, and calls `change` for each field that exists. `change` returns whether
 * it has changed the hash.
 */
function* getAndChange(
  session: Session,
  hash: Hash,
  fields: Args,
  event: string,
  change: (field: string) => boolean,
): Steps<Reply> {
  let isChanged = false;
  const values = yield* forEach(fields, (field) => {
    const value = hash.get(field);
    if (value !== undefined && change(field)) isChanged = true;
    return spendOnRepeat(session, value ?? null);
  });
  if (isChanged) hash.save(event);
  return values;
}

function hgetdel(session: Session, args: Args): Steps<Reply> {
  const hash = open(session, args);
  return getAndChange(session, hash, parseFields(args), "hdel", (field) => hash.delete(field));
}

function hgetex(session: Session, args: Args): Steps<Reply> {
  const hash = Hash.forTtls(session, args[1]!, args);
  const { fields, ttl, expiry } = parseAccessOptions(session, args, false);
  return expiry === undefined
    ? getAndChange(session, hash, fields, "hpersist", (field) => ttl === "persist" && hash.persist(field))
    : getAndChange(
      session,
      hash,
      fields,
      eventOf(expiry),
      (field) => applyExpiry(hash, field, expiry) > Result.Unchanged,
    );
}

function* hsetex(session: Session, args: Args): Steps<Reply> {
  const { fields: words, condition, keyCondition, ttl, expiry } = parseAccessOptions(session, args, true);
  const fields = words.filter((_, i) => i % 2 === 0);
  const hash = Hash.forTtls(session, args[1]!, fields);
  if (keyCondition === (session.rows.head(session.db, args[1]!) === undefined ? "xx" : "nx")) return 0;
  if (
    condition !== undefined &&
    (yield* forEach(fields, (field) => hash.has(field))).includes(condition === "fnx")
  ) return 0;
  yield* hash.setAll(fields.map((name, i) => ({ name, value: words[2 * i + 1]! })));
  if (expiry?.isPast) {
    // Subscribers hear of a new key although it goes at once.
    hash.save("hset");
    yield* hash.deleteAll(fields);
    hash.save("hdel");
  } else if (expiry !== undefined) {
    yield* forEach(fields, (field) => hash.expireAt(field, expiry.atMs));
    hash.save("hset", "hexpire");
  } else {
    if (ttl !== "keepttl") yield* forEach(fields, (field) => hash.persist(field));
    hash.save("hset");
  }
  return 1;
}

const WRITE = { keys: [1, 1, 1], group: "hash", flags: ["write", "fast"] } as const;
const STORE = { ...WRITE, onlyStores: true } as const;
const READ = { ...WRITE, flags: ["readonly", "fast"], needsOwner: true } as const;
const { ex, px, exat, pxat } = TIME_FORMS;

export const FIELD_TTL_COMMANDS: readonly RedisCommand[] = [
  {
    name: "hexpire",
    arity: -6,
    ...STORE,
    keySpecs: [KeyRole.Update],
    run: (session, args) => expire(session, args, ex),
  },
  {
    name: "hpexpire",
    arity: -6,
    ...STORE,
    keySpecs: [KeyRole.Update],
    run: (session, args) => expire(session, args, px),
  },
  {
    name: "hexpireat",
    arity: -6,
    ...STORE,
    keySpecs: [KeyRole.Update],
    run: (session, args) => expire(session, args, exat),
  },
  {
    name: "hpexpireat",
    arity: -6,
    ...STORE,
    keySpecs: [KeyRole.Update],
    run: (session, args) => expire(session, args, pxat),
  },
  { name: "httl", arity: -5, ...READ, run: (session, args) => report(session, args, ex) },
  { name: "hpttl", arity: -5, ...READ, run: (session, args) => report(session, args, px) },
  { name: "hexpiretime", arity: -5, ...READ, run: (session, args) => report(session, args, exat) },
  { name: "hpexpiretime", arity: -5, ...READ, run: (session, args) => report(session, args, pxat) },
  { name: "hpersist", arity: -5, ...STORE, keySpecs: [KeyRole.Update], run: hpersist },
  { name: "hgetex", arity: -5, ...STORE, run: hgetex },
  {
    name: "hsetex",
    arity: -6,
    ...STORE,
    flags: ["write", "denyoom", "fast"],
    keySpecs: [KeyRole.Update],
    run: hsetex,
  },
  { name: "hgetdel", arity: -5, ...WRITE, keySpecs: [KeyRole.Take], run: hgetdel },
];
