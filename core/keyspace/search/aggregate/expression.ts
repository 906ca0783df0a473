/** Parses the expressions of APPLY and FILTER into functions of a row. */

import { DEPTH_MAX, QUERY_BYTES_MAX, TOKENS_MAX } from "../limits.ts";
import { unescaped } from "../text.ts";
import { compareValues, numberOf, operandOf, type Value } from "../values.ts";
import { type Fuel, refuse, shown, syntaxError, unsupported } from "../words.ts";
import { FUNCTIONS } from "./functions.ts";

const TOKEN_FUEL = 0.05;
const BYTES_PER_FUEL = 64;
/**
 * Matches one token of an expression. As in Redis, a sign before a digit belongs to the number, so `@n+1` is an error,
 * and `@n + 1` is a sum.
 */
const TOKEN =
  /\s*(@(?:[\w\x80-\xff]|\\.)+|[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|\w+|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[<>=!]=|&&|\|\||\S)/isy;

type Evaluate = (row: ReadonlyMap<string, Value>, fuel: Fuel) => Value;

/**
 * Where an expression stands: in a stage of FT.AGGREGATE, or as the FILTER of an index. In a stage, a missing property is
 * an error. In an index it makes a comparison false, as in Redis.
 */
type Place = "stage" | "index";

/** The value of a missing property in the FILTER of an index. It is told from an empty list by its identity. */
const MISSING: Value = [];

/** A parsed expression. */
export interface Expression {
  readonly evaluate: Evaluate;
  /** The names of the properties that the expression reads. */
  readonly properties: readonly string[];
  /** The fuel that one evaluation costs, apart from that for long texts. */
  readonly fuel: number;
}

/** Whether FILTER lets a row with this value pass. */
export function isTrue(value: Value): boolean {
  return Array.isArray(value) ? value.length > 0 : value !== null && value !== 0 && value !== "";
}

type Operator = (left: Evaluate, right: Evaluate, place: Place) => Evaluate;

function arithmetic(calculate: (a: number, b: number) => number): Operator {
  const operand = (value: Value) => operandOf(value) ?? refuse("Error converting an operand to a number");
  return (left, right) => (row, fuel) => calculate(operand(left(row, fuel)), operand(right(row, fuel)));
}

function comparison(holds: (order: number) => boolean): Operator {
  return (left, right, place) => (row, fuel) => {
    const a = left(row, fuel);
    const b = right(row, fuel);
    if (a === MISSING || b === MISSING) return 0;
    return Number(holds(place === "index" && areUnordered(a, b) ? NaN : compareValues(a, b)));
  };
}

/** Whether one value is a number, and the other does not spell one. Null is less than every number. */
function areUnordered(a: Value, b: Value): boolean {
  if (a === null || b === null) return false;
  if (typeof a === "number") return numberOf(b) === undefined;
  return typeof b === "number" && numberOf(a) === undefined;
}

const NOT_PRECEDENCE = 3;
const COMPARISON_PRECEDENCE = 4;
const POWER_PRECEDENCE = 7;
/** The binary operators and their precedence. */
const OPERATORS = new Map<string, readonly [number, Operator]>([
  ["||", [1, (left, right) => (row, fuel) => Number(isTrue(left(row, fuel)) || isTrue(right(row, fuel)))]],
  ["&&", [2, (left, right) => (row, fuel) => Number(isTrue(left(row, fuel)) && isTrue(right(row, fuel)))]],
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
 * beside another property, as a condition under `!`, and where a function needs a number.
 */
export function parseExpression(
  text: string,
  place: Place = "stage",
  isNumericText: (property: string) => boolean = () => false,
): Expression {
  if (text.length > QUERY_BYTES_MAX) refuse(`an expression has at most ${QUERY_BYTES_MAX} bytes`);
  const parser = new Parser(text, place, isNumericText);
  const evaluate = parser.expression(0, 0);
  parser.expect("");
  return { evaluate, properties: [...parser.properties], fuel: parser.tokens * TOKEN_FUEL };
}

class Parser {
  readonly properties = new Set<string>();
  tokens = 0;
  /** The next token, which is empty at the end, and where it ends. */
  #token = "";
  #end = 0;
  /** The name of each operand that is only a property. */
  readonly #names = new Map<Evaluate, string>();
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

  expression(above: number, depth: number): Evaluate {
    if (depth > DEPTH_MAX) refuse(`an expression nests at most ${DEPTH_MAX} levels`);
    let first = this.#operand(depth + 1);
    // A chain is evaluated in a loop, since a filter may have thousands of alternatives.
    const links: Evaluate[] = [];
    let sofar: Value = null;
    for (;;) {
      const [precedence, operator] = OPERATORS.get(this.#token) ?? [0];
      if (operator === undefined || precedence <= above) break;
      this.#next();
      let right = this.expression(precedence === POWER_PRECEDENCE ? precedence - 1 : precedence, depth + 1);
      const comparesProperties = precedence === COMPARISON_PRECEDENCE && links.length === 0 &&
        this.#names.has(first) && this.#names.has(right);
      if (comparesProperties || (precedence < NOT_PRECEDENCE && this.#isNegated)) {
        if (links.length === 0) first = this.#asNumber(first);
        right = this.#asNumber(right);
      }
      links.push(operator(() => sofar, right, this.place));
    }
    if (links.length === 0) return first;
    return (row, fuel) => {
      sofar = first(row, fuel);
      for (const link of links) sofar = link(row, fuel);
      return sofar;
    };
  }

  #operand(depth: number): Evaluate {
    if (!/^([\w(!+-]|[@"'.].)/s.test(this.#token)) this.#fail();
    const token = this.#next();
    if (token === "(") {
      const inner = this.expression(0, depth);
      this.expect(")");
      return inner;
    }
    if (token === "!") return this.#negation(depth);
    if (token === "-" || token === "+") {
      return OPERATORS.get(token)![1](() => 0, this.expression(POWER_PRECEDENCE, depth), this.place);
    }
    if (token.startsWith("@")) return this.#property(unescaped(token.slice(1)));
    if (this.#accept("(")) return this.#call(token.toLowerCase(), depth);
    if (token.toUpperCase() === "NULL") return () => null;
    const value = /^["']/.test(token) ? unescaped(token.slice(1, -1)) : numberOf(token) ?? this.#fail();
    return () => value;
  }

  #negation(depth: number): Evaluate {
    this.#isNegated = !this.#isNegated;
    const operand = this.expression(NOT_PRECEDENCE, depth);
    const inner = this.#isNegated ? this.#asNumber(operand) : operand;
    this.#isNegated = !this.#isNegated;
    return (row, fuel) => Number(!isTrue(inner(row, fuel)));
  }

  #property(name: string): Evaluate {
    const missing = this.place === "index"
      ? () => MISSING
      : () => refuse(`Could not find the value of ${shown(name)}; test it with exists()`);
    const evaluate: Evaluate = (row) => row.has(name) ? row.get(name)! : missing();
    this.properties.add(name);
    this.#names.set(evaluate, name);
    return evaluate;
  }

  /** Makes an operand give a number if it is the text of a NUMERIC field. Any other operand stays as it is. */
  #asNumber(operand: Evaluate): Evaluate {
    const name = this.#names.get(operand);
    if (name === undefined || !this.isNumericText(name)) return operand;
    return (row, fuel) => {
      const value = operand(row, fuel);
      return numberOf(value) ?? value;
    };
  }

  /** The function `exists`. A null exists, and so does the result of any expression that does not fail. */
  #existence(operand: Evaluate): Evaluate {
    const name = this.#names.get(operand);
    if (name !== undefined) return (row) => Number(row.has(name));
    return (row, fuel) => Number(operand(row, fuel) !== MISSING);
  }

  #call(name: string, depth: number): Evaluate {
    if (name === "exists") {
      const operand = this.expression(0, depth);
      this.expect(")");
      return this.#existence(operand);
    }
    const args: Evaluate[] = [];
    while (!this.#accept(")")) {
      if (args.length > 0) this.expect(",");
      args.push(this.expression(0, depth));
    }
    if (name === "case" && args.length === 3) {
      return (row, fuel) => args[isTrue(args[0]!(row, fuel)) ? 1 : 2]!(row, fuel);
    }
    const builtin = FUNCTIONS.get(name) ?? unsupported(`the function ${shown(name)}`);
    if (args.length < builtin.min || args.length > builtin.max) {
      refuse(`Function ${shown(name)} does not take ${args.length} arguments`);
    }
    for (let i = builtin.numbersFrom ?? args.length; i < args.length; i++) args[i] = this.#asNumber(args[i]!);
    return (row, fuel) => {
      const values = args.map((arg) => arg(row, fuel));
      if (values.includes(MISSING)) refuse(`An argument of ${shown(name)} is missing`);
      for (const value of values) if (typeof value === "string") fuel.spend(value.length / BYTES_PER_FUEL);
      return builtin.call(values);
    };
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
