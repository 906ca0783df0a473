/** RESTORE of payloads whose checksum is right, and whose content is not. */

import { assertEquals } from "@std/assert";
import { MemoryKeyspace } from "./memory.ts";
import { fuzz } from "../fuzz.ts";
import { Refusal } from "../../../core/keyspace/context.ts";
import { bytesFromBinary, readBinary } from "../../../core/platform/bytes.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { sealPayload } from "../../../core/rdb/payload.ts";

Deno.test("a malformed payload is stored as a sound value, or leaves the key as it was", () => {
  const keyspace = new MemoryKeyspace();
  const fill =
    "set a v; rpush b 1 2; zadd c 1 m; hsetex d ex 99 fields 1 f v; xadd e 1 f v; xgroup create e g 0; xreadgroup group g c streams e >";
  for (const command of fill.split("; ")) keyspace.call(command);
  const contents = [..."abcde"].map((key) => `${keyspace.call("dump", key)}`.slice(0, -10));
  return fuzz(2000, (random) => {
    const bytes = bytesFromBinary(random.pick(contents));
    bytes[random.below(bytes.length)] = random.below(random.pick([2, 30, 256]));
    keyspace.call("set to old");
    try {
      const reply = keyspace.call(
        "restore",
        "to",
        0,
        readBinary(finished(sealPayload([bytes], 12))),
        "replace",
      );
      if (reply === "+OK") return assertEquals(keyspace.audit(), []);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
    }
    assertEquals(keyspace.call("get to"), "old");
  });
});
