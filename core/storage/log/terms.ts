/**
 * The terms of a slot's log. A term is a run of records that one owner has appended, and it has a random ID. Epoch
 * numbers repeat when the coordinator is rolled back, but IDs do not: two logs that have the same term are equal up
 * to where it ends in the shorter one.
 *
 * The first record of a term is an `EpochStart` that puts a row into `Space.Terms`. So the history of terms is
 * checkpointed, sent in snapshots and compared like all other rows.
 */

import { type Effect, RowType, Space } from "../../keyspace/rows.ts";
import type { Random } from "../../platform/ports.ts";
import { effectsOf, encodedMany } from "./effects.ts";
import { bareRecord, type EncodedRecord, type LogRecord, RecordKind } from "./record.ts";

/** A slot remembers this many terms. */
export const TERMS_MAX = 1024;
const ID_BYTES = 8;

export interface Term {
  readonly id: string;
  readonly epoch: number;
  /** The LSN of its first record. It ends where the next term starts. */
  readonly startLsn: number;
  /** Hashes of the IDs of the nodes that were in sync at its start. Empty if a salvage has started it. */
  readonly members: number[];
}

/** The terms of a log, or the latest of them. Records before the first term are older than ring level 5, or forgotten. */
export interface History {
  /** Oldest first. */
  readonly terms: Term[];
  readonly lastLsn: number;
}

/** A replica, as far as its history needs it. */
interface Log {
  readonly slot: number;
  readonly lastLsn: number;
  readonly tail: readonly LogRecord[];
  keysIn(space: number): string[];
}

/** The replica's terms, committed or not. A corrupt replica may lack some. */
export function historyOf(log: Log): History {
  const starts = log.tail.filter(({ kind }) => kind === RecordKind.EpochStart);
  const uncommitted = starts.flatMap(effectsOf).filter(({ row }) => row !== undefined).map(({ key }) => key);
  // A fuzzy snapshot may have brought the row of a record that is still in the tail.
  const keys = new Set([...log.keysIn(Space.Terms), ...uncommitted]);
  const terms = Array.from(keys, termOf).filter(({ startLsn }) => startLsn <= log.lastLsn);
  terms.sort((a, b) => a.startLsn - b.startLsn);
  return { terms: terms.slice(-TERMS_MAX), lastLsn: log.lastLsn };
}

/** The record that starts a new term at the end of the log. It also deletes the oldest term if there are too many. */
export function termStart(log: Log, epoch: number, members: number[], random: Random): EncodedRecord {
  const id = Array.from(random.bytes(ID_BYTES), (byte) => byte.toString(16).padStart(2, "0")).join("");
  const term = { id, epoch, startLsn: log.lastLsn + 1, members };
  const row = { type: RowType.String, value: new Uint8Array(0), expiresAtMs: 0 };
  const effects: Effect[] = [{ space: Space.Terms, key: keyOf(term), row, expired: false }];
  const { terms } = historyOf(log);
  if (terms.length === TERMS_MAX) {
    effects.push({ space: Space.Terms, key: keyOf(terms[0]!), row: undefined, expired: false });
  }
  return encodedMany(bareRecord(RecordKind.EpochStart, log.slot, epoch, term.startLsn), effects, true);
}

/** The whole term is in the row's key. Keys are in memory, so reading a history never waits for the disk. */
function keyOf({ id, epoch, startLsn, members }: Term): string {
  return [id, epoch, startLsn, ...members].join(" ");
}

function termOf(key: string): Term {
  const [id, ...fields] = key.split(" ");
  const [epoch, startLsn, ...members] = fields.map(Number);
  return { id: id!, epoch: epoch!, startLsn: startLsn!, members };
}
