/** The limits of one HTTP/2 connection: its concurrent streams, their headers, and the streams that it wastes. */

import {
  constants,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import process from "node:process";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../platform/ports.ts";
import { CONNECTION_STREAMS_MAX } from "./admission.ts";
import { trackGrpcBuffers } from "./buffers.ts";
import { Status } from "./errors.ts";
import { health } from "./server_messages.ts";
import { isEncrypted } from "./plain_sockets.ts";
import { strangers } from "./strangers.ts";

/**
 * The unary calls that a connection may have in flight. The server announces the limit (SETTINGS_MAX_CONCURRENT_STREAMS),
 * so clients queue further calls. Thousands at once would stall the event loop until leases lapse. A connection is
 * authenticated by its certificate or by its first valid token.
 */
export const CONCURRENT_CALLS = { authenticated: 256, anonymous: 100 } as const;
/**
 * Each open streaming call, such as a watch, raises an authenticated connection's limit of concurrent HTTP/2 streams.
 * That increase is rounded up to a multiple of this.
 */
const LIMIT_STEP = 64;

/**
 * A connection may reset this many streams, or have them refused, in a burst and per second. The limits lie below those
 * of nghttp2 (1000 and 33), which cannot be changed in Deno and end the connection with an error.
 */
const WASTE_BURST = 500;
const WASTE_PER_SECOND = 30;
const REFUSALS: ReadonlySet<number> = new Set([Status.UNAUTHENTICATED, Status.PERMISSION_DENIED]);

/**
 * The most bytes of a call's headers. Deno has the same limit, but only for a client that has acknowledged the server's
 * settings. Compressed, a hundred bytes can stand for hundreds of kilobytes.
 */
const HEADER_BYTES_MAX = 64 << 10;
/** The methods that need no login, and the most memory that a request of theirs may take. It only names a service. */
const PUBLIC_PATHS: ReadonlySet<string> = new Set([health.check.path, health.watch.path]);
const PUBLIC_REQUEST_BYTES_MAX = 128 << 10;

/**
 * The longest timeout that a call may have, 24 days. grpc-js truncates a timeout to 32 bits of milliseconds, so a
 * longer one may expire at once.
 */
const TIMEOUT_HOURS_MAX = 576;
const HOUR_MS = 3_600_000;
const UNIT_MS: Readonly<Record<string, number>> = { H: HOUR_MS, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

/**
 * The header that marks a call on a connection without TLS. The server sets it, whatever the client has sent. grpc-js
 * does not tell such a connection from one without a client certificate.
 */
export const PLAIN_HEADER = "kv-plain";

/** The functions with which the RPC server tells the HTTP/2 limits what kind of caller and method a stream has. */
export interface StreamClassifier {
  /** Whether this value of an authorization header has a user's token. */
  isUser(authorization: string): boolean;
  /** Whether a call with this authorization header on this connection has a valid login, or needs none. */
  isLoggedIn(authorization: string, socket: Socket): boolean;
  /** Whether calls of this method stay open. */
  isStreaming(path: string): boolean;
}

/** Returns the limit of concurrent streams with which a connection begins. */
export function initialLimit(socket: Socket): number {
  const isAnonymous = (socket as Partial<TLSSocket>).authorized === false;
  return isAnonymous ? CONCURRENT_CALLS.anonymous : CONCURRENT_CALLS.authenticated;
}

/** Enforces the limits of one HTTP/2 connection. It sees each stream before grpc-js does. */
export class SessionGuard {
  /** The timeout of the latest call, or Infinity. */
  timeoutMs = Infinity;
  /** The limit of concurrent streams that was announced to the client. It never falls. */
  #limit: number;
  #open = 0;
  /** The open streams that are not unary calls. */
  #streaming = 0;
  #lastStreamId = 0;
  /** The streams that the runtime has begun and not announced. Each is subtracted just before it is added. */
  #unannounced = 0;
  /** A leaky bucket of the streams that were reset or refused, and the time of its last update. */
  #wasted = 0;
  #wastedAtMs = 0;
  #isDraining = false;
  #isStranger = true;

  constructor(
    private readonly session: ServerHttp2Session,
    private readonly socket: Socket,
    private readonly clock: Clock,
    private readonly classifier: StreamClassifier,
  ) {
    this.#limit = initialLimit(socket);
    session.prependListener("stream", (stream, headers) => this.#opened(stream, headers));
  }

  /**
   * Notes that the session has parsed the start of these streams. Deno never announces a stream whose headers it
   * rejects, and keeps those headers as long as the session. So the second such stream closes the connection; one may
   * just be incomplete. A stream that is refused for the limit of concurrent ones was not begun, and does not count.
   */
  parsed(streamIds: readonly number[]): void {
    if (streamIds.length === 0 || this.session.destroyed) return;
    const { lastProcStreamID: lastBegun = 0 } = this.session.state;
    const begun = streamIds.filter((id) => id <= lastBegun).length;
    // The session has queued its announcements in the same way, so they come just before this.
    process.nextTick(() => {
      this.#unannounced += begun;
      if (this.#unannounced > 1) this.socket.destroy();
    });
  }

  #opened(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    stream.on("error", () => {});
    this.#unannounced--;
    if (sizeOf(headers) > HEADER_BYTES_MAX) this.socket.destroy();
    this.#open++;
    this.#lastStreamId = stream.id ?? this.#lastStreamId;
    stream.once("close", () => this.#closed(stream));
    if (isEncrypted(this.socket)) delete headers[PLAIN_HEADER];
    else headers[PLAIN_HEADER] = "1";
    const path = headers[":path"] ?? "";
    trackGrpcBuffers(stream, PUBLIC_PATHS.has(path) ? PUBLIC_REQUEST_BYTES_MAX : Infinity);
    this.timeoutMs = timeoutOf(headers);
    const isTooLong = Number.isFinite(this.timeoutMs) && this.timeoutMs > TIMEOUT_HOURS_MAX * HOUR_MS;
    if (isTooLong) headers["grpc-timeout"] = `${TIMEOUT_HOURS_MAX}H`;
    if (this.classifier.isStreaming(path)) {
      this.#streaming++;
      stream.once("close", () => this.#streaming--);
    }
    if (this.#isStranger && this.classifier.isLoggedIn(headers.authorization ?? "", this.socket)) {
      this.#isStranger = false;
      strangers().remove(this.socket);
    }
    if (this.#isAnonymous && !this.classifier.isUser(headers.authorization ?? "")) return;
    const forStreams = LIMIT_STEP * Math.ceil(Math.min(this.#streaming, CONNECTION_STREAMS_MAX) / LIMIT_STEP);
    this.#raiseLimit(CONCURRENT_CALLS.authenticated + forStreams);
  }

  get #isAnonymous(): boolean {
    return this.#limit === CONCURRENT_CALLS.anonymous;
  }

  #raiseLimit(limit: number): void {
    if (limit <= this.#limit || this.session.destroyed) return;
    this.#limit = limit;
    this.session.settings({ maxConcurrentStreams: limit });
    this.session.ping(() => {}); // Deno sends new settings only together with another frame
  }

  #closed(stream: ServerHttp2Stream): void {
    this.#open--;
    if (stream.rstCode !== 0 || REFUSALS.has(Number(stream.sentHeaders?.["grpc-status"]))) {
      const nowMs = this.clock.monotonicMs();
      this.#wasted = 1 + Math.max(0, this.#wasted - (nowMs - this.#wastedAtMs) * WASTE_PER_SECOND / 1000);
      this.#wastedAtMs = nowMs;
      if (this.#wasted > (this.#isAnonymous ? CONCURRENT_CALLS.anonymous : WASTE_BURST)) this.drain();
    }
    if (this.#isDraining && this.#open === 0) this.session.destroy();
  }

  /**
   * Sends GOAWAY, so that the client must make a new connection for further calls. Its open streams go on. This is for
   * a client that resets many streams at once, which costs the server more than the client, and for overload.
   */
  drain(): void {
    const { session } = this;
    if (this.#isDraining || session.destroyed) return;
    this.#isDraining = true;
    // GOAWAY tells the client that later streams were not handled, so grpc-js must not see those already read.
    session.removeAllListeners("stream");
    session.on("stream", (stream) => {
      this.#unannounced--;
      stream.on("error", () => {}).close(constants.NGHTTP2_REFUSED_STREAM);
    });
    session.goaway(constants.NGHTTP2_NO_ERROR, this.#lastStreamId);
  }
}

function sizeOf(headers: IncomingHttpHeaders): number {
  let bytes = 0;
  for (const name in headers) bytes += name.length + String(headers[name]).length;
  return bytes;
}

/** Returns a call's timeout in milliseconds, or Infinity if it has none. */
function timeoutOf(headers: IncomingHttpHeaders): number {
  const [, count, unit] = /^(\d+)\s*([HMSmun])$/.exec(String(headers["grpc-timeout"])) ?? [];
  return unit === undefined ? Infinity : Number(count) * UNIT_MS[unit]!;
}
