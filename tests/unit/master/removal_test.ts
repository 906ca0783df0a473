/** The master's decisions about an operator's drains, and about keep-only. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type Circumstances, withDrained, withDrainUndone, withOnly } from "../../../core/master/removal.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { DEPARTURES_MAX, hasLeft, isDrained, withDepartures } from "../../../core/ring/departures.ts";
import { membersOf, type Ring } from "../../../core/ring/ring.ts";
import { Succession } from "../../../proto/gen/kv/v1/cluster.ts";
import { cluster, type World } from "./world.ts";

function circumstancesOf({ ring, answers, living }: World): Circumstances {
  return { ring, answers, policy: { hasVoters: true }, minInSync: 2, isLost: ({ id }) => !living.has(id) };
}

function accepted(decided: Ring | string | KvError): Ring {
  assert(typeof decided !== "string" && !(decided instanceof KvError), `${decided}`);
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

/** As for separate processes, whose master has the default `minInSync` although the nodes have 2. */
function withoutVoters(world: World): Circumstances {
  const succession = Succession.decode(new Uint8Array(0));
  const answers = new Map(
    Array.from(
      world.answers,
      ([key, answer]) => [key, { ...answer, succession: { ...succession, minInSync: 2 } }],
    ),
  );
  return { ...circumstancesOf(world), answers, policy: undefined, minInSync: 1 };
}

Deno.test("drain: only live nodes count as remaining, against the minInSync that they report", () => {
  const world = cluster(["a", "b", "c"]);
  const { ref } = world.living.get("b")!;
  assert(isDrained(accepted(withDrained(withoutVoters(world), ref)), "b"));
  world.kill("c");
  assertMatch(
    `${withDrained(withoutVoters(world), ref)}`,
    /needs 2 servers \(minInSync\), and only 1 would be left/,
  );

  const undecided = withDrained({ ...withoutVoters(world), isLost: () => false }, ref);
  assert(undecided instanceof KvError, "a node that has just died is not lost yet");
  assertEquals(undecided.code, "unavailable");
});

Deno.test("drain: a node that was given up can be drained, and then stays out", () => {
  const world = cluster(["a", "b", "c"]);
  world.sync(["a", "b"]);
  const { ref } = world.living.get("c")!;
  world.kill("c");
  world.silentMs = 60_000;
  assertEquals(idsOf(world.settle().ring), ["a", "b"]);
  world.become(accepted(withDrained(withoutVoters(world), ref)));
  world.start("c", "data", 2);
  assertEquals(idsOf(world.settle().ring), ["a", "b"]);
  world.become(accepted(withDrainUndone(withoutVoters(world), ref)));
  assertEquals(idsOf(world.settle().ring).toSorted(), ["a", "b", "c"]);
});

Deno.test("drain: it cannot be undone for a machine that has left", () => {
  const world = cluster(["a", "b"]);
  const { ref } = world.start("c", "data");
  world.settle();
  world.become(accepted(withDrained(circumstancesOf(world), ref)));
  assert(!isDrained(accepted(withDrainUndone(circumstancesOf(world), ref)), "c"));
  assert(hasLeft(world.settle().ring, "c"));
  assertMatch(`${withDrainUndone(circumstancesOf(world), ref)}`, /cannot join again/);
});

Deno.test("drain: a full record forgets nodes that were given up first, and never a drain in progress", () => {
  const departure = (id: string, isDrained: boolean) => ({ id, address: `${id}:1`, isDrained });
  const many = (isDrained: boolean) =>
    Array.from({ length: DEPARTURES_MAX }, (_, i) => departure(`${isDrained} ${i}`, isDrained));
  const drained = withDepartures(cluster(["a", "b"]).ring, [departure("b", true), departure("gone", true)]);
  assert(isDrained(withDepartures(drained, many(false)), "gone"));
  const full = withDepartures(drained, many(true));
  assert(isDrained(full, "b"));
  assertEquals(full.departed?.length, DEPARTURES_MAX + 1);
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
