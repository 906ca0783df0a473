/** The groups of servers that may fail or stop together: zones, and hosts. */

import { splitAddress } from "../platform/address.ts";
import { membersOf, type Ring, type RingMember, zoneOf } from "../ring/ring.ts";

/** A zone or a host, with its nodes. */
export interface Zone {
  /** Its name in messages, such as `host 10.0.0.1` or `zone rack-7`. */
  readonly name: string;
  readonly members: readonly RingMember[];
}

/** All zones of the ring. A node without a named zone has its host as one. */
export function zonesOf(ring: Ring): Zone[] {
  return [...Map.groupBy(membersOf(ring), zoneOf)].map(([name, members]) => {
    const isNamed = members.some(({ zone }) => zone !== undefined);
    return { name: `${isNamed ? "zone" : "host"} ${name}`, members };
  });
}

/** The host with several nodes, or the named zone, that an operator means by this text; undefined if there is none. */
export function zoneNamed(ring: Ring, text: string): Zone | undefined {
  const members = membersOf(ring).filter(({ address }) => splitAddress(address).host === text);
  if (members.length > 1) return { name: `host ${text}`, members };
  return members.length === 1 ? undefined : zonesOf(ring).find(({ name }) => name === `zone ${text}`);
}
