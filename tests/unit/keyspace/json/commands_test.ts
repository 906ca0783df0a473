/** The JSON commands: against the replies of Redis, against a model, and in both stored forms. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { Refusal } from "../../../../core/keyspace/context.ts";
import { PATH_DEPTH_MAX } from "../../../../core/keyspace/json/path_scanner.ts";
import { RE2 } from "../../../../core/keyspace/json/patterns.ts";
import { JSON_COMMANDS } from "../../../../core/keyspace/redis/json/commands.ts";
import type { Protocol } from "../../../../core/keyspace/protocol/reply.ts";
import { binaryFromText, readBinary } from "../../../../core/platform/bytes.ts";
import type { SeededRandom } from "../../../sim/world/random.ts";
import { fuzz } from "../../fuzz.ts";
import { MemoryKeyspace } from "../memory.ts";
import { print, randomPath, randomValue, spoiled } from "./model.ts";
import { recordedCases } from "../recorded.ts";

await RE2.load();

/** A keyspace that stores nearly every array, object and long string as a node. */
function spreading(protocol: Protocol = 2): MemoryKeyspace {
  const kv = new MemoryKeyspace(protocol);
  kv.limits.pieceBytes = 1024;
  return kv;
}

Deno.test("JSON commands reply as RedisJSON does, whether documents are text or nodes", () => {
  for (const { name, protocol, steps } of recordedCases("json")) {
    for (const kv of [new MemoryKeyspace(protocol), spreading(protocol)]) {
      for (const [args, expected] of steps) {
        const reply = kv.wire(...args);
        const shown = reply.startsWith("-") ? "-" : expected && reply;
        assertEquals(shown, expected, `${name}: ${args.join(" ")}`);
      }
      assertEquals(kv.audit(), [], name);
    }
  }
});

Deno.test("every JSON command succeeds in a recorded case", () => {
  const steps = recordedCases("json").flatMap(({ steps }) => steps).filter(([, reply]) => reply !== "-");
  const covered = new Set(steps.map(([args]) => args[0]!.toLowerCase()));
  assertEquals(JSON_COMMANDS.map(({ name }) => name).filter((name) => !covered.has(name)), []);
});

Deno.test("JSON paths select what a plain model selects", () =>
  fuzz(200, (random) => {
    const root = randomValue(random, 3);
    const kv = random.chance(0.5) ? spreading() : new MemoryKeyspace();
    kv.budget = Infinity;
    kv.call("json.set", "k", "$", print(root));
    for (let i = 0; i < 20; i++) {
      const { text, select } = randomPath(random);
      const matches = select(root, root);
      assertEquals(kv.call("json.get", "k", text), print(matches), text);
      const legacy = matches.length === 0 ? "-ERR Path does not exist" : print(matches[0]!);
      assertEquals(kv.call("json.get", "k", text.slice(1)), legacy, text);
    }
  }));

Deno.test("a damaged JSON path gives an error reply, or a well-formed array", () =>
  fuzz(200, (random) => {
    const kv = new MemoryKeyspace();
    kv.budget = Infinity;
    kv.call("json.set", "k", "$", print(randomValue(random, 2)));
    for (let i = 0; i < 20; i++) {
      const reply = kv.call(
        "json.get",
        "k",
        `$.*${spoiled(random, randomPath(random).text.slice(1))}`,
      ) as string;
      if (reply.startsWith("-")) {
        assertMatch(reply, /^-(Error occurred at position \d+|Couldn't parse as UTF-8)/);
      } else assert(Array.isArray(JSON.parse(reply)));
    }
  }));

function randomWrite(random: SeededRandom): (string | number)[] {
  const key = random.pick(["k", "l"]);
  const path = random.chance(0.1) ? "$" : randomPath(random).text;
  const value = () => print(randomValue(random, random.below(3)));
  const index = () => random.below(8) - 4;
  return random.pick([
    ["json.set", key, path, value()],
    ["json.set", key, "$", print(randomValue(random, 4)), "NX"],
    ["json.mset", key, path, value(), "k", randomPath(random).text, value()],
    ["json.merge", key, path, value()],
    ["json.del", key, path],
    ["json.clear", key, path],
    ["json.toggle", key, path],
    ["json.numincrby", key, path, 1],
    ["json.strappend", key, path, print('"\n'.repeat(random.below(30)))],
    ["json.arrappend", key, path, value(), value()],
    ["json.arrinsert", key, path, index(), value()],
    ["json.arrpop", key, path, index()],
    ["json.arrtrim", key, path, index(), index()],
    ["json.arrindex", key, path, value()],
    ["json.strlen", key, path],
    ["json.objkeys", key, path],
    ["json.resp", key, path],
    [random.pick(["copy", "rename"]), "k", "l"],
  ]);
}

Deno.test("a JSON document in nodes changes as its text does, and leaks no entry or page", () =>
  fuzz(40, (random) => {
    const text = new MemoryKeyspace();
    text.limits.pieceBytes = 1 << 30;
    const nodes = spreading();
    text.budget = nodes.budget = Infinity;
    nodes.call("json.set", "k", "$", print(Array.from({ length: 20 }, () => randomValue(random, 3))));
    text.call("json.set", "k", "$", nodes.call("json.get", "k") as string);
    for (let i = 0; i < 50; i++) {
      const words = randomWrite(random);
      assertEquals(nodes.call(...words), text.call(...words), words.join(" "));
      assertEquals(nodes.call("json.mget k l ."), text.call("json.mget k l ."), words.join(" "));
      assertEquals(nodes.audit(), []);
    }
    assertEquals(nodes.notifications, text.notifications);
    nodes.call("del k l");
    nodes.collect();
    assertEquals(nodes.pages.size, 0);
  }));

Deno.test("the stored form of a JSON document is the documented one", () => {
  const kv = spreading();
  const row = () => readBinary([...kv.keys.values()][0]!.value);
  const entry = (key: string, value: string) => String.fromCharCode(key.length, value.length) + key + value;
  kv.call("json.set", "k", "$", '{"a": [1, 2.50]}');
  assertEquals(row(), entry("", '{"a":[1,2.5]}') + entry("\0", ""));
  kv.call("json.set", "k", "$.s", `"${"x".repeat(40)}"`);
  const first = entry("\x01\x01", "x".repeat(32)) + entry("\x01\x01", "x".repeat(8)) +
    entry("\x01\x01", "40") +
    entry("\x01\x02", '"a":[1,2.5]') + entry("\x01\x02", '"s":\0"\x01\x01') + entry("\x01\x02", "");
  const second = entry('\x01\x02"a"', "\0\0\0\0") + entry('\x01\x02"s"', "\0\0\0\x01");
  assertEquals(row(), entry("", "\0{\x01\x02") + entry("\0", first) + entry("\0", second));
});

Deno.test("JSON writes keep the TTL, and notify by their name, but only if they write", () => {
  const kv = new MemoryKeyspace();
  kv.call('json.set k $ {"a":[1]}');
  kv.call("expire k 100");
  kv.call("json.set", "k", "$", JSON.stringify({ a: [], long: "x".repeat(20_000) }));
  kv.call('json.set k . {"a":[1]}');
  kv.call("json.arrappend k $.a 2");
  kv.call("json.toggle k $.a");
  kv.call("json.set k $.a 1 NX");
  assertEquals(kv.call("ttl k"), 100);
  kv.call("json.forget k $.a");
  const events = ["json.set", "json.set", "json.arrappend", "json.del"].map((event) => `d ${event} 0 k`);
  assertEquals(kv.notifications, ["n new 0 k", "d json.set 0 k", "g expire 0 k", ...events]);
  assertEquals(kv.call("exists k"), 0);
  assertEquals(kv.audit(), []);
});

Deno.test("JSON arithmetic refuses an overflow, and FPHA rounds arrays of floats", () => {
  const kv = new MemoryKeyspace();
  kv.call("json.set k $ 9223372036854775807");
  assertEquals(kv.call("json.numincrby k $ 1"), "-ERR numeric overflow");
  assertEquals(kv.call("json.numpowby k $ 999999999999"), "-ERR numeric overflow");
  assertEquals(kv.call("json.get k"), "9223372036854775807");
  kv.call('json.set k $ {"v":[0.1,3.14159],"s":"[3.14159]","n":3.14159} FPHA FP16');
  assertEquals(kv.call("json.get k"), '{"v":[0.1,3.14],"s":"[3.14159]","n":3.14159}');
  assertEquals(kv.call("json.set k $.v [1e10] FPHA FP16"), "-ERR value out of range for FP16");
});

Deno.test("no write makes a JSON document deeper than Redis can parse, and no path exhausts the stack", () => {
  const kv = new MemoryKeyspace();
  const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
  kv.call("json.set", "k", "$", '{"a":[]}');
  assertEquals(kv.call("json.arrappend", "k", ".a", nested(125)), 1);
  for (
    const words of [
      ["json.arrappend", "$.a", 126],
      ["json.set", "$.b", 127],
      ["json.merge", "$.a", 127],
    ] as const
  ) {
    const [command, path, depth] = words;
    assertMatch(kv.call(command, "k", path, nested(depth)) as string, /^-ERR recursion limit exceeded/);
  }
  assertEquals(kv.call("json.type", "k", `$${"[?@".repeat(120)}${"]".repeat(120)}`), ["array"]);
  for (const path of [`$${".a".repeat(100_000)}`, `$[?${"(".repeat(100_000)}`, `$${"[?@".repeat(100_000)}`]) {
    assertMatch(
      kv.call("json.get", "k", path) as string,
      new RegExp(`at most ${PATH_DEPTH_MAX} nested steps`),
    );
  }
});

Deno.test("the opposite classes of a regular expression know Unicode within brackets too", () => {
  const kv = new MemoryKeyspace();
  const texts = ["é", "٣", "\u2003", "\v", "€", "_", "\u200c", "Ⓐ", "😀"];
  kv.call("json.set", "k", "$", binaryFromText(JSON.stringify(texts)));
  const cases = {
    "[\\W]": "\u2003\v€😀",
    "\\W": "\u2003\v€😀",
    "[_\\W]": "\u2003\v€_😀",
    "(?i)[^\\W\\d_]": "é\u200cⒶ",
    "[^\\D]": "٣",
    "[^\\S]": "\u2003\v",
    "[\\w\\W]": texts.join(""),
    "\\Q[\\E|\\d": "٣",
  };
  for (const [pattern, expected] of Object.entries(cases)) {
    const found = kv.call("json.get", "k", `$[?(@ =~ ${JSON.stringify(pattern)})]`) as string;
    assertEquals(JSON.parse(Buffer.from(found, "latin1").toString()).join(""), expected, pattern);
  }
});

Deno.test("a regular expression finds the boundaries of words in any script", () => {
  const kv = new MemoryKeyspace();
  const texts = ["un été", "sétérée", "café", "да\nнет", "1+1 é_"];
  kv.call("json.set", "k", "$", binaryFromText(JSON.stringify(texts)));
  const cases = {
    "\\bété\\b": [0],
    "\\Bété\\B": [1],
    "caf\\b": [],
    "(?i)\\b(?P<word>CAF[^\\W\\d]|Н.{2})\\b": [2, 3],
    "(?m)^\\p{Cyrillic}{2}\\b$": [3],
    "^\\Q1+1\\E\\b\\x20\\x{e9}\\B": [4],
    "\\b_": [],
    "\\b)(": [],
  };
  for (const [pattern, expected] of Object.entries(cases)) {
    const found = kv.call("json.get", "k", binaryFromText(`$[?(@ =~ ${JSON.stringify(pattern)})]`)) as string;
    assertEquals(found, binaryFromText(JSON.stringify(expected.map((i) => texts[i]))), pattern);
  }
});

Deno.test("a regular expression in a JSON path takes linear time, and knows Unicode", () => {
  const kv = new MemoryKeyspace();
  const matching = (pattern: string) => kv.call("json.strlen", "k", `$[?(@ =~ ${JSON.stringify(pattern)})]`);
  kv.call("json.set", "k", "$", print([`${"a".repeat(5000)}b`, "Éa", "-"]));
  assertEquals(matching("^(a+)+$"), []);
  assertEquals(matching(binaryFromText("(?i)^é")), [3]);
  assertEquals(matching("^\\w[\\w]$"), [3]);
  assertEquals(matching("^\\W"), [1]);
  assertEquals(matching("("), []);
  assertThrows(() => matching(`(${"abc".repeat(1000)}){1000}`), Refusal, "takes too long");
});
