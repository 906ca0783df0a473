/** A server that runs from source, while a cleaner empties Deno's cache. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { denoDirectory } from "./harness/deno_cache.ts";
import { freePort } from "./harness/ports.ts";
import { Connection } from "../differential/resp.ts";

Deno.test("a server from source loads its libraries after Deno's cache has been deleted", async () => {
  await using directory = await TempDirectory.make();
  const cache = `${directory.path}/cache`;
  Deno.mkdirSync(cache);
  const real = await denoDirectory();
  for (const { name } of Deno.readDirSync(real)) Deno.symlinkSync(`${real}/${name}`, `${cache}/${name}`);
  const port = freePort();
  await using server = new KvProcess([
    "server",
    "--bind",
    "127.0.0.1",
    "--port",
    `${port}`,
    "--dir",
    directory.path,
  ], {
    program: `${import.meta.dirname}/../../scripts/kv`,
    via: ["env", `DENO_DIR=${cache}`, `STATE_DIRECTORY=${directory.path}/state`],
  });
  await server.ready("redis");
  Deno.removeSync(cache, { recursive: true });

  using redis = await Connection.open(port);
  const ask = async (...words: string[]) => (await redis.send([words]))[0]!.text;
  assertEquals(await ask("EVAL", "return 'lua'", "0"), "lua");
  // Only a worker thread has so much Lua heap.
  assertEquals(await ask("EVAL", "return #string.rep(string.rep('x', 1e4), 7e3)", "0"), "70000000");
  await ask("SET", "a", "1");
  assertEquals((await ask("DIGEST", "a"))?.length, 16);
  assertEquals(await ask("SAVE"), "OK");

  const [copy] = Deno.readDirSync(`${directory.path}/state/kv-programs`);
  using kept = Deno.openSync(`${directory.path}/state/kv-programs/${copy!.name}`);
  assert(!kept.tryLockSync(true), "the server guards its copy against pruning");

  // Without the copy either, a library that has not been loaded yet is a trouble.
  Deno.removeSync(`${directory.path}/state/kv-programs/${copy!.name}/npm`, { recursive: true });
  await ask("JSON.SET", "j", "$", '["a"]');
  assertMatch(
    await ask("JSON.GET", "j", '$[?(@ =~ "a")]') ?? "",
    /cannot load its regular expression library/,
  );
  await server.errorLine(/a part of kv cannot be loaded/);
});
