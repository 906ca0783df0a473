/** The commands that say something about each match of a path, such as its type or its length. */

import { areEqual } from "../../json/compare.ts";
import type { JsonDocument } from "../../json/document.ts";
import { parse } from "../../json/parser.ts";
import { JsonPath } from "../../json/path.ts";
import { type Json, JsonError, type Kind, kindOf, nameOf, unquoted } from "../../json/text.ts";
import { asSteps, type Steps } from "../../steps.ts";
import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { wrongArity } from "../../protocol/errors.ts";
import { parseInteger } from "../../protocol/numbers.ts";
import type { Reply } from "../../protocol/reply.ts";
import { type JsonKey, missingKey, missingPath, openJson } from "./key.ts";
import { expanded } from "./replies.ts";

const ANSWER_FUEL = 0.25;

/**
 * Describes a read-only JSON command such as JSON.STRLEN: how it answers for a matched value, and how it fails. With
 * JSONPath it replies for each match, and with a legacy path for the first.
 */
interface Question {
  /**
   * The type of value that the command is for, or undefined for all types. With JSONPath, a value of another type gives
   * null.
   */
  readonly kind?: Kind;
  readonly answer: (document: JsonDocument, value: Json) => Reply | Steps<Reply>;
  /** The reply or the error if a legacy path has no match. Null is also the reply for a malformed one. */
  readonly ifNoMatch: () => Reply | JsonError;
  /** The error if the first match of a legacy path has another type. */
  readonly ifOtherKind?: () => JsonError;
  /** The reply or the error if the key does not exist. */
  readonly ifNoKey: (path: JsonPath) => Reply | JsonError;
}

function replyOrThrow(result: Reply | JsonError): Reply {
  if (result instanceof JsonError) throw result;
  return result;
}

function* ask(json: JsonKey | undefined, path: JsonPath, question: Question): Steps<Reply> {
  if (json === undefined) return replyOrThrow(question.ifNoKey(path));
  if (path.isLegacy && !path.isWellFormed(json.session) && question.ifNoMatch() === null) return null;
  const { document } = json;
  const replies: Reply[] = [];
  for (const { value } of yield* json.select(path, path.isLegacy ? 1 : Infinity)) {
    const fits = question.kind === undefined || question.kind === kindOf(value);
    if (!fits && path.isLegacy) throw question.ifOtherKind?.() ?? otherKind(question.kind!, value);
    replies.push(fits ? yield* asSteps(question.answer(document, value)) : null);
    if (document.pace.isDueAfter(ANSWER_FUEL)) yield;
  }
  if (!path.isLegacy) return replies;
  return replies.length === 0 ? replyOrThrow(question.ifNoMatch()) : replies[0]!;
}

/** The error for a value that is not of the type that the command needs. */
export function otherKind(expected: Kind, value: Json): JsonError {
  return new JsonError(
    `WRONGTYPE wrong type of path value - expected ${expected} but found ${kindOf(value)}`,
  );
}

/** Builds the handler of a read-only JSON command, such as JSON.STRLEN, that takes a key and an optional path. */
function asking(question: Question): (session: Session, args: Args) => Steps<Reply> {
  return (session, args) => ask(openJson(session, args[1]!), new JsonPath(args[2]), question);
}

const nullIfLegacy = (path: JsonPath) => path.isLegacy ? null : missingKey();
const lengthOf = (document: JsonDocument, value: Json) => document.open(value).length;

export const strlen = asking({
  kind: "string",
  answer: (document, value) => document.lengthOf(value),
  ifNoMatch: missingPath,
  ifNoKey: nullIfLegacy,
});

export const arrlen = asking({
  kind: "array",
  answer: lengthOf,
  ifNoMatch: missingPath,
  ifOtherKind: () => missingPath("not an array"),
  ifNoKey: nullIfLegacy,
});

export const objlen = asking({
  kind: "object",
  answer: lengthOf,
  ifNoMatch: () => null,
  ifNoKey: (path) => path.isLegacy ? null : missingPath("not an object"),
});

export const objkeys = asking({
  kind: "object",
  answer: namesOf,
  ifNoMatch: () => null,
  ifOtherKind: () => missingPath("not an object"),
  ifNoKey: nullIfLegacy,
});

function* namesOf(document: JsonDocument, value: Json): Steps<Reply> {
  const object = document.open(value);
  const names: string[] = [];
  for (const member of object.items(0, object.length)) {
    names.push(unquoted(nameOf(member)));
    if (document.pace.isDueAfter(ANSWER_FUEL)) yield;
  }
  return names;
}

export const resp = asking({
  answer: (document, value) => expanded(document, value, "resp"),
  ifNoMatch: missingPath,
  ifNoKey: () => null,
});

const typeOf = asking({ answer: (_, value) => kindOf(value), ifNoMatch: () => null, ifNoKey: () => null });

/** JSON.TYPE. In RESP3 the reply has one more array around it. */
export function* type(session: Session, args: Args): Steps<Reply> {
  const reply = yield* typeOf(session, args);
  return session.protocol === 3 ? [reply] : reply;
}

/** JSON.DEBUG MEMORY. It reports the length of a value's text, which is about what kv stores. */
export function memory(session: Session, args: Args): Steps<Reply> {
  return ask(openJson(session, args[2]!), new JsonPath(args[3]), {
    answer: textBytesOf,
    ifNoMatch: missingPath,
    ifNoKey: (path) => path.isLegacy ? 0 : [],
  });
}

function* textBytesOf(document: JsonDocument, value: Json): Steps<Reply> {
  let bytes = 0;
  yield* document.print(value, { add: (part) => void (bytes += part.length) });
  return bytes;
}

/** JSON.ARRINDEX. */
export function* arrindex(session: Session, args: Args): Steps<Reply> {
  if (args.length > 6) throw wrongArity("json.arrindex");
  const start = parseInteger(args[4] ?? "0");
  const end = parseInteger(args[5] ?? "0");
  const json = openJson(session, args[1]!);
  const { text } = yield* parse(session, args[3]!, "redis");
  return yield* ask(json, new JsonPath(args[2]), {
    kind: "array",
    answer: (document, array) => indexOf(document, array, text, start, end),
    ifNoMatch: missingPath,
    ifNoKey: () => missingPath(),
  });
}

/**
 * Returns the first index of `sought` in an array, or -1. A start beyond the array means its last element, and an end
 * of 0 the array's end.
 */
function* indexOf(
  document: JsonDocument,
  value: Json,
  sought: string,
  start: number,
  end: number,
): Steps<Reply> {
  const array = document.open(value);
  const { length } = array;
  let index = Math.max(0, start < 0 ? length + start : Math.min(start, length - 1));
  const to = end <= 0 ? Math.max(0, length + end) : Math.min(end, length);
  for (const element of array.items(index, to)) {
    if (yield* areEqual(document, element, sought, "by-type")) return index;
    index++;
  }
  return -1;
}
