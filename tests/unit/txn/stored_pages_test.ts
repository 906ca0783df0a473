/** The new pages that a large unit stores in its host's slot, instead of staging and delivering them. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { Space } from "../../../core/keyspace/rows.ts";
import type { DataNode } from "../../../core/node/data_node.ts";
import { BUDGET_SHARE } from "../../../core/node/eviction/budget_quota.ts";
import { Reclaimer } from "../../../core/node/reclaimer.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { Appender } from "../../../core/replication/appender.ts";
import { RECORD_ROWS_MAX } from "../../../core/txn/execution/run_size.ts";
import { bytesOf } from "../../../core/txn/slot.ts";
import { INTENTS_MAX, Staged } from "../../../core/txn/staged/parts.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { treeFaults } from "../../sim/invariants/space.ts";
import { NARROW_PIECE_BYTES } from "../keyspace/memory.ts";
import { world } from "../router/world.ts";
import { intercept, observe } from "./spies.ts";

/** Each has a page of its own. */
const ELEMENTS = Array.from({ length: 1200 }, (_, i) => `${i}`.padEnd(600, "."));
/** The values of `largeRows` with which a copy of these elements is large, by where it runs. */
const WAYS = { "on the event loop": 1200, "in a worker": 256 };

/** An owner whose memory is full has nobody to step aside for. */
const ALONE = { copies: 1, minInSync: 1 };

async function listWorld(largeRows: number, config?: typeof ALONE) {
  const base = await world({ msn: 1, ...config, largeRows, pieceBytes: NARROW_PIECE_BYTES });
  for (let at = 0; at < ELEMENTS.length; at += 100) {
    await base.call(`RPUSH list ${ELEMENTS.slice(at, at + 100).join(" ")}`);
  }
  const node = () => base.stage.ownerOf("")?.program as DataNode | undefined;
  const rows = (space: number) => node()?.storage.rowCount(0, space) ?? 0;
  return {
    ...base,
    rows,
    node,
    listPages: rows(Space.Pages),
    isCommitted: () => node()!.storage.scans.rowKeys(0, Space.Staged).some((key) => !key.includes(" ")),
    /** Lets a unit store all its pages. Returns a function that lets it commit, and returns its reply. */
    async holdBeforeCommit(command: string, options?: { calls: string[][]; multi: boolean }) {
      let held: Staged | undefined;
      using _ = observe(Staged.prototype, "storePages", (staged) => {
        if (held === undefined) (held = staged).pendingRecords++;
      });
      const reply = base.connect().send(command, options);
      await base.stage.until("all pages are stored", () => rows(Space.Staged) > 0);
      return () => {
        held!.pendingRecords--;
        return base.run(reply);
      };
    },
    /** Sets the owner's memory budget so that this share of it is in use. */
    fillBudget(share: number) {
      const { memory } = node()!.storage;
      Object.assign(memory, { bytesMax: Math.floor(memory.usedBytes / share) });
    },
    async assertClean() {
      await base.stage.until("nothing is left over", () => rows(Space.Staged) + rows(Space.Garbage) === 0);
      assertEquals([treeFaults(base.stage.cluster), base.stage.cluster.violations], [[], []]);
    },
    async assertCopied() {
      assert(await base.call("LRANGE copy 0 -1") === ELEMENTS.join(" "));
      await this.assertClean();
    },
  };
}

for (const [way, largeRows] of Object.entries(WAYS)) {
  Deno.test(`stored pages: a large copy ${way} logs each byte once`, async () => {
    const w = await listWorld(largeRows);
    const counts = { bytes: 0, workers: 0, commits: 0 };
    using _ = observe(WorkerPool.prototype, "take", () => counts.workers++);
    using __ = observe(Appender.prototype, "appendEffects", (_, [effectsAt], lsn) => {
      for (const effect of effectsAt(lsn)) {
        counts.bytes += bytesOf(effect);
        if (effect.space === Space.Staged && effect.row?.value.length === 0) counts.commits++;
      }
    });
    assertEquals(await w.call("COPY list copy"), "1");
    await w.assertCopied();
    assertEquals([counts.commits, counts.workers], [1, Number(way === "in a worker")]);
    assert(counts.bytes < 1.5 * ELEMENTS.join("").length, `${counts.bytes}`);
  });

  Deno.test(`stored pages: the collector spares those of a slow unit ${way}`, async () => {
    const w = await listWorld(largeRows);
    await w.call(`RPUSH other ${ELEMENTS.slice(0, 100).join(" ")}`);
    const resume = await w.holdBeforeCommit("COPY list copy");
    await w.call("DEL other");
    await w.stage.pass(1000);
    assertEquals(await resume(), "1");
    await w.assertCopied();
  });

  Deno.test(`stored pages: none is lost or leaks, at whichever step the owner dies ${way}`, async () => {
    for (const step of ["storing", "stored", "committed"] as const) {
      const w = await listWorld(largeRows);
      const reply = w.connect().send("COPY list copy");
      const steps = {
        storing: () => w.rows(Space.Pages) > w.listPages,
        stored: () => w.rows(Space.Staged) > 0,
        committed: w.isCommitted,
      };
      await w.stage.until(step, steps[step]);
      w.stage.ownerOf("").kill("power");
      assertEquals(await w.run(reply), "1", step);
      await w.assertCopied();
    }
  });

  Deno.test(`stored pages: those of a unit that fails ${way} are collected`, async () => {
    const w = await listWorld(largeRows);
    let calls = 0;
    using _ = intercept(Staged.prototype, "storePages", (proceed, staged) => {
      proceed();
      if (++calls === 3) staged.failure = new KvError("disk-full", "the disk is full");
    });
    assertMatch(await w.call("COPY list copy"), /the disk is full/);
    await w.assertClean();
    assertEquals([await w.call("EXISTS copy"), w.rows(Space.Pages)], ["0", w.listPages]);
  });
}

Deno.test("stored pages: the commit record stays small, however many collections are new", async () => {
  const w = await listWorld(RECORD_ROWS_MAX);
  const count = INTENTS_MAX + 1000;
  let deletes = 0;
  using _ = observe(Appender.prototype, "appendEffects", (_, [effectsAt], lsn) => {
    deletes += effectsAt(lsn).filter(({ space, row }) => space === Space.Garbage && row === undefined).length;
  });
  const calls = Array.from({ length: count }, (_, i) => ["rpush", `list${i}`, ...ELEMENTS.slice(0, 2)]);
  await w.run(w.connect().send("", { calls, multi: true }));
  await w.assertClean();
  assert(deletes > 0 && deletes <= INTENTS_MAX, `${deletes}`);
  assertEquals(await w.call(`LINDEX list${count - 1} 1`), ELEMENTS[1]);
});

Deno.test("stored pages: a cache makes room for them in its memory budget", async () => {
  const w = await listWorld(WAYS["in a worker"], ALONE);
  await w.run(w.client.admin.setMaxmemory({ bytes: 2 ** 30, policy: "volatile-lru" }));
  await w.call("SET cached v EX 9000");
  const resume = await w.holdBeforeCommit("COPY list copy");
  // The excess is smaller than the stored pages.
  w.fillBudget(BUDGET_SHARE + 0.001);
  await w.stage.pass(1000);
  assertEquals(await w.call("EXISTS cached"), "0");
  assertEquals(await resume(), "1");
  await w.assertCopied();
});

Deno.test("stored pages: they count against maxmemory only once their unit has committed", async () => {
  const w = await listWorld(WAYS["in a worker"]);
  const bytes = Math.ceil(1.5 * w.node()!.storage.slot(0).usedBytes);
  await w.run(w.client.admin.setMaxmemory({ bytes, policy: "noeviction" }));
  const resume = await w.holdBeforeCommit("COPY list copy");
  await w.stage.pass(1000);
  assertEquals([await w.call("SET a v"), await resume()], ["OK", "1"]);
  await w.assertCopied();
  assertMatch(await w.call("SET b v"), /^OOM/);
});

Deno.test("stored pages: a refusal does not wait for them to go", async () => {
  const w = await listWorld(WAYS["in a worker"], ALONE);
  await w.holdBeforeCommit("COPY list copy");
  await w.stage.pass(1000);
  w.fillBudget(1.05);
  const held = new Set<boolean>();
  using _ = observe(Reclaimer.prototype, "holdsBack", (_, __, isHeld) => held.add(isHeld));
  assertMatch(await w.call("SET new v"), /^OOM/);
  assertEquals(held, new Set([false]));
});

Deno.test("stored pages: however many rows list them, a delete makes room for the next write", async () => {
  const w = await listWorld(RECORD_ROWS_MAX, ALONE);
  const others = Array.from({ length: 4 }, (_, i) => `other${i}`);
  for (const key of others) await w.call(`RPUSH ${key} ${ELEMENTS.slice(0, 100).join(" ")}`);
  const calls = Array.from({ length: INTENTS_MAX }, (_, i) => ["rpush", `new:${i}`, ...ELEMENTS.slice(0, 2)]);
  await w.holdBeforeCommit("", { calls, multi: true });
  await w.stage.pass(1000);
  for (const key of others) {
    w.fillBudget(1);
    await w.call(`DEL ${key}`);
    assertEquals(await w.call(`SET ${key} v`), "OK");
  }
});
