/** The check for a node behind a slow network. It goes by the delays that the nodes measure between each other. */

import {
  isCatchingUp,
  isLoopBlameless,
  LASTING_MS,
  neededWithout,
  RECOVERED_TIMES,
  SLOW_TIMES,
  type StragglerCheck,
  trails,
} from "./comparison.ts";
import type { Evidence, Finding } from "../fitness.ts";
import { answerOf, type Inspection } from "../view.ts";
import { placementOf } from "../../ring/placement.ts";
import { isStraggler, membersOf, type NodeRef, sameRef, zoneOf } from "../../ring/ring.ts";
import type { LinkDelay } from "../../../proto/gen/kv/v1/cluster.ts";

/** A replica with round trips up to this long is merely far away. */
const FAR_MS = 100;
/** A link may count as slow from this delay on. */
const SLOW_MS = 1.5 * FAR_MS;
/** A link has recovered below this delay. */
const RECOVERED_MS = 1.25 * FAR_MS;
/** On a sound link, the acknowledgement of large records may take this many round trips and fsyncs. */
const STEPS_PER_ACK = 4;

/** Finds a node that is slow to reach for all others, and a follower that is slow to reach for its owner. */
export const SLOW_LINK: StragglerCheck = {
  cause: "slow-link",
  afterMs: LASTING_MS,
  suspects: (own, evidence) => slowDelayMs(own, evidence) > 0,
  find,
};

function find(own: Inspection, evidence: Evidence): Finding {
  if (!endsOfLongLinks(evidence).has(own.ref.id)) return "fit";
  const delayMs = slowDelayMs(own, evidence);
  if (delayMs > 0) return isLoopBlameless(own, delayMs) ? "unfit" : "unclear";
  return hasRecovered(own, evidence) ? "fit" : "unclear";
}

/** The delay for which the node counts as slow, or 0 if it does not. */
function slowDelayMs(own: Inspection, evidence: Evidence): number {
  if (!endsOfLongLinks(evidence).has(own.ref.id)) return 0;
  return Math.max(delayFromAllMs(own, evidence), delayAsFollowerMs(own, evidence));
}

/** The node's shortest round trip, if even that is slow beside those of other replicas; otherwise 0. */
function delayFromAllMs(own: Inspection, evidence: Evidence): number {
  const ownMs = shortestRoundTripMs(own.ref, evidence) ?? 0;
  const isNearer = (other: Inspection | undefined) =>
    other !== undefined && (shortestRoundTripMs(other.ref, evidence) ?? Infinity) * SLOW_TIMES <= ownMs;
  return ownMs >= SLOW_MS && trails(own, evidence, isNearer) ? ownMs : 0;
}

/** How long an owner waits for the node, if that is slow beside other followers of the same slot; otherwise 0. */
function delayAsFollowerMs(own: Inspection, evidence: Evidence): number {
  const isFetching = isCatchingUp(own, evidence);
  const stragglers = membersOf(evidence.ring).filter(isStraggler).map(({ ref }) => ref);
  for (const [slot, { owner, isr }] of evidence.ring.slots.entries()) {
    const followers = answerOf(evidence.known, owner)?.delays?.followers ?? [];
    const inSync = followers.filter(({ to }) => isr.some((ref) => sameRef(ref, to)));
    const link = (isFetching ? followers : inSync).find(({ to }) => sameRef(to, own.ref));
    if (link === undefined) continue;
    // A snapshot delays all else on its stream. Pings have connections of their own.
    const pingMs = own.delays?.pinged.find(({ to }) => sameRef(to, owner))?.roundTripMs ?? 0;
    const delayMs = isFetching ? Math.min(link.roundTripMs, pingMs) : delayOf(link, evidence);
    if (delayMs < SLOW_MS) continue;
    // A straggler that stands aside would rejoin in its place.
    const standIns = placementOf(evidence.ring).copies[slot]!.filter((ref) =>
      stragglers.some((each) => sameRef(each, ref))
    );
    const others = followers.filter(({ to }) => [...isr, ...standIns].some((ref) => sameRef(ref, to)));
    const faster = others.filter(({ roundTripMs, ackMs = 0 }) =>
      Math.max(roundTripMs, ackMs) * SLOW_TIMES <= delayMs
    );
    if (1 + faster.length >= neededWithout(own)) return delayMs;
  }
  return 0;
}

/**
 * Whether no node finds this one clearly slower to reach than its other peers. Pings count too, because the owner that
 * had to wait for it may have stepped aside itself. A long delay with no other to compare it to is no recovery.
 */
function hasRecovered({ ref }: Inspection, evidence: Evidence): boolean {
  return evidence.known.values().every((other) => {
    const links = linksOf(other);
    const delaysMs = links.filter(({ to }) => sameRef(to, ref)).map((link) => delayOf(link, evidence));
    const delayMs = Math.max(0, ...delaysMs);
    if (delayMs < RECOVERED_MS) return true;
    const others = links.filter(({ to }) => !sameRef(to, ref));
    return others.length > 0 && others.every((link) => delayOf(link, evidence) * RECOVERED_TIMES > delayMs);
  });
}

/**
 * The link's round trip or, if that is longer, the part of its acknowledgements' time that neither distance nor the
 * follower's disk explains. Only the latter shows a lack of bandwidth.
 */
function delayOf({ to, roundTripMs, ackMs = 0 }: LinkDelay, { known }: Evidence): number {
  if (ackMs <= roundTripMs) return roundTripMs;
  const stepMs = Math.min(roundTripMs, FAR_MS) + (answerOf(known, to)?.disk?.syncMs ?? 0);
  return Math.max(roundTripMs, ackMs - STEPS_PER_ACK * stepMs);
}

/** A cache of {@link endsOfLongLinks}, which is needed once for each member. */
const endsByReports = new WeakMap<Evidence["known"], ReadonlySet<string>>();

/** The IDs of the nodes at either end of a link that is more than far. Usually there are none to look at further. */
function endsOfLongLinks(evidence: Evidence): ReadonlySet<string> {
  const cached = endsByReports.get(evidence.known);
  if (cached !== undefined) return cached;
  const ends = new Set<string>();
  for (const from of evidence.known.values()) {
    for (const link of linksOf(from)) {
      if (link.to === undefined || delayOf(link, evidence) < RECOVERED_MS) continue;
      ends.add(from.ref.id).add(link.to.id);
    }
  }
  endsByReports.set(evidence.known, ends);
  return ends;
}

/**
 * The shortest round trip between the node and another, as measured by either. Nodes of its own zone count only if it
 * has no other peers, since they may be behind the same slow link.
 */
function shortestRoundTripMs(ref: NodeRef, { ring, known }: Evidence): number | undefined {
  const zones = new Map(membersOf(ring).map((member) => [member.ref.id, zoneOf(member)]));
  const trips = [...known.values()].flatMap((from) =>
    linksOf(from).filter(({ to }) => sameRef(from.ref, ref) || sameRef(to, ref))
      .map(({ to, roundTripMs }) => ({
        roundTripMs,
        isLocal: zones.get(from.ref.id) === zones.get(to?.id ?? ""),
      }))
  );
  const counted = trips.every(({ isLocal }) => isLocal) ? trips : trips.filter(({ isLocal }) => !isLocal);
  return counted.length === 0 ? undefined : Math.min(...counted.map(({ roundTripMs }) => roundTripMs));
}

function linksOf({ delays }: Inspection): LinkDelay[] {
  return delays === undefined ? [] : [...delays.followers, ...delays.pinged];
}
