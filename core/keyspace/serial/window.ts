/** A stream's deduplication window (the settings of XCFGSET), and its item. */

import type { Item } from "../transit/parts.ts";

/**
 * A stream's deduplication window for XADD IDMP: for how many seconds it remembers messages, and how many of each
 * producer.
 */
export interface Window {
  readonly seconds: number;
  readonly count: number;
}

export const DEFAULT_WINDOW: Window = { seconds: 100, count: 100 };
export const WINDOW_MAX: Window = { seconds: 86_400, count: 10_000 };

/**
 * Returns the item for a deduplication window. The default window gets none, so that an ordinary stream suits any
 * server.
 */
export function windowItems({ seconds, count }: Window): Item[] {
  const isDefault = seconds === DEFAULT_WINDOW.seconds && count === DEFAULT_WINDOW.count;
  return isDefault ? [] : [{ section: "window", words: [`${seconds}`, `${count}`] }];
}
