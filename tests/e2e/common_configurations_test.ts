/** What the configurations of well-known charts and projects ask of a Redis. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { runKv, settles, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { needs } from "../runner/tools.ts";

function serverIn(directory: string, lines: readonly string[]): ServerMachine {
  const conf = `${directory}/redis.conf`;
  Deno.writeTextFileSync(
    conf,
    [`dir ${directory}`, `port ${freePort()}`, "bind 127.0.0.1", ...lines].join("\n"),
  );
  return new ServerMachine([conf]);
}

Deno.test(
  "a configuration with renamed commands, and users for backups and monitoring",
  needs("redis"),
  async (t) => {
    await using directory = await TempDirectory.make();
    await using server = serverIn(directory.path, [
      'rename-command FLUSHALL ""',
      'rename-command DEBUG ""',
      "rename-command KEYS list-keys",
      "rename-command INFO about",
      "slowlog-log-slower-than 0",
      "user backup on >pw +sync +psync +replconf +ping",
      "user exporter on >pw +info +dbsize +slowlog +client +arcount +commandlog|get +json.get -@search",
      "user tenant on >pw ~own:* +@all +dbsize +slowlog +sync",
      "user keyless on >pw +@all",
    ]);
    const script = (call: string) => `EVAL "return redis.call(${call})" 0`;

    await t.step("a command has only its new name, also in a transaction and in a script", async () => {
      assertEquals(
        await server.ask("SET key 1", "LIST-KEYS *", script("'list-keys', '*'")),
        "+OK *1 $3 key *1 $3 key",
      );
      assertMatch(await server.ask("MULTI", script("'About', 'server'"), "EXEC"), /redis_version/);
      for (const call of ["FLUSHALL", "KEYS *", "INFO"]) {
        assertMatch(await server.ask(call), /^-ERR unknown command/);
      }
      for (const call of ["'FlushAll'", "'keys', '*'", "'info'"]) {
        assertMatch(await server.ask(script(call)), /^-ERR Unknown Redis command/);
        assertMatch(await server.ask("MULTI", script(call), "EXEC"), /-ERR Unknown Redis command/);
      }
      assertMatch(
        await server.ask("COMMAND INFO flushall", "CONFIG REWRITE", "DBSIZE"),
        /^\*1 [$*]-1 \+OK :1$/,
      );
      assertMatch(Deno.readTextFileSync(`${directory.path}/redis.conf`), /^rename-command KEYS list-keys$/m);
    });

    await t.step("a rule that names a command opens the whole server to it", async () => {
      const view = (user: string) =>
        server.ask(`AUTH ${user} pw`, "DBSIZE", "ABOUT keyspace", "SLOWLOG GET -1");
      // Each attempt adds to the slow log, which must still have the SET.
      await settles("INFO has the counts", async () => {
        assertMatch(await view("exporter"), /^\+OK :1 .*db0:keys=1.* SET /);
      }, 1000);
      for (const user of ["tenant", "keyless"]) {
        assertMatch(await view(user), /^\+OK :0 (?!.*(db0| SET ))/);
        assertMatch(await server.ask(`AUTH ${user} pw`, "SYNC"), /-NOPERM/);
      }
      const [, port = ""] = (await server.process.ready("redis")).split(":");
      const dump = `${directory.path}/out.rdb`;
      const login = ["--user", "backup", "--pass", "pw"];
      const { code, err } = await runKv(["-p", port, ...login, "--rdb", dump], { program: "redis-cli" });
      assertEquals(code, 0, err);
      assertMatch(Deno.readTextFileSync(dump), /key/);
      assertMatch(await server.ask("AUTH backup pw", "GET key"), /-NOPERM/);
    });
  },
);

Deno.test("min-replicas-to-write refuses writes at once, and serves reads", async () => {
  await using directory = await TempDirectory.make();
  await using server = serverIn(directory.path, ["min-replicas-to-write 1"]);
  const refusal = "-NOREPLICAS Not enough good replicas to write.";
  assertEquals(
    await server.ask("SET a 1", "GET a", `EVAL "return redis.call('incr', KEYS[1])" 1 a`, "DBSIZE"),
    `${refusal} $-1 ${refusal} :0`,
  );
});
