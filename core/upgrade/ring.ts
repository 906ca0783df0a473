/** Migrates a stored ring that is below the oldest level at which servers run. */

import { pathsBelow } from "../cluster/registry.ts";
import { type Coordinator, hasFault, type Session } from "../coordination/coordinator.ts";
import type { Log } from "../platform/ports.ts";
import { ringFromJson, ringToJson } from "../ring/document.ts";
import { OLDEST_LEVEL } from "../ring/features.ts";
import { olderServersError } from "./older_servers.ts";

/**
 * Converts an old ring document to today's form, or returns undefined if the text is not one. Its version and nonce
 * stay, so the rings that nodes have saved are of the same history.
 */
export function translateRing(text: string): string | undefined {
  try {
    const { replicas = 0, ...ring } = JSON.parse(text);
    if (ring.level >= OLDEST_LEVEL || !Number.isSafeInteger(replicas)) return undefined;
    // Release 0.1 has `replicas` in place of `copies`. It counted standbys, and 0 meant all of them.
    const copies = ring.copies ?? 1 + (replicas > 0 ? replicas : ring.standbys?.length ?? 0);
    return ringToJson(ringFromJson(JSON.stringify({ ...ring, copies })));
  } catch {
    return undefined;
  }
}

/**
 * A coordinator whose sessions never see an old ring: `open` migrates it first. While servers of the old ring are
 * registered, `open` rejects with KvError `unavailable`, because they would acknowledge records that they cannot apply.
 */
export function withMigratedRing(coordinator: Coordinator, root: string, log: Log): Coordinator {
  return {
    async open(): Promise<Session> {
      const session = await coordinator.open();
      try {
        await migrateRing(session, root, log);
        return session;
      } catch (error) {
        await session.close();
        throw error;
      }
    },
  };
}

async function migrateRing(session: Session, root: string, log: Log): Promise<void> {
  const paths = pathsBelow(root);
  const found = await session.get(paths.ring);
  const translated = found && translateRing(found.data);
  if (found === undefined || translated === undefined) return;
  const roles = [paths.masters, paths.dataNodes, paths.standbys];
  const running = (await Promise.all(roles.map((path) => childrenOf(session, path)))).flat();
  try {
    // Today's servers register only after the migration. So if the ring is unchanged, these are old ones.
    await session.transaction([
      running.length > 0
        ? { kind: "check", path: paths.ring, version: found.stat.version }
        : { kind: "set", path: paths.ring, data: translated, version: found.stat.version },
    ]);
  } catch (error) {
    if (hasFault(error, "bad-version")) return await migrateRing(session, root, log);
    throw error;
  }
  if (running.length > 0) throw olderServersError(running);
  log("info", "the stored ring is migrated", { level: OLDEST_LEVEL });
}

async function childrenOf(session: Session, path: string): Promise<string[]> {
  try {
    return await session.children(path);
  } catch (error) {
    if (hasFault(error, "no-node")) return [];
    throw error;
  }
}
