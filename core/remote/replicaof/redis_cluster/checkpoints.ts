/** Keeps the checkpoints of all links to a Redis Cluster in the one row, and lets their commits take turns. */

import { layoutOf, type SourceMaster, type Survey } from "./survey.ts";
import { emptyingCalls } from "../snapshot.ts";
import type { Args } from "../../../keyspace/protocol/args.ts";
import { known } from "../../../platform/assert.ts";
import { Serial } from "../../../platform/serial.ts";
import {
  type ClusterCheckpoint,
  Fenced,
  type LastSurvey,
  type PsyncCheckpoint,
  type Replayer,
  type ShardCheckpoint,
} from "../../../router/replay.ts";

/** Whether the checkpoint is of the surveyed cluster, whichever of its nodes the user has named. */
export function isOfCluster({ cluster }: PsyncCheckpoint, { nodeIds }: Survey): boolean {
  return cluster?.shards.some(({ nodeId }) => nodeIds.includes(nodeId)) === true;
}

export class Checkpoints {
  readonly #commits = new Serial();

  constructor(private readonly replayer: Replayer) {}

  /** The checkpoint that has last committed. It exists after {@link open}. */
  get cluster(): ClusterCheckpoint {
    return known(this.replayer.checkpoint.cluster, "the checkpoint is of a Redis Cluster");
  }

  /**
   * Begins a new checkpoint, unless the stored one is of this source. A cluster that was created anew at the same address
   * counts as the same source, so that it cannot empty kv.
   */
  async open(seed: string, survey: Survey): Promise<void> {
    const { checkpoint } = this.replayer;
    const isSame = checkpoint.cluster?.seed === seed || isOfCluster(checkpoint, survey);
    const cluster = isSame ? this.cluster : { shards: [], formerIds: [], hasBegun: false, confirmations: 0 };
    await this.replayer.commit({ cluster: { ...cluster, seed } });
  }

  /** Takes over the survey's shards. Only those whose hash slots are unchanged keep their positions. */
  divide({ masters }: Survey): Promise<unknown> {
    return this.#commit(({ shards }) => ({
      shards: masters.map(({ shard, id }) => ({
        ...shards.find((each) => each.shard === shard),
        shard,
        nodeId: id,
        state: "connect",
        error: undefined,
      })),
    }));
  }

  /** Deletes all that kv had before it followed this source. */
  begin(): Promise<unknown> {
    return this.#commit(
      ({ shards }) => ({ hasBegun: true, shards: shards.map((each) => ({ ...each, isEmpty: true })) }),
      emptyingCalls([]),
    );
  }

  /** Runs commands of one master, and atomically changes the checkpoint of its link. */
  commitShard(
    index: number,
    change: Partial<ShardCheckpoint>,
    db = 0,
    calls: readonly Args[] = [],
  ): Promise<string[]> {
    const changed = ({ shards }: ClusterCheckpoint) => ({
      shards: shards.with(index, { ...shards[index]!, ...change }),
    });
    return this.#commit(changed, calls, db, index);
  }

  /** Runs commands after all commits that have been asked for so far. */
  write(calls: readonly Args[]): Promise<unknown> {
    return this.#commit(() => ({}), calls);
  }

  /** Counts a confirmation of these masters' offsets: see `ClusterCheckpoint.confirmations`. */
  confirm(masters: readonly SourceMaster[]): Promise<unknown> {
    return this.#commit(({ confirmations }) => ({
      confirmations: confirmations + 1,
      confirmed: { number: confirmations + 1, layout: layoutOf(masters) },
    }));
  }

  /** Stores the answer to a switch. No link may run. */
  answer(lastSurvey: LastSurvey): Promise<unknown> {
    return this.replayer.commit({ cluster: { ...this.cluster, lastSurvey } });
  }

  #commit(
    changeOf: (before: ClusterCheckpoint) => Partial<ClusterCheckpoint>,
    calls: readonly Args[] = [],
    db = 0,
    index = 0,
  ): Promise<string[]> {
    return this.#commits.run(() => {
      // A commit of another link has had an unknown outcome.
      if (!this.replayer.isSettled) throw new Fenced();
      const before = this.cluster;
      const after = { ...before, ...changeOf(before) };
      const isWhole = after.shards.every(({ position }) => position !== undefined);
      const cluster = { ...after, formerIds: isWhole ? [] : replicationIdsOf(before) };
      const { jsonDialect, streamWindow } = cluster.shards[index]!;
      return this.replayer.commit({ ...summaryOf(cluster), cluster, jsonDialect, streamWindow }, db, calls);
    });
  }
}

/** Returns the IDs of the streams that kv's keys have come from. */
export function replicationIdsOf({ shards, formerIds }: ClusterCheckpoint): string[] {
  return [...new Set([...formerIds, ...shards.flatMap(({ position }) => position?.replicationId ?? [])])];
}

/** Returns the state of all links as that of one, for INFO and ROLE. */
function summaryOf({ shards, hasBegun }: ClusterCheckpoint): PsyncCheckpoint {
  const states = new Set(shards.map(({ state }) => state));
  return {
    ...hasBegun && { position: undefined, isPartial: shards.some(({ position }) => position === undefined) },
    state: (["sync", "connect"] as const).find((state) => states.has(state)) ?? "connected",
    error: shards.find(({ error }) => error !== undefined)?.error,
    lagBytes: shards.reduce((sum, { lagBytes = 0 }) => sum + lagBytes, 0),
  };
}
