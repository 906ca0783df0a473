/** XREAD and XREADGROUP. */

import { sha1Hex } from "../../../platform/sha1.ts";
import { unlessPageMissing } from "../../context.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { type Entry, PAGE_BYTES } from "../../tree/page.ts";
import { mapKeys, readAllDrafts } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import { Blocked, type RedisCommand, type Session } from "../command.ts";
import { KeyRole, keysAt } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { parseInteger, parseTimeoutMs } from "../../protocol/numbers.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { Allowance } from "./allowance.ts";
import { dueInMs, type Group, idleMs, oneMore, type Pending, requireGroup } from "./group.ts";
import { formatId, type Id, ID_MAX, idAfter, parseId } from "./ids.ts";
import { Progress } from "./progress.ts";
import { entryReplies, entryReply, Stream } from "./stream.ts";
import { decodeWords } from "./words.ts";
import { OptionCursor } from "../../protocol/options.ts";

/** The options of XREAD and XREADGROUP, with the number of arguments that each takes. */
const OPTIONS: ReadonlyMap<string, number> = new Map([
  ["block", 1],
  ["claim", 1],
  ["count", 1],
  ["group", 2],
  ["noack", 0],
]);

const KIND_LENGTH_MAX = 1024;

interface Request {
  count: number;
  /** The timeout of BLOCK, or undefined if the call does not block. */
  timeoutMs: number | undefined;
  reader: readonly [group: string, consumer: string] | undefined;
  isNoAck: boolean;
  /** The argument of CLAIM. Pending entries that have been idle for this long are delivered before the new ones. */
  idleMsMin: number | undefined;
  keys: Args;
  ids: Args;
}

function parseRequest(args: Args, isForGroup: boolean): Request {
  const request: Request = {
    count: Infinity,
    timeoutMs: undefined,
    reader: undefined,
    isNoAck: false,
    idleMsMin: undefined,
    keys: [],
    ids: [],
  };
  const cursor = new OptionCursor(args, 1);
  while (!cursor.accept("streams", 1)) {
    const option = cursor.nextName();
    if (!OPTIONS.has(option)) throw syntaxError();
    const values = cursor.take(OPTIONS.get(option)!);
    if (option === "block") request.timeoutMs = parseTimeoutMs(values[0]!);
    else if (option === "count") request.count = Math.max(0, parseInteger(values[0]!)) || Infinity;
    else if (!isForGroup) {
      throw new CommandError(
        `ERR The ${option.toUpperCase()} option is only supported by XREADGROUP. You called XREAD instead.`,
      );
    } else if (option === "group") request.reader = [values[0]!, values[1]!];
    else if (option === "claim") request.idleMsMin = parseIdleMs(values[0]!);
    else request.isNoAck = true;
  }
  const streams = cursor.left / 2;
  if (!Number.isInteger(streams)) {
    const [name, others] = isForGroup ? ["xreadgroup", " or '>'"] : ["xread", ", '+', or '$'"];
    throw new CommandError(
      `ERR Unbalanced '${name}' list of streams: for each stream key an ID${others} must be specified.`,
    );
  }
  request.keys = cursor.take(streams);
  request.ids = cursor.rest();
  return request;
}

function parseIdleMs(text: string): number {
  const ms = parseInteger(text, "ERR min-idle-time is not an integer or out of range");
  if (ms < 0) throw new CommandError("ERR min-idle-time must be a positive integer");
  return Math.min(ms, Number.MAX_SAFE_INTEGER);
}

function findKeys(args: Args): readonly string[] {
  const cursor = new OptionCursor(args, 1);
  while (!cursor.accept("streams")) {
    const values = OPTIONS.get(cursor.peek());
    if (values === undefined || cursor.left <= values) return [];
    cursor.take(1 + values);
  }
  return cursor.left % 2 === 0 ? cursor.take(cursor.left / 2) : [];
}

/** Returns a function that opens streams, and opens a key that is named twice only once. */
function opener(session: Session): (key: string) => Stream {
  const opened = new Map<string, Stream>();
  return (key) => opened.get(key) ?? opened.set(key, new Stream(session, key)).get(key)!;
}

/**
 * Builds the reply of XREAD or XREADGROUP, or returns undefined if no stream has a result.
 * @param found the result of each stream, or undefined for one that has none
 */
function replyOf(
  { protocol }: Session,
  keys: Args,
  found: readonly (Reply[] | undefined)[],
): Reply | undefined {
  const pairs: Reply[][] = [];
  for (let i = 0; i < found.length; i++) if (found[i] !== undefined) pairs.push([keys[i]!, found[i]!]);
  if (pairs.length === 0) return undefined;
  return protocol === 3 ? { type: "map", items: pairs.flat() } : pairs;
}

/**
 * Returns the result of a read that blocks, with the command for its retries.
 * @param retry the words of a retry, up to the options that both commands have
 * @param dueInMs the delay after which a retry may succeed although no key has changed
 */
function blocked({ keys, ids, count }: Request, timeoutMs: number, retry: Args, dueInMs?: number): Blocked {
  const most = String(Math.min(count, Number.MAX_SAFE_INTEGER));
  const options = ["count", most, "block", String(timeoutMs), "streams"];
  const words = [...retry, ...options, ...keys, ...ids];
  return new Blocked([...new Set(keys)], timeoutMs, NULL_ARRAY, words, NULL_ARRAY, dueInMs);
}

function* xread(session: Session, args: Args): Steps<Reply | Blocked> {
  const request = parseRequest(args, false);
  yield* readAllDrafts(session, request.keys);
  const reads = yield* mapKeys(session, request.keys, (key, i) => {
    const stream = new Stream(session, key);
    const text = request.ids[i]!;
    if (text === ">") {
      throw new CommandError(
        "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.",
      );
    }
    return {
      stream,
      after: text === "$" || text === "+" ? stream.lastId : parseId(text),
      wantsLast: text === "+",
    };
  });
  const found: (Reply[] | undefined)[] = [];
  for (const { stream, after, wantsLast } of reads) {
    if (found.length > 0) yield;
    if (!wantsLast && after >= stream.lastId) {
      found.push(undefined);
      continue;
    }
    const entries = yield* unlessPageMissing(() => {
      const from = wantsLast ? stream.length - 1 : stream.rankAfter(after);
      return entryReplies(stream.entries.ascending(from, from + request.count));
    });
    found.push(entries?.length === 0 ? undefined : entries);
  }
  const reply = replyOf(session, request.keys, found);
  if (reply !== undefined || request.timeoutMs === undefined) return reply ?? NULL_ARRAY;
  request.ids = request.ids.map((text, i) => text === "$" || text === "+" ? formatId(reads[i]!.after) : text);
  return blocked(request, request.timeoutMs, ["xread"]);
}

function* xreadgroup(session: Session, args: Args): Steps<Reply | Blocked> {
  const request = parseRequest(args, true);
  if (request.reader === undefined) throw new CommandError("ERR Missing GROUP option for XREADGROUP");
  const [groupName, consumerName] = request.reader;
  const { keys, count, isNoAck, idleMsMin, timeoutMs } = request;
  yield* readAllDrafts(session, keys);
  const open = opener(session);
  const reads = yield* mapKeys(session, keys, (key, i) => (
    {
      group: requireGroup(open(key), groupName, " in XREADGROUP with GROUP option"),
      after: parseGroupId(request.ids[i]!),
    }
  ));
  const allowance = new Allowance(consumerName);
  const delivery: Delivery = { count, isNoAck, idleMsMin, consumerName, allowance, dueInMs: undefined };
  const found: (Reply[] | undefined)[] = [];
  const hasRepeats = keys.length > 1 && new Set(keys).size < keys.length;
  for (const { group, after } of reads) {
    if (found.length > 0) yield;
    const { stream } = group;
    // A stream that is named twice has changed in between. A missing page leaves it half changed, so the trial must end.
    const entries = yield* hasRepeats
      ? deliver(requireGroup(stream, groupName), after, delivery)
      : unlessPageMissing(() => deliver(group, after, delivery));
    if (entries !== undefined) stream.save();
    found.push(entries);
  }
  const reply = replyOf(session, keys, found);
  if (reply !== undefined || timeoutMs === undefined) return reply ?? NULL_ARRAY;
  const claim = idleMsMin === undefined ? [] : ["claim", `${idleMsMin}`];
  const retry = ["xreadgroup", "group", groupName, consumerName, ...claim, ...isNoAck ? ["noack"] : []];
  return blocked(request, timeoutMs, retry, delivery.dueInMs);
}

function deliver(group: Group, after: Id, delivery: Delivery): Steps<Reply[] | undefined> {
  return after === ID_MAX ? deliverUnread(group, delivery) : deliverAgain(group, after, delivery);
}

/** Parses an ID argument of XREADGROUP. As in Redis, `>` becomes the highest ID. */
function parseGroupId(text: string): Id {
  if (text !== "$" && text !== "+") return text === ">" ? ID_MAX : parseId(text);
  throw new CommandError(
    `ERR The ${text} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by ` +
      `specifying a proper ID, or use the > ID to get new messages. The ${text} ID would just return an empty result set.`,
  );
}

interface Delivery extends Pick<Request, "count" | "isNoAck" | "idleMsMin"> {
  readonly consumerName: string;
  readonly allowance: Allowance;
  /** The time until CLAIM can take the next pending entry of any of the streams. */
  dueInMs: number | undefined;
}

/**
 * Implements XREADGROUP's option CLAIM: takes over the pending entries that have been idle for `idleMsMin`. Each reply
 * has the entry's idle time and its delivery count so far.
 */
function* claimIdle(group: Group, delivery: Delivery, idleMsMin: number): Steps<Reply[]> {
  const { stream } = group;
  const { count, consumerName, allowance } = delivery;
  const due: { pending: Pending; value: string }[] = [];
  for (const pending of group.pendingByTime()) {
    const waitMs = dueInMs(stream, pending, idleMsMin);
    if (waitMs > 0) {
      delivery.dueInMs = Math.min(waitMs, delivery.dueInMs ?? Infinity);
      break;
    }
    yield;
    const value = stream.entries.get(pending.id);
    if (value === undefined) continue;
    if (!allowance.take(value, PAGE_BYTES) || due.push({ pending, value }) === count) break;
  }
  if (due.length === 0) return [];
  const consumer = group.meet(consumerName, true);
  const replies: Reply[] = [];
  for (const { pending, value } of due) {
    const { id, deliveries } = pending;
    replies.push([formatId(id), decodeWords(value), idleMs(stream, pending), deliveries]);
    yield group.setPending({ id, consumer, deliveredMs: stream.nowMs, deliveries: oneMore(deliveries) });
  }
  return replies;
}

/**
 * Delivers the entries for the ID `>`: claimed ones, then new ones. Returns undefined if there are none; otherwise the
 * caller saves the stream.
 */
function* deliverUnread(group: Group, delivery: Delivery): Steps<Reply[] | undefined> {
  const { count, consumerName, idleMsMin } = delivery;
  const isReordered = idleMsMin !== undefined && (yield* group.orderByTime());
  const claimed = idleMsMin === undefined ? [] : yield* claimIdle(group, delivery, idleMsMin);
  const hasNews = group.lastId < group.stream.lastId;
  const entries = hasNews ? yield* deliverNew(group, delivery, count - claimed.length) : [];
  if (claimed.length + entries.length === 0) {
    if (group.meetIdle(consumerName) || isReordered) group.stream.save();
    return undefined;
  }
  if (idleMsMin === undefined) return yield* entryReplies(entries);
  return claimed.concat(entries.map(({ key, value }) => [formatId(key), decodeWords(value), 0, 0]));
}

/** Delivers up to `count` entries that the group has not read. */
function* deliverNew(
  group: Group,
  { isNoAck, consumerName, allowance }: Delivery,
  count: number,
): Steps<Entry[]> {
  const { stream } = group;
  const from = stream.rankAfter(group.lastId);
  const entries: Entry[] = [];
  for (const entry of stream.entries.ascending(from, from + count)) {
    if (!allowance.take(entry.value)) break;
    entries.push(entry);
    yield;
  }
  if (entries.length === 0) return entries;
  const consumer = group.meet(consumerName, !isNoAck);
  const progress = new Progress(stream);
  for (const { key: id } of entries) {
    progress.advance(group, id);
    if (!isNoAck) group.setPending({ id, consumer, deliveredMs: stream.nowMs, deliveries: 1n });
    yield;
  }
  group.store();
  return entries;
}

/**
 * Delivers the consumer's own pending entries again. An empty reply means that there are no more, so each stream gives
 * at least one.
 */
function* deliverAgain(
  group: Group,
  after: Id,
  { count, consumerName, allowance }: Delivery,
): Steps<Reply[]> {
  const { stream } = group;
  const consumer = group.meet(consumerName, false);
  // Pending entries of other consumers may lie between these, so that each changes a page of its own.
  const others = group.pendingCount() - group.pendingCount(consumer);
  const due = [];
  for (const pending of group.pendingRange(consumer, idAfter(after))) {
    const value = stream.entries.get(pending.id);
    if (!allowance.take(value, due.length < others ? PAGE_BYTES : 0) && due.length > 0) break;
    if (due.push({ pending, value }) === count) break;
    yield;
  }
  const replies: Reply[] = [];
  for (const { pending, value } of due) {
    replies.push(
      value === undefined ? [formatId(pending.id), NULL_ARRAY] : entryReply({ key: pending.id, value }),
    );
    if (value === undefined) continue;
    group.setPending({ ...pending, deliveredMs: stream.nowMs, deliveries: oneMore(pending.deliveries) });
    yield;
  }
  return replies;
}

/**
 * Returns a string that is equal for blocked stream reads that wait for the same thing (`BlockingSpec.kind`): the
 * call's words, or their hash if they are long. The router compares it for each key, so it must not grow with the
 * number of keys.
 */
function kindOfCall(args: Args): string {
  const text = JSON.stringify(args);
  return text.length > KIND_LENGTH_MAX ? sha1Hex(text) : text;
}

export const STREAM_READ_COMMANDS: readonly RedisCommand[] = [
  {
    name: "xread",
    arity: -4,
    flags: ["readonly", "blocking"],
    findKeys,
    group: "stream",
    blocksOnlyBy: "block",
    keySpecs: [keysAt({ keyword: "STREAMS", from: 1 }, KeyRole.Read, "half")],
    run: xread,
    blocking: { awaits: RowType.Stream, kind: kindOfCall },
  },
  {
    name: "xreadgroup",
    arity: -7,
    flags: ["write", "blocking"],
    findKeys,
    group: "stream",
    blocksOnlyBy: "block",
    looksUp: true,
    keySpecs: [keysAt({ keyword: "STREAMS", from: 4 }, KeyRole.Read, "half")],
    run: xreadgroup,
    // A client with CLAIM learns only from a try of its own when the next entry is due.
    blocking: { kind: (args) => args[4] === "claim" ? kindOfCall(args) : `group ${args[2]}` },
  },
];
