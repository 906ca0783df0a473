/** A Redis command: a function, and a row of the command table. Routing, `COMMAND` and the manual derive from the row. */

import type { Denial } from "./denial.ts";
import { Abort, type Context, type KeyFilter } from "../context.ts";
import { KeyRole, type KeySpec } from "./key_specs.ts";
import type { RowType } from "../rows.ts";
import type { JsonDialect } from "../json/dialect.ts";
import type { Steps } from "../steps.ts";
import type { RangeReply } from "./range_reply.ts";
import type { Protocol, Reply } from "../protocol/reply.ts";
import type { Trace } from "./trace.ts";
import type { Args } from "../protocol/args.ts";
import type { Relayed, Renames, SearchDefaults, TypeDefaults } from "../../../proto/gen/kv/v1/redis.ts";

/** A context, with the state of the connection that sent the command. */
export interface Session extends Context {
  /** The current database. `SELECT` changes it within a MULTI or a script. */
  db: number;
  protocol: Protocol;
  /** The user's rights, or undefined if the user may do everything. */
  rights: CallRights | undefined;
  /** Whether a script has called the command. */
  isInScript: boolean;
  /** True if the command has blocked before, and this is a retry. */
  isWoken: boolean;
  /** True if the command comes from the replication stream or the log of a Redis. */
  isReplay: boolean;
  /** The module whose results the JSON commands have. Only a replay has another than `OWN_DIALECT`. */
  jsonDialect: JsonDialect;
  /** The greatest length to which a command may extend a string. */
  stringBytesMax: number;
  /** The only shard whose keys commands such as KEYS and SCAN show, or undefined for all. See `RedisUnit.shard`. */
  shard: number | undefined;
  /** The front end's settings for searches, or undefined if they are at their defaults. */
  searchDefaults: SearchDefaults | undefined;
  /** The front end's settings for new filters and streams, or undefined if they are at their defaults. */
  typeDefaults: TypeDefaults | undefined;
  /**
   * The commands that the configuration has renamed or turned off, if any. Scripts must call them by their new names.
   */
  renames: Renames | undefined;
  /** The trace of the unit's scripts and flushes, for the front end. It is made when it is first needed. */
  trace: Trace | undefined;
  /** Runs another command, as scripts do. An error becomes its reply, and a command that would block times out. */
  call(args: Args): Reply;
  /**
   * Runs another command in the same way, but may pause.
   *
   * @param shouldPause is asked between the steps of a long command, with the command's work so far. If it agrees, the
   * result is the remaining steps.
   */
  call(args: Args, shouldPause: (fuel: number) => boolean): Reply | Steps<Reply>;
  /** Looks up a command in the command table, by its name in any case. */
  commandNamed(name: string): Flagged<RedisCommand> | undefined;
  /** The texts of the scripts that came with the command. */
  scripts: readonly string[];
  /** The front end's replies to calls that a script has made and the owner cannot answer. See `RedisUnit.relayed`. */
  relayed: Relayed | undefined;
}

/** Checks calls against one user's rights; `core/acl` implements it. Each call that it gets must have a valid arity. */
export interface CallRights {
  readonly name: string;
  /** Why the user may not make the call; undefined if it may. */
  denial(command: CommandSpec, args: Args): Denial | undefined;
  /**
   * Returns why the user may not make the call, or undefined. Unlike {@link denial}, it skips the checks that happen
   * anyway while the command runs.
   */
  denialAhead(command: CommandSpec, args: Args): Denial | undefined;
  /**
   * Returns why the user may not make a call that has arrived at a slot's owner, or undefined. It allows for a front
   * end sending this command in place of the one that the client sent.
   */
  denialAtOwner(command: CommandSpec, args: Args): Denial | undefined;
  /** Whether the call may read keys that it does not declare. */
  mayReadByPattern(command: CommandSpec, args: Args): boolean;
  /** Whether one selector allows both the call and writing all keys with these prefixes. */
  mayWriteAll(command: CommandSpec, args: Args, prefixes: readonly string[]): boolean;
  /**
   * Returns the test for the keys that a command on a search index may show or count, or undefined if all keys with the
   * index's prefixes pass. One selector must allow both the command and reading the key.
   */
  searchFilter(command: string, prefixes: readonly string[]): KeyFilter | undefined;
}

/** The flags of Redis commands that kv uses, with their bits in {@link Flagged}. */
export const FLAG_BITS = {
  write: 1 << 0,
  readonly: 1 << 1,
  denyoom: 1 << 2,
  fast: 1 << 3,
  blocking: 1 << 4,
  noscript: 1 << 5,
  pubsub: 1 << 6,
  may_replicate: 1 << 7,
  admin: 1 << 8,
  no_auth: 1 << 9,
  no_multi: 1 << 10,
} as const;

export type Flag = keyof typeof FLAG_BITS;

export interface CommandSpec {
  /** The command's name, in lower case. */
  readonly name: string;
  /** The number of words, including the name. A negative number means at least that many. */
  readonly arity: number;
  /** The command's Redis flags. Without `write` or `may_replicate`, it changes nothing. */
  readonly flags: readonly Flag[];
  /**
   * The positions of the command's keys: first, last (negative counts from the end), step. Undefined if none has a
   * fixed position.
   */
  readonly keys?: readonly [first: number, last: number, step: number];
  /** Finds keys whose positions depend on the arguments. It replaces `keys` in routing, and never throws. */
  readonly findKeys?: (args: Args) => readonly string[];
  /**
   * What the command does with its keys, which decides the rights that it needs. By default it reads them, and also
   * updates them unless it has the flag `readonly`. So leaving this out is safe, but may demand more rights than Redis
   * does.
   */
  readonly keySpecs?: readonly KeySpec[];
  /** What one call does with its keys, if that depends on the arguments. It replaces `keySpecs` in the check of rights. */
  readonly keyRoleOf?: (args: Args) => KeySpec;
  /**
   * Whether the call may read keys that its arguments only describe, such as by the patterns of `SORT`. Never throws.
   * Any other command but a script touches only keys of the names that it declares.
   */
  readonly readsByPattern?: (args: Args) => boolean;
  /**
   * True if the command works on a whole database. An owner runs it within a MULTI or a script, and the front end
   * otherwise.
   */
  readonly isOnWholeDatabase?: true;
  /** True if the command runs or manages Lua code. It may then touch any keys, and may declare none. */
  readonly isScripted?: true;
  /**
   * True if the command only stores a value or a TTL: it neither deletes, nor hands work to other clients. With
   * `--redis-order keys`, only such a write may overtake other writes of its pipeline. Leaving this out is always safe.
   */
  readonly onlyStores?: true;
  /**
   * Set if a long call can run as several short ones. Such a command treats each key by itself, never fails with an
   * error reply, and returns OK, a count, or an item for each key. `once` means that naming a key again does nothing.
   */
  readonly perKey?: "each" | "once";
  /**
   * Set if the command can wake blocked clients, as LPUSH wakes BLPOP. It says which key gets the data: the command's
   * first (0) or its second (1).
   */
  readonly supplies?: 0 | 1;
  /**
   * Whether the call neither reads nor removes data of its key, as LPUSH. It may then run while clients that are
   * blocked on that key are still being served.
   */
  readonly takesNothing?: (args: Args) => boolean;
  /**
   * Whether this call is as cheap as a `fast` read, unless its value is large, although the command lacks that flag.
   */
  readonly isLikeFast?: (args: Args) => boolean;
  /**
   * True if even a failed call aborts its own connection's transaction that watches the key, as a module's write does
   * in Redis.
   */
  readonly alwaysEndsWatch?: true;
  /** True if the command counts as a use of its keys even after CLIENT NO-TOUCH. */
  readonly alwaysTouches?: true;
  /**
   * True if the command never counts as a use of its keys. Tools send it for every key, which must not make all keys
   * recent.
   */
  readonly onlyInspects?: true;
  /**
   * True if a follower must not answer this read, because it concerns what replicas do not share: the owner's clock, or
   * its record of when keys were used.
   */
  readonly needsOwner?: true;
  /** True if the command counts towards the hit rate, although it writes. */
  readonly looksUp?: true;
  /**
   * The option, in lower case, without which this blocking command never blocks. Calls without it need not hold up a
   * pipeline.
   */
  readonly blocksOnlyBy?: string;
  /** True if the first argument is a shard channel, by which cluster clients route the command. */
  readonly namesShardChannel?: true;
  /** True if the first argument is the database for the calls that follow, as in SELECT. */
  readonly selectsDatabase?: true;
  /**
   * The command's section in Redis' documentation, such as `string`. It decides only the ACL category and the module.
   */
  readonly group: string;
  /** Returns the error for a call that must be refused even before it is queued in a MULTI, or else undefined. */
  readonly refusal?: (args: Args) => string | undefined;
  /** The subcommands, by name. Errors name one as `client|list`. */
  readonly subcommands?: ReadonlyMap<string, SubcommandSpec>;
}

/** The command table's description of a subcommand, such as `CLIENT LIST`. */
export interface SubcommandSpec {
  /** The number of words, including the command's name. */
  readonly arity: number;
  /** The subcommand's arguments, as HELP shows them. */
  readonly usage?: string;
  /** What the subcommand does with its keys, if that differs from its command's `keySpecs`. */
  readonly keySpecs?: readonly KeySpec[];
}

/**
 * The `CommandSpec` properties of a command that only adds to its one key, such as LPUSH. It wakes clients that are
 * blocked on the key, and need not wait for them.
 */
export const ADDS = { supplies: 0, takesNothing: () => true } as const;

/** A command's row with its flags as a bit mask, as {@link tableOf} makes it. */
export type Flagged<Spec extends CommandSpec = CommandSpec> = Spec & { readonly flagBits: number };

/**
 * Makes the rows of a command table. All get the same fields in the same order, since V8 then reads a field much
 * faster.
 */
export function tableOf<Spec extends CommandSpec>(specs: readonly Spec[]): Flagged<Spec>[] {
  const blank = Object.fromEntries(specs.flatMap(Object.keys).map((field) => [field, undefined]));
  return specs.map((spec) => {
    const flagBits = spec.flags.reduce((bits, flag) => bits | FLAG_BITS[flag], 0);
    return { ...blank, ...spec, flagBits };
  });
}

/**
 * What a command's `run` returns: a reply, a range of a collection still to be encoded, the need to block, or the
 * pausable rest of its work.
 */
export type Begun = Reply | RangeReply | Blocked | Steps<Reply | Blocked>;

export interface RedisCommand extends CommandSpec {
  /**
   * Runs the command, whose arity has been checked. Throws `CommandError` for an error reply. A long command returns
   * steps.
   */
  readonly run: (session: Session, args: Args) => Begun;
  /** Whether the script that this call has just run declares `allow-oom`. */
  readonly allowsOom?: (args: Args) => boolean;
  /** How blocked clients are served. It is defined exactly if the command has the flag `blocking`. */
  readonly blocking?: BlockingSpec;
}

/** How the clients that are blocked in a command are served. */
export interface BlockingSpec {
  /**
   * The type that a blocked client waits for; a key of another type counts as absent. If undefined, the command sees
   * such a key.
   */
  readonly awaits?: RowType;
  /**
   * Returns a string that groups blocked calls which wait for the same thing, given the arguments of a retry. If one
   * call finds nothing at a key, so will all calls with the same string.
   */
  readonly kind: (args: Args) => string;
  /**
   * Returns the call's result while all its keys are absent, and throws as `run` does. It is defined for a pop that
   * blocks exactly in that case, and whose reply begins with the key that it took from.
   */
  readonly ifAbsent?: (args: Args) => Blocked;
  /**
   * Returns the command that puts popped elements back, given the reply's strings without their nesting. It is defined
   * for a pop whose reply has the only copy of its elements.
   */
  readonly undo?: (args: Args, popped: readonly string[]) => Args;
}

/** The result of a blocking command that has found nothing. The front end tries it again when one of the keys changes. */
export class Blocked {
  constructor(
    /** The keys to wait for, in the current database. The command has read them all. */
    readonly keys: readonly string[],
    /** How long to wait, or 0 for no limit. */
    readonly timeoutMs: number,
    readonly timeoutReply: Reply,
    /** The command for further tries, if it differs: `XREAD` resolves `$` once. */
    readonly retry?: Args,
    /** The reply within MULTI or a script, if it differs from `timeoutReply`. */
    readonly nestedReply: Reply = timeoutReply,
    /** The delay after which a retry may succeed although no key has changed. */
    readonly dueInMs?: number,
  ) {}
}

/**
 * Thrown when the node lacks a script's text, or the reply to one of its calls. Nothing is done, and the front end
 * sends what is missing.
 */
export class ScriptMissing extends Abort {
  override name = "ScriptMissing";
  /** @param call the script's call whose reply is missing, as in `NotDone.needsReply` */
  constructor(message: string, readonly call?: string) {
    super(message);
  }
}

/** The keys that a command declares. */
export function keysOf({ keys, findKeys }: CommandSpec, args: Args): readonly string[] {
  if (findKeys !== undefined) return findKeys(args);
  if (keys === undefined) return [];
  const first = keys[0];
  const end = lastKeyAt(keys, args);
  if (end === first) return [args[first]!];
  const found: string[] = [];
  for (let i = first; i <= end; i += keys[2]) found.push(args[i]!);
  return found;
}

/** Counts the keys that a call declares. If their positions are fixed, it makes no list of them. */
export function keyCountOf({ keys, findKeys }: CommandSpec, args: Args): number {
  if (findKeys !== undefined) return findKeys(args).length;
  return keys === undefined ? 0 : Math.max(0, Math.floor((lastKeyAt(keys, args) - keys[0]) / keys[2]) + 1);
}

function lastKeyAt(keys: NonNullable<CommandSpec["keys"]>, args: Args): number {
  return keys[1] < 0 ? args.length + keys[1] : Math.min(keys[1], args.length - 1);
}

const READ_KEYS = [KeyRole.Read];
const UPDATED_KEYS = [KeyRole.ReadAndUpdate];

/** The key specifications of a command, or of one of its subcommands. There is at least one. */
export function keySpecsOf(command: CommandSpec, subcommand?: string): readonly KeySpec[] {
  const own = subcommand === undefined ? undefined : command.subcommands?.get(subcommand.toLowerCase());
  return own?.keySpecs ?? command.keySpecs ?? (command.flags.includes("readonly") ? READ_KEYS : UPDATED_KEYS);
}

/**
 * Returns the keys that the call declares, each with its Redis key flags. The first key gets those of the command's
 * first key specification, and all others those of its last.
 */
export function flaggedKeys(command: CommandSpec, args: Args): { key: string; flags: KeySpec["flags"] }[] {
  const specs = command.keyRoleOf ? [command.keyRoleOf(args)] : keySpecsOf(command, args[1]);
  return keysOf(command, args).map((key, i) => ({ key, flags: specs.at(i === 0 ? 0 : -1)!.flags }));
}

/** The name of the call in statistics: `get`, or with a subcommand `client|list`. */
export function titleOf({ name, subcommands }: CommandSpec, args: Args): string {
  const subcommand = subcommands && args[1]?.toLowerCase();
  return subcommand && subcommands?.has(subcommand) ? `${name}|${subcommand}` : name;
}

/** Whether this call may have to wait for other clients. */
export function canBlock({ flagBits, blocksOnlyBy }: Flagged, args: Args): boolean {
  if ((flagBits & FLAG_BITS.blocking) === 0) return false;
  return blocksOnlyBy === undefined ||
    args.some((word) => word.length === blocksOnlyBy.length && word.toLowerCase() === blocksOnlyBy);
}

/** Whether the command has an acceptable number of words. */
export function hasArity({ arity }: Pick<CommandSpec, "arity">, args: Args): boolean {
  return arity < 0 ? args.length >= -arity : args.length === arity;
}

/** Whether the command may have an effect, so that it must be applied at most once. */
export function mayWrite({ flagBits }: Flagged): boolean {
  return (flagBits & (FLAG_BITS.write | FLAG_BITS.may_replicate)) !== 0;
}
