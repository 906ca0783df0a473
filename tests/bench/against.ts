/** The flag `--against` of the benchmarks that run this kv, Redis and any number of others in turns. */

import { listOf, text } from "../runner/flags.ts";
import { PROJECT } from "../runner/jobs.ts";
import { buildChosen } from "./binary.ts";
import { subjectOf } from "./meter/subjects.ts";
import { pairOf, type Store } from "./sweep/standalone_server.ts";

export const AGAINST = listOf(
  text("also measure these: a commit, a checkout, a packed kv or a redis-server", "OTHER"),
  undefined,
);
export const AGAINST_NOTE = "Beside a commit or a checkout, this version runs from its source too.";

/** Builds or checks out the stores: this kv, Redis, and the others. `scratch` is a directory for the checkouts. */
export async function storesOf(
  against: readonly string[] | undefined,
  scratch: string,
): Promise<[ours: Store, redis: Store, ...others: Store[]]> {
  const [chosen, redis] = pairOf(undefined);
  const others: Store[] = [];
  for (const name of new Set(against)) others.push(await subjectOf(name, scratch));
  const isFromSource = others.some(({ program }) => program?.endsWith("/scripts/kv"));
  if (!isFromSource) buildChosen();
  return [isFromSource ? { ...chosen, program: `${PROJECT}/scripts/kv` } : chosen, redis, ...others];
}
