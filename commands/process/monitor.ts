/** Opens a server's HTTP port, which has the console, the metrics and the probes. */

import { archiveOf } from "../../core/host/archiver.ts";
import type { Context } from "../framework/command.ts";
import type { Monitor, ServerLogin } from "../../core/host/monitor/http.ts";
import type { Monitored } from "../../core/host/monitor/sources.ts";
import type { Credentials } from "../../core/cluster/credentials.ts";
import { passwordOfEnvironment } from "../../core/platform/password.ts";
import { parseAddress } from "../../core/platform/address.ts";
import type { Certificates } from "../../core/tls/certificates.ts";
import type { Address } from "../../core/platform/ports.ts";
import { OPTIONAL_PORTS } from "../../core/platform/server_ports.ts";
import { environment } from "../../core/platform/system.ts";
import { checkProtected } from "./address.ts";
import { transitionOf } from "../../core/host/transition.ts";

/**
 * Opens the HTTP port that --http asks for, and the socket of a container's health check. Resolves with undefined without
 * that flag.
 */
export async function openMonitor(
  context: Pick<Context, "flags" | "config" | "io">,
  servers: readonly Monitored[],
  cluster: () => readonly Address[],
  certificates?: Certificates,
  server?: ServerLogin,
): Promise<Monitor | undefined> {
  const monitor = await openHttp(context, servers, cluster, certificates, server);
  const paths = environment("KV_HEALTH_SOCKET")?.split(":");
  // A server that another one has started leaves the socket to that one.
  if (paths === undefined || context.flags.boolean("end-with-stdin")) return monitor;
  const { areReady, sourceOf } = await import("../../core/host/monitor/sources.ts");
  const { reportHealthAt } = await import("../../core/host/monitor/health_socket.ts");
  const isReady = () =>
    monitor?.isReady() ?? areReady(servers.map((each) => sourceOf(each, certificates)), cluster);
  await reportHealthAt(paths, isReady, context.io);
  return monitor;
}

/** Returns the login for the HTTP port of a process other than `kv server`. With TLS, its servers check each token. */
export function loginOf(
  { tls }: Context["config"],
  credentials: Credentials | undefined,
): ServerLogin | undefined {
  return credentials && { credentials, password: tls === "off" ? passwordOfEnvironment() : undefined };
}

async function openHttp(
  { flags, config }: Pick<Context, "flags" | "config">,
  servers: readonly Monitored[],
  cluster: () => readonly Address[],
  certificates: Certificates | undefined,
  server: ServerLogin | undefined,
): Promise<Monitor | undefined> {
  const text = flags.text("http");
  if (text === undefined) return undefined;
  const isEncrypted = config.tls !== "off";
  // No other server is told this address, so it may be a wildcard.
  const address = parseAddress(text, { defaultPort: OPTIONAL_PORTS.http.number, isEncrypted });
  if (server?.password === undefined) checkProtected(address, flags, config);
  const { Monitor } = await import("../../core/host/monitor/http.ts");
  const archive = () => archiveOf(config);
  const transition = transitionOf(config);
  return await Monitor.open({
    address,
    servers,
    cluster,
    tls: config.tls,
    transition,
    certificates,
    server,
    archive,
  });
}
