/** The count of nodes in the ring: what raises it, what lowers it, and the drains that are judged by it. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { withDrained, withOnly } from "../../../core/master/removal.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { OLDEST_LEVEL } from "../../../core/ring/features.ts";
import { minInSyncOf } from "../../../core/ring/node_count.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { withPeak } from "../../../core/master/peak.ts";
import { Succession } from "../../../proto/gen/kv/v1/cluster.ts";
import { cluster, type World } from "./world.ts";

/** Drains a node of a cluster with the default settings. Returns the reason if that is refused. */
function drain(world: World, id: string): string | undefined {
  const succession = { ...Succession.decode(new Uint8Array(0)), isMinInSyncAuto: true };
  const answers = new Map(Array.from(world.answers, ([key, answer]) => [key, { ...answer, succession }]));
  const decided = withDrained(
    {
      ring: world.ring,
      answers,
      policy: undefined,
      minInSync: "auto",
      isLost: ({ id }) => !world.living.has(id),
    },
    { id, incarnation: 1 },
  );
  assert(!(decided instanceof KvError), `${decided}`);
  if (typeof decided === "string") return decided;
  world.become(decided);
  world.settle();
}

Deno.test("count of nodes: the write that lists a third node makes a write need two replicas", () => {
  for (const role of ["data", "standby"] as const) {
    const world = cluster(["a"], ["s"]);
    assertEquals(minInSyncOf(world.ring, "auto"), 1);
    world.start("c", role);
    world.step();
    assertEquals([membersOf(world.ring).length, minInSyncOf(world.ring, "auto")], [3, 2]);
  }
});

Deno.test("count of nodes: a replacement adds none, even before the dead node is lost", () => {
  const world = cluster(["a"], ["s"]);
  const { view } = world;
  world.kill("s");
  world.start("t", "standby");
  world.settle();
  assertEquals([membersOf(world.ring).length, world.ring.peakNodes], [3, 2]);
  assertEquals(withPeak({ ...view, ring: world.ring }, world.answers), undefined);
  world.start("s", "standby", 2);
  assertEquals(world.settle().ring.peakNodes, 3);
});

Deno.test("count of nodes: it waits for the ring level", () => {
  const world = cluster(["a", "b", "c"]);
  const ring = { ...world.ring, level: OLDEST_LEVEL, peakNodes: undefined };
  assertEquals(withPeak({ ...world.view, ring }, world.answers), undefined);
  world.become(ring);
  assertEquals(world.settle().ring.peakNodes, 3);
});

Deno.test("count of nodes: the drain of a node that was replaced leaves it", () => {
  for (const silentMs of [1000, 60_000]) {
    const world = cluster(["a", "b"], ["s"]);
    world.kill("s");
    world.start("t", "standby");
    world.silentMs = silentMs;
    world.settle();
    world.kill("t");
    world.silentMs = 1000;
    assertEquals([drain(world, "s"), world.ring.peakNodes], [undefined, 3]);
  }
});

Deno.test("count of nodes: a drain is judged by the count after it, and the last node can drain dead ones", () => {
  const world = cluster(["a"], ["s", "t", "u", "v"]);
  world.kill("t", "u", "v");
  assertMatch(`${drain(world, "s")}`, /needs 2 servers.*only 1 would be left.*drain them first/);
  world.kill("s");
  for (const [id, count] of [["s", 4], ["s", 4], ["t", 3], ["u", 2]] as const) {
    assertEquals([drain(world, id), world.ring.peakNodes], [undefined, count]);
  }

  const three = cluster(["a"], ["s", "t"]);
  three.kill("t");
  assertEquals([drain(three, "s"), minInSyncOf(three.ring, "auto")], [undefined, 1]);
});

Deno.test("count of nodes: keep-only leaves one", () => {
  const world = cluster(["a"], ["s", "t"]);
  const { ring, answers } = world;
  const circumstances = { ring, answers, policy: { hasVoters: true }, minInSync: 2, isLost: () => false };
  const kept = withOnly(circumstances, world.living.get("a")!.ref);
  assertEquals(typeof kept === "string" ? kept : kept.peakNodes, 1);
});
