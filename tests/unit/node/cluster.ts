/** A simulated cluster with three replicas of each slot, and ways to talk to it as any client would. */

import type { DataNode } from "../../../core/node/data_node.ts";
import type { Config } from "../../../core/platform/config.ts";
import type { EngineLimits } from "../../../core/storage/options.ts";
import type { Machine } from "../../sim/machine.ts";
import { Stage } from "../../sim/stories/stage.ts";
import { SimProcess } from "../../sim/world/scheduler.ts";
import { SimTransport } from "../../sim/world/transport.ts";

export async function cluster(config: Partial<Config & EngineLimits> = {}, wallApartMs = 0) {
  const script = () => Promise.resolve();
  const dataNodes = config.msn === 1 ? 1 : 2;
  const shape = { masters: 1, dataNodes, standbys: 3 - dataNodes, wallApartMs };
  const stage = new Stage({ name: "node", about: "", ...shape, config, script });
  stage.start(...stage.cluster.names);
  const { rings, network, scheduler, clients } = stage.cluster;
  await stage.until(
    "each slot has its replicas",
    () => rings.ring?.slots.every(({ isr }) => isr.length === (config.copies ?? 3))!,
  );
  /** Advances the simulation until the promise settles. */
  const run = async <T>(work: Promise<T>) => {
    let isDone = false;
    work.then(() => isDone = true, () => isDone = true);
    await stage.until("the call returns", () => isDone);
    return await work;
  };
  return {
    stage,
    run,
    client: clients[0]!.program!.client,
    /** Sends raw messages, as a client in another language does. */
    transport: new SimTransport(network, new SimProcess(scheduler, "raw client")),
    ownerAddress: (key: string) => (stage.ownerOf(key) as Machine<DataNode>).program!.address,
    /** The first `count` keys with this prefix that share the slot of `like`. */
    keysBeside: (like: string, prefix: string, count: number) =>
      Array.from({ length: 40 * count }, (_, i) => `${prefix}${i}`)
        .filter((key) => stage.cluster.slotOf(key) === stage.cluster.slotOf(like)).slice(0, count),
  };
}
