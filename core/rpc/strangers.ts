/** Bounds the connections that have not logged in, so that they cannot take the room of those who would. */

import type { Socket } from "node:net";
import { descriptors } from "../platform/descriptors.ts";

/** The share of the limit of open files that strangers may take, and the bounds of their number. */
const ROOM = { share: 1 / 8, min: 16, max: 1024 };

/** The part of a socket that names its connection. A TLS socket has the same as the TCP socket below it. */
type Ends = Pick<Socket, "remoteAddress" | "remotePort" | "localAddress" | "localPort">;

/**
 * The _strangers_ of a process: the connections at its gRPC and HTTP ports that have not logged in. When there are too
 * many, the oldest is closed. A client logs in with its first request, so a leak or a flood does not keep it out.
 */
export class Strangers {
  /** The function that closes each connection, oldest first. */
  readonly #connections = new Map<string, () => void>();
  readonly max: number;
  #closed = 0;

  constructor(openFilesLimit: number) {
    this.max = Math.max(ROOM.min, Math.min(ROOM.max, Math.floor(openFilesLimit * ROOM.share)));
  }

  add(socket: Socket): void {
    const key = keyOf(socket);
    const close = () => void socket.destroy();
    this.#connections.set(key, close);
    socket.once("close", () => this.#connections.get(key) === close && this.#connections.delete(key));
    for (const [oldest, closeOldest] of this.#connections) {
      if (this.#connections.size <= this.max) break;
      this.#connections.delete(oldest);
      this.#closed++;
      closeOldest();
    }
  }

  /** Returns how many connections were closed since the last call. */
  takeClosed(): number {
    const closed = this.#closed;
    this.#closed = 0;
    return closed;
  }

  /** Notes that the connection has logged in. */
  remove(socket: Ends): void {
    this.#connections.delete(keyOf(socket));
  }
}

function keyOf({ remoteAddress, remotePort, localAddress, localPort }: Ends): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

let ofProcess: Strangers | undefined;

export function strangers(): Strangers {
  return ofProcess ??= new Strangers(descriptors().limit);
}
