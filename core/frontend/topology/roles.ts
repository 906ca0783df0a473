/** Which ports announce the roles `master` and `replica`, and how their clients learn of a promotion. */

import type { ParameterStore } from "../config/store.ts";
import type { Topology } from "./discovery.ts";
import { traitsOf } from "./libraries.ts";
import type { Server } from "../session.ts";

/**
 * Whether a front end's settings have it present the machines beside the primary as replicas. In cluster mode, a front
 * end without others is the only node, and so stays the master.
 */
export function listsReplicas(
  parameters: ParameterStore,
  { hasSentinelPort, hasOthers }: { readonly hasSentinelPort: boolean; readonly hasOthers: boolean },
): boolean {
  const hasOtherNodes = hasOthers && parameters.get("cluster-enabled") === "yes";
  return (hasSentinelPort || hasOtherNodes) && parameters.get("replica-announced") === "yes";
}

/**
 * Whether only the primary reports the role `master`, and the other machines call themselves replicas. Clients that
 * read from the replicas which a Sentinel lists check their role.
 */
export function announcesRoles({ sentinel, hangGuard }: Server): boolean {
  const isStandalone = hangGuard.placement === "standalone" && !sentinel.options.hasOthers;
  return sentinel.options.announcesReplicas === true && !isStandalone;
}

/** A port of a front end: the number of its shard, or undefined for the Redis port. */
type Port = number | undefined;

/** Returns the front end's ports that announce roles, and are masters according to this lookup. */
function masterPortsOf(server: Server, { primary, ring }: Topology): Set<Port> {
  const ports = new Set<Port>();
  // While the cluster follows a Redis, all its ports call themselves replicas.
  if (ring?.following !== undefined) return ports;
  if (announcesRoles(server) && primary?.isSelf) ports.add(undefined);
  for (const [shard, { master }] of server.shardMap?.holders.entries() ?? []) {
    if (master?.isSelf) ports.add(shard);
  }
  return ports;
}

/**
 * Has each port that becomes a master close the connections of libraries that remember roles, so that they read the
 * role again. Redis Sentinel closes all clients of a server that it promotes; here the others have no need to reconnect.
 * Call it after the shard map is created, which must see each lookup first.
 */
export function announcePromotions(server: Server): void {
  const { sentinel, sessions } = server;
  if (!sentinel.options.hasOthers || sentinel.identity === "sentinel") return;
  // Until its first lookup, every port calls itself a replica.
  let masters = new Set<Port>();
  sentinel.onLookup((topology) => {
    const before = masters;
    masters = masterPortsOf(server, topology);
    const promoted = masters.difference(before);
    if (promoted.size === 0) return;
    for (const session of sessions.values()) {
      if (!promoted.has(session.shard) || !traitsOf(session).remembersRoles) continue;
      session.link.retire("this port has become a master");
    }
  });
}
