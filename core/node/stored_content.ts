/** Says what a node's data directory holds, before the node opens it. */

import { CATALOG_KEY } from "../keyspace/redis/scripting/libraries.ts";
import { INDEXES_KEY } from "../keyspace/redis/search/row.ts";
import { Space } from "../keyspace/rows.ts";
import type { World } from "../platform/ports.ts";
import { ALL_LOW_DATABASES } from "../platform/spaces.ts";
import { previewSlots } from "../storage/preview.ts";

/**
 * Describes the data of users in the directory, such as "3 keys", or resolves with undefined if there is none. It writes
 * nothing.
 *
 * @throws KvError or DiskError if the directory cannot be read
 */
export async function storedContent(
  ports: Pick<World, "clock" | "disk">,
  directory: string,
): Promise<string | undefined> {
  const slots = await previewSlots(ports, directory);
  const counts = slots.flatMap((slot) =>
    [...ALL_LOW_DATABASES, ...slot.highDatabases()].map((db) => slot.rowsIn(db))
  );
  const keys = counts.reduce((sum, count) => sum + count, 0);
  if (keys > 0) return `${keys} keys`;
  const systemKeys = slots.flatMap((slot) => slot.keysIn(Space.System));
  if (systemKeys.includes(CATALOG_KEY)) return "function libraries";
  return systemKeys.includes(INDEXES_KEY) ? "search indexes" : undefined;
}
