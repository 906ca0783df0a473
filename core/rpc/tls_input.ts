/**
 * Passes the input of an accepted connection to Deno's TLS server, and makes up for these faults of Deno 2.9:
 * - If the socket has buffered several chunks, and one fails the handshake, the next throws.
 * - A paused TLS socket goes on reading, and keeps all that it decrypts.
 * - It keeps all that arrives after the client's close_notify, or after a fatal error.
 *
 * That takes private members of the sockets. tests/unit/rpc/tls_input_test.ts fails if they change.
 */

import type { Socket } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import type { World } from "../platform/ports.ts";
import { contained } from "./containment.ts";
import { PacedInput } from "./paced_input.ts";

/** A connection is closed when it has sent this many bytes in a row without plaintext. A handshake needs far fewer. */
const FRUITLESS_BYTES_MAX = 1 << 20;

/** The native part of a TCP or TLS socket. */
interface Handle {
  onread(...args: unknown[]): unknown;
  readStart(): number;
  readStop(): number;
}

/** The input of each TCP socket whose handshake has begun. */
const inputs = new WeakMap<Socket, TlsInput>();

/** Hands a TCP socket to the TLS server, which must pass the result of the handshake to {@link controlTlsInput}. */
export function startTls(server: Server, socket: Socket, world: Pick<World, "clock" | "log">): void {
  if (socket.readableLength > 0) socket.unshift(socket.read(socket.readableLength));
  contained(socket, world, server.emit.bind(server))("connection", socket);
  const handle = handleOf(socket);
  if (handle !== undefined) inputs.set(socket, new TlsInput(socket, handle, world));
}

/** Makes a pause of the TLS socket reach its TCP socket, and an error close both. */
export function controlTlsInput(secure: TLSSocket): void {
  secure.on("error", () => secure.destroy());
  const handle = handleOf(secure);
  if (handle !== undefined) inputs.get(Reflect.get(secure, "_parent") as Socket)?.follow(secure, handle);
}

/** Stands between the handle of a TCP socket and that of its TLS socket. */
class TlsInput {
  /** Counts only the bytes that yield no plaintext. The reader of the TLS socket paces the rest. */
  readonly #input: PacedInput;
  /** Undefined during the handshake. */
  #secure: TLSSocket | undefined = undefined;
  #isReading = true;
  /** Whether the TCP socket has reached its end, after which it must not be read again. */
  #hasEnded = false;
  #tcpBytes: number;
  #plaintextBytes = 0;
  #fruitlessBytes = 0;

  constructor(
    private readonly socket: Socket,
    private readonly tcp: Handle,
    world: Pick<World, "clock" | "log">,
  ) {
    const source = { pause: () => this.#setReading(false), resume: () => this.#setReading(true) };
    this.#input = new PacedInput(source, world.clock);
    this.#tcpBytes = socket.bytesRead;
    const decrypt = contained(socket, world, tcp.onread.bind(tcp));
    tcp.onread = (...args) => {
      decrypt(...args);
      if (!socket.destroyed) this.#count();
    };
  }

  /** Reads the TCP socket only while the handle of its TLS socket is read. */
  follow(secure: TLSSocket, handle: Handle): void {
    this.#secure = secure;
    const { readStart, readStop } = handle;
    handle.readStop = () => {
      this.#input.hold();
      return readStop.call(handle);
    };
    handle.readStart = () => {
      this.#input.release();
      return readStart.call(handle);
    };
  }

  #count(): void {
    const bytes = this.socket.bytesRead - this.#tcpBytes;
    const plaintextBytes = (this.#secure?.bytesRead ?? 0) - this.#plaintextBytes;
    this.#tcpBytes += bytes;
    this.#plaintextBytes += plaintextBytes;
    this.#hasEnded ||= bytes === 0;
    this.#fruitlessBytes = plaintextBytes > 0 ? 0 : this.#fruitlessBytes + bytes;
    if (this.#fruitlessBytes > FRUITLESS_BYTES_MAX) this.socket.destroy();
    else this.#input.count(bytes - plaintextBytes);
  }

  #setReading(isReading: boolean): void {
    if (isReading === this.#isReading || this.#hasEnded || this.socket.destroyed) return;
    this.#isReading = isReading;
    if (isReading) this.tcp.readStart();
    else this.tcp.readStop();
  }
}

/** Returns the socket's handle, or undefined if it is closed. */
function handleOf(socket: Socket): Handle | undefined {
  return Reflect.get(socket, "_handle") as Handle | null ?? undefined;
}
