/** Terms: how a log keeps them, where two histories fork, and which replicas are quarantined. */

import { assertEquals } from "@std/assert";
import { Space } from "../../../core/keyspace/rows.ts";
import { mayHaveCommitted, sharedLsn } from "../../../core/replication/history.ts";
import { Uncommitted } from "../../../core/replication/pending.ts";
import { surplusOf } from "../../../core/replication/quarantine.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import type { Engine } from "../../../core/storage/engine.ts";
import { RecentRecords } from "../../../core/storage/log/recent.ts";
import { type History, historyOf, TERMS_MAX, termStart } from "../../../core/storage/log/terms.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { copySlot, nextGroup, openOn, put, written } from "../storage/world.ts";
import { NO_LEASES, unheard } from "./world.ts";

const SLOT = 1;
const LIMITS = { segmentBytes: 1 << 23, checkpointBytes: 1 << 24 };
const random = seeded(7);

/** `a1 b5` are the terms a and b, which start at the LSNs 1 and 5, in the epochs 1 and 2. */
function history(text: string, lastLsn: number, members = [1, 2, 3]): History {
  const terms = text.split(" ").map((word, i) => (
    { id: word[0]!, epoch: i + 1, startLsn: Number(word.slice(1)), members }
  ));
  return { terms, lastLsn };
}

function newDisk(): SimDisk {
  return new SimDisk(new TestClock(), seeded(5));
}

function startTerm(engine: Engine, epoch: number): void {
  engine.append(termStart(engine.slot(SLOT), epoch, [1], random));
}

/** Two replicas with a term and a key. */
async function twins(): Promise<[Engine, Engine]> {
  const first = await openOn(newDisk(), LIMITS);
  const second = await openOn(newDisk(), LIMITS);
  await written(first, () => {
    startTerm(first, 1);
    put(first, SLOT, "shared", "1");
  });
  await copySlot(first, second, SLOT);
  return [first, second];
}

function surplus(replica: Engine, owner: Engine, lineage = 0) {
  return surplusOf(replica.slot(SLOT), { lineage }, historyOf(owner.slot(SLOT)));
}

Deno.test("history: two logs are equal to where their last common term ends in the shorter one", () => {
  const ours = history("a1 b5 c9", 20);
  const cases = [["a1", 3, 3], ["a1", 8, 4], ["a1 b5", 30, 8], ["a1 x5", 30, 4], ["a1 b5 x7", 7, 6]] as const;
  for (const [text, lastLsn, shared] of cases) {
    const theirs = history(text, lastLsn);
    assertEquals([sharedLsn(ours, theirs), sharedLsn(theirs, ours)], [shared, shared], text);
  }
  assertEquals(sharedLsn(ours, history("x1 y5 z9", 20)), undefined, "equal numbers prove nothing");
});

Deno.test("history: a tail is in doubt if the owner went on with a node that one of its terms had left out", () => {
  const replica = history("a1 x7", 7, [1, 2]);
  const next = (members: number[]) => [{ epoch: 3, members }];
  assertEquals(mayHaveCommitted(replica, 4, next([2])), false);
  assertEquals(mayHaveCommitted(replica, 4, next([2, 3])), true);
  assertEquals(mayHaveCommitted(replica, 6, next([2, 3])), false, "it has no write there");
  assertEquals(mayHaveCommitted(history("a1", 7, [1, 2]), 4, next([2, 3])), false, "3 has joined since");
});

Deno.test("history: writes of an epoch whose start the owner lacks are in doubt, whoever was in sync", () => {
  const ownerTerms = [{ epoch: 2, members: [1, 2, 3] }, { epoch: 3, members: [2] }];
  assertEquals(mayHaveCommitted(history("a1 x5", 9, [1, 2]), 4, ownerTerms), true);
  assertEquals(mayHaveCommitted(history("a1 x5", 5, [1, 2]), 4, ownerTerms), false, "it has not served");
  assertEquals(mayHaveCommitted(history("a1 x5", 9, [1, 2]), 6, ownerTerms), false, "the start is shared");
});

Deno.test("history: a slot keeps its latest terms through a restart and a snapshot, and they are not its data", async () => {
  const disk = newDisk();
  const engine = await openOn(disk, LIMITS);
  await written(engine, () => {
    for (let epoch = 1; epoch <= TERMS_MAX + 2; epoch++) startTerm(engine, epoch);
  });
  const log = engine.slot(SLOT);
  const before = historyOf(log);
  assertEquals([log.rowsIn(Space.Terms), before.terms[0]!.epoch, log.keys, log.bytes], [TERMS_MAX, 3, 0, 0]);
  assertEquals(historyOf(log, TERMS_MAX).terms, before.terms.slice(-3));
  await engine.close();
  const restarted = await openOn(disk, LIMITS);
  const copy = await openOn(newDisk(), LIMITS);
  await copySlot(restarted, copy, SLOT);
  assertEquals(historyOf(copy.slot(SLOT)), before);
});

Deno.test("history: replicas that end at the same epoch and LSN in different terms get a quarantine file each", async () => {
  const [owner, replica] = await twins();
  for (const engine of [owner, replica]) {
    await written(engine, () => {
      startTerm(engine, 2);
      put(engine, SLOT, "k", "v");
    });
  }
  assertEquals(surplus(replica, owner), { sharedLsn: 2 });
  await replica.rescue.quarantine(SLOT, undefined, 2);
  assertEquals(replica.rescue.isQuarantined(SLOT), true);
  await copySlot(owner, replica, SLOT);
  assertEquals([surplus(replica, owner), replica.rescue.isQuarantined(SLOT)], [undefined, false]);
});

Deno.test("history: a forced owner contains the replicas that have no more than it had, unless it was corrupt", async () => {
  const [owner, replica] = await twins();
  await owner.rescue.salvage(SLOT, 5);
  assertEquals(surplus(replica, owner, 5), undefined);
  await written(replica, () => {
    startTerm(replica, 9000);
    put(replica, SLOT, "k", "v");
  });
  assertEquals(surplus(replica, owner, 5), { sharedLsn: 2 }, "its epoch is above the lineage");

  const [corrupt, intact] = await twins();
  corrupt.distrust(SLOT, "a test says so");
  await corrupt.rescue.salvage(SLOT, 5);
  assertEquals(surplus(intact, corrupt, 5), {});
});

Deno.test("history: a corrupt replica is quarantined only if what is left of it contradicts the owner", async () => {
  const [owner, replica] = await twins();
  const [, stranger] = await twins();
  await written(owner, () => startTerm(owner, 2));
  for (const engine of [replica, stranger]) engine.distrust(SLOT, "a test says so");
  assertEquals([surplus(replica, owner), surplus(stranger, owner)], [undefined, { sharedLsn: 0 }]);
});

Deno.test("history: the first owner of a log without terms starts one behind its records", async () => {
  const clock = new TestClock();
  const engine = await openOn(new SimDisk(clock, seeded(5)));
  const self = { id: engine.nodeId, incarnation: engine.incarnation };
  const bounds = { clientsMax: 1, minInSync: 1, waitForCopiesMs: 0 };
  const buffers = { recent: new RecentRecords(1000), uncommitted: new Uncommitted(1000) };
  const parts = { self, engine, clock, leases: NO_LEASES, ...bounds, ...buffers, ...unheard(clock) };
  await written(engine, () => put(engine, SLOT, "old", "without a term"));
  const owner = new SlotOwner(parts, SLOT, 2);
  engine.onDurable(() => owner.advance());
  owner.adopt({ owner: self, epoch: 2, isr: [self], isrSeq: 1 }, []);
  await nextGroup(engine);
  const terms = owner.historyFrom(0).terms.map(({ epoch, startLsn }) => ({ epoch, startLsn }));
  assertEquals([terms, owner.committedLsn, owner.idle], [[{ epoch: 2, startLsn: 2 }], 2, true]);
});
