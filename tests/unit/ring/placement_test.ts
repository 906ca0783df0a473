import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { isPrime } from "../../../core/platform/limits.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import {
  evenedOut,
  followersOf,
  keptEven,
  nextLabel,
  placementOf,
  rebalanced,
  ruleOwners,
  superfluousOf,
  withNode,
  withoutMember,
} from "../../../core/ring/placement.ts";
import {
  createRing,
  type NodeRef,
  type Ring,
  type RingNode,
  type SlotEntry,
  zoneOf,
} from "../../../core/ring/ring.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const MSNS = Array.from({ length: 1022 }, (_, i) => i).filter((i) => i >= 13 && isPrime(i));

/** The owner by the words of the rule: the least (distance, label) of all labels. */
function naiveOwner(slot: number, labels: readonly number[], msn: number): number {
  let best = -1;
  let bestDistance = Infinity;
  for (let label = 0; label < msn; label++) {
    if (!labels.includes(label)) continue;
    let distance = 0;
    while ((slot + distance) % msn !== label && (slot - distance + msn) % msn !== label) distance++;
    if (distance < bestDistance) {
      best = label;
      bestDistance = distance;
    }
  }
  return best;
}

/** The next label by walking round the ring from every label to the next one. */
function naiveNextLabel(labels: readonly number[], msn: number): number | undefined {
  if (labels.length === 0) return 0;
  const gaps = labels.map((start) => {
    let gap = 1;
    while (!labels.includes((start + gap) % msn)) gap++;
    return { start, gap };
  });
  gaps.sort((a, b) => b.gap - a.gap || a.start - b.start);
  const { start, gap } = gaps[0]!;
  return gap < 2 ? undefined : (start + Math.floor(gap / 2)) % msn;
}

function randomMembership(random: SeededRandom, msnMax: number): { msn: number; labels: number[] } {
  const msn = random.pick(MSNS.filter((prime) => prime <= msnMax));
  const few = random.below(2) === 0;
  return { msn, labels: random.sample(1 + random.below(few ? 6 : msn), msn) };
}

Deno.test("labels: 0, 68, 102 and so on at 137 slots", () => {
  const labels: number[] = [];
  for (const expected of [0, 68, 102, 34, 119, 17]) {
    assertEquals(nextLabel(labels, 137), expected);
    labels.push(expected);
  }
});

Deno.test("labels: of equal gaps the lowest is taken, including the gap that wraps around", () => {
  assertEquals(nextLabel([0, 5, 10], 13), 2);
  assertEquals(nextLabel([8, 3, 0], 13), 5);
  assertEquals(nextLabel([0, 1, 2, 3, 4, 5], 13), 9);
  assertEquals(nextLabel([5, 6, 7, 8, 9, 10, 11, 12], 13), 2);
  assertEquals(nextLabel([3, 4, 5, 6, 7, 8], 13), 12);
});

Deno.test("labels: match a naive model over random memberships", () => {
  const random = new SeededRandom(3);
  for (let run = 0; run < 2000; run++) {
    const { msn, labels } = randomMembership(random, 101);
    assertEquals(nextLabel(labels, msn), naiveNextLabel(labels, msn), `${msn}: ${labels}`);
  }
});

Deno.test("labels: msn nodes fill every ring, and one more finds no label", () => {
  for (const msn of [13, 17, 137, 509, 1021]) {
    const labels: number[] = [];
    for (let count = 0; count < msn; count++) {
      const label = nextLabel(labels, msn);
      assert(label !== undefined && label >= 0 && label < msn && !labels.includes(label), `${msn}: ${label}`);
      labels.push(label);
    }
    assertEquals(nextLabel(labels, msn), undefined);
  }
});

Deno.test("placement: two labels, and a tie goes to the smaller one", () => {
  const owners = ruleOwners([68, 0], 137);
  assertEquals([34, 2, 85, 46, 105, 130, 134].map((slot) => owners[slot]), [0, 0, 68, 68, 0, 0, 0]);
  assertEquals(ruleOwners([1, 12], 13)[0], 1);
});

Deno.test("placement: no label, no owner", () => {
  assertEquals(ruleOwners([], 13), new Int32Array(13).fill(-1));
});

Deno.test("placement: matches a naive model over random memberships", () => {
  const random = new SeededRandom(4);
  for (let run = 0; run < 1500; run++) {
    const { msn, labels } = randomMembership(random, 61);
    const expected = Int32Array.from({ length: msn }, (_, slot) => naiveOwner(slot, labels, msn));
    assertEquals(ruleOwners(labels, msn), expected, `${msn}: ${labels}`);
  }
});

Deno.test("placement: every slot has one owner, which is a label, and every label owns its own slot", () => {
  const random = new SeededRandom(5);
  for (let run = 0; run < 3000; run++) {
    const { msn, labels } = randomMembership(random, 1021);
    const owners = ruleOwners(labels, msn);
    const known = new Set(labels);
    assertEquals(owners.length, msn);
    assert(owners.every((owner) => known.has(owner)), `${msn}: ${labels}`);
    assert(labels.every((label) => owners[label] === label), `${msn}: ${labels}`);
  }
});

Deno.test("placement: a joining label moves only slots that become its own, a leaving one only its own", () => {
  const random = new SeededRandom(6);
  for (let run = 0; run < 3000; run++) {
    const { msn, labels } = randomMembership(random, 1021);
    const joining = nextLabel(labels, msn);
    if (joining === undefined) continue;
    const without = ruleOwners(labels, msn);
    const joined = ruleOwners([...labels, joining], msn);
    assert(joined.some((owner) => owner === joining));
    const moved = joined.findIndex((owner, slot) => owner !== joining && owner !== without[slot]);
    assertEquals(moved, -1, `slot ${moved} of ${msn}: ${labels} + ${joining}`);
  }
});

Deno.test("placement: labels given one by one keep the shares within a factor of about two", () => {
  const labels: number[] = [];
  for (let count = 1; count <= 64; count++) {
    labels.push(nextLabel(labels, 1021)!);
    const shares = new Map<number, number>();
    for (const owner of ruleOwners(labels, 1021)) shares.set(owner, (shares.get(owner) ?? 0) + 1);
    const most = Math.max(...shares.values());
    const least = Math.min(...shares.values());
    assert(most <= 2 * least + 2, `${count} nodes: from ${least} to ${most} slots`);
  }
});

const PRIMES = Array.from({ length: 1022 }, (_, i) => i).filter((i) => i >= 13 && isPrime(i));

function sharesOf(assigned: readonly number[], labels: readonly number[]): number[] {
  return labels.map((label) => assigned.filter((each) => each === label).length);
}

function assertEven(assigned: readonly number[], labels: readonly number[], what: string): void {
  const shares = sharesOf(assigned, labels);
  assert(Math.max(...shares) - Math.min(...shares) <= 1, `${what}: shares ${shares}`);
  assertEquals(shares.reduce((sum, share) => sum + share, 0), assigned.length, what);
}

/** Counts the moves that are needed: slots without a label, and those that a share has too many. */
function fewestMoves(from: readonly number[], labels: readonly number[]): number {
  const shares = sharesOf(from, labels).toSorted((a, b) => b - a);
  const least = Math.floor(from.length / labels.length);
  const larger = from.length % labels.length;
  const lost = from.filter((label) => !labels.includes(label)).length;
  return shares.reduce((sum, share, i) => sum + Math.max(0, share - least - (i < larger ? 1 : 0)), lost);
}

function moved(from: readonly number[], to: readonly number[]): number[] {
  return [...to.keys()].filter((slot) => from[slot] !== to[slot]);
}

function randomLabels(random: SeededRandom, msnMax = 1021): { msn: number; labels: number[] } {
  const msn = random.pick(PRIMES.filter((prime) => prime <= msnMax));
  return {
    msn,
    labels: random.sample(1 + random.below(random.below(2) === 0 ? 8 : Math.min(msn, 200)), msn),
  };
}

Deno.test("even shares: checked against all assignments of a small ring", () => {
  const random = new SeededRandom(11);
  for (let run = 0; run < 60; run++) {
    const labels = random.sample(1 + random.below(3), 7);
    const from = Array.from({ length: 7 }, () => random.below(7));
    let fewest = Infinity;
    for (let code = 0; code < labels.length ** 7; code++) {
      const to = from.map((_, slot) => labels[Math.floor(code / labels.length ** slot) % labels.length]!);
      const shares = sharesOf(to, labels);
      if (Math.max(...shares) - Math.min(...shares) > 1) continue;
      fewest = Math.min(fewest, moved(from, to).length);
    }
    const to = evenedOut(from, labels);
    assertEven(to, labels, `${from} for ${labels}`);
    assertEquals(moved(from, to).length, fewest, `${from} for ${labels}`);
  }
});

Deno.test("even shares: differ by at most one slot, with the fewest moves, over thousands of memberships", () => {
  const random = new SeededRandom(12);
  for (let run = 0; run < 3000; run++) {
    const { msn, labels } = randomLabels(random);
    const from = Array.from(ruleOwners(labels, msn));
    const to = evenedOut(from, labels);
    const what = `${msn}: ${labels}`;
    assertEven(to, labels, what);
    assertEquals(moved(from, to).length, fewestMoves(from, labels), what);
    assertStrictEquals(evenedOut(to, labels), to, "what is even stays as it is");
  }
});

Deno.test("even shares: a join moves only the new node's share, and a leave only the old node's", () => {
  const random = new SeededRandom(13);
  for (let run = 0; run < 300; run++) {
    const { msn, labels } = randomLabels(random, 211);
    let assigned = evenedOut(Array.from(ruleOwners(labels, msn)), labels);
    for (let step = 0; step < 20; step++) {
      const before = assigned;
      const joining = random.below(2) === 0 ? nextLabel(labels, msn) : undefined;
      if (joining !== undefined) {
        labels.push(joining);
        assigned = evenedOut(before, labels);
        const gone = moved(before, assigned);
        assertEquals(gone.length, Math.floor(msn / labels.length));
        assert(gone.every((slot) => assigned[slot] === joining));
      } else if (labels.length > 1) {
        const [leaving] = labels.splice(random.below(labels.length), 1);
        assigned = evenedOut(before, labels);
        assertEquals(moved(before, assigned), [...before.keys()].filter((slot) => before[slot] === leaving));
      }
      assertEven(assigned, labels, `${msn}: ${labels}`);
    }
  }
});

Deno.test("even shares: a slot that moves goes to the nearest label with capacity", () => {
  assertEquals(evenedOut([0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0], [0, 3, 10]), [
    ...[0, 0, 0, 3, 3, 3, 3, 10, 10, 10, 10, 0, 0],
  ]);
});

const SETTINGS = { msn: 137, hash: "fnv1a32", levels: 2 } as const;

function node(id: string, label: number): RingNode {
  return { ref: { id, incarnation: 1 }, address: `${id}:1`, label, leaving: false };
}

/** Data nodes that joined one after the other. Each owns its slots by the rule. */
function ringOf(count: number): Ring {
  let ring = createRing(SETTINGS, "cluster", "writer", "nonce");
  for (let i = 0; i < count; i++) {
    ring = settled(withNode(ring, node(`n${i}`, nextLabel(ring.nodes.map(({ label }) => label), 137)!)));
  }
  return ring;
}

/** The ring after all hand-overs and the next write. */
function settled(ring: Ring): Ring {
  const { wanted } = placementOf(ring);
  const slots = ring.slots.map((entry, slot) => {
    const owner = wanted[slot]!.ref;
    return { owner, epoch: entry.epoch + 1, isr: [owner], isrSeq: entry.isrSeq + 1 };
  });
  return { ...ring, assigned: keptEven(ring), slots };
}

function ring(result: Ring | string): Ring {
  assert(typeof result === "object", String(result));
  return result;
}

function ownedBy({ slots, nodes }: Ring): number[] {
  return nodes.map(({ ref }) => slots.filter(({ owner }) => owner?.id === ref.id).length);
}

Deno.test("rebalanced: the ring records it, joins and leaves keep it, and undo returns to the rule", () => {
  const byRule = ringOf(3);
  assertEquals(ownedBy(byRule), [52, 51, 34]);
  const even = settled(ring(rebalanced(byRule, false)));
  assertEquals(ownedBy(even).toSorted(), [45, 46, 46]);
  assertStrictEquals(rebalanced(even, false), even);
  assertEquals(ringFromJson(ringToJson(even)), even);
  assert(JSON.parse(ringToJson(even)).assigned.length <= 8, "neighbours of one label are one run");
  const joined = settled(withNode(even, node("new", 34)));
  assertEquals(ownedBy(joined).toSorted(), [34, 34, 34, 35]);
  assertEquals(
    joined.slots.filter(({ owner }, slot) => owner?.id !== even.slots[slot]!.owner?.id).length,
    34,
  );
  const left = settled(ring(withoutMember(joined, { id: "n0", incarnation: 1 })));
  assertEquals(ownedBy(left).toSorted(), [0, 45, 46, 46]);
  const undone = settled(ring(rebalanced(joined, true)));
  assertEquals(undone.assigned, []);
  assertEquals(placementOf(undone).wanted, placementOf({ ...joined, assigned: [] }).wanted);
  assertStrictEquals(rebalanced(undone, true), undone);
});

Deno.test("rebalanced: starts from the current owners, also while slots are moving", () => {
  const three = ringOf(3);
  const joining = withNode(three, node("new", 34));
  const even = ring(rebalanced(joining, false));
  const { wanted } = placementOf(even);
  const moves = even.slots.filter(({ owner }, slot) => owner?.id !== wanted[slot]?.ref.id).length;
  // The new one gets 34, and of the others the largest keeps 35: 17 of 52, 17 of 51, none of 34.
  assertEquals(moves, 34);
});

Deno.test("rebalanced: needs a data node, and gives leaving nodes nothing", () => {
  assertEquals(typeof rebalanced(createRing(SETTINGS, "cluster", "writer", "nonce"), false), "string");
  const leaving = ring(withoutMember(ringOf(3), { id: "n1", incarnation: 1 }));
  const even = ring(rebalanced(leaving, false));
  assertEquals(sharesOf(even.assigned, even.nodes.map(({ label }) => label)), [69, 0, 68]);
});

const ref = (id: string): NodeRef => ({ id, incarnation: 1 });
const nodeAt = (id: string, label: number, leaving = false): RingNode => (
  { ref: ref(id), address: `${id}:1`, label, leaving }
);

/** Nodes a, b with the labels 0 and 68, the given standbys, and every slot owned by a. */
function ringWith(standbys: readonly string[], changes: Partial<Ring> = {}): Ring {
  const empty = createRing({ msn: 137, hash: "fnv1a32", levels: 2 }, "cluster", "writer", "nonce");
  const entry: SlotEntry = { owner: ref("a"), epoch: 1, isr: [ref("a")], isrSeq: 1 };
  return {
    ...empty,
    nodes: [nodeAt("a", 0), nodeAt("b", 68)],
    standbys: standbys.map((id) => ({ ref: ref(id), address: `${id}:1`, leaving: false })),
    slots: empty.slots.map(() => entry),
    ...changes,
  };
}

const ids = (refs: readonly NodeRef[]): string[] => refs.map(({ id }) => id).sort();

Deno.test("followers: all standbys, and the node that the rule wants, replicate a slot", () => {
  const ring = ringWith(["s", "t"]);
  const placement = placementOf(ring);
  assertEquals(ids(followersOf(ring, 0, placement)), ["s", "t"]);
  assertEquals(ids(followersOf(ring, 68, placement)), ["b", "s", "t"]);
});

Deno.test("followers: a leaving node is wanted nowhere, and its slots go to the others", () => {
  const ring = ringWith([], {
    nodes: [nodeAt("a", 0, true), nodeAt("b", 68)],
  });
  const placement = placementOf(ring);
  assert(placement.wanted.every((wanted) => wanted?.ref.id === "b"));
  assertEquals(ids(followersOf(ring, 0, placement)), ["b"]);
});

Deno.test("replicas: while all data nodes are leaving, placement depends on the owner, even with the same members", () => {
  const ring = ringWith(["s", "t"], { nodes: [nodeAt("a", 0, true)] });
  assertEquals(ids(placementOf(ring).copies[0]!), ["s", "t"]);
  const slots = ring.slots.map((entry) => ({ ...entry, owner: ref("s"), isr: [ref("s")] }));
  assertEquals(ids(placementOf({ ...ring, slots }).copies[0]!), ["t"]);
});

Deno.test("followers: a leaving standby is placed nowhere, but stays a follower while it is in sync", () => {
  const [s, t] = ringWith(["s", "t"]).standbys;
  const ring = ringWith([], { standbys: [{ ...s!, leaving: true }, t!], copies: 2 });
  assertEquals(ids(followersOf(ring, 0, placementOf(ring))), ["t"]);
  const inSync = { ...ring.slots[0]!, isr: [ref("a"), ref("s")] };
  const synced = { ...ring, slots: ring.slots.map(() => inSync) };
  const placement = placementOf(synced);
  assertEquals(ids(followersOf(synced, 0, placement)), ["s", "t"]);
  assertEquals(ids(superfluousOf(synced, 0, placement, synced.slots[0]!.isr)), ["s"]);
});

Deno.test("followers: surplus standbys share the slots evenly, and few replicas move when one joins", () => {
  const names = ["p", "q", "r", "s", "t"];
  const before = placementOf(ringWith(names)).copies;
  const load = new Map<string, number>();
  for (const chosen of before) {
    assertEquals(chosen.length, 2);
    for (const { id } of chosen) load.set(id, (load.get(id) ?? 0) + 1);
  }
  for (const name of names) {
    assert(load.get(name)! > 35 && load.get(name)! < 75, `${name}: ${load.get(name)}`);
  }
  const after = placementOf(ringWith([...names, "u"])).copies;
  for (const [slot, chosen] of after.entries()) {
    const added = ids(chosen).filter((id) => !ids(before[slot]!).includes(id));
    assert(added.every((id) => id === "u"), `slot ${slot} got ${added}`);
  }
});

/** By slot: the label that owns it by the rule when this one is gone. */
function nextOwners({ nodes }: Ring, gone: number): Int32Array {
  return ruleOwners(nodes.map(({ label }) => label).filter((label) => label !== gone), 137);
}

Deno.test("replicas: without standbys, a slot's next owner always has a replica of it", () => {
  for (const copies of [2, 3, 4]) {
    let ring = ringWith([], { nodes: [], copies });
    for (let count = 1; count <= 137; count++) {
      const label = nextLabel(ring.nodes.map((each) => each.label), 137)!;
      const nodes = [...ring.nodes, nodeAt(`n${count}`, label)].toSorted((a, b) => a.label - b.label);
      ring = { ...ring, nodes };
      const { wanted, copies: chosen } = placementOf(ring);
      const next = new Map(nodes.map((node) => [node.ref.id, nextOwners(ring, node.label)]));
      const byLabel = new Map(nodes.map((node) => [node.label, node.ref.id]));
      for (const [slot, owner] of wanted.entries()) {
        const has = chosen[slot]!.map(({ id }) => id);
        assertEquals(
          new Set([owner!.ref.id, ...has]).size,
          Math.min(copies, count),
          `slot ${slot} of ${count}`,
        );
        if (count > 1) {
          assert(has.includes(byLabel.get(next.get(owner!.ref.id)![slot]!)!), `slot ${slot} of ${count}`);
        }
      }
    }
  }
});

Deno.test("replicas: standbys come before data nodes, and a single node has the only one", () => {
  const chosen = (ring: Ring) => ids(placementOf(ring).copies[0]!);
  assertEquals(chosen(ringWith(["s", "t"])), ["s", "t"]);
  assertEquals(chosen(ringWith(["s"])), ["b", "s"]);
  assertEquals(chosen(ringWith([])), ["b"]);
  assertEquals(chosen(ringWith(["s"], { copies: 1 })), []);
  assertEquals(chosen(ringWith([], { nodes: [nodeAt("a", 0)] })), []);
});

/** The zone of the `i`th of `count` nodes: in turn, one after the other, and most in one. */
const IN_ZONES: readonly ((i: number, count: number) => number)[] = [
  (i) => i % 3,
  (i, count) => Math.floor(3 * i / count),
  (i) => Math.min(i, 2),
];

Deno.test("replicas: span as many of 3 zones as possible, and include the next owner if it fits", () => {
  for (const copies of [2, 3, 4]) {
    for (const zoneFor of IN_ZONES) {
      for (let count = 2; count <= 40; count++) {
        const labels: number[] = [];
        while (labels.length < count) labels.push(nextLabel(labels, 137)!);
        const nodes = labels.map((label, i) => ({
          ...nodeAt(`n${label}`, label),
          address: `host${zoneFor(i, count)}:${i}`,
        })).toSorted((a, b) => a.label - b.label);
        const ring = ringWith([], { nodes, copies });
        const zones = new Map(nodes.map((node) => [node.ref.id, zoneOf(node)]));
        const all = new Set(zones.values()).size;
        const next = new Map(labels.map((label) => [label, nextOwners(ring, label)]));
        const { wanted, copies: chosen } = placementOf(ring);
        for (const [slot, owner] of wanted.entries()) {
          const has = [owner!.ref, ...chosen[slot]!].map(({ id }) => id);
          const what = `slot ${slot} of ${count} nodes: ${has}`;
          assertEquals(new Set(has).size, Math.min(copies, count), what);
          assertEquals(new Set(has.map((id) => zones.get(id))).size, Math.min(copies, all), what);
          const heir = `n${next.get(owner!.label)![slot]}`;
          const fits = copies > all || zones.get(heir) !== zoneOf(owner!);
          assert(!fits || has.includes(heir), `${what}, not ${heir}`);
        }
      }
    }
  }
});

Deno.test("replicas: another host comes before a standby on the owner's host; within a zone standbys come first", () => {
  const inZones = (a: string, b: string, s: string, copies: number) => {
    const ring = ringWith(["s"], { copies });
    const nodes = ring.nodes.map((node, i) => ({ ...node, zone: [a, b][i]! }));
    const standbys = ring.standbys.map((standby) => ({ ...standby, zone: s }));
    return ids(placementOf({ ...ring, nodes, standbys }).copies[0]!);
  };
  assertEquals(inZones("r1", "r2", "r1", 2), ["b"]);
  assertEquals(inZones("r1", "r2", "r1", 3), ["b", "s"]);
  assertEquals(inZones("r1", "r2", "r2", 2), ["s"]);
  assertEquals(inZones("r1", "r1", "r1", 2), ["s"]);
});

Deno.test("replicas: standbys in one zone share the slots", () => {
  const ring = ringWith(["s", "t"]);
  const standbys = ring.standbys.map((standby) => ({ ...standby, zone: "r1" }));
  const { copies } = placementOf({ ...ring, standbys });
  const count = copies.filter((chosen) => ids(chosen).includes("s")).length;
  assert(count > 45 && count < 92, `${count} of 137`);
});

Deno.test("followers: a former owner in sync is superfluous, but a standby and the wanted owner are not", () => {
  const isr = ["a", "b", "s", "old"].map(ref);
  const entry: SlotEntry = { owner: ref("a"), epoch: 4, isr, isrSeq: 9 };
  const ring = ringWith(["s"]);
  const with68 = { ...ring, slots: ring.slots.with(68, entry) };
  assertEquals(ids(superfluousOf(with68, 68, placementOf(with68), with68.slots[68]!.isr)), ["old"]);
});
