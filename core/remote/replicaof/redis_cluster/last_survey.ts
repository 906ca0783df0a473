/** The import's part in a switch: one more survey, after its links have been fenced off. See ../README.md. */

import type { Checkpoints } from "./checkpoints.ts";
import { BEHIND, SlotsMove } from "./monitor.ts";
import { divisionOf, layoutOf, type Surveyor } from "./survey.ts";
import type { FollowerParts } from "../retries.ts";
import { KvError } from "../../../platform/errors.ts";
import { Fenced } from "../../../router/replay.ts";

/** How long the links stay down for a switch that may go ahead. Its server may have died, or given up waiting. */
const HOLD_MS = 5000;
const POLL_MS = 50;

interface Parts extends FollowerParts {
  readonly surveyor: Surveyor;
  readonly checkpoints: Checkpoints;
}

/**
 * Tells the switch with this writer ID whether kv has all keys. No link may run. It always rejects, with `Fenced` unless
 * it has had a doubt.
 */
export async function answerSwitch(parts: Parts, askedBy: string): Promise<never> {
  const { checkpoints, ports: { clock }, replayer, signal, status } = parts;
  const doubt = await doubtOf(parts);
  await checkpoints.answer({ askedBy, writer: replayer.writer, doubt: doubt?.message });
  const untilMs = clock.monotonicMs() + (doubt === undefined ? HOLD_MS : 0);
  for (; clock.monotonicMs() < untilMs; await clock.sleep(POLL_MS)) {
    signal.throwIfAborted();
    // This fails once the switch has taken over.
    await replayer.commit({});
  }
  status.say(BEHIND);
  // The next writer ID voids the answer.
  replayer.isSettled = false;
  throw doubt ?? new Fenced();
}

/** Resolves with the reason if the links may have applied a part of a move since the last confirmation. */
async function doubtOf({ checkpoints, replayer, surveyor }: Parts): Promise<KvError | undefined> {
  try {
    const { masters, isMoving, doubt } = await surveyor.survey();
    const { shards, confirmed } = checkpoints.cluster;
    if (isMoving || divisionOf(masters) !== divisionOf(shards)) return new SlotsMove();
    if (doubt !== undefined) return doubt;
    if (replayer.checkpoint.isPartial) {
      return new KvError("unavailable", "some hash slots must be copied anew");
    }
    if (layoutOf(masters) === confirmed?.layout) return undefined;
    return new KvError("unavailable", "a hash slot has just moved, or a master has failed over or restarted");
  } catch (error) {
    if (error instanceof KvError) return error;
    throw error;
  }
}
