/** kv: one data node and its standbys. Masters and ZooKeeper are not on the path of reads and writes. */

import { connect } from "../../../core/client/connect.ts";
import { javaCommand } from "../../../scripts/zk_server.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync } from "../../e2e/harness/health.ts";
import { openObserver } from "../../e2e/harness/load.ts";
import { Ensemble } from "../../e2e/harness/zookeepers.ts";
import { loadOf, type Peer, type RunningPeer, VALUE } from "./peer.ts";

export function kv(copies: number): Peer {
  return {
    name: `kv${copies}`,
    async prepare(directory, tls) {
      await javaCommand(directory);
      return { title: `kv, ${copies} replicas`, start: (directory) => start(directory, copies, tls) };
    },
  };
}

async function start(directory: string, copies: number, tls?: string): Promise<RunningPeer> {
  await using parts = new AsyncDisposableStack();
  const ensemble = parts.use(await Ensemble.start(directory, 3, tls));
  const flags = tls === undefined ? [] : ["--tls", tls];
  const servers = { data: 1, standbys: copies - 1, masterFlags: flags, nodeFlags: flags };
  const options = { zk: ensemble.addresses, directory, ...servers };
  const cluster = parts.use(await Cluster.start(options));
  const observer = parts.use(openObserver(cluster.masterAddresses, tls));
  await inSync(observer, cluster.nodes, copies);
  const client = parts.adopt(
    connect(cluster.masterAddresses.join(), { tls: tls ?? "off" }),
    (client) => client.close(),
  );
  const put = (key: string) => client.put(key, VALUE);
  const owner = cluster.dataNodes[0]!.process;
  const followers = cluster.standbys.map(({ process }) => process.pid);
  const running = parts.move();
  return {
    processes: { client: [Deno.pid], owner: [owner.pid], "each follower": followers },
    load: loadOf({ put, get: (key) => client.get(key), add: () => client.add("number") }),
    put,
    killOwner: () => owner.kill(),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
