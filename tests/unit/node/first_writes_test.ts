/** On a new cluster, ready means that a write can succeed. A node beside missing peers comes up all the same. */

import { assert, assertEquals } from "@std/assert";
import { Fleet } from "../../sim/peers/fleet.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { ThreeReplicas } from "./three_replicas.ts";

function newCluster(): Stage {
  const shape = { masters: 1, dataNodes: 1, standbys: 2, config: { minInSync: 2 } };
  return new Stage({ name: "founding", about: "", ...shape, script: () => Promise.resolve() });
}

Deno.test("ready: no new machine is, until a write has the replicas that it needs", async () => {
  const fleet = new Fleet(1);
  const hosts = fleet.add(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  for (const { machine } of hosts) machine.start();
  const first = () => hosts.find(({ machine }) => machine.ready)?.machine.program?.node;
  assert(await fleet.around.scheduler.runUntil(() => first() !== undefined, 60_000));
  assert(first()!.ring!.slots[0]!.isr.length >= 2);
});

Deno.test("ready: a data node waits for as long as its followers need to get in sync", async () => {
  const stage = newCluster();
  const { rings, dataNodes: [owner], standbys } = stage.cluster;
  stage.start(...stage.cluster.names);
  await stage.until("a standby is listed", () => (rings.ring?.standbys.length ?? 0) > 0);
  for (const standby of standbys) standby.pause("paused");
  await stage.pass(8000);
  assertEquals([rings.ring!.slots[0]!.isr.length, owner!.ready], [1, false]);
  for (const standby of standbys) standby.resume();
  await stage.until("it is ready", () => owner!.ready);
  assert(owner!.program!.ownership.owners.values().every((each) => each.writeRefusal() === undefined));
});

Deno.test("ready: separate processes can be started one after the other", async () => {
  const stage = newCluster();
  stage.start("master1", "client1");
  for (const node of stage.cluster.nodes) {
    node.start();
    await stage.until(`${node.name} is ready`, () => node.ready);
  }
});

Deno.test("ready: a node comes up beside missing peers, on its directory or on an empty one", async () => {
  const three = await ThreeReplicas.start({ minInSync: 2 });
  const [a, b, c] = three.nodes;
  for (const node of [b, c]) node.kill("process");
  await three.inSync(1);
  a.kill("process");
  three.stage.cluster.lose(b);
  b.start();
  await three.stage.until("the empty node is ready", () => b.ready);
  b.kill("process");
  await three.restart(a);
  await three.served();
  assertEquals(await three.valueOf("early"), "1");
});
