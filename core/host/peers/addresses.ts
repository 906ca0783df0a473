/** Converts between a machine's names: its Redis address in `--peers`, its node's address, and its line in ZooKeeper's list. */

import { isIPv4 } from "node:net";
import { portBeside, redisPortBeside } from "../../platform/server_ports.ts";
import { type EnsembleMember, serverOf } from "../zookeeper/configuration.ts";
import { freeId } from "../../membership/voters.ts";
import { VOTER_ID_MAX } from "../../membership/zookeeper.ts";
import { joinAddress, splitAddress } from "../../platform/address.ts";
import type { Address } from "../../platform/ports.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { orIpv4 } from "../../rpc/port_trial.ts";
import type { Voter } from "../../../proto/gen/kv/v1/peers.ts";

/** The machines of `--peers`, and which of them this one is. They are named by their Redis addresses. */
export interface Peers {
  readonly all: readonly Address[];
  readonly self: Address;
  /**
   * The host at which this machine listens: that of `self`, a wildcard, or that of `bind` if `self` is only advertised.
   */
  readonly listenHost: string;
}

/**
 * Returns the wildcard among the `bound` hosts at which a machine listens that the others call at `host`, or undefined if
 * there is none. `bind` has both by default, and a name may have only an IPv6 address. A socket at `::` takes IPv4 too.
 */
export function wildcardFor(host: string, bound: readonly string[]): string | undefined {
  const wildcards = bound.filter((each) => /^[0:.]+$/.test(each));
  const needsIpv6 = !isIPv4(host) && wildcards.length > 1 && wildcards.includes("::");
  return needsIpv6 ? splitAddress(orIpv4("[::]:0")).host : wildcards[0];
}

export function addressBeside(redisAddress: Address, kind: "node" | "master"): Address {
  const { host, port } = splitAddress(redisAddress);
  return joinAddress({ host, port: portBeside(port, kind) });
}

/**
 * Assigns a ZooKeeper ID to each machine of `--peers`, as a stored ensemble of 0.4 has them.
 * An ID depends neither on the order of the list nor, unless IDs collide, on the other machines.
 */
export function listedVotersOf(all: readonly Address[]): Voter[] {
  const voters: Voter[] = [];
  for (const address of all.toSorted()) {
    const id = freeId(fnv1a32Binary(address) % VOTER_ID_MAX + 1, voters.map((voter) => voter.id));
    voters.push({ id, address: addressBeside(address, "node") });
  }
  return voters;
}

export function ensembleMemberOf({ id, address }: Voter): EnsembleMember {
  const { host, port } = splitAddress(address);
  const redisPort = redisPortBeside(port, "node");
  const kinds = ["zooKeeper", "quorum", "election"] as const;
  return { id, host, ports: kinds.map((kind) => portBeside(redisPort, kind)) };
}

export function lineOf(voter: Voter): string {
  return `server.${voter.id}=${serverOf(ensembleMemberOf(voter))}`;
}

/**
 * The voters in a list that ZooKeeper has written. Ports wrap around, and Java spells IPv6 addresses in its own way, so
 * a line does not always show its address. The machines of `--peers` are therefore tried first.
 */
export function parseVoters(text: string, { all, self }: Peers): Voter[] {
  return [...text.matchAll(/^server\.(\d+)=\[?(.+?)\]?:(\d+):(\d+):participant/gm)].map((match) => {
    const id = Number(match[1]);
    const host = canonicalHost(match[2]!);
    const quorumPort = Number(match[3]);
    const guesses = [splitAddress(self).port, redisPortBeside(quorumPort, "quorum")];
    const redisAddresses = [...all, ...guesses.map((port) => joinAddress({ host, port }))];
    const voters = redisAddresses.map((address) => ({ id, address: addressBeside(address, "node") }));
    return voters.find((voter) => {
      const member = ensembleMemberOf(voter);
      return canonicalHost(member.host) === host && member.ports[1] === quorumPort;
    })!;
  });
}

function canonicalHost(host: string): string {
  const canonical = host.includes(":") ? URL.parse(`http://[${host}]`)?.hostname.slice(1, -1) : undefined;
  return canonical ?? host;
}
