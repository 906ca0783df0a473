/** Reading the stream of a Redis. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { PsyncBacklog } from "../../../core/remote/replicaof/backlog.ts";
import { askBloomDefaults, bloomDefaultsIn } from "../../../core/remote/replicaof/bloom_defaults.ts";
import { askStreamWindow } from "../../../core/remote/replicaof/stream_defaults.ts";
import { CommandLog } from "../../../core/remote/replicaof/command_log.ts";
import { renamesOf } from "../../../core/frontend/renames.ts";
import { encodeReply } from "../../../core/keyspace/protocol/reply.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import { Dice } from "../../differential/dice.ts";
import { MemoryKeyspace } from "../keyspace/memory.ts";

const encoded = (text: string) =>
  Buffer.concat(text.split("; ").map((call) => encodeReply(call.split(" "), 2)));
const STREAM = encoded(
  "PING; MULTI; SELECT 2; INCR a; EXEC; XADD s KEEPREF MAXLEN = 5 LIMIT 9 1-1 limit 2; FUNCTION FLUSH ASYNC; " +
    `SCRIPT LOAD return; EVALSHA ${
      sha1Hex("return")
    } 0; HPERSIST h x 1 f; HSETEX h EX 1 PXAT 2 FIELDS 1 ex v; MSETEX 1 ex v EX 1 PXAT 2; ` +
    "XADD s IDMP limit keepref ACKED MINID = 5 LIMIT 9 1-1 f v",
);

function read(...chunks: Uint8Array[]) {
  const log = new CommandLog("the log", { offset: 100, db: 1 });
  return chunks.flatMap((chunk) => [...log.read(chunk)]);
}

Deno.test("command log: transactions and offsets do not depend on where chunks end", () => {
  const whole = read(STREAM);
  assertEquals(whole.map(({ from, calls }) => [from.db, ...calls.flat()].join(" ")), [
    "1",
    "1 SELECT 2 INCR a",
    "2 XADD s MAXLEN = 5 1-1 limit 2",
    "2 function libraries flush",
    "2",
    "2 eval return 0",
    "2 HPERSIST h FIELDS 1 f",
    "2 HSETEX h PXAT 2 FIELDS 1 ex v",
    "2 MSETEX 1 ex v PXAT 2",
    "2 XADD s IDMP limit keepref ACKED MINID = 5 1-1 f v",
  ]);
  assertEquals(whole.at(-1)!.to.offset, 100 + STREAM.length);
  for (const at of STREAM.keys()) assertEquals(read(STREAM.subarray(0, at), STREAM.subarray(at)), whole);
});

Deno.test("command log: what kv cannot apply is named with its offset, and any damage is an error of the input", () => {
  for (const text of ["TS.ADD a 1 1", "SELECT 65536", "EXEC", "MULTI; MULTI", "INCR", "FUNCTION RESTORE x"]) {
    assertThrows(() => read(encoded(`PING; ${text}`)), KvError, "the log cannot be applied at offset 114");
  }
  const dice = new Dice(1);
  for (let round = 0; round < 3000; round++) {
    try {
      read(new Uint8Array(STREAM).with(dice.int(0, STREAM.length - 1), dice.int(0, 127)));
    } catch (error) {
      assert(error instanceof KvError && error.code === "invalid", String(error));
    }
  }
});

Deno.test("command log: a renamed command runs under both names, and an unknown name is not quoted", () => {
  const renames = renamesOf([["FLUSHDB", "wipe-7f3a"], ["DEL", "drop"], ["MULTI", "begin"], ["SET", ""]]);
  const stream = encoded("WIPE-7F3A; begin; drop a; DEL b; SET c 1; EXEC");
  const log = new CommandLog("the log", { offset: 0, db: 0 }, { renames });
  assertEquals([...log.read(stream)].map(({ calls }) => calls.join(" ")), ["flushdb", "del,a DEL,b SET,c,1"]);
  const { message } = assertThrows(() => read(stream), KvError, "rename-command");
  assert(!/wipe/i.test(message), message);
  assertThrows(() => read(encoded("TS.ADD a 1 1")), KvError, "kv has no command TS.ADD");
});

Deno.test("command log: a type or an encoding that kv lacks is refused by name", () => {
  for (const text of ["BF.LOAD f bytes", "BF.INSERT f CAPACITY 9 TIGHTENING 0.5 SEED s ITEMS a"]) {
    assertThrows(() => read(encoded(text)), KvError, "bloomfltr");
  }
  assertEquals(read(encoded("BF.INSERT seed ITEMS seed")).length, 1);
  assertThrows(() => read(encoded("RESTORE h 0 \x1dfields")), KvError, "hash template");
});

Deno.test("backlog: bytes keep their order through memory and files", () => {
  using backlog = new PsyncBacklog(openNameless, 50);
  const dice = new Dice(1);
  const sent: number[] = [];
  const taken: number[] = [];
  for (let step = 0; step < 500 || backlog.bytes > 0; step++) {
    if (step < 500 && dice.chance(0.6)) {
      backlog.push(Uint8Array.from({ length: dice.int(1, 40) }, () => sent.push(sent.length % 256) - 1));
      continue;
    }
    const chunk = backlog.shift();
    const count = dice.int(1, 200);
    taken.push(...chunk.subarray(0, count));
    backlog.unshift(chunk.subarray(count));
  }
  assertEquals(taken, sent);
});

Deno.test("command log: new Bloom filters get the source's defaults, and a full one stops nothing", () => {
  const bloomDefaults = bloomDefaultsIn([
    ["loadmodule", "/lib/redisbloom.so", "ERROR_RATE", "0.001", "INITIAL_SIZE", "500"],
    ["bf-expansion-factor", "4"],
  ]);
  const cases = [
    ["BF.ADD f a", "ERROR 0.001 CAPACITY 500 EXPANSION 4 ITEMS a"],
    ["BF.MADD f a seed", "ERROR 0.001 CAPACITY 500 EXPANSION 4 ITEMS a seed"],
    ["BF.INSERT f CAPACITY 9 ITEMS a", "ERROR 0.001 CAPACITY 9 EXPANSION 4 ITEMS a"],
    ["BF.RESERVE f 0.1 9 EXPANSION 3; BF.ADD f a", "ERROR 0.1 CAPACITY 9 EXPANSION 3 ITEMS a"],
    ["BF.RESERVE f 0.01 1 NONSCALING; BF.ADD f a; BF.ADD f b", "CAPACITY 1 EXPANSION 4 NONSCALING ITEMS a"],
  ] as const;
  for (const [logged, options] of cases) {
    const kv = new MemoryKeyspace();
    const log = new CommandLog("the log", { offset: 0, db: 0 }, { bloomDefaults });
    for (const call of log.read(encoded(logged)).flatMap(({ calls }) => calls)) {
      const reply = kv.call(...call);
      assert(reply === "+OK" || Array.isArray(reply), `${logged}: ${reply}`);
    }
    kv.call(`BF.INSERT expected ${options}`);
    assertEquals(kv.call("DUMP f"), kv.call("DUMP expected"), logged);
  }
});

Deno.test("the defaults of Bloom filters are parameters in Redis 8, and the module's arguments in Redis Stack", async () => {
  const ask = (replies: Record<string, unknown>) =>
    askBloomDefaults({ optional: <Reply>(name: string) => Promise.resolve(replies[name] as Reply) });
  const module = ["name", "bf", "ver", 20612, "path", "redisbloom.so", "args", ["ERROR_RATE", "0.2"]];
  assertEquals(await ask({ CONFIG: ["bf-initial-size", "7"], MODULE: [module] }), { CAPACITY: "7" });
  assertEquals(await ask({ CONFIG: [], MODULE: [module] }), { ERROR: "0.2" });
  assertEquals(await ask({}), {});
});

Deno.test("the deduplication window of streams is that of the source's parameters, if it tells them", async () => {
  const ask = (reply?: string[]) =>
    askStreamWindow({ optional: <Reply>() => Promise.resolve(reply as Reply) });
  assertEquals(await ask(["stream-idmp-maxsize", "1000", "stream-idmp-duration", "7"]), {
    seconds: 7,
    count: 1000,
  });
  assertEquals(
    [await ask([]), await ask(), await ask(["stream-idmp-maxsize", "0"])],
    [undefined, undefined, undefined],
  );
});
