/** Votes and the verdict where several machines share a zone. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { viewOf } from "../../../core/health/cluster_view.ts";
import { reasonsAgainstZoneStop } from "../../../core/health/survival.ts";
import { zoneNamed } from "../../../core/health/zones.ts";
import { surveyOf } from "../../../core/membership/survey.ts";
import { wantedVoters } from "../../../core/membership/voters.ts";
import { Greeting } from "../../../proto/gen/kv/v1/peers.ts";
import { Fleet } from "../../sim/peers/fleet.ts";
import { assertWhole, start, votersOf } from "./helpers.ts";

/** The voters that should replace these. The machine `a2` is the second on the host `a`. */
function wanted(voting: string, spare: string, silent = ""): string | undefined {
  const all = `${voting} ${spare}`.trim().split(" ").map((name, i) => ({
    name,
    id: i + 1,
    address: [...name].join(":"),
  }));
  const voters = all.filter(({ name }) => voting.includes(name));
  const ringMembers = all.map(({ address }) => ({ nodeId: address, address }));
  const common = {
    ...Greeting.decode(new Uint8Array()),
    voters,
    votersVersion: 1,
    serves: true,
    ringMembers,
  };
  const [own, ...others] = all.filter(({ name }) => name !== silent).map(({ name, id, address }) => (
    { ...common, address, nodeId: address, voterId: id, zone: name[0]! }
  ));
  const chosen = wantedVoters(surveyOf(own!, { others, absent: [] }));
  return chosen?.map(({ address }) => address.replace(":", "")).sort().join(" ");
}

Deno.test("zones: the voters grow to five only if no zone gets three, or if one has most anyway", () => {
  assertEquals(wanted("a1 b1 c1", "a2 a3"), undefined);
  assertEquals(wanted("a1 b1 c1", "a2 a3", "a1"), undefined);
  assertEquals(wanted("a1 b1 c1", "a2 a3 b2"), "a1 a2 b1 b2 c1");
  assertEquals(wanted("a1 a2 a3", "a4 a5"), "a1 a2 a3 a4 a5");
});

Deno.test("zones: a zone that has most votes gives some up, once all voters serve", () => {
  assertEquals(wanted("a1 a2 a3 b1 c1", ""), "a1 b1 c1");
  assertEquals(wanted("a1 a2 a3 b1 c1", "c2"), "a1 a2 b1 c1 c2");
  assertEquals(wanted("a1 a2 b1", "c1"), "a1 b1 c1");
  assertEquals(wanted("a1 a2 a3 b1 c1", "", "b1"), undefined);
  assertEquals(wanted("a1 a2 a3 b1 b2", "b3"), undefined);
});

Deno.test("zones: a cluster that has grown in one zone survives its loss once it has three", async () => {
  const fleet = new Fleet(1);
  const add = async (...zones: string[]) => {
    const before = [...fleet.hosts];
    const added = fleet.add(zones.map((_, i) => `10.0.0.${before.length + i + 1}`), before);
    added.forEach((host, i) => host.zone = zones[i]!);
    start(...added);
    await fleet.pass(15_000);
    await assertWhole(fleet);
    return added;
  };
  const againstStop = async (zone: string) => {
    const view = await fleet.withClient(fleet.hosts, viewOf);
    return reasonsAgainstZoneStop(view, zoneNamed(view.ring, zone)!).join();
  };
  const east = await add("east", "east", "east");
  const west = await add("west");
  assertEquals((await fleet.health(west)).notes, [
    "The cluster would not survive the loss of zone east now.",
  ]);
  assertMatch(await againstStop("east"), /no majority would be left/);

  const north = await add("north");
  assertEquals(votersOf(west[0]!), ["10.0.0.1", "10.0.0.4", "10.0.0.5"]);
  assertEquals(await againstStop("east"), "");
  for (const { machine } of east) machine.kill("power");
  assert(await fleet.write([...west, ...north]));
  start(...east);
  await assertWhole(fleet);
});

Deno.test("zones: a voter that is down still counts for its named zone", async () => {
  const fleet = new Fleet(1);
  const founders = fleet.add(["10.0.0.1", "10.0.0.2", "10.0.0.3"], []);
  founders.forEach((host, i) => host.zone = ["west", "north", "east"][i]!);
  start(...founders);
  await assertWhole(fleet);
  const spares = fleet.add(["10.0.0.4", "10.0.0.5"], founders);
  for (const host of spares) host.zone = "east";
  start(...spares);
  await fleet.pass(15_000);
  await assertWhole(fleet);
  founders[2]!.machine.kill("power");
  for (let second = 0; second < 30; second++) {
    await fleet.pass(1000);
    assertEquals(votersOf(founders[0]!).length, 3, "east has three of five votes");
  }
});
