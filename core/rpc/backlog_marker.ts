/**
 * Dates the connections that a TCP listener accepts. The kernel does not say for how long one has waited in the backlog,
 * but hands them out in order. So the listener connects to itself: all that it accepts behind this *marker* are newer.
 */

import { connect, type Socket } from "node:net";
import type { Clock } from "../platform/ports.ts";

/** A marker on its way through the backlog. */
interface Marker {
  readonly socket: Socket;
  readonly sentMs: number;
  /** The connections that were accepted before the marker's own address was known, by their remote addresses. */
  readonly accepted: Set<string>;
  address?: string;
}

/** Sends the markers of one listener, one at a time, and recognizes them. */
export class BacklogMarker {
  /** All connections that are accepted from now on have reached the machine after this time. */
  drainedMs = -Infinity;
  /** When the latest marker was sent, whether or not it has arrived. */
  #sentMs = -Infinity;
  #marker: Marker | undefined = undefined;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Sends a marker to the local address of this accepted socket, unless one has been sent since `ms`. */
  sendAfter(ms: number, accepted: Socket): void {
    if (this.#sentMs >= ms) return;
    const { localAddress: host, localPort: port } = accepted;
    if (host === undefined || port === undefined) return;
    this.close();
    const sentMs = this.#sentMs = this.clock.monotonicMs();
    const socket = connect({ host, port });
    const marker: Marker = this.#marker = { socket, sentMs, accepted: new Set() };
    // Without a marker, connections merely remain undated.
    socket.on("error", () => this.#marker === marker && this.close());
    socket.once("connect", () => {
      marker.address = `${socket.localAddress} ${socket.localPort}`;
      if (marker.accepted.has(marker.address)) this.#arrived(marker);
    });
  }

  /** Notes an accepted socket. Returns true if it is known to be the marker, which the caller then closes. */
  takes(socket: Socket): boolean {
    const marker = this.#marker;
    if (marker === undefined) return false;
    const address = `${socket.remoteAddress} ${socket.remotePort}`;
    if (marker.address === undefined) marker.accepted.add(address);
    if (marker.address !== address) return false;
    this.#arrived(marker);
    return true;
  }

  #arrived({ sentMs }: Marker): void {
    this.drainedMs = sentMs;
    this.close();
  }

  close(): void {
    this.#marker?.socket.destroy();
    this.#marker = undefined;
  }
}
