/** ZooKeeper as operators set it up: on IPv6, with its own session limits, with another CA, or requiring a login. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { reached } from "./contract.ts";
import { temporaryEnsemble } from "./ensemble.ts";
import { Proxy } from "./proxy.ts";
import { OpenSsl, SERVER } from "../unit/tls/openssl.ts";
import { TestAuthority } from "../unit/rpc/certificates.ts";
import { SessionLoop } from "../../core/cluster/session.ts";
import { CoordinatorError, type Session } from "../../core/coordination/coordinator.ts";
import { zookeeperCoordinator, type ZooKeeperOptions } from "../../core/coordination/zookeeper.ts";
import { Certificates } from "../../core/tls/certificates.ts";
import type { Config } from "../../core/platform/config.ts";
import type { World } from "../../core/platform/ports.ts";
import { systemClock, systemRandom } from "../../core/platform/system.ts";
import { needs } from "../runner/tools.ts";
import { javaCommand, OPTION_VARIABLES } from "../../core/host/zookeeper/java.ts";

function options(server: string, logged: string[] = []): ZooKeeperOptions {
  return {
    servers: [server],
    sessionTimeoutMs: 30_000,
    callTimeoutMs: 10_000,
    clock: systemClock,
    random: systemRandom,
    log: (_, message, fields) => void logged.push([message, ...Object.values(fields ?? {})].join(" ")),
  };
}

Deno.test(
  "ZooKeeper: on IPv6, and with a shorter session than was asked for",
  needs("zookeeper", "ipv6"),
  async () => {
    await using ensemble = await temporaryEnsemble(1);
    let address: string;
    {
      await using proxy = new Proxy([ensemble.addresses], "::1");
      address = proxy.address;
      let skippedMs = 0;
      const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
      const settings = { ...options(address), clock };
      const opened = Promise.withResolvers<Session>();
      const loop = new SessionLoop(
        {
          world: settings as unknown as World,
          coordinator: zookeeperCoordinator(settings),
          config: { ...settings, root: "/kv" } as unknown as Config,
        },
        60_000,
        { pass: (session) => Promise.resolve(opened.resolve(session)), ended: () => {} },
      );
      loop.wake();
      const session = await opened.promise;
      assert(loop.mayLive);
      proxy.cut(true);
      await reached(session, "suspended");
      // With tickTime=500, ZooKeeper grants at most 10 s.
      skippedMs = 10_000;
      assert(!loop.mayLive);
      await loop.stop();
    }
    await assertRejects(
      () => zookeeperCoordinator(options(address)).open(),
      CoordinatorError,
      "connection refused",
    );
  },
);

Deno.test(
  "ZooKeeper: a server with another subject than the others logs that at once",
  needs("zookeeper", "openssl", "ipv6"),
  async () => {
    using ssl = new OpenSsl();
    ssl.make("ca");
    for (const name of ["db1", "db2"]) ssl.make(name, { by: "ca", extensions: SERVER });
    ssl.make("zookeeper", { by: "ca", extensions: "subjectAltName=IP:127.0.0.1" });
    await using ensemble = await temporaryEnsemble(1, ssl.install("zookeeper", ["ca"], ["zookeeper"]));
    const logged: string[] = [];
    const open = (name: string, address = ensemble.addresses) => {
      const settings = options(address, logged);
      const certificates = new Certificates(ssl.install(name, ["ca"], [name]), settings);
      certificates.close();
      return zookeeperCoordinator({ ...settings, certificates }).open();
    };
    const first = await open("db1");
    const second = await open("db2");
    await first.ensurePath("/kv");
    for (let i = 0; i < 2; i++) await assertRejects(() => second.get("/kv"), CoordinatorError, '"CN=db2"');
    assertEquals(logged.length, 1);
    assertMatch(logged[0]!, /All servers of a cluster need the same subject/);
    await Promise.all([first.close(), second.close()]);
    await using elsewhere = new Proxy([ensemble.addresses], "::1");
    await assertRejects(() => open("db1", elsewhere.address), CoordinatorError, "altnames");
    await assertRejects(
      () => zookeeperCoordinator(options(ensemble.addresses)).open(),
      CoordinatorError,
      "require TLS",
    );
  },
);

Deno.test(
  "ZooKeeper: during a CA rotation it accepts the certificates of both CAs of kv cert",
  needs("zookeeper"),
  async () => {
    using before = await TestAuthority.make();
    using after = await TestAuthority.make();
    const both = [before, after].map((ca) => ca.open("node").pems.ca).join("");
    for (const ca of [before, after]) Deno.writeTextFileSync(`${ca.directory}/node/ca.crt`, both);
    await using ensemble = await temporaryEnsemble(1, `${after.directory}/node`);
    for (const ca of [before, after]) {
      const session = await zookeeperCoordinator({
        ...options(ensemble.addresses),
        certificates: ca.open("node"),
      }).open();
      await session.ensurePath("/kv");
      assertEquals(await session.children("/kv"), []);
      await session.close();
    }
  },
);

Deno.test("ZooKeeper: a server that never completes the TLS handshake times out", async () => {
  using ca = await TestAuthority.make();
  using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const coordinator = zookeeperCoordinator({
    ...options(`127.0.0.1:${silent.addr.port}`),
    callTimeoutMs: 200,
    certificates: ca.open("node"),
  });
  await assertRejects(() => coordinator.open(), CoordinatorError, "no reply within");
});

Deno.test("ZooKeeper: one that requires a login is refused by name", needs("zookeeper"), async () => {
  await using ensemble = await temporaryEnsemble(1);
  const server = ensemble.server(1);
  await server.stop();
  const command = await javaCommand(server.directory);
  const login = ["-Dzookeeper.enforce.auth.enabled=true", "-Dzookeeper.enforce.auth.schemes=digest"];
  server.start({ ...command, args: [...login, ...command.args] }, ensemble.servers);
  await ensemble.start();
  const logged: string[] = [];
  const session = await zookeeperCoordinator(options(ensemble.addresses, logged)).open();
  await assertRejects(() => session.get("/kv"), CoordinatorError, "requires a login");
  assertMatch(logged.join(), /requires a login \(SASL or digest\) for every session/);
  await session.close();
});

Deno.test(
  "ZooKeeper: it starts although the host has options for Java that contradict kv's",
  needs("zookeeper"),
  async () => {
    for (const name of OPTION_VARIABLES) Deno.env.set(name, "-XX:+UseG1GC");
    const restore = () => OPTION_VARIABLES.forEach((name) => Deno.env.delete(name));
    await using ensemble = await temporaryEnsemble(1).finally(restore);
    assertEquals(await ensemble.server(1).mode(), "standalone");
  },
);
