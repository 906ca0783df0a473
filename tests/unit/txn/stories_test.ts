/** Each story stages the interleaving that one rule of core/txn/README.md exists for. Each is also the test of a mutant. */

import { encodedValue } from "../../../core/keyspace/drafts.ts";
import { assert, assertEquals } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { groupOf } from "../../../core/keyspace/groups.ts";
import { rowName, Space } from "../../../core/keyspace/rows.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { bareRecord, Outcome, RecordKind } from "../../../core/storage/log/record.ts";
import { slotOfName } from "../../../core/txn/delegation/names.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { Bench, keyIn, type Node } from "./bench.ts";
import { command, numberAt, store } from "./world.ts";

/** A is the home of the group q:m:, and mostly the holder. */
const A = slotOfName(groupOf(rowName(0, "q:m:1"), defaultConfig())!, { msn: 13, hash: "fnv1a32" });
const B = (A + 1) % 13;
const C = (A + 2) % 13;
const a1 = keyIn(A, "a");
const b1 = keyIn(B, "b");
const b2 = keyIn(B, "bb");
const b3 = keyIn(B, "bbb");
const c1 = keyIn(C, "c");

const set = (values: Record<string, unknown>) =>
  command(
    Object.keys(values),
    (context) => Object.entries(values).forEach(([key, value]) => store(context, key, value)),
  );
const increment = (...keys: string[]) =>
  command(keys, (context) => keys.forEach((key) => store(context, key, numberAt(context, key) + 1)));
const get = (key: string) => command([key], (context) => numberAt(context, key));
const READ = { kind: "reserve" } as const;

function story(name: string, play: (bench: Bench, a: Node, b: Node, c: Node) => Promise<void>): void {
  Deno.test(`story: ${name}`, async () => {
    await using bench = new Bench();
    await play(bench, await bench.node(A), await bench.node(B), await bench.node(C));
  });
}

/** Uses the keys twice, so that the holder keeps them for a second. */
async function hold(bench: Bench, holder: Node, ...keys: string[]): Promise<void> {
  for (let i = 0; i < 2; i++) {
    holder.send(command(keys, (context) => keys.forEach((key) => numberAt(context, key))));
  }
  await bench.settle();
}

story("a write that never commits at the holder never reaches the grantor", async (bench, a, b) => {
  await hold(bench, a, b1);
  a.commits = false;
  a.send(set({ [b1]: 1 }));
  a.send(set({ [b2]: 1 }));
  await bench.pass(30);
  await a.start();
  const read = b.send(get(b1), READ);
  await bench.pass(30);
  assertEquals(read.text, "0");
});

story("a name stays until a record that only read it has committed", async (bench, a, b) => {
  await hold(bench, a, b1);
  a.commits = false;
  a.send(command([a1, b1], (context) => store(context, a1, numberAt(context, b1))));
  const write = b.send(set({ [b1]: 1 }));
  await bench.pass(50);
  assertEquals(write.reply, undefined);
  a.commits = true;
  await bench.pass(20);
  assertEquals([a.stored(a1), b.stored(b1)], ["0", "1"]);
});

story("a grant counts only once it has committed", async (bench, a, b) => {
  b.commits = false;
  const write = a.send(set({ [b1]: 1 }));
  await bench.pass(50);
  assertEquals(write.reply, undefined);
  await b.start();
  await bench.pass(200);
  assertEquals([write.reply?.outcome, b.stored(b1)], [Outcome.Done, "1"]);
});

story("a late exchange of a former owner does not end its successor's name", async (bench, a, b) => {
  a.send(increment(b1));
  await bench.settle();
  bench.delays = ({ body }) => body?.$case === "exchange";
  await bench.pass(10);
  bench.delays = () => false;
  // The grantor has the rows, but not yet the return of the name.
  const [late] = bench.delayed;
  assert(late?.body?.$case === "exchange");
  const { id, ...exchange } = late.body.exchange;
  bench.deliver({
    ...late,
    body: { $case: "exchange", exchange: { ...exchange, id, keep: [bytesOf(rowName(0, b1))] } },
  });
  await b.commit();
  await a.start();
  await hold(bench, a, b1);
  bench.deliver({
    ...late,
    body: { $case: "exchange", exchange: { ...exchange, id: { ...id!, number: id!.number + 1 } } },
  });
  await bench.settle();
  assertEquals(b.admitsGet(b1), false);
});

story("rows that the grantor has applied are not applied again after a failover", async (bench, a, b, c) => {
  await hold(bench, a, c1);
  c.isCutOff = true;
  a.send(set({ [b1]: 1, [c1]: 1 }));
  await bench.pass(20);
  b.send(set({ [b1]: 2 }));
  a.send(set({ [b2]: 1 }));
  await bench.settle();
  await a.start();
  c.isCutOff = false;
  await bench.pass(200);
  assertEquals(
    [b.stored(b1), b.stored(b2), c.stored(c1), a.engine.rowCount(A, Space.Outbox)],
    ["2", "1", "1", 0],
  );
});

story("names end only with the last part of a large outbox", async (bench, a, b) => {
  await hold(bench, a, b1, b2, b3);
  b.isCutOff = true;
  a.send(set({ [b2]: "x".repeat(900_000) }));
  a.send(set({ [b3]: "y".repeat(1_500_000), [b1]: 1 }));
  await bench.settle();
  await a.start();
  b.isCutOff = false;
  await bench.pass(20);
  assertEquals([b.stored(b1), b.stored(b2)?.length, b.admitsGet(b1)], ["1", 900_000, true]);
});

story("the outbox keeps rows until the grantor has them", async (bench, a, b) => {
  await hold(bench, a, b1);
  b.isCutOff = true;
  a.send(set({ [b1]: 1 }));
  await bench.pass(200);
  await a.start();
  b.isCutOff = false;
  await bench.pass(20);
  assertEquals(b.stored(b1), "1");
});

story("a get waits until the return of its key has committed", async (bench, a, b) => {
  a.send(set({ [b1]: 1 }));
  await bench.settle();
  b.commits = false;
  await bench.pass(20);
  assertEquals([b.admitsGet(b1), b.stored(b1)], [false, undefined]);
  b.commits = true;
  await bench.settle();
  assertEquals([b.admitsGet(b1), b.stored(b1)], [true, "1"]);
});

story("rows that were fetched under an earlier grant are not used", async (bench, a, b) => {
  await hold(bench, a, b2);
  bench.delays = ({ body }) => body?.$case === "fetchReply";
  a.send(get(b1), { kind: "read" });
  await bench.pass(150);
  b.send(set({ [b1]: 5 }));
  await bench.pass(20);
  const read = a.send(get(b1), READ);
  await bench.settle();
  bench.deliver(bench.delayed[0]!);
  bench.delays = () => false;
  await bench.pass(150);
  assertEquals(read.text, "5");
});

story("a key that was only read stays cached when another name ends", async (bench, a, b) => {
  await hold(bench, a, b1, b2);
  b.send(set({ [b1]: 5 }));
  await bench.settle();
  bench.delays = ({ body }) => body?.$case === "fetch";
  const read = a.send(get(b2), READ);
  await bench.settle();
  assertEquals([read.text, bench.delayed], ["0", []]);
});

story("cached rows go with their name", async (bench, a, b) => {
  await hold(bench, a, b1, b2);
  b.send(set({ [b1]: 5 }));
  await bench.settle();
  const read = a.send(get(b1), READ);
  await bench.pass(20);
  assertEquals(read.text, "5");
});

story("a write-back replaces the cached row", async (bench, a, b) => {
  await hold(bench, a, b1);
  for (let i = 0; i < 3; i++) {
    a.send(increment(b1));
    await bench.pass(20);
  }
  assertEquals(b.stored(b1), "3");
});

story("a group is not granted while another slot holds one of its keys", async (bench, a, _b, c) => {
  const declared = keyIn(A, "q:m:");
  const undeclared = keyIn(B, "q:m:");
  c.send(increment(undeclared));
  await bench.settle();
  c.isCutOff = true;
  const script = a.send(command([declared], (context) => numberAt(context, undeclared)), READ);
  await bench.pass(50);
  assertEquals(script.reply, undefined);
  c.isCutOff = false;
  await bench.pass(100);
  assertEquals(script.text, "1");
});

story("a holder without a lease serves no read", async (bench, a) => {
  await hold(bench, a, b1);
  const follower = { id: "silent", incarnation: 1 };
  a.owner.adopt({ owner: a.self, epoch: 1, isr: [a.self, follower], isrSeq: 2 }, [follower]);
  const read = a.send(get(b1), { kind: "read" });
  await bench.pass(300);
  assertEquals([read.text, read.error?.code], [undefined, "unavailable"]);
});

story("a read waits for the commit of what it has seen", async (bench, a) => {
  await hold(bench, a, b1);
  a.commits = false;
  a.send(set({ [a1]: 1, [b1]: 1 }));
  const reads = [a1, b1].map((key) => a.send(get(key), { kind: "read" }));
  await bench.pass(10);
  await a.start();
  assertEquals(reads.map(({ text, error }) => text ?? error?.code), ["unavailable", "unavailable"]);
});

story("an inquiry settles a batch that is waiting", async (bench, a, b) => {
  const identity = bench.newId();
  const original = a.send(set({ [b1]: 1 }), { kind: "write", identity });
  const inquiry = a.send(undefined, { kind: "inquiry", identity: { ...identity, retry: true } });
  await bench.pass(30);
  assertEquals(
    [inquiry.reply?.outcome, original.reply?.outcome, b.stored(b1)],
    [Outcome.NotDone, Outcome.NotDone, undefined],
  );
});

story(
  "an inquiry gets the reply after a failover, and a batch before the last one does nothing",
  async (bench, a) => {
    const identity = { ...bench.newId(), sequence: 2, lowestUnfinished: 0 };
    a.send(
      command([a1], (context) => {
        store(context, a1, 1);
        return "reply";
      }),
      { kind: "write", identity },
    );
    await bench.settle();
    await a.start();
    const inquiry = a.send(undefined, { kind: "inquiry", identity: { ...identity, retry: true } });
    a.send(set({ [a1]: "late" }), { kind: "write", identity: { ...identity, sequence: 1 } });
    await bench.settle();
    assertEquals([inquiry.text, a.stored(a1)], ["reply", "1"]);
  },
);

story("of two commands that want each other's key, the older one goes first", async (bench, a, b) => {
  const append = (digit: number) =>
    command(
      [a1, b1],
      (context) => [a1, b1].forEach((key) => store(context, key, 10 * numberAt(context, key) + digit)),
    );
  a.send(append(1));
  b.send(append(2));
  await bench.pass(50);
  assertEquals([a.stored(a1), b.stored(b1)], ["12", "12"]);
});

story("a new owner returns a name that it knows nothing of", async (bench, a, b) => {
  await hold(bench, a, b1);
  await a.start();
  b.send(set({ [b1]: 1 }));
  await bench.pass(20);
  assertEquals(b.stored(b1), "1");
});

story("a key that was created and deleted since a position has changed", async (bench, a, b) => {
  const position = b.send(command([b1], ({ rows }) => rows.position(0, b1)), { kind: "read" });
  b.send(set({ [b1]: 1 }));
  b.send(command([b1], ({ rows }) => rows.write(0, b1, undefined)));
  await bench.settle();
  const checks = [a, b].map((node) =>
    node.send(command([b1], ({ rows }) => rows.isUnchangedSince(0, b1, Number(position.text))), READ)
  );
  await bench.pass(100);
  assertEquals(checks.map(({ text }) => text), ["false", "false"]);
});

story("a TTL goes by the grantor's clock, which must not expire a key that is away", async (bench, a, b) => {
  b.clock.wallAheadMs += 60_000;
  a.send(command([b1], (context) => store(context, b1, 1, context.rows.clock(0, b1).latestMs + 1000)));
  await bench.settle();
  assertEquals(b.txn.mayExpire(rowName(0, b1)), false);
  await bench.pass(20);
  const ttlMs = b.owner.ttlMs(b.engine.expiresAtMsOf(B, b1));
  assert(ttlMs >= 980 && ttlMs < 1100, `${ttlMs}`);
});

/** A script of the group q:m: that gives one of its undeclared keys a TTL of a second. */
const lock = (key: string) =>
  command(["q:m:"], (context) => {
    store(context, key, numberAt(context, key) + 1, context.rows.clock(0, key).latestMs + 1000);
  });
const lock1 = keyIn(B, "q:m:a");
const lock2 = keyIn(B, "q:m:b");

story("the fetch of a new key renews the reading of the grantor's clock", async (bench, a, b) => {
  b.clock.wallAheadMs += 60_000;
  a.send(lock(lock1));
  await bench.pass(400);
  bench.delays = ({ body }) => body?.$case === "exchange";
  const locked = a.send(lock(lock2));
  await bench.settle();
  assertEquals([locked.text !== undefined, bench.delayed], [true, []]);
  bench.delays = () => false;
  await bench.pass(20);
  const ttlMs = b.owner.ttlMs(b.engine.expiresAtMsOf(B, lock2));
  assert(ttlMs >= 980 && ttlMs < 1100, `${ttlMs}`);
});

story("a reading that a former owner of the holder has fetched is not used", async (bench, a, b) => {
  bench.delays = ({ body }) => body?.$case === "fetchReply";
  a.send(lock(lock1));
  await bench.settle();
  bench.delays = () => false;
  await a.start();
  a.send(lock(lock1));
  await bench.pass(20);
  const { body } = bench.delayed[0]!;
  assert(body?.$case === "fetchReply");
  // The former owner's process had another monotonic clock.
  body.fetchReply.clock!.sentMs += 500;
  bench.deliver(bench.delayed[0]!);
  a.send(lock(lock1));
  await bench.pass(20);
  const ttlMs = b.owner.ttlMs(b.engine.expiresAtMsOf(B, lock1));
  assert(ttlMs >= 980, `${ttlMs}`);
});

story("a list waits for the keys of its range", async (bench, a, b) => {
  await hold(bench, a, b1);
  a.send(set({ [b1]: 1 }));
  await a.commit();
  assertEquals(b.txn.settle({ space: 0, from: "x" }, () => true), undefined);
  const listed = Promise.resolve(b.txn.settle({ space: 0, from: "b" }, () => true)).then(() => b.stored(b1));
  await bench.settle();
  assertEquals(await listed, "1");
});

story("an undeclared key needs the user's right", async (bench, a) => {
  const rules = [{ prefix: bytesOf("a"), access: KeyAccess.WRITE }];
  const caller = new UserRights({ name: "alice", admin: false, tokenHash: "", rules });
  const script = a.send(command([a1], (context) => numberAt(context, b1)), { caller });
  await bench.settle();
  assertEquals(script.error?.code, "forbidden");
});

story("a run waits for the lock of a file", async (bench, a) => {
  const lock = a.engine.lockOf(fnv1a32Binary(a1));
  assert(lock.tryWrite());
  const sent = [a.send(get(a1), READ), a.send(set({ [a1]: 1 }))];
  await bench.pass(20);
  assertEquals(sent.map(({ reply }) => reply), [undefined, undefined]);
  lock.releaseWrite();
  await bench.pass(100);
  assertEquals(a.stored(a1), "1");
});

story("records that a full disk takes back leave no trace at holder or grantor", async (bench, a, b) => {
  const reject = (node: Node) => {
    const { committedLsn, committedEpoch } = node.engine.slot(node.slot);
    node.engine.append(bareRecord(RecordKind.Truncate, node.slot, committedEpoch, committedLsn));
    node.owner.rejected(committedLsn + 1, new KvError("disk-full", "full"));
    node.txn.rejected(committedLsn + 1);
    node.commits = true;
  };
  await hold(bench, a, b1);
  a.commits = false;
  const lost = a.send(set({ [b1]: 7 }));
  await bench.settle();
  reject(a);
  b.commits = false;
  const kept = a.send(increment(b1, b2));
  await bench.settle();
  reject(b);
  await bench.pass(200);
  assertEquals(
    [lost.error?.code, kept.reply?.outcome, b.stored(b1), b.stored(b2)],
    ["disk-full", Outcome.Done, "1", "1"],
  );
});

story("a grantor that has lost its grant applies nothing, and the holder says so", async (bench, a, b) => {
  await hold(bench, a, b1);
  const replacement = await bench.node(B);
  await b.engine.close();
  a.send(set({ [b1]: 1 }));
  await bench.pass(200);
  assertEquals([replacement.stored(b1), a.engine.rowCount(A, Space.Outbox)], [undefined, 0]);
  assert(a.logged.some((line) => line.includes("has lost data")));
  assertEquals(a.engine.rescue.aside(), [B]);
});

story("a run that outlasts the lease still gets its reply", async (bench, a) => {
  const follower = { id: "follower", incarnation: 1 };
  a.owner.adopt({ owner: a.self, epoch: 1, isr: [a.self, follower], isrSeq: 2 }, [follower]);
  a.owner.leaseRenewed(a.owner.inSync.followers[0]!, a.clock.monotonicMs(), a.clock.wallMs());
  const slow = a.send(
    command([a1], (context) => {
      a.clock.advance(1000);
      return numberAt(context, a1);
    }),
    {
      kind: "read",
    },
  );
  a.owner.confirmedBy(a.owner.inSync.followers[0]!, a.owner.asks);
  await bench.settle();
  assertEquals(slow.text, "0");
});

story("a new owner reads what its predecessor has not delivered yet", async (bench, a, b) => {
  await hold(bench, a, b1, b2, b3);
  b.isCutOff = true;
  a.send(set({ [b2]: "x".repeat(900_000) }));
  a.send(set({ [b3]: "y".repeat(1_500_000), [b1]: 1 }));
  await bench.settle();
  await a.start();
  b.isCutOff = false;
  bench.delays = ({ body }) => body?.$case === "exchange" && !body.exchange.more;
  const read = a.send(get(b1), { kind: "read" });
  await bench.settle();
  bench.delays = () => false;
  bench.deliver(bench.delayed[0]!);
  await bench.settle();
  assertEquals(read.text, "1");
});

story("cached rows go with their group", async (bench, a, b) => {
  const declared = keyIn(A, "q:m:");
  const undeclared = keyIn(B, "q:m:");
  const script = command([declared], (context) => numberAt(context, undeclared));
  await hold(bench, a, b1);
  a.send(script, { kind: "read" });
  await bench.settle();
  b.send(set({ [undeclared]: 5 }));
  await bench.settle();
  const read = a.send(script, { kind: "read" });
  await bench.settle();
  assertEquals(read.text, "5");
});

story("a cached page goes with the name that RENAME has moved it to", async (bench, a, b) => {
  const write = (key: string, text: string) =>
    command([key], ({ rows }) => rows.writePage(0, key, "page", bytesOf(text)));
  const read = (key: string) =>
    command([key], ({ rows }) => textOf(encodedValue(rows.readPage(0, key, "page")!)));
  b.send(write(b1, "old"));
  await hold(bench, a, b1, b2);
  a.send(read(b1), { kind: "read" });
  await bench.settle();
  // As RENAME b1 b2 does. The holder keeps b1, under which it has fetched the page.
  a.send(command([b1, b2], (context) => {
    context.rows.write(0, b1, undefined);
    return store(context, b2, 1);
  }));
  await bench.settle();
  b.send(write(b2, "new"));
  await bench.settle();
  const page = a.send(read(b2), { kind: "read" });
  await bench.settle();
  assertEquals(page.text, "new");
});

story("the commands of a batch do not wait for each other's pins", async (bench, a) => {
  const units = [set({ [b1]: 1 }), { ...set({ [b2]: 1 }), connection: 2 }];
  const batch = a.send(undefined, { kind: "write", units });
  await bench.settle();
  assertEquals(batch.reply?.results.map(({ result }) => result?.$case), ["done", "done"]);
});

story("a position does not include records that a failover may take back", async (bench, _a, b) => {
  b.commits = false;
  for (let i = 0; i < 5; i++) b.send(set({ [b2]: i }));
  const position = b.send(command([b1], ({ rows }) => rows.position(0, b1)), { kind: "read" });
  await bench.settle();
  await b.start();
  b.send(set({ [b1]: 1 }));
  await bench.settle();
  const check = b.send(
    command([b1], ({ rows }) => rows.isUnchangedSince(0, b1, Number(position.text))),
    READ,
  );
  await bench.settle();
  assertEquals([position.reply === undefined, check.text], [false, "false"]);
});
