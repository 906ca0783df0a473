/** Cursors over the members of sets and sorted sets. They make no strings. */

import { readBinary } from "../../../platform/bytes.ts";
import type { Context } from "../../context.ts";
import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { HASH_BYTES, hashOfBytes } from "../../tree/member_map.ts";
import { DamagedCollection, EMPTY_PAGE, encodeUint, type Located, readUint32 } from "../../tree/page.ts";
import type { LeafRange } from "../../tree/scan.ts";
import { SCORE_BYTES, scoreAt, scoreInIndexAt } from "../../tree/scores.ts";
import { flipped, type MemberBytes, MemberList } from "../../tree/member_list.ts";

export type Fuel = Pick<Context, "spend" | "spent">;

/** The fuel for handling one member, besides reading its leaf. */
export const MEMBER_FUEL = 1 / 16;

/** How the entries of a tree hold members. */
export interface Layout {
  /** Whether a key begins with the member's hash, so that the tree is in the order of hashes. */
  readonly isHashed: boolean;
  /** Where the name begins in a key. */
  readonly nameFrom: number;
  scoreOf(entry: Located): number;
}

/** The layouts of all trees with members. A member of a plain set has the score 1. */
export const LAYOUTS = {
  listedSet: { isHashed: false, nameFrom: 0, scoreOf: () => 1 },
  hashedSet: { isHashed: true, nameFrom: HASH_BYTES, scoreOf: () => 1 },
  byScore: { isHashed: false, nameFrom: SCORE_BYTES, scoreOf: scoreAt },
  index: { isHashed: true, nameFrom: HASH_BYTES, scoreOf: scoreInIndexAt },
} satisfies Record<string, Layout>;

/** A position among some members. Its fields describe the current one, unless it is done. */
export abstract class Cursor implements MemberBytes {
  bytes = EMPTY_PAGE.bytes;
  nameAt = 0;
  nameEnd = 0;
  order = 0;
  /** The number of members before the current one, in the order in which they are stored. */
  rank = -1;
  isDone = false;

  /** Moves on to the next member. */
  abstract advance(): void;
  abstract score(): number;

  name(): string {
    return readBinary(this.bytes, this.nameAt, this.nameEnd);
  }

  /** Returns the member's key in a tree that is sorted by hash. */
  hashedKey(): string {
    return encodeUint(flipped(this.order) >>> 0, HASH_BYTES) + this.name();
  }
}

/** A cursor over the members in some leaves, in their order. It reads a leaf when it gets there. */
export class LeafCursor extends Cursor {
  #page = EMPTY_PAGE;
  #index = 0;
  #to = 0;

  constructor(private readonly leaves: Iterator<LeafRange, void>, readonly layout: Layout) {
    super();
    this.advance();
  }

  advance(): void {
    if (++this.#index >= this.#to && !this.#nextLeaf()) return;
    const { bytes, keyAt, valueAt } = this.#page.locate(this.#index);
    const { isHashed, nameFrom } = this.layout;
    if (valueAt - keyAt < nameFrom) throw new DamagedCollection("a member is malformed");
    this.bytes = bytes;
    this.nameAt = keyAt + nameFrom;
    this.nameEnd = valueAt;
    this.order = flipped(isHashed ? readUint32(bytes, keyAt) : hashOfBytes(bytes, keyAt + nameFrom, valueAt));
    this.rank++;
  }

  score(): number {
    return this.layout.scoreOf(this.#page.locate(this.#index));
  }

  #nextLeaf(): boolean {
    const next = this.leaves.next();
    if (next.done) {
      this.isDone = true;
      return false;
    }
    this.#page = next.value.page.encoded();
    this.#index = next.value.from;
    this.#to = next.value.to;
    return true;
  }
}

/** A cursor over a list's members, in a given order. */
class ListCursor extends Cursor {
  #place = -1;

  constructor(private readonly list: MemberList, private readonly indexes: Int32Array) {
    super();
    this.advance();
  }

  advance(): void {
    this.isDone = ++this.#place >= this.indexes.length;
    if (!this.isDone) this.list.locate(this.rank = this.indexes[this.#place]!, this);
  }

  score(): number {
    return this.list.scoreAt(this.rank);
  }
}

/** Returns the members from the cursor on as a list. */
export function* listOf(fuel: Fuel, cursor: Cursor): Steps<MemberList> {
  const list = new MemberList(fuel);
  for (const pace = new Pace(fuel); !cursor.isDone; cursor.advance()) {
    list.add(cursor, cursor.score());
    if (pace.isDueAfter(MEMBER_FUEL)) yield;
  }
  return list;
}

/** Returns a cursor over the same members in the order of their hashes. Only a small collection has to be sorted for that. */
export function* inHashOrder(fuel: Fuel, cursor: LeafCursor): Steps<Cursor> {
  if (cursor.layout.isHashed || cursor.isDone) return cursor;
  const list = yield* listOf(fuel, cursor);
  return new ListCursor(list, yield* list.orderByHash());
}
