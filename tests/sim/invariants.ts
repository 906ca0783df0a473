/**
 * The invariants: what must be true of each slot at any moment of a simulation. The file that checks each is named behind it.
 *
 *     R       the slot's entry in the ring                      e(n)    the epoch in which node n takes itself for the owner
 *     cm      how far a log is committed                        E(n)    the members that count for owner n
 *     dur     the part of a log that is on the disk             H(n)    the highest epoch that node n knows
 *     A       the records that were acknowledged or read        can(n)  node n would answer now
 *
 *  1  Each write raises the ring's version by 1. Epoch and isrSeq never fall. Another owner (node and incarnation) comes with
 *     a higher epoch. The owner is in sync. The writer holds the lock.                                            ring.ts
 *  2  e(n) = R.epoch => R.isr within E(n)                                                                       owners.ts
 *  3  m in R.isr, not damaged => A within dur(m)                                                      this file, logs.ts
 *  4  Two logs with the same epoch at a place are the same up to there.                                           logs.ts
 *  5  Committed parts agree, and so do the states that they make. Nobody commits what no owner has.               logs.ts
 *  6  can(n) and can(m) => n = m; can(n), f in E(n), f other than n => now < notBefore(f), also when f was started again
 *     since                                                                                        this file, owners.ts
 *  7  can(n) => all members in E(n) have the log at the start of n's epoch on their disks; A within n's cm      owners.ts
 *  8  One process appends in an epoch. H(n) never falls, and no record of n is of a later epoch.        owners.ts, logs.ts
 *  9  Of each (client, sequence) one record at most is committed, and none of a client after it was forgotten.   truth.ts
 * 10  A committed record is on the disks of E; an acknowledged one was on minInSync members of R.isr.  owners.ts, this file
 * 11  Reads and writes are linearizable, key by key.                                                            core/check
 * 12  n has deleted its copy => n not in R.isr, and the slot's history has all that the copy had                 logs.ts
 * 13  After the faults: slots with a good copy in sync can be written, and their copies are equal.                 run.ts
 * 14  What was on the disk is there after a restart, and good unless the disk has rotted.                       logs.ts
 * 15  A lineage begins above all versions that were given before.                                              truth.ts
 */

import { Copy } from "./invariants/copy.ts";
import { checkLog } from "./invariants/logs.ts";
import { checkOwner, leaveOwnership, type LiveNode, type OwnerContext } from "./invariants/owners.ts";
import type { RingTruth } from "./invariants/ring.ts";
import { placeInLineage, SlotTruth } from "./invariants/truth.ts";

/**
 * Looks at a node after each event of its process: nobody else can have changed. Of its slots only those are checked in
 * depth of which something has changed.
 */
export class Invariants {
  readonly #truths: readonly SlotTruth[];
  readonly #copies: readonly Map<string, Copy>[];
  readonly #copiesByNode = new Map<string, readonly Copy[]>();
  /** The nodes that were looked at, by id: the last process of each. */
  readonly #nodes = new Map<string, LiveNode>();
  /** By slot: the last node that was seen to answer. */
  readonly #answering: (LiveNode | undefined)[];
  readonly #contexts = new Map<string, readonly OwnerContext[]>();
  /** Complete copies come back too late: owners may go on without them. What only these have must be kept. */
  mayPart = false;

  constructor(readonly rings: RingTruth, readonly options: InvariantOptions) {
    const slots = Array.from({ length: options.msn });
    this.#truths = slots.map(() => new SlotTruth());
    this.#copies = slots.map(() => new Map<string, Copy>());
    this.#answering = slots.map(() => undefined);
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

  /** To be called after each event of the node's process, and `dying` in the middle of one, when the power fails. */
  look(live: LiveNode, dying = false): void {
    if (live.node.replica(0) === undefined) return;
    const { self } = live.node;
    this.#nodes.set(self.id, live);
    const contexts = this.#contextsOf(live.name);
    for (const copy of this.#copiesAt(self.id)) {
      const { slot } = copy;
      const view = live.node.replica(slot)!;
      if (copy.had !== undefined) copy.lackedMs = live.nowMs();
      const committedBefore = copy.incarnation === self.incarnation ? copy.committedLsn : Infinity;
      const changed = !copy.isAt(self.incarnation, view);
      if (!changed && view.owner === undefined && copy.ownEpoch === 0) continue;
      const context = contexts[slot]!;
      if (changed) checkLog(copy, self, view, context, dying);
      if (view.owner === undefined) leaveOwnership(copy, context);
      if (view.owner === undefined || dying) continue;
      checkOwner(copy, live, view, committedBefore, context);
      if (view.owner.canAnswer && !live.isMisled()) this.#answers(slot, live);
    }
  }

  /** The process of the node has ended. */
  ended(live: LiveNode): void {
    for (const [id, known] of this.#nodes) if (known.node === live.node) this.#nodes.delete(id);
    this.#answering.forEach((known, slot) => {
      if (known?.node === live.node) this.#answering[slot] = undefined;
    });
  }

  /** The process of the node that was last seen, if it lives. */
  liveNode(id: string): LiveNode | undefined {
    return this.#nodes.get(id);
  }

  /** The disk of the node is gone: nothing is expected of it any more. */
  lost(id: string): void {
    for (const copy of this.#copiesAt(id)) copy.unusable = true;
  }

  /** The disk of the node comes back with less than it had, perhaps. */
  reduced(id: string): void {
    for (const copy of this.#copiesAt(id)) copy.reduced();
  }

  /** Whether the copies of all other members in sync are good as far as is known, and there is one. */
  othersAreGood(slot: number, id: string): boolean {
    const others = (this.rings.ring?.slots[slot]?.isr ?? []).filter((ref) => ref.id !== id);
    return others.length > 0 && others.every((ref) => this.#copies[slot]!.get(ref.id)?.unusable === false);
  }

  /** Whether the node's copy of the slot was last seen to be of no use. */
  isDamaged(slot: number, nodeId: string): boolean {
    return this.#copies[slot]!.get(nodeId)?.unusable ?? false;
  }

  /** Whether the slot has a member in sync, other than `without`, whose copy is good as far as is known. */
  hasCopy(slot: number, without?: string): boolean {
    const isr = this.rings.ring?.slots[slot]?.isr ?? [];
    return isr.some(({ id }) => id !== without && this.#copies[slot]!.get(id)?.unusable === false);
  }

  /** A client was told of this version; `written`: as the result of its own write. */
  acknowledged(slot: number, lsn: number, written: boolean): void {
    const truth = this.truth(slot);
    if (truth.isVoid(lsn)) return;
    const problem = written && truth.thin.has(lsn)
      ? "was acknowledged with fewer members in sync than minInSync"
      : lsn > truth.committed
      ? `was answered, but owners have committed through ${truth.committed} only`
      : undefined;
    if (problem !== undefined) this.#violated(slot, `lsn ${lsn} ${problem}`);
    if (lsn <= truth.acknowledged) return;
    truth.acknowledged = lsn;
    this.#checkMembers(slot);
  }

  /** Invariant 3 for all members of the slot: what was acknowledged is on their disks, dead or alive. */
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

  /** Invariant 6, first half: two nodes never answer for a slot at once. */
  #answers(slot: number, live: LiveNode): void {
    const other = this.#answering[slot];
    this.#answering[slot] = live;
    if (other === undefined || other.node === live.node || other.isMisled()) return;
    if (other.node.replica(slot)?.owner?.canAnswer) {
      this.#violated(slot, `both ${other.name} and ${live.name} would answer`);
    }
  }

  #violated(slot: number, what: string): void {
    if (this.mayPart || this.#hasWaited(slot)) this.truth(slot).part();
    else this.options.violated(`slot ${slot}: ${what}`);
  }

  /** Whether the owner came back with less, and has waited for complete copies as long as it must. */
  #hasWaited(slot: number): boolean {
    const copy = this.#copies[slot]!.get(this.rings.ring?.slots[slot]?.owner?.id ?? "");
    const waitedMs = copy === undefined ? 0 : copy.lackedMs - copy.ownSinceMs;
    return this.truth(slot).parted !== undefined || waitedMs > this.options.waitForCopiesMs;
  }

  /**
   * Names acknowledged records that an owner went on without, and that nobody has any more: neither the present owner, nor
   * an old copy that no ring wants, nor the files `aside`, by their names.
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
        : [`slot ${slot}: nobody has the acknowledged record (epoch ${epoch}, lsn ${lsn})`];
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
    const { minInSync, count } = this.options;
    return {
      slot,
      minInSync,
      truth: this.truth(slot),
      entry: () => this.rings.ring?.slots[slot],
      violated: (what) => this.#violated(slot, `at ${name}: ${what}`),
      count,
      tell: (what) => this.options.tell?.(name, slot, what),
      live: (id) => this.#nodes.get(id),
      copyOf: (nodeId) => this.#copy(slot, nodeId),
      isrSize: (isrSeq) => this.rings.isrSize(slot, isrSeq),
      isAside: (epoch, lsn) => isKept(this.options.aside(name), slot, epoch, lsn),
      isRotten: this.options.isRotten,
    };
  }
}

/** Whether one of the files is of a copy of the slot that has the record. */
function isKept(aside: readonly string[], slot: number, epoch: number, lsn: number): boolean {
  return aside.some((path) => {
    const [of, lastEpoch, lastLsn] = path.match(/\d+/g)!.map(Number) as [number, number, number];
    return of === slot && (lastEpoch > epoch || lastEpoch === epoch && lastLsn >= lsn);
  });
}

export interface InvariantOptions {
  readonly msn: number;
  readonly minInSync: number;
  readonly waitForCopiesMs: number;
  readonly violated: (what: string) => void;
  readonly count: (what: string) => void;
  /** The files in the folder aside/ of a machine. */
  readonly aside: (machine: string) => readonly string[];
  /** See `CopyContext`. */
  readonly isRotten: () => boolean;
  /** Told when a node takes itself for an owner or no longer does, and when it begins and ends to answer. */
  readonly tell?: (name: string, slot: number, what: string) => void;
}
