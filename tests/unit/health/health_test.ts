import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { ClusterView, memberNamed, slotsName } from "../../../core/health/cluster_view.ts";
import { healthOf } from "../../../core/health/health.ts";
import { reasonsAgainstMasterStop, reasonsAgainstStop } from "../../../core/health/survival.ts";
import { movesFor, movesText, rebalancedRing, ringWithNewcomer } from "../../../commands/status/moves.ts";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import { withoutMember } from "../../../core/ring/placement.ts";
import type { Ring } from "../../../core/ring/ring.ts";
import { connectionLost, otherProtocol } from "../../../core/rpc/errors.ts";
import { master, ref, REPLY, Told } from "../client/insight_world.ts";

const view = (told: Told) => new ClusterView(told.ring, told.servers);

function without(told: Told, id: string): Ring {
  const after = withoutMember(told.ring, ref(id));
  assert(typeof after === "object");
  return after;
}

const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i);

Deno.test("plan: a data node joins and gets the slots nearest to its label, from both neighbours", () => {
  const told = new Told();
  const joined = ringWithNewcomer(told.ring)!;
  assertEquals(joined.node.label, 102);
  const { moves, sizeUnknown, seconds } = movesFor(joined.ring, view(told));
  assertEquals(moves.map(({ from, to, handedOver }) => [from.id, to.id, handedOver]), [
    ["b", "new", range(86, 102)],
    ["a", "new", range(103, 119)],
  ]);
  // Each of them sends 17 slots of 1000 bytes and 10 keys, at 1000 bytes/s.
  assertEquals(moves.map(({ copied, keys, bytes }) => [copied.length, keys, bytes]), [
    [17, 170, 17_000],
    [17, 170, 17_000],
  ]);
  assertEquals([sizeUnknown, seconds], [[], 17]);
});

Deno.test("plan: a new data node is on a host of its own, unless all others are on one", () => {
  const { ring } = new Told();
  const nodes = ring.nodes.map((node) => ({ ...node, address: `h:${node.label}` }));
  const together = { ...ring, nodes, standbys: [] };
  assertEquals([ring, together].map((each) => ringWithNewcomer(each)!.node.zone), [undefined, "h"]);
});

Deno.test("plan: a data node is drained; what is in sync already is not copied, and an unknown size is named", () => {
  const told = new Told();
  told.change((entry, slot) => slot === 40 ? { ...entry, isr: [...entry.isr, ref("a")] } : entry);
  const { moves } = movesFor(without(told, "b"), view(told));
  assertEquals(moves.map(({ from, to }) => [from.id, to.id]), [["b", "a"]]);
  assertEquals(moves[0]!.handedOver, range(35, 102));
  assertEquals(moves[0]!.copied, range(35, 102).filter((slot) => slot !== 40));
  told.kill("b");
  const { sizeUnknown, seconds } = movesFor(without(told, "b"), view(told));
  assertEquals([sizeUnknown.length, seconds], [67, 0]);
});

Deno.test("plan: the replicas of a standby that leaves are rebuilt elsewhere", () => {
  const told = new Told(["s", "t"]);
  told.ring = { ...told.ring, copies: 2 };
  told.change((entry) => ({ ...entry, isr: [entry.owner!, ref("s")] }));
  const { moves } = movesFor(without(told, "s"), view(told));
  assertEquals(moves.map(({ from, to, copied, handedOver }) => [from.id, to.id, copied.length, handedOver]), [
    ["a", "t", 69, []],
    ["b", "t", 68, []],
  ]);
});

Deno.test("plan: a rebalance copies nothing to a node that does not answer, and says so", () => {
  for (const dead of ["b", "s"]) {
    const told = new Told();
    told.kill(dead);
    told.change((entry) => ({ ...entry, owner: ref("a"), isr: [ref("a")] }));
    const { what, after } = rebalancedRing(told.ring, false);
    const planned = movesFor(after, view(told));
    assertEquals(planned.moves.map(({ to }) => to.id), [dead === "b" ? "s" : "b"]);
    assertMatch(movesText(after, what, planned), /^.* does not answer, and gets nothing/);
  }
});

Deno.test("plan: nothing moves in a stable cluster; the last data node cannot go", () => {
  const told = new Told();
  assertEquals(movesFor(told.ring, view(told)), { moves: [], sizeUnknown: [], seconds: 0, down: [] });
  const alone = { ...told.ring, nodes: told.ring.nodes.slice(0, 1) };
  assert(typeof withoutMember(alone, ref("a")) === "string");
});

Deno.test("can-stop: an in-sync replica elsewhere must be alive, and minInSync kept", () => {
  const told = new Told();
  assertEquals(reasonsAgainstStop(view(told), ref("a")), []);
  assertEquals(reasonsAgainstStop(view(told), ref("s")), []);
  told.replies.get("b")!.minInSync = 2;
  assertEquals(reasonsAgainstStop(view(told), ref("s")), [
    "slots 35..102: writes would stop: 1 replica would be in sync, minInSync is 2",
  ]);
  told.kill("s");
  assertEquals(reasonsAgainstStop(view(told), ref("a")), [
    "slots 0..34, 103..136: no other server with an in-sync replica answers",
  ]);
});

Deno.test("can-stop: while one replica of a slot is down, the others stay", () => {
  const told = new Told(["s", "t"]);
  assertEquals(reasonsAgainstStop(view(told), ref("s")), []);
  told.change((entry, slot) => slot > 4 ? entry : { ...entry, isr: [ref("a"), ref("s")] });
  assertEquals(reasonsAgainstStop(view(told), ref("s")), [
    "slots 0..4: 1 replica would be left. Wait until another server has caught up",
  ]);
});

Deno.test("can-stop: a server that is down counts among the replicas, if it is to stay", () => {
  const told = new Told(["s"]);
  told.ring = { ...told.ring, copies: 3 };
  told.change((entry) => ({ ...entry, isr: ["a", "b", "s"].map(ref) }));
  assertEquals(reasonsAgainstStop(view(told), ref("s")), []);
  told.kill("b");
  told.change((entry) => ({ ...entry, owner: ref("a"), isr: ["a", "s"].map(ref) }));
  assertEquals(reasonsAgainstStop(view(told), ref("s")), [
    "slots 0..136: 1 replica would be left. Wait until another server has caught up",
  ]);
  const nodes = told.ring.nodes.filter(({ ref }) => ref.id === "a");
  told.ring = { ...told.ring, nodes };
  assertEquals(reasonsAgainstStop(view(told), ref("s")), [], "one of two may stop");
});

Deno.test("can-stop: without an active master no node takes over; the last master stays", () => {
  const told = new Told();
  told.masters = [master(":1", false)];
  for (const id of ["a", "s"]) {
    assertEquals(reasonsAgainstStop(view(told), ref(id)), [
      "no active master answers, so the others would not go on without it",
    ]);
  }
  assertEquals(reasonsAgainstMasterStop(view(told), ":1").length, 1);
  told.masters = [master(":1", true), master(":2", false)];
  assertEquals(reasonsAgainstMasterStop(view(told), ":1"), []);
});

Deno.test("nodes are found by address, port and id", () => {
  const { ring } = new Told();
  const local = { ...ring, nodes: [{ ...ring.nodes[0]!, address: "127.0.0.1:9701" }] };
  for (const name of ["a", ":9701", "127.0.0.1:9701"]) assertEquals(memberNamed(local, name).ref, ref("a"));
  assertEquals(memberNamed(local, "s:1").ref, ref("s"));
  assertThrows(
    () => memberNamed(local, "b"),
    KvError,
    'the cluster has no node "b". Its nodes are: 127.0.0.1:9701, s:1',
  );
});

/** The state, and what the problems are about. */
function judged({ ring, servers }: Told): [string, ...string[]] {
  const { state, problems } = healthOf(ring, servers);
  return [state, ...problems.map(({ what }) => what)];
}

const B_SLOTS = "slots 35..102";

Deno.test("verdict: all is served and in sync", () => {
  assertEquals(judged(new Told()), ["healthy"]);
});

Deno.test("verdict: no server returns the ring", () => {
  const { state, problems } = healthOf(undefined, []);
  assertEquals([state, problems.length], ["unavailable", 1]);
});

Deno.test("verdict: a master that has never reached ZooKeeper says so", () => {
  const reply = { ...REPLY, role: "master", active: false, ringVersion: 0, coordinator: "suspended" };
  const { problems } = healthOf(undefined, [{ address: "m:1", node: undefined, reply }]);
  assertEquals(problems[0]!.what, "ZooKeeper does not answer to m:1");
});

Deno.test("verdict: a lease that has lapsed counts only if it cannot come back", () => {
  const told = new Told();
  told.tell(5, { lacksLease: true });
  told.kill("s");
  assertEquals(judged(told)[0], "degraded");
  told.masters = [master(":1", undefined)];
  assertMatch(judged(told)[1]!, /^slot 5: no reads or writes: standby s:1/);
});

Deno.test("verdict: an owner that has been replaced, and has no lease, does not serve", () => {
  const told = new Told();
  told.tell(5, { lacksLease: true });
  told.change((entry, slot) => slot === 5 ? { ...entry, owner: ref("s"), epoch: 2, isr: [ref("s")] } : entry);
  told.kill("s");
  assertEquals(judged(told)[1], "slot 5: no server with an in-sync replica answers: standby s:1");
});

Deno.test("verdict: beside a halted master, nobody is told to start another", () => {
  const told = new Told();
  const reply = { ...REPLY, role: "master", active: false, halted: "a:1 has a newer ring" };
  told.masters = [{ address: ":1", node: undefined, reply }];
  const { problems } = healthOf(told.ring, told.servers);
  assertEquals(problems.length, 1);
  assertMatch(problems[0]!.todo, /accept-ring/);
});

Deno.test("verdict: a dead data node, whose replicas are in sync elsewhere", () => {
  const told = new Told();
  told.kill("b");
  assertEquals(judged(told), [
    "unavailable",
    `${B_SLOTS}: data node b:1 does not answer; standby s:1 has an in-sync replica`,
    "data node b:1 does not answer",
  ]);
});

Deno.test("verdict: no replica in sync is alive, and all that would do are named", () => {
  const told = new Told();
  told.kill("b", "s");
  assertEquals(
    judged(told)[1],
    `${B_SLOTS}: no server with an in-sync replica answers: data node b:1 or standby s:1`,
  );
});

Deno.test("verdict: a restarted process that the ring does not list yet serves nothing", () => {
  const told = new Told();
  told.replies.get("b")!.node = { id: "b", incarnation: 2 };
  for (let slot = 35; slot <= 102; slot++) told.tell(slot, { serving: false });
  assertEquals(judged(told), [
    "unavailable",
    `${B_SLOTS}: data node b:1 has restarted, and does not serve yet`,
    "data node b:1 has restarted, and is not in the ring yet",
  ]);
  told.kill("b");
  told.replies.get("s")!.node = { id: "s", incarnation: 2 };
  const { problems } = healthOf(told.ring, told.servers);
  assertEquals(
    problems[0]!.what,
    `${B_SLOTS}: data node b:1 does not answer; standby s:1 has an in-sync replica`,
  );
  assert(!problems.some(({ todo }) => todo.includes("force-owner")));
});

Deno.test("verdict: slots that their owner does not serve, by its reasons", () => {
  const told = new Told();
  for (const slot of [5, 6, 130]) told.tell(slot, { serving: false, reason: "damaged" });
  told.tell(7, { serving: false, reason: "promised" });
  assertEquals(judged(told), [
    "unavailable",
    "slots 5..6, 130: not served by data node a:1: damaged",
    "slot 7: not served by data node a:1: promised",
  ]);
});

Deno.test("verdict: one node is newer than the ring, and serves", () => {
  const told = new Told();
  told.change((entry, slot) => slot === 40 ? { ...entry, owner: ref("a"), epoch: 2 } : entry);
  assertEquals(judged(told), ["healthy"]);
});

Deno.test("verdict: too few replicas for minInSync", () => {
  const told = new Told();
  told.replies.get("a")!.minInSync = 3;
  assertEquals(judged(told), [
    "unavailable",
    "slots 0..34, 103..136: no writes, only reads: 2 replicas are in sync, minInSync is 3",
  ]);
});

Deno.test("verdict: a full disk, of a data node and of a standby", () => {
  for (const [id, state] of [["b", "unavailable"], ["s", "degraded"]] as const) {
    const told = new Told();
    told.replies.get(id)!.refusesWrites = "the disk is full";
    assertEquals(judged(told), [
      state,
      `${id === "b" ? "data node" : "standby"} ${id}:1 refuses writes: the disk is full`,
    ]);
  }
});

Deno.test("verdict: quarantined replicas, until an operator removes them", () => {
  const told = new Told();
  told.replies.get("s")!.aside = [3, 4];
  assertEquals(judged(told), [
    "degraded",
    "standby s:1 keeps quarantined replicas of slots 3..4, which may have acknowledged writes that are lost elsewhere",
  ]);
});

Deno.test("verdict: fewer nodes than replicas, or one that catches up", () => {
  const two = new Told([]);
  assertEquals(judged(two), ["healthy"]);
  two.ring = { ...two.ring, copies: 3 };
  assertEquals(judged(two), [
    "degraded",
    "data node a:1 has not caught up yet with slots 35..102",
    "data node b:1 has not caught up yet with slots 0..34, 103..136",
    "there should be 3 replicas of each key, but there are only 2 nodes",
  ]);
  const told = new Told(["s", "t"]);
  told.change((entry, slot) => slot < 2 ? { ...entry, isr: entry.isr.slice(0, 2) } : entry);
  assertEquals(judged(told), ["degraded", "standby t:1 has not caught up yet with slots 0..1"]);
});

Deno.test("verdict: masters and coordinator", () => {
  const told = new Told();
  told.masters = [master(":1", undefined), master(":2", false)];
  const then = "Until one does, failed servers are not replaced, and no server can join or leave";
  assertEquals(judged(told), ["degraded", `no active master answers (:1). ${then}`]);
  told.masters = [master(":2", false)];
  assertEquals(judged(told), ["degraded", `no active master answers. ${then}`]);
  told.masters = [master(":1", undefined), master(":2", undefined), master(":3", true)];
  assertEquals(judged(told), ["degraded", "only 1 of 3 masters answers, not :1, :2"]);
  told.masters = [master(":1", undefined), master(":2", true), master(":3", false)];
  assertEquals(judged(told), ["healthy"]);
  told.masters[0] = {
    address: ":1",
    node: undefined,
    error: new UnreachableError("the time limit has passed"),
  };
  assertEquals(judged(told), ["degraded", "only 2 of 3 masters answer, not :1, which hangs"]);
  told.masters = [master(":2", true)];
  told.replies.get("a")!.coordinator = "suspended";
  assertEquals(judged(told), [
    "degraded",
    "ZooKeeper does not answer to a:1. Until it does, failed servers are not replaced",
  ]);
});

Deno.test("verdict: a data node with more than twice the mean, once all moves are over", () => {
  const told = new Told();
  const [first] = told.ring.nodes;
  const more = [2, 4, 6].map((label) => ({
    ...first!,
    ref: ref(`n${label}`),
    address: `n${label}:1`,
    label,
  }));
  const { problems } = healthOf({ ...told.ring, nodes: [...told.ring.nodes, ...more] }, told.servers);
  assertEquals(problems.at(-1), {
    state: "degraded",
    what: "data node b:1 has 65 slots, more than twice the mean of 27",
    todo: "kv admin rebalance gives all data nodes the same share",
    slots: [],
    kind: "balance",
    commands: ["kv admin rebalance"],
  });
});

Deno.test("verdict: replicas that had diverged", () => {
  const told = new Told();
  told.replies.get("b")!.mismatches = [{ slot: 40, lsn: 7, wrong: [ref("s")], agoMs: 180_000 }];
  assertEquals(judged(told), [
    "degraded",
    "3 minutes ago, the replica of slot 40 on standby s:1 was found to differ from the others. kv replaces it",
  ]);
});

Deno.test("verdict: an empty cluster has no owners", () => {
  const told = new Told([]);
  told.kill("a", "b");
  told.change(() => ({ owner: undefined, epoch: 0, isr: [], isrSeq: 0 }));
  assertEquals(judged(told)[1], "slots 0..136: no data node has joined yet");
});

Deno.test("verdict: beside a halted master, an empty ring brings no advice to start an empty node", () => {
  const told = new Told([]);
  told.kill("a", "b");
  told.change(() => ({ owner: undefined, epoch: 0, isr: [], isrSeq: 0 }));
  const [first] = told.masters;
  told.masters[0] = { ...first!, reply: { ...first!.reply!, active: false, halted: "a:1 has ring 9" } };
  const { problems } = healthOf(told.ring, told.servers);
  assertMatch(problems.find(({ slots }) => slots.length > 0)!.todo, /kv admin accept-ring/);
  for (const { todo } of problems) assert(!todo.includes("kv data"), todo);
});

Deno.test("names of slots", () => {
  assertEquals([[3], [3, 4], [1, 3, 4, 5, 9]].map(slotsName), ["slot 3", "slots 3..4", "slots 1, 3..5, 9"]);
});

Deno.test("verdict: a refused login is not taken for a cluster that is down", () => {
  const whatOf = (error: KvError) =>
    healthOf(undefined, [{ address: "a:1", node: undefined, error }]).problems[0]!.what;
  assertMatch(
    whatOf(new KvError("forbidden", "the server's password is another")),
    /cannot log in: .*password is another/,
  );
  assertMatch(whatOf(otherProtocol("a:1", "tls")), /cannot log in: .*set KV_TLS/);
  assertEquals(
    whatOf(otherProtocol("a:6379", "redis")),
    "a:6379 does not answer (that is a Redis port; try 9666)",
  );
  assertEquals(whatOf(connectionLost("a:1", "ECONNREFUSED")), "no server answers");
});

Deno.test("an overloaded node gets a note, and the cluster stays healthy", () => {
  const { ring, servers } = new Told();
  const busy = servers.map((server) =>
    server.address === "a:1" ? { ...server, reply: { ...server.reply!, waitingClients: 50 } } : server
  );
  const { state, notes } = healthOf(ring, busy);
  assertEquals(state, "healthy");
  assertMatch(notes.join(" "), /is overloaded.*: 50 at a:1\./);
});
