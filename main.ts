/** The entry point of kv. The table of commands is in `commands/program.ts`. */

import { ExitCode, loadFailure } from "./commands/framework/command.ts";
import { type Io, systemIo } from "./commands/framework/io.ts";
import { hideSecrets } from "./commands/framework/process_list.ts";
import { messageOf } from "./core/platform/errors.ts";
import { tryToContain } from "./core/platform/uncaught.ts";

/**
 * Loads the program and its libraries inside a `try`. If one were missing at a static import, Deno would exit with 1,
 * which means "not found" in kv.
 */
async function load() {
  try {
    return await import("./commands/program.ts");
  } catch (error) {
    systemIo().err(`kv: ${loadFailure(error)}`);
    Deno.exit(ExitCode.other);
  }
}

/** Makes an uncaught error end the process with a bug report: its state can no longer be trusted. */
export function endAtBugs(io: Pick<Io, "err">): void {
  const end = (error: unknown) => {
    io.err(`kv: ${messageOf(error)}
Internal error: this is a bug in kv. The process exits so that the bug cannot corrupt data.
If it was a server, another replica takes over. Its directory is intact: start the server again.
Please report the bug with these lines:
${error instanceof Error ? error.stack : "(no stack)"}`);
    Deno.exit(ExitCode.bug);
  };
  addEventListener("unhandledrejection", ({ reason }) => end(reason));
  addEventListener("error", (event) => {
    if (tryToContain(event.error)) event.preventDefault();
    else end(event.error ?? event.message);
  });
}

if (import.meta.main) {
  const io = systemIo();
  endAtBugs(io);
  hideSecrets(Deno.args, io);
  const { program } = await load();
  // Exiting also ends the connections that are still closing.
  Deno.exit(await program(Deno.args, io));
}
