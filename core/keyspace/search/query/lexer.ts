/** Cuts a query into tokens. As in Redis, punctuation that means nothing only separates words. */

import { QUERY_BYTES_MAX, TOKENS_MAX } from "../limits.ts";
import { refuse } from "../words.ts";
import type { Term } from "./tree.ts";

export type Dialect = 1 | 2;

/** One token. Its text still has its backslashes. */
export interface Token {
  readonly kind: "term" | "number" | "quoted" | "field" | "symbol" | "end";
  /** The token's text, without the marks of its kind and form, such as `@`, `$`, `*` and quotes. */
  readonly text: string;
  readonly form: Term["form"];
  /** Whether the text is the name of a parameter or of an attribute. */
  readonly isName: boolean;
  readonly offset: number;
}

const NUMBER = /[-+]?(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|[-+]inf(?:inity)?\b/iy;
const COMPARISON = /[<>]=?|[=!]=/y;
const SYMBOLS = '(){}[]|-~:;*%"';
const WORD_BYTE = /[\w\x80-\xff]/;
const ESCAPABLE = /[\t-\r -/:-@[-`{-~]/;
const IS_WORD_BYTE = Uint8Array.from(
  { length: 256 },
  (_, byte) => Number(WORD_BYTE.test(String.fromCharCode(byte))),
);

/** Returns the form of a word that has a star behind it (`isPrefix`), before it (`isSuffix`), both or neither. */
export function affixForm(isPrefix: boolean, isSuffix: boolean): Term["form"] {
  if (isPrefix) return isSuffix ? "infix" : "prefix";
  return isSuffix ? "suffix" : "word";
}

/** The tokens of a query. The last is of the kind `end`. */
export function tokensOf(query: string, dialect: Dialect): Token[] {
  if (query.length > QUERY_BYTES_MAX) refuse(`a query has at most ${QUERY_BYTES_MAX} bytes`);
  const lexer = new Lexer(query, dialect);
  while (lexer.at < query.length) lexer.advance();
  lexer.add("end", "", query.length);
  return lexer.tokens;
}

class Lexer {
  readonly tokens: Token[] = [];
  at = 0;
  /**
   * The quote characters that are never closed in the rest of the query. Remembering them saves searching again for
   * each.
   */
  #unpaired = "";

  constructor(private readonly query: string, private readonly dialect: Dialect) {}

  add(kind: Token["kind"], text: string, end: number, form: Term["form"] = "word", isName = false): void {
    if (this.tokens.length > TOKENS_MAX) refuse(`a query has at most ${TOKENS_MAX} words and operators`);
    this.tokens.push({ kind, text, form, isName, offset: this.at });
    this.at = end;
  }

  /** Consumes one token, or one byte that begins none. */
  advance(): void {
    const { query, at } = this;
    const first = query[at]!;
    if (first === " ") return void this.at++;
    if (first === "@") {
      const end = this.#endOfWord(at + 1);
      if (end > at + 1) return this.add("field", query.slice(at + 1, end), end);
    }
    if (query.startsWith("=>", at)) return this.add("symbol", "=>", at + 2);
    const hasStar = first === "*";
    if (this.dialect === 2) {
      const open = hasStar || first === "w" ? at + 1 : at;
      const close = this.#closingQuote(open);
      if (close > 0 && first === "w") {
        const isName = query[open + 1] === "$";
        return this.add("term", query.slice(open + 1 + Number(isName), close), close + 1, "wildcard", isName);
      }
      if (close > 0) return this.#addAffixed("quoted", open + 1, close, close + 1, false);
      const comparison = this.tokens.at(-1)?.kind === "field" ? this.#match(COMPARISON) : "";
      if (comparison !== "") return this.add("symbol", comparison, at + comparison.length);
    }
    const isName = query[hasStar ? at + 1 : at] === "$";
    const start = at + Number(hasStar) + Number(isName);
    const end = this.#endOfWord(start);
    const numberStart = at + Number(hasStar);
    const number = first <= "9" ? this.#match(NUMBER, numberStart) : "";
    const behind = numberStart + number.length;
    if (number !== "" && behind >= end && !this.#continuesWord(behind)) {
      const kind = hasStar || query[behind] === "*" ? "term" : "number";
      return this.#addAffixed(kind, numberStart, behind, behind, false);
    }
    if (end > start) return this.#addAffixed("term", start, end, end, isName);
    if (SYMBOLS.includes(first)) return this.add("symbol", first, at + 1);
    this.at++;
  }

  /** Whether the number before `behind` ends with a point that only separates words, as in `users.1.notes`. */
  #continuesWord(behind: number): boolean {
    return this.query[behind - 1] === "." && this.#endOfWord(behind) > behind;
  }

  #addAffixed(kind: Token["kind"], start: number, end: number, behind: number, isName: boolean): void {
    const isSuffix = this.query[this.at] === "*";
    const isPrefix = this.query[behind] === "*";
    const text = this.query.slice(start, end);
    this.add(kind, text, behind + Number(isPrefix), affixForm(isPrefix, isSuffix), isName);
  }

  #match(pattern: RegExp, at = this.at): string {
    pattern.lastIndex = at;
    return pattern.exec(this.query)?.[0] ?? "";
  }

  #endOfWord(at: number): number {
    const { query } = this;
    while (at < query.length) {
      if (IS_WORD_BYTE[query.charCodeAt(at)] === 1) at++;
      else if (query[at] === "\\" && ESCAPABLE.test(query[at + 1] ?? "")) at += 2;
      else break;
    }
    return at;
  }

  /** Where the quote at `open` is closed, or -1. */
  #closingQuote(open: number): number {
    const { query } = this;
    const quote = query[open]!;
    if ((quote !== '"' && quote !== "'") || this.#unpaired.includes(quote)) return -1;
    for (let at = open + 1; at < query.length; at += query[at] === "\\" ? 2 : 1) {
      if (query[at] === quote) return at;
    }
    this.#unpaired += quote;
    return -1;
  }
}
