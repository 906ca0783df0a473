/** The heartbeats from an owner to one follower process, which renew leases and confirm reads. See README.md. */

import { readBinary } from "../platform/bytes.ts";
import type { Histogram } from "../platform/metrics.ts";
import { AdaptiveTimeout } from "../platform/own_time.ts";
import type { Address, Clock } from "../platform/ports.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import { OUTAGE_MS } from "../platform/timing.ts";
import { hasBriefHeartbeats } from "../ring/features.ts";
import type { NodeRef } from "../ring/ring.ts";
import { BriefHeartbeats, unconfirmedOf } from "./brief_heartbeats.ts";
import type { Bypass } from "./bypass.ts";
import type { ConfirmationTiming } from "./confirmation_timing.ts";
import type { FollowerTroubles } from "./follower_troubles.ts";
import type { IndexBuilds } from "./index_builds.ts";
import type { Ownership } from "./ownership.ts";
import type { Progress } from "./progress.ts";
import { grantReads } from "./read_grants.ts";
import type { Heartbeat, HeartbeatReply, ReadRequest, SlotDigest } from "../../proto/gen/kv/v1/cluster.ts";
import type { TransferStatus } from "../../proto/gen/kv/v1/kv.ts";

/** From this many unacknowledged bytes on, a heartbeat may have to queue behind them, and also takes the bypass. */
export const BACKLOG_BYTES = 32 << 10;

export interface HeartbeatParts {
  readonly clock: Clock;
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
  /** Decides when {@link Heartbeats.confirm} is called. */
  readonly timing: ConfirmationTiming;
}

/** The stream that heartbeats share with records. */
export interface HeartbeatStream {
  readonly address: Address;
  /** The follower's replicas, by slot. */
  readonly slots: ReadonlyMap<number, Progress>;
  readonly isOpen: boolean;
  /** The size of the records that are sent, and not acknowledged yet. */
  readonly unackedBytes: number;
  /** When the follower last acknowledged records. */
  readonly ackedMs: number;
  readonly transfer: TransferStatus | undefined;
  sendHeartbeat(heartbeat: Heartbeat): void;
}

interface SentHeartbeat {
  readonly sentMs: number;
  readonly sentWallMs: number;
  readonly copies: readonly Progress[];
  /** For each of the copies, its owner's `asks` at that time. */
  readonly asks: readonly number[];
}

/** Chooses the kind and the way of each heartbeat, and handles the replies. A lease counts from when its heartbeat was sent. */
export class Heartbeats {
  /** How long the follower may stay silent. */
  readonly patience = new AdaptiveTimeout();
  readonly roundTrips = new RecentDurations();
  readonly #brief: BriefHeartbeats;
  /** The whole heartbeats in flight on the stream, by number. */
  readonly #inFlight = new Map<number, SentHeartbeat>();
  /** The number of the latest heartbeat of any kind. */
  #number = 0;
  /** A lower bound on how far the follower's wall clock is ahead of this node's, from its last reply. */
  #wallAheadMs: number | undefined;

  constructor(
    private readonly parts: HeartbeatParts,
    private readonly stream: HeartbeatStream,
    private readonly bypass: Bypass,
    private readonly troubles: Pick<FollowerTroubles, "review">,
  ) {
    this.#brief = new BriefHeartbeats(parts, stream.slots);
  }

  /** Sends a whole heartbeat for all slots, and another by the bypass if the first may have to queue. */
  renewLeases(comparedSlot: number | undefined): void {
    this.beat(comparedSlot);
    if (this.#needsBypass()) this.#beatPastRecords([...this.stream.slots.values()]);
  }

  /**
   * Sends a heartbeat for the slots at which replies to clients wait for the follower to confirm the ownership. While
   * another is in flight, it may be put off, so the busier the node is, the more reads share one.
   */
  confirm(): void {
    if (this.#needsBypass()) {
      if (this.bypass.isIdle) this.#beatPastRecords(unconfirmedOf(this.stream.slots));
    } else if (this.#takesBrief) {
      const heartbeat = this.#nextBrief();
      if (heartbeat !== undefined) this.stream.sendHeartbeat(heartbeat);
    } else if (this.#inFlight.size === 0) this.beat(undefined, unconfirmedOf(this.stream.slots));
  }

  /** Returns a confirmation that is due, to be sent with these records, unless it would arrive only after many bytes. */
  toRideWith(records: Uint8Array): Heartbeat | undefined {
    const isShort = this.stream.unackedBytes + records.length < BACKLOG_BYTES;
    return isShort && this.parts.timing.isDue ? this.#nextBrief() : undefined;
  }

  /** Handles a reply that has arrived on the stream. */
  replied(reply: HeartbeatReply): void {
    const confirmedReads = this.#brief.take(reply);
    if (confirmedReads === undefined) this.#leaseRenewed(reply);
    this.#confirmRest(confirmedReads);
  }

  streamEnded(): void {
    this.#inFlight.clear();
    this.#brief.forget();
  }

  close(): void {
    this.bypass.close();
    this.#brief.forget();
  }

  /** Has a reply to a heartbeat followed up with another, if replies to clients have begun to wait since it was sent. */
  #confirmRest(confirmedReads = 0): void {
    let waitingReads = 0;
    for (const { owner, confirmedAsks } of unconfirmedOf(this.stream.slots)) {
      waitingReads += owner.asks - confirmedAsks;
    }
    this.parts.timing.answered(confirmedReads, waitingReads);
  }

  get #takesBrief(): boolean {
    const { ring } = this.parts.ownership;
    return this.stream.isOpen && ring !== undefined && hasBriefHeartbeats(ring);
  }

  /** Returns a brief heartbeat if one should go now. The caller must send it at once. */
  #nextBrief(): Heartbeat | undefined {
    return this.#takesBrief ? this.#brief.next(++this.#number) : undefined;
  }

  /** Forgets the heartbeats in flight, so that replies to them grant no leases. */
  voidAll(): void {
    this.bypass.forget();
    this.#inFlight.clear();
    for (const progress of this.stream.slots.values()) progress.askedMs = undefined;
  }

  /** Sends a whole heartbeat on the stream, if that is open. */
  beat(comparedSlot?: number, copies: readonly Progress[] = [...this.stream.slots.values()]): void {
    if (!this.stream.isOpen || copies.length === 0) return;
    const sent = this.#sentNow(copies);
    const heartbeat = this.#nextHeartbeat(copies, comparedSlot);
    heartbeat.grantedReads = grantReads(copies, this.parts.ownership.ring);
    this.#inFlight.set(heartbeat.number, sent);
    for (const progress of copies) progress.askedMs ??= sent.sentMs;
    this.stream.sendHeartbeat(heartbeat);
  }

  /**
   * Whether heartbeats would queue behind records. A stream that is stuck, as on a link that loses large packets, gets
   * no bypass: leases would hide that no write can commit.
   */
  #needsBypass(): boolean {
    if (this.stream.unackedBytes < BACKLOG_BYTES) return false;
    const [oldest] = this.#inFlight.values();
    const movedMs = Math.max(this.stream.ackedMs, oldest?.sentMs ?? Infinity);
    return this.parts.clock.monotonicMs() - movedMs < OUTAGE_MS;
  }

  /** Sends a heartbeat by the bypass, for the slots in which the follower is in sync. It only renews leases, and confirms. */
  #beatPastRecords(all: readonly Progress[]): void {
    const copies = all.filter(({ counts }) => counts);
    if (copies.length === 0) return;
    const { sentMs, sentWallMs, asks } = this.#sentNow(copies);
    this.bypass.send(this.#nextHeartbeat(copies), ({ refusedSlots }) => {
      for (const [i, progress] of copies.entries()) {
        const isGranted = this.stream.slots.get(progress.slot) === progress &&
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
    const number = ++this.#number;
    const slots = copies.map(({ slot }) => slot);
    const epochs = copies.map(({ owner }) => owner.epoch);
    const committedLsns = copies.map(({ owner }) => owner.committedLsn);
    const clocks = ownership.clocks.forHeartbeat(slots, this.#wallAheadMs);
    const { transfer } = this.stream;
    const isStartingIndexes = this.parts.builds.isStarting || undefined;
    return { number, epochs, committedLsns, comparedSlot, transfer, isStartingIndexes, ...clocks };
  }

  #leaseRenewed(reply: HeartbeatReply): void {
    const { number, refusedSlots, refusedEpochs, digest, stopping } = reply;
    const heartbeat = this.#inFlight.get(number);
    if (heartbeat === undefined) return;
    for (const earlier of this.#inFlight.keys()) if (earlier <= number) this.#inFlight.delete(earlier);
    const nowMs = this.parts.clock.monotonicMs();
    this.patience.answered(nowMs - heartbeat.sentMs, nowMs);
    this.roundTrips.add(nowMs - heartbeat.sentMs, nowMs);
    this.parts.roundTrips.observe(nowMs - heartbeat.sentMs);
    const refused = new Map(refusedSlots.map((slot, i) => [slot, refusedEpochs[i]!]));
    const released = releasedBy(reply);
    const asked = reply.readRequest && new Set(reply.readRequest.slots);
    const unbuilt = new Set(reply.unbuilt?.slots);
    for (const [i, progress] of heartbeat.copies.entries()) {
      const { owner, slot } = progress;
      // The reply counts only for the epoch that the heartbeat named.
      if (this.stream.slots.get(slot) !== progress) continue;
      progress.askedMs = undefined;
      progress.downSinceMs = undefined;
      progress.isStopping = stopping;
      progress.lacksIndexes = unbuilt.has(slot);
      progress.memoryShare = reply.memoryShare ?? 0;
      progress.diskShortage = reply.diskShortage
        ? `at the follower ${this.stream.address}, ${reply.diskShortage}`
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
    this.troubles.review();
    if (reply.readRequest !== undefined) this.#heardReads(reply.readRequest);
    if (stopping) this.parts.wake();
    if (reply.wallMs !== undefined) this.#heardWallClock(reply.wallMs);
  }

  #heardReads({ readSlots, readNames }: ReadRequest): void {
    for (const [i, name] of readNames.entries()) {
      if (this.stream.slots.has(readSlots[i]!)) this.parts.keyRead(readSlots[i]!, readBinary(name));
    }
  }

  /**
   * Records how far the follower's wall clock is ahead. The follower needs that bound to tell skew from delay, so the
   * first one is sent at once.
   */
  #heardWallClock(wallMs: number): void {
    const isFirst = this.#wallAheadMs === undefined;
    this.#wallAheadMs = wallMs - this.parts.clock.wallMs();
    if (isFirst) this.beat();
  }
}

/** The slots that a former owner has released in this reply, each with its readers. */
function releasedBy({ releasedSlots, releasedReaders }: HeartbeatReply): Map<number, NodeRef[]> {
  const released = new Map<number, NodeRef[]>(releasedSlots.map((slot) => [slot, []]));
  releasedReaders?.nodes.forEach((node, i) => released.get(releasedReaders.slots[i]!)?.push(node));
  return released;
}
