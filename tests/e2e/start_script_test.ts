/** The environment that the start scripts give a server. A compiled kv has no such script. */

import { assert, assertArrayIncludes } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

const POLLING = "DENO_TOKIO_EVENT_INTERVAL=4";

/** Prints for how many turns a byte waits in its socket, while a further turn is always due. */
const BUSY_PROGRAM = `
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [client, server] = await Promise.all([Deno.connect(listener.addr), listener.accept()]);
  let turns = 0;
  const turn = () => setImmediate(turn, turns++);
  turn();
  const waits = [];
  while (waits.length < 20) {
    const reading = server.read(new Uint8Array(1));
    const before = turns;
    await client.write(new Uint8Array(1));
    await reading;
    waits.push(turns - before);
  }
  console.log(JSON.stringify(waits));
  Deno.exit();
`;

Deno.test("start script: the runtime heeds the variable for polling", async () => {
  const env = Object.fromEntries([POLLING.split("=")]);
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["eval", BUSY_PROGRAM], env }).output();
  const waits: number[] = JSON.parse(new TextDecoder().decode(stdout));
  assert(Math.max(...waits) < 15, `the bytes have waited for ${waits} turns`);
});

Deno.test(
  "start script: a server has one arena of malloc, and polls its sockets often",
  needs("procfs", "start-script"),
  async () => {
    await using directory = await TempDirectory.make();
    const places = ["--port", `${freePort()}`, "--addr", `127.0.0.1:${freePort()}`];
    await using server = new ServerMachine(["--dir", directory.path, ...places]);
    await server.ask("PING");
    // Deno itself would need all permissions to read below /proc.
    const { stdout } = await new Deno.Command("cat", { args: [`/proc/${server.process.pid}/environ`] })
      .output();
    assertArrayIncludes(new TextDecoder().decode(stdout).split("\0"), ["MALLOC_ARENA_MAX=1", POLLING]);
  },
);
