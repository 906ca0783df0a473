/** The {@link Backend} of one user: takes the units of that user's connections to the slots' owners. */

import type { ClientOptions } from "../client/api.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { canBlock } from "../keyspace/redis/command.ts";
import type { ArrivalTime, DirectResult } from "../keyspace/redis/direct_path.ts";
import { CommandError } from "../keyspace/protocol/reply.ts";
import { commandNamed } from "../keyspace/redis/table.ts";
import {
  decodeCompletion,
  decodeCompletionInSteps,
  firstKeyOf,
  keysOfCall,
  newUnit,
  TURN_COMMANDS,
} from "../keyspace/redis/unit.ts";
import { keyOfName, type RowName, spaceOfName } from "../keyspace/rows.ts";
import { bytesFromBinary, copyOf, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import type { Clock, Log } from "../platform/ports.ts";
import { attend, SURVEY_SLOT } from "./attendance.ts";
import {
  type Arrival,
  type Backend,
  type CensusFilter,
  type Done,
  INTERRUPTED,
  type Lane,
  type LaneListener,
  type PlaceState,
  type Respondent,
  type Split,
  type Stall,
  type Topic,
  type Tracker,
  type TrackingOptions,
  type Unstarted,
} from "./backend.ts";
import type { Blocker } from "./blocking/blocker.ts";
import { Blocking } from "./blocking/blocking.ts";
import { Holds } from "./blocking/holds.ts";
import { DirectReads } from "./direct_reads.ts";
import { Dispatcher } from "./dispatcher.ts";
import { isTryAgain, refusal, tryAgain } from "./errors.ts";
import { type OnResult, PendingUnit } from "./pending_unit.ts";
import { KeyspaceEvents } from "./pubsub/keyspace_events.ts";
import type { LaneQueue } from "./lane_queue.ts";
import { lostCommandsOf } from "./lost_commands.ts";
import { UnconfirmedReads } from "./unconfirmed_reads.ts";
import type { Request, Response } from "./upstream.ts";
import { Upstreams } from "./upstreams.ts";
import type { Order } from "./order.ts";
import { Placeholders } from "./placeholders.ts";
import { Roster } from "./roster.ts";
import { Routes } from "./routes.ts";
import { splitBundle } from "./split_bundle.ts";
import { Subscriber, Subscriptions, WIRE_TOPICS } from "./pubsub/subscriptions.ts";
import type { TrackingBudget } from "./tracking/budget.ts";
import { type LaneTracker, Tracking } from "./tracking/tracking.ts";
import {
  type Attendance,
  type Completion,
  type KeyPosition,
  KeyPositions,
  type NamedClient,
  type RedisUnit,
  type UnitTracking,
} from "../../proto/gen/kv/v1/redis.ts";
import { Relay } from "./relay.ts";
import { COMMITS_MAX, commitsOf } from "./gathering.ts";

/** The most writes in flight that a closing router names in its log message. */
const LOGGED_WRITES_MAX = 20;

export interface RouterOptions extends ClientOptions {
  /** Which commands of one connection keep their order. The default is `strict`: all of them. */
  readonly order?: Order | undefined;
  /** The setting of keyspace notifications, shared by all routers of a front end. By default there are none. */
  readonly keyspaceEvents?: KeyspaceEvents | undefined;
  /**
   * Whether a write waits while too few replicas are in sync, as it does by default. If false, it gets `-NOREPLICAS` at
   * once.
   */
  readonly waitsForReplicas?: boolean;
  /** Whether a follower in this process may answer reads, as under the setting `reads: followers`. By default none does. */
  readonly readsAtFollowers?: boolean | undefined;
}

/**
 * Creates the router for one user. The transport in the options carries that user's credentials, and the router does
 * not close it.
 */
export function createRouter(options: RouterOptions): Backend {
  return new Router(options);
}

class Router implements Backend {
  readonly upstreams: Upstreams;
  readonly routes: Routes;
  readonly dispatcher: Dispatcher;
  readonly directReads: DirectReads;
  readonly unconfirmed: UnconfirmedReads;
  readonly holds: Holds;
  readonly blocking: Blocking;
  readonly subscriptions: Subscriptions;
  readonly roster: Roster;
  readonly clock: Clock;
  readonly #log: Log;
  readonly order: Order;
  tracking: Tracking | undefined = undefined;

  constructor(options: RouterOptions) {
    const { clock, order = "strict", keyspaceEvents = new KeyspaceEvents(), readsAtFollowers = false } =
      options;
    this.clock = clock;
    this.#log = options.log;
    this.order = order;
    this.upstreams = new Upstreams(options);
    this.routes = new Routes(this.upstreams);
    this.holds = new Holds(this.upstreams, this.routes, clock, {
      exist: () => this.blocking.hasWaiters,
      on: (key) => this.blocking.waitersOf(key),
      isDeferred: (key) => this.blocking.isDeferred(key),
    });
    this.unconfirmed = new UnconfirmedReads(clock);
    this.directReads = new DirectReads(this.upstreams, this.holds, this.unconfirmed, {
      clock,
      keyspaceEvents,
      readsAtFollowers,
    });
    this.dispatcher = new Dispatcher(this.upstreams, this.routes, this.holds, this.directReads, options);
    this.blocking = new Blocking(this.dispatcher, this.upstreams, this.holds, options);
    this.subscriptions = new Subscriptions(this.upstreams, keyspaceEvents, clock);
    this.roster = new Roster(this.upstreams);
  }

  open(listener: LaneListener): Lane {
    return new RouterLane(this, listener);
  }

  async census(topic: Topic, filter: CensusFilter): Promise<Map<string, number>> {
    const pattern = filter.pattern === undefined ? undefined : bytesFromBinary(filter.pattern);
    const census = { topic: WIRE_TOPICS[topic], pattern, names: (filter.names ?? []).map(bytesFromBinary) };
    const bytes = census.names.reduce((sum, { length }) => sum + length + 6, pattern?.length ?? 0);
    const response = await this.#askOwner({ $case: "census", census }, bytes);
    const found = response.$case === "census" ? response.census.subscriptions : [];
    return new Map(found.map(({ name, count }) => [readBinary(name), count]));
  }

  async namedClients(frontEnd: string): Promise<readonly NamedClient[]> {
    const response = await this.#askOwner({ $case: "listClients", listClients: frontEnd }, 64);
    return response.$case === "clients" ? response.clients.clients : [];
  }

  attend(respondent: Respondent): void {
    attend(this.upstreams, respondent);
  }

  async survey(survey: Uint8Array): Promise<readonly Attendance[]> {
    const response = await this.#askOwner({ $case: "survey", survey }, survey.length, SURVEY_SLOT);
    return response.$case === "answers" ? response.answers.attendances : [];
  }

  /**
   * Sends a request to the slot's owner, and retries it until the timeout. Without a slot it asks any owner, since each
   * knows all subscriptions and named connections.
   */
  #askOwner(request: Request, bytes: number, slot?: number): Promise<Response> {
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    const { upstreams } = this;
    let isOver = false;
    const ask = (): void => {
      if (isOver) return;
      const error = upstreams.refusal(0);
      if (error !== undefined) return reject(refusal(error));
      const upstream = [...upstreams.owners].find(({ isReady }) => isReady && slot === undefined) ??
        upstreams.ready(slot ?? upstreams.slotOf(""), ask);
      upstream?.request(request, bytes, slot, (response) => {
        if (response instanceof KvError) {
          return response.code === "unreachable" ? ask() : reject(refusal(response));
        }
        resolve(response);
      });
    };
    const cancel = this.clock.after(
      this.upstreams.timeoutMs,
      () => reject(tryAgain(upstreams.trouble(slot ?? upstreams.slotOf("")))),
    );
    ask();
    return promise.finally(() => {
      isOver = true;
      return cancel();
    });
  }

  get isWriting(): boolean {
    return this.dispatcher.unfinished.some(({ writes }) => writes);
  }

  close(): void {
    const lost = this.dispatcher.unfinished.filter((unit) => unit.isWriteInFlight)
      .map(({ content, bareKeys, split }) =>
        `${content.multi && !split ? "multi" : content.calls[0]![0]} ${bareKeys[0] ?? ""}`
      )
      .toArray();
    if (lost.length > 0) {
      this.#log("warn", "closing with writes in flight: they may take effect, and what they pop is lost", {
        writes: lost.length,
        commands: [...new Set(lost)].slice(0, LOGGED_WRITES_MAX).join(", "),
      });
    }
    this.tracking?.close();
    this.blocking.close();
    this.dispatcher.close();
    this.subscriptions.close();
    this.upstreams.close();
  }
}

class RouterLane implements Lane {
  readonly #queue: LaneQueue;
  readonly #subscriber: Subscriber;
  /** The connection's last blocking command, if any. */
  #blocker: Blocker | undefined;
  #tracker: LaneTracker | undefined;
  #announced: NamedClient | undefined;
  #isAbandoned = false;
  #isClosed = false;

  constructor(private readonly router: Router, private readonly listener: LaneListener) {
    this.#queue = router.dispatcher.newLaneQueue(router.order, listener);
    this.#subscriber = new Subscriber(listener);
  }

  get isBlocked(): boolean {
    return this.#blocker?.isBlocked ?? false;
  }

  get awaitedKeys(): readonly RowName[] {
    return this.isBlocked ? this.#blocker!.lists.map(({ name }) => name) : [];
  }

  get isWriting(): boolean {
    return this.#queue.units.some(({ writes, state }) => writes && state !== "over");
  }

  get stall(): Stall | undefined {
    return this.router.dispatcher.stallOf(this.#queue);
  }

  get isAnyoneBlocked(): boolean {
    return this.router.blocking.hasCommands;
  }

  get isFollowing(): boolean {
    return this.router.upstreams.isFollowing;
  }

  get takesBundles(): boolean {
    return this.router.order === "strict" && this.router.upstreams.takesBundles;
  }

  fitsBundle(args: Args): boolean {
    const { upstreams } = this.router;
    if (!upstreams.hasShards) return true;
    const keys = keysOfCall(args);
    if (keys.length === 0) return false;
    const shard = upstreams.slotOf(keys[0]!)!;
    const mayJoin = this.#queue.streak.keepsTo(shard) || commandNamed(args[0])?.onlyStores === true;
    return mayJoin && upstreams.areAllIn(shard, keys);
  }

  run(content: RedisUnit, done: Done<Completion>, arrival?: Arrival, split?: Split): void {
    const { tracking } = this.router;
    const tracker = this.#tracker?.isClosed ? undefined : this.#tracker;
    const wish = tracking?.wishFor(content, tracker);
    if (wish === undefined) return this.#submit(content, done, arrival, split);
    if (split === undefined) return this.#submitTracked(content, wish, tracker, done, arrival);
    // Other connections' caches are invalidated command by command.
    splitBundle(content, split, (member, done) => this.run(member, done, arrival));
  }

  #submitTracked(
    content: RedisUnit,
    wish: UnitTracking,
    tracker: LaneTracker | undefined,
    done: Done<Completion>,
    arrival: Arrival | undefined,
  ): void {
    const { tracking } = this.router;
    const unit = { ...content, tracking: wish };
    this.#submit(unit, (result) => {
      if (result instanceof CommandError) done(result);
      else tracking!.complete(unit, result.footprint, tracker, () => done(result));
    }, arrival);
  }

  track(options: TrackingOptions, budget: TrackingBudget): Tracker {
    const { router } = this;
    router.tracking ??= new Tracking(router.upstreams, router.clock, budget);
    return this.#tracker = router.tracking.open(options);
  }

  #submit(content: RedisUnit, done: Done<Completion>, arrival: Arrival | undefined, split?: Split): void {
    const command = content.multi ? undefined : commandNamed(content.calls[0]![0]);
    if (command?.blocking !== undefined && canBlock(command, content.calls[0]!)) {
      this.#blocker = this.router.blocking.start(this.#queue, content, done);
      return;
    }
    if (this.router.upstreams.hasShards) {
      const commits = split === undefined ? 1 : commitsOf(content, this.router.upstreams);
      if (commits > 1) return this.#submitAcrossShards(content, done, split!, commits);
      this.#noteShard(content);
    }
    const { directReads, dispatcher, unconfirmed } = this.router;
    const result = arrival && directReads.read(this.#queue, content, arrival);
    const hasRun = typeof result === "object";
    if (hasRun && result.confirm === undefined && this.#queue.units.length === 0) return done(result.value);
    const unit = this.#pendingOf(content, done, split);
    if (hasRun) {
      if (dispatcher.admit(this.#queue, unit, arrival)) unconfirmed.add(this.#queue, unit, result, done);
      return;
    }
    if (result !== undefined) directReads.queued(unit, result, done);
    dispatcher.add(this.#queue, unit, arrival);
  }

  /**
   * Queues a bundle of writes to several shards. `commits` is how many commits in a row they would take at their own
   * shards. If that is many, the bundle goes whole to one slot; otherwise it is split into its commands.
   */
  #submitAcrossShards(content: RedisUnit, done: Done<Completion>, split: Split, commits: number): void {
    const bundle = this.#pendingOf(content, done, split);
    bundle.spansShards = true;
    for (const unit of commits > COMMITS_MAX ? [bundle] : bundle.split!()) {
      this.#noteShard(unit.content);
      this.router.dispatcher.add(this.#queue, unit);
    }
  }

  #noteShard(content: RedisUnit): void {
    const key = firstKeyOf(content);
    if (key !== "") this.#queue.streak.note(this.router.upstreams.slotOf(key)!);
  }

  readDirectly(content: RedisUnit, moment: ArrivalTime): DirectResult<Completion> | undefined {
    const result = this.router.directReads.read(this.#queue, content, moment);
    return typeof result === "string" ? undefined : result;
  }

  #pendingOf(content: RedisUnit, done: Done<Completion>, split?: Split): PendingUnit {
    const { blocking } = this.router;
    const onResult: OnResult = (result) => {
      if (this.listener.isEnded) this.#reportLoss(unit, result);
      if (result instanceof CommandError) return void (this.#isClosed || done(result));
      if (unit.writes) blocking.wrote(unit);
      if (this.#isClosed) return;
      if (content.calls.length <= TURN_COMMANDS) return done(decodeCompletion(result, content));
      const decoding = new Pacer(this.router.clock, ONE_STEP).run(decodeCompletionInSteps(result));
      void decoding.then((completion) => this.#isClosed || done(completion));
    };
    const members = split && (() => splitBundle(content, split, (each, done) => this.#pendingOf(each, done)));
    const unit: PendingUnit = new PendingUnit(content, onResult, members);
    if (unit.isScripted && this.listener.replyToScript) unit.relay = new Relay(this.listener);
    return unit;
  }

  /** Tells the listener what has become of a unit whose client may have gone. */
  #reportLoss(unit: PendingUnit, result: Uint8Array | CommandError): void {
    if (!(result instanceof CommandError)) {
      if (unit.writes) this.listener.ranAfterEnd?.(lostCommandsOf(unit.content, unit.queuedMs));
    } else if ((this.#isAbandoned || this.#isClosed) && isTryAgain(result)) {
      this.listener.dropped?.(lostCommandsOf(unit.content, unit.queuedMs));
    }
  }

  /**
   * Resolves when the blocked clients that this connection's last push (or similar write) can serve have been served,
   * or returns undefined if there are none. It waits by reading those keys' log positions, a read without effect that
   * is delayed until then.
   */
  served(): Promise<unknown> | undefined {
    const keys = this.router.holds.takeSuppliedKeys(this.#queue);
    const positionOf = (name: RowName) =>
      new Promise((resolve) => this.watch(spaceOfName(name), [keyOfName(name)], resolve));
    return keys.length === 0 ? undefined : Promise.all(keys.map(positionOf));
  }

  /**
   * Reads the log positions of the keys for WATCH. Each key is read at its own slot, because positions are those of
   * that slot's log.
   */
  watch(db: number, keys: readonly string[], done: Done<readonly KeyPosition[]>): void {
    const positions: KeyPosition[] = [];
    let left: number = keys.length;
    let error: CommandError | undefined = undefined;
    if (left === 0) return done(positions);
    const take = (result: Uint8Array | CommandError) => {
      if (result instanceof CommandError) error ??= result;
      else for (const position of KeyPositions.decode(copyOf(result)).keys) positions.push(position);
      if (--left === 0 && !this.#isClosed) done(error ?? positions);
    };
    const { upstreams, dispatcher, holds, clock } = this.router;
    const moment = { nowMs: clock.monotonicMs() };
    let lane: LaneQueue | undefined;
    const queue = (content: RedisUnit) => {
      const unit = new PendingUnit(content, take);
      unit.stay = true;
      // The keys are one command, and need no order among themselves.
      lane ??= dispatcher.newLaneQueue("keys");
      dispatcher.add(lane, unit);
    };
    for (const key of keys) {
      const content = newUnit([], db);
      content.watched = [{ db, key: bytesFromBinary(key), position: 0 }];
      const slot = upstreams.slotOf(key);
      const direct = slot === undefined || holds.concerns(content)
        ? undefined
        : upstreams.ownerOf(slot)?.direct;
      const result = direct?.positions(slot!, content, moment);
      if (result === undefined) queue(content);
      else if (result.confirm === undefined) take(result.value);
      else result.confirm((error) => error === undefined ? take(result.value) : queue(content));
    }
  }

  subscribe(topic: Topic, names: readonly string[], done: Done<undefined>): void {
    this.router.subscriptions.subscribe(this.#subscriber, topic, names, done);
  }

  unsubscribe(topic: Topic, names: readonly string[]): void {
    this.router.subscriptions.unsubscribe(this.#subscriber, topic, names);
  }

  announce(client: NamedClient): void {
    this.router.roster.set(this.#announced = client);
  }

  failed(): void {
    this.#queue.failWithoutUnit();
  }

  proceed(): void {
    if (this.#queue.units.length > 0) this.#queue.wake();
  }

  keepPlace(unstarted: Unstarted): void {
    const { upstreams, clock } = this.router;
    this.#queue.placeholders ??= new Placeholders(this.#queue, upstreams, clock, unstarted);
  }

  get place(): PlaceState {
    return this.#queue.placeholders?.state ?? "none";
  }

  abandon(): void {
    this.#isAbandoned = true;
    this.#queue.abandon();
    this.#queue.placeholders?.end("none");
  }

  unblock(error?: CommandError): boolean {
    if (!this.isBlocked) return false;
    this.router.blocking.end(this.#blocker!, error);
    return true;
  }

  interrupt(hasGone: boolean): void {
    const blocker = this.#blocker;
    const done = blocker?.done;
    if (blocker === undefined || done === undefined) return;
    if (!hasGone) return this.router.blocking.end(blocker, INTERRUPTED);
    this.router.blocking.abandon(blocker);
    done(INTERRUPTED);
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const unit of this.#queue.units) {
      if (unit === this.#blocker?.attempt) continue;
      const isAwaited = !unit.isReported;
      if (unit.withdraw() && isAwaited) this.listener.dropped?.(lostCommandsOf(unit.content, unit.queuedMs));
    }
    if (this.#blocker !== undefined) this.router.blocking.abandon(this.#blocker);
    if (this.#announced !== undefined) this.announce({ ...this.#announced, name: "" });
    this.#queue.placeholders?.end("none");
    this.#tracker?.close();
    this.router.subscriptions.leave(this.#subscriber);
    this.#queue.wake();
  }
}
