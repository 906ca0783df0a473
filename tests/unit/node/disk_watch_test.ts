/** When a disk counts as stuck. The master takes all slots from such a node at once. */

import { assertEquals } from "@std/assert";
import { DiskWatch } from "../../../core/node/disk_watch.ts";
import { Listeners } from "../../../core/platform/listeners.ts";
import { TestClock } from "../fixtures/clock.ts";

const POLL_MS = 250;

/**
 * Appends without a break, and polls the watch meanwhile. Returns when the disk first counts as stuck, if it does
 * within two minutes.
 *
 * @param syncMs how long the process takes to see an fsync end
 * @param runShare the share of all time in which the process is not paused
 */
function stuckAfterMs(syncMs: number, runShare: number): number | undefined {
  const clock = new TestClock();
  const startMs = clock.monotonicMs();
  const written = new Listeners<[]>();
  const durable = new Listeners<[]>();
  let oldestMs = startMs;
  let writtenMs = startMs;
  const at = (monotonicMs: number) => monotonicMs * runShare;
  const watch = new DiskWatch({
    clock,
    time: { at, nowMs: () => at(clock.monotonicMs()) },
    engine: {
      onWritten: written.add,
      onDurable: durable.add,
      oldestUnsyncedMs: () => clock.monotonicMs() - oldestMs,
    },
  } as never);
  written.emit();
  while (clock.monotonicMs() - startMs < 120_000) {
    if (watch.isStuck()) return clock.monotonicMs() - startMs;
    clock.advance(POLL_MS);
    if (clock.monotonicMs() - writtenMs < syncMs) continue;
    durable.emit();
    // The next group began to fill when the last one was written.
    oldestMs = writtenMs;
    writtenMs = clock.monotonicMs();
    written.emit();
  }
}

Deno.test("disk watch: a disk is stuck once an append has waited for 3 s", () => {
  assertEquals(stuckAfterMs(Infinity, 1), 3000 + POLL_MS);
  assertEquals(stuckAfterMs(2000, 1), 3000 + POLL_MS);
  assertEquals(stuckAfterMs(1500, 1), undefined);
});

Deno.test("disk watch: the many short pauses of a starved process do not count as time of its disk", () => {
  assertEquals(stuckAfterMs(2000, 0.25), undefined);
  assertEquals(stuckAfterMs(6000, 0.25), undefined);
  assertEquals(stuckAfterMs(Infinity, 0.25), 4 * 3000 + POLL_MS);
});
