/** A second stream to a follower, on which heartbeats overtake the records that fill the first. */

import type { Address, Incoming, Outgoing, Transport } from "../platform/ports.ts";
import { cluster } from "../rpc/server_messages.ts";
import type {
  Heartbeat,
  HeartbeatReply,
  ReplicateBatch,
  ReplicateReply,
} from "../../proto/gen/kv/v1/cluster.ts";

/** The most heartbeats in flight. With more, this stream is no faster than the other one. */
const IN_FLIGHT_MAX = 16;

type OnReply = (reply: HeartbeatReply) => void;

/**
 * A replication stream that carries only heartbeats. It is opened by the first of them, and again by the first after it
 * has broken. No slot is begun on it, so the follower grants leases for its heartbeats, but applies no commits.
 */
export class Bypass implements Incoming<ReplicateReply> {
  #outgoing: Outgoing<ReplicateBatch> | undefined;
  /** The handlers of the heartbeats in flight, by number. */
  readonly #inFlight = new Map<number, OnReply>();

  /** @param greeting the first message of a stream, which names both ends */
  constructor(
    private readonly transport: Pick<Transport, "stream">,
    private readonly address: Address,
    private readonly greeting: ReplicateBatch,
  ) {}

  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  /** Sends a heartbeat, whose number must be new. It may be lost. */
  send(heartbeat: Heartbeat, onReply: OnReply): void {
    if (this.#inFlight.size >= IN_FLIGHT_MAX) return;
    if (this.#outgoing === undefined) {
      this.#outgoing = this.transport.stream(this.address, cluster.replicate, this);
      this.#outgoing.send(this.greeting);
    }
    this.#inFlight.set(heartbeat.number, onReply);
    this.#outgoing.send({ ...this.greeting, from: undefined, to: undefined, heartbeat });
  }

  /** Forgets the heartbeats in flight, so that replies to them are ignored. */
  forget(): void {
    this.#inFlight.clear();
  }

  close(): void {
    this.forget();
    this.#outgoing?.end();
  }

  message({ heartbeat }: ReplicateReply): void {
    if (heartbeat === undefined) return;
    const onReply = this.#inFlight.get(heartbeat.number);
    this.#inFlight.delete(heartbeat.number);
    onReply?.(heartbeat);
  }

  closed(): void {
    this.#outgoing = undefined;
    this.forget();
  }
}
