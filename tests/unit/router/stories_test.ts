/** Interleavings in the router that random runs reach too seldom. Each is also the test of a mutant. */

import { assertEquals } from "@std/assert";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";
import { world } from "./world.ts";

Deno.test("router stories", async (t) => {
  const { batches, call, connect, hooks, keysBeside, newRouter, run, stage } = await world();
  const { cluster } = stage;
  const names = Array.from({ length: 60 }, (_, i) => `k${i}`).sort((a, b) =>
    cluster.slotOf(a) - cluster.slotOf(b)
  );
  const low = names[0]!;
  const high = names.findLast((key) => stage.ownerOf(key) !== stage.ownerOf(low))!;
  const block = async (text: string, connection = connect()) => {
    const reply = connection.send(text);
    await stage.until("the client is blocked", () => connection.lane.isBlocked);
    await stage.pass(50);
    return { reply, lane: connection.lane };
  };
  const byKeys = newRouter({ order: "keys" });
  for (const key of [low, high]) await run(connect(byKeys).send(`get ${key}`));
  /** Pipelines the commands under the order `keys`, and returns how many go before the first reply. */
  const sentAtOnce = async (...commands: string[]) => {
    const connection = connect(byKeys);
    const before = batches.length;
    const replies = commands.map((text) => connection.send(text));
    await stage.until("a batch is sent", () => batches.length > before);
    const sent = batches.slice(before).flatMap(({ units }) => units).length;
    await run(Promise.all(replies));
    await call(`del ${low}`);
    await call(`del ${high}`);
    return sent;
  };
  await call(`get ${low}`);
  await call(`get ${high}`);

  await t.step("a push waits for the HSET before it", async () => {
    assertEquals(await sentAtOnce(`hset ${low} field 1`, `hset ${high} field 1`), 2);
    assertEquals(await sentAtOnce(`hset ${low} field 1`, `lpush ${high} job`), 1);
  });

  await t.step("a command waits for an earlier one on its key, and for a write of several keys", async () => {
    assertEquals(await sentAtOnce(`get ${low}`, `set ${low} 1`), 1);
    assertEquals(await sentAtOnce(`mset ${low} 1 other 1`, `get ${high}`), 1);
  });

  await t.step("SORT keeps its place among writes, because its patterns may name any key", async () => {
    assertEquals(await sentAtOnce(`set ${high} 1`, `sort_ro ${low} by k*`), 1);
    assertEquals(await sentAtOnce(`sort_ro ${low} get k*`, `set ${high} 1`), 1);
  });

  await t.step("SORT without a pattern that names keys does not wait for other keys", async () => {
    assertEquals(await sentAtOnce(`set ${high} 1`, `sort_ro ${low} by nosort get # alpha`), 2);
  });

  await t.step("a client that is blocked on two keys has one try in flight", async () => {
    const [first, second] = keysBeside("two", "two", 2);
    const { reply } = await block(`blpop ${first} ${second} 0`);
    const before = batches.length;
    await call(`rpush ${first} a; rpush ${second} b`);
    assertEquals(await run(reply), `${first} a`);
    await stage.pass(100);
    assertEquals(
      batches.slice(before).flatMap(({ units }) => units).filter(({ awaited }) => awaited).length,
      1,
    );
  });

  await t.step("a write-back wakes a blocked client", async () => {
    const { reply } = await block(`blpop ${high} 0`, connect(newRouter()));
    await call(`set ${low} 1; rpush ${high} a`);
    assertEquals(await run(reply), `${high} a`);
  });

  await t.step("a push between a try and its wait wakes the client", async () => {
    const owner = stage.ownerOf(high).name;
    const client = cluster.clients[0]!.name;
    const pusher = connect(newRouter());
    await run(pusher.send(`get ${high}`));
    // The reply of the try is under way while the push commits.
    cluster.network.slow(owner, client, 200);
    const reply = connect().send(`blpop ${high} 0`);
    await stage.pass(20);
    await run(pusher.send(`rpush ${high} a`));
    cluster.network.healAll();
    assertEquals(await run(reply), `${high} a`);
  });

  await t.step("the element of a client that leaves during its pop goes back", async () => {
    const { lane } = await block("blpop gone 0");
    hooks.sent = ({ units }) => void (units[0]?.awaited && lane.close());
    await call("rpush gone a b");
    await stage.pass(200);
    assertEquals(await call("lrange gone 0 -1"), "a b");
  });

  await t.step("a wait follows its slot to a new owner, while the former one lives", async () => {
    const { reply } = await block(`blpop ${high} 0`, connect(newRouter()));
    const former = cluster.nodes.find((machine) => machine === stage.ownerOf(high))!;
    // Another node takes over, and the stream to this one stays.
    const others = [...cluster.masters, ...cluster.nodes].filter((machine) => machine !== former);
    for (const { name } of others) {
      cluster.network.cut(name, former.name);
      cluster.network.cut(former.name, name);
    }
    await stage.until("another node owns the slot", () => stage.ownerOf(high) !== former);
    cluster.network.healAll();
    await call(`rpush ${high} a`);
    assertEquals(await run(reply), `${high} a`);
  });
});

Deno.test("router stories: a write batch without a reply is inquired about, and not sent again", async () => {
  const { call, count, killAtCommit } = await world();
  await call("rpush queue a b");
  killAtCommit("queue");
  assertEquals([await call("lpop queue"), count(BatchKind.WRITE_BATCH)], ["a", 2]);
});

Deno.test("router stories: SETs log no replies, and an inquiry gets theirs, not the earlier batch's", async () => {
  const { call, connect, count, killAtCommit, run } = await world();
  assertEquals(await call("incr k"), "1");
  killAtCommit("k");
  const replies = await run(Promise.all([connect().send("set k a"), connect().send("set k b")]));
  assertEquals(
    [replies, count(BatchKind.WRITE_BATCH), count(BatchKind.INQUIRY) > 0],
    [["OK", "OK"], 2, true],
  );
  assertEquals(await call("get k"), "b");
});

Deno.test("router stories: a wait whose owner dies goes to the next owner", async () => {
  const { connect, newRouter, run, stage } = await world();
  const blocked = connect();
  const reply = blocked.send("blpop q 0");
  await stage.until("the client is blocked", () => blocked.lane.isBlocked);
  await stage.pass(100);
  stage.ownerOf("q").kill("process");
  // Through the same router, the push itself would cause a try.
  await run(connect(newRouter()).send("rpush q a"));
  assertEquals(await run(reply), "q a");
});
