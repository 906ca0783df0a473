/** The kinds of pressure. Each returns its figures by their titles. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Fleet } from "./fleets.ts";
import { Load, type Measured, type Shape, type Target } from "./load.ts";
import { grpcClient, nativeClient } from "./grpc_port.ts";

const BUSY = { connections: 50, timeoutMs: 5000 };
const OWN_PORT = { ...BUSY, connections: 10 };
const LIGHT = { connections: 10, timeoutMs: 5000, perSecond: 100 };
const POOL = { connections: 500, timeoutMs: 500, perSecond: 1000 };
const LARGE_POOL = { connections: 2000, timeoutMs: 1000 };
const STALL_MS = 1500;
/** The share of the time for which a starved machine runs. */
const CPU_SHARE = 0.25;

type Scenario = (fleet: Fleet, seconds: number) => Promise<Record<string, number>>;

/** Runs a load for twice the time, and measures the second half. */
async function steady({ target }: Fleet, shape: Shape, seconds: number): Promise<Measured> {
  using load = new Load(target, shape);
  await load.measure(seconds);
  return await load.measure(seconds);
}

/** Measures the capacity, and then the timely replies when three times as much is offered. */
async function overload(
  fleet: Fleet,
  seconds: number,
  busy = BUSY,
): Promise<{ capacity: number; timely: number }> {
  const { perSecond: capacity } = await steady(fleet, { ...busy, pipeline: 16 }, seconds);
  const { perSecond: timely } = await steady(fleet, { ...busy, perSecond: 3 * capacity }, seconds);
  return { capacity, timely };
}

async function recoverySeconds({ target }: Fleet): Promise<number> {
  using load = new Load(target, { ...LIGHT, timeoutMs: 1000 });
  return await secondsUntilServed(load, LIGHT.perSecond);
}

/** The seconds before the first one in which a load gets most of its replies; Infinity after a minute. */
async function secondsUntilServed(load: Load, perSecond: number): Promise<number> {
  for (let seconds = 0; seconds < 60; seconds++) {
    if ((await load.measure(1)).perSecond >= 0.8 * perSecond) return seconds;
  }
  return Infinity;
}

/** Lets all machines run only for this share of the time, until disposal. */
function throttle({ machines }: Fleet, share: number): AsyncDisposableStack {
  const throttles = new AsyncDisposableStack();
  for (const machine of machines) throttles.use(machine.slowProcessor(share));
  return throttles;
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  async "late-follower"({ target, follower }, seconds) {
    using load = new Load(target, LIGHT);
    await load.measure(seconds / 2);
    await using _ = await follower.slowNetwork(500);
    const { pauseMs } = await load.measure(2 * seconds);
    return { "longest pause with one follower 0.5 s late, s": pauseMs / 1000 };
  },

  async overload(fleet, seconds) {
    const { capacity, timely } = await overload(fleet, seconds);
    return {
      "capacity, writes/s": capacity,
      "timely replies at three times that, as a share of it": timely / capacity,
      "time until a light load is served again, s": await recoverySeconds(fleet),
    };
  },

  async pool(fleet, seconds) {
    const { perSecond: capacity } = await steady(fleet, { ...BUSY, pipeline: 1 }, seconds);
    const { perSecond: timely } = await steady(fleet, { ...LARGE_POOL, perSecond: 3 * capacity }, seconds);
    return { "timely replies to a reconnecting pool of 2,000, as a share": timely / capacity };
  },

  async "other-ports"(fleet, seconds) {
    const figures: Record<string, number> = {};
    if (fleet.startProxy === undefined) return figures;
    const measure = async (name: string, target: Target, busy: typeof BUSY) => {
      const { capacity, timely } = await overload({ ...fleet, target }, seconds, busy);
      figures[`${name}: capacity, writes/s`] = capacity;
      figures[`${name}: timely replies at three times that, as a share`] = timely / capacity;
    };
    await measure("kv redis", await fleet.startProxy(), BUSY);
    for (const [name, connect] of [["kv's client", nativeClient], ["unary gRPC", grpcClient]] as const) {
      const target = { ...fleet.target, connect };
      await steady({ ...fleet, target }, { ...OWN_PORT, pipeline: 16 }, seconds / 2);
      // These clients cost about as much as the server, and could not overload one that has a whole core.
      await using _ = throttle(fleet, CPU_SHARE);
      await measure(name, target, OWN_PORT);
    }
    return figures;
  },

  async "slow-disk"(fleet, seconds) {
    // A rate that still rises would flatter the share.
    await steady(fleet, { ...BUSY, pipeline: 1 }, seconds / 2);
    const before = await steady(fleet, { ...BUSY, pipeline: 1 }, seconds);
    using _ = fleet.follower.slowDisk(60);
    const after = await steady(fleet, { ...BUSY, pipeline: 1 }, seconds);
    return { "writes with one follower's fsync at 60 ms, as a share": after.perSecond / before.perSecond };
  },

  async stall({ target, machines }, seconds) {
    using load = new Load(target, POOL);
    const coldSeconds = await secondsUntilServed(load, POOL.perSecond);
    await load.measure(seconds);
    const measured = load.measure(STALL_MS / 1000 + seconds);
    using stalls = new DisposableStack();
    for (const machine of machines) stalls.use(machine.slowDisk(STALL_MS));
    await sleep(STALL_MS);
    stalls.dispose();
    return {
      "time until a new cluster serves the pool, s": coldSeconds,
      "pause after all disks stall for 1.5 s, s": (await measured).pauseMs / 1000,
    };
  },

  async starved(fleet, seconds) {
    const before = await fleet.epochs();
    await using throttles = throttle(fleet, CPU_SHARE);
    await overload(fleet, seconds);
    await throttles.disposeAsync();
    const changes = (await fleet.epochs()).map((epoch, slot) => epoch - before[slot]!);
    if (changes.some((change) => change > 0)) console.error(fleet.decisions?.().join("\n") ?? "");
    return { "changes of primary under overload, at a quarter of the CPU time": Math.max(...changes) };
  },
};
