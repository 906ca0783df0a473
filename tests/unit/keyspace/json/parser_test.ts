/** The parsers of JSON text and of CBOR. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { partsOfCbor } from "../../../../core/keyspace/json/cbor.ts";
import { parse, STEP_BYTES } from "../../../../core/keyspace/json/parser.ts";
import { JsonError } from "../../../../core/keyspace/json/text.ts";
import { finished } from "../../../../core/keyspace/steps.ts";
import { binaryFromText, bytesFromBinary } from "../../../../core/platform/bytes.ts";
import { fuzz } from "../../fuzz.ts";
import { print, printLoosely, randomValue, spoiled } from "./model.ts";
import { Input } from "../../../../core/rdb/input.ts";

const canonical = (source: string) => finished(parse({ spend: () => {} }, source, "nearest")).text;

/** Undefined if the work throws an error of this class. */
function unless<T>(refusal: new (message: string) => Error, work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error instanceof refusal) return undefined;
    throw error;
  }
}

/** The value by the runtime's parser; undefined for a text that it refuses, or that has a lone surrogate or an infinity. */
function byRuntime(source: string): unknown {
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  const text = unless(TypeError, () => decoder.decode(bytesFromBinary(source)));
  const value = unless(SyntaxError, () => JSON.parse(text ?? ""));
  if (value === undefined) return undefined;
  // Tokens are checked one by one, since the runtime drops the first value of a repeated name.
  const tokens = (text!.match(/"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g) ?? []).map((token) => JSON.parse(token));
  const isSound = tokens.every((each) =>
    typeof each === "string" ? each.isWellFormed() : Number.isFinite(each)
  );
  return isSound ? value : undefined;
}

Deno.test("JSON: every spelling of a value gives its canonical text, wherever the parser pauses", () =>
  fuzz(1000, (random) => {
    const value = randomValue(random, 3);
    const source = printLoosely(random, value);
    assertEquals(canonical(source), print(value));
    const padding = " ".repeat(Math.max(0, STEP_BYTES - random.below(source.length)));
    assertEquals(canonical(padding + source), print(value));
  }));

Deno.test("JSON: a damaged text is refused exactly if the runtime's parser refuses it, and else has the same value", () =>
  fuzz(5000, (random) => {
    const source = spoiled(random, printLoosely(random, randomValue(random, 2)));
    const text = unless(JsonError, () => canonical(source));
    assertEquals(text && byRuntime(text), byRuntime(source), source);
    if (text !== undefined) assertEquals(canonical(text), text);
  }));

Deno.test("JSON: numbers that grow, and repeated names in a large object", () => {
  assertEquals(canonical(`[${Array(5000).fill("1e15")}]`), `[${Array(5000).fill("1000000000000000.0")}]`);
  const members = Array.from({ length: 100 }, (_, i) => `"n${i}":${i}`);
  assertEquals(canonical(`{${members},"n1":true}`), `{${members.with(1, '"n1":true')}}`);
});

Deno.test("JSON: an error says where the text is wrong", () => {
  assertThrows(() => canonical('{\n"a":\n  x}'), JsonError, "expected value at line 3 column 3");
  assertThrows(
    () => canonical("[".repeat(1_000_000)),
    JsonError,
    "recursion limit exceeded at line 1 column 128",
  );
});

/** Payloads of Redis 8.8, without their envelope. */
const CBOR_SAMPLES = {
  "a3616404616202616303": '{"d":4,"b":2,"c":3}',
  "a1617684808064f09f9880f5": binaryFromText('{"v":[[],[],"😀",true]}'),
  "a161763b7fffffffffffffff": '{"v":-9223372036854775808}',
  "82011bffffffffffffffff": "[1,18446744073709551615]",
  "8201f94100": "[1,2.5]",
  "d84843ff027f": "[-1,2,127]",
  "d84f50ffffffffffffdfff0100000000000000": "[-9007199254740993,1]",
  "a16176da0001000048cd3dc0bf49405342": '{"v":[0.1,-1.5,3.14,52.8]}',
  "a16176d85448662e00be48423752": '{"v":[0.1,-1.5,3.14,49.72]}',
  "a16176d85550cdcccc3d0000c0bfd00f494049926842": '{"v":[0.1,-1.5,3.14159,58.142857]}',
  "d8565084e94637dd9abf3f9c7500883ce4377e": "[0.1234567890123,1e300]",
};

const fromCbor = (bytes: Uint8Array) => canonical([...partsOfCbor(Input.of(bytes))].join(""));

Deno.test("CBOR: a document has the text that Redis prints for it", () => {
  for (const [hex, text] of Object.entries(CBOR_SAMPLES)) {
    assertEquals(fromCbor(Buffer.from(hex, "hex")), text);
  }
});

Deno.test("CBOR: a damaged document is refused, or gives well-formed text", () =>
  fuzz(3000, (random) => {
    const bytes = Buffer.from(random.pick(Object.keys(CBOR_SAMPLES)), "hex");
    assertThrows(() => fromCbor(bytes.subarray(0, random.below(bytes.length))), JsonError);
    bytes[random.below(bytes.length)] = random.below(256);
    const text = unless(JsonError, () => fromCbor(bytes));
    assert(text === undefined || byRuntime(text) !== undefined);
  }));
