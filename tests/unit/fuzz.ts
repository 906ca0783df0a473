/**
 * Runs seeded fuzz tests. By default a test runs a fixed number of cases, so it is quick and repeatable.
 *
 *   KV_FUZZ_SECONDS=60   run each fuzz test for 60 s, with new seeds
 *   KV_FUZZ_SEED=TEXT    run only the case that a failure has named
 */

import { SeededRandom } from "../sim/world/random.ts";

/** The size of a test that is too slow for the default tier: `long` if KV_FUZZ_SECONDS is set, as in the long tier. */
export function byTier<T>(sizes: { readonly default: T; readonly long: T }): T {
  return Deno.env.get("KV_FUZZ_SECONDS") ? sizes.long : sizes.default;
}

/** Calls `check` once per case, each time with another seed. Choose `cases` so that they take about a second. */
export async function fuzz(cases: number, check: (random: SeededRandom) => unknown): Promise<void> {
  for (const seed of seeds(cases)) {
    try {
      await check(new SeededRandom(seed));
    } catch (cause) {
      throw new Error(`a fuzz case failed; repeat it with KV_FUZZ_SEED=${seed}`, { cause });
    }
  }
}

function* seeds(cases: number): Generator<string> {
  const seed = Deno.env.get("KV_FUZZ_SEED");
  const seconds = Deno.env.get("KV_FUZZ_SECONDS");
  if (seed) return yield seed;
  if (!seconds) {
    for (let i = 0; i < cases; i++) yield `${i}`;
    return;
  }
  if (!(Number(seconds) > 0)) throw new Error(`KV_FUZZ_SECONDS must be a positive number, not "${seconds}"`);
  const run = Date.now().toString(36);
  const untilMs = performance.now() + 1000 * Number(seconds);
  for (let i = 0; performance.now() < untilMs; i++) yield `${run}-${i}`;
}
