/** The protobuf codec: its output against that of protobufjs, and its handling of malformed input. */

import { assertEquals, assertThrows } from "@std/assert";
import protobuf from "protobufjs";
import { kv, REQUEST_ELEMENTS_MAX } from "../../../core/rpc/messages.ts";
import { Reader, Writer } from "../../../proto/wire.ts";
import { ErrorDetail, ListRequest, PutRequest } from "../../../proto/gen/kv/v1/kv.ts";
import { SeededRandom } from "../../sim/world/random.ts";

type Both = Writer | protobuf.Writer;

/** Draws a field, to be written by either of the two. */
function drawField(random: SeededRandom, depth: number): (writer: Both) => unknown {
  const length = random.pick([0, 1, 3, 120, 127, 128, 300, 20_000, 70_000]);
  const number = random.pick([0, 1, 127, 128, 300, 2 ** 31, 2 ** 32 - 1]);
  const large = random.pick([2 ** 32, 2 ** 41, Number.MAX_SAFE_INTEGER]);
  const inner = depth === 0
    ? []
    : Array.from({ length: random.below(4) }, () => drawField(random, depth - 1));
  return random.pick<(writer: Both) => unknown>([
    (writer) => writer.uint32(number),
    (writer) => writer.int32(-number | 0),
    (writer) => writer.uint64(large),
    (writer) => writer.int64(-large),
    (writer) => writer.bool(number > 0),
    (writer) => writer.fixed32(number),
    (writer) => writer.double(large / 3),
    (writer) => writer.bytes(new Uint8Array(length).fill(7)),
    (writer) => writer.string("größe 🙂".repeat(length % 50)),
    (writer) => {
      writer.uint32(10).fork();
      for (const write of inner) write(writer);
      writer.ldelim();
    },
  ]);
}

Deno.test("wire: messages equal those of protobufjs byte for byte, and later writers do not overwrite them", () => {
  const random = new SeededRandom("wire");
  const written: (readonly [Uint8Array, Uint8Array])[] = [];
  for (let i = 0; i < 3000; i++) {
    const fields = Array.from({ length: random.below(8) }, () => drawField(random, 3));
    const ours = Writer.create();
    const theirs = protobuf.Writer.create();
    for (const write of fields) for (const writer of [ours, theirs]) write(writer);
    written.push([ours.finish(), new Uint8Array(theirs.finish())]);
    if (written.length > 50) written.shift();
    for (const [own, expected] of written.slice(-3)) assertEquals(own.length, expected.length);
  }
  for (const [own, expected] of written) assertEquals(own, expected);
});

Deno.test("wire: numbers survive a round trip", () => {
  for (
    const number of [0, 1, 127, 128, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48 + 1, Number.MAX_SAFE_INTEGER]
  ) {
    const read = (write: (writer: Writer) => Writer) => Reader.create(write(Writer.create()).finish());
    assertEquals(read((writer) => writer.uint64(number)).uint64(), number);
    assertEquals(read((writer) => writer.int64(-number)).int64() + 0, 0 - number);
    assertEquals(read((writer) => writer.uint32(number % 2 ** 32)).uint32(), number % 2 ** 32);
    assertEquals(read((writer) => writer.double(number)).double(), number);
    assertEquals(read((writer) => writer.int32(-(number % 2 ** 31))).int32() + 0, 0 - number % 2 ** 31);
  }
});

Deno.test("wire: truncated input, oversized integers and unknown wire types are refused", () => {
  const huge = Uint8Array.of(0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10); // 2^53
  assertThrows(() => Reader.create(huge).uint64(), RangeError, "above");
  assertThrows(() => Reader.create(huge).int64(), RangeError, "beyond");
  assertThrows(() => Reader.create(new Uint8Array(11).fill(0xff)).uint32(), RangeError, "64 bits");
  for (const [bytes, type] of [[[], 0], [[0x80], 0], [[5, 1], 2], [[1, 2, 3], 5], [[1, 2, 3], 1]] as const) {
    assertThrows(() => Reader.create(Uint8Array.from(bytes)).skipType(type), RangeError, "cut off");
  }
  assertThrows(() => Reader.create(Uint8Array.of(5, 1)).bytes(), RangeError, "cut off");
  assertThrows(() => Reader.create(Uint8Array.of(1)).skipType(3), RangeError, "type 3");
});

Deno.test("wire: the string cache never returns a similar string", () => {
  for (const inner of [[0x61], [0x61], [0x62], [], [0x61], [0xc3, 0xa9]]) {
    const bytes = Uint8Array.of(0x61, ...inner, ...new Array(8).fill(0x61));
    assertEquals(new Reader(new Writer().bytes(bytes).finish()).string(), new TextDecoder().decode(bytes));
  }
});

const hex = (text: string) => new Uint8Array(Buffer.from(text.replaceAll(" ", ""), "hex"));

Deno.test("wire: a malformed message is refused, and never ends early without its condition", () => {
  const cases = [
    [PutRequest, "0a0161 00 1a020801", "number 0"],
    [PutRequest, "0a0161 0200 1a020801", "number 0"],
    [PutRequest, "0a0161 0c 1a020801", "wire type 4"],
    [PutRequest, "0a0161 7e", "wire type 6"],
    [PutRequest, "7b 0801", "cut off"],
    [PutRequest, "7b 8401", "wire type 4"],
    [PutRequest, "7b".repeat(100_000), "nested"],
    [PutRequest, "1a01 1005", "past the end"],
    [PutRequest, "1a05 1005", "cut off"],
    [PutRequest, "0a 8180808010 61", "out of range"],
    [PutRequest, "8a80808010 0161", "out of range"],
    [PutRequest, "28 80808080808080808080 00", "64 bits"],
    [ListRequest, "0a01 8101", "past the end"],
    [ListRequest, "20 8580808010", "out of range"],
    [ErrorDetail, "08 8180808010", "out of range"],
    [ErrorDetail, "1202 61e9", "UTF-8"],
    [ErrorDetail, "1203 eda080", "UTF-8"],
  ] as const;
  for (const [type, bytes, problem] of cases) {
    assertThrows(() => type.decode(hex(bytes)), RangeError, problem);
  }
});

Deno.test("wire: unusual but valid messages are read as the format specifies", () => {
  const { writeId } = PutRequest.decode(hex("2203 0a0107 2202 1009"));
  assertEquals([writeId?.clientId, writeId?.sequence], [Uint8Array.of(7), 9]);
  const behindGroup = PutRequest.decode(hex("7b 0a0162 7b7c 7c 1a020801"));
  assertEquals([behindGroup.key.length, behindGroup.condition?.kind?.$case], [0, "absent"]);
  assertEquals(PutRequest.decode(hex("48 8080808010")).atMostOnce, true);
  assertEquals(ErrorDetail.decode(hex("1204 efbbbf61")).message, "\ufeffa");
});

Deno.test("wire: the writer refuses an integer that does not fit, instead of writing another", () => {
  for (const type of ["uint32", "int32", "uint64", "int64"] as const) {
    const outside = { uint32: [-1, 2 ** 32], int32: [2 ** 31], uint64: [-1], int64: [-(2 ** 53)] }[type];
    for (const value of [NaN, Infinity, 2 ** 53, ...outside]) {
      assertThrows(() => new Writer()[type](value), RangeError, "out of range");
    }
  }
});

Deno.test("a request with too many elements is refused, packed or not", () => {
  const repeated = (tag: number, count: number) => new Uint8Array(2 * count).map((_, i) => i % 2 ? 0 : tag);
  const most = REQUEST_ELEMENTS_MAX;
  assertEquals(kv.operate.decodeRequest(repeated(0x0a, most)).operations.length, most);
  assertThrows(() => kv.operate.decodeRequest(repeated(0x0a, most + 1)), RangeError, "elements");
  assertThrows(() => kv.watch.decodeRequest(repeated(0x1a, most + 1)), RangeError, "elements");
  const packed = Writer.create().uint32(0x0a).bytes(new Uint8Array(most + 1)).finish();
  assertThrows(() => kv.list.decodeRequest(packed), RangeError, "elements");
});
