/** Draws the line editor's entry. It draws only the rows around the cursor, so the entry's size costs nothing. */

import { printable } from "../../core/platform/text.ts";

/** What the line editor needs of a terminal. */
export interface Display {
  size(): { readonly columns: number; readonly rows: number };
  write(text: string): void;
}

/** The most characters that are drawn on each side of the cursor. */
const REACH = 4096;
const GRAPHEMES = new Intl.Segmenter();
/** Matches the characters that take two columns. */
const WIDE =
  /^[\p{Emoji_Presentation}\p{Ideographic}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uff01-\uff60]|\ufe0f/u;

/** The rows on the screen, and the cursor's place in them. */
interface Frame {
  readonly rows: readonly string[];
  readonly row: number;
  readonly column: number;
  /** Whether the rows show all of the entry. */
  readonly isWhole: boolean;
}

const BLANK: Frame = { rows: [""], row: 0, column: 0, isWhole: true };

export class Screen {
  #frame = BLANK;

  constructor(private readonly display: Display) {}

  /** Whether the last `draw` has shown all of its text. */
  get isWhole(): boolean {
    return this.#frame.isWhole;
  }

  /** Replaces the entry on the screen. */
  draw(prompt: string, text: string, cursor: number): void {
    const before = this.#frame;
    const frame = this.#frame = this.#layOut(prompt, text, cursor);
    const drawn = before.rows.join("\n");
    const wanted = frame.rows.join("\n");
    if (isAtEnd(before) && isAtEnd(frame) && wanted.startsWith(drawn)) {
      return this.display.write(wanted.slice(drawn.length));
    }
    const toCursor = `${up(frame.rows.length - 1 - frame.row)}\x1b[${frame.column + 1}G`;
    this.display.write(erasing(before) + wanted + toCursor);
  }

  /** Draws the entry a last time, and moves below it. */
  leave(prompt: string, text: string): void {
    this.draw(prompt, text, text.length);
    // A line that the terminal has wrapped by itself can be copied as one.
    if (this.#frame.rows.length > 1 && text.length <= REACH) {
      this.display.write(erasing(this.#frame) + printable(prompt + text, "\n\t"));
    }
    this.display.write("\n");
    this.#frame = BLANK;
  }

  clear(): void {
    this.display.write("\x1b[H\x1b[2J");
    this.#frame = BLANK;
  }

  #layOut(prompt: string, text: string, cursor: number): Frame {
    const size = this.display.size();
    const from = Math.max(0, cursor - REACH);
    const until = cursor + REACH;
    const head = shown(prompt + text.slice(from, cursor));
    const all = wrapped(head + shown(text.slice(cursor, until)), size.columns);
    const toCursor = wrapped(head, size.columns);
    const row = toCursor.length - 1;
    const column = widthOf(toCursor[row]!);
    const height = Math.max(1, size.rows - 2);
    if (from === 0 && until >= text.length && all.length <= height) {
      return { rows: all, row, column, isWhole: true };
    }
    const first = Math.max(0, Math.min(row - (height >> 1), all.length - height));
    const notice = `(a part of ${text.length} characters)`.slice(0, size.columns - 1);
    return {
      rows: [notice, ...all.slice(first, first + height)],
      row: row - first + 1,
      column,
      isWhole: false,
    };
  }
}

function shown(text: string): string {
  return printable(text.replaceAll("\t", " "), "\n");
}

/** Breaks text into rows. The last column stays free, since terminals differ in where the cursor goes after it. */
function wrapped(text: string, columns: number): string[] {
  const rows = [""];
  let width = 0;
  for (const { segment } of GRAPHEMES.segment(text)) {
    const needed = WIDE.test(segment) ? 2 : 1;
    if (segment === "\n" || width + needed >= columns) {
      rows.push("");
      width = 0;
    }
    if (segment === "\n") continue;
    rows[rows.length - 1] += segment;
    width += needed;
  }
  return rows;
}

function widthOf(row: string): number {
  let width = 0;
  for (const { segment } of GRAPHEMES.segment(row)) width += WIDE.test(segment) ? 2 : 1;
  return width;
}

function isAtEnd({ rows, row, column }: Frame): boolean {
  return row === rows.length - 1 && column === widthOf(rows[row]!);
}

function up(rows: number): string {
  return rows === 0 ? "" : `\x1b[${rows}A`;
}

function erasing({ row }: Frame): string {
  return `${up(row)}\r\x1b[J`;
}
