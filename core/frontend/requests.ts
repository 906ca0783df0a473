/** The input of one connection: the requests that have arrived and have not started, and their positions. */

import { CommandNames } from "./command_names.ts";
import { takeUnparsed } from "./diagnosis/losses.ts";
import { type Request, RequestParser } from "./parser.ts";
import { ClientSession, type CommandRow } from "./session.ts";
import { unstartedCalls } from "./flow/unstarted.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import { mayWrite } from "../keyspace/redis/command.ts";
import type { LostCommands } from "../router/backend.ts";

/** The requests of one connection, in order. A position counts the bytes of its input. */
export class Requests {
  /** A request that has been parsed, and must wait. */
  waiting: Request | undefined = undefined;
  /** Since when there has been input whose commands have not started, by the monotonic clock. */
  waitingSinceMs = 0;
  receivedBytes = 0;
  /** What `receivedBytes` was when a command last failed. */
  #failedBytes = 0;
  /** The size of the present request, which is the one that {@link begin} has named last. */
  #presentBytes = 0;
  readonly #parser: RequestParser;

  constructor(private readonly session: ClientSession) {
    this.#parser = new RequestParser(session.server.limits);
  }

  get unparsedBytes(): number {
    return this.#parser.heldBytes;
  }

  /** The size of the input whose commands have not started. */
  get waitingBytes(): number {
    return this.#parser.heldBytes + (this.waiting?.bytes ?? 0);
  }

  /** The position at which the present request begins. */
  get presentStart(): number {
    return this.receivedBytes - this.#parser.heldBytes - this.#presentBytes;
  }

  feed(bytes: Uint8Array): void {
    this.receivedBytes += bytes.length;
    this.#parser.feed(bytes);
  }

  /** Takes over the limits that CONFIG SET may have changed. */
  renewLimits(): void {
    this.#parser.limits = this.session.server.limits;
  }

  /** Returns the request whose turn it is, or undefined if it has not arrived whole. Throws a `ProtocolError`. */
  next(): Request | undefined {
    return this.waiting ?? this.#parser.next(this.session.isAuthenticated);
  }

  /** Makes the request that {@link next} has returned the present one. */
  begin(request: Request): void {
    this.#presentBytes = request.bytes;
  }

  /** Returns a parser of its own for the input behind the present request. */
  lookAhead(): RequestParser {
    return this.#parser.fork();
  }

  /** Notes that a command has failed in an outage, which fails the input that has arrived so far too. */
  failing(): void {
    this.#failedBytes = this.receivedBytes;
  }

  /** Whether the present request uses keys, and began to arrive before an earlier one failed. */
  isBehindFailure({ where, command }: CommandRow): boolean {
    if (this.#failedBytes === 0 || this.presentStart >= this.#failedBytes) return false;
    return where !== "here" || mayWrite(command) || command.runsTransaction === true;
  }

  /** See {@link unstartedCalls}. `needsInput` says that the unparsed input has no complete request. */
  unstartedCalls(needsInput: boolean): Args[] | undefined {
    return unstartedCalls(this.session, this.waiting, needsInput ? undefined : this.#parser);
  }

  /** Discards the requests that have not started, and describes them. Returns undefined if there are none. */
  discard(): LostCommands | undefined {
    const { server, isAuthenticated } = this.session;
    const rest = takeUnparsed(this.#parser, isAuthenticated);
    const count = rest.count + Number(this.waiting !== undefined);
    if (count === 0) return undefined;
    // Only the table's name is logged, since the client's word may be anything.
    const row = server.shared(CommandNames).rowOf(server, this.waiting?.args?.[0] ?? rest.first ?? "");
    return { name: row?.command.name ?? "unknown", count, sinceMs: this.waitingSinceMs };
  }
}
