/** Byte streams over TCP, with TLS if there are certificates. */

import { connect as connectTcp, createServer, type Socket } from "node:net";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { joinAddress, splitAddress, unmapped } from "../platform/address.ts";
import { checkServerName, SERVER_NAME, type ServerCertificates } from "../tls/certificates.ts";
import { verifiedServer } from "../tls/verification.ts";
import { parseCertificate } from "../tls/x509.ts";
import type { Address, Clock, Listener } from "../platform/ports.ts";
import type { ByteReceiver, ByteStream, CertifiedNames, Sockets } from "../platform/sockets.ts";
import { BacklogMarker } from "./backlog_marker.ts";
import { DRAIN_TIMEOUT_MS, isSocketFile, listenAt } from "./connections.ts";
import { Handshakes, type TlsPolicy } from "./handshakes.ts";
import { isAdmitted, keepAccepting } from "./listening.ts";
import type { TransportOptions } from "./options.ts";
import { PacedInput } from "./paced_input.ts";
import { isEncrypted, PlainSockets } from "./plain_sockets.ts";
import { keepAlive } from "./keepalive.ts";

/** The idle time before TCP keepalive probes, which find peers whose machine has gone. */
export const KEEPALIVE_MS = 60_000;
/** After `end`, the peer has this long to read the rest and close its side. */
const LINGER_MS = 10_000;

/**
 * The timeout of a TLS handshake. It is long, because a client that opens thousands of connections at once answers each
 * of them late.
 */
const HANDSHAKE_MS = 60_000;

const ANY_CLIENT: TlsPolicy = { clientCertificate: "none", minVersion: "TLSv1.2" };

export interface SocketOptions extends Pick<TransportOptions, "clock" | "log"> {
  readonly certificates?: ServerCertificates | undefined;
  /**
   * Returns the TLS policy of a listener. It is called again whenever the certificates change. By default clients need
   * no certificate.
   */
  readonly tls?: () => TlsPolicy;
  /** What a client without TLS is told if there is no file descriptor for it. */
  readonly refusal?: Uint8Array;
  /** Returns the idle time before TCP keepalive probes, or 0 for none. It is called for each new connection. */
  readonly keepaliveMs?: () => number;
  /**
   * Returns the most pending TLS handshakes of one host, which may be a balancer. By default only file descriptors
   * bound them.
   */
  readonly handshakesMax?: () => number;
  /** The connections that the kernel queues for a listener. */
  readonly backlog?: number | undefined;
}

/** Returns the production implementation of `Sockets`: TCP connections, with TLS if there are certificates. */
export function tcpSockets(options: SocketOptions): Sockets {
  const { clock, certificates } = options;
  return {
    listen: (address, accept) => listen(address, accept, options),
    connect(address, receiver) {
      const target = { ...splitAddress(address), allowHalfOpen: true };
      const ca = certificates?.pems.ca;
      const socket = ca === undefined
        ? connectTcp(target)
        : connectTls({ ...target, ca, servername: SERVER_NAME, ...verifiedServer(ca, checkServerName) });
      return new TcpStream(socket.setNoDelay(), clock, address).start(receiver);
    },
  };
}

async function listen(
  address: Address,
  accept: (stream: ByteStream) => ByteReceiver,
  options: SocketOptions,
): Promise<Listener> {
  const { clock, log, certificates, tls = () => ANY_CLIENT, keepaliveMs, backlog, refusal } = options;
  certificates?.checkServer();
  const open = new Map<Socket, TcpStream>();
  const marker = new BacklogMarker(clock);
  /** For each TLS client, by its address, the value of `marker.drainedMs` before its handshake. */
  const beforeHandshake = new Map<Address, number>();
  const enter = (socket: Socket) => {
    const remote = isSocketFile(address)
      ? `${address}:0`
      : addressOf(socket.remoteAddress, socket.remotePort);
    const stream = new TcpStream(socket, clock, remote, isEncrypted(socket));
    const arrivedAfterMs = certificates ? beforeHandshake.get(remote) ?? -Infinity : marker.drainedMs;
    stream.isNewerThan = (ms) => {
      marker.sendAfter(ms, socket);
      return arrivedAfterMs >= ms;
    };
    open.set(socket, stream);
    socket.once("close", () => open.delete(socket));
    stream.start(accept(stream));
  };
  const { handshakesMax: perHostMax = () => Infinity } = options;
  const limits = { perHostMax, silentMs: undefined, timeoutMs: HANDSHAKE_MS };
  const handshakes = certificates && new Handshakes(certificates, { clock, log }, enter, tls, limits);
  const plain = new PlainSockets(certificates, ({ hasPlainClients }) => hasPlainClients);
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    if (marker.takes(socket)) return void socket.destroy();
    if (!isAdmitted(socket, "redis", handshakes === undefined ? refusal : undefined)) return;
    socket.setNoDelay().once("close", keepAlive(socket, keepaliveMs?.() ?? KEEPALIVE_MS, clock));
    if (handshakes === undefined) return enter(socket);
    const remote = addressOf(socket.remoteAddress, socket.remotePort);
    beforeHandshake.set(remote, marker.drainedMs);
    socket.once("close", () => beforeHandshake.delete(remote));
    handshakes.add(socket, plain.entrance(enter));
  });
  const bound = await listenAt(server, address, backlog);
  const stopWatching = keepAccepting(server, log);
  return {
    address: bound,
    async close() {
      stopWatching();
      marker.close();
      server.close();
      handshakes?.close();
      plain.close();
      const closed = [...open.keys()].map((socket) => new Promise((done) => socket.once("close", done)));
      for (const stream of open.values()) stream.end();
      const cancel = clock.after(DRAIN_TIMEOUT_MS, () => open.forEach((stream) => stream.destroy()));
      await Promise.all(closed);
      cancel();
    },
  };
}

/** The names in the client's certificate, if the listener's CA has signed it. */
function certifiedNamesOf(socket: Socket): CertifiedNames | undefined {
  const { authorized } = socket as TLSSocket;
  if (!authorized) return undefined;
  const { commonNames, uris } = parseCertificate((socket as TLSSocket).getPeerCertificate().raw);
  // As in Valkey, only the first common name counts. A CA may not have checked a further one.
  return { cn: commonNames.slice(0, 1), uri: uris };
}

class TcpStream implements ByteStream {
  readonly certifiedNames = () => certifiedNamesOf(this.socket);
  isNewerThan = (_ms: number) => false;
  #isEnded = false;
  /** The number of bytes that had been written when the input ended. */
  #writtenAtEnd = Infinity;
  readonly #input: PacedInput;

  constructor(
    private readonly socket: Socket,
    private readonly clock: Clock,
    readonly remote: Address,
    readonly isEncrypted = false,
  ) {
    this.#input = new PacedInput(socket, clock);
  }

  start(receiver: ByteReceiver): this {
    let failure: Error | undefined;
    this.socket.allowHalfOpen = true;
    this.socket
      .on("data", (bytes: Buffer) => {
        this.#input.count(bytes.length);
        if (!this.#isEnded) receiver.data(bytes);
      })
      .on("drain", () => receiver.drained?.())
      .on("end", () => {
        this.#writtenAtEnd = this.socket.bytesWritten;
        if (receiver.ended === undefined) this.end();
        else receiver.ended();
      })
      .on("error", (error) => failure = error)
      .once("close", () => receiver.closed(failure));
    return this;
  }

  get local(): Address {
    return isSocketFile(this.remote)
      ? this.remote
      : addressOf(this.socket.localAddress, this.socket.localPort);
  }

  get unsentBytes(): number {
    return this.socket.writableLength;
  }

  isHalfClosed(): boolean {
    return this.socket.bytesWritten > this.#writtenAtEnd && isConnected(this.socket);
  }

  write(bytes: Uint8Array): boolean {
    // A write that fails costs as much as several commands, since the runtime formats its error's stack.
    const hasInputEnded = this.#writtenAtEnd !== Infinity;
    if (hasInputEnded && !this.#isEnded && !isConnected(this.socket)) this.destroy();
    return !this.#isEnded && !this.socket.destroyed && this.socket.write(bytes);
  }

  pause(): void {
    if (!this.#isEnded) this.#input.hold();
  }

  resume(): void {
    this.#input.release();
  }

  /**
   * Closes the stream after what was written. It reads on: closing a socket with unread input sends a TCP reset, which
   * discards what the peer has not read yet.
   */
  end(): void {
    if (this.#isEnded || this.socket.destroyed) return;
    this.#isEnded = true;
    this.#input.release();
    this.socket.end().once("close", this.clock.after(LINGER_MS, () => this.destroy()));
  }

  destroy(): void {
    this.#isEnded = true;
    this.socket.destroy();
  }
}

/**
 * Asks the kernel whether the connection still exists. A socket whose input has ended reports a reset only at its next
 * write, and `remoteAddress` is cached. A Unix socket needs no such question, since its first write fails.
 */
function isConnected(socket: Socket): boolean {
  if (!socket.writable) return false;
  if (socket.remotePort === undefined) return true;
  const { _handle: handle } = socket as { _handle?: { getpeername?(address: object): number } };
  return handle?.getpeername?.({}) === 0;
}

/**
 * Joins a socket's host and port into an address. It unmaps IPv4 addresses, which a socket at `::` reports in their
 * IPv6 form.
 */
function addressOf(host = "?", port = 0): Address {
  return joinAddress({ host: unmapped(host), port });
}
