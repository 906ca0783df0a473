import { assert, assertEquals } from "@std/assert";
import { type Check, type Finding, Fitness } from "../../../core/master/fitness.ts";
import { ringFromJson, ringToJson } from "../../../core/ring/document.ts";
import { followersOf, placementOf } from "../../../core/ring/placement.ts";
import { unfitnessOf } from "../../../core/ring/ring.ts";
import { cluster, slotsOf, World } from "./world.ts";

function threeNodes(): World {
  const world = cluster(["a", "b", "c"]);
  world.sync(["a", "b", "c"]);
  return world;
}

function singleSlot(): World {
  const world = new World(1);
  for (const id of ["a", "b", "c"]) {
    world.start(id, "data");
    world.settle();
  }
  world.sync(["b", "c"]);
  return world;
}

function wantedOwners({ ring }: World): (string | undefined)[] {
  return placementOf(ring).wanted.map((node) => node?.ref.id);
}

Deno.test("an unfit owner loses its slots, keeps its replicas, and is wanted again when it is fit", () => {
  const world = threeNodes();
  const before = wantedOwners(world);
  const [slot] = slotsOf(world, "a");
  world.unfit.set("a", "full-disk");
  world.settle();
  assertEquals(slotsOf(world, "a"), []);
  assertEquals(wantedOwners(world), world.ring.slots.map(({ owner }) => owner?.id));
  assertEquals(world.entry(slot!).isr.length, 3);
  assert(followersOf(world.ring, slot!, placementOf(world.ring)).some(({ id }) => id === "a"));
  assertEquals(ringFromJson(ringToJson(world.ring)).nodes[0]!.unfit, "full-disk");
  world.unfit.clear();
  world.settle();
  assertEquals(wantedOwners(world), before);
});

Deno.test("with two unfit nodes the third owns everything, and with three no slot moves", () => {
  const world = threeNodes();
  const { slots } = world.ring;
  for (const id of ["a", "b", "c"]) world.unfit.set(id, "slow-disk");
  assertEquals(world.settle().ring.slots, slots);
  world.unfit.delete("c");
  assertEquals(slotsOf(world.settle(), "c").length, slots.length);
});

Deno.test("a slot of an unfit owner goes only to a replica that is in sync, alive and confirmed", () => {
  const world = cluster(["a", "b", "c"]);
  const owned = slotsOf(world, "a");
  world.unfit.set("a", "slow-disk");
  assertEquals(slotsOf(world.settle(), "a"), owned);
  world.living.get("c")!.unconfirmed = new Set([owned[0]!]);
  world.living.get("c")!.unusable = new Set([owned[1]!]);
  world.sync(["c"]);
  assertEquals(slotsOf(world.settle(), "a"), owned.slice(0, 2));
});

Deno.test("a single slot stays with its new owner when the old one has recovered", () => {
  const world = singleSlot();
  world.unfit.set("a", "full-disk");
  const { owner } = world.settle().entry(0);
  assert(owner?.id !== "a");
  assertEquals(unfitnessOf(world.ring, world.living.get("a")!.ref), "full-disk");
  world.unfit.clear();
  assertEquals(wantedOwners(world.settle()), [owner?.id]);
});

Deno.test("a failover prefers a fit survivor, but takes an unfit one over none", () => {
  for (const [unfit, fit] of [["b", "c"], ["c", "b"]] as const) {
    const world = singleSlot();
    world.unfit.set(unfit, "slow-disk");
    const { epoch } = world.settle().entry(0);
    world.kill("a");
    world.settle();
    assertEquals([world.entry(0).owner?.id, world.entry(0).epoch], [fit, epoch + 1]);
    assertEquals(world.ring.nodes[0]!.ref.id, fit);
    world.kill(fit);
    assertEquals(world.settle().entry(0).owner?.id, unfit);
  }
});

Deno.test("a verdict needs a lasting finding, and each relapse doubles the time to recover", () => {
  const world = threeNodes();
  let finding: Finding = "fit";
  const check: Check = { cause: "slow-disk", afterMs: 3000, find: ({ id }) => id === "a" ? finding : "fit" };
  const fitness = new Fitness([check]);
  let nowMs = 0;
  /** The seconds of this finding after which the verdict changes; Infinity if it does not within a minute. */
  const secondsToChange = (next: Finding, secondsMax = 60) => {
    finding = next;
    for (let seconds = 0; seconds <= secondsMax; seconds++) {
      const verdict = fitness.judge(world.view, nowMs += 1000).get("a");
      if (verdict === world.unfit.get("a")) continue;
      if (verdict === undefined) world.unfit.delete("a");
      else world.unfit.set("a", verdict);
      fitness.judge(world.settle().view, nowMs);
      return seconds;
    }
    return Infinity;
  };
  assertEquals(secondsToChange("unfit", 2), Infinity);
  assertEquals(secondsToChange("unclear"), Infinity);
  assertEquals(secondsToChange("unfit"), 3);
  assertEquals(secondsToChange("unclear"), Infinity);
  assertEquals(secondsToChange("fit"), 10);
  assertEquals(secondsToChange("unfit"), 3);
  assertEquals(secondsToChange("fit"), 20);
  assertEquals(secondsToChange("fit", 700), Infinity);
  assertEquals(secondsToChange("unfit"), 3);
  assertEquals(secondsToChange("fit"), 10);
});
