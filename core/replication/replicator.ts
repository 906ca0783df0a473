/** The links of a node that owns slots: heartbeats in time, and the changes that its slots ask of the master. */

import { known } from "../platform/assert.ts";
import { messageOf } from "../platform/errors.ts";
import { Histogram } from "../platform/metrics.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import { Comparison } from "./comparison.ts";
import { Link, type LinkParts } from "./link.ts";
import type { Limits, Progress } from "./progress.ts";
import { CLOCKS_APART_MS, type SlotOwner } from "./slot_owner.ts";
import { TransferBudget } from "./snapshot_sender.ts";
import { followersOf, type Placement, placementOf, superfluousOf, withoutMember } from "../ring/placement.ts";
import {
  addressOf,
  keyOf,
  membersOf,
  type NodeRef,
  recordsBetween,
  type Ring,
  sameRef,
} from "../ring/ring.ts";
import {
  type Proposal,
  ProposalKind,
  RefusalReason,
  type RefusedProposal,
} from "../../proto/gen/kv/v1/cluster.ts";
import type { FollowerStatus, MismatchStatus } from "../../proto/gen/kv/v1/kv.ts";

const HEARTBEATS_PER_PROMISE = 4;
/** A node that gets whole copies for longer than this is in sync with those that it has. */
const FETCHING_MS_MAX = 60_000;
/** Events that come together are looked at together. */
const WAKE_MS = 5;

interface ReplicatorParts extends Omit<LinkParts, "budget" | "answerTimes" | "compared" | "wake"> {
  readonly transferBytesPerSecond: number;
  readonly compareEveryMs: number;
  readonly minInSync: number;
  /** A member that lacks what was written so long ago is to leave the in-sync set. */
  readonly lagMsMax: number;
  /** Asks the active master, whose ring is known here then. Rejects when it does not answer. */
  readonly propose: (proposals: Proposal[]) => Promise<readonly RefusedProposal[]>;
}

/** Keeps a link to each process that copies any slot of this node. */
export class Replicator {
  readonly answerTimes = new Histogram();
  readonly #links = new Map<string, Link>();
  readonly #comparison: Comparison;
  readonly #rounds: Rounds;
  readonly #budget: TransferBudget;
  /** The nodes that should own and copy each slot in the newest ring. */
  #placement: Placement | undefined;
  #cancelHeartbeat: Cancel | undefined;
  #heartbeatMs = 0;
  /** The last heartbeat, or later: this process was held up until then. */
  #awakeMs = 0;
  /** How far the wall clock was ahead of the monotonic one at the last heartbeat. */
  #wallAheadMs: number | undefined;
  #cancelWake: Cancel | undefined;
  #confirming = false;
  #proposing = false;
  #retiring = false;
  #stopped = false;

  constructor(private readonly parts: ReplicatorParts) {
    const { ownership, engine, clock } = parts;
    const wrong = (follower: Progress, reason: string) => this.#mismatched(follower, reason);
    this.#comparison = new Comparison({ ...parts, wrong });
    this.#rounds = new Rounds(clock);
    this.#budget = new TransferBudget(parts.transferBytesPerSecond);
    ownership.onRing((ring) => this.#adopt(ring));
    ownership.onEnd((slot) => {
      for (const link of this.#links.values()) link.leave(slot);
    });
    engine.onWritten((slots) => {
      for (const link of this.#links.values()) link.written(slots);
    });
  }

  /** Lists the processes that copy slots of this node, and how far they are. */
  followers(): FollowerStatus[] {
    return [...this.#links.values()].filter(({ slots }) => slots.size > 0).map(
      ({ to, address, slots, transfer }) => {
        const copies = [...slots.values()];
        const inSync = copies.filter(({ inRing }) => inRing).length;
        const lag = Math.max(
          0,
          ...copies.map(({ owner, ackedLsn }) => recordsBetween(ackedLsn, owner.lastLsn)),
        );
        return { node: to, address, slots: copies.length, inSync, lag, transfer };
      },
    );
  }

  /** Copies of its slots that this node has found not to be the same. */
  mismatches(): MismatchStatus[] {
    return this.#comparison.mismatches();
  }

  /** Hands over all slots that have another copy in sync. */
  retire(): void {
    this.#retiring = true;
    this.#wake();
  }

  /** Answers wait for heartbeats that are sent from now on. All of this turn share one. */
  confirm(): void {
    if (this.#confirming) return;
    this.#confirming = true;
    queueMicrotask(() => {
      this.#confirming = false;
      for (const link of this.#links.values()) link.confirm();
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelHeartbeat?.();
    this.#cancelWake?.();
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
  }

  get #owners(): ReadonlyMap<number, SlotOwner> {
    return this.parts.ownership.owners;
  }

  #adopt(ring: Ring): void {
    if (this.#stopped) return;
    const placement = this.#placement = placementOf(ring);
    if (this.#cancelHeartbeat === undefined) {
      const { clock } = this.parts;
      this.#heartbeatMs = ring.promiseMs / HEARTBEATS_PER_PROMISE;
      this.#awakeMs = clock.monotonicMs();
      this.#cancelHeartbeat = clock.every(this.#heartbeatMs, () => this.#beat());
    }
    for (const [name, link] of this.#links) {
      if (addressOf(ring, link.to) === link.address) continue;
      link.close();
      this.#links.delete(name);
    }
    for (const [slot, owner] of this.#owners) {
      owner.adopt(ring.slots[slot]!, followersOf(ring, slot, placement), ring);
      const { followers } = owner.inSync;
      for (const follower of followers) {
        const link = this.#linkTo(ring, follower.ref);
        if (link !== undefined && link.slots.get(slot) !== follower) link.follow(follower);
      }
      for (const link of this.#links.values()) {
        if (!followers.some(({ ref }) => sameRef(ref, link.to))) link.leave(slot);
      }
    }
    this.#prepare(ring, placement);
    // New members in sync hear at once how far their slots are committed. Without that they would wait for this node.
    for (const link of this.#links.values()) link.heartbeat();
    this.#wake();
  }

  /** Opens links to the copies of slots that this node is about to get. So the slots pause for less time. */
  #prepare(ring: Ring, placement: Placement): void {
    const { self } = this.parts;
    for (const [slot, { owner, isr }] of ring.slots.entries()) {
      const isComing = owner !== undefined && !sameRef(owner, self) &&
        sameRef(placement.wanted[slot]?.ref, self) && isr.some((ref) => sameRef(ref, self));
      if (!isComing) continue;
      for (const ref of isr) if (!sameRef(ref, self)) this.#linkTo(ring, ref);
    }
  }

  /** A link lasts as long as the ring has the process: it is needed again, as a rule. */
  #linkTo(ring: Ring, to: NodeRef): Link | undefined {
    const address = addressOf(ring, to);
    if (address === undefined) return undefined;
    const name = `${keyOf(to)}@${address}`;
    const present = this.#links.get(name);
    if (present !== undefined) return present;
    const compared: LinkParts["compared"] = (...answer) => this.#comparison.answered(...answer);
    const link = new Link(
      {
        ...this.parts,
        budget: this.#budget,
        answerTimes: this.answerTimes,
        compared,
        wake: () => this.#wake(),
      },
      to,
      address,
    );
    this.#links.set(name, link);
    return link;
  }

  #mismatched(follower: Progress, reason: string): void {
    for (const link of this.#links.values()) {
      if (link.slots.get(follower.slot) === follower) link.mismatched(follower, reason);
    }
  }

  #beat(): void {
    const { clock, lagMsMax } = this.parts;
    const nowMs = clock.monotonicMs();
    const wallAheadMs = clock.wallMs() - nowMs;
    if (Math.abs(wallAheadMs - (this.#wallAheadMs ?? wallAheadMs)) > CLOCKS_APART_MS) this.#voidPromises();
    this.#wallAheadMs = wallAheadMs;
    this.#noteSleep(nowMs);
    this.#awakeMs = nowMs;
    const comparedSlot = this.#comparison.next(this.#owners);
    for (const link of this.#links.values()) link.heartbeat(comparedSlot);
    for (const owner of this.#owners.values()) {
      owner.due.note(owner.writtenLsn, nowMs, lagMsMax);
      if (owner.state === "starting") owner.advance();
    }
    void this.#consider();
  }

  /** An event loop looks at the time before it looks for answers: heartbeats that are late are the sign. */
  #noteSleep(nowMs: number): void {
    const heldUpMs = nowMs - this.#awakeMs - this.#heartbeatMs;
    if (heldUpMs <= 0) return;
    this.#awakeMs += heldUpMs;
    for (const { inSync, due } of this.#owners.values()) {
      due.forgive(heldUpMs, nowMs);
      for (const follower of inSync.followers) follower.forgive(heldUpMs, nowMs);
    }
  }

  /** Promises that were given before do not count any more, nor do those that are still on their way. */
  #voidPromises(): void {
    for (const link of this.#links.values()) link.voidHeartbeats();
    for (const owner of this.#owners.values()) owner.inSync.voidPromises();
  }

  #wake(): void {
    if (this.#stopped || this.#cancelWake !== undefined) return;
    this.#cancelWake = this.parts.clock.after(WAKE_MS, () => {
      this.#cancelWake = undefined;
      void this.#consider();
    });
  }

  /** Proposes the changes that are due, of all slots together. */
  async #consider(): Promise<void> {
    const { ownership: { ring }, clock } = this.parts;
    if (this.#proposing || this.#stopped || ring === undefined) return;
    this.#noteSleep(clock.monotonicMs());
    const transferring = [...this.#links.values()].some(({ transfer }) => transfer !== undefined);
    const changes = this.#rounds.due(this.#changes(ring), transferring);
    // A master that was silent is asked for nothing first.
    if (changes.length > 0 || !this.#rounds.isAnswered) {
      this.#proposing = true;
      await this.#propose(changes);
      this.#proposing = false;
    }
    if (this.#rounds.open) this.#wake();
  }

  #changes(ring: Ring): OwnedChange[] {
    const { clock, lagMsMax, minInSync } = this.parts;
    const placement = known(this.#placement, "the placement of the newest ring");
    const limits = { promiseMs: ring.promiseMs, lagMsMax };
    const nowMs = clock.monotonicMs();
    const isFetching = ({ fetchingSinceMs = -Infinity }: Link) => nowMs - fetchingSinceMs < FETCHING_MS_MAX;
    const fetching = [...this.#links.values()].filter(isFetching).map(({ to }) => to);
    const leaving = membersOf(ring).filter((member) => member.leaving).map(({ ref }) => ref);
    const heirs = this.#retiring ? this.#heirs(ring) : undefined;
    const changes: OwnedChange[] = [];
    for (const [slot, owner] of this.#owners) {
      // Without enough copies writes would be refused.
      const isSpare = owner.inSync.ringMembers > minInSync;
      const superfluous = isSpare ? superfluousOf(ring, slot, placement, owner.inSync.members) : [];
      const successor = heirs === undefined ? placement.wanted[slot]?.ref : heirOf(owner, heirs[slot]);
      const late = owner.inSync.ringMembers < minInSync ? [] : fetching;
      const wanted = { owner: successor, superfluous, leaving, fetching: late, retiring: this.#retiring };
      const change = nextChange(owner, wanted, limits, nowMs);
      if (change !== undefined) changes.push({ owner, ...change });
    }
    return changes;
  }

  /** The nodes that should own the slots if this one left. */
  #heirs(ring: Ring): readonly (NodeRef | undefined)[] {
    const left = withoutMember(ring, this.parts.self);
    return placementOf(typeof left === "string" ? ring : left).wanted.map((node) => node?.ref);
  }

  async #propose(changes: readonly OwnedChange[]): Promise<void> {
    const { log, propose } = this.parts;
    const proposals = changes.map(({ owner, kind, follower, reason }): Proposal => {
      const { slot, epoch, inSync } = owner;
      const { ref: node } = follower;
      const fields = { slot, node: node.id, kind: ProposalKind[kind], reason };
      if (reason !== undefined) log("debug", "a change is proposed at once", fields);
      // It counts before the master is asked.
      if (kind === ProposalKind.ADD) inSync.propose(follower);
      const alone = kind === ProposalKind.REMOVE ? owner.loneStart : undefined;
      return { slot, epoch, isrSeq: inSync.isrSeq, kind, node, alone };
    });
    try {
      const refused = new Map((await propose(proposals)).map(({ slot, reason }) => [slot, reason]));
      for (const change of changes) {
        const reason = refused.get(change.owner.slot);
        if (reason !== undefined) this.#refused(change, reason);
      }
      this.#rounds.isAnswered = true;
    } catch (error) {
      log("debug", "the master did not answer proposals", { error: messageOf(error) });
      this.#rounds.isAnswered = false;
      for (const { owner } of changes) owner.endHold();
    }
  }

  /** The slot goes on as before. A copy that cannot be what was proposed is not proposed again for a while. */
  #refused({ owner, kind, follower }: OwnedChange, reason: RefusalReason): void {
    const { clock, log } = this.parts;
    const { slot } = owner;
    const fields = { slot, node: follower.ref.id, kind: ProposalKind[kind], reason: RefusalReason[reason] };
    log("debug", "the master refused a proposal", fields);
    if (kind === ProposalKind.HAND_OVER) owner.endHold();
    if (reason === RefusalReason.STALE || reason === RefusalReason.OWNER_STUCK) return;
    follower.refused(clock.monotonicMs());
    this.#wake();
  }
}

/** A change of a slot's in-sync set or owner. */
interface Change {
  readonly kind: ProposalKind;
  readonly follower: Progress;
  /** Why the follower has to leave at once. */
  readonly reason?: string;
}

/** With the owner that proposes it. */
export interface OwnedChange extends Change {
  readonly owner: SlotOwner;
}

/** The nodes that the ring wants for a slot, beyond its in-sync set. */
interface Wanted {
  /** The node that should own the slot by the rule; undefined while no node may. */
  readonly owner: NodeRef | undefined;
  /** Members that can be removed once all others that are to copy the slot are in sync. */
  readonly superfluous: readonly NodeRef[];
  /** Nodes that leave the cluster. They do not wait for a node that cannot be reached. */
  readonly leaving?: readonly NodeRef[];
  /** Nodes that still get whole copies of other slots, which keeps them busy. */
  readonly fetching?: readonly NodeRef[];
  /** The owner itself is about to stop. */
  readonly retiring?: boolean;
}

/** Chooses who gets the slot from an owner that stops: this node, or another one that is in sync. */
function heirOf({ inSync: { followers } }: SlotOwner, wanted: NodeRef | undefined): NodeRef | undefined {
  const able = followers.filter(({ inRing, isStopping, phase }) =>
    inRing && !isStopping && phase === "streaming"
  );
  return (able.find(({ ref }) => sameRef(ref, wanted)) ?? able[0])?.ref;
}

/** Chooses the next change that a slot needs. There is one at a time, because each makes those before it stale. */
export function nextChange(
  { inSync: { followers, ringMembers }, due, neededLsn, state, waitsForCopies, isUntold }: Pick<
    SlotOwner,
    "inSync" | "due" | "neededLsn" | "state" | "waitsForCopies" | "isUntold"
  >,
  { owner, superfluous, leaving = [], fetching = [], retiring = false }: Wanted,
  limits: Limits,
  nowMs: number,
): Change | undefined {
  if (waitsForCopies) return undefined;
  if (isUntold) {
    return { kind: ProposalKind.REMOVE, follower: followers[0]!, reason: "the owner begins alone" };
  }
  const leader = followers.find(({ counts, phase }) => counts && phase === "ahead");
  if (leader !== undefined) {
    return { kind: ProposalKind.HAND_OVER, follower: leader, reason: "its copy is more complete" };
  }
  const isSuperfluous = ({ ref }: Progress) => superfluous.some((other) => sameRef(other, ref));
  const faultOf = (follower: Progress) => follower.fault(due, limits, nowMs);
  for (const follower of followers) {
    if (!follower.counts) continue;
    // Only a ring with a higher isrSeq ends what was proposed, and a removal brings one.
    const isInVain = !follower.inRing && (follower.isRefused(nowMs) || isSuperfluous(follower));
    const reason = isInVain ? "it was proposed in vain" : faultOf(follower);
    if (reason !== undefined) return { kind: ProposalKind.REMOVE, follower, reason };
  }
  // Writes would wait for a node that is busy. If the owner has no other copy, that is worth it.
  const mayWait = ({ counts, ref }: Progress) =>
    !counts && ringMembers > 1 && fetching.some((other) => sameRef(other, ref));
  const next = followers.find((follower) =>
    !follower.inRing && follower.isReady(neededLsn, nowMs) && !isSuperfluous(follower) &&
    !mayWait(follower) && faultOf(follower) === undefined
  );
  if (next !== undefined) return { kind: ProposalKind.ADD, follower: next };
  // The owner before ends its promises, and can be removed, once this one serves.
  if (state !== "serving") return undefined;
  const members = followers.filter(({ inRing }) => inRing);
  const stopping = members.find(({ isStopping }) => isStopping);
  // Otherwise writes would wait for it. If all nodes stop at once, they stay in sync with each other.
  if (stopping !== undefined && !retiring) {
    return { kind: ProposalKind.REMOVE, follower: stopping, reason: "its node stops" };
  }
  const missing = followers.filter(({ inRing }) => !inRing);
  // The slot keeps a second copy.
  const mayLeave = missing.every((follower) => follower.isDown(nowMs)) && !members.every(isSuperfluous);
  const removable = members.find((member) =>
    isSuperfluous(member) &&
    (missing.length === 0 || mayLeave && leaving.some((ref) => sameRef(ref, member.ref)))
  );
  if (removable !== undefined) return { kind: ProposalKind.REMOVE, follower: removable };
  const successor = members.find((member) =>
    sameRef(member.ref, owner) && !member.isRefused(nowMs) && !member.isStopping
  );
  return successor && { kind: ProposalKind.HAND_OVER, follower: successor };
}

/** Between two rounds. Each change of the ring costs all processes, and the coordinator a sync. */
const ROUND_MS = 500;
/** How long writes to a slot are held off for its hand-over. */
const HOLD_MS = 100;
/** How long a round waits for successors that lack something; the holds of the others must not run out. */
const COMPLETE_WITHIN_MS = 80;

/**
 * Collects changes that nobody waits for, so that many slots cost one write of the ring. These are hand-overs and
 * removals of superfluous copies. While whole slots are on their way, additions wait here, too.
 */
export class Rounds {
  #nextMs = 0;
  /** The master has answered the last time. Otherwise no round begins: it would hold off writes in vain. */
  isAnswered = true;
  /** A round has begun. Until then it waits for successors that lack something. */
  #openUntilMs: number | undefined;

  constructor(private readonly clock: Clock) {}

  /** A round waits: it is to be looked at again soon. */
  get open(): boolean {
    return this.#openUntilMs !== undefined;
  }

  /** Chooses those of the changes that the master is to be asked for now. */
  due(changes: readonly OwnedChange[], transferring: boolean): readonly OwnedChange[] {
    const nowMs = this.clock.monotonicMs();
    const urgent = changes.filter(({ kind, reason }) =>
      reason !== undefined || (kind === ProposalKind.ADD && !transferring)
    );
    if (urgent.length === changes.length) this.#openUntilMs = undefined;
    const mayBegin = this.isAnswered && nowMs >= this.#nextMs;
    if (urgent.length === changes.length || !(this.open || mayBegin)) return urgent;
    this.#openUntilMs ??= nowMs + COMPLETE_WITHIN_MS;
    const handOvers = changes.filter(({ kind }) => kind === ProposalKind.HAND_OVER);
    for (const { owner } of handOvers) if (!owner.held) owner.hold(HOLD_MS);
    const late = handOvers.filter(({ owner, follower }) => !isComplete(owner, follower));
    if (late.length > 0 && nowMs < this.#openUntilMs) return urgent;
    // The others go without them, and their writes go on.
    for (const { owner, follower } of late) {
      follower.refused(nowMs);
      owner.endHold();
    }
    this.#openUntilMs = undefined;
    this.#nextMs = nowMs + ROUND_MS;
    return changes.filter((change) => !late.includes(change));
  }
}

/** Whether the successor has everything. */
function isComplete(owner: SlotOwner, successor: Progress): boolean {
  return owner.idle && successor.ackedLsn === owner.lastLsn;
}
