/** Parses the paths in commands that a Valkey has logged. Its grammar is not Redis', and clients of kv never use it. */

import { finished } from "../../steps.ts";
import { numberText } from "../numbers.ts";
import { parse } from "../parser.ts";
import { PathScanner } from "../path_scanner.ts";
import { type Json, JsonError, quoted, SHORT_ESCAPES } from "../text.ts";

/** One step of a path. Names are canonical text. */
export type ValkeyStep =
  | { readonly type: "names"; readonly names: readonly string[] }
  | { readonly type: "indexes"; readonly indexes: readonly number[] }
  | { readonly type: "slice"; readonly start: number; readonly end: number; readonly stride: number }
  | { readonly type: "children" }
  | { readonly type: "descendants" }
  /** A `$` after `..` or `*`, which only the root passes. */
  | { readonly type: "root" }
  | { readonly type: "filter"; readonly condition: ValkeyCondition }
  /** The rest of a path that cannot be parsed. Valkey parses as it selects, so it fails only if a value gets here. */
  | { readonly type: "malformed"; readonly error: JsonError };

export type ValkeyCondition = Test | {
  readonly type: "all" | "any";
  readonly parts: readonly ValkeyCondition[];
};

/** A test in a filter. Without a comparison, it holds if the member exists. */
export interface Test {
  readonly type: "test";
  /** The member of `@` that is tested, or undefined for `@` itself. */
  readonly name: string | undefined;
  /** The element of that member that is tested in its place. */
  readonly element?: number | "any";
  readonly comparison?: Comparison | undefined;
}

export interface Comparison {
  /** The signs of the subject's order against the operand for which the comparison holds. */
  readonly signs: readonly number[];
  /** A scalar, or the path from the root to one. */
  readonly operand: Json | readonly ValkeyStep[];
}

const SIGNS: Readonly<Record<string, readonly number[]>> = {
  "<": [-1],
  "<=": [-1, 0],
  "==": [0],
  "!=": [-1, 1],
  ">=": [0, 1],
  ">": [1],
};

const OPERATOR = /[<>]=?|[=!]=/y;
const NAME = /[^.[\]()<>=!'" |&]+/y;
const DOT = /\.(?!\.)/y;
const INTEGER = /[+-]?\d+/y;
const NUMBER = /-?\d+(?:\.\d+)?(?:e[+-]?\d+)?/iy;
const WORD = /true|false|null/y;
const STRING = /(["']).*?(?<!\\)\1/sy;
const FILTER_AHEAD = /(?=\[\?)/y;
const OPERAND_END = /(?=[)<>=!|&])/y;

/** Returns the steps of a path, which is a binary string. */
export function parseValkeyPath(text: string): readonly ValkeyStep[] {
  return new ValkeyPathParser(text, 0).path();
}

/** Parses by recursive descent. It allows blanks between any two tokens, which is more than Valkey does. */
class ValkeyPathParser extends PathScanner {
  path(): ValkeyStep[] {
    const steps: ValkeyStep[] = [];
    try {
      if (!this.accept("$")) this.match(DOT);
      while (this.match(/$/y) === undefined) steps.push(...this.#steps(steps.length));
    } catch (error) {
      if (!(error instanceof JsonError)) throw error;
      steps.push({ type: "malformed", error });
    }
    return steps;
  }

  /** Parses the next element of a path. */
  #steps(depth: number): ValkeyStep[] {
    this.checkDepth(depth);
    if (this.accept("..")) return this.#withRoot({ type: "descendants" });
    this.accept(".");
    if (this.match(/\*(?:\.(?!\.))?|\[ *\* *\]/y) !== undefined) {
      // A wildcard right before a filter has no effect.
      return this.match(FILTER_AHEAD) === undefined ? this.#withRoot({ type: "children" }) : [];
    }
    if (!this.accept("[")) return [{ type: "names", names: [this.#bareName()] }];
    const step = this.accept("?")
      ? { type: "filter", condition: this.#condition(depth + 1) } as const
      : this.#names() ?? this.#indexes();
    this.expect("]");
    return [step];
  }

  #withRoot(step: ValkeyStep): ValkeyStep[] {
    return this.accept("$") ? [step, { type: "root" }] : [step];
  }

  #names(): ValkeyStep | undefined {
    const first = this.#quotedName();
    if (first === undefined) return undefined;
    const names = [first];
    while (this.accept(",")) names.push(this.#quotedName() ?? this.fail("a name in quotes"));
    return { type: "names", names };
  }

  #indexes(): ValkeyStep {
    const first = this.#integer();
    if (this.accept(":")) {
      const end = this.#integer() ?? Infinity;
      const stride = this.accept(":") ? this.#integer() ?? 1 : 1;
      return { type: "slice", start: first ?? 0, end, stride: stride || this.fail("a step other than 0") };
    }
    const indexes = [first ?? this.fail("an index")];
    while (this.accept(",")) indexes.push(this.#integer() ?? this.fail("an index"));
    return { type: "indexes", indexes };
  }

  #condition(depth: number): ValkeyCondition {
    this.checkDepth(depth);
    const alternatives: ValkeyCondition[] = [];
    do {
      const parts: ValkeyCondition[] = [];
      do parts.push(this.#factor(depth + 1)); while (this.accept("&&"));
      alternatives.push({ type: "all", parts });
    } while (this.accept("||"));
    return { type: "any", parts: alternatives };
  }

  #factor(depth: number): ValkeyCondition {
    if (!this.accept("(")) return this.#test(depth);
    const condition = this.#condition(depth);
    this.expect(")");
    return condition;
  }

  #test(depth: number): Test {
    this.checkDepth(depth);
    if (this.accept("@")) {
      const subject = this.#subject(depth);
      const signs = this.#signs();
      return signs === undefined
        ? subject
        : { ...subject, comparison: { signs, operand: this.#operand(depth) } };
    }
    const operand = this.#operand(depth);
    const signs = (this.#signs() ?? this.fail("a comparison")).map((sign) => -sign);
    this.expect("@");
    return { ...this.#subject(depth), comparison: { signs, operand } };
  }

  /** Parses what follows `@`: at most one member, and then an index or a filter of its elements. */
  #subject(depth: number): Test {
    const hasDot = this.accept(".");
    let name: string | undefined;
    if (this.accept("[")) {
      name = this.#quotedName() ?? this.fail("a name in quotes");
      this.expect("]");
    } else if (hasDot) name = this.#bareName();
    if (!this.accept("[")) return { type: "test", name };
    if (!this.accept("?")) {
      const element = this.#integer() ?? this.fail("an index");
      this.expect("]");
      return { type: "test", name, element };
    }
    this.expect("(");
    const { comparison } = this.#test(depth + 1);
    this.expect(")");
    this.expect("]");
    return { type: "test", name, element: "any", comparison };
  }

  #signs(): readonly number[] | undefined {
    return SIGNS[this.match(OPERATOR) ?? ""];
  }

  #operand(depth: number): Comparison["operand"] {
    if (this.accept("$")) {
      const steps: ValkeyStep[] = [];
      while (this.match(OPERAND_END) === undefined) steps.push(...this.#steps(depth + steps.length));
      return steps;
    }
    const string = this.match(STRING);
    if (string?.startsWith('"')) return canonical(string);
    if (string !== undefined) {
      return canonical(`"${string.slice(1, -1).replaceAll("\\'", "'").replaceAll('"', '\\"')}"`);
    }
    const number = this.match(NUMBER);
    return (number === undefined ? this.match(WORD) : numberText(number, "nearest")) ?? this.fail("a value");
  }

  #bareName(): string {
    return quoted(this.match(NAME) ?? this.fail("a name"));
  }

  /** Parses a name in quotes, if one is next. Double quotes have all of JSON's escapes, and single ones only some. */
  #quotedName(): string | undefined {
    const string = this.match(STRING);
    if (string === undefined) return undefined;
    if (string.startsWith('"')) return canonical(string);
    return quoted(
      string.slice(1, -1).replaceAll(/\\([\\'bfnrt])/g, (_, mark) => SHORT_ESCAPES.get(mark) ?? mark),
    );
  }

  #integer(): number | undefined {
    const text = this.match(INTEGER);
    return text === undefined ? undefined : Number(text);
  }
}

function canonical(string: string): string {
  return finished(parse({ spend: () => {} }, string, "nearest")).text;
}
