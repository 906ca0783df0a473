/** `kv archive list`: the moments of an archive. */

import { commandBackTo } from "./copyable.ts";
import { openCatalog, windowOf } from "./source.ts";
import { columnsText } from "../framework/columns.ts";
import { type Context, ExitCode, printResult } from "../framework/command.ts";
import { isUndercounted, type Moment } from "../../core/archive/format/log.ts";
import { type Timeline, timelineOf } from "../../core/archive/inspection/timeline.ts";
import { describeMoment, describeStep, describeTime } from "../../core/archive/reading/describe.ts";
import { duration } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";
import { printable } from "../../core/platform/text.ts";

const ROWS = 20;
/** The most objects whose existence `kv archive list` checks. Listing this many takes some seconds. */
const CHECKED_OBJECTS_MAX = 20_000;

export async function list(context: Context, url: string | undefined): Promise<number> {
  const { io, flags } = context;
  const catalog = await openCatalog(context, url);
  const detail = { pointsMax: flags.integer("limit") ?? ROWS, checkedObjectsMax: CHECKED_OBJECTS_MAX };
  const timeline = await timelineOf(catalog, await windowOf(context, catalog), detail);
  const command = commandBackTo(context, catalog.archive.named, "CUT");
  printResult(
    context,
    documentOf(timeline),
    printable(`${textOf(timeline)}\nTo go back to a cut: ${command}\n`, "\n"),
  );
  for (const problem of timeline.problems) io.err(`warning: ${problem}`);
  if (timeline.hasMoreEvents) {
    io.err("only the newest flushes, marks and gaps are shown: --until shows earlier ones");
  }
  if (timeline.checkedFrom > timeline.points[0]!.cut) {
    io.err(`objects before cut ${timeline.checkedFrom} were not looked for: kv archive verify checks all`);
  }
  return ExitCode.done;
}

function textOf(timeline: Timeline): string {
  const { url, clusterId, isEncrypted, first, last, points } = timeline;
  const age = duration(Math.max(0, systemClock.wallMs() - last.atMs));
  const rows = points.map((moment, i) => {
    const since = (name: "writes" | "deletes") => i === 0 ? "" : String(moment[name] - points[i - 1]![name]);
    const { cut, atMs, keys } = moment;
    return [
      String(cut),
      describeTime(atMs),
      since("writes"),
      since("deletes"),
      String(keys),
      notesOn(moment, points[i - 1] ?? moment, timeline),
    ];
  });
  return `${url}: ${isEncrypted ? "an encrypted" : "an"} archive of the cluster ${clusterId}\n` +
    `first moment: ${describeMoment(first)}\n` +
    `last moment:  ${describeMoment(last)}, ${age} ago\n\n` +
    columnsText([["CUT", "TIME", "WRITES", "DELETES", "KEYS", ""], ...rows]);
}

function notesOn(moment: Moment, previous: Moment, { marks, gaps, steps }: Timeline): string {
  const { cut } = moment;
  const step = steps.find(({ after }) => after.cut === cut);
  const gapNotes = gaps.filter(({ after }) => after.cut === cut).map(({ before, after, isBreak }) =>
    isBreak
      ? "after a break: another history begins"
      : `after a gap of ${duration(after.atMs - (step?.stepMs ?? 0) - before.atMs)}`
  );
  const markNotes = marks.filter((mark) => mark.cut === cut).map(({ name, isFinal, isVoid }) =>
    `${isVoid ? "void " : ""}${isFinal ? "final " : ""}mark ${name}`
  );
  const countNotes = isUndercounted(previous, moment) ? ["at least these counts"] : [];
  return [...countNotes, ...gapNotes, ...step === undefined ? [] : [describeStep(step)], ...markNotes].join(
    ", ",
  );
}

function documentOf(
  { url, clusterId, isEncrypted, first, last, points, marks, gaps, steps, problems }: Timeline,
): object {
  const brief = ({ cut, atMs, keys }: Moment) => ({ cut, atMs, keys });
  return {
    url,
    clusterId,
    encrypted: isEncrypted,
    first: brief(first),
    last: brief(last),
    moments: points.map((moment, i) => {
      const previous = points[i - 1] ?? moment;
      return {
        ...brief(moment),
        writes: moment.writes - previous.writes,
        deletes: moment.deletes - previous.deletes,
        ...isUndercounted(previous, moment) && { atLeast: true },
      };
    }),
    marks: marks.map(({ name, moment, isFinal = false, isVoid }) => ({
      name,
      ...brief(moment),
      final: isFinal,
      void: isVoid,
    })),
    gaps: gaps.map(({ before, after, isBreak }) => ({
      before: brief(before),
      after: brief(after),
      break: isBreak,
    })),
    clockSteps: steps.map(({ before, after, stepMs, storeAheadMs }) => ({
      before: brief(before),
      after: brief(after),
      stepMs,
      storeAheadMs,
    })),
    problems,
  };
}
