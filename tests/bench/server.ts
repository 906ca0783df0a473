/**
 * `kv server`: how a standalone one starts and idles, what three cost when idle, and their pause at a failover.
 * That needs root.
 * The part `archive` does not: it measures what an archive costs three machines, and the age of its last moment.
 */

import { integer, positive, subset } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { writeToPeers } from "./archiving.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { enterNetwork } from "../e2e/harness/network.ts";
import { pause, runKv, TempDirectory } from "../e2e/harness/process.ts";
import { ServerMachine, settledOwner } from "../e2e/harness/servers.ts";
import { run as runProgram } from "../e2e/harness/system.ts";

const SETTLE_MS = 15_000;
const IDLE_MS = 60_000;

const { runs, only: parts, seconds } = setUp({
  runs: integer("runs of each part", 5),
  only: subset("parts", ["standalone", "idle", "failover", "archive"]),
  seconds: positive("the length of a run with an archive", 12),
});
const network = parts.every((part) => part === "archive") ? undefined : await enterNetwork();
await using directory = await TempDirectory.make();
const figures = new Map<string, number[]>();
if (parts.includes("standalone")) await standalone();
if (parts.includes("idle")) await idleMachines();
if (parts.includes("failover")) await failover();
if (parts.includes("archive")) await archive();
const rows = [...figures].map((
  [name, all],
) => [name, ...[all.sort((a, b) => a - b)[all.length >> 1]!, all.at(-1)!].map(rounded)]);
console.log(`${markdownTable(["what", "median", "maximum"], rows)}\n${hardware()}`);

function note(name: string, value: number): void {
  figures.set(name, [...figures.get(name) ?? [], value]);
}

async function timeWrite(name: string, server: ServerMachine): Promise<void> {
  const startMs = performance.now();
  await server.replies("SET a 1", /^\+OK$/);
  note(name, performance.now() - startMs);
}

async function standalone(): Promise<void> {
  await runKv(["server", "--help"]);
  for (let run = 1; run <= runs; run++) {
    await using server = new ServerMachine(["--dir", `${directory.path}/${run}`]);
    await timeWrite("first start to first write, ms", server);
    await server.stop();
    server.start();
    await timeWrite("restart to first write, ms", server);
    if (run === runs) await idle(server);
  }
}

async function idle(server: ServerMachine): Promise<void> {
  const sumOf = async (fields: RegExp) =>
    (await server.ask("INFO cpu memory")).matchAll(fields).reduce((sum, [, value]) => sum + Number(value), 0);
  const cpuMs = async () => 1000 * await sumOf(/used_cpu_(?:sys|user):(\S+)/g);
  await pause(SETTLE_MS);
  const beforeMs = await cpuMs();
  await pause(IDLE_MS);
  note("idle, % of a core", 100 * (await cpuMs() - beforeMs) / IDLE_MS);
  note("idle, resident MiB", await sumOf(/used_memory_rss:(\d+)/g) / 2 ** 20);
}

/** Starts three machines, whose names begin with the prefix. */
function startMachines(stack: AsyncDisposableStack, prefix: string) {
  const hosts = [1, 2, 3].map((n) => network!.addHost(`${prefix}${n}`));
  const addresses = hosts.map(({ address }) => address);
  const machines = hosts.map(({ name, address, enter }) =>
    stack.use(
      new ServerMachine([
        "--bind",
        address,
        "--peers",
        addresses.join(),
        "--insecure",
        "--dir",
        `${directory.path}/${name}`,
      ], { via: enter }),
    )
  );
  return { hosts, addresses, machines };
}

/** The user and system time of these processes. Linux counts them in ticks of 10 ms. */
function cpuMsOf(pids: readonly number[]): number {
  const ticks = pids.flatMap((pid) =>
    runProgram("cat", `/proc/${pid}/stat`).split(") ")[1]!.split(" ").slice(11, 13)
  );
  return 10 * ticks.reduce((sum, each) => sum + Number(each), 0);
}

/** The first minute is left out: V8 and Java still compile, and the connections of the start are open. */
async function idleMachines(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { hosts, addresses } = startMachines(stack, "idle");
  await settledOwner(addresses);
  await pause(IDLE_MS + SETTLE_MS);
  const beforeMs = hosts.map(({ pids }) => cpuMsOf(pids));
  await pause(IDLE_MS);
  for (const [i, { pids }] of hosts.entries()) {
    note(
      "one of three idle machines, kv and Java, % of a core",
      100 * (cpuMsOf(pids) - beforeMs[i]!) / IDLE_MS,
    );
  }
}

/** The machine is unplugged first, so that no connection is closed. */
async function failover(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { hosts, addresses, machines } = startMachines(stack, "db");
  for (let run = 0; run < runs; run++) {
    await settledOwner(addresses);
    await pause(SETTLE_MS);
    const owner = addresses.indexOf(await settledOwner(addresses));
    const other = machines[(owner + 1) % 3]!;
    await other.ask("SET a 1");
    hosts[owner]!.cut();
    await Promise.all([
      timeWrite("owner's death to the next write, ms", other),
      machines[owner]!.process.kill(),
    ]);
    hosts[owner]!.join();
    machines[owner]!.start();
  }
}

async function archive(): Promise<void> {
  for (const [layout, msn] of [["single slot", 1], ["137 slots", 137]] as const) {
    for (let run = 0; run < runs; run++) {
      const plain = await writeToPeers({ msn, seconds, hasArchive: false });
      const archived = await writeToPeers({ msn, seconds, hasArchive: true });
      note(`${layout}: SET/s without an archive`, plain.perSecond);
      note(`${layout}: rate with an archive, % of that`, 100 * archived.perSecond / plain.perSecond);
      note(`${layout}: servers' CPU per SET without, us`, plain.cpuUs);
      note(`${layout}: servers' CPU per SET with, us`, archived.cpuUs);
      for (const ageMs of archived.agesMs) note(`${layout}: age of the last stored moment, ms`, ageMs);
    }
  }
}
