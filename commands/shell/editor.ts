/**
 * The shell's line editor. It is not `node:readline`, which measures the whole line after each character, and takes a
 * pasted line break for Enter.
 */

import { Entry, wordStart } from "./entry.ts";
import type { Keyboard, Keystroke } from "./keyboard.ts";
import { type Display, Screen } from "./screen.ts";

/** The answer to Tab. */
export interface Completion {
  /** What replaces the word before the cursor, or undefined if the matches share no more than that word. */
  readonly word: string | undefined;
  /** The matches to show if there is nothing to add. */
  readonly matches: readonly string[];
}

/** What helps to type a command. An answer to a command's question has neither. */
export interface Aids {
  /** The earlier lines, oldest first. */
  readonly history: readonly string[];
  /** Completes the last word of the line. Never rejects. */
  complete(line: string): Promise<Completion>;
}

export interface Terminal extends Display {
  readonly keyboard: Keyboard;
  /** Stops the process, as Ctrl-Z does, and returns when it is continued. */
  suspend(): void;
}

/** How an entry has ended: with Enter, with Ctrl-C, or with Ctrl-D or the loss of the terminal. */
export type Reading = { readonly text: string } | "interrupted" | "ended";

/** Lets the user edit one entry. It has several lines if they were pasted. */
export function readEntry(terminal: Terminal, prompt: string, aids?: Aids): Promise<Reading> {
  return new Editor(terminal, prompt, aids).read();
}

class Editor {
  readonly #entry = new Entry();
  readonly #screen: Screen;
  /** The history and then the new entry, with the user's changes. */
  readonly #lines: string[];
  /** The index in `#lines` of what is being edited. */
  #index: number;

  constructor(
    private readonly terminal: Terminal,
    private readonly prompt: string,
    private readonly aids?: Aids,
  ) {
    this.#screen = new Screen(terminal);
    this.#lines = [...aids?.history ?? [], ""];
    this.#index = this.#lines.length - 1;
  }

  async read(): Promise<Reading> {
    const entry = this.#entry;
    for (;;) {
      let key = await this.#nextKey(this.prompt, entry.text, entry.cursor);
      if (key === "search" && this.aids !== undefined) key = await this.#search(this.aids.history);
      if (key === undefined || (key === "end-of-input" && entry.text === "")) return this.#leave("ended");
      if (key === "enter") return this.#leave({ text: entry.text });
      if (key === "interrupt") return this.#leave("interrupted", "^C");
      await this.#apply(key);
    }
  }

  /** Waits for a keystroke. It first draws, unless more input is waiting. */
  #nextKey(prompt: string, text: string, cursor: number): Promise<Keystroke | undefined> {
    if (!this.terminal.keyboard.hasKeystroke) this.#screen.draw(prompt, text, cursor);
    return this.terminal.keyboard.next();
  }

  #leave(reading: Reading, mark = ""): Reading {
    this.#screen.leave(this.prompt, this.#entry.text + mark);
    return reading;
  }

  async #apply(key: Keystroke): Promise<void> {
    if (typeof key !== "string") this.#entry.insert(key.text);
    else if (key === "older") this.#recall(this.#index - 1);
    else if (key === "newer") this.#recall(this.#index + 1);
    else if (key === "complete") await this.#complete();
    else if (key === "clear") this.#screen.clear();
    else if (key === "suspend") {
      this.#screen.leave(this.prompt, this.#entry.text);
      this.terminal.suspend();
    } else this.#entry.edit(key);
  }

  #recall(index: number): void {
    const line = this.#lines[index];
    if (line === undefined) return;
    this.#lines[this.#index] = this.#entry.text;
    this.#index = index;
    this.#entry.set(line);
  }

  async #complete(): Promise<void> {
    const entry = this.#entry;
    if (this.aids === undefined) return entry.insert("\t");
    const before = entry.text.slice(0, entry.cursor);
    const { word, matches } = await this.aids.complete(before.slice(before.lastIndexOf("\n") + 1));
    if (word !== undefined) return entry.replace(wordStart(before), word);
    if (matches.length < 2) return;
    this.#screen.leave(this.prompt, entry.text);
    this.terminal.write(inColumns(matches, this.terminal.size().columns));
  }

  /**
   * Searches the history backwards, until a key that does not belong to the search. The match becomes the entry, and
   * that key is returned to act on it. Enter is passed on only for a match that the screen shows whole.
   */
  async #search(history: readonly string[]): Promise<Keystroke | undefined> {
    const wanted = new Entry();
    let skipped = 0;
    for (;;) {
      const matches = wanted.text === "" ? [] : history.filter((line) => line.includes(wanted.text));
      const newestFirst = [...new Set(matches.reverse())];
      const match = newestFirst[Math.min(skipped, newestFirst.length - 1)];
      const prompt = `(${
        match === undefined && wanted.text !== "" ? "no match" : "search"
      }: ${wanted.text}) `;
      this.#screen.draw(prompt, match ?? "", match?.indexOf(wanted.text) ?? 0);
      const key = await this.terminal.keyboard.next();
      if (key === "search") {
        skipped++;
      } else if (typeof key === "object" || key === "delete-left") {
        if (key === "delete-left") wanted.edit(key);
        else wanted.insert(key.text);
        skipped = 0;
      } else {
        if (match !== undefined && key !== "cancel") this.#entry.set(match);
        const isShown = match !== undefined && this.#screen.isWhole;
        return key === "enter" && !isShown ? "cancel" : key;
      }
    }
  }
}

function inColumns(words: readonly string[], columns: number): string {
  const width = Math.max(...words.map((word) => word.length)) + 2;
  const perRow = Math.max(1, Math.floor(columns / width));
  const endsRow = (i: number) => (i + 1) % perRow === 0 || i === words.length - 1;
  return words.map((word, i) => endsRow(i) ? `${word}\n` : word.padEnd(width)).join("");
}
