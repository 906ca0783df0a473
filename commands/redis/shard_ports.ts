/** The ports of the flag `--shard-port`. */

import { joinAddress, splitAddress } from "../../core/platform/address.ts";
import { KvError } from "../../core/platform/errors.ts";
import { type KeyLayout, SINGLE_SLOT } from "../../core/platform/limits.ts";
import type { Address } from "../../core/platform/ports.ts";

const PORT_MAX = 65_535;

/**
 * Returns the address of each shard's port, at the host of the Redis port. `first` is the value of `--shard-port`,
 * without which there are none.
 *
 * @throws KvError `invalid`
 */
export function shardAddresses(
  first: number | undefined,
  { msn, hash }: KeyLayout,
  redis: Address,
): Address[] {
  if (first === undefined) return [];
  if (hash !== "crc16" && msn !== SINGLE_SLOT) {
    const way = "Use cluster-enabled instead, or found a cluster with --shards";
    throw new KvError("invalid", `--shard-port needs shards, but this cluster has msn ${msn}. ${way}`);
  }
  const last = first + msn - 1;
  const { host, port } = splitAddress(redis);
  const needs = `--shard-port ${first} takes the ports from ${first} to ${last}, one for each shard`;
  if (last > PORT_MAX) throw new KvError("invalid", `${needs}, but the highest port is ${PORT_MAX}`);
  if (port >= first && port <= last) {
    const way = "Move the Redis port, so that cluster clients keep their addresses, or choose another range";
    throw new KvError("invalid", `${needs}, but ${port} is the Redis port. ${way}`);
  }
  return Array.from({ length: msn }, (_, shard) => joinAddress({ host, port: first + shard }));
}
