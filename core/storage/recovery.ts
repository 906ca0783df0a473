/**
 * Recovery at startup: loads the last checkpoint, replays the log, and works out which slots any corruption affects.
 */

import type { Steps } from "../keyspace/steps.ts";
import { KvError } from "../platform/errors.ts";
import type { Disk, Log } from "../platform/ports.ts";
import { recordsBetween } from "../ring/ring.ts";
import {
  decodeManifest,
  EMPTY_MANIFEST,
  type Manifest,
  MANIFEST_NAME,
  type ManifestSlot,
} from "./checkpoint.ts";
import type { DataFile } from "./entries/data_file.ts";
import { DataFiles } from "./entries/data_files.ts";
import { CLEAR, DataScan, isIntact, PUT, type ScannedData, whyBroken } from "./entries/data_record.ts";
import { Deletes, newWatchedKeys } from "./entries/deletes.ts";
import { Entries } from "./entries/entries.ts";
import { Places } from "./entries/key_index.ts";
import { SlotState } from "./entries/slot_state.ts";
import { decodeIdentity, type Identity, IDENTITY_NAME, newIdentity } from "./identity.ts";
import { spaceIn } from "./log/tags.ts";
import { isSpare, LogWriter, segmentPath } from "./log/group_commit.ts";
import { COMMIT_MARK, type EncodedRecord, RecordKind } from "./log/record.ts";
import { type Broken, listSegments, type ReadLog, readLog, type ScannedRecord } from "./log/scan.ts";
import { type Damage, follows } from "./log/slot_log.ts";
import type { EngineLimits, EngineOptions } from "./options.ts";
import { OR_START_EMPTY, readWithBackup } from "./twins.ts";

/**
 * Recovery yields to the event loop after reading this many bytes, so that the process answers health probes and keeps
 * its session with the coordinator.
 */
const STEP_BYTES = 2 << 20;

/** The recovered state of a data directory. */
export interface Recovered {
  readonly slots: SlotState[];
  readonly files: DataFiles;
  readonly entries: Entries;
  /** The log's writer, positioned at the start of a new segment. */
  readonly writer: LogWriter;
  /** Whether the log was corrupt, so that its segments must be kept for inspection. */
  readonly logDamaged: boolean;
}

type RecoveryOptions =
  & Pick<EngineOptions, "disk" | "directory" | "log" | "memoryGuard">
  & Pick<EngineLimits, "cacheBytesMax" | "segmentBytes" | "corruptRowsMax">;

/** What the checkpoint and the log hold. */
interface ReadBack extends Omit<Recovered, "writer"> {
  /** Starts the new segment of the log. */
  openWriter(): LogWriter;
}

/** Loads the checkpoint, replays the log after it, and starts a new segment. */
export function* recover(options: RecoveryOptions, identity: Identity, manifest: Manifest): Steps<Recovered> {
  const { openWriter, ...state } = yield* readBack(options, identity, manifest);
  return { ...state, writer: openWriter() };
}

/** Loads the checkpoint, and replays the log after it. That works on a full disk too. */
export function* readBack(options: RecoveryOptions, identity: Identity, manifest: Manifest): Steps<ReadBack> {
  const { disk, directory, log, segmentBytes } = options;
  const { salt, settings } = identity;
  const places = new Places();
  const watched = newWatchedKeys(options.memoryGuard);
  const slots = Array.from(
    { length: settings.msn },
    (_, slot) => new SlotState(slot, places, new Deletes(settings, watched)),
  );
  const files = new DataFiles(disk, `${directory}/files`, salt, settings.levels);
  const entries = new Entries(files, places, log, options.cacheBytesMax, options.corruptRowsMax);
  const suspects = yield* loadCheckpoint(manifest, entries, slots, log);
  files.removeAllBut(new Set());
  const logDirectory = makeLogDirectory(disk, directory, identity);
  const read = readLog(disk, logDirectory, salt, manifest.segment, manifest.position, manifest.synced);
  const tornAt = yield* replay(read, manifest, entries, slots, log);
  for (const { slot, damage } of slots) {
    if (damage !== undefined) log("error", `slot ${slot} is corrupt: ${damage.reason}`, { ...damage });
  }
  judgeSuspects(suspects, entries, slots, log);
  // Starting the new segment at the torn tail's position cuts that tail off: see `readLog`.
  const segment = Math.max(manifest.segment, ...listSegments(disk, logDirectory)) + 1;
  const begin = tornAt ?? read.end;
  return {
    slots,
    files,
    entries,
    openWriter: () => new LogWriter(disk, logDirectory, salt, segment, begin, read.synced, segmentBytes),
    logDamaged: read.broken.some(({ position }) => position < read.synced),
  };
}

/**
 * Reads the data directory's identity and manifest. A new directory gets a new identity, with incarnation 0 until it is
 * written. Throws KvError `damaged` if only one of the two files exists.
 */
export function openIdentity(options: EngineOptions): { identity: Identity; manifest: Manifest } {
  const { directory, random, clusterId, settings } = options;
  const identity = readWithBackup(options, IDENTITY_NAME, decodeIdentity);
  const manifest = readWithBackup(options, MANIFEST_NAME, decodeManifest);
  // The identity is written last, so a crash during creation leaves at most an empty manifest.
  if (identity === undefined && (manifest ?? EMPTY_MANIFEST).slots.length === 0) {
    return { identity: newIdentity(random, clusterId, settings), manifest: EMPTY_MANIFEST };
  }
  if (identity === undefined || manifest === undefined) {
    const path = `${directory}/${identity === undefined ? IDENTITY_NAME : MANIFEST_NAME}`;
    const message =
      `${path} is missing, and the data directory cannot be read without it; restore it, ${OR_START_EMPTY}`;
    throw new KvError("damaged", message);
  }
  if (identity.incarnation >= manifest.incarnation) return { identity, manifest };
  // Two processes with the same incarnation would be mistaken for each other.
  const { incarnation } = manifest;
  const message = "identity.json is older than the manifest; continuing from the manifest's incarnation";
  options.log("warn", message, { directory, found: identity.incarnation, incarnation });
  return { identity: { ...identity, incarnation }, manifest };
}

function makeLogDirectory(disk: Disk, directory: string, identity: Identity): string {
  const path = `${directory}/log`;
  if (!disk.exists(path)) {
    disk.makeDirectory(path);
    disk.syncDirectoryNow(directory);
  }
  for (const name of disk.list(path).filter(isSpare)) disk.remove(`${path}/${name}`);
  if (identity.incarnation > 0) return path;
  for (const segment of listSegments(disk, path)) disk.remove(segmentPath(path, segment));
  return path;
}

/** A record with a corrupt value. It matters only if neither a data file nor the log supersedes it. */
interface Suspect {
  readonly record: ScannedData;
  readonly file: DataFile;
}

/**
 * Rebuilds the checkpoint's state from the data files. A slot is corrupt if its key count or digest differs from the
 * manifest's.
 */
function* loadCheckpoint(
  manifest: Manifest,
  entries: Entries,
  slots: readonly SlotState[],
  log: Log,
): Steps<Suspect[]> {
  const suspects: Suspect[] = [];
  const broken: Damage[] = [];
  for (const { index, generation, size } of manifest.files) {
    yield* loadFile(entries.files.restore(index, generation, size), entries, slots, suspects, broken);
  }
  for (const { file, offset, reason } of broken) {
    log("warn", `corrupt data file: ${reason}`, { file, offset });
  }
  for (const saved of manifest.slots) restoreSlot(slots[saved.slot]!, saved, broken);
  return suspects;
}

function judgeSuspects(
  suspects: readonly Suspect[],
  entries: Entries,
  slots: readonly SlotState[],
  log: Log,
): void {
  for (const [slot, ofSlot] of Map.groupBy(suspects, ({ record }) => slots[record.slot]!)) {
    const superseded = entries.supersededRows(slot);
    for (const { record, file } of ofSlot) {
      const damage = { file: file.path, offset: record.offset, reason: "the value of a record is corrupt" };
      log("warn", "corrupt data file", damage);
      const row = entries.liveRow(slot, file, record);
      if (row >= 0 && !superseded.has(row)) entries.markRowCorrupt(slot, row, damage.reason);
    }
  }
}

function* loadFile(
  file: DataFile,
  entries: Entries,
  slots: readonly SlotState[],
  suspects: Suspect[],
  broken: Damage[],
): Steps<void> {
  const scan = new DataScan(file);
  let records = 0;
  let pausedAt = 0;
  for (let record = scan.next(); record !== undefined; record = scan.next()) {
    const slot = slots[record.slot];
    if (slot === undefined) {
      broken.push({ file: file.path, offset: record.offset, reason: `there is no slot ${record.slot}` });
      continue;
    }
    const { kind, tag, key } = record;
    if (kind === PUT) entries.put(slot, { ...record, file });
    else if (kind === CLEAR) entries.removeIn(slot, file.index);
    else entries.remove(slot, spaceIn(tag), key);
    if (!isIntact(file, record)) suspects.push({ record, file });
    // Long values are skipped, so their bytes take no time.
    if (++records % 64 !== 0 || scan.offset - pausedAt < STEP_BYTES) continue;
    pausedAt = scan.offset;
    yield;
  }
  for (const range of scan.broken) {
    broken.push({ file: file.path, offset: range.offset, reason: whyBroken(range) });
  }
  file.damaged = scan.broken.length > 0 || suspects.some((suspect) => suspect.file === file);
}

function restoreSlot(slot: SlotState, saved: ManifestSlot, broken: readonly Damage[]): void {
  slot.committedLsn = slot.durableLsn = saved.committedLsn;
  slot.committedEpoch = saved.committedEpoch;
  slot.fuzzyThroughLsn = saved.fuzzyThroughLsn;
  slot.damage = saved.damage;
  slot.sessions.replace(saved.sessions);
  slot.loaded();
  if (slot.rows === saved.keys && slot.digest === saved.digest) return;
  slot.damage ??= broken[0] ??
    { file: "checkpoint", offset: 0, reason: "the slot's entries do not match the checkpoint's digest" };
}

/** A log record to replay. `broken` means that only its header is intact. */
interface ReplayedRecord extends ScannedRecord {
  readonly broken: boolean;
}

/** The replay's progress in one slot. */
interface Track {
  /** The LSN of the last record that was read, or is known to have existed. */
  lastLsn: number;
  lastEpoch: number;
  /** Whether a record is corrupt or missing, so that the later ones cannot be used. */
  broken: boolean;
}

/**
 * Replays the log from the checkpoint on. Records covered by a commit mark are applied; the others become the slots'
 * tails. Returns the position of the torn tail, if there is one.
 *
 * Gaps in the LSNs identify the corrupt slots. If the gaps add up to the number of lost records, all other slots are
 * intact. Otherwise any slot may be affected.
 */
function* replay(
  read: ReadLog,
  manifest: Manifest,
  entries: Entries,
  slots: readonly SlotState[],
  log: Log,
): Steps<number | undefined> {
  const torn = read.broken.find(({ position }) => position >= read.synced);
  const damage = read.broken.filter(({ position }) => position < read.synced);
  const cutAt = torn?.position ?? Infinity;
  const run = new Replay(manifest, entries, slots);
  yield* run.records(merged(read.records(), damage), cutAt);
  if (torn !== undefined) {
    log("info", "truncating the torn tail of the log", { file: torn.file, offset: torn.offset });
  }
  for (const { file, offset } of damage) log("error", "the log is corrupt", { file, offset });
  run.assign(damage, log);
  return torn?.position;
}

class Replay {
  readonly #tracks: Track[];
  /**
   * The number of records that gaps in the slots' LSNs show to be lost. It counts only gaps beyond the log position
   * that the last checkpoint's manifest lists as durable.
   */
  #missing = 0;
  #vouched = false;

  constructor(
    readonly manifest: Manifest,
    readonly entries: Entries,
    readonly slots: readonly SlotState[],
  ) {
    this.#tracks = slots.map(({ committedLsn, committedEpoch, damage }) => ({
      lastLsn: committedLsn,
      lastEpoch: committedEpoch,
      broken: damage !== undefined,
    }));
  }

  *records(scanned: Iterable<ReplayedRecord>, cutAt: number): Steps<void> {
    let pausedAt = this.manifest.position;
    for (const { record, position, broken } of scanned) {
      if (position >= cutAt) break;
      if (!this.#vouched && position >= this.manifest.synced) this.#checkVouched();
      const slot = this.slots[record.slot];
      if (slot !== undefined) this.#take(slot, this.#tracks[record.slot]!, record, broken);
      if (position - pausedAt < STEP_BYTES) continue;
      pausedAt = position;
      yield;
    }
    if (!this.#vouched) this.#checkVouched();
  }

  /**
   * Marks as corrupt the slots that may have lost records in the log's `damage`. That is every slot if the gaps in the
   * slots' LSNs do not account for all lost records.
   */
  assign(damage: readonly Broken[], log: Log): void {
    const unvouched = damage.filter(({ end }) => end > this.manifest.synced);
    const lost = unvouched.reduce((sum, range) => sum + range.lost, 0);
    const everySlot = lost > 0 && lost !== this.#missing;
    const first = damage.find((range) => range.lost > 0) ?? damage[0];
    for (const slot of this.slots) {
      const track = this.#tracks[slot.slot]!;
      if (!track.broken && !everySlot) continue;
      const at = damage.find(({ record }) => record?.slot === slot.slot) ?? first;
      const known = at === undefined ? { file: "log", offset: 0 } : { file: at.file, offset: at.offset };
      slot.damage ??= { ...known, reason: "log records are corrupt or missing" };
      slot.tail.length = 0;
      slot.durableLsn = slot.committedLsn;
      // The slot must never accept an epoch below one that it has seen.
      slot.committedEpoch = Math.max(slot.committedEpoch, track.lastEpoch);
    }
    if (everySlot) {
      log("error", "the lost log records cannot be attributed to slots; treating all slots as corrupt");
    }
  }

  #take(slot: SlotState, track: Track, record: EncodedRecord, broken: boolean): void {
    if (record.kind === COMMIT_MARK) return this.#commit(slot, track, record);
    if (record.kind === RecordKind.Truncate) return this.#truncate(slot, track, record);
    if (record.lsn <= slot.committedLsn || this.#isDuplicate(slot, record)) return;
    if (!follows(record, track.lastLsn)) this.#gap(track, record.lsn);
    track.lastLsn = record.lsn;
    track.lastEpoch = Math.max(track.lastEpoch, record.epoch);
    track.broken ||= broken;
    if (track.broken) return;
    this.#settle(slot, record);
  }

  #settle(slot: SlotState, record: EncodedRecord): void {
    slot.append(record);
    slot.settled(record);
  }

  /**
   * Whether the slot already has this record. A checkpoint copies uncommitted records into its new log segment, so a
   * replay that also reads the older segment meets them twice.
   */
  #isDuplicate(slot: SlotState, record: EncodedRecord): boolean {
    return slot.epochAt(record.lsn) === record.epoch;
  }

  /**
   * Notes that the log has lost records of a slot before the one at `lsn`, and counts them. If `lsn` is not above the
   * slot's last LSN, the one lost record is a truncation.
   */
  #gap(track: Track, lsn: number): void {
    track.broken = true;
    if (this.#vouched) this.#missing += lsn > track.lastLsn ? recordsBetween(track.lastLsn, lsn - 1) : 1;
  }

  #commit(slot: SlotState, track: Track, { lsn, epoch }: EncodedRecord): void {
    if (lsn > track.lastLsn) {
      this.#gap(track, lsn + 1);
      track.lastLsn = lsn;
      track.lastEpoch = Math.max(track.lastEpoch, epoch);
    }
    if (track.broken) return;
    for (const record of slot.take(lsn)) this.entries.apply(slot, record);
  }

  #truncate(slot: SlotState, track: Track, record: EncodedRecord): void {
    if (record.lsn > track.lastLsn) this.#gap(track, record.lsn + 1);
    track.lastLsn = record.lsn;
    if (track.broken || record.lsn < slot.committedLsn) return;
    this.#settle(slot, record);
  }

  /**
   * Checks that every record which the manifest lists as durable has been read. It runs after the checkpoint's own
   * records.
   */
  #checkVouched(): void {
    for (const { slot, durableLsn } of this.manifest.slots) {
      const track = this.#tracks[slot]!;
      if (track.lastLsn >= durableLsn) continue;
      track.broken = true;
      track.lastLsn = durableLsn;
    }
    this.#vouched = true;
  }
}

/** Yields the intact records, and those with only an intact header, in log order. */
function* merged(intact: Iterable<ScannedRecord>, damage: readonly Broken[]): Generator<ReplayedRecord> {
  const heads = damage.flatMap(({ record, position }) => record === undefined ? [] : [{ record, position }]);
  for (const each of intact) {
    while (heads.length > 0 && heads[0]!.position < each.position) yield { ...heads.shift()!, broken: true };
    yield { record: each.record, position: each.position, broken: false };
  }
  for (const head of heads) yield { ...head, broken: true };
}
