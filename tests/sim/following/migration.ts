/** A modelled Redis or Redis Cluster, a simulated cluster, and the follower between them. */

import { layoutOfShards } from "../../../core/platform/limits.ts";
import { replayParts } from "../../../core/remote/replicaof/cluster.ts";
import { keyCount } from "../../../core/remote/replicaof/snapshot.ts";
import { RedisCalls } from "../../../core/router/calls.ts";
import { awaitMasters, type ReplayParts } from "../../../core/router/replay.ts";
import { Cluster } from "../cluster.ts";
import { Machine } from "../machine.ts";
import { quietPlan } from "../plan.ts";
import { SeededRandom } from "../world/random.ts";
import type { Value } from "./dataset.ts";
import { SimFollower } from "./follower.ts";
import { Primary } from "./primary.ts";
import { RedisCluster, tagsOf } from "./redis_cluster.ts";

const WITHIN_MS = 90_000;
const WRITE_EVERY_MS = 30;

export class Migration {
  readonly random: SeededRandom;
  readonly cluster: Cluster;
  readonly primaries: readonly Primary[];
  /** It is defined if there are several primaries. */
  readonly redisCluster: RedisCluster | undefined;
  /** The primary that the next fault hits, and that a new follower is given. */
  primary: Primary;
  readonly follower: Machine<SimFollower>;
  /** Those of a client that no fault hits. */
  readonly parts: ReplayParts;
  /** Called when the follower stops at a fault. */
  onGivingUp = (reason: string) => this.cluster.violated(`the follower has given up: ${reason}`);

  constructor(seed: number, onTrace?: (line: string) => void, masters = 1) {
    const random = new SeededRandom(`following ${seed}`);
    const shape = seed % 2 === 0
      ? { dataNodes: 1, standbys: 2, config: { msn: 1 } }
      : { dataNodes: 2, standbys: 1, config: seed % 10 === 7 ? layoutOfShards(3) : { msn: 13 } };
    const cluster = new Cluster(quietPlan({ masters: 1, ...shape }), random.fork("cluster"), onTrace);
    for (const machine of cluster.machines) machine.start();
    const around = cluster.masters[0]!.surroundings;
    this.primaries = Array.from({ length: masters }, (_, i) => {
      const name = `redis${i || ""}`;
      const tags = masters === 1 ? undefined : tagsOf(i, masters);
      const source = new Machine(
        around,
        name,
        random.fork(name),
        undefined,
        (world) => new Primary(world, random.fork(`primary${i || ""}`), around, `10.0.7.${i + 1}`, tags),
      );
      source.start();
      return source.program!;
    });
    this.redisCluster = masters === 1 ? undefined : new RedisCluster(this.primaries);
    this.random = random;
    this.cluster = cluster;
    this.primary = this.primaries[0]!;
    this.parts = replayParts(cluster.clients[0]!.program!.client);
    this.follower = new Machine(
      around,
      "follower",
      random.fork("follower"),
      undefined,
      (world) => new SimFollower(world, cluster.workload.masters, this, (reason) => this.onGivingUp(reason)),
    );
  }

  /** The keys of all primaries. */
  get databases(): Map<string, Value>[] {
    return this.primary.dataset.databases.map((_, db) =>
      new Map(this.primaries.flatMap(({ dataset }) => [...dataset.databases[db]!]))
    );
  }

  /** Waits until all nodes are in sync. */
  untilWhole(): Promise<void> {
    const { rings, nodes } = this.cluster;
    const isWhole = () => rings.ring?.slots.every(({ isr }) => isr.length === nodes.length) === true;
    return this.until("the cluster is whole", () => nodes.every(({ ready }) => ready) && isWhole());
  }

  /** Lets time pass, while clients write to the primary. */
  async writeFor(ms: number): Promise<void> {
    const { scheduler } = this.cluster;
    let isOver = false;
    const write = () => {
      if (isOver) return;
      for (const primary of this.primaries) primary.write();
      scheduler.after(this.random.exponential(WRITE_EVERY_MS), write);
    };
    scheduler.after(0, write);
    scheduler.after(ms, () => isOver = true);
    await this.until("the writes end", () => isOver);
  }

  /** Throws if it takes too long, and at the first violation. */
  async until(what: string, isDone: () => boolean): Promise<void> {
    const { scheduler, violations } = this.cluster;
    await scheduler.runUntil(() => isDone() || violations.length > 0, scheduler.nowMs + WITHIN_MS);
    if (violations.length > 0) throw new Error(violations[0]);
    if (!isDone()) throw new Error(`timed out waiting until ${what}`);
  }

  /** Lets time pass until the promise settles. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    work.then(() => isDone = true, () => isDone = true);
    await this.until("a call returns", () => isDone);
    return await work;
  }

  /** Throws unless the cluster has exactly these keys. */
  async expectKeys(databases = this.databases): Promise<void> {
    const { client, backend } = this.parts;
    const calls = new RedisCalls(client, backend);
    for (const [db, keys] of databases.entries()) {
      const call = calls.callIn(db);
      const reads = [...keys].map(async ([key, value]) => {
        const found = await (typeof value === "number" ? call("GET", key) : call("LRANGE", key, "0", "-1"));
        if (`${found}` !== `${value}`) throw new Error(`${key} of database ${db} is ${found}, not ${value}`);
      });
      await this.finish(Promise.all(reads));
    }
    const expected = databases.reduce((sum, keys) => sum + keys.size, 0);
    const found = await this.finish(keyCount(client));
    if (found !== expected) throw new Error(`the cluster has ${found} keys, not ${expected}`);
  }

  /** Waits as an operator does before the switch: for WAIT at one Redis, or for kv's word on a Redis Cluster. */
  async untilCaughtUp(): Promise<void> {
    if (this.redisCluster === undefined) {
      return await this.until("the follower has caught up", () => this.primary.isReplicaCurrent);
    }
    await this.until("the following has begun", () => this.primary.snapshots > 0);
    await this.finish(this.#untilConfirmed());
  }

  /** Throws unless the follower catches up, and the cluster then has the keys of the primaries. */
  async expectEqual(): Promise<void> {
    await this.untilCaughtUp();
    await this.expectKeys();
  }

  async #untilConfirmed(): Promise<void> {
    while (await awaitMasters(this.parts) !== undefined) await this.parts.clock.sleep(100);
  }
}
