/** The plan of `kv up`: its servers with their addresses and directories, the checks before they start, and their order. */

import type { Credentials } from "../../core/cluster/credentials.ts";
import type { NodeRole } from "../../core/cluster/registry.ts";
import { layoutSetting } from "../../core/platform/limits.ts";
import { type Context, type FlagValues, refuseTyped } from "../framework/command.ts";
import type { Io } from "../framework/io.ts";
import { ensureCertificates } from "../../core/host/ca/directory.ts";
import { tighten } from "../../core/platform/private_files.ts";
import type { Directories } from "../../core/server/directories.ts";
import type { Monitored } from "../../core/host/monitor/http.ts";
import { serverAddress } from "../process/address.ts";
import { realWorld } from "../../core/host/world.ts";
import { resolve } from "node:path";
import type { Master } from "../../core/master/master.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { joinAddress, listenAddress, splitAddress } from "../../core/platform/address.ts";
import type { Config } from "../../core/platform/config.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError } from "../../core/platform/errors.ts";
import { type Address, type Cancel, DiskError } from "../../core/platform/ports.ts";
import type { Ring } from "../../core/ring/ring.ts";
import { isFree } from "../../core/rpc/port_trial.ts";
import type { ServerTransport } from "../../core/rpc/transport.ts";
import { Started } from "../../core/server/started.ts";
import { environment } from "../../core/platform/system.ts";
import { shellWord } from "../../core/platform/shell_word.ts";

export interface Plan {
  /** The addresses of the masters; port 0 takes a free one. */
  readonly masters: readonly Address[];
  /** The nodes that the directory already has. `fresh` has those to create. */
  readonly present: readonly NodePlan[];
  readonly fresh: readonly NodePlan[];
  /** The cluster's directory. */
  readonly directory: string;
  readonly config: Config;
  /** Whether the certificates in `config.tls` are created if they are missing. */
  readonly makesCertificates: boolean;
  /** The flags of `kv up` as typed, which child processes inherit. */
  readonly typed: Readonly<Record<string, unknown>>;
  readonly io: Io;
}

interface NodePlan {
  /** The node's name, such as `data1`. It names the node's directory and prefixes its log lines. */
  readonly name: string;
  readonly role: NodeRole;
  readonly directory: string;
}

/** The flags that need --zookeeper. In cfg.yaml they are always allowed, because other commands read that file too. */
const ZOOKEEPER_FLAGS = ["zk", "root", "session-timeout-ms", "call-timeout-ms"];

/**
 * Checks the flags, without touching disk or network.
 *
 * @throws UsageError, KvError
 */
export function checkFlags({ flags, config, typed }: Context): void {
  if (!flags.boolean("zookeeper")) {
    refuseTyped(
      typed,
      ZOOKEEPER_FLAGS,
      (flag) => `${flag} needs --zookeeper: add that, or leave ${flag} out`,
    );
  }
  const nodes = Number(flags.required("data"));
  if (nodes <= config.msn || typed["data"] === undefined) return;
  if (config.msn === 1) {
    throw new KvError(
      "invalid",
      `--data ${nodes} is too many: a single-slot cluster has one data node. Use --standbys`,
    );
  }
  throw new KvError(
    "invalid",
    `--data ${nodes} is too many: with --${
      layoutSetting(config)
    } a cluster has at most ${config.msn} data nodes`,
  );
}

export function directoryOf(flags: FlagValues): string {
  return flags.required("dir").replace(/(?<=.)\/+$/, "");
}

/** Plans the servers of `kv up` from its flags and its directory. Throws KvError if an address is wrong or taken. */
export function planOf(
  { io, flags, config: given, typed }: Pick<Context, "io" | "flags" | "config" | "typed">,
  hasShell: boolean = io.stdinIsTerminal,
): Plan {
  const directory = directoryOf(flags);
  const isDefaultLevel = typed["log-level"] === undefined && given.logLevel === "info";
  const config: Config = {
    ...given,
    ...flags.boolean("tls") && { tls: `${directory}/certs/node` },
    ...isDefaultLevel && { logLevel: "warn" },
  };
  const nodes = [
    ...nodesOf("data", "data", Math.min(config.msn, Number(flags.required("data"))), directory, io),
    ...nodesOf("standby", "sb", Number(flags.required("standbys")), directory, io),
  ];
  const masters = masterAddresses(
    serverAddress(flags.required("addr"), flags, config),
    Number(flags.required("masters")),
    flags.boolean("auto-port"),
    isFree,
  );
  return {
    masters,
    present: nodes.filter(({ isNew }) => !isNew),
    fresh: nodes.filter(({ isNew }) => isNew),
    directory,
    makesCertificates: flags.boolean("tls"),
    config,
    // The servers' "ready" lines are for programs, and would interleave with the shell's output.
    io: hasShell ? { ...io, out: () => {} } : io,
    typed,
  };
}

/**
 * Plans the nodes of one role. Every node in the directory starts, because it may hold the only replica of a slot. New
 * nodes get numbers above all existing ones, because a gap belongs to a node that has left.
 */
function nodesOf(
  role: NodeRole,
  prefix: string,
  wanted: number,
  directory: string,
  io: Io,
): (NodePlan & { readonly isNew: boolean })[] {
  const there = numbersIn(directory, prefix);
  if (there.length > wanted) {
    const what = role === "data" ? "data nodes" : "standbys";
    io.err(`${directory} has ${there.length} ${what}: starting all of them`);
  }
  const highest = Math.max(0, ...there);
  const added = Array.from({ length: Math.max(0, wanted - there.length) }, (_, i) => highest + 1 + i);
  return [...there, ...added].map((number) => {
    const name = `${prefix}${number}`;
    return { name, role, directory: `${directory}/${name}`, isNew: number > highest };
  });
}

/** The numbers of the subdirectories named `prefix` and a number, ascending. */
function numbersIn(directory: string, prefix: string): number[] {
  const pattern = new RegExp(`^${prefix}([1-9]\\d*)$`);
  try {
    const names = Array.from(Deno.readDirSync(directory), ({ name }) => pattern.exec(name)?.[1]);
    return names.filter((number) => number !== undefined).map(Number).sort((a, b) => a - b);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return [];
    throw error;
  }
}

/** --auto-port tries at most this many ports. */
const PORTS_TRIED_MAX = 1000;

/**
 * Addresses for `count` masters, on ports from that of `first` upwards. If a port is taken, `autoPort` skips it, and
 * otherwise it is an error. With port 0, the system picks them.
 *
 * @throws KvError `refused`; `invalid` for an address that servers cannot have
 */
export function masterAddresses(
  first: string,
  count: number,
  autoPort: boolean,
  isFree: (address: Address) => boolean,
): Address[] {
  const { host, port } = splitAddress(listenAddress(first));
  if (port === 0) return Array.from({ length: count }, () => joinAddress({ host, port }));
  const addresses: Address[] = [];
  for (let candidate = port; addresses.length < count; candidate++) {
    if (candidate > 65535 || candidate >= port + PORTS_TRIED_MAX) {
      const what = `there are no ${count} free ports from ${port} to ${candidate - 1}: give another --addr`;
      throw new KvError("refused", what);
    }
    const address = joinAddress({ host, port: candidate });
    if (isFree(address)) addresses.push(address);
    else if (!autoPort) {
      const way =
        "Stop the program that uses it, give another --addr, or add --auto-port for the next free port";
      throw new KvError("refused", `port ${candidate} of ${host} is taken. ${way}`);
    }
  }
  return addresses;
}

/**
 * Creates the directory if it is missing, and locks it. The nodes have locks of their own, but without this one a second
 * `kv up` would fail on the ports first, with misleading advice. The nodes warn if directories cannot be locked.
 *
 * @throws KvError `refused`
 */
export function holdDirectory(directory: string): Cancel {
  systemDisk.makeDirectory(directory);
  try {
    return systemDisk.lock(directory, () => {});
  } catch (error) {
    if (!(error instanceof DiskError && error.fault === "locked")) throw error;
    throw new KvError(
      "refused",
      `kv up is already running on ${
        resolve(directory)
      }. Use it with kv shell, stop it, or give another directory with --dir`,
    );
  }
}

/** The entries that kv makes in the cluster's directory. */
const OWN_ENTRY = /^((data|sb|master)\d+|coordinator|zookeeper|certs|lock|secrets|operator-password)$/;

/**
 * Checks the directories of all nodes, against the ring if that is known already. Only if nothing is refused, it makes
 * the first changes in the cluster's directory: it makes kv's files private, and creates the certificates.
 */
export async function checkDirectories(plan: Plan, ring?: Ring): Promise<Directories> {
  const { Directories } = await import("../../core/server/directories.ts");
  const world = await realWorld({ ...plan.config, tls: "off" }, "up");
  using onError = new DisposableStack();
  const directories = onError.use(
    await Directories.check(world, plan.config, plan.present.map(({ directory }) => directory)),
  );
  if (ring !== undefined) directories.checkRing(ring);
  tighten(plan.directory, world.log, (name) => OWN_ENTRY.test(name));
  if (plan.makesCertificates) ensureCertificates(`${plan.directory}/certs`);
  onError.move();
  return directories;
}

/**
 * A callback that `kv up` runs once the nodes' directories have passed {@link checkDirectories}, and before the slow
 * steps of its start.
 */
export type Checked = () => Promise<void>;

/**
 * Starts the plan's nodes. Existing nodes start together, because they need each other to serve. New data nodes start
 * in turn, so that the first gets label 0, the second 68, and so on. Standbys get no labels.
 */
export async function startNodes(plan: Plan, start: (node: NodePlan) => Promise<void>): Promise<void> {
  const together = [...plan.present, ...plan.fresh.filter(({ role }) => role === "standby")].map(start);
  const inTurn = (async () => {
    await Promise.all(together.slice(0, plan.present.length));
    for (const node of plan.fresh.filter(({ role }) => role === "data")) await start(node);
  })();
  await Promise.all([...together, inTurn]);
}

/** The parts of `kv up` that have started so far. */
export class StartedCluster extends Started {
  /** The servers that run in this process. */
  readonly servers: Monitored[] = [];
  /** The transports of the nodes that run in this process, by address. */
  readonly nodes = new Map<Address, ServerTransport>();

  /** Takes the credentials that all parts in this process share. */
  constructor(readonly credentials?: Credentials) {
    super();
  }

  override start(server: Master | DataNode): Promise<void> {
    this.servers.push(server);
    return super.start(server);
  }
}

/** The line that says how to reach these masters from another terminal. */
export function howToReach(masters: readonly Address[], tls: string): string {
  const addresses = masters.map((address) => address.replace(/^127\.0\.0\.1(?=:)/, "")).join(",");
  const certificates = tls === "off" ? "" : ` KV_TLS=${shellWord(resolve(tls))}`;
  return `kv is ready. In another terminal: export KV_ADDR=${shellWord(addresses)}${certificates}; ${
    shellWord(ownName())
  } status`;
}

/** The path of this program, relative to the working directory if it is below it. */
export function ownName(): string {
  const self = environment("KV_SELF");
  if (self === undefined) return "kv";
  const here = `${Deno.cwd()}/`;
  return self.startsWith(here) ? `./${self.slice(here.length)}` : self;
}
