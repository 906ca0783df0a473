/**
 * The payload of FUNCTION DUMP and FUNCTION RESTORE, in the format of Redis 7, so that libraries can move either way: each
 * library's code as an RDB string behind an opcode, then the RDB version and a CRC-64.
 */

import { CommandError } from "../../keyspace/protocol/reply.ts";
import { ALL_LIBRARIES_BYTES_MAX } from "../../keyspace/redis/scripting/libraries.ts";
import { readBinary } from "../../platform/bytes.ts";
import { Opcode, RDB_VERSION, RdbError } from "../../rdb/format.ts";
import { finished } from "../../keyspace/steps.ts";
import { Input, TooLongError } from "../../rdb/input.ts";
import { encodeByte, encodeString } from "../../rdb/output.ts";
import { BAD_PAYLOAD, openPayload, sealPayload } from "../../rdb/payload.ts";

/** Encodes the source code of function libraries as the payload that FUNCTION DUMP returns. */
export function encodePayload(codes: readonly string[]): string {
  return readBinary(
    finished(sealPayload(codes.map((code) => encodeByte(Opcode.Library) + encodeString(code)), RDB_VERSION)),
  );
}

/**
 * Returns the source code of each library in a payload of FUNCTION RESTORE. All RDB versions encode libraries alike.
 */
export function decodePayload(payload: string): string[] {
  const opened = finished(openPayload(payload));
  if (opened === undefined) throw new CommandError(BAD_PAYLOAD);
  const input = Input.of(opened.content);
  const codes: string[] = [];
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
