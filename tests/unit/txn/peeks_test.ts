/** Reads without grants: what they cost in records and rounds, and each check that keeps them serializable. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { DamagedCollection } from "../../../core/keyspace/tree/page.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { Grantor } from "../../../core/txn/delegation/grantor.ts";
import { Holding } from "../../../core/txn/delegation/holding.ts";
import { BatchPeeker } from "../../../core/txn/peeks/batch_peeker.ts";
import { Readers } from "../../../core/txn/peeks/readers.ts";
import { Run } from "../../../core/txn/execution/run.ts";
import { RunRows } from "../../../core/txn/execution/run_rows.ts";
import type { Machine } from "../../sim/machine.ts";
import { world } from "../router/world.ts";
import { keyIn, slotOf } from "./bench.ts";
import { intercept, observe } from "./spies.ts";
import { command, numberAt, world as slotWorld } from "./world.ts";

const named = (prefix: string, length: number) => Array.from({ length }, (_, i) => prefix + i);
const KEYS = named("k", 16);

async function peekWorld(config: Parameters<typeof world>[0] = {}) {
  const base = await world(config);
  const { stage } = base;
  const slots = [...stage.cluster.rings.ring!.slots.keys()];
  const nodeOf = (slot: number) => stage.ownerOf(keyIn(slot, "")) as Machine<DataNode>;
  const records = () =>
    slots.reduce((sum, slot) => sum + nodeOf(slot).program!.storage.slot(slot).lastLsn, 0);
  const send = (text: string) => base.connect().send(text);
  const pipeline = (texts: string[], on = base.connect()) =>
    base.run(Promise.all(texts.map((text) => on.send(text))));
  const [nearSlot, farSlot] = [true, false].map((isNear) =>
    slots.findLast((slot) => (nodeOf(slot) === nodeOf(0)) === isNear)!
  ) as [number, number];
  return {
    ...base,
    send,
    pipeline,
    nearSlot,
    farSlot,
    /** A unit with `own` runs at its slot. `near` lies on the same node, and `far` on the other. */
    own: keyIn(0, "own"),
    near: keyIn(nearSlot, "near"),
    far: keyIn(farSlot, "far"),
    async load(...texts: string[]) {
      await base.run(Promise.all(texts.map(send)));
      await stage.pass(1200);
    },
    async costOf(...texts: string[]) {
      const before = { records: records(), batches: base.batches.length };
      const asked = new Set<string>();
      let validations = 0;
      let runs = 0;
      using _validations = observe(Readers.prototype, "validate", () => validations++);
      using _runs = observe(Run.prototype, "execute", () => runs++);
      using _asks = observe(Holding.prototype, "ask", (_, [name]) => asked.add(name.slice(1)));
      const replies = await pipeline(texts);
      const batches = base.batches.length - before.batches;
      return { replies, records: records() - before.records, batches, validations, runs, asked: [...asked] };
    },
  };
}

/** Holds each of the next validations back until `act` is done. */
function beforeValidations(times: number, act: () => Promise<unknown>): Disposable {
  return intercept(
    Readers.prototype,
    "validate",
    (proceed) => times-- > 0 ? void act().then(proceed) : proceed(),
  );
}

/** The second copy is at the standby, so rows are fetched. Only under leases may they go without a validation. */
const FETCHED_UNDER_LEASES = { copies: 2, reads: "leased" } as const;
const SOURCES = {
  "from a replica": { copies: 3, reads: "confirmed" },
  "fetched": { copies: 2, reads: "confirmed" },
  "fetched under leases": FETCHED_UNDER_LEASES,
} as const;

for (const [source, config] of Object.entries(SOURCES)) {
  const { copies, reads } = config;

  Deno.test(`peeks, ${source}: reads of many keys take no record, and at most two rounds`, async () => {
    await resetScripting();
    const { load, costOf } = await peekWorld(config);
    const all = (prefix: string) => named(prefix, 16).join(" ");
    await load(
      ...KEYS.flatMap((key, i) => [
        `SET ${key} ${key}`,
        `SET t${i} t${i} EX 1000`,
        `SADD s${i} m`,
        `ZADD z${i} 1 m`,
        `PFADD p${i} m`,
        `XADD x${i} 1-1 f v`,
      ]),
      "EVAL_RO return(1) 0",
    );
    const gets = KEYS.map((key) => `GET ${key}`);
    const cases: [string[], string][] = [
      [[`MGET ${all("k")}`], all("k")],
      [[`MGET ${all("t")}`], all("t")],
      [[`EXISTS ${named("k", 900).join(" ")}`], "16"],
      [[`SUNION ${all("s")}`], "m"],
      [[`SINTER ${all("s")}`], "m"],
      [[`ZUNION 16 ${all("z")} WITHSCORES`], "m 16"],
      [[`PFCOUNT ${all("p")}`], "1"],
      [
        [`XREAD STREAMS ${all("x")}${" 0".repeat(16)}`],
        named("x", 16).map((key) => `${key} 1-1 f v`).join(" "),
      ],
      [[gets.join("; ")], KEYS.join("; ")],
      [[`EVAL_RO return(redis.call('MGET',unpack(KEYS))) 16 ${all("k")}`], all("k")],
      [gets, all("k")],
      [named("TTL t", 16), KEYS.map(() => 999).join(" ")],
    ];
    for (const [texts, expected] of cases) {
      const { replies, records, batches, validations, runs } = await costOf(...texts);
      assertEquals(
        [replies.join(" "), records, batches, validations],
        [expected, 0, 1, reads === "leased" ? 0 : 1],
        texts[0],
      );
      assert(runs <= (copies === 2 ? 1 : 2), `${texts[0]}: ${runs} runs`);
    }
    const long = await costOf(`EXISTS ${named("k", 8000).join(" ")}`);
    assertEquals([long.replies, long.records], [["16"], 0]);
  });

  Deno.test(`peeks, ${source}: a changed key is read again, and a hot one alone is borrowed`, async () => {
    const { own, far, send, costOf } = await peekWorld(config);
    const read = `MGET ${far} ${own} ${KEYS.join(" ")}`;
    // A local key that changes during the preload makes a validation necessary.
    using _preloads = intercept(
      Readers.prototype,
      "preload",
      (proceed) => void send(`INCR ${own}`).then(proceed),
    );
    for (const [times, value, borrowed] of [[1, 1, []], [Infinity, 3, [far]]] as const) {
      using _ = beforeValidations(times, () => send(`INCR ${far}`));
      const { replies, asked } = await costOf(read);
      assertEquals([parseInt(replies[0]!), asked], [value, [...borrowed]]);
    }
  });

  Deno.test(`peeks, ${source}: uses are counted, and told, by the key's owner`, async () => {
    const { own, far, load, stage, call, pipeline } = await peekWorld(config);
    const idleSeconds = async () => Number((await pipeline([`GET ${own}`, `OBJECT IDLETIME ${far}`]))[1]);
    await load(`SET ${far} 1`);
    await stage.pass(4000);
    await call(`EXISTS ${own} ${far}`);
    assert(await idleSeconds() >= 4);
    await call(`MGET ${own} ${far}`);
    assert(await idleSeconds() <= 1);
  });

  Deno.test(`peeks, ${source}: a node that does not reply is waited for once, and used again later`, async () => {
    const { own, far, load, costOf, stage } = await peekWorld(config);
    const read = `MGET ${own} ${far}`;
    await load(`SET ${far} 1`);
    {
      using _validations = intercept(Readers.prototype, "replied", () => {});
      using _fetches = intercept(
        Grantor.prototype,
        "fetch",
        (proceed, _, [, { reader }]) => void (reader ?? proceed()),
      );
      assertEquals((await costOf(read)).replies, ["nil 1"]);
      await stage.pass(1200);
      const { replies, runs, asked } = await costOf(`GET ${own}`, `GET ${far}`);
      assertEquals([replies, runs, asked], [["nil", "1"], 2, []]);
    }
    await stage.pass(500);
    await load(read);
    assertEquals((await costOf(read)).records, 0);
  });

  Deno.test(`peeks, ${source}: a delegated key is recalled, not borrowed`, async () => {
    const { own, near, far, call, costOf, stage } = await peekWorld(config);
    for (const key of [near, far]) {
      let isRecalled = false;
      using _recalls = observe(Grantor.prototype, "recall", () => isRecalled = true);
      using _writeBacks = intercept(Grantor.prototype, "exchange", (proceed, _, [, { records }]) => {
        if (isRecalled || records.length === 0) proceed();
      });
      await call(`MSET ${keyIn(1, "other")} 1 ${key} 1`);
      const { replies, asked } = await costOf(`MGET ${own} ${key}`);
      assertEquals([replies, asked], [["nil 1"], []]);
      await stage.pass(1200);
    }
  });

  if (reads === "leased") continue;

  Deno.test(`peeks, ${source}: a slot that is not confirmed is not read`, async () => {
    const { own, near, far, nearSlot, farSlot, send, stage } = await peekWorld(config);
    const replies: string[] = [];
    using _ = intercept(SlotOwner.prototype, "confirmedBy", (proceed, owner) => {
      if (![nearSlot, farSlot].includes(owner.slot)) proceed();
    });
    for (const key of [near, far]) {
      void send(`MGET ${own} ${key}`).then((reply) => replies.push(reply));
      await stage.pass(100);
    }
    assertEquals(replies, []);
  });

  Deno.test(`peeks, ${source}: confirmed reads are confirmed for each slot`, async () => {
    const { own, near, far, nearSlot, farSlot, costOf } = await peekWorld(config);
    const slots = new Set();
    using _ = observe(SlotOwner.prototype, "confirm", ({ slot }) => slots.add(slot));
    assertEquals((await costOf(`MGET ${own} ${near} ${far}`)).records, 0);
    assertEquals(slots, new Set([0, nearSlot, farSlot]));
  });
}

Deno.test("peeks: keys of one node take one run, and do not wait for uncommitted writes", async () => {
  const { own, near, send, costOf, stage } = await peekWorld();
  using _answers = intercept(SlotOwner.prototype, "answer", () => {});
  using _commits = intercept(SlotOwner.prototype, "advance", () => {});
  for (const key of [own, near]) void send(`SET ${key} 1`);
  await stage.pass(50);
  const cost = { replies: ["nil nil"], records: 0, batches: 1, validations: 0, runs: 1, asked: [] };
  assertEquals(await costOf(`MGET ${own} ${near}`), cost);
});

Deno.test("peeks: after waiting for a commit, a run validates the keys of its own node too", async () => {
  await resetScripting();
  const { own, near, send, call, run, stage } = await peekWorld();
  const script = `EVAL_RO return(redis.call('MGET',KEYS[1],ARGV[1])) 1 ${own} ${near}`;
  await call(script);
  let isHeld = true;
  const hold = (proceed: () => void, { slot }: SlotOwner) => void ((isHeld && slot === 0) || proceed());
  using _answers = intercept(SlotOwner.prototype, "answer", hold);
  using _commits = intercept(SlotOwner.prototype, "advance", hold);
  void send(`SET ${own} 1`);
  await stage.pass(20);
  const read = send(script);
  await stage.pass(20);
  await call(`SET ${near} 1`);
  assertEquals((await stage.get(own)).kind, "absent");
  isHeld = false;
  await call(`SET ${keyIn(0, "next")} 1`);
  assertEquals(await run(read), "1 1");
});

Deno.test("peeks: positions and replies of another epoch count for nothing", async () => {
  const { own, far, costOf } = await peekWorld();
  using _positions = observe(
    Readers.prototype,
    "validate",
    (_, [, , keys]) => keys.forEach((key) => key.epoch++),
  );
  using _replies = intercept(Readers.prototype, "replied", (proceed, readers, [slot, { id, invalid }]) => {
    if (invalid.length > 0) {
      readers.replied(slot, { id: { ...id!, epoch: id!.epoch - 1 }, invalid: [], rows: [] });
    }
    proceed();
  });
  assertEquals((await costOf(`MGET ${own} ${far}`)).asked, [far]);
});

Deno.test("peeks: an expired key is deleted in the log before it is seen gone", async () => {
  const { own, near, far, call, costOf, stage, ports } = await peekWorld();
  using _sweeps = intercept(SlotOwner.prototype, "expireAll", () => undefined);
  await call(`SET ${near} 1 PX 5`);
  await stage.pass(10);
  const local = await costOf(`MGET ${own} ${near}`);
  assertEquals([local.replies, local.asked], [["nil nil"], [near]]);
  await call(`SET ${far} 1 PX 1000`);
  await stage.pass(900);
  using _ = beforeValidations(1, () => ports.clock.sleep(150));
  assertEquals(await call(`MGET ${own} ${far}`), "nil nil");
});

Deno.test("peeks: the pages of a large unit fail the earlier peeks of their slot", async () => {
  const { own, far, farSlot, send, load, costOf } = await peekWorld({ largeRows: 8 });
  // The pages of a new set would be stored at once, since no row leads to them.
  await load(`SADD ${keyIn(farSlot, "set")} ${named("n".repeat(300), 20).join(" ")}`);
  using _ = beforeValidations(1, async () => {
    await send(`SADD ${keyIn(farSlot, "set")} ${named("m".repeat(300), 200).join(" ")}`);
    await send(`SCARD ${keyIn(farSlot, "set")}`);
  });
  assertEquals((await costOf(`MGET ${own} ${far}`)).validations, 2);
});

Deno.test("peeks: a collection that changes between two fetches is borrowed", async () => {
  const { own, far, send, load, costOf } = await peekWorld({ copies: 1 });
  await load(`SADD ${far} ${named("m".repeat(300), 100).join(" ")}`);
  let fetches = 0;
  using _ = intercept(
    Grantor.prototype,
    "fetch",
    (proceed) => ++fetches === 1 ? void send(`SADD ${far} a`).then(proceed) : proceed(),
  );
  const { replies, asked } = await costOf(`SUNION ${own} ${far}`);
  assertEquals([replies[0]!.split(" ").length, asked], [101, [far]]);
});

Deno.test("peeks: a refusal is validated like a result", async () => {
  const { own, far, costOf } = await peekWorld();
  using _ = observe(RunRows.prototype, "read", (_, [, key]) => {
    if (key === far) throw new DamagedCollection("a page is missing");
  });
  const { replies, validations } = await costOf(`MGET ${own} ${far}`);
  assertMatch(replies[0]!, /a page is missing/);
  assertEquals(validations, 1);
});

Deno.test("peeks: a read does not starve while one key after another changes", async () => {
  const { own, far, keysBeside, send, costOf } = await peekWorld();
  const keys = keysBeside(far, "k", 30);
  using _ = beforeValidations(Infinity, () => send(`INCR ${keys.pop()}`));
  const { replies, validations } = await costOf(`EXISTS ${own} ${keys.join(" ")}`);
  assertEquals([replies, validations], [["4"], 4]);
});

Deno.test("peeks: a pipeline goes on at the slot of a hot key, and borrows nothing", async () => {
  const { own, far, send, costOf } = await peekWorld();
  using _ = beforeValidations(Infinity, () => send(`INCR ${far}`));
  const { batches, validations, asked } = await costOf(
    ...[own, ...KEYS, far, ...KEYS].map((key) => `GET ${key}`),
  );
  assertEquals([batches - validations, asked], [2, []]);
});

Deno.test("peeks: a pipeline that cannot be carried is not sent over and over", async () => {
  const { pipeline, batches } = await peekWorld();
  using _ = intercept(BatchPeeker.prototype, "carries", () => false);
  await pipeline(named("GET k", 500));
  const sent = batches.reduce((sum, { units }) => sum + units.length, 0);
  assert(sent < 2500, `${sent} units`);
});

Deno.test("peeks: local keys that are written after the preload do not go with its rows", async () => {
  const { own, near, far, send, call } = await peekWorld(FETCHED_UNDER_LEASES);
  for (const key of [own, near]) {
    let replies = 0;
    const write = async () => {
      await send(`SET ${far} ${key}`);
      return await send(`SET ${key} ${key}`);
    };
    using _ = intercept(
      Readers.prototype,
      "replied",
      (proceed) => replies++ > 0 ? proceed() : void write().then(proceed),
    );
    assertEquals(await call(`MGET ${own} ${key} ${far}`), `${own} ${key} ${key}`);
  }
});

Deno.test("peeks: one round is not enough for two requests, or beside a key that is held", async () => {
  const { own, near, far, keysBeside, call, costOf } = await peekWorld(FETCHED_UNDER_LEASES);
  assertEquals(
    (await costOf(`EXISTS ${own} ${keysBeside(far, "k".repeat(900), 300).join(" ")}`)).validations,
    2,
  );
  await call(`BLPOP ${own} ${near} 0.01`);
  assertEquals((await costOf(`MGET ${own} ${near} ${far}`)).validations, 1);
});

Deno.test("peeks: a key that the user may not read is refused, and not asked for", async () => {
  const { complete, run, nodeOf } = await slotWorld({ copies: 2 });
  const refusal = () => new KvError("forbidden", "no right");
  const caller = { ...MEMBER, isAdmin: false, refusal };
  let preloads = 0;
  using _ = observe(Readers.prototype, "preload", () => preloads++);
  for (const isNear of [true, false]) {
    const key = KEYS.find((key) => slotOf(key) > 0 && (nodeOf(slotOf(key)) === nodeOf(0)) === isNear)!;
    const read = complete(0, command(KEYS, (context) => numberAt(context, key)), { kind: "read", caller });
    await assertRejects(() => run(read), Error, "no right");
  }
  assertEquals(preloads, 0);
});

Deno.test("peeks: fetched pages serve again until their key changes", async () => {
  const { own, far, call, costOf } = await peekWorld({ copies: 2 });
  for (const count of [100, 101]) {
    await call(`SADD ${far} ${named("m".repeat(300), count).join(" ")}`);
    const first = await costOf(`SUNION ${own} ${far}`);
    const second = await costOf(`SUNION ${own} ${far}`);
    assertEquals([first.replies[0]!.split(" ").length, first.validations], [count, 1]);
    assertEquals([second.replies, second.runs, second.records], [first.replies, 1, 0]);
  }
});

Deno.test("peeks: confirmed reads are confirmed at the other node, even if this one need not", async () => {
  const { own, far, costOf, stage } = await peekWorld({ copies: 2, reads: "confirmed" });
  using _ = observe(SlotOwner.prototype, "leaseRenewed", (owner) => {
    if (owner.slot !== 0) return;
    Object.defineProperty(owner, "mustConfirm", { value: false });
  });
  await stage.pass(500);
  assertEquals((await costOf(`MGET ${own} ${far}`)).validations, 1);
});
