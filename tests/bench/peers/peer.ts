/** The interface of the compared stores, and helpers to start them. */

import { eventually } from "../../e2e/harness/process.ts";
import { measure } from "../load.ts";

/** Keys of 16 bytes that all loads go through, and their values of 100. */
export const KEYS = Array.from({ length: 10_000 }, (_, i) => `key-${String(i).padStart(12, "0")}`);
export const VALUE = "v".repeat(100);

/** "add" increments one shared counter. */
export type Operation = "put" | "get" | "add";

export interface Peer {
  /** As `--only` names it. */
  readonly name: string;
  /**
   * Rejects with installation advice if a prerequisite is missing. May keep files in the directory. `tls`: a
   * certificate directory, to enable TLS.
   */
  prepare(directory: string, tls?: string): Promise<PreparedPeer>;
}

export interface PreparedPeer {
  /** The heading of its column. */
  readonly title: string;
  /** Starts it in an empty directory. Resolves when all replicas are in sync. */
  start(directory: string): Promise<RunningPeer>;
}

/** The servers and the client of a peer. Disposing of it ends all of them. */
export interface RunningPeer extends AsyncDisposable {
  /** Process IDs, by role. */
  readonly processes: { readonly [part in "client" | "owner" | "each follower"]: readonly number[] };
  /**
   * Keeps `inFlight` operations running for `seconds`, after a warm-up. Calls `warm` between the two. Returns the
   * number of completed operations.
   */
  load(operation: Operation, inFlight: number, seconds: number, warm: () => void): Promise<number>;
  /** Writes one key. Rejects while no server can do it. */
  put(key: string): Promise<unknown>;
  /** Ends the owner as `kill -9` does. */
  killOwner(): Promise<void>;
}

/** The load of a client that runs in this process. */
export function loadOf(
  operations: Record<Operation, (key: string) => Promise<unknown>>,
): RunningPeer["load"] {
  return async (operation, inFlight, seconds, warm) => {
    const operate = operations[operation];
    // A prime stride spreads consecutive operations over the keys.
    const next = (index: number) => operate(KEYS[(index * 7919) % KEYS.length]!);
    return (await measure(inFlight, seconds, next, warm)).operations;
  };
}

/** Returns the version of a program, or rejects with how to install it. */
export async function versionOf(program: string, debianPackage: string): Promise<string> {
  try {
    const { stdout } = await new Deno.Command(program, { args: ["--version"] }).output();
    return /\d+\.\d+\.\d+/.exec(new TextDecoder().decode(stdout))![0];
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    throw new Error(`${program} is missing. Debian, Ubuntu: apt-get install ${debianPackage}`);
  }
}

/** Free ports on this machine. */
export function freePorts(count: number): number[] {
  const listeners = Array.from({ length: count }, () => Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  return listeners.map((listener) => {
    listener.close();
    return listener.addr.port;
  });
}

/**
 * Starts a server and discards its output, which is full of errors once its peers are killed. Disposal stops it.
 */
export function startServer(program: string, args: readonly string[]): Deno.ChildProcess {
  const nobody = { stdin: "null", stdout: "null", stderr: "null" } as const;
  return new Deno.Command(program, { args: [...args], ...nobody }).spawn();
}

export async function killServer(server: Deno.ChildProcess): Promise<void> {
  server.kill("SIGKILL");
  await server.status;
}

/** Waits until a write succeeds. */
export async function writable(put: RunningPeer["put"]): Promise<void> {
  await eventually("a write succeeds", () => put(KEYS[0]!).then(() => true));
}
