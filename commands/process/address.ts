/** The address at which a server listens, and the check that it is not open to the network by accident. */

import { mayBePlain, type TlsSettings, unprotectedAdvice } from "../../core/host/transition.ts";
import type { FlagValues } from "../framework/command.ts";
import { isLoopback, listenAddress, parseAddress } from "../../core/platform/address.ts";
import { KvError } from "../../core/platform/errors.ts";
import type { Address } from "../../core/platform/ports.ts";

/**
 * Parses the address at which a server listens.
 *
 * @throws KvError `invalid` if it is malformed, or `refused` if {@link checkProtected} rejects it
 */
export function serverAddress(
  text: string,
  flags: FlagValues,
  config: TlsSettings,
  defaultPort?: number,
): Address {
  const options = { isEncrypted: config.tls !== "off", ...defaultPort === undefined ? {} : { defaultPort } };
  // With --advertise, the listen address may be a wildcard.
  const address = flags.text("advertise") === undefined
    ? listenAddress(text, options)
    : parseAddress(text, options);
  checkProtected(address, flags, config);
  return address;
}

/**
 * Throws KvError `refused` if the port would be reachable from the network without TLS, unless --insecure allows that.
 */
export function checkProtected(address: Address, flags: FlagValues, config: TlsSettings): void {
  if (!mayBePlain(config) || flags.boolean("insecure") || isLoopback(address)) return;
  throw new KvError(
    "refused",
    `${address} is reachable from the network, and without TLS others can read and change its traffic, passwords included. ` +
      unprotectedAdvice(config),
  );
}
