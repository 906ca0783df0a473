/** The master process: its election, its services, and its loop over the coordinator. */

import { checkUserChange } from "../acl/disclosure.ts";
import { RingAccess } from "../cluster/access.ts";
import { audited } from "../cluster/audit.ts";
import { bindHistory } from "../cluster/history.ts";
import { bindKeyCalls } from "../cluster/key_calls.ts";
import {
  ensurePresence,
  type Paths,
  pathsBelow,
  readRing,
  type Registrations,
  type StoredRing,
  UnreadableRing,
} from "../cluster/registry.ts";
import { bindRouting, messageFor, RingKeeper } from "../cluster/rings.ts";
import { bindSettings, settingsStatus } from "../cluster/settings.ts";
import { VERSION } from "../platform/version.ts";
import { type ServerOptions, SessionLoop, type SessionUser } from "../cluster/session.ts";
import { Successors } from "../cluster/successors.ts";
import type { Session } from "../coordination/coordinator.ts";
import { breakLock, lockHolder, LockRequest, queueOf } from "../coordination/lock.ts";
import { type ArchiverHost, Archiving, type HostedArchiver } from "./archiving.ts";
import { HolderWatch } from "./holder_watch.ts";
import { Leader, notInCharge } from "./leader.ts";
import type { RingRequest } from "./requests.ts";
import { TlsStages, type TlsStagesOptions } from "./tls_stages.ts";
import type { NodeWatchOptions } from "./node_watch.ts";
import type { MachinePolicy } from "./view.ts";
import { advertisedFor } from "../platform/address.ts";
import { KvError } from "../platform/errors.ts";
import { GracefulStop } from "../platform/graceful_stop.ts";
import { Listeners } from "../platform/listeners.ts";
import { eventLoopDelay, type Metric } from "../platform/metrics.ts";
import { OwnTime } from "../platform/own_time.ts";
import { type Address, type Cancel, type Listener, MEMBER, type Services } from "../platform/ports.ts";
import { checkSameSettings, clusterSettingsOf, isStraggler, membersOf, type NodeRef } from "../ring/ring.ts";
import { followTlsStage } from "../ring/tls.ts";
import { admin } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import { Health } from "../rpc/health.ts";
import { troublesStatus } from "../platform/troubles.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";
import type { RefusedProposal } from "../../proto/gen/kv/v1/cluster.ts";
import type { Ring as RingMessage } from "../../proto/gen/kv/v1/ring.ts";

const POLL_PERIOD_MS = 1000;
/** The reasons for which a master makes way for another, and how often it does so at most. */
const RESIGNATIONS = {
  // If the other masters reach no more nodes, one must stay and give those nodes up.
  cutOff: {
    periodMs: 600_000,
    level: "warn",
    text: "most nodes are unreachable from this master; resigning",
  },
  brokenLink: {
    periodMs: 30_000,
    level: "warn",
    text: "this master is at one end of a broken link; resigning",
  },
  unreachedRestart: {
    periodMs: 30_000,
    level: "warn",
    text: "this master cannot reach a node that has restarted; resigning",
  },
  besideStraggler: {
    periodMs: 30_000,
    level: "warn",
    text: "this machine is much slower than others; making way for another master",
  },
  slowWhileWaiting: {
    periodMs: 30_000,
    level: "debug",
    text: "this machine seems much slower than others; letting the other waiting masters go first",
  },
  besideOwner: {
    periodMs: 3000,
    level: "info",
    text: "the owner is on this machine; making way for another master",
  },
} as const;
type Resignation = keyof typeof RESIGNATIONS;
/**
 * How long a new master stays active before it resigns because its machine's node owns all slots. That node may be
 * waiting for it to take the former master's node out of the in-sync sets.
 */
const FIRST_DUTIES_MS = 1000;

interface MasterOptions extends ServerOptions, TlsStagesOptions {
  /**
   * Returns whether a node on this machine serves all slots. The master then resigns in favour of another: if the
   * machine died with both, the failover would have to wait for a new master.
   */
  readonly isBesideOwner?: () => boolean;
  /** Returns whether the ring marks the node on this machine as a straggler. This master is then slow too, and resigns. */
  readonly isBesideStraggler?: () => boolean;
  readonly silences?: NodeWatchOptions["silences"];
  /** The rules for a cluster of `kv server --peers`. It is undefined in other layouts. */
  readonly policy?: MachinePolicy | undefined;
  /** Makes the archiver, if the master has an archive. */
  readonly archiver?: ((host: ArchiverHost) => HostedArchiver) | undefined;
  /** Called before this master creates a cluster. If it rejects with a KvError, the master stops. */
  readonly checkFounding?: () => Promise<void>;
  /** If true, this master raises the ring's level only after {@link Master.releaseLevel}. */
  readonly holdsLevel?: boolean;
}

/**
 * A master. It waits for the lock `master`, and while it holds the lock it is the active master: the only writer of
 * the ring. Active or not, it serves the newest ring that it has seen, even while the coordinator is down.
 */
export class Master implements SessionUser {
  readonly #stopped = Promise.withResolvers<Error | undefined>();
  /** Resolves when the master has stopped, with the error if it stopped by itself. */
  readonly stopped = this.#stopped.promise;

  readonly #paths: Paths;
  readonly #rings = new RingKeeper();
  readonly access: RingAccess;
  readonly #health = new Health();
  readonly #loop: SessionLoop;
  readonly #activeListeners = new Listeners<[]>();
  /** A random ID of this process. A master has no identity on disk. */
  readonly #id: string;
  readonly #startedMs: number;
  readonly #time: OwnTime;
  readonly #holderWatch: HolderWatch;
  readonly #archiving: Archiving;
  readonly #tlsStages: TlsStages;
  readonly #graceful: GracefulStop;
  #listener: Listener | undefined;
  #lock: LockRequest | undefined;
  readonly #resignedMs = new Map<Resignation, number>();
  /**
   * The unreachable restarted nodes for which this master has resigned. It does so only once, because perhaps no master
   * reaches them.
   */
  #leftToOthers: readonly string[] = [];
  /** The addresses of all registered masters, as last read. */
  #masters: readonly Address[] = [];
  /** The active master's control loop, while this master holds the lock. */
  #leader: Leader | undefined;
  #inChargeSinceMs = 0;
  #holdsLevel: boolean;
  #stopping: Promise<void> | undefined;

  constructor(private readonly options: MasterOptions) {
    const { world, config } = options;
    this.access = new RingAccess(this.#rings, () => true, options.credentials);
    this.#paths = pathsBelow(config.root);
    this.#id = world.random.uuid();
    this.#holdsLevel = options.holdsLevel ?? false;
    this.#startedMs = world.clock.monotonicMs();
    this.#time = new OwnTime(world.clock, world.isAlone);
    this.#loop = new SessionLoop(options, POLL_PERIOD_MS, this);
    this.#graceful = options.gracefulStop ?? new GracefulStop();
    this.#holderWatch = new HolderWatch({
      ...world,
      time: this.#time,
      silences: options.silences,
      rings: this.#rings,
      changed: this.#loop.wake,
    });
    this.#archiving = new Archiving({
      address: () => this.address,
      ring: () => this.#rings.ring,
      isActive: () => this.active,
      change: (change) =>
        this.#leader?.request({ kind: "archiving", change }) ?? Promise.reject(notInCharge()),
    }, options.archiver);
    this.#tlsStages = new TlsStages(options, {
      ring: () => this.active ? this.#rings.ring : undefined,
      masters: () => this.#masters,
      change: (change) => this.#leader?.request({ kind: "tls", change }) ?? Promise.reject(notInCharge()),
    });
    this.#rings.onRing((ring) => {
      followTlsStage(world.certificates, ring);
      this.#tlsStages.wake(ring);
    });
    // Without a ring it can route no call, so a load balancer must not send it any.
    this.#rings.onRing(() => this.#health.set(this.#stopping === undefined));
  }

  /** The advertised address. Once the master listens, it has the port that was really taken. */
  get address(): Address {
    return advertisedFor(this.#listener?.address ?? this.options.address, this.options.advertised);
  }

  get hasListened(): boolean {
    return this.#listener !== undefined;
  }

  /** Whether this master has written the ring since it acquired the lock, and may still hold the lock. */
  get active(): boolean {
    return this.#loop.mayLive && (this.#leader?.inCharge ?? false);
  }

  get halted(): string | undefined {
    return this.#leader?.halted;
  }

  get isReady(): boolean {
    return this.#health.serving;
  }

  /**
   * Returns the master's metrics. Only the active master reports `kv_cluster_slots`, so its absence means that no
   * master is active.
   */
  metrics(): Metric[] {
    const slots = Object.entries(this.#leader?.slots ?? {});
    return [eventLoopDelay(this.#time), ...this.#archiving.archiver?.metrics() ?? [], {
      name: "kv_cluster_slots",
      kind: "gauge",
      help: "Slots by state. Only the active master reports them.",
      values: slots.map(([state, count]) => [{ state }, count]),
    }];
  }

  /** Calls the listener each time this master becomes active. */
  onActive(listener: () => void): Cancel {
    return this.#activeListeners.add(listener);
  }

  /** Starts the master, and resolves when it listens; the election follows later. Rejects if the address is in use. */
  async start(): Promise<void> {
    const { world, address } = this.options;
    this.#listener = await world.transport.listen(
      address,
      (services) => this.#bind(audited(services, this.#rings, world.log)),
      this.access,
    );
    this.#archiving.archiver?.start();
    this.#graceful.onBegin(this.#loop.wake);
    this.#loop.wake();
  }

  /** Lets this master raise the ring's level from now on. */
  releaseLevel(): void {
    this.#holdsLevel = false;
    this.#loop.wake();
  }

  /** Stops the archiver, which stores a last cut. The nodes must still run for that. {@link stop} does it too. */
  async stopArchiver(): Promise<void> {
    await this.#archiving.archiver?.stop();
  }

  /** Stops the master. If it is the active one, it waits until another has taken over. */
  stop(): Promise<void> {
    return this.#stop(undefined);
  }

  /**
   * Runs one pass of the master's loop. It reads the coordinator in only two round trips, because the clients of a lost
   * owner wait for it.
   */
  async pass(session: Session): Promise<void> {
    const leader = this.#leader;
    const own = { ref: { id: this.#id, incarnation: 1 } };
    try {
      await (leader === undefined ? this.#deposeFailedHolder(session) : leader.serve());
      const [stored, registered, masters] = await Promise.all([
        this.#readRing(session),
        leader?.look(),
        session.children(this.#paths.masters, this.#loop.wake),
        ensurePresence(session, this.#paths.masters, this.address, own, this.#loop.wake),
        leader === undefined && this.#watchHolder(session),
      ]);
      this.#masters = [...new Set([...masters, this.address])].sort();
      if (leader === undefined && this.#graceful.hasBegun) return await this.#standBack(session);
      this.#lock ??= this.#enterLock(session);
      if (leader === undefined && this.#seemsSlow) await this.#queueLast(session);
      if (leader === undefined || registered === undefined || leader !== this.#leader) return;
      if (stored instanceof UnreadableRing) return await leader.halt(stored, registered);
      if (stored === undefined && this.options.checkFounding !== undefined) {
        await this.#checkFounding(registered);
        if (leader !== this.#leader) return;
      }
      const wasActive = leader.inCharge;
      await leader.pass(stored, registered);
      if (leader.inCharge && !wasActive) {
        this.#inChargeSinceMs = this.#time.nowMs();
        this.#activeListeners.emit();
      }
      const reason = this.#reasonToResign(leader);
      if (reason !== undefined) await this.#resign(session, reason);
    } catch (error) {
      leader?.passFailed(error);
      throw error;
    }
  }

  isCalm(): boolean {
    const leader = this.#leader;
    if (leader === undefined) return this.#lock !== undefined && this.#holderWatch.isHolderWell;
    // A master beside the owner makes way when its first duties are done.
    const mayMakeWay = this.#masters.length > 1 && this.options.isBesideOwner?.() === true;
    return leader.isCalm && !mayMakeWay && this.#reasonToResign(leader) === undefined;
  }

  ended(): void {
    this.#lock = undefined;
    this.#deposed();
  }

  #stop(error: Error | undefined): Promise<void> {
    this.#stopping ??= this.#shutDown(error === undefined).then(
      () => this.#stopped.resolve(error),
      this.#stopped.resolve,
    );
    return this.#stopping;
  }

  async #shutDown(isGraceful: boolean): Promise<void> {
    this.#health.set(false);
    this.#tlsStages.stop();
    if (this.#archiving.archiver !== undefined) await this.stopArchiver();
    const wasActive = this.active;
    this.#deposed();
    await this.#loop.stop();
    this.#holderWatch.follow(undefined);
    if (isGraceful && wasActive) await this.#awaitSuccessor();
    await this.#listener?.close();
    this.#time.stop();
  }

  async #awaitSuccessor(): Promise<void> {
    const { world } = this.options;
    const successors = new Successors(world);
    const others = this.#masters.filter((address) => address !== this.address);
    const isOver = await this.#graceful.waitFor(world.clock, () => {
      const staying = others.filter((address) => successors.stays(address));
      return staying.length === 0 || staying.some((address) => successors.isActiveMaster(address))
        ? "over"
        : "moving";
    });
    if (!isOver) world.log("warn", "the master stops before another one has become active");
  }

  /**
   * Keeps a waiting master out of the lock's queue while its process stops, or the lock would have to move twice. It
   * queues only if no other master does, since its node needs one to hand over.
   */
  async #standBack(session: Session): Promise<void> {
    const lock = this.#lock;
    const queue = await queueOf(session, this.#paths.masterLock);
    if (lock !== this.#lock || this.#leader !== undefined) return;
    if (queue.every((path) => path === lock?.path)) {
      this.#lock ??= this.#enterLock(session);
    } else if (lock?.path !== undefined && queue[0] !== lock.path) {
      this.#lock = undefined;
      void lock.release();
    }
  }

  #fail(error: Error): void {
    this.options.world.log("error", "the master is stopping", { error: error.message });
    this.#stop(error);
  }

  #bind(services: Services): void {
    bindRouting(services, this.#rings, this.options.world.clock, {
      ping: () => ({ ...this.#ping(), isStopping: this.#isStopping || undefined }),
      status: () => this.status(),
    });
    bindHistory(services, this.#rings, this.options.world.clock);
    bindKeyCalls(services, this.#rings, this.options.world);
    this.#health.bind(services);
    this.#archiving.bind(services);
    this.options.sharedSecret?.bind(services);
    bindSettings(services, this.options, "master");
    services.unary(admin.requireTls, async (_, caller) => {
      const { ring } = this.#rings;
      if (!this.active || ring === undefined) throw notInCharge();
      return messageFor(caller, await this.#tlsStages.require(ring));
    });
    services.unary(cluster.propose, async (request) => {
      const refused: RefusedProposal[] = [];
      return { ring: await this.#request({ kind: "propose", request, refused }), refused };
    });
    const about = (kind: "drain" | "undo-drain" | "primary" | "keep-only", node: NodeRef | undefined) => {
      if (node === undefined) throw new KvError("invalid", "the request names no node");
      return this.#request({ kind, ref: node });
    };
    services.unary(admin.drain, ({ node }) => about("drain", node).then(() => ({})));
    services.unary(admin.undoDrain, ({ node }) => about("undo-drain", node));
    services.unary(admin.switchPrimary, ({ node }) => about("primary", node));
    services.unary(admin.keepOnly, ({ node }) => about("keep-only", node));
    services.unary(admin.rebalance, ({ undo }) => this.#request({ kind: "rebalance", undo }));
    services.unary(admin.forceOwner, (request) => this.#request({ kind: "force", request }));
    services.unary(admin.changeUser, (request, caller) => {
      checkUserChange(caller, request);
      return this.#request({ kind: "user", request }, caller);
    });
    services.unary(admin.raiseVersions, ({ above }) => this.#request({ kind: "raise", above }));
    services.unary(
      admin.setMaxmemory,
      (request, caller) => this.#request({ kind: "maxmemory", request }, caller),
    );
    services.unary(
      admin.setKeyspaceEvents,
      ({ classes }, caller) => this.#request({ kind: "events", classes }, caller),
    );
    services.unary(admin.setFollowing, (request) => this.#request({ kind: "following", request }));
    services.unary(admin.stepFinalExport, (request) => this.#request({ kind: "final-export", request }));
    services.unary(admin.setLoader, (request) => this.#request({ kind: "loader", request }));
    services.unary(admin.confirmRing, (_, caller) => this.#request({ kind: "confirm" }, caller));
    services.unary(admin.acceptRing, ({ from }) => this.#request({ kind: "accept", from }));
    services.unary(cluster.suspect, (request) => {
      if (!this.active) throw notInCharge();
      this.#leader?.suspect(request);
      return {};
    });
  }

  async #request(request: RingRequest, caller = MEMBER): Promise<RingMessage> {
    if (this.#leader === undefined) throw notInCharge();
    return messageFor(caller, await this.#leader.request(request));
  }

  async #watchHolder(session: Session): Promise<void> {
    const holder = await lockHolder(session, this.#paths.masterLock, this.#loop.wake);
    // If it is this master's turn, the inspections that have begun must go on until it leads.
    if (holder?.data !== this.address && this.#leader === undefined) this.#holderWatch.follow(holder);
  }

  /**
   * Breaks the lock of a holder that has failed. A mistake is harmless: each write of the ring checks that the writer's
   * node in the lock still exists.
   */
  async #deposeFailedHolder(session: Session): Promise<void> {
    // A stopping process is busy, and may take a holder for silent that is moving its slots.
    if (this.#isStopping && !this.#holderWatch.isHolderGone) return;
    const holder = this.#holderWatch.toDepose;
    if (holder === undefined || !await breakLock(session, holder)) return;
    this.options.world.log("warn", "deposed the active master, which does not answer", {
      master: holder.data,
    });
  }

  #reasonToResign(leader: Leader): Resignation | undefined {
    if (leader.cutOff) return "cutOff";
    if (this.#masters.length < 2) return undefined;
    if (leader.isAtBrokenLink) return "brokenLink";
    if (leader.unreachedRestarts.some((key) => !this.#leftToOthers.includes(key))) {
      return "unreachedRestart";
    }
    if (this.#time.nowMs() - this.#inChargeSinceMs < FIRST_DUTIES_MS) return undefined;
    if (this.options.isBesideStraggler?.()) return "besideStraggler";
    if (!this.options.isBesideOwner?.()) return undefined;
    // While a link is broken, the owner's machine may be the only one that reaches all nodes. And a straggler's
    // master may be the next in the queue.
    const { ring } = this.#rings;
    const members = ring === undefined ? [] : membersOf(ring);
    const mayBeBest = members.some((member) => member.unfit === "broken-link" || isStraggler(member));
    return mayBeBest ? undefined : "besideOwner";
  }

  /** The ring takes seconds to mark a straggler. A late reply is a weaker sign, but leaving the queue costs nothing. */
  get #seemsSlow(): boolean {
    return this.#holderWatch.wasReplyLate || this.options.isBesideStraggler?.() === true;
  }

  /** Moves to the end of the queue for the lock, so that a faster master runs the next failover. */
  async #queueLast(session: Session): Promise<void> {
    const path = this.#lock?.path;
    if (path === undefined) return;
    const queue = await queueOf(session, this.#paths.masterLock);
    if (queue.at(-1) !== path) await this.#resign(session, "slowWhileWaiting");
  }

  /** Releases the lock if another master is waiting, which may do better. */
  async #resign(session: Session, reason: Resignation): Promise<void> {
    const nowMs = this.#time.nowMs();
    const { periodMs, level, text } = RESIGNATIONS[reason];
    if (nowMs - (this.#resignedMs.get(reason) ?? -Infinity) < periodMs) return;
    const others = await session.children(this.#paths.masterLock);
    const lock = this.#lock;
    if (others.length < 2 || lock === undefined) return;
    this.#resignedMs.set(reason, nowMs);
    if (reason === "unreachedRestart") this.#leftToOthers = this.#leader?.unreachedRestarts ?? [];
    this.options.world.log(level, text);
    this.#lock = undefined;
    this.#deposed();
    void lock.release();
    this.#loop.wake();
  }

  #deposed(): void {
    this.#leader?.stop();
    this.#leader = undefined;
  }

  /** Reads the ring from the coordinator. Stops the master if the cluster was created with other settings. */
  async #readRing(session: Session): Promise<StoredRing | UnreadableRing | undefined> {
    try {
      const stored = await readRing(session, this.#paths.ring, this.#loop.wake);
      if (stored === undefined) return undefined;
      checkSameSettings(clusterSettingsOf(this.options.config), stored.ring.settings);
      this.#rings.offer(stored.ring);
      return stored;
    } catch (error) {
      if (error instanceof UnreadableRing) return error;
      if (error instanceof KvError) this.#fail(error);
      throw error;
    }
  }

  /**
   * Checks that a new cluster may be created, and stops the master if not. A cluster whose coordinator has lost the
   * ring is not new, and needs a master for `kv admin accept-ring`.
   */
  async #checkFounding({ all }: Registrations): Promise<void> {
    if (this.#rings.ring !== undefined || all.some(({ formerLabel }) => formerLabel !== undefined)) return;
    try {
      await this.options.checkFounding?.();
    } catch (error) {
      if (error instanceof KvError) this.#fail(error);
      throw error;
    }
  }

  #enterLock(session: Session): LockRequest {
    const { world } = this.options;
    const lock = new LockRequest(session, world, this.#paths.masterLock, this.address);
    lock.acquired.then(() => this.#lead(session, lock), () => {});
    lock.lost.then((why) => {
      if (lock !== this.#lock || this.#stopping !== undefined) return;
      if (this.active) world.log("warn", "no longer the active master", { why });
      this.#lock = undefined;
      this.#deposed();
      this.#loop.wake();
    });
    return lock;
  }

  #lead(session: Session, lock: LockRequest): void {
    if (lock !== this.#lock || lock.path === undefined) return;
    const { world, config } = this.options;
    this.#leader = new Leader({
      watch: this.#holderWatch.succeed(),
      world,
      config,
      session,
      lockNode: lock.path,
      paths: this.#paths,
      rings: this.#rings,
      address: this.address,
      wake: this.#loop.wake,
      policy: this.options.policy,
      level: this.options.level,
      holdsLevel: () => this.#holdsLevel,
    });
    this.#loop.wake();
  }

  get #isStopping(): boolean {
    return this.#graceful.hasBegun || this.#stopping !== undefined;
  }

  #ping() {
    return { role: "master", active: this.active, ringVersion: this.#rings.version, node: undefined };
  }

  /** The master's part of `kv status`. */
  status(): StatusReply {
    const foreign = this.#leader?.foreignNodes ?? [];
    return {
      ...this.#ping(),
      address: this.address,
      coordinator: this.#loop.state,
      slots: [],
      followers: [],
      mismatches: [],
      aside: [],
      refusesWrites: "",
      minInSync: 0,
      transferBytesPerSecond: 0,
      uptimeMs: this.options.world.clock.monotonicMs() - this.#startedMs,
      version: VERSION,
      writer: this.#rings.ring?.writer ?? "",
      masters: [...this.#masters],
      halted: this.halted ?? "",
      foreign: foreign.length === 0 ? undefined : { nodes: foreign },
      longestPauseMs: this.#time.longestPauseMs,
      traffic: undefined,
      archive: this.#archiving.archiver?.status(),
      ...settingsStatus(this.options, "master"),
      troubles: troublesStatus(this.options.world.clock),
    };
  }
}
