/**
 * The transport of short commands without TLS. Each call is a direct stream on Deno's own sockets, because loading grpc-js
 * or Node's modules takes longer than such a command runs. They are loaded only for a server that accepts no direct
 * streams, because it is behind a proxy for gRPC.
 */

import { splitAddress } from "../platform/address.ts";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type {
  Address,
  Cancel,
  Clock,
  Incoming,
  Listener,
  Method,
  Outgoing,
  Transport,
} from "../platform/ports.ts";
import { protocolOf } from "./protocols.ts";
import {
  cannotHandle,
  connectionLost,
  errorFromDetail,
  otherProtocol,
  TIMED_OUT,
  transportClosed,
} from "./errors.ts";
import { Frame, HEADER_BYTES, isValidHeader, openBody, SILENCE_MS } from "./frames.ts";
import { encodeMessage, WINDOW_BYTES } from "./messages.ts";
import { type ClientListener, HeldRequests, type Wire, type WireListener } from "./wire.ts";
import { ErrorDetail } from "../../proto/gen/kv/v1/kv.ts";

/** The error when the peer did not accept a direct stream. No request was sent, so gRPC may be tried. */
class NoDirectStream extends UnreachableError {}

/** Uses direct streams for all methods, and gRPC for the addresses that accept none. */
export class CliTransport implements Transport {
  readonly #open = new Set<SocketWire>();
  /** The addresses that have accepted no direct stream. */
  readonly #grpcOnly = new Set<Address>();
  #grpc: Promise<Transport> | undefined;
  #isClosed = false;

  constructor(private readonly clock: Clock) {}

  async call<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    try {
      if (!this.#grpcOnly.has(to)) return await this.#callDirectly(to, method, request, timeoutMs);
    } catch (error) {
      if (!(error instanceof NoDirectStream)) throw error;
    }
    const leftMs = Math.max(1, deadlineMs - this.clock.monotonicMs());
    return await (await this.#loadGrpc()).call(to, method, request, leftMs);
  }

  stream<Q, A>(to: Address, method: Method<Q, A>, replies: Incoming<A>): Outgoing<Q> {
    const requests = new HeldRequests();
    let wire: { cancel(error: KvError): void } | undefined;
    let reason: KvError | undefined = undefined;
    let hasEnded: boolean = false;
    const cancel = (error = new Error(`the stream to ${to} was cancelled`)) => {
      reason ??= error instanceof KvError ? error : new UnreachableError(error.message);
      wire?.cancel(reason);
    };
    const guard = (step: () => void) => {
      try {
        step();
      } catch (error) {
        cancel(cannotHandle(to, error));
      }
    };
    const drained = () => guard(() => replies.drained?.());
    const closed = (error: Error | undefined) => {
      hasEnded = true;
      replies.closed(error);
    };
    const byGrpc = async () => {
      const grpc = await this.#loadGrpc();
      if (reason !== undefined) return closed(reason);
      const message = (reply: A) => replies.message(reply);
      const same = (bytes: Uint8Array) => bytes;
      const encoded = { ...method, encodeRequest: same, decodeRequest: same };
      requests.release(wire = grpc.stream(to, encoded, { message, drained, closed }), drained);
    };
    if (this.#grpcOnly.has(to)) byGrpc().catch(closed);
    else {
      wire = this.#connect(to, method.path, requests, {
        message: (bytes) => guard(() => replies.message(method.decodeReply(bytes))),
        drained,
        closed: (error) => error instanceof NoDirectStream ? void byGrpc().catch(closed) : closed(error),
      });
    }
    const end = () => {
      if (!hasEnded) requests.end();
      hasEnded = true;
    };
    const send = (message: Q) => {
      if (hasEnded || reason !== undefined || this.#isClosed) return false;
      const hasRoom = requests.send(encodeMessage(method.encodeRequest, message));
      if (!method.requestStream) end();
      return hasRoom;
    };
    return { send, end, cancel };
  }

  listen(): Promise<Listener> {
    return Promise.reject(new KvError("internal", "the transport of a command cannot listen"));
  }

  close(): void {
    this.#isClosed = true;
    for (const wire of this.#open) wire.cancel(transportClosed());
    this.#grpc?.then((grpc) => grpc.close(), () => {});
  }

  async #callDirectly<Q, A>(to: Address, method: Method<Q, A>, request: Q, timeoutMs: number): Promise<A> {
    const requests = new HeldRequests();
    requests.send(encodeMessage(method.encodeRequest, request));
    requests.end();
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    const closed = (error?: Error) => reject(error ?? connectionLost(to, "it sent no reply"));
    const wire = this.#connect(to, method.path, requests, { message: resolve, drained() {}, closed });
    const cancelTimer = this.clock.after(timeoutMs, () => wire.cancel(connectionLost(to, TIMED_OUT)));
    const reply = await promise.finally(cancelTimer);
    try {
      return method.decodeReply(reply);
    } catch (error) {
      throw cannotHandle(to, error);
    }
  }

  /** Opens a direct stream, and sends `requests` once it is accepted. */
  #connect(to: Address, path: string, requests: HeldRequests, listener: WireListener): SocketWire {
    const cancelTimer: Cancel = this.clock.after(
      SILENCE_MS,
      () => wire.cancel(new NoDirectStream("silence")),
    );
    const wire: SocketWire = new SocketWire(to, path, {
      ...listener,
      accepted() {
        cancelTimer();
        requests.release(wire, listener.drained);
      },
      closed: (error) => {
        cancelTimer();
        this.#open.delete(wire);
        if (error instanceof NoDirectStream) this.#grpcOnly.add(to);
        listener.closed(error);
      },
    });
    this.#open.add(wire);
    if (this.#isClosed) wire.cancel(transportClosed());
    return wire;
  }

  async #loadGrpc(): Promise<Transport> {
    const options = { clock: this.clock, log() {}, directStreams: false };
    const grpc =
      await (this.#grpc ??= import("./client.ts").then((module) => module.clientTransport(options)));
    if (this.#isClosed) grpc.close();
    return grpc;
  }
}

/** The client's end of a direct stream, on a socket of Deno. */
class SocketWire implements Wire {
  readonly #socket: Promise<Deno.TcpConn>;
  /** Settles when the last queued frame is written. */
  #writing = Promise.resolve();
  #unsentBytes = 0;
  #isFull = false;
  #isAccepted = false;
  #isClosed = false;

  constructor(private readonly to: Address, path: string, private readonly listener: ClientListener) {
    const { host: hostname, port } = splitAddress(to);
    this.#socket = Deno.connect({ hostname, port });
    this.#write(Frame.Open, openBody(path));
    const lost = (error: unknown) => connectionLost(to, messageOf(error));
    this.#socket.then(
      (socket) =>
        this.#receive(socket).catch((error) => {
          this.cancel(this.#isAccepted ? lost(error) : new NoDirectStream(messageOf(error)));
        }),
      (error) => this.cancel(lost(error)),
    );
  }

  send(message: Uint8Array): boolean {
    this.#write(Frame.Message, message);
    return !(this.#isFull ||= this.#unsentBytes >= WINDOW_BYTES);
  }

  end(): void {
    this.#write(Frame.End);
  }

  cancel(error: KvError | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#socket.then((socket) => socket.close(), () => {});
    inMicrotask(() => this.listener.closed(error));
  }

  #write(kind: number, body: Uint8Array = new Uint8Array(0)): void {
    const frame = new Uint8Array(HEADER_BYTES + body.length);
    frame[0] = kind;
    new DataView(frame.buffer).setUint32(1, body.length);
    frame.set(body, HEADER_BYTES);
    this.#unsentBytes += frame.length;
    this.#writing = this.#writing.then(async () => {
      const socket = await this.#socket;
      for (let at = 0; at < frame.length;) at += await socket.write(frame.subarray(at));
      this.#unsentBytes -= frame.length;
      if (!this.#isFull || this.#unsentBytes > 0 || this.#isClosed) return;
      this.#isFull = false;
      this.listener.drained();
    }).catch(() => {}); // the reader reports the failure
  }

  async #receive(socket: Deno.TcpConn): Promise<void> {
    socket.setNoDelay();
    while (!this.#isClosed) {
      const start = await readExactly(socket, HEADER_BYTES);
      // A proxy for gRPC may answer in HTTP of either version, so those get another try.
      const met = this.#isAccepted ? undefined : protocolOf(start);
      if (met === "tls" || met === "redis") return this.cancel(otherProtocol(this.to, met));
      const header = new DataView(start.buffer);
      const kind = header.getUint8(0);
      const length = header.getUint32(1);
      if (!isValidHeader(kind, length, this.#isAccepted)) throw new Error("it sent a malformed frame");
      const body = await readExactly(socket, length);
      if (this.#isClosed) return;
      if (kind === Frame.Message) this.listener.message(body);
      else if (kind === Frame.Beat) this.#write(Frame.Beat);
      else if (kind === Frame.End) {
        this.cancel(length === 0 ? undefined : errorFromDetail(ErrorDetail.decode(body)));
      } else {
        this.#isAccepted = true;
        this.listener.accepted();
      }
    }
  }
}

async function readExactly(socket: Deno.TcpConn, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  for (let at = 0; at < length;) {
    const count = await socket.read(bytes.subarray(at));
    if (count === null) throw new Error("it closed the connection");
    at += count;
  }
  return bytes;
}
