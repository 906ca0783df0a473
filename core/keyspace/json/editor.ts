/** Changes a document at the places that a path has matched. */

import type { Steps } from "../steps.ts";
import { type Container, TextContainer } from "./containers.ts";
import type { JsonDocument } from "./document.ts";
import type { Key, Match } from "./select.ts";
import { isContainer, type Json, kindOf, nameOf, unquoted, valueOf } from "./text.ts";

const CHANGE_FUEL = 1;
const COMPARISON_FUEL = 0.125;

/** The keys that lead from the root to a value. An earlier change of the same command may have removed that value. */
export type Location = readonly Key[];

/** Where a value is to go: in place of existing values, or into a new member of an object. */
export interface Targets {
  readonly locations: readonly Location[];
  /** The name of the new member, if one is added. The locations are then those of its object. */
  readonly name?: string;
  /** True if an object that has the member `name` already gets the new value too. */
  readonly overwrites?: true;
}

/** Returns the names and indexes that lead from the document's root to a value that a JSON path has matched. */
export function* locationOf(document: JsonDocument, match: Match): Steps<Location> {
  const keys: Key[] = [];
  for (; match.parent !== undefined; match = match.parent) keys.push(match.key);
  if (document.pace.isDueAfter((1 + keys.length) * COMPARISON_FUEL)) yield;
  return keys.reverse();
}

/** Returns, for each value that a JSON path has matched, the names and indexes that lead to it from the root. */
export function* locationsOf(document: JsonDocument, matches: readonly Match[]): Steps<Location[]> {
  const locations: Location[] = [];
  for (const match of matches) locations.push(yield* locationOf(document, match));
  return locations;
}

/** An array or object that the editor keeps open, on the path from the root to the value that it has visited last. */
interface Level {
  readonly container: Container;
  /** The member name or array index under which this array or object lies in its parent. */
  readonly key: Key;
  readonly place: number;
}

/** An array or object, and the position of one value in it. It is unrelated to the cluster's slots. */
interface Slot {
  readonly container: Container;
  readonly place: number;
}

/**
 * Changes a JSON document. It keeps the containers on the way to the last location open, so that many changes in one
 * container parse and store it only once. The document is whole again after {@link finish}. Texts must be canonical.
 */
export class Editor {
  isChanged = false;
  /** An array whose only element is the root, so that the root needs no rules of its own. */
  readonly #top: Container;
  readonly #levels: Level[] = [];

  constructor(readonly document: JsonDocument) {
    this.#top = new TextContainer(document.context, "[null]");
    this.#top.setValue(0, document.root);
  }

  /** The value at a location; undefined if there is none. */
  *get(location: Location): Steps<Json | undefined> {
    const slot = yield* this.#find(location);
    return slot?.container.valueAt(slot.place);
  }

  /** The container at a location, for a caller that changes it at once. Undefined if there is none. */
  *open(location: Location): Steps<Container | undefined> {
    return yield* this.#descend(location, location.length + 1);
  }

  /** Stores the text at a location, if that has a value. */
  *replace(location: Location, text: string): Steps<"replaced" | "missing"> {
    const slot = yield* this.#find(location);
    if (slot === undefined) return "missing";
    const { container, place } = slot;
    if (location.length === 0) this.document.dropAll();
    else yield* this.document.drop(container.valueAt(place));
    container.setValue(place, yield* this.document.store(text));
    this.isChanged = true;
    return "replaced";
  }

  /** Appends to the string at a location. Returns its new length in bytes. */
  *append(location: Location, text: string): Steps<number> {
    const { container, place } = (yield* this.#find(location))!;
    const former = container.valueAt(place);
    const string = yield* this.document.append(former, text);
    if (string !== former) container.setValue(place, string);
    this.isChanged = true;
    return this.document.lengthOf(string);
  }

  /** Adds a member to the object at a location, unless it has one of that name. */
  *add(location: Location, name: string, text: string): Steps<"added" | "skipped"> {
    const object = yield* this.open(location);
    if (!object?.isObject || object.placeOf(name) !== undefined) return "skipped";
    object.insert(object.length, [`${name}:${yield* this.document.store(text)}`]);
    this.isChanged = true;
    return "added";
  }

  /** Inserts elements into an array that {@link open} has just returned. */
  *insert(array: Container, place: number, texts: readonly string[]): Steps<void> {
    const values: Json[] = [];
    for (const text of texts) {
      values.push(yield* this.document.store(text));
      if (this.document.pace.isDueAfter(CHANGE_FUEL)) yield;
    }
    array.insert(place, values);
    this.isChanged = true;
  }

  /** Removes the elements from `from` to before `to` of an array that {@link open} has just returned. */
  *removeRange(array: Container, from: number, to: number): Steps<void> {
    yield* this.document.dropItems(array, from, to);
    array.removeRange(from, to);
    this.isChanged = true;
  }

  /** Removes the value at a location below the root. */
  *remove(location: Location): Steps<"removed" | "missing"> {
    const slot = yield* this.#find(location);
    if (slot === undefined) return "missing";
    yield* this.document.drop(slot.container.valueAt(slot.place));
    slot.container.remove(slot.place);
    this.isChanged = true;
    return "removed";
  }

  /** Applies a merge patch (RFC 7396) to the value at a location, if there is one. */
  *merge(location: Location, patch: string): Steps<void> {
    if (kindOf(patch) !== "object") return void (yield* this.replace(location, patch));
    const target = yield* this.open(location);
    if (!target?.isObject && (yield* this.replace(location, "{}")) === "missing") return;
    this.isChanged = true;
    const members = this.document.open(patch);
    for (const member of members.items(0, members.length)) {
      const name = nameOf(member);
      const value = valueOf(member);
      if (value === "null") yield* this.remove([...location, name]);
      else {
        const isObject = kindOf(value) === "object";
        const outcome = yield* this.add(location, name, isObject ? "{}" : value);
        if (isObject || outcome === "skipped") yield* this.merge([...location, name], value);
      }
    }
  }

  /** Closes all containers, and sets the document's root. */
  *finish(): Steps<void> {
    yield* this.#closeBelow(0);
    this.document.root = this.#top.valueAt(0);
  }

  *#find(location: Location): Steps<Slot | undefined> {
    const container = yield* this.#descend(location, location.length);
    const place = container && placeIn(container, location.at(-1) ?? 0);
    return container === undefined || place === undefined ? undefined : { container, place };
  }

  /**
   * Opens the first `count` arrays or objects on the way from the root to `location`, and closes all others. Returns
   * the deepest one.
   */
  *#descend(location: Location, count: number): Steps<Container | undefined> {
    const levels = this.#levels;
    if (this.document.pace.isDueAfter(CHANGE_FUEL + count * COMPARISON_FUEL)) yield;
    const keyAt = (depth: number) => depth === 0 ? 0 : location[depth - 1]!;
    let shared = 0;
    while (shared < count && levels[shared]?.key === keyAt(shared)) shared++;
    if (shared < levels.length) yield* this.#closeBelow(shared);
    while (levels.length < count) {
      const above = this.#deepest();
      const key = keyAt(levels.length);
      const place = placeIn(above, key);
      if (place === undefined) return undefined;
      const value = above.valueAt(place);
      if (!isContainer(value)) return undefined;
      levels.push({ container: this.document.open(value), key, place });
    }
    return this.#deepest();
  }

  *#closeBelow(count: number): Steps<void> {
    while (this.#levels.length > count) {
      const { container, place } = this.#levels.pop()!;
      const needsStoring = container instanceof TextContainer && container.isChanged;
      if (needsStoring) this.#deepest().setValue(place, yield* this.document.close(container));
    }
  }

  #deepest(): Container {
    return this.#levels.at(-1)?.container ?? this.#top;
  }
}

/**
 * Returns the place of a key in a container, if it has it. An earlier change may have turned an array into an object,
 * or back. As in Redis, `0` then means `"0"`, and the reverse.
 */
function placeIn(container: Container, key: Key): number | undefined {
  if (container.isObject) return container.placeOf(typeof key === "string" ? key : `"${key}"`);
  const index = indexOf(key);
  return index !== undefined && index < container.length ? index : undefined;
}

function indexOf(key: Key): number | undefined {
  if (typeof key === "number") return key;
  return /^"\+?\d{1,19}"$/.test(key) ? Number(key.slice(1, -1)) : undefined;
}

/**
 * Sorts changes of a JSON document by their locations, so that none shifts an array element that a later one refers to.
 * As in Redis, names ascend, then indexes descend, and a value comes before the one that contains it. The order of
 * deletions also decides where an object's members end up.
 */
export function inSafeOrder<T>(
  document: JsonDocument,
  items: readonly T[],
  locationOf: (item: T) => Location,
): T[] {
  const keys = items.reduce((sum, item) => sum + locationOf(item).length, 0);
  document.context.spend(keys * Math.log2(items.length + 1) * COMPARISON_FUEL);
  return items.toSorted((a, b) => compareLocations(locationOf(a), locationOf(b)));
}

/**
 * Drops the locations in a JSON document that lie inside another of them, and sorts the rest by {@link inSafeOrder}.
 */
export function outermost(document: JsonDocument, locations: readonly Location[]): readonly Location[] {
  if (locations.length < 2) return locations;
  const kept: Location[] = [];
  for (const location of inSafeOrder(document, locations, (each) => each)) {
    while (kept.length > 0 && isWithin(kept.at(-1)!, location)) kept.pop();
    kept.push(location);
  }
  return kept;
}

function isWithin(inner: Location, outer: Location): boolean {
  return inner.length > outer.length && outer.every((key, i) => key === inner[i]);
}

function compareLocations(a: Location, b: Location): number {
  for (let i = 0; i < a.length && i < b.length; i++) {
    if (a[i] !== b[i]) return compareKeys(a[i]!, b[i]!);
  }
  return b.length - a.length;
}

/** Compares two different keys of one container for {@link inSafeOrder}. A name that is a number counts as an index. */
function compareKeys(a: Key, b: Key): number {
  const x = indexOf(a);
  const y = indexOf(b);
  if (x !== y) return x === undefined ? -1 : y === undefined ? 1 : y - x;
  return unquoted(String(a)) < unquoted(String(b)) ? -1 : 1;
}
