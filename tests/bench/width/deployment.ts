/** The servers on which a load of `bench width` runs, and the ways to reach them. */

import { dirname } from "node:path";
import { RedisConnection } from "../../../core/remote/redis/connection.ts";
import { freePort } from "../../e2e/harness/ports.ts";
import { CLIENT_TIMEOUT_MS, KvProcess, runKv, TempDirectory } from "../../e2e/harness/process.ts";
import { REFERENCE_REDIS } from "../../runner/tools.ts";
import { cpuMsWhenIdle } from "../idle.ts";
import { Pipeline } from "../sweep/pipeline.ts";
import { StandaloneServer, type Store } from "../sweep/standalone_server.ts";

/** A standalone `kv server`; `kv up`; or `kv redis` before `kv up`. Redis is one server in each. */
export type Layout = "kv server" | "kv up" | "kv redis";

const HOST = "127.0.0.1";
/** kv's own timeout, which must not end a run on a busy machine. */
const TIMEOUT = ["--timeout-ms", `${CLIENT_TIMEOUT_MS}`];
/** The share of a core below which `kv up` counts as idle. Its servers never stop exchanging heartbeats. */
const UP_IDLE_SHARE = 0.12;
const NO_ADVICE = { password: "", tls: "", ca: "", certificate: "" };

export class Deployment implements AsyncDisposable {
  readonly startedMs = performance.now();
  /** All of them count for the CPU time. */
  readonly processes: { readonly pid: number }[] = [];
  /** Where native clients connect to `kv up`. */
  readonly address = `${HOST}:${freePort()}`;
  #port = 0;
  #idleShare: number | undefined;
  readonly #servers = new AsyncDisposableStack();
  #clients = new DisposableStack();

  constructor(readonly store: Store, private readonly scale = 1) {}

  /** The number of operations of a load that by default has `count`. */
  scaled(count: number): number {
    return Math.ceil(count * this.scale);
  }

  async start(layout: Layout): Promise<void> {
    if (!this.store.isKv || layout === "kv server") {
      const server = this.#servers.use(new StandaloneServer(this.store, this.store.isKv ? TIMEOUT : []));
      await server.start();
      this.processes.push(server);
      this.#port = server.port;
      return;
    }
    this.#idleShare = UP_IDLE_SHARE;
    const { path } = this.#servers.use(await TempDirectory.make());
    await this.#serve("up", "--redis", "--dir", path, "--http", `${HOST}:${freePort()}`);
    if (layout === "kv redis") await this.#serve("redis", "--listen");
  }

  async cpuUsWhenIdle(): Promise<number> {
    return 1000 * await cpuMsWhenIdle(this.processes, this.#idleShare);
  }

  /** Opens a connection that only counts its replies. */
  pipeline(): Pipeline {
    return this.keep(new Pipeline(this.#port));
  }

  /** Opens a connection that decodes its replies. */
  async connection(): Promise<RedisConnection> {
    const server = { host: HOST, port: this.#port };
    const open = { user: undefined, password: undefined, tls: undefined, database: undefined };
    const endpoint = { kind: "redis", ...server, ...open, advice: NO_ADVICE } as const;
    return this.keep(await RedisConnection.open(endpoint, server, CLIENT_TIMEOUT_MS));
  }

  /** Keeps a client until {@link closeClients}. */
  keep<T extends Disposable>(client: T): T {
    return this.#clients.use(client);
  }

  closeClients(): void {
    this.#clients.dispose();
    this.#clients = new DisposableStack();
  }

  /** Runs a command of this version of kv, and resolves with its output. */
  kv(args: readonly string[], stdin = ""): Promise<string> {
    return outputOf(this.store.program, [...args, "--addr", this.address, ...TIMEOUT], stdin);
  }

  /** Runs one of Redis' tools on the Redis port, and resolves with its output. */
  tool(name: "redis-cli" | "redis-benchmark", args: readonly string[], stdin = ""): Promise<string> {
    return outputOf(`${dirname(REFERENCE_REDIS)}/${name}`, ["-p", `${this.#port}`, ...args], stdin);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.closeClients();
    await this.#servers.disposeAsync();
  }

  /** Starts a process, whose Redis port the clients use from now on. */
  async #serve(command: string, portFlag: string, ...flags: string[]): Promise<void> {
    this.#port = freePort();
    const args = [command, portFlag, `${HOST}:${this.#port}`, "--addr", this.address, ...flags, ...TIMEOUT];
    const process = this.#servers.use(new KvProcess(args, this.store));
    await process.ready("redis");
    this.processes.push(process);
  }
}

async function outputOf(
  program: string | undefined,
  args: readonly string[],
  stdin: string,
): Promise<string> {
  const { code, out, err } = await runKv(args, { program, stdin });
  if (code !== 0) throw new Error(`${program ?? "kv"} ${args.join(" ")} has ended with ${code}: ${err}`);
  return out;
}
