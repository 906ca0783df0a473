/** What a load of `bench width` is, and what the loads share. */

import { times } from "../meter/loads.ts";
import type { Command } from "../sweep/pipeline.ts";
import type { Deployment } from "./deployment.ts";

/** Prepares a round, and resolves with the work that is measured. That resolves with its number of operations. */
export type Load = (on: Deployment) => Promise<Work> | Work;
export type Work = () => Promise<number>;

export const VALUE = "x".repeat(100);
const COMMANDS_OF_PIPELINE = 500;

/** Sends the commands numbered from 0 to `count - 1`, in pipelines. */
export async function fill(on: Deployment, count: number, command: (n: number) => Command): Promise<void> {
  using client = on.pipeline();
  for (let first = 0; first < count; first += COMMANDS_OF_PIPELINE) {
    await client.call(...times(Math.min(COMMANDS_OF_PIPELINE, count - first), (n) => command(first + n)));
  }
}

/** Returns work that takes `count` steps, `width` of them at a time. */
export function repeated(count: number, step: (n: number) => Promise<unknown>, width = 1): Work {
  return async () => {
    let next = 0;
    await Promise.all(times(width, async () => {
      while (next < count) await step(next++);
    }));
    return count;
  };
}

/** Counts each operation of the work as `size` operations. */
export function eachOf(size: number, work: Work): Work {
  return async () => size * await work();
}
