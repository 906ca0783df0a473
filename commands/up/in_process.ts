/** `kv up` without ZooKeeper: all servers in this process, with real ports and real files. */

import { parseRing } from "../../core/server/directories.ts";
import { archiverOf, checkArchiveIsEmpty } from "../../core/host/archiver.ts";
import { announceMaster, announceNode } from "../process/announce.ts";
import { realWorld } from "../../core/host/world.ts";
import { checkDirectories, type Checked, type Plan, type StartedCluster, startNodes } from "./cluster.ts";
import type { Credentials } from "../../core/cluster/credentials.ts";
import { pathsBelow } from "../../core/cluster/registry.ts";
import type { Coordinator } from "../../core/coordination/coordinator.ts";
import { EmbeddedCoordinator, readSavedNode } from "../../core/coordination/embedded.ts";
import { Master } from "../../core/master/master.ts";
import { withMigratedRing } from "../../core/upgrade/ring.ts";
import { DataNode } from "../../core/node/data_node.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";
import { membersOf, type Ring } from "../../core/ring/ring.ts";
import { routing } from "../../core/rpc/messages.ts";

const PING_TIMEOUT_MS = 1000;
const LAUNCH = { kind: "up", master: "", directory: "", redis: "", isRedisOpen: false, sentinelName: "" };

/**
 * Starts all servers in this process. Resolves with the masters' addresses when one is active and all nodes are ready,
 * and rejects if a server cannot start.
 */
export async function startInProcess(
  plan: Plan,
  started: StartedCluster,
  checked: Checked,
): Promise<Address[]> {
  const directory = `${plan.directory}/coordinator`;
  const saved = readSavedNode(systemDisk, directory, pathsBelow(plan.config.root).ring);
  const ring = saved && parseRing(saved.data);
  using directories = await checkDirectories(plan, ring);
  const { credentials } = started;
  if (ring !== undefined) await refuseRunningCopy(plan, ring, credentials);
  else if (directories.areNew) await checkArchiveIsEmpty(plan.config, "up");
  await checked();
  const { disk, log } = await realWorld(plan.config, "coordinator");
  const coordinator = new EmbeddedCoordinator({ disk, log, directory, failed: started.fail });
  started.add(() => coordinator.close());
  await directories.join(coordinator);
  const migrating = withMigratedRing(coordinator, plan.config.root, log);
  const masters = await startMasters(plan, migrating, started, credentials);
  const { config } = plan;
  const isOnlyNode = plan.present.length + plan.fresh.length === 1;
  await startNodes(plan, async (node) => {
    // The nodes share one event loop, so no probe of the CPU could tell them apart. Each would keep a core busy.
    const { processor: _, ...ports } = await realWorld(plan.config, node.name, credentials);
    const world = { ...ports, isOneProcess: true };
    const server = new DataNode({
      world,
      coordinator,
      config,
      credentials,
      isOnlyNode,
      launch: () => LAUNCH,
      address: "127.0.0.1:0",
      ...node,
    });
    announceNode(server, plan.io);
    await started.start(server);
    started.nodes.set(server.address, world.transport);
  });
  // Masters stop first. Otherwise they would fail over the nodes, which stop one after the other.
  started.add(async () => void await Promise.all(masters.map((master) => master.stop())));
  return masters.map(({ address }) => address);
}

/**
 * Throws if a node of the ring is running. This process has locked the directories of all nodes, so one that answers
 * runs on a copy.
 */
async function refuseRunningCopy(
  plan: Plan,
  ring: Ring,
  credentials: Credentials | undefined,
): Promise<void> {
  const { transport } = await realWorld({ ...plan.config, logLevel: "error" }, "up", credentials);
  const answers = await Promise.all(
    membersOf(ring).map(({ address, ref }) =>
      transport.call(address, routing.ping, {}, PING_TIMEOUT_MS).then(
        ({ node }) => node?.id === ref.id,
        () => false,
      )
    ),
  );
  transport.close();
  if (answers.includes(true)) throw runningCopy();
}

function runningCopy(): KvError {
  return new KvError(
    "refused",
    "this cluster is already running: one of the two directories is a copy of the other. " +
      "Stop the other one, or give a new directory with --dir",
  );
}

async function startMasters(
  plan: Plan,
  coordinator: Coordinator,
  started: StartedCluster,
  credentials: Credentials | undefined,
): Promise<Master[]> {
  const masters: Master[] = [];
  for (const [index, address] of plan.masters.entries()) {
    const world = await realWorld(plan.config, `master${index + 1}`, credentials);
    const archiver = await archiverOf(plan.config, world, plan.directory);
    const master = new Master({ world, coordinator, config: plan.config, address, archiver, credentials });
    await started.start(master);
    announceMaster(master, plan.io);
    masters.push(master);
    // Waiting here makes the first master the active one.
    while (index === 0 && !master.active) {
      // No node of this directory has started yet, so the nodes that halt the master are those of a copy.
      if (master.halted !== undefined) throw runningCopy();
      await world.clock.sleep(5);
    }
  }
  return masters;
}
