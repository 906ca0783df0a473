/** Three data nodes with default settings that wait for the CPU most of the time, and what happens when one dies. */

import { assert, assertEquals } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { keepBusy } from "../../sim/faults/busy.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const WRITERS = 8;

async function underWrites(config: Partial<Config> = {}) {
  const shape = { masters: 2, dataNodes: 3, standbys: 0, config };
  const stage = new Stage({ name: "starvation", about: "", ...shape, script: () => Promise.resolve() });
  const { cluster } = stage;
  stage.start(...cluster.names);
  await stage.pass(8000);
  const slots = () => cluster.rings.ring!.slots;
  const before = slots();
  const written = Array.from({ length: WRITERS }, () => 0);
  const { program, clock } = cluster.clients[0]!;
  written.forEach(async (_, i) => {
    for (;; await clock!.sleep(200)) {
      const { kind } = await program!.operate(`key${i}`, { kind: "put", value: program!.value() }, 5000);
      if (kind === "written") written[i]!++;
    }
  });
  let leastInSync = 3;
  return {
    cluster,
    /** Lets the time pass. Returns the smallest in-sync set so far, and the most changes of one slot's owner. */
    async observe(ms: number) {
      const untilMs = cluster.scheduler.nowMs + ms;
      await cluster.scheduler.runUntil(() => {
        for (const { isr } of slots()) leastInSync = Math.min(leastInSync, isr.length);
        return false;
      }, untilMs);
      assertEquals(cluster.violations, []);
      return { leastInSync, moves: Math.max(...slots().map(({ epoch }, i) => epoch - before[i]!.epoch)) };
    },
    /** Two writes, because the reply to one may be on its way already. */
    allWrite(withinMs: number) {
      const wanted = written.map((count) => count + 2);
      return stage.until("all keys are written", () => written.every((n, i) => n >= wanted[i]!), withinMs);
    },
  };
}

for (const who of ["nodes", "machines"] as const) {
  for (const heldMsMax of [1500, 2500]) {
    Deno.test(`starvation: all ${who} wait up to ${heldMsMax} ms at a time, and the ring comes to rest`, async () => {
      const { cluster, observe, allWrite } = await underWrites();
      const end = keepBusy(cluster, cluster[who], new SeededRandom(1), heldMsMax)!;
      // The first long wait looks like a death, so a slot may fail over once, and return.
      const { leastInSync, moves } = await observe(90_000);
      assert(leastInSync >= 2 && moves <= 2, `${leastInSync} in sync, ${moves} changes of an owner`);
      end();
      await allWrite(5000);
    });
  }
}

Deno.test("starvation: nodes do not spend their little CPU time on pinging each other", async () => {
  const { cluster, observe } = await underWrites();
  keepBusy(cluster, cluster.nodes, new SeededRandom(1), 400);
  await observe(5000);
  const nodes = cluster.nodes.map(({ name }) => name);
  let calls = 0;
  cluster.network.onMessage = ({ from, path, reply }) => {
    if (!reply && nodes.includes(from) && /\/(Ping|Probe|Suspect)$/.test(path)) calls++;
  };
  const seconds = 30;
  assertEquals(await observe(seconds * 1000), { leastInSync: 3, moves: 0 });
  assert(calls > 0 && calls <= nodes.length * seconds / 2, `${calls} calls`);
});

Deno.test("starvation: busy nodes find a broken link, and do not forget it", async () => {
  const { cluster, observe } = await underWrites();
  keepBusy(cluster, cluster.nodes, new SeededRandom(1), 400);
  await observe(5000);
  const ends = cluster.nodes.slice(0, 2).map(({ name }) => name);
  const reporters: string[] = [];
  cluster.listeners.said = (machine, _, text) => {
    if (text.startsWith("a link is broken")) reporters.push(machine);
  };
  cluster.network.cut(ends[0]!, ends[1]!);
  cluster.network.cut(ends[1]!, ends[0]!);
  await observe(60_000);
  assertEquals(reporters.toSorted(), ends);
});

Deno.test("starvation: one slow node does not lose and regain its slots in circles", async () => {
  const { cluster, observe } = await underWrites({ stragglers: "stay" });
  keepBusy(cluster, cluster.nodes.slice(0, 1), new SeededRandom(1), 2500);
  const { leastInSync, moves } = await observe(90_000);
  assert(leastInSync >= 2 && moves <= 2, `${leastInSync} in sync, ${moves} changes of an owner`);
});

Deno.test("starvation: one slow node steps aside for good", async () => {
  const { cluster, observe } = await underWrites();
  keepBusy(cluster, cluster.nodes.slice(0, 1), new SeededRandom(1), 2500);
  // Its first long wait looks like a death. It returns from that, and then steps aside for good.
  const { leastInSync, moves } = await observe(45_000);
  assert(leastInSync >= 2 && moves <= 3, `${leastInSync} in sync, ${moves} changes of an owner`);
  assert(cluster.nodes[0]!.program!.isStraggler);
  assertEquals(await observe(45_000), { leastInSync, moves });
});

for (const minInSync of [1, 2]) {
  Deno.test(`starvation: with minInSync ${minInSync}, writes go on when a busy machine loses power`, async () => {
    const { cluster, observe, allWrite } = await underWrites({ minInSync });
    keepBusy(cluster, cluster.nodes, new SeededRandom(1), 700);
    await observe(20_000);
    cluster.nodes[0]!.kill("power");
    assertEquals((await observe(15_000)).leastInSync, 2);
    await allWrite(30_000);
  });
}

for (const [how, calmMs] of [["process", 2000], ["power", 60_000]] as const) {
  Deno.test(`starvation: ${calmMs} ms later, the loss of a node's ${how} is a short pause again`, async () => {
    const { cluster, observe, allWrite } = await underWrites();
    const end = keepBusy(cluster, cluster.nodes, new SeededRandom(1), 700)!;
    await observe(20_000);
    end();
    await observe(calmMs);
    cluster.nodes[0]!.kill(how);
    await allWrite(2000);
  });
}

Deno.test("starvation: a survivor that stalls during a failover stays in sync", async () => {
  // With the default, the set would not shrink further in any case.
  const { cluster, observe, allWrite } = await underWrites({ minInSync: 1 });
  cluster.nodes[0]!.kill("process");
  cluster.nodes[1]!.process!.heldUntilMs = cluster.scheduler.nowMs + 2000;
  assertEquals((await observe(4000)).leastInSync, 2);
  await allWrite(2000);
});

Deno.test("two of three machines that lose power leave one that serves, within a client's timeout", async () => {
  const { cluster, allWrite } = await underWrites({ minInSync: 1 });
  for (const node of cluster.nodes.slice(1)) node.kill("power");
  await allWrite(5000);
});
