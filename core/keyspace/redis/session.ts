/** Runs what a front end sends as one atomic unit: a Redis command, a script, a whole MULTI, or a bundle. */

import { denialText } from "./denial.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { STRING_BYTES_MAX } from "../../platform/limits.ts";
import {
  checkReplyBytes,
  type Context,
  PageMissing,
  Refusal,
  type Rows,
  unlessPageMissing,
} from "../context.ts";
import { AT_ONCE_FUEL_MAX, isLongCopy } from "../pace.ts";
import { dialectNamed, OWN_DIALECT } from "../json/dialect.ts";
import { finished, isSteps, type Steps } from "../steps.ts";
import type { Args } from "../protocol/args.ts";
import {
  type Begun,
  Blocked,
  type CallRights,
  FLAG_BITS,
  type Flagged,
  hasArity,
  keyCountOf,
  type Session,
  titleOf,
} from "./command.ts";
import { RangeReply } from "./range_reply.ts";
import {
  CommandError,
  encodeAll,
  encodeBulkInSteps,
  encodeInSteps,
  encodePlain,
  encodeReply,
  isError,
  OK,
  type Protocol,
  type Reply,
} from "../protocol/reply.ts";
import { commandNamed } from "./table.ts";
import { Trace } from "./trace.ts";
import { areValidDefaults } from "./type_defaults.ts";
import { protocolOf } from "./unit.ts";
import type { Completion, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/** The placeholder for a reply in a run that lacks some rows. Such a run is repeated, so no client sees it. */
const TRIAL_BYTES = new Uint8Array(0);
const NO_SCRIPTS: readonly string[] = [];

/** Creates the session for one run of a unit. */
export function openSession(context: Context, db: number, protocol: Protocol): Session {
  // Spelled out: a spread would cost more than a GET.
  const session: Session = {
    rows: context.rows,
    limits: context.limits,
    ringLevel: context.ringLevel,
    nowMs: context.nowMs,
    nowUs: context.nowUs,
    random: context.random,
    spend: context.spend,
    expect: context.expect,
    spent: context.spent,
    publish: context.publish,
    notify: context.notify,
    onCall: context.onCall,
    retryAfter: context.retryAfter,
    db,
    protocol,
    rights: undefined,
    isInScript: false,
    scripts: NO_SCRIPTS,
    relayed: undefined,
    renames: undefined,
    isWoken: false,
    isReplay: false,
    jsonDialect: OWN_DIALECT,
    stringBytesMax: STRING_BYTES_MAX,
    shard: undefined,
    searchDefaults: undefined,
    typeDefaults: undefined,
    trace: undefined,
    commandNamed,
    call:
      ((args: Args, shouldPause: (fuel: number) => boolean = NEVER) =>
        callNested(session, args, shouldPause)) as Session["call"],
  };
  return session;
}

const NEVER = () => false;

/** Runs a command that a script calls. This implements `Session.call`. */
function callNested(
  session: Session,
  args: Args,
  shouldPause: (fuel: number) => boolean,
): Reply | Steps<Reply> {
  session.trace?.called(session.db, args);
  try {
    const result = asValue(runCommand(session, args));
    if (!isSteps(result)) return nested(result);
    const fuelBefore = session.spent();
    do {
      const step = result.next();
      if (step.done) return nested(step.value);
    } while (!shouldPause(session.spent() - fuelBefore));
    return restOfNested(session, args, result);
  } catch (error) {
    return replyToFailedCall(session, args, error);
  }
}

function* restOfNested(session: Session, args: Args, steps: Steps<Reply | Blocked>): Steps<Reply> {
  try {
    return nested(yield* steps);
  } catch (error) {
    return replyToFailedCall(session, args, error);
  }
}

/**
 * Returns the reply for a script's call that has thrown. After a missing page the trial goes on as if the key were
 * absent, so that loops over it end. The call then returns "0" in place of nil, which a script that expects a value can
 * add up or join.
 */
function replyToFailedCall(session: Session, args: Args, error: unknown): Reply {
  if (!(error instanceof PageMissing)) return errorReply(error);
  error.hideKey();
  return nested(runWhole(session, args, errorOrTrialReply)) ?? "0";
}

/** Has a range read as an ordinary reply, and not encoded from its pages. */
function asValue(result: Begun): Exclude<Begun, RangeReply> {
  return result instanceof RangeReply ? result.toReply() : result;
}

function nested(result: Reply | Blocked): Reply {
  return result instanceof Blocked ? result.nestedReply : result;
}

/** Runs one command without a pause. An error of the command becomes its reply. */
export function dispatch(session: Session, args: Args): Reply | Blocked {
  return runWhole(session, args, errorReply);
}

function runWhole(session: Session, args: Args, replyTo: typeof errorReply): Reply | Blocked {
  try {
    return finished(asValue(runCommand(session, args)));
  } catch (error) {
    return replyTo(error);
  }
}

/** Runs a command up to its first pause. Most have none, and then their callers need no steps either. */
function begin(session: Session, args: Args): Begun {
  try {
    const result = runCommand(session, args);
    if (!isSteps(result)) return result;
    const first = result.next();
    return first.done ? first.value : afterPause(result);
  } catch (error) {
    return errorOrTrialReply(error);
  }
}

function* afterPause(steps: Steps<Reply | Blocked>): Steps<Reply | Blocked> {
  yield;
  try {
    return yield* steps;
  } catch (error) {
    return errorOrTrialReply(error);
  }
}

function runCommand(session: Session, args: Args): Begun {
  const command = session.commandNamed(args[0] ?? "");
  if (command === undefined) return { type: "error", text: "ERR unknown command" };
  if (!hasArity(command, args)) {
    return { type: "error", text: `ERR wrong number of arguments for '${command.name}' command` };
  }
  session.spend(1 + argumentsFuel(args));
  session.onCall?.(session.db, args);
  if (session.isInScript) (session.trace ??= new Trace(false)).count(titleOf(command, args));
  const lookups = session.rows.lookups?.();
  if (lookups !== undefined) lookups.left = lookupsOf(command, args);
  return command.run(session, args);
}

/**
 * The fuel for what a command does with its arguments in its first step, and does not account for itself. With very
 * many, it may do little more than copy their list. Costlier work on each belongs in `mapPaced`.
 */
function argumentsFuel({ length }: Args): number {
  return Math.min(length >> 2, AT_ONCE_FUEL_MAX + (length >> 5));
}

/** How many keys the command looks up, as the hit rate counts them. */
function lookupsOf(command: Flagged, args: Args): number {
  const looksUp = command.looksUp === true || (command.flagBits & FLAG_BITS.readonly) !== 0;
  return looksUp && !command.isScripted ? keyCountOf(command, args) : 0;
}

function errorReply(error: unknown): Reply {
  if (error instanceof CommandError) return { type: "error", text: error.message };
  throw error;
}

/**
 * Turns a command's exception into an error reply. If a page must first be fetched, it returns an empty array instead,
 * so that the run goes on and finds what else it lacks.
 */
function errorOrTrialReply(error: unknown): Reply {
  return error instanceof PageMissing ? [] : errorReply(error);
}

/**
 * Runs the unit's calls, unless a watched key has changed. One call with a plain reply needs no generator.
 * @param takeReply a callback that may be given the replies as they are made; the completion then lacks them
 */
export function runUnit(
  context: Context,
  unit: RedisUnit,
  rights?: CallRights,
  takeReply?: (reply: Uint8Array) => void,
): Completion | Steps<Completion> {
  const { calls } = unit;
  if (rights !== undefined) checkCalls(rights, calls);
  const protocol = protocolOf(unit);
  const session = openSession(context, unit.db, protocol);
  session.scripts = unit.scripts;
  session.rights = rights;
  session.relayed = unit.relayed;
  session.renames = unit.renames;
  session.shard = unit.shard;
  session.searchDefaults = unit.searchDefaults;
  session.typeDefaults = unit.typeDefaults;
  if (unit.typeDefaults !== undefined && !areValidDefaults(unit.typeDefaults)) {
    throw new Refusal("invalid", "the defaults for new filters and streams are out of range");
  }
  session.isWoken = unit.awaited !== undefined;
  session.isReplay = unit.replay !== undefined;
  if (unit.replay !== undefined) session.jsonDialect = dialectNamed(unit.replay.jsonDialect);
  session.stringBytesMax = Math.min(unit.stringBytesMax ?? Infinity, STRING_BYTES_MAX);
  if (unit.isMonitored) session.trace = new Trace(true);
  context.rows.lookups?.().reset();
  if (unit.watched.length > 0 && hasChanged(context.rows, unit.watched)) {
    return { ...completionOf(session, []), aborted: true };
  }
  if (calls.length === 0) return completionOf(session, []);
  if (unit.isBundle) return completionOf(session, runBundle(session, calls));
  const first = begin(session, calls[0]!);
  const isOnly = calls.length === 1 && !isSteps(first) && !(first instanceof Blocked) &&
    !(first instanceof RangeReply);
  const plain = isOnly ? encodePlain(first, protocol) : undefined;
  return plain === undefined
    ? completeCalls(session, unit, first, takeReply)
    : completionOf(session, [plain]);
}

/**
 * Runs a bundle, whose commands are short and need no pauses. See `RedisUnit.joinsReplies` for the form of the replies.
 */
function runBundle(session: Session, calls: readonly Args[]): Uint8Array[] {
  const { protocol, rows } = session;
  const replies = new Array<Reply>(calls.length);
  let areOk = true;
  let hasError = false;
  for (let i = 0; i < calls.length; i++) {
    if (i > 0) rows.nextCommand?.();
    const reply = replies[i] = nested(runWhole(session, calls[i]!, errorOrTrialReply));
    areOk &&= reply === OK;
    hasError ||= isError(reply);
  }
  if (areOk) return [];
  let replyBytes = 0;
  const counted = (bytes: Uint8Array) => {
    session.spend(bytes.length >> 11, bytes.length);
    checkReplyBytes(session, replyBytes += bytes.length);
    return bytes;
  };
  const all = hasError ? undefined : encodeAll(replies, protocol);
  return all === undefined ? replies.map((reply) => counted(encodeReply(reply, protocol))) : [counted(all)];
}

function completionOf(
  { rows, trace }: Session,
  replies: Uint8Array[],
  blocked?: Completion["blocked"],
): Completion {
  const lookups = rows.lookups?.();
  const hits = lookups?.hits || undefined;
  const misses = lookups?.misses || undefined;
  return { replies, aborted: false, blocked, hits, misses, script: trace?.message };
}

/**
 * Throws if the user may not make one of the calls. The front end has checked that too, but its ring may be older, and
 * a user can run a front end of its own.
 */
function checkCalls(rights: CallRights, calls: readonly Args[]): void {
  for (const args of calls) {
    const command = commandNamed(args[0]);
    const denial = command && hasArity(command, args) && rights.denialAtOwner(command, args);
    if (denial) throw new Refusal("forbidden", denialText(rights.name, denial));
  }
}

/** Whether a watched key may have changed. All are read, so that one trial run finds all misses. */
function hasChanged(rows: Rows, watched: RedisUnit["watched"]): boolean {
  return watched.map(({ db, key, position }) => rows.isUnchangedSince(db, readBinary(key), position))
    .includes(false);
}

/** Runs the rest of a unit's calls, and encodes all replies. `first` is what the first call has returned. */
function* completeCalls(
  session: Session,
  unit: RedisUnit,
  first: Begun,
  takeReply: ((reply: Uint8Array) => void) | undefined,
): Steps<Completion> {
  const { rows } = session;
  const { calls } = unit;
  const protocol = protocolOf(unit);
  const replies: Uint8Array[] = [];
  let replyBytes = 0;
  let blocked: Completion["blocked"];
  for (let i = 0; i < calls.length; i++) {
    if (i > 0) yield;
    if (session.trace !== undefined) session.trace.index = i;
    const begun = i === 0 ? first : begin(session, calls[i]!);
    const result = isSteps(begun) ? yield* begun : begun;
    const reply = unit.multi && result instanceof Blocked ? result.nestedReply : result;
    if (reply instanceof Blocked) {
      const keys = reply.keys.map((key) => (
        { db: session.db, key: bytesFromBinary(key), position: rows.position(session.db, key) }
      ));
      blocked = {
        keys,
        timeoutMs: reply.timeoutMs,
        retry: (reply.retry ?? []).map(bytesFromBinary),
        dueInMs: reply.dueInMs,
      };
    }
    const sent = reply instanceof Blocked ? reply.timeoutReply : reply;
    const encoded = sent instanceof RangeReply
      ? (yield* unlessPageMissing(() => sent.encode(protocol, session, replyBytes))) ?? TRIAL_BYTES
      : sent instanceof Uint8Array && isLongCopy(session, sent.length)
      ? yield* encodeBulkInSteps(sent, session)
      : encodePlain(sent, protocol) ??
        (yield* encodeInSteps(sent, protocol, session, replyBytes));
    if (takeReply === undefined) replies.push(encoded);
    else takeReply(encoded);
    // This pays for the copy into the unit's result, unless that takes steps, which pay for themselves.
    if (!isLongCopy(session, encoded.length)) session.spend(encoded.length >> 11);
    checkReplyBytes(session, replyBytes += encoded.length);
  }
  return completionOf(session, replies, blocked);
}
