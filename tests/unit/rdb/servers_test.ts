/** What the versions of Redis and Valkey store differently, beside their keys. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { double, integers, snapshotWithIndex, text } from "../../e2e/search/snapshot.ts";
import { RdbReader } from "../../../core/bulk/rdb/reader.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { indexOfInfo } from "../../../core/remote/redis/indexes.ts";

function read(bytes: Uint8Array) {
  const warnings: string[] = [];
  const warn = (line: string) => void warnings.push(line);
  const readAt = (at: number, length: number) => bytes.subarray(at, at + length);
  const reader = new RdbReader(
    { name: "the file", size: bytes.length, readAt },
    { warn, warnOfMissedKeys: warn },
  );
  reader.keys().forEach(() => {});
  return { reader, warnings };
}

Deno.test("RDB: an index keeps its options in each format, and an unknown format is named", () => {
  const options = integers(32, 400, 10);
  const tiered = integers(2, 1, 1024, 0, 4, 0, 0) + options + double(0.01);
  const field = (numbers: string) => text("v\0") + integers(0, 0x10, 0, 0, 16) + numbers;
  const layouts = [
    [19, integers(1, 0, 4, 0, 1000) + options],
    [20, integers(1, 0, 4, 0, 0, 1000) + options + double(0.01)],
    [23, tiered],
    [24, tiered],
    [26, tiered],
    [27, tiered + integers(0)],
  ] as const;
  for (const [version, numbers] of layouts) {
    const { reader } = read(snapshotWithIndex(version, [field(numbers)]));
    assertMatch(`${version} ${reader.indexes[0]?.words.join(" ")}`, /DIM 4 .* M 32 EF_CONSTRUCTION 400/);
  }
  assertMatch(read(snapshotWithIndex(28, [field(tiered)])).warnings.join(), /left out.*format 28/);
});

Deno.test("RDB: a file tells which JSON module its server has", () => {
  const fileOf = (name: string) => Deno.readFileSync(`${import.meta.dirname}/files/${name}.rdb`);
  const stack = bytesFromBinary(`REDIS0012\xfa\x09redis-ver\x057.4.2\xff${"\0".repeat(8)}`);
  assertEquals(
    [fileOf("redis-8.8"), fileOf("valkey-9.1"), stack].map((bytes) => read(bytes).reader.jsonDialect),
    ["RedisJSON 8", "valkey-json", "RedisJSON 2"],
  );
});

Deno.test("RDB: hash templates are refused by name", () => {
  for (const code of "\x1d\x1e\x1f\x20\xf2") {
    assertThrows(() => read(bytesFromBinary(`REDIS0015${code}\x01h`)), KvError, "hash template");
  }
});

Deno.test("FT.INFO: a flag that Valkey lists as off is not set", () => {
  const isSet = (...rest: string[]) =>
    indexOfInfo(["attributes", [[
      "identifier",
      "a",
      "attribute",
      "a",
      "type",
      "TAG",
      "CASESENSITIVE",
      ...rest,
    ]]])
      .words.includes("CASESENSITIVE");
  assertEquals([isSet(), isSet("1"), isSet("0")], [true, true, false]);
});
