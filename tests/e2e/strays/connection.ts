/** A TCP connection that sends exactly the bytes it is given, and that takes any failure for the server's close. */

import { connect, type Socket } from "node:net";
import { splitAddress } from "../../../core/platform/address.ts";
import { pause } from "../harness/process.ts";

const BLOCKED_MS = 500;

/** How a caller leaves: with a FIN and then a close, with a close alone, or with a TCP reset. */
export const ENDINGS = ["half-close", "close", "reset"] as const;
export type Ending = typeof ENDINGS[number];

/** Something that sends bytes: a TCP connection, or TLS on top of one. */
export interface Sender {
  /** Resolves with false if the server has closed the connection. */
  send(bytes: Uint8Array): Promise<boolean>;
}

export class RawConnection implements Sender {
  #input = Buffer.alloc(0);
  #changed = Promise.withResolvers<void>();
  readonly closed: Promise<void>;

  private constructor(private readonly socket: Socket) {
    socket.on("error", () => {});
    socket.on("data", (bytes: Buffer) => {
      this.#input = Buffer.concat([this.#input, bytes]);
      this.#changed.resolve();
    });
    this.closed = new Promise((resolve) => socket.once("close", () => resolve()));
    this.closed.then(() => this.#changed.resolve());
  }

  /**
   * Connects to an address or a Unix socket. If nothing listens there, the connection is closed: on a busy machine, a
   * server closes its Redis port for a while, and ZooKeeper's quorum port moves with its leader.
   */
  static async open(address: string): Promise<RawConnection> {
    const socket = connect(address.startsWith("/") ? { path: address } : splitAddress(address)).setNoDelay();
    const connection = new RawConnection(socket);
    await new Promise((resolve) => socket.once("connect", resolve).once("close", resolve));
    return connection;
  }

  get isClosed(): boolean {
    return this.socket.destroyed;
  }

  /** What has arrived, and has not been read. */
  get input(): Buffer {
    return this.#input;
  }

  send(bytes: Uint8Array): Promise<boolean> {
    if (!this.socket.writable) return Promise.resolve(false);
    const written = new Promise<boolean>((resolve) => this.socket.write(bytes, (error) => resolve(!error)));
    return Promise.race([written, this.closed.then(() => false)]);
  }

  /** Reads this many bytes. Resolves with undefined if the server closes the connection first. */
  async read(count: number): Promise<Buffer | undefined> {
    while (this.#input.length < count) {
      if (this.isClosed) return undefined;
      this.#changed = Promise.withResolvers();
      await this.#changed.promise;
    }
    const bytes = this.#input.subarray(0, count);
    this.#input = this.#input.subarray(count);
    return bytes;
  }

  /** Leaves all further input in the kernel, so that the server's output backs up. */
  stopReading(): void {
    this.socket.pause();
  }

  async end(ending: Ending): Promise<void> {
    if (ending === "half-close") {
      this.socket.end();
      await pause(5);
    }
    const isTcp = this.socket.remotePort !== undefined;
    if (ending === "reset" && isTcp && !this.isClosed) this.socket.resetAndDestroy();
    else this.socket.destroy();
    await this.closed;
  }
}

/** Sends the bytes in parts that end at `cuts`, with a pause after each, so that the server reads them one by one. */
export async function sendInParts(
  sender: Sender,
  bytes: Uint8Array,
  cuts: readonly number[],
  gapMs: number,
): Promise<void> {
  let start = 0;
  for (const end of [...cuts.toSorted((a, b) => a - b), bytes.length]) {
    if (end <= start || end > bytes.length) continue;
    if (!await sender.send(bytes.subarray(start, end))) return;
    if (gapMs > 0) await pause(gapMs);
    start = end;
  }
}

/**
 * Repeats the chunk until `bytesMax` are sent, the server has closed the connection, or it has taken nothing for half a
 * second. Returns the bytes that were sent or wait to be. A slow machine can only make them fewer.
 */
export async function sendUntilBlocked(
  sender: Sender,
  chunk: Uint8Array,
  bytesMax: number,
): Promise<{ bytes: number; isOpen: boolean }> {
  let bytes = 0;
  while (bytes < bytesMax) {
    const blocked = Promise.withResolvers<"blocked">();
    const sending = sender.send(chunk);
    const timer = setTimeout(blocked.resolve, BLOCKED_MS, "blocked");
    bytes += chunk.length;
    const result = await Promise.race([sending, blocked.promise]);
    clearTimeout(timer);
    if (result !== true) return { bytes, isOpen: result === "blocked" };
    // The server may run in this process.
    await pause(0);
  }
  return { bytes, isOpen: true };
}
