/** The instructions into which the operators and calls of an expression are parsed. */

import { COMPUTED_BYTES_MAX } from "../limits.ts";
import { compareValues, numberOf, operandOf, type Value } from "../values.ts";
import { refuse, shown } from "../words.ts";
import type { Code, Instruction, Work } from "./evaluation.ts";
import type { Builtin } from "./functions.ts";

/** The fuel of one token of an expression, apart from that for long texts. */
export const TOKEN_FUEL = 0.05;
const CALL_FUEL = 0.5;
/** An operator or a function may go through its operands once, at about this speed. */
const BYTES_PER_FUEL = 256;

/**
 * Where an expression stands: in a stage of FT.AGGREGATE, or as the FILTER of an index. In a stage, a missing property is
 * an error. In an index it makes a comparison false and fails a negation, as in Redis.
 *
 * The indexes that 0.9 has stored are lenient, and keep their documents. There a missing property under `!` is false, the
 * text of a NUMERIC field is a number as in a stage, and ordering a word against a number is false instead of an error.
 */
export type Place = "stage" | "index" | "lenient index";

/** The value of a missing property in the FILTER of an index. It is told from an empty list by its identity. */
export const MISSING: Value = [];

/** Whether FILTER lets a row with this value pass. */
export function isTrue(value: Value): boolean {
  return Array.isArray(value) ? value.length > 0 : value !== null && value !== 0 && value !== "";
}

/** Returns the instructions that follow those of the left operand. */
export type Operator = (right: Code, place: Place) => Code;

/** An instruction that replaces the value on top of the stack. */
export function unary(change: (value: Value) => Value): Instruction {
  return (evaluation) => {
    const value = evaluation.pop();
    evaluation.charge(fuelOf(value));
    evaluation.stack.push(change(value));
  };
}

function binary(combine: (a: Value, b: Value) => Value): Instruction {
  return (evaluation) => {
    const b = evaluation.pop();
    const a = evaluation.pop();
    evaluation.charge(fuelOf(a) + fuelOf(b));
    evaluation.stack.push(combine(a, b));
  };
}

/** The code that pushes this value. */
export function constant(value: Value): Code {
  return [({ stack }) => stack.push(value)];
}

/** The fuel of going through the value once. */
function fuelOf(value: Value): number {
  if (typeof value === "string") return value.length / BYTES_PER_FUEL;
  return Array.isArray(value) ? value.reduce<number>((sum, each) => sum + TOKEN_FUEL + fuelOf(each), 0) : 0;
}

const AS_OPERAND = unary((value) => operandOf(value) ?? refuse("Error converting an operand to a number"));
const AS_TRUTH = unary((value) => Number(isTrue(value)));

/** An operator that calculates with two numbers. */
export function arithmetic(calculate: (a: number, b: number) => number): Operator {
  const instruction = binary((a, b) => calculate(a as number, b as number));
  return (right) => [AS_OPERAND, ...right, AS_OPERAND, instruction];
}

/** The operator `||` or `&&`, which leaves its right operand out if the left one has the decisive truth. */
export function logical(decisive: boolean): Operator {
  return (right) => {
    const decide: Instruction = (evaluation) => {
      if (isTrue(evaluation.pop()) !== decisive) return;
      evaluation.stack.push(Number(decisive));
      evaluation.skip(right.length + 1);
    };
    return [decide, ...right, AS_TRUTH];
  };
}

/** An operator that gives 1 if `holds` accepts the order of its operands, and otherwise 0. */
export function comparison(holds: (order: number) => boolean): Operator {
  return (right, place) => [
    ...right,
    binary((a, b) => {
      if (a === MISSING || b === MISSING) return 0;
      if (place === "stage" || !areUnordered(a, b)) return Number(holds(compareValues(a, b)));
      const isOrdering = holds(-1) !== holds(1);
      if (isOrdering && place === "index") refuse("Error converting an operand to a number");
      return Number(holds(NaN));
    }),
  ];
}

/** The operator `!`. */
export function negation(place: Place): Instruction {
  return unary((value) => {
    if (value === MISSING && place === "index") refuse("The operand of ! is missing");
    return Number(!isTrue(value));
  });
}

/** The function `case`, which evaluates only one of its branches. */
export function choice(condition: Code, ifTrue: Code, ifFalse: Code): Code {
  const choose: Instruction = (evaluation) =>
    evaluation.skip(isTrue(evaluation.pop()) ? 0 : ifTrue.length + 1);
  return [...condition, choose, ...ifTrue, (evaluation) => evaluation.skip(ifFalse.length), ...ifFalse];
}

/** An instruction that calls the function with this many values of the stack. */
export function calling(name: string, { call }: Builtin, count: number): Instruction {
  return (evaluation) => {
    const values = evaluation.stack.splice(evaluation.stack.length - count);
    if (values.includes(MISSING)) refuse(`An argument of ${shown(name)} is missing`);
    evaluation.charge(CALL_FUEL + fuelOf(values));
    const result = call(values);
    if (isWork(result)) evaluation.begin(result);
    else evaluation.stack.push(result);
  };
}

function isWork(result: Value | Work<Value>): result is Work<Value> {
  return typeof result === "object" && result !== null && !Array.isArray(result);
}

/**
 * An instruction that empties the last of `count` arguments of `format`, if those before it are too long for a result.
 * The call then fails or ignores it, and thousands of long arguments would fill the memory.
 */
export function droppingFutile(count: number): Instruction {
  return (evaluation) => {
    const { stack } = evaluation;
    const last = stack.at(-1)!;
    if (fuelOf(last) < 1) return;
    const before = stack.slice(-count, -1);
    evaluation.charge(count * TOKEN_FUEL);
    if (textLengthOf(before) > COMPUTED_BYTES_MAX) stack[stack.length - 1] = "";
  };
}

/** The length of the texts in a value. */
function textLengthOf(value: Value): number {
  if (typeof value === "string") return value.length;
  return Array.isArray(value) ? value.reduce<number>((sum, each) => sum + textLengthOf(each), 0) : 0;
}

/** Whether one value is a number, and the other does not spell one. Null is less than every number. */
function areUnordered(a: Value, b: Value): boolean {
  if (a === null || b === null) return false;
  if (typeof a === "number") return numberOf(b) === undefined;
  return typeof b === "number" && numberOf(a) === undefined;
}
