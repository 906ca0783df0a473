import { assert, assertEquals } from "@std/assert";
import { COMMANDS } from "../../../core/keyspace/native/table.ts";
import { Executor, type IncomingWrite, type Reader } from "../../../core/node/native/executor.ts";
import { OperateStream, Senders } from "../../../core/node/native/operate_stream.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { RunQueue } from "../../../core/overload/run_queue.ts";
import { systemClock, uuidV7 } from "../../../core/platform/system.ts";
import type { Ownership } from "../../../core/replication/ownership.ts";
import { Uncommitted } from "../../../core/replication/pending.ts";
import type { Waiter } from "../../../core/replication/write.ts";
import type { SlotOwner } from "../../../core/replication/slot_owner.ts";
import { fnv1a32 } from "../../../core/ring/keys.ts";
import { kv } from "../../../core/rpc/messages.ts";
import {
  ErrorCode,
  Operation,
  type OperationBatch,
  OperationKind,
  type Reply,
} from "../../../proto/gen/kv/v1/kv.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { newTransport } from "../rpc/fixture.ts";
import { bytesOf } from "../fixtures/bytes.ts";
import { TestClock } from "../fixtures/clock.ts";
import { seeded } from "../fixtures/random.ts";
import { openOn } from "../storage/world.ts";
import { messageWith } from "../rpc/messages.ts";

const MIB = 1 << 20;

/**
 * Replies to a get with a value derived from its key, at once or on demand; to a put with the length of its value.
 */
class Answering {
  executed = 0;
  readonly waiting: (() => void)[] = [];

  constructor(readonly valueBytes: number, readonly when: "at once" | "on demand") {}

  read(_command: unknown, key: Uint8Array, reader: Reader): void {
    this.executed++;
    const answer = () => reader.found(new Uint8Array(this.valueBytes).fill(key[0]!), 1, 0);
    if (this.when === "at once") answer();
    else this.waiting.push(answer);
  }

  session(): Promise<never> {
    return Promise.reject(new Error("these tests open no sessions"));
  }

  transact(): Promise<never> {
    return Promise.reject(new Error("these tests send no transactions"));
  }

  write(write: IncomingWrite, waiter: Waiter): void {
    this.executed++;
    const answer = () => waiter.done(1, write.value.length, 1);
    if (this.when === "at once") answer();
    else this.waiting.push(answer);
  }
}

/** Receives the messages of a stream until its buffer is full. */
class Sent {
  readonly messages: number[] = [];
  room = Infinity;
  paused = false;
  ended = false;

  send({ replies }: { replies: readonly Reply[] }): boolean {
    this.messages.push(replies.length);
    return --this.room > 0;
  }
  pause = () => void (this.paused = true);
  resume = () => void (this.paused = false);
  end = () => void (this.ended = true);
  cancel = () => {};
}

const getOf = (id: number) =>
  messageWith(Operation, { id, kind: OperationKind.GET, key: new Uint8Array([id]) });
const batchOf = (operations: Operation[]): OperationBatch => ({
  operations,
  clientId: new Uint8Array(16),
  lowestUnfinished: 1,
});
const gets = (count: number) => batchOf(Array.from({ length: count }, (_, i) => getOf(i + 1)));
const puts = (count: number) =>
  batchOf(gets(count).operations.map((get) => ({ ...get, kind: OperationKind.PUT })));
const endOfTurn = () => systemClock.sleep(0);

/** Sends the batches over the real transport, and collects the replies until all are there. */
async function exchange(operations: Answering, batches: OperationBatch[], count: number): Promise<Reply[]> {
  const server = newTransport();
  const client = newTransport();
  const listener = await server.listen("127.0.0.1:0", (services) => {
    services.stream(kv.operate, (replies) => new OperateStream(operations, systemClock, replies));
  });
  const replies: Reply[] = [];
  const closed = Promise.withResolvers<Error | undefined>();
  const stream = client.stream(listener.address, kv.operate, {
    message: (batch) => {
      replies.push(...batch.replies);
      if (replies.length === count) stream.end();
    },
    closed: closed.resolve,
  });
  for (const batch of batches) stream.send(batch);
  try {
    assertEquals(await closed.promise, undefined);
    return replies;
  } finally {
    client.close();
    await listener.close();
  }
}

for (const [count, bytes] of [[64, MIB], [128, 64 << 10], [4, 2 * MIB]] as const) {
  Deno.test(`operate: ${count} gets of ${bytes >> 10} KiB in flight are all answered`, async () => {
    const replies = await exchange(new Answering(bytes, "at once"), [gets(count)], count);
    assertEquals(
      replies.map(({ id }) => id).sort((a, b) => a - b),
      gets(count).operations.map(({ id }) => id),
    );
    assert(
      replies.every(({ id, value }) => value.length === bytes && value[0] === id && value.at(-1) === id),
    );
  });
}

Deno.test("operate: gets of 1 MiB that all complete later, at the same time, all get their replies", async () => {
  const operations = new Answering(MIB, "on demand");
  const get = operations.read.bind(operations);
  operations.read = (command, key, reader) => {
    get(command, key, reader);
    if (operations.executed === 64) queueMicrotask(() => operations.waiting.forEach((answer) => answer()));
  };
  const replies = await exchange(operations, [gets(64)], 64);
  assert(replies.every(({ id, value }) => value.length === MIB && value[0] === id));
});

Deno.test("operate: 20 puts of 1 MiB at once", async () => {
  const put = (id: number) =>
    messageWith(Operation, {
      id,
      kind: OperationKind.PUT,
      key: new Uint8Array([id]),
      value: new Uint8Array(MIB),
    });
  const batches = Array.from({ length: 20 }, (_, i) => batchOf([put(i + 1)]));
  const replies = await exchange(new Answering(0, "at once"), batches, 20);
  assert(replies.every(({ version }) => version === MIB));
});

Deno.test("operate: while the client does not read, no operation is started and no message is read", () => {
  const operations = new Answering(MIB, "at once");
  const sent = new Sent();
  const stream = new OperateStream(operations, new TestClock(), sent);
  sent.room = 3;
  stream.message(gets(64));
  stream.message(gets(64));
  assertEquals([operations.executed, sent.messages, sent.paused], [3, [1, 1, 1], true]);
  sent.room = 2;
  stream.drained();
  assertEquals([operations.executed, sent.messages.length, sent.paused], [5, 5, true]);
  sent.room = Infinity;
  stream.ended();
  stream.drained();
  assertEquals([operations.executed, sent.messages.length, sent.paused], [128, 128, false]);
});

Deno.test("operate: an operation whose time has run out in the queue is not started", () => {
  const operations = new Answering(1, "at once");
  const clock = new TestClock();
  const batch = gets(1500);
  const timed = batch.operations.map((operation) => ({ ...operation, timeLeftMs: 100 }));
  new OperateStream(operations, clock, new Sent()).message({ ...batch, operations: timed });
  clock.advance(100);
  assertEquals(operations.executed, 1024);
});

Deno.test("operate: many streams together let the event loop turn, and count as overload", () => {
  const operations = new Answering(1, "at once");
  const clock = new TestClock();
  for (let i = 0; i < 100; i++) {
    new OperateStream(operations, clock, new Sent()).message(gets(64));
    void clock.sleep(10);
  }
  assert(operations.executed < 10 * 64, `${operations.executed} operations have run in one turn`);
  clock.advance(0);
  clock.advance(1);
  assertEquals(operations.executed, 100 * 64);
  assert(RunQueue.of(clock).overload.waitingClients(clock.monotonicMs()) > 0);
});

Deno.test("operate: replies to operations started before the client stopped reading go out in small messages", async () => {
  const operations = new Answering(100 << 10, "on demand");
  const sent = new Sent();
  const stream = new OperateStream(operations, new TestClock(), sent);
  stream.message(gets(200));
  stream.ended();
  sent.room = 1;
  for (const answer of operations.waiting) answer();
  await Promise.resolve();
  assertEquals(sent.messages, [3]);
  sent.room = Infinity;
  stream.drained();
  assertEquals(
    [Math.max(...sent.messages), sent.messages.reduce((a, b) => a + b), sent.ended],
    [3, 200, true],
  );
});

Deno.test("operate: the number of waiting gets is bounded, and at the bound no message is read", async () => {
  const operations = new Answering(1, "on demand");
  const sent = new Sent();
  const stream = new OperateStream(operations, new TestClock(), sent);
  for (let i = 0; i < 2; i++) stream.message(gets(200));
  assertEquals([operations.executed, sent.paused], [256, true]);
  operations.waiting.shift()!();
  await endOfTurn();
  assertEquals([operations.executed, sent.paused], [257, true]);
  while (operations.waiting.length > 0) operations.waiting.shift()!();
  await endOfTurn();
  assertEquals([operations.executed, sent.paused], [400, false]);
});

Deno.test("operate: a busy stream yields the event loop to others", () => {
  const operations = new Answering(1, "at once");
  const sent = new Sent();
  const clock = new TestClock();
  const stream = new OperateStream(operations, clock, sent);
  for (let i = 0; i < 20; i++) stream.message(gets(130));
  const begun = [];
  for (let turn = 0; turn < 4; turn++) {
    begun.push([operations.executed, sent.paused]);
    clock.advance(0);
  }
  assertEquals(begun, [[1024, true], [2048, true], [2600, false], [2600, false]]);
});

for (const [disks, storedMs, begun] of [["slow", 10, [128, 192]], ["quick", 1, [48, 48]]] as const) {
  Deno.test(`operate: a busy stream gets a smaller window while another one is active: ${disks} disks`, async () => {
    const operations = new Answering(1, "on demand");
    const clock = new TestClock();
    const senders = new Senders();
    const open = () => new OperateStream(operations, clock, new Sent(), senders);
    const greedy = open();
    const modest = open();
    const answerAll = async () => {
      for (clock.advance(storedMs); operations.waiting.length > 0; clock.advance(0)) {
        for (const answer of operations.waiting.splice(0)) answer();
        await endOfTurn();
      }
    };
    const begunOf = (act: () => void): readonly number[] => {
      const before = operations.executed;
      act();
      const atOnce = operations.executed - before;
      for (let turn = 0; turn < 4; turn++) clock.advance(0);
      return [atOnce, operations.executed - before];
    };
    assertEquals(begunOf(() => greedy.message(puts(300))), [300, 300]);
    await answerAll();
    modest.message(gets(1));
    assertEquals(begunOf(() => greedy.message(puts(300))), begun);
    for (let i = 0; i < 100; i++) assertEquals(begunOf(() => modest.message(gets(1))), [1, 1]);
    await answerAll();
    clock.advance(1000);
    assertEquals(begunOf(() => greedy.message(puts(300))), [300, 300]);
  });
}

Deno.test("operate: the replies of all streams are sent before any of them starts further writes", async () => {
  const operations = new Answering(1, "on demand");
  const clock = new TestClock();
  const senders = new Senders();
  const begunAtReply: number[] = [];
  const sent = Object.assign(new Sent(), { send: () => begunAtReply.push(operations.executed) > 0 });
  new OperateStream(operations, clock, sent, senders).message(puts(1));
  new OperateStream(operations, clock, sent, senders).message(puts(200));
  clock.advance(0);
  for (const answer of operations.waiting.splice(0).reverse()) answer();
  await endOfTurn();
  assertEquals([begunAtReply, operations.executed], [[193, 193], 201]);
});

Deno.test("operate: a request's timeout counts from the arrival of its message", () => {
  const untilMs: number[] = [];
  const note = (caller: { untilMs: number }) => void untilMs.push(caller.untilMs);
  const operations = {
    read: (_command: unknown, _key: Uint8Array, reader: Reader) => note(reader),
    write: () => {},
    transact: () => Promise.reject(new Error("not sent")),
    session: () => Promise.reject(new Error("not sent")),
  };
  const clock = new TestClock();
  clock.advance(100);
  const stream = new OperateStream(operations, clock, new Sent());
  stream.message(batchOf([{ ...getOf(1), timeLeftMs: 5 }, getOf(2)]));
  assertEquals(untilMs, [105, Infinity]);
});

Deno.test("operate: few gets may wait for unserved slots, so that gets of other slots are not blocked", () => {
  const mayWait: boolean[] = [];
  const operations = {
    read: (_command: unknown, _key: Uint8Array, _reader: Reader, waits = true) => void mayWait.push(waits),
    write: () => {},
    transact: () => Promise.reject(new Error("not sent")),
    session: () => Promise.reject(new Error("not sent")),
  };
  const stream = new OperateStream(operations, new TestClock(), new Sent());
  stream.message(gets(100));
  assertEquals([mayWait.length, mayWait.filter((waits) => waits).length], [100, 64]);
});

/** The operations of a node that owns every slot and executes all that reaches the owner. */
async function operationsOf(clock: TestClock, read = (): ReturnType<SlotOwner["read"]> => undefined) {
  const engine = await openOn(new SimDisk(clock, seeded(3)));
  /** Gets that wait for the slot to be served, or for the followers to confirm. */
  const waiting: (() => void)[] = [];
  const owner = {
    slot: 0,
    read,
    write: (_request: unknown, waiter: Waiter) => waiter.done(1, 1, 1),
    ttlMs: () => Infinity,
    wireTtlMs: () => 0,
    mustConfirm: false,
    checkServing: () => {},
    confirm: (_asker: unknown, answer: () => void) => void waiting.push(answer),
    defer: (again: () => void) => waiting.push(again) > 0,
  };
  const operations = new Executor(
    engine,
    { ownerAt: () => owner } as unknown as Ownership,
    { of: () => undefined, run: () => {} },
    new Uncommitted(1 << 20),
    { newAge: () => 1, holdsBack: () => false },
    { run: () => Promise.reject(new Error("the test has no sessions")) },
    { keyBytesMax: 10, valueBytesMax: 10, msn: 13, hash: "fnv1a32" },
    clock,
  );
  const plain = { key: bytesOf("k"), value: bytesOf("v"), condition: undefined, retry: false, ttlMs: 0 };
  const id = { clientId: "", sequence: 0, lowestUnfinished: 1 };
  const answers: string[] = [];
  const write = (fields: Partial<IncomingWrite>, untilMs = Infinity) => {
    operations.write(
      { command: COMMANDS.put, ...plain, ...id, ...fields },
      {
        done: () => answers.push("done"),
        failed: ({ code, message }) => answers.push(`${code}: ${message}`),
        untilMs,
      },
    );
    return answers.at(-1) ?? "";
  };
  return { engine, operations, write, answers, owner, waiting };
}

for (const why of ["to be confirmed", "for the slot to be served"]) {
  Deno.test(`operations: gets that waited ${why} read no values while the client does not read`, async () => {
    const clock = new TestClock();
    let read = 0;
    let isServed = why === "to be confirmed";
    const { engine, operations, owner, waiting } = await operationsOf(clock, () => {
      if (!isServed) throw new KvError("unavailable", "not now");
      read++;
      return { value: new Uint8Array(MIB), version: 1, expiresAtMs: 0, type: 0 };
    });
    owner.mustConfirm = isServed;
    const sent = new Sent();
    const stream = new OperateStream(operations, clock, sent);
    stream.message(gets(64));
    assertEquals([waiting.length, read], [64, 0]);
    isServed = true;
    sent.room = 3;
    waiting.forEach((goOn) => goOn());
    assertEquals([read, sent.messages], [3, [1, 1, 1]]);
    sent.room = Infinity;
    stream.drained();
    assertEquals([read, sent.messages.length], [64, 64]);
    await engine.close();
  });
}

Deno.test("executor: a get reads its value after the prefetch, and only while the client reads replies", async () => {
  const clock = new TestClock();
  let read = 0;
  const { engine, operations } = await operationsOf(
    clock,
    () => ({ value: new Uint8Array(MIB), version: ++read, expiresAtMs: 0, type: 0 }),
  );
  const fetched = Promise.withResolvers<void>();
  engine.prefetch = () => fetched.promise;
  const sent = Object.assign(new Sent(), { room: 3 });
  new OperateStream(operations, clock, sent).message(gets(64));
  await endOfTurn();
  assertEquals(read, 0);
  fetched.resolve();
  await endOfTurn();
  assertEquals(read, 3);
  await engine.close();
});

Deno.test("executor: a write whose deadline passes while it waits for its file's lock is not executed", async () => {
  const clock = new TestClock();
  const { engine, write, answers } = await operationsOf(clock);
  const lock = engine.lockOf(fnv1a32(bytesOf("k")));
  assert(lock.tryWrite());
  const startMs = clock.monotonicMs();
  write({}, startMs + 10);
  write({}, startMs + 11);
  clock.advance(10);
  assertEquals(answers, []);
  lock.releaseWrite();
  await Promise.resolve();
  assertEquals(answers.map((answer) => answer.split(":")[0]), ["unavailable", "done"]);
  await engine.close();
});

Deno.test("executor: a client ID that is not a UUIDv7, or is from the far future, is refused", async () => {
  const clock = new TestClock();
  clock.wallAheadMs = Date.UTC(2030, 0);
  const { engine, write } = await operationsOf(clock);
  const idAt = (ms: number) => readBinary(uuidV7(clock, seeded(1), ms));
  const years = 366 * 24 * 3_600_000;
  assertEquals(write({}), "done", "without any id");
  for (const clientId of [idAt(0), idAt(clock.wallMs() + years)]) {
    assertEquals(write({ clientId, sequence: 1 }), "done");
  }
  // Once a slot had evicted this ID, no client could generate a higher one.
  const highest = `${"\xff".repeat(6)}\x7f\xff\xbf${"\xff".repeat(7)}`;
  const refused: [string, string][] = [
    ["\xff".repeat(16), "UUID version 7"],
    ["\0".repeat(16), "UUID version 7"],
    ["short", "a UUID has 16"],
    ["", "the client id has 0 bytes"],
    [highest, "10889"],
    [idAt(clock.wallMs() + 20 * years), "2050"],
  ];
  for (const [clientId, said] of refused) {
    const answer = write({ clientId, sequence: 1 });
    assert(answer.startsWith("invalid: ") && answer.includes(said), `${said}: ${answer}`);
  }
  // The server's clock is far behind, as with a dead battery. Clients are not refused for that.
  clock.wallAheadMs = 0;
  assertEquals(write({ clientId: idAt(Date.UTC(2030, 0)), sequence: 1 }), "done");
  await engine.close();
});

Deno.test("executor: an unknown request of a newer client is refused, and not executed as something else", async () => {
  const { engine, operations, answers } = await operationsOf(new TestClock());
  const replies: Reply[] = [];
  const outgoing = {
    ...new Sent(),
    send: (batch: { replies: Reply[] }) => replies.push(...batch.replies) > 0,
  };
  const stream = new OperateStream(operations, new TestClock(), outgoing as unknown as Sent);
  const key = bytesOf("k");
  const value = bytesOf("v");
  stream.message({
    ...{ clientId: new Uint8Array(0), lowestUnfinished: 0 },
    operations: [
      messageWith(Operation, { id: 1, key }),
      messageWith(Operation, { id: 2, kind: 99 as OperationKind, key, value }),
      messageWith(Operation, { id: 3, kind: OperationKind.PUT, key, value, condition: {} }),
    ],
  });
  await Promise.resolve();
  assertEquals(
    replies.map(({ id, error }) => [id, error?.code]),
    [1, 2, 3].map((id) => [id, ErrorCode.INVALID]),
  );
  assertEquals(answers, []);
  await engine.close();
});

Deno.test("executor: keys from before the limit was lowered can be read and deleted, but not written", async () => {
  const { engine, operations, write } = await operationsOf(new TestClock());
  const long = bytesOf("k".repeat(11));
  const get = (key: Uint8Array) => {
    let answer = "";
    operations.read(COMMANDS.get, key, {
      found: () => answer = "found",
      notFound: () => answer = "not found",
      failed: ({ code }) => answer = code,
      resume: (read) => read(),
      untilMs: Infinity,
    });
    return answer;
  };
  assertEquals([get(long), write({ command: COMMANDS.delete, key: long })], ["not found", "done"]);
  assert(write({ key: long }).startsWith("too-large: "));
  const tooLong = new Uint8Array(61_441);
  assertEquals(get(tooLong), "too-large");
  assert(write({ command: COMMANDS.delete, key: tooLong }).startsWith("too-large: "));
  await engine.close();
});
