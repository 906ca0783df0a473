/** A power cut of a machine with many keys, with the command lines of the systemd units. */

import { assert, assertEquals } from "@std/assert";
import { connect } from "../../../core/client/connect.ts";
import { Machine, Unit } from "../harness/deployment.ts";
import { CLIENT_TIMEOUT_MS, eventually, TempDirectory } from "../harness/process.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";

const KEYS = 1_500_000;
const BATCH = 2000;

Deno.test(
  "units: a node recovers 1.5 million keys under HTTP requests, and ZooKeeper comes last",
  needs("debian-zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    const machine = new Machine(directory.path);
    const master = new Unit("kv-master", machine);
    const node = new Unit("kv-node@data", machine);
    const front = new Unit("kv-redis", machine, master.address);
    await using running = new AsyncDisposableStack();
    const first = [machine.startZooKeeper(), master.start(), node.start()].map((each) => running.use(each));
    await first[2]!.ready("data");
    const client = running.adopt(
      connect(master.address, { timeoutMs: CLIENT_TIMEOUT_MS }),
      (each) => each.close(),
    );
    for (let from = 0; from < KEYS; from += BATCH) {
      await client.putMany(
        Array.from({ length: BATCH }, (_, i) => [`session:${from + i}`, "v".repeat(100)] as const),
      );
    }
    await Promise.all(first.map((process) => process.kill()));

    const [recovering] = [node, master, front].map((unit) => running.use(unit.start()));
    await eventually(
      "the node has recovered",
      async () => recovering!.hasEnded || await node.status("/cluster.json") === 200,
    );
    assert(!recovering!.hasEnded, recovering!.err);
    running.use(machine.startZooKeeper());
    await eventually("the front end is ready", async () => await front.status("/readyz") === 200);
    assertEquals(await redisReplies(front.address, "DBSIZE", `STRLEN session:${KEYS - 1}`), `:${KEYS} :100`);
  },
);
