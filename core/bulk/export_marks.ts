/**
 * The marks by which an export of JSON lines shows that it is whole. They are runs of spaces before the closing brace of
 * its first and its last line. So every line is still one key, and no reader of JSON sees a difference. A line that has
 * lost its mark to a cut has lost its brace too.
 */

import type { Selection } from "./selection.ts";

/** The mark of the first line, which also says what has narrowed the export. */
const FIRST_SPACES = { all: 7, database: 8, prefix: 9 } as const;
const LAST_SPACES = 11;
/** The end of every line. */
const CLOSING = "}\n";
/** Matches the start of a line as kv writes it. A file that somebody has aligned by hand is not so compact. */
const COMPACT = /^\{"\w+":\S/;

function withSpaces(line: string, count: number): string {
  return line.slice(0, -CLOSING.length) + " ".repeat(count) + CLOSING;
}

/** Passes on the lines of one export, with their marks. It holds each line back until it knows whether that is the last. */
export class MarkWriter {
  #held: string | undefined;

  constructor(
    private readonly out: (line: string) => void,
    private readonly selection: Selection | undefined,
  ) {}

  get hasLines(): boolean {
    return this.#held !== undefined;
  }

  write(line: string): void {
    if (this.#held !== undefined) this.out(this.#held);
    this.#held = this.#held === undefined ? withSpaces(line, FIRST_SPACES[this.selection ?? "all"]) : line;
  }

  /** Writes the last line. Only that of a whole export gets its mark. */
  end(isWhole: boolean): void {
    if (this.#held !== undefined) this.out(isWhole ? withSpaces(this.#held, LAST_SPACES) : this.#held);
  }
}

/** Counts the marks of an input. That may have several exports or none, and its lines may have been sorted. */
export class MarkCounter {
  #firstLines = 0;
  #lastLines = 0;

  /** The line that some export in the input lacks, or undefined if all are whole. */
  get missing(): "first" | "last" | undefined {
    if (this.#firstLines === this.#lastLines) return undefined;
    return this.#firstLines > this.#lastLines ? "last" : "first";
  }

  /** Takes note of a line, which has no line end. If that begins an export of only some keys, it returns their kind. */
  add(line: string): Selection | undefined {
    if (!line.endsWith(" }") || !COMPACT.test(line)) return undefined;
    const content = line.slice(0, -1);
    const spaces = content.length - content.trimEnd().length;
    // The only line of an export has both marks.
    const firstSpaces = spaces >= LAST_SPACES ? spaces - LAST_SPACES : spaces;
    const isFirst = Object.values<number>(FIRST_SPACES).includes(firstSpaces);
    if (isFirst) this.#firstLines++;
    if (spaces >= LAST_SPACES && (isFirst || firstSpaces === 0)) this.#lastLines++;
    return (["prefix", "database"] as const).find((selection) => FIRST_SPACES[selection] === firstSpaces);
  }
}
