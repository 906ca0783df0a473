/** How the voters of ZooKeeper change, and how survivors recover. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { viewOf } from "../../../core/health/cluster_view.ts";
import { reasonsAgainstStop } from "../../../core/health/survival.ts";
import { greet } from "../../../core/membership/greetings.ts";
import { surveyOf } from "../../../core/membership/survey.ts";
import { decide } from "../../../core/membership/decide.ts";
import { planRecovery } from "../../../core/membership/recovery.ts";
import { wantedVoters } from "../../../core/membership/voters.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { unknownMethod } from "../../../core/rpc/errors.ts";
import { Generation, Greeting, Origin, Voter } from "../../../proto/gen/kv/v1/peers.ts";
import { Fleet, type Host } from "../../sim/peers/fleet.ts";
import { assertWhole, start, todoOf, votersOf } from "./helpers.ts";

const PEERS = ["a:1", "b:1", "c:1"];

function greeting(address: string, fields: Partial<Greeting> = {}): Greeting {
  return { ...Greeting.decode(new Uint8Array()), address, nodeId: address, peers: PEERS, ...fields };
}

Deno.test("voters: all founders can be replaced by machines at other addresses", async () => {
  const fleet = new Fleet(1, { healAfterMs: 3000 });
  let hosts = [...await fleet.found()];
  for (const address of ["10.0.1.1", "10.0.1.2", "10.0.1.3"]) {
    assert(await fleet.write(hosts));
    const [dead, ...others] = hosts;
    dead!.machine.kill("power");
    hosts = [...others, ...fleet.add([address], others)];
    start(hosts[2]!);
    await fleet.untilStatus(hosts, "changed", () => votersOf(hosts[2]!).includes(address));
    await fleet.untilHealthy(hosts);
  }
  // The first of the new machines still has two founders in its flags.
  for (const { machine } of hosts) machine.kill("power");
  start(hosts[0]!, hosts[1]!);
  assert(await fleet.write(hosts));
  start(hosts[2]!);
  await assertWhole(fleet, hosts);
  assertEquals(votersOf(hosts[0]!), ["10.0.1.1", "10.0.1.2", "10.0.1.3"]);
});

Deno.test("voters: a fourth machine has no vote, and a fifth makes five voters", async () => {
  const fleet = new Fleet(2);
  const founders = await fleet.found();
  start(...fleet.add(["10.0.0.4"], founders));
  await fleet.pass(20_000);
  await fleet.untilHealthy(fleet.hosts);
  assertEquals(votersOf(founders[0]).length, 3);
  // Its preferred ID is that of a founder.
  start(...fleet.add(["10.0.1.1"], founders));
  await fleet.untilStatus(fleet.hosts, "five", () => votersOf(founders[0]).length === 5);
  await assertWhole(fleet);
});

Deno.test("voters: a dead machine can be drained, and its replacement then votes", async () => {
  const fleet = new Fleet(6, { healAfterMs: 3_600_000 });
  const [first, second, dead] = await fleet.found();
  const { self } = dead.machine.program!.node;
  const reasonsAgainst = ({ machine }: Host) =>
    fleet.withClient(
      [first, second],
      async (client) => reasonsAgainstStop(await viewOf(client), machine.program!.node.self),
    );
  assertEquals(await reasonsAgainst(first), []);
  dead.machine.kill("power");
  assert(await fleet.write([first, second]));
  assertMatch(await todoOf(fleet, [first, second]), /or an empty machine with the same command/);

  const [added] = fleet.add(["10.0.0.4"], [first, second]) as [Host];
  start(added);
  await fleet.pass(20_000);
  assertMatch((await reasonsAgainst(first)).join(), /no majority would be left: only 1 of the 3 voters/);
  await fleet.withClient([first], ({ admin }) => admin.drain(self));
  await assertWhole(fleet, [first, second, added]);
  assertEquals(votersOf(first), ["10.0.0.1", "10.0.0.2", "10.0.0.4"]);
  assertEquals(await reasonsAgainst(first), []);
});

Deno.test("voters: the status names a voter that is gone", async () => {
  const fleet = new Fleet(3, { healAfterMs: 3000, copies: 2 });
  const [first, second, third] = await fleet.found();
  third.machine.kill("power");
  await fleet.pass(30_000);
  assertMatch(await todoOf(fleet, [first, second]), /start another machine, empty, with a --peers/);
});

Deno.test("voters: only a machine that follows the leader, under an ID of its own, gets a vote", () => {
  const voters = [{ id: 1, address: "a:1" }];
  const own = greeting("a:1", { voters, votersVersion: 1, voterId: 1, serves: true });
  const wanted = (...others: Greeting[]) => wantedVoters(surveyOf(own, { others, absent: [] }));
  const second = greeting("b:1", { voterId: 2, serves: true });
  assertEquals(wanted(second), undefined);
  assertEquals(wanted(second, greeting("c:1", { voterId: 3 })), undefined);
  assertEquals(wanted(second, greeting("c:1", { voterId: 2, serves: true })), undefined);
  assertEquals(wanted(second, greeting("c:1", { voterId: 3, serves: true }))?.map(({ id }) => id), [1, 2, 3]);
});

Deno.test("voters: a spare must be in the ring, and is taken from the zone with the fewest votes", () => {
  const voters = PEERS.map((address, i) => ({ id: i + 1, address }));
  const machine = (address: string, voterId: number, zone: string) =>
    greeting(address, { voters, votersVersion: 1, voterId, serves: true, zone });
  const members = [machine("b:1", 2, "west"), machine("d:1", 4, "west"), machine("e:1", 5, "north")];
  const ringMembers = ["a:1", "b:1", "d:1", "e:1"].map((address) => ({ nodeId: address, address }));
  const own = { ...machine("a:1", 1, "east"), ringMembers };
  const wanted = (...others: Greeting[]) =>
    wantedVoters(surveyOf(own, { others, absent: [] }))?.map(({ address }) => address);
  // The voter c:1 was given up.
  assertEquals(wanted(...members), ["a:1", "b:1", "e:1"]);
  assertEquals(wanted(members[0]!, { ...machine("copy:1", 6, "south"), nodeId: "b:1" }), undefined);
});

Deno.test("voters: a disk from when the machine was the only voter does not elect itself", async () => {
  const fleet = new Fleet(4);
  const [survivor, second, third] = await fleet.found();
  await fleet.pass(2000);
  fleet.wipe(second);
  fleet.wipe(third);
  await fleet.pass(2000);
  await fleet.recover(survivor);
  await fleet.pass(10_000);
  assertMatch((await fleet.health([survivor])).problems[0]!.what, /only 10.0.0.1:9666 votes/);
  const old = survivor.machine.disk!.copy();
  start(second, third);
  await assertWhole(fleet);
  survivor.machine.kill("power");
  assert(await fleet.write([second, third]));
  survivor.machine.disk!.putBack(old);
  start(survivor);
  await assertWhole(fleet);
});

Deno.test("recover: a stale survivor serves, and the machine that returns quarantines what it lacked", async () => {
  const fleet = new Fleet(5);
  const [stale, returning, lost] = await fleet.found();
  assert(await fleet.write(fleet.hosts));
  await assertRejects(() => fleet.recover(stale), KvError, "needs no recovery");
  await fleet.pass(2000);
  stale.machine.kill("power");
  assert(await fleet.write([returning, lost]));
  assert(await fleet.write([returning, lost]));
  await fleet.pass(2000);
  returning.machine.kill("power");
  fleet.wipe(lost);
  start(stale);
  await fleet.pass(2000);
  await fleet.recover(stale);
  assertEquals(await fleet.lostKeys([stale]), fleet.acknowledged.slice(1));
  assertEquals(stale.machine.program!.node.ring!.forced?.map(({ by }) => by), ["the operator"]);

  start(returning, lost);
  const isOnlyQuarantine = ({ problems }: { problems: readonly { what: string }[] }) =>
    problems.length === 1 && /10.0.0.2:9666 keeps quarantined/.test(problems[0]!.what);
  await fleet.untilStatus(fleet.hosts, "quarantined", isOnlyQuarantine);
  assertEquals(fleet.violations, []);
});

Deno.test("greetings: a member follows a later generation of its peers, but not that of a stranger", () => {
  const generationOf = (number: number) => ({
    ...Generation.decode(new Uint8Array()),
    id: `${number}`,
    number,
    isOpen: true,
  });
  const own = greeting("a:1", { isMember: true, generation: generationOf(1) });
  const meeting = (address: string) => {
    const other = greeting(address, { isMember: true, serves: true, generation: generationOf(2) });
    const absent = [{ address: "c:1", cause: "silent", detail: "" } as const];
    return decide(surveyOf(own, { others: [other], absent })).kind;
  };
  assertEquals([meeting("b:1"), meeting("copy:1")], ["join", "stay"]);
});

Deno.test("greetings: voters that have yet to follow an upgrade or a rotation still have their data", () => {
  const first = { ...Generation.decode(new Uint8Array()), id: "first", number: 1, isOpen: true };
  const member = {
    isMember: true,
    canVote: true,
    clusterId: "cluster",
    ringVersion: 7,
    voters: PEERS.map((address) => ({ ...Voter.decode(new Uint8Array()), address })),
  };
  const decisions = [[Origin.UPGRADE, undefined] as const, [Origin.ROTATION, first] as const].map(
    ([origin, former]) => {
      const generation = { ...first, id: "second", number: 2, origin, ensembleId: former?.id };
      const own = greeting("a:1", { ...member, generation });
      // No ZooKeeper serves, because the leader restarts with its new certificate.
      return [true, false].map((canVote) => {
        const others = ["b:1", "c:1"].map((each) =>
          greeting(each, { ...member, canVote, generation: former })
        );
        return decide(surveyOf(own, { others, absent: [] })).kind;
      });
    },
  );
  assertEquals(decisions, [["stay", "found"], ["stay", "found"]]);
});

Deno.test("greetings: silence, a refused login and a refused call never count as empty", async () => {
  const errors = [
    new UnreachableError("silent"),
    new KvError("forbidden", "no such token"),
    unknownMethod("c:1"),
  ];
  const answersWith = (error?: Error) => {
    const call = (to: string) =>
      to === "c:1" && error ? Promise.reject(error) : Promise.resolve(greeting(to));
    return greet({ call } as unknown as Transport, "a:1", ["b:1", "c:1"]);
  };
  assertEquals(decide(surveyOf(greeting("a:1"), await answersWith())).kind, "found");
  for (const error of errors) {
    assertEquals(decide(surveyOf(greeting("a:1"), await answersWith(error))).kind, "stay");
  }

  // A machine that refuses the login or the call is running. So it cannot be given up.
  const survivor = greeting("a:1", { clusterId: "cluster", isMember: true, ringVersion: 7 });
  const plan = async (error: Error) => planRecovery(surveyOf(survivor, await answersWith(error)), false);
  assertEquals(await plan(errors[0]!), { survivors: ["a:1"], missing: ["c:1"] });
  for (const error of errors.slice(1)) await assertRejects(() => plan(error), KvError, "c:1 is running");
});

Deno.test("voters: a firewall between two ZooKeepers is reported, and the third machine may not stop", async () => {
  const fleet = new Fleet(1);
  const hosts = await fleet.found();
  const { firewall } = hosts[0].machine.program!.zooKeeper;
  firewall.set("10.0.0.2:9666", [3888]);
  const { problems } = await fleet.untilStatus(hosts, "degraded", ({ state }) => state === "degraded");
  assertMatch(problems[0]!.what, /^10.0.0.1:9666 cannot reach port 3888 of the machine 10.0.0.2:9666/);
  const view = await fleet.withClient(hosts, viewOf);
  const mayStop = hosts.map(({ machine }) =>
    reasonsAgainstStop(view, machine.program!.node.self).length === 0
  );
  assertEquals(mayStop, [true, true, false]);
  firewall.clear();
  await assertWhole(fleet);
});
