/** The tables of `bench applications`. In each result, the first cost is that of this kv, and the second that of Redis. */

import { markdownTable, ratio, rounded } from "../report.ts";
import { counted } from "./application.ts";
import type { Result } from "./measure.ts";

function cell(value: number | undefined): string {
  return value === undefined ? "" : rounded(value);
}

/** The manual's table of CPU times. Redis has one figure, since it needs no warm-up. */
export function costTable(results: readonly Result[]): string {
  const rows = results.map(({ title, costs: [kv, redis] }) => {
    const redisMs = redis!.warmMs ?? redis!.coldMs;
    const ratios = [kv!.coldMs, kv!.warmMs].map((ms) => ratio(ms, redisMs));
    return [title, ...[kv!.coldMs, kv!.warmMs, redisMs].map(cell), ...ratios];
  });
  return markdownTable(
    ["CPU time in ms", "kv, cold", "kv, warm", "Redis", "cold ÷ Redis", "warm ÷ Redis"],
    rows,
  );
}

/** The manual's table of timeouts. It scales each task's size until its longest wait would reach the timeout. */
export function timeoutTable(results: readonly Result[]): string {
  const rows = results.flatMap(({ title, timeout, costs: [kv, redis] }) => {
    if (timeout === undefined) return [];
    const { client, seconds, size, unit } = timeout;
    const passedFrom = Math.ceil(Number((size * 1000 * seconds / kv!.waitMs).toPrecision(2)));
    const waits = [kv!.waitMs, redis!.waitMs].map((ms) => (ms / 1000).toFixed(2));
    return [[title, `${seconds} s in ${client}`, `${counted(passedFrom)} ${unit}`, ...waits]];
  });
  return markdownTable(
    ["task", "default timeout", "kv passes it from about", "kv's wait, s", "Redis' wait, s"],
    rows,
    3,
  );
}

/** Compares this kv with another store, whose costs have this index. */
export function comparisonTable(results: readonly Result[], index: number, title: string): string {
  const rows = results.map(({ title, costs }) => {
    const ours = costs[0]!;
    const { coldMs, warmMs } = costs[index]!;
    return [title, cell(coldMs), cell(warmMs), ratio(ours.coldMs, coldMs), ratio(ours.warmMs, warmMs)];
  });
  return markdownTable([
    `CPU time of ${title} in ms`,
    "cold",
    "warm",
    "ours / this, cold",
    "ours / this, warm",
  ], rows);
}
