/** Rows: the unit of storage. A row is named by its slot, its space and its key, and has a type. */

import { readBinary } from "../platform/bytes.ts";
import { HIGH_CODE, isDatabase, isHighDatabase, spaceCode, spaceWithCode } from "../platform/spaces.ts";

/** The internal spaces, which no request can name. Their codes are stored. The other spaces are Redis' databases. */
export const Space = {
  /** Pages of collections. They lie in the slot of their collection's key. */
  Pages: spaceWithCode(16),
  /** Subtrees of deleted collections, until their pages have been deleted. */
  Garbage: spaceWithCode(17),
  /** The reply to the last write batch of each client ID; and the last published messages. */
  Replies: spaceWithCode(18),
  /** The grants that this slot has given to other slots, by holder. */
  Grants: spaceWithCode(19),
  /** Effects on keys of other slots that have not been written back, by LSN. */
  Outbox: spaceWithCode(20),
  /** Cluster-wide state of commands, such as the libraries of `FUNCTION LOAD`. Its keys hash to slots like a database's. */
  System: spaceWithCode(21),
  /** The changes of large units, which commit in parts. They wait here until the slots of their keys have them. */
  Staged: spaceWithCode(22),
  /** One timer for each hash with TTLs on fields, in the hash's slot. It expires with the first of those fields. */
  Timers: spaceWithCode(23),
  /** The slot's latest terms, which tell its log from those of other histories. */
  Terms: spaceWithCode(24),
  /**
   * A row here marks a key as a lock: see `lock_marks.ts`. It counts only while both rows have the same version.
   */
  Locks: spaceWithCode(25),
  /** One row for each database with flushed keys that are not deleted yet. It hides those keys: see `floors.ts`. */
  Floors: spaceWithCode(26),
  /** The clients' sessions, and their members: see `session_rows.ts`. */
  Sessions: spaceWithCode(27),
  /** A row here marks a key as one of a session. It counts only while both rows have the same version. */
  Attached: spaceWithCode(28),
} as const;

/** The types of rows. Their numbers are stored on disk. Rows outside the databases have the type `String`. */
export const RowType = {
  String: 0,
  Hash: 1,
  List: 2,
  Set: 3,
  SortedSet: 4,
  Stream: 5,
  PagedString: 6,
  Json: 7,
  Bloom: 8,
} as const;
export type RowType = typeof RowType[keyof typeof RowType];

/** The types that Redis has from modules, in the order of their numbers. `modules/types.ts` has a row for each. */
const MODULE_TYPE_NAMES = ["ReJSON-RL", "MBbloom--"] as const;
export type ModuleTypeName = typeof MODULE_TYPE_NAMES[number];

/** The names that Redis' `TYPE` returns, indexed by {@link RowType}. */
export const TYPE_NAMES = [
  "string",
  "hash",
  "list",
  "set",
  "zset",
  "stream",
  "string",
  ...MODULE_TYPE_NAMES,
] as const;

/** The type that native calls give a paged string whose value they do not carry. */
export const LONG_STRING = "long-string";

/**
 * Like {@link TYPE_NAMES}, but a paged string has its own name. It is for rows that are passed on as stored, or without
 * their content.
 */
export const STORED_TYPE_NAMES = TYPE_NAMES.map((name, type) =>
  type === RowType.PagedString ? LONG_STRING : name
);

/** Whether the type is one that Redis has from a module. */
export function isModuleType(type: RowType): boolean {
  return type > RowType.PagedString;
}

/** Like {@link isModuleType}, for the name of a type. */
export function isModuleTypeName(name: string): name is ModuleTypeName {
  return MODULE_TYPE_NAMES.some((each) => each === name);
}

/**
 * Whether a key of this type can exist without any element, as a stream can. Other collections are deleted with their
 * last one.
 */
export function mayBeEmpty(type: RowType): boolean {
  return type === RowType.Stream || isModuleType(type);
}

/** Whether users see a row of this type as a string. */
export function isString(type: RowType): boolean {
  return type === RowType.String || type === RowType.PagedString;
}

/** What is known of a row without reading its value. */
export interface RowHead {
  readonly type: RowType;
  /** The time at which the row expires, or 0 if it has no TTL. */
  readonly expiresAtMs: number;
}

/** A row with its value. Within a run, the value of a collection may be a draft: see `drafts.ts`. */
export interface Row<V = Uint8Array> extends RowHead {
  /** The row's value, which is never modified in place. */
  readonly value: V;
}

/** What a node knows of a key's recent use. */
export interface KeyUse {
  readonly idleMs: number;
  /** How often the key is used, from 0 to 255 on a logarithmic scale. */
  readonly frequency: number;
}

/** A change of one row. Here `expiresAtMs` goes by the clock of the row's slot. */
export interface Effect<V = Uint8Array> {
  readonly space: number;
  /** The row's key, as a binary string. */
  readonly key: string;
  /** The new row, or undefined if the row is deleted. */
  readonly row: Row<V> | undefined;
  /** True if the row is deleted because its TTL has elapsed, or because it is evicted. */
  readonly expired: boolean;
}

/**
 * A row that lists a collection's discarded pages for background deletion. It goes into `Space.Garbage`, in the slot of
 * the collection's key.
 */
export interface Garbage {
  readonly name: string;
  readonly value: Uint8Array;
}

/**
 * A row's space and key as one binary string, for maps and messages: the code of the space, for a high database its
 * number in two bytes, and then the key.
 */
export type RowName = string;

/**
 * The bits of the first byte of a {@link RowName} that hold the code of the row's space. Delegation uses the other
 * bits.
 */
export const CODE_MASK = 0x1f;

/**
 * The prefix that the names of all rows in the databases from 16 up share. A command on all databases reserves all
 * their keys by this one prefix, instead of one for each database.
 */
export const ALL_HIGH_DATABASES: RowName = String.fromCharCode(HIGH_CODE);

/** The name of a row within its slot. */
export function rowName(space: number, key: string): RowName {
  if (isHighDatabase(space)) return String.fromCharCode(HIGH_CODE, space >> 8, space & 0xff) + key;
  return String.fromCharCode(spaceCode(space)) + key;
}

/** Returns the index at which the key begins in a row's name, after the bytes that encode its space. */
export function keyStartIn(name: RowName): number {
  return (name.charCodeAt(0) & CODE_MASK) === HIGH_CODE ? 3 : 1;
}

/** Returns the space (a database or an internal namespace) that a row's name begins with. */
export function spaceOfName(name: RowName): number {
  const code = name.charCodeAt(0) & CODE_MASK;
  return code === HIGH_CODE ? name.charCodeAt(1) << 8 | name.charCodeAt(2) : spaceWithCode(code);
}

/** Returns the key in a row's name, without the leading bytes that encode its space. */
export function keyOfName(name: RowName): string {
  return name.slice(keyStartIn(name));
}

/** The space and the key of a name that has come in a message. */
export function decodeRowName(name: Uint8Array): { readonly space: number; readonly key: string } {
  const code = name[0]!;
  if (code === HIGH_CODE) return { space: name[1]! << 8 | name[2]!, key: readBinary(name, 3) };
  return { space: spaceWithCode(code), key: readBinary(name, 1) };
}

/** Whether rows of this space lie in the slot that their key hashes to. Only these can be delegated. */
export function isKeySpace(space: number): boolean {
  return isDatabase(space) || space === Space.System;
}

/** Whether rows of this space only note what is to be deleted. Writing them does not count as adding data. */
export function isCleanupSpace(space: number): boolean {
  return space === Space.Garbage || space === Space.Timers;
}

/**
 * Clamps an expiry time to what a row can store. 0 would mean no TTL, and programs write "for ever" as a time beyond
 * 2^53 ms.
 */
export function storableExpiry(atMs: number): number {
  return Math.min(Math.max(1, Math.ceil(atMs)), Number.MAX_SAFE_INTEGER);
}
