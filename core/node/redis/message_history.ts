/** The latest published messages of the slots that this node replicates. As their new owner it sends what a front end has missed. */

import { Space } from "../../keyspace/rows.ts";
import { copyOf, readBinary } from "../../platform/bytes.ts";
import { LruCache } from "../../platform/lru_cache.ts";
import { type Budgeted, scaled } from "../../platform/memory/sizes.ts";
import type { Ownership } from "../../replication/ownership.ts";
import type { Engine } from "../../storage/engine.ts";
import type { Message } from "../../txn/batch.ts";
import { MESSAGES_KEY } from "../../txn/messages.ts";
import type { MessagePlace } from "../../../proto/gen/kv/v1/redis.ts";
import { LoggedMessages } from "../../../proto/gen/kv/v1/txn.ts";

/**
 * The memory limit for the kept messages of all slots. A front end asks for about the last second before a failover,
 * and for what has come since.
 */
export const BYTES_MAX = 16 << 20;
/** The value of `MessagePlace.index` that stands for the position after all published messages of a log record. */
const ALL = 2 ** 30;

export interface Missed {
  readonly epoch: number;
  /** The messages that the front end has missed, or undefined if some are no longer kept. */
  readonly messages: readonly (Message & { readonly place: MessagePlace })[] | undefined;
}

/**
 * The recently published messages of each slot. They are in memory only, except for each slot's last record with
 * messages, which is a row.
 */
export class MessageHistory {
  /** The encoded messages of each record, by slot and LSN. */
  readonly #rows: LruCache<Uint8Array>;

  constructor(
    private readonly engine: Pick<Engine, "onReplyRow" | "readRow">,
    private readonly ownership: Pick<Ownership, "owners" | "ownerAt">,
    budgeted?: Budgeted,
  ) {
    this.#rows = new LruCache(scaled(BYTES_MAX, budgeted), ({ length }) => length);
    engine.onReplyRow((slot, key, lsn, value) => {
      if (key === MESSAGES_KEY) this.#rows.set(`${slot} ${lsn}`, copyOf(value));
    });
  }

  /** For each slot that this node owns, the position in its log through which it has sent all published messages. */
  places(): MessagePlace[] {
    return [...this.ownership.owners.values()].map(({ slot, epoch, committedLsn }) => (
      { slot, epoch, lsn: committedLsn, index: ALL }
    ));
  }

  /**
   * Returns the messages that were published in the slot after this position in its log. Throws KvError if this node
   * does not serve the slot.
   */
  after({ slot, lsn: knownLsn, index: knownIndex }: MessagePlace): Missed {
    const owner = this.ownership.ownerAt(slot);
    if (owner.state !== "serving") throw owner.readRefusal();
    const { epoch } = owner;
    // The slot has lost data.
    if (knownLsn > owner.committedLsn) return { epoch, messages: undefined };
    const last = this.engine.readRow(slot, Space.Replies, MESSAGES_KEY);
    const records: NonNullable<Missed["messages"]>[] = [];
    const isKnownInPart = knownLsn > 0 && knownIndex < ALL;
    for (let lsn = last?.version ?? 0; lsn > knownLsn || (lsn === knownLsn && isKnownInPart);) {
      const value = lsn === last!.version ? last!.value : this.#rows.get(`${slot} ${lsn}`);
      if (value === undefined) return { epoch, messages: undefined };
      const { previous, messages } = LoggedMessages.decode(value);
      const all = messages.map(({ channel, payload, isSharded }, index) => (
        {
          channel: readBinary(channel),
          payload: readBinary(payload),
          isSharded,
          place: { slot, epoch, lsn, index },
        }
      ));
      records.push(lsn === knownLsn ? all.slice(knownIndex + 1) : all);
      lsn = previous;
    }
    return { epoch, messages: records.reverse().flat() };
  }
}
