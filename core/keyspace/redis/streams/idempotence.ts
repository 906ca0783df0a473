/** The options IDMP and IDMPAUTO of XADD, and the commands that go with them: XCFGSET and XIDMPRECORD. */

import type { Args } from "../../protocol/args.ts";
import type { RedisCommand, Session } from "../command.ts";
import { KeyRole } from "../key_specs.ts";
import { noSuchKey, syntaxError } from "../../protocol/errors.ts";
import { parseInteger } from "../../protocol/numbers.ts";
import { OptionCursor } from "../../protocol/options.ts";
import { CommandError, OK, type Reply } from "../../protocol/reply.ts";
import { parseId } from "./ids.ts";
import { type Window, WINDOW_MAX } from "../../serial/window.ts";
import { Producers } from "./producers.ts";
import { Stream } from "./stream.ts";
import { misuse } from "./trim.ts";

/** The producer and the idempotent ID (`iid`) of a message. Without an `iid`, the message's content identifies it. */
export interface Sender {
  readonly producer: string;
  readonly iid: string | undefined;
}

/** Reads the next option of XADD, if it is IDMP or IDMPAUTO. */
export function acceptSender(cursor: OptionCursor, former: Sender | undefined): Sender | undefined {
  const hasIid = cursor.accept("idmp", 2);
  if (!hasIid && !cursor.accept("idmpauto", 1)) return undefined;
  if (former !== undefined) throw misuse("IDMP/IDMPAUTO specified multiple times");
  const producer = cursor.next();
  const iid = hasIid ? cursor.next() : undefined;
  if (producer === "") throw misuse(`${hasIid ? "IDMP" : "IDMPAUTO"} requires a non-empty producer ID`);
  if (iid === "") throw misuse("IDMP requires a non-empty idempotent ID");
  return { producer, iid };
}

function open(session: Session, args: Args): Stream {
  const stream = new Stream(session, args[1]!);
  if (!stream.exists) throw noSuchKey();
  return stream;
}

const SETTINGS: ReadonlyMap<string, { readonly field: keyof Window; readonly unit: string }> = new Map([
  ["IDMP-DURATION", { field: "seconds", unit: "seconds" }],
  ["IDMP-MAXSIZE", { field: "count", unit: "entries" }],
]);

function xcfgset(session: Session, args: Args): Reply {
  const stream = open(session, args);
  const given: { -readonly [field in keyof Window]?: number } = {};
  if (args.length === 2) throw new CommandError("ERR At least one parameter must be specified");
  for (const cursor = new OptionCursor(args, 2); cursor.hasMore;) {
    const name = cursor.next().toUpperCase();
    const text = cursor.next();
    const { field, unit } = SETTINGS.get(name) ?? {};
    if (field === undefined) throw syntaxError();
    if (field in given) throw new CommandError(`ERR ${name} specified multiple times`);
    const value = given[field] = parseInteger(text);
    if (value < 1 || value > WINDOW_MAX[field]) {
      throw new CommandError(`ERR ${name} must be between 1 and ${WINDOW_MAX[field]} ${unit}`);
    }
  }
  const producers = new Producers(stream, session.typeDefaults);
  const window = { ...producers.window, ...given };
  const isUnchanged = window.seconds === producers.window.seconds && window.count === producers.window.count;
  // A window that only the parameters give must be stored, since they may change.
  if (isUnchanged && (producers.areUsed || session.typeDefaults === undefined)) return OK;
  producers.setWindow(window);
  stream.save();
  return OK;
}

function xidmprecord(session: Session, args: Args): Reply {
  const [, , producer = "", iid = "", idText = ""] = args;
  const id = parseId(idText);
  if (producer === "") throw new CommandError("ERR producer ID must be non-empty");
  if (iid === "") throw new CommandError("ERR idempotent ID must be non-empty");
  const stream = open(session, args);
  if (stream.entries.get(id) === undefined) throw new CommandError("ERR No such message in stream");
  const producers = new Producers(stream, session.typeDefaults);
  const known = producers.find(producer, iid);
  if (known === id) return OK;
  if (known !== undefined && !session.isReplay) {
    throw new CommandError("ERR IID already exists for this producer with a different stream ID");
  }
  producers.check(producer, iid);
  producers.add({ producer, iid, id });
  stream.save();
  return OK;
}

const spec = { keys: [1, 1, 1], group: "stream" } as const;

export const STREAM_IDEMPOTENCE_COMMANDS: readonly RedisCommand[] = [
  {
    ...spec,
    name: "xcfgset",
    arity: -2,
    flags: ["write", "fast"],
    keySpecs: [KeyRole.Update],
    run: xcfgset,
  },
  {
    ...spec,
    name: "xidmprecord",
    arity: 5,
    flags: ["write", "denyoom", "fast"],
    keySpecs: [KeyRole.Update],
    run: xidmprecord,
  },
];
