/** Cuts what a large unit has made into parts, each of which fits into a record. */

import { encodedEffect, type Value } from "../../keyspace/drafts.ts";
import { type Effect, isCleanupSpace, isKeySpace, Space } from "../../keyspace/rows.ts";
import { assert } from "../../platform/assert.ts";
import { bytesOf, toForeignRow, viewOfForeignRow } from "../slot.ts";
import type { LargeUnit } from "./port.ts";
import { Outbox } from "../../../proto/gen/kv/v1/txn.ts";

type PartSize = Pick<LargeUnit, "partRows" | "partBytes">;

/** Orders the effects of a run on the event loop as those of a worker's parts: pages, keys, and what is to be deleted. */
export function inPartOrder<T extends Effect<Value>>(effects: readonly T[]): T[] {
  const kinds = [(space: number) => space === Space.Pages, isKeySpace, isCleanupSpace];
  const byKind = kinds.map((isOfKind) => effects.filter(({ space }) => isOfKind(space)));
  const ordered = ([] as T[]).concat(...byKind);
  assert(ordered.length === effects.length, "a unit writes only keys, pages and what is to be deleted");
  return ordered;
}

/** Splits the effects on one slot into parts, and yields each as an encoded `Outbox` without a position. */
export function* encodedParts(
  effects: Iterable<Effect<Value>>,
  slot: number,
  size: PartSize,
): Generator<Uint8Array> {
  for (const part of inParts(effects, bytesOf, size)) yield encodedPart(part, slot);
}

export function encodedPart(effects: readonly Effect<Value>[], slot: number): Uint8Array {
  const rows = effects.map((effect) => toForeignRow(encodedEffect(effect), slot));
  return Outbox.encode({ position: undefined, rows }).finish();
}

/** The inverse of {@link encodedPart}. The values share the part's memory. */
export function effectsOfPart(part: Uint8Array): Effect[] {
  return Outbox.decode(part).rows.map(viewOfForeignRow);
}

/** Splits the items into parts, keeping their order. A part exceeds `partBytes` only if it has a single item. */
export function* inParts<T>(
  items: Iterable<T>,
  bytesOf: (item: T) => number,
  { partRows, partBytes }: PartSize,
): Generator<T[]> {
  let part: T[] = [];
  let bytes = 0;
  for (const item of items) {
    if (part.length > 0 && (part.length >= partRows || bytes + bytesOf(item) > partBytes)) {
      yield part;
      part = [];
      bytes = 0;
    }
    part.push(item);
    bytes += bytesOf(item);
  }
  if (part.length > 0) yield part;
}
