/** Assembles the real servers and clients on simulated machines, and connects them to the invariant checks. */

import { Buffer } from "node:buffer";
import { type Paths, pathsBelow } from "../../core/cluster/registry.ts";
import { Master } from "../../core/master/master.ts";
import { DataNode } from "../../core/node/data_node.ts";
import type { Config } from "../../core/platform/config.ts";
import { Listeners as Emitter } from "../../core/platform/listeners.ts";
import type { Address, World } from "../../core/platform/ports.ts";
import { replaceFileNow } from "../../core/platform/replace_file.ts";
import { isDrained } from "../../core/ring/departures.ts";
import { ringToJson } from "../../core/ring/document.ts";
import { slotOfBytes } from "../../core/ring/keys.ts";
import { withNode } from "../../core/ring/placement.ts";
import {
  clusterSettingsOf,
  createRing,
  keyOf,
  membersOf,
  type NodeRef,
  type Ring,
  sameRef,
} from "../../core/ring/ring.ts";
import { EMPTY_MANIFEST, encodeManifest, MANIFEST_NAME } from "../../core/storage/checkpoint.ts";
import { newIdentity, writeIdentity } from "../../core/storage/identity.ts";
import { hotKey, type Workload, WorkloadClient } from "./client.ts";
import { CollectionLoad } from "./collections/workload.ts";
import { FeatureLoad } from "./features/workload.ts";
import { History } from "./history.ts";
import { Invariants } from "./invariants.ts";
import { Delegations } from "./invariants/delegations.ts";
import { Levels } from "./invariants/levels.ts";
import type { LiveNode } from "./invariants/owners.ts";
import { RingTruth } from "./invariants/ring.ts";
import { idleWorld, Machine, MachineDisk, type Program, type Surroundings } from "./machine.ts";
import { copiesWaitMs, type Plan } from "./plan.ts";
import { Programs } from "./programs.ts";
import { Readers } from "./readers.ts";
import { Calls } from "./transactions/calls.ts";
import { SimFrontEnd } from "./transactions/front_end.ts";
import type { Surroundings as LoadSurroundings } from "./transactions/surroundings.ts";
import { TransactionLoad } from "./transactions/workload.ts";
import { SimClock } from "./world/clock.ts";
import { SimEnsemble } from "./world/ensemble.ts";
import { CALM, type Sent, SimNetwork } from "./world/network.ts";
import type { SeededRandom } from "./world/random.ts";
import { Scheduler, SimProcess } from "./world/scheduler.ts";
import type { Listening } from "./world/transport.ts";
import { PowerFailed } from "./world/crashing_disk.ts";

const DIRECTORY = "/data";
/** Far below `healAfterMs`, because a node may have been silent for a while before it exited. */
const TOO_SOON_MS = 1000;
/** Server messages that the simulation reacts to. A unit test checks that each still occurs in the source. */
export const MESSAGES = {
  /** No fault may make a server log this: replicas differ only if a test makes them differ. */
  falseAlarm: /replicas of a slot differ|live records are missing from the data files/,
  /** A false alarm too, unless {@link Cluster.mayQuarantine}. */
  quarantined: /a replica was quarantined/,
  compared: /replicas of a slot are equal/,
  rejected: /does not add this node/,
  /** The reason for a rejection that an upgrade of the node ends. */
  tooOld: /start the node with a newer version/,
} as const;

export interface Listeners {
  said?: (machine: string, level: string, text: string) => void;
  /** A node gains or loses a slot, or starts or stops serving it. */
  owner?: (machine: string, slot: number, what: string) => void;
}

/** A simulated cluster: masters, data nodes and clients, each on a machine of its own. */
export class Cluster {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork<Listening>;
  readonly ensemble: SimEnsemble;
  readonly masters: Machine<Master>[];
  readonly dataNodes: Machine<DataNode>[];
  readonly standbys: Machine<DataNode>[];
  readonly clients: Machine<WorkloadClient>[];
  readonly frontEnds: Machine<SimFrontEnd>[] = [];
  /** Those in the processes of nodes. */
  readonly #nodeFrontEnds = new Map<Machine<Program>, { readonly address: Address; program?: SimFrontEnd }>();
  /** The addresses of all front ends. */
  readonly redisPorts: Address[] = [];
  readonly readers: Readers;
  readonly transactions: TransactionLoad | undefined;
  readonly collections: CollectionLoad | undefined;
  readonly features: FeatureLoad | undefined;
  /** Of all of these. */
  readonly calls: Calls;
  readonly delegations: Delegations;
  /** In a run with transactions: every message that is sent. */
  readonly sent = new Emitter<[Sent]>();
  readonly history = new History();
  readonly workload: Workload;
  /** The committed ring, of which servers may have stale versions. */
  readonly rings: RingTruth;
  readonly invariants: Invariants;
  /** The servers whose next process is still of an older release, in a run that begins at a lower ring level. */
  readonly outdated = new Set<string>();
  /** Only in a run that begins at a lower ring level. */
  readonly #levels: Levels | undefined;
  readonly violations: string[] = [];
  /** Hooks for the stories and unit tests. */
  readonly listeners: Listeners = {};
  /** Nodes that will never return, because their disks were replaced. */
  lostNodes = 0;
  /** Fault injection has ended. */
  calm = false;
  /** The run's fault of several steps: see `Script`. */
  script: "waiting" | "running" | "done" = "waiting";
  /** The number of acknowledged writes when a replica was last chosen to lose data. */
  writtenBefore = 0;
  /** A test makes replicas differ on purpose. */
  spoils = false;
  /** The number of machines started on cloned disks. */
  #copies = 0;
  /** How often each fault was injected, by kind. */
  readonly counts = new Map<string, number>();
  /** The id of the node on each machine's own disk, once seen. */
  readonly #ids = new Map<Machine<DataNode>, string>();
  readonly #nodeMachines = new Map<string, Machine<DataNode>>();
  readonly #paths: Paths;
  /** Exit times of the processes that the master saw alive until then. */
  readonly #endedMs = new Map<string, number>();

  constructor(readonly plan: Plan, readonly random: SeededRandom, readonly onTrace?: (line: string) => void) {
    this.scheduler = new Scheduler(random.fork("order"));
    this.network = new SimNetwork(this.scheduler, random.fork("network"));
    this.ensemble = new SimEnsemble(this.scheduler, random.fork("coordinator"));
    const paths = this.#paths = pathsBelow(plan.config.root);
    const violated = (what: string) => this.violated(what);
    this.rings = new RingTruth(this.ensemble, paths, violated, (what) => this.count(what));
    this.rings.onWrite((ring, before) => this.#checkPatience(ring, before));
    if (plan.profile === "busy") this.rings.onWrite((ring, before) => this.#checkBusy(ring, before));
    if (onTrace !== undefined) this.rings.onWrite((ring, before) => this.#traceRing(ring, before));
    this.invariants = this.#invariants();
    const nodeOf = (id: string) => this.invariants.liveNode(id)?.node;
    this.#levels = plan.upgrade && new Levels(this.rings, nodeOf, violated);
    this.scheduler.afterStep = (process) => this.#look(process);
    this.scheduler.onError = (error, { process, label }) =>
      error instanceof PowerFailed || this.violated(
        `uncaught in ${process?.name ?? "the world"} (${label}): ${(error as Error).stack ?? error}`,
      );
    this.masters = range(plan.masters).map((i) => this.#master(`master${i}`, `10.0.1.${i}:9666`));
    this.dataNodes = range(plan.dataNodes).map((i) => this.#node(`data${i}`, `10.0.2.${i}`, "data"));
    this.standbys = range(plan.standbys).map((i) => this.#node(`standby${i}`, `10.0.3.${i}`, "standby"));
    for (const machine of this.nodes) this.#nodeMachines.set(machine.name, machine);
    for (const { name } of plan.upgrade ? [...this.masters, ...this.nodes] : []) this.outdated.add(name);
    this.workload = {
      plan,
      history: this.history,
      programs: new Programs(this.history, plan.habits),
      beginTransactions: (client) =>
        [this.transactions, this.collections, this.features].forEach((load) => load?.begin(client)),
      after: (delayMs, act) => this.scheduler.after(delayMs, act),
      masters: this.masters.map((_, i) => `10.0.1.${i + 1}:9666`),
      left: plan.operations,
      values: 0,
      lateReads: 0,
      versions: new Map(),
      corrupted: false,
      violated: (what) => this.violated(what),
      trace: onTrace && this.trace,
    };
    this.clients = range(plan.clients).map((i) => this.#client(`client${i}`));
    this.readers = new Readers(this.workload, (what, times) => this.count(what, times));
    this.delegations = new Delegations(plan.config);
    const around = this.#withFrontEnds(plan.transactions?.frontEnds ?? 0);
    this.calls = new Calls(around);
    this.transactions = plan.transactions && new TransactionLoad(plan.transactions, around, this.calls);
    this.collections = plan.collections && new CollectionLoad(plan.collections, around, this.calls);
    this.features = plan.features && new FeatureLoad(plan.features, around, this.calls);
  }

  #withFrontEnds(count: number): LoadSurroundings {
    if (count > 0) this.network.onMessage = (sent) => this.sent.emit(sent);
    const addresses = range(count).map((i) => `10.0.5.${i}:6379`);
    this.frontEnds.push(...addresses.map((address, i) => this.#frontEnd(`frontend${i + 1}`, address)));
    for (const [i, node] of this.nodes.entries()) {
      const isReader = this.plan.nodeReads?.[i] === "followers";
      if (!isReader && i >= (this.plan.transactions?.nodeFrontEnds ?? 0)) continue;
      const address = `10.0.6.${i}:6379`;
      this.#nodeFrontEnds.set(node, { address });
      addresses.push(address);
    }
    this.redisPorts.push(...addresses);
    return {
      plan: this.plan,
      frontEnds: addresses,
      nowMs: () => this.scheduler.nowMs,
      mayHaveLost: () => this.mayHaveLost,

      count: (what) => this.count(what),
    };
  }

  /** The writes of a client that has gone still run. */
  get isFrontEndWriting(): boolean {
    return this.frontEnds.some(({ program }) => program?.isWriting) ||
      this.#nodeFrontEnds.entries().some(([node, { program }]) => node.alive && program?.isWriting);
  }

  /** Whether any slot may have lost acknowledged writes. */
  get mayHaveLost(): boolean {
    return this.slots.some((slot) => this.invariants.truth(slot).lineage > 0 || this.isParted(slot));
  }

  /** Whether a replica may have committed writes that its owner lacks, as far as the servers can know. */
  get mayQuarantine(): boolean {
    return this.mayHaveLost || this.workload.corrupted || this.invariants.mayPart || this.#hadUncleanElection;
  }

  /** An owner without followers starts its epoch before the ring records the election. */
  get #hadUncleanElection(): boolean {
    const owners = this.nodes.flatMap(({ program }) =>
      this.slots.flatMap((slot) => program?.replica(slot)?.owner ?? [])
    );
    return [...this.rings.ring?.slots ?? [], ...owners].some(({ alone = [] }) => alone.length > 0);
  }

  get slots(): number[] {
    return range(this.plan.config.msn).map((i) => i - 1);
  }

  /** Whether the slot's owner has continued without some of its writes, after an unclean election. */
  isParted(slot: number): boolean {
    const { parted, mayHaveParted } = this.invariants.truth(slot);
    return parted !== undefined || (this.invariants.mayPart && mayHaveParted);
  }

  get machines(): Machine<Program>[] {
    return [...this.masters, ...this.nodes, ...this.clients, ...this.frontEnds];
  }

  /** Data nodes and standbys, by their initial role. The roles change during a run. */
  get nodes(): Machine<DataNode>[] {
    return [...this.dataNodes, ...this.standbys];
  }

  get names(): string[] {
    return this.machines.map((machine) => machine.name);
  }

  readonly trace = (text: string): void => {
    this.onTrace?.(`${this.scheduler.nowMs.toFixed(3).padStart(11)} ${text}`);
  };

  #traceRing(ring: Ring, before: Ring | undefined): void {
    // Their last digits are enough to tell processes apart.
    const name = ({ id, incarnation }: NodeRef) => `${id.slice(0, 4)}.${incarnation % 100_000}`;
    const nodes = ring.nodes.map(({ ref, label, leaving }) => `${name(ref)}@${label}${leaving ? "-" : ""}`);
    const standbys = ring.standbys.map(({ ref }) => name(ref));
    this.trace(`ring ${ring.version} by ${ring.writer}: ${nodes.join(" ")} standbys ${standbys.join(" ")}`);
    for (const [slot, entry] of ring.slots.entries()) {
      const { owner, epoch, isr, isrSeq } = entry;
      const old = before?.slots[slot];
      if (owner === undefined || (old?.epoch === epoch && old.isrSeq === isrSeq)) continue;
      this.trace(
        `  slot ${slot}: owner ${name(owner)} epoch ${epoch} isr ${isr.map(name).join(" ")} (${isrSeq})`,
      );
    }
  }

  /**
   * The master must not give up on a node that has just exited: after a restart, rebuilt replicas would be wasted.
   */
  #checkPatience(ring: Ring, before: Ring | undefined): void {
    if (before === undefined || this.plan.config.healAfterMs < 5 * TOO_SOON_MS) return;
    const stayed = new Set(membersOf(before).flatMap(({ ref, leaving }) => leaving ? [] : [keyOf(ref)]));
    for (const { ref, leaving } of membersOf(ring)) {
      const silentMs = this.scheduler.nowMs - (this.#endedMs.get(keyOf(ref)) ?? -Infinity);
      const isGivenUp = leaving && stayed.has(keyOf(ref)) && !isDrained(ring, ref.id);
      if (!isGivenUp || silentMs >= TOO_SOON_MS) continue;
      this.violated(`${ref.id} was given up ${silentMs.toFixed()} ms after its end`);
    }
  }

  /**
   * In the profile "busy", nodes are slow but healthy. A live owner may hand its slots over, but must not be
   * replaced.
   */
  #checkBusy(ring: Ring, before: Ring | undefined): void {
    if (this.calm) return;
    for (const [slot, { owner, isr }] of ring.slots.entries()) {
      const former = before?.slots[slot]?.owner;
      if (former === undefined || owner?.id === former.id || isr.some((ref) => sameRef(ref, former))) {
        continue;
      }
      if (!sameRef(this.invariants.liveNode(former.id)?.node.self, former)) continue;
      this.violated(`${former.id} is alive and only busy, but was replaced as the owner of slot ${slot}`);
    }
  }

  violated(what: string): void {
    const named = this.#named(what);
    this.trace(`VIOLATION: ${named}`);
    this.violations.push(named);
  }

  /** Replaces node IDs with machine names. */
  #named(text: string): string {
    let named = text;
    for (const [{ name }, id] of this.#ids) named = named.replaceAll(id, name);
    return named;
  }

  count(what: string, times = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + times);
  }

  /** The machine on which the node of this id was last seen alive. */
  machineOf(id: string | undefined): Machine<Program> | undefined {
    const live = id === undefined ? undefined : this.invariants.liveNode(id);
    return live && this.#nodeMachines.get(live.name);
  }

  /** The owner of the key that half of all operations go to at present. */
  busiestOwner(): Machine<Program> | undefined {
    return this.machineOf(this.rings.ring?.slots[this.slotOf(hotKey(this.workload))]?.owner?.id);
  }

  slotOf(key: string): number {
    return slotOfBytes(this.plan.config, new TextEncoder().encode(key));
  }

  /** Whether the master can know that the node is alive: it is registered, not paused, and fully connected. */
  isSeenAlive({ ready, name, process, program }: Machine<DataNode>): boolean {
    if (!ready || program === undefined || process?.paused || this.network.isHindered(name)) return false;
    const { dataNodes, standbys } = this.#paths;
    return [dataNodes, standbys].some((path) =>
      this.ensemble.truth.children(path)?.includes(program.address)
    );
  }

  /** Whether every slot that the machine's disk holds is in sync elsewhere. */
  mayLose(machine: Machine<DataNode>): boolean {
    const id = machine.borrows ? undefined : this.#ids.get(machine);
    if (id === undefined) return false;
    const slots = this.rings.ring?.slots ?? [];
    // The ring that gives all slots to the first node may still be in flight.
    if (slots.every(({ owner }) => owner === undefined)) return false;
    return slots.every(({ isr }, slot) =>
      !isr.some((ref) => ref.id === id) || this.invariants.hasCopy(slot, id)
    );
  }

  /** Replaces the machine's disk with an empty one, so its node never returns. */
  lose(machine: Machine<DataNode>): void {
    machine.kill("power");
    this.lostNodes++;
    this.invariants.lost(this.#ids.get(machine)!);
    this.#ids.delete(machine);
    machine.putDisk(this.#disk(machine.random.fork(`disk after ${machine.starts}`)));
  }

  /** Whether the machine's disk may lose data: each of its slots has other in-sync replicas, all intact. */
  mayReduce(machine: Machine<DataNode>): boolean {
    const id = machine.borrows ? undefined : this.#ids.get(machine);
    if (id === undefined) return false;
    const slots = this.rings.ring?.slots ?? [];
    return slots.every(({ isr }, slot) =>
      !isr.some((ref) => ref.id === id) || this.invariants.othersAreGood(slot, id)
    );
  }

  /** Notes that the machine's disk has lost data. */
  reduced(machine: Machine<DataNode>): void {
    this.invariants.reduced(this.#ids.get(machine)!);
    // The node may detect that as a corrupt log.
    this.workload.corrupted = true;
  }

  /** The coordinator is about to hand out epochs again. The checks of single slots and keys no longer apply. */
  forgetHistory(): void {
    this.invariants.mayPart = true;
    for (const slot of this.slots) this.invariants.truth(slot).parted = { epoch: 0, lsn: 0 };
  }

  /** A new machine with a clone of this one's disk, and an address of its own. */
  copyOf(original: Machine<DataNode>): { machine: Machine<DataNode>; host: string } {
    const host = `10.0.4.${++this.#copies}`;
    const role = this.standbys.includes(original) ? "standby" : "data";
    const machine = this.#node(`copy${this.#copies} of ${original.name}`, host, role);
    machine.disk!.putBack(original.disk!.copy());
    if (this.outdated.has(original.name)) this.outdated.add(machine.name);
    return { machine, host };
  }

  /** A disk with the data directory of another cluster, and a saved ring if `ringVersion` is given. */
  foreignDisk(random: SeededRandom, ringVersion: number | undefined): MachineDisk {
    const disk = this.#disk(random);
    const process = new SimProcess(this.scheduler, "elsewhere");
    const mounted = disk.mount(process, new SimClock(process, random));
    mounted.makeDirectory(DIRECTORY);
    const settings = clusterSettingsOf(this.plan.config);
    const identity = { ...newIdentity(random, "another cluster", settings), incarnation: 1 };
    replaceFileNow(mounted, DIRECTORY, MANIFEST_NAME, Buffer.concat([...encodeManifest(EMPTY_MANIFEST)]));
    writeIdentity(mounted, DIRECTORY, identity);
    if (ringVersion !== undefined) {
      const ring = createRing(settings, "another cluster", "master", "nonce", this.plan.config);
      const node = {
        ref: { id: identity.nodeId, incarnation: 1 },
        address: "elsewhere:1",
        label: 0,
        leaving: false,
      };
      const text = ringToJson(withNode({ ...ring, version: ringVersion }, node));
      replaceFileNow(mounted, DIRECTORY, "ring.json", new TextEncoder().encode(text));
    }
    mounted.syncDirectoryNow(DIRECTORY);
    return disk;
  }

  /** Ends all faults, and starts every process that is down. */
  calmDown(): void {
    this.trace("calm from here on");
    this.calm = true;
    this.network.healAll();
    Object.assign(this.network.settings, CALM);
    Object.assign(this.ensemble.settings, { lossBefore: 0, lossAfter: 0 });
    for (const machine of this.machines) {
      machine.resume();
      // A machine with a foreign disk starts when it gets its own back.
      if (!machine.borrows) machine.start();
    }
  }

  /** The ring level that the server's next process announces. Undefined stands for this release. */
  #levelOf(name: string): number | undefined {
    return this.outdated.has(name) ? this.plan.upgrade?.level : undefined;
  }

  #master(name: string, address: Address): Machine<Master> {
    return new Machine(
      this.#surroundings(),
      name,
      this.random.fork(name),
      undefined,
      (world, coordinator) => {
        const level = this.#levelOf(name);
        return new Master({ world, coordinator, config: this.plan.config, address, level });
      },
    );
  }

  #node(name: string, host: string, role: "data" | "standby"): Machine<DataNode> {
    const random = this.random.fork(name);
    const disk = this.#disk(random.fork("disk"));
    // The master rejects a node that joins too late, when its share of the slots has been written. It stays down.
    const mayRestart = (error: Error | undefined) =>
      !MESSAGES.rejected.test(error?.message ?? "") || MESSAGES.tooOld.test(error!.message);
    return new Machine(this.#surroundings(), name, random, disk, (world, coordinator, machine) => {
      const port = machine.random.chance(0.5) ? 7000 : 0;
      const { config, nodeReads } = this.plan;
      const reads = nodeReads?.[this.nodes.findIndex((node) => node === machine)] ?? config.reads;
      const options = { world, coordinator, config: { ...config, reads }, directory: DIRECTORY, role };
      this.#startOwnFrontEnd(machine, world, reads);
      const level = this.#levelOf(name);
      const node = new DataNode({ ...options, address: `${host}:${port}`, level });
      this.#levels?.started(node, level);
      return node;
    }, mayRestart);
  }

  /** Starts the front end in a node's process, if the node has one, and its reader. */
  #startOwnFrontEnd(machine: Machine<Program>, world: World, reads: Config["reads"]): void {
    const own = this.#nodeFrontEnds.get(machine);
    if (own === undefined) return;
    const { name, random, starts } = machine;
    const { address } = own;
    const readsAtFollowers = reads === "followers";
    const settings = { order: this.plan.transactions?.order, placement: "node", readsAtFollowers } as const;
    const frontEnd = own.program = new SimFrontEnd(world, address, this.workload.masters, settings);
    const place = { name, world, address, frontEnd };
    const started = frontEnd.start();
    if (readsAtFollowers) void started.then(() => this.readers.run(place, random.fork(`reader ${starts}`)));
  }

  #disk(random: SeededRandom): MachineDisk {
    return new MachineDisk(random, this.plan.slowDisks, (what) => this.count(what));
  }

  #client(name: string): Machine<WorkloadClient> {
    const random = this.random.fork(name);
    return new Machine(this.#surroundings(), name, random, undefined, (world, _, machine) => {
      return new WorkloadClient(name, world, random.fork(`load ${machine.starts}`), this.workload);
    });
  }

  #frontEnd(name: string, address: Address): Machine<SimFrontEnd> {
    const make = (world: World) =>
      new SimFrontEnd(world, address, this.workload.masters, { order: this.plan.transactions?.order });
    return new Machine(this.#surroundings(), name, this.random.fork(name), undefined, make);
  }

  /** Starts a process that no fault hits, and returns its ports. */
  outsider(name: string): World {
    return idleWorld(this.#surroundings(), name, this.random.fork(name));
  }

  #surroundings(): Surroundings {
    const { scheduler, network, ensemble, trace } = this;
    const count = (what: string) => this.count(what);
    const violated = (what: string) => this.violated(what);
    const dying = (machine: Machine<Program>) => this.#dying(machine.name);
    const { clockSkew, timerLateMsMax, wallApartMs } = this.plan;
    const said: Surroundings["said"] = (...words) => this.#said(...words);
    return {
      scheduler,
      network,
      ensemble,
      trace,
      isTraced: this.onTrace !== undefined,
      count,
      violated,
      dying,
      said,
      clockSkew,
      timerLateMsMax,
      wallApartMs,
    };
  }

  #said(machine: string, level: string, text: string): void {
    this.listeners.said?.(machine, level, text);
    if (MESSAGES.compared.test(text)) this.count("replicas compared");
    const isFalse = MESSAGES.falseAlarm.test(text) ||
      (MESSAGES.quarantined.test(text) && !this.mayQuarantine);
    if (!this.spoils && isFalse) this.violated(`${machine}: false alarm: ${text}`);
  }

  #invariants(): Invariants {
    const { msn, minInSync } = this.plan.config;
    const violated = (what: string) => this.violated(what);
    const invariants = new Invariants(this.rings, {
      tell: (...words) => this.listeners.owner?.(...words),
      msn,
      minInSync,
      waitForCopiesMs: copiesWaitMs(this.plan),
      violated,
      count: (what) => this.count(what),
      aside: (name) => this.#nodeMachines.get(name)?.disk?.aside() ?? [],
      isCorrupted: () => this.workload.corrupted,
    });
    this.history.onAnswer = (key, answer) => {
      if (!("version" in answer) || answer.version === 0) return;
      invariants.acknowledged(this.slotOf(key), answer.version, answer.kind === "written");
    };
    return invariants;
  }

  #look(process: SimProcess | undefined): void {
    if (process === undefined) return;
    const machine = this.#nodeMachines.get(process.name);
    const live = machine?.process === process ? liveNode(machine) : undefined;
    if (machine === undefined || live === undefined) return;
    const isNew = !this.#ids.has(machine) && !machine.borrows && live.node.replica(0) !== undefined;
    if (isNew) this.#ids.set(machine, live.node.self.id);
    this.invariants.look(live);

    if (this.transactions === undefined) return;
    for (const shared of this.delegations.sharedKeys(machine.program!)) this.violated(shared);
  }

  #dying(name: string): void {
    const machine = this.#nodeMachines.get(name);
    const live = machine && liveNode(machine);
    if (machine === undefined || live === undefined) return;
    // The end of the faults also heals partitions that may have hidden the node until now.
    const wasSeen = !this.calm && this.isSeenAlive(machine);
    const { program } = machine;
    if (wasSeen) this.#endedMs.set(keyOf(program!.self), this.scheduler.nowMs);
    this.invariants.look(live, true);
    this.invariants.ended(live);
  }
}

const live = new WeakMap<DataNode, LiveNode>();

/** Returns the same object for the same process. */
function liveNode({ name, program, clock }: Machine<DataNode>): LiveNode | undefined {
  if (program === undefined || clock === undefined) return undefined;
  let known = live.get(program);
  if (known === undefined) {
    live.set(
      program,
      known = {
        name,
        node: program,
        nowMs: () => clock.monotonicMs(),
        wallMs: () => clock.wallMs(),
        blockedMs: () => clock.blockedMs,
        isMisled: () => clock.isMisled,
      },
    );
  }
  return known;
}

function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1);
}
