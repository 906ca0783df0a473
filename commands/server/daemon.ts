/** The directive `daemonize`: the command starts the same server in the background, and returns. */

import { confFileIn } from "./arguments.ts";
import { COMMAND_LINE } from "../../core/host/conf/syntax.ts";
import { hasPeers } from "../../core/host/server/machine.ts";
import { Supervisor } from "../../core/host/server/supervisor.ts";
import type { ServerContext } from "./context.ts";
import { ExitCode } from "../framework/command.ts";
import { quietly } from "../../core/platform/errors.ts";
import { environment } from "../../core/platform/system.ts";
import { readLines } from "../../core/platform/text_input.ts";

/** The background process prints this line if it must wait for other machines. */
const WAITING = "waiting for the other machines";

/** Whether the server must move to the background. As in Redis, one that reports to systemd stays in the foreground. */
export function isDaemon(plan: ServerContext): boolean {
  const { conf, flags, places } = plan;
  if (conf.daemonize === "no" || flags.boolean("foreground") || new Supervisor(plan).isPresent) return false;
  if (!canBeReadAgain(confFileIn(plan.args))) {
    plan.io.err("warning: daemonize needs a regular file or standard input, so kv stays in the foreground");
    return false;
  }
  return places.get("daemonize") === COMMAND_LINE || !isMainProcess();
}

/**
 * Whether the background process can read the configuration file too. A pipe, as from the shell's `<(...)`, is empty
 * after the first reading.
 */
function canBeReadAgain(file: string | undefined): boolean {
  return file === undefined || (Deno.statSync(file).isFile && !/^\/dev\/(stdin|fd\/)/.test(file));
}

/**
 * Whether the server would be killed when this process ends: it is the first one of a container, or runs under kv's own
 * unit, whose installed copy may lack `--foreground`.
 */
function isMainProcess(): boolean {
  const groups = quietly(() => Deno.readTextFileSync("/proc/self/cgroup")) ?? "";
  return Deno.pid === 1 || /\/kv-server\.service$/m.test(groups);
}

/** Starts the same server in a session of its own, and shows its output until it is ready, waits or has failed. */
export async function startDaemon({ io, input }: ServerContext): Promise<number> {
  const options: Deno.CommandOptions = {
    args: ["server", "--foreground", ...Deno.args.toSpliced(Deno.args.indexOf("server"), 1)],
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
    detached: true,
  };
  const child = new Deno.Command(environment("KV_SELF") ?? Deno.execPath(), options).spawn();
  // If the server ends before it has read its input, its own message says why.
  ReadableStream.from(input).pipeTo(child.stdin).catch(() => {});
  const messages = Array.fromAsync(readLines(child.stderr, "the server"), (line) => io.err(line.text()));
  for await (const line of readLines(child.stdout, "the server")) {
    io.out(`${line.text()}\n`);
    if (!line.startsWith(/^ready redis/) && line.text() !== WAITING) continue;
    child.unref();
    return ExitCode.done;
  }
  await messages;
  return (await child.status).code;
}

/**
 * Tells the foreground command that it may return before the other machines run, since the same script may start them
 * next.
 */
export function releaseStarter({ conf, flags, typed, io }: ServerContext): void {
  if (conf.daemonize === "yes" && flags.boolean("foreground") && hasPeers(typed)) io.out(`${WAITING}\n`);
}
