/** kv and etcd with three replicas each, and the processes that coordinate through them. */

import { buildGo, Program } from "../program.ts";
import { startEtcd } from "../stores/etcd.ts";
import { type Layout, LAYOUTS, startKv } from "../stores/kv.ts";
import { versionOf } from "../stores/store.ts";

/** What a client process does. It carries out one request at a time. */
export type Request =
  /** Takes and releases a lock for this long, and replies with the number of its turns. */
  | {
    readonly action: "contend";
    readonly name: string;
    readonly ttlSeconds: number;
    readonly seconds: number;
  }
  /** Replies when it leads the election. */
  | { readonly action: "campaign"; readonly name: string; readonly ttlSeconds: number }
  | { readonly action: "resign" }
  /** Puts keys with the prefix `name` into one session. */
  | { readonly action: "register"; readonly name: string; readonly ttlSeconds: number; readonly keys: number }
  /** Replies with the number of keys with the prefix `name`. */
  | { readonly action: "count"; readonly name: string };

export class ClientProcess extends Program {
  do(request: Request): Promise<number> {
    return this.ask(request);
  }
}

export interface Coordinator {
  readonly title: string;
  /** Its servers, the owner or leader first. */
  readonly servers: readonly { readonly pid: number }[];
  /** Resolves when the new process is connected. The caller ends it. */
  startClient(): Promise<ClientProcess>;
}

async function connected(program: string, args: readonly string[]): Promise<ClientProcess> {
  const client = new ClientProcess(program, args);
  await client.do({ action: "count", name: "none" });
  return client;
}

export async function kvCoordinator(
  parts: AsyncDisposableStack,
  directory: string,
  layout: Layout,
): Promise<Coordinator> {
  const { cluster } = await startKv(parts, directory, { data: 1, standbys: 2, ...LAYOUTS[layout] });
  const args = ["run", "-A", "--no-check", `${import.meta.dirname}/kv_client.ts`];
  return {
    title: `kv, ${layout}`,
    servers: [...cluster.nodes, ...cluster.masters].map(({ process }) => process),
    startClient: () => connected(Deno.execPath(), [...args, cluster.masterAddresses.join()]),
  };
}

export async function etcdCoordinator(parts: AsyncDisposableStack, directory: string): Promise<Coordinator> {
  const title = `etcd ${await versionOf("etcd", "etcd-server")}`;
  const program = await buildGo("coordination/etcd.go", directory, "golang-etcd-server-dev");
  const { servers, urls } = await startEtcd(parts, directory);
  return { title, servers, startClient: () => connected(program, [urls[0]!]) };
}
