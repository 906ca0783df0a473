/** A snapshot in a spool as the data of a restore. It works in short steps, so it may share a thread with a node. */

import type { Pacer } from "../../platform/pacer.ts";
import { type Header, slotOrder } from "./format.ts";
import { LeftOut } from "./left_out.ts";
import type { SavedKey, Summary } from "./reader.ts";
import type { SavedData } from "./saved_data.ts";
import { storedOf } from "./saved_keys.ts";
import type { SlotRows, SnapshotBuffer } from "./spool.ts";
import { isWhole, readStored } from "../collections/stored.ts";
import { sizeOf, sizesOf } from "../entry.ts";
import { isIn, type Scope } from "../listing.ts";
import type { SavedRow } from "../../client/api.ts";
import { rowName, Space } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";

const GROUP_KEYS_MAX = 1024;
const GROUP_BYTES_MAX = 1 << 20;

export class SpooledData implements SavedData {
  readonly noun = "archive";
  /** The row names of the collections that {@link check} has found damaged. */
  readonly #damaged = new Set<string>();

  constructor(
    private readonly spool: SnapshotBuffer,
    private readonly facts: Header & Pick<Summary, "versions" | "versionsAtMs">,
    private readonly pacer: Pacer,
  ) {}

  async check(scope: Scope, progress: (keys: number) => void): Promise<Summary> {
    const { pacer, facts } = this;
    const leftOut = new LeftOut();
    const totals = { keys: 0, highestDatabase: 0, longestKeyBytes: 0 };
    for (const slot of slotOrder(facts.slots)) {
      const rows = await pacer.run(this.spool.rowsOf(slot));
      for (const row of rows.keys()) {
        if (pacer.isDue) {
          progress(totals.keys);
          await pacer.pause();
        }
        if (!isIn(scope, row)) continue;
        if (row.space === Space.System) continue;
        if (row.type !== undefined && !await pacer.run(isWhole(storedOf(row, rows)))) {
          this.#damaged.add(nameOf(row));
          leftOut.add(row);
          continue;
        }
        totals.keys++;
        totals.highestDatabase = Math.max(totals.highestDatabase, row.space);
        const nameBytes = row.type === "stream" ? await this.#longestName(row, rows) : 0;
        totals.longestKeyBytes = Math.max(totals.longestKeyBytes, row.key.length, nameBytes);
      }
    }
    return { ...facts, ...totals, leftOut };
  }

  async *keys(scope: Scope): AsyncGenerator<SavedKey[]> {
    const { pacer, facts } = this;
    let group: SavedKey[] = [];
    let bytes = 0;
    const isFullWith = (saved: SavedKey) => {
      bytes += sizeOf(saved);
      return group.push(saved) >= GROUP_KEYS_MAX || bytes >= GROUP_BYTES_MAX;
    };
    const taken = () => {
      const full = group;
      group = [];
      bytes = 0;
      return full;
    };
    for (const slot of slotOrder(facts.slots)) {
      const rows = await pacer.run(this.spool.rowsOf(slot));
      for (const row of rows.keys()) {
        if (pacer.isDue) await pacer.pause();
        if (row.space !== Space.System && !isIn(scope, row)) continue;
        const { space, key, expiresMs } = row;
        if (row.type === undefined) {
          if (isFullWith(row)) yield taken();
        } else if (!this.#damaged.has(nameOf(row))) {
          for await (const { value, part } of readStored(storedOf(row, rows), facts.atMs)) {
            if (isFullWith({ space, key, value, part, expiresMs })) yield taken();
            if (pacer.isDue) await pacer.pause();
          }
        }
      }
    }
    yield group;
  }

  /** Returns the length of the longest name among a stream's groups and consumers, which come before its entries. */
  async #longestName(row: SavedRow, rows: SlotRows): Promise<number> {
    let longest = 0;
    for await (const content of readStored(storedOf(row, rows), this.facts.atMs)) {
      longest = Math.max(longest, sizesOf({ key: row.key, ...content }).nameBytes ?? 0);
      if (content.part?.items.at(-1)?.section === "entries") break;
    }
    return longest;
  }
}

function nameOf({ space, key }: SavedRow): string {
  return rowName(space, readBinary(key));
}
