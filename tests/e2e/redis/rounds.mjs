/** Runs workloads in rounds until SIGTERM, and prints the lines that failovers.ts expects. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

export const port = Number(process.argv[2]);
export const range = (count) => Array.from({ length: count }, (_, i) => i);

/** Each workload returns `round`, which gets its number from 1, and perhaps `check`, which gets the number of rounds. */
export async function runInRounds(workloads, pauseMs) {
  let isStopping = false;
  process.once("SIGTERM", () => isStopping = true);
  await Promise.all(
    Object.entries(workloads).map(async ([name, start]) => {
      try {
        const { round, check } = await start();
        let rounds = 0;
        for (; !isStopping; await sleep(pauseMs)) {
          await round(++rounds);
          console.log(`round ${name}`);
        }
        await check?.(rounds);
        console.log(`ok ${name}`);
      } catch (error) {
        console.log(`failed ${name}: ${JSON.stringify(error.stack ?? error)}`);
      }
    }),
  );
  process.exit(0);
}
