/** One slot transfer in a simulated cluster, and the steps at which a fault can be injected. */

import { pathsBelow } from "../../../core/cluster/registry.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { NodeRef, Ring, SlotEntry } from "../../../core/ring/ring.ts";
import { ProposalKind, type ProposeRequest, type ReplicateBatch } from "../../../proto/gen/kv/v1/cluster.ts";
import { checkHistory } from "../history.ts";
import { Cluster } from "../cluster.ts";
import { drain } from "../drains.ts";
import type { Machine, Program } from "../machine.ts";
import { quietPlan } from "../plan.ts";
import { differences } from "../run.ts";
import type { Sent } from "../world/network.ts";
import { SeededRandom } from "../world/random.ts";

export type Kind = keyof typeof FIRST_STEPS;

export type Participant = "source" | "target" | "standby" | "active master" | "ZooKeeper";

/** A crash and restart, a pause as by SIGSTOP, or a full partition. */
export type Blow = "killed" | "stopped" | "cut off";

/** For each kind, with 13 slots: the number of data nodes, the source, the target, and a slot that moves. */
const CASTS = {
  // Label 6 joins label 0, and gets the slots 4 to 9.
  join: { dataNodes: 2, source: 0, target: 1, slot: 6 },
  leave: { dataNodes: 2, source: 1, target: 0, slot: 6 },
  // The labels 0, 6 and 9 have 6, 4 and 3 slots: one moves.
  rebalance: { dataNodes: 3, source: 0, target: 2, slot: 11 },
} as const;

const VALUE_BYTES = 100_000;
/** Large values: the snapshot of the slot has several parts. */
const LARGE_KEYS = 5;
const ROOT = "/kv";
const WITHIN_MS = 60_000;
const OPERATION_MS_MAX = 30_000;
const THINK_MS = 20;
const ASK_AGAIN_MS = 200;

/** A transfer in a small cluster under load, without random faults. */
export class Transfer {
  readonly cluster: Cluster;
  readonly source: Machine<DataNode>;
  readonly target: Machine<DataNode>;
  readonly slot: number;
  readonly sentMessages: SentMessages;
  /** The maximum latency of the load's operations. */
  longestMs = 0;
  readonly #keys: readonly string[];
  #loaded = true;
  /** Node IDs, which outlive the processes. */
  #sourceId: string | undefined;
  #targetId: string | undefined;

  constructor(readonly kind: Kind, seed: number) {
    const { dataNodes, source, target, slot } = CASTS[kind];
    this.cluster = new Cluster(
      quietPlan({ dataNodes, config: { copies: 1, transferBytesPerSecond: 5_000_000 } }),
      new SeededRandom(seed),
    );
    this.source = this.cluster.dataNodes[source]!;
    this.target = this.cluster.dataNodes[target]!;
    this.slot = slot;
    this.sentMessages = new SentMessages(slot, this.source.name, this.target.name);
    this.cluster.network.onMessage = (sent) => this.sentMessages.note(sent, this.targetId);
    const names = Array.from({ length: 200 }, (_, i) => `key${i}`);
    const inSlot = names.filter((key) => this.cluster.slotOf(key) === slot).slice(0, LARGE_KEYS + 1);
    const elsewhere = names.filter((key) => this.cluster.slotOf(key) !== slot).slice(0, 20);
    this.#keys = [...inSlot, ...elsewhere];
  }

  get ring(): Ring {
    return this.cluster.rings.ring!;
  }

  get entry(): SlotEntry {
    return this.ring.slots[this.slot]!;
  }

  get sourceId(): string | undefined {
    return this.#sourceId ??= idOf(this.source);
  }

  get targetId(): string | undefined {
    return this.#targetId ??= idOf(this.target);
  }

  readonly isRegistered = (who: "source" | "target"): boolean => {
    const { ensemble } = this.cluster;
    const id = who === "source" ? this.sourceId : this.targetId;
    const directory = pathsBelow(ROOT).dataNodes;
    const contents = (ensemble.truth.children(directory) ?? []).map((name) =>
      ensemble.truth.read(`${directory}/${name}`)
    );
    return id !== undefined && contents.some((found) => found?.data.includes(id));
  };

  /** The cluster as it is before the transfer, with a value for each key. */
  async prepare(): Promise<void> {
    const { masters, dataNodes, standbys, clients } = this.cluster;
    const [first, ...others] = masters;
    first!.start();
    await this.#until("the first master is active", () => first!.program?.active ?? false);
    for (const machine of [...others, ...clients]) machine.start();
    const there = this.kind === "join" ? dataNodes.filter((machine) => machine !== this.target) : dataNodes;
    for (const machine of there) await this.#startOne(machine);
    await this.#inPlace();
    // A previous owner follows for a while, and would get the values.
    await this.#until("the slot has one replica", () => this.entry.isr.length === 1);
    for (const [i, key] of this.#keys.entries()) {
      await this.#operate(key, "put", i < LARGE_KEYS ? VALUE_BYTES : 0);
    }
    if (this.kind === "leave") {
      // The target once owned the slot, and would catch up from the source's memory. A restart empties that.
      void this.source.program!.stop();
      await this.#until("the source has stopped", () => !this.source.alive);
      await this.#startOne(this.source);
    }
    // The standby has the second replica of each slot, so a data node must fetch the slots that it gains.
    // It starts first, since the target would otherwise be that replica for a moment.
    for (const machine of standbys) await this.#startOne(machine);
    await this.#inPlace();
    Object.assign(this.cluster.plan.config, { copies: 2 });
    await this.#until("the ring says so", () => this.ring.copies === 2);
    await this.#inPlace();
    void this.#load();
  }

  async #startOne(machine: Machine<Program>): Promise<void> {
    machine.start();
    await this.#until(`${machine.name} is ready`, () => machine.ready);
  }

  begin(): void {
    if (this.kind === "join") this.target.start();
    if (this.kind === "leave") {
      this.source.retired = true;
      drain(this.cluster, this.source.program!.self);
    }
    if (this.kind === "rebalance") void this.#askForEvenShares();
  }

  /** Retries, as an operator would, until a master accepts. */
  async #askForEvenShares(): Promise<void> {
    const { client, world } = this.#client;
    while (await client.admin.rebalance(false).catch(() => undefined) === undefined) {
      await world.clock.sleep(ASK_AGAIN_MS);
    }
  }

  reach({ name, reached }: Step): Promise<void> {
    return this.#until(`step "${name}"`, () => reached(this));
  }

  /** Injects the fault, and lets the participant return. For ZooKeeper, every kind of fault is an outage. */
  strike(participant: Participant, blow: Blow, backAfterMs: number): void {
    const { ensemble, scheduler } = this.cluster;
    if (participant === "ZooKeeper") {
      ensemble.outage(true);
      scheduler.after(backAfterMs, () => ensemble.outage(false));
      return;
    }
    const machine = this.#machineOf(participant);
    if (!machine?.alive) throw new Error(`${participant} does not run`);
    if (blow === "killed") {
      machine.kill("process");
      const { retired } = machine;
      scheduler.after(backAfterMs, () => {
        // A node that restarts during its drain must leave all the same.
        machine.retired = false;
        machine.start();
        machine.retired = retired;
      });
    } else if (blow === "stopped") {
      machine.pause();
      scheduler.after(backAfterMs, () => machine.resume());
    } else {
      this.#cutOff(machine.name, true);
      scheduler.after(backAfterMs, () => this.#cutOff(machine.name, false));
    }
  }

  #machineOf(participant: Exclude<Participant, "ZooKeeper">): Machine<Program> | undefined {
    const { masters, standbys } = this.cluster;
    return {
      "source": this.source,
      "target": this.target,
      "standby": standbys[0],
      "active master": masters.find(({ program }) => program?.active),
    }[participant];
  }

  #cutOff(name: string, on: boolean): void {
    const { network, ensemble, names } = this.cluster;
    ensemble.cut(name, on);
    for (const other of names) {
      if (other === name) continue;
      for (const [from, to] of [[name, other], [other, name]] as const) {
        if (on) network.cut(from, to);
        else network.heal(from, to);
      }
    }
  }

  /** Resolves when the cluster has settled; rejects with the violation. */
  async end(): Promise<void> {
    const { cluster } = this;
    await this.#inPlace();
    this.#loaded = false;
    for (const key of this.#keys) await this.#operate(key, "get");
    const { violations, gaveUp } = checkHistory(cluster.history, () => false, () => false);
    const problems = [...cluster.violations, ...violations, ...gaveUp];
    if (problems.length > 0) throw new Error(problems[0]);
  }

  #inPlace(): Promise<void> {
    return this.#until(
      "all is in its place",
      () => this.#lacks().length === 0,
      () => this.#lacks().join("; "),
    );
  }

  /** Lists what is not yet as it should be. */
  #lacks(): string[] {
    const { masters, nodes } = this.cluster;
    const listed = [...this.ring.nodes, ...this.ring.standbys].map(({ ref }) => ref.id);
    const isUp = (machine: Machine<DataNode>) => machine.ready && listed.includes(idOf(machine) ?? "");
    const wanted = nodes.filter((machine) => !machine.retired && machine.starts > 0);
    const missing: Machine<Program>[] = [
      ...masters.filter(({ ready }) => !ready),
      ...wanted.filter((machine) => !isUp(machine)),
    ];
    const stays = this.source.retired && (this.source.alive || listed.includes(this.sourceId!));
    return [
      ...missing.map(({ name }) => `${name} is not there`),
      ...(stays ? [`${this.source.name} has not left`] : []),
      ...differences(this.cluster),
    ];
  }

  get #client() {
    return this.cluster.clients[0]!.program!;
  }

  async #load(): Promise<void> {
    const client = this.#client;
    const keys = this.#keys.slice(LARGE_KEYS, LARGE_KEYS + 4);
    for (let i = 0; this.#loaded; i++) {
      const startMs = this.cluster.scheduler.nowMs;
      await this.#ask(keys[i % keys.length]!, i % 3 === 0 ? "get" : "put");
      this.longestMs = Math.max(this.longestMs, this.cluster.scheduler.nowMs - startMs);
      await client.world.clock.sleep(THINK_MS);
    }
  }

  async #ask(key: string, kind: "get" | "put", bytes = 0): Promise<void> {
    const request = kind === "get" ? { kind } : { kind, value: this.#client.value().padEnd(bytes, ".") };
    await this.#client.operate(key, request, OPERATION_MS_MAX);
  }

  async #operate(key: string, kind: "get" | "put", bytes = 0): Promise<void> {
    let answered = false;
    void this.#ask(key, kind, bytes).then(() => answered = true);
    await this.#until(`${kind} ${key} is answered`, () => answered);
  }

  async #until(what: string, done: () => boolean, why: () => string = () => ""): Promise<void> {
    const { scheduler, violations } = this.cluster;
    const untilMs = scheduler.nowMs + WITHIN_MS;
    await scheduler.runUntil(() => violations.length > 0 || done(), untilMs);
    if (violations.length > 0) throw new Error(violations[0]);
    if (!done()) throw new Error(`not within ${WITHIN_MS} ms: ${what}: ${why()}`);
  }
}

function idOf({ program }: Machine<DataNode>): string | undefined {
  return program?.replica(0) === undefined ? undefined : program.self.id;
}

/** A step of a transfer, and how to detect it. */
export interface Step {
  readonly name: string;
  readonly reached: (transfer: Transfer) => boolean;
}

/** All steps of a transfer, in their order. */
export function stepsOf(kind: Kind): readonly Step[] {
  return [...FIRST_STEPS[kind], ...FURTHER_STEPS];
}

/** The first steps of each kind of transfer. */
const FIRST_STEPS = {
  join: [
    { name: "registered", reached: ({ isRegistered }) => isRegistered("target") },
    {
      name: "label taken",
      reached: ({ ring, targetId }) => ring.nodes.some(({ ref }) => ref.id === targetId),
    },
  ],
  leave: [
    { name: "asked for", reached: ({ sentMessages }) => sentMessages.has("asked to drain") },
    {
      name: "let go by the master",
      reached: ({ ring, sourceId }) => ring.nodes.some(({ ref, leaving }) => ref.id === sourceId && leaving),
    },
  ],
  rebalance: [
    { name: "asked for", reached: ({ sentMessages }) => sentMessages.has("asked to rebalance") },
    { name: "assigned", reached: ({ ring }) => ring.assigned.length > 0 },
  ],
} satisfies Record<string, readonly Step[]>;

/** The further steps, the same for all. */
const FURTHER_STEPS: readonly Step[] = [
  { name: "following", reached: ({ sentMessages }) => sentMessages.has("follow") },
  { name: "snapshot running", reached: ({ sentMessages }) => sentMessages.has("snapshot") },
  { name: "caught up", reached: hasAll },
  { name: "proposed", reached: ({ sentMessages }) => sentMessages.has("add") },
  { name: "in sync", reached: ({ entry, targetId }) => isIn(entry, targetId) },
  { name: "hand-over asked", reached: ({ sentMessages }) => sentMessages.has("hand over") },
  { name: "ring written", reached: ({ entry, targetId }) => entry.owner?.id === targetId },
  {
    name: "new owner serving",
    reached: ({ target, slot }) => target.program?.replica(slot)?.owner?.canServe ?? false,
  },
  {
    name: "predecessor removed",
    reached: ({ entry, sourceId, targetId }) => entry.owner?.id === targetId && !isIn(entry, sourceId),
  },
];

function hasAll({ source, target, slot }: Transfer): boolean {
  const from = source.program?.replica(slot)?.log;
  const to = target.program?.replica(slot)?.log;
  return from !== undefined && to !== undefined && to.busy === undefined && to.durableLsn >= from.lastLsn;
}

function isIn({ isr }: SlotEntry, id: NodeRef["id"] | undefined): boolean {
  return isr.some((ref) => ref.id === id);
}

/** Tracks the messages about the moving slot, from its owner to the target or the master. */
class SentMessages {
  readonly #seen = new Set<string>();

  constructor(readonly slot: number, readonly source: string, readonly target: string) {}

  has(what: "asked to drain" | "asked to rebalance" | "follow" | "snapshot" | "add" | "hand over"): boolean {
    return this.#seen.has(what);
  }

  note({ from, to, path, reply, message }: Sent, targetId: string | undefined): void {
    if (reply) return;
    if (path.endsWith("/Drain")) this.#seen.add("asked to drain");
    if (path.endsWith("/Rebalance")) this.#seen.add("asked to rebalance");
    if (from !== this.source) return;
    if (path.endsWith("/Replicate") && to === this.target) this.#noteBatch(message as ReplicateBatch);
    if (path.endsWith("/Propose")) this.#noteProposals(message as ProposeRequest, targetId);
  }

  #noteBatch({ queries, part }: ReplicateBatch): void {
    if (queries.some(({ slot }) => slot === this.slot)) this.#seen.add("follow");
    // The second part: the first has arrived, or is about to.
    if (part?.slot === this.slot && part.begin === undefined) this.#seen.add("snapshot");
  }

  #noteProposals({ proposals }: ProposeRequest, targetId: string | undefined): void {
    for (const { slot, kind, node } of proposals) {
      if (slot !== this.slot || node?.id !== targetId) continue;
      if (kind === ProposalKind.ADD) this.#seen.add("add");
      if (kind === ProposalKind.HAND_OVER) this.#seen.add("hand over");
    }
  }
}
