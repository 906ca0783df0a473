/** Salvages corrupt replicas, and quarantines writes that another history replaces. */

import { isKeySpace, type RowName, rowName, RowType, Space } from "../keyspace/rows.ts";
import { DamagedCollection } from "../keyspace/tree/page.ts";
import { walkPages } from "../keyspace/tree/walk.ts";
import { isRefusal, type Random } from "../platform/ports.ts";
import { replaceFile } from "../platform/replace_file.ts";
import { spaceNumber } from "../platform/spaces.ts";
import { SKIPPED_LSNS } from "../ring/ring.ts";
import type { ReplacingParts } from "./snapshot.ts";
import { STEP_ROWS } from "./entries/entries.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { spaceIn, typeIn } from "./log/tags.ts";
import { historyOf, termStart } from "./log/terms.ts";
import { outboxLines, replicaLines, type ToWallMs } from "./quarantine_lines.ts";
import type { Outbox } from "../../proto/gen/kv/v1/txn.ts";

/** A salvage or quarantine yields to the event loop after reading or writing this many bytes. */
const STEP_BYTES = 256 << 10;
const PAUSE_MS = 1;
/**
 * The bytes that each visited row counts as, on top of its size, when a salvage or quarantine decides whether to yield
 * to the event loop.
 */
const ROW_BYTES = STEP_BYTES / STEP_ROWS;

/** What a holder's transactions have written to keys of a grantor that has since lost data. */
export interface RefusedWrites {
  readonly grantor: number;
  readonly holder: number;
  readonly records: Iterable<Outbox>;
  /** How far the grantor's slot clock is ahead of Unix time. */
  readonly offsetMs: number;
}

/** The result of a salvage. */
interface Salvaged {
  readonly kept: number;
  /** The keys whose values could not be read. Other losses, such as corrupt log records, cannot be named. */
  readonly lost: readonly RowName[];
  /** The collections that lack pages. They are kept, because their other members can still be read. */
  readonly damaged: readonly RowName[];
}

/** Saves what can be read of a replica that has no better replacement, or that an operator has given up. */
export class Rescue {
  /** Quarantine files are written to `directory`. `slot` returns a slot's state by its number. */
  constructor(
    private readonly parts: ReplacingParts,
    private readonly directory: string,
    private readonly slot: (slot: number) => SlotState,
    private readonly random: Random,
  ) {}

  /**
   * Makes this node's replica the slot's state at the start of `epoch`, even if it is corrupt or stale. Commits all
   * durable records and drops unreadable entries. New LSNs start far above any that may have been lost.
   * A new term shows other replicas where this log ended.
   *
   * @throws KvError `disk-full` or `unavailable`
   */
  async salvage(number: number, epoch: number): Promise<Salvaged> {
    const slot = this.slot(number);
    const lost: RowName[] = [];
    let damaged: RowName[] = [];
    await this.parts.replace(slot, "it is being salvaged", async () => {
      const { entries } = this.parts;
      for (const record of slot.take(slot.durableLsn)) entries.apply(slot, record);
      const { rows } = slot;
      await this.#forEachRow(slot, function* (row) {
        yield entries.places.valueBytes(row);
        if (entries.isIntact(row)) return;
        const space = spaceIn(entries.places.tag(row));
        if (isKeySpace(space)) lost.push(rowName(space, entries.places.key(row)));
        // A lost page is reported by its collection. Other internal rows have no name that a user knows.
        else if (space !== Space.Pages) {
          lost.push(rowName(0, `(an internal row of space ${spaceNumber(space)})`));
        }
        entries.drop(slot, row);
      });
      slot.corruptRows.clear();
      damaged = await this.#damagedCollections(slot);
      const { committedLsn, committedEpoch } = slot;
      const isWhole = slot.damage === undefined && slot.rows === rows && committedLsn >= slot.fuzzyThroughLsn;
      if (!isWhole) this.#forgetTerms(slot);
      entries.apply(slot, termStart(slot, Math.max(epoch, committedEpoch), [], this.random));
      slot.damage = undefined;
      const lsn = Math.max(committedLsn + SKIPPED_LSNS, epoch * SKIPPED_LSNS);
      slot.resetTo(lsn, Math.max(epoch, committedEpoch));
    });
    return { kept: slot.keys, lost, damaged };
  }

  /**
   * Deletes the replica's terms. A replica that is not exactly the result of its log must not claim to contain the logs
   * of others.
   */
  #forgetTerms(slot: SlotState): void {
    const { entries } = this.parts;
    for (const key of slot.keysIn(Space.Terms)) entries.drop(slot, entries.rowOf(slot, Space.Terms, key));
  }

  /**
   * Returns the collections that lack pages. Pages may also have been lost with corrupt log records, so every
   * collection is checked.
   */
  async #damagedCollections(slot: SlotState): Promise<RowName[]> {
    const { entries } = this.parts;
    const { places } = entries;
    const readPage = (name: string) => entries.read(slot, Space.Pages, name)?.value;
    const damaged: RowName[] = [];
    await this.#forEachRow(slot, function* (row) {
      if (typeIn(places.tag(row)) === RowType.String) return;
      const space = spaceIn(places.tag(row));
      const key = places.key(row);
      try {
        const { value } = entries.read(slot, space, key)!;
        yield value.length;
        yield* walkPages(value, readPage);
      } catch (error) {
        if (!(error instanceof DamagedCollection)) throw error;
        damaged.push(rowName(space, key));
      }
    });
    return damaged;
  }

  /**
   * Visits all rows of the slot, with pauses. `visit` yields the bytes that it reads, and is repeated if the disk
   * refuses it.
   */
  async #forEachRow(slot: SlotState, visit: (row: number) => Iterable<number>): Promise<void> {
    let bytes = 0;
    const pause = () => {
      bytes = 0;
      return this.parts.clock.sleep(PAUSE_MS);
    };
    for (const row of rowsOf(slot)) {
      for (let isDone = false; !isDone;) {
        try {
          for (const more of visit(row)) if ((bytes += more) >= STEP_BYTES) await pause();
          isDone = true;
        } catch (error) {
          if (!isRefusal(error) && !isRefusal((error as Error).cause)) throw error;
        }
        if (!isDone || (bytes += ROW_BYTES) >= STEP_BYTES) await pause();
      }
    }
  }

  /** Whether {@link quarantine} has quarantined the replica in its current state. */
  isQuarantined(slot: number): boolean {
    const state = stateName(this.slot(slot));
    return this.#files().some((name) => name.replace(/(-shared-\d+)?\.jsonl$/, "") === state);
  }

  /** The slots that have files in the quarantine directory, in ascending order. */
  aside(): number[] {
    const slots = this.#files().flatMap((name) => /^slot-(\d+)-/.exec(name)?.[1] ?? []);
    return [...new Set(slots.map(Number))].sort((a, b) => a - b);
  }

  #files(): string[] {
    const { disk } = this.parts;
    return disk.exists(this.directory)
      ? disk.list(this.directory).filter((name) => name.endsWith(".jsonl"))
      : [];
  }

  /**
   * Atomically writes the readable part of the replica to a quarantine file for the operator. Throws KvError
   * `disk-full` or a DiskError.
   * `sharedLsn` is where the log forks from its owner's, if that is known. It becomes part of the file's name.
   */
  async quarantine(
    number: number,
    toWallMs: ToWallMs = (slotMs) => slotMs,
    sharedLsn?: number,
  ): Promise<void> {
    const slot = this.slot(number);
    const { entries, admit } = this.parts;
    slot.checkIdle();
    // JSON may be longer than the data.
    admit(2 * slot.bytes);
    slot.busy = "it is being quarantined";
    try {
      const name = `${stateName(slot)}${sharedLsn === undefined ? "" : `-shared-${sharedLsn}`}.jsonl`;
      await this.#write(name, joined(replicaLines(slot, rowsOf(slot), entries, toWallMs)));
    } finally {
      slot.busy = undefined;
    }
  }

  /**
   * Atomically writes a quarantine file with the writes that a holder has made to keys of a grantor that has since lost
   * data. Throws KvError `disk-full` or a DiskError.
   */
  async quarantineRefused({ grantor, holder, records, offsetMs }: RefusedWrites): Promise<void> {
    const chunks = joined(outboxLines(records, (slotMs) => slotMs - offsetMs)).map((chunk) => {
      this.parts.admit(chunk.length);
      return chunk;
    });
    await this.#write(`slot-${grantor}-from-${holder}-${this.random.uuid()}.jsonl`, chunks);
  }

  async #write(name: string, chunks: Iterable<Uint8Array>): Promise<void> {
    const { disk, clock } = this.parts;
    disk.makeDirectory(this.directory);
    await replaceFile(disk, this.directory, name, chunks, () => clock.sleep(PAUSE_MS));
  }
}

/**
 * Yields the row numbers of a slot that takes no writes meanwhile. Those of a small slot come in the order in which
 * they were added.
 */
function* rowsOf(slot: SlotState): Generator<number> {
  for (const rows of slot.walkRows(STEP_ROWS)) yield* Uint32Array.from(rows).sort();
}

/** Identifies the replica's current state. Logs of two histories can end at the same epoch and LSN. */
function stateName(slot: SlotState): string {
  const term = historyOf(slot, slot.lastLsn).terms.at(-1);
  const end = `slot-${slot.slot}-epoch-${slot.lastEpoch}-lsn-${slot.lastLsn}`;
  return term === undefined ? end : `${end}-term-${term.id}`;
}

/** Encodes the lines in large chunks. */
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
