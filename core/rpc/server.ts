/** The serving side of the transport: authenticates callers, and runs the handlers of calls and streams. */

import {
  Metadata,
  type sendUnaryData,
  Server,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServerUnaryCall,
  type UntypedHandleCall,
} from "@grpc/grpc-js";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { joinAddress, unmapped } from "../platform/address.ts";
import { assert, known } from "../platform/assert.ts";
import { identityOf, type PeerCertificate } from "../tls/certificates.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import { afterPolling } from "../platform/polling.ts";
import {
  type Access,
  type Actor,
  type Address,
  type Call,
  type Caller,
  type Cancel,
  type Claims,
  type Incoming,
  type Listener,
  MEMBER,
  type Method,
  type Outgoing,
  type Replies,
  type Services,
  type StreamHandler,
  type UnaryHandler,
} from "../platform/ports.ts";
import { Admission } from "./admission.ts";
import { acceptConnections, type Connections, DRAIN_TIMEOUT_MS } from "./connections.ts";
import { DirectServer } from "./direct_server.ts";
import {
  asKvError,
  connectionLost,
  errorToDetail,
  PlainStatus,
  Status,
  TIMED_OUT,
  UnauthenticatedError,
  unknownMethod,
} from "./errors.ts";
import { DIRECT_PATHS } from "./frames.ts";
import { http2Entrance } from "./http2_server.ts";
import { LocalStream } from "./local_stream.ts";
import { asBuffer, asBytes, encodeMessage, kv, routing } from "./messages.ts";
import { channelOptions, SLOW_KEEPALIVE, type TransportOptions } from "./options.ts";
import { isEncrypted } from "./plain_sockets.ts";
import {
  decodeRequest,
  ENDED,
  expectOneRequest,
  grpcWire,
  ServerStream,
  statusOf,
  type StreamCall,
  type StreamHooks,
} from "./server_stream.ts";
import { cluster } from "./server_messages.ts";
import { PLAIN_HEADER } from "./session_guard.ts";
import { strangers } from "./strangers.ts";
import type { ServerWire } from "./wire.ts";
import { DEFAULT_USER, parseActingToken, parseLoaderToken, trustedClaims } from "../platform/password.ts";
import type { LineCall, LineReply } from "../../proto/gen/kv/v1/cluster.ts";

/**
 * Calls from clients in the server's own process let the event loop poll its sockets after they have run for this long.
 */
const LOCAL_CALLS_MS_MAX = 5;

/**
 * The server closes a connection that is idle for this long, since it takes memory. kv's own clients close theirs
 * earlier.
 */
const IDLE_CONNECTION_MS = 120_000;

const same = (bytes: Buffer): Buffer => bytes;

const MEMBERS_ONLY: Access = {
  admit({ isMember }) {
    if (isMember) return MEMBER;
    throw new KvError("forbidden", "only servers of the cluster may call this");
  },
  onChange: () => () => {},
};

/** Where a call or stream comes from. */
interface Origin {
  /** The client's address and port. */
  readonly connection: string;
  readonly claims: Claims;
}

/** A unary call, by either protocol. */
interface UnaryCall extends Origin {
  readonly request: Uint8Array;
  readonly timeoutMs: number;
  reply(bytes: Uint8Array): void;
  fail(error: unknown): void;
}

/** Serves calls and streams on one address. */
export class RpcServer implements Services {
  readonly #grpc: Server;
  readonly #admission = new Admission();
  /** The open streams, each with a function that throws if its caller's rights have changed. */
  readonly #streams = new Map<{ cancel(error: Error): void }, () => void>();
  /** The function that starts a direct stream, for each method's path. */
  readonly #direct = new Map<string, (wire: ServerWire, origin: Origin) => void>();
  /** The handlers of the streaming methods, by path. */
  readonly #streamHandlers = new Map<string, unknown>();
  readonly #unaryHandlers = new Map<string, unknown>();
  /**
   * The function that serves a call from a line, for each method's path. A line is a direct stream that carries calls.
   */
  readonly #lineCalls = new Map<string, (call: UnaryCall) => Cancel>();
  #address: Address = "";
  #localStreams = 0;
  /** The time that calls from within this process have taken since they last let the event loop poll its sockets. */
  #localCallsMs = 0;
  /** The number of calls and streams whose reply has not been sent completely. */
  #openCalls = 0;
  /** Called when #openCalls falls to 0. */
  #onIdle: (() => void) | undefined;
  #stopping = false;
  readonly #unsubscribe: Cancel;

  constructor(private readonly options: TransportOptions, private readonly access: Access = MEMBERS_ONLY) {
    this.#grpc = new Server({
      ...channelOptions(SLOW_KEEPALIVE),
      "grpc.max_connection_idle_ms": options.idleConnectionMs ?? IDLE_CONNECTION_MS,
      interceptors: options.certificates === undefined && !options.checksTokens ? [] : [this.#refuseEarly],
    });
    this.#unsubscribe = access.onChange(() => this.#checkRights());
    this.#direct.set(cluster.line.path, (wire, origin) => {
      const serve: StreamHandler<LineCall, LineReply> = (replies) => this.#serveLine(replies, origin);
      this.#begin(cluster.line, serve, origin, (hooks) => new ServerStream(wire, cluster.line, hooks));
    });
  }

  unary<Q, A>(method: Method<Q, A>, handler: UnaryHandler<Q, A>): void {
    const byGrpc = (call: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>) => {
      const ended = this.#serveCall(method, handler, {
        connection: call.getPeer(),
        claims: this.#claimsOf(call),
        request: asBytes(call.request),
        timeoutMs: Number(call.getDeadline()) - this.options.clock.wallMs(),
        reply: (bytes) => done(null, asBuffer(bytes)),
        fail: (error) => done(statusOf(error)),
      });
      if (call.cancelled) ended();
      else call.once(ENDED, ended);
    };
    this.#unaryHandlers.set(method.path, handler);
    this.#lineCalls.set(method.path, (call) => this.#serveCall(method, handler, call));
    this.#register(method.path, byGrpc, "unary");
    this.#direct.set(method.path, (wire, origin) => {
      let ended: Cancel | undefined;
      const reply = (bytes: Uint8Array) => {
        wire.send(bytes);
        return wire.end();
      };
      const fail = (error: unknown) => wire.cancel(asKvError(error));
      const message = (request: Uint8Array) => {
        ended = this.#serveCall(method, handler, { ...origin, request, timeoutMs: Infinity, reply, fail });
      };
      expectOneRequest(wire).accept({ message, ended() {}, drained() {}, closed: () => ended?.() });
    });
  }

  stream<Q, A>(method: Method<Q, A>, handler: StreamHandler<Q, A>): void {
    const begin = (wire: ServerWire, origin: Origin) =>
      void this.#begin(method, handler, origin, (hooks) => new ServerStream(wire, method, hooks));
    const byGrpc = (call: StreamCall) => {
      if (call.cancelled) return;
      call.once(ENDED, this.#opened());
      begin(grpcWire(call), { connection: call.getPeer(), claims: this.#claimsOf(call) });
    };
    this.#streamHandlers.set(method.path, handler);
    this.#register(method.path, byGrpc, method.requestStream ? "bidi" : "serverStream");
    this.#direct.set(method.path, (wire, origin) => {
      begin(method.requestStream ? wire : expectOneRequest(wire), origin);
    });
  }

  /** Opens a stream for a client in this process, which has the token and no certificate. */
  localStream<Q, A>(method: Method<Q, A>, replies: Incoming<A>, token: string | undefined): Outgoing<Q> {
    const handler = known(this.#streamHandlers.get(method.path), "the method is bound") as StreamHandler<
      Q,
      A
    >;
    const claims = this.#claimsWith(token, () => undefined);
    const origin = { connection: `local stream ${++this.#localStreams}`, claims };
    return this.#begin(method, handler, origin, (hooks) => new LocalStream<Q, A>(replies, hooks)).client;
  }

  /** Makes a call for a client in this process. It gets the same checks as one by gRPC, and its messages are copied. */
  async localCall<Q, A>(
    method: Method<Q, A>,
    request: Q,
    timeoutMs: number,
    token: string | undefined,
  ): Promise<A> {
    const handler = known(this.#unaryHandlers.get(method.path), "the method is bound") as UnaryHandler<Q, A>;
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array>();
    const startMs = this.options.clock.monotonicMs();
    const ended = this.#serveCall(method, handler, {
      connection: "local calls",
      claims: this.#claimsWith(token, () => undefined),
      request: encodeMessage(method.encodeRequest, request),
      timeoutMs,
      reply: (bytes) => this.#giveWay(startMs, () => resolve(bytes)),
      fail: (error) => reject(asKvError(error)),
    });
    const cancelTimer = this.options.clock.after(
      timeoutMs,
      () => reject(connectionLost("the node of this process", TIMED_OUT)),
    );
    try {
      return method.decodeReply(await promise);
    } finally {
      cancelTimer();
      ended();
    }
  }

  /**
   * Delivers the reply to a call from within this process. Once such calls have run for `LOCAL_CALLS_MS_MAX`, it first
   * lets the event loop poll its sockets. They involve no I/O, so a loop of them, as in `KEYS`, would hold up all
   * clients and heartbeats.
   */
  #giveWay(startMs: number, reply: () => void): void {
    const { clock } = this.options;
    this.#localCallsMs += clock.monotonicMs() - startMs;
    if (this.#localCallsMs < LOCAL_CALLS_MS_MAX) return reply();
    afterPolling(clock, () => {
      this.#localCallsMs = 0;
      reply();
    });
  }

  /** Starts to accept connections at the address. All methods must be bound before. */
  async listen(address: Address): Promise<Listener> {
    const connections = await acceptConnections(address, {
      grpc: http2Entrance(this.#grpc, this.options, {
        isUser: (header) => this.#isUser(header),
        isLoggedIn: (header, socket) =>
          this.#admits(this.#claimsAt(socket, bearerToken(header)), routing.status.path),
        isStreaming: (path) => this.#streamHandlers.has(path),
      }),
      direct: (socket) => this.#serveDirect(socket),
    }, this.options);
    this.#address = connections.address;
    let closing: Promise<void> | undefined;
    return { address: connections.address, close: () => closing ??= this.#close(connections) };
  }

  /** Starts the stream, or cancels it if its caller is refused. */
  #begin<Q, A, S extends Pick<ServerStream<Q, A>, "start" | "cancel">>(
    method: Method<Q, A>,
    handler: StreamHandler<Q, A>,
    { connection, claims }: Origin,
    create: (hooks: StreamHooks) => S,
  ): S {
    let release: Cancel | undefined;
    const stream = create({
      failed: (error) => this.#logIfUnexpected(method.path, error),
      closed: () => {
        this.#streams.delete(stream);
        release?.();
      },
    });
    try {
      if (this.#stopping) throw stopping();
      const caller = this.access.admit(claims, method.path);
      release = this.#admission.admitStream(connection, !this.#isTrusted(claims));
      this.#streams.set(stream, () => {
        if (this.access.admit(claims, method.path) === caller) return;
        throw new UnreachableError("the user's rights have changed");
      });
      stream.start(handler, caller);
    } catch (error) {
      stream.cancel(asKvError(error));
    }
    return stream;
  }

  /**
   * Admits a unary call, and runs its handler. Returns the function to call once when the reply is sent or the call is
   * cancelled.
   */
  #serveCall<Q, A>(method: Method<Q, A>, handler: UnaryHandler<Q, A>, call: UnaryCall): Cancel {
    const { clock } = this.options;
    let deadlineMs = clock.monotonicMs() + call.timeoutMs;
    const context: Call = {
      timeLeftMs: () => Math.max(0, deadlineMs - clock.monotonicMs()),
      actor: (caller) => this.#actorOf(call, caller),
    };
    const run = async () => {
      if (this.#stopping) throw new KvError("unavailable", "the server is stopping; nothing was done");
      if (context.timeLeftMs() === 0) throw new PlainStatus(Status.DEADLINE_EXCEEDED, "Deadline exceeded");
      const caller = this.access.admit(call.claims, method.path);
      const reply = await handler(decodeRequest(method, call.request), caller, context);
      return encodeMessage(method.encodeReply, reply);
    };
    const failed = (error: unknown) => {
      this.#logIfUnexpected(method.path, error);
      call.fail(error);
    };
    const closed = this.#opened();
    let release: Cancel | undefined;
    try {
      const start = () => void run().then(call.reply, failed);
      release = this.#admission.admitCall(call.connection, method.path, call.request.length, start);
    } catch (error) {
      failed(error);
    }
    return () => {
      deadlineMs = -Infinity;
      release?.();
      closed();
    };
  }

  /**
   * Serves the calls that arrive over a line, a direct stream that carries them. Each gets the same checks as one by
   * gRPC.
   */
  #serveLine(replies: Replies<LineReply>, origin: Origin): Incoming<LineCall> {
    const nothing = new Uint8Array(0);
    replies.send({ number: 0, reply: nothing });
    const message = ({ number, path, request }: LineCall) => {
      const { promise, resolve } = Promise.withResolvers<LineReply>();
      const reply = (reply: Uint8Array) => resolve({ number, reply });
      const fail = (error: unknown) =>
        resolve({ number, reply: nothing, error: errorToDetail(asKvError(error)) });
      const serve = this.#lineCalls.get(path);
      if (serve === undefined) fail(unknownMethod(this.#address));
      const ended = serve?.({ ...origin, request, timeoutMs: Infinity, reply, fail });
      promise.then((reply) => replies.send(reply) || replies.pause()).finally(ended);
    };
    return { message, drained: () => replies.resume(), closed() {} };
  }

  #serveDirect(socket: Socket): void {
    const isPlain = !isEncrypted(socket);
    const wire = new DirectServer(socket, this.options.clock, (path, token) => {
      // Other methods are direct only for `CliTransport`, which has no TLS.
      const begin = isPlain || DIRECT_PATHS.has(path) ? this.#direct.get(path) : undefined;
      const { localAddress: host = "", localPort: port = 0, remoteAddress, remotePort } = socket;
      if (begin === undefined) return wire.cancel(unknownMethod(joinAddress({ host, port })));
      const claims = this.#claimsAt(socket, token);
      if (this.#admits(claims, routing.status.path)) strangers().remove(socket);
      begin(wire, { connection: `${remoteAddress}:${remotePort}`, claims });
    });
  }

  /** Checks the rights before the request arrives, so that an unauthenticated client cannot make the server buffer it. */
  readonly #refuseEarly: ServerInterceptor = ({ path }, call) => {
    const onReceiveMetadata = (metadata: Metadata, next: (metadata: Metadata) => void) => {
      try {
        this.access.admit(this.#claimsOf({ metadata, getAuthContext: () => call.getAuthContext() }), path);
      } catch (error) {
        return call.sendStatus(statusOf(error));
      }
      next(metadata);
    };
    return new ServerInterceptingCall(call, { start: (next) => next({ onReceiveMetadata }) });
  };

  #claimsOf(call: Pick<ServerUnaryCall<Buffer, Buffer>, "getAuthContext" | "metadata">): Claims {
    const [authorization = ""] = call.metadata.get("authorization");
    return this.#claimsWith(
      bearerToken(authorization.toString()),
      () => call.getAuthContext().sslPeerCertificate,
      call.metadata.get(PLAIN_HEADER).length > 0,
    );
  }

  #claimsAt(socket: Socket, token: string | undefined): Claims {
    return this.#claimsWith(token, () => trustedCertificate(socket as TLSSocket), !isEncrypted(socket));
  }

  #claimsWith(shown: string | undefined, certificate: () => PeerCertificate, isPlain = false): Claims {
    const { loader, own: token } = parseLoaderToken(shown);
    const { certificates, checksTokens } = this.options;
    if (certificates !== undefined && !isPlain) {
      const identity = identityOf(certificate());
      // In the transition to TLS, a front end shows the server certificate, and names the user for whom it acts.
      const actsAs = identity.isMember ? parseActingToken(token)?.name : undefined;
      return { ...identity, token, loader, ...actsAs !== undefined && { actsAs } };
    }
    const claims = checksTokens ? { ...identityOf(undefined), token } : trustedClaims(token);
    return { ...claims, loader, ...certificates && { isPlain } };
  }

  /**
   * Describes the caller for the audit log. Without TLS, a caller that is not a machine of the cluster has logged in as
   * the default user.
   */
  #actorOf({ connection, claims }: Origin, { name }: Caller): Actor {
    const client = unmapped(connection);
    const actsAs = parseActingToken(claims.token)?.name;
    const isServer = (this.options.certificates !== undefined && !claims.isPlain) ||
      this.access.credentials?.isMachine(claims.token);
    const nameless = isServer ? "(server)" : DEFAULT_USER;
    return { user: name || (actsAs ?? nameless), client, via: actsAs === undefined ? "kv" : "front-end" };
  }

  #isTrusted(claims: Claims): boolean {
    const hasTls = this.options.certificates !== undefined && !claims.isPlain;
    return claims.isMember || this.access.credentials?.trusts(claims.token, "keys", hasTls) === true;
  }

  #isUser(authorization: string): boolean {
    return this.#admits({ isMember: false, user: undefined, token: bearerToken(authorization) }, kv.get.path);
  }

  #admits(claims: Claims, path: string): boolean {
    try {
      this.access.admit(claims, path);
      return true;
    } catch {
      return false;
    }
  }

  /** Ends the streams of callers whose rights have changed. A caller that still has access reconnects at once. */
  #checkRights(): void {
    for (const [stream, check] of this.#streams) {
      try {
        check();
      } catch (error) {
        // A machine may have opened the stream with a former secret, and must not give up.
        const mayHaveNewToken = this.options.checksTokens && error instanceof UnauthenticatedError;
        stream.cancel(mayHaveNewToken ? new UnreachableError(error.message) : asKvError(error));
      }
    }
  }

  /** Logs an error with its stack if it is unexpected. The caller gets every error in any case. */
  #logIfUnexpected(path: string, error: unknown): void {
    if (error instanceof PlainStatus) return;
    const failure = asKvError(error);
    if (failure.code !== "internal") return;
    // Reading the stack formats it, which is too costly for the refusals of an overloaded server.
    const { message, stack } = failure;
    this.options.log("error", "a request failed unexpectedly", { method: path, error: message, stack });
  }

  /**
   * Lets running calls finish, cancels streams, and then closes the connections. The shutdown methods of grpc-js send a
   * GOAWAY that reports calls as not handled although they were.
   */
  async #close(connections: Connections): Promise<void> {
    this.#stopping = true;
    this.#unsubscribe();
    connections.stopAccepting();
    for (const stream of [...this.#streams.keys()]) stream.cancel(stopping());
    await this.#callsEnded();
    await connections.close();
    this.#grpc.forceShutdown();
  }

  #callsEnded(): Promise<void> {
    if (this.#openCalls === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const cancel = this.options.clock.after(DRAIN_TIMEOUT_MS, resolve);
      this.#onIdle = () => {
        cancel();
        resolve();
      };
    });
  }

  /** Counts a call as open. Returns the function to call when it ends. */
  #opened(): () => void {
    this.#openCalls++;
    return () => {
      if (--this.#openCalls === 0) this.#onIdle?.();
    };
  }

  #register(path: string, handler: UntypedHandleCall, kind: "unary" | "serverStream" | "bidi"): void {
    const added = this.#grpc.register(path, handler, same, same, kind);
    assert(added, `${path} is bound once`);
  }
}

/** Returns the token in an authorization header. The name of the scheme is case-insensitive (RFC 9110, 11.1). */
function bearerToken(authorization: string): string | undefined {
  return /^bearer +(.+)$/i.exec(authorization.trim())?.[1];
}

/** Returns the peer's certificate if the cluster's CA has signed it, and otherwise undefined. */
function trustedCertificate(socket: TLSSocket): PeerCertificate {
  return socket.authorized ? socket.getPeerCertificate() : undefined;
}

function stopping(): UnreachableError {
  return new UnreachableError("the server is stopping");
}
