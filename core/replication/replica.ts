import { assert, known } from "../platform/assert.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { OwnTime } from "../platform/own_time.ts";
import type { Cancel, Clock, Incoming, Log, Outgoing, World } from "../platform/ports.ts";
import { digestOf } from "./comparison.ts";
import type { Ownership } from "./ownership.ts";
import { positionOf } from "./progress.ts";
import { checkMeant, isAheadOf, type NodeRef, type Ring, sameRef, type SlotEntry } from "../ring/ring.ts";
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
  SnapshotEnd,
  SnapshotPart,
} from "../../proto/gen/kv/v1/cluster.ts";
import type { TransferStatus } from "../../proto/gen/kv/v1/kv.ts";

interface ReplicaParts extends Pick<World, "clock" | "log"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly ownership: Ownership;
  readonly recent: RecentRecords;
  /** Tells the master that an owner has gone silent. */
  readonly suspect: (owner: NodeRef) => void;
}

/** The owner that sends a slot's log at present. */
interface OwnerSession {
  readonly stream: OwnerStream;
  readonly epoch: number;
  /** The log is the owner's as far as it goes: records may follow, and it may be committed. */
  begun: boolean;
  /** The owner sends a snapshot instead of the log. */
  snapshot?: IncomingSnapshot;
}

/**
 * The follower: copies slots for the nodes that own them. It listens to one owner per slot, which is the one of the
 * highest epoch known, on its latest stream.
 */
export class Replica {
  readonly watch: OwnerWatch;
  readonly transfers: CatchingUp;
  readonly #sessions = new Map<number, OwnerSession>();
  /** Slots whose copies were offered for deletion, and which no owner has asked for since. */
  readonly #offered = new Set<number>();
  readonly #toSetAside = new Set<number>();
  #settingAside = Promise.resolve();
  /** Owners are told to do without this node. */
  isStopping = false;

  constructor(private readonly parts: ReplicaParts) {
    const { self, engine, clock, log, ownership, suspect } = parts;
    this.watch = new OwnerWatch(clock, self, ownership, suspect);
    this.transfers = new CatchingUp(clock, log);
    engine.onRejected((slot, _, error) => this.#refuse(slot, error.message));
    engine.onDamage((slot, { reason }) => this.#refuse(slot, `the copy is damaged: ${reason}`));
    ownership.onRing((ring) => this.#endFormer(ring));
  }

  /** The follower's end of a new stream. */
  open(replies: Outgoing<ReplicateReply>): Incoming<ReplicateBatch> {
    return new OwnerStream(this, this.parts, replies);
  }

  stop(): void {
    this.watch.stop();
  }

  /** Answers where the slot's log ends, once all of that is on stable storage. The stream is listened to from then on. */
  query(stream: OwnerStream, slot: number, epoch: number, answer: (position: SlotPosition) => void): void {
    const { engine } = this.parts;
    const present = this.#sessions.get(slot);
    // The network may hold back a question until its stream has been replaced.
    if (present?.epoch === epoch && present.stream.openedMs > stream.openedMs) return;
    this.#end(slot);
    this.#offered.delete(slot);
    const { busy } = engine.slot(slot);
    if (busy !== undefined) return stream.refuse(slot, busy);
    const session: OwnerSession = { stream, epoch, begun: false };
    this.#sessions.set(slot, session);
    engine.whenSynced(() => {
      if (this.#sessions.get(slot) === session) answer(positionOf(engine.slot(slot), epoch));
    });
  }

  /** Cuts the slot's log where the owner's parts from it. */
  begin(stream: OwnerStream, { slot, epoch, prevEpoch, prevLsn }: SlotBegin): void {
    const session = this.#session(stream, slot, epoch);
    if (session === undefined) return stream.refuse(slot, "the slot was not asked for");
    const reason = this.#cut(slot, prevEpoch, prevLsn);
    if (reason !== undefined) return this.#refuse(slot, reason);
    session.begun = true;
  }

  /** Keeps a part of a snapshot. When that has taken the place of the copy, answers where the log ends. */
  receive(stream: OwnerStream, part: SnapshotPart, answer: (position: SlotPosition) => void): void {
    const { slot, epoch, begin, records, end } = part;
    const session = this.#session(stream, slot, epoch);
    if (session === undefined) return stream.refuse(slot, "the slot was not asked for");
    const reason = begin === undefined ? undefined : this.#whyNoSnapshot(slot, begin);
    if (reason !== undefined) return this.#refuse(slot, reason);
    if (begin !== undefined) session.snapshot = this.parts.engine.incomingSnapshot(slot, begin.since);
    if (session.snapshot === undefined) return this.#refuse(slot, "the snapshot has not begun");
    try {
      session.snapshot.add(records);
    } catch (error) {
      if (!(error instanceof KvError)) throw error;
      if (error.code === "disk-full") this.#makeRoom(slot, session.snapshot);
      return this.#refuse(slot, error.message);
    }
    if (end !== undefined) void this.#install(session, session.snapshot, slot, end, answer);
  }

  /** The disk has no room for both: the present copy is deleted if nothing of it is needed. */
  #makeRoom(slot: number, { since }: IncomingSnapshot): void {
    const { engine, log } = this.parts;
    if (since > 0 || engine.slot(slot).rows === 0) return;
    engine.drop(slot).catch((error) =>
      log("debug", "a copy is not deleted yet", { slot, error: messageOf(error) })
    );
  }

  async #install(
    session: OwnerSession,
    snapshot: IncomingSnapshot,
    slot: number,
    end: SnapshotEnd,
    answer: (position: SlotPosition) => void,
  ): Promise<void> {
    const reason = await snapshot.install(end).then(() => undefined, messageOf);
    if (this.#sessions.get(slot) !== session) return;
    if (reason !== undefined) return this.#refuse(slot, reason);
    answer(positionOf(this.parts.engine.slot(slot), session.epoch));
  }

  /** Appends a record to the slot's log, or refuses the slot: silence would be taken for a yes. */
  append(stream: OwnerStream, record: LogRecord): void {
    const { slot } = record;
    const { ownership } = this.parts;
    const session = this.#sessions.get(slot);
    if (session?.stream !== stream || !session.begun) return stream.refuse(slot, "the slot has not begun");
    if (session.epoch !== ownership.highest(slot)) return this.#refuse(slot, "a later owner is known");
    if (record.epoch > session.epoch) {
      return this.#refuse(slot, "the record is of a later epoch than its sender");
    }
    const reason = this.#tryAppend(record);
    if (reason !== undefined) return this.#refuse(slot, reason);
  }

  /** The owner has committed the slot through `lsn`. */
  committed(stream: OwnerStream, slot: number, epoch: number, lsn: number): void {
    const { engine, ownership } = this.parts;
    if (!this.#session(stream, slot, epoch)?.begun) return;
    const { durableLsn, committedLsn, damage } = engine.slot(slot);
    const throughLsn = Math.min(lsn, durableLsn);
    // What was acknowledged without this process is committed by now, and the epoch's first record says whose log it is.
    if (lsn <= durableLsn && engine.epochAt(slot, lsn) === epoch) ownership.confirmed(slot);
    if (throughLsn <= committedLsn || damage !== undefined) return;
    // This node may become the owner, and tell what has changed.
    this.parts.recent.add(slot, engine.commit(slot, throughLsn));
  }

  /** The slot's owner has committed the record at this position, as a message other than its stream has said. */
  commitThrough(slot: number, epoch: number, lsn: number): void {
    const { engine, recent } = this.parts;
    const { durableLsn, committedLsn, damage } = engine.slot(slot);
    if (!this.#sessions.get(slot)?.begun || this.parts.ownership.owners.has(slot) || damage !== undefined) {
      return;
    }
    if (lsn <= committedLsn || lsn > durableLsn || engine.slot(slot).busy !== undefined) return;
    if (engine.epochAt(slot, lsn) === epoch) recent.add(slot, engine.commit(slot, lsn));
  }

  /** The digest of the copy; undefined while it cannot be compared. */
  digest(stream: OwnerStream, slot: number, epoch: number): SlotDigest | undefined {
    return this.#session(stream, slot, epoch)?.begun ? digestOf(this.parts.engine, slot) : undefined;
  }

  /** The owner has found that the copy differs from the others. */
  mismatched(stream: OwnerStream, { slot, epoch, reason }: SlotMismatch): void {
    if (this.#session(stream, slot, epoch) !== undefined) this.parts.engine.distrust(slot, reason);
  }

  /** Tells where the log of a copy ends that nobody seems to need. Its owner says whether it may be deleted. */
  offer(slot: number, epoch: number): SlotPosition {
    this.#offered.add(slot);
    return positionOf(this.parts.engine.slot(slot), epoch);
  }

  /**
   * Deletes the copy that was offered to the owner of this epoch. Returns undefined, and keeps the copy, if an owner
   * has asked for it since or a later owner is known. Records that are still on their way to it are refused.
   */
  deleteOffered(slot: number, epoch: number): Promise<void> | undefined {
    if (!this.#offered.delete(slot) || this.parts.ownership.highest(slot) > epoch) return undefined;
    assert(!this.parts.ownership.owners.has(slot), "an owner never deletes its copy");
    this.#end(slot);
    return this.parts.engine.drop(slot);
  }

  /** The stream has ended. */
  ended(stream: OwnerStream): void {
    for (const [slot, session] of this.#sessions) {
      if (session.stream === stream) this.#end(slot);
    }
  }

  /** Ends the sessions of owners that have been replaced: their snapshots take room on the disk. */
  #endFormer({ slots }: Ring): void {
    for (const [slot, { epoch }] of this.#sessions) if (epoch < slots[slot]!.epoch) this.#end(slot);
  }

  #end(slot: number): void {
    this.#sessions.get(slot)?.snapshot?.discard();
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

  /** Why the log cannot go on behind `prevLsn`; undefined when it can, and its records above that are cut off. */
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
   * A copy in the in-sync set is never replaced. So this node must know a ring as new as the owner's. That
   * ring must not list this process for the slot.
   */
  #whyNoSnapshot(slot: number, { ringVersion, alone }: SnapshotBegin): string | undefined {
    const { self, ownership: { ring } } = this.parts;
    if (ring === undefined || ring.version < ringVersion) return `it does not know ring ${ringVersion} yet`;
    const { isr, lineage = 0 } = ring.slots[slot]!;
    if (isr.some((ref) => sameRef(ref, self))) return "the ring lists its copy as in sync";
    if (!this.setAsideIfAhead(slot, { lineage, alone })) return undefined;
    return "its copy may have writes that the owner lacks, and is set aside first";
  }

  /**
   * Sets the copy aside for people if it may have acknowledged writes that the slot's owner lacks, once. One copy follows
   * the other: together they could fill the disk.
   */
  setAsideIfAhead(slot: number, { lineage = 0, alone }: Pick<SlotEntry, "lineage" | "alone">): boolean {
    const { engine } = this.parts;
    const { committedEpoch, committedLsn, keys, tail, lastEpoch, lastLsn } = engine.slot(slot);
    // Without keys too: its last writes may be deletes.
    const isAhead = isAheadOf(alone, lastEpoch, lastLsn);
    const isOlder = committedEpoch < lineage && ((committedLsn > 0 && keys > 0) || tail.length > 0);
    if (!isAhead && !isOlder || engine.rescue.isAside(slot)) return false;
    if (!this.#toSetAside.has(slot)) {
      this.#toSetAside.add(slot);
      this.#settingAside = this.#settingAside.then(() => this.#setAside(slot));
    }
    return true;
  }

  async #setAside(slot: number): Promise<void> {
    const { engine, log } = this.parts;
    const { lastEpoch, lastLsn, keys } = engine.slot(slot);
    try {
      await engine.rescue.setAside(slot, (slotMs) => this.parts.ownership.clocks.toWallMs(slot, slotMs));
      const why = "it may have acknowledged writes that the owner of the slot lacks";
      log("error", "a copy is kept in the folder aside/", { slot, lastEpoch, lastLsn, keys, why });
    } catch (error) {
      log("debug", "a copy is not set aside yet", { slot, error: messageOf(error) });
    }
    this.#toSetAside.delete(slot);
  }

  #tryAppend(record: LogRecord): string | undefined {
    try {
      this.parts.engine.append(record);
      return undefined;
    } catch (error) {
      if (error instanceof KvError || error instanceof RangeError) return error.message;
      throw error;
    }
  }
}

/** The follower's end of a stream from one process that owns slots. */
class OwnerStream implements Incoming<ReplicateBatch> {
  /** By the clock of the owner's process. */
  openedMs = 0;
  #from: NodeRef | undefined;
  #refusals: SlotRefusal[] = [];
  #positions: SlotPosition[] = [];
  /** The last batch of which all records are on stable storage, if that was not acknowledged yet; 0: none. */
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
      throw new KvError("invalid", "a stream of records begins with who sends it");
    }
    if (ownership.ring === undefined) throw new KvError("unavailable", "this node has not seen a ring yet");
    replica.watch.heard(this.#from);
    if (batch.heartbeat !== undefined) this.#heartbeat(this.#from, batch.heartbeat);
    for (const { slot, epoch } of batch.queries) this.#query(slot, epoch);
    for (const begin of batch.begins) replica.begin(this, begin);
    if (batch.part !== undefined) replica.receive(this, batch.part, (position) => this.#tell(position));
    if (batch.mismatch !== undefined) replica.mismatched(this, batch.mismatch);
    if (batch.number > 0) this.#records(batch);
  }

  /** Tells the owner that the slot's records since its last beginning do not count. */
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

  #heartbeat(from: NodeRef, heartbeat: Heartbeat): void {
    const { replica, parts: { ownership } } = this;
    const { number, slots, epochs, committedLsns, clocksMs, comparedSlot, transfer } = heartbeat;
    replica.transfers.heard(from.id, transfer);
    const reply: HeartbeatReply = {
      number,
      refusedSlots: [],
      refusedEpochs: [],
      releasedSlots: [],
      digest: undefined,
      stopping: replica.isStopping,
    };
    const nowMs = this.parts.clock.monotonicMs();
    for (const [i, slot] of slots.entries()) {
      const epoch = epochs[i]!;
      if (ownership.heard(slot, epoch)) {
        ownership.promise(slot, nowMs);
        ownership.clocks.heard(slot, clocksMs[i]!, nowMs);
        if (ownership.wasEntitledBefore(slot, epoch)) reply.releasedSlots.push(slot);
        replica.committed(this, slot, epoch, committedLsns[i]!);
        if (slot === comparedSlot) reply.digest = replica.digest(this, slot, epoch);
      } else {
        reply.refusedSlots.push(slot);
        reply.refusedEpochs.push(ownership.highest(slot));
      }
    }
    this.#flush(reply);
  }

  #query(slot: number, epoch: number): void {
    if (!this.parts.ownership.heard(slot, epoch)) return this.refuse(slot, "a later owner is known");
    this.replica.query(this, slot, epoch, (position) => this.#tell(position));
  }

  #tell(position: SlotPosition): void {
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
      // Behind the acknowledgement: writes wait for that, and nobody waits for this.
      queueMicrotask(() =>
        committedSlots.forEach((slot, i) => replica.committed(this, slot, epochs[i]!, committedLsns[i]!))
      );
    });
  }

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    queueMicrotask(() => this.#flush(undefined));
  }

  #flush(heartbeat: HeartbeatReply | undefined): void {
    this.#flushing = false;
    const [positions, refusals, synced] = [this.#positions, this.#refusals, this.#synced];
    const isEmpty = heartbeat === undefined && synced === 0 && positions.length + refusals.length === 0;
    if (this.#closed || isEmpty) return;
    this.#positions = [];
    this.#refusals = [];
    this.#synced = 0;
    this.replies.send({ heartbeat, positions, synced, refusals });
  }
}

/** Times are those of {@link OwnTime}. */
interface Heard {
  readonly ref: NodeRef;
  readonly atMs: number;
  /** Its stream broke since it was last heard. */
  broken: boolean;
  toldMs: number;
}

const TELL_AGAIN_MS = 200;

/**
 * Tells the master when an owner is silent: the first sign of a dead or cut-off data node. Only members in sync report
 * it. Owners keep a stream to each of these, and may end those to others.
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
  ) {
    this.time = new OwnTime(clock);
  }

  heard(ref: NodeRef): void {
    const before = this.#heard.get(ref.id);
    const toldMs = before !== undefined && sameRef(before.ref, ref) ? before.toldMs : -Infinity;
    this.#heard.set(ref.id, { ref, atMs: this.time.nowMs(), broken: false, toldMs });
    const { promiseMs } = known(this.ownership.ring, "the ring");
    this.#cancel ??= this.clock.every(promiseMs / 4, () => this.#look());
  }

  broken(ref: NodeRef): void {
    const heard = this.#heard.get(ref.id);
    if (heard === undefined || !sameRef(heard.ref, ref)) return;
    heard.broken = true;
    this.#look();
  }

  stop(): void {
    this.time.stop();
    this.#cancel?.();
    this.#heard.clear();
  }

  #look(): void {
    const ring = known(this.ownership.ring, "the ring");
    const nowMs = this.time.nowMs();
    for (const [id, heard] of this.#heard) {
      if (!isCopiedBy(ring, id, this.self)) this.#heard.delete(id);
      else if (!heard.broken && nowMs - heard.atMs < ring.promiseMs) continue;
      else if (nowMs - heard.toldMs >= TELL_AGAIN_MS) {
        heard.toldMs = nowMs;
        this.suspect(heard.ref);
      }
    }
  }
}

/** Whether the node is in sync for any slot of this owner. */
function isCopiedBy({ slots }: Ring, ownerId: string, self: NodeRef): boolean {
  return slots.some(({ owner, isr }) => owner?.id === ownerId && isr.some(({ id }) => id === self.id));
}

const TELL_MS = 2000;

/** Tells people how much this node still has to fetch, if it gets whole slots and that takes a while. */
export class CatchingUp {
  /** By owner: what it said last of what is on its way. */
  readonly #transfers = new Map<string, TransferStatus>();
  /** From owners that have sent all. */
  #bytesBefore = 0;
  /** When the first of the transfers was heard of; undefined: all has come. */
  #sinceMs: number | undefined;
  #toldMs = 0;

  constructor(private readonly clock: Clock, private readonly log: Log) {}

  /** The owner tells its transfer to this node; undefined: it has none, or none any more. */
  heard(ownerId: string, transfer: TransferStatus | undefined): void {
    const nowMs = this.clock.monotonicMs();
    if (transfer !== undefined) {
      this.#sinceMs ??= this.#toldMs = nowMs;
      this.#transfers.set(ownerId, transfer);
      if (nowMs - this.#toldMs >= TELL_MS) this.#tell(nowMs);
      return;
    }
    this.#bytesBefore += this.#transfers.get(ownerId)?.bytesSent ?? 0;
    if (!this.#transfers.delete(ownerId) || this.#transfers.size > 0) return;
    const tookMs = nowMs - known(this.#sinceMs, "when the first transfer began");
    const fields = { bytes: this.#bytesBefore, seconds: secondsOf(tookMs) };
    if (tookMs >= TELL_MS) this.log("info", "caught up: the log alone is followed now", fields);
    this.#bytesBefore = 0;
    this.#sinceMs = undefined;
  }

  /** The owner is not heard any more; what it had on its way is asked for again. */
  lost(ownerId: string): void {
    this.#bytesBefore += this.#transfers.get(ownerId)?.bytesSent ?? 0;
    this.#transfers.delete(ownerId);
  }

  #tell(nowMs: number): void {
    this.#toldMs = nowMs;
    const transfers = [...this.#transfers.values()];
    const sum = (field: keyof TransferStatus) =>
      transfers.reduce((total, transfer) => total + transfer[field], 0);
    const [bytesLeft, bytesPerSecond] = [sum("bytesLeft"), sum("bytesPerSecond")];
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
