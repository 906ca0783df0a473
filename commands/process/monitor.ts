/** Opens a server's HTTP port, which has the console, the metrics and the probes. */

import { archiveOf } from "../archiver.ts";
import type { Context } from "../framework/command.ts";
import type { Monitor, ServerLogin } from "../monitor/http.ts";
import type { Monitored } from "../monitor/sources.ts";
import { parseAddress } from "../../core/platform/address.ts";
import type { Certificates } from "../../core/platform/certificates.ts";
import type { Address } from "../../core/platform/ports.ts";
import { checkProtected } from "./address.ts";
import { transitionOf } from "./transition.ts";

const HTTP_PORT = 9780;

/** Opens the HTTP port that --http asks for. Resolves with undefined without that flag. */
export async function openMonitor(
  { flags, config }: Pick<Context, "flags" | "config">,
  servers: readonly Monitored[],
  cluster: () => readonly Address[],
  certificates?: Certificates,
  server?: ServerLogin,
): Promise<Monitor | undefined> {
  const text = flags.text("http");
  if (text === undefined) return undefined;
  const isEncrypted = config.tls !== "off";
  // No other server is told this address, so it may be a wildcard.
  const address = parseAddress(text, { defaultPort: HTTP_PORT, isEncrypted });
  if (server?.password === undefined) checkProtected(address, flags, config);
  const { Monitor } = await import("../monitor/http.ts");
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
