/** Today's program on what released versions have left: their directories after kill -9, a backup, and a client program. */

import { assert, assertAlmostEquals, assertEquals, assertMatch } from "@std/assert";
import { cpSync } from "node:fs";
import { ExitCode } from "../../commands/framework/command.ts";
import { zookeeperCoordinator } from "../../core/coordination/zookeeper.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { kv } from "../../core/rpc/messages.ts";
import { binary, bytesOf, filesIn, type Fixture, loadFixture, unpack } from "../releases/fixtures.ts";
import { Connection } from "../releases/connection.ts";
import { assertWholeQueue, QueueLoad } from "../releases/queue.ts";
import { describe, type Description } from "../releases/redis_data.ts";
import { openClient, openObserver } from "./harness/load.ts";
import { builtPackage, NPM_INSTALL, output, PROJECT } from "./harness/package.ts";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { Ensemble } from "./harness/zookeepers.ts";
import { needs } from "../runner/tools.ts";
import { releasesFrom } from "../releases/releases.ts";

const upOn = (directory: string, ...flags: readonly string[]): string[] => {
  return ["up", "--addr", "127.0.0.1:", "--http", "127.0.0.1:", "--dir", directory, ...flags];
};

async function ready(up: KvProcess): Promise<string> {
  await up.errorLine(/^kv is ready/);
  return await up.ready("master");
}

/** The cluster has exactly the entries that the release acknowledged. A restore gives them new versions. */
async function assertEntries(address: string, { entries }: Fixture, isRestored = false): Promise<void> {
  using client = openClient([address]);
  const listed = await eventually("all slots are served", () => Array.fromAsync(client.list("")));
  const found = listed.map(({ key, value, version, ttlMs }, i) => ({
    key: binary(key),
    value: binary(value),
    version: isRestored && version > entries[i]!.version ? entries[i]!.version : version,
    ...ttlMs ? { hasTtl: true } : {},
  }));
  assertEquals(found, [...entries]);
}

async function assertVersionsRise(address: string, { entries, deleted }: Fixture): Promise<void> {
  using client = openClient([address]);
  await Promise.all([...entries, ...deleted].map(async ({ key, version }) => {
    assert((await client.put(bytesOf(key), "later")).version > version, key);
  }));
}

async function restore({ notes }: Fixture, directory: string, address: string): Promise<void> {
  const path = `${directory}/backup.kv`;
  Deno.writeFileSync(path, bytesOf(notes["backup"]!));
  for (const args of [["backup", path, "--verify"], ["restore", path, "--addr", address]]) {
    const { code, err } = await runKv(args);
    assertEquals(code, 0, err);
  }
}

/** kv exits with this message, and every file in the directory is as before. */
async function assertRefused(args: readonly string[], directory: string, message: RegExp): Promise<void> {
  const before = filesIn(directory);
  const { code, err } = await runKv(args);
  assertMatch(err, message);
  assertEquals([code, filesIn(directory)], [ExitCode.other, before], err);
}

Deno.test("kv up of 0.1", async (t) => {
  const fixture = loadFixture("0.1-up");
  await using temp = await TempDirectory.make();
  const directory = `${temp.path}/cluster`;
  unpack(fixture, systemDisk, directory);

  await t.step("with other settings or one corrupt node, nothing is changed", async () => {
    await assertRefused(upOn(directory, "--tls", "--msn", "13"), directory, /set msn to 137/);
    const copy = `${temp.path}/corrupt`;
    cpSync(directory, copy, { recursive: true });
    Deno.removeSync(`${copy}/sb2/log`, { recursive: true });
    await assertRefused(upOn(copy), copy, /corrupt\/sb2 of release 0\.1 is corrupt.*sb2\/log/);
  });

  await t.step("killed during its migration, it has all keys and versions at the next start", async () => {
    await using killed = new KvProcess(upOn(directory));
    await killed.errorLine(/the data directory is migrated/);
    await killed.kill();
    await using up = new KvProcess(upOn(directory));
    const address = await ready(up);
    await assertEntries(address, fixture);

    using observer = openObserver([address]);
    // A slot may still wait for its lease, or move between two calls, and no client retries them.
    await settles("the nodes dump each key once", async () => {
      const keys: string[] = [];
      for (const node of (await observer.client.ring()).nodes) {
        const ended = Promise.withResolvers<Error | undefined>();
        observer.transport.stream(node.address, kv.dump, {
          message: ({ entries }) => void keys.push(...entries.map(({ key }) => binary(key))),
          closed: ended.resolve,
        }).send({ slots: [], keysOnly: true });
        assertEquals(await ended.promise, undefined);
      }
      assertEquals(keys.sort(), fixture.entries.map(({ key }) => key), "the call Dump");
    });
    await assertVersionsRise(address, fixture);
  });
});

Deno.test("servers of 0.1 on ZooKeeper, after a failover", needs("zookeeper"), async (t) => {
  const fixture = loadFixture("0.1-servers");
  await using temp = await TempDirectory.make();
  const nodes = `${temp.path}/nodes`;
  unpack(fixture, systemDisk, nodes);
  await using ensemble = await Ensemble.start(temp.path, 1);
  const coordinator = zookeeperCoordinator({
    servers: [ensemble.addresses],
    sessionTimeoutMs: 20_000,
    callTimeoutMs: 10_000,
    clock: systemClock,
    random: systemRandom,
    log: () => {},
  });
  await using running = new AsyncDisposableStack();
  const oldMaster = running.adopt(await coordinator.open(), (session) => session.close());
  await oldMaster.ensurePath("/kv/master");
  await oldMaster.create("/kv/ring", "", "persistent");
  await oldMaster.set("/kv/ring", fixture.notes["ring"]!, 0);
  await oldMaster.create("/kv/master/127.0.0.1:1", "{}", "ephemeral");
  const common = ["--addr", "127.0.0.1:", "--zk", ensemble.addresses, ...fixture.flags];
  const nodeOn = (role: string, directory: string) => [role, "--data", directory, ...common];
  const start = (role: string, name: string) => running.use(new KvProcess(nodeOn(role, `${nodes}/${name}`)));

  await t.step("they are migrated when the last old server has stopped", async () => {
    const before = filesIn(nodes);
    const data2 = start("data", "data2");
    await data2.errorLine(/the migration is waiting.*still run \(127.0.0.1:1\)/);
    assertEquals(filesIn(nodes), before);
    await oldMaster.close();
    const master = running.use(new KvProcess(["master", "--replicas", "1", ...common]));
    const others = [start("data", "data1"), start("standby", "sb1"), start("standby", "sb2")];
    for (const node of [data2, ...others]) await node.line(/^ready /);
    const address = await master.ready("master");
    await assertEntries(address, fixture);
    await assertVersionsRise(address, fixture);
  });

  await t.step("a directory of another cluster, or with foreign files, is refused unchanged", async () => {
    const foreign = `${temp.path}/foreign`;
    const other = `${temp.path}/other`;
    unpack(loadFixture("0.2-up"), systemDisk, other, "data1/");
    const settings = ["data", "--data", other, "--zk", ensemble.addresses, "--msn", "13"];
    await assertRefused(settings, other, /belongs to cluster/);
    unpack({ files: { "incoming/letter.txt": [4, "mine"] } }, systemDisk, foreign);
    await assertRefused(nodeOn("data", foreign), foreign, /would delete, such as .*letter.txt/);
  });
});

Deno.test("kv up, backup and client program of 0.2", needs("node"), async (t) => {
  const fixture = loadFixture("0.2-up");
  await using temp = await TempDirectory.make();
  unpack(fixture, systemDisk, `${temp.path}/cluster`);
  await using up = new KvProcess(upOn(`${temp.path}/cluster`, ...fixture.flags));
  const address = await ready(up);

  await t.step("the directory has its keys, versions, TTLs and users", async () => {
    await assertEntries(address, fixture);
    assertMatch((await runKv(["user", "list", "--addr", address])).out, /alice.*read.*key-/s);
    await assertVersionsRise(address, fixture);
  });

  await t.step("the backup is verified and restored", async () => {
    using client = openClient([address]);
    await client.deleteAll("");
    await restore(fixture, temp.path, address);
    await assertEntries(address, fixture, true);
  });

  await t.step("the program runs with today's package", async () => {
    const app = `${temp.path}/app`;
    cpSync(`${PROJECT}/tests/releases/program.mjs`, `${app}/program.mjs`);
    Deno.writeTextFileSync(`${app}/package.json`, "{}");
    await output([...NPM_INSTALL, await builtPackage()], app);
    const printed = await output(["node", "program.mjs"], app, { KV_ADDR: address });
    assertEquals(printed, "all calls behave as released\n");
  });
});

function upWithRedis(fixture: Fixture, directory: string): KvProcess {
  unpack(fixture, systemDisk, directory);
  return new KvProcess(upOn(directory, "--redis", "127.0.0.1:", ...fixture.flags));
}

for (const release of ["0.3", ...releasesFrom("0.5")]) {
  Deno.test(`kv up and backup of ${release}, with all Redis types`, async (t) => {
    const fixture = loadFixture(`${release}-up`);
    const expected: Description = JSON.parse(fixture.notes["description"]!);
    await using temp = await TempDirectory.make();
    await using up = upWithRedis(fixture, `${temp.path}/cluster`);
    const address = await ready(up);
    using redis = new Connection(await up.ready("redis"));

    await t.step("the directory has its keys, expiry times, groups and functions", async () => {
      assertEquals(await eventually("all slots are served", () => describe(redis)), expected);
      assertEquals(await redis.send("FCALL", "round1", "0"), 1);
    });

    await t.step("the backup is verified and restored", async () => {
      await redis.send("FLUSHALL");
      await redis.send("FUNCTION", "FLUSH");
      await restore(fixture, temp.path, address);
      const { values, functions, expiryTimes } = await describe(redis);
      assertEquals([values, functions], [expected.values, expected.functions]);
      // 0.3 has computed them from the remaining TTLs.
      for (const [key, ms] of Object.entries(expiryTimes)) {
        assertAlmostEquals(ms, expected.expiryTimes[key]!, release === "0.3" ? 60_000 : 0);
      }
    });
  });

  Deno.test(`a queue of ${release} that was killed with grants and outbox rows is whole, and goes on`, async () => {
    const fixture = loadFixture(`${release}-queue`);
    await using temp = await TempDirectory.make();
    await using up = upWithRedis(fixture, `${temp.path}/cluster`);
    await ready(up);
    const address = await up.ready("redis");
    const { added } = await assertWholeQueue(address, JSON.parse(fixture.notes["acknowledged"]!));
    await using load = new QueueLoad(address);
    await load.more(20);
    await load.stop();
    assertEquals((await assertWholeQueue(address, load.acknowledged)).added, added + load.adds);
  });
}
