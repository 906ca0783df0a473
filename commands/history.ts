/** `kv history`: when a key has changed, according to the archive. */

import { archiveKeyFlag, openCatalog, untilFlag, windowOf } from "./archive/source.ts";
import { clientFlags, type Command, type Context, ExitCode, flag, outputFlag } from "./framework/command.ts";
import { bytesOf, type Io, jsonLine } from "./framework/io.ts";
import { contentField } from "./keyspace/fields.ts";
import { databaseFlag, databaseOf } from "./keyspace/stored.ts";
import { historyOf, type KeyEvent } from "../core/archive/inspection/history.ts";
import { momentsAround } from "../core/archive/inspection/timeline.ts";
import { describeMoment, describeTime } from "../core/archive/reading/describe.ts";
import type { SavedRow } from "../core/client/api.ts";
import { LONG_STRING } from "../core/keyspace/rows.ts";
import { PagedString } from "../core/keyspace/tree/paged_string.ts";
import { jsonField } from "../core/platform/text.ts";

const HOUR_MS = 3_600_000;

export const historyCommand: Command = {
  summary: "show when a key has changed, and the values of a string",
  usage: "history KEY [flags]",
  description:
    `Reads the archive's last hour, and prints a line for each change: the time, the first cut that has
the change, what has happened, and the new value or the type. To undo a change, restore the cut
before it. The line "was" has the state at the start, if that is quick to find.
Writes that the server has run together may appear as one. There is no index, so a long period
takes as long as reading all of its changes. The exit code is 1 if the key does not appear.`,
  examples: [
    "kv history user:42",
    "kv history queue:mail --archive /mnt/archive --db 1 --since 2d --output json",
  ],
  arity: [1, 1],
  flags: [
    ...clientFlags,
    outputFlag,
    databaseFlag,
    flag(
      "archive URL",
      "a directory, or s3://BUCKET/PREFIX (default: the archive of cfg.yaml, or of the cluster)",
    ),
    archiveKeyFlag,
    flag(
      "since TIME",
      'begin at this time, mark or cut, such as 2h or "14:02 UTC" (default: an hour before the end)',
    ),
    untilFlag,
  ],
  run: printHistory,
};

async function printHistory(context: Context): Promise<number> {
  const { io, args, flags } = context;
  const row = { space: databaseOf(flags) ?? 0, key: bytesOf(args[0]!) };
  const catalog = await openCatalog(context, flags.text("archive"));
  const [from, to] = await momentsAround(catalog, await windowOf(context, catalog, HOUR_MS));
  const { gaps } = await catalog.events(from);
  let percent = 0;
  const progress = (share: number) => {
    io.signal?.throwIfAborted();
    if (Math.floor(100 * share) > percent) io.progress?.(`${percent = Math.floor(100 * share)} % read`);
  };
  let hasAppeared = false;
  try {
    for await (const event of historyOf(catalog, row, from, to.cut, progress)) {
      if (event.kind === "was" && event.row === undefined) continue;
      hasAppeared = true;
      io.progress?.("");
      io.out(flags.text("output") === "json" ? jsonLine(documentOf(event)) : lineOf(io, event));
    }
  } finally {
    io.progress?.("");
  }
  for (const { before, after } of gaps.filter(({ after }) => after.cut <= to.cut)) {
    io.err(
      `the archive has a gap from ${describeTime(before.atMs)} to ${
        describeTime(after.atMs)
      }: changes in it may be missing`,
    );
  }
  if (catalog.lostHead !== undefined) io.err(`warning: ${catalog.lostHead.message}`);
  if (hasAppeared) return ExitCode.done;
  io.err(
    `the key has not changed from ${describeMoment(from)} to ${
      describeMoment(to)
    }: --since looks further back`,
  );
  return ExitCode.notFound;
}

function lineOf(io: Io, { kind, moment, row }: KeyEvent): string {
  const fields = [describeTime(moment.atMs), `cut ${moment.cut}`, kind];
  if (row !== undefined) {
    const isLong = row.type === LONG_STRING;
    fields.push(
      isLong
        ? `(string of ${lengthOf(row)} bytes)`
        : contentField(io, { ...row, ...row.type && { collection: row.type } }),
    );
  }
  if (row?.expiresMs !== undefined) fields.push(`expires ${describeTime(row.expiresMs)}`);
  return `${fields.join("\t")}\n`;
}

function documentOf({ kind, moment: { cut, atMs }, row }: KeyEvent): object {
  if (row === undefined) return { atMs, cut, event: kind };
  const { type = "string", value, version, expiresMs } = row;
  const content = type === LONG_STRING
    ? { type: "string", bytes: lengthOf(row) }
    : { type, ...type === "string" && jsonField("value", value) };
  return { atMs, cut, event: kind, ...content, version, expiresMs };
}

/**
 * Returns the length of a string that is stored in several pages. The history shows it instead of the value, because
 * the archive stores only the changed pages with each change.
 */
function lengthOf({ value }: SavedRow): number {
  return PagedString.stored(value, () => undefined).length;
}
