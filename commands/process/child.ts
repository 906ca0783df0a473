/** Runs the user's COMMAND of `kv lock`, `kv elect`, `kv put` and `kv watch`. Its words and data never pass through a shell. */

import { constants } from "node:os";
import type { Io } from "../framework/io.ts";
import { untilGroupEnds } from "./group.ts";
import { onAbort } from "../../core/client/abort.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { environment, systemClock } from "../../core/platform/system.ts";
import { excerpt } from "../../core/platform/text.ts";

/** The exit codes of a shell for a program that it cannot start. */
const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;
const STOP_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const;
/** After this long a wait for a process group, the user is told of it. */
const GROUP_NOTICE_MS = 3000;

export interface ChildOptions {
  /** Variables in addition to those of this process. */
  readonly env: Readonly<Record<string, string>>;
  /** All of the command's standard input. Default: that of this process. */
  readonly input?: Uint8Array;
  /** When it aborts, the command's process group is killed at once. */
  readonly kill?: AbortSignal;
  /** Whether the run lasts until the processes that the command leaves in its group have ended too, or are killed. */
  readonly awaitsGroup?: boolean;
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
  async run([program, ...args]: readonly string[], options: ChildOptions): Promise<number> {
    const { env, input, kill, awaitsGroup } = options;
    const stdin = input === undefined ? "inherit" : "piped";
    using _ = kill && this.#refuseSuspension();
    let child: Deno.ChildProcess;
    try {
      child = new Deno.Command(program!, {
        args,
        env: { ...usersVariables(), ...env },
        stdin,
        detached: true,
      }).spawn();
    } catch (error) {
      const isMissing = error instanceof Deno.errors.NotFound;
      this.io.err(`kv: cannot run "${excerpt(program!)}": ${isMissing ? "not found" : messageOf(error)}`);
      return isMissing ? NOT_FOUND : NOT_EXECUTABLE;
    }
    await using _watchdog = new Watchdog(child.pid);
    this.#group = child.pid;
    const cancel = onAbort(kill, () => this.#send("SIGKILL"));
    // The command need not read its input.
    if (input !== undefined) void ReadableStream.from([input]).pipeTo(child.stdin).catch(() => {});
    const { code } = await child.status;
    if (awaitsGroup) await this.#untilEmpty(child.pid, kill);
    cancel();
    this.#group = undefined;
    return code;
  }

  [Symbol.dispose](): void {
    this.#listeners.dispose();
  }

  async #untilEmpty(group: number, kill: AbortSignal | undefined): Promise<void> {
    const cancel = systemClock.after(GROUP_NOTICE_MS, () =>
      this.io.err(
        `kv: the command has exited; waiting for the rest of its process group. To list it: pgrep -l -g ${group}`,
      ));
    await untilGroupEnds(group, kill);
    cancel();
  }

  /** Ignores Ctrl-Z. It would stop only this process, which could then neither keep its lock nor kill the command. */
  #refuseSuspension(): Disposable {
    const listener = () => this.io.err("kv: cannot be suspended while the command runs; Ctrl-C ends it");
    Deno.addSignalListener("SIGTSTP", listener);
    return { [Symbol.dispose]: () => Deno.removeSignalListener("SIGTSTP", listener) };
  }

  #send(signal: Deno.Signal): void {
    const group = this.#group;
    // The group may have ended meanwhile.
    if (group !== undefined) quietly(() => Deno.kill(-group, signal));
  }
}

/** Undoes the launcher of a packed kv, whose `DENO_DIR` would make a Deno program of the user's write into kv's cache. */
function usersVariables(): Record<string, string> {
  const saved = environment("KV_USER_DENO_DIR");
  return saved === undefined ? {} : { DENO_DIR: saved.slice(1) };
}

/** A process that kills a group if this process dies, which closes its input. A system without `/bin/sh` has none. */
class Watchdog implements AsyncDisposable {
  readonly #process: Deno.ChildProcess | undefined;

  /** The group is an argument. A write to the input would wait for the event loop, and this process may die before. */
  constructor(group: number) {
    const args = ["-c", `read -r line; kill -s KILL -- -${group}`];
    const streams = { stdin: "piped", stdout: "null", stderr: "null" } as const;
    this.#process = quietly(() => new Deno.Command("/bin/sh", { args, ...streams, detached: true }).spawn());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    quietly(() => this.#process?.kill("SIGKILL"));
    await this.#process?.status;
    await this.#process?.stdin.close().catch(() => {});
  }
}
