/** A ZooKeeper server on this machine: its configuration, the program that runs it, and its process. */

import { ensureDirSync, existsSync } from "@std/fs";
import { createPrivateKey } from "node:crypto";
import { certificatesToPem, readCertificates, readPrivateKey } from "../core/platform/certificates/pem.ts";

/** The state that a server reports; undefined if it does not serve. */
export type ServerMode = "leader" | "follower" | "standalone" | undefined;

/** The timeout of a status query: a frozen server never replies. */
const ASK_MS = 1000;
const STOP_MS = 10_000;

export class ZooKeeperServer {
  constructor(
    readonly id: number,
    readonly directory: string,
    readonly clientPort: number,
    readonly host = "127.0.0.1",
    /** A certificate directory; absent: no TLS. */
    readonly tls?: string | undefined,
  ) {}

  get address(): string {
    return `${this.host}:${this.clientPort}`;
  }

  /** For clients, for followers, for elections. */
  get ports(): readonly number[] {
    return [this.clientPort, this.clientPort + 1, this.clientPort + 2];
  }

  get logPath(): string {
    return `${this.directory}/log`;
  }

  /** The process that was started last, if it still runs. */
  get process(): ProcessIdentity | undefined {
    const path = `${this.directory}/pid`;
    if (!existsSync(path)) return undefined;
    const [pid, startTicks] = Deno.readTextFileSync(path).trim().split(" ").map(Number);
    const identity = { pid: pid ?? -1, startTicks: startTicks ?? -1 };
    return isAlive(identity) ? identity : undefined;
  }

  /** Writes the configuration and starts the process, unless it runs. Does not wait until it serves. */
  start(command: JavaCommand, peers: readonly ZooKeeperServer[]): void {
    if (this.process) return;
    ensureDirSync(`${this.directory}/data`);
    Deno.writeTextFileSync(`${this.directory}/data/myid`, `${this.id}\n`);
    Deno.writeTextFileSync(`${this.directory}/zoo.cfg`, this.#configuration(peers));
    if (this.tls !== undefined) {
      const { ca, cert, key } = pemsIn(this.tls);
      Deno.writeTextFileSync(this.#trustStore, ca);
      Deno.writeTextFileSync(this.#keyStore, key + cert, { mode: 0o600 });
    }
    const identity = startDetached(
      command.java,
      [...command.args, `${this.directory}/zoo.cfg`],
      this.logPath,
    );
    Deno.writeTextFileSync(`${this.directory}/pid`, `${identity.pid} ${identity.startTicks}\n`);
  }

  signal(name: Deno.Signal): void {
    const identity = this.process;
    if (identity) signal(identity, name);
  }

  /** Resolves when the process has ended. A frozen process is thawed; one that does not end in time is killed. */
  async stop(how: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
    const identity = this.process;
    if (identity === undefined) return;
    signal(identity, how);
    signal(identity, "SIGCONT");
    if (await poll(STOP_MS, () => !isAlive(identity))) return;
    signal(identity, "SIGKILL");
    if (!(await poll(STOP_MS, () => !isAlive(identity)))) {
      throw new Error(`ZooKeeper server ${this.id}, process ${identity.pid}, does not end`);
    }
  }

  get #keyStore(): string {
    return `${this.directory}/server.pem`;
  }

  get #trustStore(): string {
    return `${this.directory}/ca.pem`;
  }

  async mode(): Promise<ServerMode> {
    return /^Mode: (leader|follower|standalone)$/m.exec(await this.#srvr())?.[1] as ServerMode;
  }

  /** The reply to ZooKeeper's four-letter word srvr, or "". */
  async #srvr(): Promise<string> {
    let connection: Deno.TcpConn | Deno.TlsConn | undefined;
    let limit: ReturnType<typeof setTimeout> | undefined;
    try {
      const place = { hostname: this.host, port: this.clientPort };
      connection = this.tls === undefined
        ? await Deno.connect(place)
        : await connectEncrypted(place, this.tls);
      const open = connection;
      limit = setTimeout(() => open.close(), ASK_MS);
      await open.write(new TextEncoder().encode("srvr"));
      return await new Response(open.readable).text();
    } catch {
      return "";
    } finally {
      clearTimeout(limit);
      closeQuietly(connection);
    }
  }

  /** The end of the log, for an error message. */
  logTail(): string {
    if (!existsSync(this.logPath)) return "(no log)";
    return Deno.readTextFileSync(this.logPath).trimEnd().split("\n").slice(-5).join("\n");
  }

  /** The TLS settings. Clients must present a certificate, whose subject is their identity. */
  #encryption(): string[] {
    return [
      `secureClientPort=${this.clientPort}`,
      `secureClientPortAddress=${this.host}`,
      "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
      "ssl.clientAuth=need",
      // Clients may come from anywhere.
      "ssl.hostnameVerification=false",
      "ssl.keyStore.type=PEM",
      `ssl.keyStore.location=${this.#keyStore}`,
      "ssl.trustStore.type=PEM",
      `ssl.trustStore.location=${this.#trustStore}`,
      // TLS between the ZooKeeper servers.
      "sslQuorum=true",
      "ssl.quorum.hostnameVerification=false",
      "ssl.quorum.keyStore.type=PEM",
      `ssl.quorum.keyStore.location=${this.#keyStore}`,
      "ssl.quorum.trustStore.type=PEM",
      `ssl.quorum.trustStore.location=${this.#trustStore}`,
    ];
  }

  #configuration(peers: readonly ZooKeeperServer[]): string {
    const members = peers.map(({ id, host, ports }) => `server.${id}=${host}:${ports[1]}:${ports[2]}`);
    return [
      // Sessions of 2 to 20 ticks: 1 to 10 s. Limits are in ticks: 10 s to join, 2 s to fall behind.
      "tickTime=500",
      "initLimit=20",
      "syncLimit=4",
      `dataDir=${this.directory}/data`,
      ...this.tls === undefined
        ? [`clientPort=${this.clientPort}`, `clientPortAddress=${this.host}`]
        : this.#encryption(),
      "quorumListenOnAllIPs=false",
      "admin.enableServer=false",
      "4lw.commands.whitelist=srvr,ruok,mntr",
      "maxClientCnxns=1000",
      "autopurge.snapRetainCount=3",
      "autopurge.purgeInterval=1",
      ...(peers.length > 1 ? members : []),
      "",
    ].join("\n");
  }
}

/** The files of a certificate directory. ZooKeeper reads private keys only in PKCS#8. */
function pemsIn(directory: string): { readonly ca: string; readonly cert: string; readonly key: string } {
  const key = createPrivateKey(readPrivateKey(`${directory}/tls.key`)).export({
    type: "pkcs8",
    format: "pem",
  });
  const pemOf = (name: string) => certificatesToPem(readCertificates(`${directory}/${name}`));
  return { ca: pemOf("ca.crt"), cert: pemOf("tls.crt"), key: key.toString() };
}

function connectEncrypted(place: Deno.ConnectOptions, directory: string): Promise<Deno.TlsConn> {
  const { ca, cert, key } = pemsIn(directory);
  return Deno.connectTls({ ...place, caCerts: [ca], cert, key });
}

function closeQuietly(connection: Deno.TcpConn | Deno.TlsConn | undefined): void {
  try {
    connection?.close();
  } catch {
    // Closed already, by the timeout or by reading to the end.
  }
}

/** Debian's packages put their jars here. The manifest of zookeeper.jar names all others that it needs. */
const DEBIAN_JARS = "/usr/share/java";

/** TLS needs these. The Netty jar that Debian's manifest names lacks some of them. */
const ENCRYPTION_JARS = [
  ...["buffer", "codec", "common", "handler", "resolver", "transport"],
  ...["transport-native-epoll", "transport-native-unix-common"],
].map((part) => `netty-${part}`);

/** The command that starts a server. */
export interface JavaCommand {
  readonly java: string;
  /** Everything before the path of the configuration file. */
  readonly args: readonly string[];
}

/** Java or ZooKeeper is missing; the message says how to get it. */
export class MissingError extends Error {
  override name = "MissingError";
}

/** Finds Java and ZooKeeper, or throws {@link MissingError}. */
export async function javaCommand(logDirectory: string): Promise<JavaCommand> {
  const home = Deno.env.get("JAVA_HOME");
  const java = home ? `${home}/bin/java` : "java";
  await expectRuns(java);
  return {
    java,
    args: [
      // Small and quick to start: a server keeps a few hundred nodes.
      "-Xmx128m",
      "-Xshare:auto",
      "-XX:TieredStopAtLevel=1",
      "-XX:+UseSerialGC",
      // Elections retry within 2 s: by default a server waits up to a minute for its peers.
      "-Dzookeeper.fastleader.maxNotificationInterval=2000",
      "-Dzookeeper.cnxTimeout=2000",
      "-Dzookeeper.preAllocSize=4096",
      `-Dzookeeper.log.dir=${logDirectory}`,
      "-cp",
      classPath(Deno.env.get("ZOOKEEPER_HOME")),
      "org.apache.zookeeper.server.quorum.QuorumPeerMain",
    ],
  };
}

async function expectRuns(java: string): Promise<void> {
  if (Deno.build.os !== "linux") {
    throw new MissingError(
      "scripts/zk needs Linux, because it finds its servers in /proc. Start ZooKeeper yourself, and name it with --zk.",
    );
  }
  try {
    const { success } = await new Deno.Command(java, { args: ["-version"], stdout: "null", stderr: "null" })
      .output();
    if (success) return;
  } catch {
    // Not there, or not a program.
  }
  throw new MissingError(
    `ZooKeeper needs Java, and "${java}" does not run. Debian, Ubuntu: apt-get install default-jre-headless. ` +
      "Elsewhere: install Java 11 or later, and set JAVA_HOME if java is not on the PATH.",
  );
}

function classPath(home: string | undefined): string {
  if (home) {
    if (existsSync(`${home}/lib`)) return `${home}/conf:${home}/lib/*`;
    throw new MissingError(
      `ZOOKEEPER_HOME is "${home}", which has no directory "lib": name an unpacked release.`,
    );
  }
  if (existsSync(`${DEBIAN_JARS}/zookeeper.jar`)) {
    return ["zookeeper", "slf4j-simple", ...ENCRYPTION_JARS].map((name) => `${DEBIAN_JARS}/${name}.jar`).join(
      ":",
    );
  }
  throw new MissingError(
    "ZooKeeper is not installed. Debian, Ubuntu: apt-get install zookeeper. " +
      "Elsewhere: unpack a release of ZooKeeper 3.8 and name its directory in ZOOKEEPER_HOME.",
  );
}

/** Identifies a process on this machine. A later process may have the same PID, but not the same start time. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Field 22 of /proc/PID/stat: ticks from the machine's start to the process's. */
  readonly startTicks: number;
}

/** Undefined if there is no such process, or if it has ended and its parent has not yet reaped it. */
export function identify(pid: number): ProcessIdentity | undefined {
  // Through cat: Deno reads /proc only with --allow-all.
  const { stdout } = new Deno.Command("cat", { args: [`/proc/${pid}/stat`], stderr: "null" }).outputSync();
  const stat = new TextDecoder().decode(stdout);
  if (stat === "") return undefined;
  // The second field is the name in parentheses, which may hold anything: count from its end, at field 3.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [state, threads, startTicks] = [fields[0], Number(fields[17]), Number(fields[19])];
  // As long as it has other threads, its ports are not free yet.
  return state === "Z" && threads <= 1 ? undefined : { pid, startTicks };
}

export function isAlive(identity: ProcessIdentity): boolean {
  return identify(identity.pid)?.startTicks === identity.startTicks;
}

/** Sends the signal if it is still that process. */
export function signal(identity: ProcessIdentity, name: Deno.Signal): void {
  if (!isAlive(identity)) return;
  try {
    Deno.kill(identity.pid, name);
  } catch (error) {
    if (isAlive(identity)) throw error;
  }
}

/** Starts a program that outlives this process. Its output is appended to the file `log`. */
export function startDetached(program: string, args: readonly string[], log: string): ProcessIdentity {
  const script = 'log=$1; shift; exec "$@" >>"$log" 2>&1 </dev/null';
  const child = new Deno.Command("sh", {
    args: ["-c", script, "sh", log, program, ...args],
    stdin: "null",
    stdout: "null",
    stderr: "null",
    detached: true,
  }).spawn();
  child.unref();
  const identity = identify(child.pid);
  if (identity === undefined) throw new Error(`${program} ended at once; its output is in ${log}`);
  return identity;
}

/** Checks every 100 ms until `done`; false on timeout. */
export async function poll(limitMs: number, done: () => boolean | Promise<boolean>): Promise<boolean> {
  const endMs = performance.now() + limitMs;
  while (!(await done())) {
    if (performance.now() > endMs) return false;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return true;
}
