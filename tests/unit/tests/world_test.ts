/** The simulated world: its scheduler, clocks, network and transport. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { KvError, UnreachableError } from "../../../core/platform/errors.ts";
import type { Incoming, Method, Outgoing } from "../../../core/platform/ports.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimNetwork } from "../../sim/world/network.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";
import { type Listening, SimTransport } from "../../sim/world/transport.ts";

function schedulerOf(seed: number): Scheduler {
  return new Scheduler(new SeededRandom(seed));
}

/** Some processes that wait and wake each other; returns what happened in which order. */
async function busyRun(seed: number): Promise<{ readonly events: string[]; readonly hash: string }> {
  const random = new SeededRandom(seed);
  const scheduler = new Scheduler(random.fork("order"));
  const events: string[] = [];
  for (let i = 0; i < 4; i++) {
    const clock = new SimClock(new SimProcess(scheduler, `p${i}`), random.fork(`clock ${i}`), {
      rate: 1 + i / 1000,
      offsetMs: 0,
      wallAheadMs: 0,
      timerLateMsMax: 1,
    });
    void (async () => {
      for (let n = 0; n < 20; n++) {
        await clock.sleep(random.below(5));
        events.push(`${i}.${n} at ${scheduler.nowMs}`);
      }
    })();
  }
  while (await scheduler.step());
  return { events, hash: scheduler.traceHash };
}

Deno.test("scheduler: a seed always gives the same order and the same hash, another seed another", async () => {
  const first = await busyRun(1);
  const again = await busyRun(1);
  const other = await busyRun(2);
  assertEquals(first, again);
  assert(first.hash !== other.hash);
});

Deno.test("scheduler: events come in the order of time, each after the microtasks of the one before", async () => {
  const scheduler = schedulerOf(1);
  const seen: string[] = [];
  scheduler.at(20, () => seen.push("second"));
  scheduler.at(10, () => {
    seen.push("first");
    void Promise.resolve().then(() => Promise.resolve()).then(() => seen.push("microtask"));
  });
  scheduler.at(30, () => seen.push("never"))();
  while (await scheduler.step());
  assertEquals(seen, ["first", "microtask", "second"]);
  assertEquals(scheduler.nowMs, 20);
});

Deno.test("scheduler: events of one moment come in an order that the seed decides", async () => {
  const orders = new Set<string>();
  for (let seed = 0; seed < 20; seed++) {
    const scheduler = schedulerOf(seed);
    const seen: number[] = [];
    for (let i = 0; i < 3; i++) scheduler.at(5, () => seen.push(i));
    while (await scheduler.step());
    orders.add(seen.join());
  }
  assertEquals(orders.size, 6);
});

Deno.test("scheduler: a paused process gets its events when it resumes, in their order; a killed one none", async () => {
  const scheduler = schedulerOf(1);
  const sleeper = new SimProcess(scheduler, "sleeper");
  const victim = new SimProcess(scheduler, "victim");
  const seen: string[] = [];
  for (const at of [10, 20, 30]) {
    scheduler.at(at, () => seen.push(`sleeper ${at} at ${scheduler.nowMs}`), sleeper);
    scheduler.at(at, () => seen.push(`victim ${at}`), victim);
  }
  scheduler.at(15, () => sleeper.pause());
  scheduler.at(25, () => victim.kill());
  scheduler.at(50, () => sleeper.resume());
  while (await scheduler.step());
  assertEquals(seen.slice(0, 2).toSorted(), ["sleeper 10 at 10", "victim 10"]);
  assertEquals(seen.slice(2), ["victim 20", "sleeper 20 at 50", "sleeper 30 at 50"]);
  scheduler.after(1, () => seen.push("too late"), victim);
  while (await scheduler.step());
  assert(!seen.includes("too late"));
});

Deno.test("scheduler: a process starved of CPU waits for its turn, while its clock advances", async () => {
  const scheduler = schedulerOf(1);
  const process = new SimProcess(scheduler, "p");
  const clock = new SimClock(process, new SeededRandom(1));
  const seen: number[][] = [];
  for (const at of [10, 20, 60]) {
    scheduler.at(at, () => seen.push([at, scheduler.nowMs, clock.monotonicMs()]), process);
  }
  scheduler.at(15, () => {
    process.heldUntilMs = 50;
    assertEquals(clock.monotonicMs(), 15);
  });
  while (await scheduler.step());
  assertEquals(seen, [[10, 10, 10], [20, 50, 50], [60, 60, 60]]);
});

Deno.test("scheduler: a blocking call delays what else its process would do, and takes its clock's time", async () => {
  const scheduler = schedulerOf(1);
  const process = new SimProcess(scheduler, "p");
  const clock = new SimClock(process, new SeededRandom(1));
  const seen: string[] = [];
  scheduler.at(10, () => {
    process.block(100);
    seen.push(`blocked until ${clock.monotonicMs()}`);
    clock.after(5, () => seen.push("timer"));
  }, process);
  for (const at of [20, 30]) scheduler.at(at, () => seen.push(`${at} at ${scheduler.nowMs}`), process);
  scheduler.at(40, () => seen.push("another"));
  while (await scheduler.step());
  assertEquals(seen, ["blocked until 110", "another", "20 at 110", "30 at 110", "timer"]);
});

Deno.test("clock: runs at its rate, and a timer never fires before its time by that clock", async () => {
  const scheduler = schedulerOf(1);
  const settings = { rate: 1.01, offsetMs: 500, wallAheadMs: 0, timerLateMsMax: 0 };
  const clock = new SimClock(new SimProcess(scheduler, "p"), new SeededRandom(1), settings);
  const started = clock.monotonicMs();
  let fired = 0;
  clock.after(1010, () => fired = clock.monotonicMs());
  while (await scheduler.step());
  assertEquals(started, 500);
  assert(fired >= 1510 && fired < 1511, String(fired));
  assert(Math.abs(scheduler.nowMs - 1000) < 0.01, String(scheduler.nowMs));
});

Deno.test("clock: a periodic timer repeats until it is cancelled", async () => {
  const scheduler = schedulerOf(1);
  const clock = new SimClock(new SimProcess(scheduler, "p"), new SeededRandom(1));
  let count = 0;
  const cancel = clock.every(10, () => {
    if (++count === 3) cancel();
  });
  while (await scheduler.step());
  assertEquals(count, 3);
});

Deno.test("random: forks depend on the name and not on what was drawn before", () => {
  const a = new SeededRandom(5);
  const b = new SeededRandom(5);
  b.number();
  assertEquals(a.fork("x").number(), b.fork("x").number());
  assert(a.fork("x").number() !== a.fork("y").number());
  const draws = Array.from({ length: 20_000 }, () => a.below(10));
  const counts = draws.reduce(
    (sums, draw) => sums.with(draw, sums[draw]! + 1),
    new Array<number>(10).fill(0),
  );
  // About 9 standard deviations: 42 each.
  assert(counts.every((count) => Math.abs(count - 2000) < 400), counts.join());
});

const encode = (message: unknown) => new TextEncoder().encode(JSON.stringify(message));
const decode = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes));
const codecs = { encodeRequest: encode, decodeRequest: decode, encodeReply: encode, decodeReply: decode };
const double: Method<{ n: number }, { n: number }> = {
  ...codecs,
  path: "/test/Double",
  requestStream: false,
};
const echo: Method<{ n: number }, { n: number }> = {
  ...codecs,
  path: "/test/Echo",
  requestStream: true,
};

class Fixture {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork<Listening>;
  readonly client: SimProcess;
  readonly server: SimProcess;
  readonly transport: SimTransport;
  /** The server's streams have received this. */
  readonly told: string[] = [];
  /** The numbers that have reached the server on its streams. */
  readonly arrived: number[] = [];
  handled = 0;

  constructor(seed = 1) {
    const random = new SeededRandom(seed);
    this.scheduler = new Scheduler(random.fork("order"));
    this.network = new SimNetwork(this.scheduler, random.fork("network"));
    this.client = new SimProcess(this.scheduler, "client");
    this.server = new SimProcess(this.scheduler, "server");
    this.transport = new SimTransport(this.network, this.client);
  }

  async listen(): Promise<this> {
    await new SimTransport(this.network, this.server).listen("10.0.0.1:7", (services) => {
      services.unary(double, ({ n }) => {
        this.handled++;
        if (n < 0) throw new KvError("wrong-owner", "negative", { slot: 3 });
        return { n: 2 * n };
      });
      services.stream(echo, (replies) => ({
        message: (message) => {
          this.arrived.push(message.n);
          if (message.n === 999) replies.end();
          else replies.send(message);
        },
        ended: () => this.told.push("ended"),
        closed: (error) => this.told.push(`closed ${error?.message}`),
      }));
    });
    return this;
  }

  call(n: number, timeoutMs = 1000): Promise<{ n: number }> {
    const reply = this.transport.call("10.0.0.1:7", double, { n }, timeoutMs);
    reply.catch(() => {});
    return reply;
  }

  stream(): { readonly received: (number | string)[]; readonly outgoing: Outgoing<{ n: number }> } {
    const received: (number | string)[] = [];
    const incoming: Incoming<{ n: number }> = {
      message: ({ n }) => received.push(n),
      closed: (error) => received.push(error === undefined ? "closed" : `closed: ${error.message}`),
    };
    return { received, outgoing: this.transport.stream("10.0.0.1:7", echo, incoming) };
  }

  async settle(): Promise<void> {
    while (await this.scheduler.step());
  }
}

Deno.test("transport: calls are answered, and errors arrive as the same code with its fields", async () => {
  const fixture = await new Fixture().listen();
  const reply = fixture.call(21);
  const refused = fixture.call(-1);
  await fixture.settle();
  assertEquals(await reply, { n: 42 });
  const error = await assertRejects(() => refused, KvError, "negative");
  assertEquals([error.code, error.fields.slot], ["wrong-owner", 3]);
});

Deno.test("transport: no listener, an address in use, and port 0", async () => {
  const fixture = new Fixture();
  const reply = fixture.call(1);
  await fixture.settle();
  await assertRejects(() => reply, UnreachableError, "refused");
  await fixture.listen();
  await assertRejects(() => fixture.transport.listen("10.0.0.1:7", () => {}), KvError, "in use");
  const one = await fixture.transport.listen("10.0.0.2:0", () => {});
  const two = await fixture.transport.listen("10.0.0.2:0", () => {});
  assert(one.address !== two.address && !one.address.endsWith(":0"));
});

Deno.test("transport: a lost call times out, handled or not", async () => {
  const outcomes = new Set<number>();
  for (let seed = 0; seed < 20; seed++) {
    const fixture = await new Fixture(seed).listen();
    fixture.network.settings.callLoss = 0.5;
    const replies = [fixture.call(1), fixture.call(2), fixture.call(3)];
    await fixture.settle();
    const settled = await Promise.allSettled(replies);
    const lost = settled.filter((result) => result.status === "rejected");
    for (const { reason } of lost) {
      assert(reason instanceof UnreachableError && /within 1000 ms/.test(reason.message));
    }
    if (lost.length === 3) outcomes.add(fixture.handled);
  }
  assert(outcomes.size > 1, "lost requests only, or lost replies only");
});

Deno.test("transport: a stream keeps its order, ends in both ways, and pushes back now and then", async () => {
  const fixture = await new Fixture().listen();
  fixture.network.settings.spike = 0.3;
  fixture.network.settings.spikeMs = 50;
  fixture.network.settings.backPressure = 0.2;
  const { received, outgoing } = fixture.stream();
  const numbers = Array.from({ length: 50 }, (_, n) => n);
  const pushedBack = numbers.filter((n) => !outgoing.send({ n })).length;
  outgoing.end();
  await fixture.settle();
  assertEquals(received, numbers);
  assert(pushedBack > 0);
  assertEquals(fixture.told, ["ended"]);
  const second = fixture.stream();
  second.outgoing.send({ n: 999 });
  await fixture.settle();
  assertEquals(second.received, ["closed"]);
  assertEquals(fixture.told, ["ended", "closed undefined"]);
});

Deno.test("transport: a cancelled stream closes at both ends, and is silent afterwards", async () => {
  const fixture = await new Fixture().listen();
  const { received, outgoing } = fixture.stream();
  outgoing.send({ n: 1 });
  outgoing.cancel(new KvError("refused", "enough"));
  outgoing.cancel();
  assertEquals(outgoing.send({ n: 2 }), false);
  await fixture.settle();
  assertEquals(received, ["closed: enough"]);
  assertEquals(fixture.told, ["closed enough"]);
});

Deno.test("transport: a killed server breaks its streams and calls, and frees its address", async () => {
  const fixture = await new Fixture().listen();
  const { received } = fixture.stream();
  await fixture.settle();
  const reply = fixture.call(1, 100_000);
  fixture.server.kill();
  fixture.network.killed(fixture.server, "process");
  await fixture.settle();
  await assertRejects(() => reply, UnreachableError, "broken");
  assertEquals(received, ["closed: connection to server broken"]);
  assertEquals(fixture.network.servers.size, 0);
  assertEquals(fixture.network.links.size, 0);
});

Deno.test("transport: a short partition delays a stream, a long one breaks it; calls in it are lost", async () => {
  for (const lengthMs of [500, 60_000]) {
    const fixture = await new Fixture().listen();
    const { received, outgoing } = fixture.stream();
    await fixture.settle();
    fixture.network.cut("client", "server");
    outgoing.send({ n: 7 });
    const reply = fixture.call(1);
    fixture.scheduler.after(lengthMs, () => fixture.network.heal("client", "server"));
    await fixture.settle();
    await assertRejects(() => reply, UnreachableError);
    assertEquals(received, lengthMs === 500 ? [7] : ["closed: connection lost: no answer to keepalive"]);
  }
});

Deno.test("transport: a stream that is opened in a partition times out in it, or works after it", async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 20; seed++) {
    const fixture = await new Fixture(seed).listen();
    fixture.network.cut("client", "server");
    const { received, outgoing } = fixture.stream();
    outgoing.send({ n: 7 });
    fixture.scheduler.after(3000, () => {
      fixture.network.heal("client", "server");
      received.push("healed");
    });
    await fixture.settle();
    outcomes.add(received.join());
  }
  assertEquals([...outcomes].sort(), ["closed: connection lost: no answer to keepalive,healed", "healed,7"]);
});

Deno.test("transport: a one-way partition lets the other direction through", async () => {
  const fixture = await new Fixture().listen();
  fixture.network.cut("server", "client");
  const reply = fixture.call(1);
  await fixture.settle();
  assertEquals(fixture.handled, 1);
  await assertRejects(() => reply, UnreachableError);
});

Deno.test("transport: a paused server replies when it resumes; its peers may have timed out", async () => {
  const fixture = await new Fixture().listen();
  const { received, outgoing } = fixture.stream();
  await fixture.settle();
  fixture.server.pause();
  fixture.network.paused(fixture.server);
  outgoing.send({ n: 1 });
  fixture.scheduler.after(60_000, () => fixture.server.resume());
  await fixture.settle();
  assertEquals(received, ["closed: connection lost: no answer to keepalive"]);
  assert(fixture.told.length === 1 && fixture.told[0]!.startsWith("closed"), fixture.told.join());
});

Deno.test("transport: a message may arrive after a reset, but not without those before it", async () => {
  const outcomes = new Set<string>();
  for (let seed = 1; seed <= 40; seed++) {
    const fixture = await new Fixture(seed).listen();
    const { outgoing } = fixture.stream();
    await fixture.settle();
    if (seed % 2 === 0) fixture.network.cut("client", "server");
    outgoing.send({ n: 1 });
    fixture.network.settings.reset = 1;
    outgoing.send({ n: 2 });
    await fixture.settle();
    outcomes.add(fixture.arrived.join());
  }
  assertEquals([...outcomes].sort(), ["", "1", "1,2"]);
});

Deno.test("transport: resets break streams at both ends", async () => {
  const fixture = await new Fixture().listen();
  fixture.network.settings.reset = 1;
  const { received, outgoing } = fixture.stream();
  outgoing.send({ n: 1 });
  await fixture.settle();
  assertEquals(received, ["closed: connection reset"]);
  assertEquals(fixture.told, ["closed connection reset"]);
});
