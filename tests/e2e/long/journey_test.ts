/** The manual's steps from a real Redis Cluster to three shards, to six, and back, under a busy queue and counters. */

import { assert, assertEquals } from "@std/assert";
import { eventually, KvProcess, TempDirectory } from "../harness/process.ts";
import { ownHost, ServerMachine } from "../harness/servers.ts";
import { startLibraries } from "../redis/programs.ts";
import { promote, type RedisNode, reports, startRedisCluster } from "../redis/redis_cluster.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";

const THREE = [1, 2, 3].map(ownHost);
const SIX = ownHost(4);
const SHARD_PORT = 7000;
const COUNTERS = 12;

/** The application, over all its runs. */
class Application implements AsyncDisposable {
  readonly #runs: KvProcess[] = [];

  get process(): KvProcess {
    return this.#runs.at(-1)!;
  }

  async start(port: number, ...hosts: string[]): Promise<void> {
    this.#runs.push(startLibraries("journey.mjs", `${port}`, ...hosts));
    await this.works();
  }

  /** Waits for further jobs, and for an increment of each counter. */
  async works(): Promise<void> {
    await this.#prints(/^added /, 30);
    for (let i = 0; i < COUNTERS; i++) await this.#prints(new RegExp(`^counted counter${i} `), 1);
  }

  /** Returns what has followed the prefix in each line so far. */
  printed(prefix: string): string[] {
    const lines = this.#runs.flatMap(({ out }) => out.split("\n").slice(0, -1));
    return lines.filter((line) => line.startsWith(prefix)).map((line) => line.slice(prefix.length));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const run of this.#runs) await run.kill();
  }

  async #prints(pattern: RegExp, more: number): Promise<void> {
    const before = await this.process.lines(pattern, 0);
    await this.process.lines(pattern, before.length + more);
  }
}

async function assertNothingLost(application: Application, queueMaster: RedisNode): Promise<void> {
  // After a lost increment, a counter gives out a value again.
  for (let i = 0; i < COUNTERS; i++) {
    const values = application.printed(`counted counter${i} `).map(Number);
    assert(
      values.every((value, at) => value > (values[at - 1] ?? 0)),
      `counter${i} has gone back: ${values}`,
    );
  }
  application.process.signal("SIGUSR2");
  const jobs = application.printed("added ");
  await eventually("every acknowledged job is completed", async () => {
    const results = await queueMaster.send(jobs.map((id) => ["HGET", `bull:{b}:${id}`, "returnvalue"]));
    return jobs.every((id, i) => results[i]!.text === JSON.stringify(id));
  }, 1000);
}

Deno.test("the whole journey loses no acknowledged write", needs("redis-8", "zookeeper"), async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const startServer = (host: string, ...flags: string[]) =>
    stack.use(
      new ServerMachine([
        "--bind",
        host,
        "--dir",
        `${path}/${host}`,
        "--shard-port",
        `${SHARD_PORT}`,
        "--protected-mode",
        "no",
        ...flags,
      ]),
    );
  const kv = (hosts: readonly string[], ...args: string[]) =>
    stack.use(new KvProcess([...args, "--addr", hosts.join()]));
  const three = THREE.map((host) => startServer(host, "--peers", THREE.join(), "--shards", "3"));
  const { masters: [first], replica } = await startRedisCluster(stack, REFERENCE_REDIS);
  for (const { process } of three) await process.ready("redis");
  await eventually(
    "the machines are in sync",
    async () => await kv(THREE, "admin", "can-stop", `${THREE[0]}:9666`).ended() === 0,
    1000,
  );
  const application = stack.use(new Application());
  await application.start(first.port, "127.0.0.1");

  // In, through a failover on each side.
  const wayIn = kv(THREE, "import", first.url, "--follow");
  await wayIn.errorLine(/^caught up/);
  await promote(replica);
  await application.works();
  await three[0]!.process.kill();
  const mark = crypto.randomUUID();
  await replica.call("SET", "{b}mark", mark);
  await three[1]!.replies("GET {b}mark", new RegExp(mark));
  await application.works();
  await application.process.kill();
  await three[1]!.replies("REPLICAOF NO ONE", /^\+OK/);
  assertEquals(await wayIn.ended(), 0, wayIn.err);
  const six = startServer(SIX, "--shards", "6", "--addr", `${SIX}:9666`);
  await application.start(SHARD_PORT, ...THREE);

  // To six shards, while nobody stops the writers.
  await six.process.ready("redis");
  const growth = kv(THREE, "export", `redis://${SIX}`, "--follow", "--final", "--pause-max", "20s");
  assertEquals(await growth.ended(), 0, growth.err);
  for (const { process } of [application, ...three]) await process.kill();
  await application.start(SHARD_PORT, SIX);

  // Back, through the loss of the master in the URL.
  await reports(first, /master_link_status:up/, "INFO");
  const wayBack = kv([SIX], "export", replica.url, "--follow", "--replace");
  await wayBack.errorLine(/keys were copied/);
  await replica.process.kill();
  await promote(first, "TAKEOVER");
  await application.works();
  await application.process.kill();
  await six.replies("SET {b}mark last", /^\+OK/);
  await reports(first, /^last$/, "GET", "{b}mark");
  await eventually(
    "the export has caught up",
    () => /^equal: (?![^]*^behind)/m.test(wayBack.out),
  );
  wayBack.signal("SIGTERM");
  assertEquals(await wayBack.ended(), 0, wayBack.err);
  await application.start(first.port, "127.0.0.1");

  await assertNothingLost(application, first);
});
