/** What becomes of the groups' pending entries when an entry is deleted, and the commands that choose it: XDELEX and XACKDEL. */

import { firstWhere } from "../../../platform/search.ts";
import type { Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { syntaxError } from "../../protocol/errors.ts";
import { INT64_MAX, parseIntegerIn } from "../../protocol/numbers.ts";
import { OptionCursor } from "../../protocol/options.ts";
import { CommandError, type Reply } from "../../protocol/reply.ts";
import { Group } from "./group.ts";
import { type Id, ID_MAX, parseIds } from "./ids.ts";
import { keysIn, Stream } from "./stream.ts";

/**
 * What deleting an entry means for the groups in which it is pending.
 *
 * - `keepref`: the entry stays pending.
 * - `delref`: all groups forget the entry.
 * - `acked`: the entry is deleted only if all groups have read and acknowledged it.
 */
export type Policy = typeof POLICIES[number];
const POLICIES = ["keepref", "delref", "acked"] as const;

/** The codes with which XDELEX and XACKDEL reply for each ID. */
const Result = { Absent: -1, Deleted: 1, Referenced: 2 } as const;

/** A search for entries that are not pending looks at this many in one step. */
const WINDOW_ENTRIES = 128;

/** Consecutive entries of a stream, by their positions in it: from `from` to before `to`. */
interface Run {
  from: number;
  to: number;
}

/**
 * Consumes and returns the next option if it is KEEPREF, DELREF or ACKED, which say how a deletion treats pending
 * entries.
 */
export function acceptPolicy(cursor: OptionCursor): Policy | undefined {
  return POLICIES.find((policy) => cursor.accept(policy));
}

/** Finds and removes the references of a stream's groups to its entries. No group may read while it is used. */
export class References {
  readonly groups: readonly Group[];
  /** Every group has read the entries up to this one. */
  readonly readByAll: Id;

  constructor(private readonly stream: Stream) {
    this.groups = Group.all(stream);
    this.readByAll = this.groups.reduce((least, { lastId }) => lastId < least ? lastId : least, ID_MAX);
  }

  /** Whether any group has yet to read or to acknowledge the entry. */
  has(id: Id): boolean {
    this.stream.session.spend(this.groups.length);
    return id > this.readByAll || this.groups.some((group) => group.pending(id) !== undefined);
  }

  /**
   * Finds the oldest `count` stream entries below the rank `end` that are pending in no group, as runs of ranks. It
   * skips a long run of pending entries, such as a dead consumer's backlog, by binary search. With `mayMissSome` it
   * does so even where a pending entry may have been deleted, and may then overlook an entry that is not pending.
   */
  *freeRuns(end: number, count: number, mayMissSome: boolean): Steps<Run[]> {
    const { stream, groups } = this;
    const runs: Run[] = [];
    for (let rank = 0, left = count; rank < end && left > 0;) {
      const ids = [
        ...keysIn(stream.entries, rank, Math.min(end, rank + Math.min(WINDOW_ENTRIES, rank + left))),
      ];
      const pending = new Set(groups.flatMap((group) => [...group.pendingIds(ids[0]!, ids.at(-1)!)]));
      stream.session.spend(groups.length * (1 + ids.length / 8));
      for (const id of ids) {
        if (left > 0 && !pending.has(id)) {
          if (runs.at(-1)?.to !== rank) runs.push({ from: rank, to: rank });
          runs.at(-1)!.to++;
          left--;
        }
        rank++;
      }
      const mayLeap = pending.size >= WINDOW_ENTRIES && (mayMissSome || ids.at(-1)! > stream.maxDeletedId);
      if (mayLeap) rank = groups.reduce((from, group) => this.#endOfPending(group, from, end), rank);
      yield;
    }
    return runs;
  }

  /**
   * Returns the rank of the first stream entry from `from` on that is not pending in the group, or `end`. If no pending
   * entry has been deleted, the pending IDs equal the stream's IDs exactly up to there, so a binary search finds it.
   */
  #endOfPending(group: Group, from: number, end: number): number {
    const { entries } = this.stream;
    if (from === end) return end;
    const pendingIdAt = group.pendingIdsFrom(entries.at(from)!.key);
    const isOutOfStep = (offset: number) => pendingIdAt(offset) !== entries.at(from + offset)!.key;
    return isOutOfStep(0) ? from : from + firstWhere(end - from, isOutOfStep);
  }

  /** Removes the entry from the pending entries of all groups, and returns whether any had it. */
  forget(id: Id): boolean {
    this.stream.session.spend(this.groups.length);
    return this.groups.filter((group) => group.acknowledge(id)).length > 0;
  }
}

function parseOptions(args: Args, from: number): { policy: Policy; texts: Args } {
  let policy: Policy | undefined;
  let texts: Args | undefined;
  for (const cursor = new OptionCursor(args, from); cursor.hasMore;) {
    if (cursor.accept("ids", 1)) {
      const count = parseIntegerIn(
        cursor.next(),
        1,
        INT64_MAX,
        "ERR Number of IDs must be a positive integer",
      );
      if (count > cursor.left) {
        throw new CommandError("ERR The `numids` parameter must match the number of arguments");
      }
      texts = cursor.take(count);
    } else if (policy !== undefined || (policy = acceptPolicy(cursor)) === undefined) throw syntaxError();
  }
  if (texts === undefined) throw new CommandError("ERR IDS option is required");
  return { policy: policy ?? "keepref", texts };
}

/** Deletes stream entries for one command, such as XDELEX, and tracks what that has changed. */
class Deletion {
  /** Whether a pending entry was removed, which changes the stream's index. */
  hasAcknowledged = false;
  #hasDeleted = false;
  readonly #references: References | undefined;

  constructor(private readonly stream: Stream, private readonly policy: Policy) {
    this.#references = policy === "keepref" ? undefined : new References(stream);
  }

  attempt(id: Id): number {
    if (this.policy === "acked" && this.#references!.has(id)) return Result.Referenced;
    if (this.policy === "delref" && this.#references!.forget(id)) this.hasAcknowledged = true;
    if (!this.stream.deleteEntry(id)) return Result.Absent;
    this.#hasDeleted = true;
    return Result.Deleted;
  }

  save(): void {
    if (this.#hasDeleted) this.stream.save("xdel");
    else if (this.hasAcknowledged) this.stream.save();
  }
}

function* xdelex(session: Session, args: Args): Steps<Reply> {
  const stream = new Stream(session, args[1]!);
  const { policy, texts } = parseOptions(args, 2);
  if (!stream.exists) return texts.map(() => Result.Absent);
  const deletion = new Deletion(stream, policy);
  const results: number[] = [];
  for (const id of yield* parseIds(session, texts)) yield void results.push(deletion.attempt(id));
  deletion.save();
  return results;
}

function* xackdel(session: Session, args: Args): Steps<Reply> {
  const stream = new Stream(session, args[1]!);
  const { policy, texts } = parseOptions(args, 3);
  const group = Group.find(stream, args[2]!);
  if (group === undefined) return texts.map(() => Result.Absent);
  const deletion = new Deletion(stream, policy);
  const results: number[] = [];
  for (const id of yield* parseIds(session, texts)) {
    yield;
    if (!group.acknowledge(id)) {
      results.push(Result.Absent);
      continue;
    }
    deletion.hasAcknowledged = true;
    // An entry that was deleted while it was pending counts as deleted now.
    results.push(Math.max(Result.Deleted, deletion.attempt(id)));
  }
  deletion.save();
  return results;
}

const spec = { keys: [1, 1, 1], group: "stream", flags: ["write", "fast"] } as const;

export const STREAM_REFERENCE_COMMANDS: readonly RedisCommand[] = [
  { ...spec, name: "xdelex", arity: -5, keySpecs: [KeyRole.Delete], run: xdelex },
  { ...spec, name: "xackdel", arity: -6, looksUp: true, keySpecs: [KeyRole.UpdateAndDelete], run: xackdel },
];
