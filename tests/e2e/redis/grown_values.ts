/** Values that appends have grown, through every tool, between servers with the smallest memory budget. */

import { assert, assertEquals } from "@std/assert";
import { startCopiedServer, type Words } from "./copied_server.ts";
import { stagedPrimary } from "./staged_primary.ts";
import { settles, TempDirectory } from "../harness/process.ts";
import { range } from "../../releases/connection.ts";

/** Under this budget a request has at most 4 MiB. */
export const BUDGET_MIB = 144;
const STEP_BYTES = 64 << 10;

const itemAt = (i: number) => `"${"".padEnd(STEP_BYTES - 2, `${i} `)}"`;

/** By key: how to add an item of `STEP_BYTES`, and how to read it back. */
const GROWN = {
  document: {
    append: (i) => ["JSON.ARRAPPEND", "document", ".log", itemAt(i)],
    read: (i) => ["JSON.GET", "document", `.log[${i}]`],
  },
  string: {
    append: (i) => ["APPEND", "string", itemAt(i)],
    read: (i) => ["GETRANGE", "string", `${i * STEP_BYTES}`, `${(i + 1) * STEP_BYTES - 1}`],
  },
  list: { append: (i) => ["RPUSH", "list", itemAt(i)], read: (i) => ["LINDEX", "list", `${i}`] },
} satisfies Record<string, Record<"append" | "read", (i: number) => Words>>;

/** Grows each of these keys to `mib`, and runs a step of the test for each tool. */
export async function copyGrownValues(
  t: Deno.TestContext,
  keys: readonly (keyof typeof GROWN)[],
  mib: number,
): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await TempDirectory.make());
  const archive = `${path}/archive`;
  await Deno.mkdir(archive);
  const budget = ["--memory-bytes-max", `${BUDGET_MIB}MiB`];
  const source = await startCopiedServer(stack, "--archive", archive, ...budget);
  const target = await startCopiedServer(stack, ...budget);
  const steps = range((mib << 20) / STEP_BYTES);
  if (keys.includes("document")) await source.send([["JSON.SET", "document", "$", '{"log":[]}']]);
  for (const i of steps) await source.send(keys.map((key) => GROWN[key].append(i)));
  const copies = (name: string, copy: () => Promise<unknown>) =>
    t.step(name, async () => {
      await target.send([["FLUSHALL"]]);
      await copy();
      for (const i of steps) {
        const replies = await target.send(keys.map((key) => GROWN[key].read(i)));
        assert(replies.every(({ text }) => text === itemAt(i)), `item ${i} differs`);
      }
      assertEquals((await target.send([["DBSIZE"]]))[0]!.text, `${keys.length}`);
    });

  await copies("backup and restore", async () => {
    await source.kv("backup", `${path}/all.kvb`);
    await target.kv("restore", `${path}/all.kvb`);
  });
  await copies("the archive", async () => {
    await source.kv("archive", "mark", "full");
    await target.kv("restore", archive, "--at", "full");
  });
  await copies("export and import of lines", async () => {
    await Deno.writeTextFile(`${path}/all.jsonl`, await source.kv("export"));
    await target.kv("import", `${path}/all.jsonl`);
  });
  await copies("SAVE and import", async () => {
    await source.send([["SAVE"]]);
    await target.kv("import", `${source.directory}/dump.rdb`);
  });
  await copies("export to a server", () => source.kv("export", target.url));
  await copies("import from a server, and compare", async () => {
    await target.kv("import", source.url);
    await target.kv("compare", source.url);
  });
  await copies("following a primary", async () => {
    const snapshot = await Deno.readFile(`${source.directory}/dump.rdb`);
    const primary = stack.use(stagedPrimary(snapshot, [["SET", "last", ""]]));
    await target.send([["REPLICAOF", "127.0.0.1", `${primary.port}`]]);
    await settles("the last command has come", async () => {
      assertEquals((await target.trySend([["EXISTS", "last"]]))[0]!.text, "1");
    });
    await target.send([["REPLICAOF", "NO", "ONE"], ["DEL", "last"]]);
  });
}
