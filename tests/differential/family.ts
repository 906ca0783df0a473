/** What a file in `families/` exports, and the ways in which two replies may differ and still agree. */

import type { Dice, Words } from "./dice.ts";
import { type Resp, show } from "./resp.ts";

/** A command whose replies are compared by a rule. Plain words must get identical replies. */
export interface Case {
  readonly words: Words;
  /** Asked only if the replies are not identical. */
  readonly agree: (ours: Resp, theirs: Resp) => boolean;
}

/** Commands that are sent in a row: for one whose effect is random, on a scratch key that the last one deletes. */
export interface Sequence {
  readonly steps: readonly (Words | Case)[];
}

/** Makes a command whose effect is the same on both servers. It must not block for long. */
export type Generator = (dice: Dice) => Words | Case | Sequence;

/** The default export of each file in `families/`. */
export interface Family {
  /** Drawn with equal probability; list one twice for more weight. */
  readonly generators: readonly Generator[];
  /** Commands that show all of a key of this family's type. They run on all keys at the end of a round. */
  readonly inspect?: (key: string) => readonly (Words | Case)[];
}

/** The replies must be identical after this change. */
export function normalized(words: Words, normalize: (reply: Resp) => Resp): Case {
  return { words, agree: (ours, theirs) => show(normalize(ours)) === show(normalize(theirs)) };
}

/** The items may come in any order, in runs of `step`: 2 for fields with their values. */
export function unordered(words: Words, step = 1): Case {
  return normalized(words, (reply) => sorted(reply, step));
}

/** HSCAN, SSCAN or ZSCAN with a COUNT that covers the whole collection. */
export function wholeScan(words: Words, step = 1): Case {
  return normalized(
    words,
    (reply) => reply.items ? { ...reply, items: reply.items.map((item) => sorted(item, step)) } : reply,
  );
}

/** The aggregate with its runs of `step` items in a fixed order. */
export function sorted(reply: Resp, step = 1): Resp {
  const { mark, items } = reply;
  if (items === undefined) return reply;
  const runs = Array.from(
    { length: Math.ceil(items.length / step) },
    (_, i) => items.slice(i * step, (i + 1) * step),
  );
  const named = runs.map((run) => ({ run, name: run.map(show).join() }));
  return { mark, items: named.sort((a, b) => a.name < b.name ? -1 : 1).flatMap(({ run }) => run) };
}

/** Only types, lengths of aggregates, nulls and errors count: for random draws. */
export function sameShape(words: Words): Case {
  const shapeOf = (reply: Resp): Resp => {
    const { mark, text, items } = reply;
    if (items !== undefined) return { mark, items: items.map(shapeOf) };
    return mark === "-" || text === null ? reply : { mark, text: "" };
  };
  return normalized(words, shapeOf);
}

/** Integers of 0 or more may differ by this much, also in an array: for times. */
export function within(words: Words, tolerance: number): Case {
  const valueOf = ({ mark, text }: Resp) => mark === ":" && Number(text) >= 0 ? Number(text) : NaN;
  const agree = (ours: Resp, theirs: Resp): boolean =>
    ours.items !== undefined && ours.items.length === theirs.items?.length
      ? ours.items.every((item, i) => agree(item, theirs.items![i]!))
      : show(ours) === show(theirs) || Math.abs(valueOf(ours) - valueOf(theirs)) <= tolerance;
  return { words, agree };
}
