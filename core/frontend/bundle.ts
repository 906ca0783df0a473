/** Commands of a pipeline that travel and run as one unit. See "Bundles" in core/router/README.md. */

import type { Call } from "./diagnosis/call.ts";
import { Observer } from "./diagnosis/observer.ts";
import { encodeError, errorText } from "./errors.ts";
import type { InFlight } from "./flow/in_flight.ts";
import { SMALL_BYTES } from "./limits.ts";
import type { Output, PendingReply } from "./output.ts";
import { withinBudget } from "./flow/reply_room.ts";
import type { CommandRunner, RunnerLink } from "./runner.ts";
import type { ClientSession, CommandRow } from "./session.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { FLAG_BITS, type Flagged, mayWrite } from "../keyspace/redis/command.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { BUNDLED_MAX, joinedReplies } from "../keyspace/redis/unit.ts";
import type { Done, Lane } from "../router/backend.ts";
import type { Completion } from "../../proto/gen/kv/v1/redis.ts";

/**
 * The size of the largest request that joins a bundle (pipelined commands that run as one unit). The limits on bundles
 * are low enough that one seldom needs more than a turn, always fits into a record, and may run at once at an owner in
 * this process.
 */
export const MEMBER_BYTES_MAX = 1024;
export const MEMBER_WORDS_MAX = 32;
const WORDS_MAX = 256;
export const EXPECTED_REPLY_BYTES_MAX = 128 << 10;

const FAST_READ = FLAG_BITS.readonly | FLAG_BITS.fast;
const FAST_WRITE = FLAG_BITS.write | FLAG_BITS.fast;
const PUBLISHING = FLAG_BITS.pubsub | FLAG_BITS.may_replicate;

/** A command of a bundle, with the size of its request. */
interface Member extends Call {
  readonly bytes: number;
}

/**
 * Consecutive commands of a pipeline that run as one unit, and share one place among the connection's replies. They all
 * write, all read, or all only inspect keys as TTL does.
 */
class Bundle {
  readonly members: Member[] = [];
  readonly calls: Args[] = [];
  #words = 0;

  constructor(private readonly first: Flagged, readonly pending: PendingReply) {}

  /** Whether the command can join this bundle. `replyBytes` is the size that the connection expects of one reply. */
  takes(command: Flagged, args: Args, replyBytes: number): boolean {
    const count = this.calls.length + 1;
    // A unit counts as a use of all its keys or of none.
    const isAlike = command === this.first ||
      (mayWrite(command) === mayWrite(this.first) && command.onlyInspects === this.first.onlyInspects);
    const hasRoom = count <= BUNDLED_MAX && this.#words + args.length <= WORDS_MAX;
    return isAlike && hasRoom &&
      (count * replyBytes <= EXPECTED_REPLY_BYTES_MAX || wakesNobody(command));
  }

  add(member: Member): void {
    this.members.push(member);
    this.calls.push(member.args);
    this.#words += member.args.length;
  }
}

/** The view of a connection that its bundles need. */
export interface BundlerLink extends Pick<RunnerLink, "hasUnparsedInput" | "run"> {
  /** Whether the request that was parsed last may still run: the connection is open, and no earlier one has failed. */
  mayRun(row: CommandRow): boolean;
}

/** Forms the bundles of one connection, submits them, and fills in their replies. */
export class Bundler {
  /** The bundle that is being collected. It is defined only while the connection is starting commands. */
  #open: Bundle | undefined = undefined;
  readonly #observer: Observer;

  constructor(
    private readonly session: ClientSession,
    private readonly link: BundlerLink,
    private readonly output: Output,
    private readonly inFlight: InFlight,
    private readonly runner: CommandRunner,
    private readonly arrival: { readonly nowMs: number },
  ) {
    this.#observer = session.shared(Observer);
  }

  /** Bundles the command, or returns false if it must go alone, as all do that change the session's settings. */
  add(row: CommandRow, args: Args, bytes: number): boolean {
    const { session } = this;
    const { command } = row;
    if (this.#open === undefined && !this.link.hasUnparsedInput) return false;
    if (row.where !== "owner" || !mayBeBundled(command, args, bytes, session.lane)) return false;
    if (this.#open?.takes(command, args, this.inFlight.expected.bytesEach) === false) this.submit();
    if (!this.link.mayRun(row)) return false;
    if (this.#open === undefined && !this.#formsBundles()) return false;
    const bundle = this.#open ??= new Bundle(command, this.output.reserve());
    const startMs = session.activeMs = this.arrival.nowMs;
    const member = { session, row, args, db: session.db, queued: undefined, startMs, bytes };
    bundle.add(member);
    this.inFlight.started(command, bytes);
    this.#observer.started(member, bundle.members.length > 1);
    return true;
  }

  /** Whether the connection may bundle commands, because nothing has to see, hold or silence them one by one. */
  #formsBundles(): boolean {
    const { session } = this;
    const isPlain = session.transaction === undefined && session.tracking === undefined &&
      session.replies === "on";
    return isPlain &&
      session.server.paused === "none" && !this.#observer.feed.isWanted && session.lane.takesBundles === true;
  }

  /** Hands the open bundle to the router, if there is one. */
  submit(): void {
    const bundle = this.#open;
    if (bundle === undefined) return;
    this.#open = undefined;
    const unit = this.session.unitOf(bundle.calls);
    if (bundle.calls.length > 1) unit.multi = unit.isBundle = unit.joinsReplies = true;
    const split = unit.isBundle ? () => this.#split(bundle) : undefined;
    try {
      this.link.run(unit, (result) => this.#finish(bundle, result), split);
    } catch (error) {
      this.#finish(bundle, new CommandError(errorText(error, this.session.world.log)));
    }
  }

  /** Turns a bundle's members into ordinary commands in flight, and returns the callback of each. */
  #split({ members, pending }: Bundle): Done<Completion>[] {
    return members.map((member, index) => {
      if (index > 0) pending = this.output.reserveAfter(pending);
      return this.runner.adopt(member, pending);
    });
  }

  #finish({ members, pending }: Bundle, result: Completion | CommandError): void {
    const executed = result instanceof CommandError ? undefined : { completion: result };
    let replies = result instanceof CommandError
      ? members.map(() => encodeError(result.message))
      : result.replies;
    let all = joinedReplies(replies, members.length);
    const instead = all.length > SMALL_BYTES ? withinBudget(members[0]!, all) : all;
    if (instead !== all) {
      replies = members.map(() => instead);
      all = joinedReplies(replies, members.length);
    }
    for (const { row, bytes } of members) this.inFlight.finished(row.command, bytes);
    this.inFlight.expected.observe(all.length / members.length, members.length);
    const nowMs = this.runner.finishedMs(executed);
    this.#observer.finishedAll(members, nowMs, replies.length === members.length ? replies : [], executed);
    this.runner.deliver(pending, all);
  }
}

/**
 * Whether a command may be part of a bundle. A client that is blocked on a key must be served between two commands, so
 * writes that can wake one stay out while any is blocked. A client that blocks later is concurrent with the whole
 * bundle.
 *
 * @param bytes the size of the request
 */
function mayBeBundled(command: Flagged, args: Args, bytes: number, lane: Lane): boolean {
  if (bytes > MEMBER_BYTES_MAX || args.length > MEMBER_WORDS_MAX) return false;
  if (lane.fitsBundle?.(args) === false) return false;
  if (wakesNobody(command)) return true;
  const { flagBits, keys } = command;
  if (keys === undefined) return false;
  if ((flagBits & FAST_READ) === FAST_READ) return !command.alwaysTouches;
  if (command.isLikeFast?.(args)) return true;
  return (flagBits & (FAST_WRITE | FLAG_BITS.blocking)) === FAST_WRITE && keys[0] === keys[1] &&
    lane.isAnyoneBlocked === false;
}

/**
 * Whether the command is a write that cannot wake a blocked client: one that only stores a value, such as SET, or that
 * publishes. Few of those have a long reply.
 */
function wakesNobody({ onlyStores, flagBits }: Flagged): boolean {
  return onlyStores === true || (flagBits & PUBLISHING) === PUBLISHING;
}
