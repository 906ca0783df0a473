/** Masters and the ensemble fail under load: clients notice nothing. */

import { assert, assertEquals } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { activeMasters } from "./harness/health.ts";
import { Load, openClient, openObserver } from "./harness/load.ts";
import { eventually, KvProcess, pause, runKv, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const OUTAGE_MS = 20_000;
const SOME = 500;
/** So that a busy machine does not cause a change of masters. */
const LONG_SESSION = ["--session-timeout-ms", "6000"];

Deno.test("under load", needs("zookeeper"), async (t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path);
  await using cluster = await Cluster.start({
    zk: ensemble.addresses,
    directory: directory.path,
    masterFlags: LONG_SESSION,
  });
  let first = cluster.masters[0]!;
  let second = cluster.masters[1]!;

  await t.step("kill -9 of the active master: no operation fails, the other becomes active", async () => {
    using observer = openObserver(cluster.masterAddresses);
    await using load = new Load(observer.client);
    await load.more(SOME);
    // A master that stalls together with a node is deposed, however long its session is.
    const active = await eventually("exactly one master is active", async () => {
      const masters = await activeMasters(observer, cluster.masters);
      return masters.length === 1 ? masters[0] : undefined;
    });
    if (active === second) [first, second] = [second, first];
    await first.process.kill();
    await load.more(SOME);
    assertEquals(await second.process.ready("master"), second.address);
    await eventually(
      "the other is active",
      async () => (await activeMasters(observer, [second])).length === 1,
    );
    await load.more(SOME);
    await load.stop();
    assertEquals(load.failures, []);
  });

  await t.step("a killed master that comes back waits, and takes over from the other", async () => {
    await cluster.restart(first);
    assertEquals(first.process.out, `waiting master ${first.address}\n`);
    second.process.signal("SIGTERM");
    assertEquals(await second.process.ended(), 0);
    await first.process.ready("master");
    await cluster.restart(second);
  });

  await t.step("the whole ensemble stopped for 20 s: no operation fails", async () => {
    using client = openClient(cluster.masterAddresses);
    await using load = new Load(client);
    await load.more(SOME);
    await ensemble.stop();
    await pause(OUTAGE_MS);
    await load.more(SOME);
    await ensemble.startAgain();
    await load.more(SOME);
    await load.stop();
    assertEquals(load.failures, []);
  });

  await t.step(
    "and all is normal when it is back: registrations, an active master, a data node restarted",
    async () => {
      for (const { address } of cluster.dataNodes) {
        await eventually(`${address} registered again`, async () => {
          const text = await ensemble.read(`${cluster.root}/data/${address}`);
          return Number.isInteger(JSON.parse(text).label) || undefined;
        });
      }
      const victim = cluster.dataNodes[2]!;
      await victim.process.kill();
      await cluster.restart(victim);
      using client = openClient(cluster.masterAddresses);
      await using load = new Load(client);
      await load.more(SOME);
      await load.stop();
      assertEquals(load.failures, []);
    },
  );

  await t.step(
    "all masters dead: a client that knows the ring and a new one at a data node go on",
    async () => {
      using old = openClient(cluster.masterAddresses);
      await using load = new Load(old);
      await load.more(SOME);
      for (const { process } of cluster.masters) await process.kill();
      await load.more(SOME);
      await load.stop();
      assertEquals(load.failures, []);
      const node = cluster.dataNodes[0]!.address;
      const { code, out, err } = await runKv(["put", "new", "client", "--addr", node]);
      assertEquals({ code, out }, { code: 0, out: "created\n" }, err);
      await cluster.restart(...cluster.masters);
      await eventually(
        "a master is active",
        () => cluster.masters.some(({ process }) => /^ready /m.test(process.out)) || undefined,
      );
    },
  );

  await t.step("an address that is taken is refused with a clear error", async () => {
    for (const args of [["master"], ["data", "--data", `${directory.path}/taken`]]) {
      await using late = new KvProcess([
        ...args,
        "--addr",
        first.address,
        "--zk",
        ensemble.addresses,
        "--root",
        "/taken",
      ]);
      assertEquals(await late.ended(), 6, late.err);
      assert(late.err.includes(first.address), late.err);
    }
  });

  await t.step("a directory in use is refused with a clear error", async () => {
    const { args } = cluster.dataNodes[0]!;
    await using twin = new KvProcess([...args, "--zk", ensemble.addresses, "--root", cluster.root]);
    assertEquals(await twin.ended(), 6, twin.err);
    assert(twin.err.includes(`${directory.path}/data0`), twin.err);
  });

  await t.step(
    "one signal shuts a node down gracefully, a second one at once; both keep its data",
    async () => {
      using client = openClient(cluster.masterAddresses);
      const [node] = cluster.dataNodes;
      const { ref } = (await client.ring()).nodes.find(({ address }) => address === node!.address)!;
      for (const signals of [["SIGTERM"], ["SIGTERM", "SIGINT"]] as const) {
        // A stopped process gets all of them at once, when it resumes.
        node!.process.signal("SIGSTOP");
        for (const signal of signals) node!.process.signal(signal);
        node!.process.signal("SIGCONT");
        assertEquals(await node!.process.ended(), signals.length === 1 ? 0 : 130);
        await cluster.restart(node!);
        assertEquals((await client.ring()).nodes.some((each) => each.ref.id === ref.id), true);
        await using load = new Load(client);
        await load.more(SOME);
        await load.stop();
        assertEquals(load.failures, []);
      }
    },
  );
});
