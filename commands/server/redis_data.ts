/** A new server whose `dir` has the files of a Redis. It never starts empty beside them, and the load leaves them as they are. */

import { existsSync } from "@std/fs";
import { nameUnloadedFiles, noteKnown } from "./data_files.ts";
import { clientOptionsOf, pathOf, type Plan } from "./plan.ts";
import { ifExists } from "../framework/io.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";
import { replaceFileNow } from "../../core/platform/replace_file.ts";

/** It exists from before the node's first start until the last key is in. */
const MARKER = "loading";

interface RedisData {
  readonly path: string;
  /** An append-only log, or else an RDB file. */
  readonly isLog: boolean;
  /** The file itself, or the directory of a log that has several. */
  readonly whole: string;
}

/**
 * Returns what must be loaded before any client is served, and names all other data files. To be called before the
 * node starts.
 *
 * @throws KvError `refused`
 */
export function pendingRedisData(plan: Plan, isAlone: boolean): RedisData | undefined {
  const data = dataToLoad(plan, isAlone);
  nameUnloadedFiles(plan, data?.whole);
  return data;
}

function dataToLoad(plan: Plan, isAlone: boolean): RedisData | undefined {
  const { directory, conf } = plan;
  const isResumed = existsSync(`${directory}/${MARKER}`);
  if (existsSync(`${directory}/node`) && !isResumed) return undefined;
  const hasOtherSource = conf.replicaof.length > 0 || "restore-from" in plan.typed;
  const data = hasOtherSource && !isResumed ? undefined : redisData(plan);
  if (data === undefined) {
    if (!isResumed) return undefined;
    throw new KvError(
      "refused",
      `the load of Redis' files is unfinished. Put them back, or delete ${directory} to start empty`,
    );
  }
  if (!isAlone) {
    throw new KvError(
      "refused",
      `${data.path} has the data of a Redis. Start one machine alone first, which loads it. ` +
        'On the others, move it away, or add --dbfilename "" --appendonly no',
    );
  }
  replaceFileNow(systemDisk, directory, MARKER, new Uint8Array());
  return data;
}

/** As in Redis, `appendonly` decides between the log and the RDB file. */
function redisData(plan: Plan): RedisData | undefined {
  const { conf, places } = plan;
  const logs = pathOf(plan, "appenddirname");
  const hasContent = (path: string | undefined) => path !== undefined && ifExists(path, Deno.statSync)?.size;
  const findLog = () =>
    logs !== undefined && ifExists(logs, (path) => [...Deno.readDirSync(path)].length)
      ? `${logs}/${conf.appendfilename}.manifest`
      : [pathOf(plan, "appendfilename")].find(hasContent);
  const rdb = [pathOf(plan, "dbfilename")].find(hasContent);
  const log = conf.appendonly === "no" && places.has("appendonly") ? undefined : findLog();
  if (log === undefined) return rdb === undefined ? undefined : { path: rdb, isLog: false, whole: rdb };
  const whole = log.startsWith(`${logs}/`) ? logs! : log;
  if (rdb === undefined || conf.appendonly === "yes") return { path: log, isLog: true, whole };
  throw new KvError(
    "refused",
    `either of ${log} and ${rdb} may be stale. Add --appendonly yes to load the first, or --appendonly no`,
  );
}

export async function loadRedisData(
  plan: Plan,
  { path, isLog, whole }: RedisData,
  node: Address,
): Promise<void> {
  const { io, directory } = plan;
  const { connect } = await import("../../core/client/connect.ts");
  const client = connect(node, clientOptionsOf(plan));
  io.err(`loading ${path}`);
  try {
    await (await import("./load.ts")).loadFile(plan, client, path, isLog);
  } catch (cause) {
    const way =
      `Start again to retry. Or delete ${directory}, start with --dbfilename "" --appendonly no, and use kv import`;
    throw new KvError("refused", `${path} was not loaded: ${messageOf(cause)}. ${way}`, {}, { cause });
  } finally {
    client.close();
  }
  noteKnown(plan, whole);
  systemDisk.remove(`${directory}/${MARKER}`);
  systemDisk.syncDirectoryNow(directory);
}
