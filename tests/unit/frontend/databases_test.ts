/** SCAN, KEYS, DBSIZE, RANDOMKEY and the flushes, against a simulated cluster. */

import { assert, assertAlmostEquals, assertEquals, assertRejects } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { userWith as withRules } from "../../../core/acl/rules.ts";
import { KeyCursors } from "../../../core/keyspace/redis/cursors.ts";
import { CommandError, type Reply } from "../../../core/keyspace/protocol/reply.ts";
import { RowType } from "../../../core/keyspace/rows.ts";
import { Databases } from "../../../core/node/databases.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { errorText } from "../../../core/frontend/errors.ts";
import { Encoded } from "../../../core/frontend/session.ts";
import { valueOf } from "../../../core/router/calls.ts";
import { createRouter } from "../../../core/router/router.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { FLUSH_COMMANDS } from "../../../core/frontend/commands/flush.ts";
import type { CommandContext, RunsHere } from "../../../core/frontend/command.ts";
import { DATABASE_COMMANDS, keyspaceInfo } from "../../../core/frontend/commands/databases.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { effect, many, openOn, recordFor, written } from "../storage/world.ts";
import { command, world } from "../txn/world.ts";

const NAMES = Array.from({ length: 300 }, (_, i) => `key${i}`).sort();
const OK = new Encoded(bytesOf("+OK\r\n"));
const texts = (reply: Reply | Encoded) =>
  (reply instanceof Encoded ? valueOf(textOf(reply.bytes)) as string[] : (reply as Uint8Array[]).map(textOf))
    .sort();

/** The cursor and the keys of a reply of SCAN. */
const pageOf = (reply: Reply | Encoded) => valueOf(textOf((reply as Encoded).bytes)) as [string, string[]];

async function frontEnd() {
  const cluster = await world();
  const { client, complete, slotOf, stage } = cluster;
  const backend = client.attach(createRouter);
  const lane = backend.open({ message: () => {}, gap: () => {} });
  const account = { client, backend };
  const outside = { clock: stage.cluster.clients[0]!.clock, random: seeded(1) };
  const contextOf = (db: number) =>
    ({
      db,
      account,
      world: outside,
      lane,
      link: lane,
      unitOf: (calls: string[][]) => newUnit(calls, db),
      invalidateCaches() {},
    }) as unknown as CommandContext;
  const call = (line: string, db = 0) => {
    const args = line.split(" ");
    const row = [...DATABASE_COMMANDS, ...FLUSH_COMMANDS].find(({ name }) => name === args[0]) as RunsHere;
    return cluster.run(Promise.try(() => row.run(contextOf(db), args)));
  };
  const set = (db: number, key: string, type: RowType, expiresAtMs = 0) =>
    cluster.run(
      complete(
        slotOf(key),
        command([], ({ rows }) => rows.write(db, key, { type, value: bytesOf("v"), expiresAtMs })),
      ),
    );
  return {
    ...cluster,
    account,
    clock: outside.clock!,
    call,
    set,
    info: () => cluster.run(keyspaceInfo(contextOf(0))),
  };
}

Deno.test("SCAN returns every key once, in small pages, while the owner of its cursor dies", async () => {
  const { run, client, call, nodeOf } = await frontEnd();
  assertEquals(pageOf(await call("scan 0")), ["0", []]);
  await run(client.putMany(NAMES.map((key) => [key, ""])));
  const { slots } = await run(client.ring());
  const found: string[] = [];
  for (let cursor = "0", pages = 0; pages === 0 || cursor !== "0"; pages++) {
    if (pages === 7) {
      nodeOf(new KeyCursors(slots.length).placeOf(Number(cursor)).slot)!.kill("process");
    }
    const [next, keys] = pageOf(await call(`scan ${cursor} count 7`));
    assert(keys.length < 14, `a page of ${keys.length}`);
    assert(Number(next) < 2 ** 31, `the cursor ${next}`);
    found.push(...keys);
    cursor = next;
  }
  assertEquals(found.sort(), NAMES);
});

Deno.test("scans, sizes and fills leave a frozen owner when the ring has replaced it", async () => {
  const { run, client, call, account, stage } = await frontEnd();
  await run(client.putMany(NAMES.map((key) => [key, ""])));
  // `run` gives up long before.
  const patient = { timeoutMs: 600_000 };
  Object.assign(account, patient);
  stage.ownerOf("filled").pause();
  const sizes = client.databases.sizes({ estimate: false, flush: false }, patient);
  const filled = client.fill([{ space: 3, key: bytesOf("filled"), value: bytesOf("v") }], patient);
  assertEquals(texts(await call("keys *")), NAMES);
  assertEquals([(await run(sizes))[0]!.keys, await run(filled)], [NAMES.length, 1]);
});

Deno.test("the commands on a database wait for an owner as long as the setting timeoutMs says", async () => {
  const { account, call, clock, stage } = await frontEnd();
  stage.cluster.clients[0]!.program!.world.transport.call = () =>
    Promise.reject(new KvError("unreachable", "it is down"));
  Object.assign(account, { timeoutMs: 12_000 });
  for (const line of ["scan 0", "dbsize"]) {
    const startMs = clock.monotonicMs();
    assertEquals((await assertRejects(() => call(line), KvError, "it is down")).code, "unavailable");
    assertAlmostEquals(clock.monotonicMs() - startMs, 12_000, 1000);
  }
});

Deno.test("the commands on a database see its keys of all types, and a flush deletes only those", async (t) => {
  const { run, client, call, set, info, clock } = await frontEnd();
  assertEquals([await call("randomkey"), await call("flushall"), await info()], [null, OK, {}]);
  await run(client.putMany(NAMES.map((key) => [key, ""])));
  await set(0, "hash", RowType.Hash);
  await set(5, "five", RowType.String, 2.5e12);
  await set(5, "list", RowType.List);
  await set(9, "nine", RowType.String);

  await t.step("reading", async () => {
    assertEquals([await call("dbsize"), await call("dbsize", 5), await call("dbsize", 6)], [301, 2, 0]);
    assertEquals(texts(await call("keys key1?")), NAMES.filter((key) => /^key1.$/.test(key)));
    assertEquals(texts(await call("keys *", 5)), ["five", "list"]);
    assertEquals(pageOf(await call("scan 0 TYPE Hash COUNT 1000")), ["0", ["hash"]]);
    assertEquals(pageOf(await call("scan 0 match f*", 5)), ["0", ["five"]]);
    assertEquals(pageOf(await call("scan 18446744073709551615")), ["0", []]);
    const drawn = new Set<string>();
    for (let i = 0; i < 20; i++) {
      drawn.add(textOf(await call("randomkey") as Uint8Array));
      assertEquals(await call("randomkey", 9), bytesOf("nine"));
    }
    assert(drawn.size > 10);
    const lines = await info();
    const ttlMs = Number(/avg_ttl=(\d+)/.exec(lines["db5"]!)![1]);
    assertAlmostEquals(ttlMs, 2.5e12 - clock.wallMs(), 60_000);
    assertEquals(lines, {
      db0: "keys=301,expires=0,avg_ttl=0,subexpiry=0",
      db5: `keys=2,expires=1,avg_ttl=${ttlMs},subexpiry=0`,
      db9: "keys=1,expires=0,avg_ttl=0,subexpiry=0",
    });
  });

  await t.step("bad arguments", async () => {
    const errors = {
      "scan x": "ERR invalid cursor",
      "scan 18446744073709551616": "ERR invalid cursor",
      "scan 0 count 0": "ERR syntax error",
      "scan 0 count x": "ERR value is not an integer or out of range",
      "scan 0 match": "ERR syntax error",
      "flushdb now": "ERR syntax error",
    };
    for (const [line, message] of Object.entries(errors)) {
      await assertRejects(() => call(line), CommandError, message);
    }
  });

  await t.step("flushing", async () => {
    assertEquals([await call("flushdb ASYNC", 5), Object.keys(await info())], [OK, ["db0", "db9"]]);
    await set(5, "five", RowType.String);
    assertEquals((await info())["db5"], "keys=1,expires=0,avg_ttl=0,subexpiry=0");
    assertEquals([await call("flushall"), await info(), await run(client.count(""))], [OK, {}, 0]);
  });
});

Deno.test("a node's scan hides expired keys and those that the user may not read; counts and flushes need all rights", async () => {
  const engine = await openOn(new SimDisk(new TestClock(), seeded(2)));
  const rows = many(effect("team/a", ""), effect("team/expired", "", 99), effect("secret/b", ""));
  await written(engine, () => engine.append(recordFor(engine, 1, rows)));
  const owner = { checkServing: () => {}, confirm: (_: unknown, answer: () => void) => answer() };
  const ownerAt = (slot: number) => {
    if (slot !== 1) throw new KvError("wrong-owner", "another node owns it");
    return owner;
  };
  const node = new Databases(
    engine,
    { ownerAt, clocks: { now: () => 100 } },
    () => undefined,
  );
  const call = { timeLeftMs: () => Infinity };
  const scan = (caller: Caller, slots = [1, 2]) =>
    node.scan({ slots, position: 0, db: 0, count: 10 }, caller, call);
  const sizes = (caller: Caller, flush = false) =>
    node.sizes({ slots: [1], estimate: false, flush }, caller, call);
  const userWith = (access: KeyAccess) => {
    const rules = [{ prefix: bytesOf(""), access: KeyAccess.WRITE }, { prefix: bytesOf("secret/"), access }];
    return new UserRights({ name: "u", admin: false, tokenHash: "", rules });
  };
  const blind = userWith(KeyAccess.NONE);
  const reader = userWith(KeyAccess.READ);
  const page = await scan(blind);
  assertEquals([texts(page.keys), page.slotsDone], [["team/a"], 1]);
  const noFlush = new UserRights(withRules("u", ["~*", "+@all", "-@dangerous"]), "redis");
  await assertRejects(() => sizes(noFlush, true), KvError, "to run the 'flush");
  assertEquals(texts((await scan(MEMBER)).keys), ["secret/b", "team/a"]);
  assertEquals((await sizes(reader)).keys[0], 3);
  for (const refused of [() => sizes(blind), () => sizes(reader, true)]) {
    assertEquals((await assertRejects(refused, KvError)).code, "forbidden");
  }
  assertEquals((await assertRejects(() => scan(MEMBER, [2, 1]), KvError)).code, "wrong-owner");
});

Deno.test("a slot with a corrupt replica is an outage to whole-database commands too", () => {
  const error = new KvError("damaged", "slot 0 is not served now: its replica is corrupt");
  assertEquals(errorText(error, () => {}), `TRYAGAIN ${error.message}`);
});
