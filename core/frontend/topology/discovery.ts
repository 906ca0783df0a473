/**
 * Finds the cluster's front ends, and among them the _primary_: the one that Sentinel and cluster clients are sent to.
 * Any front end serves all keys, so two that disagree do no harm. That of slot 0's owner is the fastest, and it changes
 * only when the master says so.
 */

import { splitAddress } from "../../platform/address.ts";
import type { Address, Clock, Transport } from "../../platform/ports.ts";
import { RING_REQUEST, ringFromMessage } from "../../ring/document.ts";
import { membersOf, ownerAddress, type Ring, sameRef } from "../../ring/ring.ts";
import { routing } from "../../rpc/messages.ts";
import type { Announcement, Endpoint, StatusReply } from "../../../proto/gen/kv/v1/kv.ts";

const CALL_TIMEOUT_MS = 3000;
/** How long the lookup of the primary front end waits for an owner that serves. This outlasts a failover. */
const OWNER_WAIT_MS = 3000;
const ROUND_MS = 100;
/** A node that has not answered for this long counts as failed, even if the ring still relies on it. */
const SILENT_MS = 5000;
/**
 * How long the result of looking up the cluster's front ends may be reused. It is below `SILENT_MS`, so that nodes are
 * asked again before they count as failed.
 */
const REUSED_MS = 3500;

/** A front end, as another one knows it. */
export interface KnownFrontEnd {
  /** The ID and the address of its node. Both are empty for a front end outside a node. */
  readonly nodeId: string;
  readonly node: Address;
  readonly isSelf: boolean;
  /** The addresses that the front end has last announced. Only the local front end may lack them. */
  readonly announcement: Announcement | undefined;
  readonly isFailed: boolean;
}

/** What one front end knows of all the cluster's front ends. */
export interface Topology {
  /** All known front ends. Exactly one of them has `isSelf`. */
  readonly frontEnds: readonly KnownFrontEnd[];
  /** The one of `frontEnds` that clients are sent to, or undefined if none can serve now. */
  readonly primary: KnownFrontEnd | undefined;
  /** The primary before the last change, as the ring has it. It may have left the cluster. */
  readonly formerPrimary?: KnownFrontEnd | undefined;
  /**
   * Whether this front end's node seems to be partitioned from the cluster: most other nodes are silent, and none of
   * those that answer serves a slot.
   */
  readonly isCutOff: boolean;
  /** The ring that this front end's node has. A front end outside a node has none. */
  readonly ring?: Ring | undefined;
  /** The highest version of the ring among the nodes that have answered. It may be ahead of `ring`. */
  readonly newestRingVersion?: number | undefined;
}

/**
 * Finds out which front ends the cluster has, and which is the primary. With `mayBeOld`, a result of the last seconds
 * will do if its primary still serves, under the same ring.
 */
export type Discover = (mayBeOld?: boolean) => Promise<Topology>;

/**
 * Creates the function that looks up the cluster's front ends, for a front end that runs outside a node. It reports
 * only that front end: clients are not sent to a node's port, which may have another password.
 */
export function discoverSelf(isReady: () => Promise<boolean>, announce?: () => Announcement): Discover {
  return async () => {
    const self = { nodeId: "", node: "", isSelf: true, announcement: announce?.(), isFailed: false };
    return { frontEnds: [self], primary: await isReady() ? self : undefined, isCutOff: false };
  };
}

/**
 * Creates the discovery of the front end in `node`, whose transport it uses. Concurrent calls share one lookup, because
 * any client can cause them without a login.
 */
export function discoverNodes(node: Address, transport: Transport, clock: Clock): Discover {
  const memory = new Map<Address, Remembered>();
  let running: Promise<Topology> | undefined;
  let last: { readonly topology: Topology; readonly ringVersion: number; readonly atMs: number } | undefined;
  const lookUp = async () => {
    const lookup = new Lookup(node, transport, clock, memory);
    const topology = {
      ...await lookup.run(),
      ring: lookup.ring,
      newestRingVersion: lookup.newestRingVersion,
    };
    last = { topology, ringVersion: lookup.ring?.version ?? 0, atMs: clock.monotonicMs() };
    return topology;
  };
  const anew = () => running ??= lookUp().finally(() => running = undefined);
  const unlessChanged = async (primary: Address) => {
    const reply = await transport.call(primary, routing.status, {}, ROUND_MS).catch(() => undefined);
    return reply?.ringVersion === last!.ringVersion && isServingIn(reply) ? last!.topology : await anew();
  };
  return (mayBeOld = false) => {
    const isRecent = last !== undefined && clock.monotonicMs() - last.atMs < REUSED_MS;
    const primary = mayBeOld && isRecent ? last!.topology.primary : undefined;
    return primary === undefined ? anew() : unlessChanged(primary.node);
  };
}

function isServingIn({ slots }: StatusReply): boolean {
  return slots.some(({ serving, lacksLease }) => serving && !lacksLease);
}

/**
 * What is remembered of a node from one lookup to the next. An answer that is too late for its own lookup is still
 * recorded here.
 */
interface Remembered {
  readonly nodeId: string;
  readonly announcement: Announcement | undefined;
  /** When the node's front end was last known to be open, or -Infinity if it is known not to be. */
  openMs: number;
}

interface Answer {
  readonly isServing: boolean;
  readonly isCutOff: boolean;
}

class Lookup {
  newestRingVersion = 0;
  readonly #answers = new Map<Address, Answer>();
  readonly #asking = new Map<Address, Promise<void>>();
  #ring: Ring | undefined;
  #members: readonly Address[] = [];
  #owner: Address | undefined;

  constructor(
    private readonly node: Address,
    private readonly transport: Transport,
    private readonly clock: Clock,
    private readonly memory: Map<Address, Remembered>,
  ) {}

  get ring(): Ring | undefined {
    return this.#ring;
  }

  async run(): Promise<Topology> {
    const { clock } = this;
    const untilMs = clock.monotonicMs() + OWNER_WAIT_MS;
    do {
      await this.#readRing();
      const round = clock.sleep(ROUND_MS);
      await Promise.race([round, Promise.all(this.#members.map((member) => this.#ask(member)))]);
      if (this.#answers.get(this.#owner ?? "")?.isServing) break;
      if (this.#isCutOff) return { frontEnds: this.#frontEnds(), primary: undefined, isCutOff: true };
      await round;
    } while (clock.monotonicMs() < untilMs);
    const frontEnds = this.#frontEnds();
    const primary = this.#primaryAmong(frontEnds);
    return { frontEnds, primary, formerPrimary: this.#formerPrimary(frontEnds, primary), isCutOff: false };
  }

  /**
   * Returns the front end that the ring names as the former primary. If that machine has not answered since this one
   * started, it is assumed to have the ports of the present primary.
   */
  #formerPrimary(
    frontEnds: readonly KnownFrontEnd[],
    primary: KnownFrontEnd | undefined,
  ): KnownFrontEnd | undefined {
    const node = this.#ring?.formerPrimary;
    const ports = primary?.announcement?.data;
    if (node === undefined || ports === undefined) return undefined;
    const announcement = { data: { ...ports, host: splitAddress(node).host, hostname: "" } };
    return frontEnds.find((each) => each.node === node) ??
      { nodeId: "", node, isSelf: false, announcement, isFailed: true };
  }

  get #isCutOff(): boolean {
    const isServed = this.#answers.values().some(({ isServing }) => isServing);
    return !isServed && this.#answers.get(this.node)?.isCutOff === true;
  }

  #primaryAmong(frontEnds: readonly KnownFrontEnd[]): KnownFrontEnd | undefined {
    if (!this.#answers.values().some(({ isServing }) => isServing)) return undefined;
    const open = frontEnds.filter(({ node, announcement, isFailed }) =>
      announcement !== undefined && !isFailed && this.#answers.has(node)
    );
    const serving = open.filter(({ node }) => this.#answers.get(node)!.isServing);
    return serving.find(({ node }) => node === this.#owner) ?? serving[0] ?? open[0] ??
      frontEnds.find(({ isSelf }) => isSelf);
  }

  #frontEnds(): KnownFrontEnd[] {
    return [...new Set([...this.#members, this.node])].flatMap((node) => {
      const isSelf = node === this.node;
      const { nodeId = "", announcement, openMs = -Infinity } = this.memory.get(node) ?? {};
      if (!isSelf && announcement === undefined) return [];
      const isSilent = this.clock.monotonicMs() - openMs > SILENT_MS;
      // A node that hangs is out of the in-sync sets long before it has been silent for that time.
      const isLost = !this.#answers.has(node) && !this.#isInSync(node);
      return { nodeId, node, isSelf, announcement, isFailed: !isSelf && (isSilent || isLost) };
    });
  }

  #isInSync(node: Address): boolean {
    const ring = this.#ring;
    const member = ring && membersOf(ring).find(({ address }) => address === node);
    return ring?.slots.some(({ isr }) => isr.some((ref) => sameRef(ref, member?.ref))) === true;
  }

  async #readRing(): Promise<void> {
    const message = await this.transport.call(this.node, routing.getRing, RING_REQUEST, CALL_TIMEOUT_MS)
      .catch(() => undefined);
    if (message === undefined) return;
    const ring = this.#ring = ringFromMessage(message);
    this.#members = [...new Set(membersOf(ring).map(({ address }) => address))];
    this.#owner = ownerAddress(ring, 0);
    for (const node of this.memory.keys()) {
      if (node !== this.node && !this.#members.includes(node)) this.memory.delete(node);
    }
  }

  /**
   * Asks a node for its status, and records the answer. A call that is still in flight is reused, so that calls to a
   * silent node do not pile up.
   */
  #ask(node: Address): Promise<void> {
    const askedMs = this.clock.monotonicMs();
    const asking = this.#asking.get(node) ??
      this.transport.call(node, routing.status, {}, CALL_TIMEOUT_MS).then(
        (reply) => this.#note(node, reply),
        () => {
          this.#answers.delete(node);
          const known = this.memory.get(node);
          // A later call may have been answered while this one waited for its timeout.
          if (known !== undefined && known.openMs <= askedMs) known.openMs = -Infinity;
        },
      ).finally(() => this.#asking.delete(node));
    this.#asking.set(node, asking);
    return asking;
  }

  #note(node: Address, reply: StatusReply): void {
    this.newestRingVersion = Math.max(this.newestRingVersion, reply.ringVersion);
    this.#answers.set(node, { isServing: isServingIn(reply), isCutOff: reply.links?.isCutOff ?? false });
    const announcement = announcementIn(reply, splitAddress(node).host);
    this.memory.set(node, {
      nodeId: reply.node?.id ?? node,
      announcement: announcement ?? this.memory.get(node)?.announcement,
      openMs: announcement === undefined ? -Infinity : this.clock.monotonicMs(),
    });
  }
}

/**
 * Returns the addresses that a node's status announces. A front end that listens at a wildcard address gets the host of
 * its node.
 */
function announcementIn({ announcement }: StatusReply, nodeHost: string): Announcement | undefined {
  if (announcement === undefined) return undefined;
  const placed = (endpoint: Endpoint | undefined) =>
    endpoint && /^[0:.]+$/.test(endpoint.host) ? { ...endpoint, host: nodeHost } : endpoint;
  const { data, cluster, shards } = announcement;
  return { ...announcement, data: placed(data), cluster: placed(cluster), shards: placed(shards) };
}
