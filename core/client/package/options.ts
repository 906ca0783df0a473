/**
 * Checks the options of the package's calls.
 *
 * An ignored TTL or condition would store something that the caller did not mean, and an ignored database or login would
 * store it elsewhere or with other rights. So an unknown option that looks like one of these is refused. Any other unknown
 * option gets one warning: existing programs may pass such options, and must keep working.
 */

import { describe, invalid, tagOf } from "./errors.ts";
import type { Log, LogLevel } from "../../platform/ports.ts";

/** Every option of any call, with the right type. The internal client checks the ranges. */
export interface Options {
  timeoutMs?: number;
  signal?: AbortSignal;
  ttlMs?: number;
  keepTtl?: boolean;
  ifVersion?: number;
  ifAbsent?: boolean;
  waitMs?: number;
  /** The key after which a list starts. Its type is checked later, like that of any key. */
  after?: unknown;
  limit?: number;
  keysOnly?: boolean;
  reverse?: boolean;
  partial?: boolean;
  prefix?: string;
  tls?: string;
  token?: string;
  user?: string;
  password?: string;
  db?: number;
  logLevel?: LogLevel;
  pingPeriodMs?: number;
}

type Type = readonly [description: string, matches: (value: unknown) => boolean];

const NUMBER: Type = ["a number", (value) => typeof value === "number" && !Number.isNaN(value)];
const BOOLEAN: Type = ["true or false", (value) => typeof value === "boolean"];
const STRING: Type = ["a string", (value) => typeof value === "string"];
const LOG_LEVELS: readonly unknown[] = ["debug", "info", "warn", "error"] satisfies LogLevel[];

const TYPES: Readonly<Record<keyof Options, Type>> = {
  timeoutMs: NUMBER,
  signal: ["an AbortSignal", isSignal],
  ttlMs: NUMBER,
  keepTtl: BOOLEAN,
  ifVersion: NUMBER,
  ifAbsent: BOOLEAN,
  waitMs: NUMBER,
  after: ["a key", () => true],
  limit: NUMBER,
  keysOnly: BOOLEAN,
  reverse: BOOLEAN,
  partial: BOOLEAN,
  prefix: STRING,
  tls: STRING,
  token: STRING,
  user: STRING,
  password: STRING,
  db: ["a whole number from 0", (value) => typeof value === "number" && value === value >>> 0],
  logLevel: [`one of ${LOG_LEVELS.join(", ")}`, (value) => LOG_LEVELS.includes(value)],
  pingPeriodMs: ["a number above 0", (value) => typeof value === "number" && value > 0 && value < Infinity],
};

const CALL = ["timeoutMs", "signal"] as const;
const ACCEPTED = {
  connect: ["timeoutMs", "prefix", "tls", "token", "user", "password", "db", "logLevel", "pingPeriodMs"],
  get: CALL,
  getMany: CALL,
  put: ["ttlMs", "keepTtl", "ifAbsent", "ifVersion", ...CALL],
  delete: ["ifVersion", "ifAbsent", ...CALL],
  add: ["ttlMs", ...CALL],
  ttl: CALL,
  expire: ["ifVersion", ...CALL],
  persist: ["ifVersion", ...CALL],
  transact: CALL,
  "tx.get": [],
  "tx.put": ["ttlMs"],
  "tx.delete": [],
  list: ["after", "limit", "keysOnly", "reverse", "partial", ...CALL],
  count: CALL,
  deleteAll: CALL,
  watch: ["signal"],
  resumeWatch: ["signal"],
  "the argument { prefix }": [],
  lock: ["ttlMs", "waitMs", ...CALL],
  elect: ["ttlMs", "waitMs", ...CALL],
  leader: CALL,
  watchLeader: ["signal"],
  session: ["ttlMs", ...CALL],
  "session.put": ["ifAbsent", "ifVersion", ...CALL],
} as const satisfies Record<string, readonly (keyof Options)[]>;

export type Method = keyof typeof ACCEPTED;

/** The methods that only read. They do not refuse the options of a put, since a program may pass one object to both. */
const READS: readonly Method[] = [
  "get",
  "tx.get",
  "getMany",
  "ttl",
  "list",
  "count",
  "watch",
  "resumeWatch",
  "the argument { prefix }",
  "leader",
  "watchLeader",
];

// The patterns match a name in lower case, with one space between its words.
const LIKE_TTL =
  /\bttl|ttl(ms|s|secs?|seconds)?$|expir|\b(lease|life(time|span|\b)|retention|(delete|remove|evict) ?(after|at|in)\b)|max ?age|time ?to ?live|\b(valid|keep|live) ?(for|until)|^(e|p)x( ?at)?$|^(exp|until|duration|seconds|ephemeral)\b/;
const LIKE_CONDITION =
  /^(if|unless|only ?if)( |$|absent|version|match|none|not|exist|present|missing|value|eq|ne)|^(prev|expect|compare|check|cas\b)|\b(if|unless)\b|condition|overwrite|exist|absent|^(create|update|insert) ?only$|^(nx|xx|gt|lt|etag|e tag|version|versionstamp|rev|(mod )?revision|create|exclusive|replace|upsert|when|where)$/;
const LIKE_DATA =
  /^(db|database|select|namespace|(key )?prefix|host(name)?s?|port|ur[il]|addr(ess(es)?)?|endpoints?)$|^(db|database) /;
const LIKE_LOGIN =
  /^(user( ?name)?|login|pass(wd)?|pwd|auth|credentials?|(auth |access )?token|tls|ssl)$|password/;

/**
 * The warnings about options that this process has logged, so that none is repeated. The set is bounded, because a
 * program may pass its data as options by mistake.
 */
const warned = new Set<string>();
const WARNINGS_MAX = 100;
const NAME_LENGTH_MAX = 60;

/** Returns a copy with the options that `method` knows. An option that is undefined counts as absent. */
export function checkedOptions(method: Method, given: unknown, log: Log): Options {
  if (given === undefined) return {};
  if (tagOf(given) !== "Object" || isSignal(given)) {
    throw invalid(`the options of ${method} must be an object, not ${describe(given)}`);
  }
  const source = given as Record<string, unknown>;
  const accepted: readonly string[] = ACCEPTED[method];
  if (isSignal(Object(source["session"]).lost)) {
    throw invalid(`${method} has no option "session", and will not ignore one: call session.put(key, value)`);
  }
  for (const name in source) {
    if (!accepted.includes(name) && source[name] !== undefined) reportUnknown(method, name, log);
  }
  const options: Record<string, unknown> = {};
  for (const name of ACCEPTED[method]) {
    const value = source[name];
    // As with fetch, a signal may be null.
    if (value === undefined || (value === null && name === "signal")) continue;
    const [description, matches] = TYPES[name];
    if (!matches(value)) throw invalid(`the option ${name} must be ${description}, not ${describe(value)}`);
    options[name] = value;
  }
  return options;
}

function reportUnknown(method: Method, name: string, log: Log): void {
  const short = name.slice(0, NAME_LENGTH_MAX);
  const words = short.replace(/([a-z])([A-Z])/g, "$1 $2").replace(/[\W_]+/g, " ").trim().toLowerCase();
  const what = `${method} has no option ${JSON.stringify(short)}`;
  const known = ACCEPTED[method].length === 0
    ? "It takes none"
    : `Its options are ${ACCEPTED[method].join(", ")}`;
  const isHarmless = READS.includes(method) && Object.hasOwn(TYPES, name);
  const kind = LIKE_TTL.test(words) ? "a TTL" : LIKE_CONDITION.test(words) ? "a condition" : undefined;
  if (kind !== undefined && !isHarmless) throw invalid(`${what}, and will not ignore ${kind}. ${known}`);
  const choice = LIKE_DATA.test(words) ? "data" : LIKE_LOGIN.test(words) ? "login" : undefined;
  if (choice !== undefined) throw invalid(`${what}, and will not ignore a choice of ${choice}. ${known}`);
  if (warned.has(what) || warned.size >= WARNINGS_MAX) return;
  warned.add(what);
  log("warn", `${what}, and ignores it. ${known}`);
}

/** Whether the value looks like an `AbortSignal`. Polyfills and other realms have signals that fail `instanceof`. */
function isSignal(value: unknown): boolean {
  const { aborted, addEventListener, removeEventListener } = Object(value) as Partial<AbortSignal>;
  return typeof aborted === "boolean" && typeof addEventListener === "function" &&
    typeof removeEventListener === "function";
}
