/** RESTORE: stores what DUMP of kv, Redis or Valkey has returned. */

import { moduleTypeNamed } from "../modules/types.ts";
import {
  damaged,
  FIRST_VALKEY_VERSION,
  HASH_TEMPLATES,
  isOfHashTemplate,
  Opcode,
  RdbError,
  ValueType,
} from "../../rdb/format.ts";
import { Input, WINDOW_BYTES } from "../../rdb/input.ts";
import { ModuleFields, readModuleId } from "../../rdb/module.ts";
import { BAD_PAYLOAD, openPayload } from "../../rdb/payload.ts";
import { Refusal } from "../context.ts";
import { addingCalls, fieldTtlCalls } from "../serial/calls.ts";
import { bytesOfItems, inRuns, itemOfRecord } from "../transit/parts.ts";
import { ENCODINGS, type Findings } from "../serial/read_values.ts";
import { asSteps, type Steps } from "../steps.ts";
import { deleteKey, notifyOverwrite } from "./access.ts";
import type { Args } from "../protocol/args.ts";
import type { RedisCommand, Session } from "./command.ts";
import { PAYLOAD_BYTES_PER_FUEL } from "./dump.ts";
import { KeyRole } from "./key_specs.ts";
import { syntaxError } from "../protocol/errors.ts";
import { parseExpiry, TIME_FORMS } from "./expiry.ts";
import { parseInteger } from "../protocol/numbers.ts";
import { OptionCursor } from "../protocol/options.ts";
import { CommandError, OK, type Reply } from "../protocol/reply.ts";
import type { KeyUse } from "../rows.ts";
import type { ConsumerTimes } from "../serial/read_stream.ts";
import { requireGroup } from "./streams/group.ts";
import { Stream } from "./streams/stream.ts";
import type { ModuleRecord } from "../modules/module_type.ts";

/** The bytes that are read for 1 of fuel: those that are only copied or expanded, and those that are decoded. */
const BYTES_PER_FUEL = { copied: 256, decoded: 32 };
/** The bytes of decoded items that become arguments for 1 of fuel. */
const COPIED_BYTES_PER_FUEL = 1024;

function parseOptions(
  args: Args,
): { mayReplace: boolean; isAbsolute: boolean; use: Partial<KeyUse> | undefined } {
  let mayReplace = false;
  let isAbsolute = false;
  let use: Partial<KeyUse> | undefined;
  for (const cursor = new OptionCursor(args, 4); cursor.hasMore;) {
    if (cursor.accept("replace")) mayReplace = true;
    else if (cursor.accept("absttl")) isAbsolute = true;
    else if (use?.frequency === undefined && cursor.accept("idletime", 1)) {
      const seconds = parseInteger(cursor.next());
      use = { idleMs: 1000 * seconds };
      if (seconds < 0) throw new CommandError("ERR Invalid IDLETIME value, must be >= 0");
    } else if (use?.idleMs === undefined && cursor.accept("freq", 1)) {
      const frequency = parseInteger(cursor.next());
      use = { frequency };
      if (frequency < 0 || frequency > 255) {
        throw new CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255");
      }
    } else throw syntaxError();
  }
  return { mayReplace, isAbsolute, use };
}

/**
 * Reads a JSON document or Bloom filter from the payload of RESTORE, and returns the commands that create it at `key`.
 */
function* moduleCalls(session: Session, key: string, input: Input): Steps<Args[]> {
  const { name, version } = readModuleId(input);
  const type = moduleTypeNamed(name);
  if (type === undefined) throw new CommandError(`ERR kv cannot store a value of the module type ${name}`);
  const records: ModuleRecord[] = [];
  for (const record of type.readRdb(new ModuleFields(input), version)) {
    session.spend(1 + (record === undefined ? 0 : bytesOfItems([itemOfRecord(record)]) >> 7));
    if (record !== undefined) records.push(record);
    yield;
  }
  return (type.joined?.(records) ?? records).flatMap((record) => type.writeCalls(key, record));
}

/**
 * Returns an input that spends fuel on what is read from it. Not every loop of a decoder pauses, and a compressed string
 * may be far longer than the payload.
 */
function meteredInput(session: Session, content: Uint8Array, isStream: boolean): Input {
  const spendOnCopy = (bytes: number) => session.spend(bytes / BYTES_PER_FUEL.copied, bytes);
  const readAt = (position: number, length: number) => {
    // The reader of streams spends the fuel of its decoding itself.
    if (isStream || length > WINDOW_BYTES) spendOnCopy(length);
    else session.spend(length / BYTES_PER_FUEL.decoded);
    return content.subarray(position, position + length);
  };
  return new Input(readAt, content.length, spendOnCopy);
}

/** The commands that store the payload's value under an absent key. */
function* callsFor(
  session: Session,
  key: string,
  payload: string,
  consumers: ConsumerTimes[],
): Steps<Args[]> {
  session.spend(0, payload.length);
  const opened = yield* openPayload(payload, (bytes) => session.spend(bytes / PAYLOAD_BYTES_PER_FUEL));
  if (opened === undefined) throw new CommandError(BAD_PAYLOAD);
  const { content, version } = opened;
  const encodings = ENCODINGS[version >= FIRST_VALKEY_VERSION ? "VALKEY" : "REDIS"]!;
  const input = meteredInput(session, content, encodings.get(content[0]!)?.type === "stream");
  const findings: Findings = { obstacle: undefined, consumers, spend: session.spend };
  const calls: Args[] = [];
  try {
    const code = input.byte();
    if (code === Opcode.KeyMetadata) {
      throw new CommandError("ERR kv cannot store this value as it is: a module has attached metadata to it");
    }
    if (isOfHashTemplate(code)) throw new CommandError(`ERR Bad data format: it has ${HASH_TEMPLATES}`);
    if (code === ValueType.String) return [["SET", key, input.word()]];
    if (code === ValueType.Module) return yield* moduleCalls(session, key, input);
    const { type, read } = encodings.get(code) ?? damaged("its type is unknown");
    for (const run of inRuns(read(input, findings))) {
      session.spend(2 * run.length + bytesOfItems(run) / COPIED_BYTES_PER_FUEL);
      yield void calls.push(...addingCalls(key, type!, run, calls.length === 0), ...fieldTtlCalls(key, run));
    }
    const { obstacle } = findings;
    if (obstacle !== undefined) {
      throw new CommandError(`ERR kv cannot store this value as it is: ${obstacle}`);
    }
    return calls.length > 0 ? calls : damaged("it is empty");
  } catch (error) {
    throw error instanceof RdbError ? new CommandError("ERR Bad data format") : error;
  }
}

/** Runs the calls without sending notifications. An error in one rolls all of them back. */
function* runQuietly(session: Session, calls: readonly Args[]): Steps<void> {
  const quiet: Session = { ...session, notify: () => {}, typeDefaults: undefined };
  try {
    for (const args of calls) {
      yield* asSteps(session.commandNamed(args[0]!)!.run(quiet, args));
      yield;
    }
  } catch (error) {
    throw error instanceof CommandError
      ? new Refusal("invalid", `Bad data format (${error.message})`)
      : error;
  }
}

/** Restores the times at which a stream's consumers were last seen and active, which no command can set. */
function* backdate(stream: Stream, consumers: readonly ConsumerTimes[]): Steps<void> {
  for (const { group, name, seenMs, activeMs } of consumers) {
    yield requireGroup(stream, group).setTimes(name, seenMs, activeMs);
  }
  stream.save();
}

function* restore(session: Session, args: Args): Steps<Reply> {
  const { rows, db } = session;
  const key = args[1]!;
  const { mayReplace, isAbsolute, use } = parseOptions(args);
  const former = rows.head(db, key)?.type;
  if (former !== undefined && !mayReplace) throw new CommandError("BUSYKEY Target key name already exists.");
  if (parseInteger(args[2]!) < 0) throw new CommandError("ERR Invalid TTL value, must be >= 0");
  const expiry = args[2] === "0"
    ? undefined
    : parseExpiry(session, args, args[2]!, isAbsolute ? TIME_FORMS.pxat : TIME_FORMS.px, true);
  const consumers: ConsumerTimes[] = [];
  const calls = yield* callsFor(session, key, args[3]!, consumers);
  if (expiry?.isPast) {
    deleteKey(session, key);
    return OK;
  }
  yield* runQuietly(session, [
    ["DEL", key],
    ...calls,
    ...expiry ? [["PEXPIREAT", key, `${expiry.atMs}`]] : [],
  ]);
  if (consumers.length > 0) yield* backdate(new Stream(session, key), consumers);
  if (use !== undefined) rows.setUse(db, key, use);
  session.notify("n", "new", db, key);
  session.notify("g", "restore", db, key);
  const restored = rows.head(db, key);
  if (restored !== undefined) notifyOverwrite(session, key, former, restored.type);
  return OK;
}

export const RESTORE_COMMAND: RedisCommand = {
  name: "restore",
  arity: -4,
  flags: ["write", "denyoom"],
  keys: [1, 1, 1],
  supplies: 0,
  group: "generic",
  keySpecs: [KeyRole.Overwrite],
  run: restore,
};
