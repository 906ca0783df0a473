/** Reads the tokens of a JSON path, for the parsers of both grammars. */

import { JsonError } from "./text.ts";

/** The deepest nesting of steps and parentheses in a path. It bounds the recursion of the parser and the engine. */
export const PATH_DEPTH_MAX = 512;

/** A position in a path. Blanks may stand between any two tokens. */
export class PathScanner {
  constructor(protected readonly text: string, protected at: number) {}

  #skipBlanks(): void {
    while (this.text[this.at] === " ") this.at++;
  }

  protected accept(token: string): boolean {
    this.#skipBlanks();
    if (!this.text.startsWith(token, this.at)) return false;
    this.at += token.length;
    return true;
  }

  protected expect(token: string): void {
    if (!this.accept(token)) throw this.error(`\`${token}\``);
  }

  protected match(pattern: RegExp): string | undefined {
    this.#skipBlanks();
    pattern.lastIndex = this.at;
    const token = pattern.exec(this.text)?.[0];
    this.at += token?.length ?? 0;
    return token;
  }

  protected checkDepth(depth: number): void {
    if (depth > PATH_DEPTH_MAX) throw this.error(`at most ${PATH_DEPTH_MAX} nested steps and parentheses`);
  }

  protected fail(expected: string): never {
    throw this.error(expected);
  }

  protected error(expected: string): JsonError {
    return new JsonError(`Error occurred at position ${this.at}, expected ${expected}`);
  }
}
