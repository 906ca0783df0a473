/** A new server whose `dir` has the files of a Redis. It never starts empty beside them, and the load leaves them as they are. */

import { existsSync } from "@std/fs";
import { dirname } from "node:path";
import {
  filesInLogDirectory,
  manifestOf,
  presentLog,
  tombstoneOf,
} from "../../core/host/server/append_log.ts";
import { checkUnloadedFiles } from "../../core/host/server/data_files.ts";
import { isDumpTombstone } from "../../core/host/redis/dump_tombstone.ts";
import { bytesAt } from "../../core/host/server/file_stats.ts";
import { type KnownFiles, type RedisFile, singleFile } from "../../core/host/server/known_files.ts";
import { pathOf } from "../../core/host/server/plan.ts";
import type { ServerContext } from "./context.ts";
import { ifExists } from "../../core/host/if_exists.ts";
import { pathsBelow } from "../../core/cluster/registry.ts";
import { readSavedNode } from "../../core/coordination/embedded.ts";
import type { LoadProgress } from "../../core/frontend/loading/accounts.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, messageOf, quietly } from "../../core/platform/errors.ts";
import { ringFromJson } from "../../core/ring/document.ts";
import type { ServerParts } from "../../core/server/parts.ts";

/** The file by which release 0.4 marked an unfinished load. Later releases mark it in the ring. */
const MARKER = "loading";

interface RedisData {
  /** The path to load: an RDB file, a log of one file, or a manifest. */
  readonly path: string;
  /** True for an append-only log, and false for an RDB file. */
  readonly isLog: boolean;
  readonly file: RedisFile;
}

/** What a start does with the files of Redis. */
interface FoundFiles {
  /** What must be loaded before any client is served. */
  readonly data: RedisData | undefined;
  /** The files that a first start passes over. They are older than its data, and must not stop a later start. */
  readonly passed: readonly RedisFile[];
}

/**
 * Checks all data files in `dir`, and writes nothing. To be called before the node starts.
 *
 * @throws KvError `refused`
 */
export async function findRedisFiles(
  plan: ServerContext,
  known: KnownFiles,
  isAlone: boolean,
): Promise<FoundFiles> {
  const isResumed = isLoadingFile(plan);
  const hasData = existsSync(`${plan.directory}/node`) && !isResumed;
  const data = hasData ? undefined : dataToLoad(plan, isAlone, isResumed);
  await checkUnloadedFiles(plan, known, { hasData, loaded: data?.file.path });
  if (hasData) return { data, passed: [] };
  const present = [presentDump(plan), mayUseLog(plan) && data === undefined ? presentLog(plan) : undefined];
  const passed = present.filter((file) => file !== undefined).filter(({ path }) => path !== data?.file.path);
  return { data, passed };
}

function dataToLoad(plan: ServerContext, isAlone: boolean, isResumed: boolean): RedisData | undefined {
  const { directory, conf } = plan;
  refuseClusterNode(plan);
  const hasOtherSource = conf.replicaof.length > 0 || "restore-from" in plan.typed;
  const data = hasOtherSource && !isResumed ? undefined : redisData(plan);
  if (data === undefined) {
    if (isAlone && !hasOtherSource) refuseDumpTombstone(plan);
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
  return data;
}

/**
 * Throws if `dir` belonged to a node of a Redis Cluster. Each such node would load its part of the keys, and then tell
 * clients that it has all of them.
 */
function refuseClusterNode(plan: ServerContext): void {
  const path = pathOf(plan, "cluster-config-file");
  if (plan.conf["cluster-enabled"] === "no" || path === undefined || !existsSync(path)) return;
  throw new KvError(
    "refused",
    `${path} shows that this was a node of a Redis Cluster, which has only a part of the keys. Start kv in another ` +
      "directory, and copy all keys with kv import redis://NODE. If this was the only shard, move that file away",
  );
}

function presentDump(plan: ServerContext): RedisFile | undefined {
  const path = pathOf(plan, "dbfilename");
  const hasKeys = path !== undefined && ifExists(path, Deno.statSync)?.size && !isDumpTombstone(path);
  return hasKeys ? singleFile(path) : undefined;
}

/** Throws if the RDB file was set aside. A server without a store would otherwise begin empty, and save that. */
function refuseDumpTombstone(plan: ServerContext): void {
  const path = pathOf(plan, "dbfilename");
  if (path === undefined || !isDumpTombstone(path)) return;
  throw new KvError(
    "refused",
    `${path} shows that kv has had data here, but ${plan.directory} has none. Put that store back. To begin anew, ` +
      "delete the first file, or replace it by the older dump that it names",
  );
}

/** Whether a log may be the instance's data. A command line may have lost its `appendonly yes`. */
function mayUseLog({ conf, places }: ServerContext): boolean {
  return conf.appendonly === "yes" || !places.has("appendonly");
}

/** Finds the log to load. Files under other names count too, so that their load fails for want of a manifest. */
function logData(plan: ServerContext): RedisData | undefined {
  const file = presentLog(plan);
  if (file?.parts.includes(file.path)) return { path: file.path, isLog: true, file };
  const parts = file?.parts ?? (tombstoneOf(plan) === undefined ? filesInLogDirectory(plan) : []);
  if (parts.length === 0) return undefined;
  const path = manifestOf(plan)!;
  return { path, isLog: true, file: { path: dirname(path), parts } };
}

/** Finds the file of Redis to load. As in Redis, `appendonly` decides between the log and the RDB file. */
function redisData(plan: ServerContext): RedisData | undefined {
  const file = presentDump(plan);
  const rdb = file && { path: file.path, isLog: false, file };
  if (!mayUseLog(plan)) return rdb;
  const log = logData(plan);
  const prefersLog = rdb === undefined || plan.conf.appendonly === "yes";
  const tombstone = tombstoneOf(plan);
  if (log === undefined && prefersLog && tombstone !== undefined) {
    throw new KvError(
      "refused",
      `${tombstone} shows that kv has had data here, but ${plan.directory} has none. Put that store back, or give ` +
        "the file names that it had. To begin anew, from the RDB file if there is one, delete the first file",
    );
  }
  if (log === undefined || prefersLog) return log ?? rdb;
  // The Redis that was started by the same command has loaded the RDB file.
  if (plan.hasRedisDefaults) return rdb;
  throw new KvError(
    "refused",
    `either of ${log.path} and ${rdb.path} may be stale. Add --appendonly yes to load the first, or --appendonly no`,
  );
}

export async function loadRedisData(
  plan: ServerContext,
  known: KnownFiles,
  { path, isLog, file }: RedisData,
  parts: ServerParts,
  progress: LoadProgress,
): Promise<void> {
  const { io, directory } = plan;
  const [{ asLoader }, { loadFile }] = await Promise.all([
    import("../../core/server/loader.ts"),
    import("./load.ts"),
  ]);
  io.err(`loading ${path}`);
  progress.totalBytes = bytesAt(file.path);
  try {
    const { node } = parts;
    const former = node.ring?.loading?.loader;
    await asLoader(parts, former, async (client, id) => {
      const loader = { client, node, id, isResumed: former !== "" };
      await loadFile(plan, loader, path, isLog, (share) => progress.share = share);
      await known.beginWith(file);
    });
  } catch (cause) {
    const way =
      `Start again to retry. Or delete ${directory}, start with --dbfilename "" --appendonly no, and use kv import`;
    throw new KvError("refused", `${path} was not loaded: ${messageOf(cause)}. ${way}`, {}, { cause });
  }
  if (!existsSync(`${directory}/${MARKER}`)) return;
  systemDisk.remove(`${directory}/${MARKER}`);
  systemDisk.syncDirectoryNow(directory);
}

/**
 * Whether an earlier start has left the load of a Redis file unfinished. An unreadable ring is ignored here, since the
 * servers report it.
 */
function isLoadingFile({ directory, config }: ServerContext): boolean {
  const saved = readSavedNode(systemDisk, `${directory}/coordinator`, pathsBelow(config.root).ring);
  const loading = saved && quietly(() => ringFromJson(saved.data).loading);
  return loading?.cut === 0 || existsSync(`${directory}/${MARKER}`);
}
