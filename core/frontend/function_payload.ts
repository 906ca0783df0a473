/**
 * The payload of FUNCTION DUMP and FUNCTION RESTORE, in the format of Redis 7, so that libraries can move either way: each
 * library's code as an RDB string behind an opcode, then the RDB version and a CRC-64.
 */

import { CommandError } from "../keyspace/redis/reply.ts";
import { ALL_LIBRARIES_BYTES_MAX } from "../keyspace/redis/scripting/libraries.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { Checksum, CHECKSUM_BYTES } from "../rdb/checksum.ts";
import { Opcode, RDB_VERSION, RdbError } from "../rdb/format.ts";
import { Input, TooLongError } from "../rdb/input.ts";
import { encodeByte, encodeString, littleEndian } from "../rdb/output.ts";

/** Later versions encode libraries alike. */
const VERSION = littleEndian(RDB_VERSION, 2);

/** The payload of these libraries. */
export function encodePayload(codes: readonly string[]): string {
  const body = codes.map((code) => encodeByte(Opcode.Library) + encodeString(code)).join("") + VERSION;
  return body + new Checksum().add(bytesFromBinary(body)).text;
}

/** The code of each library in the payload. */
export function decodePayload(payload: string): string[] {
  const body = bytesFromBinary(payload.slice(0, -CHECKSUM_BYTES));
  if (body.length < VERSION.length || new Checksum().add(body).text !== payload.slice(-CHECKSUM_BYTES)) {
    throw new CommandError("ERR DUMP payload version or checksum are wrong");
  }
  const [input, codes] = [Input.of(body.subarray(0, -VERSION.length)), [] as string[]];
  try {
    for (let bytesLeft = ALL_LIBRARIES_BYTES_MAX; input.left > 0; bytesLeft -= codes.at(-1)!.length) {
      if (input.byte() !== Opcode.Library) throw new CommandError("ERR given type is not a function");
      codes.push(readBinary(input.string(bytesLeft)));
    }
    return codes;
  } catch (error) {
    if (error instanceof TooLongError) {
      throw new CommandError(`ERR the libraries exceed the limit of ${ALL_LIBRARIES_BYTES_MAX} bytes`);
    }
    throw error instanceof RdbError
      ? new CommandError("ERR failed loading the given functions payload")
      : error;
  }
}
