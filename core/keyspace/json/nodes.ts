/** The long arrays, objects and strings of a document, as runs of entries in its trees. `README.md` has the format. */

import { readBinary } from "../../platform/bytes.ts";
import type { Collection } from "../tree/collection.ts";
import { copyBytes, DamagedCollection, decodeUint, encodeUint, PAGE_BYTES } from "../tree/page.ts";
import type { LeafRange } from "../tree/scan.ts";
import type { Tree } from "../tree/tree.ts";
import { Container } from "./containers.ts";
import { COMMA, isContainer, type Json, REFERENCE } from "./text.ts";

const PLACE_BYTES = 4;
/** The offset of the tree key within a reference, the short string that stands for a long JSON value in its parent. */
const KEY_AT = REFERENCE.length + 1;

/**
 * Returns the tree key that all entries of the long JSON value with this number share. Keys sort by number, and none is
 * a prefix of another.
 */
function keyOf(number: number): string {
  let bytes = 1;
  while (number >= 256 ** bytes) bytes++;
  return String.fromCharCode(bytes) + encodeUint(number, bytes);
}

function numberOf(key: string): number {
  return decodeUint(key, 1, key.length - 1);
}

const joinedBytes = new Uint8Array(PAGE_BYTES);

/** Joins the values of a leaf of ordinary size by commas, without making a string of each. */
function joinedValues({ page, from, to }: LeafRange): string {
  const encoded = page.encoded();
  let length = 0;
  for (let i = from; i < to; i++) {
    const { bytes, valueAt, end } = encoded.locate(i);
    if (i > from) joinedBytes[length++] = COMMA;
    length = copyBytes(bytes, valueAt, end, joinedBytes, length);
  }
  return readBinary(joinedBytes, 0, length);
}

/**
 * The nodes of one JSON document: its long arrays, objects and strings, which are stored item by item in the key's
 * trees.
 */
export class Nodes {
  readonly tree: Tree;
  readonly names: Tree;
  /**
   * A counter that rises whenever tree entries change their positions. It invalidates the position that each {@link
   * Node} has cached.
   */
  shifts = 0;

  constructor({ tree, index }: Collection) {
    this.tree = tree;
    this.names = index;
  }

  /** Starts an empty, separately stored array, object or string. `opening` is its first character: `[`, `{` or `"`. */
  create(opening: string): Node {
    const { tree } = this;
    const last = tree.at(tree.count - 1);
    const key = keyOf(last === undefined ? 1 : numberOf(last.key) + 1);
    tree.insertAt(tree.count, [{ key, value: "" }]);
    return new Node(this, REFERENCE + opening + key);
  }

  /** Deletes all nodes, without reading them. */
  clear(): void {
    this.tree.deleteRange(0, Infinity);
    this.names.deleteRange(0, Infinity);
    this.shifts++;
  }

  /**
   * Returns the number of tree entries of all nodes whose number is at most `number`. A node's entries share one key,
   * so a search for that key could end at any of them. The search is therefore for the next greater string, which is no
   * entry's key.
   */
  rankBehind(number: number): number {
    return this.tree.rankOf(`${keyOf(number)}\0`);
  }
}

/**
 * A long JSON array, object or string, stored as a run of tree entries with the same key: one for each item, and then
 * an end marker. The items of a string are parts of its text. New items go before an entry of their own key, so they
 * always fit between the separators of their leaf.
 */
export class Node extends Container {
  readonly #key: string;
  #length: number;
  /** The cached rank of the node's first entry in the tree. It is valid while `#shifts` equals {@link Nodes.shifts}. */
  #knownStart: number;
  #shifts: number;

  constructor(private readonly nodes: Nodes, readonly reference: Json) {
    super(reference[REFERENCE.length] === "{");
    this.#key = reference.slice(KEY_AT);
    const number = numberOf(this.#key);
    this.#shifts = nodes.shifts;
    this.#knownStart = nodes.rankBehind(number - 1);
    this.#length = nodes.rankBehind(number) - this.#knownStart - 1;
    if (this.#length < 0) throw new DamagedCollection(`node ${number} of the JSON document is missing`);
  }

  get length(): number {
    return this.#length;
  }

  /** The length of a string node's string in bytes, without escapes. */
  get stringBytes(): number {
    return Number(this.itemAt(this.#length));
  }

  set stringBytes(bytes: number) {
    this.setItem(this.#length, String(bytes));
  }

  itemAt(place: number): string {
    return this.nodes.tree.at(this.#start() + place)!.value;
  }

  items(from: number, to: number): Iterable<string> {
    const start = this.#start();
    return this.nodes.tree.ascending(start + from, start + to).map(({ value }) => value);
  }

  /** All items, for printing. Those of one leaf come as one text, joined by commas, unless one has a reference. */
  *runs(): Iterable<{ readonly text: string; readonly count: number }> {
    const start = this.#start();
    for (const leaf of this.nodes.tree.leafRanges(start, start + this.#length)) {
      const { page, from, to } = leaf;
      const text = isContainer(this.reference) && page.byteLength <= PAGE_BYTES
        ? joinedValues(leaf)
        : undefined;
      if (text !== undefined && !text.includes(REFERENCE)) yield { text, count: to - from };
      else for (let i = from; i < to; i++) yield { text: page.valueAt(i), count: 1 };
    }
  }

  placeOf(name: string): number | undefined {
    const place = this.nodes.names.get(this.#key + name);
    return place === undefined ? undefined : decodeUint(place, 0, PLACE_BYTES);
  }

  /** Deletes the node's own entries, but not the nodes that they refer to. */
  delete(): void {
    const { names } = this.nodes;
    this.deleteItems(0, this.#length + 1);
    // Every name begins with a quote.
    if (this.isObject) names.deleteRange(names.rankOf(this.#key), names.rankOf(`${this.#key}\xff`));
  }

  protected setItem(place: number, item: string): void {
    this.nodes.tree.setAt(this.#start() + place, item, this.#key);
  }

  protected insertItems(place: number, items: readonly string[]): void {
    const key = this.#key;
    this.nodes.tree.insertAt(this.#start() + place, items.map((value) => ({ key, value })));
    this.#resize(items.length);
  }

  protected deleteItems(from: number, to: number): void {
    const start = this.#start();
    this.nodes.tree.deleteRange(start + from, start + to);
    this.#resize(from - to);
  }

  protected setPlace(name: string, place: number | undefined): void {
    if (place === undefined) this.nodes.names.delete(this.#key + name);
    else this.nodes.names.set(this.#key + name, encodeUint(place, PLACE_BYTES));
  }

  #resize(added: number): void {
    this.#length += added;
    this.#shifts = ++this.nodes.shifts;
  }

  #start(): number {
    if (this.#shifts !== this.nodes.shifts) {
      this.#shifts = this.nodes.shifts;
      this.#knownStart = this.nodes.rankBehind(numberOf(this.#key) - 1);
    }
    return this.#knownStart;
  }
}
