/**
 * CLIENT. LIST, KILL, UNBLOCK and pauses reach all front ends, but a shard port lists only its own connections. Only an
 * admin sees the connections of other users.
 */

import { choice, verbatim, withSubcommands } from "./subcommands.ts";
import { afterQueuedCall, TRACKING_SUBCOMMANDS } from "./tracking.ts";
import { quotable } from "../errors.ts";
import { NO_BYTES } from "../output.ts";
import { type ClientSession, Encoded, type Server, type SessionCommand } from "../session.ts";
import { reports } from "../shares.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { syntaxError } from "../../keyspace/protocol/errors.ts";
import { parseInteger, parseTimeoutMs } from "../../keyspace/protocol/numbers.ts";
import { CommandError, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { DEFAULT_USER } from "../../platform/password.ts";
import type { NamedClient } from "../../../proto/gen/kv/v1/redis.ts";
import { DELAY_MS_MAX } from "../limits.ts";
import { BRIEFLY, unlessUnavailable } from "./maxmemory.ts";
import { WritePause } from "../pause.ts";
import { askOthers, changeAtOthers, countAtOthers, type FrontEndPart } from "../other_front_ends.ts";
import { lineOf, userOf } from "../client_line.ts";

type Filter = (other: ClientSession) => boolean;

function visibleTo({ server, account }: ClientSession): ClientSession[] {
  return [...server.sessions.values()].filter((other) => account.isAdmin || other.uses(account));
}

/**
 * Returns the name if it is valid for a client or a library.
 *
 * @throws CommandError if CLIENT LIST could not show it as one word
 */
export function checkedName(name: string, what = "Client names"): string {
  if (name.length > 1024) throw new CommandError(`ERR ${what} cannot be that long (limit: 1024 bytes)`);
  if (/^[!-~]*$/.test(name)) return name;
  throw new CommandError(`ERR ${what} cannot contain spaces, newlines or special characters.`);
}

function ofType(word: string): Filter {
  const type = word.toLowerCase();
  if (!["normal", "pubsub", "master", "replica", "slave"].includes(type)) {
    throw new CommandError(`ERR Unknown client type '${quotable(word)}'`);
  }
  return (other) => type === (other.isSubscribed ? "pubsub" : "normal");
}

/**
 * Formats the CLIENT LIST line of a named connection whose front end does not answer. ID 0 says that CLIENT KILL and
 * UNBLOCK cannot reach it.
 */
function remoteLineOf({ addr, laddr, name, user }: NamedClient): string {
  return `id=0 addr=${addr} laddr=${laddr} fd=-1 name=${name} age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 ` +
    `watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=NULL ` +
    `user=${user || DEFAULT_USER} redir=-1 resp=2 lib-name= lib-ver=\n`;
}

function linesOf(sessions: readonly ClientSession[], [type]: Args): string[] {
  return (type === undefined ? sessions : sessions.filter(ofType(type))).map(lineOf);
}

/** Returns the lines of CLIENT LIST for the connections of all other front ends. */
async function linesOfOthers(
  session: ClientSession,
  option: string | undefined,
  type: Args,
): Promise<string[]> {
  const answers = await askOthers(session, "client|list", type);
  const others = answers.flatMap(({ items }) => items).filter((line) => /^id=\d+ [^\r\n]*\n$/.test(line));
  const named = option === undefined ? await session.account.backend.namedClients(session.server.id) : [];
  const unheard = named.filter(({ frontEnd, user }) =>
    !answers.some((answer) => answer.frontEnd === frontEnd && answer.user === (user || DEFAULT_USER))
  );
  return [...others, ...unheard.map(remoteLineOf)];
}

async function list(session: ClientSession, args: Args): Promise<Reply> {
  const option = args[2]?.toLowerCase();
  const type = option === "type" && args.length === 4 ? args.slice(3) : [];
  const ids = new Set(
    option === "id" ? args.slice(3).map((word) => parseInteger(word, "ERR Invalid client ID")) : [],
  );
  if (option !== undefined && type.length + ids.size === 0) throw syntaxError();
  const seesAll = session.account.rights.seesWholeServer("client|list");
  const visible = seesAll ? [...session.server.sessions.values()] : visibleTo(session);
  const own = linesOf(visible.filter((other) => reports(session, other)), type);
  const lines = session.shard === undefined ? [...own, ...await linesOfOthers(session, option, type)] : own;
  return verbatim(
    lines.filter((line) => ids.size === 0 || ids.has(parseInt(line.slice("id=".length)))).join(""),
  );
}

function olderThan(word: string): Filter {
  const seconds = parseInteger(word, "ERR maxage is not an integer or out of range");
  if (seconds < 1) throw new CommandError("ERR maxage should be greater than 0");
  return ({ world, openedMs }) => world.clock.monotonicMs() - openedMs >= 1000 * seconds;
}

function killFilter(option: string, value: string): Filter {
  if (option === "type") return ofType(value);
  if (option === "addr") return ({ link }) => link.remote === value;
  if (option === "laddr") return ({ link }) => link.local === value;
  if (option === "user") return (other) => userOf(other) === value;
  if (option === "maxage") return olderThan(value);
  if (option !== "id") throw syntaxError();
  const problem = "ERR client-id should be greater than 0";
  const id = parseInteger(value, problem);
  if (id < 1) throw new CommandError(problem);
  return (other) => other.id === id;
}

/** Refuses CLIENT KILL USER for an unknown user, but only to an admin: nobody else may learn which users exist. */
async function checkUser({ server, account }: ClientSession, user: string): Promise<void> {
  if (!account.isAdmin || server.sessions.values().some((other) => userOf(other) === user)) return;
  if ((await server.accounts.users(account)).some(({ name }) => name === user)) return;
  throw new CommandError(`ERR No such user '${quotable(user)}'`);
}

/** Closes the connections that the filters of CLIENT KILL select, and returns their IDs. */
function killAmong(victims: readonly ClientSession[], words: Args, killer?: ClientSession): string[] {
  if (words.length % 2 !== 0) throw syntaxError();
  let skipsItself = true;
  for (let i = 0; i < words.length; i += 2) {
    const option = words[i]!.toLowerCase();
    if (option === "skipme") skipsItself = choice(words[i + 1]!, ["yes", "no"]) === "yes";
    else victims = victims.filter(killFilter(option, words[i + 1]!));
  }
  victims = victims.filter((other) => other !== killer || !skipsItself);
  for (const other of victims) {
    if (other === killer) other.link.quit();
    else other.link.dismiss();
  }
  return victims.map(({ id }) => `${id}`);
}

async function kill(session: ClientSession, args: Args): Promise<Reply> {
  const isOldForm = args.length === 3;
  const words = isOldForm ? ["addr", args[2]!, "skipme", "no"] : args.slice(2);
  for (let i = 0; i + 1 < words.length; i += 2) {
    if (words[i]!.toLowerCase() === "user") await checkUser(session, words[i + 1]!);
  }
  const hasFilter = (names: RegExp) => words.some((word, i) => i % 2 === 0 && names.test(word));
  // A cluster client sends a kill by type or age to all nodes, and must not lose its own connections to the others.
  if (session.shard !== undefined && !hasFilter(/^(id|l?addr|user)$/i)) {
    return killAmong(visibleTo(session).filter((other) => reports(session, other)), words, session).length;
  }
  const own = killAmong(visibleTo(session), words, session).length;
  // An address such as 127.0.0.1:50000 may also be in use on another machine.
  const namesOne = hasFilter(/^(id|addr)$/i);
  const count = own > 0 && namesOne
    ? own
    : own + await countAtOthers(session, "client|kill", words, namesOne);
  if (isOldForm && count === 0) throw new CommandError("ERR No such client");
  return isOldForm ? OK : count;
}

/** Runs CLIENT UNBLOCK on these sessions. Returns the connection's ID if it was blocked, and otherwise nothing. */
function unblockAmong(sessions: readonly ClientSession[], [word = "", reason = "timeout"]: Args): string[] {
  const problem = "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR";
  const isError = choice(reason, ["timeout", "error"], problem) === "error";
  const id = parseInteger(word);
  const error = isError ? new CommandError("UNBLOCKED client unblocked via CLIENT UNBLOCK") : undefined;
  return sessions.find((each) => each.id === id)?.unblock(error) ? [word] : [];
}

function unblock(session: ClientSession, [, , ...words]: Args): Reply | Promise<Reply> {
  if (words.length > 2) throw syntaxError();
  return unblockAmong(visibleTo(session), words).length ||
    countAtOthers(session, "client|unblock", words, true);
}

function sessionsOf({ sessions }: Server, user: string): ClientSession[] {
  return [...sessions.values()].filter((each) => userOf(each) === user);
}

export const CLIENT_PARTS: Readonly<Record<string, FrontEndPart>> = {
  "client|list": (server, user, words) => linesOf(sessionsOf(server, user), words),
  "client|kill": (server, user, words) => killAmong(sessionsOf(server, user), words),
  "client|unblock": (server, user, words) => unblockAmong(sessionsOf(server, user), words),
  "client|pause": (server, _, words) => {
    pauseAt(server, words);
    return [];
  },
  "client|unpause": (server) => {
    server.unpause();
    return [];
  },
};

function reply(session: ClientSession, args: Args): Reply | Encoded {
  const mode = choice(args[2]!, ["on", "off", "skip"]);
  if (mode !== "skip") session.replies = mode;
  else if (session.replies === "on") session.replies = "skip-next";
  return mode === "on" ? OK : new Encoded(NO_BYTES);
}

/** Runs CLIENT PAUSE at this front end, and returns the pause's duration in milliseconds. */
function pauseAt(server: Server, [timeout = "", mode = "all"]: Args): number {
  const which = choice(mode, ["write", "all"], "ERR CLIENT PAUSE mode must be WRITE or ALL");
  const durationMs = parseTimeoutMs(timeout);
  server.shared(WritePause).begin();
  if (durationMs > 0) server.pause(which, durationMs);
  return Math.min(durationMs, DELAY_MS_MAX);
}

/**
 * Asks the owners to pause the expiry of keys. If they are unavailable, it still succeeds, so the clients are paused
 * anyway.
 */
function pauseExpiry({ account, server }: ClientSession, durationMs: number): Promise<void> {
  const options = { ...BRIEFLY, holdsReads: server.paused === "all" };
  return account.client.databases.pauseExpiry(durationMs, options).catch(unlessUnavailable);
}

async function pause(session: ClientSession, [, , ...words]: Args): Promise<Reply> {
  if (words.length > 2) throw syntaxError();
  const durationMs = pauseAt(session.server, words);
  await Promise.all([
    changeAtOthers(session, "client|pause", words),
    durationMs > 0 && pauseExpiry(session, durationMs),
  ]);
  return OK;
}

async function unpause(session: ClientSession): Promise<Reply> {
  session.server.unpause();
  await Promise.all([changeAtOthers(session, "client|unpause", []), pauseExpiry(session, 0)]);
  return OK;
}

function setName(session: ClientSession, args: Args): Reply {
  session.rename(checkedName(args[2]!));
  return OK;
}

function setInfo(session: ClientSession, [, , word = "", value = ""]: Args): Reply {
  const attribute = choice(word, ["lib-name", "lib-ver"], `ERR Unrecognized option '${quotable(word)}'`);
  session.library[attribute] = checkedName(value, word);
  return OK;
}

function switchOf(field: "isNoEvict" | "isNoTouch") {
  const run = (session: ClientSession, args: Args) => {
    session[field] = choice(args[2]!, ["on", "off"]) === "on";
    return OK;
  };
  return { arity: 3, usage: "ON|OFF", run };
}

/**
 * Whether this CLIENT call needs no login. Libraries send such calls first on every connection, also to a Sentinel, for
 * which they have no password.
 */
function isHandshake({ server: { sentinel }, isAuthenticated }: ClientSession, args: Args): boolean {
  const isOpen = sentinel.identity === "sentinel" || (sentinel.identity === "both" && !isAuthenticated);
  return isOpen && /^(setinfo|setname|getname|id|info|tracking|no-evict|no-touch)$/i.test(args[1]!);
}

/** The command table's row for CLIENT. */
export const CLIENT_COMMAND: SessionCommand = {
  ...withSubcommands(
    { name: "client", arity: -2, flags: ["noscript"], group: "connection" },
    {
      "id": { arity: 2, run: ({ id }) => id },
      "info": { arity: 2, run: (session) => verbatim(lineOf(session)) },
      "list": { arity: -2, usage: "[TYPE NORMAL|PUBSUB] [ID <id> ...]", run: list },
      "getname": { arity: 2, run: ({ name }) => name || null },
      "setname": { arity: 3, usage: "<name>", run: setName },
      "kill": {
        arity: -3,
        usage: "<ip:port> | (ID|ADDR|LADDR|TYPE|USER|MAXAGE|SKIPME <value>) ...",
        run: kill,
      },
      "unblock": { arity: -3, usage: "<id> [TIMEOUT|ERROR]", run: unblock },
      "reply": { arity: 3, usage: "ON|OFF|SKIP", run: reply },
      "pause": { arity: -3, usage: "<ms> [WRITE|ALL]", run: pause },
      "unpause": { arity: 2, run: unpause },
      "setinfo": { arity: 4, usage: "(LIB-NAME|LIB-VER) <value>", run: setInfo },
      "no-evict": switchOf("isNoEvict"),
      "no-touch": switchOf("isNoTouch"),
      ...TRACKING_SUBCOMMANDS,
    },
  ),
  turnsRepliesOn: (args) => /^reply on$/i.test(args.slice(1).join(" ")),
  ignoresPause: (args) => /^unpause$/i.test(args[1]!),
  isDiscovery: isHandshake,
  needsNoCluster: (_, args) => /^(id|info|[gs]etname|setinfo|reply|no-evict|no-touch|help)$/i.test(args[1]!),
  keepsCaching: true,
  // Libraries send CLIENT CACHING before each read of a pipeline.
  isPipelined: (_, args) => /^caching$/i.test(args[1]!),
  async runInMulti(session, args) {
    const reply = await CLIENT_COMMAND.run(session, args);
    afterQueuedCall(session, args);
    return reply;
  },
};
