/** A standalone `kv server` for the clients of Sentinel and of Redis Cluster. long/clients_test.ts has more libraries. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { KvProcess, runKv, TempDirectory } from "./harness/process.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { startLibraries } from "./redis/programs.ts";

Deno.test("clients: a standalone server names itself, with the port for the client's kind of connection", async () => {
  await using directory = await TempDirectory.make();
  const certs = `${directory.path}/certs`;
  for (const kind of ["ca", "node"]) assertEquals((await runKv(["cert", kind, "--dir", certs])).code, 0);
  const [port, tlsPort, sentinelPort] = [1, 2, 3].map(() => freePort());
  await using server = new ServerMachine([
    ...["--dir", directory.path, "--bind", "127.0.0.1", "--port", `${port}`, "--requirepass", "secret"],
    ...["--tls-port", `${tlsPort}`, "--tls-auth-clients", "no"],
    ...["--tls-cert-file", `${certs}/node/tls.crt`, "--tls-key-file", `${certs}/node/tls.key`],
    ...["--sentinel-port", `${sentinelPort}`, "--cluster-enabled", "yes", "--redis-version", "8.4"],
  ]);
  assertMatch(await server.ask("AUTH secret", "INFO"), /redis_version:8\.4\.0 .*role:master /);
  assertMatch(await server.ask("AUTH secret", "CLUSTER SLOTS"), new RegExp(` 127.0.0.1 :${port} `));
  const overTls = { address: `127.0.0.1:${tlsPort}`, ca: Deno.readTextFileSync(`${certs}/ca.crt`) };
  assertMatch(
    await redisReplies(overTls, "AUTH secret", "CLUSTER SLOTS"),
    new RegExp(` 127.0.0.1 :${tlsPort} `),
  );
  assertMatch(
    await redisReplies(`127.0.0.1:${sentinelPort}`, "PING", "SENTINEL get-master-addr-by-name mymaster"),
    new RegExp(`^\\+PONG .* 127.0.0.1 \\S+ ${port}$`),
  );
  assertMatch(await server.ask("AUTH secret", "SENTINEL masters"), /^\+OK -ERR unknown command/);
  await server.stop();
});

Deno.test("clients: a node of a Redis Cluster does not start as kv, nor a Sentinel port that is the Redis port", async () => {
  await using directory = await TempDirectory.make();
  const port = `${freePort()}`;
  const command = ["server", "--dir", directory.path, "--port", port];
  Deno.writeTextFileSync(`${directory.path}/nodes.conf`, "vars currentEpoch 3 lastVoteEpoch 0\n");
  assertMatch((await runKv([...command, "--cluster-enabled", "yes"])).err, /nodes\.conf .* kv import/);
  assertMatch((await runKv([...command, "--sentinel-port", port])).err, new RegExp(`:${port}\\b`));
});

Deno.test("clients: kv redis takes the version that it reports as a flag", async () => {
  const command = ["redis", "--listen", "127.0.0.1:", "--addr", `127.0.0.1:${freePort()}`];
  assertMatch((await runKv([...command, "--redis-version", "eight"])).err, /--redis-version takes a version/);
  await using proxy = new KvProcess([...command, "--redis-version", "8.4"]);
  assertMatch(await redisReplies(await proxy.ready("redis"), "HELLO"), / 8\.4\.0 /);
});

Deno.test("clients: at the shard ports, Socket.IO's adapters count their servers", async () => {
  await using directory = await TempDirectory.make();
  const port = freePort();
  await using server = new ServerMachine([
    ...["--dir", directory.path, "--bind", "127.0.0.1", "--port", `${freePort()}`],
    ...["--shards", "3", "--shard-port", `${port}`],
  ]);
  await server.process.ready("redis");
  await using program = startLibraries("socket_io.mjs", JSON.stringify({ hosts: ["127.0.0.1"], port }));
  assertEquals(await program.ended(), 0, program.out + program.err);
  assertEquals(program.out.match(/^ok /gm)?.length, 4);
});
