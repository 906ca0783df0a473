/** Pub/sub and keyspace notifications through routers, on a simulated cluster. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { fnv1a32, slotOf } from "../../../core/ring/keys.ts";
import { KEYLESS_SLOT } from "../../../core/router/routes.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { command, world as txnWorld } from "../txn/world.ts";
import { world } from "./world.ts";

Deno.test("messages reach the subscribers of all front ends", async (t) => {
  const { call, client, connect, newRouter, router, run, stage } = await world();
  const keyspaceEvents = new KeyspaceEvents();
  const other = newRouter({ keyspaceEvents });
  const near = connect();
  const far = connect(other);
  const sharded = connect(other);
  const received = async (connection: typeof near) => {
    await stage.pass(50);
    return connection.messages.splice(0);
  };

  await t.step("once for each matching subscription, in the publisher's order", async () => {
    await run(Promise.all([near.subscribe("channel", "news"), far.subscribe("channel", "news", "sport")]));
    await run(Promise.all([far.subscribe("pattern", "n*"), sharded.subscribe("shard", "news")]));
    const publisher = connect();
    const counts = ["publish news 1", "publish news 2", "spublish news 3"].map((text) =>
      publisher.send(text)
    );
    assertEquals(await run(Promise.all(counts)), ["3", "3", "1"]);
    assertEquals(await received(near), ["news 1", "news 2"]);
    assertEquals(await received(far), ["news 1", "n* news 1", "news 2", "n* news 2"]);
    assertEquals(await received(sharded), ["news 3"]);
    assertEquals([...await run(router.census("channel", {}))].sort(), [["news", 2], ["sport", 1]]);
    assertEquals([...await run(router.census("channel", { pattern: "s*" }))], [["sport", 1]]);
  });

  await t.step("once for a MULTI over several slots, and not at all if it is aborted", async () => {
    const connection = connect();
    await call("set a 1; set b 1; set c 1; publish sport goal");
    const watched = await run(connection.watch("a"));
    await call("set a 2");
    assertEquals(await run(connection.send("set b 2; publish sport foul", { watched })), "aborted");
    assertEquals(await received(far), ["sport goal"]);
  });

  await t.step("not after the connection has unsubscribed or gone", async () => {
    near.lane.unsubscribe("channel", ["news"]);
    far.lane.close();
    await stage.pass(50);
    assertEquals(await call("publish news 4"), "0");
  });

  await t.step(
    "notifications come from commands, native writes and expiry, as far as the front end asks",
    async () => {
      const listener = connect(other);
      await run(Promise.all([listener.subscribe("pattern", "__key*"), near.subscribe("pattern", "__key*")]));
      const events = async () => (await received(listener)).map((text) => text.replace("__key* __key", ""));
      await call("set k 0");
      assertEquals(await events(), []);
      await run(keyspaceEvents.set("KA"));
      await call("set k 1; del k");
      await run(client.put("k", "1"));
      await run(client.add("k"));
      await run(client.delete("k"));
      assertEquals(
        await events(),
        ["set", "del", "set", "incrby", "del"].map((event) => `space@0__:k ${event}`),
      );
      await run(keyspaceEvents.set("Ex"));
      await run(connect().send("set k 1 px 100", { db: 3 }));
      await stage.pass(3000);
      assertEquals(await events(), ["event@3__:expired k"]);
      assertEquals(near.messages, []);
    },
  );
});

for (const msn of [1, 13]) {
  Deno.test(`a read of an absent key sends keymiss once, and a flush sends no del: ${msn} slots`, async () => {
    const { call, connect, newRouter, run, stage } = await world({ msn });
    const keyspaceEvents = new KeyspaceEvents();
    const listener = connect(newRouter({ keyspaceEvents }));
    const events = async () => {
      await stage.pass(50);
      return listener.messages.splice(0).map((text) => text.split(":")[1]);
    };
    await call("mset a 1 b 2 c 3");
    await run(keyspaceEvents.set("Egm"));
    await run(listener.subscribe("pattern", "__keyevent*"));
    const position = async () => (await run(connect().watch("x")))[0]!.position;
    await stage.pass(1000);
    const before = await position();
    await call("get x");
    assertEquals([await events(), await position()], [["keymiss x"], before], "it needs no record");
    // A count of all keys makes a transaction large.
    await call("get x; dbsize");
    assertEquals(await events(), ["keymiss x"]);
    await call("mget a x b y c");
    assertEquals(await events(), ["keymiss x", "keymiss y"]);
    await call("xack x g 1-1; xclaim y g c 0 1-1; xreadgroup group g c streams z >");
    assertEquals(await events(), ["keymiss x", "keymiss y", "keymiss z"]);
    await call("get a; del a; hget a f; incr new");
    assertEquals(await events(), ["del a", "keymiss a"]);
  });
}

Deno.test("the classes o and c report a replaced value, but not one that is only changed", async () => {
  const { call, client, connect, newRouter, run, stage } = await world();
  const keyspaceEvents = new KeyspaceEvents();
  const listener = connect(newRouter({ keyspaceEvents }));
  const eventsOf = async (write: Promise<unknown>) => {
    await write;
    await stage.pass(50);
    return listener.messages.splice(0).map((text) => text.split(":")[1]).join(", ");
  };
  await run(keyspaceEvents.set("Eoc"));
  await run(listener.subscribe("pattern", "__keyevent*"));
  assertEquals(await eventsOf(call("set k 1; incr k; setrange k 900000 x; sadd s a")), "");
  assertEquals(await eventsOf(call("set k short")), "overwritten k");
  assertEquals(await eventsOf(run(client.put("k", "native"))), "overwritten k");
  assertEquals(await eventsOf(call("rename s k")), "overwritten k, type_changed k");
  assertEquals(await eventsOf(call("set k 1; dbsize")), "overwritten k, type_changed k");
});

Deno.test("subscribers get each message once and in order through failovers, and stay connected", async (t) => {
  const { call, connect, killAtCommit, newRouter, run, stage } = await world();
  const keyspaceEvents = new KeyspaceEvents();
  const near = connect();
  const far = connect(newRouter());
  const notified = connect(newRouter({ keyspaceEvents }));
  await run(keyspaceEvents.set("KA"));
  await run(Promise.all([near.subscribe("channel", "news"), far.subscribe("pattern", "n*")]));
  await run(notified.subscribe("pattern", "__keyspace*"));
  const sent: string[] = [];
  const neighbour = Array.from({ length: 200 }, (_, i) => `k${i}`).find((key) =>
    slotOf(fnv1a32(bytesOf(key)), stage.cluster.plan.config.msn) === KEYLESS_SLOT
  )!;
  const assertDelivered = async () => {
    await stage.pass(3000);
    assertEquals([near.gaps, far.gaps, near.messages], [[], [], sent]);
    assertEquals(far.messages, sent.map((text) => `n* ${text}`));
  };

  await t.step("also one that has committed, and that its owner could no longer send", async () => {
    await call("publish news 1");
    const owner = stage.ownerOf(neighbour);
    killAtCommit(neighbour);
    await call("publish news 2; publish news 3");
    await call("publish news 4");
    sent.push("news 1", "news 2", "news 3", "news 4");
    await assertDelivered();
    owner.start();
  });

  await t.step("also while the slot goes back to its former owner", async () => {
    const interim = stage.ownerOf(neighbour);
    for (let i = 0, after = 0; after < 20; i++, after += Number(stage.ownerOf(neighbour) !== interim)) {
      assert(i < 5000, "the slot moves");
      await call(`publish news a${i}`);
      sent.push(`news a${i}`);
      await stage.pass(20);
    }
    await assertDelivered();
  });

  await t.step("notifications are not logged, so their subscribers are told of a gap", () => {
    assertEquals(notified.gaps.length, 1);
  });
});

Deno.test("a subscription that waits for a dead owner gets what others publish meanwhile", async () => {
  const { connect, newRouter, run, stage } = await world();
  const router = newRouter({ order: "keys" });
  const publisher = connect(router);
  const subscriber = connect(router);
  const dying = stage.ownerOf("other");
  const channel = ["a", "b", "c", "d", "e", "f"].find((name) => stage.ownerOf(name) !== dying)!;
  await run(publisher.send(`publish ${channel} 0`));
  stage.cluster.network.cut(stage.cluster.clients[0]!.name, dying.name);
  let reply: string | undefined;
  void subscriber.subscribe("channel", channel).then((text) => reply = text);
  assertEquals(
    [await run(publisher.send(`publish ${channel} 1`)), reply, subscriber.messages],
    ["1", undefined, []],
  );
  dying.kill("process");
  await stage.until("the subscription is confirmed", () => reply !== undefined);
  assertEquals([reply, subscriber.messages], ["OK", [`${channel} 1`]]);
});

Deno.test("each subscription that an owner does not confirm fails after its own timeout", async () => {
  const { connect, run, stage } = await world();
  assertEquals(await run(connect().subscribe("channel", "confirmed")), "OK");
  await stage.pass(1000);
  stage.cluster.network.cut(stage.cluster.clients[0]!.name, stage.ownerOf("a").name);
  const failed: string[] = [];
  const subscribe = (name: string) =>
    void connect().subscribe("channel", name).then((reply) => failed.push(`${name} ${reply.split(" ")[0]}`));
  subscribe("first");
  await stage.pass(2000);
  subscribe("second");
  await stage.pass(2900);
  assertEquals(failed, []);
  await stage.pass(200);
  assertEquals(failed, ["first TRYAGAIN"]);
  await stage.pass(2000);
  assertEquals(failed, ["first TRYAGAIN", "second TRYAGAIN"]);
});

Deno.test("notify-keyspace-events reaches the other front ends although it was set between two masters", async () => {
  const { client, newRouter, run, stage } = await world();
  const far = new KeyspaceEvents();
  newRouter({ keyspaceEvents: far });
  const master = stage.cluster.masters[0]!;
  await stage.pass(100);
  master.kill("process");
  stage.cluster.scheduler.after(200, () => master.start());
  await run(new KeyspaceEvents().store("Ex", client));
  await stage.until("the other front end has the value", () => far.text === "xE");
});

Deno.test("notify-keyspace-events reads back as in Redis", async () => {
  const events = new KeyspaceEvents();
  for (
    const [given, text] of [
      ["gKE", "gKE"],
      ["$lshzxeKE", "$lshzxeKE"],
      ["KA", "AK"],
      ["EAm", "AEm"],
      ["", ""],
    ]
  ) {
    await events.set(given!);
    assertEquals(events.text, text);
  }
});

Deno.test("publishing needs the right to write a key of the channel's name", async () => {
  const { complete, run } = await txnWorld();
  const rules = [
    { prefix: bytesOf(""), access: KeyAccess.READ },
    { prefix: bytesOf("ann:"), access: KeyAccess.WRITE },
  ];
  const caller = new UserRights({ name: "ann", admin: false, tokenHash: "", rules });
  const publish = (channel: string) =>
    run(complete(0, command([], (context) => context.publish(channel, "hi")), { caller }));
  assertEquals((await publish("ann:news")).text, "0");
  await assertRejects(() => publish("bob:news"), Error, "a channel has the rights of a key");
});
