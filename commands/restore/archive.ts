/** Reads a moment of an archive for a restore, and tells the user what it is. */

import { Bar } from "../framework/bar.ts";
import type { Io } from "../framework/io.ts";
import type { Moment } from "../../core/archive/format/log.ts";
import type { Catalog } from "../../core/archive/reading/catalog.ts";
import { describeMoment } from "../../core/archive/reading/describe.ts";
import { readMoment, type Workspace } from "../../core/archive/restore/moment.ts";
import type { SavedData } from "../../core/bulk/backup/saved_data.ts";
import { KvError } from "../../core/platform/errors.ts";
import { DiskError } from "../../core/platform/ports.ts";
import { duration } from "../../core/platform/quantities.ts";

export async function downloadMoment(
  io: Io,
  catalog: Catalog,
  moment: Moment,
  workspace: Omit<Workspace, "progress">,
): Promise<SavedData> {
  const ageMs = Math.max(0, workspace.pacer.clock.wallMs() - moment.atMs);
  const age = duration(1000 * Math.round(ageMs / 1000));
  io.err(`reading ${describeMoment(moment)} of ${catalog.archive.store.url}, which is ${age} old`);
  if (catalog.lostHead !== undefined) {
    io.err(`warning: ${catalog.lostHead.message}, so the users are those of ${describeMoment(catalog.last)}`);
  }
  using bar = new Bar(io, 1);
  try {
    const progress = (share: number, keys: number) => {
      io.signal?.throwIfAborted();
      bar.show(share, keys, " read");
    };
    return await readMoment(catalog, moment, { ...workspace, progress });
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    const need = "A restore first copies the moment into a temporary file, uncompressed. Nothing was written";
    throw new KvError("disk-full", `${cause.message}. ${need}`, {}, { cause });
  }
}
