/** The events that a Sentinel publishes: their channels, and their texts. */

import { dataAddress, mayBeReplica, type Way } from "./addresses.ts";
import type { KnownFrontEnd, Topology } from "./discovery.ts";

export const SWITCH_CHANNEL = "+switch-master";

/** The channels and patterns that a Redis port reserves for Sentinel's events, if it answers as a Sentinel. */
export const RESERVED_EVENTS =
  /^(switch-master|([-+]|\[-\+\])(switch-master|[so]down|slave|sentinel|reboot|(slave|replica)-reconf-done))$/;

/**
 * The channels of those Redis Sentinel events that kv never publishes. A client may subscribe to them without a login.
 * After a login they are ordinary channels.
 */
export const SILENT_EVENTS: ReadonlySet<string> = new Set([
  "+convert-to-slave",
  "+elected-leader",
  "+failover-detected",
  "+failover-end",
  "+failover-end-for-timeout",
  "+fix-slave-config",
  "+monitor",
  "+new-epoch",
  "+promoted-slave",
  "+reset-master",
  "+role-change",
  "+selected-slave",
  "+slave-reconf-inprog",
  "+slave-reconf-sent",
  "+tilt",
  "+try-failover",
  "-dup-sentinel",
  "-monitor",
  "-role-change",
  "-tilt",
  "failover-end",
  "failover-end-for-timeout",
  "fix-slave-config",
]);

/** The cluster's front ends at a time when one of them is the primary, and can serve clients. */
export type Served = Topology & { readonly primary: KnownFrontEnd };

/** A message that a Sentinel publishes. The addresses in its text depend on how the subscriber has connected. */
export interface SentinelEvent {
  readonly channel: string;
  readonly textFor: (way: Way) => string;
}

/** The front ends that a Sentinel lists as replicas. */
export function replicasIn({ frontEnds, primary }: Topology): KnownFrontEnd[] {
  return frontEnds.filter((each) => each !== primary && mayBeReplica(each));
}

/**
 * Whether `a` and `b`, which come from different lookups of the cluster's front ends, are the same front end. Addresses
 * alone do not tell: a standalone server knows its node's address only once it has loaded.
 */
export function isSameFrontEnd(a: KnownFrontEnd, b: KnownFrontEnd): boolean {
  return a.node === b.node || (a.isSelf && b.isSelf);
}

function at(frontEnd: KnownFrontEnd, way: Way): string {
  return dataAddress(frontEnd, way).join(" ");
}

export function switchEvent(name: string, from: KnownFrontEnd, to: KnownFrontEnd): SentinelEvent {
  return { channel: SWITCH_CHANNEL, textFor: (way) => `${name} ${at(from, way)} ${at(to, way)}` };
}

/** The events about a change of the primary, if there is one. */
export function primaryEvents(name: string, before: Served, now: Served): SentinelEvent[] {
  if (isSameFrontEnd(before.primary, now.primary)) return [];
  const switched = switchEvent(name, before.primary, now.primary);
  const isAlive = now.frontEnds.some(({ node, isFailed }) => node === before.primary.node && !isFailed);
  if (isAlive) return [switched];
  return [{ channel: "+sdown", textFor: (way) => `master ${name} ${at(before.primary, way)}` }, switched];
}

/** The events about replicas that have come, failed or recovered. */
export function replicaEvents(name: string, before: Served, now: Served): SentinelEvent[] {
  const events: SentinelEvent[] = [];
  const former = replicasIn(before);
  for (const replica of replicasIn(now)) {
    const was = former.find(({ node }) => node === replica.node);
    const textFor = (way: Way) =>
      `slave ${dataAddress(replica, way).join(":")} ${at(replica, way)} @ ${name} ${at(now.primary, way)}`;
    if (was === undefined) events.push({ channel: "+slave", textFor });
    if (replica.isFailed !== (was?.isFailed ?? false)) {
      events.push({ channel: replica.isFailed ? "+sdown" : "-sdown", textFor });
    }
  }
  return events;
}
