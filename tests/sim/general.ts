/** The reference linearizability checker. */

import {
  type Answer,
  type Condition,
  describe,
  type KeyOperation,
  type Verdict,
} from "../../core/check/history.ts";

/**
 * Checks a short history by exhaustive search. It uses only the definition of linearizability, so it can test the
 * fast checker of `core/check`. The algorithm is that of Wing and Gong ("Testing and verifying concurrent
 * objects", 1993), with Lowe's memoization of (linearized operations, state) ("Testing for linearizability",
 * 2017).
 *
 * It linearizes one operation at a time, if its result is possible in the current state. An operation may be next
 * if it was called before every other remaining operation returned. The history is linearizable if all completed
 * operations can be placed. Writes of unknown outcome never return: they may be placed anywhere after their call,
 * or not at all.
 */
export function checkGeneral(history: readonly KeyOperation[], stepsMax = 200_000): Verdict {
  const operations = history.filter((op) =>
    op.answer.kind !== "failed" && !(op.request.kind === "get" && op.answer.kind === "unknown")
  );
  const ends = operations.map((op) => op.answer.kind === "unknown" ? Infinity : op.returnAt);
  const search = new Search(operations, ends, stepsMax);
  const found = search.from(0n, { writer: undefined, version: 0, newest: 0 });
  if (found) return { kind: "linearizable" };
  if (search.steps > stepsMax) return { kind: "gave-up", reason: `${stepsMax} steps were not enough` };
  return {
    kind: "violation",
    violations: [],
    reason: `no order of these explains them:\n${operations.map(describe).join("\n")}`,
  };
}

/** The state of the key. Without a writer there is no value. */
interface State {
  readonly writer: number | undefined;
  /** Undefined until a reply reveals the version of a write of unknown outcome. */
  readonly version: number | undefined;
  /** The highest version so far; versions rise. */
  readonly newest: number;
}

class Search {
  steps = 0;
  readonly #seen = new Set<string>();

  constructor(
    readonly operations: readonly KeyOperation[],
    readonly ends: readonly number[],
    readonly stepsMax: number,
  ) {}

  from(placed: bigint, state: State): boolean {
    if (++this.steps > this.stepsMax) return false;
    const key = `${placed} ${state.writer} ${state.version} ${state.newest}`;
    if (this.#seen.has(key)) return false;
    this.#seen.add(key);
    const open = this.operations.map((_, i) => i).filter((i) => (placed & (1n << BigInt(i))) === 0n);
    const firstEnd = Math.min(...open.map((i) => this.ends[i]!));
    if (firstEnd === Infinity) return true;
    for (const i of open) {
      if (this.operations[i]!.callAt > firstEnd) continue;
      const next = this.#step(state, i);
      if (next !== undefined && this.from(placed | (1n << BigInt(i)), next)) return true;
    }
    return false;
  }

  /** The state after operation `i`; undefined if its result is impossible. */
  #step(state: State, i: number): State | undefined {
    const { request, answer } = this.operations[i]!;
    if (request.kind === "get") return this.#read(state, answer);
    if (answer.kind === "absent") return state.writer === undefined ? state : undefined;
    if (answer.kind === "condition-failed") return conditionFailed(state, request.condition, answer.version);
    const before = satisfying(state, request.condition);
    if (before === undefined) return undefined;
    const existed = before.writer !== undefined;
    const writer = request.kind === "put" ? i : undefined;
    if (answer.kind === "unknown") {
      if (request.kind === "delete" && !existed) return undefined;
      return { writer, version: undefined, newest: before.newest };
    }
    if (answer.kind !== "written" || answer.existed !== existed || answer.version <= before.newest) {
      return undefined;
    }
    return { writer, version: answer.version, newest: answer.version };
  }

  #read(state: State, answer: Answer): State | undefined {
    if (answer.kind === "absent") return state.writer === undefined ? state : undefined;
    if (answer.kind !== "value" || state.writer === undefined) return undefined;
    const { request } = this.operations[state.writer]!;
    return request.kind === "put" && request.value === answer.value ? told(state, answer.version) : undefined;
  }
}

/** The state after a reply that reveals the value's version. */
function told(state: State, version: number): State | undefined {
  if (state.writer === undefined) return undefined;
  if (state.version !== undefined) return state.version === version ? state : undefined;
  return version > state.newest ? { ...state, version, newest: version } : undefined;
}

function satisfying(state: State, condition: Condition | undefined): State | undefined {
  if (condition === undefined) return state;
  if (condition.kind === "absent") return state.writer === undefined ? state : undefined;
  return told(state, condition.version);
}

function conditionFailed(state: State, condition: Condition | undefined, present: number): State | undefined {
  if (condition === undefined || (condition.kind === "version" && condition.version === present)) {
    return undefined;
  }
  if (present > 0) return told(state, present);
  return condition.kind === "version" && state.writer === undefined ? state : undefined;
}
