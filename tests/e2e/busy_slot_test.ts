/** A single slot regains its replica under writes that exceed the owner's buffers, and survives corrupt values. */

import { Buffer } from "node:buffer";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { DEFAULT_LIMITS } from "../../core/storage/options.ts";
import { Cluster } from "./harness/cluster.ts";
import { inSync, statusOf } from "./harness/health.ts";
import { metricOf, WITH_METRICS } from "./harness/metrics.ts";
import { eventually, runKv, type Server, settles, TempDirectory } from "./harness/process.ts";
import { SteadyWrites } from "./harness/steady_writes.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { Workload } from "../bench/workload.ts";
import { needs } from "../runner/tools.ts";

const MIB = 1 << 20;
const NODE_FLAGS = [...WITH_METRICS, "--transfer-bytes-per-second", `${2 * MIB}`, "--cache-bytes-max", "0"];

/** Changes a byte of the value that begins with this text, in all data files. */
function spoil(directory: string, text: string): void {
  for (const { name, isDirectory } of Deno.readDirSync(directory)) {
    const path = `${directory}/${name}`;
    if (isDirectory) spoil(path, text);
    const at = isDirectory ? -1 : Buffer.from(Deno.readFileSync(path)).indexOf(text);
    if (at < 0) continue;
    using file = Deno.openSync(path, { write: true });
    file.seekSync(at, Deno.SeekMode.Start);
    file.writeSync(Uint8Array.of(0));
  }
}

/** Each snapshot here takes long enough to be logged. */
function snapshotsOf({ process }: Server): number {
  return process.err.split("caught up").length - 1;
}

Deno.test("a single slot under steady writes", needs("zookeeper"), async (t) => {
  await using directory = await TempDirectory.make();
  await using ensemble = await Ensemble.start(directory.path, 1);
  const shape = {
    msn: 1,
    masters: 1,
    data: 1,
    nodeFlags: NODE_FLAGS,
    masterFlags: ["--heal-after-ms", "600000"],
  };
  await using cluster = await Cluster.start({ zk: ensemble.addresses, directory: directory.path, ...shape });
  using workload = new Workload(cluster.masterAddresses, 1);
  const { client } = workload;
  const owner = cluster.dataNodes[0]!;
  const kv = (...args: string[]) => runKv([...args, "--addr", cluster.masterAddresses.join()]);
  const steadily = () => new SteadyWrites(client, (i) => `steady-${i % 100}`, 1000, 200_000);
  const overflow = async () => {
    for (let i = 0; i < DEFAULT_LIMITS.recentBytesMax / MIB + 2; i++) {
      await client.put(`large-${i}`, new Uint8Array(MIB));
    }
  };
  const putSpoiled = async (key: string) => {
    await client.put(key, `value of ${key}`.padEnd(100_000));
    // A write is applied after its reply.
    await client.get("other");
    spoil(`${owner.directory}/files`, `value of ${key}`);
  };
  // If the owner stalls, the standby stands in for a while.
  const rolesSettled = () =>
    eventually("the data node owns the slot, and the standby is in sync", async () => {
      const { nodes } = await inSync(workload, cluster.nodes, 2);
      return nodes[0]?.address === owner.address;
    });
  await workload.fill(8000, 1000);

  await t.step(
    "a node without followers names a corrupt value, serves the rest, and is salvaged",
    async () => {
      await putSpoiled("lost");
      const codes: number[] = [];
      await settles("status reports it", async () => {
        // The node finds the damage at a read, and this one may time out before it gets there.
        codes.push((await kv("get", "lost", "--timeout-ms", "1000")).code);
        assertStringIncludes((await kv("status")).out, "1 value is corrupt");
      });
      assert(!codes.includes(0), `${codes}`);
      assertStringIncludes(owner.process.err, 'key "lost"');
      await client.put("other", "value");
      const { code, out, err } = await kv("admin", "salvage", "0", "--yes");
      assertEquals(code, 0, out + err);
      assertEquals(await client.get("lost"), undefined);
    },
  );

  const standby = await cluster.addStandby();
  await t.step("a standby joins after one snapshot", async () => {
    await using _writes = steadily();
    await eventually("the snapshot has begun", async () => {
      const { transfer, inSync = 0 } = (await statusOf(workload, owner))?.followers[0] ?? {};
      return inSync + (transfer?.bytesSent ?? 0) > 0;
    });
    await overflow();
    await inSync(workload, cluster.nodes, 2);
    assert(snapshotsOf(standby) <= 1 && !owner.process.err.includes("another snapshot"), standby.process.err);
  });

  await t.step("a corrupt value is mended from it", async () => {
    await rolesSettled();
    await putSpoiled("mended");
    assertEquals((await client.get("mended"))?.value.length, 100_000);
    await owner.process.errorLine(/were mended from another replica/);
  });

  await t.step("after an absence it needs no snapshot, and the spool is deleted", async () => {
    await using _writes = steadily();
    await rolesSettled();
    await standby.process.kill();
    await overflow();
    assert(await metricOf(owner, "kv_spool_bytes") > DEFAULT_LIMITS.recentBytesMax);
    await cluster.restart(standby);
    await inSync(workload, cluster.nodes, 2);
    assert(!standby.process.err.includes("catching up"), standby.process.err);
    await eventually(
      "the spool is empty",
      () => [...Deno.readDirSync(`${owner.directory}/spool`)].length === 0,
    );
  });
});
