/** A snapshot of all slots at one moment, for backups: mirrors them, finds a cut, and brings the mirror to that cut. */

import { abortable } from "./abort.ts";
import type { SnapshotSink } from "./api.ts";
import { type CallContext, pause } from "./owners.ts";
import { isPermanent } from "./operation.ts";
import { type Cut, findCut } from "./snapshot/cut.ts";
import { Mirror } from "./snapshot/mirror.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { TRANSACTIONS_LEVEL } from "../ring/ring.ts";

const CHECK_PERIOD_MS = 50;
/** How long an attempt may hold writes. The last attempts are for slow disks and networks. */
const HOLDS_MS = [250, 250, 250, 250, 250, 250, 500, 500, 1000];
/** The snapshot fails after so many attempts, once its timeout has passed too. */
const ATTEMPTS_MAX = 16;
/** The changes through the cut must come within this time. Those beyond it wait in memory meanwhile. */
const CATCH_UP_MS = 3000;

/** See `Client.snapshot`. */
export async function takeSnapshot(
  context: CallContext,
  sink: SnapshotSink,
): Promise<{ readonly isOfOneMoment: boolean }> {
  const { signal, source, timeoutMs } = context;
  const ring = await abortable(source.wait(timeoutMs), signal);
  const mirror = new Mirror(context, sink, ring);
  try {
    for (;;) {
      const isOfOneMoment = await reachCut(context, mirror);
      if (!isOfOneMoment || sink.atCut === undefined) return { isOfOneMoment };
      if (!await followUntil(context, mirror, sink.atCut())) return { isOfOneMoment };
    }
  } finally {
    mirror.close();
  }
}

async function followUntil<T>(context: CallContext, mirror: Mirror, work: Promise<T>): Promise<T> {
  let isDone = false;
  const done = () => void (isDone = true);
  work.then(done, done);
  for (mirror.thaw(); !isDone; await pause(context, CHECK_PERIOD_MS)) mirror.check();
  return await work;
}

/** Leaves the mirror frozen at a cut. False: it is complete, but older servers cannot give a cut. */
async function reachCut(context: CallContext, mirror: Mirror): Promise<boolean> {
  const { clock, random, source, timeoutMs } = context;
  let untilMs: number | undefined;
  for (let attempt = 0, notBeforeMs = -Infinity;; attempt++) {
    for (mirror.check(); !mirror.isComplete || clock.monotonicMs() < notBeforeMs; mirror.check()) {
      await pause(context, CHECK_PERIOD_MS);
    }
    if (source.current!.level < TRANSACTIONS_LEVEL) return false;
    const startMs = clock.monotonicMs();
    untilMs ??= startMs + timeoutMs;
    const holdMs = HOLDS_MS[Math.min(attempt, HOLDS_MS.length - 1)]!;
    const failure = await stopAtCut(context, mirror, holdMs);
    if (failure === undefined) return true;
    if (isPermanent(failure)) throw failure;
    // A node that is storing a large command has held nothing, and will be done.
    if (failure instanceof KvError && failure.code === "overloaded") attempt--;
    if (attempt + 1 >= ATTEMPTS_MAX && clock.monotonicMs() >= untilMs) {
      const message = `the nodes could not hold their writes at one moment (${messageOf(failure)})`;
      throw new KvError("unavailable", `${message}: see kv status`, {}, { cause: failure });
    }
    void source.ask();
    // The nodes rest three times as long as they have held. The random part keeps two backups apart.
    const heldMs = Math.min(holdMs, clock.monotonicMs() - startMs);
    notBeforeMs = clock.monotonicMs() + 3 * heldMs + holdMs * (1 + random.number());
  }
}

/** Resolves with undefined when the sink is at a cut, and otherwise with the reason. */
async function stopAtCut(context: CallContext, mirror: Mirror, holdMs: number): Promise<Error | undefined> {
  const { clock, signal, source } = context;
  let cut: Cut;
  mirror.freeze();
  try {
    cut = await abortable(findCut(context, source.current!, holdMs), signal);
    const untilMs = clock.monotonicMs() + CATCH_UP_MS;
    for (mirror.check(); mirror.behind(cut.lsns).length > 0; mirror.check()) {
      if (clock.monotonicMs() >= untilMs) {
        const late = mirror.behind(cut.lsns);
        for (const slot of late) mirror.reconnect(slot);
        throw new KvError("unavailable", `the changes of slot ${late[0]} have not come in time`);
      }
      await pause(context, CHECK_PERIOD_MS);
    }
  } catch (error) {
    mirror.thaw();
    return error as Error;
  }
  mirror.stopAt(cut);
  return undefined;
}
