/** What the client of a watch sees: which rows, and in which form. */

import { listedEntry } from "./listed.ts";
import { flattened } from "./paged_strings.ts";
import { databaseRefusal } from "../acl/rights.ts";
import { attaches, isAttached } from "../keyspace/session_rows.ts";
import { isBookkeeping } from "../keyspace/stamps.ts";
import {
  ALL_HIGH_DATABASES,
  type Effect,
  keyOfName,
  type RowName,
  rowName,
  RowType,
  Space,
  spaceOfName,
} from "../keyspace/rows.ts";
import { bytesFromBinary, readBinary } from "../platform/bytes.ts";
import { KvError } from "../platform/errors.ts";
import { KEY_BYTES_MAX } from "../platform/limits.ts";
import type { Caller } from "../platform/ports.ts";
import { firstWhere } from "../platform/search.ts";
import {
  ALL_LOW_DATABASES,
  checkDatabase,
  isDatabase,
  isHighDatabase,
  spaceNumber,
} from "../platform/spaces.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import type { Engine } from "../storage/engine.ts";
import type { Entry } from "../storage/entries/entries.ts";
import { effectsOf } from "../storage/log/effects.ts";
import type { LogRecord } from "../storage/log/record.ts";
import type { Change, ListedEntry, WatchRequest } from "../../proto/gen/kv/v1/kv.ts";

const KEY_SPACES = [...ALL_LOW_DATABASES, Space.System];

const EMPTY = new Uint8Array(0);

interface ViewParts {
  readonly engine: Engine;
}

/**
 * Selects and converts rows for one client, as its first request has asked. It knows nothing of the watch's progress.
 */
export class WatchView {
  /** The range that the caller's rights were checked for. No key outside it is ever sent. */
  readonly from: string;
  readonly until: string;
  readonly anyOrder: boolean;
  /** Whether the client has declared that it understands keys of other types than strings, such as hashes and lists. */
  readonly #types: boolean;
  /** Whether the client gets collections as they are stored, with their pages. A backup does. */
  readonly pages: boolean;
  /** Whether the client stores its positions, to resume from them in another process. */
  readonly isResumable: boolean;
  /** Whether the client watches all Redis databases from 16 up, in addition to the namespaces that `spaces` lists. */
  readonly hasHighDatabases: boolean;
  /**
   * The namespaces of rows, such as databases, that the client watches. There are several only if it takes the existing
   * keys in no particular order.
   */
  readonly spaces: readonly number[];

  /** Throws if the request is invalid, or the caller may not read its range. */
  constructor(private readonly parts: ViewParts, private readonly caller: Caller, request: WatchRequest) {
    const { from, until, anyOrder, types, db = 0, rows, pages } = request;
    const refusal = this.caller.refusalOfAll(from, until) ?? databaseRefusal(caller, db);
    if (refusal !== undefined) throw refusal;
    this.from = boundOf(from);
    this.until = boundOf(until);
    this.anyOrder = anyOrder;
    this.#types = types === true || rows === true;
    if (rows && !anyOrder) {
      throw new KvError("invalid", "a watch of all databases must take its keys in any order");
    }
    // A page does not tell whose it is, so only the right to read all keys covers it.
    if (pages && !(rows && this.from <= "\0" && this.until === "")) {
      throw new KvError("invalid", "a watch of pages must cover all keys of all databases");
    }
    this.pages = pages === true;
    this.isResumable = request.resumable === true && !this.pages;
    this.hasHighDatabases = rows === true;
    checkDatabase(db);
    this.spaces = !rows ? [db] : pages ? [...KEY_SPACES, Space.Pages] : KEY_SPACES;
  }

  get isOneKey(): boolean {
    return this.until === `${this.from}\0`;
  }

  /** Whether a flush has removed keys of the slot whose deletes are not in its log yet. */
  awaitsSweep(slot: number): boolean {
    return this.spaces.some((space) => this.parts.engine.slot(slot).floorOf(space) > 0);
  }

  /** Whether any of these sorted rows may be visible. See {@link isVisible}. */
  seesAny(below: string | undefined, sorted: readonly RowName[]): boolean {
    // The names of the high databases sort last. A watch that is woken in vain only reports its position.
    if (this.hasHighDatabases && sorted.at(-1)?.startsWith(ALL_HIGH_DATABASES)) return true;
    return this.spaces.some((space) => {
      const from = rowName(space, this.pages ? "" : this.from || "\0");
      const first = sorted[firstWhere(sorted.length, (at) => sorted[at]! >= from)];
      return first !== undefined && spaceOfName(first) === space &&
        this.isVisible(below, space, keyOfName(first));
    });
  }

  /**
   * Whether a change of this row must be sent: the client watches its key, and the initial listing may already have
   * passed it.
   *
   * @param below the key at which that listing continues, or undefined once it is complete
   */
  isVisible(below: string | undefined, space: number, key: string): boolean {
    const isWatched = this.spaces.includes(space) || (this.hasHighDatabases && isHighDatabase(space));
    if (!isWatched || !this.isInRange(key)) return false;
    return this.anyOrder || below === undefined || key < below;
  }

  isInRange(key: string): boolean {
    // Only a backup gets the empty key.
    if (key === "") return this.pages && this.caller.refusal("read", EMPTY) === undefined;
    return key >= this.from && (this.until === "" || key < this.until);
  }

  /** Whether the listing leaves out this committed row. A backup has no keys of sessions: nothing would delete them. */
  leavesOut(slot: number, space: number, key: string): boolean {
    return this.pages && isDatabase(space) && isAttached(this.parts.engine, slot, space, key);
  }

  /** The record's effects for this client. For a backup, a put in a session deletes the key: see {@link leavesOut}. */
  effectsOf(record: LogRecord): readonly Effect[] {
    const effects = effectsOf(record);
    if (!this.pages || !attaches(effects)) return effects;
    return effects.map(({ space, key }) => ({ space, key, row: undefined, expired: false }));
  }

  /** Throws if the client takes only strings, in any order, and the slot has other data. */
  checkReadable(slot: number): void {
    if (this.anyOrder && !this.#types) checkOnlyStrings(this.parts.engine, slot);
  }

  /**
   * Converts an effect to the change that the client gets. A client that knows only strings hears that a collection's
   * key is deleted: it may have held a string before.
   */
  changeOf({ space, key, row: stored, expired }: Effect, version: number, owner: SlotOwner): Change {
    const row = stored && this.shown(owner.slot, space, key, { ...stored, version });
    const where = wireSpace(space);
    if (row === undefined || !this.shows(row.type)) {
      return {
        key: bytesFromBinary(key),
        value: EMPTY,
        version,
        deleted: true,
        expired,
        ttlMs: 0,
        space: where,
      };
    }
    const entry = this.entryOf(key, row, owner);
    return Object.assign(entry, { deleted: false, expired: false, space: where });
  }

  /**
   * Converts a row to an entry of the listing. A backup also gets the expiry time itself, since it may read the reply
   * much later.
   */
  entryOf(key: string, row: Entry, owner: SlotOwner): ListedEntry {
    const { expiresAtMs } = row;
    const entry = listedEntry(key, row, owner.wireTtlMs(expiresAtMs), this.pages);
    return this.pages && expiresAtMs !== 0 ? { ...entry, expiresAtMs } : entry;
  }

  /** The row as this client gets it. */
  shown(slot: number, space: number, key: string, row: Entry): Entry {
    return this.pages ? row : flattened(this.parts.engine, { slot, space, key }, row);
  }

  shows(type: RowType): boolean {
    return type === RowType.String || this.#types;
  }
}

/** A range bound as a binary string. It is kept and echoed for every slot, so its length is limited. */
export function boundOf(bytes: Uint8Array): string {
  // The range of a single key ends at that key plus one byte.
  if (bytes.length <= KEY_BYTES_MAX + 1) return readBinary(bytes);
  const message = `a bound of the watch has ${bytes.length} bytes; keys have at most ${KEY_BYTES_MAX}`;
  throw new KvError("too-large", message);
}

/** The number that stands for a space on the wire; undefined for database 0. */
export function wireSpace(space: number): number | undefined {
  return space === 0 ? undefined : spaceNumber(space);
}

/**
 * Throws if the slot has anything but strings in database 0. An unordered watch serves to copy a slot, and the copy
 * must not silently lack data.
 */
function checkOnlyStrings(engine: Engine, slot: number): void {
  const { keys, collections } = engine.slot(slot);
  if (engine.rowInfo(slot, 0, "") !== undefined) throw unreadable(slot, "an empty key");
  const hasFunctions = engine.scans.rowKeys(slot, Space.System).some((key) => !isBookkeeping(key));
  if (collections === 0 && keys === engine.rowCount(slot, 0) && !hasFunctions) return;
  throw unreadable(slot, "Redis collections, databases or functions");
}

function unreadable(slot: number, what: string): KvError {
  const message = `slot ${slot} has ${what}, which a watch in any order would leave out; ` +
    "set `types` or `rows` in the request";
  return new KvError("forbidden", message, { slot });
}
