/** Commands over keys of several slots, on a simulated cluster. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { Outcome } from "../../../core/storage/log/record.ts";
import type { BatchReply } from "../../../core/txn/batch.ts";
import { groupOf } from "../../../core/keyspace/groups.ts";
import { slotOfName } from "../../../core/txn/delegation/names.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { command, numberAt, store, world } from "./world.ts";

const transfer = (from: string, to: string, amount: number) =>
  command([from, to], (context) => {
    const a = numberAt(context, from);
    const b = numberAt(context, to);
    store(context, from, a - amount);
    store(context, to, b + amount);
    return a - amount;
  });

Deno.test("names: a group is a key's prefix through its second colon, or its first braces", () => {
  const groups = ["bull:mail:7:lock", "{a}:b:c", "a:b:{c}", "a:b", "a}b{"].map((key) =>
    groupOf(`\x02${key}`, defaultConfig())?.slice(1)
  );
  assertEquals(groups, ["bull:mail:", "{a}", "a:b:", undefined, undefined]);
});

for (const copies of [3, 1]) {
  Deno.test(`delegation: contending transfers all commit, and readers see one sum (${copies} replicas)`, async () => {
    const { run, complete, slotOf, text, stage, countRows, client } = await world({ copies });
    const accounts = ["ann", "bob", "cyd", "dan"];
    const sumOf = command(
      accounts,
      (context) => accounts.reduce((sum, key) => sum + numberAt(context, key), 0),
    );
    const sums: string[] = [];
    await run(Promise.all(Array.from({ length: 12 }, async (_, n) => {
      for (let i = 0; i < 10; i++) {
        const from = accounts[(n + i) % 4]!;
        const to = accounts[(n + i + 1 + n % 3) % 4]!;
        await complete(slotOf(from), transfer(from, to, n + 1));
        if (i % 3 === 0) sums.push((await complete(n, sumOf, { kind: "read" })).text);
        if (i % 4 === 0) await client.add(to, 0);
      }
    })));
    assertEquals(new Set(sums), new Set(["0"]));
    let total = 0;
    for (const key of accounts) total += Number(await text(key));
    assertEquals(total, 0);
    await stage.pass(2000);
    assertEquals([countRows(Space.Outbox), stage.cluster.violations], [0, []]);
  });
}

Deno.test("delegation: a native get right after the commit sees the write at another slot", async () => {
  const { run, complete, slotOf, text } = await world();
  await run(complete(slotOf("ann"), transfer("ann", "bob", 5)));
  assertEquals(await text("bob"), "5");
});

Deno.test("delegation: the holder's next owner delivers the outbox, and an inquiry finds the reply", async () => {
  const { run, send, slotOf, text, nodeOf, newId, stage } = await world();
  const slot = slotOf("ann");
  const identity = newId();
  const first = await run(send(slot, [transfer("ann", "bob", 5)], { identity })) as BatchReply;
  nodeOf(slot)!.kill("process");
  await stage.pass(2000);
  const again = await run(
    send(slot, [], { kind: "inquiry", identity: { ...identity, retry: true } }),
  ) as BatchReply;
  assertEquals([again.outcome, again.results.length], [Outcome.Replied, first.results.length]);
  assertEquals([await text("ann"), await text("bob")], ["-5", "5"]);
});

Deno.test("delegation: a batch that comes after its inquiry does nothing", async () => {
  const { run, send, slotOf, text, newId } = await world();
  const slot = slotOf("ann");
  const identity = newId();
  const inquiry = await run(
    send(slot, [], { kind: "inquiry", identity: { ...identity, retry: true } }),
  ) as BatchReply;
  const late = await run(send(slot, [transfer("ann", "bob", 5)], { identity })) as BatchReply;
  assertEquals(
    [inquiry.outcome, late.outcome, await text("ann")],
    [Outcome.NotDone, Outcome.NotDone, undefined],
  );
});

Deno.test("delegation: a TTL set at a holder lasts its whole time, and not much longer", async () => {
  const { run, complete, slotOf, text, stage } = await world();
  const set = command(
    ["ann", "bob"],
    (context) => store(context, "bob", 1, context.rows.clock(0, "bob").latestMs + 1000),
  );
  await run(complete(slotOf("ann"), set));
  await stage.pass(950);
  assertEquals(await text("bob"), "1");
  await stage.pass(150);
  assertEquals(await text("bob"), undefined);
});

Deno.test("delegation: a position tells whether a key was written since, also if it is absent again", async () => {
  const { run, complete, slotOf, client } = await world();
  const positionOf = async (key: string) =>
    Number(
      (await run(
        complete(slotOf(key), command([key], ({ rows }) => rows.position(0, key)), { kind: "read" }),
      )).text,
    );
  const isUnchanged = async (position: number) =>
    (await run(
      complete(slotOf("ann"), command(["bob"], ({ rows }) => rows.isUnchangedSince(0, "bob", position))),
    )).text;
  const position = await positionOf("bob");
  assertEquals(await isUnchanged(position), "true");
  await run(client.put("bob", "1"));
  await run(client.delete("bob"));
  assertEquals(await isUnchanged(position), "false");
});

Deno.test("delegation: a script with undeclared keys of its group runs at the group's home, and keeps the group", async () => {
  const { run, complete, slotOf, text, nodeOf } = await world();
  const addJob = command(["bull:mail:id"], (context) => {
    const id = numberAt(context, "bull:mail:id") + 1;
    store(context, "bull:mail:id", id);
    store(context, `bull:mail:${id}`, "job");
  }, { stay: false });
  const home = slotOfName("\x80bull:mail:", { msn: 13, hash: "fnv1a32" });
  for (let i = 0; i < 60; i++) {
    assertEquals((await run(complete(i === 0 ? slotOf("bull:mail:id") : home, addJob))).slot, home);
  }
  const { lastLsn } = nodeOf(home)!.program!.storage.slot(home);
  await run(Promise.all(Array.from({ length: 5 }, () => complete(home, addJob))));
  assert(nodeOf(home)!.program!.storage.slot(home).lastLsn - lastLsn <= 6, "a job costs one record");
  assertEquals([await text("bull:mail:id"), await text("bull:mail:65")], ["65", "job"]);
});

Deno.test("runs: a limit or a right rolls the whole command back, and names itself", async () => {
  const { run, complete, slotOf, text } = await world({ valueBytesMax: 1 << 20 });
  const rules = [{ prefix: bytesOf("a"), access: KeyAccess.WRITE }];
  const caller = new UserRights({ name: "alice", admin: false, tokenHash: "", rules });
  const attempt = (more: (context: Parameters<typeof store>[0]) => unknown) =>
    run(
      complete(
        slotOf("ann"),
        command(["ann"], (context) => {
          store(context, "ann", 1);
          return more(context);
        }),
        {
          caller,
        },
      ),
    );
  await assertRejects(() => attempt((context) => numberAt(context, "bob")), Error, "may not read");
  await assertRejects(() => attempt((context) => context.spend(1e9)), Error, "units of work");
  await assertRejects(
    () => attempt((context) => store(context, "a", "x".repeat(2 << 20))),
    Error,
    "over the limit",
  );
  await assertRejects(() => attempt((context) => context.rows.read(Space.Grants, "1")), Error, "no database");
  const large = (context: Parameters<typeof store>[0]) =>
    [1, 2, 3, 4].forEach((i) => store(context, `a${i}`, "x".repeat(1e6)));
  await assertRejects(() => attempt(large), Error, "changes and reply exceed");
  assertEquals(await text("ann"), undefined);
});

Deno.test("runs: a command that waits holds back its own connection only", async () => {
  const { run, send, slotOf, stage, nodeOf, keysBeside } = await world({ copies: 1 });
  const away = ["bob", "cyd", "dan", "eve", "fay"].find((key) =>
    nodeOf(slotOf(key)) !== nodeOf(slotOf("ann"))
  )!;
  stage.cluster.network.cut(nodeOf(slotOf("ann"))!.name, nodeOf(slotOf(away))!.name);
  const [near] = keysBeside("ann", "k", 1);
  const set = (connection: number) =>
    command([near!], (context) => {
      store(context, near!, connection);
      return "ok";
    }, { connection });
  const { results } = await run(
    send(slotOf("ann"), [transfer("ann", away, 1), set(1), set(2)]),
  ) as BatchReply;
  const shown = results.map(({ result }) => result?.$case === "done" ? textOf(result.done) : result?.$case);
  assertEquals(shown, ["notDone", "notDone", "ok"]);
});

Deno.test("delegation: a holder waits for a locked file of a grantor on its own node, without spinning", async () => {
  const { run, complete, slotOf, nodeOf, stage, client } = await world();
  await run(client.put("bob", "7"));
  const node = nodeOf(slotOf("bob"))!;
  const holder = stage.cluster.slots.find((slot) => slot !== slotOf("bob") && nodeOf(slot) === node)!;
  const lock = node.program!.storage.lockOf(fnv1a32Binary("bob"));
  assert(lock.tryWrite());
  node.clock!.after(50, () => lock.releaseWrite());
  const { text } = await run(complete(holder, command(["bob"], (context) => numberAt(context, "bob"))));
  assertEquals([text, stage.cluster.violations], ["7", []]);
});

Deno.test("runs: a string's head comes from the index, and a later read still gets the value", async () => {
  const { run, complete, slotOf, nodeOf, client } = await world();
  await run(client.put("ann", "7", { ttlMs: 60_000 }));
  const { storage } = nodeOf(slotOf("ann"))!.program!;
  const readRow = storage.readRow.bind(storage);
  let reads = 0;
  storage.readRow = (
    slot,
    space,
    key,
  ) => {
    reads += Number(key === "ann");
    return readRow(slot, space, key);
  };
  const { text } = await run(complete(
    slotOf("ann"),
    command(["ann"], (context) => {
      const { rows } = context;
      const head = rows.head(0, "ann")!;
      const version = rows.version(0, "ann");
      const readsOfHead = reads;
      const isAlike = Math.abs(head.expiresAtMs - rows.read(0, "ann")!.expiresAtMs) <= 1;
      return [version > 0, readsOfHead, isAlike, numberAt(context, "ann"), reads];
    }),
  ));
  assertEquals(text, "true,0,true,7,1");
});

Deno.test("a record without foreign effects also deletes the outbox rows that are delivered", async () => {
  const { complete, run, stage, slotOf, countRows } = await world();
  await run(complete(slotOf("ann"), transfer("ann", "bob", 1)));
  await stage.pass(60);
  assertEquals(countRows(Space.Outbox), 1);
  await run(complete(slotOf("ann"), command(["ann"], (context) => store(context, "ann", 0))));
  await stage.pass(1000);
  assertEquals(countRows(Space.Outbox), 0);
});
