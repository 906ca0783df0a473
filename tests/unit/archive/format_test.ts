import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { stringRow, stringsAt, Written } from "./written.ts";
import { ObjectError } from "../../../core/archive/format/errors.ts";
import { Keys } from "../../../core/archive/format/keys.ts";
import { logName, manifestName, partName } from "../../../core/archive/format/names.ts";
import { Archive } from "../../../core/archive/reading/archive.ts";
import { Catalog } from "../../../core/archive/reading/catalog.ts";
import { findMoment } from "../../../core/archive/reading/find.ts";
import { parseAt } from "../../../core/archive/reading/at.ts";
import { logSizes } from "../../../core/archive/reading/listings.ts";
import { bytesFromText, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { systemRandom } from "../../../core/platform/system.ts";

const keysOf = (...digits: string[]) =>
  Keys.parse(digits.map((d) => d.repeat(64)).join("\n"), "keys", systemRandom);

async function replace({ store }: Written, name: string, content: Uint8Array): Promise<void> {
  await store.delete(name);
  await store.create(name, content);
}

/** Cut n has the key `n` with the value n. */
async function counting(rounds: number, written = new Written()): Promise<Written> {
  for (let n = 1; n <= rounds; n++) await written.round({ n: String(n) });
  return written;
}

async function cutAt(written: Written, text: string): Promise<number> {
  return (await findMoment(await written.catalog(), parseAt(text, written.atMs + 3_600_000))).cut;
}

Deno.test("archive: every kind of row comes back as it was written", async () => {
  const written = new Written();
  const key = new Uint8Array([0, 255, 10]);
  const hash = {
    space: 3,
    key,
    value: new Uint8Array(70_000),
    version: 2 ** 40,
    type: "hash",
    expiresMs: 1.8e12,
  };
  const calls = [
    ["clear", 1020],
    ["put", 7, hash],
    ["put", 0, stringRow("", "")],
    ["delete", 1, 16, key, false],
    ["delete", 1, 0, key, true],
    ["keep", 2, 0, key, 9],
  ] as const;
  await written.append({ isFirst: true }, (rows) => {
    for (const [method, ...words] of calls) Reflect.apply(rows[method], rows, words);
  });
  const seen: unknown[] = [];
  const note = (method: string) => (...words: unknown[]) => seen.push([method, ...words]);
  const object = await written.archive.logObject(1);
  object.play({ clear: note("clear"), put: note("put"), delete: note("delete"), keep: note("keep") });
  assertEquals(seen, [...calls]);
});

Deno.test("archive: an unfinished round counts for nothing, and one of several objects counts whole", async () => {
  const written = await counting(1);
  await written.append({ isFirst: true }, (rows) => rows.put(0, stringRow("lost", "1")));
  await written.append({ isFirst: false }, (rows) => rows.put(0, stringRow("lost", "2")));
  await written.append({ isFirst: true }, (rows) => rows.put(0, stringRow("kept", "1")));
  const cut = await written.round({ n: "2" }, { isFirst: false });
  await written.append({ isFirst: true }, (rows) => rows.clear(0));
  assertEquals(await cutAt(written, "latest"), cut);
  assertEquals(await stringsAt(written.archive, cut), { n: "2", kept: "1" });
  await assertRejects(() => cutAt(written, "3"), KvError, "the one before is cut 1");
});

Deno.test("archive: a change of any byte, or a lost end, is named as damage", async () => {
  for (const keys of [Keys.NONE, keysOf("a")]) {
    const written = await counting(3, new Written(undefined, keys));
    const name = logName(2);
    const content = (await written.store.get(name))!;
    for (let at = 0; at < content.length; at += at < 24 ? 1 : 11) {
      for (const changed of [content.with(at, content[at]! ^ 1), content.slice(0, at)]) {
        await replace(written, name, changed);
        const error = await assertRejects(
          () => stringsAt(written.archive, 3),
          ObjectError,
          `${name} is damaged`,
        );
        assert(error.message.includes("The last moment before it is cut 1 "), error.message);
      }
    }
  }
});

Deno.test("archive: a hole is not taken for the end, and spoils only the moments that need it", async () => {
  const written = await counting(6);
  await written.base("b");
  await written.round({ n: "7" });
  await written.store.delete(logName(4));
  assertEquals((await written.archive.head())!.number, 7);
  assertEquals(await stringsAt(written.archive, 3), { n: "3" });
  assertEquals(await stringsAt(written.archive, 7), { n: "7" });
  const message = `${logName(4)} is missing. The last moment before it is cut 3 `;
  await assertRejects(() => stringsAt(written.archive, 5), ObjectError, message);
  await assertRejects(() => cutAt(written, "2026-03-01T14:00:04Z"), ObjectError, message);
  assertEquals(await cutAt(written, "2026-03-01T14:00:02Z"), 2);
  await written.store.delete(partName("b", 0));
  await assertRejects(() => stringsAt(written.archive, 7), ObjectError, `${partName("b", 0)} is missing`);
});

Deno.test("archive: a listing finds the holes at the edges of its pages", async () => {
  const { archive, store } = new Written();
  const holes = [1, 500, 501, 1500, 2500];
  for (let n = 1; n <= 2600; n++) if (!holes.includes(n)) await store.create(logName(n), new Uint8Array(1));
  await store.create("log/", new Uint8Array(0));
  const sizes = await logSizes(archive, 1, 2500);
  assertEquals(sizes.flatMap((bytes, i) => bytes === 1 ? [] : [i + 1]), holes);
});

Deno.test("archive: a damaged head is never passed over in silence", async () => {
  const written = await counting(3);
  await replace(written, logName(3), bytesFromText("junk"));
  await assertRejects(() => written.archive.head(), ObjectError, "is damaged");
  await assertRejects(() => cutAt(written, "latest"), ObjectError, "The last moment before it is cut 2");
  assertEquals(await cutAt(written, "2"), 2);
});

Deno.test("archive: after retention it begins at its oldest base", async () => {
  const written = await counting(4);
  await written.base("b");
  await written.round({ m: "1" });
  for (const number of [1, 2, 3]) await written.store.delete(logName(number));
  const catalog = await written.catalog();
  assertEquals([(await catalog.first()).cut, await catalog.users()], [4, []]);
  assertEquals(await stringsAt(written.archive, 5), { n: "4", m: "1" });
  await assertRejects(() => cutAt(written, "3"), KvError, "it reaches from cut 4");
  await replace(written, manifestName(4), bytesFromText("junk"));
  await assertRejects(() => stringsAt(written.archive, 5), ObjectError, `${manifestName(4)} is damaged`);
  for (const number of [4, 5]) await written.store.delete(logName(number));
  await assertRejects(() => written.archive.head(), KvError, "newest objects");
});

Deno.test("archive: an object of another cluster, chain or place is refused", async () => {
  const written = await counting(3);
  const foreign = await counting(3, new Written(undefined, undefined, "cluster-b"));
  const copy = new Written();
  await copy.round({ other: "1" });
  await copy.round();
  const cases = [
    [foreign, 2, "is of the cluster cluster-b"],
    [copy, 2, "does not follow"],
    [written, 1, "checksum"],
  ] as const;
  for (const [source, number, message] of cases) {
    await replace(written, logName(2), (await source.store.get(logName(number)))!);
    await assertRejects(() => stringsAt(written.archive, 3), ObjectError, message);
  }
});

Deno.test("archive: keys can be rotated, and a wrong or missing key is named", async () => {
  const old = new Written(undefined, keysOf("a"));
  await old.round({ secret: "value" }, { marks: [{ name: "visible" }] });
  assert(!/secret|value|visible|cluster/.test(readBinary((await old.store.get(logName(1)))!)));
  const rotated = new Written(old.store, keysOf("b", "a"));
  rotated.head = old.head;
  await rotated.round({ n: "2" });
  assertEquals(await stringsAt(rotated.archive, 2), { secret: "value", n: "2" });
  const read = (written: Written, keys: Keys) => stringsAt(new Archive(written.store, keys), 2);
  await assertRejects(() => read(old, keysOf("b")), ObjectError, `key ${keysOf("a").id}, but keys has only`);
  rotated.strings.set("secret", "value");
  await rotated.base("new");
  assertEquals(await read(old, keysOf("b")), { secret: "value", n: "2" });
  await assertRejects(() => read(old, Keys.NONE), ObjectError, "--archive-key");
  await assertRejects(async () => read(await counting(2), keysOf("a")), ObjectError, "is not encrypted");
  const error = assertThrows(
    () => Keys.parse("# mine\nhunter2\n", "keys", systemRandom),
    KvError,
    "line 2 of keys",
  );
  assert(!error.message.includes("hunter2"));
});

Deno.test("archive: a time finds its cut with few requests, and not in a gap or outside", async () => {
  const written = await counting(200);
  written.atMs += 600_000;
  await written.round();
  assertEquals(await cutAt(written, "2026-03-01T14:02:03.999Z"), 123);
  assertEquals(await cutAt(written, "2026-03-01T14:03:20Z"), 200);
  await assertRejects(
    () => cutAt(written, "2026-03-01T14:05Z"),
    KvError,
    "gap of the archive. Choose cut 200",
  );
  await assertRejects(() => cutAt(written, "2026-03-01T14:00Z"), KvError, "first moment, cut 1 ");
  await assertRejects(() => cutAt(written, "2026-03-01T16:00Z"), KvError, "is in the future");
  await assertRejects(() => cutAt(written, "2026-03-01T14:20Z"), KvError, "last moment, cut 201 ");
  const get = written.store.get.bind(written.store);
  let gets = 0;
  written.store.get = (name, bytesMax) => {
    gets++;
    return get(name, bytesMax);
  };
  await cutAt(written, "2026-03-01T14:01:17Z");
  assert(gets <= 12, `${gets} requests`);
});

Deno.test("archive: a mark must name one cut, and not be void", async () => {
  const written = await counting(2);
  await written.round({ n: null }, { marks: [{ name: "before-flush", cut: 2 }] });
  await written.round({}, { marks: [{ name: "moving", isFinal: true }] });
  assertEquals([await cutAt(written, "before-flush"), await cutAt(written, "moving")], [2, 4]);
  await written.round({}, { reopens: true, marks: [{ name: "before-flush" }] });
  await assertRejects(() => cutAt(written, "before-flush"), KvError, "14:00:02Z, 1 key), cut 5 ");
  await assertRejects(() => cutAt(written, "moving"), KvError, "is void");
  await assertRejects(() => cutAt(written, "other"), KvError, "has no mark other");
  await written.store.delete(logName(3));
  await assertRejects(() => cutAt(written, "before-flush"), KvError, "may have a mark before-flush");
  await assertRejects(() => Catalog.open(new Written().archive), KvError, "there is no archive");
});
