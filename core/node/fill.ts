/**
 * Writes rows that are given as they are stored: by the call `Databases.Fill` for a restore, and by a {@link Filler}
 * for a first start. Neither replaces a row. No call takes pages, since a node must be able to trust them.
 */

import { databaseRefusal } from "../acl/rights.ts";
import type { Context } from "../keyspace/context.ts";
import { type Effect, isKeySpace, rowName, RowType, Space, storableExpiry } from "../keyspace/rows.ts";
import type { BuiltKey } from "../keyspace/serial/built.ts";
import { readBinary } from "../platform/bytes.ts";
import type { Config } from "../platform/config.ts";
import { KvError } from "../platform/errors.ts";
import { type KeyLayout, MEMORY_SHARES } from "../platform/limits.ts";
import type { Clock, Services } from "../platform/ports.ts";
import { isDatabase, spaceNumber, spaceWithNumber } from "../platform/spaces.ts";
import type { Ownership } from "../replication/ownership.ts";
import type { SlotOwner } from "../replication/slot_owner.ts";
import { slotOfBytes, slotOfHashed } from "../ring/keys.ts";
import { otherLoader } from "../ring/loading.ts";
import { errorFromDetail } from "../rpc/errors.ts";
import { databases } from "../rpc/messages.ts";
import type { Engine } from "../storage/engine.ts";
import { type PackedKey, packedKey } from "../storage/packed_key.ts";
import { effectBytes } from "../storage/log/effects.ts";
import { memoryFull } from "../storage/memory_budget.ts";
import type { Batch, BatchReply } from "../txn/batch.ts";
import { checkLimits } from "../txn/execution/key_checks.ts";
import { type WriteLimits, writeLimitsOf } from "../txn/execution/write_limits.ts";
import type { Transactions } from "../txn/transactions.ts";
import type { FilledRow } from "../../proto/gen/kv/v1/databases.ts";

const EMPTY = new Uint8Array(0);
/** An empty write ID. `Databases.Fill` needs none, because a repeated call finds that its rows exist. */
const NO_ID = { clientId: "", sequence: 0, lowestUnfinished: 0, retry: false };
/** The longest that a call of `Databases.Fill` waits for keys that are in use, even if the caller has no deadline. */
const WAIT_MS_MAX = 10_000;

/** The size at which a record of a filler ends. */
const RECORD_BYTES = 256 << 10;
/** The memory that a row takes beside its bytes until it has committed. Counting it also bounds the rows of a record. */
const ROW_BYTES = 128;
/** The size of the rows that a filler collects before it appends them. It leaves about twice as much uncommitted. */
const ROUND_BYTES = 1 << 20;
/** The delay before a filler tries again to append to a slot that takes no writes. */
const RETRY_MS = 5;
const DELETED_ROWS = 1024;

/**
 * Serves `Databases.Fill`, with which a restore writes the rows that native puts cannot reach. The transaction layer
 * checks rights and limits.
 */
export function bindFill(
  services: Services,
  transactions: Transactions,
  clock: Clock,
  layout: KeyLayout,
): void {
  services.unary(databases.fill, async (request, caller, call) => {
    const rows = request.rows.map((row) => ({ ...row, space: spaceWithNumber(row.space) }));
    if (rows[0] === undefined) return { written: 0 };
    const strange = rows.find(({ space }) => !isKeySpace(space));
    if (strange !== undefined) {
      throw new KvError("invalid", `there is no database ${spaceNumber(strange.space)}`);
    }
    for (const { space } of rows) {
      const refusal = isDatabase(space) ? databaseRefusal(caller, space) : undefined;
      if (refusal !== undefined) throw refusal;
    }
    // The last run is the one that commits.
    let written = 0;
    const run = (context: Context) => {
      written = rows.filter((row) => fill(context, row)).length;
      return EMPTY;
    };
    const keys = rows.map(({ space, key }) => rowName(space, readBinary(key)));
    const batch: Batch = {
      kind: "transaction",
      slot: slotOfBytes(layout, rows[0].key),
      caller,
      units: [{ keys, connection: 0, age: 0, stay: true, run }],
      identity: NO_ID,
      requestHash: 1,
      untilMs: clock.monotonicMs() + Math.min(call.timeLeftMs(), WAIT_MS_MAX),
      isAbandoned: () => call.timeLeftMs() <= 0,
    };
    const reply = await new Promise<BatchReply>((done, failed) => transactions.run(batch, { done, failed }));
    const result = reply.results[0]?.result;
    if (result?.$case === "refused") throw errorFromDetail(result.refused);
    if (result?.$case === "notDone") {
      throw new KvError("unavailable", "the keys are in use; nothing was done");
    }
    return { written };
  });
}

function fill({ rows }: Context, { space, key: bytes, value, ttlMs }: FilledRow): boolean {
  const key = readBinary(bytes);
  if (rows.head(space, key) !== undefined) return false;
  const expiresAtMs = ttlMs === 0 ? 0 : rows.clock(space, key).latestMs + ttlMs;
  rows.write(space, key, { type: RowType.String, value, expiresAtMs });
  return true;
}

interface FillerParts {
  readonly engine: Engine;
  readonly ownership: Ownership;
  readonly config: Config;
  readonly clock: Clock;
}

/** An effect with its key in the form that storage works with, so that the key is hashed once. */
type PackedEffect = Effect & { readonly packed: PackedKey };

/**
 * Stores the keys that the loader of a standalone server has built, straight into the logs of their slots.
 *
 * It needs neither grants nor pins: the cluster admits only the loader, who must not use a key by commands before it
 * has been appended here, nor add it here afterwards. A key's row follows its pages, but may lie in a later record. So
 * a crash can leave pages that nothing leads to, and the next load must begin with {@link deletePages}.
 */
export class Filler {
  readonly limits: WriteLimits;
  /** The rows that are not appended yet, by slot. */
  #held = new Map<number, PackedEffect[]>();
  #heldBytes = 0;
  /** The hashes of the keys in `#held`. */
  readonly #hashes = new Set<number>();
  /** The commits of the records that have been appended since the last round began, and their size. */
  #commits: Promise<void>[] = [];
  #roundBytes = 0;
  /** The commits of the round before. */
  #earlier: Promise<void>[] = [];

  /** @param timeoutMs how long a slot may take no writes */
  constructor(
    private readonly parts: FillerParts,
    private readonly loader: string,
    private readonly timeoutMs: number,
  ) {
    this.limits = writeLimitsOf({ ...parts, owner: { slot: 0 } });
  }

  /** Whether the keys that have been added should be appended now. */
  get isFull(): boolean {
    return this.#heldBytes >= ROUND_BYTES;
  }

  /** Takes a key for the next {@link append}. Returns false, and takes nothing, if the key may exist already. */
  add({ space, key, expiresMs, built: { type, value, pages } }: BuiltKey): boolean {
    const { engine, ownership, config } = this.parts;
    const packed = packedKey(key);
    const slot = slotOfHashed(config, key, packed.hash);
    const isAppended = ownership.ownerAt(slot).appender.pending.lastOfRow(space, key) !== undefined;
    if (isAppended || this.#hashes.has(packed.hash) || engine.rowInfo(slot, space, key) !== undefined) {
      return false;
    }
    const expiresAtMs = expiresMs === undefined
      ? 0
      : storableExpiry(expiresMs + ownership.clocks.offsetMs(slot));
    const row = { type, value, expiresAtMs };
    checkLimits(this.limits, space, key, row);
    this.#hashes.add(packed.hash);
    for (const { name, value } of pages) {
      const page = { type: RowType.String, value, expiresAtMs: 0 };
      this.#hold(slot, { space: Space.Pages, key: name, row: page, expired: false, packed: packedKey(name) });
    }
    this.#hold(slot, { space, key, row, expired: false, packed });
    return true;
  }

  /**
   * Appends the keys that have been added, so that commands see them. It waits for commits only to bound the memory.
   *
   * @throws KvError, such as `disk-full`
   */
  async append(): Promise<void> {
    const held = this.#held;
    this.#held = new Map();
    this.#heldBytes = 0;
    for (const [slot, effects] of held) {
      for (const record of inRecords(effects)) await this.#appendRecord(slot, record, false);
    }
    this.#hashes.clear();
  }

  /** Appends the keys that have been added, and resolves when all have committed. */
  async commit(): Promise<void> {
    await this.append();
    await Promise.all([...this.#earlier.splice(0), ...this.#commits.splice(0)]);
  }

  /** Deletes all pages, also those that nothing leads to. The cluster must have no key, not even a flushed one. */
  async deletePages(): Promise<void> {
    const { engine, config } = this.parts;
    for (let slot = 0; slot < config.msn; slot++) {
      let position = 0;
      do {
        const { rows, next } = engine.scans.scanRows(slot, Space.Pages, position, DELETED_ROWS);
        const effects = rows.map(({ key }) => ({ space: Space.Pages, key, row: undefined, expired: false }));
        if (effects.length > 0) await this.#appendRecord(slot, effects, true);
        position = next;
      } while (position !== 0);
    }
    await this.commit();
  }

  #hold(slot: number, effect: PackedEffect): void {
    const held = this.#held.get(slot);
    if (held === undefined) this.#held.set(slot, [effect]);
    else held.push(effect);
    this.#heldBytes += weightOf(effect);
  }

  async #appendRecord(slot: number, effects: readonly Effect[], onlyDeletes: boolean): Promise<void> {
    const { clock } = this.parts;
    if (this.#roundBytes >= ROUND_BYTES) await this.#beginRound();
    const untilMs = clock.monotonicMs() + this.timeoutMs;
    let owner = this.#ownerAt(slot);
    for (let refusal = owner.writeRefusal(); refusal !== undefined; refusal = owner.writeRefusal()) {
      if (clock.monotonicMs() >= untilMs) throw refusal;
      await clock.sleep(RETRY_MS);
      owner = this.#ownerAt(slot);
    }
    if (!onlyDeletes && owner.memoryShare >= MEMORY_SHARES.full) throw memoryFull();
    const { appender } = owner;
    const lsn = appender.appendEffects(() => effects, onlyDeletes);
    const committed = new Promise<void>((done, failed) => appender.whenCommitted(lsn, { done, failed }));
    // A failure is reported when its round is awaited.
    committed.catch(() => {});
    this.#commits.push(committed);
    for (const effect of effects) this.#roundBytes += weightOf(effect);
  }

  /** Waits for the round before the last one, so that the disk works on one while the next is built. */
  async #beginRound(): Promise<void> {
    await Promise.all(this.#earlier);
    this.#earlier = this.#commits;
    this.#commits = [];
    this.#roundBytes = 0;
  }

  #ownerAt(slot: number): SlotOwner {
    const { ownership } = this.parts;
    if (ownership.ring?.loading?.loader !== this.loader) throw otherLoader();
    return ownership.ownerAt(slot);
  }
}

function weightOf(effect: Effect): number {
  return ROW_BYTES + effectBytes(effect);
}

function* inRecords(effects: readonly Effect[]): Generator<Effect[]> {
  let from = 0;
  let bytes = 0;
  for (let to = 1; to <= effects.length; to++) {
    bytes += weightOf(effects[to - 1]!);
    if (bytes < RECORD_BYTES && to < effects.length) continue;
    yield effects.slice(from, to);
    from = to;
    bytes = 0;
  }
}
