/** Copies many small keys between standalone servers with each tool, and counts the CPU time of all processes. */

import { assertEquals } from "@std/assert";
import { integer } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { memoryOf } from "./cluster.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { Connection } from "../differential/resp.ts";
import { KvProcess, pause, TempDirectory } from "../e2e/harness/process.ts";
import { startTarget } from "../e2e/redis/following.ts";
import { quietly } from "../../core/platform/errors.ts";

const PIPELINE_KEYS = 1000;
const TICKS_PER_SECOND = 100;
/** The places of the user times in /proc/PID/stat, after the name. Each is followed by the system time. */
const TIMES_AT = { own: 11, endedChildren: 13 };

const { keys } = setUp({ keys: integer("keys", 400_000) });

type Server = Awaited<ReturnType<typeof start>>;

await using stack = new AsyncDisposableStack();
const file = `${stack.use(await TempDirectory.make()).path}/all.kv`;
const source = await start();
const target = await start();
for (let from = 0; from < keys; from += PIPELINE_KEYS) {
  await source.redis.send(
    Array.from({ length: Math.min(PIPELINE_KEYS, keys - from) }, (_, i) => write(from + i)),
  );
}
const rows = [
  await measure("kv export", [source, target], () => run(source, "export", target.url)),
  await measure("kv compare", [source, target], () => run(source, "compare", target.url)),
  await measure("kv backup", [source], () => run(source, "backup", file)),
  await measure(
    "SAVE",
    [source],
    async () => assertEquals((await source.redis.send([["SAVE"]]))[0]!.text, "OK"),
  ),
];
const restored = await start();
rows.push(await measure("kv restore", [restored], () => run(restored, "restore", file)));
assertEquals((await restored.redis.send([["DBSIZE"]]))[0]!.text, `${keys}`);
console.log(markdownTable(["copy", "CPU seconds", "of the command", "its peak MiB"], rows));
console.log(`${keys} keys; ${hardware()}`);

/** Three quarters of the keys are strings of 40 bytes, and the rest hashes of three fields. */
function write(i: number): string[] {
  return i % 4 === 0
    ? ["HSET", `key:${i}`, "name", `user${i}`, "city", `${i % 50}`, "age", `${i % 90}`]
    : ["SET", `key:${i}`, "".padEnd(40, (i * 2654435761).toString(16))];
}

async function start() {
  const { server: { process, args } } = await startTarget(stack, "--memory-bytes-max", "1GiB");
  const address = await process.ready("redis");
  const redis = stack.use(await Connection.open(Number(address.split(":")[1])));
  return { redis, pid: process.pid, url: `redis://${address}`, addr: args[args.indexOf("--addr") + 1]! };
}

/** Runs a command, and resolves with its peak memory in MiB. */
async function run({ addr }: Server, ...words: string[]): Promise<number> {
  await using process = new KvProcess([...words, "--addr", addr]);
  let peakMiB = 0;
  for (; !process.hasEnded; await pause(100)) {
    peakMiB = quietly(() => memoryOf(process.pid).mostMiB) || peakMiB;
  }
  assertEquals(await process.ended(), 0, process.err);
  return peakMiB;
}

async function measure(
  name: string,
  servers: readonly Server[],
  copy: () => Promise<number | void>,
): Promise<string[]> {
  const ofCommands = () => cpuSeconds(Deno.pid, "endedChildren");
  const ofAll = () => servers.reduce((sum, { pid }) => sum + cpuSeconds(pid, "own"), ofCommands());
  const before = { all: ofAll(), commands: ofCommands() };
  const peakMiB = await copy();
  const ofCommand = peakMiB ? [ofCommands() - before.commands, peakMiB].map(rounded) : ["", ""];
  const row = [name, rounded(ofAll() - before.all), ...ofCommand];
  console.error(row.join(" "));
  return row;
}

function cpuSeconds(pid: number, whose: keyof typeof TIMES_AT): number {
  const [user, system] = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ").at(-1)!.split(" ").slice(
    TIMES_AT[whose],
  );
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
}
