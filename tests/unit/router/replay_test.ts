/** A simulated cluster that follows a Redis. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { presentIndexes } from "../../../core/bulk/indexes.ts";
import { applyChunk, type Applying } from "../../../core/remote/replicaof/apply.ts";
import { CommandLog } from "../../../core/remote/replicaof/command_log.ts";
import { UNIT_WEIGHT } from "../../../core/remote/replicaof/snapshot.ts";
import { encodeReply } from "../../../core/keyspace/protocol/reply.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { awaitBacklog, Fenced, readCheckpoint, Replayer, unfollow } from "../../../core/router/replay.ts";
import { world } from "./world.ts";

const at = (offset: number) => ({ position: { replicationId: "r", offset, db: 0 } });
const callsOf = (text: string) => text.split("; ").map((call) => call.split(" "));
const streamOf = (text: string) => Buffer.concat(callsOf(text).map((call) => encodeReply(call, 2)));

async function replica(config: Parameters<typeof world>[0]) {
  await resetScripting();
  const base = await world(config);
  const { client, run, ports } = base;
  const parts = { ...ports, client, backend: base.newRouter({ timeoutMs: 60_000 }) };
  const newWriter = async () => {
    const { following } = await run(client.ring());
    const replayer = new Replayer(parts, { source: "redis:6379", runner: "import" }, following);
    await run(replayer.takeOver());
    return replayer;
  };
  const writer = await newWriter();
  const commit = (offset: number, text: string) => run(writer.commit(at(offset), 0, callsOf(text)));
  const warnings: string[] = [];
  /** Applies a stream from the stored offset on. */
  const apply = (replayer: Replayer, stream: Uint8Array, committed: Applying["committed"] = () => {}) => {
    const start = replayer.checkpoint.position ?? at(0).position;
    const log = new CommandLog("the stream", start);
    return applyChunk({
      replayer,
      log,
      committed,
      warn: (text) => warnings.push(text),
      checkpointAt: (place) => ({ position: { ...start, ...place } }),
    }, stream.subarray(start.offset));
  };
  return { ...base, apply, parts, newWriter, writer, commit, warnings };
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

  Deno.test(`modules: an index that kv cannot build is named, and stops nothing: ${name}`, async () => {
    const { apply, call, client, run, warnings, writer } = await replica(config);
    const stream = [
      "_FT._CREATEIFNX books SCHEMA a TAG; _FT._ALTERIFNX books SCHEMA ADD year NUMERIC",
      "_FT._ALIASADDIFNX stays books; FT._ALIASADDIFNX moves books",
      "MULTI; INCR n; FT._CREATEIFNX odd NOSUCHOPTION SCHEMA a TEXT; INCR n; EXEC",
      "_FT._ALTERIFNX odd SCHEMA ADD b TAG; _FT.ALIASUPDATE moves odd; _FT._ALIASDELIFX never",
      "FT.CREATE grows SCHEMA a TAG; _FT._ALTERIFNX grows SCHEMA ADD b NOSUCHTYPE",
      "FT.CREATE words SCHEMA a TEXT; _FT.SYNUPDATE words 1 a b; _FT.DICTADD slang a",
      "FT.CREATE old SCHEMA a TAG; _FT._DROPINDEXIFX old _FORCEKEEPDOCS; _FT._DROPIFX odd",
      "SELECT 1; FT.CREATE far SCHEMA a TAG; FT.DROPINDEX books; SELECT 0; INCR n",
    ];
    await run(apply(writer, streamOf(stream.join("; "))));
    assertEquals(await call("GET n"), "3");
    const indexes = await run(presentIndexes(client));
    assertEquals(indexes.map(({ name, aliases, words }) => [name, aliases, words.includes("year")]), [[
      "books",
      ["stays"],
      true,
    ]]);
    const named = warnings.map((text) => /(\w+)"? is left out/.exec(text)![1]);
    assertEquals(named.sort(), ["far", "grows", "moves", "odd", "slang", "words"]);
  });

  Deno.test(`modules: JSON commands have the results of the source's module: ${name}`, async () => {
    const { call, commit, run, writer } = await replica(config);
    const results = [
      ["RedisJSON 8", "nil; [3.0]"],
      ["RedisJSON 2", "{}; [3.0]"],
      ["valkey-json", "{}; [3]"],
    ] as const;
    for (const [jsonDialect, result] of results) {
      await run(writer.commit({ jsonDialect }));
      await commit(1, 'JSON.SET a $ {"x":1}; JSON.DEL a $.x; JSON.SET b $ [1.5]; JSON.NUMMULTBY b $[0] 2');
      assertEquals(await call("JSON.GET a; JSON.GET b"), result);
    }
    await commit(2, "JSON.SET b $ [9223372036854775807]; JSON.NUMINCRBY b $[0] 1");
    assertEquals(await call("JSON.GET b"), "[9.223372036854776e18]");
  });

  Deno.test(`modules: Valkey has its own paths, and rules for changing JSON: ${name}`, async () => {
    const { call, commit, run, writer } = await replica(config);
    await run(writer.commit({ jsonDialect: "valkey-json" }));
    const cases = [
      ['[{"x":1},{},5]', "JSON.SET a $[*].x 2", '[{"x":2},{"x":2},5]'],
      ["[{},{}]", "JSON.MSET a $[*].x 2", '[{"x":2},{"x":2}]'],
      ['[{"x":1},{}]', "JSON.SET a $..x 2", '[{"x":2},{}]'],
      ["[{}]", "JSON.SET a $..x 2", "[{}]"],
      ['["s",true,1.5,7,null,[1]]', "JSON.CLEAR a $[*]", '["",false,0.0,0,null,[]]'],
      ["[[1]]", "JSON.CLEAR a $..*", "[[]]"],
      ["[1,2,3]", "JSON.ARRTRIM a $ -2 1", "[1,2]"],
      ["[1,2,3]", "JSON.ARRTRIM a $ 0 -1", "[]"],
      ["[]", "JSON.ARRINSERT a $ -1 7", "[7]"],
      ["[1]", "JSON.NUMINCRBY a $[0,-1] 1", "[2]"],
      ["[1,2,3]", "JSON.DEL a $[0,0,-9]", "[2,3]"],
      ["[1,2]", "JSON.DEL a $[-9,+1]", "[1]"],
      ["[0,1,2,3,4]", "JSON.DEL a $[9:0:-2]", "[0,2,4]"],
      ['[{"x":1},{"x":2},{"x":"s"},{}]', "JSON.DEL a $[?(@.x!=1)]", '[{"x":1},{"x":"s"},{}]'],
      ['[{"x":1},{"x":20}]', "JSON.DEL a $[*][?(1e1<@['x'])]", '[{"x":1}]'],
      ["[1,2,null]", "JSON.DEL a $.*.[?(@>$[0]||@>=null)]", "[1,null]"],
      ['{"x":1,"o":{"x":1}}', "JSON.SET a $[?(@.x==1&&(@.o))].x 2", '{"x":2,"o":{"x":1}}'],
      ['{"x":1}', "JSON.DEL a $[?(@.x)]", '{"x":1}'],
      ['{"x":1}', "JSON.NUMINCRBY a $.x[?(@<5)] 1", '{"x":2}'],
      ['[{"t":["u","v"]},{"t":[7]},{}]', "JSON.DEL a $[?(@.t[?(@=='v')]||@.t[-1]==7)]", "[{}]"],
      ["{}", "JSON.SET a $.me@home,1 1", '{"me@home,1":1}'],
      ['{"A":{}}', String.raw`JSON.SET a ["\u0041"]['\t'] 1`, String.raw`{"A":{"\t":1}}`],
      ["{}", "JSON.DEL a $.x[?(@.y=~1)]", "{}"],
      ['{"o":{"x":1}}', 'JSON.MSET a $.o {"y":1} a $.o.* 2', '{"o":{"y":2}}'],
      ['[{"o":{"x":1}},{}]', 'JSON.MERGE a $[*].o {"x":null}', '[{"o":{}},{"o":{"x":null}}]'],
      ['{"x":1}', 'JSON.MERGE a $ {"x":{"n":null},"y":{"n":null}}', '{"x":{"n":null},"y":{}}'],
      ['{"o":{"o":{}}}', 'JSON.MERGE a $..o {"x":1}', '{"o":{"o":{},"x":1}}'],
    ];
    for (const [before, command, after] of cases) {
      await commit(1, `JSON.SET a $ ${before}; ${command}`);
      assertEquals(await call("JSON.GET a"), after, command);
    }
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

for (const msn of [1, 13]) {
  Deno.test(`stream: a writer that dies at any unit loses, doubles and tears nothing: ${msn} slots`, async () => {
    const { apply, call, run, parts, newWriter } = await replica({ msn });
    // Each fills a unit before it is complete.
    const transfer = `MULTI; INCR a; DEL a0${" a0".repeat(UNIT_WEIGHT)}; INCR b; EXEC`;
    const stream = streamOf(
      `SET old 1; FLUSHALL; ${transfer}; SELECT 1; ${transfer}; ${transfer}; ${transfer}`,
    );
    for (let units = 0, isDone = false; !isDone; units++) {
      await run(unfollow(parts));
      const dying = await newWriter();
      const { backend } = parts;
      const { open } = backend;
      let left = units;
      let acknowledged = 0;
      backend.open = (...args) => {
        if (left-- <= 0) throw new Fenced();
        return open.apply(backend, args);
      };
      isDone = await run(
        apply(dying, stream, ({ offset }) => acknowledged = offset).then(() => true, (error) => {
          assert(error instanceof Fenced);
          return false;
        }),
      );
      backend.open = open;
      const next = await newWriter();
      const offset = next.checkpoint.position?.offset ?? 0;
      assert(acknowledged <= offset, `${acknowledged} is acknowledged, and ${offset} stored`);
      if (offset > 0) assertMatch(await call("MGET a b"), /^(\w+) \1$/);
      await run(apply(next, stream));
      assertEquals(await call("MGET a b old; SELECT 1; MGET a b"), "1 1 nil; OK; 3 3");
    }
  });
}

Deno.test("stream: the end waits for what a live writer has received", async () => {
  const { run, writer, parts, stage } = await replica({ msn: 1 });
  const reach = (offset: number) => run(writer.commit({ ...at(offset), state: "connected", lagBytes: 50 }));
  await reach(0);
  for (const [offset, left] of [[20, 30], [70, 0]] as const) {
    const waiting = awaitBacklog(parts);
    await stage.pass(1000);
    await reach(offset);
    assertEquals(await run(waiting), left);
  }
  assertEquals(await run(awaitBacklog(parts)), 0, "a dead writer holds nothing up");
});
