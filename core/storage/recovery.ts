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
import { Entries, SlotState } from "./entries/entries.ts";
import { Places } from "./entries/key_index.ts";
import { decodeIdentity, type Identity, IDENTITY_NAME, newIdentity } from "./identity.ts";
import { isSpare, LogWriter, segmentPath } from "./log/group_commit.ts";
import { COMMIT_MARK, type EncodedRecord, RecordKind } from "./log/record.ts";
import { type Broken, listSegments, type ReadLog, readLog, type ScannedRecord } from "./log/scan.ts";
import { type Damage, follows } from "./log/slot_log.ts";
import type { EngineLimits, EngineOptions } from "./options.ts";
import { OR_START_EMPTY, readTwins } from "./twins.ts";

/** The content of a folder, brought into memory. */
export interface Recovered {
  readonly slots: SlotState[];
  readonly files: DataFiles;
  readonly entries: Entries;
  /** At the start of a new segment. */
  readonly writer: LogWriter;
  /** The log was damaged: its segments are to be kept. */
  readonly logDamaged: boolean;
}

/** Loads the checkpoint, replays the log behind it, and begins a new segment. */
export function recover(
  options: EngineOptions & Pick<EngineLimits, "cacheBytesMax" | "segmentBytes">,
  identity: Identity,
  manifest: Manifest,
): Recovered {
  const { disk, folder, log, segmentBytes } = options;
  const { salt, settings } = identity;
  const places = new Places();
  const slots = Array.from({ length: settings.msn }, (_, slot) => new SlotState(slot, places));
  const files = new DataFiles(disk, `${folder}/files`, salt, settings.levels, options.cacheBytesMax);
  const entries = new Entries(files, places, log);
  loadCheckpoint(manifest, entries, slots, log);
  files.removeAllBut(new Set());
  const logFolder = makeLogFolder(disk, folder, identity);
  const read = readLog(disk, logFolder, salt, manifest.segment, manifest.position, manifest.synced);
  const tornAt = replay(read, manifest, entries, slots, log);
  for (const { slot, damage } of slots) {
    if (damage !== undefined) log("error", `slot ${slot} is damaged: ${damage.reason}`, { ...damage });
  }
  // The new segment begins where the torn tail did, which is cut off thereby: see `readLog`.
  const segment = Math.max(manifest.segment, ...listSegments(disk, logFolder)) + 1;
  const begin = tornAt ?? read.end;
  const writer = new LogWriter(disk, logFolder, salt, segment, begin, read.synced, segmentBytes);
  return {
    slots,
    files,
    entries,
    writer,
    logDamaged: read.broken.some(({ position }) => position < read.synced),
  };
}

/**
 * The folder's identity, or that of a new folder, whose incarnation is 0 as long as it is not written. Throws KvError
 * damaged when the folder has data but no identity, or the reverse.
 */
export function openIdentity(options: EngineOptions): { identity: Identity; manifest: Manifest } {
  const { folder, random, clusterId, settings } = options;
  const identity = readTwins(options, IDENTITY_NAME, decodeIdentity);
  const manifest = readTwins(options, MANIFEST_NAME, decodeManifest);
  // A crash while the folder was made leaves a manifest of nothing: the identity is written last.
  if (identity === undefined && (manifest ?? EMPTY_MANIFEST).slots.length === 0) {
    return { identity: newIdentity(random, clusterId, settings), manifest: EMPTY_MANIFEST };
  }
  if (identity === undefined || manifest === undefined) {
    const path = `${folder}/${identity === undefined ? IDENTITY_NAME : MANIFEST_NAME}`;
    const message =
      `${path} is missing, and the rest cannot be read without it; put it back, ${OR_START_EMPTY}`;
    throw new KvError("damaged", message);
  }
  if (identity.incarnation >= manifest.incarnation) return { identity, manifest };
  // Two processes with one number would pass for the same.
  const { incarnation } = manifest;
  const message = "identity.json is older than the rest of the folder; starts are counted on from there";
  options.log("warn", message, { folder, found: identity.incarnation, incarnation });
  return { identity: { ...identity, incarnation }, manifest };
}

function makeLogFolder(disk: Disk, folder: string, identity: Identity): string {
  const path = `${folder}/log`;
  if (!disk.exists(path)) {
    disk.makeFolder(path);
    disk.syncFolderNow(folder);
  }
  for (const name of disk.list(path).filter(isSpare)) disk.remove(`${path}/${name}`);
  if (identity.incarnation > 0) return path;
  for (const segment of listSegments(disk, path)) disk.remove(segmentPath(path, segment));
  return path;
}

/** A record with a broken value; it matters if the index still points to it in the end. */
interface Suspect {
  readonly record: ScannedData;
  readonly file: DataFile;
}

/**
 * Builds the committed state of a checkpoint from its data files. A slot is damaged if its entries are not those that
 * the manifest counted and summed up.
 */
function loadCheckpoint(
  manifest: Manifest,
  entries: Entries,
  slots: readonly SlotState[],
  log: Log,
): void {
  const suspects: Suspect[] = [];
  const broken: Damage[] = [];
  for (const { index, generation, size } of manifest.files) {
    loadFile(entries.files.restore(index, generation, size), entries, slots, suspects, broken);
  }
  for (const { file, offset, reason } of broken) log("warn", `broken data file: ${reason}`, { file, offset });
  for (const saved of manifest.slots) restoreSlot(slots[saved.slot]!, saved, broken);
  for (const { record, file } of suspects) {
    const damage = { file: file.path, offset: record.offset, reason: "the value of a record is broken" };
    log("warn", "broken data file", damage);
    const slot = slots[record.slot]!;
    if (entries.liveRow(slot, file, record) >= 0) slot.damage ??= damage;
  }
}

function loadFile(
  file: DataFile,
  entries: Entries,
  slots: readonly SlotState[],
  suspects: Suspect[],
  broken: Damage[],
): void {
  const scan = new DataScan(file);
  for (let record = scan.next(); record !== undefined; record = scan.next()) {
    const slot = slots[record.slot];
    if (slot === undefined) {
      broken.push({ file: file.path, offset: record.offset, reason: `there is no slot ${record.slot}` });
      continue;
    }
    const { kind, key } = record;
    if (kind === PUT) entries.put(slot, { ...record, file });
    else if (kind === CLEAR) entries.removeIn(slot, file.index);
    else entries.remove(slot, key);
    if (!isIntact(file, record)) suspects.push({ record, file });
  }
  for (const range of scan.broken) {
    broken.push({ file: file.path, offset: range.offset, reason: whyBroken(range) });
  }
  file.damaged = scan.broken.length > 0 || suspects.some((suspect) => suspect.file === file);
}

function restoreSlot(slot: SlotState, saved: ManifestSlot, broken: readonly Damage[]): void {
  slot.committedLsn = slot.durableLsn = saved.committedLsn;
  slot.committedEpoch = saved.committedEpoch;
  slot.blurredThroughLsn = saved.blurredThroughLsn;
  slot.damage = saved.damage;
  slot.sessions.replace(saved.sessions);
  if (slot.keys === saved.keys && slot.digest === saved.digest) return;
  slot.damage ??= broken[0] ??
    { file: "checkpoint", offset: 0, reason: "the slot's entries are not those that the checkpoint counted" };
}

/** `broken`: only its head could be read. */
interface ReplayedRecord extends ScannedRecord {
  readonly broken: boolean;
}

/** How far a slot's log was followed, and what it lacks. */
interface Track {
  /** LSN of the last record, whether it was read or is known to have been there. */
  lastLsn: number;
  lastEpoch: number;
  /** The slot's records cannot be used from some point on. */
  broken: boolean;
}

/**
 * Brings the slots from the checkpoint to the end of the log. What is marked as committed is applied, the rest becomes
 * the slots' tails. Returns where a torn tail begins; undefined when there is none.
 *
 * Gaps in the LSNs tell which slots are damaged. If they lack as many records as the file has lost, all others are
 * intact. Otherwise every slot may be damaged.
 */
function replay(
  read: ReadLog,
  manifest: Manifest,
  entries: Entries,
  slots: readonly SlotState[],
  log: Log,
): number | undefined {
  const torn = read.broken.find(({ position }) => position >= read.synced);
  const damage = read.broken.filter(({ position }) => position < read.synced);
  const cutAt = torn?.position ?? Infinity;
  const run = new Replay(manifest, entries, slots);
  run.records(merged(read.records(), damage), cutAt);
  if (torn !== undefined) {
    log("info", "the log's torn tail is cut off", { file: torn.file, offset: torn.offset });
  }
  for (const { file, offset } of damage) log("error", "the log is damaged", { file, offset });
  run.assign(damage, log);
  return torn?.position;
}

class Replay {
  readonly #tracks: Track[];
  /** Records that the LSNs show to be missing, behind what the manifest vouches for. */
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

  records(scanned: Iterable<ReplayedRecord>, cutAt: number): void {
    for (const { record, position, broken } of scanned) {
      if (position >= cutAt) break;
      if (!this.#vouched && position >= this.manifest.synced) this.#checkVouched();
      const slot = this.slots[record.slot];
      if (slot !== undefined) this.#take(slot, this.#tracks[record.slot]!, record, broken);
    }
    if (!this.#vouched) this.#checkVouched();
  }

  /** Marks the slots that the damage concerns. */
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
      slot.damage ??= { ...known, reason: "records of the log are broken or missing" };
      slot.tail.length = 0;
      slot.durableLsn = slot.committedLsn;
      // Nothing below an epoch that was ever seen may be accepted.
      slot.committedEpoch = Math.max(slot.committedEpoch, track.lastEpoch);
    }
    if (everySlot) {
      log("error", "it cannot be told which slots the lost records belong to: all are set aside");
    }
  }

  #take(slot: SlotState, track: Track, record: EncodedRecord, broken: boolean): void {
    if (record.kind === COMMIT_MARK) return this.#commit(slot, track, record);
    if (record.kind === RecordKind.Truncate) return this.#truncate(slot, track, record);
    if (record.lsn <= slot.committedLsn || this.#isCopy(slot, record)) return;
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

  /** Whether the record was carried forward from an older segment that has been read too. */
  #isCopy(slot: SlotState, record: EncodedRecord): boolean {
    return slot.epochAt(record.lsn) === record.epoch;
  }

  /** Records are missing below `lsn`; one that comes again lacks the truncation before it. */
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

  /** Behind the checkpoint's own records: what it says to be in the log must have been read. */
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

/** The records in order of position, among them those of which only the head could be read. */
function* merged(intact: Iterable<ScannedRecord>, damage: readonly Broken[]): Generator<ReplayedRecord> {
  const heads = damage.flatMap(({ record, position }) => record === undefined ? [] : [{ record, position }]);
  for (const each of intact) {
    while (heads.length > 0 && heads[0]!.position < each.position) yield { ...heads.shift()!, broken: true };
    yield { record: each.record, position: each.position, broken: false };
  }
  for (const head of heads) yield { ...head, broken: true };
}
