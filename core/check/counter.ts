/** The linearizability checker for keys that clients only increment and read. */

import { type KeyOperation, type Verdict, verdictOf, type Violation, type ViolationKind } from "./history.ts";

/** A reply that shows the counter's value; 0 if the key was absent. */
interface Seen {
  readonly operation: KeyOperation;
  readonly sum: number;
  readonly adds: boolean;
}

/**
 * Checks whether the history of a counter is linearizable. Each add of 1 returns a unique sum, which is its position
 * in the order. So three conditions suffice:
 *
 * 1. No two adds return the same sum, and no sum has two versions.
 * 2. An operation called after a reply sees at least that sum, and an add returns more.
 * 3. Sums that no acknowledged add returned belong to adds with an unknown outcome, and there are enough of those.
 */
export function checkCounter(history: readonly KeyOperation[]): Verdict {
  const seen = history.flatMap(seenBy);
  return verdictOf([...repeatedSums(seen), ...outOfOrder(seen), ...unexplained(seen, history)]);
}

function seenBy(operation: KeyOperation): Seen[] {
  const { answer, request } = operation;
  const adds = request.kind === "add";
  if (answer.kind === "absent") return [{ operation, sum: 0, adds }];
  return answer.kind === "value" ? [{ operation, sum: Number(answer.value), adds }] : [];
}

function violation(
  kind: ViolationKind,
  reason: string,
  culprit: KeyOperation,
  ...others: KeyOperation[]
): Violation {
  return { kind, culprit, reason, operations: [culprit, ...others].sort((a, b) => a.callAt - b.callAt) };
}

function repeatedSums(seen: readonly Seen[]): Violation[] {
  const found: Violation[] = [];
  const adds = new Map<number, Seen>();
  const first = new Map<number, Seen>();
  for (const each of seen) {
    const { operation, sum } = each;
    const add = each.adds ? adds.get(sum) : undefined;
    if (add !== undefined) {
      found.push(violation("lost", `two adds have the sum ${sum}`, add.operation, operation));
    }
    if (each.adds) adds.set(sum, each);
    const other = first.get(sum);
    if (other === undefined) first.set(sum, each);
    else if (versionOf(other) !== versionOf(each)) {
      found.push(violation("lost", `the sum ${sum} has two versions`, other.operation, operation));
    }
  }
  return found;
}

function versionOf({ operation: { answer } }: Seen): number {
  return "version" in answer ? answer.version : 0;
}

function outOfOrder(seen: readonly Seen[]): Violation[] {
  const found: Violation[] = [];
  const returns = seen.toSorted((a, b) => a.operation.returnAt - b.operation.returnAt).values();
  let next = returns.next().value;
  let highest: Seen | undefined;
  for (const each of seen.toSorted((a, b) => a.operation.callAt - b.operation.callAt)) {
    while (next !== undefined && next.operation.returnAt < each.operation.callAt) {
      if (next.sum > (highest?.sum ?? -1)) highest = next;
      next = returns.next().value;
    }
    if (highest === undefined || each.sum >= highest.sum + Number(each.adds)) continue;
    const reason = `the number was ${highest.sum} before`;
    found.push(violation(each.adds ? "lost" : "stale", reason, each.operation, highest.operation));
  }
  return found;
}

function unexplained(seen: readonly Seen[], history: readonly KeyOperation[]): Violation[] {
  const unknown = history.filter(({ request, answer }) =>
    request.kind === "add" && answer.kind === "unknown"
  );
  const sums = seen.filter(({ adds }) => adds).map(({ sum }) => sum).sort((a, b) => a - b);
  const found: Violation[] = [];
  let acknowledged = 0;
  for (const { sum, operation } of seen.toSorted((a, b) => a.sum - b.sum)) {
    while (acknowledged < sums.length && sums[acknowledged]! <= sum) acknowledged++;
    const missing = sum - acknowledged;
    // Most histories have no missing sums.
    if (missing <= 0 || missing <= unknown.filter(({ callAt }) => callAt < operation.returnAt).length) {
      continue;
    }
    found.push(violation("duplicated", `${sum} is more than was added`, operation));
  }
  return found;
}
