/** What front ends hand to the transaction layer, and what they get back. */

import type { Context } from "../keyspace/context.ts";
import type { RowName } from "../keyspace/rows.ts";
import type { Steps } from "../keyspace/steps.ts";
import type { KvError } from "../platform/errors.ts";
import type { Caller } from "../platform/ports.ts";
import type { WriteIdentity } from "../replication/write.ts";
import type { MessagePlace } from "../../proto/gen/kv/v1/redis.ts";
import type { CommandResult } from "../../proto/gen/kv/v1/txn.ts";

/** A unit at its owner: a Redis command, a MULTI, a script, or the commit of a native transaction. */
export interface RunnableUnit {
  /** The keys that the unit declares. It may touch others too. */
  readonly keys: readonly RowName[];
  /**
   * The ID of the unit's client connection. Units of one connection keep their order: if one is not done, neither are
   * the later ones.
   */
  readonly connection: number;
  /** The unit's age (its priority in conflicts) from an earlier attempt, or 0 if this is its first. */
  readonly age: number;
  /** Whether the unit must run at this slot, and is never redirected to another. */
  readonly stay: boolean;
  /**
   * Whether the unit may pause between its steps, provided that it is alone in its batch. A unit that proves long
   * without this flag is reported as not done.
   */
  readonly isLong?: boolean | undefined;
  /** Whether the unit is already known to be large, so that it needs no run to find that out. */
  readonly isLarge?: boolean | undefined;
  /**
   * The number of commands if the unit is a bundle, and otherwise undefined. No command of a bundle may be refused
   * because of another one.
   */
  readonly bundled?: number | undefined;
  /** Set if the unit's client has gone, and the unit may run only while a placeholder keeps its place. */
  place?: UnitPlace | undefined;
  /** Whether the unit is a script that was sent after its client had gone. */
  readonly isLeftBehind?: boolean | undefined;
  /** Set while the unit's current run is timed. Whoever runs the unit stops it at each pause, and at the run's end. */
  readonly stopwatch?: { stop(): void; resume(): void } | undefined;
  /** Tells a large unit how long it has taken, from when it was found to be large until it ended. */
  ranLarge?(ms: number): void;
  /** Returns the unit's encoded request, to pass to a worker. A unit without this method cannot become large. */
  encoded?(): readonly Uint8Array[];
  /** Whether the unit declares more than `count` keys. This is cheaper than reading `keys` if it has far more. */
  declaresMoreThan?(count: number): boolean;
  /**
   * Splits the unit into pieces of at most `keysMax` keys each. Returns undefined if it has no more keys than that, or
   * cannot be split.
   */
  pieces?(keysMax: number): Pieces | undefined;
  /** Whether the unit runs a script, so that SCRIPT KILL applies to it. */
  hasScript?(): boolean;
  /**
   * Whether the unit is a MULTI without scripts. It writes only keys that it declares, and its work is bounded by its
   * commands, so it may get precedence over older units.
   */
  isPlainMulti?(): boolean;
  /**
   * Whether the unit may still add data when a node's memory budget is full, but not yet far exceeded. That holds for
   * commands that Redis runs when it is out of memory.
   */
  runsWhenFull?(): boolean;
  /** Whether the unit pops elements, which its front end pushes back if the client has gone. */
  mayNeedPushBack?(): boolean;
  /** Whether the unit only inspects its keys, as TTL does, so that eviction does not count it as a use of them. */
  onlyInspects?(): boolean;
  /**
   * Executes the unit, and returns its result for the client. It may be called several times; see {@link Context}.
   *
   * @param sink the unit may write the start of its result there, and then returns only the rest
   */
  run(context: Context, caller: Caller, sink?: ResultSink): Uint8Array | Steps<Uint8Array>;
}

/** What a run needs of a placeholder (`placeholder.ts`). */
export interface KeptPlace {
  readonly priority: number;
  readonly isLost: boolean;
  readonly isWide: boolean;
  /** Whether the key belongs to the placeholder's slot, and no record has changed it since the placeholder began. */
  isUnchanged(key: RowName, slot: number): boolean;
  /**
   * Pins a further key, and returns true, if it is certain that no later write has changed that key.
   *
   * @param slot the key's own slot
   * @param isWrittenByRun whether an earlier unit of the current run has written it
   */
  extendTo(key: RowName, slot: number, isWrittenByRun: boolean): boolean;
  end(state: "used" | "lost"): void;
}

/** A unit's tie to the placeholder of its connection. */
export interface UnitPlace {
  /** It is undefined if the slot's owner knows of none. */
  readonly placeholder: KeptPlace | undefined;
  /** Whether the placeholder ends when the unit is done. */
  readonly isLast: boolean;
}

/** A large unit as a series of short ones, which touch only the keys that they declare. */
export interface Pieces {
  /** The short units, in order. They can be iterated only once. */
  readonly units: Iterable<RunnableUnit>;
  /** The database and the common prefix of all keys of the unit that was split, as a row name. */
  readonly prefix: RowName;
  /** Whether no key occurs in more than one piece. */
  readonly areDisjoint: boolean;
  /** Combines the pieces' results into the result of the whole unit. */
  join(results: readonly Uint8Array[]): Uint8Array;
}

/**
 * A receiver to which a unit writes a long result chunk by chunk, so that the unit need not keep and join the chunks.
 */
export interface ResultSink {
  write(bytes: Uint8Array): void;
}

/**
 * What a batch does, and what is logged of it.
 *
 * - `read`: it has no write ID, and no effects but expiries.
 * - `write`: its results are logged with its effects; if all are empty, only the outcome `Done` is. A front end has one
 * in flight per slot and client ID, and sends it once.
 * - `inquiry`: it has the ID and hash of an earlier `write`, and no units. If that has not run, it never will.
 * - `transaction`: one unit that waits until its deadline, and may be retried like any native write. Only its outcome
 * is logged: `Done` if it returns no bytes, else `ConditionFailed`, and then it must have written nothing.
 * - `reserve`: as `read`, and the keys stay pinned briefly, for the next attempt of a transaction of the same age.
 */
export type BatchKind = "read" | "write" | "inquiry" | "transaction" | "reserve";

/** Units that run at one slot, and make at most one record. */
export interface Batch {
  readonly kind: BatchKind;
  readonly slot: number;
  readonly caller: Caller;
  /** The batch's units, in order. More are added only while it is an open batch. */
  readonly units: RunnableUnit[];
  /** The batch's write ID, which the front end has validated. */
  readonly identity: WriteIdentity;
  /** A hash that tells this batch from another one with the same write ID. It is never 0. */
  readonly requestHash: number;
  /** The deadline for starting the batch, by the monotonic clock. */
  readonly untilMs: number;
  /** Whether the batch's client has gone, in which case the batch no longer starts. */
  isAbandoned(): boolean;
  /** Returns the placeholder of a connection at the batch's slot. It may have begun after the batch. */
  placeholderOf?(connection: number): KeptPlace | undefined;
}

/** Whether the batch is part of a native transaction, whose one unit cannot come back as not done. */
export function isTransaction({ kind }: Batch): boolean {
  return kind === "transaction" || kind === "reserve";
}

export interface BatchReply {
  /**
   * How the batch has ended. With `Outcome.Replied` the details are in `results`, and with `Outcome.NotDone` no unit
   * had an effect. {@link BatchKind} explains the others.
   */
  readonly outcome: number;
  /** The result of each unit, in order. The list is empty if only the outcome was logged. */
  readonly results: readonly CommandResult[];
  /** The age to send with the next attempt of a transaction whose condition failed. */
  readonly age: number;
}

/** Receives the end of a batch. Exactly one of `done` and `failed` is called, once. */
export interface BatchWaiter {
  done(reply: BatchReply): void;
  /**
   * Reports that the batch has failed. It may have had an effect only if the error is `outcome-unknown`. An inquiry
   * fails with `client-forgotten` if the batch's result is no longer kept.
   */
  failed(error: KvError): void;
  /** Called when the batch has appended its record, unless its unit is large. */
  logged?(results: readonly CommandResult[]): void;
  /** Called periodically before the batch ends, while it is a running large unit or waits for one. */
  progress?(): void;
}

export interface Message {
  readonly channel: string;
  readonly payload: string;
  readonly isSharded: boolean;
}

/** The receiver of published messages and keyspace notifications. */
export interface Subscribers {
  /** The number of subscriptions that a message on this channel would reach. Matching patterns spends fuel. */
  count(channel: string, isSharded: boolean, spend: (fuel: number) => void): number | Steps<number>;
  publish(channel: string, message: string, isSharded?: boolean, place?: MessagePlace): void;
  /**
   * Whether any subscriber wants the keyspace notifications of the class `kind`, one of those that Redis'
   * `notify-keyspace-events` selects.
   */
  wants(kind: string): boolean;
  notify(kind: string, event: string, db: number, key: string): void;
}
