/** A disk that is really full: a small file system of its own for the data, which only root can make. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, KvProcess, runKv, settles, TempDirectory } from "./harness/process.ts";
import { needs } from "../runner/tools.ts";

const VALUE = new Uint8Array(512 * 1024).fill(0x76);

/** A file system in memory, mounted below a temporary directory. */
class SmallDisk implements AsyncDisposable {
  private constructor(readonly directory: TempDirectory, readonly path: string) {}

  static async mount(size: string): Promise<SmallDisk> {
    const directory = await TempDirectory.make();
    const path = `${directory.path}/disk`;
    await Deno.mkdir(path);
    await command("mount", ["-t", "tmpfs", "-o", `size=${size}`, "tmpfs", path]);
    return new SmallDisk(directory, path);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await command("umount", [this.path]);
    await this.directory[Symbol.asyncDispose]();
  }
}

async function command(name: string, args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command(name, { args }).output();
  if (!success) throw new Error(`${name} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}

const LIMITS = ["--segment-bytes", "2097152", "--checkpoint-bytes", "2097152", "--reserve-bytes", "2097152"];

/** Fills the remaining disk space. */
async function takeAllRoom(path: string): Promise<void> {
  using file = await Deno.create(path);
  const bytes = new Uint8Array(64 * 1024);
  try {
    for (;;) await file.write(bytes);
  } catch (error) {
    assertMatch(String(error), /No space left/);
  }
}

for (const toTheLastByte of [false, true]) {
  const how = toTheLastByte ? "filled to the last byte by others" : "filled by writes, down to the reserve";
  Deno.test({
    name: `full disk, ${how}: writes are refused, reads continue, nothing is lost, and free space ends it`,
    ...needs("mount"),
    fn: () => fillAndMakeRoom(toTheLastByte),
  });
}

async function fillAndMakeRoom(toTheLastByte: boolean): Promise<void> {
  await using disk = await SmallDisk.mount("32m");
  const ballast = `${disk.path}/ballast`;
  await Deno.writeFile(ballast, new Uint8Array(12 << 20));
  const args = [
    "up",
    "--addr",
    "127.0.0.1:",
    "--data",
    "1",
    "--masters",
    "1",
    "--dir",
    `${disk.path}/cluster`,
  ];
  {
    await using up = new KvProcess([...args, ...LIMITS]);
    const addr = await up.ready("master");
    await up.errorLine(/^kv is ready/);
    assertEquals((await runKv(["put", "key-0", "-", "--addr", addr], { stdin: VALUE })).code, 0);
    if (toTheLastByte) await takeAllRoom(ballast);
    assert(await fill(addr) < 40);
    assertEquals((await runKv(["get", "key-0", "--raw", "--addr", addr])).out.length, VALUE.length);
    await settles("kv status tells of it", async () => {
      // A checkpoint may have freed some space.
      await fill(addr);
      const { code, out } = await runKv(["status", "--addr", addr]);
      assertEquals(code, 3, out);
      assertMatch(out, /^verdict: unavailable\n {2}data node .* refuses writes: the disk of .* is full/m);
    });
    await Deno.remove(ballast);
    await settles("the node finds free space", async () => {
      const again = await runKv(["put", "after", "1", "--addr", addr]);
      assertEquals(again.code, 0, again.err);
    });
    // Replicas without space for a write were dropped, and are rebuilt.
    await eventually("all is well", async () => (await runKv(["status", "--addr", addr])).code === 0);
    await up.kill();
  }
  await using up = new KvProcess([...args, ...LIMITS]);
  const addr = await up.ready("master");
  await up.errorLine(/^kv is ready/);
  assertEquals((await runKv(["get", "after", "--addr", addr])).out, "1\n");
  assertEquals((await runKv(["get", "key-0", "--raw", "--addr", addr])).out.length, VALUE.length);
}

/** Puts until the disk is full; returns how many were acknowledged. */
async function fill(addr: string): Promise<number> {
  for (let count = 1;; count++) {
    const put = await runKv(["put", `key-${count}`, "-", "--addr", addr], { stdin: VALUE });
    if (put.code === 0) continue;
    assertEquals(put.code, 3, put.err);
    assertMatch(put.err, /disk|room|space/);
    return count;
  }
}
