/** A new server whose `dir` has the files of a Redis. It never starts empty beside them, and never changes them. */

import { existsSync } from "node:fs";
import { pathOf, type Plan } from "./plan.ts";
import { quietly } from "../framework/io.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";
import { replaceFileNow } from "../../core/platform/replace_file.ts";

/** It exists from before the node's first start until the last key is in. */
const MARKER = "loading";

/**
 * The RDB file that must be loaded before any client is served. To be called before the node starts.
 *
 * @throws KvError `refused`
 */
export function pendingRdb(plan: Plan, isAlone: boolean): string | undefined {
  const { directory, conf, places } = plan, isResumed = existsSync(`${directory}/${MARKER}`);
  if (existsSync(`${directory}/node`) && !isResumed) return undefined;
  const [rdb, ...logs] = (["dbfilename", "appenddirname", "appendfilename"] as const).map((name) =>
    pathOf(plan, name)
  )
    .map((path) => path !== undefined && quietly(() => Deno.statSync(path).size) ? path : undefined);
  const log = conf.appendonly === "no" && places.has("appendonly") ? undefined : logs.find(Boolean);
  if (log !== undefined) {
    throw new KvError(
      "refused",
      `kv cannot read ${log}, the append-only log of a Redis. Stop that Redis with SHUTDOWN SAVE, ` +
        "and add --appendonly no: kv then loads its RDB file",
    );
  }
  if (rdb === undefined) {
    if (!isResumed) return undefined;
    throw new KvError(
      "refused",
      `the load of an RDB file is unfinished. Put it back, or delete ${directory} to start empty`,
    );
  }
  if (!isAlone) {
    throw new KvError(
      "refused",
      `${rdb} has the data of a Redis. Start one machine alone first, which loads it. ` +
        'On the others, move it away, or add --dbfilename ""',
    );
  }
  replaceFileNow(systemDisk, directory, MARKER, new Uint8Array());
  return rdb;
}

/** It replaces what an interrupted load has left. */
export async function loadRdb(
  { io, config, commands, directory, password }: Plan,
  path: string,
  node: Address,
): Promise<void> {
  const { connect } = await import("../../core/client/connect.ts");
  const client = connect(node, { ...config, password });
  io.err(`loading ${path}`);
  try {
    const isEmpty = (await client.status()).servers.every(({ reply }) =>
      reply?.slots.every(({ keys }) => keys === 0)
    );
    await commands.run("import", [path, ...isEmpty ? [] : ["--replace"]], io, {
      client,
      config,
      addresses: node,
    });
  } catch (cause) {
    const way = `Start again to retry. Or delete ${directory}, start with --dbfilename "", and use kv import`;
    throw new KvError("refused", `${path} was not loaded: ${messageOf(cause)}. ${way}`, {}, { cause });
  } finally {
    client.close();
  }
  systemDisk.remove(`${directory}/${MARKER}`);
  systemDisk.syncDirectoryNow(directory);
}
