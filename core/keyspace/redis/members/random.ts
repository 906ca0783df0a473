/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. Every member is equally likely, because a draw is a rank. */

import { Pace } from "../../pace.ts";
import { collected, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { INT64_MAX, parseInt64, parseIntegerIn } from "../../protocol/numbers.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { spendOnRepeat } from "./repeats.ts";

export interface Ranked<M> {
  readonly size: number;
  at(rank: number): M;
  /** As `StoredCollection.checkRoomFor`, for a command that holds all members but any `omitted` of them. */
  checkRoom(omitted: number): Steps<void> | undefined;
}

/**
 * Describes the option WITHVALUES of HRANDFIELD, or WITHSCORES of ZRANDMEMBER, which adds each member's value to the
 * reply.
 */
export interface Values<M> {
  /** The option's name, in lower case. */
  readonly option: string;
  of(member: M): Reply;
}

/**
 * The bytes of memory that each randomly chosen member takes in SRANDMEMBER and its relatives: its position, the member
 * and its reply.
 */
const BYTES_PER_DRAW = 32;
/** The approximate fuel for drawing one position, and the part of that which is spent before the first draw. */
const DRAW_FUEL = { each: 0.5, ahead: 1 / 32 };

/**
 * Calls `draw` so many times, in steps. A negative count of SRANDMEMBER is bounded only by fuel and memory, so a part of
 * both is demanded at once.
 */
function* drawAll(session: Session, length: number, draw: (index: number) => number): Steps<number[]> {
  session.expect?.(DRAW_FUEL.each * length);
  session.spend(DRAW_FUEL.ahead * length, BYTES_PER_DRAW * length);
  const pace = new Pace(session);
  const ranks: number[] = [];
  while (ranks.length < length) {
    ranks.push(draw(ranks.length));
    if (pace.isDueAfter(DRAW_FUEL.each - DRAW_FUEL.ahead)) yield;
  }
  return ranks;
}

/** `count` different ranks below `size`, or all of them, in random order. */
export function distinctRanks(session: Session, size: number, count: number): Steps<number[]> {
  // A Fisher-Yates shuffle that stops early, and stores only the places that it has changed.
  const moved = new Map<number, number>();
  return drawAll(session, Math.min(size, count), (i) => {
    const drawn = i + Math.floor(session.random() * (size - i));
    const rank = moved.get(drawn) ?? drawn;
    moved.set(drawn, moved.get(i) ?? i);
    return rank;
  });
}

/**
 * Draws random positions in a collection of `size` members, for the `count` argument of SRANDMEMBER and its relatives.
 * A negative count allows repeats.
 */
function drawRanks(session: Session, size: number, count: number): Steps<number[]> {
  if (count >= size) return drawAll(session, size, (rank) => rank);
  if (count >= 0) return distinctRanks(session, size, count);
  return drawAll(session, -count, () => Math.floor(session.random() * size));
}

function parseArguments(args: Args, option: string | undefined): { count: number; withValues: boolean } {
  if (option === undefined && args.length > 3) throw syntaxError();
  const count = parseIntegerIn(args[2]!, -INT64_MAX, INT64_MAX);
  if (args.length === 3) return { count, withValues: false };
  if (args.length > 4 || args[3]!.toLowerCase() !== option) throw syntaxError();
  const exact = parseInt64(args[2]!);
  if (exact > INT64_MAX / 2n || exact < -INT64_MAX / 2n) throw new CommandError("ERR value is out of range");
  return { count, withValues: true };
}

/**
 * Runs HRANDFIELD, SRANDMEMBER or ZRANDMEMBER, whose arguments are `key [count [option]]`.
 *
 * @param open reads the key, and returns undefined if it does not exist
 */
export function* randomMembers<M extends { readonly name: string }>(
  session: Session,
  args: Args,
  open: () => Ranked<M> | undefined,
  values?: Values<M>,
): Steps<Reply> {
  if (args.length === 2) {
    const collection = open();
    return collection?.at(Math.floor(session.random() * collection.size)).name ?? null;
  }
  const { count, withValues } = parseArguments(args, values?.option);
  const collection = open();
  if (collection === undefined) return [];
  yield* collection.checkRoom(Math.max(0, collection.size - count)) ?? [];
  const drawn = new Map<number, M>();
  const members = yield* collected(
    (yield* drawRanks(session, collection.size, count)).values().map((rank) => {
      if (!drawn.has(rank)) drawn.set(rank, collection.at(rank));
      const member = drawn.get(rank)!;
      spendOnRepeat(session, member.name);
      return member;
    }),
  );
  if (!withValues) return yield* collected(members.values().map(({ name }) => name));
  const items: Reply[] = [];
  for (const member of members) {
    const pair = [member.name, spendOnRepeat(session, values!.of(member))];
    if (session.protocol === 3) items.push(pair);
    else items.push(...pair);
    yield;
  }
  return items;
}
