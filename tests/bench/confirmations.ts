/** What the default, `reads: confirmed`, costs on three machines beside `reads: leased`. README.md has the method. */

import { Peers } from "../e2e/harness/peers.ts";
import { TempDirectory } from "../e2e/harness/process.ts";
import { ownHost } from "../e2e/harness/servers.ts";
import { integer, positive } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { usedUs } from "./cpu_time.ts";
import { FILLING, LoadProgram, resultOf, type Shape } from "./reads/load.ts";
import { hardware, markdownTable, rounded } from "./report.ts";

const args = setUp({
  pairs: integer("how often each figure is measured in both clusters", 15),
  seconds: positive("the length of each measurement", 1),
  warm: positive("the length of the warm-up of each figure in each cluster, in seconds", 15),
}, "It needs a C compiler.");

const SHAPES: Readonly<Record<string, Shape>> = {
  "50 connections": { connections: 50, pipeline: 1, writesPercent: 0 },
  "50 pipelines of 16": { connections: 50, pipeline: 16, writesPercent: 0 },
  "one connection": { connections: 1, pipeline: 1, writesPercent: 0 },
};

/** One measurement. The CPU times are for one GET, and that of the followers is their sum. */
interface Sample {
  readonly perSecond: number;
  readonly ownerUs: number;
  readonly followersUs: number;
}

interface Cluster {
  measure(shape: Shape, seconds: number): Promise<Sample>;
  /** Whether the clients' machine still owns the slot, and has both followers in sync. */
  isUnchanged(): Promise<boolean>;
}

await using parts = new AsyncDisposableStack();
const { path } = parts.use(await TempDirectory.make());
const program = new LoadProgram(path);

/** Starts and fills three machines at the loopback addresses from `firstHost` on. */
async function startCluster(reads: string, firstHost: number): Promise<Cluster> {
  const places = [0, 1, 2].map((i) => ({ name: `${reads}${i}`, address: ownHost(firstHost + i), enter: [] }));
  // A busy host must not take a follower out of the in-sync set, which would spare its confirmations.
  const flags = ["--reads", reads, "--stragglers", "stay"];
  const peers = parts.use(await Peers.prepare(places, { directory: path, flags }));
  const owner = peers.owners(await peers.start())[0]!;
  const targets = { machines: [owner.place], password: peers.password };
  const processes = [owner, ...peers.machines.filter((each) => each !== owner)].map(({ process }) => process);
  await resultOf(program.start(targets, FILLING, 0));
  await peers.whole();
  const measure: Cluster["measure"] = async (shape, seconds) => {
    const before = usedUs(processes);
    const { perSecond } = await resultOf(program.start(targets, shape, Math.round(1000 * seconds)));
    const [ownerUs, ...others] = usedUs(processes).map((us, i) => (us - before[i]!) / (perSecond * seconds));
    return { perSecond, ownerUs: ownerUs!, followersUs: others[0]! + others[1]! };
  };
  const isUnchanged = async () => {
    const status = await peers.status();
    return peers.isWhole(status) && peers.owners(status)[0] === owner;
  };
  return { measure, isUnchanged };
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1]!;
}

/** Measures both clusters in turns, and returns the cells of a row. */
async function compare(shape: Shape, clusters: readonly Cluster[]): Promise<string[]> {
  const samples: Sample[][] = [[], []];
  for (const cluster of clusters) await cluster.measure(shape, args.warm);
  for (let pair = 0; pair < args.pairs; pair++) {
    for (const i of pair % 2 === 0 ? [0, 1] : [1, 0]) {
      samples[i]!.push(await clusters[i]!.measure(shape, args.seconds));
    }
  }
  const medianOf = (i: number, field: keyof Sample) =>
    rounded(median(samples[i]!.map((each) => each[field])));
  const shares = samples[1]!.map(({ perSecond }, pair) => perSecond / samples[0]![pair]!.perSecond);
  const range = `${Math.min(...shares).toFixed(2)} to ${Math.max(...shares).toFixed(2)}`;
  const cpuOf = (i: number) => `${medianOf(i, "ownerUs")} + ${medianOf(i, "followersUs")}`;
  const share = `${median(shares).toFixed(2)} (${range})`;
  return [medianOf(0, "perSecond"), medianOf(1, "perSecond"), share, cpuOf(0), cpuOf(1)];
}

const clusters = await Promise.all([startCluster("leased", 1), startCluster("confirmed", 4)]);
const rows: string[][] = [];
for (const [title, shape] of Object.entries(SHAPES)) {
  rows.push([title, ...await compare(shape, clusters)]);
  console.error(rows.at(-1)!.join("; "));
}
const header = ["GET", "leased, per second", "confirmed", "share", "CPU µs, leased", "CPU µs, confirmed"];
console.log(markdownTable(header, rows));
console.log(`CPU time for one GET: the owner's + both followers'; ${hardware()}`);
for (const cluster of clusters) {
  if (!await cluster.isUnchanged()) {
    throw new Error("a cluster has changed its roles; repeat this on an idle machine");
  }
}
