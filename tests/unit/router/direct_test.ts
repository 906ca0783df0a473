/** The direct path: a router in the process of a slot's owner. Under leases, a read's reply shows that it took it. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { CommandError } from "../../../core/keyspace/protocol/reply.ts";
import { RowType } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { UnreachableError } from "../../../core/platform/errors.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import type { Machine } from "../../sim/machine.ts";
import { localRouter } from "./local.ts";
import { world } from "./world.ts";

const ONLY_OWN = new UserRights(userWith("ann", ["~own*", "+@all"]), "redis");

async function atOwner(config: Parameters<typeof world>[0] = { msn: 1 }) {
  const base = await world({ reads: "leased", ...config });
  const node = base.stage.ownerOf("k") as Machine<DataNode>;
  const login = async (caller: Caller) => {
    const { user, router, senderOn } = localRouter(base, node, caller);
    /** Each call makes a connection. */
    const connect = () => senderOn(base.connect(router).lane);
    const send = connect();
    await base.run(send("get k"));
    return { user, connect, send, lane: base.connect(router).lane };
  };
  await base.call("set k 1");
  const owner = node.program!.ownership.ownerAt(base.stage.cluster.slotOf("k"));
  const isolate = () => {
    const { network, names } = base.stage.cluster;
    for (const name of names.filter((name) => name !== node.name)) {
      network.cut(name, node.name);
      network.cut(node.name, name);
    }
  };
  return { ...base, ...await login(MEMBER), login, node, owner, isolate };
}

for (const msn of [1, 13]) {
  Deno.test(`a read completes at once, and the writes of a turn run once and share a record (${msn} slots)`, async () => {
    const { send, connect, run, owner } = await atOwner({ msn });
    assertEquals(send("get k").atOnce, "1");
    const { appender, lastLsn } = owner;
    const row = appender.row.bind(appender);
    let reads = 0;
    appender.row = (...what) => {
      reads += Number(what[1] === "k");
      return row(...what);
    };
    const replies = [send("incr k"), send("get k"), connect()("incr k"), connect()("incr k")];
    assertEquals(reads, 1);
    assertEquals(await run(Promise.all(replies)), ["2", "2", "3", "4"]);
    assertEquals([reads, owner.lastLsn - lastLsn], [1, 1]);
  });
}

Deno.test("a MULTI of reads and a WATCH complete at once", async () => {
  const { send, lane, owner } = await atOwner();
  assertEquals(send("get k; ttl k; exists none").atOnce, "1 -1 0");
  assertEquals(send("get k; dbsize; scan 0").atOnce, "1 1 0 k");
  let positions: number[] = [];
  lane.watch(0, ["k", "none"], (result) => {
    assert(!(result instanceof CommandError));
    positions = result.map(({ position }) => position);
  });
  assertEquals(positions, [owner.committedLsn, owner.committedLsn]);
});

Deno.test("a SCAN takes types and TTLs from the index, and lists no key that has expired", async () => {
  const { send, call, run, owner, node, login } = await atOwner();
  await call("rpush own-list a; pexpire own-list 1000000; hset own-hash f 1; sadd set a");
  const engine = node.program!.storage;
  const readRow = engine.readRow.bind(engine);
  let reads = 0;
  engine.readRow = (...what) => {
    reads++;
    return readRow(...what);
  };
  const sorted = (text = "") => text.split(" ").sort().join(" ");
  assertEquals(sorted(send("scan 0 count 99").atOnce), "0 k own-hash own-list set");
  assertEquals(send("scan 0 count 99 match own* type list").atOnce, "0 own-list");
  assertEquals((await login(ONLY_OWN)).send("scan 0 count 99 type hash").atOnce, "0 own-hash");
  assertEquals(reads, 0);
  const row = { type: RowType.String, value: bytesFromBinary("old"), expiresAtMs: 1 };
  const lsn = owner.appender.appendEffects(() => [{ space: 0, key: "k", row, expired: false }], false);
  await run(new Promise<void>((done, failed) => owner.appender.whenCommitted(lsn, { done, failed })));
  const reply = send("scan 0 count 99");
  assertEquals([reply.atOnce, sorted(await run(reply))], [undefined, "0 own-hash own-list set"]);
});

Deno.test("a read of a delegated key sees the holder's write", async () => {
  const { send, run, call, stage } = await atOwner({ msn: 13 });
  const { cluster } = stage;
  const lower = [..."abcdefghijlmnopqrstuvwxyz"].find((key) => cluster.slotOf(key) < cluster.slotOf("k"))!;
  for (let value = 2; value < 6; value++) await call(`mset ${lower} 0 k ${value}`);
  assertEquals(await run(send("get k")), "5");
});

Deno.test("a read does not show a key gone before its expiry is logged", async () => {
  const { send, run, owner } = await atOwner();
  const row = { type: RowType.String, value: bytesFromBinary("old"), expiresAtMs: 1 };
  const lsn = owner.appender.appendEffects(() => [{ space: 0, key: "k", row, expired: false }], false);
  await run(new Promise<void>((done, failed) => owner.appender.whenCommitted(lsn, { done, failed })));
  const reply = send("get k");
  assertEquals([reply.atOnce, await run(reply)], [undefined, "nil"]);
});

Deno.test("a read shows no write that has not committed", async () => {
  const { send, connect, stage, isolate } = await atOwner();
  isolate();
  void send("set k 2");
  assertEquals(connect()("get k").atOnce, "1");
  await stage.pass(5);
  assertEquals(connect()("get k").atOnce, undefined);
  assertEquals(connect()("dbsize").atOnce, undefined);
});

Deno.test("an owner without a lease serves nothing directly", async () => {
  const { connect, stage, isolate, owner } = await atOwner();
  isolate();
  await stage.until("the lease lapses", () => !owner.canServe);
  const replies: string[] = [];
  for (const text of ["set k 3 nx get", "get k"]) void connect()(text).then((reply) => replies.push(reply));
  await stage.pass(1);
  assertEquals([owner.state, replies], ["serving", []]);
});

Deno.test("each user has its own rights, and loses them with its stream", async () => {
  const { send, login, run, user } = await atOwner();
  const ann = await login(ONLY_OWN);
  assertEquals(send("get k").atOnce, "1");
  assertMatch(await run(ann.send("get k")), /^NOPERM/);
  assertMatch(String(await run(new Promise((done) => ann.lane.watch(0, ["k"], done)))), /NOPERM/);
  assertEquals(ann.send("get own").atOnce, "nil");
  const [done, denied] = await run(Promise.all([send("set k 2"), ann.send("set k 3")]));
  assertEquals([done, denied.split(" ")[0], send("get k").atOnce], ["OK", "NOPERM", "2"]);
  user.caller = ONLY_OWN;
  user.endStream();
  assertMatch(await run(send("get k")), /^NOPERM/);
});

Deno.test("a deposed owner's front end learns its replies by the write ID", async () => {
  const { send, connect, stage, node, run, call } = await atOwner();
  const { network, nodes } = stage.cluster;
  for (const { name } of nodes) if (name !== node.name) network.slow(name, node.name, 300);
  const replies = [send("incr k"), connect()("incr k")];
  await stage.pass(50);
  node.pause();
  network.reset(node.process!);
  await stage.until("another node owns the slot", () => stage.ownerOf("k") !== node);
  await stage.pass(1000);
  network.healAll();
  node.resume();
  assertEquals(await run(Promise.all(replies)), ["2", "3"]);
  assertEquals(await call("get k"), "3");
});

Deno.test("an open batch runs again if another record has come first", async () => {
  const { send, run, owner } = await atOwner();
  const first = send("incr k");
  const row = { type: RowType.String, value: bytesFromBinary("10"), expiresAtMs: 0 };
  owner.appender.appendEffects(() => [{ space: 0, key: "k", row, expired: false }], false);
  assertEquals(await run(Promise.all([first, send("incr k")])), ["11", "12"]);
});

Deno.test("a unit waits for its connection's earlier batch", async () => {
  const { send, connect, run, keysBeside, stage, node } = await atOwner({ msn: 13 });
  const [near] = keysBeside("k", "near", 1);
  const far = [..."abcdefghijlmnop"].find((key) => stage.ownerOf(key) !== node)!;
  const first = send(`mset ${far} 1 ${near} 1`);
  await stage.pass(0.01);
  const replies = [first, connect()("incr k"), send(`incr ${near}`), send(`get ${near}`)];
  assertEquals(await run(Promise.all(replies)), ["OK", "2", "2", "2"]);
});

Deno.test("each read goes by the present time", async () => {
  const { send, run, stage } = await atOwner();
  await run(send("pexpire k 1000"));
  const before = Number(send("pttl k").atOnce);
  await stage.pass(500);
  assert(Number(send("pttl k").atOnce) < before - 450);
});

Deno.test("a local stream outlasts silence and failed pings", async () => {
  const { send, stage, isolate, node, user } = await atOwner();
  const { endStream } = user;
  node.world!.transport.call = () => Promise.reject(new UnreachableError("no answer"));
  stage.cluster.masters[0]!.pause();
  isolate();
  void send("set k 2");
  await stage.pass(2000);
  assert(user.endStream === endStream, "the stream was opened again");
});
