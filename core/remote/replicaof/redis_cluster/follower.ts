/** Keeps a cluster equal to a live Redis Cluster, with one link for each master. See ../README.md. */

import { Checkpoints, isOfCluster } from "./checkpoints.ts";
import { Definitions } from "./definitions.ts";
import { answerSwitch } from "./last_survey.ts";
import { Monitor, SlotsMove } from "./monitor.ts";
import { ShardFollower, type SharedParts } from "./shard.ts";
import { divisionOf, type Survey, type Surveyor } from "./survey.ts";
import { importReplayer, replayParts } from "../cluster.ts";
import { type FollowerParts, keepFollowing } from "../retries.ts";
import { addressOf, type Endpoint } from "../../endpoint.ts";
import { shardFinder } from "../../redis/hash_slots.ts";
import type { Client } from "../../../client/api.ts";
import { Serial } from "../../../platform/serial.ts";
import { readCheckpoint, type Replayer } from "../../../router/replay.ts";

export interface ClusterFollowerOptions extends FollowerParts {
  /** The node that the user has named, with the login and the certificates for all nodes. */
  readonly endpoint: Endpoint;
  readonly surveyor: Surveyor;
}

/** Makes the `Replayer` for a Redis Cluster, as `importReplayer` does. Any of its nodes resumes the following. */
export async function clusterReplayer(
  client: Client,
  source: string,
  survey: Survey,
  replaces: boolean,
): Promise<Replayer> {
  const { following } = await client.ring();
  const resumes = following !== undefined &&
    isOfCluster(await readCheckpoint(replayParts(client).backend), survey);
  if (!resumes && survey.doubt !== undefined) throw survey.doubt;
  return await importReplayer(client, source, replaces || resumes);
}

export class ClusterFollower {
  readonly #checkpoints: Checkpoints;
  /** The division of the hash slots at the start of the last attempt. */
  #division: string | undefined;
  /** The writer ID of the switch that has fenced the links off, until the next attempt answers it. */
  #switch: string | undefined;

  constructor(private readonly options: ClusterFollowerOptions) {
    this.#checkpoints = new Checkpoints(options.replayer);
  }

  /** Follows the source until this writer is fenced off or aborted. Rejects at a fault that a retry would meet again. */
  async run(): Promise<void> {
    const { replayer, signal } = this.options;
    for (;;) {
      await keepFollowing(this.options, (onConnected) => this.#follow(onConnected));
      const successor = signal.aborted ? undefined : await replayer.successor();
      if (successor?.runner !== "switch") return;
      replayer.reclaimFrom(successor);
      this.#switch = successor.writer;
    }
  }

  async #follow(onConnected: () => void): Promise<never> {
    const { surveyor, endpoint, replayer } = this.options;
    const checkpoints = this.#checkpoints;
    const askedBy = this.#switch;
    this.#switch = undefined;
    if (askedBy !== undefined) return await answerSwitch({ ...this.options, checkpoints }, askedBy);
    const survey = await surveyor.survey();
    await checkpoints.open(addressOf(endpoint), survey);
    try {
      this.#checkStable(survey);
      await checkpoints.divide(survey);
      onConnected();
      return await this.#runLinks(survey);
    } catch (error) {
      // kv may have applied the delete of a key that another master has now.
      if (error instanceof SlotsMove && checkpoints.cluster.hasBegun) {
        await replayer.commit({ isPartial: true });
      }
      throw error;
    }
  }

  /** Throws unless the division is worth snapshots. A resharding moves one hash slot after the other, with short gaps. */
  #checkStable({ masters, isMoving, doubt }: Survey): void {
    const division = divisionOf(masters);
    const before = this.#division ?? division;
    this.#division = division;
    if (isMoving || division !== before) throw new SlotsMove();
    if (doubt !== undefined && division !== divisionOf(this.#checkpoints.cluster.shards)) throw doubt;
  }

  /** Runs the links and the monitor until one of them fails, and rejects when all have ended. */
  async #runLinks({ masters }: Survey): Promise<never> {
    const { replayer, surveyor, status, signal } = this.options;
    const checkpoints = this.#checkpoints;
    const stop = new AbortController();
    const shared: SharedParts = {
      ...this.options,
      signal: AbortSignal.any([signal, stop.signal]),
      checkpoints,
      definitions: new Definitions(replayer, checkpoints, surveyor.nodes, status.warn),
      loads: new Serial(),
      links: masters.length,
      shardOfKey: shardFinder(masters),
    };
    const shards = masters.map((master, index) => new ShardFollower(shared, index, master));
    const tasks = [...shards, new Monitor(shared, shards)].map((each) => each.run());
    try {
      return await Promise.race(tasks);
    } finally {
      stop.abort();
      for (const shard of shards) shard.disconnect("the following is interrupted");
      await Promise.allSettled(tasks);
    }
  }
}
