/** SCRIPT, FUNCTION, EVALSHA and FCALL. */

import type { Dialogue } from "../transcript.ts";
import { decodePayload, encodePayload } from "../../../core/frontend/function_payload.ts";
import { sha1Hex } from "../../../core/platform/sha1.ts";

export const GET = "return redis.call('get', KEYS[1])";
export const SET = "function(keys, args) return redis.call('set', keys[1], args[1]) end";

export function library(name: string, ...registrations: string[]): string {
  return [`#!lua name=${name}`, ...registrations.map((each) => `redis.register_function${each}`)].join("\n");
}

export const WRITER = library("writer", `('put', ${SET})`);
export const READER = library(
  "reader",
  `{function_name='Peek', description='reads', flags={'allow-oom', 'no-writes'}, callback=function(KEYS) ${GET} end}`,
);

/** Each is split at blanks, and `%` stands for the further words in turn. */
const LINES: readonly (readonly string[])[] = [
  ["evalsha % 1 k", sha1Hex(GET)],
  ["script load %", GET],
  ["script load %", "return ("],
  ["script exists % %", sha1Hex(GET).toUpperCase(), sha1Hex("return (")],
  ["evalsha_ro % 1 k", sha1Hex(GET).toUpperCase()],
  ["eval % 1 k", GET],
  ["eval_ro % 1 k", GET],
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

/** They leave one key, and no library. */
export const SCRIPTING_COMMANDS = LINES.map(([line, ...words]) =>
  line!.split(" ").map((word) => word === "%" ? words.shift()! : word)
);

export const SCRIPTING: Dialogue = {
  name: "scripting",
  async play(ask) {
    for (const protocol of [2, 3]) {
      await ask({ words: ["hello", protocol], agree: () => true });
      for (const words of SCRIPTING_COMMANDS) await ask(words);
    }
    await ask(["script", "load", GET]);
    await ask(["evalsha", sha1Hex(GET), 1, "k"]);
    // Redis compresses the code, and uses all three sizes of a length.
    const codes = [`${READER}\n--${"x".repeat(27_000)}`, WRITER];
    for (const code of codes) await ask(["function", "load", code]);
    await ask({
      words: ["function", "dump"],
      agree: (...both) => both.every(({ text }) => decodePayload(text!).sort().join() === codes.join()),
    });
  },
};
