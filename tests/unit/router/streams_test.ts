/** Clients that block on streams, through routers, on a simulated cluster. */

import { assert, assertEquals } from "@std/assert";
import { world } from "./world.ts";

Deno.test("clients that block on a stream", async (t) => {
  const { call, connect, killAtCommit, hooks, newRouter, router, run, stage } = await world();
  const block = async (text: string, backend = router) => {
    const connection = connect(backend);
    const reply = connection.send(text);
    await stage.until("the client is blocked", () => connection.lane.isBlocked);
    return { lane: connection.lane, reply };
  };
  const replies = (clients: readonly { reply: Promise<string> }[]) =>
    run(Promise.all(clients.map(({ reply }) => reply)));

  await t.step("all readers wake, but not one that waits for a later ID", async () => {
    const later = await block("xread block 0 streams s 5");
    const readers = [];
    for (const backend of [router, router, newRouter()]) {
      readers.push(await block("xread block 0 streams t s $ $", backend));
    }
    await call("xadd s 1 f a");
    assertEquals(await replies(readers), Array(3).fill("s 1-0 f a"));
    assert(later.lane.isBlocked);
    await call("xadd s 6 f b");
    assertEquals(await run(later.reply), "s 6-0 f b");
  });

  await t.step("each group gets an entry once, and its other consumers go on waiting", async () => {
    await call("xgroup create s g $; xgroup create s h $");
    const read = (reader: string) => block(`xreadgroup group ${reader} block 0 streams s >`);
    const first = await read("g a");
    const second = await read("g b");
    const third = await read("g c");
    const other = await read("h a");
    await call("xadd s 7 f c");
    assertEquals(await replies([first, other]), ["s 7-0 f c", "s 7-0 f c"]);
    await call("xadd s 8 f d");
    assertEquals([await run(second.reply), await call("xpending s g")], ["s 8-0 f d", "2 7-0 8-0 a 1 b 1"]);
    await call("xgroup destroy s g");
    assertEquals(
      await run(third.reply),
      "NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option",
    );
  });

  await t.step("a delivery survives a failover at its commit", async () => {
    await call("xgroup create jobs g $ mkstream");
    const { reply } = await block("xreadgroup group g a block 0 streams jobs >");
    // The next write after this XADD is the delivery.
    hooks.sent = () => killAtCommit("jobs");
    await call("xadd jobs 1 f a");
    assertEquals([await run(reply), await call("xpending jobs g")], ["jobs 1-0 f a", "1 1-0 1-0 a 1"]);
  });
});
