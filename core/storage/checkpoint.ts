/** Checkpoints, and the format of their manifest. */

import { ByteReader, ByteWriter } from "../platform/bytes.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError } from "../platform/errors.ts";
import { throttleAfter } from "../platform/own_time.ts";
import { type Cancel, DiskError, isRefusal, type World } from "../platform/ports.ts";
import { replaceFile } from "../platform/replace_file.ts";
import { Serial } from "../platform/serial.ts";
import type { DiskBudget } from "./disk_budget.ts";
import type { DataFile } from "./entries/data_file.ts";
import type { DataFiles } from "./entries/data_files.ts";
import type { Entries } from "./entries/entries.ts";
import type { SlotState } from "./entries/slot_state.ts";
import { readSessions, type SavedSessions, writeSessions } from "./entries/sessions.ts";
import { type GroupCommit, type LogWriter, segmentPath, type Step } from "./log/group_commit.ts";
import { bufferOf, type EncodedRecord } from "./log/record.ts";
import { listSegments } from "./log/scan.ts";
import type { Damage } from "./log/slot_log.ts";
import { twins } from "./twins.ts";
import { Trouble } from "../platform/troubles.ts";

export const MANIFEST_NAME = "checkpoint";
const CARRY_RECORDS = 1024;
const RETRY_AFTER_MS = 2000;

/**
 * One data file is fsynced ahead of the next checkpoint whenever the log has grown by this many bytes. Otherwise the
 * kernel writes all data files back at once, which stalls the log.
 */
const SYNC_EVERY_BYTES = 1 << 20;

/**
 * The most unsynced bytes for which a checkpoint fsyncs all data files in parallel. It does so only while a replaced
 * replica waits to become durable. More would stall the log.
 */
const PARALLEL_SYNC_BYTES_MAX = 4 << 20;

/** After a step of disk work, a checkpoint pauses for this many times as long, to leave the disk to the log. */
const THROTTLE_FACTOR = 3;

/** The interval between checkpoints while disk space is low. */
const RECLAIM_EVERY_MS = 5000;

interface CheckpointParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly directory: string;
  /** The number that distinguishes this process from earlier ones on the node: see `NodeRef`. */
  readonly incarnation: number;
  readonly budget: DiskBudget;
  readonly slots: readonly SlotState[];
  readonly entries: Entries;
  readonly files: DataFiles;
  readonly writer: LogWriter;
  readonly groups: GroupCommit;
  /** Whether writes are refused for lack of disk space. */
  readonly isShort: () => boolean;
  /** Throws a KvError if the directory must not be written. */
  readonly admit: () => void;
  /** Called after each checkpoint. */
  readonly done: () => void;
}

/** The state that a checkpoint saves. It is captured while no write to the log is in progress. */
interface Capture {
  readonly manifest: Manifest;
  readonly files: readonly DataFile[];
  /**
   * The slots whose whole replica was replaced before this capture, as by a snapshot. Each has the promise to resolve
   * once the checkpoint has made that durable.
   */
  readonly replaced: readonly [SlotState, PromiseWithResolvers<void>][];
}

/**
 * Takes checkpoints: syncs the data files, writes a manifest of their content, and removes the older log.
 * Uncommitted tails are rewritten at the start of the new segment, so that they do not pin old segments.
 *
 * A crash at any step leaves either the old manifest or the new one, each with its log. The old log is removed last,
 * and no byte below the file lengths in the old manifest is ever changed.
 *
 * That lets a whole replica be replaced without the log: until a manifest names the new replica, recovery finds the
 * old one.
 */
export class Checkpoints {
  /** Checkpoints, early syncs of data files and replacements of whole replicas run one at a time. */
  readonly #jobs = new Serial();
  #waiting = 0;
  /** The number of checkpoints whose old log is still being removed, and the promise of the latest removal. */
  #releases = 0;
  #released = Promise.resolve();
  /** A checkpoint that is queued but has not started. */
  #next: Promise<void> | undefined;
  /**
   * The slots whose whole replica was replaced, but is in no checkpoint yet, each with the promise that resolves once
   * it is. They can be neither read nor appended to until then.
   */
  readonly #replaced = new Map<SlotState, PromiseWithResolvers<void>>();
  #lastPosition = 0;
  /** The log position at which a data file was last synced ahead of a checkpoint. */
  #syncedPosition = 0;
  #lastMs = 0;
  #notBeforeMs = 0;
  #retry: Cancel | undefined;
  readonly #trouble: Trouble;
  #isStopped = false;
  /**
   * The directory to which old segments are moved for inspection instead of being removed. It is set only if the log
   * was corrupt.
   */
  evidenceDirectory: string | undefined;

  constructor(readonly parts: CheckpointParts) {
    this.#trouble = new Trouble(parts, "checkpoints");
  }

  /** Takes a checkpoint of a state that is no older than this call. */
  make(): Promise<void> {
    this.#next ??= this.#serialized(async () => {
      this.#next = undefined;
      this.parts.admit();
      await this.#make();
      this.#retry?.();
      this.#trouble.resolve();
      this.parts.done();
    });
    return this.#next;
  }

  /** Starts a checkpoint although none is due, unless one is in progress or has just failed. */
  soon(): void {
    if (!this.#isStopped && !this.isBusy && this.parts.clock.recentMs() >= this.#notBeforeMs) this.#begin();
  }

  /** Starts a checkpoint if one is due, or else syncs a data file ahead of it. Does nothing after {@link stop}. */
  maybe(): void {
    if (this.#isStopped || this.#waiting > 0 || this.parts.clock.recentMs() < this.#notBeforeMs) return;
    if (this.#isDue()) return this.#begin();
    const { position } = this.parts.writer;
    if (position - Math.max(this.#lastPosition, this.#syncedPosition) < SYNC_EVERY_BYTES) return;
    this.#syncedPosition = position;
    void this.#serialized(() => this.#syncOneFile());
  }

  async #syncOneFile(): Promise<void> {
    const [fullest] = [...this.parts.files.files()].sort((a, b) => b.unsyncedBytes - a.unsyncedBytes);
    try {
      await fullest?.sync();
    } catch (error) {
      if (!isRefusal(error)) this.parts.groups.fail(error);
    }
  }

  /**
   * Lets `change` replace the slot's replica, bypassing the log. The slot must be busy and all its records durable.
   * Resolves when a checkpoint has made the new replica durable, which may have to wait for disk space. A crash
   * before that leaves the old replica.
   */
  async replace(slot: SlotState, change: () => Promise<void>): Promise<void> {
    const durable = Promise.withResolvers<void>();
    await this.#serialized(async () => {
      await change().catch((error) => this.parts.groups.fail(error));
      this.#replaced.set(slot, durable);
    });
    this.#begin();
    await durable.promise;
  }

  /** A promise that resolves when the log before the last checkpoint has been removed. */
  get released(): Promise<void> {
    return this.#released;
  }

  /** Whether a checkpoint, or the removal of its old log, is queued or in progress. */
  get isBusy(): boolean {
    return this.#waiting > 0 || this.#releases > 0;
  }

  /** Stops automatic checkpoints and their retries. {@link make} still works. */
  stop(): void {
    this.#isStopped = true;
    this.#retry?.();
    this.#trouble.clear();
  }

  /** Starts a checkpoint, and retries later if the disk refuses it. */
  #begin(): void {
    const { clock } = this.parts;
    this.make().catch((error) => {
      if (!this.#isStopped) this.#trouble.report(error.cause ?? error);
      this.#notBeforeMs = clock.monotonicMs() + RETRY_AFTER_MS;
      this.#retry?.();
      if (!this.#isStopped && isRefusal(error.cause)) {
        this.#retry = clock.after(RETRY_AFTER_MS, () => this.#begin());
      } else for (const { reject } of this.#replaced.values()) reject(error);
    });
  }

  #serialized<T>(work: () => Promise<T>): Promise<T> {
    this.#waiting++;
    return this.#jobs.run(() => work().finally(() => this.#waiting--));
  }

  /**
   * Whether enough was logged since the last checkpoint. While disk space is low, checkpoints are also periodic,
   * because only a checkpoint reclaims what deletes have freed.
   */
  #isDue(): boolean {
    const { writer, clock, budget, isShort } = this.parts;
    if (writer.position - this.#lastPosition >= budget.checkpointBytes || this.#replaced.size > 0) {
      return true;
    }
    return isShort() && clock.monotonicMs() - this.#lastMs >= RECLAIM_EVERY_MS;
  }

  async #make(): Promise<void> {
    const { groups, files, clock } = this.parts;
    this.#lastMs = clock.monotonicMs();
    try {
      const capture = await groups.atRest(() => this.#take());
      await this.#flush(capture.files);
      await this.#write(capture.manifest);
      this.parts.writer.vouch();
      this.#releases++;
      this.#released = this.#released.then(() => this.#releaseLog(capture.manifest.segment));
      files.removeAllBut(new Set(capture.files.map(({ path }) => path)));
      for (const [slot, durable] of capture.replaced) {
        this.#replaced.delete(slot);
        slot.busy = undefined;
        durable.resolve();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (!isRefusal(error)) groups.fail(error);
      if (error.fault === "busy") this.#lastPosition = -Infinity;
      const code = error.fault === "full" ? "disk-full" : "unavailable";
      throw new KvError(code, `the checkpoint failed: ${error.message}`, {}, { cause: error });
    }
  }

  async #take(): Promise<Capture> {
    const { writer, slots, files } = this.parts;
    if (writer.segmentBytes > 0) await writer.roll();
    const { segment, position } = writer;
    this.#carry();
    await writer.sync();
    this.#lastPosition = writer.position;
    const used = [...files.files()].filter(({ size }) => size > 0);
    const manifest = {
      incarnation: this.parts.incarnation,
      segment,
      position,
      synced: writer.position,
      files: used.map(({ index, generation, size }) => ({ index, generation, size })),
      slots: slots.filter(({ blank }) => !blank).map(manifestSlot),
    };
    return { manifest, files: used, replaced: [...this.#replaced] };
  }

  /** Writes the manifest in steps: every slot may hold the results of thousands of clients. */
  async #write(manifest: Manifest): Promise<void> {
    const { disk, directory, clock } = this.parts;
    const parts: Uint8Array[] = [];
    let isLarge = false;
    let startMs = clock.monotonicMs();
    const throttle = async () => {
      // Slots may be waiting, and one yield takes longer than all the work on a small manifest.
      if (isLarge) await throttleAfter(clock, startMs, this.#mayThrottle ? THROTTLE_FACTOR : 0);
      startMs = clock.monotonicMs();
    };
    for (const part of encodeManifest(manifest)) {
      if (part.length > 0) parts.push(part);
      else isLarge = true;
      await throttle();
    }
    for (const name of twins(MANIFEST_NAME)) await replaceFile(disk, directory, name, parts, throttle);
  }

  /**
   * Rewrites the slots' durable but uncommitted records into the new log segment. Without any, it writes an empty group
   * of records, whose header tells where the segment starts.
   */
  #carry(): void {
    const { writer, slots } = this.parts;
    const records: EncodedRecord[] = slots.flatMap((slot) => slot.logged().tail);
    for (let i = 0; i === 0 || i < records.length; i += CARRY_RECORDS) {
      writer.write(records.slice(i, i + CARRY_RECORDS));
    }
  }

  async #flush(used: readonly DataFile[]): Promise<void> {
    const syncs = used.filter((file) => file.unsyncedBytes > 0).map((file) => () => file.sync());
    const isSmall = used.reduce((sum, file) => sum + file.unsyncedBytes, 0) <= PARALLEL_SYNC_BYTES_MAX;
    if (this.#replaced.size > 0 && isSmall) await Promise.all(syncs.map((sync) => sync()));
    else for (const sync of syncs) await this.#step(sync);
    // A power loss can remove a new file until its directory is synced. So the flag survives a failed checkpoint.
    const created = used.filter((file) => file.created);
    const directories = new Set(created.map(({ path }) => path.slice(0, path.lastIndexOf("/"))));
    for (const path of directories) await this.parts.disk.syncDirectory(path);
    for (const file of created) file.created = false;
  }

  readonly #step: Step = async (work) => {
    const { clock } = this.parts;
    const startMs = clock.monotonicMs();
    await work();
    if (this.#mayThrottle) await throttleAfter(clock, startMs, THROTTLE_FACTOR);
  };

  /**
   * Whether the checkpoint may pause between steps. It may not if another checkpoint, a replacement, a shutdown or a
   * lack of disk space makes it urgent.
   */
  get #mayThrottle(): boolean {
    const { writer, budget, isShort } = this.parts;
    const loggedBytes = writer.position - this.#lastPosition;
    const isBehind = this.#releases > 1 || loggedBytes > budget.checkpointBytes / 4 || budget.isBehind;
    const isAwaited = this.#waiting > 1 || this.#replaced.size > 0 || this.#isStopped || isShort();
    return !isBehind && !isAwaited;
  }

  /**
   * Removes old segments in steps. Startup does not wait for it, and the next checkpoint retries what the disk
   * refuses.
   */
  async #releaseLog(first: number): Promise<void> {
    const { disk, groups, writer, budget, isShort } = this.parts;
    const { evidenceDirectory } = this;
    try {
      const old = listSegments(disk, writer.directory).filter((segment) => segment < first);
      const wantsSpares = () => budget.allowsSpares && !isShort() && !this.#isStopped;
      if (evidenceDirectory === undefined) return await writer.release(old, wantsSpares, this.#step);
      disk.makeDirectory(evidenceDirectory);
      for (const segment of old) {
        disk.renameNow(segmentPath(writer.directory, segment), segmentPath(evidenceDirectory, segment));
      }
      this.evidenceDirectory = undefined;
    } catch (error) {
      if (!isRefusal(error)) groups.fail(error);
    } finally {
      this.#releases--;
    }
  }
}

/*
 * The checkpoint's manifest: what the data files hold, and where the log continues.
 *
 *   u32 magic, u32 crc over the rest, f64 length of the body, body
 */
const MAGIC = 0x5043564b; // "KVCP"

/**
 * The version number of the data directory's format. It increases when the format of the manifest, the log or the data
 * files changes.
 */
const FORMAT = 11;
/**
 * The oldest version of the data directory's format that is read without conversion. Older versions lack features: 10
 * has only one byte for a row's space and type, 9 has no floors, 8 has no terms, 7 has no large values and no staged
 * rows, 6 has only strings in space 0, and 5 also skips no LSNs.
 */
const OLDEST_FORMAT = 5;
const HEAD_BYTES = 16;

interface ManifestFile {
  /** The number of the data file, which all its generations share. */
  readonly index: number;
  readonly generation: number;
  readonly size: number;
}

export interface ManifestSlot {
  readonly slot: number;
  readonly committedLsn: number;
  readonly committedEpoch: number;
  readonly fuzzyThroughLsn: number;
  /** The LSN through which the log holds durable records of the slot. */
  readonly durableLsn: number;
  /** The number of rows in all spaces. */
  readonly keys: number;
  readonly digest: number;
  readonly damage: Damage | undefined;
  readonly sessions: SavedSessions;
}

export interface Manifest {
  /** The incarnation of the process that wrote the manifest. */
  readonly incarnation: number;
  /**
   * The number of the log's first segment file after the checkpoint. `position` is the byte position in the log at
   * which it starts.
   */
  readonly segment: number;
  readonly position: number;
  /** The position through which the log was known to be durable. */
  readonly synced: number;
  /** The data files in use. The older generation of a file comes first. */
  readonly files: readonly ManifestFile[];
  /** The slots that have ever been written, in order. */
  readonly slots: readonly ManifestSlot[];
}

/** The manifest of a new data directory. */
export const EMPTY_MANIFEST: Manifest = {
  incarnation: 0,
  segment: 1,
  position: 0,
  synced: 0,
  files: [],
  slots: [],
};

/** Captures the slot's current state. The client sessions are copied on write, and serialized later. */
function manifestSlot(state: SlotState): ManifestSlot {
  const { sessions, slot, committedLsn, committedEpoch, fuzzyThroughLsn, rows, digest, damage } = state;
  const { durableLsn } = state.logged();
  sessions.hold();
  return {
    slot,
    committedLsn,
    committedEpoch,
    fuzzyThroughLsn,
    durableLsn,
    keys: rows,
    digest,
    damage,
    get sessions() {
      return sessions.held();
    },
  };
}

/** The approximate size of each part of an encoded manifest. */
const PART_BYTES = 64 << 10;

/**
 * Encodes a checkpoint's manifest as chunks of its file, so that the caller can pause between them. The file's header
 * has a checksum of the rest, so the chunks are empty until all is encoded.
 */
export function* encodeManifest(manifest: Manifest): Generator<Uint8Array> {
  let out = new ByteWriter();
  const body: Uint8Array[] = [];
  out.u32(FORMAT);
  out.f64(manifest.incarnation);
  out.u32(manifest.segment);
  out.f64(manifest.position);
  out.f64(manifest.synced);
  out.u32(manifest.files.length);
  for (const { index, generation, size } of manifest.files) {
    out.u32(index);
    out.u32(generation);
    out.f64(size);
  }
  out.u32(manifest.slots.length);
  for (const slot of manifest.slots) {
    encodeSlot(slot, out);
    if (out.length < PART_BYTES) continue;
    body.push(out.take());
    out = new ByteWriter();
    yield new Uint8Array(0);
  }
  body.push(out.take());
  yield headOf(body);
  yield* body;
}

function encodeSlot(slot: ManifestSlot, out: ByteWriter): void {
  out.u32(slot.slot);
  out.f64(slot.committedLsn);
  out.f64(slot.committedEpoch);
  out.f64(slot.fuzzyThroughLsn);
  out.f64(slot.durableLsn);
  out.u32(slot.keys);
  out.u32(slot.digest);
  const { damage } = slot;
  out.u8(damage === undefined ? 0 : 1);
  if (damage !== undefined) {
    out.text(encodeURI(damage.file));
    out.f64(damage.offset);
    out.text(encodeURI(damage.reason));
  }
  writeSessions(slot.sessions, out);
}

/**
 * Decodes a manifest file. Throws an Error if the content is corrupt, and KvError `refused` if it has an unknown
 * format.
 */
export function decodeManifest(content: Uint8Array): Manifest {
  const from = new ByteReader(bodyOf(content));
  const format = from.u32();
  if (format < OLDEST_FORMAT || format > FORMAT) throw otherFormat(format);
  const decodeFile = () => ({ index: from.u32(), generation: from.u32(), size: from.f64() });
  return {
    incarnation: from.f64(),
    segment: from.u32(),
    position: from.f64(),
    synced: from.f64(),
    files: from.times(from.u32(), decodeFile),
    slots: from.times(from.u32(), () => decodeSlot(from)),
  };
}

function otherFormat(format: number): KvError {
  const wayOut = format > FORMAT
    ? "Start a newer version of kv on it"
    : "To keep its keys, start the version that wrote it, save them with `kv dump --output json | " +
      "jq -c '.entries[] | del(.version, .slot)' > keys.jsonl`, and `kv import` that file into a new cluster";
  const problem = `the data directory has format ${format}, which this version of kv does not read`;
  return new KvError("refused", `${problem}. Nothing in it was changed. ${wayOut}`);
}

function decodeSlot(from: ByteReader): ManifestSlot {
  return {
    slot: from.u32(),
    committedLsn: from.f64(),
    committedEpoch: from.f64(),
    fuzzyThroughLsn: from.f64(),
    durableLsn: from.f64(),
    keys: from.u32(),
    digest: from.u32(),
    damage: from.u8() === 0
      ? undefined
      : { file: decodeURI(from.text()), offset: from.f64(), reason: decodeURI(from.text()) },
    sessions: readSessions(from),
  };
}

function headOf(body: readonly Uint8Array[]): Uint8Array {
  const head = new Uint8Array(HEAD_BYTES);
  const { view } = bufferOf(head);
  view.setUint32(0, MAGIC, true);
  view.setFloat64(8, body.reduce((sum, { length }) => sum + length, 0), true);
  view.setUint32(4, body.reduce((crc, part) => crc32(part, crc), crc32(head.subarray(8))), true);
  return head;
}

function bodyOf(content: Uint8Array): Uint8Array {
  const { view } = bufferOf(content);
  // Earlier versions wrote the content twice into one file.
  const end = content.length < HEAD_BYTES ? 0 : HEAD_BYTES + view.getFloat64(8, true);
  const isIntact = end >= HEAD_BYTES && view.getUint32(0, true) === MAGIC &&
    crc32(content.subarray(8, end)) === view.getUint32(4, true);
  if (!isIntact) throw new Error("its checksum does not match");
  return content.subarray(HEAD_BYTES, end);
}
