/** The rows of a moment, as a restore rebuilds them. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { Pacer } from "../../../core/platform/pacer.ts";
import { stringRow, Written } from "./written.ts";
import type { Cut } from "../../../core/archive/format/log.ts";
import { logName } from "../../../core/archive/format/names.ts";
import type { RowSink } from "../../../core/archive/format/rows.ts";
import { readAhead, Replay } from "../../../core/archive/reading/replay.ts";
import { Rebuilt } from "../../../core/archive/restore/rebuilt.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { Space } from "../../../core/keyspace/rows.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { bytesFromText, readBinary } from "../../../core/platform/bytes.ts";
import { openNameless } from "../../../core/platform/disk.ts";
import { KvError } from "../../../core/platform/errors.ts";
import { systemClock } from "../../../core/platform/system.ts";

async function valuesAt(written: Written, cut: number): Promise<Record<string, string>> {
  using scratch = new ScratchFile(openNameless);
  const rebuilt = new Rebuilt(scratch, new Pacer(systemClock, 1000));
  await rebuilt.play(await Replay.to(await written.catalog(), cut));
  const values: Record<string, string> = {};
  await rebuilt.snapshot({
    clear: () => {},
    put: (_, { key, value }) => void (values[readBinary(key)] = readBinary(value)),
    delete: () => {},
    setClocks: () => {},
  });
  return values;
}

/** Appends a round with one object for each function. */
async function appendRound(written: Written, ...objects: ((rows: RowSink) => void)[]): Promise<number> {
  const cut: Cut = { ...written.head!.cut!, isFull: false };
  for (const [i, write] of objects.entries()) {
    await written.append({ isFirst: i === 0, cut: i === objects.length - 1 ? cut : undefined }, write);
  }
  return written.head!.number;
}

function keep(rows: RowSink, key: string, version: number, space = 0): void {
  rows.keep(0, space, bytesFromText(key), version);
}

Deno.test("rebuilt: each cut has its own rows, from a full round and from a base", async () => {
  const written = new Written();
  await written.round({ a: "1", b: "1" });
  await written.round({ a: "2", b: null });
  await written.base("second");
  await written.round({ c: "3" });
  assertEquals(await valuesAt(written, 1), { a: "1", b: "1" });
  assertEquals(await valuesAt(written, 2), { a: "2" });
  assertEquals(await valuesAt(written, 3), { a: "2", c: "3" });
});

Deno.test("rebuilt: a row that goes by name is that of the last cut, and unnamed rows are gone", async () => {
  const steps: ((rows: RowSink) => void)[] = [
    (rows) => {
      rows.put(0, stringRow("a", "lost", 9));
      rows.clear(0);
      rows.put(0, stringRow("first half", "gone", 9));
    },
    (rows) => {
      rows.clear(0);
      keep(rows, "a", 1);
      keep(rows, "b", 1);
      keep(rows, "page", 2, Space.Pages);
      rows.put(0, stringRow("b", "newer", 9));
    },
  ];
  for (const objects of [steps, [(rows: RowSink) => steps.forEach((step) => step(rows))]]) {
    const written = new Written();
    await written.round({ a: "1", b: "1", unnamed: "1" });
    await appendRound(written, (rows) => rows.put(0, { ...stringRow("page", "2", 2), space: Space.Pages }));
    assertEquals(await valuesAt(written, await appendRound(written, ...objects)), {
      a: "1",
      b: "newer",
      page: "2",
    });
  }
});

Deno.test("rebuilt: a name that the last cut lacks, or has with another version, is damage", async () => {
  for (const [key, version] of [["a", 2], ["absent", 1]] as const) {
    const written = new Written();
    await written.round({ a: "1" });
    const cut = await appendRound(written, (rows) => {
      rows.clear(0);
      keep(rows, key, version);
    });
    await assertRejects(() => valuesAt(written, cut), KvError, "The last moment before it is cut 1 ");
  }
});

Deno.test("rebuilt: many small objects take one request each, few at a time, and a hole is found before them", async () => {
  const rounds = 1100;
  const written = new Written();
  for (let n = 1; n <= rounds; n++) await written.round({ n: `${n}` });
  const { store } = written;
  const get = store.get.bind(store);
  const requests = { made: 0, open: 0, mostOpen: 0 };
  store.get = (name, bytesMax) => {
    requests.made++;
    requests.mostOpen = Math.max(requests.mostOpen, ++requests.open);
    return get(name, bytesMax).finally(() => requests.open--);
  };
  assertEquals(await valuesAt(written, rounds), { n: `${rounds}` });
  assert(requests.made < rounds + 10 && requests.mostOpen <= 32, JSON.stringify(requests));

  await store.delete(logName(1050));
  requests.made = 0;
  await assertRejects(() => valuesAt(written, rounds), KvError, "The last moment before it is cut 1049 ");
  assert(requests.made < 10, `${requests.made} requests`);
});

Deno.test("rebuilt: large objects are downloaded only a few ahead", async () => {
  let started = 0;
  for await (const played of readAhead(Array(40).fill(8 << 20), () => Promise.resolve(started++))) {
    assert(started - played <= 4, `${started - played} objects are in memory`);
  }
});

Deno.test("rebuilt: rows wait on the disk, and the memory that merges them does not grow with the rounds", async () => {
  const value = "v".repeat(16 << 10);
  const keys = 600;
  for (const objectsPerRound of [1, 2]) {
    const written = new Written();
    await written.round();
    for (let n = 0; n < keys; n++) {
      const put = (rows: RowSink) => rows.put(0, stringRow(`${n}`, value));
      await appendRound(written, ...Array(objectsPerRound).fill(put));
    }
    using scratch = new ScratchFile(openNameless);
    const rebuilt = new Rebuilt(scratch, new Pacer(systemClock, 1000));
    await rebuilt.play(await Replay.to(await written.catalog(), written.head!.number));
    const fileBytes = scratch.append(new Uint8Array()).position;
    assert(keys * value.length - fileBytes <= 8 << 20, `only ${fileBytes} bytes are on the disk`);

    const read = scratch.read.bind(scratch);
    let readBytes = 0;
    scratch.read = (extent) => {
      readBytes += extent.length;
      return read(extent);
    };
    const rows = finished(rebuilt.spool.rowsOf(0)).keys();
    rows.next();
    assert(readBytes < 5 << 20, `${readBytes} bytes were read for the first row`);
    assertEquals(rows.toArray().length, keys - 1);
  }
});
