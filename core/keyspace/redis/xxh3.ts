/** XXH3, the hash of DIGEST and of XADD IDMPAUTO. Its library is loaded when a command first needs it. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import { loadModule } from "../../platform/descriptors.ts";
import type { Context } from "../context.ts";
import { LazyLibrary } from "../library.ts";

const BYTES_PER_FUEL = 1024;

export const XXH3 = new LazyLibrary("XXH3", async () => {
  const imported = await loadModule(() => import("hash-wasm"));
  // Deno loads the library's CommonJS build, but the bundler takes its ES module, which has no default export.
  const library = imported.default ?? imported;
  return { bits64: await library.createXXHash3(), bits128: await library.createXXHash128() };
});

/** Returns the 64-bit XXH3 hash of the bytes, as 16 hexadecimal digits in lower case. */
export function xxh3Hex(context: Context, bytes: Uint8Array): string {
  context.spend(bytes.length / BYTES_PER_FUEL);
  return XXH3.get(context).bits64.init().update(bytes).digest("hex");
}

/** Returns the 128-bit XXH3 hash of these binary strings, as if they were joined. */
export function xxh128(context: Context, parts: readonly string[]): bigint {
  const hasher = XXH3.get(context).bits128.init();
  for (const part of parts) {
    context.spend(1 + part.length / BYTES_PER_FUEL, part.length);
    hasher.update(bytesFromBinary(part));
  }
  return BigInt(`0x${hasher.digest("hex")}`);
}
