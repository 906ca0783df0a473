/** Rewrites `\d`, `\s`, `\w` and their opposites. In Redis these classes cover all of Unicode, and in RE2 only ASCII. */

/** The members of each class, as they stand within brackets. */
const MEMBERS: Readonly<Record<string, string>> = {
  d: "\\p{Nd}",
  D: "\\P{Nd}",
  s: "\\p{White_Space}",
  S: "\\P{White_Space}",
  w: "\\x{200c}\\x{200d}\\p{Alphabetic}\\p{M}\\p{Nd}\\p{Pc}",
};
/** Matches the members of `\w`. */
export const WORD_CHARACTER = /[\p{Join_Control}\p{Alphabetic}\p{M}\p{Nd}\p{Pc}]/u;
/** The ranges of code points, from the first to before the second, in which Unicode has any such character. */
const USED_PLANES = [[0, 0x40000], [0xe0000, 0xe1000]] as const;
/** Matches an escape, a class such as `[:alpha:]`, or a bracket. */
const TOKEN = /\\Q.*?(?:\\E|$)|\\.|\[:\^?[a-z]{1,8}:\]|\[\^?\]?|\]/gs;
/** The fuel of compiling one rewritten class. `\W` within brackets is a list of about 800 ranges. */
const CLASS_FUEL: Readonly<Record<string, number>> = { d: 300, s: 30, w: 1200, listed: 5000 };

let nonWordRanges: string | undefined;

/**
 * Lists the members of `\W`, by the runtime's version of Unicode. Within brackets, RE2 has no way to say "none of these
 * classes".
 */
function listNonWordRanges(): string {
  const range = (first: number, last: number) => `\\x{${first.toString(16)}}-\\x{${last.toString(16)}}`;
  const ranges: string[] = [];
  let first = 0;
  for (const [start, end] of USED_PLANES) {
    for (let code = start; code < end; code++) {
      if (!WORD_CHARACTER.test(String.fromCodePoint(code))) continue;
      if (first < code) ranges.push(range(first, code - 1));
      first = code + 1;
    }
  }
  return ranges.join("") + range(first, 0x10ffff);
}

/** Replaces each of the six classes by what `rewrite` returns for its letter. */
function replaceClasses(pattern: string, rewrite: (letter: string, isInBrackets: boolean) => string): string {
  let isInBrackets = false;
  return pattern.replaceAll(TOKEN, (token) => {
    if (/^\\[dsw]$/i.test(token)) return rewrite(token[1]!, isInBrackets);
    if (!token.startsWith("\\") && !token.startsWith("[:")) isInBrackets = token !== "]";
    return token;
  });
}

/** Returns a pattern for RE2 in which the classes cover all of Unicode. */
export function withUnicodeClasses(pattern: string): string {
  return replaceClasses(pattern, (letter, isInBrackets) => {
    if (letter === "W") return isInBrackets ? nonWordRanges ??= listNonWordRanges() : `[^${MEMBERS.w}]`;
    return isInBrackets ? MEMBERS[letter]! : `[${MEMBERS[letter]}]`;
  });
}

/** The fuel that {@link withUnicodeClasses} adds to compiling a pattern. */
export function unicodeClassesFuel(pattern: string): number {
  let fuel = 0;
  replaceClasses(pattern, (letter, isInBrackets) => {
    fuel += CLASS_FUEL[letter === "W" && isInBrackets ? "listed" : letter.toLowerCase()]!;
    return "";
  });
  return fuel;
}
