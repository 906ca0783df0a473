/** What the parts of one slot's transaction layer share. */

import type { Value } from "../keyspace/drafts.ts";
import type { IndexPort } from "../keyspace/redis/search/port.ts";
import { isBookkeeping } from "../keyspace/stamps.ts";
import {
  decodeRowName,
  type Effect,
  isCleanupSpace,
  type RowName,
  rowName,
  RowType,
  Space,
} from "../keyspace/rows.ts";
import { WIDE_LEAF } from "../keyspace/tree/page.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import type { World } from "../platform/ports.ts";
import type { AppendedRow } from "../replication/appender.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { Microseconds } from "../keyspace/microseconds.ts";
import type { Engine } from "../storage/engine.ts";
import type { RowInfo } from "../storage/entries/key_index.ts";
import { packedKey } from "../storage/packed_key.ts";
import type { Subscribers } from "./batch.ts";
import type { LargeQueue } from "./staged/queue.ts";
import type { SparedGarbage } from "./staged/spared_garbage.ts";
import type { Reruns } from "./execution/reruns.ts";
import type { CommitLatency } from "./commit_latency.ts";
import type { PausedRuns, Turns } from "./execution/slices.ts";
import type { Readers } from "./peeks/readers.ts";
import type { Ages, Pins } from "./pins.ts";
import type { Workers } from "./worker/port.ts";
import type { ForeignRow, Mark, SlotMessage } from "../../proto/gen/kv/v1/txn.ts";

export type MessageBody = NonNullable<SlotMessage["body"]>;

/** The services and state that the transaction layers of all slots of a node share. */
export interface NodeParts extends Pick<World, "clock" | "random" | "log" | "memoryGuard"> {
  readonly engine: Engine;
  readonly ownership: Pick<Ownership, "ring" | "clocks" | "owners">;
  readonly config: Pick<
    Config,
    "msn" | "hash" | "keyBytesMax" | "valueBytesMax" | "pieceBytes" | "largeRows" | "reserveBytes"
  >;
  readonly largeQueue: LargeQueue;
  readonly sparedGarbage: SparedGarbage;
  readonly ages: Ages;
  readonly microseconds: Microseconds;
  /**
   * The number of hash fields that have expired since the node started. Those that a large unit has met are not
   * counted.
   */
  readonly expired: { fields: number };
  readonly latency: CommitLatency;
  readonly readers: Readers;
  readonly turns: Turns;
  readonly workers: Workers;
  readonly indexes: IndexPort;
  readonly subscribers: () => Subscribers;
  /**
   * Returns the number for the next exchange. One counter per process is enough, since only one process owns a slot in
   * an epoch.
   */
  readonly nextExchange: () => number;
  /** Whether the owner serves its slot, and has not delegated this key of it. */
  readonly isHome: (owner: SlotOwner, key: RowName) => boolean;
  /** Sends a message to the owner of a slot. It may be lost. */
  readonly send: (from: number, to: number, body: MessageBody) => void;
  /** Whether the write of this age should wait, because the slot's memory is full and expired data may hold it. */
  readonly awaitsExpiry: (owner: SlotOwner, age: number) => boolean;
  /**
   * Whether the write of this age, which exceeds `maxmemory`, should be retried instead of refused. That is so until
   * the other owners have reported their memory usage anew, since a delete there may have made room.
   */
  readonly awaitsRecount: (age: number, ages: Ages) => boolean;
  /** Lets this node's replica of a slot commit through a position that its owner has committed. */
  readonly commitThrough: (slot: number, position: Mark) => void;
}

/** The services and state of one slot's transaction layer, for as long as this owner has the slot. */
export interface SlotParts extends NodeParts {
  readonly owner: SlotOwner;
  readonly pins: Pins;
  readonly reruns: Reruns;
  readonly pausedRuns: PausedRuns;
  /**
   * Has the slot poll its waiting units and exchanges, because something that they may depend on has changed. The poll
   * runs in a microtask.
   */
  readonly wake: () => void;
}

/** A slot that leaves a request unanswered for this long is taken to be unavailable. */
export const STUCK_MS = 1000;
/**
 * The longest that a native operation waits for a key that other units are using, as opposed to one at a slot that does
 * not reply. It is long, since a retry would lose its place among the waiters.
 */
export const CONTENDED_MS_MAX = 30_000;

/** The longest string value that a brief read returns. Of a longer one it returns only the size. */
export const BRIEF_BYTES_MAX = 4096;

export const NO_MARK: Mark = { epoch: 0, number: 0 };

/**
 * Compares two marks by epoch and then by number. The result is negative if `a` comes before `b`. An absent mark comes
 * first.
 */
export function compareMarks(a: Mark = NO_MARK, b: Mark = NO_MARK): number {
  return a.epoch - b.epoch || a.number - b.number;
}

/**
 * Whether the data file that holds this key can be locked for `access` without waiting. The lock is not kept, so the
 * answer holds only in this turn.
 */
export function isFileFree(
  engine: Engine,
  key: string,
  access: "read" | "write",
): boolean {
  if (!engine.hasLockedFile) return true;
  const lock = engine.lockOf(packedKey(key).hash);
  if (access === "read" ? !lock.tryRead() : !lock.tryWrite()) return false;
  if (access === "read") lock.releaseRead();
  else lock.releaseWrite();
  return true;
}

/** Whether this node's replica of the slot can be read, and has committed through `lsn`. */
export function isWhole(engine: Engine, slot: number, lsn: number): boolean {
  const { committedLsn, fuzzyThroughLsn, damage, busy } = engine.slot(slot);
  return committedLsn >= lsn && committedLsn >= fuzzyThroughLsn && damage === undefined && busy === undefined;
}

/** Whether a brief read leaves out the row's value, because it is a long string or a long page. */
export function isLeftUnread(space: number, { type, valueBytes }: RowInfo): boolean {
  return type === RowType.String && valueBytes > (space === Space.Pages ? WIDE_LEAF.bytes : BRIEF_BYTES_MAX);
}

/**
 * Reads a committed row from this node's replica. If `isBrief`, a large string or page comes from the index alone,
 * without its value.
 */
export function committedRow(
  engine: Engine,
  slot: number,
  space: number,
  key: string,
  isBrief: boolean,
): AppendedRow {
  const info = isBrief ? engine.rowInfo(slot, space, key) : undefined;
  if (info !== undefined && isLeftUnread(space, info)) {
    const row = { type: info.type, value: new Uint8Array(0), expiresAtMs: info.expiresAtMs };
    return { row, changedLsn: info.version, pendingLsn: 0, unreadBytes: info.valueBytes };
  }
  const entry = engine.readRow(slot, space, key);
  const row = entry && { type: entry.type, value: entry.value, expiresAtMs: entry.expiresAtMs };
  return { row, changedLsn: entry?.version ?? engine.changedLsn(slot, space, key), pendingLsn: 0 };
}

/** Converts an effect to the form in which it is stored in the outbox, and sent to other slots. */
export function toForeignRow({ space, key, row, expired }: Effect, slot: number, changedLsn = 0): ForeignRow {
  const name = bytesFromBinary(rowName(space, key));
  return {
    name,
    value: row?.value,
    type: row?.type ?? 0,
    expiresAtMs: row?.expiresAtMs ?? 0,
    expired,
    slot,
    changedLsn,
  };
}

/** Converts a row from a message or the outbox to an effect. The value is copied, so that the message can be freed. */
export function fromForeignRow(row: ForeignRow): Effect {
  return viewOfForeignRow({ ...row, value: row.value && new Uint8Array(row.value) });
}

/**
 * Converts a row from a message to an effect whose value shares the message's memory. Use it only for an effect that is
 * not kept.
 */
export function viewOfForeignRow({ name, value, type, expiresAtMs, expired }: ForeignRow): Effect {
  const row = value && { type: type as RowType, value, expiresAtMs };
  const { space, key } = decodeRowName(name);
  return { space, key, row, expired };
}

/** Returns the approximate size of an effect in a record or a message. */
export function bytesOf({ key, row }: Effect<Value>): number {
  return 32 + key.length + (row?.value.byteLength ?? 0);
}

/**
 * Whether a write of the row can count as growth of the data, which a node with a full disk or memory refuses. The
 * internal rows that deletes and flushes write never do.
 */
export function mayGrow({ space, key }: Pick<Effect, "space" | "key">): boolean {
  return !isCleanupSpace(space) && !(space === Space.System && isBookkeeping(key));
}

/**
 * Turns `outcome-unknown` into `unavailable`. Only a record that the unit depended on has an unknown outcome; the unit
 * itself has certainly done nothing.
 */
export function notDone(error: KvError): KvError {
  return error.code === "outcome-unknown" ? new KvError("unavailable", error.message, error.fields) : error;
}
