/** What clients have pushed to one queue and taken from it, and the check of that against its final contents. */

import type { Outcome } from "./commands.ts";

/** Times are true times. */
interface Call {
  readonly callMs: number;
  /** Infinity unless it is done. */
  returnMs: number;
  outcome: Outcome;
}

export interface Push extends Call {
  readonly key: string;
  /** Ascending. */
  readonly ids: readonly number[];
}

export interface Pop extends Call {
  readonly keys: readonly string[];
  readonly blocks: boolean;
  /** Undefined if it found nothing, or has no reply. */
  id?: number | undefined;
  /** Without a reply, it may have taken an element whose push began before this time. */
  takesUntilMs: number;
}

/** The final contents of a key; see `Queue.read`. */
export interface Contents {
  readonly waiting: readonly number[];
  readonly taken: readonly number[] | undefined;
}

export class QueueHistory {
  readonly #pushes = new Map<number, Push>();
  readonly #pops: Pop[] = [];

  push(key: string, ids: readonly number[], callMs: number): Push {
    const push: Push = { key, ids, callMs, returnMs: Infinity, outcome: "unknown" };
    for (const id of ids) this.#pushes.set(id, push);
    return push;
  }

  pop(keys: readonly string[], blocks: boolean, callMs: number): Pop {
    const pop: Pop = { keys, blocks, callMs, returnMs: Infinity, outcome: "unknown", takesUntilMs: Infinity };
    this.#pops.push(pop);
    return pop;
  }

  /** @param contents by key, read after the last reply */
  violations(contents: ReadonlyMap<string, Contents>): string[] {
    const keeps = contents.values().some(({ taken }) => taken !== undefined);
    const popped = this.#pops.flatMap(({ id }) => id ?? []);
    const kept = [...contents.values()].flatMap(({ taken = [] }) => taken);
    const waiting = [...contents.values()].flatMap(({ waiting }) => waiting);
    const found = [...keeps ? kept : popped, ...waiting];
    return [
      ...new Set([...repeated(popped), ...repeated(found)].map((id) => `element ${id} came out twice`)),
      ...popped.filter((id) => keeps && !kept.includes(id)).map((id) =>
        `element ${id} was taken, but not kept`
      ),
      ...found.filter((id) => (this.#pushes.get(id)?.outcome ?? "not-done") === "not-done")
        .map((id) => `element ${id} exists, but its push was not done`),
      ...this.#lost(new Set(found), keeps).map((id) => `element ${id} was acknowledged, and is lost`),
      ...this.#overtaken(new Set(waiting), keeps),
      ...[...contents.values()].flatMap(({ taken, waiting }) =>
        keeps || this.#unanswered(true).length === 0 ? this.#disordered([...taken ?? [], ...waiting]) : []
      ),
    ];
  }

  #unanswered(onlyBlocking: boolean): Pop[] {
    return this.#pops.filter(({ outcome, blocks }) => outcome === "unknown" && (blocks || !onlyBlocking));
  }

  /** Each pop without a reply explains one missing element. */
  #lost(found: ReadonlySet<number>, keeps: boolean): number[] {
    const excuses = keeps
      ? []
      : this.#unanswered(false).map(({ takesUntilMs }) => takesUntilMs).sort((a, b) => a - b);
    return [...this.#pushes].filter(([id, { outcome, callMs }]) => {
      if (outcome !== "done" || found.has(id)) return false;
      const i = excuses.findIndex((untilMs) => untilMs >= callMs);
      if (i >= 0) excuses.splice(i, 1);
      return i < 0;
    }).map(([id]) => id);
  }

  /**
   * Elements that were in the queue all through a pop that found a later one, or nothing. Each blocking pop without a reply
   * explains one: the front end may have taken it, and pushed it back.
   */
  #overtaken(waiting: ReadonlySet<number>, keeps: boolean): string[] {
    const leftMs = new Map(this.#pops.map(({ id, callMs }) => [id, callMs]));
    const found = [...this.#pushes].flatMap(([id, { key, returnMs }]) => {
      const untilMs = leftMs.get(id) ?? (waiting.has(id) ? Infinity : -Infinity);
      const pop = this.#pops.find((pop) =>
        pop.returnMs < untilMs &&
        (pop.id === undefined ? pop.keys.includes(key) && returnMs < pop.callMs : this.#precedes(id, pop.id))
      );
      return pop === undefined
        ? []
        : [`a pop at ${pop.callMs.toFixed(3)} ms found ${pop.id ?? "nothing"}, and not ${id}`];
    });
    return found.length > (keeps ? 0 : this.#unanswered(true).length) ? found : [];
  }

  #disordered(ids: readonly number[]): string[] {
    return ids.flatMap((id, i) =>
      ids.slice(i + 1).filter((other) => this.#precedes(other, id)).map((other) =>
        `element ${id} is ahead of ${other}`
      )
    );
  }

  /** Whether the first was certainly pushed to the same key before the second. */
  #precedes(first: number, second: number): boolean {
    const a = this.#pushes.get(first);
    const b = this.#pushes.get(second);
    if (a === undefined || b === undefined || a.key !== b.key) return false;
    return a === b ? first < second : a.returnMs < b.callMs;
  }
}

function repeated(ids: readonly number[]): number[] {
  return ids.filter((id, i) => ids.indexOf(id) !== i);
}
