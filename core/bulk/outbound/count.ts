/** The last check of a final export: that nobody has deleted keys at the target since they were verified. */

import type { Target } from "./target.ts";
import { SAME_EXPIRY_MS } from "../differences.ts";
import type { CallOptions, Client } from "../../client/api.ts";
import { rowName } from "../../keyspace/rows.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";

/** About this many keys of each database are looked for, if expiry may explain why the target has fewer. */
const SAMPLE_KEYS = 100;

export interface CountParts {
  /** The client of the cluster, which must be sealed. */
  readonly client: Client;
  readonly options: CallOptions;
  readonly target: Pick<Target, "has"> & { count(databases: readonly number[]): Promise<number> };
  /** The target's address, for messages. */
  readonly address: string;
}

/** Resolves with the number of the cluster's keys. Rejects if the target is found to have lost some. */
export async function countKeys(parts: CountParts): Promise<number> {
  const { client, options, target, address } = parts;
  const [exact, estimated] = await Promise.all(
    [false, true].map((estimate) => client.databases.sizes({ estimate, flush: false }, options)),
  );
  const keys = exact!.reduce((sum, { keys }) => sum + keys, 0);
  const expiring = exact!.reduce((sum, { expiring }) => sum + expiring, 0);
  // A hash goes with its last field.
  const expiringHashes = Math.ceil(estimated!.reduce((sum, { expiringHashes }) => sum + expiringHashes, 0));
  const databases = exact!.flatMap(({ keys }, db) => keys > 0 ? [db] : []);
  const there = await target.count(databases);
  if (there >= keys) return keys;
  // Each side counts an expired key until it gets round to deleting it.
  const mayHaveExpired = there >= keys - expiring - expiringHashes;
  if (mayHaveExpired && await hasSample(parts, databases, expiringHashes > 0)) return keys;
  throw new KvError("refused", `${address} has only ${there} of ${keys} keys, so some were deleted there`);
}

/** Whether the target has all keys of a sample, except for those that may have expired. */
async function hasSample(
  { client, options, target }: CountParts,
  databases: readonly number[],
  hasFieldTtls: boolean,
): Promise<boolean> {
  async function isLost(db: number, key: Uint8Array): Promise<boolean> {
    if (await target.has(rowName(db, readBinary(key)))) return false;
    const here = await client.databases.describe(db, key, options);
    if (here === undefined || (hasFieldTtls && here.type === "hash")) return false;
    return (here.ttlMs ?? Infinity) > SAME_EXPIRY_MS;
  }
  const allSlots = [...(await client.ring()).slots.keys()];
  for (const db of databases) {
    let slots = allSlots;
    let position = 0;
    for (let count = SAMPLE_KEYS; count > 0 && slots.length > 0;) {
      const page = await client.databases.scan({ slots, position, db, count, flush: false }, options);
      if ((await Promise.all(page.keys.map((key) => isLost(db, key)))).includes(true)) return false;
      slots = slots.slice(page.slotsDone);
      position = page.position;
      count -= page.visited;
    }
  }
  return true;
}
