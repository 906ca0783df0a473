/** Faults of a machine's ZooKeeper: what kv repairs, what it leaves alone, and what it advises. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertRejects } from "@std/assert";
import { replaceFileNow } from "../../../core/platform/replace_file.ts";
import { Origin } from "../../../proto/gen/kv/v1/peers.ts";
import { Fleet, type Host } from "../../sim/peers/fleet.ts";
import { Operator } from "../../sim/peers/operator.ts";
import { SERVER_DIRECTORY } from "../../sim/peers/zookeeper.ts";
import { assertWhole, generationOf, moveTo, start, todoOf } from "./helpers.ts";

function zooKeeperOf({ machine }: Host) {
  return machine.program!.zooKeeper;
}

Deno.test("repairs: a damaged list of voters costs ZooKeeper its data, also after a new secret", async () => {
  const fleet = new Fleet(41);
  const [first, second, damaged] = await fleet.found();
  await fleet.withClient([first], ({ admin }) => admin.rotateSecret());
  await assertWhole(fleet);
  fleet.damageVoterList(damaged);
  fleet.isolate(damaged);
  assert(await fleet.write([first, second]));
  start(damaged);
  await fleet.pass(30_000);
  assertEquals(zooKeeperOf(damaged).hasData(), false);
  fleet.around.network.healAll();
  await assertWhole(fleet);
});

for (const data of ["intact", "lost"]) {
  Deno.test(`repairs: nothing is fenced while Java is broken, and ZooKeeper's data is ${data}`, async () => {
    const fleet = new Fleet(42);
    const hosts = await fleet.found();
    const { id } = generationOf(hosts[0])!;
    // The first machine would be the founder.
    const broken = hosts.slice(data === "lost" ? 1 : 0).slice(0, 2).map(zooKeeperOf);
    for (const zooKeeper of broken) {
      zooKeeper.brokenJava = "java: not found";
      void zooKeeper.stop();
      if (data === "lost") zooKeeper.setAside();
    }
    void fleet.keepWriting(hosts);
    await fleet.pass(90_000);
    assertEquals(fleet.failedWrites, 0);
    const [problem] = (await fleet.health(hosts)).problems;
    assertMatch(problem!.what, /cannot run on 10.0.0.[12]:9666 and 10.0.0.[23]:9666: java: not found/);
    await assertRejects(() => fleet.recover(hosts[1]), Error, "ZooKeeper cannot run");
    for (const zooKeeper of broken) zooKeeper.brokenJava = undefined;
    await assertWhole(fleet);
    assertEquals(generationOf(hosts[0])!.id === id, data === "intact");
  });
}

Deno.test("repairs: ZooKeepers that cannot start with their data, but can without, get new data", async () => {
  const fleet = new Fleet(43);
  const hosts = await fleet.found();
  assert(await fleet.write(hosts));
  for (const zooKeeper of hosts.map(zooKeeperOf)) {
    zooKeeper.isDataCorrupt = true;
    void zooKeeper.stop();
  }
  await fleet.untilStatus(hosts, "founded", () => generationOf(hosts[0])!.origin === Origin.COMPLETE_DATA);
  await assertWhole(fleet);
});

Deno.test("repairs: a failover takes seconds although a firewall has forgotten the idle connections", async () => {
  const fleet = new Fleet(44);
  const hosts = await fleet.found();
  for (let round = 0; round < 3; round++) {
    fleet.elections.forgetIdleConnections();
    const leader = hosts.find((host) =>
      zooKeeperOf(host).server!.quorum!.leader === zooKeeperOf(host).server
    )!;
    leader.machine.kill("power");
    const { scheduler } = fleet.around;
    const sinceMs = scheduler.nowMs;
    assert(await fleet.write(hosts.filter((host) => host !== leader)));
    assert(scheduler.nowMs - sinceMs < 8000, `it took ${scheduler.nowMs - sinceMs} simulated ms`);
    start(leader);
    await assertWhole(fleet);
  }
});

Deno.test("advice: while no data is missing, it names the flags or the machines, and no loss", async () => {
  const fleet = new Fleet(45);
  const hosts = await fleet.found();
  const addresses = ["10.0.1.1", "10.0.1.2", "10.0.1.3"];
  const restart = async (peersOf: (index: number) => readonly string[]) => {
    for (const [i, host] of hosts.entries()) {
      moveTo(host, addresses[i]!, []);
      host.peers = peersOf(i);
    }
    start(...hosts);
    await fleet.pass(15_000);
    return await todoOf(fleet, [hosts[0]]);
  };
  const typo = await restart((i) => i === 0 ? ["10.0.1.1", "10.0.1.22", "10.0.1.3"] : addresses);
  assertMatch(typo, /^correct --peers/);
  const surplus = await restart(() => [...addresses, "10.0.1.4"]);
  assertMatch(surplus, /^start 10.0.1.4:9666 with the same --peers/);
  assertNotMatch(`${typo} ${surplus}`, /--accept-data-loss/);
  await restart(() => addresses);
  await assertWhole(fleet);
});

Deno.test("advice: if ZooKeeper's data is lost while one machine has old flags, its restart helps", async () => {
  const fleet = new Fleet(48);
  const operator = await Operator.found(fleet);
  const leaving = operator.members[0]!;
  operator.add(1);
  await operator.settle();
  await operator.drain(leaving);
  await operator.untilRetired(leaving);
  leaving.machine.kill("power");
  await operator.settle();

  const { members } = operator;
  const [stale, ...others] = members as [Host, Host, Host];
  for (const host of members) host.peers = members.map(({ address }) => address);
  for (const host of others) fleet.loseZooKeeperData(host);
  start(...others);
  await fleet.pass(30_000);
  const todo = await todoOf(fleet, members);
  assertMatch(todo, /^correct --peers: restart/);
  assertNotMatch(todo, /--accept-data-loss/);

  stale.machine.kill("process");
  start(stale);
  await operator.settle();
  assertEquals(generationOf(stale)!.origin, Origin.COMPLETE_DATA);
});

Deno.test("advice: a blocked port comes before the advice to wait", async () => {
  const fleet = new Fleet(46);
  const hosts = await fleet.found();
  hosts[2].machine.kill("process");
  start(hosts[2]);
  zooKeeperOf(hosts[2]).javaStartMs = 25_000;
  zooKeeperOf(hosts[2]).firewall.set("10.0.0.2:9666", [10666]);
  await fleet.pass(10_000);
  assertMatch(await todoOf(fleet, hosts), /^open the firewall between all machines for port 10666/);
});

Deno.test("advice: machines that run, but do not reach each other, are not given up", async () => {
  const fleet = new Fleet(47);
  const hosts = await fleet.found();
  const [first, second, third] = hosts;
  for (const { machine } of hosts) machine.kill("power");
  fleet.isolate(first);
  start(first, second);
  await fleet.pass(15_000);
  const { problems } = await fleet.health(hosts);
  assertMatch(problems[0]!.what, /no contact with 10.0.0.[12]:9666, which is running/);
  assertNotMatch(problems.map(({ todo }) => todo).join(), /--accept-data-loss/);

  second.machine.kill("power");
  await fleet.pass(3000);
  assertMatch(await todoOf(fleet, hosts), /kv admin recover 10.0.0.1:9666 --accept-data-loss/);
  fleet.around.network.healAll();
  start(second, third);
  await assertWhole(fleet);
});

Deno.test("advice: a survivor whose ring is unreadable does not count as empty", async () => {
  const fleet = new Fleet(48);
  const hosts = await fleet.found();
  const [survivor] = hosts;
  for (const { machine } of hosts) machine.kill("power");
  const disk = survivor.machine.disk!.copy();
  replaceFileNow(disk, `${SERVER_DIRECTORY}/node`, "ring.json", new Uint8Array(500));
  survivor.machine.disk!.putBack(disk);
  start(survivor);
  await fleet.pass(15_000);
  assertMatch(await todoOf(fleet, [survivor]), /ring.json is missing or corrupt. Keep its directory/);
  start(...hosts);
  await assertWhole(fleet);
});
