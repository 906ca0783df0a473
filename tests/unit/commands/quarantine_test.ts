/** Reading the files of quarantined replicas. */

import { assertEquals } from "@std/assert";
import { readQuarantine } from "../../../commands/admin/quarantine.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { textOf } from "../storage/world.ts";

Deno.test("quarantine: only keys whose last write is a string of database 0 are read; the others are counted", async () => {
  await using directory = await TempDirectory.make();
  const lines = [
    { key: "was a string", value: "old", version: 1 },
    { key: "was a hash", type: "hash", root: "r", version: 2 },
    { space: 3, row: "was a hash", value: "elsewhere", version: 9 },
    { space: 16, row: "page", value: "p", version: 2 },
    { key: "was a string", type: "set", root: "r", version: 3, committed: false },
    { key: "was a hash", value: "new", version: 4, committed: false },
  ];
  Deno.writeTextFileSync(
    `${directory.path}/slot-1-epoch-1-lsn-9.jsonl`,
    lines.map((line) => JSON.stringify(line)).join("\n"),
  );
  const { writes, otherKeys } = readQuarantine(directory.path);
  assertEquals([writes.map(({ key, value }) => [textOf(key), textOf(value!)]), otherKeys], [[[
    "was a hash",
    "new",
  ]], 2]);
});
