/** What an operator should know about a cluster, although nothing is wrong. */

import { archiveNotes } from "./archive.ts";
import { buildNotes, leftOutNotes } from "./indexes.ts";
import { leftOpenNotes } from "./logins.ts";
import { liftedMaxmemory, overbookedHosts } from "./memory.ts";
import { oneDiskNotes } from "./one_disk.ts";
import { differentSettings } from "./settings.ts";
import { tlsNotes } from "./tls.ts";
import { indispensable, indispensableZones } from "./survival.ts";
import type { ClusterView } from "./cluster_view.ts";
import { isDrained } from "../ring/departures.ts";
import { membersOf } from "../ring/ring.ts";
import { troubleNotes } from "./troubles.ts";

/** Returns the notes on a cluster, as whole sentences. `isAvailable` says that all keys can be read and written. */
export function notesOn(view: ClusterView, isAvailable: boolean): string[] {
  return [
    ...isAvailable ? whatItSurvives(view) : [],
    ...leftOpenNotes(view.servers),
    ...oneDiskNotes(view),
    ...troubleNotes(view.servers),
    ...tlsNotes(view),
    ...differentSettings(view),
    ...overload(view),
    ...overbookedHosts(view),
    ...liftedMaxmemory(view),
    ...drains(view),
    ...buildNotes(view),
    ...leftOutNotes(view),
    ...following(view),
    ...mixedClusterMode(view, "cluster", "cluster-enabled", "clients of Redis Cluster may fail"),
    ...mixedClusterMode(view, "shards", "--shard-port", "clients of Redis Cluster take a detour"),
    ...archiveNotes(view),
    ...finalExport(view),
  ];
}

/** A note if clients ask more of some nodes than these can do. They still serve at their full rate. */
function overload({ servers }: ClusterView): string[] {
  const busy = servers.filter(({ reply }) => reply?.waitingClients !== undefined);
  if (busy.length === 0) return [];
  const places = busy.map(({ address, reply }) => `${reply?.waitingClients} at ${address}`).toSorted();
  const what = `The cluster is overloaded, and client connections wait for their turn: ${places.join(", ")}.`;
  return [`${what} Send less, or add CPU or shards.`];
}

function finalExport({ ring: { finalExport } }: ClusterView): string[] {
  if (finalExport === undefined || finalExport.isUnfinished) return [];
  const { seal, target } = finalExport;
  const state = seal === undefined
    ? `The cluster is being sealed for a move to ${target}, and refuses blocking pops.`
    : `The cluster is sealed for a move to ${target}, and refuses writes.`;
  return [`${state} To call off the move, run kv admin unseal.`];
}

/**
 * A note on which losses of a machine the cluster would survive. Separate processes get none: kv knows neither which of
 * them share a machine, nor the state of ZooKeeper.
 */
function whatItSurvives(view: ClusterView): string[] {
  if (view.startedAs === "standalone") {
    return ["This server has the only replica. Its data survives a crash, but not the loss of its disk."];
  }
  if (!view.isMachines) return [];
  const machines = indispensable(view).map(({ address }) => address);
  const needed = (machines.length > 0 ? machines : indispensableZones(view).map(({ name }) => name))
    .toSorted();
  if (needed.length > 0) return [`The cluster would not survive the loss of ${needed.join(" or ")} now.`];
  // Without an active master, the ring may be too old to tell which machines are needed, and nothing fails over.
  return view.hasActiveMaster ? ["The cluster survives the loss of any one machine."] : [];
}

/** A note for each drain in progress. A drain goes on when its command is interrupted, and while its node is down. */
function drains(view: ClusterView): string[] {
  const { ring } = view;
  const leaving = membersOf(ring).filter(({ ref, leaving }) =>
    isDrained(ring, ref.id) || (leaving && view.isAlive(ref))
  );
  return leaving.map(({ ref, address }) => {
    const what = `The drain of ${view.nameOf(ref)} is in progress`;
    const cancel = `To cancel that, run kv admin drain ${address} --undo.`;
    return `${what}. It leaves the cluster as soon as the others have its data. ${cancel}`;
  });
}

/**
 * A note if only some machines have a setting for clients of Redis Cluster. That is no problem, because it happens
 * while the machines restart one by one to get the setting.
 */
function mixedClusterMode(
  { servers }: ClusterView,
  endpoint: "cluster" | "shards",
  setting: string,
  effect: string,
): string[] {
  const open = servers.filter(({ reply }) => reply?.announcement !== undefined);
  const without = open.filter(({ reply }) => reply?.announcement?.[endpoint] === undefined);
  if (without.length === 0 || without.length === open.length) return [];
  const names = without.map(({ address }) => address).toSorted().join(" and ");
  return [
    `Only some machines have ${setting}, so ${effect}. Set it on ${names} too.`,
  ];
}

function following({ ring: { following } }: ClusterView): string[] {
  if (following === undefined) return [];
  const what = `The cluster follows ${following.source}, and refuses the writes of clients.`;
  return [`${what} To end that, send REPLICAOF NO ONE, or run kv import --unfollow.`];
}
