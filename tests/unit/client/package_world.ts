/** A simulated cluster, and applications that use the npm package's client on it. */

import { assert } from "@std/assert";
import { KvError } from "../../../core/client/package.ts";
import { Application } from "../../sim/application.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SimClock } from "../../sim/world/clock.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { SimTransport } from "../../sim/world/transport.ts";

/** An application with its process, and the warnings that it has logged. */
export interface Started extends Application {
  readonly process: SimProcess;
  readonly transport: SimTransport;
  readonly warnings: readonly string[];
}

export class PackageWorld {
  readonly stage = new Stage({
    name: "package",
    about: "",
    masters: 1,
    standbys: 0,
    script: () => Promise.resolve(),
  });
  #started = 0;

  static async start(): Promise<PackageWorld> {
    const world = new PackageWorld();
    const { stage } = world;
    stage.start(...stage.cluster.names);
    await stage.put("started", "");
    await stage.delete("started");
    return world;
  }

  application(prefix = ""): Started {
    const { network, scheduler, workload } = this.stage.cluster;
    const process = new SimProcess(scheduler, `application${++this.#started}`);
    const random = new SeededRandom(process.name);
    const clock = new SimClock(process, random, { rate: 1, offsetMs: 0, wallAheadMs: 0, timerLateMsMax: 0 });
    const warnings: string[] = [];
    const log = (level: string, message: string) => void (level === "warn" && warnings.push(message));
    const ports = { clock, random, transport: new SimTransport(network, process), log };
    return Object.assign(new Application(ports, workload.masters, prefix), {
      process,
      transport: ports.transport,
      warnings,
    });
  }

  /** Advances the simulation until `work` settles. */
  async run<T>(work: Promise<T>, withinMs = 20_000): Promise<T> {
    let isSettled = false;
    work.then(() => isSettled = true, () => isSettled = true);
    await this.stage.until("the call has settled", () => isSettled, withinMs);
    return await work;
  }

  /** The error with which `work` rejects. */
  async failure(work: Promise<unknown>, withinMs?: number): Promise<KvError> {
    const error = await this.run(work.then((result) => ({ result }), (error) => error), withinMs);
    assert(error instanceof KvError, `expected a KvError, got ${Deno.inspect(error)}`);
    return error;
  }

  all<T>(iterable: AsyncIterable<T>): Promise<T[]> {
    return this.run(Array.fromAsync(iterable));
  }

  pass(durationMs: number): Promise<void> {
    return this.stage.pass(durationMs);
  }

  /** Drops all messages between the application and the servers, until `heal`. */
  cutOff({ process }: Started): void {
    const { network, masters, nodes } = this.stage.cluster;
    for (const { name } of [...masters, ...nodes]) {
      network.cut(process.name, name);
      network.cut(name, process.name);
    }
  }

  heal(): void {
    this.stage.cluster.network.healAll();
  }
}
