/** The keys that a unit reads and writes, for client-side caching; and the limits that front end and owner share for it. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import { KEY_BYTES_MAX } from "../../platform/limits.ts";
import { type Budgeted, scaled } from "../../platform/memory/sizes.ts";
import { type Context, type Rows, rowsWith } from "../context.ts";
import { isDatabase } from "../../platform/spaces.ts";
import { TextSet } from "../../platform/text_map.ts";
import { keyOfName, rowName, spaceOfName } from "../rows.ts";
import type { Args } from "../protocol/args.ts";
import { keysOf } from "./command.ts";
import { commandNamed } from "./table.ts";
import type { Footprint, UnitTracking } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * The most memory that a front end's tracked keys may take, as {@link trackedBytes} counts it. More would strain V8's
 * heap.
 */
export const TRACKED_BYTES_MAX = 1 << 30;
/** The memory that the keys tracked for client-side caching may take under a memory budget of 1.5 GiB. */
const MODEST_TRACKED_BYTES = 64 << 20;
/**
 * The part of a process's memory budget that is set aside before keys tracked for client-side caching get their share,
 * which is an eighth of the rest.
 */
const SPARING_BUDGET_BYTES = 1 << 30;
/** The most memory that one user's tracked prefixes may take at a front end. */
export const PREFIX_BYTES_MAX = 1 << 20;
/**
 * The most memory for the keys that one unit reports as read, for client-side caching. The keys that it reports as
 * written have a lower limit, as they are logged with the reply.
 */
const READ_BYTES_MAX = 16 << 20;
const WRITTEN_BYTES_MAX = 1 << 20;

/** Estimates the memory that tracking a key or prefix takes. */
export function trackedBytes({ length }: string | Uint8Array): number {
  return length + 256;
}

/** Returns the most memory that a front end's tracked keys may take under this memory budget. */
export function trackedBytesMax(budgeted: Budgeted): number {
  const share = Math.floor(((budgeted?.budgetBytes ?? Infinity) - SPARING_BUDGET_BYTES) / 8);
  return Math.min(TRACKED_BYTES_MAX, Math.max(share, scaled(MODEST_TRACKED_BYTES, budgeted)));
}

/** Records the keys that one run of a unit reads and writes, including those of its scripts' calls. */
export class FootprintRecorder {
  /** The context in which the unit must run to be observed. */
  readonly context: Context;
  readonly #read = new TextSet();
  readonly #written = new TextSet();
  #readBytes = 0;
  #writtenBytes = 0;

  constructor(context: Context, { reads, writes }: UnitTracking) {
    this.context = {
      ...context,
      rows: writes ? this.#observed(context.rows) : context.rows,
      onCall: reads ? (db, args) => this.#called(db, args) : undefined,
    };
  }

  /** Returns the footprint at the end of the run, or undefined if the unit has read too many keys. */
  footprint(): Footprint | undefined {
    if (this.#readBytes > READ_BYTES_MAX) return undefined;
    const read = [...this.#read].map((name) => {
      const db = spaceOfName(name);
      const key = keyOfName(name);
      return { db, key: bytesFromBinary(key), position: this.context.rows.position(db, key, false) };
    });
    return { read, written: [...this.#written].map(bytesFromBinary) };
  }

  /** Records the keys that a call reads. As in Redis, only the declared keys of read-only commands count. */
  #called(db: number, args: Args): void {
    const command = commandNamed(args[0]);
    if (command === undefined || command.isScripted || !command.flags.includes("readonly")) return;
    for (const key of keysOf(command, args)) {
      if (key.length > KEY_BYTES_MAX || this.#read.has(rowName(db, key))) continue;
      if ((this.#readBytes += trackedBytes(key)) <= READ_BYTES_MAX) this.#read.add(rowName(db, key));
    }
  }

  #observed(rows: Rows): Rows {
    // NOLOOP must not take an expiry for the connection's own write.
    let isExpiring = false;
    const asExpiry: Rows["asExpiry"] = (space, key, work) => {
      isExpiring = true;
      try {
        rows.asExpiry(space, key, work);
      } finally {
        isExpiring = false;
      }
    };
    const write: Rows["write"] = (space, key, row) => {
      rows.write(space, key, row);
      if (isExpiring || !isDatabase(space) || this.#written.has(key)) return;
      if ((this.#writtenBytes += trackedBytes(key)) <= WRITTEN_BYTES_MAX) this.#written.add(key);
    };
    return rowsWith(rows, { write, asExpiry });
  }
}
