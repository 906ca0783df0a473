/** Reading the files of quarantined replicas. */

import { assertEquals } from "@std/assert";
import { readQuarantine } from "../../../commands/admin/quarantine_files.ts";
import type { OldKey } from "../../../core/bulk/quarantine.ts";
import { RowType, Space } from "../../../core/keyspace/rows.ts";
import { toForeignRow } from "../../../core/txn/slot.ts";
import { Outbox } from "../../../proto/gen/kv/v1/txn.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { effect, many, openOn, recordFor, seeded, TestClock, textOf, written } from "../storage/world.ts";

const nameOf = ({ db, key }: OldKey) => `${db} ${textOf(key)}`;

Deno.test("quarantine and salvage: a collection that lacks a page is named, with its database", async () => {
  const keyspace = new MemoryKeyspace();
  keyspace.session.db = 3;
  for (const key of ["whole", "torn"]) keyspace.call("SADD", key, ...Array(400).keys());
  const pages = [...keyspace.pages].slice(0, -1).map(([name, value]) => (
    {
      space: Space.Pages,
      key: name.slice(1),
      row: { type: RowType.String, value, expiresAtMs: 0 },
      expired: false,
    }
  ));
  const keys = [...keyspace.keys].map(([name, row]) => ({
    space: 3,
    key: name.slice(1),
    row,
    expired: false,
  }));
  const outbox = Outbox.encode({ position: undefined, rows: [toForeignRow(effect("5#abroad", "v"), 2)] })
    .finish();
  const inTransit = { ...pages[0]!, space: Space.Outbox, key: "1", row: { ...pages[0]!.row, value: outbox } };
  const disk = new SimDisk(new TestClock(), seeded(5));
  const engine = await openOn(disk, { segmentBytes: 1 << 23, checkpointBytes: 1 << 24 });
  const append = (...effects: Parameters<typeof many>) =>
    engine.append(recordFor(engine, 1, many(...effects)));
  await written(
    engine,
    () => append(...keys, ...pages, inTransit, effect("3#gone", "old"), effect("s", "old")),
  );
  append(effect("3#gone"), effect("s", "new"));

  await engine.rescue.quarantine(1);
  await using directory = await TempDirectory.make();
  Deno.writeFileSync(
    `${directory.path}/a.jsonl`,
    disk.content(disk.paths().find((path) => path.includes("/aside/"))!),
  );
  const found = readQuarantine(directory.path);
  assertEquals(
    found.writes.map((write) =>
      `${nameOf(write)}: ${write.collection?.type ?? (write.value && textOf(write.value))}`
    ).sort(),
    ["0 s: new", "3 gone: undefined", "3 whole: set"],
  );
  assertEquals([found.damaged.map(nameOf), found.inTransit.map(nameOf)], [["3 torn"], ["5 abroad"]]);

  const { lost, damaged } = await engine.rescue.salvage(1, 2);
  assertEquals([lost, damaged], [[], ["\x03torn"]]);
  await engine.close();
});
