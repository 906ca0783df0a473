/**
 * Makes the fixtures in this directory with the released programs, which it takes from git's history:
 *
 *     scripts/deno run --allow-all tests/releases/make.ts [NAME...]
 *
 * Fixtures never change once committed. Run this for a new release only. It needs Java and ZooKeeper.
 * `make_guarded.ts` makes those with revoked logins.
 */

import { eventually, KvProcess, runKv, TempDirectory } from "../e2e/harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "../e2e/harness/servers.ts";
import { archiveOfLoneServer } from "./make_archive.ts";
import { binary, bytesOf, filesIn, type Fixture, packed, type Recorded, saveFixture } from "./fixtures.ts";
import { Connection } from "./connection.ts";
import { QueueLoad } from "./queue.ts";
import { describe, writeAllTypes } from "./redis_data.ts";
import {
  DATABASES,
  describeServer,
  logIn,
  PASSWORD,
  PEER_HOSTS,
  peerFlags,
  writeDataOf,
} from "./server_data.ts";
import { checkOut, releaseIn } from "./sources.ts";
import { type Release } from "./releases.ts";

/** Ten years: the tests must find these keys alive. */
const LONG_TTL_MS = 10 * 365 * 86_400_000;

/** The part of the client that all releases have in their sources. */
interface Client extends Disposable {
  put(key: Uint8Array, value: Uint8Array, options?: { ttlMs: number }): Promise<{ version: number }>;
  delete(key: Uint8Array): Promise<{ version: number }>;
  ring(): Promise<{ slots: { isr: unknown[] }[] }>;
}

/** Writes through a release's own client, and records what it acknowledges. */
class Writes {
  readonly #entries = new Map<string, Recorded>();
  readonly #deleted = new Map<string, Recorded>();

  async put(client: Client, key: string, value: string, ttlMs?: number): Promise<void> {
    const { version } = await client.put(bytesOf(key), bytesOf(value), ttlMs ? { ttlMs } : undefined);
    this.#deleted.delete(key);
    this.#entries.set(key, { key, value, version, ...ttlMs ? { hasTtl: true } : {} });
  }

  /** Creates, updates and deletes keys. Each round changes some of the round before. */
  async round(client: Client, round: number): Promise<void> {
    for (let i = 0; i < 24; i++) {
      await this.put(client, `key-${12 * round + i}`, `value ${i} of round ${round}`);
    }
    await this.put(client, `\x00\xff\xfe\n${round}`, "\x00\x80\xff binary");
    await this.put(client, `empty-${round}`, "");
    for (const key of [`key-${12 * round + 1}`, `key-${6 * round}`]) {
      const { version } = await client.delete(bytesOf(key));
      if (this.#entries.delete(key)) this.#deleted.set(key, { key, value: "", version });
    }
  }

  get recorded(): Pick<Fixture, "entries" | "deleted"> {
    const entries = [...this.#entries.values()].sort((a, b) => a.key < b.key ? -1 : 1);
    return { entries, deleted: [...this.#deleted.values()] };
  }
}

async function connectTo(tree: string, address: string, replicas: number): Promise<Client> {
  const module = releaseIn(tree) === "0.1" ? "client" : "load";
  const client: Client = (await import(`${tree}/tests/e2e/harness/${module}.ts`)).openClient([address]);
  const inSync = async () => (await client.ring()).slots.every(({ isr }) => isr.length >= replicas);
  await eventually("all replicas are in sync", inSync);
  return client;
}

/** `kv up` of 0.1: one run that ends with a checkpoint, and one that ends with kill -9. */
async function oldUp(tree: string, cwd: string): Promise<Fixture> {
  const writes = new Writes();
  for (const round of [0, 1]) {
    await using up = new KvProcess(["up", "--addr", "127.0.0.1:"], { program: `${tree}/scripts/kv`, cwd });
    await up.errorLine(/ready/);
    using client = await connectTo(tree, await up.ready("master"), 3);
    await writes.round(client, round);
    if (round === 0) await writes.put(client, "large", "0123456789".repeat(7000));
    else await up.kill();
  }
  return { files: filesIn(`${cwd}/kv-data`), flags: [], ...writes.recorded, notes: {} };
}

/** Servers of 0.1 on ZooKeeper, with other settings. A standby has replaced `data1`; then all are killed. */
async function oldServers(tree: string, cwd: string): Promise<Fixture> {
  const { Ensemble } = await import(`${tree}/tests/e2e/harness/ensemble.ts`);
  await using running = new AsyncDisposableStack();
  const ensemble = running.use(await Ensemble.start(cwd, 1));
  const flags = ["--msn", "13", "--levels", "1"];
  const start = async (role: string, ...more: string[]) => {
    const args = [role, "--addr", "127.0.0.1:", "--zk", ensemble.addresses, ...flags, ...more];
    const server = running.use(new KvProcess(args, { program: `${tree}/scripts/kv`, cwd }));
    await server.ready(role);
    return server;
  };
  const master = await start("master", "--replicas", "1");
  const [data1, ...others] = [
    await start("data", "--data", "nodes/data1"),
    await start("data", "--data", "nodes/data2"),
    await start("standby", "--data", "nodes/sb1"),
    await start("standby", "--data", "nodes/sb2"),
  ];
  const address = await master.ready("master");
  using client = await connectTo(tree, address, 2);
  const writes = new Writes();
  await writes.round(client, 0);
  await data1.kill();
  await Promise.any(others.slice(1).map((standby) => standby.ready("data")));
  await writes.round(client, 1);
  await Promise.all([master, ...others].map((server) => server.kill()));
  const ring: string = await ensemble.read("/kv/ring");
  return { files: filesIn(`${cwd}/nodes`), flags, ...writes.recorded, notes: { ring } };
}

/**
 * Directories that the storage engine of 0.1 left on its simulated disk when the power failed: with torn writes,
 * compactions, truncations and snapshots. `notes` has what that engine reads from each, with all records committed.
 */
async function oldPowerLosses(tree: string): Promise<Fixture> {
  const { play, randomStep } = await import(`${tree}/tests/unit/storage_script.ts`);
  const { commitAll, contentOf, openOn, seeded, TestClock } = await import(
    `${tree}/tests/unit/storage_world.ts`
  );
  const { SimDisk } = await import(`${tree}/tests/sim/world/disk.ts`);
  const files: Record<string, readonly [number, string]> = {};
  const notes: Record<string, string> = {};
  for (let seed = 1; seed <= 24; seed++) {
    const random = seeded(seed);
    const disk = new SimDisk(new TestClock(), random);
    Object.assign(disk.faults, { sectorBytes: 128, changesLeft: seed === 1 ? 18 : 30 + random.below(200) });
    await play(disk, Array.from({ length: 150 }, () => randomStep(random)), { syncNowBytesMax: 0 });
    const left = disk.crash();
    for (const path of left.paths()) files[`${seed}/${path}`] = packed(left.content(path));
    const engine = await openOn(left);
    commitAll(engine);
    notes[seed] = contentOf(engine);
  }
  return { files, flags: [], entries: [], deleted: [], notes };
}

/** `kv up` of 0.2 with TTLs and a user, and a backup of it. Its second run ends with kill -9. */
async function upWithBackup(tree: string, cwd: string): Promise<Fixture> {
  const options = { program: `${tree}/scripts/kv`, cwd };
  const flags = ["--msn", "13"];
  const writes = new Writes();
  const notes = { backup: "" };
  for (const round of [0, 1]) {
    await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--http", "127.0.0.1:", ...flags], options);
    await up.errorLine(/^kv is ready/);
    const address = await up.ready("master");
    const kv = async (...args: string[]): Promise<string> => {
      const { code, out, err } = await runKv([...args, "--addr", address], options);
      if (code !== 0) throw new Error(err);
      return out;
    };
    using client = await connectTo(tree, address, 3);
    await writes.round(client, round);
    await writes.put(client, `ttl-${round}`, "expires", LONG_TTL_MS);
    if (round === 0) continue;
    await kv("user", "add", "alice");
    await kv("user", "allow", "alice", "read", "key-");
    await kv("backup", "backup.kv");
    notes.backup = binary(Deno.readFileSync(`${cwd}/backup.kv`));
    await up.kill();
  }
  return { files: filesIn(`${cwd}/kv-data`), flags, ...writes.recorded, notes };
}

const TWO_NODES = ["--msn", "13", "--masters", "1", "--standbys", "0"];

/** Runs `kv up` with a Redis port during `use`. */
async function withRedis<T>(tree: string, cwd: string, use: (up: KvProcess) => Promise<T>): Promise<T> {
  const ports = ["--addr", "--http", "--redis"].flatMap((flag) => [flag, "127.0.0.1:"]);
  await using up = new KvProcess(["up", ...ports, ...TWO_NODES], { program: `${tree}/scripts/kv`, cwd });
  await up.errorLine(/^kv is ready/);
  using _ = await connectTo(tree, await up.ready("master"), 2);
  return await use(up);
}

/** All Redis types, and a backup of them. The first run ends with a checkpoint, the second with kill -9. */
async function upWithAllTypes(tree: string, cwd: string): Promise<Fixture> {
  const notes = { backup: "", description: "" };
  for (const round of [0, 1]) {
    await withRedis(tree, cwd, async (up) => {
      using redis = new Connection(await up.ready("redis"));
      await writeAllTypes(redis, round);
      if (round === 0) return;
      notes.description = JSON.stringify(await describe(redis));
      const args = ["backup", "backup.kv", "--addr", await up.ready("master")];
      const { code, err } = await runKv(args, { program: `${tree}/scripts/kv`, cwd });
      if (code !== 0) throw new Error(err);
      notes.backup = binary(Deno.readFileSync(`${cwd}/backup.kv`));
      await up.kill();
    });
  }
  return { files: filesIn(`${cwd}/kv-data`), flags: TWO_NODES, entries: [], deleted: [], notes };
}

/** kill -9 under a queue's load. tests/unit/upgrade/fixtures_test.ts tells whether it has left grants and outbox rows. */
function busyQueue(tree: string, cwd: string): Promise<Fixture> {
  return withRedis(tree, cwd, async (up) => {
    const load = new QueueLoad(await up.ready("redis"));
    await load.more(100);
    await up.kill();
    await load.stop();
    const notes = { acknowledged: JSON.stringify(load.acknowledged) };
    return { files: filesIn(`${cwd}/kv-data`), flags: TWO_NODES, entries: [], deleted: [], notes };
  });
}

/** A standalone `kv server` with a password, and a backup of it. Its first run ends with SIGTERM, the second with kill -9. */
async function loneServer(tree: string, cwd: string, layout: string[] = []): Promise<Fixture> {
  const options = { program: `${tree}/scripts/kv`, cwd, via: ["env", `KV_REDIS_PASSWORD=${PASSWORD}`] };
  const notes = { backup: "", description: "" };
  for (const round of [0, 1]) {
    const flags = ["--bind", ownHost(1), "--addr", "127.0.0.1:", ...DATABASES, ...layout];
    await using server = new ServerMachine(flags, options);
    using redis = await logIn(await server.process.ready("redis"));
    await writeDataOf(releaseIn(tree), redis, round);
    if (round === 0) {
      await server.stop();
      continue;
    }
    notes.description = JSON.stringify(await describeServer(redis));
    const [, address] = await server.process.errorLine(/KV_ADDR=([^;]+)/);
    const { code, err } = await runKv(["backup", "backup.kv", "--addr", address!], options);
    if (code !== 0) throw new Error(err);
    notes.backup = binary(Deno.readFileSync(`${cwd}/backup.kv`));
  }
  return { files: filesIn(`${cwd}/kv-server`, "kv-server/"), flags: layout, entries: [], deleted: [], notes };
}

/**
 * Three `kv server --peers` with a password, and their ZooKeepers. The first run ends with an orderly shutdown, and the
 * second with kill -9 of all three.
 */
async function threeMachines(tree: string, cwd: string): Promise<Fixture> {
  Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);
  const options = { program: `${tree}/scripts/kv` };
  const notes = { description: "" };
  for (const round of [0, 1]) {
    await using running = new AsyncDisposableStack();
    const machines = PEER_HOSTS.map((host) => new ServerMachine(peerFlags(`${cwd}/machines`, host), options));
    for (const machine of machines) running.use(machine);
    await Promise.all(machines.map(({ process }) => process.ready("redis")));
    using redis = await logIn(`${await settledOwner(PEER_HOSTS)}:6379`);
    await writeDataOf(releaseIn(tree), redis, round);
    if (round === 0) {
      for (const machine of machines) await machine.stop();
      continue;
    }
    notes.description = JSON.stringify(await describeServer(redis));
    await Promise.all(machines.map(({ process }) => process.kill()));
  }
  return { files: filesIn(`${cwd}/machines`), flags: [], entries: [], deleted: [], notes };
}

const MAKERS: Readonly<Record<string, (tree: string, cwd: string) => Promise<Fixture>>> = {
  "0.1-up": oldUp,
  "0.1-servers": oldServers,
  "0.1-power-losses": oldPowerLosses,
  "0.2-up": upWithBackup,
  "0.3-up": upWithAllTypes,
  "0.3-queue": busyQueue,
  "0.4-server": loneServer,
  "0.4-peers": threeMachines,
  "0.5-up": upWithAllTypes,
  "0.5-queue": busyQueue,
  "0.5-server": loneServer,
  "0.5-peers": threeMachines,
  "0.5-archive": archiveOfLoneServer,
  "0.6-up": upWithAllTypes,
  "0.6-queue": busyQueue,
  "0.6-server": loneServer,
  "0.6-peers": threeMachines,
  "0.6-archive": archiveOfLoneServer,
  "0.7-up": upWithAllTypes,
  "0.7-queue": busyQueue,
  "0.7-server": loneServer,
  "0.7-shards": (tree, cwd) => loneServer(tree, cwd, ["--shards", "3"]),
  "0.7-peers": threeMachines,
  "0.7-archive": archiveOfLoneServer,
  "0.8-up": upWithAllTypes,
  "0.8-queue": busyQueue,
  "0.8-server": loneServer,
  "0.8-shards": (tree, cwd) => loneServer(tree, cwd, ["--shards", "3"]),
  "0.8-peers": threeMachines,
  "0.8-archive": archiveOfLoneServer,
  "0.9-up": upWithAllTypes,
  "0.9-queue": busyQueue,
  "0.9-server": loneServer,
  "0.9-shards": (tree, cwd) => loneServer(tree, cwd, ["--shards", "3"]),
  "0.9-peers": threeMachines,
  "0.9-archive": archiveOfLoneServer,
};

/** Runs this script again with the release's deno.json, so that the release's modules find their libraries. */
async function makeInRelease(name: string): Promise<void> {
  await using directory = await TempDirectory.make();
  const tree = await checkOut(name.split("-")[0] as Release, directory.path);
  const { success } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", "--config", `${tree}/deno.json`, import.meta.filename!, name],
    env: { KV_DENO: Deno.execPath(), KV_RELEASE_TREE: tree },
  }).spawn().status;
  if (!success) throw new Error(`${name} was not made`);
}

const tree = Deno.env.get("KV_RELEASE_TREE");
for (const name of Deno.args.length > 0 ? Deno.args : Object.keys(MAKERS)) {
  if (tree === undefined) await makeInRelease(name);
  else saveFixture(name, await MAKERS[name]!(tree, `${tree}/..`));
}
Deno.exit();
