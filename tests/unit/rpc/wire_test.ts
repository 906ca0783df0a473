/** Our own writer and reader of messages, against the library that most others use. */

import { assertEquals, assertThrows } from "@std/assert";
import protobuf from "protobufjs/minimal";
import { Reader, Writer } from "../../../proto/wire.ts";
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

Deno.test("wire: messages are byte for byte those of the library, and stay as they are", () => {
  const random = new SeededRandom("wire");
  const written: (readonly [Uint8Array, Uint8Array])[] = [];
  for (let i = 0; i < 3000; i++) {
    const fields = Array.from({ length: random.below(8) }, () => drawField(random, 3));
    const [ours, theirs] = [Writer.create(), protobuf.Writer.create()];
    for (const write of fields) for (const writer of [ours, theirs]) write(writer);
    written.push([ours.finish(), new Uint8Array(theirs.finish())]);
    if (written.length > 50) written.shift();
    for (const [own, expected] of written.slice(-3)) assertEquals(own.length, expected.length);
  }
  for (const [own, expected] of written) assertEquals(own, expected);
});

Deno.test("wire: numbers come back", () => {
  for (
    const number of [0, 1, 127, 128, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48 + 1, Number.MAX_SAFE_INTEGER]
  ) {
    const read = (write: (writer: Writer) => Writer) => Reader.create(write(Writer.create()).finish());
    assertEquals(read((writer) => writer.uint64(number)).uint64(), number);
    assertEquals(read((writer) => writer.int64(-number)).int64() + 0, 0 - number);
    assertEquals(read((writer) => writer.uint64(number)).uint32(), number % 2 ** 32);
    assertEquals(read((writer) => writer.double(number)).double(), number);
    assertEquals(read((writer) => writer.int32(-(number % 2 ** 31))).int32() + 0, 0 - number % 2 ** 31);
  }
});

Deno.test("wire: what is cut off, too large or unknown is refused", () => {
  const huge = Uint8Array.of(0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10); // 2^53
  assertThrows(() => Reader.create(huge).uint64(), RangeError, "above");
  assertThrows(() => Reader.create(huge).int64(), RangeError, "beyond");
  assertThrows(() => Reader.create(new Uint8Array(11).fill(0xff)).uint32(), RangeError, "cut off");
  for (const [bytes, type] of [[[], 0], [[0x80], 0], [[5, 1], 2], [[1, 2, 3], 5], [[1, 2, 3], 1]] as const) {
    assertThrows(() => Reader.create(Uint8Array.from(bytes)).skipType(type), RangeError, "cut off");
  }
  assertThrows(() => Reader.create(Uint8Array.of(5, 1)).bytes(), RangeError, "cut off");
  assertThrows(() => Reader.create(Uint8Array.of(1)).skipType(3), RangeError, "type 3");
});

Deno.test("wire: a text is never taken for a similar one that was read before", () => {
  for (const inner of [[0x61], [0x61], [0x62], [], [0x61], [0xc3, 0xa9], [0xe9]]) {
    const bytes = Uint8Array.of(0x61, ...inner, ...new Array(8).fill(0x61));
    assertEquals(new Reader(new Writer().bytes(bytes).finish()).string(), new TextDecoder().decode(bytes));
  }
});
