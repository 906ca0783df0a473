/** An operator copies the directory of a data node, and starts a second node on the copy. No data may be lost. */

import { assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { Cluster } from "./harness/cluster.ts";
import { openClient } from "./harness/load.ts";
import { eventually, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";

const KEYS = 1000;

Deno.test(
  "a copy of a data node's directory is refused while the original runs, and nothing is lost",
  needs("zookeeper"),
  async () => {
    await using directory = await TempDirectory.make();
    await using ensemble = await Ensemble.start(directory.path, 1);
    await using cluster = await Cluster.start({
      zk: ensemble.addresses,
      directory: directory.path,
      masters: 1,
      data: 2,
    });
    using client = openClient(cluster.masterAddresses);
    const original = cluster.dataNodes[0]!;
    const keys = Array.from({ length: KEYS }, (_, i) => `key-${i}`);
    await client.putMany(keys.map((key) => [key, "before"]));

    original.process.signal("SIGTERM");
    await original.process.ended();
    cpSync(original.directory!, `${directory.path}/copy`, { recursive: true });
    await cluster.restart(original);
    await client.putMany(keys.map((key) => [key, "after"]));
    await using copy = cluster.spawnData("copy");
    assertEquals(await copy.ended(), 6);
    assertMatch(copy.err, new RegExp(`the process at ${original.address} is the same node`));

    await eventually("all keys answer", async () => {
      const found = await client.getMany(keys);
      return found.every((each) => each !== undefined) || undefined;
    });
    const found = await client.getMany(keys);
    const text = new TextDecoder();
    assertEquals(keys.filter((_, i) => text.decode(found[i]!.value) !== "after"), []);
  },
);
