/** A front end on a simulated cluster stops, or closes a connection, while a pop is in flight. */

import { assertEquals, assertMatch } from "@std/assert";
import { startFrontEnd } from "../../../core/frontend/start.ts";
import { bytesFromBinary } from "../../../core/platform/bytes.ts";
import type { Sockets } from "../../../core/platform/sockets.ts";
import { world } from "../router/world.ts";
import { TestClient } from "./front_world.ts";

Deno.test("a pop in flight", async (t) => {
  const { call, client, hooks, killAtCommit, ports, run, stage } = await world();
  const { network, clients, nodes } = stage.cluster;
  /** Starts a front end, and resolves when it has sent the command. The owner's reply takes `delayMs`. */
  const begin = async (command: string, delayMs = 100) => {
    const client = new TestClient("a:1");
    const admin = new TestClient("a:2");
    const warnings = [] as string[];
    const listen: Sockets["listen"] = (address, accept) => {
      for (const each of [client, admin]) each.receiver = accept(each);
      return Promise.resolve({ address, close: () => Promise.resolve() });
    };
    const frontEnd = await startFrontEnd({
      ...ports,
      log: (level, text, fields) => void (level === "warn" && warnings.push(text + JSON.stringify(fields))),
      sockets: { listen } as Sockets,
      address: "a:6379",
      transportOf: () => ports.transport,
    });
    let isSent = false;
    const before = hooks.sent;
    hooks.sent = (batch) => {
      isSent = true;
      hooks.sent = () => {};
      network.slow(stage.ownerOf("q").name, clients[0]!.name, delayMs);
      before(batch);
    };
    client.receiver.data(bytesFromBinary(`${command}\r\n`));
    await stage.until("the command is sent", () => isSent);
    /** Resolves with the strings that the client has got, and the warnings. */
    const stop = async () => {
      await run(frontEnd.stop());
      network.healAll();
      assertEquals(client.isClosed, true);
      return [(await client.ask()).replaceAll(/[*$]\d+ /g, ""), ...warnings];
    };
    return { client, admin, stop };
  };
  const fill = () => call("del q; rpush q a b");
  const left = () => call("lrange q 0 -1");

  await t.step("is answered before the front end stops", async () => {
    const cases = [
      ["rpush q a", "brpop q 0", "q a"],
      ["rpush q a", "blpop k1 k2 k3 k4 q 0", "q a"],
      ["rpush q a b", "blmpop 0 1 q left count 2", "q a b"],
      ["rpush q a", "blmove q q left left 0", "a"],
      ["rpush q a b", "lpop q\r\nblpop q 0\r\nping", "a q b"],
      ["rpush q a", "multi\r\nrpop q\r\nexec", "+OK +QUEUED a"],
      ["zadd q 1 a", "bzpopmin q 0", "q a 1"],
      ["sadd q a", "spop q", "a"],
      ["xadd q 1 f v; xgroup create q g 0", "xreadgroup group g c noack block 0 streams q >", "q 1-0 f v"],
      ["del q", "blpop q 0", ""],
    ] as const;
    for (const [setup, pop, reply] of cases) {
      await call(`del q; ${setup}`);
      assertEquals(await (await begin(pop)).stop(), [reply], pop);
      // A key that is away would redirect the next pop, which then ends undone.
      await run(client.get("q").catch(() => {}));
    }
  });

  await t.step("is answered if that takes seconds", async () => {
    for (const [pop, reply] of [["lpop q", "a"], ["blpop q 0", "q a"]] as const) {
      await fill();
      const { stop } = await begin(pop, 3000);
      stage.cluster.scheduler.after(2500, () => network.healAll());
      assertEquals([await stop(), await left()], [[reply], "b"]);
    }
  });

  await t.step("is pushed back before the front end stops, if its client has gone", async () => {
    await fill();
    const { client, stop } = await begin("blpop q 0");
    client.receiver.closed(undefined);
    assertEquals([await stop(), await left()], [[""], "a b"]);
  });

  await t.step("survives CLIENT KILL", async () => {
    for (const [pop, reply, rest] of [["lpop q", "a", "b"], ["blpop q 0", "", "a b"]] as const) {
      await fill();
      const { admin, stop } = await begin(pop);
      assertEquals(await admin.ask("client kill id 1", "client kill id 1"), ":1 :0");
      assertEquals([await stop(), await left()], [[reply], rest]);
    }
  });

  await t.step("goes before CLIENT UNBLOCK", async () => {
    await call("del q");
    const { admin, stop } = await begin("blpop q 0");
    await stage.pass(500);
    let unblocked: Promise<string> | undefined;
    hooks.sent = ({ units }) => void (units[0]?.awaited && (unblocked ??= admin.ask("client unblock 1")));
    await fill();
    await stage.pass(500);
    assertEquals([await unblocked, await stop(), await left()], [":1", ["q a"], "b"]);
  });

  await t.step("is logged if its reply never comes", async () => {
    await fill();
    assertMatch((await (await begin("blpop q 0", 60_000)).stop()).join(), /writes in flight.*blpop q/);
  });

  await t.step("is logged if its key no longer takes the element back", async () => {
    await fill();
    const { client, stop } = await begin("blpop q 0", 300);
    client.receiver.closed(undefined);
    await stage.pass(50);
    await call("set q text");
    assertMatch((await stop()).join(), /could not be pushed back.*"q".*WRONGTYPE/);
  });

  await t.step("is logged if its client does not read", async () => {
    await call(`del q; rpush q ${"x".repeat(100_000)}`);
    const { client, stop } = await begin("blpop q 0");
    client.isReading = false;
    assertMatch((await stop())[1]!, /unread replies/);
  });

  await t.step("is pushed back when a full disk has space again", async () => {
    await call(`del q; rpush q ${"x".repeat(100_000)}`);
    const { client, stop } = await begin("blpop q 0", 300);
    client.receiver.closed(undefined);
    await stage.pass(100);
    for (const { disk } of nodes) disk!.full(0);
    await stage.pass(4000);
    for (const { disk } of nodes) disk!.full(undefined);
    await stage.pass(10_000);
    assertMatch((await stop()).join(), /when the disk has space/);
    assertEquals(await call("llen q"), "1");
  });

  await t.step("is answered after a failover", async () => {
    await fill();
    killAtCommit("q");
    assertEquals([await (await begin("blpop q 0")).stop(), await left()], [["q a"], "b"]);
  });
});
