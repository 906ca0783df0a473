/** Wires up what a node does with its slots, once its storage is open. */

import { isBookkeeping } from "../keyspace/stamps.ts";
import { Space } from "../keyspace/rows.ts";
import { Collector } from "./collector.ts";
import { CpuWatch } from "./cpu_watch.ts";
import { DiskWatch } from "./disk_watch.ts";
import { Expiry } from "./expiry.ts";
import { MasterCalls } from "./membership.ts";
import { Senders } from "./native/operate_stream.ts";
import { PeerWatch } from "./peer_watch.ts";
import { Reclaimer } from "./reclaimer.ts";
import { parseUnit } from "./redis/runnable_unit.ts";
import { RedisService } from "./redis/service.ts";
import { BuildWatch } from "./search/build_watch.ts";
import { Indexes } from "./search/indexes.ts";
import { SearchService } from "./search/service.ts";
import type { Settle } from "./settle.ts";
import { Sweeper } from "./sweeper.ts";
import { Watches } from "./watches.ts";
import type { Config } from "../platform/config.ts";
import { counter, eventLoopDelay, gauge, histogram, type Metric } from "../platform/metrics.ts";
import { Silences } from "../platform/silences.ts";
import type { Clock, Services, World } from "../platform/ports.ts";
import { type Awaited, awaitedBy } from "../replication/awaited.ts";
import { Mender } from "../replication/mender.ts";
import { Orphans } from "../replication/orphans.ts";
import { Ownership, whyUnusable } from "../replication/ownership.ts";
import { Uncommitted } from "../replication/pending.ts";
import { Replica } from "../replication/replica.ts";
import { Replicator } from "../replication/replicator.ts";
import type { OwnerParts, SlotOwner } from "../replication/slot_owner.ts";
import { addressOf, type NodeRef, type Ring } from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";
import { Engine } from "../storage/engine.ts";
import { RecentRecords } from "../storage/log/recent.ts";
import { SparedGarbage } from "../txn/staged/spared_garbage.ts";
import { Transactions } from "../txn/transactions.ts";
import { WorkerPool } from "../txn/worker/pool.ts";
import type { CopyState } from "../../proto/gen/kv/v1/admin.ts";
import type { Proposal } from "../../proto/gen/kv/v1/cluster.ts";
import type { FollowerStatus, LogEnd, SlotStatus } from "../../proto/gen/kv/v1/kv.ts";
import { Eviction } from "./eviction/eviction.ts";
import { keysMetric } from "./database_metrics.ts";

const CUT_OFF = "it is cut off from most other nodes";

/** The slots of a node: those that it owns, and those that it follows. */
export class NodeSlots {
  readonly ownership: Ownership;
  readonly replicator: Replicator;
  readonly replica: Replica;
  readonly peers: PeerWatch;
  readonly silences = new Silences({ nowMs: () => this.replica.watch.time.nowMs() });
  readonly orphans: Orphans;
  readonly disk: DiskWatch;
  readonly cpu: CpuWatch;
  readonly watches: Watches;
  readonly transactions: Transactions;
  readonly settle: Settle = (slot, range, isWanted) => this.transactions.settle(slot, range, isWanted);
  readonly redis: RedisService;
  readonly expiry: Expiry;
  readonly reclaimer: Reclaimer;
  readonly eviction: Eviction;
  readonly indexes: Indexes;
  readonly builds: BuildWatch;
  readonly search: SearchService;
  readonly uncommitted: Uncommitted;
  readonly senders = new Senders();
  readonly #collector: Collector;
  readonly #sweeper: Sweeper;
  readonly #mender: Mender;
  readonly #clock: Clock;
  /** The value of {@link isBlocked}, which is updated with each round of heartbeats. */
  #isBlocked = false;

  /**
   * Creates and connects the parts. `changed` is called when a slot has begun to be served, and when the node becomes
   * or ceases to be cut off or blocked.
   */
  constructor(
    readonly engine: Engine,
    readonly self: NodeRef,
    master: MasterCalls,
    config: Config,
    world: World,
    changed: () => void,
  ) {
    this.#clock = world.clock;
    const common = { ...config, ...world, self, engine, silences: this.silences };
    const recent = new RecentRecords(engine.limits.recentBytesMax);
    const uncommitted = this.uncommitted = new Uncommitted(config.pendingBytesMax);
    const confirm = () => this.replicator.confirm();
    const committed: OwnerParts["committed"] = (slot, records) => {
      this.redis.committed(slot, records);
      this.#collector.consider(slot);
      this.#sweeper.consider(slot);
      this.eviction.consider();
      return this.watches.committed(slot, records);
    };
    const onBegan: OwnerParts["began"] = (owner) => {
      this.transactions.began(owner);
      changed();
    };
    const maxmemoryShare = () => this.eviction.share;
    const owners = { ...common, maxmemoryShare, recent, uncommitted, began: onBegan, committed, confirm };
    const ownership = this.ownership = new Ownership(owners);
    engine.onDurable(() => engine.memory.observe());
    const sparedGarbage = new SparedGarbage(engine, (slot) => this.#collector.consider(slot));
    this.#collector = new Collector(engine, ownership, world.clock, sparedGarbage);
    this.#sweeper = new Sweeper(engine, ownership, world.clock, config);
    const grown = () => this.eviction.consider();
    const isApproximate = config.searchApproximate === "yes";
    const indexes = this.indexes = new Indexes({
      ...world,
      engine,
      clocks: ownership.clocks,
      isApproximate,
      grown,
    });
    const awaitsCatalog = () => this.search.awaitsCatalog;
    const builds = this.builds = new BuildWatch({ ...common, ownership, indexes, awaitsCatalog });
    const propose = (proposals: Proposal[]) => master.propose(proposals);
    const mayBeAtFault = (follower: NodeRef) => this.peers.mayBeAtFault(follower);
    const beaten = () => {
      const wasBlocked = this.#isBlocked;
      this.#isBlocked = this.#awaitsReplicasOfAll();
      if (this.#isBlocked !== wasBlocked) changed();
    };
    this.replicator = new Replicator({ ...common, builds, ownership, propose, mayBeAtFault, beaten });
    this.replicator.onKeysRead((slot, name) => engine.victims.touchReported(slot, name));
    const suspect = (owner: NodeRef) => master.suspect(owner);
    const replica = this.replica = new Replica({ ...common, builds, recent, ownership, suspect });
    const { watch } = replica;
    const suspectUnlessBusy = (owner: NodeRef) => watch.isBusy(owner) ? undefined : suspect(owner);
    this.peers = new PeerWatch(
      { ...common, ownership, suspect: suspectUnlessBusy, time: watch.time },
      changed,
    );
    this.disk = new DiskWatch({ ...common, ownership, time: replica.watch.time });
    this.cpu = new CpuWatch({ ...world, time: replica.watch.time });
    this.#mender = new Mender({ ...common, ownership });
    this.orphans = new Orphans({ ...common, ownership, replica });
    this.transactions = new Transactions({
      ...world,
      self,
      engine,
      ownership,
      config,
      indexes,
      sparedGarbage,
      readLeases: replica.readLeases,
      workers: new WorkerPool({
        ...world,
        parse: parseUnit,
        entry: async () => (await import("./redis/worker_entry.ts")).ENTRY_URL,
      }),
      awaitsExpiry: (owner, age) => this.reclaimer.holdsBack(owner, age),
      awaitsRecount: (age, ages) => this.eviction.awaitsRecount(age, ages),
      commitThrough: (slot, { epoch, number }) => replica.commitThrough(slot, epoch, number),
    });
    const { transactions, senders: { metrics } } = this;
    this.watches = new Watches(engine, ownership, transactions, world.clock, config.msn, this.settle);
    const expiry = this.expiry = new Expiry(engine, ownership, transactions, world.clock, world.isAlone);
    const freeing = { ...world, engine, ownership, expiry, indexes, sparedGarbage };
    this.reclaimer = new Reclaimer({ ...freeing, ages: transactions.ages });
    this.eviction = new Eviction({ ...freeing, transactions });
    this.search = new SearchService({ ...world, engine, ownership, transactions, indexes });
    this.redis = new RedisService({ ...common, nodeId: self.id, ownership, transactions, metrics });
  }

  /**
   * Whether the node owns slots, and has been unable to serve any of them for seconds, because they wait for replicas.
   */
  get isBlocked(): boolean {
    return this.#isBlocked;
  }

  #awaitsReplicasOfAll(): boolean {
    const { owners } = this.ownership;
    return owners.size > 0 && owners.values().every((owner) => this.#awaitedBy(owner)?.blocks === "reads");
  }

  #awaitedBy(owner: SlotOwner): Awaited | undefined {
    return awaitedBy(owner, this.self, this.#clock.monotonicMs(), this.disk.isStuck());
  }

  metrics(): Metric[] {
    const { engine, ownership, replicator, uncommitted } = this;
    const followers = replicator.followers();
    const perFollower = (name: string, help: string, of: (follower: FollowerStatus) => number): Metric => (
      { name, kind: "gauge", help, values: followers.map((each) => [{ follower: each.address }, of(each)]) }
    );
    return [
      ...this.senders.metrics.metrics(),
      ...this.redis.runningTimes.metrics(),
      ...this.search.metrics(),
      keysMetric(engine, ownership.owners.keys()),
      histogram("kv_log_sync_duration_seconds", "Latency of an fsync of the log.", engine.syncTimes),
      counter("kv_log_written_bytes_total", "Bytes written to the log.", engine.loggedBytes),
      histogram(
        "kv_replication_wait_seconds",
        "Round-trip time of heartbeats to followers.",
        replicator.roundTrips,
      ),
      perFollower("kv_follower_lag_records", "Replication lag, in records.", ({ lag }) => lag),
      perFollower(
        "kv_follower_lag_bytes",
        "Committed bytes that a follower lacks.",
        ({ lagBytes = 0 }) => lagBytes,
      ),
      perFollower(
        "kv_follower_catch_up_seconds",
        "How long a follower would need to catch up, if writes had to wait for it.",
        ({ catchUpMs = 0 }) => catchUpMs / 1000,
      ),
      perFollower(
        "kv_transfer_bytes_left",
        "Snapshot bytes left to send.",
        ({ transfer }) => transfer?.bytesLeft ?? 0,
      ),
      gauge(
        "kv_spool_bytes",
        "Bytes of records kept for followers and watches that lag.",
        engine.spool.bytes,
      ),
      eventLoopDelay(this.replica.watch.time),
      gauge("kv_owned_slots", "Slots that this node owns.", ownership.owners.size),
      counter("kv_owner_changes_total", "Times that this node became the owner of a slot.", ownership.begun),
      counter(
        "kv_promises_lapsed_total",
        "Operations that waited because a lease had lapsed.",
        ownership.lapses,
      ),
      gauge("kv_disk_free_bytes", "Free disk space of the data directory.", engine.freeBytes),
      gauge(
        "kv_disk_reserve_bytes",
        "Writes are refused below this much free disk space.",
        engine.limits.reserveBytes,
      ),
      gauge("kv_memory_used_bytes", "Memory that counts against the budget.", engine.memory.usedBytes),
      gauge(
        "kv_memory_limit_bytes",
        "The memory budget, at which writes are refused.",
        engine.memory.bytesMax,
      ),
      gauge(
        "kv_maxmemory_used_bytes",
        "What the owned slots count against maxmemory.",
        this.eviction.usedBytes,
      ),
      counter("kv_evicted_keys_total", "Keys evicted because of maxmemory.", this.eviction.evictedKeys),
      gauge("kv_pending_bytes", "Bytes of uncommitted writes.", uncommitted.bytes),
      gauge(
        "kv_pending_limit_bytes",
        "Writes are refused above this many uncommitted bytes.",
        uncommitted.bytesMax,
      ),
    ];
  }

  bind(services: Services): void {
    services.stream(cluster.replicate, (replies) => this.replica.open(replies));
    this.transactions.bind(services);
    this.redis.bind(services);
    this.expiry.bind(services);
    this.eviction.bind(services, () => this.redis.runningTimes.all());
    this.search.bind(services);
    this.peers.bind(services);
    services.unary(cluster.fetchRow, (request) => this.#mender.answer(request));
    services.unary(cluster.mayDelete, (request) => this.orphans.answer(request));
  }

  /** Asks other nodes to take over its slots, and to stop waiting for its replicas. */
  retire(): void {
    this.replica.isStopping = true;
    this.replicator.retire();
  }

  stop(): void {
    this.expiry.stop();
    this.transactions.stop();
    this.#collector.stop();
    this.#sweeper.stop();
    this.eviction.stop();
    this.search.stop();
    this.orphans.stop();
    this.#mender.stop();
    this.peers.stop();
    this.cpu.stop();
    this.ownership.salvages.stop();
    this.replica.stop();
    this.replicator.stop();
  }

  /** The status of each slot that the ring gives to this node, in whatever incarnation. */
  status(ring: Ring | undefined): SlotStatus[] {
    return (ring?.slots ?? []).flatMap(({ owner, epoch }, slot) => {
      if (owner?.id !== this.self.id) return [];
      const view = this.engine.slot(slot);
      const { lastLsn, committedLsn, keys, bytes, damage } = view;
      const otherKeys = keys - view.rowsIn(0) || undefined;
      const functionRows = view.keysIn(Space.System).filter((key) => !isBookkeeping(key)).length || undefined;
      const running = this.ownership.owners.get(slot);
      const canServe = running?.canServe ?? false;
      const awaited = running && this.#awaitedBy(running);
      const reason = this.ownership.why(slot) || (canServe ? "" : this.#whyNoLease(awaited));
      const lostValues = this.engine.mending.lostValues(slot) || undefined;
      const serving = reason === "";
      const lacksLease = (serving && !canServe) || undefined;
      const forceable = running?.election.outrunBy ??
        (running?.election.waitsForCopies ? this.self : undefined);
      const lacksMajority = running?.election.lacksMajority || undefined;
      const waits = {
        forceable,
        lacksMajority,
        stalled: running?.inSync.stalled?.ref,
        awaited: awaited?.ref,
      };
      const state = { serving, reason, damaged: damage !== undefined, lostValues, lacksLease, ...waits };
      return [{ slot, epoch, lastLsn, committedLsn, keys, bytes, otherKeys, functionRows, ...state }];
    });
  }

  /** Where this node's logs end, for the slots in which the ring does not have it in sync. */
  outOfSync(ring: Ring | undefined): LogEnd[] {
    return (ring?.slots ?? []).flatMap(({ isr }, slot) => {
      const { lastEpoch, lastLsn, damage } = this.engine.slot(slot);
      const isInSync = isr.some(({ id }) => id === this.self.id);
      return isInSync || lastLsn === 0 || damage !== undefined ? [] : [{ slot, lastEpoch, lastLsn }];
    });
  }

  /** Why an owner gets no leases, for the status. It is empty if a follower has been silent only for a moment. */
  #whyNoLease(awaited: Awaited | undefined): string {
    if (this.peers.isCutOff) return CUT_OFF;
    const { ring } = this.ownership;
    if (awaited === undefined || ring === undefined) return "";
    return `it waits for a lease from ${addressOf(ring, awaited.ref) ?? "a follower"}`;
  }

  /** The bytes of keys and values in all its replicas. */
  storedBytes(): number {
    let bytes = 0;
    for (let slot = 0; slot < this.engine.options.settings.msn; slot++) bytes += this.engine.slot(slot).bytes;
    return bytes;
  }

  /** The node's replicas of these slots, for operators. */
  states(slots: readonly number[]): CopyState[] {
    return slots.map((slot) => {
      const view = this.engine.slot(slot);
      const { lastEpoch, lastLsn, keys, bytes } = view;
      const serving = this.ownership.owners.get(slot)?.state === "serving";
      const salvaged = this.ownership.salvages.report(slot);
      return { slot, lastEpoch, lastLsn, keys, bytes, unusable: whyUnusable(view), serving, salvaged };
    });
  }

  /** The state of this node's replica of the slot, and of its owner if that is here, for checkers. */
  view(slot: number) {
    const owner = this.ownership.owners.get(slot);
    return {
      log: this.engine.slot(slot),
      hasFailed: this.engine.failure !== undefined,
      highestEpoch: this.ownership.highest(slot),
      notBeforeMs: this.ownership.notBeforeMs(slot),
      readLeases: this.replica.readLeases,
      owner: owner && {
        epoch: owner.epoch,
        startLsn: owner.startLsn,
        canServe: owner.canServe,
        hasLease: owner.hasLease,
        isrSeq: owner.inSync.isrSeq,
        alone: owner.alone,
        effectiveIsr: owner.inSync.members,
      },
    };
  }
}
