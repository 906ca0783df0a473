/** The hash slots of Redis Cluster. They have nothing to do with kv's own slots. */

/** Their number. */
export const HASH_SLOTS = 16_384;

/** CRC-16/XMODEM of the key, or of its hash tag. */
export function hashSlotOf(key: string): number {
  const hashed = /^[^{]*\{([^}]+)\}/.exec(key)?.[1] ?? key;
  let crc = 0;
  for (let i = 0; i < hashed.length; i++) {
    crc ^= hashed.charCodeAt(i) << 8;
    for (let bit = 0; bit < 8; bit++) crc = (crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc % HASH_SLOTS;
}
