/** The package stores exactly what the caller meant, or refuses the call. */

import { assert, assertEquals, assertNotEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { inspect, isDeepStrictEqual } from "node:util";
import { connect, KvError } from "../../../core/client/package.ts";
import { bytesOfName, checkedKey, nameOf } from "../../../core/client/package/keys.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { fuzz } from "../fuzz.ts";
import { PackageWorld } from "./package_world.ts";

class Secretive {
  #secret = 1;
  get secret() {
    return this.#secret;
  }
}

function detached(): Uint8Array {
  const bytes = new Uint8Array(3);
  structuredClone(bytes, { transfer: [bytes.buffer] });
  return bytes;
}

function cyclic(): object {
  const value: Record<string, unknown> = {};
  return value.self = value;
}

const TEXT_PARTS = [
  "a",
  "key",
  "é",
  "😀",
  "\0",
  "\ufeff",
  "\ufffd",
  "\ud83d",
  "\ude00",
  "\udcc3",
  "\udca9",
  "\udcff",
];
const NUMBERS = [
  0,
  1,
  -1,
  0.5,
  60_000,
  2 ** 31,
  2 ** 32,
  2 ** 53,
  1e300,
  Number.MIN_VALUE,
  NaN,
  Infinity,
  -Infinity,
];
const ODD_VALUES: readonly (() => unknown)[] = [
  ...[undefined, null, true, false, 10n, Symbol("s"), () => 1].map((value) => () => value),
  () => new Map([["a", 1]]),
  () => new Set([1]),
  () => Promise.resolve(1),
  () => /a/,
  () => new Error("e"),
  () => new Blob(["a"]),
  () => new WeakMap(),
  () => Object.create(Object.assign(Object.create(null), { inherited: 1 })),
  () => ({ [Symbol.toStringTag]: "ArrayBuffer" }),
  () => new Date(NaN),
  () => new Secretive(),
  () => new Array(2),
  () => Object.assign([1], { named: 2 }),
  () => ({ [Symbol("key")]: 1 }),
  () => [1].values(),
  () => ({ then() {} }),
  cyclic,
  detached,
];

function anyText(random: SeededRandom): string {
  return Array.from({ length: random.below(4) }, () => random.pick(TEXT_PARTS)).join("");
}

function anyBytes(random: SeededRandom): unknown {
  const { buffer } = new Uint8Array(random.bytes(8));
  const views = [new Uint8Array(buffer, 1, 5), new Uint16Array(buffer, 2, 2), new DataView(buffer, 3)];
  return random.pick([buffer, Buffer.from(buffer), ...views]);
}

function anyValue(random: SeededRandom, depth = 2): unknown {
  const some = () => Array.from({ length: random.below(3) }, () => anyValue(random, depth - 1));
  const leaves = [
    () => anyText(random),
    () => random.pick(NUMBERS),
    () => anyBytes(random),
    random.pick(ODD_VALUES),
  ];
  // An undefined property and a nested Buffer are stored in another form on purpose: see the test of released programs.
  const nested = (value: unknown) => value !== undefined && !Buffer.isBuffer(value);
  const object = () => Object.fromEntries(some().filter(nested).map((value) => [anyText(random), value]));
  const array = () => some().filter((value) => !Buffer.isBuffer(value));
  return random.pick<() => unknown>(depth === 0 ? leaves : [...leaves, array, object])();
}

function bytesIn(value: ArrayBuffer | ArrayBufferView): Uint8Array {
  return ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(value);
}

/** Resolves with undefined if the call is refused cleanly. */
async function unlessRefused<T>(world: PackageWorld, work: Promise<T>): Promise<T | undefined> {
  try {
    return await world.run(work);
  } catch (error) {
    if (error instanceof KvError && error.code === "invalid" && error.outcome === "not done") {
      return undefined;
    }
    throw error;
  }
}

// This test comes first: a process gives a bounded number of warnings, and a long fuzz run uses them up.
Deno.test("an unknown TTL or condition is refused; any other unknown option gets one warning", async () => {
  const world = await PackageWorld.start();
  const { kv, warnings } = world.application();
  const refused =
    "ttl TTL ttlms ttl_ms defaultTTL ttlSeconds EX px EXAT KEEPTTL expiresIn expirationTtl maxAge lease " +
    "NX xx ifabsent if_absent ifNotExists ifMatch onlyIf version prevValue cas overwrite createOnly condition createIfMissing";
  for (const name of refused.split(" ")) {
    assertStringIncludes(
      (await world.failure(kv.put("a", 1, { [name]: 1 }))).message,
      "will not ignore",
      name,
    );
  }
  await world.failure(kv.add("a", 1, { ifVersion: 1 }));
  await world.failure(kv.deleteAll("a", { ifVersion: 1 }));
  await world.failure(kv.delete("a", { ttlMs: 1 }));
  assertEquals([await world.run(kv.count("")), warnings], [0, []]);
  const harmless = { throttle: 1, apiVersion: 1, iface: 1, settle: 1, ttl: undefined };
  for (let i = 0; i < 3; i++) await world.run(kv.put("a", 1, harmless));
  assertEquals(warnings.map((text) => /"(\w+)"/.exec(text)?.[1]), [
    "throttle",
    "apiVersion",
    "iface",
    "settle",
  ]);
  assertEquals(
    (await world.run(kv.get("a", { ttlMs: 5 })))?.text(),
    "1",
    "a read may share the options of a put",
  );
});

Deno.test("property: any key and value of a put come back exactly, or the put is refused", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application("é/");
  const outcomes = new Set<boolean>();
  await fuzz(400, async (random) => {
    const key = random.chance(0.6) ? anyText(random) : anyValue(random);
    const value = anyValue(random);
    const isKept = await unlessRefused(world, kv.put(key, value)) !== undefined;
    outcomes.add(isKept);
    const entries = await world.all(kv.list(""));
    assertEquals(entries.length, isKept ? 1 : 0);
    const [entry] = entries;
    if (entry === undefined) return;
    if (typeof key === "string") assertEquals(entry.key, key);
    else assertEquals([key instanceof Uint8Array, entry.keyBytes], [true, bytesIn(key as Uint8Array)]);
    if (typeof value === "string") assertEquals(entry.text(), value);
    else if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
      assertEquals(entry.bytes, bytesIn(value));
    } else assert(isDeepStrictEqual(entry.json(), value), `${inspect(value)} became ${entry}`);
    await world.run(kv.delete(entry.key));
  });
  assert(outcomes.size === 2 || Deno.env.has("KV_FUZZ_SEED"), "some puts are kept, and some refused");
});

Deno.test("property: any arguments of any method work or are refused, and harm no other key or later call", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application("fuzz/");
  const { kv: other } = world.application();
  const names = [
    "ttlMs",
    "ifVersion",
    "ifAbsent",
    "signal",
    "limit",
    "after",
    "keysOnly",
    "waitMs",
    "ttl",
    "colour",
  ];
  await fuzz(600, async (random) => {
    const first = random.chance(0.6) ? "k" : anyValue(random);
    const option = random.chance(0.5) ? random.pick(NUMBERS) : anyValue(random);
    const options = random.chance(0.2) ? anyValue(random) : { [random.pick(names)]: option };
    const call = random.pick<() => Promise<unknown>>([
      () => kv.get(first, options),
      () => kv.getMany(random.chance(0.5) ? [first] : first, options),
      () => kv.put(first, "1", options),
      () => kv.delete(first, options),
      () => kv.add(first, random.chance(0.5) ? 1 : anyValue(random), options),
      () => Array.fromAsync(kv.list(first, options)),
      () => kv.count(first, options),
      () => kv.deleteAll(first, options),
      () => kv.lock(first, options).then((lock) => lock.release().then(() => lock)),
      async () => {
        for await (const change of kv.watch(random.chance(0.5) ? first : { prefix: first }, options)) {
          return change;
        }
      },
    ]);
    const canary = `canary ${random.below(1e9)}`.padEnd(random.pick([0, 100]), ".");
    await world.run(other.put(canary, canary));
    const isRefused = await unlessRefused(world, call().then(() => true)) === undefined;
    const stored = await world.run(kv.deleteAll(""));
    if (isRefused) assertEquals(stored, 0);
    assertEquals((await world.all(other.list(""))).map((entry) => [entry.key, entry.text()]), [[
      canary,
      canary,
    ]]);
    await world.run(other.delete(canary));
  });
});

Deno.test("property: every byte string has one name, and the name gives the bytes back", async () => {
  const bytes = [
    0x00,
    0x61,
    0x80,
    0xa0,
    0xbb,
    0xbd,
    0xbf,
    0xc0,
    0xc3,
    0xe0,
    0xed,
    0xef,
    0xf0,
    0xf4,
    0x9f,
    0xff,
  ];
  await fuzz(3000, (random) => {
    const key = Uint8Array.from({ length: random.below(8) }, () => random.pick(bytes));
    const checked = checkedKey(nameOf(key), "the key");
    assertEquals(typeof checked === "string" ? bytesOfName(checked) : checked, key);
  });
});

Deno.test("values that released programs pass are stored as before", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  class User {
    name = "Ada";
    greet() {}
  }
  const values = [
    { at: new Date(0), url: new URL("http://a.example/"), absent: undefined },
    { buffer: Buffer.from("a"), lone: "\ud800", zero: -0 },
    Object.assign(new Map(), { toJSON: () => ["a map"] }),
    Object.assign(Object.create(null), { a: [null] }),
    new User(),
    {},
    [],
    null,
  ];
  for (const value of values) {
    await world.run(kv.put("a", value));
    assertEquals((await world.run(kv.get("a")))?.text(), JSON.stringify(value));
  }
});

Deno.test("a refusal names what is wrong and where", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const cases: [() => Promise<unknown>, string][] = [
    [() => kv.get(42), "the key must be a string or a Uint8Array, not the number 42"],
    [() => kv.put(["users", "ada"], 1), "not an array"],
    [() => kv.put("\ud83d", 1), "the key has a lone surrogate"],
    [() => kv.put("a", { user: { tags: new Set() } }), `its property "tags" is a Set`],
    [() => kv.put("a", [1, NaN]), "element 1 of an array in it is NaN"],
    [() => kv.put("a", 1, 60), "the options of put must be an object, not the number 60"],
    [() => kv.put("a", 1, { ttlMs: "60" }), "ttlMs must be a number, not a string"],
    [() => kv.put("a", 1, { ifAbsent: "false" }), "ifAbsent must be true or false"],
    [() => kv.deleteAll(undefined), "the prefix must be a string"],
    [() => kv.getMany("ab"), "an array of keys"],
    [() => kv.add("a", "1"), "must be an integer"],
  ];
  for (const [call, words] of cases) assertStringIncludes((await world.failure(call())).message, words);
  assertThrows(() => connect({ prefix: "a" } as never), KvError, "Options are the second argument");
  assertThrows(() => connect(":1", { ttlMs: 5 } as never), KvError, "will not ignore a TTL");
});

Deno.test("ifAbsent writes only where there is no value", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const long = "x".repeat(5000);
  assert((await world.run(kv.put("a", long, { ifAbsent: true }))).ok);
  for (const condition of [{ ifAbsent: true }, { ifVersion: 0 }]) {
    const result = await world.run(kv.put("a", "second", condition));
    assertEquals(!result.ok && result.current?.text(), long);
  }
  assert((await world.run(kv.put("a", "third", { ifAbsent: false }))).ok);
});

Deno.test("binary keys survive a list, its option after, and a watch", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application("é/");
  const keys = [Uint8Array.of(0xef, 0xbb, 0xbf), Uint8Array.of(0xfe), Uint8Array.of(0xff)];
  for (const key of keys) await world.run(kv.put(key, key));
  const entries = await world.all(kv.list(""));
  assertEquals(entries.map(({ keyBytes }) => keyBytes), keys);
  assertEquals((await world.run(kv.getMany(entries.map(({ key }) => key)))).map((each) => each?.bytes), keys);
  assertEquals((await world.all(kv.list("", { after: entries[1]!.key }))).map(({ bytes }) => bytes), [
    keys[2]!,
  ]);
  const changes = kv.watch({ prefix: keys[1] });
  const next = async () => (await world.run(changes.next())).value!;
  const [put] = [await next(), await next()];
  await world.run(kv.delete(keys[1]));
  const deleted = await next();
  assertEquals(
    [put.type === "put" && put.entry.keyBytes, deleted.type === "delete" && deleted.keyBytes],
    [keys[1], keys[1]],
  );
});

Deno.test("no memory is shared with the caller, in either direction", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  const key = Uint8Array.of(97);
  const value = Uint8Array.of(49);
  const put = kv.put(key, value);
  const list = kv.list(key);
  key.fill(0);
  value.fill(0);
  await world.run(put);
  const watched = (await world.run(kv.watch("a").next())).value!;
  const entries = [
    (await world.run(kv.get("a")))!,
    ...await world.all(list),
    ...watched.type === "put" ? [watched.entry] : [],
  ];
  assertEquals(entries.map(({ bytes }) => new Uint8Array(bytes.buffer)), Array(3).fill(Uint8Array.of(49)));
  const inFlight = kv.put("b", "2");
  for (const { bytes } of entries) structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] });
  await world.run(inFlight);
  assertEquals((await world.run(kv.get("b")))?.text(), "2");
});

Deno.test("an entry keeps a byte order mark, and prints as text", async () => {
  const world = await PackageWorld.start();
  const { kv } = world.application();
  await world.run(kv.put("a", "\ufeff[1]"));
  const entry = (await world.run(kv.get("a")))!;
  assertEquals([entry.text(), `${entry}`, entry.json()], ["\ufeff[1]", "\ufeff[1]", [1]]);
  assertNotEquals(/key: .a., text: .*\[1\]/.exec(inspect(entry)), null, inspect(entry));
});
