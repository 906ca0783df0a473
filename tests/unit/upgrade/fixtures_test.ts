/** The fixtures of tests/releases hold what their tests rely on. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { Space } from "../../../core/keyspace/rows.ts";
import { Engine } from "../../../core/storage/engine.ts";
import { bytesOf, loadFixture, unpack } from "../../releases/fixtures.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { commitAll, seeded, TestClock } from "../storage/world.ts";

/** Where a manifest names its format. */
const FORMAT_AT = 16;

Deno.test("fixtures: each released format of directory, ring and backup has one", () => {
  const formats = ["0fc5017-up", "5211838-up", "a188a6f-up"].map(loadFixture).map((
    { files, notes: { backup } },
  ) => [
    Buffer.from(files["data1/checkpoint"]![1], "latin1").readUint32LE(FORMAT_AT),
    JSON.parse(files["data1/ring.json"]![1]).level,
    backup && JSON.parse(gunzipSync(bytesOf(backup)).toString().split("\n")[0]!).kvBackup,
  ]);
  assertEquals(formats, [[2, undefined, undefined], [6, 2, 1], [7, 3, 2]]);
});

for (
  const [name, spaces] of [["a188a6f-up", ["Pages", "System"]], ["a188a6f-queue", [
    "Grants",
    "Outbox",
    "Replies",
  ]]] as const
) {
  Deno.test(`fixtures: each replica of ${name} is sound, and has rows in ${spaces.join(", ")}`, async () => {
    const fixture = loadFixture(name);
    for (const node of ["data1", "data2"]) {
      const [clock, random] = [new TestClock(), seeded(1)];
      const disk = new SimDisk(clock, random);
      unpack(fixture, disk, "/data", `${node}/`);
      const { clusterId, settings } = JSON.parse(fixture.files[`${node}/identity.json`]![1]);
      const engine = await Engine.open({
        clock,
        random,
        disk,
        log: () => {},
        directory: "/data",
        clusterId,
        settings,
      });
      commitAll(engine);
      const slots = Array.from({ length: settings.msn }, (_, slot) => engine.slot(slot));
      assertEquals(slots.flatMap(({ damage }) => damage ?? []), []);
      for (const space of spaces) assert(slots.some((slot) => slot.rowsIn(Space[space]) > 0), space);
      await engine.close();
    }
  });
}
