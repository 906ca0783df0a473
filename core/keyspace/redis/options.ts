/** Reads the options of a command from left to right. */

import { byteAt } from "../../platform/bytes.ts";
import type { Args } from "./command.ts";
import { syntaxError } from "./errors.ts";

const FIRST_LETTER = "A".charCodeAt(0);

/** A position in a command's words. Names of options are given in lower case, and match in any case. */
export class OptionCursor {
  /** The word at `at` in lower case, once it has been asked for. */
  #name: string | undefined;

  constructor(private readonly words: Args, private at = 0) {}

  /** The number of words that have not been passed. */
  get left(): number {
    return Math.max(0, this.words.length - this.at);
  }

  get hasMore(): boolean {
    return this.at < this.words.length;
  }

  /** False if the next word is certainly no name, as a number is. That is cheaper to tell than its lower case. */
  get isAtName(): boolean {
    return this.hasMore && this.words[this.at]! !== "" && byteAt(this.words[this.at]!, 0) >= FIRST_LETTER;
  }

  /** The next word in lower case, which is not passed. Empty at the end. */
  peek(): string {
    return this.#name ??= this.words[this.at]?.toLowerCase() ?? "";
  }

  /** Passes the next word if it is `name`, and at least this many words follow it. */
  accept(name: string, values = 0): boolean {
    if (this.left <= values || this.peek() !== name) return false;
    this.next();
    return true;
  }

  /** Like {@link accept}, but anything else is a syntax error. */
  expect(name: string, values = 0): void {
    if (!this.accept(name, values)) throw syntaxError();
  }

  /** Passes the next word, and returns it as it was sent. At the end that is a syntax error. */
  next(): string {
    if (!this.hasMore) throw syntaxError();
    this.#name = undefined;
    return this.words[this.at++]!;
  }

  /** {@link next} in lower case. */
  nextName(): string {
    return this.next().toLowerCase();
  }

  /** {@link next}, this many times. */
  take(count: number): Args {
    if (count > this.left) throw syntaxError();
    this.#name = undefined;
    return this.words.slice(this.at, this.at += count);
  }

  /** The words that have not been passed. */
  rest(): Args {
    return this.words.slice(this.at);
  }
}
