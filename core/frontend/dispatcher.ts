/** Takes one request from its name to its start: finds its command, has it admitted, and bundles, queues or runs it. */

import { admit, HTTP2_METHOD, isHttp, isQueued, joinsSubscribing, NOT_GRPC, Wait } from "./admission.ts";
import { Bundler } from "./bundle.ts";
import { CommandNames } from "./command_names.ts";
import { InFlight } from "./flow/in_flight.ts";
import { Output } from "./output.ts";
import type { Request } from "./parser.ts";
import { isPausedFor } from "./pause.ts";
import { type Pipeline, Redirects } from "./topology/redirects.ts";
import { CommandRunner, type RunnerLink } from "./runner.ts";
import { ClientSession, type CommandRow } from "./session.ts";
import type { WaitReason } from "./wait_reason.ts";
import type { Args } from "../keyspace/protocol/args.ts";
import type { CommandSpec } from "../keyspace/redis/command.ts";
import { realName } from "../keyspace/redis/renames.ts";
import type { Address } from "../platform/ports.ts";
import { behindFailure } from "../router/errors.ts";
import type { Holds } from "./flow/holds.ts";
import type { Requests } from "./requests.ts";

/** What a {@link Dispatcher} needs of its connection. */
export interface DispatcherLink extends Pipeline, Pick<RunnerLink, "isEnded" | "hold" | "startNoMore"> {
  readonly remote: Address;
  /** The error that the present request gets because the connection retires, or undefined if it may run. */
  readonly refusal: string | undefined;
  /** Closes the connection at once. */
  close(): void;
}

/** Decides what happens to each request of one connection. The connection decides when it is a request's turn. */
export class Dispatcher {
  readonly #names: CommandNames;
  /** Decides which commands get MOVED. Only a connection to a shard port has it. */
  readonly #redirects: Redirects | undefined;

  constructor(
    private readonly session: ClientSession,
    private readonly link: DispatcherLink,
    private readonly requests: Requests,
    private readonly holds: Holds,
    private readonly output: Output,
    private readonly inFlight: InFlight,
    private readonly runner: CommandRunner,
    private readonly bundler: Bundler,
    private readonly arrival: { readonly nowMs: number },
  ) {
    const { server, shard } = session;
    this.#names = server.shared(CommandNames);
    this.#redirects = shard === undefined ? undefined : new Redirects(session, link, server.shardMap!);
  }

  /** Starts, queues or refuses a request. If it must wait, returns why. */
  dispatch(request: Request): WaitReason | undefined {
    const { session, session: { server }, link, holds } = this;
    this.requests.begin(request);
    const { bytes } = request;
    let { args = [] } = request;
    const named = this.#names.rowOf(server, args[0] ?? "");
    if (args.length > 0 && isHttp(args, named)) {
      server.world.log("debug", "closing a Redis connection that sent HTTP", { client: link.remote });
      this.bundler.submit();
      if (args[0] === HTTP2_METHOD) this.output.finishWith(NOT_GRPC);
      link.close();
      return undefined;
    }
    if (server.renames !== undefined && named !== undefined) {
      args = args.with(0, realName(server.renames, args[0]!));
      request = { ...request, args };
    }
    const row = named?.command.rowFor?.(args) ?? named;
    const joins = holds.subscribing > 0 && joinsSubscribing(session, row, args);
    if (holds.subscribing > 0 && !joins) return "earlier";
    if (row !== undefined) this.#note(row.command, args);
    const verdict = link.refusal ?? admit(session, request, row, this.#redirects, this.arrival);
    // The usual verdict is tested first, since `instanceof` is costly.
    if (verdict === row) return this.#startAdmitted(row, args, bytes, joins);
    if (verdict instanceof Wait) return this.#wait(verdict);
    if (typeof verdict !== "string") return this.#startAdmitted(verdict, args, bytes, joins);
    this.bundler.submit();
    this.runner.refuse(row, args, verdict);
    return undefined;
  }

  /**
   * Bundles, queues or runs a command. If it must wait, returns why.
   *
   * @param joins whether it may start beside the changes of subscriptions that are in flight
   */
  #startAdmitted(row: CommandRow, args: Args, bytes: number, joins: boolean): WaitReason | undefined {
    const { session } = this;
    if (session.transaction === undefined) session.watches?.note(session.db, row.command, args);
    if (this.bundler.add(row, args, bytes)) return undefined;
    this.bundler.submit();
    if (isQueued(session, row)) this.runner.queue(row, args, bytes);
    else if (this.requests.isBehindFailure(row)) {
      this.runner.failAtOnce(row, args, bytes, behindFailure().message);
    } else {
      const isAlone = row.where === "here" && row.command.isPipelined?.(session, args) !== true;
      const isPaused = isPausedFor(session, row, args);
      // As in Redis, a command that a pause holds ends with its connection.
      if (isPaused && this.link.isEnded) this.link.startNoMore();
      if (isPaused) return "pause";
      if (isAlone && !joins && this.inFlight.count > 0) return "earlier";
      const { transaction } = session;
      this.runner.start(row, args, bytes, isAlone);
      if (this.holds.stopsAll) {
        this.holds.calls = transaction?.queued.map(({ args }) => args) ?? [args.with(0, row.command.name)];
      }
    }
    return undefined;
  }

  /** Holds the connection until the wait is over. The present request is then tried again. */
  #wait({ until }: Wait): WaitReason {
    if (until !== "loaded") {
      this.link.hold(until);
      return "hold";
    }
    // Probes that have given up must not pile up during a long load.
    if (this.link.isEnded) this.link.startNoMore();
    return "loading";
  }

  /** Records the connection's last command. As in Redis, one that is refused or queued counts too. */
  #note(command: CommandSpec, args: Args): void {
    const { session } = this;
    if (session.lastCommand !== command.name) session.lookups = undefined;
    session.lastCommand = command.name;
    session.lastSubcommand = command.subcommands && args[1]?.toLowerCase();
  }
}
