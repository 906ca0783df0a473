/** The server's end of a stream: adapts a call of grpc-js or a direct stream to the handler of a method. */

import {
  Metadata,
  type ServerDuplexStream,
  type ServerWritableStream,
  type StatusObject,
} from "@grpc/grpc-js";
import { KvError, messageOf, UnreachableError } from "../platform/errors.ts";
import { inMicrotask } from "../platform/microtask.ts";
import type { Caller, Incoming, Method, Replies, StreamHandler } from "../platform/ports.ts";
import { asKvError, DETAILS_KEY, errorToStatus } from "./errors.ts";
import { asBytes, encodeMessage } from "./messages.ts";
import { grpcSender, type ServerWire } from "./wire.ts";

/** The event that grpc-js emits once for every call: when its status was sent, or it was cancelled. */
export const ENDED = "cancelled";

/** A streaming call with one request, or with many. */
export type StreamCall = ServerWritableStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>;

/** Wraps a streaming call of grpc-js as a `ServerWire`, the interface that gRPC streams share with direct streams. */
export function grpcWire(call: StreamCall): ServerWire {
  let onDrained = () => {};
  // A paused call would read ahead 16 messages of any size, and grpc-js has no option for that.
  const { _readableState: readable } = call as { _readableState?: { highWaterMark: number } };
  if (readable !== undefined) readable.highWaterMark = 1;
  return {
    accept({ message, ended, drained, closed }) {
      onDrained = drained;
      call.on(ENDED, () => closed(new UnreachableError("the client has disconnected")));
      call.sendMetadata(new Metadata());
      if ("request" in call) {
        return inMicrotask(() => {
          message(asBytes(call.request));
          return ended();
        });
      }
      call.on("data", (bytes: Buffer) => message(asBytes(bytes)));
      call.on("end", ended);
    },
    send: grpcSender(call, () => onDrained()),
    pause: () => "request" in call || call.pause(),
    resume: () => "request" in call || call.resume(),
    end: () => call.end(),
    cancel: (error) => call.emit("error", statusOf(error)),
  };
}

/** Makes a direct stream refuse any number of requests but one, as gRPC does for a method with a single request. */
export function expectOneRequest(wire: ServerWire): ServerWire {
  let requests = 0;
  const refuse = () => wire.cancel(new KvError("invalid", "this method takes exactly one request"));
  return {
    accept: (listener) =>
      wire.accept({
        ...listener,
        message: (bytes) => ++requests === 1 ? listener.message(bytes) : refuse(),
        ended: () => requests === 1 ? listener.ended() : refuse(),
      }),
    send: (bytes) => wire.send(bytes),
    pause: () => wire.pause(),
    resume: () => wire.resume(),
    end: () => wire.end(),
    cancel: (error) => wire.cancel(error),
  };
}

/** The callbacks by which the server's end of a stream reports to the RPC server that has accepted it. */
export interface StreamHooks {
  /** Called when the stream's handler has thrown. */
  failed(error: unknown): void;
  closed(): void;
}

/** The server's end of a stream. It is open until the handler's `closed` is called. */
export class ServerStream<Q, A> implements Replies<A> {
  #incoming: Incoming<Q> | undefined;
  /** Why this end cancelled the stream. */
  #reason: KvError | undefined;
  #open = true;
  #ended = false;

  constructor(
    private readonly wire: ServerWire,
    private readonly method: Method<Q, A>,
    private readonly server: StreamHooks,
  ) {}

  start(handler: StreamHandler<Q, A>, caller: Caller): void {
    this.wire.accept({
      message: (bytes) => {
        if (!this.#ended) this.#guard(() => this.#incoming?.message(decodeRequest(this.method, bytes)));
      },
      ended: () => this.#guard(() => this.#incoming?.ended?.()),
      drained: () => this.#guard(() => this.#incoming?.drained?.()),
      closed: (error) => this.#close(this.#reason ?? (this.#ended ? undefined : error)),
    });
    this.#guard(() => this.#incoming = handler(this, caller));
  }

  /** Sends a reply. If it cannot be sent, the stream is cancelled, because the client would wait for it for ever. */
  send(message: A): boolean {
    if (!this.#open || this.#ended) return false;
    let more = false;
    this.#guard(() => {
      more = this.wire.send(encodeMessage(this.method.encodeReply, message));
    });
    return more;
  }

  /** Stops reading requests. A stream that has ended reads on, to notice that its client has gone. */
  pause(): void {
    if (this.#open && !this.#ended) this.wire.pause();
  }

  resume(): void {
    this.wire.resume();
  }

  end(): void {
    if (!this.#open || this.#ended) return;
    this.#ended = true;
    this.wire.end();
  }

  cancel(error: Error = new UnreachableError("the server cancelled the stream")): void {
    if (!this.#open) return;
    const reason = this.#reason ??= asKvError(error);
    if (!this.#ended) this.wire.cancel(reason);
    this.#ended = true;
    inMicrotask(() => this.#close(reason));
  }

  #guard(step: () => void): void {
    if (!this.#open) return;
    try {
      step();
    } catch (error) {
      this.server.failed(error);
      this.cancel(asKvError(error));
    }
  }

  #close(error: Error | undefined): void {
    if (!this.#open) return;
    this.#open = false;
    this.server.closed();
    this.#incoming?.closed(error);
  }
}

/** Decodes a request. Throws KvError `invalid` if it is malformed. */
export function decodeRequest<Q, A>(method: Method<Q, A>, bytes: Uint8Array): Q {
  try {
    return method.decodeRequest(bytes);
  } catch (cause) {
    throw new KvError("invalid", `${method.path}: malformed request: ${messageOf(cause)}`, {}, { cause });
  }
}

/** The status of grpc-js for an error. */
export function statusOf(error: unknown): StatusObject {
  const { code, details, packed } = errorToStatus(error);
  const metadata = new Metadata();
  if (packed !== undefined) metadata.set(DETAILS_KEY, Buffer.from(packed));
  return { code, details, metadata };
}
