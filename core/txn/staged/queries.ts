/** The queries of one run of a large unit: each waits for its names, and then for its grantor's answer. */

import { errorFromDetail } from "../../rpc/errors.ts";
import { type GrantScope, prefixName } from "../delegation/names.ts";
import { type SlotParts, STUCK_MS } from "../slot.ts";
import type { Query } from "../worker/port.ts";
import type { StagingHolding } from "./holding.ts";
import type { QueryReply } from "../../../proto/gen/kv/v1/txn.ts";
import { TextMap } from "../../platform/text_map.ts";

/**
 * The most requests for rows that a large unit has in flight to slots' owners. It also bounds how many this node's own
 * slots answer in one turn.
 */
const IN_FLIGHT_MAX = 8;
/** The delay before an unanswered query is sent again. `RETRY_MS` applies if the reply came without an answer. */
const RESEND_MS = 250;
const RETRY_MS = 2;
/**
 * Once this many of a large unit's requests for rows have waited for the grant of the same key prefix, all slots are
 * asked for that grant at once, not one after the other.
 */
const SPREAD_WAITS = 4;

interface Open {
  readonly query: Query;
  readonly holding: StagingHolding;
  readonly answer: PromiseWithResolvers<Uint8Array>;
  /**
   * The keys and key prefixes whose grants this request for rows still waits for. It is sent only when none is left.
   */
  readonly names: GrantScope[];
  /** Since when the query has been without a reply, or undefined until it is sent. */
  silentSinceMs: number | undefined;
  dueMs: number;
}

/**
 * The unanswered queries of one run of a large unit. A query asks a slot's owner for rows, and is sent once the unit
 * has the grants for them. When the run is dropped, so is this object, and its promises never settle.
 */
export class Queries {
  /** The queries that have no answer yet, by their numbers. */
  readonly #open = new Map<number, Open>();
  #inFlight = 0;
  /** The number of queries that have waited for each prefix. */
  readonly #waits = new TextMap<number>();

  constructor(
    private readonly parts: SlotParts,
    readonly priority: number,
    private readonly holdingOf: (grantor: number) => StagingHolding,
  ) {}

  /**
   * Gets the grants for the query's keys and prefix, then asks their slot's owner for the rows, and resolves with the
   * encoded answer. It implements `RowSource.query`.
   */
  ask(query: Query): Promise<Uint8Array> {
    const holding = this.holdingOf(query.slot);
    const answer = Promise.withResolvers<Uint8Array>();
    const all = query.prefix === undefined ? query.keys : [prefixName(query.prefix), ...query.keys];
    const names = all.filter((name) => !holding.acquire(name, this.priority));
    if (query.prefix !== undefined && !query.isScan && names[0] === all[0]) this.#spread(all[0]!);
    this.#open.set(this.parts.nextExchange(), {
      query,
      holding,
      answer,
      names,
      silentSinceMs: undefined,
      dueMs: 0,
    });
    this.parts.wake();
    return answer.promise;
  }

  #spread(prefix: GrantScope): void {
    const waits = (this.#waits.get(prefix) ?? 0) + 1;
    this.#waits.set(prefix, waits);
    if (waits !== SPREAD_WAITS) return;
    for (let slot = 0; slot < this.parts.config.msn; slot++) {
      this.holdingOf(slot).acquire(prefix, this.priority);
    }
  }

  /**
   * Returns one of the large unit's requests for rows that is held up by a slot which does not reply, if there is one.
   */
  stuck(nowMs: number): Query | undefined {
    return this.#open.values().find(({ holding, names, silentSinceMs = nowMs }) =>
      names.length > 0 ? holding.isStuck(nowMs) : nowMs - silentSinceMs >= this.parts.latency.scale(STUCK_MS)
    )?.query;
  }

  get awaitsNames(): boolean {
    return this.#open.values().some(({ names }) => names.length > 0);
  }

  /** Whether a request for rows has long waited for names that older units have pinned. */
  isHeldUp(nowMs: number): boolean {
    return this.#open.values().some(({ holding, names }) => names.length > 0 && holding.isHeldUp(nowMs));
  }

  flush(nowMs: number): void {
    for (const [number, open] of this.#open) {
      const { holding, names, query: { body } } = open;
      while (names.length > 0 && holding.acquire(names.at(-1)!, this.priority)) names.pop();
      if (names.length > 0 || nowMs < open.dueMs) continue;
      if (open.silentSinceMs === undefined) {
        if (this.#inFlight >= IN_FLIGHT_MAX) continue;
        this.#inFlight++;
        open.silentSinceMs = nowMs;
      }
      open.dueMs = nowMs + this.parts.latency.stretch(RESEND_MS);
      const id = { epoch: this.parts.owner.epoch, number };
      holding.send({ $case: "query", query: { id, lsn: holding.reply?.position?.number ?? 0, body } });
    }
  }

  replied({ id, answer, error }: QueryReply, nowMs: number): void {
    const { owner, clock, wake } = this.parts;
    const open = id?.epoch === owner.epoch ? this.#open.get(id.number) : undefined;
    if (open === undefined) return;
    if (error !== undefined) open.answer.reject(errorFromDetail(error));
    else if (answer !== undefined) open.answer.resolve(answer);
    else return void Object.assign(open, { silentSinceMs: nowMs, dueMs: nowMs + RETRY_MS });
    this.#open.delete(id!.number);
    clock.afterTurn(() => {
      this.#inFlight--;
      return wake();
    });
  }
}
