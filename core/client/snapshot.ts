/** A snapshot of all slots at one moment, for backups and the archive: mirrors them, finds a cut, and brings the mirror to that cut. */

import { abortable } from "./abort.ts";
import type { Cut, SnapshotSink } from "./api.ts";
import { type CallContext, pause } from "./owners.ts";
import { isPermanent } from "./operation.ts";
import { findCut } from "./snapshot/cut.ts";
import { Mirror } from "./snapshot/mirror.ts";
import { KvError, messageOf } from "../platform/errors.ts";
import { CUT_PATIENCE_MS } from "../platform/timing.ts";
import { checkWholeCopy } from "../ring/following.ts";

const CHECK_PERIOD_MS = 50;
/** How long each successive attempt at a cut may hold writes. The last attempts are for slow disks and networks. */
const HOLDS_MS = [250, 250, 250, 250, 250, 250, 500, 500, 1000];
/** The snapshot fails after this many attempts at a cut, once its timeout has passed too. */
const ATTEMPTS_MAX = 16;
/** The time within which all changes up to a cut must arrive. Later changes wait in memory meanwhile. */
const CATCH_UP_MS = 3000;
/**
 * The stream to an owner is replaced if it is silent this long after a request for a cut. The owner may be deposed or
 * cut off.
 */
const SILENT_MS = 3000;

/** What one cut leaves to the next, so that slow disks or networks do not cost each of them the same failed attempts. */
interface HoldNeeds {
  /** The shortest hold that is worth an attempt. */
  leastMs: number;
}

/**
 * Copies all rows of the cluster into the sink, up to one cut, or to one cut after another if the sink asks for more.
 */
export async function takeSnapshot(
  context: CallContext,
  sink: SnapshotSink,
): Promise<void> {
  const { signal, source, timeoutMs } = context;
  const ring = await abortable(source.wait(timeoutMs), signal);
  const mirror = new Mirror(context, sink, ring);
  const reachCut = ring.slots.length === 1 ? cutInStream : cutByHolds;
  const needs: HoldNeeds = { leastMs: 0 };
  const checkCopy = () => sink.takesPartialCopy || checkWholeCopy(source.current);
  try {
    for (;;) {
      checkCopy();
      const cut = await reachCut(context, mirror, needs);
      checkCopy();
      if (sink.atCut === undefined || !await followUntil(context, mirror, sink.atCut(cut))) return;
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

/**
 * Gets a cut of a single-slot cluster from the owner's stream. The mirror's sink is left exactly at that cut, with
 * later changes held back.
 */
async function cutInStream(context: CallContext, mirror: Mirror): Promise<Cut> {
  for (mirror.check(); !mirror.isComplete; mirror.check()) await pause(context, CHECK_PERIOD_MS);
  mirror.askForCut();
  for (let silences = 0; mirror.cut === undefined; await pause(context, CHECK_PERIOD_MS)) {
    if (mirror.isComplete && mirror.silentMs >= SILENT_MS) {
      if (++silences > ATTEMPTS_MAX && silences * SILENT_MS > context.timeoutMs) {
        throw new KvError("unavailable", "slot 0 does not get to a cut: see kv status", { slot: 0 });
      }
      mirror.reconnect(0);
    }
    mirror.check();
  }
  return mirror.cut;
}

/**
 * Finds a cut by having all owners briefly pause their writes, and brings the mirror's sink exactly to it. Later
 * changes are held back from the sink.
 */
async function cutByHolds(context: CallContext, mirror: Mirror, needs: HoldNeeds): Promise<Cut> {
  const { clock, random, source, timeoutMs } = context;
  let firstMs: number | undefined;
  for (let attempt = 0, notBeforeMs = -Infinity;; attempt++) {
    for (mirror.check(); !mirror.isComplete || clock.monotonicMs() < notBeforeMs; mirror.check()) {
      await pause(context, CHECK_PERIOD_MS);
    }
    const startMs = clock.monotonicMs();
    firstMs ??= startMs;
    const holdMs = Math.max(needs.leastMs, HOLDS_MS[Math.min(attempt, HOLDS_MS.length - 1)]!);
    const outcome = await stopAtCut(context, mirror, holdMs, startMs - firstMs < CUT_PATIENCE_MS);
    if (!(outcome instanceof Error)) {
      needs.leastMs = outcome.heldMs > HOLDS_MS[0]! ? holdMs : 0;
      return outcome;
    }
    const failure = outcome;
    if (isPermanent(failure)) throw failure;
    // A node that is storing a large command has held nothing, and will be done.
    if (failure instanceof KvError && failure.code === "overloaded") attempt--;
    if (attempt + 1 >= ATTEMPTS_MAX && clock.monotonicMs() >= firstMs + timeoutMs) {
      const message = `the nodes could not hold their writes at one moment (${messageOf(failure)})`;
      throw new KvError("unavailable", `${message}: see kv status`, {}, { cause: failure });
    }
    void source.ask();
    // The nodes rest three times as long as they have held. The random part keeps two backups apart.
    const heldMs = Math.min(holdMs, clock.monotonicMs() - startMs);
    notBeforeMs = clock.monotonicMs() + 3 * heldMs + holdMs * (1 + random.number());
  }
}

/**
 * Makes one attempt to find a cut and bring the sink there. Resolves with the cut, or with the error that prevented it.
 */
async function stopAtCut(
  context: CallContext,
  mirror: Mirror,
  holdMs: number,
  isPatient: boolean,
): Promise<Cut | Error> {
  const { clock, signal, source } = context;
  let cut: Cut;
  mirror.freeze();
  try {
    cut = await abortable(findCut(context, source.current!, holdMs, isPatient), signal);
    const untilMs = clock.monotonicMs() + CATCH_UP_MS;
    for (mirror.check(); mirror.behind(cut.positions).length > 0; mirror.check()) {
      if (clock.monotonicMs() >= untilMs) {
        const late = mirror.behind(cut.positions);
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
  return cut;
}
