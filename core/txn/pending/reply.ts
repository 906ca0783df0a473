/** The reply to a batch, and what is logged of it so that a retry gets the same one. */

import { type Effect, RowType, Space } from "../../keyspace/rows.ts";
import { KvError } from "../../platform/errors.ts";
import { ONE_STEP, Pacer } from "../../platform/pacer.ts";
import type { Stamp } from "../../replication/appender.ts";
import type { Waiter } from "../../replication/write.ts";
import { asKvError, errorFromDetail } from "../../rpc/errors.ts";
import { mix } from "../../storage/entries/sessions.ts";
import { Outcome } from "../../storage/log/record.ts";
import { fnv1a32Binary } from "../../ring/keys.ts";
import { readReply } from "../execution/overflow.ts";
import { type Batch, type BatchWaiter, isTransaction } from "../batch.ts";
import { ageOf } from "../pins.ts";
import type { SlotParts } from "../slot.ts";
import type { Waiting } from "../waiters.ts";
import { BatchResults, type CommandResult } from "../../../proto/gen/kv/v1/txn.ts";

/** A front end can inquire about its last batch for this long. */
const REPLY_TTL_MS = 3_600_000;

/** Replies to one batch, with the results of its run or with those that an earlier attempt has logged. */
export class Replier {
  /**
   * The hash that is logged with the write ID. It covers the request and the user, so that nobody else can fetch the
   * reply.
   */
  readonly #hash: number;

  constructor(
    private readonly parts: SlotParts,
    private readonly batch: Batch,
    private readonly waiter: BatchWaiter,
    private readonly pending: Pick<Waiting, "priority" | "fail">,
  ) {
    this.#hash = mix(batch.requestHash, fnv1a32Binary(batch.caller.name)) || 1;
  }

  get hasWriteId(): boolean {
    return this.batch.identity.clientId !== "";
  }

  /** Returns whether the write ID has a result already. That result is then the reply. */
  replay(): boolean {
    return this.hasWriteId &&
      this.parts.owner.appender.replyToRetry(this.batch.identity, this.#hash, this.#replayer());
  }

  /** Tells the front end that the batch has appended its record. */
  logged(results: readonly CommandResult[]): void {
    this.waiter.logged?.(results);
  }

  /** Returns what is logged under the write ID. */
  stamp(outcome: number): Stamp {
    const { identity, kind } = this.batch;
    // One reply row per client is enough only because a front end finishes each batch before it sends the next.
    const lowestUnfinished = kind === "transaction" ? identity.lowestUnfinished : identity.sequence;
    const { clientId, sequence, retry } = identity;
    return { identity: { clientId, sequence, lowestUnfinished, retry }, requestHash: this.#hash, outcome };
  }

  /** Returns the row in which the results wait for a retry or an inquiry. */
  row(results: readonly CommandResult[]): Effect {
    return this.rowOf(BatchResults.encode({ results: [...results] }).finish());
  }

  rowOf(value: Uint8Array): Effect {
    const expiresAtMs = this.parts.ownership.clocks.expiryAfter(this.batch.slot, REPLY_TTL_MS);
    const row = { type: RowType.String, value, expiresAtMs };
    return { space: Space.Replies, key: this.batch.identity.clientId, row, expired: false };
  }

  outcomeOf(results: readonly CommandResult[]): number {
    const { kind } = this.batch;
    if (kind !== "write" && kind !== "transaction") return Outcome.Replied;
    if (results.every(({ result }) => result?.$case === "done" && result.done.length === 0)) {
      return Outcome.Done;
    }
    return kind === "write" ? Outcome.Replied : Outcome.ConditionFailed;
  }

  send(outcome: number, results: readonly CommandResult[]): void {
    const result = results[0]?.result;
    if (isTransaction(this.batch) && result?.$case === "refused") {
      this.waiter.failed(errorFromDetail(result.refused));
    } else this.waiter.done({ outcome, results, age: ageOf(this.pending.priority) });
  }

  /** Returns a waiter that replies with the logged result of an earlier attempt. */
  #replayer(): Waiter {
    const done = (outcome: number) => {
      if (outcome !== Outcome.Replied) return this.send(outcome, []);
      const { parts, batch: { slot, kind, identity: { clientId } } } = this;
      new Pacer(parts.clock, ONE_STEP).run(readReply(parts, clientId)).then((row) => {
        if (row !== undefined) return this.send(outcome, BatchResults.decode(row).results);
        const code = kind === "inquiry" ? "client-forgotten" : "outcome-unknown";
        this.pending.fail(new KvError(code, "the batch has run, but its reply is no longer kept", { slot }));
      }).catch((error) => this.pending.fail(asKvError(error)));
    };
    return { done, failed: (error) => this.pending.fail(error) };
  }
}
