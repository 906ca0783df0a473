import type { Client, ClientOptions } from "./api.ts";
import { createClient } from "./client.ts";
import { clusterAddresses } from "../platform/address.ts";
import { KvError } from "../platform/errors.ts";
import type { Clock, Transport } from "../platform/ports.ts";
import { environment, systemClock, systemRandom } from "../platform/system.ts";
import type { TransportOptions } from "../rpc/connections.ts";

/** A cluster has many clients. Those that wait for an answer ping the server anyway. */
const KEEPALIVE_MS = 30_000;

export interface OpenOptions
  extends Pick<ClientOptions, "timeoutMs" | "pingPeriodMs" | "log">, Pick<TransportOptions, "certificates"> {
  readonly clock?: Clock;
  /** Shown in place of a certificate; default: the environment variable KV_TOKEN. */
  readonly token?: string | undefined;
}

/** Opens a client with the given transport, see `connect`. */
export function openClient(
  addresses: string | undefined,
  { clock = systemClock, log, certificates, token = environment("KV_TOKEN"), ...others }: OpenOptions,
  transportWith: (options: TransportOptions) => Transport,
): Client {
  if (token !== undefined && certificates === undefined) {
    throw new KvError(
      "invalid",
      "a token needs encryption: name the folder of ca.crt in KV_TLS, or leave KV_TOKEN out",
    );
  }
  const transport = transportWith({
    ...{ clock, log, certificates, token },
    keepaliveMs: KEEPALIVE_MS,
  });
  return createClient({
    ...others,
    masters: clusterAddresses(addresses),
    clock,
    random: systemRandom,
    transport,
    log,
    closed: () => transport.close(),
  });
}
