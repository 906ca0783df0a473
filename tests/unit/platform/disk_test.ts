/** What kv concludes from statfs on different file systems. */

import { assertEquals, assertMatch } from "@std/assert";
import { freeBytesOf, freeSpaceDoubt } from "../../../core/platform/disk.ts";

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
