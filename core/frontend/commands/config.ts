/** CONFIG. What it does with each parameter follows from that parameter's row in `parameters.ts`. */

import { usageOf } from "./maxmemory.ts";
import { map, withSubcommands } from "./subcommands.ts";
import { changeInRing, SHOWN_FROM_RING, usersAsOf, valuesInRing } from "./config_cluster.ts";
import { suspendMaxmemory } from "./config_suspension.ts";
import { raiseVersions, VERSIONS_ABOVE } from "./config_versions.ts";
import { quotable } from "../errors.ts";
import { isVouchedFor } from "../loading/rules.ts";
import {
  type Conf,
  isUnmet,
  type ParameterName,
  parameterOf,
  type Scope,
  SPELLINGS,
} from "../config/parameters.ts";
import { askOthers, changeAtOthers, type FrontEndPart } from "../other_front_ends.ts";
import type { ClientSession, Server, SessionCommand } from "../session.ts";
import { PATIENTLY } from "../diagnosis/last_usage.ts";
import {
  decodeRunningTimes,
  encodeRunningTimes,
  LastRunningTimes,
  runningTimesOf,
} from "../diagnosis/running_times.ts";
import { Stats } from "../diagnosis/stats.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { wrongArity } from "../../keyspace/protocol/errors.ts";
import { nameFilter, PATTERN_BYTES_MAX } from "./name_patterns.ts";
import { parseInteger } from "../../keyspace/protocol/numbers.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { binaryFromText, bytesFromBinary } from "../../platform/bytes.ts";
import { utf8 } from "../../platform/text.ts";
import { MAXMEMORY_SUSPENDED } from "../../ring/maxmemory.ts";

const VALUE_BYTES_MAX = 1024;
/** The classes of parameters (see `Scope`) for which CONFIG SET passes a change on to the other front ends. */
const SHARED_SCOPES: readonly Scope[] = ["front-end", "no-effect"];
const CHANGEABLE_SCOPES: readonly Scope[] = [...SHARED_SCOPES, "process", "cluster"];
/** The start-up parameters that CONFIG GET shows at every front end. It shows the others only in `kv server`. */
const OF_EVERY_START: readonly ParameterName[] = [
  "port",
  "bind",
  "aclfile",
  "replicaof",
  "cluster-enabled",
  "databases",
];

/**
 * Returns a parameter's scope at this front end. The TLS parameters can change only in `kv server`, which alone has a
 * `tls-port`. Elsewhere a job that renews certificates must not be told that it has succeeded.
 */
function scopeAt({ process: { isServer } }: Server, name: ParameterName): Scope {
  const { scope } = parameterOf(name);
  return scope === "process" && name.startsWith("tls-") && !isServer ? "start" : scope;
}

/** Returns a parameter's current value as a binary string, or undefined if CONFIG GET does not show it. */
async function shown(session: ClientSession, name: ParameterName): Promise<string | undefined> {
  const { parameters, limits, process: { isServer } } = session.server;
  const { value, scope, fact, isUnlisted } = parameterOf(name);
  if (isUnlisted) return undefined;
  if (scopeAt(session.server, name) === "start" && !isServer && !OF_EVERY_START.includes(name)) {
    return undefined;
  }
  const fromRing = SHOWN_FROM_RING[name];
  if (fromRing !== undefined) return await fromRing(session);
  // The user's value holds only as far as the process has memory for it.
  if (name === "client-query-buffer-limit") return String(limits.requestBytes);
  if (name === "proto-max-bulk-len") return String(Math.min(limits.bulkBytes, limits.requestBytes));
  // A value that kv ignores is not in force.
  const present = scope === "ignored" ? value.default : parameters.get(name);
  return fact ?? binaryFromText(value.text(present));
}

/** The parameters that a call of CONFIG GET asks for, with their spellings. */
function askedBy(args: Args): (readonly [spelling: string, name: ParameterName])[] {
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return patterns.length === 1 && SPELLINGS.has(patterns[0]!)
    ? [[patterns[0]!, SPELLINGS.get(patterns[0]!)!] as const]
    : [...SPELLINGS].filter(([spelling]) => patterns.some((each) => nameFilter(each)(spelling)));
}

/** The parameters of the ring for which CONFIG GET goes by the server's own settings until the ring is known. */
const SHOWN_WHILE_LOADING: readonly ParameterName[] = ["databases", "replica-read-only"];

/** Whether this CONFIG call can be answered while the server still loads its data. */
function needsNoCluster(session: ClientSession, args: Args): boolean {
  return args[1]!.toLowerCase() === "get" && isVouchedFor(session) &&
    args.every((word) => word.length <= PATTERN_BYTES_MAX) &&
    askedBy(args).every(([, name]) =>
      SHOWN_FROM_RING[name] === undefined || SHOWN_WHILE_LOADING.includes(name)
    );
}

async function get(session: ClientSession, args: Args): Promise<Reply> {
  const pairs = await Promise.all(
    askedBy(args).map(async ([spelling, name]) => {
      const text = await shown(session, name);
      return text === undefined ? [] : [spelling, text];
    }),
  );
  return map(...pairs.flat());
}

function failure(spelling: string, why: string): CommandError {
  return new CommandError(`ERR CONFIG SET failed (possibly related to argument '${spelling}') - ${why}`);
}

/** Parses a word as the value of a parameter. Returns undefined if it is not valid. */
function valueOf({ parameters }: Server, name: ParameterName, word: string): unknown {
  const text = utf8(bytesFromBinary(word));
  return text === undefined ? undefined : parameterOf(name).value.read([text], parameters.get(name));
}

/**
 * Whether a parameter already has the given value. Tools set all that they manage, so an immutable parameter still
 * accepts its current value.
 */
async function isPresentValue(session: ClientSession, name: ParameterName, given: unknown): Promise<boolean> {
  const { value, scope } = parameterOf(name);
  if ((scope === "ignored" || scope === "refused") && !isUnmet(name, given)) return true;
  const present = await shown(session, name);
  return binaryFromText(value.text(given)).toLowerCase() === present?.toLowerCase();
}

function whyImmutable(name: ParameterName, scope: Scope): string {
  const { fact, advice } = parameterOf(name);
  if (name === "replicaof") return "use the command REPLICAOF";
  if (scope === "start") return "kv server takes it as a directive, when it starts";
  if (scope === "fixed") return `its only value in kv is ${fact}`;
  return advice ?? "kv lacks this feature";
}

/** One pair of arguments of CONFIG SET. */
interface Change {
  readonly name: ParameterName;
  readonly word: string;
  /** The parsed value. It is undefined only for a password that is not UTF-8. */
  readonly value: unknown;
}

/**
 * Validates one parameter and value of CONFIG SET.
 *
 * @throws CommandError if the parameter is unknown or immutable, or the value is invalid
 */
async function checkedChange(session: ClientSession, typed: string, word: string): Promise<Change> {
  const spelling = typed.toLowerCase();
  const name = SPELLINGS.get(spelling);
  if (name === undefined) {
    throw new CommandError(`ERR Unknown option or number of arguments for CONFIG SET - '${quotable(typed)}'`);
  }
  if (word.length > VALUE_BYTES_MAX) {
    throw failure(spelling, `the value is too long (limit: ${VALUE_BYTES_MAX} bytes)`);
  }
  const kind = parameterOf(name).value;
  const scope = scopeAt(session.server, name);
  const value = valueOf(session.server, name, word);
  if (!CHANGEABLE_SCOPES.includes(scope)) {
    if (value === undefined || !await isPresentValue(session, name, value)) {
      throw failure(spelling, `can't set immutable config: ${whyImmutable(name, scope)}`);
    }
  } else if (value === undefined && name !== "requirepass") {
    const isText = utf8(bytesFromBinary(word)) !== undefined;
    throw failure(spelling, kind.complaint?.(word) ?? `argument must be ${isText ? kind.form : "UTF-8"}`);
  }
  return { name, word, value };
}

/** CONFIG SET. It checks all values before it changes any, and changes the ring first, since that can fail. */
async function set(session: ClientSession, args: Args): Promise<Reply> {
  if (args.length % 2 !== 0) throw wrongArity("config|set");
  if (args.length === 4 && args[2]!.toLowerCase() === VERSIONS_ABOVE) {
    return await raiseVersions(session, args[3]!);
  }
  if (args.length === 4 && args[2]!.toLowerCase() === MAXMEMORY_SUSPENDED) {
    return await suspendMaxmemory(session, args[3]!);
  }
  const { server, world: { log } } = session;
  const all: Change[] = [];
  for (let i = 2; i < args.length; i += 2) {
    const change = await checkedChange(session, args[i]!, args[i + 1]!);
    if (all.some(({ name }) => name === change.name)) {
      throw failure(args[i]!.toLowerCase(), "duplicate parameter");
    }
    all.push(change);
  }
  const changes = all.filter(({ name }) => CHANGEABLE_SCOPES.includes(parameterOf(name).scope));
  const values: Partial<Conf> = Object.fromEntries(changes.map(({ name, value }) => [name, value]));
  const objection = server.parameters.objectionTo(values);
  if (objection !== undefined) throw failure(objection.parameter, binaryFromText(objection.problem));
  await changeInRing(session, values, changes.find(({ name }) => name === "requirepass")?.word);
  server.parameters.set(values);
  for (const { name, value } of changes) {
    const caveat = parameterOf(name).caveat?.(value);
    if (caveat !== undefined) log("warn", `CONFIG SET ${name}: ${caveat}`, {});
  }
  const shared = changes.filter(({ name }) => SHARED_SCOPES.includes(parameterOf(name).scope));
  await Promise.all(shared.map(({ name, word }) => {
    const tell = parameterOf(name).scope === "no-effect" ? askOthers : changeAtOthers;
    return tell(session, "config|set", [name, word]);
  }));
  return OK;
}

async function resetStats(session: ClientSession): Promise<Reply> {
  const { server, account } = session;
  const [usage, times] = await Promise.all([
    usageOf(session, PATIENTLY),
    server.loading === undefined ? runningTimesOf(account, server.shared(LastRunningTimes)) : [],
  ]);
  server.stats = new Stats(usage, times);
  await askOthers(
    session,
    "config|resetstat",
    [usage.expiredKeys, usage.evictedKeys, usage.expiredFields, encodeRunningTimes(times)].map(String),
  );
  return OK;
}

async function rewrite(session: ClientSession): Promise<Reply> {
  const { process: { confFile }, parameters } = session.server;
  if (confFile === undefined) throw new CommandError("ERR The server is running without a config file");
  // CONFIG SET has given a password that is not text. The file would say that there is none.
  if ("requirepass" in parameters.given && parameters.given.requirepass === undefined) {
    throw new CommandError(
      "ERR Rewriting config file: requirepass is not UTF-8. Set a password that is, and try again",
    );
  }
  // The next start acts on the file, so it must not get a login or a source that the cluster has dropped.
  const ring = await session.account.client.admin.latestRing();
  const users = await usersAsOf(session, ring);
  await confFile.rewrite({ ...parameters.given, ...valuesInRing(session, ring) }, users);
  return OK;
}

/** What a front end does when another one passes CONFIG SET or CONFIG RESETSTAT on to it. */
export const CONFIG_PARTS: Readonly<Record<string, FrontEndPart>> = {
  "config|set"(server, _, [spelling = "", word = ""]) {
    const name = SPELLINGS.get(spelling);
    if (name === undefined || !SHARED_SCOPES.includes(parameterOf(name).scope)) {
      throw failure(spelling, "not shared between front ends");
    }
    const value = valueOf(server, name, word);
    const changes = { [name]: value };
    if (value === undefined || server.parameters.objectionTo(changes) !== undefined) {
      throw failure(spelling, "not valid at this front end");
    }
    server.parameters.set(changes);
    return [];
  },
  "config|resetstat"(server, _, [expired = "", evicted = "", fields = "0", times = ""]) {
    server.stats = new Stats({
      expiredKeys: parseInteger(expired),
      evictedKeys: parseInteger(evicted),
      expiredFields: parseInteger(fields),
    }, decodeRunningTimes(times));
    return [];
  },
};

/** The command table's row for CONFIG. */
export const CONFIG_COMMAND: SessionCommand = {
  ...withSubcommands(
    { name: "config", arity: -2, flags: ["admin", "noscript"], group: "server" },
    {
      get: { arity: -3, usage: "<pattern> ...", run: get },
      set: { arity: -4, usage: "<parameter> <value> ...", run: set },
      resetstat: { arity: 2, run: resetStats },
      rewrite: { arity: 2, run: rewrite },
    },
  ),
  needsNoCluster,
  isSecret: (args, index) => args.slice(0, index).some((word) => /pass|auth|user/i.test(word)),
};
