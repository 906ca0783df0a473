/** A client's connections to one server: a gRPC channel that all calls share, and a socket for each direct stream. */

import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  credentials,
  Metadata,
  type StatusObject,
} from "@grpc/grpc-js";
import net, { isIP, type Socket } from "node:net";
import tls from "node:tls";
import { splitAddress } from "../platform/address.ts";
import { known } from "../platform/assert.ts";
import { checkServerName, type ClientCertificates, SERVER_NAME } from "../tls/certificates.ts";
import { verifiedServer } from "../tls/verification.ts";
import { type KvError, UnreachableError } from "../platform/errors.ts";
import type { Address, Clock } from "../platform/ports.ts";
import type { ServerProtocol } from "./protocols.ts";
import { guarded } from "./credentials.ts";
import { DirectOrGrpc } from "./direct_client.ts";
import { DETAILS_KEY, errorFromStatus, Status, transportClosed } from "./errors.ts";
import { DIRECT_PATHS } from "./frames.ts";
import { asBytes, OPEN_TIMEOUT_MS, routing, TLS_HANDSHAKE_TIMEOUT_MS } from "./messages.ts";
import { type CallerOptions, channelOptions, presentToken, SLOW_KEEPALIVE } from "./options.ts";
import { type ClientListener, grpcSender, type Wire } from "./wire.ts";

/**
 * The options of a gRPC client. It reconnects within half a second of the server's return, shares no connection, and
 * retries no call.
 */
const CLIENT_OPTIONS: ChannelOptions = {
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
  // A restarted server may have a new IP address. By default grpc-js resolves a name once in 30 s.
  "grpc.dns_min_time_between_resolutions_ms": 500,
  // No TXT record in DNS may change how calls are retried or balanced.
  "grpc.service_config_disable_resolution": 1,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.client_idle_timeout_ms": 60_000,
  "grpc.ssl_target_name_override": SERVER_NAME,
};

const same = (bytes: Buffer): Buffer => bytes;

/**
 * A client's connections to one address. grpc-js connects at the first call, and again whenever the connection is lost.
 */
export class Channel {
  readonly #client: Client;
  readonly #calls = new Set<Pick<Wire, "cancel">>();
  readonly #options: CallerOptions;
  readonly clock: Clock;
  /** When the oldest request since the last reply was sent; undefined if there is none. */
  #waitingSinceMs: number | undefined;
  #repliedAtMs = -Infinity;
  /** Until this time the channel does not count as stuck, so that a new gRPC connection can get its first reply. */
  #sparedUntilMs = -Infinity;
  /** Whether the channel closes when its last call ends. */
  #closing = false;
  /** The protocol of the server on the latest gRPC connection that has received something, or has ended. */
  #met: ServerProtocol | undefined;

  constructor(readonly address: Address, options: CallerOptions) {
    const { clock, keepalive = SLOW_KEEPALIVE, certificates } = options;
    this.#options = options;
    this.clock = clock;
    const settings = { ...channelOptions(keepalive), ...CLIENT_OPTIONS };
    const secured = guarded(credentialsOf(certificates), {
      connected: () => this.#sparedUntilMs = clock.monotonicMs() + TLS_HANDSHAKE_TIMEOUT_MS,
      established: () => this.#sparedUntilMs = clock.monotonicMs() + OPEN_TIMEOUT_MS,
      closed: () => this.#sparedUntilMs = -Infinity,
      met: (protocol) => this.#met = protocol,
    });
    this.#client = new Client(grpcTarget(address), secured, settings);
  }

  /**
   * Whether no reply has come for so long that a new connection may bring one sooner. That is not so just after the
   * server has accepted a connection: the network works, and further handshakes would only burden a slow process.
   */
  get isStuck(): boolean {
    const nowMs = this.clock.monotonicMs();
    return nowMs >= this.#sparedUntilMs && nowMs - (this.#waitingSinceMs ?? Infinity) >= OPEN_TIMEOUT_MS;
  }

  /**
   * Whether a gRPC stream of this method that the server has not accepted yet may merely be queued, and the connection
   * is not dead: the server has recently replied on it.
   */
  mayBeQueued(path: string): boolean {
    return !DIRECT_PATHS.has(path) && this.clock.monotonicMs() - this.#repliedAtMs < OPEN_TIMEOUT_MS;
  }

  call(path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
    const options = { deadline: this.clock.wallMs() + timeoutMs };
    this.#waitingSinceMs ??= this.clock.monotonicMs();
    return new Promise((resolve, reject) => {
      const call = this.#client.makeUnaryRequest<Buffer, Buffer>(
        path,
        same,
        same,
        request,
        this.#metadata(),
        options,
        (error, reply) => {
          this.#ended(call);
          if (!error) this.#replied();
          else if (error.code !== Status.DEADLINE_EXCEEDED) this.#waitingSinceMs = undefined;
          if (error) reject(this.#errorOf(error));
          else resolve(known(reply, "the reply to a call that succeeded"));
        },
      );
      this.#calls.add(call);
    });
  }

  /** Opens a stream, a direct one if possible. */
  stream(path: string, outer: ClientListener): Wire {
    const closed = (error: KvError | undefined) => {
      this.#ended(wire);
      outer.closed(error);
    };
    const listener = { ...outer, closed };
    const { address, clock } = this;
    const { certificates, directStreams = true } = this.#options;
    const open = () => this.#grpcStream(path, listener);
    const fallback = { open, probe: () => this.#probe() };
    const wire = DIRECT_PATHS.has(path) && directStreams
      ? new DirectOrGrpc(
        connectTo(address, certificates),
        clock,
        { address, path, token: presentToken(this.#options.token) },
        fallback,
        listener,
      )
      : open();
    this.#calls.add(wire);
    return wire;
  }

  closeWhenIdle(): void {
    if (this.#closing) return;
    this.#closing = true;
    if (this.#calls.size === 0) this.#client.close();
  }

  close(): void {
    for (const call of this.#calls) call.cancel(transportClosed());
    this.closeWhenIdle();
  }

  #replied(): void {
    this.#waitingSinceMs = undefined;
    this.#repliedAtMs = this.clock.monotonicMs();
  }

  #probe(): Promise<boolean> {
    return this.call(routing.ping.path, Buffer.alloc(0), OPEN_TIMEOUT_MS)
      .then(() => true, (error) => !(error instanceof UnreachableError));
  }

  /** Returns the headers of a call, which carry the token if there is one. */
  #metadata(): Metadata {
    const metadata = new Metadata();
    const token = presentToken(this.#options.token);
    if (token !== undefined) metadata.set("authorization", `Bearer ${token}`);
    return metadata;
  }

  #grpcStream(path: string, listener: ClientListener): Wire {
    const call = this.#client.makeBidiStreamRequest<Buffer, Buffer>(path, same, same, this.#metadata());
    this.#waitingSinceMs ??= this.clock.monotonicMs();
    call.on("metadata", () => {
      this.#replied();
      listener.accepted();
    });
    call.on("data", (bytes: Buffer) => listener.message(asBytes(bytes)));
    call.on("error", () => {}); // the status has the same information
    // After an orderly end, buffered messages are still delivered. After an error they do not matter.
    call.on("status", (status: StatusObject) => {
      if (status.code !== Status.OK) listener.closed(this.#errorOf(status));
      else if (call.readableEnded) listener.closed(undefined);
      else call.once("end", () => listener.closed(undefined));
    });
    return { send: grpcSender(call, listener.drained), end: () => call.end(), cancel: () => call.cancel() };
  }

  #ended(call: Pick<Wire, "cancel">): void {
    this.#calls.delete(call);
    if (this.#closing && this.#calls.size === 0) this.#client.close();
  }

  #errorOf({ code, details, metadata }: StatusObject): KvError {
    const [packed] = metadata.get(DETAILS_KEY);
    const status = { code, details, packed: Buffer.isBuffer(packed) ? packed : undefined };
    return errorFromStatus(status, this.address, this.#met);
  }
}

/** Opens a socket to a server of kv, with TLS if there are certificates. */
export function connectTo(address: Address, certificates: ClientCertificates | undefined): Socket {
  // A name may have an IPv4 and an IPv6 address, and the server may listen on either.
  const to = { ...splitAddress(address), autoSelectFamily: true };
  if (certificates === undefined) return net.connect(to).setNoDelay();
  const { ca, cert, key } = certificates.pems;
  const identity = cert === "" ? {} : { cert, key };
  return tls.connect({
    ...to,
    ...identity,
    ca,
    servername: SERVER_NAME,
    ...verifiedServer(ca, checkServerName),
    ALPNProtocols: ["h2"],
    minVersion: "TLSv1.3",
  }).setNoDelay();
}

function credentialsOf(certificates: ClientCertificates | undefined): ChannelCredentials {
  if (certificates === undefined) return credentials.createInsecure();
  const { ca, cert, key } = certificates.pems;
  const verification = verifiedServer(ca, checkServerName);
  return cert === ""
    ? credentials.createSsl(Buffer.from(ca), null, null, verification)
    : credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert), verification);
}

function grpcTarget(address: Address): string {
  const family = isIP(splitAddress(address).host);
  return family === 0 ? `dns:${address}` : `ipv${family}:${address}`;
}
