/** Whether the cluster is a replica of a Redis. It is in the ring, since every owner acts on it. */

import { recordsFollowing } from "./features.ts";
import { limitThatFits, raisedTo, withMaxmemory } from "./maxmemory.ts";
import { KvError, partialCopyText } from "../platform/errors.ts";
import { SINGLE_SLOT } from "../platform/limits.ts";
import type { Ring } from "./ring.ts";
import type { SetFollowingRequest } from "../../proto/gen/kv/v1/admin.ts";

export const OTHER_WRITER = "another process has changed what the cluster follows";

/** The most sources that the ring remembers. Each failover of a followed Redis adds one. */
const FOLLOWED_MAX = 16;

/**
 * Returns the ring with a new Redis to follow, or none. Returns a message or an error if the change is refused. A
 * repeated request changes nothing.
 */
export function withFollowing(
  ring: Ring,
  { following, replaces, usedBytes }: SetFollowingRequest,
): Ring | string | KvError {
  const before = ring.following;
  if (following?.writer === "") return "the writer has no ID";
  if (following?.writer === before?.writer) return ring;
  if (replaces !== (before?.writer ?? "")) {
    return new KvError("refused", OTHER_WRITER, { reason: "other-writer" });
  }
  const after = { ...withFollowed(ring, before?.source), following };
  if (usedBytes === undefined || ring.maxmemory === undefined) return after;
  // The source has evicted what it had to, and eviction resumes with this ring.
  const maxmemory = raisedTo(ring.maxmemory, limitThatFits(ring.maxmemory, usedBytes));
  return withMaxmemory(after, maxmemory);
}

/** The latest servers that the cluster has followed, as HOST:PORT. */
export function followedBy({ followed }: Ring): string[] {
  return followed?.split(" ") ?? [];
}

/** Remembers a source that is a server, as opposed to the path of a log. */
function withFollowed(ring: Ring, source: string | undefined): Ring {
  if (source === undefined || source.startsWith("/") || !recordsFollowing(ring)) return ring;
  const others = followedBy(ring).filter((each) => each !== source);
  return { ...ring, followed: [...others, source].slice(-FOLLOWED_MAX).join(" ") };
}

/**
 * Returns a number that grows with each unclean election and forced owner, after which a slot may lack writes that the
 * checkpoint counts as applied. A single slot loses the checkpoint along with them, so its number is always 0.
 */
export function lossMarkOf({ slots }: Pick<Ring, "slots">): number {
  if (slots.length === SINGLE_SLOT) return 0;
  return slots.reduce((sum, { lineage = 0, alone }) => sum + Math.max(lineage, alone?.at(-1)?.epoch ?? 0), 0);
}

/** Returns the error for a read while the cluster has only a part of the Redis that it follows, and otherwise undefined. */
export function partialCopyFault(ring: Pick<Ring, "following"> | undefined): KvError | undefined {
  if (!ring?.following?.isPartial) return undefined;
  return new KvError("refused", partialCopyText(ring.following.source), { reason: "loading" });
}

/** Throws the error of {@link partialCopyFault}, if there is one. */
export function checkWholeCopy(ring: Pick<Ring, "following"> | undefined): void {
  const fault = partialCopyFault(ring);
  if (fault !== undefined) throw fault;
}
