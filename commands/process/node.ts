/** Runs a node, with its Redis port if it has one. `kv data` and `kv standby` differ only in the first role. */

import type { NodeRole } from "../../core/cluster/registry.ts";
import { type Context, type Flag, flag, refuseTyped, serverFlags } from "../framework/command.ts";
import { ignoringOutputErrors } from "../framework/io.ts";
import { redisAddress } from "../redis/address.ts";
import { directiveFlags, sentinelPortFlag, shardPortFlag } from "../redis/flags.ts";
import type { RedisPort } from "../../core/host/redis/port.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import type { Credentials } from "../../core/cluster/credentials.ts";
import { passwordOfEnvironment } from "../../core/platform/password.ts";
import { announceNode } from "./announce.ts";
import { serve, type Server, serverOptions } from "./serve.ts";

export const nodeFlags: readonly Flag[] = [
  flag("data DIR", "the data directory; it is created if it is missing"),
  flag(
    "addr ADDR",
    "the address of this server; HOST: takes a free port, :9701 is port 9701 of this machine",
    { default: "127.0.0.1:" },
  ),
  flag(
    "redis ADDR",
    "also serve Redis clients at this address, for all keys of the cluster; see kv help redis",
  ),
  { ...sentinelPortFlag, isRare: true },
  { ...shardPortFlag, isRare: true },
  ...directiveFlags,
  ...serverFlags,
];

/** Runs a node until it stops. `role` is the first role of the node; the cluster may change it. */
export async function runNode(context: Context, role: NodeRole): Promise<number> {
  const directory = context.flags.required("data");
  const { DataNode } = await import("../../core/node/data_node.ts");
  const { Directories } = await import("../../core/server/directories.ts");
  const { tightenNode } = await import("../../core/platform/private_files.ts");
  const { connectAsServer } = await import("../../core/host/separate_login.ts");
  const { applyNodePassword } = await import("../../core/server/separate_password.ts");
  const options = await serverOptions(context, role);
  const { world, config, credentials } = options;
  const redis = await redisPortOf(context, credentials);
  const node = new DataNode({
    ...options,
    directory,
    role,
    redisAddress: () => redis?.isOpen ? redis.address : undefined,
    announcement: () => redis?.isOpen ? redis.announcement : undefined,
    portRules: () => redis?.rules,
  });
  const io = ignoringOutputErrors(context.io);
  announceNode(node, io);
  return await serve(redis === undefined ? node : withRedis(node, redis), context, options, async (tasks) => {
    await redis?.checkAddress();
    redis?.listenSoon();
    using directories = await Directories.check(world, context.config, [directory]);
    await directories.join(options.unmigrated, "wait");
    tightenNode(directory, world.log);
    await node.start();
    if (node.hasLeft) return;
    if (credentials !== undefined) {
      const connect = () => connectAsServer(node.address, config, credentials);
      const parts = { ...world, node, directory, isAlone: false, connect, tell: io.err };
      tasks.push(await applyNodePassword(parts, credentials, passwordOfEnvironment()));
    }
    if (redis === undefined) return;
    await redis.open([node.address], new Map([[node.address, world.transport]]));
    io.out(`ready redis ${redis.address}\n`);
  });
}

/** Creates the Redis port that --redis asks for, but does not open it yet. */
async function redisPortOf(
  { flags, config, typed }: Context,
  credentials: Credentials | undefined,
): Promise<RedisPort | undefined> {
  const text = flags.text("redis");
  if (text === undefined) {
    const names = [sentinelPortFlag, shardPortFlag, ...directiveFlags].map(({ name }) => name);
    refuseTyped(typed, names, (flag) => `${flag} needs --redis`);
    return undefined;
  }
  const directives = (await import("../redis/flag_directives.ts")).directivesOf(flags);
  const sentinelPort = flags.integer(sentinelPortFlag.name);
  const shardPort = flags.integer(shardPortFlag.name);
  const address = redisAddress(text, flags, config);
  return new (await import("../../core/host/redis/port.ts")).RedisPort({
    address,
    config,
    credentials,
    directives,
    sentinelPort,
    shardPort,
    isInNode: true,
    // Only with one of these flags is it known that clients can find another node.
    hasOthers: directives["cluster-enabled"] === "yes" || Boolean(sentinelPort) || shardPort !== undefined,
  });
}

/** Combines a node and its front end into one server. The front end stops first, while the node still answers it. */
function withRedis(node: DataNode, redis: RedisPort): Server {
  return {
    get address() {
      return node.address;
    },
    get hasListened() {
      return node.hasListened;
    },
    get isReady() {
      return node.isReady && redis.isOpen;
    },
    get hasRejoined() {
      return node.hasRejoined;
    },
    access: node.access,
    stopped: node.stopped,
    metrics: () => [...node.metrics(), ...redis.metrics()],
    stop: () => redis.close().then(() => node.stop()),
  };
}
