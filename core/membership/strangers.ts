/**
 * Tells the machines of one cluster from those of its copies. A cluster on copied disks has the original's ID, so only
 * nodes at their addresses count as evidence. The flags alone are none: they may name addresses that others have now.
 */

import { canMix, clusterOf, ensembleOf, hasMoved, isLater } from "./greetings.ts";
import type { Address } from "../platform/ports.ts";
import type { Generation, Greeting, Participant } from "../../proto/gen/kv/v1/peers.ts";

/**
 * Whether the machine is empty, a standalone server, or has moved. Only its --peers then say which cluster it wants.
 */
export function isNewcomer(machine: Greeting): boolean {
  return !machine.isMember || hasMoved(machine);
}

/**
 * Whether nothing shows that the two machines belong to one cluster, so that each must ignore the other. The order of
 * the arguments does not matter.
 */
export function areStrangers(a: Greeting, b: Greeting): boolean {
  if (isNewcomer(a) && isNewcomer(b)) return false;
  if (hasLeftBehind(a, b) || hasLeftBehind(b, a)) return false;
  if (isNewcomer(a)) return !isDirectedTo(a, b);
  if (isNewcomer(b)) return !isDirectedTo(b, a);
  if (isLater(a.generation, b.generation)) return !mayFollow(b, a, a.generation!);
  return isLater(b.generation, a.generation) && !mayFollow(a, b, b.generation!);
}

/** Whether `survivor` was a member of the other machine's cluster, and an operator has told it to go on alone since. */
export function hasLeftBehind(survivor: Greeting, machine: Greeting): boolean {
  return isAloneAfter(survivor, machine.generation) && !isNewcomer(machine) &&
    canMix(survivor.clusterId, clusterOf(machine)) && isMemberFor(machine, survivor);
}

/** Whether an operator told the machine to go on without its peers after this generation of the ensemble had begun. */
export function isAloneAfter({ aloneSince = 0 }: Greeting, generation: Generation | undefined): boolean {
  return aloneSince > (generation?.number ?? 0);
}

/** The addresses at which a member expects the machines of its cluster. */
export function memberAddresses({ address, voters, ringMembers, generation }: Greeting): Address[] {
  // Until a generation opens, the ring is that of its predecessor.
  const members = generation?.isOpen === false ? generation.participants : ringMembers;
  return [address, ...[...voters, ...members].map((each) => each.address)];
}

/** Whether a member knows that the address is no longer part of its cluster, because an operator has drained it. */
export function isDrainedAddress(machine: Greeting, address: Address): boolean {
  return !isNewcomer(machine) && !memberAddresses(machine).includes(address) &&
    machine.departed.some((each) => each.address === address && each.isDrained);
}

/** The other machines that this machine's --peers name. */
export function namedBy({ peers, address }: Greeting): Address[] {
  return peers.filter((each) => each !== address);
}

/**
 * Whether the newcomer's --peers name the member's cluster. One that replaces a member at its address may have the
 * flags of that member, and those may name only machines that have left since.
 */
export function isDirectedTo(newcomer: Greeting, member: Greeting): boolean {
  const named = namedBy(newcomer);
  const addresses = memberAddresses(member);
  if (named.some((address) => addresses.includes(address))) return true;
  return addresses.includes(newcomer.address) &&
    member.departed.some(({ address }) => named.includes(address));
}

/**
 * Whether `machine` may join `later`, a newer generation of the ZooKeeper ensemble, because that continues its own
 * cluster. `other` is a machine in that generation.
 */
function mayFollow(machine: Greeting, other: Greeting, later: Generation): boolean {
  const { generation } = machine;
  if (generation !== undefined && ensembleOf(generation) === ensembleOf(later)) return true;
  if ([other, ...later.participants].some((each) => isMemberFor(machine, each))) return true;
  // The survivors of a recovery may all have moved. Then the operator's flags are the only evidence.
  const isCopied = [...later.participants, ...other.ringMembers].some(({ nodeId }) =>
    nodeId === machine.nodeId
  );
  const hasLeft = machine.departed.some(({ address }) => address === other.address);
  const nameEachOther = machine.peers.includes(other.address) && other.peers.includes(machine.address);
  return nameEachOther && !machine.serves && !isCopied && !hasLeft;
}

/**
 * Whether `machine` regards this node at this address as a member of its cluster. A node that the master has given up
 * still counts while it is a ZooKeeper voter. The vote goes with the address, so it ends when another node takes that.
 */
function isMemberFor(machine: Greeting, { nodeId, address }: Participant): boolean {
  const isIt = (each: Participant) => each.nodeId === nodeId && each.address === address;
  if (isIt(machine) || machine.ringMembers.some(isIt)) return true;
  const departure = machine.departed.findLast(({ id }) => id === nodeId);
  if (departure === undefined) return machine.generation?.participants.some(isIt) ?? false;
  const isThere = (each: { readonly address: Address }) => each.address === address;
  const isLastThere = !machine.ringMembers.some(isThere) && machine.departed.findLast(isThere) === departure;
  return !departure.isDrained && isLastThere && machine.voters.some(isThere);
}
