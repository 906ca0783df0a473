/** What the router tells a connection about its lane, and asks of it. */

import { messageReply } from "./commands/subscriptions.ts";
import type { Leftovers } from "./flow/leftovers.ts";
import type { Requests } from "./requests.ts";
import { replyToScript } from "./scripts/calls.ts";
import { type ClientConnection, ClientSession } from "./session.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import type { FollowerOutcome } from "../keyspace/redis/direct_path.ts";
import type { Reply } from "../keyspace/protocol/reply.ts";
import type { LaneListener, LostCommands, Topic } from "../router/backend.ts";

/** What {@link LaneEvents} needs of its connection. */
export interface LaneLink
  extends
    Pick<ClientConnection, "isEnded" | "presence" | "push" | "quit" | "remote" | "retire" | "waitReason"> {
  /** Called periodically while the lane's units make no progress. */
  stalled(): void;
}

/** The listener of one connection's lane. */
export class LaneEvents implements LaneListener {
  constructor(
    private readonly session: ClientSession,
    private readonly link: LaneLink,
    private readonly requests: Requests,
    private readonly leftovers: Leftovers,
  ) {}

  get isEnded(): boolean {
    return this.link.isEnded;
  }

  get waitsForReader(): boolean {
    return this.link.waitReason === "reader";
  }

  message(topic: Topic, name: string, channel: string, payload: string): void {
    if (!this.session.subscriptions[topic].has(name)) return;
    this.link.push(messageReply(topic, name, channel, payload));
  }

  isNotifiedOf(key: string): boolean {
    return this.session.isShown(key);
  }

  gap(reason: string): void {
    this.session.server.world.log("debug", "closing a Redis subscriber", {
      client: this.link.remote,
      reason,
    });
    if (this.session.isOnlySubscriber) this.link.quit();
    else this.link.retire("it may have missed messages");
  }

  replyToScript(args: Args): Promise<Reply> {
    return replyToScript(this.session, args);
  }

  failing(): void {
    this.requests.failing();
  }

  gathered(keys: number): void {
    this.session.server.window.borrowed(keys);
  }

  triedFollower(outcome: FollowerOutcome, commands: number): void {
    this.session.stats.triedFollower(outcome, commands);
  }

  mustWait(nowMs: number): boolean {
    return this.link.presence.holds(nowMs);
  }

  dropped(commands: LostCommands): void {
    this.leftovers.dropped(commands);
  }

  ranAfterEnd(commands: LostCommands): void {
    this.leftovers.ran(commands);
  }

  stalled(): void {
    this.link.stalled();
  }
}
