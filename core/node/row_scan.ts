/** The unordered listing of a watch: all rows of some spaces of a slot, over many turns and owners. */

import type { Engine } from "../storage/engine.ts";
import { SCAN_END } from "../storage/entries/key_index.ts";

const STEP_ROWS = 32;

/** Yields each row that exists throughout. After a resume, it may yield some again. */
export class RowScan {
  /** The keys between `cursor` and `#next` that are still to be yielded. */
  #keys: string[] = [];
  #next: number;

  /** @param cursor where to resume, at any replica: the index of a space, times SCAN_END, plus a scan position */
  constructor(
    private readonly engine: Pick<Engine, "scanRows">,
    private readonly slot: number,
    private readonly spaces: readonly number[],
    public cursor: number = 0,
  ) {
    this.#next = cursor;
  }

  /** The space of the last key. Undefined: the scan is complete. */
  get space(): number | undefined {
    return this.spaces[Math.floor(this.cursor / SCAN_END)];
  }

  /** One step of bounded work, which may find no key. */
  step(): string | undefined {
    if (this.#keys.length > 0) return this.#keys.pop();
    this.cursor = this.#next;
    const [{ space }, position] = [this, this.cursor % SCAN_END];
    if (space === undefined) return undefined;
    const { rows, next } = this.engine.scanRows(this.slot, space, position, STEP_ROWS);
    this.#keys = rows.map(({ key }) => key);
    this.#next += (next || SCAN_END) - position;
    return this.#keys.pop();
  }
}
