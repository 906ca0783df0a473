/** Whether the cluster is a replica of a Redis. It is in the ring, since every owner acts on it. */

import { limitThatFits, raisedTo, withMaxmemory } from "./maxmemory.ts";
import { KvError } from "../platform/errors.ts";
import type { Ring } from "./ring.ts";
import type { SetFollowingRequest } from "../../proto/gen/kv/v1/admin.ts";

export const OTHER_WRITER = "another process has changed what the cluster follows";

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
  if (usedBytes === undefined || ring.maxmemory === undefined) return { ...ring, following };
  // The source has evicted what it had to, and eviction resumes with this ring.
  const maxmemory = raisedTo(ring.maxmemory, limitThatFits(ring.maxmemory, usedBytes));
  return withMaxmemory({ ...ring, following }, maxmemory);
}
