/**
 * Keeps versions from repeating across restores. Clients may still hold versions and fencing tokens of the lost cluster,
 * and of every earlier restore. The file cannot know of those, so the floor comes from the wall clock: one version per
 * microsecond, which no slot's writes can overtake.
 */

import type { Summary } from "./reader.ts";
import type { Client } from "../../client/api.ts";
import type { Clock } from "../../platform/ports.ts";
import { lsnOfWrite, RAISED_VERSION_MAX, type Ring, SKIP_STEP, SKIPPED_LSNS } from "../../ring/ring.ts";

const VERSIONS_PER_MS = 1000;
const STEP_MS = SKIP_STEP / VERSIONS_PER_MS;

/**
 * Returns the highest version that the next write in any slot would get. If a restore has raised the ring's
 * `versionsAbove`, that counts even for slots that have not written since.
 */
export async function nextVersion(client: Client): Promise<number> {
  const { ring, servers } = await client.status();
  const lsns = servers.flatMap(({ reply }) => reply?.slots ?? []).map(({ lastLsn }) => lastLsn);
  return [0, ...lsns].reduce(
    (max, lsn) => Math.max(max, lsnOfWrite(lsn, ring?.versionsAbove ?? 0)),
    0,
  );
}

/**
 * Returns the number that all key versions must exceed after a restore at `nowMs`, so that none repeats one of the
 * backed-up cluster. It grows with `nowMs`, for any backup.
 */
export function versionFloor({ versions, atMs }: Pick<Summary, "versions" | "atMs">, nowMs: number): number {
  const clock = nowMs * VERSIONS_PER_MS;
  if (versions <= atMs * VERSIONS_PER_MS && atMs <= nowMs) return clock;
  // A forced owner has put versions ahead of the clock, or a clock is wrong. The lost cluster went on writing from there.
  return Math.max(clock, versions + SKIPPED_LSNS + Math.max(0, nowMs - atMs) * VERSIONS_PER_MS);
}

/**
 * Raises the cluster's versions for a restore, so that none of the backed-up cluster's repeats. Resolves with a ring
 * whose owners give every write such a higher version. `isInUse` says whether the cluster has keys.
 */
export async function raiseVersions(
  client: Client,
  clock: Clock,
  backup: Summary,
  isInUse: boolean,
): Promise<Ring> {
  const ring = await client.ring();
  const { versionsAbove = 0, clusterId } = ring;
  // Raising them again would put this cluster's versions ahead of the clock, and so ahead of the next restore.
  const isRaised = versionsAbove > 0 && (versionsAbove > backup.versions || clusterId === backup.clusterId);
  if (isInUse && isRaised) return ring;
  // Waiting for the next step gives every later restore a higher floor.
  const stepMs = (Math.floor(clock.wallMs() / STEP_MS) + 1) * STEP_MS;
  await clock.sleep(stepMs - clock.wallMs());
  // The master adds SKIPPED_LSNS.
  const { versions, versionsAtMs: atMs = backup.atMs } = backup;
  const above = versionFloor({ versions, atMs }, stepMs) - SKIPPED_LSNS;
  return await client.admin.raiseVersions(Math.max(0, Math.min(above, RAISED_VERSION_MAX)));
}
