/** Real processes, each in its own network namespace: the effects of partitions, and recovery from them. */

import { assertEquals } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { activeMasters, inSync, lackOfSync, statusOf } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { networkTest } from "./harness/network.ts";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ZooKeepers } from "./harness/zookeepers.ts";

networkTest("network partitions", import.meta.url, async (network, t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await ZooKeepers.start(network, directory.path);
  await using cluster = await Cluster.start({ zk: ensemble.addresses, directory: directory.path, network });
  using observer = openObserver(cluster.masterAddresses);
  const well = () => inSync(observer, cluster.nodes, 3);
  const onlyActive = () =>
    eventually("one master is active", async () => {
      const active = await activeMasters(observer, cluster.masters);
      return active.length === 1 ? active[0] : undefined;
    });
  await well();

  await t.step("the others serve the slots of a data node without network, until it is back", async () => {
    const victim = cluster.dataNodes[1]!;
    await observer.client.put("b", "on the second data node");
    victim.host!.cut();
    const flags = ["--addr", cluster.masterAddresses.join(",")];
    const { out, err } = await runKv(["get", "b", ...flags]);
    assertEquals(out.trim(), "on the second data node", err);
    assertEquals(await statusOf(observer, victim), undefined);
    await eventually(
      "only it is missed",
      async () => (await lackOfSync(observer, cluster.nodes, 3))?.includes("data1"),
    );
    victim.host!.join();
    await well();
  });

  await t.step("the active master cut off from ZooKeeper gives way to the other", async () => {
    const first = await onlyActive();
    for (const { host } of ensemble.members) first.host!.block(host);
    await eventually("the other is active", async () => await onlyActive() !== first);
    for (const { host } of ensemble.members) first.host!.unblock(host);
    await onlyActive();
    await observer.client.put("after", "the change of masters");
  });

  await t.step("a one-way partition between two hosts leaves the others as they are", async () => {
    const from = cluster.dataNodes[0]!;
    const to = ensemble.members[0]!;
    from.host!.block(to.host);
    await observer.client.put("c", "on the first data node");
    await to.serving();
    from.host!.unblock(to.host);
    await well();
  });

  await t.step("a killed ZooKeeper server is not missed, and belongs to the quorum again", async () => {
    const victim = ensemble.members[2]!;
    await victim.server.stop("SIGKILL");
    await observer.client.put("without", "one of three");
    await ensemble.startServer(victim);
    await victim.serving();
    await well();
  });
});
