/** The subscriptions of all front ends, as one node knows them, and the delivery of what its slots publish. */

import { channelRefusal, permissionsOf } from "../../acl/rights.ts";
import { matchingOf } from "../../keyspace/protocol/glob.ts";
import type { Steps } from "../../keyspace/steps.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { CHANNEL_NAME_BYTES_MAX } from "../../platform/limits.ts";
import { type Budgeted, subscriptionBytesMax } from "../../platform/memory/sizes.ts";
import type { Caller, Clock } from "../../platform/ports.ts";
import type { Subscribers } from "../../txn/batch.ts";
import { Deliveries } from "./deliveries.ts";
import { PatternIndex, type PatternSearch } from "./pattern_index.ts";
import { type MessagePlace, type Published, Topic } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * The memory limit for the long patterns of one front end and user, which may be slow to match. Short ones count as
 * channels.
 */
const PATTERN_BYTES_MAX = 256 << 10;
const SHORT_PATTERN_BYTES = 256;
/**
 * The bytes that each subscription is charged besides its name, against the memory limit for the subscriptions of one
 * front end and user.
 */
const ENTRY_BYTES = 128;
/** The fuel between two pauses while the subscribers of a message are counted. */
const STEP_FUEL = 500;

/** The subscribers of one front end and user. */
export class Audience {
  /** The letters of `notify-keyspace-events`. */
  keyspaceEvents = "";
  readonly names = new Map<Topic, Set<string>>();
  channelBytes = 0;
  patternBytes = 0;

  /** @param reportGap tells the front end that messages for this pattern may have been lost */
  constructor(
    readonly caller: Caller,
    readonly send: (message: Published) => void,
    readonly reportGap: (pattern: string) => void,
  ) {}
}

/**
 * For each channel or pattern, the number of subscribed connections of each front end and user. No inner map is empty.
 */
type Table = Map<string, Map<Audience, number>>;

/**
 * The subscriptions at this node, and the delivery of messages to them. A message reaches only those who have the right
 * to its channel, and a notification only those who may see its key.
 */
export class Channels implements Subscribers {
  readonly #tables = new Map<Topic, Table>(
    [Topic.CHANNEL, Topic.PATTERN, Topic.SHARD].map((t) => [t, new Map()]),
  );
  /** The subscribed patterns, in an index that finds those which match a channel. */
  readonly #patterns = new PatternIndex();
  /**
   * The groups of subscribers, one for each front end and user, that have subscriptions and ask for keyspace
   * notifications.
   */
  readonly #notified = new Set<Audience>();
  /** The memory limit for the channels and short patterns to which one user subscribes through one front end. */
  readonly #channelBytesMax: number;
  readonly #deliveries: Deliveries;

  constructor(clock: Clock, budgeted?: Budgeted) {
    this.#deliveries = new Deliveries(clock);
    this.#channelBytesMax = subscriptionBytesMax(budgeted);
  }

  get wantsAny(): boolean {
    return this.#notified.size > 0;
  }

  /** Whether some messages have committed, but still wait for their patterns to be matched. */
  get isBehind(): boolean {
    return this.#deliveries.isBehind;
  }

  /** Whether so many messages wait for that, that writes should slow down. */
  get isCrowded(): boolean {
    return this.#deliveries.isCrowded;
  }

  /** Calls back when the messages that have committed so far are sent. Normally that is at once. */
  afterDeliveries(send: () => void): void {
    this.#deliveries.add({ bytes: 0, send });
  }

  /**
   * Tells the subscribers of a costly pattern that they may have missed a message. They are closed, so the messages that
   * wait need not try it.
   */
  #giveUp(pattern: string): void {
    for (const audience of [...this.#tables.get(Topic.PATTERN)!.get(pattern)?.keys() ?? []]) {
      this.set(audience, Topic.PATTERN, pattern, 0);
      audience.reportGap(pattern);
    }
  }

  /**
   * Sets how many connections of one front end and user subscribe to the channel or pattern `name`. Returns the error
   * if the subscription is refused.
   */
  set(audience: Audience, topic: Topic, name: string, count: number): KvError | undefined {
    const table = this.#tables.get(topic);
    if (table === undefined) return new KvError("invalid", `there is no topic ${topic}`);
    const counts = table.get(name) ?? new Map<Audience, number>();
    const change = Number(count > 0) - Number(counts.has(audience));
    const refusal = change > 0 ? refusalOf(audience, topic, name, this.#channelBytesMax) : undefined;
    if (refusal !== undefined) return refusal;
    const names = audience.names.get(topic) ?? audience.names.set(topic, new Set()).get(topic)!;
    audience[isLongPattern(topic, name) ? "patternBytes" : "channelBytes"] += change *
      (name.length + ENTRY_BYTES);
    if (count > 0) {
      names.add(name);
      table.set(name, counts.set(audience, count));
    } else if (names.delete(name) && counts.delete(audience) && counts.size === 0) table.delete(name);
    if (topic === Topic.PATTERN) this.#patterns.set(name, table.has(name));
    return undefined;
  }

  /**
   * Sets which keyspace notifications the subscribers of one front end and user want, as letters of
   * `notify-keyspace-events`. Call it also after their subscriptions have changed.
   */
  setKeyspaceEvents(audience: Audience, letters: string): void {
    audience.keyspaceEvents = [...new Set(letters.slice(0, 32))].join("");
    const isSubscribed = audience.channelBytes + audience.patternBytes > 0;
    if (isSubscribed && /[KE]/.test(audience.keyspaceEvents)) this.#notified.add(audience);
    else this.#notified.delete(audience);
  }

  remove(audience: Audience): void {
    for (const [topic, names] of audience.names) for (const name of names) this.set(audience, topic, name, 0);
    this.#notified.delete(audience);
  }

  /**
   * Counts the connections that subscribe to each of `names`, as PUBSUB needs. Without names, it counts them for every
   * subscribed name that matches `pattern`. Channels to which the caller may not subscribe are left out.
   */
  *census(
    caller: Caller,
    topic: Topic,
    names: readonly string[],
    pattern?: string,
  ): Steps<[name: string, count: number][]> {
    const table = this.#tables.get(topic) ?? new Map() as Table;
    const asked = names.length > 0 ? names : [...table.keys()];
    return (pattern === undefined ? asked : yield* matchingOf(pattern, asked))
      .filter((name) => table.has(name) && channelRefusal(caller, "subscribe", name) === undefined)
      .map((name) => [name, table.get(name)!.values().reduce((sum, count) => sum + count, 0)]);
  }

  count(channel: string, isSharded: boolean, spend: (fuel: number) => void): number | Steps<number> {
    const search = isSharded ? undefined : this.#patterns.search(channel);
    if (search !== undefined) spend(search.advance(STEP_FUEL));
    if (search?.isDone === false) return this.#countInSteps(channel, search, spend);
    return this.#count(channel, isSharded, search);
  }

  *#countInSteps(channel: string, search: PatternSearch, spend: (fuel: number) => void): Steps<number> {
    while (!search.isDone) {
      yield;
      spend(search.advance(STEP_FUEL));
    }
    return this.#count(channel, false, search);
  }

  #count(channel: string, isSharded: boolean, search: PatternSearch | undefined): number {
    let sum = 0;
    this.#forEachMatch(
      channel,
      isSharded,
      channel,
      search,
      (_audience, _topic, _name, count) => sum += count,
    );
    return sum;
  }

  publish(channel: string, message: string, isSharded = false, place?: MessagePlace, only?: Audience): void {
    this.#deliver(channel, message, isSharded, channel, (to) => only === undefined || to === only, place);
  }

  wants(kind: string): boolean {
    return this.#notified.size > 0 &&
      this.#notified.values().some((each) => each.keyspaceEvents.includes(kind));
  }

  notify(kind: string, event: string, db: number, key: string): void {
    if (!this.wants(kind)) return;
    const asksFor = (letter: string) => ({ keyspaceEvents }: Audience) =>
      keyspaceEvents.includes(kind) && keyspaceEvents.includes(letter);
    this.#deliver(`__keyspace@${db}__:${key}`, event, false, key, asksFor("K"));
    this.#deliver(`__keyevent@${db}__:${event}`, key, false, key, asksFor("E"));
  }

  #deliver(
    channel: string,
    text: string,
    isSharded: boolean,
    key: string,
    wants: (to: Audience) => boolean,
    place?: MessagePlace,
  ): void {
    const search = isSharded ? undefined : this.#patterns.search(channel);
    let payload: Uint8Array | undefined;
    const sendTo = (audience: Audience, topic: Topic, name: string) => {
      if (!wants(audience)) return;
      payload ??= bytesFromBinary(text);
      audience.send({
        topic,
        name: bytesFromBinary(name),
        channel: bytesFromBinary(channel),
        payload,
        place,
      });
    };
    const send = () => {
      for (const pattern of search?.skipped ?? []) this.#giveUp(pattern);
      this.#forEachMatch(channel, isSharded, key, search, sendTo);
    };
    this.#deliveries.add({ search, bytes: channel.length + text.length, send });
  }

  /**
   * Calls `visit` for each subscription that matches the channel, if its user may receive the message. For a keyspace
   * notification, the user must also be allowed to see `key`.
   */
  #forEachMatch(
    channel: string,
    isSharded: boolean,
    key: string,
    search: PatternSearch | undefined,
    visit: (audience: Audience, topic: Topic, name: string, count: number) => void,
  ): void {
    const visitAll = (topic: Topic, name: string) => {
      for (const [audience, count] of this.#tables.get(topic)!.get(name) ?? []) {
        if (permissionsOf(audience.caller)?.mayReceive(channel, key) ?? true) {
          visit(audience, topic, name, count);
        }
      }
    };
    visitAll(isSharded ? Topic.SHARD : Topic.CHANNEL, channel);
    for (const pattern of search?.found ?? []) visitAll(Topic.PATTERN, pattern);
  }
}

function isLongPattern(topic: Topic, name: string): boolean {
  return topic === Topic.PATTERN && name.length > SHORT_PATTERN_BYTES;
}

function refusalOf(
  { caller, channelBytes, patternBytes }: Audience,
  topic: Topic,
  name: string,
  channelBytesMax: number,
): KvError | undefined {
  if (name.length > CHANNEL_NAME_BYTES_MAX) {
    return new KvError(
      "too-large",
      `the name has ${name.length} bytes, over the limit of ${CHANNEL_NAME_BYTES_MAX}`,
    );
  }
  const isPattern = topic === Topic.PATTERN;
  const isLong = isLongPattern(topic, name);
  const [used, limit] = isLong ? [patternBytes, PATTERN_BYTES_MAX] : [channelBytes, channelBytesMax];
  if (used + name.length + ENTRY_BYTES <= limit) {
    return channelRefusal(caller, isPattern ? "psubscribe" : "subscribe", name);
  }
  const what = `the ${isLong ? "long patterns" : "patterns and channels"} of this user and front end`;
  const advice = isLong ? "" : ". Spread them over more front ends";
  return new KvError(
    "too-large",
    `${what} exceed the limit of ${limit} bytes; each counts ${ENTRY_BYTES} and its name${advice}`,
  );
}
