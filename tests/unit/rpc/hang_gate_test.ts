/** A server on a simulated clock is paused while calls and messages reach it. */

import { assertEquals } from "@std/assert";
import type { Executor } from "../../../core/node/native/executor.ts";
import { OperateStream } from "../../../core/node/native/operate_stream.ts";
import type { KvError } from "../../../core/platform/errors.ts";
import type { Transport } from "../../../core/platform/ports.ts";
import { gatedListen } from "../../../core/rpc/hang_gate.ts";
import { kv, routing } from "../../../core/rpc/messages.ts";
import { Operation, OperationKind, PingReply, PutRequest, WriteReply } from "../../../proto/gen/kv/v1/kv.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";
import { batch } from "./fixture.ts";
import { messageWith } from "./messages.ts";

type Services = Parameters<Parameters<Transport["listen"]>[1]>[0];
type Unary = (request: unknown, caller: undefined, call: { timeLeftMs(): number }) => unknown;
type Stream = (replies: object) => { message(message: unknown): void; closed(): void };

/**
 * The handlers behind a gate, which the test calls as a transport would.
 *
 * @param write if given, streams are real ones, and start their writes with it
 */
async function gatedServer(write?: Executor["write"]) {
  const random = new SeededRandom(1);
  const scheduler = new Scheduler(random);
  const process = new SimProcess(scheduler, "server");
  const handlers = new Map<string, unknown>();
  const keep = ({ path }: { path: string }, handler: unknown) => void handlers.set(path, handler);
  const listen: Transport["listen"] = (address, bind) => {
    bind({ unary: keep, stream: keep });
    return Promise.resolve({ address, close: () => Promise.resolve() });
  };
  const ran: string[] = [];
  const clock = new SimClock(process, random);
  await gatedListen(listen, clock)("a:1", (services: Services) => {
    services.unary(kv.put, ({ ttlMs }) => {
      ran.push(`put ${ttlMs}`);
      return messageWith(WriteReply, {});
    });
    services.unary(routing.ping, () => {
      ran.push("ping");
      return messageWith(PingReply, {});
    });
    services.stream(kv.operate, (replies) => {
      if (write !== undefined) return new OperateStream({ write } as Executor, clock, replies);
      return { message: ({ lowestUnfinished }) => void ran.push(`batch ${lowestUnfinished}`), closed() {} };
    });
  });
  const pass = async (ms: number) => {
    let isOver = false;
    scheduler.after(ms, () => isOver = true);
    await scheduler.runUntil(() => isOver, Infinity);
  };
  return {
    ran,
    pass,
    async hang(ms: number) {
      process.pause();
      await pass(ms);
      process.resume();
    },
    ping: () => (handlers.get(routing.ping.path) as Unary)({}, undefined, { timeLeftMs: () => Infinity }),
    put(number: number) {
      const call = { leftMs: 5000, outcome: "waits", timeLeftMs: () => call.leftMs };
      const request = messageWith(PutRequest, { ttlMs: number });
      Promise.resolve((handlers.get(kv.put.path) as Unary)(request, undefined, call)).then(
        () => call.outcome = "done",
        (error: KvError) => call.outcome = error.code,
      );
      return call;
    },
    open() {
      const state = { isCancelled: false };
      const replies = { send: () => true, pause() {}, resume() {}, cancel: () => state.isCancelled = true };
      const incoming = (handlers.get(kv.operate.path) as Stream)(replies);
      return { state, incoming };
    },
  };
}

Deno.test("after a hang, only the requests that are still wanted run", async () => {
  const { hang, open, pass, ping, put, ran } = await gatedServer();
  const gone = open();
  const waiting = open();
  await hang(1500);
  const cancelled = put(1);
  put(2);
  gone.incoming.message(batch(3));
  waiting.incoming.message(batch(4));
  ping();
  assertEquals(ran, ["ping"], "the cluster's own calls do not wait");
  await pass(30);
  cancelled.leftMs = 0;
  gone.incoming.closed();
  await pass(500);
  assertEquals(ran.toSorted(), ["batch 4", "ping", "put 2"]);
});

Deno.test("after a long hang, all requests that were waiting are refused", async () => {
  const { hang, open, pass, put, ran } = await gatedServer();
  const stream = open();
  await hang(4000);
  const old = put(1);
  stream.incoming.message(batch(2));
  await pass(500);
  assertEquals(old.outcome, "unavailable");
  assertEquals(stream.state.isCancelled, true);
  put(3);
  assertEquals(ran, ["put 3"]);
});

Deno.test("a busy server holds no request", async () => {
  const { hang, put, ran } = await gatedServer();
  await hang(600);
  put(1);
  assertEquals(ran, ["put 1"]);
});

Deno.test("a call that is read late after a hang gets its own time for its cancellation", async () => {
  const { hang, pass, put, ran } = await gatedServer();
  await hang(1500);
  put(1);
  await pass(90);
  const late = put(2);
  await pass(50);
  assertEquals(ran, ["put 1"]);
  late.leftMs = 0;
  await pass(500);
  assertEquals(ran, ["put 1"]);
});

Deno.test("after a long hang, a stream that was paused delivers nothing old", async () => {
  const { hang, open, pass, ran } = await gatedServer();
  const paused = open();
  await hang(4000);
  await pass(500);
  paused.incoming.message(batch(1));
  open().incoming.message(batch(2));
  assertEquals([ran, paused.state.isCancelled], [["batch 2"], true]);
});

Deno.test("operations that wait within a stream start after a short hang, and never after a long one", async () => {
  const put = (id: number) => messageWith(Operation, { id, kind: OperationKind.PUT, key: Uint8Array.of(1) });
  const operations = Array.from({ length: 2000 }, (_, i) => put(i + 1));
  for (const hungMs of [1500, 4000]) {
    const writers: Parameters<Executor["write"]>[1][] = [];
    const { hang, open, pass } = await gatedServer((_, writer) => void writers.push(writer));
    const { incoming, state } = open();
    incoming.message({ ...batch(1), operations });
    const before = writers.length;
    await hang(hungMs);
    for (const writer of writers.slice()) writer.done(1, 1, 1);
    await pass(50);
    assertEquals(writers.length, before, "nothing starts before the verdict");
    await pass(500);
    assertEquals([writers.length, state.isCancelled], hungMs === 4000 ? [before, true] : [2000, false]);
  }
});
