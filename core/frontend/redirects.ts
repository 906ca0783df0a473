/** Decides which commands at a shard port get `MOVED`. Any port can run any command, so this is for speed only. */

import { preferredEndpoint } from "./addresses.ts";
import { isIoredis } from "./libraries.ts";
import type { ClientSession, CommandRow, Queued } from "./session.ts";
import { shardAddress, type ShardMap } from "./shards.ts";
import type { KnownFrontEnd } from "./discovery.ts";
import type { Args, CommandSpec } from "../keyspace/redis/command.ts";
import { hashSlotOf } from "../platform/hash_slots.ts";

/**
 * The state of a connection that decides whether its commands may get `MOVED`. Positions count the bytes of its input.
 */
export interface Pipeline {
  /** The position at which the present request begins. */
  readonly requestStart: number;
  readonly receivedBytes: number;
  readonly hasCommandsInFlight: boolean;
}

/** The word by which cluster clients choose a node: the first key, or a shard channel. */
function routingWordOf({ keys, findKeys, namesShardChannel }: CommandSpec, args: Args): string | undefined {
  if (findKeys !== undefined) return findKeys(args)[0];
  if (keys !== undefined) return args[keys[0]];
  return namesShardChannel ? args[1] : undefined;
}

function isRouted({ row, args }: Queued): boolean {
  return routingWordOf(row.command, args) !== undefined;
}

/**
 * Decides which commands of one connection to a shard port get a `MOVED` error, which sends a cluster client to the
 * master of the key's shard.
 */
export class Redirects {
  /**
   * An offset in the connection's input. The requests that begin before it have arrived together with one that got
   * `MOVED`, and get `MOVED` too.
   */
  #movedUntil = 0;
  /** The `MOVED` error of the pipeline that is being moved, by shard. */
  readonly #errors = new Map<number, string>();

  constructor(
    private readonly session: ClientSession,
    private readonly pipeline: Pipeline,
    private readonly map: ShardMap,
  ) {}

  /**
   * Returns the `MOVED` error for a command that must go to another port, or undefined if it may run here. It returns a
   * promise while the shards' masters are looked up; the caller then asks again.
   */
  verdictOn({ command }: CommandRow, args: Args, nowMs: number): string | Promise<void> | undefined {
    const word = routingWordOf(command, args);
    if (word === undefined) return undefined;
    const shard = this.map.shardOf(word);
    // The client sends the moved command again, so one behind it that ran here would overtake it.
    if (this.pipeline.requestStart < this.#movedUntil) return this.#moved(word, shard);
    // As in Redis, the replicas of a shard serve its channels too.
    const isAtHome = shard === this.session.shard &&
      (command.namesShardChannel === true || this.map.serves(shard, nowMs));
    if (isAtHome || this.#mustStay(shard)) return undefined;
    if (!this.map.isFresh(nowMs)) return this.map.refresh();
    if (this.map.holders[shard]?.master === undefined) return undefined;
    this.#errors.clear();
    return this.#moved(word, shard);
  }

  /**
   * Whether the connection is served here instead of being moved. A pipeline or a transaction that has begun here ends
   * here: most clients cannot repeat only a part of one.
   */
  #mustStay(shard: number): boolean {
    const { isReadOnly, watches, transaction } = this.session;
    const isInTransaction = watches !== undefined || transaction?.queued.some(isRouted) === true;
    const mayUseReplica = isReadOnly && !this.map.isLeaving;
    return mayUseReplica || isInTransaction || this.#mayContinuePipeline(shard);
  }

  /**
   * Whether a command on this shard may belong to a pipeline that has begun here. No pipeline of ioredis spans shards.
   * It uses another shard's port when it has lost a master's connection, and finds that master again only after `MOVED`.
   */
  #mayContinuePipeline(shard: number): boolean {
    if (!this.pipeline.hasCommandsInFlight) return false;
    return shard === this.session.shard || !isIoredis(this.session);
  }

  /**
   * Returns the `MOVED` error for a key. All errors of one shard name the same hash slot, since ioredis repeats a
   * pipeline only if its errors are equal.
   */
  #moved(word: string, shard: number): string {
    this.#movedUntil = this.pipeline.receivedBytes;
    const master = this.map.holders[shard]?.master;
    if (master === undefined) return "CLUSTERDOWN this machine reaches no owner that serves";
    const error = this.#errors.get(shard) ?? `MOVED ${hashSlotOf(word)} ${this.#endpointOf(master, shard)}`;
    this.#errors.set(shard, error);
    return error;
  }

  #endpointOf(master: KnownFrontEnd, shard: number): string {
    const { link, server } = this.session;
    const [ip, port] = shardAddress(master, shard, link);
    const hostname = master.announcement?.shards?.hostname ?? "";
    return `${preferredEndpoint(server.parameters, ip, hostname) ?? ""}:${port}`;
  }
}
