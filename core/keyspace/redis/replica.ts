/** How units run while the cluster follows a Redis: those that replay its commands, and those of clients. */

import { bytesFromBinary } from "../../platform/bytes.ts";
import { partialCopyText, readOnlyText } from "../../platform/errors.ts";
import { excerpt } from "../../platform/text.ts";
import { type Context, Refusal, rowsWith } from "../context.ts";
import { type RowHead, RowType, Space } from "../rows.ts";
import { asSteps, type Steps } from "../steps.ts";
import type { Args } from "../protocol/args.ts";
import { readSystem } from "./scripting/libraries.ts";
import { isReplayWarning } from "./search/replay.ts";
import { runUnit } from "./session.ts";
import { commandNamed } from "./table.ts";
import { keysOfCall } from "./unit.ts";
import type { Completion, RedisUnit, Replay } from "../../../proto/gen/kv/v1/redis.ts";
import type { Following } from "../../../proto/gen/kv/v1/ring.ts";

/**
 * The key of the row in `Space.System` that records how far another Redis has been replayed. It exists only while the
 * cluster follows one.
 */
export const CHECKPOINT_KEY = "checkpoint";
const ERROR_MARK = "-".charCodeAt(0);

/**
 * Returns the context for a client's unit while the cluster follows a Redis. It refuses writes, and hides expired keys,
 * which only the source deletes. While the copy is partial, it refuses reads too.
 */
export function asReplica(context: Context, { source, isPartial }: Following): Context {
  const { rows } = context;
  const live = <R extends RowHead>(space: number, key: string, row: R | undefined) =>
    row?.expiresAtMs && row.expiresAtMs < rows.clock(space, key).latestMs ? undefined : row;
  return {
    ...context,
    rows: rowsWith(rows, {
      read: (space, key) => live(space, key, rows.read(space, key)),
      readDraft: (space, key) => live(space, key, rows.readDraft(space, key)),
      head: (space, key) => live(space, key, rows.head(space, key)),
      // An expired string must not count, and a length tells nothing of that.
      stringBytes: () => 0,
    }),
    onCall: (db, args) => {
      const command = commandNamed(args[0]);
      if (command?.flags.includes("write")) throw new Refusal("refused", readOnlyText(source), "read-only");
      // The function libraries are whole, and each call of a script is checked by itself.
      if (isPartial && command?.flags.includes("readonly") && command.group !== "scripting") {
        throw new Refusal("refused", partialCopyText(source), "loading");
      }
      context.onCall?.(db, args);
    },
  };
}

/**
 * Runs a unit that replays commands of the followed Redis, and checks and stores its checkpoint. See {@link Replay}.
 */
export function* runReplay(
  context: Context,
  unit: RedisUnit,
  { writer, expected, checkpoint }: Replay,
  isAdmin: boolean,
): Steps<Completion> {
  const { rows } = context;
  const { calls } = unit;
  const stored = () => readSystem(context, CHECKPOINT_KEY) ?? "";
  const done = { replies: [], aborted: false, blocked: undefined };
  if (calls.length === 0 && checkpoint === undefined) {
    return { ...done, replies: [bytesFromBinary(stored())] };
  }
  if (!isAdmin) throw new Refusal("forbidden", "only an admin may replay the commands of a Redis");
  // A trial goes on, to find all its misses.
  const isStale = expected !== undefined && stored() !== expected && rows.missCount() === 0;
  if (isStale || writer !== context.following?.writer) return { ...done, aborted: true };
  if (checkpoint !== undefined) {
    const row = { type: RowType.String, value: bytesFromBinary(checkpoint), expiresAtMs: 0 };
    rows.write(Space.System, CHECKPOINT_KEY, checkpoint === "" ? undefined : row);
  }
  const { replies } = yield* asSteps(runUnit(context, unit));
  const failed = replies.findIndex((reply) => reply[0] === ERROR_MARK);
  if (failed < 0 || rows.missCount() > 0) {
    return { ...done, replies: replies.filter((reply, i) => isReplayWarning(calls[i]!, reply)) };
  }
  const error = new TextDecoder().decode(replies[failed]).slice(1).trimEnd();
  throw new Refusal("invalid", `${callName(calls[failed]!)} has failed: ${error}`);
}

/** Names a call for an error by its command and first key. The other arguments may be secret. */
export function callName(args: Args): string {
  return [args[0]!.toUpperCase(), ...keysOfCall(args).slice(0, 1)].map((word) => excerpt(word)).join(" ");
}
