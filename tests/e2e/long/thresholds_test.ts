/**
 * Each family of commands just below, at and above each threshold, with small and with large elements. Every command
 * must end, with Redis' result. The seed chooses the family's command, the size of the elements, and the cluster.
 *
 *   KV_THRESHOLDS=RECORD_ROWS_MAX,fuel   only these thresholds, or those of these quantities
 *   KV_THRESHOLD_FAMILIES=lists,sets     only these families
 *   KV_THRESHOLD_MIB=0-1                 only the inputs in this range of sizes
 *   KV_THRESHOLD_SEED=7                  the seed that a failure has named
 */

import { assert } from "@std/assert";
import {
  type ClusterKind,
  type Comparison,
  startComparison,
} from "../../differential/thresholds/comparison.ts";
import { elementsOf, FAMILIES, type Input, type TrialOf } from "../../differential/thresholds/families.ts";
import { type Quantity, type Scope, THRESHOLDS } from "../../differential/thresholds/list.ts";
import { inputsOfElementBytes, type Scale, Sizes, weightOf } from "../../differential/thresholds/sizes.ts";
import { needs } from "../../runner/tools.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const SEED = Deno.env.get("KV_THRESHOLD_SEED") ?? "0";
const MIB = 2 ** 20;
const [MIB_MIN = 0, MIB_MAX = Infinity] = Deno.env.get("KV_THRESHOLD_MIB")?.split("-").map(Number) ?? [];
/** The sizes of elements. A trial takes one with which it can reach the threshold. */
const ELEMENT_BYTES = { small: [16, 128, 700], large: [3000, 20_000, 200_000] };
/** Of the sizes that reach a threshold, those are drawn whose input is light, or not much heavier than the lightest. */
const DRAWN = { lightBytes: MIB / 2, factor: 1.5 };
const CLUSTERS: Record<Scope, readonly ClusterKind[]> = {
  anywhere: ["a single slot", "13 slots", "a follower of Redis"],
  oneSlot: ["a single slot"],
  manySlots: ["13 slots"],
  twoNodes: ["two nodes"],
  twoReplicas: ["two replicas"],
  snapshot: ["replicas that have got snapshots"],
  redisSnapshot: ["a follower that takes Redis' snapshot"],
  search: ["a single slot", "13 slots", "two nodes"],
  messages: ["a single slot", "13 slots", "two nodes"],
  scripts: ["a single slot", "13 slots"],
  lowered: ["a single slot with lower thresholds"],
};
/** The scopes that concern only some families. All others concern those that store data. A snapshot knows only rows. */
const ONLY_FAMILIES: Partial<Record<Scope, readonly string[]>> = {
  snapshot: ["keys", "lists"],
  search: ["search"],
  messages: ["messages"],
  scripts: ["scripts"],
};

/** One value of a quantity, with the names of the constants that have it. */
interface Threshold {
  readonly scope: Scope;
  readonly quantity: Quantity;
  readonly value: number;
  readonly names: readonly string[];
}

/** Returns the names that the variable selects, or all. A name that it misspells is an error. */
function chosen(variable: string, all: readonly string[]): readonly string[] {
  const names = Deno.env.get(variable)?.split(",") ?? all;
  for (const name of names) {
    assert(all.includes(name), `${variable} has ${name}, and not one of ${all.join()}`);
  }
  return names;
}

function chosenThresholds(): Threshold[] {
  const all = Object.entries(THRESHOLDS).flatMap(([scope, quantities]) =>
    Object.entries(quantities).flatMap(([quantity, values]) =>
      [...Map.groupBy(Object.keys(values), (name) => values[name]!)].map(([value, names]) => (
        { scope: scope as Scope, quantity: quantity as Quantity, value, names }
      ))
    )
  );
  const wordsOf = ({ quantity, names }: Threshold) => [quantity, ...names];
  const words = chosen("KV_THRESHOLDS", [...new Set(all.flatMap(wordsOf))]);
  return all.filter((threshold) => wordsOf(threshold).some((word) => words.includes(word)));
}

/** Whether the threshold is tried with this family. */
function concerns({ scope }: Threshold, family: string): boolean {
  const only = ONLY_FAMILIES[scope];
  return only === undefined ? family !== "search" && family !== "messages" : only.includes(family);
}

/** Draws a command of the family that can reach the threshold, and its inputs. Returns undefined if none can. */
async function draw(
  random: SeededRandom,
  sizes: Sizes,
  family: Readonly<Record<string, TrialOf>>,
  scale: Scale,
  { quantity, value }: Threshold,
): Promise<{ command: string; inputs: Input[] } | undefined> {
  const commands = Object.keys(family);
  if (quantity === "elementBytes") {
    return { command: random.pick(commands), inputs: inputsOfElementBytes(value, scale) };
  }
  while (commands.length > 0) {
    const command = commands.splice(random.below(commands.length), 1)[0]!;
    const choices: Input[][] = [];
    for (const bytes of ELEMENT_BYTES[scale]) {
      const inputs = await sizes.inputsAround(family[command]!, bytes, quantity, value);
      if (inputs !== undefined) choices.push(inputs);
    }
    if (choices.length === 0) continue;
    const weightMax = Math.max(DRAWN.lightBytes, DRAWN.factor * Math.min(...choices.map(weightAt)));
    return { command, inputs: random.pick(choices.filter((inputs) => weightAt(inputs) <= weightMax)) };
  }
  return undefined;
}

/** Returns the weight of the input that lies at the threshold. */
function weightAt(inputs: readonly Input[]): number {
  return weightOf(inputs[1]!);
}

const families = chosen("KV_THRESHOLD_FAMILIES", Object.keys(FAMILIES));

Deno.test(
  `thresholds: ${families.join(", ")}, with KV_THRESHOLD_SEED=${SEED}`,
  needs("redis-8"),
  async (test) => {
    await using stack = new AsyncDisposableStack();
    const sizes = await Sizes.start();
    const comparisons = new Map<ClusterKind, Comparison>();
    for (const name of families) {
      const family = FAMILIES[name]!;
      for (const threshold of chosenThresholds().filter((each) => concerns(each, name))) {
        for (const scale of ["small", "large"] as const) {
          const title = threshold.names.join(", ");
          const random = new SeededRandom(`${SEED} ${name} ${title} ${scale}`);
          const drawn = await draw(random, sizes, family, scale, threshold);
          if (drawn === undefined) continue;
          const mib = weightAt(drawn.inputs) / MIB;
          if (mib <= MIB_MIN || mib > MIB_MAX) continue;
          const trialOf = family[drawn.command]!;
          const writes = await sizes.writes(trialOf);
          const cluster = random.pick(
            CLUSTERS[threshold.scope].filter((each) => writes || each !== "a follower of Redis"),
          );
          if (!comparisons.has(cluster)) comparisons.set(cluster, await startComparison(stack, cluster));
          for (const input of drawn.inputs) {
            const what = `${name}.${drawn.command} of ${input.count} elements of ${input.elementBytes} bytes`;
            await test.step(`${title}: ${what}, in ${cluster}`, () =>
              comparisons.get(cluster)!(trialOf(elementsOf(input))));
          }
        }
      }
    }
  },
);
