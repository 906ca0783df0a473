import { known } from "../../platform/assert.ts";
import { messageOf } from "../../platform/errors.ts";
import { restBehind } from "../../platform/own_time.ts";
import { DiskError, type World } from "../../platform/ports.ts";
import type { DataFile } from "./data_file.ts";
import type { DataFiles, Shard } from "./data_files.ts";
import {
  DATA_HEAD_BYTES,
  dataChecksum,
  dataRecordBytes,
  DataScan,
  PUT,
  type ScannedData,
  settled,
} from "./data_record.ts";
import type { Entries, SlotState } from "./entries.ts";

/** Between two steps others have their turn: for so many times as long as the step took. */
const REST_TIMES = 8;
/** At most this much is copied between two syncs, so that none of them takes long. */
const SYNC_EVERY_BYTES = 1 << 20;

interface CompactionParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly folder: string;
  readonly compactBytesMin: number;
  readonly compactStepBytes: number;
  readonly reserveBytes: number;
  readonly entries: Entries;
  readonly files: DataFiles;
  readonly slots: readonly SlotState[];
  readonly checkpoint: () => Promise<void>;
  readonly failed: (error: unknown) => void;
}

/**
 * Rewrites files in the background, one at a time, that with the most garbage first. The file gets a new generation, which
 * takes all appends from then on. The live records of the older one move there step by step. A checkpoint may name
 * both. Then loading reads the older one first, and the higher version of a key wins.
 *
 * It begins when there is half as much garbage as live data. The closer the two come to each other, the more
 * it hurries. So the files are at most twice as long as what is alive in them.
 */
export class Compaction {
  #running: Promise<void> | undefined;
  #stopped = false;

  constructor(readonly parts: CompactionParts) {}

  /** Begins to compact if it is time, unless that is under way. */
  consider(): void {
    if (this.#stopped || this.#running !== undefined || this.#next() === undefined) return;
    this.#running = this.#run().finally(() => this.#running = undefined);
  }

  /** Ends at the next step; what has been done stays. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
  }

  /** Resolves when nothing is being compacted. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  /** The garbage in all files: 1 when a file is to be rewritten, 2 at the limit. */
  #pressure(): number {
    let [garbage, live] = [0, 0];
    for (const file of this.parts.files.files()) {
      garbage += file.garbageBytes;
      live += file.liveBytes;
    }
    return garbage / (live / 2 + this.parts.compactBytesMin);
  }

  /** The file to be rewritten now, if there is one and room for it. */
  #next(): Shard | undefined {
    const isDue = this.#pressure() >= 1;
    let [next, most]: [Shard | undefined, number] = [undefined, 0];
    for (const shard of this.parts.files.shards) {
      const worth = this.#worth(shard, isDue);
      if (worth > most && this.#hasRoom(shard)) [next, most] = [shard, worth];
    }
    return next;
  }

  /** How many bytes of garbage it would remove, if it is to be rewritten. */
  #worth({ older, current }: Shard, isDue: boolean): number {
    const file = older ?? current;
    if (file === undefined || file.size === 0 || this.#isEvidence(file)) return 0;
    // To remove a file without live records costs nothing, and frees the room of deleted slots.
    const isUrgent = file === older || file.damaged || file.liveBytes === 0;
    return isUrgent ? Infinity : isDue ? file.garbageBytes : 0;
  }

  /** A broken file is kept as long as a slot is damaged. Then nobody needs what is broken in it: it is rewritten. */
  #isEvidence(file: DataFile): boolean {
    return file.damaged && this.parts.slots.some(({ damage }) => damage !== undefined);
  }

  async #run(): Promise<void> {
    const { log, failed, checkpoint, compactBytesMin } = this.parts;
    try {
      // A checkpoint removes what was rewritten: one for several small files.
      let rewrittenBytes = 0;
      for (let next = this.#next(); next !== undefined; next = this.#next()) {
        const { size } = known(next.older ?? next.current, "the file to be rewritten");
        if (!await this.#compact(next)) break;
        rewrittenBytes += size;
        if (rewrittenBytes < compactBytesMin) continue;
        await checkpoint();
        rewrittenBytes = 0;
      }
      if (rewrittenBytes > 0) await checkpoint();
    } catch (error) {
      if (error instanceof DiskError && error.fault === "io") failed(error);
      else log("warn", "compaction was put off", { error: messageOf(error) });
    }
  }

  /**
   * Compaction may use more of the reserve than deletes. Otherwise a disk that puts and deletes have filled would stay full.
   * The rest is for the checkpoint.
   */
  #hasRoom({ older, current }: Shard): boolean {
    const { disk, folder, reserveBytes } = this.parts;
    const bytes = (older ?? current)?.liveBytes ?? 0;
    return bytes === 0 || disk.freeBytes(folder) > bytes + reserveBytes / 4;
  }

  /** False: it was put off, and goes on the next time. */
  async #compact(shard: Shard): Promise<boolean> {
    const { files, clock, entries, slots } = this.parts;
    const older = shard.older ?? files.renew(shard);
    const current = files.currentOf(shard);
    const scan = new DataScan(older);
    while (older.liveBytes > 0) {
      await scan.prefetch(this.parts.compactStepBytes);
      // Others write meanwhile.
      if (this.#stopped || !this.#hasRoom(shard)) return false;
      const startMs = clock.monotonicMs();
      const more = await shard.lock.writing(() => this.#step(shard, scan));
      if (current.unsyncedBytes >= SYNC_EVERY_BYTES) await current.sync();
      if (!more) break;
      await restBehind(clock, startMs, REST_TIMES * (2 - this.#pressure()));
    }
    if (older.liveBytes > 0) {
      // Some live records could not be read: the file stays as it is.
      entries.damagedIn(slots, older);
      return false;
    }
    // Gets and puts of the file wait for the lock: under it there is only the last moment's to be synced.
    await current.sync();
    await shard.lock.writing(async () => {
      await current.sync();
      files.dropOlder(shard);
    });
    return true;
  }

  /** Moves the live ones of some records; false at the end of the file. */
  #step(shard: Shard, scan: DataScan): boolean {
    const until = scan.offset + this.parts.compactStepBytes;
    while (scan.offset < until) {
      const record = scan.next();
      if (record === undefined) return false;
      if (record.kind === PUT) this.#move(shard, scan.file, record);
    }
    return true;
  }

  #move(shard: Shard, older: DataFile, record: ScannedData): void {
    const { entries, slots, files } = this.parts;
    const slot = slots[record.slot];
    if (slot === undefined) return;
    const row = entries.liveRow(slot, older, record);
    if (row < 0) return;
    const length = dataRecordBytes(record.keyBytes, record.valueBytes);
    let { bytes } = record;
    if (bytes.length === 0) older.fillReadable(bytes = new Uint8Array(length), record.offset);
    if (dataChecksum(bytes) !== record.checksum) return;
    const current = files.currentOf(shard);
    const offset = current.append(
      settled(bytes, DATA_HEAD_BYTES + record.keyBytes, current.seed, current.size),
    );
    entries.leaving(slot, row);
    entries.places.move(row, current.id, offset);
    older.addLive(-length);
    current.addLive(length);
  }
}
