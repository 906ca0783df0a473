/** A moment of an archive as the data of a restore. */

import type { Pacer } from "../../platform/pacer.ts";
import { Rebuilt } from "./rebuilt.ts";
import { type Moment, STEP_MS_MIN } from "../format/log.ts";
import type { Catalog } from "../reading/catalog.ts";
import { readerLeadsMs } from "../reading/eras.ts";
import { Replay } from "../reading/replay.ts";
import type { SavedData } from "../../bulk/backup/saved_data.ts";
import { SpooledData } from "../../bulk/backup/spooled_data.ts";
import type { ScratchFile } from "../../bulk/scratch_file.ts";

export interface Workspace {
  /** The temporary file for all rows of the base and of the rounds after it, uncompressed. */
  readonly scratch: ScratchFile;
  readonly pacer: Pacer;
  /** Receives the share of the download that is done, and the number of keys so far. */
  readonly progress?: (share: number, keys: number) => void;
}

/**
 * Downloads and checks all that a restore of the moment needs. The users, and the version above which new writes start,
 * come from the archive's last moment: those of an earlier one would revive revoked passwords, and repeat fencing
 * tokens.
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
  const aheadMs = await slotClocksNow(catalog, moment, pacer.clock.wallMs());
  rebuilt.spool.setClocks(aheadMs);
  return new SpooledData(rebuilt.spool, {
    clusterId: catalog.head.clusterId,
    slots: rebuilt.cut.places.length,
    atMs: Math.floor(moment.atMs + rebuilt.cut.places[0]!.aheadMs - aheadMs[0]!),
    isOfOneMoment: true,
    users,
    versions: last.nextVersion,
    versionsAtMs: last.atMs,
  }, pacer);
}

/**
 * Returns, for each slot, how far the clock by which the moment's rows expire is ahead of this machine's, which shows
 * `nowMs`. A slot's clock runs on when a wall clock is set. So the lead at the newest cut of the same history is used,
 * and the rows keep their TTLs as live keys do.
 */
async function slotClocksNow(catalog: Catalog, moment: Moment, nowMs: number): Promise<number[]> {
  const leadsAt = async (at: Moment) => (await catalog.cutOf(at)).places.map(({ aheadMs }) => aheadMs);
  let leadsMs = await leadsAt(moment);
  const lastLeadsMs = await leadsAt(catalog.last);
  if (leadsMs.some((leadMs, slot) => Math.abs(leadMs - lastLeadsMs[slot]!) >= STEP_MS_MIN)) {
    const nextBreak = (await catalog.events(moment)).gaps.find(({ isBreak }) => isBreak);
    leadsMs = nextBreak === undefined ? lastLeadsMs : await leadsAt(nextBreak.before);
  }
  // In doubt no TTL gets shorter.
  const ownLeadMs = Math.max(...await readerLeadsMs(catalog, nowMs));
  return leadsMs.map((leadMs) => leadMs - ownLeadMs);
}
