/** A long unit that is sent again and again gets an end, although each attempt reports progress. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { KvError } from "../../../core/platform/errors.ts";
import { PendingBatch } from "../../../core/txn/pending_batch.ts";
import { Outcome } from "../../../core/storage/log/record.ts";
import type { BatchWaiter } from "../../../core/txn/batch.ts";
import { intercept } from "../txn/spies.ts";
import { world } from "./world.ts";

const TIMEOUT_MS = 200;
const LONG_MULTI = Array(1501).fill("get n").join("; ");
const NOT_DONE = { result: { $case: "notDone", notDone: { age: 1, needsScript: false } } } as const;

const ENDS: readonly [string, RegExp, (waiter: BatchWaiter) => void][] = [
  [
    "is not done",
    /a key is in use/,
    (waiter) => waiter.done({ outcome: Outcome.Replied, results: [NOT_DONE], age: 1 }),
  ],
  ["fails", /the cause/, (waiter) => waiter.failed(new KvError("unavailable", "the cause"))],
];

for (const [name, reason, end] of ENDS) {
  Deno.test(`fruitless attempts: a long unit that always ${name} gets the last reason`, async () => {
    const { stage, connect, newRouter } = await world({ msn: 1 });
    let attempts = 0;
    using _ = intercept(PendingBatch.prototype, "poll", (_, batch) => {
      const waiter: BatchWaiter = Reflect.get(batch, "waiter");
      attempts++;
      waiter.progress?.();
      stage.cluster.scheduler.after(TIMEOUT_MS / 2, () => end(waiter));
      return "done" as const;
    });
    let reply = "";
    void connect(newRouter({ timeoutMs: TIMEOUT_MS })).send(LONG_MULTI).then((text) => reply = text);
    await stage.pass(20 * TIMEOUT_MS);
    assertMatch(reply, new RegExp(`^TRYAGAIN .*\\(${attempts} attempts\\)`));
    assertMatch(reply, reason);
    assert(attempts >= 3);
    assertEquals(stage.cluster.violations, []);
  });
}
