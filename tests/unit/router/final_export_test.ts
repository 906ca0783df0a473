/** A final export of a simulated cluster into a keyspace in memory, while clients write. */

import {
  assert,
  assertEquals,
  assertLess,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { Layers } from "../../../core/bulk/outbound/layers.ts";
import { healthMetrics } from "../../../core/health/metrics.ts";
import { textOf } from "../../../core/platform/metrics.ts";
import { Pacer } from "../../../core/platform/pacer.ts";
import { world } from "./world.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";
import { countKeys } from "../../../core/bulk/outbound/count.ts";
import { FinalExport } from "../../../core/bulk/outbound/final.ts";
import { copyCluster } from "../../../core/bulk/outbound/follow.ts";
import type { HeavyKey } from "../../../core/bulk/outbound/heavy_keys.ts";
import type { Target } from "../../../core/bulk/outbound/target.ts";
import { healthOf } from "../../../core/health/health.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import { SimDisk } from "../../sim/world/disk.ts";

const SEALED = /^READONLY .* sealed for its move to new:6379, until kv admin unseal/;

function targetOver(copy: MemoryKeyspace): Target {
  return {
    check: () => Promise.resolve(),
    takes: (db) => db === 0,
    async *keys() {
      yield* [...copy.keys.keys()];
    },
    send: (_, args) => {
      const reply = copy.wire(...args);
      return reply.startsWith("-") ? Promise.reject(new Error(`${args[0]}: ${reply}`)) : Promise.resolve();
    },
    has: (name) => Promise.resolve(copy.keys.has(name)),
    setLibraries: () => Promise.resolve(false),
    setIndexes: () => Promise.resolve(false),
    settle: () => Promise.resolve(),
  };
}

async function moving(config: Parameters<typeof world>[0] = { msn: 1 }) {
  const base = await world(config);
  const { client, connect, ports: { clock, random }, run, stage } = base;
  const layout = (await run(client.ring())).settings;
  const copy = new MemoryKeyspace();
  copy.nowMs = Math.floor(clock.wallMs());
  const events = { sealed() {}, applied() {}, waiting() {}, heldUp() {}, sealing() {}, postponed() {} };
  /** The target takes this long for each round. */
  const pace = { roundMs: 0 };
  const checks = { rehearse: () => Promise.resolve(), run: () => Promise.resolve() };
  const stop = new AbortController();
  const newExport = (exporter: string, pauseMaxMs?: number) =>
    new FinalExport({
      client,
      clock,
      exporter,
      target: "new:6379",
      timeoutMs: 30_000,
      signal: stop.signal,
      pauseMaxMs,
      checks,
      listener: events,
    });
  const final = newExport("first");
  return {
    ...base,
    checks,
    copy,
    events,
    final,
    newExport,
    pace,
    stop,
    async move(stop = final) {
      const copying = copyCluster({
        client,
        layout,
        stop,
        target: { ...targetOver(copy), settle: () => clock.sleep(pace.roundMs) },
        pacer: new Pacer(clock, 100),
        spilling: { open: () => new SimDisk(clock, random).open("temporary", "new"), memoryBytes: 1 << 20 },
        timeoutMs: 30_000,
        listener: { reading() {}, applying() {}, equal() {}, applied: () => events.applied() },
      });
      let isOver = false;
      copying.then(() => isOver = true, () => isOver = true);
      await stage.until("the copy ends", () => isOver, 60_000);
      return await copying;
    },
    /** Repeats the command until the seal refuses it, and resolves with the last number that it has replied. */
    async untilSealed(command: string): Promise<number> {
      const connection = connect();
      for (let last = 0;; await clock.sleep(40)) {
        const reply = await connection.send(command);
        if (SEALED.test(reply)) return last;
        last = parseInt(reply) || last;
      }
    },
    /** From now on, the owners hear of each ring this late. */
    delayRings(delayMs: number): void {
      for (const { program, clock } of stage.cluster.nodes) {
        for (const owner of program!.ownership.owners.values()) {
          const adopt = owner.adopt.bind(owner);
          owner.adopt = (...ring) => void clock!.after(delayMs, () => adopt(...ring));
        }
      }
    },
  };
}

for (const [name, config] of [["one slot", { msn: 1 }], ["shards", layoutOfShards(3)]] as const) {
  Deno.test(`the target has every acknowledged write, although owners hear of the seal late: ${name}`, async () => {
    const { call, copy, delayRings, final, move, run, stage, untilSealed } = await moving(config);
    const counted = untilSealed("incr a; incr b; incr c");
    const expiring = untilSealed("set brief 1 px 1500");
    delayRings(800);
    await move();
    await run(expiring);
    const count = await run(counted);
    assert(count > 10);
    for (const key of ["a", "b", "c"]) assertEquals(copy.call("GET", key), `${count}`);
    await stage.pass(2000);
    assertEquals(await call("get brief"), "nil");
    assertEquals(await call("get a"), `${count}`);
    await run(final.undo());
    await stage.pass(2000);
    assertEquals(await call("incr a"), `${count + 1}`);
  });

  Deno.test(`an owner fails in the last round, and its successor is sealed: ${name}`, async () => {
    const { call, copy, events, move, run, stage, untilSealed } = await moving(config);
    const counted = untilSealed("incr a");
    events.sealed = () => stage.ownerOf("a").kill("power");
    await move();
    assert(Number(copy.call("GET", "a")) >= await run(counted));
    assertEquals(copy.call("GET", "a"), await call("get a"));
    assertMatch(await call("incr a"), SEALED);
  });
}

Deno.test("an element that was popped for a client that has gone reaches the target", async () => {
  const { call, connect, copy, move, newRouter, ports: { clock, transport }, stage } = await moving();
  const { rings } = stage.cluster;
  await call("rpush q a b");
  // This front end gets its replies a second late.
  const router = newRouter({
    transport: {
      ...transport,
      stream: (to, method, replies) =>
        transport.stream(to, method, {
          message: (reply) => void clock.after(1000, () => replies.message(reply)),
          closed: (error) => replies.closed(error),
        }),
    },
  });
  const popAndLeave = async () => {
    const connection = connect(router);
    void connection.send("blpop q 0");
    await clock.sleep(100);
    connection.lane.close();
  };
  // At any moment an element is on its way to a client, or back.
  void (async () => {
    while (rings.ring!.finalExport?.seal === undefined) await popAndLeave();
  })();
  await stage.pass(3000);
  await move();
  assertEquals((copy.call("LRANGE", "q", "0", "-1") as string[]).sort(), ["a", "b"]);
});

Deno.test("a push back that the seal refuses succeeds when the move is called off", async () => {
  const { call, client, connect, run, stage } = await moving();
  const { network, clients } = stage.cluster;
  const step = (step: string) => run(client.admin.finalExport({ step, exporter: "e", target: "new:6379" }));
  await call("rpush q a");
  const connection = connect();
  network.slow(stage.ownerOf("q").name, clients[0]!.name, 1000);
  void connection.send("blpop q 0");
  await stage.pass(100);
  connection.lane.close();
  await step("begin");
  await step("seal");
  await stage.pass(4000);
  network.healAll();
  assertEquals(await call("llen q"), "0");
  await step("undo");
  await stage.pass(3000);
  assertEquals(await call("llen q"), "1");
});

Deno.test("a move that is called off does not complete, and no export removes another's seal", async () => {
  const { call, client, final, move, newExport, run, stage } = await moving();
  await move();
  const second = newExport("second");
  await assertRejects(() => move(second), KvError, "already sealed for a move to new:6379");
  await run(second.undo());
  await stage.pass(1000);
  assertMatch(await call("set a 1"), SEALED);
  await run(client.admin.finalExport({ step: "undo", exporter: "first", target: "" }));
  await assertRejects(() => run(final.finish()), KvError, "called off");
  await move(second);
  await assertRejects(() => run(final.finish()), KvError, "called off");
  await run(second.finish());
  await assertRejects(() => run(final.finish()), KvError, "called off");
});

Deno.test("an interrupted export does not seal", async () => {
  const { call, move, stop } = await moving();
  stop.abort();
  await assertRejects(() => move(), KvError, "interrupted");
  assertEquals(await call("set a 1"), "OK");
});

Deno.test("with a longest pause, a slow copy does not seal, and a seal that overruns is lifted", async () => {
  const { call, connect, copy, events, move, newExport, pace, ports: { clock } } = await moving();
  const steps: string[] = [];
  pace.roundMs = 1500;
  events.waiting = () => {
    steps.push("waiting");
    pace.roundMs = 0;
  };
  events.sealed = () => {
    pace.roundMs = steps.includes("sealed") ? 0 : 6000;
    steps.push("sealed");
  };
  events.postponed = () => {
    pace.roundMs = 0;
    clock.after(500, async () => steps.push(await connect().send("incr a")));
  };
  await move(newExport("patient", 1000));
  assertEquals([steps, copy.call("GET", "a")], [["waiting", "sealed", "1", "sealed"], "1"]);
  assertMatch(await call("incr a"), SEALED);
});

Deno.test("with a longest pause, blocking pops resume while the target stalls before the seal", async () => {
  const { call, connect, events, move, newExport, pace, ports: { clock } } = await moving();
  await call("rpush q job");
  let popped = "";
  events.sealing = () => {
    events.sealing = () => {};
    pace.roundMs = 20_000;
    clock.after(7000, async () => {
      pace.roundMs = 0;
      popped = await connect().send("blpop q 1");
    });
  };
  await move(newExport("patient", 1000));
  assertMatch(popped, /job/);
});

Deno.test("the longest pause covers the last checks, before the seal and under it", async () => {
  const { checks, connect, copy, events, move, newExport, ports: { clock } } = await moving();
  const steps: string[] = [];
  events.waiting = () => void steps.push("waiting");
  events.sealed = () => void steps.push("sealed");
  checks.rehearse = () => clock.sleep(steps.length === 0 ? 1500 : 0);
  // The first checks fail, as a count would once clients write again. The second pass, but too late.
  const outcomes = [
    () => Promise.reject(new KvError("refused", "keys are missing")),
    () => Promise.resolve(),
  ];
  checks.run = async () => {
    const outcome = outcomes.shift();
    if (outcome === undefined) return;
    await clock.sleep(4000);
    steps.push(await connect().send("incr a"));
    await outcome();
  };
  await move(newExport("patient", 1000));
  assertEquals([steps, copy.call("GET", "a")], [["waiting", "sealed", "1", "sealed", "2", "sealed"], "2"]);
});

Deno.test("the key that makes a round too long is named, and no other", async () => {
  const { call, connect, events, move, newExport, pace } = await moving();
  const named: string[] = [];
  await call(`json.set large $ {"n":0,"text":"${"x".repeat(50_000)}"}; set still ${"x".repeat(50_000)}`);
  pace.roundMs = 1500;
  events.applied = () =>
    void (named.length === 0 && connect().send("json.numincrby large $.n 1; incr small"));
  events.heldUp = (key?: HeavyKey) => {
    named.push(`${key!.name.slice(1)} ${key!.isWhole}`);
    pace.roundMs = 0;
  };
  await move(newExport("patient", 1000));
  assertEquals(named, ["large true"]);
});

Deno.test("over slow links, the last cut does not try the holds again that were too short before", async () => {
  const { events, move, ports: { clock }, stage } = await moving(layoutOfShards(3));
  const { network, nodes, clients } = stage.cluster;
  for (const { name } of nodes) network.slow(name, clients[0]!.name, 150);
  let sealedMs = 0;
  events.sealed = () => void (sealedMs = clock.monotonicMs());
  await move();
  assertLess(clock.monotonicMs() - sealedMs, 3000);
});

Deno.test("a move whose last checks fail does not complete", async () => {
  const { checks, move } = await moving();
  checks.run = () => Promise.reject(new KvError("refused", "keys are missing"));
  await assertRejects(() => move(), KvError, "keys are missing");
});

Deno.test("a signal under the seal lifts it while the last round still runs", async () => {
  const { connect, events, move, pace, ports: { clock }, stop } = await moving();
  const replies: string[] = [];
  events.sealed = async () => {
    pace.roundMs = 10_000;
    await clock.sleep(1000);
    replies.push(await connect().send("incr a"));
    stop.abort();
    await clock.sleep(500);
    replies.push(await connect().send("incr a"));
  };
  await assertRejects(() => move(), KvError, "interrupted");
  assertMatch(replies[0]!, SEALED);
  assertEquals(replies[1], "1");
});

Deno.test("a signal after the move has ended leaves the seal", async () => {
  const { call, final, move, run, stage, stop } = await moving();
  await move();
  await run(final.finish());
  stop.abort();
  await stage.pass(1000);
  assertMatch(await call("incr a"), SEALED);
});

Deno.test("no round merges the copier's layers while clients are held up", async () => {
  const { events, move } = await moving();
  const { compact } = Layers.prototype;
  using cleanup = new DisposableStack();
  cleanup.defer(() => void (Layers.prototype.compact = compact));
  let merges = 0;
  Layers.prototype.compact = function () {
    merges++;
    return compact.call(this);
  };
  let before = 0;
  events.sealing = () => void (before = merges);
  await move();
  assert(before > 0);
  assertEquals(merges, before);
});

Deno.test("a signal calls off a move that waits for the master to record its end", async () => {
  const { final, move, run, stop } = await moving();
  await move();
  const finishing = final.finish();
  stop.abort();
  await assertRejects(() => run(finishing), KvError, "interrupted");
});

Deno.test("the last count tells keys that have expired at the target from deleted ones", async () => {
  const { call, client, copy, move, run, stage } = await moving(layoutOfShards(3));
  await call("set session 1 ex 9000; set brief 1 ex 20; hset h f v; hexpire h 20 fields 1 f");
  await move();
  await stage.pass(Number(await call("pttl brief")) - 1000);
  const target = {
    ...targetOver(copy),
    count: () => Promise.resolve(Number(copy.call("EXISTS", "session"))),
  };
  const count = () => run(countKeys({ client, options: {}, target, address: "new:6379" }));
  copy.call("DEL", "brief", "h");
  assertEquals(await count(), 3);
  copy.call("DEL", "session");
  await assertRejects(count, KvError, "has only 0 of 3 keys");
});

Deno.test("a seal is a problem until its move has finished", async () => {
  const { client, final, move, run, stage } = await moving();
  const isProblem = async () => {
    await stage.pass(1000);
    const status = await run(client.status());
    const isNamed = healthOf(status.ring, status.servers).problems.some(({ kind }) => kind === "seal");
    // The alert KvMoveUnfinished reads this series.
    assertStringIncludes(
      textOf(healthMetrics(status)),
      `kv_cluster_problems{kind="seal"} ${Number(isNamed)}`,
    );
    return isNamed;
  };
  await move();
  assert(await isProblem());
  await run(final.finish());
  assert(!await isProblem());
});

Deno.test("the target's versions begin above the source's, and must stay there", async () => {
  const { call, client, final, move, newExport, run, stage } = await moving();
  const target = {
    versionsAbove: 0,
    raiseVersions(above: number) {
      target.versionsAbove = above;
      return Promise.resolve();
    },
  };
  await run(final.raiseVersions(target));
  const first = target.versionsAbove;
  await run(client.admin.raiseVersions(first));
  await stage.pass(1000);
  await call("set a 1");
  await assertRejects(() => move(), KvError, "overtaken");
  await run(final.undo());
  const second = newExport("second");
  await run(second.raiseVersions(target));
  await move(second);
  assert(target.versionsAbove > (await run(client.get("a")))!.version);
});

Deno.test("the target knows the messages that XADD IDMP has added to a large stream since the first round", async () => {
  const { call, connect, copy, events, move } = await moving();
  await call(Array(300).fill("xadd s * f v").join("; "));
  await call("xadd s idmp p early * f v");
  let added: Promise<string> | undefined;
  events.applied = () => void (added ??= connect().send("xadd s idmp p late * f v"));
  await move();
  assertEquals(copy.call("XADD", "s", "IDMP", "p", "late", "*", "f", "v"), await added);
  copy.call("XADD", "s", "IDMP", "p", "early", "*", "f", "v");
  assertEquals(copy.call("XLEN", "s"), 302);
});
