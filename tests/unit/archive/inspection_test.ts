import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { START_MS, stringRow, Written } from "./written.ts";
import { program } from "../../../commands/program.ts";
import { readDamageNotes } from "../../../core/archive/format/damage_notes.ts";
import { logName, manifestName, partName } from "../../../core/archive/format/names.ts";
import { timelineOf } from "../../../core/archive/inspection/timeline.ts";
import { openStore } from "../../../core/archive/open.ts";
import { bytesFromText } from "../../../core/platform/bytes.ts";

/** An archive in a directory, and kv's commands on it. */
class Inspected implements Disposable {
  readonly path = Deno.makeTempDirSync();
  readonly written = new Written(openStore(this.path));

  async kv(...words: string[]): Promise<{ code: number; out: string; err: string }> {
    const result = { out: "", err: "" };
    const code = await program(words.map((word) => word === "URL" ? this.path : word), {
      stdinIsTerminal: false,
      out: (text) => result.out += text,
      err: (line) => result.err += `${line}\n`,
      stdin: async function* () {},
    });
    return { code, out: result.out.replaceAll(this.path, "URL"), err: result.err };
  }

  /** Nine cuts, with a base at cut 5. */
  async fill(): Promise<void> {
    for (let n = 1; n <= 9; n++) {
      await this.written.round({ [`key${n % 3}`]: `value ${n}` });
      if (n === 5) await this.written.base("b");
    }
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.path, { recursive: true });
  }
}

Deno.test("timeline: a burst of deletes stands out with the cut before it, after few requests", async () => {
  const written = new Written();
  for (let n = 1; n <= 1500; n++) {
    await written.round({}, {}, { writes: 100, deletes: n === 1077 ? 90_000 : 3 });
  }
  const get = written.store.get.bind(written.store);
  let gets = 0;
  written.store.get = (name, bytesMax) => {
    gets++;
    return get(name, bytesMax);
  };
  const { points, problems } = await timelineOf(
    await written.catalog(),
    { from: 0, until: Infinity },
    { pointsMax: 20, checkedObjectsMax: 2000 },
  );
  const cuts = points.map(({ cut }) => cut);
  assertEquals(
    [cuts.length, cuts[0], cuts.at(-1), cuts[cuts.indexOf(1077) - 1], problems],
    [20, 1, 1500, 1076, []],
  );
  assert(gets < 80, `${gets} requests`);
});

Deno.test("kv archive list: shows writes, deletes, marks, gaps and holes", async () => {
  using archive = new Inspected();
  const { written } = archive;
  await written.round({ a: "1" });
  await written.round({ b: "2", c: "3" }, { marks: [{ name: "before-flush" }] });
  await written.round({ a: null, b: null, c: null });
  written.atMs += 300_000;
  await written.round({ a: "4" });
  const { out, err } = await archive.kv("archive", "list", "URL");
  assertEquals(
    [err, ...out.split("\n").slice(4)],
    [
      "",
      "CUT  TIME                  WRITES  DELETES  KEYS",
      "1    2026-03-01T14:00:01Z                   1",
      "2    2026-03-01T14:00:02Z  2       0        3     mark before-flush",
      "3    2026-03-01T14:00:03Z  0       3        0",
      "4    2026-03-01T14:05:04Z  1       0        1     after a gap of 5 min",
      "",
      "To go back to a cut: kv restore URL --at CUT --replace",
      "",
    ],
  );
  const zoomed = await archive.kv(
    "archive",
    "list",
    "URL",
    "--since",
    "before-flush",
    "--until",
    "3",
    "--output",
    "json",
  );
  assertEquals(JSON.parse(zoomed.out).moments.at(-1), {
    cut: 3,
    atMs: START_MS + 3000,
    keys: 0,
    writes: 0,
    deletes: 3,
  });
  await written.store.delete(logName(3));
  assertStringIncludes(
    (await archive.kv("archive", "list", "URL")).err,
    `${logName(3)} is missing. No moment after cut 2 `,
  );
});

Deno.test("kv archive list: marks the row whose counts are lower bounds", async () => {
  using archive = new Inspected();
  for (const hasListings of [undefined, undefined, true, undefined]) {
    await archive.written.round({ a: "1" }, {}, { hasListings });
  }
  const rows = (await archive.kv("archive", "list", "URL")).out.split("\n").slice(5, 9);
  assertEquals(rows.map((row) => row.endsWith("at least these counts")), [false, false, true, false]);
  const { out } = await archive.kv("archive", "list", "URL", "--limit", "2", "--output", "json");
  assertEquals(JSON.parse(out).moments.map(({ atLeast }: { atLeast?: true }) => atLeast), [undefined, true]);
});

Deno.test("kv archive verify: names each object that is missing or damaged", async () => {
  using archive = new Inspected();
  const { store } = archive.written;
  await archive.fill();
  const sound = await archive.kv("archive", "verify", "URL");
  assertEquals(sound.code, 0, sound.err);
  assertStringIncludes(sound.out, "complete: from cut 1 ");
  for (const name of [...[1, 3, 5, 7].map(logName), partName("b", 0), manifestName(5), logName(9)]) {
    const content = (await store.get(name))!;
    // Nothing names a manifest or the newest object. The log does without the one, and the status shows the other.
    const mayVanish = name === manifestName(5) || name === logName(9);
    for (const changed of [content.slice(0, -1), ...mayVanish ? [] : [undefined]]) {
      await store.delete(name);
      if (changed !== undefined) await store.create(name, changed);
      const { code, err } = await archive.kv("archive", "verify", "URL");
      assertEquals(code, 6, name);
      assertStringIncludes(err, name);
    }
    await store.delete(name);
    await store.create(name, content);
  }
});

Deno.test("kv archive verify: leaves a note for the archiver if the last moment is lost, and only then", async () => {
  for (
    const [name, notes] of [
      [logName(3), []],
      [logName(7), [9]],
      [partName("b", 0), [9]],
      [manifestName(5), [
        9,
      ]],
    ] as const
  ) {
    using archive = new Inspected();
    const { store } = archive.written;
    await archive.fill();
    const content = (await store.get(name))!;
    content[content.length - 1]! ^= 1;
    await store.delete(name);
    await store.create(name, name === manifestName(5) ? content.slice(0, 30) : content);
    assertEquals((await archive.kv("archive", "verify", "URL")).code, 6, name);
    assertEquals(await readDamageNotes(store), [...notes], name);
  }
});

Deno.test("kv history: shows a TTL that ends after the last date", async () => {
  using archive = new Inspected();
  const { written } = archive;
  await written.round();
  await written.append(
    { isFirst: true },
    (rows) => rows.put(0, { ...stringRow("k", "v", 2), expiresMs: 2 ** 62 }),
  );
  await written.round({}, { isFirst: false });
  const { code, out } = await archive.kv("history", "k", "--archive", "URL", "--since", "1");
  assertEquals(code, 0);
  assertStringIncludes(out, "expires after the year 275760");
});

Deno.test("kv archive verify: tells retention from a lifecycle rule", async () => {
  using archive = new Inspected();
  await archive.fill();
  for (const number of [1, 2, 3, 4]) await archive.written.store.delete(logName(number));
  assertStringIncludes((await archive.kv("archive", "verify", "URL")).err, "reaches back 4 s instead of 7 d");
  archive.written.atMs += 7 * 86_400_000;
  await archive.written.round();
  assertEquals((await archive.kv("archive", "verify", "URL")).code, 0);
});

Deno.test("kv archive verify: finds a base that differs from the log, and a broken collection", async () => {
  using archive = new Inspected();
  const { written } = archive;
  await written.round({ a: "1" });
  await written.round({ b: "2" });
  written.strings.delete("a");
  await written.base("b");
  await written.append(
    { isFirst: true },
    (rows) => rows.put(0, { ...stringRow("h", "\x01\x01\x01"), type: "hash" }),
  );
  await written.round({}, { isFirst: false });
  const { code, err } = await archive.kv("archive", "verify", "URL");
  assertEquals(code, 6);
  assertStringIncludes(err, `${manifestName(2)} differs from what the log before it leads to`);
  assertStringIncludes(err, "h: the hash is damaged");
});

Deno.test("kv history: shows each change once, also across listings", async () => {
  using archive = new Inspected();
  const { written } = archive;
  const listing = (write: Parameters<Written["append"]>[1]) =>
    written.append({ isFirst: true }, write).then(() => written.round({}, { isFirst: false }));
  await written.round({ k: "old", other: "1" });
  await written.round({ other: "2" });
  await written.round({ k: "new\x1b[2J" });
  await listing((rows) => {
    rows.clear(0);
    rows.put(0, stringRow("k", "new\x1b[2J", 3));
  });
  await listing((rows) => {
    rows.clear(0);
    rows.keep(0, 0, bytesFromText("k"), 3);
  });
  await listing((rows) => rows.clear(0));
  await listing((rows) => {
    rows.put(0, { ...stringRow("k", "brief", 10), expiresMs: START_MS + 6500 });
    rows.put(0, { ...stringRow("k", "elsewhere", 10), space: 1 });
    rows.delete(0, 0, bytesFromText("k"), true);
  });
  assertEquals((await archive.kv("history", "k", "--archive", "URL", "--since", "2")).out.split("\n"), [
    "2026-03-01T14:00:02Z\tcut 2\twas\told",
    '2026-03-01T14:00:03Z\tcut 3\tset\t"new\\x1b[2J"',
    "2026-03-01T14:00:06Z\tcut 9\tdeleted",
    "2026-03-01T14:00:07Z\tcut 11\tset\tbrief\texpires 2026-03-01T14:00:06.500Z",
    "2026-03-01T14:00:07Z\tcut 11\texpired",
    "",
  ]);
  const json = await archive.kv("history", "k", "--archive", "URL", "--db", "1", "--output", "json");
  assertEquals(JSON.parse(json.out), {
    atMs: START_MS + 7000,
    cut: 11,
    event: "set",
    type: "string",
    value: "elsewhere",
    version: 10,
  });
  assertEquals((await archive.kv("history", "never", "--archive", "URL")).code, 1);
});
