/** The simulated clients' queues and other collections, through Redis front ends. */

import { KvError } from "../../../core/platform/errors.ts";
import type { WorkloadClient } from "../client.ts";
import type { CollectionPlan } from "../plan.ts";
import type { Calls } from "../transactions/calls.ts";
import type { Surroundings } from "../transactions/surroundings.ts";
import { QueueLoad } from "./queue_load.ts";
import { ReplayLoad } from "./replay_load.ts";

/** The other operations go to queues. */
const REPLAYED_SHARE = 0.25;
/** After a failure a client waits about this long, so that an outage does not use up the run's operations. */
const BACKOFF_MS = 400;

/** Shared by all clients of a run. */
export class CollectionLoad {
  readonly #queues: readonly QueueLoad[];
  readonly #replayed: readonly ReplayLoad[];
  #isFinished = false;

  constructor(private readonly shape: CollectionPlan, private readonly around: Surroundings, calls: Calls) {
    this.#queues = shape.queues.map((kind) => new QueueLoad(kind, shape, around, calls));
    this.#replayed = shape.types.map((type) => new ReplayLoad(type, shape, around, calls));
  }

  /** Starts the loops of a client process. They share the run's operations with its other loops. */
  begin(client: WorkloadClient): void {
    for (let i = 0; i < this.shape.concurrency; i++) void this.#loop(client);
  }

  /** Serves the clients that are still blocked, and reads the final contents. Repeats what fails. */
  async finish(clients: readonly (WorkloadClient | undefined)[]): Promise<void> {
    const retry = async (work: () => Promise<unknown>) => {
      while (!await succeeds(work())) await clients[0]!.world.clock.sleep(500);
    };
    await Promise.all([...this.#queues, ...this.#replayed].map((load) => load.finish(clients, retry)));
    this.#isFinished = true;
    this.around.count("collections checked");
  }

  /** Without the final contents, or once acknowledged writes may be lost, replies prove nothing. */
  violations(): string[] {
    if (!this.#isFinished || this.around.mayHaveLost()) return [];
    return [...this.#queues, ...this.#replayed].flatMap((load) => load.violations());
  }

  async #loop(client: WorkloadClient): Promise<void> {
    const { workload, random, world: { clock } } = client;
    while (workload.left > 0) {
      workload.left--;
      const load = random.chance(REPLAYED_SHARE) ? random.pick(this.#replayed) : random.pick(this.#queues);
      const isDone = await succeeds(load.act(client));
      if (!isDone || !random.chance(0.3)) {
        await clock.sleep(random.exponential(isDone ? this.shape.thinkMs : BACKOFF_MS));
      }
    }
  }
}

/** `Calls` has checked the errors of operations. Any other is a bug in the workload. */
function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(() => true, (error) => error instanceof KvError ? false : Promise.reject(error));
}
