/**
 * File systems that differ from the usual ones.
 * It needs a process of its own, since it redirects the log, and expects a warning that comes only once.
 */

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { freeBytesOf, freeSpaceDoubt, systemDisk } from "../../../core/platform/disk.ts";
import { DiskError } from "../../../core/platform/ports.ts";
import { redirectLogs } from "../../../core/platform/system.ts";

Deno.test("disk: a file system without a size is not full, and a shared one is not trusted", () => {
  const ramfs = { type: 0x858458f6, bsize: 4096, blocks: 0, bavail: 0 };
  const fullExt4 = { type: 0xef53, bsize: 4096, blocks: 1000, bavail: 0 };
  const nfs = { type: 0x6969, bsize: 1 << 20, blocks: 1000, bavail: 20 };
  const virtiofs = { ...nfs, type: 0x65735546 };
  assertEquals([ramfs, undefined, fullExt4, nfs].map(freeBytesOf), [Infinity, Infinity, 0, 20 << 20]);
  for (const known of [fullExt4, nfs, { ...virtiofs, bsize: 4096 }]) {
    assertEquals(freeSpaceDoubt(known), undefined);
  }
  assertMatch(freeSpaceDoubt(ramfs)!, /is unknown/);
  assertMatch(freeSpaceDoubt(virtiofs)!, /is unknown, and may be up to 256 times less/);
});

Deno.test("disk: where a directory has no fsync, kv warns once and goes on", async () => {
  const lines: string[] = [];
  redirectLogs((line) => lines.push(line));
  // Its fsync fails with EINVAL, as that of a shared folder does.
  systemDisk.syncDirectoryNow("/dev/null");
  await systemDisk.syncDirectory("/dev/null");
  assertEquals(lines.length, 1);
  assertMatch(lines[0]!, /cannot fsync a directory/);
  assertThrows(() => systemDisk.syncDirectoryNow("/dev/null/missing"), DiskError);
  await assertRejects(() => systemDisk.syncDirectory("/dev/null/missing"), DiskError);
});

Deno.test("disk: a listing leaves out what a NAS or a desktop has added", async () => {
  await using directory = await TempDirectory.make();
  for (const name of ["@eaDir", ".DS_Store", "._5.1", "5.1", "notes"]) {
    Deno.mkdirSync(`${directory.path}/${name}`);
  }
  assertEquals(systemDisk.list(directory.path), ["5.1", "notes"]);
});
