/** Moments in words. */

import type { Moment } from "../format/log.ts";

/** `2026-03-01T14:02:07Z`, rounded down. */
export function describeTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+Z$/, "Z");
}

/** `cut 812 (2026-03-01T14:02:07Z, 1200 keys)` */
export function describeMoment({ cut, atMs, keys }: Moment): string {
  return `cut ${cut} (${describeTime(atMs)}, ${keys} ${keys === 1 ? "key" : "keys"})`;
}
