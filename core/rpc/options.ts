/** The options of a transport, and the settings of grpc-js that clients and servers share. */

import type { ChannelOptions } from "@grpc/grpc-js";
import type { Certificates, ClientCertificates } from "../platform/certificates.ts";
import type { World } from "../platform/ports.ts";
import { MESSAGE_BYTES_MAX, WINDOW_BYTES } from "./messages.ts";

/** HTTP/2 pings: how often one is sent, and how long its reply may take before the connection is closed. */
export interface Keepalive {
  readonly periodMs: number;
  readonly timeoutMs: number;
}

/**
 * For connections that may be slow or many: all that clients make, and all that servers accept. A ping waits behind the
 * data in flight, so the timeout is gRPC's generous default.
 */
export const SLOW_KEEPALIVE: Keepalive = { periodMs: 30_000, timeoutMs: 20_000 };

/** A function is asked at each call. */
export type Token = string | (() => string | undefined) | undefined;

/** Options of either kind of transport. */
export interface TransportOptions extends Pick<World, "clock" | "log"> {
  /** For outgoing connections. The default depends on the kind of transport. */
  readonly keepalive?: Keepalive;
  /** Without certificates nothing is encrypted, and every caller has all rights. */
  readonly certificates?: Certificates | undefined;
  /** Authenticates a caller who has no certificate. */
  readonly token?: Token;
  /** Of a server: its `Access` judges the tokens, so a caller has no rights by default, even without TLS. */
  readonly checksTokens?: boolean;
  /** False: use gRPC for all streams. */
  readonly directStreams?: boolean;
  /** A server closes a gRPC connection that has had no call for this long. */
  readonly idleConnectionMs?: number;
}

/** Options of a transport that only makes calls. */
export interface CallerOptions extends Omit<TransportOptions, "certificates"> {
  readonly certificates?: ClientCertificates | undefined;
}

export function presentToken(token: Token): string | undefined {
  return typeof token === "function" ? token() : token;
}

/** The settings of grpc-js for either end of a connection. */
export function channelOptions({ periodMs, timeoutMs }: Keepalive): ChannelOptions {
  return {
    "grpc.keepalive_time_ms": periodMs,
    "grpc.keepalive_timeout_ms": timeoutMs,
    "grpc.keepalive_permit_without_calls": 1,
    "grpc.max_send_message_length": MESSAGE_BYTES_MAX,
    "grpc.max_receive_message_length": MESSAGE_BYTES_MAX,
    "grpc-node.flow_control_window": WINDOW_BYTES,
    "grpc.enable_channelz": 0,
  };
}
