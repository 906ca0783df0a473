/** Reads a data directory as a start would find it, and changes nothing in it. */

import { ONE_STEP, Pacer } from "../platform/pacer.ts";
import { type Disk, DiskError, type DiskFile, type World } from "../platform/ports.ts";
import type { SlotView } from "./entries/slot_state.ts";
import { decodeManifest, MANIFEST_NAME } from "./checkpoint.ts";
import { decodeIdentity, IDENTITY_NAME } from "./identity.ts";
import { DEFAULT_LIMITS } from "./options.ts";
import { readBack } from "./recovery.ts";
import { readWithBackup } from "./twins.ts";

/**
 * Resolves with the slots of a directory that no process uses, as they are once all its durable records are committed.
 * That takes as long as a recovery.
 *
 * @throws KvError or DiskError if the directory cannot be read
 */
export async function previewSlots(
  { clock, disk }: Pick<World, "clock" | "disk">,
  directory: string,
): Promise<readonly SlotView[]> {
  using unchanged = unchanging(disk);
  // The real recovery reports what it finds.
  const options = { ...DEFAULT_LIMITS, disk: unchanged, directory, log: () => {} };
  const identity = readWithBackup(options, IDENTITY_NAME, decodeIdentity);
  const manifest = readWithBackup(options, MANIFEST_NAME, decodeManifest);
  if (identity === undefined || manifest === undefined) return [];
  const { slots, entries } = await new Pacer(clock, ONE_STEP).run(readBack(options, identity, manifest));
  for (const slot of slots) {
    for (const record of slot.take(slot.lastLsn)) entries.apply(slot, record);
  }
  return slots;
}

/**
 * Returns a disk that seems full, so that data files keep their new records in memory, and that skips all other
 * changes. Its disposal closes the files that are still open.
 */
function unchanging(disk: Disk): Disk & Disposable {
  const open = new Set<DiskFile>();
  const skip = () => {};
  const full = (path: string): never => {
    throw new DiskError("full", path, "a preview writes nothing");
  };
  return {
    open(path, create): DiskFile {
      if (create !== "never" && !disk.exists(path)) full(path);
      const file = disk.open(path, "never");
      open.add(file);
      return {
        path,
        sizeBytes: () => file.sizeBytes(),
        read: (into, offset, isScan) => file.read(into, offset, isScan),
        isDeleted: () => file.isDeleted(),
        write: () => full(path),
        truncate: skip,
        sync: () => Promise.resolve(),
        syncNow: skip,
        close() {
          if (open.delete(file)) file.close();
        },
      };
    },
    list: (path) => disk.list(path),
    exists: (path) => disk.exists(path),
    isShared: (path) => disk.isShared(path),
    prefetch: () => Promise.resolve(),
    isCold: () => false,
    freeBytes: () => 0,
    makeDirectory: skip,
    rename: full,
    renameNow: full,
    remove: skip,
    syncDirectory: () => Promise.resolve(),
    syncDirectoryNow: skip,
    lock: () => skip,
    [Symbol.dispose]: () => open.forEach((file) => file.close()),
  };
}
