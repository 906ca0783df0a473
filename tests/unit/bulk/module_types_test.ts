/** The modules' types where `tests/e2e/every_type_test.ts` cannot take them: quarantine and bad lines. */

import { assertEquals, assertMatch } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { many, openOn, recordFor, written } from "../storage/world.ts";
import { JSON_TYPE } from "../../../core/keyspace/modules/json.ts";
import { keyOfName, RowType, Space } from "../../../core/keyspace/rows.ts";

const ITEMS = Array.from({ length: 900 }, (_, i) => `item number ${i}`);
const FILLS = [
  ["JSON.SET", "document", "$", JSON.stringify(ITEMS)],
  ["BF.INSERT", "filter", "CAPACITY", "50000", "ITEMS", ...ITEMS],
];

Deno.test("module types: salvage finds them whole, and they come back from quarantine", async () => {
  await using directory = await tempDirectory();
  const source = new MemoryKeyspace();
  for (const words of FILLS) source.call(...words);
  const pages = [...source.pages].map(([name, value]) => (
    {
      space: Space.Pages,
      key: name.slice(1),
      row: { type: RowType.String, value, expiresAtMs: 0 },
      expired: false,
    }
  ));
  const keys = [...source.keys].map(([name, row]) => ({
    space: 0,
    key: keyOfName(name),
    row,
    expired: false,
  }));
  const disk = new SimDisk(new TestClock(), seeded(5));
  const engine = await openOn(disk, { segmentBytes: 1 << 23, checkpointBytes: 1 << 24 });
  await written(engine, () => engine.append(recordFor(engine, 1, many(...keys, ...pages))));
  await engine.rescue.quarantine(1);
  const file = `${directory.path}/aside.jsonl`;
  Deno.writeFileSync(file, disk.content(disk.paths().find((path) => path.includes("/aside/"))!));
  const { lost, damaged } = await engine.rescue.salvage(1, 2);
  await engine.close();
  assertEquals(lost, []);
  assertEquals(damaged, []);

  const target = new MemoryCluster();
  const { code, err } = await target.kv(["admin", "bring-back", file, "--absent", "--yes"]);
  assertEquals(code, 0, err);
  for (const key of ["document", "filter"]) {
    assertEquals(target.redis(0, "DUMP", key), source.call("DUMP", key));
  }
});

Deno.test("module types: import refuses a line that is no such value", async () => {
  const source = new MemoryCluster();
  source.redis(0, "BF.ADD", "f", "a");
  const { out } = await source.kv(["export"]);
  const [shape, chunk] = JSON.parse(out).members;
  const cases: [type: string, members: unknown[], problem: RegExp][] = [
    ["ReJSON-RL", ["{"], /its text is not JSON/],
    ["ReJSON-RL", ["1", "2"], /more than one text/],
    ["MBbloom--", [shape], /is incomplete/],
    ["MBbloom--", [chunk], /does not begin with the first chunk/],
    ["MBbloom--", [shape, [chunk[0], "short"]], /144 bytes or none/],
    ["MBbloom--", [shape, chunk, chunk], /more chunks/],
    ["MBbloom--", ["word"], /array of 2 strings/],
  ];
  const target = new MemoryCluster();
  for (const [type, members, problem] of cases) {
    const { code, err } = await target.kv(["import"], JSON.stringify({ key: "k", type, members }));
    assertMatch(err, problem);
    assertEquals(code, 2);
  }
  assertEquals(target.keyspace.keys.size, 0);
});

Deno.test("module types: documents are compared by value", () => {
  const form = (text: string) => JSON_TYPE.comparable([text])[0];
  assertEquals(
    form('{"b": [1E2, {"y":1, "x":"\\u0041"}], "a":null}'),
    '{"a":null,"b":[100.0,{"x":"A","y":1}]}',
  );
});
