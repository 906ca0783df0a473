/** How a command names the archive that it reads, and a period of it. */

import { type Context, flag, UsageError } from "../framework/command.ts";
import type { Window } from "../../core/archive/inspection/timeline.ts";
import { openArchive } from "../../core/archive/open.ts";
import { parseAt } from "../../core/archive/reading/at.ts";
import { Catalog } from "../../core/archive/reading/catalog.ts";
import { findMoment } from "../../core/archive/reading/find.ts";
import { parseDuration } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";

export const archiveKeyFlag = flag("archive-key FILE", "the keys of an encrypted archive");
export const untilFlag = flag("until TIME", "end at this time, mark or cut (default: the last moment)");

/** Opens the archive at `url`. */
export async function openCatalog(context: Context, url: string | undefined): Promise<Catalog> {
  if (url === undefined) throw new UsageError("name the archive: a directory, or s3://BUCKET/PREFIX");
  return await Catalog.open(openArchive(url, context.flags.text("archive-key")));
}

/** The period between --since and --until. `lengthMs` is its length without --since. */
export async function windowOf({ flags }: Context, catalog: Catalog, lengthMs = Infinity): Promise<Window> {
  const nowMs = systemClock.wallMs();
  const timeOf = async (name: string) => {
    const text = flags.text(name);
    if (text === undefined) return undefined;
    const at = parseAt(parseDuration(text) === undefined ? text : `${text} ago`, nowMs);
    return at.kind === "time" ? at.atMs : (await findMoment(catalog, at)).atMs;
  };
  const sinceMs = await timeOf("since");
  const untilMs = await timeOf("until");
  if ((sinceMs ?? 0) > (untilMs ?? Infinity)) throw new UsageError("--since is later than --until");
  return { fromMs: sinceMs ?? (untilMs ?? catalog.last.atMs) - lengthMs, untilMs: untilMs ?? Infinity };
}
