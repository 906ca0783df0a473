/** What a holder has from one grantor: names, rows that it has yet to write back, and the exchanges that carry both. */

import type { ClockReading } from "../../keyspace/context.ts";
import { groupOf } from "../../keyspace/groups.ts";
import { type Effect, isKeySpace, type RowName, rowName } from "../../keyspace/rows.ts";
import { assert } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { TextMap, TextSet } from "../../platform/text_map.ts";
import type { Ring } from "../../ring/ring.ts";
import { priorityOf } from "../pins.ts";
import { ForeignRows } from "./foreign_rows.ts";
import { GrantorClock } from "./grantor_clock.ts";
import { type GrantScope, isGroup, overlapping } from "./names.ts";
import { quarantineRefused, someKeysOf } from "./refused.ts";
import { bytesOf, compareMarks, NO_MARK, type SlotParts, STUCK_MS, toForeignRow } from "../slot.ts";
import type { Exchange, ExchangeReply, FetchReply, Mark, Outbox } from "../../../proto/gen/kv/v1/txn.ts";

/** The delay before an unanswered exchange is first sent again. It doubles each time, up to `RESEND_MS_MAX`. */
const RESEND_MS_MIN = 40;
const RESEND_MS_MAX = 320;
const OVERLOADED_RESEND_MS = 1500;
/** The delay before a refused ask is first repeated. It doubles each time, up to `BACKOFF_MS_MAX`. */
const BACKOFF_MS_MIN = 1;
const BACKOFF_MS_MAX = 16;
/**
 * How long a borrowed name may stay idle before it is returned to its grantor. A key that was used exactly once is
 * returned with its write-back.
 *
 * - `unused`: a key that no unit has used yet.
 * - `key`: a key that was used more than once.
 * - `groupOrAwaited`: a group, or a key that a blocking command has named.
 * - `overloaded`: replaces `groupOrAwaited` while this node's commits are very slow.
 */
const IDLE_MS = { unused: 250, key: 1000, groupOrAwaited: 10_000, overloaded: 30_000 };
/**
 * The interval of a holder's keep-alives, without which the grantor would recall its names. Unlike an exchange, a
 * keep-alive makes no record.
 */
const KEEP_ALIVE_MS = 5000;
/**
 * The interval at which a holding checks for idle names if it has only groups, and keys that blocking commands use.
 * Both are kept for long, and a hundred idle job queues have over a thousand holdings.
 */
const REST_MS = 250;
/**
 * The size up to which an exchange takes further records to write back. With one more record and its list of names, it
 * stays below the size limit of a message between nodes.
 */
export const EXCHANGE_BYTES = 2 << 20;
/** The most bytes that may await write-back to one grantor. Beyond this, units that write its keys wait. */
export const BACKLOG_BYTES_MAX = 1 << 20;
/** The limit on the total size of the names that a holder has from one grantor, or asks it for. */
export const NAME_BYTES_MAX = 256 << 10;
/**
 * The most bytes of a borrowed group's changes that may be held back by the rate limit `WRITE_BACKS` of holder.ts. With
 * more, they are written back to the grantor at once.
 */
const DEFERRED_BYTES_MAX = BACKLOG_BYTES_MAX / 4;
/** The most keys that a holding remembers as awaited by blocked clients. */
const AWAITED_MAX = 64;

/** The effects of one record of the holder on one grantor's rows. */
export interface Unsent {
  readonly position: Mark;
  readonly effects: readonly Effect[];
  /** Called once the grantor has applied these effects, or never will. */
  readonly delivered: () => void;
}

interface Use {
  count: number;
  atMs: number;
  /** Whether the name is a single key that the holder has not written, so that its cached pages still belong to it. */
  isUnwritten: boolean;
  /**
   * When a pin last kept the name from being returned, since its last use. The pinning unit may be between two
   * attempts.
   */
  pinnedMs?: number | undefined;
  /** Whether a blocking command has named the key, and so is likely to use it again. */
  isAwaited: boolean;
  /** The priority of the oldest recall of this name that a pin has held off. */
  recall?: number;
}

interface InFlight {
  readonly exchange: Exchange;
  /** The number of records from `#unsent` that the exchange carries. */
  readonly records: number;
  /** The ring at the time when the exchange was first sent. */
  readonly ring: Ring | undefined;
  resendMs: number;
  sentMs: number;
}

/**
 * The names that a holder has from one grantor, and its pending write-backs. This state is in memory only: a new owner
 * starts with no names, and its first complete exchange ends those of its predecessor.
 */
export class Holding {
  readonly rows: ForeignRows;
  readonly grantorClock: GrantorClock;
  /**
   * The names that units may use. Each is in the grantor's committed row for this holder, under this epoch, and none is
   * in `#leaving`.
   */
  readonly #inUse = new TextMap<Use>();
  /**
   * The names that are no longer used, each with an LSN. A name is returned once the holder's log has committed through
   * that LSN.
   */
  readonly #leaving = new TextMap<number>();
  /**
   * The names to ask the grantor for, each with its priority. Units that still wait renew their asks after each
   * exchange.
   */
  readonly #asks = new TextMap<number>();
  /**
   * The names of which a placeholder at the grantor pins a key, each with that placeholder's age. All are recalled, so
   * further exchanges follow, whose replies replace the entries.
   */
  readonly #kept = new TextMap<number>();
  /** The records whose effects the grantor has yet to acknowledge, in log order. */
  #unsent: Unsent[] = [];
  #unsentBytes = 0;
  /** Since when committed rows have waited for an exchange, or Infinity if none wait. */
  #waitingSinceMs = Infinity;
  /** Keys that a client may be blocked on at the grantor, until their next write. Only a hint. */
  readonly #awaited = new TextSet();
  /** The names in `#asks` that a blocking command has asked for. */
  readonly #awaitedAsks = new TextSet();
  #inFlight: InFlight | undefined;
  /**
   * The ID of this holder's last exchange that the grantor has applied, according to the grantor's last reply. The next
   * exchange builds on that state, and names it as `Exchange.base`.
   */
  #base = NO_MARK;
  /** Whether an exchange is due at once, even without rows or changes of names. */
  #isWanted = false;
  /** Whether some name in use may have a pending recall. */
  #hasRecalls = false;
  /** Whether a group has ever been granted here. While this is false, no name in use is a group. */
  #hasHadGroup = false;
  #backoffMs = 0;
  #askAtMs = 0;
  /** When this holding last sent an exchange or a keep-alive. */
  #spokeMs = 0;
  /**
   * The time until which `tick` may skip its search for idle names. It is above 0 only if no exchange is in flight, and
   * all names in use are groups, or keys that blocking commands use.
   */
  #restsUntilMs = 0;
  /** The grantor's last reply to an exchange, and when it came. */
  #reply: { readonly message: ExchangeReply; readonly atMs: number } | undefined;

  constructor(private readonly parts: SlotParts, readonly grantor: number) {
    this.rows = new ForeignRows(parts, grantor);
    this.grantorClock = new GrantorClock(parts, grantor);
  }

  /** Whether the holding has no names, asks or pending write-backs, and no exchange is due or in flight. */
  get isIdle(): boolean {
    return this.#inUse.size + this.#leaving.size + this.#asks.size + this.#unsent.length === 0 &&
      this.#inFlight === undefined && !this.#isWanted;
  }

  /** Whether the grantor has committed everything that this holder has written to its keys. */
  get isDelivered(): boolean {
    return this.#unsent.length === 0;
  }

  /** A description of the grantor's full disk (which one, and how full), or undefined if it has room. */
  get shortage(): string | undefined {
    return this.#reply?.message.shortage;
  }

  /** How full the grantor's memory budget is, as in `SlotOwner.memoryShare`. It is 0 unless the grantor is full. */
  get memoryShare(): number {
    return this.#reply?.message.memoryShare ?? 0;
  }

  /** Whether a large unit holds a name that the grantor refused in its last reply. */
  get isBehindLarge(): boolean {
    return this.#reply?.message.isBehindLarge === true;
  }

  get isBacklogged(): boolean {
    return this.#unsentBytes > BACKLOG_BYTES_MAX;
  }

  /** Whether this holder has a grant for the key, and so may read and write it. */
  has(key: RowName): boolean {
    return this.#inUse.has(key) || this.#groupUse(key) !== undefined;
  }

  /** Whether a unit of this age would overtake a placeholder at the grantor, by writing the borrowed key. */
  overtakes(key: RowName, age: number): boolean {
    if (this.#kept.size === 0) return false;
    return overlapping(this.#kept, key, this.parts.config).some((name) => this.#kept.get(name)! < age);
  }

  /** Records that a unit has used this key, which delays the return of its grant. */
  used(key: RowName, nowMs: number): void {
    countUse(this.#groupUse(key), nowMs);
    countUse(this.#inUse.get(key), nowMs);
  }

  #groupUse(key: RowName): Use | undefined {
    const group = this.#hasHadGroup ? groupOf(key, this.parts.config) : undefined;
    return group === undefined ? undefined : this.#inUse.get(group);
  }

  /**
   * Notes that a client may block on this borrowed key, as with `BLPOP`. Only a change at the grantor wakes that
   * client, so the key's next write is sent there as soon as it commits.
   */
  awaits(key: RowName): void {
    const use = this.#inUse.get(key);
    if (use !== undefined) use.isAwaited = true;
    else if (this.#asks.has(key)) this.#awaitedAsks.add(key);
    if (!this.#hasGroup() || this.#awaited.add(key).size <= AWAITED_MAX) return;
    this.#awaited.delete(this.#awaited.values().next().value!);
  }

  ask(name: GrantScope, priority: number): void {
    this.#asks.set(name, Math.min(priority, this.#asks.get(name) ?? Infinity));
  }

  /** Makes the next `flush` send an exchange, with all committed rows. */
  hurry(): void {
    this.#isWanted ||= this.#inFlight === undefined;
  }

  /**
   * Returns the bounds of the grantor's clock in Unix time. If the last reading is too old, it asks for a new one and
   * returns undefined.
   *
   * @param beganMs when the run began. A sliced run must not lose a reading by its own duration.
   */
  clock(nowMs: number, beganMs = nowMs): ClockReading | undefined {
    if (!this.grantorClock.isFresh(beganMs) && !this.grantorClock.readLocally(nowMs)) {
      if (!this.rows.expectsReply(nowMs)) this.hurry();
      return undefined;
    }
    return this.grantorClock.bounds(nowMs);
  }

  /**
   * Renews the reading of the grantor's clock before it is too old, if a group is borrowed from that grantor. A renewal
   * costs a record at the grantor, so it is done only if this node has a replica of the grantor's slot. Otherwise the
   * fetch of a new key brings a reading.
   */
  keepClockFresh(nowMs: number): void {
    const isDue = this.grantorClock.isAging(nowMs) && this.#hasGroup() && this.rows.hasReplica;
    if (isDue && !this.grantorClock.readLocally(nowMs)) this.hurry();
  }

  /** Takes the rows and the clock reading from a reply to a fetch. The holder must be using the key's grant. */
  fetched(reply: FetchReply, nowMs: number): void {
    this.rows.fetched(reply);
    this.grantorClock.fetched(reply, nowMs);
  }

  /** Queues the effects of a record for write-back, once the holder has appended that record. */
  wrote(record: Unsent): void {
    const last = this.#unsent.at(-1)?.position;
    const { epoch, number } = record.position;
    assert(last?.epoch !== epoch || last.number < number, "records are written back in the order of the log");
    this.#unsent.push(record);
    for (const effect of record.effects) {
      this.#unsentBytes += bytesOf(effect);
      const key = rowName(effect.space, effect.key);
      const use = this.#inUse.get(key);
      if (use !== undefined) use.isUnwritten = false;
      this.parts.pausedRuns.changed(key, this.grantor);
    }
    this.rows.wrote(record.effects, record.position.number);
    if (this.#awaited.size > 0) this.#hurryIfAwaited(record);
  }

  #hurryIfAwaited({ effects, position }: Unsent): void {
    const { owner, wake } = this.parts;
    const awaited = effects.filter(({ space, key }) => this.#awaited.delete(rowName(space, key)));
    const done = () => {
      this.#isWanted = true;
      return wake();
    };
    if (awaited.length > 0) owner.appender.whenCommitted(position.number, { done, failed: () => {} });
  }

  /** Drops the queued records from `fromLsn` on, which the holder's log has lost. None of them has been sent. */
  rejected(fromLsn: number): void {
    const kept = this.#unsent.filter(({ position }) => position.number < fromLsn);
    this.#unsent = [];
    this.#unsentBytes = 0;
    this.rows.forgetWrites();
    for (const record of kept) this.wrote(record);
  }

  recalled(wanted: GrantScope, priority: number, placeholderAge: number | undefined): void {
    const names = overlapping(this.#inUse, wanted, this.parts.config);
    // A former owner of this slot held the name. Any complete exchange ends that grant.
    if (names.length === 0 && overlapping(this.#leaving, wanted, this.parts.config).length === 0) {
      this.hurry();
    }
    for (const use of names.map((name) => this.#inUse.get(name)!)) {
      use.recall = Math.min(priority, use.recall ?? Infinity);
    }
    this.#hasRecalls ||= names.length > 0;
    if (placeholderAge !== undefined && names.length > 0) this.#kept.set(wanted, placeholderAge);
  }

  /**
   * Handles the grantor's offer: a name that it refused is free now. If nobody wants it any more, the next exchange
   * tells the grantor so.
   */
  offered(): void {
    this.#askAtMs = 0;
    this.#isWanted = true;
  }

  /** Whether the grantor, or the key's present holder, does not reply. */
  isStuck(key: RowName, nowMs: number): boolean {
    const isSilent = nowMs - (this.#inFlight?.exchange.sentMs ?? nowMs) >= this.parts.latency.scale(STUCK_MS);
    // Each poll of a batch asks for all its keys, so the lookup comes last.
    if (isSilent) return !this.has(key);
    if (this.#reply === undefined || this.#reply.message.overdue.length === 0 || this.has(key)) return false;
    return overlapping(
      new Map(this.#reply.message.overdue.map((name) => [readBinary(name), true])),
      key,
      this.parts.config,
    )
      .length > 0;
  }

  /** Since when rows of a group have waited for their turn to be written back, or Infinity if none wait. */
  get waitingSinceMs(): number {
    return this.#isWanted ? Infinity : this.#waitingSinceMs;
  }

  /**
   * Gives idle names back to the grantor, and writes committed changes back unless they can wait. It is called
   * periodically, so that many writes of one row share an exchange.
   */
  tick(nowMs: number): void {
    if (nowMs < this.#restsUntilMs && this.isDelivered && !this.#hasRecalls) return;
    if (this.#inFlight === undefined) this.#restsUntilMs = nowMs + REST_MS;
    if (this.#inUse.size > 0 && nowMs - this.#spokeMs >= KEEP_ALIVE_MS) {
      this.#spokeMs = nowMs;
      this.parts.send(this.parts.owner.slot, this.grantor, { $case: "keepAlive", keepAlive: {} });
    }
    const isCrowded = this.#nameBytes() > NAME_BYTES_MAX;
    const unusedMs = this.parts.latency.stretch(IDLE_MS.unused);
    const longMs = this.parts.latency.isOverloaded ? IDLE_MS.overloaded : IDLE_MS.groupOrAwaited;
    for (const [name, use] of this.#inUse) {
      const { count, atMs, pinnedMs = -Infinity } = use;
      const keyMs = count > 1 ? this.parts.latency.scale(IDLE_MS.key) : count === 1 ? 0 : unusedMs;
      const isLongLived = isGroup(name) || use.isAwaited;
      if (!isLongLived) this.#restsUntilMs = 0;
      const idleMs = isLongLived ? longMs : keyMs;
      if (!isCrowded && nowMs - atMs < idleMs) continue;
      if (this.parts.pins.keeps(name, this.grantor, Infinity)) use.pinnedMs = nowMs;
      else if (isCrowded || nowMs - pinnedMs >= unusedMs) this.#leave(name);
    }
    if (this.#inFlight === undefined && this.#isCommitted(this.#unsent[0]?.position.number ?? Infinity)) {
      this.#waitingSinceMs = Math.min(this.#waitingSinceMs, nowMs);
      if (this.#unsentBytes > DEFERRED_BYTES_MAX || !this.#hasGroup()) this.hurry();
    }
    // A holder that keeps a recalled name for an older unit shows that it is alive. A full disk may have room again.
    const keepsInTouch = this.#hasRecalls || this.shortage !== undefined || this.memoryShare > 0;
    if (keepsInTouch && nowMs - (this.#reply?.atMs ?? 0) >= STUCK_MS / 4) this.hurry();
    if (this.#inFlight !== undefined) this.#resendIfDue(this.#inFlight, nowMs);
  }

  #resendIfDue(inFlight: InFlight, nowMs: number): void {
    const { latency, ownership } = this.parts;
    // An overloaded grantor is only slow. A new ring may mean that it has failed over, and lost the exchange.
    const isQueued = latency.isOverloaded && ownership.ring === inFlight.ring;
    const waitMs = isQueued
      ? OVERLOADED_RESEND_MS
      : Math.max(inFlight.resendMs, latency.scale(RESEND_MS_MIN));
    if (nowMs - inFlight.sentMs < waitMs) return;
    inFlight.resendMs = Math.min(RESEND_MS_MAX, 2 * inFlight.resendMs);
    this.#send(inFlight, nowMs);
  }

  /** Starts an exchange if one is due and none is in flight. */
  flush(nowMs: number): void {
    if (this.#hasRecalls) this.#obeyRecalls();
    if (this.#inFlight !== undefined || (!this.#isWanted && this.#leaving.size + this.#asks.size === 0)) {
      return;
    }
    const staying = [...this.#leaving].filter(([, lsn]) => !this.#isCommitted(lsn)).map(([name]) => name);
    const isDue = this.#isWanted || staying.length < this.#leaving.size;
    const asks = isDue || nowMs >= this.#askAtMs ? this.#takeAsks() : [];
    if (!isDue && asks.length === 0) return;
    this.#isWanted = false;
    this.#waitingSinceMs = Infinity;
    const { records, more } = this.#committedRecords();
    if (!more && staying.length < this.#leaving.size) this.#assertCovered(records.length, staying);
    const exchange: Exchange = {
      id: { epoch: this.parts.owner.epoch, number: this.parts.nextExchange() },
      base: this.#base,
      records,
      more,
      keep: [...this.#inUse.keys(), ...staying].map(bytesFromBinary),
      asks,
      sentMs: nowMs,
    };
    this.#send(
      this.#inFlight = {
        exchange,
        records: records.length,
        ring: this.parts.ownership.ring,
        resendMs: RESEND_MS_MIN,
        sentMs: nowMs,
      },
      nowMs,
    );
  }

  /**
   * Asserts that no grant is returned while changes to its keys still await write-back, in the unsent records from
   * index `first` on. A former owner's records are all committed, so they are skipped.
   */
  #assertCovered(first: number, staying: readonly GrantScope[]): void {
    const names = new TextMap(staying.map((name) => [name, true]));
    for (const { position, effects } of this.#unsent.slice(first)) {
      if (position.epoch !== this.parts.owner.epoch) continue;
      for (const { space, key } of effects) {
        const name = rowName(space, key);
        const isKept = !isKeySpace(space) || this.has(name) ||
          overlapping(names, name, this.parts.config).length > 0;
        assert(isKept, "a name ends only when all its rows go home");
      }
    }
  }

  replied(message: ExchangeReply, nowMs: number): void {
    const { id, grant, position } = message;
    const inFlight = this.#inFlight;
    if (inFlight === undefined || grant === undefined || position === undefined) return;
    if (compareMarks(id, inFlight.exchange.id) !== 0) return;
    this.#inFlight = undefined;
    this.#reply = { message, atMs: nowMs };
    this.grantorClock.exchanged(message, nowMs);
    this.#base = grant.id ?? NO_MARK;
    this.rows.grantorReached(position);
    if (this.#kept.size > 0) this.#kept.clear();
    if (grant.lost) return this.#lose(message);
    for (const record of this.#deliver(inFlight.records)) {
      // Rows of a former owner belong to names that this one never had.
      const version = record.position.epoch === this.parts.owner.epoch ? grant.lsn : undefined;
      this.rows.writtenBack(record.effects, record.position.number, version);
    }
    assert(
      !this.isDelivered || !this.rows.hasUnacknowledged,
      "a row that its grantor lacks is in the outbox",
    );
    if (inFlight.exchange.more) this.#isWanted = true;
    else this.#adopt(inFlight.exchange, new TextSet(grant.names.map((name) => readBinary(name))), nowMs);
    // The placeholder's own writes may keep the name, at whichever slot they run.
    for (const { name, placeholderAge } of message.kept) {
      this.recalled(readBinary(name), priorityOf(placeholderAge + 1, 0), placeholderAge);
    }
  }

  /** Ends the names that the exchange has returned, and starts to use those that it was granted. */
  #adopt({ keep, asks }: Exchange, granted: TextSet, nowMs: number): void {
    const kept = new TextSet(keep.map((name) => readBinary(name)));
    const ended = [...this.#leaving.keys().filter((name) => !kept.has(name))];
    for (const name of ended) this.#leaving.delete(name);
    // More than the ended names' rows are dropped, because RENAME moves pages from one name to another.
    if (ended.length > 0) this.rows.clearCache((key) => this.#inUse.get(key)?.isUnwritten === true);
    const asked = asks.map(({ name }) => readBinary(name));
    for (const name of asked) {
      this.#asks.delete(name);
      const isAwaited = this.#awaitedAsks.delete(name);
      if (granted.has(name) && !kept.has(name)) {
        this.#hasHadGroup ||= isGroup(name);
        const isUnwritten = !isGroup(name) &&
          !(this.#hasHadGroup && kept.has(groupOf(name, this.parts.config) ?? name));
        this.#inUse.set(name, { count: 0, atMs: nowMs, isAwaited, isUnwritten });
      }
      assert(!this.#inUse.has(name) || !this.#leaving.has(name), "a name in use is not on its way home");
    }
    if (asked.every((name) => granted.has(name))) return void (this.#backoffMs = 0);
    this.#backoffMs = Math.min(BACKOFF_MS_MAX, Math.max(BACKOFF_MS_MIN, 2 * this.#backoffMs));
    this.#askAtMs = nowMs + this.#backoffMs;
    this.parts.clock.after(this.#backoffMs, this.parts.wake);
  }

  /**
   * Drops all names and quarantines the pending write-backs, because the grantor has lost data by a forced owner or an
   * unclean election.
   */
  #lose({ offsetMs }: ExchangeReply): void {
    const refused = this.#deliver(this.#unsent.length);
    this.parts.pausedRuns.abandonAll();
    this.#inUse.clear();
    this.#leaving.clear();
    this.rows.forgetWrites();
    this.rows.clearCache();
    if (refused.length === 0) return;
    const { grantor, parts } = this;
    const records = refused.map(({ position, effects }) => (
      { position, rows: effects.map((effect) => toForeignRow(effect, grantor)) }
    ));
    void quarantineRefused(
      parts,
      { grantor, holder: parts.owner.slot, offsetMs, records },
      () => someKeysOf(records),
    );
  }

  #deliver(count: number): Unsent[] {
    assert(count <= this.#unsent.length, "records that were sent had committed, so none is lost");
    const records = this.#unsent.splice(0, count);
    for (const { effects, delivered } of records) {
      for (const effect of effects) this.#unsentBytes -= bytesOf(effect);
      delivered();
    }
    assert(this.isDelivered === (this.#unsentBytes === 0), "the backlog counts the unsent records");
    return records;
  }

  #obeyRecalls(): void {
    for (const [name, { recall }] of this.#inUse) {
      if (recall !== undefined && !this.parts.pins.keeps(name, this.grantor, recall)) this.#leave(name);
    }
    this.#hasRecalls = this.#inUse.values().some(({ recall }) => recall !== undefined);
  }

  #leave(name: GrantScope): void {
    const { owner: { appender }, wake } = this.parts;
    this.#inUse.delete(name);
    this.parts.pausedRuns.changed(name, this.grantor);
    // Records that only read the name count too: they must not commit after another slot has changed it.
    this.#leaving.set(name, appender.pendingLsn);
    appender.whenCommitted(appender.pendingLsn, { done: wake, failed: wake });
  }

  /**
   * Whether the holder's log has committed through the LSN. After the log has lost records, an LSN may lie beyond its
   * end; it then counts once the whole log has committed.
   */
  #isCommitted(lsn: number): boolean {
    const { owner } = this.parts;
    if (lsn <= owner.committedLsn) return true;
    const isAllCommitted = owner.idle && owner.state !== "closed";
    return lsn < Infinity && isAllCommitted;
  }

  /** Returns the asks for the next exchange: the oldest that fit, and that overlap no name which is being returned. */
  #takeAsks(): Exchange["asks"] {
    if (this.#asks.size === 0) return [];
    const asks: Exchange["asks"] = [];
    let bytes = this.#nameBytes() - bytesOfNames(this.#asks);
    for (const [name, priority] of [...this.#asks].sort(([, a], [, b]) => a - b)) {
      if (this.#inUse.has(name)) this.#asks.delete(name);
      else if (
        overlapping(this.#leaving, name, this.parts.config).length === 0 &&
        (bytes += name.length) <= 2 * NAME_BYTES_MAX
      ) {
        asks.push({ name: bytesFromBinary(name), priority });
      }
    }
    return asks;
  }

  #nameBytes(): number {
    return bytesOfNames(this.#inUse) + bytesOfNames(this.#leaving) + bytesOfNames(this.#asks);
  }

  #hasGroup(): boolean {
    for (const name of this.#inUse.keys()) if (isGroup(name)) return true;
    return false;
  }

  /**
   * Returns the committed records for the next exchange, and whether more remain. A row that several of them wrote goes
   * with the last one only.
   */
  #committedRecords(): { readonly records: Outbox[]; readonly more: boolean } {
    const committed = this.#unsent.filter(({ position }) => position.number <= this.parts.owner.committedLsn);
    let bytes = 0;
    const taken = committed.filter(({ effects }, i) =>
      (bytes += effects.reduce((sum, effect) => sum + bytesOf(effect), 0)) <= EXCHANGE_BYTES || i === 0
    );
    const last = new TextMap<Effect>();
    for (const { effects } of taken) {
      for (const each of effects) last.set(rowName(each.space, each.key), each);
    }
    const records = taken.map(({ position, effects }) => {
      const net = effects.filter((effect) => last.get(rowName(effect.space, effect.key)) === effect);
      return { position, rows: net.map((effect) => toForeignRow(effect, this.grantor)) };
    });
    return { records, more: taken.length < committed.length };
  }

  #send(inFlight: InFlight, nowMs: number): void {
    assert(inFlight === this.#inFlight, "one exchange is in flight");
    inFlight.sentMs = nowMs;
    this.#spokeMs = nowMs;
    this.#restsUntilMs = 0;
    const exchange = { ...inFlight.exchange, sentMs: nowMs };
    this.parts.send(this.parts.owner.slot, this.grantor, { $case: "exchange", exchange });
  }
}

function countUse(use: Use | undefined, nowMs: number): void {
  if (use === undefined) return;
  use.count++;
  use.atMs = nowMs;
  use.pinnedMs = undefined;
}

function bytesOfNames(names: ReadonlyMap<GrantScope, unknown>): number {
  let bytes = 0;
  if (names.size > 0) { for (const { length } of names.keys()) bytes += length; }
  return bytes;
}
