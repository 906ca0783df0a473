/** `kv up --zookeeper`: a process for each server, coordinated by ZooKeeper, which is started if it does not run. */

import { columnsText } from "../framework/columns.ts";
import { resolve } from "node:path";
import { ExitCode } from "../framework/command.ts";
import type { Io } from "../framework/io.ts";
import type { ChildServer } from "../../core/host/monitor/sources.ts";
import { PAGE_LINE } from "../process/announce.ts";
import { INPUT_ENDED } from "../process/stop.ts";
import { realWorld, zookeeper } from "../../core/host/world.ts";
import { Ensemble, EnsembleError } from "../../core/host/zookeeper/ensemble.ts";
import { MissingError } from "../../core/host/zookeeper/java.ts";
import {
  checkDirectories,
  type Checked,
  ownName,
  type Plan,
  type StartedCluster,
  startNodes,
} from "./cluster.ts";
import { type Config, settingFlags } from "../../core/platform/config.ts";
import { KvError, messageOf, quietly } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";
import { SETTINGS } from "../../core/platform/settings.ts";
import { environment } from "../../core/platform/system.ts";
import { readLines } from "../../core/platform/text_input.ts";
import { shellWord } from "../../core/platform/shell_word.ts";
import { readOperatorPassword, writeOperatorPassword } from "../../core/cluster/operator_password.ts";
import { pathsBelow, readRing } from "../../core/cluster/registry.ts";
import { SessionLoop } from "../../core/cluster/session.ts";
import { separateZookeeper } from "../../core/host/separate_login.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import type { Directories } from "../../core/server/directories.ts";

/** How often `kv up` reads the ring, in case that a watch was lost. */
const RING_POLL_MS = 10_000;

/**
 * Starts a process for each server. Resolves with the masters' addresses when one is active and all nodes are ready,
 * and rejects if a server cannot start.
 */
export async function startProcesses(
  plan: Plan,
  started: StartedCluster,
  checked: Checked,
): Promise<Address[]> {
  using directories = await checkDirectories(plan);
  await checked();
  await openEnsemble(plan, started);
  const wasGuarded = started.credentials?.operatorPassword !== undefined;
  await joinZookeeper(plan, started, directories);
  /** Returns the flag for a child's directory. A new child of a guarded cluster finds the secret there. */
  const dataFlag = (directory: string) => {
    if (wasGuarded) invite(directory, started);
    return ["--data", resolve(directory)];
  };
  const children: Child[] = [];
  const masters: Address[] = [];
  for (const [index, address] of plan.masters.entries()) {
    const name = `master${index + 1}`;
    const master = spawn(
      plan,
      name,
      ["master", "--addr", address, ...dataFlag(`${plan.directory}/${name}`)],
      started,
    );
    children.push(master);
    masters.push((await master.line("waiting master ")).slice("waiting master ".length));
    // Waiting here makes the first master the active one.
    if (index === 0) await master.line("ready master ");
  }
  const masterChildren = [...children];
  await startNodes(plan, async ({ name, role, directory }) => {
    const node = spawn(plan, name, [role, "--addr", "127.0.0.1:", ...dataFlag(directory)], started);
    try {
      await node.line("ready ");
      children.push(node);
    } catch (error) {
      // A node that was drained says so, and exits without an error.
      if (await node.ended !== ExitCode.done || started.stopping) throw error;
    }
  });
  // Masters stop first. Otherwise they would fail over the nodes, which stop one after the other.
  started.add(async () => void await Promise.all(masterChildren.map((master) => master.stop())));
  plan.io.err(processTable(children));
  void reportExits(plan, children, started);
  return masters;
}

/** Checks the directories against the ring. From then on the credentials follow the cluster's secret and its ring. */
async function joinZookeeper(
  { config, directory }: Plan,
  started: StartedCluster,
  directories: Directories,
): Promise<void> {
  const { credentials } = started;
  const world = await realWorld(config, "up", credentials);
  started.add(() => Promise.resolve(world.transport.close()));
  const { coordinator, sharedSecret } = await separateZookeeper(config, world, credentials, {
    directory,
    isNode: false,
  });
  await directories.join(coordinator);
  if (credentials === undefined || sharedSecret === undefined) return;
  const loop: SessionLoop = new SessionLoop({ world, coordinator, config }, RING_POLL_MS, {
    async pass(session) {
      const stored = await readRing(session, pathsBelow(config.root).ring, loop.wake);
      if (stored !== undefined) credentials.rings.offer(stored.ring);
    },
    ended() {},
  });
  started.add(() => loop.stop().then(() => sharedSecret.stop()));
  loop.wake();
  sharedSecret.start();
}

/** Leaves the operator's password in a child's directory, unless that has one. */
function invite(directory: string, { credentials }: StartedCluster): void {
  const password = credentials?.operatorPassword;
  if (password === undefined || readOperatorPassword(systemDisk, directory) !== undefined) return;
  systemDisk.makeDirectory(directory);
  writeOperatorPassword(systemDisk, directory, password);
}

function spawn(plan: Plan, name: string, args: readonly string[], started: StartedCluster): Child {
  const child = new Child(name, [...args, ...sameSettings(plan, args[0]!)], plan.io);
  started.add(() => child.stop());
  child.monitored().then((server) => started.servers.push(server), () => {});
  return child;
}

/** The flags of `kv up` that apply to a server of this role. */
function sameSettings({ typed, config }: Plan, role: string): string[] {
  const flags = ["cfg", ...settingFlags(role)];
  const values: Plan["typed"] = { ...typed, "tls": config.tls, "log-level": config.logLevel };
  const same = flags.filter((flag) => values[flag] !== undefined).map((flag) => `--${flag}=${values[flag]}`);
  return [...same, ...typed["insecure"] === true ? ["--insecure"] : []];
}

function processTable(children: readonly Child[]): string {
  const order = ({ args: [role = ""] }: Child) => ["master", "data", "standby"].indexOf(role);
  const rows = children.toSorted((a, b) => order(a) - order(b)).map((child) => [
    child.name,
    child.address,
    String(child.pid),
  ]);
  return columnsText([["SERVER", "ADDRESS", "PID"], ...rows]) +
    `To watch a failover: kill -9 ${children.find(({ args }) => args[0] === "data")?.pid}`;
}

/** Reports each child that exits on its own. The cluster fails only when all have exited. */
async function reportExits({ io }: Plan, children: readonly Child[], started: StartedCluster): Promise<void> {
  await Promise.all(children.map(async (child) => {
    const code = await child.ended;
    if (started.stopping) return;
    const command = [ownName(), ...child.args].map(shellWord).join(" ");
    io.err(`${child.name} exited with code ${code}. To start it again, in another terminal: ${command}`);
  }));
  started.fail(new Error("all processes of the cluster have exited"));
}

/** A server in a child process. Its output is forwarded, and its log lines are prefixed with its name. */
class Child {
  /** Resolves with the exit code; after a signal, that is 128 plus its number. */
  readonly ended: Promise<number>;
  readonly #process: Deno.ChildProcess;
  readonly #lines: string[] = [];
  readonly #url = Promise.withResolvers<string>();
  #stopping: Promise<void> | undefined;
  #changed = Promise.withResolvers<void>();
  #running = true;

  /** Starts `kv ARGS`. `name` is such as `data1`. */
  constructor(readonly name: string, readonly args: readonly string[], private readonly io: Io) {
    const [program, ...before] = ownCommand();
    this.#process = new Deno.Command(program, {
      // However `kv up` exits, this pipe closes, and the child then stops.
      args: [...before, ...args, "--http=127.0.0.1:", "--end-with-stdin"],
      stdin: "piped",
      stdout: "piped",
      stderr: "piped",
      // Ctrl-C at the terminal must reach only `kv up`, which then stops its processes.
      detached: true,
    }).spawn();
    const printed = forEachLine(this.#process.stdout, (line) => this.#onLine(line));
    const logged = forEachLine(this.#process.stderr, (line) => {
      if (line.startsWith(PAGE_LINE)) this.#url.resolve(line.slice(PAGE_LINE.length));
      else if (this.#stopping === undefined || line !== INPUT_ENDED) io.err(`[${name}] ${line}`);
    });
    this.ended = Promise.all([this.#process.status, printed, logged]).then(([{ code }]) => {
      this.#running = false;
      this.#wake();
      return code;
    });
    addEventListener("unload", this.#kill);
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** Empty until the server has printed its first line, which ends in its address. */
  get address(): Address {
    return this.#lines[0]?.split(" ").at(-1) ?? "";
  }

  /** The first line that begins with `start`. Rejects if the process exits first. */
  async line(start: string): Promise<string> {
    for (;;) {
      const found = this.#lines.find((line) => line.startsWith(start));
      if (found !== undefined) return found;
      if (!this.#running) {
        const what = `${this.name} exited before it was ready; see its messages above`;
        throw new KvError("refused", what);
      }
      await this.#changed.promise;
    }
  }

  /**
   * Resolves with the server's address and the URL of its HTTP port, once both are known. `kv up` gets the server's
   * metrics from there.
   */
  async monitored(): Promise<ChildServer> {
    const [, url] = await Promise.all([this.line(""), this.#url.promise]);
    return { address: this.address, url };
  }

  /** Stops the server. A node stays a member of the cluster. */
  stop(): Promise<void> {
    return this.#stopping ??= (async () => {
      await this.#process.stdin.close();
      await this.ended;
      removeEventListener("unload", this.#kill);
    })();
  }

  /** Kills the child process, which must not outlive an abrupt exit of `kv up`. */
  readonly #kill = () => {
    // The child may have exited while its last output is still being read.
    if (this.#running) quietly(() => this.#process.kill("SIGKILL"));
  };

  #onLine(line: string): void {
    this.io.out(line + "\n");
    this.#lines.push(line);
    this.#wake();
  }

  #wake(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

/**
 * The command that runs this program: the launcher in `KV_SELF`, a compiled executable, or Deno with `main.ts`.
 */
function ownCommand(): [program: string, ...args: string[]] {
  const self = environment("KV_SELF");
  if (self) return [self];
  if (Deno.build.standalone) return [Deno.execPath()];
  return [Deno.execPath(), "run", "--quiet", "--allow-all", Deno.mainModule];
}

async function forEachLine(stream: ReadableStream<Uint8Array>, visit: (line: string) => void): Promise<void> {
  for await (const line of readLines(stream, "the output of a child process")) {
    visit(quietly(() => line.text()) ?? "(a line that is not UTF-8)");
  }
}

/**
 * Ensures that ZooKeeper is reachable. If it is not, and `zk` has its default, starts an ensemble in the cluster's directory.
 * That ensemble stops with the cluster, also if a killed `kv up` has left it running.
 */
export async function openEnsemble(plan: Plan, started: StartedCluster): Promise<void> {
  const { config } = plan;
  if (config.zk.join() !== SETTINGS.zk.default.join()) {
    const why = await unreachable(config);
    if (why === undefined) return;
    throw new KvError(
      "unavailable",
      `ZooKeeper does not answer at ${config.zk.join(",")} (${why}). Start it, or name another with --zk`,
    );
  }
  const tls = config.tls === "off" ? undefined : config.tls;
  const ensemble = Ensemble.findOrMake(`${plan.directory}/zookeeper`, { tls });
  const starting = startUnlessReachable(ensemble, plan);
  started.add(() => starting.catch(() => {}).then(() => ensemble.stop()));
  await starting;
}

async function startUnlessReachable(ensemble: Ensemble, { config, io }: Plan): Promise<void> {
  if (await unreachable(config) === undefined) return;
  try {
    await ensemble.start();
  } catch (error) {
    if (!(error instanceof EnsembleError || error instanceof MissingError)) throw error;
    throw new KvError("unavailable", `cannot start ZooKeeper: ${error.message}`);
  }
  io.err(`[zookeeper] ${ensemble.addresses}`);
  const why = await unreachable(config);
  if (why !== undefined) {
    throw new KvError("unavailable", `ZooKeeper was started, but does not answer: ${why}`);
  }
}

/** Tries to open a ZooKeeper session. Resolves with the reason if that fails, and otherwise with undefined. */
async function unreachable(config: Config): Promise<string | undefined> {
  // In a transition to TLS, a session would read the ring, which may need a login.
  const world = await realWorld({ ...config, logLevel: "error", tlsTransition: "no" }, "zookeeper");
  try {
    const session = await (await zookeeper(config, world)).open();
    await session.close();
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
