/** The addresses of an index's memory. */

import { assert, assertEquals } from "@std/assert";
import { Arena, Column } from "../../../core/keyspace/search/index/arena.ts";

Deno.test("an arena has addresses for 70,000 documents of over 4,096 words", () => {
  const words = 4200;
  const arena = new Arena();
  const addresses = Array.from({ length: 70_000 }, () => arena.allocate(words));
  assert(!arena.isFull);
  // Only these blocks are touched, so the others take no memory.
  const used = [...addresses.slice(0, 50), ...addresses.slice(-50)];
  for (const [i, address] of used.entries()) arena.view(address, 0, words).fill(i);
  const { bytes } = arena;
  for (let i = 0; i < used.length; i += 2) arena.free(used[i]!, words);
  for (let i = 0; i < used.length; i += 2) {
    used[i] = arena.allocate(words);
    arena.view(used[i]!, 0, words).fill(i);
  }
  assertEquals(arena.bytes, bytes);
  for (const [i, address] of used.entries()) {
    assertEquals([arena.word(address, 0), arena.word(address, words - 1)], [i, i]);
  }
});

Deno.test("a long column grows in short steps, and keeps its words", () => {
  const owner = { bytes: 0 };
  const column = new Column(owner);
  for (let id = 0; id < 1_000_000; id += 64) {
    const { bytes } = owner;
    column.set(id, id + 1);
    assert(owner.bytes - bytes <= 256 << 10, `word ${id} has added ${owner.bytes - bytes} bytes`);
  }
  column.set(2_000_000, 7);
  for (let id = 0; id < 1_000_000; id += 64) assertEquals(column.get(id), id + 1);
  assertEquals([1, 1_500_000, 2_000_000, 3_000_000].map((id) => column.get(id)), [0, 0, 7, 0]);
});
