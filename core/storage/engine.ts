import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { Listeners } from "../platform/listeners.ts";
import { type Cancel, type Clock, type Disk } from "../platform/ports.ts";
import type { Histogram } from "../platform/metrics.ts";
import { slotOf } from "../ring/keys.ts";
import type { ClusterSettings } from "../ring/ring.ts";
import { Checkpoints } from "./checkpoint.ts";
import { Compaction } from "./entries/compaction.ts";
import type { FileLock } from "./entries/data_files.ts";
import { aside, type Entry, type SlotDigest, type SlotState, type SlotView } from "./entries/entries.ts";
import { Scrub } from "./entries/scrub.ts";
import type { ClientSessions } from "./entries/sessions.ts";
import { Sorter } from "./entries/sorter.ts";
import { checkIdentity, type Identity, lockFolder, nextIncarnation, writeIdentity } from "./identity.ts";
import { IncomingSnapshot, OutgoingSnapshot, type ReplacingParts } from "./snapshot.ts";
import { GroupCommit } from "./log/group_commit.ts";
import { encoded, type EncodedRecord, type LogRecord, RecordKind } from "./log/record.ts";
import type { Damage } from "./log/slot_log.ts";
import { DEFAULT_LIMITS, type EngineLimits, type EngineOptions } from "./options.ts";
import { openIdentity, recover, type Recovered } from "./recovery.ts";
import { Rescue } from "./rescue.ts";
export type { EngineLimits } from "./options.ts";
export { type LogRecord, RecordKind } from "./log/record.ts";
export type { SlotView } from "./entries/entries.ts";

/**
 * The storage of a node: logs of slots, and the state that their committed records make.
 *
 * A record goes the way append -> durable (synced, `onDurable`) -> commit (applied, readable). The caller decides what
 * is committed. After a start, the slots' tails have the records that were durable but may not be committed.
 */
export class Engine {
  /** For copies for which there is no better one. */
  readonly rescue: Rescue;
  readonly #writes = new Listeners<[slots: ReadonlySet<number>]>();
  /** Told before each sync which slots have new records in the log's file. No lack of room can take these back. */
  readonly onWritten = this.#writes.add;
  readonly #durable = new Listeners<[slots: ReadonlySet<number>]>();
  /** Told after each sync which slots' durableLsn has been raised. */
  readonly onDurable = this.#durable.add;
  readonly #rejected = new Listeners<[slot: number, fromLsn: number, error: KvError]>();
  /** Told that the slot's records from `fromLsn` on are out of its tail again: definitely not executed. */
  readonly onRejected = this.#rejected.add;
  readonly #failures = new Listeners<[error: Error]>();
  /** Told once that nothing will be written any more. */
  readonly onFailure = this.#failures.add;
  readonly #slots: readonly SlotState[];
  readonly #groups: GroupCommit;
  readonly #checkpoints: Checkpoints;
  readonly #compaction: Compaction;
  readonly #scrub: Scrub;
  readonly #space: SpaceGate;
  readonly #copies: ReplacingParts;
  /** Counts the copies that were begun to be received. */
  #incoming = 0;
  readonly #sorter: Sorter;
  #failure: Error | undefined;
  #closed = false;

  private constructor(
    readonly options: EngineOptions,
    readonly limits: EngineLimits,
    readonly recovered: Recovered,
    private identity: Identity,
    readonly release: Cancel,
  ) {
    const { clock, disk, log, folder } = options;
    const { slots, files, entries, writer } = recovered;
    this.#slots = slots;
    for (const slot of slots) slot.writtenLsn = slot.lastLsn;
    this.#space = new SpaceGate(clock, disk, folder, limits.reserveBytes, () => this.#checkpoints.maybe());
    this.#groups = new GroupCommit(writer, clock, limits, slots, {
      written: (touched) => this.#writes.tell(touched),
      durable: (touched) => this.#onGroup(touched),
      rejected: (slot, fromLsn, error) => this.#onRejection(slot, fromLsn, error),
      failed: (error) => this.#onFailed(error),
    });
    const shared = { ...limits, clock, disk, log, folder, slots, files, entries };
    this.#checkpoints = new Checkpoints({
      ...shared,
      incarnation: identity.incarnation,
      writer,
      groups: this.#groups,
      isShort: () => this.#space.isShort,
      done: () => this.#compaction.consider(),
    });
    const checkpoint = () => this.#checkpoints.make();
    const failed = (error: unknown) => this.#groups.fail(error);
    this.#compaction = new Compaction({ ...shared, checkpoint, failed });
    this.#scrub = new Scrub(shared);
    this.#sorter = new Sorter(clock);
    this.#copies = {
      ...{ clock, disk, entries, failed },
      admit: (bytes) => this.#space.admit(bytes, false),
      owe: (bytes) => this.#space.owe(bytes),
      replace: (slot, why, change) => this.#replace(slot, why, change),
    };
    this.rescue = new Rescue(this.#copies, `${folder}/aside`, (slot) => this.#slot(slot));
  }

  /**
   * Opens the folder, or makes it. Locks it, raises its incarnation, and reads its state into memory. All that is
   * reported from then on is on stable storage.
   *
   * @throws KvError refused: the folder is in use, or belongs to another cluster, or was made with other settings
   * @throws KvError damaged: its identity or its manifest cannot be read; damage to single slots is no error here
   * @throws KvError disk-full: the first checkpoint does not fit; what the folder has stays there
   */
  static async open(options: EngineOptions): Promise<Engine> {
    const { disk, folder } = options;
    const limits = { ...DEFAULT_LIMITS, ...options.limits };
    if (!disk.exists(folder)) {
      disk.makeFolder(folder);
      disk.syncFolderNow(parentOf(folder));
    }
    const release = lockFolder(disk, folder, options.log);
    try {
      const { identity: saved, manifest } = openIdentity(options);
      checkIdentity(saved, folder, options.clusterId, options.settings);
      makeEmpty(disk, `${folder}/${INCOMING}`);
      const clusterId = saved.clusterId ?? options.clusterId;
      const incarnation = nextIncarnation(saved.incarnation, options.clock, options.random);
      const identity = { ...saved, clusterId, incarnation };
      if (saved.incarnation > 0) writeIdentity(disk, folder, identity);
      const recovered = recover({ ...options, ...limits }, saved, manifest);
      const engine = new Engine(options, limits, recovered, identity, release);
      await engine.#start(saved.incarnation === 0);
      return engine;
    } catch (error) {
      release();
      const { fault, code } = error as { fault?: unknown; code?: unknown };
      if (fault !== "full" && code !== "disk-full") throw error;
      const why = `the disk of ${folder} is full, and a node needs some room to start`;
      throw new KvError("disk-full", `${why}; make room and start it again`, {}, { cause: error });
    }
  }

  /** UUID of the node, made with the folder. */
  get nodeId(): string {
    return this.identity.nodeId;
  }

  /** Names this process, see `NodeRef`. */
  get incarnation(): number {
    return this.identity.incarnation;
  }

  /** Why nothing is written any more; undefined as long as all is well. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** Why writes are refused for lack of room, by a new look at the disk; empty: they are not. */
  get shortage(): string {
    return this.#space.shortage;
  }

  get freeBytes(): number {
    return this.#space.freeBytes;
  }

  /** How long the log took to sync. */
  get syncTimes(): Histogram {
    return this.#groups.syncTimes;
  }

  get clusterId(): string | undefined {
    return this.identity.clusterId;
  }

  /** Binds the folder to a cluster, durably, once; throws KvError refused when it belongs to another. */
  adoptCluster(clusterId: string, settings: ClusterSettings): void {
    const { disk, folder } = this.options;
    checkIdentity(this.identity, folder, clusterId, settings);
    if (this.identity.clusterId === clusterId) return;
    const identity = { ...this.identity, clusterId };
    writeIdentity(disk, folder, identity);
    this.identity = identity;
  }

  /** The slot as it is at any time. */
  slot(slot: number): SlotView {
    return this.#slot(slot);
  }

  /**
   * Puts the record behind the slot's last one and into the next group; synchronous.
   *
   * @throws KvError disk-full, unavailable (the storage has failed, or the slot is busy), damaged (the slot): nothing was
   * appended
   * @throws RangeError the record does not follow the slot's last one, or is too large
   */
  append(record: LogRecord): void {
    if (this.#failure !== undefined || this.#closed) throw this.#unavailable();
    const slot = this.#slot(record.slot);
    slot.checkUsable();
    // What clients may store is for the owner to judge: copies take all that it has accepted.
    if (record.key.length > KEY_BYTES_MAX) {
      throw new RangeError(`a key of ${record.key.length} bytes exceeds ${KEY_BYTES_MAX}`);
    }
    const bytes = encoded(record);
    this.#space.admit(bytes.byteLength, record.kind !== RecordKind.Put);
    this.#groups.add(bytes, slot.append(bytes));
  }

  /** The committed state of the slot, to be sent to another node; see there for `since`. */
  outgoingSnapshot(slot: number, since: number): OutgoingSnapshot {
    return new OutgoingSnapshot(this.recovered.entries, this.#intact(slot), since);
  }

  /** Begins to receive a copy of the slot from another node; see there for `since`. */
  incomingSnapshot(slot: number, since: number): IncomingSnapshot {
    const path = `${this.options.folder}/${INCOMING}/${slot}.${++this.#incoming}`;
    return new IncomingSnapshot(this.#copies, this.#slot(slot), since, path);
  }

  /** Deletes the node's copy of the slot. Resolves when it is on stable storage that there has never been any. */
  drop(slot: number): Promise<void> {
    const state = this.#slot(slot);
    return this.#replace(state, "its copy is being deleted", async () => {
      this.recovered.entries.clear(state);
      state.sessions.replace({ forgotten: "", clients: [] });
      state.blurredThroughLsn = 0;
      state.goOnBehind(0, 0);
      await this.options.clock.sleep(0);
    });
  }

  /**
   * Has `change` put something else in the place of the slot's copy, and then a checkpoint made. Until that is done the
   * slot is busy. `why` says so to others.
   */
  async #replace(slot: SlotState, why: string, change: () => Promise<void>): Promise<void> {
    slot.checkIdle();
    slot.busy = why;
    await this.#synced();
    await this.#checkpoints.replace(slot, change);
  }

  /** Told once when the slot turns out to be damaged while the node runs. */
  onDamage(listener: (slot: number, damage: Damage) => void): Cancel {
    return this.recovered.entries.damages.add(listener);
  }

  /**
   * Calls back once, after the listeners, when all earlier records are durable or rejected. If they are so already,
   * that is at once. Never after a failure.
   */
  whenSynced(done: () => void): void {
    this.#groups.whenSynced(done);
  }

  /** For how long the oldest record that is neither durable nor rejected has been appended; 0 when there is none. */
  oldestUnsyncedMs(): number {
    return this.#groups.oldestMs();
  }

  /** Applies the slot's tail through `lsn` and returns what was applied; RangeError when that is not durable. */
  commit(slot: number, lsn: number): readonly EncodedRecord[] {
    const state = this.#slot(slot);
    assert(state.busy === undefined, "nobody commits to a copy that is being replaced");
    const taken = state.take(lsn);
    try {
      for (const record of taken) this.recovered.entries.apply(state, record);
    } catch (error) {
      this.#groups.fail(error);
    }
    this.#groups.committed(state);
    return taken;
  }

  /** Epoch of the record at `lsn`, which is the last committed one or one behind it; otherwise undefined. */
  epochAt(slot: number, lsn: number): number | undefined {
    return this.#slot(slot).epochAt(lsn);
  }

  /** Committed version of the key; 0 when it has no value. */
  versionOf(slot: number, key: string, hash?: number): number {
    return this.recovered.entries.versionOf(this.#intact(slot), key, hash);
  }

  /** When the committed value is to be deleted, by the slot's clock; 0: never, or there is none. */
  dueMsOf(slot: number, key: string, hash?: number): number {
    const { entries } = this.recovered;
    const row = entries.places.hasDue ? entries.rowOf(this.#intact(slot), key, hash) : -1;
    return row < 0 ? 0 : entries.places.dueMs(row);
  }

  /** Whether any committed value has a time. */
  get hasDue(): boolean {
    return this.recovered.entries.places.hasDue;
  }

  /** Committed keys that are due by `nowMs`, found among `max` rows from `from` on, and the row where to go on. */
  dueKeys(from: number, max: number, nowMs: number): { readonly keys: string[]; readonly next: number } {
    const { places } = this.recovered.entries;
    const { rows, next } = places.due(from, max, nowMs);
    return { keys: rows.map((row) => places.key(row)), next };
  }

  /** Committed value, not to be changed, and version. Throws KvError damaged when it cannot be read back. */
  read(slot: number, key: string, hash?: number): Entry | undefined {
    if (this.#closed) throw this.#unavailable();
    return this.recovered.entries.read(this.#intact(slot), key, hash);
  }

  /** The same past the cache: who reads all keys must not push out what others read again and again. */
  readAside(slot: number, key: string): Entry | undefined {
    if (this.#closed) throw this.#unavailable();
    return this.recovered.entries.read(this.#intact(slot), key, 0, aside);
  }

  /** Resolves when {@link read} need not wait for the disk. Undefined: it hardly will. */
  prefetch(key: string, hash: number): Promise<void> | undefined {
    if (!this.options.disk.isCold()) return undefined;
    const { entries } = this.recovered;
    const row = entries.rowOf(this.#slot(slotOf(hash, this.#slots.length)), key, hash);
    return row < 0 ? undefined : entries.prefetch(row);
  }

  /**
   * The digest of the slot's state, to compare copies at the same LSN. Undefined while a snapshot has left states of
   * several moments.
   */
  digestAt(slot: number): SlotDigest | undefined {
    const { committedLsn: lsn, blurredThroughLsn, digest: entries, keys, sessions } = this.#intact(slot);
    if (lsn < blurredThroughLsn) return undefined;
    return { lsn, keys, entries, results: sessions.digest() };
  }

  /** Marks the slot's copy as damaged. Its checksums are right, but it differs from the other copies. */
  distrust(slot: number, reason: string): void {
    this.recovered.entries.damaged(this.#slot(slot), { file: this.options.folder, offset: 0, reason });
  }

  /** Whether the slot has its sorted index, which {@link keysFrom} needs. It loses it when its replica is replaced. */
  isOrdered(slot: number): boolean {
    return this.#slot(slot).order.isComplete;
  }

  /**
   * Builds the slot's sorted index in the background. Slots are sorted one after the other. If `isWanted` returns false when
   * it is this slot's turn, the promise resolves and the slot stays unsorted.
   */
  order(slot: number, isWanted: () => boolean = () => true): Promise<void> {
    return this.#sorter.sort(this.#slot(slot), isWanted);
  }

  /**
   * The keys in [from, until) in byte order; "" means no bound. The iterator is valid for this turn only.
   *
   * @throws KvError `unavailable` if the slot has no sorted index
   */
  keysFrom(slot: number, from: string, until: string): Generator<string> {
    return this.#ordered(slot).order.keysFrom(from, until);
  }

  /**
   * Gives the slot's keys over many turns. Each key that stays all the time is among them. It may also give deleted keys, and
   * keys of other slots.
   * Throws KvError unavailable if another copy has taken the place of this one.
   */
  *anyKeys(slot: number): Generator<string> {
    const { index } = this.#intact(slot);
    for (const row of index.walk(WALKED_CELLS).flatMap((rows) => rows)) {
      if (this.#slot(slot).index !== index) {
        throw new KvError("unavailable", "the copy was replaced", { slot });
      }
      yield index.places.key(row);
    }
  }

  /** Counts the keys in [from, until). Throws like {@link keysFrom}. */
  countKeys(slot: number, from: string, until: string): number {
    const { order } = this.#ordered(slot);
    return Math.max(0, order.countFrom(from) - (until === "" ? 0 : order.countFrom(until)));
  }

  sessions(slot: number): ClientSessions {
    return this.#slot(slot).sessions;
  }

  /** The read-write lock of the file in which keys of this hash are. */
  lockOf(hash: number): FileLock {
    return this.recovered.files.shardOf(hash).lock;
  }

  /** Makes a checkpoint of a state no older than this call; throws KvError disk-full or unavailable. */
  checkpoint(): Promise<void> {
    return this.#checkpoints.make();
  }

  /** Resolves when no file is being compacted. */
  compacted(): Promise<void> {
    return this.#compaction.idle();
  }

  /** Writes out what there is, makes a checkpoint, and lets go of the folder. */
  async close(): Promise<void> {
    if (this.#closed) return;
    await this.#groups.flush();
    this.#closed = true;
    this.#scrub.stop();
    this.#checkpoints.stop();
    await this.#compaction.stop();
    const warn = (error: unknown) =>
      this.options.log("warn", "no checkpoint was made at the end; the log has all", { error });
    if (this.#failure === undefined) await this.#checkpoints.make().catch(warn);
    await this.#checkpoints.released;
    this.#groups.close();
    this.recovered.files.close();
    this.release();
  }

  async #start(isNew: boolean): Promise<void> {
    const { disk, folder } = this.options;
    if (this.recovered.logDamaged) this.#checkpoints.evidenceFolder = `${folder}/damaged`;
    await this.#checkpoints.make();
    if (isNew) writeIdentity(disk, folder, this.identity);
    this.#scrub.start();
  }

  #synced(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined || this.#closed) return reject(this.#unavailable());
      const cancel = this.onFailure(() => reject(this.#unavailable()));
      this.whenSynced(() => {
        cancel();
        resolve();
      });
    });
  }

  #slot(slot: number): SlotState {
    const state = this.#slots[slot];
    if (state === undefined) throw new RangeError(`slot ${slot} is not within 0..${this.#slots.length - 1}`);
    return state;
  }

  #intact(slot: number): SlotState {
    const state = this.#slot(slot);
    state.checkUsable();
    return state;
  }

  #ordered(slot: number): SlotState {
    const state = this.#intact(slot);
    if (state.order.isComplete) return state;
    throw new KvError("unavailable", "the node is still sorting its keys; try again", { slot });
  }

  #onGroup(touched: ReadonlySet<number>): void {
    this.#durable.tell(touched);
    this.#checkpoints.maybe();
  }

  #onRejection(slot: number, fromLsn: number, error: KvError): void {
    this.#space.full();
    this.#rejected.tell(slot, fromLsn, error);
  }

  #onFailed(error: Error): void {
    this.#failure = error;
    this.options.log("error", "the storage has failed and takes no more writes", { error });
    this.#failures.tell(error);
  }

  #unavailable(): KvError {
    const why = this.#failure === undefined ? "is closed" : `has failed: ${this.#failure.message}`;
    return new KvError("unavailable", `the storage in ${this.options.folder} ${why}`);
  }
}

/** Makes the folder, or gives back the room of its files at once: a start may need it. */
function makeEmpty(disk: Disk, folder: string): void {
  disk.makeFolder(folder);
  for (const path of disk.list(folder).map((name) => `${folder}/${name}`)) {
    const file = disk.open(path, "never");
    file.truncate(0);
    file.close();
    disk.remove(path);
  }
}

function parentOf(path: string): string {
  const slash = path.lastIndexOf("/");
  return slash < 0 ? "." : slash === 0 ? "/" : path.slice(0, slash);
}

/** Cells of a hash table that `anyKeys` scans at a time. */
const WALKED_CELLS = 64;

/** The folder for copies that other nodes send. */
const INCOMING = "incoming";

const LOOK_EVERY_BYTES = 1 << 20;
const LOOK_AGAIN_MS = 100;

/**
 * Refuses writes while the disk has less room than a checkpoint may need. Admits them again when there is room. Deletes
 * may use half of the reserve, or nobody could make room.
 */
class SpaceGate {
  /** Admitted, and yet to be written once more: files that come from other nodes are copied. */
  #owedBytes = 0;
  /** Free at the last look, less what was admitted since. */
  #free = 0;
  #untilLook = 0;
  #refusedAtMs: number | undefined;
  /** With so much free, the latest put that was refused would be admitted. */
  #neededBytes = 0;

  constructor(
    readonly clock: Clock,
    readonly disk: Disk,
    readonly folder: string,
    readonly reserveBytes: number,
    /** Told of each refusal. */
    readonly refused: () => void,
  ) {}

  /** At the last look there was not room for every write. */
  get isShort(): boolean {
    return this.#refusedAtMs !== undefined || this.#free < this.reserveBytes;
  }

  /** Why some writes are refused now, by a new look; empty: none is. */
  get shortage(): string {
    const free = this.freeBytes;
    return free < Math.max(this.reserveBytes, this.#neededBytes) ? this.#shortageOf(free) : "";
  }

  /** Throws KvError disk-full when `bytes` more may not be logged. */
  admit(bytes: number, isDelete: boolean): void {
    if (this.#refusedAtMs !== undefined) this.#lookAgain(this.#refusedAtMs);
    else if (this.#untilLook < bytes) this.#look();
    const reserve = isDelete ? this.reserveBytes / 2 : this.reserveBytes;
    // Once in the log and once in a data file.
    if (this.#free - 2 * bytes < reserve) {
      this.#neededBytes = reserve + 2 * bytes;
      this.#refuse();
    }
    this.#free -= 2 * bytes;
    this.#untilLook -= bytes;
  }

  /** `bytes` below 0 are not owed any more. */
  owe(bytes: number): void {
    this.#owedBytes += bytes;
    if (bytes < 0) [this.#refusedAtMs, this.#untilLook] = [undefined, 0];
  }

  /** The disk said that it is full. */
  full(): void {
    this.#free = 0;
    this.#refusedAtMs = this.clock.monotonicMs();
    this.refused();
  }

  #refuse(): never {
    this.#refusedAtMs ??= this.clock.monotonicMs();
    this.refused();
    const why = this.#shortageOf(this.#free);
    throw new KvError("disk-full", `${why}; make room and writes go on by themselves`);
  }

  #shortageOf(free: number): string {
    const mib = (bytes: number) => `${(bytes / (1 << 20)).toFixed(1)} MiB`;
    const reserve = mib(this.reserveBytes);
    const owed = this.#owedBytes > 0 ? `, ${mib(this.#owedBytes)} for copies on their way here` : "";
    return `the disk of ${this.folder} is full: ${mib(free)} free, ${reserve} are kept in reserve${owed}`;
  }

  #lookAgain(refusedAtMs: number): void {
    if (this.clock.monotonicMs() - refusedAtMs < LOOK_AGAIN_MS) return;
    this.#refusedAtMs = undefined;
    this.#look();
  }

  #look(): void {
    this.#free = this.freeBytes;
    this.#untilLook = LOOK_EVERY_BYTES;
  }

  /** Without the room for copies on their way here. */
  get freeBytes(): number {
    return Math.max(0, this.disk.freeBytes(this.folder) - this.#owedBytes);
  }
}
