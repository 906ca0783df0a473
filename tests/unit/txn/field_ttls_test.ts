/** TTLs of hash fields in a simulated cluster, against true time. */

import { assert, assertAlmostEquals, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { firstDeadlineOf } from "../../../core/bulk/backup/saved_keys.ts";
import { SnapshotBuffer } from "../../../core/bulk/backup/spool.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { openSession } from "../../../core/keyspace/redis/session.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { FieldExpiry } from "../../../core/node/field_expiry.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { UserRights } from "../../../core/acl/rights.ts";
import { KeyAccess, User } from "../../../proto/gen/kv/v1/ring.ts";
import { treeFaults } from "../../sim/invariants/space.ts";
import { WALL_START_MS } from "../../sim/world/clock.ts";
import { world } from "../router/world.ts";
import { command, world as unitWorld } from "./world.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";

const KEYS = Array.from({ length: 8 }, (_, i) => `key${i}`);
const pairs = (count: number, stem = "f") =>
  `FIELDS ${count} ${Array.from({ length: count }, (_, i) => `${stem}${i} v`).join(" ")}`;

async function timedWorld(config: Parameters<typeof world>[0] = {}) {
  const base = await world(config);
  const { cluster } = base.stage;
  const owned = () =>
    cluster.nodes.flatMap(({ program }) =>
      cluster.slots.filter((slot) => program?.replica(slot)?.owner).map((slot) => program!.storage.slot(slot))
    );
  return {
    ...base,
    nowMs: () => Math.floor(WALL_START_MS + cluster.scheduler.nowMs),
    rows: (space: number) => owned().reduce((sum, slot) => sum + slot.rowsIn(space), 0),
    async assertSound() {
      await base.stage.pass(2000);
      assertEquals([treeFaults(cluster), cluster.violations], [[], []]);
    },
  };
}

/** Leaves expired fields to the commands. */
function withoutFieldExpiry(): Disposable {
  const { add } = FieldExpiry.prototype;
  FieldExpiry.prototype.add = () => {};
  return { [Symbol.dispose]: () => void (FieldExpiry.prototype.add = add) };
}

for (const config of [{ msn: 1 }, {}, { largeRows: 2 }]) {
  Deno.test(`fields keep their times through RENAME, COPY and a failover, and go untouched: ${JSON.stringify(config)}`, async () => {
    const { call, stage, nowMs, rows, assertSound } = await timedWorld(config);
    const dueMs = nowMs() + 20_000;
    await call(`HSETEX h PXAT ${dueMs} ${pairs(600)}; HSETEX h PXAT ${dueMs + 3000} FIELDS 1 late v`);
    for (const key of KEYS.slice(0, 3)) assertEquals(await call(`COPY h copy; RENAME copy ${key}`), "1; OK");
    assertEquals(await call("MOVE h 1; HSET key0 f0 kept"), "1; 0");
    await assertSound();
    stage.ownerOf("key1").kill("power");
    await stage.pass(dueMs - nowMs() - 200);
    assertEquals(await call("HPEXPIRETIME key1 FIELDS 2 f599 late"), `${dueMs} ${dueMs + 3000}`);
    await stage.pass(2000);
    assertEquals([rows(Space.Pages) < 20, rows(Space.Timers)], [true, 4]);
    await assertSound();
    assertEquals([rows(0), rows(1), rows(Space.Timers), await call("HGETALL key0")], [1, 0, 0, "f0 kept"]);
  });

  Deno.test(`a timer goes with its hash: ${JSON.stringify(config)}`, async () => {
    const { call, run, client, rows, stage, assertSound } = await timedWorld(config);
    for (const key of KEYS) await call(`HSETEX ${key} EX 9000 FIELDS 1 f v`);
    await run(client.put("key0", "x"));
    await run(client.delete("key1"));
    await call("DEL key2; SET key3 x; HPERSIST key4 FIELDS 1 f; HDEL key5 f; PEXPIRE key6 500");
    await call("PEXPIRE key7 1");
    await stage.pass(3);
    assertEquals(await call("EXISTS key7"), "0");
    await assertSound();
    assertEquals(rows(Space.Timers), 0);
  });

  Deno.test(`subscribers hear of expired fields, and of an expired key that is written again: ${JSON.stringify(config)}`, async () => {
    const { call, connect, newRouter, run, stage } = await timedWorld(config);
    const keyspaceEvents = new KeyspaceEvents();
    const subscriber = connect(newRouter({ keyspaceEvents }));
    await run(keyspaceEvents.set("KA"));
    await run(subscriber.subscribe("channel", "__keyspace@0__:h"));
    await call("HSETEX h PX 500 FIELDS 1 f v; HSETEX h PX 2000 FIELDS 1 g v");
    await stage.pass(3000);
    await call("SET h v PX 1");
    await stage.pass(2);
    await call("MSET h w a 1 b 2");
    await stage.pass(500);
    assertEquals(
      subscriber.messages.map((text) => text.split(" ")[1]).join(" "),
      "hset hexpire hset hexpire hexpired hexpired del set expire expired set",
    );
  });

  Deno.test(`a read logs the expiry that it has seen: ${JSON.stringify(config)}`, async () => {
    using _ = withoutFieldExpiry();
    const { call, stage, rows, assertSound } = await timedWorld(config);
    for (const key of KEYS) await call(`HSETEX ${key} PX 1000 ${pairs(40)}`);
    for (const key of KEYS.slice(0, 4)) await call(`HSET ${key} kept v`);
    await stage.pass(2000);
    assertEquals(await call("HGET key0 f1"), "nil");
    assertEquals(await call("HLEN key0; HKEYS key1; HVALS key2; HSCAN key3 0"), "1; kept; v; 0 kept v");
    assertEquals(await call(`EXISTS ${KEYS.join(" ")}`), "4");
    stage.ownerOf("key0").kill("power");
    await stage.pass(3000);
    await assertSound();
    assertEquals([rows(0), rows(Space.Timers)], [4, 0]);
  });
}

Deno.test("HSET removes the TTLs of its fields, be they one or several", async () => {
  const { call } = await timedWorld({ msn: 1 });
  await call("HSETEX h EX 30 FIELDS 4 a v b v c v d v; HSET h a new; HSET h b new c new");
  assertMatch(await call("HTTL h FIELDS 4 a b c d"), /^-1 -1 -1 \d+$/);
});

Deno.test("a step of a node's clock changes no TTL of a field, also in a copy or a backup", async () => {
  const { call, stage, run, client, assertSound } = await timedWorld();
  await call("HSETEX h EX 30 FIELDS 1 f v; HSET h kept v");
  stage.ownerOf("h").clock!.wallJumps(3_600_000);
  await stage.pass(2000);
  const savedDeadline = async () => {
    using scratch = new ScratchFile(openNameless);
    const spool = new SnapshotBuffer(scratch);
    await run(client.snapshot(spool));
    const [row] = stage.cluster.slots.flatMap((slot) => [...finished(spool.rowsOf(slot)).keys()]);
    return `${firstDeadlineOf(row!)}`;
  };
  const deadline = await call("HPEXPIRETIME h FIELDS 1 f");
  // The backup's own clock has not stepped. It is the one that counts, as for keys.
  assertAlmostEquals(Number(await savedDeadline()), Number(deadline) - 3_600_000, 500);
  await call("HSETEX h EX 28 FIELDS 1 g v");
  for (const key of KEYS) await call(`COPY h ${key}`);
  for (const key of KEYS) assertMatch(await call(`HLEN h; HTTL ${key} FIELDS 2 f g`), /^3; 2\d 2\d$/, key);
  await assertSound();
  await stage.pass(28_000);
  for (const key of KEYS) assertEquals(await call(`HKEYS ${key}`), "kept");
});

Deno.test("a command on one field and HLEN leave most expired fields, and HRANDFIELD deletes any number", async () => {
  using _ = withoutFieldExpiry();
  const { call, stage, rows, assertSound } = await timedWorld({ msn: 1 });
  await call(`HSET h kept v; HSETEX h PX 5000 ${pairs(13_000)}`);
  await stage.pass(6000);
  assertEquals(await call("HSETNX h f7 new; HINCRBY h f8 1; HTTL h FIELDS 3 f7 f8 f9"), "1; 1; -1 -1 -2");
  assertEquals(await call("HLEN h; HLEN h"), "13000; 13000");
  assert(rows(Space.Pages) > 100);
  await call("HRANDFIELD h 0");
  await assertSound();
  assertEquals([rows(Space.Timers), await call("HLEN h")], [0, "3"]);
});

Deno.test("a user who may only read deletes expired fields, and gains no right by that", async () => {
  using _ = withoutFieldExpiry();
  const { run, complete, slotOf, stage } = await unitWorld();
  const rules = [{ prefix: new Uint8Array(0), access: KeyAccess.READ }];
  const caller = new UserRights({ ...User.decode(new Uint8Array(0)), name: "reader", rules });
  const send = (text: string, more = {}) => {
    const unit = command(
      ["h"],
      (context) => text.split("; ").map((each) => openSession(context, 0, 2).call(each.split(" "))),
    );
    return run(complete(slotOf("h"), unit, more));
  };
  await send("HSET h kept v; HSETEX h PX 10 FIELDS 1 f v");
  await stage.pass(100);
  await assertRejects(() => send("HLEN h; HSET h g v", { caller }), Error, "may not write");
  assertEquals((await send("HLEN h", { caller, kind: "read" })).text, "1");
});

Deno.test("fields expire on a full disk", async () => {
  using _ = withoutFieldExpiry();
  const { call, stage } = await timedWorld({ reserveBytes: 64 << 20 });
  await call(`HSETEX h EX 99 FIELDS 1 kept v; HSETEX h PX 500 ${pairs(200)}`);
  await stage.pass(1000);
  stage.ownerOf("h").disk!.full(50 << 20);
  assertMatch(await call(`HSET h more ${"x".repeat(1 << 20)}`), /disk .* is full/);
  assertEquals([await call("HGET h f7"), await call("HKEYS h")], ["nil", "kept"]);
});

Deno.test("hashes with TTLs are counted by database, and nothing expires unasked during a pause", async () => {
  const { call, client: { databases }, run, stage, rows } = await timedWorld();
  const counted = async () => {
    const sizes = await run(databases.sizes({ estimate: true, flush: false }));
    return sizes.slice(0, 2).map(({ expiringHashes }) => expiringHashes);
  };
  await run(databases.pauseExpiry(60_000));
  await run(databases.pauseExpiry(1));
  for (const key of KEYS) await call(`HSETEX ${key} PX 1000 ${pairs(2)}`);
  assertEquals(await counted(), [8, 0]);
  await call("MOVE key0 1; SET plain v PX 10");
  await stage.pass(3000);
  assertEquals([await counted(), rows(0)], [[7, 1], 8]);
  await run(databases.pauseExpiry(0));
  await stage.pass(1000);
  assertEquals([await counted(), rows(0)], [[0, 0], 0]);
});

Deno.test("expired fields are counted once, whether a part of the hash goes or all of it", async () => {
  const { call, client, run, stage } = await timedWorld();
  await call(`HSET part kept v; HSETEX part PX 100 ${pairs(3)}; HSETEX whole PX 100 ${pairs(200)}`);
  await stage.pass(3000);
  const usage = await run(client.databases.usage());
  assertEquals(usage.reduce((sum, { expiredFields = 0 }) => sum + expiredFields, 0), 203);
});
