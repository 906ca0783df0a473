/** Starts the servers of one subject. */

import { REDIS_PORT } from "../../../commands/redis/address.ts";
import { freePort } from "../../e2e/harness/ports.ts";
import { eventually, runKv } from "../../e2e/harness/process.ts";
import { ownHost } from "../../e2e/harness/servers.ts";
import type { Status } from "../../e2e/harness/peers.ts";
import { Connection } from "./connection.ts";
import type { Subject } from "./subjects.ts";

/** A standalone server; the same behind `kv redis`; or three machines, of which the client uses the owner. */
export const LAYOUTS = ["standalone", "proxy", "peers"] as const;
export type Layout = typeof LAYOUTS[number];

const PASSWORD = "password-of-the-meter";
const LOOPBACK = "127.0.0.1";
/** Otherwise a long copy is one instruction. */
const PLAIN_COPIES =
  "glibc.cpu.x86_rep_movsb_threshold=1000000000:glibc.cpu.x86_rep_stosb_threshold=1000000000";
/** With these, V8 compiles the same code in each run, and lists it in a file. */
const REPEATABLE_V8 = [
  // Under --single-threaded, which would imply these four, Lua's WebAssembly never finishes compiling.
  "--single-threaded-gc",
  "--no-concurrent-recompilation",
  "--no-concurrent-sparkplug",
  "--no-concurrent-osr",
  "--random-seed=1",
  "--hash-seed=1",
  "--min-semi-space-size=32",
  "--invocation-count-for-maglev=100",
  "--invocation-count-for-turbofan=600",
  "--no-short-builtin-calls",
  "--perf-basic-prof",
  "--expose-gc",
];

export interface Setup {
  readonly layout: Layout;
  /** Whether kv runs with preload.ts and {@link REPEATABLE_V8}, so that the machine's load cannot change its course. */
  readonly isHeld: boolean;
  /** A directory for the data, and for the cache of a packed kv. */
  readonly scratch: string;
}

/** One process. Its log goes to a file, since the meter blocks and would not empty a pipe. */
export class Server implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #output: ReadableStreamDefaultReader<string>;
  readonly #log: string;
  #hasEnded = false;

  constructor(
    public role: string,
    command: readonly string[],
    env: Record<string, string>,
    directory: string,
  ) {
    this.#log = Deno.makeTempFileSync({ dir: directory, suffix: ".log" });
    this.#child = new Deno.Command("sh", {
      // No server outlives the meter.
      args: ["-c", 'exec setpriv --pdeathsig KILL "$@" 2>"$0"', this.#log, ...command],
      env,
      cwd: directory,
      stdin: "null",
      stdout: "piped",
    }).spawn();
    this.#output = this.#child.stdout.pipeThrough(new TextDecoderStream()).getReader();
    this.#child.status.then(() => this.#hasEnded = true);
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Waits until its standard output matches. */
  async printed(pattern: RegExp): Promise<RegExpExecArray> {
    for (let text = "";;) {
      const { value, done } = await this.#output.read();
      if (done) throw new Error(`the ${this.role} has ended:\n${Deno.readTextFileSync(this.#log)}`);
      text += value;
      const match = pattern.exec(text);
      if (match !== null) return match;
    }
  }

  /** The bytes in the young generation of a held kv. The first call that collects also begins to hold its clock. */
  async youngBytes({ collects }: { readonly collects: boolean }): Promise<number> {
    this.#child.kill(collects ? "SIGUSR2" : "SIGURG");
    return Number((await this.printed(/allocated (\d+)\n/))[1]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#hasEnded) this.#child.kill("SIGKILL");
    await this.#child.status;
  }
}

export class Servers implements AsyncDisposable {
  readonly all: Server[] = [];
  readonly directory: string;
  #host = LOOPBACK;
  #port = freePort();
  /** The addresses of three machines. */
  #peers: readonly string[] = [];

  /** The addresses of machines that earlier subjects have taken. */
  static #hostsTaken = 0;

  private constructor(readonly subject: Subject, private readonly setup: Setup) {
    this.directory = Deno.makeTempDirSync({ dir: setup.scratch });
  }

  static async start(subject: Subject, setup: Setup): Promise<Servers> {
    await using stack = new AsyncDisposableStack();
    const servers = stack.use(new Servers(subject, setup));
    if (!subject.isKv) await servers.#startRedis();
    else if (setup.layout === "peers") await servers.#startPeers();
    else await servers.#startStandalone();
    await eventually("the server takes a write", () => {
      using connection = servers.connect();
      connection.call([["SET", "ready", "1"]]);
      return true;
    });
    await servers.youngBytes({ collects: true });
    stack.move();
    return servers;
  }

  connect(): Connection {
    return new Connection(this.#host, this.#port, PASSWORD);
  }

  /** For each server; NaN unless it is a held kv. */
  youngBytes(options: { readonly collects: boolean }): Promise<number[]> {
    const isHeld = this.subject.isKv && this.setup.isHeld;
    return Promise.all(this.all.map((server) => isHeld ? server.youngBytes(options) : NaN));
  }

  /** Throws unless three machines still have the roles that they had at the start. */
  async checkRoles(): Promise<void> {
    if (this.#peers.length === 0 || await this.#owner() === this.#host) return;
    throw new Error(
      "the owner has changed or a follower is out of sync; three machines need a calmer machine",
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.all.map((server) => server[Symbol.asyncDispose]()));
    // A ZooKeeper ends soon after its kv, and may still write until then.
    await eventually(
      "the directory is removed",
      () => Deno.remove(this.directory, { recursive: true }).then(() => true),
    );
  }

  async #startRedis(): Promise<void> {
    const settings = {
      "bind": LOOPBACK,
      "port": `${this.#port}`,
      "requirepass": PASSWORD,
      "hz": "1",
      "save": "",
      "appendonly": "yes",
      "appendfsync": "always",
      "auto-aof-rewrite-percentage": "0",
    };
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
    await this.#spawn("owner", [this.subject.program, ...flags]).printed(/Ready to accept/);
  }

  async #startStandalone(): Promise<void> {
    const node = `${LOOPBACK}:${freePort()}`;
    const flags = ["--bind", LOOPBACK, "--port", `${this.#port}`, "--addr", node, "--dir", this.directory];
    await this.#kv("owner", ["server", ...flags]).printed(/^ready redis/m);
    if (this.setup.layout !== "proxy") return;
    this.#port = freePort();
    const proxy = ["redis", "--listen", `${LOOPBACK}:${this.#port}`, "--addr", node, "--timeout-ms", "1m"];
    await this.#kv("proxy", proxy).printed(/^ready redis/m);
  }

  async #startPeers(): Promise<void> {
    const peers = this.#peers = [1, 2, 3].map(() => ownHost(++Servers.#hostsTaken));
    const machines = peers.map((host) => {
      const flags = ["--bind", host, "--dir", `${this.directory}/${host}`, "--peers", peers.join()];
      return this.#kv("follower", ["server", ...flags, "--insecure", "--timeout-ms", "1m"]);
    });
    await Promise.all(machines.map((machine) => machine.printed(/^ready redis/m)));
    this.#host = await eventually("three replicas are in sync", () => this.#owner(), 1000);
    this.#port = REDIS_PORT;
    machines[peers.indexOf(this.#host)]!.role = "owner";
    this.all.sort((a, b) => b.role.localeCompare(a.role));
  }

  /** The owner's host, if it has two followers in sync. */
  async #owner(): Promise<string | undefined> {
    const via = ["env", ...Object.entries(this.#env).map(([name, value]) => `${name}=${value}`)];
    const args = ["status", "--output", "json", "--addr", this.#peers.join(), "--timeout-ms", "1m"];
    const { out } = await runKv(args, { program: this.subject.program, via });
    const servers: Status["servers"] = out.trimEnd().split("\n").slice(1).map((line) => JSON.parse(line));
    const owner = servers.find(({ sync }) => sync?.owned === 1 && sync.copiesLeast === this.#peers.length);
    return owner?.address.split(":")[0];
  }

  #kv(role: string, args: readonly string[]): Server {
    if (!this.setup.isHeld) return this.#spawn(role, [this.subject.program, ...args]);
    const inside = this.subject.inside();
    const v8Flags = [inside.v8Flags, ...REPEATABLE_V8, `--perf-basic-prof-path=${this.directory}`];
    const command = [
      ...[inside.deno, "run", "--quiet", "--allow-all", "--unstable-lazy-dynamic-imports", "--unstable-net"],
      ...[`--v8-flags=${v8Flags.join()}`, "--preload", `${import.meta.dirname}/preload.ts`],
      ...inside.args,
      ...args,
    ];
    return this.#spawn(role, command, {
      KV_SELF: this.subject.program,
      KV_METER_CLOCK_MODULE: inside.clockModule,
    });
  }

  #spawn(role: string, command: readonly string[], env: Record<string, string> = {}): Server {
    const tunables = this.setup.isHeld && { GLIBC_TUNABLES: PLAIN_COPIES };
    const server = new Server(role, command, { ...this.#env, ...tunables, ...env }, this.directory);
    this.all.push(server);
    return server;
  }

  get #env(): Record<string, string> {
    const cache = !this.subject.program.endsWith("/scripts/kv") && { XDG_CACHE_HOME: this.setup.scratch };
    return { KV_REDIS_PASSWORD: PASSWORD, DENO_NO_UPDATE_CHECK: "1", ...cache };
  }
}
