/** The sampled running times of Redis commands. */

import { assert, assertAlmostEquals, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import {
  decodeRunningTimes,
  encodeRunningTimes,
  runningTimesSince,
} from "../../../core/frontend/diagnosis/running_times.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { RunningTimes } from "../../../core/node/redis/running_times.ts";
import type { Machine } from "../../sim/machine.ts";
import { scene, send } from "../frontend/scene.ts";
import { world } from "../router/world.ts";

function meter() {
  const clock = {
    nowMs: 0,
    readings: 0,
    monotonicMs() {
      this.readings++;
      return this.nowMs;
    },
  };
  const times = new RunningTimes(clock);
  /** Runs one unit, whose commands take these times. */
  const run = (...commands: [name: string, ms: number][]) => {
    const unit = newUnit(commands.map(([name]) => [name, "k"]));
    const stopwatch = times.sample(unit);
    for (const [i, [, ms]] of commands.entries()) {
      stopwatch?.called(unit.calls[i]!);
      clock.nowMs += ms;
    }
    stopwatch?.finish();
    stopwatch?.stop();
    clock.nowMs += 1000;
  };
  const of = (name: string) => times.all().find(({ command }) => command === name)!;
  return { clock, times, run, of };
}

Deno.test("running times: fast commands are estimated from few samples, also within a MULTI", () => {
  const { clock, run, of } = meter();
  for (let i = 0; i < 100_000; i++) run(["GET", 0.001], [i % 2 === 0 ? "incr" : "decr", 0.004]);
  assertAlmostEquals(of("get").runs, 100_000, 127);
  assertAlmostEquals(of("get").microseconds, 100_000, 200);
  for (const name of ["incr", "decr"]) assertAlmostEquals(of(name).microseconds, 200_000, 2000);
  assert(clock.readings < 3000, `${clock.readings} readings of the clock`);
});

Deno.test("running times: a slow command is timed at each run, however many fast ones surround it", () => {
  const { run, of } = meter();
  for (let i = 1; i <= 10; i++) {
    for (let j = 0; j < 1000; j++) run(["get", 0.001]);
    run(["zunionstore", i]);
  }
  assertEquals(of("zunionstore"), { command: "zunionstore", runs: 10, microseconds: 55_000 });
});

Deno.test("running times: a series of one command is timed as a whole", () => {
  const { clock, run, of } = meter();
  run(["hget", 1], ["hget", 2], ["hget", 3], ["del", 4]);
  assertEquals([of("hget").runs, of("hget").microseconds, of("del").microseconds], [3, 6000, 4000]);
  assertEquals(clock.readings, 3);
});

Deno.test("running times: a pause does not count, and a script's calls count as the script", () => {
  const { clock, times } = meter();
  const unit = { ...newUnit([["eval", "", "0"]]), isLong: true };
  const stopwatch = times.sample(unit)!;
  stopwatch.called(unit.calls[0]!);
  clock.nowMs += 2;
  stopwatch.stop();
  clock.nowMs += 100;
  stopwatch.resume();
  stopwatch.called(["get", "k"]);
  clock.nowMs += 3;
  stopwatch.finish();
  stopwatch.stop();
  assertEquals(times.all(), [{ command: "eval", runs: 1, microseconds: 5000 }]);
});

Deno.test("running times: a long MULTI has each command counted, and its pauses left out", async () => {
  const { call, stage } = await world({ msn: 1, largeRows: 4000 });
  const metric = (name: string) => {
    const { values } = (stage.ownerOf("k") as Machine<DataNode>).program!.metrics().find((each) =>
      each.name === name
    )!;
    return Object.fromEntries(values.map(([{ command }, value]) => [command, value]));
  };
  await call(Array.from({ length: 3000 }, (_, i) => `hincrby k${i} f 1; expire k${i} 100`).join("; "));
  assertEquals(metric("kv_command_runs_total"), { hincrby: 3000, expire: 3000 });
  // The simulated clock moves only between two slices.
  assertEquals(metric("kv_command_running_seconds_total"), { hincrby: 0, expire: 0 });
  await call(`mset ${Array.from({ length: 20_000 }, (_, i) => `m${i} 1`).join(" ")}`);
  assert(
    metric("kv_command_running_seconds_total").mset as number > 0,
    "a large command counts with its waits",
  );
});

Deno.test("running times: a script that is attempted several times counts once", async () => {
  await resetScripting();
  const { call, stage } = await world({ msn: 1 });
  await call("eval for\ti=1,3e6\tdo\tend 0");
  const metrics = (stage.ownerOf("k") as Machine<DataNode>).program!.metrics();
  assertEquals(metrics.find(({ name }) => name === "kv_command_runs_total")!.values, [[
    { command: "eval" },
    1,
  ]]);
});

Deno.test("running times: INFO has them only on request, and CONFIG RESETSTAT resets them", async () => {
  const { connect, stage } = await scene("proxy");
  const client = connect();
  const ask = async (...lines: string[]) => {
    for (const line of lines) send(client, line);
    await stage.pass(1000);
    return await client.ask();
  };
  const info = await ask("multi", "incr a", "incr b", "strlen a", "exec", "info runstats");
  assertMatch(info, /# Runstats .*runstat_incr:runs=2,usec=0,usec_per_run=0.00 runstat_strlen:runs=1,/);
  assertNotMatch(await ask("info"), /Runstats/);
  await ask("config resetstat");
  assertMatch(await ask("llen q", "info runstats"), /# Runstats runstat_llen:runs=1,\S+$/);
});

Deno.test("running times: a late owner is waited for at first and by a reset, and otherwise counts with its last reply", async () => {
  const { connect, stage } = await scene("proxy");
  const client = connect();
  const ask = async (line: string, lateMs = 0) => {
    const { nodes, scheduler } = stage.cluster;
    if (lateMs > 0) nodes.forEach((node) => node.pause("paused"));
    send(client, line);
    scheduler.after(lateMs, () => {});
    await stage.pass(lateMs);
    const early = await client.ask();
    if (lateMs > 0) nodes.forEach((node) => node.resume());
    await stage.pass(3000);
    return { early, late: await client.ask() };
  };
  await ask("incr a");
  assertMatch((await ask("info runstats", 600)).late, /runstat_incr:runs=1,/);
  await ask("incr a");
  assertMatch((await ask("info runstats", 600)).early, /runstat_incr:runs=1,/);
  await ask("incr a");
  await ask("config resetstat", 600);
  await ask("llen q");
  assertMatch((await ask("info runstats")).late, /# Runstats runstat_llen:runs=1,\S+$/);
});

Deno.test("running times: in an outage, only the first INFO waits long for them", async () => {
  const { connect, stage } = await scene("proxy");
  const client = connect();
  const { nodes, scheduler } = stage.cluster;
  nodes.forEach((node) => node.pause("paused"));
  for (const waitMs of [3500, 600]) {
    send(client, "info runstats");
    scheduler.after(waitMs, () => {});
    await stage.pass(waitMs);
    assertMatch(await client.ask(), /# Runstats/);
  }
});

Deno.test("running times: after an owner's restart they count from 0, and they survive their encoding", () => {
  const time = (command: string, runs: number) => ({ command, runs, microseconds: 10 * runs });
  const before = [time("get", 5), time("json.set", 9), time("del", 1)];
  assertEquals(decodeRunningTimes(`${encodeRunningTimes(before)},bad 1`), before);
  const now = [time("get", 7), time("json.set", 3), time("del", 1)];
  assertEquals(runningTimesSince(before, now), [time("json.set", 3), time("get", 2)]);
});
