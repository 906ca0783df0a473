/**
 * Finds the peers that answer small messages but no large ones, as with a wrong MTU. Such a link is _narrow_. Pings and
 * heartbeats pass it, while one large write holds up its stream for good.
 */

import type { OwnTime } from "../platform/own_time.ts";
import type { Address, Services, World } from "../platform/ports.ts";
import { keyOf, type NodeRef, type RingMember, sameRef } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";
import { cluster } from "../rpc/server_messages.ts";

/**
 * The payload of an echo: the message that tests whether a link carries large packets. It is larger than a jumbo frame.
 */
const PADDING = { padding: new Uint8Array(10_000) };
/** How often a link is checked while nothing is amiss. Otherwise `ALERT_PERIOD_MS` applies. */
const CALM_PERIOD_MS = 10_000;
const ALERT_PERIOD_MS = 1000;
/**
 * A large test message (an echo) counts as lost when this many small pings, sent one by one after it, have been
 * answered. That holds under any load. The pauses before the pings allow for TCP to send a lost packet again.
 */
const PINGS_PER_ECHO = 4;
const PAUSE_MS = 125;
const ECHO_TIMEOUT_MS = 4000;
/**
 * A link counts as narrow, which means that it loses large packets, when this many checks in a row have lost their
 * large message.
 */
const FAILURES_MIN = 2;

interface PacketWatchParts extends Pick<World, "clock" | "random" | "transport" | "log"> {
  readonly time: OwnTime;
}

interface Link {
  readonly member: RingMember;
  /** When the last check ended, by {@link OwnTime}. Infinity while one is under way. */
  checkedMs: number;
  failures: number;
  /** A third node whose large messages the peer answers. It is defined only after `FAILURES_MIN` failed checks. */
  reachedBy: NodeRef | undefined;
}

/**
 * A peer whose link to this node loses large packets. `reachedBy` is a node whose large packets do reach it. Without
 * one, the links of all nodes to the peer may be affected.
 */
export interface NarrowLink {
  readonly to: NodeRef;
  readonly reachedBy: NodeRef | undefined;
}

export class PacketWatch {
  /** The link to each peer, by `keyOf` of the peer. */
  #links = new Map<string, Link>();

  constructor(private readonly parts: PacketWatchParts) {}

  get narrow(): NarrowLink[] {
    const narrow = [...this.#links.values()].filter(({ failures }) => failures >= FAILURES_MIN);
    return narrow.map(({ member, reachedBy }) => ({ to: member.ref, reachedBy }));
  }

  /**
   * Whether the link to this peer has just lost a large test message, and the check that would confirm the fault is
   * under way.
   */
  isInDoubt(ref: NodeRef): boolean {
    const link = this.#links.get(keyOf(ref));
    return link !== undefined && link.failures > 0 && link.failures <= FAILURES_MIN &&
      link.checkedMs === Infinity;
  }

  bind(services: Services): void {
    services.unary(cluster.echo, (padding) => padding);
  }

  /** Watches these peers from now on. */
  follow(peers: readonly RingMember[]): void {
    const before = this.#links;
    const checkedMs = this.parts.time.nowMs();
    this.#links = new Map(peers.map((member) => {
      const key = keyOf(member.ref);
      return [key, before.get(key) ?? { member, checkedMs, failures: 0, reachedBy: undefined }];
    }));
  }

  /** Starts the checks that are due. `isLate` says, by `keyOf`, whether a follower owes replies. */
  advance(isLate: (key: string) => boolean): void {
    const nowMs = this.parts.time.nowMs();
    const links = [...this.#links];
    // If this node is the cause, its other links are narrow too.
    const isAlert = links.some(([key, { failures }]) => failures > 0 || isLate(key));
    for (const [, link] of links) {
      if (nowMs - link.checkedMs >= (isAlert ? ALERT_PERIOD_MS : CALM_PERIOD_MS)) void this.#check(link);
    }
  }

  /** Whether a large message gets to the address and back. */
  echoes(address: Address): Promise<boolean> {
    return this.parts.transport.call(address, cluster.echo, PADDING, ECHO_TIMEOUT_MS).then(
      () => true,
      () => false,
    );
  }

  async #check(link: Link): Promise<void> {
    const { log, time } = this.parts;
    const wasNarrow = link.failures >= FAILURES_MIN;
    link.checkedMs = Infinity;
    do {
      // Only an echo clears a narrow link. Otherwise each stall would let its node act as if all were well.
      const isLost = await this.#losesEcho(link.member) ?? wasNarrow;
      link.failures = isLost ? link.failures + 1 : 0;
    } while (link.failures > 0 && link.failures < FAILURES_MIN);
    const isNarrow = link.failures > 0;
    link.reachedBy = isNarrow ? await this.#witnessOf(link) : undefined;
    link.checkedMs = time.nowMs();
    if (isNarrow === wasNarrow) return;
    const fields = { to: link.member.address };
    if (isNarrow) log("warn", "a link loses large packets: check its MTU", fields);
    else log("info", "a link carries large packets again", fields);
  }

  /**
   * Sends a large echo, and returns whether it is lost although pings get through. Returns undefined if the peer is
   * silent, or too slow to tell.
   */
  async #losesEcho({ ref, address }: RingMember): Promise<boolean | undefined> {
    const { clock, transport } = this.parts;
    const untilMs = clock.monotonicMs() + ECHO_TIMEOUT_MS;
    let hasEchoed = false;
    void this.echoes(address).then((result) => hasEchoed = result);
    for (let i = 0; i < PINGS_PER_ECHO; i++) {
      await clock.sleep(PAUSE_MS);
      if (hasEchoed) return false;
      const reply = await transport.call(address, routing.ping, {}, ECHO_TIMEOUT_MS).catch(() => undefined);
      if (!sameRef(reply?.node, ref)) return hasEchoed ? false : undefined;
    }
    if (hasEchoed) return false;
    return clock.monotonicMs() < untilMs ? true : undefined;
  }

  /**
   * Asks a third node to send the peer a large echo, and returns that node if it succeeds. One that has reached the
   * peer before is preferred.
   */
  async #witnessOf(link: Link): Promise<NodeRef | undefined> {
    const { random, transport } = this.parts;
    const others = [...this.#links.values()].filter((other) => other !== link).map(({ member }) => member);
    if (others.length === 0) return undefined;
    const witness = others.find(({ ref }) => sameRef(ref, link.reachedBy)) ??
      others[random.below(others.length)]!;
    const request = { node: link.member.ref, isLarge: true };
    const reply = await transport.call(witness.address, cluster.probe, request, ECHO_TIMEOUT_MS).catch(() =>
      undefined
    );
    return reply?.isReached ? witness.ref : undefined;
  }
}
