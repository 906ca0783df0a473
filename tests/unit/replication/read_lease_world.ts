/** Three nodes whose rings a test writes by hand, for staging the rules of read leases. */

import { assert, fail } from "@std/assert";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { COMMANDS } from "../../../core/keyspace/native/table.ts";
import { MasterCalls } from "../../../core/node/membership.ts";
import { NodeSlots } from "../../../core/node/slots.ts";
import { type Config, defaultConfig } from "../../../core/platform/config.ts";
import { LEVEL } from "../../../core/ring/features.ts";
import type { Ring, RingMember, SlotEntry } from "../../../core/ring/ring.ts";
import { routing } from "../../../core/rpc/messages.ts";
import { cluster as methods } from "../../../core/rpc/server_messages.ts";
import { type Proposal, RefusalReason } from "../../../proto/gen/kv/v1/cluster.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { MSN, ringOf, World } from "../client/world.ts";
import { openOn } from "../storage/world.ts";

export const SLOT = 0;
export const PROMISE_MS = 600;
const MASTER = "m1:1";
const NAMES = ["A", "B", "C"] as const;
export type Name = typeof NAMES[number];

/** What a ring says of all slots, and of its members. */
export interface Shape {
  readonly owner?: Name;
  readonly epoch?: number;
  readonly isr?: readonly Name[];
  readonly lineage?: number;
  readonly marks?: Partial<Record<Name, Partial<RingMember>>>;
}

export interface Setup extends Shape {
  /** By default only C reads at its replicas. */
  readonly reads?: Partial<Record<Name, Config["reads"]>>;
  /** The rate of A's monotonic clock. */
  readonly rate?: number;
  readonly stragglers?: Config["stragglers"];
}

const refOf = (id: Name) => ({ id, incarnation: 1 });

/** A owns all slots at first, and B and C follow. The master refuses every proposal as stale. */
export class Trio {
  readonly world = new World();
  readonly nodes = {} as Record<Name, { slots: NodeSlots; rings: RingKeeper; clock: SimClock }>;
  onProposal: (proposal: Proposal) => void = () => {};
  /** Whether C has local readers. */
  hasReaders = true;
  #version = 0;
  readonly #config = { ...defaultConfig(), msn: MSN, minInSync: 1 };

  static async start({ reads = {}, rate = 1, stragglers, ...shape }: Setup = {}): Promise<Trio> {
    const trio = new Trio();
    trio.#config.stragglers = stragglers ?? trio.#config.stragglers;
    await trio.#startMaster();
    for (const name of NAMES) {
      await trio.#startNode(
        name,
        reads[name] ?? (name === "C" ? "followers" : "leased"),
        name === "A" ? rate : 1,
      );
    }
    const { slots, clock } = trio.nodes.C;
    clock.every(100, () => trio.hasReaders && slots.replica.readLeases.want());
    trio.offer(shape);
    await trio.world.runMs(2000);
    assert(trio.serves("A"));
    return trio;
  }

  /** Gives the next ring to these nodes. */
  offer(shape: Shape, to: readonly Name[] = NAMES): Ring {
    const { owner = "A", epoch = 1, isr = NAMES, lineage, marks = {} } = shape;
    const member = (id: Name) => ({ ref: refOf(id), address: `${id}:1`, leaving: false, ...marks[id] });
    const version = ++this.#version;
    const entry: SlotEntry = {
      owner: refOf(owner),
      epoch,
      isr: isr.map(refOf),
      isrSeq: version,
      ...lineage && { lineage },
    };
    const ring = {
      ...ringOf(version, [{ ...member(owner), label: 0 }], () => undefined),
      slots: Array.from({ length: MSN }, () => entry),
      standbys: NAMES.filter((name) => name !== owner).map(member),
      writer: MASTER,
      copies: NAMES.length,
      promiseMs: PROMISE_MS,
      level: LEVEL,
    };
    for (const name of to) this.nodes[name].rings.offer(ring);
    return ring;
  }

  /** Why C may not read now; undefined if it may. */
  get whyNot() {
    const { slots, clock } = this.nodes.C;
    return slots.replica.readLeases.whyNot(SLOT, clock.monotonicMs(), clock.wallMs());
  }

  get holds(): boolean {
    return this.whyNot === undefined;
  }

  get nowMs(): number {
    return this.world.scheduler.nowMs;
  }

  serves(name: Name): boolean {
    return this.nodes[name].slots.view(SLOT).owner?.hasLease ?? false;
  }

  /** The readers in the node's table. */
  listedAt(name: Name): string[] {
    const { slots, clock } = this.nodes[name];
    return slots.ownership.readersOf(SLOT, clock.monotonicMs()).map(({ id }) => id);
  }

  /** Holds back all messages from and to the node. No stream breaks for two seconds. */
  isolate(name: Name): void {
    for (const other of NAMES) {
      this.world.network.cut(name, other);
      this.world.network.cut(other, name);
    }
  }

  /** Starts a write, and returns whether it has been acknowledged. */
  write(at: Name): () => boolean {
    let isDone = false;
    const request = { command: COMMANDS.put, key: "k", hash: SLOT, value: new Uint8Array(1) };
    const ids = { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false, ttlMs: 0 };
    this.nodes[at].slots.ownership.ownerAt(SLOT).write(
      { ...request, ...ids, condition: undefined },
      { done: () => isDone = true, failed: (error) => fail(error.message) },
    );
    return () => isDone;
  }

  /** Runs until `isDone`, which is asked after every event, and returns how long that took. */
  async msUntil(isDone: () => boolean, withinMs = 1500): Promise<number> {
    const startMs = this.nowMs;
    assert(await this.world.scheduler.runUntil(isDone, startMs + withinMs), `not within ${withinMs} ms`);
    return this.nowMs - startMs;
  }

  /** Runs for a while, and fails if `isSo` after any event. */
  async never(isSo: () => boolean, forMs = 1500): Promise<void> {
    assert(!await this.world.scheduler.runUntil(isSo, this.nowMs + forMs), `it was so: ${isSo}`);
  }

  async #startMaster(): Promise<void> {
    await this.world.transport(new SimProcess(this.world.scheduler, "m1")).listen(MASTER, (services) => {
      services.unary(methods.propose, ({ proposals }) => {
        for (const proposal of proposals) if (proposal.slot === SLOT) this.onProposal(proposal);
        return {
          ring: undefined,
          refused: proposals.map(({ slot }) => ({ slot, reason: RefusalReason.STALE })),
        };
      });
    });
  }

  async #startNode(name: Name, reads: Config["reads"], rate: number): Promise<void> {
    const { world } = this;
    const process = new SimProcess(world.scheduler, name);
    const settings = { rate, offsetMs: 0, wallAheadMs: 0, timerLateMsMax: 0 };
    const clock = new SimClock(process, new SeededRandom("clock"), settings);
    const random = new SeededRandom(name);
    const disk = new SimDisk(clock, random);
    const engine = await world.run(openOn(disk));
    const rings = new RingKeeper();
    const ports = { clock, random, disk, transport: world.transport(process), log: () => {} };
    const master = new MasterCalls(ports, rings, refOf(name), () => true);
    const config = { ...this.#config, reads };
    const slots = new NodeSlots(engine, refOf(name), master, config, ports, () => {});
    rings.onRing((ring) => slots.ownership.adopt(ring));
    await ports.transport.listen(`${name}:1`, (services) => {
      slots.bind(services);
      const pong = () => ({ role: "data", active: true, ringVersion: rings.version, node: refOf(name) });
      services.unary(routing.ping, pong);
    });
    this.nodes[name] = { slots, rings, clock };
  }
}
