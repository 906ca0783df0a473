/** Compares the histories of two logs of a slot: where they fork, and whether what lies beyond may have been committed. */

import { fnv1a32Binary } from "../ring/keys.ts";
import type { NodeRef } from "../ring/ring.ts";
import type { History, Term } from "../storage/log/terms.ts";

/** Returns the hashes of the nodes' IDs, by which a term lists its members. */
export function asTermMembers(refs: readonly NodeRef[]): number[] {
  return refs.map(({ id }) => fnv1a32Binary(id));
}

/** The last LSN through which the two logs are equal. Undefined if they have no term in common. */
export function sharedLsn(ours: History, theirs: History): number | undefined {
  const places = new Map(ours.terms.map(({ id }, place) => [id, place]));
  const theirPlace = theirs.terms.findLastIndex(({ id }) => places.has(id));
  if (theirPlace < 0) return undefined;
  const ourPlace = places.get(theirs.terms[theirPlace]!.id)!;
  return Math.min(endOfTerm(ours, ourPlace), endOfTerm(theirs, theirPlace));
}

/**
 * Returns the LSN up to which neither of two replicas' logs has a term, as in a log that was stored before 0.5. Up
 * to there, the logs can be compared only by their epoch numbers.
 */
export function beforeTermsLsn(ours: History, theirs: History): number {
  return Math.min(endOfTerm(ours, -1), endOfTerm(theirs, -1));
}

function endOfTerm({ terms, lastLsn }: History, place: number): number {
  const next = terms[place + 1];
  return next === undefined ? lastLsn : next.startLsn - 1;
}

/** Whether any record in (afterLsn, throughLsn] does more than start a term. */
export function hasWrites({ terms }: History, afterLsn: number, throughLsn: number): boolean {
  const starts = terms.filter(({ startLsn }) => startLsn > afterLsn && startLsn <= throughLsn);
  return throughLsn - afterLsn > starts.length;
}

/**
 * Whether a replica's writes after `forkLsn` may have been committed, although it has not heard of that.
 *
 * An in-sync set passes on only to its own members, or to nodes that have caught up with it. If the owner's next epoch
 * began with a node that a term of the replica had left out, the coordinator has forgotten that the node was removed.
 * The members of that term may then have committed without it.
 */
export function mayHaveCommitted(
  replica: History,
  forkLsn: number,
  ownerTerms: readonly Pick<Term, "epoch" | "members">[],
): boolean {
  if (!hasWrites(replica, forkLsn, replica.lastLsn)) return false;
  if (hasServedAfter(replica, forkLsn)) return true;
  return replica.terms.filter(({ startLsn }) => startLsn > forkLsn).some(({ epoch, members }) => {
    const successor = ownerTerms.find((term) => term.epoch > epoch);
    return successor === undefined || successor.members.some((member) => !members.includes(member));
  });
}

/**
 * Whether the log has writes of an epoch that started after `lsn`. An owner takes writes only when the first record of
 * its epoch has committed, so a log without that record has lost a commit.
 */
function hasServedAfter(history: History, lsn: number): boolean {
  const { terms, lastLsn } = history;
  const epochStart = terms.find(({ epoch, startLsn }, place) =>
    startLsn > lsn && place > 0 && epoch > terms[place - 1]!.epoch
  );
  return epochStart !== undefined && hasWrites(history, epochStart.startLsn, lastLsn);
}
