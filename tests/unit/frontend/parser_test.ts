/** The parser of Redis requests: exact cases, and fuzzing with any cuts between the chunks. */

import { assert, assertEquals } from "@std/assert";
import { wire } from "./front_world.ts";
import { fuzz } from "../fuzz.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { LIMITS } from "../../../core/frontend/limits.ts";
import { ProtocolError, RequestParser } from "../../../core/frontend/parser.ts";

const LIMIT = 300;

/** The requests in the chunks; a skipped one as its size, and last the protocol error, if there is one. */
function parsed(chunks: readonly string[], isAuthenticated = true): unknown[] {
  const parser = new RequestParser({ ...LIMITS, requestBytes: LIMIT });
  const found: unknown[] = [];
  try {
    for (const chunk of chunks) {
      parser.feed(bytesFromBinary(chunk));
      for (let next; (next = parser.next(isAuthenticated)) !== undefined;) {
        found.push(next.args ?? next.bytes);
      }
      assert(
        parser.heldBytes >= 0 && parser.heldBytes <= LIMIT + 65_538,
        `it holds ${parser.heldBytes} bytes`,
      );
    }
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    found.push(error.message.replace("ERR Protocol error: ", ""));
  }
  return found;
}

function cut(text: string, random: SeededRandom): string[] {
  const chunks = [];
  const most = random.pick([1, 3, 40, 1000]);
  for (let at = 0; at < text.length; at += chunks.at(-1)!.length) {
    chunks.push(text.slice(at, at + 1 + random.below(most)));
  }
  return chunks;
}

function anyCommands(random: SeededRandom): string[][] {
  const word = () => readBinary(random.bytes(random.below(random.pick([3, 20, 200]))));
  return Array.from({ length: 1 + random.below(6) }, () => Array.from({ length: 1 + random.below(4) }, word));
}

Deno.test("inline commands have Redis' quoting", () => {
  const cases: [string, unknown[]][] = [
    ["\r\n \t\nget  a\tb \n", [["get", "a", "b"]]],
    [String.raw`set "x\x6a\xZ\t\"" 'it\'s \n' "" a"b c"` + "\r\n", [[
      "set",
      'xjxZ\t"',
      "it's \\n",
      "",
      "ab c",
    ]]],
    ["ping\nset 'open\n", [["ping"], "unbalanced quotes in request"]],
    ['set "a"b\n', ["unbalanced quotes in request"]],
    ['set "a\\"\n', ["unbalanced quotes in request"]],
  ];
  for (const [text, wanted] of cases) assertEquals(parsed([text]), wanted, text);
});

Deno.test("a malformed or endless header is a protocol error", () => {
  const long = "1".repeat(70_000);
  const cases: [string, string][] = [
    ...["+2", "02", "2 ", "", "-", "-0", "2147483648"].map((
      n,
    ): [string, string] => [`*${n}\r\n`, "invalid multibulk length"]),
    ...["-1", "1e1", "536870913"].map((n): [string, string] => [`*1\r\n$${n}\r\n`, "invalid bulk length"]),
    ["*1\r\n+ok\r\n", "expected '$', got '+'"],
    [long, "too big inline request"],
    [`*${long}`, "too big mbulk count string"],
    [`*1\r\n$${long}`, "too big bulk count string"],
  ];
  for (const [text, problem] of cases) assertEquals(parsed([text]), [problem], text.slice(0, 30));
  assertEquals(parsed(["*0\r\n*-3\r\n*11\r\n"], false), ["unauthenticated multibulk length"]);
  assertEquals(parsed(["*10\r\n$16385\r\n"], false), ["unauthenticated bulk length"]);
});

Deno.test("fuzz: requests come out as they went in, and those beyond the limit are skipped", () =>
  fuzz(1500, (random) => {
    const commands = anyCommands(random);
    const wires = commands.map((words) => wire(...words));
    const wanted = commands.map((words, i) => wires[i]!.length > LIMIT ? wires[i]!.length : words);
    assertEquals(parsed(cut(wires.join(""), random)), wanted);
  }));

Deno.test("fuzz: corrupt input gives requests or a protocol error, the same however it is cut", () =>
  fuzz(2500, (random) => {
    let text = anyCommands(random).map((words) => wire(...words)).join("");
    for (let changes = 1 + random.below(4); changes > 0; changes--) {
      const at = random.below(text.length + 1);
      const piece = random.pick(["", "*", "$", "\r\n", "\n", "-1", "999999999", '"', "'", "\\x", " ", "\0"]);
      text = text.slice(0, at) + piece + text.slice(at + random.below(3));
    }
    const isAuthenticated = random.chance(0.8);
    assertEquals(parsed(cut(text, random), isAuthenticated), parsed([text], isAuthenticated));
  }));
