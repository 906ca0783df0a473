import { assert, assertEquals, assertRejects } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { Lists } from "../../../core/node/listing.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../core/platform/limits.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import type { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { ErrorCode, ListRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { openOn, put, remove, written } from "../storage/world.ts";
import { messageWith } from "../rpc/messages.ts";

const SLOTS = [1, 2, 3];
const NAMES = Array.from({ length: 900 }, (_, i) => `key${String(i).padStart(3, "0")}`);
const slotFor = (i: number) => SLOTS[i % SLOTS.length]!;

/** Three slots with keys, whose owners may refuse. */
async function listing(valueBytes = 10, names = NAMES) {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(7)), { segmentBytes: 1 << 23 });
  await written(
    engine,
    () => names.forEach((name, i) => put(engine, slotFor(i), name, "v".repeat(valueBytes))),
  );
  const hooks = { confirm: (answer: () => void) => answer() };
  const refusing = new Map<number, KvError>();
  const owner = (slot: number): Pick<SlotOwner, "checkServing" | "confirm" | "wireTtlMs"> => ({
    checkServing: () => {
      if (refusing.has(slot)) throw refusing.get(slot);
    },
    confirm: (_asker, answer) => hooks.confirm(answer),
    wireTtlMs: () => 0,
  });
  const refuse = () => {
    throw new KvError("wrong-owner", "another node owns it");
  };
  const owners = new Map(SLOTS.map((slot) => [slot, owner(slot)]));
  const lists = new Lists(
    engine,
    { owned: SLOTS, ownerAt: (slot) => owners.get(slot) ?? refuse() },
    { msn: 137, hash: "fnv1a32" },
    () => undefined,
  );
  const list = (fields: Partial<ListRequest>, caller = MEMBER, timeLeftMs = () => Infinity) =>
    lists.list(messageWith(ListRequest, fields), caller, { timeLeftMs });
  const count = (fields: Partial<ListRequest>, caller = MEMBER, timeLeftMs = () => Infinity) =>
    lists.count(messageWith(ListRequest, fields), caller, { timeLeftMs });
  /** All pages. */
  const walk = async (fields: Partial<ListRequest> = {}) => {
    const pages: string[][] = [];
    for (let from: Uint8Array = fields.from ?? bytesOf("");;) {
      const { entries, next } = await list({ ...fields, from });
      pages.push(entries.map(({ key }) => textOf(key)));
      if (next.length === 0) return pages;
      from = next;
    }
  };
  return { engine, list, count, hooks, refusing, walk };
}

Deno.test("lists: merge the keys of all slots in order, in pages of limited size", async () => {
  const { engine, count, walk } = await listing();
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
  assertEquals((await count(some)).keys, 100);
  assertEquals((await count({})).keys, 900);
  const none = { from: bytesOf("key2"), until: bytesOf("key1") };
  assertEquals((await count(none)).keys, 0);
  assertEquals((await walk(none)).flat(), []);
  await engine.close();
});

Deno.test("lists: a page is limited in bytes", async () => {
  const { engine, walk } = await listing(60_000, NAMES.slice(0, 30));
  const pages = await walk({ until: bytesOf("key02") });
  assertEquals(pages.map(({ length }) => length), [5, 5, 5, 5]);
  await engine.close();
});

Deno.test("lists: a key that exists throughout is listed once, whatever is written between pages", async () => {
  const { engine, list } = await listing();
  const seen: string[] = [];
  for (let from: Uint8Array = bytesOf(""), page = 0;; page++) {
    const { entries, next } = await list({ from, limit: 50 });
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

Deno.test("lists: a slot that is not served is refused with the reason, and the others are listed", async () => {
  const { engine, list, count, refusing } = await listing();
  refusing.set(2, new KvError("unavailable", "its lease has lapsed"));
  const { entries, refused } = await list({ slots: [1, 2, 8], limit: 100 });
  assertEquals(refused.map(({ slot, code }) => [slot, code]).sort(), [
    [2, ErrorCode.UNAVAILABLE],
    [8, ErrorCode.WRONG_OWNER],
  ]);
  assert(entries.length > 20 && entries.every(({ key }) => NAMES.indexOf(textOf(key)) % 3 === 0));
  const counted = await count({});
  assertEquals([counted.keys, counted.refused.map(({ slot }) => slot)], [600, [2]]);
  await engine.close();
});

Deno.test("lists: a page ends early if reading is slow, and the next one continues there", async () => {
  const { engine, list } = await listing();
  const read = engine.read.bind(engine);
  engine.read = (...what) => {
    (engine.options.clock as TestClock).advance(3);
    return read(...what);
  };
  const first = await list({ limit: 50 });
  const second = await list({ from: first.next, limit: 50 });
  const keys = [...first.entries, ...second.entries].map(({ key }) => textOf(key));
  assertEquals(keys, NAMES.toSorted().slice(0, 6));
  await engine.close();
});

Deno.test("lists: slots that are not sorted in time are refused, and none is begun after the reply", async () => {
  const { engine, count } = await listing();
  const clock = engine.options.clock as TestClock;
  const paused = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  // Each reading of the clock finds the turn used up. The sort of the second slot stalls in its first yield.
  let nowMs = 0;
  clock.monotonicMs = () => nowMs += 10;
  clock.sleep = () => {
    if (!engine.sorted.isOrdered(1)) return Promise.resolve();
    paused.resolve();
    return resumed.promise;
  };
  const counting = count({}, MEMBER, () => 100);
  await paused.promise;
  clock.advance(75);
  const { keys, refused } = await counting;
  assertEquals([keys, refused.map(({ slot }) => slot)], [300, [2, 3]]);
  assertEquals(refused[0]!.code, ErrorCode.UNAVAILABLE);
  resumed.resolve();
  await engine.sorted.order(9);
  assertEquals(SLOTS.map((slot) => engine.sorted.isOrdered(slot)), [true, true, false]);
  assertEquals(await count({ slots: [2, 3] }), { keys: 600, refused: [] });
  await engine.close();
});

Deno.test("lists: no slot is sorted for a caller that has gone", async () => {
  const { engine, count } = await listing();
  await count({}, MEMBER, () => engine.sorted.isOrdered(1) ? 0 : 5000);
  assertEquals(SLOTS.map((slot) => engine.sorted.isOrdered(slot)), [true, false, false]);
  await engine.close();
});

Deno.test("lists: the sort yields to the event loop between many small slots too", async () => {
  const { engine } = await listing();
  const clock = engine.options.clock as TestClock;
  let nowMs = 0;
  let yields = 0;
  clock.monotonicMs = () => nowMs += 2;
  clock.sleep = () => Promise.resolve(void yields++);
  await Promise.all(Array.from({ length: 13 }, (_, slot) => engine.sorted.order(slot)));
  assert(yields >= 3, `${yields}`);
  await engine.close();
});

Deno.test("lists: a slot that the node does not own is not sorted", async () => {
  const { engine, list } = await listing();
  assertEquals((await list({ slots: [8] })).refused.map(({ code }) => code), [ErrorCode.WRONG_OWNER]);
  assert(!engine.sorted.isOrdered(8));
  await engine.close();
});

Deno.test("lists: a slot whose replica is replaced after the sort is refused, and the others are served", async () => {
  const { engine, list, count, hooks } = await listing();
  for (const call of [list, count]) {
    let dropping: Promise<void> | undefined;
    hooks.confirm = (answer) => void (dropping ??= engine.drop(2)).then(answer);
    const { refused } = await call({});
    assertEquals(refused.map(({ slot, code }) => [slot, code]), [[2, ErrorCode.UNAVAILABLE]]);
  }
  await engine.close();
});

Deno.test("lists: bad slots are invalid, and any limit or bound gives the right keys", async () => {
  const { engine, list, count, walk } = await listing();
  for (const slots of [[137], [-1], [1, 1], [2 ** 32 - 1], new Array<number>(100_000).fill(1)]) {
    for (const call of [list, count]) {
      assertEquals((await assertRejects(() => call({ slots }), KvError)).code, "invalid");
    }
  }
  assertEquals((await list({ limit: 2 ** 32 - 1 })).entries.length, engine.limits.listedMax);
  assertEquals((await list({ limit: 1 })).entries.length, 1);
  const longest = "z".repeat(KEY_BYTES_MAX);
  await written(engine, () => put(engine, 1, longest, "v"));
  const overlong = bytesOf("z".repeat(1 << 20));
  assertEquals((await walk({ from: bytesOf("z"), until: overlong })).flat(), [longest]);
  assertEquals((await count({ from: overlong })).keys, 0);
  await engine.close();
});

Deno.test("lists: no pair of bounds shows or counts a key that the user may not read", async () => {
  const { engine, list, count } = await listing();
  const rule = (prefix: string, access: KeyAccess) => ({ prefix: bytesOf(prefix), access });
  const rules = [rule("key1", KeyAccess.READ), rule("key15", KeyAccess.NONE)];
  const user = new UserRights({ name: "ann", admin: false, rules } as UserRights["user"]);
  const bounds = [
    "",
    "\0",
    "key",
    "key1",
    "key14",
    "key15",
    "key155",
    "key16",
    "key2",
    "key1" + "9".repeat(9000),
  ];
  let allowed = 0;
  for (const [from, until] of bounds.flatMap((from) => bounds.map((until) => [from, until] as const))) {
    const range = { from: bytesOf(from), until: bytesOf(until) };
    const inRange = NAMES.filter((name) => name >= from && (until === "" || name < until));
    const results = await Promise.all([
      list(range, user).then(({ entries }) => entries.length, (error: KvError) => error.code),
      count(range, user).then(({ keys }) => keys, (error: KvError) => error.code),
    ]);
    const isSecret = inRange.some((name) => user.refusal("read", bytesOf(name)) !== undefined);
    const expected = isSecret || results[0] === "forbidden" ? "forbidden" : inRange.length;
    assertEquals(results, [expected, expected], `${from.slice(0, 9)} to ${until.slice(0, 9)}`);
    if (expected !== "forbidden" && expected > 0) allowed++;
  }
  assert(allowed >= 4);
  await engine.close();
});

Deno.test("lists: a page holds at most one value of the largest size", async () => {
  const { engine, walk } = await listing(VALUE_BYTES_MAX, ["a", "b", "c"]);
  assertEquals(await walk(), [["a"], ["b"], ["c"]]);
  await engine.close();
});

Deno.test("lists: a count leaves out lock waiters on request, whenever they came", async () => {
  const ticket = (name: string) => `${name}\xffwaiter\xff${"0".repeat(20)}`;
  const { engine, count } = await listing(10, ["a", ticket("a"), ticket("b"), "c".repeat(40)]);
  const counts = async (range: Partial<ListRequest> = {}) => [
    (await count(range)).keys,
    (await count({ ...range, withoutWaiters: true })).keys,
  ];
  assertEquals(await counts(), [4, 2]);
  await written(engine, () => put(engine, 1, ticket("c"), ""));
  assertEquals(await counts(), [5, 2]);
  assertEquals(await counts({ from: bytesOf("b"), until: bytesOf("c") }), [1, 0]);
  await written(engine, () => remove(engine, 1, ticket("c")));
  await written(engine, () => put(engine, 1, "d", ""));
  assertEquals(await counts(), [5, 3]);
  await engine.close();
});
