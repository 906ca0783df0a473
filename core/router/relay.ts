/** Collects the front end's replies to the calls of one unit's scripts. Each further attempt carries them all. */

import type { LaneListener } from "./backend.ts";
import type { Relayed } from "../../proto/gen/kv/v1/redis.ts";

const NOTHING: Relayed = { calls: [], replies: [] };
/** JSON of binary strings takes up to two bytes for a character. */
const CHARACTER_BYTES = 2;
const FRAMING_BYTES = 16;

/** The part of a `PendingUnit` that matters here. */
interface Repeat {
  readonly name: string;
  readonly state: string;
  readonly relay: Relay | undefined;
}

/** The calls of the same script that directly follow the unit. */
export function repeatsOf(unit: Repeat, lane: readonly Repeat[]): Repeat[] {
  const behind = lane.slice(lane.indexOf(unit) + 1);
  const end = behind.findIndex(({ name }) => name !== unit.name);
  return end < 0 ? behind : behind.slice(0, end);
}

export class Relay {
  /** Replaced, never changed: a node of this process may hold it. */
  message = NOTHING;
  /** At least the size of the message. */
  bytes = FRAMING_BYTES;

  /** @param listener has `replyToScript` */
  constructor(private readonly listener: LaneListener) {}

  /**
   * @param call see `NotDone.needsReply`
   * @param repeats they get a first reply too, so that a pipeline of one script asks once
   */
  async ask(call: string, repeats: readonly Repeat[]): Promise<void> {
    const reply = JSON.stringify(await this.listener.replyToScript!(JSON.parse(call)));
    this.message = { calls: [...this.message.calls, call], replies: [...this.message.replies, reply] };
    this.bytes += CHARACTER_BYTES * (call.length + reply.length) + FRAMING_BYTES;
    for (const { state, relay } of this.message.calls.length === 1 ? repeats : []) {
      if (state === "queued" && relay?.message === NOTHING) {
        relay.message = this.message;
        relay.bytes = this.bytes;
      }
    }
  }
}
