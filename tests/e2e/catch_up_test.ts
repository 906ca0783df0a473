/**
 * A standby catches up with a data node that has much data: the progress that it reports, and how little it fetches
 * after a restart.
 */

import { assert, assertEquals } from "@std/assert";
import type { Client } from "../../core/client/api.ts";
import { Cluster } from "./harness/cluster.ts";
import { lackOfSync, type Observer, statusOf } from "./harness/health.ts";
import { openObserver } from "./harness/load.ts";
import { eventually, runKv, type Server, settles, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const KEYS = 100_000;
/** So long that a snapshot without values is logged too. */
const KEY_BYTES = 80;
const AT_ONCE = 2000;
const VALUE = "v".repeat(450);
/** Makes each transfer here take longer than the 2 s after which a node logs its progress. */
const TRANSFER_BYTES_PER_SECOND = 4 << 20;

async function putKeys(client: Client, count: number, value = VALUE): Promise<void> {
  for (let first = 0; first < count; first += AT_ONCE) {
    await client.putMany(
      Array.from({ length: AT_ONCE }, (_, i) => [`key-${first + i}`.padEnd(KEY_BYTES), value]),
    );
  }
}

async function inSync(observer: Observer, nodes: readonly Server[]): Promise<void> {
  await eventually("the standby is in sync", async () => {
    const lack = await lackOfSync(observer, nodes, 2);
    if (lack !== undefined) throw new Error(lack);
    return true;
  });
}

/** The values of one field in the lines of this process's messages that have the words. */
function told({ process: { err } }: Server, words: string, field: string): number[] {
  const lines = err.split("\n").filter((line) => line.includes(`: ${words}`));
  return lines.flatMap((line) => new RegExp(` ${field}=([\\d.]+)`).exec(line)?.[1] ?? []).map(Number);
}

/** The bytes received as snapshots, according to its last log message. */
async function bytesFetched(server: Server): Promise<number> {
  return await eventually("it logs that it has caught up", () => told(server, "caught up", "bytes").at(-1));
}

Deno.test(
  "a standby reports its catch-up, resumes it, and fetches only what it lacks",
  needs("zookeeper"),
  async (t) => {
    await using directory = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    const nodeFlags = ["--transfer-bytes-per-second", String(TRANSFER_BYTES_PER_SECOND)];
    const options = { zk: ensemble.addresses, directory: directory.path, masters: 1, data: 1, nodeFlags };
    await using cluster = await Cluster.start(options);
    using observer = openObserver(cluster.masterAddresses);
    await putKeys(observer.client, KEYS);
    const standby = await cluster.addStandby();
    const [owner] = cluster.dataNodes;
    let whole = 0;

    await t.step("bytes, slots and remaining time, on standard error and in kv status", async () => {
      const transfer = await eventually("a transfer is in progress", async () => {
        const status = await statusOf(observer, owner!);
        const transfer = status?.followers[0]?.transfer;
        return (transfer?.bytesSent ?? 0) > 2 << 20 ? transfer : undefined;
      });
      assert(transfer.slots > 0 && transfer.bytesLeft > 0 && transfer.bytesPerSecond > 0);
      await settles("kv status shows the transfer", async () => {
        const { out } = await runKv(["status", "--verbose", "--addr", cluster.masterAddresses.join()]);
        assert(/in transfer: .* sent, .* left, .*\/s, .* to go/.test(out), out);
      });
      await inSync(observer, cluster.nodes);
      whole = await bytesFetched(standby);
      assert(whole > KEYS * VALUE.length, `${whole}`);
      const left = told(standby, "catching up", "bytesLeft");
      // The estimate rises a little while records are read but not sent, since only then it counts their headers.
      assert(left.length >= 3 && left.every((bytes, i) => i === 0 || bytes <= 1.1 * left[i - 1]!), `${left}`);
      assert(left.at(-1)! < left[0]! / 2, `${left}`);
      const slots = told(standby, "catching up", "slotsLeft");
      assert(slots[0]! > slots.at(-1)!, `${slots}`);
      assert(told(standby, "catching up", "secondsToGo").length > 0);
      console.log(`all: ${whole} bytes; left ${left}; slots ${slots}`);
    });

    await t.step("after a restart it gets only the records that it lacks", async () => {
      await standby.process.kill();
      await putKeys(observer.client, AT_ONCE, "short");
      standby.startAgain();
      await standby.serving();
      await inSync(observer, cluster.nodes);
      assertEquals(told(standby, "catching up", "bytes"), [], standby.process.err);
    });

    await t.step("after the owner has restarted too, it gets no value twice", async () => {
      await standby.process.kill();
      await putKeys(observer.client, AT_ONCE, "other");
      owner!.process.signal("SIGTERM");
      await owner!.process.ended();
      owner!.startAgain();
      await owner!.serving();
      standby.startAgain();
      await standby.serving();
      await inSync(observer, cluster.nodes);
      const bytes = await bytesFetched(standby);
      console.log(`after both: ${bytes} bytes`);
      assert(bytes < whole - KEYS * VALUE.length * 0.9, `${bytes} of ${whole}`);
    });

    await t.step("killed halfway, it resumes with the slots that it lacks", async () => {
      await standby.process.kill();
      const second = await cluster.addStandby();
      // Its log counts the slots that were sent, of which the last ones may not be on its disk yet.
      await eventually("half of the slots are in sync", async () => {
        const { slots, standbys } = await observer.client.ring();
        const id = standbys.find(({ address }) => address === second.address)?.ref.id;
        return slots.filter(({ isr }) => isr.some((ref) => ref.id === id)).length > slots.length / 2;
      });
      await second.process.kill();
      second.startAgain();
      await second.serving();
      await inSync(observer, [owner!, second]);
      const bytes = await bytesFetched(second);
      console.log(`after half: ${bytes} bytes`);
      assert(bytes < 0.6 * whole, `${bytes} of ${whole}`);
    });
  },
);
