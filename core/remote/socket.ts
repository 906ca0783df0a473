/** The socket of a connection to another Redis. */

import { connect as connectTcp } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Endpoint } from "./endpoint.ts";
import { tlsOptionsOf } from "./endpoint_tls.ts";
import type { ByteReceiver, ByteStream } from "../platform/sockets.ts";

export type Socket = Pick<ByteStream, "write" | "destroy">;

/** Connects to a server. The socket takes writes at once, and a failure to connect is reported by `closed`. */
export function openSocket(
  { host, port, tls }: Pick<Endpoint, "host" | "port" | "tls">,
  receiver: Pick<ByteReceiver, "data" | "closed"> & { connected?(): void },
): Socket {
  const socket = tls === undefined
    ? connectTcp({ host, port })
    : connectTls({ host, port, ...tlsOptionsOf(tls, host) });
  let failure: Error | undefined;
  return socket.setNoDelay()
    .once(tls === undefined ? "connect" : "secureConnect", () => receiver.connected?.())
    .on("data", (chunk: Uint8Array) => receiver.data(chunk))
    .on("error", (error) => failure ??= error)
    .once("close", () => receiver.closed(failure));
}
