/**
 * Makes the fixture of the archive's present format, with today's kv:
 *
 *     scripts/deno run --allow-all tests/releases/make_archive.ts
 *
 * A fixture never changes once its format is released. Run this for a new format only.
 */

import { assertEquals } from "@std/assert";
import { filesIn, saveFixture } from "./fixtures.ts";
import { describeServer, logIn, PASSWORD, writeServerData } from "./server_data.ts";
import { runKv, TempDirectory } from "../e2e/harness/process.ts";
import { ownHost, ServerMachine } from "../e2e/harness/servers.ts";
import { baseAt, sealManifest, sealPart } from "../../core/archive/format/base.ts";
import { ARCHIVE_FORMAT } from "../../core/archive/format/envelope.ts";
import { RowWriter } from "../../core/archive/format/rows.ts";
import { openArchive } from "../../core/archive/open.ts";
import type { Archive } from "../../core/archive/reading/archive.ts";
import { Catalog } from "../../core/archive/reading/catalog.ts";
import { Replay } from "../../core/archive/reading/replay.ts";
import { Rebuilt } from "../../core/archive/restore/rebuilt.ts";
import { Pacer } from "../../core/bulk/pacer.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { finished } from "../../core/keyspace/steps.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { systemClock } from "../../core/platform/system.ts";

/** Adds a base at the last cut. A server would take one only after a day. */
async function addBase(archive: Archive): Promise<void> {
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

/** Two runs of a lone server, with a base and a new key between them. Each ends with a mark. */
async function make(cwd: string): Promise<void> {
  Deno.env.set("KV_REDIS_PASSWORD", PASSWORD);
  Deno.mkdirSync(`${cwd}/archive`);
  const notes = { description: "", keys: "" };
  for (const round of [0, 1]) {
    notes.keys = `${String(round + 1).repeat(64)}\n${notes.keys}`;
    Deno.writeTextFileSync(`${cwd}/keys`, notes.keys);
    const host = ownHost(1);
    const flags = ["--bind", host, "--addr", `${host}:9666`, "--archive", "archive", "--archive-key", "keys"];
    await using server = new ServerMachine(flags, { cwd });
    using redis = await logIn(await server.process.ready("redis"));
    await writeServerData(redis, round);
    notes.description = JSON.stringify(await describeServer(redis));
    const { code, err } = await runKv(["archive", "mark", `round-${round}`, "--addr", host]);
    assertEquals(code, 0, err);
    await server.stop();
    if (round === 0) await addBase(openArchive(`${cwd}/archive`, `${cwd}/keys`));
  }
  saveFixture(`archive-${ARCHIVE_FORMAT}`, {
    files: filesIn(`${cwd}/archive`),
    flags: [],
    entries: [],
    deleted: [],
    notes,
  });
}

await using directory = await TempDirectory.make();
await make(directory.path);
