/** Fills a data directory through the storage engine, which is many times faster than through a client. */

import { readBinary } from "../../core/platform/bytes.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { stderrLog, systemClock, systemRandom } from "../../core/platform/system.ts";
import { fnv1a32Binary, slotOf } from "../../core/ring/keys.ts";
import { Engine } from "../../core/storage/engine.ts";
import { decodeIdentity, IDENTITY_NAME } from "../../core/storage/identity.ts";
import { bareRecord, RecordKind } from "../../core/storage/log/record.ts";
import { keyOf } from "./workload.ts";

/**
 * Stores `keyOf(0)` and the following keys, bypassing the log. The directory must be that of a stopped node, which was the
 * only one of its cluster.
 */
export async function fillDirectory(directory: string, keys: number, valueBytes: number): Promise<void> {
  const { clusterId, settings } = decodeIdentity(Deno.readFileSync(`${directory}/${IDENTITY_NAME}`));
  const ports = {
    clock: systemClock,
    random: systemRandom,
    disk: systemDisk,
    log: stderrLog("warn", "fill"),
  };
  const engine = await Engine.open({ ...ports, directory, clusterId, settings });
  const { entries, slots } = engine.recovered;
  for (const { slot, lastLsn } of slots) engine.commit(slot, lastLsn);
  const record = { ...bareRecord(RecordKind.Put, 0, 0, 0), value: new Uint8Array(valueBytes).fill(0x76) };
  for (let i = 0; i < keys; i++) {
    record.key = readBinary(keyOf(i));
    record.hash = fnv1a32Binary(record.key);
    const slot = slots[slotOf(record.hash, slots.length)]!;
    record.lsn = slot.lastLsn + 1;
    entries.apply(slot, record);
    slot.resetTo(record.lsn, slot.lastEpoch);
  }
  await engine.checkpoint();
  await engine.close();
}
