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
  readonly client: Client;
  readonly options: CallOptions;
  readonly target: Pick<Target, "has"> & { count(databases: readonly number[]): Promise<number> };
  /** The target's address, for messages. */
  readonly address: string;
}

/** The cluster's keys without those of sessions, those of them with TTLs of either kind, and the databases that they are in. */
interface Counts {
  readonly keys: number;
  readonly expiring: number;
  readonly expiringHashes: number;
  readonly databases: readonly number[];
  /** The number of the target's keys in those databases. */
  readonly there: number;
}

/** Counts the keys of both sides. Without a seal the counts prove nothing, but take as long. */
export async function countBoth({ client, options, target }: CountParts): Promise<Counts> {
  const [exact, estimated] = await Promise.all(
    [false, true].map((estimate) =>
      client.databases.sizes({ estimate, flush: false, withoutSessions: true }, options)
    ),
  );
  const keys = exact!.reduce((sum, { keys }) => sum + keys, 0);
  const expiring = exact!.reduce((sum, { expiring }) => sum + expiring, 0);
  // A hash goes with its last field.
  const expiringHashes = Math.ceil(estimated!.reduce((sum, { expiringHashes }) => sum + expiringHashes, 0));
  const databases = exact!.flatMap(({ keys }, db) => keys > 0 ? [db] : []);
  return { keys, expiring, expiringHashes, databases, there: await target.count(databases) };
}

/** Resolves with the number of the sealed cluster's keys. Rejects if the target is found to have lost some. */
export async function countKeys(parts: CountParts): Promise<number> {
  const { address } = parts;
  const { keys, expiring, expiringHashes, databases, there } = await countBoth(parts);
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
    const here = await client.databases.describe(db, key, { ...options, withoutSessions: true });
    if (here === undefined || (hasFieldTtls && here.type === "hash")) return false;
    return (here.ttlMs ?? Infinity) > SAME_EXPIRY_MS;
  }
  const allSlots = [...(await client.ring()).slots.keys()];
  for (const db of databases) {
    let slots = allSlots;
    let position = 0;
    for (let count = SAMPLE_KEYS; count > 0 && slots.length > 0;) {
      const page = await client.databases.scan({ slots, position, db, count }, options);
      if ((await Promise.all(page.keys.map((key) => isLost(db, key)))).includes(true)) return false;
      slots = slots.slice(page.slotsDone);
      position = page.position;
      count -= page.visited;
    }
  }
  return true;
}
