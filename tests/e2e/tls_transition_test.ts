/** A standalone server turns TLS on. long/tls_transition_test.ts does that in clusters. */

import { assertEquals, assertMatch, assertNotEquals, assertNotMatch } from "@std/assert";
import { freePort } from "./harness/ports.ts";
import { runKv, settles, TempDirectory } from "./harness/process.ts";
import { ownHost, ServerMachine } from "./harness/servers.ts";
import { makeCertificates, plainCall, plainConnection, plainHttp } from "./harness/tls_transition.ts";
import { redisReplies } from "./redis/inline.ts";
import { loginToken } from "../../core/platform/password.ts";
import { tokenOfPassword } from "../../core/platform/password_hash.ts";

async function prepare(stack: AsyncDisposableStack) {
  const { path } = stack.use(await TempDirectory.make());
  const [redis, addr, http] = [1, 2, 3].map(() => `127.0.0.1:${freePort()}`) as [string, string, string];
  const flags = [
    "--bind",
    "127.0.0.1",
    "--port",
    redis.split(":")[1]!,
    "--addr",
    addr,
    "--http",
    http,
    "--dir",
    path,
  ];
  const certificates = await makeCertificates(path);
  const kv = (...args: string[]) => runKv([...args, "--addr", addr, "--tls", certificates.node]);
  let server: ServerMachine | undefined;
  const restart = async (...more: string[]) => {
    await server?.stop();
    server = stack.use(new ServerMachine([...flags, ...more]));
    await server.process.ready("redis");
    return server;
  };
  return { path, redis, addr, metrics: `http://${http}/metrics`, flags, kv, restart, ...certificates };
}

Deno.test("TLS transition: plain callers keep their rights until the end, which is final", async () => {
  await using stack = new AsyncDisposableStack();
  const { path, redis, addr, metrics, flags, kv, restart, node, ca, transition } = await prepare(stack);
  const password = ["--requirepass", "pw"];
  const operatorPassword = () => Deno.readTextFileSync(`${path}/kv-server/operator-password`);
  const plainRights = async () => [
    await plainCall(addr),
    await plainCall(addr, tokenOfPassword("pw")),
    await plainCall(addr, tokenOfPassword("wrong")),
    await plainCall(addr, loginToken("app", "secret")),
    await plainHttp(metrics),
    await plainHttp(metrics, "pw"),
    await plainHttp(metrics.replace("metrics", "console/keys.json")),
    await plainHttp(metrics.replace("metrics", "console/keys.json"), "pw"),
    await redisReplies(redis, "GET a", "AUTH app secret", "GET a", "GET b"),
  ];
  await restart(...password);
  await redisReplies(redis, "AUTH pw", "SET a 1", "ACL SETUSER app on >secret ~a +@all");
  const before = { rights: await plainRights(), operatorPassword: operatorPassword() };
  assertEquals(before.rights.filter((right) => right === "admitted" || right === 200).length, 3);

  await restart(...password, ...transition);
  assertEquals(await plainRights(), before.rights);
  assertEquals(await redisReplies({ address: redis, ca }, "AUTH pw", "GET a"), "+OK $1 1");
  assertMatch((await kv("status")).out, /in its transition to TLS.* kv admin require-tls/);
  const connection = await plainConnection(addr);

  const ended = await kv("admin", "require-tls");
  assertEquals(ended.code, 0, ended.err);
  await connection.closed;
  assertNotEquals(operatorPassword(), before.operatorPassword);
  assertMatch((await kv("status")).out, /Redis clients may still connect without/);
  const assertEnded = async () => {
    assertMatch(await plainCall(addr, tokenOfPassword("pw")), /it uses TLS/);
    assertEquals(await plainHttp(metrics, "pw"), 0);
    assertEquals(await redisReplies(redis, "AUTH pw", "GET a"), "+OK $1 1");
  };
  await assertEnded();
  const server = await restart(...password, ...transition);
  await assertEnded();

  await server.stop();
  assertMatch((await runKv(["server", ...flags, ...password])).err, /this cluster requires TLS/);
  server.args = [...flags, ...password, "--tls", node];
  server.start();
  await server.process.errorLine(/the stage of TLS has changed.*only/);
  await restart(...password, ...transition);
  assertNotMatch(await redisReplies(redis, "AUTH pw", "GET a").catch(() => ""), /OK/);
  assertEquals(await redisReplies({ address: redis, ca }, "AUTH pw", "GET a"), "+OK $1 1");
});

Deno.test("TLS transition: the setting opens nothing in a cluster that has always had TLS", async () => {
  await using stack = new AsyncDisposableStack();
  const { redis, addr, metrics, restart, node, ca, transition } = await prepare(stack);
  await (await restart("--tls", node)).process.errorLine(/the stage of TLS has changed.*only/);
  const server = await restart(...transition);
  await server.process.errorLine(/tlsTransition has no effect/);
  assertMatch(await plainCall(addr), /it uses TLS/);
  assertEquals(await plainHttp(metrics), 0);
  assertNotMatch(await redisReplies(redis, "SET a 1").catch(() => ""), /OK/);
  assertMatch(await redisReplies({ address: redis, ca }, "SET a 1"), /^-NOAUTH/);
});

Deno.test("TLS transition: a server that cannot learn the stage opens nothing at its Redis port", async () => {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const { ca, transition } = await makeCertificates(path, [ownHost(1)]);
  const port = freePort();
  const address = `${ownHost(1)}:${port}`;
  const place = ["--bind", ownHost(1), "--port", `${port}`, "--dir", path];
  const cluster = ["--peers", [1, 2, 3].map(ownHost).map((host) => `${host}:${port}`).join()];
  const deadZooKeeper = ["--zk", `127.0.0.1:${freePort()}`];
  const server = stack.use(new ServerMachine([...place, ...cluster, ...deadZooKeeper, ...transition]));
  const assertLoading = async () => assertMatch(await redisReplies({ address, ca }, "GET a"), /^-LOADING/);
  await settles("the port opens", assertLoading);
  const withoutLogin = redisReplies({ address, ca }, "CONFIG GET dir").catch(() => "");
  assertNotMatch(await redisReplies(address, "GET a").catch(() => ""), /LOADING/);
  await assertLoading();
  await server.process.kill();
  assertEquals(await withoutLogin, "", "the command waits for the cluster's users");
});

Deno.test("TLS transition: a new server with the setting serves plain clients at once", async () => {
  await using stack = new AsyncDisposableStack();
  const { redis, restart, transition } = await prepare(stack);
  await restart(...transition);
  assertEquals(await redisReplies(redis, "SET a 1"), "+OK");
});

Deno.test("TLS transition: without a password, clients go on, and the transition can be called off", async () => {
  await using stack = new AsyncDisposableStack();
  const { redis, addr, restart, transition } = await prepare(stack);
  await restart();
  await (await restart(...transition)).process.errorLine(/the stage of TLS has changed.*transition/);
  assertEquals(await redisReplies(redis, "SET a 1"), "+OK");
  assertMatch((await runKv(["admin", "require-tls", "--addr", addr])).err, /this needs TLS/);
  await restart();
  await settles(
    "the note goes",
    async () => assertNotMatch((await runKv(["status", "--addr", addr])).out, /TLS/),
  );
  assertEquals(await redisReplies(redis, "GET a"), "$1 1");
});

Deno.test("TLS transition: the safeguards of a server without TLS still apply", async () => {
  await using directory = await TempDirectory.make();
  const { transition } = await makeCertificates(directory.path);
  const errorOf = async (...args: string[]) => (await runKv(args, { cwd: directory.path })).err;
  const peers = ["--bind", "0.0.0.0", "--advertise", ownHost(1), "--peers", [1, 2, 3].map(ownHost).join()];
  const port = ["--port", `${freePort()}`];
  const master = [
    "--addr",
    `0.0.0.0:${freePort()}`,
    "--advertise",
    ownHost(1),
    "--zk",
    `127.0.0.1:${freePort()}`,
  ];
  assertMatch(
    await errorOf("server", ...port, ...peers, ...transition),
    /TLS already, remove.*keep --insecure/,
  );
  assertMatch(await errorOf("master", ...master, ...transition), /keep --insecure/);
  assertMatch(
    await errorOf("server", ...port, "--tls-transition", "yes"),
    /tlsTransition needs certificates/,
  );
});
