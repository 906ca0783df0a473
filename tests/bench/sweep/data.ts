/** The data that the shapes of the sweep work on. */

import { randomBytes } from "node:crypto";
import type { Command } from "./pipeline.ts";

const NOISE = randomBytes(2 << 20);
const LETTERS = NOISE.toString("base64url", 0, 1 << 16);

/** A random integer below the bound. */
export const any = (bound: number) => Math.floor(Math.random() * bound);

export function text(length: number): string {
  const from = any(LETTERS.length - length);
  return LETTERS.slice(from, from + length);
}

export function blob(length: number): Uint8Array {
  const from = any(NOISE.length - length);
  return NOISE.subarray(from, from + length);
}

/** Words, with blanks between them. */
export function times(count: number, words: (index: number) => string | number): string {
  return Array.from({ length: count }, (_, index) => words(index)).join(" ");
}

export const fields = (count: number) => times(count, (i) => `field${i} ${text(20)}`);
/** Within one degree of longitude and latitude. */
export const place = () => `${(13 + Math.random()).toFixed(5)} ${(52 + Math.random()).toFixed(5)}`;

const CART = JSON.stringify({
  visits: 0,
  lines: Array.from({ length: 20 }, (_, i) => ({ article: `a-${i}`, price: i + 0.5, sizes: ["s", "m"] })),
});

type Filling = readonly [count: number, commands: (n: number) => Command[]];

/** By the prefix of the keys. A server gets them before the first shape that names that prefix. */
export const DATA: Readonly<Record<string, Filling>> = {
  "string:": [1000, (n) => [`MSET ${times(100, (i) => `string:${100 * n + i} ${text(100)}`)}`]],
  "5kb:": [1000, (n) => [["SET", `5kb:${n}`, blob(5000)]]],
  "50kb:": [200, (n) => [["SET", `50kb:${n}`, blob(50_000)]]],
  "1mb:": [8, (n) => [["SET", `1mb:${n}`, blob(1e6)]]],
  "cart:": [500, (n) => [`SET cart:${n} ${CART}`]],
  "hash20:": [2000, (n) => [`HSET hash20:${n} ${fields(20)}`]],
  "hash100:": [300, (n) => [`HSET hash100:${n} ${fields(100)}`]],
  "hash1000:": [20, (n) => [`HSET hash1000:${n} ${fields(1000)}`]],
  "hash:": [20, (n) => [`HSET hash: ${times(5000, (i) => `f${5000 * n + i} ${text(20)}`)}`]],
  "page:": [200, (n) => [["HSET", `page:${n}`, "age", "1", "body", blob(20_000)]]],
  "list1000:": [20, (n) => [`RPUSH list1000:${n} ${times(1000, () => text(66))}`]],
  "ids:": [1, () => [`RPUSH ids: ${times(10_000, String)}`]],
  "list:": [100, () => [`RPUSH list: ${times(1000, () => text(100))}`]],
  "set100:": [300, (n) => [`SADD set100:${n} ${times(100, () => `user${any(1000)}`)}`]],
  "set5000:": [4, (n) => [`SADD set5000:${n} ${times(5000, () => `user${any(50_000)}`)}`]],
  "integers:": [50, (n) => [`SADD integers:${n} ${times(400, () => any(2000))}`]],
  "set:": [20, (n) => [`SADD set: ${times(5000, (i) => `m${5000 * n + i}`)}`]],
  "zset100:": [200, (n) => [`ZADD zset100:${n} ${times(100, (i) => `${any(1e5)} m${i}`)}`]],
  "zset1000:": [10, (n) => [`ZADD zset1000:${n} ${times(1000, (i) => `${any(1000)}.5 m${i}`)}`]],
  "board:": [50, (n) => [`ZADD board: ${times(2000, (i) => `${20 * n + i / 128} p${2000 * n + i}`)}`]],
  "words:": [20, () => [`ZADD words: ${times(1000, () => `0 ${text(8)}`)}`]],
  "stream:": [20_000, (n) => [`XADD stream: ${n}-1 user ${any(9999)} data ${text(60)}`]],
  "group:": [9, (n) => [`XGROUP CREATE group:${n} g $ MKSTREAM`]],
  "pending:": [1, () => [
    "XGROUP CREATE pending: g $ MKSTREAM",
    ...Array.from({ length: 2000 }, () => `XADD pending: * data ${text(50)}`),
    "XREADGROUP GROUP g c STREAMS pending: >",
  ]],
  "dense:": [70, (n) => [`PFADD dense:${n % 7} ${times(1000, (i) => `${n}.${i}`)}`]],
  "sparse:": [200, (n) => [`PFADD sparse:${n} ${times(300, String)}`]],
  "bitmap:": [
    7,
    (n) => [["SET", `bitmap:${n}`, blob(125_000)], `SETBIT bitmap:${n} 0 0`, `SETBIT bitmap:${n} 0 1`],
  ],
  "bloom:": [1, () => [["SET", "bloom:", blob(1_200_000)]]],
  "places:": [25, (n) => [`GEOADD places: ${times(2000, (i) => `${place()} p${2000 * n + i}`)}`]],
};
