import { ByteReader, ByteWriter } from "../platform/bytes.ts";
import { crc32 } from "../platform/checksum.ts";
import { KvError } from "../platform/errors.ts";
import { restBehind } from "../platform/own_time.ts";
import { type Cancel, DiskError, isRefusal, type World } from "../platform/ports.ts";
import { replaceFile } from "../platform/replace_file.ts";
import type { DataFile } from "./entries/data_file.ts";
import type { DataFiles } from "./entries/data_files.ts";
import type { Entries, SlotState } from "./entries/entries.ts";
import { readSessions, type SavedSessions, writeSessions } from "./entries/sessions.ts";
import { type GroupCommit, type LogWriter, segmentPath, type Step } from "./log/group_commit.ts";
import { bufferOf, type EncodedRecord } from "./log/record.ts";
import { listSegments } from "./log/scan.ts";
import type { Damage } from "./log/slot_log.ts";
import { twins } from "./twins.ts";

export const MANIFEST_NAME = "checkpoint";
const CARRY_RECORDS = 1024;
const RETRY_AFTER_MS = 2000;

/** Whenever so much was logged, one data file is synced. If all wait, the system writes them at once, and the log waits. */
const SYNC_EVERY_BYTES = 1 << 20;

/** While slots wait for a checkpoint, data files are synced all at once, up to so much. With more, the log would wait. */
const TOGETHER_BYTES_MAX = 4 << 20;

/** Behind a step on the disk the log has it alone, for so many times as long. */
const REST_TIMES = 3;

/** While room is short. */
const GIVE_BACK_EVERY_MS = 5000;

interface CheckpointParts extends Pick<World, "clock" | "disk" | "log"> {
  readonly folder: string;
  /** Tells this process from earlier ones, see `NodeRef`. */
  readonly incarnation: number;
  readonly checkpointBytes: number;
  readonly slots: readonly SlotState[];
  readonly entries: Entries;
  readonly files: DataFiles;
  readonly writer: LogWriter;
  readonly groups: GroupCommit;
  /** Whether writes are refused for lack of room. */
  readonly isShort: () => boolean;
  /** Told after each checkpoint. */
  readonly done: () => void;
}

/** The state at one moment, between two groups. */
interface Moment {
  readonly manifest: Manifest;
  readonly files: readonly DataFile[];
  /** The slots whose copies were replaced before, and who waits for that to count. */
  readonly replaced: readonly [SlotState, PromiseWithResolvers<void>][];
}

/**
 * Makes checkpoints: syncs the data files, writes a manifest of what they hold, and removes the log before it.
 * Uncommitted tails are written again at the start of the new segment, so that none holds it up.
 *
 * A crash at any step leaves the old manifest or the new one, each with its log. The old log is removed last,
 * and nobody changes a byte below the file lengths of the old manifest.
 *
 * So a whole copy can be replaced past the log. Until the next manifest names the new copy, a start finds the old one.
 */
export class Checkpoints {
  /** Checkpoints and replacements, one at a time. */
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;
  /** Checkpoints whose former log is not gone yet, and the last of them. */
  #releases = 0;
  #released = Promise.resolve();
  /** A checkpoint that has not begun yet. */
  #next: Promise<void> | undefined;
  /** Slots whose new copies no manifest names yet, and who waits for that. The slots stay busy until then. */
  readonly #replaced = new Map<SlotState, PromiseWithResolvers<void>>();
  #lastPosition = 0;
  /** Where the log stood when a data file was last synced in advance. */
  #syncedPosition = 0;
  #lastMs = 0;
  #notBeforeMs = 0;
  #retry: Cancel | undefined;
  #isStopped = false;
  /** Set after damage was found in the log: its segments are kept for salvage in this folder, not removed. */
  evidenceFolder: string | undefined;

  constructor(readonly parts: CheckpointParts) {}

  /** Makes a checkpoint of a state that is no older than the call. */
  make(): Promise<void> {
    this.#next ??= this.#alone(async () => {
      this.#next = undefined;
      await this.#make();
      this.parts.done();
    });
    return this.#next;
  }

  /** Begins one when it is due, or prepares it; until {@link stop}. */
  maybe(): void {
    if (this.#isStopped || this.#waiting > 0 || this.parts.clock.monotonicMs() < this.#notBeforeMs) return;
    if (this.#isDue()) return this.#begin();
    const { position } = this.parts.writer;
    if (position - Math.max(this.#lastPosition, this.#syncedPosition) < SYNC_EVERY_BYTES) return;
    this.#syncedPosition = position;
    void this.#alone(() => this.#syncOneFile());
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
   * Has `change` replace the slot's copy, past the log. The slot must be busy, and all its records durable. Resolves
   * when a checkpoint has made the new copy count. That may have to wait for room on the disk. After a crash before
   * that the slot is as it was.
   */
  async replace(slot: SlotState, change: () => Promise<void>): Promise<void> {
    const counts = Promise.withResolvers<void>();
    await this.#alone(async () => {
      await change().catch((error) => this.parts.groups.fail(error));
      this.#replaced.set(slot, counts);
    });
    this.#begin();
    await counts.promise;
  }

  /** Resolves when the log before the last checkpoint is gone. */
  get released(): Promise<void> {
    return this.#released;
  }

  /** Only {@link make} makes one from now on. What is waiting for room on the disk ends. */
  stop(): void {
    this.#isStopped = true;
    this.#retry?.();
  }

  /** Makes one, and tries again later if there is no room for it. */
  #begin(): void {
    const { clock, log } = this.parts;
    this.make().catch((error) => {
      log("warn", "no checkpoint could be made; it is tried again", { error });
      this.#notBeforeMs = clock.monotonicMs() + RETRY_AFTER_MS;
      this.#retry?.();
      if (!this.#isStopped && isRefusal(error.cause)) {
        this.#retry = clock.after(RETRY_AFTER_MS, () => this.maybe());
      } else for (const { reject } of this.#replaced.values()) reject(error);
    });
  }

  #alone<T>(work: () => Promise<T>): Promise<T> {
    this.#waiting++;
    const done = this.#last.then(work).finally(() => this.#waiting--);
    this.#last = done.catch(() => {});
    return done;
  }

  /**
   * Whether enough was logged since the last checkpoint. If the disk is short of room, time alone makes one due. Only a
   * checkpoint gives back what deletes have freed.
   */
  #isDue(): boolean {
    const { writer, clock, checkpointBytes, isShort } = this.parts;
    if (writer.position - this.#lastPosition >= checkpointBytes || this.#replaced.size > 0) return true;
    return isShort() && clock.monotonicMs() - this.#lastMs >= GIVE_BACK_EVERY_MS;
  }

  async #make(): Promise<void> {
    const { groups, files, clock } = this.parts;
    this.#lastMs = clock.monotonicMs();
    try {
      const moment = await groups.atRest(() => this.#take());
      await this.#flush(moment.files);
      await this.#write(moment.manifest);
      this.parts.writer.vouch();
      this.#releases++;
      this.#released = this.#released.then(() => this.#releaseLog(moment.manifest.segment));
      files.removeAllBut(new Set(moment.files.map(({ path }) => path)));
      for (const [slot, counts] of moment.replaced) {
        this.#replaced.delete(slot);
        slot.busy = undefined;
        counts.resolve();
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (!isRefusal(error)) groups.fail(error);
      if (error.fault === "busy") this.#lastPosition = -Infinity;
      const code = error.fault === "full" ? "disk-full" : "unavailable";
      throw new KvError(code, `no checkpoint could be made: ${error.message}`, {}, { cause: error });
    }
  }

  async #take(): Promise<Moment> {
    const { writer, slots, files, groups } = this.parts;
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
    groups.checkpointed();
    return { manifest, files: used, replaced: [...this.#replaced] };
  }

  /** In steps: thousands of clients may have results in every slot. */
  async #write(manifest: Manifest): Promise<void> {
    const { disk, folder, clock } = this.parts;
    const parts: Uint8Array[] = [];
    let isLarge = false;
    let startMs = clock.monotonicMs();
    const rest = async () => {
      // Slots may be waiting, and a rest takes longer than all the work on a small manifest.
      if (isLarge) await restBehind(clock, startMs, this.#mayRest ? REST_TIMES : 0);
      startMs = clock.monotonicMs();
    };
    for (const part of encodeManifest(manifest)) {
      if (part.length > 0) parts.push(part);
      else isLarge = true;
      await rest();
    }
    for (const name of twins(MANIFEST_NAME)) await replaceFile(disk, folder, name, parts, rest);
  }

  /** Writes the durable part of the tails into the new segment; at least a mark, which tells where it begins. */
  #carry(): void {
    const { writer, slots } = this.parts;
    const records: EncodedRecord[] = slots.flatMap((slot) => slot.logged().tail);
    for (let i = 0; i === 0 || i < records.length; i += CARRY_RECORDS) {
      writer.write(records.slice(i, i + CARRY_RECORDS));
    }
  }

  async #flush(used: readonly DataFile[]): Promise<void> {
    const syncs = used.filter((file) => file.unsyncedBytes > 0).map((file) => () => file.sync());
    const isLittle = used.reduce((sum, file) => sum + file.unsyncedBytes, 0) <= TOGETHER_BYTES_MAX;
    if (this.#replaced.size > 0 && isLittle) await Promise.all(syncs.map((sync) => sync()));
    else for (const sync of syncs) await this.#step(sync);
    // Until the folder is synced the file may be gone with the power, also if this checkpoint fails before.
    const created = used.filter((file) => file.created);
    const folders = new Set(created.map(({ path }) => path.slice(0, path.lastIndexOf("/"))));
    for (const path of folders) await this.parts.disk.syncFolder(path);
    for (const file of created) file.created = false;
  }

  readonly #step: Step = async (work) => {
    const { clock } = this.parts;
    const startMs = clock.monotonicMs();
    await work();
    if (this.#mayRest) await restBehind(clock, startMs, REST_TIMES);
  };

  /** Nothing waits: no other checkpoint, no stop, and no log that needs the room. */
  get #mayRest(): boolean {
    const { writer, checkpointBytes, isShort } = this.parts;
    const isBehind = this.#releases > 1 || writer.position - this.#lastPosition > checkpointBytes / 4;
    const isAwaited = this.#waiting > 1 || this.#replaced.size > 0 || this.#isStopped || isShort();
    return !isBehind && !isAwaited;
  }

  /** In steps, which no start waits for. What fails for now is left to the next checkpoint. */
  async #releaseLog(first: number): Promise<void> {
    const { disk, groups, writer, isShort } = this.parts;
    const { evidenceFolder } = this;
    try {
      const old = listSegments(disk, writer.folder).filter((segment) => segment < first);
      const allRoom = isShort() || this.#isStopped;
      if (evidenceFolder === undefined) return await writer.release(old, allRoom, this.#step);
      disk.makeFolder(evidenceFolder);
      for (const segment of old) {
        disk.renameNow(segmentPath(writer.folder, segment), segmentPath(evidenceFolder, segment));
      }
      this.evidenceFolder = undefined;
    } catch (error) {
      if (!isRefusal(error)) groups.fail(error);
    } finally {
      this.#releases--;
    }
  }
}

/*
 * The checkpoint's manifest: what the data files hold and where the log goes on from there.
 *
 *   u32 magic, u32 crc over the rest, f64 length of the body, body
 */
const MAGIC = 0x5043564b; // "KVCP"

/** The format of the whole folder: it rises when the log or the data files change, too. */
const FORMAT = 6;
/** This version reads it, too. It differs only in that its logs skip no LSNs. */
const FORMER_FORMAT = 5;
const HEAD_BYTES = 16;

interface ManifestFile {
  /** Which of the prime-sharded files, and which rewriting of it. */
  readonly index: number;
  readonly generation: number;
  readonly size: number;
}

export interface ManifestSlot {
  readonly slot: number;
  readonly committedLsn: number;
  readonly committedEpoch: number;
  readonly blurredThroughLsn: number;
  /** The log has records through this one, on stable storage. */
  readonly durableLsn: number;
  readonly keys: number;
  readonly digest: number;
  readonly damage: Damage | undefined;
  readonly sessions: SavedSessions;
}

export interface Manifest {
  /** Names the process that wrote it. */
  readonly incarnation: number;
  /** The log after the checkpoint begins with this segment, at this position. */
  readonly segment: number;
  readonly position: number;
  /** The log was known to be on stable storage up to here. */
  readonly synced: number;
  /** The older generation of a file comes first. */
  readonly files: readonly ManifestFile[];
  /** The slots that were ever written, in order. */
  readonly slots: readonly ManifestSlot[];
}

/** That of a new folder. */
export const EMPTY_MANIFEST: Manifest = {
  incarnation: 0,
  segment: 1,
  position: 0,
  synced: 0,
  files: [],
  slots: [],
};

/** Describes the slot as it is now. The clients' results are put together when they are written. */
function manifestSlot(state: SlotState): ManifestSlot {
  const { sessions, slot, committedLsn, committedEpoch, blurredThroughLsn, keys, digest, damage } = state;
  const { durableLsn } = state.logged();
  sessions.hold();
  return {
    ...{ slot, committedLsn, committedEpoch, blurredThroughLsn, durableLsn, keys, digest, damage },
    get sessions() {
      return sessions.held();
    },
  };
}

/** A manifest is written in parts of this size or a little more. */
const PART_BYTES = 64 << 10;

/** Gives the manifest's file in parts. Each part takes a short time; the first ones are empty. */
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
  out.f64(slot.blurredThroughLsn);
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

/** Throws an error when the content is broken, and KvError refused when it has another format. */
export function decodeManifest(content: Uint8Array): Manifest {
  const from = new ByteReader(bodyOf(content));
  const format = from.u32();
  if (format !== FORMAT && format !== FORMER_FORMAT) throw otherFormat(format);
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
    blurredThroughLsn: from.f64(),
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
  // Earlier versions have written all of it twice.
  const end = content.length < HEAD_BYTES ? 0 : HEAD_BYTES + view.getFloat64(8, true);
  const isIntact = end >= HEAD_BYTES && view.getUint32(0, true) === MAGIC &&
    crc32(content.subarray(8, end)) === view.getUint32(4, true);
  if (!isIntact) throw new Error("its checksum does not match");
  return content.subarray(HEAD_BYTES, end);
}
