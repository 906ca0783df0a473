/** Greets the other machines, and reads their answers. */

import { KvError, messageOf } from "../platform/errors.ts";
import type { Address, Clock, Transport } from "../platform/ports.ts";
import { peers } from "../rpc/server_messages.ts";
import { type Generation, type Greeting, Origin } from "../../proto/gen/kv/v1/peers.ts";

export const HELLO_TIMEOUT_MS = 1000;

/**
 * A machine that gave no usable greeting (reply to the call `Hello`). It may have any data, so it never counts as
 * empty.
 */
export interface Absence {
  readonly address: Address;
  /**
   * Why there is no greeting. `silent`: the machine does not reply. `denied`: it runs, but refuses the login or
   * the call. `foreign`: it belongs to another cluster.
   */
  readonly cause: "silent" | "denied" | "foreign";
  readonly detail: string;
}

export interface Answers {
  readonly others: readonly Greeting[];
  readonly absent: readonly Absence[];
}

/**
 * What a machine knows after it has asked all its peers for their state once, by the call `Hello`. All its decisions on
 * membership are functions of this.
 */
export interface Survey extends Answers {
  readonly own: Greeting;
  /** Machines that --peers leads to, but that have the data of another cluster. They are not among the others. */
  readonly foreign: readonly Greeting[];
}

export async function greet(
  transport: Transport,
  from: Address,
  addresses: Iterable<Address>,
): Promise<Answers> {
  const ask = async (address: Address): Promise<Greeting | Absence> => {
    try {
      const greeting = await transport.call(address, peers.hello, { address: from }, HELLO_TIMEOUT_MS);
      if (greeting.address === address) return greeting;
      return { address, cause: "denied", detail: `it calls itself ${greeting.address}` };
    } catch (error) {
      return { address, cause: causeOf(error), detail: messageOf(error) };
    }
  };
  const answers = await Promise.all([...addresses].toSorted().map(ask));
  return {
    others: answers.filter((answer) => "process" in answer),
    absent: answers.filter((answer) => "cause" in answer),
  };
}

function causeOf(error: unknown): Absence["cause"] {
  const isRefusal = error instanceof KvError && (error.code === "forbidden" || error.code === "refused");
  return isRefusal ? "denied" : "silent";
}

/** The cluster whose data the machine has, or whose ensemble it serves. Empty if there is none. */
export function clusterOf({ clusterId, serves, generation }: Greeting): string {
  if (clusterId !== "" || !serves) return clusterId;
  return generation?.clusterId ?? "";
}

/** Whether two cluster IDs are the same, or one is empty. */
export function canMix(a: string, b: string): boolean {
  return a === b || a === "" || b === "";
}

/** The machines that have answered, with this one, sorted by address. */
export function present({ own, others }: Survey): Greeting[] {
  return [own, ...others].toSorted((a, b) => a.address < b.address ? -1 : 1);
}

export function isServed(survey: Survey): boolean {
  return present(survey).some(({ serves }) => serves);
}

export function hasData({ clusterId }: Greeting): boolean {
  return clusterId !== "";
}

/**
 * Whether the member now runs at another address. Its directory may be a copy of one that still runs at the former
 * address.
 */
export function hasMoved({ formerAddress }: Greeting): boolean {
  return formerAddress !== "";
}

export function isStandalone(machine: Greeting): boolean {
  return hasData(machine) && !machine.isMember;
}

/**
 * Whether the machine is a member of an ensemble that version 0.4 has founded. The voters are then those of --peers.
 */
export function isLegacy(machine: Greeting): boolean {
  return machine.isMember && machine.generation === undefined && !hasMoved(machine);
}

/**
 * Returns the ID of the generation that began the ZooKeeper ensemble's data. That is an earlier generation if this one
 * has only changed the secret, and has kept the data.
 */
export function ensembleOf({ ensembleId, id }: Generation): string {
  return ensembleId ?? id;
}

/**
 * Whether this machine's ZooKeeper keeps its data when the machine joins `generation`. That needs a generation that
 * continues its ensemble, after an upgrade or a change of the secret.
 */
export function keepsData(own: Greeting, generation: Generation): boolean {
  if (generation.origin === Origin.UPGRADE) return isLegacy(own);
  if (generation.origin !== Origin.ROTATION || hasMoved(own) || own.generation?.isOpen !== true) return false;
  return ensembleOf(own.generation) === ensembleOf(generation);
}

export function isLater(a: Generation | undefined, b: Generation | undefined): boolean {
  if (a === undefined || b === undefined) return a !== undefined;
  return a.number === b.number ? a.id > b.id : a.number > b.number;
}

/**
 * Returns the number for the generation of the ZooKeeper ensemble that follows the generation `number`. It is at least
 * the wall clock's time, so that it also exceeds the numbers that only missing machines know.
 */
export function numberAfter(number: number, clock: Clock): number {
  return Math.max(Math.floor(clock.wallMs()), number + 1);
}

/** The machine that is in the latest generation of the ZooKeeper ensemble, or the first machine if none is in any. */
export function latestOf(machines: readonly Greeting[]): Greeting | undefined {
  let latest = machines[0];
  for (const machine of machines) {
    if (isLater(machine.generation, latest?.generation)) latest = machine;
  }
  return latest;
}

/** The machine with the newest ring. Undefined if none has a ring. */
export function withNewestRing(survey: Survey): Greeting | undefined {
  const withRing = present(survey).filter(({ ringVersion }) => ringVersion > 0);
  return withRing.toSorted((a, b) => b.ringVersion - a.ringVersion)[0];
}

export function hasSamePeers(a: Greeting, b: Greeting): boolean {
  return a.peers.join() === b.peers.join();
}
