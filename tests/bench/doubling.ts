/**
 * Runs each family of commands on a standalone `kv server`, with an input that doubles from step to step. Prints the CPU
 * time of each step. A threshold at which work is thrown away shows as a step that costs far more than twice the last.
 */

import { messageOf } from "../../core/platform/errors.ts";
import { elementsOf, FAMILIES, type TrialOf } from "../differential/thresholds/families.ts";
import { integer, text } from "../runner/flags.ts";
import { setUp } from "./binary.ts";
import { cpuMsUntilIdle } from "./cpu_time.ts";
import { hardware, markdownTable, rounded } from "./report.ts";
import { interruption } from "./signals.ts";
import { encode, Pipeline } from "./sweep/pipeline.ts";
import { StandaloneServer } from "./sweep/standalone_server.ts";

/** Twice the input may cost this many times as much. */
const FACTOR_MAX = 3;
/** Shorter times are mostly noise, so a factor takes them as this long. */
const CPU_MS_MIN = 25;

const flags = setUp({
  only: text("the commands whose titles match, such as lists.copy", "REGEX"),
  "element-bytes": integer("the size of each element", 500, { min: 16, max: 1 << 20 }),
  from: integer("the elements of the first step", 2000),
  steps: integer("the number of steps", 6, { min: 2, max: 20 }),
  rounds: integer("runs of each step, of which the cheapest counts", 2),
  msn: integer("the server's slots", 1),
});
const counts = Array.from({ length: flags.steps }, (_, step) => flags.from * 2 ** step);

async function cpuMsOf(server: StandaloneServer, trialOf: TrialOf, count: number): Promise<number> {
  const { before = [], commands } = trialOf(elementsOf({ count, elementBytes: flags["element-bytes"] }));
  using client = new Pipeline(server.port);
  await client.call("FLUSHALL", ...before);
  const request = encode(commands);
  return await cpuMsUntilIdle(server, async () => {
    await client.send(request);
    // A large command delivers its changes after its reply, and `DBSIZE` waits for that.
    await client.call("DBSIZE");
  });
}

/** Returns the CPU time of each step, and the greatest factor between two. */
async function measure(server: StandaloneServer, trialOf: TrialOf) {
  const times: number[] = [];
  // This run pays for compiling the command's code.
  await cpuMsOf(server, trialOf, counts[0]!);
  for (const count of counts) {
    let leastMs = Infinity;
    for (let round = 0; round < flags.rounds; round++) {
      leastMs = Math.min(leastMs, await cpuMsOf(server, trialOf, count));
    }
    times.push(leastMs);
  }
  const factors = times.slice(1).map((ms, step) => ms / Math.max(times[step]!, CPU_MS_MIN));
  return { times, factor: Math.max(...factors) };
}

async function measureAll(server: StandaloneServer): Promise<{ cells: string[]; factor: number }[]> {
  const lines = [];
  for (const [family, commands] of Object.entries(FAMILIES)) {
    for (const [command, trialOf] of Object.entries(commands)) {
      const title = `${family}.${command}`;
      if (!new RegExp(flags.only ?? "").test(title)) continue;
      try {
        const { times, factor } = await measure(server, trialOf);
        lines.push({ cells: [title, ...times.map(rounded), rounded(factor)], factor });
        console.error(lines.at(-1)!.cells.join(" | "));
      } catch (error) {
        console.error(`${title} | has failed: ${messageOf(error)}`);
        Deno.exitCode = 1;
      }
    }
  }
  return lines.sort((a, b) => b.factor - a.factor);
}

await using server = new StandaloneServer({ title: "kv", isKv: true }, ["--msn", `${flags.msn}`]);
await server.start();
const lines = await Promise.race([measureAll(server), interruption()]);
const head = ["CPU ms for so many elements", ...counts.map(String), "greatest factor"];
console.log(markdownTable(head, lines.map(({ cells }) => cells), 1));
const steep = lines.filter(({ factor }) => factor > FACTOR_MAX);
console.log(`\n${steep.length} of ${lines.length} have a factor above ${FACTOR_MAX}.`);
console.log(`All on one machine: ${hardware()}.`);
