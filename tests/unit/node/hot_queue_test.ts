/** A cluster under a queue that never rests, with buffers and files so small that they wrap all the time. */

import { assert, assertEquals } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { diskBound, treeFaults, unreclaimed } from "../../sim/invariants/space.ts";
import { world } from "../router/world.ts";

/** Adds a job, and finishes the oldest one once 100 wait. It has no spaces but tabs, since `send` splits at spaces. */
const TURN = `
local id = redis.call('INCR', 'jobs:mail:id')
redis.call('HSET', 'jobs:mail:' .. id, 'data', ARGV[1])
if redis.call('RPUSH', KEYS[1], id .. ARGV[1]) <= 100 then return 0 end
local oldest = string.match(redis.call('LPOP', KEYS[1]), '%d+')
return redis.call('DEL', 'jobs:mail:' .. oldest) * oldest`.replaceAll(" ", "\t");

const SMALL = {
  recentBytesMax: 16 << 10,
  spoolMemoryBytesMax: 64 << 10,
  segmentBytes: 68 << 10,
  checkpointBytes: 128 << 10,
  compactBytesMin: 64 << 10,
  transferBytesPerSecond: 250_000,
  healAfterMs: 1000,
};

Deno.test("beside a hot queue a new replica gets in sync, and the disks stay within their bound", async () => {
  await resetScripting();
  const { connect, run, stage } = await world(SMALL);
  const { cluster } = stage;
  const finished: number[] = [];
  let isOver = false;
  let worstShare = 0;
  const work = async () => {
    for (const connection = connect(); !isOver; await cluster.clients[0]!.clock!.sleep(10)) {
      const reply = await connection.send(`eval ${TURN} 1 jobs:mail:wait ${"x".repeat(300)}`);
      assert(/^\d+$/.test(reply), reply);
      if (reply !== "0") finished.push(Number(reply));
      if (finished.length % 20 !== 1) continue;
      const shares = cluster.nodes.map((node) =>
        node.disk!.usedBytes(SMALL.segmentBytes) / diskBound(cluster, node)
      );
      worstShare = Math.max(worstShare, ...shares);
    }
  };
  const workers = Promise.all(Array.from({ length: 4 }, work));
  workers.catch(() => {});
  await stage.until("the queue is full", () => finished.length > 100);

  const replaced = cluster.standbys[0]!;
  const isInSync = (slot: number) => stage.inSync(slot).includes(replaced.name);
  cluster.lose(replaced);
  replaced.start();
  const before = finished.length;
  await stage.until("the new replica is in sync", () => cluster.slots.every(isInSync));
  assert(finished.length > before && cluster.counts.get("replica replaced")! > 0);
  await stage.until("the logs have wrapped several times", () => finished.length > before + 600);
  isOver = true;
  await run(workers);

  assertEquals(finished.toSorted((a, b) => a - b), finished.map((_, i) => i + 1));
  assert(worstShare <= 1, `a disk was at ${worstShare} times its bound`);
  await stage.pass(1000);
  assertEquals([...cluster.violations, ...treeFaults(cluster), ...unreclaimed(cluster)], []);
});
