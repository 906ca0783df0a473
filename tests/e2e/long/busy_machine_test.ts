/** Three data nodes with default settings run BullMQ beside KV_HOGS busy loops (10 per core), for KV_HOG_SECONDS (60). */

import { assertEquals } from "@std/assert";
import { needs } from "../../runner/tools.ts";
import { inSync } from "../harness/health.ts";
import { KvProcess, pause } from "../harness/process.ts";
import { assertSucceeds, startStage } from "../redis/failovers.ts";
import { startLibraries } from "../redis/programs.ts";

const HOGS = Number(Deno.env.get("KV_HOGS") ?? 10 * navigator.hardwareConcurrency);
const SECONDS = Number(Deno.env.get("KV_HOG_SECONDS") ?? 60);

Deno.test(
  "on a busy machine no slot fails over, or shrinks to one in-sync replica",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const stage = await startStage(stack);
    const { cluster, observer } = stage;
    const before = await observer.client.ring();
    const program = stack.use(startLibraries("bullmq_busy.mjs", stage.port));
    const jobs = () => program.out.match(/^ran$/gm)?.length ?? 0;
    await program.lines(/^round /, 3);
    const jobsBefore = jobs();
    const hogs = Array.from(
      { length: HOGS },
      () =>
        stack.use(new KvProcess([`${SECONDS}`, "sh", "-c", "while :; do :; done"], { program: "timeout" })),
    );
    const shrunk = new Set<number>();
    for (; hogs.some((hog) => !hog.hasEnded); await pause(100)) {
      const { slots } = await observer.client.ring();
      for (const [slot, { isr }] of slots.entries()) if (isr.length < 2) shrunk.add(slot);
    }
    const made = jobs() - jobsBefore;
    await inSync(observer, cluster.nodes, 3);
    const { slots, version } = await observer.client.ring();
    console.log(`beside ${HOGS} busy loops: ${made} jobs, ${version - before.version} new rings`);
    const moved = slots.filter(({ epoch }, slot) => epoch !== before.slots[slot]!.epoch).length;
    assertEquals({ moved, shrunk: shrunk.size }, { moved: 0, shrunk: 0 }, cluster.masters[0]!.process.err);
    program.signal("SIGTERM");
    await assertSucceeds("busy", program);
  },
);
