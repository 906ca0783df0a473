/** Who votes in ZooKeeper: the present list, whether it can have a majority, and the list that should replace it. */

import { hasMoved, keepsData, latestOf, present, type Survey } from "./greetings.ts";
import { VOTER_ID_MAX, type VoterList } from "./zookeeper.ts";
import type { Address } from "../platform/ports.ts";
import { zoneOf } from "../ring/ring.ts";
import type { Greeting, Voter } from "../../proto/gen/kv/v1/peers.ts";

/** The fewest voters that survive the loss of one machine. */
export const VOTERS_MIN = 3;
/** The most voters that an ensemble gets. More would slow down each write of the ring, and add little safety. */
const VOTERS_MAX = 5;

/**
 * The machines that have answered, are in the same generation of the ZooKeeper ensemble as `machine`, and have not
 * changed their addresses.
 */
export function generationMates(survey: Survey, machine: Greeting = survey.own): Greeting[] {
  return present(survey).filter((each) => !hasMoved(each) && each.generation?.id === machine.generation?.id);
}

/**
 * Returns the newest list of ZooKeeper's voters that any machine in the same generation as `machine` reports. Once an
 * ensemble has a generation, --peers does not say who votes.
 */
export function newestVoters(survey: Survey, machine: Greeting = survey.own): VoterList {
  let newest = machine;
  for (const mate of generationMates(survey, machine)) {
    if (mate.votersVersion > newest.votersVersion) newest = mate;
  }
  return { voters: newest.voters, version: newest.votersVersion };
}

export function isVoter(voters: readonly Voter[], address: Address): boolean {
  return voters.some((voter) => voter.address === address);
}

export function isMajority(count: number, voters: readonly Voter[]): boolean {
  return 2 * count > voters.length;
}

/** ZooKeeper's voters in the ensemble's latest generation, and how many of them have, or may have, ZooKeeper's data. */
export interface Tally {
  readonly voters: readonly Voter[];
  /** The number of voters that have answered, and whose ZooKeepers have data. */
  readonly able: number;
  /** The number of voters of which nothing is known, and which so may have data. */
  readonly unknown: number;
}

export function tallyOf(survey: Survey): Tally {
  const machines = present(survey);
  const latest = latestOf(machines.filter((machine) => machine.isMember && !hasMoved(machine)));
  if (latest === undefined) return { voters: [], able: 0, unknown: 0 };
  const { voters } = newestVoters(survey, latest);
  const { generation } = latest;
  const mates = generationMates(survey, latest);
  // At an upgrade or a rotation, the machines join one by one. Those that have yet to join will bring their data.
  const inEnsemble = machines.filter((machine) =>
    mates.includes(machine) || (generation !== undefined && keepsData(machine, generation))
  );
  const accountedFor = machines.flatMap(({ address, formerAddress }) => [address, formerAddress]);
  return {
    voters,
    able: inEnsemble.filter(({ address, canVote }) => canVote && isVoter(voters, address)).length,
    unknown: voters.filter(({ address }) => !accountedFor.includes(address)).length,
  };
}

/**
 * Returns this machine's ZooKeeper server ID. A voter keeps its ID. Another machine takes the first one from
 * `preferred` on that no voter, and no machine with a lower address, has.
 */
export function ownVoterId(survey: Survey, preferred: number): number {
  const { own } = survey;
  const { voters } = newestVoters(survey);
  const listed = voters.find(({ address }) => address === own.address);
  if (listed !== undefined) return listed.id;
  const before = generationMates(survey).filter(({ address }) => address < own.address);
  return freeId(preferred, [...voters.map(({ id }) => id), ...before.map(({ voterId }) => voterId)]);
}

export function freeId(preferred: number, taken: readonly number[]): number {
  let id = preferred;
  while (taken.includes(id)) id = id % VOTER_ID_MAX + 1;
  return id;
}

/**
 * Returns the voting members of the ZooKeeper ensemble whose machines an operator has drained, whether those still run
 * or not.
 */
export function drainedVoters(survey: Survey): Voter[] {
  return newestVoters(survey).voters.filter(({ address }) => isDrainedAt(survey, address));
}

/**
 * Whether the node that was last at this address has been drained. An empty machine may have taken the address of a
 * drained one, and then counts instead.
 */
function isDrainedAt(survey: Survey, address: Address): boolean {
  const { ringMembers, departed } = survey.own;
  const isThere = (each: { readonly address: Address }) => each.address === address;
  const id = [...present(survey), ...ringMembers].find(isThere)?.nodeId ?? departed.findLast(isThere)?.id;
  return departed.some((each) => each.id === id && each.isDrained);
}

/**
 * Returns the voting members of the ZooKeeper ensemble whose machines do not reply, and that the master has removed
 * from the ring without a drain.
 */
export function goneVoters(survey: Survey): Voter[] {
  const kept = [...survey.own.ringMembers, ...present(survey)].map(({ address }) => address);
  return newestVoters(survey).voters.filter(({ address }) =>
    !kept.includes(address) && !isDrainedAt(survey, address)
  );
}

/**
 * Returns the list of voters that should replace the present one, or undefined if that is right. The number of voters
 * grows to three and to five. A drain lowers it, but never below three. A spare machine replaces a voter that is
 * drained or gone. No zone gets most votes, if three or five voters can be chosen so.
 */
export function wantedVoters(survey: Survey): Voter[] | undefined {
  const { voters } = newestVoters(survey);
  const drained = drainedVoters(survey);
  const gone = goneVoters(survey);
  const staying = voters.filter((voter) => !drained.includes(voter) && !gone.includes(voter));
  const spares = sparesOf(survey, voters);
  const reachable = [VOTERS_MIN, VOTERS_MAX].filter((count) => count <= staying.length + spares.length);
  const least = drained.length > 0 ? Math.min(voters.length, VOTERS_MIN) : voters.length;
  const count = Math.max(least, ...reachable);
  const kept = bestOf(survey, staying, count, []);
  const added = bestOf(survey, spares, count - kept.length, kept);
  const lacking = count - kept.length - added.length;
  const fullest = [...kept, ...added, ...bestOf(survey, [...gone, ...drained], lacking, [])];
  const isSpread = withinZoneLimit(survey, fullest, count).length === count;
  const wanted = isSpread ? fullest : spreadOverZones(survey, staying, spares) ?? fullest;
  return wanted.length === voters.length && wanted.every((voter) => voters.includes(voter))
    ? undefined
    : wanted;
}

/**
 * Returns five voters, or else three, of which no zone has most; undefined if there are none. Present voters are
 * preferred. None loses its vote while another is down, since the new list might then have no majority.
 */
function spreadOverZones(
  survey: Survey,
  staying: readonly Voter[],
  spares: readonly Voter[],
): Voter[] | undefined {
  const areAllServing = staying.every((voter) => machineOf(survey, voter)?.serves);
  // The first voter makes the changes. It keeps its vote, so that no other takes over midway.
  const candidates = [...staying.toSorted((a, b) => a.address < b.address ? -1 : 1), ...spares];
  for (const count of [VOTERS_MAX, VOTERS_MIN]) {
    const chosen = withinZoneLimit(survey, candidates, count);
    const isSafe = areAllServing || staying.every((voter) => chosen.includes(voter));
    if (chosen.length === count && isSafe) return chosen;
  }
  return undefined;
}

/** Takes up to `count` candidates in their order, but from each zone fewer than half of `count`. */
function withinZoneLimit(survey: Survey, candidates: readonly Voter[], count: number): Voter[] {
  const zones = candidates.map((voter) => zoneOfVoter(survey, voter));
  const rankInZone = (i: number) => zones.slice(0, i + 1).filter((zone) => zone === zones[i]).length;
  return candidates.filter((_, i) => 2 * rankInZone(i) < count).slice(0, count);
}

/** Returns a voter's zone. If its machine does not answer, the ring still has that. */
function zoneOfVoter(survey: Survey, voter: Voter): string {
  const { address } = voter;
  const member = survey.own.ringMembers.find((each) => each.address === address);
  return machineOf(survey, voter)?.zone || member?.zone || zoneOf({ address });
}

function machineOf(survey: Survey, voter: Voter): Greeting | undefined {
  return generationMates(survey).find(({ address }) => address === voter.address);
}

/**
 * Picks up to `count` of the candidates to become ZooKeeper voters. Machines whose ZooKeeper serves come first, and
 * among them those of the zone with the fewest voters.
 */
function bestOf(
  survey: Survey,
  candidates: readonly Voter[],
  count: number,
  others: readonly Voter[],
): Voter[] {
  const chosen: Voter[] = [];
  const costOf = (voter: Voter): number => {
    if (!machineOf(survey, voter)?.serves) return VOTER_ID_MAX;
    return [...others, ...chosen].filter((other) => zoneOfVoter(survey, other) === zoneOfVoter(survey, voter))
      .length;
  };
  while (chosen.length < Math.min(count, candidates.length)) {
    const left = candidates.filter((voter) => !chosen.includes(voter));
    chosen.push(left.toSorted((a, b) => costOf(a) - costOf(b))[0]!);
  }
  return chosen;
}

/**
 * Returns the machines that could become voters. ZooKeeper accepts a voter that does not exist, so a candidate must
 * already follow the leader, under an ID of its own. Once three machines vote, it must also be in the ring: the master
 * refuses the copy of a node that is running.
 */
function sparesOf(survey: Survey, voters: readonly Voter[]): Voter[] {
  const others = generationMates(survey).filter(({ address }) => !isVoter(voters, address));
  const ids = [...voters.map(({ id }) => id), ...others.map(({ voterId }) => voterId)];
  const isListed = ({ nodeId, address }: Greeting) =>
    survey.own.ringMembers.some((member) => member.nodeId === nodeId && member.address === address);
  return others
    .filter(({ serves, voterId }) => serves && ids.indexOf(voterId) === ids.lastIndexOf(voterId))
    .filter((other) => !isDrainedAt(survey, other.address) && (voters.length < VOTERS_MIN || isListed(other)))
    .map(({ voterId, address }) => ({ id: voterId, address }));
}
