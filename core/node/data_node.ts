/** The life cycle of a data node or standby. */

import { RingAccess } from "../cluster/access.ts";
import { audited } from "../cluster/audit.ts";
import { bindHistory } from "../cluster/history.ts";
import type { NodeRole } from "../cluster/registry.ts";
import { bindRouting, RingKeeper, SavedRing } from "../cluster/rings.ts";
import { Filler } from "./fill.ts";
import { SlotHandOver, SLOTS_MS_MIN, slotsThatNeed } from "./hand_over.ts";
import { MasterCalls, Membership } from "./membership.ts";
import { bindPortRules } from "./port_rules.ts";
import { commandOf, type ReportedOptions, statusOf } from "./reports.ts";
import type { Indexes } from "./search/indexes.ts";
import { Readiness } from "./readiness.ts";
import { bindDataServices, bindReplicaServices } from "./services.ts";
import { bindToRing, openStorage } from "./storage.ts";
import { NodeSlots } from "./slots.ts";
import { HISTORY_STEPS } from "./traffic.ts";
import { advertisedFor } from "../platform/address.ts";
import { known } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { GracefulStop } from "../platform/graceful_stop.ts";
import type { Metric } from "../platform/metrics.ts";
import type { Address, Call, Caller, Cancel, Listener, Services } from "../platform/ports.ts";
import type { Silences } from "../platform/silences.ts";
import type { Ownership } from "../replication/ownership.ts";
import { checkMeant, isStraggler, membersOf, type NodeRef, type Ring, unfitnessOf } from "../ring/ring.ts";
import { admin } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Engine } from "../storage/engine.ts";
import { Transactions } from "../txn/transactions.ts";
import type { CopyState, DrainReply, DrainRequest } from "../../proto/gen/kv/v1/admin.ts";
import type { PortRules } from "../../proto/gen/kv/v1/databases.ts";
import type { StatusReply } from "../../proto/gen/kv/v1/kv.ts";
import { bindSettings } from "../cluster/settings.ts";
import { followTlsStage } from "../ring/tls.ts";
import { explainingWait } from "../platform/troubles.ts";

interface DataNodeOptions extends ReportedOptions {
  /** The node's role as long as the ring does not say otherwise. */
  readonly role: NodeRole;
  /** Whether this is the cluster's only node, and the master and the coordinator run in its process. */
  readonly isOnlyNode?: boolean;
  readonly peer?: Peer | undefined;
  /** The rules of the Redis port in the same process. */
  readonly portRules?: () => PortRules | undefined;
  /** Binds further services to the node's port. */
  readonly bindMore?: (services: Services, node: DataNode) => void;
  /** Gives the servers a new secret, if they share one with other processes. */
  readonly rotateSecret?: ((call: Call) => Promise<void>) | undefined;
}

/** The part of `kv server --peers` that deals with the other machines, through the node's port. */
interface Peer {
  attach(services: Services, node: DataNode): void;
  status(): StatusReply["machine"];
  /** Whether a majority of ZooKeeper's voters answers. */
  readonly hasVoters: boolean;
}

/** How long a node that has left tries to delete its replicas. */
const ORPHANS_WAIT_MS = 3000;
/** How often a node that takes no more writes looks whether the last ones have ended. */
const LAST_WRITES_POLL_MS = 5;

/**
 * A node from start to stop: it serves the slots that it owns, and follows others. A standby only follows, until
 * the ring gives it a label. A node keeps serving without a master or coordinator.
 */
export class DataNode {
  readonly #stopped = Promise.withResolvers<Error | undefined>();
  /** Resolves when the node has ended, with the reason if it was not asked to. */
  readonly stopped = this.#stopped.promise;

  readonly #startedMs: number;
  readonly #rings = new RingKeeper();
  readonly access: RingAccess;
  readonly #saved: SavedRing;
  readonly #readiness: Readiness;
  readonly #graceful: GracefulStop;
  /** The ring that the node has read from its data directory at its start, whether it uses that ring or not. */
  #loaded: Ring | undefined;
  /**
   * The promise of {@link #open}, the first step of {@link start}. That step sets the fields which are declared below,
   * in their order.
   */
  #opening: Promise<void> | undefined;
  #opened: NodeSlots | undefined;
  #listener: Listener | undefined;
  #membership: Membership | undefined;
  #master: MasterCalls | undefined;
  #hasLeft = false;
  #stopping: Promise<void> | undefined;

  constructor(private readonly options: DataNodeOptions) {
    const { clock, disk, log } = options.world;
    this.#readiness = new Readiness(options, this.#rings, () => options.peer?.status()?.serves ?? true);
    this.access = new RingAccess(this.#rings, () => this.#readiness.isInTouch, options.credentials);
    this.#rings.onRing((ring) => followTlsStage(options.world.certificates, ring));
    this.#startedMs = clock.monotonicMs();
    this.#graceful = options.gracefulStop ?? new GracefulStop();
    this.#saved = new SavedRing(clock, disk, options.directory, log);
  }

  /** The node's advertised address. Once the node listens, it has the port that was taken. */
  get address(): Address {
    return advertisedFor(this.#listener?.address ?? this.options.address, this.options.advertised);
  }

  get hasListened(): boolean {
    return this.#listener !== undefined;
  }

  /** The node's ID and incarnation. It is available only after {@link start}. */
  get self(): NodeRef {
    return this.#slots.self;
  }

  get role(): NodeRole {
    return this.#readiness.listedRole ?? this.options.role;
  }

  /** The present state of this node's replica of a slot, for checkers. It is undefined until the storage is open. */
  replica(slot: number) {
    return this.#opened?.view(slot);
  }

  /** The storage engine, for checkers. It is available only after {@link start}. */
  get storage(): Engine {
    return this.#slots.engine;
  }

  /** The transaction layer, for checkers. It is available only after {@link start}. */
  get transactions(): Transactions {
    return this.#slots.transactions;
  }

  /** The node's ownership of slots, for checkers. It is available only after {@link start}. */
  get ownership(): Ownership {
    return this.#slots.ownership;
  }

  /** The search indexes, for checkers. They are available only after {@link start}. */
  get indexes(): Indexes {
    return this.#slots.indexes;
  }

  /** Returns the way by which the loader of a standalone server, in this process, stores rows that it has built. */
  fillerFor(loader: string, timeoutMs: number): Filler {
    const { config, world: { clock } } = this.options;
    const { engine, ownership } = this.#slots;
    return new Filler({ engine, ownership, config, clock }, loader, timeoutMs);
  }

  /** The newest ring that the node has. */
  get ring(): Ring | undefined {
    return this.#rings.ring;
  }

  /** The newest ring that the node has, or else a saved ring that it does not use. */
  get lastRing(): Ring | undefined {
    return this.#rings.ring ?? this.#loaded;
  }

  /**
   * Whether the node's large packets reach few other nodes, while theirs reach each other. It is available only after
   * {@link start}.
   */
  get isBehindNarrowLinks(): boolean {
    return this.#slots.peers.isBehindNarrowLinks;
  }

  /** The ID of the node's cluster, or undefined until it has joined one. It is available only after {@link start}. */
  get clusterId(): string | undefined {
    return this.#slots.engine.clusterId;
  }

  /**
   * Whether the node should get clients: it has started, is not cut off from the other nodes, and is not waiting for
   * replicas in all of its slots.
   */
  get isReady(): boolean {
    return this.#readiness.health.serving;
  }

  /**
   * Whether the node's replicas, links and ZooKeeper vote have been in working order at any time since its start. See
   * `rejoining.ts`.
   */
  get hasRejoined(): boolean {
    return this.#readiness.hasRejoined;
  }

  /** Whether the node stops, or has stopped, because it was drained. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  /** How many rows of users' data the node has changed, or undefined unless it is in sync with every slot. */
  get changedRows(): number | undefined {
    const hasAll = this.#rings.ring?.slots.every(({ isr }) => isr.some(({ id }) => id === this.self.id));
    return hasAll ? this.#opened?.engine.changedRows : undefined;
  }

  /** Whether the node serves every slot of the cluster. */
  get ownsAll(): boolean {
    const owners = this.#opened?.ownership.owners;
    return this.#rings.ring?.slots.every((_, slot) => owners?.get(slot)?.state === "serving") ?? false;
  }

  /** Whether the ring marks the node as much slower than the other replicas. */
  get isStraggler(): boolean {
    const { ring } = this.#rings;
    const self = this.#opened?.self;
    return ring !== undefined && self !== undefined && isStraggler({ unfit: unfitnessOf(ring, self) });
  }

  /** How long the other nodes have been silent. It is undefined until the storage is open. */
  get silences(): Silences | undefined {
    return this.#opened?.silences;
  }

  /** The node's metrics, for monitoring. */
  metrics(): Metric[] {
    return this.#opened?.metrics() ?? [];
  }

  /** Calls the listener when the node is ready in its first role, and again whenever it is in another one. */
  onReady(listener: (role: NodeRole) => void): Cancel {
    return this.#readiness.onReady(listener);
  }

  /**
   * Starts the node, and resolves when the ring lists this process and it serves the slots that the placement gives it.
   * Rejects if it cannot start, or is refused. A node that was drained stops instead, and then resolves too: see {@link
   * hasLeft}.
   */
  async start(): Promise<void> {
    this.#opening = this.#open();
    try {
      await this.#opening;
    } catch (error) {
      await this.#stop(error as Error);
      throw error;
    }
    try {
      await explainingWait(this.options.world, this.#readiness.ready, () => this.#whyNotReady());
    } catch (error) {
      if (!this.#hasLeft) throw error;
      await this.stopped;
    }
  }

  /**
   * Stops the node. It first hands its slots over to in-sync followers, so that clients notice nothing. Then it writes
   * a checkpoint and unlocks the directory. It keeps its data and its label, and after a restart fetches only what has
   * changed.
   */
  async stop(): Promise<void> {
    if (this.#stopping === undefined) await this.#retire();
    await this.#stop(undefined);
  }

  /**
   * Refuses the writes of all clients from this call on, for good, and goes on serving reads. Resolves when the writes
   * that were under way have ended.
   */
  async endWrites(): Promise<void> {
    const { ownership } = this.#slots;
    ownership.finalRefusal ??= new KvError("unavailable", "the server is stopping; nothing was done");
    while (ownership.owners.values().some((owner) => !owner.idle)) {
      await this.options.world.clock.sleep(LAST_WRITES_POLL_MS);
    }
  }

  /** Resolves when the node's newest ring is on its disk. */
  saveRing(): Promise<void> {
    return this.#saved.idle();
  }

  /**
   * Ends all epochs that the node knows of. Resolves with the ends of its logs, which can no longer grow in those
   * epochs.
   */
  async fence(): Promise<{ replicas: CopyState[]; highestEpoch: number }> {
    const { engine, ownership } = this.#slots;
    const slots = [...Array(this.options.config.msn).keys()];
    const epochOf = (slot: number) => Math.max(ownership.highest(slot), this.ring?.slots[slot]?.epoch ?? 0);
    const highestEpoch = Math.max(...slots.map(epochOf)) + 1;
    for (const slot of slots) ownership.heard(slot, highestEpoch);
    await new Promise<void>((resolve) => engine.whenSynced(resolve));
    return { replicas: this.#slots.states(slots), highestEpoch };
  }

  /** Opens the storage, loads the saved ring, listens, and registers. */
  async #open(): Promise<void> {
    this.#checkGoesOn();
    const { world, config, directory, address, coordinator, role } = this.options;
    const engine = await openStorage(world, config, directory, this.options.isOnlyNode ?? world.isAlone);
    const self = { id: engine.nodeId, incarnation: engine.incarnation };
    const knowsMaster = (address: Address) => this.#membership?.knowsMaster(address) ?? false;
    const master = this.#master = new MasterCalls(world, this.#rings, self, knowsMaster);
    this.#opened = new NodeSlots(engine, self, master, config, world, () => this.#readiness.check());
    this.#readiness.opened(this.#opened);
    this.#checkGoesOn();
    engine.onFailure((error) => this.#fail(error));

    this.#rings.onRing((ring) => this.#adopt(ring));
    const saved = this.#loaded = this.#saved.load(engine.clusterId);
    if (saved !== undefined && !this.#hasMoved(saved)) this.#rings.offer(saved);
    this.#listener = await world.transport.listen(
      address,
      (services) => this.#bind(audited(services, this.#rings, world.log)),
      this.access,
    );
    this.#checkGoesOn();

    this.#membership = new Membership({
      world,
      coordinator,
      config,
      self,
      role,
      rings: this.#rings,
      address: this.address,
      read: (ring) => this.#slots.ownership.cleanStop.compare(ring),
      left: () => this.#drained(),
      level: this.options.level,
      mayAwaitRing: this.options.peer === undefined,
      failed: (error) => this.#fail(error),
    });
    this.#membership.start();
  }

  /**
   * Whether the saved ring lists this machine at another address. Its directory may then be a copy, which must not call
   * the servers of the original.
   */
  #hasMoved(saved: Ring): boolean {
    const listed = membersOf(saved).find(({ ref }) => ref.id === this.self.id);
    return this.options.peer !== undefined && listed?.address !== this.address;
  }

  /** What a node that has opened its storage still waits for. */
  #whyNotReady(): string {
    const problem = this.options.peer?.status()?.problem;
    if (problem !== undefined) return problem.what;
    if (this.#membership?.sessionState !== "connected") return "the node has no session at ZooKeeper yet";
    if (this.#membership.masters.length === 0) {
      return "no master is running, which must add the node to the ring";
    }
    if (this.#readiness.listedRole === undefined) {
      return "no active master has added the node to the ring yet";
    }
    return "the node has no label yet, or does not serve its slots";
  }

  #checkGoesOn(): void {
    if (this.#stopping !== undefined) throw stoppedEarly();
  }

  get #slots(): NodeSlots {
    return known(this.#opened, "the node's slots");
  }

  #bind(services: Services): void {
    const { config, world, world: { clock } } = this.options;
    const slots = this.#slots;
    bindDataServices(services, slots, this.#rings, config, world);
    bindPortRules(services, slots, this.options.portRules);
    bindRouting(services, this.#rings, clock, {
      ping: () => ({ ...this.#ping(), isStopping: this.#graceful.hasBegun || undefined }),
      status: (caller) => this.status(caller),
    });
    bindHistory(
      services,
      this.#rings,
      clock,
      () => slots.senders.metrics.traffic.read(clock.monotonicMs(), HISTORY_STEPS),
    );
    this.#readiness.health.bind(services);
    services.unary(cluster.offerRing, (message) => {
      this.#master?.offer(message);
      return { ringVersion: this.#rings.version };
    });
    bindReplicaServices(services, slots, this.#rings, config);
    services.unary(admin.drain, (request) => this.#drain(request));
    bindSettings(services, this.options, commandOf(this.options));
    services.unary(admin.rotateSecret, async (_, __, call) => {
      const { rotateSecret } = this.options;
      if (rotateSecret === undefined) {
        throw new KvError(
          "refused",
          "only the machines of kv server --peers, and separate processes without TLS, share a secret",
        );
      }
      await rotateSecret(call);
      return {};
    });
    this.options.sharedSecret?.bind(services);
    this.options.peer?.attach(services, this);
    this.options.bindMore?.(services, this);
  }

  /** Adopts a newer ring, from any source. */
  #adopt(ring: Ring): void {
    if (this.#stopping !== undefined) return;
    const { engine, ownership } = this.#slots;
    try {
      bindToRing(engine, ring, this.options.config);
    } catch (error) {
      return this.#fail(error as Error);
    }
    this.#saved.save(ring);
    ownership.adopt(ring);
    this.#slots.eviction.adopt(ring);
    this.#slots.search.ringChanged();
    this.#readiness.check();
    this.#readiness.noteRejoined();
  }

  #ping() {
    return {
      role: this.role,
      active: this.#readiness.health.serving,
      ringVersion: this.#rings.version,
      node: this.self,
    };
  }

  /** The node's part of `kv status`. It is available once the node listens. */
  status(caller: Caller): StatusReply {
    return statusOf({
      options: this.options,
      slots: this.#slots,
      ring: this.#rings.ring,
      membership: this.#membership,
      ping: this.#ping(),
      address: this.address,
      startedMs: this.#startedMs,
    }, caller);
  }

  /** Passes an operator's drain on to the master, which decides it. */
  async #drain({ node }: DrainRequest): Promise<DrainReply> {
    checkMeant(node, this.self);
    if (this.#rings.ring === undefined) throw new KvError("refused", "this node knows no ring yet");
    await known(this.#master, "the calls to the master").drain();
    return {};
  }

  /**
   * Stops the node, now that the ring says that it was drained. A voter keeps running until it has lost its vote too.
   */
  #drained(): void {
    if (this.options.peer !== undefined || this.#hasLeft) return;
    const undo = `kv admin drain ${this.self.id} --undo`;
    const wayBack = this.options.launch?.()?.kind === "peers"
      ? ""
      : `. To add it again, run ${undo}, and start it`;
    this.options.world.log("warn", `this node was drained, and stops${wayBack}`);
    this.#leave();
  }

  /** Deletes the replicas that their owners no longer need, and stops. */
  #leave(): void {
    if (this.#hasLeft || this.#stopping !== undefined) return;
    this.#hasLeft = true;
    void this.#slots.orphans.settle(ORPHANS_WAIT_MS).finally(() => this.#stop(undefined));
  }

  /** Hands the node's slots over. Resolves when no slot needs it any more, or when no other node takes over in time. */
  async #retire(): Promise<void> {
    const { world, peer } = this.options;
    const slots = this.#opened;
    if (slots === undefined) return;
    const masters = () => this.#membership?.masters ?? [];
    const handOver = new SlotHandOver({
      world,
      slots,
      masters,
      hasVoters: () => peer?.hasVoters ?? false,
    });
    const stateOf = () =>
      this.ring === undefined || this.#stopping !== undefined ? "over" : handOver.advance(this.ring);
    if (await this.#graceful.waitFor(world.clock, stateOf, SLOTS_MS_MIN)) return;
    const needing = slotsThatNeed(known(this.ring, "the ring of a hand-over"), this.self);
    world.log("info", "the node stops before others have taken over from it", { slots: needing.length });
  }

  #fail(error: Error): void {
    this.options.world.log("error", "the node stops", { error: error.message });
    this.#readiness.stop(error);
    this.#stop(error);
  }

  #stop(error: Error | undefined): Promise<void> {
    this.#stopping ??= this.#shutDown().then(
      () => this.#stopped.resolve(error),
      (trouble) => this.#stopped.resolve(error ?? trouble),
    );
    return this.#stopping;
  }

  async #shutDown(): Promise<void> {
    this.#readiness.stop(stoppedEarly());
    await this.#opening?.catch(() => {});
    this.#opened?.stop();
    await this.#membership?.stop();
    await this.#listener?.close();
    await this.#saved.close();
    const ownership = this.#opened?.ownership;
    // A record that has arrived already may be appended until the engine closes.
    await this.#opened?.engine.close(() => ownership?.cleanStop.save((slot) => ownership.isConfirmed(slot)));
  }
}

function stoppedEarly(): KvError {
  return new KvError("unavailable", "the node was stopped before it was ready");
}
