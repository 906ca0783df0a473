/** Locks, elections and sessions of the native client, beside etcd's. README.md has the method. */

import { setTimeout as sleep } from "node:timers/promises";
import { TempDirectory } from "../e2e/harness/process.ts";
import { choice, integer, positive, subset } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import {
  type ClientProcess,
  type Coordinator,
  etcdCoordinator,
  kvCoordinator,
} from "./coordination/stores.ts";
import { usedUs } from "./cpu_time.ts";
import { percentile } from "./failover/figures.ts";
import { hardware, markdownTable, rounded } from "./report.ts";

const args = setUp({
  only: subset("the figures to measure", ["lock", "resignation", "crash", "session"]),
  layout: choice("kv's layout, by default the second", ["single slot", "137 slots"] as const),
  processes: integer("the processes that contend for the lock", 4, { min: 2 }),
  rounds: integer("how often each figure is measured in both stores", 5),
  seconds: positive("the length of a round of the lock", 1),
  warm: positive("the length of the warm-up by the lock, in seconds", 10),
  idle: positive("how long the session is idle, in seconds", 30),
}, "It needs etcd, Go and etcd's Go library, and Java for ZooKeeper.");

/** The default of kv's locks and sessions. */
const TTL_SECONDS = 10;
/** The shortest TTL that etcd grants. */
const CRASH_TTL_SECONDS = 2;
/** The time that a candidate gets to take its place in the queue. */
const QUEUEING_MS = 100;
const RESIGNATIONS_PER_ROUND = 9;
const SESSION_KEYS = 10_000;
/** The time that the servers get to finish the work that the session's puts have caused. */
const SETTLING_MS = 10_000;

/** A store, and client processes that last for the whole run. */
interface Side extends Coordinator {
  readonly clients: readonly ClientProcess[];
}

/** One round's figures, by the title of their row. */
type Sample = Readonly<Record<string, number>>;

const median = (values: readonly number[]) => percentile(values, 50);
const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);

/** Returns a function that tells the CPU time that the processes have used since this call, in microseconds. */
function cpuMeter(processes: Coordinator["servers"]): () => number {
  const beforeUs = sum(usedUs(processes));
  return () => sum(usedUs(processes)) - beforeUs;
}

async function lock({ servers, clients }: Side, seconds = args.seconds): Promise<Sample> {
  const ownerUs = cpuMeter(servers.slice(0, 1));
  const othersUs = cpuMeter(servers.slice(1));
  const clientsUs = cpuMeter(clients);
  const request = { action: "contend", name: "lock", ttlSeconds: TTL_SECONDS, seconds } as const;
  const startMs = performance.now();
  const turns = sum(await Promise.all(clients.map((client) => client.do(request))));
  return {
    "lock: handovers per second": 1000 * turns / (performance.now() - startMs),
    "lock: CPU ms for each, at the owner": ownerUs() / 1000 / turns,
    "lock: CPU ms for each, at the other servers": othersUs() / 1000 / turns,
    "lock: CPU ms for each, in the clients": clientsUs() / 1000 / turns,
  };
}

async function resignation({ clients }: Side): Promise<Sample> {
  const campaign = { action: "campaign", name: "election", ttlSeconds: TTL_SECONDS } as const;
  const timesMs: number[] = [];
  let leader = clients[0]!;
  await leader.do(campaign);
  for (let i = 1; i <= RESIGNATIONS_PER_ROUND; i++) {
    const next = clients[i % clients.length]!;
    const elected = next.do(campaign).then(() => performance.now());
    await sleep(QUEUEING_MS);
    const startMs = performance.now();
    await leader.do({ action: "resign" });
    timesMs.push(await elected - startMs);
    leader = next;
  }
  await leader.do({ action: "resign" });
  return { "new leader after a resignation, ms": median(timesMs) };
}

/** The worst case: the leader is killed right after it has begun a TTL. */
async function crash({ clients: [next], startClient }: Side): Promise<Sample> {
  const campaign = { action: "campaign", name: "election", ttlSeconds: CRASH_TTL_SECONDS } as const;
  await using leader = await startClient();
  await leader.do(campaign);
  Deno.kill(leader.pid, "SIGKILL");
  const startMs = performance.now();
  await next!.do(campaign);
  const tookMs = performance.now() - startMs;
  await next!.do({ action: "resign" });
  return { [`new leader after a crash, TTL ${CRASH_TTL_SECONDS} s, ms`]: tookMs };
}

async function session({ servers, startClient }: Side): Promise<Sample> {
  await using client = await startClient();
  const idlePercent = async () => {
    await sleep(SETTLING_MS);
    const allUs = cpuMeter([...servers, client]);
    await sleep(1000 * args.idle);
    return allUs() / 1e4 / args.idle;
  };
  const without = await idlePercent();
  await client.do({ action: "register", name: "service/", ttlSeconds: TTL_SECONDS, keys: SESSION_KEYS });
  const withSession = await idlePercent();
  const keys = await client.do({ action: "count", name: "service/" });
  if (keys !== SESSION_KEYS) throw new Error(`only ${keys} keys of the session are left`);
  return {
    "idle session of 10,000 keys, % of a core": withSession,
    "idle without a session, % of a core": without,
  };
}

/** Measures the stores in turns, so that a change in the machine's speed affects both. */
async function inTurns(
  sides: readonly Side[],
  measure: (side: Side) => Promise<Sample>,
): Promise<Sample[][]> {
  const samples: Sample[][] = [[], []];
  for (let round = 0; round < args.rounds; round++) {
    for (const i of round % 2 === 0 ? [0, 1] : [1, 0]) samples[i]!.push(await measure(sides[i]!));
  }
  return samples;
}

function rowsOf([ours, theirs]: readonly (readonly Sample[])[]): string[][] {
  return Object.keys(ours![0]!).map((title) => {
    const figures = [ours!, theirs!].map((samples) => rounded(median(samples.map((each) => each[title]!))));
    const ratios = ours!.map((each, round) => each[title]! / theirs![round]![title]!);
    const range = ` (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`;
    return [title, ...figures, median(ratios).toFixed(2) + (ratios.length > 1 ? range : "")];
  });
}

await using parts = new AsyncDisposableStack();
const newDirectory = async () => parts.use(await TempDirectory.make()).path;
const sides: Side[] = [];
for (
  const store of [
    await kvCoordinator(parts, await newDirectory(), args.layout ?? "137 slots"),
    await etcdCoordinator(parts, await newDirectory()),
  ]
) {
  const clients: ClientProcess[] = [];
  while (clients.length < args.processes) clients.push(parts.use(await store.startClient()));
  sides.push({ ...store, clients });
}
// Only kv's code is compiled while it runs.
await lock(sides[0]!, args.warm);
await lock(sides[1]!);

const MEASUREMENTS = {
  lock: () => inTurns(sides, lock),
  resignation: () => inTurns(sides, resignation),
  crash: () => inTurns(sides, crash),
  session: () => Promise.all(sides.map(async (side) => [await session(side)])),
};
const rows: string[][] = [];
for (const name of args.only) {
  for (const row of rowsOf(await MEASUREMENTS[name]())) {
    rows.push(row);
    console.error(row.join("; "));
  }
}
console.log(markdownTable(["", ...sides.map(({ title }) => title), "kv ÷ etcd"], rows));
console.log(`${args.processes} processes; ${hardware()}`);
