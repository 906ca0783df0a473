/**
 * Measures a cluster under sustained mixed load, under overload, with many clients, and during backups and
 * catch-up. Prints a Markdown table.
 *
 * `--only soak --minutes 60` runs a queue, a cache and searches on both layouts at a fixed rate. It exits with 1 unless
 * the audit is clean, no call fails or waits long, memory and disk level off, and aged data costs at most twice what a
 * fresh copy does. `--only soak --soaks aging --minutes 1` runs only that comparison.
 */

import { integer, positive, subset } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { measureBackup, WRITES_PER_SECOND } from "./steady/backup.ts";
import { BUSY, keepBusy } from "./steady/busy.ts";
import { measureConnections, measureIdle } from "./steady/connections.ts";
import { measureCopies } from "./steady/copies.ts";
import { measureMixed } from "./steady/mixed.ts";
import { measureOverload } from "./steady/overload.ts";
import { soak, SOAKS } from "./steady/soak.ts";

/** A line of the table. */
type Row = readonly [what: string, measured: string, goal: string];

const count = (value: number) => Math.round(value).toLocaleString("en-US");
const ms = (value: number) => `${value.toPrecision(3)} ms`;

async function steady(): Promise<Row[]> {
  const figures = await measureMixed(minutes, keyCount);
  const { perSecondLeast, perSecondMedian, p99MedianMs, p99HighestMs, memory, failures } = figures;
  const under = `${minutes} min of mixed load on ${count(keyCount)} keys`;
  return [
    [`${under}: operations per second, median`, count(perSecondMedian), ""],
    ["the least in a second", count(perSecondLeast), ""],
    ["seconds without operations", String(figures.silentSeconds), "0"],
    ["operations that failed", [failures.length, ...new Set(failures)].join("; "), "0"],
    ["p99 of the writes of a second, median", ms(p99MedianMs), ""],
    ["the highest", ms(p99HighestMs), ""],
    ["the highest, divided by the median", (p99HighestMs / p99MedianMs).toFixed(1), "4 at most"],
    ["the longest pause of an event loop", ms(figures.longestPauseMs), "20 ms"],
    ...memory.map(({ name, startMiB, endMiB }): Row => [
      `memory of ${name}`,
      `${count(startMiB)} MiB, in the end ${count(endMiB)} MiB`,
      "no growth",
    ]),
    ["disk, divided by live data, at most", figures.diskRatio.toFixed(2), "2, and 350 MB"],
  ];
}

const BUSY_SECONDS = 30;

async function busy(): Promise<Row[]> {
  const rows: Row[] = [];
  for (const how of Object.keys(BUSY) as (keyof typeof BUSY)[]) {
    const { ringBefore, ringAfter, slotsReplaced } = await keepBusy(how, BUSY_SECONDS);
    rows.push(
      [`${how}, for ${BUSY_SECONDS} s: slots that got another owner`, String(slotsReplaced), "0"],
      ["changes of the ring", String(ringAfter - ringBefore), "0"],
    );
  }
  return rows;
}

async function overload(): Promise<Row[]> {
  const figures = await measureOverload();
  const errors = Object.entries(figures.errors).map(([code, times]) => `${code} ${count(times)}`);
  return [
    ["puts per second, 256 in flight", count(figures.bestPerSecond), ""],
    ["one client offers ten times as many: offered", count(figures.askedPerSecond), ""],
    ["acknowledged, in per cent of the first line", count(figures.answeredPercent), "90 at least"],
    ["p99 of the acknowledged puts", ms(figures.p99Ms), ""],
    ["errors", errors.join("; "), ""],
    ["drained after", ms(figures.quietAfterMs), "2000 ms"],
    ["slowdown of a light client's puts", figures.slowdown.toFixed(1), "3 at most"],
    ["the same without pauses between its puts", figures.backToBackSlowdown.toFixed(1), "3 at most"],
  ];
}

const CLIENTS = 5000;

async function clients(): Promise<Row[]> {
  const figures = await measureConnections(CLIENTS);
  return [
    [
      `${count(CLIENTS)} clients, each with an operation per second: replies per second`,
      count(figures.answeredPerSecond),
      count(CLIENTS),
    ],
    ["operations that failed", String(figures.failed), "0"],
    ["p50 and p99", `${ms(figures.p50Ms)} and ${ms(figures.p99Ms)}`, "p99 below 50 ms"],
    [
      "CPU time per idle client and second",
      `${figures.idleClientUs.toFixed(1)} us`,
      "",
    ],
    ["an idle `kv up`, of a core", `${(100 * await measureIdle()).toFixed(1)} %`, "1 %"],
  ];
}

async function copies(): Promise<Row[]> {
  const figures = await measureCopies(keyCount);
  const { idleSeconds, loadedSeconds, writesPerSecond, p99BeforeMs, p99MeanwhileMs, failures } = figures;
  return [
    [`a new replica of ${count(keyCount)} keys is in sync, idle`, `${idleSeconds.toFixed(1)} s`, "10 s"],
    [`another one, at ${count(writesPerSecond)} writes/s`, `${loadedSeconds.toFixed(1)} s`, "30 s"],
    ["p99 of the writes before", ms(p99BeforeMs), ""],
    ["p99 meanwhile", ms(p99MeanwhileMs), "three times as much"],
    ["writes and keys that were lost", [failures.length, ...failures.slice(0, 3)].join("; "), "0"],
  ];
}

async function backup(): Promise<Row[]> {
  const commands = Object.entries(await measureBackup(keyCount));
  return commands.flatMap(([name, { seconds, p99BeforeMs, p99MeanwhileMs }]): Row[] => [
    [`\`kv ${name}\` of ${count(keyCount)} keys`, `${seconds.toFixed(1)} s`, "60 s"],
    [
      `p99 of ${count(WRITES_PER_SECOND)} other writes/s, before and meanwhile`,
      `${ms(p99BeforeMs)} and ${ms(p99MeanwhileMs)}`,
      "twice as much",
    ],
  ]);
}

async function queueAndCache(): Promise<Row[]> {
  const findings = await soak(minutes, soaks);
  if (findings.some(({ goal }) => goal?.isMet === false)) Deno.exitCode = 1;
  return findings.map((
    { what, measured, goal },
  ) => [what, measured, goal ? `${goal.text}: ${goal.isMet ? "yes" : "NO"}` : ""]);
}

const PARTS: Readonly<Record<string, () => Promise<Row[]>>> = {
  steady,
  overload,
  busy,
  clients,
  copies,
  backup,
  soak: queueAndCache,
};

const { minutes, keys: keyCount, only: wanted, soaks } = setUp({
  minutes: positive("the length of the parts steady and soak", 30),
  keys: integer("keys", 1_000_000),
  only: subset("parts", Object.keys(PARTS)),
  soaks: subset("the parts of the soak", [...SOAKS]),
});

console.log("| what | measured | goal |\n| --- | --- | --- |");
for (const name of wanted) {
  for (const row of await PARTS[name]!()) console.log(`| ${row.join(" | ")} |`);
}
