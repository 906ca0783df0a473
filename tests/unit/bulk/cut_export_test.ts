/** An export that was cut is never taken for the whole, in any format. */

import { assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { MemoryCluster, tempDirectory, withoutMarks } from "./bulk_world.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";

const source = () => new MemoryCluster().store("a", "1").store("b", "2").store("c", "3");

/** Imports into a cluster with one key of its own. Resolves with the outcome, and whether that key is left. */
async function replacing(input: string, ...words: string[]) {
  const target = new MemoryCluster().store("own", "x");
  const { code, err } = await target.kv(["import", "--replace", ...words], input);
  return { code, err, isKept: "own" in target.texts() };
}

Deno.test("cut export: --replace deletes nothing, at whichever byte JSON lines end", async () => {
  for (const cluster of [source(), new MemoryCluster().store("only", "1")]) {
    const { out } = await cluster.kv(["export"]);
    // The last byte is a line end, without which nothing is missing.
    for (let length = 0; length <= out.length; length++) {
      const { code, isKept } = await replacing(out.slice(0, length));
      assertEquals([code, isKept], length < out.length - 1 ? [2, true] : [0, false], `${length} bytes`);
    }
  }
});

Deno.test("cut export: --replace deletes nothing, at whichever byte an RDB file ends", async () => {
  await using directory = await tempDirectory();
  const path = `${directory.path}/keys`;
  const { out } = await source().kv(["export", "--format", "rdb"], "", readBinary);
  for (let length = 0; length <= out.length; length++) {
    Deno.writeFileSync(path, bytesFromBinary(out.slice(0, length)));
    const { code, isKept } = await replacing("", path, "--skip");
    assertEquals([code, isKept], length < out.length ? [2, true] : [0, false], `${length} bytes`);
  }
});

Deno.test("cut export: one that has failed lacks its last mark, also before a whole one", async () => {
  const failing = source();
  failing.failing.set("list", new KvError("unavailable", "no owner"));
  const { out: part } = await failing.kv(["export"]);
  const { out: whole } = await source().kv(["export"]);
  assertNotEquals(part, "");
  for (const input of [part, part + whole]) {
    assertMatch((await replacing(input)).err, /lacks the last line of its export, so nothing was deleted/);
  }
  assertEquals((await new MemoryCluster().kv(["import"], part)).code, 2);
});

Deno.test("cut export: one of a prefix or a database replaces no more than that", async () => {
  await using directory = await tempDirectory();
  const path = `${directory.path}/keys`;
  const cases = [
    { exported: ["b"], imported: [], code: 2, isKept: true },
    { exported: ["b", "--db", "0"], imported: ["--db", "0"], code: 2, isKept: true },
    { exported: ["b"], imported: ["--prefix", "copy:"], code: 0, isKept: true },
    { exported: ["--db", "0"], imported: [], code: 2, isKept: true },
    { exported: ["--db", "0"], imported: ["--db", "0"], code: 0, isKept: false },
  ];
  for (const format of ["jsonl", "rdb"]) {
    for (const { exported, imported, ...expected } of cases) {
      const { out } = await source().kv(["export", "--format", format, ...exported], "", readBinary);
      Deno.writeFileSync(path, bytesFromBinary(out));
      const { code, isKept } = await replacing("", path, ...imported);
      assertEquals({ code, isKept }, expected, `${format}: ${exported} into ${imported}`);
    }
  }
});

Deno.test("cut export: each line is one key, and lines may be edited, sorted and joined", async () => {
  const { out } = await source().kv(["export"]);
  const lines = out.split(/(?<=\n)/);
  assertEquals(lines.map((line) => JSON.parse(line)), [
    { key: "a", value: "1" },
    { key: "b", value: "2" },
    { key: "c", value: "3" },
  ]);
  const inputs = [
    lines.toReversed().join(""),
    out + out,
    out.replace('"3"', '"three"').replaceAll("\n", "\r\n"),
    withoutMarks(lines[0]!),
    '{ "key": "a", "value": "1"       }',
  ];
  for (const input of inputs) assertEquals((await replacing(input)).code, 0, input);
  const rest = lines.slice(1).join("");
  assertMatch((await replacing(rest)).err, /lacks the first line/);
  assertEquals((await new MemoryCluster().kv(["import"], rest)).code, 0);
});
