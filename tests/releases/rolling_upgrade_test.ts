/** A cluster of the last release with separate processes is upgraded under load, by the manual's steps. */

import { assertEquals, assertMatch } from "@std/assert";
import { Connection } from "./connection.ts";
import { assertWholeQueue, QueueLoad } from "./queue.ts";
import { describe, writeAllTypes } from "./redis_data.ts";
import { checkOut, openReleasedClient } from "./sources.ts";
import { Cluster } from "../e2e/harness/cluster.ts";
import { Load, openClient } from "../e2e/harness/load.ts";
import { eventually, KvProcess, patient, TempDirectory } from "../e2e/harness/process.ts";
import { Ensemble } from "../e2e/harness/zookeepers.ts";
import { redisReplies } from "../e2e/redis/inline.ts";
import { needs } from "../runner/tools.ts";
import { LAST_RELEASE } from "./releases.ts";
import { AUTOMATIC_LEVEL } from "../../core/ring/features.ts";

const OPERATIONS = 300;
const JOBS = 50;
const JOB_PAUSE_MS = 50;

/** A released and a current `kv redis` each serve a queue, while a released and a current native client write. */
async function upgradeWithMixedFrontEnds(): Promise<void> {
  await using running = new AsyncDisposableStack();
  const directory = running.use(await TempDirectory.make()).path;
  const tree = await checkOut(LAST_RELEASE, directory);
  const program = `${tree}/scripts/kv`;
  const zk = running.use(await Ensemble.start(directory, 1)).addresses;
  const cluster = running.use(await Cluster.start({ zk, directory, data: 3, standbys: 1, program }));
  const args = patient(["redis", "--listen", "127.0.0.1:", "--addr", cluster.masterAddresses.join()]);
  const released = await running.use(new KvProcess(args, { program })).ready("redis");
  const current = await running.use(new KvProcess(args)).ready("redis");
  const redis = running.use(new Connection(released));
  await writeAllTypes(redis, 0);
  const before = await describe(redis);
  const client = running.use(openClient(cluster.masterAddresses));
  const { level } = await client.ring();
  const releasedClient = running.use(await openReleasedClient(tree, cluster.masterAddresses));
  const natives = [new Load(client), new Load(releasedClient, "released")].map((load) => running.use(load));
  const queues = [released, current].map((address) => running.use(new QueueLoad(address, JOB_PAUSE_MS)));
  const more = () =>
    Promise.all([
      ...natives.map((load) => load.more(OPERATIONS)),
      ...queues.map((queue) => queue.more(JOBS)),
    ]);

  await more();
  for (const master of cluster.masters) {
    await master.stop();
    master.program = undefined;
    await cluster.restart(master);
  }
  await cluster.restartInTurn(async (node) => {
    assertEquals((await client.ring()).level, level);
    node.program = undefined;
    await more();
  });
  await eventually("the ring has today's level", async () => (await client.ring()).level === AUTOMATIC_LEVEL);
  await more();

  for (const load of [...natives, ...queues]) {
    await load.stop();
    assertEquals(load.failures, []);
  }
  const adds = queues.reduce((sum, queue) => sum + queue.adds, 0);
  for (const { acknowledged } of queues) {
    assertEquals((await assertWholeQueue(current, acknowledged)).added, adds);
  }
  const after = await describe(running.use(new Connection(current)));
  assertEquals(after.functions, before.functions);
  for (const [key, value] of Object.entries(before.values)) {
    assertEquals([after.values[key], after.expiryTimes[key]], [value, before.expiryTimes[key]], key);
  }
  assertEquals(await redisReplies(current, "ACL SETUSER default -flushall"), "+OK");
  for (const address of [current, released]) {
    assertMatch(await redisReplies(address, "FLUSHALL"), /^-NOPERM/);
  }
}

Deno.test(
  `a rolling upgrade from ${LAST_RELEASE}, with mixed front ends`,
  needs("zookeeper", "history"),
  upgradeWithMixedFrontEnds,
);
