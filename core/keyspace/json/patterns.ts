/** The regular expressions of filters. RE2 matches in linear time, and its syntax is nearly that of the engine in Redis. */

import { loadModule } from "../../platform/descriptors.ts";
import type { RE2JS } from "re2js";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { LazyLibrary } from "../library.ts";
import { unicodeClassesFuel, withUnicodeClasses } from "./unicode_classes.ts";
import type { Surroundings } from "./surroundings.ts";
import { FRAME_LENGTH, framedPattern, framedText, hasWordBoundary } from "./word_boundaries.ts";

export const RE2 = new LazyLibrary("regular expression", () => loadModule(() => import("re2js")));

/** The fuel of compiling: for each instruction, for each Unicode class, and for each wide range that ignores case. */
const INSTRUCTION_FUEL = 4;
const CLASS_FUEL = 300;
const FOLDED_RANGE_FUEL = 10_000;
/** The limit of the regular expression engine RE2 on nested repetition counts, multiplied: `(a{10}){100}` just fits. */
const REPEATS_MAX = 1000;
/** The matching steps that cost one unit of fuel. At worst, a search runs each instruction for each character. */
const STEPS_PER_FUEL = 12;
/** The most compiled patterns that are cached. The cache is bounded because patterns may come from the document. */
const KEPT_MAX = 16;

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** How RE2 gets a pattern: as it is, with classes that cover Unicode, or also framed (see `word_boundaries.ts`). */
type Form = "ascii" | "unicode" | "framed";

/** The compiled patterns of one path. */
export class Patterns {
  /** A cache of compiled patterns, with null for a malformed one. */
  #compiled: Map<string, RE2JS | null> | undefined;

  constructor(private readonly context: Surroundings) {}

  /** Whether the pattern matches anywhere in the text. Both are binary strings of UTF-8. A malformed pattern matches nothing. */
  isFound(pattern: string, text: string): boolean {
    const form = formFor(pattern, text);
    // Rewriting could make a malformed pattern well-formed.
    if (form === "framed" && this.#get(pattern, "ascii") === null) return false;
    const compiled = this.#get(pattern, form);
    if (compiled === null) return false;
    const length = text.length * (form === "framed" ? FRAME_LENGTH : 1);
    this.context.spend(1 + length * compiled.programSize() / STEPS_PER_FUEL);
    if (form === "ascii") return compiled.test(text);
    return compiled.test(form === "framed" ? framedText(decoded(text)) : decoded(text));
  }

  #get(pattern: string, form: Form): RE2JS | null {
    const kept = this.#compiled ??= new Map();
    const name = `${form} ${pattern}`;
    if (kept.has(name)) return kept.get(name)!;
    const { RE2JS, RE2JSException } = RE2.get(this.context);
    this.context.spend(compilingFuel(pattern) * (form === "framed" ? FRAME_LENGTH : 1));
    if (form !== "ascii") this.context.spend(unicodeClassesFuel(pattern));
    let compiled: RE2JS | null = null;
    try {
      compiled = RE2JS.compile(rewritten(decoded(pattern), form));
    } catch (error) {
      if (!(error instanceof RE2JSException)) throw error;
    }
    if (kept.size === KEPT_MAX) kept.clear();
    kept.set(name, compiled);
    return compiled;
  }
}

/** Returns the cheapest form that gives Redis' result. RE2's `\s` also lacks the vertical tab. */
function formFor(pattern: string, text: string): Form {
  if (!/[\v\x80-\xff]/.test(text)) return "ascii";
  return hasWordBoundary(pattern) ? "framed" : "unicode";
}

function rewritten(pattern: string, form: Form): string {
  if (form === "ascii") return pattern;
  return form === "framed" ? framedPattern(withUnicodeClasses(pattern)) : withUnicodeClasses(pattern);
}

function decoded(bytes: string): string {
  return decoder.decode(bytesFromBinary(bytes));
}

/** A bound on the work of compiling, which cannot pause, and so must be paid for ahead. */
function compilingFuel(pattern: string): number {
  let instructions = 8 + pattern.length;
  let groupRepeats = 1;
  for (const [, group, count] of pattern.matchAll(/(\)?)\{(?:\d{1,4},)?(\d{1,4}),?\}/g)) {
    if (group === "") instructions += 2 * Number(count);
    else groupRepeats = Math.min(REPEATS_MAX, groupRepeats * (1 + Number(count)));
  }
  const classes = pattern.match(/\\p/gi)?.length ?? 0;
  const ignoresCase = /\(\?[a-zA-Z]{0,4}i/.test(pattern);
  const foldedRanges = ignoresCase ? pattern.match(/-(?:\\x|[\x80-\xff])/g)?.length ?? 0 : 0;
  return instructions * groupRepeats * INSTRUCTION_FUEL + classes * CLASS_FUEL +
    foldedRanges * FOLDED_RANGE_FUEL;
}
