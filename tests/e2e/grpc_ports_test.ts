/** Each restriction of the Redis port, at every other port: the node's, the master's, HTTP's and the Sentinel's. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { eventually, KvProcess, runKv, type RunResult, settles, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine, settledOwner } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";
import { redisCli } from "./redis/programs.ts";
import { needs } from "../runner/tools.ts";

function withPassword(password: string, ...args: string[]): Promise<RunResult> {
  return runKv(args, { via: ["env", `KV_REDIS_PASSWORD=${password}`] });
}

function operatorPassword(dir: string): string {
  return Deno.readTextFileSync(`${dir}/kv-server/operator-password`).trim();
}

async function makeCertificates(dir: string): Promise<void> {
  for (const words of [["ca"], ["node"]]) await runKv(["cert", ...words, "--dir", `${dir}/certs`]);
}

const TLS_FILES =
  "--tls-cert-file certs/node/tls.crt --tls-key-file certs/node/tls.key --tls-ca-cert-file certs/ca.crt";

/** The directives of each restriction. PORT stands for a free one. A stranger may know the password `known`. */
const RESTRICTIONS = {
  "a Unix socket": "--port 0 --unixsocket kv.sock --unixsocketperm 700",
  "a Unix socket and a password": "--port 0 --unixsocket kv.sock --unixsocketperm 700 --requirepass known",
  "client certificates": `--port 0 --tls-port PORT ${TLS_FILES} --requirepass known`,
  "a default user that is off": "--port PORT --user default off --user app on >pw ~* +@all",
  "a default user with other keys": "--port PORT --user default on nopass ~app:* +@all",
};

for (const [name, line] of Object.entries(RESTRICTIONS)) {
  Deno.test(`own ports: ${name} keeps a stranger out at each`, async () => {
    await using directory = await TempDirectory.make();
    const dir = directory.path;
    if (line.includes("--tls-port")) await makeCertificates(dir);
    const [node, http] = [freePort(), freePort()].map((port) => `127.0.0.1:${port}`) as [string, string];
    const directives = line.replace("PORT", `${freePort()}`).split(" ");
    const sentinel = line.includes("--port PORT") ? freePort() : 0;
    const flags = ["--dir", dir, "--addr", node, "--http", http, "--sentinel-port", `${sentinel}`];
    await using server = new ServerMachine([...flags, "--bind", "127.0.0.1", ...directives]);
    await server.process.ready("redis");
    await server.process.errorLine(/KV_REDIS_PASSWORD=\$\(cat \S+\/operator-password\)/);
    assertEquals(Deno.statSync(`${dir}/kv-server/operator-password`).mode! & 0o777, 0o600);
    const asOperator = (...args: string[]) => withPassword(operatorPassword(dir), ...args, "--addr", node);
    assertEquals((await asOperator("put", "session", "private")).code, 0);
    const master = await eventually("the master is listed", async () => {
      return /^master (\S+)/m.exec((await asOperator("status", "--verbose")).out)?.[1];
    });

    const password = line.includes("known") ? "known" : "";
    for (const address of [node, master]) {
      const { out, err } = await withPassword(password, "get", "session", "--addr", address);
      assertEquals(out, "");
      assertMatch(err, /operator's password|may not/);
    }
    assertMatch(
      (await withPassword(password, "put", "session", "x", "--addr", node)).err,
      /operator's password|may not/,
    );
    const headers = { authorization: `Bearer ${password}` };
    const response = await fetch(`http://${http}/console/key.json?key=session`, { headers });
    assert([401, 403].includes(response.status), await response.text());
    if (sentinel > 0) {
      assertMatch(await redisReplies(`127.0.0.1:${sentinel}`, "GET session"), /^-(ERR|NOAUTH)/);
    }
    assertEquals((await runKv(["health", "--addr", node])).code, 0);
    assertEquals((await asOperator("get", "session")).out.trim(), "private");
  });
}

Deno.test("gRPC ports: the operator's password outlasts a restart, and a flag opens the ports", async () => {
  await using directory = await TempDirectory.make();
  const node = `127.0.0.1:${freePort()}`;
  const flags = ["--dir", directory.path, "--addr", node, "--port", "0", "--unixsocket", "kv.sock"];
  await using server = new ServerMachine(flags);
  await server.process.ready("redis");
  const password = operatorPassword(directory.path);
  await server.stop();
  server.args = [...flags, "--open-own-ports"];
  server.start();
  await server.process.ready("redis");
  assertEquals(operatorPassword(directory.path), password);
  assertEquals((await runKv(["put", "a", "1", "--addr", node])).code, 0);
  assert(!server.process.err.includes(password));
});

Deno.test("gRPC ports: a password that was given as a hash opens them after its first use", async () => {
  await using directory = await TempDirectory.make();
  const node = `127.0.0.1:${freePort()}`;
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode("pw"))).toHex();
  const user = ["--user", "default", "on", `#${hash}`, "~*", "&*", "+@all"];
  const flags = ["--dir", directory.path, "--addr", node, "--port", `${freePort()}`, "--bind", "127.0.0.1"];
  await using server = new ServerMachine([...flags, ...user]);
  await server.process.ready("redis");
  assertMatch((await runKv(["put", "a", "1", "--addr", node])).err, /operator's password/);
  assertEquals(await server.ask("AUTH pw", "SET a 2"), "+OK +OK");
  await settles("the password is known", async () => {
    assertEquals((await withPassword("pw", "get", "a", "--addr", node)).out.trim(), "2");
  });
});

Deno.test(
  "gRPC ports: with TLS, a token needs a certificate if the Redis port asks for one",
  needs("redis"),
  async () => {
    await using directory = await TempDirectory.make();
    const dir = directory.path;
    await makeCertificates(dir);
    Deno.mkdirSync(`${dir}/public`);
    Deno.copyFileSync(`${dir}/certs/ca.crt`, `${dir}/public/ca.crt`);
    const node = `127.0.0.1:${freePort()}`;
    const port = `${freePort()}`;
    await using server = new ServerMachine([
      ...["--dir", dir, "--addr", node, "--tls", `${dir}/certs/node`, "--bind", "127.0.0.1"],
      ...["--port", "0", "--tls-port", port, "--user", "app", "on", ">pw", "~*", "&*", "+@all"],
    ]);
    await server.process.ready("redis");
    const identity = ["--cert", `${dir}/certs/node/tls.crt`, "--key", `${dir}/certs/node/tls.key`];
    const login = [
      "-p",
      port,
      "--tls",
      "--cacert",
      `${dir}/certs/ca.crt`,
      ...identity,
      "--user",
      "app",
      "--pass",
      "pw",
    ];
    const byToken = () =>
      runKv(["get", "a", "--addr", node, "--tls", `${dir}/public`], { via: ["env", "KV_TOKEN=app:pw"] });
    assertEquals(await redisCli([...login, "set", "a", "1"]), "OK");
    assertMatch((await byToken()).err, /needs a client certificate/);
    assertEquals(await redisCli([...login, "config", "set", "tls-auth-clients", "no"]), "OK");
    assertEquals((await byToken()).out.trim(), "1");
  },
);

Deno.test("gRPC ports: the password of kv up guards them too", async () => {
  await using directory = await TempDirectory.make();
  const master = `127.0.0.1:${freePort()}`;
  const flags = [
    "--dir",
    directory.path,
    "--addr",
    master,
    "--masters",
    "1",
    "--redis",
    "127.0.0.1:",
    "--http",
    "127.0.0.1:",
  ];
  await using up = new KvProcess(["up", ...flags], { via: ["env", "KV_REDIS_PASSWORD=pw"] });
  assertEquals(await redisReplies(await up.ready("redis"), "AUTH pw", "SET a 1"), "+OK +OK");
  assertMatch((await runKv(["get", "a", "--addr", master])).err, /password is needed/);
  assertEquals((await withPassword("pw", "get", "a", "--addr", master)).out.trim(), "1");
});

Deno.test(
  "gRPC ports: an empty machine joins a restricted cluster by the operator's file",
  needs("zookeeper"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await TempDirectory.make());
    const hosts = [1, 2, 3].map(ownHost);
    const users = "--user default off --user app on >pw ~* +@all".split(" ");
    const machines = hosts.map((host) =>
      stack.use(
        new ServerMachine(["--bind", host, "--dir", `${path}/${host}`, "--peers", hosts.join(), ...users]),
      )
    );
    await Promise.all(machines.map(({ process }) => process.ready("redis")));
    await settles(
      "a write",
      async () => assertEquals(await machines[0]!.ask("AUTH app pw", "SET a 1"), "+OK +OK"),
    );
    for (const host of hosts) {
      assertMatch(
        (await runKv(["get", "a", "--addr", host])).err,
        /operator's password/,
      );
    }
    const password = operatorPassword(`${path}/${hosts[0]}`);
    Deno.env.set("KV_REDIS_PASSWORD", password);
    await settledOwner(hosts).finally(() => Deno.env.delete("KV_REDIS_PASSWORD"));

    const last = machines[2]!;
    const store = `${path}/${hosts[2]}/kv-server`;
    await last.stop();
    Deno.removeSync(store, { recursive: true });
    Deno.mkdirSync(store);
    Deno.writeTextFileSync(`${store}/operator-password`, password);
    last.start();
    await settles("a read", async () => assertEquals(await last.ask("AUTH app pw", "GET a"), "+OK $1 1"));
  },
);
