/** How much the leaves of each type hold, and what becomes of collections whose leaves an older release has made. */

import { assert, assertEquals } from "@std/assert";
import { rowName } from "../../../core/keyspace/rows.ts";
import { buildCollection, newPagesSource } from "../../../core/keyspace/serial/built.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { decodeHead, encodeHead } from "../../../core/keyspace/tree/collection.ts";
import { pageName } from "../../../core/keyspace/tree/names.ts";
import { childEntry, Page } from "../../../core/keyspace/tree/page.ts";
import { MemoryKeyspace, NARROW_PIECE_BYTES } from "./memory.ts";

const numbersTo = (count: number) => Array.from({ length: count }, (_, n) => n);
const nameOf = (n: number, bytes = 40) => `${n}`.padEnd(bytes, ".");

/** The command that adds elements to `k`, the words of one element, and the command that reads all. */
const TYPES = {
  list: { add: "RPUSH", wordsOf: (name: string) => [name], read: "LRANGE k 0 -1" },
  set: { add: "SADD", wordsOf: (name: string) => [name], read: "SMEMBERS k" },
  zset: { add: "ZADD", wordsOf: (name: string) => [`${parseInt(name)}`, name], read: "ZRANGE k 0 -1" },
  hash: { add: "HSET", wordsOf: (name: string) => [name, "v"], read: "HGETALL k" },
};
type Type = keyof typeof TYPES;
const WIDE_TYPES = ["list", "set", "zset"] as const;

function add(keyspace: MemoryKeyspace, type: Type, names: readonly string[]): MemoryKeyspace {
  keyspace.call(TYPES[type].add, "k", ...names.flatMap(TYPES[type].wordsOf));
  return keyspace;
}

function rowOf({ keys }: MemoryKeyspace): Uint8Array {
  return keys.get(rowName(0, "k"))!.value;
}

function pageKeyOf(keyspace: MemoryKeyspace, number: number): string {
  return rowName(keyspace.slotOf("k"), pageName(decodeHead(rowOf(keyspace)).id, number));
}

/** Returns all pages of `k`, without its roots. */
function pagesOf(keyspace: MemoryKeyspace): Page[] {
  const below = (page: Page): Page[] =>
    page.children().flatMap(({ number, height }) => {
      const child = Page.decode(keyspace.pages.get(pageKeyOf(keyspace, number))!, height);
      return [child, ...below(child)];
    });
  return decodeHead(rowOf(keyspace)).roots.flatMap((root) => below(root.encoded()));
}

/** Returns a collection as 0.9 has made it. */
function narrow(type: Type, names: readonly string[]): MemoryKeyspace {
  const keyspace = new MemoryKeyspace();
  const { pieceBytes } = keyspace.limits;
  keyspace.limits.pieceBytes = NARROW_PIECE_BYTES;
  add(keyspace, type, names);
  keyspace.limits.pieceBytes = pieceBytes;
  assert(pagesOf(keyspace).every(({ byteLength }) => byteLength <= 1024));
  return keyspace;
}

/** Leaves one entry in each leaf of `k`, as deletes did in 0.9, which merged no pages. */
function thinOut(keyspace: MemoryKeyspace): void {
  const thinned = (page: Page): Page => {
    if (page.height === 0) return page.slice(0, 1);
    const entries = page.children().map(({ number, height }, index) => {
      const key = pageKeyOf(keyspace, number);
      const child = thinned(Page.decode(keyspace.pages.get(key)!, height));
      keyspace.pages.set(key, child.bytes);
      return childEntry(page.keyAt(index), child.count, number);
    });
    return Page.of(page.height, entries);
  };
  const head = decodeHead(rowOf(keyspace));
  const value = encodeHead({ ...head, roots: [thinned(head.roots[0].encoded()), head.roots[1]] });
  keyspace.keys.set(rowName(0, "k"), { ...keyspace.keys.get(rowName(0, "k"))!, value });
  assertEquals(keyspace.audit(), []);
}

for (const type of WIDE_TYPES) {
  Deno.test(`wide leaves: those of a ${type} have up to 64 entries or 8 KiB, and other pages 1 KiB`, () => {
    for (const [count, bytes, perLeaf] of [[6000, 40, 64], [800, 1000, 8]] as const) {
      const names = numbersTo(count).map((n) => nameOf(n, bytes));
      const singly = new MemoryKeyspace();
      for (const name of names) {
        add(singly, type, [name]);
        assert(rowOf(singly).length < 2100, "a root has at most 1 KiB");
      }
      const fullPages = (type === "zset" ? 2 : 1) * count / perLeaf;
      for (const keyspace of [singly, add(new MemoryKeyspace(), type, names)]) {
        const pages = pagesOf(keyspace);
        for (const { height, length, byteLength } of pages) {
          assert(byteLength <= 1024 || (height === 0 && length <= 64 && byteLength <= 8192));
        }
        assert(pages.some(({ height }) => height > 0), "the tree has inner pages");
        assert(pages.length < 1.8 * fullPages, `${pages.length} pages, and ${fullPages} if full`);
      }
      const items = names.map((
        name,
      ) => ({ section: "members", words: TYPES[type].wordsOf(name).toReversed() } as const));
      const built = finished(
        buildCollection(type, items, newPagesSource(singly.limits, singly.context.random)),
      )!;
      assert(built.pages.length < 1.1 * fullPages, `a load makes ${built.pages.length} pages`);
    }
  });
}

Deno.test("wide leaves: an inner page has 1 KiB, also with long separators", () => {
  const keyspace = new MemoryKeyspace();
  keyspace.call("ZADD", "k", ...numbersTo(3000).flatMap((n) => [0, `${n}`.padStart(100, ".")]));
  const inner = pagesOf(keyspace).filter(({ height }) => height > 0);
  assert(inner.length > 4 && inner.every(({ byteLength }) => byteLength <= 1024));
});

Deno.test("wide leaves: a hash has none, since overwriting a field logs its leaf", () => {
  const keyspace = add(new MemoryKeyspace(), "hash", numbersTo(500).map((n) => nameOf(n, 200)));
  assert(pagesOf(keyspace).every(({ byteLength }) => byteLength <= 1024));
});

Deno.test("wide leaves: a split leaves two halves, also if the long entries are on one side", () => {
  const names = numbersTo(64).map((n) => nameOf(n, n < 16 ? 300 : 30));
  const keyspace = add(new MemoryKeyspace(), "list", names);
  keyspace.call("LINSERT", "k", "BEFORE", names[40]!, nameOf(64, 30));
  assertEquals(pagesOf(keyspace).map(({ length }) => length), [25, 40]);
});

Deno.test("wide leaves: reading or popping one element costs its own bytes, not those of its leaf", () => {
  const keyspace = add(new MemoryKeyspace(), "list", numbersTo(200).map((n) => nameOf(n, 120)));
  for (const command of ["LRANGE k 70 70", "LPOP k"]) {
    keyspace.call(command);
    assert(keyspace.spent < 30, `${command} has spent ${keyspace.spent}`);
  }
});

const REMOVALS = { list: "LREM k 1", set: "SREM k", zset: "ZREM k" };

for (const type of WIDE_TYPES) {
  Deno.test(`wide leaves: a ${type} of narrow leaves reads the same, and widens as it is changed`, () => {
    for (const [count, bytes] of [[2000, 60], [200, 1000]] as const) {
      const names = numbersTo(count).map((n) => nameOf(n, bytes));
      const old = narrow(type, names);
      const fresh = add(new MemoryKeyspace(), type, names);
      const before = old.pages.size;
      assertEquals(old.call(TYPES[type].read), fresh.call(TYPES[type].read));
      for (const name of names.filter((_, n) => n % 5 === 2)) {
        for (const keyspace of [old, fresh]) assertEquals(keyspace.call(`${REMOVALS[type]} ${name}`), 1);
      }
      assertEquals(old.call(TYPES[type].read), fresh.call(TYPES[type].read));
      assertEquals(old.audit(), []);
      assert(old.pages.size < before / 2, `${old.pages.size} of ${before} pages are left`);
    }
  });
}

const WRITES: Record<string, [Type, (elements: string[]) => string[][]]> = {
  "HSET": ["hash", (words) => words.flatMap((name, i) => i % 2 === 0 ? [["HSET", "k", name, "w"]] : [])],
  "a long HSET": ["hash", (words) => [["HSET", "k", ...words.map((word, i) => i % 2 === 0 ? word : "w")]]],
  "LSET": ["list", (words) => words.map((word, i) => ["LSET", "k", `${i}`, word.replace(".", "-")])],
  "SADD": ["set", (words) => words.map((word) => ["SADD", "k", word.replace(".", "-")])],
};

for (const [name, [type, commandsFor]] of Object.entries(WRITES)) {
  Deno.test(`wide leaves: the leaves that 0.9 has left thin merge under ${name}, which removes nothing`, () => {
    const keyspace = narrow(type, numbersTo(8000).map((n) => nameOf(n)));
    thinOut(keyspace);
    const before = keyspace.pages.size;
    const elements = keyspace.call(TYPES[type].read) as string[];
    const fresh = add(new MemoryKeyspace(), type, elements.filter((word) => word !== "v"));
    for (const command of commandsFor(elements)) {
      assertEquals(keyspace.call(...command), fresh.call(...command));
    }
    assertEquals(keyspace.call(TYPES[type].read), fresh.call(TYPES[type].read));
    assertEquals(keyspace.audit(), []);
    assert(keyspace.pages.size < before / 6, `${keyspace.pages.size} of ${before} pages are left`);
  });
}

Deno.test("wide leaves: a write of a record's short field does not read the long ones beside it", () => {
  const keyspace = add(new MemoryKeyspace(), "hash", numbersTo(20).map((n) => nameOf(n, 2000)));
  keyspace.call("HSET k count 1");
  keyspace.pages.forEach((page, key) => page.length > 2000 && keyspace.pages.delete(key));
  assertEquals(keyspace.call("HINCRBY k count 1"), 2);
});
