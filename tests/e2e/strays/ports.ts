/** Real servers with every kind of listener that kv has, and the check that they are unharmed. */

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { X509Certificate } from "node:crypto";
import { portBeside } from "../../../core/platform/server_ports.ts";
import { needs } from "../../runner/tools.ts";
import { loopbackPlaces, Peers } from "../harness/peers.ts";
import { freePort } from "../harness/ports.ts";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ownHost } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { RawConnection } from "./connection.ts";
import type { Protocol } from "./protocols.ts";
import type { Identity } from "./tls.ts";

const REDIS_PORT = 6379;
const SENTINEL_PORT = 26_379;
const SHARD_PORT = 7000;
const HTTP_PORT = 9780;
const TLS_PORT = 6380;
/** The memory budget of a standalone server. It is that of a small container. */
export const MEMORY_BYTES_MAX = 256 << 20;

/** One listener. */
export interface Port {
  readonly name: string;
  readonly address: string;
  readonly hasTls: boolean;
  /** Empty for the ports of ZooKeeper. */
  readonly protocols: readonly Protocol[];
}

/** Running servers. */
export interface Target {
  readonly ports: readonly Port[];
  /** The processes of kv. The first has the ports of a server. */
  readonly processes: readonly KvProcess[];
  /** A certificate of the cluster's CA, for a user that does not exist. */
  readonly identity: Identity;
  /** The directory of the servers' certificate, whether or not they use it. */
  readonly certificates: string;
  /** Waits until the servers serve, and fails if a process has ended. */
  serves(): Promise<void>;
}

/** Fails if a process has ended, or has logged a fault. That includes an exception that it has had to contain. */
export function assertRunning({ processes }: Pick<Target, "processes">): void {
  for (const { hasEnded, err } of processes) {
    assert(!hasEnded, `a process has ended:\n${err}`);
    assertNotMatch(err, /Internal error|unexpectedly|the runtime has failed/);
    assertNotMatch(err, /^E |^\w*Error\b/m, "a library has printed something");
  }
}

/** Waits until each of the gRPC ports accepts a connection. */
async function allListen(ports: readonly Port[]): Promise<void> {
  for (const { name, address } of ports.filter(({ protocols }) => protocols.length > 0)) {
    await eventually(`the port ${name} is open`, async () => {
      const tcp = await RawConnection.open(address);
      const isOpen = !tcp.isClosed;
      await tcp.end("close");
      return isOpen;
    });
  }
}

/** The listeners of a `kv server` at this host, with the flags of {@link portFlags}. */
function serverPorts(host: string, hasTls: boolean): Port[] {
  const port = (name: string, number: number, ...protocols: Protocol[]) => (
    { name, address: `${host}:${number}`, hasTls, protocols }
  );
  return [
    port("Redis", REDIS_PORT, "redis"),
    port("Sentinel", SENTINEL_PORT, "redis"),
    port("shard", SHARD_PORT, "redis"),
    port("gRPC", portBeside(REDIS_PORT, "node"), "grpc", "grpc", "direct"),
    port("console", HTTP_PORT, "http"),
  ];
}

function portFlags(host: string): string[] {
  const http = ["--http", `${host}:${HTTP_PORT}`];
  return ["--sentinel-port", `${SENTINEL_PORT}`, "--shard-port", `${SHARD_PORT}`, ...http];
}

async function makeCertificates(directory: string, ...commands: string[][]): Promise<Identity> {
  for (const words of [...commands, ["user", "stray"]]) {
    const { code, err } = await runKv(["cert", ...words], { cwd: directory });
    assertEquals(code, 0, err);
  }
  const read = (name: string) => Deno.readTextFileSync(`${directory}/certs/stray/${name}`);
  return { chain: [new X509Certificate(read("tls.crt")).raw], key: read("tls.key") };
}

export interface StandaloneOptions {
  readonly hasTls: boolean;
  /** Whether a server without TLS has a password. Without one, callers get furthest. */
  readonly hasPassword?: boolean;
}

/**
 * Starts a standalone `kv server` and a `kv redis` in front of it. Without TLS, the server also has a Unix socket, and a
 * `tls-port` that asks for certificates.
 */
export async function standaloneTarget(
  stack: AsyncDisposableStack,
  { hasTls, hasPassword = false }: StandaloneOptions,
): Promise<Target> {
  const via = hasPassword ? ["env", `KV_REDIS_PASSWORD=${crypto.randomUUID()}`] : [];
  const { path } = stack.use(await TempDirectory.make());
  const host = ownHost(hasTls ? 11 : 12);
  const identity = await makeCertificates(path, ["ca"], ["node", host]);
  const certificates = `${path}/certs/node`;
  const tls = hasTls ? ["--tls", certificates] : [];
  const addr = ["--addr", `${host}:${portBeside(REDIS_PORT, "node")}`];
  const besidePlain = [
    ...["--unixsocket", `${path}/redis.sock`, "--tls-port", `${TLS_PORT}`, "--tls-auth-clients", "yes"],
    ...["--tls-cert-file", `${certificates}/tls.crt`, "--tls-key-file", `${certificates}/tls.key`],
    ...["--tls-ca-cert-file", `${certificates}/ca.crt`],
  ];
  const flags = [
    "--bind",
    host,
    "--dir",
    path,
    "--shards",
    "2",
    "--memory-bytes-max",
    `${MEMORY_BYTES_MAX}`,
    ...addr,
  ];
  const server = stack.use(
    new KvProcess(["server", ...flags, ...portFlags(host), ...hasTls ? tls : besidePlain], { via }),
  );
  await server.ready("redis");
  const proxy = stack.use(
    new KvProcess(["redis", "--listen", `127.0.0.1:${freePort()}`, ...addr, ...tls], { via }),
  );
  const ports: Port[] = [
    ...serverPorts(host, hasTls),
    { name: "proxy", address: await proxy.ready("redis"), hasTls, protocols: ["redis"] },
  ];
  if (!hasTls) {
    ports.push({ name: "tls-port", address: `${host}:${TLS_PORT}`, hasTls: true, protocols: ["redis"] });
    ports.push({ name: "Unix socket", address: `${path}/redis.sock`, hasTls, protocols: ["redis"] });
  }
  const processes = [server, proxy];
  const serves = async () => {
    assertRunning({ processes });
    await allListen(ports);
    const { code, err } = await runKv(["put", "key", "value", ...addr, ...tls], { via });
    assertRunning({ processes });
    assertEquals(code, 0, err);
    const address = `${host}:${REDIS_PORT}`;
    const ca = Deno.readTextFileSync(`${certificates}/ca.crt`);
    assertMatch(await redisReplies(hasTls ? { address, ca } : address, "GET key"), /value|NOAUTH/);
  };
  await allListen(ports);
  return { ports, processes, identity, certificates, serves };
}

/** Starts three machines of `kv server --peers` with a password. The ports are those of the first, with its ZooKeeper's. */
export async function peersTarget(
  stack: AsyncDisposableStack,
  { hasTls }: { hasTls: boolean },
): Promise<Target> {
  const { path: directory } = stack.use(await TempDirectory.make());
  const peers = stack.use(await Peers.prepare(loopbackPlaces(), { directory, tls: hasTls, shards: 2 }));
  const identity = await makeCertificates(directory, ...hasTls ? [] : [["ca"], ["node"]]);
  for (const machine of peers.machines) machine.moreFlags = portFlags(machine.place.address);
  await peers.start();
  const host = peers.addresses[0]!;
  const at = (kind: Parameters<typeof portBeside>[1]) => `${host}:${portBeside(REDIS_PORT, kind)}`;
  const ports: Port[] = [
    ...serverPorts(host, hasTls),
    { name: "master", address: at("master"), hasTls, protocols: ["grpc", "grpc", "direct"] },
    { name: "ZooKeeper", address: at("zooKeeper"), hasTls, protocols: [] },
    { name: "election", address: at("election"), hasTls: true, protocols: [] },
  ];
  const leader = await eventually("ZooKeeper has a leader", () => peers.zooKeeperLeader());
  const quorum = `${leader.place.address}:${portBeside(REDIS_PORT, "quorum")}`;
  ports.push({ name: "quorum", address: quorum, hasTls: true, protocols: [] });
  const processes = peers.machines.map(({ process }) => process);
  const zooKeepers = peers.zooKeeperIds();
  const serves = async () => {
    assertRunning({ processes });
    await peers.whole();
    await allListen(ports);
    await settles("a write", async () => assertEquals((await peers.kv("put", "key", "value")).code, 0));
    assertRunning({ processes });
    assertEquals(peers.zooKeeperIds(), zooKeepers, "a ZooKeeper has restarted");
  };
  await allListen(ports);
  return { ports, processes, identity, certificates: `${directory}/certs/node`, serves };
}

/** Each kind of target, with the options of a test that starts it. */
export const TARGETS = [false, true].flatMap((hasTls) => {
  const how = hasTls ? "with TLS" : "without TLS";
  return [
    {
      name: `a standalone server ${how}`,
      options: {},
      start: (stack: AsyncDisposableStack) => standaloneTarget(stack, { hasTls }),
    },
    {
      name: `three machines ${how}`,
      options: needs("zookeeper"),
      start: (stack: AsyncDisposableStack) => peersTarget(stack, { hasTls }),
    },
  ];
});
