/** Tells which keys of an index have expired, or have an expired field, although no record says so yet. */

import { Pace } from "../../pace.ts";
import { Arena } from "./arena.ts";
import { Dictionary } from "./dictionary.ts";
import { Numbers } from "./numbers.ts";
import { finished } from "../../steps.ts";

/** A key has one time, so a change never needs to pause. */
const UNPACED = new Pace({ spend() {}, spent: () => 0 });

/** The expiry times of an index's keys, in order. They lie in an arena, since every key of a large index may have one. */
export class DueKeys {
  readonly #arena = new Arena();
  readonly #keys = new Dictionary(this.#arena);
  readonly #times = new Numbers(this.#arena);

  get size(): number {
    return this.#keys.size;
  }

  get bytes(): number {
    return this.#arena.bytes;
  }

  /** Sets the time at which the key or its first field expires. Infinity means never. */
  set(key: string, atMs: number): void {
    const id = this.#keys.intern(key);
    finished(this.#times.delete(UNPACED, id));
    if (atMs === Infinity) this.#keys.delete(id);
    else finished(this.#times.add(UNPACED, id, [atMs]));
  }

  /** Returns at most `count` keys that have expired by this time, or have a field that has. */
  at(nowMs: number, count: number): string[] {
    const due: string[] = [];
    const range = { min: -Infinity, max: nowMs, excludesMin: false, excludesMax: false };
    for (const ids of this.#times.documentsIn(range)) {
      for (const id of ids) if (due.push(this.#keys.texts.get(id)) === count) return due;
    }
    return due;
  }
}
