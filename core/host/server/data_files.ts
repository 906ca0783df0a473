/** The data files in `dir` that a server does not load. Somebody may have put one there to restore it. */

import { resolve } from "node:path";
import { filesInLogDirectory, isTombstone, presentLog } from "./append_log.ts";
import { isDumpTombstone } from "../redis/dump_tombstone.ts";
import { bytesAt, filesOf, statsOf } from "./file_stats.ts";
import { type KnownFiles, type RedisFile, singleFile } from "./known_files.ts";
import { pathOf, type Plan } from "./plan.ts";
import { KvError } from "../../platform/errors.ts";

/** The directory of the first node of `kv up`. */
const CLUSTER_NODE = "data1";

export interface Start {
  /** Whether the store has data of an earlier start, which it serves instead of any file. */
  readonly hasData: boolean;
  /** The path of the file or directory that this start loads. */
  readonly loaded: string | undefined;
}

/**
 * Prints a line for each data file in `dir`, except for the one that this start loads.
 *
 * @throws KvError `refused` if Redis would load a file that the store does not know, and so serve other data
 */
export async function checkUnloadedFiles(
  plan: Plan,
  known: KnownFiles,
  { hasData, loaded }: Start,
): Promise<void> {
  const { io, directory, conf } = plan;
  const ofRedis = conf.appendonly === "yes" ? presentLog(plan)?.path : pathOf(plan, "dbfilename");
  for (const file of dataFiles(plan)) {
    const { path } = file;
    if (path === loaded) continue;
    if (await known.recognizes(file)) {
      io.err(`${path} is not loaded: the data in ${directory} are at least as new`);
    } else if (hasData && path === ofRedis) {
      throw new KvError(
        "refused",
        `Redis would load ${path}, but kv has neither loaded nor written that content, and has other data in ` +
          `${directory}. To serve those, move ${path} away. To serve the file's keys instead, move it away too, ` +
          "start kv, and run kv import FILE --replace",
      );
    } else {
      io.err(
        `warning: ${path} is not loaded, and may have data that kv lacks. kv serves what it has in ${directory}. ` +
          `To serve that file's keys instead, run kv import ${path} --replace`,
      );
    }
  }
  const dump = pathOf(plan, "dbfilename");
  if (dump !== undefined && statsOf(dump).some(({ size }) => size === 0)) {
    io.err(
      `warning: ${dump} has 0 bytes, and is not loaded. If it should have keys, copy it again, and run kv import ${dump}`,
    );
  }
  const dir = resolve(conf.dir);
  if (filesOf(`${dir}/${CLUSTER_NODE}`).length > 0) {
    io.err(
      `warning: ${dir} has the data of kv up, which kv server does not load. Start them with kv up --dir ${dir}`,
    );
  }
}

/**
 * Returns the non-empty data files that the directives name, and any others in `dir`, which a lost directive may have
 * named.
 */
function dataFiles(plan: Plan): RedisFile[] {
  const named = [pathOf(plan, "dbfilename"), pathOf(plan, "appendfilename")].filter((path) =>
    path !== undefined
  );
  const others = filesOf(resolve(plan.conf.dir)).filter((path) => /\.(rdb|aof)$/.test(path));
  const files = [...new Set([...named, ...others])].filter((path) =>
    !isTombstone(path) && !isDumpTombstone(path)
  ).map(singleFile);
  const logs = pathOf(plan, "appenddirname");
  if (logs !== undefined && bytesAt(logs) > 0) {
    const log = presentLog(plan);
    files.push(log?.path === logs ? log : { path: logs, parts: filesInLogDirectory(plan) });
  }
  return files.filter(({ parts }) => parts.some((part) => bytesAt(part) > 0));
}
