/** Where another database is, and how to log in. No error quotes a password. */

import type { Window } from "../keyspace/serial/window.ts";
import type { ServerProtocol } from "../rpc/protocols.ts";
import type { Renames } from "../../proto/gen/kv/v1/redis.ts";

export interface HostPort {
  /** The host's name or IP address. An IPv6 address has no brackets. */
  readonly host: string;
  readonly port: number;
}

export interface Endpoint extends HostPort, SourceConf {
  readonly kind: "redis" | "etcd";
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** The TLS settings, or undefined for a connection without TLS. */
  readonly tls: EndpointTls | undefined;
  /** The one database of a Redis to use, or undefined for all. etcd has none. */
  readonly database: number | undefined;
  /** Returns the seconds of silence after which the link to a followed Redis is dropped. It is called each second. */
  readonly silentSecondsMax?: () => number;
  /** The advice for error messages on how the user supplies each of these settings. */
  readonly advice: Readonly<Record<"password" | "tls" | "ca" | "certificate", string>>;
}

/** The settings of a Redis that decide what the commands in its log mean. */
export interface SourceConf {
  /** Its `rename-command` directives. It writes a command under its new name. */
  readonly renames?: Renames | undefined;
  readonly bloomDefaults?: BloomDefaults | undefined;
  /** The deduplication window of its streams, unless XCFGSET has set another. */
  readonly streamWindow?: Window | undefined;
}

/** What a Redis gives to a new Bloom filter, as options of BF.INSERT. */
export type BloomDefaults = Partial<Record<"ERROR" | "CAPACITY" | "EXPANSION", string>>;

/** The certificates and the key of a TLS connection, as PEM texts. Without `ca`, the CAs of the runtime are trusted. */
export interface EndpointTls {
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** Formats an address as `host:port`, for messages and for dialing. */
export function addressOf({ host, port }: HostPort): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

/** Removes the password from a message of the source: Redis repeats the arguments of a command that it does not know. */
export function withoutPassword(message: string, { password = "" }: Endpoint): string {
  const short = message.replace(/, with args beginning with.*/s, "");
  return password === "" ? short : short.replaceAll(password, "***");
}

/** Says what has answered in the place of a Redis, and what helps. Returns undefined if the protocol says nothing. */
export function notRedis(met: ServerProtocol | undefined, { advice }: Endpoint): string | undefined {
  if (met === "tls") return `it uses TLS: ${advice.tls}`;
  if (met === "http") return "that is an HTTP port; name the Redis port, by default 6379";
  if (met === "http2") return "that is a gRPC port, such as kv's own; name the Redis port, by default 6379";
  return undefined;
}

/** Returns advice to append to the message of a failed connection, or nothing if the message suggests none. */
export function connectionHint(message: string, { tls, advice }: Endpoint): string {
  if (tls === undefined) {
    return /ECONNREFUSED|refused|ENOTFOUND|resolution/i.test(message)
      ? ""
      : `. If it uses TLS, ${advice.tls}`;
  }
  if (/issuer|self.signed|unable to verify|BadSignature/i.test(message)) {
    return `. Name its CA with ${advice.ca}`;
  }
  const mayNeedCertificate = tls.cert === undefined &&
    !/ECONNREFUSED|ENOTFOUND|resolution|name/i.test(message);
  return mayNeedCertificate
    ? `. Check that this port uses TLS. If it requires a client certificate, add ${advice.certificate}`
    : "";
}
