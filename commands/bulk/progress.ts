/** The total of a progress bar. */

import type { Io } from "../framework/io.ts";
import type { Client } from "../../core/client/api.ts";

/** About how many keys the cluster has. 0 if it does not tell, or if no bar is shown. */
export async function keysExpected(io: Io, client: Client): Promise<number> {
  const status = io.progress && await client.status().catch(() => undefined);
  const slots = status?.servers.flatMap(({ reply }) => reply?.slots ?? []) ?? [];
  return slots.reduce((sum, { serving, keys }) => serving ? sum + keys : sum, 0);
}
