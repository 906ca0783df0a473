/** The real ports of a server process, and its connection to ZooKeeper. */

import { mayBePlain, type TlsSettings, transitionOf } from "./transition.ts";
import type { Credentials } from "../cluster/credentials.ts";
import type { SharedSecret, SharedSecretOptions } from "../cluster/shared_secret.ts";
import type { Coordinator } from "../coordination/coordinator.ts";
import type { ZooKeeperOptions } from "../coordination/zookeeper.ts";
import type { Certificates } from "../tls/certificates.ts";
import type { Config } from "../platform/config.ts";
import type { World } from "../platform/ports.ts";
import type { ServerTransport } from "../rpc/transport.ts";

export interface ServerWorld extends World {
  readonly transport: ServerTransport;
  /** The server's certificates, or undefined without TLS. */
  readonly certificates: Certificates | undefined;
}

/** Creates a server's real clock, disk, network and other ports. `name`, such as "data", appears in each log line. */
export async function realWorld(
  config: Pick<Config, "logLevel" | "memoryBytesMax"> & TlsSettings,
  name: string,
  credentials?: Credentials,
  isAlone = false,
): Promise<ServerWorld> {
  const [
    { stderrLog, systemClock, systemRandom },
    { systemDisk },
    { certificatesIn },
    { grpcTransport },
    { gatedListen },
  ] = await Promise.all([
    import("../platform/system.ts"),
    import("../platform/disk.ts"),
    import("../tls/certificates.ts"),
    import("../rpc/transport.ts"),
    import("../rpc/hang_gate.ts"),
  ]);
  const { logLevel, tls, memoryBytesMax } = config;
  const log = stderrLog(logLevel, name);
  const { systemThreads } = await import("../platform/threads.ts");
  const { systemProcessor } = await import("../platform/processor.ts");
  const { systemMemoryGuard } = await import("../platform/memory/system.ts");
  const certificates = certificatesIn(tls, { clock: systemClock, log }, transitionOf(config));
  certificates?.checkServer();
  const transport = grpcTransport({
    clock: systemClock,
    log,
    certificates,
    token: credentials?.token,
    checksTokens: credentials !== undefined,
  });
  return {
    clock: systemClock,
    random: systemRandom,
    disk: systemDisk,
    threads: systemThreads,
    processor: systemProcessor,
    memoryGuard: systemMemoryGuard(memoryBytesMax, { clock: systemClock, log }),
    log,
    // A standalone server may run stale requests after a hang, since nobody can have written newer data meanwhile.
    transport: isAlone ? transport : { ...transport, listen: gatedListen(transport.listen, systemClock) },
    certificates,
  };
}

/** The coordinator on the ZooKeeper servers that the settings name. */
export async function zookeeper(
  config: Config,
  world: ServerWorld,
  own?: Pick<ZooKeeperOptions, "login" | "isPlain">,
): Promise<Coordinator> {
  return await followingTlsStage(await bareZookeeper(config, world, own), config, world);
}

/** The coordinator on the operator's ZooKeeper, which logs in with the servers' secret. The caller starts `sharedSecret`. */
export async function sharedZookeeper(
  config: Config,
  world: ServerWorld,
  options: Pick<SharedSecretOptions, "credentials" | "isNode" | "save">,
): Promise<{ readonly coordinator: Coordinator; readonly sharedSecret: SharedSecret }> {
  const { SecretLogin } = await import("../cluster/secret_node.ts");
  const { SharedSecret } = await import("../cluster/shared_secret.ts");
  const { root } = config;
  const login = new SecretLogin(options.credentials, root);
  const hasOnlyTls = !mayBePlain(config);
  const coordinator = await bareZookeeper(config, world, hasOnlyTls ? {} : { login });
  const sharedSecret = new SharedSecret({ ...options, world, coordinator, login, root, hasOnlyTls });
  return { coordinator: await followingTlsStage(sharedSecret.coordinator, config, world), sharedSecret };
}

async function bareZookeeper(
  { zk: servers, sessionTimeoutMs, callTimeoutMs }: Config,
  { clock, random, log, certificates }: ServerWorld,
  own?: Pick<ZooKeeperOptions, "login" | "isPlain">,
): Promise<Coordinator> {
  const { zookeeperCoordinator } = await import("../coordination/zookeeper.ts");
  return zookeeperCoordinator({
    servers,
    sessionTimeoutMs,
    callTimeoutMs,
    clock,
    random,
    log,
    certificates,
    ...own,
  });
}

async function followingTlsStage(
  coordinator: Coordinator,
  { root }: Config,
  { certificates }: ServerWorld,
): Promise<Coordinator> {
  if (certificates?.transition === undefined) return coordinator;
  const { readingTlsStage } = await import("../cluster/tls_stage.ts");
  return readingTlsStage(coordinator, root, certificates);
}
