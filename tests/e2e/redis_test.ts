/** The Redis port of `kv up` and `kv redis`: its address, TLS and users. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { portOf, redisCli } from "./redis/programs.ts";
import { needs } from "../runner/tools.ts";

async function startUp(stack: AsyncDisposableStack, ...flags: string[]) {
  const { path } = stack.use(await TempDirectory.make());
  const shape = [
    "--masters",
    "1",
    "--standbys",
    "0",
    "--msn",
    "13",
    "--addr",
    "127.0.0.1:",
    "--http",
    "127.0.0.1:",
  ];
  const up = stack.use(new KvProcess(["up", "--dir", path, ...shape, ...flags]));
  const addr = await up.ready("master");
  const port = portOf(await up.ready("redis"));
  await up.errorLine(/^kv is ready/);
  return { up, path, addr, port };
}

Deno.test("kv up and kv redis without TLS", needs("redis"), async (t) => {
  await using stack = new AsyncDisposableStack();
  try {
    stack.use(Deno.listen({ hostname: "127.0.0.1", port: 6379 }));
  } catch (error) {
    if (!(error instanceof Deno.errors.AddrInUse)) throw error;
  }
  const { up, addr, port } = await startUp(stack);

  await t.step(
    "kv up takes the next free port, and a string is the same key for kv's own commands",
    async () => {
      assertStringIncludes(up.err, `redis-cli -p ${port}\n`);
      assert(Number(port) >= 6379 && Number(port) < 7379, port);
      assertEquals(await redisCli(["-p", port, "set", "a", "from redis"]), "OK");
      assertEquals((await runKv(["get", "a", "--addr", addr])).out.trim(), "from redis");
      await runKv(["put", "b", "from kv", "--addr", addr]);
      assertEquals(await redisCli(["-p", port, "get", "b"]), "from kv");
      const [, url] = await up.errorLine(/^the cluster on a page: (\S+)$/);
      assertMatch(
        await (await fetch(`${url}metrics`)).text(),
        /^kv_redis_commands_total\{.*command="set"\} 1$/m,
      );
    },
  );

  await t.step("a port that is taken, or open to the network, is refused", async () => {
    const taken = await runKv(["redis", "--addr", addr, "--listen", `:${port}`]);
    const open = await runKv(["redis", "--addr", addr, "--listen", "0.0.0.0:"]);
    assertEquals([taken.code, open.code], [6, 6]);
    assertStringIncludes(taken.err, "another process uses it");
    assertStringIncludes(open.err, "--insecure");
  });

  const args = ["redis", "--addr", addr, "--listen", "127.0.0.1:"];
  const guarded = portOf(
    await stack.use(new KvProcess(args, { via: ["env", "KV_REDIS_PASSWORD=secret"] })).ready("redis"),
  );

  await t.step("a password", async () => {
    const replies = await redisCli(["-p", guarded], "get b\nauth wrong\nauth secret\nget b\n");
    assertMatch(replies, /^NOAUTH .*\s+WRONGPASS .*\s+OK\nfrom kv$/);
  });
});

Deno.test(
  "kv up with TLS: clients have the rights of their users",
  needs("redis"),
  async (t) => {
    await using stack = new AsyncDisposableStack();
    const { path, addr, port } = await startUp(stack, "--tls", "--redis", "127.0.0.1:");
    const certificates = `${path}/certs/node`;
    const user = async (...words: string[]) => {
      const { code, out, err } = await runKv(["user", ...words, "--addr", addr, "--tls", certificates]);
      assertEquals(code, 0, err);
      return out.trim();
    };
    const token = (await user("add", "ann", "--token")).replace("KV_TOKEN=", "");
    await user("allow", "ann", "write", "ann/");
    const tls = ["-p", port, "--tls", "--cacert", `${certificates}/ca.crt`];
    const asAnn = (commands: string) => redisCli(tls, `auth ann ${token}\n${commands}\n`);
    await settles(
      "all servers know the user",
      async () => assertEquals(await asAnn("set ann/a 1"), "OK\nOK"),
    );

    await t.step("only the user's token opens a connection", async () => {
      const replies = await redisCli(tls, `ping\nauth wrong\nauth bob ${token}\nauth ${token}\nacl whoami\n`);
      assertMatch(replies, /^NOAUTH .*\s+WRONGPASS .*\s+WRONGPASS .*\s+OK\nann$/);
      assert((await runKv(["-p", port, "ping"], { program: "redis-cli" })).code !== 0, "the port needs TLS");
    });

    await t.step(
      "the front end has a server's certificate, and its clients do not get its rights",
      async () => {
        assertEquals(await asAnn("set ann/a 1\nget ann/a"), "OK\nOK\n1");
        const script = `eval "redis.call('set', 'ann/a', 2) return redis.call('get', 'other')" 1 ann/a`;
        for (const command of ["get other", "mset ann/a 2 other 2", script, "flushall", "publish other hi"]) {
          assertMatch(await asAnn(`${command}\nget ann/a`), /^OK\nNOPERM .*\s+1$/, command);
        }
        const caught = `eval "redis.call('set', 'ann/b', 2) return redis.pcall('get', 'other').err" 0`;
        assertMatch(await asAnn(`${caught}\nget ann/b`), /^OK\nERR ACL failure in script: .*\s+2$/);
        for (
          const call of [
            "pcall(redis.call, 'get', 'other')",
            "xpcall(function() redis.call('get', 'other') end, function(e) return e.err end)",
          ]
        ) {
          const text =
            `del ann/b\neval "redis.call('set', 'ann/b', 3) return (select(2, ${call}))" 0\nget ann/b`;
          assertMatch(await asAnn(text), /ACL failure in script: .*\s+3$/);
        }
      },
    );

    await t.step(
      "kv redis --plain needs only the CA, and the connections of a removed user end",
      async () => {
        await Deno.mkdir(`${path}/app`);
        await Deno.copyFile(`${certificates}/ca.crt`, `${path}/app/ca.crt`);
        const args = ["redis", "--addr", addr, "--tls", `${path}/app`, "--plain", "--listen", "127.0.0.1:"];
        const plain = portOf(await stack.use(new KvProcess(args)).ready("redis"));
        await settles(
          "the front end reaches the cluster",
          async () => assertEquals(await redisCli(["-p", plain], `auth ${token}\n`), "OK"),
        );
        const polling = ["-p", plain, "--user", "ann", "--pass", token, "-r", "-1", "-i", "0.2", "ping"];
        const cli = stack.use(new KvProcess(polling, { program: "redis-cli" }));
        await cli.line(/^PONG$/);
        await user("remove", "ann");
        await eventually("the connection ends", () => cli.hasEnded || undefined);
        await settles(
          "the token is refused",
          async () => assertMatch(await redisCli(["-p", plain], `auth ${token}\n`), /^WRONGPASS/),
        );
      },
    );
  },
);
