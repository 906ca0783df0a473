/** MULTI, EXEC, DISCARD, WATCH and UNWATCH. The front end collects a transaction, and an owner runs it as one unit. */

import { commitTexts } from "./script_cache.ts";
import { prepareFlush } from "./flush.ts";
import { always } from "./subcommands.ts";
import { lateRefusal } from "../acl/checks.ts";
import type { Prepared } from "../command.ts";
import { KeyRole } from "../../keyspace/redis/key_specs.ts";
import { Observer } from "../diagnosis/observer.ts";
import { awaited, completed, type Eager, eagerly } from "../eager.ts";
import { encodeError, errorText } from "../errors.ts";
import { sizeText } from "../limits.ts";
import { DOOMED } from "../queue_refusals.ts";
import { countError } from "../diagnosis/refusals.ts";
import { Texts } from "../scripts/texts.ts";
import {
  type ClientSession,
  Encoded,
  type Queued,
  type SessionCommand,
  Transaction,
  Watches,
} from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { CommandError, encodeReply, NULL_ARRAY, OK, type Reply } from "../../keyspace/protocol/reply.ts";
import { rowName } from "../../keyspace/rows.ts";
import { bytesFromBinary, joined, lengthOf, readBinary } from "../../platform/bytes.ts";
import { distinct } from "../../platform/text_map.ts";
import type { Completion, KeyPosition } from "../../../proto/gen/kv/v1/redis.ts";
import { TURN_COMMANDS } from "../../keyspace/redis/unit.ts";
import { logRefusedGrant } from "../acl/log.ts";

/** The memory that a watched key is charged in addition to its name. */
const WATCH_OVERHEAD_BYTES = 32;
const WATCH_BYTES_MAX = 16 << 20;
/**
 * The longest reply of EXEC that is copied into one buffer. A longer one is sent as its commands' separate replies,
 * unless those are so short that one copy takes less memory.
 */
export const JOINED_BYTES_MAX = 1 << 20;
const PIECE_BYTES_MIN = 256;

/**
 * A queued command, prepared for EXEC. It has a `call` if an owner runs it, an `early` reply if that is known before
 * the commit, and neither if the front end runs it after the commit.
 */
interface Step extends Queued {
  readonly call?: Prepared;
  readonly early?: Uint8Array;
}

function multi(session: ClientSession): Reply {
  if (session.transaction !== undefined) throw new CommandError("ERR MULTI calls can not be nested");
  session.transaction = new Transaction();
  return OK;
}

function discard(session: ClientSession): Reply {
  if (session.transaction === undefined) throw new CommandError("ERR DISCARD without MULTI");
  session.transaction = session.watches = undefined;
  return OK;
}

function* watch(session: ClientSession, args: Args): Eager<Reply> {
  if (session.transaction !== undefined) throw new CommandError("ERR WATCH inside MULTI is not allowed");
  const watches = session.watches ??= new Watches();
  const { db } = session;
  // A key that is watched again keeps its earlier position.
  const given = args.length === 2 ? [args[1]!] : distinct(args.slice(1));
  const { size } = watches.positions;
  const keys = size === 0 ? given : given.filter((key) => !watches.positions.has(rowName(db, key)));
  if (keys.length === 0) return OK;
  const bytes = keys.reduce((sum, key) => sum + key.length + WATCH_OVERHEAD_BYTES, watches.bytes);
  try {
    if (bytes > WATCH_BYTES_MAX) {
      throw new CommandError(`ERR too many watched keys (limit: ${sizeText(WATCH_BYTES_MAX)})`);
    }
    const positions = yield* awaited(
      completed<readonly KeyPosition[]>((done) => session.lane.watch(db, keys, done)),
    );
    for (const { key, position } of positions) {
      // The bytes of a reply are a view into its message.
      watches.positions.set(rowName(db, readBinary(key)), { db, key: new Uint8Array(key), position });
    }
    watches.bytes = bytes;
    return OK;
  } catch (error) {
    watches.hasFailed = true;
    throw error;
  }
}

function unwatch(session: ClientSession): Reply {
  session.watches = undefined;
  return OK;
}

function* exec(session: ClientSession): Eager<Reply | Encoded> {
  const { transaction, watches } = session;
  if (transaction === undefined) throw new CommandError("ERR EXEC without MULTI");
  session.transaction = session.watches = undefined;
  if (transaction.isDoomed) throw new CommandError(DOOMED);
  // Null would tell the client that somebody else has changed the key.
  if (watches?.hasFailed) throw new CommandError("EXECABORT Transaction discarded because WATCH has failed.");
  if (watches?.isTouched) return NULL_ARRAY;
  const watched = watches === undefined ? [] : [...watches.positions.values()];
  const { queued } = transaction;
  const draft = queued.some(usesScriptCache) ? new Texts(session.shared(Texts)) : undefined;
  const submitted = eagerly(submit(session, queued, watched, draft));
  if (submitted instanceof Promise) session.link.hold(submitted);
  const { steps, running } = yield* awaited(submitted);
  const completion = yield* awaited(running);
  const { aborted = false, replies = [] } = completion ?? {};
  if (aborted) return NULL_ARRAY;
  const parts = [bytesFromBinary(`*${steps.length}\r\n`)];
  let next = 0;
  for (const { row, args, call, early } of steps) {
    const fromOwner = call === undefined ? undefined : replies[next++];
    const runsNow = early === undefined && row.where === "here" &&
      (call === undefined || row.command.selectsDatabase);
    const reply = runsNow
      ? yield* awaited(runHere(session, row.command, args))
      : early ?? call!.conclude?.(fromOwner!) ?? fromOwner!;
    const counts = session.stats.called(row.command, args);
    session.userStats.commands++;
    if (countError(session, row.command.name, reply)) {
      counts.failed++;
      logRefusedGrant(session, row.command, args, reply);
    }
    if (parts.push(reply) % TURN_COMMANDS === 0) yield nextTurn(session);
  }
  if (draft !== undefined) yield* awaited(commitTexts(session, draft));
  const executed = { completion, steps };
  const isJoined = lengthOf(parts) < Math.max(JOINED_BYTES_MAX, parts.length * PIECE_BYTES_MIN);
  return isJoined ? new Encoded(joined(parts), executed) : new Encoded(parts[0]!, executed, parts.slice(1));
}

/**
 * Prepares the queued commands, and hands them to the lane as one unit. `running` is undefined if nothing is left for
 * an owner.
 */
function* submit(
  session: ClientSession,
  queued: readonly Queued[],
  watched: readonly KeyPosition[],
  draft: Texts | undefined,
): Eager<{ steps: Step[]; running: Completion | Promise<Completion> | undefined }> {
  const unit = session.unitOf([]);
  const steps = yield* draft === undefined ? prepareAll(session, queued) : prepareOn(draft, session, queued);
  const calls: Args[] = [];
  let scripts: Set<string> | undefined;
  for (const { call } of steps) {
    if (call !== undefined) calls.push(call.args);
    call?.scripts?.forEach((text) => (scripts ??= new Set()).add(text));
  }
  if (calls.length + watched.length === 0) return { steps, running: undefined };
  unit.calls = calls;
  unit.multi = true;
  unit.watched = watched;
  unit.renames = session.server.renames;
  unit.searchDefaults = session.searchDefaults;
  unit.isMonitored = session.shared(Observer).feed.isWanted || undefined;
  if (scripts !== undefined) unit.scripts = [...scripts];
  if (steps.length > TURN_COMMANDS) yield nextTurn(session);
  return { steps, running: completed<Completion>((done) => session.link.run(unit, done)) };
}

function nextTurn({ world }: ClientSession): Promise<void> {
  return new Promise((resolve) => world.clock.after(1, resolve));
}

function usesScriptCache({ row, args }: Queued): boolean {
  return row.where === "here" && row.command.usesScriptCache?.(args) === true;
}

function* prepareOn(draft: Texts, session: ClientSession, queued: readonly Queued[]): Eager<Step[]> {
  session.draftTexts = draft;
  try {
    return yield* prepareAll(session, queued);
  } finally {
    session.draftTexts = undefined;
  }
}

function* prepareAll(session: ClientSession, queued: readonly Queued[]): Eager<Step[]> {
  const steps: Step[] = [];
  let followsChange = false;
  for (const { row, args } of queued) {
    if ((steps.length + 1) % TURN_COMMANDS === 0) yield nextTurn(session);
    const refusal = lateRefusal(session, row, args);
    if (refusal !== undefined) {
      steps.push({ row, args, early: encodeError(refusal) });
      continue;
    }
    try {
      const step: Step = row.where === "owner"
        ? { row, args, call: { args } }
        : row.where === "prepared"
        ? { row, args, call: yield* awaited(row.command.prepare(session, args, followsChange)) }
        : { row, args, ...yield* awaited(prepareHere(session, row.command, args)) };
      if (step.call?.changesLibraries) followsChange = true;
      steps.push(step);
    } catch (error) {
      const text = errorText(error, session.world.log);
      // An outage must not commit the transaction without one of its commands.
      if (/^(TRYAGAIN|UNKNOWN|LOADING) /.test(text)) {
        throw new CommandError(text.replace(/^UNKNOWN/, "TRYAGAIN"));
      }
      steps.push({ row, args, early: encodeError(text) });
    }
  }
  return steps;
}

async function prepareHere(
  session: ClientSession,
  command: SessionCommand,
  args: Args,
): Promise<Pick<Step, "call" | "early">> {
  if (command.usesScriptCache?.(args)) return { early: await replyOf(session, command, args) };
  if (command.isFlush) await prepareFlush(session, undefined);
  // SELECT runs in both places: at the owner for the calls behind it, and here for later commands.
  if (command.selectsDatabase || command.isOnWholeDatabase) return { call: { args } };
  const call = command.prepareInMulti?.(session, args);
  return call === undefined ? {} : { call };
}

async function replyOf(session: ClientSession, command: SessionCommand, args: Args): Promise<Uint8Array> {
  const reply = await (command.runInMulti ?? command.run)(session, args);
  return reply instanceof Encoded
    ? joined([reply.bytes, ...reply.rest ?? []])
    : encodeReply(reply, session.protocol);
}

async function runHere(session: ClientSession, command: SessionCommand, args: Args): Promise<Uint8Array> {
  try {
    return await replyOf(session, command, args);
  } catch (error) {
    return encodeError(errorText(error, session.world.log));
  }
}

/**
 * Whether the transaction has only commands that run at an owner. Those of the front end run after the commit, and may
 * change what later commands mean.
 */
function hasOnlyKeyCommands({ transaction }: ClientSession): boolean {
  return transaction?.queued.every(({ row }) => row.where !== "here") ?? true;
}

const group = "transactions";
const flags = ["noscript", "fast"] as const;
const AT_ONCE = { flags, group, isNeverQueued: true } as const;

/** The command table's rows for MULTI, EXEC, DISCARD, WATCH and UNWATCH. */
export const TRANSACTION_COMMANDS: readonly SessionCommand[] = [
  {
    name: "multi",
    arity: 1,
    ...AT_ONCE,
    opensTransaction: true,
    keepsCaching: true,
    run: multi,
    isPipelined: always,
    needsNoCluster: always,
  },
  { name: "discard", arity: 1, ...AT_ONCE, run: discard, isPipelined: always, needsNoCluster: always },
  {
    name: "exec",
    arity: 1,
    ...AT_ONCE,
    flags: ["noscript"],
    runsTransaction: true,
    run: (session) => eagerly(exec(session)),
    isPipelined: hasOnlyKeyCommands,
    needsNoCluster: ({ transaction }) => transaction === undefined || transaction.isDoomed,
  },
  {
    name: "watch",
    arity: -2,
    ...AT_ONCE,
    keys: [1, -1, 1],
    keySpecs: [KeyRole.Inspect],
    run: (session, args) => eagerly(watch(session, args)),
  },
  { name: "unwatch", arity: 1, flags, group, run: unwatch, isPipelined: always, needsNoCluster: always },
];
