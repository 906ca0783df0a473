/** The client by which a server loads the data of its new cluster. */

import type { ServerParts } from "./parts.ts";
import { servedSlots } from "../bulk/served_slots.ts";
import type { Client } from "../client/api.ts";

const POLL_MS = 10;

/**
 * Fills a new cluster: makes a new client the only one that may write, runs `load` with it and its ID, and then opens
 * the cluster to all clients.
 *
 * @param replaces the ID of the loading client that the ring names so far. It is undefined if release 0.4 has begun
 * this load, so that the ring does not know of it
 */
export async function asLoader(
  { node, connect, clock, random }: ServerParts,
  replaces: string | undefined,
  load: (client: Client, loader: string | undefined) => Promise<void>,
): Promise<void> {
  const loader = replaces === undefined ? undefined : random.uuid();
  const client = await connect(loader);
  try {
    if (replaces === undefined) return await load(client, undefined);
    const { version } = await client.admin.setLoader({ loader, replaces });
    await servedSlots(client, clock, version);
    await load(client, loader);
    await client.admin.setLoader({ replaces: loader! });
    while (node.ring?.loading !== undefined) await clock.sleep(POLL_MS);
  } finally {
    client.close();
  }
}
