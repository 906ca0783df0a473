/** Reads the metrics of a server process. */

import type { Server } from "./process.ts";

/** The flags that make a server offer its metrics. */
export const WITH_METRICS = ["--http", "127.0.0.1:0"];

/** The present value of a metric without labels. */
export async function metricOf({ process }: Server, name: string): Promise<number> {
  const [, origin] = await process.errorLine(/^the cluster on a page.*?(http:\/\/[\d.:]+)/);
  const text = await (await fetch(`${origin}/metrics`)).text();
  const value = new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1];
  if (value === undefined) throw new Error(`${origin} has no metric ${name}`);
  return Number(value);
}
