/** The HTTP port of a server: metrics for Prometheus, health checks for load balancers, and the console. */

import process from "node:process";
import type { Credentials } from "../../cluster/credentials.ts";
import { type ConsoleOptions, ConsoleRoutes } from "../../console/routes.ts";
import type { HttpReply, HttpRequest } from "../../console/http.ts";
import { HttpListener } from "./listener.ts";
import { areReady, type Monitored, NOT_READY, type Source, sourceOf } from "./sources.ts";
import { VERSION } from "../../platform/version.ts";
import { type Certificates, certificatesIn } from "../../tls/certificates.ts";
import { messageOf } from "../../platform/errors.ts";
import { counter, gauge, mergeTexts, type Metric, textOf } from "../../platform/metrics.ts";
import type { Address } from "../../platform/ports.ts";
import { loginToken, passwordOfEnvironment } from "../../platform/password.ts";
import { RunQueue } from "../../overload/run_queue.ts";
import { stderrLog, systemClock, systemRandom } from "../../platform/system.ts";
import type { TlsTransition } from "../../tls/transition.ts";
import { troublesMetric } from "../../platform/troubles.ts";
import { looking } from "../../platform/assert.ts";

export type { Monitored };

/** The login of a process with servers. If Redis clients need a login, so does every HTTP path but the health checks. */
export interface ServerLogin {
  readonly password: string | undefined;
  readonly credentials: Credentials;
  readonly barrierAt?: ConsoleOptions["barrierAt"];
}

interface MonitorOptions {
  readonly address: Address;
  readonly servers: readonly Monitored[];
  /** Addresses at which the cluster can be reached; none while the servers are starting. */
  readonly cluster: () => readonly Address[];
  /** The `tls` setting. */
  readonly tls: string;
  readonly transition?: TlsTransition | undefined;
  /**
   * The certificates of the process's only server, shared so that both ports switch to new files together. If they are
   * absent, the monitor loads those of `tls` itself.
   */
  readonly certificates?: Certificates | undefined;
  readonly server?: ServerLogin | undefined;
  readonly archive?: ConsoleOptions["archive"];
}

/**
 * The HTTP server for metrics, health checks and the console. With TLS or a password, everything but the health checks
 * needs a login.
 */
export class Monitor {
  readonly #certificates: Certificates | undefined;
  readonly #listener: HttpListener;
  readonly #console: ConsoleRoutes;

  private constructor(private readonly options: MonitorOptions) {
    this.#certificates = options.certificates ??
      certificatesIn(options.tls, { clock: systemClock, log: stderrLog("warn", "http") }, options.transition);
    this.#certificates?.checkServer();
    this.#console = new ConsoleRoutes({
      world: { clock: systemClock, random: systemRandom, log: stderrLog("error", "console") },
      credentials: options.server?.credentials,
      password: options.server?.password ??
        (this.#certificates === undefined ? passwordOfEnvironment() : undefined),
      plainPassword: options.server?.password ?? passwordOfEnvironment(),
      barrierAt: options.server?.barrierAt,
      cluster: options.cluster,
      archive: options.archive,
      ownAddresses: () => [options.address, ...this.#sources.map(({ address }) => address)],
      redis: () => this.#sources.find(({ redis }) => redis !== undefined)?.redis,
      certificates: this.#certificates,
    });
    this.#listener = new HttpListener(
      this.#certificates,
      (request) => this.#reply(request).catch((error) => ({ status: 503, body: `${messageOf(error)}\n` })),
    );
  }

  /** Starts a monitor. Rejects with KvError `refused` if the address cannot be used. */
  static async open(options: MonitorOptions): Promise<Monitor> {
    const monitor = new Monitor(options);
    try {
      await monitor.#listener.listen(options.address);
    } catch (error) {
      await monitor.close();
      throw error;
    }
    return monitor;
  }

  /** The URL of the console. */
  get url(): string {
    return this.#listener.url;
  }

  async close(): Promise<void> {
    if (this.options.certificates === undefined) this.#certificates?.close();
    await this.#listener.close();
    this.#console.close();
  }

  isReady(): Promise<boolean> {
    return areReady(this.#sources, this.options.cluster);
  }

  get #sources(): Source[] {
    return this.options.servers.map((server) => sourceOf(server, this.#certificates));
  }

  async #reply(request: HttpRequest): Promise<HttpReply> {
    const { path, authorization } = request;
    if (path === "/livez") return { status: 200, body: "ok\n" };
    if (path === "/readyz") {
      return await this.isReady()
        ? { status: 200, body: "ready\n" }
        : { status: 503, body: `${NOT_READY}\n` };
    }
    if (request.isPlain && !this.#certificates?.transition?.isOpen) {
      return {
        status: 503,
        body: "the server does not know yet whether its cluster requires TLS; try again\n",
      };
    }
    const token = await this.#admittedAmong(tokensIn(authorization), request);
    if (token === undefined) {
      const headers = { "www-authenticate": 'Basic realm="kv", charset="UTF-8"' };
      const body = this.options.server?.credentials.needsLogin || this.#certificates === undefined
        ? "the server's password is needed, or a user's NAME:PASSWORD\n"
        : "a token is needed: kv user add NAME --token\n";
      return { status: 401, body, headers };
    }
    if (path === "/metrics") return found("text/plain; version=0.0.4", await this.#metrics(token));
    return await this.#console.reply(request, token) ??
      { status: 404, body: "not found; the paths are /, /cluster.json, /metrics, /livez and /readyz\n" };
  }

  async #admittedAmong(tokens: readonly string[], request: HttpRequest): Promise<string | undefined> {
    for (const token of tokens) {
      if (await this.#admits(token, request)) return token;
    }
  }

  /**
   * Whether the token grants access. With TLS or in a proxy, the first server that responds decides, and if none does, nobody is
   * admitted.
   */
  async #admits(token: string, { isPlain }: HttpRequest): Promise<boolean> {
    const hasTls = this.#certificates !== undefined && !isPlain;
    const credentials = this.options.server?.credentials;
    // Behind a barrier, the servers would ask for a certificate as well.
    if (credentials?.needsLogin || (hasTls && credentials?.needsVoucher)) {
      return credentials.admitsLogin(token);
    }
    const isGuardedProxy = credentials === undefined && this.#sources.some((source) => source.needsLogin?.());
    if (!hasTls && !isGuardedProxy) return true;
    for (const source of this.#sources) {
      const isAdmitted = await source.admits(token);
      if (isAdmitted !== undefined) return isAdmitted;
    }
    return false;
  }

  /** Returns the text of `/metrics`. If the port stands for several servers, their samples get the label `server`. */
  async #metrics(token: string): Promise<string> {
    const sources = this.#sources;
    const texts = await Promise.all(sources.map(async (source) => ({
      text: await source.metrics(token) ?? "",
      labels: sources.length > 1 ? { server: source.address } : {},
    })));
    const own: Metric[] = [
      {
        name: "kv_info",
        kind: "gauge",
        help: "The version of kv, as a label.",
        values: [[{ version: VERSION }, 1]],
      },
      ...looking(() => this.#console.metrics()),
      ...RunQueue.of(systemClock).overload.metrics(systemClock.monotonicMs()),
    ];
    if (this.#certificates !== undefined) {
      const help = "Unix time at which the server's certificate, or a CA in its chain, expires.";
      own.push(gauge("kv_certificate_expires_seconds", help, this.#certificates.expiresAtMs / 1000));
    }
    const usage = { text: textOf([...processMetrics(), troublesMetric(systemClock)]), labels: {} };
    return textOf(own) + mergeTexts([usage, ...texts], own.map(({ name }) => name));
  }
}

/** Returns the process's memory, CPU time and start time, under the names that Prometheus' own libraries use. */
function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  return [
    gauge(
      "process_resident_memory_bytes",
      "Memory of the process that is in RAM.",
      process.memoryUsage().rss,
    ),
    counter(
      "process_cpu_seconds_total",
      "CPU time of the process, in user and kernel mode.",
      (user + system) / 1e6,
    ),
    gauge(
      "process_start_time_seconds",
      "Unix time at which the process started.",
      performance.timeOrigin / 1000,
    ),
  ];
}

/**
 * Returns the tokens that an Authorization header may stand for. Prometheus sends a bearer token. In basic
 * authentication, the password is either a token or the named user's password.
 */
function tokensIn(authorization: string): string[] {
  const [, scheme = "", credentials = ""] = /^([^ ]+) +(.*)$/.exec(authorization) ?? [];
  if (scheme.toLowerCase() !== "basic") return [credentials];
  try {
    // These are bytes: `trim` would take the last one of "à" for a space.
    const [, name = "", password = ""] = /^(?:([^:]*):)?[ \t\r\n]*(.*[^ \t\r\n])?/s.exec(atob(credentials)) ??
      [];
    return name === "" ? [password] : [password, loginToken(name, password)];
  } catch {
    return [""];
  }
}

function found(type: string, body: string): HttpReply {
  return { status: 200, body, headers: { "content-type": type } };
}
