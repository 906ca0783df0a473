/** The stream from an owner to one follower process: records, heartbeats and acknowledgements. */

import { assert, known } from "../platform/assert.ts";
import { readBinary } from "../platform/bytes.ts";
import { isAbsence, messageOf } from "../platform/errors.ts";
import { AdaptiveTimeout } from "../platform/own_time.ts";
import type { Histogram } from "../platform/metrics.ts";
import type { Address, Cancel, Incoming, Outgoing, World } from "../platform/ports.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { OUTAGE_MS } from "../platform/timing.ts";
import { AckRate } from "./ack_rate.ts";
import { BriefHeartbeats, unconfirmedOf } from "./brief_heartbeats.ts";
import { Bypass } from "./bypass.ts";
import type { IndexBuilds } from "./index_builds.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import type { Ownership } from "./ownership.ts";
import { FollowerTroubles } from "./follower_troubles.ts";
import type { Owner, Progress } from "./progress.ts";
import { grantReads } from "./read_grants.ts";
import { type Beginning, SnapshotSender, type TransferBudget } from "./snapshot_sender.ts";
import { hasBriefHeartbeats } from "../ring/features.ts";
import { isSick, type NodeRef, unfitnessOf } from "../ring/ring.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { Engine } from "../storage/engine.ts";
import { type EncodedRecord, joined } from "../storage/log/record.ts";
import type {
  Heartbeat,
  HeartbeatReply,
  LinkDelay,
  ReadRequest,
  ReplicateBatch,
  ReplicateReply,
  SlotDigest,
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
/** From this many unacknowledged bytes on, a heartbeat may have to queue behind them, and also takes the bypass. */
export const BACKLOG_BYTES = 32 << 10;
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

export interface LinkParts extends Pick<World, "clock" | "random" | "transport" | "log"> {
  readonly self: NodeRef;
  readonly engine: Engine;
  readonly budget: TransferBudget;
  readonly builds: IndexBuilds;
  readonly ownership: Ownership;
  /** The round-trip times of heartbeats. */
  readonly roundTrips: Histogram;
  /** Called with the follower's digest at the commit position that the heartbeat named. */
  readonly compared: (progress: Progress, digest: SlotDigest) => void;
  /** Called with the name of a row that the follower has read under its lease. */
  readonly keyRead: (slot: number, name: string) => void;
  /** Called when something has changed that may call for a proposal to the master. */
  readonly wake: () => void;
  /** Has {@link Link.confirm} called at the end of this turn. */
  readonly confirmSoon: () => void;
  /** Whether that call is due. */
  readonly isConfirmDue: () => boolean;
}

interface SentHeartbeat {
  readonly sentMs: number;
  readonly sentWallMs: number;
  readonly copies: readonly Progress[];
  /** For each of the copies, its owner's `asks` at that time. */
  readonly asks: readonly number[];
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
export class Link implements Incoming<ReplicateReply> {
  readonly #slots = new Map<number, Progress>();
  /** The follower's replicas for which there may be records to send. */
  #ready = new Set<Progress>();
  /** The follower's replicas that have yet to hear of their slot's latest commit, the longest waiting first. */
  readonly #unreported = new Set<Progress>();
  readonly #snapshots: SnapshotSender;
  readonly #troubles: FollowerTroubles;
  readonly #bypass: Bypass;
  readonly #brief: BriefHeartbeats;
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
  /** Heartbeats in flight, by number. */
  readonly #heartbeats = new Map<number, SentHeartbeat>();
  #heartbeatNumber = 0;
  /** A lower bound on how far the follower's wall clock is ahead of this node's, from its last reply. */
  #wallAheadMs: number | undefined;
  readonly #patience = new AdaptiveTimeout();
  readonly #roundTrips = new RecentDurations();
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
    this.#bypass = new Bypass(parts.transport, address, { ...NOTHING, from: parts.self, to });
    this.#brief = new BriefHeartbeats(parts, this.#slots);
    this.#open();
  }

  get slots(): ReadonlyMap<number, Progress> {
    return this.#slots;
  }

  /** How long the follower typically takes to reply; undefined if it has not replied lately. */
  get delay(): LinkDelay | undefined {
    const nowMs = this.parts.clock.monotonicMs();
    const roundTripMs = this.#roundTrips.medianMs(nowMs);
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
    progress.patience = this.#patience;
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
    this.#bypass.close();
    this.#brief.forget();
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
    if (reply.heartbeat === undefined) return;
    if (!this.#brief.take(reply.heartbeat)) this.#leaseRenewed(reply.heartbeat);
    this.#confirmRest();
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
    this.#heartbeats.clear();
    this.#brief.forget();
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

  // Heartbeats renew the leases of all slots. A lease counts from when its heartbeat was sent.

  /**
   * Sends a heartbeat for all slots, several times per lease. The follower also returns its digest of `comparedSlot`.
   */
  heartbeat(comparedSlot?: number): void {
    this.#beat(comparedSlot);
    if (this.#needsBypass()) this.#beatPastRecords([...this.#slots.values()]);
    for (const progress of this.#slots.values()) {
      // A follower that works through the records before a heartbeat is not silent.
      if (progress.askedMs !== undefined) progress.askedMs = Math.max(progress.askedMs, this.#ackedMs);
      progress.recheck();
    }
    this.#ask();
  }

  /**
   * Sends a heartbeat for the slots at which replies to clients wait for the follower to confirm the ownership. While
   * another is in flight, it may be put off, so the busier the node is, the more reads share one.
   */
  confirm(): void {
    if (this.#needsBypass()) {
      if (this.#bypass.isIdle) this.#beatPastRecords(unconfirmedOf(this.#slots));
    } else if (this.#takesBrief) {
      const heartbeat = this.#nextBrief();
      if (heartbeat !== undefined) this.#send({ heartbeat });
    } else if (this.#heartbeats.size === 0) this.#beat(undefined, unconfirmedOf(this.#slots));
  }

  /** Follows a reply to a heartbeat up with another, if replies to clients have begun to wait since it was sent. */
  #confirmRest(): void {
    if (unconfirmedOf(this.#slots).length > 0) this.parts.confirmSoon();
  }

  get #takesBrief(): boolean {
    const { ring } = this.parts.ownership;
    return this.#outgoing !== undefined && ring !== undefined && hasBriefHeartbeats(ring);
  }

  /** Returns a brief heartbeat if one should go now. The caller must send it at once. */
  #nextBrief(): Heartbeat | undefined {
    return this.#takesBrief ? this.#brief.next(++this.#heartbeatNumber) : undefined;
  }

  /** Sends a keepalive. It renews no lease, but keeps the follower from reporting this node as silent. */
  keepAlive(): void {
    this.#send({ isBusy: true });
  }

  /** Forgets the heartbeats in flight, so that replies to them grant no leases. */
  voidHeartbeats(): void {
    this.#bypass.forget();
    this.#heartbeats.clear();
    for (const progress of this.#slots.values()) progress.askedMs = undefined;
  }

  #beat(comparedSlot?: number, copies: readonly Progress[] = [...this.#slots.values()]): void {
    if (this.#outgoing === undefined || copies.length === 0) return;
    const sent = this.#sentNow(copies);
    const heartbeat = this.#nextHeartbeat(copies, comparedSlot);
    heartbeat.grantedReads = grantReads(copies, this.parts.ownership.ring);
    this.#heartbeats.set(heartbeat.number, sent);
    for (const progress of copies) progress.askedMs ??= sent.sentMs;
    this.#send({ heartbeat });
  }

  /**
   * Whether heartbeats would queue behind records. A stream that is stuck, as on a link that loses large packets, gets
   * no bypass: leases would hide that no write can commit.
   */
  #needsBypass(): boolean {
    if (this.#unackedBytes < BACKLOG_BYTES) return false;
    const [oldest] = this.#heartbeats.values();
    const movedMs = Math.max(this.#ackedMs, oldest?.sentMs ?? Infinity);
    return this.parts.clock.monotonicMs() - movedMs < OUTAGE_MS;
  }

  /** Sends a heartbeat by the bypass, for the slots in which the follower is in sync. It only renews leases, and confirms. */
  #beatPastRecords(all: readonly Progress[]): void {
    const copies = all.filter(({ counts }) => counts);
    if (copies.length === 0) return;
    const { sentMs, sentWallMs, asks } = this.#sentNow(copies);
    this.#bypass.send(this.#nextHeartbeat(copies), ({ refusedSlots }) => {
      for (const [i, progress] of copies.entries()) {
        const isGranted = this.#slots.get(progress.slot) === progress &&
          !refusedSlots.includes(progress.slot);
        if (!isGranted) continue;
        progress.owner.leaseRenewed(progress, sentMs, sentWallMs);
        progress.owner.confirmedBy(progress, asks[i]!);
      }
      this.#confirmRest();
    });
  }

  #sentNow(copies: readonly Progress[]): SentHeartbeat {
    const { clock } = this.parts;
    const asks = copies.map(({ owner }) => owner.asks);
    return { sentMs: clock.monotonicMs(), sentWallMs: clock.wallMs(), copies, asks };
  }

  #nextHeartbeat(copies: readonly Progress[], comparedSlot?: number): Heartbeat {
    const { ownership } = this.parts;
    const number = ++this.#heartbeatNumber;
    const slots = copies.map(({ slot }) => slot);
    const epochs = copies.map(({ owner }) => owner.epoch);
    const committedLsns = copies.map(({ owner }) => owner.committedLsn);
    const clocks = ownership.clocks.forHeartbeat(slots, this.#wallAheadMs);
    const { transfer } = this;
    const isStartingIndexes = this.parts.builds.isStarting || undefined;
    return { number, epochs, committedLsns, comparedSlot, transfer, isStartingIndexes, ...clocks };
  }

  #leaseRenewed(reply: HeartbeatReply): void {
    const { number, refusedSlots, refusedEpochs, digest, stopping } = reply;
    const heartbeat = this.#heartbeats.get(number);
    if (heartbeat === undefined) return;
    for (const earlier of this.#heartbeats.keys()) if (earlier <= number) this.#heartbeats.delete(earlier);
    const nowMs = this.parts.clock.monotonicMs();
    this.#patience.answered(nowMs - heartbeat.sentMs, nowMs);
    this.#roundTrips.add(nowMs - heartbeat.sentMs, nowMs);
    this.parts.roundTrips.observe(nowMs - heartbeat.sentMs);
    const refused = new Map(refusedSlots.map((slot, i) => [slot, refusedEpochs[i]!]));
    const released = releasedBy(reply);
    const asked = reply.readRequest && new Set(reply.readRequest.slots);
    const unbuilt = new Set(reply.unbuilt?.slots);
    for (const [i, progress] of heartbeat.copies.entries()) {
      const { owner, slot } = progress;
      // The reply counts only for the epoch that the heartbeat named.
      if (this.#slots.get(slot) !== progress) continue;
      progress.askedMs = undefined;
      progress.downSinceMs = undefined;
      progress.isStopping = stopping;
      progress.lacksIndexes = unbuilt.has(slot);
      progress.memoryShare = reply.memoryShare ?? 0;
      progress.diskShortage = reply.diskShortage
        ? `at the follower ${this.address}, ${reply.diskShortage}`
        : undefined;
      const epoch = refused.get(slot);
      if (epoch !== undefined) {
        this.parts.ownership.heard(slot, epoch);
        continue;
      }
      const readers = released.get(slot);
      if (readers !== undefined) owner.released(readers);
      owner.readGrants.replied(progress, number, asked?.has(slot) ?? false, nowMs);
      owner.leaseRenewed(progress, heartbeat.sentMs, heartbeat.sentWallMs);
      owner.confirmedBy(progress, heartbeat.asks[i]!);
      if (digest?.slot === slot) this.parts.compared(progress, digest);
    }
    this.#troubles.review();
    if (reply.readRequest !== undefined) this.#heardReads(reply.readRequest);
    if (stopping) this.parts.wake();
    if (reply.wallMs !== undefined) this.#heardWallClock(reply.wallMs);
  }

  #heardReads({ readSlots, readNames }: ReadRequest): void {
    for (const [i, name] of readNames.entries()) {
      if (this.#slots.has(readSlots[i]!)) this.parts.keyRead(readSlots[i]!, readBinary(name));
    }
  }

  /**
   * Records how far the follower's wall clock is ahead. The follower needs that bound to tell skew from delay, so the
   * first one is sent at once.
   */
  #heardWallClock(wallMs: number): void {
    const isFirst = this.#wallAheadMs === undefined;
    this.#wallAheadMs = wallMs - this.parts.clock.wallMs();
    if (isFirst) this.#beat();
  }

  // Catching up.

  /** Asks the follower where its log ends, for each slot where that is unknown. */
  #ask(): void {
    if (this.#outgoing === undefined) return;
    const nowMs = this.parts.clock.monotonicMs();
    const asked = [...this.#slots.values()].filter((progress) => progress.ask(nowMs));
    if (asked.length === 0) return;
    this.#send({ queries: asked.map(({ slot, owner: { epoch } }) => ({ slot, epoch })) });
    this.#beat();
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
    // A confirmation that is due rides along, unless it would arrive only with the last of many bytes.
    const isShort = this.#unackedBytes + records.length < BACKLOG_BYTES;
    const heartbeat = isShort && this.parts.isConfirmDue() ? this.#nextBrief() : undefined;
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

/** The slots that a former owner has released in this reply, each with its readers. */
function releasedBy({ releasedSlots, releasedReaders }: HeartbeatReply): Map<number, NodeRef[]> {
  const released = new Map<number, NodeRef[]>(releasedSlots.map((slot) => [slot, []]));
  releasedReaders?.nodes.forEach((node, i) => released.get(releasedReaders.slots[i]!)?.push(node));
  return released;
}
