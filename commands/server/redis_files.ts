/** Keeps the files of Redis in `dir` from going stale beside a server: saves the RDB file, and retires the log. */

import { basename } from "node:path";
import type { ServerContext } from "./context.ts";
import { findRedisFiles, loadRedisData } from "./redis_data.ts";
import type { Client } from "../../core/client/api.ts";
import type { LoadProgress } from "../../core/frontend/loading/accounts.ts";
import { DEFAULT_POINTS, SavePoints } from "../../core/frontend/saving/save_points.ts";
import type { Server } from "../../core/frontend/session.ts";
import { KEPT_SUFFIX } from "../../core/host/redis/kept_files.ts";
import { OwnDumpFile } from "../../core/host/redis/snapshots.ts";
import { leaveTombstone, presentLog, retireLog, tombstoneOf } from "../../core/host/server/append_log.ts";
import { statsOf } from "../../core/host/server/file_stats.ts";
import { KnownFiles, type RedisFile } from "../../core/host/server/known_files.ts";
import { pathOf } from "../../core/host/server/plan.ts";
import { systemDisk } from "../../core/platform/disk.ts";
import { KvError, messageOf, quietly } from "../../core/platform/errors.ts";
import type { Cancel } from "../../core/platform/ports.ts";
import type { ServerParts } from "../../core/server/parts.ts";
import type { PendingFile } from "../../core/server/server.ts";

/** A save leaves this many times `reserveBytes` free, so that writes have room while it runs. */
const KEPT_RESERVES = 1.5;

export class RedisFiles {
  readonly dumpFile: OwnDumpFile | undefined;
  readonly progress: LoadProgress = { totalBytes: 0, share: 0 };
  /** It is defined once the server serves clients. */
  savePoints: SavePoints | undefined;
  readonly #failed = Promise.withResolvers<never>();
  /** A promise that rejects if the server must end, because the log cannot be moved aside when a following ends. */
  readonly failed = this.#failed.promise;
  readonly #known: KnownFiles;
  #isTaken = false;
  /** The files that the store must record before it has data. */
  #passed: readonly RedisFile[] = [];
  /** Whether this start begins a store with nothing but the keys of the RDB file, if there is one. */
  #equalsDump = false;
  /** The node's changed rows when it had the data of the RDB file, if it has had them since this start. */
  #savedRows: number | undefined;
  /** Ends the wait for the end of a following. */
  #stopWaiting: Cancel | undefined;

  /** @param connect opens a client with the server's own rights */
  constructor(private readonly plan: ServerContext, connect: () => Promise<Client>) {
    this.failed.catch(() => {});
    const known = this.#known = new KnownFiles(plan.directory);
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
    const knownStamp = await this.#stampOfKnownLog();
    if (node.ring?.following === undefined) await this.#retireLog(knownStamp);
    else this.#retireLogAfterFollowing(node, knownStamp);
    // This comes last, since it replaces the stamps by which the previous release knows its files.
    await this.#known.keepRecognized();
  }

  /** The log may be that of the followed Redis, which still writes it. */
  #retireLogAfterFollowing(node: ServerParts["node"], knownStamp: string | undefined): void {
    // The listener runs in the turn in which the node begins to take writes, so none comes before the move, or after a
    // failed one.
    this.#stopWaiting = node.ownership.onRing(({ following }) => {
      if (following !== undefined) return;
      this.#stopWaiting?.();
      try {
        void this.#retireLog(knownStamp);
      } catch (error) {
        void node.endWrites();
        this.#failed.reject(error);
      }
    });
  }

  /** Begins no further change of the files, unless `savePoints` is asked for the save at a stop. */
  stop(): void {
    this.#stopWaiting?.();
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

  /** Returns the stamp of the present log, if the store knows its content. */
  async #stampOfKnownLog(): Promise<string | undefined> {
    const log = quietly(() => presentLog(this.plan));
    if (log === undefined) return undefined;
    const stamp = stampOf(log);
    return await this.#known.recognizes(log) ? stamp : undefined;
  }

  /**
   * Moves the log aside if it still has this stamp. That is done when the call returns, and it throws instead of
   * rejecting. The promise resolves when the store has forgotten the log.
   *
   * @throws KvError `refused`
   */
  #retireLog(knownStamp: string | undefined): Promise<void> {
    const { plan, plan: { io } } = this;
    const log = quietly(() => presentLog(plan));
    if (log === undefined) this.#blockEmptyStart();
    if (log === undefined || stampOf(log) !== knownStamp) return Promise.resolve();
    try {
      io.err(`Redis' append-only log will lack kv's writes, so it is kept as ${retireLog(plan, log)}`);
    } catch (cause) {
      const message = `kv cannot move Redis' append-only log ${log.path} aside: ${messageOf(cause)}. ` +
        "Redis would start on it without kv's writes. Remove the cause, or move the log away, and start kv again";
      throw new KvError("refused", message, {}, { cause });
    }
    // If this fails, a copy of the log that is put back is moved aside too.
    return this.#known.forget(log.path).catch(() => {});
  }

  /** Leaves a tombstone where there is no log. Redis would pass over the RDB file, start empty, and then overwrite it. */
  #blockEmptyStart(): void {
    const { plan, plan: { conf, io, parameters } } = this;
    const hasFiles = this.#known.hasOrigin || parameters.get("save").length > 0;
    try {
      if (conf.appendonly === "yes" && hasFiles && tombstoneOf(plan) === undefined) leaveTombstone(plan);
    } catch (error) {
      // A server must start with a full disk too. A Redis could not write there either, and the next start tries again.
      io.err(
        `warning: do not start Redis with appendonly yes, since it would start empty: ${messageOf(error)}`,
      );
    }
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

/** Returns the names, sizes and times of a log's files, which change whenever Redis writes to it. */
function stampOf({ parts }: RedisFile): string {
  return JSON.stringify(parts.map((part) => [part, statsOf(part).map(({ size, mtime }) => [size, mtime])]));
}
