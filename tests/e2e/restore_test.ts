/** A lone server with an archive in a directory: a flush is undone, and a new server starts from the archive. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { runKv, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine } from "./harness/servers.ts";

Deno.test("archive: a flush and its restore are undone, and a new server starts only from the archive", async () => {
  await using directory = await TempDirectory.make();
  const [data, archive, next] = ["data", "archive", "next"].map((name) => {
    Deno.mkdirSync(`${directory.path}/${name}`);
    return `${directory.path}/${name}`;
  }) as [string, string, string];
  const address = `${ownHost(1)}:9666`;
  const place = ["--bind", ownHost(1), "--addr", address, "--dir", data];
  const kv = async (...args: string[]) => {
    const { code, err } = await runKv([...args, "--addr", address]);
    assertEquals(code, 0, err);
    return err;
  };
  const expiresMs = Date.now() + 3_600_000;
  const reads = ["GET name", "PEXPIRETIME name", "LRANGE todo 0 -1", "GET later"];

  await using server = new ServerMachine([...place, "--archive", archive]);
  await server.ask(`SET name ada PXAT ${expiresMs}`, "RPUSH todo a b");
  await kv("archive", "mark", "filled");
  await server.ask("FLUSHALL", "SET later 1");
  await kv("archive", "mark", "flushed");
  // The archiver has two seconds for the cut before a flush, which a stalled machine may miss.
  const { out: marks } = await runKv(["archive", "list", archive]);
  const moment = marks.includes("before-flush") ? "before-flush" : "filled";
  const said = await kv("restore", "--at", moment, "--replace");
  assertEquals(await server.ask(...reads), `$3 ada :${expiresMs} *2 $1 a $1 b $-1`);
  await kv(.../to undo this restore: kv (.*) --addr/.exec(said)![1]!.split(" "));
  assertEquals(await server.ask(...reads), "$-1 :-2 *0 $1 1");

  await server.process.kill();
  Deno.removeSync(`${data}/kv-server`, { recursive: true });
  server.start();
  assertEquals(await server.process.ended(), 6);
  assertStringIncludes(server.process.err, `--restore-from ${archive} --archive NEW_URL`);

  server.args = [...place, "--restore-from", archive, "--at", "filled", "--archive", next];
  server.start();
  assertEquals(await server.ask(...reads, "DEL todo"), `$3 ada :${expiresMs} *2 $1 a $1 b $-1 :1`);
  await server.stop();
  Deno.removeSync(archive, { recursive: true });
  server.start();
  assertEquals(await server.ask("EXISTS name todo"), ":1", "a server with data does not load again");
});
