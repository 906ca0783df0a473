/** An in-memory cluster whose changes a test copies, round by round, into a real server. */

import { assert } from "@std/assert";
import { MemoryCluster, tempDirectory } from "./bulk_world.ts";
import { contentOf, readsOf, type TypedKey } from "./typed_keys.ts";
import { freePort } from "../../e2e/harness/ports.ts";
import { KvProcess } from "../../e2e/harness/process.ts";
import { Connection } from "../../releases/connection.ts";
import { FlagValues } from "../../../commands/framework/command.ts";
import { endpointOf } from "../../../commands/import/endpoint_flags.ts";
import { Copier } from "../../../core/bulk/outbound/copier.ts";
import type { HeavyKey } from "../../../core/bulk/outbound/heavy_keys.ts";
import { Round } from "../../../core/bulk/outbound/round.ts";
import type { SavedRow } from "../../../core/client/api.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { layoutOfShards } from "../../../core/platform/limits.ts";
import { Pacer } from "../../../core/platform/pacer.ts";
import { systemClock } from "../../../core/platform/system.ts";
import { RedisTarget } from "../../../core/remote/redis/target.ts";
import { TargetNodes } from "../../../core/remote/redis/target_nodes.ts";

export async function startEmptyCopy(stack: AsyncDisposableStack, program: string) {
  const port = freePort();
  const cwd = stack.use(await tempDirectory()).path;
  const cluster = new MemoryCluster();
  await stack.use(new KvProcess(["--bind", "127.0.0.1", "--port", `${port}`, "--save", ""], { program, cwd }))
    .line(/Ready to accept/);
  const redis = stack.use(new Connection(`127.0.0.1:${port}`));
  const url = `redis://127.0.0.1:${port}`;
  const endpoint = endpointOf(url, new FlagValues([], {}));
  const spilling = { open: openNameless, memoryBytes: 30_000 };
  const nodes = new TargetNodes(endpoint, 60_000);
  const target = stack.use(
    new RedisTarget({ endpoint, nodes, timeoutMs: 60_000, db: undefined, replaces: true }),
  );
  await target.open();
  const copier = stack.use(
    new Copier({
      target,
      reader: target,
      spilling,
      layout: layoutOfShards(1),
      pacer: new Pacer(systemClock, 100),
    }),
  );
  const last = { heavyKeys: [] as readonly HeavyKey[] };
  let former = new Map<string, SavedRow>();
  async function traffic(): Promise<number> {
    const counts = `${await redis.send("INFO", "stats")}`.matchAll(/total_net_(?:in|out)put_bytes:(\d+)/g);
    return counts.reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  }
  /** Copies and verifies the changes. Resolves with the bytes that it has sent and received. */
  async function round(isListed = false): Promise<number> {
    const rows = new Map<string, SavedRow>();
    const next = new Round(spilling, () => true);
    const before = await traffic();
    await cluster.snapshot({
      clear() {},
      setClocks() {},
      delete() {},
      put: (_, row) => rows.set(`${row.space} ${readBinary(row.key)}`, row),
    });
    if (isListed) {
      for (const row of former.values().take(8)) next.put(0, row);
      next.clear(0);
      former.clear();
    }
    for (const [name, { space, key }] of former) if (!rows.has(name)) next.delete(0, space, key);
    for (const [name, row] of rows) {
      if (former.get(name)?.value !== row.value || former.get(name)?.expiresMs !== row.expiresMs) {
        next.put(0, row);
      }
    }
    former = rows;
    last.heavyKeys = (await copier.apply(next, () => {})).heavyKeys;
    return await traffic() - before;
  }
  async function assertSame(keys: readonly TypedKey[]): Promise<void> {
    for (const key of keys) {
      await redis.send("SELECT", `${key.db}`);
      const there = await Promise.all(readsOf(key).map((words) => redis.send(...words)));
      const here = readsOf(key).map((words) => cluster.redis(key.db, ...words));
      assert(
        contentOf(key, here) === contentOf(key, there),
        `the ${key.type} ${key.key.slice(0, 6)} differs`,
      );
    }
  }
  const run = (commands: string) => commands.split(/;\s+/).forEach((command) => cluster.redis(2, command));
  return { cluster, redis, url, round, run, assertSame, target, last };
}
