/** The environment that the start scripts give a server. A compiled kv has no such script. */

import { assertArrayIncludes } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

Deno.test(
  "start script: all threads of a server share one arena of malloc",
  needs("procfs", "start-script"),
  async () => {
    await using directory = await TempDirectory.make();
    const places = ["--port", `${freePort()}`, "--addr", `127.0.0.1:${freePort()}`];
    await using server = new ServerMachine(["--dir", directory.path, ...places]);
    await server.ask("PING");
    // Deno itself would need all permissions to read below /proc.
    const { stdout } = await new Deno.Command("cat", { args: [`/proc/${server.process.pid}/environ`] })
      .output();
    assertArrayIncludes(new TextDecoder().decode(stdout).split("\0"), ["MALLOC_ARENA_MAX=1"]);
  },
);
