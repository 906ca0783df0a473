/** What a large run keeps of the values that it has fetched. */

import { assert, assertEquals } from "@std/assert";
import { rowName, RowType } from "../../../core/keyspace/rows.ts";
import { KeyCache } from "../../../core/txn/worker/key_cache.ts";

const VALUE_BYTES = 8192;
const MEMORY_BYTES = 64 << 20;
const VALUES_PER_ANSWER = 100;

/** Adds one answer of values that nobody has asked for yet, and returns their keys. */
function readAhead(cache: KeyCache, prefix: string) {
  const answer = new Uint8Array(VALUES_PER_ANSWER * VALUE_BYTES);
  return Array.from({ length: VALUES_PER_ANSWER }, (_, i) => {
    const name = rowName(0, `${prefix}:${i}`);
    const value = answer.subarray(i * VALUE_BYTES, (i + 1) * VALUE_BYTES);
    const head = { name, type: RowType.String, expiresAtMs: Infinity, changedLsn: 1 };
    cache.add(0, { ...head, valueBytes: VALUE_BYTES, value }, false);
    return cache.get(name)!;
  });
}

Deno.test("key cache: a value takes only the memory that it is charged for", () => {
  const [key] = readAhead(new KeyCache(MEMORY_BYTES, () => {}), "a");
  assertEquals(key!.value!.buffer.byteLength, VALUE_BYTES);
});

Deno.test("key cache: while it asks for values, it keeps all that arrive", () => {
  const cache = new KeyCache(MEMORY_BYTES, () => {});
  for (let answer = 0; cache.hasRoomForValues; answer++) {
    assert(readAhead(cache, `${answer}`).every(({ value }) => value !== undefined));
  }
});
