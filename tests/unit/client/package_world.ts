/** A simulated cluster, and applications that use the npm package's client on it. */

import { assert } from "@std/assert";
import { KvError } from "../../../core/client/package.ts";
import type { Transport } from "../../../core/platform/ports.ts";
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
  readonly stage: Stage;
  #started = 0;

  constructor(standbys: number) {
    this.stage = new Stage({
      name: "package",
      about: "",
      masters: 1,
      standbys,
      script: () => Promise.resolve(),
    });
  }

  /** Starts one data node, and waits until the standbys are in sync. */
  static async start({ standbys = 0 } = {}): Promise<PackageWorld> {
    const world = new PackageWorld(standbys);
    const { stage } = world;
    stage.start(...stage.cluster.names);
    const isWhole = () => stage.cluster.slots.every((slot) => stage.inSync(slot).length === 1 + standbys);
    if (standbys > 0) await stage.until("each slot has its replicas", isWhole);
    await stage.put("started", "");
    await stage.delete("started");
    return world;
  }

  application(prefix = "", db = 0): Started {
    const { network, scheduler, workload } = this.stage.cluster;
    const process = new SimProcess(scheduler, `application${++this.#started}`);
    const random = new SeededRandom(process.name);
    const clock = new SimClock(process, random, { rate: 1, offsetMs: 0, wallAheadMs: 0, timerLateMsMax: 0 });
    const warnings: string[] = [];
    const log = (level: string, message: string) => void (level === "warn" && warnings.push(message));
    const ports = { clock, random, transport: new SimTransport(network, process), log, db };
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

/** Lets the application see every ring as one of release 0.9. */
export function atLevel9<A extends { readonly transport: Transport }>(application: A): A {
  const { transport } = application;
  const lowered = <T>(reply: T): T => "clusterId" in Object(reply) ? { ...reply, level: 9 } : reply;
  const call = transport.call.bind(transport);
  const stream = transport.stream.bind(transport);
  transport.call = async (to, method, request, timeoutMs) =>
    lowered(await call(to, method, request, timeoutMs));
  transport.stream = (to, method, replies) =>
    stream(to, method, { ...replies, message: (reply) => replies.message(lowered(reply)) });
  return application;
}
