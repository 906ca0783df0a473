/** `kv archive verify`: reads the whole archive, as restores would. */

import { Pacer } from "../../core/platform/pacer.ts";
import { askForRepair } from "./repair.ts";
import { openCatalog, windowOf } from "./source.ts";
import { lowerPriority } from "../backup/priority.ts";
import { Bar } from "../framework/bar.ts";
import { type Context, ExitCode, printResult } from "../framework/command.ts";
import { GAP_MS } from "../../core/archive/format/log.ts";
import { momentsAround } from "../../core/archive/inspection/timeline.ts";
import { verify as verifyArchive } from "../../core/archive/inspection/verify.ts";
import { describeMoment } from "../../core/archive/reading/describe.ts";
import { ScratchFile } from "../../core/bulk/scratch_file.ts";
import { openNameless } from "../../core/platform/disk.ts";
import { duration, size } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";

/** How long the verification computes before it yields to the event loop, which downloads need to make progress. */
const SLICE_MS = 50;

export async function verify(context: Context, url: string | undefined): Promise<number> {
  const { io } = context;
  lowerPriority();
  const catalog = await openCatalog(context, url);
  const ageMs = systemClock.wallMs() - catalog.last.atMs;
  const [since] = await momentsAround(catalog, await windowOf(context, catalog));
  using bar = new Bar(io, 1);
  const { from, to, bases, bytes, problems, needsBase } = await verifyArchive(catalog, since.cut, {
    pacer: new Pacer(systemClock, SLICE_MS),
    newScratch: () => new ScratchFile(() => openNameless()),
    progress: (share, keys) => {
      io.signal?.throwIfAborted();
      bar.show(share, keys);
    },
  });
  bar.end();
  for (const problem of problems) io.err(problem);
  if (needsBase) io.err(await askForRepair(context, catalog, url));
  const isComplete = problems.length === 0;
  const range = `from ${describeMoment(from)} to ${describeMoment(to)}`;
  const text = isComplete
    ? `complete: ${range}, ${size(bytes)}\n`
    : `damaged: ${problems.length} ${problems.length === 1 ? "problem" : "problems"} ${range}\n`;
  printResult(context, {
    complete: isComplete,
    fromCut: from.cut,
    toCut: to.cut,
    ageMs,
    bases,
    bytes,
    problems,
  }, text);
  if (ageMs > GAP_MS) {
    io.err(`warning: the last moment is ${duration(ageMs)} old. If the cluster is running, see kv status`);
  }
  return isComplete ? ExitCode.done : ExitCode.other;
}
