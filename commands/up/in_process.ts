/** `kv up` without ZooKeeper: all servers in this process, with real ports and real files. */

import { announceMaster, announceNode, realWorld } from "../servers.ts";
import { type Plan, type Started, startNodes } from "./cluster.ts";
import type { Coordinator } from "../../core/coordination/coordinator.ts";
import { EmbeddedCoordinator } from "../../core/coordination/embedded.ts";
import { Master } from "../../core/master/master.ts";
import { DataNode } from "../../core/node/data_node.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Address, World } from "../../core/platform/ports.ts";

const COPIED =
  "this cluster runs already: one of the two folders is a copy of the other. Stop it, or name an empty one with --dir";

/** Resolves when a master is active and all nodes are ready; rejects when one cannot be. */
export async function startInProcess(plan: Plan, started: Started): Promise<Address[]> {
  const { disk, log } = await realWorld(plan.config, "coordinator");
  const folder = `${plan.folder}/coordinator`;
  const coordinator = new EmbeddedCoordinator({ disk, log, folder, failed: started.fail });
  started.add(() => coordinator.close());
  const worldOf = (name: string) => realWorld(plan.config, name);
  const masters = await startMasters(plan, worldOf, coordinator, started);
  await startNodes(plan, async (node) => {
    const options = {
      world: await worldOf(node.name),
      coordinator,
      config: plan.config,
      address: "127.0.0.1:0",
      ...node,
    };
    const program = new DataNode(options);
    announceNode(program, plan.io);
    await start(program, started);
  });
  // Masters stop first. Otherwise they would replace the nodes, which end one after the other.
  started.add(async () => void await Promise.all(masters.map((master) => master.stop())));
  return masters.map(({ address }) => address);
}

async function startMasters(
  plan: Plan,
  worldOf: (name: string) => Promise<World>,
  coordinator: Coordinator,
  started: Started,
): Promise<Master[]> {
  const masters: Master[] = [];
  for (const [index, address] of plan.masters.entries()) {
    const world = await worldOf(`master${index + 1}`);
    const master = new Master({ world, coordinator, config: plan.config, address });
    await start(master, started);
    announceMaster(master, plan.io);
    masters.push(master);
    // So the first one is always the active one.
    while (index === 0 && !master.active) {
      // None of the nodes was started yet. But somebody has answered at their addresses, and knows more.
      if (master.halted !== undefined) throw new KvError("refused", COPIED);
      await world.clock.sleep(5);
    }
  }
  return masters;
}

async function start(role: Master | DataNode, started: Started): Promise<void> {
  started.add(() => role.stop());
  started.servers.push(role);
  await role.start();
  role.stopped.then((error) => {
    if (error !== undefined) started.fail(error);
  });
}
