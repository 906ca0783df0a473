import { assert, assertEquals } from "@std/assert";
import type { Random } from "../../../core/platform/ports.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { KeyIndex, Places } from "../../../core/storage/entries/key_index.ts";
import { KeyOrder } from "../../../core/storage/entries/key_order.ts";
import { packedKey } from "../../../core/storage/packed_key.ts";
import { fuzz } from "../fuzz.ts";

/** A slot's indexes beside a naive model: a set that is sorted for each check. */
class Slot {
  readonly keys = new Set<string>();
  readonly index: KeyIndex;
  readonly order: KeyOrder;

  constructor(readonly places: Places) {
    this.index = new KeyIndex(places);
    this.order = new KeyOrder(this.index);
  }

  /** Adds the key, or deletes it if it is there. */
  toggle(key: string): void {
    if (this.keys.delete(key)) {
      const row = this.index.delete(packedKey(key));
      this.order.delete(key, row);
      return this.places.release(row);
    }
    this.keys.add(key);
    const row = this.places.add(packedKey(key), 0);
    this.index.add(fnv1a32Binary(key), row);
    this.order.add(key, row);
  }

  check(from: string, until: string): void {
    // JavaScript compares binary strings by their bytes.
    const sorted = [...this.keys].sort();
    const inRange = sorted.filter((key) => key >= from && (until === "" || key < until));
    assert(
      this.order.keysFrom("", "").toArray().join("\u0100") === sorted.join("\u0100"),
      "all keys, in order",
    );
    assertEquals(this.order.keysFrom(from, until).toArray(), inRange);
    assertEquals(this.order.countFrom(from), sorted.filter((key) => key >= from).length);
  }
}

const SHAPES: readonly ((random: Random) => string)[] = [
  (random) => `user:${random.below(4000)}`,
  (random) => String.fromCharCode(...random.bytes(1 + random.below(3))),
  // Keys that are prefixes of each other, made of the lowest and the highest byte.
  (random) => Array.from({ length: 1 + random.below(11) }, () => random.below(2) ? "\0" : "\xff").join(""),
  // A long common prefix, with a rare exception inside it.
  (random) => `${"p".repeat(random.below(500) ? 150 : random.below(150))}${random.below(4000)}`,
  // A long common part behind the byte that differs.
  (random) => `${random.below(200)}/${"m".repeat(70)}/${random.below(20)}`,
  (random) => `${"a".repeat(random.below(200))}${"ab"[random.below(2)]}`,
];

Deno.test("key order: matches a sorted set, also when keys change and rows are reused during the build", async () => {
  await fuzz(60, (random) => {
    const places = new Places();
    const slot = new Slot(places);
    const neighbour = new Slot(places);
    const shape = random.pick(SHAPES);
    const otherShape = random.pick(SHAPES);
    const write = () => {
      const kind = random.below(4);
      if (kind === 0) return neighbour.toggle(otherShape(random));
      const existing = kind === 1 ? slot.keys.values().drop(random.below(20)).next().value : undefined;
      slot.toggle(existing ?? shape(random));
    };
    for (let i = random.pick([0, 1, 2, 13, 300, 3000]); i > 0; i--) slot.toggle(shape(random));
    const writesPerStep = random.pick([0, 1, 30]);
    let writes = 2000;
    for (const _cost of slot.order.build()) {
      assert(!slot.order.isComplete);
      for (let i = 0; i < writesPerStep && writes-- > 0; i++) write();
    }
    slot.check(shape(random), shape(random));
    for (let i = 0; i < 500; i++) write();
    slot.check(shape(random), "");
    for (const key of [...slot.keys]) slot.toggle(key);
    slot.check("", "");
  });
});

Deno.test("key order: keys that are inserted in ascending order stay sorted", () => {
  const slot = new Slot(new Places());
  slot.order.build().toArray();
  for (let i = 0; i < 1000; i++) slot.toggle(String(i).padStart(4, "0"));
  slot.check("02", "07");
});

Deno.test("key order: the build takes small steps, and work in proportion to the keys' bytes", () => {
  for (const prefixBytes of [0, 1000]) {
    const slot = new Slot(new Places());
    const keys = 5000;
    for (let i = 0; i < keys; i++) slot.toggle(`${"p".repeat(prefixBytes)}${i}`);
    const costs = slot.order.build().toArray();
    const total = costs.reduce((sum, cost) => sum + cost);
    assert(total < keys * (30 + prefixBytes / 2), `${total}`);
    assert(Math.max(...costs) < total / 10);
  }
});

Deno.test("key order: thin blocks merge", () => {
  const slot = new Slot(new Places());
  slot.order.build().toArray();
  const keys = Array.from({ length: 10_000 }, (_, i) => String(i).padStart(5, "0"));
  for (const key of [...keys, ...keys.filter((_, i) => i % 20 !== 0)]) slot.toggle(key);
  slot.check("01000", "09000");
  assert(slot.order.blocks <= 9, `500 keys are in ${slot.order.blocks} blocks`);
});
