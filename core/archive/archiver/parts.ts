/** What an archiver is made of, and its limits. */

import type { Archive } from "../reading/archive.ts";
import type { DiskFile, World } from "../../platform/ports.ts";

const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;

/** The archiver's sizes and periods. Except for `cutEveryMs`, only the simulation changes them. */
export const ARCHIVER_LIMITS = {
  /** An object is closed when its rows take this much. */
  objectBytes: MIB,
  /** Work on objects pauses after this long, since a node may share the event loop. */
  sliceMs: 2,
  /** Objects that wait for the store are kept in memory up to this size, and then on the disk. */
  queueMemoryBytes: 16 * MIB,
  queueDiskBytes: 1024 * MIB,
  /** The time between two cuts of a single-slot cluster. */
  cutEveryMs: 900,
  /**
   * The time between two cuts of a multi-slot cluster, which holds its writes for each cut. It is also the time between
   * two empty rounds.
   */
  slowCutEveryMs: 10_000,
  /**
   * If nothing was appended to an archive for this long, no other process is writing to it. This exceeds the longest
   * time between two cuts.
   */
  stillMs: 30_000,
  /** An archiver has this long from its start to find that the last moment can be restored. Then the status warns. */
  unprovenMs: 5000,
  checkEveryMs: HOUR_MS,
  /**
   * The archiver looks this often, and before it names a cut, for the notes by which `kv archive verify` reports
   * damage.
   */
  notesEveryMs: 45_000,
  baseEveryMs: 24 * HOUR_MS,
  /** A base is due early if the log since the last one exceeds both this size and four times the size of that base. */
  baseAfterLogBytes: 256 * MIB,
};

export type ArchiverLimits = typeof ARCHIVER_LIMITS;

/** A cut is requested this long before it is due, since taking and storing it needs time too. */
const CUT_LEAD_MS = 100;

/** Returns the archiver's limits with which a busy single-slot cluster stores a cut every `stepMs`. */
export function limitsFor(stepMs: number): ArchiverLimits {
  return { ...ARCHIVER_LIMITS, cutEveryMs: stepMs - CUT_LEAD_MS };
}

/** The local disk space in which the archive's objects wait for their upload while the store is down. */
export interface Scratch {
  /** Opens a new temporary file, which vanishes when it is closed. */
  open(): DiskFile;
  /** How much more may be written without endangering a node that shares the disk. */
  spareBytes(): number;
}

export interface ArchiverParts extends Pick<World, "clock" | "random" | "transport" | "log"> {
  readonly archive: Archive;
  /** The retention period: how long a moment is kept. */
  readonly keepMs: number;
  readonly scratch: Scratch;
  readonly limits: ArchiverLimits;
}
