/** How often a node probes its CPU. */

import { assert, assertEquals } from "@std/assert";
import { CpuWatch } from "../../../core/node/cpu_watch.ts";
import { OwnTime } from "../../../core/platform/own_time.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Scheduler, SimProcess } from "../../sim/world/scheduler.ts";

/** A node that the master inspects four times a second. */
function inspected() {
  const random = new SeededRandom(1);
  const scheduler = new Scheduler(random);
  const clock = new SimClock(new SimProcess(scheduler, "node"), random);
  const node = { cores: 1, probeCpu: false, probes: 0, reported: [] as number[] };
  const availableCores = async (forMs: number) => {
    node.probes++;
    await clock.sleep(forMs);
    return node.cores;
  };
  const watch = new CpuWatch({ clock, random, processor: { availableCores }, time: new OwnTime(clock) });
  clock.every(250, () => node.reported = watch.report({ node: undefined, probeCpu: node.probeCpu }).cores);
  const pass = (ms: number, isDone = () => false) => scheduler.runUntil(isDone, scheduler.nowMs + ms);
  return { node, pass };
}

Deno.test("CPU probes: none runs unasked, and lasting ones become rare", async () => {
  const { node, pass } = inspected();
  await pass(10_000);
  assertEquals(node.probes, 0);
  node.probeCpu = true;
  await pass(100_000);
  assert(node.probes <= 15, `${node.probes} probes`);
  assertEquals(node.reported, [1, 1]);
});

Deno.test("CPU probes: results that never agree do not keep a crowded host probing", async () => {
  const { node, pass } = inspected();
  node.probeCpu = true;
  await pass(100_000, () => {
    node.cores = node.probes % 2 === 0 ? 0.05 : 0.2;
    return false;
  });
  assert(node.probes <= 20, `${node.probes} probes`);
});

Deno.test("CPU probes: a change is confirmed at once, and old results do not delay a new comparison", async () => {
  const { node, pass } = inspected();
  node.probeCpu = true;
  await pass(60_000);
  node.cores = 0.1;
  await pass(60_000, () => node.reported.includes(0.1));
  await pass(1500);
  assertEquals(node.reported, [0.1, 0.1]);

  await pass(60_000);
  node.probeCpu = false;
  await pass(6000);
  node.cores = 1;
  node.probeCpu = true;
  await pass(2000);
  assertEquals(node.reported, [1, 1]);
});
