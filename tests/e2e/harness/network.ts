/**
 * A private network in which tests can partition real processes. Every host is a network namespace, connected to a
 * bridge in a namespace of its own. The machine's own network is not touched. A partition drops packets silently.
 *
 * The test must run inside the network, and a process cannot move itself there. So the first process starts the
 * test again inside it, waits, and removes the network however the test ends.
 */

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { run } from "./system.ts";
import { unmountBelow } from "./volume.ts";
import { identify } from "../../../core/host/zookeeper/server.ts";
import { isAvailable, lackOf, needs } from "../../runner/tools.ts";

/** Namespace names are this prefix, then the PID of the supervising process. */
const PREFIX = "kv-e2e-";
/** The first two octets of all addresses. Override it if the tests themselves run in such a subnet. */
const SUBNET = Deno.env.get("KV_TEST_SUBNET") ?? "10.77";
/** The switch needs an address of its own. Otherwise it takes that of a port, and changes it when ports come and go. */
const SWITCH_MAC = "02:00:00:00:00:01";
/** No interface has this address, so packets sent to it are lost. */
const NOBODY_MAC = "02:00:00:00:ff:ff";

/** The switch, and the hosts that are plugged into it. */
export class Network {
  readonly hosts: Host[] = [];

  constructor(readonly name: string) {}

  /** Creates the network of the supervising process. */
  static make(pid = Deno.pid): Network {
    const network = new Network(`${PREFIX}${pid}`);
    ip("netns", "add", network.name);
    network.configure("link", "set", "lo", "up");
    network.configure("link", "add", "switch", "address", SWITCH_MAC, "type", "bridge");
    network.configure("addr", "add", `${SUBNET}.0.1/16`, "dev", "switch");
    network.configure("link", "set", "switch", "up");
    return network;
  }

  /** Plugs in a new host. The name is also its port's: at most 15 characters. */
  addHost(name: string): Host {
    const host = new Host(this, name, `${SUBNET}.1.${this.hosts.length + 1}`);
    this.hosts.push(host);
    ip("netns", "add", host.namespace);
    this.configure("link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", host.namespace);
    this.configure("link", "set", name, "master", "switch", "up");
    host.configure("addr", "add", `${host.address}/16`, "dev", "eth0");
    host.configure("link", "set", "lo", "up");
    host.configure("link", "set", "eth0", "up");
    return host;
  }

  /** Runs `ip` with these arguments at the switch. */
  configure(...args: string[]): void {
    ip("-n", this.name, ...args);
  }

  /** Ends every process that is still in the network, and removes it. */
  remove(): void {
    for (const namespace of namespaces().filter((name) => `${name}-`.startsWith(`${this.name}-`))) {
      signalAll(namespace, "SIGKILL");
      ip("netns", "del", namespace);
    }
  }
}

/** A simulated machine: the processes in its namespace share its address. */
export class Host {
  constructor(private readonly network: Network, readonly name: string, readonly address: string) {}

  get namespace(): string {
    return `${this.network.name}-${this.name}`;
  }

  /** The command prefix that runs a program on this host, under the same PID. */
  get enter(): readonly string[] {
    return enter(this.namespace);
  }

  get pids(): number[] {
    return pidsIn(this.namespace);
  }

  /** Sends the signal to every process on this host. Returns how many there were. */
  signal(signal: Deno.Signal): number {
    return signalAll(this.namespace, signal);
  }

  /** Destroys this host's TCP connections with their unsent data, which the kernel would send even for a dead process. */
  dropConnections(): void {
    run("ss", "--net", this.namespace, "--kill", "--tcp", "--numeric");
  }

  /** Pulls the plug at the switch. */
  cut(): void {
    this.network.configure("link", "set", this.name, "nomaster");
  }

  join(): void {
    this.network.configure("link", "set", this.name, "master", "switch");
  }

  /** From now on nothing that this host sends reaches the other one; the other way is as it was. */
  block(other: Host): void {
    this.configure(
      "neigh",
      "replace",
      other.address,
      "lladdr",
      NOBODY_MAC,
      "dev",
      "eth0",
      "nud",
      "permanent",
    );
  }

  unblock(other: Host): void {
    this.configure("neigh", "del", other.address, "dev", "eth0");
  }

  /** Limits the rate at which packets arrive here, with a queue of half a second. Undefined lifts the limit. */
  limitBandwidth(kilobitsPerSecond: number | undefined): void {
    const qdisc = (verb: string, ...args: string[]) =>
      run("tc", "-n", this.network.name, "qdisc", verb, "dev", this.name, "root", ...args);
    if (kilobitsPerSecond === undefined) qdisc("del");
    else qdisc("replace", "tbf", "rate", `${kilobitsPerSecond}kbit`, "burst", "4k", "latency", "500ms");
  }

  /** Replaces the rules of nftables for the packets that arrive here. */
  filter(...rules: string[]): void {
    const chain = "add chain ip wall input { type filter hook input priority 0; }";
    const added = rules.map((rule) => `add rule ip wall input ${rule}`);
    this.#run("nft", ["add table ip wall", "flush table ip wall", chain, ...added].join("; "));
  }

  /** Sets a parameter of the kernel's tracking of TCP connections, which a rule with `ct` has switched on. */
  setTracking(name: "loose" | "timeout_established", value: number): void {
    this.#run("sh", "-c", `echo ${value} > /proc/sys/net/netfilter/nf_conntrack_tcp_${name}`);
  }

  #run(...command: string[]): void {
    const [program, ...args] = [...this.enter, ...command];
    run(program!, ...args);
  }

  /** Runs `ip` with these arguments on this host. */
  configure(...args: string[]): void {
    ip("-n", this.namespace, ...args);
  }
}

/** The command prefix that runs a program in a namespace. Unlike `ip netns exec`, it keeps the caller's mounts. */
export function enter(namespace: string): readonly string[] {
  return ["nsenter", `--net=/run/netns/${namespace}`, "--"];
}

/** Removes the networks whose supervising process was killed before it could do so. */
export function removeAbandonedNetworks(): void {
  const numbers = namespaces().map((name) => name.slice(PREFIX.length).split("-")[0]!);
  for (const number of new Set(numbers)) {
    if (identify(Number(number)) === undefined) new Network(`${PREFIX}${number}`).remove();
  }
}

function namespaces(): string[] {
  const names = ip("netns", "list").split("\n").map((line) => line.split(" ")[0]!);
  return names.filter((name) => name.startsWith(PREFIX));
}

function ip(...args: string[]): string {
  return run("ip", ...args);
}

function pidsIn(namespace: string): number[] {
  return ip("netns", "pids", namespace).split("\n").filter(Boolean).map(Number);
}

/** Sends the signal to every process in the namespace. Returns how many there were. */
function signalAll(namespace: string, signal: Deno.Signal): number {
  const pids = pidsIn(namespace);
  signalEach(pids, signal);
  return pids.length;
}

/** Sends the signal to those of the processes that still run. */
export function signalEach(pids: readonly number[], signal: Deno.Signal): void {
  for (const pid of pids) {
    try {
      Deno.kill(pid, signal);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
}

/** Names the network that this process is inside of. */
const VARIABLE = "KV_TEST_NETWORK";
const PERMISSIONS = ["read", "write", "net", "env", "run", "sys"].map((name) => `--allow-${name}`);

/** For programs: resolves inside a network. Outside, it runs the program inside, and ends with its exit code. */
export async function enterNetwork(): Promise<Network> {
  const network = present();
  if (network !== undefined) return network;
  if (!isAvailable("network")) {
    console.error(`Nothing was run, since each server needs a network namespace; ${lackOf("network")}`);
    Deno.exit(6);
  }
  // The benchmarks call the C library, and read /proc.
  Deno.exit(
    await runInside(["run", "--quiet", "--allow-all", fileURLToPath(Deno.mainModule), ...Deno.args]),
  );
}

/** For tests in the file `url`. They need network namespaces and ZooKeeper. */
export function networkTest(
  name: string,
  url: string,
  test: (network: Network, t: Deno.TestContext) => Promise<void>,
): void {
  const network = present();
  if (network !== undefined) return Deno.test(name, (t) => test(network, t));
  Deno.test({
    name,
    ...needs("network", "zookeeper"),
    fn: async () => {
      const args = ["test", "--no-check", "--no-prompt", ...PERMISSIONS, "--filter", name];
      assertEquals(
        await runInside([...args, fileURLToPath(url)]),
        0,
        "exit code of the tests inside the network",
      );
    },
  });
}

function present(): Network | undefined {
  const name = Deno.env.get(VARIABLE);
  return name === undefined ? undefined : new Network(name);
}

/**
 * Runs Deno in a new network with its own temporary directory, and removes both afterwards. Returns the exit code.
 */
async function runInside(args: readonly string[]): Promise<number> {
  await fetchLibraries();
  removeAbandonedNetworks();
  const network = Network.make();
  const directory = await Deno.makeTempDir({ prefix: PREFIX });
  const [program, ...before] = enter(network.name);
  const child = new Deno.Command(program!, {
    args: [...before, Deno.execPath(), ...args],
    env: { [VARIABLE]: network.name, TMPDIR: directory },
    stdin: "null",
  }).spawn();
  // A terminal sends SIGINT to the child too, but a second one does no harm.
  const signals = ["SIGINT", "SIGTERM"] as const;
  const listeners = signals.map((signal) => () => child.kill(signal));
  signals.forEach((signal, i) => Deno.addSignalListener(signal, listeners[i]!));
  try {
    return (await child.status).code;
  } finally {
    signals.forEach((signal, i) => Deno.removeSignalListener(signal, listeners[i]!));
    network.remove();
    unmountBelow(directory);
    await Deno.remove(directory, { recursive: true });
  }
}

/** The registry is unreachable from inside the network. */
async function fetchLibraries(): Promise<void> {
  const project = fileURLToPath(new URL("../../../", import.meta.url));
  for (const cwd of [project, `${project}tests/e2e/redis`]) {
    await new Deno.Command(Deno.execPath(), { args: ["install", "--quiet"], cwd }).output();
  }
}
