/** Writes archives by hand, for the tests of what reads them. */

import { baseAt, sealManifest, sealPart } from "../../../core/archive/format/base.ts";
import { compress } from "../../../core/archive/format/envelope.ts";
import { Keys } from "../../../core/archive/format/keys.ts";
import { type Cut, type Draft, type LogHeader, sealLogObject } from "../../../core/archive/format/log.ts";
import { type RowSink, RowWriter } from "../../../core/archive/format/rows.ts";
import { Archive } from "../../../core/archive/reading/archive.ts";
import { Catalog } from "../../../core/archive/reading/catalog.ts";
import { Replay } from "../../../core/archive/reading/replay.ts";
import { MemoryStore } from "../../../core/archive/store/memory.ts";
import type { Store } from "../../../core/archive/store/store.ts";
import type { SavedRow } from "../../../core/client/api.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { bytesFromText, readBinary } from "../../../core/platform/bytes.ts";

export const START_MS = Date.UTC(2026, 2, 1, 14);

/** Strings by key. Null deletes the key. */
export type Changes = Readonly<Record<string, string | null>>;

export function stringRow(key: string, value: string, version = 1): SavedRow {
  const row = { space: 0, key: bytesFromText(key), value: bytesFromText(value) };
  return { ...row, version, type: undefined, expiresMs: undefined };
}

/** The archive of a single slot, with a cut every second unless a test moves `atMs`. */
export class Written {
  readonly archive: Archive;
  readonly strings = new Map<string, string>();
  head: LogHeader | undefined;
  atMs = START_MS;
  readonly #versions = new Map<string, number>();

  constructor(
    readonly store: Store = new MemoryStore({ wallMs: () => START_MS }),
    readonly keys = Keys.NONE,
    readonly clusterId = "cluster-a",
  ) {
    this.archive = new Archive(store, keys);
  }

  async append(draft: Draft, write: (rows: RowSink) => void = () => {}): Promise<number> {
    const rows = new RowWriter();
    write(rows);
    const body = finished(compress(rows.take()));
    const { name, content, header } = finished(
      sealLogObject(this.keys, this.clusterId, this.head, draft, body),
    );
    await this.store.create(name, content);
    this.head = header;
    return header.number;
  }

  /** Appends a round of one object, and returns its cut. */
  round(changes: Changes = {}, draft: Partial<Draft> = {}, more: Partial<Cut> = {}): Promise<number> {
    const entries = Object.entries(changes);
    for (const [key, value] of entries) {
      if (value === null) this.strings.delete(key);
      else this.strings.set(key, value);
    }
    const version = (this.head?.number ?? 0) + 1;
    for (const [key] of entries) this.#versions.set(key, version);
    const deletes = entries.filter(([, value]) => value === null).length;
    const cut: Cut = {
      atMs: this.atMs += 1000,
      places: [{ lsn: version, term: "term-a", aheadMs: 0 }],
      keys: this.strings.size,
      writes: entries.length - deletes,
      deletes,
      nextVersion: version + 1,
      keepMs: 604_800_000,
      ...this.head?.moment === undefined && { isFull: true, users: [] },
      ...more,
    };
    return this.append({ isFirst: true, cut, ...draft }, (rows) => {
      if (cut.isFull) rows.clear(0);
      for (const [key, value] of cut.isFull ? this.strings : entries) {
        if (value === null) rows.delete(0, 0, bytesFromText(key));
        else rows.put(0, stringRow(key, value, this.#versions.get(key)));
      }
    });
  }

  /** Stores a base of one part, whose first moment is the last cut. */
  async base(id: string): Promise<void> {
    const rows = new RowWriter();
    for (const [key, value] of this.strings) rows.put(0, stringRow(key, value, this.#versions.get(key)));
    const { name, content, part } = finished(sealPart(this.keys, id, 0, rows.take()));
    await this.store.create(name, content);
    const manifest = sealManifest(this.keys, {
      ...baseAt(this.head!, id, [part]),
      clusterId: this.clusterId,
      users: [],
    });
    await this.store.create(manifest.name, manifest.content);
  }

  catalog(): Promise<Catalog> {
    return Catalog.open(this.archive);
  }
}

/** The strings at a cut, for archives without rows that go by name. */
export async function stringsAt(archive: Archive, cut: number): Promise<Record<string, string>> {
  const strings = new Map<string, string>();
  const sink: RowSink = {
    clear: () => strings.clear(),
    put: (_, { key, value }) => strings.set(readBinary(key), readBinary(value)),
    delete: (_slot, _space, key) => strings.delete(readBinary(key)),
    keep: () => {
      throw new Error("a row goes by name");
    },
  };
  const replay = await Replay.to(await Catalog.open(archive), cut);
  for await (const piece of replay.pieces()) piece.play(sink);
  return Object.fromEntries(strings);
}
