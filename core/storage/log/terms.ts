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
  /** The LSN of the term's first record. The term ends where the next one starts. */
  readonly startLsn: number;
  /** Hashes of the IDs of the nodes that were in sync at its start. Empty if a salvage has started it. */
  readonly members: number[];
}

/** The terms of a log, or the latest of them. Records before the first term were stored before 0.5, or are forgotten. */
export interface History {
  /** The terms, oldest first. */
  readonly terms: Term[];
  readonly lastLsn: number;
}

/** The parts of a slot's replica from which its list of terms is read. */
interface Log {
  readonly slot: number;
  readonly committedLsn: number;
  readonly lastLsn: number;
  readonly tail: readonly LogRecord[];
  versionsIn(space: number): number[];
  keysIn(space: number, hasVersion: (version: number) => boolean): string[];
}

/**
 * The replica's terms, committed or not, without those that end before `fromLsn`. A corrupt replica may lack some.
 * Reading all of them takes a millisecond, which a failover of many slots should not spend.
 */
export function historyOf(log: Log, fromLsn = 0): History {
  const firstLsn = startsOf(log).findLast((lsn) => lsn <= fromLsn) ?? 0;
  return { terms: termsStartingIn(log, firstLsn, log.lastLsn).slice(-TERMS_MAX), lastLsn: log.lastLsn };
}

/** Whether the log has any term. */
export function hasTerms(log: Log): boolean {
  return startsOf(log).length > 0;
}

/** The start LSNs of the terms, ascending. The row of a term has that LSN as its version. */
function startsOf(log: Log): Float64Array {
  const committed = log.versionsIn(Space.Terms).filter((lsn) => lsn <= log.committedLsn);
  return Float64Array.from([...committed, ...uncommittedStarts(log).map(({ lsn }) => lsn)]).sort();
}

/**
 * Returns the terms that start from `firstLsn` to `lastLsn`, oldest first. It ignores a term whose row came with a
 * snapshot, but whose first record this replica has not reached yet.
 */
function termsStartingIn(log: Log, firstLsn: number, lastLsn: number): Term[] {
  const isWanted = (lsn: number) => lsn >= firstLsn && lsn <= lastLsn;
  const committed = log.keysIn(Space.Terms, (lsn) => isWanted(lsn) && lsn <= log.committedLsn);
  const uncommitted = uncommittedStarts(log).filter(({ lsn }) => isWanted(lsn)).map((start) =>
    effectsOf(start)[0]!.key
  );
  return [...committed, ...uncommitted].map(termOf).sort((a, b) => a.startLsn - b.startLsn);
}

/** Returns the uncommitted records that start a term. An `EpochStart` stored before 0.5 is empty and starts none. */
function uncommittedStarts({ tail }: Log): LogRecord[] {
  return tail.filter((record) => record.kind === RecordKind.EpochStart && record.value.length > 0);
}

/** The record that starts a new term at the end of the log. It also deletes the oldest term if there are too many. */
export function termStart(log: Log, epoch: number, members: number[], random: Random): EncodedRecord {
  const id = random.bytes(ID_BYTES).toHex();
  const term = { id, epoch, startLsn: log.lastLsn + 1, members };
  const row = { type: RowType.String, value: new Uint8Array(0), expiresAtMs: 0 };
  const effects: Effect[] = [{ space: Space.Terms, key: keyOf(term), row, expired: false }];
  const oldestLsn = startsOf(log).at(-TERMS_MAX) ?? 0;
  for (const oldest of termsStartingIn(log, oldestLsn, oldestLsn)) {
    effects.push({ space: Space.Terms, key: keyOf(oldest), row: undefined, expired: false });
  }
  return encodedMany(bareRecord(RecordKind.EpochStart, log.slot, epoch, term.startLsn), effects, true);
}

/** Encodes a whole term as the key of its row. Keys are in memory, so reading a history never waits for the disk. */
function keyOf({ id, epoch, startLsn, members }: Term): string {
  return [id, epoch, startLsn, ...members].join(" ");
}

function termOf(key: string): Term {
  const [id, ...fields] = key.split(" ");
  const [epoch, startLsn, ...members] = fields.map(Number);
  return { id: id!, epoch: epoch!, startLsn: startLsn!, members };
}
