/** The directive `databases`, on real servers: through a restart, a proxy, and the tools that copy data. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { BINARY_ENV, KvProcess, kvProgram, patient, runKv, TempDirectory } from "./harness/process.ts";
import { freePort } from "./harness/ports.ts";
import { ServerMachine } from "./harness/servers.ts";
import { redisReplies } from "./redis/inline.ts";

const DBS = [0, 16, 21, 1024];
const READ_ALL = DBS.flatMap((db) => [`SELECT ${db}`, "GET a", "LLEN list"]);
const ALL_READ = DBS.map((db) => `+OK $${`in${db}`.length} in${db} :2`).join(" ");

async function kv(...args: string[]): Promise<string> {
  const { code, out, err } = await runKv(args);
  assertEquals(code, 0, err);
  return out;
}

Deno.test("databases: 1,025 are served, kept, and copied by every tool", async () => {
  await using temp = await TempDirectory.make();
  const cluster = ["--addr", `127.0.0.1:${freePort()}`];
  const flags = ["--port", `${freePort()}`, "--dir", temp.path, ...cluster];
  const archive = `${temp.path}/archive`;
  await Deno.mkdir(archive);
  await using server = new ServerMachine([...flags, "--archive", archive, "--databases", "1025"]);
  for (const db of DBS) await server.ask(`SELECT ${db}`, `SET a in${db}`, "RPUSH list x y");
  assertEquals(await server.ask("SELECT 1025"), "-ERR DB index is out of range");
  await server.replies("INFO keyspace", /db0:keys=2.* db16:keys=2.* db21:keys=2.* db1024:keys=2/);

  // Neither a proxy nor a later start needs the directive.
  await server.stop();
  server.args = [...flags, "--archive", archive];
  server.start();
  await server.replies("CONFIG GET databases", /^\*2 \$9 databases \$4 1025$/);
  await using proxy = new KvProcess(["redis", "--listen", "127.0.0.1:", ...cluster]);
  assertEquals(await redisReplies(await proxy.ready("redis"), ...READ_ALL), ALL_READ);
  assertStringIncludes(await kv("list", "--db", "all", ...cluster), "in1024");

  const backup = `${temp.path}/all.kvb`;
  const lines = `${temp.path}/all.jsonl`;
  const rdb = `${temp.path}/all.rdb`;
  await kv("backup", backup, ...cluster);
  await Deno.writeTextFile(lines, await kv("export", ...cluster));
  const exported = await new Deno.Command(kvProgram, {
    args: [...patient(["export", "--format", "rdb", ...cluster])],
    env: BINARY_ENV,
  }).output();
  await Deno.writeFile(rdb, exported.stdout);
  await kv("archive", "mark", "full", ...cluster);
  const ways = [
    ["restore", backup],
    ["import", lines],
    ["import", rdb],
    ["restore", archive, "--at", "full"],
  ];
  for (const way of ways) {
    assertEquals(await server.ask("FLUSHALL", "SELECT 1024", "DBSIZE"), "+OK +OK :0");
    await kv(...way, ...cluster);
    assertEquals(await server.ask(...READ_ALL), ALL_READ, way.join(" "));
  }
});
