/** The fixtures of tests/releases hold what their tests rely on. */

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { logName } from "../../../core/archive/format/names.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { Engine } from "../../../core/storage/engine.ts";
import { bytesOf, loadFixture, unpack } from "../../releases/fixtures.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { commitAll } from "../storage/world.ts";
import { releasesFrom } from "../../releases/releases.ts";

/** Where a manifest names its format. */
const FORMAT_AT = 16;

/** For each release: a fixture, a node's directory in it, and its formats of directory, ring and backup. */
const RELEASED = [
  ["0.1-up", "data1", [2, undefined, undefined]],
  ["0.2-up", "data1", [6, 2, 1]],
  ["0.3-up", "data1", [7, 3, 2]],
  ["0.4-server", "kv-server/node", [8, 4, 3]],
  ["0.4-peers", "127.254.0.1/kv-server/node", [8, 4, undefined]],
  ["0.5-up", "data1", [9, 5, 2]],
  ["0.5-server", "kv-server/node", [9, 5, 3]],
  ["0.5-peers", "127.254.0.1/kv-server/node", [9, 5, undefined]],
  ["0.6-up", "data1", [10, 6, 2]],
  ["0.6-server", "kv-server/node", [10, 6, 3]],
  ["0.6-peers", "127.254.0.1/kv-server/node", [10, 6, undefined]],
  ["0.7-up", "data1", [11, 7, 2]],
  ["0.7-server", "kv-server/node", [11, 7, 4]],
  ["0.7-shards", "kv-server/node", [11, 7, 4]],
  ["0.7-peers", "127.254.0.1/kv-server/node", [11, 7, undefined]],
  ["0.8-up", "data1", [11, 8, 2]],
  ["0.8-server", "kv-server/node", [11, 8, 4]],
  ["0.8-shards", "kv-server/node", [11, 8, 4]],
  ["0.8-peers", "127.254.0.1/kv-server/node", [11, 8, undefined]],
  ["0.9-up", "data1", [11, 9, 2]],
  ["0.9-server", "kv-server/node", [11, 9, 4]],
  ["0.9-shards", "kv-server/node", [11, 9, 4]],
  ["0.9-peers", "127.254.0.1/kv-server/node", [11, 9, undefined]],
] as const;

Deno.test("fixtures: each released format of directory, ring and backup has one", () => {
  for (const [name, node, formats] of RELEASED) {
    const { files, notes: { backup } } = loadFixture(name);
    const found = [
      Buffer.from(files[`${node}/checkpoint`]![1], "latin1").readUint32LE(FORMAT_AT),
      JSON.parse(files[`${node}/ring.json`]![1]).level,
      backup && JSON.parse(gunzipSync(bytesOf(backup)).toString().split("\n")[0]!).kvBackup,
    ];
    assertEquals(found, [...formats], name);
  }
});

Deno.test("fixtures: each release has one", () => {
  const releases = new Set(RELEASED.map(([name]) => name.split("-")[0]));
  assertEquals([...releases], releasesFrom("0.1"));
});

Deno.test("fixtures: each released format of the archive has one", () => {
  for (const name of ["archive-1", ...releasesFrom("0.5").map((release) => `${release}-archive`)]) {
    const [, start] = loadFixture(name).files[logName(1)]!;
    assertEquals(start.slice(0, 9), "kvArchiv\x01", name);
  }
});

/** The spaces in which each replica of a fixture has rows. */
const FILLED_SPACES = [
  ["0.3-up", ["Pages", "System"]],
  ["0.3-queue", ["Grants", "Outbox", "Replies"]],
  ["0.5-up", ["Pages", "System"]],
  ["0.5-queue", ["Grants", "Outbox", "Replies"]],
  ["0.6-up", ["Pages", "System"]],
  ["0.6-queue", ["Grants", "Outbox", "Replies"]],
  ["0.7-up", ["Pages", "System"]],
  ["0.7-queue", ["Grants", "Outbox", "Replies"]],
  ["0.8-up", ["Pages", "System"]],
  ["0.8-queue", ["Grants", "Outbox", "Replies"]],
  ["0.9-up", ["Pages", "System"]],
  ["0.9-queue", ["Grants", "Outbox", "Replies"]],
] as const;

for (const [name, spaces] of FILLED_SPACES) {
  Deno.test(`fixtures: each replica of ${name} is sound, and has rows in ${spaces.join(", ")}`, async () => {
    const fixture = loadFixture(name);
    for (const node of ["data1", "data2"]) {
      const clock = new TestClock();
      const random = seeded(1);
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
