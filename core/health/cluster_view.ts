/** The state of a cluster as the commands report it, and the names of nodes and slots in their input and output. */

import { Pods } from "./pods.ts";
import type { Client, ServerStatus } from "../client/api.ts";
import { joinAddress, splitAddress } from "../platform/address.ts";
import { known } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { redisPortBeside } from "../platform/server_ports.ts";
import {
  addressOf,
  type NodeRef,
  type Ring,
  type RingNode,
  sameRef,
  slotRuns,
  standInOf,
} from "../ring/ring.ts";
import type { SlotStatus, StatusReply } from "../../proto/gen/kv/v1/kv.ts";

/** The `kind` in the status of a standalone server's launch. The word is part of the protocol. */
const STANDALONE_LAUNCH = "lone";

/** The command that has started a cluster's nodes: `kv server` alone or with peers, `kv up`, or one for each process. */
export type StartedAs = "standalone" | "peers" | "up" | "processes";

/** Tells from the servers' replies how the cluster was started. */
export function startedAs(servers: readonly ServerStatus[]): StartedAs {
  const kinds = new Set(servers.map(({ reply }) => reply?.launch?.kind));
  if (kinds.has("peers")) return "peers";
  if (kinds.has(STANDALONE_LAUNCH)) return "standalone";
  return kinds.has("up") ? "up" : "processes";
}

/** Whether the servers are `kv server`. Its operator sees machines, each of which has a node and a master. */
export function areMachines(servers: readonly ServerStatus[]): boolean {
  return ["standalone", "peers"].includes(startedAs(servers));
}

/** The ring, and the servers' status replies from about the same time. */
export class ClusterView {
  /** The replies of data nodes and standbys, by node id. */
  readonly #replies = new Map<string, StatusReply>();
  readonly #byAddress = new Map<string, StatusReply>();
  /** For each slot, the report of the node that serves it. */
  readonly #served = new Map<number, SlotStatus>();
  readonly startedAs: StartedAs;
  readonly isMachines: boolean;
  /** Defined if the servers run in Kubernetes. */
  readonly pods: Pods | undefined;

  constructor(readonly ring: Ring, readonly servers: readonly ServerStatus[]) {
    this.startedAs = startedAs(servers);
    this.isMachines = areMachines(servers);
    this.pods = Pods.of(servers);
    for (const { address, reply } of servers) {
      if (reply?.node === undefined) continue;
      this.#replies.set(reply.node.id, reply);
      this.#byAddress.set(address, reply);
    }
    const reports = [...this.#replies.values()].flatMap(({ slots }) => slots);
    // If two nodes claim a slot, the later owner counts.
    for (const report of reports.toSorted((a, b) => a.epoch - b.epoch)) {
      if (this.#serves(report)) this.#served.set(report.slot, report);
    }
  }

  /**
   * Whether the report shows that its node serves the slot. A missing lease is tolerated, since one often lapses for a
   * moment, unless the owner has been replaced or a follower that it needs has gone.
   */
  #serves({ slot, epoch, serving, lacksLease }: SlotStatus): boolean {
    if (!serving || !lacksLease) return serving;
    const isReplaced = epoch < (this.ring.slots[slot]?.epoch ?? 0);
    return !isReplaced && this.#irremovableFollowerOf(slot) === undefined;
  }

  /** An in-sync follower that is gone, while there is no master to take it out of the set. */
  #irremovableFollowerOf(slot: number): NodeRef | undefined {
    const { owner, isr = [] } = this.ring.slots[slot] ?? {};
    const gone = isr.find((ref) => !sameRef(ref, owner) && !this.isAlive(ref));
    return gone === undefined || this.hasActiveMaster ? undefined : gone;
  }

  /** The in-sync replica that holds the slot up for more than a moment. */
  awaitedBy(slot: number): NodeRef | undefined {
    const { awaited, lacksLease } = this.reportOn(slot) ?? {};
    return awaited ?? (lacksLease ? this.#irremovableFollowerOf(slot) : undefined);
  }

  /**
   * The servers that are masters. A server that does not reply, and is no member of the ring, counts as a master, since
   * its address was given as one. With `kv server` it does not count: its machine is down, or has been removed.
   */
  get masters(): readonly ServerStatus[] {
    return this.servers.filter(({ node, standby, reply }) =>
      node === undefined && standby !== true &&
      (reply === undefined ? !this.isMachines : reply.role === "master")
    );
  }

  get hasActiveMaster(): boolean {
    return this.masters.some(({ reply }) => reply?.active);
  }

  /** Whether the machines run ZooKeeper themselves. */
  get hasOwnEnsemble(): boolean {
    return this.servers.some(({ reply }) => reply?.machine !== undefined);
  }

  /** Whether messages should avoid naming ZooKeeper, because the operator has never started one. */
  get hidesZooKeeper(): boolean {
    return this.startedAs === "peers" ? this.hasOwnEnsemble : this.startedAs !== "processes";
  }

  /**
   * The node's name in messages, such as `data node 10.0.0.1:9701`. A node of `kv server` goes by its machine: `machine
   * 10.0.0.1:9666`.
   */
  nameOf(ref: NodeRef): string {
    const address = this.isMachines ? addressOf(this.ring, ref) : undefined;
    return address === undefined ? nameOf(this.ring, ref) : `machine ${address}`;
  }

  /** The reply of the node at this address. */
  replyAt(address: string): StatusReply | undefined {
    return this.#byAddress.get(address);
  }

  /**
   * Whether the node's machine reports its Redis port as closed. A machine opens that port last when it starts, and
   * closes it first when it stops.
   */
  hasClosedRedisPort(ref: NodeRef): boolean {
    return this.isMachines && this.replyOf(ref)?.launch?.isRedisOpen === false;
  }

  /** The reply of this exact incarnation; undefined if it gave none. */
  replyOf(ref: NodeRef): StatusReply | undefined {
    const reply = this.#replies.get(ref.id);
    return sameRef(reply?.node, ref) ? reply : undefined;
  }

  isAlive(ref: NodeRef): boolean {
    return this.replyOf(ref) !== undefined;
  }

  /** Whether the node has answered, even as a later incarnation that the ring does not list yet. */
  answers({ id }: NodeRef): boolean {
    return this.#replies.has(id);
  }

  /** Whether some node serves the slot. The ring may be a little older or newer than the replies. */
  isServed(slot: number): boolean {
    return this.#served.has(slot);
  }

  /** The report on the slot, by the node that serves it or else by its owner. */
  reportOn(slot: number): SlotStatus | undefined {
    const owner = this.ring.slots[slot]!.owner;
    const reply = owner && this.replyOf(owner);
    return this.#served.get(slot) ?? reply?.slots.find((each) => each.slot === slot);
  }
}

/** Asks all servers for their status, and returns the view. Rejects if none returns the ring. */
export async function viewOf(client: Client): Promise<ClusterView> {
  await client.ring();
  const { ring, servers } = await client.status();
  return new ClusterView(known(ring, "the ring, which the client has"), servers);
}

/** The node's name in messages, such as `data node 127.0.0.1:9701` or `standby 127.0.0.1:9801`. */
export function nameOf(ring: Ring, ref: NodeRef): string {
  const address = addressOf(ring, ref);
  if (address === undefined) return "a node that has left the cluster";
  const labelled = ring.nodes.find((each) => sameRef(each.ref, ref));
  return `${startedRoleOf(ring, address, labelled) === "data" ? "data node" : "standby"} ${address}`;
}

/**
 * The role with which a member was started. While a standby stands in for a data node, the ring lists each of the two in
 * the other's role.
 *
 * @param labelled its entry among the ring's data nodes, if it has one
 */
export function startedRoleOf(
  ring: Ring,
  address: string,
  labelled: RingNode | undefined,
): "data" | "standby" {
  const isData = labelled === undefined ? standInOf(ring, address) !== undefined : !labelled.standIn;
  return isData ? "data" : "standby";
}

/** Names ascending slots for a message, with runs merged: `slot 7`, or `slots 0..34, 130`. */
export function slotsName(slots: readonly number[]): string {
  return `${slots.length === 1 ? "slot" : "slots"} ${slotRuns(slots)}`;
}

/** A data node or standby of the ring. */
export interface Member {
  readonly ref: NodeRef;
  readonly address: string;
}

/**
 * The member with this address or id; `:9701` is 127.0.0.1:9701. A machine also goes by its Redis address, or by its host
 * if no other is there. Throws `invalid`, which lists the members.
 */
export function memberNamed(ring: Ring, text: string): Member {
  const members: readonly Member[] = [...ring.nodes, ...ring.standbys];
  const address = text.startsWith(":") ? `127.0.0.1${text}` : text;
  const found = members.find((each) => each.ref.id === text || each.address === address);
  if (found !== undefined) return found;
  const onHost = members.filter((each) => splitAddress(each.address).host === text);
  if (onHost.length === 1) return onHost[0]!;
  const machine = members.find((each) => redisAddressBeside(each.address) === address);
  if (machine !== undefined) return machine;
  const names = members.map((each) => each.address).join(", ") || "none";
  throw new KvError("invalid", `the cluster has no node "${text}". Its nodes are: ${names}`);
}

/** The Redis address that a machine of `kv server --peers` has if its node has this address. */
export function redisAddressBeside(node: string): string {
  const { host, port } = splitAddress(node);
  return joinAddress({ host, port: redisPortBeside(port, "node") });
}

const RANGE = /^(\d+)(?:\.\.(\d+))?$/;

/** The slots of `7`, `0..34` or `0..34,130`, ascending. Throws `invalid` for other texts and numbers that are too high. */
export function slotsNamed(text: string, msn: number): number[] {
  const slots = new Set<number>();
  for (const part of text.split(",")) {
    const [, first, last = first] = RANGE.exec(part.trim()) ?? [];
    if (first === undefined || Number(last) < Number(first)) {
      throw new KvError("invalid", `"${text}" names no slots: write them as in 7, 0..34, or 0..34,130`);
    }
    if (Number(last) >= msn) {
      throw new KvError("invalid", `there is no slot ${last}: slots have the numbers 0 to ${msn - 1}`);
    }
    for (let slot = Number(first); slot <= Number(last); slot++) slots.add(slot);
  }
  return [...slots].sort((a, b) => a - b);
}
