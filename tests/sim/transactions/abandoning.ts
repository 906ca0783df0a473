/** Clients that time out and go on at another front end, among the random faults of a whole cluster. */

import { messageOf } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import { ABANDONED_MS_MAX, AppendLedger } from "../hangs/ledger.ts";
import { ImpatientWriter } from "../hangs/writer.ts";
import { CALM } from "../world/network.ts";
import { SimSockets } from "../world/sockets.ts";
import type { SimTransport } from "../world/transport.ts";
import type { Calls } from "./calls.ts";
import type { Surroundings } from "./surroundings.ts";

const TIMEOUTS_MS = [100, 500, 2000];
const THINK_MS = 400;
const RETRY_MS = 500;
/** The bound counts from when the front end learns of the close. After a reset, that takes the time of a keepalive. */
const BOUND_MS = ABANDONED_MS_MAX + 2 * CALM.keepaliveMs;

/** Shared by all clients of a run. */
export class AbandoningLoad {
  readonly violations: string[] = [];
  readonly #ledger: AppendLedger;

  constructor(prefix: string, private readonly around: Surroundings, private readonly calls: Calls) {
    this.#ledger = new AppendLedger([`${prefix}:appended1`, `${prefix}:appended2`], around.nowMs);
  }

  /** It uses up none of the run's operations. */
  async run(by: WorkloadClient): Promise<void> {
    const { name, random, workload, world } = by;
    const { frontEnds, plan } = this.around;
    const { network } = world.transport as SimTransport;
    // Only such runs have pauses that no clock shows.
    const mayHidePauses = plan.config.reads === "confirmed";
    const writer = new ImpatientWriter(
      this.#ledger,
      { ...world, sockets: new SimSockets(world) },
      {
        addresses: random.sample(frontEnds.length, frontEnds.length).map((i) => frontEnds[i]!),
        timeoutMs: random.pick(TIMEOUTS_MS),
        thinkMs: THINK_MS,
        // No server can tell how long the client's own network has held a command.
        isBounded: () => !mayHidePauses && !network.isHindered(name),
      },
    );
    await this.calls.track(by, writer.run(() => workload.left > 0));
  }

  /** Reads and judges the lists, at rest. */
  async finish(by: WorkloadClient): Promise<void> {
    for (const list of this.#ledger.lists) {
      const entries = await this.#read(by, list);
      if (this.around.mayHaveLost()) return;
      this.violations.push(...this.#ledger.violations(list, entries, BOUND_MS));
    }
    if (this.#ledger.abandoned > 0) this.around.count("abandoned writes checked");
  }

  async #read(by: WorkloadClient, list: string): Promise<string[]> {
    while (!this.around.mayHaveLost()) {
      try {
        return await this.calls.withRedis(by, (redis) => redis.send("LRANGE", list, "0", "-1")) as string[];
      } catch (error) {
        by.workload.trace?.(`${by.name}: ${list} cannot be read: ${messageOf(error)}`);
        await by.world.clock.sleep(RETRY_MS);
      }
    }
    return [];
  }
}
