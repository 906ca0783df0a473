/** The stream from an owner to one follower process: it sends records, and takes their acknowledgements. */

import { assert, known } from "../platform/assert.ts";
import { isAbsence, messageOf } from "../platform/errors.ts";
import type { Address, Cancel, Incoming, Outgoing, World } from "../platform/ports.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { AckRate } from "./ack_rate.ts";
import { Bypass } from "./bypass.ts";
import { type HeartbeatParts, Heartbeats, type HeartbeatStream } from "./heartbeats.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import { FollowerTroubles } from "./follower_troubles.ts";
import type { Owner, Progress } from "./progress.ts";
import { type Beginning, SnapshotSender, type TransferBudget } from "./snapshot_sender.ts";
import { isSick, type NodeRef, unfitnessOf } from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Engine } from "../storage/engine.ts";
import { type EncodedRecord, joined } from "../storage/log/record.ts";
import type {
  Heartbeat,
  LinkDelay,
  ReplicateBatch,
  ReplicateReply,
  SlotPosition,
  SnapshotEnd,
} from "../../proto/gen/kv/v1/cluster.ts";
import type { TransferStatus } from "../../proto/gen/kv/v1/kv.ts";

/** An empty message to a follower. */
export const NOTHING: ReplicateBatch = {
  from: undefined,
  to: undefined,
  openedMs: 0,
  number: 0,
  heartbeat: undefined,
  mismatch: undefined,
  part: undefined,
  queries: [],
  begins: [],
  records: new Uint8Array(0),
  committedSlots: [],
  committedLsns: [],
};

/** A batch is sent when it reaches this size. */
export const BATCH_BYTES = 256 << 10;
/**
 * A shared buffer for the records of a batch. Reuse is safe, because a stream to another node encodes a message before
 * `send` returns.
 */
const scratch = new Uint8Array(4 * BATCH_BYTES);
/** The limit on unacknowledged bytes, so that a slow follower does not fill the memory. */
export const WINDOW_BYTES = 4 << 20;
/**
 * The number of slots whose commit positions one batch carries. It is small, so that under load the follower applies
 * several records per slot at once. A batch carries more if over `UNREPORTED_SLOTS_MAX` slots wait, since the next
 * heartbeat would have them all applied in one turn.
 */
const REPORTED_SLOTS = 16;
const UNREPORTED_SLOTS_MAX = 128;
/**
 * How long records are collected into one batch during a snapshot, unless a write waits for them. Each batch costs both
 * ends a turn.
 */
const GATHER_MS = 25;
const REOPEN_MS = 100;
/**
 * The first delay before a follower that refused a slot is asked again. It doubles with each refusal, or else a slot
 * that does not fit on the follower's disk would be sent endlessly.
 */
const ASK_AGAIN_MS = 100;
const ASK_AGAIN_MS_MAX = 60_000;
/**
 * The delay before a snapshot of an unreadable replica is retried. Such a replica does not recover by itself: the slot
 * gets another owner, or is salvaged.
 */
const UNREADABLE_MS = 1000;

export interface LinkParts extends HeartbeatParts, Pick<World, "random" | "transport" | "log"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly budget: TransferBudget;
}

/**
 * The last record of one slot in a message to a follower. Once that message is acknowledged, the follower has fsynced
 * the slot's log through `lsn`.
 */
interface Mark {
  readonly progress: Progress;
  /**
   * The value of `Progress.session`, which counts the restarts of the slot's replication, when the batch was sent. If
   * that has changed since, the acknowledgement is ignored.
   */
  readonly session: number;
  readonly lsn: number;
}

interface SentBatch {
  readonly number: number;
  readonly sentMs: number;
  readonly bytes: number;
  readonly marks: readonly Mark[];
  readonly isOfSnapshot: boolean;
}

/**
 * The owner's connection to one follower process. It keeps one stream open while it has slots, and reopens it when it
 * breaks. The owner then asks where the follower's log of each slot ends, and sends what is missing.
 */
export class Link implements Incoming<ReplicateReply>, HeartbeatStream {
  readonly #slots = new Map<number, Progress>();
  /** The follower's replicas for which there may be records to send. */
  #ready = new Set<Progress>();
  /** The follower's replicas that have yet to hear of their slot's latest commit, the longest waiting first. */
  readonly #unreported = new Set<Progress>();
  readonly #snapshots: SnapshotSender;
  readonly #troubles: FollowerTroubles;
  readonly #heartbeats: Heartbeats;
  #outgoing: Outgoing<ReplicateBatch> | undefined;
  #cancelReopen: Cancel | undefined;
  #cancelGathering: Cancel | undefined;
  /** The batches that are not acknowledged yet, in order of their numbers. */
  #sent: SentBatch[] = [];
  #sentNumber = 0;
  /** The total size of the unacknowledged batches in #sent. */
  #unackedBytes = 0;
  /** When the follower last acknowledged a batch. */
  #ackedMs = -Infinity;
  /** How long the follower has taken to acknowledge batches. */
  readonly #ackTimes = new RecentDurations();
  readonly #ackRate = new AckRate();
  #blocked = false;
  #flushing = false;
  #closed = false;

  constructor(private readonly parts: LinkParts, readonly to: NodeRef, readonly address: Address) {
    this.#snapshots = new SnapshotSender(parts.engine, parts.clock, parts.budget, {
      send: (progress, records, begin, end) => this.#sendPart(progress, records, begin, end),
      unreadable: (progress) => progress.restart(parts.clock.monotonicMs() + UNREADABLE_MS),
    });
    this.#troubles = new FollowerTroubles(parts, address, () => {
      const { ring } = parts.ownership;
      return ring !== undefined && isSick({ unfit: unfitnessOf(ring, to) });
    });
    const bypass = new Bypass(parts.transport, address, { ...NOTHING, from: parts.self, to });
    this.#heartbeats = new Heartbeats(parts, this, bypass, this.#troubles);
    this.#open();
  }

  get slots(): ReadonlyMap<number, Progress> {
    return this.#slots;
  }

  get isOpen(): boolean {
    return this.#outgoing !== undefined;
  }

  get unackedBytes(): number {
    return this.#unackedBytes;
  }

  get ackedMs(): number {
    return this.#ackedMs;
  }

  /** How long the follower typically takes to reply; undefined if it has not replied lately. */
  get delay(): LinkDelay | undefined {
    const nowMs = this.parts.clock.monotonicMs();
    const roundTripMs = this.#heartbeats.roundTrips.medianMs(nowMs);
    if (roundTripMs === undefined) return undefined;
    return { to: this.to, roundTripMs, ackMs: this.#ackTimes.medianMs(nowMs) };
  }

  /** Estimates how long the follower needs for this many bytes; undefined if it has acknowledged none yet. */
  catchUpMs(bytes: number): number | undefined {
    return this.#ackRate.msFor(bytes, this.#waitedMs(this.#sent[0], this.parts.clock.monotonicMs()));
  }

  /** For how long the acknowledgement of the oldest batch in flight has been the next one to come. */
  #waitedMs(oldest: SentBatch | undefined, nowMs: number): number {
    return oldest === undefined ? 0 : nowMs - Math.max(oldest.sentMs, this.#ackedMs);
  }

  /** The snapshots in progress; undefined if there are none. */
  get transfer(): TransferStatus | undefined {
    return this.#snapshots.progress;
  }

  /** Since when the follower has been receiving or installing snapshots; undefined if it is not. */
  get fetchingSinceMs(): number | undefined {
    const isInstalled = ({ isSnapshotting, phase }: Progress) => !isSnapshotting || phase === "streaming";
    const isFetching = this.#snapshots.isBusy || !this.#slots.values().every(isInstalled);
    return isFetching ? this.#snapshots.sinceMs : undefined;
  }

  /** Starts to replicate the slot to this follower. */
  follow(progress: Progress): void {
    this.leave(progress.slot);
    this.#slots.set(progress.slot, progress);
    progress.patience = this.#heartbeats.patience;
    progress.ackTimes = this.#ackTimes;
    progress.address = this.address;
    progress.isAbsent = false;
    if (this.#outgoing === undefined && this.#cancelReopen === undefined) this.#open();
    this.#flushSoon();
  }

  leave(slot: number): void {
    const progress = this.#slots.get(slot);
    if (progress === undefined) return;
    this.#slots.delete(slot);
    this.#troubles.forget(progress);
    this.#restart(progress);
  }

  /** Closes the stream for good. A follower that is still in sync becomes unreachable. */
  close(): void {
    this.#closed = true;
    this.#cancelReopen?.();
    this.#cancelGathering?.();
    this.#down(true);
    for (const slot of [...this.#slots.keys()]) this.leave(slot);
    this.#outgoing?.end();
    this.#heartbeats.close();
  }

  /** Sends the records of these slots that have just reached the owner's log file, without waiting for its fsync. */
  written(slots: Iterable<number>): void {
    let isFollowed = false;
    for (const slot of slots) {
      const progress = this.#slots.get(slot);
      if (progress === undefined) continue;
      isFollowed = true;
      if (progress.phase === "streaming") this.#ready.add(progress);
    }
    if (isFollowed) this.#snapshots.clientWrote();
    this.#flush();
  }

  /** Tells the follower that its replica differs, and must be replaced. */
  mismatched({ slot, owner: { epoch } }: Progress, reason: string): void {
    this.#send({ mismatch: { slot, epoch, reason } });
  }

  message(reply: ReplicateReply): void {
    if (this.#closed) return;
    for (const { slot, epoch, reason } of reply.refusals) this.#refused(slot, epoch, reason);
    for (const position of reply.positions) this.#positioned(position);
    if (reply.synced > 0) this.#acked(reply.synced);
    if (reply.heartbeat !== undefined) this.#heartbeats.replied(reply.heartbeat);
  }

  drained(): void {
    this.#blocked = false;
    this.#flush();
  }

  closed(error: Error | undefined): void {
    if (this.#closed) return;
    const { clock, log, random, wake } = this.parts;
    this.#outgoing = undefined;
    this.#sent = [];
    this.#sentNumber = 0;
    this.#unackedBytes = 0;
    this.#heartbeats.streamEnded();
    this.#ready.clear();
    this.#unreported.clear();
    this.#snapshots.suspend();
    for (const progress of this.#slots.values()) progress.interrupt();
    this.#down(isAbsence(error));
    log("debug", "the stream to a follower broke", { to: this.address, error: messageOf(error) });
    if (this.#slots.size === 0) return;
    this.#cancelReopen = clock.after(REOPEN_MS * (0.5 + random.number()), () => this.#open());
    wake();
  }

  #open(): void {
    this.#cancelReopen = undefined;
    this.#blocked = false;
    this.#outgoing = this.parts.transport.stream(this.address, cluster.replicate, this);
    this.#send({ from: this.parts.self, to: this.to, openedMs: this.parts.clock.monotonicMs() });
    this.heartbeat();
    this.#flushSoon();
  }

  #down(isAbsent: boolean): void {
    const nowMs = this.parts.clock.monotonicMs();
    for (const progress of this.#slots.values()) {
      progress.isAbsent = isAbsent;
      progress.downSinceMs ??= progress.askedMs ?? nowMs;
      progress.askedMs = undefined;
    }
  }

  #send(message: Partial<ReplicateBatch>): void {
    const sent = this.#outgoing?.send({ ...NOTHING, ...message });
    if (sent === false) this.#blocked = true;
  }

  // Heartbeats.

  /**
   * Sends a heartbeat for all slots, several times per lease. The follower also returns its digest of `comparedSlot`.
   */
  heartbeat(comparedSlot?: number): void {
    this.#heartbeats.renewLeases(comparedSlot);
    for (const progress of this.#slots.values()) {
      // A follower that works through the records before a heartbeat is not silent.
      if (progress.askedMs !== undefined) progress.askedMs = Math.max(progress.askedMs, this.#ackedMs);
      progress.recheck();
    }
    this.#ask();
  }

  /** See {@link Heartbeats.confirm}. */
  confirm(): void {
    this.#heartbeats.confirm();
  }

  /** Forgets the heartbeats in flight, so that replies to them grant no leases. */
  voidHeartbeats(): void {
    this.#heartbeats.voidAll();
  }

  sendHeartbeat(heartbeat: Heartbeat): void {
    this.#send({ heartbeat });
  }

  /** Sends a keepalive. It renews no lease, but keeps the follower from reporting this node as silent. */
  keepAlive(): void {
    this.#send({ isBusy: true });
  }

  // Catching up.

  /** Asks the follower where its log ends, for each slot where that is unknown. */
  #ask(): void {
    if (this.#outgoing === undefined) return;
    const nowMs = this.parts.clock.monotonicMs();
    const asked = [...this.#slots.values()].filter((progress) => progress.ask(nowMs));
    if (asked.length === 0) return;
    this.#send({ queries: asked.map(({ slot, owner: { epoch } }) => ({ slot, epoch })) });
    this.#heartbeats.beat();
  }

  #positioned(position: SlotPosition): void {
    const { slot, epoch } = position;
    const progress = this.#slots.get(slot);
    if (progress?.phase !== "asked" || progress.owner.epoch !== epoch) return;
    const { clock, wake } = this.parts;
    const wasInstalled = progress.hasInstalled(position);
    const way = progress.catchUp(position, clock.monotonicMs());
    if (way.kind !== "snapshot") this.#snapshots.drop(progress);
    else if (this.#snapshots.resume(progress, way.since, position.partial)) return;
    else if (wasInstalled && way.since > 0) this.#troubles.overrun(progress);
    if (way.kind === "unusable" || way.kind === "ahead") return wake();
    if (way.kind === "snapshot") {
      // A starting owner may not know yet how far its slot was committed, so its snapshot could be too old.
      if (progress.owner.state === "serving") return this.#snapshots.add(progress, way.since);
      return progress.restart(clock.monotonicMs() + ASK_AGAIN_MS);
    }
    const { afterEpoch: prevEpoch, afterLsn: prevLsn } = way;
    this.#send({ begins: [{ slot, epoch, prevEpoch, prevLsn }] });
    progress.owner.advance();
    this.#ready.add(progress);
    this.#flush();
    wake();
  }

  #refused(slot: number, epoch: number, reason: string): void {
    const progress = this.#slots.get(slot);
    if (progress === undefined) return;
    const { clock, log, ownership } = this.parts;
    // Whatever was in flight after a refusal is refused too.
    if (progress.phase === "unknown") return void ownership.heard(slot, epoch);
    const askAgainMs = Math.min(ASK_AGAIN_MS_MAX, ASK_AGAIN_MS * 2 ** progress.refusals++);
    this.#troubles.refused(progress, reason);
    log("debug", "a follower refused a slot", { slot, to: this.address, reason });
    progress.refused(clock.monotonicMs());
    this.#restart(progress, clock.monotonicMs() + askAgainMs);
    ownership.heard(slot, epoch);
  }

  #restart(progress: Progress, askAtMs = 0): void {
    progress.restart(askAtMs);
    this.#ready.delete(progress);
    this.#unreported.delete(progress);
    this.#snapshots.drop(progress);
  }

  // Records.

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    inMicrotask(() => {
      this.#flushing = false;
      this.#ask();
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#ready.size === 0) return;
    if (!this.#snapshots.isBusy || this.#ready.values().some(({ counts }) => counts)) {
      return this.#sendReady();
    }
    this.#cancelGathering ??= this.parts.clock.after(GATHER_MS, () => {
      this.#cancelGathering = undefined;
      this.#sendReady();
    });
  }

  /**
   * Sends pending records to the follower, until the stream asks to wait or the unacknowledged bytes reach
   * `WINDOW_BYTES`.
   */
  #sendReady(): void {
    while (
      this.#ready.size > 0 && !this.#blocked && this.#outgoing !== undefined &&
      this.#unackedBytes < WINDOW_BYTES
    ) {
      const { records, marks } = this.#collect();
      if (records.length === 0) break;
      this.#sendRecords(joined(records, scratch), marks);
    }
  }

  /** Collects the records of the next batch. They must be used in this turn. */
  #collect(): { readonly records: EncodedRecord[]; readonly marks: Mark[] } {
    const records: EncodedRecord[] = [];
    const marks: Mark[] = [];
    let bytes = 0;
    // A new Set costs far less than clearing this one.
    const ready = [...this.#ready];
    let taken = 0;
    while (taken < ready.length && bytes < BATCH_BYTES) {
      const progress = ready[taken++]!;
      const first = progress.nextLsn;
      while (bytes < BATCH_BYTES) {
        const record = progress.next();
        if (record === undefined) break;
        records.push(record);
        bytes += record.byteLength;
      }
      if (progress.nextLsn > first) {
        marks.push({ progress, session: progress.session, lsn: progress.nextLsn - 1 });
      }
      // To the back of the queue: a slot that always has more must not starve the others.
      if (bytes >= BATCH_BYTES) ready.push(progress);
      else if (progress.fallenBehind) progress.restart();
    }
    this.#ready = new Set(ready.slice(taken));
    return { records, marks };
  }

  #sendRecords(records: Uint8Array, marks: readonly Mark[]): void {
    const told = [
      ...this.#unreported.values().take(
        Math.max(REPORTED_SLOTS, this.#unreported.size - UNREPORTED_SLOTS_MAX),
      ),
    ];
    for (const progress of told) this.#unreported.delete(progress);
    const committedSlots = told.map(({ slot }) => slot);
    const committedLsns = told.map(({ owner }) => owner.committedLsn);
    const heartbeat = this.#heartbeats.toRideWith(records);
    const number = this.#sending(records, marks, false);
    this.#send({ number, heartbeat, records, committedSlots, committedLsns });
  }

  /** Sends a part of a snapshot. Once it is installed, the follower reports where its log ends. */
  #sendPart(progress: Progress, records: Uint8Array, first: Beginning | undefined, end?: SnapshotEnd): void {
    const { slot, owner } = progress;
    const { epoch } = owner;
    const { version: ringVersion } = known(this.parts.ownership.ring, "the ring in which the slot is owned");
    const begin = first &&
      {
        since: first.since,
        id: first.id,
        ringVersion,
        alone: [...owner.alone ?? []],
        history: owner.historyFrom(0),
      };
    if (end !== undefined) progress.phase = "asked";
    this.#send({ number: this.#sending(records, [], true), part: { slot, epoch, begin, records, end } });
  }

  /** Registers a batch as in flight, and returns its number. The caller must send it at once. */
  #sending({ length: bytes }: Uint8Array, marks: readonly Mark[], isOfSnapshot: boolean): number {
    const number = ++this.#sentNumber;
    this.#sent.push({ number, sentMs: this.parts.clock.recentMs(), bytes, marks, isOfSnapshot });
    this.#unackedBytes += bytes;
    return number;
  }

  /** Handles the acknowledgement that the follower has fsynced all batches through this number. */
  #acked(number: number): void {
    const count = this.#sent.findLastIndex((batch) => batch.number <= number) + 1;
    const acked = this.#sent.splice(0, count);
    const nowMs = this.parts.clock.monotonicMs();
    const waitedMs = this.#waitedMs(acked[0], nowMs);
    const unackedBytes = this.#unackedBytes;
    this.#ackedMs = nowMs;
    if (count > 0) this.#ackTimes.add(nowMs - acked[0]!.sentMs, nowMs);
    const owners: Owner[] = [];
    for (const { bytes, marks } of acked) {
      this.#unackedBytes -= bytes;
      assert(this.#unackedBytes >= 0, "no more bytes are acknowledged than were sent");
      for (const { progress, session, lsn } of marks) {
        if (progress.session !== session) continue;
        progress.acked(lsn, nowMs);
        this.#unreported.add(progress);
        owners.push(progress.owner);
      }
    }
    this.#ackRate.add(unackedBytes - this.#unackedBytes, waitedMs);
    this.parts.ownership.advance(owners);
    this.#snapshots.acked(acked.filter(({ isOfSnapshot }) => isOfSnapshot).length);
    this.#flush();
  }
}
