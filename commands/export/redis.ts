/** `kv export URL`: copies the cluster into a server of Redis' protocol, once or until a signal. */

import { keyOfName, spaceOfName } from "../../core/keyspace/rows.ts";
import { RedisTarget, type TargetOptions } from "../../core/remote/redis/target.ts";
import { UnfitTarget } from "../../core/remote/redis/target_errors.ts";
import { LimitLease } from "../../core/remote/redis/target_limit.ts";
import { TargetNodes } from "../../core/remote/redis/target_nodes.ts";
import { copy, type Destination, openTarget, RETRY_MS } from "./copy.ts";
import { moveCluster } from "./final.ts";
import { loginsOnlyAt } from "./users.ts";
import { copyTimeoutMs } from "../bulk/options.ts";
import { type Context, ExitCode, refuseTyped, UsageError } from "../framework/command.ts";
import { stopSignal } from "../framework/io.ts";
import { endpointOf } from "../import/endpoint_flags.ts";
import { addressOf } from "../../core/remote/endpoint.ts";
import { databaseOf } from "../keyspace/stored.ts";
import { keyName } from "../../core/bulk/key_list.ts";
import type { Client } from "../../core/client/api.ts";
import { bytesFromBinary } from "../../core/platform/bytes.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { duration } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";
import { SKEW_MS } from "../../core/platform/timing.ts";
import { alreadySealed } from "../../core/ring/seal.ts";

const SKEW_MS_MAX = 1000;

export async function exportToRedis(context: Context, client: Client): Promise<number> {
  const { io, flags, args: [url] } = context;
  const endpoint = endpointOf(url!, flags, "target");
  if (endpoint.kind !== "redis") throw new UsageError("kv export cannot copy to etcd: name a redis:// URL");
  if (flags.text("format") !== undefined) throw new UsageError("--format is for a file, not for a URL");
  const db = databaseOf(flags) ?? (endpoint.database === undefined ? undefined : 0);
  const isFinal = flags.boolean("final");
  if (isFinal && !flags.boolean("follow")) throw new UsageError("--final needs --follow");
  if (!isFinal) {
    refuseTyped(
      context.typed,
      ["no-compare", "compare-all", "pause-max", "replace-users"],
      (flag) => `${flag} needs --final`,
    );
  }
  if (flags.boolean("compare-all")) {
    refuseTyped(
      context.typed,
      ["no-compare", "pause-max"],
      (flag) => `${flag} does not go with --compare-all`,
    );
  }
  if (flags.duration("pause-max") === 0) throw new UsageError("--pause-max must be above 0, such as 1s");
  if (isFinal && db !== undefined) {
    throw new UsageError("--final moves all databases: leave out --db, and the number in the URL");
  }
  if (db !== databaseOf(flags)) {
    io.err("the URL names one database, so only database 0 is copied; --db chooses another");
  }
  const timeoutMs = copyTimeoutMs(context);
  const nodes = new TargetNodes(endpoint, timeoutMs);
  const options = { endpoint, nodes, db, timeoutMs, replaces: flags.boolean("replace") };
  // Only an admin gets the latest ring, so a user who cannot seal the cluster learns that before the copy.
  const ring = await (isFinal ? client.admin.latestRing() : client.ring());
  const { following, finalExport } = ring;
  if (isFinal && finalExport !== undefined) throw new KvError("refused", alreadySealed(finalExport.target));
  // Its keys may be old or incomplete, and the target may be their source.
  if (following !== undefined) {
    throw new UsageError("this cluster still follows a Redis: finish that move with REPLICAOF NO ONE");
  }
  const { isKv } = await checkTarget(context, client, options);
  // With one database, the target's others may be in use.
  await using lease = isKv && db === undefined
    ? new LimitLease(options, (text) => io.err(`warning: ${text}`))
    : undefined;
  return await (isFinal ? moveCluster : copyUntilStopped)(context, client, { options, lease });
}

async function copyUntilStopped(context: Context, client: Client, destination: Destination): Promise<number> {
  const { io, flags } = context;
  const { options, lease } = destination;
  const address = addressOf(options.endpoint);
  const stop = flags.boolean("follow") ? stopRequest(context) : undefined;
  for (let isFirst = true;; isFirst = false, await systemClock.sleep(RETRY_MS)) {
    try {
      using target = await openTarget(context, destination);
      const isEqual = await copy(context, client, target, { stop, lease });
      if (stop === undefined) break;
      if (isEqual) {
        await warnBeforeSwitch(context, client, target);
        break;
      }
      io.err(
        `clients still write to this cluster, so ${address} lacks their latest writes. Stop them, and run this again with --replace`,
      );
      return ExitCode.unfinished;
    } catch (cause) {
      if (isFirst && cause instanceof UnfitTarget) throw beforeCopy(cause);
      if (stop?.aborted === false && cause instanceof KvError && cause.code === "unavailable") {
        io.err(`warning: ${cause.message}. The copy starts over`);
        continue;
      }
      const message = `the copy is incomplete: ${messageOf(cause)}. To finish, run it again with --replace`;
      throw new KvError("outcome-unknown", message, {}, { cause });
    }
  }
  io.err("not copied: versions, users, settings, and the scripts of SCRIPT LOAD");
  return ExitCode.done;
}

/** Names what clients will find different at the target, beside the keys. The copy is complete whatever fails here. */
async function warnBeforeSwitch({ io }: Context, client: Client, target: RedisTarget): Promise<void> {
  try {
    await target.warnOfUnbuiltIndexes();
    const logins = await loginsOnlyAt(target.firstServer, await client.admin.latestRing());
    for (const text of logins) io.err(`warning: ${text}`);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    io.err(`warning: the target may have users and passwords that this cluster lacks: ${error.message}`);
  }
}

function beforeCopy(cause: UnfitTarget): KvError {
  return new KvError(cause.code, `${cause.message}. Nothing was copied`, {}, { cause });
}

function stopRequest({ io }: Context): AbortSignal {
  const stop = new AbortController();
  void stopSignal(io, ["SIGINT", "SIGTERM"], "copying the last round; a second signal stops at once").then(
    () => stop.abort(),
  );
  io.err(
    "to switch: stop the writers, end this with Ctrl-C or SIGTERM, and start them on the target if it exits with 0",
  );
  return stop.signal;
}

async function checkTarget(
  { io, flags }: Context,
  client: Client,
  options: TargetOptions,
): Promise<{ isKv: boolean }> {
  using target = new RedisTarget(options);
  await target.open();
  const address = addressOf(options.endpoint);
  const { isKv } = target.firstServer;
  if (flags.boolean("replace-users") && !isKv) {
    throw new UsageError(
      `--replace-users needs a target that is kv. Leave it out, and remove users at ${address} by hand`,
    );
  }
  if (await target.sharesKeys(async (db, key) => await client.databases.describe(db, key) !== undefined)) {
    throw new UsageError(
      `${address} is this cluster itself. --addr names the cluster, and the URL the target`,
    );
  }
  const first = options.replaces ? undefined : await target.keys().next();
  if (first?.done === false) {
    const key = keyName(bytesFromBinary(keyOfName(first.value)), spaceOfName(first.value));
    throw new UsageError(
      `${address} has keys, such as ${key}. Nothing was copied; --replace overwrites or deletes them all`,
    );
  }
  // The copy checks the rest, and this again, once it has read all keys. So a user who may not count them loses only time.
  const sizes = await client.databases.sizes({ estimate: false, flush: false }).catch(() => []);
  const databases = sizes.flatMap(({ keys }, db) => keys > 0 && target.takes(db) ? [db] : []);
  await target.check({ databases, features: new Map() }).catch((error) => {
    throw error instanceof UnfitTarget ? beforeCopy(error) : error;
  });
  const skewMs = await target.skewMs();
  if (flags.boolean("final") && skewMs > SKEW_MS) {
    const problem = `the clock of ${address} is off by ${
      duration(skewMs)
    }, so locks could expire early there`;
    throw new KvError("refused", `${problem}. Nothing was copied; synchronize the clocks`);
  }
  if (skewMs > SKEW_MS_MAX) {
    io.err(`warning: the clock of ${address} is off by ${duration(skewMs)}, and so will the TTLs be`);
  }
  return { isKv };
}
