/** The lasting partitions that leave most machines connected with each other, and with the application. */

import { both, cutAll } from "../faults/network.ts";
import type { End } from "../faults/fault.ts";
import type { Host, Site } from "./site.ts";

/** A machine by what it does when the partition begins. The owner is never the master's machine. */
export const ROLES = ["owner", "master", "third"] as const;
export type Role = typeof ROLES[number];

/** What happens to the first machine. */
export const KINDS = [
  /** It loses the other machines, and the application still reaches it. */
  "cut off",
  /** The same, but only the packets to it are lost. */
  "deaf",
  /** It loses the application too. */
  "silent",
  /** It and the second machine keep each other, and lose the other three. */
  "minority",
  /** It loses the second machine. */
  "broken link",
  /** The same, but only its packets to the second are lost. */
  "one-way link",
  /** A broken link, and the second machine has ZooKeeper's leader. So the first loses ZooKeeper. */
  "broken link to the leader",
  /** A broken link, and the first machine restarts. So no ring lists the process that the second cannot reach. */
  "broken link and a restart",
] as const;
export type Kind = typeof KINDS[number];

export interface Partition {
  readonly kind: Kind;
  readonly first: Role;
  readonly second: Role;
  readonly msn: number;
}

export function rolesOf(site: Site): Record<Role, Host> {
  const master = site.masterHost;
  const [owner, third] = new Set([site.ownerOf(0), ...site.hosts].filter((host) => host !== master));
  return { master, owner: owner!, third: third! };
}

export function isOfOneLink(kind: Kind): boolean {
  return kind.includes("link");
}

export function machinesFor(kind: Kind): number {
  return kind === "minority" ? 5 : 3;
}

export function nameOf({ kind, first, second, msn }: Partition): string {
  const who = isOfOneLink(kind) || kind === "minority" ? `${first} and ${second}` : first;
  return `${kind}: ${who}, ${msn === 1 ? "one slot" : `${msn} slots`}`;
}

/** Begins the partition. */
export function cut(site: Site, kind: Kind, first: Host, second: Host): End {
  const { ensemble } = site.cluster;
  const inside = kind === "minority" ? [first, second] : [first];
  const names = inside.flatMap((host) => host.names);
  const hosts = isOfOneLink(kind) ? [second] : site.hosts.filter((host) => !inside.includes(host));
  const others = [...hosts.flatMap((host) => host.names), ...kind === "silent" ? site.application : []];
  const pairs = names.flatMap((name) =>
    others.flatMap((other) => {
      if (kind === "deaf") return [[other, name] as const];
      return kind === "one-way link" ? [[name, other] as const] : both([name, other]);
    })
  );
  const heal = cutAll(site.cluster, pairs);
  const withoutCoordinator = isOfOneLink(kind) && kind !== "broken link to the leader" ? [] : names;
  for (const name of withoutCoordinator) ensemble.cut(name, true);
  if (kind === "broken link and a restart") {
    for (const machine of [first.master, first.node]) {
      machine.kill("process");
      machine.start();
    }
  }
  return () => {
    heal();
    for (const name of withoutCoordinator) ensemble.cut(name, false);
  };
}
