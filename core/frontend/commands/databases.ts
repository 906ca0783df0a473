/**
 * The commands that read a whole database: SCAN, KEYS, RANDOMKEY and DBSIZE. They go slot by slot, so they see no
 * snapshot of one moment.
 */

import { readDirectly } from "./direct.ts";
import type { CommandContext } from "../command.ts";
import { type ClientSession, Encoded, type Outcome, type SessionCommand } from "../session.ts";
import { atEveryOwner, type SlotCursor } from "../../client/owners.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { KeyCursors, POSITIONS } from "../../keyspace/redis/cursors.ts";
import { DATABASE_SPECS, SAMPLE_KEYS } from "../../keyspace/redis/databases.ts";
import { parseCursor, parseScanOptions } from "../../keyspace/redis/members/scan.ts";
import { CommandError, encodeReply, headOf, type Reply } from "../../keyspace/protocol/reply.ts";
import { newUnit } from "../../keyspace/redis/unit.ts";
import { bytesFromBinary, joined } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Ring } from "../../ring/ring.ts";
import type { ScanReply, ScanRequest, SizesRequest } from "../../../proto/gen/kv/v1/databases.ts";

/** The most keys that one request to an owner visits. */
export const PAGE_KEYS = 2000;
/** The limit of a reply of KEYS: some five million names. */
const REPLY_BYTES_MAX = 256 << 20;
/** One call of SCAN returns no further keys once those in its reply reach this size. */
const SCAN_BYTES = 16 << 20;
/** The highest COUNT with which a SCAN tries the direct path, where it takes one turn. */
const DIRECT_SCAN_KEYS = 1000;
/** The default time without progress after which a command fails. */
const TIMEOUT_MS = 5000;
/** Client libraries send INFO when they connect, so it must not wait for a failover. */
const INFO_TIMEOUT_MS = 250;

type Filter = Pick<ScanRequest, "db" | "pattern" | "type">;

/** Returns how long a command on whole databases, such as KEYS or FLUSHDB, may go without progress before it fails. */
export const timeoutOf = ({ account }: CommandContext) => account.timeoutMs ?? TIMEOUT_MS;

function ringOf(context: CommandContext, timeoutMs = timeoutOf(context)): Promise<Ring> {
  return context.account.client.ring({ timeoutMs });
}

/**
 * Returns the slots whose keys the connection sees. A shard port shows only its own, since cluster clients ask every
 * shard's port and join the replies.
 */
function slotsOf({ shard, formerPort }: CommandContext, ring: Ring): number[] {
  if (formerPort?.isVacant) return [];
  return shard === undefined ? [...ring.slots.keys()] : [shard];
}

/** Reads the next batch of keys of a scan from an owner, and advances the cursor past them. */
async function nextPage(
  context: CommandContext,
  cursor: SlotCursor,
  filter: Filter,
  count: number,
): Promise<ScanReply> {
  const request = { ...filter, slots: [...cursor.slots], position: cursor.position, count };
  const page = await context.account.client.databases.scan(request, { timeoutMs: timeoutOf(context) });
  cursor.slots = cursor.slots.slice(page.slotsDone);
  cursor.position = page.position;
  return page;
}

/** Visits all keys that the user may read, and that pass the filter. */
export async function forEachPage(
  context: CommandContext,
  filter: Filter,
  visit: (keys: readonly Uint8Array[]) => void,
): Promise<void> {
  const ring = await ringOf(context);
  await atEveryOwner(
    ring,
    async (cursor) => visit((await nextPage(context, cursor, filter, PAGE_KEYS)).keys),
    slotsOf(context, ring),
  );
}

/** Asks the owners for the sizes of the databases, and returns them indexed by database. */
export async function sizes(
  context: CommandContext,
  request: Omit<SizesRequest, "slots">,
  timeoutMs = timeoutOf(context),
) {
  const slots = slotsOf(context, await ringOf(context, timeoutMs));
  return await context.account.client.databases.sizes({ ...request, slots }, { timeoutMs });
}

/**
 * Builds the array of keys in a reply of KEYS or SCAN. Each batch of keys is encoded as it arrives, since encoding all
 * at once would stall the process.
 */
class EncodedKeys {
  bytes = 0;
  #count = 0;
  readonly #pages: Uint8Array[] = [];

  add(keys: readonly Uint8Array[]): void {
    if (keys.length === 0) return;
    // Both protocols encode an array of strings alike.
    const page = encodeReply(keys, 2).subarray(headOf("array", keys.length, 2).length);
    this.#pages.push(page);
    this.#count += keys.length;
    this.bytes += page.length;
  }

  /** Returns the reply with all keys. `start` is the encoded part that precedes the array. */
  reply(...start: Uint8Array[]): Encoded {
    return new Encoded(joined([...start, bytesFromBinary(headOf("array", this.#count, 2)), ...this.#pages]));
  }
}

async function scan(context: CommandContext, args: Args): Promise<Encoded> {
  const start = parseCursor(args[1]!);
  const { count, pattern, type } = parseScanOptions(args.slice(2), true);
  const filter: Filter = { db: context.db, type };
  if (pattern !== undefined) filter.pattern = bytesFromBinary(pattern);
  const ring = await ringOf(context);
  const cursors = new KeyCursors(ring.slots.length);
  const place = cursors.placeOf(start);
  const slots = slotsOf(context, ring).filter((slot) => slot >= place.slot);
  const cursor = { slots, position: slots[0] === place.slot ? place.position : 0 };
  const found = new EncodedKeys();
  for (let visited = 0; cursor.slots.length > 0 && visited < count && found.bytes < SCAN_BYTES;) {
    const page = await nextPage(context, cursor, filter, Math.min(count - visited, PAGE_KEYS));
    found.add(page.keys);
    visited += page.visited;
  }
  const [slot = ring.slots.length] = cursor.slots;
  const next = String(cursors.cursorOf({ slot, position: cursor.position }));
  return found.reply(bytesFromBinary(headOf("array", 2, 2)), encodeReply(next, 2));
}

async function keys(context: CommandContext, args: Args): Promise<Encoded> {
  const filter = { db: context.db, pattern: bytesFromBinary(args[1]!) };
  const found = new EncodedKeys();
  await forEachPage(context, filter, (keys) => {
    found.add(keys);
    if (found.bytes <= REPLY_BYTES_MAX) return;
    throw new CommandError(`ERR the reply would exceed the limit of ${REPLY_BYTES_MAX} bytes; use SCAN`);
  });
  return found.reply();
}

async function dbsize(context: CommandContext): Promise<Reply> {
  const { db } = context;
  try {
    return (await sizes(context, { estimate: false, flush: false, db }))[db]?.keys ?? 0;
  } catch (error) {
    if (!(error instanceof KvError && error.code === "forbidden")) throw error;
  }
  // A user who may read only some keys gets their number, which takes a scan.
  let count = 0;
  await forEachPage(context, { db }, (keys) => void (count += keys.length));
  return count;
}

/** RANDOMKEY. It scans from a random position, and goes through all slots once at most. */
async function randomkey(context: CommandContext): Promise<Reply> {
  const { db, world: { random } } = context;
  const slots = slotsOf(context, await ringOf(context));
  if (slots.length === 0) return null;
  const first = random.below(slots.length);
  const cursors = [
    { slots: slots.slice(first), position: random.below(POSITIONS) },
    { slots: slots.slice(0, first + 1), position: 0 },
  ];
  let count = SAMPLE_KEYS;
  for (const cursor of cursors) {
    for (; cursor.slots.length > 0; count = Math.min(2 * count, PAGE_KEYS)) {
      const { keys } = await nextPage(context, cursor, { db }, count);
      if (keys.length > 0) return keys[random.below(keys.length)]!;
    }
  }
  return null;
}

/**
 * Returns estimated sizes, indexed by database. The list is empty if a slot is unavailable, or the user may not read
 * all keys.
 */
export async function estimatedSizes(context: CommandContext): ReturnType<typeof sizes> {
  try {
    return await sizes(context, { estimate: true, flush: false }, INFO_TIMEOUT_MS);
  } catch (error) {
    if (!(error instanceof KvError)) throw error;
    return [];
  }
}

/** The fields of INFO's section `keyspace`. */
export async function keyspaceInfo(context: CommandContext): Promise<Record<string, string>> {
  return Object.fromEntries(
    (await estimatedSizes(context)).flatMap(({ keys, expiring, ttlSumMs, expiringHashes }, db) => {
      if (keys === 0) return [];
      const ttlMs = Math.round(ttlSumMs / (expiring || 1));
      return [[
        `db${db}`,
        `keys=${keys},expires=${expiring},avg_ttl=${ttlMs},subexpiry=${Math.round(expiringHashes)}`,
      ]];
    }),
  );
}

/**
 * Runs the call on the direct path if it can, and otherwise by `askOwners`. That path serves only admins: another user
 * may have the right to count keys that it cannot read, which the direct path does not know.
 */
function directly(session: ClientSession, args: Args, askOwners: () => Outcome): Outcome {
  const { account, db, protocol } = session;
  if (!account.isAdmin) return askOwners();
  const unit = { ...newUnit([args], db, protocol), isNoTouch: true };
  return readDirectly(session, unit, askOwners) ?? askOwners();
}

function anyScan(session: ClientSession, args: Args): Outcome {
  parseCursor(args[1]!);
  const isShort = parseScanOptions(args.slice(2), true).count <= DIRECT_SCAN_KEYS;
  return isShort ? directly(session, args, () => scan(session, args)) : scan(session, args);
}

/**
 * Wraps a read, so that it waits until the blocked clients that the connection's earlier writes have woken are served,
 * as in Redis.
 */
function afterWaiters(read: SessionCommand["run"]): SessionCommand["run"] {
  return (session, args) => session.lane.served?.()?.then(() => read(session, args)) ?? read(session, args);
}

export const DATABASE_COMMANDS: readonly SessionCommand[] = [
  {
    ...DATABASE_SPECS.scan,
    run: afterWaiters(anyScan),
  },
  { ...DATABASE_SPECS.keys, run: afterWaiters(keys) },
  {
    ...DATABASE_SPECS.randomkey,
    run: afterWaiters((session, args) => directly(session, args, () => randomkey(session))),
  },
  {
    ...DATABASE_SPECS.dbsize,
    run: afterWaiters((session, args) => directly(session, args, () => dbsize(session))),
  },
];
