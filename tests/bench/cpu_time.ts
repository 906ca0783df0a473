/** CPU time per process, which says more than throughput when several processes share the cores. */

import { setTimeout as sleep } from "node:timers/promises";

/** A server is idle when it has used less than this share of a core for this long. */
const IDLE = { share: 0.05, ms: 40, triesMax: 100 };

/** A process that a benchmark watches. */
export interface Watched {
  readonly name: string;
  readonly pid: number;
}

/** The CPU time of each process so far, over all threads, in microseconds. Needs --allow-all to read /proc. */
export function usedUs(processes: readonly Pick<Watched, "pid">[]): number[] {
  return processes.map(({ pid }) => {
    let ns = 0;
    for (const { name } of Deno.readDirSync(`/proc/${pid}/task`)) {
      ns += Number(Deno.readTextFileSync(`/proc/${pid}/task/${name}/schedstat`).split(" ")[0]);
    }
    return ns / 1000;
  });
}

/** The kernel counts the CPU time of a whole process in steps of this many microseconds. */
export const TICK_US = 10_000;

/** Like {@link usedUs}, but coarse, and with the threads that have ended. */
export function tickedUs({ pid }: Pick<Watched, "pid">): number {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ").at(-1)!.split(" ");
  return (Number(fields[11]) + Number(fields[12])) * TICK_US;
}

/** Returns the CPU time that the server spends on `work`, over all threads, and until it is idle again. */
export async function cpuMsUntilIdle(
  server: Pick<Watched, "pid">,
  work: () => Promise<void>,
): Promise<number> {
  await untilIdle(server);
  const beforeMs = usedMs(server);
  const beforeTickedUs = tickedUs(server);
  await work();
  await untilIdle(server);
  // The exact figure lacks the threads that have ended meanwhile, as those of large commands do.
  const leastMs = (tickedUs(server) - beforeTickedUs - 2 * TICK_US) / 1000;
  return Math.max(usedMs(server) - beforeMs, leastMs, 0);
}

async function untilIdle(server: Pick<Watched, "pid">): Promise<void> {
  for (let tries = 0; tries < IDLE.triesMax; tries++) {
    const beforeMs = usedMs(server);
    await sleep(IDLE.ms);
    if (usedMs(server) - beforeMs < IDLE.share * IDLE.ms && !isRunnable(server)) return;
  }
}

function usedMs(server: Pick<Watched, "pid">): number {
  return usedUs([server])[0]! / 1000;
}

/** On a busy machine, a process that has used no CPU time may only have been waiting for a core. */
function isRunnable({ pid }: Pick<Watched, "pid">): boolean {
  return Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ").at(-1)!.startsWith("R");
}

/** Formats each process's CPU time per operation since `before`. */
export function usedLine(
  processes: readonly Watched[],
  before: readonly number[],
  operations: number,
): string {
  const parts = usedUs(processes).map((us, i) =>
    `${processes[i]!.name} ${((us - before[i]!) / operations).toFixed(1)} us`
  );
  return `  CPU time per operation: ${parts.join(", ")}`;
}
