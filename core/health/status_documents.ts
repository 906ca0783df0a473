/** The status of a cluster as JSON, for `kv status` and `/cluster.json`. */

import { healthOf } from "./health.ts";
import type { ClusterStatus, ServerStatus } from "../client/api.ts";
import { jsonField } from "../platform/text.ts";

/** Returns the status as JSON documents: the verdict first, then one for each server. */
export function statusDocuments({ ring, servers }: ClusterStatus): unknown[] {
  const summary = { verdict: healthOf(ring, servers), level: ring?.level, forced: ring?.forced };
  return [summary, ...servers.map(serverJson)];
}

/** One server's status as a JSON document. Its undefined fields are left out when it is serialized. */
function serverJson({ address, node, standby, sync, reply, error }: ServerStatus): unknown {
  const problem = error && { code: error.code, message: error.message };
  const named = reply?.waiting?.named.map(({ key, ...rest }) => ({ ...jsonField("key", key), ...rest }));
  const shown = reply?.waiting === undefined ? reply : { ...reply, waiting: { ...reply.waiting, named } };
  return { address, label: node?.label, node: node?.ref, standby, sync, reply: shown, error: problem };
}
