/** RDB files in and out, against the installed Redis and an in-memory cluster. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { MemoryCluster, tempDirectory } from "../bulk/bulk_world.ts";
import { contentOf, drawKeys, readsOf, type TypedKey } from "../bulk/typed_keys.ts";
import { fuzz } from "../fuzz.ts";
import { freePort } from "../../e2e/harness/ports.ts";
import { KvProcess } from "../../e2e/harness/process.ts";
import { Connection } from "../../releases/connection.ts";
import { needs, REFERENCE_REDIS } from "../../runner/tools.ts";
import { RdbReader } from "../../../core/bulk/rdb/reader.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { encodeLength, encodeString } from "../../../core/rdb/output.ts";
import { encodeListpack, isAmbiguousWord, listpack } from "../../../core/rdb/packed.ts";

const LIBRARY = "#!lua name=answers\nredis.register_function('answer', function() return 42 end)";

async function startRedis(
  stack: AsyncDisposableStack,
  cwd: string,
  program = "redis-server",
): Promise<Connection> {
  const port = freePort();
  const flags = ["--bind", "127.0.0.1", "--port", `${port}`, "--save", "", "--sanitize-dump-payload", "yes"];
  await stack.use(new KvProcess(flags, { program, cwd })).line(/Ready to accept/);
  return stack.use(new Connection(`127.0.0.1:${port}`));
}

async function contentIn(redis: Connection, key: TypedKey): Promise<string> {
  await redis.send("SELECT", `${key.db}`);
  return contentOf(key, await Promise.all(readsOf(key).map((words) => redis.send(...words))));
}

Deno.test(
  "RDB: any keys of Redis come in, and go out to another Redis",
  needs("redis-7.0"),
  () =>
    fuzz(2, async (random) => {
      await resetScripting();
      await using stack = new AsyncDisposableStack();
      const { path } = stack.use(await tempDirectory());
      const keys = drawKeys(random, 60);
      const source = await startRedis(stack, path);
      const cluster = new MemoryCluster();
      // Integers of each width, and entries on either side of each length that changes their encoding.
      const edges = [6, 7, 12, 15, 23, 31, 63].flatMap((bits) =>
        [-1n, 0n].map((by) => 2n ** BigInt(bits) + by)
      )
        .flatMap((number) => [`${number}`, `-${number}`]);
      const texts = [63, 64, 125, 126, 4095, 4096, 16_377, 16_378, 16_379].map((length) =>
        "x".repeat(length)
      );
      keys.push(
        { db: 0, key: "list", type: "list", commands: [["RPUSH", "list", ...edges, ...texts]] },
        { db: 0, key: "intset", type: "set", commands: [["SADD", "intset", ...edges.slice(0, -2)]] },
        {
          db: 0,
          key: "stream",
          type: "stream",
          commands: texts.filter((text) => !isAmbiguousWord(text)).map((
            text,
            i,
          ) => ["XADD", "stream", `1-${i}`, "f", text]),
        },
        ...edges.map((key): TypedKey => ({ db: 1, key, type: "string", commands: [["SET", key, key]] })),
      );
      const commands = keys.flatMap(({ db, commands }) => [["SELECT", `${db}`], ...commands]);
      await Promise.all(
        [...commands, ["FUNCTION", "LOAD", LIBRARY], ["SAVE"]].map((words) => source.send(...words)),
      );

      const { err } = await cluster.kv(["import", `${path}/dump.rdb`]);
      assertEquals(err, `the function library answers was loaded\n${keys.length} keys were put\n`);
      const { out } = await cluster.kv(["export", "--format", "rdb"], "", readBinary);
      await Deno.writeFile(`${path}/dump.rdb`, bytesFromBinary(out));
      const target = await startRedis(stack, path);
      for (const key of keys) {
        const expected = await contentIn(source, key);
        const name = `the ${key.type} ${key.key.slice(0, 6)}`;
        assert(
          contentOf(key, readsOf(key).map((words) => cluster.redis(key.db, ...words))) === expected,
          `${name} in kv`,
        );
        assert(await contentIn(target, key) === expected, `${name} in the second Redis`);
      }
      assertEquals(await target.send("FCALL", "answer", "0"), 42);
    }),
);

const saved = (name: string) => Deno.readFileSync(`${import.meta.dirname}/files/${name}.rdb`);

async function imported(file: Uint8Array, ...flags: string[]) {
  await using directory = await tempDirectory();
  const cluster = new MemoryCluster();
  await Deno.writeFile(`${directory.path}/dump`, file);
  return { cluster, ...await cluster.kv(["import", `${directory.path}/dump`, ...flags]) };
}

/** Each has run files/commands.txt, and refused what it does not have. */
const SERVERS = ["redis-8.8", "valkey-9.1"];

for (const server of SERVERS) {
  Deno.test(`RDB: a file of ${server} comes in, and what kv cannot store is named first`, async () => {
    const { cluster, code, err } = await imported(saved(server), "--skip");
    for (const key of ["packed", "table"]) {
      assertEquals(cluster.redis(0, `HPEXPIRETIME ${key} FIELDS 2 a b`), [-1, 4102444800000]);
    }
    if (server === "redis-8.8") {
      const refused = await imported(saved(server));
      assertEquals([refused.code, refused.cluster.keyspace.keys.size], [2, 0]);
      for (
        const line of [
          /^array: .* type, array/m,
          /^vectors: .* type, vectorset/m,
        ]
      ) assertMatch(err, line);
      assertEquals(cluster.redis(0, "XPENDING stream group 2 2 1"), [["2-0", "", -1, 1]]);
      assertMatch(String(cluster.redis(0, "XINFO STREAM once")), /iids-added,1,/);
    }
    assertEquals([code, cluster.texts()], [0, { string: "a".repeat(30) }]);
    assertEquals(cluster.redis(0, "SMEMBERS", "set"), ["a"]);
    assertEquals(cluster.redis(0, "HGETALL", "persisted"), ["a", "1"]);
    assertEquals(cluster.redis(0, "XRANGE", "stream", "-", "+"), [["1-1", ["f", "v"]], ["2-0", ["g", "w"]]]);
    assertEquals((cluster.redis(0, "XPENDING", "stream", "group") as unknown[])[0], 2);
  });
}

Deno.test("RDB: both forms of a listpack's ambiguous lengths are read", () => {
  for (const length of [16_377, 16_378, 16_379, 2_097_146]) {
    const words = ["x".repeat(length), "y"];
    const forms = [true, false].map((isForOlder) => encodeListpack(words, isForOlder));
    assertEquals(forms[0] !== forms[1], isAmbiguousWord(words[0]!));
    for (const form of forms) assert([...listpack(bytesFromBinary(form))].join() === words.join());
  }
});

/** Streams that the format of Redis 7.0 cannot hold: the commands that make one, a question, and a part of its reply. */
const EXTENDED_STREAMS = {
  "a producer's message": ["xadd s idmp p a * f v", "xinfo stream s", "iids-tracked,1"],
  "a window": ["xadd s 1 f v; xcfgset s idmp-maxsize 7", "xinfo stream s", "idmp-maxsize,7"],
  "a released entry": [
    "xadd s 1 f v; xgroup create s g 0; xreadgroup group g ann streams s >; xnack s g fail ids 1 1-0",
    "xinfo stream s full",
    "nacked-count,1",
  ],
  "a value of an ambiguous length": [
    `xadd s 1 f ${"x".repeat(16_378)}; xadd s 2 f v`,
    "xrange s - +",
    "x,2-0,f,v",
  ],
} as const;

for (const [name, [commands, question, expected]] of Object.entries(EXTENDED_STREAMS)) {
  Deno.test(`RDB: Redis 8.8 gets a stream with ${name} from an export`, needs("redis-8"), async () => {
    await using stack = new AsyncDisposableStack();
    const { path } = stack.use(await tempDirectory());
    const cluster = new MemoryCluster();
    const exported = async () => (await cluster.kv(["export", "--format", "rdb"], "", readBinary)).out;
    cluster.redis(0, "xadd", "plain", "1", "f", "v");
    assertEquals((await exported()).slice(0, 9), "REDIS0010");
    for (const command of commands.split("; ")) cluster.redis(0, ...command.split(" "));
    Deno.writeFileSync(`${path}/dump.rdb`, bytesFromBinary(await exported()));
    const redis = await startRedis(stack, path, REFERENCE_REDIS);
    assertStringIncludes(String(await redis.send(...question.split(" "))), expected);
    assertEquals(await redis.send("xlen", "plain"), 1);
  });
}

Deno.test("RDB: metadata of modules, a slot import, and the hashes of release candidates", async () => {
  const string = "\0\x01k\x01v";
  const end = "\xff" + "\0".repeat(8);
  const atMs = 4102444800000;
  const hashes = `\x16\x01h\x02\0\x01a\x011${encodeLength(atMs)}\x01b\x012` +
    `\x17\x01p${encodeString(encodeListpack(["a", "1", 0, "b", "2", atMs]))}`;
  const redis = await imported(bytesFromBinary(`REDIS0013\xf3\x01name\x05\x02xy\0${string}${hashes}${end}`));
  assertMatch(redis.err, /metadata that modules have attached/);
  assertEquals(redis.cluster.texts(), { k: "v" });
  for (const key of ["h", "p"]) {
    assertEquals(redis.cluster.redis(0, `HPEXPIRETIME ${key} FIELDS 2 a b`), [-1, atMs]);
  }
  const valkey = await imported(bytesFromBinary(`VALKEY080\xf3\x03job\x01\x05\x09${string}${end}`));
  assertMatch(valkey.err, /while hash slots were moving/);
  assertEquals(valkey.cluster.texts(), { k: "v" });
});

const ZIPLIST = "\x15\0\0\0\x11\0\0\0\x04\0" + "\0\x01a" + "\x03\xf8" + "\x02\0" + "\x02\xfe\xfb" + "\xff";
const OLD_FILE = bytesFromBinary(
  `REDIS0003\xfe\x02\x09\x01m${encodeString("\x01\x01f\x01\x02v..\xff")}\x0c\x01z${encodeString(ZIPLIST)}` +
    `\x0e\x01l\x02${encodeString(ZIPLIST).repeat(2)}\x03\x01t\x02\x01a\x031.5\x01b\xff` +
    "\xfd\x01\0\0\0\0\x04gone\x01v\xff",
);

Deno.test("RDB: the encodings of old servers, and expired keys", async () => {
  const { cluster, err } = await imported(OLD_FILE);
  assertEquals(err, "warning: 1 keys have expired, and are left out\n4 keys were put\n");
  assertEquals(cluster.redis(2, "HGETALL", "m"), ["f", "v"]);
  assertEquals(cluster.redis(2, "ZRANGE", "z", "0", "-1", "WITHSCORES"), ["", "-5", "a", "7"]);
  assertEquals(cluster.redis(2, "LRANGE", "l", "3", "5"), ["-5", "a", "7"]);
  assertEquals(cluster.redis(2, "ZRANGE", "t", "0", "-1", "WITHSCORES"), ["b", "-inf", "a", "1.5"]);
});

Deno.test("RDB: nothing is put of a file that is changed, cut off, or continued by commands", async () => {
  const text = readBinary(saved("valkey-9.1"));
  for (
    const [file, problem] of [
      [text.replace("persisted", "Persisted"), /its checksum does not match/],
      [text.slice(0, -3), /cut off/],
      [`${text}*1\r\n$8\r\nFLUSHALL\r\n`, /append-only/],
      ["REDIS0010\0\x01k\xc3\x01\x80\x1f\0\0\0\0", /in the key k: .* does not expand/],
    ] as const
  ) {
    const { cluster, code, err } = await imported(bytesFromBinary(file), "--skip");
    assertMatch(err, problem);
    assertEquals([code, cluster.stored.size, cluster.keyspace.keys.size], [2, 0, 0]);
  }
});

Deno.test("RDB: any damage is an error of the input, and no read goes beyond the file", () => {
  const files = [OLD_FILE, ...SERVERS.map(saved)];
  return fuzz(3000, (random) => {
    const bytes = random.pick(files).slice();
    for (let i = random.below(4); i >= 0; i--) {
      bytes[random.below(bytes.length)] = random.pick([
        random.below(256),
        random.below(30),
        0x80,
        0x81,
        0xc3,
        0xff,
      ]);
    }
    const readAt = (position: number, length: number) => {
      assert(position + length <= bytes.length);
      return bytes.subarray(position, position + length);
    };
    try {
      for (
        const _ of new RdbReader(
          { name: "file", size: bytes.length, readAt },
          { warn() {}, warnOfMissedKeys() {} },
        ).keys()
      );
    } catch (error) {
      if (!(error instanceof KvError && error.code === "invalid")) throw error;
    }
  });
});
