/** The state of one client connection, and of its front end, as the connection and server commands see it. */

import { completed } from "./eager.ts";
import type { Accounts, AclFile } from "./accounts.ts";
import type { Done, Lane, LaneListener, Topic, Tracker } from "../router/backend.ts";
import type { TrackingBudget } from "../router/tracking/budget.ts";
import type { Account, CommandContext, Prepared, RunsAtOwner } from "./command.ts";
import type { ParameterStore } from "./config/store.ts";
import { type FormerPort, formerPortOf, type PortRange } from "./topology/former_ports.ts";
import type { HangGuard } from "./flow/hang_guard.ts";
import type { LoadingAccounts } from "./loading/accounts.ts";
import type { Limits } from "./limits.ts";
import type { OutageWatch } from "./topology/outage.ts";
import type { Conf } from "./config/parameters.ts";
import type { PortStats } from "./diagnosis/port_stats.ts";
import type { Presence } from "./flow/presence.ts";
import type { WaitReason } from "./wait_reason.ts";
import type { Sentinel } from "./topology/sentinel.ts";
import type { ShardMap } from "./topology/shards.ts";
import type { DumpFile, SaveWish, SnapshotRequest } from "./snapshots.ts";
import type { Stats } from "./diagnosis/stats.ts";
import type { Window } from "./flow/window.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { type CommandSpec, type Flagged, keysOf, type RedisCommand } from "../keyspace/redis/command.ts";
import { CommandError, type Protocol, type Reply } from "../keyspace/protocol/reply.ts";
import { newUnit } from "../keyspace/redis/unit.ts";
import { rowName } from "../keyspace/rows.ts";
import { STRING_BYTES_MAX } from "../platform/limits.ts";
import { known } from "../platform/assert.ts";
import type { Address, DiskFile } from "../platform/ports.ts";
import { TextMap } from "../platform/text_map.ts";
import type {
  Completion,
  KeyPosition,
  RedisUnit,
  Renames,
  SearchDefaults,
  TypeDefaults,
} from "../../proto/gen/kv/v1/redis.ts";
import type { User } from "../../proto/gen/kv/v1/ring.ts";
import type { Texts } from "./scripts/texts.ts";
import type { Client } from "../client/api.ts";
import type { UserCounters } from "./diagnosis/user_stats.ts";
import { DEFAULT_USER } from "../platform/password.ts";

/** What an owner has run for a command, for the statistics and MONITOR. */
export interface Executed {
  readonly completion: Completion | undefined;
  /** The queued commands, if the command is EXEC. Those that an owner has run have a `call`. */
  readonly steps?: readonly { readonly row: CommandRow; readonly args: Args; readonly call?: object }[];
}

/** Any number of replies, already in the protocol's bytes. */
export class Encoded {
  /** Wraps encoded bytes. `rest` has further pieces of a reply that is too long to be joined. */
  constructor(
    readonly bytes: Uint8Array,
    readonly executed?: Executed,
    readonly rest?: readonly Uint8Array[],
  ) {}
}

/** What a command of the front end returns. */
export type Outcome = Reply | Encoded | Promise<Reply | Encoded>;

/**
 * Optional properties by which a command asks its connection for special handling, such as in a MULTI or during CLIENT
 * PAUSE.
 */
export interface ConnectionRules {
  /**
   * Returns the command table entry to use for this call instead of the command's own. It is for a command of which
   * some subcommands run at the front end, and others at an owner.
   */
  readonly rowFor?: (args: Args) => CommandRow | undefined;
  /** Whether the command runs at once, even between MULTI and EXEC. */
  readonly isNeverQueued?: true;
  /** Whether a subscriber may send the command in RESP2, where replies cannot be told from messages. */
  readonly isAllowedWhileSubscribed?: true;
  /** What the command does to the subscriptions that its arguments name. CLIENT REPLY never suppresses its replies. */
  readonly subscriptions?: "adds" | "removes";
  /** Whether a preceding CLIENT CACHING skips this command, and applies to the one after it. */
  readonly keepsCaching?: true;
  /** Whether the call is CLIENT REPLY ON, which is answered although replies were off. */
  readonly turnsRepliesOn?: (args: Args) => boolean;
  /** Whether the command begins a transaction, so that the following ones are queued. */
  readonly opensTransaction?: true;
  /** Whether the command runs the queued commands, as EXEC does. Refusing it discards them. */
  readonly runsTransaction?: true;
  /** Whether the call runs without a login, because Sentinel clients send it. */
  readonly isDiscovery?: (session: ClientSession, args: Args) => boolean;
  /** Whether this word of the call must never be shown. */
  readonly isSecret?: (args: Args, index: number) => boolean;
  /** Whether the call is answered while the server loads. Any other one with Redis' flag `loading` waits for the end. */
  readonly needsNoCluster?: (session: ClientSession, args: Args) => boolean;
  /** Whether the call runs during CLIENT PAUSE. */
  readonly ignoresPause?: (args: Args) => boolean;
  /** Whether the call writes, for a command that lacks the flag `write` because only some subcommands do. */
  readonly isWrite?: (args: Args) => boolean;
  /** Whether the call runs a script that has the flag `no-writes`. */
  readonly runsReadOnlyScript?: (session: ClientSession, args: Args) => boolean;
  /** Whether the command's first argument names a function, whose flags say whether the call may write. */
  readonly callsFunction?: true;
}

/** A command that the front end runs, with access to the whole session. Every `RunsHere` is one. */
export interface SessionCommand extends CommandSpec, ConnectionRules {
  /** Returns what an owner runs for this call within a transaction, or undefined if it still runs at the front end. */
  readonly prepareInMulti?: (session: ClientSession, args: Args) => Prepared | undefined;
  /**
   * Whether the call uses the script cache. In a transaction such a call runs before the commit, on a private layer
   * over the cache, since later calls depend on it.
   */
  readonly usesScriptCache?: (args: Args) => boolean;
  /**
   * Whether the command deletes all keys of a database or of the cluster. A transaction with it needs `prepareFlush`
   * first.
   */
  readonly isFlush?: true;
  /** Replaces `run` within a transaction or a script, where nothing waits. */
  readonly runInMulti?: (session: ClientSession, args: Args) => Outcome;
  readonly run: (session: ClientSession, args: Args) => Outcome;
  /** Whether the call neither waits for earlier commands nor holds later ones back. */
  readonly isPipelined?: (session: ClientSession, args: Args) => boolean;
}

/**
 * An entry of the command table: a command, and whether the front end runs it, prepares it for an owner, or just passes
 * it on.
 */
export type CommandRow =
  | { readonly where: "owner"; readonly command: Flagged<RedisCommand & ConnectionRules> }
  | { readonly where: "prepared"; readonly command: Flagged<RunsAtOwner<ClientSession> & ConnectionRules> }
  | { readonly where: "here"; readonly command: Flagged<SessionCommand> };

/** What all connections of a front end share. */
export interface Server {
  /** The random ID that tells this front end from all others. */
  readonly id: string;
  readonly world: CommandContext["world"];
  /** Whether this front end takes part in surveys, by which it asks other front ends. */
  readonly hasOtherFrontEnds: boolean;
  readonly parameters: ParameterStore;
  /** The limits in force, which change with the parameters. */
  readonly limits: Limits;
  /** What the parameters give new filters and streams, or undefined for the defaults. */
  readonly typeDefaults: TypeDefaults | undefined;
  readonly accounts: Accounts;
  /**
   * The same object as `accounts` while the server loads, and undefined afterwards. No session has a lane during the
   * load.
   */
  readonly loading: LoadingAccounts | undefined;
  /** The commands that this front end accepts, by lower-case name. */
  readonly commands: ReadonlyMap<string, CommandRow>;
  /** The names that `rename-command` has changed, or undefined if there are none. */
  readonly renames: Renames | undefined;
  /** The open connections, by client ID. */
  readonly sessions: Map<number, ClientSession>;
  /** The memory that all connections hold. */
  readonly totals: { requestBytes: number; unreadBytes: number };
  readonly address: Address;
  readonly process: ProcessFacts;
  readonly keyspaceEvents: EventSetting;
  readonly sentinel: Sentinel;
  /** The master and the replicas of each shard. It is undefined without shard ports. */
  readonly shardMap: ShardMap | undefined;
  /** The shard ports of the server that this front end has replaced, if any. */
  readonly formerPorts: PortRange | undefined;
  readonly window: Window;
  readonly hangGuard: HangGuard;
  readonly outageWatch: OutageWatch;
  readonly trackingBudget: TrackingBudget;
  readonly startedMs: number;
  stats: Stats;
  /** Which commands CLIENT PAUSE currently holds back. */
  readonly paused: "none" | "write" | "all";
  pause(which: "write" | "all", durationMs: number): void;
  unpause(): void;
  /** Notes that a connection has logged in with this account. */
  admitted(account: Account): void;
  shared<T>(kind: new () => T): T;
}

/** The parameter `notify-keyspace-events`. */
export interface EventSetting {
  readonly text: string;
  /** Sets the classes of events at this front end. The text must be valid. */
  set(text: string): Promise<void>;
  /** Whether the newest known ring has this valid text already. */
  isStored(text: string): boolean;
  /** Puts a valid text into the ring, and then sets it here. */
  store(text: string, client: Client): Promise<void>;
}

/** The redis.conf that `kv server` was started with. */
export interface ConfFile {
  /** Makes the file give these values, and the defaults of all other parameters. Throws a `KvError`. */
  rewrite(values: Partial<Conf>, users: readonly User[]): Promise<void>;
}

/** The process, for INFO, CONFIG and SHUTDOWN. */
export interface ProcessFacts {
  readonly id: number;
  readonly version: string;
  /** Whether the process is `kv server`, which takes directives and can follow a Redis. */
  readonly isServer?: boolean;
  readonly confFile?: ConfFile | undefined;
  readonly aclFile?: AclFile | undefined;
  readonly dumpFile?: DumpFile | undefined;
  /** Returns how many rows the node of `kv server` has changed, or undefined while it lacks a slot. */
  readonly changedRows?: () => number | undefined;
  /** Writes an RDB file that has no name. The caller closes it. */
  readonly snapshot?: (request: SnapshotRequest) => Promise<DiskFile>;
  /** Has the node of `kv server` take a checkpoint. */
  readonly checkpoint?: () => Promise<void>;
  /** Begins to stop the process. It is undefined if no client may do that. */
  readonly shutdown?: (wish: SaveWish) => void;
  /** Further fields for INFO's section `server`. */
  readonly about?: Readonly<Record<string, string>>;
  /** The memory of the machine or container. */
  readonly totalMemoryBytes?: number;
  memoryBytes(): number;
  cpuMicroseconds(): { readonly user: number; readonly system: number };
}

/**
 * Where a push message goes among a connection's replies. `begun`: behind those of all commands that have begun, except
 * one that blocks. `completed`: only behind those whose units have completed while CLIENT TRACKING was on.
 */
export type Behind = "begun" | "completed";

/** The connection of a session. */
export interface ClientConnection {
  /** The listener of the connection's lane, which also takes the messages that the front end publishes itself. */
  readonly events: LaneListener;
  readonly local: Address;
  readonly remote: Address;
  readonly isEncrypted: boolean;
  readonly requestBytes: number;
  readonly unreadBytes: number;
  /** Whether the client has ended its input. */
  readonly isEnded: boolean;
  readonly presence: Presence;
  readonly waitReason: WaitReason;
  /** Whether the connection's next command waits for the end of CLIENT PAUSE. */
  readonly isHeldByPause: boolean;
  /** Whether the connection holds no request and no reply, and waits for nothing. */
  readonly isIdle: boolean;
  /** Whether the connection is known to have reached this machine after that time of the monotonic clock. */
  isNewerThan(ms: number): boolean;
  /** Runs a unit for the command that began last. */
  run(unit: RedisUnit, done: Done<Completion>): void;
  /** Sends a push message, by default behind the commands that have begun. */
  push(items: Reply[], behind?: Behind): void;
  /** Sends a push message that is encoded already. */
  send(bytes: Uint8Array): void;
  /** Makes the next command wait until the promise has settled. */
  hold(until: Promise<unknown>): void;
  /** Runs no further command, and closes after the replies so far. */
  quit(): void;
  /** Closes the connection soon, at a moment when all that it has received is answered. See `flow/retirement.ts`. */
  retire(reason: string): void;
  /**
   * Closes the connection after the replies so far, as `quit` does. It also drops the commands that have begun, but are
   * not in flight.
   */
  abandon(): void;
  /**
   * Ends the connection for CLIENT KILL. It is no longer listed, and closes as soon as its writes in flight have their
   * replies.
   */
  dismiss(): void;
  /** Closes at once, and logs if that drops replies. */
  kill(): void;
  /** Closes at once for a limit, with an error that names the problem. */
  evict(problem: string): void;
  /** Tries again to start commands, since what held them back may be over. */
  resume(): void;
}

/** The commands between MULTI and EXEC. */
export class Transaction {
  words = 0;
  readonly queued: Queued[] = [];
  bytes = 0;
  /** Whether a command was refused while being queued, so that EXEC runs none. */
  isDoomed = false;
  /** Whether an owner has been asked if it refuses writes because the cluster follows a Redis. */
  hasProbed = false;
  /**
   * The READONLY error that an owner gave when it was asked whether it accepts writes, or undefined if it gave none.
   */
  readOnly: string | undefined = undefined;
}

/** A command of a transaction. */
export interface Queued {
  readonly row: CommandRow;
  readonly args: Args;
}

/** The keys that a connection watches. */
export class Watches {
  /** The position at which each key was watched, by the row name of its database and key. */
  readonly positions = new TextMap<KeyPosition>();
  bytes = 0;
  /** Whether a WATCH has failed. EXEC must then not run as if its keys were unchanged. */
  hasFailed = false;
  /**
   * Whether the connection itself has sent a command that counts as a change of a watched key even if it changes
   * nothing.
   */
  isTouched = false;

  /**
   * Notes a command that the connection sends between WATCH and MULTI. If it is one that always counts as changing its
   * keys, and it names a watched key, the EXEC will fail.
   */
  note(db: number, command: CommandSpec, args: Args): void {
    if (command.alwaysEndsWatch !== true) return;
    this.isTouched ||= keysOf(command, args).some((key) => this.positions.has(rowName(db, key)));
  }
}

/** The state of CLIENT TRACKING ON. */
export interface SessionTracking {
  mode: "default" | "optin" | "optout" | "bcast";
  /** The ID of the connection that gets the invalidations, or 0 for the tracking connection itself. */
  redirect: number;
  isRedirectBroken: boolean;
  skipsOwnWrites: boolean;
  /** Whether CLIENT CACHING has made the next command, or transaction, an exception to the tracking mode. */
  isException: boolean;
  /** Whether the reads of the command that began last are tracked. */
  readonly tracksReads: boolean;
  readonly tracker: Tracker;
  /**
   * Decides whether a command's reads are tracked. Call it for each command that is not queued, with undefined if that
   * is refused.
   */
  begin(command: CommandRow["command"] | undefined): void;
  /**
   * Resumes client-side caching, with no tracked keys, after the session has got a new lane, as on a change of its
   * user.
   */
  renew(): void;
}

/** One client, from its connection's start to its end. */
export class ClientSession implements CommandContext {
  db = 0;
  protocol: Protocol = 2;
  /** The name from CLIENT SETNAME. Only {@link rename} changes it. */
  name = "";
  replies: "on" | "off" | "skip-next" = "on";
  transaction: Transaction | undefined = undefined;
  watches: Watches | undefined = undefined;
  tracking: SessionTracking | undefined = undefined;
  /** Carries out a CLIENT TRACKING that has come before the login. */
  startTracking: (() => Promise<unknown>) | undefined = undefined;
  /** The client library's name and version, from CLIENT SETINFO. */
  readonly library = { "lib-name": "", "lib-ver": "" };
  /** Whether CLIENT NO-EVICT is on, so that the limits for all connections together do not close this one. */
  isNoEvict = false;
  /** Whether SYNC is sending the client an RDB file. */
  takesSnapshot = false;
  /** Whether CLIENT NO-TOUCH is on, so that the client's commands do not count as uses of their keys. */
  isNoTouch = false;
  /** Whether the client has sent READONLY, so that a shard port sends it no `MOVED`. */
  isReadOnly = false;
  readonly subscriptions: Readonly<Record<Topic, Set<string>>> = {
    channel: new Set(),
    pattern: new Set(),
    shard: new Set(),
  };
  subscriptionBytes = 0;
  lastCommand = "NULL";
  lastSubcommand: string | undefined = undefined;
  lookups: Map<string, string> | undefined = undefined;
  /**
   * A private layer over the script cache, which holds a transaction's changes while its EXEC prepares calls of SCRIPT.
   * No other command of the session runs meanwhile.
   */
  draftTexts: Texts | undefined = undefined;
  readonly openedMs: number;
  activeMs: number;
  /** When the session's last command got its reply, by the monotonic clock. */
  finishedMs = -Infinity;
  monitor: { stop(): void } | undefined = undefined;
  /** Ends the session's WAIT, optionally with an error. It is defined only while one waits. */
  endWait: ((error: CommandError | undefined) => void) | undefined = undefined;
  /** The account that the session uses, or undefined until it has authenticated. */
  #account: Account | undefined;
  /** The session's queue in the router. It is opened at first use, with the rights of `#account`. */
  #lane: Lane | undefined = undefined;
  #isClosed = false;
  readonly formerPort: FormerPort | undefined;

  /** Creates the session of a new connection. `shard` is the shard at whose port it has arrived, if any. */
  constructor(
    readonly id: number,
    readonly server: Server,
    readonly link: ClientConnection,
    readonly shard: number | undefined = undefined,
  ) {
    this.formerPort = formerPortOf(server.formerPorts, link);
    this.#account = server.accounts.anonymous;
    this.openedMs = this.activeMs = server.world.clock.monotonicMs();
  }

  get world(): CommandContext["world"] {
    return this.server.world;
  }

  /** The counters of the session's port. */
  get stats(): PortStats {
    return this.server.stats.at(this.shard);
  }

  /** The counters of the session's user. As in Redis, that is the default user until it logs in. */
  get userStats(): UserCounters {
    return this.server.stats.users.of(this.#account?.name ?? DEFAULT_USER);
  }

  get isAuthenticated(): boolean {
    return this.#account !== undefined;
  }

  get account(): Account {
    return known(this.#account, "only commands with no_auth run before AUTH");
  }

  /**
   * The session's queue in the router, which is opened at first use.
   *
   * @throws CommandError once the connection has closed
   */
  get lane(): Lane {
    if (this.#isClosed) throw new CommandError("ERR the connection has closed");
    return this.#lane ??= this.account.backend.open(this.link.events);
  }

  /** The session's lane, or undefined if it has not needed one. */
  get openLane(): Lane | undefined {
    return this.#lane;
  }

  get isBlocked(): boolean {
    return this.endWait !== undefined || this.#lane?.isBlocked === true;
  }

  /** The keys that the session is blocked on. Each name includes its database. */
  get awaitedKeys(): readonly string[] {
    return this.#lane?.awaitedKeys ?? [];
  }

  get isWriting(): boolean {
    return this.#lane?.isWriting === true;
  }

  /** Ends the session's blocked command with this error, or else as timed out. Returns false if none is blocked. */
  unblock(error: CommandError | undefined): boolean {
    this.endWait?.(error);
    return this.endWait !== undefined || this.#lane?.unblock(error) === true;
  }

  get isMonitoring(): boolean {
    return this.monitor !== undefined;
  }

  get isSubscribed(): boolean {
    return this.subscriptionBytes > 0;
  }

  /**
   * Whether the session has subscriptions, and cannot run commands on keys. In RESP3 a subscriber that has logged in
   * can, and its connection may be the application's only one.
   */
  get isOnlySubscriber(): boolean {
    return this.isSubscribed && (this.protocol === 2 || !this.isAuthenticated);
  }

  /**
   * Whether commands that list keys include this one at the session's port. A shard port lists only
   * those of its own shard, since cluster clients join the replies of all masters.
   */
  isShown(name: string): boolean {
    if (this.shard === undefined) return !this.formerPort?.isVacant;
    return this.server.shardMap!.shardOf(name) === this.shard;
  }

  /** Whether the account is this session's. */
  uses(account: Account): boolean {
    return this.#account === account;
  }

  /**
   * Changes the session's account, while nothing is in flight. A change ends the subscriptions, since they had the
   * former user's rights.
   */
  switchTo(account: Account | undefined): void {
    if (account === this.#account) return;
    this.tracking?.tracker.invalidateKeys();
    this.closeLane();
    this.#account = account;
    if (!this.#isClosed) this.tracking?.renew();
    if (account !== undefined) this.server.admitted(account);
    if (this.name !== "") this.rename(this.name);
    if (account === undefined || this.startTracking === undefined) return;
    // The client has been told that its reads are tracked, so it must not go on without that.
    this.link.hold(this.startTracking().catch(() => this.link.kill()));
    this.startTracking = undefined;
  }

  endTracking(): void {
    this.tracking?.tracker.close();
    this.tracking = this.startTracking = undefined;
  }

  invalidateCaches(): void {
    for (const { tracking } of this.server.sessions.values()) tracking?.tracker.invalidateAll();
  }

  /** Sets the connection's name, and announces it, since other front ends list the connections that have one. */
  rename(name: string): void {
    const { id, link: { remote: addr, local: laddr } } = this;
    const wasNamed = this.name !== "";
    this.name = name;
    const staysUnnamed = !wasNamed && name === "";
    if (this.#isClosed || !this.isAuthenticated || staysUnnamed) return;
    if (this.server.sentinel.identity === "sentinel" || this.server.loading !== undefined) return;
    this.lane.announce({ frontEnd: this.server.id, id, name, addr, laddr, user: "" });
  }

  /** Ends all subscriptions and waits, and MONITOR. */
  closeLane(): void {
    this.monitor?.stop();
    this.monitor = undefined;
    this.#lane?.close();
    this.#lane = undefined;
    for (const names of Object.values(this.subscriptions)) names.clear();
    this.subscriptionBytes = 0;
  }

  close(): void {
    this.#isClosed = true;
    this.closeLane();
  }

  shared<T>(kind: new () => T): T {
    return this.server.shared(kind);
  }

  execute(args: Args): Promise<Completion> {
    const unit = newUnit([args]);
    unit.shard = this.shard;
    return Promise.resolve(completed<Completion>((done) => this.link.run(unit, done)));
  }

  /** How the settings apply to this connection's searches, or undefined if they change nothing. */
  get searchDefaults(): SearchDefaults | undefined {
    const { parameters } = this.server;
    const dialect = parameters.get("search-default-dialect");
    const compatibility = parameters.get("search-compatibility");
    // In RESP3, Valkey GLIDE cannot read the replies of Redis' module at all.
    const followsValkey = compatibility === "auto"
      ? this.protocol === 3 && this.library["lib-name"].startsWith("Glide")
      : compatibility === "valkey";
    if (dialect === 1 && !followsValkey) return undefined;
    return { dialect, followsValkey, isDialectSet: parameters.given["search-default-dialect"] !== undefined };
  }

  /** A unit of these calls, with the session's settings. */
  unitOf(calls: readonly Args[]): RedisUnit {
    const unit = newUnit(calls, this.db, this.protocol);
    const { bulkBytes } = this.server.limits;
    unit.shard = this.shard;
    unit.typeDefaults = this.server.typeDefaults;
    if (this.isNoTouch) unit.isNoTouch = true;
    if (bulkBytes !== STRING_BYTES_MAX) unit.stringBytesMax = bulkBytes;
    return unit;
  }
}
