/** Sends snapshots over a link, throttled so that requests and other slots go on. */

import { known } from "../platform/assert.ts";
import { ByteWriter } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { RESUME_MS } from "../platform/timing.ts";
import type { Progress } from "./progress.ts";
import type { Engine } from "../storage/engine.ts";
import type { OutgoingSnapshot } from "../storage/snapshot.ts";
import type { PartialSnapshot, SnapshotEnd } from "../../proto/gen/kv/v1/cluster.ts";
import type { TransferStatus } from "../../proto/gen/kv/v1/kv.ts";

interface PartLimits {
  readonly partBytes: number;
  /** About the longest time for which building one part of a snapshot blocks the event loop. */
  readonly partMs: number;
  /**
   * The most parts of snapshots that may be sent and not yet acknowledged. It is limited, because at the follower the
   * records of other slots queue behind them.
   */
  readonly partsMax: number;
}

/** The pace while no client writes, or while clients write so much that the snapshot must hurry. */
export const SWIFT: PartLimits = { partBytes: 256 << 10, partMs: 4, partsMax: 12 };
/**
 * The limits for sending snapshots while clients write. They are so low that one part of a snapshot delays a client, at
 * the owner or the follower, by no more than a write takes.
 */
export const GENTLE: PartLimits = { partBytes: 64 << 10, partMs: 1, partsMax: 3 };
/** Clients count as writing for this long after a write, so ten per second are no load yet. */
const WRITING_MS = 100;
/**
 * Snapshots go at full pace while the log that is kept for the follower exceeds this share of the snapshot bytes sent,
 * because the follower must replay all of that log.
 */
const SPOOL_SHARE = 0.25;
const RECORDS_PER_LOOK = 16;
const REST_MS_MAX = 100;

/** Bounds what a node sends in snapshots, over all its links together. */
export class TransferBudget {
  /** The earliest time at which the node may send the next part of any snapshot. */
  notBeforeMs = 0;

  constructor(private readonly bytesPerSecond: number) {}

  spend(bytes: number, nowMs: number): void {
    this.notBeforeMs = Math.max(this.notBeforeMs, nowMs) + 1000 * bytes / this.bytesPerSecond;
  }
}

/**
 * What the first part of a snapshot tells the follower: the snapshot's ID, and the LSN up to which values are left out
 * because the follower has them.
 */
export type Beginning = Pick<OutgoingSnapshot, "since" | "id">;

interface SnapshotListener {
  /** Sends a part. `begin` comes with the first one, `end` with the last. */
  send(progress: Progress, records: Uint8Array, begin: Beginning | undefined, end?: SnapshotEnd): void;
  /** Reports that the owner's replica is unreadable or corrupt, so that the rest of the snapshot will not come. */
  unreadable(progress: Progress): void;
}

interface Part {
  readonly sending: Sending;
  /** The part's position in its snapshot, from 0. */
  readonly number: number;
  readonly records: Uint8Array;
  readonly startMs: number;
  readonly pace: PartLimits;
  /** Whether the part ends its snapshot. Such a part is smaller than others. */
  readonly last: boolean;
}

interface Sending {
  readonly progress: Progress;
  readonly snapshot: OutgoingSnapshot;
  /** How many parts were built. */
  parts: number;
  /** The next part, as far as it is built. */
  part: ByteWriter;
}

/** A snapshot whose stream broke. */
interface Suspended {
  readonly sending: Sending;
  /** The snapshot's unacknowledged parts, which may not have arrived. */
  readonly unacked: readonly Part[];
  readonly cancelExpiry: Cancel;
}

/**
 * Slots of about this total size are read together, since their records are interleaved on the disk. With more,
 * their recent records would have to be kept for longer.
 */
export const GROUP_BYTES = 16 << 20;

/**
 * Sends a few slots at a time, in small parts, at a limited rate, and slower while clients write. Each part wakes
 * both ends, so parts are larger while no client waits.
 */
export class SnapshotSender {
  /** The replicas that wait for a snapshot, each with the LSN after which the follower lacks changes. */
  readonly #waiting = new Map<Progress, number>();
  /** The slots that are read together. */
  readonly #group = new Map<Progress, Sending>();
  readonly #suspended = new Map<Progress, Suspended>();
  /** How many more bytes of slots may join the group of slots whose snapshots are read from the disk together. */
  #freeBytes = GROUP_BYTES;
  /** The snapshot that is being read. */
  #current: Sending | undefined;
  /** The region of the disk that the current snapshot is being read from. */
  #stretch = 0;
  readonly #unacked: Part[] = [];
  /** When a part was last acknowledged. */
  #ackedMs = 0;
  /** The lowest latency of a part while clients wrote, since the sender was last idle. */
  #quickestMs = Infinity;
  #writtenMs = -Infinity;
  /** The monotonic time before which no part is sent, because acknowledgements have slowed down. */
  #throttledUntilMs = 0;
  /** When this sender last went from idle to having snapshots to send to its follower. */
  sinceMs = 0;
  #bytesSent = 0;
  #timer: Cancel | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly clock: Clock,
    private readonly budget: TransferBudget,
    private readonly listener: SnapshotListener,
  ) {}

  /**
   * Queues a snapshot of one slot for the follower. Rows that have not changed after the LSN `since` are sent without
   * their values, because the follower has those.
   */
  add(progress: Progress, since: number): void {
    this.#beginSeries();
    this.#waiting.set(progress, since);
    this.#pump();
  }

  #beginSeries(): void {
    if (this.isBusy) return;
    this.sinceMs = this.clock.monotonicMs();
    this.#bytesSent = 0;
    this.#quickestMs = Infinity;
  }

  /** Notes that a client has written to one of this follower's slots, which slows the pace. */
  clientWrote(): void {
    this.#writtenMs = this.clock.monotonicMs();
  }

  /** Abandons a slot's snapshot, because the follower no longer needs one, or needs another one. */
  drop(progress: Progress): void {
    this.#takeSuspended(progress);
    this.#waiting.delete(progress);
    if (this.#leave(progress)) this.#pump();
  }

  /** Stops sending because the stream broke. The snapshots that have begun can {@link resume} for a while. */
  suspend(): void {
    const ended = this.#unacked.filter(({ last }) => last).map(({ sending }) => sending);
    for (const sending of [...ended, ...this.#group.values()]) {
      const { progress } = sending;
      this.#takeSuspended(progress);
      const unacked = this.#unacked.filter((part) => part.sending === sending);
      const cancelExpiry = this.clock.after(RESUME_MS, () => this.#suspended.delete(progress));
      this.#suspended.set(progress, { sending, unacked, cancelExpiry });
    }
    this.#waiting.clear();
    for (const progress of this.#group.keys()) this.#leave(progress);
    this.#unacked.length = 0;
    this.#timer?.();
    this.#timer = undefined;
  }

  /** Continues the snapshot of which the follower has the first parts. Returns false if it needs a new one. */
  resume(progress: Progress, since: number, partial: PartialSnapshot | undefined): boolean {
    const suspended = this.#takeSuspended(progress);
    if (suspended === undefined || partial?.id !== suspended.sending.snapshot.id) return false;
    const { sending, unacked } = suspended;
    const missing = unacked.filter(({ number }) => number >= partial.parts);
    if (sending.snapshot.since > since || partial.parts + missing.length !== sending.parts) return false;
    this.#beginSeries();
    progress.snapshotAt(sending.snapshot.lsn);
    if (!unacked.some(({ last }) => last)) {
      this.#group.set(progress, sending);
      this.#freeBytes = 0;
    }
    for (const part of missing) this.#send({ ...part, startMs: this.clock.monotonicMs() });
    this.#pump();
    return true;
  }

  #takeSuspended(progress: Progress): Suspended | undefined {
    const suspended = this.#suspended.get(progress);
    this.#suspended.delete(progress);
    suspended?.cancelExpiry();
    return suspended;
  }

  get isBusy(): boolean {
    return this.#slots > 0;
  }

  /** The progress of the snapshots that are being sent, or undefined if there are none. */
  get progress(): TransferStatus | undefined {
    const slots = this.#slots;
    if (slots === 0) return undefined;
    let bytesLeft = 0;
    // The slots of a group are read together, so nearly all of it may be in parts that are not full yet.
    for (const { snapshot, part } of this.#group.values()) bytesLeft += snapshot.bytesLeft + part.length;
    for (const { slot } of this.#waiting.keys()) bytesLeft += this.engine.slot(slot).bytes;
    const seconds = (this.clock.monotonicMs() - this.sinceMs) / 1000;
    const bytesPerSecond = seconds > 0 ? this.#bytesSent / seconds : 0;
    return { slots, bytesSent: this.#bytesSent, bytesLeft, bytesPerSecond };
  }

  /** Notes that the follower has fsynced this many more parts, and sends further ones. */
  acked(parts: number): void {
    const nowMs = this.clock.monotonicMs();
    const acked = this.#unacked.splice(0, parts);
    if (acked.length > 0) {
      // The time that a part queued behind the previous one does not count.
      const tookMs = (nowMs - Math.max(acked[0]!.startMs, this.#ackedMs)) / acked.length;
      const pauseMs = Math.min(REST_MS_MAX, this.#pauseMs(acked, tookMs));
      this.#throttledUntilMs = nowMs + pauseMs;
      this.#ackedMs = nowMs;
    }
    this.#pump();
  }

  /**
   * Returns how long to pause before the next part. While clients write, a latency above the lowest shows that one end
   * is busy. The sender then pauses for the difference, which leaves the CPU to requests.
   */
  #pauseMs(acked: readonly Part[], tookMs: number): number {
    if (acked[0]!.pace === SWIFT) return 0;
    const laterMs = Math.max(0, tookMs - this.#quickestMs);
    if (!acked.some(({ last }) => last)) this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    return laterMs;
  }

  get #slots(): number {
    return this.#waiting.size + this.#group.size;
  }

  get #pace(): PartLimits {
    const { spool, limits } = this.engine;
    if (spool.bytes > SPOOL_SHARE * Math.max(limits.checkpointBytes, this.#bytesSent)) return SWIFT;
    return this.clock.monotonicMs() - this.#writtenMs >= WRITING_MS ? SWIFT : GENTLE;
  }

  /** Sends the next part when it is due, one per turn. */
  #pump(): void {
    if (this.#timer !== undefined || this.#unacked.length >= this.#pace.partsMax) return;
    if (!this.isBusy) return;
    const waitMs = Math.max(this.#throttledUntilMs, this.budget.notBeforeMs) - this.clock.monotonicMs();
    if (waitMs > 0) return this.#pumpAfter(waitMs);
    if (this.#freeBytes > 0 && this.#waiting.size > 0) this.#take();
    else this.#sendPart();
    this.#pumpAfter(0);
  }

  #pumpAfter(waitMs: number): void {
    const pump = () => {
      this.#timer = undefined;
      this.#pump();
    };
    this.#timer = waitMs > 0 ? this.clock.after(waitMs, pump) : this.clock.inSlice(pump);
  }

  /**
   * Begins the snapshot of the next waiting slot, and adds it to the group of slots that are read from the disk
   * together.
   */
  #take(): void {
    const [progress, since] = known(this.#waiting.entries().next().value, "a slot that waits for its turn");
    this.#waiting.delete(progress);
    this.#freeBytes -= this.engine.slot(progress.slot).bytes;
    const snapshot = this.engine.outgoingSnapshot(progress.slot, since);
    progress.snapshotAt(snapshot.lsn);
    this.#group.set(progress, { progress, snapshot, parts: 0, part: new ByteWriter() });
  }

  /** Removes the slot from the group that is read together, and returns whether it was in it. */
  #leave(progress: Progress): boolean {
    if (this.#current?.progress === progress) this.#current = undefined;
    const wasThere = this.#group.delete(progress);
    if (this.#group.size === 0) this.#freeBytes = GROUP_BYTES;
    return wasThere;
  }

  /** Reads more rows of the snapshots in progress, and sends a part if one is full or ends its snapshot. */
  #sendPart(): void {
    const startMs = this.clock.monotonicMs();
    const pace = this.#pace;
    this.#freeBytes = 0;
    const made = this.#read(pace, startMs + pace.partMs);
    if (made === undefined) return;
    const { sending, last } = made;
    const records = sending.part.take();
    if (last) this.#leave(sending.progress);
    else sending.part = new ByteWriter(pace.partBytes);
    this.#send({ sending, number: sending.parts++, records, startMs, pace, last });
  }

  #send(part: Part): void {
    const { sending: { progress, snapshot }, number, records, startMs, last } = part;
    this.#bytesSent += records.length;
    this.#unacked.push(part);
    this.budget.spend(records.length, startMs);
    const { lsn, epoch, newestLsn } = snapshot;
    const begin = number === 0 ? snapshot : undefined;
    this.listener.send(progress, records, begin, last ? { lsn, epoch, newestLsn } : undefined);
  }

  /** Reads until a part is full or a slot ends. Returns undefined if it is time to yield first. */
  #read(
    { partBytes }: PartLimits,
    untilMs: number,
  ): { readonly sending: Sending; readonly last: boolean } | undefined {
    for (let i = 1; this.#group.size > 0; i++) {
      const sending = this.#nearest();
      try {
        const next = sending.snapshot.records.next();
        if (next.done) return { sending, last: true };
        sending.part.bytes(next.value);
        if (next.value.length === 0 && this.clock.monotonicMs() >= untilMs) return undefined;
      } catch (error) {
        if (!(error instanceof KvError)) throw error;
        this.#leave(sending.progress);
        this.listener.unreadable(sending.progress);
        continue;
      }
      if (sending.part.length >= partBytes) return { sending, last: false };
      if (i % RECORDS_PER_LOOK === 0 && this.clock.monotonicMs() >= untilMs) return undefined;
    }
    return undefined;
  }

  /**
   * Returns the snapshot in progress whose next row lies first on the disk, so that reading stays sequential. On a tie
   * it stays with the snapshot that is being read.
   */
  #nearest(): Sending {
    if (this.#current !== undefined && this.#current.snapshot.stretch === this.#stretch) return this.#current;
    let nearest: Sending | undefined;
    for (const each of this.#group.values()) {
      if (nearest === undefined || each.snapshot.stretch < nearest.snapshot.stretch) nearest = each;
    }
    this.#current = known(nearest, "a slot that is being read");
    this.#stretch = this.#current.snapshot.stretch;
    return this.#current;
  }
}
