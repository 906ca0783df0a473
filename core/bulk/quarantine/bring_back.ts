/** Decides which writes of a quarantined replica return, and writes them unless a client comes first. */

import type { OldKey, OldWrite } from "./file.ts";
import { shortStringOf, storedParts } from "../collections/stored.ts";
import { type Condition, putParts, putString, runIf } from "../collections/write.ts";
import type { Destination } from "../destination.ts";
import { isDistant } from "../entry.ts";
import { Admission } from "../load.ts";
import { inBatches } from "../put.ts";
import type { Client, Listed, WriteOptions } from "../../client/api.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Clock } from "../../platform/ports.ts";
import { slotOfBytes } from "../../ring/keys.ts";
import { lastSharedVersion } from "../../ring/ring.ts";

/**
 * What to do with a write from a quarantined replica: write it under a condition, or leave the key as it is for the
 * reason `why`.
 */
export type Plan = Planned | OldWrite & { readonly why: "same" | "absent" | "newer" };
export type Planned = OldWrite & { readonly condition: WriteOptions };

export interface Failed extends OldKey {
  readonly error: unknown;
}

/** What a key holds now. */
type Present = Omit<Listed, "key">;

/** A collection counts as this much in a batch: it is written in parts of about that size. */
const COLLECTION_BYTES = 256 << 10;
/** Two expiry times that are this close count as the same: a TTL passes through several clocks. */
const SAME_EXPIRY_MS = 10_000;

/**
 * Decides which writes of a quarantined replica to bring back, by comparing each with what its key holds now. It
 * changes nothing.
 *
 * @param withAbsent whether to bring back a key that does not exist now, too
 */
export function plansFor(
  to: Destination,
  writes: readonly OldWrite[],
  withAbsent: boolean,
): Promise<(Plan | Failed)[]> {
  return forEachKey(writes, (write) => planOf(to, write, withAbsent));
}

/**
 * Writes the planned keys of a quarantined replica back to the cluster, and resolves with a result for each. A result
 * that still has its `condition` was written.
 */
export function carryOutAll(to: Destination, planned: readonly Planned[]): Promise<(Plan | Failed)[]> {
  return forEachKey(planned, (plan) => carryOut(to, plan));
}

/** The remaining TTL of a write; undefined for a delete, or if it has expired. */
function effectNow(
  { value, collection, expiresMs }: OldWrite,
  clock: Clock,
): { readonly ttlMs?: number } | undefined {
  if (value === undefined && collection === undefined) return undefined;
  if (expiresMs === undefined) return {};
  const ttlMs = expiresMs - clock.wallMs();
  return ttlMs > 0 ? { ttlMs } : undefined;
}

async function presentOf(client: Client, { db, key }: OldKey): Promise<Present | undefined> {
  const info = await client.databases.describe(db, key, { value: true });
  return info === undefined || info.type === "string" ? info : { ...info, collection: info.type };
}

async function planOf(to: Destination, write: OldWrite, withAbsent: boolean): Promise<Plan> {
  const { client, clock } = to;
  const { db, expiresMs, key, value, version, lastEpoch, sharedLsn } = write;
  const { slots, settings } = await client.ring();
  const entry = slots[slotOfBytes(settings, key)]!;
  const shared = Math.min(sharedLsn, lastSharedVersion(entry, lastEpoch));
  const present = await presentOf(client, write);
  // Beyond the fork, the two histories give the same versions to different writes.
  const isSameWrite = present?.version === version && version <= shared;
  if (isSame(write, present, clock) || isSameWrite) return { ...write, why: "same" };
  if (present === undefined && !withAbsent) return { ...write, why: "absent" };
  if (present !== undefined && present.version > Math.min(shared, version)) return { ...write, why: "newer" };
  const obstacle = effectNow(write, clock) &&
    new Admission(to).obstacle({ space: db, key, valueBytes: value?.length ?? 0, expiresMs });
  if (obstacle !== undefined) throw new KvError("too-large", obstacle);
  return { ...write, condition: present === undefined ? { ifAbsent: true } : { ifVersion: present.version } };
}

/**
 * Whether a key already holds what the old write would give it. Old quarantine files have no TTLs, so a write
 * without one does not remove the TTL of an equal value.
 */
function isSame(write: OldWrite, present: Present | undefined, clock: Clock): boolean {
  const old = effectNow(write, clock);
  if (old === undefined || present === undefined) return old === present;
  if (write.value === undefined || present.collection !== undefined) return false;
  if (Buffer.compare(write.value, present.value) !== 0) return false;
  return old.ttlMs === undefined || Math.abs(old.ttlMs - (present.ttlMs ?? Infinity)) <= SAME_EXPIRY_MS;
}

/** Writes a key back. Resolves with the plan, or with another one if a client has written the key meanwhile. */
async function carryOut(to: Destination, plan: Planned): Promise<Plan> {
  const { client, clock } = to;
  const { condition, ...write } = plan;
  const { db, key, value, collection } = write;
  const old = effectNow(write, clock);
  if (old === undefined && condition.ifAbsent) return { ...write, why: "same" };
  const isNativeKey = db === 0 && key.length > 0;
  const isNativeValue = old === undefined || (collection === undefined && value!.length <= to.valueBytesMax);
  let isWritten: boolean;
  if (!isNativeKey || isDistant(write.expiresMs, clock) || !isNativeValue) {
    const { ifVersion } = condition;
    isWritten = await writeByRedis(
      to,
      write,
      old,
      ifVersion === undefined ? { ifAbsent: true } : { unchangedSince: ifVersion },
    );
  } else {
    const done = old === undefined
      ? client.delete(key, condition)
      : client.put(key, value!, { ...condition, ...old });
    isWritten = (await done).outcome !== "condition-failed";
  }
  return isWritten ? plan : { ...write, why: "newer" };
}

/** Writes a key back by Redis commands, and resolves with whether the condition held. */
async function writeByRedis(
  to: Destination,
  { db, key, value, collection, expiresMs }: OldWrite,
  old: ReturnType<typeof effectNow>,
  condition: Condition,
): Promise<boolean> {
  const name = readBinary(key);
  if (old === undefined) return await runIf(to.redis, db, name, condition, [["DEL", name]]) !== undefined;
  const entry = { space: db, key, expiresMs };
  const whole = collection === undefined ? value : shortStringOf(collection);
  if (whole !== undefined) return await putString(to, { ...entry, value: whole }, condition);
  return await putParts(to, entry, storedParts(collection!, to.clock.wallMs()), condition);
}

/** Runs `work` for the keys in batches, and gives a result for each. A key that fails does not hold back the others. */
async function forEachKey<W extends OldWrite>(all: readonly W[], work: (each: W) => Promise<Plan>) {
  const results: (Plan | Failed)[] = [];
  const attempt = (each: W) => work(each).catch((error: unknown) => ({ db: each.db, key: each.key, error }));
  const isOutage = (each: Plan | Failed) => "error" in each && !isFaultOfKey(each.error);
  for (
    const batch of inBatches(
      all,
      ({ value, collection }) => collection === undefined ? value?.length ?? 0 : COLLECTION_BYTES,
    )
  ) {
    const settled = await Promise.all(batch.map(attempt));
    results.push(...settled);
    // Every further batch would only wait for its timeout.
    if (settled.every(isOutage)) break;
  }
  const error = new KvError("unavailable", "not attempted, because the keys before it failed");
  return [...results, ...all.slice(results.length).map(({ db, key }) => ({ db, key, error }))];
}

function isFaultOfKey(error: unknown): boolean {
  return error instanceof KvError && (error.code === "too-large" || error.code === "invalid");
}
