/** What one part of an index, such as a slot, does for a task. */

import {
  ChunkedList,
  execute,
  type Fuel,
  type IndexSnapshot,
  type IndexStatistics,
  loadRow,
  type Plan,
  type Source,
  termStatistics,
} from "../../search/engine.ts";
import type { KeyFilter } from "../../context.ts";
import type { Steps } from "../../steps.ts";
import type { KeyedRow, LoadTask, QueryTask, Results } from "./messages.ts";
import type { IndexParts } from "./rounds.ts";

/** One part of an index at one moment. */
export interface IndexPart {
  readonly index: IndexSnapshot;
  readonly source: Source;
  /** The LSN of the slot's log at that moment. A unit needs none, since no document changes while it searches. */
  readonly lsn?: number;
}

/** Counts the terms of a query in one part, or executes it there. */
export function perform(
  fuel: Fuel,
  { index, source, lsn = 0 }: IndexPart,
  plan: Plan,
  task: Exclude<QueryTask, LoadTask>,
): Steps<Results["terms" | "execute"]> {
  if (task.phase === "terms") return termStatistics(fuel, index, plan);
  const { statistics, loading } = task;
  return execute(fuel, index, plan, source, statistics, loading && { loading, lsn });
}

/** Reads what the reply shows of these keys' documents. A key that the source lacks or does not admit is left out. */
export function* loadRows(
  fuel: Fuel,
  source: Source,
  { definition, output }: Plan,
  keys: Iterable<string>,
): Steps<Results["load"]> {
  const rows = new ChunkedList<KeyedRow>(fuel);
  if ("stages" in output || "tagField" in output) return { rows };
  for (const key of keys) {
    const row = source.admits?.(key) === false
      ? undefined
      : yield* loadRow(fuel, definition, output, source, key);
    if (row !== undefined) rows.push({ key, row });
    yield;
  }
  return { rows };
}

/** Lets a query ask parts that are in this process. The source of the last one must give the documents of all. */
export function atHand(fuel: Fuel, parts: readonly IndexPart[], plan: Plan): IndexParts {
  const ask = (task: QueryTask) => askAll(fuel, parts, plan, task);
  return { count: parts.length, ask: ask as IndexParts["ask"] };
}

function* askAll(
  fuel: Fuel,
  parts: readonly IndexPart[],
  plan: Plan,
  task: QueryTask,
): Steps<Results[QueryTask["phase"]][]> {
  if (task.phase === "load") {
    return [yield* loadRows(fuel, parts.at(-1)!.source, plan, task.keys.map(([key]) => key))];
  }
  const results = [];
  for (const part of parts) results.push(yield* perform(fuel, part, plan, task));
  return results;
}

/**
 * Returns the figures of FT.INFO. A user who may read only some keys learns nothing about the others: it gets the number
 * of its own documents, their share of the memory, and the latest failure if that is of its own key.
 */
export function* statisticsFor(
  fuel: Fuel,
  index: IndexSnapshot,
  mayRead: KeyFilter | undefined,
): Steps<IndexStatistics> {
  const all = index.statistics();
  if (mayRead === undefined) return all;
  let documents = 0;
  for (const key of index.keys()) {
    if (mayRead(key)) documents++;
    fuel.spend(1 / 2);
    yield;
  }
  const share = documents / Math.max(1, all.documents);
  const hasFailed = all.lastErrorKey !== undefined && mayRead(all.lastErrorKey);
  return {
    ...all,
    documents,
    failures: Number(hasFailed),
    lastError: hasFailed ? all.lastError : undefined,
    lastErrorKey: hasFailed ? all.lastErrorKey : undefined,
    terms: 0,
    bytes: Math.round(share * all.bytes),
    vectorBytes: Math.round(share * all.vectorBytes),
  };
}
