/** The invariants of replica logs: 3, 4, 5, 8, 12 and 14 in tests/sim/invariants.ts. */

import type { NodeRef, SlotEntry } from "../../../core/ring/ring.ts";
import { RecordKind } from "../../../core/storage/log/record.ts";
import { type Copy, isUnusable, type LogView, recordAt, type ReplicaView } from "./copy.ts";
import { placeInLineage, placesBetween, type SlotTruth } from "./truth.ts";

/** What the checks need besides the replica. */
export interface CopyContext {
  readonly truth: SlotTruth;
  /** The slot's entry in the committed ring. */
  readonly entry: () => SlotEntry | undefined;
  readonly violated: (what: string) => void;
  readonly count: (what: string) => void;
  /** Whether the node has a quarantined replica of the slot that reaches this record. */
  readonly isQuarantined: (epoch: number, lsn: number) => boolean;
  /** Whether a fault has corrupted or removed files. Only then may a replica be corrupt. */
  readonly isCorrupted: () => boolean;
}

/** Writes alone never advance a log this far. */
const JUMP_LSNS = 100_000_000;

/**
 * Compares a replica with its last observed state and with all other replicas, and records the new state. `dying`:
 * in the middle of an event, so committed records may not have been applied yet.
 */
export function checkLog(
  copy: Copy,
  self: NodeRef,
  view: ReplicaView,
  context: CopyContext,
  dying: boolean,
): void {
  const { log } = view;
  const { lineage } = context.truth;
  if (log.busy !== undefined) {
    checkListed(copy, log, context);
    // The replica counts again when the operation is done. After a crash it may be in either state.
    copy.busy = copy.unusable = true;
    return;
  }
  if (
    context.truth.isVoid(copy.committedLsn) && !isUnusable(log) &&
    log.committedLsn - copy.committedLsn > JUMP_LSNS
  ) {
    context.count("replica of another lineage");
    copy.jumped(log);
  }
  copy.recovers(log, context.truth.acknowledged);
  if (copy.incarnation !== self.incarnation) checkRestart(copy, log, context);
  else checkEpochs(copy, view, context);
  if (!isUnusable(log)) {
    readTail(copy, log, context);
    // Its records of an earlier lineage are no longer comparable.
    if ((log.committedEpoch ?? 0) >= lineage) readCommits(copy, view, context, dying || view.hasFailed);
  } else if (copy.ownEpoch > 0 && !copy.unusable) {
    // An owner can find its replica corrupt while it applies a commit, and its followers still hear of that commit.
    context.truth.committed = Math.max(context.truth.committed, log.committedLsn);
  }
  checkListed(copy, log, context);
  copy.take(self.incarnation, view);
  copy.epochs.length = Math.min(copy.epochs.length, placeInLineage(log.lastLsn) + 1);
}

/** A restart must find all that was reported durable, unless the replica is known to be corrupt. */
function checkRestart(copy: Copy, log: LogView, context: CopyContext): void {
  const { truth, entry, violated, count } = context;
  copy.ownEpoch = 0;
  copy.answers = false;
  copy.answeredInEpoch = 0;
  if (copy.had !== undefined && !isUnusable(log) && log.durableLsn < truth.acknowledged) {
    const isListed = entry()?.isr.some(({ id }) => id === copy.nodeId);
    if (isListed) count("in sync by the ring, came back without acknowledged writes");
  }
  if (copy.incarnation === 0 || copy.unusable) return;
  if (log.damage !== undefined && !context.isCorrupted()) {
    violated(`restarted with a corrupt replica on an intact disk: ${log.damage.reason}`);
  }
  if (isUnusable(log)) return;
  if (log.durableLsn < copy.durableLsn) {
    violated(`restarted with the log durable through ${log.durableLsn}, before through ${copy.durableLsn}`);
  }
  const durableEpoch = copy.epochs[placeInLineage(copy.durableLsn)];
  const found = recordAt(log, copy.durableLsn)?.epoch;
  if (found !== undefined && durableEpoch !== undefined && found !== durableEpoch) {
    violated(`restarted with epoch ${found} at lsn ${copy.durableLsn}, before it was ${durableEpoch}`);
  }
  if (log.lastLsn > log.committedLsn) count("restarted with an uncommitted tail");
}

/** Invariant 8: the highest known epoch never falls, and no record has a higher one. */
function checkEpochs(copy: Copy, { log, highestEpoch }: ReplicaView, context: CopyContext): void {
  const { violated, count } = context;
  if (highestEpoch < copy.highestEpoch) {
    violated(`its highest epoch fell from ${copy.highestEpoch} to ${highestEpoch}`);
  }
  if (log.lastEpoch > highestEpoch) {
    violated(`its log has epoch ${log.lastEpoch}, above its highest epoch ${highestEpoch}`);
  }
  // A replica that has become empty was deleted. The ring decides whether that was allowed.
  const isDropped = !isUnusable(log) && log.lastLsn === 0 && copy.committedLsn > 0;
  if (isDropped) checkDropped(copy, context);
  if (log.committedLsn < copy.committedLsn && !isUnusable(log) && !isDropped) {
    violated(`committed through ${log.committedLsn}, before through ${copy.committedLsn}`);
  }
  if (log.lastLsn < copy.lastLsn && !isDropped) count("log cut");
  if (copy.busy && !isDropped) count("replica replaced");
}

/**
 * Invariant 12, for orphaned replicas: each of their records, committed or not, is in the slot's history or
 * quarantined, or can never commit, because a later epoch has committed without it.
 */
function checkDropped(copy: Copy, { truth, entry, violated, count, isQuarantined }: CopyContext): void {
  const { epochs, committedLsn, lastEpoch, lastLsn, durableLsn } = copy;
  count("replica dropped");
  copy.deleted = { durableLsn, inEpoch: entry()?.epoch ?? 0 };
  if (truth.lineage > 0 || isQuarantined(lastEpoch, lastLsn)) return;
  for (const place of placesBetween(committedLsn, lastLsn)) {
    const epoch = epochs[place];
    const committed = truth.epochs[place];
    const agree = epoch === undefined || committed === undefined || epoch === committed;
    if (place <= placeInLineage(truth.committed) && agree) continue;
    if ((epoch ?? lastEpoch) < (truth.epochs[placeInLineage(truth.committed)] ?? 0)) continue;
    violated(`deleted with a record (epoch ${epoch}, place ${place}) that the slot's history does not have`);
  }
}

/** Invariant 4: two logs with the same epoch at one LSN are equal up to it. */
function readTail(copy: Copy, log: LogView, { truth, violated, count }: CopyContext): void {
  const { tail, committedLsn } = log;
  const { epochs } = copy;
  const same = copy.lastLsn <= committedLsn || recordAt(log, copy.lastLsn) === copy.lastRecord;
  if (!same) {
    for (const place of placesBetween(copy.durableLsn, copy.lastLsn)) {
      truth.withdraw(place, epochs[place], copy.nodeId);
    }
  }
  for (const [i, record] of tail.entries()) {
    const { lsn } = record;
    if (same && lsn <= copy.lastLsn) continue;
    const previous = tail[i - 1]?.epoch ?? log.committedEpoch ?? truth.epochs[placeInLineage(lsn - 1)];
    const place = placeInLineage(lsn);
    if (epochs[place] !== undefined && lsn <= copy.lastLsn && epochs[place] !== record.epoch) {
      count("diverged log repaired");
    }
    const problem = truth.sees(record, previous, copy.nodeId);
    if (problem !== undefined) violated(`the record (epoch ${record.epoch}, lsn ${lsn}) ${problem}`);
    epochs[place] = record.epoch;
    if (record.kind === RecordKind.Note) count("retry that changed nothing was logged");
    if (record.kind === RecordKind.Forget) count("client forgotten");
  }
}

/**
 * Invariant 5: the committed prefixes of all replicas agree, and so do the resulting states. Followers commit
 * last.
 */
function readCommits(
  copy: Copy,
  { log, owner }: ReplicaView,
  { truth, entry, violated }: CopyContext,
  dying: boolean,
): void {
  const { committedLsn, committedEpoch, digest } = log;
  if (committedLsn === copy.committedLsn && copy.incarnation !== 0) return;
  const { epochs } = copy;
  // If a log was truncated, extended and committed within one event, only its final state is visible.
  const known = committedEpoch === undefined || epochs[placeInLineage(committedLsn)] === committedEpoch;
  if (!known && copy.lastLsn < truth.acknowledged) truth.mayHaveParted = true;
  if (committedEpoch !== undefined) epochs[placeInLineage(committedLsn)] = committedEpoch;
  for (const place of placesBetween(copy.committedLsn, committedLsn)) {
    const problem = truth.commits(
      place,
      known || place === placeInLineage(committedLsn) ? epochs[place] : undefined,
    );
    if (problem !== undefined) violated(`the committed record at place ${place} ${problem}`);
  }
  // A replica that starts a lineage is committed before its owner begins.
  const isOwner = owner !== undefined || copy.ownEpoch > 0 ||
    (truth.lineage > 0 && entry()?.owner?.id === copy.nodeId);
  if (isOwner) truth.committed = Math.max(truth.committed, committedLsn);
  else if (committedLsn > truth.committed) {
    violated(`committed through lsn ${committedLsn}, the owners only through ${truth.committed}`);
  }
  if (dying || committedLsn < log.fuzzyThroughLsn) return;
  const problem = truth.digestAt(committedLsn, digest);
  if (problem !== undefined) violated(`committed through lsn ${committedLsn}, it ${problem}`);
}

/**
 * Invariants 3 and 12: an in-sync node keeps its replica, corrupt or not, and has all acknowledged records on
 * disk.
 */
function checkListed(copy: Copy, log: LogView, { truth, entry, violated }: CopyContext): void {
  if (!entry()?.isr.some(({ id }) => id === copy.nodeId)) return;
  // The replica of a forced owner becomes the initial state of its lineage.
  const isBecoming = truth.lineage > 0 && (log.committedEpoch ?? 0) <= truth.lineage;
  if (log.busy !== undefined && !isBecoming) {
    violated("its replica was dropped while the ring lists it as in sync");
  }
  if (log.damage === undefined && copy.had === undefined && log.durableLsn < truth.acknowledged) {
    violated(
      `in sync by the ring, but durable through ${log.durableLsn} only; ${truth.acknowledged} was acknowledged`,
    );
  }
}
