/** Gets, puts and deletes for a long time, on a data node and a standby, to expose leaks and stalls. */

import { memoryOf } from "../cluster.ts";
import { percentile } from "../failover/figures.ts";
import type { Client } from "../../../core/client/api.ts";
import { messageOf } from "../../../core/platform/errors.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync, type Observer, statusOf } from "../../e2e/harness/health.ts";
import { openObserver } from "../../e2e/harness/load.ts";
import { pause, type Server, TempDirectory } from "../../e2e/harness/process.ts";
import { Ensemble } from "../../e2e/harness/zookeepers.ts";

/** A second without a reply counts as 0 operations. */
export interface MixedFigures {
  readonly perSecondLeast: number;
  readonly perSecondMedian: number;
  readonly silentSeconds: number;
  /** Each second has a 99th percentile of its writes. */
  readonly p99MedianMs: number;
  readonly p99HighestMs: number;
  /** The longest event loop stall of a node, from the last minutes of the filling on. */
  readonly longestPauseMs: number;
  readonly memory: readonly { readonly name: string; readonly startMiB: number; readonly endMiB: number }[];
  /** The highest ratio of a node's disk usage to its live keys and values. */
  readonly diskRatio: number;
  readonly failures: readonly string[];
}

const IN_FLIGHT = 64;
const FILLED_AT_ONCE = 1000;
const LOOK_MS = 1000;
const TIMEOUT_MS = 30_000;
const VALUE_BYTES_MIN = 100;
const VALUE_BYTES_MAX = 10_000;

const bytes = crypto.getRandomValues(new Uint8Array(VALUE_BYTES_MAX));
const encoder = new TextEncoder();
const keyOf = (index: number) => encoder.encode(`key-${String(index).padStart(12, "0")}`);

/** Log-uniform sizes from 100 to 10,000 bytes. */
function anyValue(): Uint8Array {
  return bytes.subarray(0, VALUE_BYTES_MIN * (VALUE_BYTES_MAX / VALUE_BYTES_MIN) ** Math.random());
}

/** Starts a master, a data node and an in-sync standby, each a process. Disposing of `parts` stops them. */
export async function startPair(
  parts: AsyncDisposableStack,
): Promise<{ readonly cluster: Cluster; readonly observer: Observer }> {
  const directory = parts.use(await TempDirectory.make());
  const ensemble = parts.use(await Ensemble.start(directory.path, 1));
  const shape = { masters: 1, data: 1, standbys: 1 };
  const cluster = parts.use(
    await Cluster.start({ zk: ensemble.addresses, directory: directory.path, ...shape }),
  );
  const observer = parts.use(openObserver(cluster.masterAddresses));
  await inSync(observer, cluster.nodes, 2);
  return { cluster, observer };
}

/** Fills the keys first. Of the operations 60 per cent are gets, 30 puts, 10 deletes. */
export async function measureMixed(minutes: number, keyCount: number): Promise<MixedFigures> {
  await using parts = new AsyncDisposableStack();
  const { cluster, observer } = await startPair(parts);
  await fill(observer.client, keyCount);
  const memoryBefore = cluster.nodes.map(({ process }) => memoryOf(process.pid).nowMiB);
  const load = new MixedLoad(observer.client, keyCount);
  const untilMs = performance.now() + minutes * 60_000;
  const [highest] = await Promise.all([watch(observer, cluster.nodes, untilMs), load.run(untilMs)]);
  const perSecond = load.seconds.map(({ operations }) => operations);
  const p99s = load.seconds.flatMap(({ p99Ms }) => p99Ms ?? []);
  return {
    perSecondLeast: Math.min(...perSecond),
    perSecondMedian: percentile(perSecond, 50),
    silentSeconds: perSecond.filter((operations) => operations === 0).length,
    p99MedianMs: percentile(p99s, 50),
    p99HighestMs: Math.max(...p99s),
    ...highest,
    memory: cluster.nodes.map(({ name, process }, i) => (
      { name, startMiB: memoryBefore[i]!, endMiB: memoryOf(process.pid).nowMiB }
    )),
    failures: load.failures,
  };
}

async function fill(client: Client, keyCount: number): Promise<void> {
  for (let first = 0; first < keyCount; first += FILLED_AT_ONCE) {
    const length = Math.min(FILLED_AT_ONCE, keyCount - first);
    const entries = Array.from({ length }, (_, i) => [keyOf(first + i), anyValue()] as const);
    await client.putMany(entries, { timeoutMs: TIMEOUT_MS });
  }
}

interface Second {
  readonly operations: number;
  /** Undefined if no write was acknowledged. */
  readonly p99Ms: number | undefined;
}

/** A closed-loop load that counts its replies per second. */
class MixedLoad {
  readonly seconds: Second[] = [];
  readonly failures: string[] = [];
  #operations = 0;
  #writesMs: number[] = [];

  constructor(private readonly client: Client, private readonly keyCount: number) {}

  async run(untilMs: number): Promise<void> {
    const work = async () => {
      while (performance.now() < untilMs) await this.#operate();
    };
    const timer = setInterval(() => this.#endSecond(), 1000);
    await Promise.all(Array.from({ length: IN_FLIGHT }, work));
    clearInterval(timer);
  }

  async #operate(): Promise<void> {
    const key = keyOf(Math.floor(Math.random() * this.keyCount));
    const draw = Math.random();
    const startMs = performance.now();
    try {
      if (draw < 0.6) await this.client.get(key);
      else if (draw < 0.9) await this.client.put(key, anyValue());
      else await this.client.delete(key);
      this.#operations++;
      if (draw >= 0.6) this.#writesMs.push(performance.now() - startMs);
    } catch (error) {
      this.failures.push(messageOf(error));
    }
  }

  #endSecond(): void {
    const p99Ms = this.#writesMs.length === 0 ? undefined : percentile(this.#writesMs, 99);
    this.seconds.push({ operations: this.#operations, p99Ms });
    this.#operations = 0;
    this.#writesMs = [];
  }
}

/** Polls the servers each second, and keeps the maxima. */
async function watch(
  observer: Observer,
  servers: readonly Server[],
  untilMs: number,
): Promise<Pick<MixedFigures, "longestPauseMs" | "diskRatio">> {
  let longestPauseMs = 0;
  let diskRatio = 0;
  while (performance.now() < untilMs) {
    for (const server of servers) {
      const status = await statusOf(observer, server);
      if (status === undefined) continue;
      longestPauseMs = Math.max(longestPauseMs, status.longestPauseMs);
      const live = status.slots.reduce((sum, slot) => sum + slot.bytes, 0);
      if (live > 0) diskRatio = Math.max(diskRatio, bytesBelow(server.directory!) / live);
    }
    await pause(LOOK_MS);
  }
  return { longestPauseMs, diskRatio };
}

/** The disk usage of the files. A file that is deleted meanwhile counts as 0. */
export function bytesBelow(directory: string): number {
  let sum = 0;
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (isDirectory) sum += bytesBelow(path);
    else sum += blocksOf(path) * 512;
  }
  return sum;
}

function blocksOf(path: string): number {
  try {
    return Deno.statSync(path).blocks ?? 0;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return 0;
    throw error;
  }
}
