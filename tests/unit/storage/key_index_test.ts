import { assert, assertEquals } from "@std/assert";
import { fnv1a32Binary as hashOf } from "../../../core/ring/keys.ts";
import { ExpiryTimes } from "../../../core/storage/entries/expiry_times.ts";
import { KeyArena } from "../../../core/storage/entries/key_arena.ts";
import { KeyIndex, Places, SCAN_END } from "../../../core/storage/entries/key_index.ts";
import { CHUNK_ROWS } from "../../../core/storage/entries/row_numbers.ts";
import { sortRows } from "../../../core/storage/entries/key_sort.ts";
import { PackedKey, packedKey } from "../../../core/storage/packed_key.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const SPLIT_SIZE = 3000;
const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => prefix + i);

function add(index: KeyIndex, keys: string[]): KeyIndex {
  for (const key of keys) index.add(hashOf(key), index.places.add(packedKey(key), 0));
  return index;
}

Deno.test("key index: a split one finds and deletes its keys", () => {
  const keys = keysOf("k", 50_000);
  const index = add(new KeyIndex(new Places(), SPLIT_SIZE), keys);
  keys.forEach((key, row) => row % 2 === 0 && assertEquals(index.delete(packedKey(key)), row));
  keys.forEach((key, row) => assertEquals(index.find(packedKey(key)), row % 2 === 0 ? -1 : row));
  assertEquals([index.size, index.rows().length], [25_000, 25_000]);
});

Deno.test("key index: a scan finds each key once, on replicas of which one is split", () => {
  const keys = keysOf("k", 5000);
  const found: string[] = [];
  const replicas = [SPLIT_SIZE, Infinity].map((size) => add(new KeyIndex(new Places(), size), keys));
  for (let cursor = 0, turn = 0; cursor < SCAN_END; turn++) {
    const index = add(replicas[turn % 2]!, keysOf(`new${turn}:`, 20));
    const { rows, next } = index.scan(cursor, 30);
    found.push(...rows.map((row) => index.places.key(row)));
    cursor = next;
  }
  assertEquals(found.filter((key) => key[0] === "k").sort(), keys.sort());
});

Deno.test("key index: a walk finds each key once while the index splits and grows", () => {
  for (const size of [2000, 4000]) {
    const index = add(new KeyIndex(new Places(), SPLIT_SIZE), keysOf("k", size));
    const found: number[] = [];
    for (const rows of index.walk(64)) {
      found.push(...rows.filter((row) => row < size));
      add(index, keysOf(`${index.size}:`, 100));
    }
    assertEquals(found.sort((a, b) => a - b), [...Array(size).keys()]);
  }
});

Deno.test("key index: a key that was found before does not get the row's next key, or its row in another index", () => {
  const places = new Places();
  const index = new KeyIndex(places);
  const other = new KeyIndex(places);
  const key = new PackedKey("old");
  assertEquals(index.find(key), -1);
  add(index, ["old"]);
  assertEquals([index.find(key), other.find(key), index.find(key)], [0, -1, 0]);
  places.release(index.delete(new PackedKey("old")));
  assertEquals(index.find(key), -1);
  add(index, ["new"]);
  assertEquals([index.find(key), index.find(new PackedKey("new"))], [-1, 0]);
});

Deno.test("packed key: it has the hash and the bytes of its text, at every length and offset", () => {
  const random = new SeededRandom(1);
  for (let length = 0; length < 140; length++) {
    const bytes = Array.from({ length }, () => random.below(256));
    const text = String.fromCharCode(...bytes);
    const key = packedKey(text);
    assertEquals([key.text, key.hash >>> 0], [text, hashOf(text)]);
    const at = length % 5;
    const memory = new Uint8Array(at + length + 1).fill(7);
    const view = new DataView(memory.buffer);
    key.copyTo(view, at);
    assertEquals([...memory], [...Array(at).fill(7), ...bytes, 7]);
    assert(key.isAt(view, at));
    for (let i = at; i < at + length; i++) {
      memory[i]! ^= 0x80;
      assert(!key.isAt(view, at));
      memory[i]! ^= 0x80;
    }
  }
});

Deno.test("packed key: keys that differ in one byte are told apart", () => {
  const keys = keysOf("", 10).map((digit) => `${digit}:the same tail`);
  for (const key of [...keys, ...keys]) assertEquals(packedKey(key).text, key);
});

Deno.test("key arena: keys stay intact, and emptied pages serve other lengths", () => {
  const arena = new KeyArena();
  const random = new SeededRandom(1);
  const stored: [at: number, key: string][] = [];
  const remove = () => {
    const [at, key] = stored.splice(random.below(stored.length), 1)[0]!;
    assertEquals(arena.get(at, key.length), key);
    arena.remove(at, key.length);
  };
  let peakBytes = 0;
  for (const longest of [16_000, 40, 3000, 700]) {
    for (let i = 0; i < 5000; i++) {
      const key = "".padEnd(random.below(longest), `${i}:`);
      const at = arena.add(packedKey(key));
      stored.push([at, key]);
      assert(at < (peakBytes = Math.max(peakBytes, arena.slabBytes)));
      if (random.below(2) === 0) remove();
    }
    while (stored.length > 0) remove();
    assertEquals([arena.liveBytes, arena.slabBytes], [0, 0]);
    assert(arena.heldBytes <= 1 << 20, `${arena.heldBytes} bytes stay of ${peakBytes}`);
  }
});

function remove(index: KeyIndex, keys: readonly string[]): void {
  for (const key of keys) index.places.release(index.delete(packedKey(key)));
}

/** The number of the index's cells. A walk takes one step for each. */
const cellsOf = (index: KeyIndex) => index.walk(1).toArray().length;

Deno.test("key index: an emptied one has about the cells of a new one, also if it was split", () => {
  for (const splitSize of [SPLIT_SIZE, Infinity]) {
    for (const left of [50, 4000]) {
      const keys = keysOf("k", 30_000);
      const aged = add(new KeyIndex(new Places(), splitSize), keys);
      remove(aged, keys.splice(left));
      const fresh = add(new KeyIndex(new Places(), splitSize), keys);
      assert(cellsOf(aged) <= 2 * cellsOf(fresh), `${cellsOf(aged)} cells, and fresh ${cellsOf(fresh)}`);
      assertEquals(keys.map((key) => aged.find(packedKey(key))), [...keys.keys()]);
    }
  }
});

Deno.test("key index: a scan finds each key that stays once, while the tables shrink and join", () => {
  const staying = keysOf("k", 100);
  const leaving = keysOf("gone", 20_000);
  const index = add(new KeyIndex(new Places(), SPLIT_SIZE), [...staying, ...leaving]);
  const found: string[] = [];
  for (let cursor = 0; cursor < SCAN_END;) {
    const { rows, next } = index.scan(cursor, 5);
    found.push(...rows.map((row) => index.places.key(row)));
    cursor = next;
    remove(index, leaving.splice(0, Math.ceil(leaving.length / 4)));
  }
  assertEquals([leaving, found.filter((key) => key[0] === "k").sort()], [[], staying.sort()]);
});

Deno.test("places: deleted rows give their memory back, and stay readable as free ones", () => {
  const places = new Places();
  const keys = keysOf("k", 6 * CHUNK_ROWS);
  const index = add(new KeyIndex(places), keys);
  remove(index, keys.slice(10, -1));
  assert(places.fragmentedBytes < 2 << 20, `${places.fragmentedBytes} bytes stay`);
  assertEquals(places.rowsWhere(() => true), [...Array(10).keys(), keys.length - 1]);
  remove(index, keys.slice(-1));
  assertEquals([places.end, places.isOf(keys.length - 1, 0)], [2 * CHUNK_ROWS, false]);
  add(index, keysOf("new", 3 * CHUNK_ROWS));
  assertEquals([places.end, places.rowsWhere(() => true).length], [index.size, index.size]);
});

/** Keys with all that the index knows of them, which follows from each key's number. */
class Population {
  readonly places = new Places();
  readonly rows = new Map<number, number>();
  #made = 0;

  constructor(readonly keyOf: (n: number) => string) {}

  add(count: number): void {
    for (const end = this.#made + count; this.#made < end; this.#made++) {
      const row = this.places.add(packedKey(this.keyOf(this.#made)), this.#made % 13);
      this.rows.set(this.#made, row);
      this.write(this.#made, row);
    }
  }

  write(n: number, row: number): void {
    this.places.set(row, n, n % 3 === 0 ? 0 : n, n % 7, 2 * n, n % 1000, n);
    this.places.setTag(row, n % 500);
    this.places.uses.assign(row, { idleMs: 20 * (n % 100), frequency: n % 200 });
  }

  /** Deletes the keys that `leaves` chooses, in a random order. */
  thin(random: SeededRandom, leaves: (n: number) => boolean): void {
    const leaving = [...this.rows.keys()].filter(leaves);
    while (leaving.length > 0) {
      const at = random.below(leaving.length);
      const n = leaving[at]!;
      leaving[at] = leaving.at(-1)!;
      leaving.pop();
      this.places.release(this.rows.get(n)!);
      this.rows.delete(n);
    }
  }

  assertIntact(): void {
    const { places } = this;
    for (const [n, row] of this.rows) {
      const place = [places.file(row), places.offset(row), places.valueBytes(row), places.checksum(row)];
      const { idleMs, frequency } = places.uses.of(row);
      assertEquals(
        [places.key(row), places.slot(row), places.tag(row), places.version(row), place, idleMs, frequency]
          .join(),
        [this.keyOf(n), n % 13, n % 500, n, n % 7, 2 * n, n % 1000, n, 20 * (n % 100), n % 200].join(),
      );
    }
    const rowsOf = (entries: Iterable<[number, number]>) =>
      Uint32Array.from(entries, ([, row]) => row).sort().join();
    assertEquals(places.rowsWhere(() => true).join(), rowsOf(this.rows));
    const expiring = this.rows.entries().filter(([n]) => n % 3 !== 0);
    assertEquals(places.expiries.due(0, places.end, Infinity).rows.join(), rowsOf(expiring));
  }
}

/** What stays whatever the number of keys: the chunk that is being filled, and a slab for each of a few sizes of keys. */
const KEPT_BYTES = 40 * CHUNK_ROWS + (3 << 16);

Deno.test("places: scattered survivors keep their data, and little more memory than they need", () => {
  const random = new SeededRandom(1);
  const population = new Population((n) => `${n}:`.padEnd(60, "k"));
  const { places } = population;
  for (const [added, leavingShare] of [[8 * CHUNK_ROWS, 0.99], [2 * CHUNK_ROWS, 0.7], [100, 0.5]] as const) {
    population.add(added);
    population.thin(random, () => random.below(100) < 100 * leavingShare);
    population.assertIntact();
    assert(places.fragmentedBytes <= places.liveBytes + KEPT_BYTES, `${places.fragmentedBytes} bytes stay`);
    for (const [n, row] of population.rows) population.write(n, row);
  }
});

Deno.test("places: long keys give their slabs back, although the short keys between them stay", () => {
  const isLong = (n: number) => n % 20 === 0;
  const population = new Population((n) => `${n}:`.padEnd(isLong(n) ? 4000 : 8, "k"));
  population.add(3 * CHUNK_ROWS);
  population.thin(new SeededRandom(1), (n) => isLong(n) && n % 300 !== 0);
  population.assertIntact();
  assert(population.places.fragmentedBytes < 1 << 20, `${population.places.fragmentedBytes} bytes stay`);
});

Deno.test("places: a sort orders the keys that stay, while deletes move them", () => {
  const random = new SeededRandom(1);
  const population = new Population((n) => `${n * 7919 % 10_007}:`.padEnd(200, "k"));
  population.add(5000);
  const { places } = population;
  const staying = population.rows.entries().filter(([n]) => n % 10 === 0).map(([, row]) => row);
  const rows = Uint32Array.from(staying);
  const steps = sortRows(places, rows);
  steps.next();
  population.thin(random, (n) => n % 10 !== 0);
  population.add(5000);
  let step = steps.next();
  while (!step.done) step = steps.next();
  const keys = Array.from(step.value, (index) => places.key(rows[index]!));
  assertEquals(keys, keys.toSorted());
});

Deno.test("expiry times: a search reads only the blocks that have a due row, and misses none", () => {
  const times = new ExpiryTimes();
  const rows = 3 * CHUNK_ROWS;
  for (let row = 0; row < rows; row++) times.set(row, 1000);
  for (const row of [5, rows - 1]) times.set(row, 10);
  assertEquals(times.due(0, rows, 10, 1000), { rows: [5, rows - 1], next: rows });
  times.set(5, 0);
  assertEquals([times.due(0, rows, 9).rows, times.due(0, rows, 999).rows], [[], [rows - 1]]);
  assertEquals([times.due(0, rows, 1000).rows.length, times.size], [rows - 1, rows - 1]);
});
