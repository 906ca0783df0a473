/** Tells who leads an election. A candidate waits for the lock of that name, with a value: see `lock/content.ts`. */

import type { CallOptions, Client, Leader, Versioned } from "./api.ts";
import { checkLevel } from "./level.ts";
import { leaderIn } from "./lock/content.ts";
import { KvError } from "../platform/errors.ts";

/** Resolves with the present leader, or with undefined if nobody leads. */
export async function leaderOf(
  client: Pick<Client, "get" | "ring">,
  name: string,
  options?: CallOptions,
): Promise<Leader | undefined> {
  const found = await client.get(name, options);
  checkLevel(await client.ring(), "an election");
  return found && checkedLeader(name, found);
}

/** Yields the present leader and then each new one, and undefined whenever nobody leads. It skips renewals. */
export async function* leadersOf(
  client: Pick<Client, "watch" | "ring">,
  name: string,
  options?: CallOptions,
): AsyncGenerator<Leader | undefined, void> {
  let isFirst = true;
  let token: number | undefined;
  for await (const change of client.watch(name, options)) {
    if (isFirst) checkLevel(await client.ring(), "an election");
    if (change.type === "gap" || (change.type === "ready" && !isFirst)) continue;
    const leader = change.type === "put" ? checkedLeader(name, change) : undefined;
    if (isFirst || leader?.token !== token) yield leader;
    isFirst = false;
    token = leader?.token;
  }
}

function checkedLeader(name: string, found: Versioned): Leader {
  const leader = leaderIn(found);
  if (leader !== undefined) return leader;
  const what = `the key ${JSON.stringify(name)} holds a plain lock or value, not an election`;
  throw new KvError("refused", `${what}: give the election a name of its own`);
}
