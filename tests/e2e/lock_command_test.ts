/** What the signals that reach `kv lock` do to its command, with real processes. */

import { assertEquals } from "@std/assert";
import { KvProcess, settles, TempDirectory } from "./harness/process.ts";
import { startStandalone } from "./harness/servers.ts";

Deno.test("the command of kv lock does not go on without it", async (t) => {
  await using stack = new AsyncDisposableStack();
  const { addr } = await startStandalone(stack);
  const locked = (name: string, ...script: string[]) =>
    new KvProcess(["lock", name, "--ttl", "10m", "--addr", addr, "--", "sh", "-c", ...script]);

  await t.step("Ctrl-Z is refused, and SIGTERM is passed on", async () => {
    await using kv = locked("a", 'trap "exit 9" TERM; sleep 9999 & echo running; wait');
    await settles("the command runs", () => assertEquals(kv.out, "running\n"));
    Deno.kill(kv.pid, "SIGTSTP");
    await kv.errorLine(/cannot be suspended/);
    Deno.kill(kv.pid, "SIGTERM");
    assertEquals(await kv.ended(), 9);
  });

  await t.step("the process group dies with kv", async () => {
    await using directory = await TempDirectory.make();
    // The pipe ends only when the command's child, which holds it open, has died.
    const pipe = `${directory.path}/pipe`;
    await new Deno.Command("mkfifo", { args: [pipe] }).output();
    await using kv = locked("b", 'sleep 9999 > "$0" & kill -s TSTP $PPID; wait', pipe);
    using reader = await Deno.open(pipe);
    // kv handles a signal only after it has started the command and its watchdog.
    await kv.errorLine(/cannot be suspended/);
    Deno.kill(kv.pid, "SIGKILL");
    assertEquals(await reader.read(new Uint8Array(1)), null);
  });
});
