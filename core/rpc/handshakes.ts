/** TLS handshakes of incoming connections, with limits on their number and duration. */

import type { Socket } from "node:net";
import process from "node:process";
import tls, { type TLSSocket } from "node:tls";
import type { Pems, ServerCertificates } from "../tls/certificates.ts";
import { problemOfClient, VERSION_1_ADVICE } from "../tls/verification.ts";
import { messageOf } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { TLS_HANDSHAKE_TIMEOUT_MS } from "./messages.ts";
import { controlTlsInput, startTls } from "./tls_input.ts";

/**
 * The most handshakes that run at once. Each takes milliseconds of CPU time, and leases must not lapse when all clients
 * reconnect.
 */
const BUSY_MAX = 32;
/**
 * A TLS handshake stops counting against the limit on concurrent ones (`BUSY_MAX`) after this time. It is then waiting
 * for a slow client, and uses no CPU.
 */
const BUSY_MS = 250;
/** The least time between two log lines about failed handshakes. A rejected client reconnects ten times per second. */
const LOG_PERIOD_MS = 60_000;

/** The first byte of every TLS connection: the type of a handshake record. No protocol of kv's ports begins with it. */
const HANDSHAKE_RECORD = 0x16;

/** What a port asks of its clients. */
export interface TlsPolicy extends Pick<tls.TlsOptions, "minVersion" | "maxVersion" | "ALPNProtocols"> {
  /**
   * How the port treats client certificates:
   *
   * - `none`: no certificate is asked for.
   * - `identifies`: a client with a bad certificate, or none, is admitted, but its socket is not `authorized`.
   * - `optional`: a client with a bad certificate is refused.
   * - `required`: a client with a bad certificate, or none, is refused.
   */
  readonly clientCertificate: "none" | "identifies" | "optional" | "required";
}

/**
 * The TLS policy of the port for kv's own protocols. A client that is not known by a certificate needs a token, or gets
 * an error message.
 */
const KV_PROTOCOL: TlsPolicy = {
  clientCertificate: "identifies",
  ALPNProtocols: ["h2"],
  minVersion: "TLSv1.3",
};

/** What a port allows its connections before their handshakes have finished. */
export interface HandshakeLimits {
  /** Returns the most pending handshakes that one host may have. It is called for each new connection. */
  perHostMax(): number;
  /**
   * How long a connection may stay silent before its handshake. If this is undefined, it is closed only to make room
   * for another connection of its host.
   */
  readonly silentMs: number | undefined;
  /** How long a handshake may take. */
  readonly timeoutMs: number;
}

/**
 * The handshake limits of the gRPC port. One host gets enough for a large pool, but not the file descriptors that the
 * cluster's servers need.
 */
const KV_LIMITS: HandshakeLimits = {
  perHostMax: () => 2048,
  silentMs: TLS_HANDSHAKE_TIMEOUT_MS,
  timeoutMs: TLS_HANDSHAKE_TIMEOUT_MS,
};

/** A connection without a finished handshake. */
interface Handshake {
  readonly socket: Socket;
  readonly acceptedMs: number;
  /** Takes the connection if its client does not speak TLS. Without it, the handshake then fails. */
  readonly plain: ((socket: Socket) => void) | undefined;
  /** Whether the client has sent nothing yet. */
  isSilent: boolean;
  /** Cancels the connection's timeout. It has none while it waits for its turn, which is not the client's fault. */
  cancelTimeout: Cancel | undefined;
  /**
   * Stops counting the handshake against the limit on concurrent ones. It is undefined if the handshake has not begun,
   * or is too slow to count still.
   */
  release: Cancel | undefined;
}

/**
 * Hands each connection on after its handshake, if the policy admits its client. Hosts take turns, so one host cannot starve
 * the others.
 */
export class Handshakes {
  /**
   * The TLS server for new connections. Its options can be set only once, so each change of the certificates makes a
   * new one.
   */
  #server: tls.Server;
  /** The connections whose handshake has not finished, by host and then by port. */
  readonly #pending = new Map<string, Map<number, Handshake>>();
  /** The handshakes that have not begun, by host. The next host in turn comes first. */
  readonly #waiting = new Map<string, Set<Handshake>>();
  #busy = 0;
  #loggedMs = -Infinity;
  readonly #unsubscribe: Cancel;

  constructor(
    certificates: ServerCertificates,
    private readonly world: Pick<World, "clock" | "log">,
    private readonly done: (socket: TLSSocket) => void,
    policy = () => KV_PROTOCOL,
    private readonly limits = KV_LIMITS,
  ) {
    this.#server = this.#serverOf(certificates.pems, policy());
    this.#unsubscribe = certificates.onChange(() =>
      this.#server = this.#serverOf(certificates.pems, policy())
    );
  }

  /** Takes a new connection. `plain` gets it, with its input unread, if its first byte begins no handshake. */
  add(socket: Socket, plain?: (socket: Socket) => void): void {
    const { remoteAddress: host, remotePort: port } = socket;
    if (host === undefined || port === undefined) return void socket.destroy(); // already disconnected
    const others = this.#pending.get(host) ?? new Map<number, Handshake>();
    const max = this.limits.perHostMax();
    if (others.size >= max) this.#dropSilent(host, others);
    if (others.size >= max) {
      this.#logFailure(`${host} has too many pending handshakes (limit: ${max})`);
      return void socket.destroy();
    }
    const { clock } = this.world;
    const { silentMs } = this.limits;
    const handshake: Handshake = {
      socket,
      acceptedMs: clock.monotonicMs(),
      plain,
      isSilent: true,
      cancelTimeout: silentMs === undefined ? undefined : clock.after(silentMs, () => socket.destroy()),
      release: undefined,
    };
    this.#pending.set(host, others.set(port, handshake));
    socket.once("close", () => this.#ended(host, port));
    // A balancer connects before its client speaks. Such a connection must not take the turn of one that is ready.
    socket.once("readable", () => this.#enqueue(host, handshake));
  }

  /** Makes room by closing the host's oldest connection, if that has been silent for long. */
  #dropSilent(host: string, pending: ReadonlyMap<number, Handshake>): void {
    const [port, oldest] = pending.entries().find(([, { isSilent }]) => isSilent) ?? [];
    if (oldest === undefined) return;
    if (this.world.clock.monotonicMs() - oldest.acceptedMs < TLS_HANDSHAKE_TIMEOUT_MS) return;
    oldest.socket.destroy();
    this.#ended(host, port);
  }

  #enqueue(host: string, handshake: Handshake): void {
    // The client has hung up without a word, as a probe of the port does.
    if (handshake.socket.readableLength === 0) return void handshake.socket.destroy();
    const { socket, plain } = handshake;
    if (plain !== undefined && firstByteOf(socket) !== HANDSHAKE_RECORD) {
      this.#ended(host, socket.remotePort);
      // By then the socket has noticed that nobody waits for `readable`, so it flows and pauses as a new one does.
      return process.nextTick(() => socket.destroyed || plain(socket));
    }
    handshake.isSilent = false;
    handshake.cancelTimeout?.();
    handshake.cancelTimeout = undefined;
    this.#waiting.set(host, (this.#waiting.get(host) ?? new Set()).add(handshake));
    this.#next();
  }

  close(): void {
    this.#unsubscribe();
    const all = [...this.#pending.values()].flatMap((handshakes) => [...handshakes.values()]);
    for (const { socket } of all) socket.destroy();
  }

  #serverOf(pems: Pems, { clientCertificate, ...protocol }: TlsPolicy): tls.Server {
    const options = {
      ...pems,
      ...protocol,
      requestCert: clientCertificate !== "none",
      rejectUnauthorized: clientCertificate === "required",
      // A connection that breaks during its handshake stays in memory for this long.
      handshakeTimeout: this.limits.timeoutMs,
    };
    return tls.createServer(options)
      .on("secureConnection", (socket) => {
        controlTlsInput(socket);
        this.#ended(socket.remoteAddress, socket.remotePort);
        if (this.#admits(socket, pems.ca, clientCertificate)) this.done(socket);
        else socket.destroy();
      })
      .on("tlsClientError", (error, socket) => {
        if (!hasOnlyHungUp(error, socket)) this.#logFailure(reasonOf(error, socket));
        socket.destroy();
      });
  }

  /**
   * Whether the policy admits the client after its handshake. It also corrects `socket.authorized`, on which the rights
   * of a connection depend.
   */
  #admits(socket: TLSSocket, ca: string, need: TlsPolicy["clientCertificate"]): boolean {
    const hasCertificate = need !== "none" && socket.getPeerCertificate()?.raw !== undefined;
    // A session that is resumed may stem from a port that has asked for none.
    if (!hasCertificate && need !== "required") {
      socket.authorized = false;
      return true;
    }
    const problem = hasCertificate ? problemOfClient(socket, ca) : "is missing";
    socket.authorized = problem === undefined;
    if (problem !== undefined) this.#logFailure(`the client's certificate ${problem}`);
    return socket.authorized || need === "identifies";
  }

  #next(): void {
    while (this.#busy < BUSY_MAX) {
      const [first] = this.#waiting;
      if (first === undefined) return;
      const [host, queue] = first;
      const [handshake] = queue;
      this.#waiting.delete(host);
      if (handshake === undefined) continue;
      queue.delete(handshake);
      if (queue.size > 0) this.#waiting.set(host, queue);
      if (!handshake.socket.destroyed) this.#begin(handshake);
    }
  }

  #begin(handshake: Handshake): void {
    this.#busy++;
    handshake.cancelTimeout = this.world.clock.after(
      this.limits.timeoutMs,
      () => handshake.socket.destroy(),
    );
    const release = () => {
      handshake.release = undefined;
      cancel();
      this.#busy--;
      this.#next();
    };
    const cancel = this.world.clock.after(BUSY_MS, release);
    handshake.release = release;
    // Otherwise the library notices only at its timeout that a client has hung up.
    handshake.socket.allowHalfOpen = false;
    startTls(this.#server, handshake.socket, this.world);
  }

  /** Forgets a handshake that has finished, or whose connection has closed, and frees its place. */
  #ended(host = "", port = 0): void {
    const others = this.#pending.get(host);
    const handshake = others?.get(port);
    if (others === undefined || handshake === undefined) return;
    others.delete(port);
    this.#waiting.get(host)?.delete(handshake);
    if (others.size === 0) this.#pending.delete(host);
    handshake.cancelTimeout?.();
    handshake.release?.();
  }

  #logFailure(reason: string): void {
    const nowMs = this.world.clock.monotonicMs();
    if (nowMs - this.#loggedMs < LOG_PERIOD_MS) return;
    this.#loggedMs = nowMs;
    this.world.log("warn", "TLS handshake failed; suppressing this message for 60 s", { reason });
  }
}

function firstByteOf(socket: Socket): number | undefined {
  const input: Buffer = socket.read(socket.readableLength);
  socket.unshift(input);
  return input[0];
}

/**
 * Whether a handshake failed only because the client hung up. A probe of the port does that, such as one by another
 * machine of `kv server --peers`.
 */
function hasOnlyHungUp({ code }: NodeJS.ErrnoException, { authorizationError }: TLSSocket): boolean {
  return code === "ECONNRESET" && !authorizationError;
}

/**
 * Describes why a handshake failed. If the library refuses a certificate, its own error is only "socket hang up", and
 * the certificate is gone.
 */
function reasonOf(error: Error, { authorizationError }: TLSSocket): string {
  if (!authorizationError) return messageOf(error);
  const refused = `the client's certificate is refused (${authorizationError})`;
  return String(authorizationError) === "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
    ? `${refused}: its CA is not trusted, or it is of X.509 version 1. ${VERSION_1_ADVICE}`
    : refused;
}
