/** The text that the user is editing, with its cursor. */

import type { KeyName } from "./keyboard.ts";

const GRAPHEMES = new Intl.Segmenter();
/** More code units than a character has, with all its marks. */
const GRAPHEME_LENGTH_MAX = 64;

export class Entry {
  text = "";
  /** An index into `text`, never within a character. */
  cursor = 0;
  /** What was cut last. */
  #cut = "";

  set(text: string): void {
    this.text = text;
    this.cursor = text.length;
  }

  /** Replaces the text between the cursor and `other`, and puts the cursor behind the new text. */
  replace(other: number, text: string): void {
    const from = Math.min(this.cursor, other);
    this.text = this.text.slice(0, from) + text + this.text.slice(Math.max(this.cursor, other));
    this.cursor = from + text.length;
  }

  insert(text: string): void {
    this.replace(this.cursor, text);
  }

  /** Applies a key that moves the cursor or changes the text, and ignores any other. */
  edit(key: KeyName): void {
    switch (key) {
      case "left":
        return this.#moveTo(this.#left);
      case "right":
        return this.#moveTo(this.#right);
      case "word-left":
        return this.#moveTo(this.#wordLeft);
      case "word-right":
        return this.#moveTo(this.#wordRight);
      case "home":
        return this.#moveTo(0);
      case "end":
        return this.#moveTo(this.text.length);
      case "delete-left":
        return this.replace(this.#left, "");
      case "delete-right":
      case "end-of-input":
        return this.replace(this.#right, "");
      case "cut-word-left":
        return this.#cutTo(this.#wordLeft);
      case "cut-word-right":
        return this.#cutTo(this.#wordRight);
      case "cut-to-home":
        return this.#cutTo(0);
      case "cut-to-end":
        return this.#cutTo(this.text.length);
      case "yank":
        return this.insert(this.#cut);
    }
  }

  #moveTo(index: number): void {
    this.cursor = index;
  }

  #cutTo(other: number): void {
    this.#cut = this.text.slice(Math.min(this.cursor, other), Math.max(this.cursor, other));
    this.replace(other, "");
  }

  get #left(): number {
    const before = this.text.slice(Math.max(0, this.cursor - GRAPHEME_LENGTH_MAX), this.cursor);
    return this.cursor - (GRAPHEMES.segment(before).containing(before.length - 1)?.segment.length ?? 0);
  }

  get #right(): number {
    const after = this.text.slice(this.cursor, this.cursor + GRAPHEME_LENGTH_MAX);
    return this.cursor + (GRAPHEMES.segment(after).containing(0)?.segment.length ?? 0);
  }

  get #wordLeft(): number {
    return wordStart(this.text.slice(0, this.cursor).trimEnd());
  }

  get #wordRight(): number {
    return this.cursor + /^\s*\S*/.exec(this.text.slice(this.cursor))![0].length;
  }
}

/** Returns the index behind the last whitespace of the text. */
export function wordStart(text: string): number {
  let start = text.length;
  while (start > 0 && /\S/.test(text[start - 1]!)) start--;
  return start;
}
