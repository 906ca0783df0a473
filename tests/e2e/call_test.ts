/** `kv call`, alone and in the shell, on a real server with several shards. */

import { assertEquals, assertMatch } from "@std/assert";
import { runKv, settles } from "./harness/process.ts";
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
