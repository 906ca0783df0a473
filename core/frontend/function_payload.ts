/**
 * The payload of FUNCTION DUMP and FUNCTION RESTORE, in the format of Redis 7, so that libraries can move either way: each
 * library's code as an RDB string behind an opcode, then the RDB version and a CRC-64.
 */

import { CommandError } from "../keyspace/redis/reply.ts";
import { ALL_LIBRARIES_BYTES_MAX } from "../keyspace/redis/scripting/libraries.ts";
import { readBinary } from "../platform/bytes.ts";

const LIBRARY_OPCODE = "\xf5";
/** Of Redis 7.0, little-endian. Later versions encode libraries alike. */
const RDB_VERSION = "\x0a\x00";
const CHECKSUM_BYTES = 8;
/** First bytes of a length. Below `Short` it is the length itself. */
const Length = { Short: 0x40, Long: 0x80, Compressed: 0xc3 } as const;

/** The reflected polynomial of CRC-64/Jones. */
const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
/** For each byte, the low and the high half of its remainder. */
let remainders: Int32Array | undefined;

/** The payload of these libraries. */
export function encodePayload(codes: readonly string[]): string {
  const long = (n: number) =>
    String.fromCharCode(Length.Long, n >>> 24, n >> 16 & 0xff, n >> 8 & 0xff, n & 0xff);
  const body = codes.map((code) => LIBRARY_OPCODE + long(code.length) + code).join("") + RDB_VERSION;
  return body + checksumOf(body);
}

/** The code of each library in the payload. */
export function decodePayload(payload: string): string[] {
  const end = payload.length - RDB_VERSION.length - CHECKSUM_BYTES;
  if (end < 0 || checksumOf(payload.slice(0, -CHECKSUM_BYTES)) !== payload.slice(-CHECKSUM_BYTES)) {
    throw new CommandError("ERR DUMP payload version or checksum are wrong");
  }
  let at = 0;
  const take = (count: number) => at + count <= end ? payload.slice(at, at += count) : damaged();
  const length = (): number => {
    const first = take(1).charCodeAt(0);
    if (first > Length.Long) damaged();
    const rest = take(first < Length.Short ? 0 : first < Length.Long ? 1 : 4);
    return [...rest].reduce((value, byte) => value * 256 + byte.charCodeAt(0), first % Length.Short);
  };
  const codes: string[] = [];
  for (let bytesLeft = ALL_LIBRARIES_BYTES_MAX; at < end; bytesLeft -= codes.at(-1)!.length) {
    if (take(1) !== LIBRARY_OPCODE) throw new CommandError("ERR given type is not a function");
    const isCompressed = payload.charCodeAt(at) === Length.Compressed;
    if (isCompressed) take(1);
    const stored = length();
    const plain = isCompressed ? length() : stored;
    if (plain > bytesLeft) {
      throw new CommandError(`ERR the libraries exceed the limit of ${ALL_LIBRARIES_BYTES_MAX} bytes`);
    }
    codes.push(isCompressed ? decompress(take(stored), plain) : take(stored));
  }
  return codes;
}

function damaged(): never {
  throw new CommandError("ERR failed loading the given functions payload");
}

/** LZF: runs of literal bytes, and references to earlier output. */
function decompress(input: string, length: number): string {
  const output = new Uint8Array(length);
  let [at, written] = [0, 0];
  const next = () => at < input.length ? input.charCodeAt(at++) : damaged();
  while (at < input.length) {
    const control = next();
    const isLiteral = control < 0x20;
    const count = isLiteral ? control + 1 : (control >> 5) + (control >= 0xe0 ? next() : 0) + 2;
    const distance = isLiteral ? 0 : ((control & 0x1f) << 8 | next()) + 1;
    if (distance > written || written + count > length) damaged();
    for (const end = written + count; written < end; written++) {
      output[written] = isLiteral ? next() : output[written - distance]!;
    }
  }
  return written === length ? readBinary(output) : damaged();
}

/** Little-endian. */
function checksumOf(text: string): string {
  const table = remainders ??= Int32Array.from({ length: 512 }, (_, i) => {
    let remainder = BigInt(i >> 1);
    for (let bit = 0; bit < 8; bit++) remainder = remainder >> 1n ^ (remainder & 1n) * POLYNOMIAL;
    return Number(BigInt.asIntN(32, i % 2 === 0 ? remainder : remainder >> 32n));
  });
  let [low, high] = [0, 0];
  for (let i = 0; i < text.length; i++) {
    const entry = 2 * ((low ^ text.charCodeAt(i)) & 0xff);
    low = (low >>> 8 | high << 24) ^ table[entry]!;
    high = high >>> 8 ^ table[entry + 1]!;
  }
  return String.fromCharCode(
    ...[low, high].flatMap((half) => [0, 8, 16, 24].map((shift) => half >>> shift & 0xff)),
  );
}
