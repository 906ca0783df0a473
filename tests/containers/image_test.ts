/** The image on a real engine: in the place of Redis' image, as a container's first process, and within small limits. */

import { assert, assertEquals, assertMatch, assertNotMatch, assertStringIncludes } from "@std/assert";
import { runKv, settles } from "../e2e/harness/process.ts";
import { needs } from "../runner/tools.ts";
import { runCompose } from "./compose.ts";
import { Container, startPeers } from "./container.ts";
import { Engine, IMAGE, STANDALONE_IMAGE } from "./engine.ts";

const OPEN = ["--protected-mode", "no"];
const WARNING = /^warning: this server has no password/m;

/** Debian's redis-check-rdb is Redis' server under another name. It writes both kinds of files, as that image's user. */
async function volumeOfRedis(engine: Engine): Promise<string> {
  const volume = `--volume=kv-test-${crypto.randomUUID()}:/data`;
  const script =
    `chown 999:999 /data; chmod 755 /data; umask 077; echo 'appendonly yes' > own.conf; chown 999 own.conf
    exec setpriv --reuid=999 --regid=999 --clear-groups bash -c 'exec -a redis-server redis-check-rdb --appendonly yes'`;
  await using redis = await Container.run(engine, [volume, IMAGE, "sh", "-c", script]);
  await settles("Redis serves", async () => assertEquals(await redis.cli("SET", "from", "redis"), "OK"), 500);
  await redis.cli("SAVE");
  assertEquals(await redis.stop(), 0);
  return volume;
}

const STEPS: Readonly<Record<string, (engine: Engine) => Promise<void>>> = {
  async "every form of command serves a volume of Redis to other hosts"(engine) {
    for (
      const words of [
        ["redis-server"],
        ["valkey-server", "--appendonly", "yes"],
        ["--save", "60", "1"],
        ["own.conf"],
      ]
    ) {
      await using server = await Container.healthy(engine, [
        await volumeOfRedis(engine),
        IMAGE,
        ...words,
        ...OPEN,
      ]);
      assertEquals([await server.askFromOutside("GET", "from"), await server.user()], ["redis", "999"]);
      assertMatch(await server.askFromOutside("SENTINEL", "masters"), /^ERR unknown command/);
      assertMatch(await server.log(), WARNING);
      assertEquals(await server.stop(), 0);
    }
  },

  async "the default command serves that volume too, and either form goes on from the other"(engine) {
    const volume = await volumeOfRedis(engine);
    await engine.docker("run", "--rm", volume, IMAGE, "sh", "-c", "rm -r appendonlydir");
    await using first = await Container.healthy(engine, [volume, STANDALONE_IMAGE]);
    assertMatch(await first.askFromOutside("GET", "from"), /DENIED/);
    assertEquals(await first.cli("APPEND", "from", "!"), "6");
    assertEquals(await first.stop(), 0);
    await using second = await Container.healthy(engine, [volume, IMAGE, "redis-server"]);
    assertEquals(await second.cli("GET", "from"), "redis!");
    assertMatch(await second.askFromOutside("GET", "from"), /DENIED/);
  },

  async "a shell starts it with a password, which no process shows, and the checks pass at any port"(engine) {
    const password = `it's "$a" \\ secret`;
    const script = 'exec redis-server --port 7000 --requirepass "$REDISCLI_AUTH"';
    await using server = await Container.healthy(engine, [
      `--env=REDISCLI_AUTH=${password}`,
      IMAGE,
      "sh",
      "-c",
      script,
    ]);
    assertEquals(
      await server.sh("redis-cli -p 7000 ping; valkey-cli -p 7000 ping; kv health"),
      "PONG\nPONG\nready",
    );
    assertNotMatch(await server.sh("cat /proc/[0-9]*/cmdline"), /secret/);
    assertNotMatch(await server.log(), WARNING);
  },

  async "kv's own commands keep their user and their defaults"(engine) {
    await using server = await Container.healthy(engine, [IMAGE, "server"]);
    assertEquals(await server.user(), "65534");
    assertMatch(await server.askFromOutside("PING"), /DENIED/);
    assertMatch(
      await engine.docker("run", "--rm", "--env=XDG_CACHE_HOME=/tmp", IMAGE, "--version"),
      /^kv \d/,
    );
    assertMatch(
      await engine.docker("run", "--rm", IMAGE, "redis-server", "--version"),
      /^Redis server v=\d.* kv=\d/,
    );
    assertEquals((await engine.attempt(`docker run --rm ${IMAGE} server --no-such-flag`)).code, 2);
  },

  async "it is healthy as any user, without capabilities, on a read-only root"(engine) {
    await using server = await Container.healthy(engine, [
      "--user=1000680000",
      "--read-only",
      "--cap-drop=ALL",
      IMAGE,
    ]);
    assertEquals([await server.cli("SET", "a", "1"), await server.user()], ["OK", "1000680000"]);
    await engine.docker("kill", server.id);
    await engine.docker("start", server.id);
    await server.becomesHealthy();
  },

  async "orphans are reaped, and SIGINT stops the server gracefully"(engine) {
    await using server = await Container.healthy(engine, ["--stop-signal=SIGINT", STANDALONE_IMAGE]);
    const orphan = await server.sh("sleep 0.2 >/dev/null & echo $!");
    await settles("the orphan is gone", () => server.sh(`test ! -e /proc/${orphan}`), 500);
    assertEquals(await server.stop(), 0);
    assertStringIncludes(await server.log(), "shutting down");
  },

  async "it serves on a kernel without IPv6"(engine) {
    const AF_INET6 = 10;
    const EAFNOSUPPORT = 97;
    const args = [{ index: 0, op: "SCMP_CMP_EQ", value: AF_INET6 }];
    const syscalls = [{ names: ["socket"], args, action: "SCMP_ACT_ERRNO", errnoRet: EAFNOSUPPORT }];
    const profile = `${engine.workspace}/no-ipv6.json`;
    Deno.writeTextFileSync(profile, JSON.stringify({ defaultAction: "SCMP_ACT_ALLOW", syscalls }));
    await using server = await Container.healthy(engine, [
      `--security-opt=seccomp=${profile}`,
      "--env=KV_REDIS_PASSWORD=secret",
      IMAGE,
    ]);
    assertMatch(await server.askFromOutside("PING"), /NOAUTH/);
    assertStringIncludes(await server.log(), "http://0.0.0.0:9780/");
  },

  async "a front end without a cluster is not healthy"(engine) {
    await using proxy = await Container.run(engine, [STANDALONE_IMAGE, "redis"]);
    await settles("it listens", async () => assertMatch(await proxy.log(), /^ready redis/m), 500);
    assertMatch(await proxy.sh("kv-health 2>&1 || echo $?"), /^not ready: the server is starting.*\s+1$/);
  },

  async "a standalone server holds its keys in 192 MiB, under load and health checks"(engine) {
    await using server = await Container.healthy(engine, [...limitedTo(192), IMAGE]);
    await server.load(350_000);
    assertEquals(await server.stop(), 0);
  },

  async "three servers hold in 288 MiB each, with TLS, and with only IPv6"(engine) {
    const certs = `${engine.workspace}/certs`;
    for (const kind of ["ca", "node"]) assertEquals((await runKv(["cert", kind, "--dir", certs])).code, 0);
    await engine.run('chmod -R a+rX "$1"', certs);
    const options = [...limitedTo(288), `--volume=${certs}/node:/tls:ro`, "--env=KV_REDIS_PASSWORD=secret"];
    await using peers = await startPeers(engine, options, ["--tls=/tls"]);
    await peers.servers[0]!.load(100_000, ["--tls", "--insecure", "-a", "secret"]);
    await peers.assertHealthy("KV_TLS=/tls");
  },

  async "three servers hold in 512 MiB each"(engine) {
    await using peers = await startPeers(engine, limitedTo(512), ["--insecure"]);
    await peers.servers[0]!.load(500_000);
    await peers.assertHealthy();
  },

  async "the images are small"(engine) {
    const megabytes = async (image: string) =>
      Number(await engine.docker("run", "--rm", image, "sh", "-c", "du -sxm / | cut -f 1"));
    const full = await megabytes(IMAGE);
    const standalone = await megabytes(STANDALONE_IMAGE);
    assert(full < 430 && standalone < 240, `${full} and ${standalone} MiB`);
  },
};

/** The health check runs far more often than by default, so that it meets every peak of the server. */
function limitedTo(mebibytes: number): string[] {
  return [`--memory=${mebibytes}m`, `--memory-swap=${mebibytes}m`, "--health-interval=1s"];
}

Deno.test("image", needs("packed", "engine"), async (t) => {
  await using engine = await Engine.start();
  for (const [name, step] of Object.entries(STEPS)) await t.step(name, () => step(engine));
  await t.step("the compose file", () => runCompose(engine));
});
