/** Opens a node's data directory, and keeps it to one cluster and one process. */

import { KvError } from "../platform/errors.ts";
import type { Address, World } from "../platform/ports.ts";
import { isDrained } from "../ring/departures.ts";
import { replacedCluster } from "../ring/other_cluster.ts";
import { checkSameSettings, clusterSettingsOf, isBlank, membersOf, type Ring } from "../ring/ring.ts";
import { Engine } from "../storage/engine.ts";
import { buffersUnder } from "../storage/memory_budget.ts";
import type { Config } from "../platform/config.ts";

/**
 * Opens the storage with the limits that follow from the configuration and the memory budget.
 *
 * @param mayBlock whether no other process depends on this one's heartbeats
 */
export function openStorage(
  world: World,
  config: Config,
  directory: string,
  mayBlock: boolean | undefined,
): Promise<Engine> {
  const settings = clusterSettingsOf(config);
  const limits = {
    // A blocking fsync holds up heartbeats, so other processes would take a stall of the disk for a failure.
    ...!mayBlock && { syncNowBytesMax: 0 },
    ...config,
    ...buffersUnder(world.memoryGuard, config.cacheBytesMax),
    memoryBytesMax: config.memoryBytesMax || (world.memoryGuard?.budgetBytes ?? 0),
  };
  return Engine.open({ ...world, directory, clusterId: undefined, settings, limits });
}

/** Binds the directory to the ring's cluster. Throws if the node must not serve under this ring. */
export function bindToRing(engine: Engine, ring: Ring, config: Config): void {
  const { nodeId, incarnation, clusterId } = engine;
  const successor = membersOf(ring).find(({ ref }) => ref.id === nodeId && ref.incarnation > incarnation);
  if (successor !== undefined) throw replacedBy(successor.address);
  const isForeign = clusterId !== undefined && clusterId !== ring.clusterId;
  if (isForeign && isDrained(ring, nodeId)) {
    throw new KvError("refused", replacedCluster(engine.options.directory));
  }
  checkSameSettings(clusterSettingsOf(config), ring.settings);
  // Does not bind the directory to a blank ring: the coordinator may have lost its data, and the real ring may come back.
  if (clusterId !== undefined || !isBlank(ring)) engine.adoptCluster(ring.clusterId, ring.settings);
}

/**
 * The error of a node whose place in the ring another process has taken. Only a process on a copy of its directory can
 * do that.
 */
function replacedBy(address: Address): KvError {
  const message =
    `the process at ${address} has taken the place of this one: one of the two directories is a copy of ` +
    "the other. To add a node here, give it a new directory, and keep this one until kv status is healthy";
  return new KvError("refused", message);
}
