/** A list is a tree that is used by rank: its keys are empty, and its values are the elements. */

import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { expectStrings } from "../../tree/scan.ts";
import { checkElementBytes, openCollection, type StoredCollection } from "../collection.ts";
import type { Session } from "../command.ts";
import { syntaxError } from "../../protocol/errors.ts";

/** One step of a push has at most this many elements. It ends earlier once they have `bytes`. */
export const PUSHED_STEP = { elements: 1024, bytes: 64 << 10 };
/** The approximate fuel for pushing one element, and for each of its bytes. */
const PUSHED_FUEL = { element: 0.5, byte: 1 / 256 };

/** An end of a list: left, which has index 0, or right. The letters begin the names of commands and notifications. */
export type End = "l" | "r";

/** The `CommandSpec` properties that all commands on a single list share. */
export const ONE_LIST = { keys: [1, 1, 1], group: "list" } as const;

/** The list at a key; an empty one if the key does not exist. */
export function openList(session: Session, key: string): StoredCollection {
  return openCollection(session, key, RowType.List);
}

/** Parses `LEFT` or `RIGHT`, or throws a syntax error. */
export function parseEnd(word: string): End {
  const name = word.toLowerCase();
  if (name !== "left" && name !== "right") throw syntaxError();
  return name === "left" ? "l" : "r";
}

/** Inserts the elements so that the first gets this index. */
export function insert(list: StoredCollection, index: number, elements: readonly string[]): void {
  for (const { length } of elements) checkElementBytes(list.session, length);
  list.tree.insertAt(index, elements.map((value) => ({ key: "", value })));
}

/** Adds the elements to an end, one after the other. */
export function push(list: StoredCollection, end: End, elements: readonly string[]): void {
  if (end === "l") insert(list, 0, elements.toReversed());
  else insert(list, list.tree.count, elements);
}

/** Whether the elements are more than one step should push. */
export function areMany(elements: readonly string[]): boolean {
  return endOfStep(elements, 0) < elements.length;
}

/** Like {@link push}, in steps. It writes the pages too, so the list must be saved at once. */
export function* pushInSteps(list: StoredCollection, end: End, elements: readonly string[]): Steps<void> {
  const { session } = list;
  session.expect?.(PUSHED_FUEL.element * elements.length + PUSHED_FUEL.byte * lengthOf(elements));
  for (let done = 0; done < elements.length; yield) {
    const step = elements.slice(done, done = endOfStep(elements, done));
    session.spend(lengthOf(step) >> 10);
    push(list, end, step);
  }
  if (list.hasManyPages) yield* list.writePages();
}

function endOfStep(elements: readonly string[], from: number): number {
  const endMax = Math.min(elements.length, from + PUSHED_STEP.elements);
  let end = from;
  for (let bytes = 0; end < endMax && bytes < PUSHED_STEP.bytes;) bytes += elements[end++]!.length;
  return end;
}

function lengthOf(elements: readonly string[]): number {
  return elements.reduce((sum, { length }) => sum + length, 0);
}

/** Removes the element at an end of a list that is not empty, and returns it. */
export function popOne({ tree }: StoredCollection, end: End): string {
  return tree.takeAt(end === "l" ? 0 : tree.count - 1);
}

/** Removes up to `count` elements from an end, and returns them, the outermost first. */
export function* popMany(list: StoredCollection, end: End, count: number): Steps<string[]> {
  const { tree } = list;
  const [from, to] = end === "l" ? [0, count] : [tree.count - count, tree.count];
  yield* list.checkRoomFor(from, to) ?? [];
  const elements: string[] = [];
  for (const leaf of tree.leafRanges(from, to)) {
    expectStrings(leaf);
    for (let index = leaf.from; index < leaf.to; index++) elements.push(leaf.page.valueAt(index));
    yield;
  }
  tree.deleteRange(from, to);
  return end === "l" ? elements : elements.reverse();
}
