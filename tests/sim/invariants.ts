/**
 * The invariants that hold for each slot at every moment of a run, each with the file that checks it.
 *
 *     R       the slot's entry in the ring                e(n)    the epoch in which node n considers itself the owner
 *     cm      the committed prefix of a log               E(n)    the replicas that owner n waits for
 *     dur     the durable prefix of a log                 H(n)    the highest epoch that node n knows
 *     A       the records acknowledged or read            can(n)  node n would serve a request now
 *
 *  1  Each write raises the ring's version by 1. Epoch and isrSeq never fall. A new owner (node and incarnation) has a
 *     higher epoch. The owner is in sync. The writer holds the lock. (ring.ts)
 *  2  e(n) = R.epoch => R.isr within E(n). (owners.ts)
 *  3  m in R.isr, not corrupt => A within dur(m). (this file, logs.ts)
 *  4  Two logs with the same epoch at an LSN are equal up to it. (logs.ts)
 *  5  Committed prefixes agree, and so do the resulting states. No follower commits before an owner. (logs.ts)
 *  6  can(n) and can(m) => n = m. can(n), f in E(n), f != n => now < notBefore(f), even if f has restarted.
 *     (this file, owners.ts)
 *  7  can(n) => all of E(n) durably have the log up to the start of n's epoch, and A is within cm(n). (owners.ts)
 *  8  One process appends per epoch. H(n) never falls, and no record of n has a later epoch. (owners.ts, logs.ts)
 *  9  At most one record per (client, sequence) is committed, and none after the client's eviction. (truth.ts)
 * 10  A committed record is durable on all of E; an acknowledged one on minInSync of R.isr. (owners.ts, this file)
 * 11  Reads and writes are linearizable, per key. (core/check)
 * 12  n has deleted its replica => n not in R.isr, and the slot's history has all of its records that could commit.
 *     At rest no orphaned replica is left. (logs.ts, space.ts)
 * 13  After the faults, slots with an intact in-sync replica accept writes, and their replicas converge. (run.ts)
 * 14  Durable records survive a restart, and are intact unless the disk was corrupted. (logs.ts)
 * 15  A lineage starts above all earlier versions. (truth.ts)
 * 16  A key is delegated to at most one holder. (delegations.ts)
 * 17  After the faults every transaction completes, and 15 s later no grant and no outbox row is left. (run.ts)
 * 18  Transactions, Redis commands and native calls together are strictly serializable. (core/check)
 * 19  A queue gives out each element once and in order, and no client stays blocked on one that has elements. Other
 *     collections agree with a serial replay. (../collections)
 * 20  At rest all trees are sound, each page belongs to exactly one key, and the disks are within their bound. (space.ts)
 * 21  No tracked read stays stale. (transactions/caching.ts)
 * 22  f holds a read lease => f's log reaches through A, and f is in E(n) whenever n commits in an epoch >= H(f).
 *     (readers.ts)
 * 23  The ring's level never falls, and rises only to what all members announce. (levels.ts)
 */

import type { Config } from "../../core/platform/config.ts";
import { minInSyncOf } from "../../core/ring/node_count.ts";
import { Copy } from "./invariants/copy.ts";
import { checkLog } from "./invariants/logs.ts";
import { checkOwner, leaveOwnership, type LiveNode, type OwnerContext } from "./invariants/owners.ts";
import { checkCommitWithReaders, checkReader } from "./invariants/readers.ts";
import type { RingTruth } from "./invariants/ring.ts";
import { placeInLineage, SlotTruth } from "./invariants/truth.ts";

/**
 * Checks a node after each event of its process, since no other node can have changed. Only changed slots are
 * checked in depth.
 */
export class Invariants {
  /** By slot: what its last dead owner had on disk. An owner replies before it applies, and may lose power in between. */
  readonly #unapplied = new Map<number, number>();
  readonly #truths: readonly SlotTruth[];
  readonly #copies: readonly Map<string, Copy>[];
  readonly #copiesByNode = new Map<string, readonly Copy[]>();
  /** The last observed process of each node, by ID. */
  readonly #nodes = new Map<string, LiveNode>();
  /** By slot: the last node that was seen serving. */
  readonly #answering: (LiveNode | undefined)[];
  readonly #contexts = new Map<string, readonly OwnerContext[]>();
  /**
   * By slot and `isrSeq`: whether the in-sync set was too small for writes in every ring that had it. An owner may go by
   * any of those rings.
   */
  readonly #isThin: readonly Map<number, boolean>[];
  /**
   * Complete replicas may return too late, so owners may continue without them. Their extra records must be kept.
   */
  mayPart = false;

  constructor(readonly rings: RingTruth, readonly options: InvariantOptions) {
    const slots = Array.from({ length: options.msn });
    this.#truths = slots.map(() => new SlotTruth());
    this.#copies = slots.map(() => new Map<string, Copy>());
    this.#answering = slots.map(() => undefined);
    this.#isThin = slots.map(() => new Map<number, boolean>());
    rings.onWrite((ring) => {
      const minInSync = minInSyncOf(ring, options.minInSync);
      for (const [slot, { isrSeq, isr }] of ring.slots.entries()) {
        const isThin = this.#isThin[slot]!;
        isThin.set(isrSeq, isr.length < minInSync && (isThin.get(isrSeq) ?? true));
      }
    });
    rings.onChange = (changed) => {
      for (const slot of changed) {
        const lineage = rings.ring?.slots[slot]?.lineage ?? 0;
        const problem = lineage === this.truth(slot).lineage ? undefined : this.truth(slot).forced(lineage);
        if (problem !== undefined) this.#violated(slot, problem);
        this.#checkMembers(slot);
      }
    };
  }

  /** All that is known of a slot. */
  truth(slot: number): SlotTruth {
    return this.#truths[slot]!;
  }

  /** Call it after each event of the node's process, and with `dying` when the power fails in the middle of one. */
  look(live: LiveNode, dying = false): void {
    if (live.node.replica(0) === undefined) return;
    const { self } = live.node;
    this.#nodes.set(self.id, live);
    const contexts = this.#contextsOf(live.name);
    for (const copy of this.#copiesAt(self.id)) {
      const { slot } = copy;
      const view = live.node.replica(slot)!;
      if (copy.had !== undefined) copy.lackedMs = live.nowMs();
      if (!dying) checkReader(live, view, contexts[slot]!);
      const committedBefore = copy.incarnation === self.incarnation ? copy.committedLsn : Infinity;
      const changed = !copy.isAt(self.incarnation, view);
      if (!changed && view.owner === undefined && copy.ownEpoch === 0) continue;
      const context = contexts[slot]!;
      if (changed) checkLog(copy, self, view, context, dying);
      if (view.owner === undefined) leaveOwnership(copy, context);
      if (view.owner !== undefined && dying) this.#unapplied.set(slot, view.log.durableLsn);
      if (view.owner === undefined || dying) continue;
      checkOwner(copy, live, view, committedBefore, context);
      if (view.log.committedLsn > committedBefore) {
        checkCommitWithReaders(live, view.owner, this.#nodes.values(), context);
      }
      if (view.owner.hasLease && !live.isMisled()) this.#answers(slot, live);
    }
  }

  /** The process of the node has ended. */
  ended(live: LiveNode): void {
    for (const [id, known] of this.#nodes) if (known.node === live.node) this.#nodes.delete(id);
    this.#answering.forEach((known, slot) => {
      if (known?.node === live.node) this.#answering[slot] = undefined;
    });
  }

  /** The node's last observed process, if it is alive. */
  liveNode(id: string): LiveNode | undefined {
    return this.#nodes.get(id);
  }

  /** The node's disk is gone, so nothing more is expected of it. */
  lost(id: string): void {
    for (const copy of this.#copiesAt(id)) copy.unusable = true;
  }

  /** The node's disk may have lost data. */
  reduced(id: string): void {
    for (const copy of this.#copiesAt(id)) copy.reduced();
  }

  /** Whether the slot has other in-sync replicas, none of them known to be bad. */
  othersAreGood(slot: number, id: string): boolean {
    const others = (this.rings.ring?.slots[slot]?.isr ?? []).filter((ref) => ref.id !== id);
    return others.length > 0 && others.every((ref) => this.#copies[slot]!.get(ref.id)?.unusable === false);
  }

  /** Whether the node's replica of the slot was unusable when last observed, or has corrupt values. */
  isDamaged(slot: number, nodeId: string): boolean {
    return this.#copies[slot]!.get(nodeId)?.unusable || this.#hasCorruptValues(slot, nodeId);
  }

  #hasCorruptValues(slot: number, nodeId: string): boolean {
    return (this.liveNode(nodeId)?.node.replica(slot)?.log.corruptRows?.size ?? 0) > 0;
  }

  /** Whether the slot has an in-sync replica other than `without` that is not known to be bad. */
  hasCopy(slot: number, without?: string): boolean {
    const isr = this.rings.ring?.slots[slot]?.isr ?? [];
    return isr.some(({ id }) => id !== without && this.#copies[slot]!.has(id) && !this.isDamaged(slot, id));
  }

  /**
   * Whether a node other than `without` has all writes that were acknowledged to their writers, in sync or not. Readers
   * may have seen more: a last replica that takes over must take the writes that were in flight for committed.
   */
  survives(slot: number, without: string): boolean {
    const { written } = this.truth(slot);
    return this.#copies[slot]!.values().some(({ nodeId, unusable, durableLsn }) =>
      nodeId !== without && !unusable && durableLsn >= written
    );
  }

  /** A client has received this version. `written`: as the result of its own write. */
  acknowledged(slot: number, lsn: number, written: boolean): void {
    const truth = this.truth(slot);
    if (truth.isVoid(lsn)) return;
    const problem = written && truth.thin.has(lsn)
      ? "was acknowledged with fewer members in sync than minInSync"
      : lsn > Math.max(truth.committed, this.#unapplied.get(slot) ?? 0)
      ? `was acknowledged, but owners have committed through ${truth.committed} only`
      : undefined;
    if (problem !== undefined) this.#violated(slot, `lsn ${lsn} ${problem}`);
    if (written) truth.written = Math.max(truth.written, lsn);
    if (lsn <= truth.acknowledged) return;
    truth.acknowledged = lsn;
    this.#checkMembers(slot);
  }

  /** Invariant 3: the acknowledged records are on the disks of all in-sync replicas, dead or alive. */
  #checkMembers(slot: number): void {
    const truth = this.truth(slot);
    for (const { id } of this.rings.ring?.slots[slot]?.isr ?? []) {
      const copy = this.#copies[slot]!.get(id);
      if (copy === undefined || copy.unusable || copy.durableLsn >= truth.acknowledged) continue;
      this.#violated(
        slot,
        `${id} is in sync by the ring, but durable through ${copy.durableLsn} only; ` +
          `${truth.acknowledged} was acknowledged`,
      );
    }
  }

  /** Invariant 6, first half: two nodes never serve a slot at once. */
  #answers(slot: number, live: LiveNode): void {
    const other = this.#answering[slot];
    this.#answering[slot] = live;
    if (other === undefined || other.node === live.node || other.isMisled()) return;
    if (other.node.replica(slot)?.owner?.hasLease) {
      this.#violated(slot, `both ${other.name} and ${live.name} would serve`);
    }
  }

  #violated(slot: number, what: string): void {
    if (this.mayPart || this.#hasWaited(slot)) this.truth(slot).part();
    else this.options.violated(`slot ${slot}: ${what}`);
  }

  /** Whether the owner returned with less data, and has waited for complete replicas as long as it must. */
  #hasWaited(slot: number): boolean {
    const copy = this.#copies[slot]!.get(this.rings.ring?.slots[slot]?.owner?.id ?? "");
    const waitedMs = copy === undefined ? 0 : copy.lackedMs - copy.ownSinceMs;
    return this.truth(slot).parted !== undefined || waitedMs > this.options.waitForCopiesMs;
  }

  /**
   * Lists the acknowledged records that an unclean election dropped and that exist nowhere: not at the current
   * owner, not in an orphaned replica, and not in the quarantine files named by `aside`.
   */
  lostRecords(aside: readonly string[]): string[] {
    return this.#truths.flatMap(({ parted }, slot) => {
      if (parted === undefined || parted.lsn === 0) return [];
      const { epoch, lsn } = parted;
      const { owner, isr = [] } = this.rings.ring?.slots[slot] ?? {};
      const hasIt = [...this.#copies[slot]!.values()].some(({ nodeId, lastLsn, epochs }) =>
        (nodeId === owner?.id || !isr.some(({ id }) => id === nodeId)) &&
        lastLsn >= lsn && epochs[placeInLineage(lsn)] === epoch
      );
      if (hasIt) return [];
      return isKept(aside, slot, epoch, lsn)
        ? []
        : [`slot ${slot}: no node has the acknowledged record (epoch ${epoch}, lsn ${lsn})`];
    });
  }

  #copy(slot: number, nodeId: string): Copy {
    const copies = this.#copies[slot]!;
    let copy = copies.get(nodeId);
    if (copy === undefined) copies.set(nodeId, copy = new Copy(nodeId, slot));
    return copy;
  }

  #copiesAt(nodeId: string): readonly Copy[] {
    let copies = this.#copiesByNode.get(nodeId);
    if (copies === undefined) {
      copies = this.#truths.map((_, slot) => this.#copy(slot, nodeId));
      this.#copiesByNode.set(nodeId, copies);
    }
    return copies;
  }

  #contextsOf(name: string): readonly OwnerContext[] {
    let contexts = this.#contexts.get(name);
    if (contexts === undefined) {
      contexts = this.#truths.map((_, slot) => this.#context(slot, name));
      this.#contexts.set(name, contexts);
    }
    return contexts;
  }

  #context(slot: number, name: string): OwnerContext {
    const { count } = this.options;
    return {
      slot,
      truth: this.truth(slot),
      entry: () => this.rings.ring?.slots[slot],
      violated: (what) => this.#violated(slot, `at ${name}: ${what}`),
      count,
      tell: (what) => this.options.tell?.(name, slot, what),
      live: (id) => this.#nodes.get(id),
      copyOf: (nodeId) => this.#copy(slot, nodeId),
      isThin: (isrSeq) => this.#isThin[slot]!.get(isrSeq) ?? false,
      isQuarantined: (epoch, lsn) => isKept(this.options.aside(name), slot, epoch, lsn),
      isCorrupted: this.options.isCorrupted,
    };
  }
}

/** Whether one of the quarantine files holds a replica of the slot that has the record. */
function isKept(aside: readonly string[], slot: number, epoch: number, lsn: number): boolean {
  return aside.some((path) => {
    const [of, lastEpoch, lastLsn] = path.match(/\d+/g)!.map(Number) as [number, number, number];
    return of === slot && (lastEpoch > epoch || (lastEpoch === epoch && lastLsn >= lsn));
  });
}

export interface InvariantOptions {
  readonly msn: number;
  readonly minInSync: Config["minInSync"];
  readonly waitForCopiesMs: number;
  readonly violated: (what: string) => void;
  readonly count: (what: string) => void;
  /** The quarantine files (aside/) of a machine. */
  readonly aside: (machine: string) => readonly string[];
  /** See `CopyContext`. */
  readonly isCorrupted: () => boolean;
  /** Called when a node gains or loses ownership, and when it starts or stops serving. */
  readonly tell?: (name: string, slot: number, what: string) => void;
}
