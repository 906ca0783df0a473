/** Rounds of an export to a URL, from an in-memory cluster into real servers. */

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { tempDirectory } from "./bulk_world.ts";
import { startEmptyCopy } from "./export_world.ts";
import { drawKeys, type TypedKey } from "./typed_keys.ts";
import { fuzz } from "../fuzz.ts";
import { settles } from "../../e2e/harness/process.ts";
import { range } from "../../releases/connection.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { shardFinder } from "../../../core/remote/redis/hash_slots.ts";
import { KeysDiffer } from "../../../core/bulk/outbound/verifier.ts";

const MEMBERS = 2000;
const LARGE = (["string", "hash", "list", "set", "zset", "stream"] as const).map((type): TypedKey => ({
  db: 2,
  key: type,
  type,
  commands: [],
}));

async function startCopy(stack: AsyncDisposableStack, program: string) {
  const copy = await startEmptyCopy(stack, program);
  for (const i of range(MEMBERS)) copy.run(additions(i));
  copy.run("XGROUP CREATE stream g 0");
  return copy;
}

const member = (i: number) => `${i}`.padEnd(40, "m");

function additions(i: number): string {
  const name = member(i);
  return `SETRANGE string ${50 * i} ${name}; HSET hash ${name} ${i}; RPUSH list ${name}; SADD set ${name};
    ZADD zset ${i} ${name}; XADD stream ${i + 1} f ${name}`;
}

function drawChange(random: SeededRandom, hasFieldTtls: boolean): string {
  const i = random.below(MEMBERS);
  const few = 1 + random.below(30);
  const { key } = random.pick(LARGE);
  const name = member(i);
  const hot = member(few % 5);
  return random.pick([
    `SETBIT string ${700 * i} 1`,
    `APPEND string ${name}`,
    `HSET hash ${name} x ${hot} y`,
    `HDEL hash ${name}`,
    ...hasFieldTtls
      ? [`HEXPIRE hash ${9000 * few} FIELDS 2 ${name} ${hot}`, `HPERSIST hash FIELDS 1 ${hot}`]
      : [],
    `LPOP list ${few}`,
    `RPOP list ${few}`,
    `LPUSH list a ${name}`,
    `LSET list ${i >> 1} x`,
    `LREM list 1 ${name}`,
    `SREM set ${name}`,
    `SPOP set ${few}`,
    `ZINCRBY zset 0.5 ${name}`,
    `ZADD zset -inf ${name}`,
    `ZREMRANGEBYRANK zset ${i} ${i + few}`,
    `XDEL stream ${i}`,
    `XTRIM stream MINID ${few}`,
    `XACK stream g ${few}`,
    `XREADGROUP GROUP g ${hot} COUNT ${few} STREAMS stream >`,
    `XGROUP DELCONSUMER stream g ${hot}`,
    `EXPIRE ${key} 360000`,
    `PERSIST ${key}`,
    `COPY ${key} copy REPLACE; RENAME copy ${key}`,
  ]);
}

for (
  const [tools, program, name] of [
    [needs("redis-7.0"), "redis-server", "7.0"],
    [needs("redis-8"), REFERENCE_REDIS, "8"],
  ] as const
) {
  Deno.test(
    `export to Redis ${name}: any keys are equal after each round of random changes`,
    tools,
    () =>
      fuzz(1, async (random) => {
        await using stack = new AsyncDisposableStack();
        const { cluster, redis, url, round, run, assertSame } = await startCopy(stack, program);
        const keys = drawKeys(random, 20);
        for (const { db, commands } of keys) for (const words of commands) cluster.redis(db, ...words);
        await redis.send("SET", "only there", "1");
        await round(true);
        await assertSame(keys);
        for (const [i, { db, key }] of keys.slice(0, 12).entries()) {
          run(additions(MEMBERS + i));
          for (const _ of range(12)) run(drawChange(random, name === "8"));
          cluster.redis(db, "DEL", key);
          await round(i % 6 === 0);
          await assertSame(LARGE);
        }
        // A stall while a TTL is read looks like a difference. No key changes between the attempts.
        await settles("the keys are equal", async () => {
          assertEquals(await cluster.kv(["compare", url]), {
            code: 0,
            out: "all 14 keys are equal\n",
            err: "",
          });
        });
      }),
  );
}

Deno.test(
  "export to Redis: of a large key only the change is sent, unless it has expired there",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, redis, url, round, run, assertSame } = await startCopy(stack, "redis-server");
    const whole = await round(true);
    run(
      `${additions(MEMBERS)}; LPOP list; XTRIM stream MINID 9; XREADGROUP GROUP g c COUNT 2 STREAMS stream >`,
    );
    assert(await round() < whole / 30);
    await assertSame(LARGE);
    await redis.send("FLUSHALL");
    run(additions(MEMBERS + 1));
    await round();
    await assertSame(LARGE);

    const { code, err } = await cluster.kv(["export", url]);
    assertMatch(`${code} ${err}`, /^2 .*has keys, such as \w+ \(database 2\).*--replace/);
    run(`HEXPIRE hash 9000 FIELDS 1 ${member(1)}`);
    assertMatch(await round().then(String, String), /hash \(database 2\).*need Redis 7.4/);
  },
);

Deno.test(
  "export: a target that lacks a database or a type is refused before it loses a key",
  needs("redis-7.0"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { redis, round, run } = await startCopy(stack, "redis-server");
    await redis.send("SET", "only there", "1");
    run("JSON.SET cart $ {}");
    assertMatch(await round(true).then(String, String), /cart \(database 2\).* lacks JSON.SET/);
    run("DEL cart; SET a 1");
    await redis.send("ACL", "SETUSER", "default", "-select");
    assertMatch(await round().then(String, String), /database 2 has keys, but .* refused SELECT/);
    assertEquals(await redis.send("DBSIZE"), 1);
  },
);

Deno.test(
  "export and compare: many databases share a connection, and a string costs few commands",
  needs("redis-8"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { cluster, redis, round, url } = await startCopy(stack, REFERENCE_REDIS);
    const total = async (name: string) =>
      Number(new RegExp(`total_${name}:(\\d+)`).exec(`${await redis.send("INFO")}`)![1]);
    for (const i of range(1600)) cluster.redis(i % 16, "SET", `key${i}`, "x".repeat(i < 16 ? 1024 * i : 1));
    const connections = await total("connections_received");
    await round(true);
    const commands = await total("commands_processed");
    assertEquals(
      (await cluster.kv(["compare", url, "--timeout-ms", "60000"])).out,
      "all 1606 keys are equal\n",
    );
    assert(await total("connections_received") - connections <= 3);
    assert(await total("commands_processed") - commands < 3.5 * 1600);
  },
);

Deno.test("export: reading a round back finds each write that went wrong", needs("redis-8"), async () => {
  await using stack = new AsyncDisposableStack();
  const { round, run, target } = await startCopy(stack, REFERENCE_REDIS);
  run("SET gone 1");
  await round(true);
  const send = target.send.bind(target);
  // This keeps all lengths.
  const garbled = (word: string) => word.replaceAll("mmm", "xxx");
  target.send = (name, args) =>
    /^(DEL|PEXPIREAT)$/.test(args[0]!) ? undefined : send(name, args.map(garbled));
  run(`${additions(MEMBERS)}; DEL gone; SET short mmm; SADD small mmm; SET timed 1 EX 9000; SET right 1`);
  const { differences } = await assertRejects(() => round(), KeysDiffer);
  assertEquals(
    [...differences.keys()].map((name) => name.slice(1)),
    [...LARGE.map(({ key }) => key), "gone", "short", "small", "timed"].sort(),
  );
});

Deno.test("export to a Redis Cluster: a key goes by its hash tag", () => {
  const shardOf = shardFinder(
    ["a 0-12181 12183-16383", "b 12182"].map((identity) => ({ host: "", port: 1, identity })),
  );
  assertEquals(["foo", "a{foo}{b}", "{}{foo}", "{{foo}", "bar"].map(shardOf), [1, 1, 0, 0, 0]);
});

Deno.test(
  "export: the target's login flags have two names, and errors advise the target's",
  needs("redis"),
  async () => {
    await using stack = new AsyncDisposableStack();
    const { redis, url, cluster } = await startCopy(stack, "redis-server");
    const path = `${stack.use(await tempDirectory()).path}/password`;
    await redis.send("CONFIG", "SET", "requirepass", "hush");
    Deno.writeTextFileSync(path, "wrong");
    assertMatch((await cluster.kv(["export", url])).err, /NOAUTH.*--target-password-file/);
    for (const side of ["target", "source"]) {
      assertMatch((await cluster.kv(["export", url, `--${side}-password-file`, path])).err, /WRONGPASS/);
    }
  },
);
