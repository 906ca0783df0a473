/** What newer servers than Redis 7.0 store and kv does not, in the words of an import's messages. */

import { keyName } from "./key_list.ts";

export const STREAM_DIFFERENCES = {
  producers: "the IDs by which XADD IDMP finds duplicates are left out",
  released: 'entries released by XNACK go to a consumer named "", and can be claimed at once',
  deliveries: "a count of deliveries is cut to 2^53 - 1",
} as const;

export function fieldTtlObstacle(field: Uint8Array): string {
  return `its field ${keyName(field)} has a TTL, which kv cannot store. HPERSIST removes it`;
}
