/** Runs the user's COMMAND of `kv lock`, `kv elect` and `kv watch`. Its words and data never pass through a shell. */

import { constants } from "node:os";
import type { Io } from "../framework/io.ts";
import { onAbort } from "../../core/client/abort.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { excerpt } from "../../core/platform/text.ts";

/** The exit codes of a shell for a program that it cannot start. */
const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const;

export interface ChildOptions {
  /** Variables in addition to those of this process. */
  readonly env: Readonly<Record<string, string>>;
  /** All of the command's standard input. Default: that of this process. */
  readonly input?: Uint8Array;
  /** When it aborts, the command's process group is killed at once. */
  readonly kill?: AbortSignal;
}

/** Runs commands one at a time. Until it is disposed of, the signals that would end this process go to them. */
export class Supervisor implements Disposable {
  readonly #stop = new AbortController();
  /** Aborts at the first signal. */
  readonly stopped = this.#stop.signal;
  /** The exit code that a shell reports after that signal, or undefined before it. */
  signalCode: number | undefined;
  /** The process group of the running command. */
  #group: number | undefined;
  readonly #listeners = new DisposableStack();

  constructor(private readonly io: Io) {
    for (const signal of STOP_SIGNALS) {
      const listener = () => {
        this.signalCode ??= 128 + constants.signals[signal];
        this.#send(signal);
        this.#stop.abort();
      };
      Deno.addSignalListener(signal, listener);
      this.#listeners.defer(() => Deno.removeSignalListener(signal, listener));
    }
  }

  /** Runs a command in a process group of its own, and resolves with its exit code. */
  async run([program, ...args]: readonly string[], { env, input, kill }: ChildOptions): Promise<number> {
    const stdin = input === undefined ? "inherit" : "piped";
    let child: Deno.ChildProcess;
    try {
      child = new Deno.Command(program!, { args, env, stdin, detached: true }).spawn();
    } catch (error) {
      const isMissing = error instanceof Deno.errors.NotFound;
      this.io.err(`kv: cannot run "${excerpt(program!)}": ${isMissing ? "not found" : messageOf(error)}`);
      return isMissing ? NOT_FOUND : NOT_EXECUTABLE;
    }
    this.#group = child.pid;
    const watchdog = startWatchdog(child.pid);
    const cancel = onAbort(kill, () => this.#send("SIGKILL"));
    // The command need not read its input.
    if (input !== undefined) void ReadableStream.from([input]).pipeTo(child.stdin).catch(() => {});
    const { code } = await child.status;
    cancel();
    this.#group = undefined;
    quietly(() => watchdog?.kill("SIGKILL"));
    await watchdog?.status;
    await watchdog?.stdin.close().catch(() => {});
    return code;
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }

  #send(signal: Deno.Signal): void {
    const group = this.#group;
    // The group may have ended meanwhile.
    if (group !== undefined) quietly(() => Deno.kill(-group, signal));
  }
}

/**
 * Starts a process that kills the group if this process dies, which closes its input. Returns undefined on a system
 * without `/bin/sh`.
 */
function startWatchdog(group: number): Deno.ChildProcess | undefined {
  const args = ["-c", `read -r line; kill -s KILL -- -${group}`];
  const streams = { stdin: "piped", stdout: "null", stderr: "null" } as const;
  return quietly(() => new Deno.Command("/bin/sh", { args, ...streams, detached: true }).spawn());
}
