/** Opens an internal client on the real clock, with a transport of the caller's choice. */

import type { Client, ClientOptions } from "./api.ts";
import { createClient } from "./client.ts";
import { clusterAddresses } from "../platform/address.ts";
import { KvError } from "../platform/errors.ts";
import { actingToken, DEFAULT_USER, loaderToken, NO_PASSWORD } from "../platform/password.ts";
import type { Clock, Transport } from "../platform/ports.ts";
import { environment, systemClock, systemRandom } from "../platform/system.ts";
import type { TransportOptions } from "../rpc/options.ts";

export interface OpenOptions
  extends
    Pick<ClientOptions, "timeoutMs" | "pingPeriodMs" | "log" | "db">,
    Pick<TransportOptions, "certificates"> {
  readonly clock?: Clock;
  /** A token that authenticates the client in place of a certificate. Default: the environment variable KV_TOKEN. */
  readonly token?: string | undefined;
  /** What stands for the password of a `kv server` without TLS: see `tokenOfClient`. */
  readonly passwordToken?: string | undefined;
  /** Returns the server's own token, which a client within `kv server` presents in place of a password. */
  readonly serverToken?: (() => string | undefined) | undefined;
  /** The loader's ID in the ring, if this client is the one that loads a new cluster. */
  readonly loader?: string | undefined;
}

/** Opens a client with the given transport, see `connect`. */
export function openClient(
  addresses: string | undefined,
  {
    clock = systemClock,
    log,
    certificates,
    token: given = environment("KV_TOKEN"),
    passwordToken,
    serverToken,
    loader,
    ...others
  }: OpenOptions,
  transportWith: (options: TransportOptions) => Transport,
): Client {
  const token = given === undefined ? undefined : parseToken(given);
  if (token !== undefined && certificates === undefined) {
    throw new KvError(
      "invalid",
      "a token needs encryption: set KV_TLS to the directory with ca.crt, or unset KV_TOKEN",
    );
  }
  const shown = (own: () => string | undefined) =>
    loader === undefined ? own : () => loaderToken(loader, own());
  const plainToken = shown(() => serverToken?.() ?? (passwordToken || NO_PASSWORD));
  const transport = transportWith({
    clock,
    log,
    certificates,
    token: certificates === undefined ? plainToken : shown(() => token),
    plainToken,
  });
  const asDefaultUser = () => actingToken(DEFAULT_USER, plainToken());
  return createClient({
    ...others,
    masters: clusterAddresses(addresses, certificates !== undefined),
    clock,
    random: systemRandom,
    transport,
    log,
    openAsDefaultUser: certificates ? undefined : () => transportWith({ clock, log, token: asDefaultUser }),
    closed: () => transport.close(),
  });
}

/**
 * Strips the whitespace and byte order mark that files and terminals add. A blank token counts as none.
 *
 * @throws KvError `invalid`, whose message never contains the token
 */
function parseToken(text: unknown): string | undefined {
  const token = typeof text === "string" ? text.trim() : undefined;
  if (token !== undefined && /^[\x21-\x7e]{0,1024}$/.test(token)) return token || undefined;
  const problem = "the token (KV_TOKEN) must be one word of at most 1024 ASCII characters";
  throw new KvError("invalid", `${problem}: use the value that kv user add --token printed`);
}
