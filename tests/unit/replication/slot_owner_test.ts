import { assert, assertEquals, assertThrows } from "@std/assert";
import { COMMANDS } from "../../../core/keyspace/native/table.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { RESULTS_MAX } from "../../../core/platform/limits.ts";
import { Uncommitted } from "../../../core/replication/pending.ts";
import type { Waiter, WriteRequest } from "../../../core/replication/write.ts";
import { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { fnv1a32Binary } from "../../../core/ring/keys.ts";
import { RecentRecords } from "../../../core/storage/log/recent.ts";
import { Outcome } from "../../../core/storage/log/record.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { nextGroup, openOn } from "../storage/world.ts";
import { collect, NO_LEASES, put, unheard } from "./world.ts";

const SLOT = 1;

async function newOwner(clientsMax = 10, minInSync = 1, bytesMax = 1 << 20, confirm?: () => void) {
  const clock = new TestClock();
  const disk = new SimDisk(clock, seeded(5));
  const engine = await openOn(disk);
  const recent = new RecentRecords(1000);
  const self = { id: engine.nodeId, incarnation: engine.incarnation };
  const uncommitted = new Uncommitted(bytesMax);
  const parts = {
    self,
    engine,
    clock,
    leases: NO_LEASES,
    recent,
    uncommitted,
    clientsMax,
    minInSync,
    waitForCopiesMs: 0,
    confirm,
    reads: confirm === undefined ? "leased" as const : "confirmed" as const,
  };
  const owner = new SlotOwner({ ...parts, ...unheard(clock) }, SLOT, 1);
  engine.onDurable(() => owner.advance());
  owner.adopt({ owner: self, epoch: 1, isr: [self], isrSeq: 1 }, []);
  await nextGroup(engine);
  return { engine, owner, disk, clock, self };
}

Deno.test("slot owner: a retry that changes nothing is logged, and a delayed earlier attempt gets the same result", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  owner.write(put(1, { clientId: "" }), collect(answers));
  await nextGroup(engine);
  // The retry of sequence 7 finds a value; then the key is deleted, and the first attempt of 7 arrives.
  owner.write(put(7, { condition: { absent: true }, retry: true }), collect(answers));
  await nextGroup(engine);
  owner.write(put(1, { command: COMMANDS.delete, clientId: "" }), collect(answers));
  await nextGroup(engine);
  owner.write(put(7, { condition: { absent: true } }), collect(answers));
  const failed = `${Outcome.ConditionFailed} 2`;
  assertEquals(answers, [`${Outcome.Created} 2`, failed, `${Outcome.Deleted} 4`, failed]);
  assertEquals(engine.versionOf(SLOT, "k"), 0);
  await engine.close();
});

Deno.test("slot owner: a follower must have the start of the current term to join, even before it commits", async () => {
  const { engine, owner, self } = await newOwner();
  const other = { id: "other", incarnation: 1 };
  owner.adopt({ owner: self, epoch: 1, isr: [self, other], isrSeq: 2 }, [other]);
  const { committedLsn } = owner;
  owner.adopt({ owner: self, epoch: 1, isr: [self], isrSeq: 3 }, [other]);
  assertEquals([owner.committedLsn, owner.neededLsn], [committedLsn, committedLsn + 1]);
  await engine.close();
});

Deno.test("slot owner: a write that waits for a delayed term gets its reply only when reads see it", async () => {
  const { engine, owner, self } = await newOwner();
  const answers: string[] = [];
  const other = { id: "other", incarnation: 1 };
  owner.write(put(1), collect(answers));
  owner.adopt({ owner: self, epoch: 1, isr: [self, other], isrSeq: 2 }, [other]);
  // The disk is full when the ring calls for a term, and has room again when the write is durable.
  const { append } = engine;
  engine.append = () => {
    throw new KvError("unavailable", "the disk is full");
  };
  owner.adopt({ owner: self, epoch: 1, isr: [self], isrSeq: 3 }, []);
  engine.append = append;
  // As in a node, the replies go first. After each turn, a read must see what was acknowledged.
  const turns: [replies: number, version: number][] = [];
  const advance = owner.advance.bind(owner);
  owner.advance = () => {
    owner.answer();
    advance();
    turns.push([answers.length, engine.versionOf(SLOT, "k")]);
  };
  while (turns.length < 2) await nextGroup(engine);
  assertEquals(turns, [[0, 0], [1, 2]]);
  await engine.close();
});

Deno.test("slot owner: a pending write is executed once, and each of its attempts gets a reply", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  owner.write(put(1), collect(answers));
  owner.write(put(1, { retry: true }), collect(answers));
  assertEquals(answers, []);
  await nextGroup(engine);
  owner.write(put(1, { retry: true }), collect(answers));
  const created = `${Outcome.Created} 2`;
  assertEquals(answers, [created, created, created]);
  assertEquals(engine.slot(SLOT).lastLsn, 2, "the start of the epoch, and the write");
  await engine.close();
});

Deno.test("slot owner: a different write with a used ID is refused and not executed; the same write gets its result", async () => {
  const { engine, owner, disk } = await newOwner();
  const answers: string[] = [];
  const others: Partial<WriteRequest>[] = [
    { value: bytesFromBinary("other") },
    { key: "l", hash: fnv1a32Binary("l") },
    { command: COMMANDS.delete, value: new Uint8Array(0) },
    { condition: { absent: true } },
    { condition: { version: 2 } },
  ];
  const sendAll = () => others.forEach((fields) => owner.write(put(1, fields), collect(answers)));
  owner.write(put(1), collect(answers));
  sendAll();
  await nextGroup(engine);
  sendAll();
  owner.write(put(1, { retry: true }), collect(answers));
  const refused = others.map(() => "invalid");
  const created = `${Outcome.Created} 2`;
  assertEquals(answers, [...refused, created, ...refused, created]);
  // The client has marked it as finished, so this cannot be a first attempt.
  owner.write(put(2, { lowestUnfinished: 2 }), collect(answers));
  await nextGroup(engine);
  answers.length = 0;
  owner.write(put(1), collect(answers));
  owner.write(put(1, { retry: true }), collect(answers));
  assertEquals([answers, engine.slot(SLOT).lastLsn], [["invalid", "outcome-unknown"], 3]);
  const saved = [...engine.sessions(SLOT).saved()];
  const killed = disk.kill();
  const again = await openOn(killed);
  again.commit(SLOT, again.slot(SLOT).durableLsn);
  assertEquals([...again.sessions(SLOT).saved()], saved);
  await again.close();
  const fromCheckpoint = await openOn(killed);
  assertEquals([...fromCheckpoint.sessions(SLOT).saved()], saved);
  await fromCheckpoint.close();
});

Deno.test("slot owner: a migrated result has no request hash, and still answers the retry of its write", async () => {
  const { engine, owner } = await newOwner();
  const retry = put(3, { retry: true });
  const result = { lsn: 1, epoch: 1, outcome: Outcome.Updated, requestHash: 0, sum: 0 };
  engine.sessions(SLOT).replace({ forgotten: "", clients: [[retry.clientId, 1, [[3, result]]]] });
  const answers: string[] = [];
  owner.write(retry, collect(answers));
  assertEquals([answers, engine.slot(SLOT).lastLsn], [[`${Outcome.Updated} 1`], 1]);
  await engine.close();
});

Deno.test("slot owner: conditions are evaluated on the appended state, and the reply waits for its commit", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  owner.write(put(1), collect(answers));
  owner.write(put(2, { condition: { absent: true } }), collect(answers));
  owner.write(put(3, { condition: { version: 2 } }), collect(answers));
  assertEquals(answers, []);
  assertEquals(engine.versionOf(SLOT, "k"), 0, "not visible before it is durable");
  await nextGroup(engine);
  assertEquals(answers, [`${Outcome.Created} 2`, `${Outcome.ConditionFailed} 2`, `${Outcome.Updated} 3`]);
  await engine.close();
});

Deno.test("slot owner: of too many clients the longest idle are evicted, and their retries have an unknown outcome", async () => {
  const { engine, owner } = await newOwner(4);
  const answers: string[] = [];
  const client = (n: number) => `client-${n}`.padEnd(16, "-");
  for (let n = 0; n < 8; n++) {
    owner.write(put(1, { clientId: client(n) }), collect(answers));
    await nextGroup(engine);
  }
  answers.length = 0;
  owner.write(put(1, { clientId: client(0), retry: true }), collect(answers));
  owner.write(put(2, { clientId: client(0) }), collect(answers));
  owner.write(put(1, { clientId: client(7), retry: true }), collect(answers));
  assertEquals(answers.slice(0, 2), ["outcome-unknown", "client-forgotten"]);
  assertEquals(answers[2]?.startsWith(`${Outcome.Updated} `), true);
  await engine.close();
});

Deno.test("slot owner: a client that never marks writes as finished keeps its latest results, on all replicas", async () => {
  const { engine, owner, disk } = await newOwner();
  const answers: string[] = [];
  const last = 2 * RESULTS_MAX;
  for (let sequence = 1; sequence <= last;) {
    for (let i = 0; i < 1024; i++) owner.write(put(sequence++, { lowestUnfinished: 0 }), collect(answers));
    await nextGroup(engine);
    const [[, , results] = ["", 0, []]] = engine.sessions(SLOT).saved();
    assert(results.length <= RESULTS_MAX + 1024 && results.at(-1)?.[0] === sequence - 1);
    assert(results.length >= Math.min(sequence - 1, RESULTS_MAX / 2));
  }
  assertEquals(answers.length, last);
  const retries = answers.splice(0);
  for (const sequence of [1, last - RESULTS_MAX / 2 + 1, last]) {
    owner.write(put(sequence, { lowestUnfinished: 0, retry: true }), collect(answers));
  }
  assertEquals(answers, ["outcome-unknown", retries[last - RESULTS_MAX / 2]!, retries[last - 1]!]);
  const again = await openOn(disk.kill());
  again.commit(SLOT, again.slot(SLOT).durableLsn);
  assertEquals(again.digestAt(SLOT), engine.digestAt(SLOT));
  await again.close();
});

Deno.test("slot owner: while held it accepts no writes; once closed, writes in flight have an unknown outcome", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  owner.hold(100);
  owner.write(put(1), collect(answers));
  owner.hold(0);
  owner.write(put(1), collect(answers));
  owner.close("another owner");
  owner.write(put(2), collect(answers));
  assertEquals(answers, ["unavailable", "outcome-unknown", "unavailable"]);
  await engine.close();
});

Deno.test("slot owner: a request during a hold is retried once: after the hold, on close, or after a timeout", async () => {
  const { engine, owner, clock } = await newOwner();
  const answers: string[] = [];
  const tries: string[] = [];
  const writeLater = (name: string) => owner.write(put(1), collect(answers), () => tries.push(name));
  owner.hold(100);
  writeLater("after the hold");
  clock.advance(99);
  await Promise.resolve();
  assertEquals([tries, answers], [[], []]);
  clock.advance(1);
  await Promise.resolve();
  assertEquals(tries, ["after the hold"]);
  owner.hold(10_000);
  writeLater("after a while");
  clock.advance(1000);
  await Promise.resolve();
  assertEquals(tries.slice(1), ["after a while"]);
  for (let i = 0; i < 1000; i++) writeLater("closed");
  const kept = 1000 - answers.length;
  assertEquals([kept < 1000, answers.at(-1)], [true, "unavailable"]);
  owner.close("another owner");
  // Not before the ring that closed it is in the table.
  assertEquals(tries.length, 2);
  await Promise.resolve();
  assertEquals(tries.slice(2), Array.from({ length: kept }, () => "closed"));
  writeLater("never");
  assertEquals([tries.length, answers.at(-1)], [2 + kept, "unavailable"]);
  await engine.close();
});

Deno.test("slot owner: waiting requests are retried once reads are served, even if writes need more in-sync replicas", async () => {
  const { engine, owner, self } = await newOwner(10, 2);
  const answers: string[] = [];
  const tries: string[] = [];
  assertEquals(owner.canServe, true);
  owner.defer(() => tries.push("read"));
  owner.write(put(1), collect(answers), () => tries.push("write"));
  assertEquals([tries, answers], [[], []]);
  owner.adopt({ owner: self, epoch: 1, isr: [self], isrSeq: 2 }, []);
  await Promise.resolve();
  assertEquals(tries, ["read", "write"]);
  await engine.close();
});

Deno.test("slot owner: a client being evicted is refused before the eviction commits, and the writing client stays", async () => {
  const { engine, owner } = await newOwner(4);
  const answers: string[] = [];
  const client = (n: number) => `client-${n}`.padEnd(16, "-");
  for (const n of [0, 1, 2, 3, 4]) {
    owner.write(put(1, { clientId: client(n) }), collect(answers));
    await nextGroup(engine);
  }
  answers.length = 0;
  // Too many clients: the record before this write evicts the oldest, but not the client that writes.
  owner.write(put(2, { clientId: client(0) }), collect(answers));
  owner.write(put(1, { clientId: client(0), retry: true }), collect(answers));
  owner.write(put(2, { clientId: client(1) }), collect(answers));
  owner.write(put(1, { clientId: client(1), retry: true }), collect(answers));
  assertEquals(answers.map((answer) => answer.split(" ")[0]), [
    `${Outcome.Created}`,
    "client-forgotten",
    `${Outcome.Updated}`,
  ]);
  await nextGroup(engine);
  owner.write(put(1, { clientId: client(0), retry: true }), collect(answers));
  owner.write(put(1, { clientId: client(1), retry: true }), collect(answers));
  assertEquals(answers.slice(3).map((answer) => answer.split(" ")[0]), [
    `${Outcome.Updated}`,
    `${Outcome.Created}`,
    "outcome-unknown",
  ]);
  await engine.close();
});

Deno.test("slot owner: a write refused for a corrupt replica was not appended, and a read returns no data", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  const before = engine.slot(SLOT).lastLsn;
  engine.distrust(SLOT, "unlike the others");
  for (
    const fields of [
      {},
      { command: COMMANDS.delete },
      { retry: true },
      { condition: { absent: true } },
    ] as const
  ) {
    assertThrows(() => owner.write(put(1, fields), collect(answers)), KvError, "corrupt");
  }
  assertThrows(() => owner.read("k"), KvError, "corrupt");
  assertEquals([answers, engine.slot(SLOT).lastLsn], [[], before]);
  await engine.close();
});

Deno.test("slot owner: while the uncommitted backlog is too large, writes are refused before they are appended", async () => {
  const { engine, owner } = await newOwner(10, 1, 10_000);
  const answers: string[] = [];
  const errors: KvError[] = [];
  const refused = { done: () => {}, failed: (error: KvError) => void errors.push(error) };
  for (let i = 1; i <= 3; i++) owner.write(put(i, { value: new Uint8Array(3000) }), collect(answers));
  const { lastLsn } = engine.slot(SLOT);
  owner.write(put(5), refused);
  owner.write(put(1, { retry: true }), refused);
  owner.write(
    put(6, { condition: { absent: true } }),
    refused,
    () => errors.push(new KvError("internal", "deferred")),
  );
  assertEquals(errors.map(({ code }) => code), ["unavailable", "unavailable", "unavailable"]);
  assertEquals(
    errors[0]!.message.includes("10000 bytes of writes (pendingBytesMax) wait"),
    true,
  );
  assertEquals([answers, engine.slot(SLOT).lastLsn], [[], lastLsn]);
  await nextGroup(engine);
  assertEquals(answers.length, 3);
  // Requests that wait for a write in flight count too.
  answers.length = 0;
  for (let i = 0; i < 100; i++) owner.write(put(6, { retry: true }), collect(answers));
  assertEquals(new Set(answers), new Set(["unavailable"]));
  await nextGroup(engine);
  owner.write(put(7), collect(answers));
  await nextGroup(engine);
  assertEquals(answers.at(-1), `${Outcome.Updated} 6`);
  await engine.close();
});

Deno.test("slot owner: after a suspend of the machine no lease is valid, whatever the wall clock then shows", async () => {
  const { engine, owner, clock, self } = await newOwner();
  const other = { id: "other", incarnation: 1 };
  owner.adopt({ owner: self, epoch: 1, isr: [self, other], isrSeq: 2 }, [other]);
  const [follower] = owner.inSync.followers;
  owner.leaseRenewed(follower!, clock.monotonicMs(), clock.wallMs());
  assertEquals(owner.mustConfirm, false);
  clock.wallAheadMs = 5000;
  assertEquals(owner.mustConfirm, true);
  clock.wallAheadMs = -200;
  assertEquals(owner.mustConfirm, true, "it is not known for how long it was suspended");
  owner.inSync.voidLeases();
  owner.leaseRenewed(follower!, clock.monotonicMs(), clock.wallMs());
  assertEquals(owner.mustConfirm, false);
  await engine.close();
});

Deno.test("slot owner: a confirmed read waits until all followers acknowledge a heartbeat sent after it arrived", async () => {
  let asked = 0;
  const { engine, owner, clock, self } = await newOwner(10, 1, 1 << 20, () => asked++);
  const answers: string[] = [];
  const confirm = (name: string) => owner.confirm(collect(answers), () => answers.push(name));
  confirm("alone");
  assertEquals([answers.splice(0), asked], [["alone"], 0]);
  const others = ["a", "b"].map((id) => ({ id, incarnation: 1 }));
  owner.adopt({ owner: self, epoch: 1, isr: [self, ...others], isrSeq: 2 }, others);
  const [a, b] = owner.inSync.followers;
  /** Has the followers answer a heartbeat that was sent when so many replies had asked. */
  const accepted = async (asks: number, ...followers: (typeof a)[]) => {
    for (const follower of followers) {
      owner.leaseRenewed(follower!, clock.monotonicMs(), clock.wallMs());
      owner.confirmedBy(follower!, asks);
    }
    await Promise.resolve();
    return answers.splice(0);
  };
  await accepted(0, a, b);
  confirm("read");
  // Nothing was written: the condition is decided on what a later owner may have changed.
  owner.write(put(1, { condition: { version: 7 } }), collect(answers));
  assertEquals([asked, owner.asks], [2, 2]);
  assertEquals(await accepted(0, a, b), [], "it was sent before, whatever the clock says");
  confirm("later read");
  assertEquals(await accepted(2, a), []);
  assertEquals(await accepted(2, b), ["read", `${Outcome.ConditionFailed} 0`]);
  for (let i = 0; i < 20; i++) {
    clock.advance(300);
    assertEquals(await accepted(2, a, b), [], "the followers answer, however late");
  }
  for (let i = 0; i < 10; i++) clock.advance(100);
  assertEquals(await accepted(2), ["unavailable"], "they have fallen silent");
  confirm("closed");
  owner.close("another owner");
  assertEquals(await accepted(2), ["unavailable"]);
  await engine.close();
});

const add = (sequence: number, by: string, fields: Partial<WriteRequest> = {}) =>
  put(sequence, { command: COMMANDS.add, value: bytesFromBinary(by), ...fields });

/** Collects "outcome version replyValue", or the error's code. */
function collectTold(answers: string[]): Waiter {
  return {
    done: (outcome, version, _epoch, told) =>
      answers.push(`${outcome} ${version} ${told && readBinary(told)}`),
    failed: (error) => answers.push(error.code),
  };
}

Deno.test("slot owner: concurrent adds share one fsync, and each retry gets its own sum, also after a restart", async () => {
  const { engine, owner, disk } = await newOwner();
  const answers: string[] = [];
  for (const [i, by] of ["5", "-7", "40"].entries()) owner.write(add(i + 1, by), collectTold(answers));
  owner.write(add(2, "-7", { retry: true }), collectTold(answers));
  assertEquals(answers, []);
  await nextGroup(engine);
  const sums = [`${Outcome.Added} 2 5`, `${Outcome.Added} 3 -2`, `${Outcome.Added} 4 38`];
  assertEquals(answers, [sums[0], sums[1], sums[1], sums[2]]);
  const again = await openOn(disk.kill());
  again.commit(SLOT, again.slot(SLOT).durableLsn);
  const kept = again.sessions(SLOT);
  assertEquals([1, 2, 3].map((sequence) => kept.get(put(1).clientId)?.result(sequence)?.sum), [5, -2, 38]);
  await again.close();
});

Deno.test("slot owner: an add to a value that is not a number, or one that overflows, is refused", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  const value = (text: string) => ({ value: bytesFromBinary(text) });
  owner.write(put(1, value("5 ")), collectTold(answers));
  owner.write(add(2, "1"), collectTold(answers));
  assertEquals(answers, [], "the put may be lost yet, and then the key has another value");
  await nextGroup(engine);
  owner.write(put(3, value(`${Number.MAX_SAFE_INTEGER}`)), collectTold(answers));
  for (const by of ["1", "0.5", "1e3", "", "-1"]) owner.write(add(4, by), collectTold(answers));
  await nextGroup(engine);
  const sum = `${Outcome.Added} 4 ${Number.MAX_SAFE_INTEGER - 1}`;
  assertEquals(answers.slice(1), [
    "invalid",
    `${Outcome.Updated} 3 undefined`,
    ...Array(4).fill("invalid"),
    sum,
  ]);
  await engine.close();
});

Deno.test("slot owner: a write whose condition fails returns the current value, unless that is long", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  const absent = { condition: { absent: true } } as const;
  owner.write(put(1), collectTold(answers));
  owner.write(put(2, absent), collectTold(answers));
  await nextGroup(engine);
  owner.write(put(3, absent), collectTold(answers));
  owner.write(put(4, { condition: { version: 7 } }), collectTold(answers));
  const failed = `${Outcome.ConditionFailed} 2 v`;
  assertEquals(answers, [`${Outcome.Created} 2 undefined`, failed, failed, failed]);
  owner.write(put(5, { value: new Uint8Array(5000) }), collectTold(answers));
  owner.write(put(6, absent), collectTold(answers));
  await nextGroup(engine);
  assertEquals(answers.at(-1), `${Outcome.ConditionFailed} 3 undefined`);
  await engine.close();
});

Deno.test("slot owner: a command cannot make a value that is over the limit", async () => {
  const { engine, owner } = await newOwner();
  const answers: string[] = [];
  owner.write(add(1, "99", { valueBytesMax: 2 }), collectTold(answers));
  owner.write(add(2, "1", { valueBytesMax: 2 }), collectTold(answers));
  await nextGroup(engine);
  assertEquals(answers, [`${Outcome.Added} 2 99`, "too-large"]);
  assertEquals(engine.versionOf(SLOT, "k"), 2);
  await engine.close();
});

Deno.test("slot owner: a write that finds its key expired does not evict its own client", async () => {
  const { engine, owner, clock } = await newOwner(4);
  const answers: string[] = [];
  const client = (n: number) => `client-${n}`.padEnd(16, "-");
  for (const n of [0, 1, 2, 3, 4]) {
    owner.write(put(1, { clientId: client(n), ttlMs: 100 }), collect(answers));
    await nextGroup(engine);
  }
  clock.advance(1000);
  // The longest idle of too many clients writes, and then retries its first write.
  owner.write(put(2, { clientId: client(0) }), collect(answers));
  await nextGroup(engine);
  owner.write(put(1, { clientId: client(0), ttlMs: 100, retry: true }), collect(answers));
  assertEquals(answers.slice(6), [answers[0]]);
  await engine.close();
});
