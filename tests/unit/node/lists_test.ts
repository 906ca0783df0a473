import { assert, assertEquals } from "@std/assert";
import { Lists } from "../../../core/node/lists.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { ErrorCode, ListRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, openOn, put, remove, seeded, TestClock, textOf, written } from "../storage/world.ts";
import { messageWith } from "../rpc/messages.ts";

const SLOTS = [1, 2, 3];
const NAMES = Array.from({ length: 900 }, (_, i) => `key${String(i).padStart(3, "0")}`);
const slotFor = (i: number) => SLOTS[i % SLOTS.length]!;

/** Three slots with keys, whose owners may refuse. */
async function listing(valueBytes = 10) {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(7)), { segmentBytes: 1 << 22 });
  await written(
    engine,
    () => NAMES.forEach((name, i) => put(engine, slotFor(i), name, "v".repeat(valueBytes))),
  );
  const refusing = new Map<number, KvError>();
  const owner = (slot: number): Pick<SlotOwner, "checkAnswer" | "confirm" | "ttlToTell"> => ({
    checkAnswer: () => {
      if (refusing.has(slot)) throw refusing.get(slot);
    },
    confirm: (_asker, answer) => answer(),
    ttlToTell: () => 0,
  });
  const refuse = () => {
    throw new KvError("wrong-owner", "another node owns it");
  };
  const owners = new Map(SLOTS.map((slot) => [slot, owner(slot)]));
  const lists = new Lists(engine, { owned: SLOTS, owners, refuse }, 137);
  /** All pages. */
  const walk = async (fields: Partial<ListRequest> = {}) => {
    const pages: string[][] = [];
    for (let from: Uint8Array = fields.from ?? bytesOf("");;) {
      const { entries, next } = await lists.list(messageWith(ListRequest, { ...fields, from }));
      pages.push(entries.map(({ key }) => textOf(key)));
      if (next.length === 0) return pages;
      from = next;
    }
  };
  return { engine, lists, refusing, walk };
}

Deno.test("lists: the keys of all slots in order, page by page, of which none is long", async () => {
  const { engine, lists, walk } = await listing();
  const pages = await walk();
  assertEquals(pages.flat(), NAMES);
  assert(
    pages.length < 10 && pages.every(({ length }) => length <= 256),
    `${pages.map(({ length }) => length)}`,
  );
  assertEquals((await walk({ keysOnly: true })).flat(), NAMES);
  const some = { from: bytesOf("key1"), until: bytesOf("key2") };
  assertEquals((await walk({ ...some, limit: 7 })).flat(), NAMES.slice(100, 200));
  assertEquals(
    (await walk({ ...some, slots: [2] })).flat(),
    NAMES.slice(100, 200).filter((_, i) => i % 3 === 0),
  );
  assertEquals((await lists.count(messageWith(ListRequest, some))).keys, 100);
  assertEquals((await lists.count(messageWith(ListRequest, {}))).keys, 900);
  const none = { from: bytesOf("key2"), until: bytesOf("key1") };
  assertEquals((await lists.count(messageWith(ListRequest, none))).keys, 0);
  assertEquals((await walk(none)).flat(), []);
  await engine.close();
});

Deno.test("lists: a page with long values has few of them", async () => {
  const { engine, walk } = await listing(60_000);
  const pages = await walk({ until: bytesOf("key02") });
  assertEquals(pages.map(({ length }) => length), [5, 5, 5, 5]);
  await engine.close();
});

Deno.test("lists: what is there all the time comes once, whatever is written between two pages", async () => {
  const { engine, lists } = await listing();
  const seen: string[] = [];
  for (let from: Uint8Array = bytesOf(""), page = 0;; page++) {
    const { entries, next } = await lists.list(messageWith(ListRequest, { from, limit: 50 }));
    seen.push(...entries.map(({ key }) => textOf(key)));
    if (next.length === 0) break;
    from = next;
    await written(engine, () => {
      for (let i = page; i < NAMES.length; i += 20) if (i % 2 === 1) remove(engine, slotFor(i), NAMES[i]!);
      put(engine, 1, `key${page}x`, "new");
    });
  }
  assertEquals(seen, [...new Set(seen)].sort());
  assertEquals(NAMES.filter((name, i) => i % 2 === 0 && !seen.includes(name)), []);
  await engine.close();
});

Deno.test("lists: a slot that is not served is refused, with the reason, and the others come", async () => {
  const { engine, lists, refusing } = await listing();
  refusing.set(2, new KvError("unavailable", "its promises have run out"));
  const { entries, refused } = await lists.list(messageWith(ListRequest, { slots: [1, 2, 8], limit: 100 }));
  assertEquals(refused.map(({ slot, code }) => [slot, code]).sort(), [
    [2, ErrorCode.UNAVAILABLE],
    [8, ErrorCode.WRONG_OWNER],
  ]);
  assert(entries.length > 20 && entries.every(({ key }) => NAMES.indexOf(textOf(key)) % 3 === 0));
  const counted = await lists.count(messageWith(ListRequest, {}));
  assertEquals([counted.keys, counted.refused.map(({ slot }) => slot)], [600, [2]]);
  await engine.close();
});

Deno.test("lists: a page ends early if its values come slowly, and the next one goes on there", async () => {
  const { engine, lists } = await listing();
  const read = engine.read.bind(engine);
  engine.read = (...what) => ((engine.options.clock as TestClock).advance(3), read(...what));
  const first = await lists.list(messageWith(ListRequest, { limit: 50 }));
  const second = await lists.list(messageWith(ListRequest, { from: first.next, limit: 50 }));
  const keys = [...first.entries, ...second.entries].map(({ key }) => textOf(key));
  assertEquals(keys, NAMES.toSorted().slice(0, 6));
  await engine.close();
});

/** Makes each rest of the engine last so long, and tells how many slots were in order before each. */
async function withRests(restMs: number) {
  const { engine, lists } = await listing();
  const clock = engine.options.clock as TestClock;
  const ordered: number[] = [];
  clock.sleep = () => {
    ordered.push(SLOTS.filter((slot) => engine.isOrdered(slot)).length);
    return Promise.resolve(clock.advance(restMs));
  };
  return { engine, lists, ordered };
}

Deno.test("lists: many small slots are not put in order in one turn", async () => {
  const { engine, ordered } = await withRests(0);
  await Promise.all(SLOTS.map((slot) => engine.order(slot)));
  assertEquals(ordered, [2]);
  await engine.close();
});

Deno.test("lists: if it takes long to put keys in order, the slots that are ready are told first", async () => {
  const { engine, lists } = await withRests(1000);
  const { keys, refused } = await lists.count(messageWith(ListRequest, {}));
  assertEquals([keys, refused.map(({ slot, code }) => [slot, code])], [600, [[3, ErrorCode.UNAVAILABLE]]]);
  assertEquals(await lists.count(messageWith(ListRequest, { slots: [3] })), { keys: 300, refused: [] });
  await engine.close();
});
