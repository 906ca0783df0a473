/** A moment of an archive as the data of a restore. */

import { Rebuilt } from "./rebuilt.ts";
import type { Moment } from "../format/log.ts";
import type { Catalog } from "../reading/catalog.ts";
import { Replay } from "../reading/replay.ts";
import type { SavedData } from "../../bulk/backup/saved_data.ts";
import { SpooledData } from "../../bulk/backup/spooled_data.ts";
import type { Pacer } from "../../bulk/pacer.ts";
import type { ScratchFile } from "../../bulk/scratch_file.ts";

export interface Workspace {
  /** It takes all rows of the base and of the rounds after it, uncompressed. */
  readonly scratch: ScratchFile;
  readonly pacer: Pacer;
  /** Is told the share of the download that is done, and the keys so far. */
  readonly progress?: (share: number, keys: number) => void;
}

/**
 * Downloads and checks all that the moment needs. The users and the floor of versions are those of the archive's last
 * moment: those of an earlier one would revive revoked passwords, and repeat fencing tokens.
 *
 * @throws ObjectError, which names the last good moment
 */
export async function readMoment(
  catalog: Catalog,
  moment: Moment,
  { scratch, pacer, progress }: Workspace,
): Promise<SavedData> {
  const users = await catalog.users();
  const last = await catalog.cutOf(catalog.last);
  const replay = await Replay.to(catalog, moment.cut);
  const total = replay.bytes;
  const rebuilt = new Rebuilt(scratch, pacer);
  await rebuilt.play(replay, (bytes, keys) => progress?.(bytes / total, keys));
  return new SpooledData(rebuilt.spool, {
    clusterId: catalog.head.clusterId,
    slots: rebuilt.cut.places.length,
    atMs: Math.floor(moment.atMs),
    isOfOneMoment: true,
    users,
    versions: last.nextVersion,
    versionsAtMs: last.atMs,
  }, pacer);
}
