/** A backup and its restore into another cluster: their durations, and their effect on write latency. */

import { startPair } from "./mixed.ts";
import { percentile } from "../failover/figures.ts";
import type { Client } from "../../../core/client/api.ts";
import { NumberedKeys, SteadyLoad } from "../../e2e/harness/load.ts";
import { KvProcess, pause, TempDirectory } from "../../e2e/harness/process.ts";

export interface CommandFigures {
  readonly seconds: number;
  readonly p99BeforeMs: number;
  readonly p99MeanwhileMs: number;
}

export const WRITES_PER_SECOND = 1000;
/** New servers are slow until V8 has optimized them, which would inflate the baseline. */
const WARM_UP_MS = 10_000;
const BEFORE_MS = 15_000;
const VALUE = new Uint8Array(100);

/** By the name of the command. */
export async function measureBackup(keyCount: number): Promise<Record<string, CommandFigures>> {
  await using directory = await TempDirectory.make();
  const file = `${directory.path}/backup.kv`;
  await using first = new AsyncDisposableStack();
  const source = await startPair(first);
  await new NumberedKeys(source.observer.client).fill(keyCount);
  const from = ["--addr", source.cluster.masterAddresses.join()];
  const backup = await besideWrites(source.observer.client, ["backup", file, ...from]);
  const verify = await besideWrites(source.observer.client, ["backup", file, "--verify"]);
  await first.disposeAsync();

  await using second = new AsyncDisposableStack();
  const { cluster, observer: { client } } = await startPair(second);
  const to = ["--addr", cluster.masterAddresses.join()];
  const restore = await besideWrites(client, ["restore", file, "--into-existing", ...to]);
  const restored = await client.count("") - await client.count("other-");
  if (restored !== keyCount) throw new Error(`${restored} of ${keyCount} keys were restored`);
  return { backup, "backup --verify": verify, restore };
}

/** Latency counts from a write's scheduled time, to avoid coordinated omission. */
async function besideWrites(client: Client, args: readonly string[]): Promise<CommandFigures> {
  // A shell starts early and waits, because spawning a process stalls this one's writes for 25 ms.
  await using command = new KvProcess(args, { via: ["sh", "-c", 'kill -STOP $$; exec "$0" "$@"'] });
  const tookMs: number[] = [];
  const put = async (index: number) => void await client.put(`other-${index % 1000}`, VALUE);
  await using writes = new SteadyLoad(WRITES_PER_SECOND, put, (ms) => tookMs.push(ms));
  await pause(WARM_UP_MS);
  tookMs.length = 0;
  await pause(BEFORE_MS);
  const beforeMs = tookMs.splice(0);
  const startMs = performance.now();
  command.signal("SIGCONT");
  const code = await command.ended();
  const seconds = (performance.now() - startMs) / 1000;
  await writes.stop();
  if (code !== 0 || writes.errors.length > 0) {
    throw new Error(`kv ${args[0]}: ${writes.errors[0] ?? command.err}`);
  }
  return { seconds, p99BeforeMs: percentile(beforeMs, 99), p99MeanwhileMs: percentile(tookMs, 99) };
}
