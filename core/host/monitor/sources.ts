/** The servers behind an HTTP port: those of this process, and the child processes of `kv up --zookeeper`. */

import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import type { RedisEndpoint } from "../../console/connect_lines.ts";
import { type Certificates, checkServerName, SERVER_NAME } from "../../tls/certificates.ts";
import { verifiedServer } from "../../tls/verification.ts";
import { KvError } from "../../platform/errors.ts";
import { type Metric, textOf } from "../../platform/metrics.ts";
import type { Access, Address } from "../../platform/ports.ts";
import { looking } from "../../platform/assert.ts";
import { systemClock } from "../../platform/system.ts";

/** A server of this process. */
export interface LocalServer {
  readonly address: Address;
  readonly isReady: boolean;
  /**
   * Whether a node has rejoined the cluster after its start, which a rolling update must wait for. Undefined for a
   * master.
   */
  readonly hasRejoined?: boolean;
  readonly access: Access;
  metrics(): Metric[];
}

/** A server in another process, with an HTTP port of its own. */
export interface ChildServer {
  readonly address: Address;
  readonly url: string;
}

export type Monitored = LocalServer | ChildServer | Source;

/**
 * A server as the HTTP port queries it, for readiness, logins and metrics. Each method resolves with undefined if the
 * server does not respond.
 */
export interface Source {
  readonly address: Address;
  /** The server's Redis endpoint, if the server is a Redis front end. */
  readonly redis?: RedisEndpoint;
  isReady(): Promise<boolean | undefined>;
  /** Whether the server is a Redis front end whose clients must log in. */
  needsLogin?(): boolean;
  /** Whether the token is that of a user. Rejects if the server does not know the users yet. */
  admits(token: string): Promise<boolean | undefined>;
  /** Resolves with the server's metrics in the Prometheus text format. */
  metrics(token: string): Promise<string | undefined>;
}

export function sourceOf(server: Monitored, certificates: Certificates | undefined): Source {
  if ("admits" in server) return server;
  return "url" in server ? childSource(server, certificates) : localSource(server);
}

export const NOT_READY =
  "not ready: the server is starting, catching up or stopping, or cannot reach the cluster";

/** Whether a process with these servers is ready. `cluster` has no address while they are starting. */
export async function areReady(
  sources: readonly Source[],
  cluster: () => readonly Address[],
): Promise<boolean> {
  const states = await Promise.all(sources.map((source) => source.isReady()));
  return cluster().length > 0 && states.includes(true) && !states.includes(false);
}

function localSource(server: LocalServer): Source {
  return {
    get address() {
      return server.address;
    },
    isReady: () => Promise.resolve(looking(() => server.isReady && server.hasRejoined !== false)),
    admits(token) {
      try {
        server.access.admit({ isMember: false, user: undefined, token }, "/kv.v1.Routing/Status");
        return Promise.resolve(true);
      } catch (error) {
        const isStarting = error instanceof KvError && error.code === "unavailable";
        return isStarting ? Promise.reject(error) : Promise.resolve(false);
      }
    },
    metrics: () => Promise.resolve(textOf(looking(() => server.metrics()))),
  };
}

/** The timeout of a request to a child process. A frozen child must not make a scrape of the others time out. */
const CHILD_TIMEOUT_MS = 2000;

function childSource({ address, url }: ChildServer, certificates: Certificates | undefined): Source {
  const ask = async (method: "GET" | "HEAD", path: string, token = "") => {
    const timeout = new AbortController();
    const cancel = systemClock.after(CHILD_TIMEOUT_MS, () => timeout.abort());
    try {
      const options = {
        method,
        headers: { authorization: `Bearer ${token}` },
        agent: false,
        signal: timeout.signal,
      };
      const ca = certificates?.pems.ca;
      const request = ca === undefined ? http.request(url + path, options) : https.request(url + path, {
        ...options,
        ca,
        servername: SERVER_NAME,
        ...verifiedServer(ca, checkServerName),
      });
      const [response] = await once(request.on("error", () => {}).end(), "response") as [
        http.IncomingMessage,
      ];
      return { ok: response.statusCode === 200, text: await text(response) };
    } catch {
      return undefined;
    } finally {
      cancel();
    }
  };
  return {
    address,
    isReady: async () => (await ask("HEAD", "readyz"))?.ok,
    admits: async (token) => (await ask("HEAD", "", token))?.ok,
    async metrics(token) {
      const reply = await ask("GET", "metrics", token);
      return reply?.ok ? reply.text : undefined;
    },
  };
}
