/** The node's end of a Redis front end's stream, against requests that no front end sends and a reader that stalls. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { UserRights } from "../../../core/acl/rights.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { TestClock } from "../fixtures/clock.ts";
import { Audience, Channels } from "../../../core/node/redis/channels.ts";
import { RunningTimes } from "../../../core/node/redis/running_times.ts";
import { Surveys } from "../../../core/node/redis/surveys.ts";
import { NamedClients } from "../../../core/node/redis/named_clients.ts";
import { type ConnectionParts, RouterConnection } from "../../../core/node/redis/router_connection.ts";
import { WriteIdValidator } from "../../../core/node/write_ids.ts";
import { bytesFromBinary as bytes, readBinary } from "../../../core/platform/bytes.ts";
import { type Caller, MEMBER } from "../../../core/platform/ports.ts";
import { uuidV7 } from "../../../core/platform/system.ts";
import { Outcome } from "../../../core/storage/log/record.ts";
import type { BatchWaiter } from "../../../core/txn/batch.ts";
import { bareRecord, RecordKind } from "../../../core/storage/log/record.ts";
import {
  BatchKind,
  type RedisBatch,
  type RedisEvent,
  type RedisRequest,
  type RedisUnit,
  Topic,
  type Track,
} from "../../../proto/gen/kv/v1/redis.ts";
import { KeyAccess } from "../../../proto/gen/kv/v1/ring.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";

const random = new SeededRandom(1);
const clock = new SimClock(new SimProcess(new Scheduler(random), "node"), random);
const ANN = new UserRights({
  name: "ann",
  admin: false,
  tokenHash: "",
  rules: [{ prefix: bytes("ann:"), access: KeyAccess.WRITE }],
});

const UNIT: RedisUnit = {
  calls: [["get", "k"]],
  multi: false,
  db: 0,
  protocol: 2,
  watched: [],
  scripts: [],
  connection: 1,
  age: 0,
  stay: false,
};
const WRITE: RedisBatch = {
  slot: 0,
  kind: BatchKind.WRITE_BATCH,
  units: [UNIT],
  clientId: uuidV7(clock, random),
  sequence: 1,
  requestHash: 1,
};

/** A stream whose batches stay in flight until the test completes them. */
function open(caller: Caller = MEMBER) {
  const state = { takesMore: true, isPaused: false, waits: 0 };
  const running = [] as BatchWaiter[];
  const events = [] as RedisEvent[];
  const channels = new Channels(new TestClock());
  const parts: ConnectionParts = {
    engine: { changedLsn: () => 0 },
    ownership: { owners: new Map() },
    tracking: new Set(),
    nodeId: "node",
    msn: 13,
    hash: "fnv1a32" as const,
    surveys: new Surveys(clock),
    clock,
    transactions: {
      run: (_batch, waiter) => void running.push(waiter),
      open: () => undefined,
      keepPlace: () => {
        throw new Error("no test here closes a connection");
      },
      read: () => "other",
    },
    validator: new WriteIdValidator(clock),
    runningTimes: new RunningTimes(clock),
    metrics: { addRedis: () => {} },
    channels,
    uploadTotals: { ordinary: 0, long: 0 },
    largeRows: 16_384,
    clients: new NamedClients(),
    history: { places: () => [], after: () => ({ epoch: 1, messages: [] }) },
    waits: {
      add: () => {
        state.waits++;
        return () => void state.waits--;
      },
    },
  };
  const stream = new RouterConnection(parts, {
    send: (message) => {
      events.push(...message.events);
      return state.takesMore;
    },
    end: () => {},
    cancel: () => {},
    pause: () => void (state.isPaused = true),
    resume: () => void (state.isPaused = false),
  }, caller);
  let id = 0;
  const send = async (...bodies: RedisRequest["body"][]) => {
    stream.message({ requests: bodies.map((body) => ({ id: ++id, body })) });
    await Promise.resolve();
  };
  const errorOf = async (body: RedisRequest["body"]) => {
    await send(body);
    const reply = events.splice(0).at(-1)?.body;
    return reply?.$case === "error" ? reply.error.message : "";
  };
  return { state, running, events, channels, stream, send, errorOf, tracking: parts.tracking };
}

const subscribe = (topic: Topic, name: string): RedisRequest["body"] => ({
  $case: "subscribe",
  subscribe: {
    subscriptions: [{ topic, name: bytes(name), count: 1, error: undefined }],
    keyspaceEvents: "",
    places: [],
  },
});

Deno.test("an invalid batch is refused before it reaches a slot", async () => {
  const { errorOf, running } = open();
  const cases: [Partial<RedisBatch>, RegExp][] = [
    [{ slot: 13 }, /from 0 to 12/],
    [{ kind: 9 as BatchKind }, /batch kind/],
    [{ units: [] }, /1 to 1000 units/],
    [{ units: Array(1001).fill(UNIT) }, /1 to 1000 units/],
    [{ kind: BatchKind.INQUIRY }, /an inquiry has none/],
    [{ sequence: 0, clientId: bytes("") }, /needs a sequence/],
    [{ requestHash: 0 }, /and a hash/],
    [{ clientId: bytes("short") }, /a UUID has 16/],
    [{ clientId: uuidV7(clock, random, 2 ** 47) }, /timestamp of the client id/],
    [{ units: [{ ...UNIT, db: 65_541 }] }, /no database 65541/],
    [{ units: [{ ...UNIT, watched: [{ db: 65_538, key: bytes("k"), position: 0 }] }] }, /no database 65538/],
    [{ units: [{ ...UNIT, protocol: 4 }] }, /RESP version/],
    [{ units: [{ ...UNIT, calls: [...UNIT.calls, ...UNIT.calls] }] }, /only a MULTI/],
  ];
  for (const [fields, error] of cases) {
    assertMatch(await errorOf({ $case: "batch", batch: { ...WRITE, ...fields } }), error);
  }
  assertMatch(await errorOf(undefined), /does not know the request/);
  assertEquals(running.length, 0);
  assertEquals([await errorOf({ $case: "batch", batch: WRITE }), running.length], ["", 1]);
});

Deno.test("a wait needs the right to read, and ends with its stream, as subscriptions do", async () => {
  const { channels, errorOf, send, state, stream } = open(ANN);
  const wait = (db: number, key: string) =>
    errorOf({ $case: "wait", wait: { db, key: bytes(key), position: 0 } });
  assertMatch(await wait(0, "bob:q"), /may not read/);
  assertMatch(await wait(65_538, "ann:q"), /no database/);
  await wait(0, "ann:q");
  await send(subscribe(Topic.CHANNEL, "ann:news"));
  assertEquals([state.waits, channels.count("ann:news", false, () => {})], [1, 1]);
  stream.closed();
  assertEquals([state.waits, channels.count("ann:news", false, () => {})], [0, 0]);
});

Deno.test("batches in flight are bounded, and the rest waits at the sender", async () => {
  const { running, send, state } = open();
  await send(...Array(3000).fill({ $case: "batch", batch: WRITE }));
  assertEquals([running.length, state.isPaused], [2048, true]);
  for (const waiter of running.splice(0)) waiter.done({ outcome: Outcome.NotDone, results: [], age: 0 });
  await Promise.resolve();
  assertEquals([running.length, state.isPaused], [3000 - 2048, false]);
});

Deno.test("a front end that does not read gets a gap and errors instead of unbounded queues", async () => {
  const { channels, events, running, send, state, stream } = open();
  await send(subscribe(Topic.CHANNEL, "c"), { $case: "batch", batch: WRITE });
  state.takesMore = false;
  for (let i = 0; i < 100; i++) channels.publish("c", "m".repeat(512 << 10));
  running.pop()!.done({
    outcome: Outcome.Replied,
    results: [{ result: { $case: "done", done: bytes("r") } }],
    age: 0,
  });
  await send({ $case: "batch", batch: WRITE });
  assertEquals([running.length, state.isPaused], [0, true]);
  state.takesMore = true;
  stream.drained();
  const kinds = events.map(({ body }) => body?.$case);
  assert(kinds.filter((kind) => kind === "published").length <= 65);
  assertEquals([kinds.slice(-2), running.length], [["gap", "error"], 1]);
});

Deno.test("a channel has the rights of a key of its name, and a notification those of its key", () => {
  const channels = new Channels(new TestClock());
  const got = [] as string[];
  const ann = new Audience(
    ANN,
    ({ channel, payload }) => got.push(`${readBinary(channel)} ${readBinary(payload)}`),
    () => {},
  );
  const codes = ["bob:news", "__keyspace@0__:bob:k"].map((name) =>
    channels.set(ann, Topic.CHANNEL, name, 1)?.code
  );
  assertEquals(codes, ["forbidden", "forbidden"]);
  assertEquals(
    channels.set(ann, Topic.PATTERN, "*news", 1) ?? channels.set(ann, Topic.CHANNEL, "__keyevent@0__:set", 1),
    undefined,
  );
  channels.setKeyspaceEvents(ann, "E$");
  channels.set(new Audience(MEMBER, () => {}, () => {}), Topic.CHANNEL, "bob:news", 2);
  for (const user of ["ann", "bob"]) {
    channels.publish(`${user}:news`, "hi");
    channels.notify("$", "set", 0, `${user}:k`);
  }
  assertEquals(got, ["ann:news hi", "__keyevent@0__:set ann:k"]);
  assertEquals(
    [
      channels.count("bob:news", false, () => {}),
      finished(channels.census(ANN, Topic.CHANNEL, ["bob:news"])),
    ],
    [2, []],
  );
});

Deno.test("the patterns of a front end are bounded, and unsubscribing makes space", () => {
  for (const [bytes, limit] of [[128, 131_072], [384, 512]] as const) {
    const channels = new Channels(new TestClock(), { budgetBytes: 512 << 20 });
    const audience = new Audience(MEMBER, () => {}, () => {});
    let count = 0;
    while (channels.set(audience, Topic.PATTERN, `${count}*`.padEnd(bytes), 1) === undefined) count++;
    assertEquals(count, limit);
    channels.set(audience, Topic.PATTERN, "0*".padEnd(bytes), 0);
    assertEquals(channels.set(audience, Topic.PATTERN, "new*".padEnd(bytes), 1), undefined);
  }
});

Deno.test("a larger memory budget allows more subscriptions", () => {
  const channels = new Channels(new TestClock(), { budgetBytes: 2 ** 31 });
  const audience = new Audience(MEMBER, () => {}, () => {});
  let count = 0;
  while (channels.set(audience, Topic.CHANNEL, `${count}`.padEnd(4096 - 128), 1) === undefined) count++;
  assertEquals(count * 4096, 64 << 20);
});

Deno.test("tracking shows a user no other keys, and a full buffer loses the slot once", async () => {
  const { state, events, stream, errorOf, tracking } = open(ANN);
  const track = (fields: Partial<Track>) =>
    errorOf({ $case: "track", track: { keys: [], slots: [], ...fields } });
  const commit = async (...keys: string[]) => {
    const effects = keys.map((key) => ({ space: 0, key, row: undefined, expired: false }));
    for (const tracked of tracking) tracked.committed(bareRecord(RecordKind.Many, 5, 1, 1), effects);
    await Promise.resolve();
  };
  const invalidations = () =>
    events.splice(0).flatMap(({ body }) => body?.$case === "invalidation" ? body.invalidation : []);
  assertMatch(await track({ keys: [{ db: 0, key: bytes("bob:1"), position: 0 }] }), /may not|permission/);
  assertMatch(await track({ keys: [{ db: 65_538, key: bytes("ann:1"), position: 0 }] }), /no database/);
  assertMatch(await track({ prefixes: { prefixes: [new Uint8Array(1 << 20)] } }), /limit/);
  assertEquals(await track({ prefixes: { prefixes: [bytes("")] } }), "");
  await commit("bob:1", "ann:1");
  assertEquals(invalidations(), [{ keys: [], broadcast: [{ key: bytes("ann:1"), author: 0 }] }]);

  state.takesMore = false;
  for (let i = 0; i < 100; i++) await commit(...Array(100).fill("ann:".padEnd(4000)));
  state.takesMore = true;
  stream.drained();
  assertEquals(invalidations().flatMap(({ lostSlot }) => lostSlot ?? []), [5]);
  stream.closed();
  assertEquals(tracking.size, 0);
});
