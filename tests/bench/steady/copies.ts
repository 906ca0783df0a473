/** New replicas of many small keys: the time until they are in sync, and the effect on write latency. */

import { build } from "hdr-histogram-js";
import { measure } from "../load.ts";
import { Cluster } from "../../e2e/harness/cluster.ts";
import { inSync } from "../../e2e/harness/health.ts";
import { NumberedKeys, openObserver, SteadyLoad, writesTo } from "../../e2e/harness/load.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { Ensemble } from "../../e2e/harness/zookeepers.ts";

export interface CopiesFigures {
  /** From the start of the first standby until it is in sync, without load. */
  readonly idleSeconds: number;
  /** The same for the second one, at a quarter of the maximum write rate. */
  readonly loadedSeconds: number;
  readonly writesPerSecond: number;
  readonly p99BeforeMs: number;
  readonly p99MeanwhileMs: number;
  /** Writes that failed, and keys that lack their value after the owner was killed. */
  readonly failures: readonly string[];
}

const IN_FLIGHT = 256;
const CAPACITY_SECONDS = 4;
const BEFORE_MS = 10_000;
/** Catch-up is throttled under load. */
const PATIENCE_MS = 600_000;

/** Half of the writes create keys. Latency counts from a write's scheduled time. */
export async function measureCopies(keyCount: number): Promise<CopiesFigures> {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  await using cluster = await Cluster.start({ zk: ensemble.addresses, directory: directory.path, data: 1 });
  using observer = openObserver(cluster.masterAddresses);
  const keys = new NumberedKeys(observer.client);
  await keys.fill(keyCount);
  const addCopy = async () => {
    const startMs = performance.now();
    await cluster.addStandby();
    await inSync(observer, cluster.nodes, cluster.nodes.length, PATIENCE_MS);
    return (performance.now() - startMs) / 1000;
  };

  const idleSeconds = await addCopy();
  const { perSecond } = await measure(IN_FLIGHT, CAPACITY_SECONDS, writesTo(keys));
  const writesPerSecond = perSecond / 4;
  let histogram = newHistogram();
  await using writes = new SteadyLoad(
    writesPerSecond,
    writesTo(keys),
    (tookMs) => histogram.recordValue(Math.round(tookMs * 1000)),
  );
  const p99Ms = () => histogram.getValueAtPercentile(99) / 1000;
  await new Promise((resolve) => setTimeout(resolve, BEFORE_MS));
  const p99BeforeMs = p99Ms();
  histogram = newHistogram();
  const loadedSeconds = await addCopy();
  const p99MeanwhileMs = p99Ms();

  await cluster.dataNodes[0]!.process.kill();
  await writes.stop();
  const failures = [...writes.errors, ...(await keys.wrong()).examples];
  return { idleSeconds, loadedSeconds, writesPerSecond, p99BeforeMs, p99MeanwhileMs, failures };
}

const newHistogram = () => build({ highestTrackableValue: 60_000_000, numberOfSignificantValueDigits: 3 });
