/** JSON.GET and JSON.MGET, which return values as text. */

import { checkReplyBytes } from "../../context.ts";
import { TextBuilder } from "../../json/document.ts";
import { laidOut, type Layout } from "../../json/layout.ts";
import { checkUtf8, JsonPath } from "../../json/path.ts";
import { quoted } from "../../json/text.ts";
import { RowType } from "../../rows.ts";
import type { Steps } from "../../steps.ts";
import { readAllDrafts } from "../access.ts";
import type { Args } from "../../protocol/args.ts";
import type { Session } from "../command.ts";
import { wrongArity } from "../../protocol/errors.ts";
import { OptionCursor } from "../../protocol/options.ts";
import type { Reply } from "../../protocol/reply.ts";
import { inBrackets, JsonKey, missingPath, openJson, readJsonRow, shortTextIn } from "./key.ts";
import { expanded, formatNeedsResp3, parseReplyFormat, type ReplyFormat, staysText } from "./replies.ts";

const MATCH_FUEL = 0.125;
const COPIED_BYTES_PER_FUEL = 512;
/** The approximate fuel for one path or option, until the paths are known to be distinct. */
const WORD_FUEL = 0.75;

interface GetOptions extends Layout {
  format: ReplyFormat;
  readonly paths: JsonPath[];
}

/** Whether a call of JSON.GET asks for the whole document, without options. */
export function readsWhole(args: Args): boolean {
  if (args.length === 2) return true;
  return args.length === 3 && (args[2] === "$" || args[2] === ".");
}

/** JSON.GET. A whole small document is returned as it is stored. */
export function get(session: Session, args: Args): Reply | Steps<Reply> {
  if (readsWhole(args)) {
    const row = readJsonRow(session, args[1]!);
    if (row === undefined) return null;
    const text = shortTextIn(row);
    if (text !== undefined) return args[2] === "$" ? inBrackets(text) : text;
    return getPaths(new JsonKey(session, args[1]!, row), parseOptions(session, args));
  }
  const options = parseOptions(session, args);
  const json = openJson(session, args[1]!);
  return json === undefined ? null : getPaths(json, options);
}

function parseOptions(session: Session, args: Args): GetOptions {
  const options: GetOptions = { indent: "", newline: "", space: "", format: "STRING", paths: [] };
  for (const cursor = new OptionCursor(args, 2); cursor.hasMore;) {
    session.spend(WORD_FUEL);
    const name = cursor.peek();
    const word = cursor.next();
    const isLayout = name === "indent" || name === "newline" || name === "space";
    if (name === "format" && session.protocol === 2 && options.paths.length === 0) throw formatNeedsResp3();
    if ((isLayout || name === "format") && !cursor.hasMore) throw wrongArity("json.get");
    if (isLayout) options[name] = cursor.next();
    else if (name === "format") options.format = parseReplyFormat(cursor.next(), "STRINGS");
    else if (name !== "noescape") options.paths.push(new JsonPath(word));
  }
  if (options.paths.length === 0) options.paths.push(new JsonPath());
  return options;
}

function* getPaths(json: JsonKey, options: GetOptions): Steps<Reply> {
  const { paths, format } = options;
  if (format !== "STRING" && json.session.protocol === 3) return yield* getExpanded(json, options);
  const builder = new TextBuilder(json.session);
  const isLegacy = paths.every((path) => path.isLegacy);
  if (paths.length === 1) yield* printMatches(json, paths[0]!, isLegacy, builder);
  else {
    // Several paths give an object, in which Redis leaves out a malformed one.
    const named = new Map(paths.map((path) => [path.text, path]));
    builder.add("{");
    let separator = "";
    for (const path of named.values()) {
      checkUtf8(path.text);
      if (!path.isWellFormed(json.session)) continue;
      builder.add(`${separator}${quoted(path.text)}:`);
      yield* printMatches(json, path, isLegacy, builder);
      separator = ",";
    }
    builder.add("}");
  }
  return yield* laidOut(json.document, builder.text, options);
}

/** Prints an array of all matches, or in the legacy dialect the first match. */
function* printMatches(json: JsonKey, path: JsonPath, isLegacy: boolean, builder: TextBuilder): Steps<void> {
  const { document } = json;
  const matches = yield* json.select(path, isLegacy ? 1 : Infinity);
  if (isLegacy && matches.length === 0) throw missingPath();
  if (!isLegacy) builder.add("[");
  for (let i = 0; i < matches.length; i++) {
    const { value } = matches[i]!;
    if (i > 0) builder.add(",");
    yield* document.print(value, builder);
    if (document.pace.isDueAfter(MATCH_FUEL + value.length / COPIED_BYTES_PER_FUEL)) yield;
  }
  if (!isLegacy) builder.add("]");
}

/**
 * Builds the reply of JSON.GET with `FORMAT EXPAND` or `EXPAND1`: for each path, an array of the values that it
 * matches.
 */
function* getExpanded(json: JsonKey, options: GetOptions): Steps<Reply> {
  const { document, session } = json;
  const replies: Reply[] = [];
  for (const path of options.paths) {
    const values: Reply[] = [];
    for (const { value } of path.isWellFormed(session) ? yield* json.select(path) : []) {
      const isText = options.format === "EXPAND1" && staysText(value);
      if (isText) values.push(yield* laidOut(document, yield* document.textOf(value), options));
      else values.push(yield* expanded(document, value, "expand"));
    }
    replies.push(values);
  }
  return replies;
}

/** JSON.MGET. A key of another type, a malformed path and a legacy path without a match all give null. */
export function* mget(session: Session, args: Args): Steps<Reply> {
  const keys = args.slice(1, -1);
  const path = new JsonPath(args.at(-1));
  const rows = yield* readAllDrafts(session, keys);
  if (!path.isWellFormed(session)) return keys.map(() => null);
  const texts: (string | Uint8Array | null)[] = [];
  let bytes = 0;
  for (const [i, row] of rows.entries()) {
    let text: string | Uint8Array | null = null;
    if (row?.type === RowType.Json) {
      const whole = path.isRoot ? shortTextIn(row) : undefined;
      if (whole === undefined) text = yield* textOrNull(new JsonKey(session, keys[i]!, row), path);
      else text = path.isLegacy ? whole : inBrackets(whole);
    }
    checkReplyBytes(session, bytes += text?.length ?? 0);
    texts.push(text);
    yield;
  }
  return texts;
}

function* textOrNull(json: JsonKey, path: JsonPath): Steps<string | null> {
  if (path.isLegacy) {
    const [first] = yield* json.select(path, 1);
    return first === undefined ? null : yield* json.document.textOf(first.value);
  }
  const builder = new TextBuilder(json.session);
  yield* printMatches(json, path, false, builder);
  return builder.text;
}
