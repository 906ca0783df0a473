/** Divides the keys that an owner deletes of its own accord, by expiry or eviction, among log records. */

/** The most keys in one record. Even with the longest keys and their garbage rows, it still fits into a message. */
const RECORD_KEYS = 256;
/** The limit on the total length of the key names in one record. */
const RECORD_KEY_BYTES = 1 << 20;

/** Returns the rows in groups, each of which one record can delete. */
export function inRecords<T extends { readonly key: string }>(rows: readonly T[]): T[][] {
  const longest = rows.reduce((most, { key }) => Math.max(most, key.length), 1);
  const count = Math.min(RECORD_KEYS, Math.floor(RECORD_KEY_BYTES / longest));
  return Array.from(
    { length: Math.ceil(rows.length / count) },
    (_, i) => rows.slice(i * count, (i + 1) * count),
  );
}
