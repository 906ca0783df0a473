/** kv and Redis as an application reaches them with an unchanged Redis library. Every server fsyncs every write. */

import { javaCommand } from "../../../commands/zookeeper/java.ts";
import type { Host, Network } from "../../e2e/harness/network.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { type Layout, LAYOUTS, startKv } from "../peers/kv.ts";
import { killServer, versionOf } from "../peers/peer.ts";
import { MASTER_NAME, startRedis } from "../peers/redis.ts";

export interface Store {
  readonly title: string;
  /** Resolves when its replicas are in sync. With a network each server has a host of its own. */
  start(parts: AsyncDisposableStack, directory: string, network?: Network): Promise<RunningStore>;
}

export interface RunningStore {
  /** The options of ioredis that say where it is. */
  readonly connection: { readonly host: string; readonly port: number } | {
    readonly name: string;
    readonly sentinels: readonly { readonly host: string; readonly port: number }[];
  };
  /** Of the primary and the first replica, in a network. */
  readonly hosts: readonly (Host | undefined)[];
  /** As `kill -9` does. */
  killPrimary(): Promise<void>;
}

/** A data node and a standby. `kv redis` runs beside the client. Rejects if ZooKeeper is missing. */
export async function kvStore(layout: Layout): Promise<Store> {
  await using scratch = await TempDirectory.make();
  await javaCommand(scratch.path);
  return {
    title: `kv, ${layout}`,
    async start(parts, directory, network) {
      const shape = { data: 1, standbys: 1, frontEnd: "apart", ...LAYOUTS[layout] } as const;
      const { cluster: { nodes }, redisPort } = await startKv(parts, directory, shape, { network });
      return {
        connection: { host: "127.0.0.1", port: redisPort! },
        hosts: nodes.map(({ host }) => host),
        killPrimary: () => nodes[0]!.process.kill(),
      };
    },
  };
}

/** A primary, a replica and three sentinels. Rejects if Redis is missing. */
export async function redisStore(): Promise<Store> {
  return {
    title: `Redis ${await versionOf("redis-server", "redis-server")}`,
    async start(parts, directory, network) {
      const { primary, replica, sentinels } = await startRedis(parts, directory, { network });
      return {
        connection: { name: MASTER_NAME, sentinels: sentinels.map(({ address }) => address) },
        hosts: [primary.host, replica.host],
        killPrimary: () => killServer(primary.process),
      };
    },
  };
}
