/** Reads at a follower: a router in the process of a node that owns no slot, under `reads: followers`. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith } from "../../../core/acl/rules.ts";
import { raisedFloor } from "../../../core/keyspace/floors.ts";
import { groupOf } from "../../../core/keyspace/groups.ts";
import { type Effect, rowName, RowType, Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { RouterConnection } from "../../../core/node/redis/router_connection.ts";
import { TrackedKeys } from "../../../core/node/redis/tracked_keys.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import { TrackingBudget } from "../../../core/router/tracking/budget.ts";
import { prefixName } from "../../../core/txn/delegation/names.ts";
import type { KeyPosition } from "../../../proto/gen/kv/v1/redis.ts";
import { Grant } from "../../../proto/gen/kv/v1/txn.ts";
import type { Machine } from "../../sim/machine.ts";
import { localRouter } from "./local.ts";
import { world } from "./world.ts";

const LAYOUTS = [{ msn: 1 }, { msn: 4, hash: "crc16" }, { msn: 13 }] as const;
/** Longer than the time between two heartbeats, after which a follower has applied all that has committed. */
const SETTLED_MS = 400;

async function atFollower(config: Parameters<typeof world>[0] = { msn: 1 }) {
  const base = await world({ reads: "followers", ...config });
  const { stage, run } = base;
  const machines = stage.cluster.names.map((name) => stage.machine(name) as Machine<DataNode>);
  const node = machines.find(({ program }) => program?.ownership?.owners.size === 0)!;
  const keyspaceEvents = new KeyspaceEvents();
  /** What the router has reported of each read. */
  const outcomes: string[] = [];
  const login = async (caller: Caller, key = "k") => {
    const { router, senderOn } = localRouter(base, node, caller, { readsAtFollowers: true, keyspaceEvents });
    const open = () => router.open({ message() {}, gap() {}, triedFollower: (each) => outcomes.push(each) });
    const connect = () => senderOn(open());
    // The first reads open the stream to the node, and make it ask for leases.
    for (let tries = 0; connect()(`get ${key}`).atOnce === undefined; tries++) {
      assert(tries < 10, "the follower gets a lease");
      await stage.pass(SETTLED_MS);
    }
    /** Sends a command on a new connection, and resolves with its reply and what was reported of it. */
    const read = async (text: string) => {
      outcomes.length = 0;
      return `${await run(connect()(text))} (${outcomes.join()})`;
    };
    return { open, senderOn, connect, read };
  };
  const ownerNode = (key: string) => (stage.ownerOf(key) as Machine<DataNode>).program!;
  const ownerOf = (key: string) => ownerNode(key).ownership.ownerAt(stage.cluster.slotOf(key));
  const { storage } = node.program!;
  await base.call("set k 1");
  return {
    ...base,
    ...await login(MEMBER),
    login,
    node,
    storage,
    outcomes,
    keyspaceEvents,
    ownerNode,
    ownerOf,
    /** Runs commands at the owners, and waits until the follower has applied them. */
    async prepare(...texts: string[]) {
      for (const text of texts) await base.call(text);
      await stage.pass(SETTLED_MS);
    },
    /** Keeps the follower from applying records, until the returned function is called. */
    stopApplying() {
      const { commit } = storage;
      storage.commit = () => [];
      return () => {
        storage.commit = commit;
        return stage.pass(2 * SETTLED_MS);
      };
    },
    /** Logs a record in the key's slot, and resolves with what `then` returns at the moment of its commit. */
    commit<T>(key: string, effect: Effect, then?: () => T) {
      const { appender } = ownerOf(key);
      const lsn = appender.appendEffects(() => [effect], false);
      return run(
        new Promise((resolve, failed) =>
          appender.whenCommitted(lsn, { done: () => resolve(then?.()), failed })
        ),
      );
    },
  };
}

for (const layout of LAYOUTS) {
  const name = JSON.stringify(layout);

  Deno.test(`a follower answers short reads by itself ${name}`, async () => {
    const { prepare, read } = await atFollower(layout);
    await prepare("mset a 2 b 3", "hset h f v", "zadd z 1 m", "set t 4 ex 1000");
    assertEquals(await read("get k"), "1 (local)");
    assertEquals(await read("mget a b k none t"), "2 3 1 nil 4 (local)");
    assertEquals(await read("hgetall h; zrange z 0 -1; exists a"), "f v m 1 (local)");
    assertMatch(await read("get h"), /^WRONGTYPE.*\(local\)$/);
    assertEquals(await read("set k 2"), "OK ()");
  });

  Deno.test(`dirty rows: a follower shows a write that it has not applied ${name}`, async () => {
    const { prepare, read, call, client, run, stopApplying, keysBeside } = await atFollower(layout);
    const [other] = keysBeside("k", "other", 1);
    const fields = Array.from({ length: 400 }, (_, i) => `field${i} ${"v".repeat(50)}`).join(" ");
    await prepare(`set ${other} 0`, "set gone 1", `hset h ${fields}`);
    const resume = stopApplying();
    await Promise.all([call("set k 2"), call("del gone"), call(`hset h field7 ${"w".repeat(50)}`)]);
    await run(client.put("new", "3"));
    assertEquals(await read("get k"), "2 (uncommitted)");
    assertEquals(await read("exists gone"), "0 (uncommitted)");
    assertEquals(await read("get new"), "3 (uncommitted)");
    assertEquals(await read("hget h field7"), `${"w".repeat(50)} (uncommitted)`);
    assertEquals(await read(`get ${other}`), "0 (local)");
    await resume();
    assertEquals(await read("mget k gone new"), "2 nil 3 (local)");
  });

  Deno.test(`a flush shows at a follower at once ${name}`, async () => {
    const { read, call, stopApplying } = await atFollower(layout);
    const resume = stopApplying();
    await call("ping; flushall async");
    assertMatch(await read("get k"), /^nil \((uncommitted|no_lease)\)$/);
    await resume();
    assertEquals(await read("get k"), "nil (local)");
  });

  Deno.test(`second try: reads behind a forwarded command are answered here, in order ${name}`, async () => {
    const { prepare, connect, run, stage, outcomes } = await atFollower(layout);
    await prepare("set a 2", "set b 3");
    const send = connect();
    const replies = [send("set k 5")];
    outcomes.length = 0;
    await stage.pass(0.01);
    replies.push(send("get a"), send("get b"), send("ttl a"), send("set a 6"), send("get a"));
    const order: number[] = [];
    replies.forEach((reply, i) => reply.then(() => order.push(i)));
    assertEquals(await run(Promise.all(replies)), ["OK", "2", "3", "-1", "OK", "6"]);
    assertEquals(order, [0, 1, 2, 3, 4, 5]);
    assertEquals(outcomes.slice(0, 3), ["local", "local", "command"]);
  });
}

Deno.test("order: a read does not overtake its connection's write", async () => {
  const { connect, run, outcomes } = await atFollower();
  const send = connect();
  outcomes.length = 0;
  assertEquals(await run(Promise.all([send("set k 2"), send("get k")])), ["OK", "2"]);
  assertEquals(outcomes, ["order"]);
});

/** Commits `k` = 5 at a slot that has borrowed the key, and keeps the write-back from arriving. */
async function writeElsewhere({ stage, call, ownerNode, ownerOf }: Awaited<ReturnType<typeof atFollower>>) {
  const { cluster } = stage;
  const lower = [..."abcdefghijlmnopqrstuvwxyz"].find((key) => cluster.slotOf(key) < cluster.slotOf("k"))!;
  const grantor = ownerNode("k").transactions.of(ownerOf("k"))!;
  const { receive } = grantor;
  grantor.receive = (message) => {
    const isWriteBack = message.body?.$case === "exchange" && message.body.exchange.records.length > 0;
    if (!isWriteBack) receive.call(grantor, message);
  };
  assertEquals(await call(`mset ${lower} 0 k 5`), "OK");
  return () => void (grantor.receive = receive);
}

Deno.test("an unapplied grant: a follower does not miss the holder's write", async () => {
  const scene = await atFollower({ msn: 13 });
  scene.stopApplying();
  const writeBack = await writeElsewhere(scene);
  const reply = scene.read("get k");
  writeBack();
  assertEquals(await reply, "5 (uncommitted)");
});

Deno.test("an applied grant: a follower does not miss the holder's write", async () => {
  const scene = await atFollower({ msn: 13 });
  const { read, stage, keysBeside, storage } = scene;
  const writeBack = await writeElsewhere(scene);
  await stage.pass(SETTLED_MS);
  assertEquals(await read(`get ${keysBeside("k", "other", 1)[0]}`), "nil (local)");
  const reply = read("get k");
  writeBack();
  assertEquals(await reply, "5 (delegated)");
  await stage.pass(5000);
  assert(storage.rowCount(stage.cluster.slotOf("k"), Space.Grants) > 0, "the holder's row stays");
  assertEquals(await read("get k"), "5 (local)");
});

Deno.test("an applied grant: a group or a prefix covers its keys, until the holder's row changes", async () => {
  const { commit, connect, stage, storage } = await atFollower();
  const grant = async (...names: string[]) => {
    const grant = {
      id: undefined,
      through: undefined,
      names: names.map(bytesFromBinary),
      lost: false,
      lsn: 0,
    };
    const row = { type: RowType.String, value: Grant.encode(grant).finish(), expiresAtMs: 0 };
    await commit("k", { space: Space.Grants, key: "1", row, expired: false });
    await stage.pass(SETTLED_MS);
    return ["k", "q:a:1", "q:b:1"].filter((key) => connect()(`get ${key}`).atOnce === undefined);
  };
  assertEquals(await grant(groupOf(rowName(0, "q:a:2"), storage.options.settings)!), ["q:a:1"]);
  assertEquals(await grant(prefixName(rowName(0, "q"))), ["q:a:1", "q:b:1"]);
  assertEquals(await grant(rowName(0, "k"), rowName(1, "q:a:1")), ["k"]);
  assertEquals(await grant(), []);
});

Deno.test("floors: a follower does not show a key that an unapplied floor has flushed", async () => {
  const { commit, read } = await atFollower();
  assertEquals(await commit("k", raisedFloor(0), () => read("get k")), "nil (uncommitted)");
});

Deno.test("slot clock: a key is forwarded once the owner's clock may have reached its expiry", async () => {
  const { prepare, read, stage, node } = await atFollower();
  const { promiseMs } = node.program!.ownership;
  await prepare(`set t 1 px ${2 * SETTLED_MS + promiseMs}`);
  assertEquals(await read("get t"), "1 (local)");
  await stage.pass(SETTLED_MS + promiseMs / 4);
  assertEquals([await read("get t"), await read("exists t")], ["1 (expiry)", "1 (expiry)"]);
});

Deno.test("slot clock: a hash is forwarded once the owner's clock may have reached a field's expiry", async () => {
  const { prepare, read, stage, node } = await atFollower();
  const { promiseMs } = node.program!.ownership;
  await prepare("hset h f 1 g 2", `hpexpire h ${2 * SETTLED_MS + promiseMs} fields 1 f`);
  assertEquals(await read("hget h f"), "1 (local)");
  await stage.pass(SETTLED_MS + promiseMs / 4);
  assertEquals([await read("hget h f"), await read("hlen h")], ["1 (expiry)", "2 (expiry)"]);
});

Deno.test("slot clock: times, idle times and whole databases come from the owner", async () => {
  const { prepare, read } = await atFollower();
  await prepare("hset h f 1", "xgroup create s g $ mkstream");
  const commands = [
    ...["ttl", "pttl", "expiretime", "pexpiretime", "object idletime", "touch", "dump"].map((name) =>
      `${name} k`
    ),
    ...["httl", "hpttl", "hexpiretime", "hpexpiretime"].map((name) => `${name} h fields 1 f`),
    ...["dbsize", "scan 0", "keys *", "randomkey", "time", "ttl k"].map((text) => `get k; ${text}`),
    "xpending s g",
    "xinfo consumers s g",
  ];
  for (const text of commands) assertMatch(await read(text), /\(command\)$/, text);
});

Deno.test("one clock reading: a read needs the leases of all its slots, at the same time", async () => {
  const { connect, stage, node, prepare } = await atFollower({ msn: 13 });
  const far = [..."abcdefghij"].find((key) => stage.ownerOf(key) !== stage.ownerOf("k"))!;
  await prepare(`set ${far} 2`);
  const { readLeases } = node.program!.transactions["parts"];
  const { whyNot } = readLeases;
  const asked: string[] = [];
  readLeases.whyNot = (slot, ...readings) => {
    asked.push(readings.join());
    // The process is suspended in the middle of the read.
    node.world!.clock.wallMs = () => readings[1] + 1;
    return whyNot.call(readLeases, slot, ...readings);
  };
  assertEquals(connect()(`mget k ${far}`).atOnce, "1 2");
  assertEquals(asked, [asked[0], asked[0]]);
  readLeases.whyNot = whyNot;
  Reflect.deleteProperty(node.world!.clock, "wallMs");
  stage.cluster.network.cut(stage.ownerOf(far).name, node.name);
  await stage.until("one lease ends", () => connect()(`get ${far}`).atOnce === undefined);
  assertEquals([connect()("get k").atOnce, connect()(`mget k ${far}`).atOnce], ["1", undefined]);
});

Deno.test("a follower that is cut off stops answering before a write commits without it", async () => {
  const { connect, stage, node, call } = await atFollower();
  for (const name of stage.cluster.names.filter((name) => name !== node.name)) {
    stage.cluster.network.cut(name, node.name);
    stage.cluster.network.cut(node.name, name);
  }
  assertEquals(connect()("get k").atOnce, "1");
  assertEquals(await call("set k 2"), "OK");
  assertEquals(connect()("get k").atOnce, undefined);
});

Deno.test("tracking: the owner invalidates a key that was read at a follower, once it changes", async () => {
  const { open, senderOn, stage, call, run, outcomes, node } = await atFollower();
  const lane = open();
  const send = senderOn(lane);
  const invalidated: unknown[] = [];
  const options = {
    tracksReads: true,
    skipsOwnWrites: false,
    invalidated: (keys: unknown) => invalidated.push(keys),
  };
  lane.track(options, new TrackingBudget(1000, 1 << 20, node.world!));
  assertEquals(send("get k").atOnce, "1");
  await stage.pass(SETTLED_MS);
  assertEquals(invalidated, []);
  await call("set k 2");
  await stage.pass(SETTLED_MS);
  assertEquals(invalidated.splice(0), [["k"]]);

  // The change commits before the owner hears that the key is tracked.
  const { prototype } = TrackedKeys;
  const { update } = prototype;
  const late: (() => void)[] = [];
  prototype.update = function (...request) {
    late.push(() => update.apply(this, request));
  };
  try {
    assertEquals(send("get k").atOnce, "2");
    await call("set k 3");
  } finally {
    prototype.update = update;
  }
  late.forEach((deliver) => deliver());
  await stage.pass(SETTLED_MS);
  assertEquals(invalidated.splice(0), [["k"]]);

  const forwarded = send("ttl other");
  await stage.pass(0.01);
  assertEquals(await run(Promise.all([forwarded, send("get k")])), ["-2", "3"]);
  assertEquals(outcomes.at(-1), "local");
  await call("del k");
  await stage.pass(SETTLED_MS);
  assertEquals(invalidated, [["k"]]);
});

Deno.test("WATCH and its EXEC go to the owner, and see a change after a read at the follower", async () => {
  const { open, senderOn, run, call } = await atFollower();
  const lane = open();
  const send = senderOn(lane);
  const watched = await run(
    new Promise<unknown>((resolve) => lane.watch(0, ["k"], resolve)),
  ) as KeyPosition[];
  assertEquals(send("get k").atOnce, "1");
  const exec = send("get k; get k", { watched });
  assertEquals([exec.atOnce, await run(exec)], [undefined, "1 1"]);
  await call("set k 2");
  assertEquals(await run(send("get k; get k", { watched })), "aborted");
});

Deno.test("a follower shows no key that the user may not read", async () => {
  const { login, read } = await atFollower();
  const ann = await login(new UserRights(userWith("ann", ["~own*", "+@all"]), "redis"), "own");
  assertEquals([await ann.read("get own"), await read("get k")], ["nil (local)", "1 (local)"]);
  assertEquals(ann.connect()("get k").atOnce, undefined);
});

Deno.test("a miss is forwarded while its notification is on", async () => {
  const { read, keyspaceEvents } = await atFollower();
  await keyspaceEvents.set("Em");
  assertEquals([await read("get none"), await read("get k")], ["nil (other)", "1 (local)"]);
});

Deno.test("a cold row is forwarded and loaded, and a corrupt one is forwarded", async () => {
  const { read, storage, stage, prepare, run } = await atFollower();
  const { entries } = storage.recovered;
  await prepare("set bad 2");
  await run(storage.checkpoint());
  storage.options.disk.isCold = () => true;
  entries.isInMemory = () => false;
  assertEquals(await read("get k"), "1 (storage)");
  await stage.pass(SETTLED_MS);
  assertEquals(await read("get k"), "1 (local)");
  storage.options.disk.isCold = () => false;
  entries.places.checksum = () => 0;
  assertEquals(await read("get bad"), "2 (storage)");
});

Deno.test("eviction: the owner learns which keys a follower has read, if its policy goes by reads", async () => {
  const { read, prepare, stage, client, run, ownerNode } = await atFollower();
  await prepare("set idle 1");
  const isFresh = (key: string) => ownerNode(key).storage.victims.useOf(0, 0, key)!.idleMs < 2000;
  for (const [policy, isReported] of [["allkeys-lru", true], ["allkeys-random", false]] as const) {
    await run(client.admin.setMaxmemory({ bytes: 1 << 30, policy }));
    await stage.pass(3000);
    assertEquals([await read("get k"), await read("exists idle")], ["1 (local)", "1 (local)"]);
    await stage.pass(SETTLED_MS);
    assertEquals([isFresh("k"), isFresh("idle")], [isReported, false]);
  }
});

Deno.test("a read waits for the next turn of a busy follower, but not for long", async () => {
  const { read, node } = await atFollower();
  const { prototype } = RouterConnection;
  const isFree = Object.getOwnPropertyDescriptor(prototype, "isFree")!;
  const { clock } = node.world!;
  let busyUntilMs = clock.monotonicMs() + 0.9;
  Object.defineProperty(prototype, "isFree", { get: () => clock.monotonicMs() > busyUntilMs });
  try {
    assertEquals(await read("get k"), "1 (local)");
    busyUntilMs = Infinity;
    assertEquals(await read("get k"), "1 (order)");
  } finally {
    Object.defineProperty(prototype, "isFree", isFree);
  }
});

Deno.test("an owner reads the slots that its node follows too, but not for a TTL", async () => {
  const base = await atFollower({ msn: 13 });
  const { stage, prepare, run } = base;
  const far = [..."abcdefghij"].find((key) => stage.ownerOf(key) !== stage.ownerOf("k"))!;
  await prepare(`set ${far} 2`);
  const node = stage.ownerOf("k") as Machine<DataNode>;
  const { router, senderOn } = localRouter(base, node, MEMBER, { readsAtFollowers: true });
  const send = (text: string) => senderOn(router.open({ message() {}, gap() {} }))(text);
  for (let i = 0; i < 5; i++) await Promise.all([send(`mget k ${far}`), stage.pass(SETTLED_MS)]);
  assertEquals(send(`mget k ${far}`).atOnce, "1 2");
  const reply = send(`get k; ttl ${far}`);
  assertEquals([reply.atOnce, await run(reply)], [undefined, "1 -1"]);
});
