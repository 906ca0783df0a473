/** Nodes die, and restart or not: in the end every slot has all its replicas again. */

import { assertEquals } from "@std/assert";
import { Cluster } from "./harness/cluster.ts";
import { inSync, lackOfSync } from "./harness/health.ts";
import { Load, NumberedKeys, openObserver } from "./harness/load.ts";
import { eventually, settles, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { addressOf, type Ring } from "../../core/ring/ring.ts";
import { byTier } from "../unit/fuzz.ts";
import { needs } from "../runner/tools.ts";

const KEYS = 2000;
const COPIES = 3;
const SOME = 500;

/** The owner of each slot, the label of each data node, and the standbys. */
function placesIn({ nodes, standbys, slots }: Ring) {
  return {
    labels: nodes.map(({ ref, label }) => `${ref.id} has label ${label}`),
    standbys: standbys.map(({ ref }) => ref.id),
    owners: slots.map(({ owner }) => owner?.id),
  };
}

Deno.test(
  "of three data nodes and two standbys, one after the other is killed and comes back",
  needs("zookeeper"),
  async (t) => {
    await using directory = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    const options = { zk: ensemble.addresses, directory: directory.path, masters: 1, data: 3, standbys: 2 };
    await using cluster = await Cluster.start(options);
    using observer = openObserver(cluster.masterAddresses);
    const keys = new NumberedKeys(observer.client);
    await keys.fill(KEYS);
    const before = await eventually("no standby stands in after a needless failover", async () => {
      const ring = await inSync(observer, cluster.nodes, COPIES);
      return ring.nodes.some(({ standIn }) => standIn) ? undefined : placesIn(ring);
    });
    const asBefore = () =>
      settles("all is as before", async () => {
        assertEquals(await lackOfSync(observer, cluster.nodes, COPIES), undefined);
        assertEquals(placesIn(await observer.client.ring()), before);
      });

    const { nodes } = cluster;
    for (const server of byTier({ default: [nodes[0]!, nodes.at(-1)!], long: [...nodes, ...nodes] })) {
      await t.step(`${server.name}: all is as before, with ${COPIES} replicas of each slot`, async () => {
        const { version } = await observer.client.ring();
        await server.process.kill();
        await eventually(
          "the others go on without it",
          async () => (await observer.client.ring()).version > version || undefined,
        );
        await cluster.restart(server);
        await asBefore();
      });
    }

    await t.step(
      "a rolling restart: no operation fails, and two replicas stay in sync",
      async () => {
        await using load = new Load(observer.client);
        await load.more(SOME);
        await cluster.restartInTurn(async ({ name }) => {
          await eventually(`${COPIES - 1} replicas of each slot without ${name}`, async () => {
            const { slots } = await observer.client.ring();
            return Math.min(...slots.map(({ isr }) => isr.length)) === COPIES - 1 || undefined;
          });
        });
        await load.stop();
        assertEquals(load.failures, []);
        await asBefore();
      },
    );

    await t.step("every key is there", async () => {
      assertEquals(await keys.wrong(), { count: 0, examples: [] });
    });
  },
);

Deno.test(
  "four data nodes without standbys: both nodes with replicas of a slot die for good, one after the other",
  needs("zookeeper"),
  async () => {
    const copies = 2;
    await using directory = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    await using cluster = await Cluster.start({
      ...{ zk: ensemble.addresses, directory: directory.path, masters: 1, data: 4 },
      masterFlags: ["--copies", `${copies}`, "--heal-after-ms", "5000"],
    });
    using observer = openObserver(cluster.masterAddresses);
    const keys = new NumberedKeys(observer.client);
    await keys.fill(KEYS);
    const ring = await inSync(observer, cluster.nodes, copies);

    const victims = ring.slots[0]!.isr.map((ref) => addressOf(ring, ref));
    for (const victim of victims) {
      await cluster.nodes.find(({ address }) => address === victim)!.process.kill();
      const living = cluster.nodes.filter(({ process }) => !process.hasEnded);
      await inSync(observer, living, copies);
    }
    assertEquals(cluster.nodes.filter(({ process }) => process.hasEnded).length, copies);
    assertEquals(await keys.wrong(), { count: 0, examples: [] });
  },
);
