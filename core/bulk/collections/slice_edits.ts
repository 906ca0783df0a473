/** Turns the slices of a long string or document into the small writes that build it. */

import { type JsonListener, StreamParser } from "../../keyspace/json/stream_parser.ts";
import { CLOSINGS, JsonError, type Opening, unquoted } from "../../keyspace/json/text.ts";
import { survivesRounding } from "../../keyspace/modules/json.ts";
import { inRuns, type Item, itemOfRecord, type Part } from "../../keyspace/transit/parts.ts";
import { DOCUMENT, isSlice, SLICE_BYTES, sliceIn } from "../../keyspace/transit/slices.ts";
import { KvError, messageOf } from "../../platform/errors.ts";
import { replyKindOf } from "./read.ts";
import type { Entry } from "../entry.ts";
import { keyName } from "../key_list.ts";

/** The most elements that one command appends to an array. */
const APPENDED_ELEMENTS_MAX = 4000;
const ZEROS = "\0".repeat(SLICE_BYTES);
const APPENDS = ["JSON.ARRAPPEND", "JSON.STRAPPEND"];

/** Runs a command on the key that a document will be built under, and rejects if the reply is an error. */
export type Probe = (command: string, ...words: string[]) => Promise<unknown>;

/** Prepares parts for `addingCalls`. It takes one value after another, and changes only slices. */
export class SliceEdits {
  /** The edits of the present document, or undefined while it may still be written whole. Its slices are held then. */
  #document: DocumentEdits | undefined;
  #held: Part[] = [];
  #mayAppend = true;

  /** @param wholeBytesMax a document up to this size is joined, and written by one command */
  constructor(private readonly wholeBytesMax = 0) {}

  /**
   * Call this before {@link take} if the user's rights may be narrow. A document is written by one command, whatever its
   * size, unless the user may append to it.
   */
  async checkRights(part: Part, probe: Probe): Promise<void> {
    if (part.type !== DOCUMENT || !part.isFirst || part.isLast) return;
    this.#mayAppend = true;
    for (const command of APPENDS) {
      // An empty value is no JSON, so the command changes nothing.
      await probe(command, "$", "").catch((error) => {
        const kind = replyKindOf(error);
        if (kind === undefined) throw error;
        if (kind === "NOPERM" || messageOf(error).includes("unknown command")) this.#mayAppend = false;
      });
    }
  }

  /**
   * Yields the parts to write in place of this part of a key. A value's first and last results are marked as such.
   *
   * @throws KvError `invalid` if a document's text is not JSON
   */
  *take({ key, space }: Pick<Entry, "key" | "space">, part: Part): Generator<Part> {
    if (!isSlice(part)) return yield part;
    if (part.type === "string") return yield* withoutZeros(part);
    if (part.isFirst) {
      this.#document = undefined;
      this.#held = [];
    }
    if (this.#held.push(part) * SLICE_BYTES > this.wholeBytesMax && this.#mayAppend) {
      this.#document ??= new DocumentEdits();
    }
    if (this.#document === undefined) {
      if (!part.isLast) return;
      return yield {
        ...part,
        isFirst: true,
        items: [itemOfRecord([this.#held.splice(0).map(sliceIn).join("")])],
      };
    }
    try {
      for (const slice of this.#held.splice(0)) yield* this.#document.take(slice);
    } catch (cause) {
      if (!(cause instanceof JsonError)) throw cause;
      throw new KvError(
        "invalid",
        `${keyName(key, space)}: its text is not JSON (${cause.message})`,
        {},
        { cause },
      );
    }
  }
}

/**
 * Leaves out a slice of zeros, so that a sparse bitmap stays small. Of the first and the last slice it keeps one byte,
 * which creates the string or gives it its length.
 */
function* withoutZeros(part: Part): Generator<Part> {
  const [offset, slice] = part.items[0]!.words as [string, string];
  if (slice !== ZEROS.slice(0, slice.length)) yield part;
  else if (part.isFirst || part.isLast) {
    yield { ...part, items: [{ section: "members", words: [`${Number(offset) + slice.length - 1}`, "\0"] }] };
  }
}

/** A long value that is being built. */
interface Level {
  readonly path: string;
  /** The number of elements so far, if it is an array. */
  length: number;
}

/** Builds one document by standard commands: it creates each long value empty, and then adds to it. */
class DocumentEdits implements JsonListener {
  readonly #parser = new StreamParser(this);
  readonly #levels: Level[] = [];
  /** The edits that have not been passed on. After the first edit it is never empty, so the last part has items. */
  #edits: Item[] = [];
  /** The words of the edit in `#edits` that takes further elements of the innermost array, if there is one. */
  #appending: string[] | undefined;
  #isFirst = true;

  *take(part: Part): Generator<Part> {
    this.#parser.add(sliceIn(part));
    if (part.isLast) this.#parser.end();
    const runs = [...inRuns(this.#edits)];
    this.#edits = part.isLast ? [] : runs.pop() ?? [];
    this.#appending = undefined;
    for (const items of runs) {
      yield { type: part.type, items, isFirst: this.#isFirst, isLast: part.isLast && items === runs.at(-1) };
      this.#isFirst = false;
    }
  }

  value(name: string | undefined, text: string): void {
    const parent = this.#levels.at(-1);
    if (parent !== undefined && name === undefined) {
      if (survivesRounding(text)) return this.#append(parent, text);
      // JSON.ARRAPPEND would change a float, so it only makes the place for a JSON.SET.
      this.#append(parent, "null");
    }
    this.#edits.push(itemOfRecord(["JSON.SET", this.#pathOfNewest(name), text]));
  }

  open(name: string | undefined, opening: Opening): void {
    this.value(name, opening + CLOSINGS[opening]);
    this.#levels.push({ path: this.#pathOfNewest(name), length: 0 });
    this.#appending = undefined;
  }

  characters(text: string): void {
    this.#edits.push(itemOfRecord(["JSON.STRAPPEND", this.#levels.at(-1)!.path, text]));
  }

  close(): void {
    this.#levels.pop();
    this.#appending = undefined;
  }

  #append(array: Level, text: string): void {
    if (this.#appending === undefined || this.#appending.length >= APPENDED_ELEMENTS_MAX) {
      this.#appending = ["JSON.ARRAPPEND", array.path];
      this.#edits.push(itemOfRecord(this.#appending));
    }
    this.#appending.push(text);
    array.length++;
  }

  /** Returns the path of the value that has just been parsed. */
  #pathOfNewest(name: string | undefined): string {
    const parent = this.#levels.at(-1);
    if (parent === undefined) return "$";
    // Unlike JSON text, a path escapes only quotes and backslashes.
    const step = name === undefined ? parent.length - 1 : `"${unquoted(name).replaceAll(/["\\]/g, "\\$&")}"`;
    return `${parent.path}[${step}]`;
  }
}
