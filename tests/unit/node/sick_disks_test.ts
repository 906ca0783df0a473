/** Three nodes under writes, some of whose disks are full or slow. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { healthOf } from "../../../core/health/health.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { keepBusy } from "../../sim/faults/busy.ts";
import type { Machine } from "../../sim/machine.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const KEYS = ["a", "b", "c", "d"];
const SLOW_MS = 400;
/** Below the default reserve, so that puts are refused and deletes are not. */
const FULL_BYTES = 90 << 20;

async function threeNodes(config: Partial<Config> = {}) {
  const shape = { masters: 1, dataNodes: 3, standbys: 0, config: { msn: 1, minInSync: 2, ...config } };
  const stage = new Stage({ name: "sick disks", about: "", ...shape, script: () => Promise.resolve() });
  const { cluster } = stage;
  stage.start(...cluster.names);
  await stage.pass(6000);
  const ring = () => cluster.rings.ring!;
  assert(ring().slots.every(({ isr }) => isr.length === 3));
  const owner = stage.ownerOf("a") as Machine<DataNode>;
  const { program: client, clock } = cluster.clients[0]!;
  let isWriting = true;
  for (const key of KEYS) {
    void (async () => {
      for (; isWriting; await clock!.sleep(150)) {
        await client!.operate(`load ${key}`, { kind: "put", value: client!.value() }, 5000);
      }
    })();
  }
  return {
    stage,
    ring,
    owner,
    followers: cluster.nodes.filter((machine) => machine !== owner),
    stopWriting: () => isWriting = false,
    unfit: () =>
      membersOf(ring()).flatMap(({ ref, unfit }) => unfit ? [cluster.machineOf(ref.id)?.name] : []),
    isInSync: ({ name }: Machine<DataNode>) =>
      cluster.slots.some((slot) => stage.inSync(slot).includes(name)),
    /** Writes each key once, and returns the longest time that a write took. */
    async slowestWriteMs(): Promise<number> {
      let slowestMs = 0;
      for (const key of KEYS) {
        const startMs = cluster.scheduler.nowMs;
        assertEquals((await stage.put(key, client!.value())).kind, "written");
        slowestMs = Math.max(slowestMs, cluster.scheduler.nowMs - startMs);
      }
      assertEquals(cluster.violations, []);
      return slowestMs;
    },
    /** Asserts that the ring does not change for this long. */
    async rests(ms: number): Promise<void> {
      const { version } = ring();
      await stage.pass(ms);
      assertEquals(ring().version, version);
      assertEquals(cluster.violations, []);
    },
    async health() {
      let health: ReturnType<typeof healthOf> | undefined;
      void client!.client.status().then(({ ring, servers }) => health = healthOf(ring, servers));
      await stage.until("the status is there", () => health !== undefined);
      return health!;
    },
  };
}

for (const msn of [1, 13]) {
  Deno.test(`sick disks: with ${msn} slots, a full owner hands over, is named, and returns with room`, async () => {
    const { stage, owner, unfit, isInSync, slowestWriteMs, rests, health } = await threeNodes({ msn });
    owner.disk!.full(FULL_BYTES);
    await stage.until("it has stepped aside", () => !isInSync(owner), 3000);
    assert(await slowestWriteMs() < 200);
    const { state, problems } = await health();
    assertEquals([state, problems.length], ["degraded", 1]);
    assertMatch(problems[0]!.what, new RegExp(`${owner.program!.address} has stepped aside for a full disk`));
    await rests(12_000);
    await stage.pass(20_000);
    assertEquals((await health()).problems.length, 1, "its refusals are no second problem");
    owner.disk!.full(undefined);
    await stage.until("it is back", () => unfit().length === 0 && isInSync(owner), 30_000);
    await stage.pass(2000);
    assertEquals(stage.ownerOf("a") === owner, msn > 1);
    assertEquals((await health()).state, "healthy");
  });

  Deno.test(`sick disks: with ${msn} slots, a slow owner hands over and leaves the in-sync sets`, async () => {
    const { stage, owner, isInSync, slowestWriteMs, rests, health } = await threeNodes({ msn });
    owner.disk!.delaySyncs(SLOW_MS);
    await stage.until("it has stepped aside", () => !isInSync(owner), 9000);
    assert(await slowestWriteMs() < 200);
    await rests(12_000);
    const { problems } = await health();
    assertEquals(problems.length, 1);
    assertMatch(problems[0]!.what, /slow disk: an fsync now takes 40\d ms. Writes go on without it/);
  });
}

Deno.test("sick disks: a slow follower leaves, and rejoins while the other follower is dead", async () => {
  const { stage, followers: [slow, other], isInSync, slowestWriteMs } = await threeNodes();
  slow!.disk!.delaySyncs(SLOW_MS);
  await stage.until("it has left", () => !isInSync(slow!), 9000);
  assert(await slowestWriteMs() < 200);
  other!.kill("power");
  await stage.until("it has rejoined", () => isInSync(slow!) && !isInSync(other!), 3000);
  assert(await slowestWriteMs() >= SLOW_MS);
  other!.start();
  await stage.until("it has left again", () => !isInSync(slow!) && isInSync(other!));
});

Deno.test("sick disks: a slow follower stays if minInSync needs it, or if it is the only one", async () => {
  for (const config of [{ minInSync: 3 }, { minInSync: 1 }]) {
    const { stage, followers: [slow, other], isInSync, rests } = await threeNodes(config);
    slow!.disk!.delaySyncs(SLOW_MS);
    await stage.pass(8000);
    if (config.minInSync === 1) other!.kill("process");
    await stage.pass(3000);
    await rests(5000);
    assert(isInSync(slow!));
  }
});

Deno.test("sick disks: a slow disk recovers without any write, and then needs no probes", async () => {
  const { stage, followers: [slow], unfit, stopWriting } = await threeNodes();
  slow!.disk!.delaySyncs(SLOW_MS);
  await stage.until("it is unfit", () => unfit().length === 1);
  stopWriting();
  await stage.pass(15_000);
  assertEquals(unfit(), [slow!.name]);
  slow!.disk!.delaySyncs(0);
  await stage.until("it is fit", () => unfit().length === 0);
  await stage.pass(3000);
  const { syncs } = slow!.disk!;
  await stage.pass(5000);
  assertEquals(slow!.disk!.syncs, syncs);
});

Deno.test("sick disks: nothing moves while two or three disks are slow, or one stalls briefly", async () => {
  const { owner, followers, rests } = await threeNodes();
  owner.disk!.delaySyncs(SLOW_MS);
  await rests(2000);
  owner.disk!.delaySyncs(0);
  await rests(3000);
  for (const { disk } of [owner, ...followers]) {
    disk!.delaySyncs(SLOW_MS);
    await rests(disk === owner.disk ? 500 : 10_000);
  }
});

for (const which of ["all", "the followers'", "the owner's and a follower's"]) {
  Deno.test(`sick disks: nothing moves while ${which} disks are full, and deletes go on`, async () => {
    const { stage, owner, followers, slowestWriteMs, rests, health } = await threeNodes();
    await slowestWriteMs();
    const full = which === "all"
      ? [owner, ...followers]
      : which.includes("owner")
      ? [owner, followers[0]!]
      : followers;
    for (const { disk } of full) disk!.full(FULL_BYTES);
    await rests(10_000);
    assertEquals((await stage.delete("a")).kind, "written");
    assertEquals((await health()).state, "unavailable");
    for (const { disk } of full) disk!.full(undefined);
    await rests(1000);
    await slowestWriteMs();
  });
}

Deno.test("sick disks: nothing moves while the data fills all disks, of which the followers' are a little smaller", async () => {
  const { stage, owner, followers, ring } = await threeNodes({
    reserveBytes: 400_000,
    checkpointBytes: 100_000,
  });
  for (const { disk } of followers) disk!.full(440_000);
  owner.disk!.full(450_000);
  const { version } = ring();
  let count = 0;
  while ((await stage.put(`key ${count}`, "v".repeat(3000))).kind === "written") assert(++count < 1000);
  assert(count > 0);
  assertEquals((await stage.delete("key 0")).kind, "written");
  assertEquals(ring().version, version);
});

Deno.test("sick disks: nothing moves when followers reach their reserve with a write in flight", async () => {
  const { stage, followers, stopWriting, rests } = await threeNodes({ valueBytesMax: 1 << 20 });
  stopWriting();
  await stage.pass(500);
  for (const { disk } of followers) disk!.full(FULL_BYTES);
  const { client } = stage.cluster.clients[0]!.program!;
  // A write of this size makes a disk check its space.
  const written = client.put("large", new Uint8Array(1 << 20));
  await rests(3000);
  await written;
  assertEquals((await stage.delete("load a")).kind, "written");
});

Deno.test("sick disks: a node that waits for the CPU does not pass for one with a slow disk", async () => {
  const { stage, owner, ring } = await threeNodes({ syncNowBytesMax: 0 } as Partial<Config>);
  owner.disk!.delaySyncs(40);
  keepBusy(stage.cluster, [owner], new SeededRandom(1), 300);
  const causes = new Set<string>();
  for (let seconds = 0; seconds < 20; seconds++) {
    await stage.pass(1000);
    for (const { unfit } of membersOf(ring())) if (unfit !== undefined) causes.add(unfit);
  }
  assertEquals([...causes], ["slow-cpu"]);
});
