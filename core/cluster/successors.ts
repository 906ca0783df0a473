/** Tells a stopping server which other servers can take over from it. */

import { ANSWER_MS, LatestAnswers } from "../platform/graceful_stop.ts";
import type { Address, World } from "../platform/ports.ts";
import { routing } from "../rpc/messages.ts";
import type { PingReply } from "../../proto/gen/kv/v1/kv.ts";

/** Pings the masters and nodes that it is asked about. */
export class Successors {
  readonly #pings: LatestAnswers<PingReply>;

  constructor({ clock, transport }: Pick<World, "clock" | "transport">) {
    this.#pings = new LatestAnswers(clock, (address) => transport.call(address, routing.ping, {}, ANSWER_MS));
  }

  /** Whether the server has yet to answer its first ping, or to fail to. */
  isAwaited(address: Address): boolean {
    return this.#pings.of(address) === "awaited";
  }

  /** Whether the server answers, or still may. */
  runs(address: Address): boolean {
    return this.#pings.of(address) !== "none";
  }

  /** Whether the server runs, and has not said that it stops too. */
  stays(address: Address): boolean {
    const reply = this.#pings.of(address);
    return typeof reply === "object" ? !reply.isStopping : reply === "awaited";
  }

  isActiveMaster(address: Address): boolean {
    const reply = this.#pings.of(address);
    return typeof reply === "object" && reply.active;
  }
}
