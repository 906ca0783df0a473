/**
 * The subscriptions of one user's connections. Any slot can publish, so every node is told of them, standbys included.
 * A message is delivered once, also through a failover. Where one may have been lost, the subscribers are told of a gap.
 */

import { CommandError } from "../../keyspace/protocol/reply.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { CHANNEL_NAME_BYTES_MAX } from "../../platform/limits.ts";
import type { Cancel, Clock } from "../../platform/ports.ts";
import { errorFromDetail } from "../../rpc/errors.ts";
import type { Done, LaneListener, Topic } from "../backend.ts";
import { refusal, tryAgain } from "../errors.ts";
import { Feeds } from "./feeds.ts";
import type { KeyspaceEvents } from "./keyspace_events.ts";
import type { Upstream } from "../upstream.ts";
import type { Upstreams } from "../upstreams.ts";
import { type Published, type Subscription, Topic as WireTopic } from "../../../proto/gen/kv/v1/redis.ts";

/** The most channels or patterns in one request, which keeps it well below the message limit. */
const NAMES_PER_REQUEST = 128;
/**
 * The interval at which the nodes are asked through which log position they have sent published messages. After a
 * failover, only the messages behind that position must be sent again.
 */
const REFRESH_MS = 1000;
const RETRY_MS = 50;
/** The most bytes of messages that are buffered for a subscription that is not confirmed yet. The newest are kept. */
const EARLY_BYTES_MAX = 4 << 20;

export const WIRE_TOPICS = {
  channel: WireTopic.CHANNEL,
  pattern: WireTopic.PATTERN,
  shard: WireTopic.SHARD,
} as const;
const TOPICS = new Map(Object.entries(WIRE_TOPICS).map(([topic, wire]) => [wire as number, topic as Topic]));

/** The identifier of a subscription: its topic's number as one character, then the channel or pattern. */
type Name = string;

/** One connection's subscriptions. */
export class Subscriber {
  /**
   * The connection's subscriptions, each with whether it is confirmed: all owners have it, and the client has been
   * told.
   */
  readonly names = new Map<Name, boolean>();

  constructor(readonly listener: LaneListener) {}
}

/** A change of the subscriptions that not all owners have confirmed. */
interface Unconfirmed {
  readonly version: number;
  readonly subscriber: Subscriber | undefined;
  readonly names: readonly Name[];
  readonly done: Done<undefined>;
  /** When the change times out, by the monotonic clock. */
  readonly untilMs: number;
  /**
   * The messages for the new subscriptions from nodes that have already confirmed them. They are delivered after the
   * client's confirmation.
   */
  readonly early: Published[];
  earlyBytes: number;
}

/**
 * The pub/sub subscriptions of one user's connections. Every node is told the number of subscribers of each name,
 * because PUBLISH returns it.
 */
export class Subscriptions {
  readonly #byName = new Map<Name, Set<Subscriber>>();
  /** The version of the subscriptions, which grows with each change. */
  #version = 0;
  /** The newest version of the subscriptions that each open upstream has confirmed. */
  readonly #confirmed = new Map<Upstream, number>();
  /** The changes that await confirmation, in the order of their versions, and so of their deadlines. */
  readonly #unconfirmed = new Set<Unconfirmed>();
  /** Cancels the one timer that times out all unconfirmed changes. A timer for each would cost more than the change. */
  #cancelTimeout: Cancel | undefined;
  /**
   * The nodes that may send published messages: the owners, and former owners whose last messages may still be in
   * flight.
   */
  readonly #publishers = new Set<Upstream>();
  readonly #stopListening: Cancel;
  readonly #feeds = new Feeds({
    gap: (reason) => this.#gap(reason),
    retry: (upstream) => this.#refreshSoon(upstream),
  });
  /** Cancels the timer that asks the nodes how far they have sent. It runs while anybody is subscribed. */
  #cancelRefresh: Cancel | undefined;
  readonly #retries = new Map<Upstream, Cancel>();

  constructor(
    private readonly upstreams: Upstreams,
    private readonly events: KeyspaceEvents,
    private readonly clock: Clock,
  ) {
    upstreams.onOpened((upstream) => this.#send(upstream, [...this.#byName.keys()]));
    upstreams.onPublished((upstream, message) => this.#deliver(upstream, message));
    upstreams.onDropped((costlyPattern) => this.#dropped(costlyPattern));
    upstreams.onRing(() => this.#ringChanged());
    upstreams.onRing(events.follower());
    upstreams.onBroke((upstream, error) => {
      this.#confirmed.delete(upstream);
      this.#feeds.broke(upstream);
      if (this.#publishers.delete(upstream)) {
        this.#failing(`the connection to an owner broke: ${error.message}`);
      }
      this.#connect();
    });
    this.#stopListening = events.onChange(() =>
      new Promise((resolve) => {
        if (this.#byName.size > 0) return this.#change(undefined, [], () => resolve());
        resolve();
      })
    );
  }

  subscribe(subscriber: Subscriber, topic: Topic, given: readonly string[], done: Done<undefined>): void {
    const error = this.upstreams.refusal() ?? given.map(lengthFault).find((fault) => fault !== undefined);
    if (error !== undefined) return done(refusal(error));
    const names = given.map((name) => nameOf(WIRE_TOPICS[topic], name));
    const added: Name[] = [];
    for (const name of names) {
      if (subscriber.names.has(name)) continue;
      added.push(name);
      subscriber.names.set(name, false);
      this.#byName.set(name, (this.#byName.get(name) ?? new Set<Subscriber>()).add(subscriber));
    }
    this.#cancelRefresh ??= this.clock.every(REFRESH_MS, () => this.#refresh(this.upstreams.all));
    this.#change(subscriber, added, done);
  }

  unsubscribe(subscriber: Subscriber, topic: Topic, names: readonly string[]): void {
    this.#remove(subscriber, names.map((name) => nameOf(WIRE_TOPICS[topic], name)));
  }

  /** Ends all subscriptions of a connection that has gone. */
  leave(subscriber: Subscriber): void {
    for (const change of this.#unconfirmed) {
      if (change.subscriber === subscriber) this.#unconfirmed.delete(change);
    }
    this.#remove(subscriber, [...subscriber.names.keys()]);
  }

  close(): void {
    this.#stopListening();
    for (const change of this.#unconfirmed) this.#fail(change, tryAgain("the front end is stopping"));
    this.#cancelTimeout?.();
    this.#gap("the front end is stopping");
    this.#rest();
  }

  #refresh(upstreams: Iterable<Upstream>): void {
    if (this.#byName.size === 0) return this.#rest();
    for (const upstream of upstreams) if (upstream.isReady) this.#send(upstream, []);
  }

  #refreshSoon(upstream: Upstream): void {
    if (this.#retries.has(upstream)) return;
    const fire = () => {
      this.#retries.delete(upstream);
      return this.#refresh([upstream]);
    };
    this.#retries.set(upstream, this.clock.after(RETRY_MS, fire));
  }

  /**
   * Stops the timers, and forgets how far each slot's published messages have arrived. It is called when nobody is
   * subscribed.
   */
  #rest(): void {
    for (const cancel of [this.#cancelRefresh, ...this.#retries.values()]) cancel?.();
    this.#cancelRefresh = undefined;
    this.#retries.clear();
    this.#feeds.clear();
  }

  /**
   * Reports possibly lost messages to the subscribers that an owner's failure affects. That is all of them until the
   * router knows how far each slot's messages have arrived. After that, missed messages can be fetched again, except
   * keyspace notifications, which are not logged.
   */
  #failing(reason: string): void {
    if (this.#feeds.size < this.upstreams.slotCount) return this.#gap(reason);
    if (!/[KE]/.test(this.events.letters)) return;
    this.#gap(reason, [...this.#byName].flatMap(([name, each]) => mayBeNotified(name) ? [...each] : []));
  }

  #change(subscriber: Subscriber | undefined, names: readonly Name[], done: Done<undefined>): void {
    const { timeoutMs } = this.upstreams;
    const untilMs = this.clock.monotonicMs() + timeoutMs;
    this.#unconfirmed.add({
      version: ++this.#version,
      subscriber,
      names,
      done,
      untilMs,
      early: [],
      earlyBytes: 0,
    });
    this.#cancelTimeout ??= this.clock.after(timeoutMs, this.#timeOut);
    for (const upstream of this.upstreams.all) if (upstream.isOpen) this.#send(upstream, names);
    this.#connect();
  }

  /** Fails the changes of subscriptions that the owners have not confirmed in time. */
  readonly #timeOut = (): void => {
    const nowMs = this.clock.monotonicMs();
    for (const change of [...this.#unconfirmed].filter(({ untilMs }) => untilMs <= nowMs)) {
      const late = [...this.upstreams.owners].find((upstream) =>
        (this.#confirmed.get(upstream) ?? -1) < change.version
      );
      const reason = late?.lastError?.message ?? (late && `${late.node.address} does not answer`);
      this.#fail(change, tryAgain(reason ?? this.upstreams.trouble(undefined)));
    }
    const [oldest] = this.#unconfirmed;
    this.#cancelTimeout = oldest && this.clock.after(oldest.untilMs - nowMs, this.#timeOut);
  };

  #remove(subscriber: Subscriber, given: readonly Name[]): void {
    const names = given.filter((name) => subscriber.names.delete(name));
    if (names.length === 0) return;
    for (const name of names) {
      const subscribers = this.#byName.get(name)!;
      if (subscribers.delete(subscriber) && subscribers.size === 0) this.#byName.delete(name);
    }
    if (this.#byName.size === 0) this.#rest();
    for (const upstream of this.upstreams.all) if (upstream.isOpen) this.#send(upstream, names);
  }

  /** Keeps all upstreams open while anybody is subscribed. */
  readonly #connect = (): void => {
    if (this.#byName.size === 0) return;
    const closed = [...this.upstreams.all].filter((upstream) => !upstream.isOpen);
    const error = this.upstreams.refusal() ??
      closed.find((upstream) => upstream.lastError?.code === "forbidden")?.lastError ??
      closed.find((upstream) => upstream.loadingRefusal && this.upstreams.owners.has(upstream))
        ?.loadingRefusal;
    for (const upstream of closed) upstream.open();
    if (closed.length > 0 || this.upstreams.owners.size === 0) this.upstreams.afterChange(this.#connect);
    if (error === undefined) return;
    for (const change of this.#unconfirmed) this.#fail(change, refusal(error));
    this.#gap(error.message);
  };

  /**
   * Sends the node the current number of subscribers of each name. Its reply to the last request confirms all changes
   * that it has been sent.
   */
  #send(upstream: Upstream, names: readonly Name[]): void {
    const version = this.#version;
    for (let from = 0; from === 0 || from < names.length; from += NAMES_PER_REQUEST) {
      const subscriptions = names.slice(from, from + NAMES_PER_REQUEST).map((name): Subscription => ({
        topic: name.charCodeAt(0),
        name: bytesFromBinary(name.slice(1)),
        count: this.#byName.get(name)?.size ?? 0,
        error: undefined,
      }));
      const subscribe = { subscriptions, keyspaceEvents: this.events.letters, places: [] };
      const bytes = subscriptions.reduce((sum, { name }) => sum + name.length + 16, 32);
      const wasOwner = this.upstreams.owners.has(upstream);
      upstream.request({ $case: "subscribe", subscribe }, bytes, undefined, (response) => {
        if (response instanceof KvError || response.$case !== "refused") return;
        for (const refused of response.refused.subscriptions) this.#refused(refused);
        if (from + NAMES_PER_REQUEST < names.length) return;
        if (this.#byName.size > 0) {
          for (const place of response.refused.places) this.#feeds.reached(upstream, place);
        }
        this.#confirmed.set(upstream, version);
        if (this.upstreams.owners.has(upstream)) this.#publishers.add(upstream);
        else if (!wasOwner) this.#publishers.delete(upstream);
        this.#confirm();
      });
    }
  }

  #refused({ topic, name: bytes, error: detail }: Subscription): void {
    const name = nameOf(topic, readBinary(bytes));
    const error = detail === undefined
      ? new KvError("refused", "a node has refused it")
      : errorFromDetail(detail);
    for (const change of this.#unconfirmed) {
      if (change.names.includes(name)) this.#fail(change, refusal(error));
    }
    // Only a node that has not had the name refuses it.
    this.#gap(error.message, this.#byName.get(name) ?? []);
  }

  #confirm(): void {
    if (this.#unconfirmed.size === 0) return;
    const { owners } = this.upstreams;
    let version = owners.size === 0 ? -1 : Infinity;
    for (const upstream of owners) version = Math.min(version, this.#confirmed.get(upstream) ?? -1);
    for (const change of this.#unconfirmed) {
      if (change.version > version) return;
      const { subscriber, names, done } = change;
      this.#unconfirmed.delete(change);
      for (const name of names) if (subscriber?.names.has(name)) subscriber.names.set(name, true);
      done(undefined);
      for (const message of change.early) tell([subscriber!], message);
    }
  }

  #fail(change: Unconfirmed, error: CommandError): void {
    if (!this.#unconfirmed.delete(change)) return;
    if (change.subscriber !== undefined) this.#remove(change.subscriber, change.names);
    change.done(error);
  }

  #ringChanged(): void {
    const { owners } = this.upstreams;
    for (const upstream of new Set([...this.#publishers, ...owners])) {
      if (upstream.isOpen && (this.#byName.size > 0 || !owners.has(upstream))) this.#send(upstream, []);
    }
    for (const upstream of owners) {
      if (this.#confirmed.has(upstream)) this.#publishers.add(upstream);
      else this.#failing(`${upstream.node.address} became an owner before it had the subscriptions`);
    }
    this.#confirm();
    this.#connect();
  }

  #dropped(costlyPattern: Uint8Array | undefined): void {
    if (costlyPattern === undefined) {
      return this.#gap("the front end has fallen too far behind a node's messages");
    }
    const subscribers = this.#byName.get(nameOf(WireTopic.PATTERN, readBinary(costlyPattern))) ?? [];
    this.#gap("its pattern is too costly to match at the rate of the messages", subscribers);
  }

  #deliver(upstream: Upstream, message: Published): void {
    if (
      this.#byName.size === 0 ||
      (message.place !== undefined && !this.#feeds.reached(upstream, message.place))
    ) {
      return;
    }
    const name = nameOf(message.topic, readBinary(message.name));
    tell(this.#byName.get(name) ?? [], message);
    for (const change of this.#unconfirmed) {
      if (change.version > (this.#confirmed.get(upstream) ?? -1) || !change.names.includes(name)) continue;
      change.early.push(message);
      change.earlyBytes += bytesOf(message);
      while (change.earlyBytes > EARLY_BYTES_MAX) change.earlyBytes -= bytesOf(change.early.shift()!);
    }
  }

  /**
   * Reports a gap to the subscribers, and ends their subscriptions. Those that still wait for their first confirmation
   * have missed nothing, and are spared.
   */
  #gap(reason: string, among: Iterable<Subscriber> = this.#byName.values().flatMap((each) => each)): void {
    for (const subscriber of new Set(among)) {
      if (!subscriber.names.values().some((isConfirmed) => isConfirmed)) continue;
      const waiting = [...this.#unconfirmed].filter((change) => change.subscriber === subscriber);
      this.leave(subscriber);
      subscriber.listener.gap(reason);
      // The connection closes only when each of its commands has a result.
      for (const { done } of waiting) done(tryAgain(reason));
    }
  }
}

function nameOf(topic: number, name: string): Name {
  return String.fromCharCode(topic) + name;
}

/** Hands the message to those whose subscription is confirmed. */
function tell(subscribers: Iterable<Subscriber>, message: Published): void {
  const name = nameOf(message.topic, readBinary(message.name));
  const topic = TOPICS.get(message.topic);
  const channel = readBinary(message.channel);
  const payload = readBinary(message.payload);
  const key = message.place === undefined ? notifiedKey(channel, payload) : undefined;
  for (const { names, listener } of subscribers) {
    if (!names.get(name) || (key !== undefined && listener.isNotifiedOf?.(key) === false)) continue;
    listener.message(topic!, name.slice(1), channel, payload);
  }
}

/** The key that a keyspace notification is about. Undefined for any other message. */
function notifiedKey(channel: string, payload: string): string | undefined {
  if (channel.startsWith("__keyevent@")) return payload;
  return channel.startsWith("__keyspace@") ? channel.slice(channel.indexOf(":") + 1) : undefined;
}

function bytesOf({ name, channel, payload }: Published): number {
  return 256 + name.length + channel.length + payload.length;
}

/** Whether the channel or pattern may match that of a keyspace notification. */
function mayBeNotified(name: Name): boolean {
  const literal = name.charCodeAt(0) === WireTopic.PATTERN
    ? /^[^*?[\\]*/.exec(name.slice(1))![0]
    : name.slice(1);
  return literal.startsWith("__key") || (literal.length < name.length - 1 && "__key".startsWith(literal));
}

function lengthFault({ length }: string): KvError | undefined {
  if (length <= CHANNEL_NAME_BYTES_MAX) return undefined;
  return new KvError(
    "too-large",
    `the channel or pattern has ${length} bytes, over the limit of ${CHANNEL_NAME_BYTES_MAX}`,
  );
}
