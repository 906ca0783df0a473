/** `kv export`: prints keys as JSON lines, which `kv import` reads. */

import { partToJson } from "../core/bulk/collections/json.ts";
import { inTurn, readLive } from "../core/bulk/collections/live.ts";
import { isCollectionType } from "../core/bulk/collections/parts.ts";
import type { Entry } from "../core/bulk/entry.ts";
import { keyFields } from "../core/bulk/json.ts";
import { keyName } from "../core/bulk/key_list.ts";
import { cappedTtlMs } from "../core/bulk/limits.ts";
import { RedisCalls } from "../core/router/calls.ts";
import { Bar } from "./framework/bar.ts";
import { clientFlags, type Command, ExitCode, flag } from "./framework/command.ts";
import { bytesOf, jsonLine } from "./framework/io.ts";
import { databaseOf } from "./keyspace/stored.ts";
import { noKeyMessage } from "./listing.ts";
import type { Client, KeyInfo, Listed } from "../core/client/api.ts";
import { DATABASES } from "../core/keyspace/rows.ts";
import { readBinary } from "../core/platform/bytes.ts";
import { KvError } from "../core/platform/errors.ts";
import { systemClock } from "../core/platform/system.ts";
import { jsonField } from "../core/platform/text.ts";
import { TRANSACTIONS_LEVEL } from "../core/ring/ring.ts";

/** So many keys are read at once. */
const KEYS_AT_ONCE = 32;

export const exportCommand: Command = {
  summary: "print keys as JSON lines",
  usage: "export [PREFIX] [flags] > FILE",
  description:
    `Prints each key with this prefix as a line of JSON: {"key", "value", "ttlMs"}. Bytes that are not
UTF-8 go in "keyBase64" and "valueBase64"; "ttlMs" is the remaining TTL, if there is one. A key of
another Redis database than 0 has "db". A collection has "type" and its content in place of "value";
a large one takes several lines. kv import reads the output.
It is not a snapshot, as kv backup is: a key that exists throughout is printed exactly once.
An export that fails after its first line prints a count and exits with 5.`,
  examples: ["kv export > all.jsonl", "kv export user: --db 0 > users.jsonl"],
  arity: [0, 1],
  flags: [...clientFlags, flag("db NUMBER", "only this Redis database (default: all)")],
  async run({ io, flags, args: [word = ""], connect }) {
    const [prefix, db] = [bytesOf(word), databaseOf(flags)];
    const client = await connect();
    const bar = new Bar(io, io.progress === undefined || (db ?? 0) > 0 ? 0 : await client.count(prefix));
    let [lines, keys, capped] = [0, 0, 0];
    try {
      for await (const { space = 0, key, value, part, ttlMs: storedMs } of entries(client, prefix, db)) {
        const ttlMs = storedMs === undefined ? undefined : cappedTtlMs(storedMs);
        if (ttlMs !== storedMs) capped++;
        const content = part === undefined ? jsonField("value", value) : partToJson(part);
        io.out(jsonLine({ ...keyFields(space, key), ...content, ttlMs }));
        lines++;
        if (part?.isLast ?? true) bar.show(++keys, keys);
      }
    } catch (cause) {
      if (lines === 0 || !(cause instanceof KvError)) throw cause;
      const message = `the export is incomplete: it stopped after ${keys} keys. ${cause.message}`;
      throw new KvError("outcome-unknown", message, {}, { cause });
    } finally {
      bar.end();
    }
    if (capped > 0) io.err(`${capped} keys had their TTL cut to the limit of 100 years`);
    if (keys === 0 && word !== "") {
      const hint = /\.\w+$/.test(word)
        ? ". The argument is a prefix; to write a file, run kv export > FILE"
        : "";
      io.err(noKeyMessage(word) + hint);
    }
    if (word === "" && db === undefined && await hasFunctions(client)) {
      io.err("warning: the cluster also has function libraries. Only kv backup saves those");
    }
    return ExitCode.done;
  },
};

/** Sorted by database, then by key. */
async function* entries(client: Client, prefix: Uint8Array, only: number | undefined): AsyncGenerator<Entry> {
  const redis = new RedisCalls(client);
  const count = (await client.ring()).level < TRANSACTIONS_LEVEL ? 1 : DATABASES;
  // Unlike a list, browsing leaves out in silence what the user may not read.
  if ((only ?? 0) > 0) await Array.fromAsync(client.list(prefix, { limit: 1, keysOnly: true }));
  for (const db of only === undefined ? Array(count).keys() : [only]) {
    yield* withContent(
      redis,
      db,
      db === 0 ? client.list(prefix, { collections: true }) : browse(client, db, prefix),
    );
  }
}

/** Reads the collections among the keys, several at once. */
async function* withContent(
  redis: RedisCalls,
  db: number,
  keys: AsyncIterable<Listed>,
): AsyncGenerator<Entry> {
  const waiting: Listed[] = [];
  async function* flush(): AsyncGenerator<Entry> {
    for await (const group of inTurn(waiting.splice(0).map((listed) => entriesOf(redis, db, listed)))) {
      yield* group;
    }
  }
  for await (const listed of keys) {
    if (listed.collection === undefined && waiting.length === 0) yield { ...listed, space: db };
    else if (waiting.push(listed) === KEYS_AT_ONCE) yield* flush();
  }
  yield* flush();
}

async function* browse(client: Client, db: number, prefix: Uint8Array): AsyncGenerator<Listed> {
  let from: Uint8Array | undefined;
  do {
    const page = await client.databases.browse(db, prefix, { from, values: true });
    for (const info of page.entries as KeyInfo[]) {
      yield info.type === "string" ? info : { ...info, collection: info.type };
    }
    from = page.next;
  } while (from !== undefined);
}

async function* entriesOf(redis: RedisCalls, space: number, listed: Listed): AsyncGenerator<Entry> {
  const { key, value, collection: type } = listed;
  if (type === undefined) return yield { ...listed, space };
  try {
    if (!isCollectionType(type)) throw new KvError("refused", "only a newer kv can read its type");
    const reading = {
      call: redis.callIn(space),
      key: readBinary(key),
      type,
      nowMs: () => systemClock.wallMs(),
    };
    // A key that has gone meanwhile still needs its last line, and then expires at once.
    for await (const { part, ttlMs } of readLive(reading)) {
      yield { space, key, value, part, ttlMs: ttlMs === 0 ? 1 : ttlMs };
    }
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    throw new KvError(cause.code, `${keyName(key, space)}: ${cause.message}`, {}, { cause });
  }
}

/** Whether any node that replies has function libraries. */
async function hasFunctions(client: Client): Promise<boolean> {
  const status = await client.status().catch(() => undefined);
  const slots = status?.servers.flatMap(({ reply }) => reply?.slots ?? []) ?? [];
  return slots.some(({ functionRows = 0 }) => functionRows > 0);
}
