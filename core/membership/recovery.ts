/** Judges an operator's request to go on without the machines that are missing. */

import { isOneCluster, missingMembers } from "./decide.ts";
import { hasData, present, type Survey, withNewestRing } from "./greetings.ts";
import { KvError } from "../platform/errors.ts";
import type { RecoveryPlan } from "../../proto/gen/kv/v1/admin.ts";
import { layoutFlagOf } from "./layouts.ts";

/**
 * What a recovery would keep and give up. With `isAlone`, this machine then runs without peers.
 *
 * @throws KvError `refused`
 */
export function planRecovery(survey: Survey, isAlone: boolean): RecoveryPlan {
  const reason = whyNoRecovery(survey) ?? (isAlone ? whyNotAlone(survey) : undefined);
  if (reason !== undefined) throw new KvError("refused", reason);
  const missing = [...missingMembers(survey), ...survey.absent].map(({ address }) => address);
  return {
    survivors: present(survey).filter(hasData).map(({ address }) => address),
    missing: [...new Set(missing)].toSorted(),
  };
}

/** Returns why `kv admin recover` cannot work now, or undefined if it can. */
export function whyNoRecovery(survey: Survey): string | undefined {
  const machines = present(survey);
  const serving = machines.find(({ serves }) => serves);
  if (serving !== undefined) {
    return `${serving.address} is part of a majority, so the cluster needs no recovery. See kv status`;
  }
  const survivor = survey.others.find(({ aloneSince, isMember, peers }) =>
    aloneSince !== undefined && (isMember || peers.length === 0)
  );
  if (survivor !== undefined) {
    return `${survivor.address} was told to go on alone. Start this machine on a new directory, or stop that one`;
  }
  const unknown = survey.absent.find(({ cause }) => cause === "denied");
  if (unknown !== undefined) {
    const way = "Give all machines the same password, CA and version of kv";
    return `${unknown.address} is running, and may serve the cluster: ${unknown.detail}. ${way}, or stop it`;
  }
  const holders = machines.filter(hasData);
  if (!isOneCluster(holders)) {
    const names = holders.map(({ address }) => address).join(" and ");
    return `${names} have the data of different clusters. Stop the machines of all clusters but one, and keep their directories`;
  }
  const ownFlag = layoutFlagOf(survey.own);
  const different = machines.find((other) => layoutFlagOf(other) !== ownFlag);
  if (different !== undefined) {
    return `${different.address} has ${layoutFlagOf(different)}, and ${survey.own.address} has ${ownFlag}. ` +
      "Give all machines the same";
  }
  if (holders[0] === undefined) {
    return "no machine that answers has data. Start one that has. If none is left, restore a backup into a new cluster";
  }
  if (withNewestRing(survey) !== undefined) return undefined;
  return `${
    holders[0].address
  } may have data, but its node/ring.json is missing or corrupt. Keep its directory, ` +
    "and start another machine that has data, or copy that file from a snapshot";
}

function whyNotAlone({ own, others }: Survey): string | undefined {
  if (!hasData(own) || own.ringVersion === 0) return `${own.address} has no data. Name a machine that has`;
  const holder = others.find(hasData);
  if (holder === undefined) return undefined;
  return `${holder.address} is running too, and may have newer data. Stop it first, or leave out --alone`;
}
