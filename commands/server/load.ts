/** Loads a file of Redis into a new server, with the loader of `kv import`. */

import { sourceConfOf } from "../import/source_conf.ts";
import type { Plan } from "./plan.ts";
import { copyTimeoutMs, type LoadOptions } from "../bulk/options.ts";
import { importAof } from "../import/aof.ts";
import { aofFiles } from "../import/aof_files.ts";
import { loadSource, warningsFor } from "../import/load_source.ts";
import { openRdb } from "../import/rdb.ts";
import { replayParts } from "../../core/remote/replicaof/cluster.ts";
import { AS_THEY_ARE } from "../../core/bulk/load.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { unfollow } from "../../core/router/replay.ts";

/** Loads an RDB file or append-only log into the cluster, replacing what an interrupted load has left. */
export async function loadFile(
  plan: Plan,
  client: Client,
  path: string,
  isLog: boolean,
  onProgress: LoadOptions["onProgress"],
): Promise<void> {
  const { servers } = await client.status();
  const isEmpty = servers.every(({ reply }) => reply?.slots.every(({ keys }) => keys === 0));
  // An interrupted replay of a log leaves the cluster following that log.
  if ((await client.ring()).following !== undefined) await unfollow(replayParts(client));
  const options: LoadOptions = {
    io: plan.io,
    skips: isLog && plan.conf["aof-load-truncated"] === "yes",
    skipAdvice: "kv import --skip",
    replaces: isLog || !isEmpty,
    isVerbose: false,
    onProgress,
    timeoutMs: copyTimeoutMs(plan),
  };
  const log = aofFiles(path);
  if (log !== undefined) return await importAof(options, client, log, sourceConfOf(plan.conf));
  // Only keys from an earlier load of this file are replaced, so it does no harm if the file lacks some keys of its
  // Redis.
  using rdb = openRdb(path, warningsFor({ ...options, replaces: false }));
  if (rdb !== undefined) return await loadSource(options, client, rdb, AS_THEY_ARE);
  // Opening it again gives the reason if it cannot be read.
  Deno.openSync(path).close();
  throw new KvError("invalid", "it has no header of Redis. It is damaged at its start, or compressed");
}
