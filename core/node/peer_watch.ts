/**
 * Finds out which other nodes this one cannot reach. If a third node reaches such a peer, the peer is alive and the link
 * between the two is broken. The master cannot see that, since both answer it. This is the indirect probe of SWIM (Das,
 * Gupta and Motivala 2002).
 */

import { PacketWatch } from "./packet_watch.ts";
import { isLoginProblem, isSilence } from "../platform/errors.ts";
import { AdaptiveTimeout, type OwnTime, timeoutAfter } from "../platform/own_time.ts";
import type { Cancel, Services, World } from "../platform/ports.ts";
import { RecentDurations } from "../platform/recent_durations.ts";
import type { Silences } from "../platform/silences.ts";
import { RPC_TIMEOUT_MS } from "../platform/timing.ts";
import type { Ownership } from "../replication/ownership.ts";
import {
  addressOf,
  keyOf,
  membersOf,
  type NodeRef,
  type Ring,
  type RingMember,
  sameRef,
} from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";
import type { LinkDelay } from "../../proto/gen/kv/v1/cluster.ts";
import type { Links } from "../../proto/gen/kv/v1/kv.ts";

const TICK_MS = 250;
/** A peer that follows no slot of this node is pinged at most this often. One such peer is pinged in each tick. */
const PING_PERIOD_MS = 400;
/** A follower that has owed the reply to a heartbeat for this long is pinged. */
const OVERDUE_MS = 100;
/**
 * How long other nodes must go on reaching a peer that does not answer this node, before the link counts as broken. A
 * peer that had only stalled would answer all nodes at once.
 */
const CONFIRMED_MS = 200;
/**
 * How long other nodes must go on reaching a silent peer before its link counts as broken, if the peer was down or cut
 * off from all. Its connections come back one after the other.
 */
const CONFIRMED_MS_AFTER_OUTAGE = 4000;
/** If no other node has reached the peer for this long, the peer itself has failed. */
const UNCONFIRMED_MS = 2500;
/**
 * An owner is reported to the master while it has not answered this node's pings for a time within this range. Missing
 * heartbeats are not enough to go by: an owner that receives nothing still sends them.
 */
const SUSPECTED_MS = { min: 450, max: 3000 };
/** A node is cut off when most peers have been silent for this long, or for longer if they are busy. */
const CUT_OFF_MS = 1000;
/** A process that is paused for this long per tick, on average, is starved of CPU time. */
const STARVED_MS = 80;
/** The weight of the latest tick in the moving average of this process's pauses. */
const SAMPLE_WEIGHT = 0.25;
/**
 * While this process is starved of CPU time, it pings other nodes, directly or through a third node, only this often.
 */
const STARVED_PERIOD_MS = 2000;
/**
 * While this process is starved of CPU time, its timeouts for judging other nodes and their links are this many times
 * as long.
 */
const STARVED_FACTOR = 3;

interface PeerWatchParts extends Pick<World, "clock" | "random" | "transport" | "log" | "isAlone"> {
  readonly self: NodeRef;
  readonly ownership: Pick<Ownership, "ring" | "owners">;
  readonly time: OwnTime;
  /** Gets the outcome of each ping. */
  readonly silences: Silences;
  /** Tells the master that an owner has gone silent. */
  readonly suspect: (owner: NodeRef) => void;
}

/** The probes by which third nodes have reached a peer since its last reply, without a gap of {@link UNCONFIRMED_MS}. */
interface Confirmations {
  readonly firstMs: number;
  readonly lastMs: number;
  /** How long the slowest one took, with the pauses of this process. */
  readonly slowestMs: number;
  readonly by: NodeRef;
}

/** Another process of the ring. All times are {@link OwnTime}. */
class Peer {
  isPinged = false;
  pingedMs = -Infinity;
  /** The start of the first ping since its last reply; undefined if it owes none. */
  silentSinceMs: number | undefined;
  hasReplied = false;
  readonly roundTrips = new RecentDurations();
  /** The end of the latest lease that the peer has granted to this node, by the monotonic clock. */
  leaseUntilMs = 0;
  /**
   * Lengthens the timeouts while the peer's replies are slow. On an overloaded machine all peers are, and that must
   * neither close connections nor move slots.
   */
  readonly timeout = new AdaptiveTimeout();
  /** Whether the peer has never replied, or a third node has failed to reach it since its last reply. */
  hadOutage = true;
  isProbed = false;
  confirmed: Confirmations | undefined;
  /** Whether the link to the peer is broken. If so, `confirmed` is defined. */
  isBroken = false;

  constructor(readonly member: RingMember) {}
}

/** What heartbeats show of an in-sync follower. */
interface Follower {
  readonly isOverdue: boolean;
  readonly leaseUntilMs: number;
}

function isSilent({ silentSinceMs, timeout }: Peer, nowMs: number): boolean {
  const limitMs = timeout.isBusy(nowMs) ? timeout.extendedMs(CUT_OFF_MS, nowMs) : CUT_OFF_MS;
  return silentSinceMs !== undefined && nowMs - silentSinceMs >= limitMs;
}

/** Watches the other members of the ring. Followers need no pings, because they reply to heartbeats. */
export class PeerWatch {
  /** The other members of the ring, by `keyOf`. */
  #peers = new Map<string, Peer>();
  /** The ring from which the list of other members to watch was last built. */
  #ring: Ring | undefined;
  readonly #packets: PacketWatch;
  readonly #stopTicking: Cancel;
  #isCutOff = false;
  /** The total of this process's pauses at the last tick. */
  #pausedMs = 0;
  /** The moving average of how long this process is paused in each tick. */
  #pausedPerTickMs = 0;
  /** When the last round of pings and probes began, by the monotonic clock. */
  #roundMs = -Infinity;

  /** Starts to watch the peers. `changed` is called when {@link isCutOff} has changed. */
  constructor(private readonly parts: PeerWatchParts, private readonly changed: () => void) {
    this.#packets = new PacketWatch(parts);
    this.#stopTicking = parts.isAlone ? () => {} : parts.clock.every(TICK_MS, () => this.#tick());
  }

  /**
   * The other nodes that this node cannot reach although a third can, and those to which its large packets are lost.
   * The master and the status get this report.
   */
  get links(): Links {
    const peers = [...this.#peers.values()].filter(({ isBroken }) => isBroken);
    const broken = peers.map(({ member, confirmed }) => ({ to: member.ref, reachedBy: confirmed?.by }));
    const { narrow } = this.#packets;
    const onlyNarrow = narrow.filter(({ to, reachedBy }) =>
      reachedBy !== undefined && !broken.some((link) => sameRef(link.to, to))
    );
    return {
      broken: [...broken, ...onlyNarrow],
      narrow: narrow.map(({ to }) => to),
      isCutOff: this.isCutOff,
    };
  }

  /** The typical round trips of this node's recent pings. */
  delays(): LinkDelay[] {
    const nowMs = this.parts.time.nowMs();
    return [...this.#peers.values()].flatMap(({ member, roundTrips }) => {
      const roundTripMs = roundTrips.medianMs(nowMs);
      return roundTripMs === undefined ? [] : { to: member.ref, roundTripMs };
    });
  }

  /** Whether this node's links to most others lose large packets, while their links to each other do not. */
  get isBehindNarrowLinks(): boolean {
    return 2 * this.#packets.narrow.filter(({ reachedBy }) => reachedBy !== undefined).length >
      this.#peers.size;
  }

  /** Whether this node may be to blame if the follower gets no records. */
  mayBeAtFault(follower: NodeRef): boolean {
    return this.#packets.isInDoubt(follower) || this.isBehindNarrowLinks;
  }

  /** Whether this node serves no slot, and most other nodes either do not reply to it or lose its large packets. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /**
   * Whether the process has left the ring, or has owed this node a reply for {@link CUT_OFF_MS}, or for longer if it is
   * busy.
   */
  isSilent(ref: NodeRef): boolean {
    // The ring may have listed it since the last tick.
    this.#followRing();
    const peer = this.#peers.get(keyOf(ref));
    return peer === undefined || isSilent(peer, this.parts.time.nowMs());
  }

  bind(services: Services): void {
    this.#packets.bind(services);
    services.unary(cluster.probe, async ({ node, isLarge }) => {
      const { ring } = this.parts.ownership;
      const address = ring && node && addressOf(ring, node);
      if (node === undefined || address === undefined) return { isReached: false };
      return { isReached: await (isLarge ? this.#packets.echoes(address) : this.#answers(node, address)) };
    });
  }

  stop(): void {
    this.#stopTicking();
    this.#peers.clear();
  }

  #tick(): void {
    this.#followRing();
    const followers = this.#followers();
    this.#noteLeases(followers);
    this.#notePauses();
    const sinceRoundMs = this.parts.clock.monotonicMs() - this.#roundMs;
    if (!this.#isStarved || sinceRoundMs >= STARVED_PERIOD_MS) this.#round(followers);
    this.#checkCutOff();
  }

  #noteLeases(followers: ReadonlyMap<string, Follower>): void {
    for (const [key, { isOverdue, leaseUntilMs }] of followers) {
      const peer = this.#peers.get(key);
      if (peer === undefined) continue;
      // Even a lease that comes too late to be used shows that the link works.
      if (!isOverdue || leaseUntilMs > peer.leaseUntilMs) this.#heard(peer);
      peer.leaseUntilMs = Math.max(peer.leaseUntilMs, leaseUntilMs);
    }
  }

  #notePauses(): void {
    const { pausedMs } = this.parts.time;
    // One long pause is no starvation.
    const sampleMs = Math.min(pausedMs - this.#pausedMs, TICK_MS);
    this.#pausedMs = pausedMs;
    this.#pausedPerTickMs += SAMPLE_WEIGHT * (sampleMs - this.#pausedPerTickMs);
  }

  /**
   * Whether this process is starved of CPU time. All peers then seem late, and calling them in every tick would take
   * the time that its leases need.
   */
  get #isStarved(): boolean {
    return this.#pausedPerTickMs >= STARVED_MS;
  }

  #stretched(ms: number): number {
    return this.#isStarved ? STARVED_FACTOR * ms : ms;
  }

  #round(followers: ReadonlyMap<string, Follower>): void {
    this.#roundMs = this.parts.clock.monotonicMs();
    this.#packets.advance((key) => followers.get(key)?.isOverdue === true);
    const nowMs = this.parts.time.nowMs();
    let next: Peer | undefined;
    for (const [key, peer] of this.#peers) {
      const isOverdue = followers.get(key)?.isOverdue;
      if (isOverdue === false) continue;
      if (peer.silentSinceMs !== undefined) this.#investigate(peer, nowMs);
      else if (isOverdue && !this.#isStarved) void this.#ping(peer);
      else if (next === undefined || peer.pingedMs < next.pingedMs) next = peer;
    }
    if (next !== undefined && nowMs - next.pingedMs >= PING_PERIOD_MS) void this.#ping(next);
  }

  #checkCutOff(): void {
    const { log, ownership, time } = this.parts;
    const nowMs = time.nowMs();
    const silent = [...this.#peers.values()].filter((peer) => isSilent(peer, nowMs)).length;
    const isCutOff = (2 * silent > this.#peers.size || this.isBehindNarrowLinks) &&
      ownership.owners.values().every(({ canServe }) => !canServe);
    if (isCutOff === this.#isCutOff) return;
    this.#isCutOff = isCutOff;
    if (isCutOff) log("warn", "this node is cut off: most other nodes do not answer");
    else log("info", "this node is no longer cut off");
    this.changed();
  }

  #followRing(): void {
    const { self, ownership: { ring } } = this.parts;
    if (ring === this.#ring) return;
    this.#ring = ring;
    const others = ring === undefined ? [] : membersOf(ring).filter(({ ref }) => ref.id !== self.id);
    this.#packets.follow(others);
    this.parts.silences.keepOnly(others.map(({ ref }) => ref.id));
    const before = this.#peers;
    this.#peers = new Map(others.map((member) => {
      const key = keyOf(member.ref);
      return [key, before.get(key) ?? new Peer(member)];
    }));
  }

  /** The in-sync followers of this node's slots, by `keyOf`. */
  #followers(): Map<string, Follower> {
    const { clock, ownership } = this.parts;
    const nowMs = clock.monotonicMs();
    const followers = new Map<NodeRef, Follower>();
    for (const owner of ownership.owners.values()) {
      for (const { ref, inRing, askedMs = nowMs, downSinceMs, leaseUntilMs } of owner.inSync.followers) {
        if (!inRing) continue;
        const isOverdue = downSinceMs !== undefined || leaseUntilMs < nowMs || nowMs - askedMs >= OVERDUE_MS;
        followers.set(ref, { isOverdue, leaseUntilMs });
      }
    }
    return new Map(followers.entries().map(([ref, follower]) => [keyOf(ref), follower]));
  }

  #heard(peer: Peer): void {
    this.parts.silences.heard(peer.member.ref.id);
    if (peer.isBroken) this.parts.log("info", "a link works again", { to: peer.member.address });
    const nowMs = this.parts.time.nowMs();
    if (peer.silentSinceMs !== undefined) peer.timeout.answered(nowMs - peer.silentSinceMs, nowMs);
    peer.silentSinceMs = undefined;
    peer.hasReplied = true;
    peer.hadOutage = false;
    peer.confirmed = undefined;
    peer.isBroken = false;
    if (this.#isCutOff) this.#checkCutOff();
  }

  async #ping(peer: Peer): Promise<void> {
    if (peer.isPinged) return;
    peer.isPinged = true;
    peer.pingedMs = this.parts.time.nowMs();
    peer.silentSinceMs ??= peer.pingedMs;
    const hasAnswered = await this.#answers(peer.member.ref, peer.member.address);
    peer.isPinged = false;
    if (!hasAnswered) return;
    const nowMs = this.parts.time.nowMs();
    peer.roundTrips.add(nowMs - peer.pingedMs, nowMs);
    this.#heard(peer);
  }

  async #answers(ref: NodeRef, address: string): Promise<boolean> {
    const { silences, time, transport } = this.parts;
    const askedMs = time.nowMs();
    try {
      const { node } = await transport.call(address, routing.ping, {}, this.#stretched(RPC_TIMEOUT_MS));
      if (node?.id === ref.id) silences.heard(ref.id);
      else silences.answeredFor(ref.id);
      return sameRef(node, ref);
    } catch (error) {
      if (isSilence(error)) silences.unanswered(ref.id, askedMs);
      else if (isLoginProblem(error)) silences.mayHaveHeard(ref.id);
      else silences.answeredFor(ref.id);
      return false;
    }
  }

  /**
   * Follows up on a peer that has been silent for at least a tick: pings it, has a third node ping it, and may report
   * it to the master.
   */
  #investigate(peer: Peer, nowMs: number): void {
    if (nowMs - (peer.confirmed?.lastMs ?? nowMs) >= this.#stretched(UNCONFIRMED_MS)) {
      peer.confirmed = undefined;
      peer.isBroken = false;
    }
    void this.#ping(peer);
    void this.#probe(peer);
    if (this.#isSuspect(peer, nowMs)) this.parts.suspect(peer.member.ref);
  }

  #isSuspect({ member, hasReplied, confirmed, silentSinceMs }: Peer, nowMs: number): boolean {
    const silentMs = nowMs - (silentSinceMs ?? nowMs);
    if (!hasReplied || confirmed !== undefined || this.#isStarved) return false;
    if (silentMs < SUSPECTED_MS.min || silentMs > SUSPECTED_MS.max) return false;
    return this.parts.ownership.ring?.slots.some(({ owner }) => sameRef(owner, member.ref)) ?? false;
  }

  /** Asks a third node to ping the peer. */
  async #probe(peer: Peer): Promise<void> {
    if (peer.isProbed) return;
    const { clock, random, time, transport } = this.parts;
    const witnesses = [...this.#peers.values()].filter((other) =>
      other !== peer && !other.hadOutage && other.confirmed === undefined
    );
    const witness = witnesses.length === 0 ? undefined : witnesses[random.below(witnesses.length)]!.member;
    const { silentSinceMs } = peer;
    const startMs = time.nowMs();
    const sentMs = clock.monotonicMs();
    peer.isProbed = true;
    const request = { node: peer.member.ref };
    const timeoutMs = this.#stretched(RPC_TIMEOUT_MS);
    const reply = witness &&
      await transport.call(witness.address, cluster.probe, request, timeoutMs).catch(() => undefined);
    peer.isProbed = false;
    this.#noteLeases(this.#followers());
    if (reply?.isReached) this.parts.silences.heard(peer.member.ref.id);
    if (peer.silentSinceMs !== silentSinceMs) return;
    const tookMs = clock.monotonicMs() - sentMs;
    if (witness !== undefined && reply?.isReached) this.#confirm(peer, witness, startMs, tookMs);
    else peer.hadOutage = true;
  }

  /**
   * Records that `witness`, a third node, has reached the silent peer by a probe that began at `startMs`. If such
   * probes have succeeded for long enough, this node's link to the peer is marked as broken.
   */
  #confirm(peer: Peer, witness: RingMember, startMs: number, tookMs: number): void {
    const nowMs = this.parts.time.nowMs();
    const firstMs = peer.confirmed?.firstMs ?? nowMs;
    const slowestMs = Math.max(tookMs, peer.confirmed?.slowestMs ?? 0);
    peer.confirmed = { firstMs, lastMs: nowMs, slowestMs, by: witness.ref };
    // This node's own ping may need a new connection, which takes several round trips at the pace of the probes.
    const patienceMs = Math.max(CONFIRMED_MS, timeoutAfter(slowestMs));
    const leastMs = peer.hadOutage ? CONFIRMED_MS_AFTER_OUTAGE : patienceMs;
    const neededMs = peer.timeout.isBusy(nowMs) ? peer.timeout.extendedMs(leastMs, nowMs) : leastMs;
    if (peer.isBroken || startMs - firstMs < neededMs) return;
    peer.isBroken = true;
    const fields = { to: peer.member.address, reachedBy: witness.address };
    this.parts.log("warn", "a link is broken: this node cannot reach another one, but a third can", fields);
  }
}
