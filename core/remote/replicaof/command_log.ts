/** Reads the commands that Redis writes to its replicas and its append-only log, as the calls that owners run. */

import type { SourceConf } from "../endpoint.ts";
import { translateModuleCommand } from "./module_commands.ts";
import { isAbsentCommand } from "../../frontend/acl/absent_commands.ts";
import { ALL_COMMANDS } from "../../frontend/catalog.ts";
import { decodePayload } from "../../frontend/scripts/function_payload.ts";
import { LIMITS } from "../../frontend/limits.ts";
import { ProtocolError, RequestParser } from "../../frontend/parser.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { hasArity } from "../../keyspace/redis/command.ts";
import { realName } from "../../keyspace/redis/renames.ts";
import { callName } from "../../keyspace/redis/replica.ts";
import { CommandError } from "../../keyspace/protocol/reply.ts";
import { CATALOG_KEY } from "../../keyspace/redis/scripting/libraries.ts";
import { commandNamed } from "../../keyspace/redis/table.ts";
import { UPLOAD_BYTES_MAX } from "../../keyspace/redis/unit.ts";
import { KvError } from "../../platform/errors.ts";
import { sha1Hex } from "../../platform/sha1.ts";
import { DATABASES_MAX } from "../../platform/spaces.ts";
import { HASH_TEMPLATES, isOfHashTemplate } from "../../rdb/format.ts";

/**
 * A byte offset between two transactions in Redis' replication stream or append-only log, and the database that is
 * selected there.
 */
export interface Place {
  readonly offset: number;
  readonly db: number;
}

/** One command, or all of a MULTI. It has no calls if it changes nothing, as a ping. */
export interface Transaction {
  readonly calls: readonly Args[];
  /** What the calls leave out. */
  readonly warnings: readonly string[];
  readonly from: Place;
  readonly to: Place;
}

/** Returns the commands that are applied in place of one of the log. */
export type CommandFilter = (args: Args) => readonly Args[];

/** Matches the names of commands that change nothing. A `#` begins an annotation of an append-only log. */
const WITHOUT_EFFECT = /^(ping$|replconf$|#)/;

/**
 * The options of XADD and XTRIM that are replayed unchanged, each with the number of arguments that it spans, including
 * its name.
 */
const PLAIN_OPTIONS: ReadonlyMap<string, number> = new Map([
  ["nomkstream", 1],
  ["delref", 1],
  ["acked", 1],
  ["idmpauto", 2],
  ["idmp", 3],
]);

export class CommandLog {
  readonly #parser = new RequestParser({ ...LIMITS, requestBytes: UPLOAD_BYTES_MAX });
  /**
   * The texts of the scripts that the source has sent, by SHA-1. Before version 7, Redis may send scripts in place of
   * their effects.
   */
  readonly #scripts = new Map<string, string>();
  #fedOffset: number;
  #db: number;
  #calls: Args[] = [];
  #warnings: string[] = [];
  #isInMulti = false;

  /**
   * Makes a reader that starts at `place`.
   *
   * @param place the end of the last whole transaction
   */
  constructor(
    readonly name: string,
    public place: Place,
    private readonly conf: SourceConf = {},
    private readonly filter: CommandFilter = (args) => [args],
  ) {
    this.#fedOffset = place.offset;
    this.#db = place.db;
  }

  /**
   * The transactions that end in this chunk.
   *
   * @throws KvError `invalid`, after those before the fault
   */
  *read(chunk: Uint8Array): Generator<Transaction> {
    const parser = this.#parser;
    parser.feed(chunk);
    this.#fedOffset += chunk.length;
    try {
      for (let request = parser.next(true); request !== undefined; request = parser.next(true)) {
        const offset = this.#fedOffset - parser.heldBytes;
        const from = this.place;
        if (request.args === undefined || offset - from.offset > UPLOAD_BYTES_MAX) {
          throw new CommandError("a command or transaction is over the limit of a request");
        }
        for (const args of this.filter(this.#withRealName(request.args))) this.#take(args);
        if (!this.#isInMulti) {
          this.place = { offset, db: this.#db };
          yield { calls: this.#calls.splice(0), warnings: this.#warnings.splice(0), from, to: this.place };
        }
      }
    } catch (error) {
      if (!(error instanceof ProtocolError || error instanceof CommandError)) throw error;
      throw this.faultAt(this.place, error);
    }
  }

  faultAt({ offset }: Place, cause: Error): KvError {
    const problem = cause.message.replace(/^ERR |; nothing was done$/g, "");
    return new KvError(
      "invalid",
      `${this.name} cannot be applied at offset ${offset}: ${problem}`,
      {},
      { cause },
    );
  }

  /**
   * Gives a renamed command its real name. That name stays valid too, since Redis uses it for what it writes of its own
   * accord, such as the DEL of an expiry.
   */
  #withRealName(args: Args): Args {
    const { renames } = this.conf;
    return renames === undefined ? args : args.with(0, realName(renames, args[0]!) || args[0]!);
  }

  #take(args: Args): void {
    const name = args[0]!.toLowerCase();
    if (name === "multi" || name === "exec") {
      if (this.#isInMulti === (name === "multi")) throw new CommandError(`${callName(args)} is out of place`);
      this.#isInMulti = name === "multi";
    } else if (name === "script") {
      if (args[1]?.toLowerCase() === "load") this.#remember(args[2] ?? "");
      else this.#scripts.clear();
    } else if (!WITHOUT_EFFECT.test(name)) {
      const { call, warning } = translateModuleCommand(name, args, this.#db, this.conf.bloomDefaults) ??
        { call: this.#callOf(name, args) };
      if (warning !== undefined) this.#warnings.push(warning);
      if (call === undefined) return;
      const command = commandNamed(call[0]);
      if (command === undefined) throw unknownCommand(args);
      if (!hasArity(command, call)) {
        throw new CommandError(`${callName(args)} has a wrong number of arguments`);
      }
      this.#calls.push(call);
    }
  }

  #callOf(name: string, args: Args): Args {
    switch (name) {
      case "select":
        this.#db = Number(args[1]);
        if (/^\d+$/.test(args[1] ?? "") && this.#db < DATABASES_MAX) return args;
        throw new CommandError(
          `it uses database ${this.#db}, and kv has databases 0 to ${DATABASES_MAX - 1}`,
        );
      case "eval":
        this.#remember(args[1] ?? "");
        return args;
      case "evalsha": {
        const text = this.#scripts.get(args[1]?.toLowerCase() ?? "");
        if (text === undefined) throw new CommandError("EVALSHA names a script that kv has not been sent");
        return ["eval", text, ...args.slice(2)];
      }
      case "function":
        return ["function", CATALOG_KEY, ...libraryChange(args)];
      case "restore":
        if (!isOfHashTemplate(args[3]?.charCodeAt(0))) return args;
        throw new CommandError(`${callName(args)} has ${HASH_TEMPLATES}`);
      case "hpersist":
      case "hgetdel":
        // Valkey takes any word in this place.
        return args.toSpliced(2, 1, "FIELDS");
      case "hsetex":
        return withOneExpiry(args, 2);
      case "msetex":
        return withOneExpiry(args, 2 + 2 * Number(args[1]));
      case "xadd":
      case "xtrim":
        return withPlainTrim(args);
      default:
        return args;
    }
  }

  #remember(script: string): void {
    this.#scripts.set(sha1Hex(script), script);
  }
}

/**
 * Returns the error for a command that kv lacks. A name that Redis does not have either is probably the secret of a
 * `rename-command`, so it is not quoted.
 */
function unknownCommand(args: Args): CommandError {
  const name = args[0]!.toLowerCase();
  if (isAbsentCommand(name) || ALL_COMMANDS.has(name)) {
    return new CommandError(`kv has no command ${callName(args)}`);
  }
  return new CommandError(
    "kv does not know the name of the command there. If that Redis has renamed it, give kv server the same " +
      "rename-command directives, or give kv import its redis.conf with --source-conf",
  );
}

function libraryChange([, action = "", ...rest]: Args): Args {
  switch (action.toLowerCase()) {
    case "load":
      return ["replace", ...rest.slice(-1)];
    case "restore":
      return [rest[1]?.toLowerCase() ?? "append", ...decodePayload(rest[0] ?? "")];
    case "flush":
      return ["flush"];
    default:
      return [action.toLowerCase(), ...rest];
  }
}

/**
 * Removes LIMIT and KEEPREF from an XADD or XTRIM. Redis makes an approximate trim exact, but leaves its LIMIT, which
 * only a replica accepts there.
 */
function withPlainTrim(args: Args): Args {
  const kept = args.slice(0, 2);
  for (let at = 2;;) {
    const option = args[at]?.toLowerCase();
    const words = PLAIN_OPTIONS.get(option ?? "");
    if (option === "limit") at += 2;
    // KEEPREF is the default, and owners of the release before do not know it.
    else if (option === "keepref") at++;
    else if (words !== undefined) kept.push(...args.slice(at, at += words));
    else if (option !== "maxlen" && option !== "minid") return kept.concat(args.slice(at));
    else kept.push(...args.slice(at, at += /^[=~]$/.test(args[at + 1] ?? "") ? 3 : 2));
  }
}

/**
 * Keeps only the last expiry option from the word `from` on. Valkey lets a command repeat its expiry, and makes only
 * the last one absolute.
 */
function withOneExpiry(args: Args, from: number): Args {
  const options = new Map<string, Args>();
  let at = from;
  while (at < args.length && args[at]!.toLowerCase() !== "fields") {
    const option = args[at]!.toLowerCase();
    const hasTime = /^[ep]x(at)?$/.test(option);
    options.set(hasTime ? "time" : option, args.slice(at, at += hasTime ? 2 : 1));
  }
  return args.slice(0, from).concat(...options.values(), args.slice(at));
}
