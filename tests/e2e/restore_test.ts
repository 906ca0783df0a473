/** A standalone server with an archive in a directory: a flush is undone, and a new server starts from the archive. */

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
  // The archiver has two seconds for the cut before a flush, which a stalled machine may miss.
  const moment = server.process.err.includes("a flush gets no moment") ? "filled" : "before-flush";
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

Deno.test("archive: a new server with the old redis.conf revives nothing, also at its next start", async () => {
  await using directory = await TempDirectory.make();
  const [data, archive, copy] = ["data", "archive", "copy"].map((name) => {
    Deno.mkdirSync(`${directory.path}/${name}`);
    return `${directory.path}/${name}`;
  }) as [string, string, string];
  const conf = `${directory.path}/redis.conf`;
  const write = (password: string, ...users: string[]) =>
    Deno.writeTextFileSync(
      conf,
      [`requirepass ${password}`, ...users.map((user) => `user ${user} on`)].join("\n"),
    );
  const address = `${ownHost(1)}:9666`;
  const place = [conf, "--bind", ownHost(1), "--addr", address];
  const logins = ["old", "new", "own", "shop leaked", "shop fresh", "intern summer", "extra pw"];
  const valid = async () => {
    const replies = await Promise.all(logins.map((login) => server.ask(`AUTH ${login}`)));
    return logins.filter((_, i) => replies[i] === "+OK");
  };

  write("old", "shop >leaked", "intern >summer");
  await using server = new ServerMachine([...place, "--dir", data, "--archive", archive]);
  await server.ask(
    "AUTH old",
    "ACL SETUSER shop resetpass >fresh",
    "ACL DELUSER intern",
    "CONFIG SET requirepass new",
  );
  const marked = await runKv(["archive", "mark", "revoked", "--addr", address], {
    via: ["env", "KV_REDIS_PASSWORD=new"],
  });
  assertEquals(marked.code, 0, marked.err);

  write("old", "shop >leaked", "intern >summer", "extra >pw");
  server.args = [...place, "--dir", copy, "--restore-from", archive];
  for (const start of ["first", "second"]) {
    await server.stop();
    server.start();
    assertEquals(await valid(), ["new", "shop fresh", "extra pw"], `the ${start} start`);
  }
  await server.stop();
  Deno.removeSync(`${copy}/kv-server`, { recursive: true });
  write("own");
  server.start();
  assertEquals(await valid(), ["new", "own", "shop fresh"]);
});
