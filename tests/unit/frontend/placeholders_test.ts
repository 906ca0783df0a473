/** The writes of a closed connection run, and keep their place ahead of later writes to their keys. */

import { assert, assertEquals } from "@std/assert";
import type { Placement } from "../../../core/frontend/flow/hang_guard.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Upstream } from "../../../core/router/upstream.ts";
import { Grantor } from "../../../core/txn/delegation/grantor.ts";
import { SlicedRun } from "../../../core/txn/execution/sliced_run.ts";
import { StagedRun } from "../../../core/txn/staged/run.ts";
import { Transactions } from "../../../core/txn/transactions.ts";
import { Connection } from "../router/world.ts";
import { intercept } from "../txn/spies.ts";
import { leave, scene } from "./scene.ts";

await resetScripting();

/** A cluster with slow commits, in which a large MULTI has the list `{a}held` for seconds. */
async function behindMulti(placement: Placement, msn = 1) {
  const base = await scene(placement, { config: { msn, largeRows: 8 } });
  const { connect, stage, stage: { cluster: { network, nodes } } } = base;
  for (const a of nodes) for (const b of nodes) if (a !== b) network.slow(a.name, b.name, 150);
  const sets = Array.from({ length: 200 }, (_, i) => `set {a}fill${i} 1`);
  const long = connect("multi", "rpush {a}held multi", ...sets, "exec");
  await stage.pass(700);
  const listsAtEnd = async () => {
    await stage.pass(2000);
    await base.outcome();
    assert((await long.ask()).endsWith("+OK"));
    return await base.call("lrange {a}held 0 -1; lrange q 0 -1");
  };
  /** Lets this time pass, in which the MULTI gets no further. */
  const prolong = async (ms: number) => {
    using _ = intercept(StagedRun.prototype, "poll", () => "waiting" as const);
    await stage.pass(ms);
  };
  return { ...base, long, listsAtEnd, prolong };
}

for (const placement of ["standalone", "node"] as const) {
  Deno.test(`placeholder: writes behind a large MULTI run in their order, at a ${placement} front end`, async () => {
    const { connect, listsAtEnd, long, stage } = await behindMulti(placement);
    const patient = connect("rpush {a}held patient");
    await stage.pass(400);
    assert(!(await long.ask()).includes("*201"), "the MULTI still runs");
    leave(patient);
    for (const element of ["a", "b", "c"]) {
      leave(connect(`rpush {a}held ${element}`));
      await stage.pass(10);
    }
    connect("rpush {a}held later");
    assertEquals(await listsAtEnd(), "multi patient a b c later; ");
  });
}

const PIPELINES = {
  "a command": ["rpush q old"],
  "a transaction that has not begun": ["select 0", "multi", "rpush q old", "exec"],
  "a script": [`eval "redis.call('rpush', KEYS[1], 'old')" 1 q`],
};

for (const [name, rest] of Object.entries(PIPELINES)) {
  Deno.test(`placeholder: no later write overtakes ${name} behind a waiting write`, async () => {
    const { connect, listsAtEnd, newRouter, stage } = await behindMulti("proxy");
    const gone = connect("rpush {a}held old", ...rest);
    await stage.pass(100);
    leave(gone);
    await stage.pass(20);
    const other = new Connection(newRouter({ timeoutMs: 60_000 }));
    void other.send("rpush q new");
    assertEquals(await listsAtEnd(), "multi old; old new");
  });
}

Deno.test("placeholder: a later write does not pass in the batch of an older one", async () => {
  const { connect, listsAtEnd, newRouter, stage } = await behindMulti("proxy");
  const router = newRouter({ timeoutMs: 60_000 });
  void new Connection(router).send("set {a}fill0 older");
  await stage.pass(100);
  leave(connect("rpush {a}held old", "rpush q old"));
  await stage.pass(20);
  void new Connection(router).send("rpush q new");
  assertEquals(await listsAtEnd(), "multi old; old new");
});

Deno.test("placeholder: a pipeline keeps its place in several slots", async () => {
  const { connect, listsAtEnd, stage } = await behindMulti("proxy", 13);
  assert(stage.cluster.slotOf("q") !== stage.cluster.slotOf("{a}held"));
  leave(connect("rpush {a}held old", "rpush q old"));
  await stage.pass(50);
  connect("rpush q new");
  assertEquals(await listsAtEnd(), "multi old; old new");
});

Deno.test("placeholder: a blocked command still ends with its connection", async () => {
  const { connect, listsAtEnd } = await behindMulti("proxy");
  leave(connect("rpush {a}held old", "blpop q 0", "rpush q behind"));
  connect("rpush {a}held new", "rpush q job");
  assertEquals(await listsAtEnd(), "multi old new; job");
});

Deno.test("placeholder: a front end that falls silent frees the keys, and its writes never run", async () => {
  const { connect, listsAtEnd, newRouter, prolong, stage } = await behindMulti("proxy");
  leave(connect("rpush {a}held old", "rpush q old"));
  await stage.pass(50);
  // From here on, no renewal and no end of the placeholder reaches the owner.
  const { request } = Upstream.prototype;
  using stack = new DisposableStack();
  stack.defer(() => Upstream.prototype.request = request);
  Upstream.prototype.request = function (body, ...rest) {
    return body.$case === "placeholder" ? 0 : request.call(this, body, ...rest);
  };
  void new Connection(newRouter({ timeoutMs: 60_000 })).send("rpush q new");
  await prolong(4000);
  assertEquals(await listsAtEnd(), "multi; new");
});

Deno.test("placeholder: a standalone server drops the writes whose place is refused", async () => {
  const { connect, listsAtEnd, stage } = await behindMulti("standalone");
  using _ = intercept(Transactions.prototype, "keepPlace", () => {
    throw new KvError("too-large", "no room for a placeholder");
  });
  leave(connect("rpush {a}held old", "rpush q old"));
  await stage.pass(50);
  connect("rpush q new");
  assertEquals(await listsAtEnd(), "multi; new");
});

Deno.test("placeholder: a node whose Lamport clock is behind does not borrow a pinned key", async () => {
  const { connect, listsAtEnd, stage } = await behindMulti("proxy", 13);
  // A command runs at the lowest of its slots.
  const lower = Array.from({ length: 200 }, (_, i) => `k${i}`).find((key) =>
    stage.cluster.slotOf(key) < stage.cluster.slotOf("q") && stage.ownerOf(key) !== stage.ownerOf("q")
  );
  assert(lower !== undefined);
  using _ = intercept(Transactions.prototype, "keepPlace", (proceed, { ages }, [slot]) => {
    if (slot === stage.cluster.slotOf("q")) ages.heard(1_000_000);
    return proceed();
  });
  leave(connect("rpush {a}held old", "rpush q old"));
  await stage.pass(200);
  connect(`eval "redis.call('rpush', KEYS[2], 'new')" 2 ${lower} q`);
  assertEquals(await listsAtEnd(), "multi old; old new");
});

/** Like {@link behindMulti}, with 13 slots. A command on the keys `near` and `far` runs at the slot of `{a}held`. */
async function withFarKey() {
  const base = await behindMulti("proxy", 13);
  const { cluster } = base.stage;
  const home = cluster.slotOf("{a}held");
  const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
  const router = base.newRouter({ timeoutMs: 60_000 });
  return {
    ...base,
    home,
    near: keys.find((key) => cluster.slotOf(key) === home)!,
    far: keys.find((key) => cluster.slotOf(key) > home)!,
    send: (text: string) => void new Connection(router).send(text),
  };
}

Deno.test("placeholder: a later write does not use a key that an older one has borrowed", async () => {
  const { call, connect, far, listsAtEnd, near, send, stage } = await withFarKey();
  send(`rpush {a}held older; ltrim ${far} 0 -1`);
  await stage.pass(1000);
  leave(connect("rpush {a}held old", `rpush ${far} old`));
  await stage.pass(400);
  send(`set ${near} 1; rpush ${far} new`);
  assertEquals([await listsAtEnd(), await call(`lrange ${far} 0 -1`)], ["multi older old; ", "old new"]);
});

Deno.test("placeholder: a later write does not borrow a key in the batch of an older one", async () => {
  const { call, connect, far, home, listsAtEnd, near, prolong, send } = await withFarKey();
  {
    using _ = intercept(Grantor.prototype, "exchange", (proceed, _, [holder]) => {
      if (holder !== home) proceed();
    });
    // These fill the batches that the router may have in flight, so that the later write has to share one.
    for (let i = 0; i < 3; i++) {
      send(`set ${near} 1; ltrim ${far} 0 -1`);
      await prolong(10);
    }
    leave(connect("rpush {a}held old", `rpush ${far} old`));
    await prolong(400);
    send(`set ${near} 2; rpush ${far} new`);
    await prolong(400);
  }
  await prolong(2000);
  await listsAtEnd();
  assertEquals(await call(`lrange ${far} 0 -1`), "old new");
});

/** A MULTI that is large, and pushes this element to the list `q`. */
function largePush(element: string): string[] {
  return [
    "multi",
    `rpush q ${element}`,
    ...Array.from({ length: 40 }, (_, i) => `set ${element}${i} 1`),
    "exec",
  ];
}

Deno.test("placeholder: later large writes do not keep workers and writers from the one that they wait for", async () => {
  const { connect, listsAtEnd, stage } = await behindMulti("proxy");
  leave(connect("rpush {a}held old", "client id", ...largePush("old")));
  await stage.pass(50);
  for (let i = 0; i < 5; i++) connect(...largePush("new"));
  await stage.pass(1000);
  stage.cluster.network.healAll();
  await stage.pass(10_000);
  assertEquals(await listsAtEnd(), "multi old; old new new new new new");
});

Deno.test("placeholder: a large write in flight passes its own, which a slower Lamport clock has made older", async () => {
  const { connect, outcome, stage } = await scene("proxy", { config: { msn: 13, largeRows: 8 } });
  const lower = Array.from({ length: 200 }, (_, i) => `k${i}`).find((key) =>
    stage.cluster.slotOf(key) < stage.cluster.slotOf("q") && stage.ownerOf(key) !== stage.ownerOf("q")
  );
  assert(lower !== undefined);
  using _ = intercept(Transactions.prototype, "keepPlace", (proceed, { ages }, [slot]) => {
    if (slot === stage.cluster.slotOf("q")) ages.now = 0;
    return proceed();
  });
  // The large write is not the first at its node, so its age is above the lowest.
  connect(`set ${lower} 1`);
  await stage.pass(100);
  {
    using _ = intercept(StagedRun.prototype, "poll", () => "waiting" as const);
    const gone = connect(...largePush("old").toSpliced(1, 0, `set ${lower} 2`));
    await stage.pass(3000);
    leave(gone);
    await stage.pass(100);
  }
  assertEquals(await outcome(), "old");
});

const sets = (count: number, bytes: number) =>
  Array.from({ length: count }, (_, i) => `set k${i} ${"v".repeat(bytes)}`);
const PUSH_TO_Q = `"return redis.call('rpush', 'q', 'old')"`;

/** Commands whose keys cannot all be pinned by name, and what they leave in the list `q` before a later write. */
const UNNAMED = {
  "a pipeline of 3 MB": [[...sets(60, 50_000), "rpush q old"], "old new"],
  "a script that declares no key": [[`eval ${PUSH_TO_Q} 0`], "old new"],
  "a flush": [["flushall"], "new"],
  "the writes behind a flush": [["rpush q flushed", "flushall", "rpush q old"], "old new"],
} as const;

for (const [name, [lines, expected]] of Object.entries(UNNAMED)) {
  for (const msn of [1, 13]) {
    Deno.test(`wide placeholder: no write of another front end overtakes ${name}, with ${msn} slots`, async () => {
      const { connect, machine, newRouter, outcome, stage } = await scene("proxy", { config: { msn } });
      for (const { name } of stage.cluster.nodes) stage.cluster.network.slow(machine.name, name, 10);
      // CLIENT ID waits for the write before it, so that the rest has not started at the close.
      leave(connect("rpush first 1", "client id", ...lines));
      await stage.pass(1);
      const other = new Connection(newRouter({ timeoutMs: 60_000 }));
      await stage.pass(15);
      void other.send("rpush q new");
      await stage.pass(2000);
      assertEquals(await outcome(), expected);
    });
  }
}

Deno.test("wide placeholder: a flush that is being prepared keeps its place", async () => {
  const { connect, outcome } = await scene("standalone");
  leave(connect("flushall"));
  connect("rpush q new");
  assertEquals(await outcome(), "new");
});

Deno.test("wide placeholder: it gives way to a write that it holds up for long, and its own never run", async () => {
  const { connect, listsAtEnd, long, prolong, stage } = await behindMulti("proxy");
  leave(connect("rpush {a}held old", `eval ${PUSH_TO_Q} 0`));
  await stage.pass(50);
  const later = connect("rpush q new");
  await prolong(2500);
  assertEquals([await later.ask(), (await long.ask()).includes("*201")], [":1", false]);
  assertEquals(await listsAtEnd(), "multi; new");
});

for (const [later, expected] of [["q", "multi; new"], ["other", "multi old old; old old"]] as const) {
  Deno.test(`placeholder: after a later write to ${later}, scripts that do not declare q leave "${expected}"`, async () => {
    const { connect, listsAtEnd, newRouter, stage } = await behindMulti("proxy");
    const script = `eval "redis.call('rpush', KEYS[1], 'old'); redis.call('rpush', 'q', 'old')" 1 {a}held`;
    leave(connect("set {a}fill0 old", "client id", script, script));
    await stage.pass(50);
    void new Connection(newRouter({ timeoutMs: 60_000 })).send(`rpush ${later} new`);
    assertEquals(await listsAtEnd(), expected);
  });
}

/** A script that writes this many keys, and then pushes to the list `q`, which it does not declare. */
function undeclaredPush(count: number, declared: string): string {
  const fill = `for i = 1, ${count} do redis.call('set', '{q}fill' .. i, 1) end`;
  return `eval "${fill} redis.call('rpush', 'q', 'old')" ${declared}`;
}

/** Sends the command, and closes while its owner does not go on with it. Then another client pushes to `later`. */
async function afterCloseInFlight(
  config: { msn: number; largeRows?: number },
  holdBack: () => Disposable,
  command: string,
  later: string,
): Promise<string> {
  const { connect, outcome, stage } = await scene("proxy", { config });
  {
    using _ = holdBack();
    const gone = connect(command);
    await stage.pass(3000);
    leave(gone);
    await stage.pass(100);
    const other = connect(`rpush ${later} new`);
    await stage.pass(2000);
    assertEquals(await other.ask(), ":1");
  }
  return await outcome();
}

const holdLargeBack = () => intercept(StagedRun.prototype, "poll", () => "waiting" as const);

for (const [msn, later, expected] of [[1, "q", "new"], [1, "other", "old"], [13, "q", "new"]] as const) {
  Deno.test(`placeholder: after a later write to ${later}, a large script that does not declare q leaves "${expected}", with ${msn} slots`, async () => {
    const script = undeclaredPush(40, "1 declared");
    assertEquals(await afterCloseInFlight({ msn, largeRows: 8 }, holdLargeBack, script, later), expected);
  });
}

Deno.test("placeholder: a large script learns of the close at the home of its group", async () => {
  const fill = "for i = 1, 40 do redis.call('set', 'bull:mail:' .. i, 1) end";
  const script = `eval "${fill} redis.call('rpush', 'q', 'old')" 1 bull:mail:id`;
  assertEquals(await afterCloseInFlight({ msn: 13, largeRows: 8 }, holdLargeBack, script, "q"), "new");
});

Deno.test("placeholder: a script in flight does not overwrite an undeclared key of another slot", async () => {
  const reads = "for i = 1, 20000 do redis.call('get', KEYS[1]) end";
  const script = `eval "${reads} redis.call('rpush', 'q', 'old')" 1 declared`;
  const holdBack = () => intercept(SlicedRun.prototype, "advance", () => undefined);
  assertEquals(await afterCloseInFlight({ msn: 13 }, holdBack, script, "q"), "new");
});

Deno.test("wide placeholder: once it is lost, a large script in flight takes no further key", async () => {
  const script = undeclaredPush(40, "0");
  assertEquals(await afterCloseInFlight({ msn: 1, largeRows: 8 }, holdLargeBack, script, "q"), "new");
});

Deno.test("wide placeholder: once it is lost, a sliced script in flight runs no further", async () => {
  const script =
    `eval "for i = 1, 20000 do redis.call('get', 'other') end redis.call('rpush', 'q', 'old')" 0`;
  const holdBack = () => intercept(SlicedRun.prototype, "advance", () => undefined);
  assertEquals(await afterCloseInFlight({ msn: 1 }, holdBack, script, "q"), "new");
});

for (const what of ["owner", "front end"] as const) {
  Deno.test(`placeholder: a write keeps its place while its ${what} gets no CPU for a while`, async () => {
    const { connect, hang, listsAtEnd, machine, prolong, stage } = await behindMulti("proxy");
    leave(connect("rpush {a}held old", "rpush q old"));
    await stage.pass(100);
    if (what === "front end") await hang(1500);
    else {
      stage.cluster.network.slow(stage.ownerOf("q").name, machine.name, 1500);
      await prolong(2000);
      stage.cluster.network.slow(stage.ownerOf("q").name, machine.name, 0);
    }
    assertEquals(await listsAtEnd(), "multi old; old");
  });
}
