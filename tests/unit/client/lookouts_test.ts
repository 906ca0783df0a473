import { assertEquals } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { Upstreams } from "../../../core/router/upstreams.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { ringOf, Server, World } from "./world.ts";

/** Nodes at these hosts that have the same ring. The first owns all slots. */
async function nodesAt(hosts: readonly string[]) {
  const world = new World();
  const members = hosts.map((host, label) => ({
    ref: { id: `n${label}`, incarnation: 1 },
    address: `${host}:${7000 + label}`,
    label,
    leaving: false,
  }));
  const servers = await Promise.all(members.map((member) => new Server(world, member).start()));
  for (const server of servers) server.offer(ringOf(1, members, () => members[0]));
  /** Only this server learns that it has become the owner. */
  const promote = (server: Server, clusterId?: string) => {
    server.offer(ringOf(2, members, () => server.node, clusterId));
    server.versionTold = 2;
  };
  return { world, servers, promote, first: members[0]!.address };
}

function hostsOf(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `10.0.0.${i + 1}`);
}

Deno.test("a client subscribes to the ring at three machines, and at one server of each", async () => {
  const cases = [[["a", "a", "a"], 1], [["a", "a", "b", "b"], 2], [hostsOf(3), 3], [hostsOf(9), 3]] as const;
  for (const [hosts, streams] of cases) {
    const { world, servers, first } = await nodesAt(hosts);
    world.client([first]);
    await world.runMs(20_000);
    assertEquals(servers.reduce((sum, { watches }) => sum + watches, 0), streams, hosts.join());
  }
});

Deno.test("silent addresses delay the first ring by one check, however many they are", async () => {
  const { world, servers } = await nodesAt(hostsOf(3));
  for (const { process } of servers.slice(0, 2)) process.pause();
  const client = world.client(servers.map(({ node }) => node.address));
  assertEquals((await world.run(client.ring({ timeoutMs: 500 }))).version, 1);
});

Deno.test("a lookout that has restarted is subscribed to again", async () => {
  const { world, servers, promote, first } = await nodesAt(hostsOf(3));
  const client = world.client([first]);
  await world.runMs(1000);
  servers[2]!.kill();
  await world.runMs(1000);
  await servers[2]!.restart();
  await world.runMs(2000);
  promote(servers[2]!);
  await world.runMs(10);
  assertEquals((await client.ring()).version, 2);
});

Deno.test("another cluster at the address of a lookout is ignored", async () => {
  const { world, servers, promote, first } = await nodesAt(hostsOf(3));
  const client = world.client([first]);
  await world.runMs(1000);
  promote(servers[1]!, "another");
  await world.runMs(1000);
  assertEquals([(await client.ring()).version, world.logged], [1, []]);
});

Deno.test("an idle client finds a newer ring that none of its three machines has", async () => {
  const { world, servers, promote, first } = await nodesAt(hostsOf(7));
  const client = world.client([first]);
  await world.runMs(1000);
  for (const server of servers.filter(({ watches }) => watches === 0)) promote(server);
  await world.runMs(20_000);
  assertEquals((await client.ring()).version, 2);
});

Deno.test("a router whose requests an owner keeps refusing asks the other servers of that machine", async () => {
  const { world, servers, promote, first } = await nodesAt(["a", "a"]);
  const process = new SimProcess(world.scheduler, "router");
  const clock = new SimClock(process, new SeededRandom("clock"));
  const ports = { clock, random: new SeededRandom("router"), transport: world.transport(process), log() {} };
  const upstreams = new Upstreams({ ...ports, masters: [first] });
  await world.runMs(1000);
  const deposed = upstreams.ownerOf(0)!;
  promote(servers[1]!);
  clock.every(250, () => upstreams.refused(deposed, new KvError("unavailable", "it waits for a lease")));
  await world.runUntil(() => upstreams.ownerOf(0) !== deposed);
});
