/** The cluster that a replay writes to. */

import { keyCount } from "./snapshot.ts";
import { presentIndexes } from "../../bulk/indexes.ts";
import type { Client } from "../../client/api.ts";
import { CATALOG_KEY } from "../../keyspace/redis/scripting/libraries.ts";
import { KvError } from "../../platform/errors.ts";
import { RedisCalls } from "../../router/calls.ts";
import { Replayer, type ReplayParts } from "../../router/replay.ts";
import { createRouter } from "../../router/router.ts";

/** The timeout of a write. It outlasts a failover, since a snapshot that fails must start over. */
const WRITE_TIMEOUT_MS = 60_000;

/**
 * Returns the router and the ports by which the commands of a followed Redis are written to the client's cluster. The
 * router's connections close with the client.
 */
export function replayParts(client: Client): ReplayParts {
  return client.attach((own) => {
    const backend = createRouter({ ...own, timeoutMs: WRITE_TIMEOUT_MS });
    return { client, backend, clock: own.clock, random: own.random, close: () => backend.close() };
  });
}

/** Describes the cluster's data that a snapshot would replace, or returns undefined if there is none. */
export async function contentOf({ client, backend }: ReplayParts): Promise<string | undefined> {
  const keys = await keyCount(client);
  if (keys > 0) return `${keys} keys`;
  const libraries = await new RedisCalls(client, backend).callIn(0)("script", CATALOG_KEY, "list");
  if (libraries !== "[]") return "function libraries";
  return (await presentIndexes(client)).length > 0 ? "search indexes" : undefined;
}

/**
 * Makes the `Replayer` by which an import writes a Redis' commands to the cluster. It does not fence off an earlier
 * writer yet. Unless `replaces` is set, the cluster must be empty or follow this source already.
 */
export async function importReplayer(client: Client, source: string, replaces: boolean): Promise<Replayer> {
  const parts = replayParts(client);
  const { following } = await client.ring();
  const content = replaces || following?.source === source ? undefined : await contentOf(parts);
  if (content === undefined) return new Replayer(parts, { source, runner: "import" }, following);
  throw new KvError(
    "invalid",
    `this cluster has ${content}, which would be deleted. To allow that, add --replace`,
  );
}
