/** The passwords of a standalone `kv server` on all its ports, and its log of who has changed what. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { Connection } from "../releases/connection.ts";

Deno.test("passwords: every port follows the cluster's, and changes are logged without them", async (t) => {
  await using directory = await TempDirectory.make();
  const node = `127.0.0.1:${freePort()}`;
  const http = `127.0.0.1:${freePort()}`;
  const flags = ["--dir", directory.path, "--port", `${freePort()}`, "--bind", "127.0.0.1"];
  await using server = new ServerMachine([...flags, "--addr", node, "--http", http]);
  const kv = (password: string, ...args: string[]) =>
    runKv([...args, "--addr", node], { via: ["env", `KV_REDIS_PASSWORD=${password}`] });
  const page = async (path: string, authorization: string) => {
    const response = await fetch(`http://${http}${path}`, { headers: { authorization } });
    return `${response.status} ${await response.text()}`;
  };
  const keys = (token: string) => page("/console/keys.json", `Bearer ${token}`);

  await t.step("a first password closes the ports, and a revoked one opens none", async () => {
    await server.ask("MSET shop:1 a card b", "CONFIG SET requirepass first-pw");
    assertMatch((await kv("", "get", "card")).err, /password is needed/);
    assertMatch(await page("/metrics", ""), /^401/);
    assertEquals(await server.ask("AUTH first-pw", "ACL SETUSER default >second-pw"), "+OK +OK");
    assertEquals((await kv("second-pw", "user", "set", "default", "<first-pw")).code, 0);
    assertMatch(await server.ask("AUTH first-pw"), /^-WRONGPASS/);
    assertMatch((await kv("first-pw", "get", "card")).err, /password is another/);
    assertMatch(await keys("first-pw"), /^401/);
    assertMatch(await keys("second-pw"), new RegExp(`^200.*${btoa("card")}`));
  });

  await t.step("a user opens the console within its rights", async () => {
    await server.ask("AUTH second-pw", "ACL SETUSER support on >support-pw %R~shop:* +@read");
    for (const login of ["Bearer support:support-pw", `Basic ${btoa("support:support-pw")}`]) {
      assertMatch(
        await page("/console/keys.json", login),
        new RegExp(`^200(?!.*${btoa("card")}).*${btoa("shop:")}`),
      );
      assertMatch(await page("/console/key.json?key=card", login), /^403/);
      assertMatch(await page("/metrics", login), /^200/);
    }
    assertMatch(await keys("support:guess"), /^401/);
  });

  await t.step("a kv redis outlasts the password that it was started with", async () => {
    const via = ["env", "KV_REDIS_PASSWORD=second-pw"];
    await using proxy = new KvProcess(["redis", "--listen", "127.0.0.1:", "--addr", node], { via });
    const address = await proxy.ready("redis");
    await server.ask("AUTH second-pw", "ACL SETUSER default >third-pw");
    using redis = new Connection(address);
    await redis.send("AUTH", "third-pw");
    assertEquals(await redis.send("INCR", "counter"), 1);
    await server.ask("AUTH third-pw", "ACL SETUSER default <second-pw");
    assertEquals(await redis.send("INCR", "counter"), 2);
    await settles(
      "the revocation",
      async () => assertMatch(await redisReplies(address, "AUTH second-pw"), /^-WRONGPASS/),
    );
  });

  await t.step("the log names the user and the client", async () => {
    const script = `EVAL "return redis.call('flushdb')" 0`;
    await server.ask(
      "AUTH third-pw",
      "FLUSHALL",
      "SELECT 3",
      script,
      "MULTI",
      "CONFIG SET timeout 9",
      "EXEC",
    );
    const lines = [
      'redis change="CONFIG SET requirepass (redacted)"',
      'redis change="ACL SETUSER support on >(redacted) %R~shop:* +@read"',
      'kv change="ChangeUser set default !(redacted)"',
      "redis change=FLUSHALL",
      'redis change="FLUSHDB 3"',
      'redis change="CONFIG SET timeout 9"',
    ];
    for (const line of lines) {
      const literal = line.replace(/[()*+]/g, "\\$&");
      await server.process.errorLine(new RegExp(` audit user=default client=127.0.0.1:\\d+ via=${literal}$`));
    }
    assert(!/-pw|[0-9a-f]{64}/.test(server.process.err), server.process.err);
  });
});
