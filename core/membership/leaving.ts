/** Decides when a machine that was drained may stop for good. */

import { hasMoved, type Survey } from "./greetings.ts";
import { generationMates, isVoter, newestVoters } from "./voters.ts";
import { pathsBelow, readRing } from "../cluster/registry.ts";
import type { Session } from "../coordination/coordinator.ts";
import { hasLeft } from "../ring/departures.ts";

/**
 * Whether the cluster needs neither this machine's data nor its vote any more.
 *
 * @param session at this machine's ZooKeeper, if that serves
 */
export async function mayRetire(
  survey: Survey,
  session: Session | undefined,
  root: string,
): Promise<boolean> {
  const { own } = survey;
  if (own.generation === undefined || hasMoved(own)) return false;
  // After `keep-only`, the ensemble is needed only until the last member has saved its ring.
  if (generationMates(survey).some(({ isLastMember }) => isLastMember)) return true;
  const isDrained = own.departed.some(({ id, isDrained }) => id === own.nodeId && isDrained);
  if (!isDrained || own.ringMembers.some(({ nodeId }) => nodeId === own.nodeId)) return false;
  if (session === undefined || isVoter(newestVoters(survey).voters, own.address)) return false;
  await commitAnything(session, `${root}/retiring-${own.nodeId}`);
  // The node's ring may date from before a recovery, which has made this machine a member again.
  const ring = (await readRing(session, pathsBelow(root).ring))?.ring;
  return ring !== undefined && ring.lastMember === undefined && hasLeft(ring, own.nodeId);
}

/**
 * Commits a transaction that changes nothing. Only a later write proves that a change of the voters is in force. Until
 * then, an election may still need a majority of the former voters.
 */
async function commitAnything(session: Session, path: string): Promise<void> {
  await session.transaction([
    { kind: "create", path, data: "", mode: "persistent" },
    { kind: "remove", path },
  ]);
}
