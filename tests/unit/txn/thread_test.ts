/** A worker with a real thread. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { newUnit } from "../../../core/keyspace/redis/unit.ts";
import { parseUnit } from "../../../core/node/redis/runnable_unit.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { defaultConfig } from "../../../core/platform/config.ts";
import { MEMBER } from "../../../core/platform/ports.ts";
import { systemClock, systemRandom } from "../../../core/platform/system.ts";
import { systemThreads } from "../../../core/platform/threads.ts";
import { WorkerPool } from "../../../core/txn/worker/pool.ts";
import { decodeQuestion, encodeAnswer } from "../../../core/txn/worker/queries.ts";
import type { RowSource } from "../../../core/txn/worker/port.ts";
import { RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/** A slot without keys. */
const EMPTY_SLOT: RowSource = {
  query({ body }) {
    const absent = { type: undefined, expiresAtMs: 0, changedLsn: 0, valueBytes: 0, value: undefined };
    const rows = decodeQuestion(body).rows.map((name) => ({ name, ...absent }));
    const times = { nowMs: 0, dueMs: 0, offsetMs: 0 };
    return Promise.resolve(
      encodeAnswer({ rows, next: 0, visited: 0, keyCount: 0, committedLsn: 1, ...times }),
    );
  },
  subscribers: { count: () => 0, wants: () => false },
};

Deno.test("a run in a thread begins again once a library that it needs is loaded", {
  sanitizeOps: false,
  sanitizeResources: false,
}, async () => {
  const entry = async () => (await import("../../../core/node/redis/worker_entry.ts")).ENTRY_URL;
  const ports = { clock: systemClock, random: systemRandom, threads: systemThreads, log: () => {} };
  const pool = new WorkerPool({ ...ports, parse: parseUnit, entry });
  const worker = pool.take()!;
  try {
    const unit = { ...newUnit([["set", "k", "Hello world"], ["digest", "k"]]), multi: true };
    const ending = await worker.run({
      request: [RedisUnit.encode(unit).finish()],
      caller: MEMBER,
      isReadOnly: false,
      config: { ...defaultConfig(), msn: 1 },
      partRows: 100,
      partBytes: 1 << 20,
    }, EMPTY_SLOT);
    assertEquals(ending.kind, "done");
    let reply = "";
    for (let output; (output = await worker.next()) !== undefined;) {
      if (output.kind === "reply") reply += readBinary(output.bytes);
    }
    assertStringIncludes(reply, "b6acb9d84a38ff74");
  } finally {
    worker.close();
    pool.close();
  }
});
