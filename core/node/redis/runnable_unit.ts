/** Turns a unit from the wire into a command of the transaction layer. */

import { permissionsOf } from "../../acl/rights.ts";
import { type Context, type Rows, rowsWith } from "../../keyspace/context.ts";
import { encodedRow } from "../../keyspace/drafts.ts";
import { isLongCopy, joinedPaced } from "../../keyspace/pace.ts";
import { numberCalls } from "../../keyspace/redis/call_numbers.ts";
import type { Args } from "../../keyspace/protocol/args.ts";
import { keyCountOf } from "../../keyspace/redis/command.ts";
import { FootprintRecorder } from "../../keyspace/redis/footprint.ts";
import { asReplica, runReplay } from "../../keyspace/redis/replica.ts";
import { runUnit } from "../../keyspace/redis/session.ts";
import { commandNamed } from "../../keyspace/redis/table.ts";
import {
  declaredKeys,
  declaresMoreThan,
  encodeCompletion,
  partsOfCompletion,
  replyHead,
} from "../../keyspace/redis/unit.ts";
import { type RowName, rowName } from "../../keyspace/rows.ts";
import { isSteps, type Steps } from "../../keyspace/steps.ts";
import { lengthOf, readBinary } from "../../platform/bytes.ts";
import { KvError } from "../../platform/errors.ts";
import type { Caller } from "../../platform/ports.ts";
import { checkDatabase } from "../../platform/spaces.ts";
import type { Pieces, ResultSink, RunnableUnit, UnitPlace } from "../../txn/batch.ts";
import { checkSelected } from "../../txn/execution/key_checks.ts";
import { piecesOf } from "./pieces.ts";
import type { RunningTimes, Stopwatch } from "./running_times.ts";
import { type BlockedOn, type Completion, KeyPositions, RedisUnit } from "../../../proto/gen/kv/v1/redis.ts";

/**
 * A front end's unit, in the form that the transaction layer runs. It is a class, because V8 would build a prototype
 * and a shape for each closure of a generator.
 */
export class RunnableRedisUnit implements RunnableUnit {
  readonly connection: number;
  readonly age: number;
  readonly stay: boolean;
  readonly isLong: boolean;
  #keys: readonly RowName[] | undefined = undefined;
  stopwatch: Stopwatch | undefined = undefined;
  #hasRun = false;
  place: UnitPlace | undefined = undefined;

  /**
   * Validates the unit. Throws KvError `invalid` if it is malformed.
   *
   * @param times where its running times are counted, if anywhere
   * @param upload its encoding, if it has come in parts. Encoding so much again would hold up all clients
   */
  constructor(
    protected readonly unit: RedisUnit,
    private readonly times?: RunningTimes,
    private readonly upload?: readonly Uint8Array[],
  ) {
    const { db, protocol, multi, watched, calls } = unit;
    checkDatabase(db);
    for (const each of watched) checkDatabase(each.db);
    if (protocol !== 2 && protocol !== 3) {
      throw new KvError("invalid", `there is no RESP version ${protocol}`);
    }
    if (!multi && calls.length > 1) throw new KvError("invalid", "only a MULTI can have several calls");
    this.connection = unit.connection;
    this.age = unit.age;
    this.stay = unit.stay;
    this.isLong = unit.isLong ?? false;
  }

  get keys(): readonly RowName[] {
    return this.#keys ??= declaredKeys(this.unit);
  }

  get isLarge(): boolean | undefined {
    return this.unit.isLarge;
  }

  get isLeftBehind(): boolean | undefined {
    return this.unit.isLeftBehind;
  }

  get bundled(): number | undefined {
    return this.unit.isBundle ? this.unit.calls.length : undefined;
  }

  encoded(): readonly Uint8Array[] {
    return this.upload ?? [RedisUnit.encode(this.unit).finish()];
  }

  run(context: Context, caller: Caller, sink?: ResultSink): Uint8Array | Steps<Uint8Array> {
    const { unit } = this;
    const { calls } = unit;
    if (!caller.isAdmin) {
      checkSelected(caller, unit.db);
      for (const { db } of unit.watched) checkSelected(caller, db);
    }
    if (!unit.multi && calls.length === 0) return positionsOf(context.rows, unit.watched);
    if (unit.replay !== undefined) {
      return this.#encodeAfter(context, runReplay(context, unit, unit.replay, caller.isAdmin), undefined);
    }
    const recorder = unit.tracking && new FootprintRecorder(context, unit.tracking);
    if (recorder !== undefined) context = recorder.context;
    if (this.#hasRun) this.stopwatch?.repeat();
    else this.stopwatch = this.times?.sample(unit);
    this.#hasRun = true;
    const { stopwatch } = this;
    if (stopwatch !== undefined) context = withStopwatch(context, stopwatch);
    if (context.following !== undefined) context = asReplica(context, context.following);
    const rows = unit.awaited && withoutOtherTypes(context.rows, calls[0] ?? [], unit.awaited);
    const result = runUnit(
      rows === undefined ? context : { ...context, rows },
      unit,
      permissionsOf(caller),
      sink && unit.multi && !unit.isBundle ? writerOf(sink) : undefined,
    );
    if (isSteps(result)) return this.#encodeAfter(context, result, recorder);
    return this.resultOf(this.#finish(result, recorder));
  }

  ranLarge(ms: number): void {
    this.times?.addLarge(this.unit, ms, this.stopwatch?.hasFinished);
  }

  declaresMoreThan(count: number): boolean {
    const { calls, watched } = this.unit;
    // Counting keys with their repeats is far cheaper than telling them apart.
    let atMost = watched.length;
    for (const args of calls) {
      const command = commandNamed(args[0]);
      if (command !== undefined) atMost += keyCountOf(command, args);
    }
    return atMost > count && declaresMoreThan(this.unit, count);
  }

  pieces(keysMax: number): Pieces | undefined {
    return piecesOf(this.unit, keysMax, (piece) => new RunnableRedisUnit(piece));
  }

  hasScript(): boolean {
    return this.unit.calls.some(([name]) => commandNamed(name)?.isScripted);
  }

  isPlainMulti(): boolean {
    return this.unit.multi && !this.unit.isBundle && !this.hasScript();
  }

  mayNeedPushBack(): boolean {
    const { multi, calls } = this.unit;
    return !multi && commandNamed(calls[0]?.[0])?.blocking?.undo !== undefined;
  }

  onlyInspects(): boolean {
    if (this.unit.isNoTouch) return !this.unit.calls.some(([name]) => commandNamed(name)?.alwaysTouches);
    return this.unit.calls.every((args) => commandNamed(args[0])?.onlyInspects);
  }

  runsWhenFull(): boolean {
    return this.unit.calls.every((args) => {
      const command = commandNamed(args[0]);
      return command?.isScripted ? command.allowsOom?.(args) : !command?.flags.includes("denyoom");
    });
  }

  *#encodeAfter(
    context: Context,
    steps: Steps<Completion>,
    recorder: FootprintRecorder | undefined,
  ): Steps<Uint8Array> {
    const completion = this.#finish(yield* steps, recorder);
    if (!isLongCopy(context, lengthOf(completion.replies))) return this.resultOf(completion);
    return yield* joinedPaced(context, partsOfCompletion(completion));
  }

  #finish(completion: Completion, recorder: FootprintRecorder | undefined): Completion {
    this.stopwatch?.finish();
    if (recorder !== undefined) completion.footprint = recorder.footprint();
    if (completion.script !== undefined) numberCalls(completion.script);
    return completion;
  }

  protected resultOf(completion: Completion): Uint8Array {
    return encodeCompletion(completion, this.unit);
  }
}

/**
 * A read for a front end in this process. Its result is neither logged nor sent over the network, so it is kept as an
 * object and not encoded.
 */
export class DirectRead extends RunnableRedisUnit {
  completion: Completion | undefined = undefined;

  protected override resultOf(completion: Completion): Uint8Array {
    this.completion = completion;
    // The size of the result counts towards the limits.
    return completion.replies.length === 1 ? completion.replies[0]! : super.resultOf(completion);
  }
}

/** Decodes a large unit at its worker. */
export function parseUnit(request: Uint8Array): RunnableUnit {
  return new RunnableRedisUnit(RedisUnit.decode(request));
}

/**
 * Returns a function that writes a command's reply to the sink, encoded as a field of the unit's `Completion` message.
 * The replies are the first fields of that message.
 */
function writerOf(sink: ResultSink): (reply: Uint8Array) => void {
  return (reply) => {
    sink.write(replyHead(reply));
    sink.write(reply);
  };
}

function withStopwatch(context: Context, stopwatch: Stopwatch): Context {
  const onCall: Context["onCall"] = (db, args) => {
    stopwatch.called(args);
    context.onCall?.(db, args);
  };
  return { ...context, onCall };
}

function positionsOf(rows: Rows, watched: RedisUnit["watched"]): Uint8Array {
  const keys = watched.map(({ db, key }) => ({ db, key, position: rows.position(db, readBinary(key)) }));
  return KeyPositions.encode({ keys }).finish();
}

/**
 * Returns a view of the rows in which a key that a blocking command waits for is absent if it has the wrong type. So
 * the client stays blocked, as in Redis. Returns undefined for a command that awaits no particular type, such as the
 * read of a consumer group, which gets an error instead.
 */
function withoutOtherTypes(rows: Rows, [name = ""]: Args, { keys }: BlockedOn): Rows | undefined {
  const type = commandNamed(name)?.blocking?.awaits;
  if (type === undefined) return undefined;
  const awaited = new Set(keys.map(({ db, key }) => rowName(db, readBinary(key))));
  const readDraft: Rows["readDraft"] = (space, key) => {
    const row = rows.readDraft(space, key);
    return row?.type !== type && awaited.has(rowName(space, key)) ? undefined : row;
  };
  return rowsWith(rows, { readDraft, read: (space, key) => encodedRow(readDraft(space, key)) });
}
