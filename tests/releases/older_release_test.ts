/** Today's programs beside a running release from which there is no rolling upgrade. */

import { assertEquals, assertMatch, assertNotEquals, assertNotMatch } from "@std/assert";
import { filesIn } from "./fixtures.ts";
import { checkOut } from "./sources.ts";
import { loopbackPlaces, type Peer, Peers } from "../e2e/harness/peers.ts";
import { KvProcess, runKv, settles, TempDirectory } from "../e2e/harness/process.ts";
import { Cluster } from "../e2e/harness/cluster.ts";
import { Ensemble } from "../e2e/harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const RELEASE = "0.8";
const RELEASED_LEVEL = 8;
const ADVICE = /older than kv 0\.9.*Stop all servers, and start the new ones on the same data/;

Deno.test(`three machines of ${RELEASE} need a full stop`, needs("zookeeper", "history"), async (t) => {
  await using directory = await TempDirectory.make();
  const program = `${await checkOut(RELEASE, directory.path)}/scripts/kv`;
  await using peers = await Peers.prepare(loopbackPlaces(), { directory: directory.path, program });
  const [first, second] = peers.machines as [Peer, Peer, Peer];
  const via = ["env", `KV_REDIS_PASSWORD=${peers.password}`];
  const releasedKv = (...args: string[]) =>
    runKv([...args, "--addr", peers.addresses.join()], { program, via });
  const untilHealthy = () =>
    settles("the released cluster is healthy", async () => {
      assertMatch((await releasedKv("status", "--verbose")).out, /^verdict: healthy.*3 replicas in sync/s);
    }, 1000);
  for (const machine of peers.machines) machine.start();
  await Promise.all(peers.machines.map(({ process }) => process.ready("redis")));
  await untilHealthy();
  assertEquals(await peers.ask(second, "SET key before"), "+OK");

  await t.step("a current client is refused, and writes nothing", async () => {
    // It asks for a newer ring until its timeout.
    await settles("the client has seen the ring", async () => {
      const { code, err } = await peers.kv("put", "key", "of the current client", "--timeout-ms", "2s");
      assertNotEquals(code, 0);
      assertMatch(err, /too old for this client.*Stop all servers, and start the new ones on the same data/s);
    });
    assertEquals(await peers.ask(second, "GET key"), "$6 before");
  });

  await t.step("a current server says so and changes nothing, so the released one can return", async () => {
    await first.stop();
    const before = filesIn(first.directory);
    first.program = undefined;
    first.start();
    await first.process.errorLine(ADVICE);
    assertEquals(await peers.ask(second, "SET key beside"), "+OK");
    await first.stop();
    assertEquals(filesIn(first.directory), before);
    assertNotMatch(first.process.out, /^ready/m);
    assertEquals(
      JSON.parse(Deno.readTextFileSync(`${second.directory}/kv-server/node/ring.json`)).level,
      RELEASED_LEVEL,
    );
    first.program = program;
    first.start();
    await untilHealthy();
  });

  await t.step("after a stop of all, the current servers have the data", async () => {
    for (const machine of peers.machines) {
      await machine.stop();
      machine.program = undefined;
    }
    await peers.start();
    assertEquals(await peers.ask(first, "GET key"), "$6 beside");
  });
});

Deno.test(
  `no current process joins masters and nodes of ${RELEASE}`,
  needs("zookeeper", "history"),
  async () => {
    await using running = new AsyncDisposableStack();
    const directory = running.use(await TempDirectory.make()).path;
    const program = `${await checkOut(RELEASE, directory)}/scripts/kv`;
    const ensemble = running.use(await Ensemble.start(directory, 1));
    const zk = ensemble.addresses;
    const cluster = running.use(await Cluster.start({ zk, directory, data: 1, program }));
    const storedRing = async () => JSON.parse(await ensemble.read(`${cluster.root}/ring`));
    const before = await storedRing();
    for (const role of ["master", "data", "standby"]) {
      const data = role === "master" ? [] : ["--data", `${directory}/current-${role}`];
      await using current = new KvProcess([
        role,
        "--addr",
        "127.0.0.1:",
        "--zk",
        zk,
        "--root",
        cluster.root,
        ...data,
      ]);
      await current.errorLine(ADVICE);
      assertNotMatch(current.out, /^ready/m);
    }
    const { level, nodes, standbys } = await storedRing();
    assertEquals([level, nodes, standbys], [RELEASED_LEVEL, before.nodes, before.standbys]);
  },
);
