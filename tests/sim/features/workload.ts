/** Runs the loads of the profile "features" together, on each client. */

import type { WorkloadClient } from "../client.ts";
import type { Calls } from "../transactions/calls.ts";
import type { Surroundings } from "../transactions/surroundings.ts";
import { Backups } from "./backups.ts";
import { Bank } from "./bank.ts";
import { Cache } from "./cache.ts";
import { Export } from "./export.ts";
import { type Feature, RETRY_MS, succeeds } from "./feature.ts";
import { Messages } from "./messages.ts";
import type { FeaturePlan } from "../plan.ts";
import { Search } from "./search.ts";
import { Sessions } from "./sessions.ts";
import { Users } from "./users.ts";

/** Shared by all clients of a run. */
export class FeatureLoad {
  readonly #violations: string[] = [];
  /** In the order of their final checks. The cache comes last, since its check empties it. */
  readonly #features: readonly Feature[];

  constructor(shape: FeaturePlan, private readonly around: Surroundings, private readonly calls: Calls) {
    const violated = (what: string) => this.#violations.push(`at ${around.nowMs().toFixed(3)} ms, ${what}`);
    const scene = { ...around, ...shape, calls, violated };
    const bank = new Bank(scene);
    const cache = new Cache(scene);
    const sessions = new Sessions(scene);
    const backups = new Backups(scene, bank, cache, sessions);
    this.#features = [
      bank,
      new Messages(scene),
      new Users(scene),
      new Search(scene),
      sessions,
      backups,
      new Export(scene, bank, cache),
      cache,
    ];
  }

  /** The loops end with the process's others, and use up none of the run's operations. */
  begin(client: WorkloadClient): void {
    for (const feature of this.#features) void this.#loop(feature, client);
  }

  async finish(running: readonly (WorkloadClient | undefined)[]): Promise<void> {
    const client = running[0]!;
    for (const feature of this.#features) {
      while (!await succeeds(this.calls.track(client, feature.finish(client, running)))) {
        await client.world.clock.sleep(RETRY_MS);
      }
    }
    this.around.count("features checked");
  }

  violations(): string[] {
    return this.around.mayHaveLost() ? [] : this.#violations;
  }

  async #loop(feature: Feature, client: WorkloadClient): Promise<void> {
    const { workload, random, world: { clock } } = client;
    while (workload.left > 0) {
      const isDone = await succeeds(this.calls.track(client, feature.act(client)));
      await clock.sleep(random.exponential(isDone ? feature.thinkMs : RETRY_MS));
    }
  }
}
