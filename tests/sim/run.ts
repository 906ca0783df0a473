/** One simulated run: load under faults, recovery, and the final checks. */

import { resetScripting } from "../../core/keyspace/redis/scripting/runtime.ts";
import { minInSyncOf } from "../../core/ring/node_count.ts";
import { followersOf, placementOf, takesOnlyStandbys } from "../../core/ring/placement.ts";
import { membersOf, type Ring, sameRef } from "../../core/ring/ring.ts";
import { TIMEOUTS_MS } from "./client.ts";
import { checkHistory } from "./history.ts";
import { Cluster } from "./cluster.ts";
import { FaultInjector, FAULTS } from "./faults.ts";
import { withFeatures } from "./features/plan.ts";
import { keepEndingHopelessWaits } from "./forcing.ts";
import { orphanedReplicas, treeFaults, unreclaimed } from "./invariants/space.ts";
import { copiesWaitMs, drawOperations, drawPlan, isScripted, type Plan } from "./plan.ts";
import { Upgrade, withUpgrade } from "./upgrade.ts";
import { Prober } from "./verdict/probe.ts";
import { SeededRandom } from "./world/random.ts";
import { PowerFailed } from "./world/crashing_disk.ts";
import { Onlooker } from "./onlooker.ts";

/** The result of one run. */
export interface RunReport {
  readonly seed: number;
  readonly violations: readonly string[];
  /** Keys for which the checkers reached no verdict. */
  readonly gaveUp: readonly string[];
  readonly operations: number;
  /** Reply counts by kind. */
  readonly answers: Readonly<Record<string, number>>;
  /** Counts of faults and their effects. */
  readonly counts: Readonly<Record<string, number>>;
  readonly virtualMs: number;
  readonly events: number;
  readonly traceHash: string;
}

export interface RunOptions {
  /** Default: drawn from the seed. */
  readonly operations?: number | undefined;
  /** Called with each line of a readable trace. */
  readonly onTrace?: (line: string) => void;
}

/** Bounds the load phase: under heavy faults, most operations run into their timeouts. */
const LOAD_MS_PER_OPERATION = 90;
const SCRIPT_MS_MAX = 600_000;
const RECOVERY_MS_MAX = 120_000;
/** Late timers stretch a wait by up to this factor, if the process measures it in its running time. */
const LATE_TIMERS_FACTOR = 3;
/** A node with relapses stays unfit for 80 s of the master's running time. */
const PROBATION_MS_MAX = LATE_TIMERS_FACTOR * 80_000;
/** After the last transaction, all keys are back at their own slots within this time. */
const DELEGATED_MS_MAX = 15_000;
/** An overloaded node keeps idle groups for this much longer. */
const OVERLOADED_EXTRA_MS = 20_000;
/** Likewise, the pages of deleted collections and orphaned replicas are gone, and the disks are within their bound. */
const RECLAIMED_MS_MAX = 30_000;

/** The whole plan of a seed. */
export function planOf(seed: SeededRandom, operations = drawOperations(seed)): Plan {
  return withUpgrade(withFeatures(drawPlan(seed, operations, FAULTS), seed), seed);
}

/** Runs one seed. After the faults end, every key must become writable, and the history must be linearizable. */
export async function runSeed(seed: number, options: RunOptions = {}): Promise<RunReport> {
  const random = new SeededRandom(seed);
  const plan = planOf(random, options.operations);
  await resetScripting();
  const cluster = new Cluster(plan, random, options.onTrace);
  // PowerFailed unwinds the stack of a process that is dead by then: its promises and microtasks outlive it.
  const rejected = (event: PromiseRejectionEvent) => {
    event.preventDefault();
    const { reason } = event;
    if (reason instanceof PowerFailed) return;
    cluster.violated(`unhandled rejection: ${reason instanceof Error ? reason.stack : reason}`);
  };
  const bug = (event: ErrorEvent) => {
    event.preventDefault();
    if (event.error instanceof PowerFailed) return;
    cluster.violated(event.error instanceof Error ? `${event.error.stack}` : event.message);
  };
  globalThis.addEventListener("unhandledrejection", rejected);
  globalThis.addEventListener("error", bug);
  try {
    await new Run(cluster, random).go();
  } finally {
    globalThis.removeEventListener("unhandledrejection", rejected);
    globalThis.removeEventListener("error", bug);
  }
  return report(seed, cluster);
}

class Run {
  constructor(readonly cluster: Cluster, readonly random: SeededRandom) {}

  async go(): Promise<void> {
    const { cluster } = this;
    this.#startAll(this.random.fork("starts"));
    this.#startLooking(this.random.fork("onlooker"));
    const faults = new FaultInjector(cluster, this.random.fork("faults"));
    const upgrade = new Upgrade(cluster, this.random.fork("upgrader"));
    if (cluster.plan.upgrade !== undefined) void upgrade.run(cluster.plan.upgrade);
    const loadMsMax = cluster.plan.loadMsMax ?? LOAD_MS_PER_OPERATION * cluster.plan.operations;
    await this.#until(() => cluster.workload.left <= 0, loadMsMax);
    if (isScripted(cluster.plan.profile)) await this.#awaitScript();
    cluster.workload.left = 0;
    faults.stop();
    cluster.calmDown();
    if (cluster.lostNodes > 0) keepEndingHopelessWaits(cluster);
    if (cluster.plan.upgrade !== undefined) await this.#awaitUpgrade(upgrade);
    if (cluster.plan.finalPowerLoss) {
      for (const machine of cluster.nodes) {
        machine.kill("power");
        if (!machine.borrows) machine.start();
      }
    }
    await this.#recover();
  }

  #startLooking(random: SeededRandom): void {
    const { cluster, cluster: { scheduler } } = this;
    const servers = () => [...cluster.masters, ...cluster.nodes].flatMap(({ program }) => program ?? []);
    const onlooker = new Onlooker({ scheduler, servers, violated: (what) => cluster.violated(what) }, random);
    onlooker.start();
    const ports = () => cluster.calm ? [] : cluster.redisPorts;
    if (ports().length > 0) void onlooker.keepAsking(cluster.outsider("onlooker"), ports);
  }

  /** The time for recovery if a restarted owner first waits for a replica that is lost. */
  get #recoveryAfterLossMs(): number {
    return RECOVERY_MS_MAX + LATE_TIMERS_FACTOR * copiesWaitMs(this.cluster.plan);
  }

  /** An owner that the upgrade has restarted may wait for a lost replica, whose node stays in the ring meanwhile. */
  async #awaitUpgrade(upgrade: Upgrade): Promise<void> {
    const withinMs = this.#recoveryAfterLossMs;
    if (await this.#until(() => upgrade.isComplete, withinMs)) return;
    this.#late("the ring's level had not risen", withinMs);
  }

  async #awaitScript(): Promise<void> {
    const { cluster } = this;
    if (await this.#until(() => cluster.script === "done", SCRIPT_MS_MAX) || cluster.violations.length > 0) {
      return;
    }
    cluster.violated(
      `the script of the profile ${cluster.plan.profile} has not ended: it is ${cluster.script}`,
    );
  }

  /** The masters and the first data node start early. The other nodes start at random times, under load. */
  #startAll(random: SeededRandom): void {
    const { masters, nodes, clients, frontEnds, plan } = this.cluster;
    for (const machine of masters) machine.startIn(random.below(300));
    nodes.forEach((machine, i) => machine.startIn(random.below(i === 0 ? 500 : plan.startWithinMs)));
    for (const machine of clients) machine.startIn(random.below(3000));
    for (const machine of frontEnds) machine.startIn(random.below(500));
  }

  /**
   * Checks recovery: each key with an intact in-sync replica becomes writable in time, two clients read it, and
   * all replicas converge.
   */
  async #recover(): Promise<void> {
    const { cluster } = this;
    const withinMs = cluster.lostNodes > 0 ? this.#recoveryAfterLossMs : RECOVERY_MS_MAX;
    const untilMs = cluster.scheduler.nowMs + withinMs;
    const waiting = new Set(cluster.plan.keys);
    for (const key of cluster.plan.keys) void this.#writeAndRead(key).then(() => waiting.delete(key));
    const missed = () => [...waiting].filter((key) => mustBeWritable(cluster, cluster.slotOf(key)));
    await this.#until(() => waiting.size === 0, withinMs);
    if (missed().length > 0) {
      this.#late(
        `${missed().length} keys could not be written and read, the first of them ${missed()[0]}`,
        withinMs,
      );
    }
    let isOnProbation = false;
    for (let left = differences(cluster); left.length > 0; left = differences(cluster)) {
      if (await this.#until(() => false, 500) || cluster.violations.length > 0) return;
      isOnProbation ||= membersOf(cluster.rings.ring!).some(({ unfit }) => unfit !== undefined);
      if (cluster.scheduler.nowMs > untilMs + (isOnProbation ? PROBATION_MS_MAX : 0)) {
        return this.#late(
          `${left.length} differences between replicas: ${left.slice(0, 3).join("; ")}`,
          withinMs,
        );
      }
    }
    cluster.readers.stop();
    await this.#finishTransactions();
    await this.#untilDelivered();
    await this.#untilNone(
      () => orphanedReplicas(cluster, (slot) => mustBeWritable(cluster, slot)),
      RECLAIMED_MS_MAX,
    );
    const aside = cluster.nodes.flatMap(({ disk }) => disk!.aside());
    for (const lost of cluster.invariants.lostRecords(aside)) cluster.violated(lost);
    await this.#checkVerdict();
    // Later replies no longer matter.
    await this.#until(() => false, 1);
  }

  /** The verdict of `kv status` must agree with a probe of every slot, also if some slots are lost for good. */
  async #checkVerdict(): Promise<void> {
    const { cluster } = this;
    const prober = new Prober(
      cluster.clients[0]!.world!,
      cluster.workload.masters,
      cluster.plan.config,
    );
    const checked = prober.compare().then(({ health, disagreement }) => {
      cluster.count(`last verdict: ${health.state}`);
      if (disagreement !== undefined) cluster.violated(disagreement);
    });
    await this.#complete(checked, "the status had not answered");
  }

  /** Invariants 17 and 19 to 21. The first comes before the last reads, which would recall forgotten keys. Any slot may hold a key of any other. */
  async #finishTransactions(): Promise<void> {
    const { cluster } = this;
    const { transactions, calls, clients } = cluster;
    // A node may find a bad sector of a slot's last replica only now, after the faults have stopped.
    const hasLostSlot = () => !cluster.slots.every((slot) => mustBeWritable(cluster, slot));
    if (transactions === undefined || hasLostSlot()) return;
    const programs = clients.map(({ program }) => program);
    if (!await this.#until(() => !calls.isWaiting(programs), RECOVERY_MS_MAX)) {
      return hasLostSlot() ? undefined : this.#late("a transaction had no reply");
    }
    if (!await this.#until(() => !cluster.isFrontEndWriting, 4 * RECOVERY_MS_MAX)) {
      return hasLostSlot() ? undefined : this.#late("a front end still wrote");
    }
    if (hasLostSlot() || !await this.#untilKeysAreHome()) return;
    const caches = programs.map((program) => program && transactions.caching.untilFresh(program));
    await this.#complete(Promise.all(caches), "a client still cached a stale value");
    await this.#complete(transactions.finish(programs[0]!), "transactions still failed");
    const { collections, features } = cluster;
    if (features !== undefined && !cluster.mayHaveLost) {
      await this.#complete(features.finish(programs), "the checks of the features had not ended");
    }
    if (collections === undefined || cluster.mayHaveLost) return;
    await this.#complete(collections.finish(programs), "commands on collections still failed");
    if (!await this.#untilKeysAreHome()) return;
    if (!await this.#untilNone(() => unreclaimed(cluster), RECLAIMED_MS_MAX)) return;
    for (const fault of treeFaults(cluster)) cluster.violated(fault);
  }

  #untilKeysAreHome(): Promise<boolean> {
    const { nodes, delegations } = this.cluster;
    const programs = () => nodes.flatMap(({ program }) => program ?? []);
    let wasOverloaded = false;
    const extraMs = () => {
      wasOverloaded ||= nodes.some(({ ready, program }) => ready && program!.transactions.isOverloaded);
      return wasOverloaded ? OVERLOADED_EXTRA_MS : 0;
    };
    return this.#untilNone(() => delegations.leftovers(programs()), DELEGATED_MS_MAX, extraMs);
  }

  async #complete(work: Promise<unknown>, otherwise: string): Promise<void> {
    let isFinished = false;
    void work.then(() => isFinished = true);
    if (!await this.#until(() => isFinished, RECOVERY_MS_MAX)) this.#late(otherwise);
  }

  /** Returns false after a violation. */
  async #untilNone(leftovers: () => string[], withinMs: number, extraMs = () => 0): Promise<boolean> {
    const { cluster } = this;
    const untilMs = cluster.scheduler.nowMs + withinMs;
    for (let left = leftovers(); left.length > 0 && cluster.violations.length === 0; left = leftovers()) {
      if (cluster.scheduler.nowMs <= untilMs + extraMs()) await this.#until(() => false, 250);
      else cluster.violated(`${withinMs + extraMs()} ms after the last operation, ${left.join("; ")}`);
    }
    return cluster.violations.length === 0;
  }

  /** Every live watch must also deliver the last write of each key. */
  async #untilDelivered(): Promise<void> {
    const { cluster } = this;
    const { programs } = cluster.workload;
    const keys = cluster.plan.keys.filter((key) =>
      !mayHaveLostWrites(cluster, key) && mustBeWritable(cluster, cluster.slotOf(key))
    );
    // A write that is still in flight could otherwise become the last one.
    await this.#until(() => cluster.workload.history.underWay === 0, Math.max(...TIMEOUTS_MS));
    const versions = new Map<string, number>();
    for (const key of programs.watches.length > 0 ? keys : []) {
      void this.#lastVersion(key).then((version) => versions.set(key, version));
    }
    const undelivered = () =>
      keys.filter((key) => !programs.isTold(key, versions.get(key), isAliveIn(cluster)));
    if (await this.#until(() => undelivered().length === 0, RECOVERY_MS_MAX)) programs.complete = versions;
    else this.#late(`a watch had not delivered the last write of ${undelivered()[0]}`);
  }

  async #lastVersion(key: string): Promise<number> {
    for (;;) {
      const program = this.cluster.clients[0]!.program!;
      const answer = await program.operate(key, { kind: "put", value: program.value() }, 5000);
      if (answer.kind === "written") return answer.version;
      await this.#pause(500);
    }
  }

  async #writeAndRead(key: string): Promise<void> {
    const writer = this.cluster.clients[0]!;
    const reader = this.cluster.clients.at(-1)!;
    while (!await writable(writer, key)) await this.#pause(500);
    for (const { program } of [writer, reader]) await program?.operate(key, { kind: "get" }, RECOVERY_MS_MAX);
  }

  #late(what: string, afterMs = RECOVERY_MS_MAX): void {
    if (this.cluster.violations.length > 0) return;
    this.cluster.violated(`${afterMs} ms after the faults had stopped ${what}`);
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.cluster.scheduler.after(delayMs, resolve));
  }

  /** Steps until `done`, a violation, or the time has passed. */
  async #until(done: () => boolean, withinMs: number): Promise<boolean> {
    const { scheduler, violations } = this.cluster;
    const finished = await scheduler.runUntil(
      () => violations.length > 0 || done(),
      scheduler.nowMs + withinMs,
    );
    return finished && violations.length === 0;
  }
}

async function writable({ program }: Cluster["clients"][number], key: string): Promise<boolean> {
  if (program === undefined) throw new Error("the client does not run");
  const { kind } = await program.operate(key, { kind: "put", value: program.value() }, 5000);
  return kind === "written";
}

function report(seed: number, cluster: Cluster): RunReport {
  const truthOf = (key: string) => cluster.invariants.truth(cluster.slotOf(key));
  const programs = cluster.workload.programs.violations(
    (key) => mayHaveLostWrites(cluster, key),
    isAliveIn(cluster),
  );
  const isVoid = (key: string, version: number) => truthOf(key).isVoid(version);
  const isParted = (key: string) => cluster.isParted(cluster.slotOf(key));
  const checked = checkHistory(cluster.history, isVoid, isParted);
  const { scheduler, history, network, ensemble, counts } = cluster;
  const all = new Map([...counts, ...network.counts, ...ensemble.counts]);
  return {
    seed,
    violations: [
      ...cluster.violations,
      ...checked.violations,
      ...programs,
      ...cluster.transactions?.violations() ?? [],
      ...cluster.collections?.violations() ?? [],
      ...cluster.features?.violations() ?? [],
    ],
    gaveUp: checked.gaveUp,
    operations: history.asked,
    answers: Object.fromEntries(history.answers),
    counts: Object.fromEntries(all),
    virtualMs: scheduler.nowMs,
    events: scheduler.steps,
    traceHash: scheduler.traceHash,
  };
}

function isAliveIn({ clients }: Cluster): (by: unknown) => boolean {
  return (by) => clients.some(({ program }) => program === by);
}

/** Whether writes to the key's slot may have been lost, by a forced owner or an unclean election. */
function mayHaveLostWrites(cluster: Cluster, key: string): boolean {
  const { lineage, parted, mayHaveParted } = cluster.invariants.truth(cluster.slotOf(key));
  return lineage > 0 || parted !== undefined || mayHaveParted;
}

/** Whether the slot must accept writes once the faults have ended. */
export function mustBeWritable(cluster: Cluster, slot: number): boolean {
  const { invariants, plan, rings: { ring } } = cluster;
  const owner = ring?.slots[slot]?.owner;
  if (ring === undefined || owner === undefined) return true;
  return invariants.hasCopy(slot) &&
    copiesPossible(cluster, ring) >= minInSyncOf(ring, plan.config.minInSync);
}

/**
 * The number of replicas that each slot can get. The ring may still list a node that will never return, for a slot
 * that no other node has. It may also list a leaving node whose corrupt replica is a slot's only one. Neither gets
 * new replicas.
 */
function copiesPossible({ invariants }: Cluster, ring: Ring): number {
  const staying = membersOf(ring).filter(({ ref, leaving }) =>
    !leaving && invariants.liveNode(ref.id) !== undefined
  );
  return Math.min(ring.copies, staying.length);
}

/** Lists the remaining differences between the replicas of the slots in use: invariant 13, second half. */
export function differences(cluster: Cluster): string[] {
  const { ring } = cluster.rings;
  if (ring === undefined) return ["there is no ring"];
  const placement = placementOf(ring);
  const lives = (id: string) => cluster.invariants.liveNode(id) !== undefined;
  const least = copiesPossible(cluster, ring);
  const unprotected = ring.slots.flatMap((entry, slot) => {
    if (entry.owner === undefined || !cluster.invariants.hasCopy(slot)) return [];
    const members = entry.isr.map(({ id }) => id);
    const living = members.filter(lives).length;
    const missing = followersOf(ring, slot, placement).filter(({ id }) => !members.includes(id) && lives(id));
    const wanted = placement.wanted[slot]?.ref;
    const moved = wanted === undefined || !lives(wanted.id) || sameRef(wanted, entry.owner);
    return [
      ...(living >= least ? [] : [`slot ${slot}: it has ${living} replicas, not ${least}`]),
      ...(moved ? [] : [`slot ${slot}: ${wanted.id} is to own it yet`]),
      ...missing.map(({ id }) => `slot ${slot}: ${id} follows and is not in sync`),
      ...differencesOf(cluster, slot, members),
    ];
  });
  return [...unprotected, ...wrongRoles(cluster, ring)];
}

/**
 * Each process should have its initial role. A standby may hold the label of a data node that is down or lost; a
 * new node on the lost one's machine has a label of its own.
 */
function wrongRoles(cluster: Cluster, ring: Ring): string[] {
  // Where each slot has its own label, that stays with whoever took it.
  if (takesOnlyStandbys(ring)) return [];
  const { nodes } = ring;
  const { dataNodes, standbys } = cluster;
  const labelled = new Set(nodes.map(({ ref }) => cluster.machineOf(ref.id)?.name));
  const waiting = dataNodes.filter(({ name, alive, borrows }) => alive && !borrows && !labelled.has(name));
  const isAway = dataNodes.some(({ alive, borrows }) => !alive || borrows);
  const standIns = standbys.filter(({ name }) => labelled.has(name));
  return [
    ...waiting.map(({ name }) => `${name} is no data node`),
    ...(isAway ? [] : standIns.slice(cluster.lostNodes)).map(({ name }) =>
      `${name} has a label, though all data nodes are there`
    ),
  ];
}

function differencesOf(cluster: Cluster, slot: number, members: readonly string[]): string[] {
  const { invariants } = cluster;
  // With fewer replicas than minInSync, the last records may stay uncommitted forever.
  const commits = mustBeWritable(cluster, slot);
  const found: string[] = [];
  let first: string | undefined;
  for (const id of members) {
    const log = invariants.liveNode(id)?.node.replica(slot)?.log;
    if (log === undefined) {
      found.push(`slot ${slot}: ${id} is listed in sync but is down`);
      continue;
    }
    const { lastLsn, durableLsn, committedLsn, digest } = log;
    if (log.damage !== undefined) found.push(`slot ${slot}: the replica of ${id} is corrupt`);
    if (commits && log.corruptRows?.size) found.push(`slot ${slot}: ${id} has values that are not mended`);
    const state = `last ${lastLsn}, durable ${durableLsn}, committed ${committedLsn}, digest ${digest}`;
    first ??= state;
    if (state !== first || (commits && committedLsn !== lastLsn)) {
      found.push(`slot ${slot}: ${id} has ${state}, not ${first}`);
    }
  }
  return found;
}
