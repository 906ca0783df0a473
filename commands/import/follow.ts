/** `kv import URL --follow` and `kv import --unfollow`. */

import { addressOf, type Endpoint } from "../../core/remote/endpoint.ts";
import { RedisConnection } from "../../core/remote/redis/connection.ts";
import { warnOfLeftovers } from "../../core/remote/redis/leftovers.ts";
import { importUsers } from "./redis_users.ts";
import { importReplayer, replayParts } from "../../core/remote/replicaof/cluster.ts";
import { PsyncFollower } from "../../core/remote/replicaof/follower.ts";
import { ClusterFollower, clusterReplayer } from "../../core/remote/replicaof/redis_cluster/follower.ts";
import { Surveyor } from "../../core/remote/replicaof/redis_cluster/survey.ts";
import { Status } from "../../core/remote/replicaof/status.ts";
import { isClusterNode, systemPsyncPorts, systemSourceNodes } from "../../core/remote/replicaof/system.ts";
import { type Context, refuseTyped, UsageError } from "../framework/command.ts";
import { stopSignal } from "../framework/io.ts";
import { KvError, messageOf } from "../../core/platform/errors.ts";
import { raiseText } from "../../core/ring/maxmemory.ts";
import { awaitBacklog, awaitMasters, Fenced, unfollow } from "../../core/router/replay.ts";

const STILL_READ_ONLY =
  "kv still refuses writes. To go on, run this again; to end it, run kv import --unfollow";

export async function followRedis(context: Context, endpoint: Endpoint): Promise<void> {
  const { io, flags, typed, config: { timeoutMs } } = context;
  const whole = "--follow copies all keys as they are, since a command may depend on any";
  refuseTyped(typed, ["prefix", "db", "skip"], (flag) => `${whole}: leave out ${flag}`);
  if (endpoint.database !== undefined) throw new UsageError(`${whole}: name no database in the URL`);
  const ports = systemPsyncPorts(timeoutMs);
  const status = new Status(io, ports.clock);
  const stop = new AbortController();
  let isCluster: boolean;
  {
    using redis = await RedisConnection.open(endpoint, endpoint, timeoutMs);
    isCluster = await isClusterNode(redis);
    await warnOfLeftovers(redis, status.warn, flags.boolean("users"));
  }
  using nodes = systemSourceNodes(endpoint, timeoutMs);
  const surveyor = new Surveyor(nodes, endpoint);
  const client = await context.connect();
  const source = addressOf(endpoint);
  const replayer = isCluster
    ? await clusterReplayer(client, source, await surveyor.survey(), flags.boolean("replace"))
    : await importReplayer(client, source, flags.boolean("replace"));
  if (flags.boolean("users")) await importUsers(context, endpoint);
  await replayer.takeOver();
  void stopSignal(io, ["SIGINT", "SIGTERM"]).then(() => stop.abort());
  const parts = { ports, replayer, status, signal: stop.signal };
  const follower = isCluster
    ? new ClusterFollower({ ...parts, endpoint, surveyor })
    : new PsyncFollower({ ...parts, endpoint: () => endpoint });
  try {
    await follower.run();
  } catch (cause) {
    io.progress?.("");
    const { position, isPartial, cluster } = replayer.checkpoint;
    if (position !== undefined || isPartial || cluster?.hasBegun) {
      throw new KvError("outcome-unknown", `stopped: ${messageOf(cause)}. ${STILL_READ_ONLY}`, {}, { cause });
    }
    await replayer.end();
    throw cause;
  }
  if (stop.signal.aborted) {
    // Without this commit, the link would count as up for some seconds more.
    if (replayer.isSettled) {
      await replayer.commit({ state: "connect", error: "the import was interrupted" }).catch(() => {});
    }
    throw new KvError("outcome-unknown", `interrupted. ${STILL_READ_ONLY}`);
  }
  const successor = await replayer.successor();
  if (successor !== undefined && successor.runner !== "none") throw new Fenced();
  status.say(`kv no longer follows ${source}`);
}

export async function endFollowing(context: Context): Promise<void> {
  const { io } = context;
  const parts = replayParts(await context.connect());
  const { following } = await parts.client.admin.latestRing();
  if (following !== undefined) await awaitBacklog(parts);
  const doubt = following && await awaitMasters(parts);
  const last = await unfollow(parts);
  if (last === undefined) return io.err("kv follows nothing");
  const raised = raiseText((await parts.client.ring()).maxmemory);
  if (raised !== undefined) io.err(`warning: ${raised}`);
  const problem = doubt ?? last.error;
  if (last.isPartial) io.err("warning: the load was unfinished, so keys are missing or incomplete");
  else if (problem) io.err(`warning: kv may lack the last writes of the source: ${problem}`);
  else if (last.lagBytes) {
    io.err(`warning: ${last.lagBytes} bytes of the source were received, and not applied`);
  }
  io.err(
    `kv takes writes again${last.position ? `, after offset ${last.position.offset} of the source` : ""}`,
  );
}
