/**
 * Channel credentials that also repair the connections made with them. Credentials are the only place where grpc-js hands
 * its sockets to the caller. The repairs touch those sockets alone, never `node:http2` or `node:tls` as a whole.
 */

import { ChannelCredentials, type experimental } from "@grpc/grpc-js";
import type { Http2Session } from "node:http2";
import type { Socket } from "node:net";
import { protocolOf, type ServerProtocol } from "./protocols.ts";
import { systemClock } from "../platform/system.ts";
import { deferClose } from "./defer_close.ts";
import { TLS_HANDSHAKE_TIMEOUT_MS } from "./messages.ts";

/**
 * The timeout of the HTTP/2 handshake without TLS. With TLS it is `TLS_HANDSHAKE_TIMEOUT_MS`: the server has just shown
 * that it runs, and a new connection would cost it another TLS handshake.
 */
const HTTP2_HANDSHAKE_TIMEOUT_MS = 2000;

/** Follows the connections of a channel. */
export interface ConnectionListener {
  /** Called when the server's kernel has accepted a connection, so that the handshakes begin. */
  connected(): void;
  /** Called when the handshakes have succeeded. */
  established(): void;
  /** Called when the connection has ended, also during its handshakes. */
  closed(): void;
  /**
   * Learns which protocol the server speaks. It gets undefined when a connection has ended without a byte from the
   * server. It is not called when a connection begins, because grpc-js still reports the previous one's failure then.
   * Node reads the socket natively, so there it only gets undefined.
   */
  met(protocol: ServerProtocol | undefined): void;
}

/**
 * Wraps gRPC credentials so that the TLS and the HTTP/2 handshake each have a timeout, and applies {@link deferClose}.
 * grpc-js waits for a handshake without limit, and the kernel accepts connections for a frozen server too.
 */
export function guarded(credentials: ChannelCredentials, listener?: ConnectionListener): ChannelCredentials {
  return new GuardedCredentials(credentials, listener);
}

class GuardedCredentials extends ChannelCredentials {
  constructor(private readonly inner: ChannelCredentials, private readonly listener?: ConnectionListener) {
    super();
  }

  override _isSecure(): boolean {
    return this.inner._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials["_createSecureConnector"]>
  ): experimental.SecureConnector {
    const connector = this.inner._createSecureConnector(...args);
    return {
      connect: (socket) => connectGuarded(connector, socket, this.listener),
      waitForReady: () => connector.waitForReady(),
      getCallCredentials: () => connector.getCallCredentials(),
      destroy: () => connector.destroy(),
    };
  }
}

async function connectGuarded(
  connector: experimental.SecureConnector,
  socket: Socket,
  listener: ConnectionListener | undefined,
): Promise<experimental.SecureConnectResult> {
  let protocol: ServerProtocol | undefined;
  listener?.connected();
  socket.prependOnceListener("close", () => {
    listener?.met(protocol);
    listener?.closed();
  });
  let cancel = () => {};
  const result = await new Promise<experimental.SecureConnectResult>((resolve, reject) => {
    const problem = `connected, but no TLS handshake within ${TLS_HANDSHAKE_TIMEOUT_MS} ms`;
    cancel = systemClock.after(TLS_HANDSHAKE_TIMEOUT_MS, () => reject(new Error(problem)));
    connector.connect(socket).then(resolve, reject);
  }).finally(() => cancel());
  // grpc-js creates the session next, and at once adds listeners to the socket. Any later hook could miss the first frames.
  const guardOnce = () => {
    const session = sessionOf(result.socket);
    if (session === undefined) return;
    result.socket.off("newListener", guardOnce);
    // `once` would make the socket flow before the session reads it.
    result.socket.prependOnceListener("data", (first: Buffer) => listener?.met(protocol = protocolOf(first)));
    session.once("remoteSettings", () => listener?.established());
    guardSession(session, result.secure ? TLS_HANDSHAKE_TIMEOUT_MS : HTTP2_HANDSHAKE_TIMEOUT_MS);
  };
  result.socket.on("newListener", guardOnce);
  return result;
}

function guardSession(session: Http2Session, timeoutMs: number): void {
  const cancel = systemClock.after(timeoutMs, () => {
    session.destroy(new Error(`connected, but no reply within ${timeoutMs} ms`));
  });
  deferClose(session).once("remoteSettings", cancel).once("close", cancel);
}

/**
 * Returns the HTTP/2 session of a socket, which Node and Deno keep under a private symbol. If it is not found, the
 * caller's own timeouts still replace a stuck connection, only later.
 */
function sessionOf(socket: Socket): Http2Session | undefined {
  return Object.getOwnPropertySymbols(socket)
    .map((symbol) => Reflect.get(socket, symbol) as Partial<Http2Session> | undefined)
    .find((value): value is Http2Session => typeof value?.goaway === "function");
}
