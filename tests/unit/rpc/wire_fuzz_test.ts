/**
 * Fuzzes the generated decoders and encoders of every message type. The oracle is protobufjs, which reads the same
 * .proto files.
 */

import { assert, assertEquals } from "@std/assert";
import protobuf from "protobufjs";
import * as admin from "../../../proto/gen/kv/v1/admin.ts";
import * as cluster from "../../../proto/gen/kv/v1/cluster.ts";
import * as kv from "../../../proto/gen/kv/v1/kv.ts";
import * as ring from "../../../proto/gen/kv/v1/ring.ts";
import type { SeededRandom } from "../../sim/world/random.ts";
import { fuzz } from "../fuzz.ts";

interface Codec {
  decode(bytes: Uint8Array): unknown;
  encode(message: unknown): { finish(): Uint8Array };
}
type Fields = Record<string, unknown>;

const root = new protobuf.Root();
for (const name of ["ring", "kv", "admin", "cluster"]) {
  protobuf.parse(Deno.readTextFileSync(new URL(`../../../proto/kv/v1/${name}.proto`, import.meta.url)), root);
}
root.resolveAll();
const codecs = { ...ring, ...kv, ...admin, ...cluster } as unknown as Record<string, Codec>;
const types = (root.lookup("kv.v1") as protobuf.Namespace).nestedArray
  .filter((type) => type instanceof protobuf.Type);

const UNSIGNED = [0, 1, 127, 128, 2 ** 31, 2 ** 32 - 1];
const SCALARS: Record<string, (random: SeededRandom) => unknown> = {
  uint32: (random) => random.pick(UNSIGNED),
  fixed32: (random) => random.pick(UNSIGNED),
  int32: (random) => random.pick([0, 1, 14, 300, -1, -(2 ** 31)]),
  uint64: (random) => random.pick([...UNSIGNED, 2 ** 32, Number.MAX_SAFE_INTEGER]),
  int64: (random) => random.pick([0, -1, 2 ** 40, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER]),
  double: (random) => random.pick([0, 0.1, -1e300, Infinity]),
  bool: (random) => random.chance(0.5),
  string: (random) => random.pick(["", "a", "b", "\ufeffä🙂\0"]).repeat(random.pick([1, 1, 70])),
  bytes: (random) => random.bytes(random.pick([0, 1, 16, 130])),
};

function drawMessage(random: SeededRandom, type: protobuf.Type, depth: number): Fields {
  const message: Fields = {};
  for (const field of type.fieldsArray) {
    const { resolvedType, partOf, repeated, name } = field;
    if (random.chance(0.4) || partOf?.oneof.some((other) => other in message)) continue;
    if (resolvedType instanceof protobuf.Type && depth === 0) continue;
    const draw = () =>
      resolvedType instanceof protobuf.Type
        ? drawMessage(random, resolvedType, depth - 1)
        : SCALARS[scalarOf(field)]!(random);
    message[name] = repeated ? Array.from({ length: random.below(3) }, draw) : draw();
  }
  return message;
}

function scalarOf({ resolvedType, type }: protobuf.Field): string {
  return resolvedType instanceof protobuf.Enum ? "int32" : type;
}

function mutate(random: SeededRandom, bytes: Uint8Array): Uint8Array {
  const inserted = random.pick([
    [],
    [0],
    [0x80],
    [0x7b, 0x7c],
    [0x0c],
    [...random.bytes(1)],
    [0xff, 0xff, 0x7f],
  ]);
  const at = random.below(bytes.length + 1);
  return Uint8Array.from([...bytes.subarray(0, at), ...inserted, ...bytes.subarray(at + random.below(2))]);
}

/** Reads all varints as 64 bits. The 32-bit reader of protobufjs takes any varint of more than 5 bytes to have 10. */
function readerOf(bytes: Uint8Array): protobuf.Reader {
  const reader = new protobuf.Reader(bytes);
  reader.uint32 = () => reader.uint64().low >>> 0;
  reader.bool = () => `${reader.uint64()}` !== "0";
  return reader;
}

/**
 * Decodes with the reader of protobufjs. Its own decoders cannot be the oracle for unusual input: they ignore wire types,
 * and do not merge a message field that occurs twice.
 */
function referenceDecode(type: protobuf.Type, bytes: Uint8Array, message: Fields = {}): Fields {
  const reader = readerOf(bytes);
  while (reader.pos < reader.len) {
    const tag = reader.uint32();
    assert(tag >>> 3 !== 0, "field number 0");
    const field = type.fieldsById[tag >>> 3];
    if (field === undefined || !readField(reader, field, tag & 7, message)) reader.skipType(tag & 7);
  }
  return message;
}

/** Returns false if the field cannot have this wire type, which makes it an unknown field. */
function readField(
  reader: protobuf.Reader,
  field: protobuf.Field,
  wireType: number,
  message: Fields,
): boolean {
  const { resolvedType, name, repeated, partOf } = field;
  const scalar = scalarOf(field) as "uint32";
  const read = (from: protobuf.Reader) =>
    resolvedType instanceof protobuf.Type
      ? referenceDecode(resolvedType, from.bytes(), repeated ? {} : message[name] as Fields | undefined)
      : from[scalar]();
  const values: unknown[] = [];
  if (wireType === (protobuf.types.basic[scalar] ?? 2)) values.push(read(reader));
  else if (wireType === 2 && repeated) {
    for (const packed = readerOf(reader.bytes()); packed.pos < packed.len;) {
      values.push(read(packed));
    }
  } else return false;
  for (const other of partOf?.oneof ?? []) delete message[other];
  message[name] = repeated ? [...message[name] as unknown[] ?? [], ...values] : values[0];
  return true;
}

/** Asserts that our codec reads `bytes` as `expected`, by passing the result back to protobufjs. */
function assertDecodes(type: protobuf.Type, bytes: Uint8Array, expected: Fields): void {
  const codec = codecs[type.name]!;
  const plain = (encoded: Uint8Array) =>
    JSON.stringify(type.toObject(type.decode(encoded), { longs: String, bytes: String, defaults: true }));
  assertEquals(plain(codec.encode(codec.decode(bytes)).finish()), plain(type.encode(expected).finish()));
}

function isAccepted(type: protobuf.Type, bytes: Uint8Array): boolean {
  try {
    codecs[type.name]!.decode(bytes);
    return true;
  } catch (error) {
    if (error instanceof RangeError) return false;
    throw error;
  }
}

Deno.test("wire fuzz: messages round-trip, concatenations merge, and mutations are refused or read correctly", () =>
  fuzz(1500, (random) => {
    const type = random.pick(types);
    const messages = [drawMessage(random, type, 3), drawMessage(random, type, 2)];
    const encoded = messages.map((message) => new Uint8Array(type.encode(message).finish()));
    assertDecodes(type, encoded[0]!, messages[0]!);
    let bytes: Uint8Array = new Uint8Array(Buffer.concat(encoded));
    assertDecodes(type, bytes, referenceDecode(type, bytes));
    for (let round = 0; round < 3; round++) {
      bytes = mutate(random, bytes);
      if (isAccepted(type, bytes)) assertDecodes(type, bytes, referenceDecode(type, bytes));
    }
  }));
