/** Notices files that are deleted, moved or replaced under a running node. Writes to such a file still succeed. */

import { KvError, quietly } from "../platform/errors.ts";
import { DiskError, type World } from "../platform/ports.ts";
import { readWhole } from "../platform/replace_file.ts";
import { Trouble } from "../platform/troubles.ts";
import { MANIFEST_NAME } from "./checkpoint.ts";
import type { DataFiles } from "./entries/data_files.ts";
import { decodeIdentity, IDENTITY_NAME } from "./identity.ts";
import type { LogWriter } from "./log/group_commit.ts";
import { twins } from "./twins.ts";

/** The result of a check is used for this long. */
const PERIOD_MS = 1000;
/** While all is well, a check looks at this many data files, and the next check at the next ones. */
const FILES_PER_CHECK = 16;

interface FileWatchParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly directory: string;
  readonly incarnation: number;
  readonly files: DataFiles;
  readonly writer: LogWriter;
  /** Starts a checkpoint, unless one is in progress. */
  readonly checkpoint: () => void;
}

/**
 * Checks that a restart would find the node's files. A checkpoint makes up for a deleted log or manifest. Nothing makes
 * up for a data file or the identity: the node then refuses writes, and keeps serving reads from its open files, so that
 * a backup can save the keys.
 *
 * It has no timer. Writes, the status and the master's inspections ask it, so the first write after a pause is checked.
 */
export class FileWatch {
  readonly #filesGone: Trouble;
  readonly #logGone: Trouble;
  #isWatching = false;
  #checkedMs = -Infinity;
  #nextFile = 0;
  #loss: string | undefined;

  constructor(private readonly parts: FileWatchParts) {
    this.#filesGone = new Trouble(parts, "files-gone");
    this.#logGone = new Trouble(parts, "log-gone");
  }

  /** Begins to watch. The directory must be complete by now. */
  start(): void {
    this.#isWatching = true;
  }

  stop(): void {
    this.#isWatching = false;
    this.#filesGone.clear();
    this.#logGone.clear();
  }

  /** What the directory has lost for good, by a recent check; undefined if nothing. */
  get loss(): string | undefined {
    if (this.parts.clock.recentMs() - this.#checkedMs >= PERIOD_MS) this.#check();
    return this.#loss;
  }

  /** Whether the last check has found all files. */
  get isComplete(): boolean {
    return this.#loss === undefined && this.#logGone.lasting === undefined;
  }

  /** Throws KvError `disk-full` if the directory has lost files. As for a full disk, the write has had no effect. */
  admit(): void {
    const { loss } = this;
    if (loss !== undefined) {
      throw new KvError("disk-full", `${loss}, so a write would not last; see kv status`);
    }
  }

  /** Like {@link admit}, by a new check. A write into a directory that is gone would end the node. */
  admitCheckpoint(): void {
    this.#check();
    this.admit();
  }

  #check(): void {
    if (!this.#isWatching) return;
    this.#checkedMs = this.parts.clock.recentMs();
    try {
      const renewable = this.parts.writer.deletedSegment() ?? this.#missing(MANIFEST_NAME);
      this.#loss = this.#lossNow(renewable !== undefined || this.#loss !== undefined);
      if (this.#loss === undefined) this.#filesGone.resolve();
      else this.#filesGone.report(this.#loss);
      if (this.#loss !== undefined) this.#logGone.clear();
      else if (renewable === undefined) this.#logGone.resolve();
      else {
        this.#logGone.report(gone(renewable));
        this.parts.checkpoint();
      }
    } catch (error) {
      // A disk that cannot tell has another fault, which its next write or sync reports.
      if (!(error instanceof DiskError)) throw error;
    }
  }

  #lossNow(isThorough: boolean): string | undefined {
    const { disk, directory } = this.parts;
    if (!disk.exists(directory)) return gone(directory);
    if (this.#missing(IDENTITY_NAME) !== undefined || (isThorough && this.#hasOtherIdentity())) {
      return gone(`${directory}/${IDENTITY_NAME}`);
    }
    const all = [...this.parts.files.files()];
    if (this.#nextFile >= all.length) this.#nextFile = 0;
    const due = isThorough ? all : all.slice(this.#nextFile, this.#nextFile += FILES_PER_CHECK);
    const deleted = due.find((file) => file.isDeleted());
    return deleted && gone(deleted.path);
  }

  /** The path of a file of which both copies are missing. */
  #missing(name: string): string | undefined {
    const { disk, directory } = this.parts;
    return twins(name).some((each) => disk.exists(`${directory}/${each}`))
      ? undefined
      : `${directory}/${name}`;
  }

  /** Whether the directory at this path is that of another process now, whose files must not be touched. */
  #hasOtherIdentity(): boolean {
    const { disk, directory, incarnation } = this.parts;
    return !twins(IDENTITY_NAME).some((name) => {
      const content = readWhole(disk, `${directory}/${name}`);
      return content !== undefined && quietly(() => decodeIdentity(content))?.incarnation === incarnation;
    });
  }
}

function gone(path: string): string {
  return `${path} has been deleted, moved or replaced`;
}
