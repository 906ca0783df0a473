/**
 * A seeded move of a random mix of all types in awkward states, between random layouts. Clients write throughout, users
 * change, and the first attempts are called off. Afterwards everything is compared.
 */

import { assert, assertEquals, assertMatch, assertNotMatch } from "@std/assert";
import { KvProcess, pause, runKv } from "./harness/process.ts";
import { type Standalone, startStandalone } from "./harness/servers.ts";
import { Connection, range } from "../releases/connection.ts";
import type { SeededRandom } from "../sim/world/random.ts";
import { contentOf, drawKeys, readsOf, type TypedKey } from "../unit/bulk/typed_keys.ts";
import { fuzz } from "../unit/fuzz.ts";

const LAYOUTS = [[], ["--shards", "3"], ["--msn", "13"]];
const SIZE = 400;
const TEXT = "x".repeat(100);
/** The keys that clients keep changing. `seen` is not among them, since its fields expire while they are compared. */
const BUSY = (["string", "hash", "list", "set", "zset", "stream"] as const).map((type): TypedKey => (
  { db: 0, key: type, type, commands: [] }
));
/** Reads of all else that a client can see, which must give equal replies. */
const READS = [
  "JSON.GET cart",
  "BF.INFO visited",
  `BF.MEXISTS visited ${range(SIZE).join(" ")}`,
  "PFCOUNT visitors",
  "GEOPOS places 1 2 3",
  "HGETALL doc:1",
  "FT.SEARCH docs @word:{w1} NOCONTENT SORTBY n LIMIT 0 1000",
  "FT.SEARCH alias * LIMIT 0 0",
  "FCALL answer 0",
  "ACL LIST",
];

const split = (commands: string) => commands.split(/;\s+/).map((command) => command.split(" "));

function startCommands(): string[][] {
  const each = range(SIZE).flatMap((i) =>
    split(
      `SETRANGE string ${
        200 * i
      } ${TEXT}; HSET hash ${i} ${TEXT}; RPUSH list ${i}${TEXT}; SADD set ${i}${TEXT};
      ZADD zset ${i} ${i}${TEXT}; XADD stream ${i + 1} f ${TEXT}; HSETEX seen PX ${
        500 + 200 * i
      } FIELDS 1 ${i} ${TEXT}`,
    )
  );
  return [
    ...each,
    ...split(
      `HSET seen lasting 1; XGROUP CREATE stream g 0; XREADGROUP GROUP g crashed COUNT 300 STREAMS stream >;
      XTRIM stream MINID 5; JSON.SET cart $ {"items":[],"total":0}; BF.RESERVE visited 0.01 50;
      FT.CREATE docs PREFIX 1 doc: SCHEMA word TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2;
      FT.ALIASADD former docs`,
    ),
    ["FUNCTION", "LOAD", "#!lua name=answers\nredis.register_function('answer', function() return 42 end)"],
  ];
}

function drawWrites(random: SeededRandom): string[][] {
  const i = random.below(SIZE);
  const few = 1 + random.below(5);
  const consumer = random.pick(["a", "b"]);
  return split(random.pick([
    `SETRANGE string ${200 * i} ${few}; APPEND string ${i}`,
    `HSET hash ${i} ${few}; HDEL hash ${few}; HEXPIRE hash 360000 FIELDS 1 ${i}`,
    `HSETEX seen PX ${100 * few} FIELDS 1 guest${i} 1; HPEXPIRE seen ${100 * i} FIELDS 1 ${i}`,
    `LSET list ${
      i >> 2
    } ${few}; LINSERT list AFTER ${i}${TEXT} ${few}; LREM list 1 ${i}${TEXT}; RPUSH list ${i}`,
    "LMOVE list list LEFT RIGHT",
    `SPOP set; SADD set ${i}${few}; ZINCRBY zset 0.5 ${i}${TEXT}; ZREM zset ${few}${TEXT}`,
    `XADD stream MAXLEN ${SIZE} * f ${i}; XREADGROUP GROUP g ${consumer} COUNT ${few} STREAMS stream >`,
    `XADD stream IDMP producer ${i} * f ${i}; XACK stream g ${i}; XNACK stream g FAIL IDS 1 ${i + 1}`,
    `XCLAIM stream g ${consumer} 0 ${i}; XDEL stream ${i}; XGROUP DELCONSUMER stream g b`,
    `JSON.ARRAPPEND cart $.items ${i}; JSON.NUMINCRBY cart $.total ${few}`,
    `BF.ADD visited ${i}; PFADD visitors ${i}; GEOADD places ${few} ${i / 10} ${few}`,
    `HSET doc:${i} word w${few} n ${i} v abcd; DEL doc:${random.below(SIZE)}`,
    `SET brief:${i} 1 PX ${100 * few}; SET {a}:${few} ${i}; RENAME {a}:${few} {b}:${few}`,
    `EXPIRE ${random.pick(BUSY).key} 360000; PERSIST ${random.pick(BUSY).key}`,
  ]));
}

/** Creates, changes and deletes users. Returns the logins that this has revoked. */
async function changeUsers(redis: Connection, random: SeededRandom, turn: number): Promise<string[][]> {
  const rights = random.pick([["~*", "+@all"], ["~doc:*", "+@read"]]);
  await redis.send("ACL", "SETUSER", `guest${turn}`, "on", ">secret", ...rights);
  await redis.send("ACL", "DELUSER", `guest${turn - 1}`);
  await redis.send("ACL", "SETUSER", "shop", "reset", "on", `>password${turn}`, ...rights);
  return [[`guest${turn - 1}`, "secret"], ["shop", `password${turn - 1}`]];
}

/** Writes until it is disposed of, and counts the acknowledged increments. Only the seal may refuse one. */
function startWriter(redis: Connection, random: SeededRandom) {
  let isOver = false;
  const writer = {
    increments: 0,
    [Symbol.asyncDispose]() {
      isOver = true;
      return running;
    },
  };
  const running = (async () => {
    for (; !isOver; await pause(20)) {
      const [count] = await Promise.allSettled(redis.pipeline([["INCR", "count"], ...drawWrites(random)]));
      if (count!.status === "fulfilled" && typeof count!.value === "number") writer.increments++;
      else assertMatch(Deno.inspect(count), /READONLY/);
    }
  })();
  return writer;
}

function moveArgs(from: Standalone, to: Standalone): string[] {
  const url = `redis://127.0.0.1:${to.port}`;
  return ["export", url, "--follow", "--final", "--replace", "--addr", from.addr];
}

/** Starts a move, and calls it off at a random step. If it has ended by then, `kv admin unseal` does that. */
async function callOff(from: Standalone, to: Standalone, random: SeededRandom): Promise<string> {
  await using move = new KvProcess(moveArgs(from, to));
  await move.errorLine(random.pick([/keys were copied/, /^writes will pause/, /^sealed: /]));
  move.signal(random.pick(["SIGINT", "SIGTERM", "SIGKILL"] as const));
  await move.ended();
  assertEquals((await runKv(["admin", "unseal", "--addr", from.addr])).code, 0);
  return move.err;
}

async function contentAt(redis: Connection, key: TypedKey): Promise<string> {
  await redis.send("SELECT", `${key.db}`);
  const replies = await Promise.all(redis.pipeline(readsOf(key).map((words) => [...words])));
  await redis.send("SELECT", "0");
  return contentOf(key, replies);
}

Deno.test("a move takes a random mix of keys and users along, after attempts that are called off", () =>
  fuzz(1, async (random) => {
    await using stack = new AsyncDisposableStack();
    const directives = ["--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"];
    const from = await startStandalone(stack, ...directives, ...random.pick(LAYOUTS));
    const to = await startStandalone(stack, ...directives, ...random.pick(LAYOUTS));
    const connect = ({ port }: Standalone) => stack.use(new Connection(`127.0.0.1:${port}`));
    const here = connect(from);
    const there = connect(to);
    const still = drawKeys(random, 15);
    for (const { db, commands } of still) {
      await Promise.all(
        here.pipeline([["SELECT", `${db}`], ...commands.map((words) => [...words]), ["SELECT", "0"]]),
      );
    }
    await Promise.all(here.pipeline(startCommands()));
    const writer = stack.use(startWriter(connect(from), random.fork("writes")));

    const revoked = await changeUsers(here, random, 0);
    await callOff(from, to, random);
    revoked.push(...await changeUsers(here, random, 1));
    await here.send("SELECT", `${still[0]!.db}`);
    await Promise.all(here.pipeline([["DEL", still[0]!.key], ["SELECT", "0"]]));
    const beforeSeal = (await callOff(from, to, random)).split("sealed: ")[0]!;
    // It is replaced if its rights have changed too.
    assertMatch(
      beforeSeal,
      /shop (has lost at the target what this cluster has revoked|was replaced at the target)/,
    );
    assertMatch(beforeSeal, /the user guest0 was removed at the target/);

    const move = stack.use(new KvProcess([...moveArgs(from, to), "--replace-users", "--pause-max", "1m"]));
    await move.errorLine(/keys were copied/);
    // The move must not end before these changes.
    move.signal("SIGSTOP");
    try {
      revoked.push(...await changeUsers(here, random, 2));
      await Promise.all(here.pipeline(split("FT.ALIASDEL former; FT.ALIASADD alias docs")));
    } finally {
      move.signal("SIGCONT");
    }
    assertEquals(await move.ended(), 0, move.err);
    assertNotMatch(move.err, /only the target has|holds the move up/);
    await writer[Symbol.asyncDispose]();

    assert(writer.increments > 0);
    assertEquals(await there.send("GET", "count"), `${writer.increments}`);
    for (const key of [...still, ...BUSY]) {
      assert(
        await contentAt(here, key) === await contentAt(there, key),
        `the ${key.type} ${key.key.slice(0, 9)} differs`,
      );
    }
    for (const words of split(READS.join("; "))) {
      assertEquals(await there.send(...words), await here.send(...words), words[0]);
    }
    const { code, out, err } = await runKv(["compare", `redis://127.0.0.1:${to.port}`, "--addr", from.addr]);
    assertEquals([code, err], [0, ""], out);
    for (const login of revoked) assertMatch(await to.server.ask(`AUTH ${login.join(" ")}`), /WRONGPASS/);
    assertEquals(await to.server.ask("AUTH shop password2"), "+OK");
  }));
