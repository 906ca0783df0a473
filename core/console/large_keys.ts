/** One step of the search for the largest keys. The page keeps the ranking, and says what size is still of interest. */

import type { LargeKeys } from "./api.ts";
import { callsOf, countedRow } from "./keys.ts";
import type { Query } from "./query.ts";
import { databasesToList } from "../bulk/listing.ts";
import type { Account } from "../frontend/command.ts";
import { readBinary } from "../platform/bytes.ts";
import { DATABASES_MAX, LOW_DATABASES } from "../platform/spaces.ts";

const RANKED = 20;
/** A step of the scan ends when it has visited `STEP_KEYS` keys, or has found `CANDIDATES` keys to measure. */
const STEP_KEYS = 10_000;
const CANDIDATES = 200;
const SCAN_KEYS = 2000;

/**
 * Runs one step of the scan for the largest keys. Owners skip small keys, and the others are measured with the user's
 * rights.
 */
export async function largeKeys(account: Account, query: Query): Promise<LargeKeys> {
  const { client } = account;
  const all = [...(await client.ring()).slots.keys()];
  const db = query.number("db", DATABASES_MAX - 1);
  const minBytes = query.number("least", Number.MAX_SAFE_INTEGER);
  let slot = query.number("slot", all.length - 1);
  let position = query.number("position", 2 ** 32 - 1);
  const candidates: Uint8Array[] = [];
  const count = minBytes === 0 ? CANDIDATES : SCAN_KEYS;
  for (let visited = 0; slot < all.length && visited < STEP_KEYS && candidates.length < CANDIDATES;) {
    const page = await client.databases.scan({
      slots: all.slice(slot),
      position,
      db,
      count,
      minBytes,
    });
    candidates.push(...page.keys);
    slot = slot + page.slotsDone;
    position = page.position;
    visited = visited + page.visited;
  }
  const call = callsOf(account).callIn(db);
  const measured = await Promise.all(
    candidates.map(async (key) => ({ key, bytes: Number(await call("memory", "usage", readBinary(key))) })),
  );
  const largest = measured.filter(({ bytes }) => bytes >= minBytes).sort((a, b) => b.bytes - a.bytes);
  const rows = await Promise.all(
    largest.slice(0, RANKED).map(async ({ key, bytes }) => {
      const info = await client.databases.describe(db, key);
      return info === undefined ? [] : [{ ...await countedRow(account, db, info), db, bytes }];
    }),
  );
  if (slot < all.length) return { keys: rows.flat(), next: { db, slot, position } };
  const nextDb = db + 1 < LOW_DATABASES ? db + 1 : (await databasesToList(client)).find((each) => each > db);
  return { keys: rows.flat(), next: nextDb === undefined ? undefined : { db: nextDb, slot: 0, position: 0 } };
}
