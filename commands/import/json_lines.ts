/** Reads the lines of `kv export`, also as people and other programs write them. */

import { PART_FIELDS } from "../../core/bulk/collections/json.ts";
import { ContentParser, type LineContent } from "../../core/bulk/content.ts";
import { type Entry, expiryOf } from "../../core/bulk/entry.ts";
import { MarkCounter } from "../../core/bulk/export_marks.ts";
import { bytesField, FieldError, type Fields, fromLine, integerField } from "../../core/bulk/json.ts";
import type { Scope } from "../../core/bulk/listing.ts";
import { sourceKeyOf } from "../../core/bulk/load.ts";
import { checkMayReplace } from "../../core/bulk/selection.ts";
import type { SourceKey } from "../../core/bulk/source.ts";
import { DATABASES_MAX } from "../../core/platform/spaces.ts";
import { UsageError } from "../framework/command.ts";
import { ifExists } from "../../core/host/if_exists.ts";
import type { Io } from "../framework/io.ts";
import { rowName } from "../../core/keyspace/rows.ts";
import { readBinary } from "../../core/platform/bytes.ts";
import { messageOf, quietly } from "../../core/platform/errors.ts";
import { excerpt } from "../../core/platform/text.ts";
import { type Line, lineBatches } from "../../core/platform/text_input.ts";
import { REDIS_SIGNATURE_BYTES, redisFileAdvice } from "../../core/bulk/redis_files.ts";
import { systemClock } from "../../core/platform/system.ts";
import { openNameless } from "../../core/platform/disk.ts";

/** The error for a wrong line of the input. All entries before that line have been yielded. */
export class InputError extends Error {
  override name = "InputError";
}

/**
 * The fields that a line may have without a warning. `kv list --output json` prints "version", which a put cannot set.
 */
const KNOWN_FIELDS = new Set(["db", "key", "keyBase64", "value", "valueBase64", "ttlMs", "version"]);
/**
 * Matches the names of unknown fields that look like a TTL. They are errors, since ignoring one would keep a key that
 * was meant to expire.
 */
const LOOKS_LIKE_TTL =
  /^p?ttl|ttl$|expir|^exp$|^[ep]x(at)?$|^lease|^maxage|^timetolive|^timeout|^lifetime|^validuntil/;
const BLANK_OR_COMMENT = /^\s*(#|\/\/|$)/;
/** Matches the start of a file that may hold JSON lines, in any text encoding. */
const MAY_BE_LINES = /^[\s\0\xbb-\xff]{0,4}[\s{#/]/;
const IGNORED_FIELDS_NAMED_MAX = 10;

/** Reads the lines of a file in batches. The path "-" means standard input. */
export function linesAt(path: string, io: Io): AsyncIterable<Line[]> {
  if (path === "-") {
    if (io.stdinIsTerminal) io.err("reading JSON lines from the terminal; Ctrl-D ends the input");
    return linesOf(io.stdin(), "standard input");
  }
  // The path may be a URL without its scheme, and hold a password.
  const mayBeUrl = /[@:]/.test(path);
  const found = mayBeUrl ? quietly(() => Deno.statSync(path)) : ifExists(path, Deno.statSync);
  if (found === undefined) {
    const name = mayBeUrl ? "the argument is not a file" : `there is no file ${excerpt(path)}`;
    throw new UsageError(`${name}. Give a file of kv export, redis://HOST:PORT or etcd://HOST:PORT`);
  }
  if (found.isDirectory) {
    throw new UsageError(
      `${path} is a directory without a manifest. Give a file of kv export, or Redis' dump.rdb, appendonly.aof or appendonlydir`,
    );
  }
  if (found.isFile && found.size === 0 && /\.rdb$/i.test(path)) {
    throw new UsageError(`${path} is empty, which no RDB file is. Save or copy it again`);
  }
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield* (await Deno.open(path)).readable;
  }
  return linesOf(chunks(), path);
}

function linesOf(chunks: AsyncIterable<Uint8Array>, name: string): AsyncIterable<Line[]> {
  async function* checked(): AsyncGenerator<Uint8Array> {
    let start = "";
    for await (const chunk of chunks) {
      start += readBinary(chunk.subarray(0, REDIS_SIGNATURE_BYTES - start.length));
      const advice = redisFileAdvice(start) ?? unreadableAdvice(name, start);
      if (advice !== undefined) throw new Error(`${name} is ${advice}`);
      yield chunk;
    }
  }
  return lineBatches(checked(), name);
}

/**
 * Says what is wrong with a file that has the extension of a Redis file, but begins neither as one nor as JSON lines.
 * Returns undefined for other files.
 */
function unreadableAdvice(name: string, start: string): string | undefined {
  if (!/\.(rdb|aof)(\.\w+)?$/i.test(name) || MAY_BE_LINES.test(start)) return undefined;
  return start.startsWith("\x1f\x8b")
    ? "compressed: unpack it with gunzip first"
    : "damaged at its start, or compressed: it has no header of Redis";
}

/**
 * Yields the key of each line that is not blank or a comment.
 *
 * @param replaced the scope in which the keys that the input lacks will be deleted, if there is one
 * @throws InputError
 */
export async function* entriesOf(
  batches: AsyncIterable<Line[]>,
  io: Pick<Io, "err">,
  replaced: Scope | undefined,
): AsyncGenerator<SourceKey[]> {
  const ignored = new Set<string>();
  const marks = new MarkCounter();
  using contents = new ContentParser(openNameless, systemClock);
  let entries: SourceKey[] = [];
  try {
    for await (const lines of batches) {
      for (const line of lines) {
        if (BLANK_OR_COMMENT.test(line.text())) continue;
        const selection = marks.add(line.text());
        if (replaced !== undefined) checkMayReplace(selection, replaced);
        const ignore = (name: string) => {
          if (ignored.has(name) || ignored.size === IGNORED_FIELDS_NAMED_MAX) return;
          ignored.add(name);
          io.err(`warning: ${line.place}: the field "${name}" is ignored, here and in later lines`);
        };
        const found = fromLine(line, (fields) => entryOf(fields, contents, ignore));
        if (found === undefined) continue;
        const entry = { ...sourceKeyOf(found), place: () => line.place };
        entries.push(entry);
        if (found.further === undefined) continue;
        yield entries.splice(0);
        for (const content of found.further) yield [{ ...entry, ...content }];
      }
      yield entries;
      entries = [];
    }
    if (contents.unfinished !== undefined) {
      throw new Error(`the input is cut off: its last line ${contents.unfinished}`);
    }
    checkWhole(marks, replaced !== undefined);
  } catch (cause) {
    yield entries;
    throw new InputError(messageOf(cause), { cause });
  }
}

/** Throws if the input has only a part of an export. No failure loses the first line, so that counts only for deletes. */
function checkWhole({ missing }: MarkCounter, replaces: boolean): void {
  if (missing === undefined || (missing === "first" && !replaces)) return;
  throw new Error(
    `the input is cut off: it lacks the ${missing} line of its export${
      replaces ? ", so nothing was deleted" : ""
    }. ` +
      "Export again. If you have left lines out on purpose, let sed 's/ *}$/}/' remove the export's marks",
  );
}

function entryOf(
  fields: Fields,
  contents: ContentParser,
  ignore: (name: string) => void,
): Entry & LineContent | undefined {
  if ("kvBackup" in fields) {
    throw new FieldError("this is an uncompressed backup. kv restore reads the original");
  }
  const key = bytesField(fields, "key");
  const space = (fields["db"] ?? undefined) === undefined
    ? 0
    : integerField(fields, "db", 0, DATABASES_MAX - 1);
  const content = contents.parse(fields, rowName(space, readBinary(key)));
  if (content === undefined) return undefined;
  const { value, part } = content;
  const stringBytes = part === undefined ? value.length : part.stringBytes;
  for (const name in fields) {
    if (KNOWN_FIELDS.has(name) || (name === "type" && fields[name] === "string")) continue;
    if (
      stringBytes !== undefined ? name === "long" && fields[name] === stringBytes : PART_FIELDS.includes(name)
    ) {
      continue;
    }
    const shown = excerpt(name);
    if (fields[name] === null || !LOOKS_LIKE_TTL.test(name.toLowerCase().replaceAll(/[-_ ]/g, ""))) {
      ignore(shown);
    } else {
      throw new FieldError(
        `the field "${shown}" is unknown. A TTL goes in "ttlMs", in milliseconds from now`,
      );
    }
  }
  const ttlMs = fields["ttlMs"] ?? undefined;
  if (ttlMs === undefined || (typeof ttlMs === "number" && ttlMs > 0)) {
    return { space, key, ...content, expiresMs: expiryOf(ttlMs, systemClock) };
  }
  if (typeof ttlMs === "string") throw new FieldError('"ttlMs" is a string. Write a number, without quotes');
  throw new FieldError('"ttlMs" is not a number above 0. Leave it out for a key that does not expire');
}
