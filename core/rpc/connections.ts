/**
 * HTTP/2 connections: their options, the socket that a server listens on, and three repairs of the libraries below.
 */

import http2 from "node:http2";
import { type ChannelOptions, type Server, ServerCredentials, status as Status } from "@grpc/grpc-js";
import type {
  ClientHttp2Session,
  Http2Session,
  ServerHttp2Session,
  ServerHttp2Stream,
  ServerOptions,
} from "node:http2";
import { createServer as createTcpServer, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { joinAddress, splitAddress } from "../platform/address.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Address, Clock, World } from "../platform/ports.ts";
import { systemClock } from "../platform/system.ts";
import { type Certificates, SERVER_NAME } from "../platform/certificates.ts";
import { Frame } from "./direct.ts";
import { Handshakes } from "./handshakes.ts";
import { MESSAGE_BYTES_MAX, WINDOW_BYTES } from "./messages.ts";
import { limitUnfinishedGrpc } from "./unfinished.ts";

export interface TransportOptions extends Pick<World, "clock" | "log"> {
  /** The end that makes a connection asks so often whether the other one is there; default: {@link KEEPALIVE_MS}. */
  readonly keepaliveMs?: number;
  /** Absent: nothing is encrypted, and everybody may do everything. */
  readonly certificates?: Certificates | undefined;
  /** Shown to servers by a user without a certificate. */
  readonly token?: string | undefined;
}

/** Between servers. A silent one is noticed a second later. */
export const KEEPALIVE_MS = 2000;
/** A closing server waits so long for its running calls. */
export const DRAIN_TIMEOUT_MS = 1000;

/**
 * Options of servers; those of clients are based on them. A server may have thousands of connections. It looks after
 * them only to forget clients that have gone.
 */
export const CHANNEL_OPTIONS: ChannelOptions = {
  "grpc.keepalive_time_ms": 30_000,
  "grpc.keepalive_timeout_ms": 1000,
  "grpc.keepalive_permit_without_calls": 1,
  // A connection that nobody uses takes memory. The clients of kv close theirs earlier.
  "grpc.max_connection_idle_ms": 120_000,
  "grpc.max_send_message_length": MESSAGE_BYTES_MAX,
  "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
  "grpc-node.flow_control_window": WINDOW_BYTES,
  "grpc.enable_channelz": 0,
};

/**
 * A client is connected again within half a second of the server's return. It shares no connection, and repeats no
 * call.
 */
export const CLIENT_OPTIONS: ChannelOptions = {
  ...CHANNEL_OPTIONS,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.client_idle_timeout_ms": 60_000,
  "grpc.ssl_target_name_override": SERVER_NAME,
};

/** Clients speak first. A connection ends if nothing comes for so long. */
const FIRST_BYTE_MS = 10_000;

/** The listening socket of a server, and the connections that came in. */
export interface Connections {
  /** With the port that was really taken. */
  readonly address: Address;
  stopAccepting(): void;
  /** Closes all connections behind the last bytes that were written to them. */
  close(): Promise<void>;
}

/**
 * Listens, and passes each connection to the gRPC server, or to `direct` if it begins as a direct stream.
 *
 * @throws KvError `refused` when nobody can listen on the address
 */
export function acceptConnections(
  address: Address,
  grpc: Server,
  direct: (socket: Socket) => void,
  { clock, log, certificates }: TransportOptions,
): Promise<Connections> {
  const { host, port } = splitAddress(address);
  const injector = grpc.createConnectionInjector(ServerCredentials.createInsecure());
  const sockets = new Set<Socket>();
  const enter = (socket: Socket) => {
    sockets.add(socket);
    socket.once("close", () => sockets.delete(socket));
    socket.on("error", () => {});
    const cancel = clock.after(FIRST_BYTE_MS, () => socket.destroy());
    socket.once("close", cancel);
    socket.once("data", (first: Buffer) => {
      cancel();
      socket.pause().unshift(first);
      if (first[0] === Frame.Open) direct(socket);
      else injector.injectConnection(socket);
      socket.resume();
    });
  };
  const handshakes = certificates && new Handshakes(certificates, { clock, log }, enter);
  const listener = createTcpServer((socket) => {
    // An error that nobody listens to ends the process. This one may come before a library looks at the socket.
    socket.on("error", () => {});
    socket.setNoDelay();
    if (handshakes === undefined) enter(socket);
    else handshakes.add(socket);
  });
  return new Promise((resolve, reject) => {
    listener.on("error", (error) => reject(cannotListen(address, error)));
    listener.listen({ host, port }, () => {
      const bound = listener.address();
      const taken = typeof bound === "object" && bound !== null ? bound.port : port;
      resolve({
        address: joinAddress({ host, port: taken }),
        stopAccepting: () => {
          listener.close();
          handshakes?.close();
        },
        close: () => closeAll(sockets, clock),
      });
    });
  });
}

/**
 * Says on each socket that nothing more comes, and waits for the other side to close it. If this side closed
 * a socket with unread bytes, the kernel would drop what the other has not read.
 */
async function closeAll(sockets: ReadonlySet<Socket>, clock: Clock): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve)); // the library writes its last frames in this turn
  const closed = [...sockets].map((socket) => new Promise((resolve) => socket.once("close", resolve)));
  for (const socket of sockets) socket.end();
  const cancel = clock.after(DRAIN_TIMEOUT_MS, () => sockets.forEach((socket) => socket.destroy()));
  await Promise.all(closed);
  cancel();
}

function cannotListen(address: Address, error: Error): KvError {
  const code = (error as { code?: string }).code;
  const way = code === "EADDRINUSE"
    ? "another process uses it; stop that process, or choose another port"
    : code === "EADDRNOTAVAIL" || code === "ENOTFOUND"
    ? "this machine has no such address"
    : code === "EACCES"
    ? "ports below 1024 need special rights; choose another port"
    : messageOf(error);
  return new KvError("refused", `cannot listen on ${address}: ${way}`, {}, { cause: error });
}

// The repairs. They replace two functions of node:http2, so they work for every session that is made after this
// import.

const { connect, createServer } = http2;

http2.connect = ((...args: Parameters<typeof connect>) => {
  return limitHandshake(closeLater(connect(...args)));
}) as typeof connect;

/** grpc-js 1.14 has an option for the window of clients, and none for that of servers. */
http2.createServer = ((options: ServerOptions) => {
  const settings = { ...options.settings, initialWindowSize: WINDOW_BYTES };
  const server = createServer({ ...options, settings });
  server.on("session", (session) => {
    closeLater(session).setLocalWindowSize(WINDOW_BYTES);
    limitStreams(session);
  });
  return server;
}) as typeof createServer;

/**
 * Closes a session in the next turn of the event loop. When a peer says goodbye (GOAWAY), `node:http2` closes the
 * session from within the callback for that frame. Deno 2.9.6 (denoland/deno#36788) then frees memory that the native
 * code below still uses, and the process may crash. Every gRPC client says goodbye, so any of them could stop a
 * server.
 */
function closeLater<S extends Http2Session>(session: S): S {
  const close = session.close.bind(session);
  const destroy = session.destroy.bind(session);
  session.close = (...args) => void setImmediate(close, ...args);
  session.destroy = (...args) => void setImmediate(destroy, ...args);
  return session;
}

/** Streams of one connection that are open, or were of no use lately. A program may watch thousands of keys. */
const STREAMS_MAX = { known: 2000, unknown: 100 };
const WASTE_PERIOD_MS = 10_000;

/**
 * Closes a connection whose client asks for much, and cancels it at once or has no right to it. To begin a stream costs
 * the server more than it costs such a client.
 */
function limitStreams(session: ServerHttp2Session): void {
  const { authorized } = session.socket as Partial<TLSSocket>;
  const most = authorized === false ? STREAMS_MAX.unknown : STREAMS_MAX.known;
  let [open, wasted, sinceMs] = [0, 0, 0];
  session.on("stream", ignoreErrors);
  session.on("stream", (stream: ServerHttp2Stream) => {
    if (++open + wasted > most) {
      // More may have been read already.
      session.removeAllListeners("stream");
      session.on("stream", ignoreErrors);
      return session.destroy();
    }
    limitUnfinishedGrpc(stream);
    stream.once("close", () => {
      open--;
      const isOfUse = stream.rstCode === 0 &&
        Number(stream.sentHeaders?.["grpc-status"]) !== Status.PERMISSION_DENIED;
      if (isOfUse) return;
      const nowMs = systemClock.monotonicMs();
      if (nowMs - sinceMs > WASTE_PERIOD_MS) [wasted, sinceMs] = [0, nowMs];
      wasted++;
    });
  });
}

/** As with sockets: the library listens only to streams that get as far as it. */
function ignoreErrors(stream: ServerHttp2Stream): void {
  stream.on("error", () => {});
}

const HANDSHAKE_TIMEOUT_MS = 2000;

/**
 * Ends an attempt to connect if the server does not speak. grpc-js waits for its first words without limit, and the
 * kernel accepts connections for a frozen process, too.
 */
function limitHandshake(session: ClientHttp2Session): ClientHttp2Session {
  const cancel = systemClock.after(HANDSHAKE_TIMEOUT_MS, () => {
    session.destroy(new Error(`connected, but no answer within ${HANDSHAKE_TIMEOUT_MS} ms`));
  });
  session.once("remoteSettings", cancel);
  session.once("close", cancel);
  return session;
}
