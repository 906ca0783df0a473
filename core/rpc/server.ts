import {
  Metadata,
  type sendUnaryData,
  Server,
  type ServerDuplexStream,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServerUnaryCall,
  type ServerWritableStream,
  type StatusObject,
  type UntypedHandleCall,
} from "@grpc/grpc-js";
import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { assert } from "../platform/assert.ts";
import { KvError, UnreachableError } from "../platform/errors.ts";
import { Listeners } from "../platform/listeners.ts";
import {
  type Access,
  type Address,
  type Caller,
  type Cancel,
  type Incoming,
  type Listener,
  type Log,
  MEMBER,
  type Method,
  type Peer,
  type Replies,
  type Services,
  type StreamHandler,
  type UnaryHandler,
} from "../platform/ports.ts";
import { identityOf } from "../platform/certificates.ts";
import {
  acceptConnections,
  CHANNEL_OPTIONS,
  type Connections,
  DRAIN_TIMEOUT_MS,
  type TransportOptions,
} from "./connections.ts";
import { DIRECT_PATHS, DirectServer, type ServerWire } from "./direct.ts";
import { asKvError, DETAILS_KEY, errorToStatus, PlainStatus, Status } from "./errors.ts";
import { asBuffer, asBytes, encodeMessage } from "./messages.ts";
import { health } from "./server_messages.ts";
import { limitUnfinished } from "./unfinished.ts";
import {
  type HealthCheckResponse,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from "../../proto/gen/grpc/health/v1/health.ts";

const same = (bytes: Buffer): Buffer => bytes;

/** The library emits this once for every call: its status has gone out, or its connection broke. */
const ENDED = "cancelled";

/** Each takes some kilobytes. Servers of the cluster may always open more. */
const STREAMS_OF_USERS_MAX = 8192;

const MEMBERS_ONLY: Access = {
  admit({ isMember }) {
    if (isMember) return MEMBER;
    throw new KvError("forbidden", "only servers of the cluster may do this");
  },
  onChange: () => () => {},
};

/** Answers calls and streams on one address. */
export class RpcServer implements Services {
  readonly #grpc: Server;
  /** With a function that throws if the caller has other rights by now. */
  readonly #streams = new Map<{ cancel(error: Error): void }, () => void>();
  /** By path: each begins a direct stream. */
  readonly #direct = new Map<string, (wire: ServerWire, peer: Peer | undefined) => void>();
  /** Calls and streams whose answer has not yet gone out completely. */
  #openCalls = 0;
  /** Called when there is none left. */
  #quiet: (() => void) | undefined;
  #stopping = false;
  readonly #forget: Cancel;

  constructor(readonly options: TransportOptions, private readonly access: Access = MEMBERS_ONLY) {
    const interceptors = options.certificates === undefined ? [] : [this.#refuseEarly];
    this.#grpc = new Server({ ...CHANNEL_OPTIONS, interceptors });
    this.#forget = access.onChange(() => this.#checkRights());
  }

  unary<Q, A>(method: Method<Q, A>, handler: UnaryHandler<Q, A>): void {
    const answer = async (request: Uint8Array, peer: Peer | undefined) => {
      try {
        if (this.#stopping) throw new KvError("unavailable", "the server is stopping; nothing was done");
        const caller = this.#admit(peer, method.path);
        return encodeMessage(method.encodeReply, await handler(decodeRequest(method, request), caller));
      } catch (error) {
        logUnexpected(this.options.log, method.path, error);
        throw error;
      }
    };
    const byGrpc = (call: ServerUnaryCall<Buffer, Buffer>, done: sendUnaryData<Buffer>) => {
      call.once(ENDED, this.#opened());
      answer(asBytes(call.request), this.#peerOf(call))
        .then((reply) => done(null, asBuffer(reply)), (error) => done(statusOf(error)));
    };
    this.#register(method.path, byGrpc, "unary");
    this.#direct.set(method.path, (wire, peer) => {
      const message = (request: Uint8Array) =>
        answer(request, peer).then(
          (reply) => (wire.send(reply), wire.end()),
          (error) => wire.cancel(asKvError(error)),
        );
      wire.accept({ message, ended() {}, drained() {}, closed: this.#opened() });
    });
  }

  stream<Q, A>(method: Method<Q, A>, handler: StreamHandler<Q, A>): void {
    const begin = (wire: ServerWire, peer: Peer | undefined) => {
      const stream = new ServerStream(wire, method, {
        failed: (error) => logUnexpected(this.options.log, method.path, error),
        closed: () => this.#streams.delete(stream),
      });
      try {
        if (this.#stopping) throw stopping();
        const caller = this.#admit(peer, method.path);
        this.#checkStreams(peer);
        this.#streams.set(stream, () => {
          if (this.#admit(peer, method.path) === caller) return;
          throw new UnreachableError("the rights of the user have changed");
        });
        stream.start(handler, caller);
      } catch (error) {
        stream.cancel(asKvError(error));
      }
    };
    const answer = (call: StreamCall) => {
      call.once(ENDED, this.#opened());
      begin(wireOf(call), this.#peerOf(call));
    };
    this.#register(method.path, answer, method.requestStream ? "bidi" : "serverStream");
    this.#direct.set(method.path, begin);
  }

  #answerDirect(socket: Socket): void {
    const { clock, certificates } = this.options;
    const wire = new DirectServer(socket, clock, limitUnfinished(socket), (path, token) => {
      // The others are for commands that end soon, which know no certificates.
      const begin = certificates === undefined || DIRECT_PATHS.has(path) ? this.#direct.get(path) : undefined;
      if (begin !== undefined) return begin(wire, certificates && peerAt(socket as TLSSocket, token));
      wire.cancel(
        new KvError(
          "refused",
          `${socket.localAddress}:${socket.localPort} does not know this request: it has another role, or another version`,
        ),
      );
    });
  }

  /** Looks at the rights before the message comes: until it is complete, its parts lie in memory. */
  readonly #refuseEarly: ServerInterceptor = ({ path }, call) => {
    const onReceiveMetadata = (metadata: Metadata, next: (metadata: Metadata) => void) => {
      try {
        this.#admit(this.#peerOf({ metadata, getAuthContext: () => call.getAuthContext() }), path);
      } catch (error) {
        return call.sendStatus(statusOf(error));
      }
      next(metadata);
    };
    return new ServerInterceptingCall(call, { start: (next) => next({ onReceiveMetadata }) });
  };

  /** Undefined: nothing is encrypted, so nobody knows. */
  #peerOf(call: Pick<ServerUnaryCall<Buffer, Buffer>, "getAuthContext" | "metadata">): Peer | undefined {
    if (this.options.certificates === undefined) return undefined;
    const [authorization = ""] = call.metadata.get("authorization");
    const token = /^Bearer (.+)$/.exec(authorization.toString())?.[1];
    return { ...identityOf(call.getAuthContext().sslPeerCertificate), token };
  }

  /** @throws KvError `forbidden` */
  #admit(peer: Peer | undefined, path: string): Caller {
    return peer === undefined ? MEMBER : this.access.admit(peer, path);
  }

  /**
   * Keeps users from filling the memory.
   *
   * @throws KvError `overloaded`
   */
  #checkStreams(peer: Peer | undefined): void {
    if (peer === undefined || peer.isMember || this.#streams.size < STREAMS_OF_USERS_MAX) return;
    throw new KvError(
      "overloaded",
      `${STREAMS_OF_USERS_MAX} streams are open here already: close some, and try again`,
    );
  }

  /** Ends the streams of callers whose rights have changed. Who may go on comes again at once. */
  #checkRights(): void {
    for (const [stream, check] of this.#streams) {
      try {
        check();
      } catch (error) {
        stream.cancel(asKvError(error));
      }
    }
  }

  /** Call it when all methods are bound. */
  async listen(address: Address): Promise<Listener> {
    const connections = await acceptConnections(
      address,
      this.#grpc,
      (socket) => this.#answerDirect(socket),
      this.options,
    );
    let closing: Promise<void> | undefined;
    return { address: connections.address, close: () => closing ??= this.#close(connections) };
  }

  /**
   * Lets running calls end, cancels streams, and then closes the connections. The library's own ways to shut down say
   * goodbye in a form that disowns calls which were in fact handled.
   */
  async #close(connections: Connections): Promise<void> {
    this.#stopping = true;
    this.#forget();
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
      this.#quiet = () => {
        cancel();
        resolve();
      };
    });
  }

  /** Returns what is to be called at the end of the call. */
  #opened(): () => void {
    this.#openCalls++;
    return () => {
      if (--this.#openCalls === 0) this.#quiet?.();
    };
  }

  #register(path: string, handler: UntypedHandleCall, kind: "unary" | "serverStream" | "bidi"): void {
    const added = this.#grpc.register(path, handler, same, same, kind);
    assert(added, `${path} is bound once`);
  }
}

/** A certificate counts only if the cluster's authority has signed it. */
function peerAt(socket: TLSSocket, token: string | undefined): Peer {
  return { ...identityOf(socket.authorized ? socket.getPeerCertificate() : undefined), token };
}

/** The caller is told of every error. An unexpected one is also written to this server's log, with its stack. */
export function logUnexpected(log: Log, path: string, error: unknown): void {
  if (error instanceof PlainStatus) return;
  const { code, message, stack } = asKvError(error);
  if (code === "internal") {
    log("error", "a request failed unexpectedly", { method: path, error: message, stack });
  }
}

/** Tells callers that the server ends. */
export function stopping(): UnreachableError {
  return new UnreachableError("the server is stopping");
}

function statusOf(error: unknown): StatusObject {
  const { code, details, packed } = errorToStatus(error);
  const metadata = new Metadata();
  if (packed !== undefined) metadata.set(DETAILS_KEY, Buffer.from(packed));
  return { code, details, metadata };
}

/** A call with one request, or with many. */
type StreamCall = ServerWritableStream<Buffer, Buffer> | ServerDuplexStream<Buffer, Buffer>;

function wireOf(call: StreamCall): ServerWire {
  return {
    accept({ message, ended, drained, closed }) {
      call.on("drain", drained);
      call.on(ENDED, () => closed(new UnreachableError(`the client ${call.getPeer()} has gone`)));
      call.sendMetadata(new Metadata());
      if ("request" in call) return queueMicrotask(() => (message(asBytes(call.request)), ended()));
      call.on("data", (bytes: Buffer) => message(asBytes(bytes)));
      call.on("end", ended);
    },
    send: (bytes) => call.write(asBuffer(bytes)),
    pause: () => "request" in call || call.pause(),
    resume: () => "request" in call || call.resume(),
    end: () => call.end(),
    cancel: (error) => call.emit("error", statusOf(error)),
  };
}

/** A stream at the end that answers. Open until `closed` of the handler was called. */
class ServerStream<Q, A> implements Replies<A> {
  #incoming: Incoming<Q> | undefined;
  /** Why this end cancelled the stream. */
  #reason: KvError | undefined;
  #open = true;
  #ended = false;

  constructor(
    private readonly wire: ServerWire,
    private readonly method: Method<Q, A>,
    private readonly server: { failed(error: unknown): void; closed(): void },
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

  /** If a message cannot be sent, the stream is cancelled. Otherwise the other side would wait for it for ever. */
  send(message: A): boolean {
    if (!this.#open || this.#ended) return false;
    let more = false;
    this.#guard(() => {
      more = this.wire.send(encodeMessage(this.method.encodeReply, message));
    });
    return more;
  }

  pause(): void {
    this.wire.pause();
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
    queueMicrotask(() => this.#close(reason));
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

function decodeRequest<Q>(method: Pick<Method<Q, unknown>, "path" | "decodeRequest">, bytes: Uint8Array): Q {
  try {
    return method.decodeRequest(bytes);
  } catch (error) {
    throw new KvError("invalid", `${method.path}: the request cannot be decoded`, {}, { cause: error });
  }
}

/** The standard health service (grpc.health.v1), for tools that watch servers. */
export class Health {
  #serving = false;
  readonly #changed = new Listeners<[]>();

  get serving(): boolean {
    return this.#serving;
  }

  set(serving: boolean): void {
    if (serving === this.#serving) return;
    this.#serving = serving;
    this.#changed.tell();
  }

  /** Answers for the server as a whole, which has the name "". The standard has two answers for other names. */
  bind(services: Services): void {
    services.unary(health.check, ({ service }) => {
      if (service === "") return this.#status(service);
      throw new PlainStatus(Status.NOT_FOUND, `no service "${service}" here; ask for ""`);
    });
    services.stream(health.watch, (replies) => {
      let stop: Cancel = () => {};
      return {
        message: ({ service }) => {
          const send = () => void replies.send(this.#status(service));
          stop();
          stop = this.#changed.add(send);
          send();
        },
        closed: () => stop(),
      };
    });
  }

  #status(service: string): HealthCheckResponse {
    if (service !== "") return { status: ServingStatus.SERVICE_UNKNOWN };
    return { status: this.#serving ? ServingStatus.SERVING : ServingStatus.NOT_SERVING };
  }
}
