/** A ZooKeeper server on this machine: a process that outlives its starter. */

import { existsSync } from "@std/fs";
import { pemsIn, writeConfiguration } from "./configuration.ts";
import { type JavaCommand, MissingError } from "./java.ts";
import { purgingServer } from "./purge.ts";
import type { QuorumCertificate } from "../../membership/zookeeper.ts";
import type { Cancel } from "../../platform/ports.ts";
import { systemClock } from "../../platform/system.ts";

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
    /** The directory of the server's certificates, or undefined without TLS. */
    readonly tls?: string | undefined,
  ) {}

  get address(): string {
    return `${this.host}:${this.clientPort}`;
  }

  /** The server's three ports: for clients, for followers, and for elections. */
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
  start(command: JavaCommand, peers: readonly ZooKeeperServer[], quorum?: QuorumCertificate): void {
    if (Deno.build.os !== "linux") {
      throw new MissingError(
        "kv starts ZooKeeper only on Linux, because it finds the servers in /proc. Start ZooKeeper yourself, and name it with --zk.",
      );
    }
    if (this.process) return;
    const { id, host, ports, directory, tls } = this;
    const configuration = writeConfiguration({ id, host, ports, directory, tls, quorum }, peers);
    const [program, ...args] = purgingServer(command, configuration);
    const identity = startDetached(program!, args, this.logPath);
    Deno.writeTextFileSync(`${this.directory}/pid`, `${identity.pid} ${identity.startTicks}\n`, {
      mode: 0o600,
    });
  }

  signal(name: Deno.Signal): void {
    const identity = this.process;
    if (identity) signal(identity, name);
  }

  /**
   * Stops the server, and resolves when its process has ended. A frozen process is resumed, and one that does not end
   * in time is killed.
   */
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

  async mode(): Promise<ServerMode> {
    return /^Mode: (leader|follower|standalone)$/m.exec(await this.ask("srvr"))?.[1] as ServerMode;
  }

  /** Sends one of ZooKeeper's four-letter commands. Resolves with the reply, or with "" if there is none. */
  async ask(word: "srvr" | "mntr"): Promise<string> {
    let connection: Deno.TcpConn | Deno.TlsConn | undefined;
    let cancelLimit: Cancel | undefined;
    try {
      const place = { hostname: this.host, port: this.clientPort };
      connection = this.tls === undefined
        ? await Deno.connect(place)
        : await connectEncrypted(place, this.tls);
      const open = connection;
      cancelLimit = systemClock.after(ASK_MS, () => open.close());
      await open.write(new TextEncoder().encode(word));
      return await new Response(open.readable).text();
    } catch {
      return "";
    } finally {
      cancelLimit?.();
      closeQuietly(connection);
    }
  }

  /** The end of the log, for an error message. */
  logTail(): string {
    if (!existsSync(this.logPath)) return "(no log)";
    return Deno.readTextFileSync(this.logPath).trimEnd().split("\n").slice(-5).join("\n");
  }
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

/** Identifies a process on this machine. A later process may have the same PID, but not the same start time. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Field 22 of /proc/PID/stat: ticks from the machine's start to the process's. */
  readonly startTicks: number;
}

/**
 * Returns the identity of a running process. Undefined if there is no such process, or if it has ended and its parent
 * has not yet reaped it.
 */
export function identify(pid: number): ProcessIdentity | undefined {
  // Through cat: Deno reads /proc only with --allow-all.
  const { stdout } = new Deno.Command("cat", { args: [`/proc/${pid}/stat`], stderr: "null" }).outputSync();
  const stat = new TextDecoder().decode(stdout);
  if (stat === "") return undefined;
  // The second field is the name in parentheses, which may hold anything: count from its end, at field 3.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const state = fields[0];
  const threads = Number(fields[17]);
  const startTicks = Number(fields[19]);
  // The ports of a zombie are not free as long as it has other threads.
  return state === "Z" && threads <= 1 ? undefined : { pid, startTicks };
}

export function isAlive(identity: ProcessIdentity): boolean {
  return identify(identity.pid)?.startTicks === identity.startTicks;
}

/** Sends the signal to the process, unless that has ended and its PID may belong to another. */
export function signal(identity: ProcessIdentity, name: Deno.Signal): void {
  if (!isAlive(identity)) return;
  try {
    Deno.kill(identity.pid, name);
  } catch (error) {
    if (isAlive(identity)) throw error;
  }
}

/** Starts a program that outlives this process. Its output is appended to the file `log`, and its files are private. */
export function startDetached(program: string, args: readonly string[], log: string): ProcessIdentity {
  const script = 'umask 077; log=$1; shift; exec "$@" >>"$log" 2>&1 </dev/null';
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

/** Calls `done` every 100 ms until it returns true. Resolves with false on timeout. */
export async function poll(limitMs: number, done: () => boolean | Promise<boolean>): Promise<boolean> {
  const endMs = systemClock.monotonicMs() + limitMs;
  while (!(await done())) {
    if (systemClock.monotonicMs() > endMs) return false;
    await systemClock.sleep(100);
  }
  return true;
}
