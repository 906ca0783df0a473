/** Parses paths. JSONPath begins with `$`, `$.` or `$[`. Any other text is a legacy path, which has the same steps. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import type { Context } from "../context.ts";
import { numberText } from "./numbers.ts";
import { PathScanner } from "./path_scanner.ts";
import { type Json, JsonError, quoted } from "./text.ts";

const BYTES_PER_FUEL = 4;

/** One step of a path. Names are canonical text. */
export type Step =
  | { readonly type: "names"; readonly names: readonly string[] }
  | { readonly type: "indexes"; readonly indexes: readonly number[] }
  | { readonly type: "slice"; readonly start: number; readonly end: number; readonly stride: number }
  | { readonly type: "children" }
  /** The step `..`, which selects the value itself and all values below it. Another step always follows. */
  | { readonly type: "descendants" }
  | { readonly type: "filter"; readonly condition: Condition };

export type Condition =
  | { readonly type: "all" | "any"; readonly parts: readonly Condition[] }
  | { readonly type: "exists"; readonly operand: Operand }
  | {
    readonly type: "compare";
    readonly operator: Operator;
    readonly left: Operand;
    readonly right: Operand;
  };

export type Operand =
  | { readonly from: "literal"; readonly value: Json }
  | { readonly from: "@" | "$"; readonly steps: readonly Step[] };

const OPERATORS = [">=", ">", "<=", "<", "==", "!=", "=~"] as const;
export type Operator = typeof OPERATORS[number];

const NAME = /[\w\-`~+#%$^/:]+/y;
const INTEGER = /-?(?:[1-9]\d*|0)/y;
const STRIDE = /[1-9]\d*/y;
const NUMBER = /-?(?:[1-9]\d*|0)(?:\.\d+)?/y;
const WORD = /true|false|null/y;

const CHILDREN: Step = { type: "children" };
const DESCENDANTS: Step = { type: "descendants" };

/** A path as a client has sent it. It is parsed only when it is used, since a missing key is reported before a bad path. */
export class JsonPath {
  readonly isLegacy: boolean;
  readonly isRoot: boolean;
  #steps: readonly Step[] | undefined;

  /** @param text the path as a binary string; the default is the legacy root, for a command without a path */
  constructor(readonly text = ".") {
    this.isLegacy = text !== "$" && !text.startsWith("$.") && !text.startsWith("$[");
    this.isRoot = text === "$" || text === ".";
  }

  /** Returns the path's steps, which are parsed on first use. Throws a {@link JsonError} if the path is malformed. */
  steps(fuel: Pick<Context, "spend">): readonly Step[] {
    if (this.#steps !== undefined) return this.#steps;
    const { text } = this;
    if (this.isRoot) return this.#steps = [];
    fuel.spend(text.length / BYTES_PER_FUEL);
    checkUtf8(text);
    const prefix = !this.isLegacy ? "" : text.startsWith(".") ? "$" : "$.";
    return this.#steps = new PathParser(prefix + text, "$".length).path();
  }

  /** Whether the path can be parsed. It is for the commands that treat a malformed path as one without a match. */
  isWellFormed(fuel: Pick<Context, "spend">): boolean {
    try {
      this.steps(fuel);
      return true;
    } catch (error) {
      if (error instanceof JsonError) return false;
      throw error;
    }
  }
}

/** Refuses a binary string that is not UTF-8. */
export function checkUtf8(text: string): void {
  if (!/[\x80-\xff]/.test(text)) return;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytesFromBinary(text));
  } catch {
    throw new JsonError("Couldn't parse as UTF-8 string");
  }
}

/** Whether the steps can lead to only one place, whatever the document. */
export function isStatic(steps: readonly Step[]): boolean {
  return steps.every((step) => {
    if (step.type === "names") return step.names.length === 1;
    return step.type === "indexes" && step.indexes.length === 1;
  });
}

/** Parses by recursive descent. */
class PathParser extends PathScanner {
  path(): Step[] {
    const steps = this.#steps([], 0);
    if (this.at < this.text.length) throw this.error("`.`, `..` or `[`");
    return steps;
  }

  /** Adds steps for as long as there are any. */
  #steps(steps: Step[], depth: number): Step[] {
    for (;;) {
      this.checkDepth(depth + steps.length);
      if (this.accept("..")) steps.push(DESCENDANTS);
      else if (!this.accept(".") && this.text[this.at] !== "[") return steps;
      const step = this.accept("[") ? this.#bracket(depth + steps.length + 1) : this.#bareStep();
      if (step === undefined) throw this.error("a name, `*` or `[`");
      steps.push(step);
    }
  }

  #bareStep(): Step | undefined {
    if (this.accept("*")) return CHILDREN;
    const name = this.match(NAME);
    return name === undefined ? undefined : { type: "names", names: [`"${name}"`] };
  }

  #bracket(depth: number): Step {
    let step: Step;
    if (this.accept("*")) step = CHILDREN;
    else if (this.accept("?")) step = { type: "filter", condition: this.#condition(depth) };
    else step = this.#names() ?? this.#indexes();
    this.expect("]");
    return step;
  }

  #names(): Step | undefined {
    const first = this.#string();
    if (first === undefined) return undefined;
    const names = [first];
    while (this.accept(",")) names.push(this.#string() ?? this.fail("a name in quotes"));
    return { type: "names", names };
  }

  #indexes(): Step {
    const first = this.#integer();
    if (this.accept(":")) {
      const end = this.#integer() ?? Infinity;
      const stride = this.accept(":") ? Number(this.match(STRIDE) ?? 1) : 1;
      return { type: "slice", start: first ?? 0, end, stride };
    }
    const indexes = [first ?? this.fail("an index, a slice, a name in quotes, `*` or `?`")];
    while (this.accept(",")) indexes.push(this.#integer() ?? this.fail("an index"));
    return { type: "indexes", indexes };
  }

  /** Parses a filter's condition, in which `&&` binds more tightly than `||`. */
  #condition(depth: number): Condition {
    this.checkDepth(depth);
    const alternatives: Condition[] = [];
    do {
      const parts: Condition[] = [];
      do parts.push(this.#test(depth)); while (this.accept("&&"));
      alternatives.push(parts.length === 1 ? parts[0]! : { type: "all", parts });
    } while (this.accept("||"));
    return alternatives.length === 1 ? alternatives[0]! : { type: "any", parts: alternatives };
  }

  #test(depth: number): Condition {
    if (this.accept("(")) {
      const condition = this.#condition(depth + 1);
      this.expect(")");
      return condition;
    }
    const left = this.#operand(depth + 1);
    const operator = OPERATORS.find((each) => this.accept(each));
    if (operator === undefined) return { type: "exists", operand: left };
    return { type: "compare", operator, left, right: this.#operand(depth + 1) };
  }

  #operand(depth: number): Operand {
    for (const from of ["@", "$"] as const) {
      if (!this.accept(from)) continue;
      const first = this.#bareStep();
      return { from, steps: this.#steps(first === undefined ? [] : [first], depth) };
    }
    const value = this.#number() ?? this.#string() ?? this.match(WORD);
    return {
      from: "literal",
      value: value ?? this.fail("`@`, `$`, a number, a string, true, false or null"),
    };
  }

  #number(): Json | undefined {
    const text = this.match(NUMBER);
    return text === undefined
      ? undefined
      : numberText(text, "nearest") ?? this.fail("a number that a double can hold");
  }

  #integer(): number | undefined {
    const text = this.match(INTEGER);
    // Adding 0 turns -0 into 0.
    return text === undefined ? undefined : Number(text) + 0;
  }

  /**
   * Parses a quoted string, if one is next, and returns it as canonical text. A backslash escapes only itself and the
   * string's own quote.
   */
  #string(): string | undefined {
    const quote = this.accept('"') ? '"' : this.accept("'") ? "'" : undefined;
    if (quote === undefined) return undefined;
    const { text } = this;
    const start = this.at;
    for (; text[this.at] !== quote; this.at++) {
      if (this.at >= text.length) throw this.error("a closing quote");
      if (text[this.at] !== "\\") continue;
      const escaped = text[++this.at];
      if (escaped !== quote && escaped !== "\\") throw this.error("a quote or a backslash");
    }
    return quoted(text.slice(start, this.at++).replaceAll(/\\(.)/g, "$1"));
  }
}
