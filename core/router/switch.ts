/**
 * The switch of `REPLICAOF NO ONE`: ends the following, but that of a Redis Cluster only if kv has all its keys. See
 * ../remote/replicaof/README.md.
 */

import { awaitMasters, readCheckpoint, Replayer, type ReplayParts, SILENT_MS, unfollow } from "./replay.ts";
import { OTHER_WRITER } from "../ring/following.ts";
import type { Following } from "../../proto/gen/kv/v1/ring.ts";

const POLL_MS = 10;

/**
 * Makes the cluster take writes again. If it follows a Redis Cluster and may lack some of its keys, the following goes
 * on instead, and this resolves with the reason.
 */
export async function switchOver(parts: ReplayParts): Promise<string | undefined> {
  const untilMs = parts.clock.monotonicMs() + SILENT_MS;
  for (;;) {
    const doubt = await attempt(parts);
    // Clients may send the command to several machines at once.
    if (doubt !== OTHER_WRITER || parts.clock.monotonicMs() > untilMs) return doubt;
  }
}

async function attempt(parts: ReplayParts): Promise<string | undefined> {
  const doubt = await awaitMasters(parts);
  if (doubt !== undefined) return doubt;
  const { following } = await parts.client.admin.latestRing();
  if (following === undefined) return undefined;
  const { cluster } = await readCheckpoint(parts.backend);
  if (cluster === undefined) {
    await unfollow(parts);
    return undefined;
  }
  if (following.runner !== "import") return OTHER_WRITER;
  const fence = await replacing(parts, following, "switch");
  return fence === undefined ? OTHER_WRITER : await endAfterSurvey(fence, following);
}

/** Waits for the import's answer to the fence, and ends the following unless that has a doubt. */
async function endAfterSurvey(
  { parts, writer }: Replayer,
  following: Following,
): Promise<string | undefined> {
  const { backend, client, clock } = parts;
  const untilMs = clock.monotonicMs() + SILENT_MS;
  for (; clock.monotonicMs() < untilMs; await clock.sleep(POLL_MS)) {
    const { cluster } = await readCheckpoint(backend);
    if (cluster === undefined) return OTHER_WRITER;
    const { lastSurvey } = cluster;
    if (lastSurvey?.askedBy !== writer) continue;
    if (lastSurvey.doubt !== undefined) return lastSurvey.doubt;
    // The import takes a new ID before it applies anything more, so this succeeds only while its answer holds.
    const last = await replacing(parts, { ...following, writer: lastSurvey.writer }, "none");
    if (last === undefined) return OTHER_WRITER;
    await last.end();
    return undefined;
  }
  const isUnanswered = (await client.admin.latestRing()).following?.writer === writer;
  return isUnanswered ? "the import does not answer" : "the import has not heard from all masters in time";
}

/** Fences this writer off. Resolves with undefined if the ring names another one by now. */
async function replacing(
  parts: ReplayParts,
  following: Following,
  runner: "switch" | "none",
): Promise<Replayer | undefined> {
  const replayer = new Replayer(parts, { source: following.source, runner }, following);
  try {
    await replayer.takeOver();
    return replayer;
  } catch (error) {
    if (!replayer.isReplaced) throw error;
    return undefined;
  }
}
