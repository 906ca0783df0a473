/** Makes the fixture of a release's archive, for make.ts. Every byte of it comes from that release's code. */

import { assertEquals } from "@std/assert";
import { filesIn, type Fixture } from "./fixtures.ts";
import { DATABASES, describeServer, logIn, PASSWORD, writeDataOf } from "./server_data.ts";
import { releaseIn } from "./sources.ts";
import { runKv } from "../e2e/harness/process.ts";
import { ownHost, ServerMachine } from "../e2e/harness/servers.ts";

/** Adds a base at the last cut. A server would take one only after a day. */
async function addBase(tree: string, location: string, keyFile: string): Promise<void> {
  const { baseAt, sealManifest, sealPart } = await import(`${tree}/core/archive/format/base.ts`);
  const { RowWriter } = await import(`${tree}/core/archive/format/rows.ts`);
  const { openArchive } = await import(`${tree}/core/archive/open.ts`);
  const { Catalog } = await import(`${tree}/core/archive/reading/catalog.ts`);
  const { Replay } = await import(`${tree}/core/archive/reading/replay.ts`);
  const { Rebuilt } = await import(`${tree}/core/archive/restore/rebuilt.ts`);
  // Before 0.8 it was in another folder.
  const { Pacer } = await import(`${tree}/core/platform/pacer.ts`).catch(() =>
    import(`${tree}/core/bulk/pacer.ts`)
  );
  const { ScratchFile } = await import(`${tree}/core/bulk/scratch_file.ts`);
  const { finished } = await import(`${tree}/core/keyspace/steps.ts`);
  const { openNameless } = await import(`${tree}/core/platform/disk.ts`);
  const { systemClock } = await import(`${tree}/core/platform/system.ts`);

  const archive = openArchive(location, keyFile);
  const catalog = await Catalog.open(archive);
  const end = await catalog.header(catalog.last.cut);
  using scratch = new ScratchFile(() => openNameless());
  const rebuilt = new Rebuilt(scratch, new Pacer(systemClock, 100));
  await rebuilt.play(await Replay.to(catalog, end.number));
  const rows = new RowWriter();
  await rebuilt.snapshot({
    clear: rows.clear.bind(rows),
    put: rows.put.bind(rows),
    delete() {},
    setClocks() {},
  });
  const id = `${end.number}-fixture`;
  const part = finished(sealPart(archive.keys, id, 0, rows.take()));
  const manifest = {
    ...baseAt(end, id, [part.part]),
    clusterId: end.clusterId,
    users: await catalog.users(),
  };
  for (const { name, content } of [part, sealManifest(archive.keys, manifest)]) {
    await archive.store.create(name, content);
  }
}

/** Two runs of a standalone server, with a base and a new key between them. Each ends with a mark. */
export async function archiveOfLoneServer(tree: string, cwd: string): Promise<Fixture> {
  const options = { program: `${tree}/scripts/kv`, cwd };
  Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);
  Deno.mkdirSync(`${cwd}/archive`);
  const notes = { description: "", keys: "" };
  for (const round of [0, 1]) {
    notes.keys = `${String(round + 1).repeat(64)}\n${notes.keys}`;
    Deno.writeTextFileSync(`${cwd}/keys`, notes.keys);
    const host = ownHost(1);
    const flags = ["--bind", host, "--addr", `${host}:9666`, "--archive", "archive", "--archive-key", "keys"];
    await using server = new ServerMachine([...flags, ...DATABASES], options);
    using redis = await logIn(await server.process.ready("redis"));
    await writeDataOf(releaseIn(tree), redis, round);
    notes.description = JSON.stringify(await describeServer(redis));
    const { code, err } = await runKv(["archive", "mark", `round-${round}`, "--addr", host], options);
    assertEquals(code, 0, err);
    await server.stop();
    if (round === 0) await addBase(tree, `${cwd}/archive`, `${cwd}/keys`);
  }
  return { files: filesIn(`${cwd}/archive`), flags: [], entries: [], deleted: [], notes };
}
