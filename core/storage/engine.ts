/** The storage engine: the only part of this directory that the rest of a data node calls. */

import { RowType, Space } from "../keyspace/rows.ts";
import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { Listeners } from "../platform/listeners.ts";
import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import type { Cancel, Disk } from "../platform/ports.ts";
import type { Histogram } from "../platform/metrics.ts";
import { inMicrotask } from "../platform/microtask.ts";
import { slotOfHashed } from "../ring/keys.ts";
import type { ClusterSettings } from "../ring/ring.ts";
import { Checkpoints } from "./checkpoint.ts";
import { ColdRows } from "./cold_rows.ts";
import { DiskBudget } from "./disk_budget.ts";
import { DiskReserve, type DiskSpace } from "./disk_reserve.ts";
import { Compaction } from "./entries/compaction.ts";
import type { FileLock } from "./entries/data_files.ts";
import type { Entry, ReadManner } from "./entries/entries.ts";
import type { RowInfo } from "./entries/key_index.ts";
import type { Observers } from "./entries/observers.ts";
import { type PackedKey, packedKey } from "./packed_key.ts";
import { Scrub } from "./entries/scrub.ts";
import type { ClientSessions } from "./entries/sessions.ts";
import type { SlotDigest, SlotState, SlotView } from "./entries/slot_state.ts";
import { FlushedRows } from "./flushed_rows.ts";
import { checkIdentity, type Identity, lockDirectory, nextIncarnation, writeIdentity } from "./identity.ts";
import { IncomingSnapshot, OutgoingSnapshot, type ReplacingParts } from "./snapshot.ts";
import { DirtyRows } from "./log/dirty_rows.ts";
import { mayUseReserve } from "./log/effects.ts";
import { typeIn } from "./log/tags.ts";
import { GroupCommit } from "./log/group_commit.ts";
import { encoded, type EncodedRecord, type LogRecord } from "./log/record.ts";
import type { Damage } from "./log/slot_log.ts";
import { Spool } from "./log/spool.ts";
import { Mending } from "./mending.ts";
import { DEFAULT_LIMITS, type EngineLimits, type EngineOptions } from "./options.ts";
import { openIdentity, recover, type Recovered } from "./recovery.ts";
import { Rescue } from "./rescue.ts";
import { Scans } from "./scans.ts";
import { SortedKeys } from "./sorted_keys.ts";
export type { EngineLimits } from "./options.ts";
export { type LogRecord, RecordKind } from "./log/record.ts";
export type { SlotView } from "./entries/slot_state.ts";
import { MemoryBudget } from "./memory_budget.ts";
import { Victims } from "./victims.ts";
import { WriteThrottle } from "./write_throttle.ts";
import { FileWatch } from "./file_watch.ts";

/**
 * A node's storage: the logs of its slots, and the state that their committed records produce.
 *
 * A record is appended, becomes durable (`onDurable`), and is then committed, which applies it and makes it readable.
 * The caller decides what to commit. After a restart, the slots' tails hold the durable records that may not be
 * committed.
 *
 * Methods that take a key but no space mean space 0. To all of them a flushed row is absent: see `keyspace/floors.ts`.
 */
export class Engine {
  /** Salvages and quarantines replicas. */
  readonly rescue: Rescue;
  readonly mending: Mending;
  readonly spool: Spool;
  readonly memory: MemoryBudget;
  readonly diskBudget: DiskBudget;
  readonly victims: Victims;
  readonly cold: ColdRows;
  readonly flushed: FlushedRows;
  readonly scans: Scans;
  readonly sorted: SortedKeys;
  readonly #writes = new Listeners<[slots: ReadonlySet<number>]>();
  /**
   * Fires before each sync with the slots that have new records in the log file. A full disk can no longer revert them.
   */
  readonly onWritten = this.#writes.add;
  readonly #durable = new Listeners<[slots: ReadonlySet<number>]>();
  /** Fires after each sync with the slots whose durableLsn has risen. */
  readonly onDurable = this.#durable.add;
  readonly #rejected = new Listeners<[slot: number, fromLsn: number, error: KvError]>();
  /** Fires when the slot's records from `fromLsn` on were reverted. Their writes definitely did not happen. */
  readonly onRejected = this.#rejected.add;
  readonly #failures = new Listeners<[error: Error]>();
  /** Fires once when the storage fails. It accepts no writes after that. */
  readonly onFailure = this.#failures.add;
  readonly #slots: readonly SlotState[];
  /** The table of each slot for which {@link isDirty} has been called. */
  readonly #dirtyRows: (DirtyRows | undefined)[] = [];
  readonly #groups: GroupCommit;
  readonly #checkpoints: Checkpoints;
  readonly #compaction: Compaction;
  readonly #scrub: Scrub;
  readonly #reserve: DiskReserve;
  readonly #fileWatch: FileWatch;
  readonly #throttle: WriteThrottle;
  readonly #replacing: ReplacingParts;
  /** The number of snapshots started so far, which gives each its ID. */
  #snapshots = 0;
  /** The bytes that records have applied or freed since a commit last made compaction look for garbage. */
  #changedBytes = 0;
  /** Tells the memory guard to stop counting this engine's index of keys. */
  readonly #removeIndex: Cancel | undefined;
  #failure: Error | undefined;
  #closed = false;

  private constructor(
    readonly options: EngineOptions,
    readonly limits: EngineLimits,
    readonly recovered: Recovered,
    private identity: Identity,
    readonly release: Cancel,
  ) {
    const { clock, disk, log, directory } = options;
    const { slots, files, entries, writer } = recovered;
    this.#slots = slots;
    this.memory = new MemoryBudget(entries.places, limits, log);
    this.#removeIndex = options.memoryGuard?.addIndex(() => this.memory.indexBytes);
    this.victims = new Victims(entries, slots, clock);
    this.cold = new ColdRows(entries, slots, options);
    this.flushed = new FlushedRows(entries, (slot) => this.#intact(slot));
    this.scans = new Scans(entries, disk, slots, (slot) => this.#intact(slot));
    this.sorted = new SortedKeys(clock, (slot) => this.#slot(slot));
    this.onDurable(() => this.victims.tick());
    for (const slot of slots) slot.writtenLsn = slot.lastLsn;
    this.#reserve = new DiskReserve(
      clock,
      disk,
      directory,
      limits.reserveBytes,
      () => this.#reclaim(),
    );
    const freeBytes = () => this.freeBytes + this.spool.bytes;
    const budget = this.diskBudget = new DiskBudget({ ...limits, files, writer, freeBytes });
    const isReclaiming = () => this.#compaction.isRunning || this.#checkpoints.isBusy;
    const throttle = this.#throttle = new WriteThrottle(clock, budget, isReclaiming, writer.position);
    this.#groups = new GroupCommit(writer, clock, limits, slots, {
      mustWait: () => throttle.mustWait(),
      written: (touched) => this.#writes.emit(touched),
      durable: (touched) => this.#onGroup(touched),
      rejected: (slot, fromLsn, error) => this.#onRejection(slot, fromLsn, error),
      failed: (error) => this.#onFailed(error),
    });
    const shared = { ...limits, clock, disk, log, directory, slots, files, entries, budget };
    const { incarnation } = identity;
    this.#fileWatch = new FileWatch({
      ...shared,
      incarnation,
      writer,
      checkpoint: () => this.#checkpoints.soon(),
    });
    this.#checkpoints = new Checkpoints({
      ...shared,
      incarnation,
      writer,
      groups: this.#groups,
      isShort: () => this.#reserve.isShort,
      admit: () => this.#fileWatch.admitCheckpoint(),
      done: () => this.#considerCompaction(),
    });
    const checkpoint = () => this.#checkpoints.make();
    const failed = (error: unknown) => this.#groups.fail(error);
    const progressed = (bytes: number) => throttle.compacted(bytes);
    this.#compaction = new Compaction({ ...shared, checkpoint, progressed, failed });
    this.#scrub = new Scrub(shared);
    this.spool = new Spool({
      ...shared,
      directory: `${directory}/${SPOOL}`,
      freeBytes: () => this.freeBytes,
    });
    this.#replacing = {
      clock,
      disk,
      entries,
      failed,
      admit: (bytes) => {
        this.#fileWatch.admit();
        this.#reserve.admit(bytes, "put");
      },
      memory: this.memory,
      owe: (bytes) => this.#reserve.owe(bytes),
      replace: (slot, why, change) => this.#replace(slot, why, change),
    };
    this.mending = new Mending(this.#replacing, (slot) => this.#slot(slot));
    this.rescue = new Rescue(
      this.#replacing,
      `${directory}/aside`,
      (slot) => this.#slot(slot),
      options.random,
    );
  }

  /**
   * Opens or creates the data directory, locks it, increases its incarnation, and loads its state. Everything that the
   * engine reports afterwards is durable.
   *
   * @throws KvError `refused` if the directory is in use, belongs to another cluster, or was created with other
   * settings
   * @throws KvError `damaged` if its identity or manifest cannot be read; corrupt slots are not an error here
   * @throws KvError `disk-full` if the first checkpoint does not fit; the data is left intact
   */
  static async open(options: EngineOptions): Promise<Engine> {
    const { disk, directory } = options;
    const limits = { ...DEFAULT_LIMITS, ...options.limits };
    if (!disk.exists(directory)) {
      disk.makeDirectory(directory);
      disk.syncDirectoryNow(parentOf(directory));
    }
    const release = lockDirectory(disk, directory, options.log);
    try {
      const { identity: saved, manifest } = openIdentity(options);
      checkIdentity(saved, directory, options.clusterId, options.settings);
      for (const name of [INCOMING, SPOOL]) makeEmpty(disk, `${directory}/${name}`);
      const clusterId = saved.clusterId ?? options.clusterId;
      const incarnation = nextIncarnation(saved.incarnation, options.clock, options.random);
      const identity = { ...saved, clusterId, incarnation };
      if (saved.incarnation > 0) writeIdentity(disk, directory, identity);
      const recovery = recover({ ...options, ...limits }, saved, manifest);
      const recovered = await new Pacer(options.clock, ONE_STEP).run(recovery);
      const engine = new Engine(options, limits, recovered, identity, release);
      await engine.#start(saved.incarnation === 0);
      return engine;
    } catch (error) {
      release();
      const { fault, code } = error as { fault?: unknown; code?: unknown };
      if (fault !== "full" && code !== "disk-full") throw error;
      const why = `the disk of ${directory} is full, and a node needs some free space to start`;
      throw new KvError("disk-full", `${why}; free some space and start it again`, {}, { cause: error });
    }
  }

  /** See `Entries.changedRows`. */
  get changedRows(): number {
    return this.recovered.entries.changedRows;
  }

  get observers(): Observers {
    return this.recovered.entries.observers;
  }

  /** The node's UUID, created with the data directory. */
  get nodeId(): string {
    return this.identity.nodeId;
  }

  /** A number that grows with each start of the node, and so tells this process from earlier ones. */
  get incarnation(): number {
    return this.identity.incarnation;
  }

  /** The error that stopped the storage, if any. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** Whether free disk space was so low at the last check that some writes are refused. */
  get isShort(): boolean {
    return this.#reserve.isShort;
  }

  /** Checks the disk now. Returns why writes are refused, or "" if they are not. */
  get shortage(): string {
    return this.#fileWatch.loss ?? this.#reserve.shortage;
  }

  /** Whether the data directory has lost files, so that all records are refused. */
  get hasLostFiles(): boolean {
    return this.#fileWatch.loss !== undefined;
  }

  /** How full the disk is. One that has lost files counts as full, so that the node steps aside. */
  get space(): DiskSpace {
    return this.hasLostFiles ? NO_SPACE : this.#reserve.space;
  }

  get freeBytes(): number {
    return this.#reserve.freeBytes;
  }

  /** All bytes ever written to the log. */
  get loggedBytes(): number {
    return this.#groups.writer.position;
  }

  /** The latency of the log's syncs. */
  get syncTimes(): Histogram {
    return this.#groups.syncTimes;
  }

  get clusterId(): string | undefined {
    return this.identity.clusterId;
  }

  /** Durably binds the data directory to a cluster. Throws KvError `refused` if it belongs to another one. */
  adoptCluster(clusterId: string, settings: ClusterSettings): void {
    const { disk, directory } = this.options;
    checkIdentity(this.identity, directory, clusterId, settings);
    if (this.identity.clusterId === clusterId) return;
    const identity = { ...this.identity, clusterId };
    writeIdentity(disk, directory, identity);
    this.identity = identity;
  }

  /** Slows all writes down while `isBehind` says that a consumer of the commits cannot keep up. */
  throttleWhile(isBehind: () => boolean): void {
    this.#throttle.isConsumerBehind = isBehind;
  }

  /** A live view of the slot. */
  slot(slot: number): SlotView {
    return this.#slot(slot);
  }

  /**
   * Appends the record to the slot's uncommitted records, and queues it for the next write to the log. If it throws,
   * nothing was appended.
   *
   * @throws KvError `disk-full`, `damaged`, or `unavailable` if the storage has failed or the replica is being replaced
   * or quarantined
   * @throws RangeError if the record does not follow the slot's last one, or its key is too long
   */
  append(record: LogRecord, isReplicated = false): void {
    if (this.#failure !== undefined || this.#closed) throw this.#unavailable();
    const slot = this.#slot(record.slot);
    slot.checkUsable();
    // The owner enforces the configured limits. A follower must accept whatever the owner has accepted.
    if (record.key.length > KEY_BYTES_MAX) {
      throw new RangeError(`a key of ${record.key.length} bytes exceeds ${KEY_BYTES_MAX}`);
    }
    this.#fileWatch.admit();
    const bytes = encoded(record);
    this.#reserve.admit(
      bytes.byteLength,
      mayUseReserve(bytes) ? "delete" : isReplicated ? "replicated" : "put",
    );
    this.#groups.add(bytes, slot.append(bytes));
  }

  /**
   * Starts a snapshot of the slot for another node. That node has all entries through the version `since`, so they are
   * sent without values.
   */
  outgoingSnapshot(slot: number, since: number): OutgoingSnapshot {
    return new OutgoingSnapshot(this.recovered.entries, this.#intact(slot), since, ++this.#snapshots);
  }

  /**
   * Starts to receive a snapshot of the slot. This replica has all entries through the version `since`, which is 0 if
   * none of it is reused.
   */
  incomingSnapshot(slot: number, since: number): IncomingSnapshot {
    const path = `${this.options.directory}/${INCOMING}/${slot}.${++this.#snapshots}`;
    return new IncomingSnapshot(this.#replacing, this.#slot(slot), since, path);
  }

  /** Deletes this node's replica of the slot. Resolves when the deletion is durable. */
  drop(slot: number): Promise<void> {
    const state = this.#slot(slot);
    return this.#replace(state, "its replica is being deleted", async () => {
      await new Pacer(this.options.clock, ONE_STEP).run(this.recovered.entries.clear(state));
      state.sessions.replace({ forgotten: "", clients: [] });
      state.fuzzyThroughLsn = 0;
      state.resetTo(0, 0);
      await this.options.clock.nextSlice();
    });
  }

  /**
   * Lets `change` replace the slot's replica, then takes a checkpoint. Until that is done the slot is busy, and `why`
   * appears in the errors of other callers.
   */
  async #replace(slot: SlotState, why: string, change: () => Promise<void>): Promise<void> {
    slot.checkIdle();
    slot.busy = why;
    await this.#synced();
    await this.#checkpoints.replace(slot, change);
  }

  /** Fires once for each slot that is found to be corrupt while the node runs. */
  onDamage(listener: (slot: number, damage: Damage) => void): Cancel {
    return this.recovered.entries.damages.add(listener);
  }

  /**
   * Calls `done` when all records appended so far are durable or rejected, after the listeners of `onDurable` and
   * `onRejected`. That may be at once. It is never called after the storage has failed.
   */
  whenSynced(done: () => void): void {
    this.#groups.whenSynced(done);
  }

  /** The age of the oldest record that is neither durable nor rejected; 0 if there is none. */
  oldestUnsyncedMs(): number {
    return this.#groups.oldestMs();
  }

  /** Applies the slot's tail through `lsn` and returns those records. Throws a RangeError if `lsn` is not durable. */
  commit(slot: number, lsn: number): readonly EncodedRecord[] {
    const state = this.#slot(slot);
    assert(state.busy === undefined, "a replica is not committed to while it is being replaced");
    const taken = state.take(lsn);
    const hadGarbage = state.rowsIn(Space.Garbage) > 0;
    const bytesBefore = state.bytes;
    try {
      for (const record of taken) this.recovered.entries.apply(state, record);
    } catch (error) {
      this.#groups.fail(error);
    }
    if (taken.length > 0) this.#groups.committed(state);
    for (const { byteLength } of taken) this.#changedBytes += byteLength;
    this.#changedBytes += Math.max(0, bytesBefore - state.bytes);
    // The next checkpoint may be far off: deletes log little, and a long tail is applied after its checkpoint.
    const isCollected = hadGarbage && state.rowsIn(Space.Garbage) === 0;
    if (isCollected || this.#changedBytes >= this.diskBudget.checkpointBytes) {
      this.#changedBytes = 0;
      inMicrotask(() => this.#compaction.consider());
    } else if (this.#changedBytes >= this.diskBudget.compactBytesMin) this.#compaction.considerSoon();
    return taken;
  }

  /** Calls back for each row of `Space.Replies` that a committed record puts. The value is valid during the call. */
  onReplyRow(listener: (slot: number, key: string, lsn: number, value: Uint8Array) => void): void {
    this.recovered.entries.replyRows.add(listener);
  }

  /** Calls back while a row of `Space.Grants` changes. The listener must not read the slot during the call. */
  onGrantRow(listener: (slot: number, holder: string) => void): void {
    this.recovered.entries.grantRows.add(listener);
  }

  /** Whether a record of the slot's tail may change the key, flush it, or grant it to another slot. */
  isDirty(slot: number, space: number, { hash }: PackedKey): boolean {
    return (this.#dirtyRows[slot] ??= new DirtyRows(this.#slot(slot), this.#slots.length)).has(space, hash);
  }

  /** The epoch of a record in the tail, or of the last committed record; otherwise undefined. */
  epochAt(slot: number, lsn: number): number | undefined {
    return this.#slot(slot).epochAt(lsn);
  }

  /** The committed version of the key; 0 if it does not exist. */
  versionOf(slot: number, key: string): number {
    const row = this.#rowOf(this.#intact(slot), 0, key);
    return row < 0 ? 0 : this.recovered.entries.places.version(row);
  }

  /** The committed type of the key; `String` if it does not exist. It does not read the disk. */
  typeOf(slot: number, key: string): RowType {
    const state = this.#intact(slot);
    if (state.collections === 0) return RowType.String;
    const row = this.#rowOf(state, 0, key);
    return row < 0 ? RowType.String : typeIn(this.recovered.entries.places.tag(row));
  }

  /** Describes a committed row without reading the disk. */
  rowInfo(slot: number, space: number, key: string): RowInfo | undefined {
    const row = this.#rowOf(this.#intact(slot), space, key);
    return row < 0 ? undefined : this.recovered.entries.places.info(row);
  }

  /**
   * Returns the number of the key's row in the in-memory index, or -1 if the key is absent or a flush has hidden it.
   */
  #rowOf(state: SlotState, space: number, key: string): number {
    const row = this.recovered.entries.rowOf(state, space, key);
    return state.isFlushed(row) ? -1 : row;
  }

  /**
   * Returns an LSN above which no committed record has changed the row. For an existing row it is the version. For an
   * absent row it may be that of a flush, of another key's delete, or of the checkpoint or snapshot that the replica
   * began with.
   */
  changedLsn(slot: number, space: number, key: string): number {
    const state = this.#intact(slot);
    return state.changedLsn(space, key, packedKey(key).hash, this.recovered.entries.rowOf(state, space, key));
  }

  /**
   * Tracks a key for WATCH, so that only its own changes raise its {@link changedLsn} at this node. That lasts while it
   * stays in a bounded table.
   */
  watch(slot: number, space: number, key: string): void {
    this.#intact(slot).deletes.watch(space, key, this.changedLsn(slot, space, key));
  }

  /** The number of committed rows in the space, including expired ones. */
  rowCount(slot: number, space: number): number {
    return this.#intact(slot).rowsIn(space);
  }

  /** When the key expires, by the slot clock; 0 if it has no TTL or does not exist. */
  expiresAtMsOf(slot: number, key: string): number {
    const { entries } = this.recovered;
    const row = entries.places.expiries.size > 0 ? this.#rowOf(this.#intact(slot), 0, key) : -1;
    return row < 0 ? 0 : entries.places.expiresAtMs(row);
  }

  /** Whether any committed key has a TTL. */
  get hasExpiry(): boolean {
    return this.recovered.entries.places.expiries.size > 0;
  }

  /** Reads the committed entry. Its value must not be modified. Throws KvError `damaged` if the record is corrupt. */
  read(slot: number, key: string): Entry | undefined {
    return this.#read(slot, 0, key, "cached");
  }

  /** Reads a committed row of any space, like {@link read}. */
  readRow(slot: number, space: number, key: string): Entry | undefined {
    return this.#read(slot, space, key, "cached");
  }

  /** Reads a committed row like {@link read}, but bypasses the cache, so that a scan does not evict hot keys. */
  readUncached(slot: number, key: string, space = 0, withNeighbors = false): Entry | undefined {
    return this.#read(slot, space, key, withNeighbors ? "with-neighbors" : "alone");
  }

  #read(
    slot: number,
    space: number,
    key: string,
    manner: ReadManner,
  ): Entry | undefined {
    if (this.#closed) throw this.#unavailable();
    const state = this.#intact(slot);
    if (state.hasFloors && this.#rowOf(state, space, key) < 0) return undefined;
    return this.recovered.entries.read(state, space, key, manner);
  }

  /**
   * Loads the key's value into the page cache, so that {@link read} will not block. Returns undefined if it is unlikely
   * to block anyway.
   */
  prefetch(key: string): Promise<void> | undefined {
    if (!this.options.disk.isCold()) return undefined;
    const { entries } = this.recovered;
    const row = this.#rowOf(
      this.#slot(slotOfHashed(this.options.settings, key, packedKey(key).hash)),
      0,
      key,
    );
    return row < 0 || entries.isInMemory(row) ? undefined : entries.prefetch(row);
  }

  /**
   * The digest of the slot's state, for comparing replicas at the same LSN. Undefined until the log has caught up with
   * a fuzzy snapshot.
   */
  digestAt(slot: number): SlotDigest | undefined {
    const { committedLsn: lsn, fuzzyThroughLsn, digest: entries, rows: keys, sessions } = this.#intact(
      slot,
    );
    if (lsn < fuzzyThroughLsn) return undefined;
    return { lsn, keys, entries, results: sessions.digest() };
  }

  /** Marks the replica as corrupt because it differs from the others, although its checksums are valid. */
  distrust(slot: number, reason: string): void {
    this.recovered.entries.markSlotCorrupt(this.#slot(slot), {
      file: this.options.directory,
      offset: 0,
      reason,
    });
  }

  sessions(slot: number): ClientSessions {
    return this.#slot(slot).sessions;
  }

  get hasLockedFile(): boolean {
    return this.recovered.files.locks.held > 0;
  }

  /** The read-write lock of the data file for keys with this hash. */
  lockOf(hash: number): FileLock {
    return this.recovered.files.partitionOf(hash).lock;
  }

  /** Takes a checkpoint of a state no older than this call. Throws KvError `disk-full` or `unavailable`. */
  checkpoint(): Promise<void> {
    return this.#checkpoints.make();
  }

  /** Resolves when no file is being compacted. */
  compacted(): Promise<void> {
    return this.#compaction.idle();
  }

  /**
   * Flushes the log, takes a checkpoint, and unlocks the data directory.
   *
   * @param whenLogsAreFinal runs once no record can be appended any more, while the directory is still locked
   */
  async close(whenLogsAreFinal?: () => Promise<void> | undefined): Promise<void> {
    if (this.#closed) return;
    await this.#groups.flush();
    this.#closed = true;
    this.#scrub.stop();
    this.spool.vacate();
    this.#checkpoints.stop();
    await this.#compaction.stop();
    await whenLogsAreFinal?.();
    if (this.#failure === undefined) await this.#checkpoints.make().catch((error) => this.#logUnsaved(error));
    this.#fileWatch.stop();
    await this.#checkpoints.released;
    // A sync of commit marks may have begun meanwhile.
    await this.#groups.flush();
    this.#groups.close();
    this.recovered.files.close();
    this.#removeIndex?.();
    this.release();
  }

  #logUnsaved(error: unknown): void {
    const { log } = this.options;
    if (this.#fileWatch.isComplete) {
      log("warn", "the final checkpoint failed; the log still holds all writes", { error });
    } else {log("error", "the final checkpoint failed, and files are gone: this replica has lost writes", {
        error,
      });}
  }

  async #start(isNew: boolean): Promise<void> {
    const { disk, directory } = this.options;
    if (this.recovered.logDamaged) this.#checkpoints.evidenceDirectory = `${directory}/damaged`;
    await this.#checkpoints.make();
    if (isNew) writeIdentity(disk, directory, this.identity);
    this.#fileWatch.start();
    this.#scrub.start();
    const { shortage } = this;
    if (shortage !== "") this.options.log("warn", `writes are refused, because ${shortage}; ${MORE_ROOM}`);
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

  #onGroup(touched: ReadonlySet<number>): void {
    this.#durable.emit(touched);
    this.diskBudget.logged();
    this.#throttle.logged(this.loggedBytes);
    this.#checkpoints.maybe();
  }

  #considerCompaction(): void {
    this.diskBudget.measure();
    this.#compaction.consider();
  }

  #reclaim(): void {
    this.spool.vacate();
    this.#checkpoints.maybe();
  }

  #onRejection(slot: number, fromLsn: number, error: KvError): void {
    this.#reserve.full();
    this.#rejected.emit(slot, fromLsn, error);
  }

  #onFailed(error: Error): void {
    this.#failure = error;
    this.options.log("error", "the storage has failed and accepts no more writes", { error });
    this.#failures.emit(error);
  }

  #unavailable(): KvError {
    const why = this.#failure === undefined ? "is closed" : `has failed: ${this.#failure.message}`;
    return new KvError("unavailable", `the storage in ${this.options.directory} ${why}`);
  }
}

/** Creates or empties the directory. Files are truncated first, because startup may need their disk space at once. */
function makeEmpty(disk: Disk, directory: string): void {
  disk.makeDirectory(directory);
  for (const path of disk.list(directory).map((name) => `${directory}/${name}`)) {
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

const NO_SPACE: DiskSpace = { spareBytes: -1, isFull: true, hasRoom: false };

const MORE_ROOM =
  "free some space, enlarge the volume, or lower reserveBytes, checkpointBytes and segmentBytes";

/**
 * The subdirectory for snapshots that are being received. `SPOOL` is that for the records which lagging followers and
 * watches have yet to read. The files of neither outlive the process.
 */
const INCOMING = "incoming";
const SPOOL = "spool";
