/**
 * Whole applications on a standalone `kv server` and on Redis: a forum, a spam filter, and the bulk operations
 * of a queue.
 * Prints the manual's tables of their CPU times, cold and warm, and of the sizes from which clients time out.
 */

import { TempDirectory } from "../e2e/harness/process.ts";
import { readFlags } from "../runner/driver.ts";
import { positive, text, UsageError } from "../runner/flags.ts";
import { AGAINST, AGAINST_NOTE, storesOf } from "./against.ts";
import { forum } from "./applications/forum.ts";
import { measure, prime, type Result } from "./applications/measure.ts";
import { queue } from "./applications/queue.ts";
import { spamFilter } from "./applications/spam_filter.ts";
import { comparisonTable, costTable, timeoutTable } from "./applications/tables.ts";
import { hardware } from "./report.ts";
import { interruption } from "./signals.ts";
import type { Store } from "./sweep/standalone_server.ts";

const { only, scale, against } = readFlags({
  only: text("the rows whose titles match, such as forum or search", "REGEX"),
  scale: positive("multiplies the sizes of the queue's backlogs", 1),
  against: AGAINST,
}, AGAINST_NOTE);

async function resultsOf(stores: readonly Store[]): Promise<Result[]> {
  const results: Result[] = [];
  for (const kv of stores.filter(({ isKv }) => isKv)) await prime(kv, redis);
  for (const application of [forum(), spamFilter(), queue(scale)]) {
    for await (const result of measure(application, stores, redis, new RegExp(only ?? ""), running)) {
      console.error(`${Math.round(performance.now() / 1000)} s: ${result.title}`);
      results.push(result);
    }
  }
  if (results.length === 0) throw new UsageError(`no row matches ${only}`);
  return results;
}

await using scratch = await TempDirectory.make();
await using running = new AsyncDisposableStack();
const stores = await storesOf(against, scratch.path);
const [, redis, ...others] = stores;
const results = await Promise.race([resultsOf(stores), interruption()]);
const tables = [
  costTable(results),
  ...results.some(({ timeout }) => timeout !== undefined) ? [timeoutTable(results)] : [],
  ...others.map((other) => comparisonTable(results, stores.indexOf(other), other.title)),
];
console.log(`${tables.join("\n\n")}\n\nAll on one machine: ${hardware()}.`);
