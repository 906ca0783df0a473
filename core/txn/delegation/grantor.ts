/** A slot as the grantor: it delegates its keys to other slots, applies what they write back, and recalls them. */

import { databaseOfFloor, isRaisedFloor } from "../../keyspace/floors.ts";
import {
  decodeRowName,
  type Effect,
  isKeySpace,
  keyOfName,
  type RowName,
  rowName,
  RowType,
  Space,
  spaceOfName,
} from "../../keyspace/rows.ts";
import { assert, known } from "../../platform/assert.ts";
import { bytesFromBinary, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import { distinct, TextMap, TextSet } from "../../platform/text_map.ts";
import { packedKey } from "../../storage/packed_key.ts";
import {
  type GrantScope,
  intersects,
  isGroup,
  isPrefix,
  type KeyRange,
  NameMap,
  overlapping,
  prefixName,
} from "./names.ts";
import {
  bytesOf,
  committedRow,
  compareMarks,
  isFileFree,
  isLeftUnread,
  NO_MARK,
  type NodeParts,
  type SlotParts,
  STUCK_MS,
  toForeignRow,
  viewOfForeignRow,
} from "../slot.ts";
import { notBeforeMs, timesOf } from "./grantor_clock.ts";
import {
  type Exchange,
  type ExchangeReply,
  type Fetch,
  type ForeignRow,
  Grant,
  type KeptName,
} from "../../../proto/gen/kv/v1/txn.ts";
import { shareIfFull } from "../../storage/memory_budget.ts";
import { hostSlotOf, isLargeHolder } from "./holder_numbers.ts";

/** The interval at which a recall is repeated while a unit waits for the key. */
const RECALL_MS = 10;
/**
 * How long a refused ask (a wish) keeps younger asks away from its name. Its holder repeats the ask sooner than this.
 */
const WISH_MS = 100;
/**
 * A grantor recalls the names of a holder that has been silent for this long. It is longer than a holder keeps an idle
 * name.
 */
const SILENT_MS = 12_000;
/** A reply to a fetch ends after the row that takes it to this size. */
export const FETCHED_BYTES = 512 << 10;

const NO_GRANT: Grant = { id: NO_MARK, through: NO_MARK, names: [], lost: false, lsn: 0 };

/**
 * The grant of one name (a key or group) to one holder. It lasts from the record that grants it until the record that
 * ends it has committed.
 */
export interface Delegation {
  readonly name: GrantScope;
  readonly holder: number;
  readonly startLsn: number;
  /** The LSN of the record that ends the delegation, or Infinity while no such record has been appended. */
  endLsn: number;
  /**
   * When the name was last recalled. `priority` is the oldest priority of all its recalls, which a younger recall must
   * not replace.
   */
  recalledMs: number;
  priority: number;
  /** Since when the name has been recalled continuously: with no pause of a second, and no exchange from its holder. */
  wantedSinceMs: number;
}

/** Whether the delegation has been recalled in vain for long enough that its holder is probably unavailable. */
export function isOverdue(
  { endLsn, recalledMs, wantedSinceMs }: Delegation,
  { latency }: NodeParts,
): boolean {
  return endLsn === Infinity && recalledMs - wantedSinceMs >= latency.scale(STUCK_MS);
}

/**
 * Whether the delegation's holder is a large unit that is still alive. That may take long, so waiters extend their
 * deadlines.
 */
export function isAtLargeUnit(delegation: Delegation, parts: NodeParts): boolean {
  return isLargeHolder(delegation.holder, parts.config.msn) && delegation.endLsn === Infinity &&
    !isOverdue(delegation, parts);
}

/** The oldest refused ask for a name. It keeps the asker's place, so that no younger ask gets the name first. */
interface Wish {
  readonly holder: number;
  readonly priority: number;
  readonly untilMs: number;
  isOffered: boolean;
}

/**
 * Lends one slot's keys to other slots. The grants are rows of the slot, so they survive failovers; this class indexes
 * them by name.
 */
export class Grantor {
  /**
   * The LSN of the last record in which this slot has stored collection pages for a large unit. Such pages arrive in
   * several records, so the slot's state before this LSN may have half a collection.
   */
  partialLsn = 0;
  /**
   * The delegations of each name. Where names overlap, all their open delegations (`endLsn` is Infinity) have the same
   * holder.
   */
  readonly #delegations = new NameMap<Delegation[]>();
  /**
   * When each holder was last heard from, by a logged exchange or a keep-alive, and the epoch of its last logged
   * exchange.
   */
  readonly #heard = new Map<number, { readonly epoch: number; readonly atMs: number }>();
  readonly #wishes = new NameMap<Wish>();

  constructor(private readonly parts: SlotParts) {
    for (const key of [...parts.engine.scans.rowKeys(parts.owner.slot, Space.Grants)]) {
      const holder = Number(key);
      const { id = NO_MARK, names } = this.#grantOf(holder);
      this.#heard.set(holder, { epoch: id.epoch, atMs: parts.clock.monotonicMs() });
      for (const name of names) this.#add(readBinary(name), holder, 0);
    }
  }

  get isEmpty(): boolean {
    return this.#delegations.size === 0;
  }

  /**
   * Returns a delegation that covers the key in the appended or the committed state. While there is one, only its
   * holder may use the key.
   */
  delegationOf(key: RowName): Delegation | undefined {
    if (this.#delegations.size === 0) return undefined;
    return this.#overlapping(key).findLast((delegation) => !this.hasEnded(delegation));
  }

  /** The delegations that may cover keys of the range. */
  delegationsIn(range: KeyRange): Delegation[] {
    return [...this.#delegations].flatMap(([name, delegations]) =>
      intersects(name, range) ? delegations : []
    );
  }

  hasEnded({ endLsn }: Delegation): boolean {
    return endLsn <= this.parts.owner.committedLsn;
  }

  /** Asks the holder to return the name, unless it was already asked within `everyMs` for a unit at least as old. */
  recall(delegation: Delegation, priority: number, everyMs = this.parts.latency.scale(RECALL_MS)): void {
    const { clock, send, owner, pins } = this.parts;
    const nowMs = clock.monotonicMs();
    const silentMs = nowMs - delegation.recalledMs;
    if (delegation.endLsn < Infinity || (silentMs < everyMs && priority >= delegation.priority)) return;
    if (silentMs > STUCK_MS) delegation.wantedSinceMs = nowMs;
    delegation.priority = Math.min(priority, delegation.priority);
    delegation.recalledMs = nowMs;
    send(owner.slot, delegation.holder, {
      $case: "recall",
      recall: {
        name: bytesFromBinary(delegation.name),
        priority: delegation.priority,
        placeholderAge: pins.placeholderAgeOf(delegation.name, owner.slot),
      },
    });
  }

  /**
   * Recalls the grants that their holder may not know it has, because the holder's slot has a new owner, or the holder
   * has been silent for `SILENT_MS`. A late duplicate of an exchange can leave such a grant. It ends when the holder
   * next lists the names that it keeps.
   */
  audit(nowMs: number): void {
    const { ring } = this.parts.ownership;
    for (const delegation of this.delegationsIn({})) {
      const { epoch, atMs } = this.#heard.get(delegation.holder)!;
      if (
        epoch < (ring?.slots[hostSlotOf(delegation.holder, this.parts.config.msn)]?.epoch ?? 0) ||
        nowMs - atMs >= SILENT_MS
      ) {
        this.recall(delegation, Infinity);
      }
    }
  }

  get hasWishes(): boolean {
    return this.#wishes.size > 0;
  }

  /** Whether the key is here, and a unit that is older than `priority` has lately asked for it in vain. */
  isWishedFor(key: RowName, priority: number, nowMs: number): boolean {
    const wishes = overlapping(this.#wishes, key, this.parts.config).map((name) => this.#wishes.get(name)!);
    return wishes.some((wish) => wish.priority < priority && wish.untilMs > nowMs) &&
      this.delegationOf(key) === undefined;
  }

  /**
   * Tells the oldest asker of each name that has become free to ask again now. It would otherwise wait out its backoff.
   */
  offerFreeNames(nowMs: number): void {
    const { owner: { slot }, pins, send } = this.parts;
    for (const [name, wish] of this.#wishes) {
      if (wish.untilMs <= nowMs) this.#wishes.delete(name);
      else if (
        !wish.isOffered && this.#rivals(name, wish.holder).length === 0 &&
        !pins.defends(name, slot, wish.priority)
      ) {
        wish.isOffered = true;
        send(slot, wish.holder, { $case: "offer", offer: {} });
      }
    }
  }

  /** Applies an exchange once, and replies when it has committed. The holder repeats one that gets no reply. */
  exchange(holder: number, exchange: Exchange): void {
    const { clock, engine, owner, latency } = this.parts;
    const before = this.#grantOf(holder);
    const order = compareMarks(exchange.id, before.id);
    if (order < 0) return;
    const grant = order === 0 ? before : this.#apply(holder, before, exchange);
    if (grant === undefined) return;
    const position = { epoch: owner.epoch, number: owner.appender.pendingLsn };
    const appendedMs = position.number > owner.committedLsn ? clock.monotonicMs() : undefined;
    const reply = () => {
      const keptMs = appendedMs === undefined ? 0 : clock.monotonicMs() - appendedMs;
      if (appendedMs !== undefined) latency.committed(keptMs);
      assert(position.number <= owner.committedLsn, "a holder learns only of committed grants");
      this.#dropEnded();
      const { slot } = owner;
      const times = { sentMs: notBeforeMs(exchange.sentMs, keptMs), ...timesOf(this.parts, slot) };
      const overdue = exchange.asks.map(({ name }) => name).filter((name) =>
        this.#rivals(readBinary(name), holder).some((each) => isOverdue(each, this.parts))
      );
      const room = {
        shortage: (engine.isShort && engine.shortage) || owner.followerShortage,
        memoryShare: shareIfFull(owner.memoryShare),
      };
      const large = this.#largeFields(holder, exchange);
      const kept = this.#keptNames(holder, grant);
      const exchangeReply = { id: exchange.id, grant, position, overdue, kept, ...room, ...times, ...large };
      this.parts.send(slot, holder, { $case: "exchangeReply", exchangeReply });
    };
    owner.appender.whenCommitted(position.number, { done: reply, failed: () => {} });
  }

  /** A large holder needs none, since it has only the unit for which it has asked. */
  #keptNames(holder: number, { names }: Grant): KeptName[] {
    const { config, owner, pins } = this.parts;
    if (!pins.hasPlaceholders || isLargeHolder(holder, config.msn)) return [];
    return names.flatMap((name) => {
      const placeholderAge = pins.placeholderAgeOf(readBinary(name), owner.slot);
      return placeholderAge === undefined ? [] : { name, placeholderAge };
    });
  }

  #largeFields(holder: number, { asks }: Exchange): Pick<ExchangeReply, "isBehindLarge" | "roomBytes"> {
    const { config, engine } = this.parts;
    // Each refused ask leaves a wish, so without wishes no ask was refused.
    const isBehindLarge = this.#wishes.size > 0 &&
      asks.some(({ name }) =>
        this.#rivals(readBinary(name), holder).some((each) => isAtLargeUnit(each, this.parts))
      );
    const fields = isBehindLarge ? { isBehindLarge } : {};
    if (!isLargeHolder(holder, config.msn)) return fields;
    return { ...fields, roomBytes: Math.max(0, engine.freeBytes - config.reserveBytes / 2) };
  }

  /**
   * Handles a holder's keep-alive message, so that its grants are not recalled for silence, and do not count as
   * overdue. A grant that the holder does not know of stays until the holder's last exchange ends it.
   */
  keptAlive(holder: number, nowMs: number): void {
    const heard = this.#heard.get(holder);
    if (heard !== undefined && !isLargeHolder(holder, this.parts.config.msn)) {
      this.#heard.set(holder, { ...heard, atMs: nowMs });
    }
    for (const each of this.delegationsIn({})) if (each.holder === holder) each.wantedSinceMs = nowMs;
  }

  /**
   * Answers a holder's fetch with committed rows and a reading of the slot's clock. The holder decides whether they are
   * recent enough.
   */
  fetch(holder: number, { key, rows: names, epoch, sentMs, isBrief = false, reader }: Fetch): void {
    const { engine, owner: { slot, committedLsn: lsn, canServe }, send } = this.parts;
    if (engine.cold.mayExist) engine.cold.require(slot, this.#toBeRead(names, isBrief));
    const rows: ForeignRow[] = [];
    let bytes = 0;
    for (const name of names) {
      const { space, key } = decodeRowName(name);
      if (bytes >= FETCHED_BYTES || !isFileFree(engine, key, "read")) break;
      const { row, changedLsn, unreadBytes } = committedRow(engine, slot, space, key, isBrief);
      const effect = { space, key, row, expired: false };
      rows.push({ ...toForeignRow(effect, slot, changedLsn), unreadBytes });
      bytes += bytesOf(effect);
    }
    const clock = canServe ? { epoch, sentMs, ...timesOf(this.parts, slot) } : undefined;
    const peeked = decodeRowName(key);
    const peek = reader &&
      {
        reader,
        epoch: this.parts.owner.epoch,
        changedLsn: engine.changedLsn(slot, peeked.space, peeked.key),
      };
    send(slot, holder, { $case: "fetchReply", fetchReply: { key, rows, lsn, clock, peek } });
  }

  /** Yields those of `names` whose values a fetch will read: the rows that exist, until its reply is full. */
  *#toBeRead(names: readonly Uint8Array[], isBrief: boolean): Generator<RowName> {
    const { engine, owner } = this.parts;
    let bytes = 0;
    for (const name of names) {
      const { space, key } = decodeRowName(name);
      const info = engine.rowInfo(owner.slot, space, key);
      if (info === undefined || (isBrief && isLeftUnread(space, info))) continue;
      yield readBinary(name);
      if ((bytes += info.valueBytes) >= FETCHED_BYTES) return;
    }
  }

  /** Undoes the starts and ends of delegations in the records from `fromLsn` on, which the log has lost. */
  rejected(fromLsn: number): void {
    this.partialLsn = Math.min(this.partialLsn, fromLsn - 1);
    for (const delegation of this.delegationsIn({})) {
      if (delegation.startLsn >= fromLsn) delegation.endLsn = 0;
      else if (delegation.endLsn >= fromLsn) delegation.endLsn = Infinity;
    }
    this.#dropEnded();
  }

  /**
   * Applies and logs a new exchange. Returns the holder's row of grants afterwards, or undefined if the slot cannot log
   * it now.
   */
  #apply(holder: number, before: Grant, exchange: Exchange): Grant | undefined {
    const held = NameMap.of(before.names.map((name) => readBinary(name)));
    const fresh = freshEffects(exchange, before);
    const effects = [...fresh.values()];
    const keep = exchange.keep.map((name) => readBinary(name));
    const isHeld = ([name, { space, key }]: [RowName, Effect]) =>
      space === Space.Floors
        ? held.covers(prefixName(rowName(databaseOfFloor(key), "")))
        : !isKeySpace(space) || held.covers(name) || overlapping(held, name, this.parts.config).length > 0;
    const isBehindBase = compareMarks(before.id, exchange.base) < 0;
    const writesWithoutGrant = !fresh.entries().every(isHeld) || (held.size === 0 && effects.length > 0);
    const keepsWithoutGrant = !keep.every((name) => held.has(name));
    const lost = isBehindBase || writesWithoutGrant || keepsWithoutGrant;
    const last = exchange.records.at(-1)?.position;
    const through = compareMarks(last, before.through) > 0 ? last : before.through;
    const grantOf = (names: Iterable<GrantScope>): Grant => (
      { id: exchange.id, through, names: distinct([...names]).map(bytesFromBinary), lost, lsn: 0 }
    );
    if (lost) return this.#log(holder, held, grantOf([]), []);
    for (const [name, wish] of this.#wishes) if (wish.holder === holder) this.#wishes.delete(name);
    if (exchange.more) return this.#log(holder, held, grantOf(held.keys()), effects);
    const granted = exchange.asks.map(({ name, priority }) => ({ name: readBinary(name), priority }))
      .filter(({ name, priority }) => held.has(name) || this.#mayGrant(name, holder, priority))
      .map(({ name }) => name);
    if (held.size + granted.length + effects.length === 0) return { ...before, lost: false };
    return this.#log(holder, held, grantOf([...keep, ...granted]), effects);
  }

  /**
   * Appends the written-back rows and the holder's row of grants as one record. Returns undefined if that is not
   * possible now. The record may use the disk's reserve, since write-backs must land, and reads and deletes need
   * grants. The holder refuses what would grow the data.
   */
  #log(
    holder: number,
    held: ReadonlyMap<GrantScope, unknown>,
    grant: Grant,
    effects: Effect[],
  ): Grant | undefined {
    const { owner, engine } = this.parts;
    if (
      owner.exchangeRefusal() !== undefined || !effects.every(({ key }) => isFileFree(engine, key, "write"))
    ) {
      return undefined;
    }
    // A large unit brings thousands of effects, and is usually the only holder.
    const isAlone = isLargeHolder(holder, this.parts.config.msn) &&
      this.#delegations.values().every((all) => all.every((each) => each.holder === holder));
    for (const { space, key } of isAlone ? [] : effects) {
      const isOwn = !isKeySpace(space) || this.#rivals(rowName(space, key), holder).length === 0;
      assert(isOwn, "a delegated key changes only by its holder's exchange");
    }
    for (const db of effects.filter(isRaisedFloor).map(({ key }) => databaseOfFloor(key))) {
      assert(!effects.some(({ space, row }) => space === db && row !== undefined), "a floor hides all keys");
    }
    const withRow = (lsn: number): Effect[] => {
      grant.lsn = lsn;
      const row = { type: RowType.String, value: Grant.encode(grant).finish(), expiresAtMs: 0 };
      return [...effects, { space: Space.Grants, key: String(holder), row, expired: false }];
    };
    try {
      owner.appender.appendEffects(withRow, true);
    } catch (error) {
      if (error instanceof KvError) return undefined;
      throw error;
    }
    if (isLargeHolder(holder, this.parts.config.msn) && effects.some(({ space }) => space === Space.Pages)) {
      this.partialLsn = grant.lsn;
    }
    engine.victims.tick();
    const names = new TextSet(grant.names.map((name) => readBinary(name)));
    for (const name of held.keys()) {
      if (names.has(name)) continue;
      const isOpen = (each: Delegation) => each.holder === holder && each.endLsn === Infinity;
      known(this.#delegations.get(name)?.find(isOpen), "the delegation that ends").endLsn = grant.lsn;
    }
    for (const name of names) {
      if (!held.has(name)) this.#add(name, holder, grant.lsn);
      // A key that is held counts as used. Only the worker of a large unit reports its uses itself.
      if (!isLargeHolder(holder, this.parts.config.msn) && !isGroup(name) && !isPrefix(name)) {
        engine.victims.touch(owner.slot, spaceOfName(name), packedKey(keyOfName(name)));
      }
      // The holder is alive, so whoever waits for the name must keep its pins.
      for (const each of this.#delegations.get(name)!) each.wantedSinceMs = this.parts.clock.monotonicMs();
    }
    this.#heard.set(holder, { epoch: grant.id?.epoch ?? 0, atMs: this.parts.clock.monotonicMs() });
    return grant;
  }

  /**
   * Returns whether the name can be granted to the holder now. The grantor never waits: if another holder has the name,
   * it recalls the name, and remembers the refused ask as a wish.
   */
  #mayGrant(name: GrantScope, holder: number, priority: number): boolean {
    const { clock, latency, pins, owner } = this.parts;
    const nowMs = clock.monotonicMs();
    const others = this.#rivals(name, holder);
    for (const other of others) this.recall(other, priority);
    const isOlder = (wish: Wish) =>
      wish.priority < priority && wish.untilMs > nowMs && wish.holder !== holder;
    const isWished = overlapping(this.#wishes, name, this.parts.config).some((wished) =>
      isOlder(this.#wishes.get(wished)!)
    );
    const mayGrant = others.length === 0 && !isWished && !pins.defends(name, owner.slot, priority);
    const wish = this.#wishes.get(name);
    if (!mayGrant && (wish === undefined || !isOlder(wish))) {
      this.#wishes.set(name, {
        holder,
        priority,
        untilMs: nowMs + latency.stretch(WISH_MS),
        isOffered: false,
      });
    }
    return mayGrant;
  }

  #add(name: GrantScope, holder: number, startLsn: number): void {
    assert(this.#rivals(name, holder).length === 0, "a key has one holder at a time");
    this.parts.pausedRuns.changed(name, this.parts.owner.slot);
    const delegation = {
      name,
      holder,
      startLsn,
      endLsn: Infinity,
      recalledMs: -Infinity,
      priority: Infinity,
      wantedSinceMs: Infinity,
    };
    this.#delegations.set(name, [...this.#delegations.get(name) ?? [], delegation]);
  }

  #dropEnded(): void {
    for (const [name, delegations] of this.#delegations) {
      if (!delegations.some((each) => this.hasEnded(each))) continue;
      const open = delegations.filter((each) => !this.hasEnded(each));
      if (open.length > 0) this.#delegations.set(name, open);
      else this.#delegations.delete(name);
      this.parts.wake();
    }
  }

  /** Returns the delegations of the name's keys to other holders, in the appended state. */
  #rivals(name: GrantScope, holder: number): Delegation[] {
    return this.#overlapping(name).filter((each) => each.holder !== holder && each.endLsn === Infinity);
  }

  #overlapping(name: GrantScope): readonly Delegation[] {
    const names = overlapping(this.#delegations, name, this.parts.config);
    // This runs several times for each key of a batch, and `flatMap` is slow.
    if (names.length <= 1) return names.length === 0 ? [] : this.#delegations.get(names[0]!)!;
    return names.flatMap((other) => this.#delegations.get(other)!);
  }

  /** Returns the holder's row of grants in the appended state. */
  #grantOf(holder: number): Grant {
    const { row } = this.parts.owner.appender.row(Space.Grants, String(holder));
    return row === undefined ? NO_GRANT : Grant.decode(row.value);
  }
}

/** The net effects of the records that the grantor has not applied yet. */
function freshEffects({ records }: Exchange, { through }: Grant): TextMap<Effect> {
  const effects = new TextMap<Effect>();
  for (const { position, rows } of records) {
    if (compareMarks(position, through) <= 0) continue;
    for (const row of rows) effects.set(readBinary(row.name), viewOfForeignRow(row));
  }
  return effects;
}
