/** Moves Redis' append-only log aside before the server's first write, which the log would lack. */

import type { ServerContext } from "./context.ts";
import {
  checkRetirable,
  leaveTombstone,
  presentLog,
  retireLog,
  tombstoneOf,
} from "../../core/host/server/append_log.ts";
import { statsOf } from "../../core/host/server/file_stats.ts";
import type { KnownFiles, RedisFile } from "../../core/host/server/known_files.ts";
import { KvError, messageOf, quietly } from "../../core/platform/errors.ts";
import type { Cancel } from "../../core/platform/ports.ts";
import type { ServerParts } from "../../core/server/parts.ts";

export class RedisLog {
  readonly #failed = Promise.withResolvers<never>();
  /** A promise that rejects if the server must end, because the log cannot be moved aside when a following ends. */
  readonly failed = this.#failed.promise;
  /** Ends the wait for the end of a following. */
  #stopWaiting: Cancel | undefined;

  constructor(private readonly plan: ServerContext, private readonly known: KnownFiles) {
    this.failed.catch(() => {});
  }

  /**
   * Refuses a start that would lack the right to move the log aside, before it has changed anything.
   *
   * @param firstFiles the files that a first start loads or passes over
   * @throws KvError `refused`
   */
  async checkRights(firstFiles: readonly RedisFile[]): Promise<void> {
    const { plan } = this;
    const log = quietly(() => presentLog(plan));
    // The log of a followed Redis stays, as long as that Redis writes it.
    if (log === undefined || plan.conf.replicaof.length > 0) return;
    try {
      checkRetirable(plan, log);
    } catch (cause) {
      const isDue = firstFiles.some(({ path }) => path === log.path) || await this.known.recognizes(log);
      if (isDue) throw cannotMove(log, cause);
    }
  }

  /** Moves the log aside now or, if the node follows a Redis, when that ends. */
  async retire(node: ServerParts["node"]): Promise<void> {
    const knownStamp = await this.#stampOfKnownLog();
    if (node.ring?.following === undefined) await this.#retireLog(knownStamp);
    else this.#retireLogAfterFollowing(node, knownStamp);
  }

  /** Begins no further move. */
  stop(): void {
    this.#stopWaiting?.();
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

  /** Returns the stamp of the present log, if the store knows its content. */
  async #stampOfKnownLog(): Promise<string | undefined> {
    const log = quietly(() => presentLog(this.plan));
    if (log === undefined) return undefined;
    const stamp = stampOf(log);
    return await this.known.recognizes(log) ? stamp : undefined;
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
      throw cannotMove(log, cause);
    }
    // If this fails, a copy of the log that is put back is moved aside too.
    return this.known.forget(log.path).catch(() => {});
  }

  /** Leaves a tombstone where there is no log. Redis would pass over the RDB file, start empty, and then overwrite it. */
  #blockEmptyStart(): void {
    const { plan, plan: { conf, io, parameters } } = this;
    const hasFiles = this.known.hasOrigin || parameters.get("save").length > 0;
    try {
      if (conf.appendonly === "yes" && hasFiles && tombstoneOf(plan) === undefined) leaveTombstone(plan);
    } catch (error) {
      // A server must start with a full disk too. A Redis could not write there either, and the next start tries again.
      io.err(
        `warning: do not start Redis with appendonly yes, since it would start empty: ${messageOf(error)}`,
      );
    }
  }
}

function cannotMove({ path }: RedisFile, cause: unknown): KvError {
  const message = `kv cannot move Redis' append-only log ${path} aside: ${messageOf(cause)}. ` +
    "Redis would start on it without kv's writes. Remove the cause, or move the log away, and start kv again";
  return new KvError("refused", message, {}, { cause });
}

/** Returns the names, sizes and times of a log's files, which change whenever Redis writes to it. */
function stampOf({ parts }: RedisFile): string {
  return JSON.stringify(parts.map((part) => [part, statsOf(part).map(({ size, mtime }) => [size, mtime])]));
}
