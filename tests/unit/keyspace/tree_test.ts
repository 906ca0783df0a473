/** The counted B+tree against a sorted array. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  type CollectionType,
  openCollection,
  type StoredCollection,
} from "../../../core/keyspace/redis/collection.ts";
import { RowType } from "../../../core/keyspace/rows.ts";
import { type Entry, firstWhere } from "../../../core/keyspace/tree/page.ts";
import type { Tree } from "../../../core/keyspace/tree/tree.ts";
import { MemoryKeyspace, NARROW_PIECE_BYTES } from "./memory.ts";

/** Opens the key, and saves it. */
function change<T>(
  keyspace: MemoryKeyspace,
  type: CollectionType,
  work: (collection: StoredCollection) => T,
): T {
  return keyspace.atomically((session) => {
    const collection = openCollection(session, "key", type);
    const result = work(collection);
    collection.save();
    return result;
  });
}

function step(
  tree: Tree,
  model: Entry[],
  below: (n: number) => number,
  grows: boolean,
  padding: number,
): void {
  const id = below(3000);
  const keyOf = (id: number) => String(id).padStart(id % 97 === 0 ? 1500 : padding, "\xff");
  const rankOf = (key: string) => firstWhere(0, model.length, (i) => model[i]!.key >= key);
  const key = keyOf(id);
  const rank = rankOf(key);
  const former = model[rank]?.key === key ? model[rank]!.value : undefined;
  assertEquals(
    [tree.find(key), tree.get(key), tree.at(rank)],
    [{ rank, value: former }, former, model[rank]],
  );
  const near = { key: keyOf(id + below(40)), value: "m".repeat(below(40)) };
  if (below(2) === 0 && (near.key === key || model[rankOf(near.key)]?.key !== near.key)) {
    assertEquals(tree.move(key, near), former !== undefined);
    if (former !== undefined) {
      model.splice(rank, 1);
      model.splice(rankOf(near.key), 0, near);
      return;
    }
  }
  const choice = below(100);
  if (choice < (grows ? 85 : 20)) {
    const value = String(below(10)).repeat(below(50) === 0 ? 3000 : below(40));
    assertEquals(tree.set(key, value), former);
    model.splice(rank, former === undefined ? 0 : 1, { key, value });
  } else if (choice < 96) {
    assertEquals(tree.delete(key), former);
    if (former !== undefined) model.splice(rank, 1);
  } else if (choice < 98) {
    const count = below(grows ? 5 : 300);
    tree.deleteRange(rank, rank + count);
    model.splice(rank, count);
  } else {
    const to = rank + below(200);
    assertEquals([...tree.ascending(rank, to)], model.slice(rank, to));
    assertEquals([...tree.descending(rank, to)], model.slice(rank, to).reverse());
  }
  assertEquals(tree.count, model.length);
}

const SHAPES = [
  { leaves: "narrow", type: RowType.Stream, padding: 0 },
  { leaves: "narrow", type: RowType.Stream, padding: 120 },
  { leaves: "wide", type: RowType.SortedSet, padding: 120 },
  // So it is during an upgrade from 0.9.
  { leaves: "alternating", type: RowType.SortedSet, padding: 60 },
] as const;

for (const { leaves, type, padding } of SHAPES) {
  Deno.test(`tree: two trees with ${leaves} leaves and keys from ${padding} bytes agree with arrays, and leak no page`, () => {
    const keyspace = new MemoryKeyspace();
    const below = (n: number) => Math.floor(keyspace.context.random() * n);
    const models: [Entry[], Entry[]] = [[{ key: "", value: "" }], []];
    // No step deletes this entry, which keeps a sorted set's key.
    change(keyspace, type, ({ tree }) => tree.set("", ""));
    const { pieceBytes } = keyspace.limits;
    let height = 0;
    for (const grows of [true, false, true, false]) {
      for (let round = 0; round < 400; round++) {
        if (leaves === "alternating") {
          keyspace.limits.pieceBytes = round % 100 < 70 ? pieceBytes : NARROW_PIECE_BYTES;
        }
        change(keyspace, type, ({ tree, index }) => {
          for (let n = below(10); n >= 0; n--) step(tree, models[0], below, grows, padding);
          step(index, models[1], below, grows, padding);
          height = Math.max(height, tree.root.height);
        });
        if (round % 7 === 0) keyspace.collect(1, 3);
        if (round % 50 === 0) assertEquals(keyspace.audit(), []);
      }
      assertEquals(
        change(keyspace, type, ({ tree, index }) => [[...tree.ascending()], [...index.ascending()]]),
        models,
      );
    }
    assert(height >= 2, `the tree reached a height of only ${height}`);
    keyspace.call("DEL key");
    assertEquals(keyspace.audit(), []);
    keyspace.collect();
    assertEquals(keyspace.pages.size, 0);
  });
}

Deno.test("tree: the audit finds keys out of order, a leaked page, and a page that two keys share", () => {
  const audited = (keys: string, spoil: (keyspace: MemoryKeyspace) => void) => {
    const keyspace = new MemoryKeyspace();
    change(
      keyspace,
      RowType.Stream,
      ({ tree }) => tree.insertAt(0, [...keys].map((key) => ({ key, value: "v".repeat(600) }))),
    );
    spoil(keyspace);
    return keyspace.audit().join();
  };
  assertEquals(audited("abc", () => {}), "");
  assertMatch(audited("acb", () => {}), /out of order/);
  assertMatch(audited("abc", ({ keys }) => keys.clear()), /no key or garbage row reaches 3/);
  assertMatch(audited("abc", ({ keys }) => keys.set("\x01key", keys.get("\0key")!)), /reached twice/);
});
