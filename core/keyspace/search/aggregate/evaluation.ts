/**
 * Runs an expression on one row. An expression is a list of instructions for a stack machine, so that its evaluation can
 * pause anywhere, and a cheap one costs no generator for each operator.
 */

import { assert } from "../../../platform/assert.ts";
import type { Value } from "../values.ts";

/** The fuel after which {@link Evaluation.advance} returns. */
const STEP_FUEL = 500;

/** Long work with a result of type `T`. It yields the fuel that it has used since its last yield. */
export type Work<T> = Generator<number, T, void>;

/** Takes its operands from the evaluation's stack, and leaves its result there. */
export type Instruction = (evaluation: Evaluation) => void;

/** The instructions that leave the value of one expression on the stack. */
export type Code = readonly Instruction[];

/** One evaluation in progress. It counts its fuel, and leaves it to its caller to spend that. */
export class Evaluation {
  readonly stack: Value[] = [];
  #next = 0;
  /** The function call that has begun. Its result goes on the stack before the next instruction runs. */
  #work: Work<Value> | undefined;
  /** The fuel that the current step has used. */
  #fuel = 0;

  constructor(private readonly code: Code, readonly row: ReadonlyMap<string, Value>) {}

  /** Whether {@link pop} gives the expression's value. */
  get isDone(): boolean {
    return this.#work === undefined && this.#next === this.code.length;
  }

  /** Takes one short step, and returns its fuel. Throws CommandError if the expression fails on this row. */
  advance(): number {
    this.#fuel = 0;
    while (this.#fuel < STEP_FUEL && !this.isDone) {
      if (this.#work === undefined) this.code[this.#next++]!(this);
      else this.#continue(this.#work);
    }
    return this.#fuel;
  }

  #continue(work: Work<Value>): void {
    const step = work.next();
    if (!step.done) return this.charge(step.value);
    this.#work = undefined;
    this.stack.push(step.value);
  }

  pop(): Value {
    assert(this.stack.length > 0, "an instruction has its operands");
    return this.stack.pop()!;
  }

  /** Leaves out the next instructions. */
  skip(count: number): void {
    this.#next += count;
  }

  charge(fuel: number): void {
    this.#fuel += fuel;
  }

  /** Pushes the result of this work, once the following steps have finished it. */
  begin(work: Work<Value>): void {
    this.#work = work;
  }
}
