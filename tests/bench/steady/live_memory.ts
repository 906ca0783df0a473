/**
 * Measures a server's memory without its garbage. Under a light load, V8 lets garbage pile up for half an hour or
 * more, which looks like a leak, and also hides one.
 */

import type { KvProcess } from "../../e2e/harness/process.ts";
import { memoryOf } from "../cluster.ts";

const MIB = 2 ** 20;
const REPORT = /^live (\d+)$/;

export interface LiveMemory {
  /** The objects and array buffers that are still reachable. */
  readonly heapMiB: number;
  /** The whole process, which also shows a leak outside the JavaScript heap. */
  readonly residentMiB: number;
}

/** Prepares all servers that start from now on for {@link liveMemoryOf}. */
export function preloadCollector(): void {
  Deno.env.set("NODE_OPTIONS", `--require "${import.meta.dirname}/collector.cjs"`);
}

/** Makes the server collect its garbage, and returns what is left. */
export async function liveMemoryOf(server: KvProcess): Promise<LiveMemory> {
  const earlier = await server.lines(REPORT, 0);
  server.signal("SIGUSR2");
  const reports = await server.lines(REPORT, earlier.length + 1);
  return { heapMiB: Number(reports.at(-1)![1]) / MIB, residentMiB: memoryOf(server.pid).nowMiB };
}
