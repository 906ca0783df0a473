/** `kv call`, alone and in the shell, on a real server with several shards. */

import { assertEquals, assertMatch } from "@std/assert";
import { KvProcess, runKv, settles } from "./harness/process.ts";
import { startStandalone } from "./harness/servers.ts";
import { Connection } from "../differential/resp.ts";
import { sha1Hex } from "../../core/platform/sha1.ts";

Deno.test("call runs Redis' commands on data, in any database", async () => {
  await using stack = new AsyncDisposableStack();
  const { addr, port } = await startStandalone(stack, "--shards", "4");
  using redis = await Connection.open(Number(port));
  await settles("the server has a script", async () => {
    assertEquals((await redis.send([["script", "load", "return 7"]]))[0]!.mark, "$");
  });
  const dialogue = [
    ["select 2", "database 2"],
    ['call HSET h a 1 b "\\xff"', "2"],
    ["call hgetall h", '["a", "1", "b", "\\xff"]'],
    ["call hmget h b c --output json", '{"reply":[{"base64":"/w=="},null]}'],
    ["call mset x (nil) y 9223372036854775806", "OK"],
    ["call incr y", "9223372036854775807"],
    ["call get x", '"(nil)"'],
    ["call get x --db 0", "(nil)"],
    ["call dbsize", "3"],
    ["call keys h*", '["h"]'],
    ["call blpop none 0.01", "(nil)"],
    [`call eval "return redis.call('hlen', KEYS[1])" 1 h`, "2"],
    [`call evalsha ${sha1Hex("return 7")} 0`, "7"],
    ["call ft.create i on hash schema a text --db 0", "OK"],
    ["call ft.search i * --db 0", "[0]"],
    ["call flushdb", "OK"],
    ["call zadd z 1 one 2 two", "2"],
    ["call dbsize", "1"],
  ];
  const stdin = [...dialogue.map(([line]) => line), "call incr z"].join("\n");
  const { code, out, err } = await runKv(["shell", "--addr", addr], { stdin });
  assertEquals(out.trimEnd().split("\n"), dialogue.map(([, reply]) => reply), err);
  assertMatch(err, /^line 19: WRONGTYPE /m);
  assertEquals(code, 6);

  const alone = await runKv(["call", "zrangebyscore", "z", "-inf", "+inf", "--db", "2", "--addr", addr]);
  assertEquals([alone.code, alone.out, alone.err], [0, "one\ntwo\n", ""]);
});

Deno.test("call is no way round the rules of the Redis port", async (t) => {
  await using stack = new AsyncDisposableStack();
  const directives = [
    "--requirepass",
    "sesame",
    "--rename-command",
    "KEYS",
    "hidden",
    "--bf-initial-size",
    "777",
  ];
  const { addr, port, server } = await startStandalone(stack, ...directives);
  const via = ["env", "KV_REDIS_PASSWORD=sesame"];
  const shell = (...lines: string[]) => runKv(["shell", "--addr", addr], { via, stdin: lines.join("\n") });
  using redis = await Connection.open(Number(port));
  const send = async (line: string) => (await redis.send([line.split(" ")]))[0]!.text;
  await settles("the server serves", async () => assertEquals(await send("auth sesame"), "OK"));
  await settles("it has users", async () => assertEquals(await send("acl setuser default -hset"), "OK"));

  await t.step("renamed commands, the default user's rules, parameters and the audit log", async () => {
    const script = (words: string) => `call eval "return redis.call(${words})" 0`;
    const { out, err } = await shell(
      "call keys *",
      script("'keys', '*'"),
      "call hset h a 1",
      script("'hset', 'h', 'a', '1'"),
      "call bf.add b x",
      "call bf.info b capacity",
      "call flushdb",
    );
    assertEquals(out, "1\n[777]\nOK\n", err);
    assertMatch(
      err,
      /^line 1: KEYS is renamed.*\nline 2: .*Unknown.*\nline 3: NOPERM.*\nline 4: .*ACL failure.*\n$/,
    );
    await server.process.errorLine(/audit user=default .*change="call FLUSHDB 0"/);
  });

  await t.step("a write waits for the end of CLIENT PAUSE", async () => {
    assertEquals(await send("client pause 600000 write"), "OK");
    const stdin = "call strlen a\ncall set a 1";
    await using writer = new KvProcess(["shell", "--addr", addr], { via, stdin });
    await settles("the read is done", () => assertEquals(writer.out, "0\n"));
    assertEquals((await shell("call strlen a")).out, "0\n");
    assertEquals(await send("client unpause"), "OK");
    assertEquals([await writer.ended(), writer.out], [0, "0\nOK\n"]);
  });
});
