/** Three nodes, of which one stands aside for being slow while a fault strikes another one. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Config } from "../../../core/platform/config.ts";
import { JoinerWait } from "../../../core/replication/joiner_wait.ts";
import { membersOf } from "../../../core/ring/ring.ts";
import { observe } from "../txn/spies.ts";
import { type Node, ThreeReplicas } from "./three_replicas.ts";

const HANG_MS = 600_000;
const FULL_BYTES = 60 << 20;

type Slowness = (three: ThreeReplicas, node: Node) => void;

const lateBy = (ms: number): Slowness => ({ stage: { cluster } }, node) => {
  for (const other of cluster.nodes) if (other !== node) cluster.network.slow(other.name, node.name, ms);
};
const SLOWNESSES: Record<string, Slowness> = {
  "a late link": lateBy(200),
  "leases that arrive expired": lateBy(700),
  "a slow disk": (_, node) => node.disk!.delaySyncs(40),
};

/** Starts a cluster under steady writes of new keys, and waits until its third node stands aside. */
async function besideStraggler(slowness: Slowness, config: Partial<Config> = {}, valueBytes = 1) {
  const three = await ThreeReplicas.start({ minInSync: 2, syncNowBytesMax: 0, ...config } as Partial<Config>);
  const { stage, nodes: [owner, other, slow] } = three;
  const { program, clock } = stage.cluster.clients[0]!;
  const load = { acknowledged: 0, valueBytes };
  let count = 0;
  clock!.every(100, () => {
    program!.client.put(`key ${count++}`, new Uint8Array(load.valueBytes)).then(
      () => load.acknowledged++,
      () => {},
    );
  });
  const inSync = () => stage.inSync(0).toSorted();
  const names = (...nodes: Node[]) => nodes.map(({ name }) => name).toSorted();
  slowness(three, slow);
  await stage.until("it stands aside", () => inSync().length === 2, 30_000);
  assertEquals(inSync(), names(owner, other));
  await stage.pass(2000);
  return {
    three,
    stage,
    owner,
    other,
    slow,
    load,
    /** Waits until the straggler has replaced the other follower. The slot must have two replicas all the while. */
    async isReplaced(withinMs: number): Promise<void> {
      await stage.until("the straggler has replaced the other follower", () => {
        assert(inSync().length >= 2, "the failing follower left first");
        return inSync().join() === names(owner, slow).join();
      }, withinMs);
      const { isrSeq } = three.ring.slots[0]!;
      const before = load.acknowledged;
      await stage.pass(8000);
      assert(load.acknowledged >= before + 50, "writes do not go on");
      assertEquals([three.ring.slots[0]!.isrSeq, stage.cluster.violations], [isrSeq, []]);
    },
  };
}

for (const [name, slowness] of Object.entries(SLOWNESSES)) {
  Deno.test(`second faults: a straggler with ${name} replaces a follower whose disk hangs`, async () => {
    const { other, isReplaced } = await besideStraggler(slowness);
    other.disk!.delaySyncs(HANG_MS);
    await isReplaced(2900);
  });

  Deno.test(`second faults: a straggler with ${name} replaces a follower whose disk fills`, async () => {
    const { other, isReplaced } = await besideStraggler(slowness);
    other.disk!.full(FULL_BYTES);
    await isReplaced(5000);
  });
}

for (const [name, slowness] of Object.entries(SLOWNESSES)) {
  Deno.test(`second faults: a dead follower leaves after a straggler with ${name} has joined, also if minInSync is 1`, async () => {
    const { stage, other, isReplaced } = await besideStraggler(slowness, { minInSync: 1 });
    const sizes = new Set<number>();
    stage.cluster.clients[0]!.clock!.every(1, () => sizes.add(stage.inSync(0).length));
    other.kill("process");
    await isReplaced(3000);
    assertEquals([...sizes].toSorted(), [2, 3]);
  });
}

/** Fills the owner's disk under steady deletes, beside a straggler whose fsyncs take `syncMs`. */
async function fullBesideDeletes(syncMs: number) {
  const beside = await besideStraggler(SLOWNESSES["a slow disk"]!);
  const { stage, owner, slow } = beside;
  const { program, clock } = stage.cluster.clients[0]!;
  const keys = Array.from({ length: 1200 }, (_, i) => `old ${i}`);
  for (const key of keys) await stage.put(key, "1");
  // A full disk still takes these, so the straggler's disk never rests.
  clock!.every(50, () => void program!.client.delete(keys.pop()!).catch(() => {}));
  slow.disk!.delaySyncs(syncMs);
  await stage.pass(3000);
  // The next owner begins with the shortest wait for the straggler.
  owner.disk!.full(FULL_BYTES);
  return { ...beside, keys };
}

for (const syncMs of [350, 400, 550, 700, 850, 1100, 1400, 2000]) {
  Deno.test(`second faults: a straggler with fsyncs of ${syncMs} ms joins while deletes go on`, async () => {
    const { stage, slow, load, keys } = await fullBesideDeletes(syncMs);
    await stage.until("it has joined", () => stage.inSync(0).includes(slow.name), 10_000 + 15 * syncMs);
    const before = load.acknowledged;
    await stage.until("new keys are taken", () => load.acknowledged >= before + 50, 15_000);
    assert(keys.length > 0, "the deletes have ended");
  });
}

Deno.test("second faults: the long wait for a straggler ends when the full disk has room again", async () => {
  const { stage, owner, slow, load } = await fullBesideDeletes(2000);
  let waitMs = 0;
  using _ = observe(JoinerWait.prototype, "begin", (_, [, forMs]) => waitMs = forMs);
  await stage.until("commits wait long for the straggler", () => waitMs > 4000, 40_000);
  slow.disk!.delaySyncs(HANG_MS);
  owner.disk!.full(undefined);
  const before = load.acknowledged;
  await stage.until("new keys are taken", () => load.acknowledged > before, 2500);
});

Deno.test("second faults: of two stragglers, the much faster one is in sync", async () => {
  const { three, other, isReplaced } = await besideStraggler(lateBy(200));
  other.disk!.delaySyncs(450);
  await isReplaced(15_000);
  assertEquals(membersOf(three.ring).filter(({ unfit }) => unfit !== undefined).length, 2);
});

Deno.test("second faults: a straggler stays out while the other straggler is about as fast", async () => {
  const { three, stage, other } = await besideStraggler(lateBy(200));
  const { isrSeq } = three.ring.slots[0]!;
  other.disk!.delaySyncs(120);
  await stage.pass(30_000);
  assertEquals(membersOf(three.ring).filter(({ unfit }) => unfit !== undefined).length, 2);
  assertEquals(three.ring.slots[0]!.isrSeq, isrSeq);
});

Deno.test("second faults: a follower behind a much slower link is a straggler too, and is replaced", async () => {
  const { three, owner, other, isReplaced } = await besideStraggler(SLOWNESSES["a slow disk"]!);
  three.stage.cluster.network.slow(owner.name, other.name, 600);
  await isReplaced(20_000);
  assertMatch(await three.problems(), /for a slow network/);
});

Deno.test("second faults: the straggler leaves again when the other follower has recovered", async () => {
  const { stage, other, slow, isReplaced } = await besideStraggler(lateBy(200));
  other.disk!.full(FULL_BYTES);
  await isReplaced(5000);
  other.disk!.full(undefined);
  await stage.until("it has left", () => !stage.inSync(0).includes(slow.name), 30_000);
  assert(stage.inSync(0).includes(other.name));
});

Deno.test("second faults: the status and a metric foretell the pause that a straggler's backlog causes", async () => {
  const { three, stage, owner, other, slow, load } = await besideStraggler(SLOWNESSES["a slow disk"]!);
  const metric = (name: string) => {
    const { values } = owner.program!.metrics().find((each) => each.name === name)!;
    return values.find(([labels]) => Object.values(labels).includes(slow.program!.address))![1] as number;
  };
  assert(metric("kv_follower_catch_up_seconds") < 1);
  // The clients write 200 KB a second, of which it gets 100.
  stage.cluster.network.throttle(owner.name, slow.name, 100_000);
  load.valueBytes = 20_000;
  await stage.pass(20_000);
  const bytes = metric("kv_follower_lag_bytes");
  const foretoldMs = 1000 * metric("kv_follower_catch_up_seconds");
  assert(bytes > 1.8e6 && bytes < 2.3e6, `${bytes} bytes`);
  assertMatch(
    await three.problems(),
    /It is [12]\.\d MB behind\. If another replica fails, .* about [12]\d s/,
  );
  load.valueBytes = 1;
  const startMs = stage.cluster.scheduler.nowMs;
  other.kill("process");
  await stage.pass(5000);
  assertMatch(await three.problems(), /Writes wait until it has caught up\. It is 1\.\d MB behind/);
  await stage.until("it has joined", () => stage.inSync(0).includes(slow.name), 60_000);
  const pausedMs = stage.cluster.scheduler.nowMs - startMs;
  assert(Math.abs(pausedMs - foretoldMs) < 0.2 * pausedMs, `${foretoldMs} ms were foretold, not ${pausedMs}`);
});
