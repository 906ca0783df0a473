/**
 * The commands that a client leaves behind when it ends its input: their place among the writes of others, and the
 * report of those that are lost. `presence.ts` decides whether they still run.
 */

import { Losses } from "../diagnosis/losses.ts";
import { EarlyAccount } from "../loading/accounts.ts";
import { Output } from "../output.ts";
import { ClientSession } from "../session.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import type { Lane, LostCommands, Stall } from "../../router/backend.ts";
import type { Overload } from "../../overload/overload.ts";

/** A client that ends its input after waiting this long for a reply is taken to have timed out. */
const GIVEN_UP_MS = 50;

/** The view of a connection that {@link Leftovers} needs. */
export interface LeftoversLink {
  /** Whether the client has ended its input, and has not answered a later reply with a reset so far. */
  readonly isHalfClosed: boolean;
  /** What the connection's oldest unfinished command waits for; undefined if there is none. */
  readonly stall: Stall | undefined;
  /** Returns the calls that the connection is still to pass to its lane, or undefined if they are not known. */
  unstartedCalls(): Args[] | undefined;
}

/** Follows the commands of one connection beyond the end of its input. */
export class Leftovers {
  /** When the client ended its input, or Infinity if it has not. */
  endedMs = Infinity;
  /** The lane that keeps the place of the writes. A later login opens another. */
  #placed: Lane | undefined = undefined;

  constructor(
    private readonly session: ClientSession,
    private readonly link: LeftoversLink,
    private readonly output: Output,
    private readonly overload: Overload,
  ) {}

  /** Has the owners keep the place of the writes that the client has left behind, once any command has to wait. */
  keepPlace(): void {
    const { link, session, session: { db, world } } = this;
    const isPlaced = this.#placed !== undefined && this.#placed === session.openLane;
    // An early account outlasts the load, until the cluster has answered its login.
    const mayWrite = session.isAuthenticated && !(session.account instanceof EarlyAccount);
    if (isPlaced || !mayWrite || link.stall === undefined) return;
    const isOverloaded = this.overload.waitingClients(world.clock.monotonicMs()) > 0;
    this.#placed = session.lane;
    this.#placed.keepPlace({ calls: link.unstartedCalls(), db, isOverloaded });
  }

  /** Reports commands that never run. */
  dropped(commands: LostCommands): void {
    this.session.shared(Losses).add(this.session, "dropped", commands);
  }

  /** Reports writes that have ended after the input, if their client will not read the replies. */
  ran(commands: LostCommands): void {
    const { session } = this;
    // A client that only half-closes does so right behind its requests, and still reads.
    const hasGivenUp = this.endedMs < Infinity && this.endedMs - commands.sinceMs >= GIVEN_UP_MS &&
      !this.link.isHalfClosed;
    const isLost = (this.output.isDiscarding || hasGivenUp) && session.replies !== "off";
    if (isLost) session.shared(Losses).add(session, "undelivered", commands);
  }
}
