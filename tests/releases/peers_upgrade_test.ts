/** Three machines of the last release are upgraded one at a time, while its clients and today's write. */

import { assert, assertEquals } from "@std/assert";
import { Connection } from "./connection.ts";
import { Searcher } from "./searcher.ts";
import {
  DATABASES,
  describeServer,
  searchReplies,
  type ServerDescription,
  writeDataOf,
} from "./server_data.ts";
import { checkOut, openReleasedClient } from "./sources.ts";
import { Counter } from "../e2e/harness/counter.ts";
import { Jobs } from "../e2e/harness/jobs.ts";
import { Load, openObserver } from "../e2e/harness/load.ts";
import { loopbackPlaces, type Peer, Peers, type PeersOptions } from "../e2e/harness/peers.ts";
import { CLIENT_TIMEOUT_MS, eventually, TempDirectory } from "../e2e/harness/process.ts";
import { needs } from "../runner/tools.ts";
import { LAST_RELEASE } from "./releases.ts";
import { PORTS } from "../../core/platform/server_ports.ts";
import { AUTOMATIC_LEVEL } from "../../core/ring/features.ts";

const OPERATIONS = 50;

async function connect(address: string, { password }: Peers): Promise<Connection> {
  const redis = new Connection(address);
  await redis.send("AUTH", password);
  return redis;
}

/** The load has added further keys. */
function assertKept(after: ServerDescription, before: ServerDescription): void {
  for (const [key, value] of Object.entries(before.values)) {
    assertEquals([after.values[key], after.expiryTimes[key]], [value, before.expiryTimes[key]], key);
  }
  assertEquals([after.functions, after.fieldExpiryTimes], [before.functions, before.fieldExpiryTimes]);
  assertEquals(after.searches, before.searches);
}

/** The level of the ring that the machine has last stored. */
function levelOf({ directory }: Peer): number {
  return JSON.parse(Deno.readTextFileSync(`${directory}/kv-server/node/ring.json`)).level;
}

/** Starts a load on the released native client, and one on today's. They log in by certificate, so they need TLS. */
async function startNativeLoads(
  stack: AsyncDisposableStack,
  tree: string,
  { addresses, tls }: Peers,
): Promise<Load[]> {
  if (tls === undefined) return [];
  const servers = addresses.map((host) => `${host}:${PORTS.node.number}`);
  const released = stack.use(await openReleasedClient(tree, servers, tls));
  const current = stack.use(openObserver(servers, tls)).client;
  return [stack.use(new Load(released, "released")), stack.use(new Load(current))];
}

interface Scenario extends Pick<PeersOptions, "tls" | "shards"> {
  /** When the machine that owns slots at the start is upgraded. */
  readonly owner: "first" | "last";
}

async function upgrade(t: Deno.TestContext, { owner, ...options }: Scenario): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.use(await TempDirectory.make()).path;
  const tree = await checkOut(LAST_RELEASE, directory);
  const program = `${tree}/scripts/kv`;
  const peers = stack.use(
    await Peers.prepare(loopbackPlaces(), {
      directory,
      program,
      timeoutMs: CLIENT_TIMEOUT_MS,
      flags: DATABASES,
      ...options,
    }),
  );
  const [firstOwner] = peers.owners(await peers.start());
  const releasedLevel = Math.max(...peers.machines.map(levelOf));
  const proxy = await stack.use(peers.startProxy(program)).ready("redis");
  const redis = stack.use(await connect(proxy, peers));
  await writeDataOf(LAST_RELEASE, redis, 0);
  const before = await describeServer(redis);
  const jobs = stack.use(new Jobs(peers, proxy, "upgrade"));
  const counter = stack.use(new Counter(stack.use(await connect(proxy, peers))));
  const searcher = stack.use(new Searcher(stack.use(await connect(proxy, peers)), before.searches));
  const currentProxy = await stack.use(peers.startProxy()).ready("redis");
  const currentCounter = stack.use(new Counter(stack.use(await connect(currentProxy, peers)), "current"));
  const natives = await startNativeLoads(stack, tree, peers);
  const checks = [counter, currentCounter, searcher, ...natives];
  const failures = () => checks.flatMap((check) => check.failures);
  await jobs.served();

  const restart = async (machine: Peer) => {
    machine.start();
    await peers.whole();
    await jobs.served();
    for (const load of natives) await load.more(OPERATIONS);
    assertEquals(await searchReplies(redis), before.searches);
    if (options.tls) return;
    // Unlike the proxy, this machine has today's front end.
    using direct = await connect(`${machine.place.address}:6379`, peers);
    assertEquals(await searchReplies(direct), before.searches);
  };
  const step = async (name: string, act: () => Promise<void>) => {
    const hasPassed = await t.step(name, act);
    assert(hasPassed, peers.machines.map(({ place, log }) => `\n--- ${place.name}\n${log}`).join(""));
  };

  await step("no command of a released or a current client fails or counts twice", async () => {
    const others = peers.machines.filter((machine) => machine !== firstOwner);
    for (const machine of owner === "first" ? [firstOwner!, ...others] : [...others, firstOwner!]) {
      assertEquals(levelOf(machine), releasedLevel, "the level has risen while a released machine is left");
      await machine.stop();
      await jobs.served();
      assertEquals(await searchReplies(redis), before.searches);
      machine.program = undefined;
      await restart(machine);
    }
    await eventually(
      "all have today's level",
      () => peers.machines.every((machine) => levelOf(machine) === AUTOMATIC_LEVEL),
    );
    await peers.whole();
    await jobs.served();
    assertEquals(failures(), []);
  });

  await step("the upgraded cluster fails over, and an empty machine replaces the owner", async () => {
    const [victim] = peers.owners(await peers.whole());
    await victim!.kill();
    await jobs.served();
    Deno.removeSync(victim!.directory, { recursive: true });
    await restart(victim!);
    for (const check of checks) await check[Symbol.asyncDispose]();
    assertEquals(failures(), []);
  });

  await step("after a restart of all, every job and every earlier key is there", async () => {
    await jobs.stopAdding();
    await jobs.completed();
    for (const machine of peers.machines) await machine.stop();
    await peers.start();
    assertEquals(await jobs.missing(), []);
    const laterProxy = await stack.use(peers.startProxy()).ready("redis");
    assertKept(await describeServer(stack.use(await connect(laterProxy, peers))), before);
  });
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "three machines without TLS": { owner: "first" },
  "three machines with TLS": { owner: "last", tls: true },
  "three shards with TLS": { owner: "first", tls: true, shards: 3 },
};

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  Deno.test(
    `a rolling upgrade from ${LAST_RELEASE}: ${name}`,
    needs("zookeeper", "history"),
    (t) => upgrade(t, scenario),
  );
}
