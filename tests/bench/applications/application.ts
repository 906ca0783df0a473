/** What `bench applications` knows of an application: its data, and the commands of its operations. */

import type { SeededRandom } from "../../sim/world/random.ts";

export type Word = string | number;
export type Call = readonly Word[];
/** The pipelines of one operation. Each is sent when the one before has its replies. */
export type Operation = readonly (readonly Call[])[];

export interface Application {
  /** What its data are, for the row of the first start. Without it, there is no such row. */
  readonly dump?: string;
  /** The rounds of each task. The first one is cold, and the last third is warm. */
  readonly rounds: number;
  /** Yields the commands that make its data. */
  data(random: SeededRandom): Iterable<Call>;
  readonly tasks: readonly Task[];
}

/** One kind of operation. */
export interface Task {
  readonly title: string;
  /** The operations of one round. */
  readonly operations: number;
  /** Replaces the rounds of its application. */
  readonly rounds?: number;
  /** The connections that share them. Default: 1. */
  readonly clients?: number;
  readonly timeout?: Timeout;
  /** @param number counts the task's operations, through all rounds */
  operation(random: SeededRandom, number: number): Operation;
}

/** The default timeout of the clients that have such a task. */
export interface Timeout {
  readonly client: string;
  readonly seconds: number;
  /** How much of `unit` the task has. The wait for a reply grows with that. */
  readonly size: number;
  readonly unit: string;
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

export function transaction(calls: readonly Call[]): Call[] {
  return [["MULTI"], ...calls, ["EXEC"]];
}

/** Draws a rank below `count` by Zipf's law, which the words of a text follow. */
export function zipf(random: SeededRandom, count: number): number {
  return Math.floor(Math.exp(random.number() * Math.log(count + 1))) - 1;
}

/** Draws a text of this length that does not compress to nothing. */
export function textOf(random: SeededRandom, length: number): string {
  return random.bytes(Math.ceil(length * 3 / 4)).toBase64().slice(0, length);
}

/** Formats a count as the manual does. */
export function counted(count: number): string {
  return count.toLocaleString("en-US");
}
