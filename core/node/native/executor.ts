/**
 * Runs native commands on this node's slots: validates them, takes the lock of the key's file, and hands them
 * to the slot's owner. Its callers check the user's rights.
 */

import type { KeyView, ReadCommand, SessionCommand } from "../../keyspace/native/command.ts";
import { COMMANDS } from "../../keyspace/native/table.ts";
import { rowName, RowType, Space } from "../../keyspace/rows.ts";
import { SESSION_KEY_BYTES_MAX } from "../../keyspace/session_rows.ts";
import { copyOf, readBinary } from "../../platform/bytes.ts";
import type { Config } from "../../platform/config.ts";
import { KvError, readOnlyError } from "../../platform/errors.ts";
import {
  KEY_BYTES_MAX,
  MEMORY_SHARES,
  SESSION_ID_BYTES,
  SESSION_TTL_MS_MAX,
  TTL_MS_MAX,
} from "../../platform/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { databaseFault } from "../../ring/databases.ts";
import { hasSessions } from "../../ring/features.ts";
import { partialCopyFault } from "../../ring/following.ts";
import { slotOfBytes, slotOfHashed } from "../../ring/keys.ts";
import { packedKey } from "../../storage/packed_key.ts";
import type { CommitWaiter } from "../../replication/appender.ts";
import type { Ownership } from "../../replication/ownership.ts";
import type { Uncommitted } from "../../replication/pending.ts";
import type { SlotOwner } from "../../replication/slot_owner.ts";
import { valueFault, type Waiter, type WriteRequest } from "../../replication/write.ts";
import { asKvError } from "../../rpc/errors.ts";
import type { Engine } from "../../storage/engine.ts";
import type { FileLock } from "../../storage/entries/data_files.ts";
import type { Entry } from "../../storage/entries/entries.ts";
import type { SlotTransactions } from "../../txn/slot_transactions.ts";
import type { Transactions } from "../../txn/transactions.ts";
import { type IncomingTransaction, NativeTransactions } from "./transactions.ts";
import type { Reclaimer } from "../reclaimer.ts";
import type { Sessions } from "../sessions.ts";
import { WriteIdValidator } from "../write_ids.ts";
import type { Outcome, TxnReply } from "../../../proto/gen/kv/v1/kv.ts";

/** A write as it has arrived, not yet validated. */
export type IncomingWrite = Omit<WriteRequest, "key" | "hash"> & { readonly key: Uint8Array };

interface Deadline {
  /** The deadline, by the monotonic clock. An operation that has not started by then is refused. */
  readonly untilMs: number;
}

/** The caller of a write. */
export type Writer = Waiter & Deadline & {
  /** Whether a refusal for lack of memory is held back while expired data may free some. */
  readonly awaitsExpiry?: true;
};

/** The interval at which a write that waits for memory is tried again. */
const MEMORY_RETRY_MS = 10;

/** The caller of a read. Exactly one of `found`, `notFound` and `failed` is called, once. */
export interface Reader extends Deadline {
  /**
   * Calls `read` to continue a read that had to wait, as soon as the client's stream has room for replies. A value that
   * was read earlier would only take memory.
   */
  resume(read: () => void): void;
  /** Reports the key's value. `ttlMs` is its remaining TTL, or 0 if it has none. */
  found(value: Uint8Array, version: number, ttlMs: number): void;
  notFound(): void;
  failed(error: KvError): void;
}

/**
 * The error for an operation that could not start before its deadline. It is built once, because an overloaded node has
 * no time to build errors.
 */
const TOO_LATE = new KvError(
  "unavailable",
  "the node was too busy to start before the deadline; nothing was done",
);

/**
 * Runs native operations at the owners of their slots. Every operation on one key passes through it, so it enforces the
 * limits.
 */
export class Executor {
  readonly #writeIds: WriteIdValidator;
  readonly #native: NativeTransactions;
  readonly #view: CommittedView;

  constructor(
    private readonly engine: Engine,
    private readonly ownership: Pick<Ownership, "ownerAt" | "ring">,
    private readonly transactions: Pick<Transactions, "of" | "run">,
    private readonly uncommitted: Uncommitted,
    private readonly reclaimer: Pick<Reclaimer, "newAge" | "holdsBack">,
    private readonly sessions: Pick<Sessions, "run">,
    private readonly limits: Pick<Config, "keyBytesMax" | "valueBytesMax" | "msn" | "hash">,
    private readonly clock: Clock,
  ) {
    this.#view = new CommittedView(engine);
    this.#writeIds = new WriteIdValidator(clock);
    this.#native = new NativeTransactions(transactions, this, limits, clock);
  }

  /**
   * Runs a read, and reports the result to `reader`. With `mayWait`, it may wait briefly for a slot that is not being
   * served.
   */
  read(command: ReadCommand, bytes: Uint8Array, reader: Reader, mayWait = true, db = 0): void {
    const fault = this.readFault(bytes, db);
    if (fault !== undefined) return reader.failed(fault);
    const key = readBinary(bytes);
    const read = { command, db, key, hash: packedKey(key).hash, reader };
    const fetched = this.engine.prefetch(key, db);
    if (fetched === undefined) this.#lockAndRead(read, mayWait);
    else void fetched.then(() => reader.resume(() => this.#lockAndRead(read, mayWait)));
  }

  write(write: IncomingWrite, writer: Writer): void {
    const { command, value, condition, clientId, sequence, lowestUnfinished, retry, ttlMs } = write;
    const fault = this.writeFault(write);
    if (fault !== undefined) return writer.failed(fault);
    const key = readBinary(write.key);
    const hash = packedKey(key).hash >>> 0;
    // The fields are spelled out, because a spread would cost more than the rest of this method.
    const request = {
      command,
      db: write.db ?? 0,
      key,
      hash,
      value,
      condition,
      clientId,
      sequence,
      lowestUnfinished,
      retry,
      ttlMs,
      isLock: write.isLock === true,
      session: write.session,
      valueBytesMax: this.limits.valueBytesMax,
    };
    this.#lockAndWrite(request, writer, true);
  }

  /**
   * Runs a native transaction, or rejects with KvError. Unlike single operations it checks the caller's rights itself,
   * since only it knows the keys.
   */
  transact(incoming: IncomingTransaction): Promise<TxnReply> {
    return this.#native.run(incoming);
  }

  /** Opens, renews or closes the session `id` in the slot of `key`, or rejects with KvError. */
  async session(command: SessionCommand, key: Uint8Array, id: string, ttlMs: number): Promise<Outcome> {
    const { ring } = this.ownership;
    if (ring?.following !== undefined) throw readOnlyError(ring.following.source);
    const fault = keyFault(key, KEY_BYTES_MAX) ?? sessionIdFault(id) ?? sessionTtlFault(ttlMs);
    if (fault !== undefined) throw fault;
    if (ttlMs === 0 && command.action !== "close") throw new KvError("invalid", "a session needs a TTL");
    const owner = this.ownership.ownerAt(slotOfBytes(this.limits, key));
    if (ring === undefined || !hasSessions(ring)) {
      // The client may have the raised ring a moment before this node.
      throw new KvError("unavailable", "sessions need kv 0.10 on all servers: finish the upgrade");
    }
    return await this.sessions.run(owner, command, id, ttlMs);
  }

  /** Why the key cannot be read; undefined if it can. */
  readFault(key: Uint8Array, db: number): KvError | undefined {
    const { ring } = this.ownership;
    return keyFault(key, KEY_BYTES_MAX) ?? databaseFault(ring, db) ?? partialCopyFault(ring);
  }

  /** Why the write is refused whatever the key holds; undefined if it is not. */
  writeFault(write: IncomingWrite): KvError | undefined {
    const following = this.ownership.ring?.following;
    if (following !== undefined) return readOnlyError(following.source);
    const keyBytesMax = write.command.removesOnly ? KEY_BYTES_MAX : this.limits.keyBytesMax;
    return keyFault(write.key, keyBytesMax) ?? valueFault(write.value, this.limits.valueBytesMax) ??
      ttlFault(write.ttlMs) ?? databaseFault(this.ownership.ring, write.db ?? 0) ??
      attachmentFault(write) ?? this.#writeIds.fault(write);
  }

  /** Deletes the row if it has expired and is not delegated. The waiter is notified when that has committed. */
  #expire(slot: number, space: number, key: string, waiter: CommitWaiter): void {
    const lock = this.engine.lockOf(packedKey(key).hash);
    lock.write(() => {
      try {
        const owner = this.ownership.ownerAt(slot);
        if (this.transactions.of(owner)?.mayExpire(rowName(space, key)) === false) waiter.done();
        else owner.expire(space, key, waiter);
      } catch (error) {
        waiter.failed(asKvError(error));
      } finally {
        lock.releaseWrite();
      }
    });
  }

  /**
   * Takes the read lock of the key's file, and runs the read. `isConfirmed` says that {@link SlotOwner.confirm} has
   * succeeded for it.
   */
  #lockAndRead(read: Read, mayWait: boolean, isConfirmed = false): void {
    const lock = this.engine.lockOf(read.hash);
    if (lock.tryRead()) this.#read(read, lock, mayWait, isConfirmed);
    else lock.read(() => this.#read(read, lock, mayWait, isConfirmed));
  }

  /** Runs a read whose file lock is held, and releases the lock. */
  #read(read: Read, lock: FileLock, mayWait: boolean, isConfirmed: boolean): void {
    const { command, db, key, hash, reader } = read;
    let owner: SlotOwner | undefined;
    try {
      this.engine.victims.tick(this.#checkDeadline(reader));
      owner = this.ownership.ownerAt(slotOfHashed(this.limits, key, hash));
      const slot = this.transactions.of(owner);
      if (slot?.isOpen === false && !slot.admits(rowName(db, key), false, Infinity)) {
        const resume = this.#readAgain(read, isConfirmed);
        return slot.wait(rowName(db, key), false, {
          untilMs: reader.untilMs,
          resume,
          failed: (error) => reader.failed(error),
        });
      }
      if (owner.mustConfirm && !isConfirmed) {
        owner.checkServing();
        return owner.confirm(reader, this.#readAgain(read, true));
      }
      const view = this.#view.of(owner.read(key, db), owner.slot);
      if (owner.ttlMs(view.expiresAtMs) === 0) {
        return this.#expire(owner.slot, db, key, {
          done: this.#readAgain(read, isConfirmed),
          failed: (error) => reader.failed(error),
        });
      }
      this.engine.victims.touch(owner.slot, db, packedKey(key));
      const value = command.run(view);
      if (value === undefined) reader.notFound();
      else reader.found(value, view.version, owner.wireTtlMs(view.expiresAtMs));
    } catch (cause) {
      const error = asKvError(cause);
      const waits = mayWait && error.code === "unavailable" && owner?.defer(this.#readAgain(read));
      if (!waits) reader.failed(error);
    } finally {
      lock.releaseRead();
    }
  }

  #readAgain(read: Read, isConfirmed = false): () => void {
    return () => read.reader.resume(() => this.#lockAndRead(read, false, isConfirmed));
  }

  /**
   * Takes the write lock of the key's file, and runs the write. If the write has waited for a delegated or pinned key,
   * `priority` is its rank among the waiters.
   */
  #lockAndWrite(request: WriteRequest, writer: Writer, mayWait: boolean, priority = Infinity): void {
    const lock = this.engine.lockOf(request.hash);
    if (lock.tryWrite()) this.#write(request, writer, lock, mayWait, priority);
    else lock.write(() => this.#write(request, writer, lock, mayWait, priority));
  }

  /** Runs a write whose file lock is held, and releases the lock. */
  #write(request: WriteRequest, writer: Writer, lock: FileLock, mayWait: boolean, priority: number): void {
    try {
      const nowMs = this.#checkDeadline(writer);
      const owner = this.ownership.ownerAt(slotOfHashed(this.limits, request.key, request.hash));
      const slot = this.transactions.of(owner);
      if (slot?.isOpen === false && !slot.admits(rowName(request.db ?? 0, request.key), true, priority)) {
        return this.#waitForKey(slot, request, writer);
      }
      if (owner.memoryShare >= MEMORY_SHARES.full && !writer.awaitsExpiry) {
        writer = this.#awaitingExpiry(owner, request, writer);
      }
      owner.write(request, writer, mayWait ? this.#writeAgain : undefined, nowMs);
    } catch (error) {
      writer.failed(asKvError(error));
    } finally {
      lock.releaseWrite();
    }
  }

  /** Returns a writer that tries the write again, instead of failing, while expired data may be what fills the memory. */
  #awaitingExpiry(owner: SlotOwner, request: WriteRequest, writer: Writer): Writer {
    const age = this.reclaimer.newAge();
    // The refusal may come after the request's buffer has been reused.
    const kept = { ...request, value: copyOf(request.value) };
    const patient: Writer = {
      untilMs: writer.untilMs,
      awaitsExpiry: true,
      done: (...result) => writer.done(...result),
      failed: (error) => {
        const waits = error.reason === "out-of-memory" && this.reclaimer.holdsBack(owner, age);
        const release = waits ? this.uncommitted.park(kept) : undefined;
        if (release === undefined) return writer.failed(error);
        this.clock.after(MEMORY_RETRY_MS, () => this.#lockAndWrite(release(), patient, true));
      },
    };
    return patient;
  }

  /** Parks a write until its key is no longer delegated or pinned. It waits without its file's lock. */
  #waitForKey(slot: SlotTransactions, request: WriteRequest, writer: Writer): void {
    const release = this.uncommitted.park(request);
    if (release === undefined) throw new KvError("unavailable", `${this.uncommitted.why}; nothing was done`);
    slot.wait(rowName(request.db ?? 0, request.key), true, {
      untilMs: writer.untilMs,
      resume: (priority) => this.#lockAndWrite(release(), writer, true, priority),
      failed: (error) => {
        release();
        return writer.failed(error);
      },
    });
  }

  readonly #writeAgain = (request: WriteRequest, writer: Writer): void =>
    this.#lockAndWrite(request, writer, false);

  /** Throws if the deadline has passed, and otherwise returns the time of the monotonic clock. */
  #checkDeadline({ untilMs }: Deadline): number {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= untilMs) throw TOO_LATE;
    return nowMs;
  }
}

interface Read {
  readonly command: ReadCommand;
  readonly db: number;
  /** The key, as a binary string. */
  readonly key: string;
  readonly hash: number;
  readonly reader: Reader;
}

/** Presents a key's committed row to a native read command. One instance is reused for all reads. */
class CommittedView implements KeyView {
  version = 0;
  type: RowType = RowType.String;
  expiresAtMs = 0;
  #value: Uint8Array | undefined;
  #slot = 0;

  constructor(private readonly engine: Engine) {}

  of(entry: Entry | undefined, slot: number): this {
    this.#slot = slot;
    this.version = entry?.version ?? 0;
    this.type = entry?.type ?? RowType.String;
    this.expiresAtMs = entry?.expiresAtMs ?? 0;
    this.#value = entry?.value;
    return this;
  }

  value(): Uint8Array | undefined {
    return this.#value;
  }

  page(name: string): Uint8Array | undefined {
    return this.engine.readRow(this.#slot, Space.Pages, name)?.value;
  }
}

function keyFault(key: Uint8Array, bytesMax: number): KvError | undefined {
  if (key.length === 0) return new KvError("invalid", "the key is empty; it must have at least 1 byte");
  if (key.length <= bytesMax) return undefined;
  return new KvError("too-large", `the key has ${key.length} bytes, over the limit of ${bytesMax}`);
}

function ttlFault(ttlMs: number): KvError | undefined {
  if (ttlMs <= TTL_MS_MAX) return undefined;
  return new KvError("invalid", `the TTL is ${ttlMs} ms, over the limit of ${TTL_MS_MAX} ms (100 years)`);
}

function sessionTtlFault(ttlMs: number): KvError | undefined {
  if (ttlMs <= SESSION_TTL_MS_MAX) return undefined;
  return new KvError(
    "invalid",
    `the session's TTL is ${ttlMs} ms, over the limit of ${SESSION_TTL_MS_MAX} ms (a day)`,
  );
}

function sessionIdFault(id: string): KvError | undefined {
  if (id.length === SESSION_ID_BYTES) return undefined;
  return new KvError("invalid", `the session's id has ${id.length} bytes; it must have ${SESSION_ID_BYTES}`);
}

/** Why the write cannot attach its key to the session that it names; undefined if it can, or names none. */
function attachmentFault({ command, key, session, ttlMs }: IncomingWrite): KvError | undefined {
  if (session === undefined) return undefined;
  if (command !== COMMANDS.put || ttlMs !== 0) {
    return new KvError("invalid", "only a put without a TTL can attach a key to a session");
  }
  return sessionIdFault(session) ?? keyFault(key, SESSION_KEY_BYTES_MAX);
}
