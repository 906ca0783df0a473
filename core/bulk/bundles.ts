/**
 * Writes small keys of one slot and database in one transaction, a _bundle_. They then share a record and a reply, which
 * are most of what a small write costs.
 */

import { replyKindOf } from "./collections/read.ts";
import { type Condition, temporaryKey } from "./collections/write.ts";
import type { Destination } from "./destination.ts";
import { dateWord, type Entry, sizeOf } from "./entry.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { isModuleTypeName } from "../keyspace/rows.ts";
import { addingCalls } from "../keyspace/serial/calls.ts";
import { readBinary } from "../platform/bytes.ts";
import { DATABASES_MAX } from "../platform/spaces.ts";
import { slotOfBytes } from "../ring/keys.ts";

/**
 * The most small keys that a load writes in one transaction. With `BUNDLE_BYTES_MAX`, it keeps that transaction well
 * below what counts as a large command.
 */
export const BUNDLE_KEYS_MAX = 512;
export const BUNDLE_BYTES_MAX = 128 << 10;
export const BUNDLED_BYTES_MAX = 8 << 10;

/**
 * Divides whole keys into bundles: groups of small keys of one slot and database, each written in one transaction. A
 * key that cannot share a transaction is alone in its bundle.
 */
export function inBundles(to: Destination, entries: Iterable<Entry>): Entry[][] {
  const bundles: Entry[][] = [];
  const open = new Map<number, { readonly entries: Entry[]; bytes: number }>();
  const soonMs = to.clock.wallMs() + 2 * to.timeoutMs;
  for (const entry of entries) {
    const bytes = sizeOf(entry);
    // A TTL may have to be corrected by the time that its write took, which needs a write of its own.
    if (!to.sharesClock || bytes > BUNDLED_BYTES_MAX || !isSimple(entry, soonMs)) {
      bundles.push([entry]);
      continue;
    }
    const database = slotOfBytes(to.layout, entry.key) * DATABASES_MAX + (entry.space ?? 0);
    const place = 2 * database + (isPlainString(entry) ? 0 : 1);
    let bundle = open.get(place);
    if (
      bundle === undefined || bundle.entries.length === BUNDLE_KEYS_MAX || bundle.bytes > BUNDLE_BYTES_MAX
    ) {
      bundle = { entries: [], bytes: 0 };
      open.set(place, bundle);
      bundles.push(bundle.entries);
    }
    bundle.entries.push(entry);
    bundle.bytes += bytes;
  }
  return bundles;
}

/** Whether MSET can write the key. Such keys get bundles of their own. */
function isPlainString({ part, expiresMs }: Entry): boolean {
  return part === undefined && expiresMs === undefined;
}

/**
 * Whether a key may share a transaction with others, because one command writes all its content. A collection must also
 * expire after `soonMs`: it is built under a temporary name, and cannot be renamed once it has expired.
 */
function isSimple({ part, expiresMs = Infinity }: Entry, soonMs: number): boolean {
  if (part === undefined) return true;
  if (isModuleTypeName(part.type) && part.items.length > 1) return false;
  return part.type !== "stream" && expiresMs > soonMs &&
    part.items.every((item) => item.expiresMs === undefined);
}

/**
 * Writes several small keys of one slot in one transaction. Resolves with whether each was written; with `ifAbsent`,
 * one that exists is not.
 */
export async function putBundle(
  to: Destination,
  bundle: readonly Entry[],
  { ifAbsent = false }: Pick<Condition, "ifAbsent">,
): Promise<boolean[]> {
  const db = bundle[0]!.space ?? 0;
  if (bundle.every(isPlainString)) {
    const words = [ifAbsent ? "MSETNX" : "MSET"];
    for (const { key, value } of bundle) words.push(readBinary(key), readBinary(value));
    const [reply] = (await to.redis.multi(db, [words]))!;
    // MSETNX writes none if any of the keys exists.
    if (reply !== 0) return bundle.map(() => true);
  }
  const write = async (shared: string | undefined) => {
    const calls: Args[] = [];
    const deciding = bundle.map((entry) => addCalls(calls, to, entry, { ifAbsent, shared }));
    const replies = (await to.redis.multi(db, calls))!;
    return deciding.map((at) => replies[at] === "OK" || replies[at] === 1);
  };
  // Each further name would cost the node a row. The user has the right to this one, as to the key that it is made from.
  const first = bundle.find(({ part }) => part !== undefined);
  try {
    return await write(first && temporaryKey(readBinary(first.key), to));
  } catch (error) {
    // With a name each, collections overwrite their keys without the right to DEL.
    if (first === undefined || ifAbsent || replyKindOf(error) !== "NOPERM") throw error;
    return await write(undefined);
  }
}

/**
 * Appends the calls that write an entry, and returns the index of the one whose reply tells whether the key was
 * written. A collection is built under a temporary name. If that is `shared`, it is free again afterwards, even if a
 * call fails.
 */
function addCalls(
  calls: Args[],
  to: Destination,
  entry: Entry,
  { ifAbsent, shared }: { readonly ifAbsent: boolean; readonly shared: string | undefined },
): number {
  const { part, expiresMs } = entry;
  const key = readBinary(entry.key);
  if (part === undefined) {
    const call = ["SET", key, readBinary(entry.value)];
    if (ifAbsent) call.push("NX");
    if (expiresMs !== undefined) call.push("PXAT", dateWord(expiresMs));
    return calls.push(call) - 1;
  }
  const temporary = shared ?? temporaryKey(key, to);
  calls.push(...addingCalls(temporary, part.type, part.items, true));
  if (expiresMs !== undefined) calls.push(["PEXPIREAT", temporary, dateWord(expiresMs)]);
  const deciding = calls.push([ifAbsent ? "RENAMENX" : "RENAME", temporary, key]) - 1;
  if (shared !== undefined) calls.push(["DEL", temporary]);
  return deciding;
}
