/** The owner side of replication: links to the followers, heartbeats, and proposals to the master. */

import { known } from "../platform/assert.ts";
import type { Config } from "../platform/config.ts";
import { messageOf } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import { Histogram } from "../platform/metrics.ts";
import { EXTENDED_MS_MAX } from "../platform/own_time.ts";
import type { Cancel } from "../platform/ports.ts";
import { RunQueue } from "../overload/run_queue.ts";
import { HEARTBEATS_PER_LEASE } from "../platform/timing.ts";
import {
  awaitsReadLeases,
  type Change,
  isWanted,
  nextChange,
  type OwnedChange,
  type Wanted,
  withheldFor,
} from "./changes.ts";
import { Comparison } from "./comparison.ts";
import { ConfirmationTiming } from "./confirmation_timing.ts";
import { Link, type LinkParts } from "./link.ts";
import { JOIN_LAG_MS_MAX, type Limits, type Progress } from "./progress.ts";
import { rank, sickMembersOf } from "./ranking.ts";
import { CLOCKS_APART_MS } from "./owner_lease.ts";
import { Rounds } from "./rounds.ts";
import type { SlotOwner } from "./slot_owner.ts";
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
  unfitnessOf,
} from "../ring/ring.ts";
import {
  type LinkDelay,
  type Proposal,
  ProposalKind,
  RefusalReason,
  type RefusedProposal,
} from "../../proto/gen/kv/v1/cluster.ts";
import type { FollowerStatus, MismatchStatus } from "../../proto/gen/kv/v1/kv.ts";

/**
 * While a node receives snapshots, it waits to join the in-sync sets of the slots that it already has, but for no
 * longer than this.
 */
const FETCHING_MS_MAX = 60_000;
/** The delay before changes to the in-sync sets are considered, so that events close in time are handled together. */
const WAKE_MS = 5;

/** The parts that the replicator itself gives to its links. */
type OwnLinkParts =
  | "budget"
  | "roundTrips"
  | "compared"
  | "keyRead"
  | "wake"
  | "timing";

interface ReplicatorParts extends Omit<LinkParts, OwnLinkParts> {
  readonly transferBytesPerSecond: number;
  readonly compareEveryMs: number;
  readonly isAlone?: boolean | undefined;
  readonly stragglers?: Config["stragglers"];
  /** A member that lags by more than this must leave the in-sync set. */
  readonly lagMsMax: number;
  /** Whether this node's own network may be why the follower gets no records. */
  readonly mayBeAtFault?: (follower: NodeRef) => boolean;
  /** Called after each round of heartbeats. */
  readonly beaten?: () => void;
  /** Sends proposals to the active master, and resolves once its ring is known here. Rejects if it does not reply. */
  readonly propose: (proposals: Proposal[]) => Promise<readonly RefusedProposal[]>;
}

/** Keeps a link to each process that follows any slot of this node. */
export class Replicator {
  readonly roundTrips = new Histogram();
  readonly #keysRead = new Listeners<[slot: number, name: string]>();
  /** Fires for a sample of the rows that followers have read under their leases, in slots that this node owns. */
  readonly onKeysRead = this.#keysRead.add;
  readonly #links = new Map<string, Link>();
  readonly #comparison: Comparison;
  readonly #rounds: Rounds;
  readonly #timing: ConfirmationTiming;
  readonly #budget: TransferBudget;
  /** The intended owner and followers of each slot, by the newest ring. */
  #placement: Placement | undefined;
  #cancelHeartbeat: Cancel | undefined;
  #heartbeatMs = 0;
  #cancelKeepalive: Cancel | undefined;
  /** When the followers were last sent a keepalive. */
  #keptAliveMs = 0;
  /** The time of the last heartbeat, or of the end of this process's last pause if that is later. */
  #awakeMs = 0;
  /** How far the wall clock was ahead of the monotonic one at the last heartbeat. */
  #wallAheadMs: number | undefined;
  #cancelWake: Cancel | undefined;
  #proposing = false;
  #retiring = false;
  #stopped = false;

  constructor(private readonly parts: ReplicatorParts) {
    const { ownership, engine, clock } = parts;
    const wrong = (follower: Progress, reason: string) => this.#mismatched(follower, reason);
    this.#comparison = new Comparison({ ...parts, wrong });
    this.#rounds = new Rounds(clock);
    this.#timing = new ConfirmationTiming(clock, () => this.#links.forEach((link) => link.confirm()));
    this.#budget = new TransferBudget(parts.transferBytesPerSecond);
    ownership.onRing((ring) => this.#adopt(ring));
    ownership.onEnd((slot) => {
      for (const link of this.#links.values()) link.leave(slot);
    });
    engine.onWritten((slots) => {
      for (const link of this.#links.values()) link.written(slots);
    });
  }

  /** The processes that follow slots of this node, and their lag. */
  followers(): FollowerStatus[] {
    return [...this.#links.values()].filter(({ slots }) => slots.size > 0).map((link) =>
      this.#statusOf(link)
    );
  }

  #statusOf(link: Link): FollowerStatus {
    const { to, address, slots, transfer } = link;
    let inSync = 0;
    let lag = 0;
    let lagBytes = transfer?.bytesLeft ?? 0;
    for (const follower of slots.values()) {
      if (follower.inRing) inSync++;
      lag = Math.max(lag, recordsBetween(follower.ackedLsn, follower.owner.lastLsn));
      lagBytes += this.#owners().get(follower.slot)?.retention.bytesMissingAt(follower) ?? 0;
    }
    const catchUpMs = link.catchUpMs(lagBytes);
    return { node: to, address, slots: slots.size, inSync, lag, transfer, lagBytes, catchUpMs };
  }

  /** How long the followers typically take to reply. */
  delays(): LinkDelay[] {
    return [...this.#links.values()].flatMap(({ delay }) => delay ?? []);
  }

  /** Replicas of this node's slots that were found to differ. */
  mismatches(): MismatchStatus[] {
    return this.#comparison.mismatches();
  }

  /** Hands over all slots that have another in-sync replica. */
  retire(): void {
    this.#retiring = true;
    this.#wake();
  }

  /** Whether a follower that has stopped should return to an in-sync set before this node stops too. */
  get hasStoppedToAdd(): boolean {
    return this.#owners().values().some((owner) => this.#stoppedToAdd(owner) !== undefined);
  }

  /**
   * Returns a stopped follower that should rejoin the in-sync set before this node stops too.
   *
   * Below `minInSync` nothing commits, so a follower that had to leave after its stop is still complete. It left only
   * so that this node could serve reads. If it is in sync again, it can lead the next start without this node.
   */
  #stoppedToAdd({ inSync: { followers, ringMembers }, neededLsn }: SlotOwner): Progress | undefined {
    if (ringMembers >= this.parts.ownership.minInSync) return undefined;
    return followers.find(({ inRing, isStopping, ackedLsn }) =>
      !inRing && isStopping && ackedLsn >= neededLsn
    );
  }

  /** Has the followers confirm a reply that has just begun to wait for that. */
  confirm(): void {
    this.#timing.asked();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelHeartbeat?.();
    this.#cancelKeepalive?.();
    this.#cancelWake?.();
    for (const link of this.#links.values()) link.close();
    this.#links.clear();
  }

  #owners(): ReadonlyMap<number, SlotOwner> {
    return this.parts.ownership.owners;
  }

  #adopt(ring: Ring): void {
    if (this.#stopped) return;
    const placement = this.#placement = placementOf(ring);
    if (this.#cancelHeartbeat === undefined) {
      const { clock } = this.parts;
      this.#heartbeatMs = ring.promiseMs / (this.parts.isAlone ? 1 : HEARTBEATS_PER_LEASE);
      this.#awakeMs = clock.monotonicMs();
      this.#cancelHeartbeat = clock.every(this.#heartbeatMs, () => this.#beat());
      this.#cancelKeepalive = RunQueue.of(clock).busy.add((nowMs) => this.#keepAlive(nowMs));
    }
    for (const [name, link] of this.#links) {
      if (addressOf(ring, link.to) === link.address) continue;
      link.close();
      this.#links.delete(name);
    }
    for (const [slot, owner] of this.#owners()) {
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
    // New in-sync members learn the commit positions at once. Until then they would count as unconfirmed.
    for (const link of this.#links.values()) link.heartbeat();
    this.#wake();
  }

  /** Opens links to the followers of slots that this node is about to get, which shortens the hand-over. */
  #prepare(ring: Ring, placement: Placement): void {
    const { self } = this.parts;
    for (const [slot, { owner, isr }] of ring.slots.entries()) {
      const isComing = owner !== undefined && !sameRef(owner, self) &&
        sameRef(placement.wanted[slot]?.ref, self) && isr.some((ref) => sameRef(ref, self));
      if (!isComing) continue;
      for (const ref of isr) if (!sameRef(ref, self)) this.#linkTo(ring, ref);
    }
  }

  /**
   * Returns the link to a process, and opens it if need be. A link lasts as long as the ring lists the process, since
   * it is usually needed again.
   */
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
        roundTrips: this.roundTrips,
        compared,
        keyRead: (slot, name) => this.#keysRead.emit(slot, name),
        wake: () => this.#wake(),
        timing: this.#timing,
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
    if (Math.abs(wallAheadMs - (this.#wallAheadMs ?? wallAheadMs)) > CLOCKS_APART_MS) this.#voidLeases();
    this.#wallAheadMs = wallAheadMs;
    this.#noteSleep(nowMs);
    this.#awakeMs = nowMs;
    const comparedSlot = this.#comparison.next(this.#owners());
    for (const link of this.#links.values()) link.heartbeat(comparedSlot);
    for (const owner of this.#owners().values()) {
      owner.due.note(owner.writtenLsn, nowMs, Math.max(lagMsMax, EXTENDED_MS_MAX));
      if (owner.state === "starting") owner.advance();
      owner.retention.trim(nowMs);
    }
    this.parts.beaten?.();
    void this.#consider();
  }

  /** Shows the followers that this process runs, if clients keep its event loop from the timer of the heartbeats. */
  #keepAlive(nowMs: number): void {
    if (nowMs - Math.max(this.#awakeMs, this.#keptAliveMs) <= this.#heartbeatMs) return;
    this.#keptAliveMs = nowMs;
    for (const link of this.#links.values()) link.keepAlive();
  }

  /**
   * Detects a pause of this process by a late heartbeat, and does not count it against the followers. After a pause,
   * timers fire before the replies that arrived meanwhile are read.
   */
  #noteSleep(nowMs: number): void {
    const heldUpMs = nowMs - this.#awakeMs - this.#heartbeatMs;
    if (heldUpMs <= 0) return;
    this.#awakeMs += heldUpMs;
    for (const { inSync, due } of this.#owners().values()) {
      due.forgive(heldUpMs, nowMs);
      for (const follower of inSync.followers) follower.forgive(heldUpMs, nowMs);
    }
  }

  /**
   * Discards the leases that followers have granted to this node's slots. Replies to the heartbeats that are in flight
   * grant none either.
   */
  #voidLeases(): void {
    for (const link of this.#links.values()) link.voidHeartbeats();
    for (const owner of this.#owners().values()) owner.inSync.voidLeases();
  }

  #wake(): void {
    if (this.#stopped || this.#cancelWake !== undefined) return;
    this.#cancelWake = this.parts.clock.after(WAKE_MS, () => {
      this.#cancelWake = undefined;
      void this.#consider();
    });
  }

  /** Proposes the changes that are due, for all slots together. */
  async #consider(): Promise<void> {
    const { ownership: { ring }, clock } = this.parts;
    if (this.#proposing || this.#stopped || ring === undefined) return;
    this.#noteSleep(clock.monotonicMs());
    const transferring = [...this.#links.values()].some(({ transfer }) => transfer !== undefined);
    const changes = this.#rounds.due(this.#changes(ring), transferring);
    // A master that was silent is probed with an empty proposal first.
    if (changes.length > 0 || !this.#rounds.isAnswered) {
      this.#proposing = true;
      await this.#propose(changes);
      this.#proposing = false;
    }
    if (this.#rounds.open) this.#wake();
  }

  #changes(ring: Ring): OwnedChange[] {
    const { clock, lagMsMax, ownership: { minInSync } } = this.parts;
    const placement = known(this.#placement, "the placement of the newest ring");
    const limits = { promiseMs: ring.promiseMs, lagMsMax };
    const nowMs = clock.monotonicMs();
    const isFetching = ({ fetchingSinceMs = -Infinity }: Link) => nowMs - fetchingSinceMs < FETCHING_MS_MAX;
    const fetching = [...this.#links.values()].filter(isFetching).map(({ to }) => to);
    const leaving = membersOf(ring).filter((member) => member.leaving).map(({ ref }) => ref);
    const successors = this.#retiring ? this.#successors(ring) : undefined;
    const sick = sickMembersOf(ring);
    const changes: OwnedChange[] = [];
    for (const [slot, owner] of this.#owners()) {
      // Below minInSync, writes would be refused.
      const isSpare = owner.inSync.ringMembers > minInSync;
      const superfluous = isSpare ? superfluousOf(ring, slot, placement, owner.inSync.members) : [];
      const successor = successors === undefined
        ? this.#plannedOwner(ring, owner, placement.wanted[slot]?.ref)
        : successorOf(owner, successors[slot], this.parts.builds.servesSearches(slot));
      owner.inSync.stalled = isSpare ? undefined : stalledMember(owner, limits, nowMs);
      const { followers, ringMembers, stalled } = owner.inSync;
      const takesWrites = ringMembers >= minInSync && (stalled ?? owner.followerShortage) === undefined;
      // A slot that refuses writes needs any follower that could stay a member, however long deletes wait for it.
      const joinLagMsMax = takesWrites ? JOIN_LAG_MS_MAX : lagMsMax;
      // This may commit records, so it must precede the check that a follower has all that is committed.
      owner.joinerWait.end(this.#joinWaitMs(joinLagMsMax));
      const isFailing = (member: Progress) =>
        member.isFailing(owner.due, limits, nowMs) || superfluous.some((ref) => sameRef(ref, member.ref));
      const { needed, excused, outranked } = rank(followers, { sick, minInSync, isFailing, nowMs });
      owner.inSync.replacesMember = stalled !== undefined ||
        outranked.some((member) => member.isBehind(owner.due, nowMs));
      const wanted = {
        owner: successor,
        superfluous,
        excused,
        mayBeLate: this.parts.stragglers === "stay" ? followers : needed,
        leaving,
        fetching: takesWrites ? fetching : [],
        retiring: this.#retiring,
        minInSync,
      };
      const stopped = this.#retiring ? this.#stoppedToAdd(owner) : undefined;
      const change = stopped === undefined || stopped.isRefused(nowMs)
        ? nextChange(owner, wanted, limits, nowMs)
        : { kind: ProposalKind.ADD_STOPPED, follower: stopped, reason: "it can lead the next start" };
      if (change === undefined) this.#waitForTrailing(owner, wanted, joinLagMsMax, nowMs);
      const due = change === undefined || this.#removesLastHeir(owner, change) ? undefined : change;
      owner.readGrants.withheld = withheldFor(owner, due, nowMs);
      if (due !== undefined && !awaitsReadLeases(owner, due, nowMs)) changes.push({ owner, ...due });
    }
    return changes;
  }

  /**
   * Whether the change removes the last in-sync follower, although this node's network may be at fault. That follower
   * is the only one that could take the slot over.
   */
  #removesLastHeir({ inSync }: SlotOwner, { kind, follower }: Change): boolean {
    const isLast = kind === ProposalKind.REMOVE && follower.inRing && inSync.ringMembers === 2;
    return isLast && this.parts.mayBeAtFault?.(follower.ref) === true;
  }

  /**
   * Makes the slot's commits wait briefly for a follower that is always a little behind under steady writes, so that it
   * can join the in-sync set.
   */
  #waitForTrailing(owner: SlotOwner, wanted: Wanted, lagMsMax: number, nowMs: number): void {
    if (owner.state !== "serving" || !this.#rounds.isAnswered) return;
    const { followers, ringMembers } = owner.inSync;
    for (const follower of followers) {
      if (follower.counts || !isWanted(follower, wanted, ringMembers)) continue;
      const mayBeLate = wanted.mayBeLate?.includes(follower) ?? false;
      const lagMs = follower.joinLagMs(owner.due, lagMsMax, mayBeLate, nowMs);
      if (lagMs !== undefined) return owner.joinerWait.begin(follower, this.#joinWaitMs(lagMs));
    }
  }

  /**
   * How long commits wait for a joining follower. One of its fsyncs takes at most its lag, which is sampled once per
   * heartbeat. A record that has just missed an fsync waits for two. The proposal follows at the next heartbeat.
   */
  #joinWaitMs(lagMs: number): number {
    return 2 * (lagMs + this.#heartbeatMs) + this.#heartbeatMs;
  }

  /** Returns the intended owner, or undefined while searches would have to wait there. An unfit owner does not wait. */
  #plannedOwner(ring: Ring, { slot, inSync }: SlotOwner, wanted: NodeRef | undefined): NodeRef | undefined {
    const { builds, self } = this.parts;
    const isEarly = inSync.followers.some(({ ref, lacksIndexes }) => lacksIndexes && sameRef(ref, wanted));
    return isEarly && builds.servesSearches(slot) && unfitnessOf(ring, self) === undefined
      ? undefined
      : wanted;
  }

  /** The nodes that should own the slots if this one left. */
  #successors(ring: Ring): readonly (NodeRef | undefined)[] {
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
      // It counts as in sync before the proposal is sent.
      if (kind === ProposalKind.ADD || kind === ProposalKind.ADD_STOPPED) inSync.propose(follower);
      const alone = kind === ProposalKind.REMOVE ? owner.election.unclean : undefined;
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
      log("debug", "the master did not reply to proposals", { error: messageOf(error) });
      this.#rounds.isAnswered = false;
      for (const { owner } of changes) owner.endHold();
    }
  }

  /**
   * Handles a proposal that the master has refused. The slot goes on as before, and the follower may be barred from
   * proposals for a while.
   */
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

function stalledMember({ inSync: { followers }, due }: SlotOwner, limits: Limits, nowMs: number) {
  return followers.find((each) => each.inRing && each.fault(due, limits, followers, nowMs) !== undefined);
}

/** The successor of an owner that stops: the intended one, or else any in-sync follower. Built indexes come first. */
function successorOf(
  { inSync: { followers } }: SlotOwner,
  wanted: NodeRef | undefined,
  hasIndexes: boolean,
): NodeRef | undefined {
  const able = followers.filter(({ inRing, isStopping, phase }) =>
    inRing && !isStopping && phase === "streaming"
  );
  const built = able.filter(({ lacksIndexes }) => !lacksIndexes);
  const best = hasIndexes && built.length > 0 ? built : able;
  return (best.find(({ ref }) => sameRef(ref, wanted)) ?? best[0])?.ref;
}
