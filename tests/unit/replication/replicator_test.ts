/** Which members an owner proposes to remove, and that it does not blame followers for its own pauses. */

import { assert, assertEquals, assertMatch, fail } from "@std/assert";
import { RingKeeper } from "../../../core/cluster/rings.ts";
import { NodeSlots } from "../../../core/node/slots.ts";
import { MasterCalls } from "../../../core/node/membership.ts";
import { COMMANDS } from "../../../core/keyspace/native/table.ts";
import { type Config, defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Log, World as Ports } from "../../../core/platform/ports.ts";
import { CatchingUp, OwnerWatch } from "../../../core/replication/replica.ts";
import { LEVEL, OLDEST_LEVEL } from "../../../core/ring/features.ts";
import type { NodeRef, Ring, RingMember } from "../../../core/ring/ring.ts";
import { routing } from "../../../core/rpc/messages.ts";
import { cluster as methods } from "../../../core/rpc/server_messages.ts";
import {
  type Proposal,
  ProposalKind,
  type ProposeReply,
  RefusalReason,
  type ReplicateBatch,
} from "../../../proto/gen/kv/v1/cluster.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { MSN, ringOf, World } from "../client/world.ts";
import { TestClock } from "../fixtures/clock.ts";
import { openOn } from "../storage/world.ts";
import { TROUBLE_TYPES } from "../../../core/platform/trouble_types.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

const OWNER = { ref: { id: "d1", incarnation: 1 }, address: "d1:1", label: 0, leaving: false };
const MASTER = "m1:1";
const STANDBY = { ref: { id: "s1", incarnation: 1 }, address: "s1:1", leaving: false };

type Changes = Partial<Config> & Pick<Ports, "isOneProcess">;

function ring(): Ring {
  const alone = ringOf(1, [OWNER], () => OWNER);
  const slots = alone.slots.map((slot) => ({ ...slot, isr: [OWNER.ref, STANDBY.ref] }));
  return { ...alone, slots, standbys: [STANDBY], writer: MASTER };
}

async function node(
  world: World,
  process: SimProcess,
  { ref, address }: RingMember,
  { isOneProcess, ...changed }: Changes,
) {
  const clock = new SimClock(process, new SeededRandom("clock"));
  const random = new SeededRandom(process.name);
  const disk = new SimDisk(clock, random);
  const engine = await world.run(openOn(disk));
  const rings = new RingKeeper();
  const log: Log = (level, message) => void world.logged.push(`${level} ${message}`);
  const ports = { clock, random, disk, transport: world.transport(process), log, isOneProcess };
  const master = new MasterCalls(ports, rings, ref, () => true);
  const config = { ...defaultConfig(), msn: MSN, ...changed };
  const copies = new NodeSlots(engine, ref, master, config, ports, () => {});
  rings.onRing((ring) => copies.ownership.adopt(ring));
  await ports.transport.listen(address, (services) => {
    copies.bind(services);
    services.unary(
      routing.ping,
      () => ({ role: "data", active: true, ringVersion: rings.version, node: ref }),
    );
  });
  return { rings, copies, disk };
}

const unwilling = (): ProposeReply => {
  throw new KvError("refused", "the ring stays as it is");
};

/** An owner of all slots, its standby, and what it has asked the master for. */
async function cluster(
  first: Ring,
  answer: (proposals: Proposal[], nowMs: number) => ProposeReply,
  config: Changes = {},
) {
  const world = new World();
  const asked: Proposal[] = [];
  const [owner, standby, master] = ["d1", "s1", "m1"].map((name) => new SimProcess(world.scheduler, name));
  await world.transport(master!).listen(MASTER, (services) => {
    services.unary(methods.propose, ({ proposals }) => {
      asked.push(...proposals);
      return answer(proposals, world.scheduler.nowMs);
    });
  });
  const nodes = [await node(world, owner!, OWNER, config), await node(world, standby!, STANDBY, config)];
  const offer = (ring: Ring) => nodes.forEach(({ rings }) => rings.offer(ring));
  offer(first);
  const { copies } = nodes[0]!;
  const { disk } = nodes[1]!;
  await world.runUntil(() => copies.ownership.owned.every((slot) => copies.view(slot).owner?.canServe));
  return { world, owner: owner!, standby: standby!, asked, copies, disk, offer };
}

/** Writes to the slot. */
function put(
  { ownership }: NodeSlots,
  slot: number,
  bytes: number,
  done: () => void,
  key = `key of ${slot}`,
): void {
  const value = new Uint8Array(bytes);
  const request = { command: COMMANDS.put, key, hash: slot, value, condition: undefined } as const;
  const ids = { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false, ttlMs: 0 };
  const failed = (error: KvError) => fail(error.message);
  ownership.owners.get(slot)!.write({ ...request, ...ids }, { done, failed });
}

/** The same with the standby in sync. */
async function owning(config?: Changes) {
  const all = await cluster(ring(), unwilling, config);
  await all.world.runMs(1000);
  assertEquals(all.asked, []);
  return all;
}

Deno.test("a replica that the master refuses is removed at once, and proposed again a second later", async () => {
  const { slots, ...rest } = ring();
  const ringOf = (isrSeq: number) => ({
    ...rest,
    version: isrSeq,
    slots: slots.map((slot) => ({ ...slot, isr: [OWNER.ref], isrSeq })),
  });
  const tries: { readonly kind: ProposalKind; readonly atMs: number }[] = [];
  const { world, offer, copies } = await cluster(ringOf(1), (proposals, atMs) => {
    const [{ kind } = fail("no proposal")] = proposals;
    if (tries.at(-1)?.kind !== kind) tries.push({ kind, atMs });
    const reason = RefusalReason.COPY_NOT_REGISTERED;
    const refused = kind === ProposalKind.ADD ? proposals.map(({ slot }) => ({ slot, reason })) : [];
    return { ring: undefined, refused };
  });
  assertEquals(copies.view(0).owner?.effectiveIsr.length, 2, "the first proposal may still be on its way");
  offer(ringOf(2));
  assertEquals(copies.view(0).owner?.effectiveIsr.length, 1);
  await world.runUntil(() => tries.length === 3);
  const { ADD, REMOVE } = ProposalKind;
  assertEquals(tries.map(({ kind }) => kind), [ADD, REMOVE, ADD]);
  const [removedAfterMs, addedAfterMs] = tries.slice(1).map(({ atMs }) => atMs - tries[0]!.atMs);
  assert(removedAfterMs! < 20 && addedAfterMs! >= 1000, `${removedAfterMs} ms, ${addedAfterMs} ms`);
});

Deno.test("without a master, writes are held only once for hand-overs, which follow when it is back", async () => {
  const first = ring();
  const holds = [] as number[];
  const handedOver = new Set<number>();
  let isMasterThere = false;
  const heir = { ...STANDBY, label: 6 };
  const { world, copies } = await cluster({ ...first, standbys: [], nodes: [OWNER, heir] }, (proposals) => {
    if (!isMasterThere) throw new KvError("unavailable", "it is not in charge");
    for (const { slot } of proposals) handedOver.add(slot);
    return { ring: undefined, refused: [] };
  });
  for (let ms = 0; ms < 5000; ms++) {
    await world.runMs(1);
    if (copies.ownership.owners.values().some(({ held }) => held)) holds.push(ms);
  }
  assert(holds.length > 0 && holds.at(-1)! - holds[0]! < 100, `writes were held off at ${holds}`);
  isMasterThere = true;
  await world.runUntil(() => handedOver.size > 0);
});

Deno.test("an owner that was paused itself proposes no removal", async () => {
  const { world, owner, asked } = await owning();
  for (const pausedMs of [450, 700, 1000, 2000, 5000]) {
    // A heartbeat is in flight. The event loop runs timers before it polls for replies.
    world.network.onMessage = ({ reply }) => reply || owner.pause();
    world.network.settings.latencyMsMin = 100;
    await world.runUntil(() => owner.paused);
    world.network.onMessage = undefined;
    await world.runMs(pausedMs);
    world.network.settings.latencyMsMin = 1;
    owner.resume();
    await world.runMs(1013);
    assertEquals(asked, [], `after ${pausedMs} ms`);
  }
});

Deno.test("an owner that is paused now and then still detects a silent member", async () => {
  const { world, owner, standby, asked } = await owning();
  standby.pause();
  for (let i = 0; i < 20; i++) {
    owner.pause();
    await world.runMs(250);
    owner.resume();
    await world.runMs(250);
  }
  assert(asked.length > 0);
  assertEquals(new Set(asked.map(({ kind }) => kind)), new Set([ProposalKind.REMOVE]));
});

Deno.test("a slot with more to send than the follower accepts does not starve the others", async () => {
  const { world, copies, asked } = await owning();
  world.network.settings.latencyMsMin = 50;
  let busy = true;
  const again = () => busy && put(copies, 0, 400_000, again);
  for (let i = 0; i < 20; i++) again();
  await world.runMs(500);
  let answered = 0;
  for (let slot = 1; slot < MSN; slot++) put(copies, slot, 10, () => answered++);
  await world.runMs(1000);
  busy = false;
  assertEquals(answered, MSN - 1);
  assertEquals(asked, []);
});

Deno.test("a replica that does not fit on the follower's disk is retried with backoff, and is a trouble meanwhile", async () => {
  const { standbys, ...first } = ringOf(1, [OWNER], () => OWNER);
  const { world, copies, disk, offer } = await cluster({ ...first, standbys, writer: MASTER }, unwilling);
  await world.run(new Promise<void>((done) => put(copies, 0, 4000, done)));
  const sentAtMs: number[] = [];
  world.network.onMessage = ({ message }) => {
    const { part } = message as Partial<ReplicateBatch>;
    if (part?.begin !== undefined && part.slot === 0) sentAtMs.push(world.scheduler.nowMs);
  };
  disk.faults.capacityBytes = disk.usedBytes() + 4000;
  offer({ ...first, version: 2, standbys: [STANDBY], writer: MASTER });
  await world.runMs(300_000);
  const { length } = sentAtMs;
  assert(length > 8 && length < 16, `it was sent ${length} times`);
  const told = world.logged.filter((line) => line.startsWith("warn"));
  assertEquals(told, [`warn ${TROUBLE_TYPES["refused-slot"].what}`]);
  const troubles = () =>
    troublesOf(copies.engine.options.clock).map(({ name, cause }) => `${name}: ${cause}`);
  assertMatch(troubles().join("\n"), /^refused-slot: \S+ says: .*disk.*$/);
  disk.faults.capacityBytes = Infinity;
  await world.runUntil(() => copies.view(0).owner!.effectiveIsr.length === 2);
  await world.runMs(2000);
  assertEquals(troubles(), []);
});

Deno.test("a slot is copied once, however much is written to others meanwhile", async () => {
  const { standbys, ...first } = ringOf(1, [OWNER], () => OWNER);
  const config = { transferBytesPerSecond: 1 << 20 };
  const { world, copies, offer } = await cluster({ ...first, standbys, writer: MASTER }, unwilling, config);
  const written = (slot: number, bytes: number, key?: string) =>
    world.run(new Promise<void>((done) => put(copies, slot, bytes, done, key)));
  for (let i = 0; i < 8; i++) await written(0, 1 << 18, `${i}`);
  let sent = 0;
  world.network.onMessage = ({ message }) => {
    const { part } = message as Partial<ReplicateBatch>;
    if (part?.begin !== undefined && part.slot === 0) sent++;
  };
  offer({ ...first, version: 2, standbys: [STANDBY], writer: MASTER });
  while (copies.view(0).owner!.effectiveIsr.length === 1) {
    await written(0, 10);
    await written(1, 1 << 20);
    await world.runMs(100);
  }
  assertEquals(sent, 1, "copies");
});

Deno.test("while a snapshot is in progress, records are batched unless a write waits for them", async () => {
  const { standbys, ...first } = ringOf(1, [OWNER], () => OWNER);
  const config = { transferBytesPerSecond: 1 << 20 };
  let answer = unwilling;
  const { world, copies, offer } = await cluster(
    { ...first, standbys, writer: MASTER },
    () => answer(),
    config,
  );
  const written = (slot: number, bytes: number, key?: string) =>
    world.run(new Promise<void>((done) => put(copies, slot, bytes, done, key)));
  // Slot 1 is read together with slot 2, and slot 3 after them.
  for (let i = 0; i < 160; i++) await written(i < 130 ? 2 : 3, 1 << 17, `${i}`);
  let batches = 0;
  world.network.onMessage = ({ message }) => {
    if ((message as Partial<ReplicateBatch>).records?.length) batches++;
  };
  const writeTwenty = async () => {
    batches = 0;
    for (let i = 0; i < 20; i++) {
      put(copies, 1, 10, () => {});
      await world.runMs(5);
    }
    return batches;
  };
  const { inSync } = copies.ownership.owners.get(1)!;
  offer({ ...first, version: 2, standbys: [STANDBY], writer: MASTER });
  await world.runUntil(() => inSync.followers[0]!.phase === "streaming");
  const gathered = await writeTwenty();
  assert(gathered > 0 && gathered < 10, `${gathered} batches`);
  answer = () => ({ ring: undefined, refused: [] });
  await world.runUntil(() => inSync.effective.length === 1);
  assertEquals(await writeTwenty(), 20);
  assertEquals(copies.view(3).owner!.effectiveIsr.length, 1, "slot 3 is still on its way");
});

/** Has all slots confirm reads, in two turns. Returns how many have been answered, and the heartbeats for them. */
async function confirmTwice({ world, copies }: Awaited<ReturnType<typeof owning>>) {
  const sent: (boolean | undefined)[] = [];
  world.network.onMessage = ({ message }) => {
    const { heartbeat } = message as Partial<ReplicateBatch>;
    if (heartbeat?.slots !== undefined) sent.push(heartbeat.isBrief);
  };
  let answered = 0;
  const ask = () => {
    for (const owner of copies.ownership.owners.values()) {
      owner.confirm({ failed: (error) => fail(error.message) }, () => answered++);
    }
  };
  ask();
  ask();
  await world.runMs(0.5);
  ask();
  const atOnce = answered;
  await world.runMs(10);
  return { atOnce, answered, areBrief: sent.map((isBrief) => isBrief === true) };
}

for (const [level, isBrief] of [[OLDEST_LEVEL, false], [LEVEL, true]] as const) {
  Deno.test(`reads of all slots share heartbeats, one after the other, at ring level ${level}`, async () => {
    const all = await cluster({ ...ring(), level }, unwilling);
    await all.world.runMs(1000);
    assertEquals(await confirmTwice(all), { atOnce: 0, answered: 3 * MSN, areBrief: [isBrief, isBrief] });
  });
}

Deno.test("reads need no heartbeat if all replicas are in one process", async () => {
  const all = await owning({ isOneProcess: true });
  assertEquals(await confirmTwice(all), { atOnce: 3 * MSN, answered: 3 * MSN, areBrief: [] });
});

const SELF: NodeRef = { id: "self", incarnation: 1 };
const WATCHED_OWNER = {
  ref: { id: "owner", incarnation: 1 },
  address: "o:1",
  label: 0,
  leaving: false,
};

/** The owner's slots, with this node in sync for the first `copies` of them. */
function ringWith(version: number, copies: number): Ring {
  const ring = ringOf(version, [WATCHED_OWNER], () => WATCHED_OWNER);
  const slots = ring.slots.map((entry, i) =>
    i < copies ? { ...entry, isr: [WATCHED_OWNER.ref, SELF] } : entry
  );
  return { ...ring, promiseMs: 600, slots };
}

/** A follower that is in sync with one slot of the owner. */
function follower() {
  const world = new World();
  const process = new SimProcess(world.scheduler, "p");
  const known = { ring: ringWith(1, 1) };
  const suspected: NodeRef[] = [];
  const clock = new SimClock(process, new SeededRandom(1));
  const watch = new OwnerWatch(clock, SELF, known, (owner) => suspected.push(owner));
  return { world, process, known, suspected, watch };
}

Deno.test("owner watch: a silent owner is suspected, but only by a follower that is in sync with one of its slots", async () => {
  const { world, known, suspected, watch } = follower();
  watch.heard(WATCHED_OWNER.ref);
  await world.runMs(400);
  assertEquals(suspected, []);
  await world.runMs(500);
  assert(suspected.length > 0);

  // The slots that the follower was in sync with were handed over, so the owner's silence is expected.
  known.ring = ringWith(2, 0);
  watch.broken(WATCHED_OWNER.ref);
  suspected.length = 0;
  await world.runMs(5000);
  assertEquals(suspected, []);
  watch.stop();
});

Deno.test("owner watch: a follower that was paused itself suspects no owner", async () => {
  const { world, process, suspected, watch } = follower();
  for (const pausedMs of [450, 700, 1000, 5000]) {
    watch.heard(WATCHED_OWNER.ref);
    await world.runMs(100);
    process.pause();
    await world.runMs(pausedMs);
    process.resume();
    // The event loop runs timers before it polls for messages.
    await world.runMs(100);
    assertEquals(suspected, [], `after ${pausedMs} ms`);
  }
  await world.runMs(900);
  assertEquals(suspected[0], WATCHED_OWNER.ref);
  watch.stop();
});

Deno.test("catching up: sums what all owners send, and logs progress periodically and at the end", () => {
  const clock = new TestClock();
  const lines: unknown[] = [];
  const catching = new CatchingUp(clock, (_, message, fields) => lines.push([message, fields]));
  const transfer = (slots: number, bytesSent: number, bytesLeft: number) => ({
    ...{ slots, bytesSent, bytesLeft, bytesPerSecond: 100 },
  });
  catching.heard("idle", undefined);
  catching.heard("a", transfer(10, 100, 900));
  clock.advance(500);
  catching.heard("b", transfer(5, 100, 400));
  clock.advance(1500);
  catching.heard("a", transfer(6, 500, 500));
  catching.lost("b");
  clock.advance(2000);
  catching.heard("a", transfer(1, 900, 100));
  catching.heard("b", undefined);
  catching.heard("a", undefined);
  catching.heard("a", undefined);
  assertEquals(lines, [
    ["catching up", { slotsLeft: 11, bytes: 600, bytesLeft: 900, secondsToGo: 4.5 }],
    ["catching up", { slotsLeft: 1, bytes: 1000, bytesLeft: 100, secondsToGo: 1 }],
    ["caught up; streaming the log now", { bytes: 1000, seconds: 4 }],
  ]);
});
