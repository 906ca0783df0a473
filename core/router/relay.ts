/** Collects the front end's replies to the calls of one unit's scripts. Each further attempt carries them all. */

import type { LaneListener } from "./backend.ts";
import type { Relayed } from "../../proto/gen/kv/v1/redis.ts";

const NOTHING: Relayed = { calls: [], replies: [] };
/** JSON of binary strings takes up to two bytes for a character. */
const [CHARACTER_BYTES, FRAMING_BYTES] = [2, 16];

export class Relay {
  /** Replaced, never changed: a node of this process may hold it. */
  message = NOTHING;
  /** At least the size of the message. */
  bytes = FRAMING_BYTES;

  /** @param listener has `replyToScript` */
  constructor(private readonly listener: LaneListener) {}

  /** @param call see `NotDone.needsReply` */
  async ask(call: string): Promise<void> {
    const reply = JSON.stringify(await this.listener.replyToScript!(JSON.parse(call)));
    this.message = { calls: [...this.message.calls, call], replies: [...this.message.replies, reply] };
    this.bytes += CHARACTER_BYTES * (call.length + reply.length) + FRAMING_BYTES;
  }
}
