/**
 * Makes `\b` and `\B` know the words of all scripts, as in Redis. RE2 knows only ASCII words, and cannot look ahead.
 *
 * So each character of the text is _framed_ by two ASCII characters, which are word characters if it is one. Between two
 * frames, RE2 then finds the right boundaries. The pattern is rewritten to step over the frames.
 */

import { WORD_CHARACTER } from "./unicode_classes.ts";

/** The characters that a framed text has for each of its own. */
export const FRAME_LENGTH = 3;

const ANY = "[\\s\\S]";
/** Matches a quotation, such as `\Q1+1\E`. */
const QUOTATION = /\\Q(?<quoted>.*?)(?:\\E|$)/su;
/** Matches what stands for no character: an assertion, a repetition, a bar, or an end of a group. */
const STRUCTURE = /(?<structure>\\[bBAz]|\((?:\?(?:P?<\w+>|[a-zA-Z-]*:?))?|\{\d+(?:,\d*)?\}|[*+?|)^$])/su;
const ESCAPE = /\\[pPx]\{[^}]*\}|\\[pP].|\\x..|\\[0-7]{1,3}|\\./su;
const BRACKETS = /\[\^?\]?(?:\\.|\[:\^?[a-z]{1,8}:\]|[^\]\\])*\]/su;
const TOKEN = new RegExp(
  [QUOTATION, STRUCTURE, ESCAPE, BRACKETS, /./su].map(({ source }) => source).join("|"),
  "gsu",
);

/** Whether the pattern may have `\b` or `\B`. */
export function hasWordBoundary(pattern: string): boolean {
  return /\\b/i.test(pattern);
}

/** Frames each character. A line break is its own frame, so that `^` and `$` still find the ends of lines. */
export function framedText(text: string): string {
  return text.replaceAll(/./gsu, (character) => {
    const frame = WORD_CHARACTER.test(character) ? "_" : character === "\n" ? "\n" : " ";
    return frame + character + frame;
  });
}

/** Rewrites a well-formed pattern so that it matches a framed text wherever it should match the text itself. */
export function framedPattern(pattern: string): string {
  const framed = (atom: string) => `(?:${ANY}${atom}${ANY})`;
  const parts = pattern.matchAll(TOKEN).map(({ 0: token, groups }) => {
    if (groups!.structure !== undefined) return token;
    if (groups!.quoted === undefined) return framed(token);
    return Array.from(groups!.quoted, (character) => framed(`\\Q${character}\\E`)).join("");
  });
  // A match must begin between two frames.
  return `\\A${framed(ANY)}*?(?:${parts.toArray().join("")})`;
}
