/** The coordinator loses its data while all servers are stopped, and an empty node then founds a new cluster. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { healthOf } from "../../../core/health/health.ts";
import { Master } from "../../../core/master/master.ts";
import { DataNode } from "../../../core/node/data_node.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Directories } from "../../../core/server/directories.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SimCoordinator } from "../../sim/world/coordinator.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SimEnsemble } from "../../sim/world/ensemble.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { World } from "../client/world.ts";
import { LEVEL } from "../../../core/ring/features.ts";
import { troublesOf } from "../../../core/platform/troubles.ts";

const CONFIG = { ...defaultConfig(), msn: 13 };
const KEYS = Array.from({ length: 20 }, (_, i) => `key${i}`);

/** Machines that keep their disks, and a coordinator that can be replaced by an empty one. */
class Site extends World {
  #ensemble = new SimEnsemble(this.scheduler, new SeededRandom("first"));
  readonly #machines = new Map<string, ReturnType<Site["newMachine"]>>();
  readonly said: string[] = [];

  loseCoordinator(): void {
    this.#ensemble = new SimEnsemble(this.scheduler, new SeededRandom("second"));
  }

  newMachine(name: string) {
    const process = new SimProcess(this.scheduler, name);
    const random = new SeededRandom(name);
    const clock = new SimClock(process, random);
    const log = (_level: string, message: string) => void this.said.push(`${name}: ${message}`);
    const world = {
      clock,
      random,
      disk: new SimDisk(clock, random),
      transport: this.transport(process),
      log,
    };
    return { process, world };
  }

  #optionsOf(name: string) {
    const { process, world } = this.#machines.get(name) ?? this.newMachine(name);
    this.#machines.set(name, { process, world });
    const coordinator = new SimCoordinator(this.#ensemble, process, world.log);
    return { world, coordinator, config: CONFIG, address: `${name}:1` };
  }

  troublesAt(name: string): string[] {
    return troublesOf(this.#machines.get(name)!.world.clock).map(({ name, cause }) => `${name}: ${cause}`);
  }

  async startMaster(name: string): Promise<Master> {
    const master = new Master(this.#optionsOf(name));
    await this.run(master.start());
    await this.runMs(1000);
    return master;
  }

  /** Starts a node as `kv data` does, and gives it time to become ready. */
  async startNode(name: string, level = LEVEL): Promise<DataNode> {
    const options = { ...this.#optionsOf(name), level };
    using directories = await Directories.check(options.world, CONFIG, ["data"]);
    await this.run(directories.join(options.coordinator, "wait"));
    const node = new DataNode({ ...options, directory: "data", role: "data" });
    node.start().catch(() => {});
    await this.runMs(6000);
    return node;
  }
}

/** The nodes a and b have had a cluster. b was stopped first, so it lacks the last writes, and its ring is stale. */
async function afterTheLoss(): Promise<Site> {
  const site = new Site();
  const master = await site.startMaster("m1");
  const a = await site.startNode("a");
  const b = await site.startNode("b");
  const client = site.client(["m1:1"]);
  for (const key of KEYS) await site.run(client.put(key, "stale"));
  await site.run(master.stop());
  await site.run(b.stop());
  const successor = await site.startMaster("m1");
  await site.runMs(10_000);
  for (const key of KEYS) await site.run(client.put(key, "latest"));
  client.close();
  await site.run(successor.stop());
  await site.run(a.stop());
  site.loseCoordinator();
  return site;
}

Deno.test("displaced: the old nodes wait and say so, and accept-ring brings all their keys back", async () => {
  const site = await afterTheLoss();
  const first = await site.startMaster("m1");
  const second = await site.startMaster("m2");
  const empty = await site.startNode("e");
  const a = await site.startNode("a");
  const b = await site.startNode("b");
  assertMatch(site.said.join("\n"), /^b: .*Do not empty .* kv admin accept-ring b:1/m);
  const operator = site.client(["m1:1"]);
  const { ring, servers } = await site.run(operator.status());
  assertMatch(healthOf(ring, servers).problems[0]!.todo, /do not empty .* kv admin accept-ring a:1$/);
  await assertRejects(() => site.run(operator.admin.acceptRing(undefined)), KvError, "nothing to accept");

  await site.run(operator.admin.acceptRing(b.self));
  assertMatch(`${await site.run(empty.stopped)}`, /accept-ring has replaced the cluster/);
  await assertRejects(() => site.startNode("e"), KvError, "accept-ring has replaced the cluster");
  await site.run(first.stop());
  await site.runUntil(() => second.active && a.isReady && b.isReady);
  const client = site.client(["m2:1"]);
  for (const key of KEYS) {
    const found = await site.run(client.get(key));
    assertEquals(new TextDecoder().decode(found?.value), "latest", key);
  }
});

Deno.test("displaced: a node is refused by a cluster that shares no address with its own, and keeps its keys", async () => {
  const site = await afterTheLoss();
  await site.startMaster("elsewhere");
  await site.startNode("e");
  const { message } = await assertRejects(() => site.startNode("a"), KvError, "belongs to cluster");
  assert(message.includes("do not empty it"), message);
  assert(message.includes("kv admin accept-ring"), message);
});

Deno.test("displaced: the master's refusal of a node is a trouble until a node joins at that address", async () => {
  const site = await afterTheLoss();
  await site.startMaster("elsewhere");
  await site.startNode("e");
  const old = await site.startNode("old", 1);
  assertMatch(String(await site.run(old.stopped)), /does not add this node/);
  assertMatch(site.troublesAt("elsewhere").join(), /^refused-node: old:1: the cluster has feature level/);
  await site.startNode("old");
  assertEquals(site.troublesAt("elsewhere"), []);
});
