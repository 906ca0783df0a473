/** Workers that repeat a blocking pop on many queues: what they cost, and that they still see every change. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";
import type { Stage } from "../../sim/stories/stage.ts";
import { world } from "./world.ts";

/** The records of all slots. Each grant, and each return of one, is among them. */
function recordsOf({ cluster: { nodes, rings } }: Stage): number {
  return rings.ring!.slots.reduce((sum, _, slot) => sum + nodes[0]!.program!.storage.slot(slot).lastLsn, 0);
}

/** What so many workers on so many queues cause in 6 s without jobs, and then for 10 jobs. */
async function costs(workers: number, queues: number) {
  const { batches, connect, newRouter, run, sent, stage } = await world();
  const names = Array.from({ length: queues }, (_, i) => `queue:${i}`);
  const got: string[] = [];
  const pusher = connect(newRouter());
  const measure = async (work: () => Promise<unknown>) => {
    const before = recordsOf(stage);
    batches.length = sent.messages = sent.requests = 0;
    await work();
    const tries = batches.flatMap(({ units }) => units).filter(({ calls }) => calls[0]?.[0] === "brpop");
    return { ...sent, tries: tries.length, records: recordsOf(stage) - before };
  };
  const work = async (first: number) => {
    const connection = connect();
    const text = `brpop ${[...names.slice(first), ...names.slice(0, first)].join(" ")} 2`;
    while (true) got.push(await connection.send(text));
  };
  for (let i = 0; i < workers; i++) {
    void work(i % queues);
    await stage.pass(2000 / workers);
  }
  // The keys of the first try go home.
  await stage.pass(12_000);
  const idle = await measure(() => stage.pass(6000));
  assertEquals([new Set(got), got.length >= 4 * workers], [new Set(["nil"]), true]);
  const jobs = Array.from({ length: 10 }, (_, i) => `${names[7 * i % queues]} job${i}`);
  const busy = await measure(async () => {
    for (const job of jobs) {
      await run(pusher.send(`lpush ${job}`));
      await stage.pass(200);
    }
  });
  assertEquals(got.filter((reply) => reply !== "nil"), jobs);
  return { idle, busy };
}

Deno.test("many queues: idle workers cause no try, and a job a few, however many wait", async () => {
  const single = await costs(1, 27);
  const few = await costs(20, 27);
  const many = await costs(200, 27);
  const wide = await costs(20, 270);
  for (const { idle, busy } of [single, few, many, wide]) {
    assertEquals([idle.tries, idle.records], [0, 0]);
    assert(busy.tries <= 4 * 10 && busy.records <= 8 * 10, JSON.stringify(busy));
  }
  for (const phase of ["idle", "busy"] as const) {
    for (const what of ["messages", "requests"] as const) {
      assert(many[phase][what] <= 1.5 * few[phase][what], `${phase} ${what} do not grow with the workers`);
      assert(wide[phase][what] <= 10 * few[phase][what], `${phase} ${what} grow at most with the queues`);
    }
  }
});

Deno.test("many queues: jobs that come seconds apart need no new grants", async () => {
  const { call, connect, run, stage } = await world();
  const pop = `brpop ${Array.from({ length: 50 }, (_, i) => `q${i}`).join(" ")} 0`;
  const replies = [0, 1, 2].map(() => connect().send(pop));
  await stage.pass(2000);
  const before = recordsOf(stage);
  for (const [i, reply] of replies.entries()) {
    await call(`lpush q${i} x`);
    assertEquals(await run(reply), `q${i} x`);
    await stage.pass(2000);
  }
  const records = recordsOf(stage) - before;
  assert(records <= 3 * 6, `${records} records for three pushes, pops, and their write-backs`);
});

Deno.test("a blocked client finds an element that a forced owner has brought back", async () => {
  const { call, connect, run, stage } = await world({ minInSync: 1 });
  const { network, nodes } = stage.cluster;
  const lost = nodes.filter(({ name }) => name !== "standby1");
  await call("lpush q x");
  for (const { name } of lost) {
    network.cut(name, "standby1");
    network.cut("standby1", name);
  }
  await call("del q");
  const reply = connect().send("brpop q 0");
  await stage.pass(5000);
  for (const node of lost) node.kill("power");
  await stage.pass(5000);
  await stage.force("standby1");
  assertEquals(await run(reply), "q x");
});

Deno.test("many queues: a pop that is queued without a try", async (t) => {
  const { batches, call, connect, count, newRouter, run, stage } = await world();
  const { network, clients } = stage.cluster;
  const other = connect(newRouter());
  const pop = (seconds: number) => connect().send(`blpop a b c d a ${seconds}`);
  /** Afterwards the router knows the keys as absent. */
  const reset = async () => {
    await call("del a b c d");
    return assertEquals(await run(pop(3)), "nil");
  };

  await t.step("takes from its first key that has an element, in the order of arrival", async () => {
    await reset();
    const replies = [pop(0), pop(0), pop(0)];
    await run(other.send("rpush d 3; rpush c 2; rpush b 1"));
    assertEquals(await run(Promise.all(replies)), ["b 1", "c 2", "d 3"]);
  });

  await t.step("does not time out while the report of a push is on its way", async () => {
    await reset();
    // This brings the key home, so the push commits without a redirect.
    await run(other.watch("c"));
    await run(other.send("llen c"));
    network.slow(stage.ownerOf("c").name, clients[0]!.name, 300);
    void other.send("rpush c x");
    await stage.pass(100);
    assertEquals(await run(pop(0.05)), "c x");
    network.healAll();
  });

  await t.step("finds a push that its key's holder has not written back", async () => {
    for (const key of ["a", "b", "c", "d"]) {
      await reset();
      const reply = other.send(`exists a b c d; rpush ${key} x`).then(() => pop(0.001));
      assertEquals(await run(reply), `${key} x`);
    }
  });

  await t.step("sees the earlier commands of its connection", async () => {
    await reset();
    const connection = connect();
    const replies = ["set e 1", "rpush d x", "blpop a b c d 0.001"].map((text) => connection.send(text));
    assertEquals(await run(Promise.all(replies)), ["OK", "1", "d x"]);
  });

  await t.step("is refused for a key of another type, unless it was blocked before", async () => {
    await reset();
    const early = pop(0);
    await stage.pass(600);
    await run(other.send("set b text"));
    await stage.pass(100);
    assertMatch(await run(pop(0)), /^WRONGTYPE/);
    await run(other.send("rpush d x"));
    assertEquals(await run(early), "d x");
  });

  await t.step("is refused for a bad timeout", async () => {
    await reset();
    assertEquals(await run(pop(-1)), "ERR timeout is negative");
  });

  await t.step("shares its commit with others while there is a backlog", async () => {
    await call(`rpush c ${"x ".repeat(399)}x`);
    const before = count(BatchKind.WRITE_BATCH);
    await run(Promise.all(Array.from({ length: 20 }, async () => {
      for (let i = 0; i < 20; i++) assertEquals(await pop(0), "c x");
    })));
    assert(count(BatchKind.WRITE_BATCH) - before < 150);
  });

  await t.step("shares a try with others that are overdue", async () => {
    const text = `blpop ${Array.from({ length: 300 }, (_, i) => `w${i}`).join(" ")} 0.05`;
    for (const { name } of stage.cluster.nodes) network.slow(name, clients[0]!.name, 200);
    batches.length = 0;
    const replies = await run(Promise.all(Array.from({ length: 50 }, () => connect().send(text))));
    network.healAll();
    const tries = batches.flatMap(({ units }) => units).filter(({ calls }) => calls.length > 0);
    assertEquals(
      [new Set(replies), new Set(tries.map(({ connection }) => connection)).size],
      [new Set(["nil"]), 2],
    );
  });

  await t.step("is served after a failover", async () => {
    await reset();
    stage.ownerOf("b").kill("power");
    const reply = pop(0);
    await run(other.send("rpush b x"));
    assertEquals(await run(reply), "b x");
  });

  await t.step("does not call its keys empty if they cannot be read", async () => {
    await reset();
    for (const { name } of stage.cluster.nodes) network.cut(clients[0]!.name, name);
    let reply: string | undefined;
    const popping = pop(3).then((text) => reply = text);
    await stage.pass(15_000);
    assertEquals(reply, undefined);
    network.healAll();
    assertEquals(await run(popping), "nil");
  });
});
