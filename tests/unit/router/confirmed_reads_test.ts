/** Direct reads with the default settings: they run at once, and their replies wait for the followers. */

import { assert, assertEquals } from "@std/assert";
import { CommandError } from "../../../core/keyspace/protocol/reply.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { Transactions } from "../../../core/txn/transactions.ts";
import type { ReplicateBatch } from "../../../proto/gen/kv/v1/cluster.ts";
import type { Machine } from "../../sim/machine.ts";
import { intercept, observe } from "../txn/spies.ts";
import { localRouter } from "./local.ts";
import { world } from "./world.ts";

/** A router at the owner of the key `k`, whose value is 1. In a cluster of many slots, `near` is in another of them. */
async function atOwner(msn = 1) {
  const base = await world({ msn, syncNowBytesMax: 0 });
  const { stage, call, run } = base;
  const { cluster } = stage;
  const node = stage.ownerOf("k") as Machine<DataNode>;
  const isNear = (key: string) => stage.ownerOf(key) === node && cluster.slotOf(key) !== cluster.slotOf("k");
  const near = [..."abcdefghijlmnopqrstuvwxyz"].find(isNear) ?? "near";
  const { router, senderOn } = localRouter(base, node, MEMBER);
  const connect = () => senderOn(base.connect(router).lane);
  await call("set k 1");
  await call(`set ${near} 1`);
  for (const key of ["k", near]) await run(connect()(`get ${key}`));
  const followers = cluster.nodes.filter((each) => each !== node);
  /** The messages with brief heartbeats from now on. */
  const briefs: ReplicateBatch[] = [];
  cluster.network.onMessage = ({ message }) => {
    if ((message as Partial<ReplicateBatch>).heartbeat?.isBrief) briefs.push(message as ReplicateBatch);
  };
  return { ...base, connect, lane: base.connect(router).lane, node, near, followers, briefs };
}

/** Keeps the followers' answers from counting for this slot, until disposal. */
function withholding(slot: number): Disposable {
  return intercept(SlotOwner.prototype, "confirmedBy", (proceed, owner) => {
    if (owner.slot !== slot) proceed();
  });
}

/** Collects the replies in the order in which they come. */
function collect(replies: readonly Promise<string>[]): string[] {
  const got: string[] = [];
  for (const reply of replies) void reply.then((text) => got.push(text));
  return got;
}

Deno.test("confirmed reads: those of a turn need no batch, and share one heartbeat for all slots", async () => {
  const { connect, run, near, briefs, followers } = await atOwner(13);
  let batches = 0;
  using _ = observe(Transactions.prototype, "run", () => batches++);
  const pipeline = connect();
  const replies = [pipeline("get k"), pipeline(`get ${near}`), pipeline(`mget k ${near}`)];
  await Promise.resolve();
  replies.push(connect()("exists k"));
  assertEquals(replies.filter(({ atOnce }) => atOnce !== undefined), []);
  assertEquals(await run(Promise.all(replies)), ["1", "1", "1 1", "1"]);
  assertEquals(
    [batches, briefs.map(({ heartbeat }) => heartbeat!.slots.length)],
    [0, followers.map(() => 2)],
  );
});

Deno.test("confirmed reads: after a hidden pause, a deposed owner's front end shows nothing old", async () => {
  const { connect, lane, stage, node, call, run } = await atOwner();
  const { network, ensemble, names } = stage.cluster;
  const isolate = (isCut: boolean) => {
    ensemble.cut(node.name, isCut);
    for (const name of names.filter((name) => name !== node.name)) {
      network[isCut ? "cut" : "heal"](name, node.name);
      network[isCut ? "cut" : "heal"](node.name, name);
    }
  };
  node.pause("hidden");
  isolate(true);
  await stage.put("k", "2");
  await call("set new 1");
  node.resume();
  const replies = ["get k", "mget k new", "get k; dbsize", "del new", "set k 3 ifeq 2 get"].map((text) =>
    connect()(text)
  );
  const got = collect(replies);
  lane.watch(0, ["k"], (result) => got.push(result instanceof CommandError ? result.message : "watched"));
  await stage.pass(100);
  assertEquals(got, []);
  isolate(false);
  const [value, both] = await run(Promise.all(replies));
  assert(["2", "3"].includes(value!) && !both!.startsWith("1"), `${value}; ${both}`);
});

Deno.test("confirmed reads: a heartbeat that was sent before a read does not confirm it", async () => {
  const { connect, stage, node, followers: [late], briefs } = await atOwner();
  const { network } = stage.cluster;
  network.slow(late!.name, node.name, 50);
  const first = collect([connect()("get k")]);
  await stage.pass(20);
  assertEquals([first, briefs.length], [[], 2]);
  network.cut(node.name, late!.name);
  const second = collect([connect()("get k")]);
  await stage.pass(150);
  assertEquals([first, second], [["1"], []]);
});

Deno.test("confirmed reads: on a slow network, each waits for one round trip", async () => {
  const { connect, stage, node, followers, briefs } = await atOwner();
  const { network, scheduler } = stage.cluster;
  network.slow(followers[0]!.name, node.name, 50);
  const waitsMs: number[] = [];
  for (let i = 0; i < 100; i++) {
    const startMs = scheduler.nowMs;
    void connect()("get k").then(() => waitsMs.push(scheduler.nowMs - startMs));
    await stage.pass(1);
  }
  await stage.until("all have their replies", () => waitsMs.length === 100);
  assert(Math.max(...waitsMs) < 70, `${Math.max(...waitsMs)} ms`);
  assert(briefs.length < 150, `${briefs.length} heartbeats`);
});

Deno.test("confirmed reads: a follower that knows a later epoch ends the ownership", async () => {
  const { connect, stage, node, followers } = await atOwner();
  const owner = node.program!.ownership.ownerAt(0);
  stage.cluster.masters[0]!.kill("power");
  followers[0]!.program!.ownership.heard(0, owner.epoch + 1);
  const got = collect([connect()("get k")]);
  await stage.pass(10);
  assertEquals([got, owner.state], [[], "closed"]);
});

Deno.test("confirmed reads: each slot of a read is confirmed, and a slow one delays no other connection", async () => {
  const { connect, stage, near } = await atOwner(13);
  const pipeline = connect();
  let got: string[];
  {
    using _ = withholding(stage.cluster.slotOf(near));
    const replies = [connect()(`mget k ${near}`), pipeline(`strlen ${near}`), pipeline("type k")];
    got = collect([...replies, connect()("get k")]);
    await stage.pass(100);
    assertEquals(got.splice(0), ["1"]);
  }
  await stage.pass(500);
  assertEquals(got.toSorted(), ["1", "1 1", "string"]);
});

Deno.test("confirmed reads: a write waits behind them, and they run again in order if their owner closes", async () => {
  const { connect, stage, node, near, call, run } = await atOwner(13);
  const slot = stage.cluster.slotOf("k");
  const send = connect();
  let replies: Promise<string>[];
  {
    using _ = withholding(slot);
    replies = [send("get k"), send(`get ${near}`), send(`incr ${near}`), send(`get ${near}`)];
    await stage.pass(50);
    assertEquals(await call(`incrby ${near} 10`), "11");
    assertEquals(await call("set k 2"), "OK");
    void node.program!.stop();
    await stage.until("the slot has moved", () => !node.program?.ownership.owners.has(slot));
  }
  assertEquals(await run(Promise.all(replies)), ["2", "11", "12", "12"]);
});

Deno.test("confirmed reads: they ride on a write's message, and wait for no fsync", async () => {
  const { connect, stage, briefs } = await atOwner();
  for (const { disk } of stage.cluster.nodes) disk!.delaySyncs(500);
  let got: string[] = [];
  let hasRead = false;
  // The read arrives just before the record is sent.
  using _ = observe(SlotOwner.prototype, "recordAt", () => {
    if (!hasRead) got = collect([connect()("get k")]);
    hasRead = true;
  });
  const written = collect([connect()("set other 1")]);
  await stage.pass(50);
  assertEquals([got, written], [["1"], []]);
  assertEquals(briefs.map(({ records }) => records.length > 0), [true, true]);
});

Deno.test("confirmed reads: large replies that wait are bounded", async () => {
  const { connect, call, run } = await atOwner();
  const value = "v".repeat(100_000);
  await call(`set large ${value}`);
  let direct = 0;
  using _ = observe(Transactions.prototype, "read", () => direct++);
  const send = connect();
  const replies = await run(Promise.all(Array.from({ length: 60 }, () => send("get large"))));
  assert(replies.every((reply) => reply === value));
  assert(direct > 10 && direct < 50, `${direct} reads have run directly`);
  direct = 0;
  await run(send("get large"));
  assertEquals(direct, 1);
});
