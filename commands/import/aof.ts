/** Replays an append-only log. Meanwhile the cluster follows it, so that no key expires before its last command. */

import { dirname, resolve } from "node:path";
import type { SourceConf } from "../../core/remote/endpoint.ts";
import { rdbFile } from "./rdb.ts";
import { applyChunk } from "../../core/remote/replicaof/apply.ts";
import { importReplayer } from "../../core/remote/replicaof/cluster.ts";
import { CommandLog } from "../../core/remote/replicaof/command_log.ts";
import { checkSnapshot, loadSnapshot } from "../../core/remote/replicaof/snapshot.ts";
import { Status } from "../../core/remote/replicaof/status.ts";
import type { LoadOptions } from "../bulk/options.ts";
import type { RdbFile } from "../../core/bulk/rdb/reader.ts";
import { RDB_SIGNATURE, REDIS_SIGNATURE_BYTES } from "../../core/bulk/redis_files.ts";
import type { Client } from "../../core/client/api.ts";
import type { JsonDialect } from "../../core/keyspace/json/dialect.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { processBudgetBytes } from "../../core/platform/memory/system.ts";
import { systemClock } from "../../core/platform/system.ts";
import { raiseText } from "../../core/ring/maxmemory.ts";

const CHUNK_BYTES = 256 << 10;

/** The commands in one file of an append-only log. They begin at the byte `offset`. */
interface Commands {
  readonly file: RdbFile;
  readonly offset: number;
  readonly conf: SourceConf;
}

/** Imports an append-only log. All its files are read and checked once before anything is written. */
export async function importAof(
  options: LoadOptions,
  client: Client,
  paths: readonly string[],
  conf: SourceConf,
): Promise<void> {
  const status = new Status(options.io, systemClock);
  using opened = new DisposableStack();
  const files = paths.map((path) => ({ ...rdbFile(path, opened.use(open(path))), isPreamble: true }));
  const base = files[0]!;
  const snapshot = RDB_SIGNATURE.test(readBinary(base.readAt(0, Math.min(base.size, REDIS_SIGNATURE_BYTES))))
    ? await checkSnapshot(
      { client, clock: systemClock },
      base,
      status.warn,
      (keys) => status.show("checking", keys, Infinity, "keys"),
    )
    : undefined;
  const all = files.map((file) => ({
    file,
    offset: file === base ? snapshot?.reader.position ?? 0 : 0,
    conf,
  }));
  let total = 0;
  let done = 0;
  const names = new Set<string>();
  for (const each of all) total += await check(each, status, each === all.at(-1), options, names);
  const jsonDialect = snapshot?.reader.jsonDialect ?? assumedDialect(names, status);
  const source = resolve(paths.length > 1 ? dirname(base.name) : base.name);
  const replayer = await importReplayer(client, source, options.replaces);
  await replayer.takeOver();
  const keysInAll = snapshot?.keys ?? 0;
  const report = (steps: number) => options.onProgress?.(steps / Math.max(1, keysInAll + total));
  const loaded = (keys: number) => {
    report(keys);
    status.show("loading", keys, keysInAll, "keys");
  };
  const committed = (_: unknown, count: number) => {
    done += count;
    report(keysInAll + done);
    status.show("replaying", done, total, "commands");
  };
  try {
    await loadSnapshot(
      replayer,
      snapshot,
      { openScratch: openNameless, budgetBytes: processBudgetBytes() },
      loaded,
    );
    for (const each of all) {
      const applying = {
        replayer,
        log: logOf(each),
        checkpointAt: () => ({ jsonDialect, streamWindow: conf.streamWindow }),
        committed,
        warn: status.warn,
      };
      for (const chunk of chunksOf(each)) await applyChunk(applying, chunk);
    }
    await replayer.end();
  } catch (cause) {
    const way = "kv refuses writes until an import succeeds, or kv import --unfollow";
    throw new KvError("outcome-unknown", `stopped partway: ${messageOf(cause)}. ${way}`, {}, { cause });
  }
  status.say(`${keysInAll} keys were loaded, and ${total} commands replayed`);
  const raised = raiseText((await client.ring()).maxmemory);
  if (raised !== undefined) status.warn(raised);
}

/** Chooses the JSON module for a log that does not name its server. Keeping a document does less harm than losing it. */
function assumedDialect(commands: ReadonlySet<string>, status: Status): JsonDialect {
  if (commands.values().some((name) => /^json\.(del|forget)$/i.test(name))) {
    status.warn(
      "the log does not say which server wrote it, so a document that JSON.DEL empties stays. Redis 8 would have " +
        "deleted it: for that, rewrite the log there with aof-use-rdb-preamble yes",
    );
  }
  return "RedisJSON 2";
}

function open(path: string): Deno.FsFile {
  try {
    return Deno.openSync(path);
  } catch (cause) {
    throw new KvError("invalid", `a file of the log cannot be read: ${messageOf(cause)}`, {}, { cause });
  }
}

function logOf({ file, offset, conf }: Commands): CommandLog {
  return new CommandLog(file.name, { offset, db: 0 }, conf);
}

function* chunksOf({ file, offset }: Commands): Generator<Uint8Array> {
  for (let at = offset; at < file.size; at += CHUNK_BYTES) {
    yield file.readAt(at, Math.min(CHUNK_BYTES, file.size - at));
  }
}

/**
 * Checks one file of the log, and resolves with its number of commands. Only the last file may be cut off, as by a
 * crash of Redis.
 *
 * @param names gets the names of the commands
 */
async function check(
  commands: Commands,
  status: Status,
  isLast: boolean,
  { skips, skipAdvice }: LoadOptions,
  names: Set<string>,
): Promise<number> {
  const log = logOf(commands);
  const { name, size } = commands.file;
  let count = 0;
  for (const chunk of chunksOf(commands)) {
    for (const { calls } of log.read(chunk)) {
      count += calls.length;
      for (const call of calls) names.add(call[0]!);
    }
    status.show("checking commands", log.place.offset, size, "bytes");
    await systemClock.nextSlice();
  }
  if (log.place.offset === size) return count;
  const problem = `${name} is cut off or damaged: its last ${
    size - log.place.offset
  } bytes are no whole transaction`;
  if (!isLast || !skips) {
    throw new KvError(
      "invalid",
      `${problem}. Nothing was put${isLast ? `; ${skipAdvice} leaves them out` : ""}`,
    );
  }
  status.warn(`${problem}, and are left out`);
  return count;
}
