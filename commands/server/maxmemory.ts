/** Puts the directives `maxmemory` and `maxmemory-policy` into the ring. */

import type { Plan } from "./plan.ts";
import type { DataNode } from "../../core/node/data_node.ts";
import { known } from "../../core/platform/assert.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Clock } from "../../core/platform/ports.ts";
import { withMaxmemory } from "../../core/ring/maxmemory.ts";

/** While a cluster starts, the active master may change. */
const ATTEMPTS = 60;
const RETRY_MS = 500;

/** A limit that CONFIG SET alone has made stays. One from directives ends with them, so that nothing is evicted unasked. */
export async function applyMaxmemory(
  { conf, places, config, password }: Plan,
  node: DataNode,
  clock: Clock,
): Promise<void> {
  const ring = known(node.ring, "the ring of a node that is ready");
  const isConfigured = places.has("maxmemory") || places.has("maxmemory-policy");
  const change = { bytes: conf.maxmemory, policy: conf["maxmemory-policy"], isConfigured };
  if (!isConfigured && !ring.maxmemory?.isConfigured || withMaxmemory(ring, change) === ring) return;
  const { connect } = await import("../../core/client/connect.ts");
  const client = connect(node.address, { ...config, password });
  using cleanup = new DisposableStack();
  cleanup.defer(() => client.close());
  for (let attempt = 1;; attempt++) {
    try {
      return void await client.admin.setMaxmemory(change);
    } catch (error) {
      if (!(error instanceof KvError) || attempt === ATTEMPTS) throw error;
    }
    await clock.sleep(RETRY_MS);
  }
}
