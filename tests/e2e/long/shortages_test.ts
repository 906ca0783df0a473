/** Shortages that need root, and waits of over 10 s: of threads, and of space for temporary files. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "../harness/ports.ts";
import { KvProcess, pause, runKv, TempDirectory } from "../harness/process.ts";
import { ServerMachine } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";
import { SINGLE_SLOT_KEYS_MAX } from "../../../core/txn/execution/run_misses.ts";

/** Deno ends a thread for file operations after 10 idle seconds. */
const IDLE_MS = 12_000;

async function succeeds(program: string, ...args: string[]): Promise<void> {
  const { code, err } = await runKv(args, { program });
  assertEquals(code, 0, err);
}

Deno.test("shortages: an idle server that can start no thread still writes", needs("root"), async () => {
  await using directory = await TempDirectory.make();
  // The limit does not bind root. The other user may read the checkout and Deno's cache, wherever they are.
  const user = ["--reuid=65534", "--regid=65534", "--clear-groups", "--securebits=+no_setuid_fixup"];
  const via = ["setpriv", ...user, "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"];
  Deno.chmodSync(directory.path, 0o777);
  const flags = ["--dir", directory.path, "--bind", "127.0.0.1", "--port", `${freePort()}`];
  const self = [Deno.execPath(), "run", "--quiet", "--allow-all", `${import.meta.dirname}/../../../main.ts`];
  await using server = new KvProcess([...self.slice(1), "server", ...flags], { program: self[0], via });
  const address = await server.ready("redis");
  const limit = (threads: string) =>
    succeeds("setpriv", ...user, "prlimit", "--pid", `${server.pid}`, `--nproc=${threads}:`);
  const large = `EVAL "for i = 1, ${SINGLE_SLOT_KEYS_MAX + 1000} do redis.call('set', i, i) end return 1" 0`;
  await limit("1");
  await pause(IDLE_MS);
  assertEquals(await redisReplies(address, `SET key ${"x".repeat(50_000)}`, "SAVE"), "+OK +OK");
  assertMatch(await redisReplies(address, large), /^-TRYAGAIN .* cannot start a thread/);
  await server.errorLine(/cannot start a thread/);
  await limit("1000");
  assertEquals(await redisReplies(address, large), ":1");
});

Deno.test(
  "shortages: a follower goes on when its $TMPDIR has space again",
  needs("mount", "redis"),
  async () => {
    await using directory = await TempDirectory.make();
    await using cleanup = new AsyncDisposableStack();
    const temporary = `${directory.path}/tmp`;
    Deno.mkdirSync(temporary);
    await succeeds("mount", "-t", "tmpfs", "-o", "size=4k", "tmpfs", temporary);
    cleanup.defer(() => succeeds("umount", "--lazy", temporary));
    Deno.writeFileSync(`${temporary}/filler`, new Uint8Array(4096));

    const sourcePort = `${freePort()}`;
    const flagsAt = (port: string) => ["--dir", directory.path, "--bind", "127.0.0.1", "--port", port];
    const sourceFlags = ["--save", "", "--repl-diskless-sync-delay", "0", "--rdbcompression", "no"];
    await using source = new KvProcess([...flagsAt(sourcePort), ...sourceFlags], { program: "redis-server" });
    await source.line(/Ready to accept/);
    await redisReplies(`127.0.0.1:${sourcePort}`, "SETRANGE key 3999999 x");
    await using server = new ServerMachine([
      ...flagsAt(`${freePort()}`),
      "--replicaof",
      "127.0.0.1",
      sourcePort,
    ], {
      via: ["env", `TMPDIR=${temporary}`],
    });
    await server.process.errorLine(/No space left on device.*trying again/);
    assertEquals(await server.ask("SAVE"), "+OK");
    await succeeds("mount", "-o", "remount,size=16m", temporary);
    await server.replies("STRLEN key", /^:4000000$/);
  },
);
