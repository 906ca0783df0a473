/** etcd: three nodes, and its official Go client, which is about twice as fast as the JavaScript ones. */

import { messageOf } from "../../../core/platform/errors.ts";
import { eventually } from "../../e2e/harness/process.ts";
import {
  freePorts,
  killServer,
  type Operation,
  type Peer,
  type RunningPeer,
  startServer,
  versionOf,
  writable,
} from "./peer.ts";

const NODES = 3;
/** Where Debian installs the sources of Go libraries. */
const GO_PATH = "/usr/share/gocode";

export const etcd: Peer = {
  name: "etcd",
  async prepare(directory, tls) {
    const version = await versionOf("etcd", "etcd-server");
    const client = await buildClient(directory);
    return {
      title: `etcd ${version}, ${NODES} replicas`,
      start: (directory) => start(directory, client, tls),
    };
  },
};

async function buildClient(directory: string): Promise<string> {
  const client = `${directory}/etcd-client`;
  const args = ["build", "-o", client, `${import.meta.dirname}/etcd.go`];
  const env = { GO111MODULE: "off", GOPATH: GO_PATH };
  try {
    const { success, stderr } = await new Deno.Command("go", { args, env }).output();
    if (success) return client;
    throw new Error(new TextDecoder().decode(stderr).trim());
  } catch (error) {
    throw new Error(
      "etcd's Go client cannot be built. Debian, Ubuntu: apt-get install golang-go golang-etcd-server-dev. " +
        `It said: ${messageOf(error)}`,
    );
  }
}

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

async function start(directory: string, clientProgram: string, tls?: string): Promise<RunningPeer> {
  await using parts = new AsyncDisposableStack();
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
  const owner = servers[leader]!;
  // The leader first.
  const client = parts.use(new EtcdClient(clientProgram, [urls[leader]!, ...urls.toSpliced(leader, 1)], tls));
  await writable((key) => client.put(key));
  const running = parts.move();
  return {
    processes: {
      client: [client.pid],
      owner: [owner.pid],
      "each follower": servers.filter((server) => server !== owner).map(({ pid }) => pid),
    },
    load: (...load) => client.load(...load),
    put: (key) => client.put(key),
    killOwner: () => killServer(owner),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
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

/** Drives the Go program through its line protocol. */
class EtcdClient implements AsyncDisposable {
  readonly pid: number;
  readonly #process: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  /** By request ID. */
  readonly #waiting = new Map<string, PromiseWithResolvers<string>>();
  readonly #reading: Promise<void>;
  #asked = 0;

  constructor(program: string, urls: readonly string[], tls = "") {
    const pipes = { stdin: "piped", stdout: "piped", stderr: "null" } as const;
    const options = { args: [...urls], env: { TLS_DIRECTORY: tls }, ...pipes };
    this.#process = new Deno.Command(program, options).spawn();
    this.pid = this.#process.pid;
    this.#input = this.#process.stdin.getWriter();
    this.#reading = this.#read();
  }

  async put(key: string): Promise<void> {
    if (await this.#ask(`put ${key}`) !== "ok") throw new Error(`etcd did not write ${key}`);
  }

  async load(operation: Operation, inFlight: number, seconds: number, warm: () => void): Promise<number> {
    await this.#ask(`load ${operation} ${inFlight} ${seconds / 2}`);
    warm();
    const answer = await this.#ask(`load ${operation} ${inFlight} ${seconds}`);
    if (!/^\d+$/.test(answer)) throw new Error(`etcd failed under load: ${answer}`);
    return Number(answer);
  }

  /** The program exits at the end of its input. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close();
    await this.#reading;
    await this.#process.status;
  }

  async #ask(request: string): Promise<string> {
    const id = `${this.#asked++}`;
    const answer = Promise.withResolvers<string>();
    this.#waiting.set(id, answer);
    await this.#input.write(new TextEncoder().encode(`${id} ${request}\n`));
    return await answer.promise;
  }

  async #read(): Promise<void> {
    let rest = "";
    for await (const text of this.#process.stdout.pipeThrough(new TextDecoderStream())) {
      const lines = (rest + text).split("\n");
      rest = lines.pop()!;
      for (const line of lines) {
        const [id] = line.split(" ", 1) as [string];
        this.#waiting.get(id)!.resolve(line.slice(id.length + 1));
        this.#waiting.delete(id);
      }
    }
    for (const { reject } of this.#waiting.values()) reject(new Error("the client of etcd has ended"));
  }
}
