/** Sessions on a simulated cluster with three replicas: their keys through crashes, failovers and other writes. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { keysIn } from "../../../core/bulk/listing.ts";
import { countKeys } from "../../../core/bulk/outbound/count.ts";
import { QuarantineFile } from "../../../core/bulk/quarantine/file.ts";
import type { Change, Session, SnapshotSink } from "../../../core/client/api.ts";
import { createClient } from "../../../core/client/client.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Executor } from "../../../core/node/native/executor.ts";
import { OperateStream } from "../../../core/node/native/operate_stream.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Line } from "../../../core/platform/text_input.ts";
import { KeyspaceEvents } from "../../../core/router/pubsub/keyspace_events.ts";
import { kv } from "../../../core/rpc/messages.ts";
import {
  ErrorCode,
  Operation,
  OperationBatch,
  OperationKind,
  Outcome,
  type Reply,
} from "../../../proto/gen/kv/v1/kv.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { SimTransport } from "../../sim/world/transport.ts";
import { bytesOf, textOf } from "../fixtures/bytes.ts";
import { settled, TestClock } from "../fixtures/clock.ts";
import { world } from "../router/world.ts";
import { messageWith } from "../rpc/messages.ts";

const TTL_MS = 3000;
const keysOf = (count: number, prefix = "k") => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function sessions(msn = 13) {
  const base = await world({ msn });
  const { client, run, stage } = base;
  const { network, nodes, scheduler, workload: { masters } } = stage.cluster;
  let holders = 0;
  const putAll = (session: Session, keys: readonly string[]) =>
    run(Promise.all(keys.map((key) => session.put(key, "mine"))));
  return {
    ...base,
    putAll,
    /** Starts a program that puts these keys in a session. */
    async holder(keys: readonly string[], { ttlMs = TTL_MS, db = 0 } = {}) {
      const process = new SimProcess(scheduler, `holder${++holders}`);
      const random = new SeededRandom(process.name);
      const clock = new SimClock(process, random, {
        rate: 1,
        offsetMs: 0,
        wallAheadMs: 0,
        timerLateMsMax: 0,
      });
      const transport = new SimTransport(network, process);
      const own = createClient({ masters, clock, random, transport, log: () => {}, db });
      const session = await run(own.session({ ttlMs }));
      await putAll(session, keys);
      return { process, session };
    },
    /** The keys of database 0, in order. */
    listed: async () =>
      (await run(Array.fromAsync(client.list("", { collections: true })))).map(({ key }) => textOf(key)),
    /** The internal rows of sessions, in the replicas of all running nodes. */
    rows() {
      const views = nodes.flatMap(({ program }) =>
        [...Array(msn).keys()].map((slot) => program?.storage.slot(slot))
      );
      return views.reduce(
        (sum, view) => sum + (view ? view.rowsIn(Space.Sessions) + view.rowsIn(Space.Attached) : 0),
        0,
      );
    },
    /** Collects the changes of all keys from now on. `seen` is called for each. */
    async watch(seen = () => {}) {
      const changes: string[] = [];
      let isReady = false;
      void (async () => {
        for await (const change of client.watch({ prefix: "" })) {
          if (isReady) {
            changes.push(changeText(change));
            seen();
          }
          isReady ||= change.type === "ready";
        }
      })();
      await stage.until("the watch is ready", () => isReady);
      return changes;
    },
    /** Sends one operation without kv's client, and returns its outcome or error. */
    async raw(key: string, fields: Partial<Operation>) {
      const replies: Reply[] = [];
      const operations = [messageWith(Operation, { key: bytesOf(key), ...fields })];
      base.transport.stream(base.ownerAddress(key), kv.operate, {
        message: (batch) => void replies.push(...batch.replies),
        closed() {},
      }).send(messageWith(OperationBatch, { operations }));
      await stage.until("the node replies", () => replies.length > 0);
      const { error, outcome } = replies[0]!;
      return error === undefined ? Outcome[outcome] : ErrorCode[error.code];
    },
  };
}

function changeText(change: Change): string {
  if (change.type !== "delete") return change.type;
  return `${change.expired ? "expired" : "deleted"} ${textOf(change.key)}`;
}

Deno.test("sessions: renewals write one record for each slot and wake no watcher, and a close deletes the keys", async () => {
  const { holder, listed, rows, run, stage, watch } = await sessions();
  const keys = keysOf(300);
  const { session } = await holder(keys);
  const changes = await watch();
  const { storage } = stage.cluster.nodes[0]!.program!;
  const records = () => keysOf(13).reduce((sum, _, slot) => sum + storage.slot(slot).lastLsn, 0);
  const before = records();
  await stage.pass(2 * TTL_MS);
  assert(records() - before <= 13 * 8, "a renewal does not touch the keys");
  assertEquals([changes, session.lost.aborted, await listed()], [[], false, keys.toSorted()]);

  await run(session.close());
  assertEquals(await listed(), []);
  await stage.pass(1000);
  assertEquals(changes.toSorted(), keys.map((key) => `deleted ${key}`).sort());
  assertEquals([rows(), session.lost.aborted], [0, false]);
  await assertRejects(() => run(session.put("late", "")), KvError, "closed");
});

Deno.test("sessions: after a crash the keys go within the TTL, and those of other sessions stay", async () => {
  const { holder, listed, stage, watch } = await sessions(1);
  await holder(["other"]);
  const changes = await watch();
  // More than one step of a pass. The crash comes right after the session's row was written.
  const keys = keysOf(1500);
  const { process } = await holder(keys);
  const { storage } = stage.cluster.nodes[0]!.program!;
  const renewals = () =>
    storage.scans.expiredKeys(0, 1e6, Infinity).keys.map(({ key }) =>
      storage.rowInfo(0, Space.Sessions, key)!.version
    );
  const last = Math.max(...renewals());
  await stage.until("both have renewed", () => renewals().every((version) => version > last));
  process.kill();
  await stage.pass(TTL_MS);
  assertEquals(changes.filter((each) => each !== "put").sort(), keys.map((key) => `expired ${key}`).sort());
  assertEquals(await listed(), ["other"]);
});

Deno.test("sessions: keys survive a failover and a move, and the next owners delete them", async () => {
  const { client, holder, listed, rows, run, stage } = await sessions();
  const keys = keysOf(40);
  const { process, session } = await holder(keys, { ttlMs: 10_000 });
  const first = stage.ownerOf("k0");
  first.kill("power");
  await stage.pass(11_000);
  first.start();
  await stage.until("it is back", () => stage.cluster.rings.ring!.slots.every(({ isr }) => isr.length === 3));
  const second = stage.ownerOf("k0");
  await run(client.admin.drain((second.program as DataNode).self));
  await stage.pass(11_000);
  assert(stage.ownerOf("k0") !== second);
  assertEquals([session.lost.aborted, await listed()], [false, keys.toSorted()]);
  process.kill();
  await stage.pass(11_000);
  assertEquals([await listed(), rows()], [[], 0]);
});

Deno.test("sessions: an owner that dies among the deletes leaves the rest to the next, which renews nothing", async () => {
  const { listed, raw, rows, stage } = await sessions(1);
  const session = new Uint8Array(16);
  assertEquals(await raw("k", { kind: OperationKind.OPEN_SESSION, session, ttlMs: 600_000 }), "CREATED");
  for (const key of keysOf(3)) await raw(key, { kind: OperationKind.PUT, session });
  const owner = stage.ownerOf("k");
  const { storage } = owner.program as DataNode;
  const { committedLsn } = storage.slot(0);
  const closing = raw("k", { kind: OperationKind.CLOSE_SESSION, session });
  // The record after the first has the deletes.
  const append = storage.append.bind(storage);
  storage.append = (record) => record.lsn > committedLsn + 1 ? owner.pause() : append(record);
  await closing.catch(() => {});
  owner.kill("power");
  assertEquals(await raw("k", { kind: OperationKind.RENEW_SESSION, session, ttlMs: 600_000 }), "NOT_FOUND");
  assertEquals(await raw("k", { kind: OperationKind.PUT, session }), "REFUSED");
  assertEquals([await listed(), rows()], [[], 0]);
});

Deno.test("sessions: a holder that is cut off from one owner learns of the loss before any key goes", async () => {
  const { holder, listed, stage, watch } = await sessions();
  const { process, session } = await holder(keysOf(40));
  const wasLost: boolean[] = [];
  await watch(() => void wasLost.push(session.lost.aborted));
  stage.cluster.network.cut(process.name, stage.ownerOf("k0").name);
  await stage.pass(3 * TTL_MS);
  assertEquals([wasLost, await listed()], [Array(40).fill(true), []]);
});

Deno.test("sessions: a paused holder revives nothing, and prolongs nobody else's value", async () => {
  const { client, holder, listed, run, stage } = await sessions();
  const { process, session } = await holder(["a", "b", "c"]);
  process.pause();
  await stage.pass(TTL_MS);
  await run(client.put("b", "theirs", { ttlMs: 2000 }));
  await holder(["c"]);
  process.resume();
  await stage.pass(2500);
  assertStringIncludes(session.lost.reason.message, "the session is lost");
  await assertRejects(() => run(session.put("a", "")), KvError, "lost");
  await run(session.close());
  assertEquals(await listed(), ["c"]);
});

Deno.test("sessions: a row that is due is not renewed, although its keys are still there", async () => {
  const { client, listed, raw, run, stage } = await sessions(1);
  const session = new Uint8Array(16);
  await run(client.databases.pauseExpiry(2000));
  await raw("k", { kind: OperationKind.OPEN_SESSION, session, ttlMs: 500 });
  assertEquals(await raw("k", { kind: OperationKind.PUT, session }), "CREATED");
  await stage.pass(1000);
  for (const kind of [OperationKind.RENEW_SESSION, OperationKind.OPEN_SESSION]) {
    assertEquals(await raw("k", { kind, session, ttlMs: 60_000 }), "NOT_FOUND");
  }
  assertEquals(await raw("l", { kind: OperationKind.PUT, session }), "REFUSED");
  await stage.pass(1500);
  assertEquals(await listed(), []);
});

Deno.test("sessions: any other write detaches a key", async () => {
  const { call, client, holder, listed, putAll, rows, run, stage } = await sessions();
  const writes: Record<string, (key: string) => Promise<unknown>> = {
    put: (key) => run(client.put(key, "mine")),
    keepTtl: (key) => run(client.put(key, "mine", { keepTtl: true })),
    persist: (key) => run(client.expire(key, undefined)),
    expire: (key) => run(client.expire(key, 600_000)),
    transact: (key) => run(client.transact((tx) => ["set", key].forEach((each) => tx.put(each, "")))),
    recreate: (key) => call(`DEL ${key}; RPUSH ${key} x`),
    set: (key) => call(`SET ${key} mine KEEPTTL`),
    append: (key) => call(`APPEND ${key} x`),
    pexpire: (key) => call(`PEXPIRE ${key} 600000`),
    rename: (key) => call(`RENAME ${key} elsewhere; RENAME elsewhere ${key}`),
    session: (key) => holder([key]),
  };
  const detached = Object.keys(writes);
  const { session } = await holder([...detached, "read", "refused", "again"], { ttlMs: 60_000 });
  for (const key of detached) await writes[key]!(key);
  assertEquals(await call("GET read; SETNX refused x"), "mine; 0");
  await run(client.put("refused", "", { ifAbsent: true }));
  await run(client.put("again", "theirs"));
  await putAll(session, ["again"]);
  assertEquals((await run(session.put("put", "", { ifAbsent: true }))).outcome, "condition-failed");
  await run(session.close());
  assertEquals(await listed(), detached.toSorted());
  await stage.pass(1000);
  assertEquals(rows(), 3 * 3, "only the other session has rows");
});

Deno.test("sessions: RENAME, MOVE and COPY make a key of no session, without a TTL", async () => {
  const { call, holder, listed, run } = await sessions();
  const { session } = await holder(["renamed", "moved", "copied"]);
  assertEquals(
    await call("PTTL renamed; RENAME renamed new; MOVE moved 1; COPY copied copy"),
    "-1; OK; 1; 1",
  );
  await run(session.close());
  assertEquals(await listed(), ["copy", "new"]);
  assertEquals(await call("PTTL new; PTTL copy; SELECT 1; PTTL moved"), "-1; -1; OK; -1");
});

Deno.test("sessions: keyspace notifications report the keys of a close and of a crash, and no other rows", async () => {
  const { connect, holder, newRouter, run, stage } = await sessions(1);
  const keyspaceEvents = new KeyspaceEvents();
  const listener = connect(newRouter({ keyspaceEvents }));
  await run(keyspaceEvents.set("EA"));
  await run(listener.subscribe("pattern", "__keyevent*"));
  const { session } = await holder(["closed"]);
  const { process } = await holder(["crashed"]);
  await run(session.close());
  process.kill();
  await stage.pass(2 * TTL_MS);
  const events = listener.messages.map((text) => text.split(":")[1]);
  assertEquals(events, ["set closed", "set crashed", "del closed", "expired crashed"]);
});

Deno.test("sessions: a key that is written after a flush stays", async () => {
  const { call, holder, listed, rows, run, stage } = await sessions();
  const { session } = await holder(keysOf(30));
  assertEquals(await call("FLUSHALL ASYNC; SET k1 theirs"), "OK; OK");
  await stage.pass(2 * TTL_MS);
  assertEquals(session.lost.aborted, false);
  await run(session.close());
  await stage.pass(1000);
  assertEquals([await listed(), rows()], [["k1"], 0]);
});

Deno.test("sessions: SWAPDB deletes their keys in both databases, and swaps those that are detached", async () => {
  // With one slot it is an ordinary unit, and with more a large one.
  for (const msn of [1, 13]) {
    const { call, holder, listed, putAll, rows, run, stage } = await sessions(msn);
    const { session } = await holder([...keysOf(20), "detached", "both", "late"], { ttlMs: 60_000 });
    const other = await holder(["in1", "k0"], { db: 1, ttlMs: 60_000 });
    const third = await holder(["in2"], { db: 2, ttlMs: 60_000 });
    await call("SWAPDB 0 0; SET detached theirs; SELECT 1; SET both theirs");
    assertEquals((await listed()).length, 23);
    await call("SELECT 0; MULTI; SET late theirs; SWAPDB 0 1; EXEC");
    assertEquals([await listed(), await call("GET both")], [["both"], "theirs"]);
    assertEquals(await call("SELECT 1; DBSIZE; GET detached; GET late"), "OK; 2; theirs; theirs");
    assertEquals(await call("SELECT 2; DBSIZE"), "OK; 1");
    await putAll(session, ["k1"]);
    await run(Promise.all([session, other.session, third.session].map((each) => each.close())));
    await stage.pass(1000);
    assertEquals([await listed(), rows()], [["both"], 0]);
  }
});

Deno.test("sessions: a delegated key comes home first, and stays if its holder has written it", async () => {
  await resetScripting();
  const { connect, holder, listed, run, stage, watch } = await sessions();
  const keys = keysOf(60, "queue:a:");
  const { session } = await holder(keys, { ttlMs: 60_000 });
  const changes = await watch();
  // The key is not declared, so one slot borrows the whole group.
  const script = "return redis.call('set', ARGV[1], 'theirs', 'XX')";
  const overwrite = (key: string) => connect().send("", { calls: [["eval", script, "1", "queue:a:", key]] });
  for (const key of keys.slice(0, 30)) await run(overwrite(key));
  const closed = session.close();
  const later: Promise<string>[] = [];
  for (const key of keys.slice(30)) {
    later.push(overwrite(key));
    await stage.pass(0.5);
  }
  const replies = await run(Promise.all(later));
  await run(closed);
  await stage.pass(1000);
  const gone = keys.slice(30).filter((_, i) => replies[i] === "nil");
  assertEquals(await listed(), keys.filter((key) => !gone.includes(key)).sort());
  assertEquals(changes.filter((each) => each !== "put").sort(), gone.map((key) => `deleted ${key}`));
});

Deno.test("sessions: keys that come and go leave a bounded number of rows", async () => {
  const { call, holder, listed, putAll, rows, run, stage } = await sessions(1);
  const { session } = await holder(["stays"]);
  for (let round = 0; round < 6; round++) {
    const keys = keysOf(100, `${round}:`);
    await putAll(session, keys);
    await call(`DEL ${keys.join(" ")}`);
    await stage.pass(TTL_MS / 2);
  }
  assert(rows() <= 3 * 2 * 250, `${rows()} rows`);
  assertEquals(await listed(), ["stays"]);
  await run(session.close());
  assertEquals(await listed(), []);
});

Deno.test("sessions: eviction spares their keys, until those are detached", async () => {
  const { client, holder, listed, run, stage } = await sessions(1);
  const { session } = await holder(["attached", "detached"]);
  await run(client.putMany([["detached", ""], ["plain", ""]]));
  await run(client.admin.setMaxmemory({ bytes: 1, policy: "allkeys-lru" }));
  await stage.pass(2 * TTL_MS);
  assertEquals([await listed(), session.lost.aborted], [["attached"], false]);
});

Deno.test("sessions: listings show only the keys, and backups and exports not even those", async () => {
  const { client, holder, ports: { clock }, putAll, run, stage } = await sessions();
  await run(client.putMany([["plain", ""], ["taken later", ""]]));
  const { session } = await holder(["attached", "detached"]);
  await holder(["in 3"], { db: 3 });
  await run(client.put("detached", ""));
  const names = async (withoutSessions: boolean) => {
    const keys = keysIn({ client, clock }, { prefix: bytesOf(""), db: undefined }, { withoutSessions });
    return (await run(Array.fromAsync(keys))).map(({ key }) => textOf(key));
  };
  assertEquals(await names(false), ["attached", "detached", "plain", "taken later", "in 3"]);
  assertEquals(await names(true), ["detached", "plain", "taken later"]);
  const sizes = await run(client.databases.sizes({ estimate: false, flush: false }));
  assertEquals(
    [sizes[0]!.keys, sizes[0]!.expiring, sizes[3]!.keys, await run(client.count(""))],
    [4, 0, 1, 4],
  );

  const saved = new Set<string>();
  const cuts: string[][] = [];
  const next = Promise.withResolvers<boolean>();
  const sink: SnapshotSink = {
    clear() {},
    setClocks() {},
    put: (_slot, { key }) => void saved.add(textOf(key)),
    delete: (_slot, _space, key) => void saved.delete(textOf(key)),
    atCut: () => cuts.push([...saved].sort()) === 1 ? next.promise : Promise.resolve(false),
  };
  const snapshot = client.snapshot(sink);
  await stage.until("the first cut", () => cuts.length === 1);
  await putAll(session, ["taken later", "new"]);
  await run(client.put("attached", ""));
  next.resolve(true);
  await run(snapshot);
  assertEquals(cuts, [["detached", "plain", "taken later"], ["attached", "detached", "plain"]]);
});

Deno.test("sessions: a final export does not miss their keys at its target", async () => {
  const { client, holder, run } = await sessions();
  await holder(["attached", "detached"]);
  await holder(["in 3"], { db: 3 });
  await run(client.put("detached", ""));
  const count = (...there: string[]) => {
    const has = (name: string) => Promise.resolve(there.includes(name.slice(1)));
    const target = { has, count: () => Promise.resolve(there.length) };
    return run(countKeys({ client, options: {}, target, address: "new:6379" }));
  };
  assertEquals(await count("detached"), 1);
  await assertRejects(() => count(), KvError, "only 0 of 1 keys");
  // A key that may have expired there makes the check look at a sample.
  await run(client.put("expiring", "", { ttlMs: 500 }));
  assertEquals(await count("detached"), 2);
});

Deno.test("sessions: their keys are not brought back from a quarantine file", () => {
  const lines = [
    { key: "attached", value: "", version: 5 },
    { space: 28, row: "\0attached", value: "", version: 5 },
    { key: "detached", value: "", version: 7 },
    { space: 28, row: "\0detached", value: "", version: 6 },
  ];
  const { writes } = new QuarantineFile(
    "file",
    lines.map((line, i) => new Line("file", i + 1, JSON.stringify(line))),
  );
  assertEquals([...writes.values()].map(({ key }) => textOf(key)), ["detached"]);
});

Deno.test("sessions: wrong requests are refused, and a refused put does not fail those beside it", async () => {
  const { holder, listed, raw, run } = await sessions(1);
  const session = new Uint8Array(16);
  await raw("k", { kind: OperationKind.OPEN_SESSION, session, ttlMs: 60_000 });
  assertEquals(await raw("k", { kind: OperationKind.RENEW_SESSION, session, ttlMs: 86_400_000 }), "UPDATED");
  const wrong: Partial<Operation>[] = [
    { kind: OperationKind.OPEN_SESSION, session, ttlMs: 86_400_001 },
    { kind: OperationKind.RENEW_SESSION, session, ttlMs: 86_400_001 },
    { kind: OperationKind.OPEN_SESSION, session },
    { kind: OperationKind.OPEN_SESSION, ttlMs: 1 },
    { kind: OperationKind.PUT, session: new Uint8Array(17) },
    { kind: OperationKind.PUT, session, ttlMs: 1 },
    { kind: OperationKind.DELETE, session },
  ];
  for (const fields of wrong) assertEquals(await raw("k", fields), "INVALID");
  assertEquals(await raw("k".repeat(60 << 10), { kind: OperationKind.PUT, session }), "TOO_LARGE");

  const { session: own } = await holder([]);
  const results = await run(Promise.allSettled(["k".repeat(70_000), "k"].map((key) => own.put(key, ""))));
  assertEquals([results.map(({ status }) => status), await listed()], [["rejected", "fulfilled"], ["k"]]);
});

Deno.test("sessions: a user needs the right to write the key that names the slot", async () => {
  const replies: Reply[] = [];
  const outgoing = {
    send: (batch: { replies: Reply[] }) => replies.push(...batch.replies) > 0,
    end() {},
    cancel() {},
    pause() {},
    resume() {},
  };
  const nobody = new UserRights({ name: "nobody", admin: false, tokenHash: "", rules: [] });
  const stream = new OperateStream({} as Executor, new TestClock(), outgoing, undefined, nobody);
  const kinds = [OperationKind.OPEN_SESSION, OperationKind.RENEW_SESSION, OperationKind.CLOSE_SESSION];
  const operations = kinds.map((kind) => messageWith(Operation, { kind, key: bytesOf("k") }));
  stream.message(messageWith(OperationBatch, { operations }));
  await settled();
  assertEquals(replies.map(({ error }) => error?.code), kinds.map(() => ErrorCode.FORBIDDEN));
});
