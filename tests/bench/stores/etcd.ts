/** etcd: three nodes, and its official Go client, which is about twice as fast as the JavaScript ones. */

import { eventually } from "../../e2e/harness/process.ts";
import { buildGo, Program } from "../program.ts";
import {
  freePorts,
  killServer,
  loadBy,
  type RunningStore,
  startServer,
  type Store,
  versionOf,
  writable,
} from "./store.ts";

const NODES = 3;

export const etcd: Store = {
  name: "etcd",
  async prepare(directory, tls) {
    const version = await versionOf("etcd", "etcd-server");
    const client = await buildGo("stores/etcd.go", directory, "golang-etcd-server-dev");
    return {
      title: `etcd ${version}, ${NODES} replicas`,
      start: (parts, directory) => start(parts, directory, client, tls),
    };
  },
};

/** Both for clients and between the servers. */
function encryption(tls: string | undefined): Readonly<Record<string, string | true>> {
  if (tls === undefined) return {};
  const of = (prefix: string) => ({
    [`${prefix}cert-file`]: `${tls}/tls.crt`,
    [`${prefix}key-file`]: `${tls}/tls.key`,
    [`${prefix}trusted-ca-file`]: `${tls}/ca.crt`,
    [`${prefix}client-cert-auth`]: true as const,
  });
  return { ...of(""), ...of("peer-") };
}

/** Starts the nodes, and resolves when they have a leader. It comes first in both lists. */
export async function startEtcd(
  parts: AsyncDisposableStack,
  directory: string,
  tls?: string,
): Promise<{ readonly servers: readonly Deno.ChildProcess[]; readonly urls: readonly string[] }> {
  const ports = freePorts(2 * NODES);
  const scheme = tls === undefined ? "http" : "https";
  const urls = ports.slice(0, NODES).map((port) => `${scheme}://127.0.0.1:${port}`);
  const peerUrls = ports.slice(NODES).map((port) => `${scheme}://127.0.0.1:${port}`);
  const servers = urls.map((url, i) => {
    const settings = {
      "name": `node${i}`,
      "data-dir": `${directory}/${i}`,
      "listen-client-urls": url,
      "advertise-client-urls": url,
      "listen-peer-urls": peerUrls[i],
      "initial-advertise-peer-urls": peerUrls[i],
      ...encryption(tls),
      "initial-cluster": peerUrls.map((peerUrl, i) => `node${i}=${peerUrl}`).join(),
    };
    const args = Object.entries(settings).map(([name, value]) => `--${name}=${value}`);
    return parts.use(startServer("etcd", args));
  });
  const leader = await eventually("etcd has a leader", () => leaderOf(urls, tls));
  const leaderFirst = <T>(all: readonly T[]) => [all[leader]!, ...all.toSpliced(leader, 1)];
  return { servers: leaderFirst(servers), urls: leaderFirst(urls) };
}

async function start(
  parts: AsyncDisposableStack,
  directory: string,
  clientProgram: string,
  tls?: string,
): Promise<RunningStore> {
  const { servers, urls } = await startEtcd(parts, directory, tls);
  const owner = servers[0]!;
  const client = parts.use(new Program(clientProgram, [tls ?? "", ...urls], "null"));
  const put = (key: string) => client.ask({ key });
  await writable(put);
  return {
    processes: {
      "owner": [owner.pid],
      "each follower": servers.filter((server) => server !== owner).map(({ pid }) => pid),
    },
    own: {
      load: (operation, inFlight) => ({
        ...loadBy(client),
        run: (seconds) => client.ask({ operation, inFlight, seconds }),
        [Symbol.asyncDispose]: () => Promise.resolve(),
      }),
      put,
      killOwner: () => killServer(owner),
    },
  };
}

/** The index of the leader. */
async function leaderOf(urls: readonly string[], tls?: string): Promise<number | undefined> {
  const read = (name: string) => Deno.readTextFileSync(`${tls}/${name}`);
  using client = Deno.createHttpClient(
    tls === undefined ? {} : { caCerts: [read("ca.crt")], cert: read("tls.crt"), key: read("tls.key") },
  );
  for (const [i, url] of urls.entries()) {
    const reply = await fetch(`${url}/v3/maintenance/status`, { client, method: "POST", body: "{}" });
    const { header, leader } = await reply.json();
    if (leader !== undefined && leader === header.member_id) return i;
  }
  return undefined;
}
