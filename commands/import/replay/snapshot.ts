/**
 * Replaces all of a following cluster by a snapshot. Unlike an import it keeps expired keys, which later commands may
 * renew, and builds collections in place.
 */

import { sizesOf } from "../../../core/bulk/entry.ts";
import { KeyList, keyName } from "../../../core/bulk/key_list.ts";
import { clusterLimits, limitViolation } from "../../../core/bulk/limits.ts";
import { inBatches } from "../../../core/bulk/put.ts";
import { type RdbFile, type RdbKey, RdbReader } from "../../../core/bulk/rdb/reader.ts";
import type { Client } from "../../../core/client/api.ts";
import { atEveryOwner } from "../../../core/client/owners.ts";
import type { Args } from "../../../core/keyspace/redis/command.ts";
import { CATALOG_KEY } from "../../../core/keyspace/redis/scripting/libraries.ts";
import { DATABASES } from "../../../core/keyspace/rows.ts";
import { addingCalls, fieldTtlCalls } from "../../../core/keyspace/serial/calls.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { fnv1a32, slotOf } from "../../../core/ring/keys.ts";
import type { Replayer } from "../../../core/router/replay.ts";

/** A unit of this weight mostly runs in one turn. */
export const UNIT_WEIGHT = 1500;
/** One round of units is in flight while the next is read. */
const ROUND_WEIGHT = 8 * UNIT_WEIGHT;
/** The file is read by blocking calls, perhaps beside a node. */
const STEP_MS = 10;
const SCANNED_KEYS = 2000;

/** An RDB file that is whole, and whose keys the cluster can store. */
export interface Snapshot {
  readonly file: RdbFile;
  readonly keys: number;
  /** At its end. */
  readonly reader: RdbReader;
}

/** Is awaited often, with the number of keys so far. */
type Pulse = (keys: number) => Promise<void> | void;

/** A word counts 1, and 1 more for each 256 bytes. */
export function weightOf(calls: readonly Args[]): number {
  let weight = 0;
  for (const args of calls) for (const { length } of args) weight += 1 + (length >> 8);
  return weight;
}

/** @throws KvError `invalid` */
export async function checkSnapshot(
  client: Client,
  file: RdbFile,
  warn: (text: string) => void,
  pulse: Pulse,
): Promise<Snapshot> {
  const reader = new RdbReader(file, { warn, warnOfMissedKeys: warn }), limits = await clusterLimits(client);
  const [rejected, differing] = [new KeyList(warn, false), new KeyList(warn, false)];
  let [keys, lastRejected, stepMs] = [0, 0, systemClock.monotonicMs()];
  for (const found of reader.keys()) {
    const { key, space = 0, part, difference } = found;
    if (part?.isFirst ?? true) keys++;
    const obstacle = space >= DATABASES
      ? `kv has databases 0 to ${DATABASES - 1}`
      : found.obstacle ?? limitViolation(limits, sizesOf(found));
    if (obstacle !== undefined && lastRejected < keys) {
      rejected.add(keyName(key, space), obstacle);
      lastRejected = keys;
    }
    if (difference !== undefined) differing.add(keyName(key, space), difference);
    if (systemClock.monotonicMs() - stepMs < STEP_MS) continue;
    await Promise.all([pulse(keys), systemClock.sleep(0)]);
    stepMs = systemClock.monotonicMs();
  }
  differing.print();
  rejected.print();
  if (rejected.count === 0) return { file, keys, reader };
  throw new KvError(
    "invalid",
    `this cluster cannot store ${rejected.count} of the ${keys} keys in ${file.name}, so it was not loaded. ` +
      "Delete them in the source, since later commands may depend on them",
  );
}

/** Without a snapshot it only empties the cluster. It leaves the checkpoint partial, and no unit in flight. */
export async function loadSnapshot(
  replayer: Replayer,
  snapshot: Snapshot | undefined,
  pulse: Pulse,
): Promise<void> {
  const libraries = ["function", CATALOG_KEY, "flush", ...snapshot?.reader.libraries ?? []];
  await replayer.commit({ position: undefined, isPartial: true }, 0, [libraries]);
  await deleteKeys(replayer);
  if (snapshot === undefined) return;
  const { slots } = await replayer.parts.client.ring();
  const reader = new RdbReader(snapshot.file, { warn: () => {}, warnOfMissedKeys: () => {} });
  let inFlight = Promise.resolve();
  try {
    for (const { units, keys } of inRounds(reader.keys(), slots.length)) {
      await inFlight;
      inFlight = writeAll(replayer, units);
      inFlight.catch(() => {});
      await Promise.all([pulse(keys), systemClock.sleep(0)]);
    }
  } finally {
    await inFlight;
  }
}

export async function keyCount(client: Client): Promise<number> {
  const sizes = await client.databases.sizes({ estimate: false, flush: true });
  return sizes.reduce((sum, { keys }) => sum + keys, 0);
}

/** Of one database, or of all. */
export async function deleteKeys(replayer: Replayer, only?: number): Promise<void> {
  const { client } = replayer.parts, ring = await client.ring();
  for (const [db, { keys }] of (await client.databases.sizes({ estimate: false, flush: true })).entries()) {
    if (keys === 0 || db !== (only ?? db)) continue;
    await atEveryOwner(ring, async (cursor) => {
      const { slots, position } = cursor;
      const page = await client.databases.scan({
        db,
        flush: true,
        slots: [...slots],
        position,
        count: SCANNED_KEYS,
      });
      [cursor.slots, cursor.position] = [slots.slice(page.slotsDone), page.position];
      const units = Map.groupBy(page.keys, (key) => slotOf(fnv1a32(key), ring.slots.length)).values()
        .flatMap((ofSlot) => inBatches(ofSlot, ({ length }) => length))
        .map((batch) => ({ db, calls: batch.map((key) => ["DEL", readBinary(key)]) }));
      await writeAll(replayer, [...units]);
    });
  }
}

interface Unit {
  readonly db: number;
  readonly calls: Args[];
}

/** Rejects only when none is in flight. */
async function writeAll(replayer: Replayer, units: readonly Unit[]): Promise<void> {
  const results = await Promise.allSettled(units.map(({ db, calls }) => replayer.write(db, calls)));
  for (const result of results) if (result.status === "rejected") throw result.reason;
}

/** Each unit keeps to one slot. Those of a round share no key, so they may run in any order. */
function* inRounds(found: Iterable<RdbKey>, slots: number): Generator<{ units: Unit[]; keys: number }> {
  const open = new Map<number, Unit & { weight: number }>(), units: Unit[] = [];
  let [keys, roundWeight] = [0, 0];
  for (const each of found) {
    const db = each.space ?? 0, slot = slotOf(fnv1a32(each.key), slots), isLast = each.part?.isLast ?? true;
    const calls = callsOf(each), weight = weightOf(calls);
    let unit = open.get(slot);
    if (unit?.db !== db || unit.weight >= UNIT_WEIGHT) {
      unit = { db, calls: [], weight: 0 };
      units.push(unit);
      open.set(slot, unit);
    }
    unit.calls.push(...calls);
    unit.weight += weight;
    if (isLast) keys++;
    if ((roundWeight += weight) < ROUND_WEIGHT && isLast) continue;
    yield { units: units.splice(0), keys };
    open.clear();
    roundWeight = 0;
  }
  yield { units, keys };
}

function callsOf({ key: bytes, value, part, expiresMs }: RdbKey): Args[] {
  const key = readBinary(bytes), atMs = expiresMs === undefined ? undefined : `${Math.max(1, expiresMs)}`;
  if (part === undefined) return [["SET", key, readBinary(value), ...atMs ? ["PXAT", atMs] : []]];
  return [
    ...addingCalls(key, part.type, part.items, part.isFirst),
    ...fieldTtlCalls(key, part.items),
    ...atMs && part.isLast ? [["PEXPIREAT", key, atMs]] : [],
  ];
}
