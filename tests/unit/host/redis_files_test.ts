/** The files of Redis beside a store: how a save replaces the dump, which files the store knows, and the retired log. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { MemoryCluster } from "../bulk/bulk_world.ts";
import { TempDirectory } from "../../e2e/harness/process.ts";
import { DEFAULTS } from "../../../core/frontend/config/parameters.ts";
import { type DumpFileParts, OwnDumpFile } from "../../../core/host/redis/snapshots.ts";
import { presentLog, retireLog, tombstoneOf } from "../../../core/host/server/append_log.ts";
import { KnownFiles, singleFile } from "../../../core/host/server/known_files.ts";

const namesIn = (path: string) => [...Deno.readDirSync(path)].map(({ name }) => name).sort();

const saveOf = (file: OwnDumpFile) => file.save(new AbortController().signal);

/** Does what a start does that is not refused, and says whether it knows the file. */
async function isKnownAtStart(known: KnownFiles, path: string): Promise<boolean> {
  const isKnown = await known.recognizes(singleFile(path));
  await known.keepRecognized();
  return isKnown;
}

/** A dump of Redis that a store has loaded, and the means to save over it. */
async function loadedDump(dir: string) {
  const path = `${dir}/dump.rdb`;
  const known = new KnownFiles(dir);
  Deno.writeTextFileSync(path, "REDIS0011 of Redis");
  await known.beginWith(singleFile(path));
  const open = (parts: Partial<DumpFileParts>) =>
    new OwnDumpFile(path, {
      connect: () => Promise.resolve(new MemoryCluster().store("a", "1")),
      keptBytes: 0,
      replacing: (digest) => known.add(path, digest),
      replaced: (digest) => known.keepOnly(path, digest),
      ...parts,
    });
  const save = (parts: Partial<DumpFileParts>) => saveOf(open(parts));
  return { path, open, save, isKnown: () => isKnownAtStart(known, path) };
}

Deno.test("dump: a save that cannot keep the reserve, or cannot be recorded, leaves the former file", async () => {
  await using dir = await TempDirectory.make();
  const { path, save, isKnown } = await loadedDump(dir.path);
  await assertRejects(() => save({ keptBytes: Number.MAX_SAFE_INTEGER }), Error, "would leave less than");
  await assertRejects(
    () => save({ replacing: () => Promise.reject(new Error("no record")) }),
    Error,
    "no record",
  );
  assertEquals(namesIn(dir.path), ["dump.rdb", "known-files"]);
  assertEquals([Deno.readTextFileSync(path), await isKnown()], ["REDIS0011 of Redis", true]);
});

Deno.test("dump: the new file is known after a crash behind the rename, and then the former is not", async () => {
  await using dir = await TempDirectory.make();
  const { path, save, isKnown } = await loadedDump(dir.path);
  const keptAt = await save({ replaced: () => Promise.resolve() });
  assert(await isKnown());
  Deno.renameSync(keptAt!, path);
  assert(!await isKnown());
});

for (const moment of ["before", "after"]) {
  Deno.test(`dump: it stays aside, if that happens ${moment} a save has begun to replace it`, async () => {
    await using dir = await TempDirectory.make();
    const { open } = await loadedDump(dir.path);
    const recorded = Promise.withResolvers<void>();
    const reached = Promise.withResolvers<void>();
    const file = open({
      replacing() {
        reached.resolve();
        return recorded.promise;
      },
    });
    const saved = saveOf(file).then(() => true, () => false);
    await reached.promise;
    if (moment === "after") {
      recorded.resolve();
      // The save goes on first.
      await recorded.promise;
    }
    await file.setAside();
    recorded.resolve();
    assertEquals([await saved, file.isSetAside], [moment === "after", true]);
    const stale = moment === "after" ? ["dump.rdb.stale"] : [];
    assertEquals(namesIn(dir.path), ["dump.rdb", "dump.rdb.before-kv", ...stale, "known-files"]);
  });
}

Deno.test("dump: it is known by its content, also after release 0.9 has known it by its size and time", async () => {
  await using dir = await TempDirectory.make();
  const path = `${dir.path}/dump.rdb`;
  Deno.writeTextFileSync(`${dir.path}/known-files`, '6@1000 "dump.rdb"\n');
  const isKnown = (content: string, seconds: number) => {
    Deno.writeTextFileSync(path, content);
    Deno.utimeSync(path, seconds, seconds);
    return isKnownAtStart(new KnownFiles(dir.path), path);
  };
  assert(!await isKnown("REDIS1", 2));
  assert(await isKnown("REDIS1", 1));
  assert(await isKnown("REDIS1", 2));
  assert(!await isKnown("REDIS2", 1));
});

Deno.test("log: it is retired without the files of another instance, in both of its forms", async () => {
  await using dir = await TempDirectory.make();
  const planOf = (appendfilename: string) => ({ conf: { ...DEFAULTS, dir: dir.path, appendfilename } });
  const logs = `${dir.path}/appendonlydir`;
  Deno.mkdirSync(logs);
  for (const name of ["a.aof.manifest", "a.aof.1.incr.aof", "b.aof.manifest", "../c.aof"]) {
    Deno.writeTextFileSync(`${logs}/${name}`, name);
  }
  for (const plan of [planOf("a.aof"), planOf("c.aof")]) {
    retireLog(plan, presentLog(plan)!);
    assertEquals(
      [presentLog(plan), tombstoneOf(plan)],
      [undefined, `${logs}/${plan.conf.appendfilename}.manifest`],
    );
  }
  assertEquals(namesIn(logs), ["a.aof.manifest", "b.aof.manifest", "c.aof.manifest"]);
  assertEquals(presentLog(planOf("b.aof"))?.parts, [`${logs}/b.aof.manifest`]);
  assertEquals(namesIn(`${logs}.before-kv`), ["a.aof.1.incr.aof", "a.aof.manifest"]);
  assertEquals(Deno.readTextFileSync(`${logs}.before-kv/a.aof.manifest`), "a.aof.manifest");
  assertEquals(Deno.readTextFileSync(`${dir.path}/c.aof.before-kv`), "../c.aof");
});
