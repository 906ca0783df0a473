/** The listening socket of a server. It sorts connections by their first byte: gRPC, or a direct stream. */

import { createServer as createTcpServer, type Server, type Socket } from "node:net";
import { joinAddress, splitAddress } from "../platform/address.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import type { Address, Clock } from "../platform/ports.ts";
import { Frame } from "./frames.ts";
import { Handshakes } from "./handshakes.ts";
import { BACKLOG, isAdmitted, keepAccepting } from "./listening.ts";
import type { TransportOptions } from "./options.ts";
import { PlainSockets } from "./plain_sockets.ts";

/** A stopping server waits this long for its running calls. */
export const DRAIN_TIMEOUT_MS = 1000;

/** Clients send first. The server closes a connection on which nothing has arrived after this time. */
const FIRST_BYTE_MS = 10_000;

/** The listening socket of a server, and its accepted connections. */
export interface Connections {
  /** The address at which the server listens, with the port that was actually bound. */
  readonly address: Address;
  stopAccepting(): void;
  /** Closes all connections after their pending output. */
  close(): Promise<void>;
}

/**
 * Listens, and hands each connection to the function for its protocol.
 *
 * @throws KvError `refused` if the address cannot be bound
 */
export async function acceptConnections(
  address: Address,
  protocols: Record<"grpc" | "direct", (socket: Socket) => void>,
  { clock, log, certificates }: TransportOptions,
): Promise<Connections> {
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
      if (first[0] === Frame.Open) protocols.direct(socket);
      else protocols.grpc(socket);
      socket.resume();
    });
  };
  const handshakes = certificates && new Handshakes(certificates, { clock, log }, enter);
  const plain = new PlainSockets(certificates, ({ isOpen }) => isOpen);
  const listener = createTcpServer((socket) => {
    if (!isAdmitted(socket, "other")) return;
    socket.setNoDelay();
    if (handshakes === undefined) enter(socket);
    else handshakes.add(socket, plain.entrance(enter));
  });
  const bound = await listenAt(listener, address);
  const stopWatching = keepAccepting(listener, log);
  return {
    address: bound,
    stopAccepting: () => {
      stopWatching();
      listener.close();
      handshakes?.close();
      plain.close();
    },
    close: () => closeAll(sockets, clock),
  };
}

/** Whether the address is that of a Unix socket, which is an absolute path. */
export function isSocketFile(address: Address): boolean {
  return address.startsWith("/");
}

/**
 * Binds the server. Returns the address with the port that was taken.
 *
 * @throws KvError `refused`
 */
export function listenAt(server: Server, address: Address, backlog = BACKLOG): Promise<Address> {
  return new Promise((resolve, reject) => {
    server.on("error", (error) => reject(cannotListen(address, error)));
    if (isSocketFile(address)) {
      // Here a full backlog fails a client, instead of delaying it.
      return server.listen({ path: address, backlog: Math.max(backlog, BACKLOG) }, () => resolve(address));
    }
    const { host, port } = splitAddress(address);
    server.listen({ host, port, backlog }, () => {
      const bound = server.address();
      resolve(joinAddress({ host, port: typeof bound === "object" && bound !== null ? bound.port : port }));
    });
  });
}

/**
 * Half-closes each socket, and waits for the client to close it. Closing a socket with unread input sends a TCP reset,
 * which discards the replies that the client has not read yet.
 */
async function closeAll(sockets: ReadonlySet<Socket>, clock: Clock): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve)); // grpc-js writes its last frames in this turn
  const closed = [...sockets].map((socket) => new Promise((resolve) => socket.once("close", resolve)));
  for (const socket of sockets) socket.end();
  const cancel = clock.after(DRAIN_TIMEOUT_MS, () => sockets.forEach((socket) => socket.destroy()));
  await Promise.all(closed);
  cancel();
}

function cannotListen(address: Address, error: Error): KvError {
  const code = (error as { code?: string }).code;
  const cause = code === "EADDRINUSE"
    ? "another process uses it; stop that process, or choose another port"
    : code === "EADDRNOTAVAIL" || code === "ENOTFOUND"
    ? "this machine has no such address"
    : code === "EACCES" && !isSocketFile(address)
    ? "ports below 1024 need privileges; choose another port"
    : messageOf(error);
  return new KvError("refused", `cannot listen on ${address}: ${cause}`, {}, { cause: error });
}
