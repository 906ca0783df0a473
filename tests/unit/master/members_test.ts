/** The master's decisions about nodes that join, return and leave. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { candidates, join, listStandbys, relist, withLevel } from "../../../core/master/members.ts";
import { assertSuccessor } from "../../../core/master/ring_writer.ts";
import { keyOf, type SlotEntry, zoneOf } from "../../../core/ring/ring.ts";
import { followersOf, placementOf, withoutMember } from "../../../core/ring/placement.ts";
import { cluster, slotsOf, World } from "./world.ts";
import { bugOf } from "../platform/bugs.ts";

const ids = (refs: readonly { readonly id: string }[]): string[] => refs.map(({ id }) => id);

Deno.test("reconcile: the first data node takes label 0 and every slot", () => {
  const world = new World();
  world.start("a", "data");
  world.settle();
  assertEquals(world.ring.nodes.map(({ label }) => label), [0]);
  assert(
    world.ring.slots.every(({ owner, epoch, isr, isrSeq }) =>
      owner?.id === "a" && epoch === 1 && isr.length === 1 && isrSeq === 1
    ),
  );
});

Deno.test("reconcile: later data nodes get labels 68 and 102, and follow the slots that they will own", () => {
  const world = cluster(["a"]);
  world.copies = 1;
  world.start("b", "data");
  world.start("c", "data");
  world.settle();
  assertEquals(world.ring.nodes.map(({ ref, label }) => [ref.id, label]), [["a", 0], ["b", 68], ["c", 102]]);
  assertEquals(slotsOf(world, "a").length, 137);
  const placement = placementOf(world.ring);
  assertEquals(ids(followersOf(world.ring, 68, placement)), ["b"]);
  assertEquals(ids(followersOf(world.ring, 102, placement)), ["c"]);
  assertEquals(ids(followersOf(world.ring, 0, placement)), []);
});

Deno.test("reconcile: a node with a ring of another cluster is refused", () => {
  const ring = { clusterId: "another", version: 9, nonce: "n" };
  for (const role of ["data", "standby"] as const) {
    const world = cluster(["a"]);
    world.start("b", role).ring = ring;
    world.settle();
    assertEquals([world.ring.nodes.length, world.ring.standbys.length], [1, 0]);
    assertMatch(
      world.refused.get("b/1")!,
      /belongs to cluster another, this is cluster cluster\..* do not empty it/,
    );
  }
});

Deno.test("reconcile: a silent candidate waits without blocking others", () => {
  const world = cluster(["a"]);
  const silent = world.start("b", "data");
  world.start("c", "data");
  const answers = new Map([...world.answers].filter(([process]) => process !== keyOf(silent.ref)));
  Object.defineProperty(world, "answers", { value: answers });
  world.settle();
  assertEquals(ids(world.ring.nodes.map(({ ref }) => ref)), ["a", "c"]);
});

Deno.test("reconcile: standbys are sorted by ID; a long-silent one is marked as leaving while in sync, and then removed", () => {
  const world = cluster(["a"]);
  for (const id of ["t", "s", "u"]) world.start(id, "standby");
  world.settle();
  assertEquals(ids(world.ring.standbys.map(({ ref }) => ref)), ["s", "t", "u"]);
  world.sync(["t"]);
  world.kill("s", "t");
  world.living.get("u")!.registered = false;
  world.settle();
  const listed = () => world.ring.standbys.map(({ ref: { id }, leaving }) => leaving ? `${id} leaves` : id);
  assertEquals(listed(), ["s", "t", "u"], "a restart takes a moment");
  world.silentMs = 60_000;
  world.settle();
  assertEquals(listed(), ["t leaves", "u"]);
  assertEquals(ids(world.ring.slots[0]!.isr), ["a", "t"], "as a member it can come back");
  const alone = world.ring.slots.map((entry) => ({
    ...entry,
    isr: [entry.owner!],
    isrSeq: entry.isrSeq + 1,
  }));
  world.become({ ...world.ring, slots: alone });
  world.settle();
  assertEquals(listed(), ["u"]);
});

Deno.test("reconcile: silent standbys are given up even when all data nodes are silent, so that others replicate the slots", () => {
  const world = cluster(["a"], ["s", "t", "u"]);
  const slots = world.ring.slots.map((entry) => ({ ...entry, isr: [entry.owner!], isrSeq: 9 }));
  world.become({ ...world.ring, slots });
  world.kill("a", "t");
  world.silentMs = 60_000;
  world.settle();
  assertEquals(ids(world.ring.nodes.map(({ ref }) => ref)), ["a"]);
  assertEquals(ids(world.ring.standbys.map(({ ref }) => ref)), ["s", "u"]);
});

Deno.test("reconcile: the replication factor follows the configuration", () => {
  const world = cluster(["a"], ["s", "t"]);
  world.copies = 2;
  assertEquals(world.settle().ring.copies, 2);
});

Deno.test("reconcile: the replication factor is not raised if the ring document could grow too large", () => {
  const world = new World(1021);
  for (let i = 10; i < 30; i++) world.start(`${i}${"a".repeat(34)}`, "data");
  world.settle();
  world.copies = 100;
  assertEquals([world.settle().ring.copies, world.ring.nodes.length], [3, 20]);
  world.copies = 4;
  assertEquals(world.settle().ring.copies, 4);
});

Deno.test("reconcile: a restarted data node is relisted at its new address, in a higher epoch", () => {
  const world = cluster(["a", "b"], ["s"]);
  const before = world.ring;
  const back = world.start("b", "data", 2);
  world.settle();
  for (const [slot, entry] of world.ring.slots.entries()) {
    const { owner, epoch, isr, isrSeq } = before.slots[slot]!;
    const own = owner?.id === "b";
    assertEquals(entry.owner, own ? back.ref : owner);
    assertEquals(entry.epoch, epoch + (own ? 1 : 0));
    assertEquals(entry.isrSeq, isrSeq + (own ? 1 : 0));
    assertEquals(ids(entry.isr), ids(isr));
  }
  assertEquals(world.ring.nodes.find(({ ref }) => ref.id === "b")?.address, "b:2");
});

Deno.test("reconcile: the ring tracks a node's zone across restarts and promotions", () => {
  const world = new World();
  world.start("a", "data").zone = "r1";
  world.start("b", "data").zone = "r2";
  world.start("s", "standby").zone = "r3";
  const zones = () => [...world.settle().ring.nodes, ...world.ring.standbys].map(zoneOf);
  assertEquals(zones(), ["r1", "r2", "r3"]);
  world.start("a", "data", 2).zone = "r4";
  world.start("s", "standby", 2);
  assertEquals(zones(), ["r4", "r2", "s"]);
  world.sync(["s"]);
  world.kill("b");
  assertEquals(zones(), ["r4", "s", "r2"]);
  world.start("b", "data", 2).zone = "r5";
  assertEquals(zones(), ["r4", "r5", "s"]);
});

Deno.test("reconcile: a process on a clone of a live node's directory is refused, but replaces one that has ended", () => {
  const world = cluster(["a", "b"]);
  const original = world.living.get("a")!;
  const copy = world.start("a", "data", 2, "elsewhere:1");
  world.living.set("the original", original);
  world.settle();
  assertMatch(
    world.refused.get("a/2")!,
    /^the process at a:1 is the same node: one of the two data directories is a copy/,
  );
  assertEquals(world.ring.nodes[0]!.ref, original.ref);
  world.refused.clear();
  world.living.delete("the original");
  world.departed.push(original);
  world.settle();
  assertEquals(world.ring.nodes[0]!.ref, original.ref, "it is silent, and still registered");
  world.departed.pop();
  world.settle();
  assertEquals([world.ring.nodes[0]!.ref, world.ring.nodes[0]!.address], [copy.ref, "elsewhere:1"]);
});

Deno.test("reconcile: after a full restart on new ports, refused connections suffice to relist the nodes", () => {
  const world = cluster(["a", "b"]);
  const former = world.living.get("a")!.ref;
  world.start("a", "data", 2, "elsewhere:1");
  const { view, answers } = world;
  const early = { ...view, lost: new Map() };
  assertEquals(relist(early, answers), undefined);
  assertEquals(candidates(early), { data: [], standbys: [] }, "it is listed anew before it can join");
  const change = relist({ ...early, ended: new Set([keyOf(former)]) }, answers);
  assert(change !== undefined && "nodes" in change);
  assertEquals(change.nodes[0]!.address, "elsewhere:1");
});

Deno.test("reconcile: a restarted standby is in sync again only where its replicas are intact", () => {
  const world = cluster(["a"], ["s"]);
  const back = world.start("s", "standby", 2);
  back.unusable.add(5);
  world.settle();
  for (const [slot, { isr, epoch, isrSeq }] of world.ring.slots.entries()) {
    assertEquals(isr.find(({ id }) => id === "s"), slot === 5 ? undefined : back.ref);
    assertEquals([epoch, isrSeq], [1, 3]);
  }
});

Deno.test("reconcile: a restarted owner with a corrupt replica gives up the slot, unless it has the last one", () => {
  const world = cluster(["a"], ["s"]);
  world.become({
    ...world.ring,
    slots: world.ring.slots.with(6, { ...world.entry(6), isr: [{ id: "a", incarnation: 1 }], isrSeq: 9 }),
  });
  const back = world.start("a", "data", 2);
  back.unusable.add(5).add(6);
  world.settle();
  assertEquals([world.entry(5).owner?.id, ids(world.entry(5).isr)], ["s", ["s"]]);
  assertEquals(world.entry(6).owner, back.ref);
  assertEquals(world.entry(7).owner, back.ref);
});

Deno.test("reconcile: a registration left over from an earlier incarnation changes nothing", () => {
  const world = cluster(["a"]);
  world.start("a", "data", 3);
  world.settle();
  const settled = world.ring;
  world.start("a", "data", 2);
  assertEquals(world.settle().ring, settled);
});

Deno.test("reconcile: a standby returns the label to a returning data node, and serves until that has caught up", () => {
  const world = cluster(["a", "b"], ["s", "t"]);
  const labels = () => world.ring.nodes.map(({ ref, label }) => `${ref.id} ${label}`);
  const slots = slotsOf(world, "b");
  world.kill("b");
  world.settle();
  assertEquals(labels(), ["a 0", "s 68"]);
  world.start("b", "data", 2);
  world.settle();
  assertEquals([labels(), ids(world.ring.standbys.map(({ ref }) => ref))], [["a 0", "b 68"], ["s", "t"]]);
  assertEquals(slotsOf(world, "s"), slots);
  const placement = placementOf(world.ring);
  assert(slots.every((slot) => placement.wanted[slot]?.ref.id === "b"));
});

Deno.test("reconcile: a new data node replaces one that does not return; a late one gets its own label", () => {
  const world = cluster(["a", "b", "c"], ["s"]);
  const labels = () => world.ring.nodes.map(({ ref, label }) => `${ref.id} ${label}`);
  world.kill("b");
  world.settle();
  assertEquals(labels(), ["a 0", "s 68", "c 102"]);
  world.start("d", "data");
  world.settle();
  assertEquals(labels(), ["a 0", "d 68", "c 102"]);
  world.silentMs = 60_000;
  world.kill("s", "c");
  world.sync(["a"]);
  world.settle();
  world.ring = { ...world.ring, nodes: world.ring.nodes.slice(0, 2) };
  world.start("c", "data", 2).formerLabel = 102;
  world.start("e", "data");
  world.settle();
  assertEquals(labels(), ["a 0", "e 34", "d 68", "c 102"]);
});

Deno.test("reconcile: a silent node is given up sooner if a slot has one replica left and another node can take one", () => {
  for (const [copies, given] of [[2, true], [4, false]] as const) {
    const world = cluster(["a", "b", "c"], ["s"]);
    world.copies = copies;
    world.settle();
    const alone = world.ring.slots.map((entry) => ({ ...entry, isr: [entry.owner!], isrSeq: 9 }));
    world.become({ ...world.ring, slots: alone });
    world.kill("s");
    world.silentMs = 4999;
    assertEquals(world.settle().ring.standbys.length, 1);
    world.silentMs = 5000;
    assertEquals(world.settle().ring.standbys.length, given ? 0 : 1);
  }
});

Deno.test("reconcile: an absent data node with the only replicas keeps its label and its slots", () => {
  const world = cluster(["a", "b"]);
  const before = world.ring;
  world.kill("a", "b");
  assertEquals(world.settle().ring, before);
});

Deno.test("reconcile: only the node beyond the last label is refused, and the error names the limit", () => {
  const world = new World(13);
  for (let i = 0; i < 14; i++) {
    world.start(`n${i}`, "data");
    world.settle();
  }
  assertEquals(new Set(world.ring.nodes.map(({ label }) => label)).size, 13);
  assertEquals([...world.refused.keys()], ["n13/1"]);
  assert(world.refused.get("n13/1")!.includes("all 13 labels"));
});

Deno.test("reconcile: a node without a free label waits for a silent one to be given up, and then gets its label", () => {
  const world = new World(13);
  for (let i = 0; i < 13; i++) world.start(`n${i}`, "data");
  world.settle();
  world.kill("n5");
  world.start("n13", "data");
  const isListed = () => world.settle().ring.nodes.some(({ ref }) => ref.id === "n13");
  assertEquals([isListed(), world.refused.size], [false, 0]);
  world.silentMs = 60_000;
  assert(isListed());
});

Deno.test("reconcile: new data nodes join although all labels belong to nodes that are permanently gone", () => {
  const world = new World(13);
  for (let i = 0; i < 13; i++) world.start(`n${i}`, "data");
  world.settle();
  const { ref } = world.living.get("n6")!;
  const slots = world.ring.slots.map(() => ({
    ...world.entry(0),
    owner: ref,
    isr: [ref],
    epoch: 9,
    isrSeq: 9,
  }));
  const nodes = world.ring.nodes.map((node) => ({ ...node, leaving: node.ref.id === "n6" }));
  world.become({ ...world.ring, nodes, slots });
  world.living.get("n6")!.registered = false;
  world.kill(...nodes.filter(({ leaving }) => !leaving).map(({ ref }) => ref.id));
  world.silentMs = 60_000;
  assertEquals(world.settle().ring.nodes.length, 13, "nobody could take their slots");
  world.start("new", "data");
  assertEquals(ids(world.settle().ring.nodes.map(({ ref }) => ref)), ["n6", "new"]);
});

Deno.test("leave: a data node is marked as leaving and removed once it holds nothing; the last one is refused", () => {
  const world = cluster(["a", "b"], ["s"]);
  const { ref } = world.living.get("b")!;
  world.living.get("b")!.registered = false;
  const left = withoutMember(world.ring, ref);
  assert(typeof left === "object");
  world.become({ ...world.ring, ...left });
  assert(placementOf(world.ring).wanted.every((node) => node?.ref.id === "a"));
  world.settle();
  assertEquals(world.ring.nodes.length, 2);
  assert(typeof withoutMember(world.ring, world.living.get("a")!.ref) === "string");
  const two = cluster(["a", "b"]);
  assert(
    typeof withoutMember(two.ring, ref, ({ id }) => id === "a") === "string",
    "a is dead and takes no slots",
  );
  const all = { ...world.entry(0), epoch: 9, isrSeq: 9 };
  world.become({ ...world.ring, slots: world.ring.slots.map(() => all) });
  world.settle();
  assertEquals(world.ring.nodes.map(({ ref }) => ref.id), ["a"]);
  assertEquals(withoutMember(world.ring, ref), world.ring);
});

Deno.test("leave: a data node or standby that registers again is no longer leaving", () => {
  const world = cluster(["a", "b"], ["s"]);
  world.become({
    ...world.ring,
    nodes: world.ring.nodes.map((node) => ({ ...node, leaving: node.label > 0 })),
  });
  world.settle();
  assert(world.ring.nodes.every(({ leaving }) => !leaving));
  const left = withoutMember(world.ring, world.living.get("s")!.ref);
  assert(typeof left === "object");
  assertEquals(left.standbys.map(({ leaving }) => leaving), [true]);
  world.become(left);
  world.settle();
  assertEquals(world.ring.standbys.map(({ leaving }) => leaving), [false]);
});

Deno.test("join: a standby that could make the ring document too large is refused, and the others are listed", () => {
  const world = new World(1021);
  world.copies = 100;
  world.start("a".repeat(36), "data");
  world.settle();
  for (let i = 10; i < 40; i++) world.start(`${i}${"s".repeat(34)}`, "standby");
  world.settle();
  const listed = world.ring.standbys.length;
  assert(listed > 0 && listed < 30, `${listed} standbys`);
  assertEquals(world.refused.size, 30 - listed);
  for (const reason of world.refused.values()) assert(reason.includes("ring document could grow to"), reason);
});

Deno.test("ring writer: an invalid successor of a ring fails an assertion", () => {
  const { ring } = cluster(["a", "b"], ["s"]);
  const last = { ...ring.slots[0]!, epoch: 5, isrSeq: 5, lineage: 3 };
  const [owner, member] = last.isr;
  const wrong: [change: Partial<SlotEntry>, what: RegExp][] = [
    [{ epoch: 4 }, /never fall/],
    [{ isrSeq: 4 }, /never fall/],
    [{ lineage: 2 }, /lineage/],
    [{ owner: member, isrSeq: 6 }, /a new owner has a higher epoch/],
    [{ isr: [owner!] }, /a changed in-sync set has a higher isrSeq/],
    [{ isr: [member!], isrSeq: 6 }, /the owner is in sync/],
    [{ owner: undefined, epoch: 6, isr: [], isrSeq: 6 }, /the owner is in sync/],
  ];
  const slots = (entry: SlotEntry) => ({ ...ring, slots: [entry, ...ring.slots.slice(1)] });
  for (const [change, what] of wrong) {
    assertMatch(bugOf(() => assertSuccessor(slots(last), slots({ ...last, ...change }))), what);
  }
  assertSuccessor(slots(last), slots({ ...last, owner: member, epoch: 6, isrSeq: 6 }));
});

Deno.test("level: a node below the ring's level is refused, whether it is new or returns", () => {
  const cases = [
    ["b", "data", join],
    ["t", "standby", listStandbys],
    ["a", "data", relist],
    ["s", "standby", relist],
  ] as const;
  for (const [id, role, decide] of cases) {
    const world = cluster(["a"], ["s"]);
    world.kill(id);
    world.start(id, role, 2);
    const { view, answers } = world;
    const registered = view.registered.map((each) => each.ref.id === id ? { ...each, level: 2 } : each);
    const refusal = decide({ ...view, registered }, answers);
    assert(refusal !== undefined && "candidate" in refusal, id);
    assertEquals(refusal.candidate.ref.id, id);
    assertMatch(
      refusal.reason,
      /has feature level \d+, .* only level 2; start the node with a newer version/,
    );
    const duringUpgrade = decide({ ...view, ring: { ...view.ring, level: 2 }, registered }, answers);
    assert(duringUpgrade !== undefined && "slots" in duringUpgrade, id);
  }
});

Deno.test("level: a newer process does not speak for the one that the ring lists, which may still run", () => {
  const { view } = cluster(["a", "b"], []);
  const ring = { ...view.ring, level: 1 };
  const [a, b] = view.registered;
  const clone = { ...b!, ref: { ...b!.ref, incarnation: b!.ref.incarnation + 1 }, level: 2 };
  const registered = [{ ...a!, level: 2 }, { ...b!, level: 1 }, clone];
  assertEquals(withLevel({ ...view, ring, registered }, 2), undefined);
  const nodes = ring.nodes.map((node) => node.ref.id === clone.ref.id ? { ...node, ref: clone.ref } : node);
  assertEquals(withLevel({ ...view, ring: { ...ring, nodes }, registered }, 2)?.level, 2);
});

Deno.test("level: rises when all members support a higher one, but not while one is absent", () => {
  const world = cluster(["a", "b"], ["s"]);
  const levels = new Map([["a", 3], ["b", 2], ["s", 3]]);
  const raised = () => {
    const { view } = world;
    const registered = view.registered.map((each) => ({ ...each, level: levels.get(each.ref.id) }));
    return withLevel({ ...view, ring: { ...view.ring, level: 1 }, registered }, 4)?.level;
  };
  assertEquals(raised(), 2);
  levels.delete("b");
  assertEquals(raised(), undefined);
  levels.set("b", 3);
  assertEquals(raised(), 3);
  world.living.get("s")!.registered = false;
  assertEquals(raised(), undefined);
});
