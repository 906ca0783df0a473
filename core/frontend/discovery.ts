/**
 * Finds the _primary_: the front end that Sentinel clients are sent to. Any front end serves all keys, so two that
 * disagree do no harm. That of slot 0's owner is the fastest, and it changes only when the master says so.
 */

import { splitAddress, withHost } from "../platform/address.ts";
import type { Address, Clock, Transport } from "../platform/ports.ts";
import { ringFromMessage } from "../ring/document.ts";
import { membersOf, ownerAddress } from "../ring/ring.ts";
import { routing } from "../rpc/messages.ts";

const CALL_TIMEOUT_MS = 3000;
/** A lookup waits so long for an owner, which outlasts a failover. */
const OWNER_WAIT_MS = 3000;
const ROUND_MS = 100;

/** What a front end knows of the others. */
export interface Topology {
  /** "self": this one, at the address by which the client has reached it. Undefined: none can serve now. */
  readonly primary: Address | "self" | undefined;
  /** The other front ends that have answered. */
  readonly others: readonly Address[];
  /** The same, by the addresses of their nodes. */
  readonly byNode?: ReadonlyMap<Address, Address | undefined>;
  /** Most other nodes are silent, and none of those that answer serves a slot. */
  readonly isCutOff: boolean;
}

const CUT_OFF: Topology = { primary: undefined, others: [], byNode: new Map(), isCutOff: true };

export type Discover = () => Promise<Topology>;

/** For a front end outside a node. It does not send clients to a node's port, which may have another password. */
export function discoverSelf(isReady: () => Promise<boolean>): Discover {
  return async () => ({ primary: await isReady() ? "self" : undefined, others: [], isCutOff: false });
}

interface Answer {
  readonly node: Address;
  readonly frontEnd: Address | undefined;
  readonly isServing: boolean;
  readonly isCutOff: boolean;
}

/** For the front end of `node`, whose transport it uses. Concurrent lookups are one, because they need no login. */
export function discoverNodes(node: Address, transport: Transport, clock: Clock): Discover {
  let running: Promise<Topology> | undefined;
  return () => running ??= new Lookup(node, transport, clock).run().finally(() => running = undefined);
}

class Lookup {
  readonly #answers = new Map<Address, Answer>();
  readonly #asking = new Map<Address, Promise<void>>();
  #members: readonly Address[] = [];
  #owner: Address | undefined;

  constructor(
    private readonly node: Address,
    private readonly transport: Transport,
    private readonly clock: Clock,
  ) {}

  async run(): Promise<Topology> {
    const { clock, node } = this;
    const untilMs = clock.monotonicMs() + OWNER_WAIT_MS;
    do {
      await this.#readRing();
      const round = clock.sleep(ROUND_MS);
      await Promise.race([round, Promise.all(this.#members.map((member) => this.#ask(member)))]);
      if (this.#answers.get(this.#owner ?? "")?.isServing) break;
      if (this.#isCutOff) return CUT_OFF;
      await round;
    } while (clock.monotonicMs() < untilMs);
    const answers = this.#members.flatMap((member) => this.#answers.get(member) ?? []);
    const others = answers.filter((each) => each.node !== node);
    const serving = answers.filter((each) => each.isServing);
    const preferred = [...serving.filter((each) => each.node === this.#owner), ...serving, ...answers];
    return {
      primary: serving.length === 0
        ? undefined
        : preferred.find(({ frontEnd }) => frontEnd)?.frontEnd ?? "self",
      others: others.flatMap(({ frontEnd }) => frontEnd ?? []),
      byNode: new Map(others.map(({ node, frontEnd }) => [node, frontEnd])),
      isCutOff: false,
    };
  }

  get #isCutOff(): boolean {
    const isServed = this.#answers.values().some(({ isServing }) => isServing);
    return !isServed && this.#answers.get(this.node)?.isCutOff === true;
  }

  async #readRing(): Promise<void> {
    const message = await this.transport.call(this.node, routing.getRing, {}, CALL_TIMEOUT_MS).catch(() =>
      undefined
    );
    if (message === undefined) return;
    const ring = ringFromMessage(message);
    this.#members = [...new Set(membersOf(ring).map(({ address }) => address))];
    this.#owner = ownerAddress(ring, 0);
  }

  /** A node that is silent has one call in flight, and holds up no round. */
  #ask(node: Address): Promise<void> {
    const asking = this.#asking.get(node) ??
      this.transport.call(node, routing.status, {}, CALL_TIMEOUT_MS).then(
        ({ links, redis, slots }) => {
          const isServing = slots.some(({ serving, lacksLease }) => serving && !lacksLease);
          this.#answers.set(node, {
            node,
            frontEnd: redis && withHost(redis, splitAddress(node).host),
            isServing,
            isCutOff: links?.isCutOff ?? false,
          });
        },
        () => void this.#answers.delete(node),
      ).finally(() => this.#asking.delete(node));
    this.#asking.set(node, asking);
    return asking;
  }
}
