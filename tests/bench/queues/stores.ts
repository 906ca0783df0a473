/** kv and Redis as an application reaches them with an unchanged Redis library. Every server fsyncs every write. */

import { javaCommand } from "../../../scripts/zk_server.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync } from "../../e2e/harness/health.ts";
import { openObserver } from "../../e2e/harness/load.ts";
import type { Host, Network } from "../../e2e/harness/network.ts";
import { KvProcess, TempDirectory } from "../../e2e/harness/process.ts";
import { Ensemble, ZooKeepers } from "../../e2e/harness/zookeepers.ts";
import { portOf } from "../../e2e/redis/programs.ts";
import { killServer, versionOf } from "../peers/peer.ts";
import { MASTER_NAME, replicatedBytes, startRedis } from "../peers/redis.ts";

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
  /** The processes that a write passes, the primary first. */
  readonly pids: readonly number[];
  /** Of the primary and the first replica, in a network. */
  readonly hosts: readonly (Host | undefined)[];
  /** The bytes that one replica of all keys has logged so far. */
  loggedBytes(): Promise<number>;
  /** As `kill -9` does. */
  killPrimary(): Promise<void>;
}

/** One data node has a standby; several have none. `kv redis` runs beside the client. Rejects if ZooKeeper is missing. */
export async function kvStore(dataNodes: number): Promise<Store> {
  await using scratch = await TempDirectory.make();
  await javaCommand(scratch.path);
  return {
    title: dataNodes === 1 ? "kv" : `kv, ${dataNodes} data nodes`,
    start: (parts, directory, network) => startKv(parts, directory, dataNodes, network),
  };
}

async function startKv(
  parts: AsyncDisposableStack,
  directory: string,
  data: number,
  network?: Network,
): Promise<RunningStore> {
  const { addresses: zk } = parts.use(
    await (network === undefined ? Ensemble.start(directory, 1) : ZooKeepers.start(network, directory, 1)),
  );
  const shape = { masters: 1, data, standbys: data === 1 ? 1 : 0, nodeFlags: ["--http", "127.0.0.1:"] };
  const cluster = parts.use(await Cluster.start({ zk, directory, ...shape, ...network && { network } }));
  const { nodes, masterAddresses } = cluster;
  const copies = Math.min(nodes.length, 3);
  await inSync(parts.use(openObserver(masterAddresses)), nodes, copies);
  const frontEnd = parts.use(
    new KvProcess(["redis", "--listen", "127.0.0.1:", "--addr", masterAddresses.join()]),
  );
  return {
    connection: { host: "127.0.0.1", port: Number(portOf(await frontEnd.ready("redis"))) },
    pids: [...nodes.map(({ process }) => process.pid), frontEnd.pid],
    hosts: nodes.slice(0, 2).map(({ host }) => host),
    async loggedBytes() {
      const all = await Promise.all(nodes.map(({ process }) => loggedBy(process)));
      return all.reduce((a, b) => a + b) / copies;
    },
    killPrimary: () => nodes[0]!.process.kill(),
  };
}

async function loggedBy(node: KvProcess): Promise<number> {
  const [url] = await node.errorLine(/http:\/\/127\.0\.0\.1:\d+\//);
  const metrics = await (await fetch(`${url}metrics`)).text();
  return Number(/^kv_log_written_bytes_total\S* (\S+)$/m.exec(metrics)![1]);
}

/** A primary, a replica and three sentinels. Rejects if Redis is missing. */
export async function redisStore(): Promise<Store> {
  return {
    title: `Redis ${await versionOf("redis-server", "redis-server")}`,
    async start(parts, directory, network) {
      const { primary, replica, sentinels } = await startRedis(parts, directory, network);
      return {
        connection: { name: MASTER_NAME, sentinels: sentinels.map(({ address }) => address) },
        pids: [primary.process.pid, replica.process.pid],
        hosts: [primary.host, replica.host],
        loggedBytes: () => replicatedBytes(primary),
        killPrimary: () => killServer(primary.process),
      };
    },
  };
}
