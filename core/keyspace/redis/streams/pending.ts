/** The commands on a group's pending entries: XACK, XNACK, XPENDING, XCLAIM and XAUTOCLAIM. */

import type { Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { INT64_MAX, parseInt64, parseInteger, parseIntegerIn } from "../../protocol/numbers.ts";
import { CommandError, NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { Allowance } from "./allowance.ts";
import {
  type Consumer,
  dueInMs,
  Group,
  idleMs,
  isReleased,
  NOBODY,
  oneMore,
  type Pending,
  requireGroup,
} from "./group.ts";
import { formatId, type Id, ID_FUEL, ID_MIN, idOf, parseEnd, parseId, parseIds, parseStart } from "./ids.ts";
import { entryReply, Stream } from "./stream.ts";
import { OptionCursor } from "../../protocol/options.ts";

const AUTOCLAIM_COUNT = 100;
/** XAUTOCLAIM looks at this many pending entries for each that it may claim. */
const LOOKS_PER_CLAIM = 10;

function* xack(session: Session, args: Args): Steps<Reply> {
  const stream = new Stream(session, args[1]!);
  const group = Group.find(stream, args[2]!);
  if (group === undefined) return 0;
  let acknowledged = 0;
  for (const id of yield* parseIds(session, args.slice(3))) {
    if (group.acknowledge(id)) acknowledged++;
    yield;
  }
  if (acknowledged > 0) stream.save();
  return acknowledged;
}

/** The modes of XNACK, each with a function from a pending entry's delivery count to its new one. */
const RELEASE_MODES: ReadonlyMap<string, (deliveries: bigint) => bigint> = new Map([
  ["silent", (deliveries: bigint) => deliveries > 0n ? deliveries - 1n : 0n],
  ["fail", (deliveries: bigint) => deliveries],
  ["fatal", () => INT64_MAX],
]);

function parseReleaseOptions(args: Args): { texts: Args; deliveries: bigint | undefined; isForced: boolean } {
  let texts: Args | undefined;
  let deliveries: bigint | undefined;
  let isForced = false;
  for (const cursor = new OptionCursor(args, 4); cursor.hasMore;) {
    if (cursor.accept("force")) isForced = true;
    else if (cursor.accept("ids", 1)) {
      const count = parseIntegerIn(cursor.next(), 1, INT64_MAX, "ERR numids must be a positive integer");
      if (count > cursor.left) throw new CommandError("ERR number of IDs doesn't match numids");
      texts = cursor.take(count);
    } else if (cursor.accept("retrycount", 1)) {
      deliveries = parseInt64(cursor.next());
      if (deliveries < 0n) throw new CommandError("ERR Invalid RETRYCOUNT value, must be >= 0");
    } else throw new CommandError(`ERR Unrecognized XNACK option '${cursor.next()}'`);
  }
  if (texts === undefined) throw new CommandError("ERR syntax error, expected IDS keyword");
  return { texts, deliveries, isForced };
}

function* xnack(session: Session, args: Args): Steps<Reply> {
  const stream = new Stream(session, args[1]!);
  const group = requireGroup(stream, args[2]!);
  const countAfter = RELEASE_MODES.get(args[3]!.toLowerCase());
  if (countAfter === undefined) throw new CommandError("ERR mode must be SILENT, FAIL, or FATAL");
  const options = parseReleaseOptions(args);
  let released = 0;
  for (const id of yield* parseIds(session, options.texts)) {
    yield;
    const pending = group.pending(id);
    if (pending === undefined && !(options.isForced && stream.entries.get(id) !== undefined)) continue;
    yield* group.orderByTime();
    const deliveries = options.deliveries ?? countAfter(pending?.deliveries ?? 0n);
    group.setPending({ id, consumer: NOBODY, deliveredMs: 0, deliveries });
    released++;
  }
  if (released > 0) stream.save();
  return released;
}

function summary(group: Group): Reply {
  const bounds = group.pendingBounds();
  if (bounds === undefined) return [0, null, null, NULL_ARRAY];
  const counts = group.consumers().map((consumer) => [consumer.name, String(group.pendingCount(consumer))]);
  return [group.pendingCount(), ...bounds.map(formatId), counts.filter(([, count]) => count !== "0")];
}

function* xpending(session: Session, args: Args): Steps<Reply> {
  const open = () => requireGroup(new Stream(session, args[1]!), args[2]!);
  if (args.length === 3) return summary(open());
  if (args.length < 6 || args.length > 9) throw syntaxError();
  const hasIdle = args[3]!.toLowerCase() === "idle";
  const idleMsMin = hasIdle ? parseInteger(args[4]!) : 0;
  const [startText, endText, countText, name] = args.slice(hasIdle ? 5 : 3);
  if (countText === undefined) throw syntaxError();
  const count = parseInteger(countText);
  const start = parseStart(startText!);
  const end = parseEnd(endText!);
  const group = open();
  const consumer = name === undefined ? undefined : group.consumer(name);
  const found: Reply[] = [];
  if (count <= 0 || (name !== undefined && consumer === undefined)) return found;
  for (const pending of group.pendingRange(consumer, start, end)) {
    yield;
    if (dueInMs(group.stream, pending, idleMsMin) > 0) continue;
    const idle = isReleased(pending) ? -1 : idleMs(group.stream, pending);
    if (found.push([formatId(pending.id), pending.consumer.name, idle, pending.deliveries]) === count) break;
  }
  return found;
}

/** The options and the results of one XCLAIM or XAUTOCLAIM. */
class Claim {
  readonly claimed: Reply[] = [];
  /** The IDs that were removed from the pending entries, because their stream entries no longer exist. */
  readonly dropped: string[] = [];
  deliveredMs: number;
  /** The delivery count to set. If it is undefined, a claim counts as one more delivery, unless it returns only IDs. */
  deliveries: bigint | undefined;
  isForced = false;
  isJustId = false;
  /** The claiming consumer, once it has got an entry. */
  #consumer: Consumer | undefined;

  constructor(
    private readonly group: Group,
    private readonly name: string,
    private readonly idleMsMin: number,
  ) {
    this.deliveredMs = group.stream.nowMs;
  }

  get count(): number {
    return this.claimed.length + this.dropped.length;
  }

  /**
   * Claims one entry if it may be claimed. `fields` is undefined if the entry was deleted, and it then stops being
   * pending.
   */
  attempt(id: Id, pending: Pending | undefined, fields: string | undefined): void {
    const { group } = this;
    if (fields === undefined) {
      if (group.acknowledge(id)) this.dropped.push(formatId(id));
      return;
    }
    if (pending === undefined ? !this.isForced : !this.isDue(pending)) return;
    const before = pending?.deliveries ?? 1n;
    const deliveries = this.deliveries ?? (this.isJustId ? before : oneMore(before));
    const consumer = this.#consumer ??= group.meet(this.name, true);
    group.setPending({ id, consumer, deliveredMs: this.deliveredMs, deliveries });
    this.claimed.push(this.isJustId ? formatId(id) : entryReply({ key: id, value: fields }));
  }

  isDue(pending: Pending): boolean {
    return dueInMs(this.group.stream, pending, this.idleMsMin) <= 0;
  }
}

/** Sets the options of XCLAIM. Returns the ID of `LASTID`. */
function parseClaimOptions(claim: Claim, words: Args, nowMs: number): Id {
  let lastId = ID_MIN;
  for (const cursor = new OptionCursor(words); cursor.hasMore;) {
    const option = cursor.peek().toUpperCase();
    const integer = () => parseInt64(cursor.next(), `ERR Invalid ${option} option argument for XCLAIM`);
    if (cursor.accept("force")) claim.isForced = true;
    else if (cursor.accept("justid")) claim.isJustId = true;
    else if (cursor.accept("lastid", 1)) lastId = parseId(cursor.next());
    else if (cursor.accept("retrycount", 1)) {
      const count = integer();
      claim.deliveries = count < 0n ? undefined : count;
    } else if (cursor.accept("idle", 1) || cursor.accept("time", 1)) {
      const ms = option === "IDLE" ? nowMs - Number(integer()) : Number(integer());
      claim.deliveredMs = ms < 0 || ms > nowMs ? nowMs : ms;
    } else throw new CommandError(`ERR Unrecognized XCLAIM option '${cursor.next()}'`);
  }
  return lastId;
}

function* xclaim(session: Session, args: Args): Steps<Reply> {
  const stream = new Stream(session, args[1]!);
  const group = requireGroup(stream, args[2]!);
  const claim = new Claim(
    group,
    args[3]!,
    parseInteger(args[4]!, "ERR Invalid min-idle-time argument for XCLAIM"),
  );
  const ids: Id[] = [];
  for (let id; (id = idOf(args[5 + ids.length] ?? "")) !== undefined; yield session.spend(ID_FUEL)) {
    ids.push(id);
  }
  const lastId = parseClaimOptions(claim, args.slice(5 + ids.length), stream.nowMs);
  const movesOn = lastId > group.lastId;
  if (movesOn) {
    group.lastId = lastId;
    group.store();
  }
  for (const id of ids) {
    claim.attempt(id, group.pending(id), stream.entries.get(id));
    yield;
  }
  if (group.meetIdle(args[3]!) || movesOn || claim.count > 0) stream.save();
  return claim.claimed;
}

function* xautoclaim(session: Session, args: Args): Steps<Reply> {
  const idleMsMin = parseInteger(args[4]!, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  const start = parseStart(args[5]!);
  let count = AUTOCLAIM_COUNT;
  let isJustId = false;
  for (const cursor = new OptionCursor(args, 6); cursor.hasMore;) {
    if (cursor.accept("justid")) isJustId = true;
    else if (cursor.accept("count", 1)) {
      count = parseIntegerIn(cursor.next(), 1, INT64_MAX / 16n, "ERR COUNT must be > 0");
    } else throw syntaxError();
  }
  const stream = new Stream(session, args[1]!);
  const group = requireGroup(stream, args[2]!);
  const claim = Object.assign(new Claim(group, args[3]!, idleMsMin), { isJustId });
  const allowance = new Allowance(args[3]!);
  const chosen: [Pending, string | undefined][] = [];
  let cursor = ID_MIN;
  let looks = count * LOOKS_PER_CLAIM;
  for (const pending of group.pendingRange(undefined, start)) {
    cursor = pending.id;
    if (chosen.length === count || looks-- === 0) break;
    const fields = stream.entries.get(pending.id);
    const isChosen = fields === undefined || claim.isDue(pending);
    if (!allowance.take(isChosen && !isJustId ? fields : "")) break;
    if (isChosen) chosen.push([pending, fields]);
    cursor = ID_MIN;
    yield;
  }
  for (const [pending, fields] of chosen) {
    claim.attempt(pending.id, pending, fields);
    yield;
  }
  if (group.meetIdle(args[3]!) || claim.count > 0) stream.save();
  return [formatId(cursor), claim.claimed, claim.dropped];
}

const spec = { keys: [1, 1, 1], group: "stream" } as const;

export const STREAM_PENDING_COMMANDS: readonly RedisCommand[] = [
  {
    ...spec,
    name: "xack",
    arity: -4,
    flags: ["write", "fast"],
    looksUp: true,
    takesNothing: () => true,
    keySpecs: [KeyRole.Update],
    run: xack,
  },
  {
    ...spec,
    name: "xnack",
    arity: -7,
    flags: ["write", "fast"],
    supplies: 0,
    keySpecs: [KeyRole.Update],
    run: xnack,
  },
  { ...spec, name: "xpending", arity: -3, flags: ["readonly"], needsOwner: true, run: xpending },
  {
    ...spec,
    name: "xclaim",
    arity: -6,
    flags: ["write", "fast"],
    looksUp: true,
    keySpecs: [KeyRole.Update],
    run: xclaim,
  },
  {
    ...spec,
    name: "xautoclaim",
    arity: -6,
    flags: ["write", "fast"],
    looksUp: true,
    keySpecs: [KeyRole.Delete],
    run: xautoclaim,
  },
];
