/** SAVE, BGSAVE and LASTSAVE. No reply may make a backup job copy a file that is missing or old. */

import { Changes } from "../saving/changes.ts";
import { lastSaveMs, save, Saves } from "../saving/saves.ts";
import type { ClientSession, Server, SessionCommand } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { syntaxError } from "../../keyspace/protocol/errors.ts";
import { OK, type Reply } from "../../keyspace/protocol/reply.ts";

function saveInBackground({ server, shard }: ClientSession, args: Args): Reply {
  if (args.length > 2 || !/^schedule$/i.test(args[1] ?? "schedule")) throw syntaxError();
  // The log and INFO report a failure.
  save(server, { shard }).catch(() => {});
  return { type: "status", text: "Background saving started" };
}

/** Converts a time to whole seconds for INFO, which shows -1 if there is none. */
export const seconds = (ms: number | undefined): number => ms === undefined ? -1 : Math.floor(ms / 1000);

function lastSave({ server }: ClientSession): number {
  return seconds(lastSaveMs(server));
}

/**
 * Returns the changes that the save points wait for, or 1 if their number is unknown. Without save points nothing counts
 * as unsaved, since every acknowledged write is on disk.
 */
function unsavedChanges(server: Server): number {
  const { parameters, process: { dumpFile }, loading } = server;
  if (parameters.get("save").length === 0 || dumpFile === undefined || loading !== undefined) {
    return 0;
  }
  const count = server.shared(Changes).count(server);
  return Number.isFinite(count) ? count : 1;
}

/** Returns INFO's fields on SAVE and BGSAVE. */
export function saveFields(session: ClientSession): Record<string, string | number> {
  const { count, running, last, hasFailed } = session.server.shared(Saves);
  return {
    rdb_changes_since_last_save: unsavedChanges(session.server),
    rdb_bgsave_in_progress: Number(running !== undefined),
    rdb_saves: count,
    rdb_last_save_time: lastSave(session),
    rdb_last_bgsave_status: hasFailed ? "err" : "ok",
    rdb_last_bgsave_time_sec: seconds(last?.tookMs),
    rdb_current_bgsave_time_sec: seconds(running && session.world.clock.monotonicMs() - running.sinceMs),
  };
}

const group = "server";

export const SAVE_COMMANDS: readonly SessionCommand[] = [
  {
    name: "save",
    arity: 1,
    flags: ["admin", "noscript", "no_multi"],
    group,
    run: ({ server, shard }) => save(server, { shard }).then(() => OK),
  },
  { name: "bgsave", arity: -1, flags: ["admin", "noscript"], group, run: saveInBackground },
  { name: "lastsave", arity: 1, flags: ["fast"], group, run: lastSave, needsNoCluster: () => true },
];
