/** Keys of over 4 KiB. tests/e2e/long/largest_test.ts has them in numbers. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KEY_BYTES_MAX } from "../../../core/platform/limits.ts";
import { world } from "../router/world.ts";

const longKey = (number: number, bytes = KEY_BYTES_MAX) => `${number}:`.padEnd(bytes, "k");

Deno.test("long keys: they are written across slots, and outlast their owner", async () => {
  const { stage, call, client, run } = await world({ msn: 13 });
  // The lengths lie on both sides of each bit that the index stores apart.
  const keys = [4097, 16_383, 16_384, 32_768, 49_152, KEY_BYTES_MAX].map((bytes, i) => longKey(i, bytes));
  assertEquals(await call(`mset ${keys.map((key, i) => `${key} ${i}`).join(" ")}`), "OK");
  assertEquals(await call(`rename ${keys[0]} ${longKey(9)}; rpush ${keys[0]} a`), "OK; 1");
  stage.ownerOf(longKey(9)).kill("power");
  await stage.pass(3000);
  assertEquals(await call(`mget ${longKey(9)} ${keys.slice(1).join(" ")}`), "0 1 2 3 4 5");
  assert(await run(client.get(keys.at(-1)!)) !== undefined);
  assertMatch(await call(`set ${longKey(1, KEY_BYTES_MAX + 1)} v`), /over the limit of 61440/);
  assertEquals(await call(`get ${longKey(1, KEY_BYTES_MAX + 1)}`), "nil");
});
