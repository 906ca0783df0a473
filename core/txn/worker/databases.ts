/** Whole databases as a large run sees them: the stored keys under a locked prefix, and those that it has created. */

import type { Databases, ScannedKeys } from "../../keyspace/context.ts";
import { type RowName, rowName } from "../../keyspace/rows.ts";
import type { Caller } from "../../platform/ports.ts";
import { SCAN_END } from "../../storage/entries/key_index.ts";
import { isScanned, mayRead, positionOf, refusalOfAll } from "../execution/key_checks.ts";
import type { StoredRows } from "./stored_rows.ts";

/** One round trip looks at so many keys, in all slots together. */
const PAGE_KEYS = 4096;
const BUCKET_POSITIONS = SCAN_END / 1024;

export class LargeDatabases implements Databases {
  /** By slot and range of scan positions: the keys that the run has written, and that are not stored. */
  readonly #created: RowName[][][] = [];
  /** By database: the stored keys, once they are counted, and by how many the run has changed that. */
  readonly #counts: number[] = [];
  readonly #changes: number[] = [];

  constructor(
    readonly slots: number,
    private readonly stored: StoredRows,
    private readonly caller: Caller,
    private readonly spend: (fuel: number) => void,
  ) {}

  created(slot: number, name: RowName): void {
    ((this.#created[slot] ??= [])[Math.floor(positionOf(name.slice(1)) / BUCKET_POSITIONS)] ??= []).push(
      name,
    );
  }

  changeCount(db: number, by: number): void {
    this.#changes[db] = (this.#changes[db] ?? 0) + by;
  }

  refusalOfAll(kind: "read" | "write"): string | undefined {
    return refusalOfAll(this.caller, kind);
  }

  count(db: number): number {
    this.#counts[db] ??= this.stored.scan(rowName(db, ""), this.#starts(), 0).reduce(
      (sum, { keyCount }) => sum + keyCount,
      0,
    );
    return this.#counts[db] + (this.#changes[db] ?? 0);
  }

  scan(db: number, prefix: string, slot: number, from: number, count: number): ScannedKeys {
    return this.#step(rowName(db, prefix), [{ slot, from }], Math.min(count, PAGE_KEYS))[0]!;
  }

  keys(db: number, prefix: string): string[] {
    const pages: ScannedKeys[] = [];
    for (let cursors = this.#starts(); cursors.length > 0;) {
      const steps = this.#step(rowName(db, prefix), cursors, Math.ceil(PAGE_KEYS / cursors.length));
      pages.push(...steps);
      cursors = cursors.map(({ slot }, i) => ({ slot, from: steps[i]!.next })).filter(({ from }) => from > 0);
    }
    return pages.flatMap(({ keys }) => keys);
  }

  #starts(): { slot: number; from: number }[] {
    return Array.from({ length: this.slots }, (_, slot) => ({ slot, from: 0 }));
  }

  #step(prefix: RowName, cursors: readonly { slot: number; from: number }[], count: number): ScannedKeys[] {
    return this.stored.scan(prefix, cursors, count).map(({ rows, next, visited }, i) => {
      const { slot, from } = cursors[i]!;
      const end = Math.ceil((next || SCAN_END) / BUCKET_POSITIONS);
      const near = this.#created[slot]?.slice(Math.floor(from / BUCKET_POSITIONS), end).flat() ?? [];
      const created = near.filter((name) => name.startsWith(prefix) && isScanned(name.slice(1), from, next));
      this.spend((visited + near.length) / 8);
      const keys = rows.map(({ name }) => name).concat(created).map((name) => name.slice(1));
      return {
        keys: keys.filter((key) => mayRead(this.caller, key)),
        next,
        visited: visited + created.length,
      };
    });
  }
}
