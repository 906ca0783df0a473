/** A keyspace in memory with a settable clock, on which unit tests run Redis commands without a cluster. */

import { ELEMENT_BYTES_MAX, NAME_BYTES } from "../../../core/keyspace/redis/collection.ts";
import { Abort, type Context, Refusal, type Rows } from "../../../core/keyspace/context.ts";
import { encodedValue, type Value } from "../../../core/keyspace/drafts.ts";
import { sweep } from "../../../core/keyspace/tree/garbage.ts";
import type { Args } from "../../../core/keyspace/protocol/args.ts";
import { Blocked, type Session } from "../../../core/keyspace/redis/command.ts";
import { encodeReply, type Protocol, type Reply } from "../../../core/keyspace/protocol/reply.ts";
import { dispatch, openSession } from "../../../core/keyspace/redis/session.ts";
import { type Row, type RowName, rowName, RowType, storableExpiry } from "../../../core/keyspace/rows.ts";
import { auditPages, auditTimers } from "../../../core/keyspace/audit/trees.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import { ALL_LOW_DATABASES } from "../../../core/platform/spaces.ts";
import { fnv1a32Binary, slotOf } from "../../../core/ring/keys.ts";
import { discard, expireWholeHash, timerEffect } from "../../../core/keyspace/tree/timers.ts";

/** A reply as plain data: statuses, errors and doubles are `+OK`, `-ERR ...` and `1.5`, and all aggregates are arrays. */
export type Plain = string | number | bigint | boolean | null | Plain[];

/** With this `pieceBytes`, no leaf is wide, as in 0.9. */
export const NARROW_PIECE_BYTES = 32 << 10;

const SLOTS = 13;
const DRAFTS_MAX = 100;

/** Pages and garbage rows are kept by slot, so a page that is sought under a key of another slot is missing. */
export class MemoryKeyspace {
  nowMs = 1_800_000_000_000;
  /** By how much the clock's latest reading is ahead of its earliest, as for a key of another slot. */
  clockSpreadMs = 0;
  /** By key: how far the clock of its slot is ahead. */
  readonly skewMs = new Map<string, number>();
  readonly limits = {
    keyBytesMax: 60 << 10,
    valueBytesMax: 1 << 20,
    pieceBytes: 256 << 10,
  };
  /** What one command may spend. */
  budget = 300_000;
  /** What the last command has spent. */
  spent = 0;
  readonly keys = new Map<RowName, Row>();
  /** By `rowName(slot, page)`. */
  readonly pages = new Map<string, Uint8Array>();
  /** By `rowName(slot, name)`. */
  readonly garbage = new Map<string, Uint8Array>();
  readonly timers = new Map<RowName, Row>();
  /** By key: the offset of its slot's clock. */
  readonly offsetMs = new Map<string, number>();
  /** Each as `kind event db key`. */
  readonly notifications: string[] = [];
  readonly messages: [channel: string, message: string][] = [];
  readonly context: Context;
  /** The session that {@link call} uses. Its `db` and `protocol` may be set. */
  readonly session: Session;
  readonly #writtenAt = new Map<RowName, number>();
  #position = 0;
  #undo: (() => void)[] = [];
  #seed = 1;
  /** By their bytes. Commands get them back for a while, as within a record. */
  readonly #drafts = new Map<Uint8Array | undefined, Value>();

  constructor(protocol: Protocol = 2) {
    this.context = {
      rows: this.#rows(),
      limits: this.limits,
      nowMs: this.nowMs,
      random: () => (this.#seed = this.#seed * 48271 % 0x7fffffff) / 0x7fffffff,
      spend: (fuel) => {
        if ((this.spent += fuel) > this.budget) throw new Refusal("too-large", "the command takes too long");
      },
      spent: () => this.spent,
      publish: (channel, message) => {
        this.#push(this.messages, [channel, message]);
        return 0;
      },
      notify: (kind, event, db, key) => this.#push(this.notifications, `${kind} ${event} ${db} ${key}`),
      retryAfter: (ready) => {
        throw new RetryAfter(ready);
      },
    };
    this.session = openSession(this.context, 0, protocol);
  }

  /** Runs `work` as one command: with a fresh budget and the current time, and rolled back if it throws. */
  atomically<T>(work: (session: Session) => T): T {
    this.spent = 0;
    this.#undo = [];
    for (const holder of [this.context, this.session]) Object.assign(holder, { nowMs: this.nowMs });
    try {
      return work(this.session);
    } catch (error) {
      for (const undo of this.#undo.reverse()) undo();
      throw error;
    }
  }

  /** Runs one command. A `Refusal` is thrown. */
  dispatch(args: Args): Reply | Blocked {
    return this.atomically((session) => dispatch(session, args));
  }

  /** Runs one command; one that would block times out. A single argument is split at blanks. */
  call(...words: (string | number)[]): Plain {
    return plain(this.#reply(words));
  }

  /** Like {@link call}, but returns the bytes of the session's protocol. */
  wire(...words: (string | number)[]): string {
    return readBinary(encodeReply(this.#reply(words), this.session.protocol));
  }

  /** The slot of a key. */
  slotOf(key: string): number {
    return slotOf(fnv1a32Binary(key), SLOTS);
  }

  /** What is wrong with the pages: see `auditPages`. */
  audit(): string[] {
    return Array.from({ length: SLOTS }, (_, slot) => {
      const own = (rows: Map<string, Uint8Array>) =>
        [...rows].filter(([name]) => name.charCodeAt(0) === slot).map(([name, value]) =>
          [name.slice(1), value] as const
        );
      return auditPages({
        keys: [...this.keys].filter(([name]) => this.slotOf(name.slice(1)) === slot),
        pages: new Map(own(this.pages)),
        garbage: own(this.garbage).map(([name, value]) => ({ name, value })),
      });
    }).flat().concat(auditTimers(this.keys, this.timers.values()));
  }

  /** Deletes the pages of the garbage rows, as the owners do, in at most this many steps of `pagesMax` pages. */
  collect(steps = Infinity, pagesMax = 256): void {
    for (; steps > 0 && this.garbage.size > 0; steps--) {
      const [name, value] = this.garbage.entries().next().value!;
      const read = (page: string) => this.pages.get(name[0] + page);
      const { pages, rest } = sweep({ name: name.slice(1), value }, pagesMax, {
        isFree: () => true,
        read,
        sizeOf: (page) => read(page)?.length,
      });
      for (const page of pages) this.pages.delete(name[0] + page);
      if (rest === undefined) this.garbage.delete(name);
      else this.garbage.set(name, rest);
    }
  }

  #reply(words: (string | number)[]): Reply {
    const reply = this.dispatch(words.length === 1 ? String(words[0]).split(" ") : words.map(String));
    return reply instanceof Blocked ? reply.timeoutReply : reply;
  }

  #rows(): Rows {
    const inSlot = (key: string, name: string) => rowName(this.slotOf(key), name);
    const writtenAt = (space: number, key: string) => {
      rows.read(space, key);
      return this.#writtenAt.get(rowName(space, key)) ?? 0;
    };
    const keys = (db: number, prefix: string) =>
      [...this.keys.keys()].filter((name) => name.startsWith(rowName(db, prefix))).map((name) =>
        name.slice(1)
      );
    const rows: Rows = {
      missCount: () => 0,
      useOf: () => undefined,
      setUse: () => {},
      databases: () => ({
        slots: 1,
        refusalOfAll: () => undefined,
        count: (db) => keys(db, "").length,
        filled: (which) =>
          (which === "all" ? ALL_LOW_DATABASES : [which]).filter((db) => keys(db, "").length > 0),
        clear: (db, remove) => keys(db, "").forEach((key) => remove(key)),
        keys,
        sessionMarks: () => [],
        scan: (db, prefix) => ({ keys: keys(db, prefix), next: 0, visited: this.keys.size }),
      }),
      read: (space, key) => {
        const row = this.keys.get(rowName(space, key));
        if (row && expireWholeHash(rows, this.context.notify, space, key, row)) return undefined;
        if (row === undefined || row.expiresAtMs === 0 || row.expiresAtMs > this.nowMs) return row;
        discard(rows, space, key, row);
        rows.write(space, key, undefined);
        this.context.notify("x", "expired", space, key);
        return undefined;
      },
      head: (space, key) => rows.read(space, key),
      readDraft: (space, key) => {
        const row = rows.read(space, key);
        return row && { ...row, value: this.#draftOf(row.value)! };
      },
      write: (space, key, draft) => {
        const row = draft && { ...draft, value: this.#encode(draft.value) };
        if (row !== undefined) this.#checkLimits(key, row);
        if (row?.expiresAtMs) row.expiresAtMs = storableExpiry(row.expiresAtMs);
        this.#set(this.keys, rowName(space, key), row);
        this.#set(this.#writtenAt, rowName(space, key), ++this.#position);
      },
      readPage: (_, key, page) => {
        this.context.spend(2);
        return this.#draftOf(this.pages.get(inSlot(key, page)));
      },
      writePage: (
        _,
        key,
        page,
        value,
      ) => {
        this.context.spend(2);
        return this.#set(this.pages, inSlot(key, page), value && this.#encode(value));
      },
      writeGarbage: (_, key, { name, value }) => this.#set(this.garbage, inSlot(key, name), value),
      writeTimer: (db, key, atMs) => this.#set(this.timers, rowName(db, key), timerEffect(db, key, atMs).row),
      asExpiry: (_db, _key, work) => work(),
      clockOffsetMs: (_, key) => this.offsetMs.get(key) ?? 0,
      shareSlot: (a, b) => this.slotOf(a) === this.slotOf(b),
      clock: (_, key) => {
        const leastMs = this.skewMs.get(key) ?? 0;
        const mostMs = leastMs + this.clockSpreadMs;
        return { earliestMs: this.nowMs + leastMs, latestMs: this.nowMs + mostMs, skew: { leastMs, mostMs } };
      },
      version: (space, key) => rows.read(space, key) === undefined ? 0 : writtenAt(space, key),
      position: (space, key) => Math.max(writtenAt(space, key), this.#position),
      isUnchangedSince: (space, key, position) => writtenAt(space, key) <= position,
    };
    return rows;
  }

  #encode(value: Value): Uint8Array {
    const bytes = encodedValue(value);
    if (this.#drafts.size >= DRAFTS_MAX) this.#drafts.clear();
    this.#drafts.set(bytes, value);
    return bytes;
  }

  #draftOf(bytes: Uint8Array | undefined): Value | undefined {
    return this.#drafts.get(bytes) ?? bytes;
  }

  #checkLimits(key: string, { type, value }: Row): void {
    if (key.length > this.limits.keyBytesMax) throw new Refusal("too-large", "the key is too long");
    if (type === RowType.String && value.length > this.limits.valueBytesMax) {
      throw new Refusal("too-large", "the value is too long");
    }
  }

  #set<T>(map: Map<string, T>, name: string, value: T | undefined): void {
    const assign = (to: T | undefined) => void (to === undefined ? map.delete(name) : map.set(name, to));
    const old = map.get(name);
    this.#undo.push(() => assign(old));
    assign(value);
  }

  #push<T>(list: T[], item: T): void {
    this.#undo.push(() => list.pop());
    list.push(item);
  }
}

/** Thrown for `Context.retryAfter`. The test awaits `ready`, and runs the command again. */
export class RetryAfter extends Abort {
  constructor(readonly ready: Promise<unknown>) {
    super("the command must run again");
  }
}

/** The reply as plain data. A bigint becomes a number if that is exact. */
export function plain(reply: Reply): Plain {
  if (typeof reply === "bigint" && Number.isSafeInteger(Number(reply))) return Number(reply);
  if (reply === null || typeof reply !== "object") return reply;
  if (reply instanceof Uint8Array) return readBinary(reply);
  if (!("type" in reply)) return reply.map(plain);
  if ("items" in reply) return reply.items.map(plain);
  if (reply.type === "null-array") return null;
  return (reply.type === "status" ? "+" : reply.type === "error" ? "-" : "") + reply.text;
}

/** Returns an element that is one byte too long for a collection. V8 allocates its bytes only if they are read. */
export function overlongElement(): string {
  return "x".repeat(ELEMENT_BYTES_MAX + NAME_BYTES + 1);
}
