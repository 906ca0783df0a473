/** The files of Redis in `dir`, from the start of a server to its stop: what it loads, and when it saves the RDB file. */

import { basename } from "node:path";
import type { ServerContext } from "./context.ts";
import { findRedisFiles, loadRedisData } from "./redis_data.ts";
import { RedisLog } from "./redis_log.ts";
import type { Client } from "../../core/client/api.ts";
import type { LoadProgress } from "../../core/frontend/loading/accounts.ts";
import { DEFAULT_POINTS, SavePoints } from "../../core/frontend/saving/save_points.ts";
import type { Server } from "../../core/frontend/session.ts";
import { KEPT_SUFFIX } from "../../core/host/redis/kept_files.ts";
import { OwnDumpFile } from "../../core/host/redis/snapshots.ts";
import { KnownFiles, type RedisFile } from "../../core/host/server/known_files.ts";
import { pathOf } from "../../core/host/server/plan.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { messageOf } from "../../core/platform/errors.ts";
import type { ServerParts } from "../../core/server/parts.ts";
import type { PendingFile } from "../../core/server/server.ts";

/** A save leaves this many times `reserveBytes` free, so that writes have room while it runs. */
const KEPT_RESERVES = 1.5;

export class RedisFiles {
  readonly dumpFile: OwnDumpFile | undefined;
  readonly log: RedisLog;
  readonly progress: LoadProgress = { totalBytes: 0, share: 0 };
  /** It is defined once the server serves clients. */
  savePoints: SavePoints | undefined;
  readonly #known: KnownFiles;
  #isTaken = false;
  /** The files that the store must record before it has data. */
  #passed: readonly RedisFile[] = [];
  /** Whether this start begins a store with nothing but the keys of the RDB file, if there is one. */
  #equalsDump = false;
  /** The node's changed rows when it had the data of the RDB file, if it has had them since this start. */
  #savedRows: number | undefined;

  /** @param connect opens a client with the server's own rights */
  constructor(private readonly plan: ServerContext, connect: () => Promise<Client>) {
    const known = this.#known = new KnownFiles(plan.directory);
    this.log = new RedisLog(plan, known);
    const path = pathOf(plan, "dbfilename");
    this.dumpFile = path === undefined ? undefined : new OwnDumpFile(path, {
      connect,
      keptBytes: KEPT_RESERVES * plan.config.reserveBytes,
      replacing: (digest) => known.add(path, digest),
      replaced: (digest) => known.keepOnly(path, digest),
    });
  }

  /** Implements `Sources.pendingFile`. */
  async pendingFile(isAlone: boolean): Promise<PendingFile | undefined> {
    const { plan } = this;
    const isNew = !systemDisk.exists(`${plan.directory}/node`);
    const { data, passed } = await findRedisFiles(plan, this.#known, isAlone);
    await this.log.checkRights(data === undefined ? passed : [data.file, ...passed]);
    this.#passed = passed;
    this.#equalsDump = data === undefined
      ? isNew && passed.length === 0 && !this.#known.hasOrigin && !("restore-from" in plan.typed)
      : !data.isLog;
    return data &&
      { path: data.path, load: (parts) => loadRedisData(plan, this.#known, data, parts, this.progress) };
  }

  /** Does the writes that {@link pendingFile} has left for a start that is not refused. */
  async take(): Promise<void> {
    this.#isTaken = true;
    this.dumpFile?.removeUnfinished();
    await this.#findEarlyOrigin();
    for (const file of this.#passed) await this.#known.beginWith(file);
  }

  /** Implements `Sources.supersedeFiles`. */
  async supersede({ node }: ServerParts): Promise<void> {
    const { parameters } = this.plan;
    if (this.#equalsDump) this.#savedRows = node.changedRows;
    if (this.#known.hasOrigin) parameters.assume({ save: DEFAULT_POINTS });
    await this.log.retire(node);
    // This comes last, since it replaces the stamps by which the previous release knows its files.
    await this.#known.keepRecognized();
  }

  /** Begins no further change of the files, unless `savePoints` is asked for the save at a stop. */
  stop(): void {
    this.log.stop();
    this.savePoints?.stop();
  }

  /** Removes what an interrupted save has left, unless the start was refused. */
  release(): void {
    if (this.#isTaken) this.dumpFile?.removeUnfinished();
  }

  /** Keeps Redis from starting on the RDB file, after a stop that has left its save out. */
  async setDumpAside(): Promise<void> {
    const { io } = this.plan;
    try {
      const keptAt = await this.dumpFile?.setAside();
      if (keptAt !== undefined) io.err(`the RDB file lacks the last writes, so it is kept as ${keptAt}`);
    } catch (error) {
      io.err(`warning: do not start Redis on the RDB file, which lacks the last writes: ${messageOf(error)}`);
    }
  }

  /** Begins to obey the save points, as the clients of this front end are served. */
  startSaving(frontEnd: Server): void {
    this.savePoints = new SavePoints(frontEnd, this.#savedRows);
  }

  /**
   * Release 0.9 has not recorded whether a store began with a file of Redis. It did, unless its only file is a dump of
   * SAVE that has replaced none.
   */
  async #findEarlyOrigin(): Promise<void> {
    const dump = pathOf(this.plan, "dbfilename");
    const isOfSave = (name: string) =>
      dump !== undefined && name === basename(dump) && this.dumpFile!.savedMs > 0 &&
      !systemDisk.exists(dump + KEPT_SUFFIX);
    const origin = this.#known.earlyNames.find((name) => !isOfSave(name));
    // A server must start with a full disk too.
    if (origin !== undefined) await this.#known.noteOrigin(origin).catch(() => {});
  }
}
