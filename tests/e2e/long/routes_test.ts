/** The same awkward keys take every route into kv, and must equal those of the Redis that they came from. */

import { assertEquals, assertMatch } from "@std/assert";
import { freePort } from "../harness/ports.ts";
import { KvProcess, runKv, settles, TempDirectory } from "../harness/process.ts";
import { ServerMachine } from "../harness/servers.ts";
import { redisReplies } from "../redis/inline.ts";
import { needs } from "../../runner/tools.ts";

/** The last second of the year 9999. */
const NEVER = 253_402_300_799;

const FILL = [
  `SET never v EXAT ${NEVER}`,
  'SET "" empty',
  'SET "\\xff\\x00\\r\\n" "\\x00"',
  `SET ${"k".repeat(61_440)} longest EX 100000`,
  "SETRANGE sparse 3000000 x",
  `EXPIREAT sparse ${NEVER}`,
  `EVAL "for i = 1, 30000 do redis.call('hset', 'hash', 'f' .. i, i) redis.call('sadd', 'set', 'm' .. i) end" 0`,
  `EXPIREAT hash ${NEVER}`,
  `EVAL "for i = 1, 2000 do redis.call('zadd', 'zset', i / 3, i) redis.call('rpush', 'list', i) end" 0`,
  "ZADD zset -inf low inf high",
  "XADD stream 1-1 a b",
  "XGROUP CREATE stream group 0",
  "XREADGROUP GROUP group ann STREAMS stream >",
  "SELECT 15",
  "RPUSH never a",
  `EXPIREAT never ${NEVER}`,
];

Deno.test("routes: every way into kv gives the same keys", needs("redis"), async (t) => {
  await using directory = await TempDirectory.make();
  const dir = directory.path;
  const port = freePort();
  const url = `redis://127.0.0.1:${port}`;
  const listen = (port: number) => ["--bind", "127.0.0.1", "--port", `${port}`];
  await using redis = new KvProcess([...listen(port), "--dir", dir, "--appendonly", "yes"], {
    program: "redis-server",
  });
  await redis.line(/Ready to accept/);
  assertMatch(await redisReplies(`127.0.0.1:${port}`, ...FILL, "SAVE"), /:1 \+OK$/);

  const node = `127.0.0.1:${freePort()}`;
  const flags = [...listen(freePort()), "--dir", dir, "--addr", node];
  const kv = async (...words: string[]) => {
    const { code, out, err } = await runKv([...words, "--addr", node]);
    assertEquals(code, 0, out + err);
    return out;
  };
  const assertEqualKeys = async (server: ServerMachine) => {
    await server.process.ready("redis");
    assertEquals(await kv("compare", url), "all 11 keys are equal\n");
  };
  const assertExactDates = async (server: ServerMachine) => {
    const dates = await server.ask("EXPIRETIME never", "EXPIRETIME sparse", "EXPIRETIME hash");
    assertEquals(dates, `:${NEVER} :${NEVER} :${NEVER}`);
  };

  await t.step("a start beside the log", async () => {
    await using server = new ServerMachine([...flags, "--appendonly", "yes"]);
    await assertEqualKeys(server);
    await assertExactDates(server);
  });
  Deno.removeSync(`${dir}/kv-server`, { recursive: true });
  await using server = new ServerMachine([...flags, "--appendonly", "no"]);
  await t.step("a start beside dump.rdb", async () => {
    await assertEqualKeys(server);
    await assertExactDates(server);
  });

  assertEquals(await server.ask("SAVE"), "+OK");
  await kv("backup", `${dir}/backup`);
  const routes: Record<string, () => Promise<unknown>> = {
    "an import of the URL": () => kv("import", url),
    "an import of kv's own SAVE": () => kv("import", `${dir}/dump.rdb`),
    "a restore": () => kv("restore", `${dir}/backup`),
    "REPLICAOF": async () => {
      await server.ask(`REPLICAOF 127.0.0.1 ${port}`);
      await settles("the link", async () => assertMatch(await server.ask("ROLE"), /connected/));
      assertEquals(await server.ask("REPLICAOF NO ONE"), "+OK");
    },
  };
  for (const [name, load] of Object.entries(routes)) {
    await t.step(name, async () => {
      assertEquals(await server.ask("FLUSHALL"), "+OK");
      await load();
      await assertEqualKeys(server);
    });
  }

  // A line has the time that is left, so its date moves by the time between export and import.
  await t.step("JSON lines", async () => {
    Deno.writeTextFileSync(`${dir}/lines`, await kv("export"));
    assertEquals(await server.ask("FLUSHALL"), "+OK");
    await kv("import", `${dir}/lines`);
    assertMatch(await server.ask("EXPIRETIME never"), /^:25340230\d{4}$/);
    for (const address of [await server.process.ready("redis"), `127.0.0.1:${port}`]) {
      const expiring = ["never", "sparse", "hash", "k".repeat(61_440)].map((key) => `PERSIST ${key}`);
      assertEquals(
        await redisReplies(address, ...expiring, "SELECT 15", "PERSIST never"),
        ":1 :1 :1 :1 +OK :1",
      );
    }
    await assertEqualKeys(server);
  });
});
