/**
 * Holds the connections that arrive while a server loads or recovers its data. They get Redis' `-LOADING`, by which
 * probes and libraries tell a starting server from a dead one. When the front end has started, it takes them over.
 */

import { isHttp } from "./admission.ts";
import { checkedName } from "./commands/client.ts";
import { helloReply, parseHello } from "./commands/connection.ts";
import { verbatim } from "./commands/subcommands.ts";
import { encodeError } from "./errors.ts";
import type { FrontEnd } from "./front_end.ts";
import { LIMITS, SMALL_BYTES } from "./limits.ts";
import { ProtocolError, type Request, RequestParser } from "./parser.ts";
import type { ClientSession } from "./session.ts";
import type { Args } from "../keyspace/redis/command.ts";
import { parseDatabase } from "../keyspace/redis/connection.ts";
import { CommandError, encodeReply, OK, type Protocol, type Reply } from "../keyspace/redis/reply.ts";
import { REDIS_VERSION } from "../keyspace/redis/version.ts";
import { DEFAULT_USER } from "../platform/password.ts";
import type { Cancel, Clock } from "../platform/ports.ts";
import type { ByteReceiver, ByteStream } from "../platform/sockets.ts";

/** Some probes compare the whole text with that of Redis. */
const LOADING = "LOADING Redis is loading the dataset in memory";
const NO_LOGIN = "NOAUTH Authentication required.";

/** Redis runs these while it loads, so libraries take an error for final. They wait for the front end. */
const DEFERRED = /^(auth|client|command|config|watch|unwatch|readonly|readwrite|reset|[ps]?(un)?subscribe)$/;
/** A connection whose command has waited this long is closed, so that its client may try another server. */
const DEFERRED_MS = 10_000;
/** A longer request is skipped, and not kept in memory. */
const REQUEST_LIMITS = { ...LIMITS, requestBytes: 4 * SMALL_BYTES };

/** What a server knows of its logins before it has the cluster's users. Names and passwords are binary strings. */
export interface EarlyLogins {
  readonly isNeeded: boolean;
  /** False does not prove the login wrong, since the cluster may have further users and passwords. */
  accepts(user: string, password: string): boolean;
}

/** The waiting room of one Redis port. */
export class Lobby {
  readonly #guests = new Set<Guest>();
  #frontEnd: FrontEnd | undefined;

  constructor(
    private readonly clock: Clock,
    private readonly logins: EarlyLogins,
    private readonly mode = "standalone",
  ) {}

  accept(stream: ByteStream): ByteReceiver {
    if (this.#frontEnd !== undefined) return this.#frontEnd.accept(stream);
    const guest: Guest = new Guest(
      stream,
      this.clock,
      this.logins,
      this.mode,
      () => this.#guests.delete(guest),
    );
    this.#guests.add(guest);
    return guest;
  }

  /** From now on the front end serves all connections. */
  open(frontEnd: FrontEnd): void {
    this.#frontEnd = frontEnd;
    for (const guest of this.#guests) guest.moveTo(frontEnd);
  }
}

/** One connection. It sees no data and changes none, and the front end checks its login again. */
class Guest implements ByteReceiver {
  readonly #parser = new RequestParser(REQUEST_LIMITS);
  #login: Args | undefined;
  #protocol: Protocol = 2;
  #db = 0;
  #name = "";
  readonly #library: Partial<ClientSession["library"]> = {};
  /** A transaction must fail as a whole, so the connection stays here until its end. */
  #isInMulti = false;
  #isCongested = false;
  #isEnded = false;
  #deferred: Request | undefined;
  #cancelTimer: Cancel | undefined;
  #frontEnd: FrontEnd | undefined;
  /** Defined once the front end has taken over. */
  #successor: ByteReceiver | undefined;

  constructor(
    private readonly stream: ByteStream,
    private readonly clock: Clock,
    private readonly logins: EarlyLogins,
    private readonly mode: string,
    private readonly left: () => void,
  ) {}

  data(bytes: Uint8Array): void {
    if (this.#successor !== undefined) return this.#successor.data(bytes);
    this.#parser.feed(bytes);
    this.#advance();
  }

  drained(): void {
    if (this.#successor !== undefined) return this.#successor.drained?.();
    this.#isCongested = false;
    this.#advance();
  }

  ended(): void {
    if (this.#successor?.ended !== undefined) this.#successor.ended();
    else this.#end();
  }

  closed(error: Error | undefined): void {
    this.#leave();
    this.#successor?.closed(error);
  }

  moveTo(frontEnd: FrontEnd): void {
    this.#frontEnd = frontEnd;
    this.#advance();
  }

  #advance(): void {
    try {
      while (!this.#isEnded && !this.#isCongested) {
        const mayMove = !this.#isInMulti && !this.#parser.isSkipping;
        if (this.#frontEnd !== undefined && mayMove) return this.#handOver(this.#frontEnd);
        const request = this.#deferred === undefined ? this.#parser.next(true) : undefined;
        if (request === undefined) break;
        this.#answer(request);
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.stream.write(encodeError(error.message));
      return this.#end();
    }
    if (this.#isCongested || this.#deferred !== undefined) this.stream.pause();
    else this.stream.resume();
  }

  #answer(request: Request): void {
    const { args } = request;
    if (args !== undefined && isHttp(args)) return this.#end();
    let reply: Reply | undefined;
    try {
      reply = this.#replyTo(args ?? [""]);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      reply = { type: "error", text: error.message };
    }
    if (reply === undefined) {
      this.#deferred = request;
      this.#cancelTimer = this.clock.after(DEFERRED_MS, () => this.#end());
      return;
    }
    this.#isCongested = !this.stream.write(encodeReply(reply, this.#protocol));
    if (args?.[0]?.toLowerCase() === "quit") this.#end();
  }

  /** Returns undefined if only the front end can answer. */
  #replyTo(args: Args): Reply | undefined {
    const name = args[0]!.toLowerCase();
    if (name === "quit") return OK;
    if (this.#isInMulti) return this.#replyInMulti(name);
    if (name === "hello") return this.#hello(args);
    if (name === "auth") return this.#auth(args);
    if (name === "client") return this.#client(args);
    if (this.#lacksLogin) throw new CommandError(NO_LOGIN);
    if (name === "info") return loadingInfo();
    if (name === "select" && args.length === 2) {
      this.#db = parseDatabase(args[1]!);
      return OK;
    }
    if (name === "multi") {
      this.#isInMulti = true;
      return OK;
    }
    if (DEFERRED.test(name)) return undefined;
    throw new CommandError(LOADING);
  }

  get #lacksLogin(): boolean {
    return this.logins.isNeeded && this.#login === undefined;
  }

  #replyInMulti(name: string): Reply {
    if (name !== "exec" && name !== "discard") throw new CommandError(LOADING);
    this.#isInMulti = false;
    if (name === "discard") return OK;
    throw new CommandError(`EXECABORT Transaction discarded because of: ${LOADING}`);
  }

  #auth([, ...words]: Args): Reply | undefined {
    const login = words.length === 1 ? [DEFAULT_USER, ...words] : words;
    if (login.length !== 2 || !this.logins.accepts(login[0]!, login[1]!)) return undefined;
    this.#login = login;
    return OK;
  }

  #hello(args: Args): Reply | undefined {
    const { protocol = this.#protocol, name = this.#name, login } = parseHello(args);
    if (login !== undefined && !this.logins.accepts(login[0]!, login[1]!)) return undefined;
    this.#login = login ?? this.#login;
    this.#protocol = protocol;
    this.#name = name;
    return helloReply({ proto: protocol, id: 0, mode: this.mode, role: "master" });
  }

  #client([, subcommand = "", ...words]: Args): Reply | undefined {
    const attribute = words[0]?.toLowerCase();
    const isLibrary = attribute === "lib-name" || attribute === "lib-ver";
    if (/^setname$/i.test(subcommand) && words.length === 1) {
      this.#name = checkedName(words[0]!);
    } else if (/^setinfo$/i.test(subcommand) && words.length === 2 && isLibrary) {
      this.#library[attribute] = checkedName(words[1]!, attribute);
    } else {
      return undefined;
    }
    return OK;
  }

  #handOver(frontEnd: FrontEnd): void {
    this.#leave();
    this.stream.resume();
    this.#successor = frontEnd.accept(this.stream, {
      parser: this.#parser,
      request: this.#deferred,
      restore: (session) => this.#restore(session),
    });
  }

  async #restore(session: ClientSession): Promise<void> {
    const { accounts } = session.server;
    session.protocol = this.#protocol;
    session.db = this.#db;
    Object.assign(session.library, this.#library);
    try {
      if (accounts.trouble !== undefined) await accounts.ring();
      if (this.#login !== undefined) {
        const account = await accounts.login(this.#login[0]!, this.#login[1]!);
        if (account === undefined) return session.link.kill();
        session.switchTo(account);
      }
      session.rename(this.#name);
    } catch {
      // The client connects again, and then learns the reason.
      session.link.kill();
    }
  }

  #end(): void {
    this.#leave();
    this.stream.end();
  }

  #leave(): void {
    this.#isEnded = true;
    this.#cancelTimer?.();
    this.left();
  }
}

function loadingInfo(): Reply {
  const lines = ["# Server", `redis_version:${REDIS_VERSION}`, "", "# Persistence", "loading:1", ""];
  return verbatim(lines.join("\r\n"));
}
