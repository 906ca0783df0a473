/** The envelope of DUMP and FUNCTION DUMP: a piece of RDB, then its version and a checksum. */

import { Checksum, CHECKSUM_BYTES } from "./checksum.ts";
import { Input } from "./input.ts";
import { littleEndian } from "./output.ts";
import { bytesFromBinary, writeBinary } from "../platform/bytes.ts";

const VERSION_BYTES = 2;
/** The most bytes that one step copies and adds to the checksum. */
const STEP_BYTES = 64 << 10;

/** Redis' error message for a payload that {@link openPayload} refuses. */
export const BAD_PAYLOAD = "ERR DUMP payload version or checksum are wrong";

type Part = string | Uint8Array;
/** A callback that is told how many bytes each step has handled. */
type OnStep = (bytes: number) => void;

/**
 * Builds a payload from its content, by appending the version and the checksum. Texts are binary strings. It yields
 * where it may pause.
 */
export function* sealPayload(
  content: readonly Part[],
  version: number,
  onStep?: OnStep,
): Generator<void, Uint8Array, void> {
  const parts = [...content, littleEndian(version, VERSION_BYTES)];
  const bodyBytes = parts.reduce((sum, { length }) => sum + length, 0);
  const payload = new Uint8Array(bodyBytes + CHECKSUM_BYTES);
  writeBinary(yield* copyWithChecksum(parts, payload, onStep), payload, bodyBytes);
  return payload;
}

/**
 * Returns the content and the version of a payload, or undefined if its checksum does not match. It yields where it may
 * pause.
 */
export function* openPayload(
  payload: string,
  onStep?: OnStep,
): Generator<void, { readonly content: Uint8Array; readonly version: number } | undefined, void> {
  if (payload.length < VERSION_BYTES + CHECKSUM_BYTES) return undefined;
  const body = new Uint8Array(payload.length - CHECKSUM_BYTES);
  const checksum = yield* copyWithChecksum([payload.slice(0, body.length)], body, onStep);
  if (checksum !== payload.slice(body.length)) return undefined;
  return {
    content: body.subarray(0, -VERSION_BYTES),
    version: Input.of(body.subarray(-VERSION_BYTES)).unsigned(VERSION_BYTES),
  };
}

/** Copies the parts to the start of `into`, and returns their checksum. */
function* copyWithChecksum(
  parts: readonly Part[],
  into: Uint8Array,
  onStep: OnStep | undefined,
): Generator<void, string, void> {
  const checksum = new Checksum();
  let at = 0;
  for (const part of parts) {
    for (let from = 0; from < part.length; from += STEP_BYTES) {
      const to = from + STEP_BYTES;
      const slice = typeof part === "string"
        ? bytesFromBinary(part.slice(from, to))
        : part.subarray(from, to);
      into.set(slice, at);
      checksum.add(slice);
      at += slice.length;
      yield onStep?.(slice.length);
    }
  }
  return checksum.text;
}
