/** Who votes in ZooKeeper: the present list, whether it can have a majority, and the list that should replace it. */

import { hasMoved, latestOf, present, type Survey } from "./greetings.ts";
import { VOTER_ID_MAX, type VoterList } from "./zookeeper.ts";
import type { Address } from "../platform/ports.ts";
import type { Greeting, Voter } from "../../proto/gen/kv/v1/peers.ts";

/** So many voters survive the loss of one machine. */
export const VOTERS_MIN = 3;
/** More voters would slow down each write of the ring, and add little safety. */
const VOTERS_MAX = 5;

/** The machines that are in the generation of `machine`, at their own addresses. */
export function generationMates(survey: Survey, machine: Greeting = survey.own): Greeting[] {
  return present(survey).filter((each) => !hasMoved(each) && each.generation?.id === machine.generation?.id);
}

/** The newest list that any machine of the generation has. The flags say nothing about it once there is a generation. */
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

/** The voters of the latest generation, by what is known of them. */
export interface Tally {
  readonly voters: readonly Voter[];
  /** They have answered, and their ZooKeepers have data. */
  readonly able: number;
  /** Nothing is known of them, so they may have data. */
  readonly unknown: number;
}

export function tallyOf(survey: Survey): Tally {
  const machines = present(survey);
  const latest = latestOf(machines.filter((machine) => machine.isMember && !hasMoved(machine)));
  if (latest === undefined) return { voters: [], able: 0, unknown: 0 };
  const { voters } = newestVoters(survey, latest);
  const mates = generationMates(survey, latest);
  const accountedFor = machines.flatMap(({ address, formerAddress }) => [address, formerAddress]);
  return {
    voters,
    able: mates.filter(({ address, canVote }) => canVote && isVoter(voters, address)).length,
    unknown: voters.filter(({ address }) => !accountedFor.includes(address)).length,
  };
}

/** A voter keeps its ID. Another machine takes the first one from `preferred` on that nobody before it has. */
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

/** The voters that do not answer, and that the ring no longer keeps: they were drained or given up. */
export function goneVoters(survey: Survey): Voter[] {
  const { own } = survey;
  const kept = [...own.ringMembers, ...present(survey)].map(({ address }) => address);
  return newestVoters(survey).voters.filter(({ address }) => !kept.includes(address));
}

/**
 * The list that should replace the present one; undefined if that is right. The number of voters grows to three and to
 * five, and never falls. A spare machine replaces a voter that is gone.
 */
export function wantedVoters(survey: Survey): Voter[] | undefined {
  const { voters } = newestVoters(survey);
  const gone = goneVoters(survey);
  const live = [...voters.filter((voter) => !gone.includes(voter)), ...sparesOf(survey, voters)];
  const reachable = [VOTERS_MIN, VOTERS_MAX].filter((count) => count <= live.length);
  const wanted = [...live, ...gone].slice(0, Math.max(voters.length, ...reachable));
  return wanted.every((voter) => voters.includes(voter)) ? undefined : wanted;
}

/** ZooKeeper accepts a voter that does not exist, so a candidate must already follow the leader, under an ID of its own. */
function sparesOf(survey: Survey, voters: readonly Voter[]): Voter[] {
  const others = generationMates(survey).filter(({ address }) => !isVoter(voters, address));
  const ids = [...voters.map(({ id }) => id), ...others.map(({ voterId }) => voterId)];
  return others
    .filter(({ serves, voterId }) => serves && ids.indexOf(voterId) === ids.lastIndexOf(voterId))
    .map(({ voterId, address }) => ({ id: voterId, address }));
}
