/** Where Sentinel and cluster clients are sent, by the directives of `kv server`. */

import type { Machine } from "../../server/machine.ts";
import type { Plan } from "./plan.ts";
import { joinAddress, splitAddress } from "../../platform/address.ts";
import type { Address } from "../../platform/ports.ts";
import type { Endpoint } from "../../../proto/gen/kv/v1/kv.ts";

/** The Redis address that the status shows. Undefined if clients are sent to the address at which they asked. */
export function announcedAddress(plan: Plan, machine: Machine): Address | undefined {
  const { host, port } = dataEndpoint(plan, machine);
  return host === "" ? undefined : joinAddress({ host, port });
}

/** Returns the endpoint to which Sentinel clients are sent. */
export function dataEndpoint({ conf }: Plan, { isAlone, node }: Machine): Endpoint {
  const announcedPort = conf["replica-announce-port"];
  const ownHost = isAlone && announcedPort === 0 ? "" : splitAddress(node.advertised ?? node.address).host;
  return {
    host: conf["replica-announce-ip"] || ownHost,
    hostname: "",
    port: announcedPort || conf.port || conf["tls-port"],
    tlsPort: announcedPort || conf["tls-port"] || conf.port,
  };
}

/**
 * Returns the endpoint to which clients of Redis Cluster are sent. The directives with "client" in their names are
 * Valkey's.
 */
export function clusterEndpoint(plan: Plan, machine: Machine): Endpoint {
  const { conf } = plan;
  const data = dataEndpoint(plan, machine);
  const port = conf["cluster-announce-client-port"] || conf["cluster-announce-port"];
  const tlsPort = conf["cluster-announce-client-tls-port"] || conf["cluster-announce-tls-port"];
  const hasBothPorts = conf.port > 0 && conf["tls-port"] > 0;
  return {
    host: conf["cluster-announce-client-ipv4"] || conf["cluster-announce-client-ipv6"] ||
      conf["cluster-announce-ip"] || data.host,
    hostname: conf["cluster-announce-hostname"],
    port: port || data.port,
    tlsPort: tlsPort || (hasBothPorts ? 0 : port) || data.tlsPort,
  };
}
