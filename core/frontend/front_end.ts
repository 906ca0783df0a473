/** The front end: listens for Redis clients, and holds what their connections share. */

import type { Accounts } from "./accounts.ts";
import { followUsers } from "./acl/checks.ts";
import { ALL_COMMANDS } from "./catalog.ts";
import { ClientEviction } from "./flow/client_eviction.ts";
import type { Account } from "./command.ts";
import { shortfalls, withParameters } from "./config/limits.ts";
import { typeDefaultsOf } from "./config/type_defaults.ts";
import { ParameterStore } from "./config/store.ts";
import { Connection } from "./connection.ts";
import { Observer } from "./diagnosis/observer.ts";
import { Respondents } from "./respondents.ts";
import { discoverSelf } from "./topology/discovery.ts";
import { encodeError } from "./errors.ts";
import { addressesIn, type PortRange } from "./topology/former_ports.ts";
import { HangGuard, type Placement } from "./flow/hang_guard.ts";
import { CLIENT_IDS, DELAY_MS_MAX, DISCOVERY_WORDS_MAX, type Limits, limitsFor } from "./limits.ts";
import { LoadingAccounts } from "./loading/accounts.ts";
import { adopt } from "./adoption.ts";
import { OutageWatch } from "./topology/outage.ts";
import { Texts } from "./scripts/texts.ts";
import type { Conf } from "./config/parameters.ts";
import { Sentinel, type SentinelOptions } from "./topology/sentinel.ts";
import type { ClientSession, CommandRow, EventSetting, ProcessFacts, Server } from "./session.ts";
import { Refusals } from "./diagnosis/refusals.ts";
import type { JointRules } from "./port_rules.ts";
import { renamesOf } from "./renames.ts";
import { announcePromotions } from "./topology/roles.ts";
import { ShardMap } from "./topology/shards.ts";
import { Stats } from "./diagnosis/stats.ts";
import { Window } from "./flow/window.ts";
import { splitAddress } from "../platform/address.ts";
import { known } from "../platform/assert.ts";
import { defaultConfig } from "../platform/config.ts";
import { counter, type Metric } from "../platform/metrics.ts";
import type { Address, Cancel, Listener, World } from "../platform/ports.ts";
import type { ByteReceiver, ByteStream, Sockets } from "../platform/sockets.ts";
import { TrackingBudget } from "../router/tracking/budget.ts";
import { loginByCertificate } from "./acl/certificate_login.ts";

/** A stopping front end waits this long for the commands in flight. */
const DRAIN_MS = 1000;
/**
 * A stopping front end waits this long for writes and unread replies, which may have the only copy of a popped element.
 * That outlasts a failover, and ends before a container's runtime kills the process, after 10 s.
 */
const DRAIN_WRITES_MS = 7000;
const DRAIN_POLL_MS = 10;
/** A refused connection holds its file descriptor no longer than this. */
const REFUSED_MS = 200;
/**
 * From which share of its limit a port closes connections without a login for new ones, and how long they have for that
 * login. The Sentinel port begins early, since its file descriptors are those of the Redis port.
 */
const STRANGERS = { redis: { share: 1, graceMs: 1000 }, sentinel: { share: 1 / 4, graceMs: 0 } };
const IDLE_PERIOD_MS = 250;

/** What a front end needs. */
export interface FrontEndOptions extends Pick<World, "clock" | "random" | "log" | "memoryGuard"> {
  readonly sockets: Sockets;
  readonly address: Address;
  /**
   * The users' accounts. The front end closes them when it stops or fails to start, but a Sentinel port only borrows
   * them.
   */
  readonly accounts: Accounts;
  readonly keyspaceEvents: EventSetting;
  readonly parameters?: ParameterStore;
  /** The commands that the front end accepts, by name. The default is all of them. */
  readonly commands?: ReadonlyMap<string, CommandRow>;
  /** Limits that replace the defaults. Redis parameters that the user has set override them in turn. */
  readonly limits?: Partial<Limits>;
  readonly process?: ProcessFacts;
  /** Whether the front end answers the surveys of the console and of other front ends. */
  readonly answersSurveys?: boolean;
  /** Whether it asks the other front ends, as for a script's text, although it answers no surveys itself. */
  readonly asksOthers?: boolean;
  /**
   * Whether the front end runs in a standalone server, in one of several nodes, or apart from them. That decides what
   * it does with its connections after the process has stalled. The default is `standalone`.
   */
  readonly placement?: Placement | undefined;
  /** How the front end answers Sentinel clients. By default it names itself as the primary. */
  readonly sentinel?: SentinelOptions;
  readonly shardPorts?: ShardPorts | undefined;
  /** The shard ports of a server that this front end replaces. They are opened at the host of `address`. */
  readonly formerPorts?: PortRange | undefined;
}

/** The ports of `--shard-port`. Their connections share the users and limits of the Redis port. */
export interface ShardPorts {
  readonly sockets: Sockets;
  /** The addresses to listen at, one for each shard of the cluster. */
  readonly addresses: readonly Address[];
}

/** A server of the Redis protocol. To its clients it is a standalone Redis, and to the cluster it is a client. */
export class FrontEnd implements Server {
  readonly commands: ReadonlyMap<string, CommandRow>;
  renames: Server["renames"];
  readonly sessions = new Map<number, ClientSession>();
  readonly totals = { requestBytes: 0, unreadBytes: 0 };
  readonly parameters: ParameterStore;
  limits: Limits;
  typeDefaults: Server["typeDefaults"];
  /**
   * The limits that this process has by itself, before Redis parameters such as `client-query-buffer-limit` change
   * them.
   */
  readonly #ownLimits: Limits;
  readonly trackingBudget: TrackingBudget;
  accounts: Accounts;
  loading: LoadingAccounts | undefined;
  /** Resolves when the front end has the cluster's accounts. */
  readonly #opened = Promise.withResolvers<void>();
  /**
   * Settles when the sessions that connected while the server was loading its data have logged in again at the cluster.
   * No command runs while it is defined.
   */
  #adopting: Promise<unknown> | undefined = undefined;
  readonly process: ProcessFacts;
  readonly keyspaceEvents: EventSetting;
  readonly sentinel: Sentinel;
  readonly shardMap: ShardMap | undefined;
  readonly formerPorts: PortRange | undefined;
  readonly window: Window;
  readonly hangGuard: HangGuard;
  readonly outageWatch: OutageWatch;
  readonly startedMs: number;
  stats = new Stats();
  paused: Server["paused"] = "none";
  #pause: { readonly untilMs: number; readonly cancel: Cancel } | undefined = undefined;
  readonly #shared = new Map<unknown, unknown>();
  /** The listeners of the Redis port and of the shard ports, in that order. */
  readonly #listeners: Listener[] = [];
  readonly #respondents = new Respondents(this);
  #id: string | undefined = undefined;
  #lastId = 0;
  #stopIdleChecks: Cancel | undefined = undefined;
  #stopping: Promise<void> | undefined = undefined;

  private constructor(readonly world: FrontEndOptions) {
    this.commands = world.commands ?? ALL_COMMANDS;
    this.parameters = world.parameters ?? new ParameterStore();
    this.renames = renamesOf(this.parameters.get("rename-command"));
    const ofSentinel = world.sentinel?.identity === "redis"
      ? {}
      : { unauthenticatedWords: DISCOVERY_WORDS_MAX };
    this.#ownLimits = { ...limitsFor(world.memoryGuard), ...ofSentinel, ...world.limits };
    this.limits = withParameters(this.#ownLimits, this.parameters);
    this.typeDefaults = typeDefaultsOf(this.parameters);
    this.trackingBudget = new TrackingBudget(this.limits.trackedKeys, this.limits.trackedBytes, world);
    if (this.hasOtherFrontEnds) {
      this.#lastId = CLIENT_IDS.each * Math.floor(world.random.number() * CLIENT_IDS.ranges);
    }
    this.#shared.set(Texts, new Texts(undefined, world.memoryGuard));
    this.accounts = world.accounts;
    this.loading = world.accounts instanceof LoadingAccounts ? world.accounts : undefined;
    this.keyspaceEvents = world.keyspaceEvents;
    this.process = world.process ??
      { id: 0, version: "", memoryBytes: () => 0, cpuMicroseconds: () => ({ user: 0, system: 0 }) };
    this.startedMs = world.clock.monotonicMs();
    this.shared(Observer).configure(this.parameters);
    const alone = { name: defaultConfig().sentinelName, discover: discoverSelf(() => Promise.resolve(true)) };
    this.sentinel = new Sentinel(
      world.sentinel ?? alone,
      world,
      this.sessions,
      () => this.loading !== undefined,
    );
    this.formerPorts = world.formerPorts;
    this.shardMap = world.shardPorts &&
      new ShardMap(world.shardPorts.addresses.length, this.sentinel, world.clock);
    this.window = new Window(world.clock);
    this.hangGuard = new HangGuard(world.placement ?? "standalone", world, this.sessions, this.sentinel);
    this.outageWatch = new OutageWatch(world);
    announcePromotions(this);
  }

  /** Starts a front end, and resolves when it listens. Rejects with `refused` if the address cannot be bound. */
  static async start(options: FrontEndOptions): Promise<FrontEnd> {
    const frontEnd = new FrontEnd(options);
    if (frontEnd.loading === undefined) followUsers(frontEnd);
    try {
      await frontEnd.#listen();
    } catch (error) {
      await frontEnd.#closeListeners();
      frontEnd.#closeAccounts();
      throw error;
    }
    if (frontEnd.loading === undefined) frontEnd.#joinCluster();
    if (!frontEnd.process.isServer) {
      const { host, port } = splitAddress(frontEnd.address);
      frontEnd.parameters.assume({ bind: [host], port });
    }
    frontEnd.parameters.onChange((changes) => frontEnd.#configure(changes));
    frontEnd.#configure(frontEnd.parameters.given);
    return frontEnd;
  }

  async #listen(): Promise<void> {
    const { sockets, address, shardPorts } = this.world;
    for (const each of [address, ...this.formerPorts ? addressesIn(this.formerPorts, address) : []]) {
      this.#listeners.push(await sockets.listen(each, (stream) => this.accept(stream)));
    }
    if (shardPorts === undefined) return;
    for (const [shard, address] of shardPorts.addresses.entries()) {
      this.#listeners.push(await shardPorts.sockets.listen(address, (stream) => this.accept(stream, shard)));
    }
  }

  async #closeListeners(): Promise<void> {
    await Promise.all(this.#listeners.map((listener) => listener.close()));
  }

  /**
   * Ends the `-LOADING` phase, and takes ownership of the cluster's accounts. Resolves when the subscriptions made
   * during that phase are in force at the cluster.
   */
  async open(accounts: Accounts): Promise<void> {
    const early = known(this.loading, "a front end ends its load once");
    const sessions = [...this.sessions.values()];
    this.accounts = accounts;
    this.loading = undefined;
    const adopting = this.#adopting = Promise.all(sessions.map((session) => adopt(session, early, accounts)))
      .then(() => {
        this.#adopting = undefined;
        followUsers(this);
        if (this.#stopping === undefined) this.#joinCluster();
      });
    for (const { link } of sessions) link.hold(adopting);
    await adopting;
  }

  #joinCluster(): void {
    const { accounts } = this;
    this.#opened.resolve();
    const admitAnonymous = () => accounts.anonymous && this.admitted(accounts.anonymous);
    admitAnonymous();
    accounts.onChange(admitAnonymous);
    this.hangGuard.start();
    if (this.sentinel.options.hasOthers) this.sentinel.follow();
  }

  get address(): Address {
    return known(this.#listeners[0], "the front end listens").address;
  }

  get id(): string {
    return this.#id ??= this.world.random.uuid();
  }

  get hasOtherFrontEnds(): boolean {
    return this.world.answersSurveys === true || this.world.asksOthers === true;
  }

  admitted(account: Account): void {
    if (this.world.answersSurveys && this.loading === undefined) this.#respondents.add(account);
  }

  /** Puts the present values of the parameters into force. */
  #configure(changes: Partial<Conf>): void {
    for (const warning of shortfalls(this.#ownLimits, changes)) this.world.log("warn", warning, {});
    this.limits = withParameters(this.#ownLimits, this.parameters);
    this.typeDefaults = typeDefaultsOf(this.parameters);
    this.shared(Observer).configure(this.parameters);
    this.trackingBudget.keysMax = this.limits.trackedKeys;
    this.trackingBudget.enforce();
    if (this.#stopping === undefined) this.shared(ClientEviction).configure(this);
    if ("client-output-buffer-limit" in changes) {
      for (const { link } of this.sessions.values()) link.resume();
    }
    this.#stopIdleChecks?.();
    const isDue = this.limits.idleMs > 0 && this.#stopping === undefined;
    this.#stopIdleChecks = isDue
      ? this.world.clock.every(IDLE_PERIOD_MS, () => this.#closeIdle())
      : undefined;
  }

  shared<T>(kind: new () => T): T {
    if (!this.#shared.has(kind)) this.#shared.set(kind, new kind());
    return this.#shared.get(kind) as T;
  }

  /**
   * Pauses the clients' writes, or all their commands. As in Redis, a second pause neither shortens nor weakens the
   * first.
   */
  pause(which: "write" | "all", durationMs: number): void {
    const { clock } = this.world;
    const nowMs = clock.monotonicMs();
    const untilMs = Math.max(nowMs + Math.min(durationMs, DELAY_MS_MAX), this.#pause?.untilMs ?? 0);
    this.#pause?.cancel();
    this.#pause = { untilMs, cancel: clock.after(untilMs - nowMs, () => this.unpause()) };
    if (this.paused !== "all") this.paused = which;
  }

  unpause(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
    this.paused = "none";
    for (const { link } of this.sessions.values()) link.resume();
  }

  /** Adopts the rules of other front ends in place of its own. Their pause lasts until the next call says otherwise. */
  obey({ renames, paused, parameters }: JointRules): void {
    this.renames = renames;
    this.paused = paused;
    this.parameters.set(parameters);
    for (const { link } of this.sessions.values()) link.resume();
  }

  metrics(): Metric[] {
    const sessions = [...this.sessions.values()];
    const counted = this.stats.metrics({
      connections: sessions.length,
      connectionsMax: this.limits.connections,
      blocked: sessions.filter((session) => session.isBlocked).length,
      subscribers: sessions.filter((session) => session.isSubscribed).length,
      unreadBytes: this.totals.unreadBytes,
    });
    const slow = counter(
      "kv_redis_slow_commands_total",
      "Entries of the slow log.",
      this.shared(Observer).slowLog.count,
    );
    return [...counted, slow, this.shared(Refusals).metric()];
  }

  /**
   * Sends the clients of the shard ports to other front ends, before a stop. Some libraries, such as go-redis, look for
   * a new master after `MOVED`, but not after a refused connection.
   */
  async redirectShardClients(): Promise<void> {
    if (this.sessions.values().some(({ shard }) => shard !== undefined)) await this.shardMap?.leave();
  }

  /** Starts no further command, sends the replies to those in flight, and closes all connections. */
  stop(): Promise<void> {
    return this.#stopping ??= this.#drain();
  }

  async #drain(): Promise<void> {
    const { clock } = this.world;
    const startMs = clock.monotonicMs();
    this.sentinel.close();
    this.outageWatch.stop();
    this.shared(ClientEviction).close();
    this.#stopIdleChecks?.();
    for (const { link } of this.sessions.values()) link.quit();
    while (clock.monotonicMs() - startMs < this.#drainMs) await clock.sleep(DRAIN_POLL_MS);
    for (const { link } of this.sessions.values()) link.kill();
    this.#pause?.cancel();
    this.hangGuard.stop();
    await this.#closeListeners();
    this.#respondents.close();
    this.#closeAccounts();
  }

  #closeAccounts(): void {
    if (this.sentinel.identity !== "sentinel") this.accounts.close();
  }

  /** How long a stop may wait, given the writes, replies and connections that remain. */
  get #drainMs(): number {
    const mayLose = this.accounts.isWriting() ||
      this.sessions.values().some(({ link, isOnlySubscriber, isMonitoring }) =>
        link.unreadBytes > 0 && !isOnlySubscriber && !isMonitoring
      );
    return mayLose ? DRAIN_WRITES_MS : this.sessions.size > 0 ? DRAIN_MS : 0;
  }

  #closeIdle(): void {
    const nowMs = this.world.clock.monotonicMs();
    for (const session of this.sessions.values()) {
      const waits = session.isBlocked || session.isSubscribed || session.isMonitoring;
      if (waits || session.isWriting || this.paused !== "none") {
        session.activeMs = nowMs;
      } else if (nowMs - session.activeMs > this.limits.idleMs) session.link.quit();
    }
  }

  /** Closes the oldest connection that has neither logged in nor subscribed, if a new one needs its room. */
  #makeRoom(): void {
    const { share, graceMs } = STRANGERS[this.sentinel.identity === "sentinel" ? "sentinel" : "redis"];
    // During a load, a login may be waiting for the cluster's users.
    if (this.sessions.size < share * this.limits.connections || this.loading !== undefined) return;
    const oldest = this.sessions.values().find((each) => !each.isAuthenticated && !each.isSubscribed);
    if (oldest === undefined || this.world.clock.monotonicMs() - oldest.openedMs < graceMs) return;
    oldest.link.evict("no AUTH yet, and a newer connection needs the room");
  }

  /** Takes a new connection, or refuses it at the limit or during a stop. `shard` is given at a shard port. */
  accept(stream: ByteStream, shard?: number): ByteReceiver {
    const { connections } = this.limits;
    if (this.#stopping === undefined) this.#makeRoom();
    if (this.sessions.size >= connections || this.#stopping !== undefined) {
      if (this.#stopping === undefined) {
        this.stats.at(shard).refused++;
        stream.write(encodeError(`ERR max number of clients reached (limit: ${connections})`));
      }
      stream.end();
      return { data() {}, closed: this.world.clock.after(REFUSED_MS, () => stream.destroy()) };
    }
    this.stats.at(shard).accepted++;
    const connection = new Connection(++this.#lastId, this, stream, shard);
    this.sessions.set(connection.session.id, connection.session);
    this.hangGuard.accepted(connection.session);
    const { session } = connection;
    const adopted = this.#adopting?.then(() => session.switchTo(this.accounts.anonymous));
    const field = this.parameters.get("tls-auth-clients-user");
    const names = field === "off" ? [] : stream.certifiedNames?.()?.[field] ?? [];
    if (names.length > 0 && this.loading !== undefined) session.switchTo(this.loading.certified(names));
    else if (names.length > 0) {
      connection.hold((adopted ?? this.#opened.promise).then(() => loginByCertificate(session, names)));
    } else if (adopted !== undefined) connection.hold(adopted);
    return connection;
  }
}
