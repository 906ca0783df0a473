/** Scripts that call kv rely on this: output, exit codes, values from standard input. */

import { assertEquals, assertMatch } from "@std/assert";
import { isCompiled, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";

Deno.test("commands without a cluster", async (t) => {
  await t.step("--version", async () => {
    const { code, out } = await runKv(["--version"]);
    assertMatch(out, /^kv \d+\.\d+\.\d+\n$/);
    assertEquals(code, 0);
  });
  await t.step("a wrong name is a usage error that names the right one", async () => {
    const { code, out, err } = await runKv(["stauts"]);
    assertEquals({ code, out }, { code: 2, out: "" });
    assertMatch(err, /there is no command "stauts".*status/);
  });
  await t.step("a wrong flag is a usage error", async () => {
    const { code, err } = await runKv(["get", "a", "--adr", ":1"]);
    assertEquals(code, 2);
    assertMatch(err, /--adr.*--addr/);
  });
  await t.step("help of every command shows an example", async () => {
    const { code, out } = await runKv(["--help-all"]);
    assertEquals(code, 0);
    for (
      const name of [
        "up",
        "shell",
        "get",
        "put",
        "del",
        "dump",
        "status",
        "explain",
        "plan",
        "admin",
        "bench",
        "master",
        "data",
        "standby",
      ]
    ) {
      assertMatch(out, new RegExp(`\\$ kv ${name}`));
    }
  });
  await t.step("nothing listens: one line at once, and exit code 3", async () => {
    const addr = "127.0.0.1:1";
    const { code, out, err } = await runKv(["get", "a", "--addr", addr, "--timeout-ms", "600000"]);
    assertEquals(
      { code, out, err },
      {
        code: 3,
        out: "",
        err:
          `kv: no server answers at ${addr} (connection refused). Start kv server or kv up, or give another address\n`,
      },
    );
  });
  await t.step("KV_ADDR names the cluster", async () => {
    const { code, err } = await runKv(["get", "a"], { via: ["env", "KV_ADDR=127.0.0.1:1"] });
    assertEquals(code, 3);
    assertMatch(err, /no server answers at 127\.0\.0\.1:1 /);
  });
  await t.step("arguments that are not UTF-8 are refused, and not stored as other bytes", async () => {
    const { code, err } = await runKv(["get"], { via: ["sh", "-c", '"$0" "$@" "$(printf "k\\377")"'] });
    // The runtime of a compiled kv aborts at such an argument, before kv starts.
    const SIGABRT_CODE = 134;
    if (isCompiled() && code === SIGABRT_CODE) return assertMatch(err, /panicked/);
    assertEquals(code, 2);
    assertMatch(err, /not UTF-8/);
  });
});

Deno.test("a cluster that cannot print keeps running; a command whose output is closed exits", async () => {
  await using directory = await TempDirectory.make();
  await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`], {
    via: ["sh", "-c", 'exec "$0" "$@" > /dev/full'],
  });
  const [, addr] = await up.errorLine(/^kv is ready.*KV_ADDR=([^;]+);/);
  const via = ["bash", "-c", '"$0" "$@" | head -1; exit ${PIPESTATUS[0]}'];
  const loop = await runKv(["bench", "crazyloop", "--interval-ms", "0", "--addr", addr!], { via });
  assertEquals(loop, { code: 6, out: "put key: bench:os val: 0 err: <nil>\n", err: "" });
});

Deno.test("commands on a cluster", async (t) => {
  await using directory = await TempDirectory.make();
  await using up = new KvProcess(["up", "--addr", "127.0.0.1:", "--dir", `${directory.path}/cluster`]);
  const addr = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  const kv = (args: string[], stdin?: string | Uint8Array) =>
    runKv([...args, "--addr", addr], stdin === undefined ? {} : { stdin });

  await t.step("a write whose result cannot be printed has its own exit code", async () => {
    const via = ["sh", "-c", '"$0" "$@" > /dev/full'];
    const { code, err } = await runKv(["put", "unseen", "1", "--addr", addr], { via });
    assertEquals(code, 0);
    assertMatch(err, /^created, but .*No space left/);
  });
  await t.step("created, updated, deleted, not found", async () => {
    assertEquals(await kv(["put", "a", "1"]), { code: 0, out: "created\n", err: "" });
    assertEquals(await kv(["put", "a", "2"]), { code: 0, out: "updated\n", err: "" });
    assertEquals(await kv(["get", "a"]), { code: 0, out: "2\n", err: "" });
    assertEquals(await kv(["del", "a"]), { code: 0, out: "deleted\n", err: "" });
    assertEquals((await kv(["get", "a"])).code, 1);
    assertEquals((await kv(["del", "a"])).code, 1);
  });
  await t.step("a condition that does not hold: exit code 1, nothing written", async () => {
    assertEquals((await kv(["put", "once", "first", "--if-absent"])).code, 0);
    assertEquals((await kv(["put", "once", "second", "--if-absent"])).code, 1);
    assertEquals((await kv(["get", "once"])).out, "first\n");
  });
  await t.step("a value from standard input, in JSON byte for byte", async () => {
    const bytes = Uint8Array.from({ length: 100_000 }, (_, i) => i % 256);
    assertEquals((await kv(["put", "picture", "-"], bytes)).code, 0);
    const { out } = await kv(["get", "picture", "--output", "json"]);
    assertEquals(Uint8Array.fromBase64(JSON.parse(out).valueBase64), bytes);
  });
  await t.step("a value that is too large is refused with both numbers", async () => {
    const { code, err } = await kv(["put", "large", "-"], new Uint8Array(2 ** 20 + 1));
    assertEquals(code, 2, err);
    assertMatch(err, /1048577.*1048576/);
  });
  await t.step("status names every server", async () => {
    await settles("all servers reply in time", async () => {
      const { code, out } = await kv(["status"]);
      assertEquals(code, 0);
      assertMatch(out, /^verdict: \w+\n[^]*^master +\S+ +active /m);
      assertEquals(out.match(/^data .* serving +(68\/68|69\/69) /gm)?.length, 2, out);
      assertMatch((await kv(["status", "--verbose"])).out, /^data \S+ label 68, 68 of 68 slots served/m);

      const node = /^data +(\S+) /m.exec(out)![1]!;
      const aliases = [/^master +(\S+) /m.exec(out)![1]!, node].join(" ").replaceAll(
        "127.0.0.1",
        "http://localhost",
      );
      const servers = (text: string) => text.match(/^(master|data|standby) +\S+/gm)?.sort();
      assertEquals(
        servers((await runKv(["status", "--addr", aliases])).out),
        servers(out),
        "each server once",
      );
      const told = await runKv(["status", "--addr", node]);
      const masters = (text: string) => text.match(/^master +\S+ +(active|waiting)/gm)?.sort();
      assertEquals(masters(told.out), masters(out), "a data node tells the masters");
    });
  });
  await t.step(
    "status: a first address that accepts but never replies does not make other servers look dead",
    async () => {
      using silent = Deno.listen({ hostname: "127.0.0.1", port: 0 });
      const first = `127.0.0.1:${(silent.addr as Deno.NetAddr).port}`;
      await settles("the others reply in time", async () => {
        const { code, out } = await runKv(["status", "--addr", `${first},${addr}`, "--timeout-ms", "2000"]);
        assertEquals(code, 0, out);
        assertMatch(out, new RegExp(`^verdict: degraded\\n.* not ${first}, which hangs$`, "m"));
        assertEquals(out.match(/^data .* serving /gm)?.length, 2, out);
      });
    },
  );
});
