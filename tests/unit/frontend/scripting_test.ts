/** SCRIPT, FUNCTION, EVALSHA and FCALL through a front end. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { FrontWorld, wire } from "./front_world.ts";
import { startReferenceRedis } from "../../differential/redis.ts";
import type { Resp } from "../../differential/resp.ts";
import { CommandError } from "../../../core/keyspace/redis/reply.ts";
import { resetScripting } from "../../../core/keyspace/redis/scripting/runtime.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";
import { decodePayload, encodePayload } from "../../../core/frontend/function_payload.ts";
import { needs } from "../../runner/tools.ts";

const GET = "return redis.call('get', KEYS[1])";
const SET = "function(keys, args) return redis.call('set', keys[1], args[1]) end";

function library(name: string, ...registrations: string[]): string {
  return [`#!lua name=${name}`, ...registrations.map((each) => `redis.register_function${each}`)].join("\n");
}

const WRITER = library("writer", `('put', ${SET})`);
const READER = library(
  "reader",
  `{function_name='Peek', description='reads', flags={'allow-oom', 'no-writes'}, callback=function(KEYS) ${GET} end}`,
);

/** Each is split at blanks, and `%` stands for the further words in turn. */
const DIALOGUE: readonly (readonly string[])[] = [
  ["evalsha % 1 k", sha1Hex(GET)],
  ["script load %", GET],
  ["script load %", "return ("],
  ["script exists % %", sha1Hex(GET).toUpperCase(), sha1Hex("return (")],
  ["evalsha_ro % 1 k", sha1Hex(GET).toUpperCase()],
  ["eval % 1 k", GET],
  ["eval_ro % 0", "return redis.call('del', 'k')"],
  ["eval_ro % 0", "return redis.call('publish', 'c', 'm')"],
  ["eval_ro % 0", "#!lua\nreturn 1"],
  ...["x", "-1", "2 k"].map((count) => [`eval % ${count}`, GET]),
  ...["script flush now", "script flush async", "script kill", "script nothing", "evalsha short x"].map((
    line,
  ) => [line]),
  ["evalsha % 1 k", sha1Hex(GET)],
  ["function load %", WRITER],
  ["function load %", WRITER],
  ["function load %", READER],
  ["function load twice %", WRITER],
  ["function load %", library("other", "('put', function() end)")],
  ...[
    "return 1",
    "#!lua\n",
    "#!lua name=a name=b\n",
    "#!lua name=a b\n",
    "#!js name=a\n",
    "#!lua name=a-b\n",
    "#!lua name=a\nreturn 1",
    "#!lua name=a\nreturn (",
    "#!lua name=a\nlocal x = nil + 1",
    library("a", "('f', function() end)", "('f', function() end)"),
    ...[
      "()",
      "('f')",
      "('f', 1)",
      "({}, function() end)",
      "('f g', function() end)",
      "{callback=function() end}",
      "{function_name='f'}",
      "{odd=1}",
    ]
      .map((each) => library("a", each)),
    library("a", "{function_name='f', callback=function() end, flags={'odd'}}"),
  ].map((code) => ["function load %", code]),
  ...[
    "fcall put 1 k v",
    "fcall_ro put 1 k v",
    "fcall_ro PEEK 1 k",
    "fcall put x",
    "fcall put 2 k",
    "fcall put 0",
    "fcall absent 0",
    "function list libraryname READ* withcode",
    "function list libraryname",
    "function list odd",
    "function stats",
    "multi",
    "fcall put 1 k w",
    "fcall absent 0",
    "fcall peek 1 k",
    "exec",
  ].map((line) => [line]),
  ["function load replace %", library("writer", "('store', function() return 'new' end)")],
  ...[
    "fcall put 1 k v",
    "fcall store 0",
    "function delete writer",
    "function delete writer",
    "fcall store 0",
    "function list",
  ].map((line) => [line]),
  ...["", " odd", " replace"].map((
    policy,
  ) => [`function restore %${policy}`, encodePayload([WRITER, READER])]),
  ["function restore % flush", encodePayload([WRITER])],
  ["function restore damaged"],
  ...["function list", "function flush now", "function flush", "function list", "function kill"].map((
    line,
  ) => [line]),
];

/** As `TestClient` shows a reply. */
function shown({ mark, text, items }: Resp): string {
  if (items !== undefined) {
    return [`${mark}${mark === "%" ? items.length / 2 : items.length}`, ...items.map(shown)].join(" ");
  }
  if (mark === "$") return text === null ? "$-1" : `$${text!.length} ${text}`;
  return `${mark}${text ?? ""}`;
}

Deno.test("scripting commands get the replies of Redis", needs("redis-7.0"), async () => {
  await using stack = new AsyncDisposableStack();
  const redis = await startReferenceRedis(stack);
  await resetScripting();
  const world = await FrontWorld.start();
  const client = world.connect();
  for (const protocol of ["2", "3"]) {
    await Promise.all([client.ask(`hello ${protocol}`), redis.send([["hello", protocol]])]);
    for (const [line, ...words] of DIALOGUE) {
      const args = line!.split(" ").map((word) => word === "%" ? words.shift()! : word);
      const [expected] = await redis.send([args]);
      assertEquals(await client.send(wire(...args)), shown(expected!).trimEnd(), args.join(" "));
    }
  }
  assertEquals(world.keyspace.keys.size, 1, "no row of a library is left");

  // Redis compresses the code, and uses all three sizes of a length.
  const codes = [WRITER, `${READER}\n--${"repeated ".repeat(3000)}`];
  const replies = await redis.send([...codes.map((code) => ["function", "load", code]), [
    "function",
    "dump",
  ]]);
  assertEquals(decodePayload(replies[2]!.text!).sort(), codes.sort());
});

Deno.test("a corrupt payload of libraries is refused", () => {
  const payload = encodePayload([WRITER, READER]);
  assertEquals(decodePayload(payload), [WRITER, READER]);
  for (const damaged of ["", payload.slice(1), payload.replace("put", "get")]) {
    assertThrows(() => decodePayload(damaged), CommandError, "checksum");
  }
});

Deno.test("an owner that has lost its scripts gets them from the front end", async () => {
  await resetScripting();
  const world = await FrontWorld.start();
  const client = world.connect();
  await client.send(wire("eval", GET, "1", "k") + wire("function", "load", WRITER));
  await resetScripting();
  assertEquals(await client.ask("fcall put 1 k v", `evalsha ${sha1Hex(GET)} 1 k`), "+OK $1 v");
  await client.send(wire("eval", GET, "1", "k"));
  assertEquals(
    world.units.at(-1)!.calls,
    [["evalsha", sha1Hex(GET), "1", "k"]],
    "a known text is not sent again",
  );
});

Deno.test("only admins change libraries and flush scripts", async () => {
  await resetScripting();
  const world = await FrontWorld.start({}, true);
  const [root, ann] = [world.connect(), world.connect()];
  await Promise.all([root.ask("auth root"), ann.ask("auth ann")]);
  assertEquals(await root.send(wire("function", "load", WRITER)), "$6 writer");
  for (
    const line of [
      "function load x",
      "function delete writer",
      "function flush",
      "function restore x",
      "script flush",
    ]
  ) {
    assertMatch(await ann.ask(line), /^-NOPERM/);
  }
  assertEquals(await ann.ask("fcall put 1 k v"), "+OK");
});
