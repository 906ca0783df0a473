/** The node's end of the service `Redis`: what the streams of all front ends share, and what committed records cause. */

import { databaseOfFloor, isRaisedFloor } from "../../keyspace/floors.ts";
import { type Effect, RowType } from "../../keyspace/rows.ts";
import type { KeyLayout } from "../../platform/limits.ts";
import type { Clock, Services, World } from "../../platform/ports.ts";
import { isDatabase } from "../../platform/spaces.ts";
import type { Ownership } from "../../replication/ownership.ts";
import { redis } from "../../rpc/server_messages.ts";
import type { Engine } from "../../storage/engine.ts";
import { effectsOf } from "../../storage/log/effects.ts";
import { type LogRecord, Outcome } from "../../storage/log/record.ts";
import type { Transactions } from "../../txn/transactions.ts";
import type { OperationMetrics } from "../operation_metrics.ts";
import { WriteIdValidator } from "../write_ids.ts";
import { Channels } from "./channels.ts";
import { KeyWaits } from "./key_waits.ts";
import { MessageHistory } from "./message_history.ts";
import { NamedClients } from "./named_clients.ts";
import { RouterConnection } from "./router_connection.ts";
import { RunningTimes } from "./running_times.ts";
import type { TrackedKeys } from "./tracked_keys.ts";
import { Surveys } from "./surveys.ts";

interface ServiceParts extends Pick<World, "memoryGuard">, KeyLayout {
  readonly largeRows: number;
  readonly nodeId: string;
  readonly clock: Clock;
  readonly engine: Engine;
  readonly ownership: Ownership;
  readonly transactions: Transactions;
  readonly metrics: OperationMetrics;
}

/**
 * Serves the Redis front ends at one node. Without blocked clients, tracked keys and notifications, it costs one lookup
 * per commit.
 */
export class RedisService {
  readonly runningTimes: RunningTimes;
  readonly #channels: Channels;
  readonly #waits: KeyWaits;
  readonly #tracking = new Set<TrackedKeys>();
  readonly #history: MessageHistory;

  constructor(private readonly parts: ServiceParts) {
    this.runningTimes = new RunningTimes(parts.clock);
    this.#channels = new Channels(parts.clock, parts.memoryGuard);
    parts.engine.throttleWhile(() => this.#channels.isCrowded);
    this.#waits = new KeyWaits(parts.engine, parts.ownership);
    this.#history = new MessageHistory(parts.engine, parts.ownership, parts.memoryGuard);
    parts.ownership.onEnd((slot) => this.#tracking.forEach((tracked) => tracked.ended(slot)));
    parts.transactions.subscribers = this.#channels;
  }

  bind(services: Services): void {
    const validator = new WriteIdValidator(this.parts.clock);
    const parts = {
      ...this.parts,
      validator,
      runningTimes: this.runningTimes,
      surveys: new Surveys(this.parts.clock),
      uploadTotals: { ordinary: 0, long: 0 },
      channels: this.#channels,
      waits: this.#waits,
      tracking: this.#tracking,
      history: this.#history,
      clients: new NamedClients(),
    };
    services.stream(redis.run, (replies, caller) => new RouterConnection(parts, replies, caller));
  }

  /**
   * Reports the keys that the slot's newly committed records change: it wakes blocked commands, invalidates client-side
   * caches, and sends keyspace notifications. It is called at the slot's owner.
   */
  committed(slot: number, records: readonly LogRecord[]): void {
    if (!this.#waits.has(slot) && !this.#channels.wantsAny && this.#tracking.size === 0) return;
    for (const record of records) {
      if (record.outcome === Outcome.Swept) continue;
      const all = effectsOf(record);
      for (const effect of all) {
        if (isRaisedFloor(effect)) this.#flushed(slot, databaseOfFloor(effect.key), record.lsn);
      }
      const effects = all.filter(({ space }) => isDatabase(space));
      for (const tracked of this.#tracking) tracked.committed(record, effects);
      for (const effect of effects) {
        this.#waits.committed(slot, record.lsn, effect);
        if (this.#channels.wantsAny) this.#notify(record.outcome, effect);
      }
    }
  }

  /**
   * Handles a flush of the database in this slot: invalidates all of the slot's keys in client-side caches, and wakes
   * all commands that are blocked on keys of the database. A flush does not name the keys that it removes.
   */
  #flushed(slot: number, db: number, lsn: number): void {
    for (const tracked of this.#tracking) tracked.ended(slot);
    this.#waits.flushed(slot, db, lsn);
  }

  /**
   * Sends the keyspace notifications for an eviction, an expiry or a native write. Redis commands send their own,
   * because their effects do not say which command ran.
   */
  #notify(outcome: number, { space, key, row, expired }: Effect): void {
    const notify = (kind: string, event: string) => this.#channels.notify(kind, event, space, key);
    if (outcome === Outcome.Evicted) return notify("e", "evicted");
    if (expired) return notify("x", "expired");
    if (outcome === Outcome.Deleted) return notify("g", "del");
    if (outcome === Outcome.Added) return notify("$", "incrby");
    if (outcome !== Outcome.Created && outcome !== Outcome.Updated) return;
    // Of the native writes, only a change of the TTL leaves another type than a string.
    if (row !== undefined && row.type !== RowType.String) {
      return notify("g", row.expiresAtMs ? "expire" : "persist");
    }
    if (outcome === Outcome.Created) notify("n", "new");
    else notify("o", "overwritten");
    notify("$", "set");
    if (row?.expiresAtMs) notify("g", "expire");
  }
}
