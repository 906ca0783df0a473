/** An operator's routine on three machines with six shards: an import, a rolling restart, a kill, a backup and a restore. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Counter } from "../harness/counter.ts";
import { Jobs } from "../harness/jobs.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { freePort } from "../harness/ports.ts";
import { CLIENT_TIMEOUT_MS, eventually, KvProcess, TempDirectory } from "../harness/process.ts";
import { Connection, range } from "../../releases/connection.ts";
import { describe, writeAllTypes } from "../../releases/redis_data.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";

const SHARDS = 6;
/** This many keys leave no shard empty. */
const KEYS = 200;
const POLL_MS = 1000;

async function logIn(address: string, { password }: Peers): Promise<Connection> {
  const redis = new Connection(address);
  await redis.send("AUTH", password);
  return redis;
}

/** Runs a command of kv that must succeed, and returns its standard output. */
async function kv(peers: Peers, ...args: string[]): Promise<string> {
  const { code, out, err } = await peers.kv(...args);
  assertEquals(code, 0, out + err);
  return out;
}

/** Waits until the table of `kv status` shows that each machine serves the same number of shards. */
async function evenShares(peers: Peers): Promise<void> {
  await peers.whole();
  await eventually("each machine owns a third of the shards", async () => {
    const status = await kv(peers, "status");
    const owners = [...status.matchAll(/^\d+ +\d+-\d+ +(\S+):\d+ +serving /gm)].map(([, host]) => host);
    for (const address of peers.addresses) {
      assertEquals(owners.filter((owner) => owner === address).length, SHARDS / 3, status);
    }
    return true;
  }, POLL_MS);
}

/** Follows a Redis with keys of all types, which gets further writes during the import. */
async function importFromRedis(peers: Peers, target: Connection, directory: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const port = `${freePort()}`;
  const flags = ["--bind", "127.0.0.1", "--port", port, "--dir", directory, "--save", ""];
  await stack.use(new KvProcess(flags, { program: REFERENCE_REDIS })).line(/Ready to accept connections/);
  const source = stack.use(new Connection(`127.0.0.1:${port}`));
  await writeAllTypes(source, 0);
  const url = `redis://127.0.0.1:${port}`;
  const copy = stack.use(peers.startKv("import", url, "--follow"));
  await copy.errorLine(/^following /);
  await writeAllTypes(source, 1);
  await source.send("MSET", ...range(KEYS).flatMap((i) => [`key:${i}`, `${i}`]));
  assertEquals(await source.send("WAIT", "1", "0"), 1);
  await target.send("REPLICAOF", "NO", "ONE");
  assertEquals(await copy.ended(), 0, copy.err);
  assertMatch(await kv(peers, "compare", url), /^all \d{3,} keys are equal/);
}

/** No command fails or counts twice, and no job is lost. */
async function restartUnderLoad(peers: Peers, proxy: string): Promise<void> {
  await using jobs = new Jobs(peers, proxy, "{mail}");
  using redis = await logIn(proxy, peers);
  await using counter = new Counter(redis);
  await jobs.served();
  const [first] = peers.machines;
  const ends = [
    ...peers.machines.map((machine) => ({ machine, end: () => machine.stop() })),
    { machine: first!, end: () => first!.kill() },
  ];
  for (const { machine, end } of ends) {
    await eventually("the machine may stop", () => peers.canStop(machine), POLL_MS);
    await end();
    await jobs.served();
    machine.start();
    await evenShares(peers);
    await jobs.served();
  }
  await counter[Symbol.asyncDispose]();
  assertEquals(counter.failures, []);
  await jobs.stopAdding();
  assertEquals(await jobs.missing(), []);
  await jobs.completed();
}

async function backUpAndRestore(peers: Peers, redis: Connection, file: string): Promise<void> {
  const before = await describe(redis);
  await kv(peers, "backup", file);
  await redis.send("FLUSHALL");
  await redis.send("FUNCTION", "FLUSH");
  await kv(peers, "restore", file);
  const after = await describe(redis);
  assertEquals(after.functions, before.functions);
  for (const [key, value] of Object.entries(before.values)) {
    // The queue has keys that expire within seconds.
    if (key.includes("bull:") && before.expiryTimes[key] !== -1) continue;
    assertEquals(after.values[key], value, key);
    assertEquals(after.expiryTimes[key], before.expiryTimes[key], key);
  }
}

Deno.test("shards: an operator's routine on three machines", needs("zookeeper", "redis-8"), async (t) => {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await TempDirectory.make()).path;
  const options = { directory, shards: SHARDS, timeoutMs: CLIENT_TIMEOUT_MS };
  const peers = stack.use(await Peers.prepare(loopbackPlaces(), options));
  await peers.start();
  const proxy = await stack.use(peers.startProxy()).ready("redis");
  const redis = stack.use(await logIn(proxy, peers));
  const step = async (name: string, act: () => Promise<void>) => {
    const hasPassed = await t.step(name, act);
    assert(hasPassed, peers.machines.map(({ place, log }) => `\n--- ${place.name}\n${log}`).join(""));
  };

  await step("the founders get even shares", () => evenShares(peers));
  await step("an import follows a Redis", () => importFromRedis(peers, redis, directory));
  await step(
    "the shares are even after each restart, and after a kill",
    () => restartUnderLoad(peers, proxy),
  );
  await step("a backup undoes a flush", () => backUpAndRestore(peers, redis, `${directory}/backup.kv`));
});
