/** The HTTP/2 layer below the gRPC server: flow control windows, the stream limit, and defenses against floods. */

import { type Server, ServerCredentials } from "@grpc/grpc-js";
import {
  constants,
  type Http2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { known } from "../platform/assert.ts";
import type { Clock } from "../platform/ports.ts";
import { CONNECTION_STREAMS_MAX } from "./admission.ts";
import { trackGrpcBuffers } from "./buffers.ts";
import { CallIntake } from "./call_intake.ts";
import { deferClose } from "./defer_close.ts";
import { Status } from "./errors.ts";
import { WINDOW_BYTES } from "./messages.ts";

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
/** A client whose calls were refused has this long to notice that. */
const LINGER_MS = 2000;

/**
 * The longest timeout that a call may have, 24 days. grpc-js truncates a timeout to 32 bits of milliseconds, so a
 * longer one may expire at once.
 */
const TIMEOUT_HOURS_MAX = 576;
const HOUR_MS = 3_600_000;
const UNIT_MS: Readonly<Record<string, number>> = { H: HOUR_MS, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

/** The functions with which the RPC server tells the HTTP/2 limits what kind of caller and method a stream has. */
export interface StreamClassifier {
  /** Whether this value of an authorization header has a user's token. */
  isUser(authorization: string): boolean;
  /** Whether calls of this method stay open. */
  isStreaming(path: string): boolean;
}

/** Returns the function that hands a connection to `grpc`. */
export function http2Entrance(
  grpc: Server,
  clock: Clock,
  classifier: StreamClassifier,
): (socket: Socket) => void {
  const injector = grpc.createConnectionInjector(ServerCredentials.createInsecure());
  // grpc-js 1.14 has no option for a server's window, and no access to its sessions.
  const [http2Server] = (grpc as unknown as { http2Servers: Map<Http2Server, unknown> }).http2Servers.keys();
  const server = known(http2Server, "the HTTP/2 server of the connection injector");
  const intake = new CallIntake(clock);
  let newest: SessionGuard | undefined;
  server.on("session", (session) => {
    deferClose(session).setLocalWindowSize(WINDOW_BYTES);
    newest = new SessionGuard(session, clock, classifier);
  });
  return (socket) => {
    // The session is created synchronously, with the settings of this moment.
    server.updateSettings({ initialWindowSize: WINDOW_BYTES, maxConcurrentStreams: initialLimit(socket) });
    injector.injectConnection(socket);
    readThrough(intake, socket, known(newest, "the session of an injected connection"), clock);
  };
}

/** Puts the intake between a socket and its session, which in Deno reads by a listener for `data`. */
function readThrough(intake: CallIntake, socket: Socket, guard: SessionGuard, clock: Clock): void {
  const [parse] = socket.listeners("data");
  if (parse === undefined) return;
  const { data, closed } = intake.open({
    get timeoutMs() {
      return guard.timeoutMs;
    },
    parse: (bytes) => parse.call(socket, bytes as Buffer<ArrayBuffer>),
    refuseFurtherCalls() {
      linger(socket, clock);
      guard.drain();
    },
  });
  socket.removeAllListeners("data").on("data", data).once("close", closed);
}

/**
 * Makes the socket wait for the client's close. Its session destroys it after the last reply, and a client that is still
 * sending would get a TCP reset in place of the GOAWAY, which says that its calls have done nothing.
 */
function linger(socket: Socket, clock: Clock): void {
  const destroy = socket.destroy.bind(socket);
  socket.destroy = (error) => {
    if (error || socket.readableEnded || socket.destroyed) return destroy(error);
    return socket.end().resume().once("close", clock.after(LINGER_MS, () => destroy()));
  };
}

function initialLimit(socket: Socket): number {
  const isAnonymous = (socket as Partial<TLSSocket>).authorized === false;
  return isAnonymous ? CONCURRENT_CALLS.anonymous : CONCURRENT_CALLS.authenticated;
}

/** Enforces the limits of one HTTP/2 connection. It sees each stream before grpc-js does. */
class SessionGuard {
  /** The timeout of the latest call, or Infinity. */
  timeoutMs = Infinity;
  /** The limit of concurrent streams that was announced to the client. It never falls. */
  #limit: number;
  #open = 0;
  /** The open streams that are not unary calls. */
  #streaming = 0;
  #lastStreamId = 0;
  /** A leaky bucket of the streams that were reset or refused, and the time of its last update. */
  #wasted = 0;
  #wastedAtMs = 0;
  #isDraining = false;

  constructor(
    private readonly session: ServerHttp2Session,
    private readonly clock: Clock,
    private readonly classifier: StreamClassifier,
  ) {
    this.#limit = initialLimit(session.socket);
    session.prependListener("stream", (stream, headers) => this.#opened(stream, headers));
  }

  #opened(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
    stream.on("error", () => {});
    this.#open++;
    this.#lastStreamId = stream.id ?? this.#lastStreamId;
    stream.once("close", () => this.#closed(stream));
    trackGrpcBuffers(stream);
    this.timeoutMs = timeoutOf(headers);
    const isTooLong = Number.isFinite(this.timeoutMs) && this.timeoutMs > TIMEOUT_HOURS_MAX * HOUR_MS;
    if (isTooLong) headers["grpc-timeout"] = `${TIMEOUT_HOURS_MAX}H`;
    if (this.classifier.isStreaming(headers[":path"] ?? "")) {
      this.#streaming++;
      stream.once("close", () => this.#streaming--);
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
    session.on("stream", (stream) => stream.on("error", () => {}).close(constants.NGHTTP2_REFUSED_STREAM));
    session.goaway(constants.NGHTTP2_NO_ERROR, this.#lastStreamId);
  }
}

/** Returns a call's timeout in milliseconds, or Infinity if it has none. */
function timeoutOf(headers: IncomingHttpHeaders): number {
  const [, count, unit] = /^(\d+)\s*([HMSmun])$/.exec(String(headers["grpc-timeout"])) ?? [];
  return unit === undefined ? Infinity : Number(count) * UNIT_MS[unit]!;
}
