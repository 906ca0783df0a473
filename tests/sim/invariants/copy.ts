import type { NodeRef } from "../../../core/ring/ring.ts";
import type { LogRecord } from "../../../core/storage/log/record.ts";
import { placeInLineage } from "./truth.ts";

/** The state that was last seen of one slot's copy at one node; it outlives the node's processes, as the disk does. */
export class Copy {
  incarnation = 0;
  lastLsn = 0;
  lastEpoch = 0;
  durableLsn = 0;
  committedLsn = 0;
  highestEpoch = 0;
  /** Damaged, or another copy takes its place: nothing is expected of it. */
  unusable = false;
  busy = false;
  /**
   * Where its log ended before the disk came back with less, perhaps. Nothing is expected of the copy until it has all of
   * that again, or the log of a later owner.
   */
  had: { readonly epoch: number; readonly lsn: number } | undefined;
  /** By place of the LSN in its lineage, above the committed ones at least. */
  readonly epochs: (number | undefined)[] = [0];
  /** When the node last deleted it, it had all through here of the slot's history, and the ring was in that epoch. */
  deleted = { durableLsn: 0, inEpoch: 0 };
  /** The record at `lastLsn`. Another object there is another record. */
  lastRecord: LogRecord | undefined;
  /** The epoch that the node took itself for the owner of; 0: none. */
  ownEpoch = 0;
  /** Since when, by the node's monotonic clock. */
  ownSinceMs = 0;
  /**
   * Until when it lacked something that it {@link had}, by the same clock, if that was after `ownSinceMs`. The records of its
   * own epoch end that, too.
   */
  lackedMs = 0;
  /** Whether it would have answered at the last look. */
  answers = false;
  /** The commit mark when that epoch began. */
  committedAtStart = 0;
  /** The epoch in which it went on although the ring had a later one. */
  replacedInEpoch = 0;
  /** The epoch in which it was first seen to answer. */
  answeredInEpoch = 0;
  /** These were last compared with each other. */
  checkedIsr: unknown;
  checkedEntry: unknown;

  constructor(readonly nodeId: string, readonly slot: number) {}

  /** Whether nothing has happened to the log since the last look. */
  isAt(incarnation: number, { log, highestEpoch }: ReplicaView): boolean {
    return log.lastLsn === this.lastLsn && log.tail.at(-1) === this.lastRecord &&
      log.durableLsn === this.durableLsn &&
      log.committedLsn === this.committedLsn && log.lastEpoch === this.lastEpoch &&
      incarnation === this.incarnation && highestEpoch === this.highestEpoch &&
      isUnusable(log) === this.unusable && !this.busy;
  }

  /** The log goes on in another lineage: nothing that was seen of it says anything about what is there now. */
  jumped({ committedLsn }: LogView): void {
    this.lastLsn = this.durableLsn = this.committedLsn = committedLsn - 1;
    this.lastEpoch = 0;
    this.lastRecord = undefined;
    this.epochs.length = 0;
  }

  /** The disk comes back with less than it had, perhaps. */
  reduced(): void {
    const epoch = this.epochs[placeInLineage(this.durableLsn)] ?? this.lastEpoch;
    this.had ??= { epoch, lsn: this.durableLsn };
    this.unusable = true;
  }

  /** Looks whether a copy that came back with less has everything again. */
  recovers(log: LogView, acknowledgedLsn: number): void {
    const { durableLsn } = log;
    if (this.had === undefined || isUnusable(log) || durableLsn < acknowledgedLsn) return;
    const epoch = recordAt(log, durableLsn)?.epoch ?? log.committedEpoch ?? 0;
    const { epoch: before, lsn } = this.had;
    if (epoch > before || (epoch === before && durableLsn >= lsn)) this.had = undefined;
  }

  take(incarnation: number, { log, highestEpoch }: ReplicaView): void {
    this.incarnation = incarnation;
    this.lastLsn = log.lastLsn;
    this.lastEpoch = log.lastEpoch;
    this.lastRecord = log.tail.at(-1);
    this.durableLsn = log.durableLsn;
    this.committedLsn = log.committedLsn;
    this.highestEpoch = highestEpoch;
    this.unusable = isUnusable(log) || this.had !== undefined;
    this.busy = false;
  }
}

/** The record of the tail with this LSN. */
export function recordAt({ tail, committedLsn }: LogView, lsn: number): LogRecord | undefined {
  const record = tail[placeInLineage(lsn) - placeInLineage(committedLsn) - 1];
  return record?.lsn === lsn ? record : undefined;
}

export function isUnusable(log: LogView): boolean {
  return log.damage !== undefined;
}

/** A data node or a standby, as the checkers see it. They look after every event of its process, so looking must be cheap. */
export interface ReplicaNode {
  readonly self: NodeRef;
  /** Undefined as long as the node's storage is not open; then a view of each slot, the same object every time or not. */
  replica(slot: number): ReplicaView | undefined;
}

/** A slot at a node, as it is at the moment of each look. */
export interface ReplicaView {
  /** `engine.slot(slot)` is one. */
  readonly log: LogView;
  /** The node's storage takes nothing any more. What it was doing then is half done, and the node ends. */
  readonly hasFailed: boolean;
  /** The highest epoch of the slot that the node knows: it refuses what is below. */
  readonly highestEpoch: number;
  /** By the node's own monotonic clock: until then it has promised not to serve the slot. */
  readonly notBeforeMs: number;
  /** There while this process takes itself for the owner of the slot. */
  readonly owner: OwnerView | undefined;
}

/** committedLsn <= durableLsn <= lastLsn */
export interface LogView {
  readonly lastLsn: number;
  readonly lastEpoch: number;
  readonly durableLsn: number;
  readonly committedLsn: number;
  readonly committedEpoch?: number;
  readonly digest: number;
  readonly blurredThroughLsn: number;
  readonly damage: { readonly reason: string } | undefined;
  /** Something is being done to the copy as a whole. */
  readonly busy?: string | undefined;
  /** The records above committedLsn. */
  readonly tail: readonly LogRecord[];
}

export interface OwnerView {
  readonly epoch: number;
  /** The owner goes by the ring's entry with this number. */
  readonly isrSeq: number;
  /** The members that count for a commit, the owner included. A new array whenever it changes. */
  readonly effectiveIsr: readonly NodeRef[];
  /** Where its log ended when its epoch began. */
  readonly startLsn: number;
  /** Whether it would answer a read or acknowledge a write at this moment; has no side effects. */
  readonly canAnswer: boolean;
}
