/**
 * Real owners and transaction layers, one node per slot, with commits, messages and time under the test's control. So a test
 * can stage interleavings that random simulation reaches too seldom.
 */

import { Microseconds } from "../../../core/keyspace/microseconds.ts";
import { rowName } from "../../../core/keyspace/rows.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { uuidV7 } from "../../../core/platform/system.ts";
import { Uncommitted } from "../../../core/replication/pending.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { fnv1a32Binary, slotOf as slotOfHash } from "../../../core/ring/keys.ts";
import type { Engine } from "../../../core/storage/engine.ts";
import { RecentRecords } from "../../../core/storage/log/recent.ts";
import { bareRecord, RecordKind } from "../../../core/storage/log/record.ts";
import type { Batch, BatchReply, RunnableUnit } from "../../../core/txn/batch.ts";
import { CommitLatency } from "../../../core/txn/commit_latency.ts";
import { LargeQueue } from "../../../core/txn/staged/queue.ts";
import { SparedGarbage } from "../../../core/txn/staged/spared_garbage.ts";
import { Turns } from "../../../core/txn/execution/slices.ts";
import { Readers } from "../../../core/txn/peeks/readers.ts";
import { Ages } from "../../../core/txn/pins.ts";
import { SlotTransactions } from "../../../core/txn/slot_transactions.ts";
import type { SlotMessage } from "../../../proto/gen/kv/v1/txn.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { clocksOn, NO_LEASES } from "../replication/world.ts";
import { textOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { openOn } from "../storage/world.ts";

export const slotOf = (key: string) => slotOfHash(fnv1a32Binary(key), 13);

/** The first key with this prefix in the slot. */
export function keyIn(slot: number, prefix: string): string {
  for (let i = 0;; i++) if (slotOf(prefix + i) === slot) return prefix + i;
}

/** A batch that was handed in. `text` is its first command's result, once that is done. */
export interface Sent {
  reply?: BatchReply;
  error?: KvError;
  text?: string;
  /** How often progress was reported. */
  progress?: number;
}

const microtasks = async () => {
  for (let i = 0; i < 20; i++) await Promise.resolve();
};

export class Node {
  readonly clock = new TestClock();
  readonly clocks = clocksOn(this.clock);
  readonly latency = new CommitLatency(this.clock);
  readonly logged: string[] = [];
  engine!: Engine;
  owner!: SlotOwner;
  txn!: SlotTransactions;
  /** While false, nothing commits here. */
  commits = true;
  /** While true, messages to and from it are lost. */
  isCutOff = false;
  #exchanges = 0;

  constructor(private readonly bench: Bench, readonly slot: number) {}

  get self() {
    return { id: this.engine.nodeId, incarnation: 1 };
  }

  /** Starts the next epoch. Records that had not committed are lost. */
  async start(): Promise<void> {
    const { slot, clock, clocks } = this;
    const epoch = (this.owner?.epoch ?? 0) + 1;
    this.owner?.close("failover");
    this.txn?.failWaiters();
    const engine = this.engine ??= await openOn(new SimDisk(new TestClock(), seeded(slot)), {
      segmentBytes: 1 << 24,
    });
    await this.#synced();
    const { committedLsn, committedEpoch, lastLsn } = engine.slot(slot);
    if (lastLsn > committedLsn) {
      engine.append(bareRecord(RecordKind.Truncate, slot, committedEpoch, committedLsn));
    }
    const recent = new RecentRecords(1000);
    const limits = {
      clientsMax: 100,
      minInSync: 1,
      waitForCopiesMs: 0,
      uncommitted: new Uncommitted(1 << 26),
    };
    const hooks = { began: () => {}, committed: () => false, recent };
    this.owner = new SlotOwner(
      { self: this.self, engine, clock, clocks, leases: NO_LEASES, ...limits, ...hooks },
      slot,
      epoch,
    );
    this.owner.adopt({ owner: this.self, epoch, isr: [this.self], isrSeq: 1 }, []);
    this.commits = true;
    await this.commit();
    this.txn = new SlotTransactions(
      {
        sparedGarbage: new SparedGarbage(engine, () => {}),
        engine,
        clock,
        turns: new Turns(clock),
        random: seeded(epoch),
        log: (_level, message) => void this.logged.push(message),
        ownership: { ring: undefined, clocks, owners: new Map() },
        config: {
          msn: 13,
          hash: "fnv1a32" as const,
          keyBytesMax: 100,
          valueBytesMax: 2 << 20,
          pieceBytes: 256 << 10,
          largeRows: 16_384,
          reserveBytes: 0,
        },
        workers: { fuelMax: 0, take: () => undefined, close: () => {} },
        largeQueue: new LargeQueue(),
        indexes: {
          view: () => undefined,
          shortageFor: () => undefined,
          cursors: { countsFor: () => undefined },
        },
        ages: this.bench.ages,
        microseconds: new Microseconds(),
        expired: { fields: 0 },
        latency: this.latency,
        subscribers: () => ({ count: () => 0, publish: () => {}, wants: () => false, notify: () => {} }),
        nextExchange: () => ++this.#exchanges,
        send: (from, to, body) => void this.bench.inFlight.push({ from, to, body }),
        readers: new Readers({
          clock,
          latency: this.latency,
          ownership: { ring: undefined },
          send: () => {},
        }),
        isHome: () => false,
        awaitsExpiry: () => false,
        awaitsRecount: () => false,
        commitThrough: () => {},
      },
      this.owner,
      () => {},
    );
  }

  async commit(): Promise<void> {
    await this.#synced();
    if (this.commits) this.owner.advance();
  }

  #synced(): Promise<void> {
    return new Promise((resolve) => this.engine.whenSynced(resolve));
  }

  /** Hands in a transaction, which waits until it is done, or a batch of another kind. */
  send(command: RunnableUnit | undefined, more: Partial<Batch> = {}): Sent {
    const sent: Sent = {};
    const isRead = more.kind === "read" || more.kind === "reserve";
    const identity = isRead ? { ...this.bench.newId(), clientId: "", sequence: 0 } : this.bench.newId();
    const batch = {
      slot: this.slot,
      caller: MEMBER,
      identity,
      requestHash: 1,
      untilMs: Infinity,
      isAbandoned: () => false,
    };
    this.txn.run(
      { ...batch, kind: "transaction", units: command ? [command] : [], ...more },
      {
        done(reply) {
          const result = reply.results[0]?.result;
          Object.assign(sent, { reply, text: result?.$case === "done" ? textOf(result.done) : undefined });
        },
        failed: (error) => void (sent.error = error),
        progress: () => void (sent.progress = (sent.progress ?? 0) + 1),
      },
    );
    return sent;
  }

  /** The committed value, whoever holds the key. */
  stored(key: string): string | undefined {
    const entry = this.engine.read(this.slot, key);
    return entry && readBinary(entry.value);
  }

  admitsGet(key: string): boolean {
    return this.txn.admits(rowName(0, key), false, Infinity);
  }
}

export class Bench {
  readonly ages = new Ages();
  readonly nodes = new Map<number, Node>();
  inFlight: SlotMessage[] = [];
  /** Messages that it selects are kept in {@link delayed} instead of being delivered. */
  delays: (message: SlotMessage) => boolean = () => false;
  readonly delayed: SlotMessage[] = [];
  readonly #random = seeded(2);

  async node(slot: number): Promise<Node> {
    const node = new Node(this, slot);
    node.clock.wallAheadMs = Date.UTC(2030, 0);
    this.nodes.set(slot, node);
    await node.start();
    return node;
  }

  newId() {
    const clientId = readBinary(uuidV7(new TestClock(), this.#random, 1));
    return { clientId, sequence: 1, lowestUnfinished: 1, retry: false };
  }

  /** Delivers messages and commits records until nothing is left to do. No time passes. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 2;) {
      for (const node of this.nodes.values()) await node.commit();
      await microtasks();
      const messages = this.inFlight.splice(0);
      quiet = messages.length === 0 ? quiet + 1 : 0;
      for (const message of messages) {
        if (this.delays(message)) this.delayed.push(message);
        else if (!this.nodes.get(message.from)!.isCutOff) this.deliver(message);
      }
      await microtasks();
    }
  }

  deliver(message: SlotMessage): void {
    const node = this.nodes.get(message.to)!;
    if (!node.isCutOff) node.txn.receive(message);
  }

  async pass(ms: number): Promise<void> {
    await this.settle();
    for (; ms > 0; ms -= 10) {
      for (const node of this.nodes.values()) {
        node.clock.advance(10);
        node.txn.tick(node.clock.monotonicMs());
      }
      await this.settle();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.nodes.values()) await node.engine.close();
  }
}
