/** Orphaned replicas: the owner decides which may be deleted, and the node that has them deletes them. */

import type { ReplicateReply } from "../../../proto/gen/kv/v1/cluster.ts";
import { assert, assertEquals, assertThrows } from "@std/assert";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { NodeSlots } from "../../../core/node/slots.ts";
import { MasterCalls } from "../../../core/node/membership.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { known } from "../../../core/platform/assert.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Log } from "../../../core/platform/ports.ts";
import { whyKept } from "../../../core/replication/orphans.ts";
import { Uncommitted } from "../../../core/replication/pending.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import type { NodeRef, Ring, RingNode } from "../../../core/ring/ring.ts";
import { NOTHING } from "../../../core/replication/link.ts";
import { PUT } from "../../../core/storage/entries/data_record.ts";
import { RecentRecords } from "../../../core/storage/log/recent.ts";
import { bareRecord, RecordKind } from "../../../core/storage/log/record.ts";
import type { SlotPosition } from "../../../proto/gen/kv/v1/cluster.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { ringOf, World } from "../client/world.ts";
import { part } from "../storage/script.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { nextGroup, openOn, put, SETTINGS } from "../storage/world.ts";
import { NO_LEASES, unheard } from "./world.ts";

const SLOT = 1;
const ASKER: NodeRef = { id: "asker", incarnation: 3 };
const OTHER: NodeRef = { id: "other", incarnation: 1 };
const ISR_SEQ = 5;

/** The owner of a slot in epoch 4, with records of epochs 2, 2, 3 and 4 in its log. */
async function owning(lineage = 0) {
  const clock = new TestClock();
  const engine = await openOn(new SimDisk(clock, seeded(7)));
  const self = { id: engine.nodeId, incarnation: engine.incarnation };
  const recent = new RecentRecords(0);
  const uncommitted = new Uncommitted(1 << 20);
  const bounds = { clientsMax: 1, minInSync: 1, waitForCopiesMs: 0, uncommitted };
  const parts = {
    self,
    engine,
    clock,
    ...bounds,
    leases: NO_LEASES,
    recent,
    ...unheard(clock),
  };
  for (const epoch of [2, 2, 3]) {
    const { lastLsn } = engine.slot(SLOT);
    const record = {
      kind: 3,
      slot: SLOT,
      epoch,
      lsn: lastLsn + 1,
      key: "",
      hash: 0,
      value: new Uint8Array(0),
    };
    engine.append({
      ...record,
      clientId: "",
      sequence: 0,
      lowestUnfinished: 0,
      outcome: 0,
      requestHash: 0,
      expiresAtMs: 0,
    });
  }
  const owner = new SlotOwner(parts, SLOT, 4, lineage);
  const adopt = (isrSeq: number, followers: readonly NodeRef[], inSync: readonly NodeRef[] = []) =>
    owner.adopt({ owner: self, epoch: 4, isr: [self, ...inSync], isrSeq }, followers);
  adopt(ISR_SEQ, []);
  await nextGroup(engine);
  owner.advance();
  assert(owner.canServe);
  return { engine, owner, adopt, self };
}

/** A log of this many records, the last of which have these epochs. */
function position(committedLsn: number, runEpochs: number[], runLsns: number[]): SlotPosition {
  return { slot: SLOT, epoch: 4, committedLsn, damaged: false, runEpochs, runLsns };
}

const GOOD = position(2, [2, 4], [3, 4]);

Deno.test("orphans: an owner refuses for a slot that it does not serve as named, and for a current or proposed member", async () => {
  const { engine, owner, adopt } = await owning();
  const ask = (copy: SlotPosition | undefined, isrSeq = ISR_SEQ) =>
    whyKept(owner, ASKER, { position: copy, isrSeq, aside: false });
  assertEquals(ask(GOOD), undefined);
  assertEquals(ask(undefined), "the request lacks its position");
  assertEquals(ask({ ...GOOD, runEpochs: [], runLsns: [] }), "the request lacks its position");
  const unserved = "the slot is not served here in that epoch";
  assertEquals(whyKept(undefined, ASKER, { position: GOOD, isrSeq: ISR_SEQ, aside: false }), unserved);
  for (const epoch of [3, 5]) assertEquals(ask({ ...GOOD, epoch }), unserved);
  for (const isrSeq of [4, 6]) assertEquals(ask(GOOD, isrSeq), "the ring is another one here");
  const followed = "it is in sync, or is to be";
  adopt(ISR_SEQ, [{ ...ASKER, incarnation: 2 }]);
  assertEquals(ask(GOOD), followed, "whichever process of it");
  adopt(ISR_SEQ, [ASKER]);
  assertEquals(ask(GOOD), followed);
  owner.inSync.propose(owner.inSync.followers.find(({ ref }) => ref.id === ASKER.id)!);
  adopt(ISR_SEQ, []);
  assertEquals(ask(GOOD), unserved, "without a lease nothing is served");
  owner.inSync.leaseRenewed(owner.inSync.followers[0]!, 1e9, 1e9);
  assertEquals(ask(GOOD), followed, "proposed, and no ring has decided");
  adopt(ISR_SEQ + 1, []);
  assertEquals(ask(GOOD, ISR_SEQ + 1), undefined, "proposed in vain");
  owner.close("a test wants it");
  assertEquals(ask(GOOD, ISR_SEQ + 1), unserved);
  await engine.close();
});

Deno.test("orphans: an owner refuses while a node that should have a replica has none yet", async () => {
  const { engine, owner, adopt } = await owning();
  const ask = (copy: SlotPosition) =>
    whyKept(owner, ASKER, { position: copy, isrSeq: ISR_SEQ, aside: false });
  adopt(ISR_SEQ, [OTHER]);
  assertEquals(ask(GOOD), "others are to have it first");
  assertEquals(ask(position(0, [0], [0])), undefined, "nothing is lost with an empty one");
  owner.inSync.propose(owner.inSync.followers[0]!);
  owner.inSync.leaseRenewed(owner.inSync.followers[0]!, 1e9, 1e9);
  assertEquals(ask(GOOD), "others are to have it first", "the master may refuse it");
  adopt(ISR_SEQ, [OTHER], [OTHER]);
  assertEquals(ask(GOOD), undefined);
  await engine.close();
});

Deno.test("orphans: an owner refuses for a replica with records that it lacks, unless its epoch has replaced them", async () => {
  const { engine, owner } = await owning();
  const ask = (copy: SlotPosition) =>
    whyKept(owner, ASKER, { position: copy, isrSeq: ISR_SEQ, aside: false });
  const unknown = "its last records are not known to be in the slot's history";
  assertEquals(ask(position(3, [3], [3])), undefined, "committed");
  assertEquals(ask(position(0, [0], [0])), undefined, "empty");
  assertEquals(ask(position(2, [2, 3], [2, 4])), undefined, "a record that our epoch has replaced");
  assertEquals(ask(position(1, [2, 3], [2, 3])), undefined, "not in memory any more");
  assertEquals(ask(position(2, [2, 4], [3, 5])), unknown, "more than we have");
  assertEquals(ask(position(9, [2], [9])), "it may have writes that the owner lacks");
  assertEquals(ask({ ...GOOD, damaged: true }), "it is corrupt, so its content is unknown");
  put(engine, SLOT, "a", "not committed yet");
  assertEquals(ask(position(2, [2, 4], [3, 5])), unknown);
  await engine.close();
});

Deno.test("orphans: an owner keeps a replica of an earlier lineage until it is quarantined", async () => {
  const { engine, owner } = await owning(3);
  const ask = (runEpochs: number[], aside = false) =>
    whyKept(owner, ASKER, { position: position(2, runEpochs, [3, 4]), isrSeq: ISR_SEQ, aside });
  assertEquals([ask([2, 4]), ask([3, 4])], ["it is of an earlier lineage", undefined]);
  assertEquals(ask([2, 4], true), undefined);
  await engine.close();
});

const nodeAt = (id: string, label: number): RingNode => ({
  ref: { id, incarnation: 1 },
  address: `${id}:1`,
  label,
  leaving: false,
});
const A = nodeAt("a", 0);
const B = nodeAt("b", 6);

/** Two nodes; a has a replica of every slot, and by the ring of version 1 b owns them all. */
async function two() {
  const world = new World();
  const start = async ({ ref, address }: RingNode) => {
    const process = new SimProcess(world.scheduler, ref.id);
    const clock = new SimClock(process, new SeededRandom("clock"));
    const random = new SeededRandom(process.name);
    const disk = new SimDisk(clock, random);
    const engine = await world.run(openOn(disk));
    const rings = new RingKeeper();
    const log: Log = (_level, message, fields) => void world.logged.push(`${message} ${fields?.slots}`);
    const ports = { clock, random, disk, transport: world.transport(process), log };
    const master = new MasterCalls(ports, rings, ref, () => true);
    const copies = new NodeSlots(
      engine,
      ref,
      master,
      { ...defaultConfig(), msn: SETTINGS.msn },
      ports,
      () => {},
    );
    rings.onRing((ring) => copies.ownership.adopt(ring));
    await ports.transport.listen(address, (services) => copies.bind(services));
    return { engine, rings, copies };
  };
  const a = await start(A);
  const b = await start(B);
  for (const { engine } of [a, b]) {
    for (let slot = 0; slot < SETTINGS.msn; slot++) put(engine, slot, "key", "value");
    await new Promise<void>((resolve) => engine.whenSynced(resolve));
    for (let slot = 0; slot < SETTINGS.msn; slot++) engine.commit(slot, 1);
  }
  const held = () =>
    Array.from({ length: SETTINGS.msn }, (_, slot) => a.engine.slot(slot).lastLsn).filter(Boolean);
  return { world, a, b, held };
}

/** b owns every slot, and a is assigned none. */
function ring(version: number, fields: Partial<Ring> = {}): Ring {
  return { ...ringOf(version, [{ ...A, leaving: true }, B], () => B), ...fields };
}

Deno.test("orphans: a replica is deleted when two scans have found it unused, and its owner agrees", async () => {
  const { world, a, b, held } = await two();
  for (const { rings } of [a, b]) rings.offer(ring(1));
  await world.runMs(5000);
  assertEquals(held().length, SETTINGS.msn);
  await world.runMs(5000);
  assertEquals(held().length, 0);
  assertEquals(b.engine.slot(0).keys, 1);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: replicas of an earlier lineage are deleted, and those with keys are quarantined first", async () => {
  const { world, a, b, held } = await two();
  await world.run(a.engine.drop(SLOT));
  a.engine.append(bareRecord(RecordKind.EpochStart, SLOT, 1, 1));
  await world.runMs(100);
  a.engine.commit(SLOT, 1);
  const slots = ring(2).slots.map((entry) => ({ ...entry, epoch: 2, lineage: 2 }));
  for (const { rings } of [a, b]) rings.offer(ring(2, { slots }));
  await world.runMs(20_000);
  assertEquals([held(), a.engine.rescue.aside()], [[], [...slots.keys()].filter((slot) => slot !== SLOT)]);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: a replica that only its owner knows to be ahead is quarantined, and then deleted", async () => {
  const { world, a, b, held } = await two();
  put(a.engine, SLOT, "key", "lost at the owner");
  for (const { rings } of [a, b]) rings.offer(ring(2));
  await world.runMs(20_000);
  assertEquals([held(), a.engine.rescue.aside()], [[], [SLOT]]);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: nothing is deleted while the node is unlisted or wanted, or the owner has another ring", async () => {
  const { world, a, b, held } = await two();
  const unlisted = ring(1, { nodes: [B] });
  for (const { rings } of [a, b]) rings.offer(unlisted);
  await world.runMs(10_000);
  assertEquals(held().length, SETTINGS.msn);
  const standby = ring(2, { nodes: [B], standbys: [{ ref: A.ref, address: A.address, leaving: false }] });
  a.rings.offer(standby);
  await world.runMs(10_000);
  assertEquals(held().length, SETTINGS.msn, "it follows");
  b.rings.offer(ring(3));
  a.rings.offer(ring(4));
  await world.runMs(10_000);
  assertEquals(held().length, SETTINGS.msn, "the owner has an older epoch and isrSeq");
  b.rings.offer(ring(4));
  await world.runMs(10_000);
  assertEquals(held().length, 0);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: a replica stays if its owner, or a later one, asks for it meanwhile", async () => {
  const { world, a, b } = await two();
  const { engine, rings, copies: { ownership, replica } } = a;
  rings.offer(ring(1));
  const isThere = () => engine.slot(SLOT).lastLsn > 0;
  assert(!replica.deleteOffered(SLOT, 1), "it was not offered");
  replica.offer(SLOT, 1);
  const stream = replica.open({ send: () => true, end: () => {}, cancel: () => {} });
  stream.message({ ...NOTHING, from: B.ref, to: A.ref, queries: [{ slot: SLOT, epoch: 1 }] });
  assert(!replica.deleteOffered(SLOT, 1), "it was asked for since");
  replica.offer(SLOT, 1);
  ownership.heard(SLOT, 2);
  assert(!replica.deleteOffered(SLOT, 1), "there is a later owner");
  assert(isThere());
  replica.offer(SLOT, 2);
  await world.run(known(replica.deleteOffered(SLOT, 2), "the deletion"));
  assert(!isThere());
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("replica: a query that the network delayed until its stream was replaced changes nothing", async () => {
  const { world, a, b } = await two();
  a.rings.offer(ring(1));
  const refused: string[] = [];
  const open = (openedMs: number) => {
    const send = ({ refusals }: ReplicateReply) => {
      refused.push(...refusals.map(({ reason }) => reason));
      return true;
    };
    const stream = a.copies.replica.open({ send, end: () => {}, cancel: () => {} });
    const ask = () =>
      stream.message({ ...NOTHING, from: B.ref, to: A.ref, openedMs, queries: [{ slot: SLOT, epoch: 5 }] });
    return { stream, ask };
  };
  const former = open(1);
  const latest = open(2);
  latest.ask();
  former.ask();
  const { lastEpoch: prevEpoch, lastLsn: prevLsn } = a.engine.slot(SLOT);
  latest.stream.message({ ...NOTHING, begins: [{ slot: SLOT, epoch: 5, prevEpoch, prevLsn }] });
  await world.runMs(100);
  assertEquals(refused, []);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: an owner names the replicas that may be deleted; a request for another incarnation is refused", async () => {
  const { world, a, b } = await two();
  for (const { rings } of [a, b]) rings.offer(ring(1));
  await world.runMs(1000);
  const copy = (slot: number, damaged = false) => ({
    position: { ...position(1, [1], [1]), slot, epoch: 1, damaged },
    isrSeq: 1,
    aside: false,
  });
  const request = { from: A.ref, to: B.ref, copies: [copy(1), copy(2, true), copy(3)] };
  assertEquals(b.copies.orphans.answer(request), { slots: [1, 3], ahead: [], histories: [] });
  const to = { ...B.ref, incarnation: 9 };
  assertThrows(() => b.copies.orphans.answer({ ...request, to }), KvError, "meant for");
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("orphans: a node that has left deletes its replicas at once, and does not wait for a silent owner", async () => {
  const { world, a, b, held } = await two();
  const left = ring(1, { nodes: [B] });
  a.rings.offer(left);
  const settled = a.copies.orphans.settle(3000);
  await world.runMs(1000);
  assertEquals(held().length, SETTINGS.msn);
  b.rings.offer(left);
  await world.run(settled);
  assertEquals(held().length, 0);
  const again = await two();
  again.a.rings.offer(left);
  const startMs = again.world.scheduler.nowMs;
  await again.world.run(again.a.copies.orphans.settle(3000));
  assert(again.world.scheduler.nowMs - startMs < 3500);
  assertEquals(again.held().length, SETTINGS.msn);
  for (const { copies } of [a, b, again.a, again.b]) copies.stop();
});

Deno.test("orphans: a node that has left keeps the replicas that others still need, and logs that", async () => {
  const { world, a, b, held } = await two();
  const { ref } = nodeAt("s", 0);
  const left = ring(1, { nodes: [B], standbys: [{ ref, address: "s:1", leaving: false }] });
  for (const { rings } of [a, b]) rings.offer(left);
  await world.run(a.copies.orphans.settle(3000));
  assertEquals(held().length, SETTINGS.msn);
  const said = `replicas stay in the directory, because their owners still need them or did not reply 0..${
    SETTINGS.msn - 1
  }`;
  assertEquals(world.logged.filter((line) => line === said).length, 1);
  for (const { copies } of [a, b]) copies.stop();
});

Deno.test("snapshots: a partial one is deleted with its session; on a full disk, so is an unusable replica", async () => {
  const { world, a, b } = await two();
  const disk = a.engine.options.disk as SimDisk;
  const incoming = () => disk.paths().filter((path) => path.includes("/incoming/")).length;
  a.rings.offer(ring(1));
  const stream = a.copies.replica.open({ send: () => true, end: () => {}, cancel: () => {} });
  const query = (epoch: number) => ({ ...NOTHING, from: B.ref, to: A.ref, queries: [{ slot: SLOT, epoch }] });
  const begin = { id: 0, since: 0, ringVersion: 1, alone: [] };
  const records = part(SLOT, PUT, "other", 5, new Uint8Array(100));
  const first = (epoch: number) => ({
    ...NOTHING,
    number: epoch,
    part: { slot: SLOT, epoch, begin, records, end: undefined },
  });
  stream.message(query(1));
  stream.message(first(1));
  assertEquals(incoming(), 1);
  const later = ring(2).slots.map((entry) => ({ ...entry, epoch: 2 }));
  a.rings.offer(ring(2, { slots: later }));
  assertEquals([incoming(), a.engine.slot(SLOT).lastLsn], [0, 1]);
  stream.message(query(2));
  disk.faults.capacityBytes = disk.usedBytes();
  stream.message(first(2));
  await world.runMs(100);
  disk.faults.capacityBytes = Infinity;
  await world.runMs(5000);
  assertEquals([incoming(), a.engine.slot(SLOT).lastLsn, a.engine.failure], [0, 0, undefined]);
  for (const { copies } of [a, b]) copies.stop();
});
