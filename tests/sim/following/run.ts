/** One seed of following a Redis: each fault once, in rounds after which both sides must have equal keys. */

import { switchOver } from "../../../core/router/switch.ts";
import { Migration } from "./migration.ts";
import { BACKLOG_BYTES } from "./primary.ts";

/** A write takes more than this in the stream. */
const WRITE_BYTES_MIN = 20;

/** The end of a round heals the network and resumes the follower. A fault that kills a process also restarts it. */
const FAULTS: Readonly<Record<string, (migration: Migration) => void>> = {
  "the primary drops the link": ({ primary }) => primary.dropReplica(),
  "the primary is promoted": ({ primary }) => primary.promote(),
  "the primary restarts": ({ primary }) => primary.restart(),
  "the backlog overflows": ({ primary }) => {
    primary.dropReplica();
    for (let bytes = 0; bytes < BACKLOG_BYTES; bytes += WRITE_BYTES_MIN) primary.write();
  },
  "the primary is cut off": ({ cluster, follower }) => cluster.network.cut("redis", follower.name),
  "the follower is killed": killFollower,
  "the follower is killed while it commits": (migration) => {
    migration.primary.write();
    killFollowerWithin(migration, 3);
  },
  "the follower is killed while it loads a snapshot": (migration) => {
    const { primary } = migration;
    primary.restart();
    primary.onSnapshot = () => {
      primary.onSnapshot = () => {};
      killFollowerWithin(migration, 20);
    };
  },
  "the follower pauses": ({ follower }) => follower.pause(),
  "the follower's connections are reset": ({ cluster, follower }) => {
    if (follower.process !== undefined) cluster.network.reset(follower.process);
  },
  "the follower gets no replies from a node": ({ cluster, follower, random }) =>
    cluster.network.cut(random.pick(cluster.nodes).name, follower.name),
  "a server is killed": ({ cluster, random }) => {
    const machine = random.pick([...cluster.nodes, ...cluster.masters]);
    machine.kill(random.pick(["process", "power"] as const));
    machine.startIn(random.between(100, 3000));
  },
};

const CLUSTER_FAULTS: typeof FAULTS = {
  "a master fails over": ({ primary }) => primary.failOver(),
  "a hash slot moves": ({ cluster, redisCluster, primaries, random }) => {
    const from = random.pick(primaries.filter(({ dataset }) => dataset.tags.length > 1));
    const to = random.pick(primaries.filter((each) => each !== from));
    cluster.scheduler.after(random.pick([0, 50, 3000]), redisCluster!.migrate(from, to));
  },
};

export interface Outcome {
  readonly violation: string | undefined;
  readonly traceHash: string;
}

export async function runFollowingSeed(seed: number, onTrace?: (line: string) => void): Promise<Outcome> {
  const masters = seed % 8 < 5 ? 1 : 3;
  const migration = new Migration(seed, onTrace, masters);
  const violation = await migrate(migration).then(() => undefined, (error: Error) => error.message);
  return { violation, traceHash: migration.cluster.scheduler.traceHash };
}

async function migrate(migration: Migration): Promise<void> {
  const { cluster, follower, random } = migration;
  await migration.untilWhole();
  await migration.writeFor(500);
  follower.start();
  const faults = Object.entries({ ...FAULTS, ...migration.redisCluster && CLUSTER_FAULTS });
  const shuffled = random.sample(faults.length, faults.length).map((i) => faults[i]!);
  // A snapshot repairs all earlier damage, so one comparison at the end would miss most of it.
  while (shuffled.length > 0) {
    for (const [name, inject] of shuffled.splice(0, 1 + random.below(3))) {
      await migration.writeFor(random.between(50, 1500));
      cluster.trace(`fault: ${name}`);
      if (migration.redisCluster !== undefined) migration.primary = random.pick(migration.primaries);
      inject(migration);
    }
    await migration.writeFor(random.between(50, 3000));
    cluster.network.healAll();
    follower.resume();
    await migration.untilWhole();
    await migration.expectEqual();
  }
  follower.retired = true;
  const doubt = await migration.finish(switchOver(migration.parts));
  if (doubt !== undefined) throw new Error(`the switch has failed: ${doubt}`);
  await migration.until("the follower has ended", () => !follower.alive);
  await migration.expectKeys();
}

function killFollower({ follower, random }: Migration): void {
  follower.kill(random.pick(["process", "power"] as const));
  follower.startIn(random.between(10, 1000));
}

function killFollowerWithin(migration: Migration, ms: number): void {
  migration.cluster.scheduler.after(migration.random.between(0, ms), () => killFollower(migration));
}
