import type { Imported } from "./source.ts";
import type { Client, WriteOptions, WriteResult } from "../../core/client/api.ts";
import { allSettled } from "../../core/client/client.ts";

/** Groups that are put at the same time: a node works on one while the other waits for the disks. */
const LANES = 2;
/** Keys of a lane that are under way: more would only hold up others. */
export const KEYS_AT_ONCE = 128;

/** Puts all keys, and tells of some when they are done. If one fails, it rejects when nothing is under way any more. */
export async function putAll(
  client: Client,
  groups: AsyncGenerator<readonly Imported[], unknown>,
  options: WriteOptions,
  done: (results: readonly WriteResult[]) => void,
): Promise<void> {
  const put = ({ key, value, ttlMs }: Imported) =>
    client.put(key, value, ttlMs === undefined ? options : { ...options, ttlMs });
  const lane = async () => {
    for (let next = await groups.next(); !next.done; next = await groups.next()) {
      for (let from = 0; from < next.value.length; from += KEYS_AT_ONCE) {
        done(await allSettled(next.value.slice(from, from + KEYS_AT_ONCE).map(put)));
      }
    }
  };
  await allSettled(Array.from({ length: LANES }, () => lane().finally(() => groups.return(undefined))));
}
