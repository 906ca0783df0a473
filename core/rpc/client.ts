import { type ChannelCredentials, Client, credentials, Metadata, type StatusObject } from "@grpc/grpc-js";
import net, { isIP, type Socket } from "node:net";
import tls from "node:tls";
import { splitAddress } from "../platform/address.ts";
import { type Certificates, checkServerIdentity, SERVER_NAME } from "../platform/certificates.ts";
import { known } from "../platform/assert.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import type { Address, Cancel, Clock, Incoming, Method, Outgoing } from "../platform/ports.ts";
import { CLIENT_OPTIONS, KEEPALIVE_MS, type TransportOptions } from "./connections.ts";
import { DIRECT_PATHS, DirectClient, type Wire, type WireListener } from "./direct.ts";
import { asKvError, cannotHandle, DETAILS_KEY, errorFromStatus, Status } from "./errors.ts";
import { asBuffer, asBytes, encodeMessage, OPEN_TIMEOUT_MS } from "./messages.ts";

/** Calls other servers. All calls to one address share a connection, but for direct streams. */
export class RpcClient {
  readonly #connections = new Map<Address, Connection>();
  #closed = false;

  constructor(private readonly options: TransportOptions) {
    // Calls under way go on with the former certificate.
    options.certificates?.onChange(() => {
      for (const connection of this.#connections.values()) connection.closeWhenIdle();
      this.#connections.clear();
    });
  }

  /** See `Transport.call`. */
  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const connection = this.#connectionTo(to);
    const bytes = asBuffer(encodeMessage(method.encodeRequest, request));
    const reply = await connection.call(method.path, bytes, timeoutMs).catch((error) => {
      this.#dropIfStuck(connection);
      throw error;
    });
    try {
      return method.decodeReply(asBytes(reply));
    } catch (error) {
      throw cannotHandle(to, error);
    }
  }

  /** See `Transport.stream`. */
  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    try {
      const connection = this.#connectionTo(to);
      return new ClientStream(connection, method, replies, () => this.#dropIfStuck(connection));
    } catch (error) {
      queueMicrotask(() => replies.closed(asKvError(error)));
      return { send: () => false, end: () => {}, cancel: () => {} };
    }
  }

  close(): void {
    this.#closed = true;
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  #connectionTo(address: Address): Connection {
    if (this.#closed) throw new UnreachableError(`cannot reach ${address}: the transport has been closed`);
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = new Connection(address, this.options);
      this.#connections.set(address, connection);
    }
    return connection;
  }

  /**
   * Called after a request has failed. If the network drops packets, a connection or an attempt to connect goes on for
   * minutes, with growing pauses. A new attempt finds a network that works again.
   */
  #dropIfStuck(connection: Connection): void {
    if (!connection.stuck || this.#connections.get(connection.address) !== connection) return;
    this.#connections.delete(connection.address);
    connection.closeWhenIdle();
  }
}

/** A stream at the end that opened it. Open until `replies.closed` was called. */
class ClientStream<Q, A> implements Outgoing<Q> {
  readonly #wire: Wire;
  readonly #cancelOpenTimer: Cancel;
  /** Why this end cancelled the stream. */
  #reason: KvError | undefined;
  #open = true;
  #ended = false;

  constructor(
    private readonly connection: Connection,
    private readonly method: Method<Q, A>,
    replies: Incoming<A>,
    timedOut: () => void,
  ) {
    this.#wire = connection.stream(method.path, () => this.#cancelOpenTimer(), {
      message: (bytes) => this.#guard(() => replies.message(method.decodeReply(bytes))),
      drained: () => this.#guard(() => replies.drained?.()),
      closed: (error) => {
        this.#open = false;
        this.#cancelOpenTimer();
        replies.closed(this.#reason ?? error);
      },
    });
    this.#cancelOpenTimer = connection.clock.after(OPEN_TIMEOUT_MS, () => {
      this.cancel(new UnreachableError(`${connection.address} did not answer within ${OPEN_TIMEOUT_MS} ms`));
      timedOut();
    });
  }

  send(message: Q): boolean {
    if (!this.#open || this.#ended) return false;
    const { encodeRequest, requestStream } = this.method;
    const more = this.#wire.send(encodeMessage(encodeRequest, message));
    if (!requestStream) this.end();
    return more;
  }

  end(): void {
    if (!this.#open || this.#ended) return;
    this.#ended = true;
    this.#wire.end();
  }

  cancel(error?: Error): void {
    if (!this.#open || this.#reason !== undefined) return;
    const reason = error?.message ?? `the stream to ${this.connection.address} was cancelled`;
    this.#reason = error instanceof KvError ? error : new UnreachableError(reason);
    this.#wire.cancel(this.#reason);
  }

  #guard(step: () => void): void {
    if (!this.#open || this.#reason !== undefined) return;
    try {
      step();
    } catch (error) {
      this.cancel(cannotHandle(this.connection.address, error));
    }
  }
}

function errorOf({ code, details, metadata }: StatusObject, address: Address): KvError {
  const [packed] = metadata.get(DETAILS_KEY);
  return errorFromStatus({ code, details, packed: Buffer.isBuffer(packed) ? packed : undefined }, address);
}

const same = (bytes: Buffer): Buffer => bytes;

/** A connection to one address. The library makes it with the first call, and again whenever it is lost. */
class Connection {
  readonly #client: Client;
  readonly #calls = new Set<Pick<Wire, "cancel">>();
  readonly #metadata = new Metadata();
  readonly clock: Clock;
  /** The first request since anything came; undefined: nothing is waited for. */
  #askedMs: number | undefined;
  /** Closes with the end of the last call. */
  #closing = false;
  /** The server did not know the last direct stream, so the next one goes by gRPC. */
  #knowsDirect = true;

  constructor(readonly address: Address, private readonly options: TransportOptions) {
    const { clock, keepaliveMs = KEEPALIVE_MS, certificates, token } = options;
    this.clock = clock;
    if (token !== undefined) this.#metadata.set("authorization", `Bearer ${token}`);
    this.#client = new Client(target(address), credentialsOf(certificates), {
      ...CLIENT_OPTIONS,
      "grpc.keepalive_time_ms": keepaliveMs,
    });
  }

  /** Has brought no answer for so long that a new connection may do so earlier. */
  get stuck(): boolean {
    return this.#askedMs !== undefined && this.clock.monotonicMs() - this.#askedMs >= OPEN_TIMEOUT_MS;
  }

  call(path: string, request: Buffer, timeoutMs: number): Promise<Buffer> {
    const options = { deadline: this.clock.wallMs() + timeoutMs };
    this.#askedMs ??= this.clock.monotonicMs();
    return new Promise((resolve, reject) => {
      const call = this.#client.makeUnaryRequest<Buffer, Buffer>(
        path,
        same,
        same,
        request,
        this.#metadata,
        options,
        (error, reply) => {
          this.#ended(call);
          if (error?.code !== Status.DEADLINE_EXCEEDED) this.#askedMs = undefined;
          if (error) reject(errorOf(error, this.address));
          else resolve(known(reply, "the reply to a call that succeeded"));
        },
      );
      this.#calls.add(call);
    });
  }

  stream(path: string, accepted: () => void, listener: WireListener): Wire {
    const closed = (error: KvError | undefined) => {
      this.#ended(wire);
      listener.closed(error);
    };
    const wire = DIRECT_PATHS.has(path) && this.#knowsDirect
      ? this.#directStream(path, accepted, { ...listener, closed })
      : this.#grpcStream(path, accepted, { ...listener, closed });
    if (DIRECT_PATHS.has(path)) this.#knowsDirect = true;
    this.#calls.add(wire);
    return wire;
  }

  #directStream(path: string, accepted: () => void, listener: WireListener): Wire {
    const { address, options: { certificates, token } } = this;
    const opening = { address, path, token, accepted, unknown: () => void (this.#knowsDirect = false) };
    return new DirectClient(socketTo(address, certificates), this.clock, opening, listener);
  }

  /** On the wire, a method that takes one request is a stream of one request. */
  #grpcStream(path: string, accepted: () => void, listener: WireListener): Wire {
    const call = this.#client.makeBidiStreamRequest<Buffer, Buffer>(path, same, same, this.#metadata);
    this.#askedMs ??= this.clock.monotonicMs();
    call.on("metadata", () => {
      this.#askedMs = undefined;
      accepted();
    });
    call.on("data", (bytes: Buffer) => listener.message(asBytes(bytes)));
    call.on("drain", listener.drained);
    call.on("error", () => {}); // the status says the same
    // After an orderly end, messages that wait to be read still come. After any other end they do not matter.
    call.on("status", (status: StatusObject) => {
      if (status.code !== Status.OK) listener.closed(errorOf(status, this.address));
      else if (call.readableEnded) listener.closed(undefined);
      else call.once("end", () => listener.closed(undefined));
    });
    return {
      send: (bytes) => call.write(asBuffer(bytes)),
      end: () => call.end(),
      cancel: () => call.cancel(),
    };
  }

  closeWhenIdle(): void {
    this.#closing = true;
    if (this.#calls.size === 0) this.#client.close();
  }

  close(): void {
    for (const call of this.#calls) call.cancel(new UnreachableError("the transport has been closed"));
    this.closeWhenIdle();
  }

  #ended(call: Pick<Wire, "cancel">): void {
    this.#calls.delete(call);
    if (this.#closing && this.#calls.size === 0) this.#client.close();
  }
}

function socketTo(address: Address, certificates: Certificates | undefined): Socket {
  const to = splitAddress(address);
  if (certificates === undefined) return net.connect(to).setNoDelay();
  const { ca, cert, key } = certificates.pems;
  const own = cert === "" ? {} : { cert, key };
  return tls.connect({
    ...to,
    ...own,
    ca,
    servername: SERVER_NAME,
    checkServerIdentity,
    ALPNProtocols: ["h2"],
    minVersion: "TLSv1.3",
  }).setNoDelay();
}

function credentialsOf(certificates: Certificates | undefined): ChannelCredentials {
  if (certificates === undefined) return credentials.createInsecure();
  const { ca, cert, key } = certificates.pems;
  return cert === ""
    ? credentials.createSsl(Buffer.from(ca), null, null, { checkServerIdentity })
    : credentials.createSsl(Buffer.from(ca), Buffer.from(key), Buffer.from(cert), { checkServerIdentity });
}

function target(address: Address): string {
  const family = isIP(splitAddress(address).host);
  return family === 0 ? `dns:${address}` : `ipv${family}:${address}`;
}
