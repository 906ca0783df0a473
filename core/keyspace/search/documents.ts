/** Reads values out of a stored document: the fields of a hash, or the matches of JSON paths. */

import { TEXT_BYTES_MAX } from "../../platform/limits.ts";
import type { Container } from "../json/containers.ts";
import { JsonDocument, TextBuilder } from "../json/document.ts";
import { JsonPath, type Step } from "../json/path.ts";
import { visitMatches } from "../json/select.ts";
import { isReference, type Json, JsonError, kindOf } from "../json/text.ts";
import type { Steps } from "../steps.ts";
import { refuse, shown, unsupported } from "./words.ts";

/** The fields of a hash. */
export interface HashDocument {
  get(name: string): string | undefined;
  entries(): Iterable<readonly [string, string]>;
}

/** An opened document. Its parts are read from storage only when they are asked for. */
export type Document = JsonDocument | HashDocument;

export function isJson(document: Document): document is JsonDocument {
  return document instanceof JsonDocument;
}

/** The most parsed paths that are cached. The cache is bounded because paths come from queries too. */
const KEPT_PATHS_MAX = 2048;
const PATH_BYTES_MAX = 4096;
/** About what a match takes in memory, beyond its text. */
const MATCH_BYTES = 64;
const MATCH_FUEL = 0.25;
/** The limits for reading a JSON document whole, outside a command. */
export const READING_LIMITS = {
  keyBytesMax: 0,
  valueBytesMax: 0,
  pieceBytes: Infinity,
  replyBytesMax: TEXT_BYTES_MAX,
};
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
  #root: Container | undefined;

  constructor(private readonly document: JsonDocument) {}

  /**
   * Returns the texts of the first `limit` matches of a path that {@link checkPath} has passed.
   *
   * @param charge is told of the memory that they take as they are read, and may throw
   */
  *matches(path: string, limit: number, charge?: (bytes: number) => void): Steps<string[]> {
    const { document } = this;
    const values: Json[] = [];
    const add = (value: Json) => {
      charge?.(MATCH_BYTES + value.length);
      values.push(value);
    };
    const steps = stepsOf(path);
    const first = steps[0];
    if (first?.type === "names" && first.names.length === 1) {
      const member = this.#member(first.names[0]!);
      if (member === undefined) return values;
      if (steps.length === 1) add(member);
      else yield* visitMatches(document, member, steps.slice(1), limit, add);
    } else yield* visitMatches(document, document.root, steps, limit, add);
    for (let i = 0; i < values.length; i++) {
      if (isReference(values[i]!)) values[i] = yield* this.#textOf(values[i]!, charge);
      if (document.pace.isDueAfter(MATCH_FUEL)) yield;
    }
    return values;
  }

  #member(name: string): Json | undefined {
    const { document } = this;
    if (kindOf(document.root) !== "object") return undefined;
    const root = this.#root ??= document.open(document.root);
    const place = root.placeOf(name);
    return place === undefined ? undefined : root.valueAt(place);
  }

  *#textOf(value: Json, charge: ((bytes: number) => void) | undefined): Steps<string> {
    const builder = new TextBuilder(this.document.context);
    yield* this.document.print(value, {
      add(part) {
        charge?.(part.length);
        builder.add(part);
      },
    });
    return builder.text;
  }
}
