/**
 * Runs every command with a large input, alone and in a script, on a standalone `kv server` and on Redis. Prints the
 * CPU time of each, and the longest wait of another client's `PING`. The table begins with the cases that are
 * furthest over a limit.
 */

import { REDIS_COMMANDS } from "../../core/keyspace/redis/table.ts";
import { messageOf } from "../../core/platform/errors.ts";
import { integer, subset, text } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { type Case, CASES } from "./cliffs/cases.ts";
import { type Cost, Subject, type Way, WAYS } from "./cliffs/subject.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { interruption } from "./signals.ts";
import { pairOf } from "./sweep/standalone_server.ts";

/** A case is a cliff if it takes this many times Redis' CPU time, or delays a `PING` for this long. */
const RATIO_MAX = 10;
const WAIT_MS_MAX = 100;
/** Shorter times are mostly noise, so a ratio takes them as this long. */
const CPU_MS_MIN = 5;

interface Line {
  readonly cells: string[];
  /** Above 1 for a cliff. */
  readonly excess: number;
}

/** @param other undefined if the other server lacks the command */
function lineOf(title: string, way: Way, own: Cost, other: Cost | undefined): Line {
  const ratio = other && Math.max(own.cpuMs, CPU_MS_MIN) / Math.max(other.cpuMs, CPU_MS_MIN);
  const figures = [own.cpuMs, other?.cpuMs, ratio, own.wait.ms, own.wait.loopMs, other?.wait.loopMs];
  return {
    cells: [title, way, ...figures.map((figure) => figure === undefined ? "-" : rounded(figure))],
    excess: Math.max((ratio ?? 0) / RATIO_MAX, own.wait.loopMs / WAIT_MS_MAX),
  };
}

/** The round with the least CPU time. The first one also pays for compiling the command's code. */
async function bestOf(rounds: number, subject: Subject, each: Case, way: Way): Promise<Cost> {
  let best = await subject.run(each, way);
  for (let round = 1; round < rounds; round++) {
    const cost = await subject.run(each, way);
    if (cost.cpuMs < best.cpuMs) best = cost;
  }
  return best;
}

function commandsWithoutCase(): string[] {
  const covered = new Set(CASES.map(({ words }) => words[0]!.toLowerCase()));
  return [...REDIS_COMMANDS.values()].filter(({ name, isScripted }) => !isScripted && !covered.has(name))
    .map(({ name }) => name.toUpperCase());
}

const { size, only, ways, rounds, against } = setUp({
  size: integer("the keys, members or arguments of a case", 100_000, { min: 100, max: 1_000_000 }),
  only: text("the cases whose titles match", "REGEX"),
  ways: subset("how the commands are sent", WAYS),
  rounds: integer("runs of each case, of which the cheapest counts", 2),
  against: text("another version of kv, in the place of Redis", "PROGRAM"),
});
const stores = pairOf(against);

async function measure(own: Subject, other: Subject): Promise<Line[]> {
  const lines = [lineOf("the process's first script", "script", await own.start(), await other.start())];
  for (const each of CASES.filter(({ title }) => new RegExp(only ?? "").test(title))) {
    for (const way of ways) {
      try {
        const cost = await bestOf(rounds, own, each, way);
        // The Redis of the tests has no modules.
        const isCompared = stores[1].isKv || !each.title.startsWith("JSON.");
        lines.push(
          lineOf(each.title, way, cost, isCompared ? await bestOf(rounds, other, each, way) : undefined),
        );
        console.error(lines.at(-1)!.cells.join(" | "));
      } catch (error) {
        console.error(`${each.title} | ${way} | has failed: ${messageOf(error)}`);
        Deno.exitCode = 1;
      }
    }
  }
  return lines.sort((a, b) => b.excess - a.excess);
}

await using own = new Subject(stores[0], size);
await using other = new Subject(stores[1], size);
const lines = await Promise.race([measure(own, other), interruption()]);
const times = stores.map(({ title }) => `${title}, CPU ms`);
const waits = ["PING, ms", ...stores.map(({ title }) => `PING at ${title}, CPU ms`)];
console.log(markdownTable(["case", "way", ...times, "ratio", ...waits], lines.map(({ cells }) => cells), 2));
console.log(`\n${lines.filter(({ excess }) => excess > 1).length} of ${lines.length} are over a limit.`);
console.log(`Commands without a case: ${commandsWithoutCase().join(", ")}.`);
console.log(`All on one machine: ${hardware()}.`);
