/**
 * Encodes an owner's answer as lines, so that neither side handles a long one in one step. The first line is
 * the JSON of the answer, with an empty array for each list. Each further line is a chunk of one list.
 */

import { assert } from "../../../platform/assert.ts";
import { KvError } from "../../../platform/errors.ts";
import { ChunkedList, type Fuel } from "../../search/engine.ts";
import type { Steps } from "../../steps.ts";
import { type Answer, ANSWER_BYTES_MAX } from "./messages.ts";

const BYTES_PER_FUEL = 128;

/** What precedes a chunk's text in its line: the index of a part, the name of a list in it, and the chunk's count. */
const CHUNK_PREFIX = /^(\d+) (\w+) (\d+) /;

/** The result of one slot. Each of its lists is a {@link ChunkedList}. */
type Part = Record<string, unknown>;

/** Returns the encoded lines of an answer. Throws KvError `too-large` as soon as they exceed the limit. */
export function* encodeAnswer(fuel: Fuel, answer: Answer<object>): Steps<Uint8Array[]> {
  const encoder = new TextEncoder();
  const lines: Uint8Array[] = [];
  let length = 0;
  for (const line of linesOf(answer)) {
    length += line.length;
    if (length > ANSWER_BYTES_MAX) {
      const problem = `the result exceeds the limit of ${ANSWER_BYTES_MAX} bytes`;
      throw new KvError("too-large", `${problem}; use LIMIT or RETURN`);
    }
    lines.push(encoder.encode(`${line}\n`));
    fuel.spend(line.length / BYTES_PER_FUEL);
    yield;
  }
  return lines;
}

function* linesOf(answer: Answer<object>): Iterable<string> {
  if (answer.outcome !== "done") return yield JSON.stringify(answer);
  yield JSON.stringify({ ...answer, parts: answer.parts.map(withEmptyLists) });
  for (const [index, part] of answer.parts.entries()) {
    for (const [name, value] of Object.entries(part)) {
      if (!(value instanceof ChunkedList)) continue;
      for (const { count, text } of value.chunks()) yield `${index} ${name} ${count} ${text}`;
    }
  }
}

function withEmptyLists(part: object): object {
  return Object.fromEntries(
    Object.entries(part).map(([name, value]) => [name, value instanceof ChunkedList ? [] : value]),
  );
}

/**
 * Decodes answers that follow each other. Their bytes may be cut into pieces anywhere. Reading their lists later spends
 * the same `fuel`.
 */
export function* decodeAnswers<R>(fuel: Fuel, pieces: readonly Uint8Array[]): Steps<Answer<R>[]> {
  const answers: Answer<Part>[] = [];
  const decoder = new TextDecoder();
  let begun = "";
  for (const piece of pieces) {
    const lines = decoder.decode(piece, { stream: true }).split("\n");
    lines[0] = begun + lines[0];
    begun = lines.pop()!;
    for (const line of lines) {
      if (line.startsWith("{")) answers.push(parseFirstLine(fuel, line));
      else extend(answers.at(-1), line);
      fuel.spend(line.length / BYTES_PER_FUEL);
      yield;
    }
  }
  assert(begun === "", "an answer ends with a whole line");
  return answers as Answer<R>[];
}

function parseFirstLine(fuel: Fuel, line: string): Answer<Part> {
  const answer: Answer<Part> = JSON.parse(line);
  for (const part of answer.outcome === "done" ? answer.parts : []) {
    for (const name in part) if (Array.isArray(part[name])) part[name] = new ChunkedList(fuel);
  }
  return answer;
}

function extend(answer: Answer<Part> | undefined, line: string): void {
  assert(answer?.outcome === "done", "only an answer with parts is continued");
  const [prefix = "", index, name = "", count] = CHUNK_PREFIX.exec(line) ?? [];
  const list = answer.parts[Number(index)]?.[name];
  if (!(list instanceof ChunkedList)) {
    throw new KvError("invalid", "an owner's answer about an index is malformed");
  }
  list.pushChunk({ count: Number(count), text: line.slice(prefix.length) });
}
