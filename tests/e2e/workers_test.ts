/** Large units in real threads. With `KV_BIN` it shows that the executable can start them. */

import { assertEquals, assertMatch } from "@std/assert";
import { KvProcess, TempDirectory } from "./harness/process.ts";
import { Connection } from "../differential/resp.ts";

const KEYS = 20_000;
const FILL = `for i = 1, ${KEYS} do redis.call('set', 'k' .. i, i) end return redis.call('dbsize')`;
const SUM = `local sum = 0
  for _, key in ipairs(redis.call('keys', 'k*')) do sum = sum + redis.call('get', key) end return sum`;
const BIG_HEAP = `local all, mib = {}, string.rep('x', 2 ^ 20)
  for i = 1, 100 do all[i] = i .. mib end return #all`;
const CHASE = `for i = 1, 50 do
  redis.call('incr', i .. ' ' .. redis.call('time')[2] .. ' ' .. redis.call('randomkey')) end return 1`;
const ENDLESS =
  "redis.call('del', unpack(redis.call('keys', 'k1'))); while true do pcall(function() end) end";

for (const msn of ["1", "13"]) {
  Deno.test(`workers: large scripts finish, and an endless one is killed, with an MSN of ${msn}`, async () => {
    await using directory = await TempDirectory.make();
    const flags = `--masters 1 --data 1 --standbys 0 --msn ${msn} --addr 127.0.0.1: --redis 127.0.0.1:`;
    await using up = new KvProcess(["up", "--dir", directory.path, ...flags.split(" ")]);
    const port = Number((await up.ready("redis")).split(":").at(-1));
    await up.errorLine(/^kv is ready/);
    using redis = await Connection.open(port);
    using other = await Connection.open(port);
    const run = async (script: string) => (await redis.send([["eval", script, "0"]]))[0]!.text!;
    assertEquals(await run(FILL), String(KEYS));
    assertEquals(await run(BIG_HEAP), "100");
    assertEquals(await run(CHASE), "1");
    for (const command of ["script", "function"]) {
      const endless = run(ENDLESS);
      do await new Promise((resolve) => setTimeout(resolve, 300)); while (
        (await other.send([[command, "kill"]]))[0]!.text!.startsWith("NOTBUSY")
      );
      assertMatch(await endless, /^ERR Script killed by user/);
    }
    assertEquals(await run(SUM), String(KEYS * (KEYS + 1) / 2));
    assertEquals(await run("redis.call('flushall'); return redis.call('dbsize')"), "0");
    assertEquals((await other.send([["dbsize"]]))[0]!.text, "0");
  });
}
