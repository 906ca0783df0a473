/** Reads of keys of any type in any Redis database. The members of collections need Redis commands. */

import type { BrowseOptions, BrowsePage, DatabaseSize, DescribeOptions, KeyInfo, SizesQuery } from "./api.ts";
import {
  askFirstOwner,
  askOwners,
  atEveryOwner,
  type CallContext,
  deadlineOf,
  waitForRing,
} from "./owners.ts";
import { KvError } from "../platform/errors.ts";
import { LOW_DATABASES } from "../platform/spaces.ts";
import { slotOfBytes } from "../ring/keys.ts";
import { databases } from "../rpc/messages.ts";
import type { BrowsedEntry, ScanReply, ScanRequest, UsageReply } from "../../proto/gen/kv/v1/databases.ts";

const EMPTY = new Uint8Array(0);
const LIMIT = 1000;

/** Fetches one page of SCAN from the owner of the request's first slot. */
export async function scan(context: CallContext, request: ScanRequest): Promise<ScanReply> {
  await waitForRing(context);
  return await askFirstOwner(context, databases.scan, (slots) => ({ ...request, slots }), request.slots);
}

/**
 * Sums the size of each database over all owners. The array is indexed by database, and has holes for the high
 * databases without keys.
 */
export async function sizes(
  context: CallContext,
  query: SizesQuery,
): Promise<DatabaseSize[]> {
  const totals: DatabaseSize[] = [];
  const request = (slots: number[]) => ({ ...query, slots });
  await atEveryOwner(await waitForRing(context), async (cursor) => {
    const reply = await askFirstOwner(context, databases.sizes, request, cursor.slots);
    cursor.slots = cursor.slots.slice(reply.slotsDone);
    for (const [i, keys] of reply.keys.entries()) {
      const db = i < LOW_DATABASES ? i : reply.highDatabases[i - LOW_DATABASES]!;
      const total = totals[db] ??= { keys: 0, expiring: 0, ttlSumMs: 0, expiringHashes: 0 };
      total.keys += keys;
      total.expiring += reply.expiring[i]!;
      total.ttlSumMs += reply.ttlSumsMs[i] ?? 0;
      total.expiringHashes += reply.expiringHashes[i] ?? 0;
    }
  }, query.slots);
  return totals;
}

/** Returns the memory usage that counts against `maxmemory`, from each owner that replies. */
export async function usage(context: CallContext, withRunningTimes?: boolean): Promise<UsageReply[]> {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const request = () => ({ withRunningTimes });
  const { parts } = await askOwners(context, databases.usage, request, [...ring.slots.keys()], deadlineMs);
  return parts.map(({ reply }) => reply);
}

/** Ends the long scripts that have not committed, and returns their number. */
export async function killScripts(context: CallContext): Promise<number> {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const { parts, failure } = await askOwners(
    context,
    databases.killScripts,
    () => ({}),
    [...ring.slots.keys()],
    deadlineMs,
  );
  const killed = parts.reduce((sum, { reply }) => sum + reply.killed, 0);
  if (killed === 0 && failure !== undefined) throw failure;
  return killed;
}

/** Pauses active expiry at the owners for this long. A duration of 0 ends the pause. */
export async function pauseExpiry(
  context: CallContext,
  durationMs: number,
  holdsReads?: boolean,
): Promise<void> {
  const deadlineMs = deadlineOf(context);
  const ring = await waitForRing(context);
  const all = [...ring.slots.keys()];
  if (durationMs === 0) await askOwners(context, databases.resumeExpiry, () => ({}), all, deadlineMs);
  else await askOwners(context, databases.pauseExpiry, () => ({ durationMs, holdsReads }), all, deadlineMs);
}

/** Returns one page of the keys and directories under a prefix, merged from the pages of all owners. */
export async function browse(
  context: CallContext,
  db: number,
  prefix: Uint8Array,
  options: BrowseOptions,
): Promise<BrowsePage> {
  const { limit = LIMIT, values = false, partial = false } = options;
  if (!Number.isInteger(limit) || limit < 1) {
    throw new KvError("invalid", `limit ${limit} is not a number of keys`);
  }
  const deadlineMs = deadlineOf(context);
  const slots = [...(await waitForRing(context)).slots.keys()];
  const separators = Buffer.from(options.separators ?? "");
  const query = {
    db,
    prefix,
    from: options.from ?? EMPTY,
    separators,
    limit: Math.min(limit, LIMIT),
    values,
    takesPartialCopy: options.takesPartialCopy,
    withoutSessions: options.withoutSessions,
  };
  const request = (slots: number[]) => ({ ...query, slots });
  const { parts, failure } = await askOwners(context, databases.browse, request, slots, deadlineMs);
  if (failure !== undefined && (!partial || parts.length === 0)) throw failure;
  // Beyond the shortest page, some owner's entries are missing.
  const [end] = parts.map(({ reply }) => reply.next).filter(({ length }) => length > 0).sort(Buffer.compare);
  const sorted = parts.flatMap(({ reply }) => reply.entries)
    .filter(({ key }) => end === undefined || Buffer.compare(key, end) < 0)
    .sort((a, b) => Buffer.compare(a.key, b.key));
  const merged: BrowsedEntry[] = [];
  for (const entry of sorted) {
    const last = merged.at(-1);
    if (last !== undefined && Buffer.compare(last.key, entry.key) === 0) last.keys += entry.keys;
    else merged.push({ ...entry });
  }
  const entries = merged.slice(0, limit).map((entry) =>
    entry.keys > 0 ? { directory: entry.key, keys: entry.keys } : infoOf(entry)
  );
  return { entries, next: merged[limit]?.key ?? end, failure };
}

/** Returns the description of a key of any type, or undefined if the key does not exist. */
export async function describe(
  context: CallContext,
  db: number,
  key: Uint8Array,
  { value = false, knownVersion = 0, takesPartialCopy, withoutSessions }: DescribeOptions,
): Promise<KeyInfo | undefined> {
  const deadlineMs = deadlineOf(context);
  const slot = slotOfBytes((await waitForRing(context)).settings, key);
  const request = () => ({ db, key, value, knownVersion, takesPartialCopy, withoutSessions });
  const { parts, failure } = await askOwners(context, databases.describe, request, [slot], deadlineMs);
  if (failure !== undefined) throw failure;
  const entry = parts[0]?.reply.entries[0];
  return entry && infoOf(entry);
}

function infoOf({ key, type, version, ttlMs, bytes, value }: BrowsedEntry): KeyInfo {
  return { key, type, version, bytes, value, ...ttlMs === 0 ? {} : { ttlMs } };
}
