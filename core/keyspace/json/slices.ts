/** Prints a document in slices, each of which reads only the pages that it prints. */

import type { Steps } from "../steps.ts";
import type { JsonDocument } from "./document.ts";
import { CLOSINGS, isContainer, isReference, type Json, type Opening, REFERENCE } from "./text.ts";

const ITEM_FUEL = 0.25;
/** What an item counts toward the size of a slice beside its text. It bounds the work for tiny items. */
const ITEM_BYTES = 16;

/**
 * Where a slice begins: for each node on the way down from the root, the place of an item. The slice begins before the
 * last of these items. The first slice has no places.
 */
export type Places = readonly number[];

export interface TextSlice {
  readonly text: string;
  /** Where the next slice begins, or undefined if this is the last. It holds only while the document is unchanged. */
  readonly next: Places | undefined;
}

/** Returns about `bytes` of the document's canonical text. */
export function* sliceOfText(document: JsonDocument, from: Places, bytes: number): Steps<TextSlice> {
  if (!isReference(document.root)) return { text: document.root, next: undefined };
  const texts: string[] = [];
  let bytesLeft = bytes;

  function* print(reference: Json, [start, ...below]: Places): Steps<Places | undefined> {
    const node = document.open(reference);
    const opening = reference[REFERENCE.length] as Opening;
    const separator = isContainer(reference) ? "," : "";
    if (start === undefined) texts.push(opening);
    let place = start ?? 0;
    for (const item of node.items(place, node.length)) {
      if (bytesLeft <= 0) return [place];
      const referenceAt = item.indexOf(REFERENCE);
      const isResumed = place === start && below.length > 0;
      if (!isResumed) {
        texts.push(place > 0 ? separator : "", referenceAt < 0 ? item : item.slice(0, referenceAt));
        bytesLeft -= ITEM_BYTES + item.length;
      }
      if (referenceAt >= 0) {
        const stop = yield* print(item.slice(referenceAt), isResumed ? below : []);
        if (stop !== undefined) return [place, ...stop];
      }
      place++;
      if (document.pace.isDueAfter(ITEM_FUEL)) yield;
    }
    texts.push(CLOSINGS[opening]);
    return undefined;
  }

  const next = yield* print(document.root, from);
  return { text: texts.join(""), next };
}
