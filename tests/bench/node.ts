/**
 * A whole data node (with a master, in one process) and a million keys of 16 bytes with values of 100: its memory, and
 * how long it takes to be ready again, after a clean stop and after a kill. Then how long the first list, count and
 * watch of a prefix take after a restart, compared with the restart.
 *
 *     deno task bench:node [--keys 1000000]
 */

import { parseArgs } from "@std/cli";
import type { Client } from "../../core/client/api.ts";
import { createClient } from "../../core/client/client.ts";
import { stderrLog, systemClock, systemRandom } from "../../core/platform/system.ts";
import { grpcTransport } from "../../core/rpc/transport.ts";
import { type BenchCluster, ONE_NODE, startCluster } from "./cluster.ts";
import { usedUs } from "./cpu_time.ts";

const IN_FLIGHT = 256;
const TIMEOUT_MS = 60_000;

const keyCount = Number(parseArgs(Deno.args, { string: ["keys"] }).keys ?? 1_000_000);
const encoder = new TextEncoder();
const value = new Uint8Array(100).fill(0x76);
const keyOf = (index: number) => encoder.encode(`key-${String(index).padStart(12, "0")}`);
const anyKey = (index: number) => keyOf((index * 104_729) % keyCount);

const fill = (client: Client, i: number) => client.put(keyOf(i), value, { timeoutMs: TIMEOUT_MS });
const put = (client: Client, i: number) => client.put(anyKey(i), value, { timeoutMs: TIMEOUT_MS });
const get = (client: Client, i: number) => client.get(anyKey(i), { timeoutMs: TIMEOUT_MS });

/** Does `count` operations by a new client. */
async function load(
  { master }: BenchCluster,
  count: number,
  operate: (client: Client, index: number) => Promise<unknown>,
): Promise<void> {
  const log = stderrLog("warn", "bench");
  const transport = grpcTransport({ clock: systemClock, log });
  const client = createClient({
    masters: [master],
    clock: systemClock,
    random: systemRandom,
    transport,
    log,
  });
  let index = 0;
  const worker = async () => {
    while (index < count) await operate(client, index++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, worker));
  client.close();
  transport.close();
}

function show(when: string, cluster: BenchCluster): void {
  const { nowMiB, mostMiB } = cluster.memory();
  const memory = `${nowMiB.toFixed(0).padStart(5)} MiB, at most ${mostMiB.toFixed(0).padStart(5)} MiB`;
  console.log(`${when.padEnd(24)}${memory}   ready after ${(cluster.startMs / 1000).toFixed(2)} s`);
}

/** The prefix of 100 keys. */
const PREFIX = "key-0000000001";
const FIRST_CALLS: Record<string, (client: Client) => Promise<unknown>> = {
  list: (client) => Array.fromAsync(client.list(PREFIX, { timeoutMs: TIMEOUT_MS })),
  count: (client) => client.count(PREFIX, { timeoutMs: TIMEOUT_MS }),
  watch: async (client) => {
    for await (const { type } of client.watch({ prefix: PREFIX })) if (type === "ready") return;
  },
};

/** Restarts the node, and times one call as soon as it serves gets. */
async function firstCall(name: string, directory: string): Promise<void> {
  const cluster = await startCluster(ONE_NODE, directory);
  const startCpuMs = usedUs([cluster])[0]! / 1000;
  await load(cluster, 1, async (client) => {
    await get(client, 0);
    const [beganMs, beforeUs] = [performance.now(), usedUs([cluster])[0]!];
    await FIRST_CALLS[name]!(client);
    const [wallMs, cpuMs] = [performance.now() - beganMs, (usedUs([cluster])[0]! - beforeUs) / 1000];
    const ratio = (ms: number, ofMs: number) =>
      `${ms.toFixed(0)} of ${ofMs.toFixed(0)} ms (${(ms / ofMs).toFixed(2)})`;
    console.log(
      `first ${name} / restart: ${ratio(wallMs, cluster.startMs)}, CPU time ${ratio(cpuMs, startCpuMs)}`,
    );
  });
  await cluster.end();
}

await using first = await startCluster(ONE_NODE);
show("empty", first);
await load(first, keyCount, fill);
show(`${keyCount} keys put`, first);
await load(first, keyCount / 2, get);
show(`${keyCount / 2} gets`, first);
await first.end();
const second = await startCluster(ONE_NODE, first.directory);
show("stopped and started", second);
await load(second, keyCount / 2, put);
show(`${keyCount / 2} puts`, second);
await load(second, keyCount / 2, get);
show(`${keyCount / 2} gets`, second);
await second.end("SIGKILL");
const third = await startCluster(ONE_NODE, first.directory);
show("killed and started", third);
await third.end();
for (const name of Object.keys(FIRST_CALLS)) await firstCall(name, first.directory);
