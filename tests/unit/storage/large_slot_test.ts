/** What a large slot needs of the storage: work in steps, and a backlog. */

import { assert, assertEquals } from "@std/assert";
import { SKIPPED_LSNS } from "../../../core/ring/ring.ts";
import { Backlog } from "../../../core/storage/log/backlog.ts";
import { bareRecord, encoded, RecordKind } from "../../../core/storage/log/record.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { openOn, put, written } from "./world.ts";

const ROWS = 30_000;
const LIMITS = { segmentBytes: 1 << 20, checkpointBytes: 1 << 30, compactBytesMin: 1 << 30 };

class CountingClock extends TestClock {
  sleeps = 0;

  override sleep(ms: number): Promise<void> {
    this.sleeps++;
    return super.sleep(ms);
  }
}

Deno.test("large slot: recovery, a snapshot's order and a salvage take many turns", async () => {
  const clock = new CountingClock();
  const disk = new SimDisk(clock, seeded(1));
  let engine = await openOn(disk, LIMITS);
  const turnsOf = async (work: () => Promise<unknown>) => {
    const { sleeps } = clock;
    await work();
    return clock.sleeps - sleeps;
  };
  await written(engine, () => {
    for (let i = 0; i < ROWS; i++) put(engine, 1, `k${i}`, "v".repeat(1000));
  });
  await engine.close();
  assert(await turnsOf(async () => engine = await openOn(disk, LIMITS)) >= 8);
  const lengths = [...engine.outgoingSnapshot(1, 0).records.map(({ length }) => length)];
  assert(lengths.filter((length) => length === 0).length >= 8);
  assert(await turnsOf(() => engine.rescue.salvage(1, 2)) >= 8);
  assertEquals(engine.slot(1).keys, ROWS);
  await engine.close();
});

Deno.test("backlog: finds each record, also across skipped LSNs, until it is trimmed", async () => {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(1)), { segmentBytes: 4096 });
  const backlog = new Backlog(engine.spool);
  const lsns = Array.from({ length: 101 }, (_, i) => 11 + i + (i < 50 ? 0 : SKIPPED_LSNS));
  backlog.add({ lsn: 10, epoch: 1 }, lsns.map((lsn) => encoded(bareRecord(RecordKind.Note, 0, 2, lsn))));
  assertEquals([10, ...lsns].map((lsn) => backlog.at(lsn + 1)?.lsn), [...lsns, undefined]);
  assertEquals([9, 10, 11].map((lsn) => backlog.epochAt(lsn)), [undefined, 1, 2]);
  for (const [i, lsn] of lsns.entries()) {
    backlog.trim(lsn);
    assertEquals([backlog.epochAt(lsn), backlog.at(lsn + 1)?.lsn], [2, lsns[i + 1]]);
  }
  assertEquals([backlog.at(11), engine.spool.bytes], [undefined, 0]);
  await engine.close();
});
