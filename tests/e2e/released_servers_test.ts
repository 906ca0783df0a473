/** Today's `kv server` on what earlier ones have left: a standalone server's directory, a backup, an archive, and three machines. */

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";
import { readSavedNode } from "../../core/coordination/embedded.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { AUTOMATIC_LEVEL, OLDEST_LEVEL } from "../../core/ring/features.ts";
import { bytesOf, filesIn, type Fixture, loadFixture, unpack } from "../releases/fixtures.ts";
import {
  assertUser,
  DATABASES,
  describeServer,
  logIn,
  PASSWORD,
  PEER_HOSTS,
  peerFlags,
  reservePeerHosts,
  type ServerDescription,
} from "../releases/server_data.ts";
import { eventually, runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";
import { releasesFrom } from "../releases/releases.ts";

// kv's commands read it there.
Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);

const RELEASES = releasesFrom("0.4");
const LONE_SERVERS = [
  ...RELEASES.map((release) => `${release}-server`),
  ...releasesFrom("0.7").map((release) => `${release}-shards`),
];

/** 0.4 computed the expiry times in its backup from TTLs, so its latency has moved them. */
const RESTORE_SLACK_MS: Record<string, number> = { "0.4-server": 60_000 };

/** The server has every key, value, expiry time, function and user that the release had. */
async function assertWhole(server: ServerMachine, { notes }: Fixture, slackMs = 0): Promise<void> {
  const address = await server.process.ready("redis");
  const found = await eventually("the keys are served", async () => {
    using redis = await logIn(address);
    return await describeServer(redis);
  });
  const expected: ServerDescription = JSON.parse(notes["description"]!);
  assertEquals(Object.keys(found.values).sort(), Object.keys(expected.values).sort());
  for (const [key, value] of Object.entries(expected.values)) {
    assertEquals(found.values[key], value, key);
    assertAlmostEquals(found.expiryTimes[key]!, expected.expiryTimes[key]!, slackMs, key);
  }
  for (const [key, [stays, expires]] of Object.entries(expected.fieldExpiryTimes)) {
    assertEquals(found.fieldExpiryTimes[key]![0], stays, key);
    assertAlmostEquals(found.fieldExpiryTimes[key]![1], expires, slackMs, key);
  }
  assertEquals(found.functions, expected.functions);
  assertEquals(found.searches, expected.searches);
  await assertUser(address, 0);
  await assertUser(address, 1);
}

function startAlone(directory: string, ...flags: string[]): ServerMachine {
  return new ServerMachine(["--bind", ownHost(1), "--addr", "127.0.0.1:", "--dir", directory, ...flags]);
}

for (const name of LONE_SERVERS) {
  Deno.test(`${name} has all its data after kill -9`, async () => {
    const fixture = loadFixture(name);
    await using directory = await TempDirectory.make();
    unpack(fixture, systemDisk, directory.path);
    await using server = startAlone(directory.path, ...fixture.flags);
    await assertWhole(server, fixture);
  });
}

/** Writes a file of Redis beside the store, which the store knows as release 0.9 has recorded that. */
function addKnownFile(directory: string, name: string): void {
  Deno.writeTextFileSync(`${directory}/${name}`, "REDIS");
  Deno.utimeSync(`${directory}/${name}`, 1, 1);
  Deno.writeTextFileSync(`${directory}/kv-server/known-files`, `5@1000 "${name}"\n`, { append: true });
}

/** The modes and contents of all that is below the directory. */
function stateOf(directory: string) {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const modes = Object.fromEntries(names.map((name) => [name, Deno.statSync(`${directory}/${name}`).mode]));
  return { modes, files: filesIn(directory) };
}

/** Asserts that the server which `start` starts is refused, and leaves the directory as it is. */
async function assertRefusal(directory: string, reason: RegExp, start: () => ServerMachine): Promise<void> {
  const before = stateOf(directory);
  await using refused = start();
  await refused.process.errorLine(reason);
  assertEquals(await refused.process.ended(), 6);
  assertEquals(stateOf(directory), before);
}

const REPLICAOF = ["--replicaof", ownHost(2), "6379"];

Deno.test("a refusal changes nothing in the directory of the previous release", async () => {
  const fixture = loadFixture(`${RELEASES.at(-1)}-server`);
  await using directory = await TempDirectory.make();
  const { path } = directory;
  const start = (...flags: string[]) => startAlone(path, ...fixture.flags, ...flags);
  unpack(fixture, systemDisk, path);
  Deno.chmodSync(`${path}/kv-server`, 0o755);
  addKnownFile(path, "former.rdb");
  await assertRefusal(path, /whose data would replace the \d+ keys/, () => start(...REPLICAOF));
  Deno.writeTextFileSync(`${path}/dump.rdb`, "REDIS of another day");
  await assertRefusal(path, /Redis would load/, start);
});

Deno.test("a refusal of a first start leaves no store", async () => {
  await using directory = await TempDirectory.make();
  const { path } = directory;
  Deno.writeTextFileSync(`${path}/nodes.conf`, "");
  await assertRefusal(path, /a node of a Redis Cluster/, () => startAlone(path, "--cluster-enabled", "yes"));
});

Deno.test("a log that kv may not move is refused before anything changes", needs("root"), async () => {
  const fixture = loadFixture(`${RELEASES.at(-1)}-server`);
  await using directory = await TempDirectory.make();
  const { path } = directory;
  const args = ["--bind", ownHost(1), "--addr", "127.0.0.1:", "--dir", path, "--appendonly", "yes"];
  const start = () =>
    new ServerMachine([...args, ...fixture.flags], { via: ["setpriv", "--bounding-set=-dac_override"] });
  const reason = /cannot move Redis' append-only log .* permission denied/;
  Deno.mkdirSync(`${path}/appendonlydir`, { mode: 0o555 });
  Deno.writeTextFileSync(`${path}/appendonly.aof`, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n");
  await assertRefusal(path, reason, start);
  unpack(fixture, systemDisk, path);
  addKnownFile(path, "appendonly.aof");
  await assertRefusal(path, reason, start);
  Deno.chmodSync(`${path}/appendonlydir`, 0o755);
  await using server = start();
  await assertWhole(server, fixture);
});

Deno.test("a start that is refused leaves the ring at the level of the previous release", async () => {
  const fixture = loadFixture(`${RELEASES.at(-1)}-server`);
  await using directory = await TempDirectory.make();
  unpack(fixture, systemDisk, directory.path);
  // This log cannot be moved aside, since there is no place for its tombstone.
  addKnownFile(directory.path, "appendonly.aof");
  Deno.symlinkSync("missing", `${directory.path}/appendonlydir`);
  const storedLevel = () =>
    JSON.parse(readSavedNode(systemDisk, `${directory.path}/kv-server/coordinator`, "/kv/ring")!.data).level;
  await using refused = startAlone(directory.path, ...fixture.flags);
  await refused.process.errorLine(/cannot move Redis' append-only log/);
  await refused.process.ended();
  assertEquals(storedLevel(), OLDEST_LEVEL);
  Deno.removeSync(`${directory.path}/appendonlydir`);
  await using server = startAlone(directory.path, ...fixture.flags);
  await assertWhole(server, fixture);
  await eventually("the level is raised", () => storedLevel() === AUTOMATIC_LEVEL);
});

for (const name of ["archive-1", ...releasesFrom("0.5").map((release) => `${release}-archive`)]) {
  Deno.test(`${name} is verified, and restored whole`, async () => {
    const fixture = loadFixture(name);
    await using directory = await TempDirectory.make();
    const archive = `${directory.path}/archive`;
    const keys = `${directory.path}/keys`;
    unpack(fixture, systemDisk, archive);
    Deno.writeTextFileSync(keys, fixture.notes["keys"]!);
    const { out, err } = await runKv([
      "archive",
      "verify",
      archive,
      "--archive-key",
      keys,
      "--output",
      "json",
    ]);
    const { complete, bases } = JSON.parse(out);
    assertEquals([complete, bases], [true, 2], err);
    await using server = startAlone(
      `${directory.path}/data`,
      "--restore-from",
      archive,
      "--restore-key",
      keys,
      "--at",
      "round-1",
      ...DATABASES,
    );
    await assertWhole(server, fixture);
  });
}

for (const name of LONE_SERVERS) {
  Deno.test(`a backup of ${name} is verified, and restored whole`, async () => {
    const fixture = loadFixture(name);
    await using directory = await TempDirectory.make();
    const path = `${directory.path}/backup.kv`;
    Deno.writeFileSync(path, bytesOf(fixture.notes["backup"]!));
    await using server = startAlone(directory.path, ...DATABASES);
    const [, address] = await server.process.errorLine(/KV_ADDR=([^;]+)/);
    for (const args of [["backup", path, "--verify"], ["restore", path, "--addr", address!]]) {
      const { code, err } = await runKv(args);
      assertEquals(code, 0, err);
    }
    await assertWhole(server, fixture, RESTORE_SLACK_MS[name]);
  });
}

for (const release of RELEASES) {
  Deno.test(
    `three machines of ${release} have all their data after a power loss`,
    needs("zookeeper"),
    async () => {
      const fixture = loadFixture(`${release}-peers`);
      await using stack = new AsyncDisposableStack();
      stack.use(await reservePeerHosts());
      const { path } = stack.use(await TempDirectory.make());
      unpack(fixture, systemDisk, path);
      const machines = PEER_HOSTS.map((host) => stack.use(new ServerMachine(peerFlags(path, host))));
      await Promise.all(machines.map(({ process }) => process.ready("redis")));
      const owner = machines[PEER_HOSTS.indexOf(await settledOwner(PEER_HOSTS))]!;
      await assertWhole(owner, fixture);

      // The failover needs the ZooKeepers of the other two, and shows what another replica has.
      await owner.process.kill();
      const survivor = machines.find((machine) => machine !== owner)!;
      await assertWhole(survivor, fixture);
      await eventually("two machines take a write", async () => {
        using redis = await logIn(await survivor.process.ready("redis"));
        return await redis.send("SET", "later", "1");
      });
      if (release !== RELEASES.at(-1)) return;

      // A machine that has joined counts as upgraded, so it must ask its peers before that.
      const host = PEER_HOSTS[machines.indexOf(owner)]!;
      const start = () => new ServerMachine([...peerFlags(path, host), ...REPLICAOF]);
      await assertRefusal(`${path}/${host}`, /whose data would replace/, start);
    },
  );
}
