/** Takes backups as `kv backup` does, up to the lines of the file, and checks what they have. */

import { checkWhole, storedOf } from "../../../core/bulk/backup/saved_keys.ts";
import { SnapshotBuffer } from "../../../core/bulk/backup/spool.ts";
import { readStored } from "../../../core/bulk/collections/stored.ts";
import { KeyList } from "../../../core/bulk/key_list.ts";
import { ScratchFile } from "../../../core/bulk/scratch_file.ts";
import { finished } from "../../../core/keyspace/steps.ts";
import { readBinary } from "../../../core/platform/bytes.ts";
import type { DiskFile } from "../../../core/platform/ports.ts";
import type { WorkloadClient } from "../client.ts";
import { SimDisk } from "../world/disk.ts";
import type { Bank } from "./bank.ts";
import type { Cache } from "./cache.ts";
import type { Feature, Scene } from "./feature.ts";
import type { Sessions } from "./sessions.ts";

/** So little stays in memory that most rows pass through the temporary files. */
export const MEMORY_BYTES = 16 << 10;

export function temporaryFile({ world: { clock, random } }: WorkloadClient): DiskFile {
  return new SimDisk(clock, random).open("temporary", "new");
}

export class Backups implements Feature {
  readonly thinkMs = 6000;

  constructor(
    private readonly scene: Scene,
    private readonly bank: Bank,
    private readonly cache: Cache,
    private readonly sessions: Sessions,
  ) {}

  async act(by: WorkloadClient): Promise<void> {
    const { scene, bank, cache } = this;
    const { acknowledged } = bank;
    using scratch = new ScratchFile(() => temporaryFile(by));
    const spool = new SnapshotBuffer(scratch, undefined, MEMORY_BYTES);
    await by.client.snapshot(spool, { timeoutMs: 5000 });
    const strings = new Map<string, string>();
    const lengths = new Map<string, number>();
    const damaged = new KeyList((problem) => scene.violated(`in a backup, ${problem}`), true);
    for (let slot = 0; slot < scene.plan.config.msn; slot++) {
      const rows = finished(spool.rowsOf(slot));
      for (const row of rows.keys()) {
        const key = readBinary(row.key);
        cache.checkExpiry("a backup", key, row.expiresMs);
        this.sessions.checkCopy("a backup", key);
        if (row.type === undefined) strings.set(key, readBinary(row.value));
        if (!finished(checkWhole(row, rows, damaged)) || row.type !== "list") continue;
        for await (const { part } of readStored(storedOf(row, rows), by.world.clock.wallMs())) {
          lengths.set(key, (lengths.get(key) ?? 0) + part!.items.length);
        }
      }
    }
    const books = {
      string: (key: string) => strings.get(key) ?? null,
      listLength: (key: string) => lengths.get(key) ?? 0,
    };
    bank.audit("a backup", books, acknowledged);
    scene.count("backup checked");
  }

  finish(by: WorkloadClient): Promise<void> {
    return this.act(by);
  }
}
