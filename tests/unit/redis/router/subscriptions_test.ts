/** Pub/sub and keyspace notifications through routers, on a simulated cluster. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { KeyspaceEvents } from "../../../../core/redis/router/keyspace_events.ts";
import { UserRights } from "../../../../core/ring/users.ts";
import { KeyAccess } from "../../../../proto/gen/kv/v1/ring.ts";
import { bytesOf } from "../../storage/world.ts";
import { command, world as txnWorld } from "../../txn/world.ts";
import { world } from "./world.ts";

Deno.test("messages reach the subscribers of all front ends", async (t) => {
  const { call, client, connect, newRouter, router, run, stage } = await world();
  const keyspaceEvents = new KeyspaceEvents();
  const other = newRouter({ keyspaceEvents });
  const [near, far, sharded] = [connect(), connect(other), connect(other)];
  const received = async (connection: typeof near) => (await stage.pass(50), connection.messages.splice(0));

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
      await run(client.put("k", "1")), await run(client.add("k")), await run(client.delete("k"));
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

Deno.test("a subscriber is notified of a gap when an owner dies, and can subscribe again at once", async () => {
  const { call, connect, run, stage } = await world();
  const [first, second] = [connect(), connect()];
  await run(first.subscribe("channel", "news"));
  stage.ownerOf("news").kill("process");
  await stage.until("the gap is reported", () => first.gaps.length > 0);
  assertEquals(await run(second.subscribe("channel", "news")), "OK");
  assertEquals(await call("publish news 1"), "1");
  assertEquals([first.gaps.length, first.messages, second.gaps, second.messages], [1, [], [], ["news 1"]]);
});

Deno.test("notify-keyspace-events reads back as in Redis", async () => {
  const events = new KeyspaceEvents();
  for (
    const [given, text] of [["gKE", "gKE"], ["$lshzxeKE", "$lshzxeKE"], ["KA", "AK"], ["EAm", "AEm"], [
      "",
      "",
    ]]
  ) {
    await events.set(given!);
    assertEquals(events.text, text);
  }
  assertThrows(() => events.set("Kq"), Error, "Invalid event class");
});

Deno.test("publishing needs the right to write a key of the channel's name", async () => {
  const { complete, run } = await txnWorld();
  const rules = [{ prefix: bytesOf(""), access: KeyAccess.READ }, {
    prefix: bytesOf("ann:"),
    access: KeyAccess.WRITE,
  }];
  const caller = new UserRights({ name: "ann", admin: false, tokenHash: "", rules });
  const publish = (channel: string) =>
    run(complete(0, command([], (context) => context.publish(channel, "hi")), { caller }));
  assertEquals((await publish("ann:news")).text, "0");
  await assertRejects(() => publish("bob:news"), Error, "a channel has the rights of a key");
});
