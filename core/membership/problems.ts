/** Tells the operator what a machine is waiting for, or what its ensemble lacks, and what helps. */

import { activeFounder, automaticOrigin, missingMembers } from "./decide.ts";
import { type Advice, doubtOf, survivorOf } from "./doubts.ts";
import {
  type Absence,
  hasData,
  hasMoved,
  hasSamePeers,
  isLegacy,
  isServed,
  present,
  type Survey,
  withNewestRing,
} from "./greetings.ts";
import { whyNoRecovery } from "./recovery.ts";
import {
  drainedVoters,
  generationMates,
  goneVoters,
  isMajority,
  isVoter,
  newestVoters,
  tallyOf,
  VOTERS_MIN,
  wantedVoters,
} from "./voters.ts";
import type { MachineProblem } from "../../proto/gen/kv/v1/kv.ts";
import { layoutFlagOf } from "./layouts.ts";

/** An election of ZooKeeper's leader that takes longer than this is reported. */
const ELECTION_MS_MAX = 20_000;
const ENDLESS_ELECTION: Advice = {
  what: "a majority of the voters is running, but their ZooKeepers elect no leader",
  todo: "check the logs of the machines, their load, and that they reach each other at ZooKeeper's ports",
};

/** The facts for diagnosing a machine's problem that the other machines' replies to `Hello` do not contain. */
export interface Observations {
  /** The time for which no machine that answers has had a serving ZooKeeper. */
  readonly unservedMs: number;
  readonly blockedPort: Advice | undefined;
}

/**
 * Returns the machine's problem and its remedy, or undefined if all is well, or will be in a moment. A known cause
 * hides its effects, and the advice for those.
 */
export function problemOf(
  survey: Survey,
  { unservedMs, blockedPort }: Observations,
): MachineProblem | undefined {
  const isWaiting = !isServed(survey);
  const doubt = doubtOf(survey) ?? leftBehind(survey);
  if (doubt !== undefined) return { ...doubt, isWaiting: true, isCertain: true };
  const cause = brokenZooKeepers(survey) ?? blockedPort;
  if (cause !== undefined) return { ...cause, isWaiting, isCertain: true };
  const advice = isWaiting ? whyWaiting(survey, unservedMs) : whyFragile(survey);
  return advice && { ...advice, isWaiting };
}

/**
 * Returns advice if an operator has told another member to go on without this machine. If that member runs with --peers
 * again, it may found a cluster with this machine, so the ordinary advice applies.
 */
function leftBehind(survey: Survey): Advice | undefined {
  const survivor = survivorOf(survey);
  if (survivor === undefined || (!survivor.isMember && survivor.peers.length > 0)) return undefined;
  const { address } = survey.own;
  return {
    what: `${address} serves nothing, because an operator has told ${survivor.address} to go on alone`,
    todo: `use ${survivor.address}, and stop ${address}. To have several machines again, restart ` +
      `${survivor.address} with --peers, and start the others on new directories. Keep their old ones, which ` +
      "may have writes that it lacks",
  };
}

function brokenZooKeepers(survey: Survey): Advice | undefined {
  const broken = present(survey).filter(({ zooKeeperFailure }) => zooKeeperFailure !== undefined);
  if (broken.length === 0) return undefined;
  const addresses = broken.map(({ address }) => address).join(" and ");
  return {
    what: `ZooKeeper cannot run on ${addresses}: ${broken[0]!.zooKeeperFailure}`,
    todo: "repair Java, ZooKeeper or what else this names there. kv keeps trying, and no data is lost",
  };
}

/** Explains why no machine's ZooKeeper serves, or returns undefined if that should end in a moment. */
function whyWaiting(survey: Survey, unservedMs: number): Advice | undefined {
  const { voters, able } = tallyOf(survey);
  const isElecting = isMajority(able, voters);
  const isFounding = activeFounder(survey) !== undefined || automaticOrigin(survey) !== undefined;
  if (isElecting) return unservedMs < ELECTION_MS_MAX ? undefined : ENDLESS_ELECTION;
  if (isFounding && survey.absent.length === 0) return undefined;
  const lost = missingMembers(survey).filter(({ address }) =>
    present(survey).some((machine) => machine.address === address)
  );
  const reasons = [
    ...absentMachines(survey).map(describe),
    ...lost.map(({ address }) => `${address} has lost its data`),
    ...differences(survey),
  ];
  const isNew = !present(survey).some((machine) => hasData(machine) || machine.isMember);
  const what = isNew
    ? "no machine that answers has data, and a new cluster needs all its machines"
    : hasAllData(survey)
    ? "no data is missing, but the machines cannot form their cluster yet"
    : "too few machines are running with their data";
  return {
    what: reasons.length === 0 ? what : `${what}: ${reasons.join("; ")}`,
    todo: isNew ? "start every machine, with the same --peers" : wayOut(survey),
  };
}

/** Returns the machines that gave no greeting, including members that --peers lacks because they have joined since. */
function absentMachines(survey: Survey): Absence[] {
  const { absent } = survey;
  const known = [...absent, ...present(survey)].map(({ address }) => address);
  const members = missingMembers(survey).map(({ address }) => address);
  // A machine that has moved never calls the addresses of its ring, so it knows nothing of their silence.
  const unlisted = hasMoved(survey.own) ? [] : members.filter((address) => !known.includes(address));
  return [
    ...absent,
    ...unlisted.map((address): Absence => ({ address, cause: "silent", detail: "" })),
  ];
}

function describe({ address, cause, detail }: Absence): string {
  if (cause === "silent") return `${address} does not answer, and may have data`;
  return cause === "denied" ? `${address} may have data, but ${detail}` : `${address}: ${detail}`;
}

function differences({ own, others }: Survey): string[] {
  return others.flatMap((other) => {
    if (layoutFlagOf(other) !== layoutFlagOf(own)) {
      return [`${other.address} has ${layoutFlagOf(other)}, and ${own.address} has ${layoutFlagOf(own)}`];
    }
    return hasSamePeers(other, own) ? [] : [`${other.address} and ${own.address} have different --peers`];
  });
}

function hasAllData(survey: Survey): boolean {
  return withNewestRing(survey) !== undefined && missingMembers(survey).length === 0;
}

/**
 * Returns advice that gets the waiting machines going without losing data, if only wrong flags or absent machines
 * without data are in the way.
 */
function harmlessWayOut(survey: Survey): string | undefined {
  const { own, others, absent } = survey;
  if (!hasAllData(survey)) return undefined;
  if (others.some((other) => layoutFlagOf(other) !== layoutFlagOf(own))) {
    return "restart the machines with the --shards or --msn of the one that has data";
  }
  const lists = present(survey).map(({ peers }) => peers.join());
  if (new Set(lists).size > 1) return "correct --peers: restart the machines so that all have the same list";
  if (absent.length === 0 || absent.some(({ cause }) => cause === "denied")) {
    return undefined;
  }
  const addresses = absent.map(({ address }) => address).join(" and ");
  return `start ${addresses} with the same --peers, or correct --peers on all machines`;
}

function wayOut(survey: Survey): string {
  const harmless = harmlessWayOut(survey);
  if (harmless !== undefined) return harmless;
  const start = "start the missing machines on their directories: nothing is lost then";
  const refusal = whyNoRecovery(survey);
  if (refusal !== undefined) return `${start}. Otherwise, ${refusal}`;
  const { address } = withNewestRing(survey)!;
  return `${start}. Only if their data is gone for good: kv admin recover ${address} --accept-data-loss goes on ` +
    "without them. That loses every acknowledged write that only they had";
}

/** Explains why the death of one more machine may stop an ensemble that serves, if that is so. */
function whyFragile(survey: Survey): Advice | undefined {
  const { own, others } = survey;
  if (!own.serves) return undefined;
  if (isLegacy(own)) {
    const different = others.find((other) => !hasSamePeers(other, own));
    return different && {
      what:
        `${different.address} and ${own.address} have different --peers, so they disagree about who votes`,
      todo: "restart the machines one at a time, all with the same --peers",
    };
  }
  if (own.generation === undefined) return undefined;
  const { voters } = newestVoters(survey);
  const addMachine = "start another machine, empty, with a --peers that names itself and the running ones";
  if (voters.length < VOTERS_MIN) {
    return {
      what: `only ${voters.map(({ address }) => address).join(" and ")} votes`,
      todo: `wait until ${VOTERS_MIN} machines have joined. If there are fewer, ${addMachine}`,
    };
  }
  // A change of the voters that is due takes only a moment.
  const isChanging = wantedVoters(survey) !== undefined;
  const [gone] = [...goneVoters(survey), ...drainedVoters(survey)];
  if (gone !== undefined) {
    const canShrink = voters.length > VOTERS_MIN;
    const way = canShrink
      ? `${addMachine}. Or withdraw its vote: kv admin drain ${gone.address}`
      : addMachine;
    return {
      what: `${gone.address} has left the cluster, but still counts as a voter`,
      todo: isChanging ? "wait a few seconds" : way,
    };
  }
  const idle = generationMates(survey).find(({ address, serves }) => !serves && isVoter(voters, address));
  return idle && {
    what: `${idle.address} is a voter, but takes no part in the majority now`,
    todo:
      "wait a few seconds. If this lasts, check the log of that machine, and that its peers reach its ports",
  };
}
