/** Groups of keys with a common prefix, such as the keys of one job queue. They are delegated and routed together. */

import type { RowName } from "./rows.ts";

/** Set in the space of a group's name, which is otherwise the {@link RowName} of its prefix. */
export const GROUP_BIT = 0x80;

/** The group of a key: its prefix through the second `:`, or the first `}` after a `{`, whichever comes first. */
export function groupOf(key: RowName): string | undefined {
  const colon = key.indexOf(":", 1), brace = key.indexOf("{", 1);
  const afterColon = colon < 0 ? 0 : key.indexOf(":", colon + 1) + 1;
  const afterBrace = brace < 0 ? 0 : key.indexOf("}", brace + 1) + 1;
  const end = Math.min(afterColon || Infinity, afterBrace || Infinity);
  return end === Infinity
    ? undefined
    : String.fromCharCode(key.charCodeAt(0) | GROUP_BIT) + key.slice(1, end);
}
