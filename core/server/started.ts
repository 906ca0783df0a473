/** The parts of a process that have started, and how to stop them. */

import type { Master } from "../master/master.ts";
import type { DataNode } from "../node/data_node.ts";
import { GracefulStop } from "../platform/graceful_stop.ts";

/** Everything that has started so far. It is stopped in reverse order. */
export class Started {
  readonly #failed = Promise.withResolvers<never>();
  /** A promise that rejects with the reason if a part fails. */
  readonly failed = this.#failed.promise;
  readonly fail: (error: Error) => void = this.#failed.reject;
  readonly #stops: (() => Promise<void>)[] = [];
  readonly gracefulStop = new GracefulStop();
  stopping = false;

  /** Registers how to stop a part. During shutdown, it is stopped at once. */
  add(stop: () => Promise<void>): void {
    if (this.stopping) void stop();
    else this.#stops.push(stop);
  }

  /** Starts a server of this process. If it ends by itself, the whole has failed. */
  async start(server: Master | DataNode): Promise<void> {
    this.add(() => server.stop());
    await server.start();
    server.stopped.then((error) => error === undefined || this.fail(error));
  }

  async stop(): Promise<void> {
    this.stopping = true;
    for (let stop = this.#stops.pop(); stop !== undefined; stop = this.#stops.pop()) await stop();
  }
}
