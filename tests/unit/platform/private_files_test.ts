/** Other users of the machine can read none of kv's files. */

import { assertEquals } from "@std/assert";
import { systemDisk } from "../../../core/platform/disk.ts";
import { tightenNode } from "../../../core/platform/private_files.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";

const modeOf = (path: string) => (Deno.statSync(path).mode! & 0o777).toString(8);

Deno.test("private files: the disk creates them so", async () => {
  await using directory = await TempDirectory.make();
  const node = `${directory.path}/node`;
  systemDisk.makeDirectory(`${node}/log`);
  systemDisk.open(`${node}/log/1.log`, "new").close();
  assertEquals([node, `${node}/log`, `${node}/log/1.log`].map(modeOf), ["700", "700", "600"]);
});

Deno.test("private files: a start tightens those of a node, and no others", async () => {
  await using directory = await TempDirectory.make();
  const { path } = directory;
  const directories = ["", "files", "files/2"];
  const files = ["files/2/0.7", "ring.json", "checkpoint.copy", "notes.txt"];
  Deno.mkdirSync(`${path}/files/2`, { recursive: true });
  for (const name of directories) Deno.chmodSync(`${path}/${name}`, 0o755);
  for (const name of files) {
    Deno.writeTextFileSync(`${path}/${name}`, "");
    Deno.chmodSync(`${path}/${name}`, 0o644);
  }
  Deno.symlinkSync(`${path}/notes.txt`, `${path}/files/link`);
  const logged: string[] = [];
  for (const each of [path, `${path}/missing`]) tightenNode(each, (_, text) => void logged.push(text));
  const modes = [...directories, ...files].map((name) => modeOf(`${path}/${name}`));
  assertEquals(modes.join(" "), "755 700 700 600 600 600 644");
  Deno.removeSync(`${path}/notes.txt`);
  tightenNode(path, (_, text) => void logged.push(text));
  assertEquals([modeOf(path), logged], ["700", []]);
});
