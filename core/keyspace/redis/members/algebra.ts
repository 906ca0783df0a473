/**
 * Unions, intersections and differences of sets and sorted sets. Hashed sets and the indexes of sorted sets all have
 * the same order, so their leaves are merged as bytes. Each result is in that order too.
 */

import type { Context } from "../../context.ts";
import { Pace } from "../../pace.ts";
import type { Steps } from "../../steps.ts";
import { type Cursor, inHashOrder, type LeafCursor, MEMBER_FUEL } from "./cursors.ts";
import { compareByHash, MemberList } from "../../tree/member_list.ts";

/** A set or sorted set as the input of an operation. */
export interface Operand {
  readonly size: number;
  cursor(): LeafCursor;
  /** As `StoredCollection.checkRoomFor`, for a command that holds all members but any `omitted` of them. */
  checkRoom(omitted?: number): Steps<void> | undefined;
  /** Returns the member's score, which is 1 in a plain set, or undefined if the member is absent. */
  scoreOf(name: string): number | undefined;
}

/** How the members of a result get their scores. `input` is the index of an operand. */
export interface Scoring {
  /** Returns the score of a member from the first operand that has it. */
  first(input: number, member: Cursor): number;
  /** Returns the member's score once a further operand has it, with the score `next`. */
  combine(sofar: number, input: number, next: number): number;
}

/** An operation on operands. It goes through them in their order, on which a sum of doubles depends. */
export type Operation = (
  context: Context,
  operands: readonly Operand[],
  scoring: Scoring,
) => Steps<MemberList>;

/** An operand is probed for single members, and not read, if it has this many times as many as will be sought in it. */
const PROBED_FACTOR = 24;
/** The least fuel that reading and handling one member of an operand takes. */
export const READ_FUEL = 0.3;

/** Returns the operands by size, smallest first. Redis goes through them in this order. */
export function smallestFirst<T extends Pick<Operand, "size">>(operands: readonly T[]): T[] {
  return operands.toSorted((a, b) => a.size - b.size);
}

/** Returns the members that any operand has. */
export function* union(context: Context, operands: readonly Operand[], scoring: Scoring): Steps<MemberList> {
  for (const operand of operands) yield* operand.checkRoom() ?? [];
  expectToRead(context, operands);
  const result = new MemberList(context);
  const merger = yield* Merger.of(context, operands);
  const pace = new Pace(context);
  for (let top = merger.top; top !== undefined; top = merger.advance()) {
    const { cursor, input } = top;
    const last = result.length - 1;
    if (result.endsWith(cursor)) {
      result.setScore(last, scoring.combine(result.scoreAt(last), input, cursor.score()));
    } else result.add(cursor, scoring.first(input, cursor));
    if (pace.isDueAfter(merger.fuelPerMember)) yield;
  }
  return result;
}

/**
 * Returns up to `limit` members that all operands have. It walks the first, which should be the smallest. The sizes of
 * the others then hardly matter.
 */
export function* intersection(
  context: Context,
  operands: readonly Operand[],
  scoring: Scoring,
  limit = Infinity,
): Steps<MemberList> {
  const result = new MemberList(context);
  const first = operands[0]!;
  if (first.size === 0) return result;
  const isMerged = ({ size }: Operand) => size < PROBED_FACTOR * first.size;
  if (operands.length === 1 && limit === Infinity) yield* first.checkRoom() ?? [];
  // With a limit the walk may end early, and a further operand is read only as far as its predecessors agree.
  if (limit === Infinity) expectToRead(context, operands.slice(0, 2).filter(isMerged));
  const pace = new Pace(context);
  const cursors: (Cursor | undefined)[] = [];
  for (const operand of operands) {
    cursors.push(isMerged(operand) ? yield* inHashOrder(context, operand.cursor()) : undefined);
    if (pace.isDueAfter(1)) yield;
  }
  for (const walked = cursors[0]!; !walked.isDone && result.length < limit; walked.advance()) {
    let score = scoring.first(0, walked);
    let input = 1;
    for (; input < operands.length; input++) {
      if (pace.isDueAfter(MEMBER_FUEL)) yield;
      const cursor = cursors[input];
      let order = 0;
      while (cursor !== undefined && (order = compareByHash(cursor, walked)) < 0) {
        cursor.advance();
        if (cursor.isDone) return result;
        if (pace.isDueAfter(MEMBER_FUEL)) yield;
      }
      if (order > 0) break;
      const next = cursor === undefined ? operands[input]!.scoreOf(walked.name()) : cursor.score();
      if (next === undefined) break;
      score = scoring.combine(score, input, next);
    }
    if (input === operands.length) result.add(walked, score);
    if (pace.isDueAfter(MEMBER_FUEL)) yield;
  }
  return result;
}

/** Returns the members of the first operand that no other has. */
export function* difference(
  context: Context,
  operands: readonly Operand[],
  scoring: Scoring,
): Steps<MemberList> {
  const result = new MemberList(context);
  const first = operands[0]!;
  if (first.size === 0) return result;
  const isMerged = ({ size }: Operand) => size < PROBED_FACTOR * first.size;
  yield* first.checkRoom(operands.slice(1).reduce((sum, { size }) => sum + size, 0)) ?? [];
  expectToRead(context, operands.filter(isMerged));
  const probed = operands.filter((operand) => !isMerged(operand));
  const walked = yield* inHashOrder(context, first.cursor());
  const merger = yield* Merger.of(context, operands.slice(1).filter(isMerged));
  const pace = new Pace(context);
  for (let top = merger.top; !walked.isDone; walked.advance()) {
    let order = 1;
    while (top !== undefined && (order = compareByHash(top.cursor, walked)) < 0) {
      top = merger.advance();
      if (pace.isDueAfter(merger.fuelPerMember)) yield;
    }
    let isFound = order === 0;
    for (let i = 0; i < probed.length && !isFound; i++) {
      isFound = probed[i]!.scoreOf(walked.name()) !== undefined;
      if (pace.isDueAfter(MEMBER_FUEL)) yield;
    }
    if (!isFound) result.add(walked, scoring.first(0, walked));
    if (pace.isDueAfter(MEMBER_FUEL)) yield;
  }
  return result;
}

function expectToRead(context: Context, operands: readonly Operand[]): void {
  context.expect?.(READ_FUEL * operands.reduce((sum, { size }) => sum + size, 0));
}

/** A cursor over the operand with the index `input`. */
interface Head {
  readonly cursor: Cursor;
  readonly input: number;
}

/** Goes through the members of several operands in the order of their hashes. Equal ones come in the operands' order. */
class Merger {
  readonly fuelPerMember: number;

  /** @param heap the cursors that are not done, as a binary heap with the least member first */
  private constructor(private readonly heap: Head[]) {
    this.fuelPerMember = MEMBER_FUEL * Math.max(1, Math.ceil(Math.log2(heap.length)));
    for (let place = heap.length >> 1; place-- > 0;) this.#sink(place);
  }

  static *of(context: Context, operands: readonly Operand[]): Steps<Merger> {
    const heads: Head[] = [];
    const pace = new Pace(context);
    for (const [input, operand] of operands.entries()) {
      if (operand.size > 0) heads.push({ cursor: yield* inHashOrder(context, operand.cursor()), input });
      if (pace.isDueAfter(1)) yield;
    }
    return new Merger(heads);
  }

  /** The cursor at the current member, or undefined at the end. */
  get top(): Head | undefined {
    return this.heap[0];
  }

  /** Moves on to the next member, and returns the new {@link top}. */
  advance(): Head | undefined {
    const { heap } = this;
    const { cursor } = heap[0]!;
    cursor.advance();
    if (cursor.isDone) {
      const last = heap.pop()!;
      if (heap.length === 0) return undefined;
      heap[0] = last;
    }
    this.#sink(0);
    return heap[0];
  }

  #sink(place: number): void {
    const { heap } = this;
    const head = heap[place]!;
    for (let child = 2 * place + 1; child < heap.length; child = 2 * place + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++;
      if (isBefore(head, heap[child]!)) break;
      heap[place] = heap[child]!;
      place = child;
    }
    heap[place] = head;
  }
}

function isBefore(a: Head, b: Head): boolean {
  return (compareByHash(a.cursor, b.cursor) || a.input - b.input) < 0;
}
