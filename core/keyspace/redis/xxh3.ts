/** XXH3, the hash of DIGEST and of XADD IDMPAUTO. Its library is loaded when a command first needs it. */

import type { IHasher } from "hash-wasm";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { messageOf } from "../../platform/errors.ts";
import { type Context, Refusal } from "../context.ts";

const BYTES_PER_FUEL = 1024;

let hashers: { readonly bits64: IHasher; readonly bits128: IHasher } | undefined;
/** Why the last load has failed, until a command has been told. The cause may be a shortage that passes. */
let failure: string | undefined;

/** Never rejects. A worker thread calls it ahead, and so does a test in which no command may run again. */
export async function loadXxh3(): Promise<void> {
  try {
    const imported = await import("hash-wasm");
    // Deno loads the library's CommonJS build, but the bundler takes its ES module, which has no default export.
    const library = imported.default ?? imported;
    hashers = { bits64: await library.createXXHash3(), bits128: await library.createXXHash128() };
  } catch (error) {
    failure = messageOf(error);
  }
}

/** If the library is not loaded yet, the command runs again when it is. */
function hashersFor(context: Context): NonNullable<typeof hashers> {
  if (hashers !== undefined) return hashers;
  if (failure === undefined) return context.retryAfter(loadXxh3());
  const reason = failure;
  failure = undefined;
  throw new Refusal(
    "internal",
    `the node cannot load its XXH3 library, and tries again next time: ${reason}`,
  );
}

/** The hash of 64 bits, as 16 hexadecimal digits in lower case. */
export function xxh3Hex(context: Context, bytes: Uint8Array): string {
  context.spend(bytes.length / BYTES_PER_FUEL);
  return hashersFor(context).bits64.init().update(bytes).digest("hex");
}

/** The hash of 128 bits of these binary strings, as if they were joined. */
export function xxh128(context: Context, parts: readonly string[]): bigint {
  const hasher = hashersFor(context).bits128.init();
  for (const part of parts) {
    context.spend(1 + part.length / BYTES_PER_FUEL, part.length);
    hasher.update(bytesFromBinary(part));
  }
  return BigInt(`0x${hasher.digest("hex")}`);
}
