/** Keeps other web sites from reading keys through the browser of somebody who can reach the HTTP port. */

import type { HttpRequest } from "./http.ts";
import { unmapped } from "../platform/address.ts";

/**
 * Matches the host names of loopback. No other site can be served under them, and through tunnels and containers they
 * may lead to any address.
 */
const LOOPBACK = /^(localhost|127(\.\d{1,3}){3}|\[::1\])$/;

/** The host of a Host header, an address or a bare IP address, in the form that browsers send. */
export function hostOf(authority: string): string | undefined {
  const plain = unmapped(authority);
  const url = URL.parse(`http://${plain}`) ?? URL.parse(`http://[${plain}]`);
  return url === null || /[@/\\?#]/.test(authority) ? undefined : url.hostname;
}

/**
 * Why the request may not see keys; undefined if it may.
 *
 * @param ownAddresses those under which the server is known; undefined with TLS. Without TLS, a site can make its own name
 *   resolve to this server (DNS rebinding). The browser then takes the server for that site, and only the Host header tells.
 */
export function whyForeign(
  request: HttpRequest,
  ownAddresses: readonly string[] | undefined,
): string | undefined {
  const { host, origin, fetchSite, localAddress } = request;
  const isCrossOrigin = fetchSite === ""
    ? origin !== "" && URL.parse(origin)?.host !== host.toLowerCase()
    : fetchSite !== "same-origin" && fetchSite !== "none";
  if (isCrossOrigin) return "keys are not shown to requests of other web sites";
  if (ownAddresses === undefined) return undefined;
  const asked = hostOf(host);
  const isOwn = asked !== undefined &&
    (LOOPBACK.test(asked) || [localAddress, ...ownAddresses].some((address) => hostOf(address) === asked));
  if (isOwn) return undefined;
  return "without TLS, keys are shown only at the server's own address. Open the page by its IP address, " +
    "as localhost, or by the host name in --http";
}
