/** The client by which a server loads the data of its new cluster. */

import { clientOptionsOf, type Plan } from "./plan.ts";
import { servedSlots } from "../restore/keys.ts";
import type { Client } from "../../core/client/api.ts";
import { connect } from "../../core/client/connect.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";

const POLL_MS = 10;

/**
 * Shuts out every earlier loader, runs `load`, and opens the cluster to clients.
 *
 * @param replaces the ring's loader. Undefined: release 0.4 has begun this load, so the ring does not know of it
 */
export async function asLoader(
  plan: Plan,
  node: DataNode,
  replaces: string | undefined,
  load: (client: Client) => Promise<void>,
): Promise<void> {
  const loader = replaces === undefined ? undefined : systemRandom.uuid();
  const client = connect(node.address, { ...clientOptionsOf(plan), loader });
  try {
    if (replaces === undefined) return await load(client);
    const { version } = await client.admin.setLoader({ loader, replaces });
    await servedSlots(client, version);
    await load(client);
    await client.admin.setLoader({ replaces: loader! });
    while (node.ring?.loading !== undefined) await systemClock.sleep(POLL_MS);
  } finally {
    client.close();
  }
}
