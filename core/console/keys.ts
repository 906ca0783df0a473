/** The console's reads of keys. They go through the user's own account, so the nodes enforce the rights. */

import { Buffer } from "node:buffer";
import type { Clip, KeyDetail, KeyList, KeyRow, Members } from "./api.ts";
import type { Query } from "./query.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import { DATABASES_MAX } from "../platform/spaces.ts";
import { RedisCalls } from "../router/calls.ts";
import { type MemberPage, readMembers } from "../bulk/collections/members.ts";
import type { BrowsePage, DatabaseSize, KeyInfo } from "../client/api.ts";
import { isModuleTypeName, LONG_STRING } from "../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import type { Account } from "../frontend/command.ts";
import { slotOfBytes } from "../ring/keys.ts";

const PAGE_ENTRIES = 100;
/** The first page also shows the directories among this many further entries. */
const LOOKAHEAD_ENTRIES = 5000;
const BROWSE_ENTRIES_MAX = 1000;
/** The length at which a value is truncated, unless the page asks for all of it. */
const VALUE_BYTES = 64 * 1024;
/** The length at which a value is truncated even if the page asks for all of it. It downloads a longer one in pieces. */
const WHOLE_BYTES = 2 << 20;
const MEMBER_BYTES = 300;
const SIZES_TIMEOUT_MS = 500;

const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64");

/**
 * Returns a way to run Redis commands as the account. They do not count as uses of a key, so looking at it does not
 * save it from eviction.
 */
export function callsOf({ client, backend }: Account): RedisCalls {
  return new RedisCalls(client, backend, { isNoTouch: true });
}

export async function keyList(account: Account, query: Query): Promise<KeyList> {
  const db = query.number("db", DATABASES_MAX - 1);
  const prefix = query.bytes("prefix");
  const sizes = sizesOf(account).catch(() => undefined);
  const from = query.bytes("from");
  const page = await browse(account, db, prefix, from, PAGE_ENTRIES);
  const isFirst = from.length === 0;
  const ahead = isFirst && page.next
    ? await browse(account, db, prefix, page.next, LOOKAHEAD_ENTRIES)
    : undefined;
  const directories = [...page.entries, ...ahead?.entries ?? []].filter((entry) => "directory" in entry);
  // The key with the empty name is not among the sorted keys.
  const unnamed = isFirst && prefix.length === 0
    ? await account.client.databases.describe(db, prefix).catch(() => undefined)
    : undefined;
  const entries = [
    ...directories.slice(0, PAGE_ENTRIES),
    ...unnamed === undefined ? [] : [unnamed],
    ...page.entries.filter((entry) => !("directory" in entry)),
  ];
  return {
    user: account.name === DEFAULT_USER ? "" : account.name,
    sizes: await sizes,
    entries: await Promise.all(
      entries.map((entry) =>
        "directory" in entry
          ? { ...entry, directory: base64(entry.directory) }
          : countedRow(account, db, entry)
      ),
    ),
    next: page.next && base64(page.next),
    incomplete: page.failure?.message,
  };
}

async function browse(
  { client }: Account,
  db: number,
  prefix: Uint8Array,
  from: Uint8Array,
  count: number,
): Promise<BrowsePage> {
  const entries: BrowsePage["entries"][number][] = [];
  let page: BrowsePage = { entries: [], next: from, failure: undefined };
  // A busy node ends its pages early.
  while (page.next !== undefined && page.failure === undefined && entries.length < count) {
    const limit = Math.min(BROWSE_ENTRIES_MAX, count - entries.length);
    page = await client.databases.browse(db, prefix, {
      from: page.next,
      separators: ":/",
      limit,
      partial: true,
    });
    entries.push(...page.entries);
  }
  return { ...page, entries };
}

/** Returns the number of keys in each database. Rejects if a slot is unavailable, or the user may not read all keys. */
async function sizesOf({ client }: Account): Promise<number[]> {
  const request = { estimate: true, flush: false };
  const sizes = await client.databases.sizes(request, { timeoutMs: SIZES_TIMEOUT_MS });
  return Array.from(sizes, (size?: DatabaseSize) => size?.keys ?? 0);
}

export async function keyDetail(account: Account, query: Query): Promise<KeyDetail> {
  const { client } = account;
  const db = query.number("db", DATABASES_MAX - 1);
  const key = query.bytes("key");
  if (!query.has("key")) throw new KvError("invalid", "the parameter key is missing");
  const known = query.number("known", Number.MAX_SAFE_INTEGER);
  const isWhole = query.number("whole", 1) === 1;
  const offset = query.number("offset", 2 ** 32);
  const bytesMax = isWhole ? WHOLE_BYTES : VALUE_BYTES;
  const partOf = (value: Uint8Array) => ({ ...clip(value.subarray(offset), bytesMax), bytes: value.length });
  const slot = slotOfBytes((await client.ring()).settings, key);
  const found = await client.databases.describe(db, key, { value: true, knownVersion: known });
  if (found === undefined) return { slot };
  if (found.version === known) return { slot, found: rowOf(found) };
  const { type, value } = found;
  if (type === "string") {
    return { slot, found: rowOf(found), content: { value: partOf(value) } };
  }
  // What follows may be newer than the version. The next poll then reads it once more.
  const redis = callsOf(account);
  if (type === LONG_STRING) {
    const part = await redis.callIn(db)("GETRANGE", readBinary(key), `${offset}`, `${offset + bytesMax}`);
    const value = { ...clip(bytesFromBinary(String(part)), bytesMax), bytes: found.bytes };
    return { slot, found: rowOf(found), content: { value } };
  }
  const page = await readMembers(redis, {
    db,
    key,
    type,
    cursor: query.text("cursor") || undefined,
    count: PAGE_ENTRIES,
  });
  if (page === undefined) throw new KvError("unavailable", "the key is changing its type");
  const [only] = page.members;
  if (isModuleTypeName(type) && only?.value !== undefined && only.field === undefined) {
    return {
      slot,
      found: rowOf(found),
      content: { value: partOf(only.value) },
    };
  }
  const ttlsMs = type === "hash" ? await fieldTtlsMs(redis, db, key, page) : [];
  return {
    slot,
    found: rowOf(found),
    content: membersOf(page, ttlsMs, isWhole ? WHOLE_BYTES : MEMBER_BYTES),
  };
}

/** The time to live of each field of the page. It is undefined for a field without one, or if the user may not ask. */
async function fieldTtlsMs(
  redis: RedisCalls,
  db: number,
  key: Uint8Array,
  { members }: MemberPage,
): Promise<(number | undefined)[]> {
  const fields = members.flatMap(({ field }) => field ? readBinary(field) : []);
  const reply = await redis.callIn(db)("HPTTL", readBinary(key), "FIELDS", `${fields.length}`, ...fields)
    .catch(() => undefined);
  return Array.isArray(reply) ? reply.map((ms) => Number(ms) < 0 ? undefined : Number(ms)) : [];
}

/** The row of a key, with the number of its members. */
export async function countedRow(account: Account, db: number, info: KeyInfo): Promise<KeyRow> {
  const row = rowOf(info);
  const query = { db, key: info.key, type: info.type, count: 0 };
  if (row.type === "string") return row;
  // The key's own page says why it cannot be read.
  if (isModuleTypeName(row.type)) {
    const usage = callsOf(account).callIn(db)("MEMORY", "USAGE", readBinary(info.key));
    return { ...row, bytes: Number(await usage.catch(() => row.bytes)) };
  }
  const page = await readMembers(callsOf(account), query).catch(() => undefined);
  return { ...row, members: page?.total };
}

function rowOf({ key, type, bytes, version, ttlMs }: KeyInfo): KeyRow {
  return { key: base64(key), type: type === LONG_STRING ? "string" : type, bytes, version, ttlMs };
}

function clip(bytes: Uint8Array, bytesMax: number): Clip {
  let end = Math.min(bytes.length, bytesMax);
  // A cut inside a character would make text look like binary data.
  while (end > bytesMax - 3 && (bytes[end] ?? 0) >> 6 === 2) end--;
  return { data: base64(bytes.subarray(0, end)), bytes: bytes.length };
}

function membersOf(
  { total, members, next }: MemberPage,
  ttlsMs: readonly (number | undefined)[],
  bytesMax: number,
): Members {
  const cut = (bytes: Uint8Array) => clip(bytes, bytesMax);
  return {
    total,
    next,
    members: members.map(({ field, value, fields, ...rest }, i) => ({
      ...rest,
      ttlMs: ttlsMs[i],
      field: field && cut(field),
      value: value && cut(value),
      fields: fields?.map(([name, text]) => [cut(name), cut(text)] as const),
    })),
  };
}
