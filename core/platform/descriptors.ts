/** Shares out the file descriptors of the process, so that clients can never take those that storage needs. */

import { KvError, messageOf } from "./errors.ts";
import type { Cancel } from "./ports.ts";
import { askShell } from "./shell.ts";
import { environment, stderrLog, systemClock } from "./system.ts";
import { Trouble } from "./troubles.ts";

/**
 * The kind of port that has accepted a connection: a Redis port, or any other, over which servers and operators must
 * still get through.
 */
export type PortKind = "redis" | "other";

/**
 * The descriptors that are set aside for the runtime, its threads, and files that are open for a moment. An idle server
 * has about 40.
 */
const RUNTIME_DESCRIPTORS = 96;
/**
 * The size of a _step_, the unit in which file descriptors are reserved, as a share of the process's limit of open
 * files. A step has at most `STEP_MAX` descriptors.
 */
const STEP_SHARE = 1 / 16;
const STEP_MAX = 256;
/**
 * The file descriptors that must stay free beyond the runtime's, in steps of `STEP_SHARE` of the limit of open files:
 * at all times, and for each kind of port to admit a connection. The first step is for outgoing connections, and the
 * next for new files of the storage. So the Redis ports fill first, and kv closes no connection until the files have
 * grown.
 */
const FREE_STEPS = { always: 1, other: 2, redis: 3 };

/** Counts the open files and the accepted connections of a process. */
export class Descriptors {
  #files = 0;
  /** The function that closes each accepted connection, by kind of port and oldest first. */
  readonly #connections: Record<PortKind, Set<() => void>> = { redis: new Set(), other: new Set() };
  /** How many connections were refused or closed since {@link takeLosses}. */
  #losses = 0;
  /**
   * The number of file descriptors in a step, the unit in which they are reserved. Each kind of port may always have
   * this many connections, since a server that admits nobody is of no use.
   */
  readonly #step: number;

  /** Takes the process's limit of open files, or Infinity if that is unknown. */
  constructor(readonly limit: number) {
    this.#step = Math.min(STEP_MAX, Math.ceil(limit * STEP_SHARE));
  }

  /**
   * The most Redis clients for which there are file descriptors now. Some descriptors are left over, so that a front
   * end can tell further clients why it refuses them.
   */
  get redisClientsMax(): number {
    return Math.max(this.#step, this.#connectionsMax("redis") - this.#step);
  }

  /** Returns the limit of open files that would leave room for this many Redis clients. */
  limitFor(redisClients: number): number {
    return redisClients + this.#files + RUNTIME_DESCRIPTORS + (FREE_STEPS.redis + 1) * STEP_MAX;
  }

  /**
   * Admits a connection, and counts it until the returned function is called. Returns undefined if there is no room for
   * it.
   */
  admit(kind: PortKind, close: () => void): Cancel | undefined {
    const own = this.#connections[kind];
    if (own.size >= this.#step && this.#connectionCount >= this.#connectionsMax(kind)) {
      this.#losses++;
      return undefined;
    }
    own.add(close);
    return () => void own.delete(close);
  }

  /** Counts a newly opened file. If that leaves too few file descriptors free, it closes the newest connection. */
  fileOpened(): void {
    this.#files++;
    if (this.#connectionCount <= this.#connectionsMax("always")) return;
    const crowd = [this.#connections.redis, this.#connections.other].find(({ size }) => size > this.#step);
    if (crowd === undefined) return;
    const closeNewest = [...crowd].at(-1)!;
    crowd.delete(closeNewest);
    this.#losses++;
    closeNewest();
  }

  fileClosed(): void {
    this.#files--;
  }

  takeLosses(): number {
    const losses = this.#losses;
    this.#losses = 0;
    return losses;
  }

  get #connectionCount(): number {
    return this.#connections.redis.size + this.#connections.other.size;
  }

  #connectionsMax(level: keyof typeof FREE_STEPS): number {
    return this.limit - RUNTIME_DESCRIPTORS - FREE_STEPS[level] * this.#step - this.#files;
  }
}

let ofProcess: Descriptors | undefined;

/** Returns the descriptor accounting of this process. */
export function descriptors(): Descriptors {
  return ofProcess ??= new Descriptors(openFilesLimit());
}

/**
 * A shell script that tries to raise kv's soft limit of open files to the hard one, and prints the result. Deno raises
 * it by itself, but the runtime of a compiled kv does not.
 */
const RAISE_AND_PRINT =
  'hard=$(ulimit -Hn); prlimit --pid $PPID --nofile="$hard": 2>/dev/null && echo "$hard" || ulimit -Sn';

/**
 * Returns the limit of open files, for which Deno has no call. kv's start scripts pass it on; a compiled kv has none,
 * and asks a shell.
 */
function openFilesLimit(): number {
  const mayRead = Deno.permissions.querySync({ name: "env", variable: "KV_OPEN_FILES" }).state === "granted";
  const passed = mayRead ? environment("KV_OPEN_FILES") : undefined;
  return Number(passed ?? askShell(RAISE_AND_PRINT)) || Infinity;
}

/** The advice in every message about a shortage of descriptors. */
export const RAISE_THE_LIMIT = "Raise the limit of open files, with ulimit -n or LimitNOFILE";

/**
 * The descriptors that must be free before a thread starts or a module loads. A thread takes about a dozen as it
 * starts.
 */
const SPARE_DESCRIPTORS = 24;

/**
 * Whether this many more files can be opened. It tries, so it also notices a limit that was lowered, or one of the
 * whole system.
 */
export function hasSpareDescriptors(count = SPARE_DESCRIPTORS): boolean {
  using opened = new DisposableStack();
  try {
    for (let i = 0; i < count; i++) opened.use(Deno.openSync("/dev/null"));
    return true;
  } catch (error) {
    return !isOutOfDescriptors(error);
  }
}

/** Whether a call has failed because the process, or the system, has no descriptor left. */
export function isOutOfDescriptors(error: unknown): boolean {
  const { code } = error as { code?: string };
  return code === "EMFILE" || code === "ENFILE";
}

/**
 * Throws KvError `unavailable` if descriptors are short. Call it before steps whose failure Deno cannot recover from:
 * it remembers a failed import for good, and it ends the process if a new thread gets no descriptors.
 */
export function requireSpareDescriptors(): void {
  if (!hasSpareDescriptors()) throw new KvError("unavailable", "the server is out of file descriptors");
}

/**
 * Loads a module that a running server needs for the first time. Rejects with KvError `unavailable` if descriptors are
 * short. Any other failure lasts until the process ends, so it is reported as a trouble.
 */
export async function loadModule<Module>(load: () => Promise<Module>): Promise<Module> {
  requireSpareDescriptors();
  try {
    return await load();
  } catch (error) {
    reportUnloadable(error);
    throw error;
  }
}

/** The troubles of the files that this thread could not load, by their causes. */
const unloadable = new Map<string, Trouble>();

/** Reports that a file of the program is missing or cannot be loaded. Returns the trouble, for a load that may succeed later. */
export function reportUnloadable(error: unknown): Trouble {
  const cause = messageOf(error);
  const trouble = unloadable.get(cause) ??
    new Trouble({ clock: systemClock, log: stderrLog("error", "server") }, "program-files");
  unloadable.set(cause, trouble);
  trouble.report(cause);
  return trouble;
}
