/** `kv up`: starts a whole cluster, and runs a shell or a script on it. */

import {
  cfgFlag,
  type Command,
  type Context,
  ExitCode,
  flag,
  FlagValues,
  insecureFlag,
} from "./framework/command.ts";
import { ignoringOutputErrors, stopSignal } from "./framework/io.ts";
import type { Monitor } from "../core/host/monitor/http.ts";
import { announcePage } from "./process/announce.ts";
import { loginOf, openMonitor } from "./process/monitor.ts";
import { lossAtStop } from "./process/stop.ts";
import { checkFlags, directoryOf, holdDirectory, howToReach, planOf, StartedCluster } from "./up/cluster.ts";
import { credentialsOf } from "./up/login.ts";
import { checkRedis, openRedis } from "./up/redis.ts";
import { REDIS_PORT } from "./redis/address.ts";
import { Shell } from "./shell/lines.ts";
import { pendingScript, runScript } from "./shell/script.ts";
import { connectAsServer } from "../core/host/separate_login.ts";
import type { Address } from "../core/platform/ports.ts";
import { systemClock } from "../core/platform/system.ts";
import type { Line } from "../core/platform/text_input.ts";
import { OPTIONAL_PORTS, PORTS } from "../core/platform/server_ports.ts";

const count = (name: string, what: string, min = 1) =>
  flag(`${name} N`, `number of ${what}`, { min, max: 100, default: "2" });

export const upCommand: Command = {
  summary: "start a cluster on this machine",
  usage: "up [flags]",
  description: `Starts a cluster on this machine, and keeps its data in a directory for the next start.
  at a terminal      opens a shell on the cluster, and stops when you leave the shell
  commands on stdin  runs them as kv shell does, and stops at the end of the input
  otherwise          runs until SIGINT, SIGTERM or SIGHUP
It starts every data node and standby in the directory, even if the flags ask for fewer. It also opens
a port for Redis clients, and prints the line for redis-cli. The servers log only warnings and errors,
unless --log-level says otherwise.

All servers run in this process. With --zookeeper each has its own process, and ZooKeeper
coordinates them, as on several machines. kv up prints their process IDs: kill one, and watch the
failover in kv status. It then prints the command that starts that server again.
If no ZooKeeper is running, kv starts one in DIR/zookeeper; that needs Java and ZooKeeper. If kv up
is killed, that ZooKeeper keeps running. The next kv up --zookeeper uses it, and stops it.`,
  examples: ["kv up", "kv up --data 3 --dir /var/tmp/kv --addr :7000 --auto-port", "kv up --zookeeper"],
  flags: [
    cfgFlag,
    flag("addr ADDR", "address of the first master; the others take the following ports", {
      default: `:${PORTS.node.number}`,
    }),
    count("masters", "masters; one is active, the others wait"),
    count("data", "data nodes, each on a free port"),
    count("standbys", "standbys, which replace data nodes that fail; each on a free port", 0),
    flag("dir DIR", "directory for all data", { default: "kv-data" }),
    flag(
      "zookeeper",
      "run each server in its own process, coordinated by ZooKeeper. Required for --zk, --root, " +
        "--session-timeout-ms and --call-timeout-ms",
    ),
    flag("http ADDR", "address of the console; if the default port is taken, a free one is used", {
      default: `:${OPTIONAL_PORTS.http.number}`,
    }),
    flag("redis ADDR", `the port for Redis clients, or off (default :${REDIS_PORT}, or the next free port)`),
    flag("tls", "use TLS everywhere; the certificates are created in DIR/certs"),
    insecureFlag,
    flag("auto-port", "if a port is taken, use the next free one"),
  ],
  async run(context) {
    checkFlags(context);
    await checkRedis(context);
    const release = holdDirectory(directoryOf(context.flags));
    try {
      return await open(context);
    } finally {
      release();
    }
  },
};

/**
 * How long `kv up` waits for commands on standard input before it starts the servers, which are quiet if there are any.
 * Later commands run too.
 */
const SCRIPT_WAIT_MS = 50;

/** The commands on standard input; undefined if there are none. */
type Script = Promise<AsyncIterable<Line> | undefined>;

/** Starts the cluster, runs the shell or script, and stops the cluster again. Resolves with the exit code. */
async function open(context: Context): Promise<number> {
  const { flags } = context;
  const io = ignoringOutputErrors(context.io);
  const script: Script = io.stdinIsTerminal ? Promise.resolve(undefined) : pendingScript(io);
  const hasScript = await Promise.race([script, systemClock.sleep(SCRIPT_WAIT_MS)]) !== undefined;
  const plan = planOf({ ...context, io }, io.stdinIsTerminal || hasScript);
  // SIGHUP comes when the terminal is closed.
  const signal = stopSignal(io, ["SIGINT", "SIGTERM", "SIGHUP"]);
  const say = (line: string) => io.stdinIsTerminal && io.err(line);
  say(`starting a cluster in the directory ${plan.directory}`);
  const started = new StartedCluster(credentialsOf(plan, flags.boolean("zookeeper")));
  const running = { ...context, config: plan.config };
  let reachableAt: readonly Address[] = [];
  let page: Monitor | undefined;
  const ensurePage = async () => page ??= await openPage(running, started, () => reachableAt);
  // Probes need their port during a long recovery. The default port comes last, so that it takes none from a server.
  const checked = async () => {
    if (context.typed["http"] !== undefined) await ensurePage();
  };
  const starting = flags.boolean("zookeeper")
    ? import("./up/processes.ts").then(({ startProcesses }) => startProcesses(plan, started, checked))
    : import("./up/in_process.ts").then(({ startInProcess }) => startInProcess(plan, started, checked));
  try {
    const masters = await Promise.race([starting, signal, started.failed]);
    if (typeof masters === "string") return ExitCode.done;
    const redisLine = await openRedis(plan, flags, masters, started);
    reachableAt = masters;
    announcePage(await ensurePage(), io);
    if (redisLine !== undefined) io.err(redisLine);
    const code = await Promise.race([run(running, started, masters, signal, script), started.failed]);
    const loss = lossAtStop();
    if (loss !== undefined) throw loss;
    return code;
  } finally {
    say(`stopping the cluster; its data stays in ${plan.directory}`);
    await started.stop();
  }
}

/** Opens the console. Only a port that the user named must be free. */
async function openPage(
  context: Context,
  started: StartedCluster,
  cluster: () => readonly Address[],
): Promise<Monitor | undefined> {
  const { credentials, servers } = started;
  const login = loginOf(context.config, credentials);
  const open = (typed: Record<string, unknown>) =>
    openMonitor(
      { ...context, flags: new FlagValues(upCommand.flags, typed) },
      servers,
      cluster,
      undefined,
      login,
    );
  const isNamed = context.typed["http"] !== undefined;
  const monitor = await open(context.typed).catch((error) =>
    isNamed ? Promise.reject(error) : open({ http: "127.0.0.1:" })
  );
  started.add(async () => await monitor?.close());
  return monitor;
}

/**
 * Runs the shell or the script on the cluster, or else waits for a signal. Resolves with the exit code when the cluster
 * is to stop.
 */
async function run(
  context: Context,
  { credentials }: StartedCluster,
  masters: readonly Address[],
  signal: Promise<unknown>,
  script: Script,
): Promise<number> {
  const { io, connect, config, commands } = context;
  io.err(howToReach(masters, config.tls));
  const done = signal.then(() => ExitCode.done);
  const lines = await Promise.race([script, signal.then(() => undefined)]);
  if (lines === undefined && !io.stdinIsTerminal) return await done;
  const addresses = masters.join(",");
  // The shell is the operator's, and no change of the password shuts it out.
  const open = async () =>
    await (credentials ? connectAsServer(addresses, config, credentials) : connect(addresses, config.tls));
  const shell = new Shell({ client: await open(), config, addresses }, open, commands);
  try {
    if (lines !== undefined) return await Promise.race([done, runScript(shell, lines, io)]);
    io.err("Type help to see all commands.");
    const { runTerminal } = await import("./shell/terminal.ts");
    return await Promise.race([done, runTerminal(shell, ignoringOutputErrors(io))]);
  } finally {
    shell.session.client.close();
  }
}
