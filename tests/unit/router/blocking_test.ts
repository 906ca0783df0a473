/** Blocking commands through routers, on a simulated cluster. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  CommandError,
  decodeReply,
  encodeReply,
  NULL_ARRAY,
  OK,
  type Reply,
} from "../../../core/keyspace/protocol/reply.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { REDIS_COMMANDS } from "../../../core/keyspace/redis/table.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { pushBackOf } from "../../../core/router/blocking/push_back.ts";
import { Holds } from "../../../core/router/blocking/holds.ts";
import { LaneQueue } from "../../../core/router/lane_queue.ts";
import { PendingUnit } from "../../../core/router/pending_unit.ts";
import { Routes } from "../../../core/router/routes.ts";
import { Replayer } from "../../../core/router/replay.ts";
import { Upstream } from "../../../core/router/upstream.ts";
import { BatchKind } from "../../../proto/gen/kv/v1/redis.ts";
import { TestClock } from "../fixtures/clock.ts";
import { world } from "./world.ts";

async function blockingWorld(config: Parameters<typeof world>[0] = {}) {
  const base = await world(config);
  /** Resolves when the client is blocked. */
  const block = async (text: string, backend = base.router) => {
    const connection = base.connect(backend);
    const reply = connection.send(text);
    await base.stage.until("the client is blocked", () => connection.lane.isBlocked);
    return { lane: connection.lane, reply };
  };
  return { ...base, block };
}

Deno.test("blocked clients", async (t) => {
  const { batches, block, call, connect, hooks, newRouter, run, stage } = await blockingWorld();

  await t.step(
    "are served in their order, before the next read, and send nothing while they wait",
    async () => {
      const clients = [await block("blpop q 0"), await block("blpop other q 0"), await block("brpop q 0")];
      await stage.pass(1500);
      const before = batches.length;
      await stage.pass(3000);
      assertEquals(batches.length, before);
      assertEquals([await call("rpush q a b c d"), await call("lrange q 0 -1")], ["4", "c"]);
      assertEquals(await run(Promise.all(clients.map(({ reply }) => reply))), ["q a", "q b", "q d"]);
      assert(clients.every(({ lane }) => !lane.isBlocked));
    },
  );

  await t.step("stay blocked if a MULTI leaves nothing, or another type", async () => {
    const { lane, reply } = await block("blpop first second 0");
    await call("rpush first a; del first");
    await call("set first text");
    await stage.pass(200);
    assert(lane.isBlocked);
    await call("rpush second b");
    assertEquals(await run(reply), "second b");
  });

  await t.step("wake when another slot has written their key", async () => {
    const { reply } = await block("blpop k3 0", newRouter());
    await call("incr k1; incr k2; rpush k3 x; incr k4; incr k5");
    assertEquals(await run(reply), "k3 x");
  });

  await t.step("keep their order when they arrive together, at different slots", async () => {
    for (let i = 0; i < 8; i++) {
      const replies = [
        `brpoplpush s${i} a${i} 0`,
        `brpoplpush s${i} b${i} 0`,
        `lpush s${i} 1`,
        `lpush s${i} 2`,
      ];
      const [first, second] = await run(Promise.all(replies.map((text) => connect().send(text))));
      assertEquals([first, second], ["1", "2"]);
    }
  });

  await t.step("pass an element down a chain before the next read", async () => {
    await block("blmove c1 c2 right left 0");
    await block("blmove c2 c3 left right 0");
    const pusher = connect();
    const lengths = pusher.send("rpush c1 x").then(
      async () => [await pusher.send("llen c1"), await pusher.send("llen c2"), await pusher.send("llen c3")],
    );
    assertEquals(await run(lengths), ["0", "0", "1"]);
  });

  await t.step("all wake if they only read, also from a key that a hot group holds", async () => {
    await resetScripting();
    const script =
      "redis.call('xadd', 'q:a:events', ARGV[1], 'f', 'v') return redis.call('zadd', 'q:a:marker', 0, ARGV[1])";
    const add = (id: string) => run(connect().send("", { calls: [["eval", script, "1", "q:a:id", id]] }));
    await add("1-1");
    await call("del q:a:marker");
    const readers = [
      await block("xread block 0 streams q:a:events $"),
      await block("xread block 0 streams q:a:events 1-1", newRouter()),
    ];
    const poppers = [await block("bzpopmin q:a:marker 0"), await block("bzpopmin q:a:marker 0")];
    await add("2-1");
    assertEquals(await run(Promise.all(readers.map(({ reply }) => reply))), [
      "q:a:events 2-1 f v",
      "q:a:events 2-1 f v",
    ]);
    assertEquals([await run(poppers[0]!.reply), poppers[1]!.lane.isBlocked], ["q:a:marker 2-1 0", true]);
    await add("3-1");
    assertEquals(await run(poppers[1]!.reply), "q:a:marker 3-1 0");
  });

  await t.step("claim an entry once it has been idle for long enough, although nobody writes", async () => {
    await call("xgroup create idle g 0 mkstream; xadd idle 1 f v; xreadgroup group g ann streams idle >");
    const early = await block("xreadgroup group g bob claim 3000 block 1000 streams idle >");
    const { lane, reply } = await block("xreadgroup group g cy claim 3000 block 0 streams idle >");
    await run(early.reply);
    await stage.pass(1000);
    assert(lane.isBlocked);
    assertMatch(await run(reply), /^idle 1-0 f v 3\d{3} 1$/);
  });

  await t.step("time out, or are unblocked", async () => {
    const startMs = stage.cluster.scheduler.nowMs;
    assertEquals(await run(connect().send("blpop none 7")), "nil");
    assert(stage.cluster.scheduler.nowMs - startMs >= 6900);
    const first = await block("blpop none 0");
    const second = await block("blpop none 0");
    assert(
      first.lane.unblock() && second.lane.unblock(new CommandError("UNBLOCKED")) && !first.lane.unblock(),
    );
    assertEquals([await first.reply, await second.reply], ["nil", "UNBLOCKED"]);
  });

  await t.step("take nothing once they have gone, even if their pop is in flight", async () => {
    (await block("blpop left 0")).lane.close();
    const { lane } = await block("blpop left 0");
    hooks.sent = ({ units }) => void (units[0]?.awaited && lane.close());
    await call("rpush left a b");
    await stage.pass(200);
    assertEquals(await call("lrange left 0 -1"), "a b");
    assert(!lane.isBlocked);
  });
});

for (const msn of [1, 13]) {
  Deno.test(`holds: waiters are served inside a pipeline: ${msn} slots`, async (t) => {
    const { block, call, connect, count, run, stage } = await blockingWorld({ msn });
    const sendAll = (...commands: string[]) => {
      const connection = connect();
      return Promise.all(commands.map((text) => connection.send(text)));
    };
    const pipeline = (...commands: string[]) => run(sendAll(...commands));

    await t.step("before a command that reads or takes", async () => {
      await resetScripting();
      const cases = {
        "lpop q": "nil",
        "del q": "0",
        "ltrim q 1 0": "OK",
        "llen q": "0",
        "blpop q 0.1": "nil",
        "blpop q b c d 0.1": "nil",
        "incr n; lpop q": "1; nil",
        "eval return(redis.call('lpop',KEYS[1])) 1 q": "nil",
        "eval return(redis.call('lpop','q')) 0": "nil",
        "dbsize; flushdb": "1; OK",
        "swapdb 0 1": "OK",
      };
      for (const [next, wanted] of Object.entries(cases)) {
        const { reply } = await block("blpop q 0");
        assertEquals(await pipeline("rpush q job", next), ["1", wanted], next);
        assertEquals(await run(reply), "q job", next);
      }
    });

    await t.step("before a read that the front end makes itself", async () => {
      const { reply } = await block("blpop q 0");
      const connection = connect();
      const served = connection.send("rpush q job").then(() => connection.lane.served!());
      assertEquals(await run(Promise.race([reply, served])), "q job");
      await run(served);
      assertEquals(connection.lane.served!(), undefined);
    });

    await t.step("all of them, in their order, also in a pipeline that is gathered", async () => {
      const clients = [await block("blpop q 0"), await block("blpop q 0"), await block("blpop other q 0")];
      const sets = ["a", "b", "c", "d", "e"].map((key) => `set ${key} 1`);
      assertEquals((await pipeline(...sets, "rpush q 1 2 3 4", "lpop q", ...sets))[sets.length + 1], "4");
      assertEquals(await run(Promise.all(clients.map(({ reply }) => reply))), ["q 1", "q 2", "q 3"]);
    });

    await t.step("down a chain, and in pipelines with crossed keys", async () => {
      await block("blmove c1 c2 left left 0");
      const clients = [await block("blpop c2 0"), await block("blpop x 0"), await block("blpop y 0")];
      assertEquals(await pipeline("rpush c1 job", "del c1", "del c2"), ["1", "0", "0"]);
      const startMs = stage.cluster.scheduler.nowMs;
      const crossed = [sendAll("rpush x 1", "del y x"), sendAll("rpush y 2", "del x y")];
      assertEquals(await run(Promise.all(crossed)), [["1", "0"], ["1", "0"]]);
      assert(stage.cluster.scheduler.nowMs - startMs < 1000, "no hold has run out");
      assertEquals(await run(Promise.all(clients.map(({ reply }) => reply))), ["c2 job", "x 1", "y 2"]);
    });

    await t.step("also one whose first try is still in flight", async () => {
      const reply = connect().send("blpop fresh 0");
      assertEquals((await pipeline("rpush fresh job", "lpop fresh"))[1], "nil");
      assertEquals(await run(reply), "fresh job");
    });

    await t.step("a reader, before its entry is trimmed", async () => {
      const { reply } = await block("xread block 0 streams feed $");
      await pipeline("xadd feed maxlen 1 1-0 f v", "xadd feed maxlen 1 2-0 f v");
      assertEquals(await run(reply), "feed 1-0 f v");
    });

    await t.step("but pushes do not wait for each other", async () => {
      for (let i = 0; i < 20; i++) await block("blpop jobs 0");
      const before = count(BatchKind.WRITE_BATCH);
      await pipeline(...Array(20).fill("sadd jobs:all jobs; rpush jobs job"));
      assert(count(BatchKind.WRITE_BATCH) - before <= 3, `${count(BatchKind.WRITE_BATCH) - before} batches`);
      assertEquals(await call("llen jobs"), "0");
    });
  });
}

Deno.test("holds: a unit waits for a second at most, and briefly for the feeds of others", () => {
  const clock = new TestClock();
  const holds = new Holds(
    { slotCount: 1 },
    new Routes({ slotCount: 1, slotOf: () => 0, layout: undefined }),
    clock,
    { exist: () => true, on: () => "poppers", isDeferred: () => false },
  );
  const lane = new LaneQueue(1, "strict", () => {});
  const unitOf = (text: string) => new PendingUnit(newUnit([text.split(" ")], 0), () => {});
  const push = (key: string): PendingUnit => {
    const unit = unitOf(`rpush ${key} job`);
    unit.send();
    holds.entered(lane, unit);
    return unit;
  };
  const waitOf = (unit: PendingUnit) =>
    Math.max(0, holds.delayOf(lane, unit, clock.monotonicMs()) - clock.monotonicMs());
  push("dead");
  const script = unitOf("eval return 0");
  assertEquals(holds.delayOf(new LaneQueue(2, "strict", () => {}), script, clock.monotonicMs()), 0);
  const early = unitOf("lpop dead");
  assertEquals(waitOf(early), 1000);
  clock.advance(1000);
  assertEquals([waitOf(early), waitOf(unitOf("lpop dead"))], [0, 0]);

  const own = push("busy");
  const read = unitOf("llen busy");
  assertEquals(waitOf(read), 1000);
  holds.entered(lane, own);
  holds.began(unitOf("blpop busy 0"));
  own.finish(new Uint8Array(0));
  assertEquals(waitOf(read), 1000, "a feed that is sent again is no new one");
  push("busy");
  assertEquals(waitOf(read), 50);
});

Deno.test("blocked clients are released when the cluster begins to follow a Redis", async () => {
  const { block, client, ports, router, run } = await blockingWorld();
  const clients = [
    await block("blpop jobs 0"),
    await block("xread block 0 streams s $"),
    await block("blpop a b c d 0"),
  ];
  const replayer = new Replayer(
    { ...ports, client, backend: router },
    { source: "redis:6379", runner: "import" },
    undefined,
  );
  await run(replayer.takeOver());
  for (const { reply } of clients) assertMatch(await run(reply), /^UNBLOCKED /);
  assert((await block("xread block 0 streams s $")).lane.isBlocked, "a replica's own readers wait");
});

Deno.test("a popped element is neither lost nor doubled by a failover, and waits move to the new owner", async () => {
  const { block, call, count, hooks, killAtCommit, run } = await blockingWorld();
  const first = await block("blpop q 0");
  const second = await block("blpop q 0");
  // The next write after this push is the pop.
  hooks.sent = () => killAtCommit("q");
  await call("rpush q a");
  assertEquals(await run(first.reply), "q a");
  assert(count(BatchKind.INQUIRY) > 0 && second.lane.isBlocked);
  await call("rpush q b");
  assertEquals([await run(second.reply), await call("lrange q 0 -1")], ["q b", ""]);
});

Deno.test("the reply of a pop says how to push its elements back", () => {
  const undo = (command: string, reply: string) =>
    pushBackOf(command.split(" "), `${reply.replaceAll(" ", "\r\n")}\r\n`);
  assertEquals(undo("BRPOP a b 0", "*2 $1 b $5 $1 x"), ["rpush", "b", "$1\r\nx"]);
  assertEquals(undo("blmpop 0 1 a LEFT count 2", "*2 $1 a *2 $1 x $1 y"), ["lpush", "a", "y", "x"]);
  assertEquals(undo("bzpopmin z 0", "*3 $1 z $1 m ,1.5"), ["zadd", "z", "nx", "1.5", "m"]);
  assertEquals(undo("bzmpop 0 1 z min", "*2 $1 z *1 *2 $1 m $1 2"), ["zadd", "z", "nx", "2", "m"]);
  assertEquals(undo("blpop a 0", "-WRONGTYPE"), undefined);
  assertEquals(undo("blmove a b left left 0", "$1 x"), undefined);
});

Deno.test("a row says how it blocks exactly if it has the flag", () => {
  for (const { name, flags, blocking } of REDIS_COMMANDS.values()) {
    assertEquals(blocking !== undefined, flags.includes("blocking"), name);
  }
});

Deno.test("a reply decodes alike in both protocols, and only when it is whole", () => {
  const reply: Reply = [
    OK,
    -1,
    true,
    null,
    NULL_ARRAY,
    { type: "error", text: "ERR no" },
    { type: "map", items: ["a\r\n", { type: "double", text: "1.5" }] },
    { type: "verbatim", format: "txt", text: "v" },
  ];
  const value = ["OK", -1, 1, null, null, "ERR no", ["a\r\n", "1.5"], "v"];
  for (const protocol of [2, 3] as const) {
    const text = readBinary(encodeReply(reply, protocol));
    assertEquals(decodeReply(text, String), [value, text.length]);
    for (let end = 0; end < text.length; end++) {
      assertEquals(decodeReply(text.slice(0, end), String), undefined);
    }
  }
});

/** The clients block in this order. Each gets the reply that Redis gives it; "" means that it stays blocked. */
const ORDERS = [
  {
    waiters: ["blpop urgent jobs 0", "blpop jobs 0", "blpop urgent jobs 0"],
    feed: "rpush jobs a b",
    replies: ["jobs a", "jobs b", ""],
  },
  {
    waiters: ["blpop jobs 0", "blpop jobs 0", "blpop jobs urgent 0"],
    feed: "rpush jobs a b; rpush urgent x",
    replies: ["jobs a", "jobs b", "urgent x"],
  },
  {
    waiters: ["blpop jobs 0", "blpop jobs 0", "blpop jobs urgent 0", "blpop urgent late 0"],
    feed: "rpush jobs a b; rpush urgent x; rpush late y",
    replies: ["jobs a", "jobs b", "urgent x", "late y"],
  },
  {
    waiters: ["bzpopmin urgent jobs 0", "bzpopmin jobs 0", "bzpopmin urgent jobs 0"],
    feed: "zadd jobs 1 a 2 b",
    replies: ["jobs a 1", "jobs b 2", ""],
  },
];

for (const msn of [1, 13]) {
  Deno.test(`a pop of several keys overtakes no client that has waited longer (${msn} slots)`, async () => {
    const { block, call, connect, run, stage } = await blockingWorld({ msn });
    const feeder = connect();
    for (const { waiters, feed, replies } of ORDERS) {
      const got = waiters.map(() => "");
      const lanes = [];
      for (const [index, text] of waiters.entries()) {
        const { lane, reply } = await block(text);
        void reply.then((text) => got[index] = text);
        lanes.push(lane);
      }
      void feeder.send(feed);
      assertEquals(
        await run(feeder.send("exists urgent")),
        "0",
        `waiters are served before the command behind ${feed}`,
      );
      await stage.pass(500);
      assertEquals(got, replies, feed);
      for (const lane of lanes) lane.unblock();
      await call("del jobs urgent late");
    }
  });
}

Deno.test("a reader of many streams that calls again renews only the wait that has fired", async () => {
  const { block, call, run, stage } = await blockingWorld();
  const keys = Array.from({ length: 20 }, (_, i) => `s${i}`);
  const { request } = Upstream.prototype;
  using _ = { [Symbol.dispose]: () => void (Upstream.prototype.request = request) };
  let waits = 0;
  Upstream.prototype.request = function (...args) {
    if (args[0]?.$case === "wait") waits++;
    return request.apply(this, args);
  };
  for (const key of ["s3", "s7", "s3"]) {
    const { reply } = await block(`xread block 0 streams ${keys.join(" ")}${" $".repeat(keys.length)}`);
    await stage.pass(100);
    const id = await call(`xadd ${key} * f v`);
    assertEquals(await run(reply), `${key} ${id} f v`);
  }
  assert(waits >= keys.length && waits < 2 * keys.length, `${waits} waits`);
});
