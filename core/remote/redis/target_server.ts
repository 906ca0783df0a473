/** One server of an export's target. It takes commands in batches, over a bounded number of connections. */

import type { RedisConnection } from "./connection.ts";
import type { Facts } from "./layout.ts";
import { ErrorReply } from "./replies.ts";
import { named, OUTAGES } from "./target_errors.ts";
import { keyName } from "../../bulk/key_list.ts";
import { inBatches } from "../../bulk/put.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { bytesFromBinary } from "../../platform/bytes.ts";
import { type KeyLayout, layoutOfShards } from "../../platform/limits.ts";
import { DATABASES_MAX } from "../../platform/spaces.ts";
import { slotOfKey } from "../../ring/keys.ts";

/** The most connections that write to one server. Only a kv with several slots gets more than one. */
const LANES_MAX = 16;
/** The most strings in one MSET, which costs a kv half as much as their SETs. */
const JOINED_MAX = 100;

/**
 * The commands of a batch for one database. At a kv they also keep to one slot, so that no write needs a transaction
 * across slots.
 */
interface Pipeline {
  readonly db: number;
  readonly slot: number;
  readonly calls: Args[];
  /** The key of each command. The commands on one key follow each other directly. */
  readonly keys: string[];
}

export interface TargetServerParts {
  /** The connection for all but the writes of keys. */
  readonly control: RedisConnection;
  /** The server's INFO fields from before the copy. */
  readonly facts: Facts;
  /** The database that takes all keys, if the URL names one. */
  readonly database: number | undefined;
  /** Opens a further connection, which the caller will close. */
  connect(): Promise<RedisConnection>;
}

export class TargetServer {
  readonly control: RedisConnection;
  readonly facts: Facts;
  /** How the server divides keys into slots if it is a kv. Any other server counts as one slot. */
  readonly #layout: KeyLayout;
  /**
   * The connections for writes. Each promise resolves when all pipelines given to that connection have succeeded. A slot
   * always has the same one, so the commands on a key keep their order.
   */
  readonly #lanes = new Map<number, Promise<RedisConnection>>();
  readonly #batch = new Map<number, Pipeline>();

  constructor(private readonly parts: TargetServerParts) {
    this.control = parts.control;
    this.facts = parts.facts;
    const msn = Number(this.facts.get("kv_slots")) || 1;
    this.#layout = this.facts.has("kv_shards") ? layoutOfShards(msn) : { msn, hash: "fnv1a32" };
  }

  /** Adds a command on this key to the batch. */
  add(db: number, key: string, call: Args): void {
    const slot = slotOfKey(this.#layout, key);
    const id = db + DATABASES_MAX * slot;
    let pipeline = this.#batch.get(id);
    if (pipeline === undefined) this.#batch.set(id, pipeline = { db, slot, calls: [], keys: [] });
    pipeline.calls.push(call);
    pipeline.keys.push(key);
  }

  /** Sends the batch, and resolves when it and all before it have succeeded. */
  async flush(): Promise<void> {
    for (const pipeline of this.#batch.values()) {
      const lane = pipeline.slot % LANES_MAX;
      const free = this.#lanes.get(lane) ?? this.parts.connect();
      this.#lanes.set(lane, free.then((redis) => this.#write(redis, pipeline)));
    }
    this.#batch.clear();
    await Promise.all(this.#lanes.values());
  }

  /** Resolves with the control connection, in the database that takes the keys of `db`. */
  async controlIn(db: number): Promise<RedisConnection> {
    await this.#select(this.control, db);
    return this.control;
  }

  async #write(redis: RedisConnection, pipeline: Pipeline): Promise<RedisConnection> {
    const { db, calls, keys } = pipeline;
    const run = async (places: readonly number[]) => {
      const replies = await redis.pipeline(places.map((at) => calls[at]!));
      const failed = replies.findIndex((reply) => reply instanceof ErrorReply);
      if (failed < 0) return;
      const at = places[failed]!;
      throw named(
        keyName(bytesFromBinary(keys[at]!), db),
        redis.errorOf(calls[at]![0]!, replies[failed] as ErrorReply),
      );
    };
    const runJoined = async (places: readonly number[]) => {
      const call = ["MSET"];
      for (const at of places) call.push(keys[at]!, calls[at]![2]!);
      const [reply] = await redis.pipeline([call]);
      if (!(reply instanceof ErrorReply)) return;
      const error = redis.errorOf("MSET", reply);
      if (OUTAGES.test(error.kind)) throw error;
      // Single commands show which key is refused, and the user may be allowed only those.
      await run(places);
    };
    const isKv = this.facts.has("kv_version");
    const { sets = [], others = [] } = Object.groupBy(
      calls.keys(),
      (at) => isKv && isOnlyASet(pipeline, at) ? "sets" : "others",
    );
    await this.#select(redis, db);
    await Promise.all([...inBatches(sets, () => 0, Infinity, JOINED_MAX).map(runJoined), run(others)]);
    return redis;
  }

  #select(redis: RedisConnection, db: number): Promise<void> {
    return redis.select(this.parts.database ?? db).catch((error) =>
      Promise.reject(named(`database ${db}`, error))
    );
  }
}

/** Whether a command is a plain SET, and the only one on its key. Its place in the pipeline then does not matter. */
function isOnlyASet({ calls, keys }: Pipeline, at: number): boolean {
  const call = calls[at]!;
  return call[0] === "SET" && call.length === 3 && keys[at - 1] !== keys[at] && keys[at + 1] !== keys[at];
}
