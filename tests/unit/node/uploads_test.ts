/** Units in parts, from the router's encoder to the node. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { newUnit, ORDINARY_BYTES_MAX, ORDINARY_WORDS_MAX } from "../../../core/keyspace/redis/unit.ts";
import { LIMITS } from "../../../core/frontend/limits.ts";
import { RequestParser } from "../../../core/frontend/parser.ts";
import { UnitDecoder } from "../../../core/node/redis/unit_decoder.ts";
import { Uploads } from "../../../core/node/redis/uploads.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { PendingUnit } from "../../../core/router/pending_unit.ts";
import { PART_BYTES, uploadOf } from "../../../core/router/upload.ts";
import { decodedSizeOf } from "../../../core/txn/execution/thresholds.ts";
import { RedisBatch, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

const CONFIG = { largeRows: defaultConfig().largeRows };

/** The value reaches the parser in pieces. */
function parsedSet(value: string) {
  const parser = new RequestParser({ ...LIMITS, requestBytes: Infinity });
  const chunkBytes = 700_000;
  const input = Buffer.from(`*3\r\n$3\r\nset\r\n$1\r\na\r\n$${value.length}\r\n${value}\r\n`, "latin1");
  let args;
  for (let at = 0; at < input.length; at += chunkBytes) {
    parser.feed(input.subarray(at, at + chunkBytes));
    args = parser.next(true)?.args;
  }
  assert(args?.[2] === value);
  return args;
}

/** Passes the unit from the router's encoder to a node with this memory budget. */
function uploaded(content: RedisUnit, budgetBytes = Infinity) {
  const pending = new PendingUnit(content, () => {});
  const unit = pending.attempt(7);
  const uploads = new Uploads({
    ...CONFIG,
    uploadTotals: { ordinary: 0, long: 0 },
    memoryGuard: { budgetBytes },
  });
  const batch = { ...RedisBatch.decode(new Uint8Array(0)), units: [unit] };
  for (const body of Iterator.from(uploadOf(batch, pending.bytes))) {
    if (body.$case !== "unitPart") continue;
    assert(body.unitPart.data.length <= 2 * PART_BYTES);
    uploads.add(1, body.unitPart);
  }
  return { unit, received: uploads.unitOf(1, unit)! };
}

Deno.test("the parts of a unit are its encoding, and both ends agree on whether it is long", () => {
  for (const count of [1, 20_000]) {
    const calls = [parsedSet("".padEnd(5 << 20, "\xff\0a")), ...Array(count).fill(["set", "b", ""])];
    const { unit, received } = uploaded({ ...newUnit(calls, 3), multi: true });
    assertEquals([unit.isLong === true, received.isLong, received.keys.length], [count > 1, count > 1, 2]);
    assert(Buffer.concat(received.encoded!()).equals(RedisUnit.encode(unit).finish()));
  }
});

Deno.test("a long request is left to a worker only if decoding it would take too much memory or time", () => {
  const push = (count: number, bytes: number) =>
    newUnit([["rpush", "list", ...Array(count).fill("x".repeat(bytes))]]);
  const needsWorker = (unit: RedisUnit, budgetBytes?: number) =>
    uploaded(unit, budgetBytes).received.isLarge === true;
  for (const unit of [push(1, ORDINARY_BYTES_MAX + 1), push(2 * ORDINARY_WORDS_MAX, 200)]) {
    assertEquals([needsWorker(unit), needsWorker(unit, 384 << 20)], [false, true]);
  }
  const { wordsMax, callsMax } = decodedSizeOf(CONFIG);
  assert(needsWorker(push(wordsMax, 1)));
  assert(needsWorker({ ...newUnit(Array(callsMax + 1).fill(["get", "x".repeat(30)])), multi: true }));
  const watched = Array(2 * ORDINARY_WORDS_MAX).fill({ db: 0, key: new Uint8Array(40), position: 1 });
  assert(needsWorker({ ...push(1, 1), multi: true, watched }));
});

Deno.test("a unit is decoded from parts that are cut anywhere, and refused if it is malformed", () => {
  const calls = [["set", "", "\xff\n".repeat(100)], [], ["get", "a"], ["del", ""]];
  const bytes = RedisUnit.encode({ ...newUnit(calls, 10), multi: true, scripts: ["\n\n"] }).finish();
  const decode = (bytes: Uint8Array, partBytes: number, elementsMax = Infinity) => {
    const decoder = new UnitDecoder(elementsMax);
    for (let at = 0; at < bytes.length; at += partBytes) decoder.add(bytes.subarray(at, at + partBytes));
    decoder.end();
    return decoder.unit(Infinity);
  };
  for (let length = 1; length <= bytes.length; length++) {
    assertEquals(decode(bytes, length), RedisUnit.decode(bytes));
  }
  for (const end of [1, 3, 8, 100]) {
    assertThrows(() => decode(bytes.subarray(0, end), 7), RangeError, "cut off");
  }
  assertThrows(() => decode(bytes, 7, 10), RangeError, "more words");
  assertThrows(() => decode(Uint8Array.of(10, 2, 10, 1, 97), 7), RangeError, "past the end");
  assertThrows(() => decode(Uint8Array.of(10, 2, 16, 1), 7), RangeError, "no word");
});

Deno.test("the uploads of all streams are bounded, and ordinary ones do not wait for long ones", () => {
  const totals = { ordinary: 0, long: 0 };
  const first = new Uploads({ ...CONFIG, uploadTotals: totals });
  const second = new Uploads({ ...CONFIG, uploadTotals: totals });
  const part = (mib: number) => ({ data: new Uint8Array(3 << 20), unitBytes: mib << 20, words: 3 });
  first.add(1, part(500));
  assertThrows(() => second.add(1, part(100)), KvError, "too many large requests");
  second.add(2, part(5));
  assertThrows(() => second.add(2, part(5)), KvError, "announced");
  first.close();
  second.release(2);
  assertEquals(totals, { ordinary: 0, long: 0 });
});
