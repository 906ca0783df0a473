/** When the steps of a long loop yield. */

import { lengthOf } from "../platform/bytes.ts";
import type { Context } from "./context.ts";
import { collected, type Steps } from "./steps.ts";

/**
 * The approximate fuel that a loop spends between two yields. A yield passes through every generator of a
 * recursion, so one for each value would be too slow.
 */
const STEP_FUEL = 500;

/**
 * The most fuel that {@link mapPaced} spends without a pause. It is less than a short unit may spend, and more than a
 * piece of a command on many keys takes.
 */
export const AT_ONCE_FUEL_MAX = 16_000;

/**
 * Maps the items of a command, such as its keys. Many are announced, and take a step each: a step that grew with the
 * input would send the command to a worker. A few need no generator.
 *
 * @param fuel an estimate for all items together
 */
export function mapPaced<T, R>(
  context: Pick<Context, "expect">,
  items: readonly T[],
  fuel: number,
  map: (item: T, index: number) => R,
): R[] | Steps<R[]> {
  if (fuel <= AT_ONCE_FUEL_MAX) return items.map(map);
  context.expect?.(fuel);
  return collected(items.values().map(map));
}

/** Parses a command's words with {@link mapPaced}, and spends this much fuel on each. */
export function parsePaced<T, R>(
  context: Pick<Context, "expect" | "spend">,
  words: readonly T[],
  fuel: number,
  parse: (word: T, index: number) => R,
): R[] | Steps<R[]> {
  return mapPaced(context, words, fuel * words.length, (word, index) => {
    context.spend(fuel);
    return parse(word, index);
  });
}

/** The bytes that {@link joinedPaced} copies in one step, and for 1 of fuel. */
const COPIED_BYTES = { step: 1 << 20, perFuel: 2048 };

/** Whether a reply of this size must be copied in steps. */
export function isLongCopy({ limits }: Pick<Context, "limits">, bytes: number): boolean {
  return bytes > (limits.copiedBytesMax ?? Infinity);
}

/** Joins the parts of a long reply in steps. */
export function* joinedPaced(
  context: Pick<Context, "spend">,
  parts: readonly Uint8Array[],
): Steps<Uint8Array> {
  const whole = new Uint8Array(lengthOf(parts));
  let at = 0;
  for (const part of parts) {
    for (let from = 0; from < part.length; from += COPIED_BYTES.step) {
      const slice = part.subarray(from, from + COPIED_BYTES.step);
      whole.set(slice, at);
      at += slice.length;
      yield context.spend(slice.length / COPIED_BYTES.perFuel);
    }
  }
  return whole;
}

/** Tells a loop when to yield. */
export class Pace {
  #stepStart: number;

  constructor(private readonly context: Pick<Context, "spend" | "spent">) {
    this.#stepStart = context.spent();
  }

  /** Spends the fuel, and returns whether the caller should yield. */
  isDueAfter(fuel: number): boolean {
    this.context.spend(fuel);
    const spent = this.context.spent();
    if (spent - this.#stepStart < STEP_FUEL) return false;
    this.#stepStart = spent;
    return true;
  }
}
