/** The reply and the messages of a large unit, as they come from its worker. */

import type { Clock } from "../../platform/ports.ts";
import type { Message, Subscribers } from "../batch.ts";
import type { KeyEvent, Output } from "../worker/port.ts";
import type { MessagePlace } from "../../../proto/gen/kv/v1/redis.ts";
import type { CommandResult } from "../../../proto/gen/kv/v1/txn.ts";
import { fieldBytes, fieldHead, Writer } from "../../../proto/wire.ts";

/** The most keyspace events that are sent in one turn. */
export const EVENTS_PER_TURN = 4096;
/** The field number of `BatchResults.results`, and of `CommandResult.done`. */
const FIRST_FIELD = 1;

/**
 * Collects the reply and the messages of a large unit. The reply is copied once, chunk by chunk, since one copy of all
 * of it would outlast a lease.
 */
export class LargeResult {
  /** The same data as `results`, as an encoded `BatchResults`. The two share their memory. */
  readonly encoded: Uint8Array;
  readonly results: readonly CommandResult[];
  readonly published: Message[] = [];
  readonly #messages: (Message | KeyEvent)[] = [];
  #filled: number;

  constructor(replyBytes: number) {
    const outer = fieldHead(new Writer(), FIRST_FIELD, fieldBytes(replyBytes));
    const head = fieldHead(outer, FIRST_FIELD, replyBytes).finish();
    this.encoded = new Uint8Array(head.length + replyBytes);
    this.encoded.set(head);
    this.#filled = head.length;
    this.results = [{ result: { $case: "done", done: this.encoded.subarray(head.length) } }];
  }

  get isComplete(): boolean {
    return this.#filled === this.encoded.length;
  }

  add(output: Exclude<Output, { kind: "part" }>): void {
    if (output.kind === "reply") {
      this.encoded.set(output.bytes, this.#filled);
      this.#filled += output.bytes.length;
      return;
    }
    for (const message of output.messages) {
      this.#messages.push(message);
      if ("channel" in message) this.published.push(message);
    }
  }

  /**
   * Sends the unit's messages and keyspace events. Published messages and the first events go in this turn, ahead of
   * those of later records; further events follow in later turns.
   */
  async sendMessages(to: Subscribers, record: Omit<MessagePlace, "index">, clock: Clock): Promise<void> {
    const notify = ({ kind, event, db, key }: KeyEvent) => to.notify(kind, event, db, key);
    const later: KeyEvent[] = [];
    let index = 0;
    for (const [i, each] of this.#messages.entries()) {
      if ("channel" in each) {
        to.publish(each.channel, each.payload, each.isSharded, { ...record, index: index++ });
      } else if (i < EVENTS_PER_TURN) notify(each);
      else later.push(each);
    }
    for (let from = 0; from < later.length; from += EVENTS_PER_TURN) {
      await clock.nextSlice();
      later.slice(from, from + EVENTS_PER_TURN).forEach(notify);
    }
  }
}
