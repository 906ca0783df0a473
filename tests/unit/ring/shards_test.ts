/** Slots as ranges of Redis' hash slots: the hash, the setting, and the groups of tagged keys. */

import { assertEquals, assertThrows } from "@std/assert";
import { groupOf } from "../../../core/keyspace/groups.ts";
import { keyOfName, rowName } from "../../../core/keyspace/rows.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { ConfigError, configOf, defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { layoutOfShards, SHARDS_MAX } from "../../../core/platform/limits.ts";
import { HASH_SLOTS, hashSlotOf, hashSlotsOf, shardOfHashSlot } from "../../../core/ring/hash_slots.ts";
import { fnv1a32Binary, slotOfBytes, slotOfHashed, slotOfKey } from "../../../core/ring/keys.ts";
import { checkSameSettings, clusterSettingsOf } from "../../../core/ring/ring.ts";
import { slotOfName } from "../../../core/txn/delegation/names.ts";

const settingsOf = (flags: Record<string, string>) => clusterSettingsOf(configOf(new Map(), flags));

Deno.test("shards: a key has the hash slot that Redis gives it", () => {
  assertEquals(hashSlotOf("123456789"), 0x31c3);
  assertEquals(hashSlotOf("foo"), 12_182);
  assertEquals(hashSlotOf("a{foo}b{bar}"), 12_182);
  assertEquals(hashSlotOf("}{foo}"), 12_182);
  assertEquals(hashSlotOf("a{{foo}}"), hashSlotOf("{foo"));
  // An empty tag is none, and no later tag counts.
  assertEquals(hashSlotOf("{}"), 15_257);
  assertEquals(hashSlotOf("foo{}{bar}"), 8363);
  assertEquals(hashSlotOf("{x}foo", 3), 12_182);
});

Deno.test("shards: their ranges are adjacent, and cover all hash slots", () => {
  for (let shards = 1; shards <= SHARDS_MAX; shards++) {
    let next = 0;
    for (let shard = 0; shard < shards; shard++) {
      const { first, last } = hashSlotsOf(shard, shards);
      assertEquals(first, next);
      assertEquals(shardOfHashSlot(first, shards), shard);
      assertEquals(shardOfHashSlot(last, shards), shard);
      next = last + 1;
    }
    assertEquals(next, HASH_SLOTS);
  }
});

Deno.test("shards: every form of a key has the same slot", () => {
  for (const layout of [layoutOfShards(1), layoutOfShards(12), defaultConfig()]) {
    for (const key of ["foo", "a{b}c", "\xff\x00{", "bull:mail:7"]) {
      const slot = slotOfKey(layout, key);
      assertEquals(slotOfBytes(layout, bytesFromBinary(key)), slot);
      assertEquals(slotOfHashed(layout, key, fnv1a32Binary(key) | 0), slot);
      // The name of a row in database 123 has the byte of a brace before its key.
      for (const db of [0, 123]) assertEquals(slotOfName(rowName(db, key), layout), slot);
    }
  }
});

Deno.test("shards: the group of a tagged key ends at its tag", () => {
  const prefixOf = (key: string, layout = layoutOfShards(3)) => keyOfName(groupOf(rowName(0, key), layout)!);
  assertEquals(prefixOf("a:b:1"), "a:b:");
  assertEquals(prefixOf("a:b:{q}:1"), "a:b:{q}");
  assertEquals(prefixOf("a:b:{r}:1"), "a:b:{r}");
  assertEquals(prefixOf("a:b:{}:1"), "a:b:");
  assertEquals(prefixOf("a:b:{q}:1", defaultConfig()), "a:b:");
});

Deno.test("shards: the setting chooses the layout, and one shard is the single slot", () => {
  assertEquals(settingsOf({ shards: "3" }), { msn: 3, hash: "crc16", levels: 2 });
  assertEquals(settingsOf({ shards: "1" }), settingsOf({ msn: "1" }));
  assertEquals(settingsOf({}), { msn: 137, hash: "fnv1a32", levels: 2 });
  assertThrows(() => settingsOf({ shards: "65" }), ConfigError, "--shards");
  assertThrows(() => settingsOf({ shards: "3", msn: "137" }), ConfigError, "msn 137 contradicts shards 3");
  const file = new Map([["shards", { raw: 3, place: "cfg.yaml:1" }] as const]);
  assertEquals(configOf(file, { msn: "13" }).hash, "fnv1a32");
});

Deno.test("shards: a cluster refuses another layout, also one with as many slots", () => {
  const created = settingsOf({ shards: "13" });
  assertThrows(() => checkSameSettings(settingsOf({ shards: "3" }), created), KvError, "set shards to 13");
  assertThrows(() => checkSameSettings(settingsOf({ msn: "1" }), created), KvError, "add --shards 13");
  assertThrows(
    () => checkSameSettings(settingsOf({ msn: "13" }), created),
    KvError,
    "replace msn 13 with shards 13",
  );
});
