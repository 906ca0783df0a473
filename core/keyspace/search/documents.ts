/** Reads values out of a document that is given whole: the fields of a hash, or the matches of JSON paths. */

import { TEXT_BYTES_MAX } from "../../platform/limits.ts";
import { Bug } from "../../platform/assert.ts";
import { TextContainer } from "../json/containers.ts";
import { JsonDocument } from "../json/document.ts";
import { JsonPath, type Step } from "../json/path.ts";
import { select } from "../json/select.ts";
import { type Json, JsonError, valueOf } from "../json/text.ts";
import type { Steps } from "../steps.ts";
import { Collection } from "../tree/collection.ts";
import { type Fuel, refuse, shown, unsupported } from "./words.ts";

/** A document that is given whole: canonical JSON text, or the fields of a hash. */
export type Document = string | ReadonlyMap<string, string>;

/** The most parsed paths that are cached. The cache is bounded because paths come from queries too. */
const KEPT_PATHS_MAX = 2048;
const PATH_BYTES_MAX = 4096;
/** The longest document whose text is split at once. Splitting cannot pause, and takes a few milliseconds for this. */
const OPENED_BYTES_MAX = 1 << 20;
/** In a longer document, each value with more bytes than this becomes a node of the tree. */
const NODE_BYTES = 8 << 10;
const MATCH_FUEL = 0.25;
/** The limits for reading a JSON document whole, outside a command. */
export const READING_LIMITS = { keyBytesMax: 0, valueBytesMax: 0, replyBytesMax: TEXT_BYTES_MAX };
const parsedPaths = new Map<string, readonly Step[]>();

function stepsOf(path: string): readonly Step[] {
  let steps = parsedPaths.get(path);
  if (steps === undefined) {
    // Redis' search reads `$name` as `$.name`, whereas the JSON commands take it for a member named `$name`.
    steps = new JsonPath(path.replace(/^\$(?=[^.[])/, "$$.")).steps({ spend() {} });
    if (parsedPaths.size === KEPT_PATHS_MAX) parsedPaths.clear();
    parsedPaths.set(path, steps);
  }
  return steps;
}

/** Refuses a path that {@link JsonReader} cannot follow. */
export function checkPath(path: string): void {
  if (path.length > PATH_BYTES_MAX) refuse(`a JSON path in a search has at most ${PATH_BYTES_MAX} bytes`);
  // The library of regular expressions is loaded by running a command again, which the building of an index cannot do.
  if (path.includes("=~")) unsupported("regular expressions in JSON paths");
  try {
    stepsOf(path);
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    refuse(`Invalid JSONPath ${shown(path)}`);
  }
}

/** Follows several paths through one document, whose root it opens only once. */
export class JsonReader {
  #root: TextContainer | undefined;
  /** The document as a tree, if it is long and a path has been followed. */
  #tree: JsonDocument | undefined;

  constructor(private readonly fuel: Fuel, private readonly text: Json) {}

  /** The matches of a path that {@link checkPath} has passed. */
  *matches(path: string): Steps<Json[]> {
    const steps = stepsOf(path);
    const first = steps[0];
    if (first === undefined) return [this.text];
    if (this.text.length > OPENED_BYTES_MAX) return yield* this.#selectInTree(steps);
    const isMember = first.type === "names" && first.names.length === 1 && this.text.startsWith("{");
    // A filter may refer to the root, so it needs the whole document.
    if (!isMember || path.includes("?")) return yield* this.#select(this.text, steps);
    const root = this.#root ??= new TextContainer(this.fuel, this.text);
    const place = root.placeOf(first.names[0]!);
    if (place === undefined) return [];
    const member = valueOf(root.itemAt(place));
    return steps.length === 1 ? [member] : yield* this.#select(member, steps.slice(1));
  }

  *#select(text: Json, steps: readonly Step[]): Steps<Json[]> {
    // Whole text refers to no node, so no tree is ever read.
    const document = new JsonDocument(this.#context(), { header: text } as Collection, Infinity);
    return (yield* select(document, steps)).map(({ value }) => value);
  }

  /** Follows a path through a long document. It first spreads that over a tree in memory, as if to store it. */
  *#selectInTree(steps: readonly Step[]): Steps<Json[]> {
    if (this.#tree === undefined) {
      const context = this.#context();
      const collection = new Collection(
        { read: () => undefined, spend: context.spend, random: () => 0 },
        undefined,
      );
      const tree = new JsonDocument(context, collection, NODE_BYTES);
      tree.root = yield* tree.store(this.text);
      this.#tree = tree;
    }
    const texts: Json[] = [];
    for (const { value } of yield* select(this.#tree, steps)) {
      texts.push(yield* this.#tree.textOf(value));
      if (this.#tree.pace.isDueAfter(MATCH_FUEL)) yield;
    }
    return texts;
  }

  #context(): JsonDocument["context"] {
    return {
      spend: (fuel) => this.fuel.spend(fuel),
      spent: () => this.fuel.spent(),
      retryAfter(): never {
        throw new Bug("a path of a search needs a library");
      },
      limits: READING_LIMITS,
    };
  }
}
