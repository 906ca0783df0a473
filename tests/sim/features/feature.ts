/** What the loads of the profile "features" have in common. */

import { KvError } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import type { Calls } from "../transactions/calls.ts";
import type { Surroundings } from "../transactions/surroundings.ts";
import type { FeaturePlan } from "../plan.ts";

export const RETRY_MS = 500;

export interface Scene extends Surroundings, FeaturePlan {
  readonly calls: Calls;
  /** It counts unless the run turns out to have lost acknowledged writes. */
  readonly violated: (what: string) => void;
}

/** One feature's load and checks. An instance is shared by all clients of a run, and outlives their restarts. */
export interface Feature {
  /** The mean pause of a client between two steps. */
  readonly thinkMs: number;
  /** One step, under faults. It may reject with an error that those explain. */
  act(by: WorkloadClient): Promise<void>;
  /** The checks at rest. After a rejection it is called again. */
  finish(by: WorkloadClient, running: readonly (WorkloadClient | undefined)[]): Promise<void>;
}

/** Any other error than a KvError is a bug in the load. */
export function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(() => true, (error) => error instanceof KvError ? false : Promise.reject(error));
}

/** Sends one command through any front end. */
export function send(
  { calls }: Scene,
  by: WorkloadClient,
  command: string,
  ...words: string[]
): Promise<unknown> {
  return calls.withRedis(by, (redis) => redis.send(command, ...words));
}

/** A state that spreads through the cluster is wrong only if it stays so. `faultNow` says what is wrong. */
export async function checkSoon(
  scene: Scene,
  by: WorkloadClient,
  faultNow: () => Promise<string | undefined>,
): Promise<void> {
  for (let triesLeft = 60;; triesLeft--) {
    const fault = await faultNow();
    if (fault === undefined) return;
    if (triesLeft === 0) return scene.violated(fault);
    await by.world.clock.sleep(RETRY_MS);
  }
}
