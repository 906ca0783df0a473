/** What `reads: followers` gains and costs on three machines, beside a Redis primary. README.md has the method. */

import { setTimeout as sleep } from "node:timers/promises";
import { REDIS_PORT } from "../../commands/redis/address.ts";
import { forwardedReads, localReads } from "../e2e/harness/local_reads.ts";
import { enterNetwork } from "../e2e/harness/network.ts";
import { type Peer, Peers } from "../e2e/harness/peers.ts";
import { TempDirectory } from "../e2e/harness/process.ts";
import { integer, positive, subset } from "../runner/flags.ts";
import { isAvailable, lackOf, REFERENCE_REDIS } from "../runner/tools.ts";
import { setUp } from "./binary.ts";
import { Load } from "./pressure/load.ts";
import { buildTools, Machine } from "./pressure/machine.ts";
import { FILLING, LoadProgram, type LoadResult, resultOf, type Shape } from "./reads/load.ts";
import { CpuQuota } from "./reads/quota.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { reports, runServer } from "./stores/redis.ts";

const args = setUp({
  share: positive("the share of a core that each machine gets", 0.2),
  seconds: integer("the length of each measurement of a rate", 8),
  kills: integer("how often a reader is killed", 3),
  only: subset("the figures", ["rates", "latency", "pause"]),
}, "It needs root, control groups and a C compiler.");
if (!isAvailable("redis-8")) throw new Error(lackOf("redis-8"));

const CONNECTIONS_PER_MACHINE = 50;
const WARM_UP_MS = 8000;
/** Under the real quota, the compiler would need much longer. */
const WARM_UP_SHARE = 0.5;
const DISTANCE_MS = 1;

const ONE_CLIENT_GETS: Shape = { connections: 1, pipeline: 1, writesPercent: 0 };
const RATES: Readonly<Record<string, Omit<Shape, "connections">>> = {
  "GET with 5 % writes, per second": { pipeline: 1, writesPercent: 5 },
  "GET in pipelines of 16, per second": { pipeline: 16, writesPercent: 0 },
};

/** The machines that clients connect to. */
interface Targets {
  readonly machines: readonly Machine[];
  readonly password: string;
}

type Figures = Map<string, number>;

const network = await enterNetwork();
await using tools = await TempDirectory.make();
buildTools(tools.path);
const program = new LoadProgram(tools.path);

function addMachine(): Machine {
  return new Machine(network.addHost(`db${network.hosts.length}`), tools.path);
}

async function load(targets: Targets, shape: Shape, ms: number): Promise<LoadResult> {
  const clients = program.start(targets, shape, ms);
  using _quota = new CpuQuota([clients.pid], 1);
  return await resultOf(clients);
}

/** Returns the rate while each machine has this share of a core, and the percentage of it that each has used. */
async function loadUnderQuota(targets: Targets, shape: Shape, ms: number, share: number) {
  using stack = new DisposableStack();
  const quotas = targets.machines.map(({ host }) => stack.use(new CpuQuota(host.pids, share)));
  const before = quotas.map(({ usedMs }) => usedMs);
  const startMs = performance.now();
  const { perSecond } = await load(targets, shape, ms);
  const quotaMs = share * (performance.now() - startMs);
  const used = quotas.map(({ usedMs }, i) => Math.round(100 * (usedMs - before[i]!) / quotaMs));
  return { perSecond, used };
}

/** Lets other work on the host delay these machines as little as possible, until disposal. */
function prefer({ machines }: Peers<Machine>): Disposable {
  return new CpuQuota(machines.flatMap(({ place }) => place.host.pids), 1);
}

async function fill(targets: Targets): Promise<void> {
  await load(targets, FILLING, 0);
}

/** Measures each of {@link RATES}. `after` returns a remark on the load that has just ended. */
async function measureRates(targets: Targets, after = () => Promise.resolve("")): Promise<Figures> {
  const figures: Figures = new Map();
  const connections = 3 * CONNECTIONS_PER_MACHINE / targets.machines.length;
  for (const [title, shape] of Object.entries(RATES)) {
    await loadUnderQuota(targets, { ...shape, connections }, WARM_UP_MS, WARM_UP_SHARE);
    await after();
    const { perSecond, used } = await loadUnderQuota(
      targets,
      { ...shape, connections },
      1000 * args.seconds,
      args.share,
    );
    console.error(
      `  ${title}: ${rounded(perSecond)}; ${used.join(", ")} % of the quota used${await after()}`,
    );
    figures.set(title, perSecond);
  }
  return figures;
}

/** Returns a function that says how many of the followers' reads were local since its last call. */
function localShare(peers: Peers<Machine>): () => Promise<string> {
  let last = { local: 0, forwarded: 0 };
  return async () => {
    const now = { local: 0, forwarded: 0 };
    for (const machine of peers.machines) {
      now.local += await localReads(peers, machine);
      now.forwarded += await forwardedReads(peers, machine);
    }
    const local = now.local - last.local;
    const all = local + now.forwarded - last.forwarded;
    last = now;
    return all === 0 ? "" : `; ${rounded(100 * local / all)} % of the followers' reads were local`;
  };
}

function targetsOf({ password }: Peers<Machine>, ...machines: readonly Peer<Machine>[]): Targets {
  return { machines: machines.map(({ place }) => place), password };
}

async function measureLatency(peers: Peers<Machine>): Promise<number> {
  const [owner] = peers.owners(await peers.whole());
  const follower = peers.machines.find((machine) => machine !== owner)!;
  await using _distance = await follower.place.slowNetwork(DISTANCE_MS);
  using _preference = prefer(peers);
  await load(targetsOf(peers, follower), ONE_CLIENT_GETS, WARM_UP_MS / 2);
  return (await load(targetsOf(peers, follower), ONE_CLIENT_GETS, WARM_UP_MS / 2)).medianUs;
}

/** Returns the median of the longest times between two replies to a writer, while a reader is killed. */
async function measurePause(peers: Peers<Machine>): Promise<number> {
  const pauses: number[] = [];
  for (let attempt = 0; pauses.length < args.kills; attempt++) {
    if (attempt > 3 * args.kills) throw new Error("both followers keep having further roles");
    const status = await peers.whole();
    const [owner] = peers.owners(status);
    const others = [peers.master(status), await peers.zooKeeperLeader()];
    const followers = peers.machines.filter((machine) => machine !== owner);
    // The loss of another role has a pause of its own. Such a kill does not count, but moves that role.
    const plain = followers.find((machine) => !others.includes(machine));
    const reader = plain ?? followers[attempt % 2]!;
    const target = { host: owner!.place.address, port: REDIS_PORT, password: peers.password };
    {
      await using _reads = program.start(targetsOf(peers, reader), ONE_CLIENT_GETS, 60_000);
      using _preference = prefer(peers);
      using writes = new Load(target, { connections: 1, pipeline: 1, timeoutMs: 10_000 });
      await sleep(1000);
      const [{ pauseMs }] = await Promise.all([writes.measure(2), reader.kill()]);
      console.error(`  pause: ${rounded(pauseMs)} ms${plain === undefined ? ", not counted" : ""}`);
      if (plain !== undefined) pauses.push(pauseMs);
    }
    if (pauses.length < args.kills) reader.start();
  }
  return pauses.toSorted((a, b) => a - b)[Math.floor(pauses.length / 2)]!;
}

async function measureKv(reads: string): Promise<Figures> {
  console.error(`reads: ${reads}`);
  await using directory = await TempDirectory.make();
  // A quota must not move the slot to another machine.
  const flags = ["--reads", reads, "--stragglers", "stay"];
  await using peers = await Peers.prepare([1, 2, 3].map(addMachine), { directory: directory.path, flags });
  const owners = peers.owners(await peers.start());
  {
    using _preference = prefer(peers);
    await fill(targetsOf(peers, ...owners));
  }
  const figures: Figures = args.only.includes("rates")
    ? await measureRates(targetsOf(peers, ...peers.machines), localShare(peers))
    : new Map();
  if (args.only.includes("latency")) {
    figures.set(`GET at a follower ${DISTANCE_MS} ms from the owner, µs`, await measureLatency(peers));
  }
  if (args.only.includes("pause")) {
    figures.set("pause of writes when a reader is killed, ms", await measurePause(peers));
  }
  return figures;
}

async function measureRedis(): Promise<Figures> {
  console.error("Redis");
  await using parts = new AsyncDisposableStack();
  const { path } = parts.use(await TempDirectory.make());
  const targets = { machines: [addMachine()], password: crypto.randomUUID() };
  const settings = ['save ""', `requirepass ${targets.password}`];
  const launch = { host: targets.machines[0]!.host, program: REFERENCE_REDIS };
  await reports(runServer(parts, path, REDIS_PORT, settings, launch), "role:master", targets.password);
  await fill(targets);
  return await measureRates(targets);
}

const without = await measureKv("leased");
const withSetting = await measureKv("followers");
const redis: Figures = args.only.includes("rates") ? await measureRedis() : new Map();
const rows = [...without].map(([title, before]) => {
  const after = withSetting.get(title)!;
  const ofRedis = redis.has(title) ? rounded(redis.get(title)!) : "";
  return [title, rounded(before), rounded(after), rounded(after / before), ofRedis];
});
console.log(markdownTable(["", "leased", "followers", "ratio", "Redis' primary"], rows));
console.log(`${args.share} of a core for each machine; ${hardware()}`);
