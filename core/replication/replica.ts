/** The follower side of replication. */

import { assert, known } from "../platform/assert.ts";
import type { Config } from "../platform/config.ts";
import { KvError, messageOf, OUT_OF_MEMORY } from "../platform/errors.ts";
import { MEMORY_SHARES } from "../platform/limits.ts";
import { OwnTime } from "../platform/own_time.ts";
import type { Cancel, Clock, Incoming, Log, Outgoing, World } from "../platform/ports.ts";
import { RESUME_MS } from "../platform/timing.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { IndexBuilds } from "./index_builds.ts";
import { digestOf } from "./comparison.ts";
import type { Ownership } from "./ownership.ts";
import { positionOf } from "./progress.ts";
import { Quarantine, type Surplus, surplusOf } from "./quarantine.ts";
import { ReadLeases, type ReadSession, StreamReads } from "./read_lease.ts";
import { checkMeant, type NodeRef, type Ring, sameRef, unfitnessOf } from "../ring/ring.ts";
import type { IncomingSnapshot } from "../storage/snapshot.ts";
import type { Engine } from "../storage/engine.ts";
import type { RecentRecords } from "../storage/log/recent.ts";
import { bareRecord, type LogRecord, RecordKind, recordsOf } from "../storage/log/record.ts";
import type {
  Heartbeat,
  HeartbeatReply,
  ReplicateBatch,
  ReplicateReply,
  SlotBegin,
  SlotDigest,
  SlotMismatch,
  SlotPosition,
  SlotRefusal,
  SnapshotBegin,
  SnapshotPart,
} from "../../proto/gen/kv/v1/cluster.ts";
import type { TransferStatus } from "../../proto/gen/kv/v1/kv.ts";
import { shareIfFull } from "../storage/memory_budget.ts";

const NO_MEMORY = `${OUT_OF_MEMORY}: delete keys, or give the follower more (memoryBytesMax)`;

interface ReplicaParts extends Pick<World, "clock" | "log" | "isAlone"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly ownership: Ownership;
  readonly recent: RecentRecords;
  readonly builds: IndexBuilds;
  readonly reads?: Config["reads"];
  /** Tells the master that an owner has gone silent. */
  readonly suspect: (owner: NodeRef) => void;
}

/** The owner that currently sends a slot's log. */
interface OwnerSession extends ReadSession {
  readonly stream: OwnerStream;
  readonly epoch: number;
  /** Whether this log is known to be a prefix of the owner's, so that records may be appended and committed. */
  begun: boolean;
  /** The snapshot that the owner is sending instead of the log, until its last part has arrived. */
  receiving?: Receiving | undefined;
  /** Cancels the timer that discards this owner's unfinished snapshot. It is set once the owner's stream has ended. */
  cancelExpiry?: Cancel;
}

interface Receiving {
  /** The ID by which the snapshot can be resumed. See `SnapshotBegin.id`. */
  readonly id: number;
  readonly snapshot: IncomingSnapshot;
}

/**
 * The follower side of a node. For each slot it listens to one owner: that of the highest known epoch, on its
 * latest stream.
 */
export class Replica {
  readonly watch: OwnerWatch;
  readonly transfers: CatchingUp;
  readonly readLeases: ReadLeases;
  readonly #sessions = new Map<number, OwnerSession>();
  /**
   * The slots whose replicas this node has asked the owner for permission to delete, and which no owner has begun to
   * replicate to it since.
   */
  readonly #offered = new Set<number>();
  /** The installations of snapshots in progress, by slot. Each resolves to the reason of its failure, if any. */
  readonly #installs = new Map<number, Promise<string | undefined>>();
  readonly #quarantine: Quarantine;
  /** Whether this node is about to stop. Owners are then told to remove it from their in-sync sets. */
  isStopping = false;
  /** Whether the newest ring marks this node as unfit because its memory is full. */
  #isAsideForMemory = false;

  constructor(private readonly parts: ReplicaParts) {
    const { self, engine, clock, log, ownership, suspect } = parts;
    this.watch = new OwnerWatch(clock, self, ownership, suspect, parts.isAlone);
    this.transfers = new CatchingUp(clock, log);
    this.readLeases = new ReadLeases(parts, this.#sessions);
    this.#quarantine = new Quarantine(engine, ownership.clocks, log);
    engine.onRejected((slot, _, error) => this.#refuse(slot, error.message));
    engine.onDamage((slot, { reason }) => this.#refuse(slot, `the replica is corrupt: ${reason}`));
    ownership.onRing((ring) => {
      this.#isAsideForMemory = unfitnessOf(ring, self) === "full-memory";
      this.#endFormer(ring);
    });
  }

  /** The follower's end of a new stream. */
  open(replies: Outgoing<ReplicateReply>): Incoming<ReplicateBatch> {
    return new OwnerStream(this, this.parts, replies);
  }

  stop(): void {
    this.watch.stop();
    for (const { cancelExpiry } of this.#sessions.values()) cancelExpiry?.();
  }

  /**
   * Tells the owner where the slot's log ends, once all of it is durable. From then on, messages about the slot are
   * accepted only from this stream.
   */
  query(stream: OwnerStream, slot: number, epoch: number, answer: (position: SlotPosition) => void): void {
    const { engine } = this.parts;
    const present = this.#sessions.get(slot);
    // The network may delay a query until its stream has been replaced.
    if (present?.epoch === epoch && present.stream.openedMs > stream.openedMs) return;
    const receiving = present?.epoch === epoch ? present.receiving : undefined;
    present?.cancelExpiry?.();
    if (receiving === undefined) this.#end(slot);
    this.#offered.delete(slot);
    const session: OwnerSession = { stream, epoch, begun: false, receiving };
    this.#sessions.set(slot, session);
    // Refusals throughout a long installation would make the owner send another snapshot.
    if (this.#installs.has(slot)) return void this.#answerInstalled(session, slot, answer);
    const { busy } = engine.slot(slot);
    if (busy !== undefined) return this.#refuse(slot, busy);
    engine.whenSynced(() => {
      if (this.#sessions.get(slot) !== session) return;
      const partial = receiving && { id: receiving.id, parts: receiving.snapshot.partCount };
      answer({ ...positionOf(engine.slot(slot), epoch), partial });
    });
  }

  /** Truncates the slot's log where it forks from the owner's. */
  begin(stream: OwnerStream, { slot, epoch, prevEpoch, prevLsn }: SlotBegin): void {
    const session = this.#session(stream, slot, epoch);
    if (session === undefined) return stream.refuse(slot, "the slot was not asked for");
    const reason = this.#cut(slot, prevEpoch, prevLsn);
    if (reason !== undefined) return this.#refuse(slot, reason);
    discardSnapshot(session);
    session.begun = true;
  }

  /** Stores a part of a snapshot. Once the snapshot is installed, reports where the log ends. */
  receive(stream: OwnerStream, part: SnapshotPart, answer: (position: SlotPosition) => void): void {
    const { slot, epoch, begin, records, end } = part;
    const session = this.#session(stream, slot, epoch);
    if (session === undefined) return stream.refuse(slot, "the slot was not asked for");
    const reason = begin === undefined ? undefined : this.#whyNoSnapshot(slot, begin);
    if (reason !== undefined) return this.#refuse(slot, reason);
    if (begin !== undefined) {
      discardSnapshot(session);
      session.receiving = { id: begin.id, snapshot: this.parts.engine.incomingSnapshot(slot, begin.since) };
    }
    const snapshot = session.receiving?.snapshot;
    if (snapshot === undefined) return this.#refuse(slot, "the snapshot has not begun");
    try {
      snapshot.add(records);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      if (error.code === "disk-full") this.#freeSpace(slot, snapshot);
      return this.#refuse(slot, error.message);
    }
    if (end === undefined) return;
    session.receiving = undefined;
    const installed = snapshot.install(end).then(() => undefined, messageOf);
    this.#installs.set(slot, installed.finally(() => this.#installs.delete(slot)));
    void this.#answerInstalled(session, slot, answer);
  }

  /** Deletes the current replica to make room for a snapshot, if the snapshot needs nothing of it. */
  #freeSpace(slot: number, { since }: IncomingSnapshot): void {
    const { engine, log } = this.parts;
    if (since > 0 || engine.slot(slot).rows === 0) return;
    engine.drop(slot).catch((error) =>
      log("debug", "a replica is not deleted yet", { slot, error: messageOf(error) })
    );
  }

  async #answerInstalled(
    session: OwnerSession,
    slot: number,
    answer: (position: SlotPosition) => void,
  ): Promise<void> {
    const reason = await this.#installs.get(slot);
    if (this.#sessions.get(slot) !== session) return;
    if (reason !== undefined) return this.#refuse(slot, reason);
    answer(positionOf(this.parts.engine.slot(slot), session.epoch));
  }

  /** Appends a record, or refuses the slot: silence would count as an acknowledgement. */
  append(stream: OwnerStream, record: LogRecord): void {
    const { slot } = record;
    const { ownership } = this.parts;
    const session = this.#sessions.get(slot);
    if (session?.stream !== stream || !session.begun) return stream.refuse(slot, "the slot has not begun");
    if (session.epoch !== ownership.highest(slot)) return this.#refuse(slot, "a later owner is known");
    if (record.epoch > session.epoch) {
      return this.#refuse(slot, "the record is of a later epoch than its sender");
    }
    if (this.#isAsideForMemory && !this.#hasMemoryFor(slot)) return this.#refuse(slot, NO_MEMORY);
    const reason = this.#tryAppend(record);
    if (reason !== undefined) return this.#refuse(slot, reason);
  }

  /**
   * Whether this node has the memory to take more of the slot's log. An in-sync follower always takes it, because the
   * owner refuses writes when that follower is full. Any other must protect itself, or its key index would grow until
   * the process dies.
   */
  #hasMemoryFor(slot: number): boolean {
    const { self, engine, ownership: { ring } } = this.parts;
    const isInSync = ring?.slots[slot]?.isr.some((ref) => sameRef(ref, self)) ?? false;
    return isInSync || engine.memory.share < MEMORY_SHARES.snapshot;
  }

  /** Applies the records through `lsn`, which the owner has committed, as far as they are durable here. */
  committed(stream: OwnerStream, slot: number, epoch: number, lsn: number): void {
    const { engine, ownership } = this.parts;
    if (!this.#session(stream, slot, epoch)?.begun) return;
    const { durableLsn, committedLsn, damage } = engine.slot(slot);
    const throughLsn = Math.min(lsn, durableLsn);
    // Whatever was acknowledged without this process is committed by now, and the epoch shows whose log this is.
    if (lsn <= durableLsn && engine.epochAt(slot, lsn) === epoch) ownership.confirmed(slot);
    if (throughLsn <= committedLsn || damage !== undefined) return;
    // This node may become the owner, and then watches resume from these records.
    this.parts.recent.add(slot, engine.commit(slot, throughLsn));
  }

  /**
   * Applies the records through this position. A message outside the owner's stream has said that they are committed.
   */
  commitThrough(slot: number, epoch: number, lsn: number): void {
    const { engine, recent } = this.parts;
    const { durableLsn, committedLsn, damage } = engine.slot(slot);
    if (!this.#sessions.get(slot)?.begun || this.parts.ownership.owners.has(slot) || damage !== undefined) {
      return;
    }
    if (lsn <= committedLsn || lsn > durableLsn || engine.slot(slot).busy !== undefined) return;
    if (engine.epochAt(slot, lsn) === epoch) recent.add(slot, engine.commit(slot, lsn));
  }

  /** The replica's digest; undefined while it cannot be compared. */
  digest(stream: OwnerStream, slot: number, epoch: number): SlotDigest | undefined {
    return this.#session(stream, slot, epoch)?.begun ? digestOf(this.parts.engine, slot) : undefined;
  }

  /** Marks the replica as corrupt, because the owner has found that it differs from the others. */
  mismatched(stream: OwnerStream, { slot, epoch, reason }: SlotMismatch): void {
    if (this.#session(stream, slot, epoch) !== undefined) this.parts.engine.distrust(slot, reason);
  }

  /** Reports where an orphaned replica's log ends, so that the owner can say whether it may be deleted. */
  offer(slot: number, epoch: number): SlotPosition {
    this.#offered.add(slot);
    return positionOf(this.parts.engine.slot(slot), epoch);
  }

  /**
   * Deletes the replica that was offered to the owner of this epoch. Returns undefined, and keeps it, if an owner
   * has asked for it since or a later owner is known. Records still in flight to it are refused.
   */
  deleteOffered(slot: number, epoch: number): Promise<void> | undefined {
    if (!this.#offered.delete(slot) || this.parts.ownership.highest(slot) > epoch) return undefined;
    assert(!this.parts.ownership.owners.has(slot), "an owner never deletes its replica");
    this.#end(slot);
    return this.parts.engine.drop(slot);
  }

  /**
   * Stops following the slots of an owner's stream that has ended. Unfinished snapshots are kept for a while, since the
   * next stream may resume them.
   */
  ended(stream: OwnerStream): void {
    for (const [slot, session] of this.#sessions) {
      if (session.stream !== stream) continue;
      const end = () => this.#sessions.get(slot) === session && this.#end(slot);
      if (session.receiving === undefined) end();
      else session.cancelExpiry ??= this.parts.clock.after(RESUME_MS, end);
    }
  }

  /** Stops following the owners that the ring has replaced, because their unfinished snapshots take disk space. */
  #endFormer({ slots }: Ring): void {
    for (const [slot, { epoch }] of this.#sessions) if (epoch < slots[slot]!.epoch) this.#end(slot);
  }

  #end(slot: number): void {
    const session = this.#sessions.get(slot);
    if (session === undefined) return;
    session.cancelExpiry?.();
    discardSnapshot(session);
    this.#sessions.delete(slot);
  }

  #session(stream: OwnerStream, slot: number, epoch: number): OwnerSession | undefined {
    const session = this.#sessions.get(slot);
    const isKnown = session?.stream === stream && session.epoch === epoch;
    return isKnown && epoch === this.parts.ownership.highest(slot) ? session : undefined;
  }

  #refuse(slot: number, reason: string): void {
    const session = this.#sessions.get(slot);
    if (session === undefined) return;
    this.#end(slot);
    session.stream.refuse(slot, reason);
  }

  /** Truncates the log after `prevLsn`. Returns the reason if it cannot continue from there. */
  #cut(slot: number, prevEpoch: number, prevLsn: number): string | undefined {
    const { engine } = this.parts;
    const { committedLsn, lastLsn } = engine.slot(slot);
    if (engine.epochAt(slot, prevLsn) !== prevEpoch) {
      return `its log (${committedLsn}..${lastLsn}) has no record of epoch ${prevEpoch} at lsn ${prevLsn}`;
    }
    if (prevLsn === lastLsn) return undefined;
    return this.#tryAppend(bareRecord(RecordKind.Truncate, slot, prevEpoch, prevLsn));
  }

  /**
   * Returns why a snapshot may not replace the replica now, or undefined if it may. An in-sync replica is never
   * replaced, so this node must know a ring as new as the owner's, and that ring must not list it as in sync.
   */
  #whyNoSnapshot(slot: number, { ringVersion, alone, history }: SnapshotBegin): string | undefined {
    const { self, engine, ownership: { ring } } = this.parts;
    if (ring === undefined || ring.version < ringVersion) return `it does not know ring ${ringVersion} yet`;
    const { isr, lineage = 0 } = ring.slots[slot]!;
    if (isr.some((ref) => sameRef(ref, self))) return "the ring lists its replica as in sync";
    const surplus = surplusOf(engine.slot(slot), { lineage, alone }, history);
    if (surplus === undefined || !this.#quarantine.keep(slot, surplus)) return undefined;
    return "its replica may have writes that the owner lacks, and is quarantined first";
  }

  /** Quarantines the replica that was offered for deletion, unless an owner has asked for it since. */
  quarantineOffered(slot: number, surplus: Surplus): void {
    if (this.#offered.has(slot)) this.#quarantine.keep(slot, surplus);
  }

  #tryAppend(record: LogRecord): string | undefined {
    try {
      this.parts.engine.append(record, true);
      return undefined;
    } catch (error) {
      if (error instanceof KvError || error instanceof RangeError) return error.message;
      throw error;
    }
  }
}

function discardSnapshot(session: OwnerSession): void {
  session.receiving?.snapshot.discard();
  session.receiving = undefined;
}

/** Tells the slot's new owner that this process no longer serves it, and who may still read under its leases. */
function release(reply: HeartbeatReply, slot: number, readers: readonly NodeRef[]): void {
  reply.releasedSlots.push(slot);
  for (const reader of readers) {
    reply.releasedReaders ??= { nodes: [], slots: [] };
    reply.releasedReaders.nodes.push(reader);
    reply.releasedReaders.slots.push(slot);
  }
}

/** The follower's end of a stream from one process that owns slots. */
class OwnerStream implements Incoming<ReplicateBatch> {
  /** When the stream was opened, by the monotonic clock of the owner's process. */
  openedMs = 0;
  readonly reads = new StreamReads();
  #from: NodeRef | undefined;
  #refusals: SlotRefusal[] = [];
  #positions: SlotPosition[] = [];
  /** The last fsynced batch, if that has not been acknowledged yet; 0: none. */
  #synced = 0;
  #flushing = false;
  #closed = false;

  constructor(
    private readonly replica: Replica,
    private readonly parts: ReplicaParts,
    private readonly replies: Outgoing<ReplicateReply>,
  ) {}

  message(batch: ReplicateBatch): void {
    const { replica, parts: { ownership } } = this;
    if (batch.from !== undefined) {
      checkMeant(batch.to, this.parts.self);
      this.#from = batch.from;
      this.openedMs = batch.openedMs;
    }
    if (this.#from === undefined) {
      throw new KvError("invalid", "a replication stream must begin with its sender");
    }
    if (ownership.ring === undefined) throw new KvError("unavailable", "this node has not seen a ring yet");
    replica.watch.heard(this.#from, batch.isBusy);
    if (batch.heartbeat?.isBrief) this.#confirm(this.#from, batch.heartbeat);
    else if (batch.heartbeat !== undefined) this.#heartbeat(this.#from, batch.heartbeat);
    for (const { slot, epoch } of batch.queries) this.#query(this.#from, slot, epoch);
    for (const begin of batch.begins) replica.begin(this, begin);
    if (batch.part !== undefined) replica.receive(this, batch.part, (position) => this.#report(position));
    if (batch.mismatch !== undefined) replica.mismatched(this, batch.mismatch);
    if (batch.number > 0) this.#records(batch);
  }

  /**
   * Tells the owner that this node does not take the slot's records. Those sent since the owner last asked where the
   * log ends do not count as acknowledged.
   */
  refuse(slot: number, reason: string): void {
    if (this.#refusals.some((refusal) => refusal.slot === slot)) return;
    this.#refusals.push({ slot, epoch: this.parts.ownership.highest(slot), reason });
    this.#flushSoon();
  }

  ended(): void {
    this.replica.ended(this);
    this.#from = undefined;
    this.replies.end();
  }

  closed(): void {
    this.#closed = true;
    this.replica.ended(this);
    if (this.#from === undefined) return;
    this.replica.transfers.lost(this.#from.id);
    this.replica.watch.broken(this.#from);
  }

  /** Answers a brief heartbeat at once, ahead of the records of its message. */
  #confirm(from: NodeRef, { number, slots, epochs }: Heartbeat): void {
    const reply = this.#replyTo(number);
    for (let i = 0; i < slots.length; i++) this.#accepts(from, slots[i]!, epochs[i]!, reply);
    this.#flush(reply);
  }

  #replyTo(number: number): HeartbeatReply {
    const stopping = this.replica.isStopping;
    return { number, refusedSlots: [], refusedEpochs: [], releasedSlots: [], digest: undefined, stopping };
  }

  /** Whether the sender is the slot's latest owner that this node knows of. If not, the reply says so. */
  #accepts(from: NodeRef, slot: number, epoch: number, reply: HeartbeatReply): boolean {
    const { ownership } = this.parts;
    if (!ownership.isRival(from, slot, epoch) && ownership.heard(slot, epoch)) return true;
    reply.refusedSlots.push(slot);
    reply.refusedEpochs.push(ownership.highest(slot));
    return false;
  }

  #heartbeat(from: NodeRef, heartbeat: Heartbeat): void {
    const { replica, parts: { engine, ownership } } = this;
    const { number, slots, epochs, committedLsns, comparedSlot, transfer } = heartbeat;
    replica.transfers.heard(from.id, transfer);
    this.parts.builds.heardOwner(slots, heartbeat.isStartingIndexes === true);
    const unready = this.parts.builds.unreadyAmong(slots);
    const reply: HeartbeatReply = {
      ...this.#replyTo(number),
      diskShortage: engine.space.spareBytes < 0 ? engine.shortage : undefined,
      unbuilt: unready.length === 0 ? undefined : { slots: unready },
      memoryShare: shareIfFull(engine.memory.share),
      wallMs: this.parts.clock.wallMs(),
    };
    const nowMs = this.parts.clock.monotonicMs();
    for (const [i, slot] of slots.entries()) {
      const epoch = epochs[i]!;
      if (!this.#accepts(from, slot, epoch, reply)) continue;
      ownership.grantLease(slot, nowMs);
      ownership.clocks.heard(heartbeat, i);
      if (ownership.wasEntitledBefore(slot, epoch)) release(reply, slot, ownership.readersOf(slot, nowMs));
      replica.committed(this, slot, epoch, committedLsns[i]!);
      if (slot === comparedSlot) reply.digest = replica.digest(this, slot, epoch);
    }
    reply.readRequest = replica.readLeases.heard(this.reads, heartbeat, replica.isStopping);
    this.#flush(reply);
  }

  #query(from: NodeRef, slot: number, epoch: number): void {
    const { ownership } = this.parts;
    if (ownership.isRival(from, slot, epoch)) return this.refuse(slot, "another node owns it in that epoch");
    if (!ownership.heard(slot, epoch)) return this.refuse(slot, "a later owner is known");
    this.replica.query(this, slot, epoch, (position) => this.#report(position));
  }

  #report(position: SlotPosition): void {
    this.#positions.push(position);
    this.#flushSoon();
  }

  #records({ number, records, committedSlots, committedLsns }: ReplicateBatch): void {
    const { replica, parts: { engine, ownership } } = this;
    for (const record of recordsOf(records)) replica.append(this, record);
    const epochs = committedSlots.map((slot) => ownership.highest(slot));
    engine.whenSynced(() => {
      this.#synced = number;
      this.#flushSoon();
      // After the acknowledgement: writes wait for that, and nothing waits for this.
      inMicrotask(() =>
        committedSlots.forEach((slot, i) => replica.committed(this, slot, epochs[i]!, committedLsns[i]!))
      );
    });
  }

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    inMicrotask(() => this.#flush(undefined));
  }

  #flush(heartbeat: HeartbeatReply | undefined): void {
    this.#flushing = false;
    const positions = this.#positions;
    const refusals = this.#refusals;
    const synced = this.#synced;
    const isEmpty = heartbeat === undefined && synced === 0 && positions.length + refusals.length === 0;
    if (this.#closed || isEmpty) return;
    this.#positions = [];
    this.#refusals = [];
    this.#synced = 0;
    this.replies.send({ heartbeat, positions, synced, refusals });
  }
}

/** The last sign of life from an owner. Its times are measured by {@link OwnTime}. */
interface Heard {
  /** When the owner last sent a keepalive. */
  readonly busyMs: number;
  readonly ref: NodeRef;
  readonly atMs: number;
  /** Whether the owner's stream has broken since it was last heard. */
  broken: boolean;
  reportedMs: number;
}

const REPORT_AGAIN_MS = 200;
/** An owner counts as busy for this long after a keepalive. */
const BUSY_MS = 1500;

/**
 * Reports a silent owner to the master: the first sign of a dead or partitioned node. Only in-sync followers
 * report, because owners may close their streams to others.
 */
export class OwnerWatch {
  readonly #heard = new Map<string, Heard>();
  readonly time: OwnTime;
  #cancel: Cancel | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly self: NodeRef,
    private readonly ownership: { readonly ring: Ring | undefined },
    private readonly suspect: (owner: NodeRef) => void,
    isAlone = false,
  ) {
    this.time = new OwnTime(clock, isAlone);
  }

  heard(ref: NodeRef, isBusy = false): void {
    const before = this.#heard.get(ref.id);
    const reportedMs = before !== undefined && sameRef(before.ref, ref) ? before.reportedMs : -Infinity;
    const atMs = this.time.nowMs();
    const busyMs = isBusy ? atMs : before?.busyMs ?? -Infinity;
    this.#heard.set(ref.id, { ref, atMs, busyMs, broken: false, reportedMs });
    const { promiseMs } = known(this.ownership.ring, "the ring");
    this.#cancel ??= this.clock.every(promiseMs / 4, () => this.#scan());
  }

  /** Whether the owner has lately sent a keepalive, which explains why it answers no ping. */
  isBusy({ id }: NodeRef): boolean {
    return this.time.nowMs() - (this.#heard.get(id)?.busyMs ?? -Infinity) < BUSY_MS;
  }

  broken(ref: NodeRef): void {
    const heard = this.#heard.get(ref.id);
    if (heard === undefined || !sameRef(heard.ref, ref)) return;
    heard.broken = true;
    this.#scan();
  }

  stop(): void {
    this.time.stop();
    this.#cancel?.();
    this.#heard.clear();
  }

  #scan(): void {
    const ring = known(this.ownership.ring, "the ring");
    const nowMs = this.time.nowMs();
    for (const [id, heard] of this.#heard) {
      if (!isFollowedBy(ring, id, this.self)) this.#heard.delete(id);
      else if (!heard.broken && nowMs - heard.atMs < ring.promiseMs) continue;
      else if (nowMs - heard.reportedMs >= REPORT_AGAIN_MS) {
        heard.reportedMs = nowMs;
        this.suspect(heard.ref);
      }
    }
  }
}

/** Whether the node is in sync for any slot of this owner. */
function isFollowedBy({ slots }: Ring, ownerId: string, self: NodeRef): boolean {
  return slots.some(({ owner, isr }) => owner?.id === ownerId && isr.some(({ id }) => id === self.id));
}

const REPORT_MS = 2000;

/** Logs the progress of snapshots that this node receives, if they take a while. */
export class CatchingUp {
  /** The last progress report of each owner that sends snapshots, by its ID. */
  readonly #transfers = new Map<string, TransferStatus>();
  /** The bytes that were sent by owners whose transfers have ended. */
  #bytesBefore = 0;
  /** When the first of the transfers was reported; undefined: all have finished. */
  #sinceMs: number | undefined;
  #reportedMs = 0;

  constructor(private readonly clock: Clock, private readonly log: Log) {}

  /** Records an owner's progress report. `transfer` is undefined if the owner sends no snapshot to this node. */
  heard(ownerId: string, transfer: TransferStatus | undefined): void {
    const nowMs = this.clock.monotonicMs();
    if (transfer !== undefined) {
      this.#sinceMs ??= this.#reportedMs = nowMs;
      this.#transfers.set(ownerId, transfer);
      if (nowMs - this.#reportedMs >= REPORT_MS) this.#report(nowMs);
      return;
    }
    this.#bytesBefore += this.#transfers.get(ownerId)?.bytesSent ?? 0;
    if (!this.#transfers.delete(ownerId) || this.#transfers.size > 0) return;
    const tookMs = nowMs - known(this.#sinceMs, "when the first transfer began");
    const fields = { bytes: this.#bytesBefore, seconds: secondsOf(tookMs) };
    if (tookMs >= REPORT_MS) this.log("info", "caught up; streaming the log now", fields);
    this.#bytesBefore = 0;
    this.#sinceMs = undefined;
  }

  /** Ends the transfer of an owner whose stream has broken. */
  lost(ownerId: string): void {
    this.#bytesBefore += this.#transfers.get(ownerId)?.bytesSent ?? 0;
    this.#transfers.delete(ownerId);
  }

  #report(nowMs: number): void {
    this.#reportedMs = nowMs;
    const transfers = [...this.#transfers.values()];
    const sum = (field: keyof TransferStatus) =>
      transfers.reduce((total, transfer) => total + transfer[field], 0);
    const bytesLeft = sum("bytesLeft");
    const bytesPerSecond = sum("bytesPerSecond");
    const toGo = bytesPerSecond > 0 ? { secondsToGo: secondsOf(1000 * bytesLeft / bytesPerSecond) } : {};
    const fields = {
      slotsLeft: sum("slots"),
      bytes: this.#bytesBefore + sum("bytesSent"),
      bytesLeft,
      ...toGo,
    };
    this.log("info", "catching up", fields);
  }
}

function secondsOf(ms: number): number {
  return Math.round(ms / 100) / 10;
}
