/** The steps of a restore: it checks the saved data against a cluster, raises the versions, and writes the keys. */

import { loadIndexes } from "../backup/indexes.ts";
import { restoreLibraries } from "../backup/libraries.ts";
import { savedIndexes } from "../../core/bulk/indexes.ts";
import { keyListFor, type LoadOptions } from "../bulk/options.ts";
import { withRoom } from "../bulk/room.ts";
import { Target } from "../bulk/target.ts";
import { Bar } from "../framework/bar.ts";
import { UsageError } from "../framework/command.ts";
import type { SavedKey, Summary } from "../../core/bulk/backup/reader.ts";
import { type SavedData, SelectedKeys } from "../../core/bulk/backup/saved_data.ts";
import { raiseVersions } from "../../core/bulk/backup/versions.ts";
import { type KeyList, keyName } from "../../core/bulk/key_list.ts";
import { isEverything, type Scope } from "../../core/bulk/listing.ts";
import { AS_THEY_ARE, placeOf } from "../../core/bulk/load.ts";
import { BulkPut } from "../../core/bulk/put.ts";
import { servedSlots } from "../../core/bulk/served_slots.ts";
import type { Client } from "../../core/client/api.ts";
import { KvError } from "../../core/platform/errors.ts";
import { countOf } from "../../core/platform/quantities.ts";
import { systemClock } from "../../core/platform/system.ts";
import type { SlotStatus } from "../../proto/gen/kv/v1/kv.ts";
import { coversIndexes, warnOfMissingIndexes } from "./indexes.ts";
import { databasesOf } from "../../core/ring/databases.ts";
import type { SourceKey } from "../../core/bulk/source.ts";

export interface RestoreOptions extends LoadOptions {
  /**
   * The keys to restore. All others stay as they are, and so do the function libraries unless the scope is everything.
   */
  readonly scope: Scope;
  /** True if keys and fields get the TTLs that they had left when they were saved, instead of their expiry times. */
  readonly keepsRemainingTtls: boolean;
}

/** Reads and checks all of the saved data, and returns its summary. It needs no cluster. */
export async function checkSaved({ io, scope }: RestoreOptions, saved: SavedData): Promise<Summary> {
  using bar = new Bar(io, 0);
  return await saved.check(scope, (keys) => {
    io.signal?.throwIfAborted();
    bar.show(keys, keys, " checked");
  });
}

/** A restore that has passed its checks, and has written nothing yet. */
export class Restore implements Disposable {
  /** Whether the keys that the cluster cannot store were looked for, and named, before the first write. */
  #hasNamedRejected = false;

  private constructor(
    readonly options: RestoreOptions,
    readonly saved: SavedData,
    readonly summary: Summary,
    readonly target: Target,
    /** The status of the slots when the restore was prepared. */
    readonly slots: readonly SlotStatus[],
  ) {}

  /**
   * Checks the saved data against the cluster. Rejects if some keys are damaged or cannot be stored, unless those are
   * to be skipped.
   */
  static async prepare(
    options: RestoreOptions,
    client: Client,
    saved: SavedData,
    summary: Summary,
  ): Promise<Restore> {
    const { scope } = options;
    const slots = await servedSlots(client, systemClock);
    using cleanup = new DisposableStack();
    const target = cleanup.use(await Target.open(options, client, AS_THEY_ARE, scope));
    const restore = new Restore(options, saved, summary, target, slots);
    restore.#checkDamage();
    await restore.#checkLimits();
    cleanup.move();
    return restore;
  }

  /** The number of keys in the whole cluster. */
  get presentKeys(): number {
    return this.slots.reduce((sum, { keys }) => sum + keys, 0);
  }

  get hasLibraries(): boolean {
    return this.slots.some(({ functionRows = 0 }) => functionRows > 0);
  }

  /** Starts a new pass over the keys to write. */
  selectedKeys(): SelectedKeys {
    const { scope, keepsRemainingTtls } = this.options;
    const remainingAtMs = keepsRemainingTtls ? this.summary.atMs : undefined;
    return new SelectedKeys(this.saved, { scope, remainingAtMs }, systemClock);
  }

  /**
   * Writes the keys, libraries and indexes into the cluster, and then runs `finish`. If that fails, the restore counts
   * as interrupted.
   */
  async write(finish: () => Promise<void>): Promise<void> {
    const { options, options: { io, replaces, scope }, summary, target: { to, extraKeys } } = this;
    const { client } = to;
    const raised = await raiseVersions(
      client,
      systemClock,
      summary,
      this.presentKeys > 0 || this.hasLibraries,
    );
    await servedSlots(client, systemClock, raised.version);
    const kept = keyListFor(options);
    const puts = new BulkPut(to, new Bar(io, summary.keys), replaces ? undefined : kept);
    const isWhole = isEverything(scope);
    try {
      await withRoom(options, client, { isWhole }, async () => {
        const rows = await this.#writeKeys(puts, kept);
        await extraKeys.settle(puts);
        await this.#writeDefinitions(rows);
      });
      await finish();
    } catch (error) {
      const again = replaces ? "--replace" : "--into-existing";
      throw puts.interruptedBy(error, `To finish, run kv restore again with ${again}`);
    }
  }

  [Symbol.dispose](): void {
    this.target[Symbol.dispose]();
  }

  /**
   * Names the keys that are damaged in the saved data, and throws unless they may be skipped. The cluster's key of the
   * same name stays, since it may be the only good copy.
   */
  #checkDamage(): void {
    const { options, options: { skips, skipAdvice, replaces }, summary: { leftOut } } = this;
    if (leftOut.count === 0) return;
    const damaged = keyListFor(options);
    for (const place of leftOut.named) {
      damaged.add(keyName(place.key, place.space), `it is damaged in the ${this.saved.noun}`);
      this.target.extraKeys.exclude(place);
    }
    damaged.print();
    const problem = `the ${this.saved.noun} lacks ${countOf(leftOut.count, "damaged key")}`;
    if (replaces && leftOut.unnamed > 0) {
      throw new UsageError(
        `${problem}, and does not name them all, so --replace would delete some. Nothing was restored`,
      );
    }
    if (!skips) throw new UsageError(`${problem}. Nothing was restored; ${skipAdvice} restores all others`);
  }

  async #checkLimits(): Promise<void> {
    const { options, summary, target: { to: limits, admission } } = this;
    const lacksDatabases = summary.highestDatabase >= databasesOf(limits);
    const hasLongKeys = summary.longestKeyBytes > limits.keyBytesMax;
    if (!hasLongKeys && !lacksDatabases) return;
    const rejected = keyListFor(options);
    await admission.inspect(this.selectedKeys(), rejected);
    rejected.print();
    this.#hasNamedRejected = true;
    if (rejected.count === 0 || options.skips) return;
    const ways = [
      ...hasLongKeys ? [`start its nodes with --key-bytes-max ${summary.longestKeyBytes}`] : [],
      ...lacksDatabases ? [`restart a server with --databases ${summary.highestDatabase + 1}`] : [],
    ];
    const problem = `this cluster cannot store ${rejected.count} of ${summary.keys} keys`;
    throw new UsageError(
      `${problem}. Nothing was restored. Add ${options.skipAdvice}, or ${ways.join(" and ")}`,
    );
  }

  /** Restores the function libraries and search indexes in these rows, as far as the scope has them. */
  async #writeDefinitions(rows: readonly SavedKey[]): Promise<void> {
    const { options, options: { scope }, target: { to } } = this;
    if (!this.hasLibraries && rows.length === 0) return;
    const isWhole = isEverything(scope);
    const indexes = savedIndexes(rows);
    if (isWhole) await restoreLibraries(options, to, rows);
    if (coversIndexes(scope)) await loadIndexes(options, to, indexes, isWhole ? "drop" : "keep");
    else await warnOfMissingIndexes(options, to.client, indexes);
  }

  /** Writes the keys, and returns the rows of the function libraries, which it does not write. */
  async #writeKeys(puts: BulkPut, kept: KeyList): Promise<SavedKey[]> {
    const keys = this.selectedKeys();
    let skipped = this.summary.leftOut.count;
    const { skips, skipAdvice } = this.options;
    const rejected = keyListFor(this.options);
    const reject = (key: SourceKey, obstacle: string) => {
      if (!skips) throw new KvError("invalid", `${placeOf(key)}: ${obstacle}. ${skipAdvice} leaves it out`);
      if (!this.#hasNamedRejected) rejected.add(placeOf(key), obstacle);
      skipped++;
    };
    await puts.run(this.target.entries(keys, reject));
    rejected.print();
    const others = [
      [kept.count, "had a value already"],
      [keys.expired, "have expired"],
      [skipped, "were skipped"],
    ] as const;
    const details = others.filter(([count]) => count > 0).map(([count, what]) => `; ${count} ${what}`);
    this.options.io.err(`${puts.written} keys were restored${details.join("")}`);
    kept.print();
    return keys.functions;
  }
}
