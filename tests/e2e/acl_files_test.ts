/** The `user` lines and the `aclfile` of `kv server`. peers_ensemble_test.ts has them on three machines. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { runKv, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";

const flagsIn = (dir: string) => ["--dir", dir, "--port", `${freePort()}`, "--bind", "127.0.0.1"];

Deno.test("user lines: a restart follows the file, and keeps what clients have set", async () => {
  await using directory = await TempDirectory.make();
  const conf = `${directory.path}/redis.conf`;
  Deno.writeTextFileSync(conf, 'requirepass one\nuser Büro on ">pä ss" ~ä* +get (+set ~b)\nuser old on >pw');
  await using server = new ServerMachine([conf, ...flagsIn(directory.path)]);
  assertMatch(await server.ask('AUTH Büro "pä ss"', "GET ä", "SET b 1", "GET b"), /^\+OK \$-1 \+OK -NOPERM/);
  assertMatch(
    await server.ask(
      "AUTH one",
      "ACL SETUSER made on >pw",
      "ACL SETUSER default -flushall >x",
      "ACL SETUSER default nopass",
    ),
    /^\+OK \+OK \+OK -ERR .*always asks for a login$/,
  );
  await server.process.kill();
  Deno.writeTextFileSync(conf, "requirepass two");
  server.start();
  assertMatch(
    await server.ask("GET b", "AUTH one", "AUTH two", "FLUSHALL", "ACL USERS"),
    /^-NOAUTH.* -WRONGPASS.* \+OK -NOPERM.* \*2 \$7 default \$4 made$/,
  );
});

for (const hasTls of [false, true]) {
  Deno.test(`aclfile ${hasTls ? "with" : "without"} TLS: ACL LOAD takes all or nothing of what ACL SAVE writes`, async () => {
    await using directory = await TempDirectory.make();
    const { path } = directory;
    const file = `${path}/users.acl`;
    const flags = [...flagsIn(path), "--aclfile", "users.acl"];
    for (const words of hasTls ? [["ca"], ["node", "127.0.0.1"]] : []) {
      await runKv(["cert", ...words, "--dir", `${path}/certs`]);
    }
    Deno.writeTextFileSync(file, "\ufeffuser default off\r\n\r\nuser root on >pw ~* +@all\r\n");
    await using server = new ServerMachine([...flags, ...hasTls ? ["--tls", `${path}/certs/node`] : []]);
    const address = await server.process.ready("redis");
    const to = hasTls ? { address, ca: Deno.readTextFileSync(`${path}/certs/ca.crt`) } : address;
    const ask = (...commands: string[]) => redisReplies(to, "AUTH root pw", ...commands);
    assertMatch(await redisReplies(to, "GET a"), /^-NOAUTH/);
    assertEquals(await ask("ACL SETUSER app on >hunter2 (+get ~a)", "ACL SAVE"), "+OK +OK +OK");
    const list = await ask("ACL LIST");
    const saved = Deno.readTextFileSync(file);
    assertEquals(await ask("ACL DELUSER app", "ACL SETUSER extra"), "+OK :1 +OK");
    Deno.writeTextFileSync(file, `${saved}user bad on hunter2\n`);
    assertMatch(await ask("ACL LOAD", "ACL GETUSER app"), /-ERR .*line 4: rule 2: Syntax error \$-1$/);
    const { code, err } = await runKv(["server", ...flags]);
    assertEquals([code, /line 4/.test(err), (err + saved).includes("hunter2")], [2, true, false], err);
    Deno.writeTextFileSync(file, saved);
    assertEquals(await ask("ACL LOAD", "ACL LIST"), `+OK ${list}`);
  });
}
