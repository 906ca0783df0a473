/** Cuts Chinese text, which has no blanks, into words by the dictionary of the runtime's `Intl.Segmenter`. */

import { Buffer } from "node:buffer";
import { bytesFromBinary } from "../../../platform/bytes.ts";
import { utf8 } from "../../../platform/text.ts";

/**
 * The least first byte of a character that the segmenter gets. Those are the characters from U+2000 on, which include
 * Chinese punctuation. Latin words among them are read as in any other language.
 */
export const SEGMENTED_BYTE_MIN = 0xe2;
/** The segmenter cannot pause, so it gets at most this many characters at a time. */
const RUN_CHARACTERS_MAX = 256;
const RUN = new RegExp(
  `(?:[\xe2-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}){1,${RUN_CHARACTERS_MAX}}`,
  "y",
);

/** A word, or what stands between two words. */
export interface Segment {
  readonly bytes: number;
  readonly isWord: boolean;
}

let segmenter: Intl.Segmenter | undefined;

/** Returns the next segments of a binary string, which follow each other from `start` on. There is at least one. */
export function segmentsAt(text: string, start: number): Segment[] {
  RUN.lastIndex = start;
  const run = RUN.exec(text)?.[0] ?? text[start]!;
  const decoded = utf8(bytesFromBinary(run));
  if (decoded === undefined) return [{ bytes: run.length, isWord: true }];
  segmenter ??= new Intl.Segmenter("zh", { granularity: "word" });
  const segments = Array.from(
    segmenter.segment(decoded),
    ({ segment, isWordLike }) => ({ bytes: Buffer.byteLength(segment), isWord: isWordLike === true }),
  );
  // The limit may have cut a word, and changed those before it. So the last quarter is read again with what follows.
  return decoded.length < RUN_CHARACTERS_MAX
    ? segments
    : segments.slice(0, Math.ceil(segments.length * 3 / 4));
}
