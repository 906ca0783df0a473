/** The lines that the console offers for connecting a client. */

import type { Overview } from "./api.ts";
import { areMachines, startedAs } from "../health/cluster_view.ts";
import { machineFactsOf } from "./rows.ts";
import type { ServerStatus } from "../client/api.ts";
import { isLoopback, joinAddress, splitAddress, withHost } from "../platform/address.ts";
import type { Address } from "../platform/ports.ts";
import { shellWord } from "../platform/shell_word.ts";

/** A port for Redis clients. */
export interface RedisEndpoint {
  readonly address: Address;
  readonly hasTls: boolean;
  /** Whether the port asks each client for a certificate. */
  readonly needsCertificate?: boolean;
}

/** What the console needs to know, besides the cluster's status, to show how a client connects. */
export interface Reach {
  readonly hasTls: boolean;
  /** Whether a client needs a password now. The example commands never contain it. */
  readonly hasPassword: boolean;
  /** The Redis port of this process, if it has one. */
  readonly redis: RedisEndpoint | undefined;
  /** The host at which the browser has reached this process. */
  readonly host: string;
}

type Line = Overview["connect"][number];

/** Returns example commands and code that connect to the cluster. Words in capitals are for the user to replace. */
export function connectLines(servers: readonly ServerStatus[], reach: Reach): Line[] {
  const { hasTls, hasPassword } = reach;
  const addresses = addressesOf(servers);
  const login = hasTls
    ? { variables: " KV_TLS=CERT_DIR KV_TOKEN=TOKEN", options: ', { tls: "CERT_DIR", token: "TOKEN" }' }
    : hasPassword
    ? { variables: " KV_REDIS_PASSWORD=PASSWORD", options: ', { password: "PASSWORD" }' }
    : { variables: "", options: "" };
  const connect = `connect(${JSON.stringify(addresses)}${login.options})`;
  return [
    redisLine(servers, addresses, reach),
    ...startedAs(servers) === "peers" ? sentinelLines(servers, reach) : [],
    ...shardLines(servers),
    { title: "The kv command", text: `export KV_ADDR=${shellWord(addresses)}${login.variables}` },
    {
      title: "JavaScript and TypeScript",
      text: `import { connect } from "kv-client";\nconst kv = ${connect};`,
    },
  ];
}

/** How a `kv` command reaches the cluster. */
export interface CommandAccess {
  readonly flags: readonly string[];
  /** A sentence on what else the command needs, or "". */
  readonly needs: string;
}

export function commandAccess(
  servers: readonly ServerStatus[],
  { hasTls, hasPassword }: Reach,
): CommandAccess {
  const isLocal = entriesOf(servers).every(({ address }) => isLoopback(address));
  const login = hasTls ? "KV_TLS and KV_TOKEN" : hasPassword ? "KV_REDIS_PASSWORD" : undefined;
  const conditions = [isLocal && "on the server's machine", login && `with ${login} set`].filter(Boolean);
  return {
    flags: ["--addr", addressesOf(servers)],
    needs: conditions.length === 0 ? "" : `Run it ${conditions.join(", ")}.`,
  };
}

function addressesOf(servers: readonly ServerStatus[]): string {
  return entriesOf(servers).map(({ address }) => address).toSorted().join();
}

/** The servers whose addresses a client should name: the machines of `kv server`, and otherwise the masters. */
function entriesOf(servers: readonly ServerStatus[]): readonly ServerStatus[] {
  const isMember = ({ node, standby }: ServerStatus) => node !== undefined || standby === true;
  const entries = servers.filter((server) => isMember(server) === areMachines(servers));
  return entries.length > 0 ? entries : servers;
}

function redisAddressesOf(servers: readonly ServerStatus[]): Address[] {
  return servers.flatMap(({ address, reply }) =>
    reply?.redis === undefined ? [] : withHost(reply.redis, splitAddress(address).host)
  );
}

function redisLine(servers: readonly ServerStatus[], addresses: string, reach: Reach): Line {
  const address = reach.redis ? withHost(reach.redis.address, reach.host) : redisAddressesOf(servers)[0];
  if (address === undefined) {
    return {
      title: "Redis clients: first start a front end",
      text: `kv redis --addr ${shellWord(addresses)}${reach.hasTls ? " --tls CERT_DIR" : ""}`,
    };
  }
  const { host, port } = splitAddress(address);
  const { hasTls } = reach.redis ?? reach;
  const tls = hasTls ? " --tls --cacert CERT_DIR/ca.crt" : "";
  const certificate = reach.redis?.needsCertificate ? " --cert CLIENT_CERT --key CLIENT_KEY" : "";
  const login = reach.hasTls || reach.hasPassword ? " --askpass" : "";
  return {
    title: "Redis clients",
    text: `redis-cli -h ${shellWord(host)} -p ${port}${tls}${certificate}${login}`,
  };
}

function shardLines(servers: readonly ServerStatus[]): Line[] {
  const nodes = servers.flatMap(({ address, reply }) => {
    const shards = reply?.announcement?.shards;
    if (shards === undefined) return [];
    const { host } = splitAddress(address);
    return withHost(joinAddress({ host: shards.host || host, port: shards.port }), host);
  });
  if (nodes.length === 0) return [];
  return [{ title: "Clients of Redis Cluster", text: `startup nodes: ${nodes.toSorted().join()}` }];
}

function sentinelLines(servers: readonly ServerStatus[], { hasTls }: Reach): Line[] {
  const name = servers.find(({ reply }) => reply?.launch !== undefined)?.reply?.launch?.sentinelName.split(
    " ",
  )[0];
  // A machine that is down most likely has the flag of the others.
  const usual = servers.find(({ reply }) => reply?.announcement !== undefined)?.reply?.announcement;
  const sentinels = entriesOf(servers).flatMap(({ address, reply }) => {
    const { redis } = machineFactsOf(servers, address);
    const port = (reply?.announcement ?? usual)?.sentinelPort;
    if (redis === undefined || port === 0) return [];
    return port === undefined ? redis : joinAddress({ ...splitAddress(redis), port });
  });
  if (sentinels.length === 0) return [];
  return [{
    title: `Redis clients in Sentinel mode, which follow a failover${hasTls ? ", with TLS" : ""}`,
    text: `sentinels: ${sentinels.toSorted().join()}\nmaster name: ${name}`,
  }];
}
