/** What the directives of `kv server`, and a load, do to the settings of the cluster. */

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { type DeclaredMaxmemory, MaxmemoryDirectives } from "../../../core/server/maxmemory.ts";
import { PsyncReplica } from "../../../core/server/replica.ts";
import { recordingIo } from "../commands/fake.ts";
import { limitThatFits } from "../../../core/ring/maxmemory.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { cluster } from "../node/cluster.ts";

const MB = 1_000_000;
const lru = (megabytes: number) => ({ bytes: megabytes * MB, policy: "allkeys-lru" });

/** A single slot with three replicas. Each start of a machine's directives has the files of its last one. */
async function machines() {
  const { stage, run, client } = await cluster({ msn: 1 });
  const { clock } = stage.cluster.clients[0]!.program!.world;
  const primary = stage.ownerOf("a");
  const followers = stage.cluster.nodes.filter((each) => each !== primary);
  const disk = new SimDisk(clock, new SeededRandom(1));
  return {
    stage,
    primary,
    followers,
    async start(machine: typeof followers[0] | typeof primary, declared: DeclaredMaxmemory, isAlone = false) {
      const node = stage.cluster.nodes.find((each) => each === machine)!.program!;
      const parts = { clock, disk, log: () => {}, node, directory: machine.name, isAlone };
      disk.makeDirectory(machine.name);
      const set = client.admin.setMaxmemory.bind(client.admin);
      await run(new MaxmemoryDirectives(declared, { ...parts, set }).start());
      await stage.pass(2000);
    },
    async set(bytes: number, raisedFrom?: number) {
      await run(client.admin.setMaxmemory({ bytes, raisedFrom }));
      await stage.pass(2000);
    },
    megabytes: () => (stage.cluster.rings.ring!.maxmemory?.bytes ?? 0) / MB,
  };
}

Deno.test("maxmemory: no restart undoes CONFIG SET, and neither does a new machine with an old file", async () => {
  const { start, set, megabytes, primary, followers, stage } = await machines();
  await start(followers[0]!, lru(2));
  await start(primary, lru(2));
  assertEquals(megabytes(), 2);
  await set(100 * MB);
  for (const machine of [primary, ...followers]) await start(machine, lru(2));
  primary.kill("power");
  await stage.pass(10_000);
  assertEquals(megabytes(), 100);
});

for (const [edited, wanted] of [[lru(1), 1], [{}, 0]] as const) {
  Deno.test(`maxmemory: a follower's edit to ${wanted} waits until it is the primary`, async () => {
    const { start, megabytes, primary, followers, stage } = await machines();
    for (const machine of [primary, ...followers]) await start(machine, lru(2));
    for (const machine of followers) await start(machine, edited);
    assertEquals(megabytes(), 2);
    primary.kill("power");
    await stage.pass(10_000);
    assertEquals(megabytes(), wanted);
  });
}

Deno.test("maxmemory: CONFIG SET voids an edit that waits", async () => {
  const { start, set, megabytes, primary, followers, stage } = await machines();
  for (const machine of [primary, ...followers]) await start(machine, lru(2));
  for (const machine of followers) await start(machine, lru(1));
  await set(100 * MB);
  primary.kill("power");
  await stage.pass(10_000);
  assertEquals(megabytes(), 100);
});

Deno.test("maxmemory: a standalone server applies its directives, but keeps a limit that kv has raised", async () => {
  const { start, set, megabytes, primary } = await machines();
  for (const [directive, wanted] of [[2, 5], [3, 5], [6, 6], [1, 1]] as const) {
    await set(5 * MB, 2 * MB);
    await start(primary, lru(directive), true);
    assertEquals(megabytes(), wanted);
  }
  await set(5 * MB);
  await start(primary, lru(1), true);
  assertEquals(megabytes(), 1);
});

Deno.test("replicaof: a follower's directive does not move the cluster to another source", async () => {
  const { stage, run, client } = await cluster({ msn: 1 });
  const following = { source: "127.0.0.1:2", writer: "writer", runner: "import" };
  await run(client.admin.setFollowing({ following, replaces: "" }));
  await stage.pass(1000);
  const follower = stage.cluster.nodes.find((each) => each !== stage.ownerOf("a"))!;
  const io = recordingIo();
  const unused = () => {
    throw new Error("it connects");
  };
  const upstream = { declared: "127.0.0.1:1", openPorts: unused, endpointOf: unused };
  const parts = { ...follower.world!, node: follower.program!, directory: "", isAlone: false };
  await run(new PsyncReplica(upstream, { ...parts, connect: unused, tell: io.err }).start());
  assertMatch(io.stderr(), /replicaof is ignored, since the cluster follows 127.0.0.1:2/);
});

Deno.test("replicaof: a cluster with keys refuses the directive, unless it has followed that source", async () => {
  const { stage, run, client } = await cluster({ msn: 1 });
  await run(client.put("a", "1"));
  const following = { source: "127.0.0.1:2", writer: "writer", runner: "import" };
  await run(client.admin.setFollowing({ following, replaces: "" }));
  await run(client.admin.setFollowing({ replaces: "writer" }));
  await stage.pass(1000);
  const owner = stage.cluster.nodes.find((each) => each === stage.ownerOf("a"))!;
  const io = recordingIo();
  const unused = () => {
    throw new Error("it connects to Redis");
  };
  client.close = () => {};
  const parts = { ...owner.world!, node: owner.program!, directory: "", isAlone: false, tell: io.err };
  const start = (declared: string) => {
    const upstream = { declared, openPorts: unused, endpointOf: unused };
    return run(new PsyncReplica(upstream, { ...parts, connect: () => Promise.resolve(client) }).start());
  };
  await assertRejects(() => start("127.0.0.1:1"), Error, "would replace the 1 keys that kv has");
  await start("127.0.0.1:2");
  assertMatch(io.stderr(), /replicaof is ignored, since kv has 1 keys/);
  await run(client.put("a", "2"));
});

Deno.test("maxmemory: loaded data get the share of the limit that they had in Redis", () => {
  const cases = [
    { about: "there is room", inKv: 40, inRedis: 20, limit: 0 },
    { about: "kv counts less", inKv: 95, inRedis: 99, limit: 0 },
    { about: "kv counts twice as much", inKv: 160, inRedis: 80, limit: 200 },
    { about: "a full cache, with Redis' buffers", inKv: 180, inRedis: 105, limit: 200 },
    { about: "they did not fit there either", inKv: 800, inRedis: 400, limit: 200 },
    { about: "a backup that fits", inKv: 99, inRedis: undefined, limit: 0 },
    { about: "a backup that does not", inKv: 180, inRedis: undefined, limit: 200 },
  ];
  for (const { about, inKv, inRedis, limit } of cases) {
    assertEquals(limitThatFits(lru(100), inKv * MB, inRedis && inRedis * MB), limit * MB, about);
  }
});
