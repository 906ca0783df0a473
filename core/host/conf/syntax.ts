/** Reads and writes directives in Redis' syntax, with their includes. */

import { globSync } from "node:fs";
import { resolve } from "node:path";
import { splitInline } from "../../frontend/parser.ts";
import { bytesFromBinary, bytesFromText, readBinary } from "../../platform/bytes.ts";
import { KvError, messageOf, quietly } from "../../platform/errors.ts";
import { utf8 } from "../../platform/text.ts";
import { fileLines, type Line } from "../../platform/text_input.ts";

export const COMMAND_LINE = "the command line";
const INCLUDES_MAX = 32;

export interface Directive {
  /** The directive's name, in lower case. */
  readonly name: string;
  readonly values: readonly string[];
  /** Where the directive stands: a file and a line, or {@link COMMAND_LINE}. */
  readonly place: string;
  /** The directive's line number, unless it comes from the command line or from an included file. */
  readonly line?: number | undefined;
  /** When the directive's file was last written. Undefined if it does not come from a file. */
  readonly editedAtMs?: number | undefined;
}

/**
 * The Unix time at which the file got its present content on this machine. A copy or a rename keeps the time of the
 * last modification, so this is the time of the last change of its status, or of the link to it. Undefined if unknown.
 */
export function editTimeOf(path: string): number | undefined {
  const times = [Deno.statSync, Deno.lstatSync].flatMap((stat) =>
    quietly(() => stat(path).ctime?.getTime()) ?? []
  );
  return times.length === 0 ? undefined : Math.max(...times);
}

/** The directives of a file and of the files that it includes. */
export function directivesInFile(path: string): Directive[] {
  const reader = new DirectiveReader();
  reader.lines(fileLines(path));
  return reader.directives;
}

/** Formats the words as a line of redis.conf, with quotes and escapes where they need them. */
export function lineOfWords(words: readonly string[]): string {
  const escaped = (character: string) =>
    /["\\]/.test(character)
      ? `\\${character}`
      : `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  const quoted = (word: string) => `"${word.replaceAll(/["\\]|[^ -~\x80-\uffff]/g, escaped)}"`;
  return words.map((word) => /^[!-~]+$/.test(word) && !/["']/.test(word) ? word : quoted(word)).join(" ");
}

/** Collects directives from lines and from words, and follows their includes. */
export class DirectiveReader {
  readonly directives: Directive[] = [];
  /** The directory at which relative paths start. Redis changes its working directory at each `dir`. */
  #directory = ".";
  #depth = 0;

  lines(lines: Iterable<Line>, editedAtMs?: number): void {
    for (const line of lines) {
      if (line.startsWith(/^\s*(#|$)/)) continue;
      this.add(
        wordsOf(line.text(), line.place),
        line.place,
        this.#depth === 0 ? line.number : undefined,
        editedAtMs,
      );
    }
  }

  add([word = "", ...values]: readonly string[], place: string, line?: number, editedAtMs?: number): void {
    const name = word.toLowerCase();
    if (name === "include" && values.length === 1) {
      return this.#include(resolve(this.#directory, values[0]!), place);
    }
    if (name === "dir" && values.length === 1 && values[0] !== "") {
      // On the command line, a path means what it means in the shell.
      values[0] = this.#directory = resolve(place === COMMAND_LINE ? "." : this.#directory, values[0]!);
    }
    this.directives.push({ name, values, place, line, editedAtMs });
  }

  #include(pattern: string, place: string): void {
    if (++this.#depth > INCLUDES_MAX) {
      throw new KvError("invalid", `${place}: the files include each other in a circle`);
    }
    for (const path of /[*?[]/.test(pattern) ? globSync(pattern).sort() : [pattern]) {
      let lines: Line[];
      try {
        lines = [...fileLines(path)];
      } catch (cause) {
        throw new KvError("invalid", `${place}: ${messageOf(cause)}`, {}, { cause });
      }
      this.lines(lines, editTimeOf(path));
    }
    this.#depth--;
  }
}

/** Splits a line into words, by the quoting rules of redis.conf. */
export function wordsOf(text: string, place: string): string[] {
  let words: (string | undefined)[];
  try {
    words = splitInline(readBinary(bytesFromText(text))).map((word) => utf8(bytesFromBinary(word)));
  } catch {
    throw new KvError("invalid", `${place}: its quotes are unbalanced`);
  }
  if (words.every((word) => word !== undefined)) return words;
  const way = "If they are a user's password, give its SHA-256 hash in a user line, as #HASH";
  throw new KvError("invalid", `${place}: its escapes give bytes that are not UTF-8. ${way}`);
}
