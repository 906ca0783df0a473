/**
 * Write batches for one slot under one client ID, one at a time. A batch is sent once. If its reply is lost, the writer inquires
 * until an owner settles it: that owner returns the logged results, or logs that the batch never runs. So a popped element
 * is not lost in a failover, and no pop is repeated for a client that has gone.
 */

import type { ArrivalTime, OpenBatch } from "../keyspace/redis/direct_path.ts";
import { assert } from "../platform/assert.ts";
import { KvError } from "../platform/errors.ts";
import type { Cancel, World } from "../platform/ports.ts";
import { backoffMs, uuidV7 } from "../platform/system.ts";
import type { Response, Upstream } from "./upstream.ts";
import type { Upstreams } from "./upstreams.ts";
import { BatchKind, type RedisBatch, type RedisUnit } from "../../proto/gen/kv/v1/redis.ts";
import type { CommandResult } from "../../proto/gen/kv/v1/txn.ts";

const INQUIRY_BYTES = 64;
const EMPTY_RESULT: CommandResult = { result: { $case: "done", done: new Uint8Array(0) } };

/**
 * The outcome of a batch: one result for each unit, or an error. After an error nothing was done, unless it is
 * `outcome-unknown`.
 */
export type Settled = readonly CommandResult[] | KvError;

/** The callbacks for the progress and the outcome of one write batch. */
export interface BatchListener {
  /** The number of units in the batch. */
  readonly size: number;
  settled(settled: Settled): void;
  progressed(): void;
}

/**
 * Sends write batches to one slot under one client ID, and inquires if a reply is lost. The slot keeps the results of a
 * client's last batch only, which is enough because one is in flight.
 */
export class SlotWriter {
  #clientId: Uint8Array;
  #sequence = 0;
  #flight: { readonly batch: RedisBatch; readonly listener: BatchListener } | undefined;
  #failures = 0;
  /** Cancels the backoff before the next inquiry. It is undefined unless one is waiting. */
  #cancelBackoff: Cancel | undefined;

  constructor(
    readonly slot: number,
    private readonly upstreams: Upstreams,
    private readonly ports: Pick<World, "clock" | "random">,
  ) {
    this.#clientId = uuidV7(ports.clock, ports.random);
  }

  /**
   * Sends the units as a write batch.
   *
   * @param nowMs the time from which the batch's deadline counts. It must be read before the caller last checked that
   * the units' clients still wait.
   */
  send(upstream: Upstream, units: RedisUnit[], bytes: number, listener: BatchListener, nowMs: number): void {
    upstream.request(
      { $case: "batch", batch: this.#begin(units, listener, upstream.deadlines.after(nowMs)) },
      bytes,
      this.slot,
      (response) => this.#replied(upstream, response, false),
      this.#progressed,
    );
  }

  /**
   * Starts a write batch with its first unit by the upstream's direct path. Returns the open batch if it takes further
   * units.
   */
  open(
    upstream: Upstream,
    first: RedisUnit,
    moment: ArrivalTime,
    listener: BatchListener,
  ): OpenBatch<RedisUnit> | undefined {
    return upstream.openBatch(
      this.#begin([first], listener, undefined),
      moment,
      (response) => this.#replied(upstream, response, false),
      this.#progressed,
    );
  }

  #begin(units: RedisUnit[], listener: BatchListener, deadlineMs: number | undefined): RedisBatch {
    assert(this.#flight === undefined, "a writer has one batch in flight");
    const batch = {
      slot: this.slot,
      kind: BatchKind.WRITE_BATCH,
      units,
      clientId: this.#clientId,
      sequence: ++this.#sequence,
      requestHash: 1 + this.ports.random.below(2 ** 30),
      deadlineMs,
    };
    this.#flight = { batch, listener };
    this.#failures = 0;
    return batch;
  }

  /**
   * Skips the backoff before the next inquiry (the question for the result of a batch whose reply was lost), because
   * the slot may have a new owner.
   */
  hurry(): void {
    if (this.#cancelBackoff === undefined) return;
    this.#cancelBackoff();
    this.#failures = 0;
    this.#inquire();
  }

  close(): void {
    this.#cancelBackoff?.();
    this.#cancelBackoff = this.#flight = undefined;
  }

  readonly #progressed = (): void => this.#flight?.listener.progressed();

  readonly #inquire = (): void => {
    this.#cancelBackoff = undefined;
    const batch = this.#flight?.batch;
    const upstream = batch && this.upstreams.ready(this.slot, this.#inquire);
    if (batch === undefined || upstream === undefined) return;
    const replied = (response: Response | KvError) => this.#replied(upstream, response, true);
    const inquiry = { ...batch, kind: BatchKind.INQUIRY, units: [], deadlineMs: undefined };
    upstream.request(
      { $case: "batch", batch: inquiry },
      INQUIRY_BYTES,
      this.slot,
      replied,
      this.#progressed,
    );
  };

  #replied(upstream: Upstream, response: Response | KvError, isInquiry: boolean): void {
    if (this.#flight === undefined) return;
    if (!(response instanceof KvError)) {
      const { size } = this.#flight.listener;
      if (response.$case === "allEmpty") return this.#settle(emptyResults(size));
      const results = response.$case === "results" ? response.results.results : [];
      if (results.length === size) return this.#settle(results);
      return this.#settle(
        response.$case === "neverRuns"
          ? new KvError("unavailable", "the connection to the slot's owner was lost")
          : new KvError("outcome-unknown", "this version does not know the node's reply"),
      );
    }
    this.upstreams.refused(upstream, response);
    const { code, fields: { clientIdAboveMs } } = response;
    if (code === "client-forgotten" || clientIdAboveMs !== undefined) {
      this.#clientId = uuidV7(this.ports.clock, this.ports.random, (clientIdAboveMs ?? 0) + 1);
      this.#sequence = 0;
      return this.#settle(
        isInquiry
          ? new KvError("outcome-unknown", `slot ${this.slot} no longer keeps its result`)
          : new KvError("unavailable", response.message),
      );
    }
    const mayHaveRun = code === "outcome-unknown" || code === "unreachable" || code === "internal";
    if (!isInquiry) return mayHaveRun ? this.#inquire() : this.#settle(response);
    // A failed inquiry says nothing about the batch.
    this.#cancelBackoff = this.ports.clock.after(
      backoffMs(++this.#failures, this.ports.random),
      this.#inquire,
    );
  }

  #settle(settled: Settled): void {
    const { listener } = this.#flight!;
    this.#flight = undefined;
    listener.settled(settled);
  }
}

/** Returns `count` empty results. It uses a loop, since `fill` would enter V8's runtime. */
function emptyResults(count: number): CommandResult[] {
  const results = new Array<CommandResult>(count);
  for (let i = 0; i < count; i++) results[i] = EMPTY_RESULT;
  return results;
}
