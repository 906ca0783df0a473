/** A corrupt value fails only its row, and is fetched from another replica. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import type { DataNode } from "../../../core/node/data_node.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { fnv1a32Binary, slotOf } from "../../../core/ring/keys.ts";
import { DATA_HEAD_BYTES } from "../../../core/storage/entries/data_record.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../router/world.ts";
import { BusySlot, VALUE } from "./busy_slot.ts";

const UNCACHED = { cacheBytesMax: 0, scrubBytesPerSecond: 0 };
const IN_HEADER = 20;
const IN_VALUE = DATA_HEAD_BYTES + 100;

/** Overwrites some bytes of the key's record on the disk. */
function spoil({ program }: Machine<DataNode>, key: string, at = IN_VALUE): void {
  const { recovered: { entries, files, slots }, options: { disk } } = program!.storage;
  const row = entries.rowOf(slots[slotOf(fnv1a32Binary(key), slots.length)]!, 0, key);
  const file = disk.open(files.byId(entries.places.file(row)).path, "never");
  file.write(Uint8Array.of(1, 2, 3), entries.places.offset(row) + at);
  file.syncNow();
  file.close();
}

function isIntact({ program }: Machine<DataNode>, key: string): boolean {
  const { entries, slots } = program!.storage.recovered;
  return entries.isIntact(entries.rowOf(slots[0]!, 0, key));
}

async function replicated(config: Parameters<typeof BusySlot.filled>[0] = {}): Promise<BusySlot> {
  const slot = await BusySlot.filled({ ...UNCACHED, ...config });
  slot.standby.start();
  await slot.inSync(2);
  return slot;
}

async function assertReadable(slot: BusySlot, key: string): Promise<void> {
  assertEquals((await slot.run(slot.client.get(key)))?.value.length, VALUE.length);
}

Deno.test("mending: a read of a corrupt value succeeds, without a failover or a snapshot", async () => {
  const slot = await replicated();
  const { rings } = slot.stage.cluster;
  const before = rings.ring!.slots[0];
  spoil(slot.owner, "k3");
  assert(!isIntact(slot.owner, "k3"));
  await assertReadable(slot, "k3");
  await slot.finish();
  assertEquals([isIntact(slot.owner, "k3"), rings.ring!.slots[0], slot.snapshots.begun], [true, before, 1]);
});

Deno.test("mending: two replicas supply each other with what their scrubs find, and it lasts", async () => {
  const slot = await replicated({ scrubBytesPerSecond: 1 << 20 });
  const { owner, standby, stage } = slot;
  spoil(owner, "k3");
  spoil(standby, "k4", IN_HEADER);
  await stage.pass(35_000);
  standby.kill("power");
  await slot.inSync(1);
  standby.start();
  await slot.inSync(2);
  await slot.finish();
  assertEquals([isIntact(owner, "k3"), isIntact(standby, "k4"), slot.snapshots.begun], [true, true, 1]);
});

Deno.test("mending: an owner without followers serves its other keys, also after a restart, until a stale replica returns", async () => {
  const slot = await replicated();
  const { owner, standby, stage, client } = slot;
  standby.kill("process");
  await slot.inSync(1);
  await slot.run(owner.program!.storage.checkpoint());
  spoil(owner, "k3");
  stage.cluster.workload.corrupted = true;
  owner.kill("process");
  owner.start();
  await stage.pass(10_000);
  await slot.run(client.put("k5", VALUE));
  await assertReadable(slot, "k4");
  await assertRejects(() => slot.run(client.get("k3")), KvError, "no other replica has sent it");
  standby.start();
  await slot.inSync(2);
  await assertReadable(slot, "k3");
  await slot.finish();
});

Deno.test("mending: only the very record that was lost is accepted", async () => {
  const slot = await BusySlot.filled(UNCACHED);
  const { storage } = slot.owner.program!;
  const rowOf = (key: string) => ({ space: 0, key, version: storage.versionOf(0, key) });
  const [right, other] = ["k3", "k4"].map((key) => storage.mending.record(0, rowOf(key))!.slice());
  spoil(slot.owner, "k3");
  assertEquals(storage.mending.record(0, rowOf("k3")), undefined);
  const offers = [other!, right!.with(IN_VALUE, 0), right!.subarray(0, 50), new Uint8Array(0), right!];
  assertEquals(offers.map((each) => storage.mending.mend(0, rowOf("k3"), each)), [
    false,
    false,
    false,
    false,
    true,
  ]);
});

Deno.test("mending: too many corrupt values replace the replica", async () => {
  const slot = await replicated({ corruptRowsMax: 1 });
  const { storage } = slot.standby.program!;
  for (const key of ["k3", "k4"]) {
    spoil(slot.standby, key);
    storage.mending.record(0, { space: 0, key, version: storage.versionOf(0, key) });
  }
  await slot.inSync(1);
  await slot.inSync(2);
  await slot.finish();
  assertEquals(slot.snapshots.begun, 2);
});

Deno.test("mending: a lost value fails no other command of its pipeline, and can be overwritten or deleted", async () => {
  const { connect, run, stage } = await world({ ...UNCACHED, copies: 1 });
  await stage.pass(3000);
  const connection = connect();
  const send = (...commands: string[]) => run(Promise.all(commands.map((each) => connection.send(each))));
  const { cluster } = stage;
  const [a, b, c] = Array.from({ length: 99 }, (_, i) => `k${i}`).filter((key) => cluster.slotOf(key) === 0);
  await send(`set ${a} ${VALUE.repeat(20)}`, `set ${b} ${VALUE.repeat(20)}`, `set ${c} fine`);
  const owner = stage.ownerOf(a!) as Machine<DataNode>;
  for (const key of [a!, b!]) spoil(owner, key);
  const replies = await send(`get ${a}`, `get ${c}`, `append ${b} x`, `append ${c} r`);
  for (const i of [0, 2]) assertMatch(replies[i]!, /^ERR a value in slot 0 is corrupt/);
  assertEquals([replies[1], replies[3]], ["fine", "5"]);
  assertEquals(await send(`set ${a} new`, `del ${b}`, `get ${a}`), ["OK", "1", "new"]);
  assertEquals(owner.program!.storage.slot(0).corruptRows.size, 0);
});
