/** Decides which generation a machine belongs to. README.md has the same rules as a table. */

import { doubtOf, survivorOf } from "./doubts.ts";
import {
  canMix,
  clusterOf,
  hasData,
  hasMoved,
  hasSamePeers,
  isLater,
  isLegacy,
  isServed,
  isStandalone,
  latestOf,
  present,
  type Survey,
  withNewestRing,
} from "./greetings.ts";
import { isAloneAfter, isNewcomer } from "./strangers.ts";
import { isMajority, tallyOf, VOTERS_MIN } from "./voters.ts";
import { type Generation, type Greeting, Origin, type Participant } from "../../proto/gen/kv/v1/peers.ts";
import { layoutFlagOf } from "./layouts.ts";

export type Decision =
  /** The machine stays in its present generation of the ZooKeeper ensemble, or goes on without one. */
  | { readonly kind: "stay" }
  /** The machine cannot tell which cluster it is meant to join, so it waits, and runs no ZooKeeper. */
  | { readonly kind: "wait" }
  /**
   * An operator has told the member `to` to go on without its peers. This machine's ZooKeeper ensemble must never serve
   * again.
   */
  | { readonly kind: "yield"; readonly to: Greeting }
  /** A new ZooKeeper ensemble may have to be founded soon, so the machine tests whether its ZooKeeper can run. */
  | { readonly kind: "try" }
  | { readonly kind: "join"; readonly generation: Generation }
  | { readonly kind: "found"; readonly origin: Origin }
  /** The machine has begun to found a new ZooKeeper ensemble, and has yet to write the first ring into it. */
  | { readonly kind: "resume"; readonly generation: Generation }
  | { readonly kind: "refuse"; readonly reason: string };

export function decide(survey: Survey): Decision {
  const reason = whyUnwelcome(survey);
  if (reason !== undefined) return { kind: "refuse", reason };
  if (doubtOf(survey) !== undefined) return { kind: "wait" };
  const decision = nextStep(survey);
  const survivor = survivorOf(survey);
  return decision.kind === "stay" && survivor !== undefined ? { kind: "yield", to: survivor } : decision;
}

function nextStep(survey: Survey): Decision {
  const { own } = survey;
  const offered = latestOf(survey.others.filter((other) => offers(other, survey)))?.generation;
  if (offered !== undefined) return { kind: "join", generation: offered };
  if (mayUpgrade(survey)) return { kind: "found", origin: Origin.UPGRADE };
  if (isServed(survey)) return { kind: "stay" };
  const founder = activeFounder(survey);
  if (founder === own) return { kind: "resume", generation: founder.generation! };
  if (founder !== undefined) return { kind: "stay" };
  if (own.isUntried && mayNeedFounding(survey)) return { kind: "try" };
  const origin = automaticOrigin(survey);
  if (origin === undefined || founderAmong(present(survey)) !== own) return { kind: "stay" };
  // A founding fences nodes that may be serving, and they serve again only when their ZooKeepers run.
  const canFinish = origin === Origin.NEW_CLUSTER || !present(survey).some(({ isUntried }) => isUntried);
  return canFinish ? { kind: "found", origin } : { kind: "stay" };
}

/**
 * Whether the machines may soon have to found a new ZooKeeper ensemble: all have answered, some have keys, and too few
 * voters have ZooKeeper's data. The test is weaker than the founder's, which may know more than this machine.
 */
function mayNeedFounding(survey: Survey): boolean {
  const { own, absent } = survey;
  const areAllThere = !absent.some(({ address }) => own.peers.includes(address));
  return areAllThere && !mayElect(survey) && present(survey).some(hasData);
}

/** Whether a majority of the voters may still have ZooKeeper's data. */
function mayElect(survey: Survey): boolean {
  const { voters, able, unknown } = tallyOf(survey);
  return isMajority(able + unknown, voters);
}

/** Returns why this machine must exit, if its directory comes to a running cluster with the data of another one. */
function whyUnwelcome({ own, foreign }: Survey): string | undefined {
  const running = foreign.find(({ serves }) => serves);
  if (running === undefined || !isNewcomer(own)) return undefined;
  return `this directory belongs to cluster ${own.clusterId}, but ${running.address} serves cluster ` +
    `${
      clusterOf(running)
    }. Check --dir and --peers. The directory may have the only replica of its keys: do not ` +
    "empty it. To serve them, stop the other machines, and run kv admin recover. To join the others, use a new --dir";
}

/** Whether this machine should join the generation of the ZooKeeper ensemble that the machine `other` is in. */
function offers(other: Greeting, survey: Survey): boolean {
  const { own } = survey;
  const { generation } = other;
  if (generation === undefined || hasMoved(other)) return false;
  if (!canMix(own.clusterId, generation.clusterId) || isAloneAfter(own, generation)) return false;
  if (!generation.isOpen) {
    const isInvited = generation.participants.some((participant) => isAt(participant, own));
    return isInvited && isFounding(other) && !isServed(survey) && isLater(generation, own.generation);
  }
  if (isNewcomer(own)) return other.serves;
  const isWaitingForFounder = own.generation?.isOpen === false;
  if (isWaitingForFounder && (other.serves || generation.id === own.generation?.id)) return true;
  return isLater(generation, own.generation);
}

function isAt({ nodeId, address }: Participant, machine: Greeting): boolean {
  return machine.nodeId === nodeId && machine.address === address;
}

function isFounding(machine: Greeting): boolean {
  const { generation, nodeId } = machine;
  return generation?.isOpen === false && generation.founder === nodeId && !hasMoved(machine);
}

/**
 * Returns the machine that is setting up the newest ZooKeeper ensemble, or undefined if none is. An attempt no longer
 * counts once a machine that takes part in it has lost its disk.
 */
export function activeFounder(survey: Survey): Greeting | undefined {
  const machines = present(survey);
  const latest = latestOf(machines)?.generation;
  const founder = machines.find((machine) => isFounding(machine) && machine.generation?.id === latest?.id);
  const isReplaced = ({ nodeId, address }: Participant) =>
    machines.some((machine) => machine.address === address && machine.nodeId !== nodeId);
  return latest?.participants.some(isReplaced) ? undefined : founder;
}

/** Whether all machines of --peers have answered, and were given the same list and number of slots. */
function isUnanimous({ own, others, absent }: Survey): boolean {
  return absent.length === 0 &&
    others.every((other) => hasSamePeers(other, own) && layoutFlagOf(other) === layoutFlagOf(own));
}

/**
 * Whether this machine should give a ZooKeeper ensemble of release 0.4 its first generation. The machine with the
 * lowest address does that, once all of them serve.
 */
function mayUpgrade(survey: Survey): boolean {
  const machines = present(survey);
  const isReady = machines.every((machine) => isLegacy(machine) && machine.serves);
  return isReady && isUnanimous(survey) && hasData(survey.own) && machines[0] === survey.own;
}

/**
 * Returns the ground on which the machines may found a new ZooKeeper ensemble without an operator: they are all empty,
 * or have all data. Returns undefined if the old ensemble may return, or data may be missing.
 */
export function automaticOrigin(survey: Survey): Origin | undefined {
  if (!isUnanimous(survey) || mayElect(survey)) return undefined;
  const holders = present(survey).filter(hasData);
  if (holders.length === 0) return Origin.NEW_CLUSTER;
  if (!isOneCluster(holders) || withNewestRing(survey) === undefined) return undefined;
  if (holders.length === 1 && isStandalone(holders[0]!)) return Origin.COMPLETE_DATA;
  // With fewer holders, their rings may be old copies that date from before the other members joined.
  const isComplete = missingMembers(survey).length === 0 && holders.length >= VOTERS_MIN;
  return isComplete ? Origin.COMPLETE_DATA : undefined;
}

export function isOneCluster(holders: readonly Greeting[]): boolean {
  return new Set(holders.map(({ clusterId }) => clusterId)).size <= 1;
}

/** The members of the newest ring whose data no machine has. */
export function missingMembers(survey: Survey): Participant[] {
  const holders = present(survey).filter(hasData);
  const members = withNewestRing(survey)?.ringMembers ?? [];
  return members.filter(({ nodeId }) => !holders.some((holder) => holder.nodeId === nodeId));
}

function founderAmong(machines: readonly Greeting[]): Greeting | undefined {
  return machines.find(isStandalone) ?? machines[0];
}
