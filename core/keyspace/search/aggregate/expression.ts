/** Parses the expressions of APPLY and FILTER into instructions: see `evaluation.ts`. */

import { DEPTH_MAX, QUERY_BYTES_MAX, TOKENS_MAX } from "../limits.ts";
import { unescaped } from "../text.ts";
import { numberOf, type Value } from "../values.ts";
import { refuse, shown, syntaxError, unsupported } from "../words.ts";
import { type Code, Evaluation } from "./evaluation.ts";
import { FUNCTIONS } from "./functions.ts";
import {
  arithmetic,
  calling,
  choice,
  comparison,
  constant,
  droppingFutile,
  logical,
  MISSING,
  negation,
  type Operator,
  type Place,
  TOKEN_FUEL,
  unary,
} from "./instructions.ts";

/**
 * Matches one token of an expression. As in Redis, a sign before a digit belongs to the number, so `@n+1` is an error,
 * and `@n + 1` is a sum.
 */
const TOKEN =
  /\s*(@(?:[\w\x80-\xff]|\\.)+|[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|\w+|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[<>=!]=|&&|\|\||\S)/isy;

/** A parsed expression. */
export interface Expression {
  /** Begins to evaluate it on a row. */
  start(row: ReadonlyMap<string, Value>): Evaluation;
  /** The names of the properties that the expression reads. */
  readonly properties: readonly string[];
  /** The fuel that one evaluation costs, apart from that for long texts. */
  readonly fuel: number;
}

const NOT_PRECEDENCE = 3;
const COMPARISON_PRECEDENCE = 4;
const POWER_PRECEDENCE = 7;
/** The binary operators and their precedence. */
const OPERATORS = new Map<string, readonly [number, Operator]>([
  ["||", [1, logical(true)]],
  ["&&", [2, logical(false)]],
  ["==", [COMPARISON_PRECEDENCE, comparison((order) => order === 0)]],
  ["!=", [COMPARISON_PRECEDENCE, comparison((order) => order !== 0)]],
  ["<", [COMPARISON_PRECEDENCE, comparison((order) => order < 0)]],
  ["<=", [COMPARISON_PRECEDENCE, comparison((order) => order <= 0)]],
  [">", [COMPARISON_PRECEDENCE, comparison((order) => order > 0)]],
  [">=", [COMPARISON_PRECEDENCE, comparison((order) => order >= 0)]],
  ["+", [5, arithmetic((a, b) => a + b)]],
  ["-", [5, arithmetic((a, b) => a - b)]],
  ["*", [6, arithmetic((a, b) => a * b)]],
  ["/", [6, arithmetic((a, b) => a / b)]],
  ["%", [6, arithmetic((a, b) => a % b)]],
  ["^", [POWER_PRECEDENCE, arithmetic(Math.pow)]],
]);

/**
 * Parses one expression.
 *
 * @param isNumericText whether a property is a NUMERIC field that the row has as text. Such a text counts as a number
 * where a function needs a number. Except in the place `index`, it also does beside another property, and as a condition
 * under `!`.
 */
export function parseExpression(
  text: string,
  place: Place = "stage",
  isNumericText: (property: string) => boolean = () => false,
): Expression {
  if (text.length > QUERY_BYTES_MAX) refuse(`an expression has at most ${QUERY_BYTES_MAX} bytes`);
  const parser = new Parser(text, place, isNumericText);
  const code = parser.expression(0, 0);
  parser.expect("");
  const start = (row: ReadonlyMap<string, Value>) => new Evaluation(code, row);
  return { start, properties: [...parser.properties], fuel: parser.tokens * TOKEN_FUEL };
}

class Parser {
  readonly properties = new Set<string>();
  tokens = 0;
  /** The next token, which is empty at the end, and where it ends. */
  #token = "";
  #end = 0;
  /** The name of each operand that is only a property. */
  readonly #names = new Map<Code, string>();
  /** Whether the next token stands under an odd number of `!`. */
  #isNegated = false;

  constructor(
    private readonly text: string,
    private readonly place: Place,
    private readonly isNumericText: (property: string) => boolean,
  ) {
    this.#next();
  }

  expect(token: string): void {
    if (!this.#accept(token)) this.#fail();
  }

  expression(above: number, depth: number): Code {
    if (depth > DEPTH_MAX) refuse(`an expression nests at most ${DEPTH_MAX} levels`);
    let first = this.#operand(depth + 1);
    // A chain is parsed in a loop, since a filter may have thousands of alternatives.
    const links: Code[] = [];
    for (;;) {
      const [precedence, operator] = OPERATORS.get(this.#token) ?? [0];
      if (operator === undefined || precedence <= above) break;
      this.#next();
      let right = this.expression(precedence === POWER_PRECEDENCE ? precedence - 1 : precedence, depth + 1);
      const comparesProperties = precedence === COMPARISON_PRECEDENCE && links.length === 0 &&
        this.#names.has(first) && this.#names.has(right);
      const takesNumbers = comparesProperties || (precedence < NOT_PRECEDENCE && this.#isNegated);
      if (takesNumbers && this.place !== "index") {
        if (links.length === 0) first = this.#asNumber(first);
        right = this.#asNumber(right);
      }
      links.push(operator(right, this.place));
    }
    return links.length === 0 ? first : [first, ...links].flat();
  }

  #operand(depth: number): Code {
    if (!/^([\w(!+-]|[@"'.].)/s.test(this.#token)) this.#fail();
    const token = this.#next();
    if (token === "(") {
      const inner = this.expression(0, depth);
      this.expect(")");
      return inner;
    }
    if (token === "!") return this.#negation(depth);
    if (token === "-" || token === "+") {
      const operand = this.expression(POWER_PRECEDENCE, depth);
      return [...constant(0), ...OPERATORS.get(token)![1](operand, this.place)];
    }
    if (token.startsWith("@")) return this.#property(unescaped(token.slice(1)));
    if (this.#accept("(")) return this.#call(token.toLowerCase(), depth);
    if (token.toUpperCase() === "NULL") return constant(null);
    const value = /^["']/.test(token) ? unescaped(token.slice(1, -1)) : numberOf(token) ?? this.#fail();
    return constant(value);
  }

  #negation(depth: number): Code {
    this.#isNegated = !this.#isNegated;
    const operand = this.expression(NOT_PRECEDENCE, depth);
    const inner = this.#isNegated && this.place !== "index" ? this.#asNumber(operand) : operand;
    this.#isNegated = !this.#isNegated;
    return [...inner, negation(this.place)];
  }

  #property(name: string): Code {
    const missing = this.place !== "stage"
      ? () => MISSING
      : () => refuse(`Could not find the value of ${shown(name)}; test it with exists()`);
    const code: Code = [({ row, stack }) => stack.push(row.has(name) ? row.get(name)! : missing())];
    this.properties.add(name);
    this.#names.set(code, name);
    return code;
  }

  /** Makes an operand give a number if it is the text of a NUMERIC field. Any other operand stays as it is. */
  #asNumber(operand: Code): Code {
    const name = this.#names.get(operand);
    if (name === undefined || !this.isNumericText(name)) return operand;
    return [...operand, unary((value) => numberOf(value) ?? value)];
  }

  /** The function `exists`. A null exists, and so does the result of any expression that does not fail. */
  #existence(operand: Code): Code {
    const name = this.#names.get(operand);
    if (name !== undefined) return [({ row, stack }) => stack.push(Number(row.has(name)))];
    return [...operand, unary((value) => Number(value !== MISSING))];
  }

  #call(name: string, depth: number): Code {
    if (name === "exists") {
      const operand = this.expression(0, depth);
      this.expect(")");
      return this.#existence(operand);
    }
    const args: Code[] = [];
    while (!this.#accept(")")) {
      if (args.length > 0) this.expect(",");
      args.push(this.expression(0, depth));
    }
    if (name === "case" && args.length === 3) return choice(args[0]!, args[1]!, args[2]!);
    const builtin = FUNCTIONS.get(name) ?? unsupported(`the function ${shown(name)}`);
    if (args.length < builtin.min || args.length > builtin.max) {
      refuse(`Function ${shown(name)} does not take ${args.length} arguments`);
    }
    for (let i = builtin.numbersFrom ?? args.length; i < args.length; i++) args[i] = this.#asNumber(args[i]!);
    // The first argument of `format` is the template, which does not count towards the result.
    const pushing = name === "format"
      ? args.map((arg, i) => i < 2 ? arg : [...arg, droppingFutile(i)])
      : args;
    return [...pushing.flat(), calling(name, builtin, args.length)];
  }

  #accept(token: string): boolean {
    if (this.#token !== token) return false;
    this.#next();
    return true;
  }

  #next(): string {
    if (++this.tokens > TOKENS_MAX) refuse(`an expression has at most ${TOKENS_MAX} words and operators`);
    const passed = this.#token;
    TOKEN.lastIndex = this.#end;
    this.#token = TOKEN.exec(this.text)?.[1] ?? "";
    this.#end = this.#token === "" ? this.text.length : TOKEN.lastIndex;
    return passed;
  }

  #fail(): never {
    syntaxError({ offset: this.#end - this.#token.length, text: this.#token });
  }
}
