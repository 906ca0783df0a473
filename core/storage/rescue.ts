import { bytesFromBinary } from "../platform/bytes.ts";
import { isRefusal } from "../platform/ports.ts";
import { replaceFile } from "../platform/replace_file.ts";
import { jsonField } from "../platform/text.ts";
import { SKIPPED_LSNS } from "../ring/ring.ts";
import type { ReplacingParts } from "./snapshot.ts";
import type { Entries, SlotState } from "./entries/entries.ts";
import { type LogRecord, RecordKind } from "./log/record.ts";

/** After this much was read or written, others have their turn. */
const STEP_BYTES = 256 << 10;
const PAUSE_MS = 1;

/** How many of a slot's entries were kept, and which were lost. */
interface Salvaged {
  readonly kept: number;
  /**
   * The keys of those that are known and cannot be read. Of what else was lost, such as broken records of the log,
   * nobody knows.
   */
  readonly lost: readonly string[];
}

/** Saves what can be read of copies that nothing better can replace, or that an operator has given up. */
export class Rescue {
  /** @param folder for the copies that are set aside */
  constructor(
    private readonly parts: ReplacingParts,
    private readonly folder: string,
    private readonly slot: (slot: number) => SlotState,
  ) {}

  /**
   * Makes this node's copy the state of the slot at the start of `epoch`. It may be damaged or behind. Commits all that
   * is durable, and drops what cannot be read. Later LSNs are far above those that may have been lost.
   *
   * @throws KvError disk-full, unavailable
   */
  async salvage(number: number, epoch: number): Promise<Salvaged> {
    const slot = this.slot(number);
    const lost: string[] = [];
    await this.parts.replace(slot, "it is being salvaged", async () => {
      const { entries } = this.parts;
      for (const record of slot.take(slot.durableLsn)) entries.apply(slot, record);
      for (const row of await this.#unreadable(slot)) {
        lost.push(entries.places.key(row));
        entries.drop(slot, row);
      }
      const { committedLsn, committedEpoch } = slot;
      slot.damage = undefined;
      const lsn = Math.max(committedLsn + SKIPPED_LSNS, epoch * SKIPPED_LSNS);
      slot.goOnBehind(lsn, Math.max(epoch, committedEpoch));
    });
    return { kept: slot.keys, lost };
  }

  async #unreadable(slot: SlotState): Promise<number[]> {
    const { entries, clock } = this.parts;
    const { places } = entries;
    const found: number[] = [];
    let bytes = 0;
    const rows = [...slot.index.rows()].reverse();
    for (let row = rows.pop(); row !== undefined; row = rows.pop()) {
      try {
        if (!entries.isIntact(row)) found.push(row);
        bytes += places.keyBytes(row) + places.valueBytes(row);
      } catch (error) {
        if (!isRefusal(error)) throw error;
        rows.push(row);
        bytes = STEP_BYTES;
      }
      if (bytes < STEP_BYTES) continue;
      bytes = 0;
      await clock.sleep(PAUSE_MS);
    }
    return found;
  }

  /** Whether the copy, as it is now, was kept by {@link setAside}. */
  isAside(slot: number): boolean {
    return this.parts.disk.exists(`${this.folder}/${asideName(this.slot(slot))}`);
  }

  /** The slots of which copies were set aside, ascending, as long as nobody has removed the files. */
  aside(): number[] {
    const { disk } = this.parts;
    if (!disk.exists(this.folder)) return [];
    const slots = disk.list(this.folder).flatMap((name) => /^slot-(\d+)-.*\.jsonl$/.exec(name)?.[1] ?? []);
    return [...new Set(slots.map(Number))].sort((a, b) => a - b);
  }

  /** Keeps what can be read of the copy in a file, for people, which is whole or not there. Throws KvError disk-full, and DiskError. */
  async setAside(number: number): Promise<void> {
    const slot = this.slot(number);
    const { disk, clock, entries, admit } = this.parts;
    slot.checkIdle();
    // In JSON everything may get longer.
    admit(2 * slot.bytes);
    slot.busy = "it is being set aside";
    try {
      disk.makeFolder(this.folder);
      const text = joined(lines(slot, entries));
      await replaceFile(disk, this.folder, asideName(slot), text, () => clock.sleep(PAUSE_MS));
    } finally {
      slot.busy = undefined;
    }
  }
}

/** The file that keeps the slot's copy as it is now. */
function asideName({ slot, lastEpoch, lastLsn }: SlotState): string {
  return `slot-${slot}-epoch-${lastEpoch}-lsn-${lastLsn}.jsonl`;
}

/** The lines as bytes, many of them together. */
function* joined(lines: Iterable<string>): Generator<Uint8Array> {
  const encoder = new TextEncoder();
  let text = "";
  for (const line of lines) {
    text += line;
    if (text.length < STEP_BYTES) continue;
    yield encoder.encode(text);
    text = "";
  }
  yield encoder.encode(text);
}

/**
 * Gives what can be read of a copy, for people. Each entry is a line of JSON, and so is each record that may not be committed.
 */
function* lines(slot: SlotState, entries: Entries): Generator<string> {
  const { places } = entries;
  for (const row of slot.index.rows()) {
    const key = places.key(row);
    const version = places.version(row);
    const found = entries.isIntact(row) ? entries.read(slot, key) : undefined;
    yield line(
      key,
      found === undefined ? { version, unreadable: true } : {
        ...jsonField("value", found.value),
        version,
      },
    );
  }
  for (const record of slot.tail) {
    const effect = effectOf(record);
    if (effect !== undefined) yield line(record.key, { ...effect, version: record.lsn, committed: false });
  }
}

function effectOf({ kind, value }: LogRecord): Record<string, unknown> | undefined {
  if (kind === RecordKind.Put) return jsonField("value", value);
  return kind === RecordKind.Delete ? { deleted: true } : undefined;
}

function line(key: string, fields: Record<string, unknown>): string {
  return JSON.stringify({ ...jsonField("key", bytesFromBinary(key)), ...fields }) + "\n";
}
