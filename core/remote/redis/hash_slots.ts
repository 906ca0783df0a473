/** Which shard of a Redis Cluster has a key. */

import type { Shard } from "./layout.ts";

const SLOTS = 16_384;

/** CRC-16/XMODEM of the key, or of its hash tag. */
function hashSlotOf(key: string): number {
  const hashed = /^[^{]*\{([^}]+)\}/.exec(key)?.[1] ?? key;
  let crc = 0;
  for (let i = 0; i < hashed.length; i++) {
    crc ^= hashed.charCodeAt(i) << 8;
    for (let bit = 0; bit < 8; bit++) crc = (crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % SLOTS;
}

/** The function returns an index into `shards`. */
export function shardFinder(shards: readonly Shard[]): (key: string) => number {
  const indexes = new Uint16Array(SLOTS);
  for (const [index, { identity }] of shards.entries()) {
    for (const [, first, last = first] of identity.matchAll(/ (\d+)(?:-(\d+))?/g)) {
      indexes.fill(index, Number(first), Number(last) + 1);
    }
  }
  return (key) => indexes[hashSlotOf(key)]!;
}
