/** The regular expressions of filters. RE2 matches in linear time, and its syntax is nearly that of the engine in Redis. */

import type { RE2JS } from "re2js";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { LazyLibrary } from "../library.ts";
import type { Surroundings } from "./surroundings.ts";

export const RE2 = new LazyLibrary("regular expression", () => import("re2js"));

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

/** The Unicode ranges of `\d`, `\s` and `\w`. In Redis these classes cover all of Unicode, and in RE2 only ASCII. */
const UNICODE_CLASSES: Readonly<Record<string, string>> = {
  d: "\\p{Nd}",
  s: "\\t-\\r\\x85\\p{Z}",
  w: "\\p{L}\\p{M}\\p{Nd}\\p{Nl}\\p{Pc}",
};

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** The compiled patterns of one path. */
export class Patterns {
  /** A cache of compiled patterns, with null for a malformed one. */
  #compiled: Map<string, RE2JS | null> | undefined;

  constructor(private readonly context: Surroundings) {}

  /** Whether the pattern matches anywhere in the text. Both are binary strings of UTF-8. A malformed pattern matches nothing. */
  isFound(pattern: string, text: string): boolean {
    const isAscii = !/[\x80-\xff]/.test(text);
    const compiled = this.#get(isAscii ? pattern : withUnicodeClasses(pattern));
    if (compiled === null) return false;
    this.context.spend(1 + text.length * compiled.programSize() / STEPS_PER_FUEL);
    return compiled.test(isAscii ? text : decoded(text));
  }

  #get(pattern: string): RE2JS | null {
    const kept = this.#compiled ??= new Map();
    if (kept.has(pattern)) return kept.get(pattern)!;
    const { RE2JS, RE2JSException } = RE2.get(this.context);
    this.context.spend(compilingFuel(pattern));
    let compiled: RE2JS | null = null;
    try {
      compiled = RE2JS.compile(decoded(pattern));
    } catch (error) {
      if (!(error instanceof RE2JSException)) throw error;
    }
    if (kept.size === KEPT_MAX) kept.clear();
    kept.set(pattern, compiled);
    return compiled;
  }
}

function decoded(bytes: string): string {
  return decoder.decode(bytesFromBinary(bytes));
}

/**
 * Rewrites `\d`, `\s` and `\w` in a regular expression so that they cover all of Unicode, as in Redis. Outside brackets
 * it also rewrites `\D`, `\S` and `\W`.
 */
function withUnicodeClasses(pattern: string): string {
  let isInBrackets = false;
  return pattern.replaceAll(/\\.|\[:\^?[a-z]{1,8}:\]|\[\^?\]?|\]/gs, (token) => {
    const isEscape = token.startsWith("\\");
    if (!isEscape && !token.startsWith("[:")) isInBrackets = token !== "]";
    const members = isEscape ? UNICODE_CLASSES[token[1]!.toLowerCase()] : undefined;
    if (members === undefined) return token;
    const isOpposite = token !== token.toLowerCase();
    if (isInBrackets) return isOpposite ? token : members;
    return `[${isOpposite ? "^" : ""}${members}]`;
  });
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
