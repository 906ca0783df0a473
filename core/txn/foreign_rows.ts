/** A holder's view of one grantor's rows: its own writes, then this node's replica or a cache of fetched rows. */

import { type Effect, type RowName, rowName, Space } from "../keyspace/rows.ts";
import { decodeUint, NUMBER_BYTES } from "../keyspace/tree/page.ts";
import { ID_BYTES, pageName } from "../keyspace/tree/pages.ts";
import { bytesFromBinary } from "../platform/bytes.ts";
import type { AppendedRow } from "../replication/appender.ts";
import { bytesOf, fromForeignRow, isFileFree, type SlotParts } from "./slot.ts";
import type { FetchReply, Mark } from "../../proto/gen/kv/v1/txn.ts";

/** A fetch without a reply is sent again after this time. */
const REFETCH_MS = 100;
/** Likewise one whose reply was of no use, as when the row's file was locked. Within a node, a retry at once would never yield. */
const RETRY_MS = 2;
/** With a missing page come so many that are likely to be read next. */
const UPCOMING_MAX = 256;
/** So many lookups fetch only their own page: enough for one path through a large tree. */
const PLAIN_LOOKUPS = 4;
/** With this much in the cache, no more pages are fetched on a guess. */
const GUESSING_BYTES_MAX = 16 << 20;

/** Valid only for keys whose names are in use: nobody else changes those. */
export class ForeignRows {
  /** The grantor's position at its last reply to an exchange. An older state may lack a grant or a write-back. */
  grantorLsn = 0;
  /** About what the cache takes. */
  cachedBytes = 0;
  /** Rows that the grantor has not acknowledged, each with the LSN of its last write in the holder's log. */
  readonly #written = new Map<RowName, { readonly effect: Effect; readonly lsn: number }>();
  readonly #cache = new Map<RowName, AppendedRow>();
  /** When each was last asked for. */
  readonly #fetching = new Map<RowName, number>();
  /** The pages that were fetched for a lookup, not for a scan, since the cache was empty. */
  #lookups = 0;
  /** When the last fetch was sent, unless a reply has come since. */
  #unansweredMs = -Infinity;

  constructor(private readonly parts: SlotParts, private readonly grantor: number) {}

  /**
   * The row, or undefined while it is being fetched. A row that has not been written back has no version yet: its
   * `changedLsn` is Infinity.
   *
   * @param of the key that the row belongs to
   */
  read(space: number, key: string, of: RowName, upcoming?: () => Iterable<string>): AppendedRow | undefined {
    const name = space === Space.Pages ? rowName(space, key) : of;
    const written = this.#written.get(name);
    if (written !== undefined) {
      return { row: written.effect.row, changedLsn: Infinity, pendingLsn: written.lsn };
    }
    const found = this.#cache.get(name) ?? this.#fromReplica(space, key);
    if (found === undefined) this.#fetch(name, of, upcoming);
    return found;
  }

  /** Whether the reply to a fetch is due. */
  expectsReply(nowMs: number): boolean {
    return nowMs - this.#unansweredMs < REFETCH_MS;
  }

  isUnacknowledged(name: RowName): boolean {
    return this.#written.has(name);
  }

  wrote(effects: readonly Effect[], lsn: number): void {
    for (const effect of effects) this.#written.set(rowName(effect.space, effect.key), { effect, lsn });
  }

  /** @param version that the grantor gave the rows; undefined: they are not to be cached */
  writtenBack(effects: readonly Effect[], lsn: number, version: number | undefined): void {
    for (const effect of effects) {
      const name = rowName(effect.space, effect.key);
      if (this.#written.get(name)?.lsn === lsn) this.#written.delete(name);
      if (version === undefined || this.hasReplica) this.#cache.delete(name);
      else this.#keep(effect, version);
    }
  }

  grantorReached(position: Mark): void {
    this.grantorLsn = position.number;
    this.parts.commitThrough(this.grantor, position);
  }

  /** Takes fetched rows, unless they were read before the grantor's last reply. The key's name must be in use. */
  fetched({ rows, lsn }: FetchReply): void {
    this.#unansweredMs = -Infinity;
    if (lsn >= this.grantorLsn) { for (const row of rows) this.#keep(fromForeignRow(row), row.changedLsn); }
    const sentMs = this.parts.clock.monotonicMs() + RETRY_MS - REFETCH_MS;
    for (const name of this.#fetching.keys()) {
      if (this.#cache.has(name)) this.#fetching.delete(name);
      else this.#fetching.set(name, sentMs);
    }
  }

  forgetWrites(): void {
    this.#written.clear();
  }

  clearCache(): void {
    this.#cache.clear();
    this.#fetching.clear();
    this.cachedBytes = this.#lookups = 0;
  }

  /**
   * Pages with numbers near this one's, twice as many with each lookup that misses. Every miss costs a command one more run,
   * so one that looks up thousands of members must not fetch their pages one by one.
   */
  #neighbours(page: string): string[] {
    const count = Math.min(2 ** (++this.#lookups - PLAIN_LOOKUPS), UPCOMING_MAX);
    if (count <= 1 || this.cachedBytes > GUESSING_BYTES_MAX) return [];
    const [id, number] = [page.slice(0, ID_BYTES), decodeUint(page, ID_BYTES, NUMBER_BYTES)];
    return Array.from({ length: count }, (_, i) => pageName(id, number - number % count + i));
  }

  #keep(effect: Effect, changedLsn: number): void {
    this.#cache.set(rowName(effect.space, effect.key), { row: effect.row, changedLsn, pendingLsn: 0 });
    this.cachedBytes += bytesOf(effect);
  }

  /** Whether this node has the grantor's slot, whole and recent enough. */
  get hasReplica(): boolean {
    const { committedLsn, fuzzyThroughLsn, damage, busy } = this.parts.engine.slot(this.grantor);
    return committedLsn >= this.grantorLsn && committedLsn >= fuzzyThroughLsn && damage === undefined &&
      busy === undefined;
  }

  #fromReplica(space: number, key: string): AppendedRow | undefined {
    const { engine } = this.parts;
    if (!this.hasReplica || !isFileFree(engine, key, "read")) return undefined;
    const entry = engine.readRow(this.grantor, space, key);
    const row = entry && { type: entry.type, value: entry.value, expiresAtMs: entry.expiresAtMs };
    return { row, changedLsn: entry?.version ?? engine.changedLsn(this.grantor, space, key), pendingLsn: 0 };
  }

  #fetch(name: RowName, of: RowName, upcoming: (() => Iterable<string>) | undefined): void {
    const { clock, send, owner } = this.parts;
    const nowMs = clock.monotonicMs();
    if (nowMs - (this.#fetching.get(name) ?? -Infinity) < REFETCH_MS) return;
    this.#fetching.set(name, nowMs);
    const likely = name.charCodeAt(0) === Space.Pages ? upcoming?.() ?? this.#neighbours(name.slice(1)) : [];
    const others = Iterator.from(likely).take(UPCOMING_MAX).map((page) => name[0] + page);
    const rows = [name, ...others.filter((other) => other !== name && !this.#cache.has(other))].map(
      bytesFromBinary,
    );
    const asked = { key: bytesFromBinary(of), rows, epoch: owner.epoch, sentMs: this.#unansweredMs = nowMs };
    send(owner.slot, this.grantor, { $case: "fetch", fetch: asked });
  }
}
