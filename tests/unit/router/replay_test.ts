/** A simulated cluster that follows a Redis. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { Fenced, readCheckpoint, Replayer, unfollow } from "../../../core/router/replay.ts";
import { world } from "./world.ts";

const at = (offset: number) => ({ position: { replicationId: "r", offset, db: 0 } });
const callsOf = (text: string) => text.split("; ").map((call) => call.split(" "));

async function replica(config: Parameters<typeof world>[0]) {
  await resetScripting();
  const base = await world(config), { client, run, ports } = base;
  const parts = { ...ports, client, backend: base.newRouter({ timeoutMs: 60_000 }) };
  const newWriter = async () => {
    const { following } = await run(client.ring());
    const replayer = new Replayer(parts, { source: "redis:6379", runner: "import" }, following);
    await run(replayer.takeOver());
    return replayer;
  };
  const writer = await newWriter();
  const commit = (offset: number, text: string) => run(writer.commit(at(offset), 0, callsOf(text)));
  return { ...base, parts, newWriter, writer, commit };
}

for (const config of [{ msn: 1 }, { msn: 13 }, { msn: 13, largeRows: 0 }]) {
  const name = JSON.stringify(config);

  Deno.test(`replay: only the source writes, expires and evicts, until the end: ${name}`, async () => {
    const { commit, call, run, client, stage, parts } = await replica(config);
    await commit(1, "SET a 1 PXAT 5; SET old 1 PX 9; HSET h f 1; HPEXPIREAT h 5 FIELDS 1 f");
    await run(client.admin.setMaxmemory({ bytes: 1, policy: "allkeys-lru" }));
    for (const write of ["SET b 1", "GET a; DEL a", "BLPOP l 1", "EVAL redis.pcall('del','a') 0"]) {
      assertMatch(await call(write), /^READONLY .* follows redis:6379/);
    }
    await assertRejects(() => run(client.put("b", "1")), Error, "read only");
    assertEquals(await call("GET a; EXISTS a; HLEN h"), "nil; 0; 1");
    await run(client.get("a"));
    await stage.pass(2000);
    await commit(2, "INCR a; PERSIST a; HINCRBY h f 1; HPERSIST h FIELDS 1 f");
    await run(client.admin.setMaxmemory({ bytes: 0 }));
    assertEquals((await run(unfollow(parts)))?.position?.offset, 2);
    assertEquals(await call("INCR a; HGET h f; EXISTS old"), "3; 2; 0");
    await assertRejects(() => commit(3, "INCR a"), Fenced);
    assertEquals([await run(readCheckpoint(parts.backend)), stage.cluster.violations], [{}, []]);
  });

  Deno.test(`replay: the offset commits with the keys, and an old writer is fenced off: ${name}`, async () => {
    const { commit, call, run, stage, writer, newWriter } = await replica(config);
    await assertRejects(() => commit(1, "INCR a; LPUSH a x"), Error, "LPUSH a has failed: WRONGTYPE");
    for (let offset = 1; offset <= 6; offset++) {
      if (offset === 3) stage.cluster.scheduler.after(2, () => stage.ownerOf("a").kill("power"));
      await commit(offset, "INCR a; INCR b; INCR c");
    }
    assertEquals((await newWriter()).checkpoint.position?.offset, 6);
    await assertRejects(() => commit(7, "INCR a"), Fenced);
    await assertRejects(() => run(writer.write(0, callsOf("INCR b"))), Fenced);
    await assertRejects(() => run(writer.takeOver()));
    assert(writer.isReplaced);
    assertEquals([await call("MGET a b c"), stage.cluster.violations], ["6 6 6", []]);
  });
}
