/** Watches a followed Redis Cluster: finds its failovers and moves of hash slots, and confirms that kv has its writes. */

import type { ShardFollower, SharedParts } from "./shard.ts";
import { divisionOf, type SourceMaster, type Survey } from "./survey.ts";
import { mayPass } from "../retries.ts";
import { KvError, messageOf } from "../../../platform/errors.ts";
import { limitForMasters } from "../../../ring/maxmemory.ts";

/** The pause between two surveys. The end of a following waits for up to two of them. */
const POLL_MS = 80;
/** Each master describes all nodes, so a large cluster is asked less often. */
const POLL_MS_PER_MASTER = 10;
/** kv counts as caught up once it applies the masters' writes within this time. */
const CAUGHT_UP_MS = 1000;
/** It counts as behind again when that takes this long. */
const BEHIND_MS = 5000;

export const BEHIND = "behind: wait before you switch";

export class SlotsMove extends KvError {
  constructor() {
    super(
      "unavailable",
      "the Redis Cluster is moving hash slots, and kv copies them anew when that has ended",
    );
  }
}

/** The ends of the masters' streams, which kv must reach for the next confirmation. */
interface Goal {
  readonly masters: readonly SourceMaster[];
  readonly atMs: number;
}

export class Monitor {
  /** If it is defined, its survey had no doubt, and began after the last confirmation had committed. */
  #goal: Goal | undefined;
  #isCaughtUp = false;
  #hasSummedLimits = false;

  constructor(private readonly shared: SharedParts, private readonly shards: readonly ShardFollower[]) {}

  /** Rejects at an abort, with {@link SlotsMove}, and at a fault that concerns all links. */
  async run(): Promise<never> {
    const { ports: { clock }, replayer, status, signal, links } = this.shared;
    for (let problem: string | undefined;;) {
      signal.throwIfAborted();
      try {
        if (await this.#poll()) {
          problem = undefined;
          continue;
        }
      } catch (error) {
        if (!replayer.isSettled || !mayPass(error)) throw error;
        this.#setCaughtUp(false);
        if (error instanceof SlotsMove) throw error;
        if (problem !== messageOf(error)) {
          status.warn(`kv cannot tell whether it has all writes: ${messageOf(error)}`);
        }
        problem = messageOf(error);
      }
      await clock.sleep(Math.max(POLL_MS, links * POLL_MS_PER_MASTER));
    }
  }

  /** Resolves with whether it has made a confirmation. */
  async #poll(): Promise<boolean> {
    const { ports: { clock }, replayer, checkpoints, definitions, status } = this.shared;
    const goal = this.#goal;
    const lagMs = goal === undefined ? 0 : clock.monotonicMs() - goal.atMs;
    // The survey comes afterwards, to show that none of the applied deletes was a key's move to another master.
    const isReached = goal !== undefined && this.#hasReached(goal);
    const { masters } = await this.#survey();
    const { state, lagBytes } = replayer.checkpoint;
    if (state !== "connected" || lagMs > BEHIND_MS) this.#setCaughtUp(false);
    if (state !== "connected") return false;
    const commands = this.shards.reduce((sum, { commands }) => sum + commands, 0);
    status.show("following", commands, Infinity, "commands", `, lag ${lagBytes} bytes`);
    if (!goal?.masters.every(({ view }, i) => view!.replicationId === masters[i]!.view!.replicationId)) {
      this.#goal = { masters, atMs: clock.monotonicMs() };
      return false;
    }
    if (!isReached) return false;
    await definitions.reconcile(masters);
    if (!this.#hasSummedLimits) await this.#sumLimits(masters);
    await checkpoints.confirm(goal.masters);
    this.#goal = undefined;
    if (lagMs <= CAUGHT_UP_MS + masters.length * POLL_MS_PER_MASTER) this.#setCaughtUp(true);
    return true;
  }

  /** Tells the links of their masters, and rejects unless all of those answer and agree. */
  async #survey(): Promise<Survey> {
    const { surveyor, checkpoints } = this.shared;
    const survey = await surveyor.survey();
    const isDividedAnew = divisionOf(survey.masters) !== divisionOf(checkpoints.cluster.shards);
    if (survey.isMoving || isDividedAnew) throw new SlotsMove();
    survey.masters.forEach((master, i) => this.shards[i]!.turnTo(master));
    if (survey.doubt !== undefined) throw survey.doubt;
    return survey;
  }

  #hasReached({ masters }: Goal): boolean {
    return this.shared.checkpoints.cluster.shards.every(({ position }, i) => {
      const { replicationId, offset } = masters[i]!.view!;
      return position?.replicationId === replicationId && position.offset >= offset;
    });
  }

  #setCaughtUp(isCaughtUp: boolean): void {
    const { status, links } = this.shared;
    if (isCaughtUp === this.#isCaughtUp) return;
    this.#isCaughtUp = isCaughtUp;
    status.say(isCaughtUp ? `caught up: following all ${links} masters` : BEHIND);
  }

  async #sumLimits(masters: readonly SourceMaster[]): Promise<void> {
    const { replayer: { parts: { client } }, surveyor, status } = this.shared;
    const { maxmemory } = await client.ring();
    if (maxmemory?.bytes) {
      const settings = await Promise.all(masters.map((master) => surveyor.nodes.settingsOf(master)));
      const { setting, warning } = limitForMasters(maxmemory, settings.map((each) => each.maxmemory), true);
      const { bytes, raisedFrom } = setting;
      if (bytes > maxmemory.bytes) await client.admin.setMaxmemory({ bytes, raisedFrom });
      if (warning !== undefined) status.warn(warning);
    }
    this.#hasSummedLimits = true;
  }
}
