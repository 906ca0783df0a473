/** Opens an internal client on the real network. */

import type { Client } from "./api.ts";
import { credentialsOf, type Login } from "./login.ts";
import { openClient, type OpenOptions } from "./open.ts";
import { certificatesIn } from "../tls/certificates.ts";
import { tokenOfClient } from "../platform/password_hash.ts";
import type { LogLevel } from "../platform/ports.ts";
import { environment, stderrLog, systemClock } from "../platform/system.ts";
import type { TlsTransition } from "../tls/transition.ts";
import { clientTransport } from "../rpc/client.ts";

export interface ConnectOptions extends Omit<OpenOptions, "log" | "certificates" | "passwordToken"> {
  /** The password of a `kv server` without TLS. Default: the environment variable KV_REDIS_PASSWORD. */
  readonly password?: string | undefined;
  /** The least severe messages that the client writes to standard error; default "warn". */
  readonly logLevel?: LogLevel;
  /** A directory with certificates, or "off"; default: the environment variable KV_TLS. */
  readonly tls?: string;
  /** With it, the client also calls servers that have no TLS yet. */
  readonly transition?: TlsTransition | undefined;
  /** An application's login. It takes the place of `token` and `password`. */
  readonly login?: Login;
}

/**
 * Opens a client. `addresses` names one or more servers, as in "10.0.0.1:9666,10.0.0.2:9666"; ":9666" is a port of this
 * machine. The default is the environment variable KV_ADDR, or 127.0.0.1:9666. The process can exit only after `close`.
 */
export function connect(addresses?: string, options: ConnectOptions = {}): Client {
  const { tls = environment("KV_TLS"), logLevel = "warn", transition, login, ...others } = options;
  const log = stderrLog(logLevel, "kv");
  const certificates = certificatesIn(tls, { clock: systemClock, log }, transition);
  try {
    const credentials = login && credentialsOf(login, certificates && { isServer: certificates.namesServer });
    const { password, ...rest } = { ...others, ...credentials };
    const passwordToken = tokenOfClient(password);
    return openClient(addresses, { ...rest, passwordToken, log, certificates }, clientTransport);
  } catch (error) {
    certificates?.close();
    throw error;
  }
}
