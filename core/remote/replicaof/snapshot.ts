/**
 * Loads a snapshot into a following cluster. Unlike an import it keeps expired keys, which later commands may
 * renew, and builds collections in place.
 */

import { writeOrSplit } from "../../bulk/collections/joined_parts.ts";
import { PageOrder, type SortingRoom } from "../../bulk/collections/page_order.ts";
import { dateWord, type Entry, sizeOf } from "../../bulk/entry.ts";
import { creatingCalls, supportedIndexes } from "../../bulk/indexes.ts";
import { KeyList } from "../../bulk/key_list.ts";
import { clusterLimits } from "../../bulk/limits.ts";
import { Admission, sourceKeyOf } from "../../bulk/load.ts";
import { inBatches } from "../../bulk/put.ts";
import { type RdbFile, RdbReader } from "../../bulk/rdb/reader.ts";
import type { Client } from "../../client/api.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { CATALOG_KEY } from "../../keyspace/redis/scripting/libraries.ts";
import type { Catalog } from "../../keyspace/redis/search/catalog.ts";
import { addingCalls, fieldTtlCalls } from "../../keyspace/serial/calls.ts";
import { readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import { Pacer } from "../../platform/pacer.ts";
import { slotOfBytes } from "../../ring/keys.ts";
import type { Replayer, ReplayParts } from "../../router/replay.ts";

/**
 * The work, as {@link weightOf} estimates it, up to which a snapshot's commands are collected into one atomic unit.
 * Such a unit mostly runs in one turn of the event loop.
 */
export const UNIT_WEIGHT = 1500;
/**
 * The work, as {@link weightOf} estimates it, of the units that are sent together while a snapshot is loaded. One such
 * group is in flight while the next is read.
 */
const ROUND_WEIGHT = 8 * UNIT_WEIGHT;
/**
 * How long the check of a file runs before it lets the event loop turn. It reads by blocking calls, perhaps beside a
 * node.
 */
const STEP_MS = 10;
const STEP_BYTES = 256 << 10;
/**
 * A source that restarts with less than this share of its keys counts as having lost its data. It need not be empty,
 * since clients begin to refill it at once.
 */
const REBORN_SHARE_MIN = 0.1;

/** An RDB file that is whole, and whose keys the cluster can store. */
export interface Snapshot {
  readonly file: RdbFile;
  readonly keys: number;
  /** The reader that has checked the file, and stands at its end. */
  readonly reader: RdbReader;
  /** The snapshot's search indexes, without those that kv cannot create. */
  readonly indexes: Catalog;
  /** Whether a key of the file is loaded, and counts in `keys`. */
  isTaken(entry: Entry): boolean;
  /** Reports what a load leaves out. */
  warn(text: string): void;
}

/** A callback that long work awaits often, with the number of keys so far. */
export type Pulse = (keys: number) => Promise<void> | void;

/** Estimates the work of these calls. A word counts 1, and 1 more for each 256 bytes. */
export function weightOf(calls: readonly Args[]): number {
  let weight = 0;
  for (const args of calls) for (const { length } of args) weight += 1 + (length >> 8);
  return weight;
}

/**
 * Reads a whole RDB file, and checks that the cluster can store all its keys.
 *
 * @param isInShard for a master of a Redis Cluster, whether a key is in its hash slots. Other keys are left out.
 * @throws KvError `invalid`
 */
export async function checkSnapshot(
  { client, clock }: Pick<ReplayParts, "client" | "clock">,
  file: RdbFile,
  warn: (text: string) => void,
  pulse: Pulse,
  isInShard?: (key: string) => boolean,
): Promise<Snapshot> {
  const reader = new RdbReader(file, { warn, warnOfMissedKeys: isInShard ? () => {} : warn });
  const isTaken = ({ key }: Entry) => isInShard?.(readBinary(key)) ?? true;
  let strays = 0;
  const taken = reader.keys().filter((entry) => {
    if (isTaken(entry)) return true;
    if (entry.part?.isLast ?? true) strays++;
    return false;
  });
  const admission = new Admission(await clusterLimits(client));
  const rejected = new KeyList(warn, false);
  const pacer = new Pacer(clock, STEP_MS);
  const groups = inBatches(taken.map(sourceKeyOf), sizeOf, STEP_BYTES);
  const keys = await admission.inspect(groups, rejected, async (_, total) => {
    if (!pacer.isDue) return;
    await pulse(total);
    await pacer.pause();
  });
  rejected.print();
  if (strays > 0) warn(`${strays} keys in ${file.name} are left out: other masters have their hash slots`);
  const indexes = supportedIndexes(reader.indexes, warn);
  if (rejected.count === 0) return { file, keys, reader, indexes, isTaken, warn };
  throw new KvError(
    "invalid",
    `this cluster cannot store ${rejected.count} of the ${keys} keys in ${file.name}, so it was not loaded. ` +
      "Delete them in the source, since later commands may depend on them",
  );
}

/** Refuses the snapshot of a restarted server that has lost most of the `held` keys that kv has from it. */
export function checkNotEmptied(server: string, snapshot: Snapshot, held: number): void {
  if (snapshot.keys < held * REBORN_SHARE_MIN) {
    throw new KvError(
      "refused",
      `${server} has come back ${snapshot.keys === 0 ? "empty" : `with only ${snapshot.keys} keys`}, ` +
        `so kv keeps its ${held} keys. To drop them, end the following, and begin anew`,
    );
  }
}

/** Returns the call that replaces all function libraries by those with these codes. */
export function librariesCall(codes: readonly string[]): Args {
  return ["function", CATALOG_KEY, "flush", ...codes];
}

/** Returns the calls that leave nothing in the cluster but the function libraries with these codes. */
export function emptyingCalls(codes: readonly string[]): Args[] {
  return [librariesCall(codes), ["flushall"]];
}

/**
 * Replaces all of the cluster's data by the snapshot, or only empties it if there is none. It leaves no write in
 * flight, and the cluster's copy of Redis still marked as partial.
 */
export async function loadSnapshot(
  replayer: Replayer,
  snapshot: Snapshot | undefined,
  room: SortingRoom,
  pulse: Pulse,
): Promise<void> {
  const calls = emptyingCalls(snapshot?.reader.libraries ?? []);
  await replayer.commit({ position: undefined, cluster: undefined, isPartial: true }, 0, calls);
  if (snapshot === undefined) return;
  // The new keys may need the memory of the old ones.
  await keyCount(replayer.parts.client);
  await loadKeys(replayer, snapshot, room, pulse);
  for (const index of snapshot.indexes) {
    for (const text of await replayer.write(0, creatingCalls(index))) snapshot.warn(text);
  }
}

/** Writes the snapshot's keys, none of which the cluster may have. It leaves no write in flight. */
export async function loadKeys(
  replayer: Replayer,
  snapshot: Snapshot,
  room: SortingRoom,
  pulse: Pulse,
): Promise<void> {
  const { client, clock } = replayer.parts;
  const { settings } = await client.ring();
  const reader = new RdbReader(snapshot.file, { warn: () => {}, warnOfMissedKeys: () => {} });
  const entries = inPageOrder(reader.keys().filter(snapshot.isTaken), room);
  let inFlight = Promise.resolve();
  try {
    for (const { units, joined, keys } of inRounds(entries, settings)) {
      await inFlight;
      inFlight = joined === undefined
        ? writeAll(replayer, units)
        : writeOrSplit(joined, async (each) => void await replayer.write(each.space ?? 0, callsOf(each)));
      inFlight.catch(() => {});
      await Promise.all([pulse(keys), clock.nextSlice()]);
    }
  } finally {
    await inFlight;
  }
}

/** Counts the cluster's keys, after waiting until flushed keys are swept. */
export async function keyCount(client: Client): Promise<number> {
  const sizes = await client.databases.sizes({ estimate: false, flush: true });
  return sizes.reduce((sum, { keys }) => sum + keys, 0);
}

interface Unit {
  readonly db: number;
  readonly calls: Args[];
}

/** Writes the units concurrently. If one fails, it rejects only when none is in flight. */
export async function writeAll(replayer: Replayer, units: readonly Unit[]): Promise<void> {
  const results = await Promise.allSettled(units.map(({ db, calls }) => replayer.write(db, calls)));
  for (const result of results) if (result.status === "rejected") throw result.reason;
}

/**
 * Yields the entries with their members sorted into page order. It yields undefined for each part that is held back, so
 * that the caller can pause.
 */
function* inPageOrder(found: Iterable<Entry>, room: SortingRoom): Generator<Entry | undefined> {
  using order = new PageOrder(room);
  for (const entry of found) {
    let isHeld = true;
    for (const sorted of order.take(entry)) {
      isHeld = false;
      yield sorted;
    }
    if (isHeld) yield undefined;
  }
}

/**
 * Groups a snapshot's keys into rounds: sets of units that are sent together. Each unit keeps to one slot. The units of
 * a round share no key, so they may run in any order. A large, joined part of a sorted set is a round of its own.
 */
function* inRounds(
  found: Iterable<Entry | undefined>,
  layout: KeyLayout,
): Generator<{ units: Unit[]; joined?: Entry; keys: number }> {
  const open = new Map<number, Unit & { weight: number }>();
  const units: Unit[] = [];
  let keys = 0;
  let roundWeight = 0;
  for (const each of found) {
    if (each === undefined) {
      yield { units: [], keys };
      continue;
    }
    if (each.part?.isJoined) {
      if (each.part.isLast) keys++;
      yield { units: [], joined: each, keys };
      continue;
    }
    const db = each.space ?? 0;
    const slot = slotOfBytes(layout, each.key);
    const isLast = each.part?.isLast ?? true;
    const calls = callsOf(each);
    const weight = weightOf(calls);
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

function callsOf({ key: bytes, value, part, expiresMs }: Entry): Args[] {
  const key = readBinary(bytes);
  const atMs = expiresMs === undefined ? undefined : dateWord(expiresMs);
  if (part === undefined) return [["SET", key, readBinary(value), ...atMs ? ["PXAT", atMs] : []]];
  return [
    ...addingCalls(key, part.type, part.items, part.isFirst),
    ...fieldTtlCalls(key, part.items),
    ...atMs && part.isLast ? [["PEXPIREAT", key, atMs]] : [],
  ];
}
