/** kv: a distributed key-value store. `kv help` lists the commands, one file each in `commands/`. */

import { ExitCode } from "./commands/framework/command.ts";
import { type Io, systemIo } from "./commands/framework/io.ts";
import { messageOf } from "./core/platform/errors.ts";

/**
 * Libraries are loaded only here, where a missing one is caught. Deno itself would end with exit code 1, which means
 * "not found" in kv.
 */
async function load() {
  try {
    return await import("./commands/program.ts");
  } catch (error) {
    systemIo().err(
      `kv: cannot be loaded: ${messageOf(error)}\n` +
        "(the first start fetches the libraries of deno.lock from npm's registry: is the network there?)",
    );
    Deno.exit(ExitCode.other);
  }
}

/** Has a mistake in kv end the process with a message of its own: nobody knows in what state the mistake has left it. */
export function endAtBugs(io: Pick<Io, "err">): void {
  const end = (error: unknown) => {
    io.err(`kv: ${messageOf(error)}
This is a mistake in kv, not in what you did. The process ends, so that the mistake can do no harm.
If it was a server, a standby takes over. Its folder is untouched: start the server again with the same command.
Please report the mistake with these lines:
${error instanceof Error ? error.stack : "(no stack)"}`);
    Deno.exit(ExitCode.bug);
  };
  addEventListener("unhandledrejection", ({ reason }) => end(reason));
  addEventListener("error", ({ error, message }) => end(error ?? message));
}

if (import.meta.main) {
  const io = systemIo();
  endAtBugs(io);
  const { program } = await load();
  // The exit ends connections too: closing them one by one gains nothing.
  Deno.exit(await program(Deno.args, io));
}
