/** Two masters and three data nodes as processes on a ZooKeeper ensemble: labels, placement, and what survives a crash. */

import { assertEquals, assertMatch } from "@std/assert";
import { fnv1a32 } from "../../core/ring/keys.ts";
import { Cluster } from "./harness/cluster.ts";
import { inSync } from "./harness/health.ts";
import { NumberedKeys, openObserver } from "./harness/load.ts";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const KEYS = 100_000;
const LABELS = [0, 68, 102];
/** Keys and their slots, worked out by hand. */
const SLOTS = { c: 34, e: 2, b: 85, ds: 105, ca: 130, os: 134 };

/** The label at the smallest distance around the ring of 137 slots, the smaller label of two that are equally far. */
function ownerLabel(slot: number): number {
  const distance = (label: number) => Math.min(Math.abs(slot - label), 137 - Math.abs(slot - label));
  return LABELS.toSorted((a, b) => distance(a) - distance(b) || a - b)[0]!;
}

Deno.test("two masters and three data nodes on ZooKeeper", needs("zookeeper"), async (t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  await using cluster = await Cluster.start({ zk: ensemble.addresses, directory: directory.path });
  using observer = openObserver(cluster.masterAddresses);
  const { client } = observer;
  await inSync(observer, cluster.nodes, 3);
  const keys = new NumberedKeys(client);
  const addr = cluster.masterAddresses.join(",");

  await t.step("the labels stand as integers in the znodes", async () => {
    const labels = [];
    for (const { address } of cluster.dataNodes) {
      labels.push(JSON.parse(await ensemble.read(`${cluster.root}/data/${address}`)).label);
    }
    assertEquals(labels, LABELS);
  });

  await t.step("keys lie at the label nearest to their slot", async () => {
    await client.putMany(Object.keys(SLOTS).map((key) => [key, key]));
    // A node that stalls loses its slots for a while.
    await settles("each key is at its label", async () => {
      const lines = (await runKv(["dump", "--output", "json", "--addr", addr])).out.trimEnd().split("\n");
      const placed = lines.map((line) => JSON.parse(line)).flatMap(({ label, entries }) =>
        entries.map(({ key, slot }: { key: string; slot: number }) => ({ key, slot, label }))
      );
      const expected = Object.entries(SLOTS).map(([key, slot]) => ({ key, slot, label: ownerLabel(slot) }));
      const byKey = (a: { key: string }, b: { key: string }) => a.key < b.key ? -1 : 1;
      assertEquals(placed.toSorted(byKey), expected.toSorted(byKey));
    }, 1000);
  });

  await t.step(`${KEYS} keys are there after a SIGKILL of all processes`, async () => {
    await keys.fill(KEYS);
    const servers = [...cluster.masters, ...cluster.dataNodes];
    await Promise.all(servers.map(({ process }) => process.kill()));
    await cluster.restart(...servers);
    assertEquals(await keys.wrong(), { count: 0, examples: [] });
  });

  await t.step("the others serve the slots of a killed data node", async () => {
    // After the restart, a node that came back first may be the only one in sync.
    await inSync(observer, cluster.nodes, 3);
    await cluster.dataNodes[1]!.process.kill();
    assertEquals((await runKv(["get", "b", "--addr", addr])).out.trim(), "b");
    assertEquals(await keys.wrong(), { count: 0, examples: [] });
  });

  await t.step("it has them again when it is started again, at another address", async () => {
    const victim = cluster.dataNodes[1]!;
    const before = victim.address;
    victim.listen = `127.0.0.1:${freePort()}`;
    await cluster.restart(victim);
    assertEquals(victim.address === before, false);
    assertEquals((await runKv(["get", "b", "--addr", addr])).out.trim(), "b");
    assertEquals(await keys.wrong(), { count: 0, examples: [] });
  });

  await t.step("others reach a node at the address that it advertises", async () => {
    const place = [
      "--zk",
      ensemble.addresses,
      "--root",
      cluster.root,
      "--data",
      `${directory.path}/advertised`,
    ];
    await using node = new KvProcess(["data", "--addr", "127.0.0.1:", "--advertise", "localhost:", ...place]);
    const address = await node.ready("data");
    assertMatch(address, /^localhost:\d+$/);
    await settles("the status names it", async () => {
      assertMatch((await runKv(["status", "--addr", addr])).out, new RegExp(` ${address} `));
    });
    assertEquals((await runKv(["get", "b", "--addr", address])).out, "b\n");
    assertEquals(await keys.wrong(), { count: 0, examples: [] });
  });
});

Deno.test("the slots worked out by hand are those of the hash", () => {
  const computed = Object.keys(SLOTS).map((key) => [key, fnv1a32(new TextEncoder().encode(key)) % 137]);
  assertEquals(Object.fromEntries(computed), SLOTS);
});
