/** The storage engine: the only part of this directory that the rest of a data node calls. */

import { Space } from "../keyspace/rows.ts";
import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import { Listeners } from "../platform/listeners.ts";
import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import type { Cancel } from "../platform/ports.ts";
import type { Histogram } from "../platform/metrics.ts";
import type { ClusterSettings } from "../ring/ring.ts";
import { ColdRows } from "./cold_rows.ts";
import { CommittedRows } from "./committed_rows.ts";
import { claimDirectory, INCOMING, loadDirectory } from "./directory.ts";
import type { DiskBudget } from "./disk_budget.ts";
import type { DiskSpace } from "./disk_reserve.ts";
import type { FileLock } from "./entries/data_files.ts";
import type { Observers } from "./entries/observers.ts";
import type { PackedKey } from "./packed_key.ts";
import type { ClientSessions } from "./entries/sessions.ts";
import type { SlotState, SlotView } from "./entries/slot_state.ts";
import { FlushedRows } from "./flushed_rows.ts";
import { checkIdentity, type Identity, writeIdentity } from "./identity.ts";
import { IncomingSnapshot, OutgoingSnapshot, type ReplacingParts } from "./snapshot.ts";
import { DirtyRows } from "./log/dirty_rows.ts";
import { mayUseReserve } from "./log/effects.ts";
import { GroupCommit } from "./log/group_commit.ts";
import { encoded, type EncodedRecord, type LogRecord } from "./log/record.ts";
import type { Damage } from "./log/slot_log.ts";
import type { Spool } from "./log/spool.ts";
import { Mending } from "./mending.ts";
import { DEFAULT_LIMITS, type EngineLimits, type EngineOptions } from "./options.ts";
import type { Recovered } from "./recovery.ts";
import { Rescue } from "./rescue.ts";
import { Scans } from "./scans.ts";
import { SortedKeys } from "./sorted_keys.ts";
export type { EngineLimits } from "./options.ts";
export { type LogRecord, RecordKind } from "./log/record.ts";
export type { SlotView } from "./entries/slot_state.ts";
import { MemoryBudget } from "./memory_budget.ts";
import { Upkeep } from "./upkeep.ts";
import { Victims } from "./victims.ts";

/**
 * A node's storage: the logs of its slots, and the state that their committed records produce.
 *
 * A record is appended, becomes durable (`onDurable`), and is then committed, which applies it and makes it readable.
 * The caller decides what to commit. After a restart, the slots' tails hold the durable records that may not be
 * committed.
 *
 * The methods that read rows are those of {@link CommittedRows}.
 */
export class Engine extends CommittedRows {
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
  readonly #upkeep: Upkeep;
  readonly #replacing: ReplacingParts;
  /** The number of snapshots started so far, which gives each its ID. */
  #snapshots = 0;
  /** Tells the memory guard to stop counting this engine's index of keys. */
  readonly #removeIndex: Cancel | undefined;
  #failure: Error | undefined;

  private constructor(
    options: EngineOptions,
    readonly limits: EngineLimits,
    readonly recovered: Recovered,
    private identity: Identity,
    readonly release: Cancel,
  ) {
    super(options, recovered);
    const { clock, disk, log, directory } = options;
    const { slots, entries, writer } = recovered;
    this.#slots = slots;
    this.memory = new MemoryBudget(entries.places, limits, log);
    this.#removeIndex = options.memoryGuard?.addIndex(() => this.memory.indexBytes);
    this.victims = new Victims(entries, slots, clock);
    this.cold = new ColdRows(entries, slots, options);
    this.flushed = new FlushedRows(entries, (slot) => this.intact(slot));
    this.scans = new Scans(entries, disk, slots, (slot) => this.intact(slot));
    this.sorted = new SortedKeys(clock, (slot) => this.state(slot));
    this.onDurable(() => this.victims.tick());
    for (const slot of slots) slot.writtenLsn = slot.lastLsn;
    this.#groups = new GroupCommit(writer, clock, limits, slots, {
      mustWait: () => this.#upkeep.throttle.mustWait(),
      written: (touched) => this.#writes.emit(touched),
      durable: (touched) => this.#onGroup(touched),
      rejected: (slot, fromLsn, error) => this.#onRejection(slot, fromLsn, error),
      failed: (error) => this.#onFailed(error),
    });
    const upkeep = this.#upkeep = new Upkeep(options, limits, recovered, this.#groups, identity.incarnation);
    this.spool = upkeep.spool;
    this.diskBudget = upkeep.budget;
    this.#replacing = {
      clock,
      disk,
      entries,
      failed: (error) => this.#groups.fail(error),
      admit: (bytes) => {
        upkeep.fileWatch.admit();
        upkeep.reserve.admit(bytes, "put");
      },
      memory: this.memory,
      owe: (bytes) => upkeep.reserve.owe(bytes),
      replace: (slot, why, change) => this.#replace(slot, why, change),
    };
    this.mending = new Mending(this.#replacing, (slot) => this.state(slot));
    this.rescue = new Rescue(
      this.#replacing,
      `${directory}/aside`,
      (slot) => this.state(slot),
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
    const { directory } = options;
    const limits = { ...DEFAULT_LIMITS, ...options.limits };
    const release = claimDirectory(options);
    try {
      const { identity, recovered, isNew } = await loadDirectory(options, limits);
      const engine = new Engine(options, limits, recovered, identity, release);
      await engine.#start(isNew);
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
    return this.#upkeep.reserve.isShort;
  }

  /** See {@link Upkeep.shortage}. */
  get shortage(): string {
    return this.#upkeep.shortage;
  }

  /** Whether the data directory has lost files, so that all records are refused. */
  get hasLostFiles(): boolean {
    return this.#upkeep.fileWatch.loss !== undefined;
  }

  /** See {@link Upkeep.space}. */
  get space(): DiskSpace {
    return this.#upkeep.space;
  }

  get freeBytes(): number {
    return this.#upkeep.reserve.freeBytes;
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
    this.#upkeep.throttle.isConsumerBehind = isBehind;
  }

  /** A live view of the slot. */
  slot(slot: number): SlotView {
    return this.state(slot);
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
    if (this.#failure !== undefined || this.isClosed) throw this.unavailable();
    const slot = this.state(record.slot);
    slot.checkUsable();
    // The owner enforces the configured limits. A follower must accept whatever the owner has accepted.
    if (record.key.length > KEY_BYTES_MAX) {
      throw new RangeError(`a key of ${record.key.length} bytes exceeds ${KEY_BYTES_MAX}`);
    }
    this.#upkeep.fileWatch.admit();
    const bytes = encoded(record);
    this.#upkeep.reserve.admit(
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
    return new OutgoingSnapshot(this.recovered.entries, this.intact(slot), since, ++this.#snapshots);
  }

  /**
   * Starts to receive a snapshot of the slot. This replica has all entries through the version `since`, which is 0 if
   * none of it is reused.
   */
  incomingSnapshot(slot: number, since: number): IncomingSnapshot {
    const path = `${this.options.directory}/${INCOMING}/${slot}.${++this.#snapshots}`;
    return new IncomingSnapshot(this.#replacing, this.state(slot), since, path);
  }

  /** Deletes this node's replica of the slot. Resolves when the deletion is durable. */
  drop(slot: number): Promise<void> {
    const state = this.state(slot);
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
    await this.#upkeep.checkpoints.replace(slot, change);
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
    const state = this.state(slot);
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
    let changedBytes = Math.max(0, bytesBefore - state.bytes);
    for (const { byteLength } of taken) changedBytes += byteLength;
    this.#upkeep.committed(changedBytes, hadGarbage && state.rowsIn(Space.Garbage) === 0);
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
    return (this.#dirtyRows[slot] ??= new DirtyRows(this.state(slot), this.#slots.length)).has(space, hash);
  }

  /** The epoch of a record in the tail, or of the last committed record; otherwise undefined. */
  epochAt(slot: number, lsn: number): number | undefined {
    return this.state(slot).epochAt(lsn);
  }

  /** Marks the replica as corrupt because it differs from the others, although its checksums are valid. */
  distrust(slot: number, reason: string): void {
    this.recovered.entries.markSlotCorrupt(this.state(slot), {
      file: this.options.directory,
      offset: 0,
      reason,
    });
  }

  sessions(slot: number): ClientSessions {
    return this.state(slot).sessions;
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
    return this.#upkeep.checkpoints.make();
  }

  /** Resolves when no file is being compacted. */
  compacted(): Promise<void> {
    return this.#upkeep.compacted();
  }

  /**
   * Flushes the log, takes a checkpoint, and unlocks the data directory.
   *
   * @param whenLogsAreFinal runs once no record can be appended any more, while the directory is still locked
   */
  async close(whenLogsAreFinal?: () => Promise<void> | undefined): Promise<void> {
    if (this.isClosed) return;
    await this.#groups.flush();
    this.isClosed = true;
    await this.#upkeep.stop();
    await whenLogsAreFinal?.();
    await this.#upkeep.close(this.#failure !== undefined);
    // A sync of commit marks may have begun meanwhile.
    await this.#groups.flush();
    this.#groups.close();
    this.recovered.files.close();
    this.#removeIndex?.();
    this.release();
  }

  async #start(isNew: boolean): Promise<void> {
    const { disk, directory } = this.options;
    if (this.recovered.logDamaged) this.#upkeep.checkpoints.evidenceDirectory = `${directory}/damaged`;
    await this.#upkeep.checkpoints.make();
    if (isNew) writeIdentity(disk, directory, this.identity);
    this.#upkeep.start();
  }

  #synced(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== undefined || this.isClosed) return reject(this.unavailable());
      const cancel = this.onFailure(() => reject(this.unavailable()));
      this.whenSynced(() => {
        cancel();
        resolve();
      });
    });
  }

  #onGroup(touched: ReadonlySet<number>): void {
    this.#durable.emit(touched);
    this.#upkeep.logged(this.loggedBytes);
  }

  #onRejection(slot: number, fromLsn: number, error: KvError): void {
    this.#upkeep.reserve.full();
    this.#rejected.emit(slot, fromLsn, error);
  }

  #onFailed(error: Error): void {
    this.#failure = error;
    this.options.log("error", "the storage has failed and accepts no more writes", { error });
    this.#failures.emit(error);
  }

  protected override unavailable(): KvError {
    const why = this.#failure === undefined ? "is closed" : `has failed: ${this.#failure.message}`;
    return new KvError("unavailable", `the storage in ${this.options.directory} ${why}`);
  }
}
