/** ZooKeeper's short and long time limits, on simulated machines. */

import { assert, assertEquals } from "@std/assert";
import { isStraggler, membersOf } from "../../../core/ring/ring.ts";
import { Fleet, type Host } from "../../sim/peers/fleet.ts";
import { Operator } from "../../sim/peers/operator.ts";
import { nodeAddress } from "../../sim/peers/server.ts";
import { assertWhole, delayTo, primaryFirst, start } from "./helpers.ts";

const zooKeeperOf = ({ machine }: Host) => machine.program!.zooKeeper;
const isPatient = (host: Host) => zooKeeperOf(host).server?.setup.isPatient === true;
const startsOf = (hosts: readonly Host[]) => hosts.map((host) => zooKeeperOf(host).starts);

function leads(host: Host): boolean {
  const { server } = zooKeeperOf(host);
  return server !== undefined && server.quorum?.leader === server;
}

function stragglersAt({ machine }: Host): string[] {
  return membersOf(machine.program!.node.ring!).filter(isStraggler).map(({ address }) => address);
}

const SLOWNESS: Record<string, (fleet: Fleet, host: Host) => void> = {
  "a late link": (fleet, host) => delayTo(fleet, host, 700),
  "a slow disk": (_, { machine }) => machine.disk!.delaySyncs(700),
};

/** The master notices a slow disk only while it has work. */
async function writeFor(fleet: Fleet, forMs: number): Promise<void> {
  void fleet.keepWriting(fleet.hosts);
  await fleet.pass(forMs);
  fleet.stopWriting();
}

async function untilRead(fleet: Fleet, host: Host): Promise<number> {
  const startMs = fleet.around.scheduler.nowMs;
  assertEquals(await fleet.lostKeys([host]), []);
  return fleet.around.scheduler.nowMs - startMs;
}

for (const [name, slowDown] of Object.entries(SLOWNESS)) {
  for (const [when, afterMs, withinMs] of [["at once", 0, 30_000], ["later", 30_000, 10_000]] as const) {
    Deno.test(`patience: a failover works beside ${name}, if the primary dies ${when}`, async () => {
      const fleet = new Fleet(3);
      const [primary, heir, slow] = await primaryFirst(fleet, await fleet.found());
      assert(await fleet.write(fleet.hosts));
      slowDown(fleet, slow);
      await writeFor(fleet, afterMs);
      const before = startsOf([heir, slow]);
      primary.machine.kill("process");
      assert(await untilRead(fleet, heir) < withinMs);
      assert(isPatient(heir) && isPatient(slow));
      // Once a slow voter is known to be left out, no restart remains for the failover to wait for.
      if (afterMs > 0) assertEquals(startsOf([heir, slow]), before);
      assertEquals(fleet.violations, []);
    });
  }
}

Deno.test("patience: a machine that is too late for its greetings still makes a majority", async () => {
  const fleet = new Fleet(4);
  const [primary, heir, slow] = await primaryFirst(fleet, await fleet.found());
  assert(await fleet.write(fleet.hosts));
  delayTo(fleet, slow, 1200);
  await fleet.pass(3000);
  primary.machine.kill("process");
  assert(await untilRead(fleet, heir) < 30_000);
});

Deno.test("patience: a slow disk that the ring does not mark costs a failover no further wait", async () => {
  const fleet = new Fleet(3, { stragglers: "stay" });
  const [primary, heir, slow] = await primaryFirst(fleet, await fleet.found());
  assert(await fleet.write(fleet.hosts));
  slow.machine.disk!.delaySyncs(700);
  await fleet.pass(15_000);
  primary.machine.kill("process");
  assert(await untilRead(fleet, heir) < 8000);
});

Deno.test("patience: no ordinary fault lengthens the limits, or restarts a ZooKeeper", async () => {
  const fleet = new Fleet(5);
  const hosts = await fleet.found();
  // This straggler meets the short limits.
  hosts[2].machine.disk!.delaySyncs(60);
  await writeFor(fleet, 12_000);
  const messages: string[] = [];
  fleet.onLine = (_, text) => void (text.includes("limits") && messages.push(text));
  const faults: ((host: Host) => void)[] = [
    ({ machine }) => machine.kill("process"),
    ({ machine }) => machine.pause(),
    (host) => fleet.isolate(host),
  ];
  for (const fault of faults) {
    for (const host of hosts.slice(0, 2)) {
      assertEquals(stragglersAt(host), [nodeAddress(hosts[2].address)]);
      fault(host);
      await fleet.pass(15_000);
      fleet.around.network.healAll();
      host.machine.resume();
      start(host);
      await writeFor(fleet, 15_000);
    }
  }
  assertEquals(messages, []);
});

for (const hasForgotten of [false, true]) {
  const when = hasForgotten
    ? "after a firewall has forgotten the idle connections"
    : "at any moment of a round";
  Deno.test(`patience: a hung leader beside a mild straggler restarts nobody, ${when}`, async () => {
    const fleet = new Fleet(5);
    const [, , slow] = await primaryFirst(fleet, await fleet.found());
    slow.machine.disk!.delaySyncs(60);
    for (const phaseMs of [0, 250, 500, 750]) {
      await writeFor(fleet, 12_000);
      await fleet.pass(500 + phaseMs);
      const leader = fleet.hosts.find(leads)!;
      const others = fleet.hosts.filter((host) => host !== leader);
      assertEquals(stragglersAt(leader), [nodeAddress(slow.address)]);
      const before = startsOf(others);
      if (hasForgotten) fleet.elections.forgetIdleConnections();
      leader.machine.pause();
      await fleet.pass(6000);
      assertEquals(startsOf(others), before);
      leader.machine.resume();
    }
  });
}

Deno.test("patience: the time that Java takes to start does not count against the short limits", async () => {
  const fleet = new Fleet(6);
  const hosts = await fleet.found();
  for (const { machine } of hosts) machine.kill("power");
  const two = hosts.slice(0, 2);
  start(...two);
  zooKeeperOf(hosts[1]).javaStartMs = 20_000;
  assert(await fleet.write(two));
  assertEquals(startsOf(two), [1, 1]);
});

Deno.test("patience: the short limits return when all are well, one machine at a time", async () => {
  const fleet = new Fleet(7);
  const hosts = await fleet.found();
  delayTo(fleet, hosts[2], 700);
  await fleet.pass(30_000);
  const before = startsOf(hosts);
  await fleet.pass(60_000);
  assertEquals(hosts.map(isPatient), [true, true, true]);
  assertEquals(startsOf(hosts), before);
  delayTo(fleet, hosts[2], 0);
  for (let ms = 0; ms < 50_000; ms += 100) {
    await fleet.pass(100);
    assert(hosts.filter((host) => zooKeeperOf(host).server === undefined).length <= 1);
  }
  assertEquals(hosts.map(isPatient), [false, false, false]);
  assertEquals(startsOf(hosts), before.map((starts) => starts + 1));
  await assertWhole(fleet);
});

Deno.test("patience: the only two voters that are left keep their limits, since a restart would end the majority", async () => {
  const fleet = new Fleet(8);
  const [dead, ...two] = await fleet.found();
  delayTo(fleet, two[1], 700);
  await fleet.pass(30_000);
  dead.machine.kill("power");
  delayTo(fleet, two[1], 0);
  await fleet.pass(60_000);
  assertEquals(two.map(isPatient), [true, true]);
});

Deno.test("patience: a restart for other limits is no failed start", async () => {
  const fleet = new Fleet(9);
  const [, well, slow] = await fleet.found();
  for (const { machine } of fleet.hosts) machine.kill("power");
  delayTo(fleet, slow, 700);
  start(well, slow);
  const zooKeeper = zooKeeperOf(well);
  while (zooKeeper.starts === 0) await fleet.pass(100);
  // One start has really failed. A second would be followed by a trial.
  await fleet.run(zooKeeper.stop());
  await fleet.pass(30_000);
  assert(isPatient(well));
  assertEquals([zooKeeper.starts, zooKeeper.trials], [3, 0]);
});

Deno.test("patience: five voters leave a slow one out, with its data, until the next failure would need it", async () => {
  const fleet = new Fleet(10);
  const operator = await Operator.found(fleet);
  operator.add(2);
  await operator.settle();
  const [primary, second, slow, ...rest] = await primaryFirst(fleet, fleet.hosts);
  const warnings: string[] = [];
  fleet.onLine = (_, text) => void (text.includes("without its data") && warnings.push(text));
  delayTo(fleet, slow, 1200);
  await fleet.pass(100_000);
  assertEquals([primary, second, ...rest].filter(isPatient), []);
  primary.machine.kill("process");
  assert(await fleet.write([second, ...rest], 5000));
  assertEquals([second, ...rest].filter(isPatient), []);
  await fleet.pass(20_000);
  assert([second, ...rest].every(isPatient));
  second.machine.kill("process");
  await fleet.pass(2000);
  assert(rest.every((host) => zooKeeperOf(host).server?.quorum !== undefined));
  assertEquals(warnings, []);
});

Deno.test("patience: a slow machine that cannot follow keeps ZooKeeper's data", async () => {
  const fleet = new Fleet(11);
  const [, , slow] = await primaryFirst(fleet, await fleet.found());
  // The others keep their short limits.
  for (const host of fleet.hosts) {
    const zooKeeper = zooKeeperOf(host);
    const run = zooKeeper.start.bind(zooKeeper);
    if (host !== slow) zooKeeper.start = (setup) => run({ ...setup, isPatient: false });
  }
  slow.machine.disk!.delaySyncs(700);
  await writeFor(fleet, 90_000);
  assertEquals(zooKeeperOf(slow).server?.quorum, undefined);
  assert(zooKeeperOf(slow).hasData());
});
