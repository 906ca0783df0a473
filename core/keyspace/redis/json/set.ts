/** The commands that store, merge and delete whole values: JSON.SET, JSON.MSET, JSON.MERGE, JSON.DEL and JSON.CLEAR. */

import { MODULE_EVENTS } from "../collection.ts";
import { readBinary } from "../../../platform/bytes.ts";
import { deletesEmptied, roundingOf } from "../../json/dialect.ts";
import {
  type Editor,
  type Location,
  locationOf,
  locationsOf,
  outermost,
  type Targets,
} from "../../json/editor.ts";
import { narrowed, type Width, WIDTHS } from "../../json/narrow.ts";
import { DEPTH_MAX, parse, type Parsed, parseShort, STEP_BYTES } from "../../json/parser.ts";
import { isStatic, JsonPath } from "../../json/path.ts";
import type { Rounding } from "../../json/rounding.ts";
import { select } from "../../json/select.ts";
import { isContainer, isNumber, type Json, JsonError, kindOf } from "../../json/text.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { discardPages, readAllDrafts } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { syntaxError, wrongArity } from "../../protocol/errors.ts";
import { OptionCursor } from "../../protocol/options.ts";
import { OK, type Reply } from "../../protocol/reply.ts";
import {
  isShortText,
  type JsonKey,
  missingPath,
  openExisting,
  openJson,
  otherType,
  storeJsonText,
  storeShortText,
} from "./key.ts";
import { clearAsValkey, mergeAsValkey, targetsInValkey } from "./valkey.ts";

type Condition = "nx" | "xx" | undefined;

const NO_TARGETS: Targets = { locations: [] };

interface SetOptions {
  readonly condition?: Condition;
  /** The width to which arrays of floats are rounded. */
  readonly width?: Width | undefined;
  /** The option EXACT, which Redis lacks, selects `nearest`. kv's tools copy documents with it. */
  readonly rounding: Rounding;
}

const NO_OPTIONS: SetOptions = { rounding: "redis" };

/** JSON.SET. A whole small document goes from the parser straight into the key's row. */
export function set(session: Session, args: Args): Reply | Steps<Reply> {
  const key = args[1]!;
  const path = args[2]!;
  const source = args[3]!;
  const options = args.length === 4 && !session.isReplay ? NO_OPTIONS : parseOptions(session, args, "set");
  const head = session.rows.head(session.db, key);
  if (head !== undefined && head.type !== RowType.Json) throw otherType();
  const isRoot = path === "$" || path === ".";
  if (!isRoot) return setBelowRoot(session, key, new JsonPath(path), source, options);
  const applies = options.condition !== (head === undefined ? "xx" : "nx");
  const takesSteps = source.length > STEP_BYTES || options.width !== undefined;
  if (takesSteps) return setRootInSteps(session, key, parseValue(session, source, options), applies);
  const text = parseShort(session, source, options.rounding);
  if (!applies) return null;
  if (!isShortText(session, text.length)) return setRoot(session, key, readBinary(text), "json.set");
  storeShortText(session, key, text, head?.expiresAtMs ?? 0);
  session.notify(MODULE_EVENTS, "json.set", session.db, key);
  return OK;
}

function parseOptions(session: Session, args: Args, command: "set" | "merge"): SetOptions {
  let condition: Condition;
  let width: Width | undefined;
  let rounding = roundingOf(session.jsonDialect);
  for (const cursor = new OptionCursor(args, 4); cursor.hasMore;) {
    const name = cursor.nextName();
    if (name === "format") {
      if (!["JSON", "STRING"].includes(cursor.next())) throw new JsonError("ERR wrong format");
    } else if (command === "merge") throw syntaxError();
    else if (name === "exact") rounding = "nearest";
    else if (name === "fpha") width = parseWidth(cursor.next());
    else if ((name === "nx" || name === "xx") && condition === undefined) condition = name;
    else throw syntaxError();
  }
  return { condition, width, rounding };
}

function parseWidth(word: string): Width {
  const width = WIDTHS.find((each) => each === word.toUpperCase());
  if (width === undefined) throw new JsonError(`ERR invalid FPHA type: use one of ${WIDTHS.join(", ")}`);
  return width;
}

function* parseValue(session: Session, source: string, { width, rounding }: SetOptions): Steps<Parsed> {
  const { text, depth } = yield* parse(session, source, rounding);
  return { text: width === undefined ? text : yield* narrowed(session, text, width), depth };
}

function* setRootInSteps(
  session: Session,
  key: string,
  parsing: Steps<Parsed>,
  applies: boolean,
): Steps<Reply> {
  const { text } = yield* parsing;
  return applies ? yield* setRoot(session, key, text, "json.set") : null;
}

/** Replaces or creates a whole document. Its TTL stays. */
function* setRoot(session: Session, key: string, text: string, event: string): Steps<Reply> {
  yield* storeJsonText(session, key, text, session.rows.head(session.db, key)?.expiresAtMs ?? 0);
  session.notify(MODULE_EVENTS, event, session.db, key);
  return OK;
}

function* setBelowRoot(
  session: Session,
  key: string,
  path: JsonPath,
  source: string,
  options: SetOptions,
): Steps<Reply> {
  const { condition } = options;
  const json = openJson(session, key);
  const value = yield* parseValue(session, source, options);
  if (json === undefined && condition === "xx") return null;
  if (json === undefined) throw notAtRoot();
  const targets = yield* targetsOfSet(json, path, condition);
  checkTargets(targets, value);
  return yield* json.edit("json.set", (editor) => setTargets(editor, targets, value.text));
}

/**
 * Finds where a value that is set at this path goes. A path that matches nothing adds a member, if it names exactly one
 * place.
 */
function* targetsOf(json: JsonKey, path: JsonPath, condition: Condition): Steps<Targets> {
  const matches = yield* json.select(path);
  if (matches.length > 0 && condition !== "nx") {
    return { locations: yield* locationsOf(json.document, matches) };
  }
  if (condition === "xx") return NO_TARGETS;
  const steps = path.steps(json.session);
  if (!isStatic(steps)) throw new JsonError("Err wrong static path");
  if (matches.length > 0) return NO_TARGETS;
  const last = steps.at(-1);
  if (last?.type !== "names") throw new JsonError("ERR array index out of range");
  const parents = yield* select(json.document, steps.slice(0, -1));
  return { locations: yield* locationsOf(json.document, parents), name: last.names[0]! };
}

function targetsOfSet(json: JsonKey, path: JsonPath, condition: Condition): Steps<Targets> {
  return json.session.jsonDialect === "valkey-json"
    ? targetsInValkey(json, path)
    : targetsOf(json, path, condition);
}

function checkTargets({ locations, name }: Targets, { depth }: Parsed): void {
  for (const location of locations) {
    checkDepth(location.length + (name === undefined ? 0 : 1) + depth);
  }
}

/** Refuses to nest this many arrays and objects, if the document's text could then not be parsed again. */
export function checkDepth(depth: number): void {
  if (depth <= DEPTH_MAX) return;
  throw new JsonError(
    `ERR recursion limit exceeded: a document nests at most ${DEPTH_MAX} arrays and objects`,
  );
}

function* setTargets(editor: Editor, { locations, name, overwrites }: Targets, text: string): Steps<Reply> {
  for (const location of outermost(editor.document, locations)) {
    if (name === undefined) yield* editor.replace(location, text);
    else if ((yield* editor.add(location, name, text)) === "skipped" && overwrites) {
      yield* editor.replace([...location, name], text);
    }
  }
  return editor.isChanged ? OK : null;
}

function notAtRoot(): JsonError {
  return new JsonError("ERR new objects must be created at the root");
}

/** JSON.MSET. It resolves all paths and checks all values before its first write. */
export function* mset(session: Session, args: Args): Steps<Reply> {
  if (args.length % 3 !== 1) throw wrongArity("json.mset");
  yield* readAllDrafts(session, args.filter((_, i) => i % 3 === 1));
  if (session.jsonDialect === "valkey-json" && args.length > 4) {
    // In Valkey, a path sees the writes before it.
    for (let i = 1; i < args.length; i += 3) yield* mset(session, [args[0]!, ...args.slice(i, i + 3)]);
    return OK;
  }
  const writes: { key: string; targets: Targets | undefined; text: string }[] = [];
  for (let i = 1; i < args.length; i += 3) {
    const key = args[i]!;
    const path = new JsonPath(args[i + 1]);
    const json = openJson(session, key);
    if (json === undefined && !path.isRoot) throw notAtRoot();
    const targets = path.isRoot ? undefined : yield* targetsOfSet(json!, path, undefined);
    const value = yield* parse(session, args[i + 2]!, roundingOf(session.jsonDialect));
    checkTargets(targets ?? NO_TARGETS, value);
    writes.push({ key, targets, text: value.text });
    yield;
  }
  for (const { key, targets, text } of writes) {
    if (targets === undefined) yield* setRoot(session, key, text, "json.mset");
    else yield* openExisting(session, key).edit("json.mset", (editor) => setTargets(editor, targets, text));
    yield;
  }
  return OK;
}

/** JSON.MERGE. A patch that creates a key or a member is stored as it is, with its nulls. */
export function* merge(session: Session, args: Args): Steps<Reply> {
  const key = args[1]!;
  const path = new JsonPath(args[2]);
  parseOptions(session, args, "merge");
  const json = openJson(session, key);
  const patch = yield* parse(session, args[3]!, roundingOf(session.jsonDialect));
  if (json === undefined && !path.isRoot) throw notAtRoot();
  if (json === undefined) return yield* setRoot(session, key, patch.text, "json.merge");
  const targets = yield* targetsOfSet(json, path, undefined);
  checkTargets(targets, patch);
  if (session.jsonDialect === "valkey-json") {
    yield* json.edit("json.merge", (editor) => mergeAsValkey(editor, targets, patch.text));
    return OK;
  }
  return yield* json.edit("json.merge", (editor) => mergeTargets(editor, targets, patch.text));
}

function* mergeTargets(editor: Editor, targets: Targets, patch: string): Steps<Reply> {
  if (targets.name !== undefined) return yield* setTargets(editor, targets, patch);
  for (const location of targets.locations) yield* editor.merge(location, patch);
  return editor.isChanged ? OK : null;
}

/** JSON.DEL and JSON.FORGET. Deleting the last member or element of the root deletes the key, as in Redis 8. */
export function* del(session: Session, args: Args): Steps<Reply> {
  const key = args[1]!;
  const path = new JsonPath(args[2]);
  const json = openJson(session, key);
  if (json === undefined) return 0;
  let deleted = 1;
  if (!path.isRoot) {
    const { document } = json;
    // A filter of Valkey can match the root, which then stays.
    const matches = (yield* json.select(path)).filter(({ parent }) => parent !== undefined);
    const locations = outermost(document, yield* locationsOf(document, matches));
    deleted = yield* json.edit("json.del", (editor) => removeAll(editor, locations));
    const isEmptied = deleted > 0 && document.open(document.root).length === 0;
    if (!isEmptied || !deletesEmptied(session.jsonDialect)) return deleted;
  }
  discardPages(session, key, session.db);
  session.rows.write(session.db, key, undefined);
  if (path.isRoot) session.notify(MODULE_EVENTS, "json.del", session.db, key);
  return deleted;
}

function* removeAll(editor: Editor, locations: readonly Location[]): Steps<number> {
  let removed = 0;
  for (const location of locations) {
    if ((yield* editor.remove(location)) === "removed") removed++;
  }
  return removed;
}

/** JSON.CLEAR empties containers, and sets numbers to 0. It counts those that were not so already. */
export function* clear(session: Session, args: Args): Steps<Reply> {
  const json = openExisting(session, args[1]!);
  const { document } = json;
  if (session.jsonDialect === "valkey-json") {
    const matched = yield* locationsOf(document, yield* json.select(new JsonPath(args[2])));
    return yield* json.edit("json.clear", (editor) => clearAsValkey(editor, outermost(document, matched)));
  }
  const locations: Location[] = [];
  for (const match of yield* json.select(new JsonPath(args[2]))) {
    const { value } = match;
    const isFilled = isContainer(value)
      ? document.open(value).length > 0
      : isNumber(value) && Number(value) !== 0;
    if (isFilled) locations.push(yield* locationOf(document, match));
    if (document.pace.isDueAfter(0)) yield;
  }
  return yield* json.edit("json.clear", (editor) => clearAll(editor, locations));
}

function* clearAll(editor: Editor, locations: readonly Location[]): Steps<number> {
  for (const location of locations) {
    const value = yield* editor.get(location);
    if (value === undefined) throw missingPath();
    yield* editor.replace(location, emptied(value));
  }
  return locations.length;
}

function emptied(value: Json): string {
  if (isNumber(value)) return "0";
  return kindOf(value) === "object" ? "{}" : "[]";
}
