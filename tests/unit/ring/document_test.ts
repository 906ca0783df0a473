import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStrictEquals,
  assertThrows,
} from "@std/assert";
import { RingKeeper, SavedRing } from "../../../core/cluster/rings.ts";
import { ringToAccept } from "../../../core/master/operator.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import {
  checkRing,
  contradiction,
  documentBytesAtWorst,
  ringFromJson,
  ringFromMessage,
  ringToJson,
  ringToMessage,
} from "../../../core/ring/document.ts";
import { LEVEL } from "../../../core/ring/features.ts";
import { tooLarge } from "../../../core/ring/room.ts";
import { nextLabel, ruleOwners } from "../../../core/ring/placement.ts";
import {
  checkSameSettings,
  createRing,
  isAheadOf,
  isBlank,
  type NodeRef,
  type Ring,
  type RingNode,
  type SlotEntry,
  UNCLEAN_ELECTIONS_MAX,
  type UncleanElection,
  withUncleanElection,
} from "../../../core/ring/ring.ts";
import { admin, routing } from "../../../core/rpc/messages.ts";
import { Ring as RingMessage } from "../../../proto/gen/kv/v1/ring.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import type { Master } from "../../../core/master/master.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Machine } from "../../sim/machine.ts";
import { MasterWorld, PATHS } from "../master/world.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const SETTINGS = { msn: 137, hash: "fnv1a32", levels: 2 } as const;

function uuid(i: number): string {
  return `00000000-0000-4000-8000-${String(i).padStart(12, "0")}`;
}

/** `count` nodes, labelled one by one, each slot owned by the rule. */
function ruleRing(count: number, msn = 137): Ring {
  const base = createRing({ ...SETTINGS, msn }, uuid(999), "127.0.0.1:9666", uuid(998));
  const labels: number[] = [];
  while (labels.length < count) labels.push(nextLabel(labels, msn)!);
  const nodes = labels.toSorted((a, b) => a - b).map((label, i): RingNode => (
    { ref: { id: uuid(i), incarnation: 1 }, address: `127.0.0.1:${40000 + i}`, label, leaving: false }
  ));
  const refs = new Map(nodes.map(({ label, ref }) => [label, ref]));
  const slots = Array.from(ruleOwners(labels, msn), (label): SlotEntry => {
    const owner = refs.get(label)!;
    return { owner, epoch: 1, isr: [owner], isrSeq: 1 };
  });
  return { ...base, version: 2, nodes, slots: count > 0 ? slots : base.slots, previousNonce: uuid(997) };
}

function randomEntry(random: SeededRandom, refs: readonly NodeRef[]): SlotEntry {
  if (random.below(5) === 0) return { owner: undefined, epoch: 0, isr: [], isrSeq: random.below(3) };
  const isr = random.sample(1 + random.below(refs.length), refs.length).map((i) => refs[i]!);
  const epoch = 1 + random.below(2 ** 45);
  return { owner: random.pick(isr), epoch, isr, isrSeq: random.below(2 ** 45) };
}

function randomRing(random: SeededRandom): Ring {
  const ring = ruleRing(1 + random.below(6));
  const refs = ring.nodes.map(({ ref }) => ({ ...ref, incarnation: 1 + random.below(9) }));
  const slots: SlotEntry[] = [];
  while (slots.length < 137) {
    const run = randomEntry(random, refs);
    for (let left = 1 + random.below(9); left > 0 && slots.length < 137; left--) {
      slots.push(structuredClone(run));
    }
  }
  return { ...ring, version: 1 + random.below(2 ** 45), slots };
}

Deno.test("document: a new ring has version 1, no nodes and no owners, and is one run", () => {
  const ring = createRing(SETTINGS, "cluster", "127.0.0.1:9666", "nonce");
  checkRing(ring);
  assertEquals([ring.version, ring.nodes.length, ring.slots.length], [1, 0, 137]);
  assertEquals(ringToMessage(ring).slots.map(({ first, last, owner }) => [first, last, owner]), [[
    0,
    136,
    undefined,
  ]]);
});

Deno.test("document: invalid settings are refused, naming the valid values", () => {
  const create = (settings: Partial<Ring["settings"]>) => () =>
    createRing({ ...SETTINGS, ...settings }, "cluster", "writer", "nonce");
  assertThrows(
    create({ msn: 100 }),
    KvError,
    "msn 100 is neither 1 nor a prime from 13 to 1021: the nearest are 97 and 101",
  );
  assertThrows(create({ msn: 11 }), KvError, "nearest are 1 and 13");
  assertThrows(create({ msn: 1031 }), KvError, "from 13 to 1021");
  assertThrows(create({ msn: NaN }), KvError, "msn NaN");
  assertThrows(create({ levels: 5 }), KvError, "levels 5 is not an integer from 1 to 4");
  assertThrows(create({ hash: "md5" as "fnv1a32" }), KvError, 'hash "md5"');
});

Deno.test("document: settings that differ from the cluster's are refused with both values and the remedy", () => {
  checkSameSettings(SETTINGS, { ...SETTINGS });
  assertThrows(
    () => checkSameSettings({ ...SETTINGS, msn: 13 }, SETTINGS),
    KvError,
    "msn is 13 in the configuration, but the cluster was created with 137",
  );
  assertThrows(() => checkSameSettings(SETTINGS, { ...SETTINGS, levels: 3 }), KvError, "set levels to 3");
});

Deno.test("document: random rings round-trip through JSON, the message, and its bytes", () => {
  const random = new SeededRandom(7);
  for (let run = 0; run < 500; run++) {
    const ring = randomRing(random);
    assertEquals(ringFromJson(ringToJson(ring)), ring);
    assertEquals(ringFromMessage(ringToMessage(ring)), ring);
    assertEquals(ringFromMessage(RingMessage.decode(RingMessage.encode(ringToMessage(ring)).finish())), ring);
  }
});

Deno.test("document: a zone is written only where it is not the host", () => {
  const ring = grownRing(137, 2, 1);
  assert(!ringToJson(ring).includes("zone"));
  const zoned = {
    ...ring,
    nodes: ring.nodes.map((node) => ({ ...node, zone: "r1" })),
    standbys: ring.standbys.map((standby) => ({ ...standby, zone: "r2" })),
  };
  assertEquals(ringFromJson(ringToJson(zoned)), zoned);
});

Deno.test("document: runs are maximal, have no gaps, and share one entry when parsed", () => {
  const ring = ruleRing(3);
  const runs = ringToMessage(ring).slots;
  assertEquals(runs.map(({ first, last }) => [first, last]), [[0, 34], [35, 85], [86, 119], [120, 136]]);
  const slots = ringFromJson(ringToJson(ring)).slots;
  assertStrictEquals(slots[0], slots[34]);
});

Deno.test("document: adjacent slots that differ in one field are two runs", () => {
  const ring = ruleRing(3);
  const [a, b] = ring.nodes.map(({ ref }) => ref) as [NodeRef, NodeRef];
  const entry: SlotEntry = { owner: a, epoch: 5, isr: [a, b], isrSeq: 7 };
  const others: SlotEntry[] = [
    { ...entry, epoch: 6 },
    { ...entry, isrSeq: 8 },
    { ...entry, owner: b },
    { ...entry, isr: [a] },
    { ...entry, isr: [a, { ...b, incarnation: 2 }] },
  ];
  for (const other of others) {
    const changed = { ...ring, slots: ring.slots.map((_, slot) => slot === 50 ? other : entry) };
    assertEquals(ringToMessage(changed).slots.map(({ first, last }) => [first, last]), [
      [0, 49],
      [50, 50],
      [51, 136],
    ]);
    assertEquals(ringFromJson(ringToJson(changed)), changed);
  }
});

Deno.test("document: serializing and parsing do not modify their argument", () => {
  const ring = ruleRing(4);
  const before = structuredClone(ring);
  ringFromJson(ringToJson(ring));
  assertEquals(ring, before);
});

/** A ring with `count` data nodes, and standbys. */
function grownRing(msn: number, count: number, standbys: number, copies = standbys + 1): Ring {
  const added = Array.from({ length: standbys }, (_, i) => (
    { ref: { id: uuid(5000 + i), incarnation: 1 }, address: `127.0.0.1:${30000 + i}`, leaving: false }
  ));
  return { ...ruleRing(count, msn), standbys: added, copies };
}

Deno.test("document: no ring of 137 slots reaches 300 KB, with any number of data nodes and 17 replicas", () => {
  for (const count of [1, 2, 3, 20, 100, 137]) {
    const ring = grownRing(137, count, 16);
    assert(documentBytesAtWorst(ring) < 300_000, `${count} nodes: ${documentBytesAtWorst(ring)} bytes`);
    assertEquals(tooLarge(ring), undefined);
  }
});

Deno.test("document: 1021 slots fit 1021 data nodes with 3 replicas, and more is refused", () => {
  assertEquals(tooLarge(grownRing(1021, 1021, 2)), undefined);
  assertEquals(tooLarge(grownRing(1021, 1021, 60, 3)), undefined);
  assertMatch(tooLarge(grownRing(1021, 1021, 60, 7))!, /could grow to 1\d{6} bytes, .* at most 1000000/);
});

Deno.test("document: the worst-case size exceeds that of random rings", () => {
  const random = new SeededRandom(8);
  for (let run = 0; run < 100; run++) {
    const ring = randomRing(random);
    const worst = documentBytesAtWorst({ ...ring, standbys: grownRing(137, 1, 6).standbys });
    assert(ringToJson(ring).length < worst, `${ringToJson(ring).length} and ${worst} bytes`);
  }
});

/** A ring document as parsed JSON, for a test to corrupt. */
interface Draft {
  [name: string]: unknown;
  settings: Record<string, unknown>;
  nodes: { ref: Record<string, unknown>; [name: string]: unknown }[];
  slots: { owner: Record<string, unknown>; isr: Record<string, unknown>[]; [name: string]: unknown }[];
}

const SPOILS: [string, (draft: Draft) => unknown, string][] = [
  [
    "a lone start in a later epoch",
    (d) => d.slots[0]!.alone = [{ epoch: 1e9, lastEpoch: 1 }],
    "alone has epochs",
  ],
  ["no version", (d) => delete d.version, "version 0"],
  ["a version in a string", (d) => d.version = "2", "ring: version"],
  ["a broken version", (d) => d.version = 2.5, "ring: version"],
  ["a version above 2^53", (d) => d.version = 2 ** 53, "version 9007199254740992"],
  [
    "a higher level",
    (d) => d.level = LEVEL + 1,
    `the cluster has level ${LEVEL + 1}, and this version of kv knows ${LEVEL}: start a newer one`,
  ],
  ["no cluster", (d) => delete d.clusterId, "clusterId is empty"],
  ["no nonce", (d) => d.nonce = "", "nonce is empty"],
  ["no writer", (d) => d.writer = null, "ring: writer"],
  ["no settings", (d) => delete (d as Partial<Draft>).settings, "settings are missing"],
  ["msn not prime", (d) => d.settings.msn = 135, "msn 135"],
  ["another msn than slots", (d) => d.settings.msn = 139, "137 slots, but msn is 139"],
  ["a smaller msn than slots", (d) => d.settings.msn = 131, "slots 120..136"],
  ["unknown hash", (d) => d.settings.hash = "crc32", "crc32"],
  ["levels 0", (d) => d.settings.levels = 0, "levels 0"],
  ["an unknown field", (d) => d.colour = "red", "ring: colour is not known"],
  ["an unknown field deep inside", (d) => d.slots[1]!.colour = 1, "ring: slots[1].colour is not known"],
  ["nodes no list", (d) => d.nodes = {} as Draft["nodes"], "ring: nodes"],
  ["a node without id", (d) => delete (d.nodes[0] as Partial<Draft["nodes"][0]>).ref, "nodes[0] has no id"],
  ["a node that never started", (d) => d.nodes[1]!.ref.incarnation = 0, "nodes[1].incarnation 0"],
  ["a node without address", (d) => d.nodes[1]!.address = "", "nodes[1].address"],
  ["a label below zero", (d) => d.nodes[0]!.label = -1, "nodes[0].label -1"],
  ["a label off the ring", (d) => d.nodes[2]!.label = 137, "nodes[2].label 137"],
  ["an assignment with a gap", (d) => d.assigned = [{ first: 1, last: 136, label: 0 }], "slots 1..136"],
  ["an assignment cut off", (d) => d.assigned = [{ last: 7 }], "it assigns 8 slots, but msn is 137"],
  ["an assignment off the ring", (d) => d.assigned = [{ last: 136, label: 137 }], "assigned[0] 137"],
  ["two nodes on one label", (d) => d.nodes[2]!.label = 68, "nodes[2].label 68 is not above"],
  ["nodes out of order", (d) => d.nodes.reverse(), "is not above"],
  ["one node on two labels", (d) => d.nodes[2]!.ref.id = d.nodes[0]!.ref.id, "two labels"],
  [
    "a null among the nodes",
    (d) => d.nodes.push(null as unknown as Draft["nodes"][0]),
    "not a ring document",
  ],
  ["no slots", (d) => d.slots = [], "0 slots"],
  ["a gap between runs", (d) => d.slots[1]!.first = 36, "slots 36..85"],
  ["overlapping runs", (d) => d.slots[1]!.first = 34, "slots 34..85"],
  ["a run backwards", (d) => d.slots[0]!.last = -1, "slots 0..-1"],
  ["a run past the end", (d) => d.slots[3]!.last = 137, "slots 120..137"],
  ["a run missing at the end", (d) => d.slots.pop(), "120 slots"],
  ["an owner outside its isr", (d) => d.slots[1]!.isr = [], "slots[35].isr does not contain the owner"],
  [
    "an owner in isr of another start",
    (d) => d.slots[1]!.isr[0]!.incarnation = 2,
    "does not contain the owner",
  ],
  ["a node twice in isr", (d) => d.slots[1]!.isr.push({ id: uuid(1), incarnation: 2 }), "twice"],
  ["a member without id", (d) => d.slots[1]!.isr.push({ incarnation: 2 }), "slots[35].isr[1].id"],
  ["an owner without epoch", (d) => d.slots[2]!.epoch = 0, "slots[86].epoch 0"],
  ["an epoch below zero", (d) => d.slots[2]!.epoch = -3, "slots[86].epoch -3"],
  ["an isrSeq below zero", (d) => d.slots[2]!.isrSeq = -1, "slots[86].isrSeq -1"],
  ["a copy without owner", (d) => delete (d.slots[0] as Partial<Draft["slots"][0]>).owner, "no owner"],
  [
    "an owner that is text",
    (d) => d.slots[0]!.owner = "me" as unknown as Draft["slots"][0]["owner"],
    "slots[0].owner",
  ],
];

for (const [what, spoil, message] of SPOILS) {
  Deno.test(`document: refused with ${what}`, () => {
    const draft = JSON.parse(ringToJson(ruleRing(3))) as Draft;
    spoil(draft);
    assertThrows(() => ringFromJson(JSON.stringify(draft)), KvError, message);
  });
}

Deno.test("document: text that is not a ring is refused", () => {
  for (const text of ["", "{", "null", "[]", "7", '"ring"', "{}"]) {
    assertThrows(() => ringFromJson(text), KvError, "ring");
  }
});

const HISTORY_SETTINGS = { msn: 13, hash: "fnv1a32", levels: 1 } as const;

function ringOf(version: number, nonce: string, previousNonce: string): Ring {
  return { ...createRing(HISTORY_SETTINGS, "cluster", "m", nonce), version, previousNonce };
}

Deno.test("unclean elections: merged entries never let a replica that is ahead pass as complete", () => {
  const random = new SeededRandom(7);
  for (let run = 0; run < 2000; run++) {
    const all: UncleanElection[] = [];
    let kept: readonly UncleanElection[] = [];
    for (let epoch = 1 + random.below(3); all.length < 6; epoch += 1 + random.below(3)) {
      all.push({ epoch, lastEpoch: random.below(epoch), lastLsn: random.below(20) });
      kept = withUncleanElection(withUncleanElection(kept, all.at(-1)!), all.at(-1)!);
      assert(kept.length <= UNCLEAN_ELECTIONS_MAX && kept.every((start) => start.lastEpoch < start.epoch));
      const lastEpoch = random.below(epoch + 2);
      const lastLsn = random.below(25);
      if (isAheadOf(all, lastEpoch, lastLsn)) assert(isAheadOf(kept, lastEpoch, lastLsn));
      if (all.length <= UNCLEAN_ELECTIONS_MAX) assertEquals(kept, all);
    }
  }
});

Deno.test("history: a newer ring, another ring of the same version, and a predecessor with another nonce are contradictions", () => {
  const ring = ringOf(9, "n9", "n8");
  const { clusterId } = ring;
  const known = (version: number, nonce: string) => contradiction(ring, { clusterId, version, nonce });
  assertEquals([known(9, "n9"), known(8, "n8"), known(7, "x")], [undefined, undefined, undefined]);
  assertMatch(known(10, "x")!, /^ring 10, while the coordinator has ring 9$/);
  assertMatch(known(9, "x")!, /a ring 9 that is not in/);
  assertMatch(known(8, "x")!, /a ring 8 that is not in/);
  assertEquals(contradiction(ringOf(9, "n9", ""), { clusterId, version: 8, nonce: "x" }), undefined);
  assertMatch(
    contradiction(ring, { clusterId: "y", version: 2, nonce: "n" })!,
    /^ring 2 of cluster y, while/,
  );
});

Deno.test("history: a node rejects the successor of a ring other than its own", () => {
  const rings = new RingKeeper();
  rings.offer(ringOf(4, "n4", "n3"));
  rings.offer(ringOf(5, "n5", "other"));
  assertEquals(rings.version, 4);
  rings.offer(ringOf(5, "n5", "n4"));
  rings.offer(ringOf(6, "n6", ""));
  assertEquals(rings.version, 6);
});

Deno.test("history: a node's saved ring is the latest one of its own cluster, or none", async () => {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(3));
  disk.makeDirectory("node");
  const log = () => {};
  const saved = new SavedRing(clock, disk, "node", log);
  assertEquals(saved.load("cluster"), undefined);
  for (const version of [2, 3, 4]) saved.save(ringOf(version, `n${version}`, ""));
  await saved.idle();
  const crashed = disk.crash();
  assertEquals(new SavedRing(clock, crashed, "node", log).load("cluster"), ringOf(4, "n4", ""));
  assertEquals(new SavedRing(clock, crashed, "node", log).load("another"), undefined);
  crashed.flip("node/ring.json", 0, 1);
  assertEquals(new SavedRing(clock, crashed, "node", log).load("cluster"), undefined);
});

/** Rolls the coordinator's node back, as a restore from an old backup would. */
async function restore(coordinator: SimCoordinator, path: string, data: string): Promise<void> {
  const session = await coordinator.open();
  for (let done = false; !done;) {
    const { stat } = (await session.get(path))!;
    // The master may have written in between.
    done = await session.set(path, data, stat.version).then(() => true, () => false);
  }
  await session.close();
}

/** A master and a data node, and the ring as it was before a standby came and went. */
async function aged(seed: number): Promise<[MasterWorld, old: string]> {
  const world = new MasterWorld(seed);
  world.addMaster();
  world.addNode("a", "data");
  await world.until("a is listed", () => world.ring?.nodes.length === 1);
  const old = world.ensemble.truth.read(PATHS.ring)!.data;
  world.addNode("s", "standby");
  await world.until("s is listed", () => world.ring?.standbys.length === 1);
  await world.until("all know it", () => [...world.nodes.keys()].every((id) => knows(world, id)));
  return [world, old];
}

const knows = (world: MasterWorld, id: string) => world.program(id).rings.version === world.ring?.version;

const haltedOf = async (world: MasterWorld, number: number) => {
  const { transport } = world.program("a").world;
  return (await transport.call(`10.0.1.${number}:9666`, routing.status, {}, 1000)).halted;
};

for (const how of ["its master goes on", "another master takes over"] as const) {
  Deno.test(`history: the coordinator is rolled back, ${how}: nothing is written until that is repaired`, async () => {
    const [world, old] = await aged(how.length);
    const latest = world.ring!;
    const { coordinator, world: { transport } } = world.program("a");
    if (how === "another master takes over") world.masters[0]!.kill("process");
    await world.wait(restore(coordinator, PATHS.ring, old));
    const number = how === "another master takes over" ? 2 : 1;
    if (number === 2) world.addMaster();
    world.nodes.get("s")!.kill("process");
    await world.runMs(8000);
    assertEquals(world.ring, ringFromJson(old));
    assertMatch(
      await world.wait(haltedOf(world, number)),
      /has ring \d+, while the coordinator has ring \d+/,
    );

    const call = (from?: string) => {
      const request = { from: from === undefined ? undefined : { id: from, incarnation: 1 } };
      return transport.call(`10.0.1.${number}:9666`, admin.acceptRing, request, 3000);
    };
    await assertRejects(() => world.wait(call("s")), KvError, "none of these nodes");
    const { version } = await world.wait(call());
    assert(version > latest.version, `${version}`);
    const members = ({ slots }: Ring) => slots.map(({ owner, isr }) => ({ owner, isr }));
    assertEquals([members(world.ring!), world.ring?.standbys.length], [members(latest), 1]);
    await world.until("decisions go on: the dead standby goes", () => world.ring?.standbys.length === 0);
    assertEquals(await world.wait(haltedOf(world, number)), "");
    await assertRejects(() => world.wait(call()), KvError, "there is nothing to accept");
  });
}

/** Restarts the masters and the named nodes, as after a power loss, with other content in the coordinator. */
async function afterPowerCut(
  stage: Stage,
  change: (coordinator: SimCoordinator) => Promise<void>,
): Promise<void> {
  const { cluster } = stage;
  for (const machine of [...cluster.masters, ...cluster.nodes]) machine.kill("power");
  const operator = new SimProcess(cluster.scheduler, "operator");
  let changed = false;
  change(new SimCoordinator(cluster.ensemble, operator, () => {})).then(() => changed = true);
  await stage.until("the coordinator has something else", () => changed);
}

/** A cluster with a master, a data node, a standby that is in sync, and a value. */
async function standing(name: string): Promise<Stage> {
  const stage = new Stage({ name, about: "", masters: 1, standbys: 1, script: () => Promise.resolve() });
  stage.start("client1", "master1", "data1", "standby1");
  await stage.until(
    "all are in sync",
    () => stage.cluster.rings.ring?.slots.every(({ isr }) => isr.length === 2) ?? false,
  );
  await stage.put("b", "1");
  await stage.pass(1000);
  return stage;
}

const remove = async (coordinator: SimCoordinator) => {
  const session = await coordinator.open();
  await session.remove("/kv/ring");
  await session.close();
};

const accept = async (stage: Stage, from?: NodeRef) => {
  let accepted: Ring | undefined;
  stage.cluster.clients[0]!.program!.client.admin.acceptRing(from).then((ring) => accepted = ring);
  await stage.until("the nodes' ring is accepted", () => accepted !== undefined);
  return accepted!;
};

Deno.test("history: the coordinator has lost everything: nothing is written, and the nodes' ring can replace it", async () => {
  const stage = await standing("emptied");
  const { rings } = stage.cluster;
  const { clusterId, version } = rings.ring!;
  await afterPowerCut(stage, remove);
  rings.ring = undefined;
  stage.start("data1", "standby1", "master1");
  await stage.pass(10_000);
  assert(rings.ring !== undefined && isBlank(rings.ring), "nobody is taken in");
  const accepted = await accept(stage);
  assertEquals([accepted.clusterId, accepted.version > version], [clusterId, true]);
  assertEquals(await stage.get("b"), { kind: "value", value: "1", version: 2 });
});

Deno.test("history: an operator keeps the coordinator's ring, which no node knows", async () => {
  const stage = await standing("kept");
  const latest = stage.cluster.rings.ring!;
  const nonce = "restored";
  await afterPowerCut(stage, async (coordinator) => {
    await restore(coordinator, "/kv/ring", ringToJson({ ...latest, copies: 2, nonce }));
  });
  stage.start("data1", "standby1", "master1");
  await stage.pass(10_000);
  assertEquals(stage.cluster.rings.ring?.nonce, nonce);
  const accepted = await accept(stage, { id: "", incarnation: 0 });
  assertEquals([accepted.copies, accepted.version > latest.version], [2, true]);
  assertEquals(await stage.get("b"), { kind: "value", value: "1", version: 2 });
});

Deno.test("history: of two rings with one version, the operator names one by the command in the refusal", async () => {
  const stored = (await standing("rivals")).cluster.rings.ring!;
  const met = ["a:1", "b:1"].map((address) => ({
    ref: { id: address, incarnation: 1 },
    address,
    ring: { ...stored, nonce: address, copies: address === "a:1" ? 2 : 3 },
  }));
  const call = (address: string) =>
    Promise.resolve(ringToMessage(met.find((node) => node.address === address)!.ring));
  const transport = { call } as unknown as Transport;
  const refused = ringToAccept(stored, met, undefined, transport);
  await assertRejects(() => refused, KvError, "as in kv admin accept-ring a:1");
  for (const { ref, ring } of met) {
    assertEquals((await ringToAccept(stored, met, ref, transport)).copies, ring.copies);
  }
});

Deno.test("history: the coordinator's ring is overwritten with garbage: service continues, and accept-ring repairs it", async () => {
  const stage = await standing("overwritten");
  const { cluster } = stage;
  const { version } = cluster.rings.ring!;
  const stranger = new SimProcess(cluster.scheduler, "stranger");
  let written = false;
  restore(new SimCoordinator(cluster.ensemble, stranger, () => {}), "/kv/ring", "{}").then(() =>
    written = true
  );
  await stage.until("the ring is gone", () => written);
  await stage.pass(5000);
  stage.machine("master1").kill("process");
  stage.start("master1");
  await stage.pass(5000);
  assertEquals((await stage.put("b", "2")).kind, "written");
  assertEquals(cluster.machines.filter(({ alive }) => !alive).map(({ name }) => name), []);
  const master = stage.machine("master1") as Machine<Master>;
  assertMatch(master.program!.halted!, /cannot be read \(ring: /);
  assert((await accept(stage)).version > version);
  assertEquals(await stage.get("b"), { kind: "value", value: "2", version: 3 });
});

Deno.test("history: a node of another cluster is refused, and halts nothing", async () => {
  const stage = await standing("stranger");
  const { cluster } = stage;
  const own = cluster.nodes.find(({ name }) => name === "standby1")!;
  own.kill("process");
  own.putDisk(cluster.foreignDisk(own.random.fork("foreign"), 99));
  own.start();
  await stage.until("it has given up", () => own.retired);
  assertEquals((await stage.put("b", "2")).kind, "written");
});

Deno.test("history: a rollback while all servers were stopped is detected from the nodes' disks", async () => {
  const stage = new Stage({
    name: "restored",
    about: "",
    masters: 1,
    standbys: 1,
    script: () => Promise.resolve(),
  });
  const { cluster } = stage;
  const ring = () => cluster.rings.ring;
  stage.start("client1", "master1");
  await stage.until("master1 leads", () => ring() !== undefined);
  stage.start("data1");
  await stage.until("data1 owns all", () => ring()!.slots.every(({ owner }) => owner !== undefined));
  const old = cluster.ensemble.truth.read("/kv/ring")!.data;
  stage.start("standby1");
  await stage.until("standby1 is in sync", () => ring()!.slots.every(({ isr }) => isr.length === 2));
  await stage.put("b", "1");
  await stage.pass(1000);
  const latest = ring()!;
  for (const name of ["master1", "data1", "standby1"]) stage.machine(name).kill("power");
  const operator = new SimProcess(cluster.scheduler, "operator");
  const coordinator = new SimCoordinator(cluster.ensemble, operator, () => {});
  let restored = false;
  restore(coordinator, "/kv/ring", old).then(() => restored = true);
  await stage.until("the old copy is back", () => restored);
  stage.start("data1", "standby1", "master1");
  await stage.pass(10_000);
  assert(
    ring()!.version < latest.version,
    "the old ring may be written once, by a master that gets no replies",
  );
  const { admin } = cluster.clients[0]!.program!.client;
  let accepted: Ring | undefined;
  admin.acceptRing(undefined).then((ring) => accepted = ring);
  await stage.until("the nodes' ring is accepted", () => accepted !== undefined);
  assertEquals(accepted!.slots.map(({ isr }) => isr.length), latest.slots.map(() => 2));
  assertEquals(await stage.get("b"), { kind: "value", value: "1", version: 2 });
});

Deno.test("history: a node that was absent when an old ring was accepted quarantines its writes", async () => {
  const stage = new Stage({
    ...{ name: "away", about: "", masters: 1, standbys: 1, config: { waitForCopiesMs: 1000 } },
    script: () => Promise.resolve(),
  });
  const { cluster } = stage;
  const ring = () => cluster.rings.ring;
  const serves = (name: string) => {
    const machine = stage.machine(name) as Machine<DataNode>;
    const slot = cluster.slotOf("b");
    return stage.until(
      `${name} serves`,
      () => machine.program?.replica(slot)?.owner?.canServe ?? false,
      60_000,
    );
  };
  stage.start("client1", "master1", "data1");
  await serves("data1");
  const old = cluster.ensemble.truth.read("/kv/ring")!.data;
  stage.start("standby1");
  await stage.until("both are in sync", () => ring()!.slots.every(({ isr }) => isr.length === 2));
  await stage.put("b", "1");
  await stage.pass(1000);
  stage.machine("data1").kill("process");
  await stage.put("b", "2");
  await serves("standby1");
  await afterPowerCut(stage, (coordinator) => restore(coordinator, "/kv/ring", old));
  stage.start("data1", "master1");
  await stage.pass(10_000);
  await accept(stage);
  await serves("data1");
  for (const value of ["3", "4", "5"]) await stage.put("b", value);
  stage.start("standby1");
  await stage.until("both are in sync again", () => stage.inSync(cluster.slotOf("b")).length === 2, 60_000);
  const disk = stage.machine("standby1").disk!.copy();
  const kept = disk.paths().filter((path) => path.includes("/aside/")).map((path) => disk.content(path));
  assert(kept.some((content) => new TextDecoder().decode(content).includes('"value":"2"')));
});

/** The coordinator and the data node are rolled back. Only the standby has the newest write, and must quarantine it. */
async function olderRingChosen(beforeStandby: (stage: Stage) => Promise<void>): Promise<Stage> {
  const stage = new Stage({
    name: "older ring",
    about: "",
    masters: 1,
    standbys: 1,
    script: () => Promise.resolve(),
  });
  const { cluster } = stage;
  const ring = () => cluster.rings.ring;
  const data1 = cluster.nodes.find(({ name }) => name === "data1")!;
  stage.start("client1", "master1", "data1");
  await stage.until("data1 owns all", () => ring()?.slots.every(({ owner }) => owner !== undefined) ?? false);
  await stage.put("b", "1");
  await stage.pass(2000);
  const old = cluster.ensemble.truth.read("/kv/ring")!.data;
  const directory = data1.disk!.copy();
  const { id } = data1.program!.self!;
  stage.start("standby1");
  await stage.until("standby1 is in sync", () => ring()!.slots.every(({ isr }) => isr.length === 2));
  await stage.pass(1000);
  data1.kill("power");
  assertEquals((await stage.put("b", "2")).kind, "written");
  await stage.pass(1000);
  const latest = ring()!;
  await afterPowerCut(stage, (coordinator) => restore(coordinator, "/kv/ring", old));
  data1.disk!.putBack(directory);
  stage.start("data1", "master1");
  await beforeStandby(stage);
  stage.start("standby1");
  await stage.pass(10_000);

  const accepted = await accept(stage, { id, incarnation: 0 });
  assert(accepted.version > latest.version);
  assert(accepted.slots.every(({ epoch }, slot) => epoch > latest.slots[slot]!.epoch));
  await stage.until("standby1 is in sync", () => ring()!.slots.every(({ isr }) => isr.length === 2));
  let aside: readonly number[] | undefined;
  cluster.clients[0]!.program!.client.status().then(({ servers }) => {
    aside = servers.flatMap(({ reply }) => reply?.aside ?? []);
  });
  await stage.until("all tell their state", () => aside !== undefined);
  assert(aside!.includes(cluster.slotOf("b")), `${aside}`);
  return stage;
}

Deno.test("history: an older ring is chosen, which lacks the node that has the newest writes", async () => {
  const stage = await olderRingChosen(() => Promise.resolve());
  assertEquals(await stage.get("b"), { kind: "value", value: "1", version: 2 });
});

Deno.test("history: the same holds if the data node has written as much meanwhile, in an epoch of the same number", async () => {
  await olderRingChosen(async (stage) => {
    stage.machine("client1").kill("process");
    stage.start("client1");
    await stage.pass(20_000);
    assertEquals((await stage.put("b", "3")).kind, "written");
  });
});
