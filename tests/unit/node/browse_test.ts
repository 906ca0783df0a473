/** Browsing against a model: folding, paging and rights, in any database. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { RowType } from "../../../core/keyspace/rows.ts";
import { Lists } from "../../../core/node/listing.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { many, openOn, recordFor, written } from "../storage/world.ts";

const MSN = 5;
const DB = 3;
const SLOTS = Array.from({ length: MSN }, (_, slot) => slot);
const CALL = { timeLeftMs: () => Infinity };

async function nodeWith(keys: readonly string[]) {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(7)), { segmentBytes: 1 << 23 });
  const write = (key: string, type: RowType | undefined, space = DB) => {
    const row = type === undefined
      ? undefined
      : { type, value: bytesFromBinary(`of ${key}`), expiresAtMs: 0 };
    engine.append(recordFor(engine, fnv1a32Binary(key) % MSN, many({ space, key, row, expired: false })));
  };
  await written(engine, () => keys.forEach((key) => write(key, RowType.String)));
  const lost = new Set<number>();
  const refuse = (): never => {
    throw new KvError("wrong-owner", "another node owns it");
  };
  const owners = new Map(SLOTS.map((slot) => [slot, {
    checkServing: () => void (lost.has(slot) && refuse()),
    confirm: (_: unknown, answer: () => void) => answer(),
    wireTtlMs: () => 0,
  }]));
  const lists = new Lists(
    engine,
    { owned: SLOTS, ownerAt: (slot) => owners.get(slot) ?? refuse() },
    { msn: MSN, hash: "fnv1a32" },
    () => undefined,
  );
  /** All pages, with the number of keys behind each directory. */
  const browse = async (prefix: string, caller: Caller = MEMBER, limit = 0, db = DB) => {
    const names: string[] = [];
    const query = {
      slots: [],
      db,
      prefix: bytesFromBinary(prefix),
      separators: bytesFromBinary(":/"),
      limit,
      values: false,
    };
    for (let from: Uint8Array = new Uint8Array(0);;) {
      const { entries, next } = await lists.browse({ ...query, from }, caller, CALL);
      assert(limit === 0 || entries.length <= limit);
      names.push(...entries.map(({ key, keys }) => readBinary(key) + (keys > 0 ? ` (${keys})` : "")));
      if (next.length === 0) return names;
      from = next;
    }
  };
  return { engine, write, lists, lost, browse };
}

function folded(keys: readonly string[], prefix: string): string[] {
  const groups = Map.groupBy(keys.filter((key) => key.startsWith(prefix)).sort(), (key) => {
    const directory = /^[^:/]*[:/]/.exec(key.slice(prefix.length));
    return directory === null ? key : prefix + directory[0];
  });
  return [...groups].map(([name, all]) =>
    name !== prefix && /[:/]$/.test(name) ? `${name} (${all.length})` : name
  );
}

function userWith(rules: Record<string, KeyAccess>): UserRights {
  const all = Object.entries(rules).map(([prefix, access]) => ({ prefix: bytesFromBinary(prefix), access }));
  return new UserRights({ name: "ann", admin: false, tokenHash: "", rules: all });
}

Deno.test("browse: agrees with a model for any prefix, page size and rights", async () => {
  const random = seeded(11);
  const word = (most: number) =>
    Array.from({ length: random.below(most + 1) }, () => "ab:/;\0\xff"[random.below(7)]).join("");
  const keys = [...new Set(Array.from({ length: 500 }, () => word(5)))].filter((key) => key !== "");
  const { engine, browse } = await nodeWith(keys);
  for (let round = 0; round < 150; round++) {
    const rules = Array.from(
      { length: 4 },
      () => [word(2), random.below(3) > 0 ? KeyAccess.READ : KeyAccess.NONE],
    );
    const caller = round % 3 === 0 ? MEMBER : userWith(Object.fromEntries(rules));
    const prefix = word(2);
    const expected = folded(
      keys.filter((key) => caller.refusal("read", bytesFromBinary(key)) === undefined),
      prefix,
    );
    const found = await browse(prefix, caller, random.below(4)).catch((
      error,
    ) => {
      assertEquals(error.code, "forbidden");
      return [];
    });
    assertEquals(found, expected, JSON.stringify({ prefix, rules }));
  }
  await engine.close();
});

Deno.test("browse: steps over a directory, and follows later writes of its database only", async () => {
  const { engine, write, lost, browse } = await nodeWith(Array.from({ length: 2000 }, (_, i) => `user:${i}`));
  let visited = 0;
  const keysFrom = engine.sorted.keysFrom.bind(engine.sorted);
  engine.sorted.keysFrom = function* (...args) {
    for (const key of keysFrom(...args)) {
      visited++;
      yield key;
    }
  };
  assertEquals(await browse(""), ["user: (2000)"]);
  assertEquals(visited, MSN);
  await written(
    engine,
    () => {
      write("cart", RowType.Hash);
      write("user:7", undefined);
      return write("other", RowType.String, 0);
    },
  );
  assertEquals(await browse(""), ["cart", "user: (1999)"]);
  assertEquals(await browse("", MEMBER, 0, 0), ["other"]);
  assertEquals(await browse("", MEMBER, 0, 9), []);
  await assertRejects(() => browse("", MEMBER, 0, 65_536), KvError, "there is no database 65536");
  await assertRejects(() => browse("user:", userWith({ cart: KeyAccess.READ })), KvError, "may not read");
  SLOTS.forEach((slot) => lost.add(slot));
  assertEquals(await browse(""), []);
  await engine.close();
});

Deno.test("describe: gives the type and size of a key that the caller may read, without sorting", async () => {
  const { engine, write, lists, lost } = await nodeWith(["name"]);
  await written(engine, () => write("cart", RowType.Hash));
  const describe = async (key: string, caller: Caller = MEMBER, knownVersion = 0) => {
    const { entries } = await lists.describe(
      { db: DB, key: bytesFromBinary(key), value: true, knownVersion },
      caller,
      CALL,
    );
    return entries.map(({ type, bytes, value }) => [type, bytes, readBinary(value)]);
  };
  assertEquals(await describe("name"), [["string", 7, "of name"]]);
  assertEquals(await describe("name", MEMBER, 1), [["string", 7, ""]]);
  assertEquals(await describe("cart"), [["hash", 0, ""]]);
  assertEquals(await describe("none"), []);
  assert(SLOTS.every((slot) => !engine.sorted.isOrdered(slot, DB)));
  await assertRejects(() => describe("none", userWith({ name: KeyAccess.READ })), KvError, "may not read");
  SLOTS.forEach((slot) => lost.add(slot));
  assertEquals(await describe("name"), []);
  await engine.close();
});
