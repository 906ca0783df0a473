/** CONFIG SET and CONFIG REWRITE on a real `kv server`, and what a restart keeps of them. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import type { Endpoint } from "../../core/remote/endpoint.ts";
import { PsyncLink } from "../../core/remote/replicaof/link.ts";
import { systemPsyncPorts } from "../../core/remote/replicaof/system.ts";
import { KvError } from "../../core/platform/errors.ts";

Deno.test("config: a restart after CONFIG REWRITE keeps the parameters, the password and the declared users", async () => {
  await using directory = await TempDirectory.make();
  const path = `${directory.path}/redis.conf`;
  const lines = [
    `port ${freePort()}`,
    "bind 127.0.0.1",
    `dir ${directory.path}`,
    "maxmemory 100mb",
    "requirepass old",
    "user same on >secret ~* +@all",
    "user app on >first ~* +@all",
    "user gone on >secret ~* +@all",
  ];
  Deno.writeTextFileSync(path, lines.join("\n"));
  await using server = new ServerMachine([path]);
  const changes = [
    "AUTH old",
    "CONFIG SET maxmemory 500mb slowlog-max-len 7 notify-keyspace-events Ex requirepass new loglevel debug",
    'ACL SETUSER app resetpass >second "(~other +get)"',
    "ACL DELUSER gone",
    "CONFIG REWRITE",
  ];
  assertEquals(await server.ask(...changes), "+OK +OK +OK :1 +OK");
  await server.ask("GET / HTTP/1.1").catch(() => {});
  await server.process.errorLine(/ debug redis: .*sent HTTP/);
  assert(
    Deno.readTextFileSync(path).includes("\nrequirepass new\nuser same on >secret ~* +@all\nuser app on "),
  );

  await server.process.kill();
  server.start();
  for (const login of ["old", "app first", "gone secret"]) {
    assertMatch(await server.ask(`AUTH ${login}`), /^-WRONGPASS/);
  }
  assertEquals(await server.ask("AUTH app second", "AUTH same secret"), "+OK +OK");
  assertMatch(
    await server.ask("AUTH new", "CONFIG GET maxmemory notify* slowlog-max-len"),
    /^\+OK .* 524288000 .* xE .* 7$/,
  );

  // A password that the file cannot hold must not leave it without one.
  assertMatch(
    await server.ask("AUTH new", 'CONFIG SET requirepass "p\\xe4ss"', "CONFIG REWRITE"),
    /^\+OK \+OK -ERR .*requirepass is not UTF-8/,
  );
  assert(Deno.readTextFileSync(path).includes("\nrequirepass new\n"));
  assertEquals(
    await server.ask('AUTH "p\\xe4ss"', "CONFIG SET requirepass text", "CONFIG REWRITE"),
    "+OK +OK +OK",
  );
});

Deno.test("config: repl-timeout drops the link to a silent source", async () => {
  // The kernel accepts the connection, and nobody ever replies.
  using source = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const endpoint = { kind: "redis", host: "127.0.0.1", port: source.addr.port, silentSecondsMax: () => 1 };
  using link = new PsyncLink(systemPsyncPorts(1000), endpoint as Endpoint, () => Promise.resolve());
  await assertRejects(() => link.handshake(undefined), KvError, "it was silent for 1 s");
});
