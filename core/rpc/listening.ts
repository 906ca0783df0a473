/** What all listening sockets of a process share: the budget of connections, and the recovery from a shortage. */

import type { Server, Socket } from "node:net";
import { descriptors, hasSpareDescriptors, type PortKind, RAISE_THE_LIMIT } from "../platform/descriptors.ts";
import { quietly } from "../platform/errors.ts";
import type { Cancel, Log } from "../platform/ports.ts";
import { systemClock } from "../platform/system.ts";
import { Trouble } from "../platform/troubles.ts";
import { strangers } from "./strangers.ts";

/**
 * The number of connections that the kernel queues for a listener. A pool opens all of its own at once, and one that
 * does not fit waits a second.
 */
export const BACKLOG = 4096;
/** The backlog of a Redis port. It is that of Redis, and a busy process gets through it in about half a second. */
const REDIS_BACKLOG = 511;
/** The backlog of a Redis port in a process that has less than two cores, and so perhaps only a part of one. */
const SMALL_BACKLOG = 128;

/**
 * Returns the default backlog of a Redis port. The process must get through it within a client's timeout. Otherwise a
 * pool that reconnects keeps it full, and each connection is accepted only after its client has given up. Beyond the
 * backlog, the kernel turns connections away at no cost. Deno cannot resize it while the port is open.
 *
 * @param cores the whole cores of the process, within its container's quota
 */
export function redisBacklog(cores = navigator.hardwareConcurrency): number {
  return cores < 2 ? SMALL_BACKLOG : REDIS_BACKLOG;
}

const WATCH_PERIOD_MS = 1000;
/**
 * The process counts as out of file descriptors if fewer than this are free. Accepting a connection may then have
 * failed, after which the listening socket must be revived.
 */
const FEW_DESCRIPTORS = 4;
/**
 * The least time between two log lines about refused connections. A refused client reconnects many times per second.
 */
const LOG_PERIOD_MS = 60_000;

/** Counts a new connection. If there is no room for it, it gets the `refusal`, and is closed at once. */
export function isAdmitted(socket: Socket, kind: PortKind, refusal?: Uint8Array): boolean {
  // An error without a listener ends the process, and one may occur before a library has added its own.
  socket.on("error", () => {});
  const release = descriptors().admit(kind, () => socket.destroy());
  if (release !== undefined) {
    socket.once("close", release);
    // A front end bounds its own connections.
    if (kind === "other") strangers().add(socket);
    return true;
  }
  if (refusal === undefined) socket.destroy();
  else socket.write(refusal, () => socket.destroy());
  return false;
}

/** Removes the socket of a server that was killed, but no other file. */
export async function removeStaleSocket(path: string): Promise<void> {
  if (!quietly(() => Deno.lstatSync(path).isSocket)) return;
  await Deno.connect({ transport: "unix", path }).then((live) => live.close(), () => Deno.remove(path));
}

let watch: Watch | undefined;

/** Keeps a listening server accepting through any shortage, until the returned function is called. */
export function keepAccepting(server: Server, log: Log): Cancel {
  const current = watch ??= new Watch(log);
  current.log = log;
  current.servers.add(server);
  return () => {
    if (!current.servers.delete(server) || current.servers.size > 0) return;
    current.stop();
    watch = undefined;
  };
}

/**
 * Periodically revives the listening sockets. After an accept has failed, Deno never polls that socket again, and tells
 * nobody.
 */
class Watch {
  readonly servers = new Set<Server>();
  readonly stop = systemClock.every(WATCH_PERIOD_MS, () => this.#look());
  #isShort = false;
  readonly #shortage = new Trouble(
    { clock: systemClock, log: (...line) => this.log(...line) },
    "descriptors",
  );
  #loggedMs = -Infinity;

  /**
   * Starts to monitor the process's listening sockets. `log` is that of the port that was opened last, which is the
   * Redis port if the process has one.
   */
  constructor(public log: Log) {
    prepareParser();
  }

  #look(): void {
    keepFileThread();
    this.#logLosses();
    const wasShort = this.#isShort;
    this.#isShort = !hasSpareDescriptors(FEW_DESCRIPTORS);
    if (this.#isShort) return this.#shortage.report("new connections wait, and so may writes and scripts");
    this.#shortage.clear();
    if (wasShort) this.log("info", "the process has file descriptors again", {});
    for (const server of this.servers) {
      const address = server.address();
      if (typeof address !== "string") wake(server);
      else if (wasShort) reopen(server, address);
    }
  }

  #logLosses(): void {
    const nowMs = systemClock.monotonicMs();
    if (nowMs - this.#loggedMs < LOG_PERIOD_MS) return;
    const connections = descriptors().takeLosses();
    const closed = strangers().takeClosed();
    if (connections + closed > 0) this.#loggedMs = nowMs;
    if (closed > 0) {
      const what = "connections were turned away, since too many had not logged in";
      this.log("warn", `${what}. Look for a client that leaks them`, { connections: closed });
    }
    if (connections === 0) return;
    const what = "connections were turned away, to keep file descriptors for the storage";
    this.log("warn", `${what}. ${RAISE_THE_LIMIT}`, { connections, limit: descriptors().limit });
  }
}

/** Has Deno poll a listening TCP socket again, by repeating `listen`. That makes no system call. */
function wake(server: Server): void {
  const handle = Reflect.get(server, "_handle") as { listen(backlog: number): number } | null;
  handle?.listen(BACKLOG);
}

/**
 * Closes a listening Unix socket and opens it again, since Deno cannot be made to poll it otherwise. Its open
 * connections stay.
 */
function reopen(server: Server, path: string): void {
  const mode = modeOf(path);
  server.close();
  server.listen({ path, backlog: BACKLOG }, () => {
    if (mode !== undefined) Deno.chmod(path, mode).catch(() => {});
  });
}

function modeOf(path: string): number | undefined {
  try {
    return Deno.statSync(path).mode ?? undefined;
  } catch {
    return undefined;
  }
}

/**
 * Keeps one of Deno's threads for file operations alive. Deno ends such a thread after 10 idle seconds. If it then has
 * none, and the system gives it no new one, it ends the process at the next fsync. While it has one, operations merely
 * wait their turn.
 */
function keepFileThread(): void {
  Deno.stat("/dev/null").catch(() => {});
}

/**
 * Uses Deno's TypeScript parser once, while descriptors are free. The parser opens a file at its first use, and ends
 * the process if that fails. Run from source, Deno needs it for the stack of an error whenever it cannot open the
 * cached source map.
 */
function prepareParser(): void {
  if (!import.meta.url.endsWith(".ts")) return;
  globalThis.process.getBuiltinModule("node:module").stripTypeScriptTypes("if (true) (0);");
}
