/** Finds out whether a port is free, without listening: a client that connects meanwhile would be accepted, and then reset. */

import net from "node:net";
import { joinAddress, splitAddress } from "../platform/address.ts";
import { quietly } from "../platform/errors.ts";
import type { Address } from "../platform/ports.ts";
import type { Sockets } from "../platform/sockets.ts";

/** A socket of the runtime that is bound, and does not listen. */
interface BoundHandle {
  getsockname(into: { address?: string; port?: number }): number;
  close(): void;
}

/** The internal function by which Node's `cluster` module binds sockets. It returns a number if that fails. */
type CreateHandle = (host: string, port: number, family: 4 | 6) => BoundHandle | number;

/** Binds the address for a moment. Returns it with its host as an IP address, or undefined if that has failed. */
export function bindBriefly(address: Address): Address | undefined {
  const { host, port } = splitAddress(address);
  const create = Reflect.get(net, "_createServerHandle") as CreateHandle;
  const handle = quietly(() => create(host, port, host.includes(":") ? 6 : 4));
  if (typeof handle !== "object") return undefined;
  const bound: { address?: string; port?: number } = {};
  handle.getsockname(bound);
  handle.close();
  // The runtime reports a port that is taken only at `listen`. Until then, the socket has port 0.
  return bound.port ? joinAddress({ host: bound.address ?? host, port: bound.port }) : undefined;
}

/**
 * Returns the address, unless it is the wildcard `[::]` and the kernel has no IPv6: then the wildcard of IPv4. A socket at
 * `[::]` takes both protocols, so that address then means all addresses on any machine.
 */
export function orIpv4(address: Address): Address {
  const { host, port } = splitAddress(address);
  return host === "::" && bindBriefly("[::]:0") === undefined
    ? joinAddress({ host: "0.0.0.0", port })
    : address;
}

/** The reason why nobody can listen at the address; undefined if it is free. */
export function listenError(address: Address): unknown {
  if (bindBriefly(address) !== undefined) return undefined;
  const { host: hostname, port } = splitAddress(address);
  try {
    Deno.listen({ hostname, port }).close();
    return undefined;
  } catch (error) {
    return error;
  }
}

/**
 * Whether the address is free. Only a port in use counts as not free: the server that listens there reports any other
 * error.
 */
export function isFree(address: Address): boolean {
  return !(listenError(address) instanceof Deno.errors.AddrInUse);
}

/**
 * Returns sockets for a dry run. Their `listen` fails at a TCP address as the real one would, but if it succeeds,
 * nothing listens.
 */
export function onTrial(sockets: Sockets): Sockets {
  return {
    ...sockets,
    listen: (address, accept) =>
      bindBriefly(address) === undefined
        ? sockets.listen(address, accept)
        : Promise.resolve({ address, close: () => Promise.resolve() }),
  };
}
