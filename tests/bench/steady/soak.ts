/**
 * A queue, a cache and an index on both layouts at once, at a fixed, low rate, beside a server whose data ages. Errors
 * and stalls are judged at the end.
 */

import { messageOf } from "../../../core/platform/errors.ts";
import type { Ring } from "../../../core/ring/ring.ts";
import { openObserver } from "../../e2e/harness/load.ts";
import { eventually, pause, type Server, TempDirectory } from "../../e2e/harness/process.ts";
import { usedUs } from "../cpu_time.ts";
import { type KvServers, type Layout, LAYOUTS, startKv } from "../stores/kv.ts";
import { prepareWith } from "../stores/redis_loads.ts";
import { Program } from "../program.ts";
import { denoArgsOf, fetchBullMq } from "../queues/programs.ts";
import { rounded } from "../report.ts";
import { interruption, within } from "../signals.ts";
import { age } from "./aging.ts";
import type { Finding } from "./finding.ts";
import { liveMemoryOf, preloadCollector } from "./live_memory.ts";
import { bytesBelow } from "./mixed.ts";
import { trendOf } from "./trend.ts";

/** For each layout. The drain allows for BullMQ's check for stalled jobs. */
const LOAD = { jobsPerSecond: 4, callsPerSecond: 36, searchesPerSecond: 4, stallMs: 1000, drainMs: 90_000 };
/** The load fills 16 MiB in three minutes. A short run has a smaller cache, so that it evicts too. */
const CACHE_MIB = { perMinute: 2, min: 2, max: 16 };
/** The longest wait that passes. It is kv's default timeout. */
const WAIT_MS_MAX = 5000;
/** A shorter run shows its trends without a verdict, since its log and its buffers are still filling up. */
const TREND_MINUTES_MIN = 30;
const NODES = { "single slot": { data: 1, standbys: 1 }, "137 slots": { data: 2, standbys: 0 } };
const SAMPLE_MS = 5000;
/** One sample in this many also has the servers' memory, and is printed. */
const SAMPLES_PER_LINE = 12;
const MIB = 2 ** 20;

/** The parts of the soak, which run at once. */
export const SOAKS = ["single slot", "137 slots", "aging"] as const;
type Soak = typeof SOAKS[number];

/** What soak.mjs counts. */
interface Audit {
  /** Acknowledged ones. */
  readonly jobs: number;
  readonly calls: number;
  readonly lost: number;
  /** Jobs that ran again although BullMQ had not found them stalled. */
  readonly doubled: number;
  readonly stalledJobs: number;
  readonly left: number;
  readonly hits: number;
  readonly wrongValues: number;
  readonly searches: number;
  readonly reports: number;
  readonly wrongResults: number;
  readonly stalls: number;
  /** The longest wait for each kind of call. */
  readonly longestMs: Readonly<Record<string, number>>;
  readonly errors: Readonly<Record<string, number>>;
}

/** Prints a sample a minute on standard error. A signal ends the load early. */
export async function soak(minutes: number, soaks: readonly string[]): Promise<Finding[]> {
  if (soaks.some((name) => name !== "aging")) await fetchBullMq();
  preloadCollector();
  const stop = new AbortController();
  interruption().catch(() => stop.abort());
  const run = async (name: Soak) => {
    const findings: Finding[] = [];
    try {
      const found = name === "aging" ? age(minutes, stop.signal) : soakLayout(name, minutes, stop.signal);
      for await (const finding of found) findings.push(finding);
    } catch (error) {
      findings.push({
        what: "the run",
        measured: messageOf(error),
        goal: { text: "completes", isMet: false },
      });
    }
    return findings.map((finding) => ({ ...finding, what: `${name}: ${finding.what}` }));
  };
  return (await Promise.all(SOAKS.filter((name) => soaks.includes(name)).map(run))).flat();
}

async function* soakLayout(layout: Layout, minutes: number, stop: AbortSignal): AsyncGenerator<Finding> {
  await using parts = new AsyncDisposableStack();
  const { path } = parts.use(await TempDirectory.make());
  const kv = await startKv(parts, path, { ...LAYOUTS[layout], ...NODES[layout], frontEnd: "node" });
  await eventually("the cache has its limit", () => prepareWith(kv, [cacheCommand(minutes)]));
  const { client } = parts.use(openObserver(kv.cluster.masterAddresses));
  const connection = { host: "127.0.0.1", port: kv.redisPort };
  const program = parts.use(new Program(Deno.execPath(), denoArgsOf("soak.mjs", { connection, ...LOAD })));
  const servers = [...kv.cluster.masters, ...kv.cluster.nodes];
  const cpuMs = () =>
    usedUs([program, ...servers.map(({ process }) => process)]).reduce((a, b) => a + b) / 1000;
  const ring = () => eventually("a master replies", () => client.ring());
  const firstRing = await ring();
  const startCpuMs = cpuMs();
  const startMs = performance.now();
  const elapsedMs = () => performance.now() - startMs;
  const hasEnded = ({ process }: Server) => process.hasEnded;
  const samples: Record<string, number>[] = [];
  while (elapsedMs() < minutes * 60_000 && !stop.aborted && !servers.some(hasEnded)) {
    const log = (text: string) => console.error(`${Math.round(elapsedMs() / 1000)} s, ${layout}: ${text}`);
    try {
      const isFull = samples.length % SAMPLES_PER_LINE === 0;
      const sample = await within(LOAD.drainMs, sampleOf(kv, isFull ? servers : []));
      samples.push(sample);
      if (isFull) {
        log(Object.entries(sample).map(([name, mib]) => `${name} ${rounded(mib)}`).join(", "));
      }
    } catch (error) {
      log(`no sample: ${messageOf(error)}`);
    }
    await pause(SAMPLE_MS);
  }
  yield { what: "minutes; samples", measured: `${rounded(elapsedMs() / 60_000)}; ${samples.length}` };
  yield* trends(samples, minutes);
  if (minutes < TREND_MINUTES_MIN) {
    yield { what: "whether these level off", measured: `not judged below ${TREND_MINUTES_MIN} minutes` };
  }
  const dead = servers.find(hasEnded);
  if (dead !== undefined) throw new Error(`${dead.name} has ended: ${dead.process.err.slice(-2000)}`);
  yield* audited(await within(2 * LOAD.drainMs, program.ask<Audit>({})));
  yield changes(firstRing, await ring());
  yield counted("keys evicted; expired", "some", ...await infoOf(kv, "evicted_keys", "expired_keys"));
  yield { what: "cores used by kv and the client", measured: rounded((cpuMs() - startCpuMs) / elapsedMs()) };
}

function cacheCommand(minutes: number): string[] {
  const mib = Math.min(CACHE_MIB.max, Math.max(CACHE_MIB.min, Math.floor(CACHE_MIB.perMinute * minutes)));
  return ["CONFIG", "SET", "maxmemory", `${mib}mb`, "maxmemory-policy", "volatile-lru"];
}

async function infoOf(kv: KvServers, ...fields: string[]): Promise<number[]> {
  const [info] = await prepareWith(kv, [["INFO", "memory", "stats"]]);
  return fields.map((field) => Number(new RegExp(`^${field}:(\\d+)`, "m").exec(info!)![1]));
}

/** The size of the cluster's data, and the memory of the given servers, in MiB. */
async function sampleOf(kv: KvServers, servers: readonly Server[]): Promise<Record<string, number>> {
  const sample: Record<string, number> = {};
  for (const { name, process } of servers) {
    const { heapMiB, residentMiB } = await liveMemoryOf(process);
    sample[`live heap of ${name}`] = heapMiB;
    sample[`memory of ${name}`] = residentMiB;
  }
  for (const { name, directory } of kv.cluster.nodes) {
    sample[`disk of ${name}`] = bytesBelow(directory!) / MIB;
  }
  sample.used_memory = (await infoOf(kv, "used_memory"))[0]! / MIB;
  return sample;
}

function trends(samples: readonly Record<string, number>[], minutes: number): Finding[] {
  if (samples.length === 0) throw new Error("no sample succeeded");
  return Object.keys(samples[0]!).map((name) => {
    const { means, peaks, isLevel } = trendOf(samples.flatMap((sample) => sample[name] ?? []));
    const measured = `${means.map((mean, i) => `${rounded(mean)} (${rounded(peaks[i]!)})`).join("; ")} MiB`;
    return {
      what: `${name}, mean (peak) of each third`,
      measured,
      ...minutes >= TREND_MINUTES_MIN && { goal: { text: "levels off", isMet: isLevel } },
    };
  });
}

function changes(first: Ring, last: Ring): Finding {
  const most = (field: "epoch" | "isrSeq") =>
    Math.max(...last.slots.map((slot, i) => slot[field] - first.slots[i]![field]));
  return {
    what: "most changes of a slot's owner; of its in-sync set",
    measured: `${most("epoch")}; ${most("isrSeq")}`,
  };
}

function counted(what: string, text: "none" | "some", ...counts: number[]): Finding {
  const isMet = counts.every((count) => text === "none" ? count === 0 : count > 0);
  return { what, measured: counts.join("; "), goal: { text, isMet } };
}

function audited(audit: Audit): Finding[] {
  const errors = Object.entries(audit.errors).map(([kind, times]) => `${times} x ${kind}`);
  return [
    counted("jobs; cache calls; values read", "some", audit.jobs, audit.calls, audit.hits),
    counted("jobs lost; doubled; left in the queue", "none", audit.lost, audit.doubled, audit.left),
    counted("wrong values", "none", audit.wrongValues),
    counted("searches; reports", "some", audit.searches, audit.reports),
    counted("wrong results of searches", "none", audit.wrongResults),
    { what: "jobs that BullMQ found stalled", measured: `${audit.stalledJobs}` },
    { what: `calls that waited over ${LOAD.stallMs} ms`, measured: `${audit.stalls}` },
    ...Object.entries(audit.longestMs).map(([kind, ms]) => ({
      what: `longest wait for ${kind}`,
      measured: `${rounded(ms)} ms`,
      goal: { text: `${WAIT_MS_MAX} ms at most`, isMet: ms <= WAIT_MS_MAX },
    })),
    {
      what: "errors",
      measured: errors.join("; ") || "0",
      goal: { text: "none", isMet: errors.length === 0 },
    },
  ];
}
