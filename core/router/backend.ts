/** What the front end needs of the cluster. `router/` implements it, once for each user. */

import type { Args } from "../keyspace/protocol/args.ts";
import type { ArrivalTime, DirectResult, FollowerOutcome } from "../keyspace/redis/direct_path.ts";
import { CommandError, type Reply } from "../keyspace/protocol/reply.ts";
import type { RowName } from "../keyspace/rows.ts";
import type { TrackingBudget } from "./tracking/budget.ts";
import type {
  Attendance,
  Completion,
  KeyPosition,
  NamedClient,
  RedisUnit,
} from "../../proto/gen/kv/v1/redis.ts";

/** When and how a unit has arrived from its client. It is valid only until `Lane.run` returns. */
export interface Arrival extends ArrivalTime {
  /** Whether more of the connection's input waits behind the unit. */
  readonly isFollowed: boolean;
}

/**
 * The callback for a request's result. It is called exactly once, unless the lane is closed first. An error's message
 * is the Redis error, with its code.
 */
export type Done<T> = (result: T | CommandError) => void;

/**
 * The callback that replaces a bundle's {@link Done} if the bundle cannot run whole. It returns a `Done` for each of
 * the bundle's commands.
 */
export type Split = () => readonly Done<Completion>[];

/** The result of a blocking command that {@link Lane.interrupt} has ended. The client gets no reply. */
export const INTERRUPTED = new CommandError("ERR the connection is closing");

/** The result of the blocked commands when the cluster begins to follow a Redis. As in Redis, their connections then close. */
export const DEMOTED = new CommandError(
  "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
);

/** The kind of a subscription: to a channel, to a pattern, or to a shard channel (SSUBSCRIBE). */
export type Topic = "channel" | "pattern" | "shard";

/** What the oldest unfinished unit of a lane waits for. */
export interface Stall {
  /**
   * Why the unit waits. With `outage` its owner cannot be reached, or has failed an attempt; with `queue` no reason is
   * known.
   */
  readonly cause: "queue" | "large command" | "outage";
  /** When the unit last made progress, by the monotonic clock. */
  readonly sinceMs: number;
}

/**
 * Whether the writes of a closed connection keep their place, ahead of later writes to their keys.
 *
 * - `kept`: the owners hold later writes back, or are being asked to.
 * - `none`: no owner is known to hold them back, or the place is given up at the first of them.
 * - `lost`: an owner has refused, failed or given way, so later writes may have run.
 */
export type PlaceState = "kept" | "none" | "lost";

/** The commands that a closed connection has received, and has not passed to its lane. */
export interface Unstarted {
  /** They are undefined if they cannot be read ahead. */
  readonly calls: readonly Args[] | undefined;
  /** The database in which the first of them runs. */
  readonly db: number;
  /** Whether the front end is overloaded, so that clients which wait must not queue behind those that have gone. */
  readonly isOverloaded: boolean;
}

/** Commands whose client gets no result: a single one, an EXEC, or those of a bundle. */
export interface LostCommands {
  /** The name of the first one. */
  readonly name: string;
  readonly count: number;
  /** When they began to wait, by the monotonic clock. */
  readonly sinceMs: number;
}

/** The callbacks by which the router reaches a client connection outside of its requests. */
export interface LaneListener {
  /** Delivers a published message, once for each matching subscription. `name` is the subscribed channel or pattern. */
  message(topic: Topic, name: string, channel: string, payload: string): void;
  /** Whether the connection gets the keyspace notifications about this key. By default it does. */
  isNotifiedOf?(key: string): boolean;
  /**
   * Reports that published messages may have been lost. The front end closes the connection, as Redis does to report a
   * gap.
   */
  gap(reason: string): void;
  /**
   * Reports that a unit is about to fail because of an outage, and so are all later units of its connection. Commands
   * that the front end has received but not passed to the lane must fail too. It is called only if the setting
   * `redisOrder` is `strict`.
   */
  failing?(): void;
  /** Reports that writes of the lane have been gathered at one slot, which borrows this many keys for them. */
  gathered?(keys: number): void;
  /** Reports reads of a slot that another node owns: a follower in this process has answered them, or why not. */
  triedFollower?(outcome: FollowerOutcome, commands: number): void;
  /**
   * Whether the lane's units must wait until {@link Lane.proceed}. The router asks this before it sends units or times
   * them out.
   */
  mustWait?(nowMs: number): boolean;
  /** Whether the client has ended its input, or its connection has closed. */
  readonly isEnded?: boolean;
  /** Whether the connection starts no command until its client reads its replies. */
  readonly waitsForReader?: boolean;
  /** Reports commands that never run, because the lane was abandoned or closed. */
  dropped?(commands: LostCommands): void;
  /** Reports writes that have run, and whose result has come after {@link isEnded}. */
  ranAfterEnd?(commands: LostCommands): void;
  /** Called periodically while the lane's units make no progress. */
  stalled?(): void;
  /**
   * Runs a command that a script has called and that the slot's owner does not know, and returns its reply. It never
   * rejects.
   */
  replyToScript?(args: Args): Promise<Reply>;
}

/** How a connection tracks keys. The fields may change, and are read for each unit. */
export interface TrackingOptions {
  readonly tracksReads: boolean;
  /** Whether the connection gets no invalidations for its own writes (NOLOOP). */
  readonly skipsOwnWrites: boolean;
  /**
   * Reports that these keys may have changed, or with null that any key may have. For a key that was read, it is called
   * after that unit has completed.
   */
  invalidated(keys: readonly string[] | null): void;
}

/** The client-side caching state of one connection: the keys and prefixes that it tracks. It closes with the lane. */
export interface Tracker {
  readonly prefixes: readonly string[];
  /**
   * Starts to track all of these new prefixes (BCAST), or none of them. It completes when all owners report changes
   * under them. Make one call at a time.
   */
  broadcast(prefixes: readonly string[], done: Done<undefined>): void;
  /** Forgets the keys that were read, and invalidates the whole cache with null. Some clients ignore that. */
  invalidateAll(): void;
  /** Sends an invalidation by name for each key that the connection has read. That goes on even after `close`. */
  invalidateKeys(): void;
  close(): void;
}

/** The requests of one client connection. They are handed over in the connection's order, and may complete in any. */
export interface Lane {
  /**
   * Runs a unit on the cluster, and calls `done` with its result. A blocking command completes when it is served or
   * times out, and the front end hands over nothing behind it until then. A refusal is `NOPERM`, `ERR`, `TRYAGAIN`
   * (nothing was done) or `UNKNOWN` (it may have been).
   *
   * @param unit from `newUnit`. The lane sets what differs between its attempts, and `tracking`, in copies.
   * @param arrival lets it take the direct path, on which a read that needs no confirmation completes within this call
   * @param split given for a unit with `isBundle`, and for no other
   */
  run(unit: RedisUnit, done: Done<Completion>, arrival?: Arrival, split?: Split): void;
  /** Whether the lane accepts bundles: units with `isBundle`, made of several pipelined commands. */
  readonly takesBundles?: boolean;
  /**
   * Whether the command's keys allow it to join a bundle. On a sharded cluster, only plain stores such as SET may be
   * outside the connection's usual shard.
   */
  fitsBundle?(args: Args): boolean;
  /**
   * Whether any client of the same user at this front end is blocked, as in BLPOP, or has sent a command that may
   * block.
   */
  readonly isAnyoneBlocked?: boolean;
  /** Whether the cluster is a replica of a Redis, according to the router's newest ring. */
  readonly isFollowing?: boolean;
  /**
   * Tries to run a read at once, at a node in this process. Returns undefined, having done nothing, if the caller must
   * run it another way. Nothing else of this lane may be in flight until the result is confirmed.
   */
  readDirectly?(unit: RedisUnit, moment: ArrivalTime): DirectResult<Completion> | undefined;
  /**
   * Resolves when the blocked clients that this lane's last write can serve have been served, or returns undefined if
   * there are none. It is for reads that do not go through `run`. Nothing else of this lane may be in flight.
   */
  served?(): Promise<unknown> | undefined;
  /**
   * Tells the lane that a command which ran in the front end, such as FLUSHDB, has failed in an outage. The commands
   * behind it must then fail too; see `LaneListener.failing`.
   */
  failed(): void;
  /**
   * Reads the current log positions of the keys for WATCH, to be sent as `RedisUnit.watched`. Nothing else of this lane
   * may be in flight.
   */
  watch(db: number, keys: readonly string[], done: Done<readonly KeyPosition[]>): void;
  /**
   * Subscribes to the channels or patterns, and completes when all owners have the subscriptions. The front end passes
   * only names that this lane lacks.
   */
  subscribe(topic: Topic, names: readonly string[], done: Done<undefined>): void;
  /** Ends the subscriptions at once, without waiting for the owners. */
  unsubscribe(topic: Topic, names: readonly string[]): void;
  /**
   * Begins client-side caching for the connection. Any earlier tracker must be closed first. The budget is the same for
   * all lanes.
   */
  track(options: TrackingOptions, budget: TrackingBudget): Tracker;
  /** Makes other front ends list this connection in CLIENT LIST, until the lane closes or the name is empty. */
  announce(client: NamedClient): void;
  /** Whether the lane's blocking command has found nothing, and is still waiting. */
  readonly isBlocked: boolean;
  /** The keys that the lane's blocking command waits for. */
  readonly awaitedKeys: readonly RowName[];
  /**
   * Completes the blocked command with this error, or else as timed out, for CLIENT UNBLOCK. Returns false if no
   * command is blocked.
   */
  unblock(error?: CommandError): boolean;
  /**
   * Completes the lane's blocking command with {@link INTERRUPTED}. If a pop in flight finds an element, that is the
   * result instead, or is pushed back if the client has gone.
   */
  interrupt(hasGone: boolean): void;
  /** Whether a write of this lane has not completed yet. Its reply may have the only copy of an element. */
  readonly isWriting: boolean;
  /**
   * What the lane's oldest unfinished unit waits for. It is undefined if there is none, or only the try of a blocking
   * command.
   */
  readonly stall: Stall | undefined;
  /**
   * Resumes sending the connection's units, after the front end has paused them by returning true from
   * `LaneListener.mustWait`.
   */
  proceed(): void;
  /** Has the owners keep the place of the lane's writes and of these, since the client has closed. Call it once at most. */
  keepPlace(unstarted: Unstarted): void;
  readonly place: PlaceState;
  /** Fails all units but the writes in flight, which get no further attempt. A blocking command is left to `interrupt`. */
  abandon(): void;
  /**
   * Closes the lane, because the client has gone. It ends waits, subscriptions, and all units but the writes in flight.
   */
  close(): void;
}

/** Selects the subscriptions to count, by names or by a pattern. Without either field, all are counted. */
export interface CensusFilter {
  readonly names?: readonly string[] | undefined;
  readonly pattern?: string | undefined;
}

/**
 * A front end's part in surveys, the questions that one front end asks all others: how it identifies itself, and how it
 * answers.
 */
export interface Respondent {
  readonly names: Omit<Attendance, "answer">;
  readonly answer: (question: Uint8Array) => Uint8Array;
}

/** The cluster as the front end sees it, with the rights of one user. */
export interface Backend {
  open(listener: LaneListener): Lane;
  /** Counts the subscribers of each channel or pattern, across all front ends. Rejects with a `CommandError`. */
  census(topic: Topic, filter: CensusFilter): Promise<Map<string, number>>;
  /**
   * Lists the named connections of all front ends but this one, as far as the user may see them. Rejects with a
   * `CommandError`.
   */
  namedClients(frontEnd: string): Promise<readonly NamedClient[]>;
  /**
   * Makes this front end answer surveys, the questions that one front end asks all others. It gets the surveys of those
   * who may see this user's commands.
   */
  attend(respondent: Respondent): void;
  /** Asks all attending front ends a question, and resolves with their answers. Rejects with a `CommandError`. */
  survey(question: Uint8Array): Promise<readonly Attendance[]>;
  /** Whether any write has not completed: that of any lane, even a closed one, or the push-back of a popped element. */
  readonly isWriting: boolean;
  /** Closes all connections to the cluster, and logs the writes in flight whose replies are lost by that. */
  close(): void;
}
