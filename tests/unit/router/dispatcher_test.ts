/** Commands through a router, on a simulated cluster: batches, order, failovers and outcomes. */

import { createHash } from "node:crypto";
import { assert, assertEquals, assertMatch } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";
import { textOf } from "../fixtures/bytes.ts";
import { world } from "./world.ts";

const range = (count: number) => Array.from({ length: count }, (_, i) => i);

Deno.test("commands reach their owners in batches", async (t) => {
  const { batches, call, client, connect, keysBeside, newRouter, run, stage } = await world();
  const slotOf = (key: string) => stage.cluster.slotOf(key);

  await t.step("a string is the same key for the native client", async () => {
    assertEquals([await call("set a 1"), await call("get a"), await call("get b")], ["OK", "1", "nil"]);
    assertEquals(textOf((await run(client.get("a")))!.value), "1");
  });

  await t.step(
    "the writes of a turn share a batch, two are in flight, and the rest form the next",
    async () => {
      await call("get hot");
      const before = batches.length;
      const replies = [];
      for (const _ of range(5)) {
        replies.push(...range(10).map(() => connect().send("incr hot")));
        await stage.pass(0.01);
      }
      assertEquals(batches.length - before, 2);
      const counts = (await run(Promise.all(replies))).map(Number);
      assertEquals(counts.toSorted((a, b) => a - b), range(50).map((i) => i + 1));
      const sent = batches.slice(before);
      assertEquals(sent.map(({ units }) => units.length), [10, 10, 30]);
      assertEquals(new Set(sent.map(({ clientId }) => clientId.join())).size, 2);
    },
  );

  await t.step("a turn with 128 new jobs sends them before it ends", async () => {
    const before = batches.length;
    const replies = [];
    for (const jobs of [100, 28, 10]) {
      replies.push(...range(jobs).map(() => connect().send("get hot")));
      await Promise.resolve();
    }
    await run(Promise.all(replies));
    assertEquals(batches.slice(before).map(({ units }) => units.length), [128, 10]);
  });

  await t.step("a pipeline sees its own writes, over keys of all slots", async () => {
    const connection = connect();
    const replies = range(30).flatMap((i) => [
      connection.send(`set p${i} ${i}`),
      connection.send(`incr p${i}; incr p${i + 1}`),
      connection.send(`mget p${i} p${i + 1}`),
    ]);
    const expected = range(30).flatMap((i) => ["OK", `${i + 1}; 1`, `${i + 1} 1`]);
    assertEquals(await run(Promise.all(replies)), expected);
  });

  await t.step(
    "independent writes go together, but a delete waits for them, and so does all in strict order",
    async () => {
      const other = range(20).map((i) => `x${i}`).find((key) => slotOf(key) !== slotOf("y"))!;
      const sentAtOnce = async (connection: ReturnType<typeof connect>, ...commands: string[]) => {
        for (const key of ["y", other]) await run(connection.send(`get ${key}`));
        const before = batches.length;
        const replies = commands.map((text) => connection.send(text));
        await stage.until("a batch is sent", () => batches.length > before);
        const sent = batches.slice(before).flatMap(({ units }) => units).length;
        await run(Promise.all(replies));
        return sent;
      };
      assertEquals(await sentAtOnce(connect(newRouter({ order: "keys" })), `set ${other} 1`, "set y 1"), 2);
      assertEquals(await sentAtOnce(connect(newRouter({ order: "keys" })), `set ${other} 1`, "del y"), 1);
      assertEquals(await sentAtOnce(connect(newRouter()), `set ${other} 1`, "set y 1"), 1);
    },
  );

  await t.step("EXEC is aborted if a watched key has been written, even back to absent", async () => {
    const connection = connect();
    const exec = async (meanwhile: string[]) => {
      const watched = await run(connection.watch("w1", "w2"));
      for (const text of meanwhile) await call(text);
      return await run(connection.send("incr done; get w1", { watched }));
    };
    assertEquals(await exec(["set unrelated 1"]), "1; nil");
    assertEquals(await exec(["set w2 1", "del w2"]), "aborted");
    assertEquals(await exec([]), "2; nil");
  });

  await t.step(
    "a script's text goes only to an owner that lacks it, and a redirect is remembered",
    async () => {
      await resetScripting();
      const text = "redis.call('incr', KEYS[1]) return redis.call('incr', 'jobs:mail:id')";
      const sha = createHash("sha1").update(text).digest("hex");
      const evaluate = () => run(connect().send(`evalsha ${sha} 1 jobs:mail:wait`, { scripts: [text] }));
      const replies = [await evaluate(), await evaluate()];
      const before = batches.length;
      assertEquals([...replies, await evaluate()], ["1", "2", "3"]);
      const sent = batches.slice(before).map(({ slot, units }) => [slot, units[0]!.scripts.length]);
      assertEquals(sent, [[slotOf("jobs:mail:"), 0]]);
    },
  );

  await t.step("more than two write batches are in flight while they are full", async () => {
    const before = batches.length;
    const replies = range(1000).map(() => connect().send("incr crowded"));
    const sent = await run(Promise.race(replies).then(() => batches.length - before));
    await run(Promise.all(replies));
    assertEquals([sent, await call("get crowded")], [4, "1000"]);
  });

  await t.step("a reply and a request may exceed a message", async () => {
    const keys = keysBeside("big", "big", 6);
    const value = "v".repeat(1 << 20);
    for (const key of keys) assertEquals(await call(`set ${key} ${value}`), "OK");
    assert(await call(`mget ${keys.join(" ")}`) === keys.map(() => value).join(" "));
    const request = `mset ${keys.map((key) => `${key} ${key}${value}`).join(" ")}`;
    assertEquals(await call(request), "OK");
    assert(await call(`mget ${keys.join(" ")}`) === keys.map((key) => key + value).join(" "));
  });
});

Deno.test("a write whose reply is lost gets its logged reply from the next owner", async () => {
  const { call, count, killAtCommit } = await world();
  await call("set n 41");
  killAtCommit("n");
  assertEquals(await call("incr n"), "42");
  assertEquals(count(BatchKind.WRITE_BATCH), 2);
  assert(count(BatchKind.INQUIRY) > 0);
  assertEquals(await call("get n"), "42");
});

Deno.test("two write batches whose replies are lost each get their own, and neither runs again", async () => {
  const { call, connect, count, killAtCommit, run, stage } = await world();
  await call("set n 0");
  killAtCommit("n");
  const first = connect().send("incr n");
  await stage.pass(10);
  const second = connect().send("incrby n 10");
  await stage.pass(10);
  assertEquals([count(BatchKind.WRITE_BATCH), count(BatchKind.INQUIRY)], [3, 0]);
  assertEquals(await run(Promise.all([first, second])), ["1", "11"]);
  assert(count(BatchKind.INQUIRY) >= 2);
  assertEquals([await call("get n"), count(BatchKind.WRITE_BATCH)], ["11", 3]);
});

Deno.test("counters are exact and pipelines keep their order while owners die and pause", async () => {
  const { call, connect, run, stage } = await world();
  let isOver = false;
  const work = async (id: number) => {
    const connection = connect();
    let rounds = 0;
    for (; !isOver; rounds++) {
      const texts = [`incr own${id}`, `incr shared; incr own${id}`, `incr own${id}`, `get own${id}`];
      const replies = await Promise.all(texts.map((text) => connection.send(text)));
      assertEquals(
        replies.map((reply) => reply.split("; ").at(-1)),
        [1, 2, 3, 3].map((i) => `${3 * rounds + i}`),
      );
      await stage.cluster.clients[0]!.clock!.sleep(60);
    }
    return rounds;
  };
  const workers = Promise.all(range(4).map(work));
  workers.catch(() => {});
  for (const fault of ["power", "pause", "process"] as const) {
    await stage.pass(100);
    const owner = stage.ownerOf("shared");
    if (fault === "pause") owner.pause();
    else owner.kill(fault);
    await stage.until(
      "another node takes over",
      () => stage.cluster.rings.ring!.slots[stage.cluster.slotOf("shared")]!.isr.length < 3,
    );
    await stage.pass(900);
    if (fault === "pause") owner.resume();
    else owner.start();
    await stage.until(
      "it is back in sync",
      () => stage.cluster.rings.ring!.slots.every(({ isr }) => isr.length === 3),
    );
  }
  isOver = true;
  const rounds = await run(workers);
  assert(rounds.every((count) => count > 3), `${rounds}`);
  assertEquals(await call("get shared"), `${rounds.reduce((a, b) => a + b)}`);
});

Deno.test("after 5 s a write in flight is UNKNOWN, and those behind it are TRYAGAIN and never run", async () => {
  const { call, connect, run, stage } = await world();
  await call("set n 0");
  const { network, clients, names } = stage.cluster;
  for (const name of names) network.cut(name, clients[0]!.name);
  const connection = connect();
  const inFlight = connection.send("incr n");
  await stage.pass(10);
  const replies = await run(
    Promise.all([inFlight, connection.send("incrby n 10"), connection.send("get n")]),
  );
  assertEquals(replies.map((reply) => reply.split(" ")[0]), ["UNKNOWN", "TRYAGAIN", "TRYAGAIN"]);
  network.healAll();
  assertEquals(await run(connection.send("incrby n 100")), "101");
});

Deno.test("a router that the slot has forgotten goes on under a new client ID", async () => {
  const { call, connect, newRouter, run, stage } = await world({ clientsMax: 2 });
  await call("incr n");
  for (const _ of range(5)) {
    await stage.pass(2);
    await run(connect(newRouter()).send("incr n"));
  }
  assertEquals(await call("incr n"), "7");
});

Deno.test("a write that needs a key of an unavailable slot is TRYAGAIN, since its own slot replies", async () => {
  const { call, stage } = await world({ copies: 1 });
  const keys = range(40).map((i) => `k${i}`).sort((a, b) =>
    stage.cluster.slotOf(a) - stage.cluster.slotOf(b)
  );
  const here = keys[0]!;
  const away = keys.find((key) => stage.ownerOf(key) !== stage.ownerOf(keys[0]!))!;
  stage.ownerOf(away).pause();
  assertMatch(await call(`incr ${here}; incr ${away}`), /^TRYAGAIN /);
  assertEquals(await call(`get ${here}`), "nil");
});
