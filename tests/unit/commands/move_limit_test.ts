/** When the `maxmemory` of a target that is kv ends an export. */

import { assertRejects } from "@std/assert";
import { checkRoom } from "../../../commands/export/limit.ts";
import type { Client } from "../../../core/client/api.ts";
import { KvError } from "../../../core/platform/errors.ts";
import type { RedisTarget } from "../../../core/remote/redis/target.ts";

const USED_BYTES = 1100;

/** Checks a target with this limit, which has `USED_BYTES` of data. */
function check(here: { bytes: number; raisedFrom?: number } | undefined, limit: number, isFinal = true) {
  const client = { ring: () => Promise.resolve({ maxmemory: here }) };
  const target = {
    options: { endpoint: { host: "new", port: 6379 } },
    firstServer: { redis: { optional: () => Promise.resolve(["maxmemory", `${limit}`]) } },
    usedBytes: () => Promise.resolve(USED_BYTES),
  };
  return checkRoom(client as unknown as Client, target as unknown as RedisTarget, isFinal);
}

Deno.test("a full cache may exceed the target's limit, unless that is lower than its own", async () => {
  await check({ bytes: 1000 }, 1000);
  await check({ bytes: 1000 }, 0);
  await check(undefined, USED_BYTES);
  for (const here of [undefined, { bytes: 1001 }]) {
    await assertRejects(() => check(here, 1000), KvError, "raise its maxmemory");
  }
});

Deno.test("only a move brings a limit that kv has raised to the target", async () => {
  const raised = { bytes: 2000, raisedFrom: 1000 };
  await check(raised, 1000);
  await assertRejects(() => check(raised, 1000, false), KvError, "raise its maxmemory");
});
