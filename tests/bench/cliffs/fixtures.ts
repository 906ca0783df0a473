/** The data on which the cases of `bench cliffs` work. Items are numbered from 1. */

import { RDB_VERSION, ValueType } from "../../../core/rdb/format.ts";
import { encodeByte, encodeLength } from "../../../core/rdb/output.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { sealPayload } from "../../../core/rdb/payload.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { blob, place, text } from "../sweep/data.ts";
import type { Command } from "../sweep/pipeline.ts";

const ITEMS_PER_CALL = 1000;
const STRING_BYTES_PER_ITEM = 20;
/** The work of `LCS` is the product of two such lengths. */
const ESSAY_BYTES = 2000;

function numbers(size: number): number[] {
  return Array.from({ length: size }, (_, i) => i + 1);
}

function filled(head: string, size: number, item: (n: number) => string): Command[] {
  const items = numbers(size).map(item);
  return numbers(Math.ceil(size / ITEMS_PER_CALL)).map((call) =>
    `${head} ${items.slice((call - 1) * ITEMS_PER_CALL, call * ITEMS_PER_CALL).join(" ")}`
  );
}

function entries(key: string, size: number): Command[] {
  return numbers(size).map((n) => `XADD ${key} ${n}-1 field m${n}`);
}

/** A JSON document with about this many values. */
export function documentOf(size: number): string {
  const items = numbers(Math.ceil(size / 4)).map((id) => ({ id, name: `m${id}`, sold: false }));
  return JSON.stringify({ items });
}

/** What `DUMP` returns for a set, as a binary string. */
export function setPayloadOf(size: number): string {
  const members = numbers(size).map((n) => encodeLength(`m${n}`.length) + `m${n}`);
  return readBinary(
    finished(sealPayload([encodeByte(ValueType.Set), encodeLength(size), members.join("")], RDB_VERSION)),
  );
}

/** The commands that create each fixture, by the word that names it in a case. */
export const FIXTURES: Readonly<Record<string, (size: number) => Command[]>> = {
  "key:%": (size) => filled("MSET", size, (n) => `key:${n} ${n}`),
  text: (size) => numbers(STRING_BYTES_PER_ITEM).map(() => ["APPEND", "text", blob(size)]),
  zeros: (size) => [["SET", "zeros", new Uint8Array(STRING_BYTES_PER_ITEM * size)]],
  document: (size) => [["JSON.SET", "document", "$", documentOf(size)]],
  essay1: () => [`SET essay1 ${text(ESSAY_BYTES)}`],
  essay2: () => [`SET essay2 ${text(ESSAY_BYTES)}`],
  list: (size) => filled("RPUSH list", size, (n) => `m${n}`),
  numbers: (size) => filled("RPUSH numbers", size, (n) => `${n}`),
  flags: (size) => filled("RPUSH flags", size, (n) => `${n % 2}`),
  hash: (size) => filled("HSET hash", size, (n) => `m${n} ${n}`),
  set: (size) => filled("SADD set", size, (n) => `m${n}`),
  evens: (size) => filled("SADD evens", size, (n) => `m${2 * n}`),
  zset: (size) => filled("ZADD zset", size, (n) => `${n} m${n}`),
  words: (size) => filled("ZADD words", size, (n) => `0 m${n}`),
  places: (size) => filled("GEOADD places", size, (n) => `${place()} m${n}`),
  stream: (size) => [...entries("stream", size), "XGROUP CREATE stream idle 0"],
  pending: (size) => [
    ...entries("pending", size),
    "XGROUP CREATE pending busy 0",
    "XREADGROUP GROUP busy reader STREAMS pending >",
  ],
};
