/** `--at before-flush`: it must undo the newest flush, also one that is still on its way to the archive. */

import type { Context } from "../framework/command.ts";
import { GAP_MS, type Moment } from "../../core/archive/format/log.ts";
import type { Archive } from "../../core/archive/reading/archive.ts";
import { Catalog } from "../../core/archive/reading/catalog.ts";
import { flushesOf } from "../../core/archive/reading/flushes.ts";
import { servedSlots } from "../../core/bulk/served_slots.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { countOf } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";

const POLL_MS = 500;

/**
 * Waits until the archive has everything that the cluster has done so far, and returns its new catalog. The catalog of
 * another cluster's archive is returned as it is.
 */
export async function caughtUp({ connect }: Context, catalog: Catalog): Promise<Catalog> {
  const client = await connect();
  const { clusterId, archiving } = await client.ring();
  if (archiving === undefined || clusterId !== catalog.head.clusterId) return catalog;
  try {
    await client.admin.archive({ action: "store" }).catch((error) => {
      // Only an admin may ask the archiver.
      const cannotAsk = error instanceof KvError && error.code === "forbidden";
      return cannotAsk ? untilStored(client, catalog.archive) : Promise.reject(error);
    });
  } catch (cause) {
    if (!(cause instanceof KvError)) throw cause;
    const problem = `the archive may lack the newest flush: ${cause.message}`;
    const way = "Nothing was restored. Try again, or give --at a cut that kv archive list shows";
    throw new KvError(
      cause.code === "refused" ? "refused" : "unavailable",
      `${problem}. ${way}`,
      {},
      { cause },
    );
  }
  return await Catalog.open(catalog.archive);
}

/** Waits until the archive's periodic cuts include every record that the cluster has committed so far. */
async function untilStored(client: Client, archive: Archive): Promise<void> {
  const slots = await servedSlots(client, systemClock);
  const untilMs = systemClock.monotonicMs() + GAP_MS;
  for (; systemClock.monotonicMs() < untilMs; await systemClock.sleep(POLL_MS)) {
    const catalog = await Catalog.open(archive);
    const { places } = await catalog.cutOf(catalog.last);
    if (slots.every(({ slot, committedLsn }) => (places[slot]?.lsn ?? 0) >= committedLsn)) return;
  }
  throw new KvError("unavailable", "it has not caught up with the cluster: see kv status");
}

/**
 * Warns if the moment to be restored lacks writes from just before the FLUSHDB or FLUSHALL that is being undone. A
 * flush in a script gets no cut of its own, and other clients may write between a cut and a flush.
 */
export async function warnOfMissedWrites({ io }: Context, catalog: Catalog, moment: Moment): Promise<void> {
  const { flushes: [flush] } = await flushesOf(catalog, moment, catalog.head);
  if (flush === undefined || flush.missedWrites === 0) return;
  const writes = countOf(flush.missedWrites, "write");
  io.err(
    `warning: cut ${moment.cut} is the last one before the flush, and lacks ${writes} from between the two`,
  );
}
