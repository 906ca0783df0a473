/** A front end's part as a Sentinel: it follows the primary, and tells its subscribers when that changes. */

import type { Way } from "./addresses.ts";
import type { Discover, KnownFrontEnd, Topology } from "./discovery.ts";
import { RecentSwitch, type Subscriber } from "./recent_switch.ts";
import {
  isSameFrontEnd,
  primaryEvents,
  replicaEvents,
  RESERVED_EVENTS,
  type SentinelEvent,
  type Served,
  SILENT_EVENTS,
  SWITCH_CHANNEL,
  switchEvent,
} from "./sentinel_events.ts";
import type { LaneListener, Topic } from "../../router/backend.ts";
import { matchesGlob } from "../../keyspace/protocol/glob.ts";
import { Listeners } from "../../platform/listeners.ts";
import type { Cancel, World } from "../../platform/ports.ts";

const SUBSCRIBED_PERIOD_MS = 200;
const IDLE_PERIOD_MS = 1000;
/**
 * By default, a lookup of the primary is reused for this long. A client asks for the primary again when a front end has
 * failed it, so the answer must be about as new as that failure.
 */
const RECENT_MS = 200;
/**
 * How long a command that reports roles waits for a lookup of the primary. Libraries send such commands whenever they
 * connect, so they must not wait for a failover.
 */
const BRIEF_MS = 250;
/**
 * A front end calls itself the primary for this long after a lookup has said so. It exceeds `IDLE_PERIOD_MS`, the
 * interval between lookups while nobody subscribes.
 */
const CLAIM_MS = 1500;
/** How long a front end that is cut off waits for its last replies to leave, before it closes the connections. */
const LAST_REPLIES_MS = 100;

/**
 * Whether a port presents itself to clients as a Redis server, as a Sentinel, or as both. A Redis port is both, unless
 * `--sentinel-port` is given.
 */
export type Identity = "redis" | "sentinel" | "both";

export interface SentinelOptions {
  /** The setting `sentinelName`: one name, or several with spaces between them. */
  readonly name: string;
  readonly discover: Discover;
  /** What clients are to take the port for. The default is "both". */
  readonly identity?: Identity | undefined;
  /**
   * Whether the Sentinel lists the machines beside the primary as replicas. Their Redis ports then call themselves
   * so.
   */
  readonly announcesReplicas?: boolean | undefined;
  /**
   * Whether clients can go to other machines. The front end then follows the primary all the time. While it is cut off
   * from its cluster, a Redis port closes its connections, so that their clients ask for the primary again.
   */
  readonly hasOthers?: boolean | undefined;
  /**
   * Whether the port closes its connections when no primary can be found, and not only when it is cut off. Nothing else
   * makes a cluster client look for another node.
   */
  readonly needsPrimary?: boolean | undefined;
}

/** A connection of the front end. */
interface Client extends Subscriber {
  readonly link: Subscriber["link"] & Way & {
    readonly events: Pick<LaneListener, "message">;
    quit(): void;
    kill(): void;
  };
}

export class Sentinel {
  readonly identity: Identity;
  /** The master names that clients may ask for. All lead to the same primary. */
  readonly names: readonly string[];
  /** The result of the last lookup that has ended. */
  latest: Topology | undefined;
  #latestMs = -Infinity;
  readonly #lookups = new Listeners<[Topology]>();
  /** Adds a listener that gets the result of each lookup. */
  readonly onLookup = this.#lookups.add;
  /**
   * The last lookup of the primary that {@link recent} has begun. `ended` settles after `BRIEF_MS` even if the lookup
   * is slower.
   */
  #refresh: { readonly atMs: number; readonly ended: Promise<unknown> } | undefined;
  /** The cluster's front ends and its primary, as the subscribers to Sentinel's events were last told of them. */
  #published: Served | undefined;
  /** The last change of the primary, for as long as new subscribers are told of it. */
  #switch: RecentSwitch | undefined;
  /** The clients that have subscribed since the last lookup that found a primary. */
  readonly #newSubscribers = new Set<Client>();
  /** Cancels the timer for the next lookup of the primary. It is defined while such lookups run periodically. */
  #cancel: Cancel | undefined;
  /**
   * Whether the next lookup of the primary is scheduled after `IDLE_PERIOD_MS`, which suffices while nobody subscribes.
   */
  #isIdle = false;
  #isClosed = false;

  constructor(
    readonly options: SentinelOptions,
    private readonly world: Pick<World, "clock" | "log">,
    private readonly clients: ReadonlyMap<number, Client>,
    private readonly isLoading: () => boolean,
  ) {
    this.identity = options.identity ?? "both";
    this.names = options.name.split(" ");
  }

  /**
   * Whether this channel or pattern is one of Sentinel's events. A subscription to it stays in the front end: it must
   * work without a login, and while the cluster is down.
   */
  isEvent(topic: Topic, name: string): boolean {
    if (topic === "shard" || this.identity === "redis") return false;
    return this.identity === "sentinel" || RESERVED_EVENTS.test(name);
  }

  /** Whether a client may subscribe to this channel or pattern without a login. */
  isOpenToAll(topic: Topic, name: string): boolean {
    const isSilentEvent = this.identity === "both" && topic === "channel" && SILENT_EVENTS.has(name);
    return isSilentEvent || this.isEvent(topic, name);
  }

  /**
   * Notes a client's new subscriptions, and follows the primary if they include Sentinel's events. The pattern `*`
   * counts, since Lettuce before 7.8 listens with it.
   */
  subscribed(client: Client, topic: Topic, names: readonly string[]): void {
    const isToAll = this.identity === "both" && topic === "pattern" && names.includes("*");
    if (!isToAll && !names.some((name) => this.isEvent(topic, name))) return;
    this.#newSubscribers.add(client);
    this.follow();
  }

  get isLatestOld(): boolean {
    return this.world.clock.monotonicMs() - this.#latestMs > CLAIM_MS;
  }

  /**
   * Finds out which front ends the cluster has and which is the primary, and passes the result to the `onLookup`
   * listeners. During a failover it waits for the new primary.
   */
  async lookUp(mayBeOld = false): Promise<Topology> {
    this.latest = await this.options.discover(mayBeOld);
    this.#latestMs = this.world.clock.monotonicMs();
    this.#lookups.emit(this.latest);
    return this.latest;
  }

  /**
   * Returns the latest topology, after a brief wait for a new lookup if the last one is older than `maxAgeMs`. During a
   * failover, the result has the former primary.
   */
  async recent(maxAgeMs = RECENT_MS): Promise<Topology | undefined> {
    const { clock } = this.world;
    const atMs = clock.monotonicMs();
    if (this.#refresh === undefined || atMs - this.#refresh.atMs >= maxAgeMs) {
      this.#refresh = { atMs, ended: Promise.race([this.lookUp(), clock.sleep(BRIEF_MS)]) };
    }
    await this.#refresh.ended;
    return this.latest;
  }

  /**
   * Returns the topology by which this front end reports its own role. Unlike {@link recent}, it waits for a whole new
   * lookup if it would otherwise call itself the primary by an old result, as after a hang, or if it is the only
   * candidate and has no result yet.
   */
  async forOwnRole(): Promise<Topology | undefined> {
    const topology = await this.recent();
    const mayBePrimary = topology === undefined ? !this.options.hasOthers : topology.primary?.isSelf === true;
    return mayBePrimary && this.isLatestOld ? await this.lookUp() : topology;
  }

  /**
   * Starts looking up the primary periodically. That goes on while there are subscribers, or for good with `hasOthers`.
   */
  follow(): void {
    if (this.#isClosed || (this.#cancel !== undefined && !this.#isIdle)) return;
    this.#cancel?.();
    this.#isIdle = false;
    this.#cancel = this.world.clock.after(0, () => void this.#look());
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  async #look(): Promise<void> {
    const { hasOthers, needsPrimary } = this.options;
    const mayBeOld = this.#isIdle && !needsPrimary;
    this.#isIdle = false;
    const shedsClients = hasOthers && this.identity !== "sentinel" && !this.isLoading();
    const topology = await this.lookUp(mayBeOld);
    const { primary, isCutOff } = topology;
    if (this.#isClosed) return;
    for (const client of this.#newSubscribers) {
      if (!this.clients.has(client.id)) this.#newSubscribers.delete(client);
    }
    if (primary !== undefined) this.#publish({ ...topology, primary });
    else if (shedsClients && (isCutOff || needsPrimary) && this.clients.size > 0) this.#shed(isCutOff);
    const isSubscribed = this.clients.values().some((client) => this.#isSubscriber(client));
    if (isSubscribed || hasOthers) {
      this.#isIdle = !isSubscribed;
      const periodMs = isSubscribed ? SUBSCRIBED_PERIOD_MS : IDLE_PERIOD_MS;
      this.#cancel = this.world.clock.after(periodMs, () => void this.#look());
    } else {
      this.#cancel = undefined;
      this.#newSubscribers.clear();
    }
  }

  #isSubscriber({ subscriptions: { channel, pattern } }: Client): boolean {
    if (this.identity === "sentinel") return channel.size + pattern.size > 0;
    // A Redis client may have very many subscriptions, so they are not searched.
    return this.identity === "both" && (channel.has("+switch-master") || pattern.has("+switch-master") ||
      pattern.has("[-+]sdown"));
  }

  /** Closes all connections. Commands in flight get no reply, since their outcome stays unknown here. */
  #shed(isCutOff: boolean): void {
    const { clock, log } = this.world;
    const shed = [...this.clients];
    const reason = isCutOff ? "this node is cut off" : "this node reaches no owner that serves";
    log("warn", `closing Redis connections: ${reason}`, { connections: shed.length });
    for (const [, { link }] of shed) link.quit();
    clock.after(LAST_REPLIES_MS, () => {
      for (const [id, { link }] of shed) if (this.clients.has(id)) link.kill();
    });
  }

  #publish(now: Served): void {
    const before = this.#published;
    this.#published = now;
    if (this.identity === "redis") return;
    this.#noteSwitch(before === undefined ? now.formerPrimary : before.primary, now.primary);
    if (before !== undefined) {
      const events = this.names.flatMap((name) => [
        ...primaryEvents(name, before, now),
        ...this.options.announcesReplicas ? replicaEvents(name, before, now) : [],
      ]);
      for (const event of events) for (const client of this.clients.values()) this.#send(client, event);
    }
    this.#repeatSwitch(now.primary);
  }

  #noteSwitch(former: KnownFrontEnd | undefined, primary: KnownFrontEnd): void {
    const nowMs = this.world.clock.monotonicMs();
    if (former !== undefined && !isSameFrontEnd(former, primary)) {
      this.#switch = new RecentSwitch(former, nowMs, this.clients);
    } else if (this.#switch?.isOver(nowMs)) this.#switch = undefined;
  }

  /**
   * Sends `+switch-master` to the clients that have subscribed after a recent change of the primary. `primary` comes
   * from a lookup that has just ended.
   */
  #repeatSwitch(primary: KnownFrontEnd): void {
    const recent = this.#switch;
    for (const client of this.#newSubscribers) {
      if (recent?.admit(client) !== "tell") continue;
      for (const name of this.names) this.#send(client, switchEvent(name, recent.former, primary));
    }
    this.#newSubscribers.clear();
  }

  #send(client: Client, { channel, textFor }: SentinelEvent): void {
    const { link, subscriptions } = client;
    const isSwitch = channel === SWITCH_CHANNEL;
    const deliver = (topic: Topic, name: string) => {
      if (isSwitch) this.#switch?.noteTold(client);
      link.events.message(topic, name, channel, textFor(link));
    };
    if (subscriptions.channel.has(channel)) deliver("channel", channel);
    for (const pattern of subscriptions.pattern) {
      const isHeard = isSwitch || this.isEvent("pattern", pattern);
      if (isHeard && matchesGlob(pattern, channel)) deliver("pattern", pattern);
    }
  }
}
