import type { NodeRef, SlotEntry } from "../../../core/ring/ring.ts";
import { RecordKind } from "../../../core/storage/log/record.ts";
import { type Copy, isUnusable, type LogView, recordAt, type ReplicaView } from "./copy.ts";
import { placeInLineage, placesBetween, type SlotTruth } from "./truth.ts";

/** The checks of a copy need this besides the copy. */
export interface CopyContext {
  readonly truth: SlotTruth;
  /** The slot's entry in the ring as it really is. */
  readonly entry: () => SlotEntry | undefined;
  readonly violated: (what: string) => void;
  readonly count: (what: string) => void;
  /** Whether the node has a copy of the slot in its folder aside/ that goes so far. */
  readonly isAside: (epoch: number, lsn: number) => boolean;
  /** Whether bits of some disk were turned over, or files are missing: only then may copies be damaged. */
  readonly isRotten: () => boolean;
}

/** No log gets so far ahead by writes. */
const JUMP_LSNS = 100_000_000;

/**
 * Compares a copy with what was last seen of it and with all other copies, and takes note of it. `dying`: in the middle
 * of an event, so that what is committed may not have been applied yet.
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
    // What the copy becomes counts when that is done. After a crash it may be either.
    copy.busy = copy.unusable = true;
    return;
  }
  if (
    context.truth.isVoid(copy.committedLsn) && !isUnusable(log) &&
    log.committedLsn - copy.committedLsn > JUMP_LSNS
  ) {
    context.count("copy of another lineage");
    copy.jumped(log);
  }
  copy.recovers(log, context.truth.acknowledged);
  if (copy.incarnation !== self.incarnation) checkRestart(copy, log, context);
  else checkEpochs(copy, view, context);
  if (!isUnusable(log)) {
    readTail(copy, log, context);
    // What the copy has of an earlier lineage is not comparable any more.
    if ((log.committedEpoch ?? 0) >= lineage) readCommits(copy, view, context, dying || view.hasFailed);
  }
  checkListed(copy, log, context);
  copy.take(self.incarnation, view);
  copy.epochs.length = Math.min(copy.epochs.length, placeInLineage(log.lastLsn) + 1);
}

/** Checks that a restart finds all that was reported as durable, but for what is known to be damaged. */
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
  if (log.damage !== undefined && !context.isRotten()) {
    violated(`restarted with a damaged copy on a good disk: ${log.damage.reason}`);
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

/** Invariant 8: the highest epoch known never falls, and nothing above it stands in the log. */
function checkEpochs(copy: Copy, { log, highestEpoch }: ReplicaView, context: CopyContext): void {
  const { violated, count } = context;
  if (highestEpoch < copy.highestEpoch) {
    violated(`its highest epoch fell from ${copy.highestEpoch} to ${highestEpoch}`);
  }
  if (log.lastEpoch > highestEpoch) {
    violated(`its log has epoch ${log.lastEpoch}, above its highest epoch ${highestEpoch}`);
  }
  // One that had something and has nothing was deleted: whether that was right, the ring says.
  const isDropped = !isUnusable(log) && log.lastLsn === 0 && copy.committedLsn > 0;
  if (isDropped) checkDropped(copy, context);
  if (log.committedLsn < copy.committedLsn && !isUnusable(log) && !isDropped) {
    violated(`committed through ${log.committedLsn}, before through ${copy.committedLsn}`);
  }
  if (log.lastLsn < copy.lastLsn && !isDropped) count("log cut");
  if (copy.busy && !isDropped) count("copy replaced");
}

/**
 * Invariant 12, for copies that no ring lists: all that one had, committed there or not, is in the slot's history, or lies
 * aside.
 */
function checkDropped(copy: Copy, { truth, entry, violated, count, isAside }: CopyContext): void {
  const { epochs, committedLsn, lastEpoch, lastLsn, durableLsn } = copy;
  count("copy dropped");
  copy.deleted = { durableLsn, inEpoch: entry()?.epoch ?? 0 };
  if (truth.lineage > 0 || isAside(lastEpoch, lastLsn)) return;
  for (const place of placesBetween(committedLsn, lastLsn)) {
    const [epoch, committed] = [epochs[place], truth.epochs[place]];
    const agree = epoch === undefined || committed === undefined || epoch === committed;
    if (place <= placeInLineage(truth.committed) && agree) continue;
    violated(`deleted with a record (epoch ${epoch}, place ${place}) that the slot's history does not have`);
  }
}

/** Invariant 4: two logs with the same epoch at one LSN are the same through there. */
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
      count("log parted from another and was brought back");
    }
    const problem = truth.sees(record, previous, copy.nodeId);
    if (problem !== undefined) violated(`the record (epoch ${record.epoch}, lsn ${lsn}) ${problem}`);
    epochs[place] = record.epoch;
    if (record.kind === RecordKind.Note) count("retry that changed nothing was logged");
    if (record.kind === RecordKind.Forget) count("client forgotten");
  }
}

/** Invariant 5: the committed prefixes of all copies agree, and so do the states they make. Followers commit last. */
function readCommits(
  copy: Copy,
  { log, owner }: ReplicaView,
  { truth, entry, violated }: CopyContext,
  dying: boolean,
): void {
  const { committedLsn, committedEpoch, digest } = log;
  if (committedLsn === copy.committedLsn && copy.incarnation !== 0) return;
  const { epochs } = copy;
  // A log that was cut, continued and committed within one event shows only where it stands now.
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
  // A copy that becomes the first state of a lineage is committed before its owner begins.
  const isOwner = owner !== undefined || copy.ownEpoch > 0 ||
    (truth.lineage > 0 && entry()?.owner?.id === copy.nodeId);
  if (isOwner) truth.committed = Math.max(truth.committed, committedLsn);
  else if (committedLsn > truth.committed) {
    violated(`committed through lsn ${committedLsn}, the owners only through ${truth.committed}`);
  }
  if (dying || committedLsn < log.blurredThroughLsn) return;
  const problem = truth.digestAt(committedLsn, digest);
  if (problem !== undefined) violated(`committed through lsn ${committedLsn}, it ${problem}`);
}

/** Invariants 3 and 12: a member in sync keeps its copy, damaged or not, and has on its disk all that was acknowledged. */
function checkListed(copy: Copy, log: LogView, { truth, entry, violated }: CopyContext): void {
  if (!entry()?.isr.some(({ id }) => id === copy.nodeId)) return;
  // One that an owner was forced on becomes the first state of its lineage.
  const isBecoming = truth.lineage > 0 && (log.committedEpoch ?? 0) <= truth.lineage;
  if (log.busy !== undefined && !isBecoming) {
    violated("its copy was given up while the ring lists it as in sync");
  }
  if (log.damage === undefined && copy.had === undefined && log.durableLsn < truth.acknowledged) {
    violated(
      `in sync by the ring, but durable through ${log.durableLsn} only; ${truth.acknowledged} was acknowledged`,
    );
  }
}
