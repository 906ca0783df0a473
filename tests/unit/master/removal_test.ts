/** The master's decisions about an operator's drains, and about keep-only. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Circumstances, withDrained, withOnly } from "../../../core/master/removal.ts";
import { membersOf, type Ring } from "../../../core/ring/ring.ts";
import { cluster, type World } from "./world.ts";

function circumstancesOf({ ring, answers, living }: World): Circumstances {
  return { ring, answers, policy: { hasVoters: true }, minInSync: 2, isLost: ({ id }) => !living.has(id) };
}

function accepted(decided: Ring | string): Ring {
  assert(typeof decided !== "string", `${decided}`);
  return decided;
}

const idsOf = (ring: Ring): string[] => membersOf(ring).map(({ ref }) => ref.id);

Deno.test("drain: a drained machine stays out of the ring, although it registers again", () => {
  const world = cluster(["a", "b"]);
  const { ref } = world.start("c", "data");
  world.settle();
  world.become(accepted(withDrained(circumstancesOf(world), ref)));
  assertEquals(idsOf(world.settle().ring), ["a", "b"]);
  world.start("c", "data", 2);
  assertEquals(idsOf(world.settle().ring), ["a", "b"]);
});

Deno.test("keep-only: the machine must be in sync and certain of it, and then nobody joins", () => {
  const world = cluster(["a", "b", "c"]);
  const kept = world.living.get("c")!;
  const decide = () => withOnly(circumstancesOf(world), kept.ref);
  world.sync(["c"], (slot) => slot !== 0);
  assertMatch(`${decide()}`, /may lack writes of slots 0\./);
  world.sync(["c"]);
  kept.unconfirmed.add(7);
  assertMatch(`${decide()}`, /may lack writes of slots 7\./);
  kept.unconfirmed.clear();
  world.become(accepted(decide()));
  world.start("d", "data");
  assertEquals(idsOf(world.settle().ring), ["c"]);
});
