/** The Redis port of a process, on the real network. Only a command that opens one loads this file. */

import process from "node:process";
import type { PortRange } from "../../frontend/topology/former_ports.ts";
import { followLogLevel } from "./log_level.ts";
import { fitMaxClients } from "./max_clients.ts";
import { shardAddresses } from "./shard_ports.ts";
import { type LocalNodes, withShortcut } from "./shortcut.ts";
import { temporarySnapshot } from "./snapshots.ts";
import type { Source } from "../monitor/sources.ts";
import { mayBePlain, transitionOf } from "../transition.ts";
import type { Credentials } from "../../cluster/credentials.ts";
import { VERSION } from "../../platform/version.ts";
import { joinAddress, splitAddress } from "../../platform/address.ts";
import { binaryFromText } from "../../platform/bytes.ts";
import { type Certificates, certificatesIn } from "../../tls/certificates.ts";
import { type Config, namedZone } from "../../platform/config.ts";
import { descriptors } from "../../platform/descriptors.ts";
import { KvError } from "../../platform/errors.ts";
import { type Metric, textOf } from "../../platform/metrics.ts";
import type { Address, Cancel, Listener, Transport } from "../../platform/ports.ts";
import { passwordOfEnvironment } from "../../platform/password.ts";
import { isPassword } from "../../platform/password_hash.ts";
import type { Sockets } from "../../platform/sockets.ts";
import { environment, stderrLog, systemClock, systemRandom } from "../../platform/system.ts";
import { containerBytes } from "../../platform/memory/container.ts";
import { systemMemoryGuard } from "../../platform/memory/system.ts";
import { ParameterStore } from "../../frontend/config/store.ts";
import { type Discover, discoverNodes, discoverSelf } from "../../frontend/topology/discovery.ts";
import { loginWithToken } from "../../frontend/acl/token_login.ts";
import { encodeError } from "../../frontend/errors.ts";
import type { FrontEnd } from "../../frontend/front_end.ts";
import type { Placement } from "../../frontend/flow/hang_guard.ts";
import { type EarlyLogins, type LoadProgress, loginsOfPassword } from "../../frontend/loading/accounts.ts";
import { Readiness } from "../../frontend/topology/readiness.ts";
import type { Conf } from "../../frontend/config/parameters.ts";
import { portRulesOf } from "../../frontend/port_rules.ts";
import { listsReplicas } from "../../frontend/topology/roles.ts";
import { startSentinelPort } from "../../frontend/sentinel_port.ts";
import type { ProcessFacts } from "../../frontend/session.ts";
import {
  type ClusterAccess,
  type LoadingFrontEnd,
  type PortSettings,
  startFrontEnd,
  startLoading,
} from "../../frontend/start.ts";
import { clientTransport } from "../../rpc/client.ts";
import type { Token } from "../../rpc/options.ts";
import { redisBacklog } from "../../rpc/listening.ts";
import { onTrial } from "../../rpc/port_trial.ts";
import { KEEPALIVE_MS, type SocketOptions, tcpSockets } from "../../rpc/sockets.ts";
import type { ServerTransport } from "../../rpc/transport.ts";
import { looking } from "../../platform/assert.ts";
import type { Announcement } from "../../../proto/gen/kv/v1/kv.ts";
import type { PortRules } from "../../../proto/gen/kv/v1/databases.ts";

/** The most ports that the search for a free one tries. */
const PORTS_TRIED_MAX = 1000;
/**
 * How long a starting node waits before it opens its Redis port. Scripts take an open port for a ready server, so a
 * faster start shows no `-LOADING`.
 */
const QUICK_START_MS = 1000;

export interface PortOptions {
  readonly address: Address;
  readonly config: Config;
  /** True if this port has no TLS, although the cluster has it. */
  readonly isPlain?: boolean;
  /** If the port is taken, use the next free one. */
  readonly mayMove?: boolean;
  /** The value of `--sentinel-port`. If it is undefined, the Redis port also answers as a Sentinel. */
  readonly sentinelPort?: number | undefined;
  /** The value of `--shard-port`: the first of the ports that serve one shard each. */
  readonly shardPort?: number | undefined;
  /** The shard ports of the server that `kv redis` replaces. */
  readonly formerPorts?: PortRange | undefined;
  /** The parameters that flags have set, in a process that has no redis.conf. */
  readonly directives?: Partial<Conf>;
  /** True if other machines have front ends too, so that clients can go elsewhere. */
  readonly hasOthers?: boolean;
  /** True if the port runs in the process of a `kv data` or `kv standby`. */
  readonly isInNode?: boolean;
  /** True if all nodes run in this process, so that nobody can write while it hangs. */
  readonly isOneProcess?: boolean;
  /** The credentials of the process, with which the front end logs in at the nodes. A proxy has none. */
  readonly credentials?: Credentials | undefined;
  readonly server?: ServerPort;
}

/** The options of a Redis port that only `kv server` has. */
interface ServerPort extends Pick<PortSettings, "events"> {
  readonly parameters: ParameterStore;
  /** The server's password. The nodes accept it too, so it also works with TLS. */
  readonly password: string | undefined;
  readonly process: Pick<
    ProcessFacts,
    "aclFile" | "changedRows" | "checkpoint" | "confFile" | "dumpFile" | "snapshot" | "shutdown"
  >;
  /** The logins that the server's own files declare. */
  readonly declared: EarlyLogins;
  readonly progress: Readonly<LoadProgress>;
  /** Further fields for INFO's section `server`. */
  readonly about: NonNullable<ProcessFacts["about"]>;
  /** The endpoints that are announced to clients, in place of the port's own address. */
  readonly endpoints: Pick<Announcement, "data" | "cluster">;
  /** Creates the sockets that the directives ask for, in place of a single listener at the port's address. */
  socketsOf(options: SocketOptions, needsLogin: () => boolean | undefined): PortSockets;
}

export interface PortSockets {
  readonly redis: Sockets;
  readonly sentinel: Sockets;
  readonly shards: Sockets;
  /** Checks that the addresses can be bound. It rejects as `listen` would, and accepts no connection. */
  check(
    address: Address,
    sentinelAddress: Address | undefined,
    shardAddresses: readonly Address[],
  ): Promise<void>;
}

function sameSockets(options: SocketOptions): PortSockets {
  const sockets = tcpSockets(options);
  const ignore = () => ({ data() {}, closed() {} });
  return {
    redis: sockets,
    sentinel: sockets,
    shards: sockets,
    async check(...addresses) {
      for (const address of addresses.flat().filter((each) => each !== undefined)) {
        await (await onTrial(sockets).listen(address, ignore)).close();
      }
    },
  };
}

/**
 * A Redis front end with its network ports. It is created before the cluster is known, so that bad input is refused
 * early.
 */
export class RedisPort {
  readonly certificates: Certificates | undefined;
  readonly #world;
  readonly #sockets;
  readonly #shardAddresses: readonly Address[];
  readonly #parameters: ParameterStore;
  readonly #password: string | undefined;
  /** The front end that answers `-LOADING`, if the port has opened before the cluster serves. */
  #loading: Promise<LoadingFrontEnd> | undefined;
  #discover: Discover;
  #cancelListening: Cancel | undefined;
  #frontEnd: Promise<FrontEnd> | undefined;
  /** The front end, once it serves clients. */
  #listening: FrontEnd | undefined;
  #sentinel: Promise<FrontEnd> | undefined;
  #readiness: Readiness | undefined;
  #isStopped = false;

  /** Prepares the port without opening it. Throws KvError `invalid` for wrong options. */
  constructor(private readonly options: PortOptions) {
    const { config: { logLevel, tls, memoryBytesMax }, server } = options;
    this.#password = server === undefined ? passwordOfEnvironment() : server.password;
    if (server === undefined && !mayBePlain(options.config) && this.#password !== undefined) {
      const way = "With TLS, clients send the token of a user: unset it, and see kv user add --token";
      throw new KvError("invalid", `KV_REDIS_PASSWORD is for clusters without TLS. ${way}`);
    }
    this.#shardAddresses = shardAddresses(options.shardPort, options.config, options.address);
    const log = stderrLog(logLevel, "redis");
    this.#world = {
      clock: systemClock,
      random: systemRandom,
      log,
      memoryGuard: systemMemoryGuard(memoryBytesMax, { clock: systemClock, log }),
    };
    this.certificates = certificatesIn(tls, this.#world, transitionOf(options.config));
    this.#parameters = server?.parameters ?? new ParameterStore();
    if (server === undefined) {
      this.#parameters.assume({ "tcp-keepalive": KEEPALIVE_MS / 1000, "tcp-backlog": redisBacklog() });
    }
    this.#parameters.assume({ "availability-zone": namedZone(options.config) ?? "", ...options.directives });
    followLogLevel(this.#parameters, logLevel);
    const socketsOf: ServerPort["socketsOf"] = server?.socketsOf ?? sameSockets;
    this.#sockets = socketsOf({
      ...this.#world,
      certificates: options.isPlain ? undefined : this.certificates,
      backlog: this.#parameters.get("tcp-backlog"),
      keepaliveMs: () => 1000 * this.#parameters.get("tcp-keepalive"),
      handshakesMax: () => this.#parameters.get("maxclients"),
      refusal: encodeError("ERR max number of clients reached (the server is short of file descriptors)"),
    }, () => this.#needsLogin);
    // During the load, only a standalone server knows the primary.
    this.#discover = this.#discoverSelf(() => Promise.resolve(this.#isStandalone));
  }

  /** The address for Redis clients. Once the port is open, it has the port number that was really taken. */
  get address(): Address {
    return this.#listening?.address ?? this.options.address;
  }

  /** Rejects as `open` would if the address cannot be bound. A node checks that before it joins the cluster. */
  checkAddress(): Promise<void> {
    return this.#sockets.check(this.address, this.#sentinelAddress, this.#shardAddresses);
  }

  /** Opens the ports before the cluster serves. Until `open`, most commands get `-LOADING`. */
  async listen(): Promise<void> {
    if (this.#isStopped || (this.#loading === undefined && this.#frontEnd !== undefined)) return;
    await (this.#loading ??= this.#startLoading());
  }

  /**
   * Calls {@link listen} after a short delay, unless `open` comes first. If the address cannot be bound, `open` reports
   * that.
   */
  listenSoon(): void {
    this.#cancelListening = systemClock.after(QUICK_START_MS, () => void this.listen().catch(() => {}));
  }

  /** Serves clients, as a client of the cluster that these servers belong to. */
  async open(servers: readonly Address[], local: LocalNodes = new Map()): Promise<void> {
    this.#cancelListening?.();
    const access = this.#accessTo(servers, local);
    const [node] = local;
    const loading = await this.#loading;
    if (this.#isStopped) return;
    this.#discover = node === undefined
      ? this.#discoverSelf(() => this.#isReady())
      : discoverNodes(...node, this.#world.clock);
    if (loading === undefined) await this.#openPorts(startFrontEnd({ ...this.#settings(), ...access }));
    else await this.#endLoading(loading, access);
    this.#listening = await this.#frontEnd!;
    const { accounts } = this.#listening;
    const readiness = new Readiness(accounts, servers, this.#transportOf(undefined), this.#world.log);
    this.#readiness = readiness;
    // A standalone server is its own owner.
    if (this.#isStandalone) return;
    this.#listening.outageWatch.start(() => readiness.reachesOwner(), this.options.config.timeoutMs);
  }

  /** Calls {@link open} for the one node of `kv server`, which runs in this process. */
  openBeside(node: Address, { transport }: { readonly transport: ServerTransport }): Promise<void> {
    return this.open([node], new Map([[node, transport]]));
  }

  /** What the other front ends tell their clients about this one. */
  get announcement(): Announcement {
    const { server, sentinelPort, shardPort } = this.options;
    const { host, port } = splitAddress(this.address);
    const own = { host, hostname: "", port, tlsPort: port };
    const { data, cluster } = server?.endpoints ?? { data: own, cluster: own };
    const shards = shardPort === undefined ? undefined : { ...cluster!, port: shardPort, tlsPort: shardPort };
    const keyspaceEvents = this.#listening?.keyspaceEvents.text;
    return { data, cluster: this.#isCluster ? cluster : undefined, sentinelPort, shards, keyspaceEvents };
  }

  /** The rules of this port that also bind `kv call`. */
  get rules(): PortRules {
    return portRulesOf(this.#parameters, this.#listening?.paused ?? "none");
  }

  /** Whether clients must log in, or undefined while that is not known. */
  get #needsLogin(): boolean | undefined {
    if (this.#listening !== undefined) return this.#listening.accounts.anonymous === undefined;
    return this.options.server?.declared.isNeeded ? true : undefined;
  }

  get #isStandalone(): boolean {
    return this.options.server !== undefined && !this.options.hasOthers;
  }

  get #placement(): Placement {
    if (this.#isStandalone || this.options.isOneProcess) return "standalone";
    return this.options.hasOthers || this.options.isInNode ? "node" : "proxy";
  }

  get #isCluster(): boolean {
    return this.#parameters.get("cluster-enabled") === "yes";
  }

  get #hasUsers(): boolean {
    return this.#hasUsersWithTls && !this.#hasPlainClients;
  }

  /** Whether the cluster checks every login, unless it is in its transition to TLS. */
  get #hasUsersWithTls(): boolean {
    if (this.certificates === undefined) return false;
    return this.options.server === undefined || this.#password === undefined;
  }

  /**
   * Whether clients log in as they did before the transition to TLS. The front end then checks them itself, as it does
   * without TLS, and needs the rights of a server for that.
   */
  get #hasPlainClients(): boolean {
    return this.certificates?.transition?.mayHavePlainClients ?? false;
  }

  get #sentinelAddress(): Address | undefined {
    const port = this.options.sentinelPort;
    return port ? joinAddress({ ...splitAddress(this.address), port }) : undefined;
  }

  /** The front end, once it has begun to serve clients. It stays after the port has closed. */
  get frontEnd(): FrontEnd | undefined {
    return this.#listening;
  }

  get isOpen(): boolean {
    return this.#listening !== undefined && !this.#isStopped;
  }

  metrics(): Metric[] {
    return this.#listening?.metrics() ?? [];
  }

  /** This front end as the HTTP port sees it, for readiness, logins and metrics. */
  get source(): Source {
    const address = () => this.address;
    const accounts = () => this.#isStopped ? undefined : this.#listening?.accounts;
    const hasTls = this.certificates !== undefined && !this.options.isPlain;
    const parameters = this.#parameters;
    return {
      get address() {
        return address();
      },
      get redis() {
        const tlsPort = parameters.get("tls-port");
        if (tlsPort === 0) return { address: address(), hasTls };
        // The address is that of `port` if there is one, which is then unencrypted.
        const isTlsPort = splitAddress(address()).port === tlsPort;
        const needsCertificate = isTlsPort && parameters.get("tls-auth-clients") === "yes";
        return { address: address(), hasTls: isTlsPort, needsCertificate };
      },
      isReady: () => this.#isReady(),
      needsLogin: () => this.#needsLogin ?? this.#password !== undefined,
      admits: async (token) => {
        const present = accounts();
        if (present === undefined) return undefined;
        // Metrics are wanted most while the cluster is out of reach.
        if (present.trouble !== undefined && this.#password !== undefined) {
          return isPassword(token, this.#password);
        }
        return await loginWithToken(present, token).then((account) => account !== undefined, () => undefined);
      },
      metrics: () => Promise.resolve(textOf(looking(() => this.metrics()))),
    };
  }

  async close(): Promise<void> {
    this.#isStopped = true;
    this.#cancelListening?.();
    const frontEnd = await this.#frontEnd?.catch(() => undefined);
    await frontEnd?.redirectShardClients();
    await Promise.all([
      frontEnd?.stop(),
      this.#sentinel?.then((sentinel) => sentinel.stop(), () => {}),
    ]);
    this.#readiness?.close();
    this.certificates?.close();
  }

  async #isReady(): Promise<boolean> {
    return this.isOpen && await this.#readiness?.check() === true;
  }

  async #startLoading(): Promise<LoadingFrontEnd> {
    const { server } = this.options;
    const declared = server?.declared ?? loginsOfPassword(this.#password);
    const starting = startLoading(this.#settings(), {
      logins: { ...declared, isNeeded: declared.isNeeded || this.#password !== undefined },
      isAlone: this.#isStandalone,
      // While the stage of a transition is not known, the cluster may be one that has only TLS.
      hasUsers: () => this.#hasUsersWithTls && !this.certificates?.transition?.hasPlainClients,
      progress: server?.progress,
    });
    await this.#openPorts(starting.then(({ frontEnd }) => frontEnd));
    return await starting;
  }

  async #endLoading({ frontEnd, accountsOf }: LoadingFrontEnd, access: ClusterAccess): Promise<void> {
    const accounts = accountsOf(access);
    await Promise.all([frontEnd.open(accounts), this.#sentinel?.then((sentinel) => sentinel.open(accounts))]);
  }

  async #openPorts(starting: Promise<FrontEnd>): Promise<void> {
    const frontEnd = await (this.#frontEnd = starting);
    const address = this.#sentinelAddress;
    if (address === undefined || this.#isStopped) return;
    await (this.#sentinel = startSentinelPort(frontEnd, this.#sockets.sentinel, address));
  }

  #discoverSelf(isReady: () => Promise<boolean>): Discover {
    // Without a host, clients are sent to the one at which they have asked.
    const data = () => ({ ...this.announcement.data!, host: "" });
    return discoverSelf(
      isReady,
      () => ({ data: data(), sentinelPort: this.options.sentinelPort }),
    );
  }

  #transportOf(token: Token): Transport {
    const certificates = this.#hasPlainClients
      ? this.certificates?.shared()
      : this.certificates?.withoutIdentity();
    return clientTransport({ ...this.#world, certificates, token });
  }

  async #bind(...[address, accept]: Parameters<Sockets["listen"]>): Promise<Listener> {
    const { host, port: first } = splitAddress(address);
    for (let port = first;; port++) {
      try {
        return await this.#sockets.redis.listen(
          joinAddress({ host, port }),
          accept,
        );
      } catch (error) {
        const isTaken = (error as { cause?: { code?: string } }).cause?.code === "EADDRINUSE";
        if (!this.options.mayMove || !isTaken || port - first >= PORTS_TRIED_MAX) throw error;
      }
    }
  }

  #accessTo(masters: readonly Address[], local: LocalNodes): ClusterAccess {
    const { config: { timeoutMs, pingPeriodMs, redisOrder, reads }, credentials } = this.options;
    return {
      ...this.#world,
      masters,
      timeoutMs,
      pingPeriodMs,
      order: redisOrder,
      readsAtFollowers: reads === "followers" && local.size > 0,
      hasUsers: this.#hasUsers,
      password: this.#password,
      transportOf: (given) => {
        const token = credentials !== undefined && typeof given === "string"
          ? () => credentials.vouchedFor(given)
          : given;
        return withShortcut(this.#transportOf(token), local, token);
      },
      serverTransportOf: credentials && ((user) => {
        const token = credentials.tokenFor(user);
        return withShortcut(this.#transportOf(token), local, token);
      }),
    };
  }

  /**
   * Builds the front end's settings, and lowers `maxclients` if it must. Call it once, just before the front end
   * starts.
   */
  #settings(): PortSettings {
    const { config: { sentinelName }, sentinelPort, hasOthers, server } = this.options;
    const addresses = this.#shardAddresses;
    fitMaxClients(this.#parameters, descriptors(), this.#world.log);
    return {
      ...this.#world,
      sockets: { ...this.#sockets.redis, listen: (address, accept) => this.#bind(address, accept) },
      address: this.address,
      shardPorts: addresses.length === 0 ? undefined : { sockets: this.#sockets.shards, addresses },
      formerPorts: this.options.formerPorts,
      answersSurveys: true,
      placement: this.#placement,
      sentinel: {
        name: sentinelName,
        discover: () => this.#discover(),
        identity: sentinelPort === undefined ? "both" : "redis",
        announcesReplicas: listsReplicas(this.#parameters, {
          hasSentinelPort: this.#sentinelAddress !== undefined,
          hasOthers: hasOthers === true,
        }),
        hasOthers,
        needsPrimary: this.#isCluster,
      },
      parameters: this.#parameters,
      events: server?.events,
      process: {
        snapshot: temporarySnapshot,
        ...server?.process,
        isServer: server !== undefined,
        id: process.pid,
        version: VERSION,
        about: aboutProcess(server?.about),
        totalMemoryBytes: containerBytes(),
        memoryBytes: () => process.memoryUsage().rss,
        cpuMicroseconds: () => process.cpuUsage(),
      },
    };
  }
}

function aboutProcess(ofServer: ProcessFacts["about"]): Record<string, string> {
  const fields = {
    os: `${Deno.build.os.replace(/^./, (first) => first.toUpperCase())} ${Deno.build.arch}`,
    process_supervised: "no",
    executable: environment("KV_SELF") ?? Deno.execPath(),
    config_file: "",
    ...ofServer,
  };
  // A reply is a binary string, and a path may have a line break.
  const shown = (text: string) => binaryFromText(text.replaceAll(/[\r\n]/g, " "));
  return Object.fromEntries(Object.entries(fields).map(([name, text]) => [name, shown(text)]));
}
