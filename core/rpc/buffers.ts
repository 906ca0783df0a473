/**
 * Bounds the memory that slow clients can take in a server: with requests that they never finish, and with replies that
 * they never read. Flow control bounds each stream, but a client may open thousands.
 */

import type { EventEmitter } from "node:events";
import { constants, type ServerHttp2Stream } from "node:http2";
import { MESSAGE_BYTES_MAX } from "./messages.ts";
import { CHUNK_OVERHEAD_BYTES } from "./wire.ts";

/** The size of the header before each gRPC message: a compression flag, and 4 bytes of length. */
const GRPC_HEADER_BYTES = 5;
/** The largest factor, roughly, by which data grows when it is inflated. */
const EXPANSION_MAX = 1000;
/**
 * The smallest reply that counts against the memory budget for unsent replies. The reply to a write is smaller, so it
 * is never dropped because of large replies to others.
 */
const TRACKED_REPLY_BYTES_MIN = 4 << 10;

/**
 * A socket or HTTP/2 stream whose buffered bytes count against a memory budget, and which can be destroyed to free
 * them.
 */
type Holder = Pick<EventEmitter, "once"> & { destroy(): void; readonly destroyed: boolean };

/** A limit on the bytes that all streams of this process buffer together. Above it, the slowest streams are closed. */
export class BufferBudget {
  /** The bytes that each stream buffers. The stream that has made no progress for the longest time comes first. */
  readonly #held = new Map<Holder, number>();
  /** The sum of #held. */
  #bytes = 0;

  constructor(readonly bytesMax: number) {}

  /** Returns the function by which `holder` reports how many bytes it buffers now. */
  track(holder: Holder): (bytes: number) => void {
    holder.once("close", () => this.#set(holder, 0));
    return (bytes) => {
      this.#set(holder, holder.destroyed ? 0 : bytes);
      while (this.#bytes > this.bytesMax) {
        const [slowest] = this.#held.keys();
        this.#set(slowest!, 0);
        evict(slowest!);
      }
    };
  }

  #set(holder: Holder, bytes: number): void {
    const beforeBytes = this.#held.get(holder) ?? 0;
    this.#bytes += bytes - beforeBytes;
    // Fewer bytes mean progress, which moves the holder to the back.
    if (bytes < beforeBytes) this.#held.delete(holder);
    if (bytes > 0) this.#held.set(holder, bytes);
  }
}

function evict(holder: Holder): void {
  if ("rstCode" in holder) reset(holder as ServerHttp2Stream);
  else holder.destroy();
}

/**
 * Ends a gRPC stream in the next turn of the event loop, and takes no further request from it until then. Deno 2.9.11
 * sends no reset for a stream that is destroyed while its session parses input, so the client would wait in vain.
 */
function reset(stream: ServerHttp2Stream): void {
  stream.removeAllListeners("data").removeAllListeners("end");
  setImmediate(() => {
    // gRPC clients report this code as RESOURCE_EXHAUSTED.
    stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    stream.destroy();
  });
}

/** The memory budget for requests of which only a part has arrived. */
export const partialRequests: BufferBudget = new BufferBudget(128 << 20);
/** The memory budget for replies that wait for their client to read. */
export const unsentReplies: BufferBudget = new BufferBudget(256 << 20);

/**
 * Counts what a gRPC stream buffers against the memory budgets for partial requests and for unsent replies. grpc-js
 * does not report what it buffers, so this follows the stream's traffic. The stream is closed if its requests take more
 * than `requestBytesMax`.
 */
export function trackGrpcBuffers(stream: ServerHttp2Stream, requestBytesMax: number): void {
  trackPartialRequests(stream, requestBytesMax);
  const write = stream.write.bind(stream);
  let report: ((bytes: number) => void) | undefined;
  // grpc-js writes one message at a time.
  stream.write = ((message: Uint8Array, written: (error?: Error | null) => void) => {
    if (message.length < TRACKED_REPLY_BYTES_MIN) return write(message, written);
    const hasRoom = write(message, (error) => {
      report?.(0);
      written(error);
    });
    (report ??= unsentReplies.track(stream))(message.length);
    return hasRoom;
  }) as typeof stream.write;
}

function trackPartialRequests(stream: ServerHttp2Stream, bytesMax: number): void {
  const report = partialRequests.track(stream);
  let bytes = 0;
  let chunks = 0;
  let length = 0;
  let isCompressed = false;
  /**
   * The bytes of complete requests that grpc-js still holds. It keeps that of a unary call until the client
   * half-closes.
   */
  let keptBytes = 0;
  stream.once("end", () => report(0));
  // `on` would make the stream flow, which is for grpc-js to decide.
  stream.prependListener("data", (chunk: Uint8Array) => {
    chunks++;
    for (let at = 0; at < chunk.length;) {
      if (bytes === 0) isCompressed = chunk[at] !== 0;
      else if (bytes < GRPC_HEADER_BYTES) length = 256 * length + chunk[at]!;
      const step = bytes < GRPC_HEADER_BYTES
        ? 1
        : Math.min(chunk.length - at, GRPC_HEADER_BYTES + length - bytes);
      at += step;
      bytes += step;
      if (bytes < GRPC_HEADER_BYTES + length) continue;
      const messageBytes = Math.min(MESSAGE_BYTES_MAX, isCompressed ? EXPANSION_MAX * length : length);
      keptBytes = stream.headersSent ? 0 : keptBytes + messageBytes;
      bytes = 0;
      chunks = 0;
      length = 0;
    }
    const heldBytes = keptBytes + bytes + chunks * CHUNK_OVERHEAD_BYTES;
    if (heldBytes > bytesMax) evict(stream);
    else report(heldBytes);
  });
}
