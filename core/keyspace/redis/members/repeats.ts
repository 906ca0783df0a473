/** A bound on replies that can hold one stored value many times. */

import type { Context } from "../../context.ts";
import type { Reply } from "../../protocol/reply.ts";

/**
 * Spends fuel for the bytes of a bulk string, and returns it. A reply that repeats a value thus runs out of fuel before
 * it fills the memory.
 */
export function spendOnRepeat<R extends Reply>(context: Context, item: R): R {
  if (typeof item === "string" || item instanceof Uint8Array) context.spend(item.length / 256);
  return item;
}
