/** Simulated masters, with scripted nodes that register and reply but store nothing. */

import { assert, assertEquals } from "@std/assert";
import { type NodeRole, pathsBelow, type Registered } from "../../../core/cluster/registry.ts";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { reconcile, toAsk } from "../../../core/master/leader.ts";
import type { GracefulStop } from "../../../core/platform/graceful_stop.ts";
import { Master } from "../../../core/master/master.ts";
import type { Inspection, Inspections, Loss, View } from "../../../core/master/view.ts";
import { Membership } from "../../../core/node/membership.ts";
import { type Config, defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Address, World as PlatformWorld } from "../../../core/platform/ports.ts";
import {
  checkRing,
  ringFromJson,
  ringFromMessage,
  type RingMark,
  ringToMessage,
} from "../../../core/ring/document.ts";
import { LEVEL } from "../../../core/ring/features.ts";
import {
  addressOf,
  createRing,
  keyOf,
  type NodeRef,
  type Ring,
  sameRef,
  type SlotEntry,
  type Unfitness,
} from "../../../core/ring/ring.ts";
import { routing } from "../../../core/rpc/messages.ts";
import { admin } from "../../../core/rpc/messages.ts";
import { cluster as clusterPackage } from "../../../core/rpc/server_messages.ts";
import { Proposal, ProposalKind } from "../../../proto/gen/kv/v1/cluster.ts";
import { Machine, type Program, type Surroundings } from "../../sim/machine.ts";
import type { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimEnsemble } from "../../sim/world/ensemble.ts";
import { SimNetwork } from "../../sim/world/network.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler } from "../../sim/world/scheduler.ts";
import type { Listening } from "../../sim/world/transport.ts";
import { messageWith } from "../rpc/messages.ts";

const CONFIG: Config = { ...defaultConfig(), msn: 13, healAfterMs: 5000 };
export const PATHS = pathsBelow(CONFIG.root);

/** Registers, accepts rings, and replies to Inspect. */
export class FakeNode implements Program {
  readonly stopped = new Promise<undefined>(() => {});
  readonly rings = new RingKeeper();
  readonly ref: NodeRef;
  membership!: Membership;
  stuck = false;

  constructor(
    readonly id: string,
    readonly role: NodeRole,
    readonly address: Address,
    incarnation: number,
    readonly world: PlatformWorld,
    readonly coordinator: SimCoordinator,
    readonly zone = CONFIG.zone,
  ) {
    this.ref = { id, incarnation };
  }

  async start(): Promise<void> {
    const { transport } = this.world;
    await transport.listen(this.address, (services) => {
      services.unary(clusterPackage.offerRing, (message) => {
        this.rings.offer(ringFromMessage(message));
        return { ringVersion: this.rings.version };
      });
      services.unary(clusterPackage.inspect, ({ node }) => {
        if (!sameRef(node, this.ref)) throw new KvError("refused", "another process");
        const { version: ringVersion, ring } = this.rings;
        const { nonce: ringNonce = "", clusterId = "" } = ring ?? {};
        return {
          stuck: this.stuck,
          unusable: [],
          unconfirmed: [],
          withLostValues: [],
          ringVersion,
          ringNonce,
          clusterId,
        };
      });
      services.unary(routing.getRing, () => ringToMessage(this.rings.ring!));
    });
    const { world, coordinator, address, role, rings, ref: self, zone } = this;
    this.membership = new Membership({
      ...{ world, coordinator, config: { ...CONFIG, zone }, address, self, role, rings },
      failed: (error) => Promise.reject(error),
    });
    this.membership.start();
  }

  stop(): Promise<void> {
    return Promise.resolve();
  }

  /** Proposes to the master that wrote the ring it knows. */
  async propose(kind: ProposalKind, node: NodeRef, slots: readonly number[]): Promise<Ring> {
    const ring = this.rings.ring!;
    const proposals = slots.map((slot) => {
      const { epoch, isrSeq } = ring.slots[slot]!;
      return messageWith(Proposal, { slot, epoch, isrSeq, kind, node });
    });
    const request = { owner: this.ref, proposals };
    const reply = await this.world.transport.call(ring.writer, clusterPackage.propose, request, 1000);
    return ringFromMessage(reply.ring!);
  }

  /** Asks the master to drain this node, and returns the ring that records that. */
  async drain(): Promise<Ring> {
    const { writer } = this.rings.ring!;
    await this.world.transport.call(writer, admin.drain, { node: this.ref }, 1000);
    return ringFromMessage(await this.world.transport.call(writer, admin.confirmRing, {}, 1000));
  }
}

export class MasterWorld {
  readonly random: SeededRandom;
  readonly scheduler: Scheduler;
  readonly network: SimNetwork<Listening>;
  readonly ensemble: SimEnsemble;
  readonly masters: Machine<Master>[] = [];
  readonly nodes = new Map<string, Machine<FakeNode>>();
  readonly troubles: string[] = [];
  /** The log lines so far. */
  readonly said: string[] = [];

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.scheduler = new Scheduler(this.random.fork("order"));
    this.scheduler.onError = (error) => void this.troubles.push(String((error as Error).stack));
    this.network = new SimNetwork(this.scheduler, this.random.fork("network"));
    this.ensemble = new SimEnsemble(this.scheduler, this.random.fork("coordinator"));
  }

  addMaster(gracefulStop?: GracefulStop): Machine<Master> {
    const number = this.masters.length + 1;
    const address = `10.0.1.${number}:9666`;
    const machine = new Machine<Master>(
      this.#surroundings,
      `master${number}`,
      this.random.fork(`master${number}`),
      undefined,
      (world, coordinator) => new Master({ world, coordinator, config: CONFIG, address, gracefulStop }),
    );
    this.masters.push(machine);
    machine.startIn(0);
    return machine;
  }

  /** Starts a new node. After a restart it is the same node with a higher incarnation. */
  addNode(id: string, role: NodeRole, zone?: string): Machine<FakeNode> {
    const machine = new Machine<FakeNode>(
      this.#surroundings,
      id,
      this.random.fork(id),
      undefined,
      (world, coordinator, { starts }) =>
        new FakeNode(id, role, `10.0.2.${id}:${7000 + starts}`, starts, world, coordinator, zone),
    );
    this.nodes.set(id, machine);
    machine.startIn(0);
    return machine;
  }

  program(id: string): FakeNode {
    return this.nodes.get(id)!.program!;
  }

  /** The ring as the coordinator has it. */
  get ring(): Ring | undefined {
    const found = this.ensemble.truth.read(PATHS.ring);
    return found && ringFromJson(found.data);
  }

  /** Runs the simulation until the condition holds, and returns the elapsed milliseconds. */
  async until(what: string, done: () => boolean, withinMs = 20_000): Promise<number> {
    const { scheduler } = this;
    const startMs = scheduler.nowMs;
    if (!await scheduler.runUntil(done, startMs + withinMs)) {
      throw new Error(`never: ${what}; ${this.troubles.join("\n")}`);
    }
    if (this.troubles.length > 0) throw new Error(this.troubles.join("\n"));
    return scheduler.nowMs - startMs;
  }

  runMs(durationMs: number): Promise<number> {
    let over = false;
    this.scheduler.after(durationMs, () => over = true);
    return this.until("time passes", () => over, durationMs + 1);
  }

  /** Lets the world run until the promise is settled. */
  async wait<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    promise.then(() => settled = true, () => settled = true);
    await this.until("an answer", () => settled);
    return await promise;
  }

  get #surroundings(): Surroundings {
    const { scheduler, network, ensemble } = this;
    const violated = (what: string) => void this.troubles.push(what);
    return {
      scheduler,
      network,
      ensemble,
      trace: () => {},
      isTraced: false,
      count: () => {},
      violated,
      dying: () => {},
      said: (machine, _level, text) => void this.said.push(`${machine}: ${text}`),
      clockSkew: 0,
      timerLateMsMax: 0,
      wallApartMs: 0,
    };
  }
}

/** A cluster for testing the master's decisions: a ring, the registrations, and the live processes. */

export const SETTINGS = { msn: 137, hash: "fnv1a32", levels: 2 } as const;

/** A process that runs. */
export interface Living {
  readonly ref: NodeRef;
  readonly address: string;
  readonly role: "data" | "standby";
  stuck: boolean;
  unusable: Set<number>;
  unconfirmed: Set<number>;
  registered: boolean;
  formerLabel?: number;
  zone?: string;
  ring?: RingMark;
}

export class World {
  ring: Ring;
  copies = 3;
  /** How long the dead nodes have been silent. */
  silentMs = 1000;
  /** By node ID: at most one process runs on a data directory. */
  readonly living = new Map<string, Living>();
  /** Processes that have ended, and whose sessions have not yet. */
  readonly departed: Living[] = [];
  /** By process, see `keyOf`: given to {@link reconcile} as refused. */
  readonly refused = new Map<string, string>();
  /** The master's verdicts, by node ID. */
  readonly unfit = new Map<string, Unfitness>();

  constructor(msn: number = SETTINGS.msn) {
    this.ring = createRing({ ...SETTINGS, msn }, "cluster", "m", "n");
  }

  start(id: string, role: Living["role"], incarnation = 1, address = `${id}:${incarnation}`): Living {
    const process: Living = {
      ref: { id, incarnation },
      address,
      role,
      stuck: false,
      unusable: new Set(),
      unconfirmed: new Set(),
      registered: true,
    };
    this.living.set(id, process);
    return process;
  }

  /** Kills the nodes, and ends their coordinator sessions at once. */
  kill(...ids: string[]): void {
    for (const id of ids) this.living.delete(id);
  }

  entry(slot: number): SlotEntry {
    return this.ring.slots[slot]!;
  }

  /** Makes these processes, as they are listed, in sync with all slots that `which` wants. */
  sync(ids: readonly string[], which: (slot: number, entry: SlotEntry) => boolean = () => true): void {
    const refs = ids.map((id) => this.living.get(id)!.ref);
    const slots = this.ring.slots.map((entry, slot) => {
      if (!which(slot, entry)) return entry;
      const added = refs.filter((ref) => !entry.isr.some((member) => member.id === ref.id));
      return added.length === 0
        ? entry
        : { ...entry, isr: [...entry.isr, ...added], isrSeq: entry.isrSeq + 1 };
    });
    this.become({ ...this.ring, slots });
  }

  get view(): View {
    const { ring, copies } = this;
    const registered = [...this.living.values(), ...this.departed].filter((each) => each.registered);
    const of = (role: Living["role"]): Registered[] =>
      registered.filter((each) => this.#directory(each) === role).map((each) => ({
        ref: each.ref,
        address: each.address,
        path: `/kv/${each.address}`,
        version: 1,
        standby: each.role === "standby",
        level: LEVEL,
        formerLabel: each.formerLabel,
        zone: each.zone,
        refused: this.refused.get(keyOf(each.ref)),
      }));
    return {
      ring,
      copies,
      registered: [...of("data"), ...of("standby")],
      lost: this.#lost(),
      ended: new Set(),
      silentMs: new Map([...this.#lost()].map(([id]) => [id, this.silentMs])),
      healAfterMs: 60_000,
      known: this.answers,
      unfit: this.unfit,
    };
  }

  get answers(): Inspections {
    return new Map(
      [...this.living.values()].map(({ ref, stuck, unusable, unconfirmed, ring }): [string, Inspection] => [
        keyOf(ref),
        { ref, stuck, unusable, unconfirmed, ...(ring === undefined ? {} : { ring }) },
      ]),
    );
  }

  /** Applies the next decision; false if there is none. Only the nodes that the master would inspect reply. */
  step(): boolean {
    const { view, answers } = this;
    const asked = new Set(toAsk(view).map(keyOf));
    const heard = new Map([...answers].filter(([process]) => asked.has(process)));
    const decision = reconcile(view, heard);
    if (decision === undefined) return false;
    if ("candidate" in decision) this.refused.set(keyOf(decision.candidate.ref), decision.reason);
    else this.become({ ...this.ring, ...decision.change, version: this.ring.version + 1 });
    return true;
  }

  /** Decides until there is nothing left to do. */
  settle(): this {
    for (let steps = 0; this.step(); steps++) assert(steps < 100, "the decisions do not come to rest");
    return this;
  }

  /** Moves to the next ring, and asserts that it is a valid successor. */
  become(next: Ring): void {
    checkRing(next);
    for (const [slot, after] of next.slots.entries()) {
      const before = this.ring.slots[slot]!;
      assert(after.epoch >= before.epoch && after.isrSeq >= before.isrSeq, `slot ${slot} went back`);
      const sameOwner = sameRef(before.owner, after.owner);
      if (!sameOwner) assert(after.epoch > before.epoch, `slot ${slot}: another owner in one epoch`);
      if (!sameOwner || JSON.stringify(before.isr) !== JSON.stringify(after.isr)) {
        assert(after.isrSeq > before.isrSeq, `slot ${slot}: another in-sync set in one isrSeq`);
      }
      if (after.owner !== undefined) {
        assert(addressOf(next, after.owner) !== undefined, `the owner of slot ${slot} is not listed`);
      }
    }
    assertEquals(next.promiseMs, this.ring.promiseMs);
    this.ring = next;
  }

  #directory({ ref, role }: Living): Living["role"] {
    return this.ring.nodes.some((node) => node.ref.id === ref.id) ? "data" : role;
  }

  #lost(): Map<string, Loss> {
    const lost = new Map<string, Loss>();
    for (const { ref } of [...this.ring.nodes, ...this.ring.standbys]) {
      const living = this.living.get(ref.id);
      if (living === undefined || !sameRef(living.ref, ref)) lost.set(ref.id, "dead");
      else if (living.stuck) lost.set(ref.id, "stuck");
    }
    return lost;
  }
}

/** Data nodes that have joined one after the other, each having got its share, and standbys in sync with everything. */
export function cluster(data: readonly string[], standbys: readonly string[] = []): World {
  const world = new World();
  for (const id of data) {
    world.start(id, "data");
    world.settle();
  }
  share(world);
  for (const id of standbys) world.start(id, "standby");
  world.settle();
  world.sync(standbys);
  return world;
}

/** Every slot goes to the node that the rule wants, as by hand-overs that have ended. */
export function share(world: World): void {
  const { nodes } = world.ring;
  const distance = (a: number, b: number) => Math.min(Math.abs(a - b), SETTINGS.msn - Math.abs(a - b));
  const slots = world.ring.slots.map((entry, slot) => {
    const [nearest] = nodes.toSorted((a, b) =>
      distance(a.label, slot) - distance(b.label, slot) || a.label - b.label
    );
    if (nearest === undefined || sameRef(nearest.ref, entry.owner)) return entry;
    return { owner: nearest.ref, epoch: entry.epoch + 1, isr: [nearest.ref], isrSeq: entry.isrSeq + 1 };
  });
  world.become({ ...world.ring, slots });
}

export function slotsOf({ ring }: World, id: string): number[] {
  return [...ring.slots.keys()].filter((slot) => ring.slots[slot]!.owner?.id === id);
}
