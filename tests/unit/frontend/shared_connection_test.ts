/** A RESP3 connection that carries an application's subscriptions and all its commands. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { FrontWorld, wire } from "./front_world.ts";
import { scene, send } from "./scene.ts";
import { machine } from "./shards_world.ts";
import type { Limits } from "../../../core/frontend/limits.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";

const STEP_MS = 100;

async function subscribed(limits: Partial<Limits> = {}) {
  const world = await FrontWorld.start(limits);
  const client = world.connect();
  await client.ask("HELLO 3", "SUBSCRIBE news");
  const lane = world.lanes[0]!;
  return { world, client, lane, gap: () => lane.listener.gap("a node has gone") };
}

Deno.test("shared connection: what arrives during a failover is run and answered before the close", async () => {
  const { world, client, lane, gap } = await subscribed();
  world.held = [];
  await client.ask("INCR n");
  Object.assign(lane, { stall: { cause: "outage", sinceMs: world.clock.monotonicMs() } });
  gap();
  const wanted = [":1"];
  while (wanted.length < 30) {
    world.clock.advance(STEP_MS);
    assertEquals(await client.ask("INCR n"), "");
    wanted.push(`:${wanted.length + 1}`);
  }
  for (const run of world.held) run();
  assertEquals(await client.ask(), wanted.join(" "));
  assert(client.isClosed);
});

Deno.test("shared connection: one that is never idle is closed too, and each command has its reply", async () => {
  const { world, client, gap } = await subscribed();
  world.held = [];
  await client.ask("INCR n");
  gap();
  let sent = 1;
  let replies = "";
  for (; !client.isClosed; sent++) {
    assert(sent < 20, "the subscriber does not learn of its gap");
    world.clock.advance(STEP_MS);
    await client.ask("INCR n");
    world.held.shift()!();
    replies += await client.ask();
  }
  assertMatch(replies, new RegExp(`^(:\\d+){${sent - 1}} -TRYAGAIN .*not run: its connection is closing`));
  assertEquals(world.units.length, sent - 1);
});

Deno.test("shared connection: the close waits briefly for the rest of a request or a transaction", async () => {
  const cases = [["INCR", " n\r\n", ":1"], ["MULTI\r\nINCR n\r\n", "EXEC\r\n", "*1 :1"]] as const;
  for (const [begun, rest, reply] of cases) {
    for (const isCompleted of [true, false]) {
      const { world, client, gap } = await subscribed();
      await client.send(begun);
      gap();
      assert(!client.isClosed);
      if (isCompleted) assertEquals(await client.send(rest), reply);
      else for (let i = 0; i < 10; i++) world.clock.advance(STEP_MS);
      assert(client.isClosed);
    }
  }
});

Deno.test("shared connection: a blocked command times out, so that those behind it are answered", async () => {
  const { main, frontEnd, stage } = await machine();
  await main("HELLO 3", "SUBSCRIBE news");
  main.client.receiver.data(bytesFromBinary("BLPOP jobs 0\r\nINCR n\r\n"));
  assertEquals(await main(), "");
  for (const { link } of frontEnd.sessions.values()) link.events.gap("a node has gone");
  await stage.until("the connection closes", () => main.client.isClosed);
  assertEquals(await main(), "_ 1");
});

Deno.test("shared connection: a blocking command that an outage fails is answered, like those behind it", async () => {
  const { connect, cutOff, stage } = await scene("proxy", { timeoutMs: 2000 });
  const client = connect("HELLO 3", "SUBSCRIBE news");
  await stage.pass(1000);
  await client.ask();
  cutOff();
  await stage.pass(5000);
  send(client, "INCR n", "BLPOP jobs 0", "INCR m");
  await stage.pass(20_000);
  assertEquals((await client.ask()).match(/-(TRYAGAIN|UNKNOWN)/g)?.length, 3);
});

Deno.test("shared connection: a SUBSCRIBE that waits when messages are lost fails, so that the close comes", async () => {
  for (const protocol of [3, 2]) {
    const { connect, cutOff, stage } = await scene("proxy");
    const client = connect(
      `HELLO ${protocol}`,
      "CONFIG SET notify-keyspace-events KEA",
      "SUBSCRIBE __keyevent@0__:expired",
    );
    await stage.pass(3000);
    assertMatch(await client.ask(), /\+OK .*expired :1$/);
    cutOff();
    send(client, "SUBSCRIBE news");
    await stage.pass(20_000);
    assertMatch(await client.ask(), /^-TRYAGAIN /);
    assert(client.isClosed);
  }
});

Deno.test("shared connection: unread messages close it, but a large reply beside a message does not", async () => {
  const { client, lane } = await subscribed({ unreadBytes: 10_000 });
  const publish = (bytes: number) => lane.listener.message("channel", "news", "news", "m".repeat(bytes));
  client.isReading = false;
  await client.send(wire("SET", "large", "x".repeat(50_000)));
  await client.ask("GET large");
  publish(6000);
  assert(!client.isClosed);
  publish(6000);
  assert(client.isClosed);
});
