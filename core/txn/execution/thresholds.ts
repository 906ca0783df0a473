/** The sizes that follow from the setting `largeRows`. */

import type { Config } from "../../platform/config.ts";

type Setting = Pick<Config, "largeRows">;

/** The most full parts of one unit that may be uncommitted, or in flight to grantors. */
export const PARTS_IN_FLIGHT = 4;

/** Returns the size limits of one part of a large unit's effects: by default 2,048 rows or 256 KiB. */
export function partSizeOf({ largeRows }: Setting): { partRows: number; partBytes: number } {
  const partRows = Math.max(1, largeRows >> 3);
  return { partRows, partBytes: Math.max(1024, 128 * partRows) };
}

/** Whether a unit is large if it has changed this many rows, or spent this much fuel. */
export function isLargeWork({ largeRows }: Setting, rows: number, fuel: number): boolean {
  return rows > largeRows || fuel > 128 * largeRows;
}

/**
 * The most rows of a finished run that is staged, and not repeated in a worker: by default 262,144, which the event
 * loop's heap holds without long pauses. With the lowest values of `largeRows`, units of a few rows still go this way,
 * and others to a worker.
 */
export function finishedRowsMax({ largeRows }: Setting): number {
  return Math.max(largeRows + 4, Math.floor(largeRows ** 2 / 1024));
}

/**
 * The most bytes of changes with which a sliced run goes on in order to be staged, and the most bytes of its reply: by
 * default 256 MiB.
 */
export function finishedBytesMax(setting: Setting): number {
  return 1024 * finishedRowsMax(setting);
}

/**
 * The largest long request that a node decodes on its event loop: by default 128 MiB, 1,048,576 words and 131,072 calls.
 * V8 joins the pieces of a long word in one step, which must end well within a lease, and so must a look at all calls.
 */
export function decodedSizeOf(setting: Setting): { bytesMax: number; wordsMax: number; callsMax: number } {
  const rows = finishedRowsMax(setting);
  return { bytesMax: 512 * rows, wordsMax: 4 * rows, callsMax: rows >> 1 };
}

/** Whether a run may go on to be staged with this much, although no record holds it. */
export function isStageable(setting: Setting, rows: number, bytes: number): boolean {
  return rows <= finishedRowsMax(setting) && bytes <= finishedBytesMax(setting);
}

/** Whether a unit is large if it flushes this many keys. */
export function isLargeFlush({ largeRows }: Setting, keys: number): boolean {
  return keys > largeRows >> 2;
}

/** Whether a unit with misses is large if it needs this many names. */
export function isLargeClaim({ largeRows }: Setting, names: number): boolean {
  return names > Math.max(2, largeRows >> 2);
}
